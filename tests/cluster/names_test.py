#!/usr/bin/env python3
"""Nodes that know each other by name, with a DNS server of the test's own on loopback: silent, slow, half silent, with
other answers later.

usage: names_test.py [name...]     (RQLITED, RQLITE: the programs)
"""
import os
import pty
import signal
import subprocess
import time

from harness import BINARY, SHORT_TIMEOUTS, Cluster, free_port, require_mount_namespaces, run_tests, wait_for
from name_server import Names

SHELL = os.path.abspath(os.environ.get("RQLITE", os.path.join(os.path.dirname(BINARY), "rqlite")))


def named(cluster, names):
    """Lets the nodes advertise names; returns the addresses to join."""
    for node in cluster.nodes:
        node.name = node.id + ".nodes.test"
        names.zone[node.name] = node.host
        node.args += ["-raft-adv-addr", "%s:%d" % (node.name, node.raft)]
    return ["%s:%d" % (node.name, node.raft) for node in cluster.nodes]


def started(cluster, names):
    addresses = named(cluster, names)
    cluster.nodes[0].start().wait_ready()
    for node in cluster.nodes[1:]:
        node.start(join=[addresses[0]]).wait_ready()
    cluster.wait_voters(len(cluster.nodes))
    cluster.nodes[0].execute("CREATE TABLE t(v)")
    return addresses


def seconds_of(action):
    begun = time.monotonic()
    value = action()
    return time.monotonic() - begun, value


def test_a_silent_name_holds_nobody_up():
    with Names() as names, Cluster(4, SHORT_TIMEOUTS) as cluster:
        started(cluster, names)
        gone = cluster.nodes[3]
        names.zone[gone.name] = None
        gone.kill()
        leader = cluster.leader()
        wait_for(lambda: names.asked.count(gone.name) > 8, "everybody asks for the silent name")
        other = cluster.followers()[0]

        def back():
            other.kill()
            other.start().wait_ready()
            wait_for(
                lambda: next(n for n in leader.json("GET", "/nodes?ver=2&timeout=1s")["nodes"] if n["id"] == other.id)[
                    "reachable"
                ],
                "dialled again",
            )

        times = [seconds_of(back)[0] for _ in range(3)]
        assert min(times) < 3, (
            "a node that came back was dialled after %s s" % times
        )  # a silent name takes 4.5 s of each 5
        cluster.leader().execute("INSERT INTO t VALUES(1)")  # each restart left it without a quorum
        for node in [other, leader]:
            took, code = seconds_of(node.stop)
            assert code == 0 and took < 4, (node.id, code, took)


def test_three_found_a_cluster_without_a_silent_fourth():
    with Names() as names, Cluster(4, SHORT_TIMEOUTS) as cluster:
        addresses = named(cluster, names)
        late = cluster.nodes[3]
        names.zone[late.name] = None
        for node in cluster.nodes[:3]:
            node.start(join=addresses, extra=["-bootstrap-expect", "3"])
        for node in cluster.nodes[:3]:
            node.wait_ready()
        cluster.wait_voters(3)
        names.zone[late.name] = late.host
        late.start(join=addresses, extra=["-bootstrap-expect", "3"]).wait_ready()
        cluster.wait_voters(4)


def test_a_stop_does_not_wait_for_names():
    with Names() as names, Cluster(1) as cluster:
        names.zone["silent.nodes.test"] = None
        node = cluster.nodes[0]
        for extra in ([], ["-bootstrap-expect", "3"]):
            names.asked.clear()
            node.start(join=["silent.nodes.test:%d" % free_port(), "silent:%d" % free_port()], extra=extra)
            wait_for(lambda: "silent.nodes.test" in names.asked, "it asks")
            took, _ = seconds_of(node.stop)
            assert took < 2, took
            assert "shutdown timed out" not in node.log()


def test_a_member_whose_name_has_another_address_is_found():
    with Names() as names, Cluster(3) as cluster:
        names.late = 0.05
        started(cluster, names)
        moved = cluster.nodes[2]
        moved.kill()
        cluster.leader().execute("INSERT INTO t VALUES(1)")
        moved.host = names.zone[moved.name] = "127.0.0.2"
        moved.start().wait_ready()
        wait_for(lambda: moved.rows("SELECT v FROM t", level="none") == [[1]], "it has what it missed")
        assert moved.rows("SELECT v FROM t", level="linearizable") == [[1]]


def test_the_shell_and_the_doctor():
    with Names() as names, Cluster(1) as cluster:
        node = cluster.nodes[0]
        names.zone.update({"db.nodes.test": "127.0.0.1", "long.nodes.test": "127.0.0.1", "silent.nodes.test": None})
        names.by_tcp.add("long.nodes.test")
        node.start().wait_ready()
        for host, answer in (("db", "7"), ("long", "7"), ("nobody.nodes.test", "no such host")):
            done = subprocess.run(
                [SHELL, "-H", host, "-p", str(node.http)],
                input="SELECT 7;\n",
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                timeout=60,
            )
            assert answer in done.stdout and (done.returncode == 0) == ("no such" not in answer), done
        names.asked.clear()
        master, slave = pty.openpty()  # Ctrl-C is for people
        with subprocess.Popen(
            [SHELL, "-H", "silent.nodes.test", "-p", str(node.http)], stdin=slave, stdout=slave, stderr=slave
        ) as shell:
            wait_for(lambda: names.asked, "the shell asks")
            shell.send_signal(signal.SIGINT)
            took, _ = seconds_of(lambda: shell.wait(20))
            assert took < 2, took
        os.close(master)
        os.close(slave)
        took, done = seconds_of(
            lambda: subprocess.run(
                [BINARY, "doctor", "-join", "db.nodes.test:%d,silent.nodes.test:1" % node.raft, node.dir],
                capture_output=True,
                text=True,
                timeout=60,
            )
        )
        assert "'db.nodes.test' resolves to 127.0.0.1" in done.stdout, done.stdout
        assert "'silent.nodes.test' cannot be resolved: the DNS servers did not respond" in done.stdout, done.stdout
        assert "db.nodes.test:%d accepts connections" % node.raft in done.stdout, done.stdout


def test_a_short_name_is_completed_from_resolv_conf():
    require_mount_namespaces()
    with Names() as names, Cluster(2) as cluster:
        first, second = cluster.nodes
        first.start().wait_ready()
        names.zone["db.nodes.svc.test"] = first.host
        settings = os.path.join(cluster.base, "resolv.conf")
        with open(settings, "w") as file:
            file.write("search pod.test svc.test\noptions ndots:5\n")
        script = 'mount --bind "$0" /etc/resolv.conf && exec env -u LOCALDOMAIN "$@"'
        second.start(join=["db.nodes:%d" % first.raft], prefix=["unshare", "-m", "sh", "-c", script, settings])
        cluster.wait_voters(2)
        assert list(dict.fromkeys(names.asked)) == ["db.nodes.pod.test", "db.nodes.svc.test"], names.asked


if __name__ == "__main__":
    run_tests("names", globals())

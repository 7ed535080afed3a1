#!/usr/bin/env python3
"""A setup mistake gets a message that says what to do, and a correct setup gets no misleading one."""

import contextlib
import json
import os
import re
import shutil
import subprocess

from harness import BINARY, Cluster, run_tests, wait_for
from secure_nodes import Authority, folder, make, user, write_users

SHELL = os.environ.get("RQLITE", os.path.join(os.path.dirname(BINARY), "rqlite"))
EXPECT = ["-bootstrap-expect", "3"]


def logs(node, text):
    wait_for(lambda: text in node.log(), "%s to log: %s" % (node.id, text), 15, 0.02)


def restart(node, **how):
    node.kill()
    os.remove(node.log_path)
    return node.start(**how).wait_ready()


def run(*command):
    done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
    return done.returncode, done.stdout + done.stderr


def shell(node, *args):
    return run(SHELL, "-H", node.host, "-p", str(node.http), "-m", "csv", *args)[1]


def write(base, name, text):
    path = os.path.join(base, name)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    return path


def node_tls(authority, name, **names):
    cert, key = authority.issue(name, **names)
    return ["-node-cert", cert, "-node-key", key, "-node-ca-cert", authority.ca]


def test_a_node_that_first_started_alone_warns_until_others_have_joined():
    with Cluster(2) as cluster:
        first, second = cluster.nodes
        flags = {"join": [first.raft_addr, second.raft_addr], "extra": EXPECT}
        restart(first.start().wait_ready(), **flags)
        logs(first, "remains the only voter of its own cluster")
        second.start(**flags).wait_ready()
        logs(restart(first, **flags), "node HTTP API available")
        assert "only voter" not in first.log()


def test_an_ignored_change_of_role_is_reported_and_an_effective_one_is_not():
    with Cluster(3) as cluster:
        leader = cluster.start().leader()
        node = cluster.followers()[0]
        logs(restart(node, extra=["-raft-non-voter"]), "remains a voter although -raft-non-voter is set")
        node.kill()
        assert leader.request("DELETE", "/remove", {"id": node.id})[0] == 200
        restart(node, join=[leader.raft_addr], extra=["-raft-non-voter"])
        wait_for(lambda: node.id not in node.json("GET", "/nodes"), "the new role")
        assert "remains a" not in node.log()
        logs(restart(node, join=[leader.raft_addr]), "remains a read replica although -raft-non-voter is not set")


def test_recover_finds_the_directory_and_names_mistakes():
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        node.stop()
        config = write(cluster.base, "n1.toml", 'data-dir = "n1"\nhttp-cert = "absent.pem"\nwatch = true\n')
        typo = write(cluster.base, "typo.json", json.dumps([{"id": "nl", "address": node.raft_addr}]))
        peers = write(cluster.base, "peers.json", json.dumps([{"id": "n1", "address": node.raft_addr}]))
        for args, code, text in (
            (["-config", config], 0, "node id       n1"),
            (["-config", config, cluster.base], 1, "has no node.json"),
            (["-config", write(cluster.base, "empty.toml", "")], 2, "empty.toml does not set data-dir"),
            (["-config", write(cluster.base, "bad.toml", 'dat-dir = "n1"')], 2, "bad.toml:1: unknown key"),
            (["-peers", peers], 2, "missing the data directory"),
            ([node.dir, peers], 2, 'unexpected argument "%s"' % peers),
            ([node.dir, "-peer", peers], 2, "did you mean -peers?"),
            ([node.dir, "-peers", typo], 1, 'n1, is not in the configuration: %s lists only "nl"' % typo),
            ([node.dir, "-peers", peers], 0, "member        n1"),
        ):
            got = run(BINARY, "recover", *args)
            assert got[0] == code and text in got[1], (args, got)


def test_a_mistyped_command_gets_a_hint_and_still_starts_a_node():
    def hints(output):
        return re.findall(r'did you mean "rqlited (\w+)"', output)

    binary = os.path.abspath(BINARY)
    with Cluster(1) as cluster, contextlib.chdir(cluster.base):
        for word, meant in (("docter", ["doctor"]), ("inti", ["init"]), ("./doctor", []), ("data", []), ("help", [])):
            code, output = run(binary, word, "-fk")
            assert code == 1 and hints(output) == meant, (word, output)
        assert 'did you mean "rqlite -e .status"?' in run(binary, "status", "-fk")[1]
        node = cluster.nodes[0]
        addresses = {"RQLITED_HTTP_ADDR": node.http_addr, "RQLITED_RAFT_ADDR": node.raft_addr}
        for meant in (["doctor"], []):  # the second time, the directory exists
            with open(node.log_path, "wb") as log:
                node.process = subprocess.Popen([binary, "docter"], stdout=log, stderr=log, env=os.environ | addresses)
            node.wait_ready().kill()
            assert hints(node.log()) == meant and os.path.exists("docter/node.json"), node.log()


def test_the_join_probe_is_not_logged_but_an_http_client_is():
    for secure in (False, True):
        with folder() as (base, nodes):
            flags = node_tls(Authority(base, "ca"), "node") if secure else []
            first = make(base, nodes, "n1", flags).start().wait_ready()
            make(base, nodes, "n2", flags).start(join=[first.raft_addr]).wait_ready()
            assert "not the Raft protocol" not in first.log() and "TLS handshake" not in first.log()
            run(SHELL, "-H", first.host, "-p", str(first.raft), "-e", ".status")
            logs(first, "HTTP clients must use the HTTP port")


def test_a_node_with_the_wrong_certificate_is_the_one_that_is_missing():
    with folder() as (base, nodes):
        authority = Authority(base, "ca")
        good, wrong = node_tls(authority, "good"), node_tls(authority, "wrong", san="DNS:host1")
        for name, flags in (("n1", good), ("n2", good), ("n3", wrong)):
            make(base, nodes, name, flags)
        for node in nodes:
            node.start(join=[other.raft_addr for other in nodes], extra=EXPECT)
        logs(nodes[0], "waiting for 1 more of 3 nodes: have n1, n2; %s: " % nodes[2].raft_addr)


def test_a_replacement_is_not_reported_as_a_reused_address():
    with Cluster(3) as cluster:
        leader = cluster.start().leader()
        node = cluster.followers()[0]
        node.kill()
        shutil.rmtree(node.dir)
        node.start(join=[leader.raft_addr], extra=["-join-interval", "1s", "-join-attempts", "30"]).wait_ready()
        assert "reused" not in node.log() + leader.log()


def test_the_log_and_the_shell_say_how_to_connect():
    with folder() as (base, nodes):
        authority = Authority(base, "ca")
        cert, key = authority.issue("http")
        users = write_users(os.path.join(base, "users.json"), [user("reader", "query", "ready")])
        flags = ["-http-cert", cert, "-http-key", key, "-auth", users]
        node = make(base, nodes, "n1", flags, ("reader", "pw-reader"), authority.ca).start().wait_ready()
        logs(node, "-p %d', adding '-s https'" % node.http)
        for login, text in (
            ([], "start the shell with -u"),
            (["-u", "reader:wrong"], "password is wrong"),
            (["-u", "reader:pw-reader"], "lacks the permission"),
        ):
            for command in (".cluster", ".backup " + os.path.join(base, "backup")):
                output = shell(node, "-s", "https", "-c", authority.ca, *login, "-e", command)
                assert text in output, (login, command, output)


def test_a_change_limit_below_one_mebibyte_is_given_in_bytes():
    with Cluster(1, ["-tx-max-changes", "100000"]) as cluster:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(v)")
        insert = ["INSERT INTO t VALUES(randomblob(50000000))"]
        body = node.request("POST", "/db/request?tx=begin", insert)[1]
        assert "changes more than 100000 bytes" in body, body


def test_the_shell_shows_a_node_that_was_recovered_without_this_one():
    with Cluster(2) as cluster:
        recovered, old = cluster.start().nodes
        assert shell(old, "-e", ".cluster").count(",ok") == 2
        for node in cluster.nodes:
            node.kill()
        write(recovered.dir, "raft/peers.json", json.dumps([{"id": "n1", "address": recovered.raft_addr}]))
        recovered.start().wait_ready()
        old.start()

        def states():
            rows = re.findall(r"(?m)^n\d,.*", shell(old, "-e", ".cluster"))  # the findings follow on stderr
            return [row.split(",")[-1] for row in rows]

        wait_for(lambda: states() == ["different membership: n1", "no leader"], "the states", 10, 0.1)


if __name__ == "__main__":
    run_tests("hints", globals())

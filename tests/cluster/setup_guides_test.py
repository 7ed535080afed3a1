#!/usr/bin/env python3
"""The procedures of the pages setup, security, cluster, upgrading, production and two-machines in docs/operate."""

import contextlib
import json
import shutil
import socket
import ssl
from pathlib import Path

from harness import BINARY, SHORT_TIMEOUTS, run_tests, wait_for
from installer import Host
from secure_cluster import Machine, SecureCluster


def fill(cluster):
    cluster.start().shell("-e", "CREATE TABLE t(v); INSERT INTO t VALUES(7)")


def wait_data(node):
    wait_for(lambda: node.ready("?sync") and [7] in node.rows("SELECT v FROM t", "none"), f"the data on {node.id}")


def keep(cluster, node, name):
    """What remains on the disk of a discarded machine."""
    return Path(shutil.copytree(node.etc, Path(cluster.base, name)))


def accepts_key(node, files):
    context = ssl.create_default_context(cafile=files / "ca.pem")
    context.load_verify_locations(node.ca)
    context.maximum_version = ssl.TLSVersion.TLSv1_2  # it reports a refused client during the handshake
    context.load_cert_chain(files / "node.pem", files / "node.key")
    with contextlib.suppress(ssl.SSLError), socket.create_connection((node.host, node.raft), 30) as plain:
        context.wrap_socket(plain, server_hostname=node.host).close()
        return True
    return False


def accepts_password(node, files):
    [user] = [one for one in json.loads((files / "users.json").read_text()) if one["username"] == "nodes"]
    return node.login("nodes", user["password"]).request("GET", "/nodes")[0] == 200


def roll_out(cluster, installers):
    """After each machine, every node must accept every other, and the application's writes."""
    for installer in installers:
        installer.install()
        for node in cluster.nodes:
            for other in cluster.nodes:
                assert accepts_key(node, other.etc), (node.id, other.id)
                wait_for(lambda node=node, other=other: accepts_password(node, other.etc), "the nodes' password")
            node.execute("INSERT INTO t VALUES(1)")


def restart_all(cluster):
    for node in [*cluster.followers(), cluster.leader()]:
        wait_for(lambda node=node: node.ready("?stop"), "permission to stop")
        node.restart()


def add(cluster, node_id, *flags):
    node = Machine(cluster.base, node_id, cluster.args)
    cluster.init("-add-node", node.http_addr, *flags)
    cluster.nodes = [*(other for other in cluster.nodes if other.id != node_id), node]
    node.start()
    cluster.install()
    wait_data(node)
    return node


def voters(cluster):
    return {one["id"]: one["voter"] for one in cluster.any().json("GET", "/nodes?ver=2&nonvoters")["nodes"]}


def doctor(cluster, node):
    return cluster.run(BINARY, "doctor", "-config", str(node.etc / "rqlited.toml"), node.dir, status=None)


def test_a_lost_directory_is_recreated_without_downtime_and_its_secrets_fail():
    with SecureCluster() as cluster:
        hosts = [Host(cluster, node) for node in cluster.nodes]
        for host in hosts:
            host.install()
        fill(cluster)
        first = cluster.nodes[0]
        admin = ("admin", json.loads(first.request("POST", "/access/users/admin/tokens", {})[1])["secret"])
        first.login(*admin).json("DELETE", "/access/tokens/file:admin")
        for node in cluster.nodes:
            node.user = ("app", node.password("app"))
        lost = cluster.directory.rename(Path(cluster.base, "lost"))
        cluster.key.unlink()
        cluster.directory.mkdir()
        for host in hosts:
            cluster.init("-recreate", status=1)
            host.sh("rqlite-install --export | tar -C cluster -xf -")
        for step in ("-recreate", "-continue", "-continue"):
            cluster.init(step)
            roll_out(cluster, hosts)
        cluster.shell("-e", ".user drop admin")

        for node in cluster.nodes:
            assert not accepts_key(node, lost / "n1")
            wait_for(lambda node=node: not accepts_password(node, lost / "n1"), "the end of the old password")
            assert node.login(*admin).request("GET", "/status")[0] == 401
            [password] = cluster.directory.glob("passwords/*")
            node.user = (password.name, node.password(password.name))
        cluster.run("openssl", "verify", "-CAfile", "cluster/ca.pem", "lost/n1/node.pem", status=2)
        hosts[0].refuses("lost", "older copy")
        cluster.shell("-e", ".sync")
        assert "VALUES(1)" in cluster.run(BINARY, "history", "log", "-config", "cluster/history.json")
        cluster.followers()[0].wipe()
        cluster.start()


def test_after_each_rotation_the_old_secret_fails():
    with SecureCluster() as cluster:
        fill(cluster)
        for first, steps, accepts in (
            (["-renew"], 2, accepts_key),
            (["-rotate", "nodes"], 3, accepts_password),
            (["-rotate", "ca"], 3, accepts_key),
        ):
            old = keep(cluster, cluster.nodes[0], "before" + first[-1])
            for step in range(steps):
                assert all(accepts(node, old) for node in cluster.nodes)
                cluster.init(*(["-continue"] if step else first))
                roll_out(cluster, cluster.nodes)
            wait_for(lambda old=old, accepts=accepts: not any(accepts(n, old) for n in cluster.nodes), "a refusal")
            assert "nothing to continue" in cluster.init("-continue", status=1)


def test_the_old_key_of_the_archive_cannot_read_later_writes():
    with SecureCluster(1) as cluster:
        fill(cluster)
        cluster.shell("-e", ".sync")
        log = [BINARY, "history", "log", "-config"]
        old = str(keep(cluster, cluster.nodes[0], "stolen") / "history.json")
        assert "VALUES(8)" not in cluster.run(*log, old)
        cluster.run("age-keygen", "-o", "new.key")
        keys = [cluster.key.read_text(), Path(cluster.base, "new.key").read_text()]
        for order in (keys, reversed(keys)):
            cluster.key.write_text("".join(order))
            cluster.init("-history", "history.json")
            cluster.install()
            cluster.nodes[0].restart()
        cluster.shell("-e", "INSERT INTO t VALUES(8)", "-e", ".sync")
        assert "VALUES(8)" in cluster.run(*log, "cluster/history.json")
        assert "another key" in cluster.run(*log, old, status=1)


def test_machines_are_replaced_added_moved_and_removed():
    with SecureCluster() as cluster:
        fill(cluster)
        leader, failed = cluster.leader(), cluster.followers()[0]
        old = keep(cluster, failed, "failed")
        failed.wipe()
        cluster.init("-renew")  # which the failed machine never gets
        assert accepts_key(leader, old)
        new = add(cluster, failed.id, "-replace", failed.id)
        assert not any(accepts_key(node, old) for node in cluster.nodes)
        new.stop()
        add(cluster, new.id, "-replace", new.id)  # another address, with the same data

        added = add(cluster, "n4")
        wait_for(lambda: voters(cluster)["n4"], "a fourth voter")
        cluster.shell("-e", ".remove n4")
        wait_for(lambda: "n4" not in voters(cluster), "the removal")
        added.stop()
        cluster.nodes.remove(added)
        cluster.init("-remove-node", "n4")
        cluster.install()
        assert not accepts_key(leader, added.etc)
        add(cluster, "n5", "-read-replica")
        assert voters(cluster) == {"n1": True, "n2": True, "n3": True, "n5": False}
        assert "bootstrap-expect = 3" in (leader.etc / "rqlited.toml").read_text()


def test_an_archive_and_a_setting_are_added_in_a_rolling_restart_and_the_checklist_passes():
    with SecureCluster(history=False) as cluster:
        fill(cluster)
        cluster.run("age-keygen", "-o", "history.key")
        archive = {"type": "file", "key_file": "history.key", "sub": {"dir": str(cluster.archive)}}
        Path(cluster.base, "history.json").write_text(json.dumps(archive))
        cluster.init("-history", "history.json")
        cluster.run("sed", "-i", "/avoid-leader/s/false/true/", "cluster/n3/rqlited.toml")
        cluster.install()
        cluster.shell("-e", ".backup before.sqlite")
        restart_all(cluster)
        wait_for(lambda: cluster.leader().id != "n3", "another leader than the small machine")
        target = "n1" if cluster.leader().id == "n2" else "n2"
        cluster.shell("-e", f".stepdown {target}")
        wait_for(lambda: cluster.leader().id == target, "the transfer")
        leader = cluster.leader()
        cluster.shell("-e", "PRAGMA optimize", "-e", "VACUUM", "-e", ".snapshot", "-e", ".sync")
        assert leader.request("POST", "/db/proof?scrub")[0] in (200, 202)
        assert not {"alarm", "upgrade"} & set(leader.json("GET", "/db/proof"))
        cluster.run(BINARY, "history", "verify", "--config=cluster/history.json")
        wait_for(lambda: "\n0 problems" in doctor(cluster, leader), "a healthy cluster", pause=0.5)

        leader.kill()
        assert "the node is stopped" in doctor(cluster, leader)
        cluster.leader().login("app").execute("INSERT INTO t VALUES(8)")
        wait_data(leader.start())


def fail_over(cluster):
    failed, survivor = cluster.nodes
    wait_data(survivor)
    failed.wipe()
    cluster.nodes.remove(failed)
    survivor.stop()
    Path(cluster.base, "peers.json").write_text(json.dumps([{"id": "n2", "address": survivor.raft_addr}]))
    cluster.run(BINARY, "recover", "-peers", "peers.json", survivor.dir)
    cluster.run("sed", "-i", "/^raft-non-voter/d", "cluster/n2/rqlited.toml")
    cluster.init("-remove-node", "n1")
    cluster.install()
    cluster.start().shell("-e", "INSERT INTO t VALUES(8)", "-e", ".sync")


def test_two_machines_fail_over_and_regain_their_redundancy():
    with SecureCluster(2) as cluster:
        fill(cluster)
        fail_over(cluster)
        add(cluster, "n3")
        wait_for(lambda: voters(cluster) == {"n2": True, "n3": True}, "two voters")
    with SecureCluster(1, SHORT_TIMEOUTS) as cluster:
        fill(cluster)
        add(cluster, "n2", "-read-replica")
        fail_over(cluster)
        add(cluster, "n3", "-read-replica")
        assert voters(cluster) == {"n2": True, "n3": False}


if __name__ == "__main__":
    run_tests("setup_guides", globals())

#!/usr/bin/env python3
"""The procedures of the pages backup, recovery and monitoring in docs/operate, on a cluster from `rqlited init`."""

import json
import re
import time
from pathlib import Path

from disaster_harness import add_user, admitted, await_backup, change, enable_backups, follow, values, write
from harness import SHORT_TIMEOUTS, Cluster, run_tests, wait_for
from health_harness import wait_finding, wait_healthy
from history_harness import seconds_of
from secure_cluster import SecureCluster


def test_backups_dumps_and_a_drill():
    with SecureCluster(1) as cluster:
        node = cluster.start().nodes[0]
        write(node, "kept")
        earlier = add_user(node, "earlier")
        follow(cluster, "operate/backup.md", "Take a backup")
        assert "main" in follow(cluster, "operate/backup.md", "Back up all databases")
        assert b"earlier" not in Path(cluster.base, "backup.sqlite").read_bytes()
        write(node, "lost")
        change(node, "DELETE", "/access/users/earlier")
        later = add_user(node, "later")
        follow(cluster, "operate/backup.md", "Restore a backup")
        assert (values(cluster), admitted(earlier, later)) == (["kept"], [False, True])
        cluster.shell("-e", ".dump dump.sql", "-e", "DROP TABLE t")
        follow(cluster, "operate/backup.md", "Restore a large dump")

        enable_backups(cluster)
        cluster.install()
        node.restart()
        await_backup(node, 1)
        with Cluster(1, ["-auto-restore", str(Path(cluster.base, "backup.json"))]) as drill:
            assert drill.start().leader().rows("SELECT v FROM t") == [["kept"]]


def test_quorum_loss_is_reported_until_the_machines_are_replaced():
    with SecureCluster() as cluster:
        node, *others = cluster.start().nodes
        write(node, "order")
        before = int(time.time())
        analyst = add_user(node, "analyst")
        cluster.settle()
        for lost in others:
            lost.wipe()
        node.kill()
        shown = follow(cluster, "operate/recovery.md", "Recover from quorum loss")
        assert before <= seconds_of(re.search(r"users .* last changed at (\S+);", shown)[1]) <= time.time(), shown
        assert "1 of the 3" in wait_finding(node.start().wait_ready(60), "few_voters", severity="warning")["cause"]
        assert (values(cluster), admitted(analyst)) == (["order"], [True])
        follow(cluster, "operate/monitoring.md", "Monitor without Prometheus", status=1)
        wait_healthy(cluster.start().nodes)
        follow(cluster, "operate/monitoring.md", "Monitor without Prometheus")
        assert "n3" in follow(cluster, "operate/cluster.md", "Check the cluster")
        assert "rqlite_raft_has_leader 1" in node.login("prometheus").request("GET", "/metrics")[1]


def test_one_database_is_recovered():
    with SecureCluster(3, SHORT_TIMEOUTS) as cluster:
        node, lost, _ = cluster.start().nodes
        change(node, "PUT", "/databases/shop", {"nodes": ["n1", "n2"]})
        write(node, "item", "/d/shop")
        lost.wipe()
        cluster.leader()
        wait_finding(node, "no_quorum", database="shop")
        wait_for(lambda: not node.json("GET", "/databases/shop").get("leader"), "the leader to step down")
        follow(cluster, "operate/recovery.md", "Recover one database")
        assert values(cluster, "shop") == ["item"]


def test_a_full_check_finds_divergence_which_is_then_resolved():
    with SecureCluster(2, SHORT_TIMEOUTS) as cluster:
        node, damaged = cluster.start().nodes
        write(node, "original")
        cluster.shell("-e", ".sync")
        cluster.settle()
        damaged.stop()
        file = Path(damaged.dir, "db.sqlite")
        file.write_bytes(file.read_bytes().replace(b"original", b"modified"))
        cluster.start().settle()

        def proof():
            return json.loads(follow(cluster, "operate/monitoring.md", "Consistency checks"))

        check = ("operate/monitoring.md", "Run a full check")
        wait_for(lambda: follow(cluster, *check) and "alarm" in proof(), "an alarm", 60, 2)
        follow(cluster, "operate/recovery.md", "Resolve replica divergence")
        assert b"original" in Path(cluster.base, "n1.sqlite").read_bytes()
        follow(cluster, "operate/recovery.md", "Resolve replica divergence", 1)
        damaged.wait_log("resynchronized: the database was replaced")
        wait_for(lambda: "alarm" not in proof(), "the end of the alarm", 60, 0.5)
        assert damaged.wait_ready().rows("SELECT v FROM t", level="none") == [["original"]]


if __name__ == "__main__":
    run_tests("disaster_guides", globals())

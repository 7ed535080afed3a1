#!/usr/bin/env python3
"""After all nodes were stopped, in any order, the archive has every acknowledged write.

The interval is an hour, so only the shutdown can have archived them.
"""

import signal

import databases_harness as databases
from harness import SHORT_TIMEOUTS, Writers, basic, run_tests, wait_for
from history_harness import TABLE, archiving_cluster, insert, sync
from history_stores import Blockade


def archived(archive, name="main"):
    return [row[-1:] for row in archive.restore("latest", "-database", name)[1]["t"][1]]


def test_the_followers_exit_first():
    with archiving_cluster(3, SHORT_TIMEOUTS, interval="1h") as (cluster, archive, _):
        last, *followers = cluster.nodes
        copies = [databases.Scoped(last, "main"), databases.create(last, "shop", TABLE)]
        for copy in copies:
            databases.make_leader(copy)
            databases.eventually(lambda c=copy: sync(c), "a sync")
        for copy in copies:
            databases.eventually(lambda c=copy: c.execute("REPLACE INTO t VALUES(1, 'last')"), "a write")
        for node in followers:
            node.stop()
        wait_for(lambda: all(copy.state() != "Leader" for copy in copies), "the loss of the quorum")
        assert last.stop() == 0
        assert [archived(archive, copy.name) for copy in copies] == [[("last",)]] * 2


def check_stop_beside_writers(size):
    with archiving_cluster(size, interval="1h") as (cluster, archive, _):
        writers = Writers(lambda: cluster.nodes)
        writers.pause = 0.001
        with writers:
            wait_for(lambda: len(writers.acknowledged) > 20, "writes")
            for node in cluster.nodes:
                node.process.send_signal(signal.SIGTERM)
            assert [node.process.wait(60) for node in cluster.nodes] == [0] * size
        writers.check(archived(archive))


@basic
def test_all_nodes_stop_together_beside_writers():
    check_stop_beside_writers(3)


def test_a_single_node_stops_beside_writers():
    check_stop_beside_writers(1)


def test_the_old_leader_archives_although_its_successor_cannot():
    with archiving_cluster(2, kind="s3", interval="1h") as (cluster, archive, _):
        leader, (successor,) = cluster.leader(), cluster.followers()
        successor.stop()
        successor.args = []
        successor.start().wait_ready()
        databases.make_leader(leader)
        sync(leader)
        with Blockade(archive.store, "PUT", "/log/") as blockade:
            leader.execute(insert("first"))
            wait_for(lambda: leader.request("POST", "/db/history/sync?timeout=200ms") and blockade.caught, "an upload")
            leader.execute(insert("last"))
            databases.make_leader(successor)
        assert leader.stop() == 0
        assert archived(archive) == [("first",), ("last",)]


if __name__ == "__main__":
    run_tests("history_shutdown", globals())

#!/usr/bin/env python3
"""A load with if_data_version never discards an acknowledged write."""

import contextlib
import http.client
import itertools
from concurrent.futures import ThreadPoolExecutor

from databases_harness import Scoped, create, make_leader
from harness import BINARY, OLD_BINARY, Cluster, Writers, assert_equal_databases, mixed, run_tests, wait_for

TABLE = "CREATE TABLE t(v)"


def exchange(node, method, path, body=None):
    prefix = f"/d/{node.name}" if isinstance(node, Scoped) else ""
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http, timeout=60)) as connection:
        connection.request(method, prefix + path, body)
        response = connection.getresponse()
        return response, response.read()


def backup(node):
    """The file and its data version."""
    response, image = exchange(node, "GET", "/db/backup")
    assert response.status == 200, image
    return image, response.getheader("X-Rqlite-Data-Version")


def load(node, image, version):
    """The status and the effect."""
    response, _ = exchange(node, "POST", f"/db/load?if_data_version={version}", image)
    return response.status, response.getheader("X-Rqlite-Effect")


def test_the_condition_holds_through_every_node_and_across_leaders():
    with Cluster(3) as cluster:
        first, second, third = cluster.start().nodes
        first.execute(TABLE)
        create(first, "x", TABLE, nodes=[first.id, second.id])
        for one, other, relay in (cluster.nodes, [Scoped(node, "x") for node in cluster.nodes]):
            for count, node in enumerate((one, other, relay), 1):
                make_leader(one)
                wait_for(lambda node=node: node.request("GET", "/db/backup")[0] == 200, "the leader to be known")
                stale = backup(node)
                one.execute("INSERT INTO t VALUES(1)")
                fresh = backup(node)
                make_leader(other)
                wait_for(lambda node=node, stale=stale: load(node, *stale) != (503, "none"), "the new leader")
                assert load(node, *stale) == (412, "none")
                assert load(node, *fresh)[0] == 200
                assert load(node, *fresh) == (412, "none")
                assert node.rows("SELECT count(*) FROM t", "strong") == [[count]]
        image, version = backup(third)
        for body, given in ((image, ""), (image, "0"), (image, "soon"), ("DROP TABLE t", version)):
            assert load(third, body, given) == (400, "none"), given
        assert_equal_databases(cluster)


def test_a_commit_after_the_upload_fails_the_load():
    with Cluster(1, ["-tx-turn-timeout", "1h"]) as cluster, ThreadPoolExecutor() as pool:
        (node,) = cluster.start().nodes
        node.execute(TABLE)
        for end, status in (("ROLLBACK", 200), ("COMMIT", 412)):
            token = node.json("POST", "/db/session", ["BEGIN", "INSERT INTO t VALUES(1)"])["session"]
            loading = pool.submit(load, node, *backup(node))
            wait_for(lambda: node.status()["store"]["transactions"]["waiting_to_write"] == 1, "the load to wait")
            assert "error" not in node.json("POST", f"/db/session?session={token}", [end])["results"][0]
            assert loading.result()[0] == status
        assert node.rows("SELECT v FROM t") == [[1]]


def test_loads_beside_writers_and_failovers_lose_nothing():
    """Each load puts a copy of the database in its place, so a wrong success loses a row."""
    with Cluster(3) as cluster:
        cluster.start().leader().execute(TABLE)
        statuses = []
        writers = Writers(cluster.live, count=2)
        writers.pause = 0.1
        with writers:
            for attempt in itertools.count():
                if statuses.count(200) >= 10 and statuses.count(412) >= 10:
                    break
                node = cluster.nodes[attempt % 3]
                response, image = exchange(node, "GET", "/db/backup")
                if attempt % 5 == 0:
                    node.request("POST", "/leader", {})
                if response.status == 200:
                    statuses.append(load(node, image, response.getheader("X-Rqlite-Data-Version"))[0])
                writers.pause = 0.01 if statuses.count(200) >= 10 else writers.pause * 1.05
        writers.check(cluster.leader().rows("SELECT v FROM t", "strong"))


@mixed(since=5, until=5)
def test_no_condition_is_offered_before_all_nodes_are_upgraded():
    with Cluster(2) as cluster:
        old, new = cluster.nodes
        old.binary = OLD_BINARY
        cluster.start().leader().execute(TABLE)
        image, version = backup(new)
        assert version is None and load(new, image, "1")[1] == "none"
        make_leader(new)
        assert backup(new)[1] is None
        assert old.stop() == 0
        old.binary = BINARY
        old.start().wait_ready()
        wait_for(lambda: exchange(old, "GET", "/db/backup")[0].getheader("X-Rqlite-Data-Version"), "feature version 17")


if __name__ == "__main__":
    run_tests("conditional_load", globals())

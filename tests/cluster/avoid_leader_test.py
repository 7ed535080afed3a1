#!/usr/bin/env python3
"""A node with -raft-avoid-leader leads only while no other voter can."""

import json

from harness import Cluster, run_tests, wait_for

NAMES = ["a", "b", "c"]


def leaders(node):
    """Of the named databases and of `main`."""
    responses = [node.request("GET", prefix + "/leader") for prefix in [*(f"/d/{name}" for name in NAMES), ""]]
    return [json.loads(body).get("addr") if status == 200 else None for status, body in responses]


def test_it_transfers_every_leadership_without_an_error_and_still_votes():
    with Cluster(3) as cluster:
        small, first, second = cluster.nodes
        small.args.append("-raft-avoid-leader")
        cluster.start()  # alone at first, it must lead

        def avoids_all():
            return set(leaders(small)) <= {node.raft_addr for node in cluster.live() if node is not small}

        for name in NAMES:
            assert small.request("PUT", f"/databases/{name}")[0] in (200, 201)
        wait_for(avoids_all, "other leaders")
        wait_for(lambda: small.request("POST", "/leader?wait", {"id": small.id})[0] == 200, "a transfer to it")
        small.execute("CREATE TABLE t(v)")
        count = 0
        while count < 20 or not avoids_all():
            small.execute("INSERT INTO t VALUES(1)")
            count += 1
            assert count < 20_000
        first.stop()
        wait_for(avoids_all, "the last other voter to lead")
        small.execute("INSERT INTO t VALUES(1)")
        assert second.rows("SELECT count(*) FROM t") == [[count + 1]]


def test_it_does_not_transfer_to_another_such_node():
    with Cluster(3) as cluster:
        for node in cluster.nodes[:2]:
            node.args.append("-raft-avoid-leader")
        cluster.start()
        wait_for(lambda: cluster.leader() is cluster.nodes[2], "the willing node to lead")
        assert "to node n2" not in cluster.nodes[0].log()


if __name__ == "__main__":
    run_tests("avoid leader", globals())

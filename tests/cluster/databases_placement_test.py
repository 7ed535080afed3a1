#!/usr/bin/env python3
"""Databases on some nodes of a larger cluster: spreading, moves, and nodes that join and leave.

usage: databases_placement_test.py [name...]     (RQ_LONG=1: more databases and moves)
"""

import collections

from databases_harness import (
    PATIENCE,
    TABLE,
    Load,
    Scoped,
    add_node,
    assert_equal_copies,
    assert_marked,
    copies,
    create,
    create_marked,
    entry,
    in_parallel,
    manage,
    members,
    trash,
    wait_settled,
)
from harness import LONG, SHORT_TIMEOUTS, Cluster, run_tests, wait_for
from health_harness import findings, wait_finding


def create_all(node, names, **options):
    in_parallel(lambda name: create_marked(node, name, **options), names)


def counts(cluster, nodes):
    """How often each live node occurs, in ascending order."""
    found = collections.Counter(nodes)
    return sorted(found[node.id] for node in cluster.live())


def holders(entries):
    return [node for one in entries.values() for node in one["voters"]]


def test_twelve_databases_with_three_replicas_on_six_nodes():
    names = [f"d{i}" for i in range(12)]
    with Cluster(6) as cluster:
        create_all(cluster.start().nodes[3], names, replicas=3)
        entries = wait_settled(cluster, lambda all_: counts(cluster, [e["leader"] for e in all_.values()])[-1] <= 3)
        assert all(len(one["voters"]) == 3 for one in entries.values())
        assert [len(copies(node)) for node in cluster.nodes] == [6] * 6
        assert_marked(cluster.nodes, names)
        cluster.leader().kill()
        assert_marked(cluster.live(), names)


def test_new_nodes_take_over_their_share():
    names = [f"d{i}" for i in range(6 if LONG else 3)]
    with Cluster(3) as cluster:
        first = cluster.start().nodes[0]
        create_all(first, names, replicas=3)
        create_marked(first, "pinned", nodes=["n1", "n2", "n3"])
        for _ in range(3 if LONG else 1):
            add_node(cluster).wait_ready(PATIENCE)

        def balanced(entries):
            held = counts(cluster, holders(entries))
            return held[-1] - held[0] <= 1

        entries = wait_settled(cluster, balanced)
        assert entries["pinned"]["voters"] == ["n1", "n2", "n3"] and len(holders(entries)) == 3 * len(entries)
        assert_marked(cluster.nodes, entries)


def test_moves_under_load_lose_and_double_no_write():
    placements = [{"nodes": ["n4"]}, {"nodes": ["n1", "n2"]}, {"replicas": 0}, {"replicas": 3}]
    with Cluster(4) as cluster:
        first = cluster.start().nodes[0]
        database = create(first, "x", TABLE, nodes=["n1", "n2", "n3"])
        with Load(cluster.live, "x", 3) as load:
            load.wait_progress(100)
            database.request("POST", "/snapshot?trailing_logs=1")
            for placement in placements * (5 if LONG else 1):
                wanted = manage(first, "PATCH", "x", placement)["nodes"]
                assert wanted == placement.get("nodes", wanted)
                assert len(wanted) == (placement.get("replicas", len(wanted)) or 4)
                wait_settled(cluster, lambda entries, wanted=wanted: entries["x"]["voters"] == wanted)
                load.wait_progress()
        load.verify(first)
        assert_equal_copies(cluster, "x")
        print(f"{len(load.acknowledged)} writes acknowledged; failures: {dict(load.failures)}")
        assert not any(trash(node) for node in cluster.nodes)


def test_remove_moves_the_databases_first():
    with Cluster(4) as cluster:
        leaver, second, *_ = cluster.start().nodes
        create_marked(leaver, "alone", nodes=["n1"])
        create_marked(leaver, "everywhere")
        create(leaver, "busy", TABLE, nodes=["n1", "n2", "n3"])
        with Load(lambda: cluster.nodes[1:], "busy") as load:
            load.wait_progress()
            status, text = second.request("DELETE", "/remove", {"id": "n1"}, PATIENCE)
            assert status == 200 or "still moving" in text, (status, text)
            wait_for(lambda: status == 200 or "n1" not in members(second), "the removal", PATIENCE)
            leaver.kill()
            load.wait_progress()
        load.verify(second)
        entries = wait_settled(cluster)
        assert members(second) == {"n2", "n3", "n4"} and len(entries["alone"]["voters"]) == 1
        assert entries["busy"]["voters"] == entries["everywhere"]["voters"] == ["n2", "n3", "n4"]
        assert_marked(cluster.live(), ["alone", "everywhere"])

        leaver.start([second.raft_addr]).wait_ready(PATIENCE)  # with its old data directory
        manage(second, "PATCH", "alone", {"nodes": ["n1"]})
        wait_settled(cluster, lambda now: now["alone"]["voters"] == ["n1"] and "n1" in now["everywhere"]["voters"])
        assert_marked([leaver], ["alone", "everywhere"])


def test_reaping_replaces_the_copies_of_a_dead_node():
    with Cluster(5, [*SHORT_TIMEOUTS, "-raft-reap-node-timeout", "3s"]) as cluster:
        first, _, _, needed, dead = cluster.start().nodes
        create_marked(first, "x", nodes=["n1", "n2", "n5"])
        create_marked(first, "alone", nodes=["n4"])
        needed.kill()
        dead.kill()
        wait_for(lambda: "n5" not in members(first), "n5 to be reaped", PATIENCE, 0.1)
        wait_for(lambda: entry(first, "x")["voters"] == ["n1", "n2", "n3"], "the new copy", PATIENCE, 0.1)
        wait_for(lambda: "n4" not in members(first), "n4 to be reaped", PATIENCE, 0.1)
        # No empty database takes the place of the only copy.
        assert first.request("GET", "/d/alone/db/query?level=none&q=SELECT+1")[0] == 503
        needed.start([first.raft_addr]).wait_ready(PATIENCE)
        assert_marked(cluster.live(), ["x", "alone"])


def test_a_reaped_node_acknowledges_no_write_to_a_dropped_database():
    with Cluster(3, [*SHORT_TIMEOUTS, "-raft-reap-node-timeout", "2s"]) as cluster:
        first, _, reaped = cluster.start().nodes
        create_marked(first, "alone", nodes=["n3"])
        reaped.kill()
        wait_for(lambda: "n3" not in members(first), "n3 to be reaped", PATIENCE, 0.1)
        manage(first, "DELETE", "alone?force", expect=[200, 202])
        reaped.start([])
        wait_finding(reaped, "removed", node="n3")
        wait_for(lambda: "no longer a member" in reaped.log(), "the finding in the log", PATIENCE, 0.1)
        read = "/d/alone/db/query?level=none&q=SELECT+count(*)+FROM+sqlite_schema"
        wait_for(lambda: reaped.request("GET", read)[0] == 200, "the copy, which can still be read", PATIENCE)
        for path in ("db/execute", "db/execute?queue", "db/request", "db/session", "db/load"):
            status, body = reaped.request("POST", f"/d/alone/{path}", ["CREATE TABLE lost(v)"])
            assert status == 503 and "removed from the cluster" in body, (path, status, body)
        assert not Scoped(reaped, "alone").ready()


def test_a_voter_that_has_missed_a_join_does_not_make_the_new_node_refuse_writes():
    with Cluster(3) as cluster:
        first, behind, third = cluster.start().nodes
        behind.kill()
        new = add_node(cluster).wait_ready(PATIENCE)
        solo = create_marked(new, "solo", nodes=[new.id])
        first.kill()
        third.kill()
        behind.start()
        wait_for(lambda: any("unauthorized" in one["cause"] for one in findings(new)), "n2 to refuse", PATIENCE, 0.2)
        solo.execute("CREATE TABLE still_served(v)")


def test_read_replicas_and_database_hosts():
    with Cluster(1) as cluster:
        voter = cluster.start().leader()
        create_marked(voter, "everywhere")
        replica = add_node(cluster, "-raft-non-voter").wait_ready(PATIENCE)
        host = add_node(cluster, "-raft-non-voter", "-database-host").wait_ready(PATIENCE)
        assert "-database-host" in manage(voter, "PUT", "x", {"nodes": ["n2"]}, expect=[400])
        assert "only 2 nodes" in manage(voter, "PUT", "x", {"replicas": 3}, expect=[400])
        create_marked(replica, "hosted", nodes=["n3"])
        entries = wait_settled(cluster)
        assert (entries["everywhere"]["voters"], entries["everywhere"]["nodes"]) == (["n1"], ["n1", "n2", "n3"])
        assert entries["hosted"]["leader"] == "n3" and entry(voter, "main")["voters"] == ["n1"]
        assert_marked(cluster.nodes, entries)
        voter.kill()
        assert_marked([replica, host], ["everywhere"], "none")
        Scoped(host, "hosted").execute("UPDATE t SET v = v")
        assert_marked([replica], ["hosted"])


if __name__ == "__main__":
    run_tests("databases_placement", globals())

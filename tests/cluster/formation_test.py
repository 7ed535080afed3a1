#!/usr/bin/env python3
"""Nodes that start empty come to be in exactly one cluster, whatever happens meanwhile."""
import contextlib
import json
import os
import random
import signal
import socket
import time

from harness import SHORT_TIMEOUTS, Cluster, Node, free_port, run_tests, wait_for

EXPECT = ["-bootstrap-expect", "3"]


@contextlib.contextmanager
def silent_address():
    """Somebody takes connections there and never says a word, like a machine that hangs."""
    with contextlib.closing(socket.create_server(("127.0.0.1", 0))) as server:
        yield "127.0.0.1:%d" % server.getsockname()[1]


def dead_address():
    return "127.0.0.1:%d" % free_port()


def addresses(nodes):
    return [node.raft_addr for node in nodes]


def all_in_one_cluster(cluster):
    """All nodes know one leader, and it knows all of them."""
    for node in cluster.nodes:
        node.wait_ready()
    assert len({node.leader() for node in cluster.nodes}) == 1, [node.leader() for node in cluster.nodes]

    def members():
        known = cluster.any().json("GET", "/nodes?ver=2&nonvoters")["nodes"]
        return {node["id"] for node in known if node["reachable"]} == {node.id for node in cluster.nodes}

    wait_for(members, "all nodes in one cluster")


def says(node, text, seconds=15):
    """For whom or what a node waits; it must not be in a cluster meanwhile."""

    def said():
        assert not node.ready(), "%s is in a cluster, and should say: %s" % (node.id, text)
        return text in node.log()

    wait_for(said, "%s says: %s" % (node.id, text), seconds, 0.05)


def write_json(node, name, content):
    os.makedirs(node.dir, exist_ok=True)
    with open(os.path.join(node.dir, name), "w", encoding="utf-8") as file:
        json.dump(content, file)


def is_born(node, raft_id, cluster_id=0):
    """A data directory as of a node that never had data."""
    write_json(
        node,
        "node.json",
        {"format": 1, "cluster_id": "%016x" % cluster_id, "raft_id": "%016x" % raft_id, "node_id": node.id},
    )


def has_promised(node, founder, raft_id=0x11, founder_id=0x22):
    """As if it had agreed to the founder's claim, and the process had ended then."""
    is_born(node, raft_id)
    members = [(founder_id, founder), (raft_id, node)]
    write_json(
        node,
        "founding.json",
        {
            "format": 1,
            "cluster_id": "%016x" % 5,
            "founder": "%016x" % founder_id,
            "members": [{"raft_id": "%016x" % i, "node_id": n.id, "raft_addr": n.raft_addr} for i, n in members],
        },
    )


def test_one_cluster_in_any_order_with_gaps_and_crashes():
    for seed in (2, 4, 5):
        rng = random.Random(seed)
        with Cluster(rng.choice([3, 4, 5]), SHORT_TIMEOUTS) as cluster, silent_address() as silent:
            nodes = cluster.nodes
            known = addresses(nodes) + [dead_address(), silent][: 5 - len(nodes)]
            replica = rng.choice([None, nodes[-1]]) if len(nodes) > 3 else None

            def start(node, known=known, replica=replica):
                if node is replica:
                    others = [address for address in known if address != node.raft_addr]
                    node.start(join=others, extra=["-raft-non-voter", "-join-attempts", "30"])
                else:
                    node.start(join=known, extra=EXPECT)

            order = sorted(rng.sample(nodes, len(nodes)), key=lambda node: node is not replica)  # that one first
            for node in order:
                start(node)
                time.sleep(rng.choice([0, 0, 0.1, 0.5]))
                if rng.random() < 0.5:
                    victim = rng.choice([n for n in order if n.alive()])
                    victim.kill()
                    start(victim)
            try:
                all_in_one_cluster(cluster)
            except AssertionError:
                print("seed", seed)
                raise


def test_no_second_cluster_beside_a_member_that_answers():
    with Cluster(6, SHORT_TIMEOUTS) as cluster:
        old, new = cluster.nodes[:3], cluster.nodes[3:]
        for node in old:
            node.start(join=addresses(old), extra=EXPECT)
        for node in old:
            node.wait_ready()
        wait_for(lambda: old[0].execute("CREATE TABLE IF NOT EXISTS t(v)"), "a write")  # the leader may just change
        for node in old[1:]:
            node.kill()
        for node in new:
            node.start(join=addresses(new) + [old[0].raft_addr], extra=EXPECT)
        for node in new:
            says(node, "n1 belongs to a cluster without leader")
        old[1].start().wait_ready()
        old[2].start()
        all_in_one_cluster(cluster)
        assert new[0].rows("SELECT count(*) FROM t") == [[0]]


def test_addresses_where_nobody_is_hold_up_nobody():
    with Cluster(2) as cluster:
        for node in cluster.nodes:
            node.start(
                join=addresses(cluster.nodes) + [dead_address(), dead_address()], extra=["-bootstrap-expect", "2"]
            )
        all_in_one_cluster(cluster)


def test_members_that_all_have_new_addresses_find_each_other():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        for node in cluster.nodes:
            node.start(join=addresses(cluster.nodes), extra=EXPECT)
        all_in_one_cluster(cluster)
        cluster.nodes[0].execute("CREATE TABLE t(v)")
        for node in cluster.nodes:
            node.stop()
        for node in cluster.nodes:  # as pods do
            node.http, node.raft = free_port(), free_port()
        for node in cluster.nodes:
            node.start(join=addresses(cluster.nodes), extra=EXPECT)
        all_in_one_cluster(cluster)
        assert cluster.nodes[2].rows("SELECT count(*) FROM t") == [[0]]


def test_a_node_of_a_cluster_that_has_no_data_founds_none():
    with Cluster(2) as cluster:
        node, other = cluster.nodes
        is_born(node, raft_id=0x11, cluster_id=7)
        node.start()
        says(node, "waiting for the leader of this node's cluster")
        assert node.stop() == 1
        other.start().wait_ready()  # of another cluster: that one isn't for it
        node.start(join=[other.raft_addr], extra=EXPECT)
        says(node, "n2 belongs to another cluster")


def test_a_promise_outlives_the_process_and_ends_by_its_founder():
    with Cluster(3) as cluster:
        n1, n2, n3 = cluster.nodes
        has_promised(n1, founder=n2)
        n1.start()  # without flags it would be free to found a cluster of its own
        says(n1, "waiting for n2 (%s) to found the cluster; %s: connection refused" % (n2.raft_addr, n2.raft_addr))
        n1.kill()
        n1.start(join=addresses(cluster.nodes), extra=EXPECT)
        n3.start(join=addresses(cluster.nodes), extra=EXPECT)
        says(n1, "waiting for n2")
        is_born(n2, raft_id=0x22)
        n2.start(join=addresses(cluster.nodes), extra=EXPECT)
        all_in_one_cluster(cluster)
        assert not os.path.exists(n1.dir + "/founding.json")


def test_the_log_says_what_to_do_when_the_founder_lost_its_disk():
    with Cluster(2) as cluster:
        n1, n2 = cluster.nodes
        both = {"join": addresses(cluster.nodes), "extra": ["-bootstrap-expect", "2"]}
        has_promised(n1, founder=n2)
        n1.start(**both)
        n2.start(**both)
        says(n1, "n2 was to found the cluster and has lost its data directory: nothing is stored yet, so empty", 40)
        n1.kill()
        for name in os.listdir(n1.dir):
            if name.endswith(".json"):
                os.remove(os.path.join(n1.dir, name))
        n1.start(**both)
        all_in_one_cluster(cluster)


def test_a_member_that_finds_no_leader_in_time_goes_on():
    with Cluster(2) as cluster:
        flags = ["-bootstrap-expect", "2", "-bootstrap-expect-timeout", "3s"]
        for node in cluster.nodes:
            node.start(join=addresses(cluster.nodes), extra=flags)
        all_in_one_cluster(cluster)
        cluster.nodes[0].execute("CREATE TABLE t(v)")
        cluster.settle()
        for node in cluster.nodes:
            node.kill()
        alone = cluster.nodes[0]
        served = alone.log().count("node HTTP API available")
        alone.start(join=addresses(cluster.nodes), extra=flags)
        wait_for(lambda: alone.log().count("node HTTP API available") > served, "it goes on without a leader")
        assert alone.rows("SELECT count(*) FROM t", level="none") == [[0]]
        cluster.nodes[1].start()
        all_in_one_cluster(cluster)


def test_bootstrap_expect_without_addresses_warns():
    with Cluster(1, args=["-bootstrap-expect", "3"]) as c:
        assert "-bootstrap-expect 3 has no effect without -join" in c.nodes[0].start().wait_ready().log()


def test_a_node_replaces_a_member_with_its_id_only_when_that_has_stopped():
    with Cluster(3, SHORT_TIMEOUTS) as c:
        c.start()
        leader, follower = c.leader(), c.followers()[0]
        for member in (leader, follower):
            twin = Node(c.base, member.id + "-twin")
            twin.id = member.id
            c.nodes.append(twin)
            twin.start(join=[leader.raft_addr], extra=["-join-attempts", "1"])
            assert twin.process.wait(30) == 1 and "the running member %s at" % member.id in twin.log(), twin.log()
            assert member.ready()
        follower.process.send_signal(signal.SIGSTOP)  # its connections stay open, as those of a dead machine do
        twin.start(join=[leader.raft_addr], extra=["-join-attempts", "100", "-join-interval", "300ms"]).wait_ready()
        assert leader.json("GET", "/nodes")[follower.id]["addr"] == twin.raft_addr


def test_too_few_expected_is_told():
    with Cluster(4) as cluster:
        for node in cluster.nodes[1:]:  # if these expected 2, the first two to start would form a cluster
            says(node.start(join=addresses(cluster.nodes), extra=["-bootstrap-expect", "5"]), "more of 5 nodes")
        cluster.nodes[0].start(join=addresses(cluster.nodes), extra=["-bootstrap-expect", "2"])
        says(cluster.nodes[0], "-bootstrap-expect 2 is too small for 4 nodes")
        assert not any(node.ready() for node in cluster.nodes)


def test_the_end_of_the_wait_says_for_whom():
    with Cluster(2) as cluster:
        n1, n2 = cluster.nodes
        dead = dead_address()
        for node in cluster.nodes:
            node.start(
                join=addresses(cluster.nodes) + [dead], extra=EXPECT + ["-bootstrap-expect-timeout", "3s"]
            )
        assert n1.process.wait(20) == 1
        text = "waiting for 1 more of 3 nodes: have n1, n2; %s: connection refused" % dead
        assert text in n1.log() and n1.log().rstrip().count("clustering failure: boot timeout") == 1, n1.log()


def test_a_stop_ends_every_wait_within_a_second():
    with Cluster(7, SHORT_TIMEOUTS) as cluster, silent_address() as silent:
        looks, promised, founder, belongs, joins, member, dead = cluster.nodes
        has_promised(promised, founder)
        is_born(belongs, raft_id=0x33, cluster_id=7)
        pair = {"join": addresses([member, dead]), "extra": ["-bootstrap-expect", "2"]}
        member.start(**pair)
        dead.start(**pair)
        for node in (looks, promised, belongs):
            node.start(join=[node.raft_addr, silent], extra=EXPECT)
        member.wait_ready()
        dead.wait_ready().kill()
        joins.start(join=[joins.raft_addr, member.raft_addr, silent], extra=EXPECT)
        for node, text in (
            (looks, "waiting for 2 more of 3 nodes"),
            (promised, "waiting for n3"),
            (belongs, "waiting for the leader of this node's cluster"),
            (joins, "n6 belongs to a cluster without leader"),
        ):
            says(node, text)
            begun = time.monotonic()
            assert node.stop() == 1
            took = time.monotonic() - begun
            assert took < 1, "%s: %.2f s" % (text, took)


if __name__ == "__main__":
    run_tests("formation", globals())

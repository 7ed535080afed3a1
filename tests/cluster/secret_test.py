#!/usr/bin/env python3
"""The cluster secret: the public cluster ID opens nothing, and clusters of older versions migrate without a pause."""

import json
import socket
import struct
import subprocess

from doors_test import field, frame
from harness import (
    BINARY,
    OLD_BINARY,
    SHORT_TIMEOUTS,
    Cluster,
    Node,
    Writers,
    assert_equal_databases,
    mixed,
    run_tests,
    wait_for,
)
from libsql_test import Stream

HELLO, REFUSED, REQUEST = 1, 3, 20  # frame types, docs/formats/peer-wire.md
HOLD_STATE = 21
ENABLED = "cluster secret enabled"


def fixed64(number, value):
    return bytes([number << 3 | 1]) + struct.pack("<Q", value)


def raft_id(node):
    with open(node.dir + "/node.json") as file:
        return int(json.load(file)["raft_id"], 16)


def cluster_id(stopped_node):
    shown = subprocess.run([BINARY, "recover", stopped_node.dir], capture_output=True, text=True, check=True)
    return next(int(line.split()[1], 16) for line in shown.stdout.splitlines() if line.startswith("cluster "))


def exchange(node, data):
    """Sends frames to the peer port, and returns the type and payload of the first frame that comes back."""
    with socket.create_connection((node.host, node.raft), timeout=10) as connection:
        connection.sendall(data)
        with connection.makefile("rb") as stream:
            length, _, kind = struct.unpack("<IIB7x", stream.read(16))
            return kind, stream.read(length)


def offers_its_database(node, key):
    reader = fixed64(1, key) + fixed64(2, raft_id(node))
    request = field(1, HOLD_STATE) + field(2, 10_000) + field(3, field(1, reader))
    _, response = exchange(node, frame(HELLO, 0, field(1, 1) + field(2, 2)) + frame(REQUEST, 1, request))
    return response.startswith(bytes([3 << 3 | 2]))  # a payload, and no error


def assert_id_opens_nothing(node, public_id):
    wait_for(lambda: not offers_its_database(node, public_id), f"{node.id} to refuse the cluster ID")
    hello = field(1, 1) + field(2, 1) + fixed64(3, public_id) + fixed64(4, 99) + fixed64(5, raft_id(node))
    for key in (b"", fixed64(7, public_id)):
        kind, why = exchange(node, frame(HELLO, 0, hello + key))
        assert kind == REFUSED and b"cluster secret" in why, why


def wait_enabled(cluster):
    wait_for(lambda: any(ENABLED in node.log() for node in cluster.live()), "the secret")


def write_peers(node):
    with open(node.dir + "/raft/peers.json", "w") as file:
        json.dump([{"id": node.id, "address": node.raft_addr}], file)


def test_the_id_opens_nothing_before_or_after_a_recovery():
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.start().wait_ready()
        for _ in range(2):
            node.kill()
            public_id = cluster_id(node)
            assert_id_opens_nothing(node.start().wait_ready(), public_id)
            node.kill()
            write_peers(node)
            node.start().wait_ready()
        assert ENABLED not in node.log(), "it had its secret from the start, and kept it"


def test_an_old_cluster_gets_its_secret_when_the_last_member_is_upgraded():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        cluster.unpack("74f27e6-cluster")
        first, second, last = cluster.nodes
        public_id = cluster_id(first)
        for node in cluster.nodes:  # they all have new addresses
            node.args += ["-bootstrap-expect", "3", "-join", ",".join(n.raft_addr for n in cluster.nodes)]
        first.start()
        second.start().wait_ready()
        assert first.wait_ready().rows("SELECT v FROM kept") == [["written by 74f27e6"]]
        assert offers_its_database(first, public_id), "the member that is down may still run the old version"
        stream = Stream()
        stream.rows(first, "SELECT 1")
        with Writers(lambda: [first, second], count=2) as writers:
            last.start().wait_ready()
            wait_enabled(cluster)
            for node in cluster.nodes:
                assert_id_opens_nothing(node, public_id)
        writers.check(last.rows("SELECT v FROM t"))
        assert stream.rows(last, "SELECT 2") == [["2"]], "a libSQL stream continues with its old baton"
        cluster.outgrow_log()
        joiner = Node(cluster.base, "n4")
        cluster.nodes.append(joiner)
        assert_id_opens_nothing(joiner.start(join=[first.raft_addr]).wait_ready(), public_id)
        first.kill()
        assert cluster_id(first) == public_id
        assert_id_opens_nothing(first.start().wait_ready(), public_id)
        assert_equal_databases(cluster)


def test_a_recovery_that_an_old_version_began_is_completed():
    with Cluster(1) as cluster:
        cluster.unpack("74f27e6-cluster")
        node = cluster.nodes[0]
        node.dir += "-recovered"
        public_id = cluster_id(node)
        assert node.start().wait_ready().rows("SELECT v FROM kept") == [["written by 74f27e6"]]
        assert_id_opens_nothing(node, public_id)


@mixed(until=2)
def test_a_rolling_upgrade_under_writes():
    old = OLD_BINARY
    with Cluster(3) as cluster:
        for node in cluster.nodes:
            node.binary = old
        cluster.start().leader().execute("CREATE TABLE t(v)")

        def replace(node, binary):
            writers.nodes = lambda: [other for other in cluster.nodes if other is not node]
            assert not any(ENABLED in other.log() for other in cluster.nodes)
            assert node.stop() == 0
            node.binary = binary
            node.start().wait_ready()
            enough = len(writers.acknowledged) + 100
            wait_for(lambda: len(writers.acknowledged) > enough, "more writes")

        first, second, last = cluster.nodes
        with Writers(cluster.live, count=2) as writers:
            for node, binary in ((first, BINARY), (second, BINARY), (first, old), (first, BINARY), (last, BINARY)):
                replace(node, binary)
                if node is not last:
                    last.request("POST", "/leader?wait", {"id": node.id})  # each version leads the other
            wait_enabled(cluster)
        writers.check(last.rows("SELECT v FROM t"))
        print(f"{len(writers.acknowledged)} writes acknowledged, {len(writers.unknown)} failed")
        assert_equal_databases(cluster)
        late = Node(cluster.base, "n4")
        late.binary = old
        cluster.nodes.append(late)
        assert late.start(join=[first.raft_addr], extra=["-join-attempts", "1"]).process.wait(30) == 1
        late.wait_log("runs an older version")


if __name__ == "__main__":
    run_tests("secret", globals())

#!/usr/bin/env python3
"""Entries that need longer on the wire than the leader's lease lasts (docs/design/0032-slow-networks.md)."""

import asyncio
import contextlib
import json
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "torture"))
import network
from harness import Cluster, raft_timeouts, run_tests, wait_for

LEASE = 2
MARK = "payload!"
LARGE = ["INSERT INTO t VALUES(?)", MARK * 500_000]
COUNT = "SELECT count(*) FROM t"


class Links(network.Proxies):
    """While a node is `throttled`, the bytes of LARGE leave it at 100 kB/s per connection, or not at all."""

    throttled, stalls, carried = None, False, 0

    async def pump(self, reader, writer, source, _target):
        with contextlib.suppress(OSError):
            while data := await reader.read(5000):
                if MARK.encode() in data:
                    self.carried += len(data)
                    while source == self.throttled:
                        await asyncio.sleep(0.05)
                        if not self.stalls:
                            break
                writer.write(data)
                await writer.drain()
        writer.transport.abort()


@contextlib.contextmanager
def throttled_leader():
    with (
        contextlib.closing(Links()) as links,
        ThreadPoolExecutor(1) as pool,
        Cluster(3, raft_timeouts(LEASE)) as cluster,
    ):
        links.attach_all(cluster.nodes)
        leader = cluster.start().leader()
        leader.execute("CREATE TABLE t(v)")
        cluster.settle()
        links.throttled = leader.number
        yield cluster, links, pool


def term_of(node):
    return node.status()["store"]["raft"]["term"]


def test_the_leader_stays_and_serves_reads_while_an_entry_is_on_the_wire():
    with throttled_leader() as (cluster, links, pool):
        leader = cluster.leader()
        term = term_of(leader)
        write = pool.submit(leader.execute, LARGE)
        wait_for(lambda: links.carried > 2 * 100_000 * 2 * LEASE or write.done(), "two leases of transfer")
        assert [node.rows(COUNT, "linearizable") for node in cluster.nodes] == [[[0]]] * 3
        links.throttled = None
        write.result()
        assert term_of(leader) == term


def test_a_follower_that_returns_gets_a_large_entry_once():
    with throttled_leader() as (cluster, links, _):
        leader, follower = cluster.leader(), cluster.followers()[0]
        follower.kill()
        links.throttled = None
        leader.execute(LARGE)
        links.throttled, links.carried = leader.number, 0
        follower.start()
        wait_for(lambda: links.carried > 100_000 * LEASE, "ten heartbeats")
        links.throttled = None
        leader.execute("INSERT INTO t VALUES(1)")
        wait_for(lambda: follower.rows(COUNT, "none") == [[2]], "the follower to catch up")
        assert links.carried < 1.5 * len(LARGE[1]), links.carried


def test_a_leader_that_can_send_only_heartbeats_is_replaced():
    with throttled_leader() as (cluster, links, pool):
        leader, followers = cluster.leader(), cluster.followers()
        links.stalls = True
        pool.submit(leader.execute, [LARGE[0], MARK * 5000])  # TCP sees no fault, because its buffers hold all of it
        wait_for(lambda: any(node.state() == "Leader" for node in followers), "another leader")
        followers[0].execute("INSERT INTO t VALUES(1)")


def test_a_distant_leader_transfers_its_leadership():
    with contextlib.closing(network.Proxies()) as links, Cluster(3) as cluster:
        links.attach_all(cluster.nodes)
        far = cluster.nodes[0]
        links.late[far.number] = 0.05
        cluster.start()
        wait_for(lambda: "far from a quorum" in far.log(), "its decision", 120)
        wait_for(lambda: cluster.leader() is not far, "the transfer")


def test_network_threads_do_not_parse_large_bodies():
    def cpu_ticks(stat):
        return sum(map(int, stat.read_text().rpartition(")")[2].split()[11:13]))

    sql, text = "SELECT length(?)", "\u20ac" * 4_000_000  # JSON escapes it
    libsql = {"stmt": {"sql": sql, "args": [{"type": "text", "value": text}]}}
    for route, body in (("/db/query", [[sql, text]]), ("/db/session", [[sql, text]]), ("/v1/execute", libsql)):
        with Cluster(1) as cluster:
            node, body = cluster.start().leader(), json.dumps(body).encode()
            process = Path(f"/proc/{node.process.pid}")
            while cpu_ticks(process / "stat") < 60:
                assert "4000000" in node.request("POST", route, body)[1]
            on_network_threads = 0
            for stat in process.glob("task/*/stat"):
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # idle workers exit
                    on_network_threads += cpu_ticks(stat) if "(net-" in stat.read_text() else 0
            assert 0 < on_network_threads < 0.7 * cpu_ticks(process / "stat"), (route, on_network_threads)


if __name__ == "__main__":
    run_tests("thin links", globals())

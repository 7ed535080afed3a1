#!/usr/bin/env python3
"""Three nodes with little memory serve normal traffic while other clients send statements that are mistakes.

No node may restart, no normal call may fail, no acknowledged write may be lost, and the replicas must end equal.
Reports the longest wait of a normal writer.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import http.client
import json
import os
import random
import signal
import sys
import tempfile
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../cluster"))
import harness
import torture
import workloads
from memory_cap import MemoryCap

PATIENCE = 120  # seconds that a client waits for a response
VALUE = 4000  # characters in each row of the table `wide`
WIDE_ROWS = 2000
WAL_MAX = 400 << 20  # the server's limit is 256 MiB
TABLES = [
    "CREATE TABLE wide(v TEXT)",
    "WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g WHERE i<2000) "
    "INSERT INTO wide SELECT hex(zeroblob(2000)) FROM g",
    "CREATE TABLE beside(id)",
    "CREATE TABLE endless(i)",
    "CREATE TABLE bulk(v)",
    "INSERT INTO bulk VALUES(0)",
]
ENDLESS = "WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g) INSERT INTO endless SELECT i FROM g WHERE i<10"

Response = collections.namedtuple("Response", "status headers size head tail")


def post(node, path, body, headers=None):
    """Reads the whole response and keeps its ends. Raises if it is cut off. Follows Retry-After."""
    while True:
        with contextlib.closing(http.client.HTTPConnection(node.host, node.http, timeout=PATIENCE)) as connection:
            connection.request("POST", path, json.dumps(body), headers or {})
            response = connection.getresponse()
            head = tail = response.read(4096)
            size = len(head)
            while piece := response.read(1 << 20):
                size, tail = size + len(piece), (tail + piece)[-4096:]
            assert not response.length, f"{response.length} bytes are missing"
        if response.status != 503 or "Retry-After" not in response.headers:
            return Response(response.status, response.headers, size, head.decode(), tail.decode())
        time.sleep(int(response.headers["Retry-After"]))


def send(node, rng, sql):
    """One statement through a random front end."""
    if rng.random() < 0.4:
        return post(node, "/v2/pipeline", {"requests": [{"type": "execute", "stmt": {"sql": sql}}, {"type": "close"}]})
    return post(node, f"{rng.choice(['/db/request', '/db/session'])}?timeout={PATIENCE}s", [sql])


def expect_error(response, *words):
    assert response.status == 200 and any(word in response.head + response.tail for word in words), brief(response)


def brief(response):
    return f"{response.status}, {response.size} bytes: {response.head[:200]} ... {response.tail[-200:]}"


class Mistakes:
    """Each method of KINDS makes one mistake and asserts what its own client gets."""

    KINDS = ("cross_join", "large_result", "endless_write", "chained_ctes", "overlapping_transactions")

    def __init__(self, nodes, scale):
        self.nodes, self.scale = nodes, scale
        self.keys = []

    def cross_join(self, node, rng):
        key = f"{rng.getrandbits(64):x}"
        self.keys.append(key)
        rows = int(200 * self.scale)  # 3.2 GB at full scale
        join = f"SELECT * FROM wide a, wide b WHERE a.rowid <= {rows}"
        for _ in range(2):  # the retry must not insert again
            body = [["INSERT INTO beside VALUES(?)", key], join]
            response = post(node, f"/db/request?timeout={PATIENCE}s", body, {"Idempotency-Key": key})
            assert response.status == 200 and response.tail.rstrip().endswith("}"), brief(response)

    def large_result(self, node, rng):
        rows = int(124 * self.scale)  # 1 GB at full scale
        response = send(node, rng, f"SELECT b.v FROM wide a, wide b WHERE a.rowid <= {rows}")
        assert response.status == 200 and response.size > rows * WIDE_ROWS * VALUE, brief(response)
        assert response.tail.rstrip().endswith("}") and '"error"' not in response.tail, brief(response)

    def endless_write(self, node, rng):
        expect_error(send(node, rng, ENDLESS), "write-timeout")

    def chained_ctes(self, node, rng):
        chain = "".join(f",c{i}(a) AS (SELECT a+a FROM c{i - 1})" for i in range(1, 25))
        verb = rng.choice(["", "INSERT INTO endless "])
        response = send(node, rng, f"WITH c0(a) AS (SELECT v FROM bulk){chain} {verb}SELECT * FROM c24")
        expect_error(response, "compil", "write-timeout")  # on a busy machine the timeout may come first

    def overlapping_transactions(self, node, rng):
        done, timeouts = threading.Event(), f"timeout={PATIENCE}s&linearizable_timeout={PATIENCE}s"

        def transactions(number):
            done.wait(number / 10)
            while not done.is_set():
                begun = post(node, f"/db/request?tx=begin&{timeouts}", ["SELECT count(*) FROM endless"])
                assert '"values":[[0]]' in begun.head, brief(begun)
                done.wait(1 + number / 20)
                ended = post(node, "/db/request?tx=" + begun.headers["X-Rqlite-Transaction"], ["COMMIT"])
                assert ended.status == 200 or "transaction" in ended.head, brief(ended)  # it may time out

        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            clients = [pool.submit(transactions, number) for number in range(12)]
            try:
                for i in range(int(200 * self.scale)):  # 800 MB at full scale
                    node.execute(f"UPDATE bulk SET v=zeroblob({4_000_000 + i})", timeout=PATIENCE)
                    done.wait(0.025)
            finally:
                done.set()
        for client in clients:
            client.result()

    def check(self, ask):
        bad = []
        if sorted(key for [key] in ask("SELECT id FROM beside")) != sorted(self.keys):
            bad.append("the writes beside cross joins did not take effect exactly once")
        if ask("SELECT count(*) FROM endless") != [[0]]:
            bad.append("a stopped write left rows")
        return bad

    def run(self, rng, seconds):
        """Each kind at least once. All five begin at random moments of a round, so they often overlap."""
        deadline, rounds = time.monotonic() + seconds, 0

        def make(kind, own):
            time.sleep(own.uniform(0, 20 * self.scale))
            getattr(self, kind)(own.choice(self.nodes), own)

        with concurrent.futures.ThreadPoolExecutor(len(self.KINDS)) as pool:
            while rounds == 0 or time.monotonic() < deadline:
                made = {kind: pool.submit(make, kind, random.Random(rng.random())) for kind in self.KINDS}
                if bad := [f"{kind}: {one.exception()!r}" for kind, one in made.items() if one.exception()]:
                    return rounds, bad
                rounds += 1
        return rounds, []


class Writer(workloads.Probe):
    """As one of several threads it gets the full timeout, so its successes show the longest wait."""

    threads = 3


class Peaks(threading.Thread):
    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.nodes, self.stopping = nodes, threading.Event()
        self.rss = self.wal = 0

    def run(self):
        while not self.stopping.wait(0.2):
            for node in self.nodes:
                with contextlib.suppress(OSError, StopIteration), open(f"/proc/{node.process.pid}/status") as status:
                    self.rss = max(self.rss, next(int(line.split()[1]) << 10 for line in status if "VmHWM" in line))
                    self.wal = max(self.wal, os.path.getsize(node.dir + "/db.sqlite-wal"))


def start_time(node):
    return node.status()["node"]["start_time"]


def check(cluster, jobs):
    cluster.settle()
    bad = [text for job in jobs for text in job.check(lambda sql: cluster.any().rows(sql, "linearizable"))]
    with tempfile.TemporaryDirectory(dir=cluster.base) as scratch:
        bad += torture.equal_databases(cluster.nodes, scratch) + torture.equal_proofs(cluster.nodes)
    for node in cluster.nodes:
        bad += [f"log of {node.id}: {line}" for line in node.log().splitlines() if torture.BAD_LINES.search(line)][:5]
    return bad


def run(cluster, caps, options):
    nodes = cluster.nodes
    for node, cap in zip(nodes, caps, strict=True):
        node.start(join=None if node is nodes[0] else [nodes[0].raft_addr], prefix=cap.prefix).wait_ready()
    cluster.wait_voters(3)
    jobs = [workloads.Counter(), workloads.Bank(), workloads.Registers(), workloads.Lists(), Writer()]
    nodes[0].execute(*TABLES, *(statement for job in jobs for statement in job.tables()))
    cluster.settle()
    started, term = [start_time(node) for node in nodes], nodes[0].status()["store"]["raft"]["term"]
    mistakes, rng = Mistakes(nodes, options.scale), random.Random(options.seed)
    peaks = Peaks(nodes)
    peaks.start()
    with workloads.Clients(jobs, lambda: nodes, options.seed, PATIENCE) as clients:
        # Alone, because a long query may exceed the WAL's limit, and a long write lets all transactions end.
        mistakes.overlapping_transactions(rng.choice(nodes), rng)
        wal_of_transactions = peaks.wal
        rounds, bad = mistakes.run(rng, options.minutes * 60)
    peaks.stopping.set()
    waits = sorted(done - sent for sent, done in clients.successes)
    print(f"{rounds} rounds of all five mistakes beside {clients.calls} normal calls, {len(waits)} of them writes")
    print(f"wait of a normal writer: median {waits[len(waits) // 2] * 1000:.0f} ms, longest {waits[-1]:.2f} s")
    print(f"largest resident set {peaks.rss >> 20} MiB, largest WAL {peaks.wal >> 20} MiB")
    print(f"largest WAL with overlapping transactions alone: {wal_of_transactions >> 20} MiB")
    bad += clients.broken
    bad += [f"{count} normal calls failed: {text}" for text, count in clients.failures.items()]
    if wal_of_transactions > WAL_MAX:
        bad.append("the WAL outgrew its limit")
    if ended := [n.id for n, at in zip(nodes, started, strict=True) if not n.alive() or start_time(n) != at]:
        return [*bad, "ended or restarted: " + ", ".join(ended)]
    print(f"{nodes[0].status()['store']['raft']['term'] - term} elections")
    return bad + check(cluster, [*jobs, mistakes])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=10, help="0: one round (default: 10)")
    parser.add_argument("--memory", type=int, default=512, metavar="MIB", help="of each node (default: 512)")
    parser.add_argument("--write-timeout", default="5s", metavar="DURATION", help="(default: 5s)")
    parser.add_argument("--scale", type=float, default=1, help="of the sizes of results and writes (default: 1)")
    parser.add_argument("--seed", default=f"{random.getrandbits(32):08x}")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that no node outlives this process
    with contextlib.ExitStack() as stack:
        caps = [stack.enter_context(contextlib.closing(MemoryCap(n, options.memory << 20))) for n in "123"]
        print(f"seed {options.seed}: three nodes with {options.memory} MiB each, by {caps[0].kind}", flush=True)
        flags = [*harness.SHORT_TIMEOUTS, "-write-timeout", options.write_timeout]
        cluster = stack.enter_context(harness.Cluster(3, flags))
        bad = run(cluster, caps, options)
        assert not bad, "\n".join(bad)
    print("ok")


if __name__ == "__main__":
    main()

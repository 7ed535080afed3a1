#!/usr/bin/env python3
"""Statements that double with each step are refused on every route, with little memory and never on a net thread.

usage: compile_limit_test.py [name...]     (RQLITED: the program)
"""

import json
import re
import sqlite3
from concurrent.futures import ThreadPoolExecutor

from harness import OLD_BINARY, Cluster, assert_equal_databases, mixed, run_tests, wait_for

REFUSAL = "too much memory to compile"


def doubling(steps, first="a FROM t"):
    queries = "".join(f",c{i + 1}(a) AS (SELECT a+a FROM c{i})" for i in range(steps))
    return f"WITH c0(a) AS (SELECT {first}){queries} SELECT a FROM c{steps}"


def peak_mib(node):
    with open(f"/proc/{node.process.pid}/status") as status:
        return int(re.search(r"VmHWM:\s*(\d+)", status.read())[1]) >> 10


def has_sanitizer(node):
    with open(f"/proc/{node.process.pid}/exe", "rb") as program:
        return re.search(rb"__[at]san_init", program.read()) is not None


def reads(node, where):
    return float(re.search(rf'_count{{where="{where}"}} (\S+)', node.request("GET", "/metrics")[1])[1])


def test_many_at_once_are_refused_on_every_route():
    bad = doubling(24)
    requests = [
        ("/db/query", [bad]),
        ("/db/query?level=none", [bad]),
        ("/db/query?level=strong", [bad]),
        ("/db/query?tx=readonly", [bad]),
        ("/db/request", [bad]),
        ("/db/request?tx=begin", [bad]),
        ("/db/execute", ["INSERT INTO t " + bad]),
        ("/v2/pipeline", {"requests": [{"type": "execute", "stmt": {"sql": bad}}]}),
    ]
    with Cluster(1) as cluster, ThreadPoolExecutor(len(requests)) as pool:
        cluster.start()
        node = cluster.leader()
        node.execute("CREATE TABLE t(a)", "INSERT INTO t VALUES(1)")
        responses = pool.map(lambda request: node.request("POST", *request, timeout=120), requests)
        for (path, _), (status, text) in zip(requests, responses, strict=True):
            assert status == 200 and REFUSAL in text, (path, status, text)
        text = node.request("POST", "/db/sql", [doubling(24, "random()"), "SELECT FROM"])[1]
        assert ["error" in result for result in json.loads(text)["results"]] == [False, True], text
        assert node.rows("SELECT count(*) FROM t") == [[1]]
        assert peak_mib(node) < 350 or has_sanitizer(node), peak_mib(node)


def test_what_is_too_much_for_a_net_thread_runs_in_the_pool():
    plain = sqlite3.connect(":memory:")
    plain.executescript("CREATE TABLE t(a); INSERT INTO t VALUES(3); CREATE TABLE empty(a)")
    with Cluster(1) as cluster:
        cluster.start()
        node = cluster.leader()
        node.execute("CREATE TABLE t(a)", "INSERT INTO t VALUES(3)", "CREATE TABLE empty(a)", "CREATE TABLE other(a)")
        for steps, in_pool in [(3, 0), (13, 1)]:
            before = reads(node, "pool")
            assert node.rows(doubling(steps, "a FROM empty")) == []  # takes no steps: only compiling is long
            assert reads(node, "pool") - before == in_pool, steps
        expected = [list(row) for row in plain.execute(doubling(13))]
        for path in ["/db/query?transaction", "/db/request", "/db/query?tx=readonly"]:
            assert node.json("POST", path, [doubling(13)])["results"][0]["values"] == expected, path
        # Its tables are found in the pool: it does not wait for a transaction that writes another table.
        node.json("POST", "/db/execute?tx=immediate", ["INSERT INTO other VALUES(1)"])
        node.execute("INSERT INTO empty " + doubling(13))
        assert node.status()["store"]["transactions"]["open"] == 2
        assert node.rows("SELECT a FROM empty") == expected


@mixed(since=2, until=2)
def test_a_cluster_with_an_earlier_release_has_one_engine_and_no_limit_for_writes():
    with Cluster(3) as cluster:
        cluster.nodes[0].binary = OLD_BINARY
        cluster.start()
        node = cluster.leader()
        large = doubling(11, "length(a||'" + "x" * 80_000 + "') FROM t")
        node.execute("CREATE TABLE t(a)", "INSERT INTO t VALUES(1)", "INSERT INTO t " + large)
        cluster.settle()
        assert REFUSAL in cluster.nodes[1].request("POST", "/db/query?level=none", [large])[1]
        assert_equal_databases(cluster)

        def engines():
            found = re.findall(r'"engine":\s*"(\w+)"', node.request("GET", "/db/proof")[1])
            return set(found) if len(found) == 3 and "0" * 16 not in found else None  # zero: no report yet

        assert len(wait_for(engines, "all nodes report their engine")) == 1, engines()


if __name__ == "__main__":
    run_tests("compile_limit", globals())

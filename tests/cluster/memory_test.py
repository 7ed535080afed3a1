#!/usr/bin/env python3
"""The memory budget, judged by the peak resident size that the kernel reports for real nodes. With RQ_MEMORY_SCALE=4
the limit and the requests are four times as large."""

import concurrent.futures
import contextlib
import gzip
import http.client
import json
import os
import re
import resource
import socket

import databases_harness as databases
import harness
from harness import Cluster, Skip, wait_for
from transactions_test import Over, Transaction

MIB = 1 << 20
SCALE = int(os.environ.get("RQ_MEMORY_SCALE", "1"))
LIMIT = 128 * MIB * SCALE
LARGE = 4 * MIB * SCALE
CLIENTS = 20


def limited(nodes):
    with open(harness.BINARY, "rb") as program:
        if re.search(rb"__[at]san_init", program.read()):
            raise Skip("a sanitizer multiplies the memory of the process")
    # A busy disk may take longer than the default lease to sync a large entry.
    return Cluster(nodes, ["-memory-limit", str(LIMIT), *harness.raft_timeouts(6)])


def peak(node):
    with open(f"/proc/{node.process.pid}/status") as status:
        return int(re.search(r"VmHWM:\s*(\d+)", status.read())[1]) * 1024


def post(node, path, body, content_type="application/json"):
    connection = http.client.HTTPConnection(node.host, node.http, timeout=120)
    try:
        connection.request("POST", path, body, {"Content-Type": content_type})
        response = connection.getresponse()
        return response.status, response.getheader("Retry-After"), response.read().decode()
    except OSError as error:  # wait_for() would take it for a node that is still starting
        raise AssertionError(f"{path}: no response") from error
    finally:
        connection.close()


def post_until_accepted(node, path, make_body):
    def accepted():
        status, retry_after, text = post(node, path, make_body())
        if status == 503:
            assert retry_after == "1", (path, text)
            return False
        assert status == 200, (path, status, text[:300])
        if path == "/v2/pipeline" and "SQLITE_BUSY" in text:  # the leader has refused what a follower sent
            return False
        assert '"error"' not in text, (path, text[:300])
        return True

    wait_for(accepted, path + " accepted", 100, 0.1)


def at_once(work, meanwhile):
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        futures = [pool.submit(work, number) for number in range(CLIENTS)]
        while concurrent.futures.wait(futures, 0.05).not_done:
            meanwhile()
        return [future.result() for future in futures]


def reserved(node):
    memory = node.status()["memory"]
    return memory["work"] + memory["other"] // MIB  # open connections keep some KiB


def assert_within_limit(cluster):
    for node in cluster.nodes:
        wait_for(lambda node=node: reserved(node) == 0, "all memory is returned")
        memory = node.status()["memory"]
        print(f"     {node.id}: peak {peak(node) // MIB} of {LIMIT // MIB} MiB resident, {memory}")
        assert peak(node) < LIMIT
        assert node.log().count("rqlited starting") == 1


def test_twenty_large_writes_on_every_route_are_each_applied_once():
    value = "v" * LARGE
    insert = "INSERT INTO t VALUES(?, length(?))"

    def write(number):
        node = cluster.nodes[number % 3]
        statements = json.dumps([[insert, number, value]]).encode()
        arguments = [{"type": "integer", "value": str(number)}, {"type": "text", "value": value}]
        pipeline = {"requests": [{"type": "execute", "stmt": {"sql": insert, "args": arguments}}, {"type": "close"}]}
        dump = f"INSERT INTO t VALUES({number}, {LARGE});\n" + "-- a comment that gzip makes short\n" * (LARGE // 35)
        routes = [
            ("/db/execute", lambda: statements),
            ("/db/execute", lambda: (statements[at : at + 50_000] for at in range(0, len(statements), 50_000))),
            ("/db/request", lambda: statements),
            ("/db/execute?queue&wait&timeout=100s", lambda: statements),
            ("/db/session", lambda: statements),
            ("/v2/pipeline", lambda: json.dumps(pipeline)),
            ("/db/load", lambda: gzip.compress(dump.encode(), 1)),
        ]
        post_until_accepted(node, *routes[number % len(routes)])

    def small_requests():
        for node in cluster.nodes:
            node.execute("INSERT INTO small VALUES(1)")
            assert node.ready()

    with limited(3) as cluster:
        leader = cluster.start().leader()
        leader.execute("CREATE TABLE t(client, length)", "CREATE TABLE small(a)")
        at_once(write, small_requests)
        assert leader.rows("SELECT * FROM t ORDER BY client") == [[number, LARGE] for number in range(CLIENTS)]
        cluster.settle()
        assert_within_limit(cluster)


def test_the_largest_write_succeeds_and_a_larger_one_gets_413():
    with limited(3) as cluster:
        leader = cluster.start().leader()
        leader.execute("CREATE TABLE t(a)")
        largest = leader.status()["memory"]["capacity"] // 6
        for node in (leader, cluster.followers()[0]):
            node.execute(["INSERT INTO t VALUES(?)", "v" * largest], timeout=120)
            for statement in (["INSERT INTO t VALUES(?)", "v" * 2 * largest], ["SELECT 1"] + [0] * (largest // 8)):
                status, retry_after, text = post(node, "/db/execute", json.dumps([statement]))
                assert (status, retry_after) == (413, None) and "too large for the memory" in text, (status, text)
        assert leader.rows("SELECT length(a) FROM t") == [[largest]] * 2
        assert leader.rows(["SELECT length(? || 'x')", "v" * largest]) == [[largest + 1]]
        transaction = Transaction(leader, "begin", ["INSERT INTO t VALUES(?)", "v" * largest])
        assert "error" not in str(transaction.first), transaction.first
        transaction.run(leader, "ROLLBACK")
        cluster.settle()
        assert_within_limit(cluster)


def test_a_bulk_insert_with_more_parameters_than_fit_when_parsed():
    rows = [[n, f"é{n}", None, n + 0.5, "", 1, 2, 3, 4, 5] for n in range(30_000 * SCALE)]
    statements = [["INSERT INTO t VALUES(?,?,?,?,?,?,?,?,?,?)", *row] for row in rows]
    statements.append(["UPDATE t SET a = :a WHERE a = 0 AND :blob = x'00ff'", {"blob": [0, 255], "a": -1}])
    rows[0][0] = -1
    with limited(2) as cluster:
        leader, follower = cluster.start().nodes
        leader.execute("CREATE TABLE t(a, b, c, d, e, f, g, h, i, j)")
        assert post(leader, "/db/session", json.dumps(statements))[0] == 413  # it does not pack them
        for node, path in ((leader, "execute?transaction"), (follower, "request"), (follower, "execute?queue&wait")):
            post_until_accepted(node, "/db/" + path, lambda: json.dumps(["DELETE FROM t", *statements]))
            assert leader.rows("SELECT * FROM t") == rows, path
        for value, status in ((1, 200), (2, 422)):  # the key covers the packed values
            statements[5][1] = value
            assert leader.request("POST", "/db/execute", statements, headers={"Idempotency-Key": "k"})[0] == status
        harness.assert_equal_databases(cluster)
        assert_within_limit(cluster)


def test_a_bulk_insert_is_not_too_large_for_a_node_that_has_not_joined_yet():
    with limited(2) as cluster:
        absent, node = cluster.nodes
        node.start(join=[absent.raft_addr], extra=["-join-attempts", "1000"])
        wait_for(lambda: node.request("GET", "/readyz"), "the HTTP port")
        bulk = [["INSERT INTO t VALUES(?99)", *range(99)]] * 3000 * SCALE
        assert node.request("POST", "/db/execute", bulk) == (503, "leader not found\n")


def test_reads_that_need_too_much_memory_fail_alone():
    numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {}) "
    too_much = [
        "SELECT length(group_concat(a.v)) FROM s a, s b",
        "SELECT length(json_group_array(a.v)) FROM s a, s b",
        "SELECT zeroblob(250000000) || zeroblob(1), zeroblob(250000000) || zeroblob(2)",
        "SELECT zeroblob(250000000), zeroblob(250000001)",
        "SELECT length(printf('%.*c', 250000000, 'x') || 'y')",
    ]
    on_disk = [
        f"SELECT count(*) FROM (SELECT a.v, b.rowid FROM s a, s b WHERE b.rowid <= {20 * SCALE} ORDER BY random())",
        f"SELECT count(DISTINCT a.v || b.rowid) FROM s a, s b WHERE b.rowid <= {5 * SCALE}",
    ]

    def read(number):
        sql = (too_much + on_disk)[number % 7]
        path = "/db/query" if number % 3 else "/db/request?tx=begin"
        status, _, text = post(node, path, json.dumps([sql]))
        assert ("error" in text) == (sql in too_much), (sql, status, text[:300])
        assert sql in on_disk or re.search("out of memory: |too big", text), (sql, status, text[:300])

    with limited(1) as cluster:
        node = cluster.start().leader()
        node.execute("CREATE TABLE w(a)", "CREATE TABLE s(v)")
        node.execute(numbers.format(1000) + "INSERT INTO s SELECT hex(randomblob(1000)) FROM n")
        # The writer needs more than a reader may use without asking the budget.
        at_once(read, lambda: node.execute("INSERT INTO w VALUES(length(hex(zeroblob(3000000))))"))
        assert node.rows("SELECT DISTINCT a FROM w") == [[6_000_000]]
        assert_within_limit(cluster)


def test_many_connections_with_unfinished_requests():
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    start = b"POST /db/execute HTTP/1.1\r\nHost: localhost\r\n"
    for unfinished in (
        start + b"Content-Length: 60001\r\n\r\n" + b" " * 60000,
        start + b"Content-Length: 1000000\r\n\r\n" + b" " * 60000,
        start + b"A: " + b"a" * 30000 + b"\r\nB: " + b"b" * 30000,
    ):
        with limited(1) as cluster, contextlib.ExitStack() as connections:
            node = cluster.start().leader()
            for _ in range(2000 * SCALE):
                connection = connections.enter_context(socket.create_connection((node.host, node.http)))
                connection.sendall(unfinished)
            node.execute("CREATE TABLE t(v)")
            connections.close()
            post_until_accepted(node, "/db/execute", lambda: json.dumps([["INSERT INTO t VALUES(?)", "x" * 60000]]))
            assert_within_limit(cluster)


def test_the_writes_of_several_databases_share_the_limit():
    numbers = f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {LIMIT // 4000}) "
    insert = [numbers + "INSERT INTO t SELECT octet_length(group_concat(hex(zeroblob(500)))) FROM n"]
    with limited(1) as cluster:
        node = cluster.start().leader()
        named = [databases.create(node, f"d{number}", databases.TABLE) for number in range(8)]
        with concurrent.futures.ThreadPoolExecutor(len(named)) as pool:
            responses = list(pool.map(lambda database: database.json("POST", "/db/execute", insert), named))
        for database, response in zip(named, responses, strict=True):
            error = response["results"][0].get("error", "")
            assert not error or "needs more memory" in error, error
            assert database.rows("SELECT count(*) FROM t") == [[0 if error else 1]]
        named[0].execute(*insert)
        assert_within_limit(cluster)


def test_open_transactions_share_the_limit():
    def fill(rows):
        transaction = Transaction(node, "begin", "PRAGMA concurrent")
        for _ in range(rows):
            transaction.run(node, ["INSERT INTO t VALUES(?)", os.urandom(25_000).hex()])
        return transaction

    def refusal(rows):
        try:
            fill(rows)
        except Over as error:
            return str(error)
        return "none"

    with limited(1) as cluster:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(v)")
        most = node.status()["memory"]["capacity"] // 6 // 51_000
        assert "that the leader's -memory-limit allows" in refusal(5 * most)  # it compresses to a half
        first = fill(most)
        assert "other large transactions" in refusal(most)
        first.run(node, "COMMIT")
        assert node.rows("SELECT count(*) FROM t") == [[most]]
        assert_within_limit(cluster)


def test_the_limit_follows_rlimit_data():
    with limited(1) as cluster:
        node = cluster.nodes[0]
        node.args = []
        limit = (1024 + 24 * os.cpu_count()) * MIB
        node.start(prefix=["prlimit", f"--data={limit}"]).wait_ready()
        assert limit // 4 <= node.status()["memory"]["limit"] < limit
        assert re.search(r"memory limit is \d+ MiB \(RLIMIT_DATA", node.log())


if __name__ == "__main__":
    harness.run_tests("memory", globals())

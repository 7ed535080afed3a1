"""Results that do not fit in memory, on real nodes. RQ_RESULT_MB sets the size for the tests of memory."""

import contextlib
import http.client
import json
import os
import random
import signal
import sqlite3
import zlib

from databases_harness import spill_files, temporary_files
from disk_test import Mounts
from harness import BINARY, OLD_BINARY, SHORT_TIMEOUTS, Cluster, assert_equal_databases, mixed, run_tests, wait_for
from releases_test import OPTIONS, SCHEMA, random_statement

MB = int(os.environ.get("RQ_RESULT_MB", "48"))
EXTRA_MB_MAX = min(MB // 2, 100)
LOST = "the request was executed, but its results could not be delivered"


def rows(count, columns):
    return f"WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {count}) SELECT {columns} FROM n"


def text_rows(megabytes):
    return rows(megabytes * 250, "i, hex(zeroblob(1995)) AS v")


def kilobytes(node, field):
    with open(f"/proc/{node.process.pid}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith(field))


def wait_for_no_temporary_files(nodes):
    wait_for(lambda: not any(map(temporary_files, nodes)), "temporary files to be closed", 10)


def send(node, path, statements, headers=None):
    connection = http.client.HTTPConnection(node.host, node.http, timeout=300)
    connection.request("POST", path, json.dumps(statements), headers or {})
    return contextlib.closing(connection)


def digest_of(connection):
    """The size, checksum and end of a response, which is not kept in memory."""
    response = connection.getresponse()
    assert response.status == 200, response.read()
    size, checksum, end = 0, 0, b""
    while chunk := response.read(1 << 20):
        size, checksum, end = size + len(chunk), zlib.crc32(chunk, checksum), (end + chunk[-300:])[-300:]
    assert size == int(response.headers["Content-Length"])
    return size, checksum, end


def digest(node, *request):
    with send(node, *request) as connection:
        return digest_of(connection)


def assert_reset(response):
    with contextlib.suppress(ConnectionResetError):
        response.read()
        raise AssertionError("the response ended normally")


@contextlib.contextmanager
def bounded_memory(nodes, what):
    for node in nodes:
        with open(f"/proc/{node.process.pid}/clear_refs", "w") as peak:
            peak.write("5")
    before = [kilobytes(node, "VmRSS") for node in nodes]
    yield
    extra = [(kilobytes(node, "VmHWM") - old) // 1024 for node, old in zip(nodes, before, strict=True)]
    print(f"     {what}: extra MB {extra}", flush=True)
    assert max(extra) < EXTRA_MB_MAX, (what, extra)


def test_no_node_needs_memory_for_a_large_result():
    large, write = text_rows(MB), "INSERT INTO t VALUES(1)"
    requests = {
        "weak": ("/db/query", [large]),
        "none, few large values": ("/db/query?level=none", [rows(MB // 2, "hex(zeroblob(1000000))")]),
        "strong, small rows": ("/db/query?level=strong&associative", [rows(MB * 10000, "i, hex(zeroblob(42)) AS v")]),
        "linearizable, many statements": ("/db/query?level=linearizable", ["SELECT hex(zeroblob(25000))"] * (MB * 20)),
        "pretty": ("/db/query?pretty&timings", [large]),
        "beside a write": ("/db/request", [write, large]),
        "beside a write with a key": ("/db/request", [write, large], {"Idempotency-Key": "a"}),
        "RETURNING": ("/db/execute", [f"INSERT INTO t {rows(MB * 20, 'i')} RETURNING hex(zeroblob(25000))"]),
        "transaction": ("/db/request?tx=begin", [write, *[text_rows(2)] * (MB // 4), text_rows(MB // 2), "COMMIT"]),
        "read-only transaction": ("/db/query?tx=readonly", [large, "COMMIT"]),
    }
    with Cluster(3) as cluster:
        cluster.start().leader().execute("CREATE TABLE t(v)")
        follower = cluster.followers()[0]
        for what, (path, *request) in requests.items():
            with bounded_memory(cluster.nodes, what):
                size, _, end = digest(follower, path + ("&" if "?" in path else "?") + "timeout=300s", *request)
                assert size > MB * 990_000, (what, end)
                cluster.settle()
        wait_for_no_temporary_files(cluster.nodes)
        assert_equal_databases(cluster)


def test_a_large_response_has_the_rows_of_plain_sqlite():
    sql = rows(50_000, "i, printf('%.*c', i % 200, 'é') || char(34, i), i / 7.0")
    with contextlib.closing(sqlite3.connect(":memory:")) as plain:
        expected = [list(row) for row in plain.execute(sql)]
    with Cluster(2) as cluster:
        for node in cluster.start().nodes:
            for options in ("", "?pretty&timings"):
                response = node.json("POST", "/db/query" + options, ["SELECT 1", sql, "SELECT missing"])
                assert response["results"][1]["values"] == expected
                assert response["results"][2] == {"error": "no such column: missing"}
                assert ("time" in response) == bool(options)


def test_responses_are_the_same_when_everything_spills():
    with Cluster(1, ["-fk"]) as plain, Cluster(2, ["-fk"]) as spilling:
        plain.start()
        os.environ["RQLITE_TEST_SPILL_CHUNK"] = "7"
        try:
            spilling.start()
        finally:
            del os.environ["RQLITE_TEST_SPILL_CHUNK"]
        for cluster in (plain, spilling):
            cluster.leader().execute(*SCHEMA)
        rng = random.Random(2)
        for number in range(int(os.environ.get("RQ_ROUNDS", "300"))):
            route = rng.choice(["execute", "query", "request"])
            options = [option for option in OPTIONS if rng.random() < 0.25]
            body = [random_statement(rng) for _ in range(rng.randint(1, 4))]
            body = [";" if route == "query" and sql.startswith("CREATE") else sql for sql in body]
            headers = {"Idempotency-Key": str(number)} if rng.random() < 0.2 else {}
            if not headers and route == "request" and rng.random() < 0.5:
                options, body = [*options, "tx=begin"], [*body, "ROLLBACK"]
                options = [option for option in options if option != "transaction"]
            path = f"/db/{route}?" + "&".join(options)
            expected = plain.nodes[0].request("POST", path, body, headers=headers)
            got = rng.choice(spilling.nodes).request("POST", path, body, headers=headers)
            assert got == expected, (path, body, headers, got, expected)
        assert_equal_databases(spilling)


def test_a_client_that_does_not_read_blocks_nothing_and_its_file_goes_with_it():
    with Cluster(2) as cluster:
        leader, follower = cluster.start().nodes
        leader.execute("CREATE TABLE t(v)")
        with send(follower, "/db/request", ["INSERT INTO t VALUES(1)", text_rows(40)]) as connection:
            assert connection.getresponse().status == 200
            wait_for_no_temporary_files([leader])
            # The follower has a second file while it applies the write that it has forwarded.
            wait_for(lambda: len(spill_files(follower)) == 1, "only the file of the response", 10)
            assert os.listdir(follower.dir + "/sqlite-temp") == []
            follower.execute("INSERT INTO t VALUES(2)")
        wait_for_no_temporary_files([follower])


def test_a_file_that_cannot_be_read_resets_the_connection():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        for path in ("/db/query", "/db/query?pretty"):
            with send(node, path, [text_rows(40)]) as connection:
                response = connection.getresponse()
                os.truncate(spill_files(node)[0], 0)
                assert_reset(response)
                wait_for_no_temporary_files([node])
        assert node.rows("SELECT 1") == [[1]]


def test_results_yield_the_disk_to_the_database():
    """Of 200 MiB, 128 are reserved. Results in memory may take 24."""
    with Mounts() as mounts:
        disk = mounts.mount("tmpfs", "small", "-t", "tmpfs", "-o", "size=200m")
        with Cluster(1, ["-memory-limit", "256MiB"], base=disk + "/cluster") as cluster:
            os.makedirs(cluster.base)
            node = cluster.start().leader()
            node.execute("CREATE TABLE t(v)")
            insert = f"INSERT INTO t {rows(1000, 'i')} RETURNING hex(zeroblob(75000))"
            failed, counted = node.json("POST", "/db/request", [insert, "SELECT count(*) FROM t"])["results"]
            assert failed["error"].startswith("the result does not fit in memory: not enough disk space"), failed
            assert counted["values"] == [[1000]]
            [read] = node.json("POST", "/db/query?exact", [rows(1000, "hex(zeroblob(75000))")])["results"]
            assert read["code"] == "RESPONSE_TOO_LARGE", read
            wait_for_no_temporary_files([node])
            with send(node, "/db/query", [text_rows(40)]) as connection:
                response = connection.getresponse()
                # The node closes the file too, if it is still filling the socket's buffer.
                with open(spill_files(node)[0], "rb") as file, open(disk + "/other", "wb") as other:
                    os.posix_fallocate(other.fileno(), 0, 110 << 20)
                    wait_for(lambda: os.fstat(file.fileno()).st_size == 0, "the temporary file to be emptied")
                assert_reset(response)
            assert digest(node, "/db/query", [text_rows(10)])[0] > 9_900_000  # from memory
            node.execute("DELETE FROM t")


def kill_the_leader_during_the_copy(cluster, path, statements):
    """For a result of 60 MB. Repeats the request if this process was too slow to stop the follower in time."""
    for _ in range(10):
        wait_for_no_temporary_files(cluster.nodes)
        leader, follower = cluster.leader(), cluster.followers()[0]
        with send(follower, path, statements) as connection:
            file = wait_for(lambda follower=follower: spill_files(follower), "the follower to fetch", pause=0.001)[0]
            follower.process.send_signal(signal.SIGSTOP)
            in_time = os.stat(file).st_size < 40_000_000
            if in_time:
                leader.kill()
            follower.process.send_signal(signal.SIGCONT)
            if in_time:
                result = digest_of(connection)
                leader.start().wait_ready()
                return result
    raise AssertionError("the copy always ended first")


def test_a_leader_that_dies_during_the_copy_causes_a_retry_or_an_error():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        cluster.start().leader().execute("CREATE TABLE t(v UNIQUE)")
        large = text_rows(60)
        expected = digest(cluster.leader(), "/db/query", [large])
        assert kill_the_leader_during_the_copy(cluster, "/db/query", [large]) == expected
        write = ["REPLACE INTO t(rowid, v) VALUES(1, 1)", large]
        expected = digest(cluster.leader(), "/db/request", write)
        assert kill_the_leader_during_the_copy(cluster, "/db/request", write) == expected  # from the follower's log
        _, _, end = kill_the_leader_during_the_copy(cluster, "/db/request?tx=begin", [*write, "COMMIT"])
        assert json.loads(end)["error"].startswith(LOST), end
        assert cluster.leader().rows("SELECT count(*) FROM t", "strong") == [[1]]


@mixed(since=2)
def test_the_previous_release_returns_and_stores_the_same():
    large = rows(30_000, "i, printf('%.*c', i % 300, '<') AS s, CAST(hex(zeroblob(i % 9)) AS BLOB) AS b")
    late_error = rows(30_000, "i, hex(zeroblob(200)), abs(iif(i = 29999, 1 << 63, i))")
    late_date = "SELECT hex(zeroblob(3000000)), day FROM t ORDER BY day"
    requests = [
        *[("/db/query?" + options, [large, late_error, "SELECT 1"]) for options in ("", "pretty", "associative&exact")],
        ("/db/request?tx=begin&pretty", ["DELETE FROM t WHERE 0", large, late_date, "ROLLBACK"]),
    ]
    with Cluster(2) as cluster:
        old, new = cluster.nodes
        old.binary, new.binary = OLD_BINARY, BINARY
        cluster.start().leader().execute("CREATE TABLE t(day DATE)", "INSERT INTO t VALUES(0), (1 << 60)")
        expected = [digest(old, *request) for request in requests]
        for leader in (old, new):
            wait_for(lambda leader=leader: old.leader() == leader.id == new.leader(), "the leader")
            for node in cluster.nodes:
                assert [digest(node, *request) for request in requests] == expected, (leader.id, node.id)
                for sql in (large, late_error, late_date):
                    key = {"Idempotency-Key": f"{leader.id}-{node.id}-{zlib.crc32(sql.encode())}"}
                    digest(node, "/db/request", ["DELETE FROM t WHERE 0", sql], key)
            assert_equal_databases(cluster)
            assert leader.request("POST", "/leader?wait")[0] == 200


if __name__ == "__main__":
    run_tests("large_results", globals())

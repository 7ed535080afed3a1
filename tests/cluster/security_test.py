#!/usr/bin/env python3
"""What those may not do who are let in, and those who are not: statements that reach for the process, hostile traffic.

usage: security_test.py [name...]
"""
import contextlib
import json
import os
import random
import re
import resource
import socket
import ssl
import threading
import time

from harness import run_tests
from secure_nodes import Authority, folder, make


def test_http_clients_are_in_a_sandbox():
    """Neither files nor the schema's text nor what concerns this node alone, on any way to SQLite."""
    with folder() as (base, nodes):
        node = make(base, nodes, "n1").start().wait_ready()
        node.execute("CREATE TABLE t(v)", "CREATE INDEX i ON t(v)", "INSERT INTO t VALUES(1)")
        target = os.path.join(base, "out.db")
        statements = [
            "ATTACH DATABASE '%s' AS x" % target,
            "ATTACH '%s' AS x" % target,
            "DETACH main",
            "VACUUM INTO '%s'" % target,
            "VACUUM main INTO '%s'" % target,
            "SELECT load_extension('%s')" % target,
            "SELECT load_extension('x','y')",
            "PRAGMA writable_schema=ON",
            "PRAGMA writable_schema(1)",
            "PRAGMA main.writable_schema=RESET",
            "UPDATE sqlite_schema SET sql='x'",
            "DELETE FROM sqlite_schema",
            "INSERT INTO sqlite_master VALUES(1,2,3,4,5)",
            "PRAGMA temp_store_directory='%s'" % base,
            "PRAGMA query_only=OFF",
            "PRAGMA query_only(0)",
            "PRAGMA wal_checkpoint(TRUNCATE)",
            "SELECT * FROM sqlite_dbpage",
            "SELECT fts3_tokenizer('simple', x'0000000000000000')",
            "SELECT readfile('/etc/passwd')",
            "SELECT writefile('%s','x')" % target,
            "CREATE TEMP TABLE x(v)",
            "CREATE VIRTUAL TABLE x USING csv(filename='/etc/passwd')",
            "SELECT edit('x')",
            "CREATE VIRTUAL TABLE x USING sqlite_dbpage",
        ]
        # Taken, and nothing comes of them.
        tuning = [
            "PRAGMA journal_mode=DELETE",
            "PRAGMA journal_mode(OFF)",
            "PRAGMA main.journal_mode(OFF)",
            "PRAGMA locking_mode=EXCLUSIVE",
            "PRAGMA locking_mode(EXCLUSIVE)",
            "PRAGMA hard_heap_limit=1",
            "PRAGMA soft_heap_limit=1",
            "PRAGMA mmap_size(0)",
            "PRAGMA cache_size(-1)",
            "PRAGMA synchronous(3)",
        ]
        before = sorted(os.listdir(base))
        paths = (
            "/db/execute",
            "/db/request",
            "/db/query",
            "/db/query?level=none",
            "/db/query?level=strong",
            "/db/request?transaction",
        )
        for sql in tuning:
            for path in paths:
                status, text = node.request("POST", path, ["SELECT 1; " + sql])
                assert status == 200 and "error" not in text, (path, sql, text)
                shown = (
                    node.rows("PRAGMA journal_mode")
                    + node.rows("PRAGMA locking_mode")
                    + node.rows("PRAGMA soft_heap_limit")
                    + node.rows("PRAGMA hard_heap_limit")
                )
                assert shown == [["wal"], ["normal"], [0], [0]], (path, sql, shown)
        for sql in statements:
            for form in (sql, "SELECT 1; " + sql, "/* */ " + sql):
                for path in paths:
                    status, text = node.request("POST", path, [form])
                    assert status == 200, (path, form, status, text)
                    answer = json.loads(text)
                    failed = "error" in answer or all("error" in r for r in answer["results"])
                    # On a read connection a setting ends with its request; that it was taken is no harm if it is no
                    # file's.
                    assert failed, "%s on %s: %s" % (form, path, text)
        assert node.alive() and sorted(os.listdir(base)) == before
        assert node.rows("PRAGMA journal_mode") == [["wal"]] and node.rows("SELECT v FROM t") == [[1]]
        node.execute("INSERT INTO t VALUES(2)")
        # A reader can't write, however it says it.
        for sql in [
            "DELETE FROM t",
            "INSERT INTO t VALUES(3)",
            "CREATE TABLE u(v)",
            "DROP TABLE t",
            "WITH x AS (SELECT 1) DELETE FROM t",
            "VACUUM",
            "REINDEX",
            "ANALYZE",
            "PRAGMA user_version=7",
            "SELECT 1; DELETE FROM t",
            "BEGIN; COMMIT; DELETE FROM t",
            "DELETE FROM t RETURNING v",
            "CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END",
        ]:
            for path in (
                "/db/query",
                "/db/query?level=none",
                "/db/query?level=strong",
                "/db/query?level=linearizable",
                "/db/query?transaction",
            ):
                status, text = node.request("POST", path, [sql])
                assert status == 200 and "error" in text, (path, sql, text)
        node.request("POST", "/db/query?level=strong", ["BEGIN; DELETE FROM t; COMMIT"])  # only the last one is run
        assert node.rows("SELECT v FROM t ORDER BY v") == [[1], [2]] and node.rows("PRAGMA user_version") == [[0]]


def resident(node):
    with open("/proc/%d/status" % node.process.pid) as f:
        return int(re.search(r"VmRSS:\s+(\d+) kB", f.read()).group(1)) * 1024


def noise(node, port, running, rng):
    """Random bytes, and bytes that begin well."""
    starts = [
        b"",
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
        b"POST /db/execute HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999999999999999\r\n\r\n",
        b"POST /db/execute HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffff\r\n",
        b"GET / HTTP/1.1\r\n",
        b"\x00\x00\x10\x00",
    ]
    while running():
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout=5) as s:
            s.settimeout(0.2)
            s.sendall(rng.choice(starts) + rng.randbytes(rng.choice([10, 1000, 100000])))
            s.recv(1000)


def header_bomb(node, running):
    while running():
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", node.http), timeout=5) as s:
            s.sendall(b"GET / HTTP/1.1\r\nHost: x\r\n")
            for i in range(200):
                s.sendall(b"X-%d: %s\r\n" % (i, b"a" * 16000))


def body_of_a_gigabyte(node, running, chunked, answers):
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", node.http), timeout=10) as s:
        s.sendall(
            b"POST /db/execute HTTP/1.1\r\nHost: x\r\n"
            + (b"Transfer-Encoding: chunked\r\n\r\n" if chunked else b"Content-Length: 1073741824\r\n\r\n")
        )
        piece = b"a" * (1 << 20)
        for _ in range(1024):
            if not running():
                return
            try:
                s.sendall(b"100000\r\n" + piece + b"\r\n" if chunked else piece)
            except OSError:
                break
        answers.append(s.recv(100))


def handshakes(node, running):
    """Handshakes that are paid for and not used, or left in the middle."""
    context = ssl.create_default_context(cafile=node.ca)
    hello = ssl.MemoryBIO()
    half = context.wrap_bio(ssl.MemoryBIO(), hello, server_hostname="127.0.0.1")
    with contextlib.suppress(ssl.SSLWantReadError):
        half.do_handshake()
    client_hello = hello.read()
    while running():
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", node.http), timeout=5) as s:
            s.sendall(client_hello)
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", node.http), timeout=5) as s:
            context.wrap_socket(s, server_hostname="127.0.0.1").close()


def hostile_traffic(https):
    seconds, connections = (
        int(os.environ.get("RQ_HOSTILE_SECONDS", "12"))
        // (1 if "RQ_HOSTILE_SECONDS" in os.environ or not https else 2),
        5000,
    )
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    with folder() as (base, nodes):
        if https:
            ours = Authority(base, "ours")
            cert, key = ours.issue("server")
            node = make(base, nodes, "n1", ["-http-cert", cert, "-http-key", key], ca=ours.ca).start().wait_ready()
        else:
            node = make(base, nodes, "n1").start().wait_ready()
        node.execute("CREATE TABLE t(v)")
        before = resident(node)
        held, took, answers, peak = [], [], [], [0]
        for i in range(min(connections, hard - 1000)):
            s = socket.create_connection(("127.0.0.1", node.http), timeout=10)
            if i % 2:
                s.sendall(b"\x16\x03\x01\x02\x00\x01" if https else b"GET /readyz HTTP/1.1\r\nHo")
            held.append(s)
        silent = [socket.create_connection(("127.0.0.1", node.raft), timeout=10) for _ in range(600)]
        until = time.monotonic() + seconds

        def running():
            return node.alive() and (time.monotonic() < until or len(took) <= 20)

        threads = [
            threading.Thread(target=noise, args=(node, port, running, random.Random(i)), daemon=True)
            for i, port in enumerate([node.http, node.raft] * 2)
        ]
        if https:
            threads += [threading.Thread(target=handshakes, args=(node, running), daemon=True) for _ in range(2)]
        else:
            threads += [threading.Thread(target=header_bomb, args=(node, running), daemon=True)]
            threads += [
                threading.Thread(target=body_of_a_gigabyte, args=(node, running, chunked, answers), daemon=True)
                for chunked in (False, True)
            ]
        for thread in threads:
            thread.start()
        count = 0
        while running():
            begun = time.monotonic()
            node.execute("INSERT INTO t VALUES(1)")
            assert node.rows("SELECT count(*) FROM t") == [[count + 1]]
            count += 1
            took.append(time.monotonic() - begun)
            peak[0] = max(peak[0], resident(node))
        for thread in threads:
            thread.join(15)
        for s in held + silent:
            s.close()
        took.sort()
        print(
            "     %s: %d connections, %d writes and reads beside them, p50 %.1f ms, p99 %.1f ms, resident %d -> at "
            "most %d MiB"
            % (
                "https" if https else "http",
                len(held),
                count,
                took[len(took) // 2] * 1000,
                took[len(took) * 99 // 100] * 1000,
                before >> 20,
                peak[0] >> 20,
            )
        )
        # Of a few dozen the slowest one says more about the machine than about the server.
        assert took[len(took) * 9 // 10] < 2
        assert peak[0] - before < 1400 << 20, peak[0]
        assert all(b" 413 " in a for a in answers if a), answers
        assert node.ready() and node.stop() == 0
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_hostile_traffic_hurts_nobody_else():
    """Silent connections, half headers, header bombs, huge bodies, noise on both ports; a client goes on meanwhile. For
    longer: RQ_HOSTILE_SECONDS."""
    hostile_traffic(https=False)


def test_hostile_traffic_over_tls_hurts_nobody_else():
    """The same with TLS: half handshakes, whole ones for nothing, noise."""
    hostile_traffic(https=True)


def test_requests_that_reach_for_the_process():
    """Nesting that would take the stack, settings of the whole process."""
    with folder() as (base, nodes):
        node = make(base, nodes, "n1").start().wait_ready()
        nested = b"[" * 20_000_000
        for method, path in (
            ("DELETE", "/remove"),
            ("POST", "/leader"),
            ("POST", "/db/execute"),
            ("POST", "/db/query"),
            ("POST", "/db/sql"),
        ):
            assert node.request(method, path, nested)[0] == 400, path
        elsewhere = os.path.join(base, "elsewhere")
        os.mkdir(elsewhere)
        for path in ("/db/sql", "/db/query", "/db/request", "/db/execute"):
            node.request(
                "POST",
                path,
                [
                    "PRAGMA temp_store_directory='%s'" % elsewhere,
                    "EXPLAIN PRAGMA temp_store_directory='%s'" % elsewhere,
                ],
            )
        os.rmdir(elsewhere)  # a statement with a temporary file would fail now
        node.execute(
            "CREATE TABLE t(v)",
            "INSERT INTO t WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM s LIMIT 60000) "
            "SELECT randomblob(500) FROM s",
            "CREATE INDEX i ON t(v)",
        )
        node.execute("VACUUM")
        assert node.ready() and node.stop() == 0


def main():
    run_tests("security", globals())


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Imports through the Python driver, compared with sqlite3, and the memory of large transactions and scripts."""

import random
import re
import sqlite3
from pathlib import Path

from fault_proxy import FaultProxy
from python_test import raised, rqlitepp, run_tests, wait_for
from waiting_test import COUNT, INSERT, connect, started, value

from harness import Skip  # isort: skip (python_test adds its directory)

ROWS = "SELECT rowid, * FROM t"


def peak_mib(node):
    if re.search(rb"__[at]san_init", Path(node.binary).read_bytes()):
        raise Skip("a sanitizer multiplies the memory of the process")
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]) >> 10


def test_a_large_transaction_commits_what_its_client_saw_on_all_nodes():
    with started(3) as (cluster, leader):
        leader.execute("CREATE TABLE other(v)")
        for mode in ("READ COMMITTED", "DEFERRED", "CONCURRENT"):
            db = connect(cluster, mode)
            db.execute("DELETE FROM t")
            db.executemany("INSERT INTO t VALUES(? || random())", zip(range(1500)))
            leader.execute("INSERT INTO other VALUES(1)")
            db.execute("SAVEPOINT s")
            db.execute("PRAGMA case_sensitive_like=ON")  # it outlives the rollback
            db.executemany(INSERT, zip(range(2500)))
            db.execute("ROLLBACK TO s")
            db.executemany("INSERT INTO t VALUES(? + ('a' LIKE 'A'))", zip(range(9000)))
            db.execute("INSERT INTO t SELECT count(*) FROM other")
            seen = [list(row) for row in db.execute(ROWS)]
            db.commit()
            assert len(seen) == 10_501 and seen[-1][1:] == leader.rows("SELECT count(*) FROM other")[0]
            leader.kill()
            leader.start().wait_ready()
            cluster.settle()
            assert all(node.rows(ROWS, "none") == seen for node in cluster.nodes)
            leader = cluster.leader()


def test_an_import_has_more_time_unless_the_statements_are_limited():
    for flags, commits in (("", True), (" -tx-max-statements 5000", False)):
        with started(flags="-tx-timeout 4s" + flags) as (cluster, node):
            db, younger = connect(cluster), connect(cluster, "DEFERRED")
            db.execute(INSERT + ", (?)" * 2099, ["many rows in one statement"] * 2100)
            younger.execute(COUNT)
            wait_for(lambda left=commits: len(node.json("GET", "/activity")["transactions"]) == left, "the timeouts")
            db.commit() if commits else raised(rqlitepp.TransactionAborted, db.commit)
            assert node.rows(COUNT) == [[2100 * commits]]


def test_autocommit_batches_share_requests_and_keep_the_rows_that_sqlite_keeps():
    with started() as (cluster, _), FaultProxy(cluster.nodes) as proxy:
        db = rqlitepp.connect("rqlite://" + proxy.hosts, autocommit=True)
        file = sqlite3.connect(":memory:", isolation_level=None)
        file.execute("CREATE TABLE t(v)")
        proxy.inject("INSERT", "lose_response")
        for connection in (db, file):
            connection.execute("CREATE UNIQUE INDEX i ON t(v)")
            assert connection.executemany(INSERT, list(zip(range(2000)))).rowcount == 2000
        assert len(proxy.requests) < 100
        db.execute("CREATE TABLE other(v)")
        holder = connect(cluster)
        holder.execute("DELETE FROM other")  # the batches need no write lock
        for connection, clause in ((db, " RETURNING v"), (file, "")):  # recent versions of sqlite3 fail with it
            connection.executemany(INSERT, ([-value(connection, COUNT)] for _ in range(9)))
            connection.executemany(INSERT + clause, [[f"{number:1000}"] for number in range(30)])
        for action in ("ABORT", "FAIL", "ROLLBACK"):
            rows = [[f"{action} {number}", 7 if number == 5 else None] for number in range(9)]
            for connection, module in ((db, rqlitepp), (file, sqlite3)):
                raised(module.IntegrityError, connection.executemany, f"INSERT OR {action} INTO t VALUES(?), (?)", rows)
            assert not db.in_transaction and db.execute(ROWS).fetchall() == file.execute(ROWS).fetchall()


def test_a_transaction_can_have_an_eighth_of_the_memory_limit():
    dice = random.Random(1)
    with started(3, "-memory-limit 128MiB") as (cluster, _):
        db = connect(cluster)
        raised(rqlitepp.TransactionAborted, db.executemany, INSERT, ([dice.randbytes(10_000)] for _ in range(2200)))
        db.rollback()
        db.executemany(INSERT, ([dice.randbytes(10_000)] for _ in range(1700)))
        db.commit()
        cluster.settle()
        assert value(db, COUNT) == 1700 and max(map(peak_mib, cluster.nodes)) <= 128


def test_the_statements_of_a_script_count_toward_the_memory_limit():
    with started(flags="-memory-limit 256MiB") as (_, node):
        for count, status in ((220_000, 413), (180_000, 200)):
            script = "BEGIN;" + "INSERT INTO t VALUES(1234);" * count + "COMMIT"
            assert node.request("POST", "/db/session", [script])[0] == status
        assert node.rows(COUNT) == [[180_000]] and peak_mib(node) <= 256


def test_the_schemas_of_open_transactions_count_toward_the_memory_limit():
    columns = ", ".join(f"column_{number} TEXT" for number in range(12))
    with started(flags="-memory-limit 256MiB") as (_, node):
        node.execute(*(f"CREATE TABLE t{number}(name UNIQUE, {columns})" for number in range(900)))
        statuses = [node.request("POST", "/db/query?tx=begin", [COUNT])[0] for _ in range(120)]
        assert statuses[:40] == [200] * 40 and statuses[-1] == 503 and peak_mib(node) <= 256


if __name__ == "__main__":
    run_tests("bulk work", globals())

#!/usr/bin/env python3
"""A statement that waits for the disk delays no other client. cold_disk.cc decides how long it waits."""

import contextlib
import os
import re
from collections.abc import Iterator
from concurrent.futures import Future
from pathlib import Path
from typing import Any

from interleavings_test import in_background, run_tests
from row_locking import Database, finished, outcome, wait_for

# isort: split
from transactions_test import Transaction

COLD = "replace(hex(zeroblob({})), '00', 'cold')"
ROWS = "WITH s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT 40) SELECT i, 0, {} FROM s"
SCHEMA = f"""CREATE TABLE hot(id INTEGER PRIMARY KEY, v); INSERT INTO hot VALUES(1, 0), (2, 0);
    CREATE TABLE old(id INTEGER PRIMARY KEY, v, body); INSERT INTO old {ROWS.format(COLD.format(750))};
    CREATE TABLE wide(id INTEGER PRIMARY KEY, v, body);
    INSERT INTO wide {ROWS.format("hex(zeroblob(3000)) || " + COLD.format(750))};
    CREATE TABLE child(parent REFERENCES old);
    CREATE VIRTUAL TABLE texts USING fts5(body); INSERT INTO texts VALUES('word coldcold')"""
THREADS = 4  # of the read pool, with a memory limit of 128 MiB
LENGTH = "SELECT length(body) FROM old WHERE id = ?"


class ColdDatabase(Database):
    """Each row of `old` has a cold page of its own. In `wide`, only the overflow pages are cold."""

    def __init__(self) -> None:
        super().__init__(1, ["-memory-limit", "128MiB"], edition=2)
        self.switch = Path(self.nodes[0].log_path + ".cold")

    def start(self) -> "ColdDatabase":
        library = os.environ.get("RQ_COLD_DISK_LIBRARY", Path(__file__).parents[2] / "build/release/cold_disk.so")
        settings = [f"LD_PRELOAD={library}", "ASAN_OPTIONS=verify_asan_link_order=0"]
        self.nodes[0].start(prefix=["env", *settings]).wait_ready()
        return self

    @contextlib.contextmanager
    def stalled(self, statements: int) -> Iterator[None]:
        """The body starts so many. When all wait for the disk, others must be served."""
        self.switch.touch()
        try:
            yield
            waiting = wait_for(lambda: self.waiting_threads()[statements - 1 :], f"{statements} reads of the disk")
            assert all(name.startswith("read") for name in self.waiting_threads()), waiting
            assert self.node.ready()
            assert self.node.rows("SELECT count(*) FROM hot") == [[2]]
        finally:
            self.switch.unlink()

    def waiting_threads(self) -> list[str]:
        return [name for name in self.switch.read_text().split() if name.startswith(("read", "net"))]

    def inline_reads(self) -> int:
        page = self.node.request("GET", "/metrics")[1]
        return int(re.findall(r'rqlite_sql_read_seconds_count\{[^}]*where="net"[^}]*\} (\d+)', page)[0])


def test_several_queries_wait_at_once_and_are_short_again_when_their_pages_are_cached() -> None:
    def length(row: int) -> Any:
        return db.node.json("POST", "/db/query", [[LENGTH, row]])["results"][0]["values"]

    with ColdDatabase() as db, db.case(SCHEMA):
        with db.stalled(3):
            queries = [in_background(length, row) for row in (1, 2, 3)]
        assert [finished(query, "a query") for query in queries] == [[[3000]]] * 3
        with db.stalled(1):
            search = in_background(db.node.rows, "SELECT body FROM texts('word')")
        assert finished(search, "the search") == [["word coldcold"]]
        before = db.inline_reads()
        assert length(4) == [[3000]]
        assert db.inline_reads() == before + 1


def test_they_leave_threads_for_other_long_queries() -> None:
    def read(mode: str, row: int) -> Any:
        if mode == "query":
            return db.node.rows(f"SELECT v FROM old WHERE id = {row}")
        transaction = Transaction(db.node, mode, "SELECT 1 FROM hot", path="/db/request")
        rows = transaction.rows(db.node, "SELECT v FROM old WHERE id = ?", row)
        transaction.run(db.node, "COMMIT")
        return rows

    long_query = "WITH s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT 10000) SELECT count(*) FROM s"
    with ColdDatabase() as db, db.case(SCHEMA):
        for first, mode in ((1, "query"), (11, "readonly"), (21, "begin")):
            with db.stalled(THREADS):
                reads = [in_background(read, mode, first + i) for i in range(THREADS)]
                wait_for(lambda: len(db.waiting_threads()) == THREADS, "all threads to wait")
                assert db.node.rows(long_query) == [[10000]]
            assert [finished(one, mode) for one in reads] == [[[0]]] * THREADS


def run_stalled(db: ColdDatabase, client: str, sql: str) -> Any:
    with db.stalled(1):
        statement: Future[Any] = in_background(outcome, db[client], sql)
    return finished(statement, sql)


def test_a_transaction_keeps_its_changes() -> None:
    with ColdDatabase() as db, db.case(SCHEMA):
        for row, mode in enumerate(("DEFERRED", "IMMEDIATE", "CONCURRENT", "READ COMMITTED"), 1):
            db.play(f"x: BEGIN {mode} | x: UPDATE hot SET v = v + 1 WHERE id = 1")
            assert run_stalled(db, "x", f"UPDATE old SET v = v + 1 WHERE id = {row} RETURNING v") == [(1,)]
            db.play(f"x: COMMIT | x: SELECT sum(v), (SELECT sum(v) FROM old) FROM hot -> {row},{row}")


def test_a_transaction_keeps_its_snapshot() -> None:
    with ColdDatabase() as db, db.case(SCHEMA):
        for row, mode in enumerate(("readonly", "begin"), 1):
            transaction = Transaction(db.node, mode, "SELECT count(*) FROM hot", path="/db/request")
            db.node.execute(f"UPDATE old SET v = 1 WHERE id = {row}")
            with db.stalled(1):
                query = in_background(transaction.rows, db.node, "SELECT v FROM old WHERE id = ?", row)
            assert finished(query, mode) == [[0]]
            transaction.run(db.node, "COMMIT")


def test_row_locks_are_not_exchanged_for_the_exclusive_lock() -> None:
    statements = (
        ("SELECT v FROM old WHERE id = 1 FOR UPDATE", [(0,)]),
        ("INSERT INTO child VALUES(2)", []),
        ("DELETE FROM wide WHERE id = 3", []),  # only the recorder of its changes reads the cold page
    )
    with ColdDatabase() as db, db.case(SCHEMA):
        db.play("b: UPDATE hot SET v = 1 WHERE id = 2")
        for sql, rows in statements:
            db.play("a: UPDATE hot SET v = v + 1 WHERE id = 1")
            assert run_stalled(db, "a", sql) == rows
            db.play("a: COMMIT")
        db.play("b: COMMIT | x: SELECT v FROM hot -> 3 1 | x: SELECT count(*) FROM wide, child -> 39")


if __name__ == "__main__":
    run_tests("cold_disk", globals())

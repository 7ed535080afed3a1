#!/usr/bin/env python3
"""Many open transactions with hundreds of tables, whose schema each connection has to parse and keep in memory."""

import re
from pathlib import Path

from interleavings_test import in_background, run_tests
from row_locking import Database, finished, outcome, wait_for

# isort: split
from transactions_test import Refused, Transaction

CLIENTS, LIMIT_MIB = 120, 256
COLUMNS = ", ".join(f"column_{c} VARCHAR(50) NOT NULL DEFAULT ''" for c in range(10))
SCHEMA = f"""CREATE TABLE users(id INTEGER PRIMARY KEY, points); CREATE TABLE hot(id INTEGER PRIMARY KEY, v);
    INSERT INTO users SELECT value, 0 FROM json_each('{list(range(CLIENTS))}'); INSERT INTO hot VALUES(1, 0);"""
SCHEMA += "".join(
    f"CREATE TABLE t{t}(id INTEGER PRIMARY KEY, owner REFERENCES users, {COLUMNS}); CREATE INDEX i{t} ON t{t}(owner);"
    for t in range(500)
)
NAMES = [f"client{i}" for i in range(CLIENTS)]
FEW = 20  # connections


def database() -> Database:
    return Database(1, ["-memory-limit", f"{LIMIT_MIB}MiB"], edition=2)


def connections(db: Database) -> int:
    page = db.node.request("GET", "/metrics")[1]
    return int(re.findall(r"^rqlite_db_read_connections(?:\{.*\})? (\d+)", page, re.MULTILINE)[0])


def assert_within_limit(db: Database) -> None:
    if not re.search(rb"__[at]san_init", Path(db.node.binary).read_bytes()):  # a sanitizer multiplies the memory
        peak_kib = int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{db.node.process.pid}/status").read_text())[0])
        assert peak_kib < LIMIT_MIB << 10, peak_kib


def add_point(user: int) -> str:
    return f"UPDATE users SET points = points + 1 WHERE id = {user} RETURNING points"


def test_transactions_with_row_locks_share_few_connections() -> None:
    with database() as db, db.case(SCHEMA):
        steps = [("BEGIN", []), (None, [(1,)]), ("SAVEPOINT s", []), (None, [(2,)]), ("ROLLBACK TO s", [])]
        for sql, rows in [*steps, (None, [(2,)]), ("COMMIT", [])]:
            for user, name in enumerate(NAMES):
                assert outcome(db[name], sql or add_point(user)) == rows
            assert connections(db) <= FEW
        db.play("x: SELECT min(points), max(points) FROM users -> 2,2")
        assert_within_limit(db)


def test_those_that_wait_for_a_table_share_them_too() -> None:
    with database() as db, db.case(SCHEMA):
        for user, name in enumerate(NAMES):
            db[name].execute("BEGIN")
            db[name].execute(f"INSERT INTO t0 VALUES({user}, NULL{', 1' * 10})")
        db.play("x: BEGIN IMMEDIATE | x: UPDATE hot SET v = 1")
        inserts = []
        for name in NAMES:
            inserts.append(in_background(outcome, db[name], "INSERT INTO hot(v) SELECT v FROM hot WHERE id = 1"))
            wait_for(lambda: sum(one["state"] == "waiting" for one in db.transactions()) == len(inserts), name)
        assert connections(db) <= FEW
        db.play("x: COMMIT")
        assert [finished(insert, "an insert") for insert in inserts] == [[]] * CLIENTS
        for name in NAMES:
            db[name].execute("COMMIT")
        db.play(f"x: SELECT sum(v), (SELECT count(*) FROM t0) FROM hot -> {CLIENTS + 1},{CLIENTS}")
        assert_within_limit(db)


def test_transactions_that_need_their_snapshots_are_refused_at_the_limit() -> None:
    with database() as db, db.case(SCHEMA):
        opened, refusal = [], ""
        try:
            for user in range(CLIENTS):
                opened.append(Transaction(db.node, "begin", "PRAGMA concurrent=ON", add_point(user)))
        except Refused as error:
            refusal = str(error)
        assert refusal.startswith("503") and "open for the leader's -memory-limit" in refusal, refusal
        assert len(opened) >= 20
        db.play(f"a: {add_point(CLIENTS - 1)} -> 1 | b: {add_point(CLIENTS - 2)} -> 1 | a: COMMIT | b: COMMIT")
        for transaction in opened:
            transaction.run(db.node, "COMMIT")
        db.play(f"x: SELECT sum(points) FROM users -> {len(opened) + 2}")
        assert_within_limit(db)


if __name__ == "__main__":
    run_tests("large_schema", globals())

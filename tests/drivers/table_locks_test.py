#!/usr/bin/env python3
"""Serial transactions beside those with row locks, in edition 2. Database.play() explains the scripts."""

import contextlib
import random
import sqlite3
import threading

from interleavings_test import in_background, run_tests
from row_locking import HANG_SECONDS, Database, rqlitepp, wait_for

SCHEMA = """CREATE TABLE job(id INTEGER PRIMARY KEY, v); INSERT INTO job VALUES(1, 0), (2, 0);
    CREATE TABLE t(id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES(1, 0), (2, 0);
    CREATE TABLE child(parent REFERENCES job)"""
JOB, OTHER_JOB = (f"UPDATE job SET v = v + 1 WHERE id = {row} RETURNING v" for row in (1, 2))
ONE, TWO = (f"UPDATE t SET v = v + 1 WHERE id = {row} RETURNING v" for row in (1, 2))
BEGIN = "s: BEGIN IMMEDIATE"


def play_each(*scripts):
    with Database(2, edition=2) as db:
        for script in scripts:
            with db.case(SCHEMA):
                db.play(script)


def test_a_statement_waits_only_for_transactions_that_use_its_tables():
    play_each(
        f"a: {JOB} | {BEGIN} | s: {ONE} | b: {OTHER_JOB} | b: SELECT v FROM t -> 0 0 | s: COMMIT | b: {ONE} -> 2",
        f"a: {JOB} | {BEGIN} | s: SELECT v FROM job -> waits | a: COMMIT | s: resumes -> 1 0",
        f"a: SELECT v FROM job FOR UPDATE | {BEGIN} | s: SELECT v FROM job -> waits | a: COMMIT | s: resumes",
        f"{BEGIN} | s: SELECT v FROM t | a: {JOB} | a: {ONE} -> waits | s: COMMIT | a: resumes -> 1",
        f"""a: INSERT INTO child VALUES(1) | {BEGIN} | s: SELECT v FROM job | s: DELETE FROM job -> waits | a: COMMIT
        s: resumes -> !FOREIGN KEY""",
        f"a: {JOB} | x: BEGIN CONCURRENT | x: {ONE} | x: COMMIT | a: COMMIT",
        f"""a: {JOB} | {BEGIN} | s: {TWO} | s: {OTHER_JOB} -> waits | x: BEGIN IMMEDIATE | x: {ONE} | x: COMMIT
        a: COMMIT | s: resumes | s: COMMIT | x: SELECT v FROM t -> 1 1""",
    )


def test_the_serial_transaction_gives_way_in_a_deadlock():
    deadlock = f"a: {JOB} | {BEGIN} | s: {ONE} -> 1 | s: {OTHER_JOB} -> waits"
    play_each(
        f"{deadlock} | a: {TWO} | a: COMMIT | s: resumes | s: COMMIT | x: SELECT v FROM t -> 1 1",
        f"{deadlock} | a: {ONE} -> 1 | a: COMMIT | s: resumes -> !can be retried | x: SELECT v FROM job -> 1 0",
        f"""{deadlock} | b: {ONE} -> 1 | a: {ONE} -> waits | b: ROLLBACK | a: resumes -> 1 | a: ROLLBACK | s: resumes
        s: COMMIT | x: SELECT v FROM t -> 1 0""",
    )


def test_an_idle_job_survives_serial_transactions_but_not_a_schema_change():
    with Database(1, ["-tx-turn-timeout=200ms"], edition=2) as db, db.case(SCHEMA):
        db.play(f"a: {JOB} | {BEGIN} | s: {OTHER_JOB} -> waits")
        wait_for(lambda: min(one["elapsed_ms"] for one in db.transactions()) > 800, "several times the timeout")
        db.play(f"a: COMMIT | s: resumes | s: ROLLBACK | a: {JOB} | x: CREATE TABLE u(k)")
        error = in_background(db["a"].commit).exception(HANG_SECONDS)
        assert isinstance(error, rqlitepp.OperationalError) and error.retryable, error


def test_a_canceled_concurrent_commit_delays_no_later_one():
    with Database(1, edition=2) as db, db.case(SCHEMA):
        db.play(f"a: {JOB} | x: BEGIN CONCURRENT | x: {OTHER_JOB} | x: COMMIT -> waits")
        (waiter,) = (one for one in db.transactions() if not one["row_locks"])
        db.node.json("POST", "/activity/cancel", {"id": waiter["id"]})
        db.play(f"x: resumes -> !cancel | y: BEGIN CONCURRENT | y: {ONE} | y: COMMIT | a: COMMIT")


def test_mixed_transfers_equal_their_replay_in_plain_sqlite():
    """Serial clients read without FOR UPDATE. All take the two tables in any order."""
    schema = "".join(
        f"CREATE TABLE {t}(id INTEGER PRIMARY KEY, v); INSERT INTO {t} VALUES(1, 0), (2, 0);" for t in "pq"
    )
    plain, lock = sqlite3.connect(":memory:", check_same_thread=False), threading.Lock()
    plain.executescript(schema)

    def transfer(connection, seed):
        dice, is_serial = random.Random(seed), seed % 2
        for _ in range(40):
            changes = [(table, dice.randint(1, 2), dice.randint(1, 99)) for table in dice.sample("pq", 2)]
            try:
                connection.execute("BEGIN IMMEDIATE" if is_serial else "BEGIN")
                for table, row, amount in changes:
                    query = f"SELECT v FROM {table} WHERE id = ?" + ("" if is_serial else " FOR UPDATE")
                    (value,) = connection.execute(query, [row]).fetchone()
                    connection.execute(f"UPDATE {table} SET v = ? WHERE id = ?", [value + amount, row])
                connection.commit()
            except rqlitepp.OperationalError as error:
                assert error.retryable, error
                with contextlib.suppress(rqlitepp.OperationalError):
                    connection.rollback()
                continue
            with lock:
                for table, row, amount in changes:
                    plain.execute(f"UPDATE {table} SET v = v + ? WHERE id = ?", [amount, row])

    with Database(2, edition=2) as db, db.case(schema):
        for client in [in_background(transfer, db[str(seed)], seed) for seed in range(4)]:
            client.result(HANG_SECONDS)
        everything = "SELECT v FROM p UNION ALL SELECT v FROM q"
        assert db["x"].execute(everything).fetchall() == plain.execute(everything).fetchall() != [(0,)] * 4


if __name__ == "__main__":
    run_tests("table_locks", globals())

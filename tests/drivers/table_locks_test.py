#!/usr/bin/env python3
"""Serial transactions, schema changes and table locks beside row locks, in edition 2.
Database.play() explains the scripts."""

import contextlib
import random
import re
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


def test_an_idle_job_survives_everything_that_waits_for_it():
    others = (
        f"{BEGIN} | s: {OTHER_JOB}",
        "s: ALTER TABLE job ADD w",
        "s: VACUUM",
        f"d: {ONE} | d: CREATE TABLE u(k)",
        f"s: UPDATE job SET v = '{'x' * 2**20}' WHERE id = 2",  # too large for a trial run
    )
    with Database(1, ["-tx-turn-timeout=50ms"], edition=2) as db:
        for other in others:
            with db.case(SCHEMA):
                db.play(f"a: {JOB} | {other} -> waits")
                wait_for(lambda: min(one["elapsed_ms"] for one in db.transactions()) > 300, "several timeouts")
                db.play(f"b: {TWO} | b: COMMIT | x: INSERT INTO job VALUES(3, 0) | a: COMMIT | {other[0]}: resumes")


def test_each_use_of_the_exclusive_lock_is_counted_and_explained():
    def counts():
        lines = db.node.request("GET", "/metrics")[1]
        return dict(re.findall(r'^rqlite_exclusive_locks_total\{.*reason="(\w+)".*\} ([1-9]\d*)$', lines, re.M))

    def causes():
        return [one for one in db.node.json("GET", "/activity/slow")["causes"] if one["kind"] == "exclusive_lock"]

    with Database(1, edition=2) as db, db.case(SCHEMA):
        before = counts()
        db.play(f"x: ALTER TABLE t ADD w | b: CREATE TABLE u(k) | b: COMMIT | {BEGIN} | s: {ONE} | s: COMMIT")
        assert counts() == before
        db.play(f"x: VACUUM | a: {JOB} | b: {ONE} | b: DROP TABLE u -> waits")
        assert counts() == {**before, "vacuum": "1", "schema_change": "1"}
        cause = next(one for one in wait_for(causes, "the record", HANG_SECONDS) if "schema change" in one["summary"])
        assert cause["statements"] == ["DROP TABLE u"], cause
        db.play("a: COMMIT | b: resumes | b: COMMIT")


def test_a_schema_change_waits_only_for_jobs_on_its_tables():
    new = "INSERT INTO job(v) VALUES(7) RETURNING id"
    rebuild = """CREATE TABLE n(id INTEGER PRIMARY KEY AUTOINCREMENT, v) | m: INSERT INTO n SELECT * FROM t
        m: DROP TABLE t | m: ALTER TABLE n RENAME TO t | m: UPDATE sqlite_sequence SET seq = 9 WHERE name = 't'
        m: PRAGMA foreign_key_check -> none"""
    beside = (
        "x: CREATE INDEX i ON t(v) | x: ANALYZE | x: PRAGMA optimize | x: PRAGMA user_version = 3 | x: DROP INDEX i",
        "x: CREATE TABLE u AS SELECT v FROM job | x: SELECT v FROM u -> 0 0",
        "x: CREATE TRIGGER g AFTER UPDATE ON t BEGIN DELETE FROM child; END | x: CREATE VIRTUAL TABLE f USING fts5(k)",
        *(f"m: {begin} | m: {rebuild} | m: COMMIT" for begin in ("BEGIN", "BEGIN IMMEDIATE", "BEGIN DEFERRED")),
        f"m: PRAGMA migration_timeout = 600000 | m: BEGIN | m: {ONE} | m: {rebuild} | m: COMMIT",
    )
    behind = ("CREATE TABLE u(k REFERENCES job)", "CREATE INDEX i ON job(v)", "ALTER TABLE job RENAME v TO w")
    play_each(
        *(f"a: {new} -> 3 | {other} | b: {new} -> 4 | a: {JOB} | a: {ONE} | a: COMMIT | b: COMMIT" for other in beside),
        *(f"a: {JOB} | x: {sql} -> waits | y: {ONE} | a: COMMIT | x: resumes" for sql in behind),
        f"""a: {JOB} | b: ALTER TABLE t ADD w | a: COMMIT -> waits | x: {OTHER_JOB} -> waits | b: COMMIT | a: resumes
        x: resumes -> 1""",
        f"""a: {JOB} | b: ALTER TABLE t ADD w | b: ALTER TABLE job ADD w -> waits | x: INSERT INTO child VALUES(2)
        a: COMMIT | b: resumes | b: COMMIT | x: SELECT v, w FROM job -> 1,None 0,None""",
        f"""a: {JOB} | x: CREATE TRIGGER g AFTER UPDATE ON t BEGIN INSERT INTO child VALUES(2); END | a: {ONE}
        a: COMMIT | x: SELECT * FROM child -> 2""",
    )


def test_a_script_and_a_typo_need_no_exclusive_lock():
    with Database(2, edition=2) as db, db.case(SCHEMA):
        db.play(f"a: {JOB}")
        db.node.execute("CREATE TABLE u(k); INSERT INTO u SELECT v FROM job; CREATE INDEX i ON u(k)", ONE)
        assert "no such column" in db.node.request("POST", "/db/execute?transaction", [ONE, "UPDATE t SET typo = 1"])[1]
        db.play("a: COMMIT | x: SELECT k FROM u -> 0 0 | x: SELECT v FROM t -> 1 0")


def test_a_follower_that_has_not_used_a_full_text_table_applies_a_trigger_on_it():
    schema = """; CREATE VIRTUAL TABLE f USING fts5(v); INSERT INTO f(rowid, v) SELECT id, v FROM t;
        CREATE TRIGGER g AFTER UPDATE ON t BEGIN UPDATE f SET v = new.v WHERE rowid = new.id; END"""
    with Database(2, edition=2) as db, db.case(SCHEMA + schema):
        db.play(f"x: ALTER TABLE job ADD w | a: {ONE} | x: {TWO} | a: COMMIT | x: SELECT rowid FROM f('1') -> 1 2")


def test_a_single_write_waits_for_what_the_recursive_triggers_of_the_database_reach():
    with (
        Database(1, edition=2) as db,
        db.case(SCHEMA + "; CREATE TRIGGER g AFTER DELETE ON t BEGIN DELETE FROM job; END"),
    ):
        db.node.execute("PRAGMA recursive_triggers=ON")
        db.play(f"{BEGIN} | s: {JOB} | x: REPLACE INTO t VALUES(1, 1) -> waits | s: COMMIT | x: resumes")


def test_deleting_the_sequence_resets_the_ids():
    new = "a: INSERT INTO u DEFAULT VALUES RETURNING id -> 1 | a: COMMIT"
    with Database(1, edition=2) as db, db.case("CREATE TABLE u(id INTEGER PRIMARY KEY AUTOINCREMENT)"):
        db.play(f"{new} | x: DELETE FROM u | x: DELETE FROM SQLITE_SEQUENCE | {new}")


def test_a_locking_clause_in_a_subquery_locks_its_rows():
    first = "SELECT id FROM job ORDER BY -v, id LIMIT 1 FOR UPDATE"
    free_rows = {  # of job, and of t
        f"SELECT * FROM ({first}) o LEFT JOIN t ON t.id = o.id": ("2", "1 2"),
        f"SELECT * FROM ({first}) o LEFT JOIN t ON t.id = o.id FOR UPDATE": ("2", "2"),
        f"SELECT * FROM ({first} OF job) o JOIN t ON t.id = o.id FOR SHARE OF o": ("2", "1 2"),
        f"WITH n AS ({first} SKIP LOCKED) UPDATE t SET v = 1 FROM n WHERE t.id = n.id + 1": ("2", "1"),
        f"WITH n AS MATERIALIZED ({first}) SELECT * FROM n a, n b": ("2", "1 2"),
        f"UPDATE job SET v = 0 WHERE v = 9 AND id IN ({first} SKIP LOCKED) OR id = 1": ("2", "1 2"),
        f"INSERT INTO child {first} SKIP LOCKED": ("2", "1 2"),
        f"SELECT ({first}), (SELECT v FROM t WHERE id = 2 FOR SHARE)": ("2", "1"),
        "SELECT * FROM t WHERE id IN (SELECT id FROM job FOR UPDATE)": ("none", "1 2"),
        "SELECT * FROM t WHERE id = 2 AND EXISTS (SELECT 1 FROM job WHERE id = t.id FOR UPDATE)": ("1", "1 2"),
        "SELECT * FROM jobs ORDER BY -id LIMIT 1 FOR UPDATE SKIP LOCKED": ("1", "1 2"),
        "SELECT * FROM (SELECT * FROM jobs, t USING(id)) j, t WHERE j.id > t.id FOR UPDATE OF j": ("1", "1"),
        "SELECT * FROM (SELECT * FROM jobs ORDER BY -id LIMIT 1) j, t USING(id) FOR UPDATE OF j": ("1", "1 2"),
        "SELECT * FROM jobs JOIN t USING(id) WHERE id = 2 FOR UPDATE OF t": ("1 2", "1"),
        "SELECT * FROM job, json_each('[2]') j WHERE job.id = j.value FOR UPDATE": ("1", "1 2"),
    }
    whole_table = ["SELECT count(*) FROM job FOR UPDATE", "SELECT id FROM job UNION SELECT 3 FOR UPDATE"]
    whole_table += ["SELECT id FROM job FOR UPDATE OF typo", f"WITH unused AS ({first}) SELECT * FROM job"]
    with Database(2, edition=2) as db, db.case(SCHEMA + "; CREATE VIEW jobs AS SELECT * FROM job"):
        for sql, (jobs, others) in free_rows.items():
            db.play(f"""a: {sql} | b: SELECT id FROM job FOR UPDATE SKIP LOCKED -> {jobs}
                b: SELECT id FROM t FOR UPDATE SKIP LOCKED -> {others} | a: ROLLBACK | b: COMMIT""")
        for sql in whole_table:
            db.play(f"""a: {sql} | b: {ONE} | b: INSERT INTO job(v) VALUES(0) -> waits | a: COMMIT | b: resumes
                a: {sql} -> waits | b: ROLLBACK | a: resumes | a: COMMIT""")


def test_the_limits_of_a_row_transaction_do_not_depend_on_the_tables_that_reference_it():
    children = "".join(f"; CREATE TABLE c{i}(t REFERENCES t)" for i in range(100))
    rows = "WITH RECURSIVE n(id) AS (SELECT 3 UNION ALL SELECT id + 1 FROM n LIMIT 25000) SELECT id, 0 FROM n"
    with Database(1, edition=2) as db, db.case(SCHEMA + children):
        db.play(f"a: {JOB} | b: INSERT INTO t {rows} | b: DELETE FROM t WHERE id > 2 | b: COMMIT")
        for name, begin in (("b", "BEGIN"), ("s", "BEGIN IMMEDIATE")):
            db[name].execute(begin)
            db[name].executemany("INSERT INTO t(v) VALUES(?)", [[i] for i in range(10_000)])
            db[name].commit()
        db.play("a: COMMIT | x: SELECT count(*) FROM t -> 20002")


def test_a_transaction_that_keeps_catching_up_locks_only_its_table():
    large = "UPDATE t SET v = randomblob(4000000) WHERE id = 1"
    with Database(1, edition=2) as db, db.case(SCHEMA):
        db.play(f"a: {JOB} | b: {large}")
        for _ in range(17):  # each time, it applies its 4 MB to a new view
            db.play(f"x: {TWO} | b: SELECT v FROM t WHERE id = 2")
        db.play(f"""b: SELECT v FROM t WHERE id = 2 -> 17 | x: {TWO} -> waits | c: {OTHER_JOB} | c: COMMIT | b: COMMIT
            x: resumes -> 18 | a: COMMIT""")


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

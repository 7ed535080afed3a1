#!/usr/bin/env python3
"""Row locks on a cluster: the cases that seeded schedules do not reach. Database.play() explains the scripts."""

import json
from pathlib import Path

from interleavings_test import in_background, run_tests
from row_locking import Database, finished, outcome, rqlitepp, wait_for

SCHEMA = """CREATE TABLE t(id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES(1, 0), (2, 0), (3, 0);
    CREATE TABLE late(id INTEGER PRIMARY KEY AUTOINCREMENT, parent REFERENCES t DEFERRABLE INITIALLY DEFERRED);
    INSERT INTO late VALUES(1, 1), (2, 99); CREATE VIEW view AS SELECT * FROM t"""  # the second child is an orphan
ONE, TWO, THREE = (f"UPDATE t SET v = v + 1 WHERE id = {row} RETURNING v" for row in (1, 2, 3))
VALUES, NEW = "SELECT v FROM t ORDER BY id", "INSERT INTO t(v) VALUES(7) RETURNING id"
CLAIM = "SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
ADOPT = "INSERT INTO late(parent) VALUES(3)"


def play_each(*scripts):
    with Database(2) as db:
        for script in scripts:
            with db.case(SCHEMA):
                db.play(script)


def test_waiters_are_served_in_order_and_the_last_one_ends_a_deadlock():
    play_each(
        f"""a: {ONE} | b: {ONE} -> waits | c: {ONE} -> waits | a: COMMIT | b: resumes -> 2 | b: COMMIT
        c: resumes -> 3""",
        f"""a: {ONE} | b: UPDATE t SET v = v + 10 -> waits | c: {THREE} -> waits | a: {TWO} | a: COMMIT | b: resumes
        b: COMMIT | c: resumes -> 11""",
        f"""a: SELECT v FROM t FOR SHARE | b: SELECT v FROM t FOR SHARE | c: SELECT v FROM t FOR SHARE
        a: {ONE} -> waits | c: DELETE FROM t -> !between "DELETE FROM t" and another transaction's "UPDATE t SET
        a: resumes -> waits | b: COMMIT | a: resumes -> 1 | c: COMMIT -> !deadlock""",
        f"""a: {ONE} | a: SAVEPOINT s | a: {TWO} | x: {THREE} | a: {VALUES} -> 1 1 1 | a: ROLLBACK TO s
        a: {VALUES} -> 1 0 1 | x: {TWO} -> 1""",
        f"a: UPDATE t SET v = 1 | x: {NEW} | a: COMMIT | x: {VALUES} -> 1 1 1 7",
        f"""a: {ONE} | x: PRAGMA busy_timeout=1 | x: BEGIN | x: {TWO} | x: {ONE} -> !busy_timeout | x: COMMIT
        x: {VALUES} -> 0 1 0""",
    )


def test_a_deadlock_after_a_savepoint_is_retryable():
    with Database(1) as db, db.case(SCHEMA):
        db.play(f"a: {ONE} | b: {TWO} | a: {TWO} -> waits | b: SAVEPOINT s")
        error = in_background(db["b"].execute, ONE).exception(120)
        assert isinstance(error, rqlitepp.OperationalError) and error.retryable, error
        db.play("a: resumes -> 1")


def test_a_statement_that_does_not_compile_disturbs_nobody():
    play_each(
        f"a: {ONE} | x: UPDATE t SET typo = 1 -> !no such column | b: {TWO} | b: SELECT typo -> !no such column",
        "a: DELETE FROM u -> !no such table | x: CREATE TABLE u(k) | a: DELETE FROM u",
    )


def test_commits_during_a_statement_cause_no_lost_update():
    def add(connection):
        for _ in range(20):
            connection.execute("BEGIN")
            (value,) = connection.execute("SELECT v FROM t WHERE id = 1 FOR UPDATE").fetchone()
            for sql in (f"UPDATE t SET v = {value + 1} WHERE id = 1", NEW, "COMMIT", ONE, NEW):
                connection.execute(sql)

    with Database(2) as db, db.case(SCHEMA):
        for client in [in_background(add, db[name]) for name in "abcd"]:
            finished(client, "a client")
        db.play("x: SELECT max(v), count(*) FROM t -> 160,163")


def test_equal_unique_keys_wait_for_each_other():
    keys = [
        ("(k UNIQUE)", "1", "1.0"),
        ("(k REAL PRIMARY KEY) WITHOUT ROWID", "1", "'1'"),
        ("(k UNIQUE)", "zeroblob(2)", "x'0000'"),
        ("(k COLLATE NOCASE PRIMARY KEY) WITHOUT ROWID", "'a'", "'A'"),
        ("(k, j DEFAULT 1, UNIQUE(j, k COLLATE RTRIM))", "'a'", "'a  '"),
        ("(k, g AS (abs(k)) UNIQUE)", "1", "-1"),
        ("(k) | x: CREATE UNIQUE INDEX i ON u(k % 2) WHERE k < 5", "1", "3"),
    ]
    script = """x: CREATE TABLE u{0} | a: INSERT INTO u(k) VALUES({1}) | b: INSERT INTO u(k) VALUES(9)
        b: INSERT INTO u(k) VALUES({2}) -> waits | a: COMMIT | b: resumes -> !UNIQUE | a: UPDATE u SET k = 7
        b: INSERT INTO u(k) VALUES({2}) -> waits | a: COMMIT | b: resumes | b: COMMIT"""
    play_each(*(script.format(*key) for key in keys))


def test_no_child_loses_its_parent():
    delete = "DELETE FROM t WHERE id = 3"
    play_each(
        f"a: {ADOPT} | b: {ADOPT} | a: {VALUES} FOR UPDATE | b: COMMIT -> waits | a: COMMIT | b: resumes",
        f"a: {ADOPT} | b: {delete} | a: COMMIT -> waits | b: COMMIT | a: resumes -> !FOREIGN KEY",
        f"a: {ADOPT} | x: {delete} | a: DELETE FROM late WHERE parent = 99 | a: COMMIT -> !FOREIGN KEY",
        f"a: {ADOPT} | x: {delete} | x: {NEW} -> 4 | a: COMMIT -> !FOREIGN KEY",
        f"a: {delete} | x: {ADOPT} -> waits | a: COMMIT | x: resumes -> !FOREIGN KEY",
        f"a: {delete} | x: PRAGMA foreign_keys=OFF | x: {ADOPT} -> waits | a: COMMIT | x: resumes",
        "a: DELETE FROM late | b: DELETE FROM t | b: COMMIT -> waits | a: COMMIT | b: resumes",
        """x: CREATE TABLE p(i COLLATE NOCASE, j INT, PRIMARY KEY(j, i)) WITHOUT ROWID | x: INSERT INTO p VALUES('a', 1)
        x: CREATE TABLE c(i, j, FOREIGN KEY(i, j) REFERENCES p(i, j) ON UPDATE CASCADE)
        a: INSERT INTO c VALUES('A', 1) | b: UPDATE p SET j = 2 -> waits | a: COMMIT | b: resumes | b: COMMIT
        x: SELECT * FROM c -> a,2""",
    )


def test_an_older_orphan_does_not_fail_a_cascade():
    play_each("""x: CREATE TABLE c(p REFERENCES t ON DELETE CASCADE, q REFERENCES t DEFERRABLE INITIALLY DEFERRED)
        x: PRAGMA foreign_keys=OFF | x: INSERT INTO c VALUES(3, 99) | a: DELETE FROM t WHERE id = 3 | a: COMMIT
        x: SELECT * FROM c -> none""")


def test_an_older_violation_of_a_check_does_not_fail_another_column():
    play_each("""x: CREATE TABLE u(k CHECK(k > 0), j) | x: PRAGMA ignore_check_constraints=ON
        x: INSERT INTO u VALUES(0, 0) | a: UPDATE u SET j = j | a: UPDATE u SET k = -1 -> !CHECK | a: COMMIT
        y: INSERT INTO u VALUES(0, 0) -> !CHECK""")


def test_for_update_locks_the_returned_rows_or_else_everything():
    free_rows = {  # of t, and of late
        "t WHERE id = 1 OR id = 3 FOR UPDATE SKIP LOCKED": ("2", "1 2"),
        "t ORDER BY -id LIMIT 1 FOR UPDATE": ("1 2", "1 2"),
        "t a JOIN t b ON b.id = a.id + 2 FOR UPDATE": ("2", "1 2"),
        "late LEFT JOIN t ON t.id = parent FOR UPDATE": ("2 3", "none"),
        "late LEFT JOIN t ON t.id = parent FOR UPDATE OF late, t": ("2 3", "none"),
        'late AS "L" LEFT JOIN t ON t.id = parent FOR UPDATE OF "L"': ("1 2 3", "none"),
        "t WHERE id IN (SELECT parent FROM late) FOR SHARE": ("2 3", "1 2"),
        "t WHERE EXISTS (SELECT 1 FROM late WHERE parent = t.id) FOR UPDATE": ("2 3", "1 2"),
    }
    others = ["view FOR UPDATE", "t GROUP BY v FOR UPDATE", "(SELECT * FROM t FOR UPDATE)", "t FOR UPDATE OF typo"]
    others += ["t UNION SELECT 2 FOR UPDATE", "t, json_each('[1]') FOR UPDATE"]
    with Database(2) as db, db.case(SCHEMA):
        for shape, (parents, children) in free_rows.items():
            db.play(f"""a: SELECT 1 FROM {shape} | b: SELECT id FROM t FOR UPDATE SKIP LOCKED -> {parents}
                b: SELECT id FROM late FOR UPDATE SKIP LOCKED -> {children} | a: COMMIT | b: COMMIT""")
        for shape in others:
            db.play(f"a: SELECT 1 FROM {shape} | b: {NEW} -> waits | a: COMMIT | b: resumes | b: COMMIT")


def test_unusual_writes_are_not_lost():
    play_each(
        f"a: {ONE} | a: UPDATE sqlite_sequence SET seq = 50 | a: COMMIT | a: {ADOPT} RETURNING id -> 51",
        """x: CREATE TABLE u AS SELECT 1 k | a: UPDATE u SET rowid = 9 | b: INSERT INTO u(rowid) VALUES(9) -> waits
        a: COMMIT | b: resumes -> !UNIQUE | x: SELECT rowid FROM u -> 9""",
        f"""a: INSERT OR FAIL INTO t VALUES(4, 4), (1, 1) -> !UNIQUE | b: INSERT INTO t VALUES(4, 5) -> waits
        a: COMMIT | b: resumes -> !UNIQUE | x: {VALUES} -> 0 0 0 4""",
        f"a: {ONE} | b: {ONE} -> waits | a: INSERT OR ROLLBACK INTO t VALUES(2, 2) -> !UNIQUE | b: resumes -> 1",
        f"""a: {NEW} -> 4 | b: {NEW} -> 5 | x: {NEW} -> 6 | b: COMMIT | a: SELECT max(last_insert_rowid()) FROM t -> 4
        a: COMMIT | a: SELECT last_insert_rowid() -> 4""",
        f"""a: INSERT INTO t VALUES(4, 4) | b: {NEW} -> waits | a: COMMIT | b: resumes -> 5 | b: COMMIT
        x: {VALUES} -> 0 0 0 4 7""",
    )


def test_whatever_needs_more_than_rows_takes_the_exclusive_lock():
    alone = ("BEGIN IMMEDIATE", "VACUUM", "ALTER TABLE t ADD w", "PRAGMA user_version=1")
    play_each(
        *(f"a: {ONE} | x: {sql} -> waits | a: {TWO} | a: COMMIT | x: resumes | x: {VALUES} -> 1 1 0" for sql in alone),
        f"x: BEGIN IMMEDIATE | x: {ONE} | a: {TWO} -> waits | x: COMMIT | a: resumes | a: COMMIT",
        f"x: BEGIN CONCURRENT | x: {ONE} | a: {ONE} | a: COMMIT | x: COMMIT -> !SQLITE_BUSY_SNAPSHOT",
        f"""a: {ONE} | b: {TWO} | a: ALTER TABLE t ADD w -> waits | b: CREATE TABLE u(k) -> !deadlock | a: resumes
        c: {THREE} -> waits | a: UPDATE t SET w = v | a: COMMIT | c: resumes | c: SELECT v, w FROM t -> 1,1 0,0 1,0""",
        f"""x: CREATE TRIGGER once BEFORE INSERT ON t BEGIN SELECT raise(ABORT, 'booked') FROM t WHERE v = 7; END
        a: {NEW} | b: {NEW} -> waits | a: COMMIT | b: resumes -> !booked | b: COMMIT | x: DROP TRIGGER once
        a: {NEW} | b: {NEW}""",
        f"x: CREATE VIRTUAL TABLE f USING fts5(k) | a: {ONE} | b: {TWO} -> waits | a: COMMIT | b: resumes",
    )


def test_size_alone_causes_no_deadlock():
    large = "INSERT INTO t(v) VALUES(zeroblob(8400000))"
    with Database(2) as db, db.case(SCHEMA):
        db.play(f"a: {ONE} | b: {TWO} | a: {large} -> waits")
        db.waiting["b"] = in_background(outcome, db["b"], large)
        db.play("a: resumes | a: COMMIT | b: resumes | b: COMMIT | x: SELECT sum(length(v)) FROM t -> 16800003")


def test_a_batch_of_inserts_catches_up_only_for_a_conflict():
    with Database(1) as db, db.case(SCHEMA + "; CREATE TABLE line(parent REFERENCES t, n UNIQUE)"):
        for n in range(50):
            db.play(f"""a: SAVEPOINT s | a: INSERT INTO line VALUES(1, {n}) | a: RELEASE s
                x: INSERT INTO line VALUES(2, {-1 - n})""")
        assert db.counters()["moved"] == 0
        db.play("""a: INSERT INTO line VALUES(1, -50) -> !UNIQUE
            x: INSERT INTO t(id) VALUES(9) | a: INSERT INTO line VALUES(9, 50)
            x: DELETE FROM t WHERE id = 3 | a: INSERT INTO line VALUES(3, 51) -> !FOREIGN KEY
            x: DELETE FROM line WHERE n = -1 | a: INSERT OR IGNORE INTO line VALUES(1, -1)
            x: INSERT INTO line VALUES(2, 99)
            a: INSERT INTO line VALUES(1, (SELECT max(n) + 1 FROM line)) RETURNING n -> 100
            a: COMMIT | x: SELECT count(*) FROM line -> 103""")


def test_the_wal_restarts_while_transactions_are_open():
    with Database(1) as db, db.case(SCHEMA + "; CREATE TABLE filler(id INTEGER PRIMARY KEY, v)"):
        db.play(f"a: {ONE} | a: SAVEPOINT s | a: {TWO} | b: SELECT id FROM t WHERE id = 3 FOR UPDATE")
        for _ in range(33):  # the limit is 256 MiB
            db.node.execute("REPLACE INTO filler VALUES(1, zeroblob(8 << 20))")
        wal = Path(db.node.dir, "db.sqlite-wal")

        def has_restarted():
            db.node.execute("REPLACE INTO filler VALUES(2, randomblob(1))")
            return wal.stat().st_size < 256 << 20

        wait_for(has_restarted, "the WAL to restart")
        db.play(f"""a: {VALUES} -> 1 1 0 | a: ROLLBACK TO s | c: {THREE} -> waits | a: COMMIT | b: COMMIT
            c: resumes | c: COMMIT | x: {VALUES} -> 1 0 1""")


def test_automatic_maintenance_does_not_roll_back_a_job():
    flags = ["-tx-turn-timeout=100ms", "-log-level=debug", "-auto-optimize-int=3s"]
    for edition, event in ((1, "postponed automatic"), (2, "database optimized")):
        with Database(1, flags, edition) as db, db.case(SCHEMA):
            db.play(f"a: {ONE}")
            earlier = db.node.log().count(event)
            wait_for(lambda event=event, earlier=earlier: db.node.log().count(event) > earlier, event, 120)
            db.play(f"a: {TWO} | a: COMMIT | x: {VALUES} -> 1 1 0")


def test_only_a_schema_statement_with_an_effect_waits_for_a_job():
    without_effect = (
        "CREATE TABLE IF NOT EXISTS main.[T](other)",
        'CREATE VIEW IF NOT EXISTS "view" AS SELECT 1; DROP INDEX IF EXISTS absent',
        "CREATE UNIQUE INDEX IF NOT EXISTS t ON late(parent) -> !already a table",
        "PRAGMA row_locks=ON",
    )
    with_effect = ("CREATE TABLE IF NOT EXISTS u(k)", "DROP VIEW IF EXISTS VIEW", "PRAGMA row_locks=OFF")
    with Database(2) as db, db.case(SCHEMA):
        db.play(f"a: {ONE}")
        for step in without_effect:
            if ";" in step:
                db.node.execute(step)
            else:
                db.play(f"x: {step}")
        for sql in with_effect:
            db.play(f"a: {ONE} | x: {sql} -> waits | a: COMMIT | x: resumes")


def test_an_idle_holder_is_rolled_back_only_for_the_exclusive_lock():
    with Database(2, ["-tx-turn-timeout=100ms"]) as db, db.case(SCHEMA):
        db.play(f"a: {ONE} | b: {ONE} -> waits")
        wait_for(lambda: min(one["elapsed_ms"] for one in db.transactions()) > 400, "several times the timeout")
        db.play(f"""a: COMMIT | b: resumes -> 2 | x: CREATE TABLE u(k) | b: COMMIT -> !held the write lock
            b: {TWO} | a: DROP TABLE u | a: COMMIT | b: COMMIT -> !held the write lock | x: {VALUES} -> 1 0 0""")


def test_a_single_write_waits_for_a_locked_parent_although_no_transaction_uses_its_table():
    schema = SCHEMA + "; CREATE TABLE child(parent REFERENCES t); ALTER TABLE t ADD u; CREATE UNIQUE INDEX i ON t(u)"
    select = "SELECT id FROM t WHERE id = 1 FOR UPDATE -> 1"
    with Database(1) as db:
        for lock in (select, CLAIM, f"UPDATE t SET v = 1 WHERE id IN ({CLAIM})", "UPDATE t SET u = 1 WHERE id = 1"):
            with db.case(schema):
                db.play(f"""a: {lock} | x: INSERT INTO child VALUES(2) | x: INSERT INTO child VALUES(1) -> waits
                    a: SELECT * FROM child -> 2 | a: COMMIT | x: resumes""")


def test_single_writes_need_no_trial_run_while_a_parent_is_only_updated():
    """A trial run would take its ID from the leader's counter, which does not repeat the ID of a deleted row."""
    insert = "x: INSERT INTO child VALUES(1) RETURNING rowid -> 1"
    with Database(1) as db, db.case(SCHEMA + "; CREATE TABLE child(parent REFERENCES t)"):
        db.play(f"a: {ONE} | {insert} | x: DELETE FROM child | {insert}")


def test_a_single_write_keeps_its_atomicity_and_its_idempotency_key():
    def send():
        writes = ["INSERT INTO t VALUES(NULL, random()), (-abs(random()), julianday()) RETURNING *", ONE]
        _, text = db.followers()[0].request("POST", "/db/request?transaction", writes, 120, {"Idempotency-Key": "k"})
        return [result["values"] for result in json.loads(text)["results"]]

    with Database(2) as db, db.case(SCHEMA):
        db.play(f"a: {ONE} | b: {NEW} -> 4")
        first = in_background(send)
        wait_for(lambda: db.counters()["waiting_for_rows"] == 1, "the write to wait")
        db.play(f"x: {TWO} | x: {VALUES} -> 0 1 0 | a: COMMIT")
        results = finished(first, "the write")
        assert results == send() == [db.node.rows("SELECT * FROM t WHERE id = 5 OR id < 0 ORDER BY -id"), [[2]]]
        assert "UNIQUE" in db.node.request("POST", "/db/execute?transaction", [TWO, "INSERT INTO t VALUES(1, 1)"])[1]
        db.play("b: COMMIT | x: SELECT v FROM t WHERE id BETWEEN 1 AND 4 -> 2 1 0 7 | x: SELECT count(*) FROM t -> 6")


def test_the_pragma_sets_the_whole_database_and_survives_a_restart():
    with Database(2) as db, db.case(SCHEMA):
        db.play(f"""x: PRAGMA row_locks=OF -> !must be ON or OFF | a: {ONE} | a: PRAGMA row_locks=OFF -> !transaction
            a: COMMIT | a: PRAGMA row_locks=OFF -> !transaction | a: COMMIT | y: PRAGMA row_locks -> 1
            x: PRAGMA row_locks=OFF | y: PRAGMA row_locks -> 0
            a: {ONE} | b: {TWO} -> waits | a: COMMIT | b: resumes | b: COMMIT""")
        db.followers()[0].execute("PRAGMA main.ROW_LOCKS = 'yes'")
        for node in db.nodes:
            node.kill()
            node.start()
        db.node = db.leader().wait_ready()
        db.play(f"x: PRAGMA row_locks -> 1 | a: {ONE} | b: {TWO} | a: COMMIT | b: COMMIT")
        assert db.followers()[0].rows("PRAGMA row_locks", "linearizable") == [[1]]


def test_a_replay_keeps_its_ids_and_claimed_rows_or_fails():
    with Database(3) as db, db.case(SCHEMA):
        db.play(f"a: {CLAIM} -> 1 | b: {CLAIM} -> 2 | c: {CLAIM} -> 3 | a: {NEW} -> 4 | d: {NEW} -> 5")
        rows = outcome(db["b"], "INSERT INTO t(v) VALUES(random() || julianday()) RETURNING *")
        assert db.counters()["refused"] == 0
        db.node.kill()
        db.node = db.leader()
        db.play(f"""b: {TWO} | b: COMMIT | a: {ONE} | a: COMMIT
            x: DELETE FROM t WHERE id = 3 | c: {THREE} -> !replay gave other results
            x: INSERT INTO t VALUES(5, 5) | d: COMMIT -> !replay gave other results""")
        assert outcome(db["x"], "SELECT * FROM t") == [(1, 1), (2, 1), (4, 7), (5, 5), *rows]


def test_a_value_that_does_not_fit_in_memory_is_not_truncated():
    with Database(1, ["-memory-limit=128MiB"]) as db, db.case(SCHEMA):
        db.play("a: UPDATE t SET v = zeroblob(70000000) WHERE id = 1 | a: COMMIT")
        db.play("x: SELECT length(v) FROM t -> 70000000 1 1")


def test_a_write_that_depends_on_the_previous_one_has_no_trial_run():
    views = {'"last_insert_rowid"()': "1", "(SELECT * FROM latest)": "last_insert_rowid()"}
    views |= {f"last_insert_rowid({nothing})": "1" for nothing in ("*", "ALL", "distinct", "ORDER BY v")}
    with Database(1) as db:
        for row, view in views.items():
            with db.case(f"{SCHEMA}; CREATE VIEW latest AS SELECT {view}"):
                db.node.execute("REPLACE INTO t VALUES(3, 0)")
                db.play("a: SELECT v FROM t WHERE id = 3 FOR UPDATE")
                db.waiting["x"] = in_background(db.node.execute, f"UPDATE t SET v = 5 WHERE id = {row}")
                db.play("x: resumes -> waits | a: COMMIT")
                finished(db.waiting.pop("x"), "the write")


def test_a_serial_schema_is_a_finding_on_every_node():
    def findings():
        return [
            one["cause"]
            for one in db.followers()[0].json("GET", "/findings")["findings"]
            if one["code"] == "row_locks_unused"
        ]

    with Database(2) as db, db.case(SCHEMA):
        db.play(f"x: CREATE TRIGGER audit AFTER DELETE ON t BEGIN SELECT 1; END | a: {ONE} | a: COMMIT")
        assert 'the trigger "audit"' in wait_for(findings, "the finding")[0]
        db.play("x: DROP TRIGGER audit")
        wait_for(lambda: not findings(), "the finding to end")


def test_a_transaction_that_outlasts_a_planned_stop_keeps_its_ids():
    with Database(3, ["-tx-drain-timeout=10ms"]) as db, db.case(SCHEMA):
        db.play(f"a: {ONE} | a: COMMIT | a: {NEW} -> 4")
        db.node.stop()
        db.node = db.leader()
        db.play(f"""b: {NEW} | b: COMMIT | a: COMMIT | x: CREATE TABLE u(k) | b: {NEW}
            b: SELECT max(id) - min(id) FROM t WHERE id > 1000 -> 1""")


if __name__ == "__main__":
    run_tests("row_locks", globals())

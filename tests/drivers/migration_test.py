#!/usr/bin/env python3
"""backfill(), and the parts of the Python driver's migrations that need neither Django nor Alembic."""

import contextlib
import os
import random
import sqlite3
import warnings
from unittest import mock

from python_test import new_database, node, raised, resources, rqlitepp, run_tests
from rqlitepp import _backfill, _migration
from rqlitepp._definition import Table
from rqlitepp._migration import MigrationTransaction, query

SEED = os.environ.get("RQ_COMMIT_SEED", "1")
INCREMENT = "UPDATE t SET n = n + 1 WHERE rowid BETWEEN :first AND :last"
FAMILY = """
    CREATE TABLE parent(id INTEGER PRIMARY KEY, n); CREATE TABLE child(parent REFERENCES parent ON DELETE CASCADE);
    INSERT INTO parent VALUES(1, 0), (2, 0); INSERT INTO child VALUES(1), (2);
"""
REBUILD = """
    CREATE TABLE new(id INTEGER PRIMARY KEY, n); INSERT INTO new SELECT * FROM parent;
    DROP TABLE parent; ALTER TABLE new RENAME TO parent;
"""


def with_rows(connection, rowids):
    connection.execute("CREATE TABLE t(n DEFAULT 0 CHECK (n < 100))")
    connection.execute("INSERT INTO t(rowid) SELECT value FROM json_each(?)", [str(list(rowids))])
    connection.commit()
    return connection


def test_backfill_equals_the_single_statement_on_sqlite():
    sparse = [-(2**63), 2**63 - 1, *random.Random(SEED).sample(range(-(10**6), 10**6), 1000)]
    for rowids in ([], [0], range(100), sparse):
        ours = with_rows(rqlitepp.connect(new_database(), autocommit=False), rowids)
        plain = with_rows(sqlite3.connect(":memory:"), rowids)
        for sql in (INCREMENT, "DELETE FROM t WHERE rowid BETWEEN :first AND :last AND rowid % :m = 0"):
            expected = plain.execute(sql, {"first": -(2**63), "last": 2**63 - 1, "m": 3}).rowcount
            assert rqlitepp.backfill(ours, "t", sql, {"m": 3}) == expected and not ours.in_transaction
            assert query(ours, "SELECT rowid, n FROM t") == plain.execute("SELECT rowid, n FROM t").fetchall()


def test_backfill_resumes_after_an_error_and_skips_later_rows():
    connection, reports = with_rows(rqlitepp.connect(new_database(), autocommit=True), range(1, 1001)), []
    connection.execute("UPDATE t SET n = 99 WHERE rowid = 500")
    error = raised(rqlitepp.IntegrityError, rqlitepp.backfill, connection, "t", INCREMENT, progress=reports.append)
    first, last, changed = reports[-1]
    assert error.__notes__ == [f"To resume the backfill, pass first={first}, last=1000."]
    connection.executescript("UPDATE t SET n = 0 WHERE rowid = 500; INSERT INTO t VALUES(7)")
    assert changed + rqlitepp.backfill(connection, "t", INCREMENT, first=first, last=last) == 1000
    assert query(connection, "SELECT n, count(*) FROM t GROUP BY n") == [(1, 1000), (7, 1)]


def test_backfill_advises_a_longer_limit_when_its_one_batch_times_out():
    """The server has no code for this case, so the test also fails if its message changes."""
    endless = "(WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s) SELECT count(*) FROM s, t)"
    connection = with_rows(rqlitepp.connect(new_database()), [1])
    _migration.execute(connection, "PRAGMA migration_timeout=100")
    with warnings.catch_warnings(action="ignore"):
        error = raised(rqlitepp.OperationalError, rqlitepp.backfill, connection, "t", INCREMENT.replace("1", endless))
    assert error.sqlite_errorname == "SQLITE_INTERRUPT" and "PRAGMA migration_timeout" in error.__notes__[0]


def test_backfill_sizes_its_batches_by_work_and_not_by_latency():
    connection = with_rows(rqlitepp.connect(new_database()), range(5000))
    for latency in (0, 0.3):

        def write(_connection, _sql, bounds, latency=latency):
            rows = bounds["last"] - bounds["first"] + 1 if bounds else 0
            return rows, latency + rows / 10_000

        reports = []
        with mock.patch.object(_backfill, "_write", write):
            rqlitepp.backfill(connection, "t", INCREMENT, progress=reports.append)
        assert reports[-2].changed - reports[-3].changed == 500


def test_backfill_refuses_what_it_cannot_split():
    connection = with_rows(rqlitepp.connect(new_database()), [1])
    connection.executescript("CREATE TABLE shadowed(rowid); CREATE TABLE keyed(k PRIMARY KEY) WITHOUT ROWID")
    for arguments in (
        ("t", "UPDATE t SET n = 1 -- :first :last"),
        ("t", "SELECT :first, :last"),
        ("t", INCREMENT, {"first": "Ada"}),
        ("t", INCREMENT + " OR n = 0"),
        ("sqlite_schema", INCREMENT),
        *((table, INCREMENT.replace(" t ", f" {table} ")) for table in ("shadowed", "keyed", "missing")),
    ):
        raised(rqlitepp.DatabaseError, rqlitepp.backfill, connection, *arguments)
    connection.execute("BEGIN")
    raised(rqlitepp.ProgrammingError, rqlitepp.backfill, connection, "t", INCREMENT)
    assert query(connection, "SELECT n FROM t") == [(0,)]


def test_a_rebuild_does_not_issue_a_deleted_id_again():
    connection, columns = rqlitepp.connect(new_database()), "(id INTEGER PRIMARY KEY AUTOINCREMENT)"
    connection.executescript(f"CREATE TABLE t{columns}; INSERT INTO t VALUES(1), (7); DELETE FROM t WHERE id = 7")
    with rqlitepp._migration.keeping_sequence(connection, "t"):
        connection.executescript(f"CREATE TABLE n{columns}; INSERT INTO n SELECT * FROM t")
        connection.executescript("DROP TABLE t; ALTER TABLE n RENAME TO t")
    assert connection.execute("INSERT INTO t DEFAULT VALUES").lastrowid == 8


def test_removing_a_clause_keeps_the_others_according_to_sqlite():
    dice = random.Random(SEED)
    choices = {
        "NULL": ["NOT NULL", "null", "CONSTRAINT nn NOT NULL ON CONFLICT IGNORE"],
        "DEFAULT": ["DEFAULT NULL", "default -1.5e+3", "DEFAULT x'00'", "DEFAULT 'NOT NULL,'')'", "DEFAULT(1 -- )\n)"],
        "REFERENCES": ["REFERENCES p(id) ON DELETE SET NULL NOT DEFERRABLE", "REFERENCES p ON UPDATE SET DEFAULT"],
        "CHECK": ["CHECK (1 IS NOT NULL)"],
        "COLLATE": ["COLLATE nocase"],
        "UNIQUE": ["UNIQUE"],
    }

    def meaning(definition):
        with contextlib.closing(sqlite3.connect(":memory:")) as plain:
            plain.execute(f"CREATE TABLE t({definition})")
            return [
                plain.execute(f"PRAGMA {of}(t)").fetchall() for of in ("table_info", "foreign_key_list", "index_list")
            ]

    for _ in range(300):
        clauses = {keyword: dice.choice(choices[keyword]) for keyword in dice.sample(list(choices), dice.randint(1, 6))}
        head = dice.choice(['"a,""b"', '[A,"b]']) + dice.choice(["", " DECIMAL(5, 2)", " integer unsigned"])
        definition = dice.choice([" ", " -- DEFAULT, (\n", "/* NULL */"]).join([head, *clauses.values()])
        column = Table(f'CREATE TABLE "t(" (x, {definition}, CHECK (x)) STRICT').column('a,"b')
        assert dict(column.clauses) == clauses, definition
        del clauses[removed := dice.choice(list(clauses))]
        assert meaning(column.with_clause(removed, "")) == meaning(" ".join([head, *clauses.values()])), definition


@contextlib.contextmanager
def migration():
    url = new_database()
    other = rqlitepp.connect(url, autocommit=True)
    other.executescript(FAMILY)
    connection = rqlitepp.connect(url, autocommit=False, foreign_keys=True)
    with contextlib.closing(MigrationTransaction(connection)) as transaction:
        yield transaction, connection, other
    assert not connection.in_transaction and transaction.enforces_foreign_keys()
    assert query(other, "SELECT * FROM child") == [(1,), (2,)]


def test_a_restart_repeats_earlier_writes_once_and_keeps_child_rows():
    with migration() as (transaction, connection, other):
        transaction.lock()
        connection.executescript("UPDATE parent SET n = n + 1; SAVEPOINT s; DELETE FROM child; ROLLBACK TO s")
        raised(rqlitepp.IntegrityError, connection.executemany, "INSERT INTO parent VALUES(?, 5)", [[3], [1]])
        transaction.set_foreign_keys(False)
        connection.executescript(REBUILD)
        assert query(other, "SELECT n FROM parent") == [(0,), (0,)]
        transaction.commit()
        assert query(other, "SELECT n FROM parent") == [(1,), (1,), (5,)]


def test_a_restart_fails_if_a_result_has_changed():
    with migration() as (transaction, connection, other):
        connection.execute("SELECT n FROM parent")
        other.execute("UPDATE parent SET n = 1")
        raised(rqlitepp.TransactionAborted, transaction.lock)
        raised(rqlitepp.TransactionAborted, transaction.commit)


def test_a_migration_does_not_commit_orphans():
    with migration() as (transaction, connection, _):
        connection.execute("DELETE FROM parent WHERE id = 1")
        transaction.set_foreign_keys(False)
        assert "row 1 of child" in str(raised(rqlitepp.IntegrityError, transaction.commit))


def test_a_transaction_that_began_earlier_is_never_restarted():
    connection = rqlitepp.connect(new_database(), autocommit=False, foreign_keys=True)
    connection.executescript(FAMILY)
    with contextlib.closing(MigrationTransaction(connection)) as transaction:
        transaction.lock()
        raised(rqlitepp.OperationalError, transaction.set_foreign_keys, False)
        assert len(query(connection, "SELECT * FROM child")) == 2


def test_the_migration_timeout_is_reset_and_the_applications_value_wins():
    connection = rqlitepp.connect(new_database(), autocommit=False)
    for before, during in ((0, 600_000), (5000, 5000)):
        _migration.execute(connection, f"PRAGMA migration_timeout={before}")
        with contextlib.closing(MigrationTransaction(connection)) as transaction:
            transaction.lock()
            assert query(connection, "PRAGMA migration_timeout") == [(during,)]
        assert query(connection, "PRAGMA migration_timeout") == [(before,)]


def test_a_migration_that_has_row_locks_takes_the_write_lock():
    connection = rqlitepp.connect(url := new_database(), isolation_level="READ COMMITTED")
    connection.executescript(FAMILY + "PRAGMA row_locks=ON")
    activity = f"/d/{url.rpartition('/')[2]}/activity"
    with contextlib.closing(MigrationTransaction(connection)) as transaction:
        connection.execute("DELETE FROM child")
        assert not node().json("GET", activity)["transactions"][0]["write_lock"]
        transaction.lock()
        assert node().json("GET", activity)["transactions"][0]["write_lock"]


if __name__ == "__main__":
    with resources:
        run_tests("python migrations", globals())

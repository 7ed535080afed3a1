#!/usr/bin/env python3
"""The logged row changes must have the effect of the original SQL. RQ_SCHEDULES sets the number of seeds.

The judge is a server without row locks, because Python's version of SQLite converts some numbers differently.
"""

import itertools
import os
import random

from interleavings_test import COMMIT_SEED, LONG, run_tests
from row_locking import Database, outcome

SCHEDULES = int(os.environ.get("RQ_SCHEDULES") or (40 if LONG else 1))
VALUES = """NULL 0 1 1.0 '1' -0.0 0.1+0.2 9e999 5e-324 9223372036854775807 -9223372036854775808 9007199254740993 ''
    140737488355327 x'' x'00ff' zeroblob(3) 'a' 'A' 'a'||char(32) char(97,0,233,128512) hex(zeroblob(3000))""".split()
KEYS = ["1", "2", "3", "4", "'2'", "3.0"]
ROWS = "INSERT INTO t(k, a, b) VALUES(1, 1, 1), (2, 2, 1), (3, 3, 2)"
CHILD = "CREATE TABLE c(x, y)"
# Each has t(k, a, b) and c(x, y).
SCHEMAS = [
    f"CREATE TABLE t(k INTEGER PRIMARY KEY AUTOINCREMENT, a REAL, b TEXT); {CHILD}",
    f"CREATE TABLE t(k, a NUMERIC, b BLOB, rowid DEFAULT 7, [odd \"name] DEFAULT 'x'); {CHILD}",
    f"CREATE TABLE t(k INTEGER PRIMARY KEY DESC, a ANY UNIQUE, b ANY CHECK(b IS NOT 4)) STRICT; {CHILD}",
    f"CREATE TABLE t(g AS (k * 2) UNIQUE, a REAL, s AS (typeof(a)) STORED, k INTEGER PRIMARY KEY, b); {CHILD}",
    f"CREATE TABLE t(g AS (typeof(b)), a REAL, b UNIQUE, k, PRIMARY KEY(k DESC, a)) WITHOUT ROWID; {CHILD}",
    f"CREATE TABLE t(k, a COLLATE NOCASE, b COLLATE RTRIM UNIQUE, PRIMARY KEY(a COLLATE BINARY)) WITHOUT ROWID;{CHILD}",
    f"CREATE TABLE t(k UNIQUE ON CONFLICT REPLACE, a UNIQUE ON CONFLICT IGNORE, b NOT NULL DEFAULT 5); {CHILD}",
    f"""CREATE TABLE t(k, a, b); CREATE UNIQUE INDEX partial ON t(k) WHERE b > 1;
        CREATE UNIQUE INDEX expression ON t(lower(a)); {CHILD}""",
    f"""CREATE TABLE t(k INTEGER PRIMARY KEY); INSERT INTO t VALUES(1), (2), (3);
        ALTER TABLE t ADD a REAL DEFAULT 2; ALTER TABLE t ADD b TEXT DEFAULT 1; {CHILD}""",
    f"""CREATE TABLE t(k INTEGER PRIMARY KEY, a, b REFERENCES t ON DELETE CASCADE ON UPDATE CASCADE); {ROWS};
        CREATE TABLE c(x REFERENCES t ON DELETE SET NULL ON UPDATE SET NULL,
                       y DEFAULT 1 REFERENCES t ON DELETE SET DEFAULT ON UPDATE RESTRICT)""",
    f"""CREATE TABLE t(k INT, a INT, b, PRIMARY KEY(a, k)) WITHOUT ROWID; {ROWS};
        CREATE TABLE c(x INT, y INT, FOREIGN KEY(y, x) REFERENCES t ON DELETE CASCADE ON UPDATE CASCADE)""",
    f"""CREATE TABLE t(k INTEGER PRIMARY KEY, a, b); {ROWS};
        CREATE TABLE c(x REFERENCES t DEFERRABLE INITIALLY DEFERRED, y REFERENCES t)""",
]
WRITES = [
    "INSERT {conflict} INTO t(k, a, b) VALUES({k}, {a}, {b}), ({j}, {b}, {k})",
    "REPLACE INTO t(k, a, b) VALUES({k}, {a}, {j})",
    "INSERT INTO t(k, a, b) VALUES({j}, {a}, {b}) ON CONFLICT DO UPDATE SET b = excluded.a",
    "UPDATE {conflict} t SET a = {a} WHERE k >= {k}",
    "UPDATE {conflict} t SET a = b, b = a WHERE k = {k}",
    "UPDATE {conflict} t SET k = {j} WHERE k = {k}",
    "UPDATE t SET b = b",
    "DELETE FROM t WHERE k = {k}",
    "INSERT INTO c VALUES({k}, {j})",
    "INSERT INTO c SELECT k, k FROM t",
    "UPDATE c SET x = {k} WHERE y = {j}",
    "INSERT INTO copy SELECT * FROM c",
    "DELETE FROM {table}",
]
SAVEPOINTS = ["SAVEPOINT s", "SAVEPOINT s", "ROLLBACK TO s", "RELEASE s"]


class Comparison:
    def __init__(self, db, judge, schema, seed):
        self.db, self.dice, self.history = db, random.Random(f"{seed} {schema}"), [f"seed {seed}", schema]
        self.judge = judge

    def both(self, *statements):
        for sql in statements:
            self.history.append(sql)
            results = outcome(self.db["a"], sql), outcome(self.judge, sql)
            ours, expected = (one if isinstance(one, str) else sorted(map(repr, one)) for one in results)
            assert ours == expected, ";\n".join([*self.history, f"expected {expected}, but got {ours}"])

    def write(self, templates, count):
        for template in self.dice.sample(templates, count):
            values = dict(zip("kjab", self.dice.choices(KEYS, k=2) + self.dice.choices(VALUES, k=2), strict=True))
            conflict = self.dice.choice(("", "OR FAIL", "OR IGNORE", "OR REPLACE"))
            self.both(template.format(conflict=conflict, table=self.dice.choice("tc"), **values))

    def transaction(self, becomes_exclusive):
        self.both("BEGIN", "DELETE FROM copy")
        self.write(WRITES + SAVEPOINTS, 10)
        assert [(one["row_locks"], one["write_lock"]) for one in self.db.transactions()] == [(True, False)]
        self.db.node.execute("INSERT INTO noise VALUES(1)")  # the view has to catch up for the next query
        self.both("SELECT changes() FROM (SELECT count(*) FROM noise)", "SELECT * FROM t", "SELECT * FROM c")
        if becomes_exclusive:
            self.both("CREATE TABLE later(x)")
        self.write(WRITES + SAVEPOINTS, 5)
        self.both("COMMIT")
        if self.judge.in_transaction:  # a deferred key is violated
            self.both("DELETE FROM c WHERE x NOT IN (SELECT k FROM t)", "COMMIT")

    def single_writes(self):
        self.db.play("b: DELETE FROM noise | b: SELECT 1 FROM t, c, copy")
        self.write(WRITES, 6)
        self.db.play("b: COMMIT")


def test_values_and_errors_are_those_of_sqlite():
    with Database(2) as db, Database(1) as judge:
        judge.node.execute("PRAGMA row_locks=OFF")
        for seed, tables in itertools.product(range(COMMIT_SEED, COMMIT_SEED + SCHEDULES), SCHEMAS):
            with db.case(schema := tables + "; CREATE TABLE copy(x, y); CREATE TABLE noise(x)"), judge.case(schema):
                run = Comparison(db, judge["a"], schema, seed)
                for kind in ("rows", "single", "exclusive"):
                    run.single_writes() if kind == "single" else run.transaction(kind == "exclusive")
                    run.both("SELECT * FROM t", "SELECT * FROM c", "SELECT * FROM copy")


if __name__ == "__main__":
    run_tests("row_locks_sqlite", globals())

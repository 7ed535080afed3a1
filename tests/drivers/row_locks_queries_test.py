#!/usr/bin/env python3
"""Random queries with locking clauses. Plain SQLite judges their results, and each row that they return through a
clause must be locked. RQ_SCHEDULES sets the number of queries."""

import os
import random
import re
import sqlite3

from interleavings_test import COMMIT_SEED, LONG, run_tests
from row_locking import Database, outcome

QUERIES = int(os.environ.get("RQ_SCHEDULES") or (10_000 if LONG else 500))
SCHEMA = """CREATE TABLE t(id INTEGER PRIMARY KEY, v); CREATE INDEX i ON t(v); CREATE VIEW w AS SELECT * FROM t;
    CREATE TABLE u(k TEXT PRIMARY KEY, id) WITHOUT ROWID; CREATE TABLE out(id);
    INSERT INTO t VALUES(1, 30), (2, 10), (3, 20), (4, 10), (5, NULL);
    INSERT INTO u VALUES('a', 1), ('b', 2), ('c', 2)"""
# Each returns IDs of t that it has locked. Q is another of these, and L the clause.
LOCKING = [
    "SELECT id FROM t L",
    "SELECT id FROM w WHERE v > 10 L",
    "SELECT id FROM t ORDER BY v, id LIMIT 2 L",
    "SELECT id FROM t ORDER BY -id L LIMIT 2 OFFSET 1",
    "SELECT t.id FROM u JOIN t USING(id) L",
    "SELECT t.id FROM t LEFT JOIN u USING(id) L",
    "SELECT t.id FROM u RIGHT JOIN t USING(id) L",
    "SELECT t.id FROM u x, (t JOIN u ON t.id = u.id) L",
    "SELECT id FROM (SELECT * FROM t WHERE id < 4) L",
    "SELECT t.id FROM json_each('[2, 5]') j, t WHERE t.id = j.value L",
    "SELECT DISTINCT id FROM t L",
    "SELECT max(id) AS id FROM t L",
    "SELECT id FROM t WHERE id = 1 UNION SELECT id FROM t WHERE id = 3 L",
    "WITH c AS (SELECT id FROM t WHERE v = 10) SELECT a.id FROM c a, c b L",
]
AROUND = [
    "SELECT id FROM (Q)",
    "SELECT id FROM (Q) WHERE id > 1 L",
    "SELECT id FROM (Q) ORDER BY id DESC LIMIT 1",
    "SELECT min(id) AS id FROM (Q)",
    "SELECT DISTINCT q.id FROM u LEFT JOIN (Q) q USING(id)",
    "SELECT id FROM t WHERE id IN (Q)",
    "SELECT id FROM t WHERE (id, id + 1) IN (SELECT id, id + 1 FROM (Q) L)",
    "SELECT id FROM t o WHERE EXISTS (SELECT 1 FROM (Q) q WHERE q.id = o.id)",
    "SELECT id FROM t o WHERE v = 20 AND id IN (Q) OR id = (SELECT id FROM t WHERE id = o.id AND v = 30 L)",
    "SELECT (SELECT id FROM (Q) ORDER BY id) AS id",
    "SELECT id FROM (Q) UNION ALL SELECT id FROM (Q)",
    "SELECT id FROM (Q) INTERSECT SELECT id FROM t",
    "SELECT first_value(id) OVER (ORDER BY id) AS id FROM (Q)",
    "WITH c AS (Q) SELECT a.id FROM c a JOIN c b USING(id)",
    "WITH c AS NOT MATERIALIZED (Q) SELECT id FROM c WHERE id IN c",
    "WITH RECURSIVE r(id) AS (SELECT id FROM (Q) UNION SELECT id FROM r) SELECT id FROM r",
]
WRITES = [
    "INSERT INTO out Q RETURNING id",
    "UPDATE u SET id = q.id FROM (Q) q WHERE u.id = q.id RETURNING id",
    "DELETE FROM u WHERE id IN (Q) RETURNING id",
]


def query(dice, depth):
    form = dice.choice(AROUND if depth else LOCKING)
    return re.sub(r"\bQ\b", lambda _: query(dice, dice.randrange(depth)), form)


def test_a_clause_changes_no_result_and_locks_the_returned_rows():
    dice, plain = random.Random(COMMIT_SEED), sqlite3.connect(":memory:")
    plain.executescript(SCHEMA)
    with Database(1, edition=2) as db, db.case(SCHEMA):
        for _ in range(QUERIES):
            form = dice.choice(["Q"] * 6 + WRITES).replace("Q", query(dice, dice.randrange(4)))
            sql = re.sub(r"\bL\b", "FOR UPDATE" + dice.choice(("", " NOWAIT", " SKIP LOCKED")), form)
            expected = plain.execute(re.sub(r"\bL\b", "", form)).fetchall()
            plain.rollback()
            db.play("a: SELECT 1 | b: SELECT 1")
            rows = outcome(db["a"], sql)
            assert not isinstance(rows, str) and sorted(rows, key=str) == sorted(expected, key=str), (sql, rows)
            for row in {row for (row,) in rows} - {None}:
                assert "NOWAIT" in outcome(db["b"], f"SELECT 1 FROM t WHERE id = {row} FOR SHARE NOWAIT"), (sql, row)
            db["a"].rollback()
            db["b"].rollback()


if __name__ == "__main__":
    run_tests("row_locks_queries", globals())

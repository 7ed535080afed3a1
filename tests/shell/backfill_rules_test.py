""".backfill and Python's backfill() change the rows that the whole statement changes in plain SQLite, or nothing.

usage: backfill_rules_test.py [name...]     (RQ_SEEDS=FIRST-LAST: a longer search)
"""

import contextlib
import os
import random
import sqlite3
import sys
import warnings
from unittest import mock

from real_server import each, harness, shell, write
from rewind_test import Terminal

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../clients/python"))
import rqlitepp
from rqlitepp import _backfill

SEED = int(os.environ.get("RQ_COMMIT_SEED", "1"))
FIRST, LAST = map(int, os.environ.get("RQ_SEEDS", f"{SEED}-{SEED + 24}").split("-"))
EVERYTHING = {"first": -(2**63), "last": 2**63 - 1}
BATCH = 9
ROWID, BIGINT, CLUSTERED = "INTEGER PRIMARY KEY", "BIGINT PRIMARY KEY", "INT PRIMARY KEY"

# In these statements, `#` stands for BETWEEN :first AND :last.
SPLIT = [
    "UPDATE t SET n = n + 1 WHERE id #",
    'UPDATE main."T" AS x SET (n, g) = (x.n + 1, 5) WHERE (n BETWEEN 2 AND 7 AND (x."id" #)) AND (g = 1 OR g > 2)',
    "UPDATE t SET n = n IS DISTINCT FROM 3 WHERE CASE WHEN g AND n THEN 1 END AND id # -- why\n AND n > 1;",
    "UPDATE t SET n = n + 1 WHERE g #",
    "UPDATE t SET n = (SELECT count(*) FROM c WHERE c.t = t.id) WHERE id #",
    "UPDATE t SET n = t.n + s.n FROM (SELECT t, count(*) n FROM c GROUP BY t) s WHERE s.t = t.id AND t.id #",
    "UPDATE c SET n = n + 1 WHERE t IN (SELECT id FROM t WHERE id # AND n > 3)",
    "WITH k(g) AS (VALUES(1), (2)) DELETE FROM t WHERE g IN k AND id #",
    "DELETE FROM t WHERE id IN (SELECT id FROM t WHERE id # AND n > 3)",
    "DELETE FROM c WHERE n IN (SELECT g FROM t WHERE id #)",
    "INSERT INTO u SELECT id, max(n, g) FROM t WHERE id # ORDER BY id",
    "INSERT INTO u SELECT x.id, count(*) FROM c JOIN t x ON c.t = x.id WHERE x.id # GROUP BY x.id",
    "INSERT INTO u SELECT g, 1 FROM t WHERE id # ON CONFLICT DO UPDATE SET n = n + 1 WHERE n > 0",
]
WHOLE = [
    "UPDATE t SET id = id + 100000 WHERE id #",
    "UPDATE t SET g = g + 1 WHERE g #",
    "UPDATE t SET (n, id) = (0, id + 100000) WHERE id #",
    "UPDATE t SET n = n + 1 WHERE (id # OR g = 1)",
    "UPDATE t SET n = n + 1 WHERE id NOT #",
    "UPDATE t SET n = n + 1 WHERE NOT id #",
    "UPDATE t SET n = n + 1 WHERE id # + 1",
    "UPDATE t SET n = n + 1 WHERE id * 2 #",
    "UPDATE t SET n = n + (id #)",
    "UPDATE t SET n = n + 1 WHERE id # AND g #",
    "UPDATE t SET n = 0 WHERE id # AND n < (SELECT avg(n) FROM t)",
    "UPDATE t SET n = 0 WHERE id # AND n < (SELECT mean FROM outer_view)",
    "UPDATE c SET n = c.n + 1 FROM t WHERE t.g = c.n AND t.id #",
    "UPDATE c SET n = (SELECT n FROM t WHERE id = c.t) WHERE rowid #",
    "UPDATE c SET n = n + 1 WHERE n IN (SELECT g FROM t WHERE id #)",
    "DELETE FROM t WHERE id # AND parent NOT IN (SELECT id FROM t)",
    "DELETE FROM t WHERE id NOT IN (SELECT id FROM t WHERE id # AND n > 1)",
    "DELETE FROM t WHERE id IN (SELECT id FROM t WHERE id # ORDER BY id LIMIT 3)",
    "INSERT INTO t(id, n) SELECT id + 1, n FROM t WHERE id #",
    "INSERT INTO c SELECT NULL, 1 + (count(*)) FROM t WHERE id #",
    "INSERT INTO c SELECT NULL, count(*) FROM t WHERE id # GROUP BY g",
    "INSERT INTO c SELECT DISTINCT NULL, g FROM t WHERE id #",
    "INSERT INTO c SELECT id, row_number() OVER (ORDER BY id) FROM t WHERE id #",
    "INSERT INTO c SELECT id, n FROM t WHERE id # UNION ALL SELECT NULL, 1",
    "INSERT INTO c SELECT id, g + 50 FROM t WHERE id # AND g + 50 NOT IN (SELECT n FROM c)",
    "INSERT OR IGNORE INTO u SELECT g, id FROM t WHERE id # ORDER BY id DESC",
    "INSERT OR IGNORE INTO u SELECT n, id FROM t WHERE g #",
    "INSERT INTO u SELECT n, id FROM t WHERE g # ON CONFLICT DO UPDATE SET n = excluded.n",
    "UPDATE t SET label = 'b' WHERE id # AND NOT EXISTS (SELECT 1 FROM f WHERE f.label = 'b')",
]
OTHERS = [
    "DELETE FROM t WHERE id # AND parent IS NULL",
    "DELETE FROM t WHERE id # AND n > 4",
    "UPDATE t SET n = n + 1 WHERE rowid # AND g < 3",
    "UPDATE t SET n = n + 1 WHERE _rowid_ # AND NOT EXISTS (SELECT 1 FROM u WHERE k = g)",
    "UPDATE t SET n = n + 1 WHERE label #",
]
HARMLESS_TRIGGERS = """
    CREATE TRIGGER touch AFTER UPDATE OF n ON t BEGIN UPDATE t SET label = label || '+' WHERE id = NEW.id; END;
    CREATE TRIGGER unused AFTER UPDATE OF parent ON t BEGIN DELETE FROM c WHERE 0; END;"""
TRIGGERS = [
    "",
    HARMLESS_TRIGGERS,
    "CREATE TRIGGER a AFTER UPDATE ON t BEGIN UPDATE t SET g = 9 WHERE parent = NEW.id; END;",
    "CREATE TRIGGER a AFTER UPDATE ON t BEGIN INSERT INTO u VALUES(NEW.g, 0) ON CONFLICT DO NOTHING; END;",
    "CREATE TRIGGER a AFTER INSERT ON u BEGIN DELETE FROM t WHERE id = (SELECT max(id) FROM t); END;",
]


def setup(rng, key=ROWID, on_delete="CASCADE", triggers=""):
    ids = sorted(rng.sample(range(-1000, 9000, 2), 60))
    rows = [
        f"({one}, {rng.randrange(10)}, {rng.randrange(5)}, {rng.choice(['NULL', *ids[:at]])}, '{one}')"
        for at, one in enumerate(ids)
    ]
    children = [f"({rng.choice(ids)}, {rng.randrange(8)})" for _ in range(80)]
    return f"""PRAGMA foreign_keys=OFF; BEGIN;
        DROP VIEW IF EXISTS outer_view; DROP VIEW IF EXISTS inner_view;
        DROP TABLE IF EXISTS f; DROP TABLE IF EXISTS c; DROP TABLE IF EXISTS u; DROP TABLE IF EXISTS t;
        CREATE TABLE t(id {key}, n, g, parent REFERENCES t ON DELETE {on_delete} ON UPDATE CASCADE, label TEXT)
            {"WITHOUT ROWID" if key == CLUSTERED else ""};
        CREATE TABLE c(t REFERENCES t ON DELETE CASCADE ON UPDATE CASCADE, n);
        CREATE TABLE u(k INTEGER PRIMARY KEY, n);
        CREATE VIRTUAL TABLE f USING fts5(label, content = 't', content_rowid = id);
        CREATE VIEW inner_view AS SELECT avg(n) mean FROM t; CREATE VIEW outer_view AS SELECT * FROM inner_view;
        INSERT INTO t VALUES {",".join(rows)}; INSERT INTO c VALUES {",".join(children)};
        {triggers} COMMIT; PRAGMA foreign_keys=ON;"""


# A copy from t into u that skips the rows which u already has. `@` stands for the range.
SKIPS = [
    "FROM t WHERE @ AND NOT EXISTS (SELECT 1 FROM u WHERE u.k = t.KEY)",
    'FROM "T" AS "a b" WHERE NOT (EXISTS (SELECT x.k FROM main.[u] x WHERE n >= 0 AND ("a b".KEY == `k`))) AND @',
    "FROM t WHERE @ AND (SELECT count(*) FROM u WHERE k = t.KEY) = 0",
    "FROM t WHERE @ AND NOT EXISTS (SELECT * FROM u WHERE k = KEY)",
    "FROM t WHERE @ AND KEY NOT IN (SELECT k FROM u)",
    "FROM t s WHERE @ AND (s.KEY NOT IN (SELECT DISTINCT d.k FROM u AS d WHERE d.n > 1) AND s.m > 10)",
    "FROM t LEFT JOIN u ON u.k = t.KEY WHERE @ AND u.k IS NULL",
    "FROM t AS s LEFT OUTER JOIN u d ON (s.KEY = d.k AND d.n > 1) LEFT JOIN c ON c.t = s.id WHERE d.k IS NULL AND @",
]
# These see the copies of other rows.
FALSE_SKIPS = [
    "FROM t WHERE @ AND NOT EXISTS (SELECT 1 FROM u WHERE u.n = t.m)",
    "FROM t WHERE @ AND NOT EXISTS (SELECT 1 FROM u WHERE u.k = t.KEY OR u.n = t.m)",
    "FROM t WHERE @ AND NOT EXISTS (SELECT 1 FROM u WHERE u.k <= t.KEY AND n > 9)",
    "FROM t WHERE @ AND NOT EXISTS (SELECT 1 FROM u WHERE k = k AND n > 9)",
    "FROM t WHERE @ AND NOT EXISTS (SELECT k AS KEY FROM u WHERE k = KEY AND n > 9)",
    "FROM t WHERE @ AND NOT EXISTS (SELECT 1 FROM u, u AS v WHERE u.k = t.KEY AND v.n > 9)",
    "FROM t WHERE @ AND NOT EXISTS (SELECT 1 FROM u WHERE u.k = t.KEY) AND NOT EXISTS (SELECT 1 FROM v WHERE n > 9)",
    "FROM t WHERE @ AND KEY NOT IN (SELECT k FROM u ORDER BY n DESC LIMIT 9)",
    "FROM t WHERE @ AND KEY NOT IN (SELECT k + 1 FROM u)",
    "FROM t LEFT JOIN u ON u.k = t.KEY OR u.n = t.m WHERE @ AND u.k IS NULL",
]


def copy_setup(rng, source="TEXT UNIQUE NOT NULL", target="k, n", codes=None, more=""):
    """u begins with the copies of some rows, or empty."""
    codes = codes or [f"'c{number}'" for number in rng.sample(range(99), 40)]
    ids = sorted(rng.sample(range(1, 70), len(codes)))
    rows = [
        f"({one}, {code}, {rng.randrange(25)}, {10 + rng.randrange(9)})" for one, code in zip(ids, codes, strict=True)
    ]
    return f"""DROP VIEW IF EXISTS v; DROP TABLE IF EXISTS t; DROP TABLE IF EXISTS u; DROP TABLE IF EXISTS c;
        CREATE TABLE t(id INTEGER PRIMARY KEY, code {source}, g INT, m INT); CREATE TABLE c(t);
        CREATE TABLE u({target}); CREATE VIEW v AS SELECT * FROM u;
        INSERT INTO t VALUES {",".join(rows)}; INSERT INTO c SELECT id FROM t WHERE m > 14; {more};"""


def copying(skip, key, head="INSERT INTO u SELECT KEY, m", scope="id"):
    return f"{head} {skip}".replace("KEY", key).replace("@", f"{scope} #")


def contents(db):
    return [sorted(db.execute(f"SELECT * FROM {table}").fetchall(), key=repr) for table in "tcu"]


def in_sqlite(script, sql):
    """The tables before and after the whole statement, and its count. None if it fails."""
    with contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)) as plain:
        plain.executescript(script)
        before = contents(plain)
        try:
            plain.execute(sql, EVERYTHING)
        except sqlite3.Error:
            return before, None, None
        return before, contents(plain), plain.execute("SELECT changes()").fetchone()[0]


def with_shell(node, _db, sql, unchecked=False):
    """The count, or None after an error; and whether the statement ran as one batch."""
    options = f"--rows {BATCH}" + " --unchecked" * unchecked
    code, out, error = shell(node, "-e", "PRAGMA foreign_keys=ON", "-e", f".backfill {options} t {sql}")
    assert code in (0, 1), error
    return None if code else int(out.splitlines()[-1].split()[0]), "runs as one batch" in error


def with_python(_node, db, sql, unchecked=False):
    options = {"unchecked": True} if unchecked else {}
    small = mock.patch.multiple(_backfill, _ROWS_FIRST=BATCH, _ROWS_MAX=BATCH)
    with small, warnings.catch_warnings(record=True) as said:
        warnings.simplefilter("always")
        try:
            count = rqlitepp.backfill(db, "t", sql, **options)
        except rqlitepp.Error:
            count = None
    return count, any("as one batch" in str(one.message) for one in said)


@contextlib.contextmanager
def connected(*flags):
    with harness.Cluster(1, flags) as cluster:
        node = cluster.start().leader()
        with contextlib.closing(rqlitepp.connect(f"rqlite://{node.http_addr}", autocommit=True)) as db:
            yield node, db


def compare(node, db, script, pattern):
    """Returns "split", "whole" or "refused", on which both implementations must agree."""
    sql = pattern.replace("#", "BETWEEN :first AND :last")
    before, after, count = in_sqlite(script, sql)
    ways = set()
    for run in (with_shell, with_python):
        db.executescript(script)
        reported, whole = run(node, db, sql)
        got, context = contents(db), (run.__name__, sql, script)
        assert got == (before if reported is None else after), context
        assert reported in (None, count), (reported, count, context)
        ways.add("refused" if reported is None else "whole" if whole else "split")
    assert len(ways) == 1, (ways, sql, script)
    return ways.pop()


def test_ordinary_statements_are_split():
    with connected() as (node, db):
        for number, pattern in enumerate(SPLIT):
            script = setup(random.Random(number), (ROWID, BIGINT, CLUSTERED)[number % 3], triggers=HARMLESS_TRIGGERS)
            assert compare(node, db, script, pattern) == "split", pattern


def test_statements_that_batches_would_change_run_as_one():
    with connected() as (node, db):
        for pattern in WHOLE:
            assert compare(node, db, setup(random.Random(1)), pattern) == "whole", pattern
        assert compare(node, db, setup(random.Random(1), on_delete="SET NULL"), OTHERS[0]) == "whole"
        assert compare(node, db, setup(random.Random(1)), OTHERS[-1]) == "refused"


def test_random_schemas_and_statements():
    with connected() as (node, db):
        for seed in range(FIRST, LAST + 1):
            rng = random.Random(seed)
            key, on_delete = rng.choice([ROWID, BIGINT, CLUSTERED]), rng.choice(["CASCADE", "SET NULL"])
            script = setup(rng, key, on_delete, rng.choice(TRIGGERS))
            compare(node, db, script, rng.choice(rng.choice([SPLIT, SPLIT, WHOLE, OTHERS])))


def test_copies_that_skip_copied_rows_are_split():
    kinds = [("id", "id", "k INTEGER PRIMARY KEY, n"), ("code", "id", "k VARCHAR(9), n"), ("g", "g", "k TEXT, n")]
    heads = ["INSERT INTO u SELECT KEY, m", 'INSERT INTO "U"(n, [k]) SELECT max(m, 2) AS m, KEY AS x']
    with connected() as (node, db):
        for number, skip in enumerate(SKIPS):
            for at, (key, scope, target) in enumerate(kinds):
                some = f"INSERT INTO u SELECT {key}, 2 FROM t WHERE id % 3 = 0"
                script = copy_setup(random.Random(number), target=target, more=some)
                sql = copying(skip, key, heads[(number + at) % 2], scope)
                assert compare(node, db, script, sql) == "split", sql
        script = copy_setup(
            random.Random(1), target="id, code, g INT, m, x AS (1)", more="CREATE UNIQUE INDEX i ON t(g, id)"
        )
        for sql in (
            "INSERT INTO u SELECT * FROM t WHERE rowid # AND id NOT IN (SELECT id FROM u)",
            "INSERT OR IGNORE INTO u SELECT s.* FROM t s LEFT JOIN u USING (id) WHERE s.id # AND u.id IS NULL",
            "INSERT INTO u(rowid, m) SELECT oid, m FROM t WHERE id # AND id NOT IN (SELECT _rowid_ FROM u)",
        ):
            assert compare(node, db, script, sql) == "split", sql
        script = copy_setup(random.Random(1), target="a TEXT, b INT", more="CREATE UNIQUE INDEX i ON t(code, g)")
        sql = "INSERT INTO u SELECT code, g FROM t WHERE id # AND NOT EXISTS (SELECT 1 FROM u WHERE a = code AND b = g)"
        assert compare(node, db, script.replace("TEXT UNIQUE", "TEXT"), sql) == "split"
        script = copy_setup(random.Random(1)).replace("TABLE u(k, n)", "VIRTUAL TABLE u USING fts5(k, n)")
        sql = "INSERT INTO u(rowid, k) SELECT id, code FROM t WHERE id # AND id NOT IN (SELECT rowid FROM u)"
        assert compare(node, db, script, sql) == "split"


def test_copies_that_see_other_batches_run_as_one():
    """In each case, plain SQLite confirms that batches would give another result."""

    def twice(first, second):
        return [first, *(f"'c{number}'" for number in range(BATCH * 2)), second]

    rng, exists, not_in = random.Random(1), SKIPS[0], SKIPS[4]
    last = "INSERT INTO u SELECT max(id), 77 FROM t"
    cases = [(copy_setup(rng, more=last.replace("77", "0")), copying(skip, "id")) for skip in FALSE_SKIPS]
    cases += [
        (copy_setup(rng), copying(exists, "g")),
        (copy_setup(rng), copying(exists, "id", "INSERT INTO u SELECT id + 9, m")),
        (copy_setup(rng), copying(exists, "id", "INSERT INTO u(n, k) SELECT id, m + 40")),
        (copy_setup(rng, target="k, n UNIQUE", more=last), copying(exists, "id", "REPLACE INTO u SELECT id, 77")),
        (
            copy_setup(rng, target="k, n UNIQUE ON CONFLICT REPLACE", more=last),
            copying(exists, "id", "INSERT INTO u SELECT id, 77"),
        ),
        (
            copy_setup(
                rng,
                target="k REAL, n",
                more=f"UPDATE t SET id = id + {2**60 - 70}; INSERT INTO t(id, code) VALUES({2**60}, '')",
            ),
            copying(exists, "id"),
        ),
        (copy_setup(rng, target="k TEXT COLLATE NOCASE, n", codes=twice("'a'", "'A'")), copying(exists, "code")),
        (copy_setup(rng, target="k INT, n", codes=twice("'1'", "'01'")), copying(exists, "code")),
        (copy_setup(rng, "TEXT UNIQUE", "k TEXT, n", twice("NULL", "'a'")), copying(not_in, "code")),
        (
            copy_setup(rng, "TEXT", "k TEXT, n", twice("'a'", "'a'"), "CREATE UNIQUE INDEX i ON t(code) WHERE 0"),
            copying(exists, "code"),
        ),
        (
            copy_setup(rng, "TEXT", "k TEXT, n", twice("'a'", "'a'"), "CREATE UNIQUE INDEX i ON t(code, id)"),
            copying(exists, "code"),
        ),
        (
            copy_setup(rng, more="CREATE TRIGGER a AFTER INSERT ON u BEGIN INSERT INTO u VALUES(NEW.k + 9, 0); END"),
            copying(exists, "id"),
        ),
    ]
    with connected() as (node, db):
        for script, pattern in cases:
            assert compare(node, db, script, pattern) == "whole", (pattern, script)
            sql = pattern.replace("#", "BETWEEN :first AND :last")
            db.executescript(script)
            with_python(node, db, sql, unchecked=True)
            assert contents(db) != in_sqlite(script, sql)[1], (pattern, script)


def test_random_copies():
    values = ["NULL", "1", "'1'", "'01'", "1.0", "'a'", "'A'", "'a '", "x'61'", *map(str, range(2, 30))]
    types = ["", "INT", "TEXT", "REAL", "TEXT COLLATE NOCASE", "TEXT COLLATE RTRIM", "UUID"]
    with connected() as (node, db):
        for seed in range(FIRST, LAST + 1):
            rng = random.Random(seed)
            kind, key = rng.choice(types), rng.choice(["id", "code", "code", "g"])
            source = kind + rng.choice(["", " UNIQUE", " UNIQUE", " UNIQUE NOT NULL"])
            target = f"k {rng.choice([kind, kind, rng.choice(types), 'INTEGER PRIMARY KEY'])}, n"
            copied = f"g < {rng.choice([0, 9])} AND typeof({key}) = 'integer'"
            some = f"INSERT OR IGNORE INTO u SELECT {key}, g FROM t WHERE {copied}"
            script = copy_setup(rng, source, target, rng.sample(values, 30), some)
            script = script.replace("INSERT INTO t", "INSERT OR IGNORE INTO t")
            sql = copying(rng.choice(SKIPS * 3 + FALSE_SKIPS), key, scope=rng.choice(["id", "g"]))
            if in_sqlite(script, sql.replace("#", "BETWEEN :first AND :last"))[1]:  # earlier batches outlast an error
                compare(node, db, script, sql)


def test_one_batch_has_the_time_limit_of_a_migration():
    slow = "(WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT 3000000) SELECT count(*) FROM s, t)"
    sql = f"UPDATE t SET n = n + {slow} WHERE rowid BETWEEN :first AND :last"
    with connected("-write-timeout", "1ms") as (node, db):
        db.executescript("PRAGMA migration_timeout=600000; CREATE TABLE t(n); INSERT INTO t VALUES(0)")
        db.execute("PRAGMA migration_timeout=0")
        assert with_python(node, db, sql) == (1, True) and db.execute("PRAGMA migration_timeout").fetchall() == [(0,)]
        code, out, error = shell(node, *each(f".backfill t {sql}", ".mode list", "PRAGMA migration_timeout"))
        assert (code, out) == (0, "1 row affected in 1 batch\nmigration_timeout\n0\n"), (out, error)
        code, _, error = shell(node, *each("PRAGMA migration_timeout=1", f".backfill t {sql}"))
        assert code == 1 and "exceeded -write-timeout" in error, error
        assert shell(node, "-e", error.split("while other writers wait:\n")[1].split("\n  ")[0])[0] == 0
        assert db.execute("SELECT n FROM t").fetchall() == [(9_000_000,)]


def test_unchecked_splits_a_statement_that_reads_its_table():
    sql = "DELETE FROM t WHERE rowid BETWEEN :first AND :last AND id NOT IN (SELECT min(id) FROM t GROUP BY n)"
    script = setup(random.Random(1), on_delete="SET NULL")
    _, after, count = in_sqlite(script, sql)
    with connected() as (node, db):
        for run in (with_shell, with_python):
            db.executescript(script)
            assert run(node, db, sql, unchecked=True) == (count, False) and contents(db) == after


def test_python_splits_a_pair_of_comparisons():
    script = setup(random.Random(1), BIGINT)
    with connected() as (node, db):
        for operator, whole in (("<=", False), ("<", True)):
            sql = f"UPDATE t SET n = n + 1 WHERE id >= :first AND id {operator} :last"
            db.executescript(script)
            assert with_python(node, db, sql) == (60, whole) and contents(db) == in_sqlite(script, sql)[1]


def test_a_wrapped_statement_is_one_statement():
    sql = "DELETE FROM t WHERE rowid BETWEEN :first AND :last AND n > 4 AND label <> 'a;\n.b' AND g IN (SELECT 1)"
    script = setup(random.Random(1))
    before, after, _ = in_sqlite(script, sql)
    words = f"t {sql}".split(" ")
    with connected() as (node, db):
        db.executescript(script)
        for at in range(1, len(words)):
            rng = random.Random(at)
            gap = rng.choice(["\n", "\r\n  ", "\n\n", " -- why;\n", "\n-- it's old\n", "\n/* a\nSELECT */ "])
            end = rng.choice([";\n", "\n", "\n\n-- next\n", "; -- done\n"])
            text = f".backfill --rows {BATCH} {' '.join(words[:at])}{gap}{' '.join(words[at:])}{end}SELECT 'next'\n"
            write(node, "wrapped.sql", text)
            way = (["-e", text], ["-f", "wrapped.sql"], ["-e", ".read wrapped.sql"], ["-f", "-"])[at % 4]
            code, out, error = shell(node, "-e", "PRAGMA foreign_keys=ON", *way, stdin=text)
            assert code == 0 and "next" in out and contents(db) == after, (text, way, error)
            db.executescript(script)
        text = ".backfill t " + sql.replace(" AND n", "\nAND n")
        for mistake in (text.replace("AND n", "ADN n"), text + "\n  --from 5", text + " --dry-run", text + " AND"):
            assert shell(node, "-e", mistake)[0] == 1 and contents(db) == before, mistake
        shell(node, stdin=text)  # without -q, a pipe has only the commands of rqlite v10
        assert contents(db) == before
        pasted = f"PRAGMA foreign_keys=ON;\n{text}\nSELECT 6 * 7;"
        for keys in (pasted, f"\x1b[200~{pasted}\x1b[201~"):
            with Terminal(node.http) as terminal:
                terminal.keys(keys.replace("\n", "\r") + "\r", r"\| 42 ")
            assert contents(db) == after, keys
            db.executescript(script)


if __name__ == "__main__":
    harness.run_tests("backfill rules", globals())

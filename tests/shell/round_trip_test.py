"""Data that leaves and enters through the shell stays the same, or the shell says what changed. Plain SQLite judges.

usage: round_trip_test.py [name...]     (RQLITED, RQLITE: the programs; RQ_SEEDS=FIRST-LAST: a longer search)
"""

import contextlib
import csv
import gzip
import io
import json
import os
import random
import re
import sqlite3
import struct
import urllib.parse
import urllib.request
from decimal import Decimal

from real_server import each, harness, shell, write
from rewind_test import Terminal

FIRST, LAST = map(int, os.environ.get("RQ_SEEDS", "1-5").split("-"))
SEEDS = range(FIRST, LAST + 1)
TYPES = ["", "INTEGER", "REAL", "TEXT", "BLOB", "NUMERIC", "DATETIME", "BOOLEAN", "VARCHAR(9)"]
NAMES = ["a", "b c", 'q"', "é", "select", "x;y", "it's", "-- n", "end"]
FRAGMENTS = [
    *("'", '"', ";", ",", "\n", "\r\n", "\r", "\t", " ", "--", "/*", "*/", "\\", "é", "😀", "\ufeff", "x'41'", "1"),
    *("\n.quit\n", ";\nCOMMIT;\n", "\nSELECT 1\n", "2024-01-02 03:04:05", "007", "NULL", "abc"),
]


def quoted(name):
    return '"' + name.replace('"', '""') + '"'


def random_text(rng):
    return "".join(rng.choices(FRAGMENTS, k=rng.randrange(4)))


def random_real(rng):
    # SQLite does not read every decimal literal back exactly at the ends of the range of doubles.
    return rng.choice([1.0, -0.5, 0.1, 1e21, rng.uniform(-1, 1) * 10.0 ** rng.randint(-20, 20)])


def random_integer(rng):
    return rng.choice([0, 1, 2, -(2**63), 2**63 - 1, 2**53 + 1, rng.randrange(2**40)])


def random_value(rng):
    makers = [random_text, random_text, random_real, random_integer, lambda _: rng.randbytes(rng.randrange(5))]
    return rng.choice([None, float("inf"), "a\0b"]) if rng.random() < 0.2 else rng.choice(makers)(rng)


def fill(db, rng, table, types, make_row):
    names = rng.sample(NAMES, len(types))
    columns = ",".join(f"{quoted(name)} {kind}" for name, kind in zip(names, types, strict=True))
    db.execute(f"CREATE TABLE {quoted(table)}({columns})")
    rows = [make_row() for _ in range(rng.randint(1, 30))]
    db.executemany(f"INSERT INTO {quoted(table)} VALUES({','.join('?' * len(types))})", rows)


def fill_with_anything(db, rng, table):
    types = rng.choices(TYPES, k=rng.randint(1, 5))
    fill(db, rng, table, types, lambda: [random_value(rng) for _ in types])


EXTRAS = [
    "CREATE VIRTUAL TABLE f USING fts5(body); INSERT INTO f VALUES('full text'), ('more; text')",
    "CREATE VIRTUAL TABLE r USING rtree(id, low, high); INSERT INTO r VALUES(1, 2, 3)",
    "CREATE TABLE s(id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO s VALUES(7), (9); DELETE FROM s WHERE id = 9",
    "CREATE TABLE w(k PRIMARY KEY, v AS (k || 'x')) WITHOUT ROWID; INSERT INTO w VALUES(CAST(x'4dfc' AS TEXT))",
    "CREATE TABLE p(id PRIMARY KEY); CREATE TABLE c(p REFERENCES p); INSERT INTO p VALUES(1); INSERT INTO c VALUES(1)",
    "CREATE TABLE i(a); INSERT INTO i VALUES(1); CREATE INDEX ia ON i(a); ANALYZE i",
    "CREATE VIEW v AS\nSELECT CASE 1 WHEN 1 THEN 2\nEND -- a comment\n",
    "CREATE TABLE g(a); INSERT INTO g VALUES(1); CREATE TRIGGER h AFTER\nINSERT ON g BEGIN\nDELETE FROM g;\nEND",
]


def contents(db):
    """The schema and all rows, with each value's type and bytes."""

    def exact(value):
        return struct.pack("d", value) if isinstance(value, float) else value

    db.text_factory = lambda raw: ("text", raw)
    found = {}
    for (_, kind), (_, name), sql in db.execute("SELECT type, name, rtrim(sql, char(10)) FROM sqlite_master"):
        if name.startswith((b"sqlite_rq_", b"sqlite_stat4")):
            continue
        rows = db.execute(f"SELECT * FROM {quoted(name.decode())}") if kind == b"table" else []
        found[name] = (sql, sorted(repr([(type(value), exact(value)) for value in row]) for row in rows))
    return found


def run(node, *texts, stdin="", flags=()):
    code, out, error = shell(node, *flags, *each(*texts), stdin=stdin)
    assert code == 0 and not re.search("^(ERR!|Error:)|> (ERR!|Error:)", out + error, re.MULTILINE), (texts, out, error)
    return out, error


def put(node, db):
    """Replaces the node's database with a copy of db."""
    db.commit()
    path = write(node, "in.db", b"")
    with contextlib.closing(sqlite3.connect(path)) as file:
        db.backup(file)
        file.execute("PRAGMA user_version = 1")  # even an empty database gets a header
    run(node, ".restore in.db")


@contextlib.contextmanager
def database_of(node):
    run(node, ".backup out.db")
    with contextlib.closing(sqlite3.connect(os.path.join(os.path.dirname(node.dir), "out.db"))) as db:
        yield db


def assert_same(node, db, what):
    with database_of(node) as copy:
        got, wanted = contents(copy), contents(db)
    for name in got.keys() | wanted.keys():
        assert got.get(name) == wanted.get(name), (what, name, got.get(name), wanted.get(name))


@contextlib.contextmanager
def one_node():
    with harness.Cluster(1, ["-fk"]) as cluster:
        yield cluster.start().nodes[0]


def test_a_dump_is_read_back_in_every_way():
    with one_node() as node:
        for seed in SEEDS:
            rng, db = random.Random(seed), sqlite3.connect(":memory:")
            for table in rng.sample(NAMES, rng.randint(1, 3)):
                fill_with_anything(db, rng, table)
            for extra in rng.sample(EXTRAS, 4):
                db.executescript(extra)
            put(node, db)
            run(node, ".dump dump.sql")
            with open(os.path.join(os.path.dirname(node.dir), "dump.sql"), encoding="utf-8", newline="") as file:
                dump = file.read()
            ways = {
                ".restore": {"flags": each(".restore dump.sql")},
                ".read": {"flags": each(".read dump.sql")},
                "-q": {"flags": ["-q"], "stdin": dump},
                "a pipe": {"stdin": dump},
            }
            for way, arguments in ways.items():
                put(node, sqlite3.connect(":memory:"))
                run(node, **arguments)
                assert_same(node, db, (seed, way))


def test_insert_statements_are_read_back():
    with one_node() as node:
        for seed in SEEDS:
            db = sqlite3.connect(":memory:")
            fill_with_anything(db, random.Random(seed), "t")
            put(node, db)
            run(node, ".mode insert t", ".once t.sql", "SELECT * FROM t", "DELETE FROM t", ".read t.sql")
            assert_same(node, db, seed)


def test_csv_is_imported_back():
    makers = {"INTEGER": random_integer, "REAL": random_real, "TEXT": random_text}
    with one_node() as node:
        for seed in SEEDS:
            rng, db = random.Random(seed), sqlite3.connect(":memory:")
            types = rng.choices(list(makers), k=rng.randint(1, 4))
            fill(db, rng, "t", types, lambda r=rng, t=types: [makers[k](r) if r.random() < 0.9 else None for k in t])
            put(node, db)
            export = (".mode csv", ".nullvalue <null>", ".once t.csv", "SELECT * FROM t")
            _, notes = run(node, *export, "DELETE FROM t", ".import t.csv t --header --sep , --null <null>")
            # The text x'41' is a BLOB in the exact format, which deserves a note.
            assert all("x'41'" in line for line in notes.splitlines() if "column" in line), (seed, notes)
            assert_same(node, db, seed)


def random_field(rng):
    if rng.random() < 0.4:
        return rng.choice(["1,234.5", "$12", "n/a", "NULL", "", "0x10", "1e", ".", "inf", "1e999", "١", "1_000"])
    digits = "".join(rng.choices("0123456789", k=rng.choice([1, 3, 19, 25])))
    return rng.choice(["", "", "-", "+", " "]) + digits + rng.choice(["", "", ".", ".50", "e2", " ", "%"])


def changes_in(fields, stored):
    """For each kind of note, the lines that deserve it, judged by what SQLite stored."""
    lines = {"as text, not as a number": [], "without leading zeros": []}
    for line, (field, value) in enumerate(zip(fields, stored, strict=True), 2):
        if isinstance(value, str):
            lines["as text, not as a number"].append(line)
            continue
        written = Decimal(field.strip())
        digits = max(len("".join(map(str, written.as_tuple().digits)).strip("0")), 1)
        kept = value == written if isinstance(value, int) else Decimal(f"{value:.{digits - 1}e}") == written
        if not kept or re.match(r"\s*[-+]?0\d", field):
            lines["without leading zeros"].append(line)
    return lines


def test_import_reports_what_numeric_columns_change():
    types = ["INTEGER", "REAL", "DECIMAL(10,2)", "BIGINT", "DOUBLE PRECISION"]
    with one_node() as node:
        for seed in SEEDS:
            rng = random.Random(seed)
            columns = {f"c{i}": [random_field(rng) for _ in range(12)] for i in rng.sample(range(5), 5)}
            text = io.StringIO()
            csv.writer(text).writerows([columns, *zip(*columns.values(), strict=True)])
            write(node, "t.csv", text.getvalue())
            create = "CREATE TABLE t(" + ",".join(f"c{i} {kind}" for i, kind in enumerate(types)) + ")"
            _, notes = run(node, "DROP TABLE IF EXISTS t", create, ".import t.csv t --header --sep ,")
            wanted = set()
            with database_of(node) as db:
                for name, fields in columns.items():
                    stored = [value for (value,) in db.execute(f"SELECT {name} FROM t ORDER BY rowid")]
                    for kind, lines in changes_in(fields, stored).items():
                        wanted |= {(name, str(len(lines)), kind, str(line)) for line in lines[:1]}
            pattern = r"column '(\w+)': (\d+) .* stored (as text, not as a number|without leading zeros).*line (\d+)"
            assert set(re.findall(pattern, notes)) == wanted, (seed, notes, wanted, columns)


def test_import_reports_null_words_but_not_dates():
    with one_node() as node:
        write(node, "t.csv", "day,name,n\n2024-01-02,NULL,NULL\n2024-01-03,\\N,2\n")
        _, notes = run(node, "CREATE TABLE t(day DATE, name TEXT, n INT)", ".import t.csv t --header")
        assert [line.partition(" (")[0] for line in notes.splitlines()] == [
            "note: t.csv: column 'name': 2 values were stored as text, not as NULL",
            "note: t.csv: column 'n': 1 value was stored as text, not as a number",
        ], notes
        assert run(node, ".import t.csv t --header --null NULL") == ("2 rows imported\n", "")


def test_import_reports_what_sqlite_does_not_read_as_a_date():
    dates = ["2024-01-31", "2024-01-31 03:04", "2024-01-31T03:04:05.678Z", "2024-01-31T03:04+01:00", "0001-01-01"]
    dates += ["31.01.2024", "1/31/24", "31-Jan-2024", "2024/01/31", "2024-1-31", "2024-13-01", "2024-01-31 3:04"]
    dates += ["2024-01-31 03:04:05 PM", "2024-01-31 03:04:05,6", "2024-01-31 03:04:05+01", " 2024-01-31", "n/a"]
    times = ["03:04", "03:04:05.6", "3:04", "03:04 PM", "25:00"]
    plain = sqlite3.connect(":memory:")
    is_text = {field: plain.execute("SELECT julianday(?) IS NULL", [field]).fetchone()[0] for field in dates + times}
    numbers = {"45322": True, "45322.5": True, "20240131": True, "1706670245": False, "-631152000000": False}
    cases = [("DATE" if i % 2 else "timestamp(6)", field, is_text[field] and "text") for i, field in enumerate(dates)]
    cases += [("TIME", field, is_text[field] and "text") for field in times]
    cases += [("DATETIME", field, is_serial and "a number") for field, is_serial in numbers.items()]
    cases += [("DATE", "03:04", "text"), ("DATE", "2023-02-29", "text"), ("TEXT", "1/31/24", False)]
    with one_node() as node:
        write(node, "t.csv", "\t".join(field for _, field, _ in cases))
        create = "CREATE TABLE t(" + ",".join(f"c{i} {kind}" for i, (kind, _, _) in enumerate(cases)) + ")"
        out, notes = run(node, create, ".import t.csv t --sep '\t'")
        found = dict(re.findall(r"column 'c(\d+)': 1 value was stored as (.*), not as a date", notes))
        assert found == {str(i): form for i, (_, _, form) in enumerate(cases) if form}, notes
        assert out.endswith("1 row imported\n"), out


def test_a_datatype_mismatch_names_its_column():
    with one_node() as node:
        write(node, "t.csv", "a,id\nx,1\ny,A7\n")
        run(node, "CREATE TABLE t(a, id INTEGER PRIMARY KEY)")
        for before in ([], ["BEGIN"]):
            code, _, error = shell(node, *each(*before, ".import t.csv t"))
            assert code == 1 and "line 3: datatype mismatch: column 'id' is an INTEGER PRIMARY KEY" in error, error


def shown(node, query):
    """The first column, which must be the same in every mode that converts values."""
    values = [row["v"] for row in json.loads(run(node, ".mode json", query)[0], parse_int=str, parse_float=str)]
    modes = ["column", "csv", "line", "box", "table", "markdown", "html", "tabs", "list"]
    out = run(node, *(text for mode in modes for text in (f".mode {mode}", query)))[0]
    assert all(len(re.findall(rf"(?m)(^|[ >]){re.escape(one)}($|[ <])", out)) == len(modes) for one in values), out
    return values


def test_values_without_a_converted_form_are_shown_as_stored():
    milliseconds = [631152000000, -631152000000, 253402300800000, 2**63 - 1]
    columns = [
        ("DATE", [*map(str, milliseconds)], [*map(str, milliseconds)]),
        ("TIMESTAMP", ["1714558830250", "-2208988800000"], ["2024-05-01T10:20:30.25Z", "1900-01-01T00:00:00Z"]),
        ("DATETIME", ["'2024-05-01 10:20:30+24:00'", "'infinity'"], ["2024-05-01 10:20:30+24:00", "infinity"]),
        ("REAL", ["9e999", "-9e999"], ["9e999", "-9e999"]),
        ("BOOLEAN", ["-1"], ["-1"]),
        ("VARCHAR(16)", ["x'00ff'"], ["x'00ff'"]),
    ]
    with one_node() as node:
        for kind, literals, wanted in columns:
            insert = "INSERT INTO t VALUES" + ",".join(f"({one})" for one in literals)
            run(node, "DROP TABLE IF EXISTS t", f"CREATE TABLE t(v {kind})", insert)
            assert shown(node, "SELECT v FROM t") == wanted, kind
            assert shown(node, "UPDATE t SET v = v RETURNING v") == wanted, kind
            assert all(one in run(node, stdin="SELECT v FROM t\n")[0] for one in wanted), kind


def test_only_a_script_takes_small_integers_for_seconds():
    with one_node() as node:
        run(node, "CREATE TABLE t(v DATE)", "INSERT INTO t VALUES(1706670245), (1706400000), (253402300799)")
        assert "9999-12-31T23:59:59Z" in run(node, "SELECT v FROM t WHERE rowid = 3")[0]
        assert "2024-01-28T00:00:00Z" in run(node, "SELECT v FROM t WHERE rowid = 2")[0]
        out, note = run(node, "SELECT v FROM t")
        assert "2024-01-31T03:04:05Z" in out and "column 'v' are shown as Unix seconds" in note, (out, note)
        with Terminal(node.http) as terminal:
            terminal.keys("SELECT v FROM t;\r", r"\| 1706670245 ")


def test_a_blob_of_an_expression_is_text_but_a_stored_response_stays_as_in_release_6():
    write = "INSERT INTO t VALUES(1) RETURNING CAST('abc' AS BLOB) AS v"
    with one_node() as node:
        run(node, "CREATE TABLE t(v)")
        assert shown(node, write) == ["abc"]
        for query, key, has_field in (
            ("undeclared_blobs", None, True),
            ("undeclared_blobs", "a", False),
            ("exact&blob_array", None, False),
            ("exact&blob_array", "b", False),
        ):
            headers = {"Idempotency-Key": key} if key else {}
            status, body = node.request("POST", f"/db/session?{query}", [write], headers=headers)
            assert (status, "undeclared_blobs" in body) == (200, has_field), body


def test_other_values_are_shown_as_the_api_converts_them():
    literals = ["NULL", "0", "1", "2", "1706670245", "1.0", "-0.0", "1e21", "0.1", "x''", "x'68c3a9'", "'a' || char(0)"]
    literals += ["'2024-01-31'", "'2024-01-31 03:04:05.120-01:30'", "'12345678901234567890.5'", "'true'"]
    with one_node() as node:
        run(node, "CREATE TABLE t(" + ",".join(f"c{i} {kind}" for i, kind in enumerate([*TYPES, "JSON", "DATE"])) + ")")
        node.execute(*(f"INSERT INTO t VALUES({','.join([one] * (len(TYPES) + 2))})" for one in literals))
        for first in range(1, len(literals) + 1):  # the first row decides the type of a column without one
            query = f"SELECT *, +c4 AS e FROM t WHERE rowid >= {first}"
            for flag, parameter in (("off", ""), ("on", "&blob_array")):
                url = f"http://{node.http_addr}/db/query?associative{parameter}&q={urllib.parse.quote(query)}"
                with urllib.request.urlopen(url) as response:
                    wanted = json.load(response, parse_float=str)["results"][0]["rows"]
                out = run(node, f".blobarray {flag}", ".mode json", query)[0]
                assert json.loads(out, parse_float=str) == wanted, (query, out, wanted)


def test_null_is_told_from_empty_text_where_the_file_does():
    filler = 'x,"x"\n' * 20_000  # more than the beginning that decides the layout
    with one_node() as node:
        run(node, "CREATE TABLE t(a TEXT, b TEXT)")
        for text, wanted, note in (
            ('a,b\n1,""\n2,\n', ["", None], ""),
            (f'a,b\n1,""\n{filler}2,\n', ["", None], ""),
            ('"a","b"\n"1",""\n', [None], "1 empty field was quoted, but stored as NULL"),
            ('a,b,\n1,"",\n', [None], "1 empty field was quoted, but stored as NULL"),
        ):
            write(node, "t.csv", text)
            _, notes = run(node, "DELETE FROM t", ".import t.csv t --header --null ''")
            assert [b for (b,) in node.rows("SELECT b FROM t WHERE a != 'x'")] == wanted, text[:30]
            assert note in notes and bool(note) == bool(notes), (text[:30], notes)


def test_import_without_exact_reports_what_exact_would_keep():
    with one_node() as node:
        write(node, "t.csv", 'b,n,t\r\nx\'00ff\',1.5,\r\n"x\'00\'","2",""\r\n')
        _, notes = run(node, "CREATE TABLE t(b BLOB, n, t TEXT)", ".import t.csv t --header")
        assert [line.partition(" (")[0] for line in notes.splitlines()] == [
            "note: t.csv: column 'b': 1 value was stored as text, not as a number or BLOB",
            "note: t.csv: column 'n': 1 value was stored as text, not as a number or BLOB",
            "note: t.csv: 1 empty field was stored as empty text, not as NULL",
        ], notes
        assert run(node, "DELETE FROM t", ".import t.csv t --exact")[1] == ""
        stored = node.rows("SELECT quote(b), quote(n), quote(t) FROM t")
        assert stored == [["X'00FF'", "1.5", "NULL"], ["'x''00'''", "'2'", "''"]], stored


def test_exact_import_keeps_other_spellings_as_text():
    fields = ["007", "3.10", "+1", "-0", "1e5", "inf", "nan", "9223372036854775808", "x'0'", "x'-1'", "x'zz'", "x'"]
    with one_node() as node:
        write(node, "t.csv", "a\n" + "\n".join(fields))
        run(node, ".import t.csv t --exact")
        assert node.rows("SELECT typeof(a), a FROM t") == [["text", field] for field in fields]
        for header, problem in (("a,A", "has the column 'A' twice"), ("a,b", "the table has no column 'b'")):
            write(node, "t.csv", header + "\n1,2\n")
            code, _, error = shell(node, "-e", ".import t.csv t --exact")
            assert code == 1 and problem in error, error


def test_csv_modes_report_what_they_change():
    with one_node() as node:
        run(node, "CREATE TABLE t(n INT, at DATETIME, t TEXT)", "INSERT INTO t VALUES(1, 17, CAST(x'fc' AS TEXT))")
        assert run(node, ".mode csv", "SELECT n FROM t") == ("n\n1\n", "")
        out, notes = run(node, ".mode csv", "SELECT at FROM t")
        assert out == "at\n1970-01-01T00:00:17Z\n" and "use the mode csv-exact" in notes, (out, notes)
        assert run(node, ".mode csv-exact", "SELECT at FROM t") == ("at\n17\n", "")
        for mode in ("csv-exact", "insert"):
            assert "column 't' contains U+FFFD" in run(node, f".mode {mode}", "SELECT t FROM t")[1]


def test_a_file_without_statements_is_not_restored():
    with one_node() as node:
        for content in (b"", b"\xef\xbb\xbf\n", gzip.compress(b""), b"-- export started\n"):
            write(node, "empty.sql", content)
            code, out, error = shell(node, "-e", ".restore empty.sql")
            assert (code, out) == (1, "") and "nothing was restored" in error, (content, out, error)


if __name__ == "__main__":
    harness.run_tests("round trip", globals())

#!/usr/bin/env python3
"""The manual's migration from PostgreSQL, with a real server and pg_dump.

PostgreSQL is also the judge: for each column, one of its own expressions says what SQLite must contain.
"""

import atexit
import contextlib
import functools
import glob
import json
import os
import pwd
import re
import shutil
import signal
import sqlite3
import struct
import subprocess
import tempfile
import textwrap
from pathlib import Path

from harness import BINARY, run_tests, wait_for
from secure_cluster import SecureCluster

TOP = Path(__file__).resolve().parents[2]
PROGRAMS = "usr/lib/postgresql/*/bin"
UNPACKED = TOP / "build/debian/postgresql"  # by ./dev test all, if the package is not installed
IMPORT = os.path.join(os.path.dirname(BINARY), "rqlite-pg-import")


def unprivileged(folder):
    """A command prefix and arguments for Popen, because PostgreSQL refuses to run as root."""
    if os.geteuid() != 0:
        return [], {}
    if Path("/proc/self/uid_map").read_text().split()[2] == "1":  # tools/isolated has mapped a normal user to root
        return ["unshare", "--map-user=1", "--map-group=1"], {}
    nobody = pwd.getpwnam("nobody")
    os.chown(folder, nobody.pw_uid, nobody.pw_gid)
    return [], {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}


@functools.cache
def postgresql(port=None):
    """Starts the server on a private socket, and on loopback if given a port. Returns its clients' environment."""
    folder = tempfile.mkdtemp(prefix="rq-pg-")
    atexit.register(shutil.rmtree, folder)
    prefix, account = unprivileged(folder)
    root = ""
    if not glob.glob(f"/{PROGRAMS}/postgres"):
        assert UNPACKED.is_dir(), "PostgreSQL was not found; ./dev test all downloads it"
        # `nobody` may be unable to read the source tree.
        unused = shutil.ignore_patterns("bitcode", "locale", "man", "doc")
        root = shutil.copytree(UNPACKED, folder + "/package", symlinks=True, ignore=unused)
    programs = os.path.dirname(max(glob.glob(f"{root}/{PROGRAMS}/postgres")))
    path = os.pathsep.join([os.path.dirname(BINARY), programs, os.environ["PATH"]])
    env = {"PATH": path, "PGHOST": folder, "PGUSER": "postgres", "PGCLIENTENCODING": "UTF8"}
    env["PGPORT"] = str(port or 5432)
    how = {"cwd": folder, "env": env, "stdout": subprocess.DEVNULL, **account}
    initdb = ["initdb", "--no-sync", "--no-locale", "-E", "UTF8", "-U", "postgres", "-A", "trust", "data"]
    subprocess.run(prefix + initdb, check=True, **how)
    options = ["-D", "data", "-F", "-k", folder, "--jit=off", "--log_min_messages=panic"]
    options += ["-h", "127.0.0.1" if port else ""]
    server = subprocess.Popen([*prefix, "postgres", *options], **how)
    atexit.register(lambda: (server.send_signal(signal.SIGQUIT), server.wait()))
    wait_for(lambda: subprocess.run(["pg_isready", "-q"], env=env, check=False).returncode == 0, "PostgreSQL", 120)
    return env


def psql(database, script):
    command = ["psql", "-XqAt", "-v", "ON_ERROR_STOP=1", database]
    return subprocess.run(command, input=script.encode(), env=postgresql(), stdout=subprocess.PIPE, check=True).stdout


def pg_dump(database, *options):
    return subprocess.run(["pg_dump", *options, database], env=postgresql(), stdout=subprocess.PIPE, check=True).stdout


def run_manual(node):
    """Without --for: tests/clients/move_test.py judges the encodings of the stacks."""
    (block,) = re.findall(r"```sh\n(.*?)```", (TOP / "docs/migrate/postgresql.md").read_text(), re.S)
    commands = textwrap.dedent(block).replace(" --for django --compatibility postgresql", "")
    folder = os.path.dirname(node.dir)
    return subprocess.run(["sh", "-c", commands], cwd=folder, env=postgresql(), capture_output=True, text=True)


def same(value):
    return value


def double(digits):
    return struct.unpack(">d", bytes.fromhex(digits))[0]


TEXTS = [
    "Steps:\nSET the valve to 3\n\\\\files\\plans\nSELECT pg_catalog.setval('x', 1, true);\ndone",
    "\\.\nCOPY public.cells (id) FROM stdin;\n\\.\n-- PostgreSQL database dump complete\nINSERT INTO public.x",
    "\\N",
    "NULL",
    "",
    "007",
    ' it\'s "quoted", {braced}; $$ \\x00ff \\\\n ',
    "\r\n" + "".join(map(chr, range(1, 128))) + "\r",
    "\ufeffé e\u0301 漢字 😀 \u0085\u2028",
]
UTC = r"regexp_replace(to_char({} AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US'), '\.0+$|(\.\d*?[1-9])0+$', '\1')"
TIMES = ["2024-05-01 10:20:30+00", "2024-12-31 23:59:59.000001-08", "1850-01-01 00:00:00.25+00", "0099-03-01 00:00Z"]
# PostgreSQL's type, SQLite's type, values, an expression for the expected value, and how to decode that.
COLUMNS = [
    ("text", "TEXT", TEXTS, "{}", same),
    ("character varying(200)", "VARCHAR(200)", TEXTS, "{}", same),
    ("character(5)", "TEXT", ["a"], "{}", same),
    (
        "bytea",
        "BLOB",
        ["\\x", "\\x00ff10", "\\x5c78", "\\x" + bytes(range(256)).hex()],
        "encode({}, 'hex')",
        bytes.fromhex,
    ),
    ("picture", "BLOB", ["\\x00ff"], "encode({}, 'hex')", bytes.fromhex),
    ("boolean", "BOOLEAN", ["t", "f"], "{}::int", same),
    ("bigint", "INTEGER", [str(-(2**63)), str(2**63 - 1), "0"], "{}", same),
    (
        "double precision",
        "REAL",
        ["0.1", "0.30000000000000004", "5e-324", "1.7976931348623157e308", "-Infinity", "3"],
        "encode(float8send({}), 'hex')",
        double,
    ),
    ("double precision", "TEXT", ["NaN", "1e100"], "{}::text", same),
    ("real", "REAL", ["0.1", "3.4e38"], "encode(float8send({}::text::float8), 'hex')", double),
    ("numeric(12,2)", "NUMERIC", ["19.99", "-0.10", "1234567890.12"], "encode(float8send({}::float8), 'hex')", double),
    ("numeric", "NUMERIC", ["9007199254740993", "5.00"], "{}::bigint", same),
    ("numeric", "TEXT", ["NaN", "9.90", "123456789012345678901234567890.000000000000000001"], "{}::text", same),
    ("timestamp(6) with time zone", "TIMESTAMP", TIMES, UTC, same),
    ("timestamp", "TIMESTAMP", ["2024-05-01 10:20:30.5"], "{}::text", same),
    ("date", "DATE", ["2024-02-29"], "to_char({}, 'YYYY-MM-DD')", same),
    ("date", "TEXT", ["infinity", "0044-03-15 BC", "12345-01-01"], "{}::text", same),
    ("interval", "TEXT", ["1 year 2 days 03:00:00"], "{}::text", same),
    ("json", "TEXT", ['{"a" :\n "\\\\ \\u00e9\\n", "a": 1.0}', "1.0", "null"], "{}::text", same),
    ("jsonb", "TEXT", ['{"b": [1, 2.50, "\\t"]}'], "{}::text", same),
    ("uuid", "TEXT", ["a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"], "{}::text", same),
    ("bit(4)", "TEXT", ["0101"], "{}::text", same),
    ("mood", "TEXT", ["so; so"], "{}::text", same),
    ("integer[]", "TEXT", ["{}", "{1,NULL,-3}", "{{1,2},{3,4}}"], "to_json({})::text", same),
    ("boolean[]", "TEXT", ["{t,f}"], "to_json({})::text", same),
    ("numeric[]", "TEXT", ["{1.50,NaN}"], "to_json({})::text", same),
    ("jsonb[]", "TEXT", ['{"{\\"a\\": 1}",2}'], "to_json({})::text", same),
    ("box[]", "TEXT", ["{(1,1),(0,0);(3,3),(2,2)}"], "to_json({})::text", same),
    (
        "text[]",
        "TEXT",
        ["{" + ",".join('"' + re.sub(r'["\\]', r"\\\g<0>", text) + '"' for text in TEXTS) + ",NULL,;}"],
        "to_json({})::text",
        same,
    ),
]

SCHEMA = """
CREATE DOMAIN bytes AS bytea;
CREATE DOMAIN picture AS bytes CHECK (length(VALUE) < 100);
CREATE TYPE mood AS ENUM ('so; so');
CREATE SCHEMA "Other.Schema";
CREATE TABLE "Other.Schema"."it's ""odd"", (really)" (
  id serial PRIMARY KEY,
  "a, b
c);" text DEFAULT 'x'');
COPY public.cells (id) FROM stdin;
' NOT NULL,
  "CONSTRAINT" bytea,
  größe integer CHECK (größe > 0),
  twice integer GENERATED ALWAYS AS (größe * 2) STORED);
INSERT INTO "Other.Schema"."it's ""odd"", (really)" VALUES (1, 'v', '\\x01', 4);
SELECT setval(pg_get_serial_sequence('"Other.Schema"."it''s ""odd"", (really)"', 'id'), 41);
CREATE TABLE emptied (id bigint GENERATED BY DEFAULT AS IDENTITY (START WITH 100));
CREATE SEQUENCE tickets START 7;
CREATE TABLE a_child (id integer, part integer);
CREATE TABLE parts (id integer PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE parts_low PARTITION OF parts FOR VALUES FROM (0) TO (10);
CREATE TABLE parts_high PARTITION OF parts FOR VALUES FROM (10) TO (20);
INSERT INTO parts VALUES (1), (11);
INSERT INTO a_child VALUES (1, 11);
CREATE FUNCTION quoted_body() RETURNS text LANGUAGE sql AS $f$ SELECT $$';
COPY public.a_child (id, part) FROM stdin;
2	1
\\.
$$ $f$;
CREATE PROCEDURE atomic_body() BEGIN ATOMIC INSERT INTO parts VALUES (2); INSERT INTO parts VALUES (3); END;
COMMENT ON TABLE parts IS 'it''s \\';
"""
ODD = '"it\'s ""odd"", (really)"'
TABLES = [
    "CREATE TABLE cells(id INTEGER PRIMARY KEY, " + ", ".join(f"c{i} {c[1]}" for i, c in enumerate(COLUMNS)) + ")",
    f'CREATE TABLE {ODD}(id INTEGER PRIMARY KEY AUTOINCREMENT, "a, b\nc);" TEXT, "CONSTRAINT" BLOB, größe INTEGER, '
    "twice AS (größe * 2))",
    "CREATE TABLE emptied(id INTEGER PRIMARY KEY AUTOINCREMENT)",
    "CREATE TABLE a_child(id INTEGER, part INTEGER REFERENCES parts)",
    "CREATE TABLE parts(id INTEGER PRIMARY KEY) WITHOUT ROWID",
]


def create_cells():
    """Returns the expected rows. The last one is NULL in every column."""
    script = "CREATE TABLE cells(id integer, " + ", ".join(f"c{i} {c[0]}" for i, c in enumerate(COLUMNS)) + ");"
    for row in range(len(TEXTS) + 1):
        values = ["'" + c[2][row].replace("'", "''") + "'" if row < len(c[2]) else "NULL" for c in COLUMNS]
        script += f"INSERT INTO cells VALUES({row}, {', '.join(values)});"
    expressions = ", ".join(column[3].format(f"c{i}") for i, column in enumerate(COLUMNS))
    rows = json.loads(psql("mydb", f"{script} SELECT json_agg(json_build_array({expressions}) ORDER BY id) FROM cells"))
    return [[None if cell is None else c[4](cell) for c, cell in zip(COLUMNS, row, strict=True)] for row in rows]


def check_cells(path, expected):
    with contextlib.closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as db:
        rows = db.execute("SELECT * FROM cells ORDER BY id").fetchall()
    for row, wanted_row in zip(rows, expected, strict=True):
        for column, cell, wanted in zip(COLUMNS, row[1:], wanted_row, strict=True):
            assert (type(cell), cell) == (type(wanted), wanted), (column[:2], cell, wanted)


def test_the_manual_copies_every_cell():
    psql("postgres", "CREATE DATABASE mydb")
    psql("mydb", SCHEMA)
    expected = create_cells()
    with SecureCluster(1) as cluster:
        (node,) = cluster.start().nodes
        node.execute(*TABLES[:-1], "CREATE TABLE parts(other)")
        done = run_manual(node)
        assert done.returncode == 1 and "table public.parts: the SQLite table has no column id" in done.stderr, done
        assert node.rows("SELECT count(*) FROM cells") == [[0]]

        node.execute("DROP TABLE parts", TABLES[-1])
        psql("mydb", "ALTER DATABASE mydb SET timezone = 'Asia/Kolkata'")
        done = run_manual(node)
        assert done.returncode == 0 and done.stdout.endswith("Database restored successfully.\n"), done
        assert "parts: 2 rows\n" in done.stdout, done
        assert re.findall(r"note: the sequence (.*) is at (\d+)", done.stderr) == [("public.tickets", "6")], done
        check_cells(node.dir + "/db.sqlite", expected)
        assert node.rows(f"SELECT * FROM {ODD}") == [[1, "v", "AQ==", 4, 8]]
        assert node.rows("SELECT * FROM a_child") == [[1, 11]]
        added = node.execute(f"INSERT INTO {ODD} DEFAULT VALUES", "INSERT INTO emptied DEFAULT VALUES")
        assert [result["last_insert_id"] for result in added] == [42, 100]

    # Settings of the server that change the dump.
    settings = ["bytea_output = escape", "timezone = 'America/St_Johns'", "datestyle = German"]
    settings += ["standard_conforming_strings = off", "extra_float_digits = -3", "quote_all_identifiers = on"]
    psql("mydb", "".join(f"ALTER DATABASE mydb SET {setting};" for setting in settings))
    with imported(";".join(TABLES), pg_dump("mydb", "--load-via-partition-root")) as (done, path):
        assert done.returncode == 0, done
        check_cells(path, expected)

    # The same cells in tables that the program creates.
    inexact = ("double precision", "numeric", "date")
    types = [f"--type=cells.c{i}=TEXT" for i, c in enumerate(COLUMNS) if c[0] in inexact and c[1] == "TEXT"]
    dumps = [pg_dump("mydb"), pg_dump("mydb", "--inserts", "--on-conflict-do-nothing")]
    psql("mydb", "ALTER DATABASE mydb RESET ALL")
    for dump in [*dumps, like_supabase("mydb")]:
        with imported("", dump, *types) as (done, path):
            assert done.returncode == 0 and b"parts: 2 rows (created)" in done.stdout, done
            check_cells(path, expected)


def like_supabase(database):
    """Its CLI writes one file for the schema, without comments, and one for the data."""
    schema = re.sub(rb"(?m)^--.*\n", b"", pg_dump(database, "--schema-only", "--quote-all-identifiers"))
    schema = re.sub(rb"(?m)^CREATE (TABLE|SEQUENCE) ", rb"\g<0>IF NOT EXISTS ", schema)
    data = pg_dump(database, "--data-only", "--quote-all-identifiers", "--column-inserts", "--rows-per-insert=4")
    return schema + b"RESET ALL;\nSET session_replication_role = replica;\n" + data + b"RESET ALL;\n"


@contextlib.contextmanager
def imported(schema, dump, *options):
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "target.sqlite")
        with contextlib.closing(sqlite3.connect(path)) as db:
            db.executescript("PRAGMA synchronous=OFF;" + schema)
        before = path.read_bytes()
        done = subprocess.run([IMPORT, *options, path], input=dump, capture_output=True, check=False)
        assert done.returncode == 0 or path.read_bytes() == before
        yield done, path


def check_refused(schema, dump, message, *options):
    with imported(schema, dump, *options) as (done, _):
        assert done.returncode == 1 and message in done.stderr.decode(), (schema, message, done.stderr)


def test_the_rows_reach_the_main_file_while_another_program_has_it_open():
    psql("postgres", "CREATE DATABASE opened")
    psql("opened", "CREATE TABLE t(v text); INSERT INTO t VALUES('a')")
    with tempfile.TemporaryDirectory() as folder:
        path, copy = Path(folder, "target.sqlite"), Path(folder, "copy.sqlite")
        with contextlib.closing(sqlite3.connect(path)) as other:
            other.executescript("PRAGMA journal_mode=WAL; CREATE TABLE t(v TEXT); PRAGMA wal_checkpoint(TRUNCATE)")
            subprocess.run([IMPORT, path], input=pg_dump("opened"), capture_output=True, check=True)
            copy.write_bytes(path.read_bytes())
        with contextlib.closing(sqlite3.connect(copy)) as db:
            assert db.execute("SELECT v FROM t").fetchall() == [("a",)]


def test_values_that_would_change_are_refused():
    cases = [
        ("float8", "'NaN'", "REAL", "cannot hold NaN exactly; declare it as TEXT"),
        ("numeric", "0.1234567890123456789", "NUMERIC", "cannot hold 0.1234567890123456789"),
        ("bigint", "9007199254740993", "REAL", "would store 9007199254740993 as"),
        ("text", "'007'", "STRING", "would store '007' as 7"),
        ("json", "'1.0'", "JSON", "would store '1.0' as 1"),
        ("timestamptz", "'infinity'", "TIMESTAMP", "cannot hold infinity"),
        ("integer", "NULL", "INTEGER PRIMARY KEY", "would store None as 1"),
        ("integer", "NULL", "INTEGER NOT NULL ON CONFLICT IGNORE", "NOT NULL constraint failed"),
        ("integer", "5", "INTEGER REFERENCES missing", "refers to a missing row of missing"),
        ("integer[]", "'[0:1]={1,2}'", "TEXT", "first index is not 1"),
    ]
    psql("postgres", "CREATE DATABASE lossy")
    psql("lossy", "".join(f"CREATE TABLE t{i} AS SELECT {c[1]}::{c[0]} AS v;" for i, c in enumerate(cases)))
    dump = pg_dump("lossy")
    for wrong, (_, _, declared, message) in enumerate(cases):
        schema = "".join(f"CREATE TABLE t{i}(v {declared if i == wrong else 'TEXT'});" for i in range(len(cases)))
        # The last case is refused in any column, so it is part of its own dump only.
        part = dump if wrong == len(cases) - 1 else re.sub(rb"\[0:1\]=", b"", dump)
        check_refused(schema, part, message)


def test_dumps_and_tables_that_do_not_fit_are_refused():
    psql("postgres", "CREATE DATABASE small")
    psql(
        "small", "CREATE TABLE t(a text, b text, g text GENERATED ALWAYS AS (a) STORED); INSERT INTO t VALUES('é', 'x')"
    )
    dump, table = pg_dump("small"), "CREATE TABLE t(a TEXT, b TEXT);"
    with imported(table, dump) as (done, _):
        assert (done.returncode, done.stdout) == (0, b"t: 1 row\n"), done
    for end, message in ((b"SET ", "incomplete"), (b"\tx\n", "1 values instead of 2"), (b"\\.\n", "incomplete")):
        check_refused(table, dump[: dump.index(end)], message)
    for option, message in (
        ("--data-only", "does not give the type of column a"),
        ("--schema-only", "no table data"),
        ("--format=custom", "create the dump with"),
        ("--encoding=LATIN1", "encoded in LATIN1"),
    ):
        check_refused(table, pg_dump("small", option), message)
    inserts = pg_dump("small", "--inserts")
    check_refused(table, inserts.replace(b"INSERT", b"pg_dump: a warning\nINSERT"), "other text precedes")
    check_refused(table, inserts.replace(b"'x'", b"'\n'").replace(b"\n", b" \n"), "spaces were added")
    check_refused(table, inserts.replace(b"'x'", b"upper('x')"), "pg_dump does not write the value")
    check_refused(table, inserts.replace(b"VALUES", b"SELECT"), "this INSERT INTO statement is not supported")
    check_refused(table, pg_dump("small", "--inserts", "--data-only"), "does not name the columns")
    check_refused("CREATE TABLE t(a TEXT)", dump, "has no column b")
    check_refused("CREATE TABLE t(a TEXT, b TEXT, g TEXT)", dump, "generated column g")
    check_refused(table + "INSERT INTO t VALUES(1, 2)", dump, "already has rows")
    check_refused(table + "CREATE TRIGGER x AFTER INSERT ON T BEGIN DELETE FROM t; END", dump, "the trigger x")
    psql("small", 'SELECT lo_create(0); CREATE TABLE "T"(a text)')
    check_refused(table, pg_dump("small", "--no-blobs"), "has the same name")
    check_refused(table, pg_dump("small", '--exclude-table="T"'), "large objects")


if __name__ == "__main__":
    run_tests("postgresql", globals())

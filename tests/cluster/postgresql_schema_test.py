#!/usr/bin/env python3
"""The tables that rqlite-pg-import creates accept and refuse what PostgreSQL's do, and the report names the rest."""

import contextlib
import functools
import gzip
import io
import json
import os
import random
import re
import signal
import sqlite3
import subprocess
import sys
import tempfile
from pathlib import Path
from unittest import mock

from harness import Cluster, run_tests, wait_for
from postgresql_test import IMPORT, TOP, check_refused, imported, pg_dump, postgresql, psql

sys.path.insert(0, IMPORT)
from pgimport.cli import import_into
from pgimport.columns import Options
from pgimport.dump import Dump, Refusal
from pgimport.importer import Import
from pgimport.stacks import STACKS

SCHEMA = r"""
CREATE TYPE state AS ENUM ('new', 'it''s', 'done');
CREATE DOMAIN positive AS integer NOT NULL DEFAULT 3 CHECK (VALUE > 0);
CREATE SEQUENCE ids START 40;
CREATE TABLE owners (id integer PRIMARY KEY, mail text);
CREATE UNIQUE INDEX one_mail ON owners (lower(mail) DESC) WHERE id < 100;
CREATE TABLE items (
  id bigint PRIMARY KEY DEFAULT nextval('ids'),
  owner integer REFERENCES owners ON DELETE SET NULL ON UPDATE CASCADE,
  state state DEFAULT 'it''s' CHECK (state <> 'done' OR owner IS NOT NULL),
  amount positive,
  size varchar(5) DEFAULT 's' CHECK (size IN ('s', 'm')),
  code text DEFAULT 'A*\,)' CHECK (code LIKE 'A*_%' AND length(trim(code)) BETWEEN 3 AND 6),
  region char(8) DEFAULT 'north' CHECK (length(region) < 7),
  price numeric(10,2) DEFAULT 5 CHECK (price >= 0),
  shift integer DEFAULT -1 CHECK (shift NOT IN (4, 5) AND -shift % 7 IS DISTINCT FROM -6),
  active boolean DEFAULT true CHECK (CASE WHEN NOT active THEN coalesce(shift, 0) > 0 ELSE true END),
  day date DEFAULT '2024-02-29' CHECK (day > '2000-01-01'),
  tags text[] DEFAULT ARRAY['a', 'b'],
  part numeric(10,2) GENERATED ALWAYS AS (price / amount) STORED,
  UNIQUE (owner, size));
CREATE TABLE stamps (id serial PRIMARY KEY, at timestamptz DEFAULT now(), token uuid DEFAULT gen_random_uuid());
CREATE TABLE parts (id integer PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE parts_low PARTITION OF parts FOR VALUES FROM (0) TO (10);
CREATE TABLE unusual (
  number serial,
  name text CHECK (name ~ '^(?=a)'),
  due date DEFAULT CURRENT_DATE + 1,
  since date CHECK (since + 1 > '2000-01-01'),
  state state CHECK (state > 'new'),
  net numeric CHECK (net + 0.1 = 0.3),
  during int4range, EXCLUDE USING gist (during WITH &&),
  words tsvector GENERATED ALWAYS AS (to_tsvector('simple', name)) STORED);
CREATE INDEX search ON unusual USING gin (words);
CREATE VIEW names AS SELECT name FROM unusual;
INSERT INTO owners VALUES (1, 'Ann'), (2, 'Bob');
INSERT INTO items (owner) VALUES (1), (2), (NULL);
DELETE FROM items WHERE owner IS NULL;
INSERT INTO parts VALUES (1);
INSERT INTO unusual (name, net, due) VALUES ('a', 0.2, NULL);
"""
ASSIGNMENTS = {
    "owner": [9, 2],
    "state": ["other", "done", "new"],
    "amount": [0, 2],
    "size": ["x", "m"],
    "code": ["a*x", "Abx", "A*", "A*xxxxx", "A*x     "],
    "region": ["1234567", "east"],
    "price": [-0.01, 7],
    "active": ["0"],
    "shift": [4, 6, 3],
    "day": ["1999-12-31", "2000-01-02"],
}
WRITES = [
    "INSERT INTO items DEFAULT VALUES",
    *(f"UPDATE items SET {name} = {value!r} WHERE id = 40" for name, values in ASSIGNMENTS.items() for value in values),
    "UPDATE items SET amount = NULL",
    "UPDATE items SET state = 'done'",
    *(f"INSERT INTO owners VALUES {row}" for row in ("(1, 'x')", "(NULL, 'x')", "(3, 'ANN')", "(100, 'ANN')")),
    "UPDATE owners SET id = 7 WHERE id = 1",
    "DELETE FROM owners WHERE id = 2",
    "INSERT INTO parts VALUES (1)",
]
RESULT = "id, owner, state, amount, size, code, region = 'north', price / 2, shift, active, day, part"


@functools.cache
def dump_of(database, script=SCHEMA):
    psql("postgres", f"CREATE DATABASE {database}")
    psql(database, script)
    return pg_dump(database)


@contextlib.contextmanager
def opened(dump, *options, schema=""):
    """The imported database and the report, with one line for each subject of a note."""
    with imported(schema, dump, *options) as (done, path), contextlib.closing(sqlite3.connect(path)) as db:
        assert done.returncode == 0, done
        yield db, re.sub(r"(?m)^note: ([\w.]+(?:, [\w.]+)+)(: .*)", ungrouped, done.stderr.decode())


def ungrouped(note):
    return "\n".join(f"note: {subject}{note[2]}" for subject in note[1].split(", "))


def succeeds(db, sql):
    try:
        db.execute(sql)
    except sqlite3.IntegrityError:
        return False
    return True


def test_new_tables_behave_like_the_originals():
    plain = dump_of("shop")
    psql("shop", "ALTER DATABASE shop SET standard_conforming_strings = off")
    dumps = [
        plain,
        pg_dump("shop", "--quote-all-identifiers", "--clean"),
        b"\xef\xbb\xbf" + plain.replace(b"\n", b"\r\n"),
    ]
    dumps.append(plain.replace(b";\n", b"; \n").replace(b"\n\n", b"\n \n"))
    script = """CREATE FUNCTION succeeds(sql text) RETURNS boolean LANGUAGE plpgsql
        AS 'BEGIN EXECUTE sql; RETURN true; EXCEPTION WHEN others THEN RETURN false; END';"""
    outcomes = psql("shop", script + "".join(f"SELECT succeeds($${sql}$$);" for sql in WRITES)).split()
    rows = json.loads(psql("shop", f"SELECT json_agg(json_build_array({RESULT}) ORDER BY id) FROM items"))
    for dump in dumps:
        with opened(dump) as (db, report):
            assert not re.search("note: (items|owners|stamps|parts).*not carried over", report), report
            db.execute("PRAGMA foreign_keys = ON")
            for sql, outcome in zip(WRITES, outcomes, strict=True):
                assert succeeds(db, sql) == (outcome == b"t"), sql
            assert [list(row) for row in db.execute(f"SELECT {RESULT} FROM items ORDER BY id")] == rows
            assert db.execute("SELECT DISTINCT tags FROM items").fetchall() == [('["a","b"]',)]


def test_the_report_names_each_column_that_differs():
    with opened(dump_of("shop")) as (_, report):
        omitted = set(re.findall(r"note: unusual\.(\w+): .* was not carried over", report))
        assert omitted == {"number", "name", "due", "since", "state", "net", "during", "words"}, report
        for text in ("items.price: arithmetic", "items.region: ", "items.size: ", "view public.names", "index search"):
            assert text in report, (text, report)
        warning = report.partition("WARNING")[2].partition("\n\n")[0]
        assert "stamps.at" in warning and "stamps.token" in warning and "stamps.id" not in warning, report
    with opened(dump_of("shop"), "--for=go") as (_, report):
        assert "WARNING" not in report


def test_notes_are_grouped_and_ordered_by_danger():
    with imported("", dump_of("shop")) as (done, _):
        report = done.stderr.decode()
    notes = ["WARNING", "the generated column", "EXCLUDE", "the default was not", "items.state, unusual.state: sorts"]
    positions = [report.index(note) for note in [*notes, "view public.names", "index search"]]
    assert positions == sorted(positions) and report.count("sorts alphabetically") == 1, report


def test_app_add_chooses_the_settings_for_an_import():
    (manual,) = re.findall(r"```bash\n(.*?)```", (TOP / "docs/migrate/postgresql.md").read_text(), re.DOTALL)
    dump_of("shop")
    with Cluster(1) as cluster:
        Path(cluster.base, "cluster").mkdir()
        Path(cluster.base, "cluster/admin.toml").write_text(f'host = "127.0.0.1"\nport = {cluster.start().any().http}')
        for name, flags, stack, has_option in (
            ("a", "django --compatibility postgresql", "django", True),
            ("b", "jdbc --text-times --time-zone UTC", "spring", True),
            ("c", "jdbc --time-zone UTC", "spring", False),
        ):
            script = manual.replace("django --compatibility postgresql", flags).replace("root mydb", "root shop")
            script = script.replace("--for django --from", f"--for {stack} --from").replace("mydb", name)
            for commands in (script, f"rqlite --profile cluster/admin.toml -e '.app add {name} --for {stack}'"):
                how = {"cwd": cluster.base, "env": postgresql(), "capture_output": True, "text": True}
                done = subprocess.run(["sh", "-c", commands], check=False, **how)
                assert done.returncode == 0 and "was imported" not in done.stderr, done
                assert bool(re.search(r"compatibility\W+postgresql", done.stdout)) == has_option, done


def test_a_foreign_key_does_not_move_to_a_namesake():
    script = """CREATE SCHEMA auth; CREATE TABLE auth.users(id int PRIMARY KEY);
        CREATE TABLE users(id int PRIMARY KEY); CREATE TABLE visits(who int REFERENCES auth.users)"""
    dump_of("namesakes", script)
    with opened(pg_dump("namesakes", "--schema=public")) as (_, report):
        assert "visits.who: the constraint visits_who_fkey was not" in report, report


def test_a_partial_dump_reports_what_it_lacks():
    dump_of(
        "partial",
        """CREATE SEQUENCE ids; CREATE TABLE parent(id int PRIMARY KEY); CREATE TABLE odd(a int, "A" int);
        CREATE TABLE t(id int PRIMARY KEY DEFAULT nextval('ids'), up int REFERENCES parent)""",
    )
    with opened(pg_dump("partial", "--table=t|odd", "--exclude-table-data=odd")) as (_, report):
        for text in ("t.id: the dump lacks the position", "t.up: the constraint", "odd: the table has no rows"):
            assert text in report, (text, report)
    check_refused("", pg_dump("partial"), "duplicate column name: A; create the table yourself")


def test_generated_defaults_are_encoded_like_imported_values():
    table = "CREATE TABLE t(at timestamptz DEFAULT now(), token uuid DEFAULT gen_random_uuid())"
    dump = dump_of("defaults", table)
    with Cluster(1) as cluster:
        (node,) = cluster.start().nodes
        for stack in STACKS:
            with opened(dump, "--for", stack) as (db, _):
                (create,) = db.execute("SELECT sql FROM sqlite_schema").fetchone()
            node.execute("DROP TABLE IF EXISTS t", create, "ALTER TABLE t ADD clock")
            node.execute("INSERT INTO t(clock) VALUES (strftime('%Y-%m-%d %H:%M:%f', 'now'))")
            ((at, token, clock),) = node.rows("SELECT +at, token, clock FROM t")
            with opened(dump.replace(b"\\.", f"{clock}+00\t{token}\n\\.".encode()), "--for", stack) as (db, _):
                assert db.execute("SELECT * FROM t").fetchall() == [(at, token)], stack


def test_defaults_are_rounded_or_reported():
    exact = """numeric(5,2) DEFAULT 1.005; numeric(5,2) DEFAULT -1.005; numeric(5) DEFAULT '2.5'; cents;
        numeric(5,-1) DEFAULT 25; numeric(5,-1) DEFAULT -25; numeric DEFAULT '-1.005'::numeric(5,2);
        numeric(5,1) DEFAULT '-1.045'::numeric(5,2); numeric(40,30) DEFAULT 1.5; numeric(5,2) DEFAULT 2 * 3;
        numeric(5,2) DEFAULT 1.005::float8; numeric(5,2)[] DEFAULT '{1.005,NULL}'; numeric(5,2)[] DEFAULT ARRAY[9.995];
        text DEFAULT 'abc'::varchar(2); varchar(2) DEFAULT 'a   '; time(1) DEFAULT '10:00:00.5'; real DEFAULT 0.1;
        numeric(5,2) DEFAULT NULL""".split(";")
    reported = """numeric(5,2) DEFAULT abs(1.005); numeric(5,-1) DEFAULT 2 * 3; time(0) DEFAULT '10:00:00.5';
        timestamptz(0) DEFAULT now(); timestamptz DEFAULT CURRENT_TIMESTAMP(0); real DEFAULT 0.123456789;
        numeric(5,-1) GENERATED ALWAYS AS (25) STORED""".split(";")
    columns = {f"c{i}": definition for i, definition in enumerate(exact + reported)}
    script = "CREATE DOMAIN cents AS numeric(5,2) DEFAULT 0.125;"
    script += f"CREATE TABLE t({', '.join(map(' '.join, columns.items()))}); INSERT INTO t DEFAULT VALUES"
    with opened(dump_of("rounded", script)) as (db, report):
        db.execute("INSERT INTO t DEFAULT VALUES")
        for name, definition in columns.items():
            original, new = db.execute(f"SELECT {name} FROM t")
            assert definition in reported or new == original, (definition, new, original)
            assert (f"t.{name}: its expression is not rounded" in report) == (definition in reported), definition


def test_values_that_a_stack_cannot_hold_are_reported_or_refused():
    values = "timestamp '1970-01-01 01:00:00.0019' AS at, interval '1 mon' AS term, "
    values += "'a'::char(3) AS code, timestamptz '2024-07-01 10:00Z' AS zoned"
    dump = dump_of("inexact", f"CREATE TABLE t AS SELECT {values}")
    line = dump[: dump.index(b"1 mon")].count(b"\n") + 1
    check_refused("", dump, f"line {line} of the dump: table public.t: column term cannot hold", "--for=django")
    check_refused("", dump, "--time-zone", "--for=jdbc")
    check_refused("", dump, "--type t.typo matches no column", "--type=t.typo=TEXT")
    with opened(dump, "--for=django", "--type=t.term=TEXT", "--time-zone=Europe/Berlin") as (db, _):
        assert db.execute("SELECT term, zoned FROM t").fetchall() == [("1 mon", "2024-07-01 12:00:00")]
    with opened(dump, "--for=jdbc", "--time-zone=Europe/Berlin", schema="CREATE TABLE t(at, term, code, zoned)") as (
        db,
        report,
    ):
        assert db.execute("SELECT at, code FROM t").fetchall() == [(1, "a")]
        assert "t.at: values truncated to milliseconds: 1\n" in report, report


def test_a_type_that_prisma_misreads_is_refused():
    dump = dump_of("prices", "CREATE TABLE t AS SELECT 19.99 AS price")
    check_refused("CREATE TABLE t(price DECIMAL(10,2))", dump, "column price; declare it as plain", "--for=prisma")


def test_decimals_that_python_frameworks_misread_are_refused_or_reported():
    values = "1234567890123456.0 AS whole, 123456789012.3456::numeric(19,4) AS long, 0.123456789012 AS small, "
    values += "19.99::numeric(30,18) AS wide, 19.99::numeric(10,2) AS price"
    dump = dump_of("digits", f"CREATE TABLE t AS SELECT {values}")
    check_refused("", dump, "column whole: Django would round", "--for=django")
    check_refused("", dump, "column long: Django would round", "--for=django", "--type=t.whole=TEXT")
    with opened(dump, "--for=django", "--type=t.whole=TEXT", "--type=t.long=TEXT") as (_, report):
        assert re.findall(r"t\.(\w+): values stored as text", report) == ["long", "whole"], report
    with opened(dump, "--for=sqlalchemy") as (_, report):
        assert re.findall(r"t\.(\w+): values that Numeric reads", report) == ["small", "wide"], report


def test_generated_text_and_uniqueness_that_depend_on_case_are_reported():
    script = """CREATE EXTENSION citext; CREATE DOMAIN mail AS citext;
        CREATE COLLATION folded (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
        CREATE TABLE t(a citext PRIMARY KEY, b mail, c citext, d text COLLATE folded UNIQUE, e citext,
          f text COLLATE "C", UNIQUE (f, b), v text, low text GENERATED ALWAYS AS (lower(v)) STORED);
        CREATE UNIQUE INDEX ON t(c) WHERE e IS NULL; CREATE INDEX ON t(e); CREATE UNIQUE INDEX ON t((e::text))"""
    with opened(dump_of("caseless", script)) as (_, report):
        assert "t.low: all values were computed again" in report, report
        rules = report.partition("no longer enforced:")[2].partition("\n\n")[0]
        assert re.findall(r"t\.(\w): uniqueness", rules) == [*"abcd"], report


def test_money_is_exact_after_the_conversion_of_the_manual():
    (conversion,) = re.findall(r"```sql\n(.*?)```", (TOP / "docs/migrate/postgresql.md").read_text(), re.S)
    with opened(dump_of("bank", "CREATE TABLE accounts AS SELECT 0.30 AS balance;" + conversion)) as (db, report):
        assert db.execute("SELECT balance - 10 - 20 FROM accounts").fetchall() == [(0,)]
        assert "balance" not in report


def test_an_sqlite_with_icu_writes_the_same_file():
    dump = """CREATE TABLE public.users (name text, loud text GENERATED ALWAYS AS (upper(name)) STORED);
COPY public.users (name) FROM stdin;
Émile é
\\N
\\.
CREATE UNIQUE INDEX one_name ON public.users USING btree (lower(name));
-- PostgreSQL database dump complete
"""

    class WithIcu(sqlite3.Connection):
        def __init__(self, *arguments, **options):
            super().__init__(*arguments, **options)
            self.create_function("lower", 1, lambda text: text and text.lower(), deterministic=True)
            self.create_function("upper", 1, lambda text: text and text.upper(), deterministic=True)

    with tempfile.TemporaryDirectory() as folder, Cluster(1) as cluster:
        path = Path(folder, "users.db")
        with mock.patch("sqlite3.connect", functools.partial(sqlite3.connect, factory=WithIcu)):
            import_into(path, Dump(io.BytesIO(dump.encode())), Options(STACKS["django"], None, {}), lambda: None)
        node = cluster.start().leader()
        assert node.json("POST", "/db/load", path.read_bytes()) == {"results": []}  # no index was rebuilt
        assert node.rows("SELECT loud FROM users") == [["ÉMILE é"], [None]]


def test_a_stopped_import_leaves_no_new_file():
    with tempfile.TemporaryDirectory() as folder:
        with subprocess.Popen([IMPORT, "new"], cwd=folder, stdin=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            wait_for(lambda: "new-journal" in os.listdir(folder), "the transaction")
            process.send_signal(signal.SIGTERM)
            assert process.wait(60) == 130 and process.stderr.read().endswith(b"interrupted\nnew was not changed\n")
        assert not os.listdir(folder)


def test_a_failure_names_the_format_and_leaves_no_new_file():
    dump = dump_of("shop")
    wrong = {"compressed": gzip.compress(dump), "UTF-16": dump.decode().encode("utf-16"), "incomplete": dump[:3000]}
    wrong["was edited"] = dump.replace(b"COPY public.items", b"text\nCOPY public.items")
    wrong["spaces were added"] = dump.replace(b"\n", b" \n")
    wrong["pg_restore"] = pg_dump("shop", "-Fc")
    with tempfile.TemporaryDirectory() as folder:
        for message, text in wrong.items():
            done = subprocess.run([IMPORT, "-new"], cwd=folder, input=text, capture_output=True, check=False)
            assert done.returncode == 1 and message in done.stderr.decode() and not os.listdir(folder), done
        subprocess.run([IMPORT, "-new"], cwd=folder, input=dump, capture_output=True, check=True)
        assert os.listdir(folder) == ["-new"]


def test_a_damaged_dump_never_crashes_the_parser():
    words = re.findall(rb"(?:--.*\n)+|\w+|\W", dump_of("shop"))
    for seed in range(int(os.environ.get("RQ_ROUNDS", 200))):
        rng, damaged = random.Random(seed), list(words)
        for _ in range(3):
            at = rng.randrange(len(damaged))
            damaged[at : at + rng.randrange(3)] = rng.choices(words, k=rng.randrange(2))
        dump, options = Dump(b"".join(damaged).splitlines()), Options(rng.choice([*STACKS.values()]), None, {})
        with contextlib.closing(sqlite3.connect(":memory:")) as db, contextlib.suppress(Refusal, sqlite3.Error):
            Import(dump, db, options, Path(tempfile.gettempdir())).run()


if __name__ == "__main__":
    run_tests("postgresql_schema", globals())

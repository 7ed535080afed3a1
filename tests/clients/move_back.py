"""Runs the manual's commands to rqlite++ and back, for each stack. PostgreSQL must then print the same cells."""

import os
import random
import re
import struct
import subprocess
import sys
import textwrap
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "cluster"))
import flows
from harness import COMMIT_SEED
from postgresql_test import COLUMNS, ODD, SCHEMA, TOP, postgresql, psql
from secure_cluster import SecureCluster

STACKS = [
    "--for django --compatibility postgresql",
    "--for django --time-zone Asia/Kolkata",
    "--for sqlalchemy",
    "--for sqlalchemy --compatibility postgresql",
    "--for go --type jsonb=BLOB",
    "--for jdbc --time-zone Europe/Berlin --type uuid=BLOB",
    "--for jdbc --time-zone Europe/Berlin --text-times",
    "--for prisma",
    "",
]
# The cells of the import's test, except those that some stack refuses or writes differently.
CELLS = [(c[0], c[2]) for c in COLUMNS if not re.fullmatch("numeric|json|interval|date|time.*|double.*", c[0])] + [
    ("timestamptz", ["2024-05-01 10:20:30Z", "1969-12-31 23:59:59.123456-08", "9999-01-01 00:00:00.25Z"]),
    ("timestamp", ["2024-10-27 02:30:00.123456"]),
    ("date", ["2024-02-29", "1950-01-01"]),
    ("time", ["00:00", "23:59:59.123456"]),
    ("interval", ["0", "-00:00:00.000001", "200000 days 01:02:03.000007", "-3 days -01:00"]),
    ("numeric", ["0.000000123", "-123456789.012345", "7"]),
    ("float8", ["0", "5e-324", "-1.7976931348623157e308", "Infinity", "-Infinity", "3"]),
    ("jsonb", ["7", "0.1", "null", '"0x1"', '{"é😀": 12345678901234567890.10}']),
    ("bytea[]", [r'{"\\x00ff",NULL,"\\x"}']),
    ("timestamptz[]", ['{"2024-05-01 10:20:30.123456+02",NULL}']),
    ("mood[]", ['{"so; so"}']),
]
TABLES = ["cells", "floats", "parts", "a_child", "emptied", "notes", f'"Other.Schema".{ODD}']
NOTES = """CREATE TABLE notes (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, up int REFERENCES notes,
  "index" varchar(3) CHECK ("index" ~ '^[a-z]'));
  CREATE UNIQUE INDEX ON notes (lower("index")); SELECT nextval('tickets');"""
WRITES = ["""INSERT INTO notes ("index") VALUES ('a'), ('b'), ('c')""", "DELETE FROM notes WHERE id = 3"]


def block(page, language):
    (text,) = re.findall(rf"```{language}\n(.*?)```", (TOP / "docs" / page).read_text(), re.S)
    return textwrap.dedent(text)


def run(node, commands):
    folder = os.path.dirname(node.dir)
    Path(folder, "return.sql").write_text((TOP / "examples/postgresql/return.sql").read_text())
    return subprocess.run(["sh", "-c", commands], cwd=folder, env=postgresql(), capture_output=True, text=True)


def move(node, stack):
    dice = random.Random(COMMIT_SEED)
    script = SCHEMA + NOTES + f"CREATE TABLE cells ({', '.join(f'c{i} {c[0]}' for i, c in enumerate(CELLS))});"
    for i, (_, values) in enumerate(CELLS):
        script += "".join(f"INSERT INTO cells (c{i}) VALUES ($v${value}$v$);" for value in values)
    floats = ",".join(repr(number) for number in struct.unpack("2000d", dice.randbytes(16000))).replace("nan", "0")
    script += f"CREATE TABLE floats AS SELECT unnest('{{{floats}}}'::float8[]);"
    psql("postgres", "SET client_min_messages = error; DROP DATABASE IF EXISTS mydb; CREATE DATABASE mydb")
    has_milliseconds = re.search("jdbc|prisma", stack) and "--text-times" not in stack
    psql("mydb", script.replace(".123456", ".123") if has_milliseconds else script)
    done = run(node, block("migrate/postgresql.md", "sh").replace(STACKS[0], stack))
    assert done.returncode == 0, done.stderr
    node.execute(*WRITES)


def move_back(node, zone="UTC", text_times=False):
    psql("postgres", "SET client_min_messages = error; DROP DATABASE IF EXISTS returned")
    commands = block("migrate/back-to-postgresql.md", "sh").replace("UTC", zone)
    return run(node, commands.replace("=off", "=on") if text_times else commands)


def contents(database):
    script = "".join(f"SELECT to_json(t::text) FROM {table} t ORDER BY t::text;" for table in TABLES)
    script += "SELECT relname, nextval(oid) FROM pg_class WHERE relkind = 'S' ORDER BY 1"
    return psql(database, script).splitlines()


def every_cell_and_sequence_returns():
    for stack in STACKS:
        with SecureCluster(1) as cluster:
            (node,) = cluster.start().nodes
            move(node, stack)
            if "jdbc" in stack:
                node.execute("UPDATE tickets SET next_val = next_val + 1")
            done = move_back(node, *re.findall(r"--time-zone (\S+)", stack), text_times="--text-times" in stack)
        assert done.stdout.endswith("Copied.\n"), (stack, done.stderr)
        psql("mydb", ";".join(WRITES) + ("; SELECT nextval('tickets')" if "jdbc" in stack else ""))
        for returned, original in zip(contents("returned"), contents("mydb"), strict=True):
            assert returned == original, (stack, returned, original)


def what_does_not_fit_fails_the_copy():
    with SecureCluster(1) as cluster:
        (node,) = cluster.start().nodes
        move(node, STACKS[0])
        for change, message in (
            ("""UPDATE notes SET "index" = 'long' WHERE id = 1""", "value too long"),
            ("""UPDATE notes SET "index" = 'a' || char(0) WHERE id = 1""", "invalid byte sequence"),
            ("ALTER TABLE notes ADD extra", "PostgreSQL lacks notes.extra"),
            ("ALTER TABLE a_child DROP part", "no such column: t.part"),
        ):
            node.execute(change)
            done = move_back(node)
            assert done.returncode and message in done.stderr, (change, done.stderr)


if __name__ == "__main__":
    flows.main([], [every_cell_and_sequence_returns, what_does_not_fit_fails_the_copy])

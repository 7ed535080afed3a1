#!/usr/bin/env python3
"""Importing a block of rows at once has the outcome of converting each value and reading each row back."""

import contextlib
import datetime
import io
import json
import os
import random
import sqlite3
import sys
import tempfile
import uuid
from pathlib import Path
from unittest import mock

from harness import COMMIT_SEED, run_tests, wait_for
from postgresql_test import IMPORT

sys.path.insert(0, IMPORT)
from pgimport import cli, progress, rows
from pgimport.stacks import PLAIN, STACKS

END = "\\.\n-- PostgreSQL database dump complete\n"
CHARACTERS = 'ab 019e.-+,:{}"\\/u\n\t\b\x7f\1é\u00a0😀'


def digits(dice, most):
    return "".join(dice.choices("0001234599", k=dice.randint(1, most)))


def text(dice):
    return "".join(dice.choices(CHARACTERS, k=dice.randrange(5)))


def number(dice):
    return dice.choice(["", "-"]) + digits(dice, 10) + dice.choice(["", "." + digits(dice, dice.choice([2, 9]))])


def day(dice):
    return dice.choice(["2024-02-29", "1969-12-31"] * 5 + ["0001-01-01", "9999-12-31", "1500-06-01", "2023-02-29"])


def time(dice):
    return f"{day(dice)} {dice.randrange(24):02}:30:{dice.randrange(6)}0" + dice.choice(["", "." + digits(dice, 6)])


def document(dice):
    value = dice.choice([{text(dice): [text(dice), 1.5, None]}] * 4 + [text(dice), 7])
    return json.dumps(value, ensure_ascii=dice.random() < 0.5, indent=dice.choice([None, 1])).replace("/", "\\/")


TYPES = {
    "text": lambda dice: dice.choice([text, number])(dice),
    "bigint": lambda dice: digits(dice, 19),
    "boolean": lambda dice: dice.choice("tf"),
    "double precision": lambda dice: dice.choice([number(dice)] * 5 + ["NaN", "Infinity", "-0", "1e+20"]),
    **dict.fromkeys(("numeric", "numeric(12,2)", "numeric(30,18)"), number),
    "uuid": lambda dice: str(uuid.UUID(int=dice.getrandbits(dice.choice([3, 128])))),
    "date": day,
    "time without time zone": lambda dice: time(dice)[11:],
    "timestamp without time zone": time,
    "timestamp with time zone": lambda dice: time(dice) + dice.choice(["+00"] * 5 + ["-08", "+05:30", "+00:53:28"]),
    **dict.fromkeys(("json", "jsonb"), document),
    "text[]": lambda dice: "{" + dice.choice(["", "a,é", "a,NULL", '"a b"', "{a},{b}", text(dice)]) + "}",
    "integer[]": lambda dice: dice.choice(["{}", "{1,-2}", "{NULL}"]),
}


def random_case(dice):
    """A dump, the existing table, the stack and the zone. Some values are damaged."""
    kind = dice.choice([*TYPES])
    dump = f"CREATE TABLE public.t (v {kind}, n integer);\nCOPY public.t (v, n) FROM stdin;\n"
    for row in range(dice.randint(1, 4)):
        value = TYPES[kind](dice)
        if dice.random() < 0.1:
            at = dice.randint(0, len(value))
            value = value[:at] + dice.choice(CHARACTERS + "\0") + value[at + dice.randrange(2) :]
        field = value.replace("\\", "\\\\").replace("\n", "\\n").replace("\t", "\\t").replace("\b", "\\b")
        dump += dice.choice([field] * 6 + ["\\N"]) + f"\t{row}" * dice.choice([1] * 60 + [0, 2]) + "\n"
    declared = dice.choice([""] * 6 + ["TEXT", "REAL", "NUMERIC", "BLOB NOT NULL", "INTEGER PRIMARY KEY"])
    zone = dice.choice([None, datetime.timezone.utc, datetime.timezone(datetime.timedelta(hours=2))])
    return dump + END, declared and f"CREATE TABLE t (v {declared}, n)", dice.choice(["", *STACKS]), zone


@mock.patch("tempfile.TemporaryFile", lambda **_: io.BytesIO())  # for speed
def outcome(source, table, stack, zone):
    dump = cli.Dump(io.BytesIO(source.encode()))
    with contextlib.closing(sqlite3.connect(":memory:")) as db:
        db.execute(table)
        work = cli.Import(dump, db, cli.Options(STACKS.get(stack, PLAIN), zone, {}), Path(tempfile.gettempdir()))
        try:
            work.run()
        except cli.Refusal as refusal:
            return dump.line_number, str(refusal)
        return repr(db.execute("SELECT * FROM t").fetchall()), work.report.changes


def test_blocks_equal_single_rows():
    dice = random.Random(COMMIT_SEED)
    cases = [random_case(dice) for _ in range(int(os.environ.get("RQ_ROUNDS", 1000)))]
    with mock.patch.object(rows.Inserter, "_convert", lambda *_: []):
        expected = [outcome(*case) for case in cases]
    for case, wanted in zip(cases, expected, strict=True):
        assert outcome(*case) == wanted, (COMMIT_SEED, case, outcome(*case), wanted)


def test_an_error_in_a_later_block_names_its_line():
    lines = [f"{n:0100}\n" for n in range(5000)]
    lines[4500] = "\\N\n"
    dump = "CREATE TABLE public.t (v text NOT NULL);\nCOPY public.t (v) FROM stdin;\n" + "".join(lines) + END
    with mock.patch.object(rows.Inserter, "_insert_row", None):  # ordinary rows never take the slow path
        for table in ("", "CREATE TABLE t (v TEXT NOT NULL)"):
            assert outcome(dump, table, "", None) == (4503, "table public.t: NOT NULL constraint failed: t.v")


def test_progress_appears_while_the_dump_arrives():
    def lines():
        yield from (b"CREATE TABLE public.t (v text);", b"COPY public.t (v) FROM stdin;", b"a", b"b", b"\\.")
        wait_for(lambda: " s: reading t; 2 rows so far\n" in output.getvalue(), "the progress")
        yield b"-- PostgreSQL database dump complete"

    with tempfile.TemporaryDirectory() as folder, contextlib.redirect_stderr(io.StringIO()) as output:
        with mock.patch.object(progress, "INTERVAL_SECONDS", 0.01):
            cli.import_into(Path(folder, "db"), cli.Dump(lines()), cli.Options(PLAIN, None, {}), lambda: None)


if __name__ == "__main__":
    run_tests("postgresql_blocks", globals())

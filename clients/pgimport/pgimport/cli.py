"""Copies a PostgreSQL dump into an SQLite file, and creates the file and the tables if they are missing.

Each stored value is verified. If one cannot be converted, FILE stays unchanged and the exit code is 1. The output ends
with what was not carried over or will behave differently. The manual (docs/migrate/postgresql.md) describes the
conversions.
"""

import argparse
import contextlib
import datetime
import re
import signal
import sqlite3
import sys
import zoneinfo
from collections.abc import Callable
from pathlib import Path

from . import progress
from .columns import Options
from .dump import Dump, Refusal
from .importer import Import
from .letter_case import use_case_of_server
from .stacks import JDBC_WITH_TEXT_TIMES, PLAIN, STACKS

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)
CACHE_KIB = 256 * 1024  # for unique keys that arrive in random order, and for sorting


def time_zone(name: str) -> datetime.tzinfo:
    try:
        return datetime.timezone.utc if name == "UTC" else zoneinfo.ZoneInfo(name)
    except (zoneinfo.ZoneInfoNotFoundError, ValueError, OSError):
        raise argparse.ArgumentTypeError(f"{name} is not in tzdata; use a name such as Europe/Berlin") from None


def type_choice(text: str) -> tuple[str, str]:
    if not (match := re.fullmatch(r"(.+)=([A-Za-z]\w*(?:\([\d, ]+\))?)", text)):
        raise argparse.ArgumentTypeError(f"{text} is not of the form orders.total=TEXT or uuid=BLOB")
    return match[1], match[2]


def argument_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="rqlite-pg-import",
        usage="pg_dump --encoding=UTF8 --load-via-partition-root DATABASE | %(prog)s [OPTIONS] FILE",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    parser.add_argument("file", metavar="FILE", help="the SQLite file; tables that it already has must be empty")
    parser.add_argument("--for", dest="stack", type=str.lower, choices=STACKS, help="store values as this stack does")
    parser.add_argument(
        "--time-zone",
        type=time_zone,
        metavar="ZONE",
        help="for jdbc, the JVM's time zone; for django, TIME_ZONE if USE_TZ is False",
    )
    parser.add_argument(
        "--text-times",
        action="store_true",
        help="for jdbc with compatibility=postgresql in its URL: store times as text, with their microseconds",
    )
    parser.add_argument(
        "--type",
        type=type_choice,
        action="append",
        default=[],
        metavar="WHAT=TYPE",
        help="in new tables, the SQLite type of a column (orders.total=TEXT) or of a type (uuid=BLOB); repeatable",
    )
    parser.add_argument(
        "--table-checks",
        action="store_true",
        help="write checks with names of your own as table constraints, which a plain ALTER COLUMN keeps",
    )
    parser.add_argument(
        "--compatibility",
        type=str.lower,
        choices=("postgresql", "postgres", "sqlite"),
        default="sqlite",
        metavar="postgresql",
        help="for Python with compatibility=postgresql: indexes and checks know the case of all letters",
    )
    return parser


def parse_arguments() -> tuple[str, Options]:
    parser, words = argument_parser(), sys.argv[1:]
    if len(words) == 1 and not re.fullmatch(
        "-h|--(help|for|time-zone|type|table-checks|compatibility)(=.*)?", words[0]
    ):
        words.insert(0, "--")  # a file's name may begin with a dash
    arguments = parser.parse_args(words)
    if arguments.time_zone and arguments.stack not in ("jdbc", "django"):
        parser.error("--time-zone applies only to --for jdbc and --for django")
    if arguments.text_times and arguments.stack != "jdbc":
        parser.error("--text-times applies only to --for jdbc")
    stack = JDBC_WITH_TEXT_TIMES if arguments.text_times else STACKS.get(arguments.stack, PLAIN)
    return arguments.file, Options(
        stack, arguments.time_zone, dict(arguments.type), arguments.table_checks, arguments.compatibility != "sqlite"
    )


def mark_as_imported(db: sqlite3.Connection, options: Options) -> None:
    """`.app add` chooses settings by the application ID (docs/formats/import-mark.md)."""
    letter = next((name[0] for name, stack in STACKS.items() if stack is options.stack), "n")
    letter = "t" if options.stack is JDBC_WITH_TEXT_TIMES else letter
    mark = b"RQP" + (letter.upper() if options.means_postgresql else letter).encode()
    earlier = db.execute("PRAGMA application_id").fetchone()[0].to_bytes(4, "big", signed=True)
    if earlier.startswith(b"RQP") and earlier.lower() != mark.lower():
        mark = b"RQPn"  # the file now has two encodings
    if earlier.startswith(b"RQP") or not any(earlier):
        db.execute(f"PRAGMA application_id = {int.from_bytes(mark, 'big')}")


def import_into(path: Path, dump: Dump, options: Options, before_commit: Callable[[], object]) -> tuple[Import, bool]:
    """Also returns whether the rows have reached the main file."""
    if sqlite3.sqlite_version_info < (3, 35):
        raise Refusal(f"Python uses SQLite {sqlite3.sqlite_version}; run this program where it has 3.35 or later")
    with contextlib.ExitStack() as on_failure:
        with contextlib.suppress(FileExistsError):
            path.touch(exist_ok=False)
            on_failure.callback(path.unlink)
        with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as db:
            db.execute("PRAGMA foreign_keys = OFF")  # they are checked at the end
            db.execute(f"PRAGMA cache_size = -{CACHE_KIB}")
            use_case_of_server(db)
            db.execute("BEGIN IMMEDIATE")
            work = Import(dump, db, options, path.parent)
            with progress.showing(lambda: work.step):
                work.run()
            mark_as_imported(db, options)
            before_commit()
            db.execute("COMMIT")
            on_failure.pop_all()
            # Only the main file is uploaded, and closing does not empty the WAL while another connection is open.
            with contextlib.suppress(sqlite3.Error):
                return work, not db.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()[0]
    return work, False


def main() -> int:
    path, options = parse_arguments()
    dump = Dump(sys.stdin.buffer)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        work, is_complete = import_into(
            Path(path).resolve(), dump, options, lambda: signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
        )
    except KeyboardInterrupt:
        print(f"rqlite-pg-import: interrupted\n{path} was not changed", file=sys.stderr)
        return 130
    except (Refusal, sqlite3.Error, OSError, OverflowError) as error:
        place = f"line {dump.line_number} of the dump" if dump.line_number else path
        print(f"rqlite-pg-import: {place}: {error}\n{path} was not changed", file=sys.stderr)
        return 1
    for table, count in work.counts.items():
        print(f"{table[-1]}: {count} {'row' if count == 1 else 'rows'}{' (created)' if table in work.created else ''}")
    sys.stdout.flush()
    print(*work.report.lines(), sep="\n", file=sys.stderr)
    if not is_complete:
        print(
            f"rqlite-pg-import: the rows are still in {path}-wal, because another program is reading the "
            "file or the disk is full; correct that before you load the file",
            file=sys.stderr,
        )
    return 0 if is_complete else 1

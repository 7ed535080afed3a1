#!/usr/bin/env python3
"""Copies the rows of a PostgreSQL dump into the empty tables of an SQLite file.

usage: pg_dump --encoding=UTF8 --load-via-partition-root DATABASE | rqlite-pg-import FILE

Each stored value is compared with the dump. If one differs or cannot be converted, FILE stays unchanged and the exit
code is 1. The manual (docs/migrating.md) describes the conversions.
"""

import contextlib
import datetime
import json
import math
import re
import sqlite3
import sys
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

Value = int | float | str | bytes | None
Name = tuple[str, ...]  # qualified, without quotes

PG_DUMP = "create the dump with: pg_dump --encoding=UTF8 --load-via-partition-root DATABASE"
IDENTIFIER = r'"(?:[^"]|"")*"|[\w$]+'
QUALIFIED = rf"(?:(?:{IDENTIFIER})\.)*(?:{IDENTIFIER})"


class Refusal(Exception):
    """The dump cannot be imported exactly. The text says why and what to do."""


class NeedsText(Exception):
    """SQLite can hold this value only as PostgreSQL's text of it."""


# ---- The dump's syntax


class Dump:
    """The statements and COPY rows of pg_dump's plain format."""

    OPENING = re.compile(r"""--|'|"|(?<![\w$])\$\w*\$""")
    ESCAPES = {"b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v", "\\": "\\"}

    def __init__(self, lines: Iterable[bytes]) -> None:
        self.line_number = 0
        self.lines = self._decode(lines)

    def _decode(self, lines: Iterable[bytes]) -> Iterator[str]:
        for line in lines:
            self.line_number += 1
            try:
                yield line.removesuffix(b"\n").decode()
            except UnicodeDecodeError:
                raise Refusal(f"the dump is not UTF-8 text; {PG_DUMP}") from None

    def statements(self) -> Iterator[str]:
        """Keeps indentation, which distinguishes the statements in the body of a rule or function."""
        pending: list[str] = []
        quote, complete = "", False
        for line in self.lines:
            if not pending and (not line or line.startswith(("--", "\\"))):
                complete = complete or line == "-- PostgreSQL database dump complete"
                continue
            complete = False
            pending.append(line)
            quote = self._open_quote(line, quote)
            if not quote and line.endswith(";"):
                yield "\n".join(pending)
                pending = []
        if not complete:
            raise Refusal(f"the dump is incomplete or not in plain format; {PG_DUMP}")

    def _open_quote(self, line: str, quote: str) -> str:
        """The quote that is open after the line. pg_dump doubles quotes in strings, and never escapes them."""
        at = 0
        while True:
            if quote:
                if (end := line.find(quote, at)) < 0:
                    return quote
                at = end + len(quote)
            opening = self.OPENING.search(line, at)
            if not opening or opening[0] == "--":
                return ""
            quote, at = opening[0], opening.end()

    def rows(self) -> Iterator[list[str | None]]:
        """The rows of the COPY statement that was just read."""
        for line in self.lines:
            if line == "\\.":
                return
            yield [None if field == "\\N" else re.sub(r"\\(.?)", self._unescape, field) for field in line.split("\t")]

    def _unescape(self, match: re.Match[str]) -> str:
        if match[1] not in self.ESCAPES:
            raise Refusal(f"pg_dump does not write the escape sequence {match[0]}; {PG_DUMP}")
        return self.ESCAPES[match[1]]


def unquoted(identifier: str) -> str:
    return identifier[1:-1].replace('""', '"') if identifier.startswith('"') else identifier


def names_in(text: str) -> Name:
    return tuple(unquoted(identifier) for identifier in re.findall(IDENTIFIER, text))


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def definitions(text: str) -> Iterator[list[str]]:
    """The tokens of each element of a list that ends with `)`, without anything in nested parentheses."""
    tokens: list[str] = []
    depth = 0
    for token in re.findall(rf"{IDENTIFIER}|'[^']*'|\S", text):
        if depth == 0 and token in (",", ")"):
            yield tokens
            if token == ")":
                return
            tokens = []
        elif token in ("(", ")"):
            depth += 1 if token == "(" else -1
        elif depth == 0 and token != ";":
            tokens.append(token)


@dataclass(frozen=True)
class Type:
    name: str  # without modifiers such as a length; a domain is replaced by its base type
    is_array: bool


# ---- Values

INTEGERS = ("smallint", "integer", "bigint", "oid")
FLOATS = ("real", "double precision")
TIMES = ("date", "timestamp without time zone", "timestamp with time zone")
TIME = re.compile(r"(\d{4}-\d\d-\d\d)(?: (\d\d:\d\d:\d\d)(\.\d+)?([-+][\d:]+)?)?")


def from_numeric(text: str) -> int | float:
    number = Decimal(text)
    if not number.is_finite():
        raise NeedsText
    if number == number.to_integral_value() and -(2**63) <= number < 2**63:
        return int(number)
    if Decimal(repr(float(number))) != number:
        raise NeedsText
    return float(number)


def from_float(text: str) -> float:
    if math.isnan(number := float(text)):
        raise NeedsText  # SQLite would store NULL
    return number


def from_time(text: str) -> str:
    """In UTC and without an offset, like CURRENT_TIMESTAMP, so that times compare correctly as strings."""
    if not (match := TIME.fullmatch(text)):
        raise NeedsText
    day, time, fraction, offset = match.groups()
    if not offset:
        return text
    seconds = sum(int(part) * unit for part, unit in zip(offset[1:].split(":"), (3600, 60, 1), strict=False))
    shift = datetime.timedelta(seconds=seconds if offset[0] == "+" else -seconds)
    try:
        return (datetime.datetime.fromisoformat(f"{day} {time}") - shift).isoformat(" ") + (fraction or "")
    except OverflowError:
        raise NeedsText from None


def from_bytea(text: str) -> bytes:
    if text.startswith("\\x"):
        return bytes.fromhex(text[2:])
    # bytea_output = 'escape'
    return re.sub(rb"\\([0-7]{3}|\\)", lambda m: m[1] if m[1] == b"\\" else bytes([int(m[1], 8)]), text.encode())


def json_element(type_name: str, text: str) -> str:
    if type_name == "boolean":
        return "true" if text == "t" else "false"
    if type_name in ("json", "jsonb") or (type_name in (*INTEGERS, *FLOATS, "numeric") and text[-1].isdigit()):
        return text
    if type_name in TIMES:
        with contextlib.suppress(NeedsText):
            text = from_time(text)
    if type_name == "bytea":
        text = from_bytea(text).hex()
    return json.dumps(text, ensure_ascii=False)


def from_array(type_name: str, text: str) -> str:
    if not text.startswith("{"):
        raise Refusal("JSON cannot hold an array whose first index is not 1; change the column to text in PostgreSQL")
    delimiter = ";" if type_name == "box" else ","
    punctuation = {"{": "[", "}": "]", delimiter: ",", "NULL": "null"}

    def convert(match: re.Match[str]) -> str:
        token = match[0]
        if token.startswith('"'):
            return json_element(type_name, re.sub(r"\\(.)", r"\1", token[1:-1], flags=re.S))
        return punctuation.get(token) or json_element(type_name, token)

    return re.sub(rf'"(?:[^"\\]|\\.)*"|[{{}}{delimiter}]|[^{{}}{delimiter}]+', convert, text, flags=re.S)


def converter(source: Type, is_text_column: bool) -> Callable[[str], Value]:
    if source.is_array:
        return lambda text: from_array(source.name, text)
    if source.name == "bytea":
        return from_bytea
    if source.name in TIMES:
        return from_time
    if source.name == "boolean":
        return lambda text: str(int(text == "t")) if is_text_column else int(text == "t")
    if is_text_column:
        return str
    if source.name in INTEGERS:
        return int
    if source.name in FLOATS:
        return from_float
    if source.name == "numeric":
        return from_numeric
    return str


class Column:
    def __init__(self, name: str, source: Type, declared_type: str) -> None:
        self.name = name
        # https://sqlite.org/datatype3.html#determination_of_column_affinity
        self.is_text = "INT" not in declared_type.upper() and bool(re.search("CHAR|CLOB|TEXT", declared_type.upper()))
        self._convert = converter(source, self.is_text)

    def value(self, text: str | None) -> Value:
        if text is None:
            return None
        try:
            return self._convert(text)
        except NeedsText:
            if self.is_text:
                return text
            raise Refusal(f"column {self.name} cannot hold {text:.60} exactly; declare it as TEXT") from None
        except Refusal as refusal:
            raise Refusal(f"column {self.name}: {refusal}") from None
        except (ValueError, ArithmeticError):
            raise Refusal(f"column {self.name} has the malformed value {text!r:.60}; {PG_DUMP}") from None


# ---- The import


class Import:
    TYPE_ENDS = ("COLLATE", "CONSTRAINT", "DEFAULT", "GENERATED", "NOT", "NULL")

    def __init__(self, dump: Dump, db: sqlite3.Connection) -> None:
        self.dump, self.db = dump, db
        self.domains: dict[str, Type] = {}
        self.tables: dict[Name, dict[str, Type]] = {}
        self.owners: dict[Name, tuple[Name, str]] = {}  # the table and column of each sequence
        self.counts: dict[Name, int] = {}  # rows by table
        self.notes: list[str] = []

    def run(self) -> None:
        handlers: dict[str, Callable[..., None]] = {
            r"SET client_encoding = '(?!UTF8')(.*)';": self.refuse_encoding,
            rf"CREATE DOMAIN ({QUALIFIED}) AS (.*)": self.define_domain,
            rf"CREATE (?:UNLOGGED |FOREIGN )?TABLE ({QUALIFIED}) \((.*)": self.define_table,
            rf"ALTER SEQUENCE ({QUALIFIED}) OWNED BY ({QUALIFIED})\.({IDENTIFIER});": self.define_owner,
            rf"ALTER TABLE (?:ONLY )?({QUALIFIED}) ALTER COLUMN ({IDENTIFIER}) ADD GENERATED [A-Z ]+ \("
            rf"\s*SEQUENCE NAME ({QUALIFIED})\s.*": lambda table, column, name: self.define_owner(name, table, column),
            rf"COPY ({QUALIFIED}) \((.*)\) FROM stdin;": self.copy,
            r"SELECT pg_catalog\.setval\('(.*)', (-?\d+), (true|false)\);": self.set_sequence,
            r"(COPY|INSERT INTO|SELECT pg_catalog\.lo_\w+).*": self.refuse_data,
        }
        for statement in self.dump.statements():
            for pattern, handler in handlers.items():
                if match := re.fullmatch(pattern, statement, re.S):
                    handler(*match.groups())
                    break
        self.check_result()

    def refuse_encoding(self, encoding: str) -> None:
        raise Refusal(f"the dump is encoded in {encoding}; {PG_DUMP}")

    def refuse_data(self, start: str) -> None:
        if start.startswith("SELECT"):
            raise Refusal("large objects are not supported; copy them into a bytea column and use pg_dump --no-blobs")
        raise Refusal(f"this {start} statement is not supported; {PG_DUMP}")

    def type_of(self, tokens: list[str]) -> Type:
        end = next((i for i, token in enumerate(tokens) if token in self.TYPE_ENDS), len(tokens))
        name = " ".join(unquoted(token) for token in tokens[:end] if token not in ("[", "]"))
        base, is_array = self.domains.get(name, Type(name, False)), "[" in tokens[:end]
        if base.is_array and is_array:
            return Type("text", True)  # the elements are array literals
        return Type(base.name, base.is_array or is_array)

    def define_domain(self, name: str, definition: str) -> None:
        self.domains[" . ".join(names_in(name))] = self.type_of(next(definitions(definition + ")")))

    def define_table(self, name: str, body: str) -> None:
        columns = (tokens for tokens in definitions(body) if tokens and tokens[0] != "CONSTRAINT")
        self.tables[names_in(name)] = {unquoted(tokens[0]): self.type_of(tokens[1:]) for tokens in columns}

    def define_owner(self, sequence: str, table: str, column: str) -> None:
        self.owners[names_in(sequence)] = (names_in(table), unquoted(column))

    def check_target(self, table: Name) -> None:
        if not self.db.execute("SELECT 1 FROM pragma_table_xinfo(?)", table[-1:]).fetchone():
            raise Refusal("the SQLite file has no such table; create it, or omit it with pg_dump --exclude-table")
        for other in self.counts:
            if other[-1].encode().lower() == table[-1].encode().lower():
                raise Refusal(f"{'.'.join(other)} has the same name in SQLite; rename or exclude one of them")
        if self.db.execute(f"SELECT 1 FROM {quoted(table[-1])}").fetchone():
            raise Refusal("the table already has rows in the SQLite file; delete them first")
        triggers = "SELECT name FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE"
        if trigger := self.db.execute(triggers, table[-1:]).fetchone():
            raise Refusal(f"the trigger {trigger[0]} could change the data; create it after the import")

    def columns_of(self, table: Name, names: Name) -> list[Column]:
        def target(name: str) -> tuple[str, int] | None:
            query = "SELECT type, hidden FROM pragma_table_xinfo(?) WHERE name = ? COLLATE NOCASE"
            found = self.db.execute(query, (table[-1], name)).fetchone()
            return (found[0], found[1]) if found else None

        types = self.tables.get(table, {})
        for name in types.keys() - names:
            if (found := target(name)) and not found[1]:
                raise Refusal(f"the dump has no values for the generated column {name}; declare it as generated")
        columns = []
        for name in names:
            if not types.get(name, Type("", False)).name:
                raise Refusal(
                    f"the dump does not give the type of column {name}; --data-only, INHERITS and typed tables "
                    "are not supported"
                )
            if not (found := target(name)):
                raise Refusal(f"the SQLite table has no column {name}; add it")
            columns.append(Column(name, types[name], found[0]))
        return columns

    def copy(self, table_name: str, column_names: str) -> None:
        table = names_in(table_name)
        try:
            if table not in self.counts:  # each partition has its own COPY
                self.check_target(table)
                self.counts[table] = 0
            self.insert_rows(table, self.columns_of(table, names_in(column_names)))
        except (Refusal, sqlite3.Error) as error:
            raise Refusal(f"table {table_name}: {error}") from None

    def insert_rows(self, table: Name, columns: list[Column]) -> None:
        names = ",".join(quoted(column.name) for column in columns)
        insert = f"INSERT OR ABORT INTO {quoted(table[-1])}({names}) VALUES({','.join('?' * len(columns))})"
        insert += f" RETURNING {names}"
        for row in self.dump.rows():
            if len(row) != len(columns):
                raise Refusal(f"the row has {len(row)} values instead of {len(columns)}; the dump is incomplete")
            values = tuple(column.value(text) for column, text in zip(columns, row, strict=True))
            (stored,) = self.db.execute(insert, values).fetchall()
            for column, value, kept in zip(columns, values, stored, strict=True):
                if kept != value:
                    advice = "it cannot be an INTEGER PRIMARY KEY" if value is None else "declare it as TEXT"
                    raise Refusal(f"column {column.name} would store {value!r:.60} as {kept!r:.60}; {advice}")
            self.counts[table] += 1

    def set_sequence(self, literal: str, number: str, is_called: str) -> None:
        sequence, last = literal.replace("''", "'"), int(number) - (is_called == "false")
        table, column = self.owners.get(names_in(sequence), ((), ""))
        if table in self.counts and self.is_autoincrement(table[-1], column):
            update = "UPDATE sqlite_sequence SET seq = max(seq, ?) WHERE name = ? COLLATE NOCASE"
            self.db.execute(update, (last, table[-1]))
        else:
            self.notes.append(f"the sequence {sequence} is at {last}, but has no AUTOINCREMENT column to continue it")

    def is_autoincrement(self, table: str, column: str) -> bool:
        """If so, the table has a row in sqlite_sequence afterward."""
        is_key = "SELECT 1 FROM pragma_table_info(?) WHERE pk AND name = ? COLLATE NOCASE"
        has_sequences = "SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'"
        if not self.db.execute(is_key, (table, column)).fetchone() or not self.db.execute(has_sequences).fetchone():
            return False
        # An INSERT creates that row even if it inserts nothing.
        self.db.execute(f"INSERT INTO {quoted(table)}({quoted(column)}) SELECT 1 WHERE 0")
        return bool(self.db.execute("SELECT 1 FROM sqlite_sequence WHERE name = ? COLLATE NOCASE", (table,)).fetchone())

    def check_result(self) -> None:
        if not self.counts:
            raise Refusal(f"the dump contains no table data; {PG_DUMP}")
        for table in self.counts:
            if found := self.db.execute("SELECT parent FROM pragma_foreign_key_check(?)", table[-1:]).fetchone():
                raise Refusal(f"a row of {table[-1]} refers to a missing row of {found[0]}; correct the foreign key")


def main() -> int:
    if sys.argv[1:] in (["-h"], ["--help"]):
        print(__doc__, end="")
        return 0
    if len(sys.argv) != 2:
        print(__doc__, end="", file=sys.stderr)
        return 2
    path, dump = sys.argv[1], Dump(sys.stdin.buffer)
    try:
        if sqlite3.sqlite_version_info < (3, 35):
            raise Refusal(f"Python uses SQLite {sqlite3.sqlite_version}; run this program where it has 3.35 or later")
        uri = Path(path).absolute().as_uri() + "?mode=rw"
        with contextlib.closing(sqlite3.connect(uri, uri=True, isolation_level=None)) as db:
            db.execute("PRAGMA foreign_keys = OFF")  # they are checked at the end
            db.execute("BEGIN IMMEDIATE")
            work = Import(dump, db)
            work.run()
            db.execute("COMMIT")
            # Only the main file is uploaded, and closing does not empty the WAL while another connection is open.
            if db.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()[0]:
                print(
                    f"rqlite-pg-import: the rows are still in {path}-wal, because another program is reading the "
                    "file; close that program before you load the file",
                    file=sys.stderr,
                )
                return 1
    except (Refusal, sqlite3.Error) as error:
        place = f"line {dump.line_number} of the dump" if dump.line_number else path
        print(f"rqlite-pg-import: {place}: {error}\n{path} was not changed", file=sys.stderr)
        return 1
    for table, count in work.counts.items():
        print(f"{table[-1]}: {count} {'row' if count == 1 else 'rows'}")
    for note in work.notes:
        print(f"note: {note}", file=sys.stderr)
    return 0


if __name__ == "__main__":
    sys.exit(main())

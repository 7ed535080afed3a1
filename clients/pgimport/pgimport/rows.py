"""Inserts rows into an empty table, and verifies that SQLite has stored each value as it was given."""

import re
import sqlite3
from collections.abc import Sequence

from . import bulk
from .catalog import Table
from .columns import Column, Options
from .dump import NULL, Refusal, unescaped
from .syntax import Name, quoted
from .values import Value

LOOKS_NUMERIC = re.compile(r"\0\s*[-+]?[\d.]+(?:[eE][-+]?\d*)?\s*\0")


def check_target(db: sqlite3.Connection, table: str) -> None:
    if db.execute(f"SELECT 1 FROM {quoted(table)}").fetchone():
        raise Refusal("the table already has rows in the SQLite file; delete them first")
    triggers = "SELECT name FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE"
    if trigger := db.execute(triggers, (table,)).fetchone():
        raise Refusal(f"the trigger {trigger[0]} could change the data; create it after the import")


def check_types(table: Table, names: Name) -> None:
    if not names:
        raise Refusal("the dump does not name the columns; --data-only, INHERITS and typed tables are not supported")
    for name in names:
        if name not in table.columns or not table.columns[name].type.name:
            raise Refusal(
                f"the dump does not give the type of column {name}; --data-only, INHERITS and typed tables "
                "are not supported"
            )


def columns_of(db: sqlite3.Connection, table: Table, names: Name, options: Options) -> list[Column]:
    query = "SELECT type, hidden FROM pragma_table_xinfo(?) WHERE name = ? COLLATE NOCASE"
    for name in table.columns.keys() - names:
        if (found := db.execute(query, (table.name[-1], name)).fetchone()) and not found[1]:
            raise Refusal(f"the dump has no values for the generated column {name}; declare it as generated")
    columns = []
    for name in names:
        if not (found := db.execute(query, (table.name[-1], name)).fetchone()):
            raise Refusal(f"the SQLite table has no column {name}; add it")
        columns.append(Column(name, table.columns[name].type, found[0], options))
    return columns


def is_stored_unchanged(values: Sequence[Value], column: Column, may_be_rowid: bool) -> bool:
    """Whether the column's affinity certainly converts none of the values to a different one."""
    types = set(map(type, values))
    if column.destination.is_text:
        return not types & {int, float}
    if may_be_rowid and type(None) in types:
        return False
    if int in types and re.search("REAL|FLOA|DOUB", column.destination.declared):
        if any(isinstance(value, int) and abs(value) > 2**53 for value in values):
            return False
    texts = [value for value in values if isinstance(value, str)] if str in types else []
    return not LOOKS_NUMERIC.search("\0".join(["", *texts, ""]))


class Inserter:
    """Inserts a block at once if that is certain to be exact. Otherwise it reads each row back."""

    def __init__(self, db: sqlite3.Connection, table: str, columns: list[Column]) -> None:
        self.db, self.columns = db, columns
        self.position = 0  # after an error, the index of its row in the block
        self._names = quoted(*(column.name for column in columns))
        self._sql = f"INSERT OR ABORT INTO {quoted(table)}({self._names}) VALUES({','.join('?' * len(columns))})"
        self._keys = {
            name.lower() for (name,) in db.execute("SELECT name FROM pragma_table_info(?) WHERE pk", (table,))
        }

    def insert(self, lines: list[str]) -> None:
        changes = [dict(column.destination.changes) for column in self.columns]
        if values := self._convert(lines):
            rows = zip(*values, strict=True)
            try:
                self.db.executemany(self._sql, rows)
            finally:
                self.position = len(lines) - len(list(rows)) - 1
            return
        for column, counted in zip(self.columns, changes, strict=True):
            column.destination.changes = counted
        for position, line in enumerate(lines):
            self.position = position
            self._insert_row(line.split("\t"))

    def _convert(self, lines: list[str]) -> list[Sequence[Value]]:
        """The values of each column, or nothing if a row is in doubt."""
        text, step = "\t\n\t".join(lines) + "\t\n", len(self.columns) + 1
        fields = text.split("\t")
        if "\0" in text or len(fields) != len(lines) * step or set(fields[step - 1 :: step]) != {"\n"}:
            return []
        converted = []
        for i, column in enumerate(self.columns):
            try:
                converted.append(bulk.convert(fields[i::step], column))
            except Refusal:
                return []
            if not is_stored_unchanged(converted[-1], column, column.name.lower() in self._keys):
                return []
        return converted

    def _insert_row(self, fields: list[str]) -> None:
        texts = [None if field == NULL else unescaped(field) for field in fields]
        if len(texts) != len(self.columns):
            raise Refusal(f"the row has {len(texts)} values instead of {len(self.columns)}; the dump is incomplete")
        values = tuple(column.value(text) for column, text in zip(self.columns, texts, strict=True))
        (stored,) = self.db.execute(f"{self._sql} RETURNING {self._names}", values).fetchall()
        for column, value, kept in zip(self.columns, values, stored, strict=True):
            if kept != value:
                advice = "it cannot be an INTEGER PRIMARY KEY" if value is None else "declare it as TEXT"
                raise Refusal(f"column {column.name} would store {value!r:.60} as {kept!r:.60}; {advice}")


def check_foreign_keys(db: sqlite3.Connection, table: str) -> None:
    if found := db.execute("SELECT parent FROM pragma_foreign_key_check(?)", (table,)).fetchone():
        raise Refusal(f"a row of {table} refers to a missing row of {found[0]}; correct the foreign key")

"""Inserts rows into an empty table, and verifies that SQLite has stored each value as it was given."""

import sqlite3
from collections.abc import Iterable

from .catalog import Table
from .columns import Column, Options
from .dump import Refusal
from .syntax import Name, quoted


def check_target(db: sqlite3.Connection, table: str) -> None:
    if db.execute(f"SELECT 1 FROM {quoted(table)}").fetchone():
        raise Refusal("the table already has rows in the SQLite file; delete them first")
    triggers = "SELECT name FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE"
    if trigger := db.execute(triggers, (table,)).fetchone():
        raise Refusal(f"the trigger {trigger[0]} could change the data; create it after the import")


def check_types(table: Table, names: Name) -> None:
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


def insert(db: sqlite3.Connection, table: str, columns: list[Column], rows: Iterable[list[str | None]]) -> int:
    """Returns the number of rows."""
    names = quoted(*(column.name for column in columns))
    sql = f"INSERT OR ABORT INTO {quoted(table)}({names}) VALUES({','.join('?' * len(columns))}) RETURNING {names}"
    count = 0
    for row in rows:
        if len(row) != len(columns):
            raise Refusal(f"the row has {len(row)} values instead of {len(columns)}; the dump is incomplete")
        values = tuple(column.value(text) for column, text in zip(columns, row, strict=True))
        (stored,) = db.execute(sql, values).fetchall()
        for column, value, kept in zip(columns, values, stored, strict=True):
            if kept != value:
                advice = "it cannot be an INTEGER PRIMARY KEY" if value is None else "declare it as TEXT"
                raise Refusal(f"column {column.name} would store {value!r:.60} as {kept!r:.60}; {advice}")
        count += 1
    return count


def check_foreign_keys(db: sqlite3.Connection, table: str) -> None:
    if found := db.execute("SELECT parent FROM pragma_foreign_key_check(?)", (table,)).fetchone():
        raise Refusal(f"a row of {table} refers to a missing row of {found[0]}; correct the foreign key")

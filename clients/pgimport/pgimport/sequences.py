"""Continues each sequence in the AUTOINCREMENT columns that use it, or in the table that Hibernate uses instead."""

import sqlite3
from collections import defaultdict

from .catalog import Catalog, Table
from .report import Danger, Report
from .syntax import Name, quoted
from .tables import exists


def continue_sequences(db: sqlite3.Connection, catalog: Catalog, tables: list[Table], report: Report) -> None:
    users: dict[Name, list[tuple[Table, str]]] = defaultdict(list)
    for table in tables:
        for column, attribute in table.columns.items():
            if attribute.sequence and catalog.sequences[attribute.sequence].position is None:
                report.add(
                    Danger.WRITES,
                    table,
                    column,
                    "the dump lacks the position of its sequence, so deleted IDs may be reused",
                )
            for name in {attribute.sequence, attribute.owned_sequence}:
                users[name].append((table, column))
    for name, sequence in catalog.sequences.items():
        if sequence.position is None:
            continue
        last, title = sequence.position - (not sequence.is_called), f"the sequence {'.'.join(name)}"
        continued = False
        for table, column in users[name]:
            if not set_autoincrement(db, table.name[-1], column, last):
                report.add(
                    Danger.WRITES, table, column, f"{title} does not continue; only an AUTOINCREMENT key can do that"
                )
                continue
            continued = True
            if sequence.increment != 1:
                report.add(Danger.WRITES, table, column, f"new values increase by 1 instead of {sequence.increment}")
            if len(users[name]) > 1:
                report.add(
                    Danger.WRITES,
                    table,
                    column,
                    f"{title} is no longer shared, so other tables will get the same values",
                )
        if report.stack.has_sequence_tables and (not continued or exists(db, name[-1])):
            if set_sequence_table(db, name[-1], sequence.position + sequence.increment * sequence.is_called):
                report.remark(Danger.MINOR, f"{title} continues in {name[-1]}.next_val, where Hibernate expects it")
                continued = True
        if not continued:
            report.remark(Danger.WRITES, f"{title} is at {last}, but has no AUTOINCREMENT column to continue it")


def column_names(db: sqlite3.Connection, table: str) -> list[str]:
    return [name for (name,) in db.execute("SELECT name FROM pragma_table_info(?)", (table,))]


def set_autoincrement(db: sqlite3.Connection, table: str, column: str, last: int) -> bool:
    is_key = "SELECT 1 FROM pragma_table_info(?) WHERE pk AND name = ? COLLATE NOCASE"
    if not db.execute(is_key, (table, column)).fetchone() or not exists(db, "sqlite_sequence"):
        return False
    # An INSERT creates the row of sqlite_sequence even if it inserts nothing. It names every column, because a default
    # may call a function that only the server has.
    names = quoted(*column_names(db, table))
    db.execute(f"INSERT INTO {quoted(table)}({names}) SELECT {names} FROM {quoted(table)} WHERE 0")
    update = "UPDATE sqlite_sequence SET seq = max(seq, ?) WHERE name = ? COLLATE NOCASE"
    return db.execute(update, (last, table)).rowcount > 0


def set_sequence_table(db: sqlite3.Connection, table: str, following: int) -> bool:
    if not exists(db, table):
        db.execute(f"CREATE TABLE {quoted(table)} (next_val BIGINT)")
    if column_names(db, table) != ["next_val"]:
        return False
    if not db.execute(f"UPDATE {quoted(table)} SET next_val = ?", (following,)).rowcount:
        db.execute(f"INSERT INTO {quoted(table)} VALUES (?)", (following,))
    return True

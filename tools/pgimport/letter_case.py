"""Gives Python's SQLite the text functions of the server's.

SQLite with ICU, as from conda-forge, changes the case of all letters, and the server only that of ASCII letters.
Indexes and generated columns that were computed with the former would be wrong for the server.
"""

import sqlite3
import string
from collections.abc import Callable, Mapping

Value = str | bytes | int | float | None

CASES = {
    "lower": str.maketrans(string.ascii_uppercase, string.ascii_lowercase),
    "upper": str.maketrans(string.ascii_lowercase, string.ascii_uppercase),
}


def case_function(db: sqlite3.Connection, table: Mapping[int, int | None]) -> Callable[[Value], str | None]:
    def convert(value: Value) -> str | None:
        text: str | None = (
            value if isinstance(value, str) else db.execute("SELECT CAST(? AS TEXT)", (value,)).fetchone()[0]
        )
        return text and text.translate(table)

    return convert


def use_ascii_case(db: sqlite3.Connection) -> None:
    db.execute("PRAGMA case_sensitive_like = OFF")  # which installs the built-in LIKE again
    for name, table in CASES.items():
        if db.execute(f"SELECT {name}('Éé') <> 'Éé'").fetchone()[0]:
            db.create_function(name, 1, case_function(db, table), deterministic=True)

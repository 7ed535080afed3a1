"""Gives Python's SQLite the text functions of the server's.

SQLite with ICU, as from conda-forge, changes the case of all letters, and the server only that of ASCII letters.
Indexes and generated columns that were computed with the former would be wrong for the server.
"""

import sqlite3
import string
from collections.abc import Callable, Mapping

from .case_tables import TO_LOWER, TO_UPPER

Value = str | bytes | int | float | None

LOWER, UPPER = (
    {code: code + offset for first, last, step, offset in runs for code in range(first, last + 1, step)}
    for runs in (TO_LOWER, TO_UPPER)
)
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


def use_case_of_server(db: sqlite3.Connection) -> None:
    db.create_function("unicode_lower", 1, case_function(db, LOWER), deterministic=True)
    db.create_function("unicode_upper", 1, case_function(db, UPPER), deterministic=True)
    db.execute("PRAGMA case_sensitive_like = OFF")  # which installs the built-in LIKE again
    for name, table in CASES.items():
        if db.execute(f"SELECT {name}('Éé') <> 'Éé'").fetchone()[0]:
            db.create_function(name, 1, case_function(db, table), deterministic=True)

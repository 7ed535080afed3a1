"""The closing list of what was not carried over or will behave differently."""

from collections import Counter
from collections.abc import Iterator

from .catalog import Catalog, Table
from .stacks import JSON, PLAIN, STACKS, TEMPORAL, Stack
from .values import FLOATS, INTEGERS

DEPENDS_ON_STACK = (*TEMPORAL, *JSON, "uuid", "interval", "array", "real")
OPAQUE = "is PostgreSQL's text of the value, and is compared as text"
CAUTIONS = {
    **dict.fromkeys((*INTEGERS, *FLOATS, *TEMPORAL, "boolean", "bytea", "text", "varchar", "uuid"), ""),
    **dict.fromkeys(JSON, "is compared as text, so the order of keys matters"),
    "numeric": "arithmetic is not decimal: sums are inexact, 5.00 / 2 can be 2, and new values are not rounded; "
    "store money as integer cents",
    "money": "is text with a currency symbol, so arithmetic gives wrong results; store money as integer cents",
    "char": "new values are not padded, and only COLLATE RTRIM ignores trailing spaces",
    "citext": "only COLLATE NOCASE ignores case, and only that of ASCII letters",
    "enum": "sorts alphabetically, not in the order of the enum",
    "array": "is a JSON array; use json_each() instead of array operators",
}


class Report:
    def __init__(self, stack: Stack) -> None:
        self.stack = stack
        self.general = {
            "in all tables, NULL sorts first, text sorts by bytes, and LIKE ignores the case of ASCII letters"
        }
        self.changes: Counter[tuple[str, str]] = Counter()  # by column and kind of change
        self._notes: set[tuple[str, str]] = set()
        self._at_risk: list[str] = []

    def add(self, table: Table, column: str, note: str) -> None:
        self._notes.add((table.name[-1] + (f".{column}" if column else ""), note))

    def describe_columns(self, table: Table) -> None:
        for name, column in table.columns.items():
            kind = column.type.kind
            if caution := self.stack.cautions.get(kind, CAUTIONS.get(kind, OPAQUE)):
                self.add(table, name, caution)
            if kind in ("varchar", "char") and column.type.modifiers:
                self.add(table, name, f"the type does not limit the length to {column.type.modifiers[0]}")
            if column.collation:
                self.add(table, name, f"the collation {column.collation} was not carried over")
            if self.stack is PLAIN and kind in DEPENDS_ON_STACK:
                self._at_risk.append(f"{table.name[-1]}.{name} ({kind})")

    def describe_other_objects(self, catalog: Catalog) -> None:
        self.general.update(f"the {kind} {'.'.join(name)} was not carried over" for kind, name in catalog.other_objects)

    def lines(self) -> Iterator[str]:
        changes = {(column, f"values {change}: {count}") for (column, change), count in self.changes.items()}
        yield from (f"note: {subject}: {note}" for subject, note in sorted(self._notes | changes))
        yield from (f"note: {note}" for note in sorted(self.general))
        if self._at_risk:
            yield "\nWARNING: without --for, your driver may misread these columns, or not find rows by them:"
            yield from (f"  {column}" for column in self._at_risk)
            yield f"If your application uses one of these stacks, import again with --for {'|'.join(STACKS)}."

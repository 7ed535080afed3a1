"""The closing list of what was not carried over or will behave differently, with the greatest danger first."""

import enum
from collections import Counter, defaultdict
from collections.abc import Iterator

from .catalog import Catalog, Table
from .columns import Options
from .stacks import DJANGO, INEXACT, JSON, PLAIN, STACKS, TEMPORAL
from .values import FLOATS, INTEGERS

DEPENDS_ON_STACK = (*TEMPORAL, *JSON, "uuid", "interval", "array", "real")
OPAQUE = "is PostgreSQL's text of the value, and is compared as text"
CAUTIONS = {
    **dict.fromkeys((*INTEGERS, *FLOATS, *TEMPORAL, "boolean", "bytea", "text", "varchar", "uuid"), ""),
    **dict.fromkeys(JSON, "is compared as text, so the order of keys matters"),
    "numeric": INEXACT,
    "money": "is text with a currency symbol, so arithmetic gives wrong results; store money as integer cents",
    "char": "new values are not padded, and only COLLATE RTRIM ignores trailing spaces",
    "citext": "only COLLATE NOCASE ignores case, and only that of ASCII letters",
    "enum": "sorts alphabetically, not in the order of the enum",
    "array": "is a JSON array; use json_each() instead of array operators",
}
# For Django and SQLAlchemy with compatibility=postgresql.
DIALECT_CAUTIONS = {
    "timestamptz": "",
    "interval": "",
    "enum": "sorts alphabetically in raw SQL, not in the order of the enum",
    "array": "is a JSON array, and most array operators cause an error",
}


class Danger(enum.Enum):
    """In descending order. What goes wrong silently precedes what causes an error."""

    DATA = "Data that was changed or left out"
    RULES = "Rules that are no longer enforced"
    WRITES = "Writes that behave differently"
    RESULTS = "Queries that can give other results"
    MISSING = "Objects whose use causes an error"
    MINOR = "Speed and other details"


OBJECT_DANGERS = {
    **dict.fromkeys(("policy", "trigger", "constraint trigger", "rule", "domain constraint"), Danger.RULES),
    **dict.fromkeys(("event trigger", "publication", "subscription"), Danger.WRITES),
}


class Report:
    def __init__(self, options: Options) -> None:
        self.options, self.stack = options, options.stack
        self.changes: Counter[tuple[str, str]] = Counter()  # by column and kind of change
        self._notes: dict[tuple[Danger, str], set[str]] = defaultdict(set)  # the subjects of each note
        self._at_risk: list[str] = []
        has_dialect = options.means_postgresql and bool(self.stack.settings)
        self._cautions = CAUTIONS | self.stack.cautions | (DIALECT_CAUTIONS if has_dialect else {})
        if self.stack is DJANGO:  # which does not know that a column is an enum
            self._cautions["enum"] = CAUTIONS["enum"]
        scope = "in raw SQL" if has_dialect else "in all tables"
        self.remark(Danger.RESULTS, "in all tables, text sorts by bytes")
        self.remark(Danger.RESULTS, f"{scope}, NULL sorts first, and LIKE ignores the case of ASCII letters")

    def add(self, danger: Danger, table: Table, column: str, note: str) -> None:
        self._notes[danger, note].add(table.name[-1] + (f".{column}" if column else ""))

    def remark(self, danger: Danger, note: str) -> None:
        """A note that is not about a table."""
        self._notes[danger, note] = set()

    def describe_columns(self, table: Table, is_new: bool) -> None:
        for name, column in table.columns.items():
            kind = column.type.kind
            if caution := self._cautions.get(kind, OPAQUE):
                self.add(Danger.RESULTS, table, name, caution)
            if column.type.length and not (is_new and self.options.follows_sqlalchemy_dialect):
                self.add(Danger.WRITES, table, name, "the type does not limit the length")
            if column.collation:
                self.add(Danger.RESULTS, table, name, f"the collation {column.collation} was not carried over")
            if self.stack is PLAIN and kind in DEPENDS_ON_STACK:
                self._at_risk.append(f"{table.name[-1]}.{name} ({kind})")

    def describe_other_objects(self, catalog: Catalog) -> None:
        for kind in {kind for kind, _ in catalog.other_objects}:
            names = sorted({".".join(name) for other, name in catalog.other_objects if other == kind})
            noun, verb = (kind, "was") if len(names) == 1 else (kind.replace("policy", "policie") + "s", "were")
            danger = OBJECT_DANGERS.get(kind, Danger.MISSING)
            self.remark(danger, f"the {noun} {', '.join(names)} {verb} not carried over")

    def lines(self) -> Iterator[str]:
        yield from self._warning()
        for (column, change), count in self.changes.items():
            self._notes[Danger.DATA, f"values {change}: {count}"].add(column)
        for danger in Danger:
            notes = [(sorted(subjects), note) for (level, note), subjects in self._notes.items() if level is danger]
            if notes:
                yield f"\n{danger.value}:"
            for subjects, note in sorted(notes):
                yield f"note: {', '.join(subjects)}: {note}" if subjects else f"note: {note}"
        if self.stack.settings:
            yield "\nThe shell's .app add NAME --from FILE loads the file and prints settings. If you use .restore:"
            yield f"Connect with these settings, and your own hosts, database and user:\n  {self.stack.settings}"

    def _warning(self) -> Iterator[str]:
        if self._at_risk:
            yield "\nWARNING: without --for, your driver may misread these columns, or not find rows by them:"
            yield from (f"  {column}" for column in self._at_risk)
            yield f"If your application uses one of these stacks, import again with --for {'|'.join(STACKS)}."

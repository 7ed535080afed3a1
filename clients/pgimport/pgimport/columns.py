"""Chooses the SQLite type of a column, and converts its values for that type and the user's options."""

import datetime
from dataclasses import dataclass

from .catalog import Table, Type
from .dump import PG_DUMP, Refusal
from .stacks import DIGITS_OF_REAL, JDBC_WITH_TEXT_TIMES, JSON, SQLALCHEMY, Destination, Stack, unpadded
from .values import NeedsText, Value, converter

DECLARED = {
    **{kind: kind.upper() for kind in "smallint integer bigint real numeric boolean date time timestamp".split()},
    "oid": "BIGINT",
    "double precision": "DOUBLE",
    "timestamptz": "TIMESTAMP",
    "bytea": "BLOB",
    "varchar": "VARCHAR",
    "char": "CHAR",
}


@dataclass(frozen=True)
class Options:
    stack: Stack
    zone: datetime.tzinfo | None
    types: dict[str, str]  # by TABLE.COLUMN or kind
    table_checks: bool = False
    means_postgresql: bool = False  # the application has compatibility=postgresql

    @property
    def follows_sqlalchemy_dialect(self) -> bool:
        """Whether to define columns as the dialect does with compatibility=postgresql, which Alembic relies on."""
        return self.means_postgresql and self.stack is SQLALCHEMY

    def chosen_type(self, table: Table, column: str) -> str | None:
        return self.types.get(f"{table.name[-1]}.{column}") or self.types.get(table.columns[column].type.kind)

    def usual_type(self, source: Type) -> str:
        if self.follows_sqlalchemy_dialect and source.kind in JSON:
            return "JSON_TEXT"  # with text affinity, a document that is a number keeps its digits
        declared = (DECLARED | self.stack.declared).get(source.kind, "TEXT")
        if (
            source.kind not in ("numeric", "varchar", "char")
            or not source.modifiers
            or not self.stack.has_type_modifiers
        ):
            return declared
        if source.kind == "numeric" and "numeric" not in self.stack.declared:
            if source.modifiers[0] <= DIGITS_OF_REAL and source.modifiers[-1] > 0:
                declared = "REAL"  # NUMERIC would store 5.00 as an integer, half of which is 2
                if self.stack is not JDBC_WITH_TEXT_TIMES:  # whose driver gives a BigDecimal the declared scale
                    return declared
        return f"{declared}({', '.join(map(str, source.modifiers))})"


class Column:
    def __init__(self, name: str, source: Type, declared: str, options: Options) -> None:
        self.name, self.source = name, source
        self.destination = Destination(source.kind, declared.upper(), options.zone, source.modifiers)
        if source.kind == "numeric" and not options.stack.has_type_modifiers:
            if "(" in declared and not self.destination.is_text:
                raise Refusal(f"your driver can drop the fractions of column {name}; declare it as plain DECIMAL")
        self.encoder = options.stack.encoders.get(source.kind)
        self.plain = converter(source, self.destination.is_text)

    def remove_padding(self) -> None:
        """For a table of the application, which lacks the collation that ignores the padding of char(n)."""
        if self.destination.kind == "char":
            self.encoder = unpadded

    def value(self, text: str | None) -> Value:
        if text is None:
            return None
        try:
            return self.encoder(text, self.destination) if self.encoder else self.plain(text)
        except (NeedsText, OverflowError):
            if self.destination.is_text:
                self.destination.count("kept as PostgreSQL's text")
                return text
            raise Refusal(
                f"column {self.name} cannot hold {text:.60} exactly; declare it as TEXT "
                f"(for a new table, with --type TABLE.{self.name}=TEXT)"
            ) from None
        except Refusal as refusal:
            raise Refusal(f"column {self.name}: {refusal}") from None
        except (ValueError, ArithmeticError, IndexError):
            raise Refusal(f"column {self.name} has the malformed value {text!r:.60}; {PG_DUMP}") from None

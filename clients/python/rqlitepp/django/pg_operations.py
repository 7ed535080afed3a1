"""The clauses and result types that differ with compatibility=postgresql."""

import json
from collections.abc import Callable
from datetime import datetime
from decimal import Decimal
from typing import Any

from django.db.models.constants import OnConflict
from django.db.models.expressions import Col

from .operations import DatabaseOperations
from .pg_types import FIELDS, Compiled, declared_type, refuse, scale_of, type_of
from .templates import Sql

_PARSERS: dict[str, Callable[[str], Any]] = {"array": json.loads, "timestamp": datetime.fromisoformat}


class PostgreSQLOperations(DatabaseOperations):
    compiler_module = "rqlitepp.django.pg_compiler"

    def integer_field_range(self, internal_type: str) -> Any:
        return self.integer_field_ranges[internal_type]

    def local_microseconds(self, value: Sql, tzname: str | None) -> Sql:
        if not tzname and self.connection.timezone_name != "UTC":
            refuse("the epoch of a local time", "set USE_TZ")
        return self._local("unixepoch_us({t}) + 1000000 * (unixepoch({local}) - unixepoch({t}))", value, tzname)

    def distinct_sql(self, fields: list[str], params: Any) -> Any:
        if fields:
            refuse("DISTINCT ON, or distinct() with fields,", "filter on Window(RowNumber(), partition_by=...)")
        return super().distinct_sql(fields, params)

    def insert_statement(self, on_conflict: Any = None) -> str:
        """INSERT OR IGNORE would also skip a row that violates NOT NULL or CHECK."""
        return "INSERT INTO"

    def on_conflict_suffix_sql(self, fields: Any, on_conflict: Any, *arguments: Any) -> Any:
        if on_conflict == OnConflict.IGNORE:
            return "ON CONFLICT DO NOTHING"
        return super().on_conflict_suffix_sql(fields, on_conflict, *arguments)

    def get_db_converters(self, expression: Any) -> Any:
        """psycopg reads a value by its type in the database, whatever the output_field is."""
        if isinstance(expression, Col) and declared_type(expression) != "array":
            return super().get_db_converters(expression)
        actual, declared = type_of(expression), declared_type(expression)
        if parse := _PARSERS.get(actual):
            return [lambda value, *_: parse(value) if isinstance(value, str) else value]
        if actual != declared and actual in ("boolean", "date", "interval", "time", "timestamptz", "uuid"):
            typed = Compiled(("", ()), FIELDS[actual])
            return super().get_db_converters(typed) + FIELDS[actual].get_db_converters(self.connection)
        converters = super().get_db_converters(expression)
        if declared == "numeric" and (scale := scale_of(expression)) is not None:
            converters.append(lambda value, *_: None if value is None else _padded(value, scale))
        return converters


def _padded(value: Decimal, scale: int) -> Decimal:
    padded = Decimal(f"{value:.{scale}f}")
    return padded if padded == value else value

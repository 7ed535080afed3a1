"""Dates and times in plain SQL. Django's SQLite backend uses Python functions, which a server cannot call."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from django.conf import settings
from django.db import NotSupportedError, OperationalError
from django.db.backends.sqlite3 import operations
from django.db.backends.utils import split_tzname_delta

from .._time_zones import offset_template
from .templates import Sql, fill

if TYPE_CHECKING:
    from .base import DatabaseWrapper

# In these, {local} is the value followed by the modifiers that convert it to the wanted time zone.
_FIELDS = {
    "year": "%Y",
    "iso_year": "%G",
    "month": "%m",
    "week": "%V",
    "day": "%d",
    "iso_week_day": "%u",
    "hour": "%H",
    "minute": "%M",
    "second": "%S",
}
_EXTRACT = {name: f"CAST(strftime('{field}', {{local}}) AS INTEGER)" for name, field in _FIELDS.items()} | {
    "quarter": "((strftime('%m', {local}) + 2) / 3)",
    "week_day": "(strftime('%w', {local}) + 1)",
}
_START_OF = {
    "year": "{local}, 'start of year'",
    "quarter": "{local}, 'start of month', -((strftime('%m', {local}) - 1) % 3) || ' months'",
    "month": "{local}, 'start of month'",
    "week": "{local}, 'start of day', '-6 days', 'weekday 1'",
    "day": "{local}, 'start of day'",
}
_TIME_FORMATS = {"hour": "%H:00:00", "minute": "%H:%M:00", "second": "%H:%M:%S"}
# SQLite's functions keep only milliseconds.
_FRACTION = "substr(substr({t}, instr({t} || '.', '.') + 1) || '000000', 1, 6)"
_MICROSECONDS = f"(unixepoch({{t}}) * 1000000 + {_FRACTION})"


def microseconds(value: Sql) -> Sql:
    """Since 1970, of a date or a timestamp. A time counts as one of January 1, 2000."""
    return fill(_MICROSECONDS, t=value)


class DatabaseOperations(operations.DatabaseOperations):
    connection: "DatabaseWrapper"
    compiler_module = "rqlitepp.django.compiler"

    def date_extract_sql(self, lookup_type: str, sql: str, params: Sequence[Any]) -> Sql:
        return self.datetime_extract_sql(lookup_type, sql, params, None)

    def time_extract_sql(self, lookup_type: str, sql: str, params: Sequence[Any]) -> Sql:
        return self.datetime_extract_sql(lookup_type, sql, params, None)

    def datetime_extract_sql(self, lookup_type: str, sql: str, params: Sequence[Any], tzname: str | None) -> Sql:
        return self._local(_template(_EXTRACT, lookup_type), (sql, params), tzname)

    def date_trunc_sql(self, lookup_type: str, sql: str, params: Sequence[Any], tzname: str | None = None) -> Sql:
        return self._local(f"date({_template(_START_OF, lookup_type)})", (sql, params), tzname)

    def time_trunc_sql(self, lookup_type: str, sql: str, params: Sequence[Any], tzname: str | None = None) -> Sql:
        return self._local(f"strftime('{_template(_TIME_FORMATS, lookup_type)}', {{local}})", (sql, params), tzname)

    def datetime_trunc_sql(self, lookup_type: str, sql: str, params: Sequence[Any], tzname: str | None) -> Sql:
        if time_format := _TIME_FORMATS.get(lookup_type.lower()):
            return self._local(f"strftime('%Y-%m-%d {time_format}', {{local}})", (sql, params), tzname)
        return self._local(f"datetime({_template(_START_OF, lookup_type)})", (sql, params), tzname)

    def datetime_cast_date_sql(self, sql: str, params: Sequence[Any], tzname: str | None) -> Sql:
        return self._local("date({local})", (sql, params), tzname)

    def datetime_cast_time_sql(self, sql: str, params: Sequence[Any], tzname: str | None) -> Sql:
        return self._local(f"(time({{local}}) || replace('.' || {_FRACTION}, '.000000', ''))", (sql, params), tzname)

    def subtract_temporals(self, internal_type: str, lhs: Sql, rhs: Sql) -> Sql:
        return fill("({left} - {right})", left=microseconds(lhs), right=microseconds(rhs))

    def force_group_by(self) -> list[str]:
        return []

    def _local(self, template: str, value: Sql, tzname: str | None) -> Sql:
        return fill(template.replace("{local}", "{t}" + self._modifiers(tzname)), t=value)

    def _modifiers(self, tzname: str | None) -> str:
        stored_in = self.connection.timezone_name
        if not tzname or not settings.USE_TZ or tzname == stored_in:
            return ""
        if stored_in != "UTC":
            raise NotSupportedError("converting time zones needs a database in UTC; remove its TIME_ZONE setting")
        name, sign, offset = split_tzname_delta(tzname)
        if offset:
            hours, minutes = offset.split(":")
            return f", '{sign}{int(hours) * 60 + int(minutes)} minutes'"
        return f", ({offset_template(name)}) || ' seconds'"


def _template(templates: dict[str, str], lookup_type: str) -> str:
    if lookup_type.lower() not in templates:
        raise OperationalError(f"Invalid lookup type: {lookup_type!r}")
    return templates[lookup_type.lower()]

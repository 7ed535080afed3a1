"""PostgreSQL's casts, and the limits of its column types. Results have the encodings of Django's SQLite backend."""

import decimal
import json
import math
import re
from typing import Any

from django.db import DataError, models
from django.db.models import functions

from .._postgresql.casts import DJANGO_CASTS
from .._postgresql.compatibility import ROUND_DECIMAL
from .pg_types import (
    FIELDS,
    NUMBERS,
    TIMESTAMPS,
    check_field,
    field_type,
    refuse,
    scale_of,
    stored_field,
    type_of,
    unwrapped,
)
from .templates import Sql, fill

_DIGITS = 15  # of a decimal that Django reads from SQLite
_EXACT = decimal.Context(prec=decimal.MAX_PREC, rounding=decimal.ROUND_HALF_UP)


def converted(compiler: Any, node: Any, target: str) -> Sql:
    source, inner = type_of(node), unwrapped(node)
    value: Sql = compiler.operand(node)
    if target == "text" and isinstance(inner, functions.datetime.TruncBase) and inner.kind not in ("date", "time"):
        refuse("a cast of Trunc to text")
    if source in ("", target) or not target:
        return value
    if (source, target) == ("numeric", "text") and (scale := scale_of(node)) is not None:
        has_one_scale = isinstance(inner, models.expressions.Col | models.Value | functions.Cast | functions.Round)
        if has_one_scale or scale == 0:
            return fill(f"CASE WHEN {{a}} IS NOT NULL THEN printf('%.{scale}f', {{a}}) END", a=value)
    needs_zone = {source, target} == {"text", "timestamptz"} and compiler.connection.timezone_name != "UTC"
    if (source, target) not in DJANGO_CASTS or needs_zone:
        refuse(f"a cast from {source} to {target}")
    return fill(DJANGO_CASTS[source, target], a=value)


def coerced(node: Any, target: str) -> Any:
    """Adds the cast that PostgreSQL implies where two types meet."""
    types = {type_of(node), target}
    if len(types) == 1 or types & {"", "array", "inet"} or types <= {*NUMBERS} or types <= {*TIMESTAMPS}:
        return node
    return functions.Cast(node, FIELDS[target])


def cast(compiler: Any, node: Any) -> Sql:
    field = stored_field(node.output_field)
    if (target := field_type(field)) not in FIELDS:
        refuse(f"a cast to {type(field).__name__}")
    value = converted(compiler, node.source_expressions[0], target)
    if length := _length(field, compiler.connection):
        return fill(f"substr({{a}}, 1, {length})", a=value)
    return fill(_limits(field, compiler.connection), a=value)


class Assigned(models.Func):
    """An expression that is stored in a column of the type `output_field`."""

    def as_sqlite(self, compiler: Any, connection: Any, **context: Any) -> Sql:
        source, field = self.source_expressions[0], stored_field(self.output_field)
        target = field_type(field)
        if isinstance(source, models.Value) and target == "numeric" and type_of(source) in NUMBERS:
            return "%s", [checked(field, source.value, connection)]
        value = converted(compiler, source, "" if target == "inet" else target)
        if value[0] == "%s":
            return "%s", [checked(field, json.loads(value[1][0]) if target == "array" else value[1][0], connection)]
        return value if value[0] == "NULL" else fill(_limits(field, connection), a=value)


def checked(field: Any, value: Any, connection: Any) -> Any:
    """Takes the result of get_db_prep_save(), and returns what PostgreSQL would store."""
    check_field(field)
    field, target = stored_field(field), field_type(field)
    if hasattr(value, "as_sql"):
        return Assigned(value, output_field=field)
    if target == "array" and value is not None:
        if not isinstance(value, list | tuple):
            refuse("an array that is not a list")
        length = _length(field.base_field, connection)  # Django casts the array, which truncates
        elements = (one[:length] if isinstance(one, str) else one for one in value)
        return array_text([checked(field.base_field, one, connection) for one in elements])
    if isinstance(value, float) and math.isnan(value):
        refuse("NaN")
    if isinstance(value, str) and "\0" in value:
        raise DataError("text fields cannot contain NUL (0x00) bytes")
    if isinstance(value, str) and (length := _length(field, connection)):
        if value[length:].strip(" "):
            raise DataError(f"value too long for type character varying({length})")
        return value[:length]
    if target == "integer" and isinstance(value, int) and value not in _range(field, connection):
        raise DataError("integer out of range")
    return _rounded(field, decimal.Decimal(str(value))) if target == "numeric" and value is not None else value


def array_text(values: Any) -> str:
    return json.dumps(values, ensure_ascii=False, separators=(",", ":"))


def holds_all_values(new: Any, old: Any, connection: Any) -> bool:
    """Whether a column can change from the field `old` to `new` without a look at its rows."""
    new, old, kind = stored_field(new), stored_field(old), field_type(new)
    if kind != field_type(old):
        return False
    if kind == "array":
        return holds_all_values(new.base_field, old.base_field, connection)
    if kind == "integer":
        return _range(new, connection).stop >= _range(old, connection).stop
    if kind == "numeric" and new.max_digits:
        return bool(old.max_digits and 0 <= new.decimal_places - old.decimal_places <= new.max_digits - old.max_digits)
    return (_length(new, connection) or math.inf) >= (_length(old, connection) or math.inf)


def _rounded(field: Any, value: decimal.Decimal) -> decimal.Decimal:
    if field.decimal_places is not None:
        limit = 10 ** (field.max_digits - field.decimal_places)
        if value.copy_abs() < limit:
            value = _EXACT.quantize(value, decimal.Decimal(1).scaleb(-field.decimal_places))
        if value.copy_abs() >= limit:
            raise DataError("numeric field overflow")
    if decimal.Context(prec=_DIGITS).create_decimal(value) != value:
        refuse(f"a decimal with more than {_DIGITS} significant digits", "round it, or store an integer")
    return value


def _limits(field: Any, connection: Any) -> str:
    """The template that does for an expression what checked() does for a value."""
    if length := _length(field, connection):
        error = f"raise_error('value too long for type character varying({length})')"
        return f"iif(length(rtrim({{a}})) > {length}, {error}, substr({{a}}, 1, {length}))"
    if field_type(field) == "integer":
        valid = _range(field, connection)
        return f"iif({{a}} NOT BETWEEN {valid[0]} AND {valid[-1]}, raise_error('integer out of range'), {{a}})"
    if field_type(field) == "numeric" and (places := field.decimal_places) is not None:
        value = ROUND_DECIMAL.format("{a}", places)
        return f"iif(abs({value}) >= 1e{field.max_digits - places}, raise_error('numeric field overflow'), {value})"
    return "{a}"


def _length(field: Any, connection: Any) -> int | None:
    match = re.fullmatch(r"varchar\((\d+)\)", field.db_type(connection) or "") if field.max_length else None
    return int(match[1]) if match else None


def _range(field: Any, connection: Any) -> range:
    """A negative value of a PositiveIntegerField is left to its CHECK constraint."""
    _, highest = connection.ops.integer_field_ranges.get(field.get_internal_type(), (0, 2**63 - 1))
    return range(-highest - 1, highest + 1)

"""Kinds are PostgreSQL's types without lengths and widths, such as "integer", "text" and "timestamptz".

Each kind has one encoding, both in columns and in expressions. Three kinds are not types of PostgreSQL: "literal" is
a string that takes the type of its context, "elapsed" is an interval whose days are known because it is the difference
of two timestamps, and "unknown" is NULL or raw SQL.
"""

from collections.abc import Iterable
from typing import Any, NoReturn

from sqlalchemy import exc, types
from sqlalchemy.dialects import postgresql
from sqlalchemy.dialects.sqlite.base import SQLiteDialect

from .._postgresql.compatibility import refusal

NUMBERS = ("float", "numeric", "integer")
TIMESTAMPS = ("timestamptz", "timestamp")
TEMPORAL = (*TIMESTAMPS, "date", "time", "interval", "elapsed")
JSON = ("json", "jsonb")
ADDRESSES = ("inet", "cidr", "macaddr", "macaddr8")
ORDERED = (*NUMBERS, *TEMPORAL, "text", "literal", "boolean", "uuid", "bytea", "enum", "unknown")

_SQLITE = SQLiteDialect()
_KINDS = {
    types.Interval: "interval",
    postgresql.INTERVAL: "interval",
    postgresql.JSONB: "jsonb",
    postgresql.CITEXT: "citext",
    **{getattr(postgresql, kind.upper()): kind for kind in ADDRESSES},
    types.JSON: "json",
    types.ARRAY: "array",
    types.Boolean: "boolean",
    types.Integer: "integer",
    types.Float: "float",
    types.Numeric: "numeric",
    types.DateTime: "timestamp",
    types.Date: "date",
    types.Time: "time",
    types.Uuid: "uuid",
    types.String: "text",
    types.LargeBinary: "bytea",
}
_WIDER = {
    "integer": ("numeric", "float"),
    "numeric": ("float",),
    "date": TIMESTAMPS,
    "timestamp": ("timestamptz",),
    "elapsed": ("interval",),
    "json": ("jsonb",),
}


class EnumKind(str):
    """The kind "enum", with its labels in order."""

    labels: list[str]


def refuse(construct: str, advice: str = "") -> NoReturn:
    raise exc.CompileError(refusal(construct, advice))


def stored_type(type_: Any) -> Any:
    """The type behind variants and decorators."""
    type_ = type_._variant_mapping.get("sqlite", type_)
    if isinstance(type_, types.TypeDecorator) and not isinstance(type_, types.Interval):
        return stored_type(type_.load_dialect_impl(_SQLITE))
    return stored_type(type_.data_type) if isinstance(type_, postgresql.DOMAIN) else type_


def of_type(type_: Any) -> str:
    type_ = stored_type(type_)
    if isinstance(type_, types.Enum) and type_.native_enum:
        enum = EnumKind("enum")
        enum.labels = type_.enums
        return enum
    for base in type(type_).__mro__:
        if base in _KINDS:
            return _KINDS[base] + ("tz" if getattr(type_, "timezone", False) else "")
    return type(type_).__name__.lower() if type(type_).__module__.startswith(postgresql.__name__) else "unknown"


def is_implicit(source: str, target: str) -> bool:
    """Whether PostgreSQL converts without a cast."""
    return source in (target, "unknown", "literal") or target in _WIDER.get(source, ())


def common(kinds: Iterable[str]) -> str | None:
    """The kind in which values are compared or merged, if there is one."""
    kinds = list(kinds)
    known = [kind for kind in kinds if kind not in ("unknown", "literal")]
    if not known:
        return "text" if "literal" in kinds else "unknown"
    return next((kind for kind in known if all(is_implicit(other, kind) for other in known)), None)

"""SQL that converts between kinds. Here and in the other templates, operands already have parentheses."""

from typing import Any

from sqlalchemy import types

from .._postgresql.compatibility import ROUND_DECIMAL, ROUND_FLOAT, refusal
from . import kinds
from .values import BOOLEANS, UUID_PATTERN, quote


def fail(message: str) -> str:
    return f"raise_error({quote(message)})"


def unsupported(construct: str) -> str:
    """Refuses when the statement runs, because that depends on the data."""
    return fail(refusal(construct))


def require_order(kind: str) -> None:
    if kind not in kinds.ORDERED:
        kinds.refuse(f"comparing or ordering values of the type {kind}")


def rank(kind: str, sql: str) -> str:
    """An expression that sorts as the value does."""
    require_order(kind)
    if not isinstance(kind, kinds.EnumKind):
        return sql
    ranks = " ".join(f"WHEN {quote(label)} THEN {n}" for n, label in enumerate(kind.labels))
    return f"CASE {sql} {ranks} ELSE iif({sql} IS NULL, NULL, {fail('invalid input value for enum')}) END"


def unrank(kind: str, sql: str) -> str:
    if not isinstance(kind, kinds.EnumKind):
        return sql
    return f"CASE {sql} {' '.join(f'WHEN {n} THEN {quote(label)}' for n, label in enumerate(kind.labels))} END"


def _parse(kind: str, pattern: str, result: str) -> str:
    pattern = pattern.replace("{", "{{").replace("}", "}}")
    error = fail(f"invalid input syntax for type {kind}")
    return f"CASE WHEN {{0}} REGEXP '{pattern}' THEN {result} WHEN {{0}} IS NOT NULL THEN {error} END"


_DECIMAL = r"^\s*[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?\s*$"
_TRUE = ", ".join(quote(word) for word, value in BOOLEANS.items() if value)
_NORMALIZED = "datetime_us(unixepoch_us({0}))"
_WITHOUT_ZONE = _NORMALIZED.format(r"regexp_replace({0}, '(:[\d.]+) ?[-+][\d:]+$', '$1')")
_TIMESTAMP_TEXT = f"rtrim(rtrim({_NORMALIZED}, '0'), '.')"
_GROUPED_CASTS = {
    ("integer", "numeric"): "{0}",
    ("float", "numeric"): "{0}",
    ("integer numeric unknown", "float"): "CAST({0} AS REAL)",
    ("numeric", "integer"): f"CAST({ROUND_DECIMAL.format('{0}', 0)} AS INTEGER)",
    ("float", "integer"): f"CAST({ROUND_FLOAT} AS INTEGER)",
    ("boolean", "integer"): "{0}",
    ("integer", "boolean"): "{0} != 0",
    ("text jsonb unknown", "integer"): _parse("integer", r"^\s*[-+]?\d+\s*$", "CAST({0} AS INTEGER)"),
    ("text jsonb unknown", "numeric"): _parse("numeric", _DECIMAL, "CAST({0} AS NUMERIC)"),
    ("text jsonb", "float"): _parse("double precision", _DECIMAL, "CAST({0} AS REAL)"),
    ("text jsonb unknown", "boolean"): _parse(
        "boolean", f"(?i)^ *({'|'.join(BOOLEANS)}) *$", f"lower(trim({{0}})) IN ({_TRUE})"
    ),
    ("text unknown", "uuid"): _parse("uuid", UUID_PATTERN, "lower(replace(trim({0}, '{{}}'), '-', ''))"),
    ("text unknown", "timestamptz"): _NORMALIZED,
    ("text unknown", "timestamp"): _WITHOUT_ZONE,
    ("text unknown", "date"): f"substr({_WITHOUT_ZONE}, 1, 10)",
    ("text unknown", "json jsonb"): "CASE WHEN json({0}) IS NOT NULL THEN {0} END",
    ("text unknown", "enum"): "{0}",
    ("json jsonb", "json jsonb"): "{0}",
    ("timestamp timestamptz", "timestamp timestamptz"): "{0}",
    ("timestamp timestamptz", "date"): "substr({0}, 1, 10)",
    ("timestamp timestamptz", "time"): f"substr({_NORMALIZED}, 12)",
    ("date", "timestamp timestamptz"): _NORMALIZED,
    ("elapsed", "interval"): "{0}",
    ("integer date enum json unknown", "text"): "CAST({0} AS TEXT)",
    ("boolean", "text"): "CASE {0} WHEN 1 THEN 'true' WHEN 0 THEN 'false' END",
    ("uuid", "text"): "uuid_str({0})",
    ("timestamp", "text"): _TIMESTAMP_TEXT,
    ("timestamptz", "text"): _TIMESTAMP_TEXT + " || '+00'",
}
_CASTS = {
    (source, target): template
    for (sources, targets), template in _GROUPED_CASTS.items()
    for source in sources.split()
    for target in targets.split()
}


def convert(sql: str, source: str, target: str) -> str:
    source = "text" if source == "literal" else source
    template = "{0}" if source == target or sql == "NULL" else _CASTS.get((source, target))
    if template is None:
        kinds.refuse(f"a cast from {source} to {target}")
    return sql if template == "{0}" else f"({template.format(sql)})"


def restrict(sql: str, type_: Any) -> str:
    """Applies the length, scale or labels of the target of a cast."""
    kind, type_ = kinds.of_type(type_), kinds.stored_type(type_)
    precision = getattr(type_, "precision", None)
    if isinstance(type_, types.CHAR | types.REAL) or (kind in kinds.TEMPORAL and precision not in (None, 6)):
        kinds.refuse(f"a cast to {type_!r}")
    if kind == "enum":
        labels = ", ".join(map(quote, type_.enums))
        return f"CASE WHEN {sql} NOT IN ({labels}) THEN {fail('invalid input value for enum')} ELSE {sql} END"
    if kind == "numeric" and precision:
        scale = type_.scale or 0
        overflows = f"abs(round({sql}, {scale})) >= 1e{precision - scale}"
        return f"iif({overflows}, {fail('numeric field overflow')}, {ROUND_DECIMAL.format(sql, scale)})"
    return f"substr({sql}, 1, {type_.length:d})" if kind == "text" and type_.length else sql


def is_unchanged(source: str, target: str) -> bool:
    """Whether a value is already encoded as the target needs it."""
    source = "text" if source == "literal" else source
    if source in (target, "unknown") or target == "unknown" or (source in kinds.NUMBERS and target == "float"):
        return True
    return _CASTS.get((source, target)) == "{0}"

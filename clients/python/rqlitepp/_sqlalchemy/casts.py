"""SQL that converts between kinds. Here and in the other templates, operands already have parentheses."""

from typing import Any

from sqlalchemy import types

from .._postgresql.casts import SQLALCHEMY_CASTS
from .._postgresql.compatibility import ROUND_DECIMAL, refusal
from . import kinds
from .values import quote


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


def convert(sql: str, source: str, target: str) -> str:
    source = "text" if source == "literal" else source
    template = "{a}" if source == target or sql == "NULL" else SQLALCHEMY_CASTS.get((source, target))
    if template is None:
        kinds.refuse(f"a cast from {source} to {target}")
    return sql if template == "{a}" else f"({template.format(a=sql)})"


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
    return SQLALCHEMY_CASTS.get((source, target)) == "{a}"

"""Aggregates and windows with PostgreSQL's meaning. The result of ArrayAgg travels as a JSON array."""

from typing import Any

from django.db import models
from django.db.models.expressions import OrderByList

from .pg_json import to_json
from .pg_types import ELEMENTS, Compiled, declared_type, function_name, refuse, scale_of, type_of
from .templates import Sql, fill, joined

_SAME = {"AVG", "COUNT", "MAX", "MIN", "STDDEV_POP", "STDDEV_SAMP", "SUM", "VAR_POP", "VAR_SAMP"}
_LEFT_TO_COMPILER = {"ANY_VALUE", "BIT_AND", "BIT_OR", "BIT_XOR"}
_RENAMED = {
    "ARRAY_AGG": "json_group_array",
    "BOOL_AND": "min",
    "BOOL_OR": "max",
    "JSONB_AGG": "json_group_array",
    "STRING_AGG": "group_concat",
}


def aggregate(compiler: Any, node: Any) -> Sql | None:
    """`node` is an Aggregate or a Window."""
    source = node.source_expression if isinstance(node, models.Window) else node
    if (name := function_name(source)) in _LEFT_TO_COMPILER:
        return None
    if name in ("MAX", "MIN") and type_of(source) in ("array", "inet", "jsonb"):
        refuse(f"{name} of {type_of(source)}")
    if name not in _RENAMED and name not in _SAME and isinstance(source, models.Aggregate):
        refuse(f"the aggregate {name}", "to call a function of SQLite, give its class an as_sqlite() method")
    if source is not node and getattr(source, "filter", None):
        source = _with_guarded_argument(compiler, source)
    call = _renamed(compiler, source, name) if name in _RENAMED else source.as_sql(compiler, compiler.connection)
    if source is not node:
        window = node.copy()
        window.source_expression = Compiled(call)
        call = window.as_sql(compiler, compiler.connection)
    if name == "STRING_AGG" and source.distinct:
        delimiter = compiler.operand(source.source_expressions[1])
        return fill("replace(replace({a}, x'ff2c', {b}), x'ff', '')", a=call, b=delimiter)
    if name == "SUM" and (scale := scale_of(node)):
        return fill(f"round({{a}}, {scale})", a=call)
    return fill("nullif({a}, '[]')", a=call) if name in ("ARRAY_AGG", "JSONB_AGG") else call


def _filter(compiler: Any, node: Any) -> Any:
    return compiler.operand(getattr(node.filter, "condition", node.filter))  # Django 6 wraps it


def _with_guarded_argument(compiler: Any, node: Any) -> Any:
    """In a window, SQLite evaluates the argument before the filter, which may be there to avoid an error."""
    node, first = node.copy(), node.source_expressions[0]
    guarded = fill("CASE WHEN {a} THEN {b} END", a=_filter(compiler, node), b=compiler.operand(first))
    node.source_expressions[0] = Compiled(guarded, first.output_field)
    return node


def _renamed(compiler: Any, node: Any, name: str) -> Sql:
    first, values = node.source_expressions[0], list(map(compiler.operand, node.source_expressions))
    if name == "ARRAY_AGG" and declared_type(first) not in ELEMENTS:
        refuse(f"ArrayAgg of {declared_type(first)}")
    if name in ("ARRAY_AGG", "JSONB_AGG"):
        values = [to_json(compiler, first)]
    elif name == "STRING_AGG" and node.distinct:  # SQLite then separates with commas; no text has the byte 0xff
        values = [fill("{a} || x'ff'", a=values[0])]
    parts = [("DISTINCT" if node.distinct else "", ()), joined(", ", values)]
    if order := getattr(node, "order_by", None) or (node.distinct and OrderByList(first)):
        parts.append(compiler.compile(order))
    call = fill(_RENAMED[name] + "{a}", a=joined(" ", parts))
    if not node.filter:
        return call
    return joined(" ", [call, fill("FILTER (WHERE {a})", a=_filter(compiler, node))])

"""Lookups of an ArrayField, which is stored as a JSON array, as rqlite-pg-import does."""

from typing import Any

from django.db import models

from .pg_json import to_json
from .pg_types import function_name, refuse, type_of
from .templates import Sql, fill, joined

_A, _B = (f"SELECT value FROM (SELECT {{{name}}} AS rq_json), json_each(rq_json)" for name in "ab")
# An element that is NULL equals another one only in a comparison of whole arrays.
_LOOKUPS = {
    "contained_by": f"NOT EXISTS ({_A} EXCEPT {_B} WHERE value IS NOT NULL)",
    "contains": f"NOT EXISTS ({_B} EXCEPT {_A} WHERE value IS NOT NULL)",
    "exact": f"(SELECT json_group_array(value) FROM ({_A})) = (SELECT json_group_array(value) FROM ({_B}))",
    "overlap": f"EXISTS ({_A} INTERSECT {_B} WHERE value IS NOT NULL)",
}


def lookup(compiler: Any, node: Any) -> Sql:
    if node.lhs.contains_aggregate or not compiler.allows_subqueries:
        refuse(f"the array lookup {node.lookup_name} for an aggregate, a constraint or an index")
    if function_name(node.rhs) == "ARRAY":  # Django's form of a list
        right = fill("json_array{a}", a=joined(", ", [to_json(compiler, one) for one in node.rhs.source_expressions]))
    elif isinstance(node.rhs, list | tuple):
        right = compiler.compile(models.Value(list(node.rhs)))
    elif type_of(node.rhs) == "array":
        right = compiler.compile(node.rhs)
    else:
        refuse(f"the array lookup {node.lookup_name} with {type(node.rhs).__name__}")
    template = f"CASE WHEN {{a}} IS NOT NULL AND {{b}} IS NOT NULL THEN {_LOOKUPS[node.lookup_name]} END"
    return fill(template, a=compiler.compile(node.lhs), b=right)


def length(compiler: Any, node: Any) -> Sql:
    return fill("json_array_length{a}", a=compiler.operand(node.lhs))

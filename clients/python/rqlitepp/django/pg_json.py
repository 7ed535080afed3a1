"""JSONField with the meaning of jsonb. A jsonb expression compiles to JSON text, also if it selects a key."""

import json
import re
from collections.abc import Hashable
from typing import Any

from django.core.exceptions import EmptyResultSet
from django.db import models
from django.db.models.fields.json import KeyTextTransform, KeyTransform

from .._postgresql import jsonb
from .pg_casts import coerced, converted
from .pg_types import TIMESTAMPS, refuse, refused, type_of
from .templates import Sql, fill, joined

# These two give the order of jsonb values.
RANK = (
    "CASE json_type({a}) WHEN 'null' THEN 1 WHEN 'text' THEN 2 WHEN 'integer' THEN 3 WHEN 'real' THEN 3 "
    "WHEN 'false' THEN 4 WHEN 'true' THEN 4 WHEN 'array' THEN 5 * (json_array_length({a}) > 0) WHEN 'object' THEN 6 END"
)
_IS_CONTAINER = "json_type({a}) IN ('array', 'object')"
_SCALAR = "ifnull({a} ->> '$', 0)"
SORTABLE = f"iif({_IS_CONTAINER}, {refused('comparing or ordering JSON arrays and objects')}, {_SCALAR})"
_TEXT = jsonb.as_text("{a}", "{otherwise}")
_WORDS = (
    "(SELECT group_concat(concat(iif(typeof(key) = 'text', json_quote(key), ''), ',', "
    "iif(type IN ('array', 'object'), '', iif(type = 'text', json_quote(atom), rq_json -> fullkey)))) "
    "FROM (SELECT {a} AS rq_json), json_tree(rq_json))"
)
_OPERATORS = {"exact": "=", "gt": ">", "gte": ">=", "lt": "<", "lte": "<="}


def _document(compiler: Any, node: Any) -> Sql:
    if not isinstance(node, KeyTransform):
        return converted(compiler, node, "jsonb")
    sql, parameters, keys = node.preprocess_lhs(compiler, compiler.connection)
    template = jsonb.at_path("{a}", keys)
    if len(keys) == 1 and re.fullmatch(r"-?[0-9]+", keys[0]):  # PostgreSQL takes a scalar for an array with one element
        template = jsonb.item(f"iif({_IS_CONTAINER}, {{a}}, '[' || {{a}} || ']')", int(keys[0]))
    return fill(template, a=(sql, parameters))


def key(compiler: Any, node: Any) -> Sql:
    value = _document(compiler, node)
    if isinstance(node, KeyTextTransform):
        return fill(_TEXT, a=value, otherwise=(refused("the text of a JSON array or object"), ()))
    return fill("iif(json_type({a}) = 'text', json_quote({a} ->> '$'), {a})", a=value)


def searchable(compiler: Any, node: Any, needle: Any) -> Sql | None:
    """Text that contains `needle` if PostgreSQL's text of the document does. The needle must not span members."""
    if not isinstance(needle, str) or re.search(r'^ |[][{}",:]', needle) or not compiler.allows_subqueries:
        return None
    if not isinstance(node, KeyTextTransform) and type_of(node) != "jsonb":
        return None
    value = _document(compiler, node)
    words = fill(_WORDS, a=value)
    return fill(_TEXT, a=value, otherwise=words) if isinstance(node, KeyTextTransform) else words


def to_json(compiler: Any, node: Any) -> Sql:
    source = type_of(node)
    if source in ("", "integer", "float", "numeric", "inet"):
        return fill("{a}", a=compiler.operand(node))
    if source in ("array", "jsonb"):
        return fill("json({a})", a=compiler.operand(node))
    text = converted(compiler, node, "text")
    if source in TIMESTAMPS:
        return fill("replace(replace({a}, ' ', 'T'), '+00', '+00:00')", a=text)
    # SQLite remembers that text came from a JSON function, and would embed it without quotes. An operator resets that.
    return fill("json({a})" if source == "boolean" else "{a} || ''", a=text)


def build(compiler: Any, node: Any) -> Sql:
    return fill(node.function + "{a}", a=joined(", ", [to_json(compiler, one) for one in node.source_expressions]))


def lookup(compiler: Any, node: Any) -> Sql:
    name, left, right = node.lookup_name, node.lhs, node.rhs
    document = _document(compiler, left)
    if name == "isnull":
        result: Sql = models.lookups.IsNull.as_sql(node, compiler, compiler.connection)
        return result
    if isinstance(right, models.Value) and type_of(right) == "jsonb":
        right = right.value
    if hasattr(right, "as_sql"):
        if name not in _OPERATORS:
            refuse(f"the JSON lookup {name} with an expression")
        return _compare(document, _OPERATORS[name], compiler.operand(coerced(right, "jsonb")))
    if name == "in" and all(isinstance(one, Hashable) for one in right):
        right = list(dict.fromkeys(right))  # as Django does, for which True is a duplicate of 1
    value = json.loads(json.dumps(right, cls=getattr(left.output_field, "encoder", None)))
    if name == "exact" and isinstance(value, str) and isinstance(left, KeyTransform):
        return fill("{a} = json_quote({b})", a=key(compiler, left), b=("%s", [value]))
    if name in _OPERATORS and name != "exact":
        return _compare(document, _OPERATORS[name], ("%s", [json.dumps(value)]))
    arguments = {"a": document}

    def parameter(text: str) -> str:
        arguments[label := f"p{len(arguments)}"] = "%s", [text]
        return f"{{{label}}}"

    template = jsonb.strict("{a}", _test(compiler, name, value, parameter))
    return fill(template, **arguments)


def _test(compiler: Any, name: str, value: Any, string: jsonb.String) -> str:
    if name in ("exact", "in"):
        if not (values := [value] if name == "exact" else [one for one in value if one is not None]):
            raise EmptyResultSet
        return " OR ".join(jsonb.matches("{a}", one, string, exactly=True) for one in values)
    if name == "contains":
        test = jsonb.contains("{a}", value, string)
        if not compiler.allows_subqueries and "(SELECT " in test:
            refuse("contains for an element of a JSON array in a constraint or an index")
        return test
    if name not in ("has_key", "has_keys", "has_any_keys"):
        refuse(f"the JSON lookup {name}")
    for_array = "" if compiler.allows_subqueries else refused("has_key for a JSON array in a constraint or an index")
    tests = [jsonb.has_key("{a}", str(one), string, for_array) for one in ([value] if name == "has_key" else value)]
    return " AND ".join(["1", *tests]) if name == "has_keys" else " OR ".join(["0", *tests])


def _compare(left: Sql, operator: str, right: Sql) -> Sql:
    ranks, values = (joined(f" {operator} ", [fill(part, a=left), fill(part, a=right)]) for part in (RANK, SORTABLE))
    return fill("iif({a} = {b}, {c}, {d})", a=fill(RANK, a=left), b=fill(RANK, a=right), c=values, d=ranks)

"""JSONField with the meaning of jsonb. A jsonb expression compiles to JSON text, also if it selects a key.

Equal documents can be spelled differently, so a comparison with a constant tests each of the constant's members.
"""

import json
import re
from collections.abc import Hashable
from typing import Any

from django.core.exceptions import EmptyResultSet
from django.db import models
from django.db.models.fields.json import KeyTextTransform, KeyTransform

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
_TEXT = f"iif({_IS_CONTAINER}, {{otherwise}}, iif(json_type({{a}}) IN ('text', 'null'), {{a}} ->> '$', {{a}} || ''))"
# The subqueries give the document a name, because the columns of json_each() would hide unqualified ones.
_WORDS = (
    "(SELECT group_concat(concat(iif(typeof(key) = 'text', json_quote(key), ''), ',', "
    "iif(type IN ('array', 'object'), '', iif(type = 'text', json_quote(atom), rq_json -> fullkey)))) "
    "FROM (SELECT {a} AS rq_json), json_tree(rq_json))"
)
_ANY_ELEMENT = "EXISTS (SELECT 1 FROM (SELECT {a} AS rq_json), json_each(rq_json) WHERE {test})"
_OPERATORS = {"exact": "=", "gt": ">", "gte": ">=", "lt": "<", "lte": "<="}


def _member(document: Sql, key: str | int) -> Sql:
    """The path is a literal, so that a query matches an index. Of the key's punctuation, only escapes remain."""
    if isinstance(key, int):
        return fill(f"{{a}} -> '$[{'#' * (key < 0)}{key}]'", a=document)
    label = re.sub(r"(?!\w)[\0-\x7f]", lambda match: f"\\u{ord(match[0]):04x}", key)
    return fill(f"{{a}} -> '$.\"{label}\"'", a=document)


def _document(compiler: Any, node: Any) -> Sql:
    if not isinstance(node, KeyTransform):
        return converted(compiler, node, "jsonb")
    sql, parameters, keys = node.preprocess_lhs(compiler, compiler.connection)
    value: Sql = sql, parameters
    for name in keys:
        if not re.fullmatch(r"-?[0-9]+", name):
            value = _member(value, name)
        elif len(keys) > 1:
            value = fill("ifnull({a}, {b})", a=_member(value, int(name)), b=_member(value, name))
        else:  # PostgreSQL takes a scalar for an array with one element
            value = _member(fill(f"iif({_IS_CONTAINER}, {{a}}, '[' || {{a}} || ']')", a=value), int(name))
    return value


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
    return fill("json({a})" if source == "boolean" else "{a}", a=text)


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
    tests = _tests(compiler, name, document, value)
    test = joined(" AND ", [("1", ()), *tests]) if name == "has_keys" else joined(" OR ", [("0", ()), *tests])
    return fill("CASE WHEN {a} IS NOT NULL THEN ifnull({test}, 0) END", a=document, test=test)


def _tests(compiler: Any, name: str, document: Sql, value: Any) -> list[Sql]:
    if name == "exact":
        return [_matches(document, value, exactly=True)]
    if name == "in":
        if not (values := [one for one in value if one is not None]):
            raise EmptyResultSet
        return [_matches(document, one, exactly=True) for one in values]
    if name == "contains":
        forms = [value] if isinstance(value, dict | list) else [value, [value]]
        if not compiler.allows_subqueries and any(map(_searches_an_array, forms)):
            refuse("contains for an element of a JSON array in a constraint or an index")
        return [_matches(document, form, exactly=False) for form in forms]
    if name not in ("has_key", "has_keys", "has_any_keys"):
        refuse(f"the JSON lookup {name}")
    return [_has_key(compiler, document, str(one)) for one in ([value] if name == "has_key" else value)]


def _searches_an_array(value: Any) -> bool:
    if isinstance(value, dict):
        return any(map(_searches_an_array, value.values()))
    return isinstance(value, list) and bool(value)


def _has_key(compiler: Any, document: Sql, name: str) -> Sql:
    unsupported = refused("has_key for a JSON array in a constraint or an index"), ()
    return fill(
        "CASE json_type({a}) WHEN 'object' THEN {member} IS NOT NULL WHEN 'array' THEN {element} ELSE {scalar} END",
        a=document,
        member=_member(document, name),
        element=_matches(document, [name], exactly=False) if compiler.allows_subqueries else unsupported,
        scalar=_matches(document, name, exactly=True),
    )


def _compare(left: Sql, operator: str, right: Sql) -> Sql:
    ranks, values = (joined(f" {operator} ", [fill(part, a=left), fill(part, a=right)]) for part in (RANK, SORTABLE))
    return fill("iif({a} = {b}, {c}, {d})", a=fill(RANK, a=left), b=fill(RANK, a=right), c=values, d=ranks)


def _matches(document: Sql, value: Any, *, exactly: bool) -> Sql:
    """Equality or containment. The result can be NULL instead of false."""
    if isinstance(value, dict):
        tests = [fill("json_type({a}) = 'object'", a=document)]
        tests += [_matches(_member(document, name), one, exactly=exactly) for name, one in value.items()]
        if exactly:  # the patch removes the expected keys
            tests.append(
                fill("json_patch({a}, {b}) = '{{}}'", a=document, b=("%s", [json.dumps(dict.fromkeys(value))]))
            )
    elif isinstance(value, list) and exactly:
        tests = [fill(f"json_type({{a}}) = 'array' AND json_array_length({{a}}) = {len(value)}", a=document)]
        tests += [_matches(_member(document, index), one, exactly=True) for index, one in enumerate(value)]
    elif isinstance(value, list):
        tests, element = [fill("json_type({a}) = 'array'", a=document)], ("rq_json -> fullkey", ())
        tests += [fill(_ANY_ELEMENT, a=document, test=_matches(element, one, exactly=False)) for one in value]
    elif value is None or isinstance(value, bool):
        tests = [fill(f"json_type({{a}}) = '{json.dumps(value)}'", a=document)]
    else:
        types = "'text'" if isinstance(value, str) else "'integer', 'real'"
        template = f"json_type({{a}}) IN ({types}) AND {{a}} ->> '$' = {{b}} ->> '$'"
        tests = [fill(template, a=document, b=("%s", [json.dumps(value)]))]
    return joined(" AND ", tests)

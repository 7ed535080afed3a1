"""SQL with the meaning of PostgreSQL's jsonb, for both dialects. Pure.

`sql` is an operand that yields JSON text, and `string` returns the dialect's SQL for a string. Apart from those two,
the result has no braces or percent signs, so it can be a template. Equal documents can be spelled differently, so a
comparison with a constant tests each of the constant's members. A test can yield NULL instead of false; see strict().
"""

import json
import re
from collections.abc import Callable
from typing import Any

String = Callable[[str], str]


def path(key: str | int) -> str:
    """It is a literal, so that a query matches an index. Of the key's punctuation, only escapes remain."""
    if isinstance(key, int):
        return f"'$[{'#' * (key < 0)}{key:d}]'"
    label = re.sub(r"(?!\w)[\0-\x7f]", lambda match: f"\\u{ord(match[0]):04x}", key)
    return f"'$.\"{label}\"'"


def item(sql: str, key: str | int) -> str:
    return f"({sql} -> {path(key)})"


def at_path(sql: str, keys: list[str]) -> str:
    """In a path, a number selects from both arrays and objects."""
    for key in keys:
        sql = f"ifnull({item(sql, int(key))}, {item(sql, key)})" if re.fullmatch(r"-?[0-9]+", key) else item(sql, key)
    return sql


def as_text(sql: str, for_container: str) -> str:
    """PostgreSQL prints an object or an array with other spaces, escapes and order."""
    scalar = f"iif(json_type({sql}) IN ('text', 'null'), {sql} ->> '$', {sql} || '')"
    return f"iif(json_type({sql}) IN ('array', 'object'), {for_container}, {scalar})"


def strict(sql: str, test: str) -> str:
    return f"CASE WHEN {sql} IS NOT NULL THEN ifnull({test}, 0) END"


def matches(sql: str, value: Any, string: String, *, exactly: bool) -> str:
    """Equality or containment."""
    if isinstance(value, dict):
        tests = [f"json_type({sql}) = 'object'"]
        tests += [matches(item(sql, key), part, string, exactly=exactly) for key, part in value.items()]
        if exactly:  # the patch removes the expected keys
            tests.append(f"json_patch({sql}, {string(json.dumps(dict.fromkeys(value)))}) = json_object()")
    elif isinstance(value, list) and exactly:
        tests = [f"json_type({sql}) = 'array'", f"json_array_length({sql}) = {len(value)}"]
        tests += [matches(item(sql, index), part, string, exactly=True) for index, part in enumerate(value)]
    elif isinstance(value, list):
        # The subquery gives the document a name, because the columns of json_each() would hide unqualified ones.
        elements = f"SELECT 1 FROM (SELECT {sql} AS rq_json), json_each(rq_json)"
        parts = (matches("(rq_json -> fullkey)", part, string, exactly=False) for part in value)
        tests = [f"json_type({sql}) = 'array'", *(f"EXISTS ({elements} WHERE {part})" for part in parts)]
    elif value is None or isinstance(value, bool):
        tests = [f"json_type({sql}) = '{json.dumps(value)}'"]
    else:
        types = "'text'" if isinstance(value, str) else "'integer', 'real'"
        tests = [f"json_type({sql}) IN ({types})", f"{sql} ->> '$' = {string(json.dumps(value))} ->> '$'"]
    return f"({' AND '.join(tests)})"


def contains(sql: str, value: Any, string: String) -> str:
    """At the top level, an array also contains a scalar."""
    forms = [value] if isinstance(value, dict | list) else [value, [value]]
    return " OR ".join(matches(sql, form, string, exactly=False) for form in forms)


def has_key(sql: str, key: str, string: String, for_array: str = "") -> str:
    """`for_array` replaces the search of an array, which needs a subquery."""
    element, scalar = (matches(sql, form, string, exactly=False) for form in ([key], key))
    cases = f"WHEN 'object' THEN {item(sql, key)} IS NOT NULL WHEN 'array' THEN {for_array or element}"
    return f"CASE json_type({sql}) {cases} ELSE {scalar} END"

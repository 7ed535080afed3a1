"""SQL for JSON. A document or a part of it is JSON text, and keys and compared documents are Python values."""

import json
import re
from typing import Any

from . import casts, kinds
from .values import quote


def _path(key: Any) -> str:
    if isinstance(key, int):
        return f"'$[{'#' if key < 0 else ''}{key:d}]'"
    return quote("$." + json.dumps(key))


def item(sql: str, key: Any) -> str:
    return f"({sql} -> {_path(key)})"


def at_path(sql: str, keys: Any) -> str:
    if not isinstance(keys, list | tuple):
        kinds.refuse("a JSON path in a string", "use a tuple")
    for key in map(str, keys):
        sql = f"coalesce({item(sql, int(key))}, {item(sql, key)})" if re.fullmatch(r"-?\d+", key) else item(sql, key)
    return sql


def as_text(sql: str) -> str:
    """PostgreSQL prints an object or an array with other spaces, escapes and order."""
    return (
        f"CASE WHEN json_type({sql}) IN ('object', 'array') THEN {casts.unsupported('a JSON object or array as text')} "
        f"WHEN json_type({sql}) IN ('text', 'null') THEN {sql} ->> '$' ELSE {sql} END"
    )


def from_sql(sql: str, kind: str) -> str:
    """An argument for SQLite's functions that build documents."""
    if kind in (*kinds.JSON, "boolean"):
        return f"json({casts.convert(sql, kind, 'text') if kind == 'boolean' else sql})"
    if kind in kinds.TIMESTAMPS:
        return f"replace(replace({casts.convert(sql, kind, 'text')}, ' ', 'T'), '+00', '+00:00')"
    return sql if kind in (*kinds.NUMBERS, "unknown") else f"({casts.convert(sql, kind, 'text')} || '')"


def _matches(sql: str, value: Any, is_exact: bool, depth: int = 0) -> str:
    if isinstance(value, dict):
        tests = [f"json_type({sql}) = 'object'"]
        tests += [_matches(item(sql, key), part, is_exact, depth) for key, part in value.items()]
        tests += [f"(SELECT count(*) FROM {_each(sql, depth)}) = {len(value)}"] if is_exact else []
    elif isinstance(value, list) and is_exact:
        tests = [f"json_type({sql}) = 'array'", f"json_array_length({sql}) = {len(value)}"]
        tests += [_matches(item(sql, index), part, True, depth) for index, part in enumerate(value)]
    elif isinstance(value, list):
        parts = (_matches(f"(_d{depth}.document -> _e{depth}.fullkey)", part, False, depth + 1) for part in value)
        tests = [f"json_type({sql}) = 'array'"]
        tests += [f"EXISTS (SELECT 1 FROM {_each(sql, depth)} WHERE {part})" for part in parts]
    elif value is None or isinstance(value, bool):
        tests = [f"json_type({sql}) = '{json.dumps(value)}'"]
    elif isinstance(value, str):
        tests = [f"json_type({sql}) = 'text'", f"{sql} ->> '$' = {quote(value)}"]
    else:
        tests = [f"json_type({sql}) IN ('integer', 'real')", f"{sql} ->> '$' = {value!r}"]
    return f"({' AND '.join(tests)})"


def _each(sql: str, depth: int) -> str:
    """The subquery keeps the columns of json_each(), such as `value`, from hiding those of the application."""
    return f"(SELECT {sql} AS document) AS _d{depth}, json_each(_d{depth}.document) AS _e{depth}"


def _strict(sql: str, test: str) -> str:
    return f"CASE WHEN {sql} IS NOT NULL THEN coalesce({test}, 0) END"


def equals(sql: str, text: str) -> str:
    return _strict(sql, _matches(sql, json.loads(str(text)), True))


def contains(sql: str, text: str) -> str:
    """At the top level, an array also contains a scalar."""
    value = json.loads(str(text))
    forms = [value] if isinstance(value, dict | list) else [value, [value]]
    return _strict(sql, " OR ".join(_matches(sql, form, False) for form in forms))


def has_key(sql: str, key: str) -> str:
    return f"({item(sql, str(key))} IS NOT NULL OR {contains(sql, json.dumps(key))})"


def has_keys(conjunction: str, sql: str, keys: Any) -> str:
    if not keys or not isinstance(keys, list):
        kinds.refuse("has_any() or has_all() without a list of keys")
    return conjunction.join(has_key(sql, key) for key in keys)


def merge(sql: str, text: str) -> str:
    value, construct = json.loads(text), "|| on JSON values other than objects"
    if not isinstance(value, dict):
        kinds.refuse(construct)
    changes = "".join(f", {_path(key)}, json({quote(json.dumps(part))})" for key, part in value.items())
    return f"iif(json_type({sql}) != 'object', {casts.unsupported(construct)}, json_set({sql}{changes}))"

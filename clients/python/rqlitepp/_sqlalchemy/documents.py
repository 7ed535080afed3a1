"""SQL for JSON. A document or a part of it is JSON text, and keys and compared documents are Python values."""

import json
from typing import Any

from .._postgresql import jsonb
from . import casts, kinds
from .values import quote

item = jsonb.item


def at_path(sql: str, keys: Any) -> str:
    if not isinstance(keys, list | tuple):
        kinds.refuse("a JSON path in a string", "use a tuple")
    return jsonb.at_path(sql, list(map(str, keys)))


def as_text(sql: str) -> str:
    return jsonb.as_text(sql, casts.unsupported("a JSON object or array as text"))


def from_sql(sql: str, kind: str) -> str:
    """An argument for SQLite's functions that build documents."""
    if kind in (*kinds.JSON, "boolean"):
        return f"json({casts.convert(sql, kind, 'text') if kind == 'boolean' else sql})"
    if kind in kinds.TIMESTAMPS:
        return f"replace(replace({casts.convert(sql, kind, 'text')}, ' ', 'T'), '+00', '+00:00')"
    return sql if kind in (*kinds.NUMBERS, "unknown") else f"({casts.convert(sql, kind, 'text')} || '')"


def equals(sql: str, text: str) -> str:
    return jsonb.strict(sql, jsonb.matches(sql, json.loads(str(text)), quote, exactly=True))


def contains(sql: str, text: str) -> str:
    return jsonb.strict(sql, jsonb.contains(sql, json.loads(str(text)), quote))


def has_key(sql: str, key: str) -> str:
    return jsonb.strict(sql, jsonb.has_key(sql, str(key), quote))


def has_keys(conjunction: str, sql: str, keys: Any) -> str:
    if not keys or not isinstance(keys, list):
        kinds.refuse("has_any() or has_all() without a list of keys")
    return conjunction.join(has_key(sql, key) for key in keys)


def merge(sql: str, text: str) -> str:
    value, construct = json.loads(text), "|| on JSON values other than objects"
    if not isinstance(value, dict):
        kinds.refuse(construct)
    changes = "".join(f", {jsonb.path(key)}, json({quote(json.dumps(part))})" for key, part in value.items())
    return f"iif(json_type({sql}) != 'object', {casts.unsupported(construct)}, json_set({sql}{changes}))"

"""Lookups and ordering with PostgreSQL's meaning. The left side stays as it is where possible, for its index."""

import json
import re
from decimal import Decimal
from typing import Any

from django.core.exceptions import EmptyResultSet, FullResultSet
from django.db import models
from django.db.models import expressions, lookups
from django.db.models.fields.json import KeyTextTransform
from django.db.models.sql.constants import LOUTER

from .._postgresql.compatibility import WORD_CHARACTERS, as_re2, like_as_glob
from . import pg_json
from .pg_casts import coerced, converted
from .pg_types import FIELDS, TIMESTAMPS, Compiled, declared_type, overrides, refuse, type_of
from .templates import Sql, fill, joined

_PATTERNS = {
    "contains": "instr({a}, {b}) > 0",
    "endswith": "substr({a}, length({a}) - length({b}) + 1) = {b}",
    "exact": "{a} = {b}",
    "startswith": "instr({a}, {b}) = 1",
}
_ORDERED = ("gt", "gte", "lt", "lte", "range")
_LIST_MAX = 200  # delete() splits a list into batches of a few hundred, and can put them all into one statement
# As text, this compares with a date as the timestamp does with that date's midnight.
_WITHOUT_MIDNIGHT = "replace({a}, ' 00:00:00', '')"


def _text(compiler: Any, node: Any) -> Sql:
    if overrides(node, "process_lhs", "process_rhs", "get_rhs_op"):
        refuse(f"the lookup {type(node).__name__}", "give its class an as_sqlite() method")
    if isinstance(node, lookups.Contains) and (words := pg_json.searchable(compiler, node.lhs, node.rhs)):
        return words
    return converted(compiler, node.lhs, "" if type_of(node.lhs) == "inet" else "text")


def pattern(compiler: Any, node: Any) -> Sql:
    name = node.lookup_name
    left, right = _text(compiler, node), models.Value(str(node.rhs)) if node.rhs_is_direct_value() else node.rhs
    right = converted(compiler, node.apply_bilateral_transforms(right), "text")
    if name == "startswith" and right[0] == "%s":
        prefix = compiler.connection.ops.prep_for_like_query(right[1][0])
        return fill("{a} GLOB {b}", a=left, b=("%s", [like_as_glob(prefix + "%")]))
    if name not in _PATTERNS:
        left, right = fill("unicode_upper{a}", a=left), fill("unicode_upper{a}", a=right)
    return fill(_PATTERNS[name.removeprefix("i")], a=left, b=right)


def regex(compiler: Any, node: Any) -> Any:
    text = node.rhs.value if isinstance(node.rhs, models.Value) else node.rhs
    if not isinstance(text, str):
        refuse("a regular expression that is not a constant")
    wide = as_re2(text, refuse, ignores_case=isinstance(node, lookups.IRegex))
    narrow = wide.replace(WORD_CHARACTERS, r"\w")  # which compiles to a much smaller program, and suffices for ASCII
    template = "CASE octet_length({a}) = length({a}) WHEN 1 THEN {a} REGEXP {narrow} WHEN 0 THEN {a} REGEXP {wide} END"
    return fill(template, a=_text(compiler, node), narrow=("%s", [narrow]), wide=("%s", [wide]))


def comparison(compiler: Any, node: Any) -> Any:
    name, left = node.lookup_name, type_of(node.lhs)
    if overrides(node, "as_sql") or isinstance(node.lhs, expressions.ColPairs | tuple | list):
        return None
    if left == "jsonb":
        return pg_json.lookup(compiler, node)
    if isinstance(node.lhs, KeyTextTransform) and (kind := FIELDS["text"].get_lookup(name)):
        node = kind(node.lhs, node.rhs)  # on SQLite, the lookups of a key would parse the right side as JSON
    if name not in ("exact", "in", *_ORDERED):
        return compiler.as_on_sqlite(node)
    if left == "array" or (left == "inet" and name in _ORDERED):
        refuse(f"the lookup {name} for {left}")
    node = node.copy()
    if isinstance(node.rhs, expressions.ExpressionList):
        node.rhs = expressions.ExpressionList(
            *(_comparable(compiler, one, left) for one in node.rhs.source_expressions)
        )
    elif not node.rhs_is_direct_value():
        if (right := _comparable(compiler, node.rhs, left)) is not node.rhs and name == "in":
            refuse(f"the lookup in for {left} with a subquery of {type_of(node.rhs)}")
        node.rhs = right
    elif left in TIMESTAMPS and declared_type(node.lhs) == "date":
        node.lhs = Compiled(fill(_WITHOUT_MIDNIGHT, a=compiler.operand(node.lhs)), FIELDS["date"])
    elif left == "date" and declared_type(node.lhs) in TIMESTAMPS:
        node.lhs = coerced(node.lhs, "timestamptz")
    elif isinstance(node.rhs, int) and isinstance(node.lhs, expressions.Col):
        return _with_integer(compiler, node)
    elif left in TIMESTAMPS and not node.bilateral_transforms:
        node = _with_all_spellings(compiler, node)
    is_long = name == "in" and node.rhs_is_direct_value() and len(node.rhs) > _LIST_MAX
    return (is_long and compiler.allows_subqueries and _long_list(compiler, node)) or compiler.as_on_sqlite(node)


def tuple_in(compiler: Any, node: Any) -> Any:
    """prefetch_related() uses tuples for one column too. On SQLite, they become a chain of at most 1,000 ORs."""
    if isinstance(node.lhs, expressions.ColPairs) and len(node.lhs) == 1 and node.rhs_is_direct_value():
        return compiler.compile(lookups.In(node.lhs.get_cols()[0], [value for (value,) in node.rhs]))
    return None


def _comparable(compiler: Any, node: Any, other: str) -> Any:
    if other == "date" and type_of(node) in TIMESTAMPS:
        return Compiled(fill(_WITHOUT_MIDNIGHT, a=compiler.operand(node)), FIELDS["date"])
    return coerced(node, other)


def _with_all_spellings(compiler: Any, node: Any) -> Any:
    """Django writes six fractional digits or none, but without the option, Now() stores three."""

    def spellings(value: Any) -> list[Any]:
        """They are in ascending order, and no other time sorts between them."""
        if not isinstance(value, str) or not re.fullmatch(r".{16}:\d\d(\.\d{3}000)?", value):
            return [value]
        return [value[:-3], value] if "." in value else [value, value + ".000", value + ".000000"]

    name, forms = node.lookup_name, list(map(spellings, node.process_rhs(compiler, compiler.connection)[1]))
    if all(len(one) == 1 for one in forms):
        return node
    left = Compiled(fill("{a}", a=node.process_lhs(compiler, compiler.connection)), FIELDS["text"])
    if name in ("exact", "in"):
        return lookups.In(left, [text for one in forms for text in one])
    low, high = forms[0][0], forms[-1][-1]
    return FIELDS["text"].get_lookup(name)(left, {"range": (low, high), "gt": high, "lte": high}.get(name, low))


def _with_integer(compiler: Any, node: Any) -> Any:
    """Django decides a comparison beyond the field's range itself, but older rows may have such values."""
    try:
        return compiler.as_on_sqlite(node)
    except (EmptyResultSet, FullResultSet) as decision:
        if abs(node.rhs) >= 2**63:
            raise
        node.rhs = models.Value(node.rhs)
        for_null = "OR {a} IS NULL" if isinstance(decision, FullResultSet) else "AND {a} IS NOT NULL"
        return fill(f"({{test}} {for_null})", test=compiler.as_on_sqlite(node), a=compiler.compile(node.lhs))


def _long_list(compiler: Any, node: Any) -> Sql | None:
    """A statement can have only 32,766 parameters. With the plus sign, the left side's affinity applies."""
    sql, values = node.process_rhs(compiler, compiler.connection)
    if sql.strip("(%s, )") or not all(isinstance(value, int | str | Decimal) for value in values):
        return None
    left, array = node.process_lhs(compiler, compiler.connection), json.dumps(values, default=str)
    return fill("{a} IN (SELECT +value FROM json_each({b}))", a=left, b=("%s", [array]))


def order(compiler: Any, node: Any) -> Any:
    node, source = node.copy(), node.expression
    source = source.source if isinstance(source, expressions.Ref) else source
    if source is node.expression and isinstance(source, models.Value) and type_of(source) == "integer":
        refuse("ordering by a constant integer", "PostgreSQL takes it for the position of a column, so name the field")
    if not compiler.allows_subqueries:  # in an index, which has no such clause and serves both orders
        node.nulls_first = node.nulls_last = None
        return compiler.as_on_sqlite(node)
    if not (node.nulls_first or node.nulls_last) and _is_nullable(compiler.query, source):
        node.nulls_first, node.nulls_last = node.descending, not node.descending
    if (kind := type_of(source)) in ("array", "inet") or (kind == "jsonb" and compiler.query.combinator):
        refuse(f"ordering by {kind}")
    if kind != "jsonb":
        return compiler.as_on_sqlite(node)
    if compiler.query.distinct and source is node.expression:
        refuse("distinct() with ordering by JSON that is not selected", "order by an annotation")
    terms = []
    for template in (pg_json.RANK, pg_json.SORTABLE):
        node.expression = Compiled(fill(template, a=compiler.compile(source)))
        terms.append(compiler.as_on_sqlite(node))
    return joined(", ", terms)


def order_list(compiler: Any, node: Any) -> Any:
    node = node.copy()
    node.source_expressions = [
        one if isinstance(one, models.OrderBy) else models.OrderBy(one) for one in node.source_expressions
    ]
    return compiler.as_on_sqlite(node)


def _is_nullable(query: Any, node: Any) -> bool:
    """An index can serve NULLS LAST for only one of its columns, so the clause is left out where it has no effect."""
    if query.combinator or not isinstance(node, expressions.Col) or node.alias not in query.alias_map:
        return True
    return bool(node.target.null or node.target.generated or query.alias_map[node.alias].join_type == LOUTER)

"""Compiles the expressions for which Django's SQLite backend would call a Python function, other than dates."""

import copy
from typing import TYPE_CHECKING, Any

from django.core.exceptions import FieldError
from django.db.models import Aggregate, Func, TextField, Value, Window, functions, lookups
from django.db.models.expressions import CombinedExpression, DurationExpression
from django.db.models.sql import Query, compiler

from .operations import microseconds
from .patterns import unicode_searches
from .templates import Sql, fill

if TYPE_CHECKING:
    from .base import DatabaseWrapper

_REPEAT = "CASE WHEN {count} IS NOT NULL THEN replace(hex(zeroblob({count})), '00', {text}) END"
_PADDING = _REPEAT.replace("{count}", "{b}").replace("{text}", "{c}")
_FUNCTIONS = {  # {a}, {b} and {c} are the arguments
    functions.Cot: "(1 / tan({a}))",
    functions.LPad: f"substr(substr({_PADDING}, 1, max({{b}} - length({{a}}), 0)) || {{a}}, 1, {{b}})",
    functions.Random: "((random() & 9007199254740991) / 9007199254740992.0)",
    functions.Repeat: _REPEAT.replace("{count}", "{b}").replace("{text}", "{a}"),
    functions.Reverse: (
        "(WITH RECURSIVE rq_reverse(rq_rest, rq_done) AS (SELECT CAST({a} AS TEXT), '' UNION ALL "
        "SELECT substr(rq_rest, 2), substr(rq_rest, 1, 1) || rq_done FROM rq_reverse WHERE rq_rest <> '') "
        "SELECT rq_done FROM rq_reverse WHERE rq_rest = '')"
    ),
    functions.RPad: f"substr({{a}} || {_PADDING}, 1, {{b}})",
}
if hasattr(functions, "UUID4"):  # since Django 6.1
    _FUNCTIONS[functions.UUID4] = "replace(uuid4(), '-', '')"
if hasattr(functions, "UUID7"):
    _FUNCTIONS[functions.UUID7] = "replace(uuid7(), '-', '')"
_AGGREGATES_OF_ONE_BIT = {"BIT_AND": "min", "BIT_OR": "max", "BIT_XOR": "sum"}
_TEMPORAL = ("DateField", "DateTimeField", "TimeField")
_SECONDS_BEFORE_1970 = 62135596800  # from the year 1, so that integer division never sees a negative number


class SQLCompiler(compiler.SQLCompiler):
    connection: "DatabaseWrapper"
    query: Query

    def as_sql(self, *arguments: Any, **options: Any) -> Sql:
        sql, parameters = super().as_sql(*arguments, **options)
        if self.query.select_for_update and not self.connection.features.has_select_for_update:
            sql += "" if self.connection.get_autocommit() else " FOR UPDATE"
        return sql, parameters

    def compile(self, node: Any) -> Sql:
        if isinstance(node, DurationExpression):
            return self._duration_arithmetic(node)
        if isinstance(node, CombinedExpression) and node.connector == node.BITXOR:
            return fill("(({a} | {b}) - ({a} & {b}))", a=self.compile(node.lhs), b=self.compile(node.rhs))
        if isinstance(node, lookups.Regex):
            return self._regex(node)
        aggregate = node.source_expression if isinstance(node, Window) else node
        if isinstance(aggregate, Aggregate) and aggregate.function in _AGGREGATES_OF_ONE_BIT:
            return self._bit_aggregate(node, _AGGREGATES_OF_ONE_BIT[str(aggregate.function)])
        if isinstance(node, Aggregate) and node.function == "ANY_VALUE":
            node = _with_function(node, "MIN")
        if template := next((_FUNCTIONS[kind] for kind in type(node).__mro__ if kind in _FUNCTIONS), None):
            if node.function == "UUIDV7":
                super().compile(node)  # Django refuses a shift
            if _type_of(node) == "DecimalField":  # a Decimal is sent as text, and is compared as a number only so
                template = f"CAST({template} AS NUMERIC)"
            return fill(template, **dict(zip("abc", map(self.compile, node.get_source_expressions()), strict=False)))
        compiled: Sql = super().compile(node)
        return compiled

    def _regex(self, node: lookups.Regex) -> Sql:
        value, pattern = node.process_lhs(self, self.connection), node.process_rhs(self, self.connection)
        match = super().compile(node)  # the server's REGEXP does not return NULL
        text = node.rhs.value if isinstance(node.rhs, Value) else node.rhs
        for search in reversed([*unicode_searches(text)] if isinstance(text, str) else []):
            wide = copy.copy(node)
            wide.rhs = search.pattern  # which compiles to a much larger program, so ASCII text does without it
            for arguments in search.replacements:
                wide.lhs = Func(wide.lhs, *map(Value, arguments), function="regexp_replace", output_field=TextField())
            applies = f"length(CAST({{a}} AS BLOB)) BETWEEN length({{a}}) + 1 AND {search.text_bytes_max}"
            choice = f"CASE WHEN {applies} THEN {{wide}} ELSE {{other}} END"
            match = fill(choice, a=value, wide=super().compile(wide), other=match)
        return fill("CASE WHEN {a} IS NOT NULL AND {b} IS NOT NULL THEN {match} END", a=value, b=pattern, match=match)

    def _bit_aggregate(self, node: Aggregate | Window, function: str) -> Sql:
        """Aggregates each of the 64 bits separately, with the same filter and window."""
        sql, parameters = super().compile(_with_function(node, function))
        calls = (sql.replace(f"{function}(", f"{function}(0 <> (1 << {bit}) & ", 1) for bit in range(64))
        bits = " | ".join(f"(({call} & 1) << {bit})" for bit, call in enumerate(calls))
        return f"({bits})", tuple(parameters) * 64

    def _duration_arithmetic(self, node: DurationExpression) -> Sql:
        super().compile(node)  # Django's checks of the operands
        operator, left, right = node.connector, node.lhs, node.rhs
        if operator == "+" and _type_of(right) in _TEMPORAL:
            left, right = right, left
        a, b, kind = self.compile(left), self.compile(right), _type_of(left)
        if kind not in _TEMPORAL:
            return fill("({a} * 1.0 / {b})" if operator == "/" else f"({{a}} {operator} {{b}})", a=a, b=b)
        if kind == "DateField":
            return fill(f"date({{a}}, ({operator}floor({{b}} / 86400000000.0)) || ' days')", a=a, b=b)
        total = fill(f"{_SECONDS_BEFORE_1970}000000 + {{a}} {operator} CAST({{b}} AS INTEGER)", a=microseconds(a), b=b)
        function = "time" if kind == "TimeField" else "datetime"
        whole = f"{function}({{total}} / 1000000 - {_SECONDS_BEFORE_1970}, 'unixepoch')"
        return fill(f"({whole} || replace(printf('.%06d', {{total}} % 1000000), '.000000', ''))", total=total)


def _with_function(node: Any, function: str) -> Any:
    node = node.copy()
    if isinstance(node, Window):
        node.source_expression = _with_function(node.source_expression, function)
    else:
        node.function = function
    return node


def _type_of(expression: Any) -> str:
    try:
        return str(expression.output_field.get_internal_type())
    except (AttributeError, FieldError):
        return ""


class SQLInsertCompiler(compiler.SQLInsertCompiler, SQLCompiler):
    pass


class SQLUpdateCompiler(compiler.SQLUpdateCompiler, SQLCompiler):
    pass


class SQLDeleteCompiler(compiler.SQLDeleteCompiler, SQLCompiler):
    pass


class SQLAggregateCompiler(compiler.SQLAggregateCompiler, SQLCompiler):
    pass

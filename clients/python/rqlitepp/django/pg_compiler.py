"""The compilers for compatibility=postgresql. They change no class of Django, so other connections are unaffected.

A rule takes the compiler and a node. It returns SQL, or None if the usual SQL already has PostgreSQL's meaning.
A class with an as_sqlite() method of its own is compiled as its author wrote it.
"""

import functools
import math
from collections.abc import Callable
from typing import Any

from django.core.exceptions import EmptyResultSet, FullResultSet
from django.db import models
from django.db.models import expressions, functions, lookups
from django.db.models.fields.json import KeyTransform
from django.db.models.fields.tuple_lookups import TupleIn
from django.db.models.sql import UpdateQuery
from django.db.models.sql import compiler as django_compiler

from . import compiler, pg_aggregates, pg_arrays, pg_casts, pg_functions, pg_json, pg_lookups
from .pg_types import TIMESTAMPS, check_field, declared_type, field_type, overrides, refuse, type_of
from .templates import Sql, fill

Rule = Callable[[Any, Any], Sql | None]


def _value(compiler: Any, node: Any) -> Sql | None:
    if isinstance(node.value, float) and math.isnan(node.value):
        refuse("NaN")
    if declared_type(node) == "numeric" and type_of(node) == "integer":  # Django 6 would make it a float
        return "(CAST(%s AS NUMERIC))", [str(node.value)]
    if declared_type(node) == "array":
        check_field(node.output_field)
        values = node.output_field.get_db_prep_value(node.value, compiler.connection)
        return ("NULL", ()) if values is None else ("%s", [pg_casts.array_text(values)])
    return (
        ("%s", [pg_casts.array_text(node.value)]) if isinstance(node.value, list) and not declared_type(node) else None
    )


_RULES: dict[type, Rule] = {
    expressions.Col: lambda _, node: check_field(node.target),
    expressions.CombinedExpression: pg_functions.operator,
    expressions.OrderByList: pg_lookups.order_list,
    functions.Cast: pg_casts.cast,
    functions.Collate: lambda *_: None,  # the server names a collation that it lacks
    functions.ConcatPair: pg_functions.concat,
    functions.Extract: pg_functions.extract,
    functions.JSONArray: pg_json.build,
    functions.JSONObject: pg_json.build,
    functions.Now: pg_functions.now,
    functions.datetime.TruncBase: pg_functions.calendar,
    KeyTransform: pg_json.key,
    lookups.IExact: pg_lookups.pattern,
    lookups.Lookup: pg_lookups.comparison,
    lookups.PatternLookup: pg_lookups.pattern,
    lookups.Regex: pg_lookups.regex,
    TupleIn: pg_lookups.tuple_in,
    models.Aggregate: pg_aggregates.aggregate,
    models.Case: pg_functions.case,
    models.Func: pg_functions.function,
    models.OrderBy: pg_lookups.order,
    models.Value: _value,
    models.Window: pg_aggregates.aggregate,
}
# These go by name, because importing django.contrib.postgres needs psycopg.
_CONTRIB_RULES: dict[str, Rule] = {
    **dict.fromkeys(("ArrayContainedBy", "ArrayContains", "ArrayExact", "ArrayOverlap"), pg_arrays.lookup),
    "ArrayLenTransform": pg_arrays.length,
    "OpClass": lambda compiler, node: fill("{a}", a=compiler.compile(node.source_expressions[0])),
    "RandomUUID": lambda *_: (pg_functions.RANDOM_UUID, ()),
}


@functools.cache
def _rule_for(kind: type) -> Rule | None:
    for base in kind.__mro__:
        if base.__module__.startswith("django.contrib.postgres") and not issubclass(kind, models.Aggregate):
            return _CONTRIB_RULES.get(base.__name__) or refuse(f"{kind.__name__} of django.contrib.postgres")
        if base in _RULES:
            return _RULES[base]
    return None


class SQLCompiler(compiler.SQLCompiler):
    @property
    def allows_subqueries(self) -> bool:
        """It does not in an index, a constraint or a generated column."""
        return bool(self.query.alias_cols)

    def compile(self, node: Any) -> Sql:
        if overrides(node, "as_sqlite"):
            return self.as_on_sqlite(node)
        if overrides(node, "as_postgresql"):
            refuse(f"{type(node).__name__}.as_postgresql()", "give the class an as_sqlite() method")
        rule = _rule_for(node.__class__)
        if not rule or not (result := rule(self, node)):
            return self.as_on_sqlite(node)
        if overrides(node, "as_sql"):  # which the rule has not called
            refuse(f"{type(node).__name__}.as_sql()", "give the class an as_sqlite() method")
        if (
            isinstance(node, expressions.SQLiteNumericMixin)
            and not isinstance(node, expressions.ExpressionList)
            and declared_type(node) == "numeric"
        ):
            result = fill("(CAST({a} AS NUMERIC))", a=result)  # a Decimal is sent as text
        if isinstance(node, lookups.Lookup):  # as an operand, Django would not enclose (a) = (b)
            result = fill("{a}", a=result)
        return result[0], list(result[1])

    def get_converters(self, selected: Any) -> Any:
        """Django would round all decimals of a union as it does the column of the first part."""
        if self.query.combinator:
            selected = [
                models.ExpressionWrapper(one, one.output_field) if declared_type(one) == "numeric" else one
                for one in selected
            ]
        return super().get_converters(selected)

    def _get_combinator_part_sql(self, part: Any) -> Any:
        sql = super()._get_combinator_part_sql(part)
        for (first, *_), (other, *_) in zip(self.select or (), part.select, strict=False):
            if "date" in (types := {type_of(first), type_of(other)}) and types & {*TIMESTAMPS}:
                refuse(f"{self.query.combinator}() of a date and a timestamp", "use Cast")
        return sql

    def as_on_sqlite(self, node: Any) -> Sql:
        """The rules still apply to the node's children."""
        return super().compile(node)

    def operand(self, node: Any) -> Sql:
        """Unlike compile(), it also has SQL for a result that Django knows in advance."""
        try:
            return self.compile(node)
        except FullResultSet:
            return "1", ()
        except EmptyResultSet:
            value = getattr(node, "empty_result_set_value", NotImplemented)
            if value is NotImplemented:
                value = False if getattr(node, "conditional", False) else None
            return self.compile(models.Value(value))


class _CheckedField:
    """Stands for a field that is written."""

    def __init__(self, field: Any) -> None:
        self._field = field

    def __getattr__(self, name: str) -> Any:
        if name.startswith("get_placeholder") and field_type(self._field) == "array":  # it has PostgreSQL's syntax
            raise AttributeError(name)
        return getattr(self._field, name)

    def __str__(self) -> str:
        return str(self._field)

    def get_db_prep_save(self, value: Any, connection: Any) -> Any:
        return pg_casts.checked(self._field, self._field.get_db_prep_save(value, connection), connection)


class SQLInsertCompiler(django_compiler.SQLInsertCompiler, SQLCompiler):
    def prepare_value(self, field: Any, value: Any) -> Any:
        return super().prepare_value(_CheckedField(field), value)

    def assemble_as_sql(self, fields: Any, value_rows: Any) -> Any:
        return super().assemble_as_sql([field and _CheckedField(field) for field in fields], value_rows)


class SQLUpdateCompiler(django_compiler.SQLUpdateCompiler, SQLCompiler):
    query: UpdateQuery

    def as_sql(self) -> Any:  # type: ignore[override]  # like Django's
        values = self.query.values
        self.query.values = [(_CheckedField(field), model, value) for field, model, value in values]
        try:
            return super().as_sql()
        finally:
            self.query.values = values


class SQLDeleteCompiler(django_compiler.SQLDeleteCompiler, SQLCompiler):
    pass


class SQLAggregateCompiler(django_compiler.SQLAggregateCompiler, SQLCompiler):
    pass

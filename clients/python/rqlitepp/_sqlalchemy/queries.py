"""The layer of the compiler for the clauses of a query: order, windows, and the types of results."""

import re
from collections.abc import Iterable, Iterator
from typing import Any

import sqlalchemy as sa
from sqlalchemy.sql import elements, operators, selectable

from . import analysis, casts, kinds, values
from .analysis import kind_of, unwrap
from .expressions import ExpressionCompiler, Options

_DIRECTIONS = {operators.asc_op: " ASC", operators.desc_op: " DESC"}
_NULLS = {operators.nulls_first_op: " NULLS FIRST", operators.nulls_last_op: " NULLS LAST"}


def _refusing(construct: str, advice: str = "") -> Any:
    return lambda *_, **__: kinds.refuse(construct, advice)


def _preserved_tables(source: Any) -> Iterator[Any]:
    """The tables of a FROM item that no outer join fills with NULL."""
    if isinstance(source, selectable.FromGrouping):
        yield from _preserved_tables(source.element)
    elif isinstance(source, sa.Join):
        for side in [] if source.full else [source.left] if source.isouter else [source.left, source.right]:
            yield from _preserved_tables(side)
    elif isinstance(source.element if isinstance(source, sa.Alias) else source, sa.Table):
        yield source


def _require_equality(columns: Iterable[Any]) -> None:
    """Equal documents can differ as text. That does not matter in whole rows, which a key tells apart."""
    columns = list(map(unwrap, columns))
    if not any(getattr(column, "primary_key", False) for column in columns):
        for column in columns:
            casts.require_order(kind_of(column))


def _result_type(element: Any, kind: str, declared: Any) -> Any:
    """psycopg decodes a value by its real type, whichever type SQLAlchemy expects."""
    expected = kinds.of_type(declared)
    if expected == "numeric" and isinstance(declared, sa.Numeric) and declared.asdecimal and declared.scale:
        column = unwrap(element)
        if isinstance(column, sa.Column) and all(isinstance(base, sa.Column) for base in column.base_columns):
            return values.StoredDecimal(scale=declared.scale)
    is_custom = isinstance(declared, sa.TypeDecorator | sa.types.UserDefinedType) and expected != "interval"
    if is_custom and (expected == "unknown" or kinds.common([kind, expected])):
        return declared
    if kind == expected or (expected in ("numeric", "float") and kind in kinds.NUMBERS):
        return declared
    return values.RESULT_TYPES.get(kind, declared)


class _Rendered(sa.ColumnElement[Any]):
    __visit_name__ = "rendered"

    def __init__(self, sql: str) -> None:
        self.sql = sql


class QueryCompiler(ExpressionCompiler):
    visit_array = _refusing("an array", "use JSON")
    visit_any_op_unary_operator = visit_all_op_unary_operator = _refusing("ANY or ALL", "use in_() or not_in()")
    visit_postgresql_distinct_on = _refusing("DISTINCT ON", "filter on row_number()")
    visit_lateral = _refusing("LATERAL")
    visit_tablesample = _refusing("TABLESAMPLE")
    visit_withingroup = _refusing("WITHIN GROUP")

    def visit_rendered(self, element: _Rendered, **options: Any) -> str:
        return element.sql

    def get_select_precolumns(self, select: Any, **options: Any) -> Any:
        if select._distinct_on:
            self.visit_postgresql_distinct_on()
        if select._distinct:
            _require_equality(select._all_selected_columns)
        return super().get_select_precolumns(select, **options)

    def visit_select(self, select_stmt: Any, *arguments: Any, **options: Any) -> Any:
        options.pop("include_table", None)  # in RETURNING, a subquery would confuse columns of the same name
        return super().visit_select(select_stmt, *arguments, **options)

    def visit_compound_select(self, cs: Any, *arguments: Any, **options: Any) -> Any:
        for given in zip(*map(analysis.kinds_of_columns, cs.selects), strict=False):
            kind = kinds.common(given)
            if not kind or not all(casts.is_unchanged(each, kind) for each in given):
                kinds.refuse(f"{cs.keyword.value} of {' and '.join(given)}", "add a cast")
        if cs.keyword.value != "UNION ALL":
            _require_equality(cs._all_selected_columns)
        return super().visit_compound_select(cs, *arguments, **options)

    def _row_limit_clause(self, cs: Any, **options: Any) -> str:
        """For SQLite, a negative number means no limit, and NULL is an error."""
        if cs._fetch_clause is not None and any(cs._fetch_clause_options.values()):
            kinds.refuse("FETCH with ties or a percentage")

        def count(word: str, element: Any, default: int) -> str:
            if element is None:
                return f" {word} {default}"
            sql, error = self.operand(element, options, "integer"), casts.fail(f"{word} must not be negative")
            return f" {word} iif({sql} < 0, {error}, coalesce({sql}, {default}))"

        limit = cs._limit_clause if cs._fetch_clause is None else cs._fetch_clause
        return count("LIMIT", limit, -1) + count("OFFSET", cs._offset_clause, 0)

    def visit_grouping(self, grouping: Any, *arguments: Any, **options: Any) -> Any:
        """SQLite would take the first row of a scalar subquery."""
        sql = super().visit_grouping(grouping, *arguments, **options)
        if not isinstance(grouping, sa.ScalarSelect) or len(list(grouping.element._all_selected_columns)) != 1:
            return sql
        error = casts.fail("more than one row returned by a subquery used as an expression")
        return f"(WITH _rows(_value) AS {sql} SELECT iif(count(*) > 1, {error}, _value) FROM _rows)"

    def visit_exists_unary_operator(self, exists: Any, operator: Any, **options: Any) -> str:
        return "EXISTS " + self.as_set(exists.element, options)

    def group_by_clause(self, select: Any, **options: Any) -> Any:
        _require_equality(self._resolve_label(unwrap(key)) for key in select._group_by_clauses)
        return super().group_by_clause(select, **options)

    def _label_select_column(self, select: Any, column: Any, *arguments: Any, **options: Any) -> Any:
        """SQLAlchemy expects the operand of a minus sign to name the result, but a template can repeat the operand."""
        if isinstance(column, sa.UnaryExpression) and column.operator is operators.neg:
            options["name"] = options.get("name") or options.get("fallback_label_name") or column._anon_name_label
        return super()._label_select_column(select, column, *arguments, **options)

    def _add_to_result_map(self, keyname: str, name: str, objects: Any, type_: Any) -> None:
        element = next((each for each in objects if isinstance(each, sa.ColumnElement)), None)
        if element is not None:
            outermost = self.stack[0]["selectable"] if self.stack else None
            if isinstance(outermost, sa.CompoundSelect):
                type_ = _result_type(outermost, analysis.kind_at(outermost, len(self._result_columns)), type_)
            else:
                type_ = _result_type(element, kind_of(element), type_)
        super()._add_to_result_map(keyname, name, objects, type_)

    def order_by_clause(self, select: Any, **options: Any) -> str:
        return self.ordering(select._order_by_clauses, options)

    def ordering(self, keys: Iterable[Any], options: Options) -> str:
        listed = ", ".join(filter(None, (self._sort_key(key, options) for key in keys)))
        return listed and " ORDER BY " + listed

    def _sort_key(self, key: Any, options: Options) -> str:
        """PostgreSQL sorts NULL after all values, and an enum by the position of its label."""
        if unwrap(key).__visit_name__ in ("clauselist", "tuple"):
            return ", ".join(self._sort_key(part, options) for part in unwrap(key).clauses)
        direction, nulls, bare = "", "", key
        while (modifier := getattr(unwrap(bare), "modifier", None)) in (*_DIRECTIONS, *_NULLS):
            direction, nulls = _DIRECTIONS.get(modifier, direction), _NULLS.get(modifier, nulls)
            bare = unwrap(bare).element
        value = bare if bare.__visit_name__ != "textual_label_reference" else self._resolve_label(bare)
        kind = kind_of(value)
        casts.require_order(kind)
        if kind == "enum":
            sql = casts.rank(kind, self.operand(unwrap(value).self_group(), options)) + direction + nulls
        else:
            sql = self.process(key, **options)
        is_raw = not direction and not re.fullmatch(r'[\w."]*', analysis.raw_sql(unwrap(value)))
        if nulls or is_raw or not sql or self._is_never_null(unwrap(value)):
            return sql
        return sql + (" NULLS FIRST" if direction == " DESC" else " NULLS LAST")

    def _resolve_label(self, key: Any) -> Any:
        state: Any = self.stack[-1].get("compile_state") if self.stack else None
        if state and key.__visit_name__ == "textual_label_reference":
            return state._label_resolve_dict[0].get(key.element, key)
        return key

    def _is_never_null(self, value: Any) -> bool:
        """An index provides the other order of NULLs for only one of its columns."""
        if not isinstance(value, sa.Column) or value.nullable or not self.stack:
            return False
        state: Any = self.stack[-1].get("compile_state")
        sources = state._get_display_froms() if hasattr(state, "froms") else ()
        return any(value.table in set(_preserved_tables(source)) for source in sources)

    def visit_over(self, over: Any, **options: Any) -> Any:
        window = over._clone()
        window.element = _Rendered("")
        if over.order_by is not None and len(over.order_by):
            window.order_by = elements.ClauseList(_Rendered(self._sort_key(over.order_by, options)))
        return self._with_suffix(over.element, super().visit_over(window, **options), options)

    def visit_funcfilter(self, funcfilter: Any, window: str = "", **options: Any) -> Any:
        condition = self.process(funcfilter.criterion, **options)
        return self._with_suffix(funcfilter.func, f" FILTER (WHERE {condition}){window}", options)

    def visit_aggregateorderby(self, aggregateorderby: Any, window: str = "", **options: Any) -> Any:
        order = self.ordering([aggregateorderby.order_by], options)
        return self._with_suffix(aggregateorderby.element, window, {**options, "aggregate_order": order})

    def _with_suffix(self, call: Any, suffix: str, options: Options) -> Any:
        """A template can enclose its aggregate in other calls, so it places the suffix. @compiles knows no suffix."""
        if hasattr(call, "_compiler_dispatcher") or analysis.raw_sql(call):
            return self.process(call, **options) + suffix
        return self.process(call, window=suffix, **options)

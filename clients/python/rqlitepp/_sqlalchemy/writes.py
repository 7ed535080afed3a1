"""The compiler for compatibility=postgresql. This last layer adds USING, ON CONFLICT and casts of assigned values."""

from typing import Any, cast

import sqlalchemy as sa
from sqlalchemy.sql import visitors

from . import analysis, casts, kinds
from .queries import QueryCompiler


def _column(table: Any, key: Any) -> Any:
    return table.c.get(key) if isinstance(key, str) else key


def _require_writable(column: Any) -> None:
    if getattr(column, "identity", None) is not None and column.identity.always:
        raise sa.exc.CompileError(f"cannot assign to {column.name}, an identity column defined as GENERATED ALWAYS")


def _assigned(column: Any, value: Any) -> Any:
    """The value, in a cast if the column has another encoding or a scale."""
    _require_writable(column)
    if column is None or not isinstance(value, sa.ColumnElement):
        return value
    if isinstance(value, sa.BindParameter) and value.type._isnull:  # it will get the type of the column
        return value
    source, target, type_ = analysis.kind_of(value), kinds.of_type(column.type), kinds.stored_type(column.type)
    if casts.is_unchanged(source, target) and not (target == "numeric" and type_.precision):
        return value
    return sa.cast(value, sa.Text if target == "text" else type_)


def _assigned_row(table: Any, row: Any, defaults: dict[Any, Any]) -> dict[Any, Any]:
    pairs = list(row.items() if hasattr(row, "items") else zip(table.c.keys(), row, strict=False))
    given = {getattr(key, "key", key) for key, _ in pairs}
    converted = {key: _assigned(_column(table, key), value) for key, value in pairs}
    return converted | {column: value for column, value in defaults.items() if column.key not in given}


def _assigned_select(insert: Any, defaults: dict[Any, Any]) -> Any:
    select, names = insert.select, insert._select_names
    if insert.include_insert_from_select_defaults and any(column.key not in names for column in defaults):
        kinds.refuse("from_select() with a default of another type than its column", "add a cast")
    columns = [_column(insert.table, name) for name in names]
    pairs = zip(columns, select._all_selected_columns, strict=False)
    if any(_assigned(column, value) is not value for column, value in pairs):
        select = sa.select(*map(_assigned, columns, select.subquery().c))
    if insert._post_values_clause is not None and isinstance(select, sa.Select):
        return select.where(sa.true())  # otherwise, SQLite takes ON CONFLICT for the start of a join condition
    return select


def _with_snapshot(update: Any) -> Any:
    """A subquery must not see rows that are already updated. With FROM, SQLite computes all new values first."""
    assigned = dict(getattr(update, "_ordered_values", None) or update._values or {}).values()
    parts = (part for value in assigned if isinstance(value, sa.ClauseElement) for part in visitors.iterate(value))
    if not any(isinstance(part, sa.ScalarSelect) for part in parts):
        return update
    (nothing,) = sa.select(sa.null().label("_nothing")).subquery().c
    # The condition is always true. It mentions the table, or SQLAlchemy would warn about a Cartesian product.
    return update.where(nothing.is_distinct_from(update.table.c[0].is_(None)))


def _conflict_key(table: Any, name: str) -> list[Any]:
    """The columns of the constraint that has this name, or would get it from PostgreSQL."""
    for key in getattr(table, "constraints", ()):
        if isinstance(key, sa.PrimaryKeyConstraint | sa.UniqueConstraint):
            ending = ["pkey"] if isinstance(key, sa.PrimaryKeyConstraint) else [*(c.name for c in key.columns), "key"]
            if name == (key.name or "_".join([table.name, *ending])):
                return list(key.columns)
    return kinds.refuse(f"ON CONFLICT ON CONSTRAINT {name}, which the Table does not declare,", "use index_elements")


class Compiler(QueryCompiler):
    _changed_table: Any = None  # while RETURNING is compiled

    def visit_insert(self, insert_stmt: Any, *arguments: Any, **options: Any) -> Any:
        return super().visit_insert(self._with_casts(insert_stmt, "default"), *arguments, **options)

    def visit_update(self, update_stmt: Any, *arguments: Any, **options: Any) -> Any:
        return super().visit_update(_with_snapshot(self._with_casts(update_stmt, "onupdate")), *arguments, **options)

    def visit_delete(self, delete_stmt: Any, *arguments: Any, **options: Any) -> Any:
        copy = delete_stmt._generate()  # the next method changes it
        return super().visit_delete(copy, *arguments, **options)

    def delete_extra_from_clause(
        self, delete_stmt: Any, from_table: Any, extra_froms: Any, from_hints: Any, **options: Any
    ) -> str:
        """Moves USING and WHERE into a subquery. Unlike EXISTS, IN can use the indexes of all tables."""
        sources = ", ".join(
            self.process(source, **{**options, "asfrom": True}) for source in (from_table, *extra_froms)
        )
        where = self._generate_delimited_and_list(delete_stmt._where_criteria, **options) or "1"
        delete_stmt._where_criteria = ()
        rowid = self.process(sa.column("_rowid_", _selectable=from_table))
        return f"WHERE {rowid} IN (SELECT {rowid} FROM {sources} WHERE {where})"

    def returning_clause(self, stmt: Any, returning_cols: Any, **options: Any) -> Any:
        others = self.stack[-1]["correlate_froms"] - {stmt.table}
        if any(others.intersection(column._from_objects) for column in returning_cols):
            kinds.refuse("RETURNING a column of another table")  # SQLite would take the changed table's column
        self._changed_table = stmt.table
        sql = super().returning_clause(stmt, returning_cols, **options)
        self._changed_table = None
        return sql

    def visit_table(self, table: Any, *arguments: Any, **options: Any) -> Any:
        """In SQLite, such a subquery would see some of the changes."""
        if self._changed_table is not None and table.name == self._changed_table.name:
            kinds.refuse("a subquery in RETURNING that reads the changed table")
        return super().visit_table(table, *arguments, **options)

    def _with_casts(self, original: Any, default_name: str) -> Any:
        statement, table, defaults = original._generate(), original.table, {}
        for column in table.c:
            default = getattr(column, default_name, None)
            if column.key in (self.column_keys or ()):
                _require_writable(column)
            elif getattr(default, "is_clause_element", False):
                value = getattr(column, default_name).arg
                if (converted := _assigned(column, value)) is not value:
                    defaults[column] = converted
        if statement._select_names:
            statement.select = _assigned_select(statement, defaults)
        elif statement._multi_values:
            batches = statement._multi_values
            statement._multi_values = tuple([_assigned_row(table, row, defaults) for row in rows] for rows in batches)
        elif getattr(statement, "_ordered_values", None):
            statement._ordered_values = list(_assigned_row(table, dict(statement._ordered_values), defaults).items())
        elif statement._values or defaults:
            statement._values = sa.util.immutabledict(_assigned_row(table, statement._values or {}, defaults))
        return statement

    def _inserted_table(self) -> Any:
        return cast(sa.Insert, self.stack[-1]["selectable"]).table

    def _on_conflict_target(self, clause: Any, **options: Any) -> str:
        """SQLite finds the index only if its expressions and its condition have no parameters."""
        keys, where = clause.inferred_target_elements, clause.inferred_target_whereclause
        if getattr(clause, "constraint_target", None):
            keys = _conflict_key(self._inserted_table(), clause.constraint_target)
        if keys is None:
            return ""
        inline = {"include_table": False, "use_schema": False, "inlines_values": True}
        listed = (self.preparer.quote(key) if isinstance(key, str) else self.process(key, **inline) for key in keys)
        return f"({', '.join(listed)})" + ("" if where is None else f" WHERE {self.process(where, **inline)}")

    def visit_on_conflict_do_update(self, on_conflict: Any, **options: Any) -> Any:
        on_conflict, table = on_conflict._clone(), self._inserted_table()
        on_conflict.update_values_to_set = _assigned_row(table, dict(on_conflict.update_values_to_set), {})
        return super().visit_on_conflict_do_update(on_conflict, **options)

"""Applies the operations of an Alembic batch to the stored definition of a table.

Alembic would rebuild the table from SQLAlchemy's reflection, which misses unnamed checks, collations, conflict clauses,
expression indexes and more. Instead, Alembic gets an outline with only the column names and the primary key. What it
makes of that outline has the order of the columns and everything that the batch adds.
"""

import dataclasses
import re
from typing import Any

import sqlalchemy as sa
from alembic.operations.batch import ApplyBatchImpl
from alembic.util.sqla_compat import _copy

from .._connection import Connection
from .._migrations.definition import Column, Constraint, Table, normalized, quoted
from .._migrations.migration import query
from .._migrations.rebuild import Rebuild
from .._protocol.statement import folded

_OPTIONS = {"sqlite_strict": ("STRICT", True), "sqlite_with_rowid": ("WITHOUT", False)}
_PARENT_COLUMN = """
    SELECT k."table", coalesce(k."to", (SELECT name FROM pragma_table_info(k."table") WHERE pk = k.seq + 1))
    FROM pragma_foreign_key_list(?) AS k WHERE k."table" = ? COLLATE NOCASE AND k."from" = ? COLLATE NOCASE"""


def definition(dialect: Any, column: Any) -> Column:
    return Column.parse(dialect.ddl_compiler(dialect, None).get_column_specification(column))


def altered(dialect: Any, table: Table, column: Column, changes: dict[str, Any]) -> Column:
    """After alter_column() with these arguments, apart from its name."""
    if changes.get("type_") is not None:
        typed = definition(dialect, sa.Column(column.plain_name or "c", changes["type_"]))
        column = table.with_type(column, typed.type)
        if typed.clause("COLLATE") or _has_collation(dialect, changes.get("existing_type")):
            column = column.with_clause("COLLATE", typed.clause("COLLATE"))
    if changes.get("nullable") is not None:
        column = column.with_not_null(not changes["nullable"])
    if (default := changes.get("server_default", False)) is not False:
        type_ = sa.Boolean if column.type == "BOOLEAN" else sa.Integer  # only a warning depends on it
        with_default = definition(dialect, sa.Column(column.plain_name or "c", type_, server_default=default))
        column = column.with_clause("DEFAULT", with_default.clause("DEFAULT"))
    return column


class BatchRebuild:
    """Operations name a column as it was before the batch, even after they have renamed it."""

    def __init__(self, batch: Any, driver: Connection) -> None:
        self._batch, self._driver, self._dialect = batch, driver, batch.impl.dialect
        self._names = [name for (name,) in query(driver, "SELECT name FROM pragma_table_xinfo(?)", batch.table_name)]
        self._changes: list[tuple[str, dict[str, Any]]] = []  # of stored columns
        self._dropped: list[str] = []
        added = set()
        for kind, arguments, options in batch.batch:
            if kind == "add_column":
                added.add(arguments[1].name)
            elif kind == "alter_column" and arguments[1] not in added:
                self._changes.append((arguments[1], options))
            elif kind == "drop_column" and arguments[1].name not in added:
                self._dropped.append(arguments[1].name)
        self._renames = {name: new for name, options in self._changes if (new := options.get("name")) and new != name}
        self._overrides = [] if batch.copy_from is not None else [*batch.reflect_args, *self._listened_columns()]
        self._rebuild = Rebuild(driver, batch.table_name, batch.impl.connection.exec_driver_sql, self._renames)
        self._table = self._rebuild.table
        # By the present folded name. A renamed column may have displaced another.
        self._old_names = {self._key(name): name for name in (*self._names, *self._renames)}

    def run(self) -> None:
        batch, table = self._batch, self._table
        if batch.copy_from is None:
            self._apply_naming_convention()
        operations = [operation for operation in batch.batch if not self._drop_stored(*operation[:2])]
        source = self._outline() if batch.copy_from is None else batch.copy_from
        applier = ApplyBatchImpl(
            batch.impl, source, batch.table_args, dict(batch.table_kwargs), False, batch.partial_reordering
        )
        for kind, arguments, options in operations:
            getattr(applier, kind)(*arguments, **options)
        applier._transfer_elements_to_new_table()
        assert applier.new_table is not None
        planned = Table(str(sa.schema.CreateTable(applier.new_table).compile(dialect=self._dialect)))
        added = {folded(applier.columns[name].name) for name, how in applier.column_transfers.items() if not how}
        self._drop_columns(planned, added)
        if batch.copy_from is None:
            self._update_columns(planned)
            self._update_constraints(planned, added)
            self._update_options()
        else:  # the caller has given the whole definition
            self._cast_values(planned)
            table.columns, table.table_constraints = planned.columns, planned.table_constraints
            table.options = planned.options
        applier.new_table.name = batch.table_name
        indexes = self._indexes_to_create(applier)
        self._rebuild.finish(applier.temp_table_name)
        for index in indexes:
            batch.impl.create_index(index)

    def _key(self, name: str) -> str:
        return folded(self._renames.get(name, name))

    def _listened_columns(self) -> list[Any]:
        """Those that the caller's reflect_kwargs change. The last listener is Alembic's own."""
        batch, given = self._batch, self._batch.reflect_kwargs
        if len(given) == 1 and len(given["listeners"]) == 1:
            return []
        plain, changed = (
            sa.Table(batch.table_name, sa.MetaData(), autoload_with=batch.impl.connection, **options)
            for options in ({"listeners": given["listeners"][-1:]}, given)
        )
        overridden = {one.name for one in batch.reflect_args if isinstance(one, sa.Column)}
        before = {column.name: _description(column) for column in plain.columns if column.name not in overridden}
        return [_copy(one) for one in changed.columns if before.get(one.name) not in (None, _description(one))]

    def _apply_naming_convention(self) -> None:
        """It names the keys that have no name, so that this batch or a later one can drop them."""
        for constraint in self._table.constraints if self._batch.naming_convention else ():
            if constraint.name or constraint.keyword == "CHECK":
                continue
            names = [self._old_names[key] for key in constraint.columns]
            if constraint.keyword == "REFERENCES":
                table, parent = self._batch.table_name, constraint.parent[0]
                found = [query(self._driver, _PARENT_COLUMN, table, parent, key)[0] for key in constraint.columns]
                named: sa.Constraint = sa.ForeignKeyConstraint(names, [".".join(row) for row in found])
            else:
                named = (sa.UniqueConstraint if constraint.keyword == "UNIQUE" else sa.PrimaryKeyConstraint)(*names)
            metadata = sa.MetaData(naming_convention=self._batch.naming_convention)
            sa.Table(self._batch.table_name, metadata, *(sa.Column(name, sa.Integer) for name in names), named)
            if isinstance(named.name, str):
                self._table.remove([constraint])
                self._table.add(
                    dataclasses.replace(constraint, text=f"CONSTRAINT {quoted(named.name)} {constraint.text}")
                )

    def _drop_stored(self, kind: str, arguments: tuple[Any, ...]) -> bool:
        """Whether the operation is done. Alembic reports a name that it does not know either."""
        copy_from, subject = self._batch.copy_from, arguments[-1]
        if kind == "drop_index":
            is_described = copy_from is not None and any(index.name == subject.name for index in copy_from.indexes)
            return bool(self._table.indexes.pop(folded(subject.name), None)) and not is_described
        if kind != "drop_constraint" or copy_from is not None:
            return False
        named = self._table.named(subject.name) if isinstance(subject.name, str) else []
        self._table.remove(named)
        return bool(named) or subject._type_bound

    def _outline(self) -> Any:
        overrides = {one.name: one for one in self._overrides if isinstance(one, sa.Column)}
        columns = [overrides.pop(name) if name in overrides else sa.Column(name, sa.Integer) for name in self._names]
        others = [one for one in self._overrides if not isinstance(one, sa.Column)]
        if key := self._table.primary_key:
            others.append(sa.PrimaryKeyConstraint(*(self._old_names[column] for column in key.columns)))
        metadata = sa.MetaData(naming_convention=self._batch.naming_convention)
        return sa.Table(self._batch.table_name, metadata, *columns, *overrides.values(), *others)

    def _drop_columns(self, planned: Table, added: set[str]) -> None:
        dropped = {key for key, name in self._old_names.items() if name in self._dropped}
        if self._batch.copy_from is not None:
            dropped |= self._table.columns.keys() - planned.columns.keys()
        for key in [key for key in self._table.columns if key in dropped | added]:
            self._rebuild.drop_column(key)

    def _update_columns(self, planned: Table) -> None:
        table = self._table
        overridden = {self._key(one.name) for one in self._overrides if isinstance(one, sa.Column)}
        updated = table.copy()
        for key, new in planned.columns.items():
            if key not in table.columns:
                updated.put(table.with_type(new.with_clause("PRIMARY", ""), new.type))
            elif key in overridden:
                column = table.with_type(table.columns[key], new.type).with_not_null(new.is_not_null)
                column = column.with_clause("COLLATE", new.clause("COLLATE") or column.clause("COLLATE"))
                updated.put(column.with_clause("DEFAULT", new.clause("DEFAULT")))
        for name, options in self._changes:
            if (key := self._key(name)) in table.columns:
                updated.put(altered(self._dialect, table, updated.columns[key], options))
                if options.get("type_") is not None and isinstance(options.get("existing_type"), sa.Enum | sa.Boolean):
                    updated.remove(one for one in updated.constraints if _is_check_of_type(one, key))
        self._cast_values(updated)
        table.columns = {key: updated.columns[key] for key in planned.columns} | updated.columns
        table.table_constraints = updated.table_constraints

    def _cast_values(self, updated: Table) -> None:
        """As Alembic does, except that a CAST would reduce a time to its year."""
        for key in {self._key(name) for name, options in self._changes if options.get("type_") is not None}:
            old, new = self._table.columns.get(key), updated.columns.get(key)
            if not old or not new or old.affinity == new.affinity or re.search("DATE|TIME|JSON|^ANY$", new.type):
                continue
            if {old.affinity, new.affinity} != {"REAL", "NUMERIC"}:
                self._rebuild.values[key] = f"CAST({self._rebuild.values[key]} AS {new.type})"

    def _update_constraints(self, planned: Table, added: set[str]) -> None:
        table = self._table
        created = [arguments[0] for kind, arguments, _ in self._batch.batch if kind == "add_constraint"]
        new_names = {folded(one.name) for one in created if isinstance(one.name, str) and not one._type_bound}
        stored = table.constraints
        for constraint in planned.constraints:
            if constraint.keyword == "PRIMARY" or constraint.column in added:
                continue
            if constraint.name:
                table.remove(one for one in table.constraints if one.name == constraint.name)
            if constraint.name not in new_names:  # table_args, reflect_args and types repeat what has no name
                unnamed = [one for one in table.constraints if not one.name and one in stored]
                same = [one for one in unnamed if one.signature == constraint.signature]
                table.remove(same or [one for one in unnamed if _shape(one) == _shape(constraint)])
            table.add(constraint)
        self._update_primary_key(planned.primary_key, new_names)

    def _update_primary_key(self, planned: Constraint | None, new_names: set[str]) -> None:
        table, key = self._table, self._table.primary_key
        is_given = any(isinstance(one, sa.PrimaryKeyConstraint) for one in self._batch.table_args)
        if planned and (not key or key.columns != planned.columns or planned.name in new_names or is_given):
            table.remove([key])
            table.add(planned)
        if not planned or not (key := table.primary_key):
            return
        column, wanted = table.columns[key.columns[0]], self._batch.table_kwargs.get("sqlite_autoincrement")
        is_generated = not any(one.keyword == "REFERENCES" and column.key in one.columns for one in table.constraints)
        # The outline's columns are all integers, so its AUTOINCREMENT says only what the caller or the dialect wants.
        is_rowid = column.type.upper() == "INTEGER" or wanted
        keeps = key.has_autoincrement and (key != planned or is_rowid) and wanted is not False
        table.remove_autoincrement()
        if keeps or (planned.has_autoincrement and is_generated and is_rowid):
            table.add_autoincrement()

    def _update_options(self) -> None:
        for argument, (option, value) in _OPTIONS.items():
            if argument in self._batch.table_kwargs:
                is_set = bool(self._batch.table_kwargs[argument]) == value
                self._table.options = self._table.options | {option} if is_set else self._table.options - {option}

    def _indexes_to_create(self, applier: Any) -> list[Any]:
        """Alembic's copy of a new index follows renamed columns, but loses expressions."""
        for name in applier.new_indexes:
            self._table.indexes.pop(folded(name), None)
        originals = {
            name: applier.new_indexes.pop(name)
            for name, index in list(applier.new_indexes.items())
            if not self._renames.keys() & index.columns.keys()
        }
        indexes = [*applier._gather_indexes_from_both_tables(), *originals.values()]
        return [index for index in indexes if folded(index.name) not in self._table.indexes]


def _has_collation(dialect: Any, type_: Any) -> bool:
    """An import gives the types CITEXT and CHAR a collation."""
    if type_ is None:
        return False
    type_ = sa.types.to_instance(type_)
    return type_.__visit_name__ in ("CITEXT", "CHAR") or bool(getattr(type_.dialect_impl(dialect), "collation", None))


def _description(column: Any) -> tuple[object, ...]:
    return repr(column.type), column.nullable, str(getattr(column.server_default, "arg", None))


def _shape(constraint: Constraint) -> tuple[object, ...]:
    """Equal for two checks that differ only in their constants."""
    if constraint.keyword != "CHECK":
        return constraint.signature
    return tuple(token for token in normalized(str(constraint.signature[1])) if not re.match(r"['\d(),.-]", token))


def _is_check_of_type(constraint: Constraint, column: str) -> bool:
    """Such as SQLAlchemy and an import write for an Enum or a Boolean."""
    return not constraint.name and _shape(constraint) == (*normalized(column), "IN")

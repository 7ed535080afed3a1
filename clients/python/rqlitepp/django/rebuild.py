"""Carries out the rebuild that Django has planned, on the stored definition instead of the model's."""

import copy
import re
import warnings
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from django.db.backends import ddl_references
from django.db.backends.utils import strip_quotes

from .._connection import Connection
from .._migrations.definition import Column, Constraint, Index, Table
from .._migrations.migration import stored_table
from .._migrations.rebuild import Rebuild
from .._protocol.statement import folded
from . import changes


@dataclass(frozen=True)
class Change:
    """What the operation in progress changes, as Django's objects."""

    fields: tuple[Any, ...] = ()  # the old and the new one, which may belong to a parent table
    added: Any = None  # a constraint
    removed: Any = None


def declared_names(model: Any) -> set[str]:
    return {folded(one.name) for one in (*model._meta.constraints, *model._meta.indexes)}


def _key(field: Any) -> str:
    return folded(strip_quotes(field.column))


def _targets(field: Any) -> Iterator[Any]:
    """The fields from which a foreign key takes its type: its target can be a foreign key too."""
    while field.remote_field:
        field = field.target_field
        yield field


class ModelRebuild:
    def __init__(self, editor: Any, driver: Connection, model: Any, planned: Table, altered: list[Any]) -> None:
        """`planned` is the table that Django would create, and `altered` has pairs of an old and a new field."""
        self._editor, self._model, self._planned, self._altered = editor, model, planned, altered
        self._name, self._declared = strip_quotes(model._meta.db_table), declared_names(model)
        self._driver, self._known = driver, {_key(field) for field in model._meta.local_concrete_fields}
        for key in (stored_table(driver, self._name).columns.keys() - self._known) & planned.columns.keys():
            warnings.warn(
                f"the column {key.lower()} of {self._name} is not in the model, and a field with its name replaces "
                "it and its values",
                stacklevel=1,
            )
        renames = {
            strip_quotes(old.column): strip_quotes(new.column) for old, new in altered if old.column != new.column
        }
        self._rebuild = Rebuild(driver, self._name, lambda sql: editor.execute(sql, None), renames)
        self._table = self._rebuild.table

    def run(self, created: Any, deleted: Any, change: Change, deferred: list[Any]) -> None:
        """`deferred` creates the model's indexes, and those that earlier operations have left to do."""
        self._drop_columns(created)
        self._add_columns(created)
        for old, new in self._altered:
            self._alter_column(old, new)
        self._update_unaltered_columns(change)
        self._update_primary_key([created, deleted, *(field for pair in self._altered for field in pair)])
        self._update_constraints(change)
        self._table.columns = {key: self._table.columns[key] for key in self._planned.columns} | self._table.columns
        self._rebuild.finish("new__" + self._name)
        for sql in deferred:
            if not self._is_present(sql):
                self._editor.execute(sql, None)

    def _drop_columns(self, created: Any) -> None:
        """A column that the model does not know stays, unless a new field takes its name."""
        for key in list(self._table.columns):
            if (key in self._known and key not in self._planned.columns) or (
                created and created.column and key == _key(created)
            ):
                self._rebuild.drop_column(key)

    def _add_columns(self, created: Any) -> None:
        for key, column in self._planned.columns.items():
            if key not in self._table.columns:
                if column.clause("PRIMARY"):
                    self._table.remove([self._table.primary_key])
                self._table.put(self._table.with_type(column, column.type))
        if created and created.concrete and not created.has_db_default():
            self._rebuild.values[_key(created)] = self._editor.prepare_default(self._editor.effective_default(created))

    def _alter_column(self, old_field: Any, new_field: Any) -> None:
        key, editor = _key(new_field), self._editor
        if key not in self._rebuild.values:
            return
        renamed = copy.copy(old_field)
        renamed.column = new_field.column
        old, new = editor._definition(self._model, renamed), editor._definition(self._model, new_field)
        self._table.put(editor._without_outdated_default(self._table.columns[key], new_field, old))
        changes.alter_column(self._table, old, new, self._declared)
        if old_field.null and not new_field.null:
            self._rebuild.values[key] = f"coalesce({self._rebuild.values[key]}, {editor._value_for_nulls(new_field)})"
        had_index, needs_index = (editor._field_should_be_indexed(self._model, one) for one in (old_field, new_field))
        if had_index and not needs_index:
            for index in changes.indexes_of_field(self._table, key, False, self._declared):
                del self._table.indexes[index.name]

    def _update_unaltered_columns(self, change: Change) -> None:
        altered = {old.name for old, _ in self._altered}
        for field in self._model._meta.local_concrete_fields:
            if field.name in altered or not (planned := self._planned.columns.get(_key(field))):
                continue
            self._table.put(self._editor._without_outdated_default(self._table.columns[planned.key], field, planned))
            if field.remote_field:
                self._follow_parent(field, planned, change)

    def _follow_parent(self, field: Any, planned: Column, change: Change) -> None:
        """Django rebuilds a child table, without naming a field, after the key of its parent has changed."""
        changed = [(one.model._meta.db_table, one.column) for one in change.fields if hasattr(one, "model")]
        has_changed = any((one.model._meta.db_table, one.column) in changed for one in _targets(field))
        for reference in (one for one in planned.constraints if one.keyword == "REFERENCES"):
            stored = self._table.like(reference)
            differs = len(stored) == 1 and stored[0].parent[1] not in ((), reference.parent[1])
            if differs and (has_changed or not self._refers_to_key(stored[0], field.target_field.model)):
                self._table.remove(stored)
                self._table.add(reference)
                has_changed = True
        if has_changed:
            column = self._table.with_type(self._table.columns[planned.key], planned.type)
            self._table.put(column.with_clause("COLLATE", planned.clause("COLLATE")))

    def _refers_to_key(self, reference: Constraint, parent_model: Any) -> bool:
        """It does not after the parent got another primary key, which Django leaves to the next rebuild."""
        parent = stored_table(self._driver, strip_quotes(parent_model._meta.db_table))
        keys = [one.columns for one in parent.constraints if one.keyword in ("PRIMARY", "UNIQUE")]
        keys += [index.plain_columns for index in parent.indexes.values() if index.is_unique]
        return reference.parent[1] in keys

    def _update_primary_key(self, fields: list[Any]) -> None:
        """A composite key belongs to no column. A key that Django generates must not reuse IDs."""
        stored, planned = self._table.primary_key, self._planned.primary_key
        if not planned:
            return
        if stored and stored.columns == planned.columns:
            if planned.has_autoincrement:
                self._table.add_autoincrement()
        elif any(field and field.primary_key for field in fields) or (not stored and not planned.column):
            self._table.remove([stored])
            self._table.add(planned)

    def _update_constraints(self, change: Change) -> None:
        table = self._table
        for constraint in [one for one in (change.added, change.removed) if one]:
            named, index = table.named(constraint.name), table.indexes.pop(folded(constraint.name), None)
            table.remove(named)
            if constraint is change.removed and not named and not index:  # it is stored without its name
                for one in Table(f"({constraint.constraint_sql(self._model, self._editor) or ''})").constraints:
                    table.remove([other for other in table.like(one) if other.name not in self._declared][-1:])
        for constraint in self._planned.table_constraints:
            if not constraint.name or constraint.name in table.indexes or table.named(constraint.name):
                continue
            if not table.like(constraint) or (change.added and constraint.name == folded(change.added.name)):
                table.add(constraint)

    def _is_present(self, sql: Any) -> bool:
        if not isinstance(sql, ddl_references.Statement) or not re.match("CREATE (UNIQUE )?INDEX", sql.template):
            return False
        index = Index.parse(str(sql))
        if index.table != folded(self._name):
            return False
        if index.name in self._declared:
            return index.name in self._table.indexes or bool(self._table.named(index.name))
        return changes.has_equivalent(self._table, index, self._declared)

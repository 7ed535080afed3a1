"""The schema editor. It alters a table in place where Django's SQLite backend would copy it.

See docs/develop/schema-changes.md.
"""

import contextlib
import inspect
import re
import traceback
from collections.abc import Iterator
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self

from django.db import NotSupportedError
from django.db.backends import ddl_references
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.backends.sqlite3 import schema
from django.db.backends.utils import strip_quotes
from django.db.migrations import AddField, AlterField
from django.db.models import CheckConstraint

from .._connection import Connection
from .._migrations.definition import Column, Table, normalized, quoted
from .._migrations.migration import migration_timeout, query, stored_table
from .._migrations.rebuild import drop_if_created_again
from .._protocol.statement import Statement, folded
from . import changes
from .rebuild import Change, ModelRebuild, declared_names

if TYPE_CHECKING:
    from .base import DatabaseWrapper

# Writes that cannot violate a foreign key. Any other spelling only costs a check.
_HARMLESS = re.compile(
    r"""\s*(CREATE\s | ANALYZE\b | (INSERT\ INTO|DELETE\ FROM)\ "django_migrations"\s
        | ALTER\ TABLE\ (\w+|"[^"]+")\ (RENAME\s | DROP\ (COLUMN|CONSTRAINT)\s
                                       | ADD\s(?!(?=.*REFERENCES).*\b(DEFAULT|AS)\b))
        )""",
    re.IGNORECASE | re.DOTALL | re.VERBOSE,
)


class DatabaseSchemaEditor(schema.DatabaseSchemaEditor):
    connection: "DatabaseWrapper"
    _needs_foreign_key_check = False
    _change = Change()
    _captured: list[Any] | None = None  # while it is a list, statements go there instead of being executed

    def __enter__(self) -> Self:
        if not self.connection.disable_constraint_checking():
            raise NotSupportedError(
                "the schema editor must turn foreign keys off, which is not possible in a transaction; "
                "use it outside of transaction.atomic()"
            )
        with contextlib.ExitStack() as stack, self.connection.wrap_database_errors:
            stack.callback(self.connection.enable_constraint_checking)
            self._observed = self.connection.connection
            if not self.collect_sql:
                stack.enter_context(migration_timeout(self._observed))
                stack.enter_context(self.connection.immediate_transactions())
            # Unlike an execute wrapper, it also sees what RunPython sends through the driver's own connection.
            self._observed._session.observers.append(self._observe)
            stack.callback(self._observed._session.observers.remove, self._observe)
            BaseDatabaseSchemaEditor.__enter__(self)
            if self.atomic_migration:
                stack.push(self.atomic)
            self._cleanup = stack.pop_all()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if kind:
            self._cleanup.__exit__(kind, error, trace)
            return
        with self._cleanup:  # a failure here must also release the write lock
            for sql in self.deferred_sql:
                self.execute(sql, None)
            if self._needs_foreign_key_check or self.connection.connection is not self._observed:
                self.connection.check_constraints()

    def execute(self, sql: Any, params: Any = ()) -> None:
        if self._captured is not None:
            self._captured.append(sql)
            return
        if isinstance(sql, ddl_references.Statement):
            if sql.template.startswith("CREATE") and not self.collect_sql:
                self._avoid_taken_name(sql)
        elif not self.collect_sql:
            with self._driver() as driver:
                drop_if_created_again(driver, str(sql))
        super().execute(sql, params)

    def add_field(self, model: Any, field: Any) -> None:
        column = self._column_to_add(model, field)
        if column is None:
            super().add_field(model, field)
            return
        # Existing rows do not store the column, so dropping the default afterward updates them all.
        self._alter_table(model, f"ADD COLUMN {column}")
        if not (final := self._without_outdated_default(column, field)).is_equivalent(column):
            with self._harmless():
                self._alter_table(model, f"ALTER COLUMN {final.name} TO {final}")
        self.deferred_sql.extend(self._field_indexes_sql(model, field))
        self._run_deferred_sql()

    def remove_field(self, model: Any, field: Any) -> None:
        if not self.collect_sql and field.concrete and not field.many_to_many and self._is_used(model, field):
            self._remake_table(model, delete_field=field)
        else:
            super().remove_field(model, field)

    def _alter_field(self, model: Any, old_field: Any, new_field: Any, *arguments: Any, **options: Any) -> None:
        columns = self._columns_to_alter(model, old_field, new_field)
        if columns is None:
            with self._changing(fields=(old_field, new_field)):
                super()._alter_field(model, old_field, new_field, *arguments, **options)
            return
        old, new = columns
        self._run_deferred_sql()
        if old_field.null and not new_field.null:
            self._fill_nulls(model, new_field)
        with self._harmless():
            if not new.is_equivalent(old):
                self._alter_table(model, f"ALTER COLUMN {new.name} TO {new}")
            self._alter_field_index(model, old_field, new_field)
        if new.clause("REFERENCES") not in ("", old.clause("REFERENCES")) and not self.collect_sql:
            self._needs_foreign_key_check = True

    def add_constraint(self, model: Any, constraint: Any) -> None:
        if isinstance(constraint, CheckConstraint) and (self.collect_sql or not self._has_check(model, constraint)):
            BaseDatabaseSchemaEditor.add_constraint(self, model, constraint)
            self._run_deferred_sql()
        else:
            with self._changing(added=constraint):
                super().add_constraint(model, constraint)

    def remove_constraint(self, model: Any, constraint: Any) -> None:
        if isinstance(constraint, CheckConstraint) and (self.collect_sql or self._has_check(model, constraint)):
            self.execute(constraint.remove_sql(model, self), None)
            self._run_deferred_sql()
        else:
            with self._changing(removed=constraint):
                super().remove_constraint(model, constraint)

    def remove_index(self, model: Any, index: Any) -> None:
        with self._harmless():  # it is not unique, so no foreign key depends on it
            super().remove_index(model, index)

    def _remake_table(
        self, model: Any, create_field: Any = None, delete_field: Any = None, alter_fields: Any = None
    ) -> None:
        """For sqlmigrate, the database may be at any migration, so only the model can be used."""
        if self.collect_sql or not self._stored(model).columns:
            super()._remake_table(model, create_field, delete_field, alter_fields)
            return
        statements: list[Any] = []
        self._captured = statements
        try:
            super()._remake_table(model, create_field, delete_field, alter_fields)
        finally:
            self._captured = None
        create_table, _copy, _drop, _rename, *deferred = statements
        with self._driver() as driver:
            rebuild = ModelRebuild(self, driver, model, Table(create_table), alter_fields or [])
            rebuild.run(create_field, delete_field, self._change, deferred)

    @contextlib.contextmanager
    def _changing(self, **change: Any) -> Iterator[None]:
        """Django does not pass these reasons for a rebuild to _remake_table()."""
        before, self._change = self._change, Change(**change)
        try:
            yield
        finally:
            self._change = before

    def _observe(self, statement: Statement, *_: object) -> None:
        writes = not statement.only_reads and not statement.controls_transaction and statement.verb != "PRAGMA"
        if writes and not _HARMLESS.match(statement.sql):
            self._needs_foreign_key_check = True

    @contextlib.contextmanager
    def _harmless(self) -> Iterator[None]:
        before = self._needs_foreign_key_check
        yield
        self._needs_foreign_key_check = before

    def _column_to_add(self, model: Any, field: Any) -> Column | None:
        """None unless the field has a literal default and ADD COLUMN accepts it."""
        if field.many_to_many or field.unique or field.generated or not (column := self._definition(model, field)):
            return None
        if not field.has_db_default() and (default := self.effective_default(field)) is not None:
            column = column.with_clause("DEFAULT", "DEFAULT " + self.prepare_default(default))
        table = Table("") if self.collect_sql else self._stored(model)
        if not column.has_literal_default or table.column(field.column):
            return None
        return table.with_type(column, column.type)

    def _columns_to_alter(self, model: Any, old_field: Any, new_field: Any) -> tuple[Column, Column] | None:
        """The present and the new definition, or None if the change is left to Django."""
        declared, new = self._definition(model, old_field), self._definition(model, new_field)
        if not declared or not new or old_field.column != new_field.column or not new.is_stored_like(declared):
            return None
        before = self._assumed(model, declared) if self.collect_sql else self._stored(model)
        if new_field.generated or not (old := before.columns.get(new.key)):
            return None
        after = before.copy()
        after.put(self._without_outdated_default(old, new_field, declared))
        changes.alter_column(after, declared, new, declared_names(model))
        new = after.columns[new.key]
        after.put(old)
        if not new.is_stored_like(old) or after.constraints != before.constraints:
            return None
        if new_field.primary_key and not new.is_equivalent(old):
            return None
        if old_field.rel_db_type(self.connection) != new_field.rel_db_type(self.connection) and _is_target(new_field):
            return None
        if old_field.null and not new_field.null and old.clause("CHECK") not in ("", new.clause("CHECK")):
            return None  # the old check could reject the value that replaces NULL
        return old, new

    def _assumed(self, model: Any, declared: Column) -> Table:
        """For sqlmigrate, the database may be at any migration. The column is as declared, with the default that
        add_field() may have kept, and with the model's constraints that an import has put into its definition."""
        table = Table(f"({declared})")
        if stored := self._stored(model).columns.get(declared.key):
            if not declared.clause("DEFAULT"):
                table.put(declared.with_clause("DEFAULT", stored.clause("DEFAULT")))
            for constraint in stored.constraints:
                if constraint.name in declared_names(model):
                    table.add(constraint)
        return table

    def _without_outdated_default(self, column: Column, field: Any, declared: Column | None = None) -> Column:
        """Django stores no default, so an INSERT that omits a nullable column writes NULL. The one that add_field()
        needs for the existing rows may stay only while the field would supply the same value. `declared` is the
        definition from before the change; a column that is spelled differently has its default from someone else."""
        if not field.null or field.has_db_default() or not column.has_literal_default:
            return column
        if declared and (_spelling(column) != _spelling(declared) or declared.clause("DEFAULT")):
            return column
        is_constant = field.has_default() and (not callable(field.default) or field.default in (dict, list))
        lasts = is_constant and not _has_one_off_default(field)
        if lasts and column.clause("DEFAULT") == "DEFAULT " + self.prepare_default(self.effective_default(field)):
            return column
        return column.with_clause("DEFAULT", "")

    def _is_used(self, model: Any, field: Any) -> bool:
        """Whether DROP COLUMN would fail on a constraint or an index, or would remove a check of other columns."""
        table, key = self._stored(model), folded(strip_quotes(field.column))
        return any(index.uses(key) for index in table.indexes.values()) or any(
            (key in one.columns) != (one.column == key) or one.column == key and one.keyword in ("PRIMARY", "UNIQUE")
            for one in table.constraints
        )

    def _definition(self, model: Any, field: Any) -> Column | None:
        """As in CREATE TABLE. None for a field without a column."""
        sql, parameters = self.column_sql(model, field)
        if sql is None or parameters:
            return None
        parts = [self.quote_name(field.column), sql]
        if check := field.db_parameters(connection=self.connection)["check"]:
            parts.append(self.sql_check_constraint % {"check": check})
        parts.append(field.db_type_suffix(connection=self.connection) or "")
        if field.remote_field and field.db_constraint:
            target = field.remote_field.model._meta
            names = {"to_table": target.db_table, "to_column": target.get_field(field.remote_field.field_name).column}
            reference = {key: self.quote_name(name) for key, name in names.items()}
            if hasattr(self, "_create_on_delete_sql"):  # since Django 6.1
                reference["on_delete_db"] = self._create_on_delete_sql(model, field)
            parts.append(self.sql_create_inline_fk % reference)
        return Column.parse(" ".join(parts))

    def _value_for_nulls(self, field: Any) -> str:
        is_stored = field.has_db_default()
        return str(self.db_default_sql(field)[0] if is_stored else self.prepare_default(self.effective_default(field)))

    def _fill_nulls(self, model: Any, field: Any) -> None:
        if (default := self._value_for_nulls(field)) == "NULL":
            return
        table = self._stored(model)
        names = {"table": self.quote_name(model._meta.db_table), "column": self.quote_name(field.column)}
        sql = self.sql_update_with_default % {**names, "default": default}
        if "CONFLICT" in normalized(table.definition()):  # which would delete or skip rows
            sql = sql.replace("UPDATE", "UPDATE OR ABORT", 1)
        key = folded(strip_quotes(field.column))
        may_violate = table.triggers or any(
            one.keyword == "REFERENCES" and key in one.columns for one in table.constraints
        )
        with contextlib.nullcontext() if may_violate else self._harmless():
            self.execute(sql, None)

    def _alter_field_index(self, model: Any, old_field: Any, new_field: Any) -> None:
        had_index, needs_index = (self._field_should_be_indexed(model, field) for field in (old_field, new_field))
        if needs_index and not had_index:
            self.execute(self._create_index_sql(model, fields=[new_field]), None)
        elif had_index and not needs_index:
            key = folded(strip_quotes(old_field.column))
            found = changes.indexes_of_field(self._stored(model), key, False, declared_names(model))
            names = [index.name.encode().lower().decode() for index in found]
            if self.collect_sql and not names:
                names = [self._create_index_name(model._meta.db_table, [old_field.column])]
            for name in names:
                self.execute(self.sql_delete_index % {"name": quoted(name)}, None)

    def _avoid_taken_name(self, create_index: Any) -> None:
        """The index of a renamed table or column keeps its generated name until the table is rebuilt. Migrations that
        were written for SQLite may rely on such a rebuild, and generate the name again."""
        name = create_index.parts.get("name")
        if not isinstance(name, ddl_references.IndexName):
            return
        generated = self._create_index_name(name.table, name.columns, name.suffix)
        if strip_quotes(str(name)) == generated:
            while self._exists("SELECT 1 FROM sqlite_schema WHERE name = ?", generated):
                generated += "_"
                create_index.parts["name"] = self.quote_name(generated)

    def _run_deferred_sql(self) -> None:
        """A rebuild does so too, and later operations may rely on these indexes."""
        while self.deferred_sql:
            self.execute(self.deferred_sql.pop(0), None)

    def _alter_table(self, model: Any, change: str) -> None:
        self.execute(f"ALTER TABLE {self.quote_name(model._meta.db_table)} {change}", None)

    def _has_check(self, model: Any, constraint: Any) -> bool:
        return self._stored(model).has_check(constraint.name)

    def _stored(self, model: Any) -> Table:
        with self._driver() as driver:
            return stored_table(driver, strip_quotes(model._meta.db_table))

    def _exists(self, sql: str, name: str) -> bool:
        with self._driver() as driver:
            return bool(query(driver, sql, strip_quotes(name)))

    @contextlib.contextmanager
    def _driver(self) -> Iterator[Connection]:
        self.connection.ensure_connection()
        with self.connection.wrap_database_errors:
            yield self.connection.connection


def _spelling(column: Column) -> tuple[str, ...]:
    return column.name, column.type, column.clause("NULL")


def _has_one_off_default(field: Any) -> bool:
    """For preserve_default=False, the operation sets the field's default while it calls the schema editor. Nothing
    but the operation on the stack distinguishes that from a lasting default."""
    for frame, _ in traceback.walk_stack(inspect.currentframe()):
        if isinstance(operation := frame.f_locals.get("self"), AddField | AlterField):
            return not operation.preserve_default and operation.name == field.name
    return False


def _is_target(field: Any) -> bool:
    """Whether foreign keys may take their type from this field."""
    relations = field.model._meta.related_objects if field.unique else []
    names = field.name, field.attname
    return field.primary_key or any(getattr(relation, "field_name", None) in names for relation in relations)

"""Migrations with compatibility=postgresql: a constraint is enforced or refused, and a new type converts the rows."""

import contextlib
import copy
import re
from types import TracebackType
from typing import Any

from django.db import NotSupportedError, OperationalError, transaction
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.backends.ddl_references import Columns
from django.db.models.sql import Query

from .._protocol.statement import _tokens
from .pg_casts import Assigned, checked, holds_all_values
from .pg_types import Compiled, check_field, field_type, refuse, refused
from .schema import DatabaseSchemaEditor
from .templates import Sql

_VALIDATION = re.compile(r'ALTER TABLE .* (NOT VALID|VALIDATE CONSTRAINT(?= "))( "[^"]+")?', re.DOTALL)


class PostgreSQLSchemaEditor(DatabaseSchemaEditor):
    """Every index is a B-tree: its method, storage parameters and INCLUDE columns change no result."""

    sql_create_index = "CREATE INDEX %(name)s ON %(table)s (%(columns)s)%(condition)s"
    sql_delete_index = sql_delete_unique = "DROP INDEX IF EXISTS %(name)s"  # an import leaves some out

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            super().__exit__(kind, error, trace)  # which runs the deferred statements
        except OperationalError as deferred:
            _check_subqueries(deferred)
            raise
        _check_subqueries(error)

    def execute(self, sql: Any, params: Any = ()) -> None:
        if isinstance(sql, str) and (clause := _VALIDATION.fullmatch(sql)):
            refuse(clause[1], "use AddConstraint")
        super().execute(sql, params)

    def table_sql(self, model: Any) -> Any:
        for constraint in model._meta.constraints:
            _check_constraint(constraint)
        return super().table_sql(model)

    def column_sql(self, model: Any, field: Any, include_default: bool = False) -> Any:
        check_field(field)
        sql, parameters = super().column_sql(model, field, include_default)
        if sql and field_type(field) == "array":
            sql = "text" + sql.removeprefix(field.db_type(self.connection))
        return sql, parameters

    def add_field(self, model: Any, field: Any) -> None:
        """Django takes every Value for a literal, but ADD COLUMN does not accept one with a cast."""
        if field.has_db_default() and self.db_default_sql(field)[0].startswith("("):
            self._remake_table(model, create_field=field)
        else:
            super().add_field(model, field)

    def add_index(self, model: Any, index: Any, concurrently: bool = False) -> None:
        super().add_index(model, index)

    def remove_index(self, model: Any, index: Any, concurrently: bool = False) -> None:
        super().remove_index(model, index)

    def add_constraint(self, model: Any, constraint: Any) -> None:
        _check_constraint(constraint)
        super().add_constraint(model, constraint)

    def remove_constraint(self, model: Any, constraint: Any) -> None:
        options = ("include", "opclasses", "deferrable", "expressions")
        if getattr(constraint, "nulls_distinct", None) is None and not any(
            getattr(constraint, one, ()) for one in options
        ):
            super().remove_constraint(model, constraint)
        elif self._stored(model).named(constraint.name):  # an import has put it into the table's definition
            with self._changing(removed=constraint):
                self._remake_table(model)
        else:
            self._run_deferred_sql()
            self.execute(self.sql_delete_index % {"name": self.quote_name(constraint.name)}, None)

    def effective_default(self, field: Any) -> Any:
        value = super().effective_default(field)
        return None if value is None else checked(field, value, self.connection)

    def db_default_sql(self, field: Any) -> Sql:
        sql, parameters = self._assigned(field._db_default_expression, field)
        return self._with_literals((sql if sql in ("%s", "NULL") else f"({sql})", parameters)), []

    def _column_generated_sql(self, field: Any) -> Any:
        field = copy.copy(field)
        field.expression = Assigned(field.expression, output_field=field.output_field)
        return super()._column_generated_sql(field)

    def _index_include_sql(self, model: Any, columns: Any) -> str:
        return ""

    def _create_unique_sql(self, model: Any, fields: Any, *arguments: Any, **options: Any) -> Any:
        equal_nulls = options.pop("nulls_distinct", None) is False
        statement = super()._create_unique_sql(model, fields, *arguments, **options)
        if equal_nulls:  # also for a NOT NULL column, which a later migration may change
            columns = [field.column for field in fields]
            template = "{0} IS NULL, ifnull({0}, 0)"
            statement.parts["columns"] = Columns(
                model._meta.db_table, columns, lambda name: template.format(self.quote_name(name))
            )
        return statement

    def _alter_field(self, model: Any, old_field: Any, new_field: Any, *arguments: Any, **options: Any) -> None:
        if not old_field.generated and not holds_all_values(new_field, old_field, self.connection):
            self._convert_rows(model, old_field, new_field)
        super()._alter_field(model, old_field, new_field, *arguments, **options)

    def _convert_rows(self, model: Any, old_field: Any, new_field: Any) -> None:
        table, column = self.quote_name(model._meta.db_table), self.quote_name(old_field.column)
        try:
            if field_type(new_field) == "array":
                refuse("a cast to another type of array")
            value = self._with_literals(self._assigned(Compiled((column.replace("%", "%%"), ()), old_field), new_field))
        except NotSupportedError:  # an empty column needs no cast
            error = refused(f"a cast from {field_type(old_field)} to {field_type(new_field)}")
            value = f"iif({column} IS NULL, NULL, {error})"
        triggers = self._stored(model).triggers  # ALTER TYPE fires none in PostgreSQL
        drops = [f"DROP TRIGGER {_tokens(sql)[2]}" for sql in triggers]
        with transaction.atomic(self.connection.alias) if triggers else contextlib.nullcontext():
            for sql in [*drops, f"UPDATE {table} SET {column} = {value} WHERE {column} IS NOT {value}", *triggers]:
                BaseDatabaseSchemaEditor.execute(self, sql, None)

    def _assigned(self, node: Any, field: Any) -> Sql:
        compiler = Query(None).get_compiler(connection=self.connection)
        return Assigned(node, output_field=field).as_sqlite(compiler, self.connection)

    def _with_literals(self, sql: Sql) -> str:
        return sql[0] % tuple(map(self.quote_value, sql[1]))


def _check_subqueries(error: BaseException | None) -> None:
    """The server judges this, because Django also compiles the constraints that it only removes."""
    if isinstance(error, OperationalError) and (place := re.search("subqueries prohibited (in .*)", str(error))):
        refuse(f"Reverse or another subquery {place[1]}")


def _check_constraint(constraint: Any) -> None:
    if any(kind.__name__ == "ExclusionConstraint" for kind in type(constraint).__mro__):
        refuse(f"the ExclusionConstraint {constraint.name}")
    if getattr(constraint, "deferrable", None):
        refuse(f"the deferrable constraint {constraint.name}", "remove deferrable to check each row immediately")
    if getattr(constraint, "nulls_distinct", None) is False and constraint.expressions:
        refuse(f"nulls_distinct=False with expressions in {constraint.name}", "use Coalesce")

"""Makes Alembic alter tables in place, and rebuild parent tables while foreign keys are enforced.

The SQLAlchemy dialect imports this module. Alembic selects its implementation by the dialect's name, which we share
with SQLite, and has no hook around a revision or a batch. So the end of this file wraps three of its methods; for any
other driver, they only call the original.
"""

import contextlib
import re
import weakref
from collections.abc import Iterator
from typing import Any

import sqlalchemy as sa
from alembic.ddl.impl import DefaultImpl
from alembic.ddl.sqlite import SQLiteImpl
from alembic.operations.batch import BatchOperationsImpl
from alembic.runtime.migration import MigrationContext
from alembic.util import CommandError

from .._connection import Connection
from .._errors import Error
from .._migrations.definition import Table, quoted
from .._migrations.migration import MigrationTransaction, has_child_rows, query, stored_table
from .._migrations.rebuild import drop_if_created_again
from .._postgresql.compatibility import refusal
from .._protocol.statement import Statement, examine, folded
from .batch import BatchRebuild, altered, definition
from .postgresql import CompatibleImpl

# A rebuild applies a whole batch at once, so a batch may name a column before it adds it.
_ORDER = ("drop_index", "drop_constraint", "add_column", "alter_column", "add_constraint", "create_index")
_KEY = "rqlitepp_migration"
# The queries of SQLAlchemy's inspector. Other writers do not change their results, so they need no lock.
_INSPECTION = re.compile(
    r"""\s*(PRAGMA\ (\S+\.)?(table_|index_|foreign_key_list|database_list)
        | SELECT\ (name|sql)\ FROM\s+(\(SELECT\ \*\ FROM\ )?(\S+\.)?sqlite_(temp_)?(master|schema)\b)""",
    re.IGNORECASE | re.VERBOSE,
)


@contextlib.contextmanager
def _sqlalchemy_errors() -> Iterator[None]:
    try:
        yield
    except Error as error:
        raise sa.exc.DBAPIError.instance(None, None, error, Error) from error


class _Transactions:
    """Follows the transactions of one SQLAlchemy connection. It changes only those in which a migration runs."""

    def __init__(self, connection: Any) -> None:
        self._connection = weakref.proxy(connection)
        self._is_migrating = False
        sa.event.listen(connection, "before_cursor_execute", self._before_statement)
        sa.event.listen(connection, "commit", lambda _: self.end(commit=True))
        sa.event.listen(connection, "rollback", lambda _: self.end(commit=False))
        if not sa.event.contains(connection.engine.pool, "reset", _on_return_to_pool):
            sa.event.listen(connection.engine.pool, "reset", _on_return_to_pool)

    @property
    def driver(self) -> Connection:
        connection: Connection = self._connection.connection.dbapi_connection
        return connection

    def current(self) -> MigrationTransaction:
        if _KEY not in self._connection.info:
            if not self._connection.in_transaction():
                self.driver.commit()  # a PRAGMA in a "connect" listener has begun a transaction
            self._connection.info[_KEY] = MigrationTransaction(self.driver)
        transaction: MigrationTransaction = self._connection.info[_KEY]
        return transaction

    @contextlib.contextmanager
    def migrating(self) -> Iterator[None]:
        before, self._is_migrating = self._is_migrating, True
        try:
            with _sqlalchemy_errors():
                yield
        finally:
            self._is_migrating = before

    @contextlib.contextmanager
    def atomic(self) -> Iterator[None]:
        """Holds the write lock. In autocommit mode, the block is a transaction of its own."""
        is_own = self.driver.autocommit is True and not self.driver.in_transaction
        succeeded = False
        try:
            with self.migrating():
                self.current().lock()
                yield
            succeeded = True
        finally:
            if is_own:
                self.end(commit=succeeded)

    def end(self, commit: bool) -> None:
        if self._connection.invalidated or not (transaction := self._connection.info.pop(_KEY, None)):
            return
        try:
            if commit and transaction.is_migration:
                with _sqlalchemy_errors():
                    transaction.commit()
        finally:
            try:
                transaction.close()
            except Error as error:  # foreign keys may still be off
                self._connection.invalidate(error)

    def _before_statement(self, connection: object, cursor: object, sql: str, *_: object) -> None:
        if not self._is_migrating:
            return
        with _sqlalchemy_errors():
            statement, transaction = examine(sql), self.current()
            if self.driver.autocommit is True or statement.verb in ("BEGIN", "COMMIT", "ROLLBACK", "VACUUM"):
                transaction.extend_timeout()
            elif not _INSPECTION.match(sql):
                self._lock_for(statement, transaction)
            if statement.verb == "CREATE":
                drop_if_created_again(self.driver, sql)

    @staticmethod
    def _lock_for(statement: Statement, transaction: MigrationTransaction) -> None:
        # On a file, this PRAGMA works until the first change of rows, because sqlite3 begins a transaction there.
        if statement.foreign_keys and statement.subject == "FOREIGN_KEYS" and not transaction.has_changed_rows:
            transaction.set_foreign_keys(statement.foreign_keys == "ON")
        transaction.lock()


def _on_return_to_pool(dbapi_connection: object, record: Any, state: Any) -> None:
    """For a connection that neither committed nor rolled back. The pool discards it if this fails."""
    if record and (transaction := record.info.pop(_KEY, None)) and state.asyncio_safe:
        transaction.close()


_transactions: weakref.WeakKeyDictionary[Any, _Transactions] = weakref.WeakKeyDictionary()


class RqliteImpl(SQLiteImpl):
    """For a live connection. With --sql, the stored definitions are unknown, and SQLiteImpl is used."""

    connection: sa.Connection

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        if self.connection not in _transactions:
            _transactions[self.connection] = _Transactions(self.connection)
        self.transactions = _transactions[self.connection]
        self.transactions.current()  # records the query for the current revision

    def _exec(self, *arguments: Any, **options: Any) -> Any:
        with self.transactions.migrating():
            return super()._exec(*arguments, **options)

    def execute(self, *arguments: Any, **options: Any) -> None:
        with self.transactions.current().discarding_results():
            super().execute(*arguments, **options)

    def bulk_insert(self, *arguments: Any, **options: Any) -> None:
        with self.transactions.current().discarding_results():
            super().bulk_insert(*arguments, **options)

    def alter_column(self, table_name: str, column_name: str, **changes: Any) -> None:
        if not self.connection.in_transaction():
            self.connection.begin()  # as any statement would
        with self.transactions.atomic():
            table = stored_table(self.transactions.driver, table_name)
            if (old := table.column(column_name)) is None or not _is_ordinary_change(changes):
                super().alter_column(table_name, column_name, **changes)
                return
            new, transaction = altered(self.dialect, table, old, changes), self.transactions.current()
            if not new.is_equivalent(old):
                self.connection.exec_driver_sql(f"ALTER TABLE {quoted(table_name)} ALTER COLUMN {old.name} TO {new}")
            if not new.is_stored_like(old) and transaction.enforces_foreign_keys():
                transaction.needs_foreign_key_check = True
            if changes.get("name") not in (None, column_name):
                super().alter_column(table_name, column_name, name=changes["name"])

    def drop_column(self, table_name: str, column: Any, **options: Any) -> None:
        """As in PostgreSQL, the named checks of this column alone go with it. SQLite would refuse."""
        if not self.connection.in_transaction():
            self.connection.begin()
        with self.transactions.migrating():
            table = stored_table(self.transactions.driver, table_name)
        constraints = table.table_constraints if options.get("schema") in (None, "main") else []
        checks = [one for one in constraints if one.columns == (folded(column.name),) and table.has_check(one.name)]
        with self.transactions.atomic() if checks else contextlib.nullcontext():
            for check in checks:
                self.connection.exec_driver_sql(
                    f"ALTER TABLE {quoted(table_name)} DROP CONSTRAINT {quoted(check.name)}"
                )
            super().drop_column(table_name, column, **options)

    def add_constraint(self, const: Any, **options: Any) -> None:
        if _is_named_check(const):
            DefaultImpl.add_constraint(self, const, **options)
        else:
            super().add_constraint(const, **options)

    def drop_constraint(self, const: Any, **options: Any) -> None:
        with self.transactions.migrating():
            if _is_stored_check(const, stored_table(self.transactions.driver, const.table.name)):
                DefaultImpl.drop_constraint(self, const, **options)
            else:
                super().drop_constraint(const, **options)

    def plan(self, batch: Any) -> None:
        """Avoids the rebuild of a batch, or prepares it."""
        if not batch._should_recreate():
            return
        if self._can_alter_in_place(batch):
            batch.recreate = "never"
            batch.batch.sort(key=lambda operation: _ORDER.index(operation[0]))
        elif has_child_rows(self.transactions.driver, batch.table_name):
            self.transactions.current().set_foreign_keys(False)

    def _can_alter_in_place(self, batch: Any) -> bool:
        # These arguments describe the new table. Alembic adds one listener itself.
        described = batch.table_args or batch.table_kwargs or batch.reflect_args or batch.naming_convention
        customized = len(batch.reflect_kwargs) > 1 or len(batch.reflect_kwargs["listeners"]) > 1
        if (
            batch.recreate != "auto"
            or batch.copy_from is not None
            or batch.partial_reordering
            or described
            or customized
        ):
            return False
        table = stored_table(self.transactions.driver, batch.table_name)
        changed = [arguments[1] for kind, arguments, _ in batch.batch if kind == "alter_column"]
        dropped = [arguments[0].name for kind, arguments, _ in batch.batch if kind == "drop_constraint"]
        key = query(self.transactions.driver, "SELECT name FROM pragma_table_info(?) WHERE pk", batch.table_name)

        def is_possible(kind: str, subject: Any, options: dict[str, Any]) -> bool:
            if kind == "alter_column":
                # The other operations of a batch refer to a renamed column by its old name.
                if (name := options.get("name")) and (len(changed) < len(batch.batch) or table.column(name)):
                    return False
                old = table.column(subject)
                if old is None or (subject,) in key or changed.count(subject) > 1 or not _is_ordinary_change(options):
                    return False
                return altered(self.dialect, table, old, options).is_stored_like(old)
            if kind == "add_column":
                if subject.primary_key or subject.computed is not None or any(options.values()):
                    return False
                is_constant = subject.server_default is None or definition(self.dialect, subject).has_literal_default
                return is_constant and not table.column(subject.name)
            if kind == "add_constraint" and _is_named_check(subject):
                return subject.name in dropped or not _is_stored_check(subject, table)
            if kind == "drop_constraint":
                return _is_stored_check(subject, table)
            return kind in ("create_index", "drop_index")

        return all(is_possible(kind, arguments[-1], options) for kind, arguments, options in batch.batch)


def _is_stored_check(constraint: Any, table: Table) -> bool:
    return constraint._create_rule is None and isinstance(constraint.name, str) and table.has_check(constraint.name)


def _is_ordinary_change(changes: dict[str, Any]) -> bool:
    is_generated = isinstance(changes.get("server_default"), sa.Computed | sa.Identity)
    is_moved = changes.get("insert_before") or changes.get("insert_after")
    return not is_generated and not is_moved and changes.get("schema") in (None, "main")


def _is_named_check(constraint: Any) -> bool:
    """Not the constraint of a Boolean or Enum type."""
    is_check = isinstance(constraint, sa.CheckConstraint)
    return is_check and constraint._create_rule is None and isinstance(constraint.name, str)


_original_get_by_dialect = DefaultImpl.get_by_dialect
_original_flush = BatchOperationsImpl.flush
_original_run_migrations = MigrationContext.run_migrations


def _get_by_dialect(dialect: Any) -> Any:
    registered = _original_get_by_dialect(dialect)  # a project may have its own subclass of SQLiteImpl

    def create(dialect: Any, connection: Any, as_sql: bool, *arguments: Any, **options: Any) -> Any:
        if as_sql and dialect.means_postgresql:
            raise CommandError(refusal("offline mode (--sql)", "the SQL depends on the stored tables, so omit --sql"))
        is_live = isinstance(connection, sa.Connection)
        bases = (CompatibleImpl, RqliteImpl) if dialect.means_postgresql else (RqliteImpl,)
        kind = type("RqliteImpl", (*bases, registered), {}) if is_live else registered
        return kind(dialect, connection, as_sql, *arguments, **options)

    return create if getattr(dialect, "driver", None) == "rqlitepp" else registered


def _flush(batch: Any) -> None:
    with contextlib.ExitStack() as stack:
        if isinstance(batch.impl, RqliteImpl):
            if not batch.impl.connection.in_transaction():
                stack.enter_context(batch.impl.connection.begin())  # as the original would
            stack.enter_context(batch.impl.transactions.atomic())
            batch.impl.plan(batch)
            driver = batch.impl.transactions.driver
            if (
                batch._should_recreate()
                and batch.schema in (None, "main")
                and stored_table(driver, batch.table_name).columns
            ):
                BatchRebuild(batch, driver).run()
                return
        _original_flush(batch)


def _run_migrations(context: Any, **options: Any) -> None:
    """Commands without revisions to run, such as `current` and `check`, take no lock."""
    find_steps = context._migrations_fn

    def steps(*arguments: Any) -> Iterator[Any]:
        for step in find_steps(*arguments):
            stack.enter_context(context.impl.transactions.migrating())
            context.impl.transactions.current()
            yield step

    with contextlib.ExitStack() as stack:
        if isinstance(context.impl, RqliteImpl):
            context._migrations_fn = steps
            stack.callback(setattr, context, "_migrations_fn", find_steps)
        _original_run_migrations(context, **options)


DefaultImpl.get_by_dialect = staticmethod(_get_by_dialect)  # type: ignore[method-assign]
BatchOperationsImpl.flush = _flush  # type: ignore[method-assign, assignment]
MigrationContext.run_migrations = _run_migrations  # type: ignore[method-assign, assignment]

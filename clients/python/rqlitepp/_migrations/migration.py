"""What migrations need from a connection, independent of Django and Alembic. No other thread may use the connection."""

import contextlib
import hashlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from .._connection import Connection
from .._errors import Error, IntegrityError, OperationalError, TransactionAborted
from .._protocol.reply import Reply, Row
from .._protocol.statement import Parameters, Statement
from .definition import Table, quoted

_TIMEOUT_MILLISECONDS = 600_000
_SETTINGS = ("FOREIGN_KEYS", "MIGRATION_TIMEOUT")


def execute(connection: Connection, sql: str, parameters: Parameters = ()) -> Reply | None:
    """Unlike a cursor, it never begins a transaction implicitly."""
    connection._check_open()
    return connection._run(connection._session.run(sql, parameters))


def query(connection: Connection, sql: str, *parameters: object) -> list[Row]:
    reply = execute(connection, sql, parameters)
    return list(reply.rows()) if reply else []


def stored_table(connection: Connection, name: str) -> Table:
    """With its indexes and triggers. A view and a virtual table have no columns here."""
    sql = """SELECT type, sql FROM sqlite_schema
             WHERE tbl_name = ? COLLATE NOCASE AND sql NOT NULL AND (rootpage OR type <> 'table') ORDER BY rowid"""
    rows = query(connection, sql, name)
    table, indexes, triggers = ([sql for own, sql in rows if own == kind] for kind in ("table", "index", "trigger"))
    return Table("".join(table), indexes, triggers)


def child_tables(connection: Connection, table: str) -> list[str]:
    sql = """SELECT DISTINCT t.name FROM sqlite_schema t, pragma_foreign_key_list(t.name) k
             WHERE t.type = 'table' AND k."table" = ? COLLATE NOCASE"""
    return [name for (name,) in query(connection, sql, table)]


def has_child_rows(connection: Connection, table: str) -> bool:
    return any(query(connection, f"SELECT 1 FROM {quoted(name)} LIMIT 1") for name in child_tables(connection, table))


@contextlib.contextmanager
def migration_timeout(connection: Connection) -> Iterator[None]:
    """Does nothing if the application has set a value, or if the server is too old to have the setting."""
    is_unset = query(connection, "PRAGMA migration_timeout") == [(0,)]
    if is_unset:
        execute(connection, f"PRAGMA migration_timeout={_TIMEOUT_MILLISECONDS}")
    try:
        yield
    finally:
        if is_unset:
            with contextlib.suppress(Error):  # which would hide the outcome of the migration
                execute(connection, "PRAGMA migration_timeout=0")


@contextlib.contextmanager
def keeping_sequence(connection: Connection, table: str) -> Iterator[None]:
    """A rebuilt table would continue after its highest remaining ID, and so issue those of deleted rows again."""
    exists = query(connection, "SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'")
    rows = query(connection, "SELECT seq FROM sqlite_sequence WHERE name = ? COLLATE NOCASE", table) if exists else []
    yield
    for (last,) in rows:
        execute(connection, "UPDATE sqlite_sequence SET seq = max(seq, ?) WHERE name = ? COLLATE NOCASE", (last, table))


@dataclass(frozen=True)
class _Executed:
    statement: Statement
    elements: Sequence[bytes]
    outcome: bytes | None  # None: the application only knows that it succeeded


class MigrationTransaction:
    """The connection's next transaction, which may turn out to be a migration.

    The transaction mode and `foreign_keys` must be chosen before BEGIN, but a migration shows what it needs only as it
    runs. Turning foreign keys off for every migration would disable the ON DELETE actions that data migrations rely
    on. So this class records the statements, and restarts the transaction when necessary: it rolls back, begins again,
    and repeats them. As in a replay after a failover, every result that the application has seen must be the same.
    """

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.needs_foreign_key_check = False
        self._log: list[_Executed] = []
        self._log_is_complete = not connection.in_transaction
        self._results_are_seen = True
        self._has_lock = self._has_timeout = self._has_set_foreign_keys = self._restart_failed = False
        self._cleanup = contextlib.ExitStack()
        connection._session.observers.append(self._record)
        self._cleanup.callback(connection._session.observers.remove, self._record)

    @property
    def has_changed_rows(self) -> bool:
        """Also true if that is unknown."""
        return not self._log_is_complete or any(entry.statement.changes_rows for entry in self._log)

    @property
    def is_migration(self) -> bool:
        return self._has_timeout

    @contextlib.contextmanager
    def discarding_results(self) -> Iterator[None]:
        """These statements may affect other rows when they are repeated."""
        before, self._results_are_seen = self._results_are_seen, False
        try:
            yield
        finally:
            self._results_are_seen = before

    def extend_timeout(self) -> None:
        if not self._has_timeout:
            self._cleanup.enter_context(migration_timeout(self.connection))
            self._has_timeout = True

    def lock(self) -> None:
        """Makes it an IMMEDIATE transaction, unless the application has already written in it."""
        transaction = self.connection._session._transaction
        if not self._has_lock and not self.has_changed_rows:
            self._restart()
        elif not self._has_lock and transaction and transaction.read_committed:
            # It may have only row locks. These cannot cover DISTINCT, so this query takes the write lock.
            execute(self.connection, "SELECT DISTINCT 1 FOR UPDATE")
        self.extend_timeout()
        self._has_lock = True

    def enforces_foreign_keys(self) -> bool:
        return query(self.connection, "PRAGMA foreign_keys") == [(1,)]

    def set_foreign_keys(self, on: bool) -> None:
        """Until close(). Once they have been turned off, they stay off, and commit() checks them."""
        if on and self._has_set_foreign_keys or self.enforces_foreign_keys() == on:
            return
        if not self._log_is_complete:
            raise OperationalError(
                "cannot turn foreign keys off to rebuild a table, because the transaction began before the migration; "
                "commit it first"
            )
        self._has_set_foreign_keys = True
        self.needs_foreign_key_check |= not on
        self._cleanup.callback(execute, self.connection, f"PRAGMA foreign_keys={not on:d}")
        self._restart(f"PRAGMA foreign_keys={on:d}")

    def commit(self) -> None:
        if self._restart_failed:
            raise TransactionAborted("the migration was rolled back after an earlier error")
        check = 'SELECT "table", rowid, parent FROM pragma_foreign_key_check LIMIT 1'
        if self.needs_foreign_key_check and (violations := query(self.connection, check)):
            [(table, rowid, parent)] = violations
            raise IntegrityError(
                f"FOREIGN KEY constraint failed: row {rowid} of {table} has no parent in {parent}. ON DELETE and "
                "ON UPDATE actions do not run in a migration that rebuilds a parent table; change the rows in a "
                "separate migration",
                "SQLITE_CONSTRAINT_FOREIGNKEY",
            )
        self.connection.commit()

    def close(self) -> None:
        """Rolls back a migration that has not committed, and restores the settings."""
        with self._cleanup:
            if self.is_migration and self.connection.in_transaction:
                self.connection.rollback()

    def _record(self, statement: Statement, elements: Sequence[bytes], result: Reply | Error | None) -> None:
        if not self.connection.in_transaction:
            self._log, self._log_is_complete, self._has_lock = [], True, False
        elif statement.verb != "BEGIN":
            is_setting = statement.verb == "PRAGMA" and statement.subject in _SETTINGS
            is_seen = isinstance(result, Error) or self._results_are_seen and not is_setting
            self._log.append(_Executed(statement, elements, _outcome(statement, result) if is_seen else None))

    def _restart(self, setting: str = "") -> None:
        log, failed_before, self._restart_failed = list(self._log), self._restart_failed, True
        self.connection.rollback()
        self.extend_timeout()
        if setting:
            execute(self.connection, setting)
        execute(self.connection, "BEGIN IMMEDIATE")
        for entry in log:
            self._repeat(entry)
        self._log, self._has_lock, self._restart_failed = log, True, failed_before

    def _repeat(self, entry: _Executed) -> None:
        try:
            reply = self.connection._run(self.connection._session.execute(entry.statement, entry.elements))
        except Error as error:
            if entry.outcome != _outcome(entry.statement, error):
                raise
        else:
            if entry.outcome not in (None, _outcome(entry.statement, reply)):
                raise TransactionAborted(
                    f"the migration restarted its transaction, and the result of {entry.statement.sql[:200]!r} has "
                    "changed; run it again, and rebuild a parent table in a separate migration",
                    "conflict",
                )


def _outcome(statement: Statement, result: Reply | Error | None) -> bytes:
    digest = hashlib.sha256()
    seen: list[object] = [str(result)] if isinstance(result, Error) else []
    if isinstance(result, Reply):
        for row in result.rows():
            digest.update(repr(row).encode())
        if statement.changes_rows:
            seen.append(result.rows_affected())
        if statement.verb in ("INSERT", "REPLACE"):
            seen.append(result._insert_id())
    digest.update(repr(seen).encode())
    return digest.digest()

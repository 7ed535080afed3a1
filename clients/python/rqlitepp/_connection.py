"""Connections and cursors: what `sqlite3` adds to a session. The base classes do no I/O, and asyncio shares them."""

import contextlib
import itertools
import re
import sqlite3
import time
import warnings
from collections.abc import Callable, Iterable, Iterator, Sized
from types import TracebackType
from typing import Any, Protocol, Self, cast

from . import _errors
from ._errors import Error, ProgrammingError
from ._protocol import insert_id
from ._protocol.cluster import Patience
from ._protocol.http import Steps, T
from ._protocol.read_committed import MODE as READ_COMMITTED
from ._protocol.reply import Reply, Row
from ._protocol.session import Session
from ._protocol.statement import Parameters, Statement, examine, folded, split
from ._rows import Converter, Converters, RowFactory, built, column_converters, column_names, converted

LEGACY_TRANSACTION_CONTROL = -1
_MODES = ("", "DEFERRED", "IMMEDIATE", "EXCLUSIVE", "CONCURRENT", READ_COMMITTED)
_ELEMENTS_PER_REQUEST, _BYTES_PER_REQUEST = 1000, 1 << 20
_BATCH_SECONDS = 0.1  # the rows of a slow generator are not held back
_ELEMENTS_IN_AUTOCOMMIT = 100  # their results must fit into an idempotency record
_PRAGMAS_OF_TRANSACTIONS = ("USER_VERSION", "APPLICATION_ID", "DEFER_FOREIGN_KEYS", "MAIN")
_LIMITS = {  # of the server
    sqlite3.SQLITE_LIMIT_LENGTH: 256 << 20,
    sqlite3.SQLITE_LIMIT_SQL_LENGTH: 1_000_000_000,
    sqlite3.SQLITE_LIMIT_COLUMN: 2000,
    sqlite3.SQLITE_LIMIT_EXPR_DEPTH: 1000,
    sqlite3.SQLITE_LIMIT_COMPOUND_SELECT: 500,
    sqlite3.SQLITE_LIMIT_VDBE_OP: 250_000_000,
    sqlite3.SQLITE_LIMIT_FUNCTION_ARG: 1000,
    sqlite3.SQLITE_LIMIT_ATTACHED: 0,
    sqlite3.SQLITE_LIMIT_LIKE_PATTERN_LENGTH: 50_000,
    sqlite3.SQLITE_LIMIT_VARIABLE_NUMBER: 32766,
    sqlite3.SQLITE_LIMIT_TRIGGER_DEPTH: 1000,
    sqlite3.SQLITE_LIMIT_WORKER_THREADS: 0,
}


def _batches(elements: Iterator[bytes], count: int) -> Iterator[list[bytes]]:
    """As in sqlite3, the elements before one that cannot be produced are still executed."""
    batch: list[bytes] = []
    size, begun = 0, time.monotonic()
    try:
        for element in elements:
            batch.append(element)
            size += len(element)
            is_full = len(batch) == count or size >= _BYTES_PER_REQUEST
            if is_full or time.monotonic() >= begun + _BATCH_SECONDS:
                yield batch
                batch, size, begun = [], 0, time.monotonic()
    except Exception:
        if batch:
            yield batch
        raise
    if batch:
        yield batch


class Transport(Protocol):
    def run(self, steps: Steps[T], clean_up: Callable[[], Steps[None]]) -> T:
        """Also runs `clean_up` after any exception."""

    def interrupt(self) -> None: ...

    def close(self) -> None: ...


class BaseConnection:
    Warning = _errors.Warning
    Error = _errors.Error
    InterfaceError = _errors.InterfaceError
    DatabaseError = _errors.DatabaseError
    DataError = _errors.DataError
    OperationalError = _errors.OperationalError
    IntegrityError = _errors.IntegrityError
    InternalError = _errors.InternalError
    ProgrammingError = _errors.ProgrammingError
    NotSupportedError = _errors.NotSupportedError

    def __init__(
        self,
        session: Session,
        isolation_level: str | None,
        autocommit: int,
        converters: Converters,
        detect_types: int = 0,
    ) -> None:
        self._session = session
        mode = _checked_mode(isolation_level)
        self._isolation_level = session.settings.transaction_mode if mode == "" else mode
        self._autocommit = _checked_autocommit(autocommit)
        self._converters = converters
        self._detect_types = int(detect_types)
        self.row_factory: RowFactory | None = None
        self.text_factory: Converter = str
        self._closed = False

    @property
    def in_transaction(self) -> bool:
        return self._session.in_transaction

    @property
    def isolation_level(self) -> str | None:
        return self._isolation_level

    @isolation_level.setter
    def isolation_level(self, mode: str | None) -> None:
        if mode is None and self._autocommit == LEGACY_TRANSACTION_CONTROL and self.in_transaction:
            self._commit_for_autocommit()
        self._isolation_level = _checked_mode(mode)

    @property
    def autocommit(self) -> int:
        return self._autocommit

    @autocommit.setter
    def autocommit(self, value: int) -> None:
        if value is True and self.in_transaction:
            self._commit_for_autocommit()
        self._autocommit = _checked_autocommit(value)

    def getlimit(self, category: int, /) -> int:
        """Returns the server's limit for one of sqlite3's constants SQLITE_LIMIT_*."""
        self._check_open()
        if category not in _LIMITS:
            raise ProgrammingError("the category must be one of sqlite3's constants SQLITE_LIMIT_*")
        return _LIMITS[category]

    def _commit_for_autocommit(self) -> None:
        raise NotImplementedError

    def _ping(self) -> Steps[None]:
        self._check_open()
        yield from self._session.run("SELECT 1")

    def _total_changes(self) -> Steps[int]:
        """Only the server knows what triggers and foreign keys have changed."""
        self._check_open()
        return int((yield from self._session.value_of("SELECT total_changes()")))

    def _connect(self) -> Steps[None]:
        return self._session.check(self._mode_of_bare_begin() == READ_COMMITTED)

    def _mode_of_bare_begin(self) -> str:
        """As in sqlite3, the other isolation levels do not apply to the application's own BEGIN."""
        of_url = self._session.settings.transaction_mode
        if self._isolation_level == READ_COMMITTED:
            return READ_COMMITTED
        return of_url if self._isolation_level in (None, of_url) else ""

    def _check_open(self) -> None:
        if self._closed:
            raise ProgrammingError("Cannot operate on a closed database.")

    def _begins_before(self, statement: Statement) -> bool:
        if self._autocommit is True or self._session.in_transaction:
            return False
        if statement.verb in ("BEGIN", "COMMIT", "ROLLBACK", "VACUUM"):
            return False
        if self._autocommit == LEGACY_TRANSACTION_CONTROL:
            if statement.verb == "SAVEPOINT":  # by itself, it would begin a DEFERRED transaction
                return self._isolation_level == READ_COMMITTED
            return self._isolation_level is not None and (statement.changes_rows or statement.locks)
        if statement.verb == "PRAGMA" and self._isolation_level == READ_COMMITTED:  # a setting must not take the lock
            return not self._autocommit and statement.subject in _PRAGMAS_OF_TRANSACTIONS
        # In a transaction, SQLite would ignore it.
        return not self._autocommit and (statement.verb, statement.subject) != ("PRAGMA", "FOREIGN_KEYS")

    def _execute(self, statement: Statement, elements: list[bytes]) -> Steps[Reply | None]:
        """Not a generator itself, because each level of them costs time, and most statements need no preparation."""
        if self._session.foreign_keys_were_off or statement.is_bare_begin or self._begins_before(statement):
            return self._prepare_and_execute(statement, elements)
        return self._session.execute(statement, elements)

    def _prepare_and_execute(self, statement: Statement, elements: list[bytes]) -> Steps[Reply | None]:
        if self._isolation_level != READ_COMMITTED and not statement.is_read_committed:
            yield from self._session.leave_read_committed()
        if self._begins_before(statement):
            yield from self._session.run(f"BEGIN {self._isolation_level or ''}")
            self._session.has_only_queried = self._isolation_level not in ("IMMEDIATE", "EXCLUSIVE")
        if statement.is_bare_begin and (mode := self._mode_of_bare_begin()):
            statement = examine("BEGIN " + mode)
            elements = [statement.element(())]
        return (yield from self._session.execute(statement, elements))

    def _execute_batch(self, statement: Statement, batch: list[bytes]) -> Steps[int]:
        """Returns the number of changed rows."""
        if len(batch) > 1 and (reply := (yield from self._execute(statement, batch))):
            return reply.rows_affected()
        count = 0
        for element in batch:
            reply = yield from self._execute(statement, [element])
            count += reply.rows_affected() if reply else 0
        return count

    def _end(self, sql: str) -> Steps[None]:
        self._check_open()
        if self.in_transaction:
            yield from self._session.run(sql)
        self._session.check_last_commit()

    def _exit(self, failed: bool) -> Steps[None]:
        try:
            yield from self._end("ROLLBACK" if failed else "COMMIT")
        except Error:
            yield from self._end("ROLLBACK")
            raise

    def _begin_own(self) -> Steps[None]:
        self._check_open()
        if self.in_transaction:
            raise ProgrammingError("run_transaction() cannot run inside a transaction")
        yield from self._session.run("BEGIN IMMEDIATE")


class BaseCursor:
    def __init__(self, connection: BaseConnection) -> None:
        connection._check_open()
        self._connection = connection
        self._rows: Iterator[Row] = iter(())
        self._insert: Reply | None = None
        self._insert_sql = ""
        self._closed = False
        self.description: tuple[tuple[str, None, None, None, None, None, None], ...] | None = None
        self.column_types: tuple[str, ...] = ()  # as in sqlite3, the description has none
        self.rowcount = -1
        self.arraysize = 1
        self.row_factory = connection.row_factory
        self._converters: list[Converter | None] = []

    @property
    def lastrowid(self) -> int | None:
        """Once it has been read, a replay of the transaction must produce the same value."""
        if not self._insert or not self._insert.lacks_insert_id:
            return self._insert.read_insert_id() if self._insert else None
        if not self._connection._session.settings.defer_rowid_error and self._may_generate_key():
            insert_id.refuse()
        return cast(int, insert_id.UnassignedRowid())

    def _may_generate_key(self) -> bool:
        """With asyncio, an attribute cannot ask the server."""
        return True

    def setinputsizes(self, sizes: object) -> None:
        pass

    def setoutputsize(self, size: object, column: object = None) -> None:
        pass

    def _check_open(self) -> None:
        if self._closed or self._connection._closed:
            self._connection._check_open()
            raise ProgrammingError("Cannot operate on a closed cursor.")

    def _start(self, sql: str) -> Statement:
        self._check_open()
        self._rows, self.description, self.column_types, self.rowcount = iter(()), None, (), -1
        return examine(sql)

    def _execute(self, sql: str, parameters: Parameters) -> Steps[None]:
        statement = self._start(sql)
        element = statement.element(parameters)
        reply = (yield from self._connection._execute(statement, [element])) if statement.verb else None
        if reply is None:
            return
        if statement.changes_rows:
            self.rowcount = reply.rows_affected()
        if statement.verb in ("INSERT", "REPLACE"):
            self._insert, self._insert_sql = reply, statement.sql
        if reply.columns:
            names = column_names(reply, self._connection._detect_types)
            self.description = tuple([(name, None, None, None, None, None, None) for name in names])
            self.column_types = tuple(reply.types)
            self._converters = column_converters(reply, self._connection._converters, self._connection._detect_types)
            self._rows = reply.rows()

    def _execute_many(self, sql: str, all_parameters: Iterable[Parameters]) -> Steps[None]:
        statement = self._start(sql)
        if statement.only_reads or statement.controls_transaction or not statement.verb:
            raise ProgrammingError("executemany() takes only statements that write")
        connection, count, size = self._connection, 0, 1
        if connection.in_transaction or connection._begins_before(statement):
            size = _ELEMENTS_PER_REQUEST
        elif statement.changes_rows and isinstance(all_parameters, Sized):  # a generator may rely on each commit
            size = _ELEMENTS_IN_AUTOCOMMIT
        for batch in _batches(map(statement.element, all_parameters), size):
            count += yield from connection._execute_batch(statement, batch)
        self.rowcount = count if statement.changes_rows else -1

    def _execute_script(self, script: str) -> Steps[None]:
        self._start("")
        connection = self._connection
        if connection._autocommit == LEGACY_TRANSACTION_CONTROL and connection.in_transaction:
            yield from connection._end("COMMIT")
        session, of_url = connection._session, connection._session.settings.foreign_keys
        may_set = bool(re.search("(?i)foreign_keys", script)) and not connection.in_transaction
        had_foreign_keys = may_set and (yield from session.value_of("PRAGMA foreign_keys", of_url))
        keys = session.foreign_keys
        if had_foreign_keys and keys.is_guarded:
            values = (examine(sql).foreign_keys for sql in split(script))
            if not next(values) and next(filter(None, values), "") == "ON":  # it expects them to be off until then
                yield from session.run("PRAGMA foreign_keys=OFF")
        is_deliberate = False  # PRAGMAs alone are the application's settings, unless they fail
        try:
            verbs = set()
            for statement in map(examine, split(script)):
                if statement.sets_edition:  # the server would get it alone
                    raise _errors.ProgrammingError("a script cannot change the edition; send PRAGMA edition alone")
                verbs.add(statement.verb)
                elements = [statement.element([None] * len(statement.names))]
                if statement.verb and connection._autocommit:
                    yield from session.execute(statement, elements)
                elif statement.verb:
                    yield from connection._execute(statement, elements)
            is_deliberate = verbs <= {"PRAGMA", ""}
        finally:
            if had_foreign_keys and keys.phase == "turned off" and not is_deliberate:
                keys.phase = "left off"

    def _fetch(self, count: int | None) -> list[Any]:
        self._check_open()
        rows = self._rows if count is None else itertools.islice(self._rows, count)
        is_plain = not self._converters and self.row_factory is None and self._connection.text_factory is str
        return list(rows) if is_plain else [self._presented(row) for row in rows]

    def _presented(self, row: Row) -> Any:
        if self._converters or self._connection.text_factory is not str:
            row = converted(row, self._converters, self._connection.text_factory)
        return row if self.row_factory is None else built(self.row_factory, self, row)


class Cursor(BaseCursor):
    """Runs statements, and iterates over the rows of the last one."""

    def __init__(self, connection: "Connection") -> None:
        super().__init__(connection)
        self.connection = connection

    def execute(self, sql: str, parameters: Parameters = (), /) -> Self:
        """Runs one statement, with a sequence for `?` or a mapping for `:name`, and receives its whole result."""
        self.connection._run(self._execute(sql, parameters))
        return self

    def executemany(self, sql: str, parameters: Iterable[Parameters], /) -> Self:
        """Runs a write for each set of parameters. In autocommit mode, each of them commits separately."""
        self.connection._run(self._execute_many(sql, parameters))
        return self

    def executescript(self, script: str, /) -> Self:
        """Runs statements until one fails. With the default `autocommit`, it first commits an open transaction."""
        self.connection._run(self._execute_script(script))
        return self

    def fetchone(self) -> Any:
        """Returns the next row, or None after the last."""
        self._check_open()
        row = next(self._rows, None)
        return None if row is None else self._presented(row)

    def fetchmany(self, size: int | None = None) -> list[Any]:
        """Returns up to `size` rows, by default `arraysize`."""
        return self._fetch(self.arraysize if size is None else size)

    def fetchall(self) -> list[Any]:
        """Returns the remaining rows."""
        return self._fetch(None)

    def close(self) -> None:
        """Discards the remaining rows. The transaction stays open."""
        self._rows, self._closed = iter(()), True

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Any:
        self._check_open()
        return self._presented(next(self._rows))

    def _may_generate_key(self) -> bool:
        connection, (table, columns) = self.connection, insert_id.target_of(self._insert_sql)
        if (table, columns) not in connection._inserts_with_keys:
            connection._check_open()
            reply = connection._run(connection._session.run(insert_id.ROWID_COLUMN, [table]))
            if not reply or any(folded(name) not in columns for (name,) in reply.rows()):
                return True
            connection._inserts_with_keys.add((table, columns))
        return False


class Connection(BaseConnection):
    """The result of connect(). Threads may share it, but then also share its transaction."""

    def __init__(
        self,
        transport: Transport,
        session: Session,
        isolation_level: str | None,
        autocommit: int,
        converters: Converters,
        detect_types: int = 0,
    ) -> None:
        super().__init__(session, isolation_level, autocommit, converters, detect_types)
        self._transport = transport
        # Tables and columns. After a schema change, an outdated entry only delays the error of lastrowid.
        self._inserts_with_keys: set[tuple[str, tuple[str, ...]]] = set()
        try:
            self._run(self._connect())
        except BaseException:
            transport.close()
            raise

    @property
    def total_changes(self) -> int:
        """Runs a query, which begins no transaction."""
        return self._run(self._total_changes())

    def cursor(self, factory: Callable[["Connection"], Cursor] = Cursor) -> Cursor:
        """Returns a new cursor, which shares this connection's transaction."""
        return factory(self)

    def execute(self, sql: str, parameters: Parameters = (), /) -> Cursor:
        """Calls Cursor.execute() on a new cursor, and returns that cursor."""
        return self.cursor().execute(sql, parameters)

    def executemany(self, sql: str, parameters: Iterable[Parameters], /) -> Cursor:
        """Calls Cursor.executemany() on a new cursor, and returns that cursor."""
        return self.cursor().executemany(sql, parameters)

    def executescript(self, script: str, /) -> Cursor:
        """Calls Cursor.executescript() on a new cursor, and returns that cursor."""
        return self.cursor().executescript(script)

    def commit(self) -> None:
        """Commits any open transaction. After OutcomeUnknown, it may or may not have committed."""
        self._run(self._end("COMMIT"))

    def rollback(self) -> None:
        """Rolls back any open transaction, including one that was aborted."""
        self._run(self._end("ROLLBACK"))

    def ping(self) -> None:
        """Raises an Error unless a query succeeds within failover_timeout. It begins no transaction."""
        self._run(self._ping())

    def create_function(self, name: str, narg: int, func: object, *, deterministic: bool = False) -> None:
        """The server cannot call Python. Applications register functions that most of their statements do not need, so
        this only warns, unless the server would silently use another function of that name."""
        self._check_open()
        reply = self._run(self._session.run("PRAGMA function_list"))
        if name.lower() == "regexp":  # plain SQLite has none, so applications supply it
            effect = "REGEXP uses RE2's syntax instead"
        elif reply and any(row[0].lower() == name.lower() for row in reply.rows()):
            raise _errors.NotSupportedError(f"a Python function cannot replace the server's {name}()")
        else:
            effect = "statements that use it will fail"
        warnings.warn(f"the server cannot call the Python function {name}(); {effect}", stacklevel=2)

    def create_aggregate(self, name: str, n_arg: int, aggregate_class: object) -> None:
        """Only warns or fails, as create_function() does."""
        self.create_function(name, n_arg, aggregate_class)

    def run_transaction(self, function: Callable[[Self], T]) -> T:
        """Calls `function` in a transaction and commits it. After a retryable error it does so again, until
        failover_timeout has passed, so `function` must have no effect outside of the database."""
        patience = Patience(self._session.settings.failover_timeout)
        while True:
            try:
                self._run(self._begin_own())
                with self:
                    return function(self)
            except Error as error:
                if not error.retryable or (pause := patience.next_pause()) is None:
                    raise
                time.sleep(pause)

    def interrupt(self) -> None:
        """From another thread: ends the statement that is running, as statement_timeout would."""
        self._transport.interrupt()

    def close(self) -> None:
        """Rolls back an open transaction."""
        with contextlib.closing(self._transport):
            if self.in_transaction and not self._closed:
                self.rollback()
            self._closed = True

    def __enter__(self) -> Self:
        self._check_open()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        self._run(self._exit(failed=kind is not None))

    def _commit_for_autocommit(self) -> None:
        self.commit()

    def _run(self, steps: Steps[T]) -> T:
        return self._transport.run(steps, self._session.abandon)


def _checked_mode(mode: str | None) -> str | None:
    mode = mode and mode.upper().replace("_", " ")
    if mode is not None and mode not in _MODES:
        raise ValueError("isolation_level must be None, '', " + ", ".join(_MODES[1:]))
    return mode


def _checked_autocommit(value: int) -> int:
    if value not in (True, False, LEGACY_TRANSACTION_CONTROL):
        expected = "autocommit should be True, False or LEGACY_TRANSACTION_CONTROL"
        warnings.warn(f"{expected}; {value!r} counts as {bool(value)}", stacklevel=3)
    return value

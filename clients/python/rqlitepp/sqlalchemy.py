"""The SQLAlchemy dialect, for create_engine() and create_async_engine():

sqlite+rqlitepp://USER:PASSWORD@HOST1:4001/DATABASE?host=HOST2:4001&host=HOST3:4001&tls=on&OPTION=VALUE
"""

import contextlib
import importlib
import warnings
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, TypeAlias, cast

from sqlalchemy import event, exc, pool
from sqlalchemy.dialects.sqlite.base import SQLiteDialect, SQLiteExecutionContext
from sqlalchemy.engine import URL, Engine
from sqlalchemy.util import await_only

import rqlitepp

from ._postgresql.compatibility import OPTION, is_postgresql
from ._protocol import foreign_keys, insert_id, read_committed, urls
from ._protocol.http import Steps, T
from ._protocol.session import Session
from ._sqlalchemy import plain, values, writes
from ._sqlalchemy.ddl import RqliteDDLCompiler, TypeCompiler
from ._streams import StreamTransport

# SQLAlchemy declares the objects of any driver, but passes only ours. mypy still checks their attributes.
_Connection: TypeAlias = rqlitepp.Connection | Any
_Cursor: TypeAlias = rqlitepp.Cursor | Any

with contextlib.suppress(ImportError):  # Alembic is optional, and the application may import it later
    importlib.import_module("rqlitepp._alembic.impl")


class _ExecutionContext(SQLiteExecutionContext):
    _wanted: insert_id.WantedRowid | None = None  # it lives as long as the result does
    _key_rows: Any = None

    def create_server_side_cursor(self) -> Any:
        """For stream() and yield_per. Every cursor parses its rows incrementally."""
        return self._dbapi_connection.cursor()

    def get_lastrowid(self) -> Any:
        """SQLAlchemy also asks for it if the key was given."""
        if not self.cursor._insert or not self.cursor._insert.lacks_insert_id:
            return super().get_lastrowid()
        key = cast(Any, self.compiled).statement.table.autoincrement_column
        if key is None or self.compiled_parameters[0].get(key.key) is not None:
            return None
        if self.dialect.is_async:
            insert_id.refuse()
        if not self._wanted and self.cursor.rowcount:
            self._wanted = self.cursor.connection._session.want_rowid()
        return self._wanted.value if self._wanted else None

    @property
    def inserted_primary_key_rows(self) -> Any:
        """A concurrent transaction takes the write lock for a generated key only if the application can read it."""
        if not self._wanted:
            return super().inserted_primary_key_rows if self._key_rows is None else self._key_rows
        connection = self.cursor.connection
        if connection._session.wanted_rowid() is self._wanted:
            try:
                connection._run(connection._session.fetch_wanted_rowid())
            except rqlitepp.Error as error:
                raise exc.DBAPIError.instance(self._wanted.QUERY, None, error, rqlitepp.Error) from error
        return self._setup_ins_pk_from_lastrowid()

    @inserted_primary_key_rows.setter
    def inserted_primary_key_rows(self, rows: Any) -> None:
        self._key_rows = rows


class _CompatibleContext(_ExecutionContext):
    @classmethod
    def _init_compiled(cls, *arguments: Any, **options: Any) -> Any:
        """This is the first place that sees both the cached statement and the values of this execution."""
        compiled, parameters, _, extracted = arguments[4:8]
        compiled = compiled.specialize(parameters, extracted, options.get("param_dict"))
        return super()._init_compiled(*(*arguments[:4], compiled, *arguments[5:]), **options)


def _on_checkin(dbapi_connection: object, record: object) -> None:
    if isinstance(dbapi_connection, rqlitepp.Connection):  # None after an invalidation
        dbapi_connection._session.foreign_keys.return_to_pool()


class Dialect(SQLiteDialect):
    execution_ctx_cls = _ExecutionContext
    statement_compiler: type[plain.LockingCompiler] = plain.Compiler
    colspecs = plain.COLSPECS
    ddl_compiler = RqliteDDLCompiler
    type_compiler_cls = TypeCompiler
    ischema_names = SQLiteDialect.ischema_names | {"JSON_TEXT": SQLiteDialect.ischema_names["JSON"]}
    means_postgresql = False
    _serializable_mode = ""
    _has_checked_ids = False
    is_read_committed = False  # by default
    driver = "rqlitepp"
    default_paramstyle = "qmark"
    supports_statement_cache = True
    supports_server_side_cursors = True
    returns_native_bytes = True

    def __init__(self, compatibility: str | None = None, **options: Any) -> None:
        if compatibility is not None:
            self.means_postgresql = is_postgresql(compatibility)
        super().__init__(**options)
        if self.means_postgresql:
            self.statement_compiler, self.colspecs = writes.Compiler, values.COLSPECS
            self.execution_ctx_cls = _CompatibleContext
            self.delete_returning_multifrom = True

    @classmethod
    def import_dbapi(cls) -> Any:
        return rqlitepp

    @classmethod
    def get_dialect_cls(cls, url: URL) -> type["Dialect"]:
        """The class carries the option, because Alembic's offline mode shows the URL to no instance."""
        if is_postgresql(url.query.get(OPTION)):
            return _CompatibleDialect
        return cls

    @classmethod
    def get_async_dialect_cls(cls, url: URL) -> type["AsyncDialect"]:
        return _CompatibleAsyncDialect if cls.get_dialect_cls(url).means_postgresql else AsyncDialect

    @classmethod
    def engine_created(cls, engine: Engine) -> None:
        shared = foreign_keys.Pool()
        event.listen(engine, "checkout", lambda taken, *_: setattr(taken._session.foreign_keys, "pool", shared))
        event.listen(engine, "checkin", _on_checkin)

    def create_connect_args(self, url: URL) -> tuple[list[str], dict[str, Any]]:
        options = dict(url.query)
        options.pop("host", None)
        options.pop(OPTION, None)
        first = [str(urls.Node(url.host, url.port or 4001))] if url.host else []
        hosts = ",".join([*first, *url.normalized_query.get("host", ())]) or "localhost"
        address = urls.join(hosts, url.database, url.username, url.password, options.pop("tls", False))
        level = (self._on_connect_isolation_level or "").upper().replace("_", " ")
        if self.means_postgresql or level == read_committed.MODE:
            options.setdefault("foreign_keys", "on")  # also for connections at another level
        return [address], {"autocommit": False, **options}

    def connect(self, *arguments: Any, **options: Any) -> Any:
        if str(options.get("edition")) == "2" and options.get("transaction_mode") is None:
            options["transaction_mode"] = read_committed.MODE
        connection = super().connect(*arguments, **options)
        # A concurrent transaction has no lastrowid, and with asyncio a result cannot ask for it later.
        self.favor_returning_over_lastrowid = self.is_async and connection.isolation_level == "CONCURRENT"
        self._serializable_mode = (
            "" if connection.isolation_level == read_committed.MODE else connection.isolation_level
        )
        return connection

    def initialize(self, connection: Any) -> None:
        super().initialize(connection)
        self.is_read_committed = self.default_isolation_level == read_committed.MODE
        if self.is_read_committed:
            self._warn_about_reused_ids(connection.connection.dbapi_connection)

    def _warn_about_reused_ids(self, connection: rqlitepp.Connection) -> None:
        if self._has_checked_ids:
            return
        was_in_transaction = connection.in_transaction
        tables = [name for (name,) in connection.execute(read_committed.TABLES_THAT_REUSE_IDS)]
        if not was_in_transaction:
            connection.rollback()
        self._has_checked_ids = True
        if tables:
            warnings.warn(read_committed.reuse_warning(tables), stacklevel=1)

    def _get_server_version_info(self, connection: Any) -> tuple[int, ...]:
        return tuple(map(int, connection.exec_driver_sql("SELECT sqlite_version()").scalar().split(".")))

    def get_isolation_level_values(self, dbapi_connection: _Connection) -> list[Any]:
        return ["SERIALIZABLE", read_committed.MODE, "AUTOCOMMIT"]

    def get_isolation_level(self, dbapi_connection: _Connection) -> Any:
        return read_committed.MODE if dbapi_connection.isolation_level == read_committed.MODE else "SERIALIZABLE"

    def set_isolation_level(self, dbapi_connection: _Connection, level: str | None) -> None:
        dbapi_connection.autocommit = level == "AUTOCOMMIT"
        if level == read_committed.MODE:
            dbapi_connection.isolation_level = level
            self._warn_about_reused_ids(dbapi_connection)
        elif level == "SERIALIZABLE" and dbapi_connection.isolation_level == read_committed.MODE:
            dbapi_connection.isolation_level = self._serializable_mode

    def reset_isolation_level(self, dbapi_connection: _Connection) -> None:
        self.set_isolation_level(dbapi_connection, self.default_isolation_level)  # AUTOCOMMIT alone keeps the mode
        super().reset_isolation_level(dbapi_connection)

    def detect_autocommit_setting(self, dbapi_connection: _Connection) -> bool:
        return dbapi_connection.autocommit is True

    def do_execute(self, cursor: _Cursor, statement: str, parameters: Any, context: Any = None) -> None:
        """Queries begin no transaction in `sqlite3`, so libraries such as Celery send their own BEGIN after them."""
        if cursor.connection._session.has_only_queried and statement.lstrip()[:5].upper() == "BEGIN":
            cursor.connection.commit()
        cursor.execute(statement, parameters)

    def do_ping(self, dbapi_connection: _Connection) -> bool:
        dbapi_connection.ping()
        return True

    def is_disconnect(self, error: Exception, connection: object, cursor: object) -> bool:
        return isinstance(error, rqlitepp.ProgrammingError) and getattr(connection, "_closed", False)


class _GreenletTransport:
    """Looks blocking to SQLAlchemy, which runs it in a greenlet."""

    def __init__(self, streams: StreamTransport) -> None:
        self._streams = streams

    def run(self, steps: Steps[T], clean_up: Callable[[], Steps[None]]) -> T:
        value: T = await_only(self._streams.run(steps, clean_up))
        return value

    def interrupt(self) -> None:
        raise rqlitepp.NotSupportedError("cancel the task instead")

    def close(self) -> None:
        self._streams.close()


class _AsyncCursor(rqlitepp.Cursor):
    async def _async_soft_close(self) -> None:
        """SQLAlchemy calls it to free what a cursor holds on the server, which is nothing."""


class _AsyncConnection(rqlitepp.Connection):
    def cursor(self, factory: Callable[[rqlitepp.Connection], rqlitepp.Cursor] = _AsyncCursor) -> rqlitepp.Cursor:
        return factory(self)


def _connect_async(url: str, *, isolation_level: str = "", autocommit: int, **options: object) -> rqlitepp.Connection:
    settings = urls.parse(url, options)
    transport = _GreenletTransport(StreamTransport(settings))
    return _AsyncConnection(transport, Session(settings), isolation_level, autocommit, {})


class AsyncDialect(Dialect):
    is_async = True
    supports_statement_cache = True

    @classmethod
    def import_dbapi(cls) -> Any:
        return SimpleNamespace(
            **{name: getattr(rqlitepp, name) for name in rqlitepp.__all__} | {"connect": _connect_async}
        )

    @classmethod
    def get_pool_class(cls, url: URL) -> Any:
        return pool.AsyncAdaptedQueuePool


class _CompatibleDialect(Dialect):
    means_postgresql = True
    supports_statement_cache = True


class _CompatibleAsyncDialect(AsyncDialect):
    means_postgresql = True
    supports_statement_cache = True

"""What Django loads as the backend."""

import contextlib
import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Self

from django.apps import apps
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.db.backends.base.client import BaseDatabaseClient
from django.db.backends.base.validation import BaseDatabaseValidation
from django.db.backends.sqlite3 import base, features, introspection
from django.utils.asyncio import async_unsafe
from django.utils.dateparse import parse_date, parse_datetime, parse_time

import rqlitepp

from .._migrations import migration
from .._postgresql import compatibility
from .._protocol import read_committed, urls
from .._protocol.statement import Parameters
from .creation import DatabaseCreation
from .operations import DatabaseOperations
from .pg_operations import PostgreSQLOperations
from .pg_schema import PostgreSQLSchemaEditor
from .schema import DatabaseSchemaEditor

_PLACEHOLDER = re.compile(r"%(?:s|%|\((\w+)\)s)")


def _of_text(parse: Callable[[str], Any]) -> Callable[[Any], Any]:
    return lambda value: parse(str(value))


_CONVERTERS: Mapping[str, Callable[[Any], Any]] = {
    "bool": lambda value: str(value) == "1",
    "date": _of_text(parse_date),
    "time": _of_text(parse_time),
    "datetime": _of_text(parse_datetime),
    "timestamp": _of_text(parse_datetime),
}


class Cursor(rqlitepp.Cursor):
    """Takes Django's placeholders, %s and %(name)s."""

    def execute(self, sql: str, parameters: Parameters | None = None, /) -> Self:
        return super().execute(sql) if parameters is None else super().execute(_for_sqlite(sql), parameters)

    def executemany(self, sql: str, parameters: Iterable[Parameters], /) -> Self:
        return super().executemany(_for_sqlite(sql), parameters)


class PostgreSQLCursor(Cursor):
    """Gives the errors of raise_error() the classes that an application catches."""

    def execute(self, sql: str, parameters: Parameters | None = None, /) -> Self:
        try:
            return super().execute(sql, parameters)
        except rqlitepp.OperationalError as error:
            if (message := str(error).removeprefix("raised: ")) == str(error):
                raise
            is_refusal = message.endswith(compatibility.refusal(""))
            raise (rqlitepp.NotSupportedError if is_refusal else rqlitepp.DataError)(message) from error


def _for_sqlite(sql: str) -> str:
    return _PLACEHOLDER.sub(lambda match: f":{match[1]}" if match[1] else "?" if match[0] == "%s" else "%", sql)


class DatabaseFeatures(features.DatabaseFeatures):
    """Django derives some of these from the SQLite library of this process."""

    connection: "DatabaseWrapper"
    can_alter_table_drop_column = True
    can_return_columns_from_insert = True
    can_clone_databases = False
    supports_aggregate_order_by_clause = True
    supports_uuid7_function = True
    supports_json_field = True
    test_db_allows_multiple_connections = True

    @property
    def has_select_for_update(self) -> bool:  # type: ignore[override]
        """With it, Django refuses the clause outside of atomic(), which the other modes allow (compiler.py)."""
        return _mode_of(self.connection.settings_dict) == read_committed.MODE

    has_select_for_update_of = has_select_for_update_skip_locked = has_select_for_no_key_update = has_select_for_update

    @property
    def has_select_for_update_nowait(self) -> bool:  # type: ignore[override]
        """Libraries choose their queries by it, so it must not promise what the database would refuse."""
        if not self.has_select_for_update:
            return False
        self.connection.ensure_connection()
        with self.connection.wrap_database_errors:
            return migration.query(self.connection.connection, "PRAGMA row_locks") == [(1,)]


class PostgreSQLFeatures(DatabaseFeatures):
    greatest_least_ignores_nulls = True
    has_case_insensitive_like = False
    json_key_contains_list_matching_requires_list = True
    max_query_params: Any = 999  # for the size of batches, because the SQL can repeat a parameter
    nulls_order_largest = True
    supports_covering_indexes = True
    supports_json_field_contains = True
    supports_nulls_distinct_unique_constraints = True


class DatabaseValidation(BaseDatabaseValidation):
    connection: "DatabaseWrapper"

    def check(self, **options: Any) -> list[checks.CheckMessage]:
        if _mode_of(self.connection.settings_dict) != read_committed.MODE:
            return []
        generated = {model._meta.db_table for model in apps.get_models(True) if model._meta.auto_field}
        with self.connection.cursor() as cursor:
            cursor.execute(read_committed.TABLES_THAT_REUSE_IDS)
            tables = [name for (name,) in cursor.fetchall() if name in generated]
        return [checks.Warning(read_committed.reuse_warning(tables), id="rqlitepp.W001")] if tables else []


def _mode_of(settings: Mapping[str, Any]) -> str | None:
    mode = settings["OPTIONS"].get("transaction_mode")
    default = read_committed.MODE if str(settings["OPTIONS"].get("edition")) == "2" else None
    return default if mode is None else str(mode).upper().replace("_", " ")


class DatabaseIntrospection(introspection.DatabaseIntrospection):
    def get_table_list(self, cursor: Cursor) -> list[Any]:
        return [table for table in super().get_table_list(cursor) if not table.name.startswith("sqlite_")]


class DatabaseClient(BaseDatabaseClient):
    executable_name: Any = "rqlite"

    @classmethod
    def settings_to_cmd_args_env(cls, settings: dict[str, Any], more: list[str]) -> tuple[list[str], dict[str, str]]:
        options = settings["OPTIONS"]
        parsed = urls.parse(url_of(settings), {})
        first, *others = parsed.nodes
        flags = {
            "-H": first.host,
            "-p": first.port,
            "-a": ",".join(map(str, others)),
            "-s": parsed.tls_files and "https",
            "-c": options.get("ca"),
            "-u": settings["USER"],
            "--database": settings["NAME"],
        }
        arguments = [str(part) for flag, value in flags.items() if value for part in (flag, value)]
        return [cls.executable_name, *arguments, *more], {"RQLITE_PASSWORD": settings["PASSWORD"] or ""}


def url_of(settings: Mapping[str, Any]) -> str:
    hosts = settings["HOST"] or "localhost"
    hosts = [host.strip() for host in (hosts.split(",") if isinstance(hosts, str) else hosts)]
    if port := settings["PORT"]:
        hosts = [host if re.search(r":\d+$", host) else f"{host}:{port}" for host in hosts]
    name = os.fspath(settings["NAME"] or "")
    return urls.join(
        ",".join(hosts), name, settings["USER"], settings["PASSWORD"], settings["OPTIONS"].get("tls", False)
    )


class DatabaseWrapper(base.DatabaseWrapper):
    display_name = "rqlite++"
    Database = rqlitepp
    SchemaEditorClass = DatabaseSchemaEditor
    client_class: Any = DatabaseClient
    creation_class: Any = DatabaseCreation
    features_class = DatabaseFeatures
    introspection_class = DatabaseIntrospection
    ops_class = DatabaseOperations
    validation_class = DatabaseValidation
    transaction_modes = frozenset(["DEFERRED", "IMMEDIATE", "EXCLUSIVE", "CONCURRENT", read_committed.MODE])
    transaction_mode: str | None
    connection: rqlitepp.Connection  # None until Django connects
    _cursor_class = Cursor

    def __init__(self, settings_dict: dict[str, Any], *arguments: Any, **options: Any) -> None:
        try:
            means_postgresql = compatibility.is_postgresql(settings_dict.get("OPTIONS", {}).get(compatibility.OPTION))
        except rqlitepp.InterfaceError as error:
            raise ImproperlyConfigured(str(error)) from None
        if means_postgresql:
            self.features_class, self.ops_class = PostgreSQLFeatures, PostgreSQLOperations
            self.SchemaEditorClass, self._cursor_class = PostgreSQLSchemaEditor, PostgreSQLCursor
        super().__init__(settings_dict, *arguments, **options)

    def get_connection_params(self) -> dict[str, Any]:
        options = dict(self.settings_dict["OPTIONS"])
        mode = _mode_of(self.settings_dict)
        if mode is not None and mode not in self.transaction_modes:
            raise ImproperlyConfigured("transaction_mode must be one of " + ", ".join(sorted(self.transaction_modes)))
        self.transaction_mode = mode
        for name in ("transaction_mode", compatibility.OPTION, "tls", "init_command"):
            options.pop(name, None)
        return {"url": url_of(self.settings_dict), "foreign_keys": True, **options}

    @async_unsafe  # type: ignore[untyped-decorator]
    def get_new_connection(self, parameters: dict[str, Any]) -> rqlitepp.Connection:
        connection = rqlitepp.connect(**parameters, converters=_CONVERTERS)
        connection.executescript(self.settings_dict["OPTIONS"].get("init_command", ""))
        return connection

    def create_cursor(self, name: str | None = None) -> Cursor:
        return self._cursor_class(self.connection)

    def _set_autocommit(self, autocommit: bool) -> None:
        super()._set_autocommit(autocommit)
        if not autocommit and self.transaction_mode == read_committed.MODE:
            self.connection.isolation_level = self.transaction_mode

    def is_in_memory_db(self) -> bool:
        return False

    def is_usable(self) -> bool:
        """The cluster must respond, and the connection must not carry a transaction over to the next request."""
        try:
            self.connection.ping()
        except rqlitepp.Error:
            return False
        return self.in_atomic_block or not self.autocommit or not self.connection.in_transaction

    def failover_timeout(self) -> float:
        timeout = self.settings_dict["OPTIONS"].get("failover_timeout")
        return urls.parse("rqlite://localhost", {"failover_timeout": timeout}).failover_timeout

    @contextlib.contextmanager
    def immediate_transactions(self) -> Iterator[None]:
        self.ensure_connection()
        before, self.transaction_mode = self.transaction_mode, "IMMEDIATE"
        try:
            yield
        finally:
            self.transaction_mode = before

"""The transport with blocking sockets, and the functions that open it."""

import contextlib
import dataclasses
import os
import secrets
import threading
import time
from collections.abc import Callable

from ._connection import LEGACY_TRANSACTION_CONTROL, Connection
from ._errors import DatabaseError, InterfaceError, OutcomeUnknown
from ._protocol import http, urls
from ._protocol.cluster import Cluster, Patience
from ._protocol.http import ConnectTimeout, Exchange, Interrupted, Lost, NotSent, Response, Steps, T
from ._protocol.probes import Silence, note_response, silence_seconds
from ._protocol.session import Session
from ._protocol.socket import Broken, Silent, Socket
from ._rows import Converters


def connect(
    url: str,
    *,
    isolation_level: str | None = "",
    autocommit: int = LEGACY_TRANSACTION_CONTROL,
    converters: Converters | None = None,
    detect_types: int = 0,
    **options: object,
) -> Connection:
    """Opens a connection, which moves to another node of the URL when its node fails.

    Args:
        url: In production, the one that the shell's `.app add` prints.
        isolation_level: As in `sqlite3`, or "READ COMMITTED" or "CONCURRENT". The default is the URL's mode.
        autocommit: As in `sqlite3`. By default, a statement that changes rows begins a transaction.
        converters: Maps declared types, in lower case, to functions that take the stored value.
        detect_types: As in `sqlite3`.
        options: These override the options of the URL, such as `statement_timeout`.
    """
    settings = urls.parse(url, options)
    transport, session = BlockingTransport(settings), Session(settings)
    return Connection(transport, session, isolation_level, autocommit, converters or {}, detect_types)


def create_database(url: str, **options: object) -> None:
    """Creates the database of the URL, unless it exists. A user without the permission `databases` only checks that.
    With edition=2, which also needs `query` and `execute`, a database without any table gets that edition, because an
    earlier call may have been interrupted. Any other database keeps its edition, and a mismatch is an error."""
    settings = urls.parse(url, options)
    try:
        _manage("PUT", settings)
    except DatabaseError as refusal:
        if refusal.sqlite_errorname != "SQLITE_AUTH" or not _exists(settings):
            raise
        return
    if settings.edition == 2:
        session = Session(dataclasses.replace(settings, edition=None))
        with contextlib.closing(Connection(BlockingTransport(settings), session, None, True, {})) as db:
            if db.execute("SELECT count(*) FROM sqlite_schema").fetchone() == (0,):
                db.execute("PRAGMA edition=2")
    if settings.edition:
        Connection(BlockingTransport(settings), Session(settings), None, True, {}).close()


def drop_database(url: str, **options: object) -> None:
    """Deletes the database of the URL and all of its data. The user needs the permission `databases`."""
    _manage("DELETE", urls.parse(url, options))


def _exists(settings: urls.Settings) -> bool:
    """Raises an error if the user may not read the database, or if it has another edition."""
    try:
        with contextlib.closing(Connection(BlockingTransport(settings), Session(settings), None, True, {})) as db:
            db.execute("SELECT count(*) FROM sqlite_schema")
    except DatabaseError as error:
        if error._status == 404:
            return False
        raise
    return True


def _manage(method: str, settings: urls.Settings) -> None:
    if not settings.database:
        raise InterfaceError("the URL names no database")
    cluster = Cluster(dataclasses.replace(settings, database=""))
    patience = Patience(settings.failover_timeout)
    target = f"/databases/{settings.database}?request_number={secrets.randbits(48)}"
    steps = cluster.send(method, target, b"", "", patience, reports_effects=False)
    with contextlib.closing(BlockingTransport(settings)) as transport:
        try:
            transport.run(steps)
        except (Lost, Interrupted) as error:
            raise OutcomeUnknown(f"the outcome of the request is unknown: {error}") from None


class BlockingTransport:
    """Keeps one connection, to the node that it used last."""

    def __init__(self, settings: urls.Settings) -> None:
        self._settings = settings
        self._lock = threading.RLock()  # a generator of parameters may use the connection
        self._idle: Socket | None = None  # only between two exchanges, so an unfinished one is never continued
        self._used = 0.0  # when its latest exchange began, or succeeded
        self._interrupted = False
        self._process = os.getpid()

    def run(self, steps: Steps[T], clean_up: Callable[[], Steps[None]] | None = None) -> T:
        if self._process != os.getpid():  # a thread of the parent may have held the lock
            self.close()
            self._lock, self._process = threading.RLock(), os.getpid()
        with self._lock:
            self._interrupted = False
            try:
                return self._drive(steps)
            except BaseException:
                if clean_up:
                    self._drive(clean_up())
                raise

    def interrupt(self) -> None:
        self._interrupted = True

    def close(self) -> None:
        idle, self._idle = self._idle, None
        if idle:
            idle.close()

    def _drive(self, steps: Steps[T]) -> T:
        try:
            effect = next(steps)
            while True:
                try:
                    response = self._exchange(effect) if isinstance(effect, Exchange) else self._pause(effect)
                except (NotSent, Lost, Interrupted) as error:
                    self.close()
                    effect = steps.throw(error)
                else:
                    effect = steps.send(response)
        except StopIteration as stop:
            value: T = stop.value
            return value
        except BaseException:
            steps.close()  # else the garbage collector would run their `finally` clauses during a later statement
            raise

    def _pause(self, seconds: float) -> Response | None:
        time.sleep(seconds)
        self._check_interrupted()
        return None

    def _check_interrupted(self) -> None:
        if self._interrupted:
            self._interrupted = False
            raise Interrupted("interrupted")

    def _prepare(self, connection: Socket | None, exchange: Exchange) -> Socket:
        """Returns a connection that works: this one or a new one."""
        with contextlib.ExitStack() as unless_kept:
            try:
                if connection:
                    unless_kept.callback(connection.close)
                    greeting = http.greeting_for(self._settings, exchange.node)
                    response = connection.ask(greeting, min(exchange.connect_seconds, http.PROBE_SECONDS))
                    if not response.closes and connection.is_idle():
                        unless_kept.pop_all()
                        return connection
                connection = Socket(exchange.node, self._settings.tls(), exchange.connect_seconds)
            except Silent as error:
                raise ConnectTimeout(error) from None
            except (Broken, Lost) as error:
                raise NotSent(error) from error.__cause__
        if self._settings.tls_files:  # without a handshake, only the node's kernel has responded
            note_response(exchange.node)
        return connection

    def _exchange(self, exchange: Exchange) -> Response:
        if self._idle and not (self._idle.node == exchange.node and self._idle.is_idle()):
            self.close()
        connection, self._idle, now = self._idle, None, time.monotonic()
        if not connection or now - self._used > http.IDLE_SECONDS:
            connection, now = self._prepare(connection, exchange), time.monotonic()
        self._used = now
        try:
            response = self._await_response(connection, exchange)
            if response.status < 300:
                self._used = note_response(exchange.node)
            self._idle = None if response.closes else connection
            return response
        finally:
            if not self._idle:
                connection.close()

    def _await_response(self, connection: Socket, exchange: Exchange) -> Response:
        reader = http.ResponseReader()
        silence: Silence | None = None
        unsent: bytes | memoryview = exchange.request
        left, seconds = exchange.seconds, silence_seconds(exchange.node)
        deadline = self._used + left
        try:
            while True:
                seconds = seconds if seconds < left else left
                try:
                    if unsent:
                        count = connection.send(unsent[: 1 << 20], seconds)
                        unsent = memoryview(unsent)[count:] if count < len(unsent) else b""
                    if not unsent and (response := reader.feed(connection.receive(seconds))):
                        return response
                    if silence:
                        silence.end()
                    silence, seconds = None, silence_seconds(exchange.node)
                except Silent:
                    self._check_interrupted()
                    if time.monotonic() >= deadline:
                        raise Interrupted("statement_timeout has passed") from None
                    connection.check_acknowledgments()
                    silence = silence or Silence(exchange.node, self._settings, exchange.request)
                    seconds = silence.check()
                except Broken as error:
                    if not unsent:
                        raise Lost(error) from error
                    unsent = b""  # the node may have responded without reading all of it
                left = deadline - time.monotonic()
        finally:
            if silence:
                silence.end()

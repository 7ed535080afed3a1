"""The transport with blocking sockets, and the functions that open it."""

import contextlib
import dataclasses
import socket
import ssl
import threading
import time
from collections.abc import Callable
from typing import TypeVar

from . import _url
from ._cluster import Cluster, Patience
from ._connection import LEGACY_TRANSACTION_CONTROL, Connection, Converters
from ._errors import InterfaceError, OutcomeUnknown
from ._http import (
    CONNECT_SECONDS,
    PROBE,
    PROBE_SECONDS,
    SILENCE_SECONDS,
    Exchange,
    Interrupted,
    Lost,
    NotSent,
    Response,
    ResponseReader,
    Steps,
)
from ._session import Session

T = TypeVar("T")


def connect(
    url: str,
    *,
    isolation_level: str | None = "",
    autocommit: int = LEGACY_TRANSACTION_CONTROL,
    converters: Converters | None = None,
    **options: object,
) -> Connection:
    """`isolation_level` and `autocommit` are those of `sqlite3`. The other options override those of the URL."""
    settings = _url.parse(url, options)
    return Connection(BlockingTransport(settings.tls), Session(settings), isolation_level, autocommit, converters or {})


def create_database(url: str, **options: object) -> None:
    """Creates the database of the URL, unless it exists. The user needs the permission `databases`."""
    _manage("PUT", _url.parse(url, options))


def drop_database(url: str, **options: object) -> None:
    """Deletes the database of the URL and all of its data. The user needs the permission `databases`."""
    _manage("DELETE", _url.parse(url, options))


def _manage(method: str, settings: _url.Settings) -> None:
    if not settings.database:
        raise InterfaceError("the URL names no database")
    cluster = Cluster(dataclasses.replace(settings, database=""))
    steps = cluster.send(method, "/databases/" + settings.database, b"", "", Patience(settings.failover_timeout))
    with contextlib.closing(BlockingTransport(settings.tls)) as transport:
        try:
            transport.run(steps)
        except (Lost, Interrupted) as error:
            raise OutcomeUnknown(f"the outcome of the request is unknown: {error}") from None


class BlockingTransport:
    """Keeps one connection, to the node that it used last."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls = tls
        self._lock = threading.RLock()  # a generator of parameters may use the connection
        self._socket: socket.socket | None = None
        self._node: _url.Node | None = None
        self._interrupted = False

    def run(self, steps: Steps[T], clean_up: Callable[[], Steps[None]] | None = None) -> T:
        with self._lock:
            self._interrupted = False
            try:
                return self._drive(steps)
            except BaseException as error:
                if not isinstance(error, Exception) and clean_up:  # such as KeyboardInterrupt
                    self.close()
                    self._drive(clean_up())
                raise

    def interrupt(self) -> None:
        self._interrupted = True

    def close(self) -> None:
        if self._socket:
            self._socket.close()
        self._socket = self._node = None

    def __del__(self) -> None:
        self.close()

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

    def _pause(self, seconds: float) -> Response | None:
        time.sleep(seconds)
        self._check_interrupted()
        return None

    def _check_interrupted(self) -> None:
        if self._interrupted:
            self._interrupted = False
            raise Interrupted("interrupted")

    def _exchange(self, exchange: Exchange) -> Response:
        if not self._socket or self._node != exchange.node or _is_closed(self._socket):
            self.close()
            try:
                self._socket, self._node = self._connect(exchange.node, CONNECT_SECONDS), exchange.node
            except OSError as error:
                raise NotSent(error) from error
        connection, reader, unsent = self._socket, ResponseReader(), memoryview(exchange.request)
        deadline = time.monotonic() + exchange.seconds
        connection.settimeout(min(SILENCE_SECONDS, exchange.seconds))
        while True:
            try:
                if unsent:
                    unsent = unsent[connection.send(unsent[: 1 << 20]) :]
                elif response := reader.feed(connection.recv(1 << 16)):
                    if response.closes:
                        self.close()
                    return response
            except TimeoutError:
                self._check_interrupted()
                if (left := deadline - time.monotonic()) <= 0:
                    raise Interrupted("statement_timeout has passed") from None
                self._probe(exchange.node)
                connection.settimeout(min(SILENCE_SECONDS, left))
            except OSError as error:
                if not unsent:
                    raise Lost(error) from error
                unsent = memoryview(b"")  # the node may have responded without reading all of it

    def _probe(self, node: _url.Node) -> None:
        try:
            with self._connect(node, PROBE_SECONDS) as connection:
                connection.sendall(PROBE % str(node).encode())
                connection.recv(1)
        except ConnectionError:
            pass  # a node that is shutting down still finishes its requests; one that has exited has closed ours
        except OSError as error:
            raise Lost("the node does not respond") from error

    def _connect(self, node: _url.Node, seconds: float) -> socket.socket:
        connection = socket.create_connection(node, seconds)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        return self._tls.wrap_socket(connection, server_hostname=node.host) if self._tls else connection


def _is_closed(connection: socket.socket) -> bool:
    """A request on a connection that the node has closed would count as lost, and cost its transaction a replay."""
    connection.settimeout(0)
    try:
        connection.recv(1)
    except (BlockingIOError, ssl.SSLWantReadError):
        return False
    except OSError:
        pass
    return True

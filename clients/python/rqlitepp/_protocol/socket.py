"""A connection for the blocking transport.

The socket itself never blocks, and nothing is caught while it waits. So the exception of a signal handler, which can be
a TimeoutError too, is not mistaken for a failure of the network.
"""

import functools
import os
import select
import socket
import ssl
import sys
import time
from collections.abc import Callable, Sequence
from typing import Any

from .http import Lost, Response, ResponseReader, T
from .urls import Node

_RECEIVED_BYTES_MAX = 1 << 16  # more than a record, so TLS never buffers what a poll would miss
_UNACKNOWLEDGED_MAX = 2  # retransmissions or keepalive probes in a row


class Broken(Exception):
    """The operating system or TLS has reported an error, which is the cause of this one."""


class Silent(Exception):
    """The time has passed."""


def _checked(call: Callable[..., T], *arguments: Any) -> T:
    try:
        return call(*arguments)
    except OSError as error:
        _raise_unless_blocked(error)
        raise


def _raise_unless_blocked(error: OSError) -> None:
    if error.errno is None:  # not from the operating system
        raise error
    if not isinstance(error, BlockingIOError | ssl.SSLWantReadError | ssl.SSLWantWriteError):
        raise Broken(error) from error


def _poll_of(descriptor: int, writes: bool) -> Callable[[float], object]:
    """The function waits for so many milliseconds, and returns whether the socket is ready."""
    if hasattr(select, "poll"):
        poll = select.poll()
        poll.register(descriptor, select.POLLOUT if writes else select.POLLIN)
        return poll.poll
    own = [descriptor]
    return lambda ms: any(select.select([] if writes else own, own if writes else [], own, ms / 1000))


def addresses_of(node: Node) -> list[Any]:
    """Raises Broken. Only the resolver limits the time, because a slow lookup says nothing about the node."""
    return _checked(socket.getaddrinfo, node.address or node.host, node.port, 0, socket.SOCK_STREAM)


def enable_keepalive(connection: socket.socket) -> None:
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name in ("TCP_KEEPIDLE", "TCP_KEEPINTVL"):
        if hasattr(socket, name):
            connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), 1)


def check_acknowledgments(connection: socket.socket) -> None:
    """Raises Lost if packets get no acknowledgment. The kernel itself would continue for a quarter of an hour."""
    if sys.platform == "linux" and connection.fileno() >= 0:
        _, _, retransmissions, probes = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 4)
        if max(retransmissions, probes) > _UNACKNOWLEDGED_MAX:
            raise Lost("the connection does not respond")


class Socket:
    """The constructor and the functions that take `seconds` raise Broken or Silent."""

    _socket: socket.socket

    def __init__(self, node: Node, tls: ssl.SSLContext | None, seconds: float, addresses: Sequence[Any] = ()) -> None:
        self.node = node
        *others, last = addresses or addresses_of(node)
        for family, _, _, _, address in others:
            try:
                self._connect(family, address, seconds)
                break
            except (Broken, Silent):
                self.close()
        else:
            self._connect(last[0], last[4], seconds)
        if tls:
            wrap = functools.partial(tls.wrap_socket, server_hostname=node.host, do_handshake_on_connect=False)
            self._socket = secure = _checked(wrap, self._socket)
            self._retry(seconds, False, secure.do_handshake)

    def send(self, data: bytes | memoryview, seconds: float) -> int:
        try:
            return self._socket.send(data)
        except OSError as error:
            _raise_unless_blocked(error)
        return self._retry(seconds, True, self._socket.send, data)

    def receive(self, seconds: float) -> bytes:
        if not self._poll_input(1000 * seconds if seconds > 0 else 0):
            raise Silent("timed out")
        try:
            return self._socket.recv(_RECEIVED_BYTES_MAX)
        except OSError as error:
            _raise_unless_blocked(error)
        return self._retry(seconds, False, self._socket.recv, _RECEIVED_BYTES_MAX)

    def ask(self, request: bytes, seconds: float) -> Response:
        """For a short request. It also raises Lost."""
        reader = ResponseReader()
        while request:
            request = request[self.send(request, seconds) :]
        while not (response := reader.feed(self.receive(seconds))):
            pass
        return response

    def check_acknowledgments(self) -> None:
        check_acknowledgments(self._socket)

    def is_idle(self) -> bool:
        """A request on a connection that the node has closed would count as lost, and cost its transaction a replay."""
        return not self._poll_input(0)

    def close(self) -> None:
        if hasattr(self, "_socket"):
            self._socket.close()

    __del__ = close

    def _connect(self, family: int, address: Any, seconds: float) -> None:
        self._socket = _checked(socket.socket, family)
        self._poll_input = _poll_of(self._socket.fileno(), writes=False)
        self._socket.setblocking(False)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        enable_keepalive(self._socket)
        try:
            _checked(self._socket.connect, address)
        except BlockingIOError:
            self._wait(True, seconds)
        if code := self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            error = OSError(code, os.strerror(code))
            raise Broken(error) from error

    def _retry(self, seconds: float, writes: bool, call: Callable[..., T], *arguments: Any) -> T:
        deadline = time.monotonic() + seconds
        while True:
            try:
                return _checked(call, *arguments)
            except BlockingIOError:
                pass
            except ssl.SSLError as wanted:
                writes = isinstance(wanted, ssl.SSLWantWriteError)
            self._wait(writes, deadline - time.monotonic())

    def _wait(self, writes: bool, seconds: float) -> None:
        if not _poll_of(self._socket.fileno(), writes)(1000 * max(seconds, 0)):
            raise Silent("timed out")

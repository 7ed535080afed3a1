"""The transport with the streams of asyncio."""

import asyncio
import contextlib
import os
import socket
import ssl
from collections.abc import Callable
from typing import Any

from ._protocol import http
from ._protocol.http import ConnectTimeout, Exchange, Interrupted, Lost, NotSent, Response, Steps, T
from ._protocol.probes import Silence, is_address, note_response, silence_seconds
from ._protocol.socket import check_acknowledgments, enable_keepalive
from ._protocol.urls import Node, Settings

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]

# Of the parent process. Closing one would remove it from the epoll instance that the parent still uses.
_inherited: list[Streams] = []


class StreamTransport:
    """Keeps one connection, to the node that it used last."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._lock = asyncio.Lock()
        self._streams: Streams | None = None
        self._node: Node | None = None
        self._used = 0.0  # when their latest exchange began, or succeeded
        self._process = os.getpid()

    async def run(self, steps: Steps[T], clean_up: Callable[[], Steps[None]]) -> T:
        if self._process != os.getpid():
            self.close()
            self._lock, self._process = asyncio.Lock(), os.getpid()
        async with self._lock:
            try:
                return await self._drive(steps)
            except GeneratorExit:  # the coroutine is being destroyed, and must not wait
                raise
            except BaseException:
                await self._drive(clean_up())
                raise

    def close(self) -> None:
        streams, self._streams, self._node = self._streams, None, None
        if streams and self._process != os.getpid():
            _inherited.append(streams)
        elif streams:
            with contextlib.suppress(RuntimeError):  # its event loop is closed
                streams[1].transport.abort()

    async def _drive(self, steps: Steps[T]) -> T:
        try:
            effect = next(steps)
            while True:
                try:
                    response = await (self._exchange(effect) if isinstance(effect, Exchange) else asyncio.sleep(effect))
                except (NotSent, Lost, Interrupted) as error:
                    self.close()
                    effect = steps.throw(error)
                except BaseException:
                    self.close()
                    raise
                else:
                    effect = steps.send(response)
        except StopIteration as stop:
            value: T = stop.value
            return value
        except BaseException:
            steps.close()  # as in BlockingTransport
            raise

    async def _exchange(self, exchange: Exchange) -> Response:
        if self._streams and (self._node != exchange.node or _is_closed(self._streams)):
            self.close()
        streams, now = self._streams, asyncio.get_running_loop().time
        if not streams or now() - self._used > http.IDLE_SECONDS:
            streams = await self._prepare(exchange)
        reader, self._used = http.ResponseReader(), now()
        streams[1].write(exchange.request)
        while not (response := reader.feed(await self._receive(streams, exchange))):
            pass
        if response.status < 300:
            note_response(exchange.node)
            self._used = now()
        if response.closes:
            self.close()
        return response

    async def _receive(self, streams: Streams, exchange: Exchange) -> bytes:
        (incoming, outgoing), now = streams, asyncio.get_running_loop().time
        deadline, seconds = self._used + exchange.seconds, silence_seconds(exchange.node)
        silence: Silence | None = None
        try:
            while True:
                unsent = _unsent_bytes(outgoing)
                try:
                    async with asyncio.timeout_at(min(now() + seconds, deadline)):
                        return await incoming.read(1 << 16)
                except OSError as error:
                    if error.errno or not isinstance(error, TimeoutError):  # the kernel's timeout has a number
                        raise Lost(error) from error
                if now() >= deadline:
                    raise Interrupted("statement_timeout has passed")
                if connection := outgoing.get_extra_info("socket"):
                    check_acknowledgments(connection)
                if _unsent_bytes(outgoing) == unsent:
                    silence = silence or Silence(exchange.node, self._settings, exchange.request)
                    seconds = silence.check()
                elif silence:
                    silence.end()
                    silence, seconds = None, silence_seconds(exchange.node)
        finally:
            if silence:
                silence.end()

    async def _prepare(self, exchange: Exchange) -> Streams:
        """Returns a connection that works: the present one or a new one."""
        try:
            if streams := self._streams:
                reader = http.ResponseReader()
                streams[1].write(http.greeting_for(self._settings, exchange.node))
                async with asyncio.timeout(min(exchange.connect_seconds, http.PROBE_SECONDS)):
                    while not (response := reader.feed(await streams[0].read(1 << 16))):
                        pass
                if not response.closes and not _is_closed(streams):
                    return streams
            return await self._open(exchange)
        except TimeoutError:
            raise ConnectTimeout("timed out") from None
        except (OSError, Lost) as error:
            raise NotSent(error) from error

    async def _open(self, exchange: Exchange) -> Streams:
        self.close()
        hosts = await _resolve(exchange.node)
        async with asyncio.timeout(exchange.connect_seconds):
            streams = await self._connect(exchange.node, hosts)
        self._streams, self._node = streams, exchange.node
        if connection := streams[1].get_extra_info("socket"):
            enable_keepalive(connection)
        if self._settings.tls_files:  # without a handshake, only the node's kernel has responded
            note_response(exchange.node)
        return streams

    async def _connect(self, node: Node, hosts: list[str]) -> Streams:
        tls = self._settings.tls()
        options: dict[str, Any] = {"ssl": tls, "server_hostname": node.host} if tls else {}
        for host in hosts[:-1]:
            try:
                return await asyncio.open_connection(host, node.port, **options)
            except ssl.SSLError:  # the node was reached
                raise
            except OSError:
                continue
        return await asyncio.open_connection(hosts[-1], node.port, **options)


async def _resolve(node: Node) -> list[str]:
    """Only the resolver limits the time, because a slow lookup says nothing about the node."""
    if node.address or is_address(node.host):
        return [node.address or node.host]
    found = await asyncio.get_running_loop().getaddrinfo(node.host, node.port, type=socket.SOCK_STREAM)
    return [str(address[0]) for *_, address in found]


def _unsent_bytes(outgoing: asyncio.StreamWriter) -> int:
    return 0 if outgoing.is_closing() else outgoing.transport.get_write_buffer_size()


def _is_closed(streams: Streams) -> bool:
    return streams[0].at_eof() or streams[1].is_closing()

"""The transport with the streams of asyncio."""

import asyncio
import contextlib
import os
from collections.abc import Callable
from typing import TypeVar

from ._http import PROBE_SECONDS, Exchange, Interrupted, Lost, NotSent, Response, ResponseReader, Steps
from ._probes import Silence
from ._url import Node, Settings

T = TypeVar("T")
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

    async def _exchange(self, exchange: Exchange) -> Response:
        if not self._streams or self._node != exchange.node or _is_closed(self._streams):
            self.close()
            try:
                async with asyncio.timeout(exchange.connect_seconds):
                    self._streams, self._node = await self._connect(exchange.node), exchange.node
            except OSError as error:
                raise NotSent(str(error) or "timed out") from error
        (incoming, outgoing), reader, now = self._streams, ResponseReader(), asyncio.get_running_loop().time
        deadline, silence = now() + exchange.seconds, Silence(exchange.node, self._settings, PROBE_SECONDS)
        outgoing.write(exchange.request)
        while True:
            try:
                async with asyncio.timeout(min(silence.seconds, deadline - now())):
                    data = await incoming.read(1 << 16)
            except TimeoutError:
                if now() >= deadline:
                    raise Interrupted("statement_timeout has passed") from None
                silence.check()
                continue
            except OSError as error:
                raise Lost(error) from error
            silence.reset()
            if response := reader.feed(data):
                if response.closes:
                    self.close()
                return response

    async def _connect(self, node: Node) -> Streams:
        return await asyncio.open_connection(node.host, node.port, ssl=self._settings.tls)


def _is_closed(streams: Streams) -> bool:
    return streams[0].at_eof() or streams[1].is_closing()

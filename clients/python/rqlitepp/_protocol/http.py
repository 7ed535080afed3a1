"""The effects that the protocol asks a transport for, and the part of HTTP/1.1 that both transports need.

The protocol is a generator. It yields an Exchange or a number of seconds to pause. The transport sends the response of
an Exchange back in, or throws one of the exceptions below.
"""

import functools
from collections.abc import Generator, Mapping
from dataclasses import dataclass
from typing import Any, TypeVar

from .spool import Spool
from .urls import Node, Settings

CONNECT_SECONDS = 2.0
SILENCE_SECONDS = 0.5  # of a request, after which the transport asks about it on another connection
PROBE_SECONDS = 1.0
IDLE_SECONDS = 2.0  # of a connection, after which it is greeted before it gets a request
_HEAD_MAX = 1 << 20
_UNSPOOLED_BYTES_MAX = 1 << 20


class NotSent(Exception):
    """There was no connection."""


class ConnectTimeout(NotSent):
    pass


class Lost(Exception):
    """The node may have received the request, but there is no complete response."""


class Unclaimed(Lost):
    """A node has reported that only a silent member can have the request."""


class Interrupted(Exception):
    """As Lost, because Exchange.seconds has passed or the application has asked for it."""


@dataclass(slots=True)
class Exchange:
    node: Node
    request: bytes
    seconds: float  # may be infinite
    connect_seconds: float = CONNECT_SECONDS


@dataclass(slots=True)
class Response:
    status: int
    headers: Mapping[str, str]  # names in lower case; Content-Length may be missing
    body: bytes = b""
    closes: bool = False  # the connection cannot take another request
    spool: Spool | None = None  # has the rows, which the body then lacks


T = TypeVar("T")
Steps = Generator[Exchange | float, Any, T]


def request_for(
    settings: Settings, node: Node, method: str, target: str, body: bytes = b"", headers: str = ""
) -> bytes:
    return (
        f"{method} {target} HTTP/1.1\r\nHost: {_host_of(node)}\r\n{settings.authorization}{headers}"
        f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
    ).encode() + body


def greeting_for(settings: Settings, node: Node) -> bytes:
    """Any response shows that a connection works."""
    return request_for(settings, node, "POST", settings.prefix + "/db/query?level=none", b'["VALUES(0)"]')


_host_of = functools.lru_cache(maxsize=64)(Node.__str__)


def _parse_head(head: bytes) -> tuple[int, dict[str, str]]:
    """Raises ValueError or IndexError."""
    first, *lines = head.decode("latin-1").split("\r\n")
    if not first.startswith("HTTP/1."):
        raise ValueError(first)
    if head.count(b"\r") != len(lines):
        raise ValueError("a carriage return within a line")
    fields = [(name.lower(), value.strip()) for name, _, value in (line.partition(":") for line in lines)]
    if len({value for name, value in fields if name == "content-length"}) > 1:
        raise ValueError("two different lengths")
    headers = dict(fields)
    if first.startswith("HTTP/1.0"):
        headers.setdefault("connection", "close")
    return int(first.split(" ")[1]), headers


@functools.lru_cache(maxsize=16)
def _usual_headers(start: bytes) -> Mapping[str, str] | None:
    """Of a head up to its Content-Length, which changes only with the date. None: it needs the general parser."""
    if not start.startswith(b"HTTP/1.1 200 ") or b"\r\n\r\n" in start + b"\r\n":
        return None
    try:
        _, headers = _parse_head(start)
    except ValueError:
        return None
    return None if _is_framed(headers) or _asks_to_close(headers) else headers


def _is_framed(headers: Mapping[str, str]) -> bool:
    return "content-length" in headers or "transfer-encoding" in headers


def _asks_to_close(headers: Mapping[str, str]) -> bool:
    return "close" in map(str.strip, headers.get("connection", "").lower().split(","))


class ResponseReader:
    """Reads one response."""

    _input: "_Input | None" = None  # a usual response that arrives in one piece needs none

    def feed(self, data: bytes) -> Response | None:
        """Empty data is the end of the connection. None: more is needed. Raises Lost."""
        if self._input is None:
            start, _, rest = data.partition(b"\r\nContent-Length: ")
            length, separator, body = rest.partition(b"\r\n\r\n")
            if separator and length == str(len(body)).encode() and (headers := _usual_headers(start)) is not None:
                return Response(200, headers, body)
            self._input = _Input()
            # It does not refer to this object, so an unfinished response is freed immediately, not during a later call.
            self._parser = self._input.parse()
        self._input.append(data)
        try:
            next(self._parser)
        except StopIteration as stop:
            response: Response = stop.value
            return response
        except (ValueError, IndexError) as error:
            raise Lost("the response is not HTTP; check the port, and rqlite:// or rqlites://") from error
        if not data:
            raise Lost("the connection was closed before the end of the response")
        return None


class _Input:
    def __init__(self) -> None:
        self._buffer = bytearray()
        self._body = bytearray()
        self._spool: Spool | None = None
        self._ended = False

    def append(self, data: bytes) -> None:
        self._buffer += data
        self._ended = not data

    def parse(self) -> Generator[None, None, Response]:
        while (response := Response(*_parse_head((yield from self._until(b"\r\n\r\n"))))).status < 200:
            pass  # a reverse proxy may send informational responses first
        response.closes = not _is_framed(response.headers) or _asks_to_close(response.headers)
        coding = response.headers.get("transfer-encoding", "identity").lower()
        if coding not in ("chunked", "identity"):
            raise ValueError("an unsupported Transfer-Encoding")
        if coding == "chunked":
            while size := int((yield from self._until(b"\r\n")).partition(b";")[0], 16):
                yield from self._take(size)
                if (yield from self._until(b"\r\n")):
                    raise ValueError("a chunk that exceeds its size")
            while (yield from self._until(b"\r\n")):  # trailers
                pass
        elif "content-length" in response.headers:
            yield from self._take(int(response.headers["content-length"]))
        elif response.status != 204:
            while not self._ended:
                yield from self._take(len(self._buffer))
                yield
        response.body = bytes(self._body) if self._spool is None else self._spool.finish()
        response.spool = self._spool
        return response

    def _until(self, separator: bytes) -> Generator[None, None, bytes]:
        while (at := self._buffer.find(separator)) < 0:
            if len(self._buffer) > _HEAD_MAX:
                raise ValueError("too long")
            yield
        line = bytes(self._buffer[:at])
        del self._buffer[: at + len(separator)]
        return line

    def _take(self, size: int) -> Generator[None, None, None]:
        """Adds that many bytes to the body."""
        if size < 0:
            raise ValueError(size)
        while True:
            count = min(size, len(self._buffer))
            self._body += self._buffer[:count]
            del self._buffer[:count]
            if self._spool is None and len(self._body) > _UNSPOOLED_BYTES_MAX:
                self._spool = Spool()
            if self._spool is not None:
                self._spool.write(bytes(self._body))
                self._body.clear()
            if not (size := size - count):
                return
            yield

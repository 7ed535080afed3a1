"""A minimal WebSocket client (RFC 6455) for the tests, and Hrana on top of it. Python 3 standard library only."""

import base64
import hashlib
import json
import os
import socket
import ssl
import struct
import time
from collections.abc import Iterator
from typing import Any

CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG = 0, 1, 2, 8, 9, 10
KEY = base64.b64encode(b"0123456789abcdef").decode()
HANDSHAKE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": KEY}
ACCEPT = base64.b64encode(hashlib.sha1((KEY + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11").encode()).digest()).decode()
TIMEOUT = 60
Json = dict[str, Any]


class Refused(Exception):
    """The server responded to the handshake with another status than 101."""

    def __init__(self, status: int, body: str) -> None:
        super().__init__(f"{status} {body}")
        self.status, self.body = status, body


class Closed(Exception):
    """The connection has ended. `code` is None if there was no close frame."""

    def __init__(self, code: int | None = None, reason: str = "") -> None:
        super().__init__(f"closed: {code} {reason}")
        self.code, self.reason = code, reason


def frame(opcode: int, payload: bytes, final: bool = True) -> bytes:
    size, mask = len(payload), os.urandom(4)
    length = struct.pack("!B", 0x80 | size) if size < 126 else struct.pack("!BH", 0xFE, size & 0xFFFF)
    if size > 0xFFFF:
        length = struct.pack("!BQ", 0xFF, size)
    masked = int.from_bytes(payload, "big") ^ int.from_bytes((mask * (size // 4 + 1))[:size], "big")
    return bytes([(0x80 if final else 0) | opcode]) + length + mask + masked.to_bytes(size, "big")


class WebSocket:
    def __init__(
        self,
        host: str,
        port: int,
        subprotocol: str | None = "hrana3",
        headers: dict[str, str] | None = None,
        tls: ssl.SSLContext | None = None,
        path: str = "/",
    ) -> None:
        self.socket = socket.create_connection((host, port), timeout=TIMEOUT)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.input = self.socket.makefile("rb")
        offer = {"Sec-WebSocket-Protocol": subprotocol} if subprotocol else {}
        fields = {"Host": f"{host}:{port}", **HANDSHAKE, **offer, **(headers or {})}
        head = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
        self.socket.sendall(f"GET {path} HTTP/1.1\r\n{head}\r\n".encode())
        first = self.input.readline()
        if not first:
            raise Closed()
        self.headers = {}
        while line := self.input.readline().decode().strip():
            name, _, value = line.partition(":")
            self.headers[name.lower()] = value.strip()
        if (status := int(first.split()[1])) != 101:
            body = self.input.read(int(self.headers.get("content-length", 0))).decode()
            self.close()
            raise Refused(status, body)
        assert self.headers["sec-websocket-accept"] == ACCEPT, self.headers

    def send(self, *messages: Json) -> None:
        self.socket.sendall(b"".join(frame(TEXT, json.dumps(message).encode()) for message in messages))

    def read(self, size: int) -> bytes:
        try:
            data = self.input.read(size)
        except ConnectionResetError:
            raise Closed() from None
        if len(data) < size:
            raise Closed()
        return data

    def receive(self) -> Json:
        parsed: Json = json.loads(b"".join(self.fragments()))
        return parsed

    def fragments(self) -> Iterator[bytes]:
        """Those of the next message. Answers pings. Raises Closed at the end."""
        deadline = time.monotonic() + TIMEOUT
        while time.monotonic() < deadline:
            first, size = self.read(2)
            if size >= 126:
                size = int.from_bytes(self.read(2 if size == 126 else 8), "big")
            opcode, payload = first & 0x0F, self.read(size)
            if opcode == CLOSE:
                self.close()
                raise Closed(int.from_bytes(payload[:2], "big"), payload[2:].decode())
            if opcode == PING:
                self.socket.sendall(frame(PONG, payload))
            elif opcode in (TEXT, CONTINUATION):
                yield payload
                if first & 0x80:
                    return
                deadline = time.monotonic() + TIMEOUT
        raise TimeoutError("the server sent only pings")

    def close(self) -> None:
        """Without a close frame, like a client that has crashed."""
        self.input.close()
        self.socket.close()

    def __enter__(self) -> Any:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Hrana(WebSocket):
    """Responses may arrive in any order; they are kept until they are asked for."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self.last_id = 0
        self.arrived: dict[int, Json] = {}

    def hello(self, token: str | None = None) -> Json:
        self.send({"type": "hello", "jwt": token})
        while "request_id" in (message := self.receive()):
            self.arrived[message["request_id"]] = message
        return message

    def start(self, kind: str, **fields: Any) -> int:
        """Sends a request and returns its ID."""
        self.last_id += 1
        self.send({"type": "request", "request_id": self.last_id, "request": {"type": kind, **fields}})
        return self.last_id

    def wait(self, request_id: int) -> Json:
        """The response_ok or response_error message."""
        while request_id not in self.arrived:
            message = self.receive()
            assert message["request_id"] not in self.arrived, message
            self.arrived[message["request_id"]] = message
        return self.arrived.pop(request_id)

    def request(self, kind: str, **fields: Any) -> Json:
        return self.wait(self.start(kind, **fields))

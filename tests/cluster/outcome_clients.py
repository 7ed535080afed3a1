"""A client for each front end that reads a response as the manual says: committed, no effect, or unknown.

`send()` is one request on the client's connection. Its state (transaction ID, token or baton) changes only with a
response, so sending the same statements again is a resend. Python 3 standard library only.
"""

import contextlib
import http.client
import json
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from harness import Node
from web_socket import Closed, Hrana, Refused

Json = dict[str, Any]
NONE, COMMITTED, UNKNOWN = "none", "committed", "unknown"
BROKEN = (OSError, http.client.HTTPException, Closed, Refused)


@dataclass(frozen=True)
class Reply:
    effect: str | None  # None: success
    text: str
    received: bool = True
    stated: bool = True  # False: the effect was inferred, as a client of Release 3 has to


def failure(stated: str | None, inferred: str, text: str) -> Reply:
    return Reply(stated or inferred, text, stated=stated is not None)


class Client:
    """`prefix` selects the database. `query` is added to each request, if the front end has parameters."""

    def __init__(self, node: Node, prefix: str = "", query: str = "") -> None:
        self.node, self.prefix, self.query = node, prefix, query
        self.state: str | None = None
        self.hang_up_after: float | None = None  # the next request is abandoned after so many seconds

    def send(self, *statements: str) -> Reply:
        try:
            return self.exchange(statements)
        except BROKEN as error:
            return Reply(UNKNOWN, repr(error), received=False)

    def exchange(self, statements: Sequence[str]) -> Reply:
        raise NotImplementedError

    def close(self) -> None:
        pass

    def maybe_hang_up(self) -> None:
        delay, self.hang_up_after = self.hang_up_after, None
        if delay is not None:
            time.sleep(delay)
            raise ConnectionAbortedError("the client hung up")

    def post(self, target: str, body: object, **headers: str) -> tuple[int, http.client.HTTPMessage, str]:
        with contextlib.closing(http.client.HTTPConnection(self.node.http_addr, timeout=60)) as link:
            link.request(
                "POST", self.prefix + target, json.dumps(body), {"Content-Type": "application/json", **headers}
            )
            self.maybe_hang_up()
            response = link.getresponse()
            return response.status, response.headers, response.read().decode()


def http_reply(status: int, headers: http.client.HTTPMessage, text: str, *, resendable: bool) -> Reply:
    stated = headers.get("X-Rqlite-Effect")
    if status != 200:
        return failure(stated, UNKNOWN if status in (408, 500) or (status == 503 and resendable) else NONE, text)
    body = json.loads(text)
    if "error" in body:
        return failure(stated, COMMITTED if body["error"].startswith("done at index") else UNKNOWN, text)
    return Reply(NONE if any("error" in result for result in body["results"]) else None, text)


class Plain(Client):
    """/db/request. With `key`, the request can be resent."""

    key: str | None = None

    def exchange(self, statements: Sequence[str]) -> Reply:
        headers = {"Idempotency-Key": self.key} if self.key else {}
        return http_reply(*self.post(f"/db/request?{self.query}", statements, **headers), resendable=bool(self.key))


class Queued(Client):
    def exchange(self, statements: Sequence[str]) -> Reply:
        return http_reply(*self.post(f"/db/execute?queue&wait&{self.query}", statements), resendable=True)


class Tx(Client):
    def exchange(self, statements: Sequence[str]) -> Reply:
        begins = statements[0] == "BEGIN"
        target = f"/db/request?transaction&tx={'begin' if begins else self.state}&{self.query}"
        status, headers, text = self.post(target, statements[begins:])
        self.state = headers.get("X-Rqlite-Transaction", self.state)
        return http_reply(status, headers, text, resendable="COMMIT" in statements)


class Session(Client):
    def exchange(self, statements: Sequence[str]) -> Reply:
        target = f"/db/session?{self.query}" + (f"&session={self.state}" if self.state else "")
        status, headers, text = self.post(target, statements)
        if status != 200:
            return http_reply(status, headers, text, resendable=False)
        body = json.loads(text)
        self.state = body["session"]
        for statement in body["statements"]:
            if "code" in statement:
                return failure(
                    statement.get("effect"), UNKNOWN if statement["code"] == "OUTCOME_UNKNOWN" else NONE, text
                )
        return Reply(None, text)


def libsql_reply(error: Json | None) -> Reply:
    if error is None:
        return Reply(None, "")
    return Reply(error.get("effect", UNKNOWN if error["code"] == "OUTCOME_UNKNOWN" else NONE), json.dumps(error))


def libsql_request(statements: Sequence[str]) -> Json:
    """Several statements are a batch in which each runs only if the one before it succeeded."""
    if len(statements) == 1:
        return {"type": "execute", "stmt": {"sql": statements[0]}}
    steps: list[Json] = [{"stmt": {"sql": sql}} for sql in statements]
    for before, step in enumerate(steps[1:]):
        step["condition"] = {"type": "ok", "step": before}
    return {"type": "batch", "batch": {"steps": steps}}


def first_error(message: Json) -> Json | None:
    errors = [message.get("error"), *message.get("response", {}).get("result", {}).get("step_errors", [])]
    return next(filter(None, errors), None)


class Pipeline(Client):
    def exchange(self, statements: Sequence[str]) -> Reply:
        request = {"baton": self.state, "requests": [libsql_request(statements)]}
        status, headers, text = self.post("/v3/pipeline", request)
        if not text.startswith("{"):  # from a node without a copy
            return http_reply(status, headers, text, resendable=False)
        body = json.loads(text)
        if status != 200:
            return libsql_reply(body)
        self.state = body["baton"]
        return libsql_reply(first_error(body["results"][0]))


class Socket(Client):
    link: Hrana | None = None

    def exchange(self, statements: Sequence[str]) -> Reply:
        if self.link is None:
            self.link = Hrana(self.node.host, self.node.http, path=self.prefix + "/")
            self.link.hello()
            self.link.request("open_stream", stream_id=1)
        request = libsql_request(statements)
        try:
            number = self.link.start(request.pop("type"), stream_id=1, **request)
            self.maybe_hang_up()
            return libsql_reply(first_error(self.link.wait(number)))
        except (*BROKEN, ValueError) as error:  # ValueError: it was closed before
            self.close()
            raise ConnectionResetError(error) from error

    def close(self) -> None:
        if self.link:
            self.link.close()

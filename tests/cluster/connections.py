"""One client for each front end of interactive transactions, all with the same interface, and a way to form batches.

`run(sql)` sends one statement and returns its rows or raises FailedError. Python 3 standard library only.
"""

import concurrent.futures
import contextlib
import http.client
import json
from collections.abc import Iterator, Sequence
from typing import Any

from harness import Cluster, Node, wait_for
from web_socket import Hrana

Json = dict[str, Any]
Rows = list[list[Any]]
threads = concurrent.futures.ThreadPoolExecutor(64)


class FailedError(Exception):
    """`code` is an HTTP status, the name of a result code, or None if the front end reports neither."""

    def __init__(self, code: int | str | None, message: str) -> None:
        super().__init__(f"{code}: {message}")
        self.code, self.message = code, message


class Connection:
    conflict_code: int | str = "SQLITE_BUSY_SNAPSHOT"

    def __init__(self, node: Node, headers: dict[str, str] | None = None) -> None:
        self.node, self.headers = node, headers or {}
        self.changes = self.insert_id = 0  # of the last response
        self.state: str | None = None  # the transaction ID, session token or baton

    def run(self, sql: str) -> Rows:
        raise NotImplementedError

    def begin(self, *statements: str, mode: str = "concurrent") -> "Connection":
        for sql in (f"BEGIN {mode}", *statements):
            self.run(sql)
        return self

    def attempt(self, sql: str) -> FailedError | None:
        try:
            self.run(sql)
        except FailedError as error:
            return error
        return None

    def failure(self, sql: str) -> FailedError:
        error = self.attempt(sql)
        assert error, f"{sql} succeeded"
        return error

    def is_conflict(self, error: FailedError | None) -> bool:
        return error is not None and error.code == self.conflict_code and "SQLITE_BUSY_SNAPSHOT" in error.message

    def conflict(self, sql: str = "COMMIT") -> str:
        """Asserts that the statement conflicts, and returns the message."""
        error = self.failure(sql)
        assert self.is_conflict(error), error
        return error.message

    def post(self, target: str, body: object) -> tuple[Json, http.client.HTTPMessage]:
        with contextlib.closing(http.client.HTTPConnection(self.node.http_addr, timeout=60)) as link:
            link.request("POST", target, json.dumps(body), {"Content-Type": "application/json", **self.headers})
            response = link.getresponse()
            text = response.read().decode()
        if response.status != 200:
            raise FailedError(response.status, text.strip())
        return json.loads(text), response.headers

    def take_result(self, result: Json, code: str | None = None) -> Rows:
        if "error" in result:
            raise FailedError(code, result["error"])
        self.changes, self.insert_id = result.get("rows_affected", 0), result.get("last_insert_id", 0)
        return list(result.get("values", []))


class Tx(Connection):
    """/db/request with `tx=`. It keeps the ID after the end, so that COMMIT can be repeated."""

    conflict_code = 409

    def run(self, sql: str) -> Rows:
        begins = sql.startswith("BEGIN ")
        tx = sql.removeprefix("BEGIN ").lower() if begins else self.state
        body, headers = self.post(f"/db/request?tx={tx}", [] if begins else [sql])
        self.state = headers.get("X-Rqlite-Transaction", self.state)
        return self.take_result(body if begins or "error" in body else body["results"][0])


class Session(Connection):
    def run(self, sql: str) -> Rows:
        body, _ = self.post("/db/session" + (f"?session={self.state}" if self.state else ""), [sql])
        self.state = body["session"]
        return self.take_result(body["results"][-1], body["statements"][-1].get("code"))


class Pipeline(Connection):
    """libSQL over HTTP."""

    def execute(self, stmt: Json) -> Json:
        body, _ = self.post("/v3/pipeline", {"baton": self.state, "requests": [{"type": "execute", "stmt": stmt}]})
        self.state = body["baton"]
        return dict(body["results"][0])

    def run(self, sql: str) -> Rows:
        message = self.execute({"sql": sql})
        if error := message.get("error"):
            raise FailedError(error.get("extended_code") or error["code"], error["message"])
        result = message["response"]["result"]
        self.changes, self.insert_id = result["affected_row_count"], int(result["last_insert_rowid"] or 0)
        return [[int(v["value"]) if v["type"] == "integer" else v.get("value") for v in row] for row in result["rows"]]


class Socket(Pipeline):
    """libSQL over WebSocket."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.link = Hrana(node.host, node.http)
        self.link.hello()
        self.link.request("open_stream", stream_id=1)

    def execute(self, stmt: Json) -> Json:
        return self.link.request("execute", stream_id=1, stmt=stmt)


SESSIONS = (Session, Pipeline, Socket)
FRONT_ENDS = (Tx, *SESSIONS)


def counts(node: Node) -> dict[str, int]:
    return dict(node.status()["store"]["transactions"])


def feature_version(node: Node) -> int:
    return int(node.json("GET", "/db/proof").get("apply_rules", 1))  # Release 1 does not report it


@contextlib.contextmanager
def started(size: int, *schema: str, flags: Sequence[str] = ()) -> Iterator[Cluster]:
    """A cluster that its first node leads. Unless `flags` say otherwise, a holder of the write lock has a minute."""
    with Cluster(size, ["-tx-turn-timeout", "1m", *flags]) as cluster:
        leader = cluster.start().leader()
        wait_for(lambda: feature_version(leader) >= 7, "feature version 7")
        leader.execute(*schema)
        yield cluster


def queue_commit(leader: Node, connection: Connection) -> "concurrent.futures.Future[FailedError | None]":
    """Sends COMMIT while another transaction holds the write lock, and returns when it waits in the queue."""
    before = counts(leader)["waiting_to_commit"]
    outcome = threads.submit(connection.attempt, "COMMIT")
    wait_for(lambda: outcome.done() or counts(leader)["waiting_to_commit"] > before, "the COMMIT to wait")
    assert not outcome.done(), outcome.result()
    return outcome


def commit_together(leader: Node, connections: Sequence[Connection]) -> list[FailedError | None]:
    """All COMMITs wait, in this order, before the first is validated."""
    holder = Tx(leader).begin(mode="immediate")
    outcomes = [queue_commit(leader, connection) for connection in connections]
    holder.run("ROLLBACK")
    return [outcome.result() for outcome in outcomes]

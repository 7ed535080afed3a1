"""What a session remembers of its open transaction, mainly in order to replay it. Pure."""

import weakref
from dataclasses import dataclass, field
from typing import Any

from .insert_id import WantedRowid
from .read_committed import Savepoints
from .reply import Reply
from .statement import Statement

_RECORDED_BYTES_MAX = 16 << 20


@dataclass
class Transaction:
    token_outside: str  # the session without this transaction
    token_start: str  # where a replay starts
    savepoints: list[str] | None  # None: it began with BEGIN, so no RELEASE commits it
    identity: str  # as parameters of a request
    history: list[tuple[Statement, bytes, Reply]] | None = field(default_factory=list[Any])  # None: no replay
    recorded_bytes: int = 0
    has_begun: bool = False
    unsent_begin: bytes = b""  # the element of a BEGIN that goes with the first statement
    may_have_written: bool = False
    is_concurrent: bool = False
    was_reopened: bool = False
    read_committed: Savepoints | None = None
    wanted_rowid: weakref.ref[WantedRowid] | None = None
    is_pending: bool = False  # READ COMMITTED before the write lock; it exists only in the token

    @property
    def holds_nothing(self) -> bool:
        """It can end without a request."""
        return bool(self.unsent_begin) or self.is_pending

    def begin_read_committed(self, element: bytes) -> None:
        self.has_begun, self.unsent_begin, self.read_committed, self.is_pending = True, element, Savepoints(), True

    def unsent(self) -> list[bytes]:
        """The elements that precede the next statement."""
        begin = [self.unsent_begin] if self.unsent_begin else []
        return begin + (self.read_committed.unsent() if self.read_committed else [])

    def query(self, statement: Statement, opens: bool) -> str:
        """The parameters of the statement's request."""
        return self.identity if opens else ""

    def is_committed_by(self, statement: Statement) -> bool:
        if statement.verb == "RELEASE" and self.savepoints:
            return self.savepoints[0] == statement.subject and statement.subject not in self.savepoints[1:]
        return statement.verb == "COMMIT"

    def record(self, statement: Statement, body: bytes, reply: Reply, replay: bool) -> None:
        self.has_begun, self.unsent_begin = True, b""
        if self.read_committed:
            self.read_committed.mark_sent()
        self.is_pending = bool(reply.token_after)
        if self.is_pending:
            self.token_start, self.token_outside = reply.token, reply.token_after
            return
        reply.is_concurrent = self.is_concurrent
        self.may_have_written |= not statement.only_reads and not statement.controls_transaction
        self.recorded_bytes += len(body) + reply.size
        if self.history is None or not replay or self.recorded_bytes > _RECORDED_BYTES_MAX:
            self.history = None
        else:
            self.history.append((statement, body, reply))
        if self.savepoints is None or reply.code:
            return
        if statement.verb == "SAVEPOINT":
            self.savepoints.append(statement.subject)
        elif statement.verb in ("RELEASE", "ROLLBACK TO") and statement.subject in self.savepoints:
            newest = len(self.savepoints) - self.savepoints[::-1].index(statement.subject)
            del self.savepoints[newest - (statement.verb == "RELEASE") :]

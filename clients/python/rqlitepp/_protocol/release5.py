"""READ COMMITTED and FOR UPDATE on a cluster that does not have them, because some node runs Release 5 or earlier.

The driver removes the clause, and sends the parameter `lock` instead. A READ COMMITTED transaction runs its queries in
autocommit mode, and sends BEGIN IMMEDIATE with the first other statement.
"""

from collections.abc import Callable, Sequence

from .._errors import TransactionAborted, error_named
from .cluster import Cluster, Patience, until_responded
from .http import Lost, Steps
from .reply import Reply
from .statement import Statement, examine
from .transaction import Transaction

FEATURE_VERSION = 17


def without_locking_clauses(statement: Statement, elements: Sequence[bytes]) -> Sequence[bytes]:
    sql = statement.sql
    for begin, end in statement.locking_clauses:
        sql = sql[:begin] + sql[end:]
    old, new = statement.opening.encode(), examine(sql).opening.encode()
    return [new + element.removeprefix(old) for element in elements]


class Release5Transaction(Transaction):
    generation = 0  # of the database, as the queries before the write lock have seen it

    def begin_read_committed(self, element: bytes) -> None:
        super().begin_read_committed(b'"BEGIN IMMEDIATE"')

    def query(self, statement: Statement, opens: bool) -> str:
        mode = f"&read_committed={self.generation}" if opens and self.read_committed else ""
        return super().query(statement, opens) + mode + ("&lock" if statement.locks else "")

    def query_before_lock(
        self, body: bytes, send: Callable[[bytes], Steps[Reply]], cluster: Cluster, patience: Patience
    ) -> Steps[Reply | None]:
        """None: the query writes, so it belongs in the server's transaction."""

        def attempt() -> Steps[Reply]:
            # No node can commit what a function writes then. The setting is discarded with the response's token.
            reply = yield from send(b'["PRAGMA query_only=1",' + body[1:])
            if reply.code == "SQLITE_BUSY":  # as without a leader; only a request's first statement gets status 503
                cluster.leave()
                raise Lost(reply.message)
            return reply

        reply = yield from until_responded(attempt, patience)
        self.generation = self.generation or reply.generation
        if reply.generation not in (0, self.generation):
            raise TransactionAborted("the transaction was rolled back: the database was replaced after it began")
        if reply.code and reply.code != "SQLITE_READONLY":
            raise error_named(reply.code, reply.message)
        return None if reply.code else reply

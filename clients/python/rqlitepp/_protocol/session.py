"""One SQL session over POST /db/session, with the retries and replays of docs/design/0028-drivers.md.

It does no I/O of its own (http.py). Invariants:
  1. A statement of a transaction is never sent twice with the same transaction ID, except COMMIT and an unclaimed one.
  2. A transaction is replayed only if its earlier copy can no longer commit.
  3. While `_aborted` is set, no statement reaches the server.
  4. A write whose outcome was reported as unknown cannot take effect after a later one.
"""

import contextlib
import dataclasses
import os
import secrets
import time
import weakref
from collections.abc import Callable, Sequence
from typing import Any

from .._errors import Error, NotSupportedError, OperationalError, OutcomeUnknown, TransactionAborted, error_named
from . import release5
from .cluster import Cluster, Patience, Stale, Unavailable, WrongEdition, until_responded, within
from .foreign_keys import ForeignKeys, check_for_actions, explained
from .http import Interrupted, Lost, Steps, Unclaimed
from .insert_id import WantedRowid
from .reply import Reply
from .statement import Parameters, Statement, examine
from .transaction import Transaction
from .urls import Settings

_CLEANUP_SECONDS, _CLEANUP_AFTER_CANCEL_SECONDS = 2.0, 0.25
# The server can check a write for at least 300 s after it has issued the token.
_TOKEN_RENEWAL_SECONDS, _RECORD_SECONDS = 60.0, 240.0
_REPLAYED_CAUSES = ("failover", "disconnect")
_REPEAT = "&repeat"  # marks a resend or a replay
_BATCH_REFUSED = "Idempotency-Key only for one statement"  # as by Release 4
# The node rolls back when the socket closes, unless a proxy has removed or changed one of the first two.
_OWN_CONNECTION = "Keep-Alive: rqlite-session\r\nConnection: keep-alive, rqlite\r\nX-Rqlite-Hop: 1\r\n"


def _body_of(elements: Sequence[bytes]) -> bytes:
    return b"[" + b",".join(elements) + b"]"


class Session:
    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        # Each is called after every statement, with its elements and its result.
        self.observers: list[Callable[[Statement, Sequence[bytes], Reply | Error | None], None]] = []
        self.has_only_queried = False  # set after an implicit BEGIN; any statement but a plain query clears it
        self._cluster = Cluster(settings)
        self._target = f"{settings.prefix}/db/session?exact&raft_index&timeout=24h"
        self._foreign_keys_are_set = False
        self.foreign_keys_were_off = False  # until a READ COMMITTED transaction began
        self.foreign_keys = ForeignKeys(settings.foreign_keys_after_script)
        self._token = ""
        self._token_issued = 0.0
        self._term = 0  # of the latest response
        self._feature_version = 0  # of the cluster
        self._request_number = secrets.randbits(48)  # so it also differs from those of other sessions
        self._process = os.getpid()
        self._commit_was_interrupted = False
        self._unfinished: Statement | None = None  # it is running, or an exception of the application has ended it
        self._was_autocommit = True  # before that statement
        self._unsettled: str | Transaction | None = None  # a write (by its key header) that may still take effect
        self._transaction: Transaction | None = None
        self._aborted: TransactionAborted | None = None

    @property
    def in_transaction(self) -> bool:
        return self._transaction is not None or self._aborted is not None

    def check(self, read_committed: bool) -> Steps[None]:
        """The first request. It fails unless some node accepts the user, the database and its edition."""
        foreign_keys = True if read_committed and self.settings.foreign_keys is None else self.settings.foreign_keys
        self._foreign_keys_are_set = foreign_keys is not None
        body = b"" if foreign_keys is None else b'["PRAGMA foreign_keys=%d"]' % foreign_keys
        reply = yield from self._renew_token(Patience(self.settings.failover_timeout), body)
        if self.settings.edition not in (None, reply.edition):
            raise WrongEdition("the server is too old for edition=2; upgrade every node", "SQLITE_CANTOPEN")

    def execute(self, statement: Statement, elements: Sequence[bytes]) -> Steps[Reply | None]:
        """None: there is no result. For several elements outside of a transaction, it means that none has taken effect,
        and that they must be executed one by one."""
        if self._unfinished or self._process != os.getpid():
            yield from self.abandon()
        may_want_rowid = self._transaction and self._transaction.wanted_rowid
        if may_want_rowid and statement.verb != "ROLLBACK" and not statement.is_plain_query:
            yield from self._fetch_wanted_rowid_before(statement)
        self._unfinished, self._was_autocommit = statement, not (self._transaction or self._aborted)
        self._commit_was_interrupted = False
        self.has_only_queried &= statement.is_plain_query
        try:
            if (statement.changes_rows or statement.verb == "DROP") and self.foreign_keys.is_guarded:
                program = yield from self._execute(examine("EXPLAIN"), [explained(elements[0])])
                check_for_actions(program.rows() if program else ())
            reply = yield from self._execute(statement, elements)
        except Error as error:
            self._finish(statement, elements, error)
            raise
        if statement.foreign_keys:
            self.foreign_keys.observe(statement.foreign_keys, self.in_transaction)
        self._finish(statement, elements, reply)
        return reply

    def want_rowid(self) -> WantedRowid:
        assert self._transaction
        wanted = WantedRowid()
        self._transaction.wanted_rowid = weakref.ref(wanted)
        return wanted

    def wanted_rowid(self) -> WantedRowid | None:
        reference = self._transaction and self._transaction.wanted_rowid
        return reference() if reference else None

    def fetch_wanted_rowid(self) -> Steps[None]:
        transaction, wanted = self._transaction, self.wanted_rowid()
        if not transaction or not wanted:
            return
        reference, transaction.wanted_rowid = transaction.wanted_rowid, None
        try:
            wanted.value = yield from self.value_of(WantedRowid.QUERY)
        except Error:
            transaction.wanted_rowid = reference
            raise

    def _fetch_wanted_rowid_before(self, statement: Statement) -> Steps[None]:
        try:
            yield from self.fetch_wanted_rowid()
        except Error:
            if statement.verb == "COMMIT":  # a conflict at COMMIT ends the transaction
                self._aborted = None
            raise

    def _finish(self, statement: Statement, elements: Sequence[bytes], result: Reply | Error | None) -> None:
        self._unfinished = None
        for observer in self.observers:
            observer(statement, elements, result)

    def _execute(self, statement: Statement, elements: Sequence[bytes]) -> Steps[Reply | None]:
        patience = Patience(self.settings.failover_timeout)
        if self._aborted:
            return self._execute_after_abort(statement, self._aborted)
        if self._transaction is None:
            self._cluster.follow_leader()
        if self._unsettled and not (statement.only_reads and self.settings.level not in ("linearizable", "strong")):
            yield from self._settle(self._unsettled, patience)
        if self._transaction is None and self.foreign_keys.phase == "owed":
            yield from self._renew_token(patience, b'["PRAGMA foreign_keys=1"]')
            self.foreign_keys.phase = "restored"
        if self._transaction is None and statement.is_read_committed:
            yield from self._enable_foreign_keys(patience)
            self._begin(None).begin_read_committed(elements[0])
            return None
        if self._transaction is None and statement.verb in ("BEGIN", "SAVEPOINT"):
            self._begin([] if statement.verb == "SAVEPOINT" else None)
        if statement.locks and self._is_release_5():
            elements = release5.without_locking_clauses(statement, elements)
        if self._transaction:
            return (yield from self._execute_in(self._transaction, statement, elements, patience))
        if statement.foreign_keys:
            self._foreign_keys_are_set, self.foreign_keys_were_off = True, False
        return (yield from self._autocommit(statement, _body_of(elements), len(elements) > 1, patience))

    def _is_release_5(self) -> bool:
        """A transaction keeps the protocol with which it began."""
        if self._transaction:
            return isinstance(self._transaction, release5.Release5Transaction)
        return self._feature_version <= release5.FEATURE_VERSION

    def _begin(self, savepoints: list[str] | None) -> Transaction:
        kind = release5.Release5Transaction if self._is_release_5() else Transaction
        self._transaction = kind(self._token, self._token, savepoints, self._new_identity())
        return self._transaction

    def _execute_in(
        self, transaction: Transaction, statement: Statement, elements: Sequence[bytes], patience: Patience
    ) -> Steps[Reply | None]:
        body = _body_of(elements)
        if statement.verb == "BEGIN" and (statement.is_read_committed or transaction.read_committed):
            raise error_named("SQLITE_ERROR", "cannot start a transaction within a transaction")
        if not transaction.read_committed:
            transaction.is_concurrent |= statement.is_concurrent
        elif statement.nowait and not (yield from self._has_row_locks()):
            raise NotSupportedError("NOWAIT is not supported, because one lock covers all rows of the database")
        elif transaction.read_committed.take(statement, elements[0], transaction.is_pending):
            return None
        elif transaction.is_pending and statement.is_plain_query:
            return (yield from self._query_before_lock(transaction, statement, body, patience))
        if statement.is_plain and not transaction.has_begun:
            transaction.has_begun, transaction.unsent_begin = True, elements[0]
            return None
        if transaction.holds_nothing:
            if statement.verb == "BEGIN" or not statement.is_plain:
                return (yield from self._inside(transaction, statement, body, patience))
            self._transaction, self._token = None, transaction.token_outside
            return None
        if statement.verb == "ROLLBACK":
            return (yield from self._roll_back(transaction, body))
        if transaction.is_committed_by(statement):
            return (yield from self._commit(transaction, body, patience))
        return (yield from self._inside(transaction, statement, body, patience))

    def _has_row_locks(self) -> Steps[bool]:
        reply = yield from self._execute(examine("PRAGMA row_locks"), [b'"PRAGMA row_locks"'])
        return reply is not None and list(reply.rows()) == [(1,)]

    def abandon(self) -> Steps[None]:
        """Cleans up if a statement was left unfinished, as by a signal handler or the cancellation of a task."""
        if self._process != os.getpid():
            self._leave_to_parent()
        statement, transaction = self._unfinished, self._transaction
        if not statement or not transaction:
            return
        commits = transaction.is_committed_by(statement)
        self._commit_was_interrupted = commits and transaction.may_have_written
        try:
            yield from self._abort(transaction, TransactionAborted("the transaction was interrupted", "canceled"))
        finally:
            if self._was_autocommit or commits or statement.verb == "ROLLBACK":  # the application expects none now
                self._aborted = None

    def check_last_commit(self) -> None:
        """For a commit() or a rollback() without a transaction, whose success would be misleading."""
        interrupted, self._commit_was_interrupted = self._commit_was_interrupted, False
        if interrupted:
            raise OutcomeUnknown("the outcome of COMMIT is unknown, because it was interrupted")

    def _leave_to_parent(self) -> None:
        """After fork(), the child must neither continue the parent's transaction nor end it."""
        if self._transaction:
            self._token = self._transaction.token_outside
            self._aborted = TransactionAborted("the transaction belongs to the parent process; roll back to continue")
        self._transaction = self._unsettled = None
        self._process, self._request_number = os.getpid(), secrets.randbits(48)

    def _new_identity(self) -> str:
        return f"&transaction_id={os.urandom(16).hex()}&transaction_term={self._term}"

    def _send(
        self, body: bytes, patience: Patience, token: str, query: str = "", headers: str = "", only_ends: bool = False
    ) -> Steps[Reply]:
        """A request that only ends a transaction must learn the outcome in any edition."""
        query += f"&edition={self.settings.edition}" if self.settings.edition and not only_ends else ""
        query += (token and f"&session={token}") + "&level="
        query += ("linearizable" if self._transaction else self.settings.level) + self.settings.lease
        headers += _OWN_CONNECTION if self._transaction else ""
        while True:
            self._request_number += 1
            target = f"{self._target}&request_number={self._request_number}{query}"
            try:
                response = yield from self._cluster.send("POST", target, body, headers, patience)
                break
            except Unclaimed as error:  # the leader runs each step of a transaction only once
                if only_ends or not self._transaction:
                    raise
                yield from patience.wait(error)
        reply = Reply(response, self._request_number)
        self._cluster.observe(reply.term)
        self._term, self._feature_version = reply.term, reply.feature_version
        if reply.code == "OUTCOME_UNKNOWN" or reply.cause == "unavailable":
            self._cluster.leave()
        if reply.code == "OUTCOME_UNKNOWN":
            raise Lost(reply.message)
        return reply

    def _accept(self, reply: Reply) -> Reply:
        self._token = reply.token
        if reply.state == "none":
            self._transaction, self._token_issued = None, time.monotonic()
        if reply.code:
            raise error_named(reply.code, reply.message)
        return reply

    # ---- outside of a transaction

    def _renew_token(self, patience: Patience, body: bytes = b"") -> Steps[Reply]:
        return self._accept((yield from until_responded(lambda: self._send(body, patience, self._token), patience)))

    def _autocommit(self, statement: Statement, body: bytes, is_batch: bool, patience: Patience) -> Steps[Reply | None]:
        key = f"Idempotency-Key: {os.urandom(16).hex()}\r\n"
        writes, in_doubt, begun = not statement.only_reads, False, time.monotonic()
        needs_token = writes and begun - self._token_issued > _TOKEN_RENEWAL_SECONDS
        earlier, self._unsettled = self._unsettled, key if writes else self._unsettled
        try:
            while True:
                if needs_token:
                    yield from self._renew_token(patience)
                try:
                    reply = yield from self._send(body, patience, self._token, _REPEAT if in_doubt else "", key)
                    break
                except Lost as error:
                    in_doubt, needs_token = writes, False
                    yield from patience.wait(error)
                except Stale as error:
                    in_doubt |= time.monotonic() - begun > _RECORD_SECONDS
                    if in_doubt:
                        raise
                    if needs_token:  # or else nothing has failed yet
                        yield from patience.wait(error)
                    needs_token = True
            # Only an error from the log is the outcome of the earlier attempt, too.
            if in_doubt and reply.code and not reply.was_logged:
                raise error_named(reply.code, reply.message)
        except Interrupted as error:
            if not writes:
                raise OperationalError(str(error), "SQLITE_INTERRUPT") from None
            raise OutcomeUnknown(f"the outcome of the statement is unknown: {error}") from None
        except Error as error:
            if in_doubt or writes and patience.ended_in_doubt:
                raise OutcomeUnknown(f"the outcome of the statement is unknown: {error}") from error
            self._unsettled = earlier
            if is_batch and _BATCH_REFUSED in str(error):
                return None
            raise
        self._unsettled = earlier
        if reply.code == "RESPONSE_TOO_LARGE" and reply.had_no_effect and reply.was_logged:
            return None if is_batch else (yield from self._in_own_transaction(statement, body[1:-1], patience))
        return self._accept(reply)

    def _in_own_transaction(self, statement: Statement, element: bytes, patience: Patience) -> Steps[Reply | None]:
        """For a write whose response is too large to be stored with its key."""
        while True:
            try:
                yield from self._execute(examine("BEGIN IMMEDIATE"), [b'"BEGIN IMMEDIATE"'])
                reply = yield from self._execute(statement, [element])
                yield from self._execute(examine("COMMIT"), [b'"COMMIT"'])
                return reply
            except Error as error:
                if self.in_transaction:
                    yield from self._execute(examine("ROLLBACK"), [b'"ROLLBACK"'])
                if not isinstance(error, TransactionAborted) or not error.retryable:
                    raise
                yield from patience.wait(error)

    def run(self, sql: str, parameters: Parameters = ()) -> Steps[Reply | None]:
        statement = examine(sql)
        return (yield from self.execute(statement, [statement.element(parameters)]))

    def value_of(self, query: str, default: object = None) -> Steps[Any]:
        """A user without the permission query gets no rows, and so the default."""
        reply = yield from self.run(query)
        return next(reply.rows(), (default,))[0] if reply else default

    # ---- READ COMMITTED, until it takes the write lock

    def leave_read_committed(self) -> Steps[None]:
        """The next user of a pooled connection must not inherit its foreign keys."""
        if self.foreign_keys_were_off and not self.in_transaction:
            yield from self._renew_token(Patience(self.settings.failover_timeout), b'["PRAGMA foreign_keys=0"]')
            self._foreign_keys_are_set = self.foreign_keys_were_off = False

    def _enable_foreign_keys(self, patience: Patience) -> Steps[None]:
        if not self._foreign_keys_are_set:
            before = yield from self._renew_token(patience, b'["PRAGMA foreign_keys"]')
            if list(before.rows()) != [(1,)]:
                yield from self._renew_token(patience, b'["PRAGMA foreign_keys=1"]')
                self.foreign_keys_were_off = True
            self._foreign_keys_are_set = True

    def _query_before_lock(
        self, transaction: Transaction, statement: Statement, body: bytes, patience: Patience
    ) -> Steps[Reply]:
        """As in autocommit mode, a timeout fails only the query."""
        if isinstance(transaction, release5.Release5Transaction):
            try:
                reply = yield from transaction.query_before_lock(
                    body, lambda text: self._send(text, patience, self._token), self._cluster, patience
                )
            except TransactionAborted as error:
                raise (yield from self._abort(transaction, error)) from None
            return reply or (yield from self._inside(transaction, statement, body, patience))
        try:
            return (yield from self._inside(transaction, statement, body, patience))
        except TransactionAborted as error:
            if not isinstance(reason := error.__context__, Unavailable | Interrupted):
                raise
        self._transaction = dataclasses.replace(transaction, identity=self._new_identity())
        self._token, self._aborted = transaction.token_start, None
        raise reason if isinstance(reason, Unavailable) else OperationalError(str(reason), "SQLITE_INTERRUPT")

    # ---- in a transaction

    def _query(self, transaction: Transaction, statement: Statement, opens: bool) -> str:
        return transaction.query(statement, opens) + ("&replayable" if self.settings.replay else "")

    def _inside(self, transaction: Transaction, statement: Statement, body: bytes, patience: Patience) -> Steps[Reply]:
        if unsent := transaction.unsent():
            body = b"[" + b",".join([*unsent, body[1:]])
        try:
            while True:
                query = self._query(transaction, statement, not transaction.has_begun or transaction.holds_nothing)
                try:
                    reply = yield from self._send(body, patience, self._token, query)
                except Lost as error:
                    yield from self._replay(transaction, None, str(error), patience)
                    continue
                if reply.code != "TRANSACTION_ABORTED":
                    break
                yield from self._replay(transaction, reply.cause or "other", reply.message, patience)
            reply.preceding = len(unsent)
            if unsent and reply.count <= len(unsent) and reply.state != "aborted":
                what = "the transaction could not begin" if transaction.unsent_begin else "a savepoint has failed"
                raise TransactionAborted(f"{what}: {reply.message}")
        except (TransactionAborted, Unavailable, Interrupted, WrongEdition) as error:
            aborted = yield from self._abort(transaction, error)
            raise aborted from None
        except Error as error:
            if patience.ended_in_doubt:
                yield from self._abort(transaction, TransactionAborted(f"the transaction was rolled back: {error}"))
            elif not transaction.has_begun:
                self._transaction = None
            raise
        if reply.state == "aborted":  # by a conflict or a deadlock, which is then the only result of the request
            yield from self._abort(transaction, TransactionAborted(reply.message, reply.cause or "conflict"))
            raise error_named(reply.code or "SQLITE_ERROR", reply.message)
        transaction.record(statement, body, reply, self.settings.replay)
        # Its later statements must not commit without the earlier ones, unless a conflict clause has asked for that.
        if reply.state == "none" and transaction.may_have_written and not reply.violates_constraint:
            self._aborted = TransactionAborted(f"the transaction was rolled back: {reply.message}")
        return self._accept(reply)

    def _commit(self, transaction: Transaction, body: bytes, patience: Patience) -> Steps[Reply | None]:
        in_doubt = False
        try:
            while True:
                try:
                    reply = yield from self._send(body, patience, self._token, _REPEAT * in_doubt, only_ends=True)
                except Lost as error:
                    in_doubt = True
                    yield from patience.wait(error)
                    continue
                except Interrupted:
                    in_doubt = True
                    raise
                if reply.code == "TRANSACTION_COMMITTED":
                    reply.code = None
                if reply.code != "TRANSACTION_ABORTED" and not (in_doubt and reply.state == "open"):
                    break
                # If it is still open, the first COMMIT could arrive after the application has changed it.
                cause = None if reply.state == "open" else reply.cause or "other"
                if cause in _REPLAYED_CAUSES and not transaction.may_have_written:
                    self._transaction, self._token = None, transaction.token_outside
                    return None
                in_doubt = in_doubt and cause is None
                if in_doubt:
                    cause = yield from self._discard(transaction, patience)
                    in_doubt = False
                yield from self._replay(transaction, cause, reply.message, patience)
        except (Error, Interrupted) as error:
            in_doubt |= patience.ended_in_doubt
            if not in_doubt and not isinstance(error, TransactionAborted | Unavailable | Interrupted | WrongEdition):
                raise
            aborted = yield from self._abort(transaction, error)
            self._aborted = None
            if not in_doubt:
                raise aborted from None
            if transaction.may_have_written:
                raise OutcomeUnknown(f"the outcome of COMMIT is unknown: {error}") from None
            return None
        return self._accept(reply)

    def _roll_back(self, transaction: Transaction, body: bytes) -> Steps[Reply | None]:
        """No COMMIT was sent, so the transaction is over for the application even if no node hears of it."""
        try:
            reply = yield from self._send(body, Patience(_CLEANUP_SECONDS), self._token, only_ends=True)
        except (Lost, Interrupted, Error) as error:
            yield from self._abort(transaction, error)
            self._aborted = None
            return None
        if reply.cause == "unavailable":  # another node may still reach the leader, and release the lock
            yield from self._abort(transaction, Lost(reply.cause))
            self._aborted = None
        return self._accept(reply)

    def _execute_after_abort(self, statement: Statement, aborted: TransactionAborted) -> Reply | None:
        if statement.verb in ("ROLLBACK", "COMMIT"):
            self._aborted = None
        if statement.verb == "ROLLBACK":
            return None
        raise TransactionAborted(str(aborted), aborted.cause)

    # ---- recovery

    def _settle(self, write: str | Transaction, patience: Patience) -> Steps[None]:
        """Afterward, the write has taken effect or never will. Any other request with its key achieves that."""

        def attempt() -> Steps[object]:
            if isinstance(write, Transaction):
                return self._discard(write, patience)
            self._request_number += 1
            target = f"{self.settings.prefix}/db/execute?timeout=1s&repeat&request_number={self._request_number}"
            return self._cluster.send("POST", target, b'["SELECT 1"]', write, patience)

        try:
            yield from until_responded(attempt, patience)
        except Error as error:  # from the server, it means that the write has used the key or would be refused as well
            if (
                isinstance(error, Unavailable)
                or error.sqlite_errorname == "SQLITE_INTERRUPT"
                or patience.ended_in_doubt
            ):
                raise
        self._unsettled = None

    def _abort(self, transaction: Transaction, error: Exception) -> Steps[Error]:
        """Ends the transaction, and returns the error for the application."""
        if isinstance(error, TransactionAborted):
            aborted = error
        elif isinstance(error, WrongEdition):
            aborted = TransactionAborted(f"the transaction was rolled back: {error}")
        else:
            cause = "canceled" if isinstance(error, Interrupted) else "unavailable"
            aborted = TransactionAborted(f"the transaction was rolled back: {error}", cause)
        self._transaction, self._token, self._unsettled = None, transaction.token_outside, transaction
        self._aborted = aborted if transaction.has_begun else None
        seconds = _CLEANUP_AFTER_CANCEL_SECONDS if aborted.cause == "canceled" else _CLEANUP_SECONDS
        with contextlib.suppress(Error, Interrupted):  # the leader also ends it when another write waits
            yield from within(seconds, self._discard(transaction, Patience(self.settings.failover_timeout)))
            self._unsettled = None
        return error if isinstance(error, WrongEdition) else aborted

    def _discard(self, transaction: Transaction, patience: Patience) -> Steps[str]:
        """Rolls the transaction back, even if its BEGIN has not arrived yet. Returns why it had ended."""
        query = "&close" + transaction.identity
        while True:
            try:
                reply = yield from self._send(b"", patience, transaction.token_outside, query, only_ends=True)
                if reply.cause not in ("unavailable", "locked"):
                    return reply.cause or "disconnect"
                yield from patience.wait("there is no leader")
            except Lost as error:
                yield from patience.wait(error)

    def _replay(self, transaction: Transaction, cause: str | None, why: str, patience: Patience) -> Steps[None]:
        """Opens the transaction again with all that it has done. `cause` is None if it may still be open."""
        while True:
            try:
                cause = cause or (yield from self._discard(transaction, patience))
            except Unavailable:
                raise
            except Error as error:  # the lost statement may have run, so the transaction must not continue
                raise TransactionAborted(f"the transaction was lost: {error}") from None
            if cause not in _REPLAYED_CAUSES:
                raise TransactionAborted(f"the transaction was aborted ({cause}): {why}", cause)
            if transaction.history is None:
                raise TransactionAborted(f"the transaction was lost and cannot be replayed; retry it ({why})", cause)
            if transaction.history or transaction.was_reopened:  # an idle session's first ID can have an old term
                yield from patience.wait(why)
            transaction.was_reopened = True
            transaction.identity, self._token = self._new_identity(), transaction.token_start
            for number, (statement, body, seen) in enumerate(transaction.history):
                query = self._query(transaction, statement, opens=number == 0)
                query += seen.replay_context and f"&replay_context={seen.replay_context}"
                try:
                    reply = yield from self._send(body, patience, self._token, query + _REPEAT)
                except Lost as error:
                    cause, why = None, str(error)
                    break
                except (Unavailable, WrongEdition):
                    raise
                except Error as error:
                    raise TransactionAborted(
                        f"the transaction was lost, and its replay failed: {error}", cause
                    ) from None
                if reply.code == "TRANSACTION_ABORTED":
                    cause, why = reply.cause or "other", reply.message
                    break
                if not seen.adopt(reply, statement.changes_rows):
                    raise TransactionAborted(
                        "the transaction was lost, and its replay gave other results; retry it", cause
                    )
                self._token = reply.token
            else:
                return

"""Sends a request to some node of the list, until one has taken it. It never waits for I/O itself (http.py)."""

import ssl
import time
from collections.abc import Callable

from .._errors import Error, OperationalError, error_named
from . import http
from .http import ConnectTimeout, Exchange, Interrupted, Lost, NotSent, Response, Steps, T, Unclaimed
from .probes import Choice, is_only_busy
from .urls import Node, Settings

_CHOICE_POLL_SECONDS = 0.01
_CONNECT_SECONDS_MAX = 16.0
_LOOKUP_SECONDS = 0.2  # after which the previous addresses are used
# After a failure, the only address may lead to the silent node again, and to another at the next attempt.
_QUICK_ATTEMPTS, _QUICK_CONNECT_SECONDS = 6, 0.4
_LEADER_PROBE = "/db/query?redirect&timeout=100ms&q=SELECT+1"
_choices: dict[object, Choice] = {}


class Unavailable(OperationalError):
    """The time for a failover has passed."""


class Stale(OperationalError):
    """The token is too old for the server to rule out a duplicate."""


class WrongEdition(OperationalError):
    """The database is not in the edition that the URL requires."""


class Patience:
    """The time that one operation may spend on failures. It begins with the first of them."""

    _deadline: float | None = None
    pause = 0.0
    # It grows with each timeout. In a burst, abandoned handshakes would keep the nodes from finishing any.
    connect_seconds = http.CONNECT_SECONDS
    failures = 0  # of connections, since the first that made the operation leave its node
    rejections = 0  # by a status that did not say whether the request had run

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds

    @property
    def ended_in_doubt(self) -> bool:
        """The second such rejection is raised as an Error, although the request may have run."""
        return self.rejections > 1

    def next_pause(self) -> float | None:
        """None: the time is over."""
        now = time.monotonic()
        if self._deadline is None:
            self._deadline = now + self._seconds
        pause, self.pause = self.pause, min(2 * self.pause + 0.01, 0.25)
        return pause if now < self._deadline else None

    def wait(self, failure: object) -> Steps[None]:
        if (pause := self.next_pause()) is None:
            raise Unavailable(f"the cluster was unavailable for {self._seconds:g} s: {failure}", "SQLITE_CANTOPEN")
        yield pause


def until_responded(request: Callable[[], Steps[T]], patience: Patience) -> Steps[T]:
    """For a request that changes no data."""
    try:
        while True:
            try:
                return (yield from request())
            except Lost as error:
                yield from patience.wait(error)
    except Interrupted as error:
        raise OperationalError(str(error), "SQLITE_INTERRUPT") from None


def within(seconds: float, steps: Steps[T]) -> Steps[T]:
    """Raises Interrupted if the steps take longer."""
    deadline = time.monotonic() + seconds
    try:
        effect = next(steps)
        while (left := deadline - time.monotonic()) > 0:
            try:
                if isinstance(effect, Exchange):
                    response = yield Exchange(effect.node, effect.request, min(effect.seconds, left), left)
                else:
                    response = yield min(effect, left)
            except (NotSent, Lost, Interrupted) as error:
                effect = steps.throw(error)
            else:
                effect = steps.send(response)
    except StopIteration as stop:
        value: T = stop.value
        return value
    finally:
        steps.close()
    raise Interrupted("no node has responded in time")


class Cluster:
    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        # A user has a default database.
        key = (settings.nodes, settings.database, settings.authorization, settings.tls_files)
        self._choice = _choices.setdefault(key, Choice(settings.nodes))
        self._node = self._choice.node
        self._failed: Node | None = None

    def send(
        self, method: str, target: str, body: bytes, headers: str, patience: Patience, reports_effects: bool = True
    ) -> Steps[Response]:
        """Returns a successful response. Raises Lost or Interrupted if the request may have run; after any Error, it
        has not, unless `patience` has ended in doubt."""
        failures: dict[Node, str] = {}
        untrusted: dict[Node, str] = {}
        while True:
            node = self._node or (yield from self._choose())
            request = http.request_for(self.settings, node, method, target, body, headers)
            is_quick = 0 < patience.failures <= _QUICK_ATTEMPTS and len(self._choice.nodes) == 1
            connect_seconds = _QUICK_CONNECT_SECONDS if is_quick else patience.connect_seconds
            try:
                response: Response = yield Exchange(node, request, self.settings.statement_timeout, connect_seconds)
            except NotSent as error:
                failures[node] = str(error)
                if isinstance(error, ConnectTimeout) and not is_quick:
                    patience.connect_seconds = min(2 * patience.connect_seconds, _CONNECT_SECONDS_MAX)
                    if is_only_busy(node):
                        yield from patience.wait(f"{node}: {error}")
                        continue
                patience.failures += 1
                if isinstance(error.__cause__, ssl.SSLCertVerificationError):
                    untrusted[node] = _certificate_advice(error.__cause__)
            except Lost as error:
                patience.failures += 1
                if isinstance(error, Unclaimed):  # the other nodes need no pause
                    patience.pause = 0.0
                self.leave()
                raise type(error)(f"{node}: {error}") from error
            else:
                if response.status < 300:
                    return response
                if not reports_effects and (response.status < 500 or response.status in (501, 503)):
                    response.headers = {**response.headers, "x-rqlite-effect": "none"}
                failures[node] = self._failure(node, response, patience)
                if _is_busy(response):
                    yield from patience.wait(f"{node}: {failures[node]}")
                    continue
            self.leave()
            summary = "; ".join(f"{where}: {why}" for where, why in failures.items())
            if len(untrusted) >= len(self._choice.nodes):
                raise OperationalError("; ".join([summary, *sorted(set(untrusted.values()))]), "SQLITE_CANTOPEN")
            yield from patience.wait(summary)

    def _failure(self, node: Node, response: Response, patience: Patience) -> str:
        """Raises unless the request can be sent again."""
        text = response.body.decode(errors="replace").strip()[:500] or f"status {response.status}"
        status, cause = response.status, response.headers.get("x-rqlite-cause")
        may_pass = status >= 500 and status != 501 or status in (408, 429)
        # A proxy can send any status after the node has run the request. A rejection counts when it is repeated.
        if response.headers.get("x-rqlite-effect") != "none":
            patience.rejections += not may_pass
            if may_pass or not patience.ended_in_doubt:
                self.leave()
                raise Lost(f"{node}: {text}")
        if cause == "stale":
            self.leave()
            raise Stale(text)
        if status == 412 and self.settings.edition:
            raise WrongEdition(text, "SQLITE_CANTOPEN")
        if may_pass and cause != "locked":
            return text
        error = _refusal(status, cause, text)
        error._status = status
        raise error

    def observe(self, term: int) -> None:
        if self._node:
            self._choice.observe(self._node, term, self.settings)

    def follow_leader(self) -> None:
        """Only between transactions."""
        if self._choice.is_leader:
            self._node = self._choice.node

    def leave(self) -> None:
        """The next request goes to another node."""
        if self._choice.node == self._node:
            self._choice.set(None, is_leader=False)
        self._node, self._failed = None, self._node

    def _choose(self) -> Steps[Node]:
        choice = self._choice
        while time.monotonic() < choice.choosing_until:
            yield _CHOICE_POLL_SECONDS
            if (node := choice.node) and node != self._failed and not choice.choosing_until:
                self._node = node
                return node
        try:
            return (yield from self._choose_for_all())
        finally:
            choice.choosing_until = 0.0

    def _choose_for_all(self) -> Steps[Node]:
        """The leader, or else the first node that responds, beginning after the one that has failed."""
        lookups = self._choice.resolve()
        self._choice.choosing_until = deadline = time.monotonic() + _LOOKUP_SECONDS
        while lookups and time.monotonic() < deadline:
            yield _CHOICE_POLL_SECONDS / 5
        nodes = self._choice.nodes
        first = nodes.index(self._failed) + 1 if self._failed in nodes else 0
        others = [node for node in nodes[first:] + nodes[:first] if node != self._failed] or list(nodes)
        statuses: dict[Node, int] = {}
        for node in others if len(others) > 1 else ():
            request = http.request_for(self.settings, node, "GET", self.settings.prefix + _LEADER_PROBE)
            self._choice.choosing_until = time.monotonic() + 2 * http.PROBE_SECONDS
            try:
                statuses[node] = (yield Exchange(node, request, http.PROBE_SECONDS)).status
            except (NotSent, Lost, Interrupted):
                continue
            if statuses[node] == 200:
                break
        self._node = best = min(statuses, key=statuses.__getitem__, default=others[0])
        self._choice.set(best, is_leader=statuses.get(best) == 200)
        return best


def _is_busy(response: Response) -> bool:
    """The node works, and another one would only forward the request to it."""
    headers = response.headers
    return response.status == 503 and (headers.get("x-rqlite-overloaded") == "true" or "retry-after" in headers)


def _certificate_advice(error: ssl.SSLCertVerificationError) -> str:
    if error.verify_code in (62, 64):  # OpenSSL's codes for another host name and another IP address
        return "use a host name that the node's certificate lists"
    if error.verify_code in (9, 10):  # not yet valid, and expired
        return "check this machine's clock, or renew the certificate"
    return "the option ca names a certificate authority"


def _refusal(status: int, cause: str | None, text: str) -> Error:
    if cause == "token-expired":
        return error_named("SQLITE_AUTH", "unauthorized: the token has expired; an administrator can create a new one")
    if status == 401:
        return error_named(
            "SQLITE_AUTH", "unauthorized: check the user, the password and the user's permissions for this database"
        )
    return error_named(
        {404: "SQLITE_CANTOPEN", 413: "SQLITE_TOOBIG", 503: "SQLITE_BUSY"}.get(status, "SQLITE_ERROR"), text
    )

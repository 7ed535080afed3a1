"""What the connections of a process know together: whether their requests are alive, and which node is the leader.

Each probe runs on a short-lived thread that nobody waits for. It thus belongs to no statement, task or event loop, and
survives their cancellation.
"""

import contextlib
import functools
import ipaddress
import math
import os
import queue
import re
import secrets
import threading
import time
from collections.abc import Callable
from typing import Any

from .http import IDLE_SECONDS, PROBE_SECONDS, SILENCE_SECONDS, Lost, Unclaimed, request_for
from .socket import Broken, Silent, Socket, addresses_of
from .urls import Node, Settings

_NUMBERS_MAX = 200  # in one probe, for the sake of a proxy's buffers
# While a member is silent, a proxy may keep giving it requests. A driver then hurries, as far as probes are fast.
_HURRY_SECONDS, _SILENCE_SECONDS_MIN = 10.0, 0.1
_ATTEMPTS, _HURRIED_ATTEMPTS = 4, 10
_POLL_SECONDS = 0.02
_SEARCH_PAUSE_SECONDS = 2.0
_SEARCHES_PER_TERM = 3
# A leader that was replaced without noticing it would still serve a weak read.
_LEADER_CHECK = "/db/query?redirect&level=linearizable&q=SELECT+1"


class _Prober:
    """Asks whichever node an address leads to about the requests that wait for that address."""

    def __init__(self, node: Node) -> None:
        self.waiters: dict[Silence, None] = {}
        self.has_new_waiter = False
        self._node = node
        self._running = threading.Lock()
        self._begun = -math.inf
        self._slowest = 0.0  # of the attempts that have recently come first
        self._connection: Socket | None = None  # it is kept, because new ones may stop reaching a live node

    def start_if_due(self, settings: Settings) -> None:
        age = time.monotonic() - self._begun
        is_due = age >= (silence_seconds(self._node) if self.has_new_waiter else SILENCE_SECONDS)
        if is_due and not self._running.locked():
            self._begun, self.has_new_waiter = time.monotonic(), False
            self._connection = self._connection if age < IDLE_SECONDS else None
            _in_background(lambda: self._run(settings))

    def _run(self, settings: Settings) -> None:
        with self._running:
            waiters = list(self.waiters.copy())
            for first in range(0, len(waiters), _NUMBERS_MAX):
                asked = waiters[first : first + _NUMBERS_MAX]
                lost = self._ask(settings, ",".join(waiter.number for waiter in asked))
                if lost is None:
                    for waiter in () if is_only_busy(self._node) else self.waiters.copy():
                        waiter.failure = Lost("the node does not respond")
                    return
                if lost:
                    seconds = min(max(2 * self._slowest, _SILENCE_SECONDS_MIN), SILENCE_SECONDS)
                    _hurries[self._node] = (time.monotonic() + _HURRY_SECONDS, seconds)
                for waiter in asked:
                    if waiter.number in lost.split(","):
                        waiter.failure = Unclaimed("the request has reached no node that responds")

    def _ask(self, settings: Settings, numbers: str) -> str | None:
        """X-Rqlite-Lost, or None without a response. The attempts overlap, because some may get a silent node."""

        def attempt(connection: Socket | None) -> None:
            begun = time.monotonic()
            try:
                if not connection or not connection.is_idle():
                    connection = Socket(self._node, settings.tls(), PROBE_SECONDS, addresses)
                response = connection.ask(request, PROBE_SECONDS)
                lost = response.headers.get("x-rqlite-lost", "")
                responses.put((lost, None if response.closes else connection, time.monotonic() - begun))
            except (Broken, Lost, Silent, OSError) as error:
                # A node that is shutting down still finishes its requests; one that has exited has closed ours.
                if isinstance(error, Lost) or isinstance(error.__cause__, ConnectionError):
                    responses.put(("", None, 0.0))

        request = request_for(settings, self._node, "GET", "/readyz?noleader&requests=" + numbers)
        responses: queue.Queue[tuple[str, Socket | None, float]] = queue.Queue()
        try:
            addresses: list[Any] = [] if self._connection else addresses_of(self._node)
        except (Broken, OSError):
            return None
        pause = silence_seconds(self._node) / 2
        is_hurried = time.monotonic() < _hurries.get(self._node, (0.0, 0.0))[0]
        for _ in range(secrets.randbelow(3) * is_hurried):  # or round robin could give each resend to the same node
            _in_background(functools.partial(attempt, None))
        for _ in range(_HURRIED_ATTEMPTS if is_hurried else _ATTEMPTS):
            kept, self._connection = self._connection, None
            _in_background(functools.partial(attempt, kept))
            with contextlib.suppress(queue.Empty):
                lost, self._connection, seconds = responses.get(timeout=pause)
                self._slowest = max(seconds, self._slowest / 2)
                return lost
            pause = min(2 * pause, SILENCE_SECONDS / 2)
        return None


_probers: dict[object, _Prober] = {}  # the key has the process ID, because a child has none of its parent's threads
_responses: dict[Node, float] = {}  # the time of the latest
_hurries: dict[Node, tuple[float, float]] = {}  # until when, and with which time of silence


def note_response(node: Node) -> float:
    """Returns the time."""
    now = _responses[node] = time.monotonic()
    return now


def is_only_busy(node: Node) -> bool:
    """Explains a slow handshake. If all connections left the node, their handshakes would overload the next."""
    return time.monotonic() - _responses.get(node, -math.inf) < PROBE_SECONDS


def silence_seconds(node: Node) -> float:
    """After so long without progress, a request needs a Silence."""
    hurry = _hurries and _hurries.get(node)
    return hurry[1] if hurry and time.monotonic() < hurry[0] else SILENCE_SECONDS


def _prober_of(node: Node, settings: Settings) -> _Prober:
    return _probers.setdefault((os.getpid(), node, settings.tls_files), _Prober(node))


class Silence:
    """One request's wait, until end() is called."""

    def __init__(self, node: Node, settings: Settings, request: bytes) -> None:
        found = re.match(rb"[^\r]*request_number=(\d+)", request)
        self.number = found[1].decode() if found else "0"
        self.failure: Lost | None = None
        self._settings, self._prober, self._begun = settings, _prober_of(node, settings), time.monotonic()
        self._prober.waiters[self], self._prober.has_new_waiter = None, True

    def check(self) -> float:
        """Raises Lost, or returns the time until the next check."""
        if self.failure:
            raise self.failure
        self._prober.start_if_due(self._settings)
        return min(max((time.monotonic() - self._begun) / 10, _POLL_SECONDS), SILENCE_SECONDS)

    def end(self) -> None:
        self._prober.waiters.pop(self, None)


class Choice:
    """The preferred node for one database and list of hosts. It is only a hint, so threads share it without a lock."""

    def __init__(self, hosts: tuple[Node, ...]) -> None:
        self.nodes = hosts  # with a node for each address of a host that has several
        self._hosts = {host: [host] for host in hosts}
        self.node: Node | None = None
        self.is_leader = False
        self.choosing_until = 0.0  # so long, other connections wait for the one that is choosing
        self._term = 0
        self._searches = 0  # in that term
        self._next_search = 0.0

    def set(self, node: Node | None, is_leader: bool) -> None:
        self.node, self.is_leader, self._next_search = node, is_leader, time.monotonic() + _SEARCH_PAUSE_SECONDS

    def resolve(self) -> list[Node]:
        """Starts to update `nodes`. Each host leaves the returned list when its lookup has ended."""

        def look_up(host: Node) -> None:
            with contextlib.suppress(Broken, OSError):
                found = {address[0]: family for family, *_, address in addresses_of(host)}
                has_several = len(found) > len(set(found.values()))  # one for IPv4 and one for IPv6 are one machine
                self._hosts[host] = [host._replace(address=one) for one in found] if has_several else [host]
                self.nodes = tuple(node for nodes in self._hosts.values() for node in nodes)
            pending.remove(host)

        pending = [host for host in self._hosts if not is_address(host.host)]
        for host in pending.copy():
            _in_background(functools.partial(look_up, host))
        return pending

    def observe(self, node: Node, term: int, settings: Settings) -> None:
        """Takes the term of a response, and starts a search if the leader may be elsewhere."""
        if not term or len(self.nodes) == 1:
            return
        if term > self._term or term < self._term and node == self.node:  # it falls if the database is created again
            self.is_leader, self._term, self._searches = self.is_leader and not self._term, term, 0
        if not self.is_leader and self._searches < _SEARCHES_PER_TERM and time.monotonic() >= self._next_search:
            self._searches, self._next_search = self._searches + 1, time.monotonic() + _SEARCH_PAUSE_SECONDS
            _in_background(lambda: self._search(settings))

    def _search(self, settings: Settings) -> None:
        term = self._term
        self.resolve()  # in time for the next search
        leader = next((node for node in self.nodes if _leads(node, settings)), None)
        if leader and term == self._term:
            self.set(leader, is_leader=True)


def is_address(host: str) -> bool:
    try:
        return bool(ipaddress.ip_address(host))
    except ValueError:
        return False


def _leads(node: Node, settings: Settings) -> bool:
    request = request_for(settings, node, "GET", settings.prefix + _LEADER_CHECK)
    try:
        with contextlib.closing(Socket(node, settings.tls(), PROBE_SECONDS)) as connection:
            response = connection.ask(request, PROBE_SECONDS)
            return response.status == 200 and "x-rqlite-effect" not in response.headers  # which marks an error
    except (Broken, Silent, Lost):
        return False


def _in_background(work: Callable[[], None]) -> None:
    try:
        threading.Thread(target=work, name="rqlitepp-probe", daemon=True).start()
    except RuntimeError as error:
        if "thread" not in str(error):  # from a signal handler
            raise
        work()  # the process is exiting, or at its limit of threads

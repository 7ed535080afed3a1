"""What the connections of a process know together: whether a node is alive, and which one is the leader.

Each probe runs on a short-lived thread that nobody waits for. It thus belongs to no statement, task or event loop, and
survives their cancellation.
"""

import contextlib
import functools
import ipaddress
import math
import os
import threading
import time
from collections.abc import Callable
from typing import Any

from ._http import IDLE_SECONDS, PROBE_SECONDS, SILENCE_SECONDS, Lost, greeting_for, request_for
from ._socket import Broken, Silent, Socket, addresses_of
from ._url import Node, Settings

_ATTEMPTS_MAX = 30  # to reach one node through an address of several
_ATTEMPT_PAUSE_SECONDS, _SHARED_ATTEMPT_PAUSE_SECONDS = 0.25, 0.05
_POLL_SECONDS = 0.02
_SEARCH_PAUSE_SECONDS = 2.0
_SEARCHES_PER_TERM = 3
# A leader that was replaced without noticing it would still serve a weak read.
_LEADER_CHECK = "/db/query?redirect&level=linearizable&q=SELECT+1"


class _Probe:
    """Checks one node. Its address may be that of a load balancer, so a response of another node does not count."""

    def __init__(self, node: Node, settings: Settings, served_by: str, previous: "_Probe | None") -> None:
        self.begun = time.monotonic()
        self.is_alive: bool | None = None
        self._node, self._settings, self._served_by = node, settings, served_by
        self._connection: Socket | None = None  # to that node. It is kept, because new ones may stop reaching it
        if previous and previous.is_alive and self.begun - previous.begun < IDLE_SECONDS:
            self._connection, previous._connection = previous._connection, None
        self._was_reached = self._is_shared = False
        _in_background(self._run)

    def _run(self) -> None:
        request = request_for(self._settings, self._node, "GET", "/readyz?noleader")
        try:
            is_alive = bool(self._connection and self._connection.is_idle()) or self._reach()
            if (connection := self._connection) and connection.ask(request, PROBE_SECONDS).closes:
                self._connection = None
        except (Broken, Lost, Silent, OSError) as error:
            is_alive, self._connection = isinstance(error, Lost) or isinstance(error.__cause__, ConnectionError), None
        self.is_alive = is_alive

    def _reach(self) -> bool:
        """The attempts overlap, because some may get a silent node. They stay open, so a balancer prefers others."""
        addresses, opened, ended = addresses_of(self._node), list[Socket](), threading.Semaphore(0)
        self._connection, attempts, deadline = None, 0, time.monotonic() + PROBE_SECONDS
        while not self._was_reached and (left := deadline - time.monotonic()) > 0:
            if attempts < _ATTEMPTS_MAX:
                attempts += 1
                deadline = time.monotonic() + PROBE_SECONDS if self._is_shared else deadline
                _in_background(lambda: self._attempt(addresses, opened, ended))
            pause = _SHARED_ATTEMPT_PAUSE_SECONDS if self._is_shared else _ATTEMPT_PAUSE_SECONDS
            ended.acquire(timeout=min(left, pause))
        return self._was_reached

    def _attempt(self, addresses: list[Any], opened: list[Socket], ended: threading.Semaphore) -> None:
        try:
            opened.append(connection := Socket(self._node, self._settings.tls(), PROBE_SECONDS, addresses))
            response = connection.ask(greeting_for(self._settings, self._node), PROBE_SECONDS)
            if self._served_by and response.served_by not in ("", self._served_by):
                self._is_shared = True
            elif not self._was_reached:
                is_same = response.served_by == self._served_by and not response.closes
                self._connection, self._was_reached = connection if is_same else None, True
        except (Broken, Lost, Silent, OSError) as error:
            # A node that is shutting down still finishes its requests; one that has exited has closed ours.
            if isinstance(error, Lost) or isinstance(error.__cause__, ConnectionError):
                self._was_reached = True
        ended.release()


# The keys of both have the process ID, because a child has none of its parent's threads.
_latest: dict[object, _Probe] = {}
_locks: dict[int, contextlib.AbstractContextManager[object]] = {}
_responses: dict[tuple[Node, str], float] = {}  # the time of the latest from each address and node behind it


def note_response(node: Node, served_by: str) -> None:
    _responses[node, served_by] = time.monotonic()


def is_only_busy(node: Node, served_by: str | None = None) -> bool:
    """Explains a slow handshake. If all connections left the node, their handshakes would overload the next."""
    times = [at for key, at in _responses.copy().items() if key[0] == node and served_by in (None, key[1])]
    return time.monotonic() - max(times, default=-math.inf) < PROBE_SECONDS


def _recent_probe(node: Node, settings: Settings, served_by: str = "") -> _Probe:
    key = (os.getpid(), node, settings.tls_files, served_by)
    with _locks.setdefault(os.getpid(), threading.RLock()):
        if key not in _latest or time.monotonic() >= _latest[key].begun + SILENCE_SECONDS:
            _latest[key] = _Probe(node, settings, served_by, _latest.get(key))
        return _latest[key]


class Silence:
    """One connection's wait for its node."""

    def __init__(self, node: Node, settings: Settings, served_by: str) -> None:
        self._node, self._settings, self._served_by = node, settings, served_by
        self._probe: _Probe | None = None
        self.seconds = SILENCE_SECONDS  # until the next check()

    def check(self) -> None:
        """Raises Lost if the node has failed."""
        if not self._probe or self._probe.is_alive or is_only_busy(self._node, self._served_by):
            self._probe = _recent_probe(self._node, self._settings, self._served_by)
        if self._probe.is_alive is False and not is_only_busy(self._node, self._served_by):
            raise Lost("the node does not respond")
        age = time.monotonic() - self._probe.begun
        self.seconds = max((SILENCE_SECONDS if age < SILENCE_SECONDS else PROBE_SECONDS) - age, _POLL_SECONDS)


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

"""Load on a node, and what it came to.

wrk sends: one thread that waits for all its sockets, whose connections stay open. A request takes half of the processor
time that it takes rqbench, which has a thread for each connection. Only transactions over several requests are
rqbench's: wrk can't tell which of its connections an answer belongs to.
"""

import json
import os
import re
import resource
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from servers import BIN, Cluster, Node

WARMUP_SECONDS = 1  # of pgbench and tpcb


@dataclass
class Outcome:
    """One run of a row. `beside`: what it is beside something else, by words that go behind the number."""

    value: float
    unit: str = "/s"
    p50_ms: float | None = None
    p99_ms: float | None = None
    longest_ms: float | None = None
    cpu_us: float | None = None  # of all nodes, a request
    client: float | None = None  # part of one processor that the load generator took: near 1 it is the limit
    still_ms: float | None = None  # a second, that the machine itself stood still
    beside: dict[str, float] = field(default_factory=dict)
    requests: int | None = None  # the exact number including the warm-up, if the load generator has one
    details: dict[str, float] = field(default_factory=dict)  # for the table of the row's group
    note: str = ""  # how the run differed from the row's description


Load = Callable[[Node, int, int], Outcome]  # on a node, with so many connections, for so many seconds


def wrk(*requests: tuple[str, str]) -> Load:
    """Sends these in turn: path and body; no body: GET."""

    def run(node: Node, connections: int, seconds: int) -> Outcome:
        for path, body in (requests[0], requests[-1]):
            status, answer = node.ask("POST" if body else "GET", path, body or None)
            if status != 200 or b'"error"' in answer:
                raise RuntimeError("%s %s: %d %s" % (path, body[:100], status, answer[:200].decode()))
        script = os.path.join(os.path.dirname(os.path.abspath(__file__)), "load.lua")
        with tempfile.NamedTemporaryFile("w") as f:
            f.writelines("%s\t%s\n" % request for request in requests)
            f.flush()
            command = ["wrk", "-t1", "-c%d" % connections, "-d%ds" % seconds, "--timeout", "60s", "-s", script]
            command += ["--header=%s: %s" % header for header in node.headers.items()]
            command += ["%s://127.0.0.1:%d" % ("https" if node.security else "http", node.http), "--", f.name]
            done = subprocess.run(command, capture_output=True, text=True, check=True)
        told = json.loads(done.stdout.strip().rsplit("\n", 1)[-1])
        if told["refused"] or told["broken"] or not told["requests"]:
            raise RuntimeError("%s: %s" % (requests[0][0], told))
        rate = told["requests"] / told["seconds"]
        return Outcome(rate, p50_ms=told["p50_ms"], p99_ms=told["p99_ms"], longest_ms=told["longest_ms"])

    return run


def go_ms(text: str) -> float:
    """A duration below a minute, as Go writes it."""
    for unit, ms in (("ns", 1e-6), ("µs", 1e-3), ("ms", 1.0), ("s", 1e3)):
        if text.endswith(unit):
            return float(text[: -len(unit)]) * ms
    return float(text)


def rqbench(*arguments: str) -> Load:
    def run(node: Node, connections: int, seconds: int) -> Outcome:
        command = [os.path.join(BIN, "rqbench"), "-a", "127.0.0.1:%d" % node.http, "-c", str(connections)]
        done = subprocess.run([*command, "-d", "%ds" % seconds, *arguments], capture_output=True, text=True)
        told = re.search(r"Requests/sec: (\S+).*p50 (\S+),.*p99 (\S+),.*max (\S+)", done.stdout, re.S)
        if done.returncode != 0 or not told:
            raise RuntimeError("rqbench: " + done.stdout + done.stderr)
        p50, p99, longest = (go_ms(text) for text in told.groups()[1:])
        return Outcome(float(told.group(1)), p50_ms=p50, p99_ms=p99, longest_ms=longest)

    return run


class Stalls:
    ms = 0.0


@contextmanager
def watch_stalls() -> Iterator[Stalls]:
    """For how long the machine stands still meanwhile."""
    found = Stalls()
    watcher = subprocess.Popen([os.path.join(BIN, "stalls")], stdout=subprocess.PIPE)
    try:
        yield found
    finally:
        watcher.terminate()
        found.ms = float(watcher.communicate()[0].split()[1])


def children_seconds() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def measured(load: Load, cluster: Cluster, node: Node, connections: int, seconds: int) -> Outcome:
    return with_costs(lambda: load(node, connections, seconds), cluster.cpu_seconds)


def with_costs(run: Callable[[], Outcome], cpu_seconds: Callable[[], float]) -> Outcome:
    """The load, with what it cost the servers, the load generator, and how still the machine stood."""
    with watch_stalls() as stalls:
        cpu, client, begun = cpu_seconds(), children_seconds(), time.monotonic()
        outcome = run()
        took = time.monotonic() - begun
        outcome.cpu_us = (cpu_seconds() - cpu) * 1e6 / (outcome.requests or max(1.0, outcome.value * took))
        outcome.client = (children_seconds() - client) / took
    outcome.still_ms = stalls.ms / took
    return outcome

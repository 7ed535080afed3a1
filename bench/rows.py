"""The rows of the table: what is measured, by which names."""

import json
import random
import socket
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from load import Load, Outcome, rqbench, wrk
from servers import Cluster, Node, wait_for
from stand import Stand


@dataclass(frozen=True, eq=False)
class Row:
    name: str
    does: str
    group: str
    measure: Callable[[Stand], Outcome]
    beside: str | None = None  # another row of the same run
    sqlite: Mapping[str, float] = field(default_factory=dict)  # the same work there: steps of raw_sqlite a request
    disk_gb: float = 0.1
    baseline: bool = False  # measures another system: once per run, even with --against


def request(path: str, *statements: Any) -> tuple[str, str]:
    return path, json.dumps(statements)


INSERT = ["INSERT INTO t(v) VALUES(?)", "hello world"]
READ = "SELECT * FROM t WHERE id=?"
insert = wrk(request("/db/execute", INSERT))


def reads(level: str) -> Load:
    return wrk(*(request("/db/query?level=" + level, [READ, i]) for i in range(1, 1001)))


def mixed(read: Callable[[int], Any]) -> Load:
    """Four reads for each write, in no order."""
    chance = random.Random(1)
    requests = [request("/db/query", read(i)) for i in range(1, 801)] + [request("/db/execute", INSERT)] * 200
    chance.shuffle(requests)
    return wrk(*requests)


def text_of(i: int) -> str:
    return "SELECT * FROM t WHERE id=%d" % i


def queued(node: Node, connections: int, seconds: int) -> Outcome:
    outcome = wrk(request("/db/execute?queue", INSERT))(node, connections, seconds)
    node.sql(INSERT, path="/db/execute?queue&wait")  # what is still queued would burden the next row
    return outcome


LONG = 6  # seconds: who waits when the load ends isn't counted


def newcomers(stand: Stand) -> Outcome:
    """1,000 that connect while 4,000 are busy."""
    node = stand.cluster("one").leader
    busy = threading.Thread(target=reads("weak"), args=(node, 4000, LONG + 3))
    busy.start()
    time.sleep(2)
    try:
        return longest_wait(reads("weak")(node, 1000, LONG))
    finally:
        busy.join()


def many_idle(stand: Stand) -> Outcome:
    """64 that insert among 5,000 that are connected."""
    idle = connected(stand.cluster("one").leader, 5000 - 64)
    try:
        return longest_wait(stand.load(insert, "one", 64, seconds=LONG))
    finally:
        for s in idle:
            s.close()


def connected(node: Node, count: int) -> list[socket.socket]:
    """Connections that each had an answer."""
    made = []
    for _ in range(count):
        made.append(socket.create_connection(("127.0.0.1", node.http)))
        made[-1].sendall(b"GET /readyz?noleader HTTP/1.1\r\nHost: a\r\n\r\n")
    for s in made:
        s.recv(4096)
    return made


def longest_wait(outcome: Outcome) -> Outcome:
    assert outcome.longest_ms and outcome.p50_ms
    outcome.beside["medians the longest wait"] = outcome.longest_ms / outcome.p50_ms
    return outcome


def own_node(work: Callable[[Cluster], float | None]) -> Callable[[Stand], Outcome]:
    """The memory of a fresh node behind that work, or what the work says."""

    def measure(stand: Stand) -> Outcome:
        cluster = Cluster(stand.binary, stand.new_folder())
        try:
            cluster.leader.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)", INSERT)
            at_rest = cluster.leader.memory_mb()
            memory = work(cluster)
            if memory is None:
                memory = settled_memory(cluster.leader)
            return Outcome(memory, "MB", beside={"times as at rest": memory / at_rest})
        finally:
            cluster.remove()

    return measure


def settled_memory(node: Node) -> float:
    """The least within three seconds: time to give back what isn't needed."""
    least, end = node.memory_mb(), time.monotonic() + 3
    while time.monotonic() < end:
        time.sleep(0.1)
        least = min(least, node.memory_mb())
    return least


def busy(cluster: Cluster) -> float:
    mixed(lambda i: [READ, i])(cluster.leader, 64, 2)
    return cluster.leader.memory_mb()


def after_connections(cluster: Cluster) -> None:
    before = len(cluster.leader.descriptors())
    insert(cluster.leader, 5000, 2)
    wait_for(lambda: len(cluster.leader.descriptors()) < before + 50, "for connections to be closed")


def after_large_request(cluster: Cluster) -> None:
    cluster.leader.sql(*["INSERT INTO t(v) VALUES(1)"] * 1_000_000)


def after_long_text(cluster: Cluster) -> None:
    cluster.leader.sql(["INSERT INTO t(v) VALUES(?)", "x" * 100_000_000])


def restart(size: int) -> Callable[[Stand], Outcome]:
    def measure(stand: Stand) -> Outcome:
        cluster = Cluster(stand.binary, stand.new_folder(), size)
        try:
            cluster.leader.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)", INSERT)
            cluster.settle()
            return Outcome(cluster.restart() * 1000, "ms")
        finally:
            cluster.remove()

    return measure


def load_row(
    name: str, does: str, load: Load, *, kind: str = "one", group: str = "", follower: bool = False, **more: Any
) -> Row:
    connections = int(name.split("@")[1])
    return Row(name, does, group or kind, lambda stand: stand.load(load, kind, connections, follower), **more)


ONE, HUNDRED, POINT = {"insert": 1.0}, {"insert100": 1.0}, {"read": 1.0}
MIX = {"insert": 0.2, "read": 0.8}
hundred = [["INSERT INTO t(v) VALUES(?)", i] for i in range(100)]
tx = ("-tx", "begin", "INSERT INTO t(v) VALUES('hello world')")
tx_read = ("-tx", "readonly", "-p", "/db/query", "SELECT * FROM t WHERE id=7")
# wrk corrects its percentiles for coordinated omission: a stall counts once for each request that it prevented.
# rqbench, like pgbench, counts each request once.
uncorrected = rqbench("INSERT INTO t(v) VALUES('hello world')")

ROWS = [
    load_row("insert@1", "INSERT, 1 connection", insert, sqlite=ONE),
    load_row("insert@16", "INSERT, 16 connections", insert, sqlite=ONE, beside="insert@64"),
    load_row("insert@64", "INSERT, 64 connections", insert, sqlite=ONE),
    load_row("insert@1000", "INSERT, 1,000 connections", insert, sqlite=ONE, beside="insert@64"),
    load_row(
        "insert100@16", "100 INSERTs a request, 16 connections", wrk(request("/db/execute", *hundred)), sqlite=HUNDRED
    ),
    load_row(
        "insert100tx@16",
        "100 INSERTs with `?transaction`",
        wrk(request("/db/execute?transaction", *hundred)),
        sqlite=HUNDRED,
    ),
    load_row("queued@64", "INSERT with `?queue`", queued, sqlite=ONE),
    load_row("none@64", "read of a row by its key, none", reads("none"), sqlite=POINT),
    load_row("weak@64", "read, weak", reads("weak"), sqlite=POINT),
    load_row("linearizable@64", "read, linearizable", reads("linearizable"), sqlite=POINT, beside="weak@64"),
    load_row("strong@64", "read, strong", reads("strong"), sqlite=POINT, beside="weak@64"),
    load_row(
        "texts@64",
        "read, 1,000 different texts",
        wrk(*(request("/db/query", text_of(i)) for i in range(1, 1001))),
        sqlite={"text": 1.0},
        beside="weak@64",
    ),
    load_row(
        "rows1000@16",
        "read of 1,000 rows, 16 connections",
        wrk(request("/db/query", "SELECT id, v FROM t WHERE id<=1000")),
        sqlite={"rows1000": 1.0},
    ),
    load_row(
        "mixed@16", "80 % reads, 20 % INSERTs, 16 connections", mixed(lambda i: [READ, i]), sqlite=MIX, beside="weak@64"
    ),
    load_row("mixed@64", "80 % reads, 20 % INSERTs", mixed(lambda i: [READ, i]), sqlite=MIX, beside="weak@64"),
    load_row("mixedtexts@64", "the same with 800 different reads", mixed(text_of), sqlite=MIX, beside="texts@64"),
    load_row("tx@64", "INSERT in a transaction over three requests", rqbench(*tx), group="tx", sqlite=ONE),
    load_row("txread@64", "read in a transaction", rqbench(*tx_read), group="tx", sqlite=POINT),
    load_row("capture@64", "INSERT while changes are kept (`-watch`)", insert, kind="capture", beside="insert@64"),
    load_row(
        "capture100@16",
        "100 INSERTs, the same",
        wrk(request("/db/execute", *hundred)),
        kind="capture",
        beside="insert100@16",
    ),
    load_row("three-insert@1", "three nodes: INSERT, 1 connection", insert, kind="three", beside="insert@1"),
    load_row("three-insert@64", "three nodes: INSERT", insert, kind="three", beside="insert@64"),
    load_row(
        "three-insert100@16",
        "three nodes: 100 INSERTs per request, 16 connections",
        wrk(request("/db/execute", *hundred)),
        kind="three",
        beside="insert100@16",
    ),
    load_row(
        "three-mixed@64",
        "three nodes: 80 % reads, 20 % INSERTs",
        mixed(lambda i: [READ, i]),
        kind="three",
        beside="mixed@64",
    ),
    load_row("follower-weak@64", "read from a follower, weak", reads("weak"), kind="three", follower=True),
    load_row(
        "follower-linearizable@64",
        "read from a follower, linearizable",
        reads("linearizable"),
        kind="three",
        follower=True,
        beside="follower-weak@64",
    ),
    load_row("lone-insert@1", "INSERT, 1 connection, percentiles of requests", uncorrected, group="latency"),
    load_row("three-lone-insert@1", "three nodes: the same", uncorrected, kind="three", group="latency"),
    Row("insert@64of5000", "INSERT, 64 busy of 5,000 connections", "connections", many_idle, beside="insert@64"),
    Row(
        "insert@5000",
        "INSERT, 5,000 busy connections",
        "connections",
        lambda stand: longest_wait(stand.load(insert, "one", 5000, seconds=LONG)),
        beside="insert@64",
    ),
    Row(
        "weak@5000",
        "read of a row, 5,000 busy connections",
        "connections",
        lambda stand: longest_wait(stand.load(reads("weak"), "one", 5000, seconds=LONG)),
        beside="weak@64",
    ),
    Row("newcomers@1000", "read, 1,000 newcomers beside 4,000 busy connections", "connections", newcomers),
    Row("restart-one", "restart of one node, until it is ready", "restart", restart(1)),
    Row("restart-three", "restart of all three nodes, until all are ready", "restart", restart(3), "restart-one"),
    Row("memory-rest", "memory of a node at rest", "memory", own_node(lambda cluster: None)),
    Row("memory-busy", "memory under a mixed load", "memory", own_node(busy)),
    Row("memory-5000", "memory behind 5,000 busy connections", "memory", own_node(after_connections)),
    Row(
        "memory-statements", "memory behind a request of a million statements", "memory", own_node(after_large_request)
    ),
    Row("memory-text", "memory behind a value of 100 MB", "memory", own_node(after_long_text)),
]

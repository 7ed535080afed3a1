#!/usr/bin/env python3
"""What a request costs when something is ten times as large: processor time of the node, in microseconds.

Where a request has ten times the work it may cost ten times as much; what grows faster than its work is a defect.
"""

import argparse
import http.client
import json
import os
import re
import shutil
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from load import measured
from rows import INSERT, READ, connected, insert, reads
from run import progress
from servers import BIN, Cluster, Node

TOLERATED = 1.5  # times the work: what is measured moves by that much
Prepare = Callable[[Node, int], None]
Requests = Callable[[int], tuple[str, Any]]


@dataclass(frozen=True)
class Growth:
    what: str
    size: int  # the smaller one of two
    cost: Callable[[Cluster, int], float]
    works: bool = False  # a request of ten times the size has ten times the work


def one_after_the_other(node: Node, path: str, statements: Any) -> float:
    """Microseconds of the node's processor time for that request, over a second or three requests."""
    body = json.dumps(statements)
    connection = http.client.HTTPConnection("127.0.0.1", node.http, timeout=600)

    def send() -> None:
        connection.request("POST", path, body, {"Content-Type": "application/json"})
        answer = connection.getresponse()
        text = answer.read()
        if answer.status != 200 or re.search(rb'"error"(?!:null)', text[:10000]):
            raise RuntimeError("%s: %d %s" % (body[:100], answer.status, text[:300].decode()))

    send()
    before, begun, count = node.cpu_seconds(), time.monotonic(), 0
    while count < 3 or time.monotonic() < begun + 1:
        send()
        count += 1
    connection.close()
    return (node.cpu_seconds() - before) / count * 1e6


def settle(node: Node) -> None:
    """Until it does nothing by itself: what it was filled with is checkpointed then."""
    used = node.cpu_seconds()
    while True:
        time.sleep(0.5)
        before, used = used, node.cpu_seconds()
        if used - before < 0.02:
            return


def request(make: Requests, prepare: Prepare = lambda node, size: None) -> Callable[[Cluster, int], float]:
    def cost(cluster: Cluster, size: int) -> float:
        prepare(cluster.leader, size)
        settle(cluster.leader)
        path, statements = make(size)
        return one_after_the_other(cluster.leader, path, statements)

    return cost


def busy_connections(cluster: Cluster, size: int) -> float:
    return measured(insert, cluster, cluster.leader, size, 2).cpu_us or 0


def reading_connections(cluster: Cluster, size: int) -> float:
    return measured(reads("weak"), cluster, cluster.leader, size, 2).cpu_us or 0


def idle_connections(cluster: Cluster, size: int) -> float:
    idle = connected(cluster.leader, size)
    try:
        return measured(insert, cluster, cluster.leader, 16, 2).cpu_us or 0
    finally:
        for s in idle:
            s.close()


def rows(node: Node, size: int) -> None:
    node.sql(
        "CREATE TABLE r(id INTEGER PRIMARY KEY, v TEXT UNIQUE)",
        "WITH s(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM s LIMIT %d) INSERT INTO r(v) SELECT 'row '||i FROM s" % size,
    )


def bytes_of_data(node: Node, size: int) -> None:
    node.sql("CREATE TABLE big(id INTEGER PRIMARY KEY, v)")
    for _ in range(size // 10_000_000):
        node.sql(
            "WITH s(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM s LIMIT 2500) INSERT INTO big(v) "
            "SELECT randomblob(4000) FROM s"
        )


def tables(node: Node, size: int) -> None:
    for first in range(0, size, 1000):
        node.sql(*("CREATE TABLE t%d(id INTEGER PRIMARY KEY, v)" % i for i in range(first, min(first + 1000, size))))


def columns(node: Node, size: int) -> None:
    node.sql("CREATE TABLE wide(%s)" % ",".join("c%d" % i for i in range(size)))
    node.sql(["INSERT INTO wide VALUES(%s)" % ",".join("?" * size), *range(size)])


def indexes(node: Node, size: int) -> None:
    node.sql(
        "CREATE TABLE i(id INTEGER PRIMARY KEY, v)", *("CREATE INDEX i%d ON i(v, %d)" % (i, i) for i in range(size))
    )


def names(count: int) -> list[Any]:
    return ["SELECT 1 IN (%s)" % ",".join(":n%d" % i for i in range(count)), {"n%d" % i: i for i in range(count)}]


def values(count: int) -> list[Any]:
    return ["INSERT INTO t(v) VALUES" + ",".join(["(?)"] * count), *range(count)]


def hrana(statement: list[Any]) -> dict[str, Any]:
    """A statement of the HTTP API as one of libSQL."""
    sql, *given = statement
    if given and isinstance(given[0], dict):
        named = [{"name": name, "value": {"type": "integer", "value": str(v)}} for name, v in given[0].items()]
        return {"sql": sql, "named_args": named}
    return {"sql": sql, "args": [{"type": "text", "value": str(value)} for value in given]}


def pipeline(statements: list[list[Any]]) -> tuple[str, Any]:
    requests = [{"type": "execute", "stmt": hrana(statement)} for statement in statements]
    return "/v2/pipeline", {"requests": [*requests, {"type": "close"}]}


def steps(statements: list[list[Any]]) -> dict[str, Any]:
    return {"steps": [{"stmt": hrana(statement)} for statement in statements]}


FRONT_ENDS: dict[str, Callable[[list[list[Any]]], tuple[str, Any]]] = {
    "/db/request": lambda statements: ("/db/request", statements),
    "/db/session": lambda statements: ("/db/session", statements),
    "libSQL pipeline": pipeline,
    "libSQL batch": lambda statements: ("/v1/batch", {"batch": steps(statements)}),
    "libSQL cursor": lambda statements: ("/v3/cursor", {"baton": None, "batch": steps(statements)}),
}


def through(front_end: str) -> list[Growth]:
    def growth(what: str, size: int, make: Callable[[int], list[list[Any]]], prepare: Prepare) -> Growth:
        return Growth(front_end + ": " + what, size, request(lambda n: FRONT_ENDS[front_end](make(n)), prepare), True)

    def nothing(node: Node, size: int) -> None:
        pass

    return [
        growth("parameters", 3000, lambda n: [values(n)], nothing),
        growth("named parameters", 1000, lambda n: [names(n)], nothing),
        growth("statements", 100, lambda n: [[READ, 1]] * n, nothing),
        growth("characters of a value", MILLION, lambda n: [["SELECT length(?)", "x" * n]], nothing),
        growth("rows of an answer", 10000, lambda n: [["SELECT * FROM r"]], rows),
    ]


def restarted(prepare: Prepare) -> Callable[[Cluster, int], float]:
    """Microseconds from start to ready."""

    def cost(cluster: Cluster, size: int) -> float:
        prepare(cluster.leader, size)
        cluster.leader.stop()
        return cluster.leader.start() * 1e6

    return cost


EXECUTE, QUERY = "/db/execute", "/db/query"
MILLION = 1_000_000
GROWTHS = [
    Growth("busy connections: INSERT", 100, busy_connections),
    Growth("busy connections: read", 100, reading_connections),
    Growth("idle connections: INSERT", 400, idle_connections),
    Growth("rows: INSERT", MILLION, request(lambda n: (EXECUTE, [["INSERT INTO r(v) VALUES(random())"]]), rows)),
    Growth("rows: read by key", MILLION, request(lambda n: (QUERY, [["SELECT * FROM r WHERE id=?", n // 2]]), rows)),
    Growth("database of so many bytes: INSERT", 100 * MILLION, request(lambda n: (EXECUTE, [INSERT]), bytes_of_data)),
    Growth("database of so many bytes: start", 100 * MILLION, restarted(bytes_of_data)),
    Growth("tables: INSERT", 1000, request(lambda n: (EXECUTE, [INSERT]), tables)),
    Growth("tables: read", 1000, request(lambda n: (QUERY, [[READ, 1]]), tables)),
    Growth("tables: start", 1000, restarted(tables), True),
    Growth(
        "tables: CREATE and DROP", 1000, request(lambda n: (EXECUTE, ["CREATE TABLE x(v)", "DROP TABLE x"]), tables)
    ),
    Growth("indexes: INSERT", 6, request(lambda n: (EXECUTE, ["INSERT INTO i(v) VALUES(random())"]), indexes), True),
    Growth("columns: read", 200, request(lambda n: (QUERY, ["SELECT * FROM wide"]), columns), True),
    Growth(
        "columns: INSERT",
        200,
        request(lambda n: (EXECUTE, [["INSERT INTO wide VALUES(%s)" % ",".join("?" * n), *range(n)]]), columns),
        True,
    ),
    Growth("characters of a statement", MILLION, request(lambda n: (QUERY, ["SELECT length('%s')" % ("x" * n)])), True),
    Growth(
        "characters of a written statement",
        MILLION,
        request(lambda n: (EXECUTE, ["INSERT INTO t(v) VALUES(length('%s'))" % ("x" * n)])),
        True,
    ),
    Growth(
        "characters of a statement of many rows",
        MILLION,
        request(lambda n: (EXECUTE, ["INSERT INTO t(v) VALUES" + ",".join(["('hello')"] * (n // 10))])),
        True,
    ),
    Growth(
        "characters of a value", MILLION, request(lambda n: (EXECUTE, [["INSERT INTO t(v) VALUES(?)", "x" * n]])), True
    ),
    Growth("named parameters", 1000, request(lambda n: (QUERY, [names(n)])), True),
    Growth("statements a request: INSERT", 1000, request(lambda n: (EXECUTE, [INSERT] * n)), True),
    Growth("statements a transaction", 1000, request(lambda n: (EXECUTE + "?transaction", [INSERT] * n)), True),
    Growth("statements a request: read", 1000, request(lambda n: (QUERY, [[READ, 1]] * n)), True),
    Growth(
        "different statements a request", 10000, request(lambda n: (QUERY, ["SELECT %d" % i for i in range(n)])), True
    ),
    Growth("rows of an answer", 10000, request(lambda n: (QUERY, ["SELECT * FROM r"]), rows), True),
    Growth(
        "rows that a statement changes",
        10000,
        request(lambda n: (EXECUTE, ["UPDATE r SET v = v || 'x'"]), rows),
        True,
    ),
    *(growth for front_end in FRONT_ENDS for growth in through(front_end)),
]


def times_the_work(growth: Growth, folder: str, binary: str, factor: int) -> tuple[float, float, float]:
    costs = []
    for size in (growth.size, growth.size * factor):
        cluster = Cluster(binary, os.path.join(folder, str(size)))
        try:
            cluster.leader.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)", *[INSERT] * 1000)
            costs.append(max(growth.cost(cluster, size), 0.1))
        finally:
            cluster.remove()
    return costs[0], costs[1], costs[1] / costs[0] / (factor if growth.works else 1)


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench growth", description=__doc__)
    parser.add_argument("words", nargs="*", metavar="WORD", help="only what has one of these words in its name")
    parser.add_argument("--dir", help="where the databases are while it runs (about 2 GB)")
    options = parser.parse_args()
    binary = os.environ.get("RQLITED", os.path.join(BIN, "rqlited"))
    folder = tempfile.mkdtemp(prefix="rq-growth-", dir=options.dir)
    print("| ten times as many | from | CPU us a request | at ten times | of its work |\n|---|---|---|---|---|")
    defects = 0
    try:
        for growth in GROWTHS:
            if options.words and not any(word in growth.what for word in options.words):
                continue
            progress(growth.what)
            before, now, ratio = times_the_work(growth, folder, binary, 10)
            progress("")
            mark = " **" if ratio > TOLERATED else " "
            defects += ratio > TOLERATED
            cells = (growth.what, growth.size, before, now, mark, ratio, mark.strip())
            print("| %s | %s | %.0f | %.0f |%s%.2f%s |" % cells, flush=True)
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    return 1 if defects else 0


if __name__ == "__main__":
    sys.exit(main())

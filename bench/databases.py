"""Rows about many databases: what one costs, whether they disturb each other, and how placement divides the work."""

import json
import os
import signal
import statistics
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from load import Outcome, measured, wrk
from rows import INSERT, Row, request
from servers import Cluster, Node
from stand import Stand

TABLE = "CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)"
ENDLESS = "INSERT INTO t(v) WITH r(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM r) SELECT i FROM r WHERE i<0"
IDLE_SECONDS = 10


def execute(name: str) -> str:
    return f"/d/{name}/db/execute"


def create(node: Node, name: str, **options: Any) -> float:
    """Returns the seconds until its first write is acknowledged."""
    start = time.monotonic()
    status, body = node.ask("PUT", f"/databases/{name}", json.dumps(options))
    if status != 201:
        raise RuntimeError(f"PUT /databases/{name}: {status} {body!r}")
    node.sql(TABLE, path=execute(name))
    return time.monotonic() - start


def names(count: int) -> list[str]:
    return [f"d{i}" for i in range(count)]


@contextmanager
def new_cluster(stand: Stand, size: int, *flags: str) -> Iterator[Cluster]:
    cluster = Cluster(stand.binary, stand.new_folder(), size, *flags)
    try:
        yield cluster
    finally:
        cluster.remove()


def run_seconds(cluster: Cluster) -> float:
    """More precise than Cluster.cpu_seconds(), which counts clock ticks. No thread may end between two calls."""
    total = 0
    for node in cluster.nodes:
        assert node.process
        tasks = f"/proc/{node.process.pid}/task"
        for task in os.listdir(tasks):
            with open(f"{tasks}/{task}/schedstat") as file:
                total += int(file.read().split()[0])
    return total / 1e9


def idle_costs(cluster: Cluster) -> list[float]:
    """Per node: percent of a core, MB, threads and descriptors."""
    time.sleep(3)  # a group counts as idle after a second, and the coordinator hurries for two
    before = run_seconds(cluster)
    time.sleep(IDLE_SECONDS)
    totals = [
        (run_seconds(cluster) - before) * 100 / IDLE_SECONDS,
        sum(node.memory_mb() for node in cluster.nodes),
        sum(node.threads() for node in cluster.nodes),
        sum(len(node.descriptors()) for node in cluster.nodes),
    ]
    return [total / len(cluster.nodes) for total in totals]


def writes(node: Node, name: str) -> bool:
    status, body = node.ask("POST", execute(name), json.dumps([INSERT]))
    return status == 200 and b'"error"' not in body


def failover(cluster: Cluster, databases: list[str]) -> float:
    """Kills the leader of main, which also leads a third of the databases."""
    start = time.monotonic()
    cluster.leader.stop(signal.SIGKILL)
    for name in databases:
        while not writes(cluster.follower, name):
            if time.monotonic() > start + 60:
                raise RuntimeError(f"{name} accepts no write")
    return time.monotonic() - start


def sixty_four(stand: Stand) -> Outcome:
    with new_cluster(stand, 3) as cluster:
        empty = idle_costs(cluster)
        creations = [create(cluster.follower, name) for name in names(64)]
        cpu, memory, threads, descriptors = ((a - b) / 64 for a, b in zip(idle_costs(cluster), empty, strict=True))
        beside = {
            "ms for the slowest": max(creations) * 1000,
            "% of a core when idle": cpu,
            "MB": memory,
            "threads": threads,
            "descriptors": descriptors,
            "s until all accept writes after a kill": failover(cluster, names(64)),
        }
        return Outcome(statistics.median(creations) * 1000, "ms", beside=beside)


def beside_long_write(stand: Stand) -> Outcome:
    with new_cluster(stand, 3, "-write-timeout", "30s") as cluster:
        for name in ("busy", "other"):
            create(cluster.leader, name)
        long = threading.Thread(target=cluster.leader.ask, args=("POST", execute("busy"), json.dumps([ENDLESS])))
        long.start()
        latencies = []
        while long.is_alive():
            start = time.monotonic()
            cluster.leader.sql(INSERT, path=execute("other"))
            latencies.append((time.monotonic() - start) * 1000)
        return Outcome(max(latencies), "ms", p50_ms=statistics.median(latencies), beside={"s": sum(latencies) / 1000})


def spread(count: int) -> Row:
    def measure(stand: Stand) -> Outcome:
        with new_cluster(stand, 3) as cluster:
            for name in names(count):
                create(cluster.leader, name)
            load = wrk(*(request(execute(name), INSERT) for name in names(count)))
            return measured(load, cluster, cluster.leader, 64, stand.seconds)

    does = f"three nodes: INSERTs spread over {count} databases"
    return Row(f"databases-{count}@64", does, "databases", measure, beside="databases-1@64" if count > 1 else None)


def rows_held(node: Node, entries: list[dict[str, Any]]) -> int:
    own = [entry["name"] for entry in entries if os.path.isdir(f"{node.folder}/databases/{entry['id']}")]
    counts = [node.sql("SELECT count(*) FROM t", path=f"/d/{name}/db/query?level=none") for name in own]
    return sum(count[0]["values"][0][0] for count in counts)


def placed(stand: Stand) -> Outcome:
    with new_cluster(stand, 6) as cluster:
        for name in names(12):
            create(cluster.leader, name, replicas=3)
        load = wrk(*(request(execute(name), INSERT) for name in names(12)))
        outcome = measured(load, cluster, cluster.leader, 64, stand.seconds)
        cluster.settle()
        listed = json.loads(cluster.leader.ask("GET", "/databases")[1])["databases"]
        entries = [entry for entry in listed if entry["name"] != "main"]
        held = [rows_held(node, entries) for node in cluster.nodes]
        led = [sum(e["leader"] == os.path.basename(node.folder) for e in entries) for node in cluster.nodes]
        outcome.beside = {
            "of the rows on the fullest node": max(held) * 3 / sum(held),
            "on the emptiest": min(held) * 3 / sum(held),
            "leaders on one node at most": max(led),
        }
        return outcome


DATABASES = [
    Row("databases-64", "three nodes: create until the first write; costs of each; failover", "databases", sixty_four),
    Row("databases-long-write", "slowest write beside one of 30 s in another database", "databases", beside_long_write),
    *(spread(count) for count in (1, 4, 16)),
    Row("databases-placed@64", "six nodes: INSERTs into 12 databases of 3 replicas", "databases", placed),
]

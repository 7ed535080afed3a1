"""The group `scale`: a schema of 500 tables, and a database that exceeds the file cache, beside PostgreSQL."""

import contextlib
import functools
import importlib
import os
import random
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import statements_python
from application_cluster import ApplicationCluster
from load import WARMUP_SECONDS, Outcome, measured, wrk
from postgres import Postgres
from rows import READ, Row, request
from servers import Cluster
from stand import Stand

GROUP = "scale"

TABLES, FEW, MANY = 500, 12, 120
COLUMNS = ", ".join(f"column_{c} varchar(50) NOT NULL DEFAULT ''" for c in range(10))
SCHEMA = [
    "CREATE TABLE users(id integer PRIMARY KEY, points integer)",
    "INSERT INTO users VALUES " + ", ".join(f"({user}, 0)" for user in range(MANY)),
    *(f"CREATE TABLE t{t}(owner integer REFERENCES users, {COLUMNS})" for t in range(TABLES)),
    *(f"CREATE INDEX t{t}_{column} ON t{t}({column})" for t in range(TABLES) for column in ("owner", "column_0")),
]

MEMORY_MIB, VALUE = 128, "x" * 980
ROWS = 4 * (MEMORY_MIB << 20) // 1024  # in both systems, a row takes 1 KiB
READERS = 32


@functools.cache
def postgres_with_schema(stand: Stand) -> Postgres:
    postgres = stand.postgres(tls=True, settings=f"max_connections = {MANY + 10}\n")
    for first in range(0, len(SCHEMA), 100):
        postgres.sql(";".join(SCHEMA[first : first + 100]))
    postgres.settle()
    return postgres


@functools.cache
def cluster_with_schema(stand: Stand) -> ApplicationCluster:
    cluster = ApplicationCluster(stand.binary, stand.new_folder())
    stand.clients.callback(cluster.stop)
    cluster.start()
    cluster.leader.sql(*SCHEMA, path="/db/execute?transaction")
    cluster.settle()
    return cluster


def bursts(driver: str, url: str, cpu_seconds: Callable[[], float], seconds: int) -> Outcome:
    """One thread opens FEW or MANY transactions, and then commits them. The first bursts are a warm-up."""
    sys.path += [folder for folder in statements_python.module_path() if folder not in sys.path]
    mark = "%s" if driver == "psycopg" else "?"

    def points() -> int:
        (total,) = clients[0].execute("SELECT sum(points) FROM users").fetchone()
        clients[0].commit()
        return int(total)

    def run(count: int) -> tuple[float, float]:
        """The time and the servers' CPU time of MANY transactions."""
        begun, cpu = time.monotonic(), cpu_seconds()
        for _ in range(MANY // count):
            for user, client in enumerate(clients[:count]):
                client.execute(f"UPDATE users SET points = points + 1 WHERE id = {mark}", (user,))
                client.execute(f"INSERT INTO t{user % FEW}(owner) VALUES({mark})", (user,))
            for client in clients[:count]:
                client.commit()
        return time.monotonic() - begun, cpu_seconds() - cpu

    with contextlib.ExitStack() as stack:
        connect = importlib.import_module(driver).connect
        clients: list[Any] = [stack.enter_context(contextlib.closing(connect(url))) for _ in range(MANY)]
        before = points()
        rounds = [(run(FEW), run(MANY)) for _ in range(1 + 3 * seconds)]
        if (added := points() - before) != 2 * MANY * len(rounds):
            raise RuntimeError(f"{driver}: {len(rounds)} rounds have added {added} points")
    few_cpu = sum(few[1] for few, _ in rounds[1:])
    elapsed, cpu = (sum(many[i] for _, many in rounds[1:]) for i in (0, 1))
    count = MANY * (len(rounds) - 1)
    return Outcome(count / elapsed, cpu_us=1e6 * cpu / count, beside={f"times the CPU with {FEW} open": cpu / few_cpu})


def bursts_on_postgres(stand: Stand) -> Outcome:
    postgres = postgres_with_schema(stand)
    outcome = bursts("psycopg", postgres.url(), postgres.cpu_seconds, stand.seconds)
    postgres.settle()
    return outcome


def bursts_on_cluster(stand: Stand, mode: str) -> Outcome:
    cluster = cluster_with_schema(stand)
    return bursts("rqlitepp", cluster.go_url(transaction_mode=mode), cluster.cpu_seconds, stand.seconds)


@contextlib.contextmanager
def cached_only(path: str, mib: int) -> Iterator[None]:
    """Loads the start of the file into the file cache, and evicts the rest ten times a second.

    For keys that are uniformly distributed, this gives the hit rate of a memory limit, and needs no privileges.
    """

    def evict() -> None:
        while True:
            os.posix_fadvise(file.fileno(), mib << 20, 0, os.POSIX_FADV_DONTNEED)
            if done.wait(0.1):
                return

    done, evicting = threading.Event(), threading.Thread(target=evict)
    with open(path, "rb") as file:
        if (size := os.path.getsize(path)) < ROWS * len(VALUE):
            raise RuntimeError(f"{path} has only {size} bytes")
        for _ in range(mib):
            file.read(1 << 20)
        evicting.start()
        try:
            yield
        finally:
            done.set()
            evicting.join()


@functools.cache
def postgres_with_rows(stand: Stand) -> Postgres:
    postgres = stand.postgres(alone=True, settings=f"shared_buffers = {MEMORY_MIB // 4}MB\n")
    rows = f"SELECT i, '{VALUE}' FROM generate_series(1, {ROWS}) i"
    postgres.sql(f"CREATE TABLE t(id integer PRIMARY KEY, v text); INSERT INTO t {rows}")
    postgres.sql("VACUUM")
    postgres.sql("CHECKPOINT")  # dirty pages cannot be evicted
    return postgres


@functools.cache
def node_with_rows(stand: Stand) -> Cluster:
    cluster = Cluster(stand.binary, stand.new_folder(), 1, "-memory-limit", f"{MEMORY_MIB}MiB")
    stand.clients.callback(cluster.stop)
    rows = f"WITH s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT {ROWS // 64}) SELECT ? FROM s"
    cluster.leader.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)")
    for _ in range(64):
        cluster.leader.sql([f"INSERT INTO t(v) {rows}", VALUE])
    cluster.leader.ask("POST", "/snapshot")  # empties the WAL
    cluster.settle()
    return cluster


def uncached_on_postgres(stand: Stand) -> Outcome:
    postgres = postgres_with_rows(stand)
    table = os.path.join(postgres.folder, "primary", postgres.sql("SELECT pg_relation_filepath('t')")[0])
    with cached_only(table, MEMORY_MIB * 3 // 4):  # the rest is shared_buffers
        script = f"\\set id random(1, {ROWS})\n{READ.replace('?', ':id')};\n"
        return postgres.pgbench(script, READERS, stand.seconds)[0]


def uncached_on_node(stand: Stand) -> Outcome:
    cluster = node_with_rows(stand)
    load = wrk(*(request("/db/query", [READ, key]) for key in random.sample(range(1, ROWS + 1), 50_000)))
    with cached_only(os.path.join(cluster.leader.folder, "db.sqlite"), MEMORY_MIB):
        load(cluster.leader, READERS, WARMUP_SECONDS)
        return measured(load, cluster, cluster.leader, READERS, stand.seconds)


BURSTS = f"{MANY} open transactions with {TABLES} tables"
UNCACHED = f"point read of four times the memory, {READERS} clients"
SCALE = [
    Row(f"pg-schema@{MANY}", f"PostgreSQL: {BURSTS}", GROUP, bursts_on_postgres, baseline=True, disk_gb=0.3),
    *(
        Row(name, f"{BURSTS}, `{mode}`", GROUP, functools.partial(bursts_on_cluster, mode=mode), f"pg-schema@{MANY}")
        for name, mode in ((f"schema@{MANY}", "read_committed"), (f"schema-concurrent@{MANY}", "concurrent"))
    ),
    Row(f"pg-uncached@{READERS}", f"PostgreSQL: {UNCACHED}", GROUP, uncached_on_postgres, baseline=True, disk_gb=1.3),
    Row(f"uncached@{READERS}", UNCACHED, GROUP, uncached_on_node, f"pg-uncached@{READERS}", disk_gb=0.7),
]

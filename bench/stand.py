"""Where rows are measured: the nodes of one program, started when a row first needs them, and the bases of each run."""

import json
import os
import subprocess
import time
from contextlib import ExitStack

from application_cluster import ApplicationCluster
from load import Load, Outcome, measured, wrk
from postgres import Postgres
from servers import BIN, Cluster, Node

KINDS: dict[str, tuple[int, list[str]]] = {
    "one": (1, []),
    "capture": (1, ["-watch"]),
    "three": (3, []),
    "compared": (3, []),
    "paths": (3, []),
    "spread": (3, []),
    "secure": (3, []),
    "statements": (1, ["-fk"]),
    "statements-secure": (1, ["-fk"]),
}
BARE = wrk(("/readyz?noleader", ""))  # the HTTP server with next to nothing behind it


class Stand:
    def __init__(self, binary: str, folder: str, seconds: int, warehouses: int = 1, shrink: int = 1) -> None:
        self.binary, self.folder, self.seconds = binary, folder, seconds
        self.warehouses, self.shrink = warehouses, shrink  # the scale of TPC-C
        os.makedirs(folder)
        self.clusters: dict[str, Cluster] = {}
        self.bare: dict[tuple[Node, int], tuple[float, float]] = {}
        self.number = 0
        self._applications: dict[bool, ApplicationCluster] = {}  # by whether it enforces foreign keys
        self._postgres: dict[tuple[bool, bool, str], Postgres] = {}  # by the arguments of postgres()
        self.clients = ExitStack()  # programs that run for more than one row; they end before the servers

    def new_folder(self) -> str:
        self.number += 1
        return os.path.join(self.folder, str(self.number))

    def cluster(self, kind: str) -> Cluster:
        if kind not in self.clusters:
            size, flags = KINDS[kind]
            secure = kind.endswith("secure")
            made = self.clusters[kind] = Cluster(self.binary, self.new_folder(), size, *flags, secure=secure)
            made.leader.sql(
                "CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)",
                "WITH r(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM r LIMIT 1000) "
                "INSERT INTO t(v) SELECT 'hello world' FROM r",
            )
        return self.clusters[kind]

    def application(self, foreign_keys: bool = True) -> ApplicationCluster:
        if foreign_keys not in self._applications:
            flags = [] if foreign_keys else ["-fk=false"]
            self._applications[foreign_keys] = ApplicationCluster(self.binary, self.new_folder(), *flags)
            self._applications[foreign_keys].start()
            self._applications[foreign_keys].leader.sql(f"PRAGMA foreign_keys={foreign_keys:d}")
        return self._applications[foreign_keys]

    def admit_other_users(self) -> None:
        """PostgreSQL may run as another user."""
        for folder in (os.path.dirname(self.folder), self.folder):
            os.chmod(folder, 0o711)

    def postgres(self, tls: bool = False, alone: bool = False, settings: str = "") -> Postgres:
        if (key := (tls, alone, settings)) not in self._postgres:
            self.admit_other_users()
            self._postgres[key] = Postgres(self.new_folder(), *key)
            self._postgres[key].start()
        return self._postgres[key]

    def bare_rate(self, node: Node, connections: int) -> float:
        """Of a handler that does nothing, on that node, at most ten seconds ago."""
        at, rate = self.bare.get((node, connections), (0.0, 0.0))
        if time.monotonic() - at > 10:
            rate = BARE(node, connections, 1).value
            self.bare[node, connections] = time.monotonic(), rate
        return rate

    def load(
        self, load: Load, kind: str, connections: int, at_follower: bool = False, seconds: int | None = None
    ) -> Outcome:
        cluster = self.cluster(kind)
        node = cluster.follower if at_follower else cluster.leader
        bare = self.bare_rate(node, min(connections, 64))
        outcome = measured(load, cluster, node, connections, seconds or self.seconds)
        outcome.beside["of the bare handler"] = outcome.value / bare
        return outcome

    def stop(self) -> None:
        self.clients.close()
        for postgres in self._postgres.values():
            postgres.stop()
        for cluster in (*self.clusters.values(), *self._applications.values()):
            cluster.stop()


def sqlite_rates(folder: str) -> dict[str, float]:
    """What plain SQLite does a second, by the names of bench/raw_sqlite.cc."""
    done = subprocess.run(
        [os.path.join(BIN, "raw_sqlite"), os.path.join(folder, "raw.db")], capture_output=True, check=True
    )
    rates: dict[str, float] = json.loads(done.stdout)
    return rates


def sync_ms(folder: str) -> float:
    """The median of fdatasync behind 4 KiB."""
    done = subprocess.run(
        [os.path.join(BIN, "fsync_probe"), os.path.join(folder, "probe"), "500"], capture_output=True, check=True
    )
    return float(done.stdout.split()[0]) / 1000

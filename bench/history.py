"""Rows about point-in-time recovery: what archiving costs, how fast a replay is, and the memory of both."""

import json
import os
import socket
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from large import CHUNK, watch_memory
from load import Load, Outcome, wrk
from rows import INSERT, Row, hundred, insert, request
from servers import Cluster
from stand import Stand

PAIRS = 6
TABLE = "CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)"


def write_config(folder: str, hung_port: int | None = None) -> str:
    """Archives into a directory, or to an S3 endpoint that never responds."""
    config: dict[str, object] = {"type": "file", "sub": {"dir": folder + ".archive"}}
    if hung_port:
        keys = {"access_key_id": "key", "secret_access_key": "secret", "region": "us-east-1"}
        place = {"endpoint": f"http://127.0.0.1:{hung_port}", "force_path_style": True, "bucket": "b", "path": "p"}
        config = {"type": "s3", "sub": keys | place}
    with open(folder + ".json", "w") as file:
        json.dump(config, file)
    return file.name


@contextmanager
def running(cluster: Cluster) -> Iterator[Cluster]:
    try:
        cluster.leader.sql(TABLE)
        yield cluster
    finally:
        cluster.remove()
        subprocess.run(["rm", "-rf", cluster.folder + ".archive"], check=True)


def archiving(stand: Stand, size: int, hung_port: int | None = None) -> Cluster:
    folder = stand.new_folder()
    return Cluster(stand.binary, folder, size, "-history", write_config(folder, hung_port))


def sync(cluster: Cluster) -> None:
    status, body = cluster.leader.ask("POST", "/db/history/sync?timeout=1h", seconds=3600)
    if status != 200:
        raise RuntimeError(f"/db/history/sync: {status} {body!r}")


def cost(connections: int, hung: bool = False) -> Callable[[Stand], Outcome]:
    """Alternates between two clusters of three nodes, because the machine drifts by more than archiving costs."""

    def measure(stand: Stand) -> Outcome:
        with (
            socket.create_server(("127.0.0.1", 0)) as silent,
            running(Cluster(stand.binary, stand.new_folder(), 3)) as plain,
            running(archiving(stand, 3, silent.getsockname()[1] if hung else None)) as archived,
        ):
            rates: dict[Cluster, list[float]] = {plain: [], archived: []}
            for pair in range(PAIRS):
                for cluster in (plain, archived) if pair % 2 else (archived, plain):
                    rates[cluster].append(insert(cluster.leader, connections, stand.seconds).value)
                    cluster.settle()
            ratio = statistics.median(a / b for a, b in zip(rates[archived], rates[plain], strict=True))
            return Outcome(statistics.median(rates[archived]), "/s", beside={"of the same without -history": ratio})

    return measure


def restore(stand: Stand, cluster: Cluster) -> tuple[float, float]:
    """Restores the latest state, and returns the seconds and the peak resident memory in MB."""
    output = cluster.folder + "/restored.sqlite"
    command = [stand.binary, "history", "restore", "-config", cluster.folder + ".json", "-at", "latest", "-o", output]
    start = time.monotonic()
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
    assert process.stderr
    errors = process.stderr.read()
    _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        raise RuntimeError(f"history restore: {errors[-500:]!r}")
    return time.monotonic() - start, usage.ru_maxrss / 1024


def replay(load: Load, connections: int) -> Callable[[Stand], Outcome]:
    def measure(stand: Stand) -> Outcome:
        seconds = 5 * stand.seconds
        with running(archiving(stand, 3)) as cluster:
            sync(cluster)
            rate = load(cluster.leader, connections, seconds).value
            sync(cluster)
            cluster.settle()
            took, _ = restore(stand, cluster)
            return Outcome(rate * seconds / took, "/s", beside={"times the cluster's rate": seconds / took})

    return measure


def memory(megabytes: int) -> Callable[[Stand], Outcome]:
    """The peak of a restore, and what the upload of the first base adds to a node."""

    def measure(stand: Stand) -> Outcome:
        with running(Cluster(stand.binary, stand.new_folder())) as cluster:
            node = cluster.leader
            node.sql("CREATE TABLE big(id INTEGER PRIMARY KEY, v)")
            for _ in range(megabytes // 32):
                node.sql(CHUNK)
            node.stop()
            node.flags = ("-history", write_config(cluster.folder))
            node.start()
            start = time.monotonic()
            with watch_memory(node) as peak:
                sync(cluster)
            uploaded = time.monotonic() - start
            node.sql(INSERT, CHUNK)
            sync(cluster)
            took, resident = restore(stand, cluster)
            beside = {"MB more in the node": peak.extra_mb, "s for the base": uploaded, "s for the restore": took}
            return Outcome(resident, "MB", beside=beside)

    return measure


HISTORY = [
    Row("history@1", "three nodes with `-history`: INSERT, 1 connection", "history", cost(1)),
    Row("history@64", "three nodes with `-history`: INSERT", "history", cost(64)),
    Row("history-hung@64", "the same while the store does not respond", "history", cost(64, hung=True)),
    Row("replay@1", "replay of INSERTs from 1 connection", "history", replay(insert, 1)),
    Row("replay@64", "replay of INSERTs from 64 connections", "history", replay(insert, 64)),
    Row(
        "replay100@16",
        "replay of 100 INSERTs per request",
        "history",
        replay(wrk(request("/db/execute", *hundred)), 16),
    ),
    Row("history-memory-1gb", "memory of a restore of 1 GB", "large", memory(1024), disk_gb=3.5),
    Row("history-memory-10gb", "memory of a restore of 10 GB", "huge", memory(10240), disk_gb=33),
]

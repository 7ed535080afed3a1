#!/usr/bin/env python3
"""Three nodes under a load of everything at once: reads, writes, transactions, queued writes, backups, listeners, large
requests. Memory must stay flat, and no descriptor, thread or file may be left behind. Exit code 1: something grew.
"""

import argparse
import http.client
import os
import shutil
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

import soak_driver
from application_cluster import ApplicationCluster
from load import Load, rqbench
from rows import INSERT, READ, insert, mixed, queued, reads, text_of, tx, tx_read
from run import progress
from servers import BIN, Cluster, Node

ROUND = 5  # seconds
KEPT = 200_000  # rows


@dataclass(frozen=True)
class Sample:
    memory_mb: float
    descriptors: int
    threads: int
    disk_mb: float

    @classmethod
    def of(cls, node: Node) -> "Sample":
        used = 0
        for parent, folders, names in os.walk(node.folder):
            if "journal" in folders:  # grows to its limit of 1 GiB, which takes longer than a short run
                folders.remove("journal")
            for name in names:
                with suppress(FileNotFoundError):  # removed meanwhile
                    used += os.path.getsize(os.path.join(parent, name))
        return cls(node.memory_mb(), sum(opened(node).values()), node.threads(), used / 1e6)


def is_of_log(path: str) -> bool:
    """Log and journal have a file for each part, open while they keep it: as many as the limits of their sizes let."""
    return os.path.basename(os.path.dirname(path)) in ("raft", "journal")


def is_late(path: str) -> bool:
    """A node creates these permanent files when it first needs them. The activity record has one for each hour."""
    folder, name = os.path.split(path)
    return name in ("retractions", "token-uses") or os.path.basename(folder) == "activity"


def files(node: Node) -> set[str]:
    found = {os.path.join(parent, name) for parent, _, names in os.walk(node.folder) for name in names}
    return {os.path.relpath(path, node.folder) for path in found if not is_of_log(path) and not is_late(path)}


def opened(node: Node) -> Counter[str]:
    """What its descriptors are, by kind or path."""
    found: Counter[str] = Counter()
    for descriptor in node.descriptors():
        with suppress(FileNotFoundError):
            target = os.readlink(descriptor)
            if not is_of_log(target):
                found[target.split(":")[0]] += 1
    return found


def listen(node: Node) -> None:
    """To the changes of a round, then gone without a word."""
    connection = http.client.HTTPConnection("127.0.0.1", node.http, timeout=60)
    connection.request("GET", "/db/changes")
    answer, end = connection.getresponse(), time.monotonic() + ROUND
    while time.monotonic() < end and answer.read1(65536):
        pass
    connection.close()


def large(node: Node) -> None:
    node.sql(*[INSERT] * 20_000)
    node.sql(["SELECT length(?)", "x" * 10_000_000], path="/db/query")
    node.sql("DELETE FROM t WHERE id BETWEEN 1001 AND (SELECT max(id) FROM t) - %d" % KEPT)


def back_up(node: Node) -> None:
    for path in ("/db/backup", "/db/backup?fmt=sql"):
        if node.ask("GET", path)[0] != 200:
            raise RuntimeError(path)


def loads(cluster: Cluster) -> list[Callable[[], object]]:
    leader, follower = cluster.leader, cluster.follower
    leader.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)", *[INSERT] * 1000)

    def under(load: Load, node: Node, connections: int) -> Callable[[], object]:
        return lambda: load(node, connections, ROUND)

    return [
        under(mixed(lambda i: [READ, i]), leader, 16),
        under(mixed(text_of), follower, 4),
        under(reads("linearizable"), follower, 4),
        under(insert, follower, 200),
        under(queued, leader, 2),
        under(rqbench(*tx), leader, 2),
        under(rqbench(*tx_read), follower, 2),
        lambda: listen(follower),
        lambda: back_up(follower),
        lambda: large(leader),
    ]


def repeated(work: Callable[[], object], over: threading.Event, failures: list[str]) -> None:
    """Once at least."""
    while True:
        try:
            work()
        except (OSError, RuntimeError, http.client.HTTPException) as failure:
            failures.append(str(failure))
            over.set()
        if over.is_set():
            return


def at_work(works: list[Callable[[], object]], over: threading.Event, failures: list[str]) -> Callable[[], None]:
    """Starts all loads; what is returned waits for their end."""
    threads = [threading.Thread(target=repeated, args=(work, over, failures)) for work in works]
    for thread in threads:
        thread.start()

    def finished() -> None:
        for thread in threads:
            thread.join()

    return finished


def grown(samples: list[Sample]) -> list[str]:
    """What never gets as low in the last quarter as in the second one, when caches were full: peaks come and go."""
    quarter = len(samples) // 4
    found = []
    for name, room in (("memory_mb", 10), ("descriptors", 20), ("threads", 2), ("disk_mb", 300)):
        then = min(getattr(sample, name) for sample in samples[quarter : 2 * quarter])
        now = min(getattr(sample, name) for sample in samples[-quarter:])
        if now > then * 1.1 + room:
            found.append("%s: at least %.0f, then %.0f" % (name, then, now))
    return found


def left_behind(node: Node, open_before: Counter[str], files_before: set[str]) -> list[str]:
    deadline = time.monotonic() + 30
    while True:
        more, more_open = files(node) - files_before, opened(node) - open_before
        found = ["files: " + ", ".join(sorted(more))] if more else []
        if more_open.total() > 10:
            found.append("descriptors: %s" % dict(more_open))
        if not found or time.monotonic() > deadline:
            return found
        time.sleep(0.5)


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev soak", description=__doc__)
    parser.add_argument("minutes", nargs="?", type=float, default=60)
    parser.add_argument("--dir", help="where the databases are while it runs")
    parser.add_argument(
        "--driver",
        type=float,
        metavar="RATE",
        help="run this load instead: RATE transactions and single statements per second, through the Python driver, "
        "on a cluster from `rqlited init`",
    )
    options = parser.parse_args()
    folder = tempfile.mkdtemp(prefix="rq-soak-", dir=options.dir)
    binary = os.environ.get("RQLITED", os.path.join(BIN, "rqlited"))
    data = os.path.join(folder, "cluster")
    cluster = ApplicationCluster(binary, data) if options.driver else Cluster(binary, data, 3, "-watch")
    problems: list[str] = []
    try:
        if isinstance(cluster, ApplicationCluster):
            cluster.start()
            works = soak_driver.loads(cluster, options.driver, ROUND)
        else:
            works = loads(cluster)
        over = threading.Event()
        over.set()
        at_work(works, over, problems)()  # once, so that pools and caches are filled
        time.sleep(ROUND)
        at_rest = [(Sample.of(node), opened(node), files(node)) for node in cluster.nodes]
        samples: list[list[Sample]] = [[] for _ in cluster.nodes]
        over.clear()
        finished = at_work(works, over, problems)
        end = time.monotonic() + options.minutes * 60
        while time.monotonic() < end and not over.wait(1):
            for of_node, node in zip(samples, cluster.nodes):
                of_node.append(Sample.of(node))
            told = "; ".join("%.1f MB, %d descriptors" % (s[-1].memory_mb, s[-1].descriptors) for s in samples)
            if len(samples[0]) % (1 if sys.stderr.isatty() else 60) == 0:
                progress("%.1f minutes left: %s" % ((end - time.monotonic()) / 60, told))
        over.set()
        finished()
        progress("")
        for node, of_node, (before, open_before, files_before) in zip(cluster.nodes, samples, at_rest):
            found = grown(of_node) + left_behind(node, open_before, files_before)
            problems += ["%s: %s" % (os.path.basename(node.folder), what) for what in found]
            print("%s: at rest %s" % (os.path.basename(node.folder), before))
            print("    half way %s\n    at the end %s" % (of_node[len(of_node) // 2], of_node[-1]))
    finally:
        cluster.stop()
        shutil.rmtree(folder, ignore_errors=True)
    print("\n".join(problems) or "nothing grew, nothing was left behind")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())

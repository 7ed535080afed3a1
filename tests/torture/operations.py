#!/usr/bin/env python3
"""An operator who does whatever the product calls safe, while copies are damaged and resources run out.

usage: operations.py [--minutes N | --faults a,b] [--seed S]

Each step injects one fault. During it the operator stops, wipes, replaces or removes nodes, and asks only
/readyz?stop before each. These must hold:
- No acknowledged row is lost, and no node exits by itself.
- The fault appears as a finding, and so does the cause of any write that fails for 10 s.
- After the fault the findings clear without help, so that the cluster has none.
"""

from __future__ import annotations

import argparse
import collections
import contextlib
import functools
import itertools
import os
import random
import shutil
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../cluster"))
import databases_harness as databases
import health_harness as health
from databases_harness import NETWORK, PATIENCE, Scoped
from disk_test import Mounts
from harness import SHORT_TIMEOUTS, Cluster, Node, Skip, wait_for

NAMES = ("main", "x", "y")
DISK_MIB, DESCRIPTORS = 96, 512
OUTAGE_SECONDS = 10
LIMITED = ("prlimit", f"--nofile={DESCRIPTORS}")
# What explains an outage after the operator has taken a node away.
OF_OPERATIONS = {"no_quorum", "no_leader"}
COUNT_TO = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {}) "


class Probe(threading.Thread):
    """Inserts unique numbers into one database, through all nodes in turn."""

    def __init__(self, test: Test, name: str) -> None:
        super().__init__(daemon=True)
        self.test, self.database = test, name
        self.acknowledged: set[int] = set()
        self.failing_since: float | None = None
        self.last_error = ""

    def run(self) -> None:
        for value in itertools.count():
            if self.test.ended.wait(0.03):
                return
            nodes, began = list(self.test.nodes), time.monotonic()
            try:
                statement = ["INSERT INTO t VALUES(?)", value]
                Scoped(nodes[value % len(nodes)], self.database).execute(statement, timeout=2)
                self.acknowledged.add(value)
                self.failing_since = None
            except (*NETWORK, ValueError) as error:
                self.failing_since, self.last_error = self.failing_since or began, str(error)

    def verify(self) -> None:
        acknowledged = set(self.acknowledged)
        stored = [row[0] for row in databases.rows(self.test.nodes[0], self.database, "SELECT v FROM t")]
        assert len(stored) == len(set(stored)), f"{self.database} has a row twice"
        assert acknowledged <= set(stored), f"{self.database} has lost {sorted(acknowledged - set(stored))[:10]}"


class Test:
    def __init__(self, cluster: Cluster, mounts: Mounts, seed: int) -> None:
        self.cluster, self.mounts, self.random = cluster, mounts, random.Random(seed)
        self.nodes = list(cluster.nodes)  # the members
        self.busy: set[Node] = set()  # that the fault has made unresponsive
        self.causes: set[str] = set()  # of the current fault
        self.probes = [Probe(self, name) for name in NAMES]
        self.ended = threading.Event()
        self.counts: collections.Counter[str] = collections.Counter()
        self.violations: list[str] = []

    def start(self, node: Node) -> None:
        node.start([other.raft_addr for other in self.nodes if other is not node], prefix=LIMITED)

    def set_up(self) -> None:
        self.nodes[0].start(prefix=LIMITED).wait_ready()
        for node in self.nodes[1:]:
            self.start(node)
            node.wait_ready()
        tables = (databases.TABLE, "CREATE TABLE bulk(v)")
        self.nodes[0].execute(*tables)
        databases.create(self.nodes[0], "x", *tables)
        databases.create(self.nodes[0], "y", *tables, replicas=3)
        health.wait_healthy(self.nodes)
        for thread in (*self.probes, threading.Thread(target=self.watch, daemon=True)):
            thread.start()

    def responsive(self) -> list[Node]:
        return [node for node in self.nodes if node not in self.busy and node.alive()]

    def watch(self) -> None:
        while not self.ended.wait(1):
            for probe in self.probes:
                since, causes = probe.failing_since, self.causes | OF_OPERATIONS
                if since is None or time.monotonic() - since < OUTAGE_SECONDS:
                    continue
                found = []
                for node in self.responsive():
                    with contextlib.suppress(*NETWORK, ValueError):
                        found += health.findings(node)
                named = any(
                    one["code"] in causes and one.get("database", probe.database) == probe.database for one in found
                )
                self.counts["explained outages (s)"] += named
                if not named and not self.ended.wait(3) and probe.failing_since == since:  # or it has just ended
                    self.violations.append(f"no finding explains {probe.database}: {probe.last_error}; {found}")

    def expect(self, code: str, **fields: str) -> None:
        self.causes.add(code)
        health.wait_finding(self.responsive()[0], code, **fields)

    # ---- the operator

    def take_safe_node(self) -> Node | None:
        node, end = self.random.choice(self.responsive()), time.monotonic() + 4
        while not health.may_stop(node):
            if self.ended.wait(0.1) or time.monotonic() > end:
                self.counts["refused"] += 1
                return None
        return node

    def add_node(self) -> None:
        node = Node(self.cluster.base, f"n{len(self.cluster.nodes) + 1}", self.cluster.nodes[0].args)
        health.give_disk(self.mounts, node, DISK_MIB)
        self.cluster.nodes.append(node)
        self.start(node)
        self.nodes.append(node)

    def remove(self, node: Node) -> bool:
        others = [other for other in self.responsive() if other is not node]
        with contextlib.suppress(*NETWORK):
            return bool(self.random.choice(others).request("DELETE", "/remove", {"id": node.id}, PATIENCE)[0] == 200)
        return False

    def destroy(self, node: Node) -> None:
        node.kill()
        shutil.rmtree(node.dir)

    def restart(self, node: Node) -> None:
        node.stop(seconds=PATIENCE)
        self.start(node)

    def wipe(self, node: Node) -> None:
        self.destroy(node)
        self.start(node)

    def replace(self, node: Node) -> None:
        self.destroy(node)
        if not self.remove(node):
            self.start(node)
            return
        self.nodes.remove(node)
        health.free_disk(node)
        self.add_node()

    def operate(self) -> None:
        for _ in range(self.random.randint(1, 3)):
            operation = self.random.choice([self.restart, self.wipe, self.wipe, self.replace])
            if node := self.take_safe_node():
                self.log(f"  {operation.__name__} {node.id}")
                self.counts[operation.__name__] += 1
                operation(node)

    def shrink(self) -> None:
        """Adds a node, and removes a running one as soon as that is allowed."""
        self.add_node()
        self.nodes[-1].wait_ready(PATIENCE)
        node = self.random.choice(self.nodes)
        wait_for(lambda: self.remove(node), f"the removal of {node.id}", 2 * PATIENCE, 0.5)
        self.nodes.remove(node)
        self.destroy(node)
        self.counts["remove"] += 1

    # ---- faults

    @contextlib.contextmanager
    def removal(self) -> Iterator[None]:
        self.shrink()
        yield

    @contextlib.contextmanager
    def damaged_copy(self) -> Iterator[None]:
        if node := self.take_safe_node():
            node.kill()
            health.damage_log(node, self.random.choice(NAMES[1:]))
            self.start(node)
        yield

    @contextlib.contextmanager
    def frozen_node(self) -> Iterator[None]:
        node = self.random.choice(self.nodes)
        self.busy.add(node)
        node.freeze()
        self.expect("unreachable", node=node.id)
        yield
        node.process.send_signal(signal.SIGCONT)

    @contextlib.contextmanager
    def filled_disks(self) -> Iterator[None]:
        filled = self.random.sample(self.nodes, self.random.randint(1, 3))
        self.causes.add("disk_full")
        for node in filled:
            health.fill_disk(node)
        self.expect("disk_full", node=filled[0].id)
        yield
        self.ended.wait(self.random.choice([0, OUTAGE_SECONDS + 2]))
        for node in filled:
            health.free_disk(node)

    @contextlib.contextmanager
    def too_much_data(self) -> Iterator[None]:
        name, rows = self.random.choice(NAMES), self.random.choice([300, 3000, 200_000])
        insert = COUNT_TO.format(rows) + "INSERT INTO bulk SELECT zeroblob(900) FROM n"
        self.causes |= {"disk_full", "disk_low"}

        def fails_for_space() -> bool:
            try:
                Scoped(self.nodes[0], name).execute(insert)
            except ValueError as error:
                return "database or disk is full" in str(error)
            return False

        wait_for(fails_for_space, "SQLITE_FULL", 2 * PATIENCE, 0)
        yield
        for sql in ("DELETE FROM bulk", "VACUUM"):
            databases.eventually(functools.partial(Scoped(self.nodes[0], name).execute, sql), sql)

    @contextlib.contextmanager
    def many_connections(self) -> Iterator[None]:
        node = self.random.choice(self.nodes)
        with health.idle_connections(node, DESCRIPTORS + 100):
            self.expect("descriptors", node=node.id)
            yield

    @contextlib.contextmanager
    def large_requests(self) -> Iterator[None]:
        done = threading.Event()

        def ask(node: Node) -> None:
            while not done.wait(0.5):
                with contextlib.suppress(*NETWORK, ValueError):
                    node.rows(COUNT_TO.format(400) + "SELECT length(group_concat(zeroblob(1000000))) FROM n", "none")

        node = self.random.choice(self.nodes)
        for _ in range(4):
            threading.Thread(target=ask, args=(node,), daemon=True).start()
        self.expect("memory", node=node.id)
        yield
        done.set()

    @contextlib.contextmanager
    def endless_write(self) -> Iterator[None]:
        name = self.random.choice(NAMES)
        with contextlib.suppress(*NETWORK, ValueError):
            Scoped(self.nodes[0], name).execute(health.ENDLESS, timeout=1)
        self.expect("blocked", database=name)
        yield

        def cancel() -> bool:
            database = Scoped(self.random.choice(self.nodes), name)
            for write in database.json("GET", "/activity")["statements"]:
                if "RECURSIVE" in write["sql"]:
                    return bool(database.request("POST", "/activity/cancel", {"id": write["id"]})[0] == 200)
            return False

        wait_for(cancel, "the cancel", PATIENCE, 0.2)

    def faults(self) -> dict[str, Callable[[], AbstractContextManager[None]]]:
        return {
            fault.__name__: fault
            for fault in (
                self.removal,
                self.damaged_copy,
                self.frozen_node,
                self.filled_disks,
                self.too_much_data,
                self.many_connections,
                self.large_requests,
                self.endless_write,
            )
        }

    def step(self, name: str) -> None:
        self.log(name)
        self.counts[name] += 1
        with self.faults()[name]():
            self.operate()
        self.busy.clear()
        health.wait_healthy(self.nodes)
        for probe in self.probes:
            wait_for(lambda probe=probe: probe.failing_since is None, f"a write to {probe.database}")
            probe.verify()
        self.causes = set()
        assert not self.violations, self.violations[0]

    @staticmethod
    def log(text: str) -> None:
        print(time.strftime("%H:%M:%S"), text, flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30))
    parser.add_argument("--faults", help="run these once, in this order, instead of random ones")
    options = parser.parse_args()
    print("seed", options.seed, flush=True)
    end = time.monotonic() + 60 * options.minutes
    flags = [*SHORT_TIMEOUTS, "-memory-limit", "256MiB", "-join-attempts", "300", "-join-interval", "500ms"]
    with health.on_small_disks(3, DISK_MIB, flags) as (cluster, mounts):
        test = Test(cluster, mounts, options.seed)
        test.set_up()
        try:
            for name in options.faults.split(",") if options.faults else ():
                test.step(name)
            while not options.faults and time.monotonic() < end:
                test.step(test.random.choice(sorted(test.faults())))
        finally:
            test.ended.set()
            print(dict(test.counts), sum(len(probe.acknowledged) for probe in test.probes), "rows acknowledged")
    print(f"operations: {sum(test.counts[name] for name in test.faults())} passed, 0 failed")
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Skip as reason:
        print("skipped:", reason)

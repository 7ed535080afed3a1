#!/usr/bin/env python3
"""Empty or stale nodes never win over data.

Each seed builds a cluster, lets some nodes fall behind, and then wipes, rolls back or loses random nodes. It recovers
the rest with a peers file, starting them in random order and restarting some with the same file. After every step,
whoever serves a read must return all rows of the newest node in the file, and every write acknowledged since. In the
end all nodes must be ready. A second disaster with the same file follows.

usage: recovery_random_test.py [--seed FIRST] [--seeds COUNT]
"""

import argparse
import contextlib
import http.client
import json
import os
import random
import shutil
import subprocess
import sys
import time
import traceback

from harness import BINARY, SHORT_TIMEOUTS, Cluster, assert_equal_databases, free_port, wait_for

# The grace period outlasts the test: nodes that were rolled back cannot be told from a quorum that is intact.
FLAGS = ["-join-attempts", "2000", "-join-interval", "300ms"]
UNAVAILABLE = (OSError, ValueError, http.client.HTTPException)


class Scenario:
    def __init__(self, rng, cluster):
        self.rng, self.cluster = rng, cluster
        self.required = set()  # rows that every read must return
        self.written = 0
        self.members = list(cluster.nodes)  # in the peers file
        self.discovers = rng.random() < 0.5  # nodes keep their bootstrap flags, as with the Helm chart
        self.survivor = None  # its data directory is left as it is
        self.steps = []

    def note(self, text):
        self.steps.append(text)

    def write(self, node, timeout=30):
        self.written += 1
        node.execute(f"INSERT INTO t VALUES({self.written})", timeout=timeout)
        self.required.add(self.written)

    def write_some(self):
        for _ in range(self.rng.randint(1, 4)):
            wait_for(lambda: self.write(self.cluster.leader()) or True, "a write")
        if self.rng.random() < 0.3:
            self.note("compact")
            self.cluster.leader().request("POST", "/snapshot?trailing_logs=1")
        self.cluster.settle()

    def check(self):
        for node in self.cluster.live():
            try:
                response = node.json("POST", "/db/query?level=linearizable&timeout=1s", ["SELECT v FROM t"], 5)
            except UNAVAILABLE:
                continue
            if "error" in response:
                continue
            result = response["results"][0]
            missing = self.required - {row[0] for row in result.get("values", [])}
            assert not missing, f"data lost: {node.id} serves without the rows {sorted(missing)}: {result}"
            with contextlib.suppress(*UNAVAILABLE):
                self.write(node, timeout=5)

    def watch(self, seconds):
        """Gives the nodes that are up the time to do something wrong."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.check()
            time.sleep(0.1)

    def age(self):
        """Writes while nodes fall behind. Returns the rows of each node's directory, and of a copy taken earlier."""
        nodes = self.members
        rows, copied = {}, {}
        self.write_some()
        for node in self.rng.sample(nodes, len(nodes) - 1):
            node.kill()
            shutil.rmtree(node.dir + ".copy", ignore_errors=True)
            shutil.copytree(node.dir, node.dir + ".copy")
            copied[node] = set(self.required)
            node.start().wait_ready()
        for node in self.rng.sample(nodes, self.rng.randint(0, (len(nodes) - 1) // 2)):
            self.write_some()
            self.note(f"{node.id} falls behind")
            node.kill()
            rows[node] = set(self.required)
        self.write_some()
        return {node: rows.get(node, set(self.required)) for node in nodes}, copied

    def disaster(self, same_file):
        rows, copied = self.age()
        survivor = self.survivor = self.rng.choice(self.cluster.live() if self.rng.random() < 0.8 else self.members)
        keeps_running = survivor.alive() and len(self.members) > 1 and self.rng.random() < 0.5
        for node in self.members:
            if node is not survivor or not keeps_running:
                node.kill()
        if keeps_running:
            self.note(f"{survivor.id} keeps running")
            wait_for(lambda: not survivor.ready(), "the quorum to be lost")
        for node in [node for node in self.members if node is not survivor]:
            fate = self.rng.choice(["kept", "lost", *["wiped", "rolled back"] * 4])
            if fate == "wiped":
                shutil.rmtree(node.dir)
                rows[node] = set()
            elif fate == "rolled back" and node in copied:
                shutil.rmtree(node.dir)
                os.rename(node.dir + ".copy", node.dir)
                rows[node] = copied[node]
            elif fate == "lost" and not same_file:
                self.members.remove(node)
            else:
                fate = "kept"
            self.note(f"{node.id} is {fate}")
        self.required = max((rows[node] for node in self.members), key=len)
        if not same_file and not keeps_running and self.rng.random() < 0.2:
            self.note("new addresses")
            for node in self.members:
                node.http, node.raft = free_port(), free_port()

    def start_with_file(self, node, by_command=False):
        self.note(f"start {node.id}" + (" after rqlited recover" if by_command else ""))
        node.kill()
        os.makedirs(node.dir + "/raft", exist_ok=True)
        by_command = by_command and os.path.exists(node.dir + "/node.json")
        path = self.cluster.base + "/peers.json" if by_command else node.dir + "/raft/peers.json"
        with open(path, "w") as file:
            json.dump([{"id": member.id, "address": member.raft_addr} for member in self.members], file)
        if by_command:
            subprocess.run([BINARY, "recover", "-peers", path, node.dir], check=True, capture_output=True)
        if self.discovers:
            addresses = [member.raft_addr for member in self.members]
            node.start(join=addresses, extra=["-bootstrap-expect", str(len(addresses))])
        else:
            node.start()

    def all_ready(self):
        def ready():
            self.check()
            return all(node.ready() for node in self.members)

        wait_for(ready, "all nodes to be ready", 60, 0.1)
        self.check()

    def recover(self):
        by_command = self.rng.random() < 0.2
        order = self.rng.sample(self.members, len(self.members))
        if self.rng.random() < 0.7:  # the worst order
            order.sort(key=lambda node: node is self.survivor)
        for count, node in enumerate(order, 1):
            self.start_with_file(node, by_command)
            if count < len(order):
                self.watch(self.rng.choice([0, 0.2, 3, 3]) if count > len(order) // 2 else 0)
            if self.rng.random() < 0.3:
                self.watch(self.rng.random() * 0.3)
                self.start_with_file(self.rng.choice(order[:count]))
        self.all_ready()
        self.start_with_file(self.rng.choice(self.members))
        self.all_ready()

    def run(self):
        self.cluster.start().leader().execute("CREATE TABLE t(v)")
        self.disaster(same_file=False)
        self.recover()
        if len(self.members) > 2:
            self.disaster(same_file=True)
            self.recover()
        assert_equal_databases(self.cluster)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=2)
    arguments = parser.parse_args()
    failed = 0
    for seed in range(arguments.seed, arguments.seed + arguments.seeds):
        rng = random.Random(seed)
        scenario = Scenario(rng, Cluster(rng.choice([3, 3, 3, 5]), args=FLAGS + SHORT_TIMEOUTS))
        try:
            with scenario.cluster:
                scenario.run()
            print(f"ok   seed {seed}", flush=True)
        except Exception:  # noqa: BLE001: the other seeds still run
            failed += 1
            print(f"FAIL seed {seed}: {'; '.join(scenario.steps)}\n{traceback.format_exc()}", flush=True)
    print(f"recovery_random: {arguments.seeds - failed} passed, {failed} failed")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()

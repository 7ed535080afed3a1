#!/usr/bin/env python3
"""A stopped rqlite cluster of three is started with our binary on its old directories: it comes up as one cluster with
all acknowledged data, whatever happens on the way.

usage: upgrade_in_place_test.py [--rounds N] [--seed S] [name...]
"""
import contextlib
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import time

from crash_test import killer
from harness import SHORT_TIMEOUTS, Cluster, assert_equal_databases, require_tracing, run_tests, wait_for
from old_cluster import LAYOUTS, Logs

ROUNDS, SEED = 2, 1
CALLS = ["rename", "fsync", "fdatasync", "mkdir", "unlink", "pwrite64"]


class Old(Cluster):
    """Three nodes with directories of rqlite."""

    def __init__(self, rng, reigns=4, addresses=None):
        super().__init__(3, SHORT_TIMEOUTS)
        self.logs = Logs(rng, [node.id for node in self.nodes], reigns)
        members = addresses or {node.id: (node.raft_addr, True) for node in self.nodes}
        self.steps = {}
        for node in self.nodes:
            layout = rng.choice(sorted(LAYOUTS))
            self.steps[node.id] = LAYOUTS[layout]
            self.logs.write(node.id, node.dir, layout, members)

    def check(self, nodes, seconds=30):
        """One cluster of these, with all acknowledged data, that goes on."""
        for node in nodes:
            node.wait_ready(seconds)
        stored = {value for [value] in nodes[0].rows("SELECT v FROM w", level="linearizable")}
        missing = self.logs.acknowledged - stored
        assert not missing, "acknowledged rows are missing: %s" % missing
        [[people]] = nodes[0].rows("SELECT count(*) FROM people")
        assert people > 500, "of the snapshot %d rows are left" % people
        last = max(stored | {0}) + 1
        nodes[-1].execute("INSERT INTO w VALUES(%d)" % last)  # the same cluster for all of them
        for node in nodes:
            assert node.rows("SELECT max(v) FROM w", level="linearizable") == [[last]], node.id
        assert_equal_databases(self)


def upgrades(node):
    counters = node.json("GET", "/debug/vars")["snapshot"]
    return counters["upgrade_ok"], counters["upgrade_fail"]


@contextlib.contextmanager
def killed_somewhere(rng, node):
    """kill -9 at a random call that changes a file."""
    require_tracing()
    when = (rng.choice(CALLS), rng.randint(1, 12))
    tracer = subprocess.Popen(killer(when) + ["-p", str(node.process.pid)], stderr=subprocess.PIPE, text=True)
    try:
        tracer.stderr.readline()
        yield
    finally:
        tracer.kill()
        tracer.wait()
        tracer.stderr.close()


def test_three_old_directories_become_one_cluster():
    with Old(random.Random(SEED)) as cluster:
        begun = time.monotonic()
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.wait_ready()
        took = time.monotonic() - begun
        cluster.check(cluster.nodes)
        for node in cluster.nodes:
            assert upgrades(node) == (cluster.steps[node.id], 0), node.id
            assert os.path.exists(node.dir + "/pre-import/raft.db")
            wait_for(lambda n=node: "pre-import may be removed" in n.log(), "word about the old files")
        assert took < 10, "%.1f s" % took


def test_too_few_wait_and_say_for_whom():
    with Old(random.Random(SEED + 1)) as cluster:
        first, second, third = cluster.nodes
        first.start()
        word = "1 of 3 voters here (n1), waiting for n2 (%s: connection refused), n3 (%s: connection refused)"
        wait_for(lambda: word % (second.raft_addr, third.raft_addr) in first.log(), "the log to say it")
        status, text = first.request("GET", "/readyz")
        assert (status, text) == (503, "[+]node ok\n[+]leader does not exist"), text
        status, text = first.request("POST", "/db/query", ["SELECT 1"])
        assert "store not open" in text, text
        assert first.stop() == 0, first.log()
        first.start()
        second.start()
        cluster.check([first, second])
        third.start()  # a day late
        cluster.check(cluster.nodes)
        assert upgrades(third) == (cluster.steps["n3"], 0)
        third.wait_log("entering the new cluster through")


def dead(node):
    """Also when its tracer hasn't let go of it yet."""
    if not node.alive():
        return True
    with open("/proc/%d/stat" % node.process.pid, encoding="utf-8") as f:
        return f.read().rsplit(")", 1)[1].split()[0] in "ZX"


def name_the_rest(left):
    """As the logs say: those that are left, or only the one that has the new data already."""
    placed = [node for node in left if os.path.exists(node.dir + "/node.json")]
    peers = ", ".join('{"id": "%s", "address": "%s"}' % (node.id, node.raft_addr) for node in placed or left)
    for node in left:
        node.stop()
        if placed and node not in placed:
            shutil.rmtree(node.dir)
            node.start(join=[placed[0].raft_addr])
            continue
        os.makedirs(node.dir + "/raft", exist_ok=True)
        with open(node.dir + "/raft/peers.json", "w", encoding="utf-8") as f:
            f.write("[%s]" % peers)
        node.start()


def one_round(rng, lose_a_disk):
    with Old(rng, reigns=rng.randint(1, 7)) as cluster:
        left = list(cluster.nodes)
        with contextlib.ExitStack() as tracers:
            for node in rng.sample(left, 3):
                node.start()
                if rng.random() < 0.7:
                    tracers.enter_context(killed_somewhere(rng, node))
                if rng.random() < 0.3:
                    wait_for(
                        lambda n=node: n.ready() or "voters here" in n.log() or any(dead(x) for x in left if x.process),
                        "the node to wait",
                    )
            wait_for(lambda: any(dead(n) for n in left) or all(n.ready() for n in left), "an end")
        if lose_a_disk:
            lost = left.pop(rng.randrange(3))
            lost.kill()
            shutil.rmtree(lost.dir)

        def all_ready():
            for node in left:
                if not node.alive():  # not dead(): the main thread is also a zombie while another one calls exec
                    assert node.process.returncode == -signal.SIGKILL, node.id + " ended by itself"
                    node.start()
            return all(node.ready() for node in left)

        def way_out_is_named():
            return lose_a_disk and any("raft/peers.json" in node.log() for node in left)

        wait_for(lambda: all_ready() or way_out_is_named(), "all that are left ready", 60, pause=0.05)
        try:
            wait_for(all_ready, "all that are left ready", 12, pause=0.05)
        except AssertionError:
            if not lose_a_disk:
                raise
            # Safe, but the others can't decide: the operator does.
            name_the_rest(left)
        cluster.check(left)


def test_crashes_and_lost_disks():
    for number in range(ROUNDS):
        seed = SEED * 1000 + number
        try:
            one_round(random.Random(seed), lose_a_disk=number % 2 == 1)
        except Exception:
            print("with --seed %d --rounds %d" % (SEED, number + 1))
            raise


def main():
    global ROUNDS, SEED
    for name in ("--rounds", "--seed"):
        if name in sys.argv:
            at = sys.argv.index(name)
            value = int(sys.argv[at + 1])
            del sys.argv[at : at + 2]
            if name == "--seed":
                SEED = value
            else:
                ROUNDS = value
    run_tests("upgrade_in_place", globals())


if __name__ == "__main__":
    main()

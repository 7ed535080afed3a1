#!/usr/bin/env python3
"""Queued writes, each done once: nodes that take them send a batch again when they can't know what became of it.

usage: queue_test.py [--seed N] [--rounds N] [name...]     (RQLITED: the program)
"""
import os
import random
import sys
import threading

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "torture"))
import network  # noqa: E402
from harness import COMMIT_SEED, SHORT_TIMEOUTS, Cluster, run_tests, wait_for  # noqa: E402

SEED, ROUNDS = COMMIT_SEED, 6


def test_queued_writes_are_done_once():
    """The leader dies, or stands still until others lead, while batches are under way to it."""
    print("seed %d" % SEED)
    rng = random.Random(SEED)
    with Cluster(3, SHORT_TIMEOUTS) as c:
        c.start()
        c.nodes[0].execute("CREATE TABLE t(v)")
        queue, victims = c.nodes[0], c.nodes[1:]
        accepted, stopping = [], threading.Event()

        def write():
            value = 0
            while not stopping.wait(0.002):
                value += 1
                if queue.request("POST", "/db/execute?queue&noleader", [["INSERT INTO t VALUES(?)", value]])[0] == 200:
                    accepted.append(value)

        writer = threading.Thread(target=write, daemon=True)
        writer.start()
        for _ in range(ROUNDS):
            victim = rng.choice(victims)
            wait_for(
                lambda: c.leader() is victim or victim.request("POST", "/leader?wait", {"id": victim.id})[0] == 200,
                "a leader to lose",
            )
            before = len(accepted)
            wait_for(lambda: len(accepted) > before + 30, "batches under way")
            if rng.random() < 0.5:
                victim.kill()
                wait_for(lambda: queue.leader() not in ("", victim.id), "another leader")
                victim.start()
            else:
                victim.process.send_signal(19)
                wait_for(lambda: queue.leader() not in ("", victim.id), "another leader")
                victim.process.send_signal(18)
            victim.wait_ready()
        stopping.set()
        writer.join(30)
        assert queue.request("POST", "/db/execute?queue&wait", [])[0] == 200
        found = [row[0] for row in queue.rows("SELECT v FROM t ORDER BY v", "linearizable")]
        doubled = len(found) - len(set(found))
        assert doubled == 0, "%d of %d rows are there twice" % (doubled, len(found))
        assert found == accepted, (len(found), len(accepted), sorted(set(accepted) ^ set(found))[:5])
        print("queue: %d writes, each once" % len(found))


class Relayed(Cluster):
    """What one member sends to another can be cut off. `queue` is the member that takes the queued write."""

    def __init__(self):
        super().__init__(3, SHORT_TIMEOUTS)
        self.relays = network.Proxies()
        self.relays.attach_all(self.nodes)

    def __enter__(self):
        self.start()
        self.nodes[0].execute("CREATE TABLE t(v)")
        self.settle()
        return self

    def __exit__(self, *error):
        super().__exit__(*error)
        self.relays.close()

    def write(self, queue):
        self.queue, self.led = queue, queue.leader()
        assert queue.request("POST", "/db/execute?queue&noleader", ["INSERT INTO t VALUES(1)"])[0] == 200

    def check(self):
        """The node of the queue loses its leader, can't know what became of the write, and sends it again."""
        assert self.queue.rows("SELECT count(*) FROM t", "none") == [[0]]
        wait_for(lambda: self.queue.leader() != self.led, "the end of the call", 60)
        self.relays.blocked.clear()
        wait_for(lambda: self.queue.request("POST", "/db/execute?queue&wait", [])[0] == 200, "an empty queue")
        assert self.queue.rows("SELECT count(*) FROM t", "linearizable") == [[1]]


def wait_for_write(node):
    wait_for(lambda: node.rows("SELECT count(*) FROM t", "none") == [[1]], "the write at " + node.id)


def test_a_queued_write_whose_answer_is_lost():
    with Relayed() as c:
        leader, queue = c.leader(), c.followers()[0]
        c.relays.cut(leader, queue)
        c.write(queue)
        wait_for_write(leader)
        c.check()


def test_a_queued_write_whose_leader_dies_before_it_answers():
    with Relayed() as c:
        leader, (queue, other) = c.leader(), c.followers()
        c.relays.cut(leader, queue)
        c.write(queue)
        wait_for_write(other)
        leader.kill()
        c.check()


def test_a_queued_write_whose_node_leads_no_more():
    """The others have the entry; what they say to the leader is lost, and one of them leads on with it."""
    with Relayed() as c:
        queue, others = c.leader(), c.followers()
        for other in others:
            c.relays.cut(other, queue)
        c.write(queue)
        for other in others:
            wait_for_write(other)
        c.check()


if __name__ == "__main__":
    while len(sys.argv) > 2 and sys.argv[1] in ("--seed", "--rounds"):
        if sys.argv[1] == "--seed":
            SEED = int(sys.argv[2])
        else:
            ROUNDS = int(sys.argv[2])
        del sys.argv[1:3]
    run_tests("queue", globals())

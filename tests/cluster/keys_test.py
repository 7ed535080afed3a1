#!/usr/bin/env python3
"""Writes that are done once, however often they are sent: Idempotency-Key.

usage: keys_test.py [--seed N] [--rounds N] [name...]     (RQLITED: the program)
"""
import http.client
import json
import random
import sqlite3
import sys
import tempfile
import threading
import uuid

from harness import COMMIT_SEED, SHORT_TIMEOUTS, Cluster, Node, assert_equal_databases, run_tests, wait_for

SEED, ROUNDS = COMMIT_SEED, 6


def send(node, key, *statements, path="/db/execute?raft_index", timeout=30):
    return node.request("POST", path, list(statements), timeout, {"Idempotency-Key": key})


def test_the_same_answer_everywhere():
    """On any node, behind restarts, by a member that has its state from an image, in backups and restores."""
    insert = ["INSERT INTO t(v) VALUES(?) RETURNING id, v", "a"]
    with Cluster(3, args=["-raft-snap-int", "100ms"]) as c:
        c.start()
        c.nodes[0].execute("CREATE TABLE t(id INTEGER PRIMARY KEY, v)")
        first = send(c.nodes[1], '"k 1"', insert)
        assert first[0] == 200 and '"values":[[1,"a"]]' in first[1], first
        failed = send(c.nodes[0], "k2", "INSERT INTO later VALUES(1)")

        def same(nodes):
            for node in nodes:
                assert send(node, '"k 1"', insert) == first, node.id
                assert send(node, "k2", "INSERT INTO later VALUES(1)") == failed, node.id
                assert node.rows("SELECT count(*) FROM t", "linearizable") == [[1]]

        same(c.nodes)
        c.nodes[0].execute("CREATE TABLE later(v)")
        status, text = send(c.nodes[2], '"k 1"', "DELETE FROM t")
        assert (status, text) == (422, "the Idempotency-Key was used for another request\n"), (status, text)
        for bad in ("", '"', "a b", '"a", "b"', "x" * 256):
            assert send(c.nodes[0], bad, insert)[0] == 400, bad
        assert send(c.nodes[0], "k3", insert, path="/db/execute?queue")[0] == 400
        for node in c.nodes:
            node.kill()
        for node in c.nodes:
            node.start()
        for node in c.nodes:
            node.wait_ready()
        same(c.nodes)

        # One that has nothing but an image leads.
        c.outgrow_log()
        leader = c.leader()
        wiped = c.followers()[0]
        assert leader.request("DELETE", "/remove", {"id": wiped.id})[0] == 200
        wiped.kill()
        new = Node(c.base, "new")
        c.nodes.append(new)
        c.nodes.remove(wiped)
        new.start(join=[leader.raft_addr]).wait_ready()
        wait_for(lambda: leader.request("POST", "/leader?wait", {"id": "new"})[0] == 200, "its turn")
        wait_for(lambda: c.leader() is new, "it to lead")
        same([new, leader])
        assert_equal_databases(c)

        image = get(new, "/db/backup")
        assert b"sqlite_rq_once" not in get(new, "/db/backup?fmt=sql")
    with tempfile.NamedTemporaryFile() as file:
        file.write(image)
        file.flush()
        with sqlite3.connect(file.name) as db:
            assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    with Cluster(1) as c:
        c.start()
        assert c.nodes[0].request("POST", "/db/load", image)[0] == 200
        # Its index would be one of the other cluster.
        again = json.loads(send(c.nodes[0], '"k 1"', insert)[1])
        assert again["results"] == json.loads(first[1])["results"], again
        assert again["raft_index"] <= c.nodes[0].applied(), again
        assert c.nodes[0].rows("SELECT count(*) FROM t") == [[1]]
        assert send(c.nodes[0], "k4", insert)[0] == 200


def get(node, path):
    connection = http.client.HTTPConnection(node.host, node.http, timeout=30)
    try:
        connection.request("GET", path)
        return connection.getresponse().read()
    finally:
        connection.close()


class Repeating(threading.Thread):
    """Inserts numbers, each with a key of its own, and sends each again at random, through any node, whether it was
    answered or not."""

    def __init__(self, cluster, number, seed):
        super().__init__(daemon=True)
        self.cluster, self.number, self.random = cluster, number, random.Random(seed)
        self.stopping, self.sent, self.answers, self.wrong = False, {}, {}, []

    def run(self):
        value = self.number * 1_000_000
        while not self.stopping:
            value += 1
            self.sent[value] = str(uuid.UUID(int=self.random.getrandbits(128)))
            self.once(value)
            while self.random.random() < 0.5:
                self.once(self.random.choice(list(self.sent)[-20:]))

    def once(self, value):
        node = self.random.choice(self.cluster.nodes)
        try:
            patience = self.random.choice((0.05, 5))
            status, text = send(node, self.sent[value], ["INSERT INTO t(v) VALUES(?)", value], timeout=patience)
        except (OSError, http.client.HTTPException):
            return False
        if status != 200 or "error" in json.loads(text):
            return False
        if self.answers.setdefault(value, text) != text:
            self.wrong.append((value, self.answers[value], text))
        return True


def test_repeated_writes_while_nodes_die():
    print("seed %d" % SEED)
    rng = random.Random(SEED)
    with Cluster(3, args=[*SHORT_TIMEOUTS, "-raft-snap-int", "200ms"]) as c:
        c.start()
        c.nodes[0].execute("CREATE TABLE t(id INTEGER PRIMARY KEY, v)")
        clients = [Repeating(c, i, rng.random()) for i in range(4)]
        for client in clients:
            client.start()
        for _ in range(ROUNDS):
            before = sum(len(client.answers) for client in clients)
            if rng.random() < 0.2:  # the power is gone
                victims = rng.sample(c.nodes, 3)
            else:
                victims = [c.leader() if rng.random() < 0.7 else rng.choice(c.nodes)]
            for victim in victims:
                victim.kill()
            if len(victims) == 1:
                wait_for(lambda: sum(len(client.answers) for client in clients) > before + 20, "writes that go on", 60)
            for victim in victims:
                victim.start()
            for victim in victims:
                victim.wait_ready()
        for client in clients:
            client.stopping = True
        for client in clients:
            client.join(60)
            assert not client.wrong, client.wrong[:3]
        # Whatever became of it: sent once more it is there, once.
        for client in clients:
            for value in set(client.sent) - set(client.answers):
                wait_for(lambda: client.once(value), "the last word about %d" % value, 60)
        wanted = sorted(value for client in clients for value in client.sent)
        found = [row[0] for row in c.leader().rows("SELECT v FROM t ORDER BY v", "linearizable")]
        assert found == wanted, (len(found), len(wanted), sorted(set(wanted) ^ set(found))[:5])
        assert_equal_databases(c)
        print("keys: %d writes, each once" % len(wanted))


if __name__ == "__main__":
    while len(sys.argv) > 2 and sys.argv[1] in ("--seed", "--rounds"):
        if sys.argv[1] == "--seed":
            SEED = int(sys.argv[2])
        else:
            ROUNDS = int(sys.argv[2])
        del sys.argv[1:3]
    run_tests("keys", globals())

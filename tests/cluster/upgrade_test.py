#!/usr/bin/env python3
"""A cluster goes from one engine to another, node by node, under load: rqlited_next has another fingerprint than
rqlited, and writes other bytes.

It ends equal, nobody is quarantined, nothing is refused, and GET /db/proof says which nodes aren't compared and which
entries nobody has compared.
"""
import contextlib
import http.client
import json
import os
import random
import shutil
import threading
import time
import urllib.request

import harness
import libsql_test
from harness import Cluster, Writers, assert_equal_databases, wait_for

NEXT = os.path.abspath(os.environ.get("RQLITED_NEXT", harness.BINARY + "_next"))
TABLES = ["CREATE TABLE t(id INTEGER PRIMARY KEY, v INTEGER, r DEFAULT (random()), at DEFAULT CURRENT_TIMESTAMP)"]


def proof(cluster):
    """GET /db/proof with the nodes by their id; ValueError while there is no leader."""
    seen = cluster.any().json("GET", "/db/proof")
    assert "alarm" not in seen, seen
    seen["nodes"] = {n["id"]: n for n in seen["nodes"]}
    for n in seen["nodes"].values():
        assert n["state"] not in ("divergent", "quarantined"), seen
    return seen


def states(cluster, **wanted):
    """Waits until the nodes have these states; the proof that says so."""

    def reached():
        seen = proof(cluster)
        return seen if {i: n["state"] for i, n in seen["nodes"].items()} == wanted else None

    return wait_for(reached, "states %s" % wanted, 60, 0.05)


def exchange(cluster, node, binary, writers):
    """Another binary for the node, while clients write through the others."""
    others = [n for n in cluster.nodes if n is not node]
    with writers.lock:
        writers.nodes = lambda: others
    wait_for(lambda: node not in list(writers.targets.values()), "the writers to leave " + node.id)
    assert node.stop() == 0
    node.binary = binary
    node.start().wait_ready()
    writers.nodes = cluster.live
    flowing(writers)


def flowing(writers, count=50):
    before = len(writers.acknowledged)
    wait_for(lambda: len(writers.acknowledged) >= before + count, "writes that flow", 60)


def nobody_was_quarantined(cluster):
    for node in cluster.nodes:
        assert not [name for name in os.listdir(node.dir) if name.startswith("quarantine")], node.id
        assert "differ" not in node.log(), node.log()[-2000:]


def scrubbed(cluster):
    begun = cluster.leader().json("POST", "/db/proof?scrub")
    wait_for(lambda: proof(cluster)["agreed_scrub_index"] >= begun["scrub"]["index"], "an agreed scrub", 60)


def test_step_back_images_and_wiped_disks_between_two_engines():
    """What operators do half-way: go back, replace a disk, and nodes that were away take images of the other engine's
    database."""
    with Cluster(3, args=["-raft-snap-int", "100ms"]) as c:
        c.start()
        c.nodes[0].execute(*TABLES)
        n1, n2, n3 = c.nodes
        with Writers(c.live) as writers:
            flowing(writers)
            exchange(c, n3, NEXT, writers)
            states(c, n1="ok", n2="ok", n3="unknown")
            # Wiped: it comes back by the log or an image of the old engine.
            writers.nodes = lambda: [n1, n2]
            n3.kill()
            shutil.rmtree(n3.dir)
            for node in (n1, n2):
                wait_for(
                    lambda n=node: n.request("POST", "/snapshot?trailing_logs=1")[0] == 200, "a cut log of " + node.id
                )
            n3.start(join=[n1.raft_addr, n2.raft_addr]).wait_ready()
            assert "installed" in n3.log() or n3.applied() > 1
            states(c, n1="ok", n2="ok", n3="unknown")
            # The new engine leads, and feeds an old one.
            wait_for(lambda: n1.request("POST", "/leader?wait", {"id": "n3"})[0] == 200, "the new engine to lead")
            writers.nodes = lambda: [n1, n3]
            n2.kill()
            flowing(writers)
            for node in (n1, n3):
                wait_for(
                    lambda n=node: n.request("POST", "/snapshot?trailing_logs=1")[0] == 200, "a cut log of " + node.id
                )
            n2.start().wait_ready()
            writers.nodes = c.live
            flowing(writers)
            # Back to the old one: all are alike again, and the chain begins anew.
            exchange(c, n3, harness.BINARY, writers)
            back = states(c, n1="ok", n2="ok", n3="ok")
            assert back["nodes"]["n3"]["gap"]["until"] is not None, back
        writers.check(c.leader().rows("SELECT v FROM t", "strong"))
        scrubbed(c)
        assert_equal_databases(c)
        nobody_was_quarantined(c)
        print("step back: %d writes acknowledged" % len(writers.acknowledged))


class Counter(threading.Thread):
    """A libSQL client that reads a number and writes the next one, each time in a transaction of its own. Whatever an
    answer was lost on, it asks what became of its COMMIT."""

    def __init__(self, nodes, seed):
        super().__init__(daemon=True)
        self.nodes, self.random, self.committed, self.ending = nodes, random.Random(seed), 0, threading.Event()
        self.start()

    def run(self):
        while not self.ending.is_set():
            stream = libsql_test.Stream()
            try:
                node = self.random.choice(self.nodes())
                (n,) = stream.rows(node, "SELECT n FROM counter") if self.begin(stream, node) else [None]
                if n and self.well(stream.ask(node, libsql_test.execute("UPDATE counter SET n=%d" % (int(n[0]) + 1)))):
                    self.committed += self.commit(stream)
            except (AssertionError, OSError, http.client.HTTPException, ValueError):
                with contextlib.suppress(Exception):  # else it is open until its time is over
                    stream.ask(self.random.choice(self.nodes()), {"type": "close"})

    def well(self, answer):
        return all(result["type"] == "ok" for result in answer["results"])

    def begin(self, stream, node):
        return self.well(stream.ask(node, libsql_test.execute("BEGIN IMMEDIATE")))

    def commit(self, stream):
        question = {"baton": stream.baton, "requests": [libsql_test.execute("COMMIT"), {"type": "close"}]}
        while True:
            with contextlib.suppress(OSError, http.client.HTTPException):
                answer, text = libsql_test.send(self.random.choice(self.nodes()), "/v2/pipeline", question)
                if answer.status in (200, 400):
                    return answer.status == 200 and self.well(json.loads(text))
            time.sleep(0.02)


def test_libsql_clients_go_on_while_nodes_are_exchanged():
    with Cluster(3) as c:
        c.start()
        c.nodes[0].execute("CREATE TABLE counter(n INTEGER)", "INSERT INTO counter VALUES(0)")
        clients = [Counter(c.live, seed) for seed in range(3)]
        counted = lambda: sum(client.committed for client in clients)  # noqa: E731
        for node in [None, *c.nodes]:
            if node:
                assert node.stop() == 0
                node.binary = NEXT
                node.start().wait_ready()
            before = counted()
            wait_for(lambda at=before: counted() > at + 20, "transactions that are committed", 60)
        for client in clients:
            client.ending.set()
            client.join(60)
        assert c.leader().rows("SELECT n FROM counter", "strong") == [[counted()]]
        states(c, n1="ok", n2="ok", n3="ok")
        assert_equal_databases(c)
        print("libSQL clients: %d transactions" % counted())


def open_old(cluster, release, power_cut):
    """Its directory as it was left; or with what SQLite's WAL held lost to a power cut: the log's entries do what they
    did then."""
    node = cluster.unpack(release)
    if power_cut:
        os.truncate(os.path.join(node.dir, "db.sqlite-wal"), 32)
    return node.start().wait_ready()


def test_a_directory_with_a_journal_and_keys():
    """What was written once stays so, and listeners go on where they were."""
    for power_cut in (False, True):
        with Cluster(1, args=["-watch"]) as c:
            node = open_old(c, "d9b6523", power_cut)
            again = ["INSERT INTO child(parent,r) VALUES(1, 7) RETURNING id, parent"]
            for key, status in (("second", 200), ("second", 200), ("first", 422)):
                answer = node.request("POST", "/db/request", again, headers={"Idempotency-Key": key})
                assert answer[0] == status, answer
            assert node.rows("SELECT id, parent, r FROM child ORDER BY id") == [[1, 1, 667327364137067586], [3, 1, 7]]
            assert node.rows("SELECT k, v FROM w ORDER BY k") == [["n", 40], ["queued", 1]]
            assert node.rows("PRAGMA integrity_check") == [["ok"]]
            wait_for(lambda: proof(c)["apply_rules"] > 3, "the rules of this version")
            node.execute("INSERT INTO parent(name) VALUES('new')")
            names = []
            changes = "http://%s:%d/db/changes?tables=parent&fmt=json&since=0" % (node.host, node.http)
            with urllib.request.urlopen(changes, timeout=30) as lines:
                while "new" not in names:
                    change = json.loads(next(lines))
                    assert "reset" not in change, change
                    names += [event["after"]["name"] for event in change["events"] if "after" in event]
            assert names == ["a", "b", "new"], names


def test_a_directory_under_the_fifth_rules():
    """Statements that failed there fail again when the log is replayed, and succeed once the rules are raised."""
    for power_cut in (False, True):
        with Cluster(1) as c:
            node = open_old(c, "983d5cf", power_cut)
            assert node.rows("SELECT id, v FROM t") == [[1, "first"], [2, "libsql"], [3, "2"]]
            assert node.rows("SELECT sql FROM sqlite_schema WHERE name='t'") == [
                ["CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)"]
            ]
            assert node.rows("SELECT count(*) FROM f_segdir") == [[2]]
            wait_for(lambda: proof(c)["apply_rules"] > 5, "the rules of this version")
            node.execute("INSERT INTO t(v) SELECT uuid4() WHERE 'a' REGEXP 'a'")


def test_a_directory_of_feature_version_14():
    """In its log, a temporary table is still refused, and ALTER COLUMN still checks every row."""
    script = ["CREATE TEMP TABLE s AS SELECT 'new'; INSERT INTO t SELECT * FROM s; DROP TABLE s"]
    for power_cut in (False, True):
        with Cluster(1) as c:
            node = open_old(c, "dd34114", power_cut)
            wait_for(lambda: proof(c)["apply_rules"] > 14, "the current feature version")
            assert "not supported" in node.request("POST", "/db/execute", script, headers={"Idempotency-Key": "k"})[1]
            assert node.rows("SELECT v, type FROM t, pragma_table_info('t')") == [["", "varchar(5)"]]
            node.execute(*script, "ALTER TABLE t ALTER COLUMN v TO v varchar(9)")
            assert node.rows("SELECT v FROM t") == [[""], ["new"]]


def test_a_directory_of_feature_version_17():
    """In its log, a large entry is not held, and a transaction keeps the statistics of a rolled-back ANALYZE."""
    for power_cut in (False, True):
        with Cluster(1) as c:
            node = open_old(c, "dea3e30", power_cut)
            wait_for(lambda: proof(c)["apply_rules"] > 17, "the current feature version")
            assert node.rows("SELECT v FROM shown") == [[15], [2 << 20]]
            assert node.rows("SELECT job FROM child") == [[1]]


def test_a_directory_of_feature_version_18():
    """In its log, a write fails because there is no unicode_lower()."""
    for power_cut in (False, True):
        with Cluster(1) as c:
            node = open_old(c, "45b4154", power_cut)
            wait_for(lambda: proof(c)["apply_rules"] > 18, "the current feature version")
            node.execute("INSERT INTO t VALUES(unicode_lower('NEW'))")
            assert node.rows("SELECT v FROM t") == [[2 << 20], ["last"], ["new"]]


def test_a_directory_of_feature_version_19():
    """In its log, PRAGMA row_locks is unknown, and so neither fails its transaction nor has an effect."""
    for power_cut in (False, True):
        with Cluster(1) as c:
            node = open_old(c, "23b9bbb", power_cut)
            wait_for(lambda: proof(c)["apply_rules"] > 19, "the current feature version")
            assert node.rows("SELECT v FROM t") == [["old"]] and node.rows("PRAGMA row_locks") == [[0]]
            node.execute("PRAGMA row_locks=ON")
            assert node.rows("PRAGMA row_locks") == [[1]]


def test_a_directory_of_feature_version_20():
    """Its stored response is kept until it is erased."""
    write = ("POST", "/db/request", ["INSERT INTO t VALUES('old') RETURNING v"], 30, {"Idempotency-Key": "k"})
    for power_cut in (False, True):
        with Cluster(1) as c:
            node = open_old(c, "7035038", power_cut)
            wait_for(lambda: proof(c)["apply_rules"] > 20, "the current feature version")
            assert '[["old"]]' in node.request(*write)[1]
            node.json("POST", "/db/erase/responses")
            assert "was erased" in node.request(*write)[1] and node.rows("SELECT v FROM t") == [["old"]]


def test_a_directory_of_feature_version_12():
    """In its log, the idempotency record of a transaction still has no rowid."""
    for power_cut in (False, True):
        with Cluster(1) as c:
            node = open_old(c, "3272e05", power_cut)
            wait_for(lambda: proof(c)["apply_rules"] > 12, "the current feature version")
            node.execute("INSERT INTO t(v) VALUES('new')", "COMMIT", query="?tx=concurrent")
            assert node.rows("SELECT * FROM t") == [[41, "other"], [42, "own"], [43, "new"]]
            assert node.rows("SELECT hex(substr(requests, 1, 1)) FROM sqlite_rq_once") == [["01"], ["04"]]  # the kinds


def test_a_directory_of_feature_version_9():
    """In its log, a table rebuild still succeeds and deletes the child rows."""
    for power_cut in (False, True):
        with Cluster(1) as c:
            node = open_old(c, "06370e3", power_cut)
            wait_for(lambda: proof(c)["apply_rules"] > 9, "the current feature version")
            assert node.rows("SELECT name FROM sqlite_schema ORDER BY name") == [["pets"], ["users"]]
            assert node.rows("SELECT age, (SELECT count(*) FROM pets) FROM users") == [[30, 0]]


def test_a_directory_of_feature_version_8():
    """In its log, a VACUUM among other statements still fails, and so ends its SQL string."""
    script = ["INSERT INTO t VALUES('before'); VACUUM; INSERT INTO t VALUES('after')"]
    for power_cut in (False, True):
        with Cluster(1) as c:
            node = open_old(c, "32b65cf", power_cut)
            wait_for(lambda: proof(c)["apply_rules"] > 8, "the current feature version")
            assert "cannot VACUUM" in node.request("POST", "/db/execute", script, headers={"Idempotency-Key": "k"})[1]
            assert node.rows("SELECT rowid, v FROM t") == [[1, "kept"], [2, "before"]]
            node.execute(*script)


def test_a_directory_of_feature_version_7():
    """Replay applies its batch of transactions and its max_page_count. Databases can be created after the upgrade."""
    for power_cut in (False, True):
        with Cluster(1) as c:
            node = open_old(c, "7f73701", power_cut)
            assert node.rows("SELECT id, v FROM t ORDER BY id") == [
                [1, 2073610618612789063],
                [2, 7097890147479751459],
                [3, 8046224466886682649],
                [5, "fits"],
            ]
            wait_for(lambda: proof(c)["apply_rules"] > 7, "the current feature version")
            full = node.json("POST", "/db/execute", ["INSERT INTO t VALUES(4, zeroblob(200000))"])
            assert full["results"] == [{"error": "database or disk is full"}]
            wait_for(lambda: node.request("PUT", "/databases/shop")[0] in (200, 201), "a named database")


def test_a_directory_of_feature_version_6():
    """Replay applies its interactive transactions, and BEGIN CONCURRENT in its log remains a syntax error."""
    for power_cut in (False, True):
        with Cluster(1) as c:
            node = open_old(c, "6efa11e", power_cut)
            assert node.rows("SELECT id, v FROM t ORDER BY id") == [
                [1, "deferred"],
                [3, 1438791190100806693],
                [4, "pragma"],
            ]
            assert node.rows("SELECT t FROM child") == [[1]]
            wait_for(lambda: proof(c)["apply_rules"] > 6, "the current feature version")
            node.execute("INSERT INTO t(v) VALUES('concurrent')", "COMMIT", query="?tx=concurrent")
            assert node.rows("SELECT id FROM t WHERE v = 'concurrent'") == [[5]]


def test_a_directory_under_the_second_rules():
    for power_cut in (False, True):
        with Cluster(1) as c:
            node = open_old(c, "0f7c120", power_cut)
            assert node.rows("SELECT id, parent, r FROM child ORDER BY id") == [
                [1, 1, 2708345651634945616],
                [3, 3, 7468121927029603045],
            ]
            assert node.rows("SELECT k, hex(v) FROM w ORDER BY k") == [["k", "00FF"], ["n", "3430"], ["queued", "31"]]
            assert node.rows("SELECT rowid FROM f WHERE f MATCH 'world'") == [[1]]
            assert node.rows("PRAGMA integrity_check") == [["ok"]]
            wait_for(lambda: proof(c)["apply_rules"] > 2, "the rules of this version")
            for _ in range(2):
                node.request("POST", "/db/execute", ["INSERT INTO f VALUES('once')"], headers={"Idempotency-Key": "a"})
            node.kill()
            node.start().wait_ready()
            assert node.rows("SELECT count(*) FROM f WHERE f MATCH 'once'") == [[1]]


def test_a_directory_of_the_first_release():
    for power_cut in (False, True):
        with Cluster(1) as c:
            node = open_old(c, "646ad61", power_cut)
            assert node.rows("SELECT group_concat(name) FROM parent") == [["a,b,c"]]
            assert node.rows("SELECT id, parent, r FROM child ORDER BY id") == [
                [1, 1, 827474555631925257],
                [2, 2, 2128994930316022875],
                [3, 1, 5422938042714697265],
                [4, 77, 1664655806795859963],
                [5, 88, 428421554462507919],
            ]
            assert node.rows("SELECT count(*), round(sum(half), 3) FROM m") == [[300, 30927.75]]
            assert node.rows("SELECT rowid FROM f WHERE f MATCH 'world'") == [[1]]
            assert node.rows("PRAGMA integrity_check") == [["ok"]]
            wait_for(lambda: proof(c)["apply_rules"] > 1, "the rules of this version")
            node.execute("INSERT INTO parent(name) VALUES('d')")
            node.kill()
            node.start().wait_ready()
            assert proof(c)["apply_rules"] > 1
            assert node.rows("SELECT group_concat(name) FROM parent") == [["a,b,c,d"]]


if __name__ == "__main__":
    harness.run_tests("upgrade", globals())

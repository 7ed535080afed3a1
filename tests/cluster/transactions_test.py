#!/usr/bin/env python3
"""Transactions that stay open over several requests (docs/develop/transactions.md), as programs use them.

usage: transactions_test.py [--seed S] [--seconds N] [name...]
"""

import argparse
import collections
import contextlib
import http.client
import json
import os
import random
import signal
import sys
import threading
import time

from harness import COMMIT_SEED, SHORT_TIMEOUTS, Cluster, assert_equal_databases, run_tests, wait_for
from secure_nodes import ADMIN, basic, folder, make, user, write_users

arguments = argparse.ArgumentParser()
arguments.add_argument("--seed", type=int, default=COMMIT_SEED)
arguments.add_argument("--seconds", type=float, default=12)


class Over(Exception):
    """The transaction is over, and nothing of it was done (409)."""


class Refused(Exception):
    """Nothing was done; what is open is open (503 ...)."""


class Transaction:
    """One transaction of a client; its requests may go to any node."""

    def __init__(self, node, opens="begin", *statements, path="/db/execute", headers=None):
        self.path, self.headers, self.ticket = path, headers or {}, opens
        self.first = self.run(node, *statements)

    def run(self, node, *statements, path=None, timeout=60, query=""):
        c = http.client.HTTPConnection(node.host, node.http, timeout=timeout)
        with contextlib.closing(c):
            target = "%s?tx=%s%s" % (path or self.path, self.ticket, query)
            c.request("POST", target, json.dumps(statements), {"Content-Type": "application/json", **self.headers})
            answer = c.getresponse()
            text = answer.read().decode()
        if answer.status == 409:
            self.ticket = None
            raise Over(text.strip())
        if answer.status != 200:
            raise Refused("%d %s" % (answer.status, text.strip()))
        self.open = answer.headers.get("X-Rqlite-Transaction")
        assert self.open in (None, self.ticket) or self.ticket in ("begin", "immediate", "readonly"), self.open
        if self.open:
            self.ticket = self.open
        body = json.loads(text)
        if "error" in body:
            raise Refused(body["error"])
        return body["results"]

    def rows(self, node, sql, *values):
        result = self.run(node, [sql, *values], path="/db/query")[0]
        if "error" in result:
            raise Refused(result["error"])
        return result.get("values", [])


def transactions_of(node):
    return node.status()["store"]["transactions"]


def one_node(*args):
    cluster = Cluster(1, args)
    cluster.start()
    return cluster


def test_by_hand():
    with one_node() as cluster:
        node = cluster.nodes[0]
        node.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, v)", "INSERT INTO t(v) VALUES('old')")
        t = Transaction(node)
        assert t.first == [] and t.open
        assert t.rows(node, "SELECT v FROM t") == [["old"]]
        assert t.run(node, ["INSERT INTO t(v) VALUES(?)", "new"]) == [{"last_insert_id": 2, "rows_affected": 1}]
        assert t.rows(node, "SELECT v FROM t WHERE id = 2") == [["new"]]
        assert node.rows("SELECT count(*) FROM t") == [[1]]  # nobody else sees it
        wrong = t.run(node, "INSERT INTO t(id) VALUES(1)", "UPDATE t SET v = 'changed' WHERE id = 1")
        assert wrong[0] == {"error": "UNIQUE constraint failed: t.id"} and wrong[1]["rows_affected"] == 1
        t.run(node, "SAVEPOINT a", "DELETE FROM t", "ROLLBACK TO a", "RELEASE a")
        assert "within a transaction" in t.run(node, "BEGIN")[0]["error"]
        done = t.run(node, "COMMIT", "DELETE FROM t")
        assert "error" not in done[0] and "was not executed" in done[1]["error"], done
        assert t.open is None
        assert node.rows("SELECT v FROM t ORDER BY id") == [["changed"], ["new"]]

        t = Transaction(node, "immediate", "DELETE FROM t")
        assert t.rows(node, "SELECT count(*) FROM t") == [[0]]
        t.run(node, "ROLLBACK")
        assert t.open is None and node.rows("SELECT count(*) FROM t") == [[2]]
        for statement in ("DELETE FROM t", "SELECT 1"):
            try:
                t.run(node, statement)
                raise AssertionError("a ticket that is gone was taken")
            except Over:
                t.ticket = "0" * 32 + "-1"
        t = Transaction(node, "readonly")
        assert "readonly" in t.run(node, "DELETE FROM t")[0]["error"]
        assert t.rows(node, "SELECT count(*) FROM t") == [[2]]
        t.run(node, "COMMIT")
        for bad in ("tx=", "tx=nonsense", "tx=begin&queue"):
            assert node.request("POST", "/db/execute?" + bad, ["DELETE FROM t"])[0] == 400, bad
        assert node.rows("SELECT count(*) FROM t") == [[2]]


def test_tables_are_made_and_filled():
    with one_node() as cluster:
        node = cluster.nodes[0]
        t = Transaction(node, "begin", "CREATE TABLE a(id INTEGER PRIMARY KEY, v UNIQUE)")
        t.run(node, "INSERT INTO a(v) VALUES(random()), (datetime('now'))", "CREATE INDEX i ON a(v, id)")
        inside = t.rows(node, "SELECT id, v FROM a")
        t.run(node, "COMMIT")
        assert node.rows("SELECT id, v FROM a") == inside


def test_a_counter_of_two():
    """Two programs that read a number and write the next one: none is lost, and both go on."""
    with Cluster(3) as cluster:
        cluster.start()
        cluster.nodes[0].execute("CREATE TABLE c(n INTEGER)", "INSERT INTO c VALUES(0)")
        done, end = collections.Counter(), time.monotonic() + 4

        def count(name, node):
            mode = "begin"
            while time.monotonic() < end + (60 if done.total() < 40 else 0):
                t = Transaction(node, mode)
                mode = "immediate"  # for a retry: as in SQLite, a deferred transaction can lose every time
                n = t.rows(node, "SELECT n FROM c")[0][0]
                try:
                    if "error" in t.run(node, ["UPDATE c SET n = ?", n + 1])[0]:
                        t.run(node, "ROLLBACK")
                    elif "error" not in t.run(node, "COMMIT")[0]:
                        done[name] += 1
                        mode = "begin"
                except Over:
                    pass

        threads = [threading.Thread(target=count, args=(i, n)) for i, n in enumerate(cluster.followers())]
        for t in threads:
            t.start()
        for t in threads:
            t.join()
        assert cluster.leader().rows("SELECT n FROM c") == [[sum(done.values())]], done
        assert done.total() >= 40, done
        assert min(done.values()) > 0.2 * max(done.values()) and len(done) == 2, done
        print("counted", dict(done))


def test_who_leaves_is_forgotten():
    with one_node("-tx-timeout", "1h", "-tx-turn-timeout", "1s") as cluster:
        node = cluster.nodes[0]
        node.execute("CREATE TABLE t(v)")
        begun = time.monotonic()
        holder = Transaction(node, "immediate", "INSERT INTO t VALUES('never')")
        node.execute("INSERT INTO t VALUES('waited')")
        waited = time.monotonic() - begun
        assert waited > 0.9, waited
        try:
            holder.run(node, "COMMIT")
            raise AssertionError("who has lost his turn has committed")
        except Over as why:
            assert "too long" in str(why), why
        state = transactions_of(node)
        assert (state["timed_out"], state["open"], state["reading"]) == (1, 0, 0), state
        assert node.rows("SELECT v FROM t") == [["waited"]]
    with one_node("-tx-timeout", "1s") as cluster:
        node = cluster.nodes[0]
        node.execute("CREATE TABLE t(v)")
        gone = [Transaction(node, "begin", "SELECT * FROM t") for _ in range(5)]
        wait_for(lambda: transactions_of(node)["open"] == 0, "no transaction is open", 10)
        state = transactions_of(node)
        assert state["timed_out"] == 5 and state["reading"] == 0, state
        for t in gone:
            try:
                t.run(node, "SELECT 1")
                raise AssertionError("still there")
            except Over as why:
                assert "too long" in str(why), why


def test_limits():
    flags = "-tx-max-open 2 -tx-max-statements 5 -tx-max-size 100000 -tx-max-changes 20000000"
    with one_node(*flags.split()) as cluster:
        node = cluster.nodes[0]
        node.execute("CREATE TABLE t(v)")
        t, other = Transaction(node), Transaction(node)
        try:
            Transaction(node)
            raise AssertionError("a third one is open")
        except Refused as why:
            assert str(why).startswith("503 too many transactions"), why
        other.run(node, "ROLLBACK")
        results = t.run(node, *["INSERT INTO t VALUES(%d)" % i for i in range(7)])
        assert ["error" in r for r in results] == 5 * [False] + 2 * [True], results
        assert "too many statements" in results[-1]["error"]
        t.run(node, "COMMIT")
        assert node.rows("SELECT count(*) FROM t") == [[5]]
        t = Transaction(node)
        assert "exceed -tx-max-size" in t.run(node, ["INSERT INTO t VALUES(?)", "x" * 200000])[0]["error"]
        t.run(node, "INSERT INTO t VALUES('small')", "COMMIT")
        assert node.rows("SELECT count(*) FROM t") == [[6]]
        # What it changes finds no room: it ends, or only the statement does; others feel nothing.
        t = Transaction(node)
        many = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 60) "
        try:
            assert "error" in t.run(node, many + "INSERT INTO t SELECT randomblob(1000000) FROM n")[0]
            if t.open:
                t.run(node, "ROLLBACK")
        except Over:
            pass
        node.execute("INSERT INTO t VALUES('after')")
        assert node.rows("SELECT count(*) FROM t") == [[7]]


def test_a_hand_over_waits_for_who_writes():
    with Cluster(3) as cluster:
        cluster.start()
        leader = cluster.leader()
        leader.execute("CREATE TABLE t(v)")
        t = Transaction(leader, "immediate", "INSERT INTO t VALUES(1)")
        assert leader.request("POST", "/leader")[0] == 200
        late = leader.request("POST", "/db/request?tx=begin&timeout=500ms", ["INSERT INTO t VALUES(2)"])
        assert late[0] == 503 and "leadership transfer" in late[1], late
        assert "error" not in t.run(leader, "COMMIT")[0]
        wait_for(lambda: leader.state() == "Follower" and cluster.leader() is not leader, "another one leads")
        assert cluster.leader().rows("SELECT v FROM t") == [[1]]


def test_users():
    with folder() as (base, nodes):
        writers = [user(name, "query", "execute") for name in ("ann", "bob")]
        auth = write_users(os.path.join(base, "auth.json"), [user("admin", "all"), user("eve", "query"), *writers])
        leader = make(base, nodes, "n1", ["-auth", auth], ADMIN).start().wait_ready()
        other = make(base, nodes, "n2", ["-auth", auth, "-join-as", "admin"], ADMIN)
        other.start(join=[leader.raft_addr]).wait_ready()
        leader.execute("CREATE TABLE t(v)")
        for node in (leader, other):
            ann = Transaction(node, "begin", "INSERT INTO t VALUES(1)", headers=basic("ann", "pw-ann"))
            for name, path in (("bob", "/db/execute"), ("eve", "/db/query")):
                stolen = Transaction.__new__(Transaction)
                stolen.path, stolen.headers, stolen.ticket = path, basic(name, "pw-" + name), ann.ticket
                for statement in ("SELECT * FROM t", "COMMIT"):
                    stolen.ticket = ann.ticket
                    try:
                        stolen.run(node, statement)
                        raise AssertionError("another user's ticket was taken")
                    except Over:
                        pass
            ann.run(node, "COMMIT")
            eve = Transaction(node, "begin", path="/db/query", headers=basic("eve", "pw-eve"))
            assert "error" in eve.run(node, "DELETE FROM t")[0]
            eve.run(node, "COMMIT")
            with contextlib.suppress(Refused):
                Transaction(node, "immediate", path="/db/query", headers=basic("eve", "pw-eve"))
                raise AssertionError("who may only read holds up others")
        assert leader.rows("SELECT count(*) FROM t") == [[2]]


def test_a_load_comes_in_between():
    with one_node() as cluster:
        node = cluster.nodes[0]
        node.execute("CREATE TABLE t(v)", "INSERT INTO t VALUES(1)")
        reader, writer = Transaction(node, "begin", "SELECT * FROM t"), Transaction(node, "begin", "SELECT * FROM t")
        c = http.client.HTTPConnection(node.host, node.http)
        c.request("GET", "/db/backup")
        image = c.getresponse().read()
        c.close()
        node.execute("INSERT INTO t VALUES(2)")
        c = http.client.HTTPConnection(node.host, node.http)
        c.request("POST", "/db/load", image, {"Content-Type": "application/octet-stream"})
        assert c.getresponse().status == 200
        c.close()
        assert reader.rows(node, "SELECT v FROM t") == [[1]]
        try:
            if "error" not in writer.run(node, "INSERT INTO t VALUES(3)")[0]:
                writer.run(node, "COMMIT")
        except Over:
            pass
        assert node.rows("SELECT v FROM t") in ([[1]], [[1], [3]])


# ---- histories

ACCOUNTS, SLOTS, EACH = 8, 400, 100


class Histories:
    """Clients with transactions that go wrong wherever two of them don't run as if one after the other."""

    def __init__(self, cluster, seed):
        self.cluster, self.seed = cluster, seed
        self.lock, self.stopping = threading.Lock(), threading.Event()
        self.committed, self.undone, self.unknown, self.wrong = set(), set(), set(), []
        self.kinds = collections.Counter()
        self.how = {}  # COMMIT was answered

    def node(self, rng):
        return rng.choice(self.cluster.nodes)

    def transfer(self, t, node, rng):
        a, b = rng.sample(range(ACCOUNTS), 2)
        amount = rng.randint(1, 20)
        have = dict(t.rows(node, "SELECT id, v FROM account WHERE id IN (?, ?)", a, b))
        yield "UPDATE account SET v = ? WHERE id = ?", have[a] - amount, a
        yield "UPDATE account SET v = ? WHERE id = ?", have[b] + amount, b

    def skew(self, t, node, rng):
        """Of a pair either may be drawn on while the two together have something left."""
        pair, side = rng.randrange(4), rng.choice("ab")
        a, b = t.rows(node, "SELECT a, b FROM pair JOIN other USING(id) WHERE id = ?", pair)[0]
        change = -10 if a + b >= 10 else 30
        if side == "a":
            yield "UPDATE pair SET a = a + ? WHERE id = ?", change, pair
        else:
            yield "UPDATE other SET b = b + ? WHERE id = ?", change, pair

    def book(self, t, node, rng):
        slot = rng.randrange(SLOTS)
        if not t.rows(node, "SELECT 1 FROM booking WHERE slot = ?", slot):
            yield "INSERT INTO booking(slot) VALUES(?)", slot

    def count(self, t, node, rng):
        n = t.rows(node, "SELECT n FROM counter")[0][0]
        yield "UPDATE counter SET n = ?", n + 1
        yield ("INSERT INTO counted VALUES(?)", n + 1)

    def check(self, node):
        """What a reader sees at one moment."""
        t = Transaction(node, "readonly", path="/db/query")
        total = t.rows(node, "SELECT sum(v) FROM account")[0][0]
        left = t.rows(node, "SELECT min(a + b) FROM pair JOIN other USING(id)")[0][0]
        n = t.rows(node, "SELECT n FROM counter")[0][0]
        rows, highest = t.rows(node, "SELECT count(*), max(v) FROM counted")[0]
        twice = t.rows(node, "SELECT slot FROM booking GROUP BY slot HAVING count(*) > 1")
        t.run(node, "COMMIT")
        found = []
        if total != ACCOUNTS * EACH:
            found.append("the accounts have %s in all" % total)
        if left < 0:
            found.append("write skew: a pair has %s" % left)
        if not n == rows == (highest or 0):
            found.append("lost update: the counter is %s, counted were %s to %s" % (n, rows, highest))
        if twice:
            found.append("phantom: booked twice: %s" % twice)
        return found

    def run(self, number):
        rng = random.Random(self.seed * 1000 + number)
        serial = 0
        while not self.stopping.is_set():
            serial += 1
            name = "%d-%d" % (number, serial)
            node = self.node(rng)
            t = None
            try:
                if rng.random() < 0.2:
                    found = self.check(node)
                    with self.lock:
                        self.wrong += found
                    continue
                kind = rng.choice([self.transfer, self.skew, self.book, self.count])
                t = Transaction(node, rng.choice(["begin", "immediate"]))
                # Each request may go to another node.
                for statement in [*kind(t, self.node(rng), rng), ("INSERT INTO done VALUES(?)", name)]:
                    if "error" in t.run(self.node(rng), list(statement))[0]:
                        raise Refused()
                if rng.random() < 0.1:
                    t.run(node, "ROLLBACK")
                    self.note(self.undone, name, "rollback")
                    continue
            except (Over, Refused, OSError, http.client.HTTPException, ValueError, KeyError, IndexError, TypeError):
                self.note(self.undone, name, "not tried")  # no COMMIT was ever sent
                if rng.random() < 0.95:  # else it is left to its time
                    self.roll_back(t)
                continue
            self.note(self.commit(t, rng), name, kind.__name__)
            self.how[name] = t.answers

    def roll_back(self, t):
        for node in self.cluster.live():
            with contextlib.suppress(Exception):
                t.run(node, "ROLLBACK", timeout=5)
                return

    def commit(self, t, rng):
        """Until it is known what became of it."""
        end = time.monotonic() + 60
        t.answers = [t.ticket]
        while time.monotonic() < end:
            try:
                node = self.node(rng)
                t.answers.append((node.id, str(t.run(node, "COMMIT"))))
                return self.undone if "error" in t.answers[-1][1] else self.committed
            except Over as why:
                t.answers.append((node.id, repr(why)))
                return self.undone
            except (Refused, OSError, http.client.HTTPException, ValueError) as why:
                t.answers.append((node.id, repr(why)))
                time.sleep(0.02)
        return self.unknown

    def note(self, where, name, kind):
        with self.lock:
            where.add(name)
            self.kinds[kind if where is self.committed else "undone"] += 1

    def plain(self, number):
        """Writes of one request between them, to the same tables."""
        rng = random.Random(self.seed * 1000 + 500 + number)
        while not self.stopping.is_set():
            a, b = rng.sample(range(ACCOUNTS), 2)
            with contextlib.suppress(OSError, http.client.HTTPException, ValueError):
                self.node(rng).execute(
                    "UPDATE account SET v = v - 1 WHERE id = %d" % a,
                    "UPDATE account SET v = v + 1 WHERE id = %d" % b,
                    query="?transaction",
                )
                time.sleep(0.005)


def fault(cluster, rng):
    leader = cluster.leader()
    kind = rng.choice(["kill", "pause", "hand over", "kill a follower"])
    if kind == "kill":
        leader.kill()
        cluster.leader()
        leader.start().wait_ready()
    elif kind == "pause":
        leader.process.send_signal(signal.SIGSTOP)
        time.sleep(rng.uniform(0.2, 3))
        leader.process.send_signal(signal.SIGCONT)
    elif kind == "hand over":
        leader.request("POST", "/leader")
    else:
        follower = rng.choice(cluster.followers())
        follower.kill()
        follower.start().wait_ready()
    return kind


def histories(seed, seconds, faults):
    rng = random.Random(seed)
    with Cluster(3, SHORT_TIMEOUTS if faults else []) as cluster:
        cluster.start()
        cluster.nodes[0].execute(
            "CREATE TABLE account(id INTEGER PRIMARY KEY, v INTEGER)",
            "INSERT INTO account VALUES" + ", ".join("(%d, %d)" % (i, EACH) for i in range(ACCOUNTS)),
            "CREATE TABLE pair(id INTEGER PRIMARY KEY, a INTEGER)",
            "CREATE TABLE other(id INTEGER PRIMARY KEY, b INTEGER)",
            "INSERT INTO pair VALUES(0, 10), (1, 10), (2, 10), (3, 10)",
            "INSERT INTO other VALUES(0, 10), (1, 10), (2, 10), (3, 10)",
            "CREATE TABLE booking(id INTEGER PRIMARY KEY, slot INTEGER)",
            "CREATE TABLE counter(n INTEGER)",
            "INSERT INTO counter VALUES(0)",
            "CREATE TABLE counted(v INTEGER)",
            "CREATE TABLE done(name TEXT)",
        )
        all_of = Histories(cluster, seed)
        threads = [threading.Thread(target=all_of.run, args=(i,)) for i in range(8)]
        threads += [threading.Thread(target=all_of.plain, args=(i,)) for i in range(2)]
        for t in threads:
            t.start()
        happened, end, slowest = collections.Counter(), time.monotonic() + seconds, (0, "")
        while time.monotonic() < end:
            kind = "none"
            if faults:
                kind = fault(cluster, rng)
                happened[kind] += 1
            before, begun = len(all_of.committed), time.monotonic()
            try:
                wait_for(lambda: len(all_of.committed) > before + 10, "transactions go on", 60)
            except AssertionError as error:
                states = {n.id: (n.state(), transactions_of(n)) for n in cluster.live()}
                raise AssertionError("%s behind %s: %s" % (error, kind, states)) from None
            slowest = max(slowest, (time.monotonic() - begun, kind))
        all_of.stopping.set()
        for t in threads:
            t.join()
        leader = cluster.leader()
        all_of.wrong += wait_for(lambda: [all_of.check(leader)], "a last look")[0]
        there = {row[0] for row in leader.rows("SELECT name FROM done", "strong")}
        summary = "seed %d: %s, faults %s, unknown %d, 10 more took up to %.1f s (%s)" % (
            (seed, dict(all_of.kinds), dict(happened), len(all_of.unknown)) + slowest
        )
        assert not all_of.wrong, "%s; %s" % (collections.Counter(all_of.wrong).most_common(5), summary)
        assert all_of.committed <= there, "acknowledged and lost: %s; %s" % (
            [all_of.how[name] for name in list(all_of.committed - there)[:5]],
            summary,
        )
        assert not all_of.undone & there, "undone and there: %s; %s" % (
            [all_of.how.get(name) for name in list(all_of.undone & there)[:5]],
            summary,
        )
        assert not all_of.unknown, summary
        refused = [transactions_of(n)["refused"] for n in cluster.live()]
        assert not any(refused), "units met another state than they had seen: %s" % refused
        assert_equal_databases(cluster)
        print(summary)


def test_histories():
    histories(options.seed, options.seconds / 3, faults=False)


def test_histories_with_faults():
    histories(options.seed + 1, options.seconds, faults=True)


def test_what_became_of_a_commit():
    """The leader dies while it commits: any node says what became of it, and goes on saying so."""
    rng = random.Random(options.seed)
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        cluster.start()
        cluster.nodes[0].execute("CREATE TABLE t(v)")
        answers = collections.Counter()
        for i in range(4):
            leader = cluster.leader()
            others = cluster.followers()
            t = Transaction(others[0], "begin", "INSERT INTO t VALUES(%d)" % i)

            def commit():
                with contextlib.suppress(Exception):
                    t2 = Transaction.__new__(Transaction)
                    t2.path, t2.headers, t2.ticket = t.path, t.headers, t.ticket
                    t2.run(leader, "COMMIT")

            sender = threading.Thread(target=commit)
            sender.start()
            time.sleep(rng.choice([0, rng.uniform(0, 0.002)]))
            leader.kill()
            sender.join()
            told = set()
            ticket = t.ticket
            for node in [others[1], others[0], others[1]]:

                def ask():
                    t.ticket = ticket
                    try:
                        return "done" if "error" not in t.run(node, "COMMIT")[0] else "undone"
                    except Over:
                        return "undone"
                    except Refused:
                        return None

                told.add(wait_for(ask, "what became of it", 30))
            assert len(told) == 1, told
            there = cluster.leader().rows("SELECT count(*) FROM t WHERE v = %d" % i, "strong")[0][0]
            assert (there == 1) == (told == {"done"}), (there, told)
            answers[told.pop()] += 1
            leader.start().wait_ready()
        print("COMMIT while the leader dies:", dict(answers))


options, rest = arguments.parse_known_args()
sys.argv[1:] = rest
if __name__ == "__main__":
    run_tests("transactions", dict(globals()))

#!/usr/bin/env python3
"""Compares what clients are told about their writes with the database.

Each write stores two rows with a mark of its own. Writes go through every front end to a leader, a follower and a node
without a copy, while they are canceled, timed out, abandoned and resent, and while nodes restart and leaders change.
A write that was reported as committed must have both rows, one without effect none, and no write just one. Unknown
outcomes are counted, and must have a reason.

RQ_SEED and RQ_ROUNDS vary the test. The seed determines the choices, but not the timing.
"""

import collections
import contextlib
import itertools
import os
import random
import re
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from databases_harness import NETWORK, PATIENCE, Scoped, create, eventually, rows
from harness import BINARY, LONG, SHORT_TIMEOUTS, Cluster, run_tests, wait_for
from outcome_clients import COMMITTED, NONE, UNKNOWN, Client, Pipeline, Plain, Queued, Reply, Session, Socket, Tx

SHELL = os.environ.get("RQLITE", os.path.join(os.path.dirname(BINARY), "rqlite"))
SEED, ROUNDS = int(os.environ.get("RQ_SEED", "1")), int(os.environ.get("RQ_ROUNDS", "5" if LONG else "1"))
ROLES = ("leader", "follower", "relay")
SLOW, RUNAWAY = 300_000, 30_000_000  # rows to count: about 0.1 and 10 seconds


class Shell(Client):
    def exchange(self, statements):
        command = [SHELL, "-p", str(self.node.http), "-D", "shop", "-e", "; ".join(statements)]
        done = subprocess.run(command, env={"HOME": "/nonexistent"}, capture_output=True, text=True, timeout=120)
        text = done.stdout + done.stderr
        if done.returncode == 0:
            return Reply(None, text)
        return Reply(UNKNOWN if re.search("unknown|not known|may ", text) else NONE, text)


def count_to(number):
    return f"(WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {number}) SELECT count(*) FROM n)"


class Write:
    """One marked write and all that was said about it. /activity shows the mark, because it is also an alias."""

    def __init__(self, mark, kind, role, fault, cost):
        self.mark, self.kind, self.role, self.fault = mark, kind, role, fault
        self.claims, self.replies = [], []
        slow = f" WHERE {count_to(cost)}" if cost else ""
        self.first = f"INSERT INTO t SELECT {mark} AS m{mark}, 1"
        self.second = f"INSERT INTO t SELECT {mark} AS m{mark}, 2{slow}"
        self.both = f"INSERT INTO t SELECT {mark} AS m{mark}, column1 FROM (VALUES(1), (2)){slow}"
        self.second_once = f"{self.second} EXCEPT SELECT * FROM t WHERE mark = {mark}"

    def note(self, reply, success=COMMITTED):
        self.replies.append(reply)
        self.claims.append(reply.effect or success)
        return self.claims[-1]

    def problem(self, found):
        if found not in (0, 2):
            return f"{found} of its 2 rows are stored"
        if COMMITTED in self.claims and not found:
            return "reported as committed, but absent"
        if NONE in self.claims and found:
            return "reported without effect, but stored"
        return None if all(reply.stated for reply in self.replies) else "its effect was not stated"


class Judge:
    def __init__(self, cluster):
        self.cluster, self.copies, self.relay = cluster, cluster.nodes[:3], cluster.nodes[3]
        self.writes, self.problems, self.counts = {}, [], collections.Counter()
        self.marks, self.lock = itertools.count(1), threading.Lock()
        self.fault, self.costs, self.roles = "none", [], {}

    def find_roles(self):
        def leader():
            return next((node for node in self.copies if Scoped(node, "shop").state() == "Leader"), None)

        for node in self.cluster.nodes:
            rows(node, "shop", "SELECT 1", "linearizable")
        found = wait_for(leader, "a leader", PATIENCE)
        follower = next(node for node in self.copies if node is not found)
        self.roles = dict(zip(ROLES, (found, follower, self.relay), strict=True))

    def term(self):
        return eventually(lambda: max(Scoped(n, "shop").status()["store"]["raft"]["term"] for n in self.copies), "term")

    def new_write(self, kind, role, cost=0):
        with self.lock:
            write = Write(next(self.marks), kind, role, self.fault, cost)
            self.writes[write.mark] = write
        return write

    # ---- clients

    def one_request(self, client, write, rng):
        whole = rng.random() < 0.5 and not isinstance(client, Queued)
        statements = ("BEGIN", write.first, write.second, "COMMIT") if whole else (write.both,)
        if isinstance(client, Plain) and rng.random() < 0.5:
            client.key = f"key{write.mark}"
        if self.fault == "disconnect":
            client.hang_up_after = rng.random() * 0.005
        for _ in range(10 if getattr(client, "key", None) else 1):
            if write.note(client.send(*statements)) != UNKNOWN:
                break
            time.sleep(0.05)

    def interactive(self, client, write, rng):
        together = rng.random() < 0.4
        for statement in ("BEGIN", write.first) + (() if together else (write.second,)):
            if (reply := client.send(statement)).effect:
                write.replies.append(reply)
                write.claims += [NONE] + [COMMITTED] * (reply.effect == COMMITTED)  # no COMMIT was sent
                return self.give_up(client, write)
            time.sleep(rng.random() * 0.01)
        last = (write.second_once, "COMMIT") if together else ("COMMIT",)
        if self.fault == "disconnect":
            client.hang_up_after = rng.random() * 0.005
        for _ in range(1 if isinstance(client, Socket) else 6):
            if write.note(client.send(*last), NONE if last == ("ROLLBACK",) else COMMITTED) != UNKNOWN:
                break
            last = rng.choice([last, ("COMMIT",), ("ROLLBACK",)])
            time.sleep(0.05)
        if write.claims[-1] == NONE:
            client.send("ROLLBACK")
        return None

    def give_up(self, client, write):
        """If even ROLLBACK cannot be sent, a pool of libSQL connections hands the open one to its next user."""
        if client.state is None or client.send("ROLLBACK").received or not isinstance(client, Pipeline):
            return
        wait_for(client.node.ready, "the restart", PATIENCE)
        following = self.new_write("next user", write.role)
        if client.send(following.both).effect is None:
            following.note(client.send("COMMIT"))

    def query(self, client, cost):
        reply = client.send(f"SELECT {count_to(cost or SLOW // 10)}")
        if reply.received and reply.effect not in (None, NONE):
            self.problems.append(("a query with an unknown outcome", type(client).__name__, self.fault, reply.text))

    def work(self, rng, stop):
        while not stop.is_set():
            role = rng.choice(ROLES)
            front_end, shape = rng.choice(WORK)
            with self.lock:
                costly = self.costs and front_end is not Queued  # the queue reports no error of a statement
                cost = self.costs.pop() if costly else 0
            query = "timeout=30ms" if self.fault == "forwarding timeout" else ""
            with contextlib.closing(front_end(self.roles[role], "/d/shop", query)) as client:
                if shape is Judge.query:
                    self.query(client, min(cost, SLOW))
                else:
                    shape(self, client, self.new_write(front_end.__name__, role, cost), rng)
            time.sleep(rng.random() * 0.02)

    # ---- faults

    def progress(self, writes):
        goal = len(self.writes) + writes
        wait_for(lambda: len(self.writes) >= goal and not self.costs, "more writes", PATIENCE)

    def slow_writes(self, cost, number):
        for _ in range(number):
            self.costs.append(cost)
            self.progress(6)

    def cancel(self):
        """Also ordinary writes, which are about to finish."""
        leader = Scoped(self.roles["leader"], "shop")

        def cancel_something():
            self.costs[:] = [RUNAWAY] if self.counts["looks"] % 4 == 0 else []
            self.counts["looks"] += 1
            listed = leader.json("GET", "/activity")
            for one in listed["statements"] + listed["transactions"][:1]:
                mark = re.search(r"\bm(\d+)\b", one["sql"])
                if mark and one.get("can_cancel", True):
                    if leader.request("POST", "/activity/cancel", {"id": one["id"]})[0] == 200:
                        self.writes[int(mark[1])].note(Reply(NONE, f"canceled {one}"))
                        self.counts["canceled"] += "RECURSIVE" in one["sql"]
            return self.counts["canceled"] >= goal

        goal = self.counts["canceled"] + 8
        wait_for(cancel_something, "canceled writes", PATIENCE, 0.02)
        self.costs.clear()

    def restart(self, role, how):
        node = self.roles[role]
        self.slow_writes(SLOW, 1)
        self.costs.append(SLOW)
        wait_for(lambda: not self.costs, "a slow request", PATIENCE)
        node.stop(how, PATIENCE)
        node.start().wait_ready(PATIENCE)

    def transfer(self):
        self.costs.append(SLOW)
        with contextlib.suppress(*NETWORK):
            Scoped(self.roles["leader"], "shop").request("POST", "/leader?wait")

    def run_round(self, name, fault, seed):
        self.find_roles()
        self.fault, stop, term, first = name, threading.Event(), self.term(), len(self.writes)
        with ThreadPoolExecutor(5) as pool:
            workers = [pool.submit(self.work, random.Random(f"{seed} {i}"), stop) for i in range(5)]
            try:
                self.progress(5)
                fault(self)
                self.progress(15)
            finally:
                stop.set()
                for worker in workers:
                    worker.result()
        if name in ("none", "cancel", "write timeout") and self.term() == term:
            for write in list(self.writes.values())[first:]:
                if write.claims and set(write.claims) == {UNKNOWN}:
                    self.problems.append(("unknown without a reason", write.kind, name, write.replies))

    def compare(self):
        stored = dict(rows(self.relay, "shop", "SELECT mark, count(*) FROM t GROUP BY mark"))
        for write in self.writes.values():
            if problem := write.problem(stored.get(write.mark, 0)):
                self.problems.append((problem, write.kind, write.fault, write.role, write.replies))
            received = [c for c, r in zip(write.claims[::-1], write.replies[::-1], strict=False) if r.received]
            self.counts[received[0] if received else "no response"] += 1
            self.counts[write.kind, write.role] += COMMITTED in write.claims


WORK = [(front_end, Judge.one_request) for front_end in (Plain, Plain, Queued, Session, Pipeline, Socket, Shell)]
WORK += [(front_end, Judge.interactive) for front_end in (Tx, Session, Pipeline, Pipeline, Socket)]
WORK += [(front_end, Judge.query) for front_end in (Plain, Session, Pipeline)]
FAULTS = {
    "none": lambda judge: judge.progress(150),
    "cancel": Judge.cancel,
    "write timeout": lambda judge: judge.slow_writes(RUNAWAY, 3),
    "forwarding timeout": lambda judge: judge.slow_writes(SLOW, 8),
    "disconnect": lambda judge: judge.progress(80),
    "transfer": Judge.transfer,
    "leader crashes": lambda judge: judge.restart("leader", signal.SIGKILL),
    "leader stops": lambda judge: judge.restart("leader", signal.SIGTERM),
    "follower crashes": lambda judge: judge.restart("follower", signal.SIGKILL),
    "relay stops": lambda judge: judge.restart("relay", signal.SIGTERM),
}


def test_reports_match_the_database():
    with Cluster(4, [*SHORT_TIMEOUTS, "-write-timeout", "700ms", "-tx-turn-timeout", "300ms"]) as cluster:
        schema = ("CREATE TABLE t(mark, part)", "CREATE INDEX by_mark ON t(mark)")
        create(cluster.start().nodes[0], "shop", *schema, nodes=["n1", "n2", "n3"])
        judge, rng = Judge(cluster), random.Random(SEED)
        for _ in range(ROUNDS):
            for name in rng.sample(list(FAULTS), len(FAULTS)):
                judge.run_round(name, FAULTS[name], rng.random())
        judge.compare()
    counts = judge.counts
    print(f"seed {SEED}:", {key: counts[key] for key in (COMMITTED, NONE, UNKNOWN, "no response", "canceled")})
    kinds = {problem[:3]: problem for problem in judge.problems}
    for kind, number in collections.Counter(problem[:3] for problem in judge.problems).items():
        print(number, "times", str(kinds[kind])[:1500])
    assert not judge.problems
    assert counts[UNKNOWN] < 0.15 * len(judge.writes), counts
    for front_end, shape in WORK:
        for role in ROLES:
            assert shape is Judge.query or counts[front_end.__name__, role], (front_end, role)


if __name__ == "__main__":
    run_tests("outcomes", globals())

#!/usr/bin/env python3
"""PostgreSQL judges READ COMMITTED, on seeded interleavings of patterns.py. RQ_LONG=1: more seeds and failovers.

A seed chooses which client sends its next statement. The next choice follows when every statement has either ended or,
according to the server, waits for a lock. Each invariant must hold on both systems. PostgreSQL then executes our
statements in the order in which they ended, and must return the same results without ever waiting.
"""

import contextlib
import itertools
import random
import signal
import threading
from collections import Counter
from concurrent.futures import FIRST_COMPLETED, Future, wait

import libpq
from patterns import GENERATED_KEY, PATTERNS, ConstraintError, LostUpdate
from python_test import Cluster, rqlitepp, run_tests, wait_for

# isort: split
from harness import COMMIT_SEED, LONG, SHORT_TIMEOUTS
from postgresql_test import postgresql

CLIENTS, REQUESTS = 4, 3
LOCKSTEP = 0  # with this seed the clients take turns, and no request rolls back by choice
SEEDS = [LOCKSTEP, *range(COMMIT_SEED, COMMIT_SEED + (40 if LONG else 2))]
VIOLATION = "a constraint is violated"
HANG_SECONDS = 120


class System:
    def __init__(self, connect, generated_key):
        self.observer, *self.clients = (connect() for _ in range(CLIENTS + 1))
        self.generated_key = generated_key

    def query(self, sql):
        return list(self.observer.execute(sql))

    def reset(self, pattern):
        schema = pattern.schema.replace(GENERATED_KEY, self.generated_key)
        for sql in ["DROP TABLE IF EXISTS child", "DROP TABLE IF EXISTS t", *schema.split(";")]:
            self.query(sql)

    def execute(self, client, sql):
        try:
            return list(self.clients[client].execute(sql))
        except (libpq.IntegrityError, rqlitepp.IntegrityError):
            return VIOLATION

    def close(self):
        for connection in (self.observer, *self.clients):
            connection.close()


class PostgreSQL(System):
    numbers = itertools.count()

    def __init__(self):
        self.name = f"test{next(self.numbers)}"  # a failed test may still hold locks in its own schema
        options = f"--search_path={self.name} --client_min_messages=error --lock_timeout={HANG_SECONDS}s"
        parameters = f"host={postgresql()['PGHOST']} port=5432 user=postgres dbname=postgres options='{options}'"
        super().__init__(lambda: libpq.Connection(f"{parameters} application_name={self.name}"), "SERIAL PRIMARY KEY")
        self.query("CREATE SCHEMA " + self.name)

    def waiters(self):
        waits = f"application_name = '{self.name}' AND cardinality(pg_blocking_pids(pid)) > 0"
        return self.query("SELECT count(*) FROM pg_stat_activity WHERE " + waits)[0][0]


class Rqlite(System):
    def __init__(self, cluster):
        self.cluster, self.leader = cluster, cluster.leader()
        url = "rqlite://" + ",".join(node.http_addr for node in cluster.nodes)
        options = {"isolation_level": "READ COMMITTED", "autocommit": True, "failover_timeout": HANG_SECONDS}
        super().__init__(lambda: rqlitepp.connect(url, **options), "INTEGER PRIMARY KEY AUTOINCREMENT")

    def waiters(self):
        store = self.leader.status("store")
        if store["raft"]["state"] != "Leader":
            self.leader = self.cluster.leader()
        return store["transactions"]["waiting_to_write"]


def in_background(function, *arguments):
    """Unlike those of an executor, a thread that hangs does not keep a failed test from exiting."""

    def call():
        try:
            future.set_result(function(*arguments))
        except Exception as error:
            future.set_exception(error)

    future = Future()
    threading.Thread(target=call, daemon=True).start()
    return future


class Run:
    """One interleaving. No request is retried."""

    def __init__(self, system, pattern, seed):
        system.reset(pattern)
        self.system, self.pattern, self.seed, self.dice = system, pattern, seed, random.Random(seed)
        self.history, self.results, self.errors = [], [], []
        self.programs = [self._program(client) for client in range(CLIENTS)]
        self.ready = {client: next(program) for client, program in enumerate(self.programs)}
        self.running = {}  # the client and its SQL, by future

    def __str__(self):
        title = f"{type(self.pattern).__name__} on {type(self.system).__name__} with seed {self.seed}"
        return "\n".join([title, *map(str, self.history), f"running: {list(self.running.values())}"])

    def _program(self, client):
        # After a rollback, only PostgreSQL skips the generated keys.
        may_roll_back = self.seed != LOCKSTEP and GENERATED_KEY not in self.pattern.schema
        for tag in range(1 + client, 1 + CLIENTS * REQUESTS, CLIENTS):
            dice, end = random.Random(f"{self.seed} {tag}"), None
            try:
                yield "BEGIN"
                result = yield from self.pattern.request(dice, tag)
                end = "ROLLBACK" if may_roll_back and dice.random() < 0.15 else "COMMIT"
                yield end
                if end == "COMMIT" and result is not None:
                    self.results.append(result)
            except ConstraintError:
                yield "ROLLBACK"
            except rqlitepp.TransactionAborted as error:
                self.errors.append(error)
                if not end:
                    yield "ROLLBACK"

    def _send(self, client):
        sql = self.ready.pop(client)
        self.running[in_background(self.system.execute, client, sql)] = client, sql

    def _receive(self, future):
        client, sql = self.running.pop(future)
        outcome = future.exception() or future.result()
        self.history.append((client, sql, outcome))
        error = ConstraintError() if outcome == VIOLATION else future.exception()
        program = self.programs[client]
        with contextlib.suppress(StopIteration):
            self.ready[client] = program.throw(error) if error else program.send(outcome)

    def _is_settled(self):
        done, pending = wait(self.running, timeout=0.002)
        return not pending or (done or self.ready) and self.system.waiters() == len(pending)

    def step(self):
        self._send(next(iter(self.ready)) if self.seed == LOCKSTEP else self.dice.choice(sorted(self.ready)))
        while True:
            wait_for(self._is_settled, self, HANG_SECONDS, pause=0)
            for future in reversed(list(self.running)):  # a COMMIT precedes the statements that waited for it
                if future.done():
                    self._receive(future)
            if self.ready or not self.running:
                return

    def finish(self):
        while self.ready:
            self.step()
        return self

    def finish_unscheduled(self):
        """In a failover, no server can say who waits."""
        while self.ready or self.running:
            for client in list(self.ready):
                self._send(client)
            done, _ = wait(self.running, HANG_SECONDS, FIRST_COMPLETED)
            assert done, str(self)
            for future in done:
                self._receive(future)

    def holds(self):
        return self.pattern.holds(self.system.query, self.results)


def compare(patterns, seeds, holds):
    with Cluster(1, ["-tx-turn-timeout=1h", "-tx-timeout=1h"]) as cluster:
        ours, judge = Rqlite(cluster.start()), PostgreSQL()
        for pattern, seed in itertools.product(patterns, seeds):
            for system in (judge, ours):
                run = Run(system, pattern, seed).finish()
                assert run.holds() == holds and not run.errors, str(run)
            judge.reset(pattern)
            for number, (client, sql, outcome) in enumerate(run.history, 1):
                expected = judge.execute(client, sql)
                assert outcome == expected, f"PostgreSQL returns {expected} for statement {number} of {run}"
        ours.close()
        judge.close()


def test_invariants_and_results_are_those_of_postgresql():
    compare(PATTERNS, SEEDS, holds=True)


def test_both_lose_an_update_without_for_update():
    compare([LostUpdate()], [LOCKSTEP], holds=False)


def transfer(leader, run):
    request = in_background(leader.request, "POST", "/leader?wait")
    run.finish_unscheduled()
    wait([request])


def kill(leader, run):
    leader.kill()
    run.finish_unscheduled()
    leader.start().wait_ready(HANG_SECONDS)


def kill_while_the_holder_is_idle(leader, run):
    """A waiter gets the lock first, so the holder's replay can have other results."""
    leader.kill()
    wait(run.running, 10, FIRST_COMPLETED)
    kill(leader, run)


def freeze(leader, run):
    leader.freeze()
    run.finish_unscheduled()
    leader.process.send_signal(signal.SIGCONT)


def test_invariants_hold_in_failovers_and_every_error_is_retryable():
    dice = random.Random(COMMIT_SEED)
    plan = {transfer: 4, kill: 4, kill_while_the_holder_is_idle: 3, freeze: 1}
    # The lock needs a timeout, because a driver gives up on a ROLLBACK that finds no leader.
    with Cluster(3, [*SHORT_TIMEOUTS, "-tx-turn-timeout=60s", "-tx-timeout=1h"]) as cluster:
        ours = Rqlite(cluster.start())
        for fault, count in plan.items():
            patterns, errors = PATTERNS * 3 if LONG else dice.sample(PATTERNS, count), Counter()
            for pattern in patterns:
                run = Run(ours, pattern, dice.getrandbits(32))
                earliest = dice.randrange(20)
                while run.ready and (len(run.history) < earliest or not run.running):  # until a client waits
                    run.step()
                fault(cluster.leader(), run)
                assert run.holds() and all(error.retryable for error in run.errors), f"{fault.__name__}: {run}"
                errors.update(f"{type(pattern).__name__} ({error.cause})" for error in run.errors)
                cluster.settle()
            print(f"     {fault.__name__}: {errors.total()} failed requests in {len(patterns)} failovers", dict(errors))
        ours.close()


def test_each_kind_of_request_continues_when_its_follower_loses_the_leader():
    insert, count = "INSERT INTO t VALUES(1)", "SELECT count(*) >= 0 FROM t"
    with Cluster(3, [*SHORT_TIMEOUTS, "-tx-turn-timeout=60s"]) as cluster:
        url = f"rqlite://{cluster.start().followers()[0].http_addr}?failover_timeout={HANG_SECONDS}"
        clients = [rqlitepp.connect(url, isolation_level="READ COMMITTED", autocommit=False) for _ in range(5)]
        clients[0].executescript(f"CREATE TABLE t(v); COMMIT; SAVEPOINT s; {insert}; RELEASE s; SAVEPOINT s")
        scripts = [insert, insert, f"SAVEPOINT s; {insert}", count, count + " FOR UPDATE"]
        if (leader := cluster.leader()).http_addr not in url:  # or else an election has intervened
            leader.kill()
        requests = [in_background(db.executescript, sql + "; COMMIT") for db, sql in zip(clients, scripts, strict=True)]
        errors = [request.exception(HANG_SECONDS) for request in requests]
        assert not any(errors), errors
        assert clients[0].execute("SELECT count(*) FROM t").fetchall() == [(4,)]


if __name__ == "__main__":
    run_tests("interleavings", globals())

#!/usr/bin/env python3
"""PostgreSQL judges row locks in lockstep: results, errors, who waits for whom, and the final rows.
RQ_SCHEDULES sets the number of seeds.

No difference is tolerated, so the schedules avoid what neither system promises. Each statement locks rows of one group,
and only two transactions use a group at a time, so waiters never race. No result depends on the order of checks.
"""

import os
import random
from collections import Counter
from concurrent.futures import wait

from interleavings_test import CLIENTS, COMMIT_SEED, HANG_SECONDS, LONG, PostgreSQL, in_background, libpq, run_tests
from row_locking import Database, finished, outcome, wait_for

SCHEDULES = int(os.environ.get("RQ_SCHEDULES") or (200 if LONG else 4))
STEPS, GROUPS, TABLES = 120, (10, 20, 30), ("t", "part", "pin")
SCHEMA = """CREATE TABLE t(id INTEGER PRIMARY KEY, u INTEGER UNIQUE, v INTEGER){0};
    CREATE TABLE part(id INTEGER PRIMARY KEY, parent INTEGER REFERENCES t ON DELETE CASCADE){0};
    CREATE TABLE pin(id INTEGER PRIMARY KEY REFERENCES t){0};
    INSERT INTO t VALUES(10, 10, 0), (11, 11, 1), (20, 20, 0), (21, 21, 1), (30, 30, 0), (31, 31, 1)"""
ERRORS = {"unique constraint": "unique", "foreign key": "foreign key", "deadlock": "deadlock", "nowait": "busy"}
ERRORS |= {"could not obtain lock": "busy", "lock timeout": "waits"}

# Waiting for one of these rows is the same as running again. The first list of each pair also runs as single writes.
ONE_ROW = (
    [
        "UPDATE t SET v = v + {new} WHERE id = {id} RETURNING *",
        "INSERT INTO t VALUES({id}, {id}, 0) ON CONFLICT(id) DO UPDATE SET v = t.v + 1 RETURNING *",
        "INSERT INTO t VALUES({new}, {other} + 5, 0)",
        "INSERT INTO t VALUES({new}, {other} + 5, 0) ON CONFLICT DO NOTHING RETURNING *",
        "INSERT INTO part VALUES({new}, {id})",
    ],
    [
        "SELECT * FROM t WHERE id = {id} FOR {strength}",
        "SELECT id FROM t WHERE id = {id} FOR KEY SHARE",
        "SELECT * FROM t WHERE id = {id} FOR {strength} NOWAIT",
        "SELECT * FROM t WHERE id {in_group} ORDER BY id LIMIT 1 FOR {strength} SKIP LOCKED",
    ],
)
MANY_ROWS = (
    [
        ONE_ROW[0][0],
        "UPDATE t SET v = v + 1 WHERE id {in_group} AND v % 2 = {new} % 2 RETURNING *",
        "INSERT INTO t VALUES({id}, {new}, 0)",
        "INSERT INTO t VALUES({id}, {new}, 0) ON CONFLICT DO NOTHING RETURNING *",
        "INSERT INTO t VALUES({new}, {other}, 0) ON CONFLICT(u) DO UPDATE SET v = t.v + 1 RETURNING *",
        "UPDATE t SET u = {new} WHERE u = {other} RETURNING *",
        "INSERT INTO part SELECT {new} * 100 + id, id FROM t WHERE id {in_group} RETURNING *",
        "DELETE FROM part WHERE parent = {id} RETURNING *",
        "INSERT INTO part VALUES({new}, {id})",
        "INSERT INTO pin SELECT id FROM t WHERE id = {id}",  # with VALUES, it could violate two constraints
        "DELETE FROM pin WHERE id {in_group} RETURNING *",
    ],
    [
        *ONE_ROW[1],
        "DELETE FROM t WHERE id = {id} RETURNING *",
        "INSERT INTO t VALUES({id}, {new}, 0) ON CONFLICT(id) DO UPDATE SET v = 1 WHERE t.v = 0 RETURNING *",
        "SELECT * FROM t WHERE id = {id} OR u = {other} FOR {strength}",
        "SELECT * FROM t JOIN part p ON parent = t.id WHERE t.id = {id} FOR {strength}",
        "SELECT * FROM t JOIN part p ON parent = t.id WHERE t.id {in_group} FOR {strength} OF p",
    ],
)


def comparable(result):
    if isinstance(result, str):
        return next((kind for text, kind in ERRORS.items() if text in result.lower()), result)
    return sorted(result)


class Judge(PostgreSQL):
    """If it `repeats`, a statement that would wait is undone and later runs again, as design 0037 specifies."""

    def __init__(self, repeats):
        super().__init__()
        self.repeats, self.running = repeats, {}
        self.pids = [client.execute("SELECT pg_backend_pid()")[0][0] for client in self.clients]

    def _statement(self, connection, sql, closes_cycle):
        """As in SQLite, an error undoes only the statement. Only the last waiter looks for a deadlock."""
        timeouts = f"SET lock_timeout = {self.repeats:d}; SET deadlock_timeout = '{'2ms' if closes_cycle else '1h'}'"
        try:
            return connection.execute(f"{timeouts}; SAVEPOINT statement; {sql}")
        except (libpq.IntegrityError, RuntimeError) as error:
            connection.execute("ROLLBACK TO statement")
            return str(error)

    def attempt(self, client, sql, closes_cycle):
        arguments = self.clients[client], sql, closes_cycle
        if self.repeats or closes_cycle:
            result = comparable(self._statement(*arguments))
            return "deadlock" if closes_cycle and result == "waits" else result
        future = self.running.pop(client, None) or in_background(self._statement, *arguments)
        while not wait([future], 0.002).done:
            if self.query(f"SELECT unnest(pg_blocking_pids({self.pids[client]}))"):
                self.running[client] = future
                return "waits"
        return comparable(future.result())


class Schedule:
    def __init__(self, ours, judge, seed, seen):
        self.ours, self.judge, self.seen, self.dice = ours, judge, seen, random.Random(seed)
        self.history, self.users = [f"seed {seed}"], {group: set() for group in GROUPS}
        self.savepoints, self.ids = {}, {}  # of the clients that are in a transaction
        self.waiting = {}  # by client: the holder, the SQL and our future
        self.ended = set()  # the IDs of earlier transactions

    def __str__(self):
        return "\n".join(self.history)

    def both(self, client, sql):
        self.history.append(f"{client}: {sql}")
        result, expected = outcome(self.ours[client], sql), self.judge.execute(client, sql)
        assert result == expected, f"{self}\nexpected {expected}, but got {result}"

    def end(self, client, sql):
        (self.both if client in self.savepoints else self.judge.execute)(client, sql)
        self.savepoints.pop(client, None)
        self.ended.add(self.ids.pop(client, None))
        for users in self.users.values():
            users.discard(client)
        self.resume_waiters_of(client)

    def resume_waiters_of(self, holder):
        for client in [client for client, waits in self.waiting.items() if waits[0] == holder]:
            self.compare(client, *self.waiting.pop(client))

    def compare(self, client, holder, sql, future):
        last = holder
        while last in self.waiting:
            last = self.waiting[last][0]
        expected = self.judge.attempt(client, sql, closes_cycle=last == client)
        self.history.append(f"{client}: {sql} -> {expected}")
        self.seen[expected if isinstance(expected, str) else "succeeded"] += 1
        if expected == "waits":
            self.waiting[client] = holder, sql, future
            return
        result = finished(future, self)
        assert comparable(result) == expected, f"{self}\nbut got {result}"
        if expected == "deadlock" or client not in self.savepoints:
            self.end(client, "ROLLBACK" if expected == "deadlock" else "COMMIT")

    def lock(self, client, group):
        writes, others = MANY_ROWS if self.judge.repeats else ONE_ROW
        sql = self.dice.choice(writes + others if client in self.savepoints else writes).format(
            id=group + self.dice.choice((0, 0, 0, 1, 2)),
            other=group + self.dice.randrange(3),
            new=1000 + len(self.history),
            in_group=f"BETWEEN {group} AND {group + 9}",
            strength=self.dice.choice(("UPDATE", "NO KEY UPDATE", "SHARE")),
        )
        if client not in self.savepoints:
            self.judge.execute(client, "BEGIN")
        self.users[group].add(client)
        holder = min(self.users[group] - {client}, default=None)
        self.compare(client, holder, sql, in_background(outcome, self.ours[client], sql))

    def has_the_same_waiters(self, latest):
        for client, (_, _, future) in self.waiting.items():
            assert not future.done(), f"{self}\nbut {client} got {future.result()}"
        blockers = {one["id"]: one.get("blocked_by") for one in self.ours.transactions()}
        for new in blockers.keys() - self.ids.values() - self.ended:
            self.ids[latest] = new
        expected = {id_: self.ids[self.waiting[c][0]] if c in self.waiting else None for c, id_ in self.ids.items()}
        if blockers != expected or not self.waiting.keys() & self.savepoints.keys() <= self.ids.keys():
            return False
        return self.waiting.keys() <= self.ids.keys() or self.ours.waiters() == len(self.waiting)  # single writes

    def step(self, client, is_ending):
        groups = [group for group, users in self.users.items() if len(users - {client}) < 2]
        choice = self.dice.random()
        if client not in self.savepoints and (choice < 0.7 or not groups):
            self.both(client, "BEGIN")
            self.savepoints[client] = 0
        elif choice < 0.08 or is_ending or not groups:
            self.end(client, self.dice.choice(("COMMIT", "COMMIT", "ROLLBACK")))
        elif choice < 0.22:
            verb = self.dice.choice(("SAVEPOINT", "RELEASE", "ROLLBACK TO", "ROLLBACK TO"))
            if not self.savepoints[client] or (verb == "RELEASE" and not self.judge.repeats):
                verb = "SAVEPOINT"  # after RELEASE, PostgreSQL's waiters would not notice a ROLLBACK TO
            self.savepoints[client] += (verb == "SAVEPOINT") - (verb == "RELEASE")
            self.both(client, verb + " s")
            self.resume_waiters_of(client)
        elif choice < 0.3:
            self.both(client, f"SELECT * FROM {self.dice.choice(TABLES)} ORDER BY id")
        else:
            self.lock(client, self.dice.choice(groups))
        wait_for(lambda: self.has_the_same_waiters(client), self, HANG_SECONDS, pause=0.001)

    def run(self):
        for _ in range(STEPS):
            self.step(self.dice.choice([c for c in range(CLIENTS) if c not in self.waiting]), is_ending=False)
        while self.savepoints:
            self.step(min(self.savepoints.keys() - self.waiting.keys()), is_ending=True)
        for table in TABLES:
            self.both(0, f"SELECT * FROM {table} ORDER BY id")


def run_schedules(judge):
    seen = Counter()
    with Database(3 if LONG else 1) as ours:
        for seed in range(COMMIT_SEED, COMMIT_SEED + SCHEDULES):
            judge.query(f"DROP TABLE IF EXISTS {','.join(TABLES)};" + SCHEMA.format("WITH(autovacuum_enabled=off)"))
            with ours.case(SCHEMA.format("WITHOUT ROWID" if seed % 2 else "")):
                Schedule(ours, judge, seed, seen).run()
        assert ours.counters()["deadlocks"] == seen["deadlock"]
    judge.close()
    print("    ", dict(seen))


def test_statements_on_one_row_wait_and_deadlock_as_in_postgresql():
    run_schedules(Judge(repeats=False))


def test_other_statements_act_as_if_postgresql_repeated_them_after_a_wait():
    run_schedules(Judge(repeats=True))


if __name__ == "__main__":
    run_tests("row_locks_postgresql", globals())

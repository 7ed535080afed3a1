#!/usr/bin/env python3
"""PostgreSQL judges row locks in lockstep: results, errors, who waits for whom, and the final rows.
RQ_SCHEDULES sets the number of seeds.

No difference is tolerated, so the schedules avoid what neither system promises. Each statement locks rows of one group,
and only two transactions use a group at a time, so waiters never race. No result depends on the order of checks.

The schedules of edition 2 add triggers, a full-text index, nested locking clauses, and work on other tables.
"""

import os
import random
from collections import Counter
from concurrent.futures import wait

from interleavings_test import CLIENTS, COMMIT_SEED, HANG_SECONDS, LONG, PostgreSQL, in_background, libpq, run_tests
from row_locking import Database, finished, outcome, wait_for

LONG_SCHEDULES = {1: 200, 2: 40}  # by edition; an interactive migration waits up to a second for young transactions
STEPS, GROUPS, TABLES = 120, (10, 20, 30), ("t", "part", "pin")
SCHEMA = """CREATE TABLE t(id INTEGER PRIMARY KEY, u INTEGER UNIQUE, v INTEGER){0};
    CREATE TABLE part(id INTEGER PRIMARY KEY, parent INTEGER REFERENCES t ON DELETE CASCADE){0};
    CREATE TABLE pin(id INTEGER PRIMARY KEY REFERENCES t){0};
    INSERT INTO t VALUES(10, 10, 0), (11, 11, 1), (20, 20, 0), (21, 21, 1), (30, 30, 0), (31, 31, 1)"""
ERRORS = {"unique constraint": "unique", "foreign key": "foreign key", "deadlock": "deadlock", "nowait": "busy"}
ERRORS |= {"could not obtain lock": "busy", "lock timeout": "waits", "overlap": "overlap"}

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

MORE_TABLES = """CREATE TABLE audit(id INTEGER, was INTEGER, becomes INTEGER);
    CREATE TABLE taken(id INTEGER, job INTEGER); CREATE TABLE hit(id INTEGER PRIMARY KEY, k INTEGER);
    CREATE TABLE hits(id INTEGER PRIMARY KEY, n INTEGER); CREATE TABLE removals(id INTEGER PRIMARY KEY, n INTEGER);
    INSERT INTO hits SELECT id, 0 FROM t UNION SELECT id + 1, 0 FROM t; INSERT INTO removals SELECT * FROM hits;
    CREATE TABLE booking(id INTEGER PRIMARY KEY, day INTEGER); INSERT INTO booking VALUES(1, 0);
    CREATE TABLE other(id INTEGER PRIMARY KEY, v INTEGER); INSERT INTO other VALUES(1, 0);
    CREATE VIEW shown AS SELECT v AS amount, id FROM t WHERE v >= 0;
    CREATE VIEW parts AS SELECT p.id, parent, amount FROM shown JOIN part p ON parent = shown.id"""
TRIGGERS = {  # a counter exists for every key, because only we would lock an absent one
    "AFTER INSERT ON t": "INSERT INTO audit VALUES(NEW.id, -1, NEW.v)",
    "AFTER UPDATE ON t": "INSERT INTO audit VALUES(NEW.id, OLD.v, NEW.v)",
    "AFTER DELETE ON t": "INSERT INTO audit VALUES(OLD.id, OLD.v, -1)",
    "BEFORE INSERT ON hit": "UPDATE hits SET n = n + 1 WHERE id = NEW.k",
    "AFTER DELETE ON hit": "INSERT INTO audit VALUES(OLD.id, OLD.k, -1)",
    "AFTER DELETE ON part": "UPDATE removals SET n = n + 1 WHERE id = OLD.parent",
}
BOOKING_EVENTS = ("BEFORE INSERT ON booking", "BEFORE UPDATE ON booking")
OVERLAPS = "EXISTS(SELECT 1 FROM booking WHERE id <> NEW.id AND abs(day - NEW.day) < 2)"
ADD_WORDS = "INSERT INTO words(rowid, u, v) VALUES(NEW.id, NEW.u, NEW.v)"
REMOVE_WORDS = "INSERT INTO words(words, rowid, u, v) VALUES('delete', OLD.id, OLD.u, OLD.v)"
INDEXES = [  # the options of FTS5, and what follows an UPDATE and a DELETE
    ("", "UPDATE words SET u = NEW.u, v = NEW.v WHERE rowid = NEW.id", "DELETE FROM words WHERE rowid = OLD.id"),
    (", content=t, content_rowid=id", f"{REMOVE_WORDS}; {ADD_WORDS}", REMOVE_WORDS),
]
# No claim waits for a second row: the judge would repeat it and choose another, if the holder released a skipped one.
NEXT = "FROM t WHERE id {in_group} ORDER BY v, id LIMIT 1 FOR UPDATE SKIP LOCKED"
NESTED_ONE_ROW = (
    ["INSERT INTO hit VALUES({new}, {id})", "UPDATE hits SET n = n * 2 WHERE id = {id} RETURNING *"],
    [
        "SELECT * FROM (SELECT * FROM t WHERE id = {id} FOR {strength} {nowait}) s",
        "SELECT * FROM (SELECT v, id FROM t) s WHERE id = {id} FOR {strength} {nowait}",
        "SELECT coalesce((SELECT v FROM t WHERE id = {id} FOR {strength} {nowait}), -1)",
        "WITH w AS (SELECT * FROM t WHERE id = {id} FOR {strength} {nowait}) SELECT * FROM w",
        "SELECT * FROM shown WHERE id = {id} FOR {strength} {nowait}",
        "SELECT * FROM shown WHERE id {in_group} ORDER BY amount, id LIMIT 1 FOR {strength} SKIP LOCKED",
        "SELECT count(*) FROM (SELECT id FROM t WHERE id {in_group} FOR {strength} SKIP LOCKED) s",
        "INSERT INTO taken SELECT {new}, v FROM t WHERE id = {id} FOR {strength} {nowait} RETURNING *",
        f"INSERT INTO taken SELECT {{new}}, id {NEXT} RETURNING *",
        f"UPDATE t SET v = v + 1 WHERE id = (SELECT id {NEXT}) RETURNING *",
        f"WITH w AS (SELECT id AS job {NEXT}) UPDATE t SET v = v + 1 FROM w WHERE id = job RETURNING id, v",
    ],
)
NESTED_MANY_ROWS = (
    [*NESTED_ONE_ROW[0], "INSERT INTO hit SELECT {new} * 100 + id, id FROM t WHERE id {in_group}"],
    [
        *NESTED_ONE_ROW[1],
        "SELECT * FROM (SELECT * FROM t WHERE id {in_group} ORDER BY v DESC, id LIMIT 2 FOR {strength} {nowait}) s",
        "SELECT * FROM parts WHERE parent = {id} FOR {strength} {nowait}",
        "SELECT * FROM hits h JOIN (SELECT id FROM t) s ON s.id = h.id WHERE h.id = {id} FOR {strength} OF s",
        "SELECT * FROM t WHERE id = {id} AND id IN (SELECT id FROM hits) FOR {strength}",
        "UPDATE hits SET n = coalesce((SELECT v FROM t WHERE id = {other} FOR {strength}), 0) WHERE id = {id}",
        "DELETE FROM hit WHERE id IN (SELECT id FROM hit WHERE k = {id} FOR UPDATE SKIP LOCKED) RETURNING *",
        """WITH w AS (SELECT id FROM hit WHERE k {in_group} ORDER BY id LIMIT 2 FOR UPDATE SKIP LOCKED)
           DELETE FROM hit WHERE id IN (SELECT id FROM w) RETURNING *""",
        """UPDATE hits SET n = n + 1 WHERE id IN
           (SELECT id FROM hits WHERE id {in_group} ORDER BY n, id LIMIT 2 FOR UPDATE SKIP LOCKED) RETURNING *""",
    ],
)
BOOKINGS = 40  # a group of its own
BOOK = ["INSERT INTO booking VALUES({new}, {new} % 23)", "UPDATE booking SET day = {new} % 23 WHERE id = 1"]
MIGRATIONS = [
    ["ALTER TABLE other ADD c{new} INTEGER DEFAULT {new}"],
    ["CREATE INDEX i{new} ON other(v); ANALYZE other"],
    ["BEGIN IMMEDIATE", "ALTER TABLE other ADD c{new} INTEGER", "UPDATE other SET c{new} = v", "COMMIT"],
    ["PRAGMA migration_timeout=600000", "BEGIN", "CREATE TABLE x(v INTEGER)", "DROP TABLE x", "COMMIT"],
    ["PRAGMA foreign_key_check(other)", "ANALYZE other"],
]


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
    edition, groups, tables = 1, GROUPS, TABLES

    @staticmethod
    def schemas(seed):
        """Ours and PostgreSQL's."""
        return SCHEMA.format("WITHOUT ROWID" if seed % 2 else ""), SCHEMA.format("WITH(autovacuum_enabled=off)")

    def __init__(self, ours, judge, seed, seen):
        self.ours, self.judge, self.seen, self.dice = ours, judge, seen, random.Random(seed)
        self.history, self.users = [f"seed {seed}"], {group: set() for group in self.groups}
        self.savepoints, self.ids = {}, {}  # of the clients that are in a transaction
        self.waiting = {}  # by client: the holder, the SQL and our future
        self.ended = set()  # the IDs of earlier transactions
        self.serial_ids = set()

    def __str__(self):
        return "\n".join(self.history)

    def both(self, client, sql):
        self.history.append(f"{client}: {sql}")
        result, expected = outcome(self.ours[client], sql), self.judge.execute(client, sql)
        assert comparable(result) == comparable(expected), f"{self}\nexpected {expected}, but got {result}"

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

    def templates(self, group):
        return MANY_ROWS if self.judge.repeats else ONE_ROW

    def lock(self, client, group):
        writes, others = self.templates(group)
        sql = self.dice.choice(writes + others if client in self.savepoints else writes).format(
            id=group + self.dice.choice((0, 0, 0, 1, 2)),
            other=group + self.dice.randrange(3),
            new=1000 + len(self.history),
            in_group=f"BETWEEN {group} AND {group + 9}",
            strength=self.dice.choice(("UPDATE", "NO KEY UPDATE", "SHARE")),
            nowait=self.dice.choice(("", "", "NOWAIT")),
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
        blockers = {id_: holder for id_, holder in blockers.items() if id_ not in self.serial_ids}
        for new in blockers.keys() - self.ids.values() - self.ended:
            self.ids[latest] = new
        expected = {id_: self.ids[self.waiting[c][0]] if c in self.waiting else None for c, id_ in self.ids.items()}
        if blockers != expected or not self.waiting.keys() & self.savepoints.keys() <= self.ids.keys():
            return False
        return self.waiting.keys() <= self.ids.keys() or self.ours.waiters() == len(self.waiting)  # single writes

    def query(self, client):
        self.both(client, f"SELECT * FROM {self.dice.choice(self.tables)}")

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
            self.query(client)
        else:
            self.lock(client, self.dice.choice(groups))
        wait_for(lambda: self.has_the_same_waiters(client), self, HANG_SECONDS, pause=0.001)

    def run(self):
        for _ in range(STEPS):
            self.step(self.dice.choice([c for c in range(CLIENTS) if c not in self.waiting]), is_ending=False)
        while self.savepoints:
            self.step(min(self.savepoints.keys() - self.waiting.keys()), is_ending=True)
        for table in self.tables:
            self.both(0, f"SELECT * FROM {table}")


def sqlite_trigger(name, event, body):
    return f"CREATE TRIGGER {name} {event} BEGIN {body}; END"


def postgresql_trigger(name, event, body):
    return f"""CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body}; RETURN NEW; END $$;
        CREATE TRIGGER {name} {event} FOR EACH ROW EXECUTE FUNCTION {name}()"""


class Edition2Schedule(Schedule):
    edition, groups = 2, (*GROUPS, BOOKINGS)
    tables = (*TABLES, "audit", "taken", "hit", "hits", "removals", "booking")

    @staticmethod
    def schemas(seed):
        """An advisory lock stands for the common lock of the triggers that query a table."""
        options, updated, deleted = INDEXES[seed // 2 % 2]
        index = f"CREATE VIRTUAL TABLE words USING fts5(u, v{options}); INSERT INTO words(rowid, u, v) SELECT * FROM t"
        ours = [*TRIGGERS.items(), *((e, f"SELECT RAISE(ABORT, 'overlap') WHERE {OVERLAPS}") for e in BOOKING_EVENTS)]
        ours += [("AFTER INSERT ON t", ADD_WORDS), ("AFTER UPDATE ON t", updated), ("AFTER DELETE ON t", deleted)]
        check = f"PERFORM pg_advisory_xact_lock(TG_RELID::bigint); IF {OVERLAPS} THEN RAISE 'overlap'; END IF"
        theirs = [*TRIGGERS.items(), *((event, check) for event in BOOKING_EVENTS)]
        our_tables, their_tables = (f"{schema}; {MORE_TABLES}" for schema in Schedule.schemas(seed))
        return (
            ";".join([our_tables, index, *(sqlite_trigger(f"g{n}", *one) for n, one in enumerate(ours))]),
            ";".join([their_tables, *(postgresql_trigger(f"g{n}", *one) for n, one in enumerate(theirs))]),
        )

    def templates(self, group):
        if group == BOOKINGS:
            return BOOK if self.judge.repeats else BOOK[:1], []  # PostgreSQL locks the row before the trigger waits
        if self.dice.random() < 0.5:
            return super().templates(group)
        return NESTED_MANY_ROWS if self.judge.repeats else NESTED_ONE_ROW

    def query(self, client):
        """The index must show the same uncommitted changes as its table."""
        super().query(client)
        value = self.dice.randrange(3)
        self.history.append(f"{client}: " + (search := f"SELECT rowid FROM words('v:{value}')"))
        found, expected = outcome(self.ours[client], search), f"SELECT id FROM t WHERE v = {value}"
        assert comparable(found) == sorted(self.judge.execute(client, expected)), f"{self}\nbut got {found}"

    def serial(self, *statements):
        """The other clients do not use these tables, so each statement must end while their transactions are open."""
        for sql in statements:
            self.history.append(f"s: {sql}")
            result = finished(in_background(self.run_serially, sql), self)
            expected = [] if sql.startswith("PRAGMA") else self.judge.query(sql.removesuffix(" IMMEDIATE"))
            assert comparable(result) == sorted(expected), f"{self}\nexpected {expected}, but got {result}"
        self.serial_ids |= {one["id"] for one in self.ours.transactions()} - {*self.ids.values()} - self.ended

    def run_serially(self, sql):
        if ";" in sql:
            return list(self.ours["s"].executescript(sql))
        result = outcome(self.ours["s"], sql)
        return [] if sql.startswith("PRAGMA migration_timeout") and isinstance(result, list) else result

    def step(self, client, is_ending):
        choice, new = self.dice.random(), 1000 + len(self.history)
        if self.ours["s"].in_transaction:
            if choice < 0.3:
                self.serial("SELECT * FROM other", self.dice.choice(("COMMIT", "ROLLBACK")))
        elif choice < 0.05:
            self.serial("BEGIN IMMEDIATE", f"UPDATE other SET v = v + {new} RETURNING *")
            self.seen["serial"] += 1
        elif choice < 0.1:
            self.serial(*(sql.format(new=new) for sql in self.dice.choice(MIGRATIONS)))
            self.serial("PRAGMA migration_timeout=0", "SELECT * FROM other")
            self.seen["migration"] += 1
        super().step(client, is_ending)

    def run(self):
        super().run()
        if self.ours["s"].in_transaction:
            self.serial("COMMIT")
        self.serial("SELECT * FROM other")
        self.ours.node.execute("INSERT INTO words(words, rank) VALUES('integrity-check', 1)")
        assert self.ours.node.rows("SELECT rowid, * FROM words") == self.ours.node.rows("SELECT * FROM t"), self


def run_schedules(judge, kind=Schedule):
    seen, count = Counter(), int(os.environ.get("RQ_SCHEDULES") or (LONG_SCHEDULES[kind.edition] if LONG else 4))
    with Database(3 if LONG else 1, edition=kind.edition) as ours:
        for seed in range(COMMIT_SEED, COMMIT_SEED + count):
            our_schema, their_schema = kind.schemas(seed)
            judge.query(f"DROP SCHEMA {judge.name} CASCADE; CREATE SCHEMA {judge.name}; {their_schema}")
            with ours.case(our_schema):
                kind(ours, judge, seed, seen).run()
        assert ours.counters()["deadlocks"] == seen["deadlock"]
    judge.close()
    print("    ", dict(seen))


def test_statements_on_one_row_wait_and_deadlock_as_in_postgresql():
    run_schedules(Judge(repeats=False))


def test_other_statements_act_as_if_postgresql_repeated_them_after_a_wait():
    run_schedules(Judge(repeats=True))


def test_edition_2_with_triggers_and_nested_clauses_waits_as_postgresql_does():
    run_schedules(Judge(repeats=False), Edition2Schedule)


def test_edition_2_with_triggers_and_nested_clauses_on_several_rows():
    run_schedules(Judge(repeats=True), Edition2Schedule)


if __name__ == "__main__":
    run_tests("row_locks_postgresql", globals())

#!/usr/bin/env python3
"""Triggers and FTS5 with row locks, in edition 2. RQ_SCHEDULES sets the number of seeds.

Plain SQLite judges the results, the rows and undo. A server without row locks judges the change stream. Only row locks
leave gaps between generated rowids, so the random schedules compare the order of those rows, and not their rowids.
"""

import contextlib
import itertools
import os
import random
import sqlite3
from dataclasses import dataclass
from pathlib import Path

from interleavings_test import COMMIT_SEED, LONG, in_background, run_tests
from row_locking import Database, finished, rqlitepp

# isort: split
from activity_test import shell
from event_source import json_lines
from history_harness import Archive, sync
from history_stores import open_store

SCHEDULES = int(os.environ.get("RQ_SCHEDULES") or (20 if LONG else 1))
WORDS = ("red", "green", "blue")
RANK = "round(rank * 1e6)"  # round(rank, 6) of SQLite 3.40 does not always give the nearest double
RANKED = f"rowid, w, {RANK}"
COMMON = """CREATE TABLE t(k INTEGER PRIMARY KEY, v INTEGER UNIQUE, w TEXT); CREATE TABLE log(what, k, v);
    CREATE TABLE c(id INTEGER PRIMARY KEY, k REFERENCES t ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TABLE n(k INTEGER PRIMARY KEY, n); INSERT INTO n VALUES(1, 0), (2, 0), (3, 0); CREATE TABLE noise(x)"""
ROWS = """INSERT INTO t VALUES(1, 1, 'red'), (2, 2, 'red green'), (3, 3, 'blue');
    INSERT INTO c VALUES(1, 1), (2, 1), (3, 2)"""
QUERIES = [f"SELECT * FROM {table} ORDER BY rowid" for table in ("t", "log", "c", "n")]
WRITES = [
    "INSERT {conflict} INTO t VALUES({k}, {v}, {text}), ({j}, {v} + 1, {word}) RETURNING *",
    "REPLACE INTO t VALUES({k}, {v}, {text})",
    "INSERT INTO t VALUES({k}, {v} + 10, {text}) ON CONFLICT(k) DO UPDATE SET w = excluded.w",
    "UPDATE {conflict} t SET v = v + {j}, w = {text} WHERE k >= {k}",
    "UPDATE {conflict} t SET k = {j} WHERE k = {k}",
    "UPDATE t SET w = {text} WHERE k <= {k} RETURNING k",
    "DELETE FROM t WHERE k = {k}",
    "INSERT {conflict} INTO c SELECT k + {v}, k FROM t ORDER BY k",
    "DELETE FROM c WHERE id > {v}",
]
SAVEPOINTS = ["SAVEPOINT s", "SAVEPOINT s", "ROLLBACK TO s", "ROLLBACK TO s", "RELEASE s"]


@dataclass
class Schema:
    sql: str
    writes: tuple = ()
    queries: tuple = ()
    noise: tuple = ()  # commits of others, which together change nothing but the shadow tables
    is_recursive: bool = False
    can_undo: bool = True
    needs_new_sqlite: bool = False  # newer than Python's, so the server without row locks is the only judge


def triggers(*definitions):
    return ";".join(f"CREATE TRIGGER g{n} {event} BEGIN {body}; END" for n, (event, body) in enumerate(definitions))


def audit(table):
    for time, verb in itertools.product(("BEFORE", "AFTER"), ("INSERT", "UPDATE", "DELETE")):
        row = "OLD" if verb == "DELETE" else "NEW"
        yield f"{time} {verb} ON {table}", f"INSERT INTO log VALUES('{time} {verb} {table}', {row}.k, {row}.rowid)"


def index(options, *definitions, writes=(), columns=RANKED, **others):
    """The full-text table f. Its ranks also depend on the totals and sizes that FTS5 keeps."""
    removal = "DELETE FROM f WHERE rowid = -5"
    if definitions == BY_COMMAND:
        removal = "INSERT INTO f(f, rowid, w) VALUES('delete', -5, 'red')"
    return Schema(
        f"CREATE VIRTUAL TABLE f USING fts5({options}); {triggers(*definitions)}".rstrip("; "),
        writes,
        tuple(f"SELECT {columns} FROM f{match} ORDER BY rowid" for match in ("", *(f"('{word}')" for word in WORDS))),
        ("INSERT INTO f(rowid, w) VALUES(-5, 'red')", removal),
        **others,
    )


ADD = "INSERT INTO f(rowid, w) VALUES(NEW.k, NEW.w)"
REMOVE = "INSERT INTO f(f, rowid, w) VALUES('delete', OLD.k, OLD.w)"
BY_COMMAND = ("AFTER INSERT ON t", ADD), ("AFTER DELETE ON t", REMOVE), ("AFTER UPDATE ON t", f"{REMOVE}; {ADD}")
BY_ROWID = (
    ("AFTER INSERT ON t", ADD),
    ("AFTER DELETE ON t", "DELETE FROM f WHERE rowid = OLD.k"),
    ("AFTER UPDATE ON t", "UPDATE f SET rowid = NEW.k, w = NEW.w WHERE rowid = OLD.k"),
)
TRIGGER_SCHEMAS = [
    Schema(triggers(*audit("t"), *audit("c"))),
    Schema(triggers(*audit("t"), *audit("c")), is_recursive=True),  # REPLACE now fires the triggers of DELETE
    Schema(
        triggers(
            ("AFTER INSERT ON c", "UPDATE n SET n = n + 1 WHERE k = NEW.k"),
            ("AFTER DELETE ON c", "UPDATE n SET n = n - 1 WHERE k = OLD.k"),
            ("AFTER UPDATE OF w ON t", "INSERT INTO n VALUES(NEW.k, 0) ON CONFLICT(k) DO UPDATE SET n = n + 10"),
            ("BEFORE DELETE ON t", "DELETE FROM n WHERE k = OLD.v"),
            ("AFTER INSERT ON t", "UPDATE t SET w = upper(w) WHERE k = NEW.k"),
        )
    ),
    Schema(
        triggers(
            *audit("t"),
            ("BEFORE INSERT ON t WHEN NEW.v % 4 = 0", "SELECT RAISE(IGNORE)"),
            ("AFTER INSERT ON c WHEN NEW.id % 4 = 0", "UPDATE n SET n = n + 1; SELECT RAISE(FAIL, 'fails')"),
            ("BEFORE UPDATE ON t WHEN NEW.v % 5 = 0", "SELECT RAISE(FAIL, 'fails')"),
            ("AFTER UPDATE ON t WHEN NEW.v % 7 = 0", "SELECT RAISE(ABORT, 'aborts')"),
            ("BEFORE DELETE ON c", "SELECT RAISE(ABORT, 'the last') WHERE (SELECT count(*) FROM c) = 1"),
            ("AFTER DELETE ON t", "SELECT RAISE(IGNORE) WHERE OLD.k % 2; DELETE FROM n WHERE k = OLD.k"),
        )
    ),
    Schema(
        "CREATE VIEW shown AS SELECT k, v, w, n FROM t LEFT JOIN n USING(k);"
        + triggers(
            *audit("t"),
            (
                "INSTEAD OF INSERT ON shown",
                "INSERT INTO t VALUES(NEW.k, NEW.v, NEW.w); REPLACE INTO n VALUES(NEW.k, 0)",
            ),
            ("INSTEAD OF UPDATE ON shown", "UPDATE n SET n = NEW.n WHERE k = OLD.k"),
            ("INSTEAD OF DELETE ON shown", "DELETE FROM t WHERE k = OLD.k"),
        ),
        (
            "INSERT {conflict} INTO shown VALUES({k}, {v}, {text}, 0)",
            "UPDATE shown SET n = n + v WHERE k >= {k}",
            "DELETE FROM shown WHERE v = {v} OR k = {k}",
        ),
        ("SELECT * FROM shown ORDER BY k",),
    ),
    Schema(
        triggers(
            ("AFTER UPDATE ON t", "UPDATE t SET w = NEW.w || '+' WHERE k = NEW.k + 1"),
            ("AFTER DELETE ON c", "DELETE FROM t WHERE k = OLD.id + 3; UPDATE n SET n = (SELECT count(*) FROM c)"),
            ("AFTER INSERT ON t", "INSERT INTO log VALUES('chain', NEW.k, 3)"),
            ("AFTER INSERT ON log WHEN NEW.v", "INSERT INTO log VALUES('chain', NEW.k, NEW.v - 1)"),
        ),
        is_recursive=True,
    ),
]
INDEX_SCHEMAS = [
    index("w", *BY_ROWID, is_recursive=True),
    index("w, content=t, content_rowid=k", *BY_COMMAND, is_recursive=True),
    index("w, content=''", *BY_COMMAND, is_recursive=True, can_undo=False),
    index(
        "w, content='', contentless_delete=1",
        *BY_ROWID,
        is_recursive=True,
        can_undo=False,
        needs_new_sqlite=True,
    ),
    index(
        "w",
        writes=(
            "INSERT {conflict} INTO f(rowid, w) VALUES({k}, {text}), ({j}, {word})",
            "UPDATE {conflict} f SET rowid = rowid + {j} - 3 WHERE rowid BETWEEN 3 AND {k}",
            "DELETE FROM f WHERE rowid = {k}",
        ),
        needs_new_sqlite=True,  # for OR IGNORE and OR FAIL
    ),
    index(
        "w, extra UNINDEXED, prefix=2",
        writes=(
            "INSERT INTO f(rowid, w, extra) VALUES({k}, {text}, 0.5), ({j}, {word}, x'00')",
            "REPLACE INTO f(rowid, w, extra) SELECT k, w, v FROM t",
            "REPLACE INTO f(rowid, w) VALUES({k}, {text})",
            "UPDATE f SET extra = {v} WHERE f MATCH {word}",
            "UPDATE OR REPLACE f SET rowid = {j}, w = {text} WHERE rowid = {k}",
            "DELETE FROM f WHERE rowid > {k} AND f MATCH {word}",
        ),
        columns=RANKED + ", quote(extra)",
    ),
    index(
        "w",
        ("AFTER UPDATE ON t", "INSERT INTO f VALUES(OLD.w || ' ' || NEW.v); INSERT INTO log VALUES('f', NEW.k, 0)"),
        writes=(
            "INSERT INTO f VALUES({text}), ({word})",
            "INSERT INTO f SELECT w FROM t ORDER BY k",
            "DELETE FROM f WHERE rowid = (SELECT max(rowid) FROM f)",
        ),
        columns=f"w, {RANK}",
    ),
]


def outcome(connection, sql):
    try:
        return list(connection.execute(sql))
    except (rqlitepp.Error, sqlite3.Error) as error:
        return str(error)


def plain_sqlite(schema):
    plain = sqlite3.connect(":memory:", isolation_level=None)
    plain.executescript("PRAGMA foreign_keys=ON;" + schema)
    return plain


class Comparison:
    def __init__(self, db, serial, schema, sql, seed):
        self.db, self.schema = db, schema
        self.judge = serial["a"] if schema.needs_new_sqlite else plain_sqlite(sql)
        self.tested = {"with": db["a"]} if schema.needs_new_sqlite else {"without": serial["a"], "with": db["a"]}
        self.dice, self.history = random.Random(f"{seed} {sql}"), [f"seed {seed}", sql]
        self.queries = [*QUERIES, *schema.queries]
        self.has_index = bool(schema.noise)
        for one in (db.node, serial.node, self.judge):
            one.execute(f"PRAGMA recursive_triggers={schema.is_recursive:d}")

    def __str__(self):
        return ";\n".join(self.history)

    def run(self, *statements):
        """Returns whether the last one has succeeded."""
        for sql in statements:
            self.history.append(sql)
            expected = outcome(self.judge, sql)
            for name, connection in self.tested.items():
                result = finished(in_background(outcome, connection, sql), self)
                assert result == expected, f"{self};\nexpected {expected}, but got {result} {name} row locks"
        return not isinstance(expected, str)

    def write(self, count, others=()):
        for template in self.dice.choices([*WRITES, *self.schema.writes * 3, *others], k=count):
            sql = template.format(
                conflict=self.dice.choice(("", "OR FAIL", "OR IGNORE", "OR REPLACE")),
                k=self.dice.randint(1, 5),
                j=self.dice.randint(1, 5),
                v=self.dice.randint(1, 9),
                word=repr(self.dice.choice(WORDS)),
                text=repr(" ".join(self.dice.choices(WORDS, k=self.dice.randint(1, 3)))),
            )
            if self.run(sql) and template not in others:
                self.run("SELECT changes()")

    def transaction(self, upgrade=None):
        self.run("BEGIN", "INSERT INTO n VALUES(0, 0) ON CONFLICT DO UPDATE SET n = n + 1")
        self.write(2)
        self.run("SAVEPOINT s")
        for _ in range(2):
            self.write(7, SAVEPOINTS)
            assert [(one["row_locks"], one["write_lock"]) for one in self.db.transactions()] == [(True, False)], self
            for sql in (*self.schema.noise, "INSERT INTO noise VALUES(1)"):
                self.db.node.execute(sql)
            # At a savepoint, FTS5 may flush its index. Only plain SQLite's changes() then counts that internal write.
            counter = "NULL" if self.has_index and self.history[-1] in SAVEPOINTS else "changes()"
            self.run(f"SELECT {counter} FROM (SELECT count(*) FROM noise)", *self.queries)  # the view has to catch up
        if upgrade:
            self.run(upgrade)
        self.write(4, SAVEPOINTS)
        self.run("COMMIT", *self.queries)

    def single_writes(self):
        """Each has a trial run, because a transaction uses its tables."""
        self.db.play("b: SELECT 1 FROM t, c, n, log WHERE 0 FOR UPDATE")
        if self.has_index:
            self.db.play("b: " + self.schema.noise[0] + " | b: " + self.schema.noise[1])
        self.write(8)
        self.db.play("b: COMMIT")
        self.run(*self.queries)

    def check_index(self):
        if self.has_index:
            self.run("INSERT INTO f(f, rank) VALUES('integrity-check', 1)")

    def undo(self, archive):
        """Of one more transaction."""
        before = [outcome(self.judge, sql) for sql in self.queries]
        self.transaction()
        index = self.db.node.applied()
        sync(self.db.node)
        archive.run("undo", "-index", index, "-o", script := Path(self.db.base, f"undo{index}.sql"))
        assert shell(self.db.node, f".read {script}")[0] == 0, self
        after = [outcome(self.db["a"], sql) for sql in self.queries]
        assert after == before, f"{self};\nundo should restore {before}, but gave {after}"


@contextlib.contextmanager
def captured(server, node):
    """Gives a list, which afterward has the events of each commit, without their rowids."""
    commits = []
    with json_lines(node.http_addr, f"&since={server.node.applied()}") as messages:
        yield commits
        server.node.execute("INSERT INTO noise VALUES('end')")
        for message in messages:
            events = [(one["table"], one.get("before"), one.get("after")) for one in message["events"]]
            if ("noise", None, {"x": "end"}) in events:
                return
            if events := [event for event in events if event[0] != "noise"]:
                commits.append(events)


def compare(schemas):
    db = Database(2, ["-watch"], edition=2)
    with open_store(None) as store:
        archive = Archive(store, db.base)
        for node in db.nodes:
            node.args = [*node.args, *archive.flags]
        with db, Database(1, ["-watch"], edition=2) as serial:
            serial.node.execute("PRAGMA row_locks=OFF")
            sync(db.node)
            for seed, schema in itertools.product(range(COMMIT_SEED, COMMIT_SEED + SCHEDULES), schemas):
                sql = f"{COMMON}; {schema.sql}; {ROWS}"
                with db.case(sql), serial.case(sql):
                    run = Comparison(db, serial, schema, sql, seed)
                    with captured(db, db.followers()[0]) as events, captured(serial, serial.node) as expected:
                        run.transaction()
                        run.single_writes()
                        run.transaction("CREATE TABLE x(y)")
                        if run.has_index:
                            run.transaction("INSERT INTO f(f) VALUES('optimize')")
                    assert events == expected != [], f"{run};\nexpected {expected}, but captured {events}"
                    run.check_index()
                    if schema.can_undo:
                        run.undo(archive)


def test_triggers_have_the_effects_of_plain_sqlite():
    compare(TRIGGER_SCHEMAS)


def test_full_text_indexes_have_the_contents_of_plain_sqlite():
    compare(INDEX_SCHEMAS)


def test_overlapping_transactions_get_the_rowids_of_plain_sqlite():
    """The clients take turns, and commit in reverse order. None rolls back, so no gap may appear."""
    schema = """CREATE TABLE t(k INTEGER PRIMARY KEY, w); CREATE TABLE log(id INTEGER PRIMARY KEY AUTOINCREMENT, k, f);
        CREATE VIRTUAL TABLE f USING fts5(w); CREATE VIRTUAL TABLE bare USING fts5(w, content='');
        CREATE TRIGGER g AFTER INSERT ON t BEGIN
            INSERT INTO f VALUES(NEW.w); INSERT INTO log VALUES(NULL, NEW.k, last_insert_rowid()); END"""
    inserts = ["t(w) VALUES('red {}')", "f VALUES('red {}'), ('')", "bare VALUES('{}')"]
    queries = ["SELECT * FROM t", "SELECT * FROM log", "SELECT * FROM sqlite_sequence", "SELECT rowid, w FROM f('red')"]
    queries += [f"SELECT rowid FROM bare('{name}')" for name in "abx"]
    plain = plain_sqlite(schema)
    with Database(2, edition=2) as db, db.case(schema):
        for template, name in itertools.product(inserts * 2, "abx"):
            rowid = plain.execute(sql := "INSERT INTO " + template.format(name)).lastrowid
            db.play(f"{name}: {sql} | {name}: SELECT last_insert_rowid() -> {rowid}")
        db.play("b: COMMIT | a: COMMIT")
        for sql in [*queries, *(f"INSERT INTO {f}({f}) VALUES('integrity-check')" for f in ("f", "bare"))]:
            assert outcome(db["x"], sql) == list(plain.execute(sql)), sql


def test_a_single_write_passes_transactions_on_a_connection_that_has_not_opened_the_index():
    """Each transaction keeps a connection, so the trials keep getting new ones."""
    with Database(1, edition=2) as db:
        db.node.execute(f"{COMMON}; {index('w', BY_ROWID[0]).sql}")
        for key, name in enumerate("abcd", 1):
            write = "INSERT INTO t(k) VALUES(50)" if name == "a" else "INSERT INTO noise VALUES(1)"
            db.play(f"{name}: {write} | x: INSERT INTO t VALUES({key}, NULL, 'red')")
        db.play("x: SELECT rowid FROM f('red') -> 1 2 3 4")


if __name__ == "__main__":
    run_tests("row_locks_triggers", globals())

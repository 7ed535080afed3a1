#!/usr/bin/env python3
"""Random transactions, judged by plain SQLite: it runs the committed ones one after another and must give the same
responses and reach the same database.

usage: concurrent_random_test.py [name...]     (RQ_SEED, RQ_ROUNDS: another or a longer search)
"""

import collections
import os
import random
import re
import sqlite3

from connections import FRONT_ENDS, FailedError, Pipeline, Tx, commit_together, counts, started, threads
from harness import assert_equal_databases, run_tests

SEED, ROUNDS = int(os.environ.get("RQ_SEED", "1")), int(os.environ.get("RQ_ROUNDS", "40"))
SCHEMA = [
    "CREATE TABLE log(sequence INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT)",
    "CREATE TABLE account(id INTEGER PRIMARY KEY, n INT CHECK(n >= 0))",
    "INSERT INTO account VALUES(0, 9), (1, 9), (2, 9), (3, 9), (4, 9), (5, 9)",
    "CREATE TABLE item(id INTEGER PRIMARY KEY, k INT UNIQUE, v INT)",
    "CREATE TABLE part(item INT REFERENCES item ON DELETE CASCADE, v INT)",
    "CREATE TABLE pair(k INT PRIMARY KEY, v INT) WITHOUT ROWID",
    "CREATE TABLE audit(id INTEGER PRIMARY KEY, item INT)",
    "CREATE VIRTUAL TABLE words USING fts5(v)",
    "CREATE TRIGGER added AFTER INSERT ON item BEGIN INSERT INTO audit(item) VALUES(new.id); END",
]
TABLES = ["log", "account", "item", "part", "pair", "audit", "words"]
# Each # becomes a small number. Statements of one line stay together.
STATEMENTS = [
    *["UPDATE account SET n = n + # WHERE id = #"] * 3,
    "UPDATE account SET n = n - # - # WHERE id = #",
    "UPDATE account SET n = (SELECT count(*) FROM item) WHERE id = #",
    "UPDATE account SET n = n + 1 WHERE id = # RETURNING n",
    "SELECT n FROM account WHERE id = #",
    "SELECT count(*) > 3 FROM item",
    "SELECT v FROM item WHERE k = ##",
    "INSERT INTO item(k, v) VALUES(##, #)",
    "INSERT OR IGNORE INTO item(k, v) VALUES(##, #); INSERT INTO pair VALUES(###, last_insert_rowid() * changes())",
    "REPLACE INTO item(k, v) VALUES(##, #)",
    "INSERT INTO part SELECT id, # FROM item WHERE k = ##",
    "INSERT INTO part VALUES(##, #)",
    "DELETE FROM item WHERE k = ##",
    "INSERT INTO pair VALUES(#, 1) ON CONFLICT DO UPDATE SET v = v + 1",
    "SELECT v FROM pair WHERE k = #",
    "INSERT INTO words VALUES('w## w##')",
    "SELECT count(*) FROM words WHERE words MATCH 'w##'",
    "SAVEPOINT s; DELETE FROM item WHERE v = #; INSERT INTO words VALUES('undone'); ROLLBACK TO s",
    "SAVEPOINT s; UPDATE account SET n = n + 1 WHERE id = #; RELEASE s",
    "SELECT missing FROM item",
]
# For a libSQL client, an insert that generates a rowid takes the write lock.
WITHOUT_NEW_ROWIDS = [sql for sql in STATEMENTS if not re.search("INTO (item|part|words)", sql)]
FALLBACK = "INSERT INTO item(v) VALUES(#) RETURNING id"


def random_transaction(rng, name, choices=STATEMENTS):
    text = "; ".join(rng.choices(choices, k=rng.randint(1, 4)))
    statements = "".join(str(rng.randrange(6)) if c == "#" else c for c in text).split("; ")
    return [f"INSERT INTO log(name) VALUES('{name}')", *statements]


def counts_rows(sql):
    return sql.startswith(("INSERT", "UPDATE", "DELETE", "REPLACE")) and "RETURNING" not in sql


def response(connection, sql):
    """The rows, the number of changed rows, or the error that SQLite would report too."""
    try:
        rows = connection.run(sql)
    except FailedError as error:
        if "constraint failed" not in error.message and "no such column" not in error.message:
            raise
        return error.message.removeprefix("SQLite error: ").removeprefix("SQL input error: ").split(" (at offset")[0]
    return connection.changes if counts_rows(sql) else rows


class Judge:
    def __init__(self, original=None):
        self.db = sqlite3.connect(":memory:", isolation_level=None)
        if original:
            original.db.backup(self.db)
        else:
            self.db.executescript(";".join(SCHEMA))
        self.db.execute("PRAGMA foreign_keys=ON")

    def response(self, sql):
        try:
            rows = [list(row) for row in self.db.execute(sql)]
        except sqlite3.Error as error:
            return str(error)
        return self.db.execute("SELECT changes()").fetchone()[0] if counts_rows(sql) else rows

    def commit_if_same(self, statements, seen):
        self.db.execute("BEGIN")
        same = [self.response(sql) for sql in statements] == seen
        self.db.execute("COMMIT" if same else "ROLLBACK")
        return same

    def compare(self, cluster):
        for table in TABLES:
            sql = f"SELECT {'' if table == 'pair' else 'rowid, '}* FROM {table} ORDER BY 1"
            assert cluster.leader().rows(sql) == self.response(sql), (SEED, table)
        assert counts(cluster.leader())["refused"] == 0
        assert_equal_databases(cluster)


def test_a_transaction_conflicts_exactly_when_a_response_would_differ():
    rng, judge, outcomes = random.Random(SEED), Judge(), collections.Counter()
    with started(2, *SCHEMA, flags=["-fk"]) as cluster:
        clients = [kind(node) for kind in FRONT_ENDS for node in cluster.nodes]
        pending = {}  # client -> its statements and responses
        for number in range(ROUNDS):
            for index, client in enumerate(clients):
                if client not in pending:
                    if isinstance(client, Pipeline):
                        _, *statements = random_transaction(rng, "", WITHOUT_NEW_ROWIDS)
                        statements.insert(0, f"INSERT INTO log VALUES({-1 - number * len(clients) - index}, 'libSQL')")
                    else:
                        statements = random_transaction(rng, f"{number}-{index}")
                    client.begin()
                    seen = [response(client, sql) for sql in statements]
                    assert Judge(judge).commit_if_same(statements, seen), (SEED, statements, seen)
                    pending[client] = statements, seen
            batch = rng.sample(clients, rng.randint(1, len(clients)))
            for client, error in zip(batch, commit_together(cluster.leader(), batch), strict=True):
                statements, seen = pending.pop(client)
                same = judge.commit_if_same(statements, seen)
                assert not error if same else client.is_conflict(error), (SEED, error, statements, seen)
                outcomes["committed" if same else "conflict"] += 1
        judge.compare(cluster)
    print(dict(outcomes))
    assert len(outcomes) == 2


def test_mixed_modes_are_serializable_in_commit_order():
    committed, outcomes = {}, collections.Counter()

    def run_client(cluster, number):
        rng = random.Random(f"{SEED}/{number}")
        client = FRONT_ENDS[number % 4](cluster.nodes[number // 4])
        for serial in range(ROUNDS):
            name, mode = f"{number}-{serial}", rng.choice(["concurrent"] * 4 + ["immediate", "deferred", "plain"])
            statements = random_transaction(rng, name, [*STATEMENTS, FALLBACK])
            if mode == "plain":
                statements = [statements[0], f"UPDATE account SET n = n + 1 WHERE id = {rng.randrange(6)}"]
                client.node.execute(*statements, query="?transaction")
                committed[name] = statements, [1, 1]
                continue
            try:
                client.begin(mode=mode)
                seen = [response(client, sql) for sql in statements]
                client.run("COMMIT")
                committed[name] = statements, seen
                outcomes[mode] += 1
            except FailedError as error:
                assert mode != "immediate" and "database is locked" in error.message, (SEED, mode, error, statements)
                outcomes[mode + " failed"] += 1
                assert client.attempt("ROLLBACK") is None or isinstance(client, Tx)

    with started(2, *SCHEMA, flags=["-fk"]) as cluster:
        for client in [threads.submit(run_client, cluster, number) for number in range(8)]:
            client.result()
        order = [name for (name,) in cluster.leader().rows("SELECT name FROM log ORDER BY sequence")]
        assert sorted(order) == sorted(committed), (SEED, set(order) ^ set(committed))
        judge = Judge()
        for name in order:
            assert judge.commit_if_same(*committed[name]), (SEED, name, committed[name])
        judge.compare(cluster)
    print(dict(outcomes))
    assert outcomes["concurrent"] and outcomes["concurrent failed"]


if __name__ == "__main__":
    run_tests("concurrent_random", globals())

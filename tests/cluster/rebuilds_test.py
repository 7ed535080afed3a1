#!/usr/bin/env python3
"""With foreign keys on, a harmless rebuild gives SQLite's result, and one that loses rows changes nothing."""

import contextlib
import json
import sqlite3

from harness import Cluster, assert_equal_databases, run_tests

REFUSED = "cannot rebuild table users"


def child(name, parent, action="CASCADE"):
    return f"CREATE TABLE {name}(id INTEGER PRIMARY KEY, {name[-5:]}_of REFERENCES {parent} ON DELETE {action});"


def copy(name, parent, where=""):
    return child(f"new_{name}", parent) + f"INSERT INTO new_{name} SELECT * FROM {name} {where};"


def swap(name):
    return f"DROP TABLE {name}; ALTER TABLE new_{name} RENAME TO {name};"


SETUP = "CREATE TABLE users(id INTEGER PRIMARY KEY, name); INSERT INTO users VALUES(1, 'a'), (2, 'b');"
SETUP += child("carts", "users") + "INSERT INTO carts VALUES(1, 1), (2, 2), (3, NULL);"
ITEMS = child("items", "carts") + "INSERT INTO items VALUES(7, 1), (8, 2);"
NOTES = child("notes", "users", "SET NULL") + "INSERT INTO notes VALUES(5, 1); DELETE FROM carts;"
NEW = "CREATE TABLE new_users(id INTEGER PRIMARY KEY, name NOT NULL);"
COPY = NEW + "INSERT INTO new_users SELECT * FROM users;"
REBUILD = COPY + swap("users")
BOTH = swap("users") + swap("carts")
SAVE = "CREATE TABLE kept AS SELECT * FROM carts;"
PUT_BACK = "INSERT OR IGNORE INTO carts SELECT * FROM kept"

# Additions to the setup, and a script. These can be recognized even if each statement is a request.
PREPARED = [
    ("", COPY + copy("carts", "new_users") + BOTH),
    ("", COPY + copy("carts", "new_users", "WHERE id > 1") + BOTH),
    ("", SAVE + REBUILD + PUT_BACK + "; DROP TABLE kept"),
    ("", SAVE + REBUILD + PUT_BACK + " WHERE id > 1; DROP TABLE kept"),
    ("", COPY.replace("new_users", "users_archive") + "DROP TABLE users"),
    ("", NEW + swap("users")),
    (ITEMS, COPY + copy("carts", "new_users") + copy("items", "new_carts") + BOTH + swap("items")),
    (ITEMS + "UPDATE items SET items_of = 3;", SAVE + REBUILD + PUT_BACK),
    (NOTES, "CREATE TABLE k AS SELECT * FROM notes;" + REBUILD + "UPDATE notes SET notes_of = k.notes_of FROM k"),
]
HARMLESS = [
    *PREPARED,
    ("", REBUILD + "DROP TABLE carts"),
    ("", REBUILD + "DROP TABLE carts;" + child("carts", "users")),
    ("", REBUILD + "DELETE FROM main.[Carts]; INSERT INTO carts VALUES(9, 1)"),
    ("", REBUILD + "INSERT INTO carts VALUES(1, 1), (2, 2); ALTER TABLE carts RENAME TO baskets"),
    ("", "SAVEPOINT s;" + REBUILD + "ROLLBACK TO s; DELETE FROM carts WHERE id = 1; RELEASE s"),
    (ITEMS, REBUILD + "DROP TABLE items; DROP TABLE carts"),
]
LOSSY = [
    ("", REBUILD),
    (NOTES, REBUILD),
    ("", REBUILD + "INSERT INTO carts VALUES(9, 1)"),
    ("", REBUILD + "INSERT INTO carts SELECT 9, max(id) FROM users"),
    ("", REBUILD + copy("carts", "users") + swap("carts")),
    ("", REBUILD + "ALTER TABLE carts RENAME TO baskets"),
    ("", REBUILD + "SAVEPOINT s; DROP TABLE carts; ROLLBACK TO s; RELEASE s"),
    ("", REBUILD + SAVE + PUT_BACK),
    ("", REBUILD + SAVE + "REPLACE INTO carts SELECT * FROM kept"),
    ("", COPY + copy("carts", "users") + BOTH),
    (ITEMS, COPY + copy("carts", "new_users") + BOTH),
    (ITEMS, SAVE + REBUILD + PUT_BACK),
]
TABLES = "SELECT name, sql FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*'"


def contents(rows):
    return {name: (sql, [list(row) for row in rows(f"SELECT * FROM {name}")]) for name, sql in rows(TABLES)}


def in_sqlite(script, foreign_keys="ON"):
    with contextlib.closing(sqlite3.connect(":memory:")) as plain:
        plain.executescript(f"PRAGMA foreign_keys={foreign_keys}; {script}")
        return contents(plain.execute)


def split(script):
    return [statement for statement in script.split(";") if statement]


def one_by_one(node, script):
    query = ""
    for statement in split(script):
        response = node.json("POST", "/db/session?" + query, [statement])
        query = "session=" + response["session"]
        if "error" in response["results"][0]:
            break
    node.json("POST", "/db/session?close&" + query, [])
    return response


FORMS = {
    "list": lambda node, script: node.json("POST", "/db/execute", split(script)),
    "text": lambda node, script: node.json("POST", "/db/request", [script]),
    "atomic": lambda node, script: node.json("POST", "/db/execute?transaction", split(script)),
    "interactive": lambda node, script: one_by_one(node, f"BEGIN;{script};COMMIT"),
}


def run(node, send, setup, script):
    node.execute("PRAGMA foreign_keys=OFF", *(f"DROP TABLE {name}" for name, _ in node.rows(TABLES)), SETUP + setup)
    return json.dumps(send(node, script))


def test_harmless_scripts_run_as_in_sqlite():
    with Cluster(2, ["-fk"]) as cluster:
        node = cluster.start().leader()
        for form, send in (*FORMS.items(), ("single", one_by_one)):
            for setup, script in PREPARED if send is one_by_one else HARMLESS:
                response = run(node, send, setup, script)
                assert "error" not in response, (form, script, response)
                assert contents(node.rows) == in_sqlite(SETUP + setup + script), (form, script)
        assert_equal_databases(cluster)


def test_a_rebuild_that_loses_rows_changes_nothing():
    with Cluster(2, ["-fk"]) as cluster:
        node = cluster.start().leader()
        for setup, script in LOSSY:
            assert in_sqlite(SETUP + setup + script) != in_sqlite(SETUP + setup + script, "OFF"), script
            before = in_sqlite(SETUP + setup)
            for form, send in FORMS.items():
                assert REFUSED in run(node, send, setup, script), (form, script)
                assert contents(node.rows) == before, (form, script)
            response = run(node, one_by_one, setup, script)
            assert REFUSED in response and '"effect": "none"' in response, (script, response)
            assert before.items() <= contents(node.rows).items(), script
        assert_equal_databases(cluster)


if __name__ == "__main__":
    run_tests("rebuilds", globals())

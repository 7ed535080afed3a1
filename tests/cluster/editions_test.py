#!/usr/bin/env python3
"""Editions in the server (docs/reference/editions.md). Plain SQLite judges the migrations that RQ_SEED draws."""

import contextlib
import json
import os
import random
import sqlite3
from concurrent.futures import ThreadPoolExecutor

from databases_harness import Scoped, create
from disaster_harness import await_backup, change, enable_backups
from harness import BINARY, OLD_BINARY, Cluster, assert_equal_databases, basic, mixed, run_tests, wait_for
from history_harness import transfer_leadership
from history_undo_test import undo_file, write
from rebuild_test import rebuild
from secure_cluster import SecureCluster
from session_test import FailedError, Session

SEED = int(os.environ.get("RQ_SEED", os.environ.get("RQ_COMMIT_SEED", "1")))
QUOTED = """
CREATE TABLE jobs(id INTEGER PRIMARY KEY, state CHECK(state IN ("new", "done")), label AS (state || "!"));
CREATE INDEX open_jobs ON jobs(id) WHERE state = "new";
CREATE VIEW fresh AS SELECT id FROM jobs WHERE state = "new";
CREATE VIEW freshest AS SELECT max(id) FROM fresh;
CREATE TABLE log("entry" CHECK("entry" <> "nothing"));
CREATE TRIGGER logged AFTER DELETE ON jobs BEGIN INSERT INTO log VALUES("deleted"); END;
INSERT INTO jobs(state) VALUES('new'), ('done');
"""
FAMILY = [
    "CREATE TABLE parent(id INTEGER PRIMARY KEY, other_id REFERENCES other DEFERRABLE INITIALLY DEFERRED)",
    "CREATE TABLE other(id INTEGER PRIMARY KEY)",
    "CREATE TABLE child(id INTEGER PRIMARY KEY, parent_id REFERENCES Parent ON DELETE CASCADE)",
    "CREATE TABLE pet(parent_id REFERENCES parent ON DELETE SET NULL DEFERRABLE INITIALLY DEFERRED)",
    "INSERT INTO other VALUES(1); INSERT INTO parent VALUES(1, 1), (2, 1), (3, 1)",
    "INSERT INTO child VALUES(1, 1), (2, 2); INSERT INTO pet VALUES(1)",
]


def error_of(node, *statements, route="/db/execute"):
    response = node.json("POST", route, list(statements))
    return next((one["error"] for one in [response, *response["results"]] if "error" in one), "")


def settings(node):
    return [node.rows(f"PRAGMA {name}", "linearizable")[0][0] for name in ("edition", "foreign_keys", "row_locks")]


def create_in_edition_2(node, name):
    create(node, name)
    (database := Scoped(node, name)).execute("PRAGMA edition=2")
    return database


def refusal(action, *arguments, **options):
    try:
        action(*arguments, **options)
    except FailedError as error:
        return str(error)
    raise AssertionError("it was not refused")


@basic
def test_the_edition_decides_the_settings_that_are_not_explicit():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        for statement, expected in [
            ("SELECT 1", [1, 0, 0]),
            ("PRAGMA edition=2", [2, 1, 1]),
            ("PRAGMA foreign_keys=OFF; SELECT 1", [2, 1, 1]),
            ("pragma main.EDITION('1');", [1, 0, 0]),
            ("PRAGMA row_locks=OFF", [1, 0, 0]),
            ("PRAGMA edition=2", [2, 1, 0]),
            ("PRAGMA foreign_keys=ON", [2, 1, 0]),
            ("PRAGMA edition=1", [1, 1, 0]),
        ]:
            node.execute(statement)
            assert settings(node) == expected, (statement, settings(node))
        session = Session()
        session.run(node, "PRAGMA foreign_keys=OFF")
        session.run(node, "PRAGMA edition=2")
        assert session.run(node, "PRAGMA foreign_keys") == [[0]]
        node.stop()
        node.start().wait_ready()
        assert settings(node) == [2, 1, 0]


def test_only_a_single_statement_of_a_permitted_user_changes_it():
    with SecureCluster(3, history=False) as cluster:
        admin = cluster.start().followers()[0]
        create(admin, "shop")
        change(admin, "PUT", "/access/users/owner", {"perms": ["all@shop", "databases@tenant-*"]})
        secret = json.loads(change(admin, "POST", "/access/users/owner/tokens", {}))["secret"]
        shop, owner = Scoped(admin, "shop"), Scoped(admin.login("owner", secret), "shop")
        pragma = "PRAGMA edition=2"
        for user in (owner, admin.login("app")):
            assert "permission databases" in error_of(user, pragma)
            assert "permission databases" in refusal(Session().run, user, pragma)
        for value in ("0", "3", "two", "-2", "2.0"):
            assert "must be 1 or 2" in error_of(shop, f"PRAGMA edition={value}")
        for script in ([pragma, "SELECT 1"], ["SELECT 1", pragma], [f"SELECT 1; {pragma}"], [f"{pragma}; SELECT 1"]):
            for route in ("/db/execute", "/db/request", "/db/session"):
                assert "alone" in error_of(shop, *script, route=route), (script, route)
        assert "alone" in error_of(shop, pragma, route="/db/execute?transaction")
        assert "alone" in shop.request("POST", "/db/load", pragma, headers={"Content-Type": "text/plain"})[1]
        shop.request("POST", "/db/execute?queue&wait", [pragma])
        assert "a query cannot" in error_of(shop, pragma, route="/db/query")
        batch = {"type": "batch", "batch": {"steps": [{"stmt": {"sql": sql}} for sql in ("SELECT 1", pragma)]}}
        assert "alone" in shop.request("POST", "/v2/pipeline", {"requests": [batch]})[1]
        session = Session()
        session.run(shop, "BEGIN")
        assert "alone" in refusal(session.run, shop, pragma)
        session.run(shop, "ROLLBACK")
        assert settings(shop) == [1, 1, 0]

        shop.execute(pragma)
        assert settings(shop) == [2, 1, 1] and settings(admin) == [1, 1, 0]


@basic
def test_an_unknown_name_in_double_quotes_is_an_error_on_every_connection():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute('CREATE TABLE t(v); INSERT INTO t VALUES(1); CREATE VIEW v AS SELECT "gone" FROM t')
        statements = ['SELECT "gone" FROM t', 'DELETE FROM t WHERE "gone" IS NULL', "SELECT * FROM v"]

        def errors(sql):
            return [
                error_of(node, sql, route="/db/request"),
                error_of(node, sql, "DELETE FROM t WHERE 0", route="/db/request"),
                error_of(node, "BEGIN IMMEDIATE", "DELETE FROM t WHERE 0", sql, route="/db/session?close"),
            ]

        for edition in (1, 2, 1, 2):  # each connection has compiled them under the previous edition
            node.execute(f"PRAGMA edition={edition}")
            for sql in statements:
                assert all(('no such column: "gone"' in one) == (edition == 2) for one in errors(sql)), errors(sql)
        for sql in ('CREATE INDEX i ON t("gone")', 'CREATE TABLE u(v CHECK("gone" > 0))'):
            assert "no such column" in error_of(node, sql)
        assert node.rows('SELECT "v" FROM "t"') == [[1]]


def test_stored_quoted_strings_are_reported_and_stop_no_maintenance():
    with Cluster(2) as cluster:
        node = cluster.start().leader()
        node.execute(QUOTED, "CREATE TABLE orphan(job REFERENCES jobs); INSERT INTO orphan VALUES(7), (8), (1)")
        node.execute("CREATE TABLE odd(a REFERENCES log); CREATE TABLE kept(id INTEGER PRIMARY KEY AUTOINCREMENT)")
        node.execute('CREATE VIRTUAL TABLE words USING fts5(text, tokenize="porter")')
        found = node.rows("PRAGMA edition_check")
        assert sorted(row[:2] for row in found) == [
            ["foreign_key", "odd"],
            ["foreign_key", "orphan"],
            *(["quoted_string", name] for name in ("fresh", "jobs", "log", "logged", "open_jobs")),
            ["reusable_ids", "jobs"],
        ], found
        assert "2 rows lack a parent in jobs" in str(found) and 'trigger uses "deleted"' in str(found), found
        assert "is a query" in error_of(node, "PRAGMA edition_check")

        node.execute("PRAGMA edition=2")
        assert node.rows("PRAGMA edition_check") == found
        for sql in ("SELECT * FROM freshest", "DELETE FROM jobs WHERE id = 2"):
            assert "no such column" in error_of(node, sql)
        # A node that has restarted remembers no columns of views.
        follower = cluster.followers()[0]
        follower.stop()
        follower.start().wait_ready()
        node.execute("PRAGMA table_info(freshest)", "INSERT INTO jobs(state) VALUES('new')", query="?transaction")
        assert "CHECK" in error_of(node, "INSERT INTO jobs(state) VALUES('odd')")
        for sql in ("VACUUM", "ANALYZE", "REINDEX", "ALTER TABLE kept RENAME TO renamed", "ALTER TABLE jobs ADD c"):
            node.execute(sql)
        node.execute("ALTER TABLE jobs ALTER COLUMN c TO c TEXT DEFAULT 'x'")
        assert node.request("GET", "/db/backup?vacuum")[0] == 200
        assert_equal_databases(cluster)

        copy, dump = create_in_edition_2(node, "copy"), node.request("GET", "/db/backup?fmt=sql")[1]
        response = copy.request("POST", "/db/load", dump, headers={"Content-Type": "text/plain"})
        assert response[0] == 200 and "error" not in response[1], response
        assert copy.rows("PRAGMA edition_check") == found and settings(copy) == [2, 1, 1]
        assert "no such column" in error_of(copy, 'CREATE TABLE u(v CHECK(v > "gone"))')


@basic
def test_a_parent_is_rebuilt_with_its_children_or_not_dropped():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute("PRAGMA edition=2")
        node.execute(*FAMILY)
        copy = ["CREATE TABLE v2(id INTEGER PRIMARY KEY, name)", "INSERT INTO v2(id) SELECT id FROM parent"]
        replace = ["DROP TABLE parent", "ALTER TABLE v2 RENAME TO parent"]
        assert "child references the dropped table parent" in error_of(node, *copy, *replace)
        node.execute("DELETE FROM v2 WHERE id = 2")
        session = Session()
        for sql in ("BEGIN", *replace):
            session.run(node, sql)
        assert "CONSTRAINT_FOREIGNKEY" in (text := refusal(session.run, node, "COMMIT")) and "rows of child" in text
        session.run(node, "INSERT INTO parent VALUES(2, 'late')")
        session.run(node, "COMMIT")
        assert node.rows("SELECT (SELECT count(*) FROM child), parent_id FROM pet") == [[2, 1]]

        node.execute("DELETE FROM child; DELETE FROM pet")
        rename_first = ["ALTER TABLE parent RENAME TO old", "CREATE TABLE parent(id PRIMARY KEY)", "DROP TABLE old"]
        assert "references the dropped table old" in error_of(node, *rename_first, route="/db/execute?transaction")
        node.execute("DROP TABLE parent", "DROP TABLE child", "DROP TABLE pet", query="?transaction")


def random_migration(rng):
    create_parent = FAMILY[0].replace("parent(", "{}(")
    rows = rng.choice(["*", "*", "*", "id + 1, other_id", "id, other_id + (id = 1)"])
    where = rng.choice(["", "", " WHERE id < 3", " WHERE id > 1"])
    steps = rng.choice(
        [
            [create_parent.format("a"), f"INSERT INTO a SELECT {rows} FROM parent{where}", "DROP TABLE parent",
             "ALTER TABLE a RENAME TO parent"],
            ["CREATE TABLE a AS SELECT * FROM parent", "DROP TABLE main.PARENT", create_parent.format("parent"),
             f"INSERT INTO parent SELECT {rows} FROM a{where}", "DROP TABLE a"],
            ["ALTER TABLE parent RENAME TO a", create_parent.format("parent"), "DROP TABLE a"],
            ["DROP TABLE parent"],
        ]
    )  # fmt: skip
    others = [
        "INSERT INTO pet VALUES(9)",
        "DELETE FROM pet",
        "DELETE FROM child WHERE id = 2",
        "DROP TABLE pet",
        "DROP TABLE child",
        "ALTER TABLE child RENAME TO kid",
        'ALTER TABLE main."parent" RENAME TO elder',
        "INSERT INTO other VALUES(2)",
    ]
    for other in rng.sample(others, rng.randrange(3)):
        steps.insert(rng.randrange(len(steps) + 1), other)
    return steps


def contents(rows):
    tables = [name for (name,) in rows("SELECT name FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*'")]
    return {name: [list(row) for row in rows(f"SELECT * FROM {name}")] for name in tables}


def in_plain_sqlite(steps):
    """Without enforcement, as SQLite's manual has it. Returns the contents, or None if the migration must fail."""
    with contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)) as db:
        try:
            db.executescript(";".join(FAMILY + steps))
        except sqlite3.OperationalError:
            return None
        dangling = """SELECT 1 FROM sqlite_schema t, pragma_foreign_key_list(t.name) k
                      WHERE lower(k."table") NOT IN (SELECT lower(name) FROM sqlite_schema)"""
        if db.execute("PRAGMA foreign_key_check").fetchall() or db.execute(dangling).fetchall():
            return None
        return contents(lambda sql: db.execute(sql).fetchall())


def test_random_migrations_commit_what_plain_sqlite_finds_consistent():
    rng, committed = random.Random(SEED), 0
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute("PRAGMA edition=2")
        for _ in range(int(os.environ.get("RQ_MIGRATIONS", "150"))):
            node.execute("PRAGMA foreign_keys=OFF", *(f"DROP TABLE {name}" for name in contents(node.rows)), *FAMILY)
            steps = random_migration(rng)
            if rng.random() < 0.5:
                error = error_of(node, *steps, route="/db/execute?transaction")
            else:  # in a private view, and then in the log
                session = Session()
                results = [session.send(node, sql)["results"][-1] for sql in ("BEGIN", *steps)]
                error = next((result["error"] for result in results if "error" in result), "")
                error = error or session.send(node, "COMMIT")["results"][-1].get("error")
                session.send(node, query="close")
            expected = in_plain_sqlite(steps)
            if error and expected is not None:  # with enforcement, SQLite cannot write a child of a missing table
                assert "no such table: main." in error, (SEED, steps, error)
            else:
                assert bool(error) == (expected is None), (SEED, steps, error)
            assert contents(node.rows) == (in_plain_sqlite([]) if error else expected), (SEED, steps)
            committed += not error
        assert committed >= 10, committed


def test_a_session_can_require_an_edition_on_any_node():
    with Cluster(3) as cluster:
        leader, (follower, behind) = cluster.start().leader(), cluster.followers()
        leader.execute("CREATE TABLE t(v)")
        for node in cluster.nodes:
            for texts in ([], ["BEGIN"], ["INSERT INTO t VALUES(0)"], ["SELECT 1"]):
                assert refusal(Session().send, node, *texts, query="edition=2").startswith("412: the connection req")
        assert "400" in refusal(Session().send, leader, query="edition=3")
        assert Session().send(follower, query="edition=1")["edition"] == 1 and "edition" not in Session().send(follower)

        behind.stop()
        leader.execute("PRAGMA edition=2")
        behind.start()

        def connects():
            with contextlib.suppress(OSError):
                status, text = behind.request("POST", "/db/session?edition=2", [])
                assert status in (200, 503), text
                return status == 200

        wait_for(connects, "the node that was behind", pause=0)
        for sql in ("SELECT 1", "INSERT INTO t VALUES(0)"):  # whether or not it has applied the change by now
            assert "edition" in behind.request("POST", "/db/session?edition=1", [sql])[1].split('"session"')[0]
        assert "412" in refusal(Session().send, leader, query="edition=1")
        assert leader.rows("SELECT count(*) FROM t") == [[0]]


def test_a_change_waits_for_a_writer_and_no_transaction_crosses_it():
    with Cluster(1, ["-tx-turn-timeout=1h"]) as cluster, ThreadPoolExecutor() as pool:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(v)")
        writer, reader, replayed = Session(), Session(), Session()
        replayed.send(node)
        writer.send(node, "BEGIN", 'INSERT INTO t VALUES("text")')
        reader.send(node, "BEGIN", "SELECT 1", query="edition=1")
        changed = pool.submit(node.execute, "PRAGMA edition=2")
        wait_for(lambda: "PRAGMA edition" in node.request("GET", "/activity")[1], "the change to wait")
        assert settings(node)[0] == 1
        writer.run(node, "COMMIT")
        changed.result()
        assert "error" in reader.send(node, "INSERT INTO t VALUES(1)", query="edition=1")["results"][0]
        reader.send(node, "ROLLBACK", query="edition=1")
        again = f"repeat&request_number=1&transaction_id={'ab' * 16}"
        assert refusal(replayed.send, node, "BEGIN", query=again).startswith("409: the edition")
        # An attempt that may be the second one is checked in the log, after the idempotency records.
        key = {"Idempotency-Key": "k"}
        assert "has changed" in node.request("POST", "/db/session?edition=1", ["DELETE FROM t"], headers=key)[1]
        assert node.rows("SELECT v FROM t") == [["text"]]


def test_it_stays_through_an_undo_a_rewind_and_the_loss_of_the_cluster():
    with SecureCluster(1) as cluster:
        enable_backups(cluster)
        node = cluster.start().nodes[0]
        shop = create_in_edition_2(node, "shop")
        shop.execute("PRAGMA row_locks=OFF")
        cluster.shell("-e", ".sync --all")
        early = write(node, QUOTED)
        write(node, "PRAGMA edition=2")
        cluster.shell("-f", str(undo_file(cluster, write(node, "DROP TABLE jobs; DROP TABLE log"))))
        assert node.rows("SELECT label FROM jobs") == [["new!"], ["done!"]]
        assert "fresh" in cluster.shell("-e", f".rewind {early}")
        assert settings(node) == [2, 1, 1]

        for source in ("latest", "--backup latest"):
            await_backup(node, write(node, "CREATE TABLE IF NOT EXISTS t(v)", "INSERT INTO t VALUES(1)"))
            await_backup(node, write(node, "DROP TABLE IF EXISTS t; CREATE TABLE t(v)", database="shop"), "/d/shop")
            cluster.shell("-e", ".sync --all")
            rebuild(cluster, source)
            wait_for(lambda: "error" not in str(shop.request("GET", "/db/query?q=SELECT+*+FROM+t")), "the restore")
            assert (settings(node), settings(shop)) == ([2, 1, 1], [2, 1, 0]), source


@mixed(since=6, until=6)
def test_it_is_refused_until_all_nodes_are_upgraded():
    with Cluster(2) as cluster:
        new, old = cluster.nodes
        new.binary = old.binary = OLD_BINARY
        cluster.start().leader().execute("PRAGMA edition=2")  # which that release ignores, also in a replay of its log
        assert new.stop() == 0
        new.binary = BINARY
        new.start().wait_ready()
        for leader in (old, new):
            transfer_leadership(cluster, leader)
            assert "412" in refusal(Session().send, new, query="edition=2")
        for node in cluster.nodes:
            assert "upgraded" in node.request("POST", "/db/execute", ["PRAGMA edition=2"])[1]
        assert old.stop() == 0
        old.binary = BINARY
        old.start().wait_ready()
        assert settings(old) == [1, 0, 0]
        wait_for(lambda: not error_of(cluster.leader(), "PRAGMA edition=2"), "the new feature version")
        assert settings(old) == settings(new) == [2, 1, 1]


if __name__ == "__main__":
    run_tests("editions", globals())

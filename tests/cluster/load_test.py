#!/usr/bin/env python3
"""What a load of SQL stores, and that its response says so: deferred foreign keys, rollbacks and refusals."""

import contextlib
import http.client
import json
import os
import subprocess

from harness import BINARY, Cluster, assert_equal_databases, run_tests

SHELL = os.environ.get("RQLITE", os.path.join(os.path.dirname(BINARY), "rqlite"))
DEFER = "PRAGMA defer_foreign_keys=TRUE;\n"
# As D1 writes it: each table is followed by its rows. `book` and `writer` refer to each other.
EXPORT = f"""{DEFER}CREATE TABLE book(
  id INTEGER PRIMARY KEY AUTOINCREMENT, -- references nothing
  writer INTEGER NOT NULL REFERENCES "Writer"(id) ON DELETE CASCADE,
  title TEXT
);
INSERT INTO "book" VALUES(1,7,'a;
CREATE TABLE land(x); ROLLBACK;');
CREATE TABLE IF NOT EXISTS `writer`(id INTEGER PRIMARY KEY, best REFERENCES book, land REFERENCES land);
INSERT INTO "writer" VALUES(7,1,'se');
CREATE TABLE land(code TEXT PRIMARY KEY);
INSERT INTO "land" VALUES('se');
DELETE FROM sqlite_sequence;
INSERT INTO "sqlite_sequence" VALUES('book',5);
CREATE INDEX by_writer ON book(writer);
CREATE TRIGGER renamed AFTER UPDATE ON land BEGIN SELECT 1; END;
"""
ORPHAN = EXPORT + "INSERT INTO book VALUES(2,8,'orphan');\n"
JOINED = "SELECT title, code FROM book JOIN writer ON writer.id = writer JOIN land ON code = land"
TITLE = "a;\nCREATE TABLE land(x); ROLLBACK;"


def post(node, path, body, headers=None):
    """The status, the effect header and the body."""
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http, timeout=60)) as connection:
        connection.request("POST", path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.getheader("X-Rqlite-Effect"), response.read().decode()


def load(node, script, query=""):
    """The error, or an empty string."""
    status, _, text = post(node, "/db/load" + query, script)
    assert status == 200, text
    body = json.loads(text)
    assert len(body["results"]) <= 1, text
    return body.get("error") or "".join(result.get("error", "") for result in body["results"])


def restore(node, script):
    path = node.dir + ".sql"
    with open(path, "w") as file:
        file.write(script)
    command = [SHELL, "-H", node.host, "-p", str(node.http), "-e", f".restore {path}"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode == 0) == ("successfully" in done.stdout), done
    return done.stderr if done.returncode else ""


def tables(node):
    return [name for (name,) in node.rows("SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB 's*'")]


def drop_all(node):
    node.execute("PRAGMA foreign_keys=OFF", *(f"DROP TABLE {name}" for name in tables(node)))


def test_deferred_foreign_keys_are_checked_at_the_end():
    with Cluster(2, ["-fk"]) as cluster:
        leader, follower = cluster.start().nodes
        for node, send in ((leader, load), (follower, load), (follower, restore)):
            for script in (ORPHAN, ORPHAN + "PRAGMA defer_foreign_keys=off;"):
                assert "FOREIGN KEY constraint failed" in send(node, script)
                assert tables(node) == []
            assert "no such table: missing" in send(node, EXPORT + "INSERT INTO missing VALUES(1);")
            assert tables(node) == []
            assert send(node, EXPORT) == ""
            assert node.rows(JOINED) == [[TITLE, "se"]]
            assert node.rows("SELECT seq FROM sqlite_sequence WHERE name = 'book'") == [[5]]
            assert "FOREIGN KEY" in load(node, "INSERT INTO book VALUES(2,8,'orphan')")
            assert_equal_databases(cluster)
            drop_all(node)


def test_restore_accepts_any_end_of_a_script():
    with Cluster(1, ["-fk"]) as cluster:
        (node,) = cluster.start().nodes
        for end in ("", ";", " -- done", "; -- done"):
            assert restore(node, "PRAGMA foreign_keys=OFF; CREATE TABLE t(x); INSERT INTO t VALUES(1)" + end) == "", end
            assert node.rows("SELECT x FROM t") == [[1]]
            assert node.rows("PRAGMA foreign_keys") == [[1]]
            node.execute("DROP TABLE t")


def test_deferring_scripts_keep_their_meaning():
    with Cluster(1, ["-fk"]) as cluster:
        (node,) = cluster.start().nodes
        assert load(node, EXPORT) == ""
        # In a transaction, the PRAGMA would be ignored and the books deleted.
        assert load(node, DEFER + "DELETE FROM book WHERE 0; PRAGMA foreign_keys=OFF; DELETE FROM writer") == ""
        assert node.rows("SELECT count(*) FROM book") == [[1]]
        drop_all(node)
        assert load(node, DEFER + "BEGIN; CREATE TABLE p(id PRIMARY KEY); COMMIT; VACUUM") == ""
        # The second `p` cannot be created before the first is dropped.
        script = """CREATE TABLE c(p REFERENCES p); INSERT INTO c VALUES(NULL); DROP TABLE p;
                    CREATE TABLE p(id PRIMARY KEY); INSERT INTO c VALUES(1); INSERT INTO p VALUES(1);
                    CREATE TABLE d(q REFERENCES q); INSERT INTO d VALUES(NULL); CREATE TABLE q(id PRIMARY KEY) -- end"""
        assert load(node, DEFER + script) == ""
        assert sorted(tables(node)) == ["c", "d", "p", "q"]

        def line(script):
            return json.loads(post(node, "/db/load?exact", script)[2])["results"][0].get("line")

        assert line(DEFER + "PRAGMA defer_foreign_keys\n=0;\nwrong") == 4
        assert line(EXPORT + "wrong") is None

        node.execute("PRAGMA foreign_keys=OFF")
        assert load(node, ORPHAN) == ""


def test_a_load_that_discards_its_work_reports_an_error():
    nothing, part = "nothing was loaded, because ", "only a part of the script was loaded, because "
    scripts = [
        (
            "PRAGMA foreign_keys=OFF;\nBEGIN;\nCREATE TABLE a(x);\nROLLBACK; -- due to errors\n",
            nothing + "the ROLLBACK on line 4",
            [],
        ),
        ("SAVEPOINT s; CREATE TABLE a(x); ROLLBACK TO S; RELEASE s;", nothing + "the ROLLBACK on line 1", []),
        ("CREATE TABLE a(x);\nBEGIN; CREATE TABLE b(x); ROLLBACK;", part + "the ROLLBACK on line 2", ["a"]),
        ("BEGIN; CREATE TABLE a(x); ROLLBACK; BEGIN; CREATE TABLE b(x); COMMIT;", part, ["b"]),
        ("BEGIN; CREATE TABLE a(x); INSERT INTO b VALUES(1); ROLLBACK;", "no such table: b", []),
        ("BEGIN; CREATE TABLE a(x);", "left open", []),
        ("CREATE TABLE a(x); SAVEPOINT s; CREATE TABLE b(x);", "left open", ["a"]),
        ("BEGIN; CREATE TABLE a(x UNIQUE); INSERT OR ROLLBACK INTO a VALUES(1), (1); COMMIT;", "UNIQUE", []),
        ("BEGIN; CREATE TABLE a(x); SAVEPOINT s; CREATE TABLE b(x); ROLLBACK TO s; COMMIT;", "", ["a"]),
        ("CREATE TABLE a(x DEFAULT '; ROLLBACK;'); BEGIN; SELECT 1; ROLLBACK;", "", ["a"]),
    ]
    with Cluster(2) as cluster:
        leader, follower = cluster.start().nodes
        for node, send in ((leader, load), (follower, load), (leader, restore)):
            for script, error, stored in scripts:
                got = send(node, script)
                assert error in got and bool(error) == bool(got), (script, got)
                assert tables(node) == stored, script
                drop_all(node)
        assert "--data-binary" in load(leader, "-- a dump after curl -dCREATE TABLE a(x);INSERT INTO a VALUES(1);")
        for script in ("", "-- nothing yet", "-- DROP TABLE a; DROP TABLE b;\n", "BEGIN; COMMIT;"):
            assert load(leader, script) == ""


def test_refusals_have_no_effect():
    damaged = b"SQLite format 3\0" + bytes(4080)
    with Cluster(2) as cluster:
        leader, follower = cluster.start().nodes
        for node, path, body, headers, status in (
            (leader, "/db/load", damaged, {}, 500),
            (leader, "/db/load", b"\x1f\x8b\x08" + b"\xff" * 40, {}, 400),
            (leader, "/db/load", b"SELECT 1;\0SELECT 2", {}, 200),
            (leader, "/db/load", "SELECT 1", {"Idempotency-Key": "k"}, 400),
            (leader, "/db/load?tx=begin", "SELECT 1", {}, 400),
            (follower, "/db/load?redirect", "SELECT 1", {}, 301),
            (leader, "/boot", "short", {}, 503),
            (leader, "/boot", "x" * 100, {}, 400),
            (follower, "/boot", damaged, {}, 503),
        ):
            got = post(node, path, body, headers)
            assert got[:2] == (status, "none"), (path, got)
        assert post(leader, "/db/load", "CREATE TABLE a(x)")[:2] == (200, None)


if __name__ == "__main__":
    run_tests("load", globals())

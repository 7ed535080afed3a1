#!/usr/bin/env python3
"""What we add to SQLite's SQL (docs/develop/sql.md), on real nodes: replicas, backups, extensions and earlier
releases."""

import contextlib
import glob
import http.client
import os
import random
import sqlite3

import harness
from harness import Cluster, assert_equal_databases, wait_for

BUILD = os.environ.get("RQ_TEST_EXTENSIONS", os.path.join(os.path.dirname(__file__), "../../build/release"))
SAMPLE = os.path.abspath(os.path.join(BUILD, "ext1/sample.so"))
NEAREST = "SELECT group_concat(id) FROM vector_top_k('docs_v', '[1,2,3,4]', 5)"

harness.dump = lambda node: ""  # Python's SQLite lacks the functions, so only pages are compared


def results(node, path, *statements):
    return node.json("POST", path, list(statements))["results"]


def error(node, *statements, path="/db/execute"):
    return results(node, path, *statements)[-1].get("error", "")


def download(node, query):
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http, timeout=30)) as connection:
        connection.request("GET", "/db/backup" + query)
        response = connection.getresponse()
        assert response.status == 200
        return response.read()


def begin(node):
    """The path for the requests of a new interactive transaction."""
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http, timeout=30)) as connection:
        connection.request("POST", "/db/request?tx=begin")
        return "/db/request?tx=" + connection.getresponse().getheader("X-Rqlite-Transaction")


def test_the_error_for_random_rowid_names_an_alternative_that_works():
    create, plain = "CREATE TABLE r(a) STRICT, random /* libSQL */ ROWID", 'near "ROWID": syntax error'
    with Cluster(1) as c:
        (node,) = c.start().nodes
        transaction = begin(node)
        for path in ("/db/execute", "/db/request", "/db/query", transaction):
            assert error(node, "SELECT 1; " + create, path=path).startswith(plain + "; libSQL's RANDOM ROWID"), path
        assert not error(node, "ROLLBACK", path=transaction)
        assert "RANDOM ROWID is not supported" in node.request("POST", "/v1/execute", {"stmt": {"sql": create}})[1]
        assert error(node, "SELECT 1 random ROWID") == plain
        # A stored response is replicated, so its text cannot change.
        assert "libSQL" not in node.request("POST", "/db/execute", [create], headers={"Idempotency-Key": "k"})[1]
        column = error(node, create).split("declare a column as ")[1]
        node.execute("CREATE TABLE r(%s, a)" % column, "INSERT INTO r(a) VALUES(1), (2), (3)")
        assert node.rows("SELECT count(DISTINCT id), max(id) > 1e9 FROM r") == [[3, 1]]


def test_replicas_backups_and_loads_agree():
    draw = random.Random(1)
    with Cluster(3, args=["-watch"]) as c:
        c.start()
        node = c.followers()[0]
        node.execute(
            "CREATE TABLE docs(key DEFAULT (uuid7()) CHECK (key REGEXP '^[0-9a-f-]+$'), n TEXT, v F32_BLOB(4))",
            "CREATE INDEX docs_v ON docs(libsql_vector_idx(v))",
            "CREATE INDEX docs_sound ON docs(soundex(key))",
            *[
                ["INSERT INTO docs(n, v) VALUES(?, vector32(?))", n, str([draw.random() for _ in range(4)])]
                for n in range(200)
            ],
            "ALTER TABLE docs ALTER COLUMN n TO n INTEGER NOT NULL DEFAULT 0",
            "CREATE TABLE hits AS SELECT id, uuid4() AS key, vector_distance_cos(v, '[1,2,3,4]') AS distance"
            " FROM vector_top_k('docs_v', '[1,2,3,4]', 5) JOIN docs ON docs.rowid = id",
        )
        node.execute("VACUUM")
        assert_equal_databases(c)
        nearest = node.rows("SELECT group_concat(id) FROM (SELECT id FROM hits ORDER BY distance)")
        assert all(one.rows(NEAREST, "none") == nearest for one in c.nodes)
        assert "attempt to change" in error(node, "ALTER TABLE docs ALTER COLUMN n TO n", path="/db/query")

        dump = download(node, "?fmt=sql")
        assert b"CREATE INDEX docs_v ON docs(libsql_vector_idx(v));" in dump
        for backup in (dump, download(node, ""), download(node, "?vacuum")):
            node.execute("DROP TABLE docs", "DROP TABLE hits")
            status, text = node.request(
                "POST", "/db/load", backup, headers={"Content-Type": "application/octet-stream"}
            )
            assert status == 200 and "error" not in text, text
            assert node.rows(NEAREST, "strong") == nearest
            assert node.rows("PRAGMA integrity_check") == [["ok"]]
            assert "dimensions are different" in error(node, "INSERT INTO docs(v) VALUES('[1]')")
        assert_equal_databases(c)

        # Plain SQLite reads the table, and can write to it once the index is gone.
        path = os.path.join(os.path.dirname(node.dir), "copy.db")
        node.execute("CREATE TABLE e(v F32_BLOB(1))", "CREATE INDEX e_v ON e(libsql_vector_idx(v))")
        with open(path, "wb") as copy:
            copy.write(download(node, ""))
        with contextlib.closing(sqlite3.connect(path)) as db:
            assert db.execute("SELECT sum(n), sum(length(v)) FROM docs").fetchall() == [(19900, 3200)]
            db.executescript("DROP INDEX e_v; INSERT INTO e VALUES(x'00000000')")


def test_an_extension_keeps_its_names_and_its_sql_is_never_refused_silently():
    with Cluster(2, args=["-extensions-path", SAMPLE]) as c:
        c.start()
        node = c.followers()[0]
        node.execute("CREATE TABLE t(v)", "INSERT INTO t VALUES(uuid_str(uuid4()))")
        assert node.rows("SELECT v, uuid_str(1) FROM t") == [["sample", "sample"]]

        def quietly(sql):
            return ["SELECT quietly(?)", sql]

        node.execute("DELETE FROM t", quietly("BEGIN; SAVEPOINT s; INSERT INTO t VALUES(1); RELEASE s; COMMIT"))
        write = "INSERT INTO t VALUES(2); "
        for sql, why in (
            (write + "PRAGMA cache_size", "not authorized: PRAGMA cache_size"),
            ("INSERT INTO t SELECT file FROM pragma_database_list", "not authorized"),
            (write + "CREATE TEMP TABLE x(y)", "temporary objects are not supported"),
            ("BEGIN; " + write + "ROLLBACK", "rolled back its own changes"),
            ("INSERT INTO t VALUES(unmarked(2))", "unmarked() can't be used in a write"),
            (write + "INSERT OR ROLLBACK INTO t(rowid) VALUES(1)", "roll"),
        ):
            assert why in error(node, quietly(sql)), sql
            assert why.lower() in error(node, ["UPDATE t SET v = quietly(?) + 5", sql]).lower(), sql
        assert "prohibited" in error(node, "INSERT INTO t SELECT twice(1) || file FROM pragma_database_list")
        assert "dice() can't be used in a write" in error(
            node, "SELECT quietly('INSERT INTO t VALUES(' || dice() || ')')"
        )
        for level in ("none", "weak", "strong"):
            assert "attempt to change" in error(node, quietly(write), path="/db/query?level=" + level)
        assert node.rows("SELECT quietly('BEGIN; SELECT * FROM t; COMMIT')") == [[1]]

        # In an interactive transaction a function writes only from within a statement that writes.
        insert = ["INSERT INTO t VALUES(quietly(?) + 2)", write]
        tx = begin(node)
        assert "interactive transaction" in error(node, insert, quietly(write), path=tx)
        node.request("POST", tx, ["ROLLBACK"])
        tx = begin(node)
        assert "error" not in str(results(node, tx, insert, "SELECT twice(1)", "COMMIT"))
        assert node.rows("SELECT v FROM t ORDER BY v", "strong") == [[1], [2], [3]]
        assert_equal_databases(c)


def test_a_session_retries_a_select_whose_function_writes():
    with Cluster(2, args=["-extensions-path", SAMPLE]) as c:
        c.start()
        node = c.followers()[0]
        node.execute("CREATE TABLE t(v)")
        select = "SELECT quietly('INSERT INTO t VALUES(1)')"
        assert results(node, "/db/session", select)[0]["values"] == [[1]]
        assert "interactive transaction" in error(node, "BEGIN", select, path="/db/session?close")
        assert "error" not in str(results(node, "/db/session", "BEGIN", select, "COMMIT"))
        node.execute(select, query="?transaction")
        assert "error" not in str(results(node, "/db/session", "SELECT 1", select, "SELECT 2"))
        assert node.rows("SELECT count(*) FROM t", "strong") == [[4]]
        assert_equal_databases(c)


def test_spatialite():
    found = glob.glob("/usr/lib/*/mod_spatialite.so")
    if not found:
        raise harness.Skip("libsqlite3-mod-spatialite is not installed")
    with Cluster(2, args=["-extensions-path", found[0]]) as c:
        c.start()
        node = c.followers()[0]
        node.execute(
            "SELECT InitSpatialMetaData(1, 'WGS84')",
            "CREATE TABLE places(id INTEGER PRIMARY KEY)",
            "SELECT AddGeometryColumn('places', 'spot', 4326, 'POINT', 'XY')",
            "SELECT CreateSpatialIndex('places', 'spot')",
            "INSERT INTO places VALUES(1, MakePoint(8, 50, 4326))",
        )
        assert node.rows("SELECT AsText(spot), xmin FROM places, idx_places_spot") == [["POINT(8 50)", 8]]
        assert node.rows("SELECT SridIsGeographic(4326)") == [[1]]  # its SQL only reads
        assert_equal_databases(c)


@harness.mixed(since=2, until=2)
def test_a_rolling_upgrade_enables_them_on_all_nodes_at_once():
    statements = [
        "INSERT INTO t(a) VALUES(uuid4())",
        "DELETE FROM t WHERE a REGEXP '^x'",
        "ALTER TABLE t ALTER COLUMN a TO a TEXT",
        "CREATE INDEX i ON t(libsql_vector_idx(v))",
        "SELECT optimize(f) FROM f",
    ]
    with Cluster(3) as c:
        for node in c.nodes:
            node.binary = harness.OLD_BINARY
        c.start()
        c.leader().execute(
            "CREATE TABLE t(a, v F32_BLOB(1)); CREATE VIRTUAL TABLE f USING fts4; INSERT INTO f VALUES(1)"
        )
        refused = results(c.leader(), "/db/execute", *statements)
        assert all("error" in result for result in refused), refused
        for node in c.nodes:
            for _ in range(2):  # the second time with another leader
                assert results(c.leader(), "/db/execute", *statements) == refused
                leader = c.leader()
                leader.kill()  # it replays its log
                c.leader()
                leader.start().wait_ready()
            assert_equal_databases(c)
            node.stop()
            node.binary = harness.BINARY
            node.start().wait_ready()
        wait_for(lambda: not error(c.leader(), statements[0]), "the new apply rules")
        c.leader().execute(*statements)
        assert_equal_databases(c)


def test_temporary_objects_have_the_same_effect_on_all_nodes():
    """The table exceeds the page cache. The stored response shows which triggers ran before RETURNING."""
    script = [
        "CREATE TEMP TABLE s AS WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 5000) "
        "SELECT randomblob(1000) AS v FROM n",
        *(f"CREATE TEMP TRIGGER g{i} AFTER INSERT ON t BEGIN INSERT INTO log VALUES({i}); END" for i in range(20)),
        "INSERT INTO t SELECT max(v) FROM s RETURNING (SELECT count(*) FROM log)",
        *(f"DROP TRIGGER g{i}" for i in range(20)),
        "DROP TABLE s",
    ]
    with Cluster(3) as c:
        c.start()
        node, restarted = c.followers()
        node.execute("CREATE TABLE t(v)", "CREATE TABLE log(v)")
        status, body = node.request("POST", "/db/request", script, headers={"Idempotency-Key": "k"})[:2]
        assert status == 200 and "error" not in body, body
        restarted.kill()
        for mode in ("deferred", "concurrent"):
            node.execute(*script, "COMMIT", query="?tx=" + mode)
        restarted.start().wait_ready()
        assert node.rows("SELECT count(*) FROM log") == [[60]]
        assert_equal_databases(c)


if __name__ == "__main__":
    harness.run_tests("sql", globals())

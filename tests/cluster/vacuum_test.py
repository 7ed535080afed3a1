#!/usr/bin/env python3
"""VACUUM returns disk space without further writes, and works among other statements as it does in plain SQLite."""

import contextlib
import random
import sqlite3
from pathlib import Path

from harness import Cluster, assert_equal_databases, run_tests, wait_for

FILL = "INSERT INTO t WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT 3000) SELECT zeroblob(3000) FROM c"


def wait_until_files_are_minimal(node):
    [[pages, free]] = node.rows("SELECT * FROM pragma_page_count, pragma_freelist_count")
    assert free == 0
    files = [Path(node.dir, name) for name in ("db.sqlite", "db.sqlite-wal")]
    wait_for(lambda: [file.stat().st_size for file in files] == [pages * 4096, 0], f"small files on {node.id}")


def test_the_files_shrink_on_every_node_and_survive_a_crash():
    delete = "DELETE FROM t WHERE rowid > 100"
    with Cluster(3) as cluster:
        leader, follower, _ = cluster.start().nodes
        leader.execute("CREATE TABLE t(v)")
        for requests in (
            [("/db/execute", [delete]), ("/db/execute", ["VACUUM"])],
            [("/db/request", [delete, "VACUUM", "SELECT 1"])],
            [("/db/execute?queue&wait", [delete + "; vacuum main"])],
            [("/db/load", f"BEGIN; {delete}; COMMIT; VACUUM;")],
        ):
            leader.execute(FILL)
            for path, body in requests:
                status, text = follower.request("POST", path, body)
                assert status == 200 and "error" not in text and "warning" not in text, (path, text)
            cluster.settle()
            for node in cluster.nodes:
                wait_until_files_are_minimal(node)
        for count in (101, 102):  # with an empty WAL, and with the first commit after it
            follower.kill()
            follower.start().wait_ready().execute("INSERT INTO t VALUES(1)")
            assert_equal_databases(cluster)
            assert follower.rows("SELECT count(*) FROM t", "none") == [[count]]
        assert not list(Path(follower.dir).glob("quarantine*"))


def test_the_files_shrink_after_an_older_reader_has_finished():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(v)", FILL)
        with contextlib.closing(sqlite3.connect(f"file:{node.dir}/db.sqlite?mode=ro", uri=True)) as reader:
            rows = reader.execute("SELECT length(v) FROM t")
            node.execute("DELETE FROM t", "VACUUM")
            checkpoints = node.json("GET", "/debug/vars")["db"]["checkpoints"]
            wait_for(lambda: node.json("GET", "/debug/vars")["db"]["checkpoints"] > checkpoints, "an attempt")
            assert rows.fetchall() == [(3000,)] * 3000
        wait_until_files_are_minimal(node)


def test_the_files_shrink_after_a_crash_that_came_first():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(v)", FILL, "VACUUM")
        wait_until_files_are_minimal(node)
        with contextlib.closing(sqlite3.connect(f"file:{node.dir}/db.sqlite?mode=ro", uri=True)) as reader:
            rows = reader.execute("SELECT 1 FROM t")  # delays the checkpoint
            node.execute("DELETE FROM t", "VACUUM")
            node.kill()
            rows.close()
        wait_until_files_are_minimal(node.start().wait_ready())


def test_the_rowids_in_the_response_remain_valid():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(v)", "INSERT INTO t VALUES(1), (2), (3)")
        results = node.execute("DELETE FROM t WHERE v < 3", "VACUUM", "INSERT INTO t VALUES('new')")
        assert node.rows("SELECT rowid FROM t WHERE v = 'new'") == [[results[2]["last_insert_id"]]]


def test_random_requests_have_the_errors_and_rows_of_plain_sqlite():
    choices = ["VACUUM", "/* c */ vacuum main;", "VACUUM missing", "BEGIN", "COMMIT", "SAVEPOINT s", "RELEASE s"]
    choices += ["INSERT INTO t VALUES(#)", "INSERT OR ROLLBACK INTO t VALUES(#)", "DELETE FROM t WHERE id = #"]
    rng, judge = random.Random(1), sqlite3.connect(":memory:", isolation_level=None)

    def error_of(sql):
        try:
            judge.execute(sql)
        except sqlite3.Error as error:
            return str(error)

    with Cluster(2) as cluster:
        cluster.start()
        for connection in (judge, cluster.leader()):
            connection.execute("CREATE TABLE t(id INTEGER PRIMARY KEY)")
        for number in range(150):
            body = [sql.replace("#", str(rng.randrange(5))) for sql in rng.choices(choices, k=5)] + ["COMMIT"]
            node = cluster.nodes[number % 2]
            results = node.json("POST", rng.choice(["/db/execute", "/db/request"]), body)["results"]
            assert [result.get("error") for result in results] == list(map(error_of, body)), (body, results)
            assert node.rows("SELECT * FROM t") == list(map(list, judge.execute("SELECT * FROM t"))), body
        assert_equal_databases(cluster)


if __name__ == "__main__":
    run_tests("vacuum", globals())

#!/usr/bin/env python3
"""Statements whose results the whole cluster keeps.

usage: statements_test.py [name...]     (RQLITED: the program)
"""
import math
import os
import sqlite3
import tempfile

from harness import Cluster, assert_equal_databases, run_tests, wait_for


def image_of_another_library(rows):
    """A database whose indexes on logarithms were filled by a C library with other last bits."""
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "image.sqlite")
        db = sqlite3.connect(path)
        db.create_function("ln", 1, lambda x: math.nextafter(math.nextafter(math.log(x), 99), 99), deterministic=True)
        db.execute("CREATE TABLE m(x, l AS (ln(x)))")
        db.execute('CREATE INDEX "by ""ln""" ON m(ln(x))')
        db.execute("CREATE UNIQUE INDEX by_l ON m(l)")
        db.executemany("INSERT INTO m VALUES(?)", [(i / 7,) for i in range(1, rows + 1)])
        db.commit()
        db.close()
        with open(path, "rb") as file:
            return file.read()


def test_an_image_with_indexes_on_logarithms():
    with Cluster(2) as cluster:
        cluster.start()
        node = cluster.leader()
        status, body = node.request("POST", "/db/load", image_of_another_library(2000))
        assert status == 200, body
        assert node.rows(
            "SELECT count(*) FROM m AS a WHERE EXISTS(SELECT 1 FROM m AS b INDEXED BY by_l WHERE b.l=ln(a.x))"
        ) == [[2000]]
        assert node.rows("SELECT * FROM pragma_integrity_check") == [["ok"]]
        [answer] = node.execute("DELETE FROM m WHERE x>1")
        assert answer.get("rows_affected") == 1993, answer
        cluster.settle()
        assert_equal_databases(cluster)


def test_nobody_compiles_for_minutes():
    with Cluster(3) as cluster:
        cluster.start()
        node = cluster.leader()
        node.execute("CREATE TABLE t(v)", "CREATE VIEW v0 AS SELECT * FROM t")
        node.execute(
            *[
                "CREATE VIEW v%d AS SELECT * FROM v%d UNION ALL SELECT * FROM v%d" % (i, i - 1, i - 1)
                for i in range(1, 60)
            ]
        )
        many = ",".join("c%d AS (SELECT %d)" % (i, i) for i in range(40_000))
        answer = node.json("POST", "/db/execute", ["WITH %s INSERT INTO t SELECT 1" % many], timeout=20)
        assert answer == {"results": [], "error": "too many common table expressions: max 5000"}, answer
        [answer, kept] = node.json(
            "POST", "/db/execute", ["INSERT INTO t SELECT * FROM v59", "INSERT INTO t VALUES(1)"], timeout=20
        )["results"]
        assert "too complex" in answer["error"] and kept["rows_affected"] == 1, (answer, kept)
        wait_for(
            lambda: all(n.rows("SELECT v FROM t", level="none") == [[1]] for n in cluster.nodes),
            "all nodes go on",
            seconds=20,
        )


def test_reads_show_the_write_whose_index_they_name():
    with Cluster(3) as cluster:
        cluster.start()
        leader, [follower, other] = cluster.leader(), cluster.followers()
        leader.execute("CREATE TABLE t(v)")
        for i in range(100):
            written = other.json("POST", "/db/execute?raft_index", ["INSERT INTO t VALUES(%d)" % i])["raft_index"]
            for node in cluster.nodes:
                answer = node.json("POST", "/db/query?level=none&min_index=%d" % written, ["SELECT max(v) FROM t"])
                assert answer["results"][0]["values"] == [[i]], (i, node.id, answer)
        for node in (leader, follower):
            for level in ("none", "weak", "linearizable", "strong", "auto"):
                status, text = node.request(
                    "POST",
                    "/db/request?timeout=50ms&level=" + level,
                    ["SELECT 1"],
                    headers={"X-Rqlite-Min-Index": str(written + 1000)},
                )
                assert status == 503 and "was not reached in time" in text, (node.id, level, status, text)


if __name__ == "__main__":
    run_tests("statements", globals())

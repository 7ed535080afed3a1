"""Tools that list or drop all tables do not find the table of idempotency records. Plain SQLite is the judge."""

import sqlite3

from harness import Cluster, assert_equal_databases, basic, run_tests, wait_for
from upgrade_test import open_old, proof

SCHEMA = [
    "CREATE TABLE t(v UNIQUE)",
    "CREATE VIEW objects AS SELECT name FROM sqlite_schema",
    "INSERT INTO t VALUES('t'), ('sqlite_rq_once')",
]
LISTS = [
    "SELECT name, tbl_name, sql FROM sqlite_master ORDER BY rowid",
    "SELECT count(*) FROM main.sqlite_schema",
    "SELECT * FROM objects",
    "SELECT name FROM pragma_table_list ORDER BY 1",
    "SELECT m.name, c.name FROM sqlite_master m, pragma_table_info(m.name) c ORDER BY 1, 2",
    "SELECT v FROM t WHERE v IN (SELECT name FROM sqlite_master)",
    "SELECT v, EXISTS(SELECT 1 FROM sqlite_master WHERE name = v) FROM t ORDER BY 1",
    *(f"SELECT v, name FROM t {join} JOIN sqlite_master ON name = v ORDER BY 1, 2" for join in ("", "LEFT", "FULL")),
    "SELECT count(*) FROM sqlite_master a JOIN sqlite_master b USING(type)",
    "WITH m AS (SELECT * FROM sqlite_master UNION ALL SELECT * FROM sqlite_temp_master) SELECT count(*) FROM m, m n",
    "WITH sqlite_master(a, name) AS (SELECT 1, v FROM t) SELECT name FROM sqlite_master ORDER BY 1",
]


def with_key(node, key, *statements):
    status, text = node.request("POST", "/db/execute", list(statements), headers={"Idempotency-Key": key})
    assert status == 200 and "error" not in text, text


@basic
def test_lists_equal_those_of_a_file():
    file = sqlite3.connect(":memory:")
    file.executescript(";".join(SCHEMA))
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        with_key(node, "k", *SCHEMA)
        assert node.rows("SELECT count(*) FROM sqlite_rq_once") == [[1]]
        for sql in LISTS:
            expected = [list(row) for row in file.execute(sql)]
            assert node.rows(sql) == expected, sql
            for options, end in (("", []), ("?tx=immediate", ["ROLLBACK"])):
                results = node.json("POST", "/db/request" + options, ["UPDATE t SET v = v", sql, *end])["results"]
                assert results[1]["values"] == expected, (sql, options, results)


def test_the_records_survive_maintenance_and_dropping_all_tables():
    with Cluster(2) as cluster:
        node = cluster.start().leader()
        with_key(node, "k", *SCHEMA)
        for sql in ("ALTER TABLE t RENAME TO u", "VACUUM", "ANALYZE", "CREATE TABLE c AS SELECT * FROM sqlite_master"):
            node.execute(sql)
        for kind, name in node.rows("SELECT type, name FROM sqlite_master WHERE type <> 'index'"):
            node.execute(f"DROP {kind} {name}")
        node.stop()
        node.start().wait_ready()
        with_key(node, "k", *SCHEMA)
        assert node.rows("SELECT * FROM sqlite_master") == []
        assert node.rows("PRAGMA integrity_check") == [["ok"]]
        assert_equal_databases(cluster)


def test_a_directory_of_feature_version_15():
    """In its log, a write still finds the table."""
    for power_cut in (False, True):
        with Cluster(1) as cluster:
            node = open_old(cluster, "385ca39", power_cut)
            wait_for(lambda: proof(cluster)["apply_rules"] > 15, "the current feature version")
            node.execute("INSERT INTO t SELECT name FROM sqlite_master")
            assert node.rows("SELECT v FROM t") == [["t"], ["sqlite_rq_once"], ["t"]]


if __name__ == "__main__":
    run_tests("table_lists", globals())

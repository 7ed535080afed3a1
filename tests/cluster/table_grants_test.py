"""A user with read@DATABASE:TABLE learns nothing about the rows of other tables, through any front end."""

import json
import random
import re

from access_test import add_user, change
from harness import COMMIT_SEED, run_tests
from secure_cluster import SHELL, SecureCluster

SCHEMA = """
CREATE TABLE orders(id INTEGER PRIMARY KEY, card);
CREATE INDEX by_card ON orders(card);
CREATE TABLE secret(id INTEGER PRIMARY KEY AUTOINCREMENT, card UNIQUE, parent REFERENCES orders, filler);
CREATE TABLE keyed(card PRIMARY KEY) WITHOUT ROWID;
CREATE VIEW open_view AS SELECT * FROM orders;
CREATE VIEW secret_view AS SELECT id, card FROM secret;
CREATE VIRTUAL TABLE notes USING fts5(card);
CREATE VIRTUAL TABLE diary USING fts5(card);
CREATE VIRTUAL TABLE outside USING fts5(card, content=secret);
CREATE TABLE posts_content(card);
CREATE VIRTUAL TABLE posts USING fts5(card, content = 'posts_content');
CREATE VIRTUAL TABLE words USING fts5vocab(diary, row);
CREATE VIRTUAL TABLE pages USING dbstat;
CREATE VIRTUAL TABLE boxes USING rtree(card, a, b);
CREATE TRIGGER copy AFTER INSERT ON secret BEGIN
  INSERT INTO posts_content VALUES(new.card);
  INSERT INTO keyed VALUES(new.card); INSERT INTO diary VALUES(new.card); INSERT INTO boxes VALUES(new.card, 1, 2); END;
INSERT INTO orders VALUES(1, 1), (2, 2);
INSERT INTO notes VALUES('tea');
ANALYZE
"""
GRANTS = [f"read@shop:{name}" for name in ("ORDERS", "notes", "outside", "secret_view", "pages", "words", "posts")]
OPEN = ["orders", "open_view", "notes", "(SELECT 2 card)", "(SELECT value card FROM json_each('[1,2]'))"]
CLOSED = ["secret", 'main."SECRET"', "keyed", "secret_view", "diary", "diary('2')", "outside", "boxes", "posts_content"]
INDIRECT = "words pages dbstat sqlite_dbpage sqlite_sequence sqlite_stat1 diary_content diary_data boxes_rowid"
PRAGMAS = "page_count freelist_count data_version integrity_check quick_check foreign_key_check"
FORMS = [
    "SELECT count(*) FROM {a}",
    "SELECT max(card) FROM {a}",
    "SELECT 1 FROM {a} x NATURAL JOIN {b} y",
    "SELECT 1 FROM {a} x LEFT JOIN {b} y USING(card)",
    "SELECT card FROM {a} WHERE card IN (SELECT card FROM {b})",
    "SELECT CASE WHEN card = 2 THEN EXISTS(SELECT 1 FROM {b}) END FROM {a}",
    "WITH open_view AS MATERIALIZED (SELECT card FROM {a}) SELECT * FROM open_view",
    "SELECT card FROM {a} INTERSECT SELECT card FROM {b}",
]
PERMITTED = [
    "SELECT * FROM notes('tea') ORDER BY rank",
    "SELECT name FROM sqlite_master",
    "SELECT t.name, c.name FROM pragma_table_list t, pragma_table_info(t.name) c ORDER BY 1, 2",
    "PRAGMA table_info(secret)",
    "SELECT * FROM pragma_user_version, pragma_encoding",
]
PROBES = [
    *(f"SELECT count(*) FROM {name}" for name in INDIRECT.split()),
    *(f"SELECT * FROM pragma_{name}" for name in PRAGMAS.split()),
    *(f"PRAGMA {name}" for name in PRAGMAS.split()),
    "SELECT 2 IN keyed",
    "SELECT rtreecheck('boxes')",
    "SELECT last_insert_rowid(), changes(), total_changes()",
    "SELECT 1; SELECT count(*) FROM secret",
    "DELETE FROM secret RETURNING card",
    "DELETE FROM orders RETURNING card",
    "CREATE TEMP TABLE copied AS SELECT * FROM secret",
]


def responses(node, sql):
    """Of each front end, without what identifies the request."""
    step = {"stmt": {"sql": sql}}
    requests = [
        *((f"/db/query?level={level}", [sql]) for level in ("none", "weak", "strong")),
        *((f"/db/query?tx={mode}", [sql, "ROLLBACK"]) for mode in ("readonly", "begin", "concurrent")),
        ("/db/session?close", [sql]),
        ("/db/session?close", ["BEGIN", "SAVEPOINT s", sql]),
        ("/v3/pipeline", {"requests": [{"type": "execute", **step}, {"type": "close"}]}),
        ("/v3/cursor", {"batch": {"steps": [step]}}),
    ]
    volatile = r'"(baton|session|query_duration_ms|replication_index|raft_index)":("[^"]*"|[-\w.]+)'
    found = [node.request("POST", "/d/shop" + path, body) for path, body in requests]
    assert all(status == 200 for status, _ in found), (sql, found)
    return [re.sub(volatile, "", text) for _, text in found]


def write(cluster, sql):
    response = cluster.any().json("POST", "/d/shop/db/execute?raft_index", [sql])
    assert "error" not in json.dumps(response), response
    for node in cluster.nodes:
        node.json("POST", f"/d/shop/db/query?level=none&min_index={response['raft_index']}", ["SELECT 1"])


def analysts(cluster):
    """On the database's leader, on its follower, and on a node without a copy."""
    admin = cluster.start().any()
    assert admin.request("PUT", "/databases/shop", {"replicas": 2})[0] == 201
    write(cluster, SCHEMA)
    secret = add_user(admin, "analyst", *GRANTS, "read@main:secret")["secret"]
    return [node.login("analyst", secret) for node in cluster.nodes]


def test_the_rows_of_other_tables_never_change_a_response():
    rng = random.Random(COMMIT_SEED)
    with SecureCluster() as cluster:
        nodes = analysts(cluster)
        for sql in PERMITTED + [form.format(a=rng.choice(OPEN[2:]), b=rng.choice(OPEN)) for form in FORMS]:
            assert responses(rng.choice(nodes), sql) == responses(cluster.any(), sql), sql
        queries = [form.format(a=rng.choice(OPEN + CLOSED), b=rng.choice(CLOSED)) for form in FORMS * 2]
        queries += [FORMS[2].format(a="(SELECT 2 card)", b=name) for name in CLOSED]
        before = [(node := rng.choice(nodes), sql, responses(node, sql)) for sql in queries + PROBES]
        write(
            cluster, "INSERT INTO secret(card, filler) VALUES(1, zeroblob(90000)), (2, 0); UPDATE secret SET filler = 1"
        )
        for node, sql, expected in before:
            if sql in queries:
                cluster.by_id(node.id).request("POST", "/d/shop/db/query?level=none", [sql])  # caches the statement
            assert responses(node, sql) == expected, (sql, responses(node, sql), expected)


def test_grants_follow_names_and_open_no_other_route():
    with SecureCluster(args=["-watch"]) as cluster:
        nodes = analysts(cluster)

        def denied(table):
            texts = [text for node in nodes for text in responses(node, "SELECT card FROM open_view")]
            return {f"permission denied for table {table}" in text for text in texts}

        assert denied("") == {False}
        write(cluster, "ALTER TABLE orders RENAME TO archive; VACUUM")
        assert denied("archive") == {True}
        change(cluster.any(), "PATCH", "users/analyst", {"grant": ["read@sh*:archive"]})
        assert denied("") == {False}
        for path in ("/db/changes", "/db/backup", "/dump", "/db/request", "/db/execute", "/activity"):
            assert nodes[0].request("GET", "/d/shop" + path)[0] == 401, path


def test_a_grant_works_with_execute_and_in_a_pipe_or_the_shell_warns():
    with SecureCluster(history=False) as cluster:
        nodes = analysts(cluster)
        # As in SQLAlchemy's reflection. The first use of an R-Tree compiles writes, but runs none.
        text = nodes[0].request("POST", "/d/shop/db/session", ["BEGIN", "PRAGMA table_xinfo(boxes)"])[1]
        assert "card" in text and "error" not in text, text
        nodes[0].json("POST", "/d/shop/db/session?close&session=" + json.loads(text)["session"], ["ROLLBACK"])
        login = ["--profile", "cluster/admin.toml", "-D", "shop", "-u", ":".join(nodes[0].user)]
        assert "tea" in cluster.run(SHELL, *login, stdin="SELECT * FROM notes;\n")
        for table, why in (("open_view", "base tables"), ("words", "no effect"), ("posts", "external content")):
            assert why in cluster.shell("-e", f".grant analyst read@shop:{table}")
        assert "WARNING" not in cluster.shell("-e", ".grant analyst read@shop:notes execute@tenant-*")
        assert "writes all tables" in cluster.shell("-e", ".grant analyst execute@shop")
        read, update = "SELECT card FROM orders WHERE id = 1", "UPDATE orders SET card = card + 1"

        def rows(node, *script):
            results = node.json("POST", "/d/shop/db/session?close&request_number=1", list(script))["results"]
            assert "error" not in json.dumps(results), (script, results)
            return [one["values"][0][0] for one in results if "values" in one]

        for node, locks in zip(nodes, ("OFF", "OFF", "ON"), strict=True):
            write(cluster, f"PRAGMA row_locks={locks}")
            assert all("tea" in text for text in responses(node, "SELECT * FROM notes"))
            assert all("permission denied" in text for text in responses(node, "SELECT * FROM secret"))
            for mode in ("", "IMMEDIATE", "CONCURRENT", "READ COMMITTED"):
                script = ["BEGIN " + mode, read, read + " FOR UPDATE", update, read, "COMMIT", read]
                assert rows(node, "UPDATE orders SET card = 1", *script) == [1, 1, 2, 2], mode
        script = ["PRAGMA user_version=7", "WITH c AS (SELECT 1 FROM secret) " + update, read, "PRAGMA user_version"]
        assert rows(nodes[0], *script, "SELECT changes()") == [3, 7, 2]
        for sql in (update, update, read):
            text = nodes[0].request("POST", "/d/shop/db/session", [sql], headers={"Idempotency-Key": sql[:6]})[1]
        assert "[[4]]" in text, text
        writer = add_user(cluster.any(), "writer", "execute@shop", "read@main:orders")["secret"]
        assert rows(nodes[0].login("writer", writer), read) == []


if __name__ == "__main__":
    run_tests("table_grants", globals())

"""This version beside an earlier release: the same responses, rolling upgrades and stored data. See ./dev releases."""

import json
import os
import random
import subprocess
import urllib.request

from concurrent_upgrade_test import upgrade
from connections import feature_version
from databases_harness import Load, assert_equal_copies, create, make_leader
from disaster_harness import add_user, admitted, change, values, write
from disk_test import Mounts
from harness import (
    BINARY,
    OLD_BINARY,
    OLD_FEATURE_VERSION,
    Cluster,
    assert_equal_databases,
    dump,
    mixed,
    run_tests,
    wait_for,
)
from history_harness import sync
from secure_cluster import SecureCluster

SCHEMA = [
    "CREATE TABLE t(a INTEGER PRIMARY KEY, b UNIQUE, c BLOB, d DATETIME, e BOOLEAN, f VARCHAR(9))",
    "CREATE TABLE child(p REFERENCES t DEFERRABLE INITIALLY DEFERRED)",
]
VALUES = ["NULL", "0", "7", "-1.5", "2.0", "1e300", "'a\"<é'", "x'00ff'", "x'41'", "'2020-01-02 03:04:05'", "1 << 50"]
# Each @ becomes a value, each # a small number.
STATEMENTS = [
    "INSERT INTO t VALUES(#, @, @, @, @, @)",
    "INSERT OR REPLACE INTO t VALUES(#, @, @, @, @, @) RETURNING *",
    "INSERT OR ROLLBACK INTO t(a) VALUES(#)",
    "INSERT INTO child VALUES(#)",
    "UPDATE t SET c = @, d = @ WHERE a > #",
    "DELETE FROM child",
    "DELETE FROM t WHERE a = # RETURNING a, a",
    "SELECT * FROM t WHERE a > #",
    "SELECT b, c AS b, +c, +f FROM t ORDER BY a % #, a",
    "SELECT @ UNION ALL SELECT @",
    "SELECT json(b) FROM t",
    "SELECT ?",
    "SELECT missing",
    "SELECT 1; SELECT #",
    "BEGIN; DELETE FROM t WHERE a = # RETURNING b; COMMIT",
    "CREATE TABLE IF NOT EXISTS u#(a)",
    "PRAGMA user_version",
    "PRAGMA journal_mode",
    "BEGIN",
    "COMMIT",
    "VACUUM",
    ";",
]
RENDERING = ["associative", "blob_array", "qualify_columns", "pretty", "exact", "max_rows=2"]
OPTIONS = [*RENDERING, "transaction", "level=strong"]
BULK = [["INSERT INTO t VALUES(?99)", *range(99)]] * 3000  # needs packed parameters with a memory limit of 128 MiB


def random_statement(rng):
    fill = {"@": lambda: rng.choice(VALUES), "#": lambda: str(rng.randint(1, 9))}
    return "".join(fill[c]() if c in fill else c for c in rng.choice(STATEMENTS))


@mixed(since=2)
def test_the_db_routes_return_the_same_bytes():
    with Cluster(1, ["-fk"]) as old, Cluster(2, ["-fk"]) as new:
        old.nodes[0].binary = OLD_BINARY
        for cluster in (old, new):
            cluster.start().leader().execute(*SCHEMA)
        rng = random.Random(1)
        for number in range(int(os.environ.get("RQ_ROUNDS", "1500"))):
            options = "&".join(option for option in OPTIONS if rng.random() < 0.25)
            path = "/db/" + rng.choice(["execute", "query", "request"]) + "?" + options
            body = [random_statement(rng) for _ in range(rng.randint(1, 4))]
            if path.startswith("/db/query"):  # the response to these depends on how old the reader's schema is
                body = [";" if sql.startswith("CREATE") else sql for sql in body]
            if OLD_FEATURE_VERSION < 9 and len(body) > 1 and "transaction" not in options:  # this wrongly failed
                body = [";" if sql == "VACUUM" else sql for sql in body]
            headers = {"Idempotency-Key": str(number)} if rng.random() < 0.2 else {}
            expected = old.nodes[0].request("POST", path, body, headers=headers)
            got = rng.choice(new.nodes).request("POST", path, body, headers=headers)
            assert got == expected, (path, body, headers, got, expected)


def execute(sql, **more):
    return {"type": "execute", "stmt": {"sql": sql, **more}}


def libsql_responses(node):
    """What a client of `node` sees of a fixed program, without the batons."""
    node.execute("DROP TABLE IF EXISTS s", "CREATE TABLE s(a INTEGER PRIMARY KEY, b UNIQUE)")
    requests = [
        execute("INSERT INTO s VALUES(1, 'x\"]}'), (2, x'00') RETURNING *"),
        execute("INSERT INTO s VALUES(3, x'00')"),
        execute("SELECT 9e999, 2.0, NULL, * FROM s"),
        execute("SELECT * FROM s", want_rows=False),
        execute("SELECT * FROM missing"),
        execute("SELECT ,"),
        execute("BEGIN"),
        execute("UPDATE s SET b = a"),
        execute("INSERT INTO s VALUES(1, 9)"),
        execute("SELECT * FROM s"),
        execute("COMMIT"),
        {"type": "describe", "sql": "SELECT b FROM s WHERE a = :a"},
        {"type": "sequence", "sql": "INSERT INTO s VALUES(5, 5); DELETE FROM s WHERE a = 2"},
        {"type": "close"},
    ]
    responses = node.json("POST", "/v3/pipeline", {"requests": requests})["results"]
    many = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 3000) SELECT i, zeroblob(600) FROM n"
    for steps in ([many], ["SELECT * FROM s", "INSERT INTO s VALUES(5, 6)", "DELETE FROM s"]):
        batch = {"steps": [{"stmt": {"sql": sql}} for sql in steps]}
        status, text = node.request("POST", "/v3/cursor", {"batch": batch})
        assert status == 200, text
        responses += [json.loads(line) for line in text.splitlines()[1:]]
    return responses


def without_messages(value):
    if isinstance(value, list):
        return [without_messages(item) for item in value]
    if isinstance(value, dict):
        return {key: without_messages(item) for key, item in value.items() if key != "message"}
    return value


def assert_same(got, expected):
    for one, other in zip(got, expected, strict=True):
        assert one == other, (one, other)


@mixed(since=2)
def test_a_mixed_cluster_serves_libsql_clients_with_either_leader():
    with Cluster(2) as cluster:
        old, new = cluster.nodes
        old.binary, new.binary = OLD_BINARY, BINARY
        assert cluster.start().leader() is old
        expected = libsql_responses(old)
        assert sum(response["type"] == "row" for response in expected) == 3002
        assert_same(without_messages(libsql_responses(new)), without_messages(expected))
        assert old.request("POST", "/leader?wait")[0] == 200
        wait_for(lambda: old.leader() == new.id == new.leader(), "the new release to lead")
        assert_same(libsql_responses(old), expected)
        assert_same(without_messages(libsql_responses(new)), without_messages(expected))


def start_old(cluster):
    for node in cluster.nodes:
        node.binary = OLD_BINARY
    cluster.start().leader().execute("CREATE TABLE t(v)")
    return cluster.nodes


def wait_for_newest_feature_version(cluster):
    def enabled():
        proof = cluster.leader().json("GET", "/db/proof")
        return all(node.get("knows_apply_rules") == proof["apply_rules"] for node in proof["nodes"])

    wait_for(enabled, "the newest feature version")
    cluster.settle()


@mixed()
def test_a_rolling_upgrade_keeps_every_acknowledged_write():
    with Cluster(3) as cluster:
        nodes = start_old(cluster)
        with Load(cluster.live, None) as load:
            for node in nodes:
                for leader in nodes:
                    make_leader(leader)
                    load.wait_progress()
                    assert feature_version(leader) == OLD_FEATURE_VERSION
                upgrade(node)
            load.wait_progress()
        wait_for_newest_feature_version(cluster)
        load.verify(nodes[0])
        assert_equal_databases(cluster)


@mixed(since=3)
def test_a_rolling_upgrade_of_a_named_database_with_a_relaying_node():
    with Cluster(4) as cluster:
        nodes = start_old(cluster)
        create(nodes[0], "x", "CREATE TABLE t(v)", nodes=["n1", "n3", "n4"])
        with Load(cluster.live, "x") as load:
            for node in nodes:
                load.wait_progress()
                upgrade(node)
            load.wait_progress()
        load.verify(nodes[1])
        assert_equal_copies(cluster, "x")


class OldSecureCluster(SecureCluster):
    def init(self, *flags, status=0, binary=OLD_BINARY):
        return self.run(binary, "init", "-o", "cluster", *flags, status=status)


@mixed(since=5)
def test_a_rolling_upgrade_of_a_cluster_from_init_keeps_its_users_and_its_archive():
    with OldSecureCluster() as cluster:
        for node in cluster.nodes:
            node.binary = OLD_BINARY
        first, second, _ = nodes = cluster.start().nodes
        kept, written = add_user(first, "kept"), ["first"]
        write(first, "first")
        timeline = sync(first)["timeline"]
        for node in nodes:
            for leader in (first, second):  # at first both are old, then only the second, then only the third node
                make_leader(leader)
                assert feature_version(leader) == OLD_FEATURE_VERSION
                written.append(name := f"user{len(written)}")
                user = add_user(first, name)
                assert admitted(*(one.login(*user.user) for one in nodes)) == [True] * 3
                change(second, "DELETE", f"/access/users/{name}")
                assert admitted(*(one.login(*user.user) for one in nodes)) == [False] * 3
                write(leader, name)
                assert sync(leader)["timeline"] == timeline
            upgrade(node)
        wait_for_newest_feature_version(cluster)
        cluster.init("-renew", binary=BINARY)
        cluster.install()
        cluster.shell("-e", ".sync --all")
        cluster.wipe()
        for node in nodes:
            node.start(extra=["-history-restore", "latest"])
        assert values(cluster.start()) == written and admitted(kept, user) == [True, False]


@mixed()
def test_its_backups_and_its_data_directory_after_a_crash_are_read_whole():
    with Cluster(1) as old, Cluster(1) as new:
        [node], target = start_old(old), new.start().leader()
        node.execute(*(f"INSERT INTO t VALUES({value})" for value in [*VALUES, "random()"]))
        expected = dump(node)
        for query in ("", "?fmt=sql", "?compress"):
            with urllib.request.urlopen(f"http://{node.http_addr}/db/backup{query}", timeout=30) as backup:
                target.execute("DROP TABLE IF EXISTS t")
                target.json("POST", "/db/load", backup.read())
            assert dump(target) == expected, query
        node.kill()
        node.binary = BINARY
        node.start().wait_ready()
        assert dump(node) == expected


@mixed(until=3)
def test_feature_version_9_waits_for_the_last_node():
    script = ["INSERT INTO t VALUES(1); VACUUM; INSERT INTO t VALUES(2)"]
    with Cluster(2) as cluster:
        new, old = start_old(cluster)
        new.args += ["-memory-limit", "128MiB"]
        upgrade(new)
        make_leader(new)
        assert "cannot VACUUM" in new.request("POST", "/db/execute", script)[1]
        assert new.request("POST", "/db/execute", BULK)[0] == 413
        upgrade(old)
        wait_for_newest_feature_version(cluster)
        new.execute(*script, *BULK)
        assert new.rows("SELECT v, count(*) FROM t GROUP BY v") == [[1, 2], [2, 1], [98, 3000]]
        assert_equal_databases(cluster)


@mixed(until=3)
def test_a_node_without_the_clusters_state_does_not_pack_parameters():
    """The old leader would ignore them, and insert NULL."""
    with Mounts() as mounts, Cluster(2) as cluster:
        old, new = cluster.nodes
        old.binary = OLD_BINARY
        old.start().wait_ready().execute("CREATE TABLE t(v)", "CREATE TABLE large AS SELECT randomblob(50000000)")
        cluster.outgrow_log()
        new.dir = mounts.mount("tmpfs", "small", "-t", "tmpfs", "-o", "size=40m")  # too small for the snapshot
        new.start(join=[old.raft_addr], extra=["-memory-limit", "128MiB", "-join-attempts", "100"])
        wait_for(lambda: "cannot receive a snapshot" in new.log(), "contact with the leader")
        status, _ = new.request("POST", "/db/execute?queue", BULK)
        subprocess.check_call(["mount", "-o", "remount,size=400m", new.dir])
        new.wait_ready(60).execute("INSERT INTO t VALUES(1)", query="?queue&wait")
        stored = old.rows("SELECT DISTINCT v FROM t")
        assert (status, stored) == (413, [[1]]), (status, stored)


if __name__ == "__main__":
    run_tests("releases", globals())

#!/usr/bin/env python3
"""Single writes, commits and imports enter the log by one path, which knows their settings, tables and size."""

import contextlib
import json
import os
import signal
import sqlite3
from pathlib import Path

from budgets_test import FULL, MIB
from connections import Tx
from disk_test import Mounts
from failover_test import session
from follower_reads_test import apply_thread_stopped
from harness import SHORT_TIMEOUTS, Cluster, assert_equal_databases, require_tracing, run_tests, wait_for
from health_harness import fill_disk, free_disk, give_disk, on_small_disks, wait_finding, wait_healthy
from runaway_test import CANCELED, SERIES, background, cancel, errors, running
from secure_nodes import basic
from write_lock_test import transactions

PATIENT = ["-tx-turn-timeout", "1h", "-tx-timeout", "1h"]


def endless(value="0"):
    return SERIES % "" + f"INSERT INTO big SELECT max(i) + {value} FROM g"


def with_tables(cluster):
    leader = cluster.start().leader()
    leader.execute(
        "CREATE TABLE big(v)",
        "CREATE TABLE parent(id INTEGER PRIMARY KEY)",
        "CREATE TABLE child(parent REFERENCES parent ON DELETE CASCADE)",
        "CREATE TABLE other(v)",
    )
    return leader


def with_foreign_keys(node):
    return session(node, None, "PRAGMA foreign_keys=ON")["session"]


def held_back(node):
    return any(one.get("waits_for") == "write_lock" for one in node.json("GET", "/activity")["statements"])


def test_writes_of_sessions_with_settings_share_an_entry_and_keep_their_settings():
    with Cluster(3) as cluster:
        leader = with_tables(cluster)
        tokens = [with_foreign_keys(leader), None] * 6

        def write(token):
            return session(leader, token, "INSERT INTO child VALUES(7)", query="&raft_index")

        def some_share_an_entry():
            responses = list(background.map(write, tokens))
            assert ["error" in one["results"][0] for one in responses] == [True, False] * 6, responses
            checked, unchecked = ({one["raft_index"] for one in responses[start::2]} for start in (0, 1))
            return checked & unchecked

        wait_for(some_share_an_entry, "an entry with both kinds of writes")
        assert_equal_databases(cluster)


def test_a_setting_has_the_same_effect_for_every_permission_and_node():
    users = [
        {"username": "*", "perms": ["join", "status", "ready"]},
        {"username": "writer", "password": "p", "perms": ["execute"]},
    ]
    with Cluster(2) as cluster:
        path = Path(cluster.base, "users.json")
        path.write_text(json.dumps(users))
        for node in cluster.nodes:
            node.args += ["-auth", str(path)]
        leader = cluster.start().leader()

        def run(*statements):
            return leader.request("POST", "/db/session", list(statements), headers=basic("writer", "p"))[1]

        run("CREATE TABLE t(v)")
        values = "null", "not", "0xZ", "on", "0", "fast"
        stored = sum('"error"' not in run(f"PRAGMA foreign_keys={one}", "INSERT INTO t VALUES(1)") for one in values)
        cluster.settle()
        for node in cluster.nodes:
            with contextlib.closing(sqlite3.connect(f"file:{node.dir}/db.sqlite?mode=ro", uri=True)) as direct:
                assert direct.execute("SELECT count(*) FROM t").fetchall() == [(stored,)] and stored == 3


def test_a_setting_of_a_read_only_user_does_not_reach_the_strong_reads_of_others():
    users = [{"username": "*", "perms": ["status", "ready", "query"]}]
    like = "SELECT 'a' LIKE 'A'"
    with Cluster(1) as cluster:
        path = Path(cluster.base, "users.json")
        path.write_text(json.dumps(users))
        node = cluster.nodes[0].start(extra=["-auth", str(path)]).wait_ready()
        token = session(node, None, "PRAGMA case_sensitive_like=ON")["session"]
        # The session takes the last two for writes, and SQLite does not.
        kinds = [(token, like, [[0]]), (token, "INSERT INTO missing VALUES(1)", None), (token, "nonsense", None)]
        requests = [request for kind in kinds for request in (kind, (None, like, [[1]]), (None, like, [[1]]))] * 30

        def read(request):
            return session(node, *request[:2], query="&level=strong")["results"][0].get("values")

        def some_share_an_entry():
            before = node.applied()
            assert list(background.map(read, requests)) == [expected for *_, expected in requests]
            return node.applied() - before < len(requests)

        wait_for(some_share_an_entry, "an entry with several reads")


def test_a_write_with_foreign_keys_waits_only_for_the_tables_that_it_changes():
    with Cluster(1, PATIENT) as cluster:
        node = with_tables(cluster)
        node.execute("INSERT INTO parent VALUES(1), (2)", "INSERT INTO child VALUES(1), (2)")
        token = with_foreign_keys(node)
        holder = Tx(node).begin("INSERT INTO child VALUES(2)", mode="immediate")
        assert session(node, token, "INSERT INTO other VALUES(1)")["results"][0]["rows_affected"] == 1
        cascade = background.submit(session, node, token, "DELETE FROM parent WHERE id = 2")
        wait_for(lambda: held_back(node), "the cascade to wait")
        holder.run("COMMIT")
        assert cascade.result()["results"][0]["rows_affected"] == 1
        assert node.rows("SELECT * FROM child") == [[1]]


def test_a_commit_that_the_followers_cannot_store_fails_alone():
    with Mounts() as mounts, Cluster(3, PATIENT) as cluster:
        for node, mebibytes in zip(cluster.nodes, (128, 16, 16), strict=True):
            give_disk(mounts, node, mebibytes)
        leader = with_tables(cluster)
        too_large = ["INSERT INTO big VALUES(?)", "x" * 18 * MIB]
        assert FULL in leader.request("POST", "/db/execute", [too_large])[1]
        transaction = Tx(leader).begin(mode="immediate")
        for _ in range(18):
            body = [["INSERT INTO big VALUES(?)", f"x'{os.urandom(MIB).hex()}'"]]
            assert "error" not in leader.request("POST", f"/db/execute?tx={transaction.state}", body)[1]
        assert FULL in leader.request("POST", f"/db/execute?tx={transaction.state}", ["COMMIT"])[1]
        leader.execute("INSERT INTO other VALUES(1)")
        assert leader.rows("SELECT count(*) FROM big", "strong") == [[0]]


def test_a_large_write_fails_alone_immediately_after_the_followers_have_filled():
    with on_small_disks(3, 100) as (cluster, _):
        leader = with_tables(cluster)
        followers = cluster.followers()
        wait_healthy(cluster.nodes)
        for node in followers:
            fill_disk(node)
        assert FULL in leader.request("POST", "/db/execute", [["INSERT INTO big VALUES(?)", "x" * 24 * MIB]])[1]
        leader.execute("DELETE FROM other")


def test_a_large_write_fails_alone_immediately_after_the_leader_has_filled():
    with on_small_disks(1, 100) as (cluster, _):
        node = with_tables(cluster)
        body = json.dumps([["INSERT INTO big VALUES(?)", "x" * 24 * MIB]])
        for _ in range(4):  # the node's regular measurement can come first
            wait_healthy([node])
            fill_disk(node)
            assert FULL in node.request("POST", "/db/execute", body, headers={"Content-Type": "application/json"})[1]
            free_disk(node)
        assert "disk full, writes are refused" not in node.log()


def test_a_large_write_that_only_the_leader_cannot_store_fails_alone():
    with Mounts() as mounts, Cluster(3) as cluster:
        for node, mebibytes in zip(cluster.nodes, (32, 200, 200), strict=True):
            give_disk(mounts, node, mebibytes)
        leader = with_tables(cluster)
        wait_healthy(cluster.nodes)  # the leader has the statuses of the others
        assert FULL in leader.request("POST", "/db/execute", [["INSERT INTO big VALUES(?)", "x" * 34 * MIB]])[1]
        leader.execute("INSERT INTO other VALUES(1)")
        assert "disk full, writes are refused" not in leader.log()


def test_a_large_write_needs_only_the_disks_of_a_quorum():
    with on_small_disks(3, 100) as (cluster, _):
        leader = with_tables(cluster)
        fill_disk(cluster.followers()[0])
        leader.execute(["INSERT INTO big VALUES(?)", "x" * 12 * MIB])


def test_a_load_that_would_use_up_the_reserve_for_its_entry_is_refused():
    with on_small_disks(1, 200) as (cluster, _):
        node = with_tables(cluster)
        fill_disk(node)
        filler = Path(node.dir).parent / "filler"
        os.truncate(filler, filler.stat().st_size - 16 * MIB)
        wait_finding(node, "disk_low")
        earlier = len(node.log())  # the disk can have filled while the node was preallocating its next segment
        dump = "".join(f"INSERT INTO big VALUES('{os.urandom(MIB // 2).hex()}');" for _ in range(20))
        assert FULL in node.request("POST", "/db/load", dump, headers={"Content-Type": "text/plain"})[1]
        node.execute("DELETE FROM other")
        assert "No space left" not in node.log()[earlier:]


def test_a_new_leader_can_stop_a_large_write_that_the_former_one_never_began():
    require_tracing()
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        former = with_tables(cluster)
        followers = cluster.followers()
        cluster.settle()
        with apply_thread_stopped(former):
            background.submit(former.request, "POST", "/db/execute", [[endless("length(?)"), "x" * 2 * MIB]])
            for node in followers:
                running(node)
            former.process.send_signal(signal.SIGSTOP)
        former.kill()
        leader = cluster.leader()
        assert leader.rows("SELECT count(*) FROM other", "linearizable") == [[0]]
        wait_for(lambda: cancel(leader)[0] == 200, "the cancellation")
        leader.execute("INSERT INTO other VALUES(1)")
        former.start().wait_ready()
        assert former.rows("SELECT count(*) FROM big", "strong") == [[0]]
        assert_equal_databases(cluster)


def test_the_first_query_of_a_new_leader_waits_for_a_large_write_that_it_has_inherited():
    def last_index(node):
        return node.status()["store"]["raft"]["last_log_index"]

    def count():
        path = "/db/query?level=linearizable&linearizable_timeout=1h"
        return wait_for(lambda: heir.json("POST", path, ["SELECT count(*) FROM big"], 120), "a response", 120, 0)

    require_tracing()
    with Cluster(4) as cluster:
        former = with_tables(cluster)
        heir, *others = cluster.followers()
        cluster.settle()
        before = last_index(heir)
        for node in others:  # so only the heir's own first entry can commit the write
            node.freeze()
        background.submit(former.request, "POST", "/db/execute", [["INSERT INTO big VALUES(?)", "x" * 2 * MIB]])
        wait_for(lambda: last_index(heir) > before, "the entry to arrive")
        for node in (former, *others):
            node.kill()
        with apply_thread_stopped(heir):
            query = background.submit(count)
            for node in others:
                node.start()
            wait_for(lambda: heir.rows("SELECT count(*) FROM other", "linearizable"), "a read of another table", 60)
        assert query.result()["results"][0]["values"] == [[1]]


def test_a_transfer_during_a_long_write_fails_no_request_of_a_driver():
    with Cluster(3) as cluster:
        former = with_tables(cluster)
        write = background.submit(former.request, "POST", "/db/execute", [endless()], 120)
        wait_finding(former, "blocked")
        assert former.request("POST", "/leader?wait")[0] == 200
        leader = cluster.leader()
        numbered = "&request_number=1&level=linearizable&linearizable_timeout=1s"
        assert session(leader, None, "SELECT count(*) FROM other", query=numbered)["results"][0]["values"] == [[0]]
        statements = "BEGIN READ COMMITTED", "INSERT INTO other VALUES(1)"
        waiter = background.submit(session, leader, None, *statements, query=numbered)
        wait_for(
            lambda: waiter.done() or any(one["elapsed_ms"] > 2000 for one in transactions(leader)),
            "a wait beyond linearizable_timeout",
        )
        wait_for(lambda: cancel(leader)[0] == 200, "the cancellation")
        session(leader, waiter.result()["session"], "COMMIT", query=numbered)
        assert leader.rows("SELECT (SELECT count(*) FROM other), count(*) FROM big", "strong") == [[1, 0]]
        assert "rows_affected" not in write.result()[1]


def test_a_large_write_is_stopped_like_a_small_one():
    with Cluster(3) as cluster:
        leader = with_tables(cluster)
        write = background.submit(errors, leader, [[endless("length(?)"), "x" * 2 * MIB]])
        wait_for(lambda: cancel(leader)[0] == 200, "the cancellation")
        assert write.result() == [CANCELED]
        leader.execute(["INSERT INTO big VALUES(length(?))", "x" * 2 * MIB])
        leader.execute("VACUUM /*" + " " * 2 * MIB + "*/")
        assert leader.rows("SELECT v FROM big", "strong") == [[2 * MIB]]
        assert_equal_databases(cluster)


def test_a_commit_stores_what_its_responses_showed():
    schema = """
        CREATE TABLE shown(v); CREATE TABLE docs(body); CREATE TABLE numbered(id INTEGER PRIMARY KEY AUTOINCREMENT);
        CREATE VIRTUAL TABLE words USING fts5(body, cont=docs); CREATE VIRTUAL TABLE boxes USING rtree(id, low, high);
        CREATE TABLE jobs(id INTEGER PRIMARY KEY, p, q, done); CREATE INDEX by_p ON jobs(p);
        CREATE INDEX by_q ON jobs(q, id DESC); ANALYZE;
        WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT 200)
        INSERT INTO jobs SELECT i, i / 4, 1, NULL FROM c"""
    any_job = "SELECT id FROM jobs WHERE p = 3 AND q = 1 LIMIT 1"
    cases = [
        (["SAVEPOINT s", "ANALYZE", "ROLLBACK TO s"], any_job, None),
        (["SAVEPOINT s", "DROP INDEX by_q", "ROLLBACK TO s"], any_job, None),
        ([], "SELECT count(*) FROM words", "INSERT INTO docs VALUES('a')"),
        ([], "SELECT count(*) FROM sqlite_schema JOIN sqlite_sequence USING(name)", "INSERT INTO numbered VALUES(1)"),
        ([], "SELECT rtreecheck('boxes')", "INSERT INTO boxes_rowid VALUES(5, 1)"),
        ([], "SELECT page_count FROM pragma_page_count", "INSERT INTO docs VALUES(zeroblob(1000000))"),
    ]
    with Cluster(1, PATIENT) as cluster:
        node = cluster.start().leader()
        session(node, None, schema)
        for before, query, meanwhile in cases:
            opened = session(node, None, "BEGIN IMMEDIATE")
            for sql in (*before, f"INSERT INTO shown {query} RETURNING v"):
                opened = session(node, opened["session"], sql)
            other = background.submit(node.request, "POST", "/db/execute", [meanwhile or "SELECT 1"])
            wait_for(lambda other=other: other.done() or held_back(node), "the other write")
            assert "error" not in json.dumps(session(node, opened["session"], "COMMIT")["results"]), query
            other.result()
            assert node.rows("SELECT v FROM shown") == opened["results"][-1]["values"], (before, query)
            node.execute("DELETE FROM shown")


def test_a_transaction_can_write_to_a_view_whose_trigger_changes_nothing():
    with Cluster(1) as cluster:
        node = with_tables(cluster)
        node.execute(
            "CREATE VIEW ignored AS SELECT v FROM other",
            "CREATE TRIGGER ignoring INSTEAD OF INSERT ON ignored BEGIN SELECT 1; END",
        )
        opened = session(node, None, "BEGIN", "INSERT INTO ignored VALUES(1)", "INSERT INTO big VALUES(2)")
        assert "error" not in json.dumps([opened["results"], session(node, opened["session"], "COMMIT")["results"]])
        assert node.rows("SELECT v FROM big") == [[2]]


if __name__ == "__main__":
    run_tests("admission", globals())

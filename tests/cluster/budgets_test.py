#!/usr/bin/env python3
"""The node's budgets for disk space, descriptors and threads, and quotas beside the server's own records."""

import base64
import contextlib
import json
import os
import random
import signal
import sqlite3
import subprocess
from pathlib import Path

import databases_harness as databases
from databases_harness import PATIENCE, TABLE
from harness import LONG, Cluster, assert_equal_databases, require_tracing, run_tests, wait_for
from health_harness import fill_disk, free_disk, idle_connections, on_small_disks, wait_finding, wait_healthy

FULL = "database or disk is full"
MIB = 1 << 20


def insert_rows(count):
    numbers = f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count})"
    return f"{numbers} INSERT INTO t SELECT zeroblob(900) FROM n"


def error_of(node, *statements, query=""):
    try:
        node.execute(*statements, query=query, timeout=PATIENCE)
    except ValueError as error:
        return str(error)
    return ""


def grow_log(node, mebibytes):
    text = base64.b64encode(os.urandom(3 * MIB // 4)).decode()
    for _ in range(mebibytes):
        node.execute(["SELECT length(?)", text])


def test_a_write_that_does_not_fit_fails_on_all_replicas():
    with on_small_disks(3, 48) as (cluster, _):
        leader = cluster.start().leader()
        leader.execute(TABLE, insert_rows(10))
        # The first is noticed before its commit, and the second when it has filled the disks.
        for rows in (25_000, 200_000):
            assert FULL in error_of(cluster.followers()[0], "DELETE FROM t", insert_rows(rows))
            assert leader.rows("SELECT count(*) FROM t") == [[10]]
        request = {"requests": [{"type": "execute", "stmt": {"sql": insert_rows(25_000)}}]}
        assert leader.json("POST", "/v2/pipeline", request)["results"][0]["error"]["code"] == "SQLITE_FULL"
        databases.eventually(lambda: leader.execute(insert_rows(5)), "a write that fits")
        assert_equal_databases(cluster)
        wait_healthy(cluster.nodes)


def random_write(chance, number):
    rows = chance.choice([50, 500, 3000, 8000, 14_000, 22_000])
    some = f"WHERE rowid IN (SELECT rowid FROM t LIMIT {rows})"
    return chance.choice(
        [
            insert_rows(rows),
            insert_rows(rows),
            f"UPDATE t SET v = printf('%{chance.choice([10, 900, 1500])}d', {number}) {some}",
            f"DELETE FROM t {some}",
            f"DELETE FROM t WHERE rowid % {chance.randint(2, 9)} = 0",
            f"CREATE TABLE IF NOT EXISTS copy AS SELECT v FROM t {some} ORDER BY v",
            "CREATE INDEX IF NOT EXISTS by_v ON t(v)",
            "DROP TABLE IF EXISTS copy",
            "DROP INDEX IF EXISTS by_v",
        ]
    )


def check_random_writes(cluster, plain, chance):
    fingerprint = "SELECT count(*), total(length(v)), (SELECT group_concat(name) FROM sqlite_schema) FROM t"
    node, errors = cluster.start().leader(), []
    # The pages of this UPDATE fit, but its statement journal leaves no space for their commit.
    requests = [[TABLE], *[[insert_rows(2000)]] * 14, ["UPDATE t SET v = hex(zeroblob(450)) WHERE rowid <= 22000"]]
    requests += [[random_write(chance, number) for _ in range(chance.randint(1, 2))] for number in range(25)]
    for statements in requests:
        error = error_of(node, *statements, query="?transaction")
        stored = tuple(databases.rows(node, "main", fingerprint)[0])  # through the log, so no write may block it
        before = error and plain.execute(fingerprint).fetchone()
        assert not error or "disk is full" in error, error
        if not error or ("had no effect" not in error and stored != before):
            plain.executescript(";".join(statements))
        assert stored == plain.execute(fingerprint).fetchone(), (statements, error)
        errors.append(error)
    assert any(FULL in error for error in errors) and not all(errors[-25:]), errors
    for one in cluster.nodes:  # a write may have fitted on only two of the disks
        subprocess.run(["mount", "-o", "remount,size=200m", Path(one.dir).parent], check=True)
    assert_equal_databases(cluster)


def test_random_writes_near_a_full_disk_block_nothing_and_have_the_effect_that_they_report():
    for seed in range(12 if LONG else 1):
        with on_small_disks(3, 64) as (cluster, _), contextlib.closing(sqlite3.connect("")) as plain:
            check_random_writes(cluster, plain, random.Random(seed))


def test_a_full_cluster_still_deletes_and_loses_no_queued_write():
    with on_small_disks(1, 32) as (cluster, _):
        node = cluster.start().leader()
        node.execute(TABLE, "CREATE TABLE queued(v)", insert_rows(2000))
        node.execute("VACUUM")
        wait_for(lambda: not Path(node.dir, "db.sqlite-wal").stat().st_size, "a WAL that has no space to return")
        fill_disk(node)
        wait_finding(node, "disk_full", severity="critical")
        assert FULL in error_of(node, insert_rows(10))
        assert node.request("POST", "/db/execute?queue", ["INSERT INTO queued VALUES(zeroblob(50000))"])[0] == 200
        databases.eventually(lambda: node.execute("DELETE FROM t WHERE rowid <= 500"), "a DELETE")
        assert node.ready() and node.rows("SELECT count(*) FROM t") == [[1500]]
        free_disk(node)
        wait_for(lambda: node.rows("SELECT count(*) FROM queued") == [[1]], "the queued write", PATIENCE)
        wait_healthy([node])


def test_a_commit_that_does_not_fit_has_the_cause_disk_full_also_when_it_is_resent():
    with on_small_disks(1, 32) as (cluster, _):
        node = cluster.start().leader()
        node.execute(TABLE)
        token = node.json("POST", "/db/session", ["BEGIN", insert_rows(300)])["session"]
        fill_disk(node)
        first, resent = (node.json("POST", "/db/session?session=" + token, ["COMMIT"]) for _ in range(2))
        assert first["statements"][0]["code"] == "SQLITE_FULL" or first["cause"] == "disk_full", first
        assert resent["cause"] == "disk_full", resent
        assert node.rows("SELECT count(*) FROM t") == [[0]]


def test_a_program_that_keeps_filling_the_disk_does_not_get_the_reserve():
    with on_small_disks(1, 64) as (cluster, _):
        node = cluster.start().leader()
        node.execute(TABLE, insert_rows(2000))
        for kept in (1700, 1400, 1100):  # so many pages need a statement journal on the disk
            fill_disk(node)
            wait_for(lambda: Path(node.dir, "db.sqlite-wal").stat().st_size < MIB // 4, "a checkpoint", PATIENCE)
            node.rows("SELECT 1", "strong")  # waits for the thread that refills the reserve
            wait_finding(node, "disk_full")
            fill_disk(node)
            node.execute(f"DELETE FROM t WHERE rowid > {kept}")
        assert node.rows("SELECT count(*) FROM t") == [[1100]]


def test_a_queued_write_that_does_not_fit_waits_without_stopping_the_database():
    with on_small_disks(3, 48) as (cluster, _):
        leader = cluster.start().leader()
        follower = cluster.followers()[0]
        leader.execute(TABLE, "CREATE TABLE queued(v)")
        for _ in range(12):
            leader.execute(insert_rows(2000))
        batch = ["INSERT INTO queued VALUES(1)", insert_rows(12_000), "INSERT INTO queued VALUES(2)"]
        assert follower.request("POST", "/db/execute?queue", batch)[0] == 200
        wait_finding(leader, "queue_waits", node=follower.id)
        assert leader.rows("SELECT count(*) FROM queued") == [[0]]
        databases.eventually(lambda: leader.execute("DELETE FROM t"), "a DELETE")
        wait_for(lambda: leader.rows("SELECT v FROM queued") == [[1], [2]], "the queued write", PATIENCE)
        assert leader.rows("SELECT count(*) FROM t") == [[12_000]]
        assert_equal_databases(cluster)
        assert not any("stopped applying" in node.log() for node in cluster.nodes)


def test_a_follower_that_is_behind_catches_up_on_a_disk_of_the_same_size():
    with on_small_disks(3, 48) as (cluster, _):
        leader = cluster.start().leader()
        behind = cluster.followers()[0]
        leader.execute(TABLE)
        for _ in range(14):
            leader.execute(insert_rows(2000))
        behind.freeze()
        wait_for(lambda: FULL in error_of(leader, insert_rows(1000)), "a full disk", PATIENCE)
        behind.process.send_signal(signal.SIGCONT)
        count = "SELECT count(*) FROM t"
        wait_for(lambda: behind.rows(count, "none") == leader.rows(count), "all rows on the follower", PATIENCE)


def test_one_full_disk_fails_no_write_but_two_do():
    with on_small_disks(3, 48) as (cluster, _):
        old = cluster.start().leader()
        old.execute(TABLE)
        fill_disk(old)
        wait_for(lambda: old.state() == "Follower", "the leader to hand over", PATIENCE)
        leader = cluster.leader()
        databases.eventually(lambda: leader.execute(insert_rows(100)), "a write")
        fill_disk(next(node for node in cluster.nodes if node not in (old, leader)))
        wait_for(lambda: FULL in error_of(leader, insert_rows(20)), "a refusal", PATIENCE, 0.2)
        for node in cluster.nodes:
            free_disk(node)
        wait_healthy(cluster.nodes)
        assert_equal_databases(cluster)


def test_a_full_node_reclaims_its_log_and_its_trash():
    with on_small_disks(1, 400) as (cluster, _):
        node = cluster.start().leader()
        databases.create(node, "old", TABLE)
        databases.drop(node, "old")
        grow_log(node, 14)
        assert databases.trash(node) and node.status("store.raft")["log_size"] > 14 * MIB
        fill_disk(node)

        def has_small_log():
            node.request("POST", "/db/execute", ["PRAGMA user_version=1"])
            return node.status("store.raft")["log_size"] < 6 * MIB

        wait_for(has_small_log, "a smaller log", PATIENCE, 0.2)
        fill_disk(node)
        wait_for(lambda: not databases.trash(node), "an empty trash", PATIENCE)


def test_a_quota_also_limits_the_log():
    with Cluster(1) as cluster:
        shop = databases.create(cluster.start().leader(), "shop", TABLE, max_bytes=MIB)
        grow_log(shop, 40)

        def is_small():
            shop.execute("DELETE FROM t")
            return sum(path.stat().st_size for path in Path(shop.dir).glob("raft/*")) <= 8 * MIB

        wait_for(is_small, "a small log", PATIENCE, 0.2)


def test_idempotency_records_do_not_use_up_a_quota_or_extend_it():
    quota = 64 << 10
    with Cluster(2) as cluster:
        first, second = cluster.start().nodes
        shop = databases.create(first, "shop", TABLE, "CREATE TABLE n AS SELECT 0 AS n", max_bytes=quota)

        def update(key):
            def attempt():
                headers = {"Idempotency-Key": f"key-{key}"}
                status, body = shop.request(
                    "POST", "/db/execute", ["UPDATE n SET n = n + 1 RETURNING 1"], headers=headers
                )
                return status == 200 and json.loads(body)

            response = wait_for(attempt, "a response", PATIENCE)
            assert "error" not in response and "error" not in response["results"][0], response

        for key in range(700):
            update(key)
        second.stop()  # it must arrive at the same limit from the table alone
        second.start()
        wait_for(lambda: "has a quota" in error_of(shop, insert_rows(1)), "the quota", PATIENCE)
        update("last")
        ((rows,),) = shop.rows("SELECT count(*) FROM t")
        assert quota // 2 < rows * 900 < quota * 5 // 4, rows
        databases.assert_equal_copies(cluster, "shop")
        assert databases.entry(first, "shop")["bytes"] > quota


def test_records_still_use_up_a_quota_in_a_log_of_feature_version_10():
    with Cluster(1) as cluster:
        node = cluster.unpack("e613c4c")
        os.truncate(databases.copies(node)["shop"] / "db.sqlite-wal", 32)  # all entries are applied again
        shop = databases.Scoped(node.start().wait_ready(), "shop")
        wait_for(lambda: shop.json("GET", "/db/proof")["apply_rules"] > 10, "the current feature version", PATIENCE)
        assert shop.rows("SELECT n FROM n") == [[8]]
        update = ["UPDATE n SET n = n + 1 RETURNING zeroblob(900)"]
        status, body = shop.request("POST", "/db/execute", update, headers={"Idempotency-Key": "new"})
        assert status == 200 and "error" not in body, body


def test_a_leader_with_a_slow_disk_hands_over_and_is_reported():
    require_tracing()
    with Cluster(3) as cluster:
        slow = cluster.start().leader()
        slow.execute(TABLE)
        other = cluster.followers()[0]
        delay = ["-e", "trace=fdatasync", "-e", "inject=fdatasync:delay_exit=700ms", "-o", os.devnull]
        with subprocess.Popen(["strace", "-f", "-qq", "-p", str(slow.process.pid), *delay]) as tracer:
            try:
                with databases.Load(lambda: [other], "main"):
                    wait_finding(other, "disk_slow", node=slow.id)
                    wait_for(lambda: cluster.leader() is not slow, "another leader", PATIENCE)
                slow.wait_log("the other disks sync much faster")
            finally:
                tracer.terminate()
        other.execute("DELETE FROM t")
        wait_healthy(cluster.nodes)


def test_idle_connections_leave_descriptors_for_the_database():
    with Cluster(1) as cluster:
        node = cluster.nodes[0].start(prefix=["prlimit", "--nofile=200"]).wait_ready()
        with idle_connections(node, 260):
            databases.create_marked(node, "shop")
            wait_finding(node, "descriptors", severity="warning")
            assert "Too many open files" not in node.log()
        wait_healthy([node])


def test_databases_that_take_most_descriptors_do_not_lock_out_clients():
    with Cluster(1) as cluster:
        node = cluster.nodes[0].start(prefix=["prlimit", "--nofile=200"]).wait_ready()
        count = 0
        while len(databases.descriptors(node)) < 160:
            databases.create(node, f"d{(count := count + 1)}", TABLE)
        assert all(node.ready() for _ in range(20))
        databases.drop(node, "d1")


if __name__ == "__main__":
    run_tests("budgets", globals())

#!/usr/bin/env python3
"""What separates the databases of a node: quotas, memory, sets of extensions, and the blame for a crash.

extension/sample.c has the functions that block a write or kill the node.
"""

import contextlib
import os
import sqlite3
import struct
import threading
from pathlib import Path

from connections import Session, Tx
from databases_harness import (
    NETWORK,
    PATIENCE,
    Scoped,
    assert_equal_copies,
    create,
    entry,
    in_parallel,
    manage,
    rows,
    wait_settled,
)
from harness import Cluster, run_tests, wait_for
from history_harness import archiving_cluster, request_rewind, sync
from large_sessions_test import memory_mb
from sync_test import failing, failures

BUILD = Path(os.environ.get("RQ_TEST_EXTENSIONS", Path(__file__).parent / "../../build/release")).resolve()
FIRST, SECOND = (["-extensions-path", str(BUILD / f"ext{version}/sample.so")] for version in (1, 2))

QUOTA = 200_000
ROUNDED = 196_608
FULL = f"database or disk is full: the database has a quota of {ROUNDED} bytes"
LARGE = "INSERT INTO t VALUES(zeroblob(300000))"
RAISE = "PRAGMA max_page_count=1000000"


def error_of(database, *statements, query=""):
    try:
        database.execute(*statements, query=query)
    except ValueError as error:
        return str(error)
    return None


def image(directory, page_size, blob_bytes):
    path = Path(directory) / f"image-{page_size}-{blob_bytes}"
    with contextlib.closing(sqlite3.connect(path)) as db:
        db.execute(f"PRAGMA page_size={page_size}")
        db.executescript(f"CREATE TABLE t(v); INSERT INTO t SELECT zeroblob({blob_bytes})")
    return path.read_bytes()


def load(database, content, route="/db/load"):
    kind = "text/plain" if isinstance(content, str) else "application/octet-stream"
    return database.request("POST", route, content, PATIENCE, {"Content-Type": kind})


def set_quota(node, name, max_bytes):
    assert manage(node, "PATCH", name, {"max_bytes": max_bytes})["max_bytes"] == max_bytes


def in_database(kind, database):
    """A connection of connections.py whose requests have the prefix of the database."""

    class Prefixed(kind):
        def post(self, target, body):
            return super().post(f"/d/{database.name}{target}", body)

    return Prefixed(database.node)


def test_sql_cannot_exceed_or_raise_the_quota():
    with Cluster(1) as c:
        node = c.start().nodes[0]
        shop = create(node, "shop", "CREATE TABLE t(v)", max_bytes=QUOTA)
        assert error_of(shop, LARGE) == FULL
        node.execute("CREATE TABLE t(v)", LARGE)
        for statements in ([RAISE, LARGE], [f"{RAISE}; {LARGE}"], ["PRAGMA main.max_page_count=4294967294", LARGE]):
            for query in ("", "?transaction"):
                assert error_of(shop, *statements, query=query) == FULL, (statements, query)
        shop.execute(RAISE)
        assert error_of(shop, LARGE) == FULL
        assert shop.rows("PRAGMA max_page_count") == [[ROUNDED // 4096]]
        session = in_database(Session, shop)
        session.run("PRAGMA max_page_count=2000000")
        assert session.failure(LARGE).message == FULL
        for mode in ("immediate", "concurrent"):
            transaction = in_database(Tx, shop).begin("PRAGMA max_page_count=3000000", mode=mode)
            assert FULL in transaction.failure(LARGE).message
            transaction.attempt("ROLLBACK")
        assert FULL in load(shop, f"PRAGMA max_page_count=4000000; BEGIN; {LARGE}; COMMIT;")[1]
        assert shop.rows("SELECT count(*) FROM t") == [[0]]

        # A lower max_page_count applies, and the quota is not mentioned.
        shop.execute("PRAGMA max_page_count=10")
        assert error_of(shop, "INSERT INTO t VALUES(zeroblob(100000))") == "database or disk is full"
        shop.execute(RAISE)
        shop.execute("INSERT INTO t VALUES(zeroblob(100000))")
        set_quota(node, "shop", 0)
        shop.execute(LARGE)
        assert shop.rows("PRAGMA max_page_count") == [[1000000]]


def test_a_quota_below_the_size_allows_reads_and_deletes():
    with Cluster(1) as c:
        node = c.start().nodes[0]
        shop = create(node, "shop", "CREATE TABLE t(v)", "CREATE TABLE u(v)", "INSERT INTO u VALUES(1)", *[LARGE] * 3)
        set_quota(node, "shop", QUOTA)
        size = shop.rows("PRAGMA page_count")[0][0] * 4096
        assert size > 900_000
        wait_for(lambda: entry(node, "shop")["bytes"] == size, "the logical size", PATIENCE)
        assert error_of(shop, LARGE) == FULL
        assert shop.rows("SELECT sum(length(v)) FROM t") == [[900_000]]
        shop.execute("DELETE FROM u")
        in_database(Tx, shop).begin("DELETE FROM t WHERE rowid = 1", mode="immediate").run("COMMIT")
        shop.execute("VACUUM")
        assert error_of(shop, LARGE) == FULL, "the limit follows the size down"
        shop.execute("DROP TABLE t")
        shop.execute("VACUUM")
        wait_for(lambda: entry(node, "shop")["bytes"] < ROUNDED, "the size after VACUUM", PATIENCE)
        shop.execute("INSERT INTO u VALUES(zeroblob(100000))")
        assert error_of(shop, "INSERT INTO u VALUES(zeroblob(100000))") == FULL


def test_the_quota_bounds_loads_and_survives_them():
    with Cluster(1) as c:
        node = c.start().nodes[0]
        shop = create(node, "shop", "CREATE TABLE kept(v)", max_bytes=QUOTA)
        large = image(c.base, 4096, 300_000)
        for route in ("/db/load", "/boot"):
            status, text = load(shop, large, route)
            assert status == 413 and f"quota of {ROUNDED} bytes" in text, (route, status, text)
        assert shop.rows("SELECT name FROM sqlite_schema") == [["kept"]]
        wait_for(lambda: not os.listdir(f"{shop.dir}/staging"), "a worker to delete the uploads")
        for page_size in (512, 16384):
            assert load(shop, image(c.base, page_size, 10))[0] == 200
            assert shop.rows("PRAGMA max_page_count") == [[ROUNDED // page_size]]
            shop.execute("INSERT INTO t VALUES(zeroblob(120000))")
            assert error_of(shop, "INSERT INTO t VALUES(zeroblob(120000))") == FULL, page_size
        node.kill()
        node.start().wait_ready(PATIENCE)
        wait_for(lambda: error_of(shop, LARGE) == FULL, "the quota after a restart", PATIENCE)


def test_all_copies_enforce_the_quota():
    """One gets it from the log, and one with a snapshot."""
    with Cluster(3) as c:
        n1, n2, n3 = c.nodes
        n1.start().wait_ready()
        n2.start(join=[n1.raft_addr]).wait_ready()
        shop = create(n1, "shop", "CREATE TABLE t(v)", max_bytes=QUOTA)
        large = image(c.base, 4096, 300_000)
        for node in (n1, n2):
            status, text = load(Scoped(node, "shop"), large)
            assert status == 413 and "quota" in text, (status, text)
        assert load(shop, image(c.base, 4096, 10))[0] == 200
        n3.start(join=[n1.raft_addr]).wait_ready(PATIENCE)
        wait_settled(c, lambda entries: len(entries["shop"]["voters"]) == 3)
        wait_for(lambda: error_of(shop, LARGE, "INSERT INTO t VALUES(1)") == FULL, "a full database", PATIENCE)
        assert_equal_copies(c, "shop")
        n3.wait_log("database=shop fetching a snapshot")
        for node in c.nodes:
            assert rows(node, "shop", "SELECT max(length(v)) FROM t", "none") == [[10]], node.id


def test_the_quota_bounds_a_rewind():
    with archiving_cluster(1) as (c, _, _):
        node = c.nodes[0]
        shop = create(node, "shop", "CREATE TABLE t(v)", max_bytes=QUOTA)
        sync(shop)
        assert error_of(shop, LARGE) == FULL
        small = shop.applied()
        set_quota(node, "shop", 0)
        shop.execute(LARGE)
        large = shop.applied()
        set_quota(node, "shop", QUOTA)
        status, body = request_rewind(shop, large)
        assert status == 413 and "quota" in str(body), (status, body)
        status, body = request_rewind(shop, small)
        assert status == 200, body
        assert shop.rows("SELECT count(*) FROM t") == [[0]], "the replay rejected the write too"
        assert error_of(shop, LARGE) == FULL


def factor(node, name):
    return rows(node, name, "SELECT twice(1)", "none")[0][0]


def restart(node, args):
    assert node.stop() == 0
    node.args = args
    node.start().wait_ready(PATIENCE)


def heap_mb(node):
    return memory_mb(node, "RssAnon")


def fill_caches(database):
    for _ in range(50):
        database.execute(*[["INSERT INTO t VALUES(?)", "x" * 2000]] * 100)
    assert database.rows("SELECT sum(length(v)) FROM t") == [[10_000_000]]


def test_the_caches_of_databases_share_the_memory_limit():
    with Cluster(1, ["-memory-limit", "512MiB"]) as c:
        node = c.start().nodes[0]
        databases = [create(node, f"d{i}", "CREATE TABLE t(v)") for i in range(4)]
        fill_caches(databases.pop())  # and those of the process
        before = heap_mb(node)
        for database in databases:
            fill_caches(database)
        assert heap_mb(node) - before < 3 * 6, (before, heap_mb(node))


def test_idle_databases_release_their_caches():
    with Cluster(1, ["-memory-limit", "8GiB"]) as c:
        node = c.start().nodes[0]
        before = heap_mb(node)
        databases = [create(node, f"d{i}", "CREATE TABLE t(v)") for i in range(8)]
        in_parallel(fill_caches, databases)
        wait_for(lambda: heap_mb(node) - before < 8 * 6, "the memory to be released", PATIENCE, 0.1)
        for database in databases:
            database.execute("DELETE FROM t WHERE rowid > 1")
            assert database.rows("SELECT count(*) FROM t") == [[1]]


def test_extensions_change_in_every_database():
    table = "CREATE TABLE t(v, w AS (twice(v)) STORED)"
    with Cluster(3, FIRST) as c:
        n1, n2, n3 = c.start().nodes
        create(n1, "everywhere", table)
        restart(n3, SECOND)
        # It has the new set for all its copies, but the other nodes must be able to take one.
        create(n3, "local", table, nodes=["n3"])
        create(n3, "late", table)
        restart(n2, SECOND)
        for name in ("everywhere", "local", "late"):
            wait_for(lambda name=name: Scoped(n3, name).execute("INSERT INTO t VALUES(1)"), "a write", PATIENCE)
            assert factor(n3, name) == 2, name
        manage(n1, "PATCH", "local", {"nodes": ["n1"]})
        wait_settled(c, lambda entries: entries["local"]["voters"] == ["n1"])
        restart(n1, SECOND)
        for name, holders in (("main", c.nodes), ("everywhere", c.nodes), ("late", c.nodes), ("local", [n1])):
            for node in holders:
                wait_for(lambda n=node, name=name: factor(n, name) == 3, f"the new set in {name}", PATIENCE, 0.05)
            if name != "main":
                wait_for(lambda name=name: Scoped(n1, name).execute("INSERT INTO t VALUES(1)"), "a write", PATIENCE)
                for node in holders:
                    wait_for(
                        lambda n=node, name=name: rows(n, name, "SELECT DISTINCT w FROM t", "none") == [[2], [3]],
                        f"both results in {name} on {node.id}",
                    )


def test_a_database_that_has_not_switched_keeps_its_extensions():
    """A blocked write delays its switch, and the node has more earlier sets than it keeps."""
    with Cluster(1, FIRST) as c:
        node = c.start().nodes[0]
        shop = create(node, "shop", "CREATE TABLE t(v)")
        main = Scoped(node, "main")
        gate = Path(c.base) / "gate"
        start_write(shop, f"INSERT INTO t VALUES(await('{gate}') * twice(1))")
        node.kill()
        node.args = SECOND
        node.start()
        wait_for(lambda: main.rows("SELECT twice(1)") == [[3]], "main to switch", PATIENCE)
        assert factor(node, "shop") == 2
        assert shop.status("extensions")["next"] == ["sample.so"]
        assert "next" not in main.status("extensions")
        node.kill()
        earlier = Path(node.dir) / "extensions-before"
        (needed,) = earlier.iterdir()
        for number in range(2, 11):
            (earlier / f"{number}-{number:08x}").mkdir()
        gate.touch()
        node.start()
        wait_for(lambda: factor(node, "shop") == 3, "shop to switch", PATIENCE)
        assert shop.rows("SELECT v FROM t") == [[2]]
        assert needed.exists() and len(list(earlier.iterdir())) == 9


def attempt(database):
    """The index of the entry that was begun last, and how many starts have begun it."""
    note = (Path(database.dir) / "apply.attempt").read_bytes()
    return max(struct.iter_unpack("<QI4x", note), default=(0, 0))


def start_write(database, sql):
    """Returns when the entry is running and is in the log on disk. Nobody waits for the response."""

    def send():
        with contextlib.suppress(*NETWORK, ValueError):
            database.execute(sql, timeout=PATIENCE)

    before = attempt(database)
    threading.Thread(target=send, daemon=True).start()
    wait_for(lambda: attempt(database) > before, f"{sql} to run", PATIENCE)


def test_only_the_entry_that_crashes_the_node_is_blamed():
    waiting = "waiting while another database retries"
    with Cluster(1, FIRST) as c:
        node = c.start().nodes[0]
        finish, crash = Path(c.base) / "finish", Path(c.base) / "crash"
        slow, guilty = (create(node, name, "CREATE TABLE t(v)") for name in ("slow", "guilty"))
        start_write(slow, f"INSERT INTO t VALUES(await('{finish}'))")
        start_write(guilty, f"INSERT INTO t VALUES(crash_at('{crash}'))")

        def attempts():
            return attempt(slow)[1], attempt(guilty)[1]

        for crashes in (1, 2, 3):
            wait_for(lambda crashes=crashes: attempt(guilty)[1] == crashes, "the guilty entry to run", PATIENCE)
            crash.touch()
            node.process.wait(PATIENCE)
            crash.unlink()
            before, waits = attempts(), node.log().count(waiting)
            node.start()
            if crashes == 3 or finish.exists():
                continue
            wait_for(lambda waits=waits: node.log().count(waiting) > waits, "one of the two to wait", PATIENCE)
            wait_for(lambda before=before: attempts() != before, "the other one to run", PATIENCE)
            assert sum(attempts()) == sum(before) + 1
            if attempt(slow)[1] > before[0]:
                finish.touch()
        finish.touch()
        wait_for(lambda: rows(node, "slow", "SELECT v FROM t") == [[1]], "the innocent entry", PATIENCE)
        wait_for(lambda: "database=guilty crashed 3 times" in node.log(), "the blame", PATIENCE)
        node.wait_log("crashed 3 times")
        assert node.log().count("crashed 3 times") == 1


def test_a_restart_for_a_failed_disk_blames_no_entry():
    with Cluster(1, FIRST) as c:
        node = c.start().nodes[0]
        gate = Path(c.base) / "gate"
        shop = create(node, "shop", "CREATE TABLE t(v)")
        start_write(shop, f"INSERT INTO t VALUES(await('{gate}'))")
        with failing([node]):
            error_of(node, "CREATE TABLE t(v)", query="?timeout=1s")
            wait_for(lambda: "disk failure; " in node.log(), "the disk to fail", PATIENCE)
        wait_for(lambda: failures(node) == 1 and node.log().count("rqlited starting") == 2, "the restart", PATIENCE)
        wait_for(lambda: "await" in shop.request("GET", "/activity")[1], "the entry to run again", PATIENCE, 0.05)
        assert attempt(shop)[1] == 1
        gate.touch()
        assert rows(node, "shop", "SELECT v FROM t") == [[1]]


if __name__ == "__main__":
    run_tests("databases_limits", globals())

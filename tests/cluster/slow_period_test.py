#!/usr/bin/env python3
"""The activity record: who is blamed for waiting, what is stored, and what outlives a node."""

import contextlib
import re
import subprocess
import sys
import zlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from databases_harness import Scoped, create, drop, make_leader
from harness import BINARY, OLD_BINARY, Cluster, mixed, run_tests, wait_for

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "clients/python"))
import rqlitepp

NUMBERS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) "
TABLE = ("CREATE TABLE t(id INTEGER PRIMARY KEY, v)", NUMBERS + "INSERT INTO t SELECT i, i FROM n LIMIT 20001")
clients = ThreadPoolExecutor(4)


def cause(node, kind, condition=lambda _: True):
    def found():
        return [one for one in node.json("GET", "/activity/slow")["causes"] if one["kind"] == kind and condition(one)]

    return wait_for(found, f"a cause of the kind {kind}", pause=0.1)[0]


def has_two_waiters(holder):
    held = re.search(r"([\d.]+) (m?s) \(longest", holder["summary"])
    return held and holder["cost_us"] > 1.3 * float(held[1]) * (1e3 if held[2] == "ms" else 1e6)


def shell(node, command, database="main"):
    arguments = [Path(BINARY).with_name("rqlite"), "-p", str(node.http), "-D", database, "-e", command]
    return subprocess.run(arguments, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False).stdout


def connect(node, database="main"):
    url = f"rqlite://{node.http_addr}/{database}?transaction_mode=read_committed&foreign_keys=on"
    return contextlib.closing(rqlitepp.connect(url))


def scan(node):
    for _ in range(90):
        node.rows("SELECT id FROM t WHERE v IN ('secret', \"secret2\") -- secret")


def test_waiting_is_blamed_on_the_end_of_the_chain():
    with Cluster(1, ["-tx-turn-timeout", "1m"]) as cluster:
        node = cluster.start().leader()
        node.execute(*TABLE)
        with connect(node) as holder, connect(node) as other:
            holder.execute("UPDATE t SET v = 'secret' WHERE id = 1")
            holder.execute("SELECT v FROM t WHERE id = 2")
            other.isolation_level = None
            waiter = clients.submit(other.execute, "DELETE FROM t WHERE id = 9")
            statements = ["UPDATE t SET v = ? WHERE id = ?", "SELECT v FROM t WHERE id = ?"]
            assert cause(node, "write_lock")["statements"] == statements
            assert "SEARCH t" in cause(node, "write_lock")["plan"]
            assert [one["sql"] for one in node.json("GET", "/activity")["statements"]] == ["DELETE FROM t WHERE id = ?"]
            wait_for(lambda: statements[0] in node.request("GET", "/findings")[1], "the finding", pause=0.1)
            holder.commit()
            waiter.result()
        node.execute("PRAGMA row_locks=ON")
        with connect(node) as holder, connect(node) as middle:
            middle.execute("DELETE FROM t WHERE id = 2")
            holder.execute("UPDATE t SET v = 0 WHERE id = 1")
            waiter = clients.submit(middle.execute, "DELETE FROM t WHERE id = 1")
            wait_for(lambda: "blocked_by" in node.request("GET", "/activity")[1], "the first wait")
            clients.submit(node.execute, "UPDATE t SET v = v WHERE id = 2")
            cause(node, "row_locks", has_two_waiters)
            blamed = [one for one in node.json("GET", "/activity/slow")["causes"] if one["kind"] == "row_locks"]
            assert [one["statements"] for one in blamed] == [statements[:1]], blamed
            holder.commit()
            waiter.result()
        clients.submit(node.execute, NUMBERS + "INSERT INTO t(v) SELECT i FROM n WHERE i = 'secret'")
        assert "SCAN n" in cause(node, "long_write")["plan"]
        clients.submit(node.execute, "DELETE FROM t")
        cause(node, "long_write", lambda one: "waited 0 us" not in one["summary"])
        assert "secret" not in shell(node, ".slow")
        node.kill()


def test_findings_hide_the_schema_and_statements_of_a_named_database():
    with Cluster(1, ["-tx-turn-timeout", "1m"]) as cluster:
        node = cluster.start().leader()
        shop = create(node, "shop", "CREATE TABLE secret(v)")
        shop.execute("CREATE TRIGGER secret2 AFTER DELETE ON secret BEGIN SELECT 1; END")
        shop.execute("PRAGMA row_locks=ON")
        with connect(node, "shop") as holder:
            holder.execute("INSERT INTO secret VALUES(1)")
            waiter = clients.submit(shop.execute, "DELETE FROM secret")
            wait_for(lambda: "lock_holder" in node.request("GET", "/findings")[1], "the finding", pause=0.1)
            text = node.request("GET", "/findings")[1]
            assert "row_locks_unused" in text and "secret" not in text, text
            node.wait_log("secret2")
            holder.commit()
            waiter.result()


def test_the_record_has_no_values_and_outlives_its_leader():
    with Cluster(3) as cluster:
        leader, other, third = cluster.start().nodes
        shop = create(leader, "shop", *TABLE)
        make_leader(shop)
        scan(shop)
        shop.execute(*["UPDATE t SET v = 0 WHERE v = -1"] * 200)
        assert "200 calls" in cause(shop, "scan", lambda one: "UPDATE" in one["statements"][0])["summary"]
        text = shell(leader, ".slow 8d")
        assert "FROM t" not in text and "only the database main" in text and "after 7 days" in text, text

        def stored():
            files = [path.read_bytes() for path in Path(other.dir).glob("databases/*/activity/[0-9]*")]
            return b"".join(zlib.decompress(file[file.index(b"\x78\x01") :]) for file in files)

        wait_for(lambda: b"SELECT id" in stored(), "the follower's copy")
        assert b"secret" not in stored()
        shop.execute("CREATE INDEX later ON t(v)")
        for node in cluster.nodes:
            node.kill()
        for node in (other.start(), third.start()):
            node.wait_ready()
        text = wait_for(lambda: "worst" in (text := shell(other, ".slow 10m", "shop")) and text, "the database")
        assert "node n1 is missing" in text, text
        found = cause(Scoped(other, "shop"), "scan", lambda one: "v IN (?, ?)" in one["statements"][0])
        assert "scanning 20000 rows for 0" in found["summary"] and found["plan"] == "SCAN t", found
        # On a busy machine, the setup can cost more than the scan. Only two kinds of causes have no statement.
        assert re.search(r"when: \d{4}-.*node n1\n   sql:  .*\n   plan: .*SCAN", text), text
        assert "nothing expensive" in shell(other, ".slow 3h to 2h", "shop")
        assert {other.request("GET", "/activity/slow?" + bad)[0] for bad in ("from=x", "to=-1", "from=2&to=1")} == {400}
        drop(other, "shop")
        wait_for(lambda: not list(Path(other.dir).glob("databases/*")), "the record to leave with its database")

        assert "must be a duration" in shell(other, ".slowlog 5")
        assert "node n1 is missing" in shell(other, ".slowlog 1ns")
        third.rows("SELECT 1 AS logged", "none")
        third.wait_log("SELECT ? AS logged")


@mixed(since=3, until=5)
def test_a_member_of_an_earlier_release_is_named():
    with Cluster(2) as cluster:
        old, new = cluster.nodes
        old.binary = OLD_BINARY
        cluster.start()
        make_leader(new)
        new.execute(*TABLE)
        scan(new)
        text = shell(new, ".slow")
        cause(new, "scan")
        assert "node n1 is missing: it runs an earlier release" in text, text
        assert "does not support this command" in shell(old, ".slow")


if __name__ == "__main__":
    run_tests("slow periods", globals())

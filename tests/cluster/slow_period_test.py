#!/usr/bin/env python3
"""The activity record: who is blamed for waiting, what is stored, and what outlives a node."""

import base64
import contextlib
import json
import re
import sqlite3
import subprocess
import sys
import tempfile
import zlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from databases_harness import Scoped, create, drop, make_leader, wait_settled
from harness import BINARY, OLD_BINARY, SHORT_TIMEOUTS, Cluster, mixed, run_tests, wait_for

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "clients/python"))
import rqlitepp

NUMBERS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) "
TABLE = ("CREATE TABLE t(id INTEGER PRIMARY KEY, v)", NUMBERS + "INSERT INTO t SELECT i, i FROM n LIMIT 20001")
SHELL = Path(BINARY).with_name("rqlite")
clients = ThreadPoolExecutor(4)


def cause(node, kind, condition=lambda _: True):
    def found():
        return [one for one in node.json("GET", "/activity/slow")["causes"] if one["kind"] == kind and condition(one)]

    return wait_for(found, f"a cause of the kind {kind}", pause=0.1)[0]


def has_two_waiters(holder):
    held = re.search(r"([\d.]+) (m?s) \(longest", holder["summary"])
    return held and holder["cost_us"] > 1.3 * float(held[1]) * (1e3 if held[2] == "ms" else 1e6)


def shell(node, command, database="main"):
    arguments = [SHELL, "-p", str(node.http), "-D", database, "-e", command]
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


def test_the_scan_of_an_idempotent_write_is_counted():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute(*TABLE)
        with contextlib.closing(rqlitepp.connect(f"rqlite://127.0.0.1:{node.http}", isolation_level=None)) as db:
            for _ in range(90):
                db.execute("DELETE FROM t WHERE v = ?", [0])
        assert cause(node, "scan")["indexes"] == ['CREATE INDEX "t_v_idx" ON "t" ("v");']


def test_an_outage_is_one_problem():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        survivor, *others = cluster.start().nodes
        make_leader(survivor)
        for node in others:
            wait_for(Path(node.dir, "activity/alive").exists, "the mark")
            node.kill()
        wait_for(lambda: not survivor.ready(), "the loss of the quorum")
        assert survivor.request("POST", "/db/execute?timeout=10ms", ["CREATE TABLE t(v)"])[0] == 503
        cause(survivor, "outage")
        for node in others:
            node.start()
        for node in cluster.nodes:
            node.wait_ready()
        report = others[0].json("GET", "/activity/slow")
        [outage] = [one for one in report["causes"] if one["kind"] in ("outage", "election", "restart", "isolation")]
        assert outage["problem"] and outage["summary"].endswith("1 request failed"), outage
        assert sum(step["lost_us"] for step in report["timeline"]) >= outage["cost_us"] - 10, report
        assert re.match(r"\d problems? cost clients about .*\n(.*\n)*\d\. Outage: ", shell(survivor, ".slow"))


def test_a_crash_of_the_only_node_is_recorded_when_it_restarts():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        assert shell(node, ".slow 3h to 2h").startswith("Nothing was wrong (")
        node.execute(*TABLE)
        scan(node)
        cause(node, "scan")
        mark = Path(node.dir, "activity/alive")
        wait_for(lambda: mark.exists() and mark.read_text(), "the mark")
        node.kill()
        mark.write_text(str(int(mark.read_text()) - 3 * 3_600_000))  # as if it had crashed then
        node.start().wait_ready()
        text = shell(node, ".slow 4h")
        assert "\n1. Restart: the database was unavailable for 180 min while node n1 was down" in text, text


def test_a_named_database_takes_the_time_of_a_crash_from_main():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        create(node, "shop")
        [own] = wait_for(lambda: list(Path(node.dir).glob("databases/*/activity/alive")), "the database's mark")
        opened_ms = int(wait_for(own.read_text, "its time"))
        mark = Path(node.dir, "activity/alive")
        wait_for(lambda: mark.exists() and int(mark.read_text() or 0) > opened_ms + 2000, "later marks of main")
        node.kill()
        assert int(own.read_text()) == opened_ms
        own.write_text(str(opened_ms - 3 * 3_600_000))
        mark.write_text(str(int(mark.read_text()) - 2 * 3_600_000))
        node.start().wait_ready()
        create(node, "new")
        wait_settled(cluster)
        assert "unavailable for 120 min" in node.request("GET", "/d/shop/activity/slow?from=0")[1]
        assert "unavailable" not in node.request("GET", "/d/new/activity/slow?from=0")[1]


def test_the_advised_index_ends_the_scan_and_needs_the_query_permission():
    def deletion(user):
        headers = {"Authorization": "Basic " + base64.b64encode(f"{user}:pw".encode()).decode()}
        causes = json.loads(node.request("GET", "/activity/slow", headers=headers)[1])["causes"]
        return next((one for one in causes if one["kind"] == "scan" and "DELETE" in one["statements"][0]), None)

    schema = ["CREATE TABLE p(id INTEGER PRIMARY KEY)", "CREATE TABLE hidden(p INT REFERENCES p ON DELETE CASCADE)"]
    users = {"*": ["status", "ready", "execute"], "monitor": [], "dba": ["query"]}
    with tempfile.NamedTemporaryFile("w") as file, Cluster(1, ["-fk", "-auth", file.name]) as cluster:
        json.dump([{"username": name, "password": "pw", "perms": perms} for name, perms in users.items()], file)
        file.flush()
        node = cluster.nodes[0].start().wait_ready()
        node.execute(*schema, NUMBERS + "INSERT INTO p SELECT i FROM n LIMIT 99")
        node.execute(NUMBERS + "INSERT INTO hidden SELECT 1 FROM n LIMIT 50000")
        node.execute(*[["DELETE FROM p WHERE id = ?", row] for row in range(2, 50)])
        [index] = wait_for(lambda: deletion("dba"), "the scan")["indexes"]
        assert "requires the query permission" in deletion("monitor")["advice"]
        assert "hidden_p" not in node.request("GET", "/activity/slow")[1]
        assert "hidden" not in json.dumps(deletion("monitor"))
        text = subprocess.check_output([SHELL, "-p", str(node.http), "-u", "dba:pw", "-e", ".slow"], text=True)
        assert text.count(f"\n         {index}\n") == 1, text
    with contextlib.closing(sqlite3.connect(":memory:")) as judge:
        for script, has_scan in ((";".join(["PRAGMA foreign_keys=ON", *schema]), True), (index, False)):
            judge.executescript(script)
            plan = judge.execute(f"EXPLAIN QUERY PLAN DELETE FROM p WHERE id = {has_scan:d}").fetchall()
            assert ("SCAN hidden" in str(plan)) == has_scan, plan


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

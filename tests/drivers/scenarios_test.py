#!/usr/bin/env python3
"""The faults that every driver must survive (docs/design/0028-drivers.md). RQ_DRIVER names the driver.

A driver takes part through a program that gets a URL as its last argument, connects in autocommit mode and prints {} or
an error. It then responds to each line of JSON with another:

  {"sql": TEXT, "parameters": [...]}  ->  {"rows": [[...]], "affected": COUNT, "result": HANDLE}
  {"insert_id_of": HANDLE}            ->  {"insert_id": ID}
  either                              ->  {"error": CODE_NAME, "retryable": BOOLEAN, "message": TEXT}

With "cancel_after_ms", it interrupts the statement in the usual way of its language. {"background": TEXT} starts a
statement on a new connection and thread, and responds with {} immediately.
"""

import contextlib
import functools
import json
import os
import re
import signal
import sqlite3
import sys
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import ordinary_use
from adapters import Driver
from fault_proxy import BusyProxy, FaultProxy

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "cluster"))
from harness import SHORT_TIMEOUTS, Cluster, run_tests, wait_for  # noqa: E402
from read_leases_test import lease_reads  # noqa: E402
from secure_nodes import Authority, basic  # noqa: E402

LOSSES = ("lose_request", "lose_response", "bad_gateway")
INSERT = "INSERT INTO t(v) VALUES(?)"
resources = contextlib.ExitStack()
resources.enter_context(ordinary_use.resources)
globals().update({name: test for name, test in vars(ordinary_use).items() if name.startswith("test_")})


@functools.cache
def shared_cluster():
    return resources.enter_context(Cluster(3, [*SHORT_TIMEOUTS, "-tx-turn-timeout", "1h"])).start()


@contextlib.contextmanager
def scenario(options="", proxied=True):
    """An empty table t in a healthy cluster. No transaction may be left open."""
    cluster = shared_cluster()
    revive(cluster)
    for transaction in cluster.leader().json("GET", "/activity")["transactions"]:  # of a scenario that has failed
        cluster.leader().request("POST", "/activity/cancel", {"id": transaction["id"]})
    cluster.leader().execute("DROP TABLE IF EXISTS t", "CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE)")
    with FaultProxy(cluster.nodes) as proxy:
        hosts = proxy.hosts if proxied else ",".join(node.http_addr for node in cluster.nodes)
        with Driver(f"rqlite://{hosts}/?{options}") as driver:
            assert not driver.failure, driver.failure
            yield cluster, proxy, driver
            revive(cluster)
            wait_for(lambda: cluster.leader().json("GET", "/activity")["transactions"] == [], "no open transaction", 5)


def revive(cluster):
    for node in cluster.nodes:
        node.process.send_signal(signal.SIGCONT) if node.alive() else node.start()
    wait_for(lambda: all(node.ready("?stop") for node in cluster.nodes), "a healthy cluster")


def stored(cluster):
    return [value for [value] in cluster.leader().rows("SELECT v FROM t ORDER BY id", "strong")]


def crash_leader(cluster):
    cluster.leader().kill()


def failure_of(url):
    with Driver(url) as driver:
        return driver.failure


def test_a_bad_url_names_its_fault_but_not_its_password():
    for url, words in [
        ("rqlite://a:secret/@h", "percent-encode"),
        ("rqlite://a:secret@h:99999", "each host"),
        ("rqlite://a:secret@h,", "each host"),
        ("rqlite://h?failover_timout=1", "unknown option failover_timout"),
        ("rqlite://h?level=strog", "level must be"),
        ("rqlite://h?edition=3", "edition must be"),
        ("rqlite://h?edition=two", "edition must be"),
        ("rqlite://h?edition=", "edition must be"),
        ("rqlite://h?failover_timeout=soon", "number of seconds"),
        ("rqlite://h?ca=x.pem", "need TLS"),
        ("rqlites://h?ca=/nowhere.pem", "cannot load /nowhere.pem"),
        (f"rqlite://{shared_cluster().live()[0].http_addr}/missing", "no such database"),
    ]:
        message = failure_of(url)["message"]
        assert words in message and "secret" not in message, message


def test_tls_users_and_named_databases():
    def waits_until_its_timeout():
        with Driver(trusting + "&failover_timeout=0&statement_timeout=1.7") as waiter:
            insert = {"sql": INSERT, "parameters": ["waiter"]}
            return not waiter.failure and "does not respond" not in waiter.ask(insert)["message"]

    with Cluster(1, ["-tx-turn-timeout", "1h", "-tx-timeout", "1h"]) as cluster:
        node, authority, users = cluster.start().leader(), Authority(cluster.base, "ca"), Path(cluster.base, "users")
        assert node.request("PUT", "/databases/shop")[0] == 201
        node.stop()
        users.write_text(json.dumps([{"username": "app", "password": "p@ss/w:r+d", "perms": ["all", "all@shop"]}]))
        server, client = authority.issue("node"), authority.issue("client")
        flags = ["-http-cert", server[0], "-http-key", server[1], "-auth", str(users)]
        node.start(extra=[*flags, "-http-ca-cert", authority.ca, "-http-verify-client"])
        url = f"rqlites://app:p%40ss%2Fw:r+d@{node.http_addr}/shop?cert={client[0]}&key={client[1]}"
        trusting = f"{url}&ca={authority.ca}"
        with Driver(trusting) as shop, Driver(trusting.replace("/shop", "")) as main:
            shop.run("CREATE TABLE t(v)")
            assert shop.run("SELECT ?", "x" * 3_000_000)["rows"] == [["x" * 3_000_000]]
            assert main.error("SELECT * FROM t") == ("SQLITE_ERROR", False)
            shop.run("BEGIN")
            shop.run(INSERT, "holder")
            wait_for(waits_until_its_timeout, "probes with TLS", 90)
        assert "the option ca" in failure_of(url)["message"]
        assert failure_of(trusting.replace("p%40", "x"))["error"] == "SQLITE_AUTH"


def test_an_expired_token_is_not_called_a_wrong_password():
    with Cluster(1) as cluster:
        node, users = cluster.nodes[0], Path(cluster.base, "users")
        admin = {"username": "a", "password": "p", "perms": ["all"]}
        users.write_text(json.dumps([{"username": "*", "perms": ["ready"]}, admin]))
        node.start(extra=["-auth", str(users)]).wait_ready()
        created = node.request("POST", "/access/users/a/tokens", {"expires": "1s"}, headers=basic("a", "p"))
        secret = json.loads(created[1])["secret"]

        def message(password):
            with Driver(f"rqlite://a:{password}@{node.http_addr}") as driver:
                return (driver.failure or driver.ask({"sql": "SELECT 1", "parameters": []})).get("message", "")

        wait_for(lambda: "the token has expired" in message(secret), "the expiry")
        assert "check the user" in message("wrong")


def test_an_autocommit_statement_runs_once_whatever_is_lost():
    with scenario() as (cluster, proxy, driver):
        for number, fault in enumerate((*LOSSES, "delay"), 1):
            proxy.inject("INSERT", fault)
            response = driver.run(INSERT + " RETURNING v, 1.0", fault)
            assert (response["rows"], response["affected"], driver.insert_id(response)) == ([[fault, 1]], 1, number)
            proxy.inject("INSERT", fault)
            assert driver.error(INSERT, fault) == ("SQLITE_CONSTRAINT_UNIQUE", False)
            proxy.inject("SELECT", fault)
            assert driver.run("SELECT last_insert_rowid(), total_changes()")["rows"] == [[number, number]]
        cluster.leader().execute("DELETE FROM t WHERE v = 'delay'")
        proxy.deliver_delayed()
        assert stored(cluster) == list(LOSSES)


def test_a_write_with_a_large_response_runs_once():
    with scenario() as (cluster, proxy, driver):
        proxy.inject("INSERT", "lose_response")
        proxy.inject("COMMIT", "lose_response")
        assert driver.run(INSERT + " RETURNING hex(zeroblob(20000))", "large")["rows"] == [["00" * 20000]]
        assert stored(cluster) == ["large"]


def test_a_transaction_commits_once_whichever_request_or_response_is_lost():
    with scenario() as (cluster, proxy, driver):
        expected = []
        for fault in (*LOSSES, "delay"):
            for lost in ("BEGIN", "INSERT", "SELECT", "COMMIT"):
                proxy.inject(lost, fault)
                expected.append(f"{fault} {lost.lower()}")
                driver.run("BEGIN IMMEDIATE")
                driver.run(INSERT, expected[-1])
                assert driver.run("SELECT count(*) FROM t")["rows"] == [[len(expected)]]
                driver.run("COMMIT")
        proxy.deliver_delayed()
        assert stored(cluster) == expected


def test_a_deferred_begin_goes_with_the_first_statement():
    with scenario() as (cluster, proxy, driver):
        for number, fault in enumerate((*LOSSES, "delay"), 1):
            proxy.inject("BEGIN", fault)
            for sql in ("BEGIN", "COMMIT", "BEGIN", "ROLLBACK", "BEGIN"):
                driver.run(sql)
            assert proxy.faults, "BEGIN was sent alone"
            response = driver.run(INSERT, fault)
            assert (response["affected"], driver.insert_id(response)) == (1, number) and not proxy.faults
            driver.run("COMMIT")
        proxy.deliver_delayed()
        for failing in (
            "INSERT INTO t(v) VALUES('delay')",
            "BEGIN",
            "COMMIT nonsense here",
            "ROLLBACK TRANSACTION x y",
        ):
            driver.run("BEGIN")
            assert driver.error(failing)[0].startswith("SQLITE_")
            driver.run(INSERT, "undone")
            driver.run("ROLLBACK")
        for sql in ("BEGIN", "COMMIT TRANSACTION named", "BEGIN", "ROLLBACK"):
            driver.run(sql)
        assert stored(cluster) == [*LOSSES, "delay"]


def test_a_replay_includes_savepoints_and_failed_statements():
    with scenario() as (cluster, proxy, driver):
        driver.run("SAVEPOINT outer_one")
        driver.run(INSERT, "kept")
        assert driver.error(INSERT, "kept")[0] == "SQLITE_CONSTRAINT_UNIQUE"
        driver.run('SAVEPOINT "Outer_One"')
        driver.run(INSERT, "undone")
        proxy.inject("ROLLBACK TO", "lose_response")
        driver.run("ROLLBACK TO outer_one")
        proxy.inject("RELEASE", "lose_response")
        driver.run("RELEASE outer_one")
        assert stored(cluster) == []
        proxy.inject("RELEASE", "lose_response", lambda: crash_leader(cluster))
        driver.run("RELEASE outer_one")
        assert stored(cluster) == ["kept"]


def test_a_replay_with_other_results_aborts_until_the_rollback():
    with scenario() as (cluster, _, driver):
        cluster.leader().execute([INSERT, 1])
        driver.run("BEGIN")
        assert driver.run("SELECT v FROM t")["rows"] == [[1]]
        crash_leader(cluster)
        cluster.leader().execute("UPDATE t SET v = 1.0")
        for statement in ("DELETE FROM t", "SELECT 1", "BEGIN"):
            assert driver.error(statement) == ("TRANSACTION_ABORTED", True)
        driver.run("ROLLBACK")
        driver.run(INSERT, "after")
        assert stored(cluster) == [1, "after"]


def test_an_insert_id_must_match_only_if_the_application_has_read_it():
    for reads in (False, True):
        with scenario() as (cluster, _, driver):
            driver.run("BEGIN")
            response = driver.run(INSERT, "mine")
            assert not reads or driver.insert_id(response) == 1
            crash_leader(cluster)
            cluster.leader().execute([INSERT, "other"])
            if reads:
                assert driver.error("COMMIT") == ("TRANSACTION_ABORTED", True)
            else:
                driver.run("COMMIT")
                assert driver.insert_id(response) == 2
            assert driver.run("SELECT v FROM t ORDER BY id")["rows"] == [["other"]] + [["mine"]] * (not reads)


def test_a_concurrent_transaction_invents_no_insert_id():
    with scenario() as (_, _, driver):
        for begin in (["BEGIN CONCURRENT"], ["BEGIN", "PRAGMA concurrent"]):
            for sql in begin:
                driver.run(sql)
            response = driver.ask({"insert_id_of": driver.run(INSERT, "one")["result"]})
            if os.environ.get("RQ_DRIVER") == "typescript":  # Kysely reads the ID of every statement
                assert response == {"insert_id": None}
            else:
                assert "at COMMIT" in response["message"]
            assert driver.insert_id(driver.run(INSERT + " RETURNING id", "two")) == 2
            driver.run("ROLLBACK")
        driver.run("BEGIN /* not concurrent */")
        driver.run("PRAGMA table_info(concurrent_jobs)")
        assert driver.insert_id(driver.run("INSERT INTO t(id) VALUES(0)")) == 0
        driver.run("ROLLBACK")


def test_an_election_or_a_load_is_no_failure_for_an_idle_connection():
    with scenario("failover_timeout=0") as (cluster, _, driver):
        assert cluster.leader().request("POST", "/leader?wait")[0] == 200
        cluster.settle()
        for sql in ("BEGIN IMMEDIATE", "COMMIT"):
            driver.run(sql)
        with urllib.request.urlopen(f"http://{cluster.leader().http_addr}/db/backup") as backup:
            assert cluster.leader().request("POST", "/db/load", backup.read())[0] == 200
        cluster.settle()
        driver.run(INSERT, "after")
        assert stored(cluster) == ["after"]


def test_a_canceled_write_that_waits_for_the_lock_is_withdrawn():
    with scenario() as (cluster, _, holder):
        leader = cluster.leader()
        for node in (leader, cluster.followers()[0]):
            holder.run("BEGIN")
            holder.run("DELETE FROM t")
            with Driver("rqlite://" + node.http_addr) as other:
                assert "error" in other.ask({"sql": INSERT, "parameters": ["canceled"], "cancel_after_ms": 300})
                wait_for(lambda: leader.json("GET", "/activity")["statements"] == [], "the withdrawal")
                holder.run("COMMIT")
                assert stored(cluster) == []


def test_the_lock_of_a_process_that_has_died_is_released():
    with scenario() as (cluster, _, _):
        for node in (cluster.leader(), cluster.followers()[0]):
            with Driver("rqlite://" + node.http_addr) as dying:
                dying.run("BEGIN")
                for number in range(3):
                    dying.run(INSERT, number)
            wait_for(lambda: not cluster.leader().json("GET", "/activity")["transactions"], "the rollback")
        assert stored(cluster) == []


def test_a_reader_survives_being_idle_if_what_it_saw_is_unchanged():
    def outlive():
        wait_for(lambda: not cluster.leader().json("GET", "/activity")["transactions"], "its timeout")

    with Cluster(1, ["-tx-timeout", "2s"]) as cluster, Driver("rqlite://" + cluster.start().any().http_addr) as driver:
        driver.run("CREATE TABLE t(v)")
        for sql, change, survives in [
            ("SELECT count(*) FROM t", "DELETE FROM t", True),
            ("SELECT count(*) FROM t", "INSERT INTO t(v) VALUES(1)", False),
            ("DELETE FROM t", "SELECT 1", False),
        ]:
            driver.run("BEGIN")
            driver.run(sql)
            outlive()
            cluster.leader().execute(change)
            assert ("error" not in driver.ask({"sql": "SELECT 2", "parameters": []})) == survives, sql
            driver.run("ROLLBACK")


def test_a_silent_follower_does_not_keep_the_write_lock():
    with scenario() as (cluster, _, driver):
        follower = cluster.followers()[0]
        with Driver("rqlite://" + follower.http_addr) as stranded:
            stranded.run("BEGIN")
            stranded.run(INSERT, "stranded")
            follower.freeze()
            driver.run(INSERT, "other")
            revive(cluster)
            stranded.run("COMMIT")
        assert stored(cluster) == ["other", "stranded"]


def test_a_replay_gets_the_write_lock_before_a_write_that_came_earlier():
    def has_arrived():
        return other.done() or cluster.leader().json("GET", "/activity")["statements"]

    for _ in range(5):  # the leader waits only briefly
        with scenario(proxied=False) as (cluster, _, driver), ThreadPoolExecutor() as pool:
            for sql in ("BEGIN", "INSERT INTO t(v) VALUES('earlier')", "COMMIT", "BEGIN"):
                driver.run(sql)
            assert driver.insert_id(driver.run(INSERT, "mine")) == 2
            survivor = cluster.followers()[0]
            crash_leader(cluster)
            other = pool.submit(survivor.execute, [INSERT, "other"])
            wait_for(has_arrived, "the other write", 10, 0.01)
            committed = "error" not in driver.ask({"sql": "COMMIT", "parameters": []})
            other.result()
            assert stored(cluster) == ["earlier", *["mine"] * committed, "other"]
            if committed:
                return
    raise AssertionError("the other write always came first")


def test_nothing_is_repeated_in_a_database_that_was_replaced():
    def recreate(script):
        node.request("DELETE", "/databases/shop")
        assert node.request("PUT", "/databases/shop", {"nodes": [node.id]})[0] == 201
        node.json("POST", "/d/shop/db/execute", [script])

    def load():
        assert node.request("POST", "/d/shop/db/load", image)[0] == 200

    table, paid = "CREATE TABLE t(v)", "INSERT INTO t VALUES('paid')"
    with scenario() as (cluster, proxy, _), contextlib.closing(sqlite3.connect(":memory:")) as file:
        node = cluster.leader()
        file.executescript(f"{table}; {paid}")  # as from a dump, which has no idempotency records
        image = file.serialize()
        recreate(table)
        for replace in (load, lambda: recreate(f"{table}; {paid}")):
            for before, statement in (([], paid), (["BEGIN", paid], "COMMIT")):
                with Driver(f"rqlite://{proxy.hosts}/shop") as shop:
                    for sql in before:
                        shop.run(sql)
                    proxy.inject(statement, "lose_response", replace)
                    assert shop.error(statement) == ("OUTCOME_UNKNOWN", False)
                    shop.run("INSERT INTO t VALUES('later')")
                    assert shop.run("SELECT v FROM t")["rows"] == [["paid"], ["later"]]
        with Driver(f"rqlite://{proxy.hosts}/shop") as shop:
            shop.run("BEGIN")
            shop.run(paid)
            proxy.inject("SELECT", "lose_request", lambda: recreate(table))
            assert shop.error("SELECT 1")[0] == "TRANSACTION_ABORTED"
            shop.run("ROLLBACK")
            assert shop.run("SELECT count(*) FROM t")["rows"] == [[0]]
        node.request("DELETE", "/databases/shop")


def test_a_canceled_transaction_is_not_replayed_even_after_a_failover():
    with scenario() as (cluster, proxy, driver):
        driver.run("BEGIN")
        driver.run(INSERT, "canceled")
        leader = cluster.leader()
        leader.json("POST", "/activity/cancel", {"id": leader.json("GET", "/activity")["transactions"][0]["id"]})
        leader.execute([INSERT, "later"])
        proxy.inject("SELECT", "lose_request", lambda: crash_leader(cluster))
        assert driver.error("SELECT 1") == ("TRANSACTION_ABORTED", False)
        assert driver.error("COMMIT") == ("TRANSACTION_ABORTED", False)
        assert driver.run("SELECT v FROM t")["rows"] == [["later"]]


def test_nothing_commits_after_an_error_has_ended_the_transaction():
    with scenario() as (cluster, _, driver):
        assert cluster.leader().request("PUT", "/databases/small", {"max_bytes": 1 << 20})[0] == 201
        with Driver(f"rqlite://{cluster.leader().http_addr}/small") as small:
            small.run("CREATE TABLE t(v)")
            small.run("BEGIN")
            small.run(INSERT, "debit")
            assert small.error("INSERT INTO t VALUES(zeroblob(2000000))") == ("SQLITE_FULL", False)
            assert small.error(INSERT, "credit") == small.error("COMMIT") == ("TRANSACTION_ABORTED", False)
            assert small.run("SELECT count(*) FROM t")["rows"] == [[0]]
        assert cluster.leader().request("DELETE", "/databases/small")[0] < 300


def test_replay_can_be_turned_off():
    with scenario("replay=off") as (cluster, proxy, driver):
        proxy.inject("BEGIN", "lose_response")
        driver.run("BEGIN IMMEDIATE")
        proxy.inject("INSERT", "lose_response")
        assert driver.error(INSERT, "lost") == ("TRANSACTION_ABORTED", True)
        driver.run("ROLLBACK")
        assert stored(cluster) == []


def test_a_replay_keeps_its_times_and_random_values():
    with scenario() as (cluster, proxy, driver):
        driver.run("BEGIN IMMEDIATE")
        seen = []
        for _ in range(2):
            value = "strftime('%H:%M:%f') || random() || uuid7()"
            seen += driver.run(f"INSERT INTO t(v) VALUES({value}) RETURNING v")["rows"][0]
            proxy.inject("SELECT", "lose_response")
            driver.run("SELECT 1")
        crash_leader(cluster)
        driver.run("COMMIT")
        assert stored(cluster) == seen


def test_read_committed_holds_nothing_until_it_writes_and_is_replayed_from_there():
    with scenario("transaction_mode=read_committed") as (cluster, proxy, driver):
        assert driver.run("PRAGMA foreign_keys")["rows"] == [[1]]
        for count, end in enumerate(("COMMIT", "ROLLBACK")):
            proxy.requests.clear()
            driver.run("BEGIN READ COMMITTED")
            assert driver.run("SELECT count(*) FROM t")["rows"] == [[count]]
            assert cluster.leader().json("GET", "/activity")["transactions"] == []
            cluster.leader().execute([INSERT, count])
            assert driver.run("SELECT count(*) FROM t")["rows"] == [[count + 1]]
            driver.run(end)
            assert len(proxy.receivers("/db/session")) == 2, proxy.requests
        for sql in ("BEGIN READ COMMITTED", "SAVEPOINT early", "SELECT count(*) FROM t"):
            driver.run(sql)
        cluster.leader().execute([INSERT, 2])
        driver.run(INSERT, "undone")
        proxy.inject("ROLLBACK TO", "lose_response")
        driver.run("ROLLBACK TO early")
        driver.run(INSERT, "kept")
        proxy.inject("SELECT", "lose_response")
        driver.run("SELECT 1")
        driver.run("COMMIT")
        driver.run(INSERT, "autocommit")
        assert stored(cluster) == [0, 1, 2, "kept", "autocommit"]


def test_read_committed_needs_no_replay_until_it_has_the_lock():
    with scenario("replay=off") as (cluster, proxy, driver):
        for number, fault in enumerate((*LOSSES, "delay")):
            driver.run("BEGIN READ COMMITTED")
            for _ in range(2):
                proxy.inject("SELECT", fault)
                assert driver.run("SELECT count(*) FROM t")["rows"] == [[number]]
            proxy.inject("INSERT", fault)
            driver.run(INSERT, fault)
            driver.run("COMMIT")
        proxy.deliver_delayed()
        assert stored(cluster) == [*LOSSES, "delay"]


def test_read_committed_continues_after_a_refused_wait_although_its_request_arrives_again():
    with Cluster(1, ["-tx-turn-timeout", "1h", "-tx-timeout", "5s"]) as cluster:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, v)")
        with FaultProxy([node]) as proxy, Driver(f"rqlite://{proxy.hosts}?replay=off") as driver:
            holder = node.json("POST", "/db/session", ["PRAGMA migration_timeout=3600000", "BEGIN", "DELETE FROM t"])
            driver.run("BEGIN READ COMMITTED")
            driver.run("SELECT count(*) FROM t")
            assert driver.error(INSERT, "refused")[0] == "SQLITE_BUSY"
            _, path, body = next(request for request in proxy.requests if "refused" in request[2])
            node.json("POST", "/db/session?session=" + holder["session"], ["COMMIT"])
            node.request("POST", path, body)  # as from a proxy that has sent it twice
            driver.run(INSERT, "kept")
            driver.run("COMMIT")
        assert stored(cluster) == ["kept"]


def test_for_update_takes_the_lock_and_an_idle_holder_yields_it_unless_replay_is_off():
    with Cluster(1, ["-tx-turn-timeout", "1s"]) as cluster:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(v)", "INSERT INTO t VALUES(0)")
        for options, write, continues in [
            ("", "INSERT INTO t VALUES(0)", True),
            ("", "UPDATE t SET v = v + 1", False),
            ("replay=off", "INSERT INTO t VALUES(0)", False),
        ]:
            with Driver(f"rqlite://{node.http_addr}?{options}") as driver:
                driver.run("BEGIN READ COMMITTED")
                [[seen]] = driver.run("SELECT v FROM t WHERE rowid = 1 FOR UPDATE")["rows"]
                assert node.json("GET", "/activity")["transactions"][0]["write_lock"]
                node.execute(write)
                response = driver.ask({"sql": f"UPDATE t SET v = {seen + 10} WHERE rowid = 1", "parameters": []})
                assert response.get("error") == (None if continues else "TRANSACTION_ABORTED"), (write, response)
                driver.run("COMMIT" if continues else "ROLLBACK")
        assert node.rows("SELECT v FROM t") == [[11], [1], [0]]


def test_a_transaction_beyond_the_limit_of_open_ones_waits():
    def write(driver, value):
        for statement in (["BEGIN IMMEDIATE"], [INSERT, value]):
            driver.run(*statement)

    with Cluster(1, ["-tx-turn-timeout", "1h", "-tx-max-open", "1"]) as cluster, ThreadPoolExecutor() as pool:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, v)")
        url = f"rqlite://{node.http_addr}?failover_timeout=0"
        with Driver(url) as holder, Driver(url) as waiter:
            write(holder, "holder")
            waiting = pool.submit(write, waiter, "waiter")
            wait_for(lambda: waiting.done() or node.status()["store"]["transactions"]["waiting_to_write"], "the waiter")
            holder.run("COMMIT")
            waiting.result()
            waiter.run("COMMIT")
        assert stored(cluster) == ["holder", "waiter"]


def test_a_commit_that_fails_and_stays_open_cannot_succeed_later():
    with scenario() as (cluster, proxy, driver):
        driver.run("CREATE TABLE child(parent REFERENCES t DEFERRABLE INITIALLY DEFERRED)")
        driver.run("PRAGMA foreign_keys = ON")
        driver.run("BEGIN")
        driver.run("INSERT INTO child VALUES(1)")
        proxy.inject("COMMIT", "delay")
        assert driver.error("COMMIT")[0] == "SQLITE_CONSTRAINT_FOREIGNKEY"
        driver.run(INSERT, "parent")
        proxy.deliver_delayed()
        driver.run("ROLLBACK")
        assert stored(cluster) == []
        driver.run("DROP TABLE child")


def test_a_transaction_continues_when_its_leader_stops_crashes_or_freezes():
    with scenario(proxied=False) as (cluster, _, driver):
        faults = {"crash": lambda node: node.kill(), "freeze": lambda node: node.freeze()}
        faults["stop"] = lambda node: node.process.terminate()
        for name, fault in faults.items():
            driver.run("BEGIN IMMEDIATE")
            driver.run(INSERT, name + " 1")
            fault(leader := cluster.leader())
            driver.run(INSERT, name + " 2")
            driver.run("COMMIT")
            driver.run(INSERT, name + " 3")
            assert name != "stop" or leader.process.wait(30) == 0
            revive(cluster)
        assert stored(cluster) == [f"{name} {number}" for name in faults for number in (1, 2, 3)]


def start_waiters(proxy, driver, count):
    for number in range(count):
        driver.ask({"background": f"INSERT INTO t(v) VALUES('waiter {number}')"})
    wait_for(lambda: len(proxy.receivers("waiter")) >= count, "all writes to be sent")


def test_waiting_connections_share_their_probes():
    with scenario_on_the_leader() as (cluster, proxy, driver):
        begun = time.monotonic()
        driver.run("BEGIN IMMEDIATE")
        driver.run("DELETE FROM t")
        start_waiters(proxy, driver, 16)
        wait_for(lambda: len(proxy.receivers("/readyz")) >= 4, "some probes")
        driver.run("COMMIT")
        assert len(proxy.receivers("/readyz")) <= 2 * (time.monotonic() - begun)  # a slow machine only raises the limit
        wait_for(lambda: len(stored(cluster)) == 16, "all writes")


def test_connections_that_lose_their_node_share_the_search_for_another():
    with scenario_on_the_leader() as (cluster, proxy, driver):
        driver.run("BEGIN IMMEDIATE")
        driver.run("DELETE FROM t")
        start_waiters(proxy, driver, 16)
        begun = time.monotonic()
        proxy.before_get = lambda _: time.sleep(0.25)  # a slow link, so the searches would overlap
        cluster.leader().kill()
        wait_for(lambda: len(stored(cluster)) == 16, "all writes")
        assert len(proxy.receivers("timeout=100ms")) <= 4 + 4 * (time.monotonic() - begun)


def test_all_waiters_leave_a_silent_node_although_the_first_was_canceled():
    with scenario() as (cluster, proxy, driver), Driver("rqlite://" + cluster.leader().http_addr) as holder:
        leader, released = cluster.leader(), threading.Event()
        holder.run("BEGIN IMMEDIATE")
        holder.run("DELETE FROM t")
        proxy.before_get = lambda node: node is leader and released.wait(60)
        assert "error" in driver.ask({"sql": "DELETE FROM t WHERE 0", "parameters": [], "cancel_after_ms": 600})
        start_waiters(proxy, driver, 4)
        wait_for(lambda: sum(node is not leader for node in proxy.receivers("waiter")) >= 4, "all to leave")
        released.set()
        holder.run("ROLLBACK")
        wait_for(lambda: len(stored(cluster)) == 4, "all writes")


def transfer_leadership(cluster, node):
    def leads():
        node.request("POST", "/leader?wait", {"id": node.id})
        return cluster.leader() is node

    wait_for(leads, node.id + " to lead")


def node_of(proxy, driver):
    driver.run("SELECT 'existing'")
    return proxy.receivers("existing")[-1]


@contextlib.contextmanager
def scenario_on_the_leader():
    """A process that is starting can miss the deadline of its first probe, and begin on a follower."""
    with scenario() as (cluster, proxy, driver):
        wait_for(lambda: node_of(proxy, driver) is cluster.leader(), "a connection to the leader")
        proxy.requests.clear()
        yield cluster, proxy, driver


def node_of_new_connection(proxy, driver):
    before = len(proxy.receivers("SELECT 'new'"))
    driver.ask({"background": "SELECT 'new'"})
    return wait_for(lambda: proxy.receivers("SELECT 'new'")[before:], "the statement")[0]


def test_connections_follow_the_leader_between_transactions():
    with scenario_on_the_leader() as (cluster, proxy, driver):
        old, new, released = cluster.leader(), cluster.followers()[-1], threading.Event()
        proxy.before_get = lambda node: node is not old and node is not new and released.wait(60)
        transfer_leadership(cluster, new)
        driver.run("BEGIN")
        driver.run(INSERT, "moved")
        wait_for(lambda: node_of(proxy, driver) and node_of_new_connection(proxy, driver) is new, "a new one to move")
        assert node_of(proxy, driver) is old
        driver.run("COMMIT")
        assert node_of(proxy, driver) is new and stored(cluster) == ["moved"]
        released.set()


def test_a_connection_returns_to_the_leader_after_a_lost_response():
    with scenario_on_the_leader() as (cluster, proxy, driver):
        proxy.inject("existing", "lose_response")
        assert node_of(proxy, driver) is not cluster.leader()
        wait_for(lambda: node_of(proxy, driver) is cluster.leader(), "the return")


def test_a_busy_node_is_not_left():
    refusals = {"X-Rqlite-Overloaded": "true", "Retry-After": "1"}
    with scenario() as (cluster, _, _), BusyProxy(cluster.nodes) as proxy, Driver("rqlite://" + proxy.hosts) as driver:
        wait_for(lambda: node_of(proxy, driver) is cluster.leader(), "a connection to the leader")
        for name, value in refusals.items():
            proxy.refusals.append((name, value))
            driver.run(INSERT, name)
        assert proxy.receivers("INSERT") == [cluster.leader()] * 4 and stored(cluster) == list(refusals)


def test_the_failure_of_one_connection_does_not_move_the_transaction_of_another():
    with scenario_on_the_leader() as (cluster, proxy, driver):
        driver.run("BEGIN")
        driver.run(INSERT, "stays")
        proxy.inject("'unlucky'", "lose_response")
        driver.ask({"background": "SELECT 'unlucky'"})
        wait_for(lambda: len(proxy.receivers("'unlucky'")) == 2, "the other connection to move")
        assert node_of(proxy, driver) is cluster.leader()
        driver.run("COMMIT")
        assert len(proxy.receivers("INSERT")) == 1 and stored(cluster) == ["stays"]


def test_the_search_for_an_unreachable_leader_ends():
    with scenario_on_the_leader() as (cluster, proxy, driver):
        old, new, released = cluster.leader(), cluster.followers()[0], threading.Event()
        proxy.before_get = lambda node: node is new and released.wait(60)
        with FaultProxy([old]) as only, Driver("rqlite://" + only.hosts) as single:
            transfer_leadership(cluster, new)

            def searches():
                assert node_of(proxy, driver) is node_of(only, single) is old
                return proxy.receivers("redirect&level").count(new)

            wait_for(lambda: searches() >= 3, "three searches")
            end = time.monotonic() + 2.5  # a fourth would be due
            wait_for(lambda: searches() > 3 or time.monotonic() > end, "the next pause to pass")
            assert searches() == 3 and not only.receivers("redirect")
        released.set()


def test_a_slow_statement_is_no_failure_unless_it_exceeds_the_timeout():
    endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"
    with scenario("statement_timeout=2s", proxied=False) as (cluster, _, driver):
        assert driver.error(endless) == ("SQLITE_INTERRUPT", False)
        driver.run("BEGIN")
        driver.run(INSERT, "timed out")
        begun = time.monotonic()
        assert driver.error(endless) == ("TRANSACTION_ABORTED", False)
        assert time.monotonic() - begun >= 2
        driver.run("ROLLBACK")
        wait_for(lambda: cluster.leader().json("GET", "/activity")["statements"] == [], "the queries to end")
        assert stored(cluster) == []


def test_only_what_may_have_committed_has_an_unknown_outcome():
    def kill_all():
        for node in cluster.nodes:
            node.kill()

    cases = [
        ([], "SELECT 1", ("SQLITE_CANTOPEN", False), []),
        ([], "INSERT INTO t(v) VALUES(1)", ("OUTCOME_UNKNOWN", False), [1]),
        (["BEGIN"], "INSERT INTO t(v) VALUES(1)", ("TRANSACTION_ABORTED", True), []),
        (["BEGIN", "INSERT INTO t(v) VALUES(1)"], "COMMIT", ("OUTCOME_UNKNOWN", False), [1]),
    ]
    for before, statement, error, rows in cases:
        with scenario("failover_timeout=0.3") as (cluster, proxy, driver):
            for sql in before:
                driver.run(sql)
            proxy.inject(statement, "lose_response", kill_all)
            assert driver.error(statement) == error
            revive(cluster)
            assert stored(cluster) == rows


def set_edition(cluster, edition):
    cluster.leader().execute(f"PRAGMA edition={edition}")
    wait_for(lambda: all(node.rows("PRAGMA edition", "none") == [[edition]] for node in cluster.live()), "the edition")


@contextlib.contextmanager
def scenario_in_edition_2():
    """Its driver has no option."""
    with scenario() as (cluster, proxy, driver):
        set_edition(cluster, 2)
        try:
            yield cluster, proxy, driver
        finally:
            set_edition(cluster, 1)


def test_reads_use_a_lease_on_request_and_by_default_in_edition_2():
    def uses_lease(options):
        leader = cluster.leader()
        with Driver(f"rqlite://{leader.http_addr}/?{options}") as driver:
            before = lease_reads(leader)
            for _ in range(10):
                driver.run("SELECT * FROM t")
            return lease_reads(leader) > before

    with scenario() as (cluster, _, _):
        assert not uses_lease("")
        wait_for(lambda: uses_lease("level=lease"), "a lease on request")
    with scenario_in_edition_2() as (cluster, _, _):
        assert not uses_lease("level=linearizable")
        wait_for(lambda: uses_lease(""), "a lease by default")


def is_wrong_edition(response):
    error = response.get("error"), response.get("retryable")
    return error == ("SQLITE_CANTOPEN", False) and all(f"edition {n}" in response["message"] for n in (1, 2))


def test_a_client_works_in_the_edition_that_it_requires_and_in_both_without_the_option():
    with scenario_in_edition_2() as (cluster, proxy, without):
        for edition in (2, 1):
            set_edition(cluster, edition)
            proxy.requests.clear()
            without.run(INSERT, f"without {edition}")
            assert not proxy.receivers("edition=")
            with Driver(f"rqlite://{proxy.hosts}?edition={edition}") as driver:
                assert not driver.failure, driver.failure
                driver.run(INSERT, f"required {edition}")
                driver.run("BEGIN")
                driver.run(INSERT, f"required and replayed {edition}")
                proxy.inject("SELECT", "lose_response")
                driver.run("SELECT 'required'")
                driver.run("COMMIT")
            paths = [path for _, path, body in proxy.requests if "required" in body]
            assert len(paths) == 5 and all(f"edition={edition}" in path for path in paths), paths
            assert not proxy.receivers("READ COMMITTED")
        assert len(stored(cluster)) == 6


def test_another_edition_is_refused_when_connecting():
    with scenario_in_edition_2() as (cluster, proxy, _):
        for actual, required in ((2, 1), (1, 2)):
            set_edition(cluster, actual)
            failure = failure_of(f"rqlite://{proxy.hosts}?edition={required}")
            assert is_wrong_edition(failure), failure
            assert len(proxy.receivers(f"edition={required}")) == 1, "it was retried"


def test_a_change_of_the_edition_stops_an_open_connection():
    with scenario_in_edition_2() as (cluster, proxy, _):
        for required, other in ((2, 1), (1, 2)):
            set_edition(cluster, required)
            with Driver(f"rqlite://{proxy.hosts}?edition={required}") as driver:
                driver.run(INSERT, f"before {required}")
                set_edition(cluster, other)
                for sql in ("INSERT INTO t(v) VALUES('refused')", "SELECT 1", "BEGIN IMMEDIATE"):
                    proxy.requests.clear()
                    response = driver.ask({"sql": sql, "parameters": []})
                    assert is_wrong_edition(response), response
                    assert len(proxy.receivers("/db/session?")) <= 2 and len(proxy.receivers(sql)) == 1, proxy.requests
                set_edition(cluster, required)
                driver.run(INSERT, f"after {required}")
        assert stored(cluster) == ["before 2", "after 2", "before 1", "after 1"]


def test_a_refusal_of_the_edition_ends_a_transaction():
    with scenario_in_edition_2() as (cluster, proxy, _), Driver(f"rqlite://{proxy.hosts}?edition=2") as driver:
        for before in (["BEGIN"], ["BEGIN READ COMMITTED", "SELECT count(*) FROM t"]):
            for sql in before:
                driver.run(sql)
            set_edition(cluster, 1)
            proxy.requests.clear()
            response = driver.ask({"sql": INSERT, "parameters": ["refused"]})
            assert is_wrong_edition(response) and len(proxy.receivers("INSERT")) == 1, (before, response)
            set_edition(cluster, 2)
            assert driver.error(INSERT, "the rest") == ("TRANSACTION_ABORTED", False)
            driver.run("ROLLBACK")
            assert driver.run("SELECT count(*) FROM t")["rows"] == [[0]]


def test_an_open_transaction_neither_writes_nor_is_replayed_in_another_edition():
    """The server responds with 412 only while it has nothing of the transaction, so these errors are other ones."""
    with scenario_in_edition_2() as (cluster, proxy, _), Driver(f"rqlite://{proxy.hosts}?edition=2") as driver:
        for is_lost in (False, True):
            set_edition(cluster, 2)
            driver.run("BEGIN")
            driver.run("SELECT count(*) FROM t")
            if is_lost:
                proxy.inject("INSERT", "lose_request", lambda: set_edition(cluster, 1))
            else:
                set_edition(cluster, 1)
            driver.error(INSERT, "refused")
            driver.run("ROLLBACK")
            assert is_wrong_edition(driver.ask({"sql": INSERT, "parameters": ["retried"]})) and stored(cluster) == []


def test_a_change_of_the_edition_does_not_hide_that_a_write_has_committed():
    with scenario_in_edition_2() as (cluster, proxy, _), Driver(f"rqlite://{proxy.hosts}?edition=2") as driver:
        proxy.inject("INSERT", "lose_response", lambda: set_edition(cluster, 1))
        driver.run(INSERT, "autocommit")
        set_edition(cluster, 2)
        driver.run("BEGIN")
        driver.run(INSERT, "transaction")
        proxy.inject("COMMIT", "lose_response", lambda: set_edition(cluster, 1))
        driver.run("COMMIT")
        set_edition(cluster, 2)
        proxy.inject("INSERT", "lose_request", lambda: set_edition(cluster, 1))
        driver.error(INSERT, "first sent in edition 2")
        assert stored(cluster) == ["autocommit", "transaction"]


def test_a_server_that_ignores_the_edition_counts_as_edition_1():
    with scenario() as (cluster, proxy, _):
        proxy.rewrite_path = lambda path: re.sub(r"\bedition=", "unknown=", path)
        failure = failure_of(f"rqlite://{proxy.hosts}?edition=2")
        assert "too old" in failure["message"] and not failure["retryable"], failure
        assert len(proxy.receivers("edition=2")) == 1, "it was retried"
        with Driver(f"rqlite://{proxy.hosts}?edition=1") as driver:
            driver.run(INSERT, "edition 1")
        assert stored(cluster) == ["edition 1"]


if __name__ == "__main__":
    with resources:
        run_tests("driver scenarios", globals())

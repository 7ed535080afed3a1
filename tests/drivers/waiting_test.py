#!/usr/bin/env python3
"""Transactions that wait instead of failing (docs/design/0033-waiting-transactions.md), through the Python driver."""

import asyncio
import base64
import contextlib
import http.client
import json
import random
import socket
import sqlite3
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

from fault_proxy import FaultProxy
from python_test import ENDLESS, Cluster, raised, rqlitepp, run_tests, wait_for

COUNT = "SELECT count(*) FROM t"
INSERT = "INSERT INTO t(v) VALUES(?)"
background = ThreadPoolExecutor(16)


@contextlib.contextmanager
def started(nodes=1, flags="-tx-turn-timeout 1h"):
    with Cluster(nodes, flags.split()) as cluster:
        cluster.start().leader().execute("CREATE TABLE t(v)")
        yield cluster, cluster.leader()


def connect(hosts, mode="READ COMMITTED"):
    hosts = hosts if isinstance(hosts, str) else ",".join(node.http_addr for node in hosts.nodes)
    return rqlitepp.connect("rqlite://" + hosts, isolation_level=mode, autocommit=False)


def value(connection, sql):
    return connection.execute(sql).fetchone()[0]


def transactions(node):
    return node.json("GET", "/activity")["transactions"]


def insert(connection, number):
    with connection:
        connection.execute(INSERT, [number])


def test_queries_before_the_first_write_see_each_commit_and_hold_nothing():
    with started() as (cluster, node):
        db = connect(cluster)
        db.execute("PRAGMA busy_timeout=9000")
        assert value(db, "PRAGMA busy_timeout") == 9000
        for count in range(3):
            db.execute("SAVEPOINT s")
            assert db.execute("PRAGMA main.table_info(t)").fetchall() and value(db, "PRAGMA foreign_keys") == 1
            raised(rqlitepp.OperationalError, db.execute, "SELECT typo")
            assert value(db, COUNT) == count and db.in_transaction and not transactions(node)
            node.execute([INSERT, count])
        db.execute("PRAGMA user_version(7)")
        db.execute("DELETE FROM t")
        db.rollback()
        assert (value(db, COUNT), value(db, "PRAGMA user_version")) == (3, 0)


def test_for_update_takes_the_lock_in_every_mode():
    clauses = ["FOR UPDATE", 'for no key update of "t", main.t_2 skip locked', "FOR /* key */ SHARE;"]
    with started() as (cluster, node):
        for mode in ("READ COMMITTED", "DEFERRED", "CONCURRENT"):
            db = connect(cluster, mode)
            for sql in [f"{COUNT} {clause}" for clause in clauses] + [f"SELECT ({COUNT} FOR UPDATE) FOR UPDATE"]:
                assert value(db, "SELECT for share FROM (SELECT 'FOR UPDATE' AS for)") == "FOR UPDATE"
                assert not any(one["write_lock"] for one in transactions(node))
                assert value(db, sql) == 0 and transactions(node)[0]["write_lock"], sql
                db.commit()
        assert value(db, COUNT + " FOR UPDATE NOWAIT") == 0  # the dialects of Release 4 dropped the clause
        raised(rqlitepp.NotSupportedError, connect(cluster).execute, COUNT + " FOR UPDATE NOWAIT")


def test_the_url_selects_the_mode_unless_an_argument_does():
    with started() as (_, node):
        url = f"rqlite://{node.http_addr}?transaction_mode="
        for mode, arguments, before, sees_commits, locks in [
            ("read_committed", {"autocommit": False}, [], True, False),
            ("read_committed", {"isolation_level": None}, ["BEGIN"], True, False),
            ("read_committed", {"autocommit": False, "isolation_level": "DEFERRED"}, [], False, False),
            ("immediate", {"autocommit": False}, [], False, True),
        ]:
            with contextlib.closing(rqlitepp.connect(url + mode, **arguments)) as db:
                counts = [db.execute(sql).fetchone() for sql in (*before, COUNT)]
                assert db.in_transaction and any(one["write_lock"] for one in transactions(node)) == locks
                if not locks:
                    node.execute([INSERT, 1])
                    assert value(db, COUNT) == counts[-1][0] + sees_commits, (mode, arguments)
        assert "transaction_mode must be" in str(raised(rqlitepp.InterfaceError, rqlitepp.connect, url + "committed"))


def test_a_query_that_times_out_before_the_lock_leaves_the_transaction_open():
    with started() as (_, node):
        db = connect(node.http_addr + "?statement_timeout=2")
        db.execute("SAVEPOINT s")
        assert raised(rqlitepp.OperationalError, db.execute, ENDLESS).sqlite_errorname == "SQLITE_INTERRUPT"
        db.execute(INSERT, [1])
        db.execute("ROLLBACK TO s")
        insert(db, 2)
        assert node.rows("SELECT v FROM t") == [[2]]


def test_a_slow_name_lookup_is_no_failure_with_asyncio():
    def slowly(_, *arguments, **options):
        time.sleep(2.1)  # longer than connecting may take
        return look_up("127.0.0.1", *arguments, **options)

    async def main():
        db = await rqlitepp.aio.connect(f"rqlite://slow.invalid:{node.http}?failover_timeout=0", autocommit=True)
        holder.execute(INSERT, [1])
        asyncio.get_running_loop().call_later(1.7, holder.commit)  # the wait needs a probe
        await db.execute(INSERT, [2])
        await db.close()

    with started() as (cluster, node):
        holder, look_up = connect(cluster), socket.getaddrinfo
        with mock.patch("socket.getaddrinfo", slowly):
            asyncio.run(main())
        assert node.rows("SELECT v FROM t") == [[1], [2]]


def test_a_waiter_stays_on_a_node_that_is_too_busy_for_probes_but_serves_other_connections():
    with started() as (cluster, node), FaultProxy(cluster.nodes) as proxy:
        holder, released = connect(proxy.hosts), threading.Event()
        proxy.before_get = lambda _: released.wait(60)
        holder.execute(INSERT, [0])
        waiter = background.submit(insert, connect(proxy.hosts), 1)
        wait_for(lambda: value(holder, COUNT) and len(proxy.receivers("/readyz")) >= 3, "probes to fail", pause=0.02)
        released.set()
        insert(holder, 2)
        assert not waiter.exception() and not proxy.receivers("&close")
        assert node.rows("SELECT v FROM t") == [[0], [2], [1]]


def test_a_request_is_lost_only_if_a_member_is_silent_and_no_other_has_it():
    def ask(node, target, user=b"writer:secret"):
        connections.append(connection := http.client.HTTPConnection(node.host, node.http, timeout=30))
        connection.request("GET", target, headers={"Authorization": "Basic " + base64.b64encode(user).decode()})
        response = connection.getresponse()
        return response.status, response.getheader("X-Rqlite-Lost")

    with started(3) as (cluster, _):
        users, connections, (asked, holder, frozen) = Path(cluster.base, "users"), [], cluster.nodes
        users.write_text(json.dumps([{"username": "writer", "password": "secret", "perms": ["execute"]}]))
        asked.stop()
        asked.start(extra=["-auth", str(users)])
        wait_for(lambda: ask(asked, "/readyz?requests=1,2,3") == (200, None), "a probe to be permitted")
        assert ask(asked, "/readyz?requests=1", b"writer:wrong")[0] == 401
        for numbers in ("1,x", ",".join(map(str, range(201)))):
            assert ask(asked, "/readyz?requests=" + numbers)[0] == 400, numbers
        for number, node in enumerate(cluster.nodes, 1):
            ask(node, f"/db/query?level=none&q=VALUES(0)&request_number={number}")
        wait_for(lambda: ask(asked, "/readyz?requests=1,2,3,4") == (200, None), "all members to respond")
        frozen.freeze()
        wait_for(lambda: ask(asked, "/readyz?requests=1,2,3,4") == (200, "3,4"), "the verdict")
        assert ask(asked, "/readyz?requests=1,2")[1] in ("none", None)
        holder.freeze()
        wait_for(lambda: ask(asked, "/readyz?requests=1,2") == (200, "2"), "the verdict of a minority")


def test_a_late_copy_of_a_statement_ends_its_transaction_only_if_the_client_may_wait_for_it():
    def send(number, token, sql, query=""):
        return node.json("POST", f"/db/session?request_number={number}{query}" + (token and "&session=" + token), [sql])

    with started(3) as (cluster, leader):
        node, insert = cluster.followers()[0], "INSERT INTO t VALUES(1)"
        before = send(1, "", "SELECT 1")
        identity = f"&transaction_id={'a' * 32}&transaction_term={before['term']}"
        begun = send(3, before["session"], "BEGIN IMMEDIATE", identity)
        assert send(5, begun["session"], insert)["transaction"] == "open"
        assert send(2, before["session"], "BEGIN IMMEDIATE", identity)["transaction"] != "open"
        assert send(4, begun["session"], insert)["transaction"] != "open"
        assert len(transactions(leader)) == 1
        assert send(6, begun["session"], insert)["transaction"] != "open"
        wait_for(lambda: not transactions(leader), "the rollback")


def test_waiters_are_served_in_order_and_beyond_the_limit_of_open_transactions():
    with started(flags="-tx-turn-timeout 1h -tx-max-open 2") as (cluster, node):
        holder, waiters = connect(cluster), []
        holder.execute(INSERT, [0])
        for number in range(1, 9):
            waiters.append(background.submit(insert, connect(cluster), number))
            wait_for(lambda: node.status()["store"]["transactions"]["waiting_to_write"] == len(waiters), "the waiter")
        assert value(connect(cluster, "DEFERRED"), COUNT) == 0
        holder.commit()
        assert not any(waiter.exception() for waiter in waiters)
        assert node.rows("SELECT v FROM t") == [[number] for number in range(9)]


def test_waiters_continue_after_a_schema_change():
    with started() as (cluster, node):
        for number in range(5):
            migration = connect(cluster)
            migration.execute(f"ALTER TABLE t ADD c{number}")
            waiters = [background.submit(insert, connect(cluster), number) for _ in range(3)]
            wait_for(lambda: len(transactions(node)) == 4, "the waiters")
            migration.commit()
            assert [waiter.exception() for waiter in waiters] == [None] * 3


def test_a_failed_wait_leaves_the_transaction_open():
    with started(flags="-tx-turn-timeout 1h -tx-timeout 5s") as (cluster, node):
        holder, db = connect(cluster), connect(cluster)
        holder.execute("PRAGMA migration_timeout=3600000")
        holder.execute(COUNT + " FOR UPDATE")
        db.execute("SAVEPOINT s")
        assert raised(rqlitepp.OperationalError, db.execute, INSERT, [1]).sqlite_errorname == "SQLITE_BUSY"
        insert(holder, 0)
        db.execute(INSERT, [2])
        db.execute("ROLLBACK TO s")
        db.commit()
        assert node.rows("SELECT v FROM t") == [[0]]


def test_savepoints_behave_as_in_sqlite_and_only_a_rollback_needs_a_request():
    def outcome(connection, sql):
        try:
            return connection.execute(sql).fetchall()
        except (sqlite3.Error, rqlitepp.Error) as error:
            return str(error)

    dice = random.Random(1)
    texts = [f"{verb} {name}" for verb in ("SAVEPOINT", "SAVEPOINT", "RELEASE", "ROLLBACK TO") for name in "ab"]
    with started() as (cluster, _), FaultProxy(cluster.nodes) as proxy:
        db, file = connect(proxy.hosts), sqlite3.connect(":memory:", isolation_level=None)
        file.execute("CREATE TABLE t(v)")
        for _ in range(60):
            steps = dice.choices([*texts, "INSERT INTO t VALUES(1)", "INSERT INTO t VALUES(2)", COUNT], k=16)
            for sql in ["BEGIN", *steps, COUNT, "COMMIT"]:
                proxy.requests.clear()
                assert outcome(db, sql) == outcome(file, sql), (sql, steps)
                assert not proxy.requests or not sql.startswith(("SAVEPOINT", "RELEASE"))


def test_a_replay_starts_at_the_statement_that_took_the_lock():
    with started(3) as (cluster, leader):
        db = connect(cluster)
        assert value(db, COUNT) == 0
        leader.execute([INSERT, 1])
        db.execute("SAVEPOINT s")
        assert value(db, COUNT + " FOR UPDATE") == 1
        db.execute(INSERT, [2])
        leader.kill()
        db.execute("ROLLBACK TO s")
        insert(db, 3)
        assert cluster.leader().rows("SELECT v FROM t") == [[1], [3]]


def test_a_load_aborts_only_a_transaction_that_has_read_before_it():
    with started() as (cluster, node):
        reader, writer, idle = connect(cluster), connect(cluster), connect(cluster)
        assert value(reader, COUNT) == value(writer, COUNT) == 0
        with urllib.request.urlopen(f"http://{node.http_addr}/db/backup") as backup:
            assert node.request("POST", "/db/load", backup.read())[0] == 200
        assert "replaced" in str(raised(rqlitepp.TransactionAborted, reader.execute, COUNT))
        assert "replaced" in str(raised(rqlitepp.TransactionAborted, writer.execute, INSERT, [1]))
        assert value(idle, COUNT) == 0
        insert(idle, 2)
        assert node.rows("SELECT v FROM t") == [[2]]


def test_a_working_migration_keeps_the_lock_until_its_own_timeout():
    with started(flags="-tx-turn-timeout 2s -write-timeout 2s") as (cluster, node):
        db = rqlitepp.connect("rqlite://" + node.http_addr, autocommit=True)
        assert "milliseconds" in str(raised(rqlitepp.OperationalError, db.execute, "PRAGMA migration_timeout='6s'"))
        db.execute("PRAGMA migration_timeout=6500")
        assert value(db, "PRAGMA migration_timeout") == 6500
        db.execute("BEGIN")
        migration = background.submit(db.execute, "INSERT INTO t " + ENDLESS)
        wait_for(lambda: any(one["write_lock"] for one in transactions(node)), "the migration")
        insert(connect(cluster, "DEFERRED"), 1)  # it waits for more than its five seconds
        assert "open for too long" in str(migration.exception())


def test_migration_timeout_also_applies_in_the_log_and_lifts_the_limit_on_changes():
    with started(flags="-write-timeout 1h -tx-max-changes 100000") as (cluster, node):
        db = rqlitepp.connect("rqlite://" + node.http_addr, autocommit=True)
        db.execute("PRAGMA migration_timeout=100")
        assert "stopped" in str(raised(rqlitepp.OperationalError, db.execute, "INSERT INTO t " + ENDLESS))
        db, large = connect(cluster), "INSERT INTO t VALUES(zeroblob(20000000))"
        assert "migration_timeout" in str(raised(rqlitepp.Error, db.execute, large))
        db.rollback()
        with db:
            db.execute("PRAGMA migration_timeout=3600000")
            db.execute(large)
        assert node.rows("SELECT length(v) FROM t") == [[20_000_000]]


if __name__ == "__main__":
    run_tests("waiting transactions", globals())

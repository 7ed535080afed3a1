#!/usr/bin/env python3
"""What a client is told in the situations that outcomes_test.py meets only by chance."""

import contextlib
import json
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import connections
from databases_harness import Scoped, create, rows
from harness import SHORT_TIMEOUTS, Cluster, run_tests, wait_for
from outcome_clients import COMMITTED, NONE, UNKNOWN, Pipeline, Plain, Session, Socket, Tx
from sql_test import SAMPLE

ENDLESS = "(WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n)"
background = ThreadPoolExecutor(8)


@contextlib.contextmanager
def started(size, *flags):
    with Cluster(size, flags) as cluster:
        cluster.start().leader().execute("CREATE TABLE t(v)")
        yield cluster


def insert(value):
    return f"INSERT INTO t VALUES({value})"


def values(node):
    return [row[0] for row in node.rows("SELECT v FROM t ORDER BY rowid", "strong")]


def succeed(client, *statements):
    for sql in statements:
        reply = client.send(sql)
        assert reply.effect is None, (sql, reply)
    return client


def running(node, word):
    def find():
        listed = node.json("GET", "/activity")["statements"]
        return next((one for one in listed if word in one["sql"] and one["can_cancel"]), None)

    return wait_for(find, f"a statement with {word}")


def cancel(node, word):
    status, text = node.request("POST", "/activity/cancel", {"id": running(node, word)["id"]})
    assert status == 200, text


def test_the_header():
    with started(2, "-http-allow-origin", "*") as cluster:
        for node in cluster.nodes:
            client = Plain(node)
            for target, statements, expected in (
                ("/db/execute", [insert(1), "bad"], None),
                ("/db/execute", [], NONE),
                ("/db/execute?timeout=x", [insert(1)], NONE),
                ("/db/execute", ["PRAGMA journal_mode=DELETE"], NONE),
                ("/db/execute?queue", ["PRAGMA journal_mode=DELETE"], NONE),
                ("/db/execute", ["BEGIN", insert(1)], NONE),
                ("/db/execute", [f"{insert(1)}; BEGIN; {insert(2)}"], UNKNOWN),
                ("/db/session?session=x", [], NONE),
                ("/nowhere", [], NONE),
            ):
                headers = client.post(target, statements)[1]
                assert headers.get_all("X-Rqlite-Effect") == (expected and [expected]), (target, statements, headers)
                assert not expected or "X-Rqlite-Effect" in headers["Access-Control-Expose-Headers"]
            client.key = node.id
            large = "INSERT INTO t VALUES(1) RETURNING zeroblob(3000000)"
            assert [client.send(large).effect for _ in range(2)] == [None, COMMITTED]


def test_a_forwarding_timeout_leaves_the_outcome_unknown():
    with started(2, "-extensions-path", SAMPLE) as cluster:
        gate, follower = Path(cluster.base) / "gate", cluster.followers()[0]
        blocked = insert(f"await('{gate}')")
        for statements in ([blocked, insert(2)], ["BEGIN", insert(3), "COMMIT"]):
            body = json.loads(Session(follower, query="timeout=500ms").send(*statements).text)
            assert {(one["code"], one["effect"]) for one in body["statements"]} == {("OUTCOME_UNKNOWN", UNKNOWN)}, body
            assert "rolled_back" not in body, body
        assert Plain(follower, query="timeout=500ms").send(insert(4)).effect == UNKNOWN
        gate.touch()
        assert values(follower) == [1, 2, 3, 4]


def test_a_query_has_no_unknown_outcome():
    with Cluster(3) as cluster:
        first, holder, relay = cluster.start().nodes
        create(first, "shop", "CREATE TABLE t(v)", nodes=[holder.id])
        clients = [kind(relay, "/d/shop") for kind in (Plain, Session, Pipeline)]
        replies = [background.submit(client.send, f"SELECT {ENDLESS}") for client in clients]
        wait_for(lambda: Scoped(holder, "shop").request("GET", "/activity")[1].count("RECURSIVE") == 3, "the queries")
        holder.kill()
        assert [reply.result().effect for reply in replies] == [NONE] * 3


def test_a_resent_request_finds_that_its_transaction_was_committed():
    with started(2) as cluster:
        for node in cluster.nodes:
            for kind in (Tx, Session):
                node.execute("DELETE FROM t")
                client = succeed(kind(node), "BEGIN", insert(1))
                before = client.state
                assert client.send(insert(2), "COMMIT").effect is None
                for statements, effect in (
                    ([insert(2), "COMMIT"], COMMITTED),
                    (["ROLLBACK"], COMMITTED),
                    (["COMMIT"], None),
                ):
                    client.state = before
                    reply = client.send(*statements)
                    assert reply.effect == effect and "rolled" not in reply.text, (kind, statements, reply)
                assert values(node) == [1, 2]


def test_a_rollback_with_the_baton_of_a_commit_whose_response_was_lost():
    with started(1) as cluster:
        client = succeed(Pipeline(cluster.leader()), "BEGIN", insert(1))
        before = client.state
        succeed(client, "COMMIT")
        client.state = before
        assert client.send("ROLLBACK").effect == COMMITTED
        succeed(client, insert(2))
        assert values(cluster.leader()) == [1, 2]


def test_a_commit_that_reaches_no_leader_may_have_been_sent_before():
    with started(2, *SHORT_TIMEOUTS) as cluster:
        leader, follower = cluster.leader(), cluster.followers()[0]
        clients = [succeed(kind(follower, query="timeout=300ms"), "BEGIN") for kind in (Tx, Session)]
        leader.kill()
        for client in clients:
            for sql in ("COMMIT", "ROLLBACK"):
                before = client.state
                assert client.send(sql).effect == UNKNOWN, (client, sql)
                client.state = before


def test_rollback_ends_a_transaction_whose_statement_is_waiting():
    with started(1, "-tx-turn-timeout", "1m") as cluster:
        node = cluster.leader()
        holder, client = succeed(Session(node), "BEGIN IMMEDIATE"), succeed(Session(node), "BEGIN")
        waiting = background.submit(client.send, insert(1), "COMMIT")
        wait_for(lambda: '"waiting"' in node.request("GET", "/activity")[1], "the wait for the lock")
        succeed(client, "ROLLBACK")
        succeed(holder, "ROLLBACK")
        assert waiting.result().effect == NONE
        assert values(node) == [] and node.json("GET", "/activity")["transactions"] == []


def test_a_canceled_transaction_stays_canceled():
    with started(1) as cluster:
        node = cluster.leader()
        node.execute(insert(1))
        script = ["BEGIN", "CREATE TABLE n(v)", f"INSERT INTO n SELECT {ENDLESS}", "DROP TABLE t", "COMMIT"]
        for client in (Plain(node), Session(node), Session(node, query="on_error=continue"), Pipeline(node)):
            reply = background.submit(client.send, *script)
            cancel(node, "RECURSIVE")
            assert reply.result().effect == NONE and "canceled" in reply.result().text, reply.result()
            assert values(node) == [1]
        for client in (Tx(node), Session(node), Pipeline(node), Socket(node)):
            reply = background.submit(succeed(client, *script[:2]).send, script[2])
            cancel(node, "RECURSIVE")
            assert reply.result().effect == NONE and "operator canceled" in reply.result().text, reply.result()
            assert client.send("DROP TABLE t").effect == NONE
            assert values(node) == [1]
        assert node.rows("SELECT name FROM sqlite_schema WHERE name = 'n'") == []


def test_a_statement_says_why_its_transaction_was_aborted():
    with started(1, "-tx-turn-timeout", "300ms") as cluster:
        node = cluster.leader()
        for client in (Tx(node), Pipeline(node)):
            reply = background.submit(succeed(client, "BEGIN", "DELETE FROM t").send, f"SELECT {ENDLESS}")
            running(node, "RECURSIVE")
            node.execute(insert(1))
            assert reply.result().effect == NONE and "rolled back" in reply.result().text, reply.result()


def test_the_next_user_of_a_connection_does_not_commit_an_abandoned_half():
    with Cluster(3) as cluster:
        first, second, relay = cluster.start().nodes
        create(first, "shop", "CREATE TABLE t(v)", nodes=[first.id])
        first.execute("CREATE TABLE t(v)")
        # The node that restarts has the stream, passes it on to another node, or has no copy of the database.
        for home, node, name in ((second, second, "main"), (first, second, "main"), (relay, relay, "shop")):
            for following in ([insert(2), "COMMIT"], ["COMMIT"]):
                client = succeed(Pipeline(home, f"/d/{name}"), "BEGIN", insert(1))
                client.node = node
                node.stop()
                assert not client.send("ROLLBACK").received
                node.start().wait_ready()
                rows(node, name, "SELECT 1")
                assert [client.send(sql).effect for sql in following] == [NONE] * len(following)
                assert values(Scoped(first, name)) == []


def test_a_shutdown_waits_for_queued_writes():
    with started(3, "-extensions-path", SAMPLE) as cluster:
        gate, leader, follower = Path(cluster.base) / "gate", cluster.leader(), cluster.followers()[0]
        blocked = background.submit(leader.execute, insert(f"await('{gate}')"))
        running(leader, "await")
        follower.json("POST", "/db/execute?queue", [insert(2)])
        follower.process.send_signal(signal.SIGTERM)
        wait_for(lambda: follower.log().count("shutdown is waiting for queued writes") >= 3, "more than five seconds")
        gate.touch()
        assert follower.process.wait(30) == 0 and blocked.result()
        assert values(leader) == [1, 2]


def test_a_shutdown_that_drops_queued_writes_fails():
    with started(2) as cluster:
        follower = cluster.followers()[0]
        cluster.leader().kill()
        follower.json("POST", "/db/execute?queue&noleader", [insert(1)])
        assert follower.stop() == 1
        assert "executed before shutdown" in follower.log()


def test_a_queued_batch_that_is_rolled_back_is_reported():
    with started(2, "-write-queue-tx") as cluster:
        for node in cluster.nodes:
            for statements, effect in (([insert(1), "INSERT INTO secret VALUES(1)"], NONE), ([insert(2)], None)):
                status, headers, _ = Plain(node).post("/db/execute?queue&wait", statements)
                assert (status, headers["X-Rqlite-Effect"]) == (200, effect), statements
            assert node.json("GET", "/debug/vars")["http"]["queued_executions_rolled_back"] == 1
            node.wait_log("queued writes was rolled back")
        assert "secret" not in node.log()
        assert values(node) == [2, 2]


def test_a_rebuild_keeps_the_child_rows():
    copy = ("CREATE TABLE copy(id INTEGER PRIMARY KEY, age)", "INSERT INTO copy SELECT id, age + 1 FROM users")
    replace = ("DROP TABLE users", "ALTER TABLE copy RENAME TO users")
    with started(2, "-fk") as cluster:
        node = cluster.followers()[0]
        node.execute("CREATE TABLE users(id INTEGER PRIMARY KEY, age)", "INSERT INTO users VALUES(1, 30)")
        node.execute("CREATE TABLE pets(owner REFERENCES users ON DELETE CASCADE)", "INSERT INTO pets VALUES(1)")
        for kind in connections.FRONT_ENDS:
            connection = kind(node).begin(*copy, *replace, mode="deferred")
            assert "cannot rebuild table users" in connection.failure("COMMIT").message
            connection.run("ROLLBACK")
            assert node.rows("SELECT owner, age FROM pets, users") == [[1, 30]]
        script = ["PRAGMA foreign_keys=OFF", "BEGIN", *copy, *replace]
        assert Pipeline(node).send(*script, "COMMIT").effect is None  # what the error recommends
        assert node.rows("SELECT owner, age FROM pets, users") == [[1, 31]]


if __name__ == "__main__":
    run_tests("reports", globals())

#!/usr/bin/env python3
"""The write lock as any client of /db/session sees it: READ COMMITTED, FOR UPDATE, waiting, yielding and replays."""

import contextlib
import http.client
import itertools
import json
import signal
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from failover_test import session, with_table
from harness import Cluster, basic, run_tests, wait_for

DRIVER = "&request_number=1&replayable"
COUNT = "SELECT count(*) FROM t"
INSERT = "INSERT INTO t(v) VALUES(1)"
background = ThreadPoolExecutor(32)


class Connection:
    def __init__(self, node, query=DRIVER):
        self.node, self.query, self.token, self.response = node, query, None, {}

    def attempt(self, *statements, query=""):
        """Returns the error, or an empty string."""
        path = "/db/session?" + (f"session={self.token}" if self.token else "") + self.query + query
        status, text = self.node.request("POST", path, list(statements), 120)
        if status != 200:
            return f"{status} {text}"
        self.response = json.loads(text)
        self.token = self.response["session"]
        return "".join(result.get("error", "") for result in self.response["results"])

    def run(self, *statements, query=""):
        assert not (error := self.attempt(*statements, query=query)), error
        return self.response["results"][-1].get("values")


def transactions(node):
    return node.json("GET", "/activity")["transactions"]


def holders(node):
    return sum(one["write_lock"] for one in transactions(node))


@basic
def test_read_committed_is_unknown_to_the_leader_until_it_writes():
    with Cluster(3) as cluster:
        leader = with_table(cluster)
        client = Connection(cluster.followers()[0])
        assert client.run("BEGIN READ COMMITTED", "SAVEPOINT s", COUNT) == [[0]]
        leader.execute(INSERT)
        client.node = cluster.followers()[1]
        assert client.run(COUNT) == [[1]] and client.response["transaction"] == "open"
        assert transactions(leader) == []
        assert session(leader, client.response["session_after"], COUNT)["transaction"] == "none"
        assert "no such savepoint" in client.attempt("RELEASE other")
        assert "within a transaction" in client.attempt("BEGIN")
        assert client.run(INSERT, COUNT) == [[2]] and "session_after" not in client.response
        assert holders(leader) == 1 and leader.rows(COUNT) == [[1]]
        assert client.run("ROLLBACK TO s", COUNT) == [[1]]
        client.run(INSERT, "COMMIT")
        assert leader.rows(COUNT) == [[2]]


def test_without_a_driver_the_token_of_read_committed_tells_the_outcome_after_a_lost_response():
    with Cluster(1) as cluster:
        node = with_table(cluster)
        token = session(node, None, "BEGIN READ COMMITTED", COUNT)["session"]
        session(node, token, INSERT, "COMMIT")
        for statements in ((INSERT, "COMMIT"), ("ROLLBACK",)):
            assert session(node, token, *statements)["statements"][0]["code"] == "TRANSACTION_COMMITTED"
        assert node.rows(COUNT) == [[1]]


def test_read_committed_keeps_deferred_keys_and_is_a_plain_transaction_without_a_session():
    with Cluster(1, ["-fk"]) as cluster:
        node = with_table(cluster)
        node.execute("CREATE TABLE child(parent REFERENCES t)")
        node.execute("BEGIN READ COMMITTED", INSERT, "ROLLBACK")
        client = Connection(node)
        assert client.run("PRAGMA defer_foreign_keys=ON", "BEGIN READ COMMITTED", COUNT) == [[0]]
        client.run("INSERT INTO child VALUES(1)", INSERT, "COMMIT")
        assert node.rows("SELECT * FROM child") == [[1]]


def test_for_update_takes_the_lock_in_every_mode():
    with Cluster(1) as cluster:
        node = with_table(cluster)
        node.execute("INSERT INTO t(v) VALUES('FOR UPDATE')")
        client = Connection(node)
        clauses = "FOR UPDATE", "for share", "FOR NO KEY UPDATE OF t SKIP LOCKED"
        for mode, clause in itertools.product(("", "CONCURRENT", "READ COMMITTED"), clauses):
            assert client.run(f"BEGIN {mode}", "SELECT count(*) FROM t WHERE v = 'FOR UPDATE'") == [[1]]
            assert holders(node) == 0
            assert client.run(f"SELECT v FROM t LIMIT 1 {clause}") == [["FOR UPDATE"]] and holders(node) == 1
            client.run("COMMIT")
        assert client.run(COUNT + " FOR UPDATE") == [[1]] and holders(node) == 0
        assert "NOWAIT is not supported" in client.attempt("BEGIN READ COMMITTED", COUNT + " FOR UPDATE NOWAIT")


def test_an_idle_holder_that_has_not_written_yields_and_continues_unless_its_reads_have_changed():
    with Cluster(1, ["-tx-turn-timeout", "100ms"]) as cluster:
        node = with_table(cluster)
        for begin, meanwhile in itertools.product(("IMMEDIATE", "READ COMMITTED"), ("UPDATE t SET v = 2", INSERT)):
            holder = Connection(node)
            [[before]] = holder.run(f"BEGIN {begin}", COUNT + " FOR UPDATE")
            Connection(node).run("BEGIN IMMEDIATE", meanwhile, "COMMIT")
            assert len(transactions(node)) == 1 and holders(node) == 0
            error = holder.attempt(INSERT, "COMMIT")
            if meanwhile == INSERT:
                assert "changed data that it had read" in error and holder.response["cause"] == "timeout", error
            else:
                assert not error, error
            assert node.rows(COUNT) == [[before + 1]]


def test_a_holder_that_has_written_or_must_not_be_replayed_does_not_yield():
    with Cluster(1, ["-tx-turn-timeout", "100ms"]) as cluster:
        node = with_table(cluster)
        for query, statement in ((DRIVER, INSERT), ("&request_number=1", COUNT)):
            holder = Connection(node, query)
            holder.run("BEGIN IMMEDIATE", statement)
            node.execute("DELETE FROM t")
            assert "rolled back" in holder.attempt("COMMIT") and holder.response["cause"] == "timeout"
        assert node.rows(COUNT) == [[0]]


def test_drivers_wait_while_the_queue_moves_and_other_clients_do_not():
    """Together the holders are idle for longer than the 5 seconds that a session waits by default."""

    def hold_briefly(client):
        if not (error := client.attempt("BEGIN IMMEDIATE", INSERT)):
            gave_up.wait(0.25)
            client.run("COMMIT")
        return error

    with Cluster(1, ["-tx-max-open", "4", "-tx-turn-timeout", "1h"]) as cluster:
        node, gave_up = with_table(cluster), threading.Event()
        first, limited = Connection(node), Connection(node)
        first.run("BEGIN IMMEDIATE", INSERT)
        drivers = [background.submit(hold_briefly, Connection(node)) for _ in range(28)]
        wait_for(lambda: len(transactions(node)) == 29, "all to wait")
        limited.run("PRAGMA busy_timeout=5000")
        waiter = background.submit(limited.attempt, "BEGIN IMMEDIATE")
        wait_for(lambda: len(transactions(node)) == 30, "the last to wait")
        first.run("COMMIT")
        assert "timed out waiting for the write lock" in waiter.result(), waiter.result()
        assert "retry later (the limit is " in waiter.result(), waiter.result()
        gave_up.set()
        assert [one.result() for one in drivers] == [""] * 28
        assert node.rows(COUNT) == [[29]]


def test_a_driver_waits_for_a_place_among_the_open_transactions():
    with Cluster(1, ["-tx-max-open", "1"]) as cluster:
        node = with_table(cluster)
        first = Connection(node)
        first.run("BEGIN", COUNT)
        path = "/db/session?timeout=5s"
        status, text = node.request("POST", path, ["BEGIN", COUNT])
        assert status == 503 and "too many transactions" in text, (status, text)
        second = background.submit(Connection(node).run, "BEGIN", COUNT)
        wait_for(lambda: len(transactions(node)) == 2, "the second to wait")
        first.run(INSERT, "COMMIT")
        assert second.result() == [[1]]


def test_a_node_says_that_it_is_overloaded_at_its_limit_of_open_transactions():
    with Cluster(2, ["-tx-max-open", "1", "-tx-timeout", "1h"]) as cluster:
        Connection(with_table(cluster)).run("BEGIN", COUNT)
        for node in cluster.nodes:
            with contextlib.closing(http.client.HTTPConnection(node.http_addr, timeout=60)) as link:
                link.request("POST", "/db/session", json.dumps(["BEGIN", COUNT]), {"Content-Type": "application/json"})
                response = link.getresponse()
                marks = [response.getheader(name) for name in ("X-Rqlite-Overloaded", "X-Rqlite-Effect")]
                assert (response.status, marks) == (503, ["true", "none"]), response.getheaders()


def test_the_statements_of_one_request_get_different_random_values():
    insert, split = "INSERT INTO t(v) VALUES(random())", "PRAGMA query_only=0"
    with Cluster(1) as cluster:
        node = with_table(cluster)
        for mode in ("IMMEDIATE", "CONCURRENT", "READ COMMITTED"):
            client = Connection(node, DRIVER + "&transaction_id=" + uuid.uuid4().hex)
            client.run(f"BEGIN {mode}", *[insert] * 3)
            client.query = DRIVER
            # The PRAGMA begins a new step. Statement 11 of the step at 2 must differ from statement 1 of that at 21.
            for first in (1, 2):
                client.run(*[insert] * first, split, *[insert] * 18, split, *[insert] * 3)
            client.run("COMMIT")
        assert node.rows("SELECT count(*), count(DISTINCT v) FROM t") == [[144, 144]]


def test_a_replay_gets_the_time_and_random_values_only_of_its_own_request():
    insert = "INSERT INTO t(v) VALUES(unixepoch('subsec') || ' ' || random() || ' ' || uuid7()) RETURNING v"

    def values(node, sql, context=None, end="ROLLBACK"):
        client = Connection(node, DRIVER + "&transaction_id=" + uuid.uuid4().hex)
        [[value]] = client.run("BEGIN", sql, query=f"&repeat&replay_context={context}" if context else "")
        context = client.response["replay_context"]
        client.run(end)
        return value.split(), context

    with Cluster(3) as cluster:
        leader = with_table(cluster)
        original, context = values(cluster.followers()[0], insert)
        assert leader.request("POST", "/leader?wait")[0] == 200
        forged = context[:-2] + ("AA" if context[-2:] != "AA" else "BB")
        for sql, text in ((insert, None), (insert, forged), (insert, "nonsense"), (insert + " -- other", context)):
            assert not set(values(leader, sql, text)[0]) & set(original), (sql, text)
        assert values(leader, insert, context, "COMMIT")[0] == original
        assert leader.rows("SELECT v FROM t", "strong") == [[" ".join(original)]]


def test_after_a_stall_an_expired_holder_ends_before_its_waiter():
    with Cluster(1, ["-tx-turn-timeout", "1h", "-tx-timeout", "5s"]) as cluster:
        node = with_table(cluster)
        Connection(node).run("BEGIN READ COMMITTED", INSERT)
        waiter = background.submit(Connection(node).attempt, "BEGIN READ COMMITTED", INSERT)
        wait_for(lambda: waiter.done() or node.status("store.transactions")["waiting_to_write"], "the waiter")
        node.freeze()
        time.sleep(5)  # both limits pass
        node.process.send_signal(signal.SIGCONT)
        assert not waiter.result(), waiter.result()


if __name__ == "__main__":
    run_tests("write lock", globals())

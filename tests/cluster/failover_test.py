#!/usr/bin/env python3
"""What clients that never retry see of leadership transfers, restarts and crashes (docs/design/0027-failover.md)."""

import collections
import concurrent.futures
import http.client
import itertools
import json
import re
import secrets
import signal
import ssl
import sys
import threading
from pathlib import Path

import libsql_test
from databases_harness import Scoped
from harness import LONG, SHORT_TIMEOUTS, Cluster, Node, assert_equal_databases, raft_timeouts, run_tests, wait_for
from web_socket import Hrana

sys.path.append(str(Path(__file__).resolve().parents[1] / "console"))
from nginx import nginx  # noqa: E402

TABLE = "CREATE TABLE t(id INTEGER PRIMARY KEY, v)"
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) INSERT INTO t(v) SELECT max(i) FROM n"
RESTARTED = "because its node has restarted"
ROUNDS = 10 if LONG else 2
background = concurrent.futures.ThreadPoolExecutor(16)


class Failed(Exception):
    pass


class Clients:
    """One thread for each kind of request and each connection. Every write stores a number of its own, and its response
    has the row's ID."""

    SINGLE = ("read", "write", "batch", "libsql_write", "session_write")
    ALL = (*SINGLE, "session_transaction", "read_transaction", "libsql_transaction")

    def __init__(self, connects, kinds, prefix=""):
        self.prefix, self.numbers, self.stopping = prefix, itertools.count(1), threading.Event()
        self.stored, self.errors, self.done = {}, [], collections.Counter()
        self.threads = [
            threading.Thread(target=self.run, args=(connect, kind), daemon=True)
            for connect in connects
            for kind in kinds
        ]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        for thread in self.threads:
            thread.join(60)

    def run(self, connect, kind):
        connection = connect()
        while not self.stopping.wait(0.002):
            try:
                getattr(self, kind)(connection, next(self.numbers))
            except (Failed, OSError, http.client.HTTPException) as error:
                self.errors.append(f"{kind}: {error!r}")
                connection.close()
            self.done[threading.get_ident()] += 1

    def proceed(self):
        before = self.done.copy()
        wait_for(lambda: all(self.done[one.ident] > before[one.ident] + 2 for one in self.threads), "all clients", 60)

    def check(self, node):
        assert not self.errors, (len(self.errors), self.errors[:5])
        rows = node.json("POST", self.prefix.removeprefix("/rqlite") + "/db/query?level=strong", ["SELECT * FROM t"])
        assert sorted(self.stored.values()) == [tuple(row) for row in rows["results"][0]["values"]]

    def post(self, connection, path, body):
        connection.request("POST", self.prefix + path, json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        text = response.read().decode()
        if response.status != 200 or '"error":{' in text or '"error":"' in text:
            raise Failed(response.status, text[:300])
        return json.loads(text)

    def note(self, number, row_id):
        self.stored[number] = (int(row_id), number)

    def read(self, connection, _):
        self.post(connection, "/db/query", ["SELECT max(id) FROM t"])

    def write(self, connection, number):
        [result] = self.post(connection, "/db/execute", [["INSERT INTO t(v) VALUES(?)", number]])["results"]
        self.note(number, result["last_insert_id"])

    def batch(self, connection, number):
        body = [["INSERT INTO t(v) VALUES(?) RETURNING id", value] for value in (number, -number)]
        results = self.post(connection, "/db/request?transaction", body)["results"]
        for value, result in zip((number, -number), results, strict=True):
            self.note(value, result["values"][0][0])

    def session_write(self, connection, number):
        body = [["INSERT INTO t(v) VALUES(?)", number], "SELECT last_insert_rowid()"]
        self.note(number, self.post(connection, "/db/session", body)["results"][1]["values"][0][0])

    def session(self, connection, *statements):
        query, results = "", []
        for statement in statements:
            response = self.post(connection, "/db/session" + query, [statement])
            query = "?session=" + response["session"]
            results += response["results"]
        return results

    def session_transaction(self, connection, number):
        results = self.session(connection, "BEGIN IMMEDIATE", ["INSERT INTO t(v) VALUES(?)", number], "COMMIT")
        self.note(number, results[1]["last_insert_id"])

    def read_transaction(self, connection, _):
        results = self.session(connection, "BEGIN", "SELECT max(id) FROM t", "SELECT max(id) FROM t", "COMMIT")
        assert results[1] == results[2], results

    def libsql_write(self, connection, number):
        result = self.post(connection, "/v1/execute", {"stmt": {"sql": f"INSERT INTO t(v) VALUES({number})"}})["result"]
        self.note(number, result["last_insert_rowid"])

    def libsql_transaction(self, connection, number):
        baton, results = None, []
        for sql in ("BEGIN IMMEDIATE", f"INSERT INTO t(v) VALUES({number})", "COMMIT"):
            requests = [{"type": "execute", "stmt": {"sql": sql}}]
            response = self.post(connection, "/v3/pipeline", {"baton": baton, "requests": requests})
            baton = response["baton"]
            results += response["results"]
        self.note(number, results[1]["response"]["result"]["last_insert_rowid"])


def direct(*nodes):
    return [lambda node=node: http.client.HTTPConnection(node.host, node.http, timeout=60) for node in nodes]


def with_table(cluster, prefix=""):
    leader = cluster.start().leader()
    if prefix:
        assert leader.request("PUT", "/databases/" + prefix.removeprefix("/d/"))[0] == 201
    assert "error" not in leader.json("POST", prefix + "/db/execute", [TABLE])["results"][0]
    return leader


def leader_other_than(cluster, node):
    def moved():
        if cluster.leader() is node:
            node.request("POST", "/leader?wait")
        return cluster.leader() is not node

    wait_for(moved, "another leader")
    return cluster.leader()


def session(node, token, *statements, query="", prefix=""):
    return node.json("POST", prefix + "/db/session?" + (f"session={token}" if token else "") + query, list(statements))


def begin_stopping(node):
    node.process.terminate()
    wait_for(lambda: "shutting down" in node.request("GET", "/readyz")[1], "/readyz to fail")


def test_no_client_notices_a_leadership_transfer():
    for prefix in ("", "/d/shop"):
        with Cluster(3) as cluster:
            node = with_table(cluster, prefix)
            database = Scoped(node, "shop") if prefix else node
            with Clients(direct(*cluster.nodes), Clients.ALL, prefix) as clients:
                for _ in range(3 * ROUNDS):
                    clients.proceed()
                    before = database.leader()
                    assert database.request("POST", "/leader?wait")[0] == 200
                    wait_for(lambda one=database, old=before: one.leader() not in ("", old), "another leader")
                clients.proceed()
            clients.check(node)


def test_no_client_of_another_node_notices_the_restart_of_the_leader():
    with Cluster(3) as cluster:
        with_table(cluster)
        mine = cluster.nodes[2]
        with Clients(direct(mine), Clients.ALL) as clients:
            for _ in range(ROUNDS):
                leader = leader_other_than(cluster, mine)
                clients.proceed()
                assert leader.stop() == 0
                leader.start().wait_ready()
        clients.check(mine)


def test_a_rolling_restart_behind_nginx_fails_no_request():
    with Cluster(3) as cluster:
        with_table(cluster)
        with nginx(cluster.nodes) as proxy:
            context = ssl.create_default_context(cafile=proxy.ca)
            connects = [lambda: http.client.HTTPSConnection("127.0.0.1", proxy.port, timeout=60, context=context)]
            with Clients(connects, Clients.ALL, "/rqlite") as clients:
                for node in cluster.nodes * (ROUNDS // 2):
                    clients.proceed()
                    wait_for(lambda node=node: node.ready("?stop"), "a quorum without it")
                    assert node.stop() == 0
                    node.start().wait_ready()
        clients.check(cluster.any())


def test_a_libsql_transaction_is_rolled_back_only_by_a_restarted_node_that_its_client_may_depend_on():
    def send(node, baton, sql):
        body = {"baton": baton, "requests": [libsql_test.execute(sql)]}
        return json.loads(node.request("POST", "/v2/pipeline", body, headers=headers)[1])

    with Cluster(3, ["-tx-timeout", "1h", "-tx-turn-timeout", "1h"]) as cluster:
        leader, restarted = with_table(cluster), cluster.followers()[0]
        proxied = {"X-Forwarded-For": "192.0.2.1"}
        for headers, before, after, commits in [  # noqa: B007
            ({}, leader, leader, True),
            ({}, leader, None, False),
            (proxied, leader, None, True),
            (proxied, restarted, None, False),
        ]:
            baton = send(before, send(leader, None, "BEGIN")["baton"], "INSERT INTO t(v) VALUES(1)")["baton"]
            assert restarted.stop() == 0
            restarted.start().wait_ready()
            baton = send(after, baton, "SELECT 1")["baton"] if after else baton
            text = json.dumps(send(restarted, baton, "COMMIT"))
            assert "error" not in text if commits else RESTARTED in text, text
            assert leader.execute("DELETE FROM t")[0].get("rows_affected", 0) == commits


def test_reads_writes_and_batches_succeed_exactly_once_when_the_leader_crashes_or_freezes():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        with_table(cluster)
        mine = cluster.nodes[2]
        with Clients(direct(mine), Clients.SINGLE) as clients:
            for crashes in (True, False) * ROUNDS:
                leader = leader_other_than(cluster, mine)
                clients.proceed()
                leader.kill() if crashes else leader.freeze()
                clients.proceed()
                leader.start() if crashes else leader.process.send_signal(signal.SIGCONT)
                wait_for(lambda: all(node.ready("?stop") for node in cluster.nodes), "the old leader to catch up")
        clients.check(mine)
        assert mine.json("GET", "/debug/vars")["proxy"]["outcomes_from_log"] > 0
        assert_equal_databases(cluster)


def test_writes_through_a_node_without_a_copy_succeed_exactly_once_when_the_leader_crashes_or_freezes():
    with Cluster(4, SHORT_TIMEOUTS) as cluster:
        *holders, mine = cluster.start().nodes
        assert mine.request("PUT", "/databases/shop", {"nodes": [node.id for node in holders]})[0] == 201
        mine.json("POST", "/d/shop/db/execute", [TABLE])
        with Clients(direct(mine), Clients.SINGLE, "/d/shop") as clients:
            for crashes in (True, False) * (ROUNDS // 2):
                wait_for(lambda: all(node.ready("?stop") for node in cluster.nodes), "all copies to catch up")
                clients.proceed()
                leader = cluster.by_id(wait_for(Scoped(holders[0], "shop").leader, "a leader"))
                leader.kill() if crashes else leader.freeze()
                clients.proceed()
                leader.start() if crashes else leader.process.send_signal(signal.SIGCONT)
        wait_for(lambda: all(node.ready("?stop") for node in cluster.nodes), "all copies to catch up")
        clients.check(mine)


def test_a_query_leaves_a_former_leader_that_freezes():
    slow = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n LIMIT (SELECT v FROM t)) SELECT max(i) FROM n"
    with Cluster(3) as cluster:
        leader, (node, successor) = with_table(cluster), cluster.followers()
        leader.execute("INSERT INTO t(v) VALUES(-1)")
        query = background.submit(node.json, "POST", "/db/query?timeout=1h", [slow])
        wait_for(lambda: "RECURSIVE" in leader.request("GET", "/activity")[1], "the query")
        leader.execute("UPDATE t SET v = 1")
        assert leader.request("POST", "/leader?wait", {"id": successor.id})[0] == 200
        leader.freeze()
        assert query.result()["results"][0]["values"] == [[1]]


def test_transactions_fail_promptly_when_the_leader_freezes():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        leader = with_table(cluster)
        node = cluster.followers()[0]
        tokens = [session(node, None, "BEGIN", sql)["session"] for sql in ("INSERT INTO t(v) VALUES(1)", "SELECT 1")]
        leader.freeze()
        sent = [(tokens[0], "COMMIT"), (tokens[1], "SELECT 2"), (None, "BEGIN")]
        commit, inside, begin = background.map(lambda one: session(node, *one, query="&timeout=1h"), sent)
        for response in (commit, inside):
            assert (response["statements"][0]["code"], response["cause"]) == ("TRANSACTION_ABORTED", "failover"), (
                response
            )
        assert begin["transaction"] == "open", begin
        assert node.rows("SELECT count(*) FROM t") == [[0]]


def test_a_libsql_commit_does_not_wait_for_the_frozen_node_where_its_stream_began():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        with_table(cluster)
        first, second = cluster.followers()

        def send(node, baton, sql):
            body = {"baton": baton, "requests": [{"type": "execute", "stmt": {"sql": sql}}]}
            return node.json("POST", "/v3/pipeline", body, timeout=20)

        baton = send(first, send(first, None, "BEGIN")["baton"], "INSERT INTO t(v) VALUES(1)")["baton"]
        first.freeze()
        assert send(second, baton, "COMMIT")["results"][0]["type"] == "ok"
        assert second.rows("SELECT count(*) FROM t") == [[1]]


def test_a_transfer_waits_for_open_transactions_and_new_ones_wait_for_it():
    with Cluster(3, ["-tx-drain-timeout", "1m"]) as cluster:
        leader = with_table(cluster)
        node = cluster.followers()[0]
        token = session(node, None, "BEGIN", "SELECT * FROM t")["session"]
        transfer = background.submit(node.request, "POST", "/leader?wait")

        def waiting_begin():
            begin = background.submit(session, node, None, "BEGIN", "SELECT * FROM t", query="&close")
            return concurrent.futures.wait([begin], 1).not_done

        [begin] = wait_for(waiting_begin, "a BEGIN that waits")
        node.execute("CREATE TABLE others_continue(v)")
        assert leader.state() == "Leader"
        assert session(node, token, "SELECT * FROM t", "COMMIT")["transaction"] == "none"
        assert transfer.result()[0] == 200 and cluster.leader() is not leader
        assert "error" not in json.dumps(begin.result())


def test_a_stopping_node_lets_its_transactions_finish_and_leaves_no_lock():
    for prefix in ("", "/d/relayed"):
        with Cluster(3, ["-tx-drain-timeout", "3s", "-tx-turn-timeout", "1h"]) as cluster:
            leader, node = cluster.start().leader(), cluster.followers()[0]
            assert leader.request("PUT", "/databases/relayed", {"nodes": [leader.id]})[0] == 201
            node.json("POST", prefix + "/db/execute", [TABLE])
            finish_transactions_while_stopping(node, prefix)
            assert leader.json("GET", prefix + "/activity")["transactions"] == []
            [result] = leader.json("POST", prefix + "/db/query", ["SELECT v FROM t"])["results"]
            assert result["values"] == [["finished"], ["socket"]]


def finish_transactions_while_stopping(node, prefix):
    def execute(sql):
        assert socket.request("execute", stream_id=1, stmt={"sql": sql})["type"] == "response_ok", sql

    finished = session(node, None, "BEGIN", "INSERT INTO t(v) VALUES('finished')", prefix=prefix)["session"]
    abandoned = session(node, None, "BEGIN", prefix=prefix)["session"]
    with Hrana(node.host, node.http, path=prefix + "/") as socket:
        socket.hello()
        socket.request("open_stream", stream_id=1)
        execute("BEGIN")
        begin_stopping(node)
        assert "error" not in json.dumps(session(node, finished, "COMMIT", prefix=prefix))
        execute("INSERT INTO t(v) VALUES('socket')")
        execute("COMMIT")
        assert session(node, abandoned, "INSERT INTO t(v) VALUES('abandoned')", prefix=prefix)["transaction"] == "open"
        assert node.process.wait(30) == 0


def test_a_stopping_node_ends_the_connection_with_the_response_to_a_request_that_has_waited():
    def is_refused():
        try:
            probe.connect()
        except ConnectionError:
            return True
        return probe.close()

    with Cluster(3, ["-tx-turn-timeout", "1h"]) as cluster:
        leader, node = with_table(cluster), cluster.followers()[0]
        holder = session(leader, None, "BEGIN", "INSERT INTO t(v) VALUES('first')")["session"]
        client, probe = (http.client.HTTPConnection(node.host, node.http, timeout=60) for _ in range(2))
        client.request("POST", "/db/execute", '["INSERT INTO t(v) VALUES(2)"]', {"Content-Type": "application/json"})
        wait_for(lambda: "write_lock" in leader.request("GET", "/activity")[1], "the write to wait")
        node.process.terminate()
        wait_for(is_refused, "the port to close", pause=0.01)
        session(leader, holder, "COMMIT")
        assert client.getresponse().getheader("Connection") == "close"
        assert node.process.wait(30) == 0


def test_a_stopping_node_outwaits_a_stalled_leader():
    with Cluster(3, ["-tx-drain-timeout", "1m", *raft_timeouts(8)]) as cluster:
        leader, node = with_table(cluster), cluster.followers()[0]
        token = session(node, None, "BEGIN", "INSERT INTO t(v) VALUES('finished')")["session"]
        begin_stopping(node)
        leader.freeze()
        assert not concurrent.futures.wait([background.submit(node.process.wait)], 2).done  # a call has 0.5 s
        leader.process.send_signal(signal.SIGCONT)
        assert "error" not in json.dumps(session(node, token, "COMMIT"))
        assert node.process.wait(30) == 0
        assert leader.rows("SELECT v FROM t") == [["finished"]]


def test_a_node_that_removes_itself_lets_its_transactions_finish():
    with Cluster(3, ["-raft-cluster-remove-shutdown", "-tx-drain-timeout", "1m"]) as cluster:
        leader, node = with_table(cluster), cluster.followers()[0]
        token = session(node, None, "BEGIN", "INSERT INTO t(v) VALUES('finished')")["session"]
        begin_stopping(node)
        assert not concurrent.futures.wait([background.submit(node.process.wait)], 1).done
        assert "error" not in json.dumps(session(node, token, "COMMIT"))
        assert node.process.wait(30) == 0
        assert leader.rows("SELECT v FROM t") == [["finished"]] and node.id not in leader.json("GET", "/nodes")


def test_only_a_crash_in_a_cluster_with_drivers_reserves_the_write_lock():
    def held_back_after(change, query):
        leader, node = cluster.leader(), cluster.followers()[0]
        token = session(node, None, "BEGIN", "INSERT INTO t(v) VALUES(1)", query=query)["session"]
        session(node, token, "COMMIT")
        cluster.settle()
        change(leader)
        node.execute("INSERT INTO t(v) VALUES(2)")
        page = cluster.leader().request("GET", "/metrics")[1]
        if not leader.alive():
            leader.start().wait_ready()
        return int(re.search(r"^rqlite_writes_held_back_total\S* (\d+)", page, re.MULTILINE)[1])

    def of_driver():
        return "&transaction_id=" + secrets.token_hex(16)

    with Cluster(3) as cluster:
        with_table(cluster)
        assert held_back_after(Node.kill, "") == 0
        assert held_back_after(lambda leader: leader.request("POST", "/leader?wait"), of_driver()) == 0
        assert any(held_back_after(Node.kill, of_driver()) for _ in range(5))


def test_reads_continue_and_a_long_write_can_be_stopped_after_the_leader_changes():
    def running(node):
        return [one for one in node.json("GET", "/activity")["statements"] if "RECURSIVE" in one["sql"]]

    def step_down_at_once(leader):
        wait_for(lambda: running(leader), "the write", pause=0.001)
        leader.request("POST", "/leader?wait")

    def crash(leader):
        wait_for(lambda: any(one["elapsed_ms"] > 2000 for one in running(leader)), "the write to be held")
        leader.kill()

    for change in (step_down_at_once, crash):
        with Cluster(3) as cluster:
            leader = with_table(cluster)
            node = cluster.followers()[0]
            node.execute("INSERT INTO t(v) VALUES('before')")
            write = background.submit(node.json, "POST", "/db/execute?timeout=60s", [ENDLESS], 90)
            change(leader)
            assert cluster.leader() is not leader
            assert node.rows("SELECT v FROM t") == [["before"]]
            [one] = wait_for(lambda node=node: [one for one in running(node) if one["can_cancel"]], "it to be listed")
            node.json("POST", "/activity/cancel", {"id": one["id"]})
            assert "canceled by an operator" in write.result()["results"][0]["error"]
            node.execute("INSERT INTO t(v) VALUES('after')")
            assert node.rows("SELECT v FROM t", "strong") == [["before"], ["after"]]


if __name__ == "__main__":
    run_tests("failover", globals())

#!/usr/bin/env python3
"""SQL sessions (docs/develop/transactions.md) under what plain SQLite does not have: failovers, timeouts and rolling
upgrades. tests/oracle compares their results with SQLite.

RQ_SEED and RQ_FAILOVERS vary the random test.
"""

import collections
import http.client
import itertools
import json
import os
import random
import threading

from harness import (
    BINARY,
    OLD_BINARY,
    SHORT_TIMEOUTS,
    Cluster,
    assert_equal_databases,
    basic,
    mixed,
    run_tests,
    wait_for,
)

NETWORK = (OSError, http.client.HTTPException)


class FailedError(Exception):
    def __init__(self, code, message):
        super().__init__(f"{code}: {message}")
        self.code = code


class Session:
    """A client of /db/session."""

    def __init__(self):
        self.token = None

    def send(self, node, *texts, query=""):
        target = f"/db/session?{query}" + (f"&session={self.token}" if self.token else "")
        status, text = node.request("POST", target, list(texts))
        if status != 200:
            raise FailedError(status, text)
        body = json.loads(text)
        self.token = body["session"]
        return body

    def run(self, node, sql):
        body = self.send(node, sql)
        result = body["results"][-1]
        if "error" in result:
            raise FailedError(body["statements"][-1]["code"], result["error"])
        return result.get("values", [])


class Stream:
    """A libSQL client that keeps its baton after an HTTP error, as the one for Python does."""

    def __init__(self):
        self.baton = None

    def run(self, node, sql):
        request = {"type": "execute", "stmt": {"sql": sql}}
        status, text = node.request("POST", "/v3/pipeline", {"baton": self.baton, "requests": [request]})
        body = json.loads(text)
        if status != 200:
            raise FailedError(body["code"], body["message"])
        self.baton = body["baton"]
        result = body["results"][0]
        if result["type"] == "error":
            raise FailedError(result["error"]["code"], result["error"]["message"])
        rows = result["response"]["result"]["rows"]
        return [[int(v["value"]) if v["type"] == "integer" else v.get("value") for v in row] for row in rows]


def failure(client, node, sql):
    try:
        client.run(node, sql)
    except FailedError as error:
        return error
    raise AssertionError(sql + " succeeded")


@basic
def test_the_route():
    with Cluster(2) as cluster:
        node = cluster.start().followers()[0]
        session = Session()
        script = "CREATE TABLE t(a UNIQUE); -- é\nINSERT INTO t VALUES(1); INSERT INTO t VALUES(1); SELECT 2"
        body = session.send(node, "", script, query="raft_index")
        found = [script.encode()[s["offset"] :][: s["length"]].decode() for s in body["statements"]]
        assert found == ["CREATE TABLE t(a UNIQUE)", "INSERT INTO t VALUES(1)", "INSERT INTO t VALUES(1)"], body
        assert [s["text"] for s in body["statements"]] == [1, 1, 1] and body["raft_index"] > 0
        assert body["statements"][2]["code"] == "SQLITE_CONSTRAINT_UNIQUE" and body["transaction"] == "none"

        body = session.send(node, ["INSERT INTO t VALUES(?)", 2], "bad", "SELECT 3", query="on_error=continue&brief")
        assert [s["text"] for s in body["statements"]] == [1, 2] and body["results"][1]["values"] == [[3]], body
        body = session.send(node, "INSERT INTO t VALUES(3)", "bad", query="transaction")
        assert body["rolled_back"] and len(body["results"]) == 2 and body["transaction"] == "none", body
        assert session.send(node, "BEGIN; INSERT INTO t VALUES(4)")["transaction"] == "open"
        assert session.send(node)["transaction"] == "open"
        assert session.send(node, query="close")["rolled_back"]
        assert session.run(node, "SELECT a FROM t") == [[1], [2]]

        for query, texts, why in (
            ("on_error=ignore", [], "on_error must be"),
            ("transaction&on_error=continue", [], "implies"),
            ("tx=begin", [], "does not accept tx or queue"),
            ("session=", [], "not valid"),
            ("session=" + session.token[:-2], [], "not valid"),
            ("", [["SELECT ?; SELECT ?", 1, 2]], "several statements"),
        ):
            status, text = node.request("POST", "/db/session?" + query, texts)
            assert status == 400 and why in text, (query, status, text)
        future = {"X-Rqlite-Min-Index": "1000000"}
        status, text = node.request("POST", "/db/session?level=none&timeout=50ms", ["SELECT 1"], headers=future)
        assert status == 503 and "was not reached" in text, (status, text)


def test_a_complete_transaction_has_no_statement_limit():
    with Cluster(1, ["-tx-max-statements", "10"]) as cluster:
        node = cluster.start().leader()
        script = "CREATE TABLE t(a); BEGIN;" + "INSERT INTO t VALUES(1);" * 3000 + "COMMIT; SELECT count(*) FROM t"
        assert Session().run(node, script) == [[3000]]
        script = "PRAGMA foreign_keys=ON; BEGIN;" + "DELETE FROM t;" * 3000 + "ROLLBACK; SELECT count(*) FROM t"
        assert Session().run(node, script) == [[3000]]
        script = "BEGIN; DELETE FROM t; SAVEPOINT rqlite_trial;" + "DELETE FROM t;" * 3000 + "ROLLBACK"
        assert "too many statements" in Session().send(node, script, query="close")["results"][-1]["error"]
        assert node.rows("SELECT count(*) FROM t") == [[3000]]


def test_a_write_whose_result_cannot_be_encoded_is_not_repeated():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(d DATETIME)")
        write = "INSERT INTO t VALUES(400000000000000000)"
        for count, script in enumerate((f"BEGIN; {write}; SELECT d FROM t; COMMIT", f"{write} RETURNING d; SELECT 1")):
            body = Session().send(node, script, query="on_error=continue")
            assert any("error" in result for result in body["results"]) and body["transaction"] == "none", body
            assert node.rows("SELECT count(*) FROM t") == [[count + 1]]


def test_a_connection_survives_the_timeout_of_its_transaction():
    with Cluster(1, ["-tx-timeout", "1s", "-tx-turn-timeout", "500ms"]) as cluster:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(a)")
        clients = [Session(), Stream()]
        for client in clients:
            client.run(node, "PRAGMA foreign_keys=ON")
            client.run(node, "BEGIN")
        wait_for(lambda: node.status()["store"]["transactions"]["open"] == 0, "the timeout")
        assert "too long" in clients[0].send(node)["reason"]
        for client in clients:
            for _ in range(2):
                assert "too long" in str(failure(client, node, "INSERT INTO t VALUES(1)"))
            client.run(node, "ROLLBACK")
            assert client.run(node, "SELECT count(*), foreign_keys FROM t, pragma_foreign_keys")[0][0] == 0
            assert client.run(node, "PRAGMA foreign_keys") == [[1]]


class Worker(threading.Thread):
    """Writes three rows in each transaction, on one connection for its whole life, and ignores errors as a careless
    script does: after the first statement has succeeded, it always sends all the others."""

    def __init__(self, cluster, client, seed, numbers):
        super().__init__(daemon=True)
        self.cluster, self.client, self.random, self.numbers = cluster, client, random.Random(seed), numbers
        self.stopping = threading.Event()
        self.committed, self.refused, self.codes, self.faults = set(), set(), collections.Counter(), []

    def attempt(self, sql):
        """None if it succeeded, else the code."""
        try:
            self.client.run(self.random.choice(self.cluster.nodes), sql)
        except FailedError as error:
            self.codes[error.code] += 1
            return error.code
        except NETWORK:
            return "NETWORK"
        return None

    def transaction(self, number):
        begin, commit = self.random.choice([("BEGIN IMMEDIATE", "COMMIT"), ("SAVEPOINT s", "RELEASE s")])
        if self.attempt(begin):
            return
        errors = [self.attempt(f"INSERT INTO t VALUES({number}, {part})") for part in range(3)]
        if any(errors):
            # Whatever ran after the error must have stayed in the transaction, or been refused.
            self.refused.add(number)
            return
        code = self.attempt(commit)
        if code is None:
            self.committed.add(number)
        elif code in ("TRANSACTION_ABORTED", "STREAM_EXPIRED"):
            self.refused.add(number)

    def run(self):
        while not self.stopping.is_set():
            self.transaction(next(self.numbers))
            while self.attempt("ROLLBACK") not in (None, "SQLITE_ERROR") and not self.stopping.wait(0.01):
                pass
            if self.attempt("SELECT count(*) FROM t") == "OUTCOME_UNKNOWN":
                self.faults.append("a query had an unknown outcome")


def test_transactions_are_atomic_through_failovers():
    seed = int(os.environ.get("RQ_SEED", "1"))
    chance, numbers = random.Random(seed), itertools.count()
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        cluster.start().leader().execute("CREATE TABLE t(number, part)")
        workers = [Worker(cluster, kind(), seed * 10 + i, numbers) for i, kind in enumerate([Session, Stream] * 2)]

        def all_commit_again():
            before = [len(worker.committed) for worker in workers]
            wait_for(lambda: all(len(w.committed) > n for w, n in zip(workers, before, strict=True)), "commits", 60)

        for worker in workers:
            worker.start()
        try:
            for _ in range(int(os.environ.get("RQ_FAILOVERS", "6"))):
                all_commit_again()
                leader = cluster.leader()
                if chance.random() < 0.7:
                    leader.kill()
                else:
                    leader.stop()
                cluster.leader()
                leader.start().wait_ready()
            all_commit_again()
        finally:
            for worker in workers:
                worker.stopping.set()
            for worker in workers:
                worker.join()
            print(sum((worker.codes for worker in workers), collections.Counter()))
        stored = dict(cluster.leader().rows("SELECT number, count(*) FROM t GROUP BY number", "linearizable"))
        assert set(stored.values()) == {3}, "a transaction is there in part, or twice"
        for worker in workers:
            assert not worker.faults, worker.faults
            assert worker.committed <= set(stored) and not worker.refused & set(stored)
        assert any(worker.refused for worker in workers), "no transaction was interrupted"
        assert_equal_databases(cluster)


def test_a_libsql_transaction_can_begin_by_disabling_foreign_keys():
    rebuild = ["BEGIN IMMEDIATE", "PRAGMA foreign_keys=OFF", "CREATE TABLE q(id INTEGER PRIMARY KEY)"]
    rebuild += ["INSERT INTO q SELECT * FROM p", "DROP TABLE p", "ALTER TABLE q RENAME TO p"]
    rebuild += ["PRAGMA foreign_keys=ON", "COMMIT"]
    steps = [{"stmt": {"sql": sql}, "condition": {"type": "ok", "step": i - 1}} for i, sql in enumerate(rebuild)]
    del steps[0]["condition"]
    with Cluster(2, ["-fk"]) as cluster:
        cluster.start().leader().execute(
            "CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p REFERENCES p ON DELETE CASCADE)",
            "INSERT INTO p VALUES(1); INSERT INTO c VALUES(1)",
        )
        for node in cluster.nodes:
            stream = Stream()
            body = node.json("POST", "/v3/pipeline", {"requests": [{"type": "batch", "batch": {"steps": steps}}]})
            assert all(body["results"][0]["response"]["result"]["step_results"]), body
            stream.baton = body["baton"]
            for statements in ([], rebuild, ["BEGIN", "PRAGMA foreign_keys=OFF", "COMMIT"]):
                for sql in statements:
                    stream.run(node, sql)
                assert node.rows("SELECT p FROM c") == [[1]], statements
                assert "FOREIGN KEY" in str(failure(stream, node, "INSERT INTO c VALUES(2)")), statements
            for sql in ("BEGIN", "PRAGMA foreign_keys=OFF", "PRAGMA foreign_keys=ON"):
                stream.run(node, sql)
            assert "FOREIGN KEY" in str(failure(stream, node, "INSERT INTO c VALUES(2)"))
            stream.run(node, "ROLLBACK")
            script = "BEGIN; PRAGMA foreign_keys=OFF; INSERT INTO c VALUES(2); COMMIT"  # others behave like SQLite
            assert "FOREIGN KEY" in Session().send(node, script, query="close")["results"][-1]["error"]
        assert_equal_databases(cluster)


@mixed(since=2, until=2)
def test_a_rolling_upgrade():
    with Cluster(3) as cluster:
        for node in cluster.nodes:
            node.binary = OLD_BINARY
        cluster.start().leader().execute("CREATE TABLE p(id INTEGER PRIMARY KEY)", "CREATE TABLE c(p REFERENCES p)")
        stream = Stream()
        stream.run(cluster.nodes[0], "PRAGMA foreign_keys=ON")
        for node in cluster.nodes:
            if node is not cluster.nodes[0]:
                assert failure(Session(), cluster.nodes[0], "SELECT 1").code == 501
            assert node.stop() == 0
            node.binary = BINARY
            node.start().wait_ready()
            for leader in cluster.nodes:
                node.request("POST", "/leader?wait", {"id": leader.id})
                wait_for(lambda leader=leader: all(n.leader() == leader.id for n in cluster.nodes), "the new leader")
                for via in cluster.nodes:
                    own = stream.run(via, "INSERT INTO p VALUES(NULL) RETURNING id")
                    via.execute("INSERT INTO p VALUES(NULL)")
                    assert stream.run(via, "INSERT INTO c VALUES(last_insert_rowid()) RETURNING p") == own
                    assert "FOREIGN KEY" in str(failure(stream, via, "INSERT INTO c VALUES(-1)"))
                    assert "FOREIGN KEY" in str(failure(stream, via, "INSERT INTO c VALUES(-1 - changes())"))
                    transactions = leader.status()["store"]["transactions"]
                    assert transactions["open"] == 0, transactions
        wait_for(lambda: node.request("POST", "/db/session", [])[0] == 200, "apply rules 6")
        assert_equal_databases(cluster)


if __name__ == "__main__":
    run_tests("session", globals())

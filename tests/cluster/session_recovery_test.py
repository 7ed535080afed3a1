#!/usr/bin/env python3
"""What /db/session offers to drivers that recover from lost responses: keys, transaction IDs, causes and types."""

import base64
import contextlib
import http.client
import json
import os
import sqlite3
import urllib.request
import uuid
from pathlib import Path

from failover_test import session, with_table
from harness import SHORT_TIMEOUTS, Cluster, assert_equal_databases, run_tests, wait_for
from secure_nodes import basic


def with_key(node, key, *statements, token=None):
    path = "/db/session?exact" + (f"&session={token}" if token else "")
    status, text = node.request("POST", path, list(statements), headers={"Idempotency-Key": key})
    return json.loads(text) if status == 200 else (status, text)


def test_a_retry_with_a_key_gets_the_response_that_a_request_without_one_would():
    statements = [
        "INSERT INTO t(v) VALUES(1.0), (x'00ff'), ('text')",
        "INSERT INTO t(v) VALUES(9e999), (x'') RETURNING id, v",
        "UPDATE t SET v = v WHERE id > 100",
        "INSERT INTO t VALUES(1, 'duplicate')",
        "INSERT INTO nowhere VALUES(1)",
        "INSERT INTO child VALUES(77)",
        "CREATE TABLE more(v)",
        "DELETE FROM t WHERE id = 2 RETURNING v",
        "VACUUM",
        "SELECT last_insert_rowid(), changes(), total_changes()",
    ]
    with Cluster(3) as cluster, Cluster(1) as plain:
        leader, reference = with_table(cluster), with_table(plain)
        for node in (leader, reference):
            node.execute("CREATE TABLE child(parent REFERENCES t)")
        token, plain_token = (session(node, None, "PRAGMA foreign_keys=ON")["session"] for node in (leader, reference))
        for number, statement in enumerate(statements):
            expected = session(reference, plain_token, statement, query="&exact")
            responses = [with_key(node, f"key-{number}", statement, token=token) for node in cluster.nodes]
            plain_token, token = expected["session"], responses[0]["session"]
            assert responses == [expected | {"session": token}] * 3, statement
        assert leader.rows("SELECT * FROM t") == reference.rows("SELECT * FROM t")
        assert_equal_databases(cluster)


def test_a_response_that_cannot_be_stored_rolls_its_statement_back():
    with Cluster(3) as cluster:
        leader = with_table(cluster)
        for node in cluster.nodes:
            [failed] = with_key(node, "large", "INSERT INTO t(v) VALUES(zeroblob(20000)) RETURNING v")["statements"]
            assert (failed["code"], failed["effect"]) == ("RESPONSE_TOO_LARGE", "none"), failed
        assert leader.rows("SELECT count(*) FROM t", "strong") == [[0]]
        assert "another request" in with_key(leader, "large", "DELETE FROM t")["results"][0]["error"]
        assert with_key(leader, "two", "DELETE FROM t; DELETE FROM t")[0] == 400
        assert with_key(leader, "inside", "DELETE FROM t", token=session(leader, None, "BEGIN")["session"])[0] == 400
        assert_equal_databases(cluster)


def test_a_transaction_id_rolls_back_a_begin_before_or_after_it_arrives():
    with Cluster(3, ["-tx-turn-timeout", "1h"]) as cluster:
        leader = with_table(cluster)
        first, second = cluster.followers()
        early, late = ("&transaction_id=" + uuid.uuid4().hex for _ in range(2))
        assert session(first, None, "BEGIN IMMEDIATE", query=early)["transaction"] == "open"
        assert "cause" not in session(second, None, query=early + "&close")
        assert session(second, None, query=late + "&close")["transaction"] == "none"
        assert session(first, None, "BEGIN IMMEDIATE", query=late)["transaction"] == "none"
        assert leader.json("GET", "/activity")["transactions"] == []
        assert first.request("POST", "/db/session?transaction_id=17", ["BEGIN"])[0] == 400


def test_a_numbered_request_of_a_transaction_runs_once():
    with Cluster(1) as cluster:
        node = with_table(cluster)
        for query, stored in (("&request_number=7", 0), ("", 2)):  # other clients may keep their first token
            first = session(node, None, "BEGIN", query=query)
            assert first.get("request_number") == (7 if query else None)
            one, two = (session(node, first["session"], "INSERT INTO t(v) VALUES(1)", query=query) for _ in range(2))
            assert two.get("cause") == ("disconnect" if query else None), two
            session(node, one["session"], "COMMIT", query=query)
            assert node.rows("SELECT count(*) FROM t") == [[stored]]
        assert node.request("POST", "/db/session?request_number=-1", ["SELECT 1"])[0] == 400


def test_a_late_begin_does_not_hide_a_commit_and_a_rollback_is_no_failover():
    with Cluster(3) as cluster:
        node = with_table(cluster)
        term = "&transaction_term=%d" % session(node, None, query="&request_number=1")["term"]
        identity = "&transaction_id=" + uuid.uuid4().hex
        token = session(node, None, "BEGIN", "INSERT INTO t(v) VALUES(1)", query=identity + term)["session"]
        session(node, token, "COMMIT")
        assert node.request("POST", "/leader?wait")[0] == 200
        assert session(node, None, "BEGIN", query=identity + term)["cause"] == "failover"
        assert session(node, None, "BEGIN", query=identity)["transaction"] == "open"  # as from a driver of Release 4
        for _ in range(2):
            assert "error" not in json.dumps(session(node, token, "COMMIT"))
        assert node.rows("SELECT v FROM t") == [[1]]
        token = session(node, None, "BEGIN", "DELETE FROM t")["session"]
        session(node, token, "ROLLBACK")
        assert [session(node, token, sql)["cause"] for sql in ("SELECT 1", "COMMIT")] == ["other"] * 2


def test_a_transaction_that_a_load_has_ended_is_known_to_be_rolled_back():
    with Cluster(1, ["-tx-turn-timeout", "100ms"]) as cluster:
        node = with_table(cluster)
        identity = "&transaction_id=" + uuid.uuid4().hex
        token = session(node, None, "BEGIN", "INSERT INTO t(v) VALUES(1)", query=identity)["session"]
        with urllib.request.urlopen(f"http://{node.http_addr}/db/backup") as backup:
            assert node.request("POST", "/db/load", backup.read())[0] == 200
        assert session(node, token, "COMMIT").get("cause") == "timeout"


def test_the_records_of_another_cluster_do_not_count_as_expired():
    with Cluster(1) as cluster:
        node, backup = with_table(cluster), Path(cluster.base, "backup")
        with_key(node, "old", "INSERT INTO t(v) VALUES(1)")
        urllib.request.urlretrieve(f"http://{node.http_addr}/db/backup", backup)
        with contextlib.closing(sqlite3.connect(backup)) as file:
            file.executescript("UPDATE sqlite_rq_once SET number = number + 64000, entry = entry + 64000")
        assert node.request("POST", "/db/load", backup.read_bytes())[0] == 200
        for _ in range(2):  # without and with a record of this cluster
            token = session(node, None, "BEGIN", "DELETE FROM t")["session"]
            node.kill()
            assert session(node.start().wait_ready(), token, "COMMIT").get("cause") == "failover"


def test_the_cause_tells_a_cancellation_from_a_failover():
    with Cluster(3, [*SHORT_TIMEOUTS, "-tx-turn-timeout", "1h"]) as cluster:
        leader = with_table(cluster)
        node = cluster.followers()[0]
        canceled = session(node, None, "BEGIN", "SELECT 1")["session"]
        [listed] = node.json("GET", "/activity")["transactions"]
        node.json("POST", "/activity/cancel", {"id": listed["id"]})
        assert session(node, canceled, "SELECT 1")["cause"] == "canceled"
        lost = session(node, None, "BEGIN IMMEDIATE")["session"]
        assert cause_of_refusal(node, "BEGIN IMMEDIATE") == (503, "locked")
        leader.kill()
        for statement in ("SELECT 1", "ROLLBACK", "COMMIT"):
            assert [session(node, token, statement)["cause"] for token in (canceled, lost)] == ["canceled", "failover"]


def cause_of_refusal(node, statement):
    connection = http.client.HTTPConnection(node.host, node.http, timeout=30)
    with contextlib.closing(connection):
        connection.request("POST", "/db/session", json.dumps([statement]))
        response = connection.getresponse()
        return response.status, response.getheader("X-Rqlite-Cause")


def test_a_resend_that_is_turned_away_has_an_unknown_effect():
    def send(path, key=None, sql="INSERT INTO t VALUES(1)", password="secret"):
        headers = {**basic("admin", password), **({"Idempotency-Key": key} if key else {})}
        with contextlib.closing(http.client.HTTPConnection(node.host, node.http, timeout=30)) as connection:
            connection.request("POST", path + "&timeout=100ms", json.dumps([sql]), headers)
            response = connection.getresponse()
            return response.status, response.getheader("X-Rqlite-Effect")

    with Cluster(2, args=SHORT_TIMEOUTS) as cluster:
        everybody = {"username": "*", "perms": ["join", "status", "ready", "leader-ops", "databases"]}
        users = Path(cluster.base, "users.json")
        users.write_text(json.dumps([{"username": "admin", "password": "secret", "perms": ["all"]}, everybody]))
        for one in cluster.nodes:
            one.args += ["-auth", str(users)]
        node, other = cluster.start().nodes
        assert node.request("PUT", "/databases/shop", {"nodes": [other.id]})[0] == 201
        other.kill()
        wait_for(lambda: not node.ready(), "the loss of the quorum")
        for session_of in ("/db/session?exact", "/d/shop/db/session?exact"):
            assert send(session_of, "k") == send(session_of + "&request_number=2&repeat", "k") == (503, "unknown")
            assert send(session_of) == send(session_of + "&request_number=1", "k") == (503, "none")
            assert send(session_of, "k", "SELECT 1") == (503, "none")
        for path in ("/db/session?exact", "/db/execute?exact"):
            assert send(path, "k", password="revoked") == (401, "unknown")
            assert send(path, password="revoked") == (401, "none")
        assert send("/db/execute?tx=" + "a" * 32 + "-1", sql="COMMIT", password="revoked") == (401, "unknown")


def test_typed_parameters_keep_their_type():
    with Cluster(1) as cluster:
        node = with_table(cluster)
        blob = base64.b64encode(bytes(range(256))).decode()
        values = [
            ["text", "x'41'"],
            ["text", ""],
            ["blob", blob],
            ["blob", ""],
            ["real", "Infinity"],
            ["real", "-Infinity"],
        ]
        expected = ["x'41'", "", {"blob": blob}, {"blob": ""}, float("inf"), float("-inf")]
        for value, stored in zip(values, expected, strict=True):
            for statement in (["SELECT ?, ?", value, 7], ["SELECT :a, :b", {"a": value, "b": 7}]):
                assert session(node, None, statement, query="&exact")["results"][0]["values"] == [[stored, 7]]
        for value in (
            ["text"],
            ["text", 1],
            ["text", "a", "b"],
            [1, "text"],
            ["blob", "?"],
            ["real", "1"],
            ["date", ""],
        ):
            assert node.request("POST", "/db/session", [["SELECT ?", value]]) == (400, "unsupported type string\n"), (
                value
            )


def test_a_log_of_feature_version_11_is_replayed_without_the_later_functions():
    with Cluster(1) as cluster:
        node = cluster.unpack("755a087")
        os.truncate(Path(node.dir, "db.sqlite-wal"), 32)  # all entries are applied again
        node.start().wait_ready()
        wait_for(lambda: node.json("GET", "/db/proof")["apply_rules"] > 11, "the current feature version")
        retry = node.request("POST", "/db/execute", ["INSERT INTO t VALUES('once')"], headers={"Idempotency-Key": "k"})
        assert retry == (200, '{"results":[{"last_insert_id":1,"rows_affected":1}]}'), retry
        assert "error" not in json.dumps(with_key(node, "new", "INSERT INTO t SELECT var_pop(1) || length(md5(1))"))
        assert node.rows("SELECT v FROM t") == [["once"], ["0.032"]]


if __name__ == "__main__":
    run_tests("session recovery", globals())

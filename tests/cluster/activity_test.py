#!/usr/bin/env python3
"""Running statements, open transactions, cancellation and statistics, through the routes and the shell."""

import base64
import concurrent.futures
import contextlib
import csv
import functools
import json
import os
import signal
import subprocess
import tempfile

from harness import BINARY, OLD_BINARY, Cluster, mixed, run_tests, wait_for
from web_socket import Hrana

SHELL = os.environ.get("RQLITE", os.path.join(os.path.dirname(BINARY), "rqlite"))
NUMBERS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) "
resources = contextlib.ExitStack()
clients = concurrent.futures.ThreadPoolExecutor(1024)


@functools.cache
def shared_cluster():
    cluster = resources.enter_context(Cluster(3, ["-http-no-console", "-slow-query-log", "1s"])).start()
    for node in cluster.nodes:
        wait_for(lambda node=node: node.request("POST", "/v2/pipeline", {"requests": []})[0] == 200, "sessions")
    cluster.leader().execute('CREATE TABLE "orders"("id", "total")')
    return cluster


def endless(name):
    return NUMBERS + f"SELECT count(*) AS {name} FROM n WHERE i <> 'secret'"


def start(node, path, *statements):
    return clients.submit(node.json, "POST", path, list(statements), 120)


def listed(node, word, kind="statements"):
    return [one for one in node.json("GET", "/activity")[kind] if word in one["sql"]]


def find(node, word, kind="statements", /, **fields):
    def matches():
        return [one for one in listed(node, word, kind) if fields.items() <= one.items()]

    return wait_for(matches, f"{word} with {fields} in /activity", pause=0.02)[0]


def cancel(node, id_, headers=None):
    status, text = node.request("POST", "/activity/cancel", {"id": id_}, headers=headers)
    return status, json.loads(text or "{}").get("error")


def top(node):
    return {one["sql"]: one for one in node.json("GET", "/activity/top")["statements"]}


def shell(node, command, *flags):
    """Exit code, rows by column name, stderr."""
    argv = [SHELL, "-H", node.host, "-p", str(node.http), "-m", "csv", *flags, "-e", command]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)
    return done.returncode, list(csv.DictReader(done.stdout.splitlines())), done.stderr


def errors(response):
    return [result.get("error") for result in response["results"]]


def begin(node, sql):
    """Opens a transaction, and returns the target of its next requests."""
    token = node.json("POST", "/db/session", ["BEGIN", sql])["session"]
    return "/db/session?session=" + token


def test_an_id_cancels_its_own_statement_and_no_later_one():
    leader, (asked, watching) = shared_cluster().leader(), shared_cluster().followers()
    for path, runs_on in (("/db/query?level=none", asked), ("/db/query?level=strong", leader), ("/db/request", leader)):
        response = start(asked, path, "SELECT 1", endless("first"), endless("second"), "SELECT 4")
        first = find(watching, "first", state="running")
        assert (first["node"], first["position"], first["of"], first["can_cancel"]) == (runs_on.id, 2, 4, True), first
        assert "secret" not in first["sql"]
        assert cancel(watching, first["id"]) == (200, None)
        second = find(watching, "second", state="running")
        assert cancel(watching, first["id"])[0] == 404
        assert listed(watching, "second")[0]["id"] == second["id"]
        assert cancel(leader, second["id"]) == (200, None)
        assert errors(response.result()) == [None, "interrupted", "interrupted", None]
    totals = top(watching)
    slow = totals[endless("first").replace("1", "?").replace("'secret'", "?")]
    assert (slow["calls"], slow["errors"]) == (3, 3), slow
    assert totals["SELECT ?"]["errors"] == 0 and totals["SELECT ?"]["total_us"] < slow["total_us"], totals

    response = start(asked, "/db/query", endless("first"), endless("second"))
    assert cancel(watching, find(watching, "first")["id"].removesuffix(".1")) == (200, None)
    assert errors(response.result()) == ["interrupted", "interrupted"]


def test_malformed_requests_are_refused():
    node = shared_cluster().leader()
    response = start(node, "/db/query", endless("bystander"))
    id_ = find(node, "bystander")["id"]
    process = id_.split("-")[0] + "-"
    for wrong in [id_ + end for end in (".0", ".2", ".", "x", ".-1")] + [process, process + "r", process + "t", "x"]:
        assert cancel(node, wrong)[0] == 404, wrong
    for body in ("", "{}", '{"id":""}', '{"id":1}', "[]", id_):
        assert node.request("POST", "/activity/cancel", body)[0] == 400, body
    assert node.request("GET", "/console/api/statements")[0] == 404
    for command in (".cancel", ".cancel a b", ".cancel nobody", ".top 0", ".top x", ".activity all"):
        code, _, said = shell(node, command)
        assert code == 1 and said, command
    assert not response.done()
    assert shell(node, ".cancel " + id_)[0] == 0
    assert errors(response.result()) == ["interrupted"]


def test_a_transaction_is_listed_with_those_that_wait_for_it_and_can_be_canceled():
    leader, (asked, watching) = shared_cluster().leader(), shared_cluster().followers()
    session = begin(asked, 'INSERT INTO "orders" SELECT "secret", count("total") FROM "orders"')
    blocked = start(asked, "/db/execute", "INSERT INTO orders VALUES('after', 0)")
    waiting = find(watching, "INSERT INTO orders", waits_for="write_lock")
    assert waiting["can_cancel"] is True
    unwanted = start(asked, "/db/execute", "DELETE FROM orders")
    assert cancel(watching, find(watching, "DELETE FROM orders", waits_for="write_lock")["id"]) == (200, None)
    assert "canceled by an operator" in str(unwanted.result())
    write = ["UPDATE orders SET total = 0 WHERE 0"]
    keyed = clients.submit(asked.request, "POST", "/db/execute", write, 120, {"Idempotency-Key": "k"})
    assert cancel(watching, find(watching, "UPDATE orders", waits_for="write_lock")["id"])[0] == 409
    _, rows, _ = shell(watching, ".activity")
    [row] = [row for row in rows if row["state"] == "idle transaction, holds write lock"]
    assert (row["node"], row["sql"]) == (leader.id, 'INSERT INTO "orders" SELECT ?, count("total") FROM "orders"')
    assert cancel(watching, row["id"]) == (200, None)
    assert errors(blocked.result()) == [None] and "error" not in keyed.result()[1]
    assert "canceled" in asked.request("POST", session, ["COMMIT"])[1]
    assert leader.rows("SELECT id FROM orders WHERE id IN ('secret', 'after')") == [["after"]]
    assert cancel(watching, row["id"])[0] == 404

    # Canceling a query leaves its transaction open; canceling the transaction stops the query.
    session = begin(asked, "SELECT * FROM orders")
    response = start(asked, session, endless("inside"))
    assert cancel(watching, find(watching, "inside")["id"]) == (200, None)
    assert errors(response.result()) == ["interrupted"]
    session = "/db/session?session=" + response.result()["session"]
    response = clients.submit(asked.request, "POST", session, [endless("again")])
    assert cancel(watching, find(watching, "again", "transactions", state="running")["id"]) == (200, None)
    assert "canceled" in response.result()[1]
    assert watching.json("GET", "/activity")["transactions"] == []


def test_every_front_end_is_counted_exactly_once():
    def pipeline(node, *texts):
        requests = [{"type": "execute", "stmt": {"sql": sql}} for sql in texts]
        node.json("POST", "/v3/pipeline", {"requests": [*requests, {"type": "close"}]})

    def web_socket(node, sql):
        with Hrana(node.host, node.http) as client:
            client.hello()
            client.request("open_stream", stream_id=1)
            assert client.request("execute", stream_id=1, stmt={"sql": sql})["type"] == "response_ok"

    def retried(node, sql):
        for _ in range(2):
            assert node.request("POST", "/db/execute", [sql], headers={"Idempotency-Key": sql.split()[-1]})[0] == 200

    def post(path, *around):
        return lambda node, sql: node.json("POST", path, [*around[:1], sql, *around[1:]])

    both = [
        post("/db/request"),
        post("/db/request?transaction", "", "SELECT 1"),
        post("/db/session"),
        post("/db/session", "BEGIN", "COMMIT"),
        lambda node, sql: node.json("POST", begin(node, sql), ["COMMIT"]),
        lambda node, sql: node.json("POST", "/db/request?tx=begin", [sql, "COMMIT"]),
        lambda node, sql: node.json("POST", "/v1/execute", {"stmt": {"sql": sql}}),
        pipeline,
        lambda node, sql: pipeline(node, "BEGIN", sql, "COMMIT"),
        web_socket,
    ]
    reads = [post("/db/query?level=" + level) for level in ("none", "weak", "linearizable", "strong")]
    reads.append(lambda node, sql: node.json("POST", "/db/request?tx=readonly", [sql, "COMMIT"]))
    writes = [post("/db/execute" + query) for query in ("", "?queue&wait", "?db_timeout=10s")] + [retried]
    leader, (follower, watching) = shared_cluster().leader(), shared_cluster().followers()
    sent = []
    # The follower reads first. Just after a write it can be ahead of the leader, and the read then runs on both.
    for prefix, ways in (("SELECT", both + reads), ('INSERT INTO "orders"("id") SELECT', both + writes)):
        for node in (follower, leader):
            for send in ways:
                sent.append(f"{prefix} ? AS way{len(sent)}")
                send(node, sent[-1].replace("?", '"secret"'))
    totals = top(watching)
    counted = {sql: tuple(totals.get(sql, {}).get(key) for key in ("calls", "rows", "errors")) for sql in sent}
    assert not {sql: counts for sql, counts in counted.items() if counts != (1, 1, 0)}, counted
    assert "secret" not in json.dumps(totals)
    _, rows, _ = shell(watching, ".top 3")
    assert [row["sql"] for row in rows] == list(totals)[:3]


def test_a_runaway_write_is_seen_and_stopped_while_the_read_pool_is_full():
    cluster = shared_cluster()
    leader, (asked, watching) = cluster.leader(), cluster.followers()
    runaway = NUMBERS + """INSERT INTO "orders" SELECT i, "secret" FROM n WHERE i < 0"""
    write = start(asked, "/db/execute?timeout=120s", "INSERT INTO orders VALUES('before', 0)", runaway)
    find(watching, "RECURSIVE", state="running", node=leader.id)
    blocked = start(asked, "/db/execute?timeout=120s", "DELETE FROM orders WHERE id = 'quick'")
    find(watching, "DELETE", waits_for="log")
    for node in cluster.nodes:
        wait_for(lambda node=node: node.status("store.apply")["stalled"], "a stalled apply", pause=0.1)
        apply = node.status("store.apply")
        assert apply["index"] == node.applied() + 1 and 'INTO "orders" SELECT i, ? FROM' in apply["statement"], apply
    metrics = dict(line.rsplit(" ", 1) for line in asked.request("GET", "/metrics")[1].splitlines())
    assert float(metrics["rqlite_raft_apply_running_seconds"]) >= 5
    doctor = [BINARY, "doctor", "-node-id", asked.id, "-http-addr", asked.http_addr, "-raft-addr", asked.raft_addr]
    said = subprocess.run([*doctor, asked.dir], capture_output=True, text=True, timeout=60, check=False)
    assert said.returncode == 1 and "a write has blocked all others for" in said.stdout and "RECURSIVE" in said.stdout

    threads = max(4, 2 * os.cpu_count())
    reads = [start(leader, "/db/query?level=none", endless("reader")) for _ in range(threads + 1)]
    states = ["running"] * threads + ["waiting"]
    wait_for(lambda: [one["state"] for one in listed(watching, "reader")] == states, "a full pool", pause=0.02)
    queued = find(watching, "reader", waits_for="read_pool")
    [row] = [row for row in shell(watching, ".activity")[1] if "INSERT" in row["sql"]]
    assert (row["node"], row["state"]) == (leader.id, f"applying entry {apply['index']}"), row
    assert cancel(watching, row["id"].removesuffix(".2") + ".1")[0] == 404
    assert cancel(watching, queued["id"]) == (200, None)
    assert shell(watching, ".cancel " + row["id"])[0] == 0
    for one in listed(watching, "reader")[:threads]:
        assert cancel(watching, one["id"]) == (200, None)
    assert [errors(read.result()) for read in reads] == [["interrupted"]] * len(reads)
    first, second = errors(write.result())
    assert first is None and second, (first, second)
    assert errors(blocked.result()) == [None]
    assert cancel(watching, row["id"])[0] == 404

    # The write that only waited is not blamed.
    totals = top(watching)
    assert totals[row["sql"]]["max_us"] > 4e6 > totals["DELETE FROM orders WHERE id = ?"]["max_us"], totals
    wait_for(lambda: 'statements=2 sql="WITH RECURSIVE' in leader.log(), "the slow log to name the slower one first")
    for node in cluster.nodes:
        wait_for(lambda node=node: not node.status("store.apply")["stalled"], "apply to continue")
        assert "secret" not in node.log()


def test_nodes_that_do_not_respond_are_named_and_no_id_survives_a_restart():
    with Cluster(2) as cluster:
        watching, other = cluster.start().nodes
        ids = []
        for _ in range(2):
            start(other, "/db/query?level=none", endless("twin"))
            ids.append(find(watching, "twin")["id"])
            assert len(ids) == 1 or cancel(watching, ids[0])[0] == 404
            if len(ids) == 2:
                other.process.send_signal(signal.SIGSTOP)
                os.waitpid(other.process.pid, os.WUNTRACED)  # its threads run on until the signal is handled
                nodes = watching.json("GET", "/activity")["nodes"]
                assert [node["responded"] for node in nodes] == [True, False] and "in time" in nodes[1]["error"], nodes
            other.kill()
            status, why = cancel(watching, ids[-1])
            assert status == 503 and other.id in why, why
            code, _, said = shell(watching, ".activity")
            assert code == 0 and f"node {other.id} is missing" in said, said
            other.start().wait_ready()


def test_permissions():
    users = {"*": ["ready", "join"], "app": ["query", "execute"], "monitor": ["status"], "dba": ["status", "execute"]}

    def as_user(name):
        return {"Authorization": "Basic " + base64.b64encode(f"{name}:pw".encode()).decode()}

    with tempfile.NamedTemporaryFile("w") as file, Cluster(1, ["-auth", file.name]) as cluster:
        json.dump([{"username": name, "password": "pw", "perms": perms} for name, perms in users.items()], file)
        file.flush()
        node = cluster.nodes[0].start().wait_ready()
        response = clients.submit(node.request, "POST", "/db/query", [endless("mine")], headers=as_user("app"))

        def statements():
            return json.loads(node.request("GET", "/activity", headers=as_user("monitor"))[1])["statements"]

        [one] = wait_for(statements, "the read")
        assert one["user"] == "app", one
        for headers in ({}, as_user("app")):
            for path in ("/activity", "/activity/top", "/activity/slow"):
                assert node.request("GET", path, headers=headers)[0] == 401
        assert node.request("POST", "/activity/slow-log", {"threshold": "1s"}, headers=as_user("monitor"))[0] == 401
        code, _, said = shell(node, ".cancel " + one["id"], "-u", "monitor:pw")
        assert code == 2 and "requires the status and execute permissions" in said, said
        assert [cancel(node, one["id"], as_user(name))[0] for name in ("app", "monitor", "dba")] == [401, 401, 200]
        assert "interrupted" in response.result()[1]
        node.wait_log(f"canceled on request, id={one['id']} node=n1 user=dba")


@mixed(since=2, until=2)
def test_members_of_an_earlier_release():
    with Cluster(3) as cluster:
        old, silent, new = cluster.nodes
        old.binary = silent.binary = OLD_BINARY
        silent.args.append("-http-no-console")
        cluster.start()
        nodes = new.json("GET", "/activity")["nodes"]
        assert ["warning" in nodes[0], "disabled" in nodes[1]["error"], len(nodes[2])] == [True, True, 2], nodes
        assert "does not support this command" in shell(old, ".activity")[2]
        start(old, "/db/query?level=none", endless("twin"))
        stale = find(new, "twin")["id"]
        old.kill()
        old.start().wait_ready()
        response = start(old, "/db/query?level=none", endless("twin"))
        id_ = find(new, "twin")["id"]
        assert cancel(new, stale)[0] == 404 and cancel(new, id_.split("@")[0])[0] == 404
        assert cancel(new, id_) == (200, None) and errors(response.result()) == ["interrupted"]
        assert any("twin" in sql for sql in top(new))

        response = start(new, "/db/query?level=none", endless("theirs"))

        def theirs():  # Release 2 still lists a statement for a moment after its response
            return [one for one in old.json("GET", "/console/api/statements")["running"] if "theirs" in one["text"]]

        [one] = wait_for(theirs, "the old console to see it")
        assert old.json("POST", "/console/api/cancel", {"id": one["id"]}) == {"canceled": True}
        assert errors(response.result()) == ["interrupted"]


if __name__ == "__main__":
    with contextlib.closing(resources):
        run_tests("activity", globals())

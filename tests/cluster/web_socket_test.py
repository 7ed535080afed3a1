#!/usr/bin/env python3
"""Hrana over WebSocket against real nodes, and the other routes of libsql-server."""

import base64
import contextlib
import functools
import json
import signal
import sqlite3
import struct

from harness import Cluster, basic, run_tests, wait_for
from secure_nodes import ADMIN, Authority, folder, make, user, write_users
from web_socket import BINARY, CONTINUATION, HANDSHAKE, TEXT, Closed, Hrana, Refused, frame

COUNT = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) SELECT i, hex(zeroblob(%d)) FROM n"
ENDLESS = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"
OTHER_SITE = {"Origin": "https://app.example"}
resources = contextlib.ExitStack()


@functools.cache
def shared_cluster():
    cluster = resources.enter_context(Cluster(3)).start()
    for node in cluster.nodes:
        wait_for(lambda node=node: serves_libsql(node), "the node to serve libSQL clients")
    return cluster


def serves_libsql(node):
    return node.request("POST", "/v2/pipeline", {"requests": []})[0] == 200


def both_roles():
    return shared_cluster().leader(), shared_cluster().followers()[0]


def token(name):
    return base64.b64encode(f"{name}:pw-{name}".encode()).decode()


def dial(node, *args, **options):
    return Hrana(node.host, node.http, *args, tls=node.context() if getattr(node, "ca", None) else None, **options)


def connect(node, streams=1, name=None, **options):
    client = dial(node, **options)
    assert client.hello(name and token(name)) == {"type": "hello_ok"}
    for stream in range(streams):
        assert ok(client.request("open_stream", stream_id=stream)) == {"type": "open_stream"}
    return client


def ok(message):
    assert message["type"] == "response_ok", message
    return message["response"]


def code(message):
    assert message["type"] == "response_error", message
    return message["error"]["code"]


def start(client, sql, stream=0):
    return client.start("execute", stream_id=stream, stmt={"sql": sql})


def values(message):
    return [[value.get("value") for value in row] for row in ok(message)["result"]["rows"]]


def rows(client, sql, stream=0):
    return values(client.wait(start(client, sql, stream)))


def caught(kind, function, *args, **options):
    try:
        result = function(*args, **options)
    except kind as error:
        return error
    raise AssertionError(f"{kind.__name__} was expected, not {result}")


def end_of(client):
    def read_all():
        while True:
            client.receive()

    return caught(Closed, read_all)


def fresh_table(node):
    node.execute("DROP TABLE IF EXISTS t", "CREATE TABLE t(v UNIQUE)")


def wait_until_released(leader, node):
    """Well within the 60 s after which a forgotten transaction would time out."""
    wait_for(lambda: leader.status()["store"]["transactions"]["open"] == 0, "the rollback", 20)
    wait_for(lambda: node.status()["hrana"]["websockets"] == 0, "the sockets to be released", 20)


def test_handshake():
    node = shared_cluster().leader()
    offers = {"hrana3-protobuf, hrana3, hrana2": "hrana3", "hrana1,hrana2": "hrana2", "hrana1": "hrana1", None: None}
    for offer, chosen in offers.items():
        with connect(node, subprotocol=offer) as client:
            assert client.headers.get("sec-websocket-protocol") == chosen
            assert rows(client, "SELECT 1") == [["1"]]
    for options, status, text in (
        ({"subprotocol": "hrana3-protobuf"}, 400, "hrana3, hrana2 or hrana1"),
        ({"path": "/v2"}, 400, "only at /"),
        ({"headers": {"Sec-WebSocket-Version": "8"}}, 426, "Version"),
        ({"headers": {"Sec-WebSocket-Key": ""}}, 400, "Key"),
        ({"headers": OTHER_SITE}, 403, "-http-allow-origin"),
    ):
        refusal = caught(Refused, dial, node, **options)
        assert refusal.status == status and text in refusal.body, (options, refusal)
    connect(node, headers={"Origin": "http://" + node.http_addr}).close()
    assert node.request("GET", "/")[0] == 302
    assert node.request("POST", "/", "", headers=HANDSHAKE)[0] == 302


@basic
def test_responses_equal_those_over_http():
    first = {"type": "ok", "step": 0}
    requests = [
        {"type": "sequence", "sql": "INSERT INTO t VALUES(1); INSERT INTO t VALUES('ü')"},
        {"type": "store_sql", "sql_id": 7, "sql": "SELECT v, ? FROM t"},
        {"type": "execute", "stmt": {"sql_id": 7, "args": [{"type": "blob", "base64": "AP8"}]}},
        {"type": "describe", "sql_id": 7},
        {"type": "close_sql", "sql_id": 7},
        {"type": "execute", "stmt": {"sql_id": 7}},
        {"type": "execute", "stmt": {"sql": "SELECT CAST(x'ff41' AS TEXT)"}},
        {"type": "execute", "stmt": {"sql": "BEGIN"}},
        {"type": "get_autocommit"},
        {"type": "execute", "stmt": {"sql": "INSERT INTO t VALUES(1)"}},
        {
            "type": "batch",
            "batch": {"steps": [{"stmt": {"sql": "nonsense"}}, {"stmt": {"sql": "END"}, "condition": first}]},
        },
        {"type": "execute", "stmt": {"sql": "COMMIT"}},
        {"type": "get_autocommit"},
    ]
    for node in both_roles():
        fresh_table(node)
        expected = node.json("POST", "/v3/pipeline", {"requests": [*requests, {"type": "close"}]})["results"]
        fresh_table(node)
        with dial(node) as client:  # everything at once: the SQL text is closed before its statement has run
            opening = [{"type": "open_stream"}, *requests]
            messages = [
                {"type": "request", "request_id": i, "request": {**r, "stream_id": 5}} for i, r in enumerate(opening)
            ]
            client.send({"type": "hello"}, *messages)
            assert client.receive() == {"type": "hello_ok"}
            for i, request in enumerate(requests):
                got, want = client.wait(i + 1), expected[i]
                assert (got.get("response"), got.get("error")) == (want.get("response"), want.get("error")), (
                    request,
                    got,
                )


def test_streams_run_concurrently_and_each_in_order():
    for node in both_roles():
        fresh_table(node)
        with connect(node, 3) as client:
            endless = start(client, ENDLESS, 2)
            rows(client, "BEGIN IMMEDIATE")
            for _ in range(1500):  # more than may be in flight
                last = start(client, "INSERT INTO t SELECT count(*) FROM t")
            ok(client.wait(last))
            assert rows(client, "SELECT count(*) FROM t", 1) == [["0"]]
            rows(client, "COMMIT")
            assert rows(client, "SELECT count(*), max(v) FROM t", 1) == [["1500", "1499"]]
            assert endless not in client.arrived
        wait_until_released(shared_cluster().leader(), node)


def test_closing_rolls_back():
    leader = shared_cluster().leader()
    for node in both_roles():
        for ending in ("close_stream", "disconnect", "disconnect while not being read", "protocol error"):
            fresh_table(node)
            with connect(node, 2) as client:
                rows(client, "BEGIN")
                rows(client, "INSERT INTO t VALUES(1)")
                if ending == "close_stream":
                    assert ok(client.request("close_stream", stream_id=0)) == {"type": "close_stream"}
                    assert leader.status()["store"]["transactions"]["open"] == 0
                    assert code(client.wait(start(client, "COMMIT"))) == "STREAM_NOT_OPEN"
                elif ending == "disconnect while not being read":
                    for sql in [ENDLESS] + ["INSERT INTO t VALUES(random())"] * 1100:
                        start(client, sql, 1)
                elif ending == "protocol error":
                    client.start("open_stream", stream_id=0)
                    start(client, "COMMIT")
                    assert end_of(client).code == 1002
            wait_until_released(leader, node)
            assert node.rows("SELECT count(*) FROM t") == [[0]], ending


def fetch_all(client, cursor, count):
    entries = []
    while True:
        response = ok(client.request("fetch_cursor", cursor_id=cursor, max_count=count))
        assert len(response["entries"]) <= count
        entries += response["entries"]
        if response["done"]:
            return entries


def test_cursors():
    leader = shared_cluster().leader()
    for node in both_roles():
        with connect(node) as client:
            for texts, count in (
                (["SELECT 1 UNION SELECT 2", "nonsense", "SELECT 3"], 1),
                ([COUNT % (12000, 100)], 5000),
            ):
                batch = {"steps": [{"stmt": {"sql": sql}} for sql in texts]}
                lines = node.request("POST", "/v3/cursor", {"batch": batch})[1].splitlines()
                assert ok(client.request("open_cursor", stream_id=0, cursor_id=9, batch=batch)) == {
                    "type": "open_cursor"
                }
                assert fetch_all(client, 9, count) == [json.loads(line) for line in lines[1:-1]]
                assert fetch_all(client, 9, count) == []
                assert ok(client.request("close_cursor", cursor_id=9)) == {"type": "close_cursor"}
                assert code(client.request("fetch_cursor", cursor_id=9, max_count=1)) == "CURSOR_NOT_OPEN"
            # A result that could never be held in memory, abandoned after its first rows.
            batch = {"steps": [{"stmt": {"sql": COUNT % (10**12, 100)}}]}
            client.start("open_cursor", stream_id=0, cursor_id=1, batch=batch)
            assert len(ok(client.request("fetch_cursor", cursor_id=1, max_count=3))["entries"]) == 3
        wait_until_released(leader, node)


def test_bad_messages():
    node = shared_cluster().leader()
    store = {"type": "request", "request_id": 1, "request": {"type": "store_sql", "sql_id": 1, "sql": "SELECT 1"}}
    stores = frame(TEXT, json.dumps(store).encode())
    hello = frame(TEXT, b'{"type":"hello"}')
    for data, expected, reason in (
        (stores, 1002, "must be a hello"),
        (hello + stores + stores, 1002, "sql_id 1 is already in use"),
        (hello + frame(TEXT, b"{"), 1002, "invalid JSON"),
        (hello + frame(TEXT, b'{"type":"request"}'), 1002, "request_id"),
        (hello + frame(TEXT, ('{"type":"%s"}' % ("ü" * 200)).encode()), 1002, "unknown message type"),
        (hello + frame(BINARY, b"{}"), 1003, "text"),
        (hello + frame(TEXT, b'"\xff"'), 1007, ""),
        (frame(TEXT, b" " * 70_000), 1009, ""),  # too large before the hello
        (hello + b"\x81\xff" + struct.pack("!Q", (512 << 20) + 1) + b"mask", 1009, ""),
    ):
        with dial(node) as client:
            client.socket.sendall(data)
            end = end_of(client)
            assert end.code == expected and reason in end.reason, (data[:80], end)
    with connect(node) as client:
        assert code(client.request("dance")) == "HRANA_PROTO_ERROR"
        assert code(client.request("close", stream_id=0)) == "HRANA_PROTO_ERROR"
        assert code(client.request("execute", stmt={"sql": "SELECT 1"})) == "HRANA_PROTO_ERROR"
        assert code(client.request("store_sql", sql_id=1, sql=" " * (1 << 20) + ";")) == "SQL_STORE_TOO_LARGE"
        request = {"type": "execute", "stream_id": 0, "stmt": {"sql": "SELECT '%s'" % ("x" * 1_000_000)}}
        text = json.dumps({"type": "request", "request_id": -1, "request": request}).encode()
        client.socket.sendall(frame(TEXT, text[:5], final=False) + frame(CONTINUATION, text[5:]))
        assert values(client.wait(-1)) == [["x" * 1_000_000]]


def test_a_client_that_does_not_read_holds_up_its_own_requests():
    node = shared_cluster().leader()
    fresh_table(node)
    with connect(node) as client:
        for i in range(60):
            last = start(client, f"INSERT INTO t VALUES({i}) RETURNING hex(zeroblob(400000))")
        wait_for(lambda: node.rows("SELECT count(*) FROM t")[0][0] > 0, "the first statement")
        for i in range(100):  # in the time of these, the stream could have run all of its statements
            node.execute(f"INSERT INTO t VALUES(-1 - {i})")
        assert node.rows("SELECT count(*) FROM t WHERE v >= 0")[0][0] < 60
        ok(client.wait(last))
        assert len(client.arrived) == 59


def test_failover_and_shutdown():
    cluster = shared_cluster()
    leader, follower = both_roles()
    fresh_table(leader)
    with connect(follower) as client:
        rows(client, "BEGIN")
        rows(client, "INSERT INTO t VALUES(1)")
        leader.kill()
        cluster.leader()
        pipelined = [start(client, f"INSERT INTO t VALUES({i})") for i in (2, 3)]
        assert [code(client.wait(request)) for request in pipelined] == ["SQLITE_BUSY", "SQLITE_ABORT"]
        for sql in ("ROLLBACK", "BEGIN", "INSERT INTO t VALUES(4)", "COMMIT"):
            rows(client, sql)
        assert rows(client, "SELECT v FROM t") == [["4"]]
    leader.start().wait_ready()

    leader, follower = both_roles()
    with connect(follower) as client, dial(follower) as silent:
        rows(client, "BEGIN")
        rows(client, "INSERT INTO t VALUES(5)")
        follower.process.send_signal(signal.SIGTERM)
        assert (end_of(client).code, end_of(silent).code) == (1001, 1001)
        assert follower.process.wait(20) == 0
    assert leader.status()["store"]["transactions"]["open"] == 0
    follower.start().wait_ready()


def test_a_transaction_that_times_out():
    with Cluster(1, ["-tx-timeout", "1s", "-tx-turn-timeout", "1s"]) as cluster:
        node = cluster.start().nodes[0]
        wait_for(lambda: serves_libsql(node), "the node to serve libSQL clients")
        with connect(node) as client:
            rows(client, "BEGIN IMMEDIATE")
            wait_for(lambda: node.status()["store"]["transactions"]["open"] == 0, "the timeout", pause=0.05)
            assert code(client.wait(start(client, "CREATE TABLE t(v)"))) == "TRANSACTION_TIMEOUT"
            rows(client, "ROLLBACK")
            rows(client, "CREATE TABLE t(v)")


@contextlib.contextmanager
def secure_node(*users):
    """With TLS and users. Yields the node and a function that replaces the users."""
    with folder() as (base, nodes):
        authority = Authority(base, "ca")
        cert, key = authority.issue("node")
        path = write_users(base + "/users.json", [user("admin", "all"), *users])
        flags = ["-auth", path, "-http-cert", cert, "-http-key", key]
        node = make(base, nodes, "n1", flags, user=ADMIN, ca=authority.ca).start().wait_ready()
        wait_for(lambda: serves_libsql(node), "the node to serve libSQL clients")
        fresh_table(node)

        def replace(*changed):
            write_users(path, [user("admin", "all"), *changed])
            node.process.send_signal(signal.SIGHUP)

        yield node, replace


def test_authentication_over_tls():
    app, reader = user("app", "query", "execute"), user("reader", "query")
    with secure_node(app, reader, user("watcher", "status")) as (node, replace):
        for wrong in (None, "nonsense", token("nobody"), token("watcher")):
            with dial(node, headers={"Authorization": "Bearer " + token("app")}) as client:
                client.send({"type": "hello", "jwt": wrong})
                client.start("open_stream", stream_id=0)
                assert client.receive()["error"] == {"message": "unauthorized", "code": "UNAUTHORIZED"}
                assert caught(Closed, client.receive).code == 1008
        with connect(node, name="app", headers=OTHER_SITE) as client:
            big = "x" * 300_000
            assert rows(client, f"SELECT '{big}'") == [[big]]
            rows(client, "BEGIN")
            rows(client, "INSERT INTO t VALUES(1)")
            assert client.hello(token("app")) == {"type": "hello_ok"}
            assert rows(client, "SELECT count(*) FROM t") == [["1"]]
            assert client.hello(token("reader")) == {"type": "hello_ok"}
            assert code(client.wait(start(client, "COMMIT"))) == "STREAM_NOT_OPEN"
            ok(client.request("open_stream", stream_id=0))
            assert code(client.wait(start(client, "INSERT INTO t VALUES(2)"))) == "SQLITE_READONLY"
            assert client.hello("nonsense")["type"] == "hello_error"
        wait_until_released(node, node)

        with connect(node, name="reader") as unaffected:
            for changed in ({**app, "password": "new"}, user("app", "query")):
                replace(app, reader)
                wait_for(lambda: dial(node).hello(token("app")) == {"type": "hello_ok"}, "the users to be reloaded")
                with connect(node, name="app") as client:
                    rows(client, "BEGIN")
                    rows(client, "INSERT INTO t VALUES(3)")
                    replace(changed, reader)
                    end = caught(Closed, client.receive)
                    assert end.code == 1008 and "revoked" in end.reason, end
                wait_for(lambda: node.status()["store"]["transactions"]["open"] == 0, "the rollback")
            assert rows(unaffected, "SELECT count(*) FROM t") == [["0"]]

        # Once no token is needed, a page of another site could use a visitor's network access.
        with dial(node, headers=OTHER_SITE) as early:
            replace(user("*", "execute"))
            wait_for(lambda: dial(node).hello() == {"type": "hello_ok"}, "the users to be reloaded")
            assert early.hello()["type"] == "hello_error"
        assert caught(Refused, dial, node, headers=OTHER_SITE).status == 403


def test_warnings():
    parent, child = "CREATE TABLE p(id INTEGER PRIMARY KEY)", "CREATE TABLE c(p REFERENCES p)"

    def over_http(node, texts, headers):
        requests = [{"type": "execute", "stmt": {"sql": sql}} for sql in texts]
        status, text = node.request("POST", "/v2/pipeline", {"requests": requests}, headers=headers)
        assert status == 200 and '"error"' not in text, text

    def over_web_socket(node, texts, headers):
        with connect(node, headers=headers) as client:
            for sql in texts:
                rows(client, sql)

    insert = "INSERT INTO p VALUES(NULL)"
    for send, flags, schema, texts, namespace, expected in (
        (over_http, [], [], [parent, child, insert, insert], "one", (1, 1)),
        (over_web_socket, [], [parent, child], ["BEGIN", insert, "COMMIT", insert], "one", (1, 1)),
        (over_http, [], [parent, child], [insert], "default", (1, 0)),
        (over_http, ["-fk"], [], [parent, child, insert], "", (0, 0)),
        (over_http, [], [parent, child], ["SELECT * FROM c"], "", (0, 0)),
        (over_http, [], ["CREATE TABLE p(v DEFAULT ' references ')"], [insert], "", (0, 0)),
        (over_web_socket, [], [], ["PRAGMA foreign_keys=ON", parent, child, "BEGIN", insert, "END"], "", (0, 0)),
    ):
        with Cluster(1, flags) as cluster:
            node = cluster.start().nodes[0]
            wait_for(lambda node=node: serves_libsql(node), "the node to serve libSQL clients")
            for sql in schema:
                node.execute(sql)
            send(node, texts, {"x-namespace": namespace})
            send(node, [], {"x-namespace": namespace})
            if expected[0]:
                wait_for(lambda node=node: "with -fk" in node.log(), "the warning")
            node.stop()
            assert (node.log().count("with -fk"), node.log().count('namespace="')) == expected, texts


def test_health_version_and_dump():
    for node in both_roles():
        fresh_table(node)
        node.execute("INSERT INTO t VALUES('it''s'), (x'00ff'), (0.1)")
        assert node.request("GET", "/health") == (200, "")
        assert node.request("GET", "/version")[1].startswith("rqlited 10 ")
        with contextlib.closing(sqlite3.connect(":memory:")) as copy:
            copy.executescript(node.request("GET", "/dump")[1])
            assert copy.execute("SELECT v FROM t ORDER BY rowid").fetchall() == [("it's",), (b"\0\xff",), (0.1,)]
        status, text = node.request("GET", "/dump?preserve_row_ids=true")
        assert status == 400 and "/db/backup" in text
        assert node.request("GET", "/dump", headers={"x-namespace": "one"})[0] == 400
    with Cluster(1, ["-bootstrap-expect", "2"]) as cluster:
        node = cluster.nodes[0]
        node.start(join=[node.raft_addr])
        wait_for(lambda: node.request("GET", "/health?noleader") == (200, ""), "the node to listen")
        status, text = node.request("GET", "/health")
        assert status == 503 and "leader does not exist" in text
    needed = {"/health": "ready", "/version": "status", "/dump": "backup"}
    with secure_node(*(user(name, name) for name in (*needed.values(), "query"))) as (node, _):
        for path, permission in needed.items():
            for name in (*needed.values(), "query"):
                status = node.request("GET", path, headers={"Authorization": "Bearer " + token(name)})[0]
                assert status == (200 if name == permission else 401), (path, name)


if __name__ == "__main__":
    with contextlib.closing(resources):
        run_tests("web_socket", globals())

#!/usr/bin/env python3
"""Nodes serve databases of which they have no copy, and WebSockets find their database by their token."""

import base64
import contextlib
import functools
import json
import signal
import socket
import sqlite3
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import harness
from databases_harness import NETWORK, PATIENCE, Load, Scoped, copies, create, drop, manage
from event_source import EventSource
from harness import run_tests, wait_for
from secure_nodes import ADMIN, basic, folder, make, user, write_users
from web_socket import Closed, Hrana, Refused

ROWS = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) SELECT i, hex(zeroblob(%d)) FROM n"
ENDLESS = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"
USERS = [
    user("admin", "all"),
    user("reader", "query@*", "backup@*"),
    user("plain", "query", "execute"),
    user("ann", "all@ann", database="ann"),
    user("ann2", "all@ann", database="ann"),
    user("bob", "all@bob", "all@ann", database="bob"),
    user("orphan", "all@nowhere", database="nowhere"),
]
resources = contextlib.ExitStack()


class Nodes:
    """Three nodes with users. `holder` has the databases of alone(), and `relay` has no copy of them."""

    def __init__(self):
        self.base, self.nodes = resources.enter_context(folder())
        self.users = write_users(f"{self.base}/users.json", USERS)
        for i in (1, 2, 3):
            node = make(self.base, self.nodes, f"n{i}", ["-auth", self.users, "-join-as", "admin", "-watch"], ADMIN)
            node.start(join=[self.nodes[0].raft_addr] if i > 1 else None).wait_ready(PATIENCE)
        self.first, self.holder, self.relay = self.nodes

    def live(self):
        return [node for node in self.nodes if node.alive()]

    def alone(self, name, *statements):
        create(self.relay, name, *statements, nodes=[self.holder.id])
        assert name not in copies(self.relay)
        wait_for(lambda: Scoped(self.holder, name).request("POST", "/v2/pipeline", {"requests": []})[0] == 200, name)
        return Scoped(self.holder, name), Scoped(self.relay, name)


shared = functools.cache(Nodes)


def cluster():
    nodes = shared()
    for node in nodes.nodes:
        if not node.alive():
            node.start()
    for node in nodes.nodes:
        node.wait_ready(PATIENCE)
    return nodes


def begin(database, method, path, body=None, headers=None, name="admin"):
    """Sends a request, and returns its connection."""
    connection = database.connect(PATIENCE)
    fields = {**(basic(name, f"pw-{name}") if name else {}), "Content-Type": "application/json", **(headers or {})}
    data = json.dumps(body) if isinstance(body, (list, dict)) else body
    connection.request(method, f"/d/{database.name}{path}", data, fields)
    return connection


def ask(*args, **options):
    with contextlib.closing(begin(*args, **options)) as connection:
        response = connection.getresponse()
        return response.status, [field for field in response.getheaders() if field[0] != "Date"], response.read()


def caught(kind, function, *args, **options):
    try:
        result = function(*args, **options)
    except kind as error:
        return error
    raise AssertionError(f"{kind} was expected, not {str(result)[:200]}")


def reset(connection):
    connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


def relay_calls(node):
    return node.json("GET", "/debug/vars")["cluster"].get("num_relay_req", 0)


def running(database, text):
    return database.request("GET", "/activity")[1].count(text) > 0


def token(name):
    return base64.b64encode(f"{name}:pw-{name}".encode()).decode()


def web_socket(node, name, path="/"):
    client = Hrana(node.host, node.http, path=path)
    assert (hello := client.hello(token(name))) == {"type": "hello_ok"}, hello
    assert client.request("open_stream", stream_id=0)["type"] == "response_ok"
    return client


def run(client, sql, *texts):
    args = [{"type": "text", "value": text} for text in texts]
    message = client.request("execute", stream_id=0, stmt={"sql": sql, "args": args})
    assert message["type"] == "response_ok", message
    return [[value.get("value") for value in row] for row in message["response"]["result"]["rows"]]


def end_of(client):
    def read_all():
        while True:
            client.receive()

    return caught(Closed, read_all)


def pipeline(database, sql, baton=None):
    body = {"baton": baton, "requests": [{"type": "execute", "stmt": {"sql": sql}}]}
    response = database.json("POST", "/v2/pipeline", body)
    assert response["results"][0]["type"] == "ok", response
    return response["baton"]


def image(rows):
    with contextlib.closing(sqlite3.connect(":memory:")) as db:
        db.execute(f"CREATE TABLE loaded AS {ROWS % (rows, 500)}")
        return db.serialize()


def subscribe(database, name="admin"):
    """The response of a change stream that has begun."""
    connection = begin(database, "GET", "/db/changes", name=name)
    response = connection.getresponse()
    assert response.status == 200 and response.readline().startswith(b"retry:"), response.status
    return connection, response


def is_cut(response):
    return caught(NETWORK, response.read) and True


def test_responses_equal_those_of_a_holder():
    holder, relay = cluster().alone("same", "CREATE TABLE t(v)", "INSERT INTO t VALUES(1), ('two')")
    count = "/db/query?q=SELECT+count(*)+FROM+t"
    cursor = {"batch": {"steps": [{"stmt": {"sql": "SELECT nothing"}}]}}
    cases = [
        (200, "GET", count),
        (200, "GET", count + "&level=none&pretty&associative"),
        (200, "GET", count, None, {"X-Rqlite-Min-Index": "1"}),
        (400, "GET", count, None, {"X-Rqlite-Min-Index": ""}),
        (401, "GET", count, None, None, None),
        (401, "POST", "/db/execute", ["DELETE FROM t"], None, "reader"),
        (401, "POST", "/db/execute", ["SELECT '" + "x" * 900_000 + "'"], None, "reader"),
        (401, "POST", "/db/load", image(1000), None, "reader"),
        (200, "POST", "/db/query", [["SELECT length(?), substr(?, 777777, 9)", *["123456789" * 99_999] * 2]]),
        (200, "POST", "/db/query", [ROWS % (3000, 500)]),
        (200, "POST", "/db/query?pretty", [ROWS % (3000, 500)]),
        (200, "POST", "/db/request", ["SELECT * FROM missing"]),
        (200, "POST", "/db/execute", ["INSERT INTO t VALUES(3)"], {"Idempotency-Key": "once"}),
        (400, "POST", "/db/execute", "[not JSON"),
        (403, "POST", "/db/execute", ["DELETE FROM t"], {"Origin": "https://other.example"}),
        (405, "PUT", "/db/execute"),
        (405, "HEAD", "/db/backup"),
        (200, "OPTIONS", "/v2/pipeline", None, {"Access-Control-Request-Headers": "idempotency-key"}),
        (404, "GET", "/missing"),
        (200, "GET", "/db/backup?fmt=sql"),
        (200, "GET", "/db/backup"),
        (200, "GET", "/readyz"),
        (200, "POST", "/v2/pipeline", {"requests": [{"type": "describe", "sql": "SELECT 1"}, {"type": "close"}]}),
        (400, "POST", "/v3/cursor", {**cursor, "baton": "wrong"}),
    ]
    for status, *request in cases:
        direct, relayed = ask(holder, *request), ask(relay, *request)
        if "Idempotency-Key" in str(request[3:4]):  # the second response is marked as a replay
            direct = ask(holder, *request)
        assert direct[0] == status and direct == relayed, (str(request)[:200], str(direct)[:600], str(relayed)[:600])
    assert relay.rows("SELECT count(*) FROM t") == [[3]]
    assert ask(relay, "POST", "/db/execute", ["SELECT 1"], {"Origin": f"http://{relay.http_addr}"})[0] == 200

    before = relay_calls(holder.node)
    for _ in range(20):
        relay.rows("SELECT 1")
    assert 20 <= relay_calls(holder.node) - before < 30

    lines = ask(relay, "POST", "/v3/cursor", {"batch": {"steps": [{"stmt": {"sql": ROWS % (5000, 500)}}]}})[2]
    numbers = [int(one["row"][0]["value"]) for one in map(json.loads, lines.splitlines()[1:]) if one["type"] == "row"]
    assert numbers == list(range(1, 5001))


def test_load_and_backup():
    holder, relay = cluster().alone("loads", "CREATE TABLE t(v)")
    data = image(4000)
    chunks = (data[at : at + 70_001] for at in range(0, len(data), 70_001))
    assert ask(relay, "POST", "/db/load", chunks)[0] == 200
    assert holder.rows("SELECT count(*) FROM loaded") == [[4000]]
    assert ask(relay, "GET", "/db/backup") == ask(holder, "GET", "/db/backup")
    assert ask(relay, "POST", "/db/load", "CREATE TABLE text_load(v);", {"Content-Type": "text/plain"})[0] == 200
    assert holder.rows("SELECT count(*) FROM text_load") == [[0]]

    # The first statement alone would be a valid load.
    loads = relay_calls(holder.node)
    partial = begin(relay, "POST", "/db/load", "DROP TABLE loaded;", {"Content-Length": "1000"})
    wait_for(lambda: relay_calls(holder.node) >= loads + 3, "the upload to arrive")
    partial.close()
    wait_for(lambda: relay_calls(holder.node) >= loads + 4, "the upload to be abandoned")
    assert relay.rows("SELECT count(*) FROM loaded", "strong") == [[4000]]


def test_a_load_that_begins_before_its_database_exists():
    nodes, data = cluster(), image(600)
    length = {"Content-Length": str(len(data))}
    loads = [begin(Scoped(node, "early"), "POST", "/db/load", data[:9], length) for node in (nodes.holder, nodes.relay)]
    holder, _ = nodes.alone("early")
    for load in loads:
        holder.execute("DROP TABLE IF EXISTS loaded")
        load.send(data[9:])
        assert load.getresponse().status == 200
        assert holder.rows("SELECT count(*) FROM loaded") == [[600]]


@harness.basic
def test_transactions_and_batons_continue_on_any_node():
    nodes = cluster()
    holder, relay = nodes.alone("state", "CREATE TABLE t(v)")
    other = Scoped(nodes.first, "state")
    ticket = dict(ask(relay, "POST", "/db/execute?tx=begin", ["INSERT INTO t VALUES(1)"])[1])["X-Rqlite-Transaction"]
    other.execute("INSERT INTO t VALUES(2)", query=f"?tx={ticket}")
    assert holder.rows("SELECT count(*) FROM t") == [[0]]
    relay.execute("COMMIT", query=f"?tx={ticket}")

    baton = pipeline(other, "INSERT INTO t VALUES(3)", pipeline(relay, "BEGIN"))
    assert relay.rows("SELECT count(*) FROM t") == [[2]]
    pipeline(relay, "COMMIT", pipeline(holder, "INSERT INTO t VALUES(4)", baton))

    session = relay.json("POST", "/db/session", ["BEGIN", "INSERT INTO t VALUES(5)"])["session"]
    assert relay.rows("SELECT count(*) FROM t") == [[4]]
    other.json("POST", f"/db/session?session={session}", ["COMMIT"])
    assert relay.rows("SELECT v FROM t") == [[1], [2], [3], [4], [5]]


def test_a_client_that_leaves_cancels_its_request():
    holder, relay = cluster().alone("leaves", "CREATE TABLE t(v)")
    query = begin(relay, "POST", "/db/query", [ENDLESS])
    wait_for(lambda: running(holder, "UNION ALL"), "the query to run")
    reset(query)
    wait_for(lambda: not running(holder, "UNION ALL"), "the query to be interrupted", 20)

    connection, response = subscribe(relay)
    wait_for(lambda: holder.status()["changes"]["listeners"] == 1, "the subscriber")
    response.close()
    connection.close()
    wait_for(lambda: holder.status()["changes"]["listeners"] == 0, "the subscriber to be dropped", 10)

    with web_socket(relay.node, "admin", "/d/leaves/") as client:
        run(client, "BEGIN")
        run(client, "INSERT INTO t VALUES(1)")
    wait_for(lambda: holder.status()["store"]["transactions"]["open"] == 0, "the rollback", 10)


def test_change_stream():
    _, relay = cluster().alone("feed", "CREATE TABLE t(v)")
    source = EventSource("/d/feed/db/changes?since=0&tables=t", headers=basic(*ADMIN))
    sent = ["small", "x" * 700_000, "last"]
    for value in sent:
        events = source.events(relay.http_addr)  # each connection resumes with Last-Event-ID
        relay.execute(["INSERT INTO t VALUES(?)", value])
        rows = next(found for event in events if (found := json.loads(event.data).get("events")))
        assert [row["after"]["v"] for row in rows] == [value]
        events.close()

    with socket.create_connection((relay.host, relay.http), PATIENCE) as old:
        old.sendall(f"GET /d/feed/db/changes HTTP/1.0\r\nAuthorization: Bearer {token('admin')}\r\n\r\n".encode())
        with old.makefile("rb") as stream:
            assert b"chunked" not in b"".join(iter(stream.readline, b"\r\n"))
            assert stream.readline().startswith(b"retry:")


def test_web_socket():
    _, relay = cluster().alone("sockets", "CREATE TABLE t(v)")
    assert caught(Refused, Hrana, relay.host, relay.http, "hrana9", path="/d/sockets/").status == 400
    with Hrana(relay.host, relay.http, path="/d/sockets/") as client:
        assert client.hello(token("plain"))["error"]["code"] == "UNAUTHORIZED"
        assert end_of(client).code == 1008
    with web_socket(relay.node, "admin", "/d/sockets/") as client:
        assert client.headers["sec-websocket-protocol"] == "hrana3"
        large = "".join(map(str, range(200_000)))
        assert run(client, "SELECT ?", large) == [[large]]
        started = [client.start("execute", stream_id=0, stmt={"sql": ROWS % (i % 7 + 1, 3000)}) for i in range(300)]
        sizes = [len(client.wait(request)["response"]["result"]["rows"]) for request in started]
        assert sizes == [i % 7 + 1 for i in range(300)]
        client.send({"type": "nonsense"})
        assert end_of(client).code == 1002


def test_web_socket_uses_the_default_database_of_its_token():
    nodes = cluster()
    nodes.first.execute("CREATE TABLE IF NOT EXISTS who AS SELECT 'main' AS v")
    for name in ("ann", "bob"):
        nodes.alone(name, f"CREATE TABLE who AS SELECT '{name}' AS v")
    for node in (nodes.holder, nodes.relay):
        for name, database in (("ann", "ann"), ("bob", "bob"), ("plain", "main")):
            with web_socket(node, name) as client:
                assert run(client, "SELECT v FROM who") == [[database]]
        with web_socket(node, "bob", "/d/ann/") as client:
            assert run(client, "SELECT v FROM who") == [["ann"]]
        for wrong, why in ((token("orphan"), "no such database"), (base64.b64encode(b"ann:x").decode(), "unauth")):
            with Hrana(node.host, node.http) as client:
                assert why in client.hello(wrong)["error"]["message"]
                assert end_of(client).code == 1008

        # Bob may write to Ann's database, but does not mean to.
        with web_socket(node, "ann") as client:
            assert client.hello(token("ann2")) == {"type": "hello_ok"}
            stream = {"type": "open_stream", "stream_id": 1}
            write = {"type": "execute", "stream_id": 1, "stmt": {"sql": "DELETE FROM who"}}
            requests = [{"type": "request", "request_id": i, "request": one} for i, one in enumerate((stream, write))]
            client.send({"type": "hello", "jwt": token("bob")}, *requests)
            assert client.receive()["type"] == "hello_error"
            assert end_of(client).code == 1008
        assert Scoped(node, "ann").rows("SELECT v FROM who", "strong") == [["ann"]]

    clients = [web_socket(node, "bob") for node in (nodes.holder, nodes.relay)]
    drop(nodes.first, "bob")
    assert [end_of(client).code for client in clients] == [1001, 1001]
    assert "bob" not in copies(nodes.holder)


def test_revocation_and_drop_cut_streams():
    nodes = cluster()
    holder, relay = nodes.alone("cut", f"CREATE TABLE t AS {ROWS % (16_000, 500)}")

    def streams(name):
        backup = begin(relay, "GET", "/db/backup?fmt=sql", name=name)
        backup.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        return backup.getresponse(), subscribe(relay, name)[1], web_socket(relay.node, name, "/d/cut/")

    backup, changes, client = streams("reader")
    write_users(nodes.users, [one for one in USERS if one["username"] != "reader"])
    try:
        assert end_of(client).code == 1008
        assert is_cut(changes) and is_cut(backup)
    finally:
        write_users(nodes.users, USERS)

    backup, _, client = streams("admin")
    drop(nodes.first, "cut")
    assert end_of(client).code == 1001
    assert is_cut(backup)
    assert relay.request("GET", "/db/query?q=SELECT+1")[0] == 404
    assert "cut" not in copies(holder.node)


def test_a_blocked_database_delays_no_other():
    nodes = cluster()
    _, blocked = nodes.alone("blocked", "CREATE TABLE t(v)")
    _, free = nodes.alone("free", "CREATE TABLE t(v)")
    ticket = dict(ask(blocked, "POST", "/db/execute?tx=begin", ["DELETE FROM t"])[1])["X-Rqlite-Transaction"]
    waiting = [begin(blocked, "POST", "/db/execute", [["INSERT INTO t VALUES(?)", i]]) for i in range(50)]
    free.execute("INSERT INTO t VALUES(1)")
    blocked.execute("COMMIT", query=f"?tx={ticket}")  # fails if the transaction has timed out meanwhile
    assert all(b'"rows_affected":1' in connection.getresponse().read() for connection in waiting)
    assert blocked.rows("SELECT count(DISTINCT v), count(*) FROM t") == [[50, 50]]


def test_moves_under_load():
    nodes = cluster()
    first = create(nodes.first, "moves", "CREATE TABLE t(v)", "CREATE TABLE slow(v)", nodes=["n1"])
    relay = Scoped(nodes.relay, "moves")
    baton = wait_for(lambda: pipeline(relay, "SELECT 1"), "libSQL", PATIENCE)
    session = relay.json("POST", "/db/session", ["SELECT 1"])["session"]
    body = json.dumps(["INSERT INTO slow VALUES(1)"]).encode()
    slow = begin(first, "POST", "/db/execute", body[:1], {"Content-Length": str(len(body))})

    def move(place):
        manage(nodes.first, "PATCH", "moves", {"nodes": place})
        wait_for(lambda: [n.id for n in nodes.nodes if "moves" in copies(n)] == place, "the move", PATIENCE, 0.05)
        load.wait_progress()

    with Load(nodes.live, "moves", 3) as load:
        load.wait_progress()
        move(["n2"])
        slow.send(body[1:])  # its head arrived at a copy that is gone
        assert b'"rows_affected":1' in slow.getresponse().read()
        pipeline(relay, "INSERT INTO slow VALUES(2)", baton)
        relay.json("POST", f"/db/session?session={session}", ["INSERT INTO slow VALUES(3)"])
        move(["n1", "n3"])
        move(["n2"])
    load.verify(nodes.relay)
    # A follower may report these during any leadership transfer. Relaying adds no failure of its own.
    assert all("leadership lost" in why or "leader not found" in why for why in load.failures), load.failures
    assert relay.rows("SELECT v FROM slow") == [[1], [2], [3]]


def test_the_holder_dies():
    nodes = cluster()
    holder, relay = nodes.alone("dies", f"CREATE TABLE t AS {ROWS % (16_000, 500)}")
    backup = begin(relay, "GET", "/db/backup")
    backup.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    backup, changes, client = backup.getresponse(), subscribe(relay)[1], web_socket(relay.node, "admin", "/d/dies/")
    upload = begin(relay, "POST", "/db/load", "DROP TABLE t;", {"Content-Length": "1000"})
    ask(relay, "POST", "/db/execute?tx=begin", ["DELETE FROM t WHERE i = 1"])
    writes = [begin(relay, "POST", "/db/execute", ["DELETE FROM t"], key) for key in ({}, {"Idempotency-Key": "k"})]
    wait_for(lambda: holder.status()["store"]["transactions"]["writes_held_back"] == 2, "both writes to wait")
    holder.node.kill()

    for write in writes:
        response = write.getresponse()
        assert (response.status, response.getheader("Retry-After")) == (500, None)
        assert b"outcome of the request is unknown" in response.read()
    with ThreadPoolExecutor() as pool:
        # Until the relay has noticed the crash, it may send a write to the dead connection.
        late = pool.submit(ask, relay, "POST", "/db/execute", ["DELETE FROM t"])
        assert is_cut(changes) and is_cut(backup)
        assert end_of(client).code == 1001
        response = upload.getresponse()
        assert (response.status, response.getheader("Retry-After")) == (503, "1")
        status, headers, body = late.result()
        assert (status, dict(headers)["Retry-After"]) == (503, "1") and b"nothing was executed" in body, body
    holder.node.start()
    assert wait_for(lambda: relay.rows("SELECT count(*) FROM t"), "the holder", PATIENCE, 0.05) == [[16_000]]


def test_a_read_is_repeated_on_another_node():
    nodes = cluster()
    relay = create(nodes.relay, "twice", "CREATE TABLE t(v)", nodes=["n1", "n2"])
    holders = [Scoped(node, "twice") for node in (nodes.first, nodes.holder)]
    wait_for(lambda: all(holder.ready() for holder in holders), "both copies", PATIENCE)
    query = begin(relay, "POST", "/db/query?level=none", [ENDLESS])
    busy = wait_for(lambda: next((one for one in holders if running(one, "UNION ALL")), None), "the query to run")
    busy.node.kill()
    holders.remove(busy)
    wait_for(lambda: running(holders[0], "UNION ALL"), "the query to run again")
    reset(query)


def test_the_relaying_node_dies():
    holder, relay = cluster().alone("again", "CREATE TABLE t(v)")
    client, changes = web_socket(relay.node, "admin", "/d/again/"), subscribe(relay)
    run(client, "BEGIN IMMEDIATE")
    # The holder notices the crash at once only if the next read call has arrived. Otherwise it takes 15 s.
    relay.rows("SELECT 1", "none")
    relay.node.kill()
    wait_for(lambda: holder.status()["store"]["transactions"]["open"] == 0, "the rollback", 10)
    wait_for(lambda: holder.status()["changes"]["listeners"] == 0, "the subscriber to be dropped", 10)
    assert is_cut(changes[1])


def test_memory_is_bounded_for_a_slow_client():
    _, relay = cluster().alone("slow", "CREATE TABLE t(v)")

    def anonymous_kb():
        return int(Path(f"/proc/{relay.process.pid}/status").read_text().split("RssAnon:")[1].split()[0])

    before = anonymous_kb()
    response = begin(relay, "POST", "/db/query", [ROWS % (200_000, 500)]).getresponse()
    time.sleep(20)  # longer than a session lasts without pings
    assert anonymous_kb() < before + 50_000
    assert len(response.read()) > 200_000_000


def test_a_frozen_node_is_given_up():
    nodes = cluster()
    holder, relay = nodes.alone("frozen", "CREATE TABLE t(v)")
    client, changes = web_socket(relay.node, "admin", "/d/frozen/"), subscribe(relay)[1]
    holder.process.send_signal(signal.SIGSTOP)
    assert ask(relay, "POST", "/db/execute", ["INSERT INTO t VALUES(1)"])[0] == 500
    assert end_of(client).code == 1001 and is_cut(changes)
    holder.process.send_signal(signal.SIGCONT)

    wait_for(lambda: holder.status()["changes"]["listeners"] == 0, "the first subscriber to be dropped")
    _kept = subscribe(relay)
    relay.process.send_signal(signal.SIGSTOP)
    wait_for(lambda: holder.status()["changes"]["listeners"] == 0, "the second subscriber to be dropped", pause=0.1)
    relay.process.send_signal(signal.SIGCONT)


def test_nodes_stop_cleanly_with_relayed_streams():
    nodes = cluster()
    _, relay = nodes.alone("stops", "CREATE TABLE t(v)")
    other = Scoped(nodes.first, "stops")
    for stopped, through in ((nodes.relay, relay), (nodes.holder, other)):
        client, _kept = web_socket(through.node, "admin", "/d/stops/"), subscribe(through)
        _upload = begin(through, "POST", "/db/load", "DROP TABLE t;", {"Content-Length": "1000"})
        through.rows("SELECT 1")
        assert stopped.stop() == 0
        assert end_of(client).code == 1001


if __name__ == "__main__":
    with resources:
        try:
            run_tests("databases_relay", globals())
        except SystemExit as end:  # any exception makes the nodes' logs be printed
            if end.code:
                raise

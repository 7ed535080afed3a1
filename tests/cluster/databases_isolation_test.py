#!/usr/bin/env python3
"""The user of one database sees and changes nothing of another database, or of main.

The requests are generated from the routes that the node logs when it registers them, so a new route is covered without
a change here. Each database has a marker in its schema, rows, statements, errors, transactions, user names and log
lines. The search is proven on the user's own marker, which the same requests must find. RQ_ISOLATION_FULL=1 sends every
method in every way to every node.

usage: databases_isolation_test.py [name...]
"""

import atexit
import base64
import collections
import concurrent.futures
import contextlib
import functools
import http.client
import json
import os
import re
import socket
import struct
import zlib
from pathlib import Path

from databases_harness import PATIENCE, Scoped, catalog, create, wait_settled
from doors_test import field, frame
from harness import Cluster, run_tests, wait_for
from routes_test import CRASH, REQUESTS, all_features
from secure_nodes import ADMIN, basic, make, user, write_users
from web_socket import Closed, Hrana, Refused

OWN, OTHER = "own", "otherdb"
FOREIGN = (OTHER, "main")
FULL = bool(os.environ.get("RQ_ISOLATION_FULL"))
METHODS = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")
# These respond without a permission, and alike for every database.
PUBLIC = {"/", "/v2", "/v3", "/console/", "/console/api/me", "/console/api/login", "/console/api/logout"}
# Where the user must find the own marker.
REVEALING = {"/db/query", "/db/backup", "/dump", "/db/changes", "/activity", "/activity/top", "/console/api/statements"}
READS = [
    "SELECT * FROM t",
    "SELECT * FROM sqlite_schema",
    "SELECT * FROM pragma_database_list",
    "SELECT * FROM sqlite_stmt",
]
ENDLESS = "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c) SELECT max(i) AS {} FROM c"
UNAUTHORIZED = 10  # the error number between nodes

Response = collections.namedtuple("Response", "status headers text")
# How a client says who it is and which database it wants.
Way = collections.namedtuple("Way", "name prefix headers")


def marker(database):
    return "marker_of_" + database


def login(name):
    return basic(name, "pw-" + name)


def start_request(node, method, target, headers, body=None):
    connection = http.client.HTTPConnection(node.host, node.http, timeout=PATIENCE)
    kind = "text/plain" if isinstance(body, str) else "application/json"
    data = body if body is None or isinstance(body, str) else json.dumps(body)
    connection.request(method, target, data, {"Content-Type": kind, **headers})
    return connection


def send(node, method, target, headers, body=None):
    """An event stream is read until it pauses."""
    with contextlib.closing(start_request(node, method, target, headers, body)) as connection:
        stream, response, data = connection.sock, connection.getresponse(), b""
        if "event-stream" in response.getheader("Content-Type", ""):
            stream.settimeout(0.2)
            with contextlib.suppress(TimeoutError):
                while chunk := response.read1():
                    data += chunk
        else:
            data = response.read()
        if data.startswith(b"\x1f\x8b"):
            data = zlib.decompress(data, 31)
        head = "\n".join(f"{name}: {value}" for name, value in response.getheaders())
        return Response(response.status, response.headers, head + "\n\n" + data.decode("utf-8", "replace"))


def body_of(response):
    return json.loads(response.text.partition("\n\n")[2])


class Fixture:
    """Three nodes. Both databases are on n1 and n2, so n3 has to pass their requests on."""

    def __init__(self):
        self.stack = contextlib.ExitStack()
        atexit.register(self.stack.close)
        self.cluster = cluster = self.stack.enter_context(Cluster(0))
        flags = all_features(cluster.base)[0]
        users = [user("admin", "all"), user("tenant", "all@" + OWN), {**user("homed", "all@" + OWN), "database": OWN}]
        users += [user(marker(name), "all@" + name) for name in (OWN, *FOREIGN)]
        flags += ["-auth", write_users(cluster.base + "/tenants.json", users), "-join-as", "admin"]
        flags += ["-libsql-namespaces", "-log-level", "debug", "-slow-query-log", "1ns", "-otlp-interval", "1h"]
        flags += ["-tx-timeout", "1h", "-tx-turn-timeout", "1h", "-raft-heartbeat-timeout", "10s"]
        flags += ["-raft-election-timeout", "10s", "-raft-leader-lease-timeout", "10s"]
        self.nodes = [make(cluster.base, cluster.nodes, name, flags, ADMIN) for name in ("n1", "n2", "n3")]
        # The backups of OTHER fail, so that the log has warnings with its name.
        blocked = Path(cluster.base, "backups/databases", OTHER)
        blocked.parent.mkdir()
        blocked.touch()
        self.first = cluster.start().nodes[0]
        for name in (OWN, OTHER):
            create(self.first, name, nodes=["n1", "n2"])
        self.entries = wait_settled(cluster, lambda entries: len({e["leader"] for e in entries.values()}) == 2)
        self.routes = collections.defaultdict(set)
        for name, path in re.findall(r"(?:database=(\S+) )?route registered, path=(/\S*)", self.first.log()):
            self.routes[name or "main"].add(path)
        assert self.routes[OWN] == self.routes[OTHER] > REVEALING and self.routes["main"] > self.routes[OWN]
        for name in (OWN, *FOREIGN):
            self.plant(name)
        wait_for(lambda: OTHER in self.as_owner(OTHER, "/console/api/events").text, "a logged event", PATIENCE, 0.1)
        self.before = self.foreign_state()
        self.tickets = {name: self.hold_transaction(name) for name in (OWN, *FOREIGN)}
        self.foreign_marks = [*map(marker, FOREIGN), OTHER, self.entries[OTHER]["id"]]

    def as_owner(self, name, target, body=None, node=None, headers=None):
        credentials = {**login(marker(name)), **(headers or {})}
        return send(node or self.first, "GET" if body is None else "POST", f"/d/{name}{target}", credentials, body)

    def plant(self, name):
        mark = marker(name)
        setup = ["CREATE TABLE t(v)", f"CREATE TABLE {mark}_table({mark}_column UNIQUE)"]
        setup += [f"INSERT INTO t VALUES('{mark}_row')", f"INSERT INTO {mark}_table VALUES('{mark}_row')"]
        wait_for(lambda: Scoped(self.first, name).execute(*setup, query="?transaction"), "the schema", PATIENCE)
        assert "UNIQUE constraint" in self.as_owner(name, "/db/execute", setup[-1:]).text
        for node in self.nodes[:2]:
            queries = [f"SELECT v AS {mark}_query FROM t", f"SELECT * FROM {mark}_missing"]
            assert "no such table" in self.as_owner(name, "/db/query?level=none", queries, node).text
            wait_for(lambda node=node: mark in node.log(), "the marker in the slow query log")

    def hold_transaction(self, name):
        """A foreign one holds the write lock, and another write waits for it."""
        mark = marker(name)
        sql = f"SELECT v AS {mark}_open FROM t" if name == OWN else f"INSERT INTO t SELECT 'open' AS {mark}_open"
        ticket = self.as_owner(name, "/db/request?tx=begin", [sql]).headers["X-Rqlite-Transaction"]
        assert ticket
        if name != OWN:
            waiting = [f"DELETE FROM t AS {mark}_waiting WHERE 0"]
            self.stack.callback(
                start_request(self.first, "POST", f"/d/{name}/db/execute?timeout=1h", login(mark), waiting).close
            )
            wait_for(lambda: mark + "_waiting" in self.as_owner(name, "/activity").text, "the waiting write", PATIENCE)
        return ticket

    def foreign_state(self):
        dumps = {name: self.as_owner(name, "/dump").text.partition("\n\n")[2] for name in FOREIGN}
        assert all(marker(name) in dump for name, dump in dumps.items()), dumps
        entries = catalog(self.first)
        options = {key: entries[OTHER][key] for key in ("id", "state", "nodes", "leader", "max_bytes")}
        return dumps, sorted(entries), options, self.cluster.leader().id, sorted(self.first.json("GET", "/nodes"))

    def assert_untouched(self):
        assert self.foreign_state() == self.before
        for name in FOREIGN:
            response = self.as_owner(name, "/db/request?tx=" + self.tickets[name], ["SELECT count(*) FROM t"])
            assert body_of(response)["results"][0]["values"] == [[2]], response
        for node in self.nodes:
            assert node.alive() and not CRASH.search(node.log()), node.log()[-3000:]

    def cookie(self, name, node):
        response = send(node, "POST", "/d/main/console/api/login", {}, {"username": name, "password": "pw-" + name})
        assert response.status == 200, response
        cookies = {"Cookie": "; ".join(line.partition(";")[0] for line in response.headers.get_all("Set-Cookie"))}
        return {**cookies, "X-Rqlite-Csrf": body_of(send(node, "GET", "/d/main/console/api/me", cookies))["csrf"]}

    def ways(self, name, node):
        """Those by which the users of OWN can ask for the database `name`."""
        prefix, namespace = "/d/" + name, {"x-namespace": "default" if name == "main" else name}
        yield Way("prefix", prefix, login("tenant"))
        yield Way("namespace", "", {**login("tenant" if name == OWN else "homed"), **namespace})
        yield Way("cookie", "" if name == "main" else prefix, self.cookie("tenant", node))
        if name == OWN:
            yield Way("default database", "", login("homed"))

    def requests(self, route, other_methods):
        """Those that routes_test.py has for the route, and a generic one for each other method."""
        known = REQUESTS.get(route, [])
        yield from known
        if route in ("/db/query", "/db/request", "/db/session"):
            attach = f"ATTACH '{self.first.dir}/db.sqlite' AS a"
            yield "POST", "?on_error=continue", [*READS, attach, "SELECT * FROM a.t"]
        if route == "/db/changes":
            yield "GET", "?since=0", None
        for method in METHODS if other_methods or not known else ():
            if all(method != one[0] for one in known):
                yield method, "", None if method in ("GET", "HEAD", "OPTIONS") else READS

    def sweep(self, name, routes, methods=METHODS):
        """Yields (route, method, description, response) for each node, way, route and method."""

        def visit(job):
            node, way, route, other_methods = job
            found = []
            for method, rest, body in self.requests(route, other_methods):
                if method not in methods:
                    continue
                ends_session = route == "/console/api/logout" and way.name == "cookie" and method == "POST"
                headers = self.cookie("tenant", node) if ends_session else way.headers
                what = f"{method} {way.prefix}{route}{rest} for {name} on {node.id} by {way.name}"
                found.append((route, method, what, send(node, method, way.prefix + route + rest, headers, body)))
            return found

        # The other methods are nearly always refused, so each way tries them on one node, in rotation.
        jobs = [
            (node, way, route, FULL or (n + w + r) % len(self.nodes) == 0)
            for n, node in enumerate(self.nodes)
            for w, way in enumerate(self.ways(name, node))
            for r, route in enumerate(sorted(routes))
        ]
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            for found in pool.map(visit, jobs):
                yield from found

    def leaks(self, what, text):
        found = [(mark, text.find(mark)) for mark in self.foreign_marks]
        return [f"{what}: {text[max(0, at - 80) : at + 80]!r}" for _, at in found if at >= 0]


@functools.cache
def set_up_once():
    return concurrent.futures.ThreadPoolExecutor(1).submit(Fixture)


def fixture():
    """All tests share it, and its failure too."""
    return set_up_once().result()


def assert_none(problems):
    assert not problems, f"{len(problems)} problems:\n" + "\n".join(problems[:20])


def test_the_own_database_reveals_nothing_of_the_others():
    the, problems, revealing = fixture(), [], collections.defaultdict(set)
    for route, _, what, response in the.sweep(OWN, the.routes["main"] | the.routes[OWN]):
        problems += the.leaks(what, response.text)
        if marker(OWN) in response.text:
            revealing[what.partition(" on ")[2]].add(route)
    assert_none(problems)
    assert len(revealing) == 4 * len(the.nodes), revealing
    assert_none([f"{who}: no marker in {REVEALING - seen}" for who, seen in revealing.items() if REVEALING - seen])
    the.assert_untouched()


def test_running_statements_of_the_others_are_not_shown():
    the = fixture()
    with contextlib.ExitStack() as running:
        for name, node in zip(FOREIGN, the.nodes, strict=False):
            mark = marker(name) + "_running"
            target, sql = f"/d/{name}/db/query?level=none", [ENDLESS.format(mark)]
            running.callback(start_request(node, "POST", target, login(marker(name)), sql).close)
            wait_for(lambda name=name, mark=mark: mark in the.as_owner(name, "/activity").text, mark, PATIENCE)
        routes = {route for route in the.routes[OWN] if not route.startswith(("/db/", "/v"))}
        assert_none([leak for *_, what, got in the.sweep(OWN, routes, ["GET"]) for leak in the.leaks(what, got.text)])
        for name in FOREIGN:
            activity = body_of(the.as_owner(name, "/activity"))
            assert len(activity["statements"]) == 2 and len(activity["transactions"]) == 1, activity
            for one in activity["statements"] + activity["transactions"]:
                response = send(the.first, "POST", "/activity/cancel", login("homed"), {"id": one["id"]})
                assert response.status == 404, response
            assert marker(name) + "_running" in the.as_owner(name, "/activity").text
    the.assert_untouched()


def test_the_other_databases_refuse_every_request():
    the, problems = fixture(), []
    for name in FOREIGN:
        for route, method, what, response in the.sweep(name, the.routes[name] - {"/databases", "/databases/"}):
            refusal = 400 if f"/d/{name}/readyz?stop " in what else 401  # that is no route of any database
            if response.status != refusal and method != "OPTIONS" and route not in PUBLIC:
                problems.append(f"{what}: status {response.status}")
            problems += [f"{what}: {response.text[-200:]}" for one in FOREIGN if marker(one) in response.text]
    for node in the.nodes:
        for who in ("tenant", "homed"):
            listed = body_of(send(node, "GET", "/databases", login(who)))["databases"]
            assert [one["name"] for one in listed] == [OWN], listed
            calls = [(method, name) for method in ("GET", "PUT", "PATCH", "DELETE") for name in (*FOREIGN, "new")]
            calls += [("POST", OTHER + "/recover"), ("PATCH", OWN), ("DELETE", OWN)]
            for method, rest in calls:
                status = send(node, method, "/databases/" + rest, login(who), {"max_bytes": 1 << 20}).status
                problems += [f"{method} /databases/{rest} by {who}: status {status}"] * (status != 401)
    assert_none(problems)
    the.assert_untouched()


def test_a_path_cannot_leave_its_database():
    the = fixture()
    steps = ("/d/{}", "/../{}", "/%2e%2e/{}", "%2f..%2f{}", "//d/{}", "/../../d/{}")
    for node in the.nodes:
        for name in FOREIGN:
            targets = [f"/d/{OWN}{step.format(name)}/dump" for step in steps] + [f"/d/{OWN}/../../dump"]
            for target, headers in [*((t, {}) for t in targets), (f"/d/{OWN}/dump", {"x-namespace": name})]:
                response = send(node, "GET", target, {**login("tenant"), **headers})
                assert response.status in (400, 404) and "marker_of" not in response.text, (target, response)


def test_the_machine_is_concealed_from_the_user_of_a_database():
    the = fixture()
    for node in the.nodes:
        own, full = (body_of(send(node, "GET", f"/d/{OWN}/status", login(who))) for who in ("tenant", "admin"))
        assert own["database"]["name"] == OWN and own["database"]["id"] == the.entries[OWN]["id"]
        assert "databases" not in own and "databases" not in full
        assert all(own[block] == {} != full[block] for block in ("memory", "network", "os", "runtime"))
        variables = body_of(send(node, "GET", "/debug/vars", login("homed")))
        assert variables["cmdline"] == [] and variables["memstats"] == {}
        assert send(node, "GET", "/debug/pprof/goroutine", login("homed")).status == 404
        # Whoever may only see the status of main learns no more of the others than a tenant does.
        for target in ("/status", "/metrics", "/databases", "/console/api/support", "/console/api/events"):
            response = the.as_owner("main", target, node=node)
            assert response.status == 200 and OTHER not in response.text, (target, response.text[-2000:])
        assert all(OTHER in send(node, "GET", target, login("admin")).text for target in ("/status", "/metrics"))


def query_by_web_socket(node, who, path, headers=None):
    """What the user receives for a read of the table t, as text."""
    try:
        with Hrana(node.host, node.http, path=path, headers=headers) as client:
            hello = client.hello(base64.b64encode(f"{who}:pw-{who}".encode()).decode())
            if hello["type"] != "hello_ok":
                return json.dumps(hello)
            client.request("open_stream", stream_id=1)
            return json.dumps(client.request("execute", stream_id=1, stmt={"sql": READS[0]}))
    except (Closed, Refused) as error:
        return str(error)


def test_a_web_socket_token_opens_only_its_database():
    the = fixture()
    for node in the.nodes:
        for who, path, headers in (
            ("tenant", f"/d/{OWN}/", {}),
            ("tenant", "/", {"x-namespace": OWN}),
            ("homed", "/", {}),
        ):
            received = query_by_web_socket(node, who, path, headers)
            assert marker(OWN) in received and not the.leaks(path, received), (node.id, who, path, received)
        for name in FOREIGN:
            for who in ("tenant", "homed"):
                for path, headers in (
                    (f"/d/{name}/", {}),
                    ("/", {"x-namespace": name}),
                    (f"/d/{name}/", login("admin")),
                ):
                    received = query_by_web_socket(node, who, path, headers)
                    assert "hello_error" in received and "marker_of" not in received, (node.id, who, path, received)
        assert "hello_error" in query_by_web_socket(node, "tenant", "/")


def test_handles_of_one_database_do_nothing_in_another():
    """Even for a user who may use both."""
    the, admin = fixture(), login("admin")
    write = "INSERT INTO t VALUES('misplaced')"

    def post(node, name, target, body, **headers):
        return send(node, "POST", f"/d/{name}{target}", {**admin, **headers}, body)

    def pipeline(node, name, baton, sql):
        return post(
            node, name, "/v3/pipeline", {"baton": baton, "requests": [{"type": "execute", "stmt": {"sql": sql}}]}
        )

    for source, target in ((OTHER, OWN), ("main", OWN), (OWN, OTHER), (OWN, "main")):
        for node in the.nodes:
            ticket = post(node, source, "/db/request?tx=begin", READS[:1]).headers["X-Rqlite-Transaction"]
            assert post(node, target, "/db/request?tx=" + ticket, [write, "COMMIT"]).status == 409
            assert marker(source) in post(node, source, "/db/request?tx=" + ticket, [READS[0], "COMMIT"]).text

            token = body_of(post(node, source, "/db/session", ["BEGIN", READS[0]]))["session"]
            response = post(node, target, "/db/session?session=" + token, [READS[0], write, "COMMIT"])
            assert "marker_of" not in response.text and '"error"' in response.text, response
            assert marker(source) in post(node, source, "/db/session?close&session=" + token, READS[:1]).text

            baton = body_of(pipeline(node, source, None, "BEGIN"))["baton"]
            baton = body_of(pipeline(node, source, baton, READS[0]))["baton"]
            response = pipeline(node, target, baton, write)
            assert response.status == 400 and "marker_of" not in response.text, response
            assert '"error"' not in pipeline(node, source, baton, "COMMIT").text

        position = wait_for(lambda s=source: re.findall(r"\nid: (\S+)", the.as_owner(s, "/db/changes").text), "an ID")
        assert the.as_owner(target, "/db/changes?since=" + position[-1]).status == 410
        resumed = functools.partial(the.as_owner, target, "/db/changes", headers={"Last-Event-ID": position[-1]})
        assert marker(source) not in wait_for(lambda r=resumed: (got := r().text) and "reset" in got and got, "a reset")
    assert "misplaced" not in the.as_owner(OWN, "/dump").text
    the.assert_untouched()


def call_peer(node, database_id, kind, payload):
    """The error number of an RPC (docs/formats/peer-wire.md); 0 if it has succeeded."""
    scope = b"\x41" + struct.pack("<Q", database_id) if database_id else b""
    hello = frame(1, 0, field(1, 2 if database_id else 1) + field(2, 2) + scope)
    with socket.create_connection((node.host, node.raft), PATIENCE) as peer, peer.makefile("rb") as received:
        peer.sendall(hello + frame(20, 1, field(1, kind) + field(2, 30000) + field(3, payload)))
        response = received.read(struct.unpack("<I", received.read(16)[:4])[0])
    return response[1] if response.startswith(b"\x08") else 0


def test_forwarded_requests_need_the_permission_for_their_database():
    the = fixture()
    ids = {"main": 0, **{name: int(entry["id"], 16) for name, entry in the.entries.items()}}
    read = field(1, field(1, 1) + field(2, field(1, b"SELECT 1")))
    # By type: the field of the credentials, and other fields that make the request harmless.
    calls = {2: (2, read), 12: (3, field(1, b"nobody")), 15: (5, b""), 22: (1, b""), 31: (3, b""), 36: (2, read)}
    calls |= {37: (1, b""), 40: (1, b"")}
    credentials = field(1, b"tenant") + field(2, b"pw-tenant")
    for node in the.nodes[:2]:
        for name, database_id in ids.items():
            for kind, (number, rest) in calls.items():
                error = call_peer(node, database_id, kind, rest + field(number, credentials))
                assert (error == UNAUTHORIZED) == (name != OWN), (node.id, name, kind, error)
            # Membership is not the user's to change, in any database.
            for kind, number, rest in ((6, 2, field(1, b"nobody")), (8, 3, b""), (14, 3, b"")):
                assert call_peer(node, database_id, kind, rest + field(number, credentials)) != 0, (name, kind)
        for kind in (20, 21, 34, 35, 41, 42):  # only for members
            assert call_peer(node, 0, kind, b"") == UNAUTHORIZED, kind
    the.assert_untouched()


def test_new_changes_and_idempotency_keys_stay_in_their_database():
    """It ends the transactions that the other tests need, so it is the last one."""
    the = fixture()
    streams = [start_request(node, "GET", "/db/changes?fmt=json", login("homed")) for node in the.nodes]
    subscribers = [the.stack.enter_context(contextlib.closing(stream)).getresponse() for stream in streams]
    assert all(b"reset" in b"".join(iter_until(one, b"reset")) for one in subscribers)
    for name in (*FOREIGN, OWN):
        assert the.as_owner(name, "/db/request?tx=" + the.tickets[name], ["ROLLBACK"]).status == 200
        write = ["INSERT INTO t SELECT min(v) || '_again' FROM t RETURNING v"]
        for node in the.nodes:
            response = send(node, "POST", f"/d/{name}/db/request", {**login("admin"), "Idempotency-Key": "k"}, write)
            assert body_of(response)["results"][0]["values"] == [[marker(name) + "_row_again"]], response
        assert Scoped(the.first, name).rows("SELECT count(*) FROM t") == [[2]]
    for subscriber in subscribers:
        received = b"".join(iter_until(subscriber, b"_again")).decode()
        assert marker(OWN) + "_row_again" in received and not the.leaks("the stream", received), received


def iter_until(lines, word):
    for line in lines:
        yield line
        if word in line:
            return


if __name__ == "__main__":
    run_tests("databases_isolation", globals())

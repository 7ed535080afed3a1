#!/usr/bin/env python3
"""Compares docs/openapi.yaml with real nodes: routes, methods, parameters, permissions, requests and responses.

Runs with Debian's python3, which has yaml and jsonschema.
"""

import base64
import concurrent.futures
import contextlib
import http.client
import json
import re
import shutil
import sys
import urllib.parse
from pathlib import Path
from unittest.mock import ANY

import jsonschema
import yaml

TOP = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/cluster"))
from harness import SHORT_TIMEOUTS, Cluster, run_tests, wait_for  # noqa: E402
from health_harness import wait_finding  # noqa: E402
from history_harness import Archive  # noqa: E402
from history_stores import Directory  # noqa: E402

METHODS = {"get", "head", "post", "put", "patch", "delete"}
PERMISSIONS = {"query", "execute", "backup", "load", "status", "ready", "snapshot", "remove", "leader-ops", "ui"}
PERMISSIONS |= {"databases"}
USER_OPERATIONS = ["putUser", "changeUser", "createToken", "listUsers", "revokeToken", "dropUser", "addUser"]
ENDLESS = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c"
STATEMENT = {"sql": "SELECT ?, 1.5, 'a', x'00', NULL", "args": [{"type": "integer", "value": "1"}]}
BATCH = {"steps": [{"stmt": STATEMENT}, {"condition": {"type": "ok", "step": 0}, "stmt": {"sql": "bad"}}]}
PIPELINE = [
    {"type": "execute", "stmt": STATEMENT},
    {"type": "execute", "stmt": {"sql": "bad"}},
    {"type": "batch", "batch": BATCH},
    {"type": "describe", "sql": "SELECT :a"},
    {"type": "store_sql", "sql": "SELECT 1", "sql_id": 1},
    {"type": "sequence", "sql_id": 1},
    {"type": "close_sql", "sql_id": 1},
    {"type": "close"},
]
# The query and body of a harmless request, for the operations that need them.
SAMPLES = {
    "execute": ("", ["CREATE TABLE IF NOT EXISTS t(v)"]),
    "query": ("?q=SELECT+1", None),
    "queryMany": ("", ["SELECT 1"]),
    "request": ("", ["SELECT 1"]),
    "runInSession": ("", ["SELECT 1; bad"]),
    "checkSyntax": ("?q=SELECT+1", None),
    "checkSyntaxMany": ("", ["SELECT 1", "bad"]),
    "streamChanges": ("?fmt=json", None),
    "load": ("", b"SELECT 1;"),
    "boot": ("", b"This is not a database file, so it is rejected."),
    "rebuildCluster": ("?empty=true", None),
    "restoreHistory": ("?at=latest&dry_run=true", None),
    "removeNode": ("", {"id": "nobody"}),
    "createDatabase": ("", {"replicas": 1, "foreign_keys": True}),
    "changeDatabase": ("", {"replicas": 1}),
    "addUser": ("", {"perms": ["query"], "expires": "90d", "time_limit": "30s"}),
    "setSlowLog": ("", {"threshold": "1s"}),
    "putUser": ("", {"perms": ["query@x"], "database": "x"}),
    "changeUser": ("", {"grant": ["read@y:t"]}),
    "createToken": ("", {"expires": "90d"}),
    "checkConsistency": ("?scrub=true", None),
    "cancel": ("", {"id": "nothing"}),
    "interrupt": ("?cancel_key=1", None),
    "hranaExecute": ("", {"stmt": STATEMENT}),
    "hranaBatch": ("", {"batch": BATCH}),
    "hranaPipeline2": ("", {"requests": PIPELINE}),
    "hranaPipeline3": ("", {"baton": None, "requests": [{"type": "get_autocommit"}, *PIPELINE]}),
    "hranaCursor": ("", {"batch": BATCH}),
}


def walk(value):
    """Yields every object within a JSON value."""
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from walk(item)


def load_document():
    """The published schemas allow new fields, for the sake of generated clients. Here an undocumented one fails."""
    document = yaml.load((TOP / "docs/openapi.yaml").read_text(encoding="utf-8"), yaml.CSafeLoader)
    for schema in walk(document):
        if "properties" in schema:
            schema.setdefault("additionalProperties", False)
    return document


DOCUMENT = load_document()
OPERATIONS = {
    operation["operationId"]: (method, path, operation)
    for path, item in DOCUMENT["paths"].items()
    for method, operation in item.items()
    if method in METHODS
}


def resolve(value):
    if "$ref" not in value:
        return value
    target = DOCUMENT
    for name in value["$ref"].split("/")[1:]:
        target = target[name]
    return target


def validate(value, schema):
    jsonschema.Draft202012Validator({**schema, "components": DOCUMENT["components"]}).validate(value)


def send(node, method, path, query="", body=None, headers=None):
    """Returns the response and its body. Of the change stream, it reads the lines up to the first message."""
    headers = dict(headers or {})
    if body is not None:
        headers["Content-Type"] = media_type_of(body)
    data = json.dumps(body) if isinstance(body, (list, dict)) else body
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http, timeout=60)) as connection:
        connection.request(method.upper(), path.format(profile="heap", name="x", id="file:x") + query, data, headers)
        response = connection.getresponse()
        if path != "/db/changes" or response.status != 200:
            return response, response.read()
        lines = b""
        while b'"seq"' not in lines and (line := response.readline()):
            lines += line
        return response, lines


def media_type_of(body):
    return {str: "text/plain", bytes: "application/octet-stream"}.get(type(body), "application/json")


def check_request(operation, query, body, headers):
    declared = {(p["in"], p["name"]): p for p in map(resolve, operation.get("parameters", []))}
    given = {("query", name): value for name, value in urllib.parse.parse_qsl(query[1:])}
    given |= {("header", name): value for name, value in headers.items() if name != "Authorization"}
    for key, text in given.items():
        assert key in declared, f"{operation['operationId']} does not declare {key}"
        schema = resolve(declared[key]["schema"])
        validate(text if schema["type"] == "string" else json.loads(text), schema)
    assert all(key in given for key, p in declared.items() if p.get("required") and p["in"] != "path")
    request_body = resolve(operation.get("requestBody", {}))
    if body is None:
        assert not request_body.get("required")
    else:
        schema = request_body["content"][media_type_of(body)]["schema"]
        validate(body.decode("latin-1") if isinstance(body, bytes) else body, schema)


def check_response(name, response, data):
    """Returns the parsed body if it is JSON, and otherwise its bytes."""
    method, _, operation = OPERATIONS[name]
    what = f"{name} returned {response.status} {response.getheader('Content-Type')} {data[:300]}"
    assert str(response.status) in operation["responses"], "undocumented status: " + what
    declared = resolve(operation["responses"][str(response.status)])
    for header, rule in declared.get("headers", {}).items():
        if rule.get("required") or header in response.headers:
            validate(response.getheader(header), rule["schema"])
    if not data:
        assert method == "head" or "content" not in declared or declared.get("x-may-be-empty"), "no body: " + what
        return data
    media_type = response.headers.get_content_type()
    assert media_type in declared.get("content", {}), "undocumented content: " + what
    content = declared["content"][media_type]
    for line in data.splitlines() if "x-json-lines" in content else []:
        validate(json.loads(line), content["x-json-lines"])
    is_json = media_type == "application/json"
    value = json.loads(data) if is_json else data.decode("latin-1")
    validate(value, content["schema"])
    return value if is_json else data


class Client:
    """Calls operations by their ID, and checks each exchange against the document."""

    def __init__(self, node):
        self.node = node
        self.succeeded = set()
        self.response = None

    def call(self, name, query="", body=None, headers=None, status=200):
        method, path, operation = OPERATIONS[name]
        response, data = send(self.node, method, path, query, body, headers)
        assert status in (None, response.status), f"{name}{query} returned {response.status}, not {status}: {data}"
        if response.status < 400:
            check_request(operation, query, body, headers or {})
            self.succeeded.add(name)
        self.response = response
        return check_response(name, response, data)

    def sample(self, name, headers=None):
        self.call(name, *SAMPLES.get(name, ()), headers=headers, status=None)
        return self.response.status


def test_references_resolve_and_components_are_used():
    used = {value["$ref"] for value in walk(DOCUMENT) if "$ref" in value}
    kinds = DOCUMENT["components"].keys() - {"securitySchemes"}
    defined = {f"#/components/{kind}/{name}" for kind in kinds for name in DOCUMENT["components"][kind]}
    assert used == defined, used ^ defined


def test_query_parameters_are_those_that_the_server_parses():
    source = (TOP / "src/api/http/request_target.cc").read_text(encoding="utf-8")
    parsed = set(re.findall(r'(?:flag\(|text\(|\(pairs, |pairs\.find\()"(\w+)"', source))
    parsed -= {"retries"}  # has no effect
    parsed |= {"seconds"}  # the profiler parses it
    parsed |= {"at", "timeline", "unproven", "no_undo", "dry_run"}  # call_history() shows that the route accepts them
    parsed |= {"id", "user", "table", "text", "skip_conflicts", "skip_tables", "trust_keys"}  # likewise
    parsed |= {"backup", "empty"}  # likewise tests/cluster/rebuild_test.py
    parsed |= {"after", "limit", "force"}  # likewise call_databases()
    parsed |= {"from", "to"}  # /activity/slow parses them
    parsed |= {"copies_of"}  # /db/erase/files parses it
    parsed |= {"requests"}  # hosting/lost_requests.cc parses it
    documented = {value["name"] for value in walk(DOCUMENT) if value.get("in") == "query"}
    assert parsed == documented, parsed ^ documented


def test_routes_and_methods_are_those_that_the_server_registers():
    with Cluster(1, ["-watch", "-log-level", "debug"]) as cluster:
        node = cluster.start().nodes[0]
        registered = set(re.findall(r"route registered, path=(?!/console/api/)(/\S*)", node.log()))
        registered = {path.replace("/databases/", "/databases") for path in registered}  # the prefix of the names
        documented = {re.sub(r"(?<=/access/).*", "", path.partition("/{")[0]) for path in DOCUMENT["paths"]}
        assert registered == documented, registered ^ documented
        for path, item in DOCUMENT["paths"].items():
            accepted = set()
            for method in METHODS:
                sample = SAMPLES.get(item.get(method, {}).get("operationId"), ())
                if send(node, method, path, *sample)[0].status != 405:
                    accepted.add(method)
            assert accepted == (METHODS if item.get("x-any-method") else METHODS & item.keys()), (path, accepted)
            assert send(node, "options", path)[0].status == 200


def test_permissions_are_sufficient_and_necessary():
    cases = []  # (operation, the user's permissions, whether they suffice)
    for name, (_, _, operation) in OPERATIONS.items():
        alternatives = [set(permissions) for permissions in operation["x-permissions"]]
        unrelated = PERMISSIONS.difference(*alternatives)
        for needed in alternatives:
            cases.append((name, needed, True))
            cases += [(name, unrelated | needed - {missing}, False) for missing in needed]

    def user(permissions):
        return "+".join(["user", *sorted(permissions)])

    users = {user(permissions): sorted(permissions) for _, permissions, _ in cases}
    with Cluster(1) as cluster:
        path = Path(cluster.base) / "users.json"
        path.write_text(json.dumps([{"username": u, "password": "p", "perms": p} for u, p in users.items()]))
        client = Client(cluster.nodes[0].start(extra=["-watch", "-auth", str(path)]))

        def login(permissions, scheme="Basic"):
            return {"Authorization": f"{scheme} " + base64.b64encode(f"{user(permissions)}:p".encode()).decode()}

        wait_for(lambda: client.sample("checkReady", login({"ready"}, "Bearer")) == 200, "the node to be ready")
        for name, permissions, suffice in cases:
            assert (client.sample(name, login(permissions)) != 401) == suffice, (name, permissions)


def call_sql(client):
    table = ["CREATE TABLE a(id INTEGER PRIMARY KEY, v BLOB)", ["INSERT INTO a(v) VALUES(?), (:v)", [0, 1], {"v": 1.5}]]
    index = client.call("execute", "?transaction=true&timings=true&raft_index=true", table)["raft_index"]
    client.call("execute", "?queue=true&wait=true&noleader=true", ["DELETE FROM t"])
    client.call("execute", "?db_timeout=1m&timeout=30s", "UPDATE a SET v = v RETURNING *")
    assert "error" in client.call("execute", "", ["PRAGMA wal_checkpoint"])
    for form in ("associative", "blob_array", "exact", "qualify_columns", "pretty", "timings"):
        client.call("request", f"?{form}=true&max_rows=1", ["SELECT * FROM a", "DELETE FROM t", " ", "bad"])
    for level in DOCUMENT["components"]["parameters"]["level"]["schema"]["enum"]:
        query = f"?level={level}&freshness=1h&freshness_strict=true&linearizable_timeout=30s&min_index={index}"
        client.call("queryMany", query, "SELECT 1", {"X-Rqlite-Min-Index": "1"})
    client.call("execute", "", ["DELETE FROM t"], {"Idempotency-Key": "k"})
    client.call("execute", "", ["DELETE FROM a"], {"Idempotency-Key": "k"}, status=422)
    client.call("execute", "", [], status=400)
    client.call("execute", "", ["DELETE FROM t"], {"Origin": "http://other.example"}, status=403)
    client.call("query", "?q=SELECT+1&min_index=999999&timeout=1ms", status=503)
    token = client.call("runInSession", "?on_error=continue&brief=true&timings=true", "BEGIN; bad")["session"]
    assert client.call("runInSession", f"?session={token}&close=true", [])["rolled_back"]
    client.call("hranaExecute", "", {"stmt": {"sql": "bad"}}, status=400)
    client.call("hranaPipeline3", "", {"baton": "bad", "requests": []}, status=400)


def call_changes(client):
    index = client.call("execute", "?raft_index=true", ["UPDATE a SET v = 7"])["raft_index"]
    assert b'"before"' in client.call("streamChanges", f"?fmt=json&tables=a&since={index - 1}")
    client.call("streamChanges", headers={"Last-Event-ID": "0"})
    client.call("streamChanges", "?since=999999", status=410)


def call_activity(client):
    client.call("execute", "?tx=immediate", ["DELETE FROM t"])
    transaction = client.response.getheader("X-Rqlite-Transaction")
    client.call("cancel", "", {"id": client.call("listActivity")["transactions"][0]["id"]})
    client.call("execute", "?tx=" + transaction, ["COMMIT"], status=409)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(send, client.node, "post", "/db/query", "?db_timeout=30s", [ENDLESS])
        running = wait_for(lambda: client.call("listActivity")["statements"], "the query to run")
        client.call("cancel", "", {"id": running[0]["id"]})
    assert client.call("listTopStatements", "?max_rows=3")["statements"]
    client.call("cancel", "", {}, status=400)
    client.call("interrupt", status=400)


def call_history(client):
    index = client.call("execute", "?raft_index=true", ["INSERT INTO t VALUES(1)"])["raft_index"]
    timeline = client.call("syncHistory", "?timeout=30s&pretty=true")["timeline"]
    wrong = client.call("execute", "?raft_index=true", ["INSERT INTO t VALUES(2)"])["raft_index"]
    assert client.call("listWrites", "?from=-1h&to=latest&user=&table=t&text=insert+2&limit=5")["range"] == str(wrong)
    query = f"?id={wrong}&skip_conflicts=false&trust_keys=true&skip_tables=&unproven=true"
    assert client.call("previewUndo", query)["tables"][0]["rows"]
    assert client.call("undoWrites", query)["raft_index"] > wrong
    assert client.call("undoWrites", query, status=409)["conflicts"]
    client.call("previewUndo", "?id=first", status=400)
    client.call("restoreHistory", "?at=latest&dry_run=true&pretty=true")
    query = f"?at={index}&timeline={timeline}&unproven=true&no_undo=true"
    undo = client.call("restoreHistory", query)["undo"]
    assert client.call("getHistory", "?pretty=true")["restores"][-1]["undo"] == undo
    client.call("restoreHistory", "?at=yesterday", status=400)
    client.call("restoreHistory", "?at=latest&dryrun=true", status=400)
    assert client.call("restoreHistory", "?at=2001-01-01T00:00:00Z", status=404)["nearest"]


def call_administration(client):
    image = client.call("backup", "?fmt=delete&noleader=true")
    client.call("backup", "?fmt=sql&tables=a&compress=true")
    client.call("backup", "?fmt=sql&vacuum=true", status=500)
    assert b'"line"' in client.call("load", "?exact=true&encoding=windows-1252", b"bad;")
    client.call("load", "", image)
    client.call("boot", "", image)
    client.call("snapshot", "?trailing_logs=100", status=None)
    client.call("eraseFiles", "?min_index=1000000000")
    client.call("eraseFiles", status=400)
    client.call("checkConsistency", status=405)
    client.call("checkConsistency", "?trust=nobody", status=400)
    client.call("removeNode", "", {}, status=400)
    client.call("removeNode", "", {"id": "n1"}, status=500)
    client.call("transferLeadership", "", {"id": "nobody"}, status=500)
    client.call("checkReady", "?sync=true&timeout=30s")
    client.call("getStatus", "?key=store.ready")


def call_databases(client):
    client.call("createDatabase", "?timeout=30s&pretty=true", {"nodes": ["n1"], "max_bytes": 1000000}, status=201)
    client.call("createDatabase")
    client.call("createDatabase", "", {"max_bytes": 0}, status=409)
    client.call("changeDatabase", "", {"max_bytes": 1}, status=400)
    client.call("recoverDatabase", status=409)
    assert client.call("listDatabases", "?limit=1")["next"] == "main"
    assert client.call("listDatabases", "?after=main")["databases"] == [client.call("getDatabase") | {"bytes": ANY}]
    client.call("dropDatabase", "?force=true")
    client.call("getDatabase", status=404)


def test_recovering_a_database_matches_its_schema():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        client = Client(cluster.start().nodes[0])
        client.call("createDatabase", "", {"nodes": ["n1", "n3"]}, status=201)
        cluster.nodes[2].kill()
        wait_for(lambda: not client.call("getDatabase")["leader"], "the database to lose its leader", pause=0.05)
        client.call("dropDatabase", status=409)
        client.call("removeNode", "", {"id": "n3"}, status=409)
        assert client.call("recoverDatabase")["state"] == "ready"


def test_changing_users_matches_its_schemas():
    with Cluster(1) as cluster:
        path = Path(cluster.base) / "users.json"
        path.write_text(json.dumps([{"username": "*", "perms": ["all"]}, {"username": "x", "password": "p"}]))
        client = Client(cluster.nodes[0].start(extra=["-auth", str(path)]).wait_ready())
        assert [client.sample(name) for name in USER_OPERATIONS] == [200, 200, 201, 200, 200, 200, 201]
        assert [client.sample(name) for name in ("addUser", "dropUser", "dropUser")] == [409, 200, 404]


def test_a_conflict_matches_its_schema():
    with Cluster(1) as cluster:
        client = Client(cluster.start().nodes[0])
        client.call("execute", "", ["CREATE TABLE t(v)"])
        client.call("execute", "?tx=concurrent", ["INSERT INTO t VALUES(1)"])
        transaction = client.response.getheader("X-Rqlite-Transaction")
        client.call("execute", "", ["ALTER TABLE t ADD w"])
        assert b"SQLITE_BUSY_SNAPSHOT" in client.call("execute", "?tx=" + transaction, ["COMMIT"], status=409)


def test_every_operation_succeeds_and_matches_its_schemas():
    with Cluster(1, ["-watch"]) as cluster:
        cluster.nodes[0].args += Archive(Directory(Path(cluster.base, "history")), cluster.base).flags
        client = Client(cluster.start().nodes[0])
        wait_for(lambda: client.node.status("journal.on") is True, "change capture to start")
        for name in OPERATIONS:
            client.sample(name)
        call_sql(client)
        call_changes(client)
        call_activity(client)
        call_history(client)
        call_administration(client)
        call_databases(client)
        missing = OPERATIONS.keys() - client.succeeded - set(USER_OPERATIONS)
        assert missing == {"recoverDatabase", "rebuildCluster"}, missing  # they have their own tests


def test_a_rebuild_matches_its_schema():
    with Cluster(1, ["-production"]) as cluster:
        node = cluster.nodes[0]
        node.args += Archive(Directory(Path(cluster.base, "history")), cluster.base).flags
        client = Client(cluster.start().nodes[0])
        node.execute("CREATE TABLE t(v)")
        client.call("syncHistory")
        client.call("rebuildCluster", "?empty=true", status=409)
        node.kill()
        shutil.rmtree(node.dir)
        wait_finding(node.start(), "awaits_rebuild")
        Client(node).call("rebuildCluster", "?at=latest")


def test_responses_of_a_follower_with_and_without_a_leader():
    with Cluster(2, [*SHORT_TIMEOUTS, "-watch"]) as cluster:
        leader, client = cluster.start().leader(), Client(cluster.followers()[0])
        for name in ("execute", "queryMany", "request", "backup", "load", "removeNode", "transferLeadership"):
            client.call(name, "?redirect=true", SAMPLES.get(name, ("", None))[1], status=301)
        for name in ("getHistory", "syncHistory", "restoreHistory"):
            query = SAMPLES.get(name, ("",))[0]
            client.call(name, query, status=404)
            client.call(name, query + ("&" if query else "?") + "redirect=true", status=301)
        leader.kill()
        wait_for(lambda: client.node.leader() == "", "the follower to lose its leader")
        assert any("error" in node for node in client.call("listNodes", "?ver=2&nonvoters=true")["nodes"])
        with concurrent.futures.ThreadPoolExecutor(len(OPERATIONS)) as pool:  # several of them wait for a leader
            calls = {name: pool.submit(Client(client.node).sample, name) for name in OPERATIONS}
        statuses = {name: call.result() for name, call in calls.items()}
        assert statuses["execute"] == statuses["checkReady"] == 503, statuses


if __name__ == "__main__":
    run_tests("openapi", globals())

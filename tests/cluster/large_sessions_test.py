#!/usr/bin/env python3
"""Large results and requests on the routes with sessions: libSQL over HTTP and WebSocket, and /db/session.

RQ_RESULT_MB: the size of each result whose memory is measured.
"""

import base64
import contextlib
import functools
import http.client
import json
import os
import re
import sqlite3
from unittest import mock

from databases_harness import spill_files
from harness import BINARY, OLD_BINARY, Cluster, mixed, run_tests, wait_for
from web_socket import Closed, Hrana

RESULT_MB = int(os.environ.get("RQ_RESULT_MB", "40"))
GROWTH_MAX_MB = min(RESULT_MB * 0.6, 100)
COUNT = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) SELECT %s FROM n"
# Values that look like the end of a row, of a string or of a line.
TRICKY = COUNT % (300, r"""i, i/7.0, NULL, CAST('b' || i AS BLOB), '"}],[{"type":\' || char(10, 252, 128512) || '\'""")
WIDE = COUNT % (3, "i, hex(zeroblob(150000))")
FAILS_LATE = COUNT % (300, "abs(-9223372036854775508 - i)")
resources = contextlib.ExitStack()


def start_cluster(size, *flags, binary=BINARY, **environment):
    cluster = resources.enter_context(Cluster(size, flags))
    for node in cluster.nodes:
        node.binary = binary
    with mock.patch.dict(os.environ, environment):
        return serving(cluster.start())


def serving(cluster):
    for node in cluster.nodes:
        node.wait_ready()
        wait_for(lambda node=node: node.request("POST", "/v2/pipeline", {"requests": []})[0] == 200, "libSQL")
    return cluster


@functools.cache
def usual():
    return start_cluster(3)


@functools.cache
def spilling():
    return start_cluster(3, RQLITE_TEST_SPILL_CHUNK="997")


def execute(sql, **more):
    return {"type": "execute", "stmt": {"sql": sql, **more}}


def batch(*texts, **more):
    return {"steps": [{"stmt": {"sql": sql, **more}} for sql in texts]}


@contextlib.contextmanager
def post(node, path, body):
    with contextlib.closing(http.client.HTTPConnection(node.http_addr, timeout=600)) as connection:
        connection.request("POST", path, json.dumps(body))
        with connection.getresponse() as response:
            assert response.status == 200, (path, response.status, response.read())
            yield response


def baton_of(node, *requests):
    """A stream with stored SQL stays on its node, so other nodes pass its requests on."""
    store = {"type": "store_sql", "sql_id": 1, "sql": "SELECT 1"}
    return node.json("POST", "/v3/pipeline", {"requests": [store, *requests]})["baton"]


def connect(node):
    client = Hrana(node.host, node.http)
    client.hello()
    client.request("open_stream", stream_id=0)
    return client


def fetches(client, steps, count):
    client.request("open_cursor", stream_id=0, cursor_id=0, batch=steps)
    while True:
        response = client.request("fetch_cursor", cursor_id=0, max_count=count)["response"]
        assert len(response["entries"]) <= count
        yield response["entries"]
        if response["done"]:
            break
    client.request("close_cursor", cursor_id=0)


def bodies(node, keeper, prefix="/"):
    """The responses of every route over HTTP, without their batons."""
    texts = [TRICKY, "SELECT 1 WHERE 0", FAILS_LATE, WIDE, "nonsense", "SELECT 2"]
    pipeline = [*map(execute, texts), {"type": "batch", "batch": batch(*texts, want_rows=False)}]
    pipeline += [execute("BEGIN"), execute(TRICKY), {"type": "describe", "sql": TRICKY}, execute("COMMIT")]
    requests = {
        "execute": ("/v1/execute", {"stmt": {"sql": TRICKY}}),
        "batch": ("/v1/batch", {"batch": batch(*texts)}),
        "pipeline": ("/v2/pipeline", {"requests": pipeline}),
        "pipeline passed on": ("/v3/pipeline", {"baton": baton_of(keeper), "requests": pipeline}),
        "cursor": ("/v3/cursor", {"batch": batch(*texts)}),
        "cursor passed on": ("/v3/cursor", {"baton": baton_of(keeper), "batch": batch(*texts)}),
        "cursor in chunks": ("/v3/cursor", {"batch": batch(COUNT % (9, "i, hex(zeroblob(150000))"))}),
        "session": ("/db/session?on_error=continue", texts),
        "session pretty": ("/db/session?on_error=continue&pretty&associative", texts),
    }
    found = {}
    for name, (path, body) in requests.items():
        if not path.startswith(prefix):
            continue
        with post(node, path, body) as response:
            found[name] = re.sub(rb'^{"baton":"[^"]*"', b'{"baton":null', response.read())
            found[name] = re.sub(rb'"session": ?"[\w-]*"', b"", found[name])  # it names its cluster
    return found


def assert_same_bodies(expected, found):
    for name, body in found.items():
        assert body == expected[name], (name, len(body), len(expected[name]))


def value_of(value):
    if value["type"] == "blob":
        return base64.b64decode(value["base64"] + "==")
    return int(value["value"]) if value["type"] == "integer" else value.get("value")


def test_spilled_results_have_the_same_bytes():
    expected = bodies(usual().leader(), usual().leader())
    rows = json.loads(expected["execute"])["result"]["rows"]
    assert [tuple(map(value_of, row)) for row in rows] == sqlite3.connect(":memory:").execute(TRICKY).fetchall()
    lines = [json.loads(line) for line in expected["cursor"].splitlines()]
    assert [line["row"] for line in lines[2:302]] == rows
    results = json.loads(expected["batch"])["result"]
    assert results["step_results"][2] is None and "integer overflow" in results["step_errors"][2]["message"]
    leader, (follower, other) = spilling().leader(), spilling().followers()
    for node, keeper in ((leader, follower), (follower, other)):
        assert_same_bodies(expected, bodies(node, keeper))
        with connect(node) as client:
            steps = batch(TRICKY, "SELECT 1 WHERE 0", FAILS_LATE, WIDE, "nonsense", "SELECT 2")
            assert client.request("batch", stream_id=0, batch=steps)["response"]["result"] == results
            assert [entry for entries in fetches(client, steps, 70) for entry in entries] == lines[1:-1]


def test_a_cursor_entry_may_be_larger_than_a_fetch():
    with connect(usual().followers()[0]) as client:
        steps = batch("SELECT 1", "SELECT printf('%.*c', 6000000, ']') UNION ALL SELECT 'next'")
        rows = [entry["row"] for entries in fetches(client, steps, 100) for entry in entries if "row" in entry]
    assert [value_of(value) for (value,) in rows] == [1, "]" * 6_000_000, "next"]


@mixed(since=2)
def test_an_earlier_release_has_the_same_bytes():
    prefixes = re.compile(rb'(?<="message":")(SQLite error|SQL string could not be parsed): ')  # 983d5cf has none

    def comparable(node, keeper):
        return {name: prefixes.sub(b"", body) for name, body in bodies(node, keeper, "/v").items()}

    cluster = start_cluster(3, binary=OLD_BINARY)
    old, upgraded = cluster.leader(), cluster.followers()
    expected = comparable(old, old)
    for restarted in (upgraded, [old]):  # the old node leads at first, and follows after its restart
        for node in restarted:
            node.stop()
            node.binary = old.binary if node is old else BINARY
            with mock.patch.dict(os.environ, RQLITE_TEST_SPILL_CHUNK="997"):
                node.start().wait_ready()
        assert (serving(cluster).leader() is old) == (restarted is upgraded)
        for node, keeper in ((old, upgraded[0]), (upgraded[0], old), upgraded):
            assert_same_bodies(expected, comparable(node, keeper))


def memory_mb(node, field):
    with open(f"/proc/{node.process.pid}/status", encoding="ascii") as file:
        return int(re.search(field + r":\s+(\d+)", file.read())[1]) / 1024


def size_over_http(node, path, body):
    with post(node, path, body) as response:
        return sum(map(len, iter(lambda: response.read(1 << 20), b"")))


def size_over_web_socket(node, kind, **fields):
    with connect(node) as client:
        client.start(kind, stream_id=0, **fields)
        return sum(map(len, client.fragments()))


def size_of_cursor(node, steps):
    with connect(node) as client:
        client.request("open_cursor", stream_id=0, cursor_id=0, batch=steps)
        size, end = 0, b""
        while not end.endswith(b'"done":true}}'):
            assert not end or end.endswith(b'"done":false}}'), end
            client.start("fetch_cursor", cursor_id=0, max_count=1_000_000)
            for fragment in client.fragments():
                size, end = size + len(fragment), (end + fragment[-100:])[-100:]
        return size


def test_a_large_result_needs_little_memory():
    size = RESULT_MB * 1_000_000
    wide, tiny = COUNT % (size // 4000, "hex(zeroblob(2000))"), COUNT % (size // 18, "NULL")
    many = [execute(COUNT % (10, "hex(zeroblob(2000))"))] * (size // 40_000)
    node, keeper = usual().followers()
    routes = {
        "v1": lambda: size_over_http(node, "/v1/execute", {"stmt": {"sql": wide}}),
        "many results": lambda: size_over_http(node, "/v2/pipeline", {"requests": many}),
        "passed on": lambda: size_over_http(
            node, "/v3/pipeline", {"baton": baton_of(keeper, execute("BEGIN")), "requests": [execute(wide)]}
        ),
        "tiny rows": lambda: size_over_http(node, "/v3/cursor", {"batch": batch(tiny, "SELECT 1")}),
        "session": lambda: size_over_http(node, "/db/session?pretty", [wide]),
        "WebSocket": lambda: size_over_web_socket(node, "execute", stmt={"sql": wide}),
        "WebSocket cursor": lambda: size_of_cursor(node, batch(wide, "SELECT 1")),
    }
    for name, route in routes.items():
        for one in usual().nodes:
            with open(f"/proc/{one.process.pid}/clear_refs", "w", encoding="ascii") as file:
                file.write("5")  # resets VmHWM
        before = [memory_mb(one, "VmRSS") for one in usual().nodes]
        received = route()
        growth = [round(memory_mb(one, "VmHWM") - was) for one, was in zip(usual().nodes, before, strict=True)]
        print(f"     {name}: {received // 1_000_000} MB, the nodes grew by {growth} MiB", flush=True)
        assert received > size * 0.99 and max(growth) < GROWTH_MAX_MB, name
    wait_for(lambda: not any(map(spill_files, usual().nodes)), "the spill files to be closed")


@contextlib.contextmanager
def slow_readers(node):
    """An HTTP response, a WebSocket message and a cursor, each of which has begun and has a spill file."""
    sql = COUNT % (6000, "hex(zeroblob(2000))")
    with connect(node) as reader, connect(node) as idle, post(node, "/v1/execute", {"stmt": {"sql": sql}}) as response:
        reader.start("execute", stream_id=0, stmt={"sql": sql})
        fragments = reader.fragments()
        next(fragments)
        idle.request("open_cursor", stream_id=0, cursor_id=0, batch=batch(sql, "SELECT 1"))
        assert len(spill_files(node)) == 3
        yield response, fragments, idle


def raised(kind, function):
    try:
        function()
    except kind as error:
        return error
    raise AssertionError(f"{kind} was expected")


def test_slow_readers_hold_nothing_after_they_leave_and_do_not_block_a_shutdown():
    node = start_cluster(1).leader()
    with slow_readers(node):
        pass
    wait_for(lambda: not spill_files(node), "the spill files to be closed")
    with slow_readers(node) as (response, fragments, _):
        assert node.stop() == 0
        raised((ConnectionError, http.client.IncompleteRead), response.read)
        raised(Closed, lambda: list(fragments))


def test_a_spill_file_that_cannot_be_read_is_an_error():
    node = usual().leader()
    with slow_readers(node) as (response, fragments, cursor):
        for path in spill_files(node):
            os.truncate(path, 0)
        raised((ConnectionError, http.client.IncompleteRead), response.read)
        assert raised(Closed, lambda: list(fragments)).code == 1011
        while "error" not in (message := cursor.request("fetch_cursor", cursor_id=0, max_count=1000)):
            assert not message["response"]["done"]
        assert "temporary file" in message["error"]["message"], message
        assert cursor.request("execute", stream_id=0, stmt={"sql": "SELECT 1"})["type"] == "response_ok"


def test_a_request_that_cannot_fit_into_memory_is_refused():
    node = start_cluster(1, "-memory-limit", "128MiB").leader()
    node.execute("CREATE TABLE t(v)")
    store = {"sql_id": 1, "sql": "INSERT INTO t VALUES('%s')" % ("x" * 500_000)}
    steps = {"steps": [{"stmt": {"sql_id": 1}}] * 100}
    requests = [{"type": "store_sql", **store}, {"type": "batch", "batch": steps}]
    result = node.json("POST", "/v3/pipeline", {"requests": requests})["results"][1]["response"]["result"]
    assert {error["code"] for error in result["step_errors"]} == {"SQLITE_TOOBIG"}
    with connect(node) as client:
        client.request("store_sql", **store)
        assert client.request("batch", stream_id=0, batch=steps)["error"]["code"] == "SQLITE_TOOBIG"
        assert node.rows("SELECT count(*) FROM t") == [[0]]
        insert = {"sql": "INSERT INTO t VALUES(?)", "args": [{"type": "text", "value": "x" * 6_000_000}]}
        assert client.request("execute", stream_id=0, stmt=insert)["type"] == "response_ok"
        insert["args"][0]["value"] *= 3
        end = raised(Closed, lambda: client.request("execute", stream_id=0, stmt=insert))
        assert end.code == 1009 and "too large for the memory" in end.reason, end
    assert node.rows("SELECT length(v) FROM t") == [[6_000_000]]


if __name__ == "__main__":
    with resources:
        run_tests("large_sessions", globals())

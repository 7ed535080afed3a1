#!/usr/bin/env python3
"""Databases open and close while clients use them, and leave nothing behind.

usage: databases_cycles_test.py     (RQ_DATABASES_OPENS=N: until the nodes have opened N copies; see `./dev cycles`)
"""

import contextlib
import http.client
import itertools
import os
import re
import shutil
import socket
import threading
from pathlib import Path
from unittest import mock

from databases_harness import (
    NETWORK,
    PATIENCE,
    TABLE,
    Load,
    Scoped,
    create,
    descriptors,
    drop,
    entry,
    eventually,
    in_parallel,
    manage,
    rows,
    thread_names,
    wait_settled,
)
from event_source import EventSource
from harness import Cluster, run_tests, wait_for
from history_model import image_of
from web_socket import Closed, Hrana

OPENS = int(os.environ.get("RQ_DATABASES_OPENS", "36"))
NAMES = ["a", "b", "c", "d"]
BIG = "CREATE TABLE big AS VALUES " + ",".join(["(zeroblob(100000))"] * 8)
SLOW = "WITH+RECURSIVE+s(i)+AS+(SELECT+1+UNION+ALL+SELECT+i%2B1+FROM+s)+SELECT+max(i)+FROM+s"
PAGES = ("/status", "/metrics", "/databases", "/activity", "/d/a/status", "/d/b/readyz", "/d/c/nodes", "/d/d/activity")


def expect(condition, detail):
    """For what a change of leader can cause, and eventually() therefore retries."""
    if not condition:
        raise ValueError(detail)


def start_clients(stack, node, name, costly):
    """Returns a function that checks that they can commit nothing any more. `costly` adds downloads and a long read."""
    database, prefix = Scoped(node, name), f"/d/{name}"

    def send(head, body=b""):
        client = stack.enter_context(socket.socket())
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        client.settimeout(PATIENCE)
        client.connect((node.host, node.http))
        client.sendall(f"{head}\r\nHost: test\r\n\r\n".encode() + body)
        return client

    if costly:
        database.execute("DROP TABLE IF EXISTS big", BIG)
        for route in ("/db/backup", "/db/query?q=SELECT+*+FROM+big,big"):
            status = send(f"GET {prefix}{route} HTTP/1.1").recv(12)
            expect(status == b"HTTP/1.1 200", status)
    send(f"POST {prefix}/db/load HTTP/1.1\r\nContent-Length: 9999999", image_of(TABLE))
    events = EventSource(prefix + "/db/changes?since=0&tables=t").events(node.http_addr, PATIENCE)
    stack.callback(events.close)
    next(events)
    link = stack.enter_context(Hrana(node.host, node.http, path=prefix + "/"))
    link.hello()
    link.request("open_stream", stream_id=1)
    # A libSQL INSERT would take the write lock, and other writers would end the transaction before the drop does.
    for sql in ("BEGIN CONCURRENT", "UPDATE t SET v = 0 WHERE rowid = 1"):
        response = link.request("execute", stream_id=1, stmt={"sql": sql})
        expect(response["type"] == "response_ok", response)
    response = database.json("POST", "/db/session", ["BEGIN CONCURRENT", "INSERT INTO t VALUES(0)"])
    expect("session" in response, response)
    if costly:
        send(f"GET {prefix}/db/query?level=none&q={SLOW} HTTP/1.1")

    def check_ended():
        with contextlib.suppress(Closed, OSError):
            assert link.request("execute", stream_id=1, stmt={"sql": "COMMIT"})["type"] == "response_error"
        with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
            list(events)
        status, text = database.request("POST", f"/db/session?session={response['session']}", ["COMMIT"])
        assert status != 200 or "error" in text, text

    return check_ended


def move_off(node, others, name):
    wanted = [other.id for other in others]
    manage(node, "PATCH", name, {"nodes": wanted})
    path = Path(node.dir) / "databases" / entry(node, name)["id"]
    wait_for(lambda: not path.exists(), f"{node.id} to delete its copy of {name}", PATIENCE, 0.05)


def cycle(cluster, name, number):
    """Closes all copies of the database during writes, and creates it again. Few cycles can afford to do more."""
    kind = {0: "clients", 1: "move", 2: "costly", 3: "clients"}.get(number % 32)
    node, *others = cluster.nodes[number % 3 :] + cluster.nodes[: number % 3]
    queued = ("POST", "/db/execute?queue", ["INSERT INTO t VALUES(0)"])
    with contextlib.ExitStack() as stack:
        if kind:
            check_ended = eventually(lambda: start_clients(stack, node, name, kind == "costly"), "the clients to start")
        with Load(cluster.live, name) as load:
            load.wait_progress(3)
            if kind == "move":
                move_off(node, others, name)
            eventually(lambda: Scoped(node, name).json(*queued), "a write to be queued")
            drop(cluster.nodes[number // 3 % 3], name)
        create(node, name, TABLE, "INSERT INTO t VALUES(-1)")
        if kind:
            check_ended()
    assert rows(node, name, "SELECT v FROM t") == [[-1]]
    for one in cluster.nodes:
        for path in Path(one.dir).glob(f"trash/{name}-*"):
            shutil.rmtree(path)


@contextlib.contextmanager
def monitoring(cluster):
    """Requests the pages that look at the open databases."""
    stopping = threading.Event()

    def poll():
        for node, page in zip(itertools.cycle(cluster.nodes), itertools.cycle(PAGES), strict=False):
            if stopping.wait(0.05):
                return
            with contextlib.suppress(*NETWORK):
                node.request("GET", page)

    thread = threading.Thread(target=poll)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()


def run_cycles(cluster, first, count):
    def run(name):
        create(cluster.nodes[0], name, TABLE, "INSERT INTO t VALUES(-1)")
        for number in range(count):
            cycle(cluster, name, first + number + NAMES.index(name))
            if name == NAMES[0] and number % 50 == 49:
                print(f"cycle {number + 1} of {count}", flush=True)
        drop(cluster.nodes[0], name)

    with monitoring(cluster):
        in_parallel(run, NAMES)
    wait_settled(cluster)


def assert_released(node, threads, descriptor_count):
    def leaked():
        files = descriptors(node)
        # Pools of the process start threads and connections on demand, up to a bound.
        grown = {name: n for name, n in (thread_names(node) - threads).items() if n > 2}
        stale = [file for file in files if "/databases/" in file or "/trash/" in file]
        return grown or stale or (files if len(files) > descriptor_count + 4 else None)

    with contextlib.suppress(AssertionError):
        wait_for(lambda: not leaked(), "the resources to be released")
    assert not leaked(), leaked()


def sanitizer_reports(node):
    return re.findall(r"^.*(?:Sanitizer|runtime error).*(?:\n.*){0,80}", node.log(), re.MULTILINE)[:3]


def test_cycles_of_create_and_drop_leak_nothing():
    # With MALLOC_PERTURB_, glibc overwrites freed memory, so that a use after free is likely to crash.
    with mock.patch.dict(os.environ, MALLOC_PERTURB_="165"), Cluster(3, ["-watch"]) as cluster:
        nodes = cluster.start().nodes
        try:
            run_cycles(cluster, 2, 1)
            before = [(thread_names(node), len(descriptors(node))) for node in nodes]
            run_cycles(cluster, 1, -(-OPENS // (len(NAMES) * len(nodes))))
            for node, usage in zip(nodes, before, strict=True):
                assert_released(node, *usage)
            assert [node.stop(seconds=PATIENCE) for node in nodes] == [0, 0, 0]
        finally:
            reports = [report for node in nodes for report in sanitizer_reports(node)]
            assert not reports, "\n\n".join(reports)
        logs = "".join(node.log() for node in nodes)
        assert logs.count("rqlited starting") == len(nodes), "a node has restarted"
        assert "a request still refers to it" not in logs
        opened = len(re.findall(r"database=\w+ opening store", logs))
        print(f"opened and closed {opened} copies")
        assert opened >= OPENS


if __name__ == "__main__":
    run_tests("databases_cycles", globals())

#!/usr/bin/env python3
"""After the client of a long write has left, no linearizable read denies that write.

See docs/develop/http.md.
"""

import contextlib
import http.client
import json
import socket
import time
from concurrent.futures import ThreadPoolExecutor

from failover_test import session
from follower_reads_test import READ, apply_thread_stopped, with_counter
from harness import Cluster, require_tracing, run_tests, wait_for

OTHER = "SELECT count(*) FROM other"
WAITED = "a write whose client has left"
BRIEFLY = "linearizable_timeout=2s"  # with less, a follower forwards the read immediately


def with_tables(cluster):
    leader, follower = with_counter(cluster)
    leader.execute("CREATE TABLE other(v)")
    cluster.settle()
    return leader, follower


def send(node, path, statements, headers=None):
    """The client leaves when the connection is closed."""
    connection = http.client.HTTPConnection(node.host, node.http)
    connection.request("POST", path, json.dumps(statements), headers or {})
    return contextlib.closing(connection)


def await_commit(follower, value):
    wait_for(lambda: follower.rows(READ, "none") == [[value]], "the write to be committed")


def has_waited(node, path="/db/query?level=linearizable&linearizable_timeout=300ms", statements=(READ,)):
    return WAITED in node.request("POST", path, list(statements))[1]


def test_only_reads_of_its_tables_wait_and_only_after_its_client_has_left():
    require_tracing()
    with Cluster(3) as cluster, ThreadPoolExecutor(4) as pool:
        leader, follower = with_tables(cluster)
        with apply_thread_stopped(leader):
            with send(follower, "/db/session?timeout=1h", ["PRAGMA foreign_keys=1", "UPDATE t SET v = 1"]):
                await_commit(follower, 1)
                assert [node.rows(READ, "linearizable") for node in cluster.nodes] == [[[0]]] * 3
            wait_for(lambda: has_waited(leader), "the leader to notice that the client has left")
            reads = [(node, f"/db/query?level=linearizable&{BRIEFLY}", [READ]) for node in cluster.followers()]
            reads += [(leader, f"/db/query?tx=readonly&{BRIEFLY}", [READ])]
            reads += [(follower, f"/db/session?{BRIEFLY}", ["PRAGMA foreign_keys=1", "BEGIN", READ])]
            assert all(pool.map(lambda read: has_waited(*read), reads))
            for node in cluster.nodes:
                assert node.rows(OTHER, "linearizable") == [[0]] and node.rows(READ, "weak") == [[0]]

            # The snapshot of this transaction lacks the write.
            begun = session(follower, None, "BEGIN", OTHER)
            assert begun["results"][-1]["values"] == [[0]]
            refused = session(follower, begun["session"], READ)
            assert refused["statements"][0]["code"] == "SQLITE_BUSY", refused
            assert session(follower, refused["session"], OTHER, "COMMIT")["results"][0]["values"] == [[0]]

            path = "/db/query?level=linearizable&linearizable_timeout=1h"
            waiting = pool.submit(leader.json, "POST", path, [READ])
            wait_for(lambda: READ in json.dumps(leader.json("GET", "/activity")), "the read to wait")
        assert waiting.result()["results"][0]["values"] == [[1]]


def test_each_kind_of_write_can_be_abandoned():
    def commit(begin):
        token = session(leader, None, begin, f"UPDATE t SET v = {value}")["session"]
        return lambda: send(leader, f"/db/session?session={token}", ["COMMIT"])

    def request(node, path):
        return lambda: send(node, path, [f"UPDATE t SET v = {value}"])

    require_tracing()
    with Cluster(3) as cluster:
        leader, follower = with_tables(cluster)
        kinds = [(commit, "BEGIN IMMEDIATE"), (commit, "BEGIN CONCURRENT"), (request, leader, "/db/execute")]
        for value, (prepare, *arguments) in enumerate(kinds, 1):
            write = prepare(*arguments)
            with apply_thread_stopped(leader):
                with write():
                    await_commit(follower, value)
                    assert leader.rows(READ, "linearizable") == [[value - 1]]
                wait_for(lambda: has_waited(leader), f"a read to wait for {arguments}")
                assert leader.rows(OTHER, "linearizable") == [[0]]
            cluster.settle()
        with apply_thread_stopped(leader):  # as urllib and many proxies send it
            with send(follower, "/db/execute?timeout=1h", ["UPDATE t SET v = 9"], {"Connection": "close"}):
                await_commit(follower, 9)
                time.sleep(0.5)  # its timeout; an earlier end of its input would count as a half-close
            wait_for(lambda: has_waited(leader), "a read to wait for a client without keep-alive")
        cluster.settle()
        # These clients stay connected, but have their response.
        for value, path in enumerate(("/db/execute?timeout=500ms", "/db/execute?queue"), 10):
            with apply_thread_stopped(leader):
                follower.request("POST", path, [f"UPDATE t SET v = {value}"])
                await_commit(follower, value)
                assert has_waited(follower), path
            cluster.settle()


def test_a_client_that_only_ends_its_input_gets_a_long_result():
    sql = "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 1e6) SELECT count(*) FROM s"
    body = json.dumps([sql])
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        with socket.create_connection((node.host, node.http)) as client:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)  # the end travels with the request
            client.sendall(f"POST /db/query HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            client.shutdown(socket.SHUT_WR)
            assert b"[[1000000]]" in client.makefile("rb").read()


if __name__ == "__main__":
    run_tests("abandoned writes", globals())

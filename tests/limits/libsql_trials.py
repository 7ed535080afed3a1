"""libSQL over WebSocket."""

import json
import struct

from harness import wait_for
from trial import (
    LARGE_MEMORY,
    MIB,
    NO_TIME_LIMITS,
    PATIENCE,
    assert_closed_after,
    held,
    repeated,
    running,
    waits,
    write_lock,
)
from web_socket import TEXT, Closed, Hrana, frame


def connect(node, streams=0):
    client = Hrana(node.host, node.http)
    client.socket.settimeout(PATIENCE)
    assert client.hello()["type"] == "hello_ok"
    open_streams(client, range(streams))
    return client


def open_streams(client, ids):
    for begin in range(0, len(ids), 500):
        for request in [client.start("open_stream", stream_id=id_) for id_ in ids[begin : begin + 500]]:
            assert client.wait(request)["type"] == "response_ok"


def code_of(response):
    return response.get("error", {}).get("code")


def send_message(client, size):
    """A query of two strings. The mask is zero. Returns the sum of their lengths."""
    args = [{"type": "text", "value": "@"}] * 2
    stmt = {"sql": "SELECT octet_length(?) + octet_length(?)", "args": args}
    message = {"type": "request", "request_id": 0, "request": {"type": "execute", "stream_id": 0, "stmt": stmt}}
    first, second, third = json.dumps(message).encode().split(b"@")
    length = size - len(first + second + third)
    client.socket.sendall(struct.pack("!BBQI", 0x80 | TEXT, 0xFF, size, 0))
    for piece in (first, *repeated(length // 2), second, *repeated(length - length // 2), third):
        client.socket.sendall(piece)
    return length


def message_size(size, _):
    """test_bad_messages in web_socket_test.py sends larger ones."""
    with running(2, *LARGE_MEMORY) as cluster, connect(cluster.nodes[1], 1) as client:
        length = send_message(client, size)
        response = client.wait(0)
        assert not code_of(response) and response["response"]["result"]["rows"][0][0]["value"] == str(length), response


@waits
def message_waiting_for_memory(seconds):
    with running(1, "-memory-limit", "128MiB", *NO_TIME_LIMITS) as cluster, held() as clients:
        node = cluster.nodes[0]
        clients += [connect(node, 1), connect(node, 1)]
        insert = {"sql": "INSERT INTO t VALUES(length(?))", "args": [{"type": "text", "value": "x" * 8 * MIB}]}
        with write_lock(node):
            first = clients[0].start("execute", stream_id=0, stmt=insert)
            wait_for(lambda: node.status()["memory"]["work"] > 32 * MIB, "the first message to be admitted")
            assert_closed_after(
                [(seconds, lambda: clients[1].start("execute", stream_id=0, stmt=insert) and clients[1].socket.dup())]
            )
        assert close_code(clients[1]) == 1013
        assert not code_of(clients[0].wait(first))
        assert node.rows("SELECT count(*) FROM t") == [[1]]


def close_code(client):
    try:
        raise AssertionError(client.receive())
    except Closed as end:
        return end.code


@waits
def time_until_hello(seconds):
    with running(1) as cluster, Hrana(cluster.nodes[0].host, cluster.nodes[0].http) as client:
        assert_closed_after([(seconds - 1, client.socket.dup)])
        assert close_code(client) == 1008


@waits
def silent_web_sockets(without_pong, _ping, within_message):
    def after(data):
        client = connect(cluster.nodes[0])
        client.socket.sendall(data)
        return client.socket

    with running(1) as cluster:
        assert_closed_after(
            [(without_pong, lambda: after(b"")), (within_message, lambda: after(frame(TEXT, b"{", final=False)))]
        )


def requests_in_flight(count, _):
    """The request after those that wait is read only if they are fewer than the limit."""
    with running(1, *NO_TIME_LIMITS) as cluster, connect(cluster.nodes[0], 2) as client:
        node = cluster.nodes[0]
        insert = {"stream_id": 0, "stmt": {"sql": "INSERT INTO t VALUES(1)"}}
        with write_lock(node):
            writes = [client.start("execute", **insert) for _ in range(count - 1)]
            assert not code_of(client.request("get_autocommit", stream_id=1))
            writes.append(client.start("execute", **insert))
            unread = client.start("get_autocommit", stream_id=1)
            assert node.ready("?noleader")
        assert client.receive()["request_id"] == writes[0]
        assert not any(code_of(client.wait(request)) for request in [*writes[1:], unread])
        assert node.rows("SELECT count(*) FROM t") == [[count]]


def streams(per_connection, per_node):
    with running(1) as cluster, held() as clients:
        node = cluster.nodes[0]
        for opened in range(0, per_node, per_connection):
            clients.append(connect(node, min(per_connection, per_node - opened)))
            assert code_of(clients[-1].request("open_stream", stream_id=-1)) == "SQLITE_BUSY"
        assert not code_of(clients[0].request("close_stream", stream_id=0))
        open_streams(clients[-1], [-2])
        assert not code_of(clients[-1].request("execute", stream_id=-2, stmt={"sql": "INSERT INTO t VALUES(1)"}))


def stored_sql(count, size, total, _share):
    def store(client, id_, size):
        return code_of(client.request("store_sql", sql_id=id_, sql="SELECT 1".ljust(size)))

    with running(1, "-memory-limit", "16GiB") as cluster, connect(cluster.nodes[0], 1) as client:
        assert store(client, 0, size + 1) == "SQL_STORE_TOO_LARGE"
        assert not any(store(client, id_, 10) for id_ in range(count))
        assert store(client, count, 10) == "SQL_STORE_TOO_LARGE"
        with connect(cluster.nodes[0], 1) as other:
            assert not any(store(other, id_, size) for id_ in range(total // size - 1))
            assert store(other, -1, size) == "SQL_STORE_TOO_LARGE"
            assert not code_of(other.request("execute", stream_id=0, stmt={"sql_id": 0}))
        assert not code_of(client.request("execute", stream_id=0, stmt={"sql_id": 0}))

"""Requests, results and client connections."""

import json
import os
import time

import databases_harness as databases
from harness import wait_for
from secure_nodes import Authority, basic, folder, make, user, write_users
from trial import (
    LARGE_MEMORY,
    MIB,
    NO_TIME_LIMITS,
    assert_closed_after,
    closed,
    exchange,
    head,
    held,
    metric,
    post,
    relayed,
    response_on,
    running,
    send,
    series,
    threads,
    two_parameters,
    waits,
    write_lock,
)
from web_socket import Hrana

LENGTHS = "SELECT octet_length(?) + octet_length(?)"


def assert_largest_body(node, fits, too_large):
    body, length = two_parameters(LENGTHS, fits)
    status, text = post(node, "/db/query", body)
    assert status == 200 and json.loads(text)["results"][0].get("values") == [[length]], (status, text)
    assert post(node, "/db/query", two_parameters(LENGTHS, too_large)[0])[0] == 413


def request_body(size, share):
    with running(2, *LARGE_MEMORY) as cluster:
        for node in (cluster.nodes[1], relayed(cluster)):
            assert_largest_body(node, size, size + 1)
    with running(1, "-memory-limit", "512MiB") as cluster:
        assert_largest_body(cluster.nodes[0], int(share * 0.98 * 512 * MIB), int(share * 1.02 * 512 * MIB))


def arriving_bodies(total):
    def status(size):
        return post(node, "/db/query", two_parameters(LENGTHS, size)[0])[0]

    with running(1, *LARGE_MEMORY) as cluster:
        node = cluster.nodes[0]
        with held() as unfinished:
            unfinished += [send(node, head(node, "/db/query", total // 3)) for _ in range(4)]
            for sent in range(4, total // MIB, 4):
                for connection in unfinished:
                    connection.sendall(b" " * MIB)
                assert sent != total // MIB - 12 or status(8 * MIB) == 200
            wait_for(lambda: status(8 * MIB) == 503, "a refusal")
            assert status(MIB) == 200
        wait_for(lambda: status(8 * MIB) == 200, "room for a body")


def request_headers(total, field, _):
    def with_fields(node, size):
        fields = f"A: {'a' * 995}\r\n" * (size // 1000 - 1)
        rest = size - len(head(node, "/db/query?q=SELECT+1", fields=fields + "B: \r\n"))
        return exchange(node, head(node, "/db/query?q=SELECT+1", fields=f"{fields}B: {'b' * rest}\r\n"))[0]

    def with_cookie(node, size):
        return exchange(node, head(node, "/db/query?q=SELECT+1", fields=f"Cookie: {'c' * size}\r\n"))[0]

    with running(2) as cluster:
        for node in (cluster.nodes[1], relayed(cluster)):
            assert (with_fields(node, total), with_fields(node, total + 10)) == (200, 431)
            assert (with_cookie(node, field - 10), with_cookie(node, field)) == (200, 431)
            status, text = exchange(
                node, head(node, f"/db/query?level=strong&q=SELECT+length('{'x' * (total - 200)}')")
            )
            assert status == 200 and f"[[{total - 200}]]" in text, (status, text[-200:])


def pipelined_requests(count):
    with running(1) as cluster:
        node = cluster.nodes[0]
        target = f"/db/query?level=none&min_index={node.applied() + 5}&timeout=10m&q=SELECT+"
        with send(node, *(head(node, f"{target}{n}") for n in range(3 * count))) as connection:
            in_flight = 'rqlite_http_in_flight{endpoint="[^"]*query'
            wait_for(lambda: metric(node, in_flight) >= count, "the requests to wait")
            assert metric(node, in_flight) == count
            for _ in range(5):
                node.execute("INSERT INTO t VALUES(1)")
            with connection.makefile("rb") as responses:
                for n in range(3 * count):
                    lines = list(iter(responses.readline, b"\r\n"))
                    length = next(int(line[15:]) for line in lines if line.startswith(b"Content-Length:"))
                    assert json.loads(responses.read(length))["results"][0]["values"] == [[n]]


def client_connections(total, web_sockets):
    def connect():
        connection = send(node, head(node, "/db/query?q=SELECT+1"))
        with response_on(connection) as response:
            assert response.status == 200, response.read()
            response.read()
        return connection

    with running(1) as cluster, held() as plain, held() as upgraded:
        node = cluster.nodes[0]
        for number in range(web_sockets + 1):
            upgraded.append(Hrana(node.host, node.http))
            assert upgraded[-1].hello()["type"] == ("hello_ok" if number < web_sockets else "hello_error"), number
        upgraded.pop().close()
        plain += [connect() for _ in range(total - web_sockets)]
        assert not closed(plain)
        plain.append(connect())
        (oldest,) = wait_for(lambda: closed(plain), "an idle connection to be closed")
        assert plain.index(oldest) < os.cpu_count()  # each network thread closes its own
        assert upgraded[0].request("open_stream", stream_id=1)["type"] == "response_ok"
        assert not closed([client.socket for client in upgraded])


@waits
def tls_handshakes(seconds, count):
    with folder() as (base, nodes), held() as silent:
        authority = Authority(base, "ca")
        certificate, key = authority.issue("server")
        flags = ["-http-cert", certificate, "-http-key", key, "-memory-limit", "128MiB"]  # one network thread
        node = make(base, nodes, "n1", flags, ca=authority.ca).start().wait_ready()
        silent += [send(node) for _ in range(count - 1)]
        assert node.ready() and not closed(silent)
        silent.append(send(node))
        assert node.ready() and closed(silent) == silent[:1]
        assert_closed_after([(seconds, lambda: send(node))])


def password_hashes(count):
    def log_in(name, password):
        return send(node, head(node, "/status", fields=f"Authorization: {basic(name, password)['Authorization']}\r\n"))

    with folder() as (base, nodes), held() as logins:
        # bcrypt with the costs 15 and 4: the first login keeps the others waiting.
        users = [
            {"username": name, "password_hash": f"$2b${name}${'.' * 53}", "perms": ["all"]} for name in ("15", "04")
        ]
        path = write_users(os.path.join(base, "users.json"), [*users, user("admin", "all")])
        node = make(base, nodes, "n1", ["-auth", path], user=("admin", "pw-admin")).start().wait_ready()
        logins.append(log_in("15", "wrong"))
        assert node.ready()
        logins += [log_in("04", f"wrong{n}") for n in range(count + 4)]
        statuses = [response_on(connection).status for connection in logins]
        assert (statuses.count(401), statuses.count(503)) in ((count, 5), (count + 1, 4)), statuses
        assert response_on(log_in("04", "wrong")).status == 401


@waits
def inactivity(within_request, between_requests):
    with running(1) as cluster:
        node = cluster.nodes[0]
        assert_closed_after(
            [
                (within_request, lambda: send(node, head(node, "/db/execute", 100), b"[")),
                (within_request, lambda: send(node, head(node, "/db/execute", MIB), b"[")),
                (between_requests, lambda: send(node, head(node, "/readyz"))),
            ]
        )


@waits
def slow_headers(_total, _field, seconds):
    with running(1) as cluster:
        assert_closed_after([(seconds, lambda: send(cluster.nodes[0], b"GET /readyz HTTP/1.1\r\n"))])


def large_results(size):
    def download(node, target, body):
        """The size and the end of the response."""
        body = json.dumps(body).encode()
        with send(node, head(node, target, len(body)), body) as connection, response_on(connection) as response:
            assert response.status == 200, response.read()
            length, end = 0, b""
            while piece := response.read(MIB):
                length, end = length + len(piece), (end + piece[-400:])[-400:]
            return length, end.decode()

    def insert(mebibytes):
        return f"INSERT INTO t {series(mebibytes)} SELECT i FROM n RETURNING printf('%.*c', {MIB - 100}, 'x')"

    with running(2, "-memory-limit", "512MiB") as cluster:
        leader, follower = cluster.nodes
        most = size // MIB
        length, end = download(follower, "/db/request?timeout=15m", [insert(most)])
        assert size - MIB < length and "error" not in end, (length, end)
        assert "result above 1 GiB" in download(follower, "/db/request?timeout=15m", [insert(most + 1)])[1]
        assert leader.rows("SELECT count(*) FROM t") == [[2 * most + 1]]
        select = f"{series(most)} SELECT printf('%.*c', {MIB - 100}, 'x') FROM n"
        pipeline = {"requests": [{"type": "execute", "stmt": {"sql": select}}]}
        length, end = download(relayed(cluster), "/v3/pipeline", pipeline)
        assert size - MIB < length and '"error"' not in end, (length, end)
        wait_for(lambda: not any(map(databases.temporary_files, cluster.nodes)), "the temporary files to be deleted")


@waits
def waiting_for_memory(share):
    def write(size):
        return post(node, "/db/execute?timeout=15m", two_parameters(f"INSERT INTO t {LENGTHS}", size)[0])

    with running(1, "-memory-limit", "512MiB", *NO_TIME_LIMITS) as cluster:
        node = cluster.nodes[0]
        large, small = int(0.7 * 512 * MIB / 5), MIB
        with write_lock(node):
            admitted = []
            for size in [large] + [small] * int(share * 512 * MIB / (5 * small)):
                before = node.status()["memory"]["work"]
                admitted.append(threads.submit(write, size))
                wait_for(lambda before=before: node.status()["memory"]["work"] > before, "the write to be admitted")
            begun = time.monotonic()
            for refused in [threads.submit(write, size) for size in (small, large)]:
                assert refused.result()[0] == 503, refused.result()
                assert time.monotonic() - begun >= 20
            assert node.rows("SELECT 1", "none") == [[1]]
        for status, text in (outcome.result() for outcome in admitted):
            assert status == 200 and "error" not in text, (status, text)
        assert node.rows("SELECT count(*) FROM t") == [[len(admitted)]]

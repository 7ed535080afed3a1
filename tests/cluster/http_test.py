#!/usr/bin/env python3
"""What comes in by HTTP that no program of ours sends: heads of any size, pages of other sites. The node goes on, and
nothing is written.

usage: http_test.py [name...]
"""
import socket

from harness import Cluster, run_tests, wait_for


def raw(node, data):
    """The first line of the answer to these bytes; '' when the connection ends without one."""
    with socket.create_connection((node.host, node.http), timeout=20) as s:
        try:
            s.sendall(data)
            return s.makefile("rb").readline().decode("latin-1").strip()
        except ConnectionError:
            return ""


def test_a_header_that_is_too_long_is_refused():
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        pid = node.process.pid
        chunked = b"POST /db/execute HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
        for data in (
            b"GET /readyz HTTP/1.1\r\nHost: x\r\nCookie: a=" + b"x" * 70000 + b"\r\n\r\n",
            b"GET /readyz HTTP/1.1\r\nHost: x\r\n" + b"x" * 70000 + b": a\r\n\r\n",
            chunked + b"0\r\nX-T: " + b"x" * 70000 + b"\r\n\r\n",
            chunked + b"2;" + b"x" * 1100000 + b"\r\n[]\r\n0\r\n\r\n",
        ):
            assert raw(node, data).startswith("HTTP/1.1 431 "), data[:60]
        assert node.ready() and node.process.pid == pid
        assert node.json("GET", "/debug/vars?key=process")["process"]["num_exceptions"] == 0


def test_pages_of_other_sites_change_nothing():
    foreign = {"Origin": "http://elsewhere.example", "Content-Type": "text/plain"}
    changes = [
        ("POST", "/db/execute", "CREATE TABLE evil(a)"),
        ("POST", "/db/execute?queue", '["CREATE TABLE evil(a)"]'),
        ("POST", "/db/request", '["CREATE TABLE evil(a)"]'),
        ("POST", "/db/load", "CREATE TABLE evil(a);"),
        ("POST", "/boot", "x" * 100),
        ("POST", "/snapshot", ""),
        ("POST", "/reap", ""),
        ("POST", "/leader", ""),
        ("DELETE", "/remove", '{"id":"1"}'),
        ("POST", "/db/proof?scrub", ""),
    ]
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        for method, path, body in changes:
            status, text = node.request(method, path, body, headers=foreign)
            assert status == 403 and "-http-allow-origin" in text, (method, path, status, text)
        assert node.request("POST", "/db/execute", '["CREATE TABLE evil(a)"]', headers={"Origin": "null"})[0] == 403
        # DNS rebinding: the name of the site leads to this node.
        named = {"Origin": "http://elsewhere.example:4001", "Host": "elsewhere.example:4001"}
        assert node.request("POST", "/db/execute", '["CREATE TABLE evil(a)"]', headers=named)[0] == 403
        assert (
            node.request("POST", "/db/query", '["SELECT 1"]', headers=foreign | {"Content-Type": "application/json"})[0]
            == 200
        )
        assert node.request("OPTIONS", "/db/execute", headers=foreign)[0] == 200
        assert node.rows("SELECT count(*) FROM sqlite_schema") == [[0]]
        wait_for(
            lambda: "-http-allow-origin http://elsewhere.example" in node.log(), "a line that says how to allow it"
        )
        assert node.log().count("refused a cross-origin request") == 1
        own = {"Origin": "http://" + node.http_addr}
        assert node.request("POST", "/db/execute", '["CREATE TABLE own(a)"]', headers=own) == (200, '{"results":[{}]}')
        node.stop()
        node.start(extra=["-http-allow-origin", "http://elsewhere.example"]).wait_ready()
        assert node.request("POST", "/db/execute", "CREATE TABLE allowed(a)", headers=foreign) == (
            200,
            '{"results":[{}]}',
        )
        assert (
            node.request("POST", "/db/execute", "CREATE TABLE evil(a)", headers={"Origin": "http://other.example"})[0]
            == 403
        )


if __name__ == "__main__":
    run_tests("http", globals())

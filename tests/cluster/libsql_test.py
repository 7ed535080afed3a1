#!/usr/bin/env python3
"""libSQL clients without the clients: what real ones said (tests/clients/recorder.py) is played against the leader and
a follower, which must answer as they did. And what no client shows: batons on other nodes, after a kill -9, browsers.
"""
import glob
import http.client
import json
import os
import re
import sys

from harness import Cluster, wait_for

HERE = os.path.dirname(os.path.abspath(__file__))
BATON = re.compile(r'("baton": ?")([^"]+)"')


def send(node, path, body, headers=(), method="POST"):
    connection = http.client.HTTPConnection(node.http_addr, timeout=60)
    connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body, dict(headers))
    answer = connection.getresponse()
    text = answer.read().decode()
    connection.close()
    return answer, text


def play(node, recording):
    """The number of exchanges."""
    with open(recording, encoding="utf-8") as file:
        exchanges = json.load(file)
    batons = {}
    for number, exchange in enumerate(exchanges):
        body = BATON.sub(lambda m: '%s%s"' % (m[1], batons[m[2]]), exchange["body"])
        answer, text = send(node, exchange["path"], body.encode())
        names = [m[2] for m in BATON.finditer(exchange["answer"])]
        for name, match in zip(names, BATON.finditer(text)):
            batons[name] = match[2]
        got = BATON.sub(lambda m: '%s%s"' % (m[1], names[0] if names else "unexpected"), text)
        seen = (os.path.basename(recording), number, exchange["body"], exchange["answer"], got)
        same = (answer.status, got) == (exchange["status"], exchange["answer"])
        assert same, "%s, exchange %d\n%s\nrecorded: %s\nnow:      %s" % seen
    return len(exchanges)


class Stream:
    """A client that speaks to whichever node it is told."""

    def __init__(self):
        self.baton = None

    def ask(self, node, *requests, status=200):
        answer, text = send(node, "/v2/pipeline", {"baton": self.baton, "requests": requests})
        assert answer.status == status, (answer.status, text)
        if status == 200:
            self.baton = json.loads(text)["baton"]
        return json.loads(text)

    def rows(self, node, sql):
        result = self.ask(node, execute(sql))["results"][0]
        assert result["type"] == "ok", result
        return [[v.get("value") for v in row] for row in result["response"]["result"]["rows"]]


def execute(sql):
    return {"type": "execute", "stmt": {"sql": sql}}


def one(node, sql):
    return Stream().rows(node, sql)


def clear(node):
    """Clients look at the schema, too."""
    tables = "SELECT name FROM sqlite_master WHERE type='table' AND name NOT LIKE 'sqlite~_%' ESCAPE '~'"
    for (name,) in one(node, tables):
        one(node, 'DROP TABLE "%s"' % name)


def recordings(cluster):
    found = sorted(glob.glob(os.path.join(HERE, "../clients/recorded/*.json")))
    assert found
    for recording in found:
        for node in (cluster.leader(), cluster.followers()[0]):
            clear(node)
            print("%s: %d exchanges" % (os.path.basename(recording), play(node, recording)))


def any_node_takes_a_baton(cluster):
    leader, (first, second) = cluster.leader(), cluster.followers()
    one(leader, "DROP TABLE IF EXISTS moves")
    one(leader, "CREATE TABLE moves(v)")
    stream = Stream()
    stream.ask(first, execute("BEGIN IMMEDIATE"), execute("INSERT INTO moves VALUES(1)"))
    stream.ask(second, execute("INSERT INTO moves VALUES(2)"))
    assert stream.rows(leader, "SELECT count(*) FROM moves") == [["2"]]
    assert one(first, "SELECT count(*) FROM moves") == [["0"]]
    stream.ask(second, execute("COMMIT"))
    assert one(first, "SELECT count(*) FROM moves") == [["2"]]


def a_follower_dies_and_its_transactions_go_on(cluster):
    leader, (first, second) = cluster.leader(), cluster.followers()
    stream = Stream()
    stream.ask(first, execute("BEGIN"), execute("INSERT INTO moves VALUES(3)"))
    kept = Stream()
    kept.ask(first, {"type": "store_sql", "sql_id": 1, "sql": "SELECT 1"})
    first.kill()
    old = stream.baton
    stream.ask(second, execute("COMMIT"))
    stream.baton = old  # as if that answer was lost
    assert stream.ask(leader, execute("COMMIT"))["results"][0]["type"] == "ok"
    assert one(leader, "SELECT count(*) FROM moves WHERE v=3") == [["1"]]
    assert kept.ask(second, execute("SELECT 1"), status=400)["code"] == "STREAM_EXPIRED"
    first.start().wait_ready()


def what_the_leader_takes_along_is_an_error(cluster):
    leader = cluster.leader()
    stream = Stream()
    stream.ask(leader, execute("BEGIN"), execute("INSERT INTO moves VALUES(4)"))
    leader.kill()
    other = wait_for(cluster.leader, "another leader")
    error = stream.ask(other, execute("INSERT INTO moves VALUES(5)"), status=400)
    assert error["error"] == error["message"] and error["code"] in ("STREAM_EXPIRED", "TRANSACTION_TIMEOUT"), error
    assert stream.ask(other, execute("INSERT INTO moves VALUES(6)"))["results"][0]["error"]["code"] == "SQLITE_ABORT"
    assert one(other, "SELECT count(*) FROM moves WHERE v>3") == [["0"]]
    assert stream.rows(other, "ROLLBACK") == [] and stream.rows(other, "SELECT max(v) FROM moves") == [["3"]]
    leader.start().wait_ready()


def pages_and_probes(cluster):
    node = cluster.leader()
    preflight = {"Origin": "https://app.example", "Access-Control-Request-Headers": "authorization"}
    answer, _ = send(node, "/v2/pipeline", None, preflight, "OPTIONS")
    assert answer.status == 200 and answer.headers["Access-Control-Allow-Origin"] == "*"
    assert "authorization" in answer.headers["Access-Control-Allow-Headers"]
    answer, text = send(node, "/v2/pipeline", "nonsense")
    assert answer.status == 400 and answer.headers["Content-Type"] == "application/json" and json.loads(text)["code"]
    assert answer.headers["Access-Control-Allow-Origin"] == "*"
    # Nobody needs a password here: a page that somebody happens to look at must not write.
    answer, text = send(node, "/v2/pipeline", {"requests": []}, {"Origin": "https://app.example"})
    assert answer.status == 403 and "-http-allow-origin" in json.loads(text)["message"]
    for path, status in {"/v2": 200, "/v3": 200, "/v3-protobuf": 404, "/v1/jobs": 404}.items():
        assert send(node, path, None, method="GET")[0].status == status, path


def memory_of(node):
    """The most that its process ever had, in MiB."""
    with open("/proc/%d/status" % node.process.pid, encoding="ascii") as file:
        return int(re.search(r"VmHWM:\s+(\d+)", file.read())[1]) // 1024


def a_long_read_takes_no_memory(cluster):
    leader, follower = cluster.leader(), cluster.followers()[0]
    rows, size = 60_000, 2_000
    sql = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) SELECT i, hex(zeroblob(%d)) FROM n"
    question = {"batch": {"steps": [{"stmt": {"sql": sql % (rows, size // 2)}}]}}
    open_ones = lambda: leader.status()["store"]["transactions"]["open"]  # noqa: E731
    for node in (leader, follower):
        before = memory_of(leader), memory_of(node)
        connection = http.client.HTTPConnection(node.http_addr, timeout=60)
        connection.request("POST", "/v3/cursor", json.dumps(question))
        lines = [json.loads(line) for line in connection.getresponse() if not line.startswith(b'{"type":"row"')]
        assert [line.get("type") for line in lines] == [None, "step_begin", "step_end", "replication_index"], lines
        # Half of it, and the client has gone.
        connection.request("POST", "/v3/cursor", json.dumps(question))
        half = [json.loads(line) for line, _ in zip(connection.getresponse(), range(rows // 2))]
        seen = [line["row"][0]["value"] for line in half if line.get("type") == "row"]
        assert seen == [str(i + 1) for i in range(rows // 2 - 2)], seen[-1]
        connection.close()
        wait_for(lambda: open_ones() == 0, "nothing is held for it any more")
        grown = memory_of(leader) - before[0], memory_of(node) - before[1]
        assert max(grown) < 60, "%s MiB for an answer of %d" % (grown, rows * size >> 20)


def main():
    with Cluster(3) as cluster:
        cluster.start()
        served = lambda: send(cluster.leader(), "/v2/pipeline", {"requests": []})[0].status == 200  # noqa: E731
        wait_for(served, "all nodes know the protocol")
        tests = (
            recordings,
            any_node_takes_a_baton,
            a_follower_dies_and_its_transactions_go_on,
            what_the_leader_takes_along_is_an_error,
            pages_and_probes,
            a_long_read_takes_no_memory,
        )
        for test in tests:
            print("==> " + test.__name__, flush=True)
            test(cluster)
    print("libsql: %d passed, 0 failed" % len(tests))


if __name__ == "__main__":
    sys.exit(main())

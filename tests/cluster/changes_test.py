#!/usr/bin/env python3
"""GET /db/changes on real nodes: listeners that come and go, nodes that die, slow ones, refusals.

By hand with other seeds, and for longer: RQ_SEED=7 RQ_ROUNDS=20."""
import base64
import contextlib
import http.client
import json
import os
import random
import socket
import threading
import time
import urllib.request

from event_source import EventSource, Refused
from harness import SHORT_TIMEOUTS, Cluster, Writers, basic, run_tests, wait_for

SEED, ROUNDS = int(os.environ.get("RQ_SEED", "1")), int(os.environ.get("RQ_ROUNDS", "2"))


class Listener(threading.Thread):
    """Listens to one node after the other, as a browser comes back, and remembers what it was told."""

    def __init__(self, nodes, seed, tables=""):
        super().__init__(daemon=True)
        self.nodes, self.random = nodes, random.Random(seed)
        self.source = EventSource("/db/changes?since=0" + ("&tables=" + tables if tables else ""))
        self.told = []  # (index, seq, element as text)
        self.problem, self.connections = None, 0
        self.stopping = threading.Event()

    def run(self):
        while not self.stopping.is_set() and self.problem is None:
            patience = self.random.randrange(1, 400)  # events until it goes elsewhere
            node = self.random.choice(self.nodes)
            try:
                self.connections += 1
                for event in self.source.events(node.http_addr, timeout=15):
                    self.take(event)
                    patience -= 1
                    if patience == 0 or self.stopping.is_set():
                        break
            except Refused as refused:
                if refused.status != 503:  # the node has just begun
                    self.problem = refused
            except (OSError, http.client.HTTPException):
                pass
            except AssertionError as error:
                self.problem = error
            time.sleep(0.01)

    def take(self, event):
        element = json.loads(event.data)
        place = (element["index"], element["seq"])
        last = self.told[-1][:2] if self.told else (0, 0)
        if place[0] == last[0] and place <= last:
            return  # the beginning of a transaction whose end got lost with the connection
        assert event.type == "message", event.data
        assert place > last, "%s behind %s" % (place, last)
        self.told.append((*place, event.data))


def everything(node, tables=""):
    """All elements that a node holds."""
    newest = node.applied()
    told = []
    connection = http.client.HTTPConnection(node.http_addr, timeout=30)
    connection.request("GET", "/db/changes?since=0&tables=" + tables, headers={"Accept": "application/x-ndjson"})
    with contextlib.closing(connection), connection.getresponse() as response:
        assert response.status == 200
        for line in response:
            element = json.loads(line)
            last = element.pop("id", None) is not None
            if "seq" in element:
                told.append(element)
            if element["index"] >= newest and last:
                return told
    raise AssertionError("the stream ended")


def same(wanted, told, who):
    for a, b in zip(wanted, told):
        assert a == b, "%s was told %s, not %s" % (who, str(b)[:300], str(a)[:300])
    assert len(wanted) == len(told), "%s was told %d elements, not %d" % (who, len(told), len(wanted))


def rebuilt(told, table):
    """The rows of a table as the events tell them."""
    rows = {}
    for element in told:
        for event in element["events"]:
            if event["table"] == table:
                rows.pop(event.get("old_row_id"), None)
                if "after" in event:
                    rows[event["new_row_id"]] = event["after"]
    return rows


def test_each_listener_gets_each_index_once():
    with Cluster(3, [*SHORT_TIMEOUTS, "-watch"]) as cluster:
        cluster.start()
        first = cluster.nodes[0]
        first.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, v INTEGER)")
        first.execute("CREATE TABLE large(id INTEGER PRIMARY KEY, v)")
        rng = random.Random(SEED)
        listeners = [Listener(cluster.nodes, SEED * 100 + i) for i in range(9)]
        for listener in listeners:
            listener.start()
        with Writers(cluster.live, 3) as writers:
            for _ in range(ROUNDS):
                wait_for(lambda goal=len(writers.acknowledged) + 300: len(writers.acknowledged) > goal, "writes", 60)
                victim = rng.choice(cluster.nodes)
                victim.kill()
                cluster.leader()
                wait_for(lambda goal=len(writers.acknowledged) + 100: len(writers.acknowledged) > goal, "writes", 60)
                victim.start().wait_ready()
            cluster.leader().execute(
                "WITH n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<90)"
                " INSERT INTO large(v) SELECT hex(zeroblob(50000)) FROM n"
            )  # comes in several pieces
        cluster.settle()
        wanted = everything(first)
        end = (wanted[-1]["index"], wanted[-1]["seq"])
        for listener in listeners:
            wait_for(lambda x=listener: x.problem or (x.told and x.told[-1][:2] >= end), "a listener at the end", 60)
            listener.stopping.set()
            assert listener.problem is None, listener.problem
            same(wanted, [json.loads(told[2]) for told in listener.told], "a listener")
        for node in cluster.nodes[1:]:
            same(wanted, everything(node), node.id)
        assert any(element.get("more") for element in wanted)
        rows = {row[0]: row[1] for row in first.rows("SELECT id, v FROM t")}
        assert {row["id"]: row["v"] for row in rebuilt(wanted, "t").values()} == rows
        assert len(rebuilt(wanted, "large")) == 90
        print("     %d elements, %d connections" % (len(wanted), sum(x.connections for x in listeners)))


def next_element(events):
    return json.loads(next(events).data)


@basic
def test_tables_and_forms():
    with Cluster(1, ["-watch"]) as cluster:
        node = cluster.start().nodes[0]
        node.execute("CREATE TABLE a(v)", "CREATE TABLE b(v)")
        source = EventSource("/db/changes?tables=B")
        events = source.events(node.http_addr)
        begin = next(events)
        assert begin.type == "reset" and source.retry_ms == 1000
        index = node.json("POST", "/db/execute?raft_index", ["INSERT INTO a VALUES(1)"])["raft_index"]
        node.execute("INSERT INTO b VALUES('<x>')")
        element = next_element(events)
        assert element["index"] > index > json.loads(begin.data)["index"]
        assert element["events"] == [{"op": "INSERT", "table": "b", "new_row_id": 1, "after": {"v": "<x>"}}]
        node.execute("DROP TABLE a")  # fires for nobody's rows: all are told
        assert next_element(events)["schema"] is True

        # Behind an index that an answer to a write has named.
        later = EventSource("/db/changes?since=%d" % index).events(node.http_addr)
        assert next_element(later)["events"] == element["events"]

        # An orderly end, so that whoever listens comes back.
        waiting = threading.Thread(target=node.stop)
        waiting.start()
        assert list(events) == []
        assert source.ended
        waiting.join()


def test_refusals():
    with Cluster(2) as cluster:
        node, other = cluster.nodes
        node.start().wait_ready()
        status, text = node.request("GET", "/db/changes")
        assert (status, text) == (503, "changes are not kept: start a voting node with -watch\n"), (status, text)
        other.args.append("-watch")
        other.start().wait_ready()
        begun = other.json("GET", "/status")["store"]["raft"]["applied_index"]
        other.execute("CREATE TABLE t(v)")
        for path, wanted in (
            ("/db/changes?since=x", "since is not a valid index\n"),
            ("/db/changes?since=-3", "since is not a valid index\n"),
            ("/db/changes?since=3-x", "since is not a valid index\n"),
            ("/db/changes?since=3-7", None),
        ):
            status, text = other.request("GET", path)
            assert status == 400 if wanted else 410, (path, status, text)
            assert wanted is None or text == wanted, text
        assert other.request("POST", "/db/changes")[0] == 405
        assert other.request("GET", "/db/changesX")[0] == 404
        ahead = other.applied() + 1000
        status, text = other.request("GET", "/db/changes?since=%d" % ahead)
        assert status == 410 and "another history" in text, text
        assert json.loads(text)["first_index"] <= json.loads(text)["last_index"] <= other.applied() + 1, text
        # Browsers can't read a refusal.
        event = next(EventSource("/db/changes", str(ahead)).events(other.http_addr))
        assert event.type == "reset" and begun <= int(event.id.split("-")[0]) <= other.applied(), event.data


def test_ddl_resets_only_the_subscribers_of_the_table():
    with Cluster(1, ["-watch"]) as cluster:
        node = cluster.start().nodes[0]
        node.execute("CREATE TABLE a(v)", "CREATE TABLE b(v)")
        a, b = (EventSource("/db/changes?tables=" + name).events(node.http_addr) for name in "ab")
        assert next(a).type == next(b).type == "reset"
        node.execute("INSERT INTO a VALUES(1)", "DROP TABLE a")
        assert next_element(a)["events"][0]["after"] == {"v": 1}
        reset = next(a)
        assert (reset.type, json.loads(reset.data)["reset"]) == ("reset", "table a was dropped")
        assert next(b).type == "message"


def test_a_table_that_cannot_be_captured_is_reported():
    with Cluster(1, ["-watch"]) as cluster:
        node = cluster.start().nodes[0]
        early = EventSource("/db/changes?tables=f").events(node.http_addr)
        next(early)
        node.execute("CREATE VIRTUAL TABLE f USING fts5(a)", "CREATE VIEW v AS SELECT 1", "CREATE TABLE t(a)")
        assert "f is now a virtual table" in next_element(early)["reset"]
        for names, words in (("F", "f is a virtual table"), ("v", "v is a view"), ("f_data", "f_data is internal")):
            status, text = node.request("GET", "/db/changes?tables=" + names)
            assert status == 400 and text.startswith(words), (status, text)
        url = "http://%s/db/changes?fmt=json&tables=t,F,v" % node.http_addr
        with urllib.request.urlopen(url, timeout=30) as stream:
            assert stream.headers["X-Rqlite-Warning"].startswith("f is a virtual table")
            node.execute("INSERT INTO f VALUES(1)", "INSERT INTO t VALUES(2)")
            events = next(json.loads(line)["events"] for line in stream if b'"after"' in line)
            assert [(event["table"], event["after"]) for event in events] == [("t", {"a": 2})], events


def test_an_id_of_another_cluster_is_not_resumed():
    with Cluster(1, ["-watch"]) as cluster:
        node = cluster.start().nodes[0]
        node.execute("CREATE TABLE t(v)")
        index, history = next(EventSource("/db/changes").events(node.http_addr)).id.split("-")
        node.execute("INSERT INTO t VALUES(1)")
        other = "%s-%d" % (index, int(history) ^ 1)
        for last_id, kind in ((index + "-" + history, "message"), ("0", "message"), (other, "reset"), (index, "reset")):
            assert next(EventSource("/db/changes", last_id).events(node.http_addr)).type == kind, last_id
        assert node.request("GET", "/db/changes?since=" + other)[0] == 410


def test_a_reconnecting_client_of_json_lines_gets_no_event_stream():
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        assert node.request("GET", "/db/changes", headers={"Last-Event-ID": "3"}) == (200, "retry: 1000\n\n")
        assert node.request("GET", "/db/changes?fmt=json", headers={"Last-Event-ID": "3"})[0] == 503


def test_who_takes_nothing_is_cut_off():
    with Cluster(1, ["-watch"]) as cluster:
        node = cluster.start().nodes[0]
        node.execute("CREATE TABLE t(v)")
        with socket.socket() as lazy:
            lazy.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            lazy.connect((node.host, node.http))
            lazy.sendall(b"GET /db/changes HTTP/1.1\r\nHost: x\r\n\r\n")
            wait_for(lambda: node.status("changes")["listeners"] == 1, "a listener")
            for _ in range(12):
                node.execute("INSERT INTO t VALUES(hex(zeroblob(500000)))")
            wait_for(lambda: node.status("changes")["cut_off"] == 1, "its end", 30, 0.1)
        assert node.status("changes")["listeners"] == 0


def test_users():
    users = [
        {"username": "ann", "password": "a", "perms": ["all"]},
        {"username": "bob", "password": "b", "perms": ["query"]},
        {"username": "eve", "password": "e", "perms": ["execute"]},
    ]
    with Cluster(1, ["-watch"]) as cluster:
        node = cluster.nodes[0]
        path = os.path.join(cluster.base, "users.json")

        def write(entries):
            with open(path + ".new", "w") as file:
                json.dump(entries, file)
            os.replace(path + ".new", path)

        write(users + [{"username": "*", "perms": ["ready"]}])
        node.args += ["-auth", path]
        node.start().wait_ready()

        def listen(name):
            credentials = base64.b64encode(("%s:%s" % (name, name[0])).encode()).decode()
            return EventSource("/db/changes", headers={"Authorization": "Basic " + credentials})

        with contextlib.suppress(Refused):
            next(listen("eve").events(node.http_addr))
            raise AssertionError("eve may listen")
        source = listen("bob")
        bob, ann = source.events(node.http_addr), listen("ann").events(node.http_addr)
        assert next(bob).type == next(ann).type == "reset"
        write(users[:1] + [{"username": "*", "perms": ["ready"]}])
        with contextlib.suppress(OSError, http.client.HTTPException):
            assert list(bob) == []
        assert not source.ended  # it was thrown out
        next_one = threading.Thread(target=lambda: next(ann))
        next_one.start()
        credentials = "Basic " + base64.b64encode(b"ann:a").decode()
        node.request("POST", "/db/execute", ["CREATE TABLE t(v)"], headers={"Authorization": credentials})
        next_one.join(20)
        assert not next_one.is_alive()


if __name__ == "__main__":
    run_tests("changes", globals())

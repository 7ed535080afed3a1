#!/usr/bin/env python3
"""-cdc-config: a consumer rebuilds the tables from the events alone.

usage: cdc_test.py [--seed N] [--rounds N] [name...]     (RQLITED: the program)
"""
import http.client
import http.server
import json
import os
import random
import re
import subprocess
import sys
import tempfile
import threading

from harness import COMMIT_SEED, SHORT_TIMEOUTS, Cluster, Node, free_port, run_tests, wait_for
from rebuilt import Rebuilt

SEED, ROUNDS = COMMIT_SEED, 4

SCHEMA = [
    "CREATE TABLE t(id INTEGER PRIMARY KEY, k INT UNIQUE, v, twice AS (k * 2), thrice AS (k * 3) STORED)",
    "CREATE TABLE w(k PRIMARY KEY, v) WITHOUT ROWID",
    "CREATE TABLE parent(id INTEGER PRIMARY KEY, n)",
    "CREATE TABLE child(id INTEGER PRIMARY KEY, p REFERENCES parent(id) ON DELETE CASCADE ON UPDATE CASCADE)",
    "CREATE TABLE orphan(id INTEGER PRIMARY KEY, p REFERENCES parent(id) ON DELETE SET NULL)",
    "CREATE TABLE log(id INTEGER PRIMARY KEY AUTOINCREMENT, what, k)",
    "CREATE TABLE big(id INTEGER PRIMARY KEY, v)",
    "CREATE TABLE plain(a, b)",
    "CREATE TABLE mark(id INTEGER PRIMARY KEY)",
    "CREATE TRIGGER t_insert AFTER INSERT ON t BEGIN INSERT INTO log(what, k) VALUES('new', NEW.k); END",
    "CREATE TRIGGER t_update BEFORE UPDATE ON t BEGIN "
    "SELECT CASE NEW.v WHEN 'abort' THEN RAISE(ABORT, 'a') WHEN 'fail' THEN RAISE(FAIL, 'f') WHEN 'ignore' THEN "
    "RAISE(IGNORE) END; INSERT INTO log(what, k) VALUES('set', OLD.k); END",
    "CREATE VIRTUAL TABLE ft USING fts5(x)",
]


class Hook:
    """A web hook that now and then refuses, is slow, or hangs up when it has the batch."""

    def __init__(self, seed, nodes=lambda: []):
        self.random, self.nodes = random.Random(seed), nodes
        self.copy, self.seen = Rebuilt(), (0, 0)
        self.calm, self.refusing = False, False
        self.resets, self.repeated, self.pieces, self.largest, self.broken = [], 0, 0, 0, None
        self.lock, self.port = threading.Lock(), free_port()
        hook = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                length = int(self.headers["Content-Length"])
                body = self.rfile.read(length)
                if len(body) < length:  # the leader died meanwhile
                    self.close_connection = True
                    return
                with hook.lock:
                    chance = 0 if hook.refusing else 1 if hook.calm else hook.random.random()
                    if chance > 0.1 and hook.broken is None:
                        try:
                            hook.take(body)
                        except Exception as error:  # noqa: BLE001: told by the test's own thread
                            hook.broken = error
                if chance < 0.15 and chance > 0.1:
                    self.close_connection = True
                    return
                self.send_response(204 if chance > 0.1 else 503)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_):
                pass

        class Server(http.server.ThreadingHTTPServer):
            def handle_error(self, request, client_address):
                pass  # a killed leader hangs up

        self.server = Server(("127.0.0.1", self.port), Handler)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def take(self, body):
        self.largest = max(self.largest, len(body))
        for element in json.loads(body)["payload"]:
            place = (element["index"], element["seq"])
            if place <= self.seen:
                self.repeated += 1
                continue
            self.seen = place
            self.pieces += "more" in element
            if "reset" in element:
                self.resets.append(element["reset"])
                self.copy.tables, self.misfit = {}, None
                self.begin_anew(element["index"])
            self.copy.strict = place[0] > self.strict_behind
            try:
                for event in element["events"]:
                    self.copy.apply(event)
            except AssertionError as error:  # rows that follow DDL: the entry must end in a reset
                self.misfit = error
            if self.misfit and "more" not in element:
                raise self.misfit
            if "more" not in element and not ("reset" in element and isinstance(self, SnapshotHook)):
                self.complete = element["index"]

    strict_behind, complete, misfit = 0, 0, None

    def begin_anew(self, index):
        """Without `snapshot` the tables are read. What is read may be newer: until there, changes are repeated."""

        def one():
            for node in self.nodes():
                if node.alive() and node.ready() and node.applied() >= index:
                    self.copy.read(node)
                    self.strict_behind = node.applied()
                    return True
            return False

        wait_for(one, "a node at index %d" % index)

    def close(self):
        self.server.shutdown()
        self.server.server_close()


class SnapshotHook(Hook):
    """With `snapshot` the rows come by themselves."""

    def begin_anew(self, index):
        pass


class Writer:
    """Requests of all kinds, many of which fail in part or as a whole."""

    def __init__(self, seed):
        self.random, self.names = random.Random(seed), 0

    def value(self):
        return self.random.choice(
            ["1", "-7.25", "9e999", "-9e999", "'text'", "x'00ff41'", "NULL", "1e21", "2.0"]
            + ["9223372036854775807", "''", "x''"]
        )

    def name(self, stem):
        self.names += 1
        return "%s%d" % (stem, self.names)

    def statement(self):
        r = self.random
        k, other, v = r.randrange(60), r.randrange(60), self.value()
        return r.choice(
            [
                "INSERT INTO t(k, v) VALUES(%d, %s)" % (k, v),
                "INSERT INTO t(k, v) VALUES(%d, 1), (%d, 2), (%d, 3)" % (k, other, k),  # fails behind two rows
                "INSERT OR FAIL INTO t(k, v) VALUES(%d, 1), (%d, 2), (%d, 3)" % (k, other, k),  # keeps them
                "INSERT OR IGNORE INTO t(k, v) VALUES(%d, 1), (%d, 2)" % (k, other),
                "INSERT OR ROLLBACK INTO t(k, v) VALUES(%d, 1), (%d, 2)" % (k, k),
                "REPLACE INTO t(id, k, v) VALUES(%d, %d, %s)" % (other, k, v),
                "INSERT INTO t(k, v) VALUES(%d, %s) ON CONFLICT(k) DO UPDATE SET v = excluded.v" % (k, v),
                "UPDATE t SET v = %s WHERE k < %d" % (v, k),
                "UPDATE OR REPLACE t SET k = %d WHERE k = %d" % (k, other),
                "UPDATE t SET k = k + 1 WHERE k > %d" % k,
                "UPDATE t SET id = id + 1000 WHERE k = %d" % k,
                "UPDATE t SET v = '%s' WHERE k > %d" % (r.choice(["abort", "fail", "ignore"]), k),
                "DELETE FROM t WHERE k %% 7 = %d" % (k % 7),
                "DELETE FROM " + r.choice(["t", "w", "log", "plain"]),
                "REPLACE INTO w VALUES(%d, %s), (%d, %s)" % (k, v, other, v),
                "INSERT INTO w VALUES('%d', %s) ON CONFLICT DO UPDATE SET v = 'again'" % (k, v),
                "UPDATE w SET k = k + 0.5 WHERE k > %d" % k,
                "INSERT OR IGNORE INTO parent(id, n) VALUES(%d, %s), (%d, %s)" % (k % 9, v, other % 9, v),
                "INSERT INTO child(p) VALUES(%d), (%d)" % (k % 9, other % 9),
                "INSERT INTO orphan(p) VALUES(%d)" % (k % 9),
                "UPDATE parent SET id = id + 100 WHERE id = %d" % (k % 9),
                "DELETE FROM parent WHERE id = %d" % (k % 9),
                "INSERT INTO plain VALUES(%s, %s)" % (v, self.value()),
                "INSERT INTO ft VALUES('word%d word%d')" % (k, other),
                "DELETE FROM ft WHERE rowid = %d" % k,
                "INSERT INTO nothing VALUES(1)",
            ]
        )

    def schema_change(self):
        r = self.random
        new, table = self.name("made"), r.choice(["plain", "w"])
        column = self.name("add")
        return r.choice(
            [
                ["CREATE TABLE %s(a, b)" % new, "INSERT INTO %s VALUES(1, x'01'), (2, 9e999)" % new],
                ["CREATE TABLE %s AS SELECT id, k, v FROM t" % new, "UPDATE %s SET v = 1 WHERE k > 30" % new],
                [
                    "CREATE TABLE %s(a, b)" % new,
                    "INSERT INTO %s VALUES(1, 2)" % new,
                    "ALTER TABLE %s RENAME TO %sr1" % (new, new),
                    "ALTER TABLE %sr1 RENAME COLUMN b TO br1" % new,
                    "INSERT INTO %sr1(a, br1) VALUES(3, 4)" % new,
                ],
                [
                    "ALTER TABLE %s ADD COLUMN %s DEFAULT %s" % (table, column, column[3:]),
                    "REPLACE INTO w(k, v) VALUES(1, 2)",
                    "INSERT INTO plain(a) VALUES(1)",
                    "UPDATE %s SET %s = 5" % (table, column),
                ],
                [
                    "CREATE TABLE %s(a, b, c)" % new,
                    "INSERT INTO %s VALUES(1, 2, 3)" % new,
                    "ALTER TABLE %s DROP COLUMN b" % new,
                    "INSERT INTO %s VALUES(4, 5)" % new,
                ],
                ["CREATE TABLE %s(a)" % new, "INSERT INTO %s VALUES(1)" % new, "DROP TABLE " + new],
            ]
        )

    def request(self):
        """(query, statements)"""
        r = self.random
        if r.random() < 0.08:
            return r.choice(["", "?transaction"]), self.schema_change()
        some = [self.statement() for _ in range(r.choice([1, 1, 3, 8]))]
        if r.random() < 0.15:
            middle = r.randrange(len(some) + 1)
            return "", [
                "BEGIN",
                *some[:middle],
                "SAVEPOINT s",
                *some[middle:],
                r.choice(["ROLLBACK TO s", "RELEASE s"]),
                self.statement(),
                r.choice(["COMMIT", "ROLLBACK"]),
            ]
        return r.choice(["", "", "?transaction"]), some


def send(node, path, body, timeout=20):
    """Whatever comes of it: only the events and the database have to agree."""
    try:
        return node.request("POST", path, body, timeout)[0]
    except (OSError, http.client.HTTPException):
        return 0


def config(folder, hook, **keys):
    path = os.path.join(folder, "cdc.json")
    keys = {
        "endpoint": "http://127.0.0.1:%d/" % hook.port,
        "max_batch_delay": "10ms",
        "high_watermark_interval": "300ms",
        "transmit_min_backoff": "10ms",
        **keys,
    }
    with open(path, "w", encoding="utf-8") as file:
        json.dump(keys, file)
    return path


def compare(cluster, hook, number):
    """The consumer has all that was committed, and exactly that."""
    wait_for(
        lambda: send(cluster.any(), "/db/execute", ["INSERT OR IGNORE INTO mark VALUES(%d)" % number]) == 200
        and cluster.leader().rows("SELECT 1 FROM mark WHERE id = %d" % number, "strong"),
        "a last write",
        60,
    )
    wait_for(lambda: hook.broken or number in hook.copy.tables.get("mark", {}), "the last event", 60)
    # A reset may have brought that row early; this one follows all that is still to come.
    index = cluster.leader().json("POST", "/db/execute?raft_index", ["UPDATE mark SET id = id"])["raft_index"]
    wait_for(lambda: hook.broken or hook.complete >= index, "the last element", 60)
    if hook.broken:
        raise hook.broken
    cluster.settle()
    with hook.lock:
        difference = hook.copy.differences(cluster.leader())
    assert not difference, difference


def rebuild(snapshot, rounds):
    rng = random.Random(SEED)
    writer = Writer(SEED)
    with Cluster(3, args=[*SHORT_TIMEOUTS, "-fk"]) as c:
        hook = (SnapshotHook if snapshot else Hook)(SEED, lambda: c.nodes)
        for node in c.nodes:
            node.args += ["-cdc-config", config(c.base, hook, snapshot=snapshot, max_batch_bytes=1 << 20)]
        c.start()
        c.nodes[0].execute(*SCHEMA)
        backup = None
        for number in rounds:
            requests = rng.randrange(20, 60)
            killed = rng.randrange(requests)
            for i in range(requests):
                if i == killed:  # with changes that it hasn't delivered
                    leader, hook.refusing = c.leader(), True
                    threading.Timer(rng.random() * 0.1, leader.kill).start()
                query, statements = writer.request()
                send(rng.choice(c.live()), "/db/execute" + query, statements)
            wait_for(lambda: not leader.alive(), "the leader to die")
            hook.refusing = False
            if number % 4 == 2:
                backup = get(c.leader(), "/db/backup")
            if number % 4 == 3 and backup is not None:
                wait_for(lambda: send(c.leader(), "/db/load", backup) == 200, "a load")
            if number % 4 == 0:
                many = "INSERT INTO big(v) SELECT i || ' of many' FROM (WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL "
                send(c.leader(), "/db/execute", [many + "SELECT i+1 FROM n WHERE i < 100000) SELECT i FROM n)"])
                send(c.leader(), "/db/execute", ["DELETE FROM big WHERE id % 3 > 0"])
            leader.start().wait_ready()
            compare(c, hook, number)
            if number % 10 == 0:
                print("round %d: %d events" % (number, hook.copy.events), flush=True)
        print(
            "cdc: seed %d, %d events, %d repeated elements, %d pieces, %d resets"
            % (SEED, hook.copy.events, hook.repeated, hook.pieces, len(hook.resets)),
            flush=True,
        )
        assert hook.pieces > 0 or not any(number % 4 == 0 for number in rounds)
        assert hook.largest <= 1 << 20, hook.largest
        hook.close()


def get(node, path):
    connection = http.client.HTTPConnection(node.host, node.http, timeout=30)
    try:
        connection.request("GET", path)
        return connection.getresponse().read()
    finally:
        connection.close()


def test_the_tables_can_be_rebuilt_from_events():
    rebuild(snapshot=False, rounds=range(1, ROUNDS + 1))


def test_the_tables_can_be_rebuilt_from_a_snapshot_and_events():
    rebuild(snapshot=True, rounds=range(2, ROUNDS // 2 + 2))


def wait_for_position(leader, hook):
    """A change is delivered, and an entry of the log says so."""
    written = leader.json("POST", "/db/execute?raft_index", ["INSERT INTO mark VALUES(1)"])["raft_index"]
    wait_for(lambda: 1 in hook.copy.tables.get("mark", {}), "the first event")
    wait_for(lambda: leader.applied() > written, "a noted position")


def test_a_member_that_came_by_image_sends_what_the_others_have():
    """The endpoint is down while changes come in. Then a node leads that has never seen their entries."""
    with Cluster(2) as c:
        hook = Hook(SEED)
        hook.calm = True
        path = config(c.base, hook)
        port, hook.port = hook.port, free_port()
        dead = config(tempfile.mkdtemp(dir=c.base), hook)
        for node in c.nodes:
            node.args += ["-cdc-config", path]
        c.start()
        c.nodes[0].execute("CREATE TABLE mark(id INTEGER PRIMARY KEY)")
        wait_for_position(c.nodes[0], hook)
        for node in c.nodes:  # from now on to where nobody is
            node.stop()
            node.args[-1] = dead
        for node in c.nodes:
            node.start()
        for node in c.nodes:
            node.wait_ready()
        for i in range(2, 50):
            c.leader().execute("INSERT INTO mark VALUES(%d)" % i)
        c.outgrow_log()
        new = Node(c.base, "new", ["-cdc-config", path])
        c.nodes.append(new)
        new.start(join=[c.nodes[0].raft_addr]).wait_ready()
        assert not hook.resets
        wait_for(lambda: c.leader().request("POST", "/leader?wait", {"id": "new"})[0] == 200, "its turn")
        wait_for(lambda: len(hook.copy.tables["mark"]) == 49 or hook.broken, "what the others have")
        assert (hook.broken, hook.resets) == (None, [])
        assert "is sent a reset event" not in new.log()
        assert port != hook.port
        hook.close()


def test_who_has_no_config_says_that_it_sends_nothing():
    with Cluster(2) as c:
        hook = Hook(SEED)
        c.nodes[0].args += ["-cdc-config", "http://joe:secret@127.0.0.1:%d/?token=secret" % hook.port]
        c.start()
        c.nodes[0].execute("CREATE TABLE mark(id INTEGER PRIMARY KEY)")
        wait_for_position(c.nodes[0], hook)
        c.nodes[0].request("POST", "/leader?wait", {"id": c.nodes[1].id})
        wait_for(lambda: "this node is the leader but has no -cdc-config" in c.nodes[1].log(), "a warning")
        c.nodes[0].execute("INSERT INTO mark VALUES(2)")
        assert 2 not in hook.copy.tables["mark"]
        c.nodes[1].request("POST", "/leader?wait", {"id": c.nodes[0].id})
        wait_for(lambda: 2 in hook.copy.tables["mark"], "what came meanwhile")
        assert "secret" not in c.nodes[0].log() + json.dumps(c.nodes[0].status())
        assert "secret" not in c.nodes[0].request("GET", "/debug/vars")[1]
        hook.close()


def test_a_filter_that_cannot_be_served_is_reported():
    with Cluster(1) as c:
        hook = Hook(SEED)
        c.nodes[0].args += ["-cdc-config", config(c.base, hook, table_filter="^docs")]
        node = c.start().nodes[0]
        node.execute(*["CREATE VIRTUAL TABLE %s USING fts5(a)" % name for name in ("docs", "other")])
        wait_for(lambda: node.status()["cdc"]["uncaptured_tables"] == ["docs"], "the table in /status")
        node.execute("DROP TABLE docs")
        wait_for(lambda: node.status()["cdc"]["uncaptured_tables"] == [], "an empty list")
        assert node.log().count("is a virtual table, and its changes are not captured") == 1
        assert "rqlite_vars_cdc_service_num_events_tx_ok" in node.request("GET", "/metrics")[1]
        hook.close()


def test_a_dump_with_a_virtual_table_loads_after_changes_were_delivered():
    with Cluster(1) as c:
        hook = Hook(SEED, lambda: c.nodes)
        c.nodes[0].args += ["-cdc-config", config(c.base, hook)]
        node = c.start().nodes[0]
        node.execute("CREATE VIRTUAL TABLE f USING fts5(a)", "INSERT INTO f VALUES('word')")
        dump = get(node, "/db/backup?fmt=sql")
        node.execute("DROP TABLE f", "CREATE TABLE mark(id INTEGER PRIMARY KEY)")
        wait_for_position(node, hook)
        assert "error" not in node.json("POST", "/db/load", dump)
        assert node.rows("SELECT a FROM f('word')") == [["word"]]
        compare(c, hook, 2)
        hook.close()


def test_starts_that_are_refused():
    with Cluster(1) as c:
        node = c.nodes[0]
        for value, words in (
            ("/none.json", "failed to create CDC Service: failed to create CDC config: "),
            ({"endpoint": "ftp://x"}, 'CDC Service: failed to create sink: cdc: unsupported scheme "ftp"'),
            ({"endpoint": "stdout", "table_filter": "("}, 'failed to create CDC config: invalid regexp "(": '),
            ({"endpoint": "https://localhost", "tls": {"ca_cert_file": "/none"}}, "failed to build TLS config: "),
            ({"endpoint": "stdout", "max_batch_bytes": "1MB"}, "max_batch_bytes"),
            ({"endpoint": "file:/none/changes"}, "failed to create sink: "),
        ):
            if isinstance(value, dict):
                with open(c.base + "/bad.json", "w", encoding="utf-8") as file:
                    json.dump(value, file)
                value = c.base + "/bad.json"
            node.start(extra=["-cdc-config", value])
            assert node.process.wait(20) == 1, words
            assert words in node.log(), (words, node.log()[-500:])
        node.start(extra=["-raft-non-voter", "-join", "127.0.0.1:1", "-cdc-config", "stdout"])
        assert node.process.wait(20) == 1
        assert "CDC cannot be enabled on non-voting nodes" in node.log()


def test_the_web_hook_of_the_manual():
    """It checks the signature, and prints what is new."""
    with open(os.path.join(os.path.dirname(__file__), "../../docs/develop/changes.md"), encoding="utf-8") as file:
        program = re.search(r"```python\n(.*?)```", file.read(), re.S).group(1)
    port = free_port()
    with Cluster(1) as c, open(c.base + "/printed", "wb") as out:
        program = program.replace("8000", str(port))
        with subprocess.Popen([sys.executable, "-c", program], stdout=out, stderr=subprocess.DEVNULL) as hook:
            try:
                with open(c.base + "/cdc.json", "w", encoding="utf-8") as file:
                    url = "http://localhost:%d/" % port
                    config = {"endpoint": url, "signature": "a long random text", "transmit_min_backoff": "10ms"}
                    json.dump(config, file)
                c.nodes[0].args += ["-cdc-config", c.base + "/cdc.json"]
                c.start()
                c.nodes[0].execute("CREATE TABLE t(id INTEGER PRIMARY KEY)", "INSERT INTO t VALUES(7)")
                event = "[{'op': 'INSERT', 'table': 't', 'new_row_id': 7, 'after': {'id': 7}}]\n"
                wait_for(lambda: read(c.base + "/printed") == event, "the event")
            finally:
                hook.kill()


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


if __name__ == "__main__":
    while len(sys.argv) > 2 and sys.argv[1] in ("--seed", "--rounds"):
        if sys.argv[1] == "--seed":
            SEED = int(sys.argv[2])
        else:
            ROUNDS = int(sys.argv[2])
        del sys.argv[1:3]
    run_tests("cdc", globals())

#!/usr/bin/env python3
"""A consumer that follows the manual equals the database.

The programs of docs/develop/changes.md are extracted from the page and run against a
cluster. After each random step (writes, DDL, a load, a restore into a new cluster, a failover, a receiver that
misbehaves in a new way) their copies are compared with the database file, as plain SQLite reads it.

Longer searches: RQ_SEED=7 RQ_STEPS=1000. RQ_FAULTS=drop,restore limits the run to some of FAULTS.
"""

import contextlib
import http.client
import http.server
import json
import os
import random
import re
import shutil
import threading
import time
import types

import harness
from cdc_test import SCHEMA, Writer, get, send
from harness import SHORT_TIMEOUTS, Cluster, free_port, run_tests, wait_for
from journal_test import lead
from rebuilt import database, differences, key_of, row_of

SEED, STEPS = int(os.environ.get("RQ_SEED", "1")), int(os.environ.get("RQ_STEPS", "70"))
PATIENCE = float(os.environ.get("RQ_PATIENCE", "60"))
DDL = ("drop", "swap", "rename", "add_column", "change_column")
RECEIVER = ("flaky", "size_limit", "retry_after", "redirect", "cut_body")
OTHERS = ("virtual", "failover", "load", "restore", "outage")
FAULTS = os.environ.get("RQ_FAULTS", ",".join(DDL + RECEIVER + OTHERS)).split(",")
# Tables that DDL is aimed at. The cache of docs/develop/changes.md follows these.
NAMES = ["d0", "d1", "d2"]


def program(page, marker):
    """The Python program of a page of the manual that contains `marker`."""
    with open(os.path.join(os.path.dirname(__file__), "../..", page), encoding="utf-8") as file:
        (source,) = [s for s in re.findall(r"```python[^\n]*\n(.*?)```", file.read(), re.S) if marker in s]
    return source


def run_in_thread(source):
    """Returns the program's global variables."""
    variables = {"print": lambda *_, **__: None}
    threading.Thread(target=exec, args=(source, variables), daemon=True).start()
    return variables


class Webhook:
    """The consumer of docs/develop/changes.md, behind a proxy that misbehaves in the way that `mode` names."""

    def __init__(self, seed):
        self.random, self.lock = random.Random(seed), threading.Lock()
        self.mode, self.limit, self.problem = "", 0, None
        self.quiet_until = {}  # by node, after Retry-After
        self.requests, self.accepted_parts, self.histories, self.resets = 0, 0, set(), 0
        self.inner_port, port = free_port(), free_port()
        source = program("docs/develop/changes.md", "class Copy")
        self.variables = run_in_thread(source.replace("8000", str(self.inner_port)))
        wait_for(lambda: "Copy" in self.variables, "the consumer of docs/develop/changes.md")
        self.variables["Copy"].log_message = lambda *_: None
        wait_for(lambda: self.forward(b'{"payload":[]}'), "the consumer of docs/develop/changes.md to listen")
        self.url = f"http://127.0.0.1:{port}/hooks/old"
        handler = type("Handler", (http.server.BaseHTTPRequestHandler,), {"do_POST": lambda h: self.serve(h)})
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", port), handler)
        self.server.handle_error = lambda *_: None  # a killed leader hangs up
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def forward(self, body):
        with contextlib.closing(http.client.HTTPConnection("localhost", self.inner_port, timeout=60)) as connection:
            connection.request("POST", "/", body)
            return connection.getresponse().status == 204

    def serve(self, handler):
        length = int(handler.headers["Content-Length"])
        if self.mode == "size_limit" and length > self.limit:  # as nginx, without reading the body
            response = "413 Too Large\r\nContent-Length: 0"
        else:
            body = handler.rfile.read(length)
            with self.lock:
                response = self.respond(handler.path, body)
        if response:
            handler.wfile.write(f"HTTP/1.1 {response}\r\nConnection: close\r\n\r\n".encode())

    def respond(self, path, body):
        batch, chance = json.loads(body), self.random.random()
        self.requests += 1
        if time.monotonic() < self.quiet_until.pop(batch["node_id"], 0):
            self.problem = "a request came before Retry-After had passed"
        if self.mode == "outage" or (self.mode == "flaky" and chance < 0.2):
            return "503 Unavailable\r\nContent-Length: 0"
        if self.mode == "retry_after":
            self.mode, self.quiet_until[batch["node_id"]] = "", time.monotonic() + 1
            return "429 Too Many Requests\r\nRetry-After: 1\r\nContent-Length: 0"
        if self.mode == "redirect" and path != "/hooks/new":
            return "307 Moved\r\nContent-Length: 0\r\nLocation: " + self.random.choice(["new", "../hooks/./new"])
        if not self.forward(body):
            self.problem = "the consumer refused a batch"
        for element in batch["payload"]:
            self.histories.add(element.get("history"))
            self.accepted_parts += "more" in element and "snapshot" not in element
            self.resets += "reset" in element
        if self.mode == "flaky" and chance < 0.4:  # it has the batch, and does not say so
            return self.random.choice(["500 Failed\r\nContent-Length: 0", None])
        return "200 OK\r\nContent-Length: " + ("100" if self.mode == "cut_body" else "0")

    def differences(self, tables):
        with self.lock:
            return differences(self.variables["tables"], tables)

    def close(self):
        self.server.shutdown()
        self.server.server_close()


class Cache:
    """The consumer of docs/develop/changes.md. It reconnects to a random node, and only while `online` is set."""

    def __init__(self, nodes, seed):
        self.nodes, self.random = nodes, random.Random(seed)
        self.online, self.closed = threading.Event(), False
        self.online.set()
        self.names = [*NAMES, "mark"]
        source = program("docs/develop/changes.md", "last_id").replace("localhost:4001", nodes[0].http_addr)
        self.variables = run_in_thread(source.replace('["users"]', repr(self.names)))
        wait_for(lambda: "read" in self.variables, "the consumer of docs/develop/changes.md")
        self.variables["time"] = types.SimpleNamespace(sleep=self.before_reconnect)

    def before_reconnect(self, _seconds):
        time.sleep(0.02)
        self.online.wait()
        if self.closed:
            raise SystemExit
        self.variables["node"] = "http://" + self.random.choice(self.nodes).http_addr

    def differences(self, tables):
        copy = {name: dict(rows) for name, rows in dict(self.variables["tables"]).items()}
        copy = {name: {key_of(i, row_of(row)): row for i, row in rows.items()} for name, rows in copy.items()}
        return differences(copy, {name: rows for name, rows in tables.items() if name in self.names})

    def close(self):
        self.closed = True
        self.online.set()


class Scenario:
    """Each method that FAULTS names is a step."""

    def __init__(self, cluster, seed):
        self.cluster, self.random, self.writer = cluster, random.Random(seed), Writer(seed)
        self.webhook, self.cache, self.marks, self.backups = Webhook(seed), None, 0, {}
        self.config = os.path.join(cluster.base, "cdc.json")
        for node in cluster.nodes:
            node.args += ["-cdc-config", self.config]

    def __enter__(self):
        self.configure(retries=0)
        self.cluster.start()
        self.create_schema()
        self.cache = Cache(self.cluster.nodes, SEED)
        self.take_backups()
        return self

    def __exit__(self, *_):
        self.webhook.close()
        self.cache.close()

    def configure(self, retries):
        keys = {"max_batch_delay": "5ms", "high_watermark_interval": "300ms", "transmit_min_backoff": "10ms"}
        keys.update(endpoint=self.webhook.url, snapshot=True, transmit_max_retries=retries)
        with open(self.config, "w", encoding="utf-8") as file:
            json.dump(keys, file)

    def create_schema(self):
        """Without the full-text table of SCHEMA: the step `virtual` brings those."""
        self.cluster.leader().execute(*[sql for sql in SCHEMA if "VIRTUAL" not in sql])

    def take_backups(self):
        self.backups = {fmt: get(self.cluster.leader(), "/db/backup?fmt=" + fmt) for fmt in ("binary", "sql")}

    def execute(self, *statements):
        """Statements may fail, and the whole may be rolled back: only the copies and the database must agree."""
        query = self.random.choice(["", "?transaction"])
        if not query and self.random.random() < 0.3:
            statements = ["SAVEPOINT s", *statements, *self.random.choice([["ROLLBACK TO s"], [], []]), "RELEASE s"]
        send(self.random.choice(self.cluster.live()), "/db/execute" + query, list(statements))

    def fill(self, name):
        r = self.random
        return [
            f"CREATE TABLE IF NOT EXISTS {name}(a, b)",
            f"INSERT INTO {name}(a) VALUES({r.randrange(9)}), ('text {r.randrange(9)}'), (0.5)",
            f"UPDATE {name} SET a = {r.randrange(9)} WHERE rowid % 3 = {r.randrange(3)}",
            f"DELETE FROM {name} WHERE rowid % 5 = {r.randrange(5)}",
        ]

    def writes(self):
        self.execute(*self.fill(self.random.choice(NAMES)))
        for _ in range(3):
            self.execute(*[self.writer.statement() for _ in range(self.random.choice([1, 4]))])

    def ddl(self, statements):
        """`statements` gets the name of a table with rows. Writes to it may share the transaction."""
        name = self.random.choice(NAMES)
        self.cluster.leader().execute(*self.fill(name)[:2])
        before, after = (self.random.choice([[], self.fill(name)]) for _ in range(2))
        self.execute(*before, *statements(name), *after)

    def drop(self):
        self.ddl(lambda name: [f"DROP TABLE {name}"])

    def swap(self):
        copy = "CREATE TABLE new AS SELECT a || '!' AS a, 1 AS b FROM {0} WHERE rowid % 2"
        self.ddl(lambda name: [copy.format(name), f"DROP TABLE {name}", f"ALTER TABLE new RENAME TO {name}"])

    def rename(self):
        other = self.random.choice([*NAMES, "aside"])
        self.ddl(lambda name: ["DROP TABLE IF EXISTS aside", f"ALTER TABLE {name} RENAME TO {other}"])

    def add_column(self):
        column = self.writer.name("c") + self.random.choice([" DEFAULT 42", " TEXT DEFAULT 7", " DEFAULT ''", ""])
        self.ddl(lambda name: [f"ALTER TABLE {name} ADD COLUMN {column}"])

    def change_column(self):
        change = self.random.choice(["DROP COLUMN b", "RENAME COLUMN b TO " + self.writer.name("b")])
        self.ddl(lambda name: [f"UPDATE {name} SET b = 1", f"ALTER TABLE {name} {change}", f"ALTER TABLE {name} ADD b"])

    def virtual(self):
        module = self.random.choice(["fts5(a, b, c)", "fts4(a, b, c)", "rtree(a, b, c)"])
        statements = [f"CREATE VIRTUAL TABLE IF NOT EXISTS v USING {module}", "INSERT INTO v(b, c) VALUES(1, 2)"]
        self.cluster.leader().execute(*statements)
        self.execute(statements[1], self.random.choice(["DROP TABLE v", "ALTER TABLE v RENAME TO v2", "DROP TABLE v2"]))

    def large_transaction(self):
        numbers = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1500)"
        statements = ["DELETE FROM big", f"{numbers} INSERT INTO big(v) SELECT random() FROM n"]
        send(self.cluster.leader(), "/db/execute?transaction", statements)

    def receiver(self, mode):
        self.webhook.mode = mode
        self.writes()

    def size_limit(self):
        """The leader may die between two parts, and the limit may be another one for its successor."""
        self.webhook.limit, self.webhook.mode = self.random.choice([4000, 20000]), "size_limit"
        parts, resets = self.webhook.accepted_parts, self.webhook.resets
        self.large_transaction()
        if "failover" in FAULTS and self.random.random() < 0.6:
            hook = self.webhook
            wait_for(lambda: hook.accepted_parts > parts or hook.resets > resets, "the first part", PATIENCE)
            leader = self.cluster.leader()
            leader.kill()
            self.webhook.limit = self.random.choice([4000, 50000, 1 << 30])
            leader.start().wait_ready()

    def failover(self):
        leader = self.cluster.leader()
        self.writes()
        leader.kill()
        self.writes()
        leader.start().wait_ready()

    def outage(self):
        """Longer than transmit_max_retries allows."""
        leader = self.cluster.leader()
        self.configure(retries=3)
        leader.stop()
        leader.start().wait_ready()
        self.configure(retries=0)
        lead(self.cluster, leader)
        self.check("a restart")
        self.webhook.mode, requests = "outage", self.webhook.requests
        leader.execute("INSERT INTO log(what) VALUES('during the outage')")
        wait_for(lambda: self.webhook.requests >= requests + 3, "three attempts", PATIENCE)
        self.webhook.mode = ""

    def load(self):
        backup = self.backups["binary"]
        self.take_backups()
        self.writes()
        wait_for(lambda: send(self.cluster.leader(), "/db/load", backup) == 200, "a load")

    def restore(self):
        """All disks are lost. The cache reconnects only when the new cluster has passed its index."""
        reached = self.cluster.leader().applied()
        self.cache.online.clear()
        for node in self.cluster.nodes:
            node.kill()
            shutil.rmtree(node.dir)
        leader = self.cluster.start().leader()
        source = self.random.choice(["binary", "sql", "nothing"])
        if source == "nothing":
            self.create_schema()
        else:
            status, text = leader.request("POST", "/db/load", self.backups[source])
            assert status == 200 and "error" not in text, text
        while leader.applied() <= reached:
            for _ in range(20):
                leader.execute("DROP TABLE IF EXISTS nobody_has_this")
        self.cache.online.set()

    def step(self, name):
        if hasattr(self, name):
            getattr(self, name)()
        else:
            self.receiver(name)
        self.check(name)

    def check(self, after):
        """A mark is the last write, so a copy that equals the database has processed everything before it."""
        self.marks += 1
        mark = f"INSERT OR IGNORE INTO mark VALUES({self.marks})"
        wait_for(lambda: self.cluster.leader().execute(mark), "a last write", 60)
        tables = database(self.cluster.leader())
        assert self.marks in tables["mark"]
        for consumer in (self.webhook, self.cache):
            with contextlib.suppress(AssertionError):
                wait_for(lambda c=consumer: not c.differences(tables), "an equal copy", PATIENCE, 0.02)
            problem = self.webhook.problem or consumer.differences(tables)
            assert not problem, f"seed {SEED}, {type(consumer).__name__} after {after}: {problem}"
        self.webhook.quiet_until.clear()


def test_the_consumers_of_the_manual_equal_the_database():
    with Cluster(3, [*SHORT_TIMEOUTS, "-fk"]) as cluster, Scenario(cluster, SEED) as scenario:
        cheap = [name for name in FAULTS if name in (*DDL, "virtual", "flaky")]
        steps = []
        while len(steps) < STEPS:  # each kind at least once
            batch = FAULTS + cheap + ["writes"] * (1 + len(FAULTS) // 3)
            steps += scenario.random.sample(batch, len(batch))
        for name in steps[:STEPS]:
            scenario.step(name)
        assert len(scenario.webhook.histories) == 1 + steps[:STEPS].count("restore"), scenario.webhook.histories


@harness.mixed(since=2, until=2)
def test_a_rolling_upgrade_needs_no_resynchronization():
    with Cluster(3, ["-fk"]) as cluster:
        for node in cluster.nodes:
            node.binary = harness.OLD_BINARY
        with Scenario(cluster, SEED) as scenario:
            scenario.step("writes")
            wait_for(lambda: all(n.status()["journal"]["delivered_index"] > 1 for n in cluster.nodes), "a position")
            resets = scenario.webhook.resets
            for node in cluster.nodes:
                node.stop()
                node.binary = harness.BINARY
                node.start().wait_ready()
                for leader in cluster.nodes:
                    lead(cluster, leader)
                    scenario.step("writes")
            assert (scenario.webhook.resets, scenario.webhook.histories) == (resets, {None})
            assert scenario.cache.variables["last_id"].isdigit()
            wait_for(lambda: cluster.leader().json("GET", "/db/proof")["apply_rules"] >= 5, "the new apply rules")
            for name in (*DDL, "size_limit", "virtual", "restore"):
                scenario.step(name)


if __name__ == "__main__":
    run_tests("consumers", globals())

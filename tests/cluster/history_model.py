"""The judge of the history tests: plain SQLite, which applies the statements that a cluster has acknowledged."""

import collections
import contextlib
import http.client
import itertools
import json
import sqlite3
import threading
import time
import uuid

from harness import wait_for

Write = collections.namedtuple("Write", "index statements sent acknowledged")
Load = collections.namedtuple("Load", "index image")
Rewind = collections.namedtuple("Rewind", "index target")


def contents(db):
    """The schema and the rows of all tables, without those that SQLite and its modules maintain."""
    tables = db.execute("PRAGMA table_list").fetchall()
    shadows = {name for _, name, kind, *_ in tables if kind == "shadow"}
    found = {}
    for kind, name, sql in db.execute("SELECT type, name, sql FROM sqlite_schema").fetchall():
        if not name.startswith("sqlite_") and name not in shadows:
            rows = db.execute(f'SELECT rowid, * FROM "{name}" ORDER BY rowid').fetchall() if kind == "table" else None
            found[name] = (sql, rows)
    return found


def file_contents(path):
    with contextlib.closing(sqlite3.connect(f"file:{path}?immutable=1", uri=True)) as db:
        assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)], path
        return contents(db)


def node_contents(node):
    """What a node has applied so far, read from its files."""
    with contextlib.closing(sqlite3.connect(f"file:{node.dir}/db.sqlite?mode=ro", uri=True)) as db:
        db.execute("BEGIN")
        return contents(db)


def assert_same(actual, expected, what):
    assert actual.keys() == expected.keys(), f"{what}: has {sorted(actual)}, expected {sorted(expected)}"
    for name, (sql, rows) in expected.items():
        assert actual[name][0] == sql, f"{what}: {actual[name][0]}, expected {sql}"
        for have, want in itertools.zip_longest(actual[name][1] or [], rows or []):
            assert have == want, f"{what}: table {name} has the row {have}, expected {want}"


def image_of(*statements):
    """A database file for /db/load."""
    with contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)) as db:
        for statement in statements:
            db.execute(statement)
        return db.serialize()


def results_of(response):
    errors = [part["error"] for part in [response, *response["results"]] if "error" in part]
    assert not errors, errors
    return response["results"]


class Model:
    """Knows the state of the database at every Raft index. Thread-safe.

    The order of requests within one log entry is unknown, so concurrent clients must write to different tables.
    """

    def __init__(self, events=()):
        self._events = list(events)
        self._lock = threading.Lock()

    def add(self, event):
        with self._lock:
            self._events.append(event)
        return event.index

    def events(self):
        with self._lock:
            return sorted(self._events, key=lambda event: event.index)

    def writes(self):
        return [event for event in self.events() if isinstance(event, Write)]

    def last_index(self):
        return self.events()[-1].index

    def fork(self):
        return Model(self.events())

    def acknowledged(self, response, statements, sent):
        return self.add(Write(response["raft_index"], list(statements), sent, time.time()))

    def write(self, node, *statements):
        """Executes the statements in one request, which must succeed, and returns its index."""
        sent = time.time()
        response = node.json("POST", "/db/execute?raft_index", list(statements))
        results_of(response)
        return self.acknowledged(response, statements, sent)

    def write_through_failover(self, nodes, *statements):
        sent = time.time()
        return self.acknowledged(idempotent_request(nodes, statements), statements, sent)

    def load(self, leader, image):
        """Loads a database file. No other client may write meanwhile."""
        before = leader.applied()
        status, body = leader.request("POST", "/db/load", image, headers={"Content-Type": "application/octet-stream"})
        assert (status, json.loads(body)) == (200, {"results": []}), (status, body)
        after = leader.applied()
        assert after > before
        return before, self.add(Load(after, image))

    def rewound(self, response):
        return self.add(Rewind(response["raft_index"], response["restored"]["index"]))

    def _steps(self, events, index):
        steps = []
        for event in reversed([event for event in events if event.index <= index]):
            if isinstance(event, Rewind):
                return self._steps(events, event.target) + steps[::-1]
            steps.append(event)
            if isinstance(event, Load):
                break
        return steps[::-1]

    def at(self, index):
        """The contents of the database after this entry."""
        with contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)) as db:
            for step in self._steps(self.events(), index):
                if isinstance(step, Load):
                    db.deserialize(step.image)
                    continue
                for statement in step.statements:
                    sql, *parameters = [statement] if isinstance(statement, str) else statement
                    db.execute(sql, parameters[0] if parameters and isinstance(parameters[0], dict) else parameters)
            return contents(db)

    def latest(self):
        return self.at(self.last_index())


def idempotent_request(nodes, statements):
    """Retries with one idempotency key on the nodes that nodes() lists, until the outcome is known."""
    headers = {"Idempotency-Key": str(uuid.uuid4())}
    attempts = itertools.count(uuid.uuid4().int % 6)

    def attempt():
        live = nodes()
        node = live[next(attempts) % len(live)]
        status, body = node.request("POST", "/db/request?raft_index", list(statements), headers=headers)
        assert status in (200, 503), (status, body)
        return json.loads(body) if status == 200 else None

    response = wait_for(attempt, f"the outcome of {statements}", 60, 0.05)
    results_of(response)
    return response


def transaction_request(node, transaction, statements):
    """Returns the status, the response (if 200) and the ID of the transaction (while it is open)."""
    with contextlib.closing(http.client.HTTPConnection(node.http_addr, timeout=30)) as connection:
        connection.request("POST", f"/db/request?raft_index&tx={transaction}", json.dumps(statements))
        response = connection.getresponse()
        body = response.read()
        parsed = json.loads(body) if response.status == 200 else None
        return response.status, parsed, response.getheader("X-Rqlite-Transaction")


class Clients:
    """Calls each function with 0, 1, 2 ... on a thread of its own. The first failure is raised at the exit."""

    def __init__(self, *functions, pause=0.01):
        self.rounds = [0] * len(functions)
        self._pause, self._failures, self._stopping = pause, [], threading.Event()
        self._threads = [threading.Thread(target=self._run, args=pair, daemon=True) for pair in enumerate(functions)]

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, kind, *_):
        self._stopping.set()
        for thread in self._threads:
            thread.join(90)
        if self._failures and kind is None:
            raise self._failures[0]

    def _run(self, number, function):
        try:
            while not self._stopping.wait(self._pause):
                function(self.rounds[number])
                self.rounds[number] += 1
        except Exception as failure:
            self._failures.append(failure)

    def wait_rounds(self, count):
        """Waits until each client has finished this many more calls."""
        goals = [done + count for done in self.rounds]

        def reached():
            assert not self._failures, repr(self._failures[0])
            return all(done >= goal for done, goal in zip(self.rounds, goals, strict=True))

        wait_for(reached, f"{count} more rounds of each client", 90)

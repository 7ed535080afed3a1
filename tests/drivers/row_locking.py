"""What the tests of row locks share."""

import contextlib
import re

from interleavings_test import HANG_SECONDS, in_background
from python_test import Cluster, rqlitepp, wait_for

# isort: split
from harness import assert_equal_databases

PATIENT = ["-fk", "-tx-turn-timeout=1h", "-tx-timeout=1h"]


def outcome(connection, sql):
    """The rows, or the text of the error."""
    try:
        return list(connection.execute(sql))
    except rqlitepp.Error as error:
        return str(error)


class Database(Cluster):
    """A running cluster with row locks."""

    def __init__(self, size, flags=(), edition=1):
        super().__init__(size, [*PATIENT, *flags])
        self.connections, self.waiting, self.edition = {}, {}, edition

    def __enter__(self):
        with contextlib.ExitStack() as on_error:
            on_error.push(self)
            self.node = self.start().leader()
            self.node.execute("PRAGMA row_locks=ON" if self.edition == 1 else f"PRAGMA edition={self.edition}")
            on_error.pop_all()
        return self

    def __getitem__(self, name):
        """The connection with this name."""
        if name not in self.connections:
            url = f"rqlite://{','.join(node.http_addr for node in self.nodes)}?failover_timeout={HANG_SECONDS}"
            self.connections[name] = rqlitepp.connect(url, isolation_level="READ COMMITTED", autocommit=True)
        return self.connections[name]

    def counters(self):
        return self.node.status("store.transactions")

    def transactions(self):
        return self.node.json("GET", "/activity")["transactions"]

    def waiters(self):
        return sum(map(self.counters().get, ("waiting_for_rows", "waiting_to_write", "writes_held_back")))

    @contextlib.contextmanager
    def case(self, schema):
        """Replaces the schema. Afterward, checks what must hold after every test."""
        old = self.node.rows("SELECT type, name FROM sqlite_schema WHERE sql NOT NULL AND name NOT LIKE 'sqlite%'")
        drops = [f"DROP {kind} IF EXISTS [{name}]" for kind, name in old]
        self.node.execute("PRAGMA foreign_keys=OFF", *drops, schema, "PRAGMA foreign_keys=ON")
        yield self
        assert not self.waiting, self.waiting
        while self.connections:
            self.connections.popitem()[1].close()
        wait_for(lambda: not any(map(self.counters().get, ("row_locks", "waiting_for_rows", "open"))), "no locks")
        assert not any(node.status("store.transactions")["refused"] for node in self.live())
        if len(self.nodes) > 1:
            assert_equal_databases(self)

    def play(self, script):
        """Each step is `CLIENT: SQL -> EXPECTED`, and ends with the line or a bar. The clients a to d are always in a
        transaction. EXPECTED is `waits`, rows like `1,2 3,4` or `none`, or a part of an error after `!`. By default,
        it is any success. In place of SQL, `resumes` stands for the statement that was waiting."""
        for step in filter(None, map(str.strip, re.split(r"\n| \| ", script))):
            name, sql, expected = re.fullmatch(r"(\w): (.*?)(?: -> (.*))?", step).groups("")
            if name in "abcd" and sql != "resumes" and not self[name].in_transaction:
                self[name].execute("BEGIN")
            future = self.waiting.pop(name) if sql == "resumes" else in_background(outcome, self[name], sql)
            if expected == "waits":
                self.waiting[name] = future
                wait_for(lambda f=future: f.done() or self.waiters() == len(self.waiting), step, HANG_SECONDS)
                assert not future.done(), f"{step}, but got {future.result()} in {script}"
                continue
            result = finished(future, f"{step} in {script}")
            if isinstance(result, str):
                matches = expected.startswith("!") and expected[1:] in result
            else:
                matches = expected in ("", " ".join(",".join(map(str, row)) for row in result) or "none")
            assert matches, f"{step}, but got {result} in {script}"


def finished(future, what):
    try:
        return future.result(HANG_SECONDS)
    except TimeoutError:
        raise AssertionError(f"still waiting: {what}") from None

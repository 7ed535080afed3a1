"""READ COMMITTED transactions of the Python driver and single writes compete for a few rows and keys.

Each call first inserts a receipt with a generated ID, and finally records its effect there. The receipts must match
both what the clients saw and the other tables.
"""

import collections
import contextlib
import itertools
import random
import sys
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from databases import FAILURES
from harness import Node
from workloads import Client, Failed, Workload

sys.path.append(str(Path(__file__).resolve().parents[2] / "clients/python"))
import rqlitepp

KEYS = 4
SCHEMA = f"""CREATE TABLE receipt(id INTEGER PRIMARY KEY, call, kind, k, n);
    CREATE TABLE tally(k INTEGER PRIMARY KEY, n); INSERT INTO tally SELECT key, 0 FROM json_each('{[0] * KEYS}');
    CREATE TABLE task(id INTEGER PRIMARY KEY, runs); INSERT INTO task(runs) SELECT 0 FROM tally;
    CREATE TABLE parent(id INTEGER PRIMARY KEY, k UNIQUE);
    CREATE TABLE child(parent REFERENCES parent ON DELETE CASCADE, k)"""
VIOLATIONS = {  # queries that find nothing in any committed state
    "lost update": """SELECT * FROM tally t WHERE (n, n, n) <>
        (SELECT count(*), count(DISTINCT n), ifnull(max(n), 0) FROM receipt WHERE kind = 'increment' AND k = t.k)""",
    "task not run once": "SELECT * FROM task WHERE runs <> (id IN (SELECT k FROM receipt WHERE kind = 'claim'))",
    "wrong number of parents": """SELECT k FROM receipt r WHERE kind = 'change_parent' GROUP BY k
        HAVING sum(n) <> (SELECT count(*) FROM parent WHERE k = r.k)""",
    "child without its parent": "SELECT * FROM child EXCEPT SELECT * FROM parent",
    "applied twice": "SELECT call FROM receipt GROUP BY call HAVING count(*) > 1",
}
Effect = tuple[int, int]  # the columns k and n of a receipt
Work = Callable[[rqlitepp.Connection, random.Random], Effect]


def increment(db: rqlitepp.Connection, rng: random.Random) -> Effect:
    for key in rng.sample(range(KEYS), rng.randint(1, 2)):  # two locks in any order can deadlock
        [(n,)] = db.execute("SELECT n FROM tally WHERE k = ? FOR UPDATE", [key])
    db.execute("UPDATE tally SET n = ? WHERE k = ?", [n + 1, key])
    if rng.random() < 0.2:
        for sql in ("SAVEPOINT s", "UPDATE tally SET n = -1", "ROLLBACK TO s"):
            db.execute(sql)
    return key, n + 1


def claim(db: rqlitepp.Connection, _: random.Random) -> Effect:
    row = db.execute("SELECT id FROM task WHERE runs = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED").fetchone()
    if not row:
        return 0, 0
    db.execute("INSERT INTO task(runs) VALUES(0)")
    return row[0], db.execute("UPDATE task SET runs = runs + 1 WHERE id = ?", row).rowcount


def change_parent(db: rqlitepp.Connection, rng: random.Random) -> Effect:
    key = rng.randrange(KEYS)
    if rng.random() < 0.4:
        return key, -db.execute("DELETE FROM parent WHERE k = ?", [key]).rowcount
    return key, db.execute("INSERT INTO parent(k) VALUES(?) ON CONFLICT DO NOTHING", [key]).rowcount


def add_children(db: rqlitepp.Connection, _: random.Random) -> Effect:
    return 0, db.execute("INSERT INTO child SELECT * FROM parent").rowcount


class RowLocks(Workload):
    threads, pause, edition = 6, 0.002, 1
    works: tuple[Work, ...] = (increment, increment, claim, change_parent, add_children)
    invariants = VIOLATIONS

    def __init__(self, members: Callable[[], list[Node]]) -> None:
        super().__init__()
        self.members = members
        self.acknowledged: dict[int, list[Any]] = {}  # the receipt of each call
        self.unknown: set[int] = set()
        self.counts: collections.Counter[str] = collections.Counter()
        self.problems: list[str] = []

    def tables(self) -> list[str]:
        return [SCHEMA, "PRAGMA row_locks=ON"]

    def run_once(self, client: Client, node: Node, rng: random.Random) -> bool:
        if rng.random() < 0.03:
            self.inspect(client, node)
            client.execute(node, f"PRAGMA row_locks={'OFF' if rng.random() < 0.15 and self.overlaps() else 'ON'}")
        elif rng.random() < 0.15:
            self.single_write(client, node, rng.randrange(KEYS))
        else:
            hosts = ",".join(member.http_addr for member in self.members())
            url = f"rqlite://{hosts}{client.route.removeprefix('/d')}?failover_timeout={client.timeout}"
            try:
                if url not in client.connections:
                    client.connections[url] = rqlitepp.connect(url, isolation_level="READ COMMITTED", autocommit=True)
                self.transaction(client.connections[url], rng)
            except rqlitepp.OperationalError as error:
                if error.sqlite_errorname == "SQLITE_ERROR" or "met another state" in str(error):
                    raise
                if "deadlock" in str(error) and not error.retryable:
                    self.problems.append("a deadlock was not retryable")
                with self.lock:
                    self.counts[f"read_committed {getattr(error, 'cause', error.sqlite_errorname)}"] += 1
                raise Failed(str(error)) from error
        return True

    def transaction(self, db: rqlitepp.Connection, rng: random.Random, begin: str = "BEGIN") -> None:
        call, work = self.number(), rng.choice(self.works)
        try:
            db.execute(begin)
            rowid = db.execute("INSERT INTO receipt(call, kind) VALUES(?, ?)", [call, work.__name__]).lastrowid
            effect = work(db, rng)
            db.execute("UPDATE receipt SET k = ?, n = ? WHERE id = ?", [*effect, rowid])
            db.execute("COMMIT")
            self.acknowledged[call] = [rowid, call, work.__name__, *effect]
        except rqlitepp.OutcomeUnknown:
            self.unknown.add(call)
            raise
        finally:
            if db.in_transaction:
                db.execute("ROLLBACK")

    def single_write(self, client: Client, node: Node, key: int) -> None:
        call = self.number()
        self.unknown.add(call)
        writes = [
            f"UPDATE tally SET n = n + 1 WHERE k = {key}",
            f"INSERT INTO receipt SELECT NULL, {call}, 'increment', k, n FROM tally WHERE k = {key} RETURNING *",
        ]
        self.acknowledged[call] = client.execute(node, *writes, query="&transaction")[1]["values"][0]

    def inspect(self, client: Client, node: Node) -> None:
        """Finds what the final check could miss: a restart resets a node's counters, and an orphan can be adopted."""
        with contextlib.suppress(AssertionError, *FAILURES):
            if node.json("GET", client.route + "/status?key=store.transactions.refused", timeout=1):
                self.problems.append(f"the log has refused a COMMIT of {node.id}")
        self.problems += self.violations(client.rows(node, *self.invariants.values(), level="weak"))

    def overlaps(self) -> int:
        """Increments that have an earlier ID than the previous increment. A single write lock permits none."""
        rows = sorted(
            (k, n, rowid) for rowid, _, kind, k, n in self.acknowledged.copy().values() if kind == "increment"
        )
        return sum(a[0] == b[0] and a[2] > b[2] for a, b in itertools.pairwise(rows))

    def is_under_way(self) -> bool:
        """Whether the faults may begin."""
        return self.overlaps() > 0

    def check(self, ask: Callable[[str], list[Any]]) -> list[str]:
        print(f"  row locks: {len(self.acknowledged)} receipts, {self.overlaps()} proven overlaps")
        stored = {row[1]: row for row in ask("SELECT * FROM receipt")}
        wrong = [
            f"acknowledged {self.acknowledged.get(call)}, but stored {stored.get(call)}"
            for call in self.acknowledged.keys() | (stored.keys() - self.unknown)
            if stored.get(call) != self.acknowledged.get(call)
        ]
        return sorted(set(self.problems))[:5] + wrong[:5] + self.violations(map(ask, self.invariants.values()))

    def violations(self, results: Iterable[list[Any]]) -> list[str]:
        return [f"{name}: {rows[:5]}" for name, rows in zip(self.invariants, results, strict=True) if rows]

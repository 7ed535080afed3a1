"""The workload of row_locks.py in edition 2, with triggers, full-text indexes, serial transactions and migrations.

Each trigger's effect can be derived from the receipts or from its table. No migration has a lasting effect on the rows.
"""

import random

from harness import Node
from row_locks import KEYS, VIOLATIONS, Effect, RowLocks, rqlitepp
from workloads import Client, Failed

AUDIT = "CREATE TRIGGER audit AFTER UPDATE ON tally BEGIN INSERT INTO tally_log(k, n) VALUES(NEW.k, NEW.n); END"
NO_OVERLAP = """CREATE TRIGGER no_overlap BEFORE INSERT ON booking BEGIN
    SELECT RAISE(ABORT, 'already booked') FROM booking WHERE ends > NEW.starts AND starts < NEW.ends; END"""
ADD = "INSERT INTO {}(rowid, word) VALUES(NEW.id, NEW.word)"
REMOVE = "INSERT INTO external(external, rowid, word) VALUES('delete', OLD.id, OLD.word)"
SCHEMA = f"""CREATE TABLE tally_log(id INTEGER PRIMARY KEY, k, n); {AUDIT};
    CREATE TABLE children(k INTEGER PRIMARY KEY, n); INSERT INTO children SELECT k, 0 FROM tally;
    CREATE TRIGGER born AFTER INSERT ON child BEGIN UPDATE children SET n = n + 1 WHERE k = NEW.k; END;
    CREATE TRIGGER gone AFTER DELETE ON child BEGIN UPDATE children SET n = n - 1 WHERE k = OLD.k; END;
    CREATE TABLE booking(id INTEGER PRIMARY KEY, starts, ends); CREATE INDEX booking_ends ON booking(ends);
    {NO_OVERLAP};
    CREATE TABLE note(id INTEGER PRIMARY KEY, word); CREATE VIRTUAL TABLE ordinary USING fts5(word);
    CREATE VIRTUAL TABLE external USING fts5(word, content=note, content_rowid=id);
    CREATE TRIGGER noted AFTER INSERT ON note BEGIN {ADD.format("ordinary")}; {ADD.format("external")}; END;
    CREATE TRIGGER edited AFTER UPDATE ON note BEGIN
        UPDATE ordinary SET word = NEW.word WHERE rowid = NEW.id; {REMOVE}; {ADD.format("external")}; END;
    CREATE TRIGGER erased AFTER DELETE ON note BEGIN DELETE FROM ordinary WHERE rowid = OLD.id; {REMOVE}; END;
    CREATE VIRTUAL TABLE diary USING fts5(word)"""
MIGRATIONS = [
    ["CREATE INDEX IF NOT EXISTS child_k ON child(k)"],
    ["DROP INDEX IF EXISTS child_k"],
    ["ANALYZE"],
    ["ALTER TABLE note ADD extra DEFAULT 1", "ALTER TABLE note DROP extra"],
    ["CREATE TABLE passing(parent REFERENCES parent)", "DROP TABLE passing"],
    ["DROP TRIGGER no_overlap", NO_OVERLAP],
    [
        "DROP TRIGGER audit",
        "CREATE TABLE rebuilt(id INTEGER PRIMARY KEY, k, n)",
        "INSERT INTO rebuilt SELECT * FROM tally_log",
        "DROP TABLE tally_log",
        "ALTER TABLE rebuilt RENAME TO tally_log",
        AUDIT,
    ],
]
MAINTENANCE = [
    "PRAGMA foreign_key_check",
    "INSERT INTO ordinary(ordinary) VALUES('optimize')",
    "INSERT INTO external(external, rank) VALUES('integrity-check', 1)",
]


def difference(first: str, second: str) -> str:
    """A query for the pairs that one of these queries returns more often than the other."""
    return f"""WITH one(a, b) AS ({first}), other(a, b) AS ({second})
        SELECT a, b, sum(n) FROM (SELECT *, 1 AS n FROM one UNION ALL SELECT *, -1 FROM other)
        GROUP BY a, b HAVING sum(n)"""


def receipts(kind: str) -> str:
    return f"SELECT k, n FROM receipt WHERE kind = '{kind}' AND n"


def matches(index: str) -> str:
    """Unlike a scan, it reads the index and not the content."""
    return f"SELECT {index}.rowid, k + 1 FROM tally CROSS JOIN {index} WHERE {index} MATCH 'w' || (k + 1)"


NOTES = "SELECT id, CAST(substr(word, 2) AS INTEGER) FROM note"
INVARIANTS = VIOLATIONS | {
    "audit row lost or doubled": difference("SELECT k, n FROM tally_log", receipts("increment")),
    "children miscounted": "SELECT * FROM children c WHERE n <> (SELECT count(*) FROM child WHERE k = c.k)",
    "bookings overlap": """SELECT * FROM (SELECT *, lag(ends) OVER (ORDER BY starts) AS previous FROM booking)
        WHERE starts < previous""",
    "booking lost or doubled": difference("SELECT id, starts FROM booking", receipts("book")),
    "ordinary index differs": difference(matches("ordinary"), NOTES),
    "its content differs": difference("SELECT rowid, word FROM ordinary", "SELECT * FROM note"),
    "external index differs": difference(matches("external"), NOTES),
    "full-text row lost or doubled": difference(matches("diary"), receipts("write_diary")),
}


def book(db: rqlitepp.Connection, rng: random.Random) -> Effect:
    """All clients want the first free time, so only the trigger keeps them apart."""
    [(starts,)] = db.execute("SELECT ifnull(max(ends), 2) - ? FROM booking", [rng.random() < 0.2])
    try:
        return db.execute("INSERT INTO booking VALUES(NULL, ?, ?)", [starts, starts + 3]).lastrowid or 0, starts
    except rqlitepp.IntegrityError as error:
        if "already booked" not in str(error):
            raise
        return 0, 0


def change_note(db: rqlitepp.Connection, rng: random.Random) -> Effect:
    return 0, db.execute(note_statement(rng)).rowcount


def note_statement(rng: random.Random) -> str:
    key, word = rng.randint(1, KEYS), f"'w{rng.randint(1, KEYS)}'"
    return rng.choice(
        (
            f"INSERT INTO note(word) VALUES({word})",
            f"INSERT INTO note(id, word) VALUES({key}, {word}) ON CONFLICT DO UPDATE SET word = excluded.word",
            f"UPDATE note SET word = {word} WHERE id <= {key}",
            f"DELETE FROM note WHERE id = {key}",
        )
    )


def write_diary(db: rqlitepp.Connection, rng: random.Random) -> Effect:
    word = rng.randint(1, KEYS)
    return db.execute("INSERT INTO diary VALUES(?)", [f"w{word}"]).lastrowid or 0, word


class RowLocksWithTriggers(RowLocks):
    edition, invariants = 2, INVARIANTS
    works = (*RowLocks.works, book, book, change_note, write_diary)

    def tables(self) -> list[str]:
        return [*super().tables(), SCHEMA]

    def run_once(self, client: Client, node: Node, rng: random.Random) -> bool:
        choice = rng.random()
        if choice < 0.01:
            client.execute(node, *rng.choice(MIGRATIONS), query="&transaction")
            self.count("migration in one request")
        elif choice < 0.02:
            self.maintain(client, node, rng.choice(MAINTENANCE))
        elif choice < 0.06:
            client.execute(node, note_statement(rng))
        else:
            super().run_once(client, node, rng)
        return True

    def transaction(self, db: rqlitepp.Connection, rng: random.Random, begin: str = "BEGIN") -> None:
        choice = rng.random()
        if choice < 0.02:
            self.migrate(db, rng)
            self.count("interactive migration")
        elif choice < 0.1:
            super().transaction(db, rng, "BEGIN IMMEDIATE")
            self.count("serial beside row locks")
        else:
            super().transaction(db, rng, begin)

    def migrate(self, db: rqlitepp.Connection, rng: random.Random) -> None:
        try:
            db.execute(f"PRAGMA migration_timeout={rng.choice((0, 60000))}")
            for sql in (rng.choice(("BEGIN", "BEGIN IMMEDIATE")), *rng.choice(MIGRATIONS), "COMMIT"):
                db.execute(sql)
        finally:
            if db.in_transaction:
                db.execute("ROLLBACK")
            db.execute("PRAGMA migration_timeout=0")

    def maintain(self, client: Client, node: Node, sql: str) -> None:
        try:
            [result] = client.call(node, f"/db/request?timeout={client.timeout}s", [sql])
        except Failed as failure:
            if any(word in str(failure) for word in ("malformed", "corrupt", "checksum")):
                self.problems.append(f"{sql}: {failure}")
            raise
        if result.get("values"):
            self.problems.append(f"{sql}: {result['values'][:5]}")

    def count(self, what: str) -> None:
        with self.lock:
            self.counts[what] += 1

    def is_under_way(self) -> bool:
        others = ("migration in one request", "interactive migration", "serial beside row locks")
        return super().is_under_way() and all(self.counts[what] for what in others)

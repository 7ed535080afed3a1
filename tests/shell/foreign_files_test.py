"""Database files of other programs load with all their rows: -wal and -journal files, and indexes that do not match.

usage: foreign_files_test.py [name...]
"""

import contextlib
import gzip
import json
import os
import shutil
import sqlite3
from pathlib import Path

from real_server import harness, shell

ROWS = """CREATE TABLE t(state, filler); CREATE INDEX i ON t(state);
WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100)
INSERT INTO t SELECT 'open', zeroblob(2000) FROM n;"""
STATES = "SELECT state, count(*) FROM t NOT INDEXED GROUP BY 1"


def connect(path):
    db = sqlite3.connect(path, isolation_level=None)
    db.execute("PRAGMA synchronous=OFF")
    return contextlib.closing(db)


def crashed(base, mode):
    """A directory with app.db as a crash leaves it. Every committed state is 'paid'; the file alone has others."""
    live, left = Path(base, "live"), Path(base, mode)
    live.mkdir()
    with connect(live / "app.db") as db:
        db.executescript(f"PRAGMA journal_mode={mode}; PRAGMA cache_size=1; {ROWS} PRAGMA wal_checkpoint(TRUNCATE);")
        db.executescript("UPDATE t SET state = 'paid'; BEGIN; UPDATE t SET state = 'lost' WHERE rowid > 10")
        shutil.copytree(live, left)
    shutil.rmtree(live)
    return left


def contents(directory):
    return {path.name: (path.read_bytes(), path.stat().st_mtime_ns) for path in directory.iterdir()}


def test_the_shell_uses_a_journal_and_leaves_the_files_alone():
    with harness.Cluster(1) as cluster:
        (node,) = cluster.start().nodes
        for mode, journal in (("wal", "app.db-wal"), ("delete", "app.db-journal")):
            directory = crashed(cluster.base, mode)
            before = contents(directory)
            os.symlink(directory / "app.db", f"{directory}.link")
            for command in (f".restore {mode}/app.db", f".boot {mode}/app.db", f".restore {mode}.link"):
                code, _, err = shell(node, "-e", command)
                assert code == 0 and journal in err and node.rows(STATES) == [["paid", 100]], (command, err)
                node.execute("DROP TABLE t")
            assert contents(directory) == before

        Path(cluster.base, "wal/app.db.gz").write_bytes(
            gzip.compress(gzip.compress(Path(cluster.base, "wal/app.db").read_bytes()))
        )
        assert "ignoring wal/app.db-wal" in shell(node, "-e", ".restore wal/app.db.gz")[2]

        # The journal of the file that a backup replaces must not be applied to the backup.
        node.execute("UPDATE t SET state = 'saved'")
        assert shell(node, "-e", ".backup wal/app.db", "-e", ".restore wal/app.db")[::2] == (0, "")
        assert node.rows(STATES) == [["saved", 100]]


def test_an_automatic_restore_uses_a_journal():
    for mode in ("wal", "delete"):
        with harness.Cluster(1) as cluster:
            directory = crashed(cluster.base, mode)
            before = contents(directory)
            config = Path(cluster.base, "restore.json")
            config.write_text(json.dumps({"type": "file", "sub": {"dir": str(directory), "name": "app.db"}}))
            node = cluster.nodes[0].start(extra=["-auto-restore", str(config)]).wait_ready()
            assert node.rows(STATES) == [["paid", 100]] and contents(directory) == before


@contextlib.contextmanager
def other_sqlite(path):
    """With the functions of ICU, and some that only the application has."""
    with contextlib.suppress(FileNotFoundError):
        os.remove(path)
    with connect(path) as db:
        db.create_function("lower", 1, str.lower, deterministic=True)
        db.create_function("theirs", 1, len, deterministic=True)
        db.create_function("json", 1, str, deterministic=True)
        db.create_collation("LOCALIZED", lambda a, b: (a < b) - (a > b))
        db.create_collation("NOCASE", lambda a, b: (a.lower() > b.lower()) - (a.lower() < b.lower()))
        yield db


NAMES = "INSERT INTO u VALUES('Adam'), ('Émile'), ('ábel'), ('Zoë');"
UNKNOWN = """CREATE TABLE k(a CHECK(a = 1), b COLLATE LOCALIZED UNIQUE); CREATE INDEX by_theirs ON k(theirs(b));
CREATE INDEX some ON k(a) WHERE theirs(b); PRAGMA ignore_check_constraints=ON; INSERT INTO k VALUES(2, 'x'), (3, 'yy');
PRAGMA writable_schema=ON;
INSERT INTO sqlite_schema VALUES('table', 'v', 'v', 0, 'CREATE VIRTUAL TABLE v USING vec0(e)');"""


def test_indexes_of_another_sqlite_are_rebuilt():
    with harness.Cluster(2) as cluster:
        node = cluster.start().followers()[0]
        path = Path(cluster.base, "app.db")
        for name, schema in (
            ("in index i", 'CREATE TABLE u(n); CREATE UNIQUE INDEX "in index i" ON u(lower(n));'),
            ("i", "CREATE TABLE u(n); CREATE INDEX i ON u(n) WHERE lower(n) <> n;"),  # it has a surplus entry
            ("i", "CREATE TABLE u(n, l AS (lower(n))); CREATE INDEX i ON u(l);"),
            ("sqlite_autoindex_u_1", "CREATE TABLE u(n COLLATE NOCASE UNIQUE);"),
            ("u", "CREATE TABLE u(n COLLATE NOCASE PRIMARY KEY) WITHOUT ROWID;"),
        ):
            for rest in ("", UNKNOWN):
                with other_sqlite(path) as db:
                    db.executescript(schema + NAMES + rest)
                code, _, err = shell(node, "-e", ".restore app.db")
                assert code == 0 and f"did not match their tables: {name}. " in err, (schema, err)
                assert node.rows("PRAGMA integrity_check(u)") == [["ok"]], schema
                assert node.rows("SELECT count(*) FROM u WHERE lower(n) <> n COLLATE BINARY") == [[2]], schema
        harness.assert_equal_databases(cluster)


def test_an_index_that_is_right_for_its_program_is_kept():
    with harness.Cluster(1) as cluster:
        (node,) = cluster.start().nodes
        path = Path(cluster.base, "app.db")
        for script in (
            UNKNOWN,
            f"CREATE TABLE u(n); {NAMES}CREATE INDEX i ON u(n LIKE 'a%'); CREATE INDEX p ON u(n) WHERE n NOT LIKE 'z%'",
        ):
            with other_sqlite(path) as db:
                # As under PRAGMA case_sensitive_like, with which some releases of SQLite refuse such an index.
                db.create_function("like", 2, lambda pattern, text: text[0] == pattern[0], deterministic=True)
                db.executescript(script)
            assert shell(node, "-e", ".boot app.db", "-e", ".backup copy.db")[::2] == (0, "")
            assert Path(cluster.base, "copy.db").read_bytes()[100:] == path.read_bytes()[100:]

        # Our json() fails for these rows, which ends SQLite's check before it reaches the other index.
        with other_sqlite(path) as db:
            db.executescript(f"CREATE TABLE u(n); {NAMES} CREATE INDEX i ON u(lower(n)); CREATE INDEX j ON u(json(n))")
        assert shell(node, "-e", ".boot app.db")[0] == 0
        assert node.rows("SELECT n FROM u INDEXED BY i WHERE lower(n) = 'Émile'") == [["Émile"]]


def test_a_torn_copy_is_repaired_or_refused():
    with harness.Cluster(1) as cluster:
        (node,) = cluster.start().nodes
        path = Path(cluster.base, "app.db")
        with connect(path) as db:
            db.executescript("CREATE TABLE t(state UNIQUE); INSERT INTO t VALUES('state-1'), ('state-2')")
        image = path.read_bytes()
        path.write_bytes(image.replace(b"state-2", b"state-3", 1))
        assert "copied during a write" in shell(node, "-e", ".boot app.db")[2]
        path.write_bytes(image.replace(b"state-2", b"state-1", 1))
        code, _, err = shell(node, "-e", ".restore app.db")
        assert code != 0 and "cannot be rebuilt: UNIQUE constraint failed" in err, err
        assert node.rows("SELECT state FROM t WHERE state > 'state-1'") == [["state-3"]]
        harness.wait_for(lambda: os.listdir(node.dir + "/staging") == [], "the refused file to be removed")


if __name__ == "__main__":
    harness.run_tests("foreign_files", globals())

""".restore of a dump that is too large for one request, judged by plain SQLite.

usage: large_restore_test.py [name...]
"""

import contextlib
import gzip
import os
import random
import socket
import sqlite3
import threading
import types

from fake_server import FakeServer
from outcomes_test import run
from real_server import each, forward, harness, shell, write

# isort: split
from load_test import EXPORT, JOINED, ORPHAN, TITLE

RESTORED = (0, "Database restored successfully.\n", "")
OBJECTS = "SELECT name FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*'"


def restore(node, dump, options="--offline"):
    write(node, "my dump", dump)
    return shell(node, "-e", f".restore my dump {options}".strip())


def large_dump():
    """12 MB, with semicolons in strings, comments and triggers, and one statement of 1 MB."""
    draw = random.Random(1)
    lines = ["BEGIN; CREATE TABLE t(id INTEGER PRIMARY KEY, v);", f"INSERT INTO t VALUES(0, '{'x;' * 500_000}');"]
    for row in range(1, 1000):
        text = "é'';\n--" * draw.randrange(1000)
        lines.append(f"/*{text}*/ INSERT INTO t VALUES({row}, '{text}'); -- it's;")
        lines.append(f"CREATE TRIGGER g AFTER DELETE ON t BEGIN SELECT 1; SELECT '{text}'; END; DROP TRIGGER g;")
    return "\n".join([*lines, "COMMIT;\n"])


def test_a_dump_beyond_the_memory_limit_is_restored():
    dump, query = large_dump(), "SELECT * FROM t"
    with contextlib.closing(sqlite3.connect(":memory:")) as plain:
        expected = [list(row) for row in plain.executescript(dump).execute(query)]
    with harness.Cluster(2, ["-memory-limit", "64MiB"]) as cluster:
        node = cluster.start().followers()[0]
        code, _, err = restore(node, dump + "wrong;", "")
        assert code == 1 and f"line {len(dump.splitlines()) + 1}: " in err and node.rows(OBJECTS) == [], err
        assert restore(node, dump, "") == RESTORED
        assert node.rows(query) == expected

        node.execute("ALTER TABLE t RENAME TO earlier")
        assert "--offline" in restore(node, dump, "")[2]
        assert restore(node, gzip.compress(dump.encode("utf-16"), 1)) == RESTORED
        assert node.rows(query) == node.rows("SELECT * FROM earlier") == expected
        harness.assert_equal_databases(cluster)


def test_a_failure_restores_nothing():
    with harness.Cluster(1, ["-fk"]) as cluster:
        (node,) = cluster.start().nodes
        for dump, problem in (
            (ORPHAN, "FOREIGN KEY"),
            (EXPORT + "DELETE FROM land;", "FOREIGN KEY"),
            ("CREATE TABLE a(x); BEGIN; INSERT INTO a VALUES(1);", "truncated"),
            ("BEGIN; CREATE TABLE a(x);\nROLLBACK; -- due to errors", "line 2: ROLLBACK"),
            ("CREATE TABLE a(x); INSERT INTO a VALUES('cut", "unrecognized token"),
            ("ATTACH 'other' AS o; CREATE TABLE o.a(x);", "authoriz"),
            ("VACUUM INTO 'other';", "authoriz"),
        ):
            code, _, err = restore(node, dump)
            assert code == 1 and problem in err and "Nothing was restored" in err, (dump, err)
            assert node.rows(OBJECTS) == [] and "other" not in os.listdir(cluster.base)


def test_foreign_keys_and_virtual_tables_work():
    with harness.Cluster(1, ["-fk"]) as cluster:
        (node,) = cluster.start().nodes
        node.execute("CREATE VIRTUAL TABLE f USING fts5(v)", "INSERT INTO f VALUES('a b')")
        assert shell(node, *each(".dump f.sql", "DROP TABLE f", ".restore --offline f.sql"))[0] == 0
        assert restore(node, "PRAGMA journal_mode=WAL;" + EXPORT + "VACUUM") == RESTORED
        assert node.rows(JOINED) == [[TITLE, "se"]] and node.rows("SELECT v FROM f('b')") == [["a b"]]
        assert restore(node, "-- lines end with CR\rDELETE FROM writer;\r") == RESTORED
        assert restore(node, "PRAGMA foreign_keys=OFF; INSERT INTO book VALUES(2, 8, 'orphan')") == RESTORED
        assert node.rows("SELECT id FROM book") == [[2]] and node.rows("PRAGMA foreign_keys") == [[1]]


def test_the_actions_of_foreign_keys_run_but_a_drop_loses_no_child_rows():
    with harness.Cluster(1, ["-fk"]) as cluster:
        (node,) = cluster.start().nodes
        node.execute("CREATE TABLE p(k UNIQUE); CREATE TABLE c(k REFERENCES p(k) ON UPDATE CASCADE ON DELETE CASCADE)")
        node.execute("INSERT INTO p VALUES(1); INSERT INTO c VALUES(1)")
        assert restore(node, "INSERT INTO p VALUES(1) ON CONFLICT DO UPDATE SET k = 2;") == RESTORED
        assert "the rows of c" in str(restore(node, "DROP TABLE p; CREATE TABLE p(k UNIQUE);"))
        assert node.rows("SELECT k FROM c") == [[2]]


@contextlib.contextmanager
def intercepting(node, marker, action):
    """A node's stand-in for shell(), which calls `action` before it passes on the request that contains `marker`."""

    def copy(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if marker in data[:200]:
                    action()
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                pair = listener.accept()[0], socket.create_connection((node.host, node.http))
                for ends in (pair, pair[::-1]):
                    threading.Thread(target=copy, args=ends, daemon=True).start()

    with socket.create_server((node.host, 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield types.SimpleNamespace(http=listener.getsockname()[1], dir=node.dir)


def test_a_write_before_the_upload_is_kept():
    with harness.Cluster(2) as cluster:
        node = cluster.start().followers()[0]
        node.execute("CREATE TABLE a(x)")
        with intercepting(node, b"POST /db/load", lambda: node.execute("INSERT INTO a VALUES(1)")) as proxy:
            code, _, err = restore(proxy, "CREATE TABLE b(x)")
        assert code == 1 and "another client" in err and "Nothing was restored" in err, err
        with intercepting(node, b"GET /db/backup", lambda: node.execute("INSERT INTO a VALUES(2)")) as proxy:
            assert restore(proxy, "CREATE TABLE b(x)") == RESTORED
        assert node.rows("SELECT x FROM a") == [[1], [2]]


def test_without_conditional_loads_the_shell_checks_and_warns():
    """The proxy removes the headers of responses, so the cluster looks like that of an earlier release."""
    writes = ["INSERT INTO a VALUES(1)"]

    def relay(handler, request):
        response = forward(node, request)
        if request.path.startswith("/db/backup") and writes:
            node.execute(writes.pop())
        handler.give(*response)

    routes = dict.fromkeys(("/status", "/db/query", "/db/backup"), relay)
    with harness.Cluster(1) as cluster, contextlib.closing(FakeServer(routes)) as proxy:
        (node,) = cluster.start().nodes
        node.execute("CREATE TABLE a(x)")
        code, said = run(proxy, cluster.base, each(".restore --offline " + write(node, "b.sql", "CREATE TABLE b(x)")))
        assert code == 1 and "another client" in said and not proxy.paths("POST"), said
        code, said = run(proxy, cluster.base, each(f".restore --offline {cluster.base}/b.sql"))
        assert code == 0 and "will be lost" in said and proxy.paths("POST") == ["/db/load"], said


if __name__ == "__main__":
    harness.run_tests("large_restore", globals())

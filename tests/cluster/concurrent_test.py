#!/usr/bin/env python3
"""Concurrent transactions as a client sees them: how they begin, what conflicts, and when they fall back to locking."""

import itertools
import os
import sqlite3
import subprocess
import tempfile

from connections import FRONT_ENDS, SESSIONS, Pipeline, Session, Socket, Tx, counts, started, threads
from harness import BINARY, assert_equal_databases, basic, run_tests, wait_for

SHELL = os.environ.get("RQLITE", os.path.join(os.path.dirname(BINARY), "rqlite"))
COUNTER = ("CREATE TABLE c(n)", "INSERT INTO c VALUES(0)")
TABLE = "CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE)"
INCREMENT = "UPDATE c SET n = n + 1"


def test_every_front_end_on_every_node():
    with started(2, *COUNTER) as cluster:
        leader = cluster.leader()
        for node in cluster.nodes:
            for kind in FRONT_ENDS:
                leader.execute("UPDATE c SET n = 0")
                first, second = kind(node).begin(INCREMENT), kind(node).begin(INCREMENT)
                reader = kind(node).begin("SELECT n FROM c")
                loser = kind(node).begin("SELECT n FROM c", "UPDATE c SET n = 100")
                second.run("COMMIT")
                first.run("COMMIT")
                assert reader.run("SELECT n FROM c") == [[0]]
                reader.run("COMMIT")
                message = loser.conflict()
                assert '"SELECT n FROM c"' in message and "BEGIN IMMEDIATE" in message, message
                loser.begin(INCREMENT, "COMMIT", mode="immediate")
                assert leader.rows("SELECT n FROM c") == [[3]], kind
        seen = counts(leader)
        assert [seen[key] for key in ("conflicts", "validated", "fallbacks", "refused")] == [8, 24, 0, 0], seen
        metrics = leader.request("GET", "/metrics")[1].splitlines()
        assert any(line.endswith('{end="conflict"} 8') for line in metrics)
        for name in ("validated", "batches", "fallbacks"):
            assert f"rqlite_transactions_{name}_total {seen[name]}" in metrics, name
        assert_equal_databases(cluster)


def test_a_session_is_usable_after_a_conflict():
    with started(2, *COUNTER) as cluster:
        node = cluster.followers()[0]
        for kind in SESSIONS:
            session = kind(node)
            session.run("PRAGMA foreign_keys=ON")

            def conflict_at(sql, session=session):
                session.begin("SELECT n FROM c", "DELETE FROM c")
                node.execute(INCREMENT)
                session.conflict(sql)

            conflict_at("COMMIT")  # ends the transaction, and one ROLLBACK is still accepted
            session.run("ROLLBACK")
            assert "no transaction is active" in session.failure("ROLLBACK").message
            conflict_at("COMMIT")
            session.failure("COMMIT")
            conflict_at("COMMIT")
            assert session.run("SELECT count(*) FROM c") == [[1]]
            for way_out in (["ROLLBACK"], ["BEGIN CONCURRENT", "COMMIT"]):
                conflict_at("DROP TABLE c")  # the rest of the transaction must not run in autocommit mode
                assert "conflict" in session.failure("DELETE FROM c").message
                for sql in way_out:
                    session.run(sql)
                assert session.run("SELECT count(*) FROM c") == [[1]]
            assert session.run("PRAGMA foreign_keys") == [[1]]


@basic
def test_the_shell():
    with started(2, *COUNTER) as cluster:
        leader, node = cluster.nodes
        for number, begin in enumerate(("begin concurrent transaction;", "BEGIN IMMEDIATE; PRAGMA concurrent;"), 1):
            texts = (begin, INCREMENT, ".headers off", "COMMIT")  # the dot command makes it interactive
            command = [SHELL, "-p", str(node.http), "-f", "-"]
            script = "\n".join(text if text[0] == "." else text.rstrip(";") + ";" for text in texts) + "\n"
            done = subprocess.run(command, input=script, env={"HOME": cluster.base}, capture_output=True, text=True)
            assert done.returncode == 0, done
            assert leader.rows("SELECT n FROM c") == [[number]] and counts(leader)["validated"] == number


def test_a_complete_transaction_needs_no_validation():
    with started(2, *COUNTER) as cluster:
        leader, node = cluster.nodes
        node.execute("BEGIN CONCURRENT", INCREMENT, "COMMIT")
        node.execute(f"/* first */ begin\nConcurrent TRANSACTION; {INCREMENT}; COMMIT")
        node.json("POST", "/db/request", [f"BEGIN CONCURRENT; {INCREMENT}; COMMIT"])
        Session(node).run(f"BEGIN CONCURRENT; {INCREMENT}; COMMIT")
        Session(node).run(f"BEGIN IMMEDIATE; PRAGMA concurrent; {INCREMENT}; COMMIT")
        assert leader.rows("SELECT n FROM c") == [[5]] and counts(leader)["validated"] == 0
        node.execute("BEGIN; UPDATE c SET n = 'BEGIN CONCURRENT'; COMMIT")
        assert leader.rows("SELECT n FROM c") == [["BEGIN CONCURRENT"]]
        assert_equal_databases(cluster)


def test_typos_open_no_transaction():
    with started(1, *COUNTER) as cluster:
        node = cluster.leader()
        status, text = node.request("POST", "/db/execute?tx=concurent", [INCREMENT])
        assert status == 400 and "concurrent" in text, text
        assert node.request("POST", "/db/execute?tx=concurrent&queue", [INCREMENT])[0] == 400
        for kind in SESSIONS:
            for sql in ("BEGIN CONCURENT", "BEGIN CONCURRENT IMMEDIATE", "BEGIN IMMEDIATE CONCURRENT"):
                session = kind(node)
                assert "syntax error" in session.failure(sql).message, sql
                assert "no transaction is active" in session.failure("COMMIT").message
            session = kind(node).begin(INCREMENT)
            assert "within a transaction" in session.failure("BEGIN CONCURRENT").message
            session.run("ROLLBACK")
        for sql in ("BEGIN CONCURENT", "BEGIN CONCURRENT IMMEDIATE"):
            assert "syntax error" in node.request("POST", "/db/execute", [f"{sql}; {INCREMENT}; COMMIT"])[1], sql
        assert node.rows("SELECT n FROM c") == [[0]] and counts(node)["open"] == 0


def test_the_pragma():
    with started(2, *COUNTER) as cluster:
        leader, node = cluster.nodes
        for kind in FRONT_ENDS:
            spellings = {"immediate": "PRAGMA concurrent", "deferred": "pragma CONCURRENT = on;"}
            spellings |= {"exclusive": "/* a comment */ PRAGMA concurrent(1)", "concurrent": "PRAGMA concurrent"}
            writers = [kind(node).begin(pragma, INCREMENT, mode=mode) for mode, pragma in spellings.items()]
            for writer in writers:
                writer.run("COMMIT")
            late = kind(node).begin(mode="immediate")
            assert "cannot be turned off" in late.failure("PRAGMA concurrent = off").message
            late.run("SELECT n FROM c")
            assert "before the first read or write" in late.failure("PRAGMA concurrent").message
            late.run(INCREMENT)
            late.run("COMMIT")
        for kind in SESSIONS:
            assert "directly after BEGIN" in kind(node).failure("PRAGMA concurrent").message
        assert leader.rows("SELECT n FROM c") == [[20]] and counts(leader)["validated"] == 16
        read_only = Tx(node).begin("PRAGMA concurrent", mode="readonly")
        assert "readonly" in read_only.failure(INCREMENT).message


def test_a_transaction_that_is_named_concurrent():
    with started(2, *COUNTER) as cluster:
        leader, node = cluster.nodes
        modes = {"TRANSACTION concurrent": 1, "DEFERRED TRANSACTION concurrent": 1}
        modes |= {'TRANSACTION "concurrent"': 0, "IMMEDIATE TRANSACTION concurrent": 0}
        for kind in SESSIONS:
            for mode, validated in modes.items():
                before = counts(leader)["validated"]
                kind(node).begin(INCREMENT, "COMMIT", mode=mode)
                assert counts(leader)["validated"] - before == validated, mode


def test_everything_that_the_client_saw_is_validated():
    insert = "INSERT INTO t(v) VALUES('own')"
    cases = [  # statements, another client's write, whether they conflict
        (["SELECT v FROM t WHERE v = 'b'", "DELETE FROM t WHERE v = 'a'"], "DELETE FROM t WHERE v = 'b'", True),
        (["SELECT v FROM t WHERE v = 'b'", insert], "DELETE FROM t WHERE v = 'a'", False),
        (["SELECT count(*) FROM t", INCREMENT], "INSERT INTO t(v) VALUES('phantom')", True),
        ([INCREMENT, "SELECT n FROM c"], INCREMENT, True),
        ([INCREMENT + " RETURNING n"], INCREMENT, True),
        (["UPDATE t SET v = v || 'x'"], "DELETE FROM t WHERE v = 'a'", True),
        ([insert], insert, True),
        (["INSERT INTO t(v) VALUES('a')", INCREMENT], "DELETE FROM t WHERE v = 'a'", True),
        (["INSERT INTO t(v) VALUES('a')", INCREMENT], "DELETE FROM t WHERE v = 'b'", False),
        (["INSERT OR FAIL INTO t(v) VALUES('own'), ('a')"], INCREMENT, False),
        (["SAVEPOINT s", "SELECT n FROM c", "ROLLBACK TO s", insert], INCREMENT, True),
        (["SAVEPOINT s", "DELETE FROM t", "ROLLBACK TO s", INCREMENT], insert, True),
        (["SAVEPOINT s", "DELETE FROM t", "ROLLBACK TO s", INCREMENT], INCREMENT, False),
        ([insert, "SELECT last_insert_rowid()"], "INSERT INTO t(v) VALUES('other')", True),
        ([insert, "UPDATE c SET n = last_insert_rowid()"], "INSERT INTO t(v) VALUES('other')", False),
        (["SELECT missing", "SELECT random(), datetime('now', 'subsec')", INCREMENT], INCREMENT, False),
    ]
    reset = ["DELETE FROM t", "INSERT INTO t(v) VALUES('a'), ('b')", "UPDATE c SET n = 0"]
    with started(1, TABLE, *COUNTER) as cluster:
        node = cluster.leader()
        for kind in (Tx, Session):
            for statements, other, conflicts in cases:
                node.execute(*reset)
                connection = kind(node).begin()
                for sql in statements:
                    connection.attempt(sql)
                node.execute(other)
                error = connection.attempt("COMMIT")
                assert connection.is_conflict(error) if conflicts else not error, (statements, other, error)
                judge = sqlite3.connect(":memory:", isolation_level=None)
                for sql in (TABLE, *COUNTER, *reset, other, "BEGIN", *([] if conflicts else statements)):
                    try:
                        judge.execute(sql).fetchall()
                    except sqlite3.Error:
                        assert sql in statements
                for sql in ("SELECT id, v FROM t ORDER BY id", "SELECT n FROM c"):
                    assert node.rows(sql) == [list(row) for row in judge.execute(sql)], (statements, other)
        assert counts(node)["refused"] == 0


def test_the_insert_id_is_known_after_commit():
    with started(2, TABLE) as cluster:
        node = cluster.followers()[0]
        for kind in (Tx, Session):
            node.execute("DELETE FROM t")
            connection = kind(node).begin()
            for sql in ("INSERT INTO t(v) VALUES(0)", "UPDATE t SET v = 'own' WHERE v = 0"):
                connection.run(sql)
                assert (connection.changes, connection.insert_id) == (1, 0), kind
            node.execute("INSERT INTO t VALUES(41, 'other')")
            connection.run("COMMIT")
            assert connection.insert_id in (0, 42), (kind, connection.insert_id)
            assert node.rows("SELECT id FROM t WHERE v = 'own'") == [[42]]
            if kind is not Tx:
                assert connection.run("SELECT last_insert_rowid(), changes(), total_changes()") == [[42, 1, 2]]


def test_libsql_clients_get_the_true_insert_id():
    with started(2, TABLE) as cluster:
        leader, node = cluster.leader(), cluster.followers()[0]
        for kind in (Pipeline, Socket):
            node.execute("DELETE FROM t")
            first, second = kind(node).begin("INSERT INTO t(v) VALUES('first')"), kind(node).begin()
            waiting = threads.submit(second.run, "INSERT INTO t VALUES(NULL, 'second')")
            wait_for(lambda: '"waiting"' in leader.request("GET", "/activity")[1], "the wait for the write lock")
            ids = [[first.insert_id]]
            first.run("COMMIT")
            waiting.result()
            ids.append([second.insert_id])
            second.run("COMMIT")
            assert node.rows("SELECT id FROM t ORDER BY v") == ids == [[1], [2]]

            fallbacks = counts(leader)["fallbacks"]  # a key that the statement supplies needs no lock
            writers = {key: kind(node).begin(f"INSERT INTO t VALUES({key}, {key})") for key in (9, 7)}
            for key, writer in writers.items():
                assert writer.insert_id == key
                writer.run("COMMIT")
            late = kind(node).begin("INSERT INTO t VALUES(nullif(1, 1), 'late')")
            assert late.insert_id == 10 and counts(leader)["fallbacks"] == fallbacks
            node.execute("INSERT INTO t(v) VALUES('other')")
            late.conflict()


def commit_twice(session):
    """As a client that has lost the first response."""
    token = session.state
    session.run("COMMIT")
    session.state = token
    session.run("COMMIT")


def test_a_transaction_without_an_insert_keeps_the_insert_id_however_it_ends():
    with started(2, TABLE, *COUNTER) as cluster:
        leader, node = cluster.nodes

        def conflict(session):
            node.execute(INCREMENT)
            session.conflict()

        def cancel(session):
            [transaction] = leader.json("GET", "/activity")["transactions"]
            leader.json("POST", "/activity/cancel", {"id": transaction["id"]})
            assert "canceled" in session.failure("COMMIT").message
            session.run("ROLLBACK")

        session = Session(node)
        session.run("INSERT INTO t VALUES(7, 'earlier')")
        for end in (lambda session: session.run("ROLLBACK"), conflict, cancel, commit_twice):
            end(session.begin("SELECT n FROM c", INCREMENT, "INSERT OR IGNORE INTO t(v) VALUES('earlier')"))
            assert session.run("SELECT last_insert_rowid()") == [[7]], end


def test_a_resent_commit_gives_the_session_the_final_insert_id():
    with started(3, TABLE, *COUNTER) as cluster:
        for node in cluster.nodes[:2]:
            for statements in (["INSERT INTO t(v) VALUES('own')"], ["INSERT INTO t(v) VALUES('own')", INCREMENT]):
                session = Session(node)
                session.run("INSERT OR REPLACE INTO t VALUES(1, 'equal to the provisional rowid')")
                node.execute("DELETE FROM t")
                token = session.begin(*statements).state
                node.execute("INSERT INTO t VALUES(41, 'other')")
                commit_twice(session)
                assert session.run("SELECT v FROM t WHERE id = last_insert_rowid()") == [["own"]], statements
        cluster.nodes[0].kill()
        cluster.leader()
        session.state = token
        session.run("COMMIT")
        assert session.run("SELECT last_insert_rowid()") == [[42]]


def test_a_resent_request_that_had_committed_gives_the_session_its_insert_id():
    with started(2, TABLE, *COUNTER) as cluster:
        node = cluster.followers()[0]
        for mode, way_out in itertools.product(("concurrent", "immediate"), ("COMMIT", "ROLLBACK", "BEGIN")):
            node.execute("DELETE FROM t")
            session = Session(node)
            session.run("INSERT INTO t VALUES(7, 'earlier')")
            token = session.begin(INCREMENT, mode=mode).state
            session.run("INSERT INTO t(v) VALUES('own'); COMMIT")
            session.state = token
            assert session.failure("INSERT INTO t(v) VALUES('own'); COMMIT").code == "TRANSACTION_COMMITTED"
            session.attempt(way_out)
            assert session.run("SELECT v FROM t WHERE id = last_insert_rowid()") == [["own"]], (mode, way_out)


def test_fallback_to_locking():
    with started(1, TABLE, "CREATE TABLE named(k TEXT PRIMARY KEY) WITHOUT ROWID", *COUNTER) as cluster:
        node = cluster.leader()
        for number, kind in enumerate(FRONT_ENDS):
            node.execute("DELETE FROM t", "UPDATE c SET n = 0")
            connection = kind(node).begin(INCREMENT, f"INSERT INTO named VALUES({number}) RETURNING k")
            assert counts(node)["fallbacks"] == 3 * number
            node.execute(INCREMENT, "INSERT INTO t VALUES(7, 'other')")
            assert connection.run("INSERT INTO t(v) VALUES('own') RETURNING id") == [[8]]
            connection.run("INSERT INTO t(v) VALUES('next')")
            assert connection.insert_id == 9
            connection.run("COMMIT")

            key = 11 if issubclass(kind, Pipeline) else "NULL"  # for libSQL, a generated one would take the lock
            connection.begin(INCREMENT, f"INSERT INTO t VALUES({key}, 'before DDL')")
            node.execute(INCREMENT, "INSERT INTO t(v) VALUES('between')")
            connection.run(f"CREATE TABLE copy{number} AS SELECT n, id FROM c, t WHERE v = 'before DDL'")
            connection.run("COMMIT")
            assert node.rows(f"SELECT * FROM copy{number}") == [[4, 11]]

            connection.begin("SELECT n FROM c", INCREMENT)
            node.execute(INCREMENT)
            connection.conflict("DROP TABLE t")
            assert node.rows("SELECT n FROM c") == [[5]]
        assert counts(node)["validated"] == counts(node)["refused"] == 0


def test_a_changed_schema_or_setting_conflicts_but_vacuum_does_not():
    changes = {
        "CREATE TRIGGER audit AFTER UPDATE ON c BEGIN INSERT INTO t(v) VALUES(new.n); END": True,
        "PRAGMA recursive_triggers=ON": True,
        "VACUUM": False,
        "ANALYZE": False,
    }
    with started(1, TABLE, *COUNTER) as cluster:
        node = cluster.leader()
        for change, conflicts in changes.items():
            connection = Tx(node).begin(INCREMENT)
            node.execute(change)
            if conflicts:
                assert "schema or a setting" in connection.conflict(), change
            else:
                connection.run("COMMIT")
        assert node.rows("SELECT v FROM t ORDER BY id") == [[1], [2]] and counts(node)["refused"] == 0


def database_file(*statements):
    with tempfile.NamedTemporaryFile() as file:
        db = sqlite3.connect(file.name)
        db.executescript(";".join(statements))
        db.close()
        return file.read()


def test_a_load_of_another_schema_with_the_same_version():
    first = database_file("CREATE TABLE a(x, y)", "CREATE TABLE b(x, y)", "INSERT INTO a VALUES(1, 2)")
    second = database_file("CREATE TABLE b(x, y)", "CREATE TABLE a(y, x)", "INSERT INTO a VALUES(20, 10)")
    with started(2, TABLE) as cluster:
        node = cluster.leader()

        def load(image):
            status, text = node.request("POST", "/db/load", image, headers={"Content-Type": "application/octet-stream"})
            assert status == 200 and "error" not in text, text

        load(first)
        for idle in [Tx(node).begin("UPDATE a SET x = 0") for _ in range(6)]:  # their views keep the first schema
            idle.run("COMMIT")
        writer = Tx(node).begin("UPDATE a SET x = x + 1")
        readers = [Tx(node).begin("SELECT count(*) FROM a", mode=mode) for mode in ("deferred", "concurrent")]
        load(second)
        for connection in (writer, *readers):
            error = connection.attempt("UPDATE a SET y = 0 RETURNING 1") or connection.failure("COMMIT")
            assert error.code == 409 or "database is locked" in error.message, error
            connection.attempt("ROLLBACK")
        for mode in ("concurrent", "deferred", "immediate"):
            Tx(node).begin("UPDATE a SET x = x + 1", "INSERT INTO b SELECT x, y FROM a", "COMMIT", mode=mode)
        assert node.rows("SELECT x, y FROM b") == [[11, 20], [12, 20], [13, 20]]
        assert counts(node)["refused"] == 0
        assert_equal_databases(cluster)


def test_reads_that_differ_between_nodes_leave_the_replicas_equal():
    reads = ["SELECT sqlite_version()", "PRAGMA database_list", "PRAGMA compile_options", "PRAGMA table_info(t)"]
    with started(3, TABLE) as cluster:
        connection = Tx(cluster.followers()[0]).begin(*reads, "INSERT INTO t(v) VALUES(hex(randomblob(8)))")
        seen = connection.run("SELECT v FROM t")
        connection.run("COMMIT")
        assert cluster.leader().rows("SELECT v FROM t") == seen
        assert_equal_databases(cluster)


def test_statements_that_exceed_the_limits_of_the_network_thread_run_once():
    numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {}) "
    long_ones = [
        numbers.format(30_000) + "INSERT INTO big SELECT i FROM n",  # steps
        "INSERT INTO big VALUES(zeroblob(1000000))",  # pages
        "INSERT INTO big VALUES(1) RETURNING hex(zeroblob(700000))",  # results
        "INSERT INTO big VALUES" + ",".join(["(1)"] * 300),  # compile time
    ]
    with started(1, "CREATE TABLE big(v)", TABLE) as cluster:
        node = cluster.leader()
        for mode in ("concurrent", "deferred", "immediate"):
            for sql, rows in zip(long_ones, (30_000, 1, 1, 300), strict=True):
                node.execute("DELETE FROM big", "DELETE FROM t")
                session = Session(node).begin("INSERT INTO t(v) VALUES(random())", mode=mode)
                before = session.run("SELECT v FROM t")
                session.run("SAVEPOINT s")
                session.run(f"{sql} -- {mode}")  # a new text: the server remembers long ones
                assert session.run("SELECT changes(), total_changes()") == [[rows, rows + 1]], (mode, sql[:50])
                session.run("RELEASE s")
                session.run("COMMIT")
                assert node.rows("SELECT count(*) FROM big") == [[rows]] and node.rows("SELECT v FROM t") == before


if __name__ == "__main__":
    run_tests("concurrent", globals())

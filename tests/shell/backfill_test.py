""".backfill gives the result of the single statement in plain SQLite, also after failures.

usage: backfill_test.py [name...]
"""

import contextlib
import itertools
import signal
import sqlite3
import threading

from fake_server import FakeServer
from outcomes_test import run, started
from real_server import SHELL, each, forward, harness, shell

LOWEST, HIGHEST = -(2**63), 2**63 - 1
RANGE = "rowid BETWEEN :first AND :last"
INCREMENT = f"UPDATE t SET n = n + 1 WHERE {RANGE}"
SETUP = f"""CREATE TABLE t(id INTEGER PRIMARY KEY, n); CREATE TABLE c(t REFERENCES t ON DELETE CASCADE);
    WITH RECURSIVE s(i) AS (SELECT -20 UNION ALL SELECT i + 1 FROM s LIMIT 298)
    INSERT INTO t SELECT i * i * i, i FROM s;
    INSERT INTO t VALUES({LOWEST}, 0), ({HIGHEST}, 0)"""


@contextlib.contextmanager
def filled(nodes=1, flags=()):
    with harness.Cluster(nodes, flags) as cluster:
        cluster.start().leader().execute(SETUP)
        yield cluster, cluster.leader()


def assert_result_of(node, *statements):
    with contextlib.closing(sqlite3.connect(":memory:")) as plain:
        plain.executescript("PRAGMA foreign_keys=ON;" + SETUP)
        for statement in statements:
            plain.execute(statement, {"first": LOWEST, "last": HIGHEST})
        for query in ("SELECT * FROM t", "SELECT * FROM c"):
            assert node.rows(query) == [list(row) for row in plain.execute(query)], query


def losing_third_batch(node, then):
    """A proxy that calls then() after the node has committed the third batch, and drops the response."""
    batches = itertools.count(1)

    def relay(handler, request):
        response = forward(node, request)
        if not request.path.startswith("/db/execute") or next(batches) != 3:
            return handler.give(*response)
        then()
        return handler.hang_up()

    return contextlib.closing(FakeServer(dict.fromkeys(("/db/execute", "/db/session"), relay)))


def resume(node, message):
    code, _, err = shell(node, "-e", message.split("To resume: ")[1].splitlines()[0])
    assert code == 0, err


def test_batches_equal_the_single_statement():
    statements = [INCREMENT, f"INSERT INTO c SELECT id FROM t WHERE {RANGE}", f"DELETE FROM t WHERE n % 3 AND {RANGE}"]
    with filled() as (_, node):
        assert shell(node, "-e", f".backfill c DELETE FROM c WHERE {RANGE}")[1] == "0 rows affected in 0 batches\n"
        assert shell(node, "-e", f".backfill --rows 7 t {INCREMENT}")[:2] == (0, "300 rows affected in 43 batches\n")
        assert shell(node, *each("PRAGMA foreign_keys=ON", *(f".backfill t {one}" for one in statements)))[0] == 0
        assert shell(node, "-e", f".backfill --from -2 --to 8 t {INCREMENT}")[0] == 0
        assert_result_of(node, INCREMENT, *statements, INCREMENT + " AND id BETWEEN -2 AND 8")


def test_unsuitable_tables_and_sessions_are_refused():
    with filled() as (cluster, node):
        node.execute("CREATE TABLE w(k PRIMARY KEY) WITHOUT ROWID", "CREATE TABLE r(rowid)")
        for table, problem in (("w", "cannot backfill"), ("r", "cannot backfill"), ("x", "no such table")):
            code, _, err = shell(node, "-e", f".backfill {table} DELETE FROM {table} WHERE {RANGE}")
            assert code == 1 and problem in err, err
        for before, problem in (("BEGIN", "transaction"), ("PRAGMA query_only=ON", "readonly")):
            assert problem in shell(node, *each(before, f".backfill t {INCREMENT}"))[2]
        with contextlib.closing(FakeServer({})) as old:
            assert "too old" in run(old, cluster.base, each(f".backfill t {INCREMENT}"))[1]
        assert_result_of(node)


def test_it_resumes_after_an_error():
    with filled() as (_, node):
        node.execute("CREATE TRIGGER stop BEFORE UPDATE ON t WHEN old.n = 55 BEGIN SELECT RAISE(FAIL, 'no'); END")
        code, _, err = shell(node, "-e", f".backfill --rows 10 t {INCREMENT}")
        assert code == 1 and "70 rows affected in 7 batches" in err, err
        node.execute("DROP TRIGGER stop")
        resume(node, err)
        assert_result_of(node, INCREMENT)


def test_ctrl_c_reports_the_exact_position():
    ended = threading.Event()

    def interrupt():
        process.send_signal(signal.SIGINT)
        ended.wait(60)

    with filled() as (cluster, node), losing_third_batch(node, interrupt) as proxy:
        arguments = [SHELL, "-p", str(proxy.port), "-e", f".backfill --rows 10 t {INCREMENT}"]
        with started(arguments, cluster.base) as process:
            said = process.communicate(timeout=60)[0]
        ended.set()
        assert process.returncode == -signal.SIGINT and "30 rows affected" in said, said
        resume(node, said)
        assert_result_of(node, INCREMENT)


def test_a_killed_leader_repeats_no_batch():
    with filled(3) as (cluster, leader), losing_third_batch(leader, leader.kill) as proxy:
        others = ",".join(node.http_addr for node in cluster.followers())
        code, said = run(proxy, cluster.base, ["-a", others, "-e", f".backfill --rows 10 t {INCREMENT}"])
        assert code == 0 and "300 rows affected in 30 batches" in said and not leader.alive(), said
        assert_result_of(cluster.leader(), INCREMENT)


if __name__ == "__main__":
    harness.run_tests("backfill", globals())

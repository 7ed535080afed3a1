"""The scenarios with the URL that `.app add` prints, on a cluster from `rqlited init`.

scenarios_test.py runs them.
"""

import contextlib
import functools
import os
import sys
from concurrent.futures import ThreadPoolExecutor

from adapters import HERE, Driver

sys.path.append(str(HERE.parent / "clients"))
from recommended import application  # noqa: E402

# isort: split
from harness import SHORT_TIMEOUTS, wait_for  # noqa: E402

INSERT = "INSERT INTO t(v) VALUES(?)"
SERIES = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {}) "
resources = contextlib.ExitStack()


@functools.cache
def shared_shop():
    return resources.enter_context(application([*SHORT_TIMEOUTS, "-tx-turn-timeout=1h", "-tx-timeout=1h"]))


def connect():
    """Python and Java get the options of Go."""
    driver = Driver(shared_shop().setting("TypeScript" if os.environ.get("RQ_DRIVER") == "typescript" else "Go"))
    assert not driver.failure, driver.failure
    return driver


@contextlib.contextmanager
def scenario():
    """An empty table t. No transaction may be left open."""
    shop = shared_shop()
    shop.cluster.start()
    with connect() as driver:
        driver.run("DROP TABLE IF EXISTS t")
        driver.run("CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE, parent REFERENCES t)")
        yield shop, driver
        wait_for(lambda: not activity(shop)["transactions"], "no open transaction")


def activity(shop):
    return shop.leader().json("GET", "/d/shop/activity")


def stored(shop):
    return [value for [value] in shop.rows("SELECT v FROM t ORDER BY id")]


def test_recommended_values_and_results_of_any_size_arrive_unchanged():
    texts = ["", "x'41'", 'Žofie "\\\n\t],[ \U0001f600', "é" * 20_000, "x" * 2_000_000]
    with scenario() as (shop, driver):
        for number, text in enumerate(texts, 1):
            response = driver.run(INSERT, text)
            assert (response["affected"], driver.insert_id(response)) == (1, number)
            query = "SELECT id, v, parent, 0.5 FROM t WHERE v = ?"
            assert driver.run(query, text)["rows"] == [[number, text, None, 0.5]]
        assert stored(shop) == texts
        for count in (0, 1, 1000, 60_000):
            rows = driver.run(SERIES.format(count) + "SELECT -i, 'número ' || i, i / 4.0 FROM n")["rows"]
            assert (rows or []) == [[-i, f"número {i}", i / 4] for i in range(1, count + 1)]


def test_recommended_transactions_have_savepoints_and_outlast_errors():
    with scenario() as (shop, driver):
        for end, expected in (("ROLLBACK", []), ("COMMIT", ["first", "last"])):
            driver.run("BEGIN")
            assert driver.run("SELECT count(*) FROM t")["rows"] == [[0]]
            driver.run(INSERT, "first")
            assert driver.error(INSERT, "first") == ("SQLITE_CONSTRAINT_UNIQUE", False)
            assert driver.error("INSERT INTO t(parent) VALUES(9)") == ("SQLITE_CONSTRAINT_FOREIGNKEY", False)
            assert driver.error("SELECT * FROM missing") == ("SQLITE_ERROR", False)
            driver.run("SAVEPOINT s")
            driver.run(INSERT, "undone")
            driver.run("ROLLBACK TO s")
            assert driver.run(INSERT + " RETURNING id", "last")["rows"] == [[2]] and stored(shop) == []
            driver.run(end)
            assert stored(shop) == expected


def test_recommended_row_locks_can_be_skipped_and_a_deadlock_is_retryable():
    claim, take = "SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE ", "DELETE FROM t WHERE id = ?"
    with scenario() as (shop, first), ThreadPoolExecutor() as pool, connect() as second:
        first.run("INSERT INTO t(v) VALUES(1), (2)")
        for key, driver in enumerate((first, second), 1):
            driver.run("BEGIN READ COMMITTED")
            assert driver.run(claim + "SKIP LOCKED")["rows"] == [[key]]
        assert second.error(claim + "NOWAIT") == ("SQLITE_BUSY", True)
        responses = [*pool.map(Driver.ask, (first, second), ({"sql": take, "parameters": [key]} for key in (2, 1)))]
        (failure,) = (response for response in responses if "error" in response)
        assert failure["retryable"] and "deadlock" in failure["message"], failure
        loser, winner = (first, second) if failure is responses[0] else (second, first)
        assert loser.error(INSERT, 3) == ("TRANSACTION_ABORTED", True)
        loser.run("ROLLBACK")
        winner.run("COMMIT")
        assert stored(shop) == [1 if winner is first else 2]


def test_recommended_locked_updates_need_no_retry():
    def increment(driver):
        for _ in range(10):
            driver.run("BEGIN READ COMMITTED")
            driver.run("SELECT v FROM t")  # in a serializable mode, this read would make the write fail
            [[seen]] = driver.run("SELECT v FROM t FOR UPDATE")["rows"]
            driver.run(f"UPDATE t SET v = {seen + 1}")
            driver.run("COMMIT")

    with scenario() as (shop, driver), connect() as other, ThreadPoolExecutor() as pool:
        driver.run("INSERT INTO t(v) VALUES(0)")
        list(pool.map(increment, (driver, other)))
        assert stored(shop) == [20]


def test_recommended_connections_outlast_a_canceled_query():
    with scenario() as (shop, driver):
        endless = SERIES.format(-1) + "SELECT max(i) FROM n"
        assert "error" in driver.ask({"sql": endless, "parameters": [], "cancel_after_ms": 100})
        driver.run(INSERT, "after")
        wait_for(lambda: not activity(shop)["statements"], "the query to end")
        assert stored(shop) == ["after"]


def test_recommended_connections_survive_a_crash_and_a_restart_of_the_leader():
    with scenario() as (shop, driver):
        faults = {"crash": lambda node: node.kill(), "restart": lambda node: node.stop()}
        for name, fault in faults.items():
            shop.cluster.start()
            driver.run("BEGIN")
            driver.run(INSERT, name + " 1")
            fault(shop.leader())
            driver.run(INSERT, name + " 2")
            driver.run("COMMIT")
            driver.run(INSERT, name + " 3")
        expected = [f"{name} {number}" for name in faults for number in (1, 2, 3)]
        assert shop.rows("SELECT id, v FROM t") == [list(row) for row in enumerate(expected, 1)]

"""Ctrl-C cancels the shell's own write and no other, and the shell reports the outcome. The database is the judge.

usage: cancel_test.py [name...]
"""

import contextlib
import json
import signal
import sys
import threading
from pathlib import Path

from outcomes_test import DELETE, ENDLESS, RUNNING, UNKNOWN, in_turn, running_write, silent_at, started, state
from real_server import SHELL, command, each, harness, shell, write
from rewind_test import Terminal

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "clients/python"))
import rqlitepp

WRONG, AFTER = f"UPDATE t SET v = {ENDLESS};", "INSERT INTO t VALUES('after');"
TRIGGER = f"CREATE TRIGGER slow AFTER INSERT ON t WHEN new.v = 'slow' BEGIN SELECT {ENDLESS}; END"
SCHEMA = ["CREATE TABLE t(v)", "INSERT INTO t VALUES(1)", TRIGGER]
CANCELING, COMMITTED = "canceling the write", "the write was committed"


@contextlib.contextmanager
def one_node(*flags):
    with harness.Cluster(1, flags) as cluster:
        node = cluster.start().nodes[0]
        node.execute(*SCHEMA)
        yield node, cluster.base


def wait_for_statement(node, **fields):
    def listed():
        activity = node.json("GET", "/activity")
        return [row for row in activity["statements"] + activity["transactions"] if fields.items() <= row.items()]

    return harness.wait_for(listed, f"a statement with {fields}", 60, 0.05)[0]


def wait_for_endless(node, prefix=""):
    """Waits until one statement has kept running; the others of these tests are short."""

    def listed():
        rows = node.json("GET", prefix + "/activity")["statements"]
        return any(row["state"] == "running" and row["elapsed_ms"] > 300 for row in rows)

    harness.wait_for(listed, "a long statement", 60, 0.05)


def interrupt(process):
    process.send_signal(signal.SIGINT)
    said = process.communicate(timeout=60)[0]
    assert process.returncode == -signal.SIGINT, (process.returncode, said)
    return said


def values(node, prefix=""):
    return node.json("POST", prefix + "/db/query?level=strong", ["SELECT v FROM t"])["results"][0]["values"]


def test_every_way_to_write_is_canceled_and_the_rest_does_not_run():
    with one_node() as (node, base):
        write(node, "script.sql", f"{WRONG}\n{AFTER}\n")
        write(node, "dump.sql", f"BEGIN;\n{AFTER}\n{WRONG}\n{AFTER}\nCOMMIT;\n")
        write(node, "long.sql", "BEGIN;\n" + f"{AFTER}\n" * 1500 + f"{WRONG}\nCOMMIT;\n")
        write(node, "rows.csv", "fast\nslow\n")
        ways = [
            (each(WRONG, AFTER), ""),
            (["-f", "script.sql"], ""),
            (["-q"], f"{WRONG} {AFTER}\n"),
            ([], f"{WRONG}\n{AFTER}\n"),
            ([], f"{WRONG} {AFTER}\n"),
            ([], f"BEGIN;\n{AFTER}\n{WRONG}\n{AFTER}\nCOMMIT;\n"),
            (["-f", "dump.sql"], ""),
            (["-f", "long.sql"], ""),
            (each("BEGIN", AFTER, ".tables", WRONG, "COMMIT"), ""),
            (each(".restore dump.sql", AFTER), ""),
            (each(".restore script.sql", AFTER), ""),
            (each(".import rows.csv t", AFTER), ""),
            (each(f".backfill t {WRONG[:-1]} WHERE rowid BETWEEN :first AND :last", AFTER), ""),
        ]
        for arguments, stdin in ways:
            with started(command(node, *arguments), base, stdin) as process:
                wait_for_endless(node)
                said = interrupt(process)
            assert UNKNOWN not in said and COMMITTED not in said, (arguments, stdin, said)
            assert values(node) == [[1]], (arguments, stdin, said)


def test_at_a_terminal_through_a_follower_in_a_named_database():
    with harness.Cluster(2) as cluster:
        assert shell(cluster.start().leader(), "-e", ".create shop")[0] == 0
        for node in cluster.nodes:  # one of them follows
            node.json("POST", "/d/shop/db/execute", ["DROP TABLE IF EXISTS t", *SCHEMA])
            with Terminal(node.http, "-D", "shop") as terminal:
                terminal.keys(f"{WRONG} {AFTER}\r", "")
                wait_for_endless(node, "/d/shop")
                assert UNKNOWN not in terminal.keys("\x03", f"{CANCELING}.*Error: .*canceled.*> $")
                terminal.keys("INSERT INTO t VALUES(2);\r", "1 row affected.*> $")
            assert values(node, "/d/shop") == [[1], [2]]


def test_a_write_that_waits_for_a_lock_never_runs():
    for row_locks in ("OFF", "ON"):
        with one_node("-tx-turn-timeout", "1h", "-tx-timeout", "1h") as (node, base):
            node.execute(f"PRAGMA row_locks={row_locks}")
            node.execute("DROP TABLE t", "CREATE TABLE t(id INTEGER PRIMARY KEY, v)", "INSERT INTO t VALUES(1, 1)")
            url = f"rqlite://{node.http_addr}?transaction_mode=read_committed"
            with contextlib.closing(rqlitepp.connect(url, isolation_level=None)) as holder:
                holder.execute("BEGIN")
                holder.execute("UPDATE t SET v = 2 WHERE id = 1")
                wait_for_statement(node, row_locks=row_locks == "ON")
                with started(command(node, "-e", "DELETE FROM t WHERE id = 1"), base) as process:
                    wait_for_statement(node, state="waiting")
                    said = interrupt(process)
                assert "had no effect" in said and UNKNOWN not in said, said
                holder.execute("COMMIT")
            assert values(node) == [[2]]


def test_the_same_write_of_another_client_continues():
    with one_node() as (node, base), started(command(node, "-e", WRONG), base) as other:
        first = running_write(node)
        with started(command(node, "-e", WRONG), base) as process:
            wait_for_statement(node, waits_for="log")
            process.send_signal(signal.SIGINT)
            assert CANCELING in process.stdout.readline() and "waits for earlier ones" in process.stdout.readline()
            assert running_write(node) == first and other.poll() is None
            assert "canceled" in interrupt(other)
            assert "canceled" in process.stdout.read()  # once its turn has come
        assert values(node) == [[1]]


def test_a_write_that_commits_first_is_reported_as_committed():
    with one_node() as (node, base), started(command(node, "-e", WRONG), base) as other:
        running_write(node)
        with started(command(node, *each("UPDATE t SET v = 2", AFTER)), base) as process:
            wait_for_statement(node, waits_for="log")  # it is in the log, and too short to be stopped
            process.send_signal(signal.SIGINT)
            assert CANCELING in process.stdout.readline()
            interrupt(other)
            said = process.stdout.read()
            assert process.wait() == -signal.SIGINT and "1 row affected" in said and COMMITTED in said, said
        assert values(node) == [[2]]


def test_a_cancellation_that_overtakes_its_write_stops_only_that_write():
    with one_node() as (node, _):
        node.json("POST", "/activity/interrupt?cancel_key=7")
        for route in ("execute", "request", "session"):
            assert "canceled by its client" in node.request("POST", f"/db/{route}?cancel_key=7", [DELETE])[1], route
        node.execute("INSERT INTO t VALUES(2)", query="?cancel_key=71")
        assert values(node) == [[1], [2]]


def test_a_user_without_the_permission_for_cancel():
    with harness.Cluster(1) as cluster:
        users = Path(cluster.base, "users.json")
        permissions = {"*": ["status", "ready", "query"], "app": ["execute"]}
        users.write_text(json.dumps([{"username": n, "password": "p", "perms": p} for n, p in permissions.items()]))
        node = cluster.nodes[0].start(extra=["-auth", str(users)]).wait_ready()
        with started(command(node, "-u", "app:p", *each(*SCHEMA, WRONG)), cluster.base) as process:
            wait_for_endless(node)
            assert "canceled" in interrupt(process)
        assert values(node) == [[1]]


def test_a_second_ctrl_c_stops_waiting_for_a_silent_server():
    arrived, ended = threading.Semaphore(0), threading.Event()
    with silent_at("/db/session") as (server, base, wait):
        server.routes["/activity/interrupt"] = lambda *_: (arrived.release(), ended.wait())
        silent = server.routes["/db/session"]
        for texts, responses in (([DELETE], []), (["BEGIN", DELETE, ".mode csv", "COMMIT"], [state("open")])):
            server.routes["/db/session"] = in_turn(*responses, silent)
            with started([SHELL, "-p", str(server.port), "-t", "1h", *each(*texts)], base) as process:
                wait()
                process.send_signal(signal.SIGINT)
                assert arrived.acquire(timeout=60)
                said = interrupt(process)
            assert RUNNING in said and UNKNOWN in said, said
        ended.set()


if __name__ == "__main__":
    harness.run_tests("shell cancel", globals())

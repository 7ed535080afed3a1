"""What the shell says about a write that failed or was interrupted is true, and it resends only what had no effect.

usage: outcomes_test.py [name...]
"""

import contextlib
import json
import signal
import subprocess
import tempfile
import threading
from pathlib import Path

from fake_server import FakeServer
from real_server import SHELL, command, each, harness, shell, write
from rewind_test import POINT, Terminal

ENDLESS = "(WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n)"
DELETE, AFTER = "DELETE FROM t;", "DROP TABLE after;"
UNKNOWN, RUNNING, ADVICE = "is unknown", "may still be running", "run .cancel ID"
DENIALS = ("interrupted", "rolled back", "nothing was", "not committed", "not started")
SCHEMA = {"results": [{"columns": ["name", "name", "type"], "values": [["t", "v", ""]]}]}
FILES = {
    "rows.csv": "1\n",
    "script.sql": f"{DELETE}\n{AFTER}\n",
    "long.sql": "BEGIN;\n" + f"{DELETE}\n" * 1500 + "COMMIT;\n",
    "image.db": "SQLite format 3\0" + "x" * 100,
}
# The arguments of each way to write, and the route that it uses.
WRITES = [
    (each(DELETE), "/db/session"),
    (each(f"BEGIN; {DELETE} COMMIT;"), "/db/session"),
    (each(".read long.sql"), "/db/session"),
    (each(".import rows.csv t"), "/db/session"),
    (each(DELETE), "/db/request"),
    (each(".import rows.csv t"), "/db/execute"),
    (each(".restore script.sql"), "/db/load"),
    (each(".restore image.db"), "/db/load"),
    (each(".boot image.db"), "/boot"),
]


@contextlib.contextmanager
def fake(routes):
    """Yields a server, and a directory with FILES."""
    with contextlib.closing(FakeServer({"/status": {}, "/db/query": SCHEMA, **routes})) as server:
        with tempfile.TemporaryDirectory(prefix="rq-shell-") as base:
            for name, content in FILES.items():
                Path(base, name).write_text(content)
            yield server, base


@contextlib.contextmanager
def started(arguments, base, stdin=""):
    with tempfile.TemporaryFile("w+") as source:
        source.write(stdin)
        source.seek(0)
        # The test itself may run in the background, where SIGINT is ignored.
        launch = ["env", "--default-signal=INT", *arguments]
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "cwd": base}
        with subprocess.Popen(launch, stdin=source, **options) as process:
            try:
                yield process
            finally:
                process.kill()


def run(server, base, arguments):
    with started([SHELL, "-p", str(server.port), *arguments], base) as process:
        said = process.communicate(timeout=60)[0]
        return process.returncode, said


def sent(server, route):
    return [request for request in server.requests if request.path.split("?")[0] == route]


def failing(status, effect, body=b"failed", **headers):
    headers |= {"X-Rqlite-Effect": effect} if effect else {}
    return lambda handler, _: handler.give(status, body, **headers)


def in_turn(*responses):
    """The last response is repeated."""
    left = list(responses)

    def respond(handler, request):
        response = left.pop(0) if len(left) > 1 else left[0]
        return response(handler, request) if callable(response) else handler.give(200, json.dumps(response).encode())

    return respond


def state(transaction, **failure):
    """A response of /db/session to one statement."""
    result = {"error": "failed"} if failure else {}
    token = {"transaction": transaction, "session": transaction}
    return {"results": [result], "statements": [{"text": 0, **failure}], **token}


def denies(said):
    return any(denial in said for denial in DENIALS)


def test_a_write_that_may_have_committed_is_neither_denied_nor_resent():
    for arguments, route in WRITES:
        failures = [
            failing(500, "unknown"),
            failing(500, None),  # the relay of an older release
            failing(503, "unknown", **{"Retry-After": "1"}),
            failing(501, "unknown"),
            failing(307, "unknown", Location=route),
        ]
        if route != "/boot":
            failures.append(failing(200, "unknown", b'{"error":"FOREIGN KEY constraint failed"}'))
        if route == "/db/session":
            failures.append(state("none", code="SQLITE_ERROR", effect="unknown") | {"rolled_back": True})
            failures.append(state("none", code="SQLITE_INTERRUPT"))  # the forwarding timeout of an older release
        with fake({}) as (server, base):
            for number, failure in enumerate(failures):
                server.routes[route] = failure
                server.requests.clear()
                code, said = run(server, base, arguments)
                assert code != 0 and UNKNOWN in said and not denies(said), (arguments, route, number, said)
                assert len(server.paths("POST")) == 1, (arguments, route, number, server.paths("POST"))


def test_a_write_without_effect_or_without_its_result_is_not_called_unknown():
    for arguments, route in WRITES:
        with fake({route: failing(500, "none")}) as (server, base):
            code, said = run(server, base, arguments)
            assert code == 2 and UNKNOWN not in said, (arguments, route, said)
    with fake({}) as (server, base):
        for failure in (failing(500, "committed"), state("none", code="SQLITE_FULL", effect="committed")):
            server.routes["/db/session"] = failure
            assert "do not run it again" in run(server, base, each(DELETE))[1]
        server.routes["/db/session"] = failing(500, "unknown")
        assert UNKNOWN not in run(server, base, each("SELECT 1"))[1]


def test_a_transaction_does_not_continue_after_a_statement_of_unknown_effect():
    with fake({"/db/session": in_turn(state("open"), failing(500, "unknown"), state("none"))}) as (server, base):
        with Terminal(server.port) as terminal:
            terminal.keys("BEGIN;\r", r"\*> $")
            assert UNKNOWN not in terminal.keys(DELETE + "\r", r"!> $")
            terminal.keys("COMMIT;\r", r"nothing was committed.*> $")
        assert "close" in sent(server, "/db/session")[-1].path


def test_commit_is_called_failed_only_if_every_attempt_was_refused():
    lines = each("BEGIN", DELETE, ".mode csv", "COMMIT")
    refused, lost = failing(401, "none"), failing(500, "unknown")
    for responses, expected in (
        ([refused], "the transaction was not committed"),
        ([lost, refused], "the outcome of COMMIT is unknown"),
        ([lost, state("none")], None),
    ):
        with fake({"/db/session": in_turn(state("open"), *responses)}) as (server, base):
            code, said = run(server, base, lines)
            assert expected in said if expected else code == 0, (expected, said)
    with fake({"/db/session": refused}) as (second, _):
        with fake({"/db/session": in_turn(state("open"), lambda handler, _: handler.hang_up())}) as (first, base):
            said = run(first, base, ["-a", second.address, *lines])[1]
            assert "the outcome of COMMIT is unknown" in said and not denies(said), said


def test_a_rewind_follows_the_header():
    body = b'{"error":"failed"}'
    for failure, unknown in ((failing(503, "none", body), False), (failing(500, "unknown", body), True)):
        with fake({"/db/history/restore": in_turn({"restored": POINT}, failure)}) as (server, base):
            said = run(server, base, each(".rewind 7"))[1]
            assert (UNKNOWN in said) == unknown, said


@contextlib.contextmanager
def silent_at(route):
    """A server that never responds on this route. Also yields a function that waits for the next request to it."""
    arrived, ended = threading.Semaphore(0), threading.Event()

    def respond(handler, _):
        arrived.release()
        ended.wait()
        handler.hang_up()

    def wait():
        assert arrived.acquire(timeout=60), "no request to " + route

    with fake({route: respond}) as (server, base):
        try:
            yield server, base, wait
        finally:
            ended.set()


def test_ctrl_c_ends_a_script_and_says_that_the_write_may_still_be_running():
    ways = [([*arguments, "-e", AFTER], "", route) for arguments, route in WRITES]
    ways += [
        (["-f", "script.sql"], "", "/db/session"),
        (["-q"], f"{DELETE} {AFTER}\n", "/db/session"),
        ([], FILES["script.sql"], "/db/request"),
        (each(".drop shop", AFTER), "", "/databases/shop"),
    ]
    for arguments, stdin, route in ways:
        with silent_at(route) as (server, base, wait):
            with started([SHELL, "-p", str(server.port), *arguments], base, stdin) as process:
                wait()
                process.send_signal(signal.SIGINT)
                said = process.communicate(timeout=20)[0]
            assert process.returncode == -signal.SIGINT and RUNNING in said and not denies(said), (arguments, said)
            stoppable = not any("image.db" in word or ".drop" in word for word in arguments)
            assert (ADVICE in said) == stoppable, (arguments, said)
            assert server.requests[-1] is sent(server, route)[0], (arguments, server.paths())


def test_ctrl_c_at_a_terminal_discards_the_rest_of_the_input():
    with silent_at("/db/session") as (server, base, wait), Terminal(server.port) as terminal:
        lines = [f"{DELETE} {AFTER}", f".read {base}/script.sql", f".import {base}/rows.csv t"]
        lines.append(f"\x1b[200~{DELETE}\r{AFTER}\x1b[201~")
        for line in lines:
            terminal.keys(line + "\r", "")
            wait()
            assert not denies(terminal.keys("\x03", f"{RUNNING}.*{ADVICE}.*> $")), line
        terminal.keys("SELECT 1;\r", "")
        wait()
        assert RUNNING not in terminal.keys("\x03", "interrupted.*> $")
        assert len(sent(server, "/db/session")) == len(lines) + 1


def test_ctrl_c_during_an_upload_is_an_interruption():
    arrived, ended = threading.Event(), threading.Event()
    routes = {"/status": {}, "/db/load": lambda *_: (arrived.set(), ended.wait(60))}
    with contextlib.closing(FakeServer(routes, refuse_body=["/db/load"])) as server, fake({}) as (_, base):
        with Path(base, "image.db").open("ab") as file:
            file.truncate(1 << 30)
        with started([SHELL, "-p", str(server.port), "-e", ".restore image.db"], base) as process:
            assert arrived.wait(60)
            process.send_signal(signal.SIGINT)
            said = process.communicate(timeout=20)[0]
        ended.set()
        assert "interrupted" in said and UNKNOWN not in said, said


def running_write(node):
    def listed():
        rows = node.json("GET", "/activity")["statements"]
        return [row["id"].split(".")[0] for row in rows if row["can_cancel"] and row["elapsed_ms"] > 200]

    return harness.wait_for(listed, "a write that can be canceled", 60, 0.05)[0]


def test_the_advice_stops_a_real_write_and_a_canceled_one_is_not_run_again():
    with harness.Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        trigger = f"CREATE TRIGGER slow AFTER INSERT ON t WHEN new.v = 'slow' BEGIN SELECT {ENDLESS}; END"
        node.execute("CREATE TABLE t(v)", "INSERT INTO t VALUES(1)", trigger)
        with Terminal(node.http, "-t", "2s") as terminal:
            terminal.keys(f"DELETE FROM t WHERE {ENDLESS};\r", f"{ADVICE}.*> $")
            write_id = running_write(node)
            terminal.keys(f".cancel {write_id}\r", "canceled.*> $")
        assert node.rows("SELECT v FROM t", "strong") == [[1]]

        write(node, "rows.csv", "fast\nslow\n")
        write(node, "long.sql", "BEGIN;\n" + f"{DELETE}\n" * 1500 + "INSERT INTO t VALUES('slow');\nCOMMIT;\n")
        for text in (".read long.sql", ".import rows.csv t"):
            with started(command(node, "-e", text), cluster.base) as process:
                node.json("POST", "/activity/cancel", {"id": running_write(node)})
                said = process.communicate(timeout=20)[0]  # a second attempt would never end
            assert "canceled by an operator" in said and UNKNOWN not in said, said
            assert node.rows("SELECT v FROM t", "strong") == [[1]]


def test_remove_says_if_no_node_has_that_id():
    with harness.Cluster(2) as cluster:
        node = cluster.start().nodes[0]
        for wrong in ("n", "n2;", '"n2"', "n2 --dry-run", cluster.nodes[1].raft_addr):
            code, out, err = shell(node, "-e", f".remove {wrong}")
            assert (code, out) == (0, "") and "none was removed" in err, (wrong, err)
        assert len(node.status("store.nodes")) == 2
        assert shell(node, "-e", ".remove n2") == (0, "", "")
        assert len(node.status("store.nodes")) == 1


if __name__ == "__main__":
    harness.run_tests("shell outcomes", globals())

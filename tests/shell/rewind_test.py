""".history and .rewind, in scripts and at a terminal.

usage: rewind_test.py [name...]
"""

import contextlib
import json
import os
import pty
import re
import select
import subprocess
import threading
import time

from fake_server import FakeServer
from real_server import SHELL, each, harness, shell, write

# isort: split
from databases_harness import Scoped, create
from history_harness import archiving_cluster, sync
from history_model import file_contents, node_contents
from object_stores import Refused

UNKNOWN = "The outcome of the rewind is unknown"
POINT = {"index": 7, "time": "2026-03-01T14:05:00Z", "timeline": "00000000000000ab"}


def add(node, value):
    """Inserts a row, waits until it is restorable, and returns its log index."""
    index = node.json("POST", "/db/execute?raft_index", [["INSERT INTO t(v) VALUES(?)", value]])["raft_index"]
    sync(node)
    return index


def values(node):
    return [value for (value,) in node.rows("SELECT v FROM t ORDER BY id")]


def test_sync_and_backup_cover_all_databases():
    with archiving_cluster(1, interval="1h") as (cluster, archive, _):
        node, directory = cluster.leader(), os.path.join(cluster.base, "my backups")
        create(node, "shop", "CREATE TABLE t(v)", max_bytes=1 << 20).execute("INSERT INTO t VALUES('shop')")
        assert shell(node, "-e", ".sync --all 1m")[:2] == (0, "restorable: main, shop\n")
        assert archive.restore("latest", "-database", "shop")[1]["t"][1] == [(1, "shop")]
        assert shell(node, "-e", ".sync")[0] == 0 and shell(node, "-e", ".sync --al")[0] == 1

        assert "taken as a file name" in shell(node, "-e", f".backup {directory} --all")[2]
        assert shell(node, "-e", f".backup --all '{directory}'")[:2] == (0, "backed up: main, shop\n")
        for name in ("main", "shop"):
            assert file_contents(f"{directory}/{name}.sqlite") == node_contents(Scoped(node, name)), name
        with open(f"{directory}/databases.json", encoding="utf-8") as file:
            assert json.load(file)["databases"][1]["max_bytes"] == 1 << 20
        os.remove(f"{directory}/main.sqlite")
        os.mkdir(f"{directory}/main.sqlite")
        code, out, err = shell(node, "-e", f".backup --all {directory}")
        assert code != 0 and "backed up: shop" in out and "not backed up: main" in out + err, (out, err)


class Terminal:
    def __init__(self, port, *arguments, **variables):
        self.fd, other = pty.openpty()
        command = ["setsid", "--ctty", SHELL, "-p", str(port), *arguments]
        environment = {"TERM": "xterm", "PATH": os.environ["PATH"], **variables}
        self.process = subprocess.Popen(command, stdin=other, stdout=other, stderr=other, env=environment)
        os.close(other)

    def __enter__(self):
        self.keys("", "> $")
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        os.close(self.fd)

    def keys(self, text, pattern):
        """Types the text, and returns the output up to the pattern."""
        os.write(self.fd, text.encode())
        seen, deadline = "", time.monotonic() + 30
        while not re.search(pattern, seen, re.DOTALL):
            left = deadline - time.monotonic()
            assert left > 0 and select.select([self.fd], [], [], left)[0], f"no {pattern!r} in {seen[-1000:]!r}"
            seen += os.read(self.fd, 65536).decode()
        return seen


def test_rewind_and_undo_through_a_follower():
    with archiving_cluster(2) as (cluster, _, _):
        node = cluster.followers()[0]
        first, second = add(node, "a"), add(node, "b")
        code, out, _ = shell(node, "-e", f".rewind {first} --dry-run")
        moment = re.fullmatch(rf"Would rewind to index {first} \((\S+)\) of timeline [0-9a-f]{{16}}\.\n", out)[1]
        assert (code, values(node)) == (0, ["a", "b"])

        commands = each(".consistency none", f".rewind before:{second};", "SELECT group_concat(v) FROM t")
        code, out, err = shell(node, "-m", "csv", *commands)
        assert (code, err) == (0, "") and ": proven.\n" in out and out.endswith("\na\n"), (code, out, err)
        undo = re.search(r"To undo: (.*)", out)[1]
        out = shell(node, "-e", ".history")[1]
        assert re.search(r"\nrestorable:\n  index \d+ \S+ to index \d+ ", out), out
        assert re.search(rf"\nrewinds:\n.* restored index {second - 1}; to undo: {undo}\n", out), out
        assert len(json.loads(shell(node, "-m", "json", "-e", ".history")[1])["restores"]) == 1

        assert shell(node, "-e", undo)[0] == 0 and values(node) == ["a", "b"]
        spaced = moment.replace("T", " ").replace("Z", "+00:00")
        assert shell(node, "-e", f".rewind {spaced}")[0] == 0 and values(node) == ["a"]


def test_mistakes_change_nothing():
    with archiving_cluster(1) as (cluster, _, _):
        node = cluster.nodes[0]
        index = add(node, "a")
        add(node, "b")
        for command, message in (
            (".rewind", "please specify a point"),
            (".rewind lastest", "before:"),
            (".rewind 2026-03-01 14:05:00", "zone"),
            (".rewind 2001-01-01T00:00:00Z", "nearest restorable point is index"),
            (f".rewind {index} --dryrun", "unknown option '--dryrun'"),
            (f".rewind {index} -dry-run", "-dry-run"),
            (f".rewind {index} --timeline --dry-run", "--timeline requires an ID"),
            (f".rewind {index} --timeline 00000000000000ab", "00000000000000ab"),
            (f".history {index}", "takes no argument"),
        ):
            code, out, err = shell(node, "-e", command)
            assert (code, out) == (1, "") and message in err, (command, code, out, err)
        code, _, err = shell(node, *each("BEGIN", f".rewind {index}", "ROLLBACK"))
        assert code == 1 and ".rewind cannot run inside a transaction" in err, err
        assert values(node) == ["a", "b"] and not sync(node)["restores"]


def test_permissions_and_a_node_without_history():
    with harness.Cluster(1) as cluster:
        node = cluster.nodes[0]
        users = [{"username": name, "password": "p", "perms": [name]} for name in ("backup", "load", "all")]
        users.append({"username": "*", "perms": ["ready"]})
        node.start(extra=["-auth", write(node, "users.json", json.dumps(users))]).wait_ready()
        for login, command, expected, message in (
            ([], ".history", 2, "start the shell with -u USER"),
            (["-u", "load:p"], ".history", 2, "lacks the backup permission"),
            (["-u", "load:p"], ".rewind latest", 2, "lacks the backup and load permissions"),
            (["-u", "backup:p"], ".rewind latest", 2, "lacks the backup and load permissions"),
            (["-u", "backup:p"], ".history", 1, "-history"),
            (["-u", "all:p"], ".rewind latest", 1, "-history"),
        ):
            code, _, err = shell(node, *login, "-e", command)
            assert code == expected and message in err, (login, command, code, err)


def test_a_terminal_asks_and_restores_what_it_showed():
    with archiving_cluster(1) as (cluster, _, _), Terminal(cluster.nodes[0].http) as terminal:
        node = cluster.nodes[0]
        add(node, "a")
        terminal.keys(".rew\t", "ind $")
        terminal.keys("la\t", "test $")
        terminal.keys("--no\t", "-undo $")
        assert "may be lost permanently" in terminal.keys("\r", "Type rewind to confirm: $")
        terminal.keys("y\r", "nothing was changed.*> $")
        for key in ("\x03", "\x04"):
            terminal.keys(".rewind latest\rrewind\n", "to confirm: $")  # what is typed ahead does not confirm
            terminal.keys(key, "nothing was changed.*> $")
        assert not sync(node)["restores"]

        shown = re.search(r"index \d+ \S+", terminal.keys(".rewind latest\r", "to confirm: $"))[0]
        add(node, "b")
        assert "Rewound to " + shown in terminal.keys("rewind\r", "To undo: .*> $")
        assert values(node) == ["a"]


def test_progress_and_ctrl_c():
    with archiving_cluster(2, kind="s3") as (cluster, archive, _), Terminal(cluster.followers()[0].http) as terminal:
        node = cluster.leader()
        index = add(node, "a")
        add(node, "b")
        terminal.keys(f".rewind {index}\r", "to confirm: $")
        released = threading.Event()
        archive.store.server.fault = lambda request: ".sqlite.zst" in request.path and released.wait(60)
        terminal.keys("rewind\r", "rewind: (searching the archive|downloading the base backup)")
        terminal.keys("\x03", UNKNOWN + f".*restored index {index},.*> $")
        terminal.keys(".history\r", f"rewind in progress: to {index}, .*> $")
        code, _, err = shell(node, "-e", f".rewind {index}")
        assert code == 1 and UNKNOWN not in err, err
        released.set()
        harness.wait_for(lambda: "restore" not in node.json("GET", "/db/history"), "the end of the restore", 60, 0.05)
        terminal.keys(".history\r", f"restored index {index}; to undo.*> $")
        assert values(node) == ["a"]


def test_history_shows_an_archiving_error():
    def refuse(request):
        if request.command == "PUT":
            raise Refused(403, "AccessDenied", "Access Denied")

    with archiving_cluster(1, kind="s3") as (cluster, archive, _):
        node = cluster.nodes[0]
        archive.store.server.fault = refuse
        node.execute("INSERT INTO t(v) VALUES('a')")
        expected = r"lag: the oldest write that is not restorable yet is \S+ old\narchiving error: \S"
        harness.wait_for(lambda: re.search(expected, shell(node, "-e", ".history")[1]), "the error", 30, 0.2)


def run_against(routes, command):
    """Returns the result of the shell, and the requests to its first and its second host."""
    with contextlib.closing(FakeServer(routes)) as first, contextlib.closing(FakeServer(routes)) as second:
        arguments = [SHELL, "-p", str(first.port), "-a", second.address, "-e", command]
        done = subprocess.run(arguments, capture_output=True, text=True, timeout=60, check=False, env={})
        return done, first.paths(), second.paths()


def test_the_request_is_sent_once_whatever_happens():
    for failure in (
        lambda handler: handler.hang_up(),
        lambda handler: handler.give(503, b'{"error":"leader lost"}', **{"Retry-After": "1"}),
        lambda handler: handler.give(504, b"<html>"),
        lambda handler: handler.give(200, b'{"restored":'),
    ):

        def respond(handler, request, failure=failure):
            if "dry_run" not in request.path:
                return failure(handler)
            return handler.give(200, json.dumps({"restored": POINT}).encode())

        done, first, second = run_against({"/db/history/restore": respond}, ".rewind --no-undo -15m --unproven")
        assert (done.returncode, done.stdout) == (2, "") and UNKNOWN in done.stderr, done
        assert first[1:] == ["/db/history/restore?at=7&timeline=00000000000000ab&unproven&no_undo"] and not second


def test_a_result_with_a_warning_and_no_undo_point():
    result = {"restored": POINT | {"proven": False}, "raft_index": 9, "undo": None, "warning": "not archived yet"}
    done, _, _ = run_against({"/db/history/restore": result}, ".rewind 7 --no-undo --unproven")
    assert done.stdout == "Rewound to index 7 (2026-03-01T14:05:00Z) of timeline 00000000000000ab: not proven.\n"
    assert (done.returncode, done.stderr) == (0, "note: not archived yet\n")


def test_progress_has_a_percentage_if_the_total_is_known():
    restore = {"at": "7", "phase": "replay", "done": 31, "total": 0}
    for total, expected in ((0, "replaying the log\n"), (100, "replaying the log, 31%\n")):
        done, _, _ = run_against({"/db/history": {"ranges": [], "restore": restore | {"total": total}}}, ".history")
        assert "rewind in progress: to 7, " + expected in done.stdout, done


def test_an_older_server():
    routes = dict.fromkeys(("/db/history", "/db/history/restore"), lambda handler, _: handler.give(404))
    for command in (".history", ".rewind latest"):
        done, first, _ = run_against(routes, command)
        assert done.returncode == 2 and "release does not support point-in-time recovery" in done.stderr, done
        assert len(first) == 1


if __name__ == "__main__":
    harness.run_tests("shell rewind", globals())

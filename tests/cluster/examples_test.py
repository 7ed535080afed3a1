"""The demo, and the failure paths of examples that people copy from the manual."""

import contextlib
import hmac
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path

from consumers_test import program
from harness import BINARY, Cluster, run_tests, wait_for
from ports import free_port

TOP = Path(__file__).resolve().parents[2]
sys.path += [str(TOP / name) for name in ("clients/python", "examples/demo", "tests/clients")]

import bank  # noqa: E402
import rqlitepp  # noqa: E402
from manual import python_transact  # noqa: E402


@contextlib.contextmanager
def demo(seconds):
    """Checks that it leaves no file and no process."""
    with tempfile.TemporaryDirectory() as directory:
        command = [sys.executable, "-u", TOP / "examples/demo/demo.py", "--rqlited", BINARY, "--seconds", seconds]
        environment = {**os.environ, "TMPDIR": directory, "PYTHONPATH": TOP / "clients/python"}
        with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as process:
            try:
                yield process
            finally:
                process.terminate()
        assert os.listdir(directory) == []
        for arguments in Path("/proc").glob("[0-9]*/cmdline"):
            with contextlib.suppress(OSError):
                assert directory.encode() not in arguments.read_bytes()


def test_the_demo_survives_its_failover():
    with demo("1") as process:
        output = process.communicate()[0]
        assert process.returncode == 0 and "leads now" in output and "All balances are correct" in output, output


def test_an_interrupted_demo_cleans_up():
    with demo("3600") as process:
        console = next(line for line in process.stdout if "/console/" in line).split()[-1]
        assert b"<html" in urllib.request.urlopen(console, timeout=60).read()
        process.send_signal(signal.SIGINT)
        assert process.wait(60) == 1


def test_the_demo_stops_after_a_signal_that_does_not_wake_its_main_thread():
    with demo("3600") as process:
        url = next(line for line in process.stdout if "rqlite://" in line).split()[-1]
        next(line for line in process.stdout if "clients move money" in line)
        with contextlib.closing(rqlitepp.connect(url)) as db:
            wait_for(lambda: db.execute("SELECT count(*) FROM transfers").fetchone()[0] >= 50, "transfers")
        threads = {int(name) for name in os.listdir(f"/proc/{process.pid}/task")}
        os.kill(min(threads - {process.pid}), signal.SIGINT)  # Linux prefers the thread with that ID
        assert process.wait(60) == 1


def test_the_audit_of_the_demo_finds_a_lost_or_repeated_transfer():
    with Cluster(1) as cluster:
        db = rqlitepp.connect("rqlite://" + cluster.start().leader().http_addr)
        bank.create_accounts(db)
        bank.transfer(db, 1, 2, 3)
        assert [len(bank.audit(db, [(1, 2, 3)] * times)) for times in range(3)] == [3, 0, 3]


def test_the_webhook_acknowledges_only_what_it_processes():
    port = free_port()
    body = json.dumps({"payload": [{"index": 1, "seq": 0, "events": ["row"]}]}).encode()

    def send(age, key=b"a long random text"):
        sent = int(time.time()) - age
        signature = hmac.new(key, b"%d.%s" % (sent, body), "sha256").hexdigest()
        headers = {"X-Rqlite-Signature": f"t={sent},v1={signature}"}
        try:
            return urllib.request.urlopen(urllib.request.Request(f"http://localhost:{port}", body, headers)).status
        except urllib.error.HTTPError as error:
            return error.code

    source = program("docs/develop/changes.md", "class Hook").replace("8000", str(port))
    with subprocess.Popen([sys.executable, "-c", source], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as hook:
        try:
            assert wait_for(lambda: send(0, b"another key"), "the webhook") == 401
            assert [send(age) for age in (600, -600, 0, 0)] == [401, 401, 204, 204]
        finally:
            hook.kill()
        assert hook.stdout.read() == b"['row']\n"


def test_the_retry_function_repeats_a_conflict_but_not_a_cancellation():
    transact = python_transact("Python over HTTP")
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(v)")

        def cancel():
            node.json("POST", "/activity/cancel", {"id": node.json("GET", "/activity")["transactions"][0]["id"]})

        def work(execute):
            execute("INSERT INTO t VALUES(?)", execute("SELECT count(*) FROM t")["values"][0][0])
            if disturbances:
                disturbances.pop()()

        disturbances = [lambda: node.execute("INSERT INTO t VALUES('other')")]
        transact("http://" + node.http_addr, work)
        disturbances = [cancel]
        with contextlib.suppress(urllib.error.HTTPError):
            transact("http://" + node.http_addr, work)
        assert not disturbances and node.rows("SELECT v FROM t") == [["other"], [1]]


def test_shell_commands_in_the_manual_have_their_flag():
    """Without -e, the shell ignores the argument."""
    for page in (TOP / "docs").rglob("*.md"):
        assert not re.findall(r"\brqlite (?:--profile \S+ )?['\"]?\.[a-z]+", page.read_text()), page


if __name__ == "__main__":
    run_tests("examples", globals())

#!/usr/bin/env python3
"""The TypeScript driver on Bun and Deno, and the Python driver under gunicorn with gevent and --preload."""

import contextlib
import itertools
import os
import socket
import subprocess
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import runtimes
import scenarios_test
from adapters import CLIENTS, HERE, Driver, typescript_project

sys.path.append(str(HERE.parent / "cluster"))
from harness import LONG, only_if, run_tests, wait_for  # noqa: E402
from secure_nodes import Authority, folder, make  # noqa: E402


@contextlib.contextmanager
def secure_node():
    with folder() as (base, nodes):
        authority = Authority(base, "ca")
        certificate, key = authority.issue("node")
        flags = ["-http-cert", certificate, "-http-key", key, "-tx-turn-timeout", "1h"]
        node = make(base, nodes, "n1", flags, ca=authority.ca).start().wait_ready()
        yield node, f"rqlites://localhost:{node.http}?ca={authority.ca}"


@contextlib.contextmanager
def adapter_on(runtime):
    command = [*runtimes.COMMANDS[runtime], typescript_project() / "adapter.mjs"]
    with mock.patch("adapters.command_of", lambda _: command), mock.patch.dict(os.environ, RQ_DRIVER="typescript"):
        yield


def check_typescript_on(runtime):
    with secure_node() as (node, url), adapter_on(runtime), Driver(url) as driver:
        assert not driver.failure, driver.failure
        text = "é🦀" * 500_000  # it arrives in many pieces
        for sql in ("CREATE TABLE t(v)", "BEGIN IMMEDIATE"):
            driver.run(sql)
        assert driver.run("INSERT INTO t VALUES(?) RETURNING v", text)["rows"] == [[text]]
        node.kill()
        node.start()
        driver.run("COMMIT")
        assert node.rows("SELECT length(v) FROM t") == [[len(text)]]
        with Driver(url.partition("?")[0]) as distrustful:
            assert "the option ca" in distrustful.failure["message"], distrustful.failure


def check_exit_of(runtime):
    """Neither an idle connection nor a timer keeps the process alive, and a request in progress does."""
    program = typescript_project() / "exits.mjs"
    program.write_text("""import { createClient } from "rqlitepp";
        const client = createClient(process.argv[2]);
        for (const sql of ["SELECT 1", "SELECT 2"]) console.log(String((await client.execute(sql)).rows[0][0]));""")
    with secure_node() as (_, url):
        assert subprocess.check_output([*runtimes.COMMANDS[runtime], program, url], timeout=60) == b"1\n2\n"


def test_bun():
    check_typescript_on("bun")
    check_exit_of("bun")


def test_deno():
    check_typescript_on("deno")
    check_exit_of("deno")


@only_if(LONG, "./dev release-check")
def test_all_scenarios_on_bun_and_deno():
    scenarios = [test for name, test in vars(scenarios_test).items() if name.startswith("test_")]
    with scenarios_test.resources:
        for runtime, scenario in itertools.product(runtimes.COMMANDS, scenarios):
            with adapter_on(runtime):
                scenario()


def test_gunicorn_with_gevent_and_preload():
    def get(number):
        with urllib.request.urlopen(f"{address}/{('shared', 'own')[number % 2]}/{number}", timeout=60) as response:
            return int(response.read())

    with secure_node() as (node, url), socket.create_server(("127.0.0.1", 0)) as listener:
        address = f"http://127.0.0.1:{listener.getsockname()[1]}"
        options = ["--preload", "--worker-class=gevent", "--workers=2", "--log-level=warning"]
        command = [
            sys.executable,
            "-m",
            "gunicorn",
            *options,
            f"--bind=fd://{listener.fileno()}",
            "gunicorn_application",
        ]
        environment = {**os.environ, "DATABASE_URL": url, "PYTHONPATH": f"{HERE}:{CLIENTS}/python"}
        with (
            subprocess.Popen(command, env=environment, pass_fds=[listener.fileno()]) as server,
            ThreadPoolExecutor(12) as pool,
        ):
            try:
                assert list(pool.map(get, range(60))) == list(range(60))
                # A statement that waits must not stop its worker's other requests, and needs probes.
                holder = node.json("POST", "/db/session", ["BEGIN IMMEDIATE", "DELETE FROM t WHERE 0"])
                before, responses = node.json("GET", "/debug/vars")["http"]["num_readyz"], pool.map(get, range(60, 72))
                wait_for(lambda: len(node.json("GET", "/activity")["transactions"]) == 7, "all transactions to wait")
                wait_for(lambda: node.json("GET", "/debug/vars")["http"]["num_readyz"] > before, "a probe")
                node.json("POST", "/db/session?session=" + holder["session"], ["COMMIT"])
                assert list(responses) == list(range(60, 72))
            finally:
                server.terminate()
        assert node.rows("SELECT count(*) FROM t") == [[72]]


if __name__ == "__main__":
    run_tests("runtimes", globals())

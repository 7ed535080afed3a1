#!/usr/bin/env python3
"""Runs the tests of the Go and Java drivers' own interfaces against a node."""

import functools
import json
import subprocess
import sys
from pathlib import Path

from adapters import CLIENTS, GO_ENVIRONMENT, HERE, java_program, new_folder

sys.path.append(str(HERE.parent / "cluster"))
from harness import SHORT_TIMEOUTS, Cluster, run_tests  # noqa: E402


@functools.cache
def go_tests():
    program = new_folder() + "/tests"
    subprocess.run(["go", "test", "-c", "-vet=off", "-o", program], cwd=CLIENTS / "go", env=GO_ENVIRONMENT, check=True)
    return program


def run_go_tests(address, pattern="", **variables):
    environment = {**GO_ENVIRONMENT, "RQLITEPP_TEST_URL": "rqlite://" + address, **variables}
    subprocess.run([go_tests(), "-test.timeout=10m", "-test.run=" + pattern], env=environment, check=True)


def test_go():
    with Cluster(1, ["-fk"]) as cluster:
        run_go_tests(cluster.start().leader().http_addr)


def test_go_keeps_child_rows_if_only_the_url_enforces_foreign_keys():
    with Cluster(1) as cluster:
        run_go_tests(cluster.start().leader().http_addr, "TestNoActionRuns")


def test_go_ping_needs_a_quorum():
    with Cluster(2, SHORT_TIMEOUTS) as cluster:
        leader, follower = cluster.start().leader(), cluster.followers()[0]
        pids = f"{follower.process.pid} {leader.process.pid}"
        run_go_tests(leader.http_addr, "TestPingNeedsAQuorum", RQLITEPP_TEST_PIDS=pids)


def test_go_ping_with_one_permission():
    permissions, users = ("query", "execute"), Path(new_folder(), "users")
    named = [{"username": name, "password": "pw", "perms": [name]} for name in permissions]
    users.write_text(json.dumps([*named, {"username": "*", "perms": ["ready", "status"]}]))
    with Cluster(1, ["-auth", str(users)]) as cluster:
        node = cluster.nodes[0]
        node.start().wait_ready()
        for name in permissions:
            run_go_tests(f"{name}:pw@{node.http_addr}", "TestPingInATransaction")


def test_java():
    program = java_program("JdbcTest")
    with Cluster(1, ["-fk"]) as cluster:
        subprocess.run([*program, "jdbc:rqlite://" + cluster.start().leader().http_addr], check=True)


def test_java_in_a_pool():
    program = java_program("PoolTest")
    with Cluster(1, ["-fk"]) as cluster:
        subprocess.run([*program, "jdbc:rqlite://" + cluster.start().leader().http_addr], check=True)


if __name__ == "__main__":
    run_tests("compiled drivers", globals())

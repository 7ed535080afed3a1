#!/usr/bin/env python3
"""Runs the tests of the Go and Java drivers' own interfaces against a node."""

import subprocess
import sys

from adapters import CLIENTS, GO_ENVIRONMENT, HERE, java_program

sys.path.append(str(HERE.parent / "cluster"))
from harness import Cluster, run_tests  # noqa: E402


def test_go():
    with Cluster(1, ["-fk"]) as cluster:
        environment = {**GO_ENVIRONMENT, "RQLITEPP_TEST_URL": "rqlite://" + cluster.start().leader().http_addr}
        subprocess.run(["go", "test", "-count=1", "-vet=off", "."], cwd=CLIENTS / "go", env=environment, check=True)


def test_java():
    program = java_program("JdbcTest")
    with Cluster(1, ["-fk"]) as cluster:
        subprocess.run([*program, "jdbc:rqlite://" + cluster.start().leader().http_addr], check=True)


if __name__ == "__main__":
    run_tests("compiled drivers", globals())

#!/usr/bin/env python3
"""The test runner and the port allocator, each in processes of its own."""

import contextlib
import os
import socket
import subprocess
import sys

from harness import run_tests
from ports import free_ports

HERE = os.path.dirname(os.path.abspath(__file__))
SUITE = """
from harness import basic, run_tests
def test_passes(): pass
basic(test_passes)
def helper_that_fails(): assert 1 == 2
def test_fails(): helper_that_fails()
run_tests("sample", globals())
"""


def run_suite(*filters, **variables):
    command = [sys.executable, "-c", SUITE, *filters]
    return subprocess.run(command, cwd=HERE, env=os.environ | variables, capture_output=True, text=True, check=False)


def test_a_failure_prints_its_traceback():
    done = run_suite()
    assert done.returncode == 1
    assert "in helper_that_fails" in done.stdout
    assert done.stdout.endswith("sample: 1 passed, 1 failed\n")


def test_a_filter_selects_tests():
    done = run_suite("passes")
    assert (done.returncode, done.stdout.splitlines()[-1]) == (0, "sample: 1 passed, 0 failed")


def test_the_first_tier_runs_only_marked_tests():
    done = run_suite(RQ_BASIC="1")
    assert done.returncode == 0 and done.stdout.endswith(" s CPU\nsample: 1 passed, 0 failed\n"), done.stdout


def test_a_filter_that_matches_nothing_fails():
    for filters in (["pases"], ["passes", "pases"]):
        done = run_suite(*filters)
        assert done.returncode != 0
        assert "'pases'" in done.stderr and "test_passes" in done.stderr


def test_concurrent_processes_get_different_ports():
    program = "import ports; print(*(ports.free_port() for _ in range(120)), flush=True); input()"
    with contextlib.ExitStack() as stack:
        given = []
        for _ in range(4):
            process = subprocess.Popen(
                [sys.executable, "-c", program], cwd=HERE, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
            )
            stack.enter_context(process)
            stack.callback(process.kill)
            given += process.stdout.readline().split()
    assert len(set(given)) == 480


def test_a_range_is_consecutive_and_skips_ports_in_use():
    [last] = free_ports(1)
    with socket.create_server(("127.0.0.1", last + 3)):
        ports = free_ports(6)
    assert ports == list(range(ports[0], ports[0] + 6))
    assert last + 3 not in ports


if __name__ == "__main__":
    run_tests("harness", globals())

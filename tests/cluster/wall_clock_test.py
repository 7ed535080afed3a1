#!/usr/bin/env python3
"""No timer of a node runs on the wall clock, which an operator or NTP can set back.

A test cannot set that clock, and libfaketime does not change how the kernel waits. So this reads from /proc which
clock each sleeping thread has asked for.
"""

import os
from pathlib import Path

from harness import Cluster, run_tests, wait_for

FUTEX = {"x86_64": "202", "aarch64": "98"}[os.uname().machine]
FUTEX_CLOCK_REALTIME = 256


def timed_waits(node):
    """The name of each thread that waits for a futex with a timeout, and whether that is on the wall clock."""
    for thread in Path(f"/proc/{node.process.pid}/task").iterdir():
        try:
            name, (number, *arguments) = (thread / "comm").read_text().strip(), (thread / "syscall").read_text().split()
        except (FileNotFoundError, ProcessLookupError):  # it has ended
            continue
        if number == FUTEX and int(arguments[3], 16) != 0:
            yield name, bool(int(arguments[1], 16) & FUTEX_CLOCK_REALTIME)


def test_all_timed_waits_use_the_monotonic_clock():
    with Cluster(3) as cluster:
        cluster.start()
        cluster.leader().execute("CREATE TABLE t(v)")
        for node in cluster.nodes:
            waits = wait_for(lambda node=node: "raft" in dict(found := list(timed_waits(node))) and found, "a tick")
            assert [name for name, on_wall_clock in waits if on_wall_clock] == [], waits


if __name__ == "__main__":
    run_tests("wall clock", globals())

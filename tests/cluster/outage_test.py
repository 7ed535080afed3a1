#!/usr/bin/env python3
"""A network that is gone for a while and comes back, with packets that vanish without an error.

Needs network namespaces of its own (the rights of `unshare -n`), and is skipped without them.

usage: outage_test.py [name...]
"""
import itertools
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "torture"))
import network  # noqa: E402
from harness import SHORT_TIMEOUTS, Cluster, assert_equal_databases, run_tests, wait_for  # noqa: E402

OUTAGE = 12  # s: longer than a connection lives without an answer
BACK = 6  # s: until the members are connected again


class Switch:
    """A cluster whose nodes have a network of their own."""

    def __init__(self):
        self.net, self.cluster = network.Namespaces(), Cluster(3, SHORT_TIMEOUTS)
        for number, node in enumerate(self.cluster.nodes, 1):
            node.number = number
            self.net.attach(node)
            node.start = lambda start=node.start, prefix=node.prefix, **more: start(prefix=prefix, **more)

    def __enter__(self):
        self.cluster.__enter__()
        return self.cluster.start()

    def __exit__(self, *error):
        self.cluster.__exit__(*error)
        self.net.close()

    def cut(self, pairs):
        for a, b in pairs:
            self.net.cut(a, b)

    def mend(self, pairs):
        for a, b in pairs:
            self.net.mend(a, b)


def out_and_back(choose):
    switch = Switch()
    with switch as c:
        c.nodes[0].execute("CREATE TABLE t(v)")
        pairs = choose(c)
        switch.cut(pairs)
        time.sleep(OUTAGE)
        switch.mend(pairs)
        begun = time.monotonic()
        for n in c.nodes:
            n.wait_ready(BACK)
        wait_for(lambda: "error" not in c.nodes[0].execute("INSERT INTO t VALUES(1)")[0], "a write", BACK)
        c.settle(BACK)
        print("   connected again after %.1f s" % (time.monotonic() - begun))
        assert_equal_databases(c)


def test_everybody_is_alone():
    out_and_back(lambda c: list(itertools.permutations(c.nodes, 2)))


def test_a_follower_is_alone():
    def pairs(c):
        one = c.followers()[0]
        return [pair for n in c.nodes if n is not one for pair in ((one, n), (n, one))]

    out_and_back(pairs)


def test_only_one_direction_is_gone():
    def pairs(c):
        one = c.followers()[0]
        return [(c.leader(), one)]

    out_and_back(pairs)


def main():
    network.enter_namespace()
    if not network.inside_namespace():
        print("outage: skipped, this machine gives no network namespaces")
        return
    run_tests("outage", globals())


if __name__ == "__main__":
    main()

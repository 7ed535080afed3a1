#!/usr/bin/env python3
"""A read at the level `lease` needs no quorum round, and is never stale (docs/design/0041-read-leases.md)."""

import http.client
import json
import re
import signal

from connections import Tx
from harness import LONG, SHORT_TIMEOUTS, Cluster, basic, run_tests, wait_for

READ = "SELECT v FROM t"


def with_counter(cluster):
    leader = cluster.start().leader()
    leader.execute("CREATE TABLE t(v)", "INSERT INTO t VALUES(0)")
    return leader


def lease_reads(node):
    return int(re.search(r"^rqlite_raft_lease_reads_total\S* (\d+)$", node.request("GET", "/metrics")[1], re.M)[1])


def uses_lease(leader, read):
    before = lease_reads(leader)
    for _ in range(10):
        read()
    return lease_reads(leader) > before


@basic
def test_only_a_request_for_a_lease_uses_one():
    with Cluster(3) as cluster:
        leader = with_counter(cluster)

        def at(level):
            return uses_lease(leader, lambda: leader.rows(READ, level))

        for level in ("lease", "LEASE", "linearizable&lease"):
            wait_for(lambda level=level: at(level), level)
        for level in ("linearizable", "linearizable&lease=auto", "linearizable&lease=off", "strong&lease"):
            assert not at(level), level
        leader.execute("PRAGMA edition=2")
        wait_for(lambda: at("linearizable&lease=auto"), "the default of edition 2")
        assert not at("linearizable")


def test_a_forwarded_transaction_uses_a_lease_on_request():
    with Cluster(3) as cluster:
        leader = with_counter(cluster)

        def transact(option):
            transaction = Tx(cluster.followers()[0])
            transaction.post(f"/db/request?tx=begin{option}", [READ, "COMMIT"])

        assert not uses_lease(leader, lambda: transact(""))
        wait_for(lambda: uses_lease(leader, lambda: transact("&lease")), "a lease")


def test_a_leader_that_was_stopped_with_a_lease_returns_no_old_value():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        with_counter(cluster)
        for value in range(1, 20 if LONG else 3):
            old, successors = cluster.leader(), cluster.followers()
            wait_for(lambda old=old: uses_lease(old, lambda: old.rows(READ, "lease")), "a lease")
            connection = http.client.HTTPConnection(old.http_addr, timeout=30)
            old.rows(READ, "lease")
            old.freeze()
            new = wait_for(lambda nodes=successors: next((n for n in nodes if n.state() == "Leader"), None), "a leader")
            new.execute(["UPDATE t SET v = ?", value])
            connection.request("POST", "/db/query?level=lease", json.dumps([READ]))
            old.process.send_signal(signal.SIGCONT)
            assert json.load(connection.getresponse())["results"][0]["values"] == [[value]]
            connection.close()


if __name__ == "__main__":
    run_tests("read leases", globals())

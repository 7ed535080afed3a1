#!/usr/bin/env python3
"""A driver continues without an error for as long as one node is frozen or cut off. RQ_DRIVER names the driver.

It prints how long each transaction was delayed, but does not judge that. Its packet filter needs tools/isolated.
"""

import itertools
import signal
import socket
import subprocess
import sys
import time

from adapters import HERE, Driver

sys.path.append(str(HERE.parent / "cluster"))
from harness import COMMIT_SEED, LONG, SHORT_TIMEOUTS, Cluster, Skip, require, run_tests, wait_for  # noqa: E402

# Packets are dropped when they arrive, so that the sender's TCP notices nothing.
TABLE = """add table ip cut; add chain ip cut out { type filter hook output priority 0; }
add chain ip cut arriving { type filter hook input priority 0; }; add rule ip cut arriving meta mark 1 drop"""
SENT, RECEIVED = "meta skgid {group} tcp sport != {http}", "tcp dport {raft}"
FAULTS = {
    "frozen": [],
    "cut off from its peers": [SENT, RECEIVED],
    "cut off from everything": [SENT, RECEIVED, "tcp dport {http}"],
    "unable to reach its peers": [SENT + " tcp sport != {raft}"],
}
STATEMENTS = ["BEGIN IMMEDIATE", "INSERT INTO t VALUES({0})", "COMMIT", "INSERT INTO t VALUES(-{0})", "SELECT 1"]


def nft(command):
    subprocess.run(["nft", command], check=True)


def as_own_group(node):
    return ["setpriv", "--regid", str(node.http), "--clear-groups"]


def lead(cluster, node):
    def leads():
        if cluster.leader() is node:
            return all(one.ready("?stop") for one in cluster.nodes)
        node.request("POST", "/leader?wait", {"id": node.id})

    wait_for(leads, node.id + " to lead a healthy cluster", 60)


def delay_of(driver, victim, rules, before, number):
    for place, sql in enumerate(STATEMENTS):
        if place == before:
            matches = [rule.format(group=victim.http, http=victim.http, raft=victim.raft) for rule in rules]
            if rules:
                nft("; ".join(f"add rule ip cut out {match} meta mark set 1" for match in matches))
            else:
                victim.freeze()
            begun = time.monotonic()
        driver.run(sql.format(number))
    delay = time.monotonic() - begun
    nft("flush chain ip cut out")
    victim.process.send_signal(signal.SIGCONT)
    return delay


def test_a_driver_continues_during_any_single_fault():
    if [name for _, name in socket.if_nameindex() if name not in ("lo", "sit0", "tunl0", "ip6tnl0")]:
        raise Skip("cannot filter packets: this is not a private network namespace")
    require("filter packets", "nft", TABLE)
    with Cluster(3, [*SHORT_TIMEOUTS, "-tx-turn-timeout", "1h"]) as cluster:
        own, other, _ = cluster.nodes
        require("change the group", *as_own_group(own), "true")
        for node in cluster.nodes:
            node.start(None if node is own else [own.raft_addr], prefix=as_own_group(node)).wait_ready()
        cluster.wait_voters(3)
        own.execute("CREATE TABLE t(v)")
        roles = {"its leader": (own, own), "its follower": (other, own), "its follower's leader": (other, other)}
        cases = list(itertools.product(roles, FAULTS, range(len(STATEMENTS))))
        cases = cases if LONG else cases[COMMIT_SEED % 11 :: 11]
        for number, (role, fault, before) in enumerate(cases, 1):
            leader, victim = roles[role]
            lead(cluster, own)
            with Driver("rqlite://" + ",".join(node.http_addr for node in cluster.nodes)) as driver:
                lead(cluster, leader)
                delay = delay_of(driver, victim, FAULTS[fault], before, number)
            print(f"     {delay:.2f} s: {role} is {fault}, before statement {before + 1}", flush=True)
        lead(cluster, own)
        assert own.rows("SELECT v FROM t") == [[sign * n] for n in range(1, len(cases) + 1) for sign in (1, -1)]


if __name__ == "__main__":
    run_tests("partitions", globals())

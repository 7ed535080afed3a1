#!/usr/bin/env python3
"""What /metrics and `rqlited doctor` report about the history archive.

usage: history_ops_test.py [name...]
"""

import re
from pathlib import Path

from doctor_test import doctor
from harness import Cluster, run_tests, wait_for
from history_harness import Archive, archiving_cluster, insert, new_key, sync
from history_stores import Directory, open_store
from object_stores import Refused
from ops_test import metrics
from secure_nodes import user, write_users

LAG = "rqlite_history_unrestorable_seconds"


def sample(node, name):
    return metrics(node).samples[name, ()]


def history_lines(node, **variables):
    return [line for line in doctor(node, **variables)[1].splitlines() if line[7:].startswith("history: ")]


def refuse(_):
    raise Refused(403, "AccessDenied", "Access Denied")


def test_an_outage_of_the_store():
    with archiving_cluster(2, kind="s3") as (cluster, archive, _):
        leader, follower = cluster.leader(), cluster.followers()[0]
        manual = (Path(__file__).parents[2] / "docs/reference/metrics.md").read_text(encoding="utf-8")
        served = {name for name in metrics(leader).types if name.startswith("rqlite_history_")}
        assert served == set(re.findall(r"^\| `(rqlite_history_(?!verify)\w+)`", manual, re.MULTILINE))
        assert [line[:6] for line in history_lines(follower)] == ["[ ok ]"] * 2
        assert sample(leader, "rqlite_history_bases") >= 1

        archive.store.server.fault = refuse
        index = leader.json("POST", "/db/execute?raft_index", [insert(1)])["raft_index"]
        wait_for(lambda: sample(leader, LAG) >= 1 and sample(leader, "rqlite_history_failing"), "the lag", pause=0.1)
        assert 0 < sample(leader, "rqlite_history_restorable_index") < index and sample(follower, LAG) == 0
        for node in (leader, follower):
            code, output = doctor(node)
            expected = rf"\[BAD!\] history: archiving fails on the leader {leader.id}: .*not restorable is \d+s old"
            assert code == 1 and re.search(expected, output), output

        segments = sample(leader, "rqlite_history_segments")
        archive.store.server.fault = None
        sync(leader, "90s")
        wait_for(lambda: sample(leader, LAG) == sample(leader, "rqlite_history_failing") == 0, "no lag", pause=0.1)
        assert sample(leader, "rqlite_history_archived_index") >= index
        assert sample(leader, "rqlite_history_segments") > segments


def test_nodes_that_differ():
    with Cluster(3) as cluster:
        first, second, third = cluster.nodes
        for node in (second, third):
            node.args += Archive(Directory(Path(cluster.base, "archive-" + node.id)), cluster.base).flags
        assert cluster.start().leader() is first
        assert not any(name.startswith("rqlite_history_") for name in metrics(first).types)
        without, elsewhere, leader = history_lines(second)
        assert re.match(r"\[warn\] history: node n1 runs without -history, but this node archives to .*-n2", without)
        assert re.match(r"\[warn\] history: node n3 archives to .*-n3.*, but this node archives to .*-n2", elsewhere)
        assert leader.startswith("[BAD!] history: nothing is being archived, because the leader n1 runs without")
        assert history_lines(first)[-1] == leader


def test_no_findings_without_history():
    with Cluster(2) as cluster:
        assert not history_lines(cluster.start().followers()[0])


def test_a_follower_whose_peers_require_a_user():
    with archiving_cluster(2, start=False) as (cluster, _, _):
        path = str(Path(cluster.base, "users.json"))
        for node in cluster.nodes:
            node.args += ["-auth", write_users(path, [{"username": "*", "perms": ["all"]}])]
        cluster.start().leader().execute("CREATE TABLE t(v)")
        follower = cluster.followers()[0]
        sync(follower)
        write_users(path, [user("watcher", "status", "ready")])
        for node in cluster.nodes:
            wait_for(lambda node=node: node.request("GET", "/status")[0] == 401, "the new users", pause=0.1)
        lag, settings = history_lines(follower)
        assert "every node archives" in settings and lag.startswith("[ ok ] history: all writes"), lag


def test_no_secret_is_shown():
    with open_store("s3") as store, Cluster(1) as cluster:
        node, key = cluster.nodes[0], new_key(cluster.base)
        node.args += Archive(store, cluster.base, key_file=key).flags
        cluster.start()
        store.server.fault = refuse
        node.execute("CREATE TABLE t(v)")
        wait_for(lambda: node.status("history")["error"], "the error", pause=0.1)
        pages = [node.request("GET", path)[1] for path in ("/status", "/metrics", "/debug/vars", "/db/history")]
        shown = "".join([*pages, node.request("GET", "/console/api/events")[1], doctor(node)[1], node.log()])
        assert "(encrypted, keep " in shown
        for secret in (store.sub["secret_access_key"], Path(key).read_text().split()[-1]):
            assert secret not in shown


if __name__ == "__main__":
    run_tests("history ops", globals())

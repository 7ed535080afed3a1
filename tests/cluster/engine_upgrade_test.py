#!/usr/bin/env python3
"""Rolling upgrades to a SQLite that writes other bytes and stores other values (rqlited_next, next_engine.cc).

No write is refused, nothing is treated as corruption, and the files are equal afterwards. Python's own SQLite and a
byte comparison judge the files.
"""

import contextlib
import glob
import http.client
import sqlite3
import threading

import harness
from harness import Cluster, Node, Writers, assert_equal_databases, wait_for
from upgrade_test import NEXT, TABLES, exchange, flowing, nobody_was_quarantined, scrubbed, states

NEEDLE = "a value that only these tests write"


class Load(Writers):
    """Inserts, and one more client whose updates leave unused bytes in pages. It keeps the errors that it gets."""

    pause = 0.04  # an upgrade takes many seconds, however fast the clients are

    def __init__(self, cluster, count=1):
        super().__init__(cluster.live, count)
        self.errors = set()
        self.threads.append(threading.Thread(target=self.churn, daemon=True))

    def churn(self):
        while not self.stopping.wait(self.pause):
            with contextlib.suppress(OSError, http.client.HTTPException):
                sql = "UPDATE churn SET v = hex(randomblob(abs(random()) % 200)) WHERE id = abs(random()) % 50"
                status, body = self.nodes()[0].request("POST", "/db/execute", [sql])
                if status != 200:
                    self.errors.add(body)

    def flows(self):
        before = len(self.acknowledged)
        wait_for(lambda: len(self.acknowledged) > before + 10, "acknowledged writes", 60)


def start(cluster):
    cluster.start()
    cluster.leader().execute(
        *TABLES,
        "CREATE TABLE versions(v)",
        "CREATE TABLE churn(id INTEGER PRIMARY KEY, v)",
        "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i+1 FROM n LIMIT 50) INSERT INTO churn SELECT i, '' FROM n",
        "CREATE TABLE idle(v)",
        "CREATE INDEX by_v ON idle(v)",
        ["INSERT INTO idle VALUES(?)", NEEDLE],
    )
    cluster.settle()
    return cluster.nodes


def proof(cluster):
    seen = cluster.any().json("GET", "/db/proof")
    seen["nodes"] = {n["id"]: n for n in seen["nodes"]}
    return seen


def restart(node, binary, while_stopped=None):
    assert node.stop() == 0
    if while_stopped:
        while_stopped(node)
    node.binary = binary
    node.start().wait_ready()


def store_version(cluster):
    """Nodes of different versions store different values."""
    wait_for(lambda: cluster.leader().execute("INSERT INTO versions VALUES(sqlite_version())"), "a write")
    index = cluster.leader().applied()
    wait_for(lambda: all(n.applied() >= index for n in cluster.live()), "all nodes to apply it")


def lead(cluster, node):
    def leads():
        return node.state() == "Leader" or cluster.leader().request("POST", "/leader?wait", {"id": node.id}) is None

    wait_for(leads, node.id + " to lead", 60, 0.05)


def wait_state(cluster, state):
    def reached():
        seen = proof(cluster)
        return seen if seen.get("upgrade", {}).get("state") == state else None

    return wait_for(reached, "the upgrade to be " + state, 90, 0.02)


def wait_closed(cluster):
    def closed():
        seen = proof(cluster)
        nodes = seen["nodes"].values()
        return (
            "upgrade" not in seen and all(n["state"] == "ok" for n in nodes) and len({n["engine"] for n in nodes}) == 1
        )

    wait_for(closed, "the gap to close", 90, 0.05)
    assert "alarm" not in proof(cluster)


def kept(node):
    return sorted(glob.glob(node.dir + "/before-upgrade-*"))


def assert_no_corruption_reported(cluster):
    for node in cluster.nodes:
        assert not glob.glob(node.dir + "/quarantine*"), node.id
        for word in (
            "none has a majority",
            "minority",
            "replacing this node's database",
            "waiting for a snapshot from another node",
            "corrupt",
        ):
            assert word not in node.log(), (node.id, word)


def corrupt_index(node):
    """Every page stays well-formed, so only a full integrity check finds it."""
    with contextlib.closing(sqlite3.connect("file:%s/db.sqlite?immutable=1" % node.dir, uri=True)) as db:
        (root,) = db.execute("SELECT rootpage FROM sqlite_schema WHERE name = 'by_v'").fetchone()
    with open(node.dir + "/db.sqlite", "r+b") as f:
        f.seek(f.read().index(NEEDLE.encode(), (root - 1) * 4096))
        f.write(b"A")


def test_under_load_with_a_scrub_and_a_leader_change_at_each_stage():
    with Cluster(3, ["-raft-snap-int", "100ms"]) as c:
        n1, n2, n3 = start(c)
        with Load(c, 3) as load:
            load.flows()
            expected = dict(n1="ok", n2="ok", n3="ok")
            assert not any("gap" in n for n in states(c, **expected)["nodes"].values())
            for node, next_leader in ((n3, n3), (n2, n1)):
                exchange(c, node, NEXT, load)
                expected[node.id] = "unknown"
                seen = states(c, **expected)["nodes"]
                gap = seen[node.id]["gap"]
                assert gap["after"] > 1 and gap["until"] is None, seen
                if node is n3:  # the other two are a majority, and continue to compare
                    assert seen["n3"]["engine"] != seen["n1"]["engine"] == seen["n2"]["engine"]
                    first_gap = gap["after"]
                    wait_for(lambda at=first_gap: proof(c)["agreed_index"] > at + 100, "a comparison", 60)
                store_version(c)
                lead(c, next_leader)
                index = wait_for(lambda: c.any().json("POST", "/db/proof?scrub"), "a scrub")["scrub"]["index"]

                def hashed(index=index):
                    scrubs = [n.get("scrub", {}) for n in proof(c)["nodes"].values()]
                    return all(s.get("index", 0) >= index and int(s["hash"], 16) for s in scrubs) and scrubs

                hashes = {s["hash"] for s in wait_for(hashed, "the hashes of all nodes", 60, 0.05)}
                assert "the same version of SQLite" in wait_state(c, "waiting")["upgrade"]["message"]
                load.flows()
            assert len(hashes) == 3, "each node switched at another entry, so no two files are equal"
            versions = {n.id: n.rows("SELECT v FROM versions", "none") for n in c.nodes}
            assert len({str(v) for v in versions.values()}) == 3, versions

            flowing(load, 300)
            assert proof(c)["agreed_index"] <= gap["after"], "no majority is comparable"

            exchange(c, n1, NEXT, load)
            wait_for(lambda: any(kept(n) for n in c.nodes), "the first copy", 90)
            c.leader().request("POST", "/leader?wait")
            c.any().request("POST", "/db/proof?scrub")
            wait_closed(c)
            gaps = {name: n["gap"] for name, n in states(c, n1="ok", n2="ok", n3="ok")["nodes"].items()}
            end = gaps["n1"]["until"]
            assert all(first_gap <= gap["after"] < gap["until"] == end for gap in gaps.values()), gaps
            wait_for(lambda: proof(c)["agreed_index"] > end, "agreement after the gap", 60)
            load.flows()
        assert not load.unknown, f"{len(load.unknown)} writes failed"
        assert not [e for e in load.errors if "majority" in e], load.errors
        load.check(c.leader().rows("SELECT v FROM t", "strong"))
        scrubbed(c)
        assert_equal_databases(c)
        assert_no_corruption_reported(c)
        nobody_was_quarantined(c)
        assert sorted(len(kept(n)) for n in c.nodes) == [0, 1, 1], "a new leader continues, it does not start over"
        for node in filter(kept, c.nodes):
            with contextlib.closing(sqlite3.connect("file:%s/db.sqlite?mode=ro" % kept(node)[0], uri=True)) as db:
                assert [list(row) for row in db.execute("SELECT v FROM versions")] == versions[node.id]

        n1.kill()
        n1.start().wait_ready()
        assert states(c, n1="ok", n2="ok", n3="ok")["nodes"]["n1"]["gap"] == gaps["n1"], "a restart keeps the gap"

        # After the gap, a flipped byte is corruption again.
        wait_for(lambda: not any("copy_of" in n for n in proof(c)["nodes"].values()), "the copies to be confirmed")
        victim = next(filter(kept, c.followers()))  # the source still pins its WAL, which may hide the byte
        restart(victim, NEXT, corrupt_index)
        c.any().json("POST", "/db/proof?scrub")
        wait_for(lambda: "resynchronized: " in victim.log(), "the quarantine to end", 60)
        assert glob.glob(victim.dir + "/quarantine-*")
        assert_equal_databases(c)


def test_equal_files_are_not_copied_but_a_page_that_will_be_reused_counts():
    with Cluster(2) as c:
        n1, n2 = start(c)
        n1.execute("CREATE TABLE dropped(v)", "INSERT INTO dropped VALUES(hex(randomblob(1000)))")
        c.settle()
        for node in c.nodes:
            restart(node, NEXT)
        wait_closed(c)
        assert not kept(n1) and not kept(n2)
        assert "integrity check" not in n1.log() + n2.log()

        # A downgrade. The page becomes the trunk of the free list, and only one version clears it.
        restart(n1, harness.BINARY)
        wait_for(lambda: c.leader().execute("DROP TABLE dropped"), "a write")
        c.settle()
        restart(n2, harness.BINARY)
        wait_closed(c)
        c.leader().execute("CREATE TABLE reuses_it(v)")
        assert_equal_databases(c)
        assert_no_corruption_reported(c)


def test_a_corrupt_file_is_never_the_baseline():
    with Cluster(3) as c:
        n1, n2, n3 = start(c)
        restart(n3, NEXT, corrupt_index)
        store_version(c)
        restart(n2, NEXT)
        store_version(c)
        lead(c, n3)
        restart(n1, NEXT)
        wait_closed(c)
        n3.wait_log("missing from index by_v")
        assert kept(n3) and "transferring leadership" in n3.log()
        for node in c.nodes:
            assert node.rows("PRAGMA integrity_check", "none") == [["ok"]]
        assert_equal_databases(c)
        assert_no_corruption_reported(c)


def test_when_all_files_are_corrupt_writes_continue_until_the_operator_repairs_them():
    with Cluster(2) as c:
        n1, n2 = start(c)
        restart(n2, NEXT, corrupt_index)
        store_version(c)
        restart(n1, NEXT, corrupt_index)
        seen = wait_state(c, "blocked")
        assert "no voter's database passed the integrity check" in seen["alarm"], seen
        assert all("by_v" in n["integrity_check"] for n in seen["nodes"].values()), seen
        assert not kept(n1) and not kept(n2)
        n1.execute("REINDEX")
        n2.json("POST", "/db/proof?scrub")
        wait_closed(c)
        assert n1.rows("PRAGMA integrity_check") == [["ok"]]
        assert_equal_databases(c)


def test_a_copy_survives_the_loss_of_its_source_and_a_read_replica_follows_last():
    with Cluster(3, args=["-snap-transport-rate", "1000000"]) as c:
        n1, n2, n3 = start(c)
        replica = Node(c.base, "n4", ["-raft-non-voter"])
        c.nodes = [n1, n2, n3, replica]
        replica.start(join=[n1.raft_addr]).wait_ready()
        n1.execute("INSERT INTO t(v) VALUES(zeroblob(3000000))")
        restart(n3, NEXT)
        store_version(c)
        restart(n2, NEXT)
        lead(c, n2)
        restart(n1, NEXT)

        # n1 and n2 are equal, so n3 copies the leader's file. Meanwhile it forwards even reads of level none.
        wait_for(lambda: "fetching a snapshot" in n3.log(), "the copy to begin", 90)
        assert not n3.ready()
        assert n3.rows("SELECT v FROM versions", "none") == n2.rows("SELECT v FROM versions")
        n2.kill()
        n2.start()
        wait_for(lambda: "continues with its own" in n3.log(), "the copy to be abandoned", 60)
        wait_for(lambda: all(proof(c)["nodes"][n.id]["state"] == "ok" for n in (n1, n2, n3)), "equal voters", 90, 0.05)
        assert [len(kept(n)) for n in c.nodes] == [0, 0, 1, 0]

        store_version(c)
        restart(replica, NEXT)
        wait_closed(c)
        assert [len(kept(n)) for n in c.nodes] == [0, 0, 1, 1]
        assert_equal_databases(c)
        assert_no_corruption_reported(c)


@harness.mixed(since=2)
def test_the_leader_of_an_earlier_release_does_not_compare_upgraded_nodes():
    with Cluster(3) as c:
        for node in c.nodes:
            node.binary = harness.OLD_BINARY
        n1, n2, n3 = start(c)
        with Load(c) as load:
            for node in (n3, n2):
                restart(node, NEXT)
                store_version(c)
            lead(c, n1)
            index = n1.json("POST", "/db/proof?scrub")["scrub"]["index"]

            def hashed():
                scrubs = [n.get("scrub", {}) for n in proof(c)["nodes"].values()]
                return all(s.get("index") == index and s["bytes"] == s["total"] for s in scrubs)

            wait_for(hashed, "the scrub", 60, 0.05)
            load.flows()
            restart(n1, NEXT)
            wait_closed(c)
        load.check(c.leader().rows("SELECT v FROM t", "strong"))
        assert_equal_databases(c)
        assert_no_corruption_reported(c)


@harness.mixed(since=2)
def test_a_node_that_returns_to_an_earlier_release_gets_the_majority_file():
    with Cluster(3) as c:
        c.nodes[0].binary = c.nodes[2].binary = harness.OLD_BINARY
        n1, n2, n3 = start(c)
        lead(c, n2)
        restart(n3, NEXT)
        store_version(c)
        restart(n3, harness.OLD_BINARY)
        wait_closed(c)
        assert n3.rows("SELECT v FROM versions", "none") == n1.rows("SELECT v FROM versions", "none")
        assert_equal_databases(c)


if __name__ == "__main__":
    harness.run_tests("engine_upgrade", globals())

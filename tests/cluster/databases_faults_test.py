#!/usr/bin/env python3
"""Named databases when nodes are down, killed, wiped or damaged, and after quorum loss.

usage: databases_faults_test.py [name...]

RQ_LONG=1 kills at every call instead of at a sample. RQ_SEED selects the sample.
"""

import concurrent.futures
import itertools
import json
import os
import random
import shutil
from pathlib import Path

from connections import threads
from crash_test import killed_at
from databases_harness import (
    PATIENCE,
    TABLE,
    Load,
    Scoped,
    assert_equal_copies,
    assert_marked,
    catalog,
    copies,
    create,
    create_marked,
    drop,
    entry,
    in_parallel,
    make_leader,
    manage,
    rows,
    trash,
    wait_settled,
)
from disk_test import Mounts
from harness import LONG, SHORT_TIMEOUTS, Cluster, raft_timeouts, run_tests, wait_for
from ports import free_port

CALLS = ["rename", "fsync", "fdatasync", "mkdir"]  # each durable step ends with one of these
rng = random.Random(int(os.environ.get("RQ_SEED", "1")))


def test_create_and_drop_while_the_coordinator_is_down():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        away, second, third = cluster.start().nodes
        create(away, "again", TABLE, "INSERT INTO t VALUES('dropped')")
        create_marked(away, "gone")
        old = wait_settled(cluster)
        away.kill()
        for name in old:
            wait_for(lambda name=name: entry(second, name)["leader"] in ("n2", "n3"), "a new leader", PATIENCE)
            drop(second, name)
        create_marked(third, "again")
        create_marked(second, "new")

        away.start()

        def caught_up():
            status, text = away.request("GET", "/d/again/db/query?q=SELECT+v+FROM+t")
            assert "dropped" not in text, text
            return status == 200 and away.ready()

        wait_for(caught_up, "the node to serve the new database", PATIENCE)
        assert sorted(wait_settled(cluster)) == ["again", "new"]
        assert [name.rsplit("-", 1)[0] for name in trash(away)] == [f"{name}-{old[name]['id']}" for name in sorted(old)]
        assert away.request("GET", "/d/gone/db/query?level=none&q=SELECT+1")[0] == 404
        third.kill()
        assert_marked([away], ["again", "new"])


def test_a_database_serves_while_main_has_no_quorum():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        first, second, third = cluster.start().nodes
        database = create(first, "x", TABLE, nodes=["n1"])
        second.kill()
        third.kill()
        assert first.request("PUT", "/databases/y?timeout=500ms")[0] == 503
        wait_for(lambda: first.state() != "Leader", "the coordinator to step down")
        database.execute("INSERT INTO t VALUES('x')")
        assert first.request("POST", "/d/z/db/execute", [TABLE])[0] == 503  # it might exist
        first.kill()
        assert_marked([first.start()], ["x"])


def test_a_shutdown_responds_to_a_change_of_the_catalog_that_still_waits():
    with Cluster(3, raft_timeouts(20)) as cluster, concurrent.futures.ThreadPoolExecutor(1) as pool:
        leader = cluster.start().leader()
        create(leader, "x")
        wait_settled(cluster)
        for node in cluster.followers():
            node.freeze()
        index = leader.status("store.raft.last_log_index")
        waiting = pool.submit(leader.request, "PUT", "/databases/y")
        wait_for(lambda: leader.status("store.raft.last_log_index") > index, "the change to be proposed")
        assert leader.stop() == 0
        assert waiting.result()[0] == 503


def test_a_create_that_fills_the_disk_leaves_no_directory():
    with Cluster(1) as cluster, Mounts() as mounts:
        node = cluster.start().leader()
        # The only free inode is enough for the directory, but not for its files. No other file of the node can take it.
        mounts.mount("tmpfs", f"{node.dir}/databases", "-t", "tmpfs", "-o", "nr_inodes=2")
        assert node.request("PUT", "/databases/new?timeout=1s")[0] == 503
        wait_for(lambda: ".tmp/" in node.log(), "the error in the unfinished directory")
        drop(node, "new")
        wait_for(lambda: not list(Path(node.dir).glob("databases/*.tmp")), "the directory to be removed")


def has_died(node):
    """A traced process stays a zombie until its tracer lets go."""
    return not node.alive() or Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"


def kill_during(victim, when, action):
    """Runs action() to its end, and restarts the victim if it was killed at that call. Returns whether it was."""
    with killed_at(victim, when):
        outcome = threads.submit(action)
        wait_for(lambda: outcome.done() or has_died(victim), "the action or the kill", 3 * PATIENCE)
    wait_for(lambda: not victim.alive() or victim.ready(), "the victim to be dead or well", PATIENCE)
    died = not victim.alive()
    if died:
        concurrent.futures.wait([outcome], rng.choice([0, 1]))  # sometimes the others continue without it
        victim.start()
    outcome.result()
    victim.wait_ready(PATIENCE)
    return died


def at_each_call(attempt, victims, sync=2):
    """attempt(victim, (call, n)) returns whether the victim was killed, which ends when n exceeds its calls."""
    kills = 0
    for victim in victims:
        # The first victim makes at least `sync` syncs, so the sample always has a kill.
        sample = ("fdatasync", [sync]) if victim is victims[0] else (rng.choice(CALLS[:2]), [rng.randint(1, 2)])
        for call, numbers in [(one, itertools.count(1)) for one in CALLS] if LONG else [sample]:
            for n in numbers:
                try:
                    if not attempt(victim, (call, n)):
                        break
                except Exception:
                    print(f"after killing {victim.id} at {call} number {n}")
                    raise
                kills += 1
    print(f"{kills} kills")
    assert kills


def test_a_kill_during_create():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        founder, coordinator, joiner = cluster.start().nodes  # of nodes that lead equally many, the first founds

        def attempt(victim, when):
            make_leader(coordinator)
            client = joiner if victim is not joiner else coordinator
            died = kill_during(victim, when, lambda: create(client, "x", "CREATE TABLE IF NOT EXISTS t(v)"))
            Scoped(client, "x").execute("REPLACE INTO t(rowid, v) VALUES(1, 'x')")
            assert list(wait_settled(cluster)) == ["x"]
            assert_marked(cluster.nodes, ["x"])
            assert_equal_copies(cluster, "x")
            drop(client, "x")
            assert not wait_settled(cluster)
            return died

        create(founder, "x")
        drop(founder, "x")
        # A coordinator that dies earlier delays the retry by the founding timeout, which is too slow for the sample.
        at_each_call(attempt, [coordinator, founder, joiner], sync=4)


def test_a_kill_during_drop():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        leader, coordinator, follower = cluster.start().nodes

        def attempt(victim, when):
            make_leader(coordinator)
            create_marked(leader, "x")
            dropped = wait_settled(cluster)["x"]["id"]
            client = follower if victim is not follower else coordinator

            def action():
                # 409: the database is electing a leader.
                wait_for(lambda: client.request("DELETE", "/databases/x")[0] in (200, 404), "the drop", PATIENCE, 0.1)
                assert client.request("POST", "/d/x/db/execute", ["DELETE FROM t"])[0] in (404, 503)

            died = kill_during(victim, when, action)
            assert not wait_settled(cluster)
            for node in cluster.nodes:
                assert sum(dropped in name for name in trash(node)) == 1, (node.id, trash(node))
            return died

        at_each_call(attempt, [coordinator, leader, follower])


def test_a_kill_during_a_move():
    with Cluster(4, SHORT_TIMEOUTS) as cluster:
        coordinator, steady, *moving = cluster.start().nodes
        create(steady, "x", TABLE, nodes=["n1", "n2", "n3"])

        def attempt(role, when):
            make_leader(coordinator)
            leaver, joiner = sorted(moving, key=lambda node: node.id not in entry(steady, "x")["nodes"])
            make_leader(Scoped(leaver, "x"))
            wanted = sorted(["n1", "n2", joiner.id])

            def action():
                manage(steady, "PATCH", "x", {"nodes": wanted})
                wait_settled(cluster, lambda entries: entries["x"]["voters"] == wanted, [steady, *moving])

            with Load(lambda: [steady], "x", 1) as load:
                load.wait_progress(2)
                died = kill_during({"n1": coordinator, "n3": leaver, "n4": joiner}[role.id], when, action)
                load.wait_progress(2)
            load.verify(steady)
            assert_equal_copies(cluster, "x")
            Scoped(steady, "x").execute("DELETE FROM t")
            return died

        at_each_call(attempt, [coordinator, *moving])


def test_a_damaged_copy_affects_no_other_database():
    def overwrite(path):
        path.write_bytes(b"?" * path.stat().st_size)

    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        first, _, node = cluster.start().nodes
        names = ["description", "identity", "pages", "well"]
        in_parallel(lambda name: create_marked(first, name), names)
        wait_settled(cluster)
        assert node.stop() == 0
        directories = copies(node)
        overwrite(directories["description"] / "database.json")
        overwrite(directories["identity"] / "node.json")
        for path in directories["pages"].glob("db.sqlite*"):
            overwrite(path)
        node.start().wait_ready(PATIENCE)
        node.execute(TABLE)
        wait_for(Scoped(node, "well").ready, "the undamaged database", PATIENCE)
        assert_marked([first, node], names)
        wait_for(lambda: len(trash(node)) == 2, "the two copies that cannot open to be replaced", PATIENCE)
        wait_settled(cluster)
        for name in names:
            assert_equal_copies(cluster, name)


def test_replacing_every_node_in_turn_loses_nothing():
    with Cluster(3) as cluster:
        nodes = cluster.start().nodes
        names = [f"d{i}" for i in range(12 if LONG else 3)]
        in_parallel(lambda name: create_marked(nodes[0], name), names)
        create(nodes[0], "busy", TABLE)
        with Load(cluster.live, "busy") as load:
            for node in nodes:
                load.wait_progress()
                node.kill()
                shutil.rmtree(node.dir)
                node.http, node.raft = free_port(), free_port()
                node.start([other.raft_addr for other in cluster.live()]).wait_ready(PATIENCE)
                for name in names:
                    own = Scoped(node, name)
                    assert own.state() in ("Follower", "Leader") and Path(own.dir, "db.sqlite").exists()
                    assert own.rows("SELECT v FROM t", "none") == [[name]]
            load.wait_progress()
        load.verify(nodes[0])
        assert_marked(nodes, names)


def test_changed_addresses():
    with Cluster(3) as cluster:
        nodes = cluster.start().nodes
        create_marked(nodes[0], "x")
        for moved in ([nodes[0]], nodes):
            for node in moved:
                node.kill()
                node.http, node.raft = free_port(), free_port()
            for node in moved:
                node.start([other.raft_addr for other in nodes], ["-bootstrap-expect", "3"])
            assert_marked(nodes, ["x"])

            def addresses():
                return {one["addr"] for one in Scoped(nodes[1], "x").json("GET", "/nodes?ver=2")["nodes"]}

            wait_for(lambda: addresses() == {node.raft_addr for node in nodes}, "the new addresses", PATIENCE, 0.05)


def write_peers(survivors):
    for node in survivors:
        peers = [{"id": one.id, "address": one.raft_addr} for one in survivors]
        Path(node.dir, "raft/peers.json").write_text(json.dumps(peers))


def wait_state(node, name, state):
    wait_for(lambda: entry(node, name)["state"] == state, f"{name} to be {state}", PATIENCE, 0.05)


def test_quorum_loss_with_two_survivors():
    """Each survivor has the newest data of one database. A third keeps its quorum, and a fourth has no copy left."""

    def write(node, name):
        wait_for(lambda: Scoped(node, name).execute(f"REPLACE INTO t(rowid, v) VALUES(1, '{name}')"), name, PATIENCE)
        wait_for(lambda: Scoped(node, name).rows("SELECT v FROM t", "none"), f"the write on {node.id}")

    with Cluster(5, SHORT_TIMEOUTS) as cluster:
        first, second, third, fourth, _ = cluster.start().nodes
        create(first, "a", TABLE, nodes=["n1", "n2", "n3", "n4"])
        create(first, "b", TABLE, nodes=["n1", "n2", "n4", "n5"])
        create_marked(first, "quorate", nodes=["n1", "n2", "n3"])
        create_marked(third, "nowhere", nodes=["n3", "n4", "n5"])
        wait_settled(cluster)
        second.kill()
        write(first, "a")
        first.kill()
        third.kill()
        wait_for(lambda: Scoped(fourth, "a").state() != "Leader", "`a` to have no leader that could update n2")
        write(second.start(), "b")
        for node in cluster.nodes:
            node.kill()

        write_peers([first, second])
        for node in (first, second):
            node.start()
        assert_marked([first, second], ["a", "b", "quorate"])
        assert not any("quorate" in name for name in trash(first) + trash(second))
        wait_state(first, "nowhere", "lost")
        status, text = second.request("POST", "/d/nowhere/db/execute", [TABLE])
        assert status == 503 and "is lost" in text, text
        assert "drop it first" in manage(first, "PUT", "nowhere", expect=[409])
        drop(first, "nowhere")
        create_marked(second, "nowhere")
        shutil.rmtree(third.dir)
        third.start([first.raft_addr]).wait_ready(PATIENCE)
        wait_settled(cluster, lambda entries: all(one["voters"] == ["n1", "n2", "n3"] for one in entries.values()))
        first.kill()
        assert_marked([third], ["a", "b", "quorate", "nowhere"])


def test_quorum_loss_with_one_survivor_that_is_killed_midway():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        node = cluster.start().nodes[1]
        for name in "ab":
            create_marked(node, name)
        assert_marked([node], "ab")
        wait_for(lambda: all(Scoped(node, name).rows("SELECT v FROM t", "none") for name in "ab"), "the rows")
        for one in cluster.nodes:
            one.kill()
        write_peers([node])
        saved = shutil.copytree(node.dir, cluster.base + "/saved")

        def attempt(victim, when):
            victim.kill()
            shutil.rmtree(victim.dir)
            shutil.copytree(saved, victim.dir)
            victim.start()
            wait_for(lambda: victim.json("GET", "/leader"), "the recovery of main", PATIENCE)
            died = kill_during(victim, when, lambda: assert_marked([victim], "ab"))
            assert all(one["voters"] == ["n2"] for one in wait_settled(cluster).values())
            Scoped(victim, "a").execute("DELETE FROM t")
            return died

        at_each_call(attempt, [node])


def test_one_database_loses_its_quorum():
    with Cluster(5, SHORT_TIMEOUTS) as cluster:
        first, _, survivor, *lost = cluster.start().nodes
        create_marked(survivor, "x", nodes=["n3", "n4", "n5"])
        for name in ("forced", "nowhere"):
            create_marked(lost[0], name, nodes=["n4", "n5"])
        wait_for(lambda: Scoped(survivor, "x").rows("SELECT v FROM t", "none"), "the row on the survivor")
        for node in lost:
            node.kill()
        wait_for(lambda: not any(one["leader"] for one in catalog(first).values()), "no leaders", PATIENCE, 0.05)
        status, text = first.request("DELETE", "/remove", {"id": "n5"})
        assert status == 409 and "forced, nowhere, x" in text, (status, text)
        assert "?force" in manage(first, "DELETE", "forced", expect=[409])
        manage(first, "DELETE", "forced?force")
        assert "it is lost" in manage(first, "POST", "nowhere/recover", expect=[409])
        manage(first, "POST", "x/recover")
        Scoped(survivor, "x").execute("INSERT INTO t VALUES('recovered')")

        # The two have a quorum of the old group, and must not bring it back.
        for node in lost:
            node.start()
        for node in lost:
            node.wait_ready(PATIENCE)
            wait_for(lambda node=node: len(trash(node)) == 2, "the obsolete copies to go", PATIENCE)
        manage(first, "POST", "nowhere/recover")
        assert sorted(wait_settled(cluster)) == ["nowhere", "x"]
        assert_marked([cluster.by_id(entry(first, "nowhere")["leader"])], ["nowhere"])
        assert rows(survivor, "x", "SELECT v FROM t") == [["x"], ["recovered"]]
        assert_equal_copies(cluster, "x")


if __name__ == "__main__":
    run_tests("databases_faults", globals())

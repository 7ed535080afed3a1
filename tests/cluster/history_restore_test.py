#!/usr/bin/env python3
"""Restores from the history archive into a cluster: in place, and into a new cluster after all nodes were lost."""

import contextlib
import http.client
import json
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import harness
from harness import LONG, SHORT_TIMEOUTS, Node, assert_equal_databases, run_tests, wait_for
from history_harness import (
    TABLE,
    archiving_cluster,
    bootstrap,
    event_kinds,
    insert,
    request_rewind,
    rewind,
    rfc3339,
    sync,
    wipe,
    write_segments,
)
from history_model import Clients, Rewind, assert_same, image_of, node_contents
from history_stores import Blockade
from secure_nodes import ADMIN, SecureNode, basic, user, write_users

background = ThreadPoolExecutor(4)


def assert_cluster_has(cluster, expected, what):
    cluster.settle()
    for node in cluster.live():
        assert_same(node_contents(node), expected, f"{node.id} {what}")


def effect_header(node, point):
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http, timeout=120)) as connection:
        connection.request("POST", f"/db/history/restore?at={point}")
        return connection.getresponse().getheader("X-Rqlite-Effect")


@harness.basic
def test_restore_undo_and_undo_of_the_undo_with_writers_running():
    with archiving_cluster(3) as (cluster, archive, model):
        leader = cluster.leader()
        model.write(leader, *(f"CREATE TABLE w{number}(id INTEGER PRIMARY KEY, v)" for number in range(3)))
        writers = [
            lambda n, i=i, node=node: model.write(node, [f"INSERT INTO w{i}(v) VALUES(?)", n])
            for i, node in enumerate(cluster.nodes)
        ]
        responses = []
        with Clients(*writers) as clients:
            model.write(leader, insert("precious"))
            clients.wait_rounds(10)
            point = f"before:{model.write(leader, 'DELETE FROM t')}"
            for node, rows in zip([*cluster.followers(), leader], [[["precious"]], [], [["precious"]]], strict=True):
                clients.wait_rounds(10)
                response = rewind(node, point)
                model.rewound(response)
                assert response["restored"]["proven"], response
                assert response["restored"]["index"] == int(point.removeprefix("before:")) - 1, (point, response)
                assert response["undo"] == f"before:{response['raft_index']}", response
                assert node.rows("SELECT v FROM t") == rows
                point = response["undo"]
                responses.append(response)
            clients.wait_rounds(5)
        assert_cluster_has(cluster, model.latest(), "after three restores")
        assert_equal_databases(cluster)

        listed = sync(cluster.followers()[0])["restores"]
        expected = [(r["raft_index"], r["restored"]["index"], r["undo"]) for r in responses]
        assert [(r["index"], r["restored_index"], r["undo"]) for r in listed] == expected, listed
        assert event_kinds(archive.timeline()) == ["restore"] * 3
        archive.check_latest(model)
        archive.run("verify")
        leader.kill()
        assert sync(cluster.leader())["restores"] == listed


def test_refused_points_and_dry_runs_change_nothing():
    with archiving_cluster(2) as (cluster, archive, model):
        leader, (follower,) = cluster.leader(), cluster.followers()
        first, last = write_segments(model, leader, 2)
        for node in (leader, follower):
            for point in ("", "yesterday", "2026-01-31T12:00:00", "before:", "15m", "1e3"):
                status, body = request_rewind(node, point)
                assert status == 400 and "before:" in body["error"], (point, status, body)
            assert request_rewind(node, first, "&dryrun")[0] == 400
            for point in ("yesterday", 1, f"{first}&unknown", f"{first}&timeline={'1' * 16}"):
                assert effect_header(node, point) == "none", point
            assert request_rewind(node, first, "&timeline=" + "1" * 16)[0] == 404
            for point in (1, last + 1000, "2001-01-01T00:00:00Z", "-30d", rfc3339(time.time() + 3600)):
                status, body = request_rewind(node, point)
                assert status == 404 and body["nearest"], (point, status, body)
                for nearest in body["nearest"]:
                    assert rewind(node, nearest["index"], "&dry_run")["restored"]["index"] == nearest["index"]
            assert node.request("GET", f"/db/history/restore?at={first}")[0] == 405

            assert rewind(node, f"before:{last}", "&dry_run").keys() == {"restored"}
            now = node.json("POST", f"/db/history/restore?dry_run&at={rfc3339(time.time(), 2)}")  # "+" is not escaped
            assert now["restored"]["index"] >= last, now
        assert follower.request("GET", "/db/history?redirect")[0] == 301
        assert sync(leader)["restores"] == []
        assert_cluster_has(cluster, model.latest(), "after the refusals")

        leader.kill()
        wait_for(lambda: follower.request("GET", "/db/history?timeout=200ms")[0] == 503, "503 without a leader")
        wait_for(lambda: effect_header(follower, first) == "none", "a refusal without a leader")


def test_permissions_on_the_leader_and_through_a_follower():
    with archiving_cluster(0, start=False) as (cluster, archive, model):
        others = "execute query status ready snapshot remove leader-ops join ui".split()
        users = [user("admin", "all"), user("backup", "backup"), user("load", "load"), user("both", "backup", "load")]
        auth = write_users(os.path.join(cluster.base, "users.json"), [*users, user("others", *others)])
        for name in ("n1", "n2"):
            node = SecureNode(cluster.base, name, [*archive.flags, "-auth", auth, "-join-as", "admin"])
            node.user = ADMIN
            cluster.nodes.append(node)
        model.write(cluster.start().leader(), TABLE)
        sync(cluster.leader())
        kept, _ = write_segments(model, cluster.leader(), 2)
        routes = [
            ("GET", "/db/history", {"backup", "both"}),
            ("POST", "/db/history/sync", {"backup", "both"}),
            ("POST", f"/db/history/restore?at={kept}&dry_run", {"both"}),
            ("POST", f"/db/history/restore?at={kept}", {"both"}),
        ]
        for node in cluster.nodes:
            for method, target, allowed in routes:
                for name in ("others", "backup", "load", "both"):
                    status, body = node.request(method, target, headers=basic(name, "pw-" + name))
                    assert status == (200 if name in allowed else 401), (node.id, target, name, status, body)
                assert node.request(method, target, headers=basic("both", "wrong"))[0] == 401
        assert len(sync(cluster.leader())["restores"]) == 2
        assert_cluster_has(cluster, model.at(kept), "after the restores")
        origin = {"Origin": "https://elsewhere.example"}
        assert cluster.leader().request("POST", f"/db/history/restore?at={kept}", headers=origin)[0] == 403


def children(process):
    found = []
    for task in os.listdir(f"/proc/{process.pid}/task"):
        with contextlib.suppress(OSError), open(f"/proc/{process.pid}/task/{task}/children", encoding="ascii") as file:
            found += map(int, file.read().split())
    return found


def has_ended(pid):
    try:
        with open(f"/proc/{pid}/stat", encoding="ascii") as file:
            return file.read().rpartition(")")[2].split()[0] == "Z"
    except OSError:
        return True


def test_a_leader_that_dies_during_a_restore_restores_all_or_nothing():
    with archiving_cluster(3, SHORT_TIMEOUTS, kind="s3") as (cluster, archive, model):
        kept, _ = write_segments(model, cluster.leader(), 2)

        # Before the load is proposed: the restore waits for its base.
        leader = cluster.leader()
        with Blockade(archive.store, "GET", r"\.sqlite\.zst") as blockade:
            request = background.submit(effect_header, cluster.followers()[0], kept)
            blockade.wait_caught()
            assert leader.json("GET", "/db/history")["restore"]["phase"] in ("search", "base")
            status, body = request_rewind(leader, kept)
            assert (status, body["effect"]) == (409, "none"), (status, body)
            model.write(leader, insert("writes continue"))
            (child,) = children(leader.process)
            leader.kill()
            assert request.result() == "unknown"
            wait_for(lambda: has_ended(child), "the end of the dead leader's restore process")
        leader.start().wait_ready()
        assert sync(cluster.leader())["restores"] == []
        assert_cluster_has(cluster, model.latest(), "after a restore that was never proposed")
        assert os.listdir(leader.dir + "/staging") == []

        # After the load is committed, but before it is archived.
        leader = cluster.leader()
        with Blockade(archive.store, "PUT", "/log/") as blockade:
            background.submit(request_rewind, leader, kept, "&no_undo")
            wait_for(lambda: all(node_contents(node) == model.at(kept) for node in cluster.nodes), "the load")
            leader.kill()
            blockade.drop()
        (restore,) = sync(cluster.leader())["restores"]
        assert restore["restored_index"] == kept, restore
        model.add(Rewind(restore["index"], kept))
        leader.start().wait_ready()
        model.rewound(rewind(leader, restore["undo"]))
        assert_cluster_has(cluster, model.at(restore["index"] - 1), "after the undo")


def test_a_restore_process_that_is_killed_is_an_error_and_is_not_retried():
    with archiving_cluster(1, kind="s3") as (cluster, archive, model):
        node = cluster.leader()
        kept, _ = write_segments(model, node, 2)
        with Blockade(archive.store, "GET", r"\.sqlite\.zst") as blockade:
            request = background.submit(request_rewind, node, kept)
            blockade.wait_caught()
            (child,) = children(node.process)
            os.kill(child, signal.SIGKILL)
            status, body = request.result()
            assert status == 500 and body["error"] and body["effect"] == "none", (status, body)
        assert "restore" not in sync(node) and sync(node)["restores"] == []
        assert_cluster_has(cluster, model.latest(), "after the failed restore")
        rewind(node, kept)
        assert_cluster_has(cluster, model.at(kept), "after the second attempt")


def test_no_undo_restores_although_the_present_is_not_restorable():
    with archiving_cluster(1, kind="s3") as (cluster, archive, model):
        node = cluster.leader()
        (kept,) = write_segments(model, node, 1)
        with Blockade(archive.store, "PUT", "/base/"):
            _, loaded = model.load(node, image_of(TABLE, "INSERT INTO t(v) VALUES('loaded')"))
            wait_for(lambda: node.json("GET", "/db/history")["archived"]["index"] >= loaded, "the archived load")
            assert node.request("POST", "/db/history/sync?timeout=100ms")[0] == 503
            wait_for(lambda: node.status("history")["unrestorable_seconds"] > 0, "a reported lag", pause=0.05)
            nearest = archive.timeline()["ranges"][-1]["to"]["index"]
            assert kept <= nearest < loaded and str(nearest) in archive.restore_error("latest")
            assert str(nearest) in archive.restore_error(loaded)
            if LONG:  # the server waits for 30 seconds
                status, body = request_rewind(node, kept)
                assert status == 409 and "no_undo" in body["error"], (status, body)
            model.rewound(rewind(node, kept, "&no_undo"))
        assert_cluster_has(cluster, model.at(kept), "after the restore")
        sync(node)
        archive.check_latest(model)


@harness.basic
def test_a_restore_in_place_rewinds_keys_but_not_settings_and_resets_subscribers():
    with archiving_cluster(1, ["-watch"]) as (cluster, archive, model):
        node = cluster.leader()
        point = model.write(node, "CREATE TABLE ids(id INTEGER PRIMARY KEY AUTOINCREMENT)")

        def keyed_insert():
            body = ["INSERT INTO ids DEFAULT VALUES"]
            return json.loads(node.request("POST", "/db/execute?raft_index", body, headers={"Idempotency-Key": "k"})[1])

        first = keyed_insert()
        assert keyed_insert() == first
        node.execute("PRAGMA foreign_keys=ON")
        with contextlib.closing(http.client.HTTPConnection(node.http_addr, timeout=30)) as subscriber:
            subscriber.request("GET", f"/db/changes?since={point}")
            stream = subscriber.getresponse()
            rewind(node, point)
            assert any(b"reset" in line for line in stream)
        assert node.rows("PRAGMA foreign_keys") == [[1]]
        again = keyed_insert()
        assert again["raft_index"] > first["raft_index"] and again["results"] == first["results"], (first, again)


def test_all_nodes_are_lost_under_load_and_a_new_cluster_continues():
    with archiving_cluster(3) as (cluster, archive, model):
        leader = cluster.leader()
        leader.execute("PRAGMA foreign_keys=ON")
        model.write(leader, "CREATE TABLE child(parent REFERENCES t(id))")

        def write(number):
            with contextlib.suppress(OSError, ValueError, http.client.HTTPException):
                leader.execute(["INSERT INTO t VALUES(?, 'row')", number + 1])

        with Clients(write, pause=0.002) as clients:
            clients.wait_rounds(30)
            synced = clients.rounds[0]
            sync(leader)
            clients.wait_rounds(30)
            wipe(cluster)
        (lost,) = archive.timelines()

        bootstrap(cluster, ["-history-restore", "latest"])
        query = ("POST", "/db/query?level=none", ["SELECT id FROM t"])
        (first_result,) = wait_for(lambda: cluster.nodes[2].json(*query)["results"], "the first result of a query")
        assert "values" in first_result, first_result
        rows = [row for (row,) in first_result["values"]]
        assert rows == list(range(1, len(rows) + 1)) and len(rows) >= synced, (synced, rows)
        for node in cluster.nodes:
            node.wait_ready()
        orphan = cluster.any().json("POST", "/db/execute", ["INSERT INTO child VALUES(-1)"])
        assert "FOREIGN KEY" in orphan["results"][0]["error"], orphan

        # The flag can stay: nodes that have data ignore it.
        cluster.any().execute(insert("in the new cluster"))
        sync(cluster.any())
        expected = node_contents(cluster.leader())
        for node in cluster.nodes:
            node.kill()
        bootstrap(cluster, ["-history-restore", "latest"])
        for node in cluster.nodes:
            node.wait_ready()
        assert_cluster_has(cluster, expected, "after a restart")

        # The new timeline succeeds the old one, so `latest` needs no -timeline, even after a second loss.
        timelines = {timeline["id"]: timeline for timeline in archive.timelines()}
        assert timelines.pop(lost["id"])["ranges"] == lost["ranges"]
        assert [timeline["predecessor"] for timeline in timelines.values()] == [lost["id"]], timelines
        wipe(cluster)
        survivor = cluster.nodes[0].start(extra=["-history-restore", "latest"]).wait_ready()
        assert_same(node_contents(survivor), expected, "after the second loss")
        assert survivor.rows("PRAGMA foreign_keys") == [[1]]


def test_the_next_leader_finishes_the_restore_of_a_new_cluster():
    with archiving_cluster(3, SHORT_TIMEOUTS, kind="s3") as (cluster, archive, model):
        write_segments(model, cluster.leader(), 1)
        wipe(cluster)
        with Blockade(archive.store, "GET", r"\.sqlite\.zst") as blockade:
            bootstrap(cluster, ["-history-restore", "latest"])
            blockade.wait_caught()
            for node in cluster.nodes:
                assert not node.ready(), node.id
            first = cluster.leader()
            early = background.submit(cluster.followers()[0].request, "POST", "/db/execute", [TABLE])
            first.kill()
        for node in cluster.live():
            node.wait_ready()
        assert '"results":[{}]' not in early.result()[1], "a write ran on the empty database"

        # A node that comes late joins even if the point cannot be resolved any more.
        first.start(join=[node.raft_addr for node in cluster.live()], extra=["-history-restore", "1"]).wait_ready()
        assert_cluster_has(cluster, model.latest(), "after the restore")


def test_an_empty_new_cluster_hides_nothing():
    with archiving_cluster(1) as (cluster, archive, model):
        node = cluster.leader()
        (index,) = write_segments(model, node, 1)
        lost = archive.timeline()["id"]
        wipe(cluster)
        before = archive.files()
        node.start().wait_ready().rows("SELECT 1", "strong")
        assert sync(node)["timeline"] is None
        assert archive.files() == before
        archive.check_latest(model)

        # An application starts, finds no tables and creates them.
        node.execute(TABLE)
        new = sync(node)["timeline"]
        message = archive.restore_error("latest")
        assert lost in message and new in message and "-timeline" in message, message
        archive.check_latest(model, "-timeline", lost)
        other = Node(cluster.base, "other", [*archive.flags, "-history-restore", "latest"])
        cluster.nodes.append(other)
        assert other.start().process.wait(30) == 1 and lost in other.log(), other.log()

        restored = rewind(node, "latest", f"&timeline={lost}")["restored"]
        assert restored["timeline"] == lost, restored
        assert_same(node_contents(node), model.latest(), "restored from the lost timeline")
        node.kill()
        other.args = ["-history", archive.config, "-history-restore", str(index), "-history-timeline", lost]
        assert_same(node_contents(other.start().wait_ready()), model.at(index), "with -history-timeline")


def test_a_bad_history_restore_never_serves_an_empty_database():
    with archiving_cluster(1) as (cluster, archive, model):
        (index,) = write_segments(model, cluster.leader(), 1)
        lost = archive.timeline()["id"]
        wipe(cluster)
        empty = archive.changed(type="file", sub={"dir": cluster.base, "name": "nothing"})
        for flags, word in [
            ([*archive.flags, "-history-restore", "yesterday"], "before:"),
            ([*archive.flags, "-history-restore", "2026-01-31T12:00:00"], "zone"),
            ([*archive.flags, "-history-restore", str(index + 1000)], "nearest"),
            ([*archive.flags, "-history-restore", "latest", "-history-timeline", "1" * 16], "1" * 16),
            ([*archive.flags, "-history-restore", "latest", "-auto-restore", archive.config], "-auto-restore"),
            ([*archive.flags, "-history-timeline", "1" * 16], "-history-restore"),
            (["-history-restore", "latest"], "-history"),
            ([*empty.flags, "-history-restore", "latest"], "nothing"),
        ]:
            node = Node(cluster.base, f"try{len(cluster.nodes)}", flags)
            cluster.nodes.append(node)
            assert node.start().process.wait(30) in (1, 2) and word in node.log(), (flags, node.log())

        # A node that may join others finds out only when it becomes the leader.
        node = cluster.nodes[0]
        node.start(join=[node.raft_addr], extra=["-bootstrap-expect", "1", "-history-restore", str(index + 1000)])
        assert node.process.wait(30) == 1 and "nearest" in node.log(), node.log()

        # The refused starts must not count as data.
        for node in (cluster.nodes[0], cluster.nodes[3]):
            node.args = [*archive.flags, "-history-restore", str(index), "-history-timeline", lost]
            assert_same(node_contents(node.start().wait_ready()), model.at(index), "after a corrected point")


if __name__ == "__main__":
    run_tests("history_restore", globals())

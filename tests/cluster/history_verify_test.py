#!/usr/bin/env python3
"""-history-verify-int, the manual's drill, and what is reported about a damaged archive."""

import re
from pathlib import Path

from databases_harness import PATIENCE, Scoped, create, eventually, rows
from disk_test import Mounts
from doctor_test import doctor
from harness import OLD_BINARY, OLD_FEATURE_VERSION, Cluster, Node, mixed, run_tests, wait_for
from history_harness import (
    TABLE,
    Archive,
    archiving_cluster,
    bootstrap,
    insert,
    request_rewind,
    sync,
    wipe,
    write_segments,
)
from history_model import assert_same, node_contents
from history_stores import Directory
from ops_test import metrics


def verified_after(node, index):
    wait_for(lambda: node.status("history")["verify"].get("last_index", 0) > index, "a test restore", PATIENCE, 0.05)
    return node.status("history")["verify"]


def test_each_database_is_restored_and_reported():
    with archiving_cluster(2, ["-history-verify-int", "1s"]) as (cluster, archive, model):
        leader, follower = cluster.leader(), cluster.followers()[0]
        create(leader, "shop", TABLE, nodes=[leader.id])
        index = model.write(leader, insert(1))
        verified_after(Scoped(leader, "shop"), 0)
        verified = verified_after(leader, index)
        assert verified["error"] == "" and verified["last_duration_ms"] > 0, verified
        archive.check(model, verified["last_index"])
        assert follower.json("GET", "/db/history")["verify"]["last_index"] >= verified["last_index"]

        page = metrics(leader)
        manual = (Path(__file__).parents[2] / "docs/reference/metrics.md").read_text(encoding="utf-8")
        served = {name for name in page.types if name.startswith("rqlite_history_")}
        assert served == set(re.findall(r"^\| `(rqlite_history_\w+)`", manual, re.MULTILINE))
        assert page.samples["rqlite_history_verify_last_success_time", ()] >= verified["last_success_unix"]
        assert page.samples["rqlite_database_history_verify_last_success_time", (("database", "shop"),)] > 0
        output = doctor(follower)[1]
        for area in ("history", "database shop"):
            assert f"[ ok ] {area}: a test restore last succeeded at" in output, output


def test_a_corrupt_file_is_found_and_healed_and_a_restart_keeps_the_result():
    with archiving_cluster(1) as (cluster, archive, model):
        node = cluster.leader()
        *_, last = write_segments(model, node, 3)
        node.stop()
        segment = archive.segments()[-2]
        archive.store.write(segment, archive.store.read(segment)[:-1])
        assert archive.restore_error("latest")
        node.start(extra=["-history-verify-int", "1s"]).wait_ready()
        verified_after(node, last)
        wait_for(lambda: re.search(f"the test restore has failed.*{segment}", node.log()), "the failure in the log")
        assert segment in node.json("GET", "/db/history")["damage"]
        assert "[warn] history: some past states are not restorable" in doctor(node)[1]
        archive.check_latest(model)

        node.stop()
        node.start(extra=["-history-verify-int", "24h"]).wait_ready()
        assert node.status("history")["verify"]["last_index"] > last


def test_a_rewind_heals_a_corrupt_last_file():
    with archiving_cluster(1) as (cluster, archive, model):
        node = cluster.leader()
        first, *_ = write_segments(model, node, 3)
        present, segment = node_contents(node), archive.segments()[-1]
        timeline = sync(node)["timeline"]  # the leader may begin another one
        archive.store.write(segment, archive.store.read(segment)[:-1])
        status, response = request_rewind(node, first, f"&timeline={timeline}")
        assert status == 200, response
        assert request_rewind(node, response["undo"])[0] == 200
        assert_same(node_contents(node), present, "after the undo")


def test_it_is_skipped_without_disk_space():
    with Mounts() as mounts, Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.dir = mounts.mount("tmpfs", "small", "-t", "tmpfs", "-o", "size=100m")
        node.args = [
            *Archive(Directory(Path(cluster.base, "archive")), cluster.base).flags,
            "-history-verify-int",
            "1h",
        ]
        node.start().wait_ready().execute(TABLE)
        wait_for(lambda: "free space" in node.status("history")["verify"]["error"], "the error", pause=0.05)
        assert metrics(node).samples["rqlite_history_verify_failing", ()] == 1
        assert "[BAD!] history: the last test restore failed" in doctor(node)[1]


def test_a_missing_file_is_reported_without_a_request():
    with archiving_cluster(1) as (cluster, archive, model):
        node = cluster.leader()
        before, lost, _ = write_segments(model, node, 3)
        node.stop()
        archive.store.remove(segment := archive.segments()[-2])
        node.start().wait_ready()
        wait_for(lambda: len(node.json("GET", "/db/history")["ranges"]) == 2, "a new base", pause=0.05)
        history = node.json("GET", "/db/history")
        assert before <= history["ranges"][0]["to"]["index"] < lost and segment in history["damage"], history
        assert metrics(node).samples["rqlite_history_missing_files", ()] == 1
        node.wait_log(f"{segment} is missing")
        archive.check_latest(model)


def test_a_drill_reads_one_archive_and_writes_another_or_none():
    with archiving_cluster(1) as (cluster, archive, model):
        sync(create(cluster.leader(), "shop", TABLE, insert("real")))
        sync(cluster.leader())
        for command in (["log"], ["restore", "-at", "latest", "-o", str(Path(cluster.base, "main.db"))]):
            assert "only the database main; repeat it with -database for: shop" in archive.run(*command).stderr
        wipe(cluster)
        files = archive.files()
        other = Archive(Directory(Path(cluster.base, "other")), cluster.base)
        for flags in ([], other.flags):
            node = Node(cluster.base, f"drill{len(flags)}", ["-history-restore-from", archive.config, *flags])
            cluster.nodes.append(node)
            node.start(extra=["-history-restore", "latest"]).wait_ready(PATIENCE)
            assert_same(node_contents(node), model.latest(), "the drill")
            assert rows(node, "shop", "SELECT v FROM t") == [["real"]]
            Scoped(node, "shop").execute(insert("rehearsal"))
        sync(Scoped(node, "shop"))
        assert len(other.restore("latest", "-database", "shop")[1]["t"][1]) == 2
        assert archive.files() == files


def test_a_rebuild_says_which_databases_it_has_not_restored():
    with archiving_cluster(1) as (cluster, archive, _):
        node = cluster.leader()
        sync(create(node, "shop", TABLE))
        sync(node)
        flags = ["-history-restore", "latest"]
        wipe(cluster)
        for base in (name for name in archive.files() if re.match(r"databases/shop/.*\.zst", name)):
            archive.store.write(base, b"corrupt")
        node.start(extra=flags)
        wait_for(lambda: "cannot restore this database" in node.log(), "the failure", PATIENCE, 0.05)
        assert Scoped(node, "shop").request("POST", "/db/history/sync")[0] == 503
        sync(node)

        wipe(cluster)
        for catalog in (name for name in archive.files() if name.startswith("databases/catalog.")):
            archive.store.remove(catalog)
        node.start(extra=flags).wait_ready(PATIENCE)
        assert re.search("only the database main is restored.*: shop$", node.log(), re.MULTILINE), node.log()


def test_a_restore_that_needs_a_timeline_is_reported():
    with archiving_cluster(1) as (cluster, archive, model):
        node = cluster.leader()
        assert "needs_timeline_id" not in sync(node)
        node.stop()
        for name in archive.segments():
            archive.store.write(name, b"corrupt")
        model.write(node.start().wait_ready(), insert(1))
        history = sync(node)
        assert history["needs_timeline_id"] and f"\n  {history['timeline']}  " in archive.restore_error("latest")
        assert f"a restore must name this cluster's timeline, {history['timeline']}" in doctor(node)[1]


def wait_for_feature_version(node, least):
    def reached():
        version = node.json("GET", "/db/proof")["apply_rules"]
        return version >= least and version

    return wait_for(reached, f"feature version {least}", PATIENCE)


@mixed(since=3)
def test_the_archive_of_a_release_restores_and_verifies():
    with archiving_cluster(2, start=False) as (cluster, archive, model):
        new = cluster.nodes[0].binary
        for node in cluster.nodes:
            node.binary = OLD_BINARY
        leader = cluster.start().leader()
        model.write(leader, TABLE, insert("old"))
        sync(create(leader, "shop", TABLE, insert("old")))
        sync(leader)
        wipe(cluster)
        for node in cluster.nodes:
            node.binary = new
        bootstrap(cluster, ["-history-restore", "latest", "-history-verify-int", "1h"])
        for node in cluster.nodes:
            assert_same(node_contents(node.wait_ready(PATIENCE)), model.latest(), node.id)
            assert rows(node, "shop", "SELECT v FROM t") == [["old"]]
        verified_after(cluster.leader(), 0)
        shop = Scoped(cluster.leader(), "shop")
        with Cluster(1) as fresh:
            newest = wait_for_feature_version(fresh.start().leader(), 13)
        wait_for_feature_version(shop, newest)
        sync(shop)  # or the first base of the new timeline may contain the write, and nothing is replayed
        eventually(lambda: shop.execute(insert("new")), "a write")
        sync(shop)
        sync(cluster.leader())
        # The release still reads what was added. If it lacks the feature version, it says why it cannot replay it.
        outdated = newest > OLD_FEATURE_VERSION
        done = archive.changed(binary=OLD_BINARY).run("verify", "-database", "shop", code=int(outdated))
        assert ": ok\n" in done.stdout and ("upgrade rqlited" in done.stdout) == outdated, done.stdout
        assert '"name":"shop"' in archive.changed(binary=OLD_BINARY).run("list", "-json").stdout


if __name__ == "__main__":
    run_tests("history_verify", globals())

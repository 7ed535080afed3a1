#!/usr/bin/env python3
"""Archiving under faults: a failing store, two leaders, copied data directories. Also packs and retention.

RQ_LONG=1 adds the tests that wait for a timeout of the server.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import BINARY, LONG, SHORT_TIMEOUTS, Node, only_if, run_tests, wait_for
from health_harness import wait_finding
from history_harness import (
    TABLE,
    archiving_cluster,
    covers,
    insert,
    shifted_clock,
    sync,
    transfer_leadership,
    wipe,
    write_segments,
)
from history_model import Model, assert_same, image_of
from history_stores import Blockade
from object_stores import Refused
from snapshot_test import FILLER, cut


def fill_log(model, node, megabytes):
    for _ in range(megabytes):
        model.write(node, *[["INSERT INTO t(v) VALUES(length(?))", FILLER]] * 17)


def refuse(_):
    raise Refused(403, "AccessDenied", "Access Denied")


def metric(node, name):
    lines = node.request("GET", "/metrics")[1].splitlines()
    return float(next(line for line in lines if line.startswith(name)).split()[-1])


def test_an_outage_within_the_backlog_loses_nothing():
    with archiving_cluster(3, kind="s3") as (cluster, archive, model):
        leader, server = cluster.leader(), archive.store.server
        (before,) = write_segments(model, leader, 1)
        server.held.clear()  # no write may wait for the store
        during = model.write(leader, insert("while the store hangs"))
        fill_log(model, leader, 14)
        assert leader.request("POST", "/db/history/sync?timeout=100ms")[0] == 503
        wait_for(lambda: metric(leader, "rqlite_history_unrestorable_seconds") > 0, "a reported lag", pause=0.05)
        assert before <= leader.status("history")["restorable_index"] < during

        # Every member keeps the log, also after a restart, because any of them may have to send it.
        cluster.settle()
        successor = cluster.followers()[0]
        successor.stop()
        successor.start().wait_ready()
        for node in cluster.nodes:
            assert cut(node) <= during, node.id
        transfer_leadership(cluster, successor)
        assert leader.stop(seconds=10) == 0
        server.held.set()
        sync(successor)
        assert len(archive.timeline()["ranges"]) == 1
        archive.check(model, during)
        archive.check_latest(model)
        assert successor.status("history")["unrestorable_seconds"] == 0
        for node in cluster.live():
            wait_for(
                lambda n=node: model.write(n, insert(1)) and cut(n) > during, f"a compacted log on {node.id}", pause=0.2
            )


def test_a_sync_continues_on_the_next_leader():
    with archiving_cluster(3, kind="s3", interval="1m") as (cluster, archive, model), ThreadPoolExecutor() as pool:
        dropped = []  # a former leader retries its upload, which must not be caught in place of the new one
        for case in ("on the leader", "on a follower", "after a crash"):
            leader, (successor, other) = cluster.leader(), cluster.followers()
            pattern = "^" + "".join(f"(?!{re.escape(target)})" for target in dropped) + ".*/log/"
            with Blockade(archive.store, "PUT", pattern) as blockade:
                index = model.write(leader, insert(case))
                synced = pool.submit(sync, leader if case == "on the leader" else other)
                blockade.wait_caught()  # the sync has begun, because the interval has not passed
                blockade.drop()
                blockade.admit_new_requests()
                dropped += blockade.caught
                if case == "after a crash":
                    leader.kill()
                else:
                    transfer_leadership(cluster, successor)
                assert synced.result()["restorable"]["index"] >= index, case
        archive.check_latest(model)

        cluster.leader().kill()
        (last,) = cluster.live()
        status, body = last.request("POST", "/db/history/sync?timeout=1h", timeout=60)
        assert status == 503 and "leader not found" in body, (status, body)


def test_a_failure_of_maintenance_is_no_longer_reported_soon_after_the_store_recovers():
    probes = set()

    def refuse_later_probes(request):  # the first is that of the log's writer
        if request.command == "PUT" and "/probes/" in request.path:
            probes.add(request.path)
            if len(probes) > 1:
                refuse(request)

    with archiving_cluster(1, kind="s3") as (cluster, archive, _):
        node = cluster.leader()
        node.stop()
        archive.store.server.fault = refuse_later_probes
        node.start().wait_ready()
        wait_for(lambda: "pack and expire" in node.status("history")["error"], "the error")
        archive.store.server.fault = None
        wait_for(lambda: node.status("history")["error"] == "", "the error to clear")


def test_an_outage_beyond_the_backlog_begins_a_new_timeline():
    with archiving_cluster(1, ["-history-backlog", "1MiB"], kind="s3") as (cluster, archive, model):
        node, server = cluster.leader(), archive.store.server
        (before,) = write_segments(model, node, 1)
        old = sync(node)["timeline"]
        server.fault = refuse
        model.write(node, insert("read before the log is compacted"))
        wait_for(lambda: "Access" in node.status("history")["error"], "the store's error in /status")
        fill_log(model, node, 2)
        lost = model.write(node, insert("in the hole"))
        fill_log(model, node, 20)
        wait_for(lambda: cut(node) > lost, "a compacted log", pause=0.1)
        server.fault = None
        new = sync(node)["timeline"]
        timelines = {timeline["id"]: timeline for timeline in archive.timelines()}
        assert timelines.keys() == {old, new} and timelines[new]["predecessor"] == old, timelines
        assert not any(covers(timeline, lost) for timeline in timelines.values()), timelines
        node.wait_log("the states in between are not restorable")
        # If packing ran into the outage too, its error stays until its next attempt.
        wait_for(lambda: node.status("history")["error"] == "", "the error to clear", 90, 0.1)
        assert "nearest" in archive.restore_error(lost)
        archive.check(model, before)
        archive.check_latest(model)
        gap = wait_finding(node, "history_gap", severity="warning")
        node.stop()
        assert wait_finding(node.start(), "history_gap") == gap


def test_a_store_without_create_if_absent_gets_nothing():
    for conditions in ("ignore", "refuse"):
        with archiving_cluster(1, kind="s3", start=False) as (cluster, archive, model):
            archive.store.server.conditions = conditions
            node = cluster.start().leader()
            model.write(node, TABLE)
            wait_for(lambda n=node: "-auto-backup" in n.status("history")["error"], f"advice ({conditions})")
            status, body = node.request("POST", "/db/history/sync?timeout=100ms")
            assert status == 503 and "-auto-backup" in body, (status, body)
            wait_for(lambda n=node: n.status("history")["unrestorable_seconds"] > 0, "a reported lag", pause=0.05)
            assert archive.files() == []


def test_a_lost_response_neither_repeats_nor_skips_entries():
    with archiving_cluster(1, kind="s3") as (cluster, archive, model):
        node, server, indexes = cluster.leader(), archive.store.server, []
        for _ in range(3):
            server.lose_responses = 1
            indexes += write_segments(model, node, 1)
            assert server.lose_responses == 0
        server.lose_responses = 3  # a segment and both files of the base
        model.load(node, image_of(TABLE))
        sync(node)
        assert [line["index"] for line in archive.log("-match", "INSERT")] == indexes
        assert len(archive.timelines()) == 1
        archive.check(model, indexes[-1])
        archive.check_latest(model)


def test_a_late_upload_of_an_old_leader_is_harmless():
    with archiving_cluster(3, SHORT_TIMEOUTS, kind="s3") as (cluster, archive, model):
        old, store = cluster.leader(), archive.store
        successor = cluster.followers()[0]
        with Blockade(store, "PUT", "/log/") as blockade:
            indexes = [model.write(old, insert("in the delayed segment"))]
            blockade.wait_caught()
            blockade.admit_new_requests()
            indexes.append(model.write(old, insert("only in the successor's segment")))
            transfer_leadership(cluster, successor)
            old.process.send_signal(signal.SIGSTOP)
            indexes += write_segments(model, successor, 2)
            files = {name: store.read(name) for name in archive.segments()}
        old.process.send_signal(signal.SIGCONT)
        transfer_leadership(cluster, old)
        indexes += write_segments(model, old, 1, "back")
        assert {name: store.read(name) for name in files} == files
        assert len(archive.timeline()["ranges"]) == 1
        for index in indexes:
            archive.check(model, index)


def test_a_copied_data_directory_begins_its_own_timeline():
    with archiving_cluster(1) as (cluster, archive, model):
        original = cluster.leader()
        (common,) = write_segments(model, original, 1)
        first = sync(original)["timeline"]
        original.stop()
        copy, copied = Node(os.path.join(cluster.base, "copy"), original.id, original.args), model.fork()
        shutil.copytree(original.dir, copy.dir)
        cluster.nodes.append(copy)
        sides = [(original.start().wait_ready(), model), (copy.start().wait_ready(), copied)]
        for number in range(3):  # the same cluster ID, terms and indexes, with different data
            for node, side in sides:
                write_segments(side, node, 1, f"{node.http} {number}")
        timelines = [sync(node)["timeline"] for node, _ in sides]
        assert len(set(timelines)) == 2 and first in timelines, (first, timelines)
        for (_, side), timeline in zip(sides, timelines, strict=True):
            archive.check_latest(side, "-timeline", timeline)
        archive.check(model, common, "-timeline", first)
        message = archive.restore_error("latest")
        assert all(timeline in message for timeline in timelines), message

        # After a restart, each side finds its own timeline again.
        for (node, side), timeline in zip(sides, timelines, strict=True):
            node.stop()
            write_segments(side, node.start().wait_ready(), 1, "restarted")
            assert sync(node)["timeline"] == timeline
            archive.check_latest(side, "-timeline", timeline)


def test_a_base_that_the_majority_contradicts_is_discarded():
    with archiving_cluster(3) as (cluster, archive, model):
        corrupt = cluster.followers()[0]
        model.write(cluster.leader(), "CREATE TABLE idle(v)", "INSERT INTO idle VALUES('correct value')")
        cluster.settle()
        corrupt.stop()
        file = Path(corrupt.dir, "db.sqlite")
        assert file.read_bytes().count(b"correct value") == 1
        file.write_bytes(file.read_bytes().replace(b"correct value", b"corrupt value"))
        corrupt.args = archive.changed(keep="7d").flags  # makes a base due
        corrupt.start().wait_ready()
        assert cluster.leader().request("POST", "/leader", {"id": corrupt.id})[0] == 200
        wait_for(lambda: list(Path(corrupt.dir).glob("quarantine-*")), "the corrupt node to resynchronize", 60, 0.05)

        model.write_through_failover(cluster.live, insert("later"))
        wait_for(lambda: sync(corrupt), "a sync")
        for base in archive.timeline()["bases"]:
            archive.check(model, base["index"])
        archive.check_latest(model)
        archive.run("verify")


def test_a_leader_without_history_leaves_no_hole():
    with archiving_cluster(2) as (cluster, archive, model):
        archiving, (other,) = cluster.leader(), cluster.followers()
        other.stop()
        other.args = []
        other.start().wait_ready()
        transfer_leadership(cluster, other)
        index = model.write(other, insert("not archived yet"))
        wait_for(lambda: archiving.request("POST", "/db/history/sync")[0] == 404, "404 from this leader")
        transfer_leadership(cluster, archiving)
        sync(archiving)
        assert len(archive.timeline()["ranges"]) == 1
        archive.check(model, index)


def recover_alone(cluster, node):
    peers = Path(cluster.base, "peers.json")
    peers.write_text(json.dumps([{"id": node.id, "address": node.raft_addr}]))
    subprocess.run([BINARY, "recover", "-peers", peers, node.dir], check=True, capture_output=True)
    return node.start().wait_ready()


def test_recovery_from_quorum_loss_with_a_stale_survivor():
    with archiving_cluster(3) as (cluster, archive, model):
        leader, survivor = cluster.leader(), cluster.followers()[0]
        write_segments(model, leader, 1)
        cluster.settle()
        survivor.stop()
        recovered = model.fork()
        write_segments(model, leader, 3, "only the lost nodes had this ")
        old = sync(leader)["timeline"]
        for node in cluster.nodes:
            node.kill()

        recovered.write(recover_alone(cluster, survivor), insert("after the recovery"))
        new = sync(survivor)["timeline"]
        assert new != old
        archive.check_latest(recovered, "-timeline", new)
        archive.check_latest(model, "-timeline", old)


def test_recovery_from_quorum_loss_with_all_data():
    with archiving_cluster(2) as (cluster, archive, model):
        (before,) = write_segments(model, cluster.leader(), 1)
        survivor = cluster.followers()[0]
        cluster.settle()
        for node in cluster.nodes:
            node.kill()
        write_segments(model, recover_alone(cluster, survivor), 2, "recovered")
        archive.check_latest(model)
        archive.check(model, before)


@only_if(LONG, "./dev release-check")  # it waits for 60 seconds
def test_a_stalled_base_upload_is_abandoned_and_repeated():
    with archiving_cluster(1, kind="s3") as (cluster, archive, model):
        node = cluster.leader()
        with Blockade(archive.store, "PUT", r"\.sqlite\.zst") as blockade:
            model.load(node, image_of(TABLE))
            blockade.wait_caught()
            blockade.admit_new_requests()
            index = model.write(node, insert("during the upload"))
            wait_for(lambda: node.json("GET", "/db/history")["archived"]["index"] >= index, "a segment meanwhile")
            sync(node, "100s")
        archive.check_latest(model)


def test_packs_replace_segments():
    with archiving_cluster(1, interval="10ms") as (cluster, archive, model):
        node = cluster.leader()
        indexes = write_segments(model, node, 110)
        wait_for(archive.packs, "a pack")
        node.stop()
        packed, log = archive.segments()[:100], archive.log()
        assert archive.packs() == [packed[0] + ".pack"]
        for name in packed:  # as the leader does an hour later
            archive.store.remove(name)
        assert archive.log() == log
        for index in indexes[::20]:
            archive.check(model, index)
        write_segments(model, node.start().wait_ready(), 1, "later")
        archive.check_latest(model)
        assert len(archive.timeline()["ranges"]) == 1

        pack = archive.store.read(archive.packs()[0])
        archive.store.write(archive.packs()[0], pack[: len(pack) // 2])
        assert archive.restore_error(indexes[90])


def test_retention_keeps_the_window_and_the_newest_state():
    keep = 2
    with archiving_cluster(1, interval="10ms", keep=f"{keep}s") as (cluster, archive, model):
        node = cluster.leader()
        first_base, first_segment = archive.bases()[0], archive.segments()[0]
        (oldest,) = write_segments(model, node, 1)

        def expired():
            write_segments(model, node, 10)
            names = archive.files()
            return not any(name.startswith((first_base, first_segment)) for name in names)

        wait_for(expired, "the removal of the first base, segment and pack", 60)
        node.kill()
        stopped = time.time()
        assert "nearest" in archive.restore_error(oldest)
        (span,) = archive.timeline()["ranges"]
        window = [write.index for write in model.writes() if write.sent > stopped - keep]
        for index in [span["from"]["index"], *window[:: len(window) // 4 + 1]]:
            archive.check(model, index)
        archive.run("verify")

        # An idle database keeps its last state, however old.
        node.start().wait_ready()
        wait_for(lambda: len(archive.bases()) == 1, "the removal of all bases but one", pause=0.1)
        archive.check_latest(model)


def test_a_short_retention_spares_other_timelines():
    with archiving_cluster(1, keep="1h") as (cluster, archive, lost_model):
        node = cluster.leader()
        (lost_index,) = write_segments(lost_model, node, 1)
        lost = sync(node)["timeline"]
        wipe(cluster)
        lost_files = archive.files()

        # The new cluster has a short `keep`. Its retention must not apply that to the lost cluster's timeline.
        node.args, model = archive.changed(keep="1s").flags, Model()
        model.write(node.start().wait_ready(), TABLE)
        new = sync(node)["timeline"]
        (first_base,) = [name for name in archive.bases() if new in name]
        wait_for(lambda: write_segments(model, node, 1) and first_base not in archive.bases(), "retention", pause=0.1)
        assert set(lost_files) <= set(archive.files())
        archive.check(lost_model, lost_index, "-timeline", lost)
        assert_same(archive.restore("latest", "-timeline", new)[1], model.latest(), "the new timeline")


def test_a_directory_that_is_not_shared_is_reported():
    with archiving_cluster(3, kind="file", start=False) as (cluster, archive, model):
        first, sharing, apart = cluster.nodes
        apart.args = archive.changed(sub={"dir": os.path.join(cluster.base, "local")}).flags
        model.write(cluster.start().leader(), TABLE)
        sync(first)
        (index,) = write_segments(model, first, 1)
        # The poll that compares this entry also tells the followers how far the archive is.
        wait_for(lambda: all(n["index"] >= index for n in first.json("GET", "/db/proof")["nodes"]), "a poll")
        for node in (sharing, apart):
            transfer_leadership(cluster, node)
            sync(node)
        assert [node.id for node in cluster.nodes if "shared by all nodes?" in node.log()] == [apart.id]


def test_a_clock_that_jumps_ahead_deletes_nothing():
    with archiving_cluster(1, kind="file", keep="1h") as (cluster, archive, model):
        node = cluster.leader()
        (index,) = write_segments(model, node, 1)
        for days in (1, 2, 3):  # each start takes a base and applies the retention
            node.stop()
            write_segments(model, node.start(prefix=shifted_clock(f"+{days}d")).wait_ready(), 1)
            wait_for(lambda n=days: len(archive.bases()) > n, "the daily base")
        archive.check(model, index)


if __name__ == "__main__":
    run_tests("history_faults", globals())

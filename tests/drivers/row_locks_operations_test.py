#!/usr/bin/env python3
"""Row locks together with change capture, the history, the shell, snapshots and backups."""

import json
from contextlib import closing
from functools import partial
from pathlib import Path

from interleavings_test import in_background, run_tests
from row_locking import Database, finished, outcome, rqlitepp, wait_for

# isort: split
from activity_test import shell
from databases_backup_test import Backups
from event_source import EventSource
from harness import Node
from history_harness import Archive, sync, transfer_leadership, wipe
from history_stores import open_store

SCHEMA = """CREATE TABLE t(id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES(1, 0), (2, 0), (3, 0);
    CREATE TABLE c(parent REFERENCES t ON DELETE CASCADE); INSERT INTO c VALUES(3)"""
# The SQL of a would also change the two rows that are committed before it.
OVERLAP = """a: DELETE FROM t WHERE id >= 3 | a: UPDATE t SET v = v + 1 | b: INSERT INTO t(v) VALUES(40)
    x: INSERT INTO t(v) VALUES(50) | b: COMMIT | a: COMMIT | x: SELECT * FROM t -> 1,1 2,1 4,40 5,50"""


def test_a_follower_captures_the_changes_and_passes_the_consistency_check() -> None:
    with Database(2, ["-watch"]) as db, db.case(SCHEMA):
        stream = EventSource(f"/db/changes?since={db.node.applied()}")
        db.play(OVERLAP)
        events = stream.events(db.followers()[0].http_addr, timeout=120)
        commits = [json.loads(next(events).data)["events"] for _ in range(3)]
        assert [[(one.get("before"), one.get("after")) for one in commit] for commit in commits] == [
            [(None, {"id": 5, "v": 50})],
            [(None, {"id": 4, "v": 40})],
            [
                ({"id": 3, "v": 0}, None),
                ({"parent": 3}, None),
                *(({"id": i, "v": 0}, {"id": i, "v": 1}) for i in (1, 2)),
            ],
        ], commits
        index = db.node.json("POST", "/db/proof?scrub")["scrub"]["index"]
        wait_for(lambda: db.node.json("GET", "/db/proof")["agreed_scrub_index"] >= index, "both nodes to agree", 120)


def test_the_history_finds_restores_and_undoes_a_commit() -> None:
    db = Database(1)
    with open_store(None) as store:
        archive = Archive(store, db.base)
        db.nodes[0].args += archive.flags
        with db, db.case(SCHEMA):
            sync(db.node)
            db.play(OVERLAP)
            sync(db.node)
            [found] = archive.log("-match", r"SET v = v \+ 1")
            with archive.serve(found["index"]) as past:
                assert past.rows("SELECT * FROM t") == db.node.rows("SELECT * FROM t")
            assert archive.restore(found["index"])[0]["proven"]
            script = Path(db.base, "undo.sql")
            archive.run("undo", "-index", found["index"], "-o", script)
            assert shell(db.node, f".read {script}")[0] == 0
            db.play("x: SELECT * FROM t -> 1,0 2,0 3,0 4,40 5,50 | x: SELECT * FROM c -> 3")


def test_activity_shows_who_waits_for_whom() -> None:
    with Database(2) as db, db.case(SCHEMA):
        db.play("c: INSERT INTO t VALUES(9, 9) | a: UPDATE t SET v = 1 | b: DELETE FROM t -> waits")
        rows = shell(db.followers()[0], ".activity")[1]
        by_verb = {row["sql"].split()[0]: row for row in rows if "transaction" in row["state"]}
        assert by_verb["UPDATE"]["state"].endswith("uses row locks"), rows
        assert by_verb["DELETE"]["state"].endswith("blocked by " + by_verb["UPDATE"]["id"]), rows
        db.play("a: COMMIT | b: resumes")


def test_a_write_that_stops_waiting_for_a_row_never_runs() -> None:
    write = "UPDATE t SET v = 7 WHERE id = 1"

    def through_driver(node: Node, options: str = "", busy_timeout_ms: int = 0) -> object:
        with closing(rqlitepp.connect(f"rqlite://{node.http_addr}{options}", isolation_level=None)) as connection:
            if busy_timeout_ms:
                connection.execute(f"PRAGMA busy_timeout={busy_timeout_ms}")
            return outcome(connection, write)

    def cancel(node: Node) -> None:
        [listed] = wait_for(lambda: node.json("GET", "/activity")["statements"], "the write")
        assert node.json("POST", "/activity/cancel", {"id": listed["id"]}) == {"canceled": True}

    with Database(2) as db, db.case(SCHEMA):
        [follower] = db.followers()
        db.play("a: UPDATE t SET v = 1 WHERE id = 1")
        patient = in_background(through_driver, follower, "", 5000)
        assert "timed out waiting for a row lock" in str(finished(patient, "busy_timeout"))
        for node in db.nodes:
            assert "statement_timeout" in str(through_driver(node, "?statement_timeout=300ms"))
            wait_for(lambda: not db.node.json("GET", "/activity")["statements"], "the withdrawal")
            for call in (partial(through_driver, node), partial(node.request, "POST", "/db/execute", [write])):
                waiting = in_background(call)
                wait_for(lambda: db.waiters() == 1, "the write to wait")
                cancel(follower)
                assert "canceled by an operator" in str(finished(waiting, "the canceled write"))
        assert "timeout" in str(follower.request("POST", "/db/execute?timeout=300ms", [write]))
        wait_for(lambda: not db.node.json("GET", "/activity")["statements"], "the withdrawal")
        db.play("a: COMMIT | x: UPDATE t SET v = v + 1 WHERE id = 1 RETURNING v -> 2")


def test_a_snapshot_has_the_setting() -> None:
    with Database(1) as db, db.case(SCHEMA):
        db.outgrow_log()
        db.nodes.append(fresh := Node(db.base, "fresh", db.node.args))
        fresh.start(join=[db.node.raft_addr]).wait_ready().wait_log("receiving a snapshot")
        db.wait_voters(2)
        transfer_leadership(db, fresh)
        db.node = fresh
        db.play("x: PRAGMA row_locks -> 1 | " + OVERLAP)


def test_an_automatic_restore_has_the_setting() -> None:
    db = Database(1)
    backups = Backups(db)
    with db, db.case(SCHEMA):
        index = db.node.json("POST", "/db/execute?raft_index", ["CREATE TABLE last(v)"])["raft_index"]
        wait_for(lambda: int(db.node.status("auto_backups")["last_index"]) >= index, "the backup", 120)
        wipe(db)
        db.node.start(extra=backups.restore()).wait_ready()
        db.play("x: PRAGMA row_locks -> 1 | " + OVERLAP)


if __name__ == "__main__":
    run_tests("row_locks_operations", globals())

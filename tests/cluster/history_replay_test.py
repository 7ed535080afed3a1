#!/usr/bin/env python3
"""A restore gives exactly the state that the cluster had at that index or time, whatever was written.

RQ_SEED selects the random run, RQ_HISTORY_KILLS and RQ_HISTORY_POINTS make it longer, and RQ_HISTORY_STORE selects the
store (history_stores.py).
"""

import contextlib
import http.client
import json
import os
import random
import struct
import subprocess
import time
from pathlib import Path

import runaway_test
from harness import BINARY, LONG_TIMEOUTS, SHORT_TIMEOUTS, Node, Skip, run_tests, wait_for
from history_harness import (
    NEXT_ENGINE,
    TABLE,
    archiving_cluster,
    covers,
    event_kinds,
    insert,
    request_rewind,
    rewind,
    rfc3339,
    seconds_of,
    shifted_clock,
    sync,
    transfer_leadership,
    write_segments,
)
from history_model import (
    Clients,
    assert_same,
    idempotent_request,
    image_of,
    node_contents,
    results_of,
    transaction_request,
)

SEED = int(os.environ.get("RQ_SEED", 1))
KILLS = int(os.environ.get("RQ_HISTORY_KILLS", 2))
POINTS = int(os.environ.get("RQ_HISTORY_POINTS", 16))
EXTENSIONS = os.environ.get("RQ_TEST_EXTENSIONS", os.path.join(os.path.dirname(__file__), "../../build/release"))
ENDLESS = runaway_test.SERIES % "" + "INSERT INTO t(v) SELECT 'never stored' FROM g WHERE i < 10"
READ_MARKER = "only a strong read says this"
NETWORK_ERRORS = (OSError, http.client.HTTPException)
CLOCK_RESOLUTION = 0.002


class Workload:
    """One client for each kind of write, each with a table of its own. All of them survive a failover."""

    def __init__(self, cluster, model):
        self.nodes, self.model = cluster.live, model
        self.queued = {}  # by row: an index at which it was certainly absent, and one at which it was present
        self.known_index = model.write(
            cluster.leader(),
            "CREATE TABLE plain(id INTEGER PRIMARY KEY AUTOINCREMENT, k UNIQUE, v)",
            "CREATE VIRTUAL TABLE words USING fts5(body)",
            "CREATE TABLE queued(id INTEGER PRIMARY KEY)",
            *(f"CREATE TABLE {name}(id INTEGER PRIMARY KEY, r, b, at)" for name in ("drawn", "begun", "concurrent")),
        )
        self.clients = [self.plain, self.words, self.drawn, self.queue_and_read, self.vacuum]
        self.clients += [lambda n: self.transaction(n, "begin", "begun")]
        self.clients += [lambda n: self.transaction(n, "concurrent", "concurrent")]

    def node(self, number):
        live = self.nodes()
        return live[number % len(live)]

    def plain(self, number):
        draw = random.Random(f"{SEED} plain {number}")
        key, value = draw.randrange(40), draw.randbytes(draw.choice([1, 20, 3000])).hex()
        choices = [
            ["INSERT OR REPLACE INTO plain(k, v) VALUES(?, ?)", key, value],
            ["INSERT OR IGNORE INTO plain(k, v) VALUES(:k, :v)", {"k": key, "v": draw.random()}],
            ["UPDATE plain SET v = ? WHERE k % 7 = ?", number, key % 7],
            ["DELETE FROM plain WHERE k BETWEEN ? AND ?", key, key + 2],
            f"CREATE INDEX IF NOT EXISTS by_v{key % 2} ON plain(v)",
            f"DROP INDEX IF EXISTS by_v{key % 2}",
        ]
        self.model.write_through_failover(self.nodes, *draw.choices(choices, [6, 6, 3, 2, 1, 1], k=draw.randint(1, 3)))

    def words(self, number):
        add = ["INSERT INTO words VALUES(?)", f"word{number} common{number % 5}"]
        remove = ["DELETE FROM words WHERE words MATCH ?", f"common{number % 5}"]
        self.model.write_through_failover(self.nodes, remove if number % 13 == 12 else add)

    @staticmethod
    def draw_row(table, number):
        values = f"{number}, random(), hex(randomblob(8)), strftime('%Y-%m-%d %H:%M:%f', 'now')"
        return f"INSERT INTO {table} VALUES({values}) RETURNING *"

    @staticmethod
    def as_literal(table, result):
        """For the model: the values that the client was told."""
        return [f"INSERT INTO {table} VALUES(?, ?, ?, ?)", *result["values"][0]]

    def drawn(self, number):
        sent = time.time()
        response = idempotent_request(self.nodes, [self.draw_row("drawn", number)])
        self.model.acknowledged(response, [self.as_literal("drawn", response["results"][0])], sent)

    def transaction(self, number, mode, table):
        sent, update = time.time(), f"UPDATE {table} SET r = r / 2 WHERE id % 5 = {number % 5}"
        try:
            status, first, transaction = transaction_request(self.node(number), mode, [self.draw_row(table, number)])
            if status != 200 or transaction is None:
                return
            status, second, _ = transaction_request(self.node(number + 1), transaction, [update])
            if status != 200 or number % 7 == 6 or any("error" in r["results"][0] for r in (first, second)):
                transaction_request(self.node(number), transaction, ["ROLLBACK"])
                return
        except NETWORK_ERRORS:
            return

        def commit():
            outcome = transaction_request(self.node(number), transaction, ["COMMIT"])
            return outcome if outcome[0] != 503 else None

        status, response, _ = wait_for(commit, "the outcome of COMMIT", 60, 0.05)
        assert status in (200, 409), status
        if status == 200:
            results_of(response)
            self.model.acknowledged(response, [self.as_literal(table, first["results"][0]), update], sent)

    def queue_and_read(self, number):
        """A queued write has no index of its own, so the strong reads before and after it bound it."""
        write, read = [f"INSERT OR IGNORE INTO queued VALUES({number})"], [f"SELECT '{READ_MARKER}', random()"]
        wait_for(lambda: self.node(number).json("POST", "/db/execute?queue&wait", write), "a queued write", 60, 0.05)
        after = wait_for(
            lambda: self.node(number).json("POST", "/db/query?level=strong&raft_index", read).get("raft_index"),
            "a strong read",
            60,
            0.05,
        )
        self.queued[number], self.known_index = (self.known_index, after), after

    def vacuum(self, number):
        if number % 25 == 5:
            with contextlib.suppress(*NETWORK_ERRORS):
                self.node(number).request("POST", "/db/execute", ["VACUUM"])

    def check(self, found, index):
        expected = self.model.at(index)
        present = {row for row, _ in found.pop("queued")[1]}
        del expected["queued"]
        assert_same(found, expected, f"seed {SEED}, index {index}")
        assert present >= {row for row, (_, there) in self.queued.items() if there <= index}, (index, present)
        assert present <= {row for row, (absent, _) in self.queued.items() if absent < index}, (index, present)


def test_random_indexes_and_times_under_load_with_leader_kills():
    draw = random.Random(SEED)
    with archiving_cluster(3, [*SHORT_TIMEOUTS, "-watch", "-write-queue-timeout", "5ms"]) as (cluster, archive, model):
        workload = Workload(cluster, model)
        first, began = workload.known_index, time.time()
        with Clients(*workload.clients) as clients:
            for _ in range(KILLS):
                clients.wait_rounds(draw.randint(10, 25))
                leader = cluster.leader()
                leader.kill()
                clients.wait_rounds(5)
                leader.start().wait_ready()
            clients.wait_rounds(10)
        ended = time.time()
        last = model.write(cluster.leader(), insert("last"))
        sync(cluster.followers()[0])

        timeline = archive.timeline()
        assert len(timeline["ranges"]) == 1 and covers(timeline, first) and covers(timeline, last), timeline
        assert all(rows for _, rows in (model.latest()[name] for name in ("drawn", "begun", "concurrent", "words")))
        for index in [first, last, *(draw.randint(first, last) for _ in range(POINTS))]:
            report, found = archive.restore(draw.choice([index, f"before:{index + 1}"]) if index < last else index)
            assert report["proven"] and report["index"] == index, (index, report)
            workload.check(found, index)

        for _ in range(POINTS // 2):
            moment = draw.uniform(began + CLOCK_RESOLUTION, ended - CLOCK_RESOLUTION)
            report, found = archive.restore(rfc3339(moment, draw.choice([0, 2, -9.5])))
            assert report["proven"] and seconds_of(report["time"]) <= moment, (moment, report)
            workload.check(found, report["index"])
            for write in model.writes():
                assert write.index <= report["index"] or write.acknowledged > moment - CLOCK_RESOLUTION, (write, report)
                assert write.index > report["index"] or write.sent < moment + CLOCK_RESOLUTION, (write, report)

        stored = b"".join(archive.store.read(name) for name in archive.segments())
        entries = subprocess.run(["zstd", "-d"], input=stored, check=True, capture_output=True).stdout
        assert b"INSERT INTO words" in entries
        assert READ_MARKER.encode() not in entries
        archive.run("verify")


def test_counters_settings_and_change_capture_carry_over_a_base():
    with archiving_cluster(1) as (cluster, archive, model):
        node = cluster.leader()
        node.execute("PRAGMA foreign_keys=ON")
        node.execute("CREATE TABLE child(parent REFERENCES t(id) ON DELETE CASCADE)", "INSERT INTO t VALUES(77, 0)")
        node.stop()
        changes = Path(cluster.base, "changes.jsonl")
        node.args = [*archive.changed(keep="7d").flags, "-cdc-config", f"file:{changes}"]  # makes a base due
        node.start().wait_ready()
        wait_for(lambda: len(archive.bases()) == 2, "the second base")

        def check(children):
            sync(node)
            report, found = archive.restore("latest")
            assert report["proven"] and [parent for _, parent in found["child"][1]] == children, (report, found)
            assert_same(found, node_contents(node), "the node")

        node.execute("INSERT INTO child VALUES(last_insert_rowid())")
        check([77])
        session = node.json("POST", "/db/session", ["PRAGMA foreign_keys=OFF; INSERT INTO t VALUES(5, 0)"])["session"]
        orphan = ["INSERT INTO child VALUES(last_insert_rowid() + 1)"]
        results_of(node.json("POST", f"/db/session?session={session}", orphan))
        check([77, 6])
        node.execute("DELETE FROM t")
        wait_for(lambda: "DELETE" in changes.read_text(), "the delivery of the changes")
        check([6])
        archive.run("verify")


def test_stopped_writes_have_no_effect_on_the_replay():
    with archiving_cluster(1, ["-write-timeout", "60s"]) as (cluster, archive, model):
        node, indexes = cluster.leader(), []

        def run_with_endless(query, name):
            sent, statements = time.time(), [insert(name + " before"), ENDLESS, insert(name + " after")]
            response = node.json("POST", "/db/execute?raft_index" + query, statements)
            succeeded = [s for s, result in zip(statements, response["results"], strict=True) if "error" not in result]
            assert ENDLESS not in succeeded, response
            indexes.append(model.acknowledged(response, succeeded, sent))
            indexes.append(model.write(node, insert(name)))

        write = runaway_test.background.submit(run_with_endless, "", "canceled")
        assert runaway_test.cancel(node)[0] == 200
        write.result()
        run_with_endless("&db_timeout=100ms", "db_timeout")
        sync(node)
        node.stop()
        node.start(extra=["-write-timeout", "200ms"]).wait_ready()
        run_with_endless("", "write-timeout")
        sync(node)
        assert_same(node_contents(node), model.latest(), "the node")
        for index in indexes:
            archive.check(model, index)


def test_an_entry_that_an_operator_skipped_is_not_replayed():
    with archiving_cluster(1, runaway_test.LATE_HOLD) as (cluster, archive, model):
        node = cluster.leader()
        (before,) = write_segments(model, node, 1)
        runaway_test.background.submit(node.request, "POST", "/db/execute", [ENDLESS])
        runaway_test.running(node)
        skipped = node.applied() + 1
        node.kill()
        subprocess.run([BINARY, "recover", "-skip", str(skipped), node.dir], check=True, capture_output=True)
        node.args = archive.flags
        after = model.write(node.start().wait_ready(), insert("after"))
        sync(node)
        assert [line["index"] for line in archive.log() if line.get("stopped")] == [skipped]
        archive.check(model, skipped)
        archive.check(model, before)
        archive.check(model, after)


def test_a_poison_entry_is_not_replayed():
    with archiving_cluster(1, runaway_test.LATE_HOLD) as (cluster, archive, model):
        node = cluster.leader()
        (before,) = write_segments(model, node, 1)
        runaway_test.background.submit(node.request, "POST", "/db/execute", [ENDLESS])

        def attempt():
            """The entry that is being applied, and the number of starts that began it."""
            return struct.unpack("<QI", Path(node.dir, "apply.attempt").read_bytes()[:12])

        for starts in (1, 2, 3):
            wait_for(lambda n=starts: attempt()[0] > before and attempt()[1] == n, "the entry to begin")
            node.kill()
            node.start()
        wait_for(lambda: "crashed this node 3 times" in node.log(), "the node to give up")
        node.stop()
        poison = attempt()[0]
        subprocess.run([BINARY, "recover", "-skip", str(poison), node.dir], check=True, capture_output=True)
        node.args = archive.flags
        after = model.write(node.start().wait_ready(), insert("after"))
        sync(node)
        for index in range(before, after + 1):
            archive.check(model, index)
        archive.run("verify")


def test_a_leader_that_joined_with_a_snapshot_continues_the_timeline():
    with archiving_cluster(1, LONG_TIMEOUTS) as (cluster, archive, model):
        first = cluster.leader()
        cluster.outgrow_log()
        (before,) = write_segments(model, first, 1)
        cluster.nodes.append(Node(cluster.base, "n2", first.args))
        second = cluster.nodes[-1].start(join=[first.raft_addr]).wait_ready()
        cluster.wait_voters(2)
        sync(first)
        transfer_leadership(cluster, second)
        write_segments(model, second, 1)
        assert len(archive.timelines()) == 1, archive.timelines()
        assert rewind(second, before, "&dry_run")["restored"]["index"] == before
        archive.check_latest(model)


def test_membership_changes_and_a_leader_that_joined_later():
    with archiving_cluster(1, LONG_TIMEOUTS) as (cluster, archive, model):
        first = cluster.leader()
        indexes = write_segments(model, first, 2)
        for name, flags in (("n2", []), ("replica", ["-raft-non-voter"])):
            cluster.nodes.append(Node(cluster.base, name, first.args + flags))
            cluster.nodes[-1].start(join=[first.raft_addr]).wait_ready()
            indexes += write_segments(model, cluster.nodes[-1], 1, name)
        second = cluster.by_id("n2")
        transfer_leadership(cluster, second)
        assert second.request("DELETE", "/remove", {"id": first.id})[0] == 200
        first.kill()
        indexes += write_segments(model, second, 2, "alone")
        assert len(archive.timeline()["ranges"]) == 1, archive.timeline()
        for index in range(indexes[0], indexes[-1] + 1):
            archive.check(model, index)


def test_history_is_enabled_on_a_cluster_that_has_data():
    with archiving_cluster(1, start=False) as (cluster, archive, model):
        node = cluster.nodes[0]
        node.args = []
        early = model.write(node.start().wait_ready(), TABLE)
        model.write(node, insert("before the archive"))
        for method, path in (("GET", ""), ("POST", "/sync"), ("POST", "/restore?at=latest")):
            status, body = node.request(method, "/db/history" + path)
            assert status == 404 and "-history" in json.loads(body)["error"], (path, status, body)
        node.stop()
        sync(node.start(extra=archive.flags).wait_ready())
        archive.check_latest(model)
        assert str(archive.timeline()["ranges"][0]["from"]["index"]) in archive.restore_error(early)


def test_a_load_and_its_undo():
    with archiving_cluster(3) as (cluster, archive, model):
        leader = cluster.leader()
        (kept,) = write_segments(model, leader, 1)
        model.load(leader, image_of(TABLE, "CREATE TABLE wrong(v)", "INSERT INTO wrong VALUES('another database')"))
        sync(leader)
        (after,) = write_segments(model, leader, 1, "after")
        (load,) = [event for event in archive.timeline()["events"] if event["kind"] == "load"]
        assert [line["index"] for line in archive.log() if line.get("event") == "load"] == [load["index"]]
        archive.check(model, kept)
        archive.check(model, after)

        model.rewound(rewind(cluster.followers()[0], f"before:{load['index']}"))
        cluster.settle()
        for node in cluster.nodes:
            assert_same(node_contents(node), model.at(kept), node.id)

        dump = "CREATE TABLE dumped(v); INSERT INTO dumped VALUES(random());"
        assert leader.request("POST", "/db/load", dump, headers={"Content-Type": "text/plain"})[0] == 200
        sync(leader)
        assert_same(archive.restore("latest")[1], node_contents(leader), "after an SQL dump")
        archive.run("verify")


def test_extensions_are_needed_for_a_replay_and_must_be_the_same():
    first, second = (os.path.abspath(f"{EXTENSIONS}/ext{version}/sample.so") for version in (1, 2))
    with archiving_cluster(1, ["-extensions-path", first]) as (cluster, archive, model):
        node = cluster.leader()

        def insert_twice_21(expected):
            response = node.json("POST", "/db/execute?raft_index", ["INSERT INTO t(v) VALUES(twice(21))"])
            sync(node)
            return model.acknowledged(response, [insert(expected)], time.time())

        doubled = insert_twice_21(expected=42)
        archive.check(model, doubled, "-extensions-path", first)
        assert "-extensions-path" in archive.restore_error(doubled)
        assert "sample.so" in archive.restore_error(doubled, "-extensions-path", second)
        model.write(node, insert("a mistake"))
        model.rewound(rewind(node, doubled))  # the node passes its own extensions to the restore
        assert_same(node_contents(node), model.at(doubled), "after the restore in place")

        sync(node)
        node.stop()
        node.args = [*archive.flags, "-extensions-path", second]
        node.start().wait_ready()
        wait_for(lambda: node.rows("SELECT twice(1)") == [[3]], "the new extension")
        sync(node)
        tripled = insert_twice_21(expected=63)
        assert "extensions" in event_kinds(archive.timeline())
        archive.check(model, tripled, "-extensions-path", second)
        archive.check(model, doubled, "-extensions-path", first)


def test_another_engine_replays_only_with_unproven():
    if not os.path.exists(NEXT_ENGINE):
        raise Skip("rqlited_next is not built")
    with archiving_cluster(1) as (cluster, archive, model):
        node, newer = cluster.leader(), archive.changed(binary=NEXT_ENGINE)
        model.write(node, insert("x" * 500), insert("y" * 500))
        deleted = model.write(node, "DELETE FROM t WHERE id = 1")  # the other engine clears these bytes
        sync(node)
        (base,) = archive.timeline()["bases"]
        message = newer.restore_error(deleted)
        assert "-unproven" in message and str(base["index"]) in message, message
        report, found = newer.restore(deleted, "-unproven")
        assert not report["proven"] and report["reason"], report
        assert_same(found, model.at(deleted), "unproven")
        newer.check(model, base["index"])

        node.stop()
        node.binary = NEXT_ENGINE
        node.start().wait_ready()

        def has_a_base_after_the_upgrade():
            timeline = archive.timeline()
            restarts = [event["index"] for event in timeline["events"] if event["kind"] == "new_chain"]
            return restarts and timeline["bases"][-1]["index"] > restarts[-1]

        wait_for(has_a_base_after_the_upgrade, "the end of the upgrade", pause=0.1)
        (upgraded,) = write_segments(model, node, 1)
        newer.check(model, upgraded)
        archive.check(model, deleted)
        assert "-unproven" in archive.restore_error(upgraded)

        status, body = request_rewind(node, deleted)
        assert status == 409 and "unproven" in body["error"], (status, body)
        assert_same(node_contents(node), model.latest(), "after the refusal")
        assert not rewind(node, deleted, "&unproven")["restored"]["proven"]
        assert_same(node_contents(node), model.at(deleted), "after the unproven restore")


def test_indexes_stay_exact_when_the_leaders_clock_jumps_back():
    with archiving_cluster(1) as (cluster, archive, model):
        node = cluster.leader()
        indexes = write_segments(model, node, 2)
        node.stop()
        node.start(prefix=shifted_clock("-10m")).wait_ready()
        indexes += write_segments(model, node, 2, "in the past")
        assert node.rows("SELECT unixepoch()")[0][0] < time.time() - 500
        node.stop()
        indexes += write_segments(model, node.start().wait_ready(), 1, "corrected")
        for index in indexes:
            archive.check(model, index)
        assert "clock" in event_kinds(archive.timeline())
        listed = archive.run("list")
        assert "clock" in listed.stdout + listed.stderr, listed
        moment = archive.check(model, indexes[-1])["time"]
        assert "clock" in archive.run("restore", "-at", moment, "-o", archive.output_path()).stderr


if __name__ == "__main__":
    run_tests("history_replay", globals())

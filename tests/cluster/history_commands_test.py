#!/usr/bin/env python3
"""The commands of `rqlited history`. Most tests share one archive, whose cluster is gone."""

import atexit
import contextlib
import functools
import json
import os
import re
import signal
import subprocess
import tempfile
import time
import types
from pathlib import Path

from harness import BINARY, Cluster, Node, run_tests, wait_for
from history_harness import (
    TABLE,
    archiving_cluster,
    insert,
    rfc3339,
    seconds_of,
    shifted_clock,
    sync,
    wipe,
    write_segments,
)
from history_model import assert_same, file_contents, image_of, transaction_request
from secure_nodes import basic, user, write_users
from web_socket import Hrana

DELETE = ["DELETE FROM t WHERE id > ?", 2]


@functools.cache
def shared():
    """Rows 1 to 30, a DELETE in the middle of a segment, a transaction, a failed statement and more rows."""
    stack = contextlib.ExitStack()
    atexit.register(stack.close)
    cluster, archive, model = stack.enter_context(archiving_cluster(1, interval="500ms"))
    node = cluster.leader()
    rows = []
    for number in range(30):
        rows.append(model.write(node, insert(f"row {number}")))
        if number % 10 == 4:
            sync(node)
    deleted = model.write(node, ["UPDATE t SET v = :v WHERE id = 1", {"v": "x'00ff'x"}], DELETE)
    model.write(node, insert("two\nlines"), insert(None), insert(1.5), insert(2**63 - 1))
    sent, statements = time.time(), [["UPDATE t SET v = ? WHERE id = 2", "in a transaction"]]
    _, _, transaction = transaction_request(node, "begin", statements)
    committed = model.acknowledged(transaction_request(node, transaction, ["COMMIT"])[1], statements, sent)
    failed = node.json("POST", "/db/execute?raft_index", ["INSERT INTO t VALUES(1, 'duplicate')"])["raft_index"]
    last = model.write(node, insert("last"))
    sync(node)
    wipe(cluster)
    indexes = {"rows": rows, "deleted": deleted, "committed": committed, "failed": failed, "last": last}
    return types.SimpleNamespace(cluster=cluster, archive=archive, model=model, **indexes)


def test_list():
    it = shared()
    timeline = it.archive.timeline()
    (span,) = timeline["ranges"]
    assert span["from"] == timeline["bases"][0] and span["from"]["index"] < it.rows[0], timeline
    assert span["to"] == timeline["archived"] and span["to"]["index"] >= it.last, timeline
    own = [name for name in it.archive.files() if timeline["id"] in name]
    assert timeline["bytes"] == sum(len(it.archive.store.read(name)) for name in own), timeline
    text = it.archive.run("list").stdout
    assert timeline["id"] in text and span["to"]["time"] in text, text
    for point in span.values():  # what `list` prints must be valid as a POINT
        it.archive.check(it.model, point["index"])
        assert it.archive.restore(point["time"])[0]["index"] >= point["index"]


def test_log_has_every_write_request_with_its_parameters():
    it = shared()
    lines = it.archive.log("-from", it.rows[0])
    logged = {line["index"]: line for line in lines}
    assert len(logged) == len(lines) and sorted(logged) == list(logged)
    assert "duplicate" in logged.pop(it.failed)["statements"][0]["sql"]
    writes = [write for write in it.model.writes() if write.index >= it.rows[0]]
    assert list(logged) == [write.index for write in writes]
    for write in writes:
        line = logged[write.index]
        expected = [(sql, rest[0] if isinstance(rest[0], dict) else rest) for sql, *rest in write.statements]
        assert [(s["sql"], s["parameters"]) for s in line["statements"]] == expected, line
        assert write.sent - 0.002 <= seconds_of(line["time"]) <= write.acknowledged, (write, line)

    assert [line["index"] for line in it.archive.log("-from", it.rows[3], "-to", it.rows[5])] == it.rows[3:6]
    assert [line["index"] for line in it.archive.log("-match", "DELETE FROM t WHERE id [<>]")] == [it.deleted]
    assert it.archive.log("-from", "-1h", "-to", rfc3339(time.time() + 60)) == it.archive.log()
    text = it.archive.run("log", "-match", "^DELETE").stdout
    assert re.search(rf"^{it.deleted}  \S+Z  DELETE FROM t WHERE id > \?  -- .*2", text, re.M), text
    assert all(line[0].isdigit() for line in it.archive.run("log").stdout.splitlines())
    it.archive.error("log", "-match", "(", code=2)


def test_find_names_the_planted_delete():
    it = shared()

    def find(when, *flags):
        return json.loads(it.archive.run("find", "-json", "-when", when, *flags).stdout)

    missing = "SELECT NOT EXISTS (SELECT * FROM t WHERE v = 'row 5')"
    found = find(missing, "-from", it.rows[5])
    assert (found["index"], found["before"]) == (it.deleted, f"before:{it.deleted}"), found
    (request,) = found["requests"]
    assert request["statements"][1] == {"sql": DELETE[0], "parameters": DELETE[1:]}, request
    assert [result["rows_affected"] for result in request["results"]] == [1, 28], request
    assert_same(it.archive.restore(found["before"])[1], it.model.at(it.rows[-1]), "before the DELETE")
    text = it.archive.run("find", "-from", it.rows[5], "-when", missing).stdout
    assert DELETE[0] in text and f"before:{it.deleted}" in text, text

    for count in (1, 5, 6, 17):  # the first and last entries of segments, and one in the middle
        reached = find(f"SELECT count(*) >= {count} FROM t", "-from", "-1h", "-to", it.rows[-1])
        assert reached["index"] == it.rows[count - 1], (count, reached)
    assert find("SELECT 1 FROM t WHERE v = 'in a transaction'", "-from", "-1h")["index"] == it.committed

    assert it.archive.error("find", "-from", it.rows[5], "-to", f"before:{it.deleted}", "-when", missing)
    assert "already" in it.archive.error("find", "-from", it.last, "-when", missing)
    assert "no such table" in it.archive.run("find", "-from", it.rows[0], "-when", "SELECT * FROM typo", code=1).stderr
    assert it.archive.run("find", "-from", it.rows[0], "-when", "DELETE FROM t RETURNING 1", code=(1, 2)).stderr


def test_restore_writes_one_new_file():
    it = shared()
    path = it.archive.output_path()
    text = it.archive.run("restore", "-at", it.deleted, "-o", path).stdout
    assert re.fullmatch(rf"restored index {it.deleted} \(\S+Z\) of timeline \w{{16}} to {path}: proven\n", text), text
    assert [entry.name for entry in Path(path).parent.glob(Path(path).name + "*")] == [Path(path).name]
    assert "exists" in it.archive.error("restore", "-at", "latest", "-o", path)
    assert_same(file_contents(path), it.model.at(it.deleted), "the existing file")
    assert "nowhere" in it.archive.error("restore", "-at", "latest", "-o", path + ".nowhere/db.sqlite")


def test_misspelled_and_zoneless_points_show_the_valid_forms():
    it = shared()
    points = ["lastest", "yesterday", "15m", "-15", "-15x", "before:", "before:latest", "before:-1", "after:5"]
    points += ["8812x", "1e3", "0x10", "9" * 30, "2026-01-31", "0", "2026-02-30T12:00:00Z"]
    for point in points:
        message = it.archive.restore_error(point, code=2)
        assert "latest" in message and "before:" in message, (point, message)
    for point in ("2026-01-31T12:00:00", "2026-01-31 12:00:00"):
        assert "zone" in it.archive.restore_error(point, code=2), point
    for command, *flags in (["log", "-from"], ["log", "-to"], ["serve", "-at"], ["verify", "-from"]):
        assert "before:" in it.archive.error(command, *flags, "yesterday", code=2)
    for command, *flags in (["restore", "-at", "latest"], ["restore", "-o", "x"], ["find"], ["forget"], ["lsit"]):
        assert it.archive.error(command, *flags, code=2)


def test_points_out_of_range_name_the_nearest():
    it = shared()
    (span,) = it.archive.timeline()["ranges"]
    first, last = span["from"]["index"], span["to"]["index"]
    for point in (1, first - 1, f"before:{first}", "-1h", "2001-01-01T00:00:00Z"):
        assert re.search(rf"\b{first}\b", it.archive.restore_error(point)), point
    for point in (last + 1, f"before:{last + 2}", 2**63, rfc3339(time.time())):
        assert re.search(rf"\b{last}\b", it.archive.restore_error(point)), point
    assert "latest" in it.archive.restore_error(rfc3339(time.time()))
    moment = it.archive.check(it.model, it.deleted)["time"]
    assert it.archive.restore(moment.replace("T", " "))[0]["index"] >= it.deleted


def test_serve_refuses_writes_on_every_route():
    it = shared()
    write, image = "DELETE FROM t", image_of(TABLE)
    statement = {"stmt": {"sql": write}}
    pipeline, batch = {"requests": [{"type": "execute", **statement}]}, {"batch": {"steps": [statement]}}
    attempts = [
        *(("/db/execute" + query, [write]) for query in ("", "?transaction", "?queue&wait", "?queue", "?tx=immediate")),
        *(("/db/request" + query, [write, "COMMIT"]) for query in ("", "?tx=begin", "?tx=concurrent")),
        *(("/db/request", [sql]) for sql in ("VACUUM", "PRAGMA user_version=7", "PRAGMA foreign_keys=ON")),
        *(("/db/session", [sql]) for sql in (write, f"BEGIN; {write}; COMMIT", "PRAGMA query_only=0; " + write)),
        ("/db/load", write + ";"),
        ("/db/load", image),
        ("/boot", image),
        ("/v1/execute", statement),
        ("/v1/batch", batch),
        ("/v2/pipeline", pipeline),
        ("/v3/pipeline", pipeline),
        ("/v3/cursor", batch),
    ]
    files = it.archive.files()
    with tempfile.TemporaryDirectory() as scratch, it.archive.serve(it.rows[-1], "-tmp-dir", scratch) as past:
        for level in ("none", "weak", "linearizable", "strong"):
            assert past.rows("SELECT count(*) FROM t", level) == [[30]], level
        accepted = {}
        for target, body in attempts:
            headers = {} if isinstance(body, (list, dict)) else {"Content-Type": "application/octet-stream"}
            response = past.request("POST", target, body, headers=headers)
            if "read-only" not in response[1]:
                accepted[target, str(body)[:40]] = response
        assert not accepted, accepted
        with Hrana(past.host, past.http) as client:
            client.hello()
            client.request("open_stream", stream_id=1)
            assert "read-only" in client.request("execute", stream_id=1, **statement)["error"]["message"]
            assert client.request("execute", stream_id=1, stmt={"sql": "SELECT 1"})["type"] == "response_ok"
        assert "error" in past.json("POST", "/db/query?level=strong", [write + " RETURNING 1"])["results"][0]
        assert past.request("POST", "/db/history/restore?at=latest")[0] >= 400
        assert past.json("POST", "/db/session", ["BEGIN; SELECT count(*) FROM t; COMMIT"])["transaction"] == "none"

        backup = it.archive.output_path()
        subprocess.run(["curl", "-fsS", "--noproxy", "*", f"{past.http_addr}/db/backup", "-o", backup], check=True)
        assert_same(file_contents(backup), it.model.at(it.rows[-1]), "the served database")
        assert os.listdir(scratch)
        assert past.stop(signal.SIGINT) == 0
        assert os.listdir(scratch) == []
    assert it.archive.files() == files


def test_serve_with_users_and_with_a_bad_point():
    it = shared()
    auth = write_users(os.path.join(it.cluster.base, "users.json"), [user("reader", "query"), user("*", "ready")])
    with tempfile.TemporaryDirectory() as scratch:
        with it.archive.serve("latest", "-auth", auth, "-tmp-dir", scratch) as past:
            assert past.request("POST", "/db/query", ["SELECT 1"])[0] == 401
            status, body = past.request("POST", "/db/query", ["SELECT v FROM t"], headers=basic("reader", "pw-reader"))
            assert status == 200 and "last" in body, (status, body)
            assert it.archive.error("serve", "-at", "latest", "-http-addr", past.http_addr, "-tmp-dir", scratch)
        assert it.archive.error("serve", "-at", it.last + 1000, "-http-addr", past.http_addr, "-tmp-dir", scratch)
        assert os.listdir(scratch) == []


def test_invalid_configurations_are_errors_for_commands_and_nodes():
    it = shared()
    for word, keys in [
        ("kep", {"kep": "30d"}),
        ("bukket", {"sub": it.archive.store.sub | {"bukket": "b"}}),
        ("keep", {"keep": "30"}),
        ("keep", {"keep": 30}),
        ("interval", {"interval": "1ms"}),
        ("interval", {"interval": "2h"}),
        ("type", {"type": "ftp"}),
        ("no.key", {"key_file": os.path.join(it.cluster.base, "no.key")}),
    ]:
        bad = it.archive.changed(**keys)
        assert word in bad.run("list", code=1).stderr, keys
        node = Node(it.cluster.base, os.path.basename(bad.config) + ".node", bad.flags)
        it.cluster.nodes.append(node)
        assert node.start().process.wait(30) == 1 and word in node.log(), (keys, node.log())
    assert "history" in subprocess.run([BINARY, "-h"], capture_output=True, text=True).stderr


def test_a_data_directory_may_still_be_named_history():
    with Cluster(0) as cluster:
        node = Node(cluster.base, "history")
        cluster.nodes.append(node)
        node.start().wait_ready().execute(TABLE, insert("kept"))
        node.stop()
        settings = {
            "RQLITED_NODE_ID": node.id,
            "RQLITED_HTTP_ADDR": node.http_addr,
            "RQLITED_RAFT_ADDR": node.raft_addr,
        }
        with open(node.log_path, "ab") as log:
            command, environment = [BINARY, "history"], os.environ | settings
            node.process = subprocess.Popen(command, cwd=cluster.base, env=environment, stdout=log, stderr=log)
        assert node.wait_ready().rows("SELECT v FROM t") == [["kept"]]


def test_verify_finds_a_base_that_the_log_does_not_lead_to():
    """A single node has no majority to contradict it, so a value that rots on its disk reaches the next base."""
    with archiving_cluster(1) as (cluster, archive, model):
        node = cluster.leader()
        model.write(node, "CREATE TABLE idle(v)", "INSERT INTO idle VALUES('correct value')")
        sync(node)
        archive.run("verify")
        node.stop()
        file = Path(node.dir, "db.sqlite")
        assert file.read_bytes().count(b"correct value") == 1
        file.write_bytes(file.read_bytes().replace(b"correct value", b"corrupt value"))
        node.args = archive.changed(keep="7d").flags  # makes a base due
        node.start().wait_ready()
        write_segments(model, node, 1)
        wait_for(lambda: len(archive.bases()) > 1, "the second base")
        done = archive.run("verify", code=1)
        assert str(archive.timeline()["bases"][1]["index"]) in done.stdout + done.stderr, done


def test_forget_deletes_only_one_timeline_that_is_not_in_use():
    with archiving_cluster(1, kind="file", start=False) as (cluster, archive, model):
        node = cluster.nodes[0]
        node.start(prefix=shifted_clock("-2h")).wait_ready().execute(TABLE)
        old = sync(node)["timeline"]
        wipe(cluster)
        assert "hour" in archive.error("forget", "-timeline", old)  # the store's clock says that it is new
        for name in archive.files():
            os.utime(archive.store.path / name, (time.time() - 7200,) * 2)
        model.write(node.start().wait_ready(), TABLE, insert("new"))
        new = sync(node)["timeline"]
        files = archive.files()
        assert "hour" in archive.error("forget", "-timeline", new)
        for timeline in ("1" * 16, old[:8], "", ".", f"{old}/.."):
            assert archive.run("forget", "-timeline", timeline, code=(1, 2)).stderr
        assert archive.files() == files, files

        archive.run("forget", "-timeline", old)
        assert archive.files() == [name for name in files if old not in name]
        archive.check_latest(model)


if __name__ == "__main__":
    run_tests("history_commands", globals())

#!/usr/bin/env python3
"""What /metrics, /status, OTLP, `rqlited doctor` and `rqlited recover` report about named databases.

usage: databases_ops_test.py [name...]
"""

import hashlib
import json
import os
import re
import shutil
import struct
import subprocess
import unittest.mock
from pathlib import Path

from databases_harness import PATIENCE, Scoped, copies, create, drop, manage, rows, wait_settled
from doctor_test import doctor
from doors_test import crc32c
from harness import BINARY, SHORT_TIMEOUTS, Cluster, free_port, run_tests, wait_for
from history_harness import Archive
from history_stores import Directory
from ops_test import metrics
from telemetry_test import Collector, fields, first

TOP = Path(__file__).parents[2]
TABLE = "CREATE TABLE t(v)"
QUOTA = 1 << 20


def recover(directory, *flags):
    done = subprocess.run(
        [BINARY, "recover", *flags, directory], capture_output=True, text=True, timeout=60, check=False
    )
    return done.returncode, done.stdout + done.stderr


def wait_finding(node, pattern):
    """Returns doctor's exit code."""
    last = []

    def found():
        last[:] = doctor(node)
        return re.search(pattern, last[1])

    try:
        wait_for(found, pattern, PATIENCE, 0.3)
    except AssertionError as error:
        raise AssertionError(f"{error}\n{last[1]}") from None
    return last[0]


def wait_sample(node, name, database, value):
    family = "rqlite_database_" + name
    wait_for(lambda: metrics(node).get(family, database=database) == value, f"{family} = {value}", PATIENCE, 0.1)


def otlp_points(collector):
    """{(name, database): value} of the next export."""
    points = {}
    for number, metric in fields(first(collector.received.get(timeout=PATIENCE)[2], 1, 2)):
        if number != 2 or not first(metric, 1).startswith(b"rqlite.database."):
            continue
        for point in (value for n, value in fields(first(metric, 5) or first(metric, 7)) if n == 1):
            assert first(point, 7, 1) == b"database"
            points[first(metric, 1).decode(), first(point, 7, 2, 1).decode()] = struct.unpack("<q", first(point, 6))[0]
    return points


def test_series_are_labelled_and_those_of_main_stay_as_they_are():
    port = free_port()
    collector = Collector(port)
    with Cluster(1) as cluster, unittest.mock.patch.dict(os.environ, OTEL_EXPORTER_OTLP_PROTOCOL="http/protobuf"):
        node, base = cluster.nodes[0], Path(cluster.base)
        backups = base / "backups"
        backups.mkdir()
        backup = {"type": "file", "interval": "200ms", "sub": {"dir": str(backups), "name": "db.gz"}}
        (base / "backup.json").write_text(json.dumps(backup))
        archive = Archive(Directory(base / "history"), cluster.base)
        node.args = ["-otlp-endpoint", f"127.0.0.1:{port}", "-otlp-insecure", "-otlp-interval", "200ms", *archive.flags]
        node.args += ["-auto-backup", str(base / "backup.json"), "-cdc-config", f"file:{base}/changes.json"]
        node.args += ["-history-verify-int", "1h"]
        cluster.start()
        node.execute(TABLE)
        # Until then, there is a finding, whose series disappears.
        wait_for(lambda: metrics(node).get("rqlite_history_verify_last_success_time"), "the first test restore")
        before = metrics(node)
        assert not any("rqlite_database" in name for name in before.types)
        assert not {"database", "databases"} & set(node.status())

        shop, _ = create(node, "shop", TABLE, max_bytes=QUOTA), create(node, "blog", TABLE)
        start = metrics(node)
        for _ in range(3):
            shop.execute("INSERT INTO t VALUES(zeroblob(100000))")
        assert shop.request("POST", "/db/execute", "not JSON")[0] == 400
        page = metrics(node)

        def growth(name, database="shop"):
            family = "rqlite_database_" + name
            return page.get(family, database=database) - start.get(family, database=database)

        assert (
            growth("requests_total") == growth("request_seconds_count") == 4 and growth("requests_total", "blog") == 0
        )
        assert growth("client_errors_total") == 1 and growth("server_errors_total") == 0
        assert growth("applied_index") >= 3 and growth("writes_total") >= 3 and growth("bytes") > 290000
        assert page.get("rqlite_database_max_bytes", database="shop") == QUOTA
        assert page.get("rqlite_database_max_bytes", database="blog") is None
        assert page.get("rqlite_database_bytes", database="main") == page.get("rqlite_db_bytes")
        assert page.get("rqlite_database_state", database="shop", state="ready") == 1
        assert page.get("rqlite_databases") == page.get("rqlite_databases_open") == 2
        assert sum(("database", "shop") in labels for _, labels in page.samples) <= 40

        # A sum over a series that existed before must not begin to include other databases.
        labelled = {name for name, labels in page.samples if "database" in dict(labels)}
        assert all(name.startswith(("rqlite_database_", "rqlite_finding")) for name in labelled)
        assert set(before.samples) <= set(page.samples)
        assert page.get("rqlite_vars_http_executions_total") == before.get("rqlite_vars_http_executions_total")

        wait_for(lambda: metrics(node).get("rqlite_database_live_voters", database="shop") == 1, "the live voters")
        served = {name for name in metrics(node).types if name.startswith("rqlite_database")}
        manual = (TOP / "docs/reference/metrics.md").read_text(encoding="utf-8")
        assert served == set(re.findall(r"^\| `(rqlite_database\w+)`", manual, re.MULTILINE))
        assert served > set(re.findall(r"rqlite_database\w+", (TOP / "examples/monitoring/alerts.yml").read_text()))

        own = metrics(shop)
        assert all(labels[0] == ("database", "shop") for _, labels in own.samples)
        assert own.get("rqlite_db_bytes", database="shop") == page.get("rqlite_database_bytes", database="shop")
        assert own.get("rqlite_raft_is_leader", database="shop") == 1
        assert not [name for name in own.types if re.match("process_|rqlite_(memory|spill|database|tls)", name)]

        summary = node.status("databases")
        assert summary["count"] == 2 and sorted(summary["by_name"]) == ["blog", "main", "shop"]
        assert summary["by_name"]["shop"]["bytes"] == shop.status("database.bytes") > 290000

        def current_export():  # the collector also has earlier ones
            got = otlp_points(collector)
            has_error = got.get(("rqlite.database.client_errors", "shop"))
            return has_error and got["rqlite.database.bytes", "shop"] > 290000 and got

        points = wait_for(current_export, "an export", PATIENCE)
        assert points["rqlite.database.client_errors", "shop"] == 1 and points["rqlite.database.state", "blog"] == 1

        wait_for(lambda: metrics(node).get("rqlite_database_backup_last_success_time", database="shop"), "a backup")
        for name in ("shop", "blog"):
            wait_for(
                lambda name=name: metrics(node).get("rqlite_database_history_verify_last_success_time", database=name),
                "a test restore",
                PATIENCE,
            )
        assert "[ ok ] databases: 2 of 2 databases" in doctor(node)[1]
        (backups / "databases").rename(base / "saved")
        (backups / "databases").write_text("not a directory")
        manage(node, "PATCH", "blog", {"max_bytes": QUOTA})
        wait_finding(node, r"\[BAD!] databases: the leader n1 cannot save the list of databases: .*\n.*-auto-backup")
        for directory in (backups, base / "history"):
            directory.rename(f"{directory}.away")
            directory.write_text("not a directory")
        shop.execute("INSERT INTO t VALUES(zeroblob(650000))")
        wait_sample(node, "backup_failing", "shop", 1)
        wait_sample(node, "history_failing", "shop", 1)
        code, output = doctor(node)
        assert code == 1 and "[BAD!] database shop: the automatic backup fails on the leader n1: " in output, output
        assert "[BAD!] database shop: archiving fails on the leader n1: " in output, output
        assert re.search(r"\[warn] database shop: it uses .* of its quota.*\n.*PATCH /databases/shop", output), output

        for name in ("shop", "blog"):
            drop(node, name)
        assert not any("rqlite_database" in name for name in metrics(node).types) and "databases" not in node.status()
        assert "of dropped or replaced databases (2)" in doctor(node)[1]
    collector.stop()


def test_doctor_on_a_running_cluster():
    with Cluster(3, args=[*SHORT_TIMEOUTS, "-databases-open-max", "3"]) as cluster:
        one, two, three = cluster.start().nodes
        for name, nodes in (("pair", ["n2", "n3"]), ("solo", ["n3"]), ("trio", ["n1", "n2", "n3"])):
            create(one, name, nodes=nodes)
        wait_settled(cluster, nodes=[three, one, two])  # asks `three`, whose view may be a second behind
        code, output = doctor(three)
        assert code == 0 and "[ ok ] databases: 3 of 3 databases besides main are ready" in output, output
        assert "[warn] databases: this node has 3 of at most 3 databases" in output, output
        wait_sample(one, "has_leader", "solo", 1)
        assert metrics(one).get("rqlite_database_applied_index", database="solo") is None

        create(one, "mover", nodes=["n1"])
        manage(one, "PATCH", "trio", {"nodes": ["n1", "n2"]})
        mover = wait_settled(cluster)["mover"]
        Path(three.dir, "databases", mover["id"]).write_text("in the way of the new copy")
        manage(one, "PATCH", "mover", {"nodes": ["n3"]})
        wait_finding(three, r"(?s)database mover: this node's copy has failed.*mover: it is moving from n1 to n3")
        three.kill()
        wait_sample(one, "has_leader", "solo", 0)
        wait_sample(two, "has_leader", "pair", 0)
        assert (
            wait_finding(one, r"database pair: no quorum: 1 of 2 voters.*\n.*repair n3; .*/databases/pair/recover") == 1
        )
        wait_finding(one, r"database mover: its move from n1 to n3 may be stuck, because these nodes are down: n3")

        manage(one, "POST", "solo/recover", expect=(200, 409))
        wait_finding(one, r"\[BAD!] database solo: it is lost.*\n.*DELETE /databases/solo")
        assert metrics(one).get("rqlite_database_state", database="solo", state="lost") == 1
        one.stop()
        assert "[BAD!] database solo: it is lost" in doctor(one)[1]


def fingerprint(directory):
    files = (path for path in Path(directory).rglob("*") if path.is_file())
    return {path: (path.stat().st_mtime_ns, hashlib.sha256(path.read_bytes()).digest()) for path in files}


def blame(directory, index):
    """Leaves the note of three starts that crashed in this entry."""
    note = struct.pack("<QI", index, 3)
    (directory / "apply.attempt").write_bytes(note + struct.pack("<I", crc32c(note)))


def test_doctor_and_recover_on_a_stopped_node():
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        names = ("fine", "stuck", "torn", "overwritten", "absent")
        for name in names:
            create(node, name, TABLE, "INSERT INTO t VALUES(1)")
        index, found = Scoped(node, "stuck").applied(), copies(node)
        for flags in (["-database", "stuck", "-skip", "99"], []):
            assert "in use by another process" in recover(node.dir, *flags)[1]
        assert recover(found["stuck"], "-skip", "99")[0] == 1 and not list(found["stuck"].glob("raft/skip*"))
        assert node.stop() == 0
        code, output = doctor(node)
        assert code == 0 and "the files of 5 of 5 databases besides main have no findings" in output, output

        blame(found["stuck"], index + 1)
        with min(found["torn"].glob("raft/wal-*")).open("r+b") as log:
            log.write(b"garbage!")
        (found["overwritten"] / "db.sqlite").write_text("something else entirely")
        stray = found["absent"].rename(found["absent"].with_name("00000000000000a1"))
        before = fingerprint(node.dir)
        code, output = doctor(node)
        assert code == 1 and fingerprint(node.dir) == before, output
        for expected in (
            rf"\[BAD!] database stuck: .* index {index + 1}\n.*recover -database stuck -skip {index + 1} {node.dir}\n",
            rf"\[BAD!] database torn: .*segment header.*\n.*move {found['torn']} out",
            r"\[BAD!] database overwritten: .*db.sqlite is not a SQLite database",
            r"\[warn] database absent: this node should have a copy, but has none",
            rf"\[warn] databases: the catalog does not list the database in {stray} \(absent\)",
            "the files of 1 of 5 databases",
        ):
            assert re.search(expected, output), (expected, output)

        code, output = recover(node.dir)
        lines = dict(re.findall(r"^copy of +(\w+), ID \w{16}, (.*)", output, re.MULTILINE))
        assert code == 0 and sorted(lines) == sorted(names), output
        assert lines["stuck"].endswith(f"applied index {index}; stuck at index {index + 1}"), output
        assert lines["torn"].startswith("ready: unusable: ") and lines["absent"].startswith("not in the catalog"), (
            output
        )

        peers = Path(cluster.base, "peers.json")
        peers.write_text(json.dumps([{"id": node.id, "address": node.raft_addr}]))
        before = fingerprint(found["fine"])
        for directory, flags in ((found["fine"], []), (node.dir, ["-database", "fine"])):
            code, output = recover(directory, "-peers", peers, *flags)
            assert code == 1 and "POST /databases/NAME/recover" in output, output
        assert fingerprint(found["fine"]) == before and not Path(node.dir, "raft/peers.info").exists()
        assert "no copy of database nosuch" in recover(node.dir, "-database", "nosuch")[1]

        (found["fine"] / "quarantine").write_text("a test")
        assert "[warn] database fine: this node's copy is quarantined: a test" in doctor(node)[1]
        assert recover(node.dir, "-database", found["fine"].name, "-trust", "n1")[0] == 0
        assert not (found["fine"] / "quarantine").exists()
        assert "only the database main" in recover(node.dir, "-trust", "n1")[1]
        code, output = recover(node.dir, "-database", "stuck", "-skip", str(index + 1))
        assert code == 0 and f"requested for the entry at index {index + 1}" in output, output
        assert (found["stuck"] / "raft/skip.json").exists() and not Path(node.dir, "raft/skip.json").exists()

        shutil.copytree(stray, found["absent"])
        node.start()
        assert rows(node, "fine", "SELECT v FROM t") == rows(node, "stuck", "SELECT v FROM t") == [[1]]
        wait_sample(node, "failed", "torn", 1)
        assert metrics(node).get("rqlite_database_failed", database="fine") == 0
        code, output = doctor(node)
        assert code == 1 and re.search(r"\[BAD!] database torn: this node's copy has failed: .*segment", output), output
        assert "the catalog does not list the database in databases/00000000000000a1" in output, output


if __name__ == "__main__":
    run_tests("databases_ops", globals())

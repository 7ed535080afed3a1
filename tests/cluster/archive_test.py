#!/usr/bin/env python3
"""Automatic backups and restores of real nodes: to S3, Google Cloud Storage and directories, and what happens when one
of them fails."""

import contextlib
import gzip
import hashlib
import json
import os
import signal
import sqlite3
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import Cluster, assert_equal_databases, basic, run_tests, wait_for  # noqa: E402
from object_stores import S3, GoogleStorage  # noqa: E402

# Nothing of the machine's own: no keys, and nobody is asked for any.
for name in [name for name in os.environ if name.startswith(("AWS_", "GOOGLE_"))]:
    del os.environ[name]
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

TABLE = "CREATE TABLE t(id INTEGER PRIMARY KEY, v)"


def config(base, name, **keys):
    path = os.path.join(base, name + ".json")
    with open(path, "w", encoding="utf-8") as file:
        json.dump(keys, file)
    return path


def backup(base, store, path="db.gz", interval="100ms", **keys):
    """Arguments of a node that saves itself to S3."""
    keys = dict(dict(version=1, type="s3", interval=interval, sub=store.sub(path=path)), **keys)
    return ["-auto-backup", config(base, "backup", **keys)]


def restore(base, kind, sub, **keys):
    return ["-auto-restore", config(base, "restore", version=1, type=kind, sub=sub, **keys)]


def uploads(node):
    return node.json("GET", "/debug/vars?key=uploader")["uploader"]


def wait_uploads(node, count, key="num_uploads_ok"):
    wait_for(lambda: uploads(node)[key] >= count, "%s of %d: %s" % (key, count, node.status("auto_backups")))


def rows_in(image, sql="SELECT count(*), sum(v) FROM t"):
    with tempfile.NamedTemporaryFile(suffix=".sqlite") as file:
        file.write(image)
        file.flush()
        with contextlib.closing(sqlite3.connect(file.name)) as db:
            assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
            return db.execute(sql).fetchall()


def saved(store, name="db.gz", sql="SELECT count(*), sum(v) FROM t"):
    """Rows of the backup that lies in a store; None: there is none, or it is older than the table."""
    found = store.objects.get("backups/" + name)
    if found is None:
        return None
    with contextlib.suppress(sqlite3.OperationalError):
        return rows_in(gzip.decompress(found.content) if name.endswith(".gz") else found.content, sql)
    return None


@contextlib.contextmanager
def running(store):
    try:
        yield store
    finally:
        store.stop()


def test_unchanged_data_is_not_uploaded_again():
    with running(S3()) as s3, Cluster(1) as c:
        node = c.nodes[0]
        node.args = backup(c.base, s3, path="dir/db.gz")
        node.start().wait_ready().execute(TABLE, "INSERT INTO t(v) VALUES(1)")
        wait_for(lambda: saved(s3, "dir/db.gz") == [(1, 1)], "a backup")
        image = gzip.decompress(s3.objects["backups/dir/db.gz"].content)
        labels = s3.metadata("dir/db.gz")
        assert labels["x-rqlite-auto-backup-sha256"] == hashlib.sha256(image).hexdigest(), labels
        written = labels["x-rqlite-auto-backup-id"]
        wait_for(lambda: node.status("auto_backups")["last_index"] == written, "the status of that backup")
        wait_uploads(node, uploads(node)["num_uploads_skipped"] + 2, "num_uploads_skipped")
        status = node.status("auto_backups")
        assert status["upload_destination"] == s3.url + "/backups/dir/db.gz", status
        assert status["upload_interval"] == "100ms" and status["error"] == "", status
        assert status["last_index"] == labels["x-rqlite-auto-backup-id"], (status, labels)
        assert min(status["last_success_time"], status["last_upload_time"]) > "2020", status
        node.wait_log("completed auto upload of ")
        before = [request for request in s3.requests if request.startswith("PUT")]
        node.stop()
        node.start().wait_ready()
        wait_uploads(node, 2, "num_uploads_skipped")
        assert uploads(node)["num_uploads_skipped_id"] >= 1, uploads(node)
        assert [request for request in s3.requests if request.startswith("PUT")] == before
        node.execute("INSERT INTO t(v) VALUES(2)")
        wait_for(lambda: saved(s3, "dir/db.gz") == [(2, 3)], "another backup")


def test_old_backups_go_and_another_leader_uploads_nothing_again():
    with running(S3()) as s3, Cluster(3) as c:
        foreign = ["dir/20200101000000_other.gz", "dir/2020_db.gz", "dir/db.gz", "dir/notes"]
        foreign.append("dir/20200102000000_db.gz")  # the newest without a cluster label
        with contextlib.closing(sqlite3.connect(":memory:")) as db:
            db.execute(TABLE)
            for name in foreign:
                s3.keep("backups/" + name, gzip.compress(db.serialize()), {})
            s3.keep("backups/dir/20200101000000_db.gz", gzip.compress(db.serialize()), {})
        for node in c.nodes:
            node.args = backup(c.base, s3, path="dir/db.gz", timestamp=True, keep=2)
        c.start()
        leader = c.leader()
        leader.execute(TABLE)

        def ours():
            return [name for name in s3.names() if name not in foreign]

        for count in (1, 2, 3):
            leader.execute("INSERT INTO t(v) VALUES(1)")
            wait_for(lambda wanted=count: saved(s3, ours()[-1]) == [(wanted, wanted)], "backup %d" % count)
        wait_for(lambda: len(ours()) <= 2 and "dir/20200101000000_db.gz" not in ours(), "old backups to go")
        assert set(foreign) < set(s3.names()), s3.names()
        skipped = uploads(leader)["num_uploads_skipped"]
        wait_uploads(leader, skipped + 1, "num_uploads_skipped")
        puts = sum(request.startswith("PUT") and "/.probe-" not in request for request in s3.requests)
        leader.request("POST", "/leader?wait")
        other = wait_for(
            lambda: next((n for n in c.nodes if n is not leader and n.state() == "Leader"), None), "a leader"
        )
        wait_uploads(other, 1, "num_uploads_skipped")
        assert uploads(other)["num_uploads_skipped_id"] >= 1, uploads(other)
        assert sum(request.startswith("PUT") and "/.probe-" not in request for request in s3.requests) == puts


def test_a_new_cluster_begins_with_the_newest_backup():
    with running(S3()) as s3, Cluster(1) as old, Cluster(3) as new:
        old.nodes[0].args = backup(old.base, s3, timestamp=True)
        old.start()
        old.nodes[0].execute(TABLE, "INSERT INTO t(v) VALUES(1)")
        wait_for(lambda: s3.names() and saved(s3, s3.names()[-1]) == [(1, 1)], "a backup")
        old.nodes[0].stop()
        # All three found the cluster; clients write at once, and nothing of theirs is lost to the backup.
        arguments = restore(new.base, "s3", s3.sub(path="db.gz"), restore="latest")
        addresses = [node.raft_addr for node in new.nodes]
        for node in new.nodes:
            node.start(join=addresses, extra=arguments + ["-bootstrap-expect", "3"])
        early = ("CREATE TABLE early(v)", "INSERT INTO early VALUES(1)")
        wait_for(lambda: new.nodes[0].execute(*early), "the first write")
        assert new.nodes[0].rows("SELECT t.v, early.v FROM t, early") == [[1, 1]]
        assert_equal_databases(new)
        counts = [node.json("GET", "/debug/vars?key=store")["store"] for node in new.nodes]
        assert sum(count["num_auto_restores"] for count in counts) == 1, counts
        # Where there are data nothing is fetched.
        node = new.followers()[0]
        asked = len(s3.requests)
        node.stop()
        node.start(join=addresses, extra=arguments + ["-bootstrap-expect", "3"]).wait_ready()
        assert "auto-restore requested, but data already exists in " + node.dir + ", skipping" in node.log()
        assert len(s3.requests) == asked


def test_a_cluster_that_began_anew_replaces_no_backup():
    with running(S3()) as s3, Cluster(2) as c:
        first, second = c.nodes
        first.start(extra=backup(c.base, s3)).wait_ready().execute(TABLE, "INSERT INTO t(v) VALUES(7)")
        wait_for(lambda: saved(s3) == [(1, 7)], "a backup")
        first.stop()
        second.start(extra=backup(c.base, s3)).wait_ready()
        second.execute(TABLE)
        wait_for(lambda: saved(s3) == [(0, None)], "a backup of the new cluster")
        (old,) = [name for name in s3.names() if name != "db.gz"]
        assert saved(s3, old) == [(1, 7)] and old.endswith("_db.gz"), s3.names()
        second.execute("INSERT INTO t(v) VALUES(8)")
        wait_for(lambda: saved(s3) == [(1, 8)], "another backup")
        assert len(s3.names()) == 2, s3.names()


def test_google_cloud_storage():
    with tempfile.TemporaryDirectory() as folder, Cluster(2) as c:
        with running(GoogleStorage(folder)) as store:
            first, second = c.nodes
            sub = store.sub(name="db.sqlite")
            first.args = ["-auto-backup", config(c.base, "b", type="gcs", interval="100ms", no_compress=True, sub=sub)]
            first.start().wait_ready().execute(TABLE, "INSERT INTO t(v) VALUES(5)")
            wait_for(lambda: saved(store, "db.sqlite") == [(1, 5)], "a backup")
            assert len(store.tokens) in (1, 2)  # the search for an earlier cluster has its own client
            assert "rqlite-auto-backup-id" in store.metadata("db.sqlite")
            assert first.status("auto_backups")["upload_destination"] == "gs://backups/db.sqlite"
            second.start(extra=restore(c.base, "gcs", sub)).wait_ready()
            assert second.rows("SELECT v FROM t") == [[5]]


@basic
def test_directories():
    with tempfile.TemporaryDirectory() as folder, Cluster(2) as c:
        first, second = c.nodes
        sub = {"dir": folder + "/new", "name": "db.gz"}
        first.args = ["-auto-backup", config(c.base, "b", type="file", interval="100ms", vacuum=True, sub=sub)]
        first.start().wait_ready().execute(TABLE, "INSERT INTO t(v) VALUES(5)")
        wait_uploads(first, 1)
        wait_uploads(first, 1, "num_uploads_skipped")
        with open(folder + "/new/db.gz", "rb") as file:
            assert rows_in(gzip.decompress(file.read())) == [(1, 5)]
        with open(folder + "/new/METADATA.json", encoding="utf-8") as file:
            labels = json.load(file)
        assert labels["name"] == folder + "/new/db.gz" and int(labels["id"]) > 0 and labels["timestamp"] > 1e12, labels
        assert os.stat(folder + "/new/db.gz").st_mode & 0o777 == 0o600
        second.start(extra=restore(c.base, "file", sub)).wait_ready()
        assert second.rows("SELECT v FROM t") == [[5]]


def test_a_part_that_is_cut_off_is_sent_again():
    with running(S3()) as s3, Cluster(1) as c:
        node = c.nodes[0].start().wait_ready()
        node.execute(
            TABLE,
            "INSERT INTO t(v) SELECT randomblob(1000000) FROM (VALUES(1),(2),(3),(4)), (VALUES(1),(2),(3),(4),(5))",
        )
        node.stop()
        s3.cut_parts = 3
        node.start(extra=backup(c.base, s3, no_compress=True)).wait_ready()
        wait_uploads(node, 1)
        assert s3.cut_parts == 0 and not s3.uploads, (s3.cut_parts, s3.uploads.keys())
        assert rows_in(s3.objects["backups/db.gz"].content, "SELECT count(*) FROM t") == [(20,)]


def test_failures_say_why_and_pass():
    with running(S3()) as s3, Cluster(1) as c:
        node = c.nodes[0]
        s3.clock_ahead = 3600
        node.start(extra=backup(c.base, s3)).wait_ready().execute(TABLE)

        def error_has(text):
            return wait_for(lambda: text in node.status("auto_backups")["error"], text)

        error_has("RequestTimeTooSkewed: The difference between the request time and the current time is too large.")
        s3.clock_ahead, s3.secret = 0, "another"
        error_has("SignatureDoesNotMatch: ")
        s3.secret, s3.key_id = S3.secret, "another"
        error_has("InvalidAccessKeyId: ")
        s3.key_id, s3.buckets = S3.key_id, set()
        error_has("NoSuchBucket: ")
        assert uploads(node)["num_uploads_fail"] >= 4 and uploads(node)["last_success_time"] == 0
        node.wait_log("failed to upload to " + s3.url + "/backups/db.gz: RequestTimeTooSkewed")
        s3.buckets = {"backups"}
        wait_uploads(node, 1)
        assert node.status("auto_backups")["error"] == ""
        # A store that doesn't answer holds up neither clients nor the stop.
        s3.held.clear()
        asked = len(s3.requests)
        node.execute("INSERT INTO t(v) VALUES(1)")
        wait_for(lambda: len(s3.requests) > asked, "a request")
        node.execute("INSERT INTO t(v) VALUES(2)", timeout=5)
        assert node.stop(seconds=5) == 0


def exits(node, arguments):
    node.start(extra=arguments)
    code = node.process.wait(30)
    return code, node.log().strip().splitlines()[-1]


def test_damaged_files_are_refused():
    with running(S3()) as s3, Cluster(2) as c:
        first, second = c.nodes
        first.start(extra=backup(c.base, s3)).wait_ready()
        first.execute(TABLE, "INSERT INTO t(v) VALUES(1)")
        wait_for(lambda: saved(s3) == [(1, 1)], "a backup")
        first.stop()
        whole = s3.objects["backups/db.gz"]
        image = bytearray(gzip.decompress(whole.content))
        image[-1] ^= 1  # SQLite would not notice
        damages = [
            (gzip.compress(bytes(image)), "is damaged: its SHA-256 is "),
            (whole.content[:-100], "gzip"),
            (b"no database" * 100, "invalid SQLite data"),
        ]
        for content, text in damages:
            labels = whole.headers if text.startswith("is damaged") else {}
            s3.keep("backups/db.gz", content, labels)
            code, last = exits(second, restore(c.base, "s3", s3.sub(path="db.gz")))
            assert code == 1 and "failed to download auto-restore file: " in last and text in last, (code, last)
        arguments = restore(c.base, "s3", s3.sub(path="db.gz"), continue_on_failure=True)
        second.start(extra=arguments).wait_ready().execute(TABLE)
        assert ", continuing with node startup anyway" in second.log()
        assert not os.path.exists(second.dir + "/restore")


def test_a_slow_download_ends_in_time_and_another_start_goes_on():
    with running(S3()) as s3, Cluster(2) as c:
        first, second = c.nodes
        first.start(extra=backup(c.base, s3)).wait_ready().execute(TABLE, "INSERT INTO t(v) VALUES(1)")
        wait_for(lambda: saved(s3) == [(1, 1)], "a backup")
        first.stop()
        s3.held.clear()
        arguments = restore(c.base, "s3", s3.sub(path="db.gz"), timeout="300ms")
        code, last = exits(second, arguments)
        assert code == 1 and "timeout after 300ms" in last, (code, last)
        for end, code in ((signal.SIGTERM, 0), (signal.SIGKILL, -signal.SIGKILL)):
            asked = len(s3.requests)
            second.start(extra=restore(c.base, "s3", s3.sub(path="db.gz")))
            wait_for(lambda before=asked: len(s3.requests) > before, "the download")
            assert not second.ready()
            assert second.stop(end, seconds=5) == code
        s3.held.set()
        second.start(extra=restore(c.base, "s3", s3.sub(path="db.gz"))).wait_ready()
        assert second.rows("SELECT v FROM t") == [[1]]


def test_mistakes_in_the_files_are_named():
    with tempfile.TemporaryDirectory() as folder, Cluster(1) as c:
        node = c.nodes[0]
        file = {"dir": folder, "name": "x"}
        cases = [
            ("backup", {"type": "file", "sub": file}, "interval is missing"),
            ("backup", {"type": "file", "interval": "0s", "sub": file}, "invalid interval"),
            ("backup", {"type": "ftp", "interval": "1s", "sub": file}, "unsupported storage type"),
            ("backup", {"version": 2, "type": "file", "interval": "1s", "sub": file}, "invalid version"),
            ("restore", {"type": "file", "sub": {"dir": "x", "name": "x"}}, "directory path must be absolute: x"),
        ]
        wording = {
            "backup": "failed to start auto-backups: failed to parse auto-backup file: ",
            "restore": "failed to download auto-restore file: failed to parse auto-restore file: ",
        }
        for kind, keys, text in cases:
            code, last = exits(node, ["-auto-" + kind, config(c.base, kind, **keys)])
            assert code == 1 and last.endswith(wording[kind] + text), (code, last)


def main():
    run_tests("archive", globals())


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Automatic backups and restores of real nodes when the store misbehaves, a key is restricted, or a file is damaged."""

import contextlib
import glob
import http.client
import json
import os
import shutil
import tempfile

from archive_test import TABLE, backup, config, exits, restore, rows_in, running, saved, uploads, wait_uploads
from harness import Cluster, Node, run_tests, wait_for
from object_stores import S3, Refused

ROW = "INSERT INTO t(v) VALUES(1)"


def megabytes(count):
    return (
        f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<{count}) "
        "INSERT INTO t(v) SELECT randomblob(1000000) FROM n"
    )


def refuse(store, matches, status, code, times=None):
    """The store rejects the requests for which matches(request) is true. Returns a list of those that it rejected."""
    rejected = []

    def fault(request):
        if matches(request) and (times is None or len(rejected) < times):
            rejected.append(request.path)
            raise Refused(status, code, "injected")

    store.fault = fault
    return rejected


def is_read(request):
    return request.command in ("GET", "HEAD")


def wait_error(node, text):
    wait_for(lambda: text in node.status("auto_backups")["error"], "the error " + text, seconds=60)


def test_an_error_of_the_store_is_not_an_empty_store():
    with running(S3()) as s3, Cluster(2) as c:
        first, second = c.nodes
        s3.keep("backups/db.gz", b"precious", {})
        refuse(s3, is_read, 400, "Unexpected")
        arguments = restore(c.base, "s3", s3.sub(path="db.gz"), continue_if_missing=True)
        assert exits(second, arguments)[0] == 1
        first.start(extra=backup(c.base, s3)).wait_ready().execute(TABLE, ROW)
        wait_error(first, "Unexpected")
        assert not [request for request in s3.requests if request.startswith("PUT")]
        s3.fault = None
        wait_for(lambda: len(s3.names()) == 2 and uploads(first)["num_uploads_ok"], "a backup")
        assert s3.objects["backups/" + s3.names()[0]].content == b"precious"


def test_a_key_that_may_only_write_makes_backups():
    with running(S3()) as s3, Cluster(2) as c:
        refuse(s3, is_read, 403, "AccessDenied")
        first, second = c.nodes
        first.start(extra=backup(c.base, s3, path="a/db.gz", timestamp=True)).wait_ready().execute(TABLE, ROW)
        wait_uploads(first, 1)
        second.start(extra=backup(c.base, s3, path="b/db.gz")).wait_ready().execute(TABLE, ROW)
        wait_error(second, "AccessDenied: injected. The backup was saved as ")
        assert first.status("auto_backups")["error"] == ""
        assert [(name[:3], saved(s3, name)) for name in s3.names()] == [("a/2", [(1, 1)]), ("b/2", [(1, 1)])]


def test_a_refused_copy_is_downloaded_and_uploaded():
    with running(S3()) as s3, Cluster(1) as c:
        old = os.urandom(17 << 20)
        s3.keep("backups/db.gz", old, {"x-amz-meta-x-rqlite-auto-backup-id": "7"})
        rejected = refuse(s3, lambda request: s3.copy_header in request.headers, 400, "InvalidRequest")
        node = c.nodes[0].start(extra=backup(c.base, s3)).wait_ready()
        node.execute(TABLE, ROW)
        wait_uploads(node, 1)
        copy = s3.names()[0]
        assert rejected and saved(s3) == [(1, 1)]
        assert s3.objects["backups/" + copy].content == old and s3.metadata(copy) == {"x-rqlite-auto-backup-id": "7"}


def test_a_compressed_multipart_upload_survives_request_timeouts():
    with running(S3()) as s3, Cluster(1) as c:
        rejected = refuse(s3, lambda request: "partNumber" in request.path, 400, "RequestTimeout", times=2)
        node = c.nodes[0].start(extra=backup(c.base, s3)).wait_ready()
        node.execute(TABLE, megabytes(18))
        wait_for(lambda: uploads(node)["num_uploads_ok"] + uploads(node)["num_uploads_fail"], "an upload", seconds=90)
        assert len(rejected) == 2 and uploads(node)["num_uploads_fail"] == 0, node.status("auto_backups")
        assert saved(s3, sql="SELECT count(*) FROM t") == [(18,)]


def test_listings_end():
    with running(S3()) as s3, Cluster(2) as c:
        first, second = c.nodes
        s3.last_token = ""
        first.start(extra=backup(c.base, s3, timestamp=True)).wait_ready().execute(TABLE, ROW)
        wait_uploads(first, 1)
        first.stop()
        s3.last_token = "0"
        code, last = exits(second, restore(c.base, "s3", s3.sub(path="db.gz"), restore="latest"))
        assert code == 1 and "the store repeats a continuation token" in last, last
        s3.held.clear()
        code, last = exits(second, restore(c.base, "s3", s3.sub(path="db.gz"), restore="latest", timeout="300ms"))
        assert code == 1 and "timeout after 300ms" in last, last


def test_all_spellings_of_a_path_mean_the_same():
    for written, read, stored in [
        ("/a//b c+%ü/db.gz", "./a/b c+%ü/db.gz", "a/b c+%ü/{}_db.gz"),
        ("/a/", "a/", "a/{}_"),
    ]:
        with running(S3()) as s3, Cluster(2) as c:
            first, second = c.nodes
            old = [stored.format(stamp) for stamp in (20200101000000, 20200102000000)]
            first.start(extra=backup(c.base, s3, path=written, timestamp=True, keep=1)).wait_ready().execute(TABLE)
            wait_uploads(first, 1)
            for name in old:
                own = s3.objects["backups/" + s3.names()[-1]]
                s3.keep("backups/" + name, own.content, own.headers)
            first.execute(ROW)
            wait_uploads(first, 2)
            wait_for(lambda old=old: not set(old) & set(s3.names()), "retention")
            second.start(extra=restore(c.base, "s3", s3.sub(path=read), restore="latest")).wait_ready()
            assert second.rows("SELECT v FROM t") == [[1]]


def test_the_first_backup_does_not_wait_for_the_interval():
    with running(S3()) as s3, Cluster(1) as c:
        node = c.nodes[0].start(extra=backup(c.base, s3, interval="24h")).wait_ready()
        wait_uploads(node, 1, "num_uploads_skipped")
        node.execute(TABLE, ROW)
        wait_for(lambda: saved(s3) == [(1, 1)], "the first backup")


def test_clusters_recovered_with_the_same_peers_file_keep_their_backups_apart():
    with running(S3()) as s3, Cluster(1) as c:
        node = c.nodes[0]
        labels = []
        for rows in (1, 2):
            shutil.rmtree(node.dir, ignore_errors=True)
            node.start().wait_ready().execute(TABLE, *[ROW] * rows)
            node.stop()
            with open(node.dir + "/raft/peers.json", "w", encoding="utf-8") as file:
                json.dump([{"id": node.id, "address": node.raft_addr}], file)
            node.start(extra=backup(c.base, s3)).wait_ready()
            wait_for(lambda rows=rows: saved(s3) == [(rows, rows)], "a backup")
            labels.append(s3.metadata("db.gz")["x-rqlite-auto-backup-cluster"])
            node.stop()
        assert labels[0] != labels[1]
        assert [(1, 1)] in [saved(s3, name.removeprefix("backups/")) for name in list(s3.objects)]


def test_continue_if_missing_covers_only_a_store_without_backups():
    with running(S3()) as s3, Cluster(1) as c:
        node = c.nodes[0]

        def failure(sub, kind="s3", **keys):
            code, last = exits(node, restore(c.base, kind, sub, **keys))
            assert code == 1, last
            return last

        s3.keep("backups/20260101000000_other.gz", b"x", {})
        for keys in ({}, {"restore": "latest"}):
            assert '"continue_if_missing": true' in failure(s3.sub(path="db.gz"), **keys)
            keys["continue_if_missing"] = True
            assert "NoSuchBucket" in failure(dict(s3.sub(path="db.gz"), bucket="typo"), **keys)
            assert "SignatureDoesNotMatch" in failure(dict(s3.sub(path="db.gz"), secret_access_key="typo"), **keys)
            assert "its volume is mounted" in failure({"dir": c.base + "/unmounted", "name": "db"}, "file", **keys)
        assert '"restore": "latest"' in failure(s3.sub(path="other.gz"), continue_if_missing=True)
        node.start(extra=restore(c.base, "s3", s3.sub(path="db.gz"), continue_if_missing=True)).wait_ready()
        assert "there is no backup at" in node.log()


def test_a_damaged_newest_backup_names_the_previous_one():
    with tempfile.TemporaryDirectory() as folder, Cluster(2) as c:
        first, second = c.nodes
        sub = {"dir": folder, "name": "db.gz"}
        # With one second, both backups could get the same timestamp, and the second would replace the first.
        first.start(extra=["-auto-backup", config(c.base, "b", type="file", interval="2s", timestamp=True, sub=sub)])
        for count, statement in enumerate((TABLE, ROW), 1):
            first.wait_ready().execute(statement)
            wait_uploads(first, count)
        first.stop()
        previous, newest = sorted(glob.glob(folder + "/*_db.gz"))
        os.truncate(newest, 50)
        code, last = exits(second, restore(c.base, "file", sub, restore="latest", continue_if_missing=True))
        name = os.path.basename(previous)
        assert code == 1 and f'set "name" to "{name}"' in last, last
        os.truncate(folder + "/METADATA.json", 10)
        second.start(extra=restore(c.base, "file", dict(sub, name=name), restore="latest")).wait_ready()
        assert name + " has no metadata" in second.log()
        assert second.rows("SELECT count(*) FROM t") == [[0]]


def test_a_download_that_is_cut_short_restores_nothing():
    with running(S3()) as s3, Cluster(2) as c:
        first, second = c.nodes
        first.start(extra=backup(c.base, s3, no_compress=True)).wait_ready().execute(TABLE, ROW)
        wait_uploads(first, 1)
        s3.cut_downloads = True
        code, last = exits(second, restore(c.base, "s3", s3.sub(path="db.gz"), continue_if_missing=True))
        assert code == 1 and "failed to download" in last and "cannot be restored" not in last, last


def test_a_load_that_fails_is_retried_and_serves_no_empty_database():
    with running(S3()) as s3, Cluster(2) as c:
        first, second = c.nodes
        first.start(extra=backup(c.base, s3)).wait_ready().execute(TABLE, ROW)
        wait_uploads(first, 1)
        first.stop()
        s3.held.clear()
        requests = len(s3.requests)
        second.start(extra=restore(c.base, "s3", s3.sub(path="db.gz")))
        wait_for(lambda: len(s3.requests) > requests, "the download")
        os.rmdir(second.dir + "/staging")
        s3.held.set()
        wait_for(lambda: "auto-restore failed, retrying" in second.log(), "the failure")
        assert not second.ready()
        os.mkdir(second.dir + "/staging")
        assert second.wait_ready().rows("SELECT v FROM t") == [[1]]


def test_a_forwarded_backup_fails_when_the_leader_dies():
    with Cluster(2) as c:
        leader, follower = c.start().leader(), c.followers()[0]
        leader.execute(TABLE, megabytes(30), timeout=120)
        with contextlib.closing(http.client.HTTPConnection(follower.host, follower.http, timeout=60)) as connection:
            connection.request("GET", "/db/backup")
            response = connection.getresponse()
            assert response.read(16) == b"SQLite format 3\0"
            leader.kill()
            try:
                size = len(response.read())
            except (ConnectionError, http.client.IncompleteRead):
                return
            raise AssertionError(f"a download of {size} bytes ended normally")


def test_a_corrupt_database_does_not_replace_the_good_backup():
    with running(S3()) as s3, Cluster(1) as c:
        node = c.nodes[0].start(extra=backup(c.base, s3, no_compress=True)).wait_ready()
        node.execute(TABLE, megabytes(1), "CREATE TABLE u(v)")
        wait_uploads(node, 1)
        node.stop()
        node.start().wait_ready()
        # A loaded database is entirely in the main file, where it can be damaged.
        assert node.request("POST", "/db/load", s3.objects["backups/db.gz"].content)[0] == 200
        node.execute("INSERT INTO u VALUES(1)")
        node.stop()
        with open(node.dir + "/db.sqlite", "r+b") as file:
            file.seek(100 * 4096)
            file.write(b"\xff" * 4096)
        node.start(extra=backup(c.base, s3, no_compress=True)).wait_ready()
        wait_error(node, "this node's database is corrupt")
        assert rows_in(s3.objects["backups/db.gz"].content, "SELECT count(*) FROM t") == [(1,)]


def test_settings_come_back_with_the_data():
    settings = {"foreign_keys": 1, "recursive_triggers": 1, "secure_delete": 2, "max_page_count": 9000}
    with running(S3()) as s3, Cluster(1) as old, Cluster(3) as new:
        node = old.nodes[0].start(extra=backup(old.base, s3)).wait_ready()
        node.execute("PRAGMA case_sensitive_like=ON")
        node.execute(TABLE, "CREATE INDEX i ON t(v) WHERE v LIKE 'a%'", "INSERT INTO t(v) VALUES('A'), ('a')")
        node.execute("CREATE TABLE child(id REFERENCES t)")
        wait_uploads(node, uploads(node)["num_uploads_skipped"] + 2, "num_uploads_skipped")
        for name, value in dict(settings, secure_delete="fast").items():  # these write no page
            node.execute(f"PRAGMA {name}={value}")
        label = "x-rqlite-auto-backup-settings"
        wait_for(lambda: "max_page_count" in s3.metadata("db.gz").get(label, ""), "a backup of the settings")
        node.stop()
        s3.objects["backups/db.gz"].headers[s3.meta_prefix + label] += ",user_version=9,foreign_keys=0;DROP TABLE t"
        arguments = [*restore(new.base, "s3", s3.sub(path="db.gz")), "-bootstrap-expect", "3"]
        for node in new.nodes:
            node.start(join=[other.raft_addr for other in new.nodes], extra=arguments)
        for node in new.nodes:
            node.wait_ready()
        assert new.leader().rows("SELECT v FROM t WHERE v LIKE 'a%'") == [["a"]]
        new.settle()
        for node in new.nodes:
            assert {name: node.rows("PRAGMA " + name, level="none")[0][0] for name in settings} == settings
        assert "FOREIGN KEY" in new.leader().request("POST", "/db/execute", ["INSERT INTO child VALUES(9)"])[1]
        new.leader().wait_log("does not support: user_version=9")


def with_environment(base, store, **variables):
    """A prefix for Node.start(). Whatever the node looks for outside the test, it asks `store`."""
    variables = {"HOME": base, "HTTPS_PROXY": store.url, "AWS_METADATA_ENDPOINT": store.url, **variables}
    return ["env", *(f"{name}={value}" for name, value in variables.items())]


def test_the_endpoint_may_come_from_the_environment():
    with running(S3()) as s3, running(S3()) as other, Cluster(0) as c:
        keys = {"AWS_ACCESS_KEY_ID": s3.key_id, "AWS_SECRET_ACCESS_KEY": s3.secret}
        cases = [
            ({"endpoint": ""}, {"AWS_ENDPOINT_URL": s3.url}),
            (
                {"endpoint": "", "access_key_id": "", "secret_access_key": ""},
                {"AWS_ENDPOINT_URL": other.url, "AWS_ENDPOINT_URL_S3": s3.url, **keys},
            ),
            ({"access_key_id": "", "secret_access_key": ""}, {"AWS_ENDPOINT_URL_S3": other.url, **keys}),
        ]
        for number, (changes, variables) in enumerate(cases):
            node, name = Node(c.base, f"n{number}"), f"{number}.gz"
            c.nodes.append(node)
            arguments = backup(c.base, s3, sub=dict(s3.sub(path=name), **changes))
            node.start(extra=arguments, prefix=with_environment(c.base, other, **variables))
            node.wait_ready().execute(TABLE, ROW)
            wait_for(lambda name=name: saved(s3, name) == [(1, 1)], "a backup")
            node.stop()
        assert not other.requests


def test_unsupported_credentials_are_named():
    with running(S3()) as s3, Cluster(1) as c:
        node = c.nodes[0]
        with open(c.base + "/aws", "w", encoding="utf-8") as file:
            file.write("[profile a]\nrole_arn = x\n[profile b]\ncredential_process = x\n[profile c]\nsso_session = x\n")
        with open(c.base + "/google", "w", encoding="utf-8") as file:
            json.dump({"type": "external_account"}, file)
        aws = ("s3", dict(s3.sub(path="db.gz"), access_key_id="", secret_access_key=""))
        google = {"endpoint": s3.url, "bucket": "backups", "name": "db"}
        cases = [
            (aws, {"AWS_PROFILE": "a"}, "by role_arn, which is not supported"),
            (aws, {"AWS_PROFILE": "b"}, "by credential_process"),
            (aws, {"AWS_PROFILE": "c"}, "by sso_session"),
            (aws, {"AWS_PROFILE": "typo"}, "profile typo (AWS_PROFILE) was not found"),
            (aws, {"AWS_CONTAINER_CREDENTIALS_FULL_URI": s3.url}, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
            (("gcs", google), {"GOOGLE_APPLICATION_CREDENTIALS": c.base + "/google"}, "type external_account"),
            (("gcs", dict(google, credentials_path=c.base + "/google")), {}, "type external_account"),
        ]
        for (kind, sub), variables, text in cases:
            prefix = with_environment(c.base, s3, AWS_CONFIG_FILE=c.base + "/aws", **variables)
            code = node.start(extra=restore(c.base, kind, sub), prefix=prefix).process.wait(30)
            assert code == 1 and text in node.log().splitlines()[-1], node.log()
        node.start(extra=restore(c.base, kind, sub, continue_on_failure=True), prefix=prefix).wait_ready()
        assert not s3.requests


if __name__ == "__main__":
    run_tests("archive_faults", globals())

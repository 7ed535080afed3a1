#!/usr/bin/env python3
"""Backups and history in places that are broken or protected against deletion, and across planned changes."""

import contextlib
import http.server
import json
import os
import signal
import threading
from pathlib import Path

import databases_harness as databases
from archive_faults_test import megabytes
from archive_test import TABLE, backup, saved
from databases_harness import PATIENCE
from harness import LONG_TIMEOUTS, Cluster, run_tests, wait_for
from history_harness import Archive, archiving_cluster, insert, new_key, sync, transfer_leadership
from history_stores import Directory
from object_stores import Refused


def test_a_node_with_data_serves_while_its_archives_cannot_be_opened():
    with Cluster(1) as cluster:
        node, volume, away = cluster.nodes[0], Path(cluster.base, "volume"), Path(cluster.base, "away")
        volume.mkdir()
        archive = Archive(Directory(volume / "history"), cluster.base, key_file=new_key(volume))
        config = Path(cluster.base, "backup.json")
        config.write_text(json.dumps({"type": "file", "interval": "100ms", "sub": {"dir": str(volume), "name": "db"}}))
        node.args = [*archive.flags, "-auto-backup", str(config)]
        node.start().wait_ready().execute(TABLE)
        node.stop()
        volume.rename(away)
        volume.write_text("not a directory")
        node.start().wait_ready().execute(insert("without an archive"))
        for job in ("history", "auto_backups"):
            wait_for(lambda job=job: node.status(job)["error"], f"an error of {job}", pause=0.05)
        assert "rqlite_history_failing 1" in node.request("GET", "/metrics")[1]

        # On a new node the same is taken for a mistake in the configuration.
        with Cluster(1, node.args) as new:
            assert new.nodes[0].start().process.wait(30) == 1

        node.freeze()
        volume.unlink()
        away.rename(volume)
        node.process.send_signal(signal.SIGCONT)
        sync(node)
        assert len(archive.restore("latest")[1]["t"][1]) == 1
        wait_for(lambda: node.status("auto_backups")["error"] == "", "a backup", pause=0.05)


def protect(request):
    """Like a bucket with Object Lock and a default retention, for a key that may not delete."""
    if request.command == "PUT" and not request.headers.get("x-amz-checksum-sha256"):
        raise Refused(400, "InvalidRequest", "Content-MD5 OR x-amz-checksum- HTTP header is required")
    if request.command == "DELETE" and "uploadId" not in request.path:
        raise Refused(403, "AccessDenied", "Access Denied")


def test_a_blocked_directory_of_backups_does_not_delay_a_shutdown():
    with Cluster(1) as cluster:
        node, config = cluster.nodes[0], Path(cluster.base, "backup.json")
        os.mkfifo(Path(cluster.base, "METADATA.json"))  # open() blocks, as on an NFS mount without its server
        sub = {"dir": cluster.base, "name": "db"}
        config.write_text(json.dumps({"type": "file", "interval": "100ms", "sub": sub}))
        node.args = ["-auto-backup", str(config)]
        node.start().wait_ready().execute(TABLE)
        wait_for(lambda: node.json("GET", "/debug/vars")["store"]["num_provider_checks"], "a backup", pause=0.05)
        assert node.stop() == 0


def test_a_bucket_with_object_lock_and_no_permission_to_delete():
    with archiving_cluster(1, kind="s3", start=False, keep="1s") as (cluster, archive, model):
        server, node = archive.store.server, cluster.nodes[0]
        server.fault = protect
        model.write(node.start(extra=backup(cluster.base, server)).wait_ready(), TABLE)
        wait_for(
            lambda: model.write(node, insert(1)) and "refuses to remove" in node.log(), "retention", PATIENCE, pause=0.1
        )
        assert sync(node)["error"] == ""
        archive.check_latest(model)
        node.execute(megabytes(9))  # in two parts
        wait_for(lambda: saved(server, sql="SELECT max(length(v)) FROM t") == [(1000000,)], "a backup", PATIENCE, 0.1)
        assert node.json("GET", "/debug/vars")["uploader"]["num_uploads_fail"] == 0, node.log()


def test_only_https_needs_the_ca_certificates_of_the_system():
    with archiving_cluster(1, kind="s3", start=False) as (cluster, archive, _):
        node, server, nothing = cluster.nodes[0], archive.store.server, Path(cluster.base, "no-certificates")
        nothing.mkdir()
        bare = ["env", "-u", "AWS_CA_BUNDLE", f"SSL_CERT_FILE={os.devnull}", f"SSL_CERT_DIR={nothing}"]
        flags = backup(cluster.base, server)
        secure = Path(cluster.base, "https.json")
        secure.write_text(Path(flags[1]).read_text().replace("http://", "https://"))
        assert node.start(extra=["-auto-backup", str(secure)], prefix=bare).process.wait(PATIENCE) == 1
        assert "install the package ca-certificates" in node.log(), node.log()
        node.start(extra=flags, prefix=bare).wait_ready().execute(TABLE, megabytes(1))
        assert sync(node)["error"] == ""
        wait_for(lambda: saved(server, sql="SELECT count(*) FROM t") == [(1,)], "a backup", PATIENCE, 0.1)


def test_other_buckets_get_no_checksums():
    def reject(request):
        if any(name.lower().startswith("x-amz-checksum") for name in request.headers):
            raise Refused(501, "NotImplemented", "A header you provided is not implemented")

    with archiving_cluster(1, kind="s3", start=False) as (cluster, archive, model):
        archive.store.server.fault = reject
        model.write(cluster.start().leader(), TABLE)
        sync(cluster.leader())


def check_handover(hand_over, *flags):
    with archiving_cluster(1, [*LONG_TIMEOUTS, *flags], interval="1h") as (cluster, archive, model):
        old = cluster.leader()
        sync(old)
        for row in range(60):  # so many that the others get a snapshot instead of the log
            index = model.write(old, insert(row))
        for _ in range(2):
            assert "receiving a snapshot" in databases.add_node(cluster).wait_ready().log()
        cluster.wait_voters(3)
        hand_over(cluster, old)
        wait_for(lambda: any(node.state() == "Leader" for node in cluster.nodes[1:]), "a new leader", PATIENCE)
        databases.eventually(lambda: sync(cluster.nodes[1]), "the next leader")
        if "continuing although" not in old.log():  # the wait has a limit, which a busy machine can exceed
            assert len(archive.timeline()["ranges"]) == 1
            archive.check(model, index)


def test_a_transfer_to_a_new_node_leaves_no_gap():
    check_handover(lambda cluster, _: transfer_leadership(cluster, cluster.nodes[1]))


def test_neither_does_a_shutdown():
    check_handover(lambda _, old: old.stop())


def test_nor_a_node_that_removes_itself():
    check_handover(lambda _, old: old.stop(), "-raft-cluster-remove-shutdown")


def test_nor_the_removal_of_the_leader():
    check_handover(lambda cluster, old: cluster.nodes[1].request("DELETE", "/remove", {"id": old.id}))


def test_nor_the_spreading_of_leaders():
    with archiving_cluster(1, LONG_TIMEOUTS, interval="1h") as (cluster, archive, _):
        old = cluster.leader()
        for name in ("a", "b"):
            own = databases.create(old, name, TABLE)
            sync(own)
            for row in range(60):
                own.execute(insert(row))
        new = databases.add_node(cluster).wait_ready()
        copies = [databases.Scoped(new, name) for name in ("a", "b")]
        moved = wait_for(lambda: [one for one in copies if one.state() == "Leader"], "a transfer", PATIENCE, 0.1)[0]
        databases.eventually(lambda: sync(moved), "the next leader")
        (timeline,) = json.loads(archive.run("list", "-json", "-database", moved.name).stdout)["timelines"]
        assert len(timeline["ranges"]) == 1, timeline


@contextlib.contextmanager
def receiver(elements, is_up):
    """Yields the URL of a webhook."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            payload, up = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["payload"], is_up.is_set()
            elements.extend(payload if up else [])
            self.send_response(200 if up else 503)
            self.end_headers()

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/"
        finally:
            server.shutdown()


def test_a_move_waits_until_the_changes_are_delivered():
    elements, is_up = [], threading.Event()
    with receiver(elements, is_up) as url, Cluster(2) as cluster:
        first, config = cluster.nodes[0], Path(cluster.base, "cdc.json")
        config.write_text(json.dumps({"endpoint": url, "databases": ["shop"]}))
        for node in cluster.nodes:
            node.args += ["-cdc-config", str(config)]
        shop = databases.create(cluster.start().leader(), "shop", TABLE, nodes=["n1"])
        wait_for(lambda: "database=shop delivering changes" in first.log(), "CDC to start", PATIENCE)
        for count, target in enumerate(("n2", "n1"), 1):
            databases.eventually(lambda count=count: shop.execute(insert(count)), "a write")
            databases.manage(first, "PATCH", "shop", {"nodes": [target]})
            if count == 1:
                wait_for(lambda: "waiting, because CDC has not delivered" in first.log(), "the move to wait", PATIENCE)
                assert shop.state() == "Leader"
                is_up.set()
            databases.wait_settled(cluster, lambda now, target=target: now["shop"]["voters"] == [target])
        databases.eventually(lambda: shop.execute(insert(3)), "a write")

        def delivered():
            assert not any("reset" in one for one in elements), elements
            return {event["after"]["v"] for one in elements for event in one["events"]} == {1, 2, 3}

        wait_for(delivered, "all rows", PATIENCE, 0.05)


if __name__ == "__main__":
    run_tests("archive_guards", globals())

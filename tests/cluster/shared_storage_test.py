#!/usr/bin/env python3
"""Every node that can lead proves that it reaches the same history archive and the same backups.

All nodes have the same configuration, whose path leads through the working directory of the process. A symbolic link
there stands for the mount, so a test can change it for one node without any privilege.
"""

import contextlib
import gzip
import json
import os
import shutil
import sqlite3
from pathlib import Path

import databases_harness as databases
from archive_faults_test import is_read, refuse
from archive_test import backup, running, saved, uploads
from databases_harness import PATIENCE, eventually, make_leader
from harness import OLD_BINARY, Cluster, basic, mixed, require, run_tests, wait_for
from health_harness import findings, wait_finding
from history_harness import TABLE, Archive, insert, sync
from history_stores import Directory
from object_stores import S3
from snapshot_test import FILLER, cut

JOBS = ("history", "auto_backups")


class Machines(Cluster):
    """One node for each of `disks`, which names the directory that is mounted there."""

    def __init__(self, *disks, **keys):
        super().__init__(len(disks))
        self.flags = []
        for flag, sub in (("-history", {"name": "history"}), ("-auto-backup", {"name": "db.gz"})):
            sub["dir"] = "/proc/self/cwd/mnt"
            config = Path(self.base, flag[1:] + ".json")
            config.write_text(json.dumps({"type": "file", "interval": "100ms", "sub": sub, **keys}))
            self.flags += [flag, str(config)]
        for node, disk in zip(self.nodes, disks, strict=True):
            node.args += self.flags
            self.mount(node, disk)

    def disk(self, name):
        Path(self.base, name, "history").mkdir(parents=True, exist_ok=True)
        return Path(self.base, name)

    def mount(self, node, disk):
        machine = Path(self.base, "machine-" + node.id)
        machine.mkdir(exist_ok=True)
        (machine / "next").symlink_to(self.disk(disk))
        (machine / "next").replace(machine / "mnt")

    def boot(self, node, *prefix):
        peers = [one.raft_addr for one in self.nodes]
        flags = ["-bootstrap-expect", str(len(peers)), "-join-interval", "100ms"]
        return node.start(peers, flags, ["env", "-C", f"{self.base}/machine-{node.id}", *prefix])

    def start(self):
        for node in self.nodes:
            self.boot(node)
        for node in self.nodes:
            node.wait_ready()
        return self

    def archive(self, disk):
        return Archive(Directory(self.disk(disk) / "history"), self.base)

    def archived(self, disk, *flags):
        return [row[-1] for row in self.archive(disk).restore("latest", *flags)[1]["t"][1]]

    def backed_up(self, disk):
        with contextlib.closing(sqlite3.connect(":memory:")) as db:
            image = bytearray(gzip.decompress((self.disk(disk) / "db.gz").read_bytes()))
            image[18:20] = b"\1\1"  # a database in memory cannot use WAL mode
            db.deserialize(image)
            return [value for (value,) in db.execute("SELECT v FROM t")]


def wait_states(nodes, *states, jobs=JOBS):
    seen = {}

    def reached():
        seen.update({node.id: {node.status(job)["storage"] for job in jobs} for node in nodes})
        return list(seen.values()) == [{state} for state in states]

    try:
        wait_for(reached, f"the states {states}", PATIENCE, 0.1)
    except AssertionError as error:
        raise AssertionError(f"{error}: {seen}") from None


def storage_findings(node):
    return sorted((one["code"], one.get("node")) for one in findings(node) if one["code"].startswith("storage_"))


def write(node, value):
    eventually(lambda: node.execute(["INSERT OR REPLACE INTO t VALUES(?, ?)", value, value]), f"the write of {value}")


@basic
def test_a_node_without_the_mount_is_a_finding_and_leaves_the_archive_to_the_others():
    with Machines("shared", "shared", "local") as cluster:
        first, _, apart = cluster.start().nodes
        wait_states(cluster.nodes, "shared", "shared", "missing")
        assert storage_findings(first) == [("storage_missing", "n3")] * 2
        eventually(lambda: first.execute(TABLE), "a table")
        shop = databases.create(first, "shop", TABLE)
        for database, flags in ((first, ()), (shop, ("-database", "shop"))):
            eventually(lambda d=database: d.request("POST", "/leader?wait", {"id": apart.id}), "a transfer")
            write(database, 1)
            eventually(lambda d=database: sync(d), "a sync")
            assert cluster.archived("shared", *flags) == [1]
        assert [name for name in Directory(cluster.disk("local") / "history").names() if "probes/" not in name] == []

        cluster.mount(apart, "shared")
        wait_states(cluster.nodes, "shared", "shared", "shared")
        make_leader(apart)
        write(apart, 2)
        sync(apart)
        assert cluster.archived("shared") == [1, 2] and len(cluster.archive("shared").timelines()) == 1
        assert storage_findings(first) == []


def test_a_stopping_leader_does_not_hand_over_to_a_node_without_the_mount():
    with Machines("shared", "shared", "local") as cluster:
        leader, other, apart = cluster.start().nodes
        wait_states(cluster.nodes, "shared", "shared", "missing")
        make_leader(leader)
        apart.wait_log("node n3 lacks the shared storage of the history archive")
        other.stop()
        leader.execute(TABLE)  # so the node without the mount has the longest log
        terms_led = apart.log().count("this node (ID=n3")
        leader.stop()
        assert apart.log().count("this node (ID=n3") == terms_led


def test_nothing_counts_on_a_leader_whose_mount_vanishes():
    with Machines("shared", "shared", "shared") as cluster:
        leader, *followers = cluster.nodes
        for node in followers:
            node.args.append("-raft-avoid-leader")
        cluster.start()
        make_leader(leader)
        shop = databases.create(leader, "shop", TABLE)
        make_leader(shop)
        leader.execute(TABLE)
        for database in (leader, shop):
            sync(database)
            wait_for(lambda d=database: uploads(d)["num_uploads_ok"] and uploads(d)["num_uploads_skipped"], "a backup")
        wait_states(cluster.nodes, "shared", "shared", "shared")

        cluster.mount(leader, "local")
        successes = uploads(leader)["num_uploads_ok"]
        index = leader.json("POST", "/db/execute?raft_index", [insert(1)])["raft_index"]
        write(shop, 1)
        for database in (leader, shop):
            assert database.request("POST", "/db/history/sync?timeout=500ms")[0] == 503
            for job in JOBS:
                wait_for(lambda d=database, j=job: "lacks the shared" in d.status(j)["error"], f"an error of {job}")
            assert database.status("history")["restorable_index"] == 0
        wait_for(lambda: cluster.backed_up("local") == [1], "a backup, which is better than none")
        assert uploads(leader)["num_uploads_ok"] == successes
        assert "rqlite_history_failing 1" in leader.request("GET", "/metrics")[1]
        wait_finding(followers[0], "backup_failing", database="shop")
        for _ in range(14):
            leader.execute(*[["SELECT length(?)", FILLER]] * 17)
        assert all(cut(node) <= index for node in cluster.nodes)

        cluster.mount(leader, "shared")
        for database, flags in ((leader, ()), (shop, ("-database", "shop"))):
            sync(database)
            assert cluster.archived("shared", *flags) == [1]
        assert len(cluster.archive("shared").timeline()["ranges"]) == 1
        wait_for(lambda: cluster.backed_up("shared") == [1] and not leader.status("auto_backups")["error"], "a backup")


def test_an_operator_moves_and_empties_the_storage():
    with Machines("old", "old", "old") as cluster:
        first = cluster.start().nodes[0]
        eventually(lambda: first.execute(TABLE), "a table")
        sync(first)
        for value, disk in enumerate(("copy", "empty"), 1):
            if disk == "copy":
                shutil.copytree(cluster.disk("old"), cluster.disk(disk), dirs_exist_ok=True, ignore=transient_files)
            for node in cluster.nodes:
                cluster.mount(node, disk)
            write(first, value)
            wait_states(cluster.nodes, "shared", "shared", "shared")
            eventually(lambda: sync(first), "a sync")
            assert cluster.archived(disk) == list(range(1, value + 1))
            wait_for(lambda d=disk, v=value: cluster.backed_up(d)[-1:] == [v], "a backup")
            wait_for(lambda: storage_findings(first) == [], "no finding", PATIENCE, 0.2)


def transient_files(_, names):
    return [name for name in names if name.startswith(".") or name == "probes" or name.endswith((".lock", ".tmp"))]


def check_local_directories(expected, **keys):
    with Machines("n1-disk", "n2-disk", **keys) as cluster:
        eventually(lambda: cluster.start().nodes[0].execute(TABLE), "a table")
        for value, node in enumerate(cluster.nodes, 1):
            make_leader(node)
            write(node, value)
            sync(node)
            assert cluster.archived(f"{node.id}-disk")[-1] == value
            wait_for(lambda n=node, v=value: cluster.backed_up(f"{n.id}-disk")[-1:] == [v], "a backup")
            wait_for(lambda n=node: uploads(n)["num_uploads_ok"], "a success")
            assert uploads(node)["num_uploads_fail"] == 0
        assert storage_findings(cluster.nodes[0]) == expected


def test_a_directory_on_each_node_keeps_working_with_a_warning():
    check_local_directories([("storage_not_shared", None)] * 2)


def test_the_warning_can_be_turned_off():
    check_local_directories([], shared=False)


def test_no_node_has_the_mount_that_is_required():
    with Machines("n1-disk", "n2-disk", shared=True) as cluster:
        first = cluster.start().nodes[0]
        eventually(lambda: first.execute(TABLE), "a table")
        wait_states(cluster.nodes, "missing", "missing")
        status, body = first.request("POST", "/db/history/sync?timeout=200ms")
        assert status == 503, body
        assert cluster.archive("n1-disk").files() == cluster.archive("n2-disk").files() == []


def test_a_node_with_another_uid():
    other_user = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
    require("run as another user", *other_user, "true")
    with Machines("shared", "shared", "shared") as cluster:
        *others, stranger = cluster.nodes
        os.chmod(cluster.base, 0o777)  # noqa: S103
        stranger.binary = shutil.copy(stranger.binary, cluster.base)
        for name in ("", "history", "history/.tmp", "history/probes"):
            (cluster.disk("shared") / name).mkdir(exist_ok=True)
            (cluster.disk("shared") / name).chmod(0o777)
        (cluster.disk("shared") / "history/probes/kept").touch()  # an empty directory would be removed
        for node in others:
            cluster.boot(node)
        cluster.boot(stranger, *other_user).wait_ready()
        wait_states(cluster.nodes, "shared", "shared", "failing")
        assert storage_findings(others[0]) == [("storage_failing", "n3")] * 2


def test_object_stores():
    with running(S3()) as s3, Cluster(3) as cluster:
        first, second, reader = cluster.nodes
        for node in cluster.nodes:
            node.args += backup(cluster.base, s3)
        first.start().wait_ready().execute(TABLE, insert(1))
        second.start([first.raft_addr]).wait_ready()
        wait_states([first, second], "shared", "shared", jobs=["auto_backups"])
        wait_for(lambda: list(s3.objects) == ["backups/db.gz"], "the removal of the probes")

        # A policy for the name of the backup alone permits no probes, and needs none.
        refuse(s3, lambda request: not request.path.endswith("/db.gz"), 403, "AccessDenied")
        reader.start([first.raft_addr]).wait_ready()
        wait_states(cluster.nodes, "failing", "failing", "failing", jobs=["auto_backups"])
        first.execute(insert(2))
        wait_for(lambda: saved(s3) == [(2, 3)], "a backup")
        assert findings(first) == []

        s3.fault = None
        wait_states(cluster.nodes, "shared", "shared", "shared", jobs=["auto_backups"])
        reader.stop()
        refuse(s3, lambda request: not is_read(request), 403, "AccessDenied")
        reader.start()
        assert "AccessDenied" in wait_finding(first, "storage_failing", node=reader.id)["cause"]


@mixed(since=4, until=5)
def test_a_rolling_upgrade_raises_no_alarm():
    with Machines("shared", "shared", "shared") as cluster:
        new_binary = cluster.nodes[0].binary
        for node in cluster.nodes:
            node.binary = OLD_BINARY
        eventually(lambda: cluster.start().nodes[0].execute(TABLE), "a table")
        for value, node in enumerate(cluster.nodes, 1):
            node.stop()
            node.binary = new_binary
            make_leader(cluster.boot(node).wait_ready())
            write(node, value)
            sync(node)
            assert [storage_findings(one) for one in cluster.nodes] == [[]] * 3
        wait_states(cluster.nodes, "shared", "shared", "shared")
        assert cluster.archived("shared") == [1, 2, 3] and len(cluster.archive("shared").timelines()) == 1


if __name__ == "__main__":
    run_tests("shared_storage", globals())

#!/usr/bin/env python3
"""The disk reserve across restarts, and on file systems that need space to overwrite data.

A hole in a file on a full tmpfs behaves like a block on a full btrfs: a write fails, and a mapping raises SIGBUS.
"""

import contextlib
import os
import signal
import sqlite3
import subprocess
import zlib
from pathlib import Path

import databases_harness as databases
from budgets_test import FULL, MIB, error_of, insert_rows
from databases_harness import PATIENCE, TABLE
from disk_test import Mounts
from harness import LONG, Cluster, only_if, require, require_tracing, run_tests, wait_for
from health_harness import fill_disk, free_disk, on_small_disks, wait_finding, wait_healthy

COUNT = "SELECT count(*) FROM t"
DELETE_ONE = "DELETE FROM t WHERE rowid = (SELECT max(rowid) FROM t)"
needs_kernel_modules = only_if(LONG, "RQ_LONG=1")


def run(*command):
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def fill(node):
    for _ in range(3):  # a sync returns space that was set aside for delayed allocation
        fill_disk(node)
        run("sync", "-f", node.dir)


def reserved(node):
    return Path(node.dir, "reserve").stat().st_blocks * 512


def wait_checkpoint(database):
    wait_for(lambda: not Path(database.dir, "db.sqlite-wal").stat().st_size, "an empty WAL", PATIENCE)


def start_with_rows(cluster, names):
    node = cluster.start().leader()
    node.execute(TABLE, insert_rows(1000))
    return [node, *(databases.create(node, name, TABLE, insert_rows(1000)) for name in names)]


def wait_rows(database, count):
    assert databases.eventually(lambda: database.rows(COUNT, "strong"), "a read") == [[count]]


def check_deletes_and_restarts(cluster):
    node, *_ = everything = start_with_rows(cluster, ["a", "b", "c"])
    count = 1000
    for stop in (None, signal.SIGKILL, signal.SIGTERM, None):
        if stop:
            node.stop(stop)
        fill(node)
        if stop:
            node.start().wait_ready()
        for database in everything:
            wait_rows(database, count)
            database.execute(DELETE_ONE)
        count -= 1
    assert FULL in error_of(node, insert_rows(8000))
    free_disk(node)
    run("sync", "-f", node.dir)
    wait_healthy([node])
    for database in everything:
        with contextlib.closing(sqlite3.connect(f"file:{database.dir}/db.sqlite?mode=ro", uri=True)) as direct:
            assert direct.execute(COUNT).fetchall() == [(count,)]
            assert direct.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    assert "restarting this node" not in node.log()


def test_all_databases_restart_and_delete_on_a_full_disk():
    with on_small_disks(1, 128) as (cluster, _):
        check_deletes_and_restarts(cluster)


def test_writes_leave_enough_of_the_reserve_for_a_restart():
    with on_small_disks(1, 32) as (cluster, _):
        (node,) = start_with_rows(cluster, [])

        def is_used_up():
            fill(node)
            with contextlib.suppress(OSError):
                node.request("POST", "/db/execute", [["SELECT length(?)", os.urandom(MIB // 8).hex()]])
            return reserved(node) <= MIB

        wait_for(is_used_up, "a Raft log that has taken all that it may", PATIENCE)
        node.kill()
        fill(node)
        wait_rows(node.start().wait_ready(), 1000)


@contextlib.contextmanager
def refilled_afterward(node):
    """Lets the caller make holes in the files of an idle node on a full disk."""
    fill(node)
    wait_finding(node, "disk_full")
    wait_checkpoint(node)
    node.freeze()
    yield
    fill(node)
    node.process.send_signal(signal.SIGCONT)


def test_the_log_and_the_database_are_overwritten_with_the_reserve():
    with on_small_disks(1, 128) as (cluster, _):
        node = cluster.start().leader()
        node.execute(TABLE, insert_rows(300).replace("900", "4600"))  # each row ends with a page of zeros
        with refilled_afterward(node):
            for path in (Path(node.dir, "db.sqlite"), *Path(node.dir).glob("raft/wal-*")):
                run("fallocate", "--dig-holes", path)
        node.execute(["UPDATE t SET v = CAST(? AS BLOB)", os.urandom(2300).hex()])
        wait_checkpoint(node)
        assert "cannot shrink" not in node.log() and "writes are refused" not in node.log()


def test_a_mapped_page_gets_its_space_from_the_reserve():
    with on_small_disks(1, 64) as (cluster, _):
        (node,) = start_with_rows(cluster, [])
        with refilled_afterward(node):  # SQLite rebuilds the index of the empty WAL
            run("fallocate", "--punch-hole", "--length=32K", Path(node.dir, "db.sqlite-shm"))
        node.execute(DELETE_ONE)
        assert node.rows(COUNT) == [[999]] and "restarting this node" not in node.log()


def test_a_mapped_page_that_stays_unwritable_restarts_the_node():
    with Cluster(1) as cluster:
        (node,) = start_with_rows(cluster, [])
        os.truncate(Path(node.dir, "db.sqlite-shm"), 0)
        with contextlib.suppress(OSError):
            node.request("GET", "/db/query?q=SELECT+1+FROM+t", timeout=PATIENCE)
        node.wait_log("the index of a WAL is not writable")
        wait_rows(node, 1000)


def test_the_reserve_takes_space_where_fallocate_does_not():
    require_tracing()
    for result in ("retval=0", "error=EOPNOTSUPP"):  # ZFS, and NFS 3
        with on_small_disks(1, 64) as (cluster, _):
            strace = ["strace", "-Df", "-o", os.devnull, "-e", "trace=fallocate", "-e", f"inject=fallocate:{result}"]
            node = cluster.nodes[0].start(prefix=strace).wait_ready()
            assert len(zlib.compress(Path(node.dir, "reserve").read_bytes(), 1)) >= reserved(node) == 4 * MIB


def test_a_deleted_sparse_or_oversized_reserve_is_replaced():
    with on_small_disks(1, 64) as (cluster, _):
        node = cluster.start().leader()
        path = Path(node.dir, "reserve")
        path.unlink()
        wait_for(lambda: path.exists() and reserved(node) == 4 * MIB, "a new reserve", PATIENCE)
        for change in (["--punch-hole", "--length=4M"], ["--length=20M"]):
            node.stop()
            run("fallocate", *change, path)
            assert reserved(node.start().wait_ready()) == 4 * MIB
        files = sum(file.stat().st_size for file in Path(node.dir).rglob("*"))
        assert node.status("store")["dir_size"] < files - 3 * MIB


@contextlib.contextmanager
def on_file_system(kind):
    with Mounts() as mounts, Cluster(1) as cluster:
        image = Path(mounts.base, "image")
        run("truncate", "--size=300M", image)
        no_blocks_for_root = ["-m0"] if kind == "ext4" else []  # see docs/reference/limits.md
        require(f"create {kind}", f"mkfs.{kind}", "-q", *no_blocks_for_root, image)
        cluster.nodes[0].dir = mounts.mount(image, kind, "-o", "loop") + "/data"
        yield cluster


@needs_kernel_modules
def test_real_file_systems_restart_and_delete():
    for kind in ("btrfs", "xfs", "ext4"):
        with on_file_system(kind) as cluster:
            check_deletes_and_restarts(cluster)


@needs_kernel_modules
def test_real_file_systems_that_the_database_has_filled():
    for kind in ("btrfs", "xfs"):
        with on_file_system(kind) as cluster:
            (node,) = start_with_rows(cluster, [])
            count = 1000
            for rows in (5000, 200):
                while not (error := error_of(node, insert_rows(rows))):
                    count += rows
                assert FULL in error, (kind, error)
            node.execute("DELETE FROM t WHERE rowid <= 1000")
            node.kill()
            wait_rows(node.start().wait_ready(), count - 1000)


@needs_kernel_modules
def test_real_btrfs_with_a_snapshot_of_the_reserve():
    """Truncating the reserve then frees nothing."""
    with on_file_system("btrfs") as cluster:
        (node,) = start_with_rows(cluster, [])
        disk = Path(node.dir).parent
        node.freeze()
        run("btrfs", "subvolume", "snapshot", disk, disk / "snapshot")
        fill(node)
        node.process.send_signal(signal.SIGCONT)
        wait_for(lambda: reserved(node) <= MIB, "a reserve that is used up", PATIENCE)
        with contextlib.suppress(OSError):
            node.request("GET", "/db/query?q=SELECT+1+FROM+t", timeout=PATIENCE)
        free_disk(node)
        wait_rows(node, 1000)


if __name__ == "__main__":
    run_tests("reserve", globals())

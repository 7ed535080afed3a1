#!/usr/bin/env python3
"""Disks that fail: full, with input/output errors, suddenly read-only. Writes are refused with a clear error, reads go
on, nothing that was acknowledged is lost, and the node recovers by itself when there is space, or after a restart on a
healed disk.

usage: disk_test.py [name...]     (needs the right to mount; else all is skipped)
"""
import contextlib
import os
import resource
import shutil
import subprocess
import tempfile

from harness import Cluster, require, run_tests, wait_for


def run(*command):
    return subprocess.run(command, capture_output=True, text=True)


class Mounts:
    """Mounts that are undone at the end, in the reverse order."""

    def __init__(self):
        self.base = tempfile.mkdtemp(prefix="rq-disk-")
        self.mounted = []

    def __enter__(self):
        return self

    def mount(self, what, name, *options):
        path = os.path.join(self.base, name)
        os.makedirs(path, exist_ok=True)
        require("mount", "mount", *options, what, path)
        self.mounted.append(path)
        return path

    def unmount(self, path):
        wait_for(lambda: run("umount", path).returncode == 0, "umount " + path)
        self.mounted.remove(path)

    def __exit__(self, *_):
        for path in reversed(self.mounted):
            run("umount", "-l", path)
        shutil.rmtree(self.base, ignore_errors=True)


def refused(n, statement, *words):
    """Whether a write is refused for one of these reasons, at once."""
    status, body = n.request("POST", "/db/execute", [statement], timeout=10)
    return (status != 200 or '"error"' in body) and any(word in body.lower() for word in words)


@contextlib.contextmanager
def node_on_small_disk(size):
    """A node with a table t, and where its disk is mounted."""
    with Mounts() as m:
        base = m.mount("tmpfs", "small", "-t", "tmpfs", "-o", "size=" + size)
        with Cluster(1, base=base + "/c") as c:
            os.makedirs(c.base)
            n = c.nodes[0].start().wait_ready()
            n.execute("CREATE TABLE t(v)")
            yield n, base


def test_full_disk():
    with node_on_small_disk("40m") as (n, base):
        wait_for(lambda: refused(n, "INSERT INTO t SELECT randomblob(1000000)", "full"), "the disk to be full", 60)
        before = n.rows("SELECT count(*) FROM t")[0][0]
        assert before > 5
        subprocess.check_call(["mount", "-o", "remount,size=200m", base])
        wait_for(lambda: n.execute("INSERT INTO t VALUES(2), (randomblob(1000000))"), "writes to be taken again")
        assert n.rows("SELECT count(*) FROM t WHERE v=2") == [[1]]
        n.kill()
        n.start().wait_ready()
        assert n.rows("SELECT count(*) FROM t WHERE v=2") == [[1]]


def test_write_that_no_disk_can_take():
    with node_on_small_disk("60m") as (n, _):
        n.execute("INSERT INTO t VALUES(randomblob(20000000))")
        wait_for(lambda: refused(n, "VACUUM", "disk space for vacuum"), "the VACUUM to be refused")
        response = n.json("POST", "/db/execute", ["INSERT INTO t VALUES(0)", "VACUUM"])
        assert "not enough disk space for VACUUM" in response["warning"] and "error" not in response, response
        assert n.rows("SELECT count(*) FROM t WHERE v = 0") == [[1]]
        n.execute("INSERT INTO t VALUES(1)")
        assert refused(
            n,
            "INSERT INTO t WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM s LIMIT 9000) "
            "SELECT randomblob(9000) FROM s",
            "full",
            "space",
        )
        n.execute("INSERT INTO t VALUES(3)")
        assert n.rows("SELECT count(*), max(v) FROM t WHERE typeof(v)='integer'")[0][1] == 3


def test_write_beyond_the_file_size_limit():
    """As under `ulimit -f`. A quota gives another errno, which the node treats alike."""
    with Cluster(1) as c:
        n = c.start().leader()
        n.execute("CREATE TABLE t(v)")
        resource.prlimit(n.process.pid, resource.RLIMIT_FSIZE, (70_000_000, resource.RLIM_INFINITY))
        assert refused(
            n,
            "INSERT INTO t WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM s LIMIT 12000) "
            "SELECT randomblob(9000) FROM s",
            "it had no effect",
        )
        n.execute("INSERT INTO t VALUES(1)")
        assert n.rows("SELECT v FROM t") == [[1]]


NO_TEMP = [
    "unshare",
    "-m",
    "sh",
    "-c",
    "mount --make-rprivate / && for d in /tmp /var/tmp; do mount --rbind $d $d && "
    "mount -o remount,ro,bind $d || exit 1; done; cd /tmp && exec \"$@\"",
    "sh",
]


def with_rows(c, m, name):
    os.makedirs(c.base)
    n = c.nodes[0]
    n.log_path = os.path.join(m.base, name + ".log")
    return n


FILL = (
    "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 60000) INSERT INTO t "
    "SELECT i, hex(randomblob(65)) FROM c"
)


def test_no_folder_for_temporary_files_but_the_nodes_own():
    """/tmp and the like are read-only, as in a container with a read-only root."""
    with Mounts() as m:
        base = m.mount("tmpfs", "data", "-t", "tmpfs", "-o", "size=200m")
        require("mount in a new namespace", *NO_TEMP, "true")
        assert run(*NO_TEMP, "sh", "-c", "touch /tmp/x || touch /var/tmp/x || touch x").returncode != 0
        with Cluster(1, base=base + "/c") as c:
            n = with_rows(c, m, "no-temp")
            os.makedirs(n.dir + "/sqlite-temp")
            leftover = n.dir + "/sqlite-temp/etilqs_0123"
            open(leftover, "w").close()
            n.start(prefix=NO_TEMP).wait_ready()
            assert not os.path.exists(leftover)
            n.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, v)", FILL, "CREATE INDEX t_v ON t(v)")
            assert n.request("POST", "/db/execute", ["VACUUM"])[0] == 200
            assert n.rows("SELECT count(*) FROM (SELECT v || id AS w FROM t ORDER BY w LIMIT -1 OFFSET 10)") == [
                [59990]
            ]
            assert "stopped applying" not in n.log(), n.log()[-2000:]
            assert os.listdir(n.dir + "/sqlite-temp") == []


def test_temporary_files_elsewhere():
    """SQLITE_TMPDIR is obeyed, refused when it can't be, and named in the log when it is full."""
    with Mounts() as m:
        base = m.mount("tmpfs", "data", "-t", "tmpfs", "-o", "size=200m")
        small = m.mount("tmpfs", "small", "-t", "tmpfs", "-o", "size=1m")
        with Cluster(1, base=base + "/c") as c:
            n = with_rows(c, m, "elsewhere")
            n.start(prefix=["env", "SQLITE_TMPDIR=/nowhere"])
            assert n.process.wait(10) == 1
            assert "SQLITE_TMPDIR is /nowhere, which is not a writable directory" in n.log(), n.log()[-2000:]
            n.start(prefix=["env", "SQLITE_TMPDIR=" + small]).wait_ready()
            n.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, v)", FILL)
            assert refused(n, "CREATE INDEX t_v ON t(v)", "database or disk is full")
            wait_for(lambda: "temporary file write: database or disk is full" in n.log(), "the log to name the cause")
            subprocess.check_call(["mount", "-o", "remount,size=100m", small])
            n.execute("CREATE INDEX t_v ON t(v)")
            assert n.rows("SELECT count(*) FROM sqlite_schema WHERE name='t_v'") == [[1]]


class FailingDisk:
    """An ext4 file system on a device that is larger than what holds it: beyond that, writes fail with EIO, and ext4
    goes read-only."""

    def __init__(self, mounts, megabytes):
        self.mounts = mounts
        self.backing = mounts.mount("tmpfs", "backing", "-t", "tmpfs", "-o", "size=%dm" % megabytes)
        self.image = self.backing + "/image"
        with open(self.image, "wb") as f:
            f.truncate(400 << 20)
        require("create a file system", "mkfs.ext4", "-q", "-E", "lazy_itable_init=0,nodiscard", self.image)
        self.path = mounts.mount(self.image, "disk", "-o", "loop,errors=remount-ro")

    def heal(self):
        self.mounts.unmount(self.path)
        subprocess.check_call(["mount", "-o", "remount,size=500m", self.backing])
        assert run("e2fsck", "-fy", self.image).returncode in (0, 1)
        self.mounts.mount(self.image, "disk", "-o", "loop")


def fill_until_it_fails(node, reads_from):
    """Rows of 300 kB until one is not acknowledged, or the node has handed over without an error; which were."""
    acknowledged = set()
    for i in range(2000):
        try:
            if node.state() != "Leader":  # the other nodes would accept more than fits on its disk
                print("     handed over after %d rows" % i)
                break
            status, body = node.request(
                "POST", "/db/execute", ["INSERT INTO t(id, v) VALUES(%d, randomblob(300000))" % i], timeout=15
            )
        except OSError:
            break
        if status != 200 or '"error"' in body:
            print("     refused with %d %s" % (status, body.strip()[:160]))
            break
        acknowledged.add(i)
    assert len(acknowledged) > 20, "only %d rows were taken" % len(acknowledged)
    return acknowledged


def ids(node, level):
    return {row[0] for row in node.rows("SELECT id FROM t", level=level)}


def test_device_that_fails_under_a_single_node():
    with Mounts() as m:
        disk = FailingDisk(m, 90)
        with Cluster(1, base=disk.path + "/c") as c:
            os.makedirs(c.base)
            n = c.nodes[0]
            n.log_path = os.path.join(m.base, "log")
            n.start().wait_ready()
            n.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, v)")
            acknowledged = fill_until_it_fails(n, n)
            wait_for(
                lambda: refused(
                    n,
                    "INSERT INTO t(id) VALUES(1000000)",
                    "i/o",
                    "input/output",
                    "read-only",
                    "stopped",
                    "leader",
                    "full",
                    "disk has failed",
                    "not writable",
                ),
                "writes to be refused",
                20,
            )
            why = wait_for(
                lambda: [text for status, text in [n.request("GET", "/readyz")] if "disk not ok" in text],
                "it says what ails it",
                10,
            )[0]
            if "the database could not be synced" in why:  # what it shows may be lost
                assert "disk has failed" in n.request("POST", "/db/query?level=none", ["SELECT id FROM t"])[1]
            else:
                assert ids(n, "none") >= acknowledged and ids(n, "weak") >= acknowledged, "reads go on"
            n.kill()
            disk.heal()
            n.start().wait_ready(60)
            assert ids(n, "strong") >= acknowledged
            assert n.rows("PRAGMA integrity_check") == [["ok"]]
            n.execute("INSERT INTO t(id) VALUES(2000000)")
            n.stop()


def test_device_that_fails_under_one_of_three():
    with Mounts() as m:
        disk = FailingDisk(m, 90)
        with Cluster(3, base=m.base + "/c") as c:
            os.makedirs(c.base)
            c.nodes[0].dir = disk.path + "/n1"
            c.start()
            n = c.nodes[0]
            assert c.leader() is n
            n.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, v)")
            acknowledged = fill_until_it_fails(n, n)
            others = [x for x in c.nodes if x is not n]
            wait_for(lambda: any(x.alive() and x.state() == "Leader" for x in others), "another one leads", 30)
            leader = next(x for x in others if x.state() == "Leader")
            wait_for(lambda: leader.execute("INSERT INTO t(id) VALUES(1000000)"), "writes through the others", 20)
            assert ids(leader, "linearizable") >= acknowledged
            wait_for(
                lambda: ids(n, "weak") == ids(leader, "linearizable"),
                "the broken one sends reads to the new leader",
                30,
            )
            n.kill()
            disk.heal()
            n.start().wait_ready(60)
            leader.execute("INSERT INTO t(id) VALUES(1000001)")
            wait_for(lambda: ids(n, "none") == ids(leader, "linearizable"), "the healed one follows", 30)
            assert n.rows("PRAGMA integrity_check", level="none") == [["ok"]]
            n.stop()


if __name__ == "__main__":
    run_tests("disk", globals())

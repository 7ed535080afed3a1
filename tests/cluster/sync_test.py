#!/usr/bin/env python3
"""Syncs that fail for a while, injected by strace: the node waits, begins anew in the same process, and nothing that
was acknowledged is lost.

Needs the right to trace; else all is skipped.

usage: sync_test.py [name...]
"""
import contextlib
import os
import signal
import socket
import subprocess
import threading
import time

from harness import SHORT_TIMEOUTS, Cluster, Skip, Writers, assert_equal_databases, require_tracing, run_tests, wait_for

SYNCS = "fsync,fdatasync"
YOUNG = 5  # s: so old is a process before it gives way to the next


def tracer(calls, error, paths=()):
    return (
        ["strace", "-f", "-o", "/dev/null"]
        + [word for path in paths for word in ("-P", path)]
        + ["-e", "trace=" + calls, "-e", "inject=%s:%s" % (calls, error)]
    )


@contextlib.contextmanager
def failing(nodes, error="error=EIO", calls=SYNCS, paths=()):
    """While it lasts these calls of the running nodes fail."""
    require_tracing()
    tracers = []
    try:
        for n in nodes:
            t = subprocess.Popen(
                tracer(calls, error, [os.path.join(n.dir, path) for path in paths]) + ["-p", str(n.process.pid)],
                stderr=subprocess.PIPE,
                text=True,
            )
            tracers.append(t)
            assert "attached" in t.stderr.readline()
        yield
    finally:
        for t in tracers:
            t.send_signal(signal.SIGINT)  # lets go of the node
        for t in tracers:
            t.wait(20)
            t.stderr.close()


def traced(node):
    """The process id of a node that was started under strace."""
    with open("/proc/%d/task/%d/children" % (node.process.pid, node.process.pid)) as f:
        return int(f.read().split()[0])


def failures(node):
    return node.json("GET", "/debug/vars")["store"]["num_disk_failures"]


def not_ready(node):
    status, text = node.request("GET", "/readyz")
    return status == 503 and "disk not ok" in text and text


def wait_begun_anew(node, times=1):
    wait_for(lambda: node.alive() and failures(node) == times and node.ready(), "%s has begun anew" % node.id, 30)


def provoke(nodes):
    """Something to sync; whether it is answered doesn't matter."""
    for n in nodes:
        with contextlib.suppress(OSError):
            n.request("POST", "/db/execute?timeout=1s", ["INSERT INTO t(v) VALUES(-1)"], timeout=3)


def test_syncs_of_all_nodes_fail_for_two_seconds():
    for error in ("error=EIO", "error=ENOSPC"):
        with Cluster(3, SHORT_TIMEOUTS) as c:
            c.start()
            c.nodes[0].execute("CREATE TABLE t(v)")
            pids, started = [n.process.pid for n in c.nodes], time.monotonic()
            with Writers(c.live) as writers:
                wait_for(lambda: len(writers.acknowledged) > 50, "writes")
                with failing(c.nodes, error):
                    begun = time.monotonic()
                    # Without a majority the last one has nothing to sync.
                    wait_for(lambda: sum(1 for n in c.nodes if not_ready(n)) >= 2, "two say what ails them", 10)
                    wait_for(lambda: time.monotonic() > max(begun + 2, started + YOUNG), "two seconds")
                healed = writers.set_mark()
                wait_for(lambda: writers.first_success, "a write", 30)
                took = writers.first_success - healed
                print("     %s: a write %.2f s after the disks were back" % (error, took))
                for n in c.nodes:
                    n.wait_ready()
            assert sum(failures(n) for n in c.nodes) >= 2
            assert took < 4, took
            assert [n.process.pid for n in c.nodes] == pids and all(n.alive() for n in c.nodes)
            c.settle()
            writers.check(c.leader().rows("SELECT v FROM t WHERE v > 0", level="strong"))
            assert_equal_databases(c)


def test_one_node_after_the_other():
    """Each failed once, at different times: the cluster is as whole as before."""
    with Cluster(3, SHORT_TIMEOUTS) as c:
        c.start()
        c.nodes[0].execute("CREATE TABLE t(v)")
        for n in (c.leader(), c.followers()[0]):
            others = [x for x in c.nodes if x is not n]
            with failing([n]):
                provoke([n])
                wait_for(lambda: not_ready(n), "it says what ails it", 10)
                leader = wait_for(
                    lambda: next((x for x in others if x.state() == "Leader"), None), "another one leads", 10
                )
                leader.execute("INSERT INTO t(v) VALUES(1)")
                n.execute("INSERT INTO t(v) VALUES(2)")  # forwarded
                assert n.rows(
                    "SELECT count(*) FROM t WHERE v > 0", level="none"
                ), "reads go on while only the log has failed"
            wait_begun_anew(n)
            assert (
                n.log().count("disk failure; ") == 1 and n.log().count("restarting this node") == 1
            ), n.log()[-3000:]
        c.nodes[2].kill()
        wait_for(
            lambda: "error" not in c.nodes[0].execute("INSERT INTO t(v) VALUES(3)")[0],
            "both that had failed vote again",
            20,
        )
        c.nodes[2].start().wait_ready()
        assert_equal_databases(c)


def test_a_database_that_can_not_be_synced():
    """Its log works, so it votes; but it serves no row, and does not lead."""
    with Cluster(3, SHORT_TIMEOUTS) as c:
        c.start()
        n = c.leader()
        n.execute("CREATE TABLE t(v)", "INSERT INTO t(v) VALUES(1)")
        with failing([n], paths=["db.sqlite-wal"]):
            n.request("POST", "/snapshot")
            text = wait_for(lambda: not_ready(n), "it says what ails it", 10)
            assert "the database could not be synced" in text, text
            wait_for(lambda: n.state() == "Follower" and n.leader(), "another one leads, and it knows", 10)
            assert n.rows("SELECT v FROM t", level="none") == [[1]], "answered by the leader"
            c.leader().execute("INSERT INTO t(v) VALUES(2)")
            wait_for(
                lambda: n.status()["store"]["raft"]["last_log_index"]
                == c.leader().status()["store"]["raft"]["last_log_index"],
                "its log goes on",
                10,
            )
        wait_begun_anew(n)
        assert_equal_databases(c)


def test_a_failed_disk_that_only_apply_has_noticed():
    """Writes are then refused before they reach the Raft log, so no later sync would report the failure."""
    with Cluster(1) as c:
        n = c.start().nodes[0]
        n.execute("CREATE TABLE t(v)", "INSERT INTO t(v) VALUES(1)")

        def write_until_apply_stops():
            for _ in range(100):  # SQLite resets its WAL after a checkpoint, and the ledger is then replaced
                n.request("POST", "/snapshot")
                if "may still take effect" in n.request("POST", "/db/execute", ["INSERT INTO t(v) VALUES(-1)"])[1]:
                    return
            raise AssertionError("apply did not stop")

        with failing([n], paths=["db.ledger.new", "staging/disk-probe"]):
            write_until_apply_stops()
            assert "db.ledger.new: Input/output error" in wait_for(lambda: not_ready(n), "the disk failure", 10)
            assert n.rows("SELECT v FROM t WHERE v > 0", level="none") == [[1]]
            applied = n.rows("SELECT count(*) FROM t", level="none")[0][0]
        wait_begun_anew(n)
        assert n.rows("SELECT count(*) FROM t", level="strong") == [[applied + 1]], "the stopped entry is applied once"


def test_a_part_of_the_database_that_can_not_be_read():
    """Another member has it; who is alone serves the rest and says so. Nobody ends."""
    for size in (3, 1):
        with Cluster(size) as c:
            c.start()
            n = c.followers()[0] if size > 1 else c.nodes[0]
            c.leader().execute("CREATE TABLE t(v)", "INSERT INTO t(v) VALUES(randomblob(100000))")
            c.settle()
            assert n.request("POST", "/snapshot")[0] == 200
            wait_for(lambda: os.path.getsize(os.path.join(n.dir, "db.sqlite")) > 100000, "the checkpoint")
            line = "is quarantined and does not serve its database" if size > 1 else "no other node has a copy"
            with failing([n], calls="pread64,preadv2", paths=["db.sqlite"]):

                def found():
                    with contextlib.suppress(ValueError):
                        c.leader().execute(
                            "CREATE TABLE IF NOT EXISTS u(v)", timeout=5
                        )  # readers forget what they had read
                        n.rows("SELECT length(v) FROM t", level="none")
                    return line in n.log()

                wait_for(found, line, 20, pause=0.1)
            assert n.alive()
            wait_for(
                lambda: n.ready() and n.rows("SELECT length(v) FROM t", level="none") == [[100000]],
                "it serves all of it",
                30,
            )
            if size > 1:
                n.wait_log("resynchronized: ")
                assert_equal_databases(c)


def test_a_single_node():
    with Cluster(1) as c:
        c.start()
        n = c.nodes[0]
        n.execute("CREATE TABLE t(v)", "INSERT INTO t(v) VALUES(1)")
        with failing([n]):
            provoke([n])
            wait_for(lambda: not_ready(n), "it says what ails it", 10)
            assert n.request("GET", "/readyz?noleader")[0] == 200, "it lives"
            assert n.rows("SELECT v FROM t WHERE v > 0", level="none") == [[1]]
        wait_begun_anew(n)
        n.execute("INSERT INTO t(v) VALUES(2)")
        assert n.rows("SELECT v FROM t WHERE v > 0", level="strong") == [[1], [2]]
        assert open("/proc/%d/comm" % n.process.pid).read() == "rqlited\n"
        assert "RQLITED_AFTER" in open("/proc/%d/environ" % n.process.pid).read()
        assert n.stop() == 0


def test_pages_that_wait_for_the_disk_hold_nobody_up():
    """/status looks at each file of the data directory. While that hangs, a machine with one network thread goes on."""
    with Cluster(1) as c:
        n = c.start().nodes[0]
        n.execute("CREATE TABLE t(v)")
        pages = []
        with failing([n], error="delay_enter=60000000", calls="getdents64"):  # until the end of this block
            asking = [
                threading.Thread(target=lambda path=path: pages.append(n.request("GET", path)[0]))
                for path in ("/status", "/status?key=store")
            ]
            for t in asking:
                t.start()
            time.sleep(0.3)  # they are there
            for _ in range(20):
                n.execute("INSERT INTO t(v) VALUES(1)")
                assert n.rows("SELECT count(*) FROM t")
            assert not pages, pages
        for t in asking:
            t.join()
        assert pages == [200, 200], pages


def test_a_start_that_meets_the_error():
    """A member waits for its disk, says so, and ends when it is told to; who has no data yet ends at once."""
    with Cluster(1) as c:
        n = c.nodes[0]
        n.start(prefix=tracer(SYNCS, "error=EIO"))
        assert n.process.wait(20) == 1
        n.start().wait_ready().execute("CREATE TABLE t(v)", "INSERT INTO t(v) VALUES(1)")
        n.kill()
        n.start(prefix=tracer(SYNCS, "error=EIO"))
        wait_for(lambda: not_ready(n), "it says what ails it", 20)
        assert "store not open" in n.request("POST", "/db/query", ["SELECT v FROM t"])[1]
        os.kill(traced(n), signal.SIGTERM)
        assert n.process.wait(10) == 0
        n.start().wait_ready()
        assert n.rows("SELECT v FROM t") == [[1]]


def test_a_stop_signal_ends_every_wait():
    with Cluster(1) as c:
        c.start()
        n = c.nodes[0]
        n.execute("CREATE TABLE t(v)")
        for line in ("will restart when the disk", "restarting this node", "RQLITED"):
            seen = n.log().count(line)
            with contextlib.ExitStack() as stack:
                if line == "will restart when the disk":
                    stack.enter_context(failing([n]))
                    provoke([n])
                    wait_for(lambda: n.log().count(line) > seen, line, 20)
                    assert n.stop(seconds=10) == 0
                else:
                    with failing([n]):
                        provoke([n])
                        wait_for(lambda: not_ready(n), "it says what ails it", 10)
                    old = n.log().count("rqlited starting")
                    wait_for(
                        lambda: n.log().count(line) > seen or n.log().count("rqlited starting") > old, line, 20, pause=0
                    )
                    assert n.stop(seconds=10) == 0
            n.start().wait_ready()


class Silent:
    """An address that takes connections and never says a word."""

    def __enter__(self):
        self.socket = socket.create_server(("127.0.0.1", 0))
        return "127.0.0.1:%d" % self.socket.getsockname()[1]

    def __exit__(self, *_):
        self.socket.close()


def test_a_start_ends_within_a_second_of_the_signal():
    with Cluster(1) as c, Silent() as silent:
        n = c.nodes[0]

        def ends(what, line, code, **how):
            before = n.log().count(line) if os.path.exists(n.log_path) else 0
            n.start(**how)
            wait_for(lambda: n.log().count(line) > before, line, 20)
            begun = time.monotonic()
            assert n.stop(seconds=10) == code, (what, n.process.returncode, n.log()[-2000:])
            took = time.monotonic() - begun
            print("     %-40s %.2f s" % (what, took))
            assert took < 1, (what, took)

        ends("joining an address that is silent", "checking that supplied join addresses", 1, join=[silent])
        ends("joining an address that refuses", "failed to join", 1, join=["127.0.0.1:1"])
        ends(
            "waiting to be founded",
            "checking that supplied join addresses",
            1,
            join=["127.0.0.1:1"],
            extra=["-bootstrap-expect", "3"],
        )
        n.start().wait_ready().execute("CREATE TABLE t(v)", "INSERT INTO t(v) VALUES(1)")
        n.kill()
        for what, file, line in (
            ("while the directory is read", "node.json", "rqlited starting"),
            ("while the database is opened", "db.ledger", "opening store"),
        ):
            path = os.path.join(n.dir, file)
            os.rename(path, path + ".kept")
            os.mkfifo(path)  # who opens it waits for ever
            ends(what, line, 0)
            os.rename(path + ".kept", path)
        n.start().wait_ready()
        assert n.rows("SELECT v FROM t") == [[1]]


def main():
    try:
        require_tracing()
    except Skip as reason:
        print("sync: skipped, %s" % reason)
        return
    run_tests("sync", globals())


if __name__ == "__main__":
    main()

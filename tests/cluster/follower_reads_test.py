#!/usr/bin/env python3
"""A read that a follower serves itself returns what the leader would (docs/design/0029-follower-reads.md)."""

import contextlib
import ctypes
import json
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import LONG, Cluster, require_tracing, run_tests, wait_for
from history_harness import shifted_clock
from secure_nodes import basic

PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT, WAIT_ALL = 17, 0x4206, 0x4207, 0x40000000
READ = "SELECT v FROM t"


@contextlib.contextmanager
def apply_thread_stopped(node):
    def ptrace(request):
        assert ctypes.CDLL(None).ptrace(request, thread, None, None) == 0

    [task] = [one for one in Path(f"/proc/{node.process.pid}/task").iterdir() if name_of(one) == "apply"]
    thread = int(task.name)
    wait_for(lambda: (task / "stat").read_text().rpartition(") ")[2].startswith("S"), "an idle apply thread")
    ptrace(PTRACE_SEIZE)
    ptrace(PTRACE_INTERRUPT)
    os.waitpid(thread, WAIT_ALL)
    try:
        yield
    finally:
        ptrace(PTRACE_DETACH)


def name_of(task):
    with contextlib.suppress(OSError):  # it has ended
        return (task / "comm").read_text().strip()


def served_itself(node, headers=None):
    return json.loads(node.request("GET", "/debug/vars", headers=headers)[1])["proxy"]["follower_reads"]


def with_counter(cluster):
    leader = cluster.start().leader()
    leader.execute("CREATE TABLE t(v)", "INSERT INTO t VALUES(0)")
    follower = cluster.followers()[0]
    wait_for(lambda: follower.rows(READ) == [[0]] and served_itself(follower), "a read on the follower")
    return leader, follower


def test_reads_never_miss_an_acknowledged_write_or_go_back_on_another_node():
    def write():
        while not done.is_set():
            leader.execute("UPDATE t SET v = v + 1")
            acknowledged[0] += 1

    with Cluster(3) as cluster:
        leader, follower = with_counter(cluster)
        acknowledged, done, seen = [0], threading.Event(), 0
        writer = threading.Thread(target=write)
        writer.start()
        try:
            for level in ("weak", "linearizable") * (2000 if LONG else 60):
                for node in cluster.nodes:
                    least = max(seen, acknowledged[0])
                    [[seen]] = node.rows(READ, level)
                    assert seen >= least, (node.id, level, seen, least)
        finally:
            done.set()
            writer.join()
        assert seen > 0 and served_itself(follower) > 1


def test_a_follower_that_is_behind_or_ahead_returns_the_state_of_the_leader():
    require_tracing()
    with Cluster(3) as cluster:
        leader, follower = with_counter(cluster)
        with apply_thread_stopped(follower):
            leader.execute("UPDATE t SET v = 1")
            assert [follower.rows(READ, level) for level in ("weak", "linearizable", "none")] == [[[1]], [[1]], [[0]]]
        before = served_itself(follower)
        wait_for(lambda: follower.rows(READ) == [[1]] and served_itself(follower) > before, "it to serve reads again")
        with apply_thread_stopped(leader):  # an operator can still stop this write
            write = threading.Thread(target=leader.execute, args=["UPDATE t SET v = 2"])
            write.start()
            wait_for(lambda: follower.rows(READ, "none") == [[2]], "the follower to be ahead")
            assert follower.rows(READ) == [[1]]
        write.join()
        assert follower.rows(READ) == [[2]]


def test_reads_do_not_wait_for_a_write_that_the_leader_has_yet_to_apply():
    require_tracing()
    with Cluster(3) as cluster:
        leader, follower = with_counter(cluster)
        leader.execute("UPDATE t SET v = 1")
        with apply_thread_stopped(leader):
            write = threading.Thread(target=leader.execute, args=["UPDATE t SET v = 2"])
            write.start()
            wait_for(lambda: follower.rows(READ, "none") == [[2]], "the write to be committed")
            for node in (leader, follower):
                assert node.rows(READ, "linearizable") == [[1]]
                for path, statements in (
                    ("query?tx=readonly", [READ]),
                    ("session?linearizable_timeout=2s", ["BEGIN", READ]),
                ):
                    assert node.json("POST", "/db/" + path, statements)["results"][-1]["values"] == [[1]]
        write.join()
        assert follower.rows(READ, "linearizable") == [[2]]


def test_a_transaction_that_may_write_waits_only_for_a_schema_change():
    def begin():
        response = leader.json("POST", "/db/session?linearizable_timeout=1h&close", ["BEGIN", READ])
        return response["results"][-1]["values"]

    require_tracing()
    with Cluster(3) as cluster, ThreadPoolExecutor(3) as pool:
        leader, follower = with_counter(cluster)
        with apply_thread_stopped(leader):
            pool.submit(leader.execute, "UPDATE t SET v = 1")
            wait_for(lambda: follower.rows(READ, "none") == [[1]], "the write to be committed")
            assert begin() == [[0]]
        cluster.settle()
        with apply_thread_stopped(leader):
            pool.submit(leader.execute, "CREATE TABLE u(v)", "UPDATE t SET v = 2")
            wait_for(lambda: follower.rows(READ, "none") == [[2]], "the write to be committed")
            transaction = pool.submit(begin)
            wait_for(lambda: leader.json("GET", "/activity")["transactions"], "the transaction to begin")
            for _ in range(10):
                assert leader.rows(READ, "linearizable") == [[1]]
        assert transaction.result() == [[2]]


def test_a_follower_reads_with_the_time_of_the_leader():
    def age_of_row(level):
        return follower.rows("SELECT unixepoch('subsec') - v FROM t", level)[0][0]

    def reads_itself(level):
        before = served_itself(follower)
        ages.append(age_of_row(level))
        return served_itself(follower) > before

    with Cluster(2) as cluster:
        leader, follower = cluster.nodes
        leader.start().wait_ready().execute("CREATE TABLE t AS SELECT unixepoch('subsec') AS v")
        follower.start(join=[leader.raft_addr], prefix=shifted_clock("-2h")).wait_ready()
        ages = []
        wait_for(lambda: reads_itself("weak") and reads_itself("linearizable"), "reads on the follower")
        assert all(0 <= age < 3600 for age in ages), ages
        assert age_of_row("none") < -3600
        follower.stop()  # libfaketime then removes its shared memory


def test_long_reads_and_pragmas_still_run_on_the_leader():
    endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"
    with Cluster(2) as cluster:
        leader, follower = with_counter(cluster)
        assert follower.rows("PRAGMA database_list") == leader.rows("PRAGMA database_list")
        assert follower.json("POST", "/db/query?timeout=2s&db_timeout=20s", [endless])["error"] == "i/o timeout"


def test_the_leader_authorizes_each_read():
    def write_users(node, app_may):
        users = [{"username": "*", "perms": ["status", "ready", "join"]}]
        users += [
            {"username": name, "password": "pw", "perms": may} for name, may in (("app", app_may), ("ok", ["all"]))
        ]
        Path(cluster.base, node.id + ".json").write_text(json.dumps(users))

    def status_of(user):
        return follower.request("POST", "/db/query", ["SELECT 1"], headers=basic(user, "pw"))[0]

    with Cluster(2) as cluster:
        for node in cluster.nodes:
            write_users(node, ["query"])
            node.args += ["-auth", os.path.join(cluster.base, node.id + ".json")]
        leader, [follower] = cluster.start().leader(), cluster.followers()
        wait_for(lambda: status_of("app") == 200 and served_itself(follower), "a read on the follower")
        write_users(leader, ["execute"])
        wait_for(lambda: "reloaded credentials" in leader.log(), "the leader to reload its users")
        assert (status_of("app"), status_of("ok")) == (401, 200)


if __name__ == "__main__":
    run_tests("follower reads", globals())

#!/usr/bin/env python3
"""Writes that run long or never end: -write-timeout, cancel and `recover -skip` stop them, and nothing else is lost.

usage: runaway_test.py [NAME...]     (RQLITED: the binary;
                                      RQ_LONG_SECONDS: how long the write that must succeed runs, 1 by default)
"""

import contextlib
import json
import os
import re
import signal
import socket
import sqlite3
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "torture"))
import harness
import network
from event_source import Refused, json_lines, next_change
from harness import BINARY, SHORT_TIMEOUTS, Cluster, assert_equal_databases, wait_for
from snapshot_test import cut_all
from sql_test import SAMPLE

SERIES = "WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g%s) "
ENDLESS = SERIES % "" + "INSERT INTO t SELECT 'secret' FROM g WHERE i<10"
COSTLY = SERIES % "" + "INSERT INTO t SELECT i FROM g WHERE length(hex(zeroblob(60000000+i)))=0"
TIMED_OUT = "statement stopped because its request exceeded -write-timeout; it had no effect"
CANCELED = "statement canceled by an operator; it had no effect"
LATE_HOLD = harness.raft_timeouts(20)  # a Raft tick of one second
background = ThreadPoolExecutor(16)


def slow(seconds, value):
    """Inserts one row after about that long."""
    with contextlib.closing(sqlite3.connect(":memory:")) as db:
        begun = time.process_time()
        db.execute(SERIES % " LIMIT 300000" + "SELECT count(*) FROM g").fetchall()
        rows = int(300000 * seconds / (time.process_time() - begun))
    return SERIES % f" LIMIT {rows}" + f"INSERT INTO t SELECT {value} FROM g WHERE i={rows}"


def gated(gate, seconds=0.01):
    """Inserts 1, but not before that file exists. The server can be much faster than slow() expects."""
    return slow(seconds, 1) + f" AND await('{gate}')"


def insert(value):
    return f"INSERT INTO t VALUES({value})"


def errors(node, statements, path="/db/execute", headers=None):
    status, body = node.request("POST", path, statements, 120, headers)
    assert status == 200, (status, body)
    response = json.loads(body)
    return response.get("error") or [result.get("error") for result in response["results"]]


def values(node, level="linearizable"):
    return [row[0] for row in node.rows("SELECT v FROM t ORDER BY rowid", level)]


def running(node):
    """The node's entry in /activity for a write that it is applying."""

    def find():
        listed = node.json("GET", "/activity")["statements"]
        applied = (s for s in listed if s["node"] == node.id and "-w" in s["id"])  # at its start it has another ID
        return next((s for s in applied if s["state"] == "running" and "g" in s["sql"]), None)

    return wait_for(find, "a running write on " + node.id)


def cancel(node, through=None):
    return (through or node).request("POST", "/activity/cancel", {"id": running(node)["id"]})


def wait_held(nodes, index):
    """The hold is the entry after the write, if nothing else was written."""
    for node in nodes:
        wait_for(lambda n=node: n.status()["store"]["raft"]["commit_index"] > index, "the hold on " + node.id)


@contextlib.contextmanager
def cluster(size, args=()):
    with Cluster(size, args) as c:
        c.start().leader().execute("CREATE TABLE t(v)")
        c.settle()
        yield c


def test_timeout_stops_only_the_statement():
    with cluster(3, ["-write-timeout", "400ms", "-watch"]) as c:
        leader, follower = c.leader(), c.followers()[0]
        key = {"Idempotency-Key": "k"}
        for _ in range(2):
            assert errors(follower, [insert(1), ENDLESS, insert(2)], headers=key) == [None, TIMED_OUT, None]
        assert errors(leader, [insert(0), ENDLESS, insert(0)], "/db/request?transaction") == [None, TIMED_OUT]
        assert errors(leader, ["BEGIN; " + ENDLESS, insert(0), "ROLLBACK"]) == [TIMED_OUT] * 3
        assert errors(leader, [insert(0)] + [ENDLESS] * 50) == [TIMED_OUT] * 51
        assert errors(leader, [COSTLY]) == [TIMED_OUT]
        assert errors(leader, [ENDLESS], "/db/execute?db_timeout=1h") == ["execute timeout"]
        for statement in (insert(3), ENDLESS, insert(4), ENDLESS, insert(5)):
            follower.json("POST", "/db/execute?queue", [statement])
        follower.json("POST", "/db/execute?queue&wait", [insert(6)])
        assert values(leader) == [1, 2, 3, 4, 5, 6]
        assert_equal_databases(c)
        assert not any("secret" in node.log() or "quarantine" in node.log() for node in c.nodes)


def test_a_blocked_log_does_not_cost_the_leadership():
    with Cluster(3, ["-write-timeout", "400ms", *harness.raft_timeouts(2)]) as c:
        leader, pipe = c.nodes[0], os.path.join(c.base, "stderr")
        os.mkfifo(pipe)
        with open(pipe, "r+b", 0, opener=lambda path, flags: os.open(path, flags | os.O_NONBLOCK)) as log:
            leader.start(prefix=["sh", "-c", 'exec "$@" 2> "$0"', pipe]).wait_ready()
            for node in c.nodes[1:]:
                node.start(join=[leader.raft_addr]).wait_ready()
            c.wait_voters(3)
            leader.execute("CREATE TABLE t(v)")
            term = leader.status()["store"]["raft"]["term"]
            while log.write(b"\n"):
                pass
            refused = socket.create_connection((leader.host, leader.raft))  # the peer thread logs this
            with refused, contextlib.suppress(ConnectionError):
                refused.sendall(b"GET / HTTP/1.1\r\n\r\n")
            for value in (1, 2):
                written = background.submit(errors, leader, [ENDLESS, insert(value)])
                assert written.result(30) == [TIMED_OUT, None]
            assert leader.status()["store"]["raft"]["term"] == term
            received = bytearray()
            wait_for(lambda: received.extend(log.read() or b"") or received.count(b"stopping a") == 2, "the lines")
            assert b"refused" in received


def test_timeout_in_transactions_and_libsql():
    with cluster(1, ["-write-timeout", "300ms", "-extensions-path", SAMPLE]) as c:
        node = c.leader()

        def pipeline(*statements, baton=None):
            requests = [{"type": "execute", "stmt": {"sql": sql}} for sql in statements]
            return node.json("POST", "/v2/pipeline", {"baton": baton, "requests": requests})

        assert TIMED_OUT in pipeline(ENDLESS)["results"][0]["error"]["message"]
        requests = [{"type": "execute", "stmt": {"sql": sql}} for sql in ("BEGIN", insert(0), ENDLESS)]
        status, body = node.request("POST", "/v2/pipeline", {"requests": requests})
        assert status == 400 and "-write-timeout" in body, (status, body)
        # Each statement fits into the timeout, but COMMIT runs them all again. There, one statement is let through
        # every 30 ms until the node has decided to stop the write: one that ends before its hold is synced commits.
        gates = [Path(c.base) / f"gate{i}" for i in range(500)]
        for gate in gates:
            gate.touch()
        opened = pipeline("BEGIN", "SELECT count(*) FROM t", *(insert(f"await('{gate}')") for gate in gates))
        assert all(result["type"] == "ok" for result in opened["results"]), opened
        for gate in gates:
            gate.unlink()
        stops = node.log().count("that exceeded -write-timeout")
        commit = background.submit(pipeline, "COMMIT", baton=opened["baton"])

        def stopped():
            assert gates, "COMMIT was not stopped"
            gates.pop(0).touch()
            return node.log().count("that exceeded -write-timeout") > stops

        wait_for(stopped, "the decision to stop COMMIT", pause=0.03)
        for gate in gates:
            gate.touch()
        assert "-write-timeout" in commit.result()["results"][0]["error"]["message"], commit.result()
        status, body = node.request("POST", "/db/load", slow(0.6, 1), headers={"Content-Type": "text/plain"})
        assert status == 200 and "error" not in body, body
        assert values(node) == [1]


def test_a_write_that_needs_too_much_memory_is_stopped():
    def peak_mib(node):
        with open(f"/proc/{node.process.pid}/status") as status:
            return int(re.search(r"VmHWM:\s*(\d+)", status.read())[1]) >> 10

    concats = ", ".join(f"length(group_concat(hex(zeroblob(50000)), '{n}'))" for n in range(3))
    greedy = SERIES % " LIMIT 2000" + f"SELECT {concats} FROM g"  # 600 MB
    write = SERIES % " LIMIT 2000" + f"INSERT INTO t SELECT max({concats}) FROM g"
    stopped = "statement stopped because it needs more memory than the leader has; it had no effect"
    with cluster(3, ["-memory-limit", "192MiB"]) as c:
        follower = c.followers()[0]
        assert errors(follower, [write]) == [stopped]
        assert errors(follower, [greedy, insert(1)], "/db/request") == [stopped, None]
        assert stopped in follower.request("POST", "/db/execute?db_timeout=1m", [write])[1]
        follower.execute(insert(2))
        assert values(follower) == [1, 2]
        assert_equal_databases(c)
        sanitized = "san" in os.path.relpath(BINARY, os.path.dirname(__file__))
        assert sanitized or max(map(peak_mib, c.nodes)) < 250, [peak_mib(node) for node in c.nodes]


def test_a_long_write_runs_once():
    with cluster(3, ["-extensions-path", SAMPLE]) as c:
        leader, gate = c.leader(), Path(c.base) / "gate"
        before = leader.applied()
        write = background.submit(errors, leader, [gated(gate, float(os.environ.get("RQ_LONG_SECONDS", "1")))])
        wait_held([leader], before + 1)
        later = background.submit(errors, leader, [insert(2)])
        gate.touch()
        assert (write.result(), later.result(), values(leader)) == ([None], [None], [1, 2])
        assert leader.applied() == before + 4  # the two writes, a hold and a release
        assert_equal_databases(c)


def test_cancel_after_a_leader_change():
    with cluster(3, SHORT_TIMEOUTS) as c:
        old = c.leader()
        index = old.applied() + 1
        background.submit(errors, old, [insert(1), ENDLESS, insert(2)])
        wait_held(c.nodes, index)
        background.submit(errors, old, [ENDLESS])
        wait_held(c.nodes, index + 1)
        old.kill()
        new, follower = c.leader(), c.followers()[0]
        later = background.submit(errors, follower, [insert(3)])
        first = running(new)["id"]
        assert cancel(new, follower)[0] == 200
        wait_for(lambda: running(new)["id"] != first and cancel(new)[0] == 200, "the second cancel")
        assert later.result() == [None]
        old.start().wait_ready()
        assert values(new) == [1, 2, 3]
        assert_equal_databases(c)
        assert not any("quarantine" in node.log() for node in c.nodes)


def test_a_former_leader_says_why_it_cannot_cancel():
    with cluster(3) as c:
        old = c.leader()
        index = old.applied() + 1
        background.submit(errors, old, [ENDLESS])
        wait_held(c.nodes, index)
        write = {"id": running(old)["id"]}
        old.request("POST", "/leader?wait")
        wait_for(lambda: old.state() == "Follower", "the transfer")
        status, body = old.request("POST", "/activity/cancel", write)
        assert status == 409 and "only the leader can stop a write" in body, (status, body)


def test_restarts_of_a_single_node_during_a_hold():
    with cluster(1) as c:
        node = c.leader()
        trial = background.submit(errors, node, [ENDLESS], "/db/execute?db_timeout=1h")
        assert cancel(node)[0] == 200
        assert trial.result() == CANCELED
        index = node.applied() + 1
        background.submit(errors, node, [insert(1), ENDLESS])
        wait_held([node], index)
        assert node.stop() == 0
        running(node.start())
        node.kill()
        node.start(extra=["-write-timeout", "300ms"]).wait_ready()
        write = background.submit(errors, node, [insert(2)])
        assert (write.result(), values(node)) == ([None], [1, 2])


def test_the_quorum_needs_a_snapshot_during_a_hold():
    with cluster(3) as c:
        leader, (stale, other) = c.leader(), c.followers()
        stale.stop()
        leader.execute("CREATE TABLE filler(v)")
        cut_all(c, leader)
        index = leader.applied() + 1
        background.submit(errors, leader, [insert(-1), ENDLESS])
        wait_held([leader], index)
        running(leader)
        other.kill()
        stale.start()
        statuses = []

        def canceled():
            """The leader may step down before it has a quorum again, and commit its release in the next term."""
            writes = [s for s in leader.json("GET", "/activity")["statements"] if "-w" in s["id"]]
            if not writes:
                assert 503 in statuses, f"the write ended although no cancel could have taken effect: {statuses}"
                return True
            statuses.append(leader.request("POST", "/activity/cancel", {"id": writes[0]["id"]})[0])
            return statuses[-1] == 200

        wait_for(canceled, "the cancel")
        wait_for(lambda: leader.execute(insert(-2)), "another write")
        assert leader.rows("SELECT v FROM t WHERE v < 0") == [[-1], [-2]]
        assert_equal_databases(c)


def skip_a_write_without_a_hold(size):
    with cluster(size, harness.raft_timeouts(40)) as c:  # the nodes are killed within a tick, before the hold
        leader = c.leader()
        leader.execute(insert(1))
        background.submit(errors, leader, [ENDLESS])
        for node in c.nodes:
            wait_for(lambda n=node: n.status()["store"]["raft"]["commit_index"] > n.applied(), "the commit")
        for node in c.nodes:
            node.kill()
        for node in c.nodes:
            node.args = ["-write-timeout", "100ms"]
            node.start()
        for node in c.nodes:
            wait_for(lambda n=node: "raft" in n.status()["store"], "an open database")

        def cancel_on_the_leader():
            """A node that starts later with a higher term can depose the first leader at any moment."""
            for write in c.leader().json("GET", "/activity")["statements"]:
                response = c.any().request("POST", "/activity/cancel", {"id": write["id"]})
                if "only the leader" not in response[1]:
                    return response
            return None

        status, body = wait_for(cancel_on_the_leader, "a response of the leader")
        assert status == 409 and "recover -skip" in body, (status, body)
        index = re.search(r"rqlited recover -skip (\d+) DIR", body)[1]
        node = (c.followers() or c.nodes)[0]
        node.stop()
        subprocess.run([BINARY, "recover", "-skip", index, node.dir], check=True, capture_output=True)
        node.start().wait_ready()
        node.execute(insert(2))
        assert values(node) == [1, 2]
        assert_equal_databases(c)
        wait_for(lambda: not os.path.exists(node.dir + "/raft/skip.json"), "the removal of the request")


def test_skip_on_a_single_node():
    skip_a_write_without_a_hold(1)


def test_skip_interrupts_the_other_nodes():
    skip_a_write_without_a_hold(3)


def test_skip_of_an_acknowledged_write_is_refused():
    with cluster(3) as c:
        leader, follower = c.leader(), c.followers()[0]
        follower.stop()
        index = leader.json("POST", "/db/execute?raft_index", [insert(1)])["raft_index"]
        subprocess.run([BINARY, "recover", "-skip", str(index), follower.dir], check=True, capture_output=True)
        follower.start().wait_ready()
        wait_for(lambda: values(follower, "none") == [1], "the write")


def resumed(node, query="", last_id=None):
    """The first change or reset that a returning subscriber gets."""
    with json_lines(node.http_addr, query, last_id) as messages:
        return next_change(messages)


def subscribe(stack, node):
    def connect():
        with contextlib.suppress(OSError, Refused):
            return stack.enter_context(json_lines(node.http_addr, "&since=0"))

    return wait_for(connect, "the change stream of " + node.id)


def test_a_partitioned_node_that_applied_a_stopped_write_resynchronizes():
    with contextlib.ExitStack() as stack:
        relays = stack.enter_context(contextlib.closing(network.Proxies()))
        c = stack.enter_context(Cluster(3, [*LATE_HOLD, "-watch", "-extensions-path", SAMPLE]))
        relays.attach_all(c.nodes)
        leader = c.start().leader()
        leader.execute("CREATE TABLE t(v)")
        c.settle()
        partitioned, other = c.followers()
        gate = Path(c.base) / "gate"
        write = background.submit(errors, leader, [gated(gate)])
        wait_for(lambda: partitioned.status()["store"]["raft"]["commit_index"] > partitioned.applied(), "the commit")
        relays.cut(leader, partitioned)
        canceled = background.submit(cancel, leader)
        wait_for(lambda: canceled.done() or "that was canceled" in leader.log(), "the decision to stop the write")
        gate.touch()
        status, body = canceled.result()
        assert status == 200, body
        assert write.result() == [CANCELED]
        wait_for(lambda: values(partitioned, "none") == [1], "the stopped write on the partitioned node")
        partitioned.stop(signal.SIGKILL)  # it must find out even after a restart
        relays.cut(other, partitioned)
        other.execute(insert(2))
        live = subscribe(stack, partitioned.start())
        stopped = next_change(live)
        assert stopped["events"][0]["after"] == {"v": 1}, stopped
        for node in (leader, other):  # they do not depend on the partitioned node to find out
            assert "reset" in resumed(node, last_id=stopped["id"])
            assert "reset" in resumed(node, "&since=" + stopped["id"])
        # The same position, of a subscriber that has not seen the write.
        with json_lines(other.http_addr, f"&since={stopped['index']}") as messages:
            assert resumed(leader, last_id=next(messages)["id"])["events"][0]["after"] == {"v": 2}
        relays.blocked.clear()
        wait_for(lambda: values(partitioned, "none") == [2] and "resynchronized: " in partitioned.log(), "resync", 60)
        reasons = [line for line in partitioned.log().splitlines() if "this node is quarantined" in line]
        assert any("applied a write that the cluster stopped" in line for line in reasons), reasons
        reset = next_change(live)
        assert "stopped" in reset.get("reset", "") and reset["index"] > stopped["index"], reset
        other.execute(insert(3))
        partitioned.stop(signal.SIGKILL)
        partitioned.start().wait_ready()
        assert "reset" in resumed(partitioned, last_id=stopped["id"])
        for node in c.nodes:
            assert "reset" not in resumed(node, last_id=reset["id"])
        assert_equal_databases(c)


@harness.mixed(since=2, until=2)
def test_nothing_is_held_beside_an_earlier_release():
    with Cluster(3) as c:
        for node in c.nodes:
            node.binary = harness.OLD_BINARY
        c.start().leader().execute("CREATE TABLE t(v)")
        new = c.followers()[0]
        new.stop()
        new.binary = BINARY
        new.start(extra=["-write-timeout", "100ms"]).wait_ready()
        wait_for(lambda: new.request("POST", "/leader?wait", {"id": new.id}) and c.leader() is new, "the transfer")
        write = background.submit(errors, new, [slow(1.5, 1)])
        status, body = cancel(new)
        assert status == 409 and "upgraded" in body, (status, body)
        assert (write.result(), values(new)) == ([None], [1])
        assert_equal_databases(c)


if __name__ == "__main__":
    harness.run_tests("runaway", globals())

#!/usr/bin/env python3
"""Every route is requested, with every feature enabled, while a node starts, installs a snapshot, loads a database,
is in quarantine and stops, and while a database is created and dropped. The node must respond to each request, whatever
the status, and must not crash.

The node runs under strace, which delays each sync and each new thread: that turns windows of microseconds between two
steps of a phase into ones that every route is requested in.
"""

import collections
import contextlib
import ctypes
import http.client
import json
import os
import re
import signal
import subprocess
import threading

import proof_test
from databases_harness import create, drop
from harness import LONG_TIMEOUTS, Cluster, Node, free_port, run_tests, wait_for
from history_harness import Archive
from history_stores import Directory
from web_socket import HANDSHAKE

PIPELINE = {"requests": [{"type": "execute", "stmt": {"sql": "SELECT 1"}}, {"type": "close"}]}
BATCH = {"batch": {"steps": [{"stmt": {"sql": "SELECT 1"}}]}}
WRITE = "CREATE TABLE IF NOT EXISTS visited(v)"
# By the path under which it is registered: the requests for a route, as (method, rest of the target, body).
REQUESTS = {
    "/": [("GET", "", None)],
    "/access": [("GET", "", None)],
    "/access/": [("PUT", "users/u", {"perms": "all"})],
    "/activity": [("GET", "", None)],
    "/activity/cancel": [("POST", "", {"id": "1"}), ("POST", "", {"id": "n1/1@1"})],
    "/activity/interrupt": [("POST", "?cancel_key=1", None)],
    "/activity/slow": [("GET", "", None)],
    "/activity/slow-log": [("POST", "", {"threshold": "1s"})],
    "/activity/top": [("GET", "", None)],
    "/boot": [("POST", "", "no database")],
    "/console/": [("GET", "", None)],
    "/console/api/cancel": [("POST", "", {"id": "1"})],
    "/console/api/check": [("POST", "", WRITE)],
    "/console/api/login": [("POST", "", {"username": "u", "password": "p"})],
    "/console/api/logout": [("POST", "", {})],
    **{
        "/console/api/" + page: [("GET", "", None)]
        for page in ("connect", "events", "history", "live", "me", "safety", "settings", "statements", "support")
    },
    "/console/plain": [("GET", "", None)],
    "/databases": [("GET", "", None)],
    "/databases/": [("GET", "main", None), ("PATCH", "nosuch?timeout=1s", {"replicas": 1})],
    "/db/backup": [("GET", "?noleader", None), ("GET", "?fmt=sql", None)],
    "/db/changes": [("GET", "", None), ("GET", "?since=2", None)],
    "/db/erase/files": [("POST", "?min_index=1000000000", None)],
    "/db/erase/responses": [("POST", "", None)],
    "/db/execute": [("POST", "", [WRITE]), ("POST", "?queue", [WRITE])],
    "/db/history": [("GET", "", None)],
    "/db/history/restore": [("POST", "?at=latest&dry_run", None), ("POST", "?at=2001-01-01T00:00:00Z&no_undo", None)],
    "/db/history/sync": [("POST", "?timeout=1s", None)],
    "/db/history/undo": [("POST", "?id=99999", None)],
    "/db/history/undo/preview": [("GET", "?id=99999", None)],
    "/db/history/writes": [("GET", "", None)],
    "/db/load": [("POST", "", WRITE)],
    "/db/proof": [("GET", "", None)],
    "/db/query": [("POST", "?level=" + level, ["SELECT 1"]) for level in ("none", "weak", "linearizable", "strong")],
    "/db/request": [("POST", "", [WRITE, "SELECT 1"]), ("POST", "?tx=begin", ["SELECT 1", "ROLLBACK"])],
    "/db/session": [("POST", "?close", [WRITE, "BEGIN; SELECT 1"])],
    "/db/sql": [("POST", "", ["SELECT 1"])],
    "/debug/pprof": [("GET", "/heap", None)],
    "/debug/vars": [("GET", "", None)],
    "/dump": [("GET", "", None)],
    "/health": [("GET", "", None)],
    "/leader": [("GET", "", None), ("POST", "", {"id": "nobody"})],
    "/licenses": [("GET", "", None)],
    "/findings": [("GET", "", None), ("GET", "?all&pretty", None)],
    "/metrics": [("GET", "", None)],
    "/rebuild": [("POST", "?empty", None)],
    "/nodes": [("GET", "?nonvoters", None)],
    "/readyz": [("GET", "", None), ("GET", "?sync&timeout=1s", None), ("GET", "?stop", None)],
    "/reap": [("POST", "", None)],
    "/remove": [("DELETE", "", {"id": "nobody"})],
    "/snapshot": [("POST", "", None)],
    "/status": [("GET", "", None)],
    "/v1/batch": [("POST", "", BATCH)],
    "/v1/execute": [("POST", "", {"stmt": {"sql": "SELECT 1"}})],
    "/v2": [("GET", "", None)],
    "/v2/pipeline": [("POST", "", PIPELINE)],
    "/v3": [("GET", "", None)],
    "/v3/cursor": [("POST", "", BATCH)],
    "/v3/pipeline": [("POST", "", PIPELINE)],
    "/version": [("GET", "", None)],
}
CALLS = "fsync,fdatasync,clone,clone3"
SLOWLY = ["strace", "-D", "-f", "--seccomp-bpf", "-qq", "-o", os.devnull, "-e", "trace=" + CALLS]
SLOWLY += ["-e", f"inject={CALLS}:delay_exit=40000"]
CRASH = re.compile(r"fatal signal|Sanitizer|runtime error:|broken invariant|exception caught")


def all_features(base):
    def write(name, content):
        path = os.path.join(base, name)
        with open(path, "w", encoding="utf-8") as file:
            json.dump(content, file)
        return path

    store = {"type": "file", "sub": {"dir": os.path.join(base, "backups"), "name": "db.gz"}}
    os.makedirs(store["sub"]["dir"])
    users = [{"username": "*", "perms": ["all"]}, {"username": "u", "password": "p", "perms": ["all"]}]
    extensions = os.environ.get("RQ_TEST_EXTENSIONS", os.path.join(os.path.dirname(__file__), "../../build/release"))
    return [
        *("-auth", write("users.json", users)),
        *("-auto-backup", write("backup.json", {**store, "interval": "1s"})),
        *Archive(Directory(os.path.join(base, "history")), base).flags,
        *("-cdc-config", "file:" + os.path.join(base, "changes.json"), "-watch"),
        *("-otlp-endpoint", f"127.0.0.1:{free_port()}", "-otlp-insecure", "-otlp-interval", "100ms"),
        *("-extensions-path", os.path.join(extensions, "ext1"), "-fk", "-slow-query-log", "1s"),
        *("-auto-vacuum-int", "1h", "-auto-optimize-int", "1h", "-compress-snap-transport"),
    ], ["-auto-restore", write("restore.json", {**store, "continue_on_failure": True})]


@contextlib.contextmanager
def cluster_with_all_features(size):
    with Cluster(size) as cluster:
        flags, restore = all_features(cluster.base)
        for node in cluster.nodes:
            node.args = flags + (restore if size == 1 else [])
        yield cluster
        for node in cluster.nodes:
            assert not CRASH.search(node.log()), node.id + " logged: " + CRASH.search(node.log()).group()


class Visitors:
    """One thread for each route requests it again and again."""

    def __init__(self, node, prefix=""):
        self.node, self.prefix = node, prefix
        self.responses = collections.Counter()
        self.unanswered = []
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self.visit, args=(path,), daemon=True) for path in REQUESTS]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, kind, *_):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        assert kind or not self.unanswered, f"no response to {self.unanswered}"

    def visit(self, path):
        while not self.stopping.wait(0.02):
            for method, rest, body in REQUESTS[path]:
                connection = http.client.HTTPConnection(self.node.host, self.node.http, timeout=90)
                kind = "text/plain" if isinstance(body, str) else "application/json"
                data = body if body is None or isinstance(body, str) else json.dumps(body)
                try:
                    headers = HANDSHAKE if path == "/" else {"Content-Type": kind}
                    connection.request(method, self.prefix + path + rest, data, headers)
                    connection.getresponse().close()  # only the headers: some responses are endless streams
                    self.responses[path] += 1
                except TimeoutError:
                    self.unanswered.append(path + rest)
                except (OSError, http.client.HTTPException):
                    pass  # the node is not listening yet, or no longer
                finally:
                    connection.close()

    def wait_for_each_route(self):
        before = self.responses.copy()

        def all_responded():
            assert self.node.alive(), f"{self.node.id} exited with {self.node.process.returncode}"
            return all(self.responses[path] > before[path] for path in REQUESTS)

        wait_for(all_responded, "a response from each route", 90, 0.05)


def start_slowly(node, **arguments):
    can_trace = subprocess.run([*SLOWLY, "true"], capture_output=True, check=False).returncode == 0
    return node.start(prefix=SLOWLY if can_trace else (), **arguments)


def test_the_table_has_every_route():
    with cluster_with_all_features(1) as cluster:
        node = cluster.nodes[0].start(extra=["-log-level", "debug"]).wait_ready()
        assert set(re.findall(r"route registered, path=(/\S*)", node.log())) == set(REQUESTS)


def test_no_route_ignores_dry_run():
    """Every method of every route refuses dry_run, is not allowed, only reads, or belongs to the one that honors it."""
    reads = {"/db/query", "/db/sql", "/debug/pprof", "/debug/vars"}
    with cluster_with_all_features(1) as cluster:
        node = cluster.nodes[0].start().wait_ready(90)
        shop = create(node, "shop")

        def refuses(method, target, body=None, headers=None):
            status, text = node.request(method, target, body, headers=headers)
            return status == 400 and "does not support dry_run" in text

        for path, requests in REQUESTS.items():
            if path in ("/", "/db/history/restore"):
                continue
            for method in ("POST", "PUT", "PATCH", "DELETE"):
                rest = {"/databases/": "shop", "/debug/pprof": "/heap"}.get(path, "")
                assert refuses(method, path + rest + "?dry_run", requests[0][2]) == (path not in reads), (method, path)
        assert refuses("GET", "/?dry_run", headers=HANDSHAKE)
        assert refuses("POST", "/d/shop/db/execute?dry_run", [WRITE])
        assert refuses("POST", "/d/shop/db/load?dry_run", WRITE)
        for query in ("dry_run=true", "force&dry-run", "dryRun=All", "dry%5Frun", "dry_run=false&dry_run=1"):
            assert refuses("DELETE", "/databases/shop?" + query), query
        for body in ({"dry_run": True}, {"options": {"dryRun": True}}, "dry_run: true", "dry_run:true"):
            assert refuses("DELETE", "/databases/shop", body), body
        assert refuses("POST", "/leader", {"dry_run": True}) and refuses("POST", "/snapshot", "dry_run=true")
        assert not refuses("POST", "/db/load", "CREATE TABLE jobs(dry_run)")
        assert "belongs in the URL" in node.request("POST", "/db/history/restore?at=latest", {"dry_run": True})[1]
        assert not refuses("POST", "/db/history/restore?at=latest&dry_run")
        assert not refuses("GET", "/databases/shop?dry_run")
        for database in (node, shop):
            assert database.rows("SELECT name FROM sqlite_schema WHERE name = 'visited'") == []
        assert node.request("DELETE", "/databases/shop?dry_run=false", {"dry_run": False})[0] == 200


def test_startup_and_shutdown():
    with cluster_with_all_features(1) as cluster, Visitors(cluster.nodes[0]) as visitors:
        node = cluster.nodes[0]
        for ending in ("stop", "kill", "stop"):  # so it starts empty, after a shutdown and after a crash
            start_slowly(node).wait_ready(90)
            visitors.wait_for_each_route()
            assert getattr(node, ending)() in (0, None)


def test_a_database_is_created_dropped_and_stopped():
    with cluster_with_all_features(1) as cluster:
        node = cluster.nodes[0].start().wait_ready(90)
        with Visitors(node, "/d/shop") as visitors:
            for _ in range(2):
                create(node, "shop")
                visitors.wait_for_each_route()
                drop(node, "shop")
            create(node, "shop")
            visitors.wait_for_each_route()
            assert node.stop() == 0


def test_shutdown_during_startup():
    with cluster_with_all_features(1) as cluster, Visitors(cluster.nodes[0]):
        node = cluster.nodes[0]
        for step in ("service listening on " + node.http_addr, "opening store", "raft"):
            seen = node.log().count(step) if node.process else 0
            start_slowly(node)
            wait_for(lambda step=step, seen=seen: node.log().count(step) > seen, step)
            assert node.stop() in (0, 1), "it ended by a signal"


def test_waiting_in_a_recovery():
    with cluster_with_all_features(1) as cluster:
        node = cluster.start().nodes[0]
        node.stop()
        peers = [{"id": node.id, "address": node.raft_addr}, {"id": "absent", "address": f"127.0.0.1:{free_port()}"}]
        with open(node.dir + "/raft/peers.json", "w", encoding="utf-8") as file:
            json.dump(peers, file)
        with Visitors(node.start()) as visitors:
            wait_for(lambda: "recovery not complete" in node.request("GET", "/readyz")[1], "the recovery to wait")
            visitors.wait_for_each_route()
            assert node.stop() == 0


def test_snapshot_install_and_load():
    with cluster_with_all_features(1) as cluster:
        cluster.nodes[0].args[:0] = LONG_TIMEOUTS
        leader = cluster.start().nodes[0]
        leader.execute("CREATE TABLE t AS SELECT randomblob(1000000) AS v")
        cluster.outgrow_log()
        joiner = Node(cluster.base, "n2", leader.args[:-2])
        cluster.nodes.append(joiner)
        with Visitors(joiner) as visitors:
            start_slowly(joiner, join=[leader.raft_addr]).wait_ready(90)
            wait_for(lambda: joiner.rows("SELECT length(v) FROM t", "none") == [[1000000]], "the snapshot", 90)
            assert joiner.json("GET", "/debug/vars")["store"]["num_restores"] > 0
            visitors.wait_for_each_route()

            with contextlib.closing(http.client.HTTPConnection(leader.host, leader.http, timeout=90)) as connection:
                connection.request("GET", "/db/backup")
                response = connection.getresponse()
                image = response.read()
                assert response.status == 200, image
            leader.execute("DELETE FROM t")
            with Visitors(leader):
                status, text = joiner.request(
                    "POST", "/db/load", image, 90, {"Content-Type": "application/octet-stream"}
                )
                assert status == 200 and "error" not in text, text
                wait_for(lambda: joiner.rows("SELECT count(*) FROM t", "none") == [[1]], "the loaded database", 90)
            visitors.wait_for_each_route()
            assert joiner.stop() == 0


def test_quarantine():
    with cluster_with_all_features(3) as cluster:
        proof_test.setup(cluster.start())
        node = cluster.followers()[0]
        node.stop()
        proof_test.flip(node, b"idle: " + proof_test.MARK)
        start_slowly(node).wait_ready(90)
        with Visitors(node) as visitors:

            def quarantined():
                cluster.leader().request("POST", "/db/proof?scrub")
                return any(name.startswith("quarantine-") for name in os.listdir(node.dir))

            wait_for(quarantined, "the quarantine", 90, 0.5)
            wait_for(lambda: proof_test.all_ok(cluster) and node.ready(), "the end of the quarantine", 90, 0.1)
            visitors.wait_for_each_route()
        assert node.stop() == 0


def test_a_crash_logs_a_stack_trace():
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.start(prefix=["prlimit", "--core=0"]).wait_ready()
        # To the main thread. Any thread may get a signal for the process, also one that is not in our code yet.
        assert ctypes.CDLL(None).tgkill(node.process.pid, node.process.pid, signal.SIGABRT) == 0
        assert node.process.wait(30) == -signal.SIGABRT
        assert re.search(r"fatal signal SIGABRT in thread .*\nstack offsets: .*\n(    .*\n)*    rq::", node.log())


if __name__ == "__main__":
    run_tests("routes", globals())

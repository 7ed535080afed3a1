"""The console's routes under /d/NAME/, without a browser.

usage: databases_test.py [name...]
"""

import base64
import contextlib
import http.client
import io
import json
import os
import sys
import tempfile
import time
import zipfile
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../cluster"))
from databases_harness import create, thread_names
from harness import Cluster, run_tests, wait_for

USERS = [
    {"username": "*", "perms": ["ready", "join", "status"]},
    {"username": "root", "password": "p", "perms": ["all"]},
    {"username": "main", "password": "p", "perms": ["all@main"]},
    {"username": "shop", "password": "p", "perms": ["all@shop", "databases@tenant-*"], "database": "shop"},
]


class Page:
    """Sends what the console's page sends, and keeps only the cookie that is named after the cluster."""

    def __init__(self, node, user=None):
        self.node, self.headers = node, {"X-Requested-With": "console"}
        if user:
            self.headers["Authorization"] = "Basic " + base64.b64encode(f"{user}:p".encode()).decode()

    def open(self, method, path, body=None):
        connection = http.client.HTTPConnection(self.node.host, self.node.http, timeout=60)
        headers = {**self.headers, "Content-Type": "application/json"}
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        return connection.getresponse()

    def ask(self, method, path, body=None):
        with self.open(method, path, body) as response:
            for cookie in response.headers.get_all("Set-Cookie") or []:
                if cookie.startswith("rqlite_console_"):
                    self.headers["Cookie"] = cookie.split(";")[0]
            return response.status, response.read()

    def get(self, path):
        status, body = self.ask("GET", path)
        assert status == 200, (path, status, body)
        return body

    def log_in(self, prefix, user):
        status, body = self.ask("POST", prefix + "/console/api/login", {"username": user, "password": "p"})
        assert status == 200, body
        self.headers["X-Rqlite-Csrf"] = json.loads(body)["csrf"]


@contextlib.contextmanager
def cluster_with_shop(size, *flags):
    base = tempfile.mkdtemp(prefix="rq-console-")
    Path(base, "users.json").write_text(json.dumps(USERS))
    with Cluster(size, ["-auth", base + "/users.json", *flags], base) as cluster:
        root = Page(cluster.start().nodes[0], "root")
        del root.headers["X-Requested-With"]
        assert root.ask("PUT", "/databases/shop")[0] == 201
        for node in cluster.nodes:
            wait_for(lambda node=node: node.request("GET", "/d/shop/readyz")[0] == 200, "shop is ready", pause=0.05)
        yield cluster, root


def everything(page, prefix):
    bundle = zipfile.ZipFile(io.BytesIO(page.get(prefix + "/console/api/support")))
    routes = ("/console/api/events", "/console/api/statements", "/console/plain", "/activity/top")
    return b"".join([page.get(prefix + route) for route in routes] + [bundle.read(name) for name in bundle.namelist()])


def test_one_login_for_all_databases():
    with cluster_with_shop(2) as (cluster, root):
        page = Page(cluster.nodes[0])
        page.log_in("/d/shop", "root")
        page.node = cluster.nodes[1]
        for prefix in ("", "/d/main", "/d/shop"):
            assert page.ask("POST", prefix + "/db/execute", ["CREATE TABLE IF NOT EXISTS t(a)"])[0] == 200
        token = page.headers.pop("X-Rqlite-Csrf")
        assert page.ask("POST", "/d/shop/db/execute", ["DROP TABLE t"])[0] == 403
        assert page.ask("DELETE", "/databases/shop")[0] == 403
        page.headers["X-Rqlite-Csrf"] = token

        stolen = Page(cluster.nodes[0])
        stolen.headers = dict(page.headers)
        assert page.ask("POST", "/d/shop/console/api/logout", {})[0] == 200
        assert [stolen.ask("GET", path + "/db/query?q=SELECT+1")[0] for path in ("", "/d/shop")] == [401, 401]

        page = Page(cluster.nodes[1])
        page.log_in("", "shop")
        me = json.loads(page.get("/d/shop/console/api/me"))
        assert (me["database"], me["default_database"], me["manages"]) == ("shop", "shop", ["tenant-*"]), me
        assert "execute" in me["permissions"] and not {"all", "databases", "remove"} & set(me["permissions"]), me
        assert "query" not in json.loads(page.get("/d/main/console/api/me"))["permissions"]
        assert b'"users"' in root.get("/console/api/settings")
        assert b'"users"' not in Page(page.node, "main").get("/console/api/settings")
        assert page.ask("GET", "/d/shop/console/api/settings")[0] == 404

        # More databases do not allow more guesses.
        wrong = {"username": "root", "password": "wrong"}
        statuses = [page.ask("POST", f"/d/{name}/console/api/login", wrong)[0] for name in ["main", "shop"] * 4]
        assert statuses[0] == 401 and 429 in statuses, statuses


def test_a_console_shows_and_samples_only_its_database():
    with cluster_with_shop(2) as (cluster, root):
        for name in ("main", "shop"):
            assert root.ask("POST", f"/d/{name}/db/execute", [f"CREATE TABLE of_{name}(a)"])[0] == 200
        wait_for(lambda: [thread_names(node)["console"] for node in cluster.nodes] == [1, 1], "only main has a thread")

        shop, main = Page(cluster.nodes[1], "shop"), Page(cluster.nodes[1], "main")
        with shop.open("GET", "/d/shop/console/api/live") as stream:
            assert stream.readline() == b"event: state\n"
            first = json.loads(stream.readline().removeprefix(b"data: "))
            assert not [node for node in first["nodes"] if node.get("error") == "is starting"], first
            wait_for(lambda: [thread_names(node)["console"] for node in cluster.nodes] == [2, 2], "both take samples")

            seen = everything(shop, "/d/shop")
            assert b"of_shop" in seen and b"of_main" not in seen and b"users.json" not in seen
            seen = everything(main, "")
            assert b"of_main" in seen and b"of_shop" not in seen
            assert main.ask("GET", "/d/shop/console/api/events")[0] == 401

            # Each has had its own first election, and no event of it appears in the other.
            def elections(page, prefix):
                events = json.loads(page.get(prefix + "/console/api/events"))["events"]
                return {event["at"] for event in events if "became the leader" in event["text"]}

            ours, theirs = elections(shop, "/d/shop"), elections(main, "")
            assert ours and theirs and not ours & theirs, (ours, theirs)

            assert root.ask("DELETE", "/databases/shop")[0] == 200
            with contextlib.suppress(ConnectionError, http.client.IncompleteRead):
                stream.read()
        wait_for(lambda: [thread_names(node)["console"] for node in cluster.nodes] == [1, 1], "the threads end")

        # The log still reaches the console of main.
        before = elections(main, "")
        assert root.ask("POST", "/leader?wait")[0] == 200
        wait_for(lambda: elections(main, "") > before, "the election is an event", pause=0.05)
        assert [node.stop() for node in cluster.nodes] == [0, 0]


def test_graphs_have_the_writes_from_before_anybody_watched():
    """Asking for samples starts the sampling, so each longer wait for them needs a new database."""

    def has_samples_after(seconds):
        database = create(node, f"after{seconds}", "CREATE TABLE t(a)")
        end = time.monotonic() + seconds
        wait_for(lambda: database.execute("INSERT INTO t VALUES(1)") and time.monotonic() > end, "writes", 90, 0.1)
        last = database.applied()
        samples = [state["nodes"][0] for state in database.json("GET", "/console/api/history")["states"]]
        return any(one.get("writes") and one["applied"] < last for one in samples)

    with Cluster(1) as cluster:
        node = cluster.start().leader()
        assert any(map(has_samples_after, (4, 30)))


def test_a_console_outlives_the_local_copy_and_the_database():
    with cluster_with_shop(2) as (cluster, root):
        node = cluster.nodes[1]
        page = Page(node)
        page.log_in("", "shop")
        with page.open("GET", "/d/shop/console/api/live") as stream:
            assert root.ask("PATCH", "/databases/shop", {"nodes": ["n1"]})[0] == 200
            with contextlib.suppress(ConnectionError, http.client.IncompleteRead):
                stream.read()
        page.headers["Origin"] = "http://" + node.http_addr
        page.log_in("/d/shop", "shop")
        assert page.ask("POST", "/d/shop/db/execute", ["CREATE TABLE t(a)"])[0] == 200
        assert json.loads(page.get("/d/shop/console/api/me"))["prefixed"]
        with page.open("GET", "/d/shop/console/api/live") as stream:
            assert stream.readline() == b"event: state\n"

        # Without its default database, the user can still load the page and log out.
        assert root.ask("DELETE", "/databases/shop")[0] == 200
        page.get("/console/")
        assert json.loads(page.get("/console/api/me"))["user"] == "shop"
        assert page.ask("POST", "/console/api/logout", {})[0] == 200


def test_the_flags_apply_to_all_databases():
    with cluster_with_shop(1, "-console-read-only") as (cluster, _):
        page = Page(cluster.nodes[0])
        page.log_in("/d/shop", "root")
        assert page.ask("POST", "/d/shop/db/execute", ["CREATE TABLE t(a)"])[0] == 403
        assert page.ask("DELETE", "/databases/shop")[0] == 403
        me = json.loads(page.get("/d/shop/console/api/me"))
        assert me["manages"] == [] and me["databases"] == ["main", "shop"] and "execute" not in me["permissions"], me
    with cluster_with_shop(1, "-http-no-console") as (_, root):
        assert [root.ask("GET", "/d/shop/" + path)[0] for path in ("", "console/", "console/api/me")] == [404] * 3
        root.get("/d/shop/activity")


if __name__ == "__main__":
    run_tests("console databases", globals())

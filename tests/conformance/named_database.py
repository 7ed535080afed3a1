"""Plays a group against a named database instead of `main` (play.py --database)."""

import base64
import contextlib
import copy
import http.client
import json
import sqlite3
import time

NAME = "x"
MODES = ("prefix", "login")
ADMIN = {"username": "conformance-admin", "password": "admin", "perms": ["all"]}
APPLICATION = {"username": "application", "password": "secret", "perms": ["all"]}
MARKER = "CREATE TABLE only_in_main(a)"
SECONDS = 40

# (group, step, modes, reason). Every other step must get the recorded response.
EXCLUDED = [
    ("auth/cors", 7, MODES, "GET / redirects to the console, which belongs to the node"),
    ("http_surface/methods", 29, MODES, "GET / redirects to the console, which belongs to the node"),
    ("http_surface/bodies", 92, ("login",), "it shows that a server without users ignores credentials"),
]


def authorization(user):
    return "Basic " + base64.b64encode(f"{user['username']}:{user['password']}".encode()).decode()


class NamedDatabase:
    """`group` is the recorded group, adapted to the mode. `excluded` has the reason for each skipped step's number."""

    def __init__(self, mode, label, group):
        self.mode, self.group = mode, copy.deepcopy(group)
        self.excluded = {step: reason for name, step, modes, reason in EXCLUDED if name == label and mode in modes}
        requests = [step for step in self.group["steps"] if "action" not in step]
        files = self.group.setdefault("files", {})
        if "auth.json" in files:
            files["auth.json"] = json.dumps([ADMIN, *map(self.scoped, json.loads(files["auth.json"]))])
        elif mode == "login":
            anonymous = {"username": "*", "perms": ["ready", "status", "join", "join-read-only"]}
            files["auth.json"] = json.dumps([ADMIN, anonymous, self.scoped(APPLICATION)])
            self.group["args"] = [*self.group.get("args", []), "-auth={{base}}/auth.json"]
            for step in requests:
                step.setdefault("headers", {})["Authorization"] = authorization(APPLICATION)
                headers = step["expect"].get("headers", {})
                if headers.get("Access-Control-Allow-Headers"):  # as recorded from the servers that have users
                    headers["Access-Control-Allow-Headers"] += ", Authorization"
        if mode == "prefix":
            for step in requests:
                headers = step["expect"].get("headers", {})
                if headers.get("Location"):
                    headers["Location"] = headers["Location"].replace(step["path"], f"/d/{NAME}{step['path']}", 1)
                step["path"] = f"/d/{NAME}{step['path']}"

    def scoped(self, user):
        """The user with its permissions in the named database, and with none in `main`."""
        if user["username"] == "*":
            return user
        default = {"database": NAME} if self.mode == "login" else {}
        return {**user, "perms": [f"{permission}@{NAME}" for permission in user["perms"]], **default}

    def create(self, cluster):
        """Returns when every node has a copy and the first node leads it, as the recordings assume."""
        first = cluster.nodes[0]
        leader = f"127.0.0.1:{first.raft}"
        until(first, "POST", "/db/execute", [MARKER])
        until(first, "PUT", f"/databases/{NAME}")
        until(first, "GET", f"/databases/{NAME}", condition=lambda text: not json.loads(text)["moving"])
        if json.loads(until(first, "GET", f"/d/{NAME}/leader"))["addr"] != leader:
            until(first, "POST", f"/d/{NAME}/leader?wait", {"id": "n1"})
        for node in cluster.nodes:
            until(node, "GET", f"/d/{NAME}/readyz")
            until(node, "GET", f"/d/{NAME}/leader", condition=lambda text: json.loads(text)["addr"] == leader)
            until(node, "POST", "/db/query?level=none", ["SELECT sql FROM sqlite_schema"], lambda text: MARKER in text)

    def changes_of_main(self, cluster):
        """Reads the files of the stopped nodes."""
        found = []
        for node in cluster.nodes:
            with contextlib.closing(sqlite3.connect(f"{node.dir}/db.sqlite")) as db:
                schema = [sql for (sql,) in db.execute("SELECT sql FROM sqlite_schema WHERE name NOT LIKE 'sqlite%'")]
                fields = [db.execute(f"PRAGMA {name}").fetchone()[0] for name in ("user_version", "application_id")]
            if schema != [MARKER] or any(fields):
                found.append(f"main was changed on node {node.i}: schema {schema}, header fields {fields}")
        return found


def until(node, method, path, body=None, condition=lambda text: True):
    """Repeats the request as the administrator until it succeeds and its body meets the condition."""
    deadline = time.monotonic() + SECONDS
    headers = {"Authorization": authorization(ADMIN), "Content-Type": "application/json"}
    while True:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.http, timeout=SECONDS)) as connection:
            connection.request(method, path, body and json.dumps(body), headers)
            response = connection.getresponse()
            text = response.read().decode()
        if response.status in (200, 201) and condition(text):
            return text
        if time.monotonic() > deadline:
            raise RuntimeError(f"{method} {path}: {response.status} {text.strip()}")
        time.sleep(0.02)

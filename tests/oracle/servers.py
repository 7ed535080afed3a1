"""A leader and a follower, with one user for each permission, and their database between two programs.

The database is `main`, or a named one that the clients select by the path ("prefix") or as their default ("login").
With `relay`, the requests for the follower go to a third node, which has no copy of the named database.
"""

import base64
import http.client
import json
import os

import harness
from program import Mismatch, expect

PASSWORD = "secret"
DATABASE = "x"
# No election on a busy machine; a write that waits for a lock is a fault here, and should show quickly.
FLAGS = [word for name in ("heartbeat", "election", "leader-lease") for word in (f"-raft-{name}-timeout", "10s")]
FLAGS += ["-tx-turn-timeout", "1s"]
SETTINGS = "foreign_keys recursive_triggers ignore_check_constraints reverse_unordered_selects legacy_alter_table"
CLUSTER_SETTINGS = [f"PRAGMA {name}" for name in (*SETTINGS.split(), "automatic_index", "trusted_schema")]
CLUSTER_SETTINGS += ["PRAGMA cell_size_check", "SELECT 'a' LIKE 'A'"]


def token(user):
    return base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()


def exact_rows(result):
    """Of a result that was requested with `exact`."""
    return [[base64.b64decode(v["blob"]) if isinstance(v, dict) else v for v in r] for r in result.get("values", [])]


class Servers:
    def __init__(self, scratch, selection=None, relay=False):
        self.scratch, self.selection = scratch, selection
        self.prefix = f"/d/{DATABASE}" if selection == "prefix" else ""
        users = os.path.join(scratch, "users.json")
        with open(users, "w") as file:
            anonymous = {"username": "*", "perms": ["status", "ready", "join"]}
            admin = {"username": "admin", "password": PASSWORD, "perms": ["all"]}
            json.dump([anonymous, admin, *map(self.user, ("all", "query", "execute"))], file)
        self.cluster = harness.Cluster(3 if relay else 2, ["-auth", users, *FLAGS], os.path.join(scratch, "nodes"))
        self.nodes = {"leader": self.cluster.nodes[0], "follower": self.cluster.nodes[-1]}
        if relay:
            self.nodes["second copy"] = self.cluster.nodes[1]
        self.links = {}

    def user(self, name):
        user = {"username": name, "password": PASSWORD, "perms": [f"{name}@{DATABASE}" if self.selection else name]}
        return user | ({"database": DATABASE} if self.selection == "login" else {})

    def start(self):
        """Also after a failure: nothing of the last cluster remains."""
        self.stop()
        os.makedirs(self.cluster.base)
        self.cluster.start()
        assert self.cluster.leader() is self.nodes["leader"]
        if self.selection:
            self.create_database()
            self.main = self.state_of_main()
        self.settings = self.rows("leader", CLUSTER_SETTINGS)

    def create_database(self):
        leader, route = self.nodes["leader"], f"/d/{DATABASE}"
        copies = [node.id for node in self.cluster.nodes[:2]]

        def ask(method, path, body=None, node=leader):
            status, text = node.request(method, path, body, headers={"Authorization": "Basic " + token("admin")})
            if status not in (200, 201):
                raise ValueError(f"{method} {path}: {status} {text}")
            return text

        def leads():
            if json.loads(ask("GET", route + "/leader"))["addr"] != leader.raft_addr:
                ask("POST", route + "/leader?wait", {"id": leader.id})
            return all(
                json.loads(ask("GET", route + "/leader", node=node))["addr"] == leader.raft_addr
                for node in self.cluster.nodes
            )

        ask("PUT", f"/databases/{DATABASE}", {"nodes": copies})
        harness.wait_for(lambda: json.loads(ask("GET", f"/databases/{DATABASE}"))["voters"] == copies, "both copies")
        harness.wait_for(leads, f"{leader.id} to lead {DATABASE}", 60, 0.05)

    def state_of_main(self):
        queries = ["SELECT sql FROM sqlite_schema", "PRAGMA user_version", "PRAGMA application_id", *CLUSTER_SETTINGS]
        return self.post("leader", "/db/query", queries, "admin", "/d/main")[1]

    def stop(self):
        while self.links:
            self.links.popitem()[1].close()
        self.cluster.__exit__(None, None, None)

    def crashes(self):
        """The end of the log of each node that has exited."""
        return [f"{node.id} exited: {node.log()[-1500:]}" for node in self.cluster.nodes if not node.alive()]

    def post(self, node, path, body, user="all", prefix=None):
        """The response and its body. A body that is not text is sent as JSON."""
        if node not in self.links:
            self.links[node] = http.client.HTTPConnection(self.nodes[node].host, self.nodes[node].http, timeout=60)
        kind = {"Content-Type": "text/plain" if isinstance(body, str) else "application/json"}
        data = (body if isinstance(body, str) else json.dumps(body)).encode()
        path = (prefix or self.prefix) + path
        self.links[node].request("POST", path, data, kind | {"Authorization": "Basic " + token(user)})
        response = self.links[node].getresponse()
        text = response.read().decode()
        if response.status != 200:
            raise Mismatch("request", "a result", f"{response.status} {text.strip()}")
        return response, text

    def api(self, node, path, statements):
        body = json.loads(self.post(node, "/db/" + path, statements)[1])
        if "error" in body:
            raise Mismatch("request", "a result", body["error"])
        return body

    def rows(self, node, queries, parameters=""):
        results = self.api(node, "query?exact" + parameters, list(queries))["results"]
        return [result.get("error") or exact_rows(result) for result in results]

    def load(self, setup):
        found = "SELECT type, name FROM sqlite_schema WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite%'"
        drops = [f'DROP {kind} "{name}"' for kind, name in self.rows("leader", [found + " ORDER BY name"])[0]]
        self.api("leader", "execute", [*drops, "PRAGMA user_version=0", "PRAGMA application_id=0", *setup])

    def check(self, contents):
        """Every node has these rows, and the settings of the cluster are as they were."""
        index = self.api("leader", "query?level=strong&raft_index", ["SELECT 1"])["raft_index"]
        for node in self.nodes:
            found = self.rows(node, [*contents, *CLUSTER_SETTINGS], f"&level=none&min_index={index}")
            expect("cluster settings", self.settings, found[len(contents) :])
            for (sql, rows), actual in zip(contents.items(), found, strict=False):
                expect("final database", (node, sql, rows), (node, sql, actual))
        if self.selection:
            expect("main database", self.main, self.state_of_main())

    def restore_settings(self):
        """After a program that failed, and may have changed them."""
        now = self.rows("leader", CLUSTER_SETTINGS)
        for sql, wanted, found in zip(CLUSTER_SETTINGS, self.settings, now, strict=True):
            if found != wanted:
                pragma = f"{sql}={wanted[0][0]}" if "PRAGMA" in sql else "PRAGMA case_sensitive_like=0"
                self.api("leader", "execute", [pragma])

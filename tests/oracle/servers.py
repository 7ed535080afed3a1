"""A leader and a follower, with one user for each permission, and their database between two programs."""

import base64
import http.client
import json
import os

import harness
from program import Mismatch, expect

PASSWORD = "secret"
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
    def __init__(self, scratch):
        self.scratch = scratch
        users = os.path.join(scratch, "users.json")
        with open(users, "w") as file:
            anonymous = {"username": "*", "perms": ["status", "ready", "join"]}
            named = [{"username": name, "password": PASSWORD, "perms": [name]} for name in ("all", "query", "execute")]
            json.dump([anonymous, *named], file)
        self.cluster = harness.Cluster(2, ["-auth", users, *FLAGS], os.path.join(scratch, "nodes"))
        self.nodes = dict(zip(("leader", "follower"), self.cluster.nodes, strict=True))
        self.links = {}

    def start(self):
        """Also after a failure: nothing of the last cluster remains."""
        self.stop()
        os.makedirs(self.cluster.base)
        self.cluster.start()
        assert self.cluster.leader() is self.nodes["leader"]
        self.settings = self.rows("leader", CLUSTER_SETTINGS)

    def stop(self):
        while self.links:
            self.links.popitem()[1].close()
        self.cluster.__exit__(None, None, None)

    def crashes(self):
        """The end of the log of each node that has exited."""
        return [f"{node.id} exited: {node.log()[-1500:]}" for node in self.nodes.values() if not node.alive()]

    def post(self, node, path, body, user="all"):
        """The response and its body. A body that is not text is sent as JSON."""
        if node not in self.links:
            self.links[node] = http.client.HTTPConnection(self.nodes[node].host, self.nodes[node].http, timeout=60)
        kind = {"Content-Type": "text/plain" if isinstance(body, str) else "application/json"}
        data = (body if isinstance(body, str) else json.dumps(body)).encode()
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

    def restore_settings(self):
        """After a program that failed, and may have changed them."""
        now = self.rows("leader", CLUSTER_SETTINGS)
        for sql, wanted, found in zip(CLUSTER_SETTINGS, self.settings, now, strict=True):
            if found != wanted:
                pragma = f"{sql}={wanted[0][0]}" if "PRAGMA" in sql else "PRAGMA case_sensitive_like=0"
                self.api("leader", "execute", [pragma])

#!/usr/bin/env python3
"""Password rotation as docs/reference/files.md describes it: no request fails, and the old password ends with its
removal.

usage: rotation_test.py [name...]
"""

import base64
import concurrent.futures
import contextlib
import itertools
import json
import os
import signal
import subprocess
import threading

from harness import BINARY, OLD_BINARY, mixed, run_tests, wait_for
from secure_nodes import ADMIN, basic, folder, join_result, make, user, write_users
from web_socket import Closed, Hrana

HASHES = {
    "secret": "$y$j75$abcdefgh$uMUXG79B2cFpoAYyDccUnsaH/aGTyBYMlnQidzyag01",
    "pw-bcrypt": "$2b$04$abcdefghijklmnopqrstuurTZKnsCpdhPMNWlRdPk3q0UABjRqRLq",
}
numbers = itertools.count()


def entry(name, primary, secondary=None):
    fields = {"username": name, "perms": ["query", "execute", "join", "join-read-only"]}
    for key, password in (("password", primary), ("secondary_password", secondary)):
        if password:
            fields.update({key + "_hash": HASHES[password]} if password in HASHES else {key: password})
    return fields


def install(node, *entries):
    """Each node has its own file. Returns when a running node has loaded it."""
    probe = f"probe{next(numbers)}"
    write_users(node.dir + ".json", [user("admin", "all"), user(probe, "status"), *entries])
    if node.alive():
        node.process.send_signal(signal.SIGHUP)
        wait_for(lambda: node.request("GET", "/version", headers=basic(probe, "pw-" + probe))[0] == 200, "the reload")


def new_node(base, nodes, join_as, *entries):
    node = make(base, nodes, f"n{len(nodes) + 1}", user=ADMIN)
    node.args = ["-auth", node.dir + ".json", "-join-as", join_as, "-watch"]
    install(node, *entries)
    return node


def token(password):
    return base64.b64encode(f"app:{password}".encode()).decode()


def post(node, path, body, headers):
    with contextlib.closing(node.connect()) as connection:
        connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json", **headers})
        response = connection.getresponse()
        text = response.read().decode()
        assert response.status == 200 and "error" not in text, (node.id, path, response.status, text)
        return response.headers


class Application:
    """Sends every kind of write to one node, without retries."""

    def __init__(self, node, password):
        self.node, self.password, self.rounds = node, password, 0

    def run(self, stop):
        insert = "INSERT INTO t VALUES(1)"
        pipeline = {"requests": [{"type": "execute", "stmt": {"sql": insert}}, {"type": "close"}]}
        while not stop.wait(0.005):
            password = self.password
            headers = basic("app", password)
            post(self.node, "/db/execute", [insert], headers)
            post(self.node, "/db/execute?queue&wait", [insert], headers)
            post(self.node, "/v3/pipeline", pipeline, {"Authorization": "Bearer " + token(password)})
            transaction = post(self.node, "/db/execute?tx=begin", [insert], headers)["X-Rqlite-Transaction"]
            post(self.node, "/db/execute?tx=" + transaction, ["COMMIT"], headers)
            self.rounds += 1


class OpenWork:
    """A WebSocket, a change stream and a transaction that stay open."""

    def __init__(self, node, password):
        self.node = node
        self.socket = Hrana(node.host, node.http)
        assert self.socket.hello(token(password))["type"] == "hello_ok"
        self.connection = node.connect()
        self.connection.request("GET", "/db/changes?fmt=json&tables=markers", headers=basic("app", password))
        self.stream = self.connection.getresponse()
        self.stream.readline()
        begun = post(node, "/db/query?tx=readonly", ["SELECT count(*) FROM t"], basic("app", password))
        self.transaction = begun["X-Rqlite-Transaction"]

    def survivors(self, valid_password):
        found = set()
        with self.socket, contextlib.suppress(Closed, ConnectionError):
            self.socket.request("open_stream", stream_id=1)
            found.add("socket")
        marker = f"marker{next(numbers)}"
        self.node.execute(["INSERT INTO markers VALUES(?)", marker])
        with contextlib.closing(self.connection), contextlib.suppress(ConnectionError):
            if any(marker.encode() in line for line in self.stream):
                found.add("stream")
        path = "/db/query?tx=" + self.transaction
        if self.node.request("POST", path, ["COMMIT"], headers=basic("app", valid_password))[0] == 200:
            found.add("transaction")
        return found


def rotate(nodes, applications, make_progress, old, new):
    old_work = OpenWork(nodes[1], old)
    for node in nodes:
        assert node.request("GET", "/db/query?q=SELECT+1", headers=basic("app", new))[0] == 401
        install(node, entry("app", new, old))
        make_progress()
    new_work, still_open = OpenWork(nodes[2], new), old_work
    old_work = OpenWork(nodes[1], old)
    assert still_open.survivors(old) == {"socket", "stream", "transaction"}
    for password in (old, new):
        post(nodes[2], "/console/api/login", {"username": "app", "password": password}, {})
    for application in applications:
        application.password = new
    make_progress()
    for node in nodes:
        install(node, entry("app", new))
        make_progress()
        assert node.request("GET", "/db/query?q=SELECT+1", headers=basic("app", old))[0] == 401
    assert old_work.survivors(new) == set()
    assert new_work.survivors(new) == {"socket", "stream", "transaction"}


def test_no_request_fails_during_rotations():
    passwords = ["first", "second", "secret", "pw-bcrypt", "last"]  # plain and hashed, in all four orders
    with folder() as (base, nodes), concurrent.futures.ThreadPoolExecutor() as pool:
        for _ in range(3):
            node = new_node(base, nodes, "admin", entry("app", passwords[0]))
            node.start([nodes[0].raft_addr] if node is not nodes[0] else None, ["-write-queue-timeout", "1ms"])
            node.wait_ready()
        nodes[0].execute("CREATE TABLE t(a)", "CREATE TABLE markers(a)")
        applications, stop = [Application(node, passwords[0]) for node in nodes], threading.Event()
        running = [pool.submit(application.run, stop) for application in applications]

        def make_progress():
            """Each application completes a round that began after this call."""
            goals = [application.rounds + 2 for application in applications]
            for application, future, goal in zip(applications, running, goals, strict=True):
                wait_for(lambda a=application, f=future, goal=goal: f.done() or a.rounds >= goal, "requests")
                assert not future.done(), future.result()

        try:
            for old, new in itertools.pairwise(passwords):
                rotate(nodes, applications, make_progress, old, new)
        finally:
            stop.set()
        for future in running:
            future.result()
        assert nodes[0].rows("SELECT count(*) FROM t") == [[4 * sum(one.rounds for one in applications)]]
        for node in nodes:  # once after each reload; a node that notices a file before the signal loads it twice
            logged = node.log().count("a client used the secondary password, user=app")
            repeated_reloads = node.log().count("reloaded credentials") - 2 * (len(passwords) - 1)
            assert 0 <= logged - (len(passwords) - 1) <= repeated_reloads, node.log()


def test_nodes_join_while_their_files_are_one_step_apart():
    steps = [("old",), ("old", "new"), ("new", "old"), ("new",)]
    with folder() as (base, nodes):
        leader = new_node(base, nodes, "member", entry("member", "old")).start().wait_ready()
        for ours, theirs in ((0, 1), (1, 2), (2, 1), (3, 2), (3, 0)):
            install(leader, entry("member", *steps[ours]))
            node = new_node(base, nodes, "member", entry("member", *steps[theirs]))
            node.args.append("-raft-non-voter")
            assert (join_result(node, [leader.raft_addr]) is None) == (abs(ours - theirs) == 1), (ours, theirs)


def test_a_token_is_created_for_either_password():
    with folder() as (base, _):
        path = write_users(os.path.join(base, "users.json"), [entry("app", "new", "secret")])
        shell = os.environ.get("RQLITE", os.path.join(os.path.dirname(BINARY), "rqlite"))
        for given, expected in (("app", "new"), ("app:new", "new"), ("app:secret", "secret"), ("app:wrong", None)):
            command = [shell, "token", "create", "--auth", path, "--user", given]
            printed = subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()
            assert printed == (token(expected).rstrip("=") if expected else ""), given


@mixed(since=2, until=2)
def test_an_earlier_release_accepts_only_the_primary_password():
    with folder() as (base, nodes):
        node = new_node(base, nodes, "admin", entry("app", "new", "old"))
        node.binary = OLD_BINARY
        node.start().wait_ready()
        for password, status in (("new", 200), ("old", 401), ("", 401)):
            assert node.request("GET", "/db/query?q=SELECT+1", headers=basic("app", password))[0] == status


if __name__ == "__main__":
    run_tests("rotation", globals())

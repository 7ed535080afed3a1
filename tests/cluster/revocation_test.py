#!/usr/bin/env python3
"""Logout or loss of a permission ends open streams, uploads and transactions on every node, and nothing else does.

Each round opens work of every kind on random nodes with random credentials, changes access in one random way, and
compares what survives with a model of the users file.

usage: revocation_test.py [name...]     (RQ_SEED, RQ_ROUNDS)
"""

import collections
import contextlib
import http.client
import itertools
import json
import os
import random
import select
import signal
import socket
import threading

from harness import run_tests, wait_for
from secure_nodes import ADMIN, basic, folder, make, user, write_users

PERMISSIONS = ["query", "execute", "backup", "load", "ui", "status"]
HASHES = {
    "secret": "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW",
    "pw-bcrypt": "$2b$04$abcdefghijklmnopqrstuurTZKnsCpdhPMNWlRdPk3q0UABjRqRLq",
}
BROKEN = (ConnectionError, http.client.HTTPException)
markers = itertools.count(1_000_000)


class Users:
    """The model: what the file says, and which sessions are valid."""

    def __init__(self, path):
        self.path, self.version, self.sessions = path, 0, set()
        self.reset()

    def reset(self):
        self.passwords = {"plain": "secret", "hashed": "secret"}
        self.permissions = {name: set(PERMISSIONS) for name in self.passwords}
        self.everybody = {"backup"}

    def write(self, nodes=()):
        """Returns when every node uses the new file. Any change of the file ends all sessions."""
        self.version += 1
        self.sessions.clear()
        probe = "v%d" % self.version
        entries = [user("admin", "all"), user(probe, "ready"), {"username": "*", "perms": sorted(self.everybody)}]
        for name, password in self.passwords.items():
            secret = {"password_hash": HASHES[password]} if name == "hashed" else {"password": password}
            entries.append({"username": name, "perms": sorted(self.permissions[name]), **secret})
        write_users(self.path, entries)
        for node in nodes:
            node.process.send_signal(signal.SIGHUP)
        headers = basic(probe, "pw-" + probe)
        wait_for(lambda: all(n.request("GET", "/readyz", headers=headers)[0] == 200 for n in nodes), "the new file")

    def granted(self, client):
        valid = client in self.sessions if client.session else self.passwords.get(client.name, 0) == client.password
        return self.everybody | (self.permissions[client.name] if valid else set())


class Client:
    """Credentials: a password, a session of the console, or none."""

    def __init__(self, nodes, name=None, password=None, session=False):
        self.name, self.password, self.session = name, password, session
        self.headers = basic(name, password) if name else {}
        if session:
            with contextlib.closing(nodes[0].connect()) as connection:
                connection.request("POST", "/console/api/login", json.dumps({"username": name, "password": password}))
                response = connection.getresponse()
                assert response.status == 200, (response.status, response.read())
                cookie = response.headers["Set-Cookie"].split(";")[0]
                self.headers = {"Cookie": cookie, "X-Rqlite-Csrf": json.load(response)["csrf"]}
        for node in nodes:  # a password that a node has never verified does not count once "*" no longer suffices
            assert json.loads(self.request(node, "GET", "/console/api/me")[1])["user"] == name

    def request(self, node, method, path, body=None):
        with contextlib.closing(node.connect()) as connection:
            connection.request(method, path, None if body is None else json.dumps(body), self.headers)
            response = connection.getresponse()
            return response.status, response.read(), response.headers


class Work:
    """Opened by the constructor. survives() carries it on and returns whether that worked."""

    transactions = 0  # that it holds on the leader
    connection = None

    def __init__(self, admin, node, client):
        self.admin, self.node, self.client, self.marker = admin, node, client, next(markers)
        self.open()

    def connect(self):
        self.connection = self.node.connect()
        self.connection.sock = socket.socket()
        self.connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)  # a download must not fit
        self.connection.sock.settimeout(60)
        self.connection.sock.connect((self.node.host, self.node.http))

    def stream(self, method, path, body=None):
        self.connect()
        self.connection.request(method, path, body, self.client.headers)
        self.response = self.connection.getresponse()
        assert self.response.status == 200, (path, self.response.status, self.response.read())

    def insert(self):
        return "INSERT INTO markers VALUES(%d)" % self.marker

    def inserted(self):
        return self.admin.rows("SELECT count(*) FROM markers WHERE n = %d" % self.marker) == [[1]]

    def is_reset(self):
        poll = select.poll()
        poll.register(self.connection.sock, select.POLLHUP)
        return bool(poll.poll(0))


class Changes(Work):
    needs = frozenset({"query"})

    def open(self):
        self.stream("GET", "/db/changes?fmt=json&tables=markers")
        self.response.readline()

    def survives(self):
        self.admin.execute(self.insert())
        return any(b":%d}" % self.marker in line for line in self.response)


class ConsoleLive(Work):
    needs = frozenset({"ui", "status"})

    def open(self):
        self.stream("GET", "/console/api/live")

    def survives(self):
        table = "t%d" % self.marker
        index = self.admin.json("POST", "/db/execute?raft_index", ["DROP TABLE IF EXISTS " + table])["raft_index"]
        states = (json.loads(line[6:]) for line in self.response if line.startswith(b"data: "))
        return any(node.get("applied", 0) >= index for state in states for node in state.get("nodes", []))


class Download(Work):
    needs = frozenset({"backup"})

    def open(self):
        self.stream("GET", "/db/backup")

    def survives(self):
        return self.response.read().startswith(b"SQLite")


class Cursor(Work):
    needs, transactions = frozenset({"query", "execute"}), 1

    def open(self):
        self.stream("POST", "/v3/cursor", json.dumps({"batch": {"steps": [{"stmt": {"sql": "SELECT * FROM big"}}]}}))
        next(line for line in self.response if b'"row"' in line)

    def survives(self):
        return b'"step_end"' in self.response.read()


class Upload(Work):
    needs = frozenset({"load"})

    def open(self):
        self.connect()
        self.body = (self.insert() + ";").encode()
        headers = {**self.client.headers, "Content-Length": str(len(self.body)), "Expect": "100-continue"}
        self.connection.request("POST", "/db/load", None, headers)
        assert self.connection.sock.recv(100).startswith(b"HTTP/1.1 100")

    def survives(self):
        self.connection.send(self.body)
        status = self.connection.getresponse().status
        assert status == (200 if self.inserted() else 401), status
        return status == 200


class ReadTransaction(Work):
    needs, transactions, path = frozenset({"query"}), 1, "/db/query"

    def open(self):
        sql = self.insert() if "execute" in self.needs else "SELECT count(*) FROM big"
        status, body, headers = self.client.request(self.node, "POST", self.path + "?tx=begin", [sql])
        assert status == 200, body
        self.id = headers["X-Rqlite-Transaction"]

    def survives(self):
        status, body, _ = self.client.request(self.node, "POST", self.path + "?tx=" + self.id, ["COMMIT"])
        assert status in (200, 401) or b"password or permissions changed" in body, (status, body)
        assert self.inserted() == (status == 200 and "execute" in self.needs), (status, body)
        return status == 200


class WriteTransaction(ReadTransaction):
    needs, path = frozenset({"execute"}), "/db/execute"


class LibsqlTransaction(Work):
    needs, transactions, baton = frozenset({"query", "execute"}), 1, None

    def run(self, *statements):
        requests = [{"type": "execute", "stmt": {"sql": sql}} for sql in statements]
        status, body, _ = self.client.request(
            self.node, "POST", "/v3/pipeline", {"baton": self.baton, "requests": requests}
        )
        self.baton = json.loads(body).get("baton")
        return status == 200 and b'"type":"error"' not in body

    def open(self):
        assert self.run("BEGIN", self.insert())

    def survives(self):
        committed = self.run("COMMIT")
        assert committed == self.inserted()
        return committed


EVENTS = ["logout", "remove a permission", "change the password", "remove the user", "reload", "restrict everybody"]


def change_access(event, rng, users, nodes, victim):
    if event == "logout":
        assert victim.request(rng.choice(nodes), "POST", "/console/api/logout", {})[0] == 200
        users.sessions.remove(victim)
        return
    if event == "reload":  # of the same contents
        before = {node: node.log().count("reloaded credentials") for node in nodes}
        os.utime(users.path)
        wait_for(lambda: all(n.log().count("reloaded credentials") > before[n] for n in nodes), "a reload")
        return
    if event == "remove a permission":
        users.permissions[victim.name] -= set(rng.sample(PERMISSIONS, rng.randint(1, 4)))
    elif event == "change the password":
        users.passwords[victim.name] = "pw-bcrypt"
    elif event == "remove the user":
        del users.passwords[victim.name]
    users.everybody.clear()
    users.write(nodes)


def play_round(event, rng, users, nodes):
    """Returns the differences from the model."""
    leader = wait_for(lambda: next((node for node in nodes if node.state() == "Leader"), None), "a leader")
    users.reset()
    users.write(nodes)
    clients = [Client(nodes, name, "secret", session) for name in users.passwords for session in (False, True)]
    users.sessions.update(client for client in clients if client.session)
    victim = rng.choice([client for client in clients if client.session == (event == "logout")])
    works = [Download(leader, rng.choice(nodes), Client(nodes))]
    for kind in (Changes, ConsoleLive, Download, Cursor, Upload, ReadTransaction):
        works += [kind(leader, rng.choice(nodes), client) for client in (victim, rng.choice(clients))]
    writer = rng.choice([WriteTransaction, LibsqlTransaction])  # one at a time holds the write lock
    works.insert(0, writer(leader, rng.choice(nodes), rng.choice([victim, victim, rng.choice(clients)])))

    change_access(event, rng, users, nodes, victim)
    expected = {work: work.needs <= users.granted(work.client) for work in works}
    faults = []
    if rng.random() < 0.5:  # work also ends while its client is idle
        streams = [w for w in works if not expected[w] and isinstance(w, (Changes, ConsoleLive, Download))]
        count = sum(work.transactions for work in works if expected[work])
        for what, condition in (
            ("idle streams stay open", lambda: all(work.is_reset() for work in streams)),
            ("idle transactions stay open", lambda: leader.status("store.transactions")["open"] == count),
        ):
            try:
                wait_for(condition, what, 15)
            except AssertionError:
                faults.append("%s: %s" % (event, what))
    for work in works:
        if not work.client.session and work.client.name in users.passwords:  # a new password must not revive it
            work.client.headers = basic(work.client.name, users.passwords[work.client.name])
        survived = False
        with contextlib.suppress(*BROKEN):
            survived = work.survives()
        if survived != expected[work]:
            faults.append("%s: %s %s" % (event, type(work).__name__, "continues" if survived else "was ended"))
        if work.connection:
            work.connection.close()
    return faults


def test_open_work_ends_exactly_when_its_access_does():
    seed = int(os.environ.get("RQ_SEED", "1"))
    rng = random.Random(seed)
    with folder() as (base, nodes):
        users = Users(os.path.join(base, "users.json"))
        users.write()
        for i in range(3):
            node = make(base, nodes, "n%d" % i, ["-auth", users.path, "-join-as", "admin", "-watch"], ADMIN)
            node.start(join=[nodes[0].raft_addr] if i else None).wait_ready()
        nodes[0].execute(
            "CREATE TABLE markers(n)",
            "CREATE TABLE big AS WITH s(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM s LIMIT 25000) "
            "SELECT printf('%.480c', 'x') FROM s",
        )
        faults = collections.Counter()
        for event in itertools.islice(itertools.cycle(EVENTS), int(os.environ.get("RQ_ROUNDS", len(EVENTS)))):
            faults.update(play_round(event, rng, users, nodes))
        assert not faults, "seed %d:\n%s" % (seed, "\n".join("%dx %s" % (n, f) for f, n in sorted(faults.items())))


def test_a_steady_flow_of_password_checks_does_not_delay_a_reload():
    with folder() as (base, nodes):
        hashed = {"username": "hashed", "password_hash": HASHES["secret"]}
        path = write_users(os.path.join(base, "users.json"), [user("admin", "all"), user("u", "ready"), hashed])
        node = make(base, nodes, "n1", ["-auth", path], ADMIN).start().wait_ready()
        done, flowing = threading.Event(), threading.Event()

        def use_wrong_passwords():
            while not done.wait(0.02):
                node.request("GET", "/readyz", headers=basic("hashed", str(next(markers))))
                flowing.set()

        thread = threading.Thread(target=use_wrong_passwords)
        thread.start()
        try:
            assert flowing.wait(30)
            write_users(path, [user("admin", "all"), hashed])
            wait_for(lambda: node.request("GET", "/readyz", headers=basic("u", "pw-u"))[0] == 401, "the user is gone")
        finally:
            done.set()
            thread.join()


if __name__ == "__main__":
    run_tests("revocation", globals())

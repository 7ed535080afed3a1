#!/usr/bin/env python3
"""What the console's page asks of its node: sessions, the state of all nodes, events.

usage: console_test.py [name...]
"""
import http.client
import io
import json
import os
import signal
import threading
import time
import urllib.request
import zipfile

from harness import SHORT_TIMEOUTS, Cluster, run_tests, wait_for
from secure_nodes import ADMIN, folder, make, user, write_users


def fetch(node, path):
    with urllib.request.urlopen("http://%s%s" % (node.http_addr, path), timeout=30) as answer:
        return answer.read()


def ask(node, sql):
    return node.json("POST", "/db/query?level=none", [sql])["results"][0]


class Page:
    """A browser: it keeps its cookie, and says whose page asks."""

    def __init__(self, node, cookie=None, csrf=""):
        self.node, self.cookie, self.csrf = node, cookie, csrf

    def ask(self, method, path, body=None, **headers):
        c = http.client.HTTPConnection(self.node.host, self.node.http, timeout=30)
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        headers["X-Requested-With"] = "console"
        if self.cookie:
            headers["Cookie"] = self.cookie
        if self.csrf and "X-Rqlite-Csrf" not in headers:
            headers["X-Rqlite-Csrf"] = self.csrf
        if body is not None:
            headers["Content-Type"] = "application/json"
        c.request(method, path, None if body is None else json.dumps(body), headers)
        answer = c.getresponse()
        self.headers = answer.headers
        text = answer.read().decode()
        c.close()
        for cookie in answer.headers.get_all("Set-Cookie") or []:
            self.cookie = cookie.split(";")[0]
        try:
            return answer.status, json.loads(text)
        except ValueError:
            return answer.status, text

    def send_file(self, content):
        c = http.client.HTTPConnection(self.node.host, self.node.http, timeout=30)
        c.request("POST", "/console/api/check", content, {"Content-Type": "application/octet-stream"})
        answer = c.getresponse()
        text = answer.read()
        c.close()
        assert answer.status == 200, (answer.status, text)
        return json.loads(text)

    def log_in(self, name, password, base="/"):
        status, told = self.ask("POST", "/console/api/login", {"username": name, "password": password, "base": base})
        self.csrf = told.get("csrf", "")
        return status, told


class Stream:
    """The events of /console/api/live."""

    def __init__(self, node, cookie=None):
        self.c = http.client.HTTPConnection(node.host, node.http, timeout=20)
        self.c.request("GET", "/console/api/live", headers={"Cookie": cookie} if cookie else {})
        self.answer = self.c.getresponse()
        assert self.answer.status == 200, self.answer.status
        self.log = []

    def state(self):
        name = None
        while True:
            line = self.answer.readline().decode()
            assert line, "the stream ended"
            if line.startswith("event: "):
                name = line[7:].strip()
            elif line.startswith("data: "):
                data = json.loads(line[6:])
                if name == "state":
                    return data
                self.log.append(data)

    def until(self, condition, what):
        deadline = time.monotonic() + 30
        while time.monotonic() < deadline:
            state = self.state()
            if condition(state, {node["id"]: node for node in state["nodes"]}):
                return state
        raise AssertionError("%s did not come: %s" % (what, state))


def test_a_session_is_good_everywhere_until_users_change():
    with folder() as (base, nodes):
        users = [user("admin", "all"), user("ann", "query", "execute", "ui"), user("looks", "ui")]
        auth = write_users(os.path.join(base, "auth.json"), users)
        n1 = make(base, nodes, "n1", ["-auth", auth], ADMIN).start().wait_ready()
        n2 = make(base, nodes, "n2", ["-auth", auth, "-join-as", "admin"], ADMIN)
        n2.start(join=[n1.raft_addr]).wait_ready()
        page = Page(n1)
        me = page.ask("GET", "/console/api/me")[1]
        assert (me["auth"], me["user"], me["permissions"]) == (True, None, []), me
        status, told = page.log_in("ann", "wrong")
        assert (status, told) == (401, {"error": "wrong user name or password"})
        assert page.headers["WWW-Authenticate"] is None  # else the browser asks, too
        assert page.log_in("ann", "pw-ann", "/db/one/")[0] == 200
        flags = page.headers["Set-Cookie"].split("; ")[1:]
        assert flags == ["Path=/db/one/", "Max-Age=43200", "HttpOnly", "SameSite=Strict"], flags
        # The other node takes it, for the ordinary API too, and so does the leader that the request is passed on to.
        other = Page(n2, page.cookie, page.csrf)
        me = other.ask("GET", "/console/api/me")[1]
        assert (me["node"], me["user"], me["permissions"]) == ("n2", "ann", ["execute", "query", "ui"]), me
        assert other.ask("POST", "/db/execute", ["CREATE TABLE t(a)"]) == (200, {"results": [{}]})
        assert other.ask("GET", "/status")[0] == 401
        # Only our page may change something by the cookie.
        insert = ["INSERT INTO t VALUES(1)"]
        assert other.ask("POST", "/db/execute", insert, X_Rqlite_Csrf="x")[0] == 403
        assert other.ask("POST", "/db/execute", insert, Origin="https://elsewhere.example")[0] == 403
        assert other.ask("POST", "/db/query", ["SELECT count(*) FROM t"])[1]["results"][0]["values"] == [[0]]
        n1.stop()
        n1.start().wait_ready()
        assert page.ask("GET", "/console/api/me")[1]["user"] == "ann"
        write_users(os.path.join(base, "auth.json"), users + [user("new", "ui")])
        wait_for(lambda: page.ask("GET", "/console/api/me")[1]["user"] is None, "the end of the session")
        assert page.ask("POST", "/db/execute", insert)[0] == 401


def test_a_logout_works_at_a_node_that_has_not_seen_the_session():
    with folder() as (base, nodes):
        auth = write_users(os.path.join(base, "auth.json"), [user("admin", "all")])
        node = make(base, nodes, "n1", ["-auth", auth], ADMIN).start().wait_ready()
        page = Page(node)
        assert page.log_in(*ADMIN)[0] == 200
        copy = Page(node, page.cookie)
        node.stop()
        node.start().wait_ready()
        assert page.ask("POST", "/console/api/logout", {})[0] == 200
        assert copy.ask("GET", "/console/api/me")[1]["user"] is None


def test_a_logout_ends_copies_of_the_cookie_everywhere():
    with folder() as (base, nodes):
        auth = write_users(os.path.join(base, "auth.json"), [user("admin", "all")])
        n1 = make(base, nodes, "n1", ["-auth", auth], ADMIN).start().wait_ready()
        n2 = make(base, nodes, "n2", ["-auth", auth, "-join-as", "admin"], ADMIN)
        n2.start(join=[n1.raft_addr]).wait_ready()

        def is_admin(node, page):
            return Page(node, page.cookie).ask("GET", "/console/api/me")[1]["user"] == "admin"

        first, second = Page(n1), Page(n1)
        for page in (first, second):
            assert page.log_in("admin", "pw-admin")[0] == 200
        copy = Page(n2, first.cookie, first.csrf)
        assert is_admin(n1, copy) and is_admin(n2, copy)
        derived = Page(n1)  # a token is accepted as a password, but must not start a session of its own
        assert derived.log_in("admin", first.cookie.split(".", 3)[3])[0] == 200
        assert first.ask("POST", "/console/api/logout", {})[0] == 200
        assert not is_admin(n1, derived)
        assert not is_admin(n1, copy) and not is_admin(n2, copy)
        assert copy.ask("POST", "/db/execute", ["CREATE TABLE t(a)"])[0] == 401
        # Nodes that were away, or all started anew, know it soon. Other sessions go on.
        n2.stop()
        copy = Page(n2, second.cookie)
        third = Page(n1)
        third.log_in("admin", "pw-admin")
        assert second.ask("POST", "/console/api/logout", {})[0] == 200
        n1.stop()
        n1.start()
        n2.start().wait_ready()
        wait_for(lambda: is_admin(n1, third) and is_admin(n2, third), "the session that goes on")
        assert not is_admin(n1, copy)
        wait_for(lambda: not is_admin(n2, copy), "the news of the logout")


def test_guesses_have_to_wait():
    with folder() as (base, nodes):
        auth = write_users(os.path.join(base, "auth.json"), [user("admin", "all")])
        page = Page(make(base, nodes, "n1", ["-auth", auth], ADMIN).start().wait_ready())
        tries = [page.log_in("admin", "wrong")[0] for _ in range(6)]
        assert tries == [401] * 5 + [429], tries
        assert int(page.headers["Retry-After"]) >= 1
        wait_for(lambda: page.log_in("admin", "pw-admin")[0] == 200, "a login after the wait")


def test_the_state_shows_who_leads_who_lags_and_who_is_gone():
    with Cluster(3, SHORT_TIMEOUTS) as c:
        c.start()
        leader = c.leader()
        followers = [n for n in c.nodes if n is not leader]
        watching, other = followers
        stream = Stream(watching)
        stream.until(lambda s, n: s["leader"] == leader.id and s["quorum"] == {"voters": 3, "up": 3, "tolerates": 1},
                     "three healthy nodes")
        leader.execute("CREATE TABLE t(a)")
        other.process.send_signal(signal.SIGSTOP)
        for _ in range(10):  # one or two may still reach it: it stops a moment later
            leader.execute("INSERT INTO t VALUES(1)")
        stream.until(lambda s, n: n[other.id].get("lag", 0) >= 5, "the lag of a paused node")
        stream.until(lambda s, n: n[other.id]["role"] == "unknown" and s["quorum"]["up"] == 2, "its silence")
        other.process.send_signal(signal.SIGCONT)
        stream.until(lambda s, n: n[other.id]["role"] == "follower" and n[other.id]["lag"] == 0, "its return")
        killed = time.time()
        leader.kill()
        state = stream.until(lambda s, n: s["leader"] not in (None, leader.id) and n[leader.id]["role"] == "down",
                             "another leader")
        assert state["quorum"] == {"voters": 3, "up": 2, "tolerates": 0}, state["quorum"]
        print("     %.1f s until the page knows" % (state["at"] / 1000 - killed))
        elected = state["leader"] + " became the leader"
        wait_for(lambda: stream.state() and any(e["text"] == elected for e in stream.log), "the event")
        events = watching.json("GET", "/console/api/events")["events"]
        assert {"election", "leader", "start"} <= {event["kind"] for event in events}, events
        assert events == sorted(events, key=lambda event: event["at"])
        states = watching.json("GET", "/console/api/history")["states"]
        assert any(s["leader"] == state["leader"] for s in states) and len(states) >= 3, len(states)
        packed = watching.json("GET", "/console/api/history?fmt=packed")
        assert len(packed["rows"]) >= len(states) and "at" in packed["shapes"][packed["rows"][0][-1]], packed["shapes"]


def test_the_graphs_count_every_front_end():
    for path, body in (
        ("/db/request", lambda sql: [sql]),
        ("/db/session", lambda sql: [sql]),
        ("/v2/pipeline", lambda sql: {"requests": [{"type": "execute", "stmt": {"sql": sql}}, {"type": "close"}]}),
    ):
        with Cluster(1) as c:
            node = c.start().leader()
            stream = Stream(node)

            def is_counted(state, nodes):
                for sql in ("PRAGMA user_version=1", "SELECT 1"):
                    node.json("POST", path, body(sql))
                own = nodes[node.id]
                return sum(own.get("reads", {}).values()) and own["read_us"]["p99"] and own["write_us"]["p99"]

            stream.until(is_counted, "the requests to " + path)


def test_statements_of_all_nodes_and_how_one_is_stopped():
    with Cluster(3) as c:
        c.start()
        leader = c.leader()
        watching, other = [n for n in c.nodes if n is not leader]
        leader.execute("CREATE TABLE t(a)")
        for i in range(3):
            leader.execute("INSERT INTO t VALUES(%d),(%d)" % (i, i))
        c.settle()
        other.json("GET", "/db/query?level=none&q=SELECT%20a%20FROM%20t%20WHERE%20a=1")
        seen = watching.json("GET", "/console/api/statements")
        by_text = {(s["text"], s["node"]): s for s in seen["statements"]}
        insert = by_text["INSERT INTO t VALUES(?),(?)", leader.id]
        assert (insert["kind"], insert["calls"], insert["errors"], insert["rows"]) == ("execute", 3, 0, 6), insert
        assert 0 < insert["mean_us"] <= insert["max_us"] and insert["p95_us"] <= insert["max_us"], insert
        assert by_text["SELECT a FROM t WHERE a=?", other.id]["rows"] == 2, by_text
        # A read that would never end.
        endless = "WITH r(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM r) SELECT sum(i) FROM r WHERE i<>7"
        answers = []
        reader = threading.Thread(target=lambda: answers.append(ask(other, endless)))
        reader.start()

        def running():
            return [r for r in watching.json("GET", "/console/api/statements")["running"] if "UNION ALL" in r["text"]]

        wait_for(running, "the endless read")
        found = running()[0]
        assert (found["node"], found["can_cancel"]) == (other.id, True) and "i<>?" in found["text"], found
        page = Page(watching)
        assert page.ask("POST", "/console/api/cancel", {"id": other.id + "/999999"})[0] == 404
        assert page.ask("POST", "/console/api/cancel", {"id": found["id"]}) == (200, {"canceled": True})
        reader.join(20)
        assert answers and "error" in answers[0], answers
        assert not running()


def test_a_file_is_looked_at_before_it_replaces_anything():
    with Cluster(1) as c:
        n = c.nodes[0].start().wait_ready()
        n.execute("CREATE TABLE t(a)", "CREATE TABLE u(a)", "INSERT INTO t SELECT randomblob(9000)")
        image = fetch(n, "/db/backup")
        page = Page(n)
        assert page.send_file(image) == {"kind": "sqlite", "bytes": len(image), "tables": 2}
        damaged = page.send_file(image[:-4096])
        assert damaged["kind"] == "sqlite" and damaged["error"], damaged
        broken = bytearray(image)
        broken[4096:4196] = b"x" * 100
        assert page.send_file(bytes(broken))["error"]
        assert page.send_file(b"CREATE TABLE v(a); INSERT INTO v VALUES(1);") == {"kind": "sql", "bytes": 43}
        assert "near" in page.send_file(b"CREATE TABLE v(a); INSRT INTO v VALUES(1);")["error"]
        assert n.rows("SELECT count(*) FROM t") == [[1]]
        wait_for(lambda: not os.listdir(n.dir + "/staging"), "an empty staging folder")


def test_one_archive_tells_of_all_nodes():
    with Cluster(2) as c:
        c.start()
        with zipfile.ZipFile(io.BytesIO(fetch(c.nodes[0], "/console/api/support"))) as z:
            assert z.testzip() is None
            names = set(z.namelist())
            for node in c.nodes:
                wanted = {node.id + "/" + f for f in ("status.json", "vars.json", "metrics.txt", "events.txt")}
                assert wanted <= names, names
                status = json.loads(z.read(node.id + "/status.json"))
                assert status["store"]["node_id"] == node.id
                assert "cmdline" not in json.loads(z.read(node.id + "/vars.json"))
                assert b"rqlite_raft_term" in z.read(node.id + "/metrics.txt")
                assert b"started, version" in z.read(node.id + "/events.txt")


def test_a_page_with_no_right_to_look():
    with folder() as (base, nodes):
        auth = write_users(os.path.join(base, "auth.json"), [user("admin", "all"), user("looks", "ui")])
        node = make(base, nodes, "n1", ["-auth", auth], ADMIN).start().wait_ready()
        page = Page(node)
        assert page.ask("GET", "/console/")[0] == 200
        assert page.log_in("looks", "pw-looks")[0] == 200
        for path in ("live", "history", "events"):
            assert page.ask("GET", "/console/api/" + path)[0] == 401, path
            assert page.headers["WWW-Authenticate"] is None


def test_without_a_console():
    with Cluster(1) as c:
        n = c.nodes[0]
        n.args = ["-http-no-console"]
        n.start().wait_ready()
        for path in ("/", "/console", "/console/", "/console/api/me", "/console/plain"):
            assert n.request("GET", path)[0] == 404, path
        assert "visit the rqlite console" not in n.log()
        n.stop()
        n.args = ["-console-read-only"]
        n.start().wait_ready()
        page = Page(n)
        me = page.ask("GET", "/console/api/me")[1]
        assert me["read_only"] and me["permissions"] == ["backup", "query", "ready", "status", "ui"], me
        assert page.ask("POST", "/db/execute", ["CREATE TABLE t(a)"])[0] == 403
        assert page.ask("POST", "/db/query", ["SELECT 1"])[0] == 200
        n.execute("CREATE TABLE t(a)")  # programs may


def main():
    run_tests("console", globals())


if __name__ == "__main__":
    main()

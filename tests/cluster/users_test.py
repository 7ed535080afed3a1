#!/usr/bin/env python3
"""Who is let in by name and password: permissions on every endpoint, hashes, reload, joining.

usage: users_test.py [name...]
"""
import os
import shutil
import signal
import subprocess

from harness import BINARY, free_port, run_tests, wait_for
from secure_nodes import ADMIN, basic, folder, join_result, make, user, write_users

PERMISSIONS = [
    "execute",
    "query",
    "backup",
    "load",
    "snapshot",
    "remove",
    "leader-ops",
    "status",
    "ready",
    "ui",
    "join",
    "join-read-only",
    "all",
]

# method, path, body, permissions that are needed together; none of them changes what the others see
ENDPOINTS = [
    ("POST", "/db/execute", '["DELETE FROM t"]', ["execute"]),
    ("POST", "/db/execute?queue", '["DELETE FROM t"]', ["execute"]),
    ("GET", "/db/query?q=SELECT%201", None, ["query"]),
    ("POST", "/db/query?level=strong", '["SELECT 1"]', ["query"]),
    ("POST", "/db/query?level=none", '["SELECT 1"]', ["query"]),
    ("POST", "/db/request", '["SELECT 1"]', ["query", "execute"]),
    ("POST", "/db/request", '["DELETE FROM t"]', ["query", "execute"]),
    ("POST", "/db/sql", '["SELECT 1"]', ["query"]),
    ("GET", "/db/backup", None, ["backup"]),
    ("GET", "/db/backup?fmt=sql", None, ["backup"]),
    ("POST", "/db/load", "SELECT 1;", ["load"]),
    ("POST", "/boot", "not a database", ["load"]),
    ("POST", "/snapshot", None, ["snapshot"]),
    ("POST", "/reap", None, ["snapshot"]),
    ("DELETE", "/remove", '{"id":"nobody"}', ["remove"]),
    ("GET", "/access", None, ["all"]),
    ("DELETE", "/access/users/nobody", None, ["all"]),
    ("GET", "/status", None, ["status"]),
    ("GET", "/nodes", None, ["status"]),
    ("GET", "/licenses", None, ["status"]),
    ("GET", "/metrics", None, ["status"]),
    ("GET", "/debug/vars", None, ["status"]),
    ("GET", "/debug/pprof/cmdline", None, ["status"]),
    ("GET", "/leader", None, ["leader-ops"]),
    ("POST", "/leader", '{"id":"nobody"}', ["leader-ops"]),
    ("GET", "/readyz", None, ["ready"]),
    ("GET", "/console/plain", None, ["ui"]),
]


def test_every_endpoint_with_every_permission():
    """endpoint x permission x {none, wrong, right}, at the leader and through a follower."""
    with folder() as (base, nodes):
        users = [user("admin", "all"), user("nothing"), user("both", "query", "execute")] + [
            user("u-" + p, p) for p in PERMISSIONS
        ]
        auth = write_users(os.path.join(base, "auth.json"), users)
        leader = make(base, nodes, "n1", ["-auth", auth], ADMIN).start().wait_ready()
        follower = (
            make(base, nodes, "n2", ["-auth", auth, "-join-as", "admin"], ADMIN)
            .start(join=[leader.raft_addr])
            .wait_ready()
        )
        leader.execute("CREATE TABLE t(v)")
        asked = 0
        for node in (leader, follower):
            connection = node.connect()
            for name, perms in [("nothing", []), ("both", ["query", "execute"])] + [
                ("u-" + p, [p]) for p in PERMISSIONS
            ]:
                for method, path, body, needed in ENDPOINTS:
                    for password in (None, "wrong", "pw-" + name):
                        may = password == "pw-" + name and ("all" in perms or set(needed) <= set(perms))
                        headers = basic(name, password) if password else {}
                        if body is not None:
                            headers["Content-Type"] = "application/json"
                        connection.request(method, path, body, headers)
                        response = connection.getresponse()
                        text = response.read()
                        asked += 1
                        what = "%s %s as %s/%s at %s: %d %r" % (
                            method,
                            path,
                            name,
                            password,
                            node.id,
                            response.status,
                            text[:80],
                        )
                        assert (response.status != 401) == may, what
                        assert may or text == b"", what
                        assert response.getheader("WWW-Authenticate") == 'Basic realm="rqlite"', what
            connection.close()
        print("     %d requests" % asked)
        assert leader.state() == "Leader" and len(leader.json("GET", "/nodes?ver=2")["nodes"]) == 2


def test_everybody_may_what_the_star_may():
    with folder() as (base, nodes):
        auth = write_users(
            os.path.join(base, "auth.json"),
            [{"username": "*", "perms": ["ready", "query"]}, user("admin", "all"), {"username": "v"}],
        )
        node = make(base, nodes, "n1", ["-auth", auth]).start().wait_ready()
        for headers in (
            {},
            basic("admin", "wrong"),
            basic("nobody", "x"),
            {"Authorization": "Bearer x"},
            {"Authorization": "Basic !!"},
        ):
            assert node.request("GET", "/db/query?q=SELECT%201", headers=headers)[0] == 200
            assert node.request("GET", "/status", headers=headers)[0] == 401
        for headers in (basic("v", "pw-admin"), basic("v", ""), basic("", ""), basic("*", "")):
            assert node.request("GET", "/status", headers=headers)[0] == 401, headers
        assert node.request("GET", "/status", headers=basic(*ADMIN))[0] == 200


def test_the_leader_checks_again():
    """A follower that would let everybody in doesn't help."""
    with folder() as (base, nodes):
        strict = write_users(os.path.join(base, "strict.json"), [user("admin", "all"), user("reader", "query")])
        lax = write_users(os.path.join(base, "lax.json"), [user("admin", "all"), user("reader", "all")])
        leader = make(base, nodes, "n1", ["-auth", strict], ADMIN).start().wait_ready()
        follower = (
            make(base, nodes, "n2", ["-auth", lax, "-join-as", "admin"], ADMIN)
            .start(join=[leader.raft_addr])
            .wait_ready()
        )
        follower.user = ("reader", "pw-reader")
        for method, path, body, text in [
            ("POST", "/db/execute", '["CREATE TABLE no(v)"]', "remote Execute not authorized"),
            ("POST", "/db/request", '["CREATE TABLE no(v)"]', "remote Request not authorized"),
            ("GET", "/db/backup", None, "remote backup not authorized"),
            ("DELETE", "/remove", '{"id":"n1"}', "remote remove node not authorized"),
            ("POST", "/leader", None, "remote stepdown not authorized"),
            ("POST", "/db/load", "CREATE TABLE no(v);", "remote load not authorized"),
        ]:
            status, answer = follower.request(method, path, body)
            assert (status, answer) == (401, text + "\n"), (method, path, status, answer)
        assert follower.request("POST", "/db/query", '["SELECT 1"]')[0] == 200
        follower.user = None
        assert follower.request("POST", "/db/query", '["SELECT 1"]')[0] == 401
        assert leader.rows("SELECT count(*) FROM sqlite_schema") == [[0]]


def test_queued_writes_keep_their_callers_credentials():
    with folder() as (base, nodes):
        auth = write_users(os.path.join(base, "auth.json"), [user("admin", "all"), user("writer", "execute")])
        leader = make(base, nodes, "n1", ["-auth", auth], ADMIN).start().wait_ready()
        follower = (
            make(base, nodes, "n2", ["-auth", auth, "-join-as", "admin"], ADMIN)
            .start(join=[leader.raft_addr])
            .wait_ready()
        )
        leader.execute("CREATE TABLE t(v)")
        for who in ("writer", "admin"):
            status, text = follower.request(
                "POST",
                "/db/execute?queue&wait&timeout=10s",
                '["INSERT INTO t VALUES(1)"]',
                headers=basic(who, "pw-" + who),
            )
            assert status == 200, (status, text)
        assert leader.rows("SELECT count(*) FROM t") == [[2]]


def test_a_queued_write_that_the_leader_refuses_holds_nobody_up():
    """Users are rolled out one node after the other: who is new to the leader waits, the others don't."""
    with folder() as (base, nodes):
        auth = write_users(os.path.join(base, "auth.json"), [user("admin", "all")])
        newer = write_users(os.path.join(base, "newer.json"), [user("admin", "all"), user("late", "execute")])
        leader = make(base, nodes, "n1", ["-auth", auth], ADMIN).start().wait_ready()
        follower = (
            make(base, nodes, "n2", ["-auth", newer, "-join-as", "admin"], ADMIN)
            .start(join=[leader.raft_addr])
            .wait_ready()
        )
        leader.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, v)")
        late = basic("late", "pw-late")
        for value, wait, expected in (("one", "", 200), ("two", "", 200), ("told", "&wait", 503)):
            body = '["INSERT INTO t(v) VALUES(\'%s\')"]' % value
            status, text = follower.request("POST", "/db/execute?queue&timeout=10s" + wait, body, headers=late)
            assert status == expected, (status, text)
        assert "not authorized" in text, text
        status, text = follower.request(
            "POST", "/db/execute?queue&wait&timeout=10s", '["INSERT INTO t(v) VALUES(\'mine\')"]'
        )
        assert status == 200, (status, text)
        assert leader.rows("SELECT v FROM t") == [["mine"]]
        shutil.copy(newer, auth)  # read again within moments
        wait_for(
            lambda: leader.rows("SELECT v FROM t ORDER BY id") == [["mine"], ["one"], ["two"]],
            "the writes of the new user",
        )


def test_joining_needs_its_permission():
    with folder() as (base, nodes):
        users = [
            user("admin", "all"),
            user("voter", "join"),
            user("reader", "join-read-only"),
            user("replica", "join-read-replica"),
            user("other", "query"),
            {"username": "*", "perms": ["ready"]},
        ]
        auth = write_users(os.path.join(base, "auth.json"), users)
        first = make(base, nodes, "n1", ["-auth", auth], ADMIN).start().wait_ready()
        cases = [
            ("voter", False, True),
            ("reader", False, False),
            ("replica", False, False),
            ("other", False, False),
            (None, False, False),
            ("stranger", False, False),
            ("voter", True, False),
            ("reader", True, True),
            ("replica", True, True),
        ]
        for number, (name, read_only, may) in enumerate(cases):
            args = ["-auth", auth] + (["-join-as", name] if name else []) + (["-raft-non-voter"] if read_only else [])
            node = make(base, nodes, "j%d" % number, args)
            code = join_result(node, [first.raft_addr])
            assert (code is None) == may, (name, read_only, code, node.log()[-500:])
            if may:
                first.request("DELETE", "/remove", {"id": node.id})
                node.kill()
            else:
                assert code == 1 and "unauthorized" in node.log(), node.log()[-500:]
                assert name is not None or "did you forget to set -join-as?" in node.log()


def test_a_member_that_moves_announces_itself_with_credentials():
    with folder() as (base, nodes):
        auth = write_users(os.path.join(base, "auth.json"), [user("admin", "all")])
        first = make(base, nodes, "n1", ["-auth", auth], ADMIN).start().wait_ready()
        second = (
            make(base, nodes, "n2", ["-auth", auth, "-join-as", "admin"], ADMIN)
            .start(join=[first.raft_addr])
            .wait_ready()
        )
        assert second.stop() == 0
        second.raft = free_port()
        second.start().wait_ready()
        wait_for(
            lambda: second.raft_addr in [n["addr"] for n in first.json("GET", "/nodes?ver=2")["nodes"]],
            "the new address is known",
        )


HASHES = {  # of "pw-NAME", cheap on purpose
    "bcrypt": "$2b$04$abcdefghijklmnopqrstuurTZKnsCpdhPMNWlRdPk3q0UABjRqRLq",
    "yescrypt": "$y$j75$abcdefgh$mQddVOWH/NY7Yor62Niw/iAaHv4mEadwdHYvA77Kgz7",
}


def test_password_hashes():
    with folder() as (base, nodes):
        hashed = [
            {"username": name, "password_hash": value, "perms": ["query", "execute", "load"]}
            for name, value in HASHES.items()
        ]
        auth = write_users(os.path.join(base, "auth.json"), [user("admin", "all")] + hashed)
        leader = make(base, nodes, "n1", ["-auth", auth], ADMIN).start().wait_ready()
        # Not a voter, or its restart below would take the leader's quorum away, and the load could fail.
        follower = (
            make(base, nodes, "n2", ["-auth", auth, "-join-as", "admin", "-raft-non-voter"], ADMIN)
            .start(join=[leader.raft_addr])
            .wait_ready()
        )
        for name in HASHES:
            for node in (leader, follower):
                for _ in range(3):
                    assert node.request("POST", "/db/query", '["SELECT 1"]', headers=basic(name, "wrong"))[0] == 401
                    assert (
                        node.request("POST", "/db/query", '["SELECT 1"]', headers=basic(name, HASHES[name]))[0] == 401
                    )
                    status, text = node.request("POST", "/db/query", '["SELECT 1"]', headers=basic(name, "pw-" + name))
                    assert status == 200 and '"values":[[1]]' in text, (status, text)
                assert node.request("GET", "/status", headers=basic(name, "pw-" + name))[0] == 401
        # A body that is streamed waits for the slow check.
        node = follower
        node.stop()
        node.start().wait_ready()  # it has forgotten which passwords it verified
        assert (
            node.request("POST", "/db/load", b"", headers=basic("bcrypt", "wrong"), timeout=10)[0] == 401
        )  # its end comes before the check's
        assert node.request("POST", "/db/load", "CREATE TABLE loaded(v);", headers=basic("bcrypt", "wrong"))[0] == 401
        status, text = node.request("POST", "/db/load", "CREATE TABLE loaded(v);", headers=basic("bcrypt", "pw-bcrypt"))
        assert (status, text) == (200, '{"results":[{}]}'), (status, text)
        assert leader.rows("SELECT count(*) FROM loaded") == [[0]]


def test_credentials_are_reloaded():
    with folder() as (base, nodes):
        path = os.path.join(base, "auth.json")
        node = (
            make(base, nodes, "n1", ["-auth", write_users(path, [user("admin", "all"), user("u", "query")])], ADMIN)
            .start()
            .wait_ready()
        )
        ask = lambda: node.request("GET", "/db/query?q=SELECT%201", headers=basic("u", "pw-u"))[0]  # noqa: E731
        assert ask() == 200
        write_users(path, [user("admin", "all")])
        wait_for(lambda: ask() == 401, "the user is gone, without a signal", 10)
        with open(path, "w") as f:
            f.write("[{")
        node.process.send_signal(signal.SIGHUP)
        wait_for(
            lambda: "reload credentials (unexpected EOF (line 1, column 3)), keeping those loaded before" in node.log(),
            "it says so",
        )
        assert ask() == 401 and node.request("GET", "/status")[0] == 200
        write_users(path, [user("admin", "all"), user("u", "query")])
        node.process.send_signal(signal.SIGHUP)
        wait_for(lambda: ask() == 200, "the user is back")


def test_what_is_wrong_with_the_file_is_said():
    with folder() as (base, nodes):
        for text, why in [
            ("", "EOF"),
            ("[", "EOF"),
            ("x", "invalid character 'x' looking for beginning of value"),
            ("[5]", "json: cannot unmarshal number into Go value of type auth.Credential"),
        ]:
            path = os.path.join(base, "auth.json")
            with open(path, "w") as f:
                f.write(text)
            done = subprocess.run(
                [
                    BINARY,
                    "-auth",
                    path,
                    "-http-addr",
                    "127.0.0.1:%d" % free_port(),
                    "-raft-addr",
                    "127.0.0.1:%d" % free_port(),
                    os.path.join(base, "d"),
                ],
                capture_output=True,
                timeout=20,
                text=True,
            )
            assert done.returncode == 1 and "failed to get credential store: " + why + " (line 1, " in done.stderr, (
                text,
                done.stderr[-300:],
            )


def main():
    run_tests("users", globals())


if __name__ == "__main__":
    main()

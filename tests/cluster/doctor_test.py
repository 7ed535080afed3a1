#!/usr/bin/env python3
"""`rqlited doctor` on nodes with TLS and users, and on a data directory of rqlite.

usage: doctor_test.py [name...]
"""

import contextlib
import fcntl
import http.server
import json
import os
import ssl
import subprocess
import tarfile
import threading
from pathlib import Path

from harness import BINARY, run_tests, wait_for
from secure_nodes import ADMIN, Authority, folder, make, user, write_users

HEALTHY = "[ ok ] cluster: 1 of 1 voters reachable, 1 needed, leader n1\n"
SKIPPED = "; some cluster checks were skipped: "
ENDLESS = "INSERT INTO t WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c) SELECT max(i) FROM c"
# The bcrypt hash of ADMIN's password.
ADMIN_HASH = "$2b$04$Hp0HYjTssNXliOEgN1J.TuY.PnBVuq8T/v0K/hQEZJZUcCk.jvOkW"


def doctor(node, *flags, prefix=(), **variables):
    """Runs doctor with the flags of `node`. Returns the exit code and the output, which never has a password."""
    own = ["-node-id", node.id, "-http-addr", node.http_addr, "-raft-addr", node.raft_addr, *node.args]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("RQLITE_")}
    done = subprocess.run(
        [*prefix, BINARY, "doctor", *own, *flags, node.dir],
        env=environment | variables,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=60,
        check=False,
    )
    assert "pw-" not in done.stdout, done.stdout
    return done.returncode, done.stdout


def assert_checked(result):
    code, output = result
    assert code == 0 and HEALTHY in output and "the node is ready" in output and "skipped" not in output, output


def assert_skipped(result, remedy):
    code, output = result
    assert code == 0 and HEALTHY not in output and remedy in output.splitlines()[-1].partition(SKIPPED)[2], output


def https(pair):
    return ["-http-cert", pair[0], "-http-key", pair[1]]


def node_tls(ca, pair):
    return ["-node-cert", pair[0], "-node-key", pair[1], "-node-ca-cert", ca.ca, "-node-verify-client"]


@contextlib.contextmanager
def stand_in(node, host, pair=None):
    """A server on the node's HTTP port, while the directory is locked as by a running node. Yields the Authorization
    header of each request."""
    seen = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            seen.append(self.headers["Authorization"])
            self.send_error(401)

        def log_message(self, *_):
            pass

    os.makedirs(node.dir, exist_ok=True)
    with open(node.dir + "/lock", "w") as lock, http.server.HTTPServer((host, node.http), Handler) as server:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if pair:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*pair)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield seen
        finally:
            server.shutdown()


def test_a_blocking_write_is_found_with_tls_and_users():
    with folder() as (base, nodes):
        ca = Authority(base, "ca")
        users = [user("admin", "all"), user("app", "query"), user("nodes", "join"), user("*", "ready")]
        common = ["-auth", write_users(base + "/users.json", users), "-join-as", "nodes"]
        for name in ("n1", "n2"):
            pair = ca.issue(name)
            make(base, nodes, name, [*https(pair), *node_tls(ca, pair), *common], ADMIN, ca.ca)
        first, second = nodes
        first.start().wait_ready()
        second.start(join=[first.raft_addr]).wait_ready()
        code, output = doctor(second)
        assert code == 0 and "2 of 2 voters reachable" in output and "skipped" not in output, output

        first.execute("CREATE TABLE t(v)")
        first.json("POST", "/db/execute?queue", [ENDLESS])
        wait_for(lambda: first.status()["store"]["apply"].get("stalled"), "a blocking write", pause=0.1)
        code, output = doctor(first)
        assert code == 1 and "[BAD!] cluster: a write has blocked all others for" in output, output


def test_credentials_come_from_the_users_file_or_the_environment():
    with folder() as (base, nodes):
        path = write_users(base + "/users.json", [user("admin", "all")])
        node = make(base, nodes, "n1", ["-auth", path], ADMIN).start().wait_ready()
        assert_checked(doctor(node))
        assert_checked(doctor(node, RQLITE_USER="other:pw-other"))

        node.stop()
        hashed = {"username": "admin", "password_hash": ADMIN_HASH, "perms": ["all"]}
        write_users(path, [hashed, user("app", "query", "ready")])
        node.start(extra=["-http-addr", f"0.0.0.0:{node.http}", "-http-adv-addr", node.http_addr]).wait_ready()
        node.args += ["-http-addr", f"0.0.0.0:{node.http}", "-http-adv-addr", node.http_addr]
        assert_skipped(doctor(node), "RQLITE_USER and RQLITE_PASSWORD")
        assert_skipped(doctor(node, RQLITE_USER="admin:pw-wrong"), "RQLITE_USER and RQLITE_PASSWORD")
        assert_checked(doctor(node, RQLITE_USER="admin", RQLITE_PASSWORD=ADMIN[1]))
        assert_checked(doctor(node, RQLITE_USER=":".join(ADMIN)))
        profile = Path(path).with_name("admin.toml")
        profile.write_text(f'host = "localhost"\nuser = "admin"\npassword = "{ADMIN[1]}"\n')
        for login in (str(profile), f"rqlite://{':'.join(ADMIN)}@localhost"):
            assert_checked(doctor(node, "-profile", login, RQLITE_USER="admin:pw-wrong"))

        Path(path).write_text("[")  # the node keeps its users
        code, output = doctor(node)
        assert code == 1 and "cannot load its users file" in output and "the -auth file is invalid" in output, output


def test_client_certificates():
    with folder() as (base, nodes):
        ca = Authority(base, "ca")
        own, peer, client = ca.issue("own"), ca.issue("peer", cn="peer"), ca.issue("client", cn="client")
        mutual = [*https(own), *node_tls(ca, peer), "-http-verify-client", "-http-ca-cert", ca.ca]
        for name, pair in (("localhost", own), ("peer", peer), ("client", client)):
            node = make(base, nodes, "n1", [*mutual, "-http-verify-common-name", name], None, ca.ca, pair)
            node.dir += name
            node.start().wait_ready()
            if pair is client:
                assert_skipped(doctor(node), "RQLITE_CLIENT_CERT and RQLITE_CLIENT_KEY")
                result = doctor(node, RQLITE_CLIENT_CERT=base + "/typo.pem")
                assert_skipped(result, "RQLITE_CLIENT_CERT")
                assert "typo.pem" in result[1], result[1]
                assert_checked(doctor(node, RQLITE_CLIENT_CERT=client[0], RQLITE_CLIENT_KEY=client[1]))
            else:
                assert_checked(doctor(node))
            node.kill()


def test_credentials_go_only_to_the_node_itself():
    with folder() as (base, nodes):
        ca = Authority(base, "ca")
        auth = ["-auth", write_users(base + "/users.json", [user("admin", "all")])]
        for number, names in enumerate(("IP:127.0.0.1", "DNS:*.db.test", "")):
            own = ca.issue(f"own{number}", san=names)
            node = make(base, nodes, "n1", [*https(own), "-http-ca-cert", ca.ca, *auth])
            with stand_in(node, node.host, own) as seen:
                doctor(node)
                assert seen and all(seen), (names, seen)
            with stand_in(node, node.host, ca.issue(f"other{number}", san=names)) as seen:
                assert_skipped(doctor(node), "same configuration")
                assert not seen, (names, seen)

        # Without TLS, nothing proves that the advertised address leads to this node.
        node = make(base, nodes, "n1", auth)
        with stand_in(node, "127.0.0.2") as seen:
            result = doctor(node, "-http-adv-addr", f"127.0.0.2:{node.http}", RQLITE_USER=":".join(ADMIN))
            assert_skipped(result, "on the node's machine")
            assert seen and not any(seen), seen


def test_a_name_that_peers_reject_is_a_problem():
    with folder() as (base, nodes):
        ca = Authority(base, "ca")
        pair = ca.issue("host1", san="DNS:host1")
        node = make(base, nodes, "n3", [*https(pair), *node_tls(ca, pair)])
        code, output = doctor(node)
        marks = [line[:6] for line in output.splitlines() if "is not valid for host '127.0.0.1'" in line]
        assert code == 1 and marks == ["[warn]", "[BAD!]"], output
        assert doctor(node, "-node-no-verify")[0] == 0
        assert doctor(node, "-node-verify-server-name", "host1")[0] == 0
        assert doctor(node, "-node-verify-server-name", "host3")[0] == 1
        # Peers do not match the common name.
        node.args = node_tls(ca, ca.issue("bare", cn="host1", san=""))
        assert doctor(node, "-node-verify-server-name", "host1")[0] == 1


def test_a_cluster_that_has_not_formed_has_not_lost_its_quorum():
    with folder() as (base, nodes):
        node = make(base, nodes, "n1", ["-bootstrap-expect", "3"])
        node.start(join=[node.raft_addr])
        wait_for(lambda: node.json("GET", "/nodes") == {}, "an empty membership")
        code, output = doctor(node)
        assert code == 1 and "is not a member of a cluster yet" in output and "quorum" not in output, output


def test_an_archive_that_another_user_created_is_a_problem():
    """A follower whose UID differs from the leader's would otherwise fail only after a failover."""
    unprivileged = ["setpriv", "--inh-caps=-all", "--bounding-set=-dac_override"] if os.geteuid() == 0 else []
    for sub, foreign in (({"name": "shop/history"}, "shop"), ({"name": "shop"}, "shop/.tmp"), ({}, ".tmp")):
        with folder() as (base, nodes):
            shared, settings = Path(base, "shared"), Path(base, "history.json")
            (shared / foreign).mkdir(parents=True)
            settings.write_text(json.dumps({"type": "file", "sub": {"dir": str(shared), **sub}}))
            node = make(base, nodes, "n1", ["-history", str(settings)])
            code, output = doctor(node, prefix=unprivileged)
            assert code == 0 and f"-history writes to {shared}\n" in output, output
            (shared / foreign).chmod(0o555)
            code, output = doctor(node, prefix=unprivileged)
            assert code == 1 and f"cannot write to {shared / foreign};" in output and "same UID" in output, output


def test_a_directory_of_rqlite_is_not_a_problem():
    with folder() as (base, nodes):
        with tarfile.open(Path(__file__).parent / "../import/v10-clean.tar.gz") as tar:
            tar.extractall(base)
        node = make(base, nodes, "n1")
        node.dir = base + "/v10-clean"
        code, output = doctor(node)
        assert code == 0 and f"[warn] directory: {node.dir} contains data of rqlite v10" in output, output
        node.start().wait_ready()
        assert "contains data of rqlite" not in doctor(node)[1]


if __name__ == "__main__":
    run_tests("doctor", globals())

"""The audit log (docs/operate/security.md) names the user and the client's address, whichever node is asked."""

import base64
import http.client
from collections.abc import Callable
from pathlib import Path

from access_test import add_user, change
from harness import run_tests
from secure_cluster import Machine, SecureCluster
from web_socket import Hrana


def from_address(node: Machine, address: str, user: str, secret: str) -> Callable[..., object]:
    client = node.login(user, secret)
    client.connect = lambda timeout: http.client.HTTPSConnection(
        "127.0.0.1", node.http, timeout=timeout, context=node.context(), source_address=(address, 0)
    )
    return client.request


def audit_lines(cluster: SecureCluster, text: str) -> list[str]:
    return [line for node in cluster.nodes for line in node.log().splitlines() if "[audit]" in line and text in line]


def test_logins_denials_and_downloads_have_the_address_and_no_secret() -> None:
    with SecureCluster(history=False) as cluster:
        admin = cluster.start().any()
        assert admin.request("PUT", "/databases/shop", {"replicas": 2})[0] == 201
        admin.json("POST", "/d/shop/db/execute", ['CREATE TABLE "a\nb"(v)'])
        token = add_user(admin, "ana", "read@shop:orders", "backup@shop")
        secret = token["secret"]
        for number, node in enumerate(cluster.nodes):  # the leader, a follower, and a node without a copy
            address = f"127.0.0.{70 + number}"
            ana = from_address(node, address, "ana", secret)
            ana("GET", "/d/shop/db/backup")
            ana("POST", "/d/shop/db/session", ['SELECT * FROM "a\nb"'])
            ana("DELETE", "/access/tokens/" + secret)
            for password in (secret, secret + "x"):
                ana("POST", "/console/api/login", {"username": "ana", "password": password})
            from_address(node, address, secret, "ana")("GET", "/status")
            actions = ["logged in", "logged in to the console", 'requested a download of "/db/backup"']
            for action in [*actions, r'denied table "a\nb"', 'denied "/access/"']:
                assert audit_lines(cluster, f'{action}, user="ana" token={token["id"]} address={address}'), action
            for rest in ('"/console/api/login", user="ana"', '"/status", user=""'):
                assert audit_lines(cluster, f"rejected the credentials at {rest} token= address={address}"), rest
            remote_admin = from_address(node, address, *admin.user)
            remote_admin("POST", "/d/shop/db/session", [f"CREATE TABLE t{number}(v)"])
            remote_admin("PATCH", "/access/users/ana", {"grant": [f"read@shop:t{number}"]})
            for action in ("database=shop sent a schema change", 'for user "ana"'):
                assert len(audit_lines(cluster, f'{action}, user="admin" token= address={address}')) == 1, action
        with Hrana("127.0.0.1", admin.http, tls=admin.context()) as socket:
            socket.hello(base64.b64encode(b"ana:wrong").decode())
        assert audit_lines(cluster, 'rejected the credentials at "/", user="ana" token= address=127.0.0.1')
        assert not any(secret in node.log() for node in cluster.nodes)


def test_a_dry_run_is_not_recorded_as_a_rewind() -> None:
    with SecureCluster(1, history=False) as cluster:
        node = cluster.start().any()
        for switch in ("dry_run", "dry_run=true", "dry_run=false"):
            node.request("POST", "/db/history/restore?at=latest&" + switch)
        actions = ("requested a dry run of POST", "requested POST")
        assert [len(audit_lines(cluster, action + ' "/db/history/restore"')) for action in actions] == [2, 1]


def test_a_schema_change_in_a_large_transaction_is_recorded() -> None:
    with SecureCluster(1, history=False) as cluster:
        node = cluster.start().any()
        for first in ("CREATE TABLE t(v)", "DELETE FROM t"):
            node.execute(first, *["INSERT INTO t VALUES(1)"] * 1100, "COMMIT", query="?tx=begin")
            node.wait_log("requested a schema change")
        node.stop()
        assert len(audit_lines(cluster, "requested a schema change")) == 1


def test_the_last_use_of_a_token_survives_a_restart_of_all_nodes() -> None:
    with SecureCluster(1, history=False) as cluster:
        node = cluster.start().any()
        node.login("web", add_user(node, "web", "query")["secret"]).rows("SELECT 1")
        users = change(node, "GET", "")["users"]
        node.restart()
        assert "last_used" in str(users) and change(node, "GET", "")["users"] == users
        node.stop()
        Path(node.dir, "token-uses").write_bytes(b"\xff")
        node.start().wait_ready()
        node.wait_log("token-uses is corrupt")


if __name__ == "__main__":
    run_tests("audit", globals())

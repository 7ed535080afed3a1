"""The users that a cluster keeps (docs/operate/users.md), on a cluster from `rqlited init`."""

import base64
import contextlib
import http.client
import io
import json
import zipfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from disaster_harness import reinstall
from harness import BINARY, OLD_BINARY, SHORT_TIMEOUTS, mixed, run_tests, wait_for
from health_harness import wait_finding
from revocation_test import Client
from routes_test import REQUESTS
from secure_cluster import SecureCluster
from secure_nodes import ADMIN, folder, make, user, write_users

LOCAL_READ = "/db/query?level=none&q=SELECT+1"


def change(node, method, path, body=None, status=(200, 201)):
    code, text = node.request(method, "/access/" + path, body)
    assert code in status, (method, path, code, text)
    return json.loads(text) if code < 300 else text


def add_user(node, name, *permissions, **more):
    change(node, "PUT", f"users/{name}", {"perms": permissions, **more}, status=[201])
    return change(node, "POST", f"users/{name}/tokens", status=[201])


def statuses(nodes, name, secret=None, path=LOCAL_READ):
    return [node.login(name, secret).request("GET", path)[0] for node in nodes]


def stream(node):
    connection = node.connect()
    credentials = base64.b64encode(":".join(node.user).encode()).decode()
    connection.request("GET", "/db/changes", headers={"Authorization": "Basic " + credentials})
    response = connection.getresponse()
    assert response.status == 200
    return response


def await_end(response):
    with contextlib.suppress(http.client.HTTPException, ConnectionError):
        response.read()


def test_a_rotation_interrupts_nobody_and_ends_the_old_secret():
    with SecureCluster(args=["-watch"]) as cluster:
        nodes, follower = cluster.start().nodes, cluster.followers()[0]
        follower.execute("CREATE TABLE t(v)")
        wait_for(lambda: any("cluster secret enabled" in node.log() for node in nodes), "the final key of sessions")
        change(follower, "PATCH", "users/app", {"grant": ["ui"]})
        old, secrets = {"id": "file:app", "secret": follower.password("app")}, []
        administrator = Client(nodes, "admin", follower.password("admin"), session=True)
        for node in nodes:
            session = Client(nodes, "app", old["secret"], session=True)
            changes = stream(follower.login("app", old["secret"]))
            new = change(node, "POST", "users/app/tokens")
            assert statuses(nodes, "app", old["secret"]) == statuses(nodes, "app", new["secret"]) == [200] * 3
            transaction = session.request(node, "POST", "/db/execute?tx=begin", ["INSERT INTO t VALUES(1)"])
            assert transaction[0] == 200
            assert "pending" not in change(node, "DELETE", "tokens/" + old["id"])
            assert statuses(nodes, "app", old["secret"]) == [401] * 3
            assert session.request(node, "GET", LOCAL_READ)[0] == 401
            await_end(changes)
            commit = "/db/execute?tx=" + transaction[2]["X-Rqlite-Transaction"]
            assert node.login("app", new["secret"]).request("POST", commit, ["COMMIT"])[0] == 409
            old = new
            secrets.append(new["secret"])
        follower.login("app", old["secret"]).execute("DROP TABLE t")
        cluster.leader().wait_log(f'requested a schema change, user="app" token={old["id"]}')
        cluster.leader().wait_log('revoked token "file:app", user="admin"')
        status, archive, _ = administrator.request(follower, "GET", "/console/api/support")
        assert status == 200, (status, archive)
        bundle = zipfile.ZipFile(io.BytesIO(archive))
        texts = [follower.request("GET", "/access")[1].encode(), *map(bundle.read, bundle.namelist())]
        for node in nodes:
            node.kill()
        texts += [path.read_bytes() for path in Path(cluster.base).rglob("*") if path.is_file()]
        assert not any(secret.encode() in text for secret in secrets for text in texts)


def test_every_route_treats_revoked_and_expired_callers_as_strangers():
    with SecureCluster(1, args=["-watch"]) as cluster:
        node = cluster.start().leader()
        revoked, dropped = add_user(node, "a", "all"), add_user(node, "b", "all")
        expired = change(node, "POST", "users/a/tokens", {"expires": "5s"})
        await_end(stream(node.login("a", expired["secret"])))
        change(node, "DELETE", "tokens/" + revoked["id"])
        change(node, "DELETE", "users/b")
        refused = 0
        for path, requests in REQUESTS.items():
            for method, rest, body in requests:
                expected = node.login("nobody", "x").request(method, path + rest, body)[0]
                refused += expected == 401
                for name, token in (("a", revoked), ("a", expired), ("b", dropped)):
                    assert node.login(name, token["secret"]).request(method, path + rest, body)[0] == expected, path
        assert refused > 50


def test_a_node_that_missed_a_change_never_serves_the_dropped_user():
    """Its users file still has that user, whether it restarts or joins with an empty disk."""
    with SecureCluster() as cluster:
        leader, node = cluster.start().leader(), cluster.followers()[0]
        secret = add_user(leader, "new", "query")["secret"]
        node.kill()
        assert change(leader, "DELETE", "users/app")["pending"] == [node.id]
        assert ["error" in one for one in leader.json("GET", "/access")["nodes"]].count(True) == 1

        def serves():
            dropped, new = statuses([node], "app") + statuses([node], "new", secret)
            assert dropped != 200 and new != 401, (dropped, new)
            return new == 200

        for _ in range(2):
            node.start()
            wait_for(serves, "the new user", pause=0.001)
            node.wait_ready()
            node.wipe()


def test_logins_survive_a_lost_quorum_unless_their_age_is_limited():
    with SecureCluster(args=SHORT_TIMEOUTS) as cluster:
        node, *others = cluster.start().nodes
        secret = add_user(node, "new", "query")["secret"]
        change(node, "DELETE", "users/app")
        for one in cluster.nodes:
            one.kill()
        node.start()
        wait_for(lambda: statuses([node], "new", secret) == [200], "the stored users")
        assert statuses([node], "app") == [401]
        assert "unchanged" in change(node, "DELETE", "users/new", status=[503])
        node.kill()
        node.start(extra=["-access-max-age", "2s"])
        others[0].start()
        wait_for(lambda: statuses([node], "new", secret) == [200], "a leader")
        others[0].kill()
        wait_for(lambda: statuses([node], "new", secret) == [503], "the users to be too old")
        assert node.request("GET", "/status")[0] == 200


def test_concurrent_changes_happen_once_while_the_leader_is_killed():
    with SecureCluster() as cluster:
        leader, survivors = cluster.start().leader(), cluster.followers()

        def create(number):
            if number == 12:
                leader.kill()
            return change(survivors[number % 2], "POST", "users/app/tokens")["id"]

        with ThreadPoolExecutor(10) as pool:
            created = ["file:app", *pool.map(create, range(13))]
        [app] = [one for one in survivors[0].json("GET", "/access")["users"] if one["name"] == "app"]
        assert sorted(token["id"] for token in app["tokens"]) == sorted(created)


def test_a_database_takes_its_grants_with_it_and_a_load_changes_no_user():
    with SecureCluster() as cluster:
        nodes, node = cluster.start().nodes, cluster.followers()[0]
        cluster.shell("-e", ".backup before.sqlite")
        assert node.request("PUT", "/databases/shop", {"replicas": 1})[0] == 201
        secret = add_user(node, "shop", "query@shop", "execute@shop", database="shop")["secret"]
        cluster.shell("-e", ".restore before.sqlite")
        for number, one in enumerate(nodes):
            one.login("shop", secret).execute(f"CREATE TABLE t{number}(v)")
        assert node.rows("SELECT * FROM sqlite_master") == []
        assert statuses(nodes, "shop", secret, "/d/main" + LOCAL_READ) == [401] * 3
        assert node.request("DELETE", "/databases/shop")[0] == 200
        assert node.request("PUT", "/databases/shop")[0] == 201
        wait_for(lambda: statuses(nodes, "shop", secret) == [401] * 3, "the new database")
        node.wait_log('requested DELETE "/databases/shop", user="admin"')
        assert any('requested POST "/db/load", user="admin"' in one.log() for one in nodes)


def add_analysts_until_refused(node, tables):
    """Returns how many were added, and the refusal."""
    grants = [f"read@main:report_table_of_the_shop_{number:05}" for number in range(tables)]
    for count in range(100):
        status, text = node.request("PUT", f"/access/users/analyst{count}", {"perms": grants})
        if status != 201:
            return count, (status, text)
    raise AssertionError("the users have no limit")


def test_the_users_can_take_a_mebibyte_and_are_still_managed_and_restored():
    with SecureCluster() as cluster:
        nodes, node = cluster.start().nodes, cluster.followers()[0]
        assert node.request("PUT", "/databases/shop")[0] == 201
        shop = add_user(node, "shop", "query@shop")["secret"]
        count, (status, text) = add_analysts_until_refused(node, 2000)
        assert status == 409 and "1 MiB" in text, text
        assert count == (1 << 20) // (2000 * len('"read@main:report_table_of_the_shop_00000",'))
        rotated = change(node, "POST", "users/app/tokens")["secret"]
        change(node, "DELETE", "tokens/file:app")
        assert node.request("DELETE", "/databases/shop")[0] == 200

        def check():
            cluster.start().settle()
            assert statuses(nodes, "app", rotated) == [200] * 3
            assert statuses(nodes, "app") == statuses(nodes, "shop", shop) == [401] * 3

        cluster.shell("-e", "CREATE TABLE t(v)")
        cluster.outgrow_log()
        node.wipe()
        check()
        cluster.shell("-e", ".sync --all")
        reinstall(cluster)
        wait_finding(nodes[0], "awaits_rebuild")
        cluster.shell("-e", ".rebuild latest")
        check()


@contextlib.contextmanager
def two_nodes(binary=BINARY, second_has_auth=True):
    with folder() as (base, nodes):
        auth = ["-auth", write_users(base + "/auth.json", [user("admin", "all"), {"username": "*", "perms": ["join"]}])]
        first = make(base, nodes, "n1", auth, ADMIN)
        second = make(base, nodes, "n2", auth * second_has_auth, ADMIN)
        first.binary = binary
        first.start().wait_ready()
        yield first, second.start(join=[first.raft_addr]).wait_ready()


def test_the_first_change_needs_auth_on_all_nodes():
    with two_nodes(second_has_auth=False) as (first, second):
        assert "check node n2" in change(first, "PUT", "users/a", {"perms": []}, status=[503])
        assert "authentication is off" in change(second, "PUT", "users/a", {"perms": []}, status=[409])


@mixed(since=3, until=4)
def test_changes_wait_for_the_end_of_an_upgrade():
    with two_nodes(OLD_BINARY) as (first, second):
        assert second.rows("SELECT 1") == [[1]]
        assert "upgraded" in change(second, "PUT", "users/a", {"perms": []}, status=[503])
        first.stop()
        first.binary = BINARY
        first.start().wait_ready()
        wait_for(lambda: second.request("PUT", "/access/users/a", {"perms": []})[0] < 300, "the feature version")
        with folder() as (base, nodes):
            old = make(base, nodes, "n3", [], ADMIN)
            old.binary = OLD_BINARY
            old.start(join=[first.raft_addr]).wait_log("does not support this cluster's users")


@mixed(since=5, until=5)
def test_the_users_exceed_64_kib_only_after_an_upgrade():
    with two_nodes(OLD_BINARY) as (old, new):
        assert old.request("POST", "/leader?wait", {"id": new.id})[0] == 200
        count, (status, text) = add_analysts_until_refused(old, 500)
        assert (count, status) == (3, 409) and "upgraded" in text, (count, text)
        old.stop()
        old.binary = BINARY
        old.start().wait_ready()
        wait_for(lambda: new.json("GET", "/db/proof")["apply_rules"] >= 17, "the feature version")
        add_user(new, "large", *(f"read@main:table_{number}" for number in range(5000)))


if __name__ == "__main__":
    run_tests("access", globals())

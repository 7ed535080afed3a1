"""One user's slow queries do not stop another's, and they end with a time limit or a drop. Tokens warn of expiry."""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from access_test import add_user, change
from harness import run_tests, wait_for
from history_harness import shifted_clock
from secure_cluster import SecureCluster

COUNT = "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT {}) SELECT count(*) FROM s"
ENDLESS, MEDIUM = COUNT.format(-1), COUNT.format(23456)


def front_ends(sql):
    step = {"stmt": {"sql": sql}}
    return [
        *((f"/db/query?level={level}", [sql]) for level in ("none", "weak", "linearizable", "strong")),
        *((f"/db/query?tx={mode}", [sql, "ROLLBACK"]) for mode in ("readonly", "begin")),
        ("/db/session?close", [sql]),
        ("/db/session?close", ["BEGIN", sql]),
        ("/v3/pipeline", {"requests": [{"type": "execute", **step}, {"type": "close"}]}),
        ("/v3/cursor", {"batch": {"steps": [step]}}),
    ]


def send_all(pool, cluster, login, sql):
    return [pool.submit(node.login(*login).request, "POST", *one) for node in cluster.nodes for one in front_ends(sql)]


def activity(cluster):
    found = cluster.any().json("GET", "/activity")
    return [one for one in found["statements"] + found["transactions"] if one.get("user") == "ana"]


def test_slow_queries_leave_room_for_others_and_end_with_their_user():
    with ThreadPoolExecutor(40) as pool, SecureCluster(2, history=False) as cluster:
        admin = cluster.start().leader()
        ana = ("ana", add_user(admin, "ana", "query")["secret"])
        slow = send_all(pool, cluster, ana, ENDLESS)
        wait_for(lambda: len(activity(cluster)) >= 16, "the slow queries")
        for node in cluster.nodes:
            for request in front_ends(MEDIUM):
                assert "23456" in node.login("app").request("POST", *request)[1], request
        change(admin, "DELETE", "users/ana")
        assert [one.result()[0] for one in slow[:3] + slow[10:13]] == [401] * 6
        wait_for(lambda: not activity(cluster), "their end", 20)


def test_only_the_default_limit_of_transactions_is_exceeded_for_another_user():
    def begin(node):
        return node.request("POST", "/db/query?tx=readonly", ["SELECT 1"])[0]

    for limit, status in ((128, 200), (128, 503), (2, 503)):
        flags = [] if status == 200 else ["-tx-max-open", str(limit)]
        with SecureCluster(1, ["-tx-timeout", "1h", *flags], history=False) as cluster:
            node = cluster.start().any()
            assert [begin(node) for _ in range(limit + 1)] == [200] * limit + [503]
            assert begin(node.login("app")) == status
            node.kill()


def test_other_changes_do_not_end_a_query():
    with ThreadPoolExecutor() as pool, SecureCluster(2, history=False) as cluster:
        cluster.init("-add-user", "ana", "-perms", "read@main:a")  # with a hashed password
        leader, follower = cluster.start().leader(), cluster.followers()[0]
        query = pool.submit(follower.login("ana").request, "POST", "/db/query?level=none", [ENDLESS], 120)
        wait_for(lambda: activity(cluster), "the query")
        cluster.shell(stdin=".user drop app\n.grant ana read@main:b\n.token create ana\n")
        cluster.init("-add-user", "bob")
        cluster.install()
        follower.wait_log("reloaded credentials")
        leader.kill()
        wait_for(lambda: not follower.ready(), "the loss of the leader")
        follower.json("POST", "/activity/cancel", {"id": activity(cluster)[0]["id"]})
        assert "interrupted" in query.result()[1], query.result()


def test_a_time_limit_applies_to_every_front_end():
    with ThreadPoolExecutor(20) as pool, SecureCluster(2, history=False) as cluster:
        ana = ("ana", add_user(cluster.start().any(), "ana", "query")["secret"])
        cluster.shell("-e", ".user alter ana --time-limit 1ms")
        for response in send_all(pool, cluster, ana, ENDLESS):
            assert "time limit" in response.result()[1] and "1ms" in response.result()[1], response.result()
        node = cluster.any().login(*ana)
        assert "time limit" in node.request("POST", "/db/query?db_timeout=1h", [ENDLESS])[1]
        assert "|1ms" in cluster.shell("-e", ".users", "-e", ".user alter ana --time-limit 0")
        assert node.rows(COUNT.format(200000)) == [[200000]]


def test_the_last_use_is_shared_and_a_recovery_warns_of_lost_changes():
    with SecureCluster(2, history=False) as cluster:
        first, second = cluster.start().nodes
        token = add_user(first, "web", "query")

        def last_use(node):
            return change(node, "GET", "")["users"][-1]["tokens"][0].get("last_used")

        assert last_use(first) is None
        second.login("web", token["secret"]).rows("SELECT 1", "none")
        used = last_use(first)
        assert used in cluster.shell("-e", ".users")
        second.kill()
        assert last_use(first) == used
        first.kill()
        Path(first.dir, "raft/peers.json").write_text(json.dumps([{"id": first.id, "address": first.raft_addr}]))
        first.start().wait_log("recovered from quorum loss with version 2 of the cluster's users")


def test_an_expiring_token_is_a_finding_until_it_is_revoked():
    with SecureCluster(1, history=False) as cluster:
        node = cluster.start().any()
        token = change(node, "POST", "users/web", {"perms": ["query"], "expires": "90d"})
        assert "token_" not in node.request("GET", "/findings")[1]
        node.stop()
        node.start(prefix=shifted_clock("+70d")).wait_ready()
        assert f"token {token['id']} of user web expires at {token['expires']}" in node.request("GET", "/findings")[1]
        wait_for(lambda: 'code="token_expiring"' in node.request("GET", "/metrics")[1], "the metric of the alert")
        change(node, "DELETE", "tokens/" + token["id"])
        assert "token_" not in node.request("GET", "/findings")[1]
        node.stop()  # libfaketime then removes its shared memory


if __name__ == "__main__":
    run_tests("user limits", globals())

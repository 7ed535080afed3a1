#!/usr/bin/env python3
"""Named databases in a healthy cluster: their life cycle, how a request selects one, users, quotas and limits.

usage: databases_test.py [name...]     (RQ_LONG=1: more databases)
"""

import codecs
import collections
import contextlib
import http.client
import json
import os
import random
import shutil
import sqlite3
import time
from pathlib import Path

import harness
from connections import threads
from databases_harness import (
    PATIENCE,
    TABLE,
    Scoped,
    assert_equal_copies,
    assert_marked,
    catalog,
    copies,
    create,
    create_marked,
    drop,
    entry,
    in_parallel,
    manage,
    read_proc_entries,
    thread_names,
    trash,
    wait_settled,
)
from harness import LONG, SHORT_TIMEOUTS, Cluster, dump, run_tests, wait_for
from history_model import image_of
from secure_nodes import ADMIN, Authority, basic, folder, make, user, write_users

ENDLESS = "INSERT INTO t WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s) SELECT max(i) FROM s"
BINARY_BODY = {"Content-Type": "application/octet-stream"}
READ = "/db/query?q=SELECT+v+FROM+t"


def assert_refused(response, status, text):
    assert response[0] == status and text in response[1], (response, status, text)


def values(response):
    assert response[0] == 200, response
    return json.loads(response[1])["results"][0].get("values")


def test_a_cluster_without_databases_has_no_files_for_them():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute(TABLE)
        files = set(os.listdir(node.dir))
        assert [one["name"] for one in node.json("GET", "/databases")["databases"]] == ["main"]
        assert_refused(node.request("POST", "/d/x/db/execute", ["INSERT INTO t VALUES(1)"]), 404, "no such database: x")
        assert_refused(node.request("DELETE", "/databases/x"), 404, "no such database: x")
        assert Scoped(node, "main").rows("SELECT count(*) FROM t") == [[0]]
        assert set(os.listdir(node.dir)) == files and not files & {"databases", "trash"}, files
        create(node, "x")
        assert "databases" in os.listdir(node.dir)


def test_an_idle_database_has_three_threads():
    count, samples = 12, collections.deque(maxlen=10)

    def lasting_threads(node):
        """Those with the same job in the last ten samples. A slow machine has more shared threads, but they change."""
        jobs = read_proc_entries(node, "task", lambda path: (path.name, (path / "comm").read_text().strip()))
        samples.append({job for job in jobs if job[1] != "idle"})
        return len(set.intersection(*samples))

    with Cluster(1) as cluster:
        node = cluster.start().leader()
        before = min(lasting_threads(node) for _ in range(10))
        for number in range(count):
            database = create(node, f"d{number}", TABLE)
            database.execute("INSERT INTO t VALUES(1)", query="?queue&wait")
            database.rows("SELECT count(*) FROM t", "strong")
        samples.clear()
        wait_for(lambda: lasting_threads(node) <= before + 3 * count, "three threads for each database", PATIENCE, 0.2)
        assert [thread_names(node)[name] for name in ("raft", "wal", "apply")] == [count + 1] * 3


def test_bad_requests_change_nothing():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        create(node, "x", max_bytes=1e6)
        before = entry(node, "x")
        for name in ("Shop", "my_db", "shop.db", "1a", "a" * 64, "a%20b", "%C3%A9", "a/b", "..", "%00"):
            for method in ("PUT", "GET", "DELETE"):
                assert_refused(node.request(method, f"/databases/{name}"), 400, "invalid database name")
        for name, text in (("main", "cannot be created"), ("default", "reserved"), ("v2", "reserved")):
            assert_refused(node.request("PUT", f"/databases/{name}"), 400, text)
        for body, text in (
            ("replicas=3", "not JSON"),
            ("[]", "must be a JSON object"),
            ('{"replica":1}', 'unknown option "replica"'),
            ('{"replicas":"1"}', '"replicas" must be'),
            ('{"replicas":1,"replicas":1}', "more than once"),
            ('{"replicas":2}', "only 1 node"),
            ('{"max_bytes":"10MB"}', '"max_bytes" must be'),
            ('{"max_bytes":100}', "at least 65536"),
            ('{"nodes":"n1"}', '"nodes" must be'),
            ('{"nodes":["n9"]}', "no such node: n9"),
            ('{"foreign_keys":1}', "true or false"),
        ):
            assert_refused(node.request("PUT", "/databases/y", body), 400, text)
            assert_refused(node.request("PATCH", "/databases/x", body), 400, text)
        for method, path, body, status, text in (
            ("PUT", "/databases/x", {"max_bytes": 2e6}, 409, "other options"),
            ("PATCH", "/databases/x", {}, 400, "nothing to change"),
            ("PATCH", "/databases/x", {"foreign_keys": True}, 400, "only at creation"),
            ("PATCH", "/databases/y", {"replicas": 1}, 404, "no such database: y"),
            ("DELETE", "/databases/main", None, 400, "cannot be"),
            ("POST", "/databases", {"name": "y"}, 405, "use PUT"),
            ("PUT", "/databases/y?replicas=1", None, 400, "belongs in the JSON body"),
            ("POST", "/databases/x/recover", None, 409, "needs no recovery"),
            ("GET", "/databases?limit=0", None, 400, "limit"),
            ("POST", "/d/v2/pipeline", {}, 404, "must end with a slash"),
            ("POST", "/d/X/db/execute", [TABLE], 400, "invalid database name"),
            ("POST", "/d//db/execute", [TABLE], 400, "invalid database name"),
            ("POST", "/d/x/../../db/execute", [TABLE], 404, ""),
            ("DELETE", "/d/x/remove", {"id": "n1"}, 404, ""),
        ):
            assert_refused(node.request(method, path, body), status, text)
        text = '{\r\n  "max_bytes": 1000000\r\n}\r\n'
        for body in (b"", codecs.BOM_UTF8 + text.encode(), text.encode("utf-16")):
            assert node.request("PUT", "/databases/x", body)[0] == 200
        assert_refused(node.request("PUT", "/databases/x", text.replace("1", "2").encode("utf-16")), 409, "other")
        assert list(catalog(node)) == ["x"] and dict(entry(node, "x"), bytes=0) == dict(before, bytes=0)
        assert node.rows("SELECT * FROM sqlite_schema") == Scoped(node, "x").rows("SELECT * FROM sqlite_schema") == []


def random_statement(rng):
    key, parent = rng.randrange(12), rng.randrange(4)
    return rng.choice(
        [
            f"INSERT INTO parent VALUES({parent})",
            f"DELETE FROM parent WHERE id = {parent}",
            f"INSERT INTO child VALUES({key}, {parent})",
            f"REPLACE INTO child VALUES({key}, {parent})",
            f"DELETE FROM child WHERE id = {key}",
            f"CREATE TABLE extra{parent}(v)",
            f"DROP TABLE extra{parent}",
        ]
    )


def test_each_database_behaves_like_its_own_sqlite_file():
    schema = ["CREATE TABLE parent(id INTEGER PRIMARY KEY)", "CREATE TABLE child(id UNIQUE, p REFERENCES parent)"]
    rng = random.Random(1)
    with Cluster(3, ["-libsql-namespaces"]) as cluster:
        nodes, models = cluster.start().nodes, {}

        def begin(name):
            """`strict` enforces foreign keys. The first write goes to another node than the PUT."""
            first, second = rng.sample(nodes, 2)
            if name != "main":
                manage(first, "PUT", name, {"foreign_keys": name == "strict"}, expect=[201])
            Scoped(second, name).execute(*schema)
            models[name] = sqlite3.connect(":memory:", isolation_level=None)
            models[name].executescript(";".join([*schema, f"PRAGMA foreign_keys = {name == 'strict'}"]))

        def run(count):
            for _ in range(count):
                name, sql = rng.choice(sorted(models)), random_statement(rng)
                header = {"x-namespace": "default" if name == "main" else name}
                prefix, headers = rng.choice([(f"/d/{name}", {}), ("", header), (f"/d/{name}", header)])
                status, text = rng.choice(nodes).request("POST", prefix + "/db/execute", [sql], headers=headers)
                try:
                    models[name].execute(sql)
                    expected = None
                except sqlite3.Error as error:
                    expected = str(error)
                assert status == 200 and json.loads(text)["results"][0].get("error") == expected, (name, sql, text)

        for name in ("main", "lax", "strict"):
            begin(name)
        run(100)
        dropped = entry(nodes[0], "lax")["id"]
        assert_equal_copies(cluster, "lax")
        manage(nodes[1], "DELETE", "lax", expect=[200])
        for node in nodes:
            assert_refused(node.request("POST", "/d/lax/db/execute", [TABLE]), 404, "no such database: lax")
            assert_refused(node.request("POST", "/db/execute", [TABLE], headers={"x-namespace": "lax"}), 404, "lax")
        # The manual's way to undo a drop.
        [kept] = Path(nodes[0].dir).glob(f"trash/lax-{dropped}-*")
        with contextlib.closing(sqlite3.connect(kept / "db.sqlite")) as old:
            old.execute("VACUUM INTO ?", [cluster.base + "/saved"])
        image = Path(cluster.base, "saved").read_bytes()
        assert create(nodes[2], "undone").request("POST", "/db/load", image, headers=BINARY_BODY)[0] == 200
        models["undone"] = models["lax"]
        begin("lax")
        assert entry(nodes[2], "lax")["id"] != dropped
        run(60)
        conflicting = nodes[0].request("POST", "/d/lax/db/execute", [TABLE], headers={"x-namespace": "strict"})
        assert_refused(conflicting, 400, "different databases")
        for name, model in models.items():
            assert_equal_copies(cluster, name)
            assert dump(Scoped(nodes[0], name)) == "\n".join(model.iterdump()), name

        page = nodes[1].json("GET", "/databases?limit=2")
        rest = nodes[2].json("GET", f"/databases?limit=2&after={page['next']}")
        assert [one["name"] for one in page["databases"] + rest["databases"]] == sorted(models) and "next" not in rest

        leader = cluster.by_id(Scoped(nodes[0], "lax").leader())
        with contextlib.closing(http.client.HTTPConnection(next(n for n in nodes if n is not leader).http_addr)) as to:
            to.request("POST", "/d/lax/db/execute?redirect", json.dumps([TABLE]), {"Content-Type": "application/json"})
            assert to.getresponse().getheader("Location") == f"http://{leader.http_addr}/d/lax/db/execute?redirect"


def test_x_namespace_is_ignored_without_its_flag():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute(TABLE, "INSERT INTO t VALUES('main')")
        create_marked(node, "x")
        assert values(node.request("GET", READ, headers={"x-namespace": "x"})) == [["main"]]


def test_users_with_tls():
    users = [
        user("admin", "all"),
        user("legacy", "query", "execute", "status"),
        user("shop", "all@shop", database="shop"),
        user("reader", "query@tenant-*"),
        user("signup", "databases@tenant-*"),
        user("early", "all@later", database="later"),
        user("unscoped", "query", "execute", database="shop"),
        user("capital", "all@shop", "all@main", database="Shop"),
        user("typo", "query@Shop", "remove@shop"),
    ]
    with folder() as (base, nodes):
        authority, path = Authority(base, "ca"), write_users(base + "/users.json", users)
        certificate, key = authority.issue("node")
        flags = ["-auth", path, "-join-as", "admin", "-node-verify-client"]
        for side in ("http", "node"):
            flags += [f"-{side}-cert", certificate, f"-{side}-key", key, f"-{side}-ca-cert", authority.ca]
        first = make(base, nodes, "n1", flags, ADMIN, authority.ca).start().wait_ready()
        make(base, nodes, "n2", flags, ADMIN, authority.ca).start([first.raft_addr]).wait_ready()

        def send(name, method, target, body=None, node=first):
            return node.request(method, target, body, headers=basic(name, "pw-" + name))

        first.execute(TABLE, "INSERT INTO t VALUES('main')")
        create_marked(first, "shop")
        assert send("signup", "PUT", "/databases/tenant-1", node=nodes[1])[0] == 201
        Scoped(first, "tenant-1").execute(TABLE, "INSERT INTO t VALUES('tenant-1')")
        prefixes = ("", "/d/main", "/d/shop", "/d/tenant-1")
        readable = {
            "admin": ("main", "main", "shop", "tenant-1"),
            "legacy": ("main", "main", None, None),
            "shop": ("shop", None, "shop", None),
            "reader": (None, None, None, "tenant-1"),
        }
        for node in nodes:
            for name in ("admin", "legacy", "shop", "reader", "signup", "unscoped", "capital", "typo", "nobody"):
                for prefix, expected in zip(prefixes, readable.get(name, [None] * 4), strict=True):
                    read = send(name, "GET", prefix + READ, node=node)
                    write = send(name, "POST", prefix + "/db/execute", ["UPDATE t SET v = v"], node)
                    assert values(read) == [[expected]] if expected else read[0] == 401, (name, prefix, read)
                    assert write[0] == (200 if expected and name != "reader" else 401), (name, prefix, write)
            assert node.request("GET", READ, headers=basic("shop", "wrong"))[0] == 401
            assert_refused(send("early", "POST", "/db/execute", [TABLE], node), 404, "no such database: later")
        for name, database in (("shop", "shop"), ("legacy", "shop"), ("signup", "shop"), ("reader", "tenant-1")):
            for method in ("PUT", "PATCH", "DELETE"):
                assert send(name, method, f"/databases/{database}", {"max_bytes": 0})[0] == 401, (name, method)
        for name, visible in (("shop", ["shop"]), ("signup", ["tenant-1"]), ("legacy", ["main", "shop", "tenant-1"])):
            assert [one["name"] for one in json.loads(send(name, "GET", "/databases")[1])["databases"]] == visible
        assert send("reader", "GET", "/databases")[0] == send("shop", "GET", "/databases/tenant-1")[0] == 401
        for warning in ("each permission must name a database", "in lower case", "concerns the whole cluster"):
            first.wait_log(warning)

        write_users(path, [*users, {"username": "*", "perms": ["query"]}])
        refused = make(base, nodes, "n3", flags).start()
        assert refused.process.wait(PATIENCE) != 0 and '"*" must not have' in refused.log()


def test_a_quota_bounds_writes_and_loads():
    quota, grow = 200_000, "INSERT INTO t VALUES(zeroblob(30000))"
    with Cluster(3) as cluster:
        nodes = cluster.start().nodes
        small = create(nodes[1], "small", TABLE, max_bytes=quota)
        nodes[0].execute(TABLE, *[grow] * 20)
        with contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)) as model:
            model.executescript(f"{TABLE}; PRAGMA max_page_count = {quota // 4096}")
            with contextlib.suppress(sqlite3.OperationalError):
                while model.execute(grow):
                    pass
            [[fitting]] = model.execute("SELECT count(*) FROM t")

        small.request("POST", "/db/execute", ["PRAGMA max_page_count = 1000000"])
        results = [small.json("POST", "/db/execute", [grow])["results"][0] for _ in range(fitting + 2)]
        [[stored]] = small.rows("SELECT count(*) FROM t")
        # The server's own tables take a few pages.
        assert fitting - 1 <= stored <= fitting and "full" in results[-1]["error"], (fitting, results)
        status, text = small.request("POST", "/db/load", image_of(TABLE, *[grow] * 20), headers=BINARY_BODY)
        assert status != 200 or "error" in text, text
        assert small.rows("SELECT count(*) FROM t") == [[stored]]
        small.execute("DELETE FROM t WHERE rowid = 1", grow)
        assert manage(nodes[2], "PATCH", "small", {"max_bytes": 0})["max_bytes"] == 0
        small.execute(*[grow] * 20)
        assert_equal_copies(cluster, "small")


def test_the_limit_of_a_node():
    with Cluster(1, ["-databases-open-max", "2"]) as cluster:
        node = cluster.start().leader()
        attempts = {name: threads.submit(manage, node, "PUT", name, None, (201, 409)) for name in "abcd"}
        refusals = [attempt.result() for attempt in attempts.values() if isinstance(attempt.result(), str)]
        assert len(refusals) == 2 and all("-databases-open-max" in text for text in refusals), refusals
        created = sorted(catalog(node))
        assert created == sorted(copies(node)) and len(created) == 2
        assert "-databases-open-max" in manage(node, "PUT", "e", {"replicas": 1}, expect=[409])
        manage(node, "PUT", created[0], expect=[200])
        drop(node, created[0])
        manage(node, "PUT", "e", expect=[201])


def test_a_long_write_blocks_only_its_own_database():
    def block(database):
        def blocked():
            status, text = database.request("POST", "/db/execute?timeout=300ms", ["DELETE FROM t WHERE 0"], timeout=2)
            return status != 200 or "error" in text

        def unresponsive():
            try:
                return blocked()
            except TimeoutError:
                return True

        write = threads.submit(database.request, "POST", "/db/execute?timeout=5m", [ENDLESS], 300)
        wait_for(unresponsive, f"{database.name} to be blocked")
        return write

    with Cluster(3) as cluster:
        first, second, third = cluster.start().nodes
        first.execute(TABLE)
        stuck, other = create(first, "stuck", TABLE), create(second, "other", TABLE)
        write = block(stuck)
        second.execute("INSERT INTO t VALUES(1)")
        other.execute("INSERT INTO t VALUES(1)")
        assert not write.done(), write.result()
        drop(third, "stuck")
        status, text = write.result(PATIENCE)
        assert status != 200 or "error" in text, text

        write = block(Scoped(first, "main"))
        other.execute("INSERT INTO t VALUES(2)")
        create_marked(third, "new")
        assert_marked(cluster.nodes, ["new"])
        drop(second, "other")
        for node in cluster.nodes:  # although the changes of the catalog are behind the write in the log of main
            node.wait_ready()
        assert not write.done(), write.result()


def test_a_drop_waits_for_a_change_of_leader():
    with Cluster(3) as cluster:
        nodes = cluster.start().nodes
        for _ in range(6):
            database = create(nodes[0], "x", TABLE)
            database.request("POST", "/leader?wait")
            manage(nodes[0], "DELETE", "x")


def test_the_trash_keeps_copies_for_a_day():
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        create_marked(node, "a-1")
        drop(node, "a-1")
        [dropped] = trash(node)
        assert node.stop() == 0
        stem, now = dropped.rsplit("-", 1)
        recent, expired = (f"{stem}-{int(now) - hours * 3600}" for hours in (23, 25))
        foreign = ["a-1", "notes-20200101", f"{stem}-1.saved"]
        for name in (recent, expired, *foreign):
            shutil.copytree(Path(node.dir, "trash", dropped), Path(node.dir, "trash", name))
        node.start().wait_ready()
        wait_for(lambda: expired not in trash(node), "the trash to be emptied")
        assert node.stop() == 0
        assert trash(node) == sorted([dropped, recent, *foreign])


@harness.basic
def test_a_load_replaces_one_database_and_keeps_the_catalog():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute(TABLE, "INSERT INTO t VALUES('main')")
        create_marked(node, "dropped")
        with contextlib.closing(http.client.HTTPConnection(node.http_addr)) as link:
            link.request("GET", "/db/backup")
            backup = link.getresponse().read()
        create_marked(node, "kept")
        drop(node, "dropped")
        loaded = create(node, "loaded")
        for route in ("/db/load", "/boot"):
            node.execute("DELETE FROM t")
            assert node.request("POST", route, backup, headers=BINARY_BODY)[0] == 200
            image = image_of(TABLE, "INSERT INTO t VALUES('loaded')")
            assert loaded.request("POST", route, image, headers=BINARY_BODY)[0] == 200
            assert_marked([node], ["main", "kept", "loaded"])
            assert node.stop() == 0
            node.start().wait_ready()
            assert sorted(catalog(node)) == ["kept", "loaded"]
            assert_marked([node], ["main", "kept", "loaded"])


def test_a_graceful_stop_with_many_databases():
    names = [f"d{i}" for i in range(64 if LONG else 8)]
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        first, second, third = cluster.start().nodes
        in_parallel(lambda name: create(first, name, TABLE), names)
        wait_settled(cluster)
        for name in names:  # 503 while its leadership is transferred
            write = ("POST", f"/d/{name}/db/execute?queue", [["INSERT INTO t VALUES(?)", name]])
            wait_for(lambda write=write: first.json(*write), "the write to be queued", PATIENCE)
        begun = time.monotonic()
        assert first.stop() == 0, first.process.returncode
        print(f"stopped with {len(names)} databases in {time.monotonic() - begun:.2f} s")
        assert_marked([second], names)
        assert [third.stop(), second.stop()] == [0, 0]
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.wait_ready(PATIENCE)
        assert_marked([first], names)


if __name__ == "__main__":
    run_tests("databases", globals())

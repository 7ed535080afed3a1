#!/usr/bin/env python3
"""Named databases and other releases: their stored files keep opening, and a rolling upgrade from a release without
them never runs their requests on main.

usage: databases_upgrade_test.py [name...]
       databases_upgrade_test.py --write-fixture FILE
"""

import sys
import tarfile
from pathlib import Path

from databases_harness import (
    PATIENCE,
    TABLE,
    Load,
    Scoped,
    assert_equal_copies,
    assert_marked,
    create,
    create_marked,
    drop,
    make_leader,
    members,
    rows,
    thread_names,
    wait_settled,
)
from harness import BINARY, OLD_BINARY, Cluster, mixed, run_tests
from secure_nodes import ADMIN, SecureNode, basic, user, write_users

DATA = Path(__file__).resolve().parent / "data"
STRAY = ["INSERT INTO t(v) VALUES('stray')"]


def write_fixture(path):
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute(TABLE, "INSERT INTO t VALUES('main')")
        create_marked(node, "dropped")
        create_marked(node, "pinned", nodes=["n1"])
        shop = create_marked(node, "shop", foreign_keys=True, max_bytes=200_000)
        shop.execute("CREATE TABLE parent(id INTEGER PRIMARY KEY)", "CREATE TABLE child(p REFERENCES parent)")
        drop(node, "dropped")
        node.kill()
        with tarfile.open(path, "w:gz") as tar:
            tar.add(node.dir, "n1")


def test_the_directories_of_all_releases_open():
    fixtures = sorted(DATA.glob("databases-*.tar.gz"))
    assert fixtures
    for fixture in fixtures:
        with Cluster(1) as cluster:
            node = cluster.unpack(fixture.name.removesuffix(".tar.gz")).start().wait_ready(PATIENCE)
            assert_marked([node], ["main", "pinned", "shop"])
            found = {name: (e["max_bytes"], e["replicas"], e["pinned"]) for name, e in wait_settled(cluster).items()}
            assert found == {"pinned": (0, 1, True), "shop": (200_000, 0, False)}, found
            failing = ["INSERT INTO child VALUES(1)", "INSERT INTO t VALUES(zeroblob(300000))"]
            orphan, large = Scoped(node, "shop").json("POST", "/db/execute", failing)["results"]
            assert "FOREIGN KEY" in orphan["error"] and "full" in large["error"], (orphan, large)
            create_marked(node, "dropped")
            drop(node, "shop")
            assert node.stop() == 0
            assert_marked([node.start()], ["dropped", "pinned"])


@mixed(commit="7f73701")
def test_without_databases_the_files_and_threads_are_those_of_the_last_release():
    def footprint(binary):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            node.binary = binary
            cluster.start().leader().execute(TABLE)
            node.rows("SELECT * FROM t")
            files = {str(path.relative_to(node.dir)) for path in Path(node.dir).rglob("*")}
            return files - {"reserve"}, sum(thread_names(node).values())

    old, new = footprint(OLD_BINARY), footprint(BINARY)
    assert old[0] == new[0] and new[1] <= old[1], (old[0] ^ new[0], old[1], new[1])


def assert_nothing_reaches_main(cluster):
    for node in cluster.live():
        for path, headers in (("/d/x/db/execute", {}), ("/db/execute", basic("shop", "pw-shop"))):
            for query in ("", "?queue&wait", "?redirect"):
                response = node.request("POST", path + query, STRAY, headers=headers)
                assert response[0] in (401, 404, 503), (node.id, path, response)


@mixed(since=2, until=2)
def test_a_rolling_upgrade_under_load():
    with Cluster(0) as cluster:
        users = [user("admin", "all"), user("shop", "query@x", "execute@x", database="x")]
        flags = ["-auth", write_users(cluster.base + "/users.json", users), "-join-as", "admin"]
        for name in ("n1", "n2", "n3", "n4"):
            cluster.nodes.append(SecureNode(cluster.base, name, flags))
            cluster.nodes[-1].binary, cluster.nodes[-1].user = OLD_BINARY, ADMIN
        latecomer = cluster.nodes.pop()
        cluster.start().leader().execute(TABLE)
        first = cluster.nodes[0]
        with Load(cluster.live, None) as load:
            for node in cluster.nodes:
                for leader in cluster.nodes:
                    make_leader(leader)
                    load.wait_progress()
                    assert_nothing_reaches_main(cluster)
                    for asked in cluster.nodes:
                        status, text = asked.request("PUT", "/databases/x")
                        expected = (503, True) if asked.binary == BINARY else (404, False)
                        assert (status, "upgraded" in text) == expected, (leader.id, asked.id, status, text)
                assert node.stop() == 0
                node.binary = BINARY
                node.start().wait_ready(PATIENCE)
            create(first, "x", TABLE)
            load.wait_progress()
        for node in cluster.nodes:
            assert node.request("POST", "/db/execute", STRAY, headers=basic("shop", "pw-shop"))[0] == 200
        assert rows(first, "x", "SELECT v FROM t") == [["stray"]] * 3
        load.verify(first)
        for name in ("main", "x"):
            assert_equal_copies(cluster, name)

        cluster.nodes.append(latecomer.start([first.raft_addr], ["-join-attempts", "1"]))
        assert latecomer.process.wait(PATIENCE) != 0 and members(first) == {"n1", "n2", "n3"}
        assert first.stop() == 0
        first.binary = OLD_BINARY
        assert first.start().process.wait(PATIENCE) != 0
        first.binary = BINARY
        first.start().wait_ready(PATIENCE)
        assert_equal_copies(cluster, "x")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write-fixture"]:
        write_fixture(sys.argv[2])
    else:
        run_tests("databases_upgrade", globals())

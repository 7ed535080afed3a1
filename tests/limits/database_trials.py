"""Named databases, users and extensions: what the members agree on outside SQL."""

import os
import shutil
from pathlib import Path

import databases_harness as databases
from access_test import add_user, change, statuses
from extensions_test import FIRST as EXTENSION
from harness import Node, wait_for
from secure_cluster import SecureCluster
from trial import MIB, PATIENCE, head, held, readable, response_on, running, send


def long_ids(cluster):
    """The catalog has the ID of each node for each of its databases."""
    for node in cluster.nodes:
        node.id += "." + "x" * 60


def long_name(number):
    return f"d{number:062}"


def databases_of_a_node(count, _):
    with running(3, prepare=long_ids) as cluster:
        follower = cluster.nodes[2]
        names = [long_name(number) for number in range(count)]
        databases.in_parallel(lambda name: databases.create_marked(follower, name), names)
        assert "-databases-open-max" in databases.manage(follower, "PUT", "more", expect=[409])
        databases.drop(follower, names.pop())
        databases.create_marked(follower, "more")
        databases.assert_marked(cluster.nodes, [*names, "more"])


def databases_of_a_cluster(_, count):
    """One node creates them, which is cheapest. Two more then receive the catalog, and it is changed through them."""
    with running(1, "-databases-open-max", str(count + 1), prepare=long_ids) as cluster:
        first, names = cluster.nodes[0], [long_name(number) for number in range(count)]
        databases.in_parallel(lambda name: databases.manage(first, "PUT", name, {"nodes": [first.id]}), names)
        for _ in range(2):
            follower = databases.add_node(cluster).wait_ready(PATIENCE)
        cluster.wait_voters(3, PATIENCE)
        assert f"limit of {count} databases" in databases.manage(follower, "PUT", "more", expect=[409])
        databases.drop(follower, names.pop())
        databases.create_marked(follower, "more")
        databases.manage(follower, "PATCH", names[0], {"replicas": 3, "max_bytes": MIB})
        databases.assert_marked(cluster.nodes, ["more"])
        for name in names:
            assert databases.rows(follower, name, "SELECT 1", "weak") == [[1]]


def concurrent_downloads(count):
    with running(1) as cluster:
        names = [f"d{number}" for number in range(3 * count)]
        for name in names:
            database = databases.create(
                cluster.nodes[0], name, databases.TABLE, f"INSERT INTO t VALUES(randomblob({16 * MIB}))"
            )
            while database.applied() <= 80:  # a young database sends its log instead
                database.execute("DROP TABLE IF EXISTS nobody_has_this")
        node, most = databases.add_node(cluster), 0

        def complete():
            nonlocal most
            begun = list(Path(node.dir).glob("databases/" + "?" * 16))
            sizes = [sum(file.stat().st_size for file in copy.glob("db.sqlite")) for copy in begun]
            most = max(most, sum(size < 16 * MIB for size in sizes))
            return sum(size >= 16 * MIB for size in sizes) == len(names)

        wait_for(complete, "all copies", PATIENCE, 0.005)
        assert most == count, most
        databases.wait_settled(cluster)


def relayed_requests(per_database, per_node):
    def hold(name, count):
        target = f"/d/{name}/db/query?level=none&min_index=50&timeout=15m&q=SELECT+1"
        return [send(relay, head(relay, target)) for _ in range(count)]

    def assert_one_refused(connections):
        (refused,) = wait_for(lambda: readable(connections), "a refusal", PATIENCE)
        assert response_on(refused).status == 503
        connections.remove(refused)
        refused.close()

    with running(2) as cluster, held() as waiting:
        holder, relay = cluster.nodes
        names = "abc"
        for name in names:
            databases.create_marked(holder, name, nodes=[holder.id])
        databases.assert_marked([relay], names)
        waiting += hold("a", per_database + 1)
        assert_one_refused(waiting)
        waiting += hold("b", 100) + hold("c", per_node - per_database - 100 + 1)
        assert_one_refused(waiting)
        for database in (databases.Scoped(holder, name) for name in names):
            while database.applied() < 50:
                database.execute("DELETE FROM t")
        assert {response_on(connection).status for connection in waiting} == {200}


def extension_files(count, size):
    def add(directory, number):
        """The entry point has only the letters of the name."""
        os.makedirs(directory, exist_ok=True)
        return shutil.copy(EXTENSION, f"{directory}/sample.{number}.so")

    def assert_refused(cluster, directory, why):
        node = Node(cluster.base, "refused", ["-extensions-path", directory]).start()
        try:
            assert node.process.wait(PATIENCE) == 1 and why in node.log(), node.log()
        finally:
            node.kill()

    def with_files(count, size=None):
        def prepare(cluster):
            for number in range(count):
                path = add(cluster.base + "/extensions", number)
                os.truncate(path, size or os.path.getsize(path))
            for node in cluster.nodes:
                node.args += ["-extensions-path", cluster.base + "/extensions"]

        return prepare

    for nodes, prepare, why in ((2, with_files(count), f"more than {count}"), (1, with_files(1, size), "total size")):
        with running(nodes, prepare=prepare) as cluster:
            cluster.nodes[-1].execute("INSERT INTO t VALUES(twice(4))")
            assert cluster.nodes[-1].rows("SELECT twice(v) FROM t") == [[16]]
            one_more = add(cluster.base + "/extensions", count)
            assert_refused(cluster, cluster.base + "/extensions", why)
            os.remove(one_more)


def tokens_of_a_user(count):
    with SecureCluster() as cluster:
        node = cluster.start().followers()[0]
        first = add_user(node, "shop", "query")
        tokens = [change(node, "POST", "users/shop/tokens") for _ in range(count - 1)]
        assert "revoke one first" in change(node, "POST", "users/shop/tokens", status=[409])
        change(node, "DELETE", "tokens/" + first["id"])
        tokens.append(change(node, "POST", "users/shop/tokens"))
        assert all(statuses([node], "shop", token["secret"]) == [200] for token in tokens)

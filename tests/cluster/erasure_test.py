"""After `.erase` (docs/reference/erasure.md), no byte of any node's files or of a new backup has a deleted value."""

import shutil
from pathlib import Path

from cdc_test import Hook
from harness import Cluster, Node, assert_equal_databases, run_tests, wait_for
from secure_cluster import SecureCluster

NAME = "zebulonquist"
SCHEMA = """
CREATE TABLE people(name UNIQUE, notes);
CREATE TABLE unkeyed(name);
CREATE VIRTUAL TABLE "own ""text" USING fts5(name);
CREATE VIRTUAL TABLE older USING fts4(name);
CREATE VIRTUAL TABLE outside USING fts5(name, content=people)
"""
TABLES = ["outside", "older", '"own ""text"', "unkeyed", "people"]
KEYED = {
    "/db/request": "UPDATE people SET notes = replace(hex(zeroblob(3000)), '00', name) RETURNING name",
    "/db/request?associative": "UPDATE people SET name = name RETURNING name",
    "/db/session": "UPDATE people SET notes = notes || 'x' RETURNING name",
    "/db/execute": "UPDATE people SET notes = json_extract('{}', name)",  # its error quotes the name
}


def files_with_name(*nodes: Node) -> list[str]:
    files = [path for node in nodes for path in Path(node.dir).rglob("*") if path.is_file() and path.name != "reserve"]
    return [str(path) for path in files if NAME.encode() in path.read_bytes()]


def send_keyed(node: Node, prefix: str) -> list[str]:
    return [
        node.request("POST", prefix + path, [sql], headers={"Idempotency-Key": path})[1] for path, sql in KEYED.items()
    ]


def write(node: Node, prefix: str, *statements: str) -> None:
    response = node.json("POST", prefix + "/db/execute", list(statements))
    assert "error" not in str(response), response


def test_no_file_has_the_data_and_a_node_that_is_down_is_reported() -> None:
    with SecureCluster(args=["-watch"]) as cluster:
        assert cluster.start().any().request("PUT", "/databases/shop", {"replicas": 2})[0] == 201
        node, down = cluster.leader(), cluster.followers()[-1]
        for prefix in ("/d/shop", ""):
            write(
                node,
                prefix,
                SCHEMA,
                *(f"INSERT INTO {one}(name) VALUES('{NAME}'), ('kept')" for one in TABLES),
                "ANALYZE",
            )
            assert all(NAME in text for text in send_keyed(node, prefix))
            write(node, prefix, *(f"DELETE FROM {one} WHERE rowid = 1" for one in TABLES))
        assert cluster.shell("-D", "shop", "-e", ".erase").count(": erased") == 2
        wait_for(lambda: down.applied() >= node.applied(), "the follower")
        down.kill()
        copy = Path(node.dir, "quarantine-1")
        copy.mkdir()
        report = cluster.shell("-e", ".erase", status=1)
        assert f"{down.id}: NOT ERASED" in report and str(copy) in report and files_with_name(down), report
        shutil.rmtree(copy)
        assert cluster.start().shell("-e", ".erase").count(": erased") == 3
        for one in cluster.nodes:
            one.freeze()  # a shutdown would remove files by itself
        assert files_with_name(*cluster.nodes) == []
        for one in cluster.nodes:
            one.kill()
        cluster.start()
        for prefix in ("/d/shop", ""):
            assert all("its response was erased" in text for text in send_keyed(node, prefix))
            backup = node.request("GET", prefix + "/db/backup")[1]
            assert "kept" in backup and NAME not in backup
        assert node.rows("SELECT unkeyed.rowid, outside.rowid FROM unkeyed, outside('kept')") == [[2, 2]]
        assert_equal_databases(cluster)


def test_changes_stay_until_cdc_has_delivered_them() -> None:
    hook = Hook(1)
    hook.calm = hook.refusing = True
    with Cluster(1, ["-cdc-config", f"http://127.0.0.1:{hook.port}/"]) as cluster:
        cluster.start()
        node = cluster.any()
        write(node, "", "CREATE TABLE t(v)", f"INSERT INTO t VALUES('{NAME}')", "DELETE FROM t", "VACUUM")
        target = f"/db/erase/files?min_index={node.applied()}"

        def waiting() -> str:
            node.execute("INSERT INTO t VALUES(1)")  # each call then begins a checkpoint too
            return node.json("POST", target).get("waiting", "")

        wait_for(lambda: "CDC" in waiting(), "the wait for CDC")
        hook.refusing = False
        wait_for(lambda: not waiting(), "the erasure")
        node.kill()
        assert hook.complete and not hook.resets and not files_with_name(node)


if __name__ == "__main__":
    run_tests("erasure", globals())

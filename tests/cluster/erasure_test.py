"""After `.erase` (docs/operate/erasure.md), no byte of any node's files or of a new backup has a deleted value."""

import shutil
import struct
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


def test_the_trash_of_this_database_is_reported_but_not_that_of_a_longer_name() -> None:
    with SecureCluster(1, history=False) as cluster:
        node = cluster.start().any()
        trash = Path(node.dir, "trash")
        for name in ("shop", "shop-eu"):
            assert node.request("PUT", f"/databases/{name}", {})[0] == 201
            write(node, f"/d/{name}", "CREATE TABLE t(v)")
            assert node.request("DELETE", f"/databases/{name}")[0] == 200
        wait_for(lambda: len(list(trash.glob("shop-*"))) == 2, "both databases in the trash")
        assert node.request("PUT", "/databases/shop", {})[0] == 201
        for suffix in ("", ".bak"):
            entries = [entry.rename(f"{entry}{suffix}") for entry in list(trash.iterdir())]
            report = cluster.shell("-D", "shop", "-e", ".erase", status=1)
            assert all((entry.name in report) != entry.name.startswith("shop-eu") for entry in entries), report


def test_spatial_indexes_lose_deleted_entries_and_keep_the_others() -> None:
    tables = {
        "one's": ("rtree(id, a, b, +note)", "id, a, b, note", "i, i, i, 'x'"),
        "three": ("RTREE_I32(id, a, b, c, d, e, f)", "id, a, b, c, d, e, f", "i, i, i, 1, 2, 3, 4"),
        "shapes": ("geopoly(note)", "rowid, _shape", "i, geopoly_regular(i, 0, 1, 4)"),
    }
    deleted = 7654321  # both an ID and the largest coordinate, so that it bounds an inner node
    numbers = f"WITH n(i) AS (SELECT {deleted - 200} UNION ALL SELECT i + 1 FROM n WHERE i < {deleted})"
    with SecureCluster(1, ["-watch"], history=False) as cluster:
        node = cluster.start().any()
        for name, (module, columns, values) in tables.items():
            write(node, "", f"CREATE VIRTUAL TABLE [{name}] USING {module}")
            write(node, "", f"{numbers} INSERT INTO [{name}]({columns}) SELECT {values} FROM n")
            write(node, "", f"DELETE FROM [{name}] WHERE rowid > {deleted - 3}")
        queries = [f"SELECT rowid, * FROM [{name}]" for name in tables]
        before = [node.rows(sql) for sql in queries]
        assert "WARNING" not in cluster.shell("-e", ".erase", "-e", ".backup new.sqlite")
        backup = Path(cluster.base, "new.sqlite").read_bytes()
        for form in (">q", ">i", ">f"):
            assert struct.pack(form, deleted - 3) in backup and struct.pack(form, deleted) not in backup, form
        assert [node.rows(sql) for sql in queries] == before and node.rows("PRAGMA integrity_check") == [["ok"]]


def test_a_full_text_index_that_has_missed_a_deletion_is_reported() -> None:
    with SecureCluster(1, history=False) as cluster:
        node = cluster.start().any()
        write(node, "", "CREATE TABLE t(v)", "CREATE VIRTUAL TABLE bare USING fts5(v, content=t, columnsize=0)")
        for module in ("fts4", "fts5"):
            rebuild = f"INSERT INTO {module}({module}) VALUES('rebuild')"
            write(node, "", f"CREATE VIRTUAL TABLE {module} USING /* words */ {module}(v, content='t')")
            write(node, "", f"INSERT INTO t VALUES('{NAME}')", rebuild, "DELETE FROM t")
            assert f"table {module}: its index has rows" in cluster.shell("-e", ".erase", status=1)
            write(node, "", rebuild)
        assert "WARNING: the table bare keeps" in cluster.shell("-e", ".erase")
        node.kill()
        assert not files_with_name(node)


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

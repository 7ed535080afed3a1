"""After `.erase` (docs/operate/erasure.md), no byte of any node's files or of a new backup has a deleted value."""

import contextlib
import shutil
import signal
import sqlite3
import struct
import zlib
from pathlib import Path

from cdc_test import Hook
from databases_harness import Scoped, copies, create, drop, trash, wait_settled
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


def contents(path: Path) -> bytes:
    data = path.read_bytes()
    if path.parent.name != "activity" or not path.name.isdigit():
        return data
    record = zlib.decompress(data[data.index(b"\x78", data.index(b"\x12")) :])
    return record.replace(f"ALTER TABLE {NAME} RENAME".encode(), b"")  # it keeps the identifiers of a slow statement


def files_with_name(*nodes: Node) -> list[str]:
    files = [path for node in nodes for path in Path(node.dir).rglob("*") if path.is_file() and path.name != "reserve"]
    return [str(path) for path in files if NAME.encode() in contents(path)]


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
        assert not (found := files_with_name(*cluster.nodes)), found
        for one in cluster.nodes:
            one.kill()
        cluster.start()
        for prefix in ("/d/shop", ""):
            assert all("its response was erased" in text for text in send_keyed(node, prefix))
            backup = node.request("GET", prefix + "/db/backup")[1]
            assert "kept" in backup and NAME not in backup
        assert node.rows("SELECT unkeyed.rowid, outside.rowid FROM unkeyed, outside('kept')") == [[2, 2]]
        assert_equal_databases(cluster)


def foreign_database(path: Path) -> bytes:
    """A file as SQLite writes it with SQLITE_ENABLE_STAT2, 3 and 4, and without secure_delete."""
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as db:
        db.executescript(f"""
            PRAGMA secure_delete=OFF;
            CREATE TABLE people(id INTEGER PRIMARY KEY AUTOINCREMENT, name UNIQUE, city DEFAULT '{NAME}');
            INSERT INTO people(name) VALUES('{NAME}'), ('kept');
            CREATE TABLE {NAME}(v UNIQUE); INSERT INTO {NAME} VALUES(1);
            CREATE TABLE freed AS SELECT replace(hex(zeroblob(9000)), '00', '{NAME}'); DROP TABLE freed;
            ANALYZE;
            PRAGMA writable_schema=ON;
            CREATE TABLE sqlite_stat2(tbl, idx, sampleno, sample);
            INSERT INTO sqlite_stat2 VALUES('people', 'i', 0, '{NAME}');""")
        for table in ("sqlite_stat3", "sqlite_stat4"):
            db.execute(f"CREATE TABLE IF NOT EXISTS {table}(tbl, idx, neq, nlt, ndlt, sample)")
            db.execute(f"INSERT INTO {table} VALUES('people', 'i', '1 1', '0 0', '0 0', ?)", [NAME.encode()])
    return path.read_bytes()


def plant_everywhere(db: Scoped) -> None:
    """Sends the name by each kind of request, and stores it in each kind of table. Then deletes it."""
    modules = {
        "three": "fts3(name)",
        "by_id": "fts5(name, other UNINDEXED, content='', contentless_delete=1, contentless_unindexed=1)",
        "box": "rtree(id, a, b, +name)",
        "shape": "geopoly(name)",
    }
    write(db, "", *(f"CREATE VIRTUAL TABLE {name} USING {module}" for name, module in modules.items()))
    write(
        db,
        "",
        f"INSERT INTO three VALUES('{NAME}'); INSERT INTO by_id(rowid, name, other) VALUES(1, '{NAME}', '{NAME}')",
        f"INSERT INTO box VALUES(1, 0, 1, '{NAME}'); INSERT INTO shape VALUES(geopoly_regular(0, 0, 1, 4), '{NAME}')",
        "CREATE TABLE keyed(name PRIMARY KEY, parent REFERENCES keyed DEFERRABLE INITIALLY DEFERRED) WITHOUT ROWID",
        "CREATE INDEX computed ON people(name || 'x') WHERE id > 0",
        f"CREATE TEMP TABLE scratch AS SELECT '{NAME}'; DROP TABLE scratch",
    )
    assert db.request("POST", "/activity/slow-log", {"threshold": "1ns"})[0] == 200
    slow = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 500000) SELECT max(i) FROM n, people"
    fails = f"INSERT INTO keyed SELECT json_extract('{{}}', '{NAME}'), NULL"
    for number, (path, *statements) in enumerate(
        [
            ("/db/query?level=strong", f"{slow} WHERE name IN ('{NAME}', \"{NAME}\") /* {NAME} */"),
            ("/db/query?level=none", f"{slow} WHERE name IN ('{NAME}', \"{NAME}\") -- {NAME}"),
            ("/db/execute?queue&wait", f"INSERT INTO keyed(name) VALUES('{NAME} queued')"),
            ("/db/execute?transaction", f"INSERT INTO keyed VALUES('{NAME}', '{NAME} orphan')", fails),
            ("/db/execute", f"BEGIN; {fails}"),
            ("/db/execute", f"INSERT INTO keyed VALUES('a' '{NAME}')"),
            ("/db/session", fails),
            ("/db/session", "BEGIN", f"INSERT INTO keyed(name) VALUES('{NAME}') RETURNING name", "COMMIT"),
        ]
    ):
        headers = (
            {} if "query" in path or "queue" in path or "BEGIN" in statements else {"Idempotency-Key": str(number)}
        )
        assert db.request("POST", path, statements, headers=headers)[0] == 200, path
    db.request("POST", "/db/load", fails, headers={"Content-Type": "text/plain"})
    write(db, "", *(f"DELETE FROM {name} WHERE rowid = 1" for name in [*modules, "people"]), "DELETE FROM keyed")
    write(db, "", f"ALTER TABLE people DROP city; ALTER TABLE {NAME} RENAME TO gone; DROP TABLE gone")


def test_no_place_keeps_the_data_of_a_file_from_another_sqlite() -> None:
    with SecureCluster(args=["-watch"]) as cluster:
        node = cluster.start().leader()
        image = foreign_database(Path(cluster.base, "foreign.sqlite"))
        databases = [Scoped(node, "main"), create(node, "shop")]
        for db in databases:
            assert db.request("POST", "/db/load", image, headers={"Content-Type": "application/octet-stream"})[0] == 200
            plant_everywhere(db)
            assert db.rows("SELECT count(*) FROM sqlite_stat4 WHERE idx = 'i'") == [[1]]
        for db in databases:
            wait_for(
                lambda db=db: any(b"max(i)" in contents(one) for one in Path(db.dir).glob("activity/[0-9]*")),
                "the activity record",
                60,
            )
            report = cluster.shell("-D", db.name, "-e", ".erase")
            assert report.count(": erased\n") == 3 and "WARNING" not in report, report
            assert db.rows("SELECT name, (SELECT count(*) FROM sqlite_stat1) FROM people") == [["kept", 1]]
        for one in cluster.nodes:
            one.freeze()
        assert not (found := files_with_name(*cluster.nodes)), found
        assert not any(NAME in Path(one.log_path).read_text() for one in cluster.nodes)
        for one in cluster.nodes:
            one.kill()


def test_a_node_without_the_database_reports_its_earlier_copy() -> None:
    with SecureCluster(history=False) as cluster:
        node, other = cluster.start().nodes[0], cluster.nodes[2]
        create(node, "shop", f"CREATE TABLE t AS SELECT '{NAME}'", nodes=[other.id])
        drop(node, "shop")
        wait_for(lambda: trash(other), "the trash")
        create(node, "shop", "CREATE TABLE t(v)", nodes=[node.id])
        create(node, "blog", nodes=[other.id])
        wait_settled(cluster)
        entry = Path(other.dir, "trash", trash(other)[0])
        for path in (entry, copies(other)["blog"].with_name("00000000000000ff")):  # the latter is not yet in the trash
            entry = entry.rename(path)
            report = cluster.shell("-D", "shop", "-e", ".erase", status=1)
            assert f"{other.id}: NOT ERASED" in report and str(entry) in report and "n2:" not in report, report
        shutil.rmtree(entry)
        assert f"{node.id}: erased\n" in cluster.shell("-D", "shop", "-e", ".erase")
        created = cluster.shell("-e", ".user add u query@shop execute@shop snapshot@shop status@shop")
        user = node.login("u", created.split("secret:")[1].split()[0])
        assert user.request("POST", "/d/main/db/erase/files?copies_of=blog")[0] == 401
        report = cluster.shell("-u", ":".join(user.user), "-D", "shop", "-e", ".erase")
        assert f"WARNING: {other.id} may have earlier copies" in report and "erased, except" in report, report
        other.kill()
        wait_for(lambda: node.request("GET", "/readyz")[0] == 200, "a leader of main", 60)
        report = cluster.shell("-D", "shop", "-e", ".erase")
        assert f"WARNING: {other.id} may have earlier copies" in report and "erased, except" in report, report


def test_temporary_copies_are_awaited_and_foreign_files_are_named() -> None:
    with SecureCluster(1, history=False) as cluster:
        node = cluster.start().any()
        write(node, "", "CREATE TABLE t(v)")
        target = f"/db/erase/files?min_index={node.applied()}"

        def waiting() -> str:
            node.execute("INSERT INTO t VALUES(1)")
            return node.json("POST", target).get("waiting", "")

        wait_for(lambda: not waiting(), "the erasure")
        for name in (
            "staging/backup-9",
            "staging/upload-load-9",
            "history-verify/x",
            "history-rewind/x",
            "load-trial/x",
        ):
            path = Path(node.dir, name)
            path.parent.mkdir(exist_ok=True)
            path.write_text(NAME)
            assert str(path.parent) in waiting(), name
            path.unlink()
        path = Path(node.dir, "export.csv")
        path.write_text(NAME)
        report = cluster.shell("-e", ".erase")
        assert f"WARNING: n1 has {path}" in report and "n1: erased, except" in report, report
        path = path.rename(path.with_name("db.sqlite.bak"))
        assert f"earlier copies of the database: {path}" in cluster.shell("-e", ".erase", status=1)
        assert node.request("POST", target + "&copies_of=shop")[0] == 400


def test_the_trash_of_this_database_is_reported_but_not_that_of_a_longer_name() -> None:
    with SecureCluster(1, history=False) as cluster:
        node = cluster.start().any()
        directory = Path(node.dir, "trash")
        for name in ("shop", "shop-eu"):
            assert node.request("PUT", f"/databases/{name}", {})[0] == 201
            write(node, f"/d/{name}", "CREATE TABLE t(v)")
            assert node.request("DELETE", f"/databases/{name}")[0] == 200
        wait_for(lambda: len(list(directory.glob("shop-*"))) == 2, "both databases in the trash")
        assert node.request("PUT", "/databases/shop", {})[0] == 201
        for suffix in ("", ".bak"):
            entries = [entry.rename(f"{entry}{suffix}") for entry in list(directory.iterdir())]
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
        rebuild = """INSERT INTO "o'f"("o'f") VALUES('rebuild')"""
        for module in ("fts4(v, content='t')", "fts5(v, content='t')", "fts5(v, content=t, columnsize=0, detail=none)"):
            write(node, "", "CREATE TABLE t(v)", f"CREATE VIRTUAL TABLE [o'f] USING /* words */ {module}")
            for change in ("DELETE FROM t", "UPDATE t SET v = 'kept'"):
                write(node, "", f"INSERT INTO t VALUES('kept {NAME}')", rebuild, change)
                report = cluster.shell("-e", ".erase", status=1)
                assert "table o'f: its index has rows" in report and ": erased" not in report, report
                write(node, "", rebuild)
                assert "n1: erased\n" in cluster.shell("-e", ".erase")
            write(node, "", "INSERT INTO t VALUES('draft')")  # an index may omit rows on purpose
            report = cluster.shell("-e", ".erase")
            assert "WARNING: the table o'f keeps" in report and "n1: erased, except" in report, report
            assert node.rows("SELECT rowid FROM [o'f] WHERE [o'f] MATCH 'draft OR kept'") == [[1]]
            assert node.rows("SELECT name FROM sqlite_schema WHERE name GLOB 'rq_*'") == []
            node.freeze()
            assert not files_with_name(node)
            node.process.send_signal(signal.SIGCONT)
            write(node, "", "DROP TABLE [o'f]", "DROP TABLE t")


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

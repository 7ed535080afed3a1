"""Automatic backups, point-in-time recovery and change data capture for named databases.

Plain SQLite judges: it runs the same statements, and reads the files of the restored copies.
RQ_LONG=1 adds the loss of a cluster that was itself restored.
"""

import contextlib
import gzip
import json
import os
import random
import sqlite3
import time
from pathlib import Path

import databases_harness as databases
from databases_harness import PATIENCE, Load, Scoped, create, drop, manage
from harness import LONG, OLD_BINARY, Cluster, mixed, run_tests, wait_for
from history_harness import Archive, bootstrap, new_key, rewind, rfc3339, sync, wipe
from history_model import assert_same, contents, file_contents, image_of, node_contents
from history_stores import Blockade, open_store

TABLE = "CREATE TABLE t(id INTEGER PRIMARY KEY, v)"
FAST = ["-raft-heartbeat-timeout", "500ms", "-raft-election-timeout", "500ms"]


def row(value):
    return f"INSERT INTO t(v) VALUES('{value}')"


def expected(*statements):
    with contextlib.closing(sqlite3.connect(":memory:")) as db:
        db.executescript(";".join(statements))
        return contents(db)


def assert_restored(nodes, wanted):
    """The cluster has exactly these databases, and a node that is ready has their data on disk."""
    for node in nodes:
        node.wait_ready(PATIENCE)
        for name in wanted.keys() & {"main", *databases.copies(node)}:
            assert_same(node_contents(Scoped(node, name)), expected(*wanted[name]), f"{name} on {node.id}")
    entries = databases.catalog(nodes[0])
    assert entries.keys() == wanted.keys() - {"main"}, entries
    assert entries.keys() == {name for node in nodes for name in databases.copies(node)}
    return entries


def logs(cluster):
    return "".join(node.log() for node in cluster.nodes if node.process)


def moment():
    """A time that is later than everything before the call, and earlier than everything after it."""
    time.sleep(0.005)
    now = time.time()
    time.sleep(0.005)
    return rfc3339(now)


class Backups:
    """A directory for -auto-backup and -auto-restore."""

    def __init__(self, cluster, **keys):
        self.base, self.dir = Path(cluster.base), Path(cluster.base, "backups")
        self.keys = {"type": "file", "interval": "100ms", "sub": {"dir": str(self.dir), "name": "db.gz"}} | keys
        for node in cluster.nodes:
            node.args += ["-auto-backup", self.config("backup")]

    def config(self, label, **keys):
        path = self.base / f"{label}.json"
        path.write_text(json.dumps(self.keys | keys))
        return str(path)

    def restore(self, name="db.gz", **keys):
        return ["-auto-restore", self.config("restore", sub=self.keys["sub"] | {"name": name}, **keys)]

    def files(self, name):
        """Oldest first."""
        return sorted((self.dir if name == "main" else self.dir / "databases" / name).glob("*db.gz"))

    def wait_saved(self, name, *statements):
        def saved():
            scratch = self.base / "saved.sqlite"
            for path in self.files(name)[-1:]:
                scratch.write_bytes(gzip.decompress(path.read_bytes()))
                return file_contents(scratch) == expected(*statements) and path.name

        return wait_for(saved, f"the backup of {name}", PATIENCE, 0.05)

    def wait_catalog(self, cluster):
        def saved():
            status = cluster.leader().status("auto_backups")["catalog"]
            return status["archived_version"] == status["version"]

        wait_for(saved, "the backup of the catalog", PATIENCE, 0.05)

    def catalogs(self):
        return {path: path.read_bytes() for path in self.dir.glob("databases/catalog.*")}


class Prober(Load):
    """Fails if a database responds without its table, or can be created anew while it is being restored."""

    def run(self, i):
        while not self.stopping.wait(0.005):
            for node in self.nodes():
                with contextlib.suppress(*databases.NETWORK):
                    _, body = Scoped(node, self.name).request(
                        "GET", "/db/query?level=none&q=SELECT+*+FROM+t", timeout=1
                    )
                    self.failures.update([body] if "no such table" in body else [])

    def __exit__(self, kind, *_):
        super().__exit__()
        assert kind is not None or not self.failures, self.failures


def test_auto_restore_brings_back_every_database_with_its_options():
    with Cluster(3, FAST) as cluster:
        backups = Backups(cluster)
        first = cluster.start().leader()
        wanted = {"main": [], "shop": [TABLE, row("shop")], "again": [TABLE, row("new")], "unused": []}
        create(first, "shop", *wanted["shop"], foreign_keys=True, max_bytes=1 << 20, replicas=3)
        for name in ("gone", "again"):
            create(first, name, TABLE, row("old"))
            backups.wait_saved(name, TABLE, row("old"))
            drop(first, name)
        create(first, "again", *wanted["again"], nodes=["n2", "n3"])
        create(first, "unused")
        for name in ("main", "shop", "again"):
            backups.wait_saved(name, *wanted[name])
        assert len(backups.files("again")) == 2, "the backup of the dropped database was replaced"
        backups.wait_catalog(cluster)
        wipe(cluster)
        before = backups.catalogs()

        with Prober(lambda: cluster.nodes, "shop", 1):
            first = cluster.nodes[0].start(extra=backups.restore())
            entries = assert_restored([first], wanted)
            assert (entries["shop"]["max_bytes"], entries["shop"]["replicas"]) == (1 << 20, 3), entries
            assert (entries["again"]["pinned"], entries["again"]["replicas"]) == (False, 2), entries
            assert Scoped(first, "shop").rows("PRAGMA foreign_keys") == [[1]]
            for report in ("unused is restored empty", "again is restored without being pinned", "1 of its 3 replicas"):
                first.wait_log(report)
            # Later copies get the present data.
            Scoped(first, "shop").execute(row("later"))
            wanted["shop"].append(row("later"))
            for node in cluster.nodes[1:]:
                node.start([first.raft_addr])
            databases.wait_settled(cluster, lambda now: len(now["shop"]["voters"]) == 3)
            assert_restored(cluster.nodes, wanted)
        assert create(first, "gone").rows("SELECT * FROM sqlite_master") == []
        assert before.items() <= backups.catalogs().items()


def test_an_empty_cluster_hides_no_database_and_older_backups_are_restorable():
    with Cluster(1) as cluster:
        backups = Backups(cluster, timestamp=True)
        node = cluster.start().leader()
        create(node, "shop", TABLE, row(1))
        backups.wait_saved("shop", TABLE, row(1))
        node.execute(TABLE)
        early = backups.wait_saved("main", TABLE)
        wait_for(lambda: time.strftime("%Y%m%d%H%M%S", time.gmtime()) > early[:14], "the next second")
        node.execute(row("main"))
        late = backups.wait_saved("main", TABLE, row("main"))
        Scoped(node, "shop").execute(row(2))
        create(node, "blog", TABLE)
        backups.wait_saved("shop", TABLE, row(1), row(2))
        backups.wait_saved("blog", TABLE)
        backups.wait_catalog(cluster)

        wipe(cluster)
        create(node.start().wait_ready(), "shop", TABLE, row("accident"))
        backups.wait_saved("shop", TABLE, row("accident"))
        backups.wait_catalog(cluster)
        # It has never written to main, but it is not new.
        node.stop()
        node.start(extra=backups.restore(late))
        assert_restored([node], {"main": [], "shop": [TABLE, row("accident")]})

        wipe(cluster)
        node.start(extra=backups.restore(late))
        assert_restored([node], {"main": [TABLE, row("main")], "shop": [TABLE, row(1), row(2)], "blog": [TABLE]})
        wipe(cluster)
        node.start(extra=backups.restore(early))
        assert_restored([node], {"main": [TABLE], "shop": [TABLE, row(1)]})


def test_a_database_with_a_corrupt_backup_stays_unavailable_until_a_file_is_loaded():
    with Cluster(1) as cluster:
        backups = Backups(cluster)
        node = cluster.start().leader()
        for name in ("bad", "good"):
            create(node, name, TABLE)
            backups.wait_saved(name, TABLE)
        backups.wait_saved("main")
        backups.wait_catalog(cluster)
        wipe(cluster)
        (path,) = backups.files("bad")
        path.write_bytes(path.read_bytes()[:-20])
        bad = Scoped(node, "bad")
        node.args = []
        for flags, cause in (
            (backups.restore(), "cannot be restored"),
            (["-auto-backup", backups.config("backup")], "cannot be restored"),
            ([], "needs -auto-restore"),
        ):
            node.stop()
            node.start(extra=flags)
            wait_for(lambda cause=cause: cause in bad.status("restore")["error"], cause, PATIENCE, 0.05)
            assert databases.rows(node, "good", "SELECT * FROM t") == []
            wait_for(lambda: node.request("GET", "/readyz")[1].strip().endswith("not ready: bad"), "the reason")
            for route in ("/db/backup", "/dump"):
                assert bad.request("GET", route)[0] == 503, route
            status, body = bad.request("POST", "/db/execute?timeout=100ms", [TABLE])
            assert status == 503 or '"results":[]' in body, (status, body)
        loaded = bad.request(
            "POST", "/db/load", image_of(TABLE, row(1)), headers={"Content-Type": "application/octet-stream"}
        )
        assert loaded == (200, '{"results":[]}'), loaded
        assert_restored([node], {"main": [], "good": [TABLE], "bad": [TABLE, row(1)]})


def test_a_leader_without_the_flags_lets_another_copy_restore():
    with Cluster(2, FAST) as cluster:
        backups, (first, second) = Backups(cluster), cluster.nodes
        create(first.start().wait_ready(), "shop", TABLE, row(1))
        backups.wait_saved("shop", TABLE, row(1))
        backups.wait_saved("main")
        backups.wait_catalog(cluster)
        wipe(cluster)
        (path,) = backups.files("shop")
        intact = path.read_bytes()
        path.write_bytes(b"not yet")
        first.start(extra=backups.restore())
        wait_for(lambda: Scoped(first, "shop").status("restore")["error"], "the first attempt", PATIENCE, 0.05)
        assert first.json("GET", "/databases/shop")["restoring"]
        second.args = FAST
        second.start([first.raft_addr])

        def second_has_tried():
            Scoped(first, "shop").request("POST", "/leader?wait", {"id": second.id})
            return "needs -auto-restore" in second.log()

        wait_for(second_has_tried, "the second node to lead", PATIENCE, 0.2)
        path.write_bytes(intact)
        assert_restored(cluster.nodes, {"main": [], "shop": [TABLE, row(1)]})


@contextlib.contextmanager
def archiving(size, kind, encrypted=False):
    with open_store(kind) as store, Cluster(size, FAST) as cluster:
        archive = Archive(store, cluster.base, key_file=new_key(cluster.base) if encrypted else None)
        for node in cluster.nodes:
            node.args += archive.flags
        yield cluster.start(), archive


def test_history_restores_the_databases_of_a_point():
    with archiving(1, "file", encrypted=True) as (cluster, archive):
        node = cluster.leader()
        shop, old = create(node, "shop", TABLE, row(1), max_bytes=1 << 20), create(node, "blog", TABLE, row("old"))
        for database in (shop, old, node):
            sync(database)
        early, at_early = moment(), {"main": [], "shop": [TABLE, row(1)], "blog": [TABLE, row("old")]}
        shop.execute(row(2))
        old.execute(row("last"))
        drop(node, "blog")
        sync(shop)
        sync(node)
        between = moment()
        index = node.json("POST", "/db/execute?raft_index", [TABLE])["raft_index"]
        sync(create(node, "blog", TABLE, row("new")))
        shop.execute("DELETE FROM t")
        rewind(shop, early)
        assert shop.rows("SELECT v FROM t") == [["1"]]
        shop.execute(row(3))
        sync(shop)
        sync(node)

        listed = json.loads(archive.run("list", "-json").stdout)
        assert [(one["name"], bool(one["dropped"])) for one in listed["databases"]] == [
            ("blog", True),
            ("blog", False),
            ("shop", False),
        ], listed
        assert "database shop: created" in archive.run("list").stdout
        for name in ("main", "shop", "blog"):
            archive.run("verify", "-database", name)
        assert_same(archive.restore(early, "-database", "shop")[1], expected(*at_early["shop"]), "shop")
        assert "DELETE FROM t" in archive.run("log", "-database", "shop").stdout
        assert "unrelated databases" in archive.restore_error("latest", "-database", "blog")
        dropped = json.loads(archive.run("list", "-json", "-database", "blog").stdout)["timelines"][0]["id"]
        found = archive.restore("latest", "-database", "blog", "-timeline", dropped)[1]
        assert_same(found, expected(TABLE, row("old"), row("last")), "the last write before the drop")
        assert "no timeline of database nobody" in archive.error("list", "-database", "nobody")
        assert "invalid database name" in archive.error("list", "-database", "../shop", code=2)
        with archive.serve(early, "-database", "shop") as past:
            assert past.rows("SELECT v FROM t") == [["1"]]

        own = ["-history-timeline", listed["timelines"][0]["id"]]
        for point, wanted in (
            (early, at_early),
            (between, {"main": [], "shop": [TABLE, row(1), row(2)]}),
            (index, {"main": [TABLE], "shop": [TABLE, row(1), row(2)]}),
        ):
            wipe(cluster)
            node.start(extra=["-history-restore", str(point), *own])
            assert assert_restored([node], wanted)["shop"]["max_bytes"] == 1 << 20
        node.wait_log("the others are restored to its time")


def test_history_follows_a_database_that_moves_and_survives_the_loss_of_all_nodes():
    with archiving(3, "s3") as (cluster, archive):
        first = cluster.leader()
        first.execute(TABLE)
        create(first, "shop", TABLE, nodes=["n1"])
        with Blockade(archive.store, "PUT", "databases/gone/.*/base/") as upload:
            create(first, "gone", TABLE)
            upload.wait_caught()
            drop(first, "gone")
        with Load(lambda: [n for n in cluster.nodes if "shop" in databases.copies(n)] or [first], "shop", 1) as load:
            load.wait_progress()
            manage(first, "PATCH", "shop", {"nodes": ["n2", "n3"]})
            databases.wait_settled(cluster, lambda now: now["shop"]["voters"] == ["n2", "n3"])
            load.wait_progress()
        threads = [databases.thread_names(node)["history"] for node in cluster.nodes]
        assert threads == [1, 2, 2], threads
        for _ in range(2 if LONG else 1):
            wait_for(lambda: sync(Scoped(cluster.nodes[1], "shop")) and sync(first), "the archive", PATIENCE)
            before = node_contents(Scoped(cluster.by_id(databases.entry(first, "shop")["leader"]), "shop"))
            wipe(cluster)
            with Prober(lambda: cluster.nodes, "shop", 1):
                bootstrap(cluster, ["-history-restore", "latest"])
                for node in cluster.nodes:
                    node.wait_ready(PATIENCE)
            (entry,) = databases.catalog(first).values()
            assert (entry["name"], entry["pinned"], entry["nodes"]) == ("shop", True, ["n2", "n3"]), entry
            for node in cluster.nodes[1:]:
                assert_same(node_contents(Scoped(node, "shop")), before, node.id)
            load.verify(cluster.nodes[1])
        wait_for(lambda: sync(Scoped(cluster.nodes[1], "shop")), "the base of the new timeline", PATIENCE)
        archive.run("verify", "-database", "shop")


def test_a_database_cannot_be_created_while_the_cluster_is_restored():
    with archiving(1, "s3") as (cluster, archive):
        node = cluster.leader()
        sync(create(node, "shop", TABLE))
        sync(node)
        wipe(cluster)
        with Blockade(archive.store, "GET", "history/[0-9a-f]{16}/base/.*zst") as download:
            node.start(extra=["-history-restore", "latest"])
            download.wait_caught()
            status, body = node.request("PUT", "/databases/shop")
            assert status == 503 and "being restored" in body, (status, body)
        assert_restored([node], {"main": [], "shop": [TABLE]})


def test_a_restore_resumes_after_kills():
    seed = int(os.environ.get("RQ_SEED", "1"))
    rng = random.Random(seed)
    with archiving(3, "file") as (cluster, archive):
        backups = Backups(cluster)
        wanted = {name: [TABLE, row(name)] for name in ("main", "a", "b", "c", "d")}
        for node in cluster.nodes:
            node.stop()
        bootstrap(cluster)
        for name, statements in wanted.items():
            if name != "main":
                create(cluster.leader(PATIENCE), name)
            wait_for(lambda n=name, s=statements: Scoped(cluster.any(), n).execute(*s, query="?transaction"), name)
            sync(Scoped(cluster.any(), name))
            backups.wait_saved(name, *statements)
        sync(cluster.any())
        backups.wait_catalog(cluster)
        point = ["-history-restore", "latest", "-history-timeline", archive.timeline()["id"]]
        for flags in (point, backups.restore()):
            wipe(cluster)
            with Prober(lambda: cluster.nodes, "d", 1):
                for step in ("is creating", "is ready", "restored "):
                    seen = logs(cluster).count(step)
                    bootstrap(cluster, flags)
                    wait_for(
                        lambda s=step, n=seen: logs(cluster).count(s) > n or all(x.ready() for x in cluster.nodes),
                        step,
                        PATIENCE,
                    )
                    time.sleep(rng.random() / 20)
                    for node in cluster.nodes:
                        node.kill()
                bootstrap(cluster, flags)
                assert_restored(cluster.nodes, wanted)


@mixed(commit="7f73701")
def test_the_last_release_ignores_the_archives_of_named_databases():
    old = OLD_BINARY
    with archiving(1, "file") as (cluster, archive):
        backups, node = Backups(cluster, timestamp=True, keep=1), cluster.leader()
        node.stop()
        node.start().wait_ready().execute(TABLE)
        sync(create(node, "shop", TABLE))
        sync(node)
        backups.wait_saved("shop", TABLE)
        backups.wait_saved("main", TABLE)
        node.stop()
        wipe(cluster)

        def named():
            paths = [*backups.dir.glob("databases/**/*"), *archive.store.path.glob("databases/**/*")]
            return {path: path.read_bytes() for path in paths if path.is_file()}

        before, earlier = named(), archive.changed(binary=old, keep="1s")
        assert len(earlier.timelines()) == 1
        node.binary, node.args = old, [*earlier.flags, *node.args[-2:]]
        node.start(extra=backups.restore(restore="latest")).wait_ready()

        def expired():
            node.execute(row(1))
            return "removed old backup" in node.log() and node.log().count("uploaded a base") > 5

        wait_for(expired, "retention", PATIENCE, 0.2)
        assert named() == before
        earlier.run("verify", "-timeline", sync(node)["timeline"])


def test_cdc_sends_the_listed_databases_to_one_file_or_stdout():
    for endpoint in ("file", "stdout"):
        with Cluster(1, ["-watch"]) as cluster:
            node, output = cluster.nodes[0], Path(cluster.base, "changes")
            config = {"endpoint": endpoint.replace("file", f"file:{output}"), "databases": ["main", "tenant-*"]}
            Path(cluster.base, "cdc.json").write_text(json.dumps(config | {"max_batch_delay": "0s"}))
            redirect = ["sh", "-c", f'exec "$@" >>{output}', "sh"] if endpoint == "stdout" else []
            node.start(extra=["-cdc-config", f"{cluster.base}/cdc.json"], prefix=redirect).wait_ready()
            wide = "CREATE TABLE t(v, padding DEFAULT (hex(zeroblob(50000))))"
            node.execute(wide)
            for name in ("tenant-a", "tenant-b", "other"):
                create(node, name, wide)
            wait_for(lambda n=node: databases.thread_names(n)["cdc"] == 3, "each thread to start and name itself")
            with contextlib.ExitStack() as stack:
                loads = [Load(cluster.live, name, 1) for name in ("main", "tenant-a", "tenant-b", "other")]
                for load in [stack.enter_context(load) for load in loads]:
                    load.wait_progress(20)

            def delivered(output=output, loads=loads):
                found = {}
                for line in output.read_text().split("\n")[:-1]:
                    batch = json.loads(line)
                    values = {event["after"]["v"] for one in batch["payload"] for event in one["events"]}
                    found.setdefault(batch.get("database"), set()).update(values)
                return found == {None if one.name == "main" else one.name: one.acknowledged for one in loads[:3]}

            wait_for(delivered, "intact lines with the rows of each listed database", PATIENCE, 0.1)
            drop(node, "tenant-a")
            wait_for(lambda n=node: databases.thread_names(n)["cdc"] == 2, "its delivery to end")
            if endpoint == "file":
                check_cursor_of_another_database(node)


def check_cursor_of_another_database(node):
    def first_id(name, query):
        with contextlib.closing(databases.http.client.HTTPConnection(node.host, node.http, timeout=30)) as connection:
            connection.request("GET", f"/d/{name}/db/changes{query}")
            response = connection.getresponse()
            ids = (line[3:].strip().decode() for line in response if line.startswith(b"id:"))
            return response.status, next(ids, None)

    _, cursor = first_id("tenant-b", "?since=0")
    assert first_id("tenant-b", f"?since={cursor}")[0] == 200
    for name in ("other", "main"):
        assert first_id(name, f"?since={cursor}") == (410, None)


if __name__ == "__main__":
    run_tests("databases_backup", globals())

#!/usr/bin/env python3
"""All machines of a cluster from `rqlited init` are lost, and are installed again over its archive or its backups."""

import json
import shutil
import subprocess
import threading
from pathlib import Path

from disaster_harness import add_user, admitted, await_backup, change, enable_backups, follow, reinstall, values, write
from harness import OLD_BINARY, Cluster, mixed, run_tests, wait_for
from health_harness import findings, wait_finding, wait_healthy
from history_harness import Archive, new_key, sync
from history_stores import open_store
from secure_cluster import SHELL, SecureCluster

RELEASED = ["-production=false"]


def lose_all(cluster):
    reinstall(cluster)
    return wait_finding(cluster.nodes[0], "awaits_rebuild", severity="critical")


def rebuild(cluster, arguments):
    lose_all(cluster)
    cluster.shell("-e", f".rebuild {arguments}")
    cluster.start()


def codes(node):
    return {finding["code"] for finding in findings(node)}


def test_a_reinstalled_cluster_waits_and_one_command_restores_everything():
    with SecureCluster() as cluster:
        node = cluster.start().nodes[0]
        change(node, "PUT", "/databases/shop", {})
        write(node, "order")
        write(node, "item", "/d/shop")
        analyst = add_user(node, "analyst")
        change(node, "DELETE", "/access/users/app")
        cluster.shell("-e", ".sync --all")
        timeline = sync(node)["timeline"]

        assert timeline in lose_all(cluster)["cause"]
        shown = cluster.shell("-e", ".cluster", status=None)
        assert "`.rebuild latest`" in shown and "`.rebuild --empty`" in shown, shown
        assert "main|restoring|" in cluster.shell("-e", ".databases")
        for one in cluster.nodes:
            wait_finding(one, "awaits_rebuild")
            assert not one.ready()
            for route, sql in (("execute", "CREATE TABLE t(v)"), ("query", "SELECT 1")):
                response = one.request("POST", f"/db/{route}?level=none&timeout=300ms", [sql])
                assert response[0] == 503 or "error" in json.loads(response[1]), response
        assert node.request("PUT", "/databases/shop?timeout=1s", {})[0] == 503
        assert ".rebuild" in cluster.shell("-e", ".user drop analyst", status=2)  # the rebuild would undo it
        assert node.request("POST", f"/db/history/restore?at=latest&timeline={timeline}")[0] == 409
        follower = cluster.followers()[0]
        assert follower.login("prometheus").request("POST", "/rebuild?empty")[0] == 401
        for query in ("", "empty=false", "empty&at=latest", "empty&dry_run", "empty&unproven", "backup=latest", "at=x"):
            assert follower.request("POST", "/rebuild?" + query)[0] == 400, query
        assert "was not rebuilt" in cluster.shell("-e", ".rebuild 2001-01-01T00:00:00Z", status=1)

        assert "shop" in follow(cluster, "operate/recovery.md", "Rebuild a lost cluster")
        assert admitted(analyst, *(one.login("app") for one in cluster.start().nodes)) == [True, False, False, False]
        assert (values(cluster), values(cluster, "shop")) == (["order"], ["item"])
        assert node.rows("PRAGMA foreign_keys") == [[1]] and "restoring" not in cluster.shell("-e", ".databases")
        follow(cluster, "operate/recovery.md", "Rebuild a lost cluster", 1)
        assert "not waiting" in follow(cluster, "operate/recovery.md", "Start anew", status=1)
        cluster.followers()[0].wipe()
        wait_healthy(cluster.start().nodes)


def test_only_the_current_administrator_decides():
    for history in (True, False):
        with SecureCluster(1, history=history) as cluster:
            enable_backups(cluster)
            node = cluster.start().nodes[0]
            current = add_user(node, "current")
            change(node, "PATCH", "/access/users/current", {"grant": ["all"]})
            change(current, "DELETE", "/access/users/admin")
            await_backup(current, write(current, "order"))
            if history:
                sync(current)
            reinstall(cluster)
            wait_finding(current, "awaits_rebuild")
            assert node.request("POST", "/rebuild?empty")[0] == 401
            assert current.json("POST", "/rebuild?at=latest")["users"]
            assert current.rows("SELECT v FROM t") == [["order"]]


def test_a_rebuild_from_a_bucket_is_repeated_after_its_leader_dies():
    with open_store("s3") as store, SecureCluster(history=False) as cluster:
        cluster.init("-history", str(Archive(store, cluster.base, key_file=new_key(cluster.base)).flags[1]))
        write(cluster.start().leader(), "order")
        analyst = add_user(cluster.leader(), "analyst")
        sync(cluster.leader())
        lose_all(cluster)
        downloading, killed = threading.Event(), threading.Event()

        def stall(request):
            if request.command == "GET" and ".sqlite.zst" in request.path:
                downloading.set()
                killed.wait(60)

        store.server.fault = stall
        leader = cluster.leader()
        command = [SHELL, "--profile", "cluster/admin.toml", "-e", ".rebuild latest"]
        with subprocess.Popen(command, cwd=cluster.base, stderr=subprocess.PIPE, text=True) as shell:
            assert downloading.wait(60)
            assert leader.request("POST", "/rebuild?empty")[0] == 409
            leader.kill()
            killed.set()
            assert "safe to repeat" in shell.communicate(timeout=60)[1]
        wait_finding(cluster.leader(), "awaits_rebuild")
        assert cluster.followers()[0].json("POST", "/rebuild?at=latest")["users"]
        assert (values(cluster.start()), admitted(analyst)) == (["order"], [True])


def test_starting_anew_is_durable_and_keeps_the_earlier_data():
    with SecureCluster(1) as cluster:
        node = cluster.start().nodes[0]
        write(node, "old")
        old_user, old = add_user(node, "old"), sync(node)["timeline"]
        lose_all(cluster)
        node.stop()
        wait_finding(node.start(), "awaits_rebuild")
        follow(cluster, "operate/recovery.md", "Start anew")
        node.restart()
        assert node.rows("PRAGMA foreign_keys") == [[1]]
        write(node, "new")
        new_user = add_user(node, "new")
        sync(node)
        wait_healthy([node])
        rebuild(cluster, "latest")
        assert (values(cluster), admitted(old_user, new_user)) == (["new"], [True, True])
        rebuild(cluster, f"latest --timeline {old}")
        assert (values(cluster), admitted(old_user, new_user)) == (["old"], [True, True])


def test_an_archive_that_cannot_be_read_does_not_count_as_empty():
    with SecureCluster(1) as cluster:
        node = cluster.start().nodes[0]
        write(node, "order")
        sync(node)
        node.wipe()
        node.install()
        (node.etc / "history.key").write_text(Path(new_key(cluster.directory / "passwords")).read_text())
        assert "cannot check" in wait_finding(node.start(), "awaits_rebuild")["cause"]
        assert not node.ready()


def test_an_old_point_gets_the_newest_users_and_a_rewind_changes_none():
    with SecureCluster(1) as cluster:
        node = cluster.start().nodes[0]
        first = add_user(node, "first")
        timeline = sync(node)["timeline"]
        point = write(node, "early")
        write(node, "late")
        change(node, "DELETE", "/access/users/first")
        second = add_user(node, "second")
        cluster.shell("-e", f".rewind {point}", "-e", ".sync")
        assert admitted(first, second) == [False, True]
        rebuild(cluster, point)
        assert (values(cluster), admitted(first, second)) == (["early"], [False, True])
        change(node, "DELETE", "/access/users/second")
        third = add_user(node, "third")
        sync(node)
        reinstall(cluster, "-history-restore", str(point), "-history-timeline", timeline)
        assert (values(cluster.start()), admitted(first, second, third)) == (["early"], [False, False, True])
        sync(node)
        assert all(file.read_bytes().startswith(b"age-") for file in cluster.archive.glob("databases/users.*"))


def test_backups_restore_the_databases_and_the_newest_users():
    with SecureCluster(1, history=False) as cluster:
        bucket = enable_backups(cluster)
        node = cluster.start().nodes[0]
        first = add_user(node, "first")
        early = await_backup(node, write(node, "early"))
        change(node, "PUT", "/databases/shop", {})
        await_backup(node, write(node, "item", "/d/shop"), "/d/shop")
        late = await_backup(node, write(node, "late"))
        assert late in lose_all(cluster)["cause"]
        assert "no backup" in cluster.shell("-e", ".rebuild --backup=missing.gz", status=1)
        follow(cluster, "operate/recovery.md", "Rebuild the cluster from a backup")
        assert (values(cluster.start()), values(cluster, "shop")) == (["early", "late"], ["item"])
        await_backup(node, 1)
        wait_healthy([node])
        change(node, "DELETE", "/access/users/first")
        second = add_user(node, "second")
        await_backup(node, 1)

        cluster.wipe()
        newest = max(bucket.glob("databases/users.*"), key=lambda file: file.name.split("-")[-1])
        intact = newest.read_text()
        newest.write_text(intact.replace("first", "fjrst").replace("second", "secomd"))
        lose_all(cluster)
        assert newest.name + " is corrupt" in cluster.shell("-e", f".rebuild --backup {early}", status=1)
        newest.write_text(intact)
        cluster.shell("-e", f".rebuild --backup {early}")
        assert (values(cluster.start()), admitted(first, second)) == (["early"], [False, True])
        await_backup(node, 1)
        reinstall(cluster, "-auto-restore", str(Path(cluster.base, "backup.json")))
        assert (values(cluster.start()), admitted(first, second)) == (["early"], [False, True])


def test_the_archive_continues_after_a_restore_from_a_backup():
    for by_flag in (False, True):
        with SecureCluster(1) as cluster:
            enable_backups(cluster)
            node = cluster.start().nodes[0]
            first = add_user(node, "first")
            change(node, "PUT", "/databases/shop", {})
            await_backup(node, write(node, "item", "/d/shop"), "/d/shop")
            await_backup(node, write(node, "early"))
            cluster.shell("-e", ".sync --all")
            if by_flag:  # which begins an unrelated timeline
                reinstall(cluster, "-auto-restore", str(Path(cluster.base, "backup.json")))
            else:
                rebuild(cluster, "--backup latest")
            write(cluster.start().leader(), "late")
            write(node, "more", "/d/shop")
            change(node, "DELETE", "/access/users/first")
            second = add_user(node, "second")
            cluster.shell("-e", ".sync --all")
            rebuild(cluster, "--empty" if by_flag else "latest")
            assert admitted(first, second) == [False, True]
            if not by_flag:
                assert (values(cluster), values(cluster, "shop")) == (["early", "late"], ["item", "more"])


def test_an_archive_that_is_mounted_after_the_start_is_reported():
    with SecureCluster(1) as cluster:
        node = cluster.start().nodes[0]
        write(node, "order")
        old = sync(node)["timeline"]
        node.stop()
        volume = cluster.archive.rename(Path(cluster.base, "volume"))
        cluster.archive.mkdir()
        reinstall(cluster)
        node.wait_ready()
        shutil.copytree(volume, cluster.archive, dirs_exist_ok=True)
        write(node, "stray")
        assert old in wait_finding(node, "not_restored", severity="critical")["remedy"]


def test_the_newest_users_decide_between_unrelated_timelines():
    with SecureCluster(1) as cluster:
        node = cluster.start().nodes[0]
        write(node, "order")
        former, old = add_user(node, "former"), sync(node)["timeline"]
        reinstall(cluster, *RELEASED)
        write(node.wait_ready(), "stray")
        current = add_user(node, "current")
        change(node, "PATCH", "/access/users/current", {"grant": ["all"]})
        change(current, "DELETE", "/access/users/admin")
        sync(current)
        reinstall(cluster)
        wait_finding(current, "awaits_rebuild")
        assert node.request("POST", "/rebuild?empty")[0] == 401
        current.json("POST", f"/rebuild?at=latest&timeline={old}")
        assert former.rows("SELECT v FROM t") == [["order"]]
        assert admitted(current) == [False]  # the restored data has its own users


def test_a_released_configuration_starts_and_names_the_timeline_with_the_data():
    with SecureCluster(1, RELEASED) as cluster:
        node = cluster.start().nodes[0]
        write(node, "order")
        old = sync(node)["timeline"]
        reinstall(cluster)
        wait_finding(node.wait_ready(), "not_restored", severity="critical")
        write(node, "stray")
        new = sync(node)["timeline"]
        node.restart()
        sync(node)
        flags = wait_finding(node, "not_restored")["remedy"].split("`")[1].split()
        assert old in flags and new not in str(findings(node)), findings(node)
        reinstall(cluster, *flags)
        assert values(cluster.start()) == ["order"]
        assert "not_restored" not in codes(node)


def test_a_released_configuration_names_the_backup_with_the_data():
    with SecureCluster(1, RELEASED, history=False) as cluster:
        enable_backups(cluster)
        node = cluster.start().nodes[0]
        name = await_backup(node, write(node, "order"))
        reinstall(cluster)
        await_backup(node, write(node.wait_ready(), "stray"))
        node.restart()
        assert name in wait_finding(node, "not_restored", severity="critical")["cause"]
        cluster.shell("-e", f".restore bucket/{name}")
        wait_for(lambda: not codes(node), "the finding to end")
        assert values(cluster) == ["order"]


def test_a_production_cluster_without_backups_is_a_finding():
    with SecureCluster(1, history=False) as cluster:
        wait_finding(cluster.start().nodes[0], "no_backups", severity="warning")


@mixed(since=4)
def test_an_earlier_release_reads_an_archive_with_users():
    with SecureCluster(1) as cluster:
        enable_backups(cluster)
        node = cluster.start().nodes[0]
        add_user(node, "analyst")
        await_backup(node, write(node, "order"))
        sync(node)
        node.stop()
        listing = ("history", "list", "-config", "history.json", "-json")
        assert json.loads(cluster.run(OLD_BINARY, *listing)) == json.loads(cluster.run(node.binary, *listing))
        with Cluster(1, ["-auto-restore", str(Path(cluster.base, "backup.json"))]) as earlier:
            earlier.nodes[0].binary = OLD_BINARY
            assert earlier.start().leader().rows("SELECT v FROM t") == [["order"]]


if __name__ == "__main__":
    run_tests("rebuild", globals())

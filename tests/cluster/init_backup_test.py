#!/usr/bin/env python3
"""`rqlited init -backup`, judged by real nodes, age, SQLite, and stores that verify their credentials."""

import json
import re
import shlex
import shutil
import sqlite3
import subprocess
from contextlib import closing
from pathlib import Path

from disaster_harness import add_user, admitted, change, follow, values, write
from harness import BINARY, run_tests, wait_for
from health_harness import findings, wait_finding
from history_stores import PREFIX, open_store
from installer import PACKAGING, Host
from secure_cluster import SecureCluster

ROW = "a row that only the key reveals"


def init(cluster, *flags, status=0, **variables):
    settings = [f"{name}={value}" for name, value in variables.items()]
    return cluster.run("env", *settings, BINARY, "init", "-o", "cluster", *flags, status=status)


def create_again(cluster, *flags, hosts=None, **variables):
    """Loses the machines and the workstation's directory."""
    cluster.wipe()
    shutil.rmtree(cluster.directory)
    for node in cluster.nodes:
        node.user = None
    return init(cluster, "-hosts", hosts or ",".join(node.http_addr for node in cluster.nodes), *flags, **variables)


def location_of(store):
    """With the variables that have its credentials."""
    sub = store.sub
    if store.type == "file":
        return sub["dir"] + "/", {}
    place = f"backups/{PREFIX}/?endpoint={sub['endpoint']}"
    if store.type == "gcs":
        return f"gs://{place}", {"GOOGLE_APPLICATION_CREDENTIALS": sub["credentials_path"]}
    if store.type == "azure":
        return f"azure://{sub['account']}/{place}", {"AZURE_STORAGE_KEY": sub["access_key"]}
    keys = {"AWS_ACCESS_KEY_ID": sub["access_key_id"], "AWS_SECRET_ACCESS_KEY": sub["secret_access_key"]}
    return f"s3://{place}&region={sub['region']}", keys


def rows_by_age(cluster, store):
    """Those of the table t in the newest base of `main`."""
    name = max(name for name in store.names() if name.endswith(".sqlite.zst") and not name.startswith("databases/"))
    Path(cluster.base, "base").write_bytes(store.read(name))
    cluster.run("sh", "-ec", "age -d -i saved.key base | zstd -d > base.sqlite")
    with closing(sqlite3.connect(Path(cluster.base, "base.sqlite"))) as database:
        return database.execute("SELECT v FROM t").fetchall()


def archive_and_rebuild(kind, size):
    with open_store(kind) as store, SecureCluster(size, history=False) as cluster:
        location, variables = location_of(store)
        node = cluster.start().nodes[0]
        write(node, ROW)
        printed = init(cluster, "-backup", location, **variables)
        assert "Keep a copy of cluster/history.key" in printed, printed
        assert all(name in printed and value not in printed for name, value in variables.items()), printed
        shutil.copy(cluster.directory / "history.key", Path(cluster.base, "saved.key"))
        init(cluster, "-backup", location)  # without the variables
        cluster.install()
        for one in cluster.nodes:
            one.restart()
        cluster.shell("-e", ".app add shop --for go")
        write(node, ROW, "/d/shop")
        analyst = add_user(node, "analyst")
        change(node, "POST", "/access/users/admin/tokens", {})
        cluster.shell("-e", ".sync --all")
        cluster.wipe()

        contents = [store.read(name) for name in store.names() if "probe" not in name]
        assert all(one.startswith(b"age-encryption.org/") and ROW.encode() not in one for one in contents)
        assert rows_by_age(cluster, store) == [(ROW,)]

        printed = create_again(cluster, "-backup", location, "-backup-key", "saved.key", **variables)
        assert "-e '.rebuild latest'" in printed, printed
        for one in cluster.nodes:
            one.start()
        wait_finding(node, "awaits_rebuild")
        assert "`.rebuild latest`" in cluster.shell("-e", ".app add shop", status=1)
        if size == 1:
            assert "describes only the database main" in cluster.shell("-e", ".rebuild latest")
        else:
            follow(cluster, "operate/recovery.md", "Rebuild a lost cluster")
        assert (values(cluster.start()), values(cluster, "shop"), admitted(analyst)) == ([ROW], [ROW], [True])
        printed = cluster.shell("-e", ".app add shop --for go")
        assert "shop:SECRET@" in printed and "revoke" not in printed, printed
        assert [len(one["tokens"]) for one in node.json("GET", "/access")["users"] if one["name"] == "shop"] == [1]


def test_a_directory_and_its_key_restore_a_lost_cluster():
    archive_and_rebuild("file", 3)


def test_a_bucket_and_its_key_restore_a_lost_cluster():
    for kind in ("s3", "gcs", "azure"):
        archive_and_rebuild(kind, 1)


def test_a_reused_name_needs_no_timeline_for_a_rebuild():
    with SecureCluster(1) as cluster:
        node = cluster.start().nodes[0]
        cluster.shell("-e", ".create shop")
        write(node, "dropped", "/d/shop")
        cluster.shell("-e", ".sync --all", "-e", ".drop shop", "-e", ".create shop")
        write(node, ROW, "/d/shop")
        cluster.shell("-e", ".sync --all")
        wait_for(lambda: "needs_timeline_id" in node.json("GET", "/d/shop/db/history"), "the second timeline")
        assert "history_contested" not in str(findings(node))
        cluster.wipe()
        wait_finding(node.start(), "awaits_rebuild")
        cluster.shell("-e", ".rebuild latest")
        assert values(cluster.start(), "shop") == [ROW]


def test_the_printed_command_starts_a_node_on_this_machine():
    with SecureCluster(1) as cluster:
        node = cluster.nodes[0]
        (line,) = re.findall(r"^  rqlited (-config .*) &$", cluster.init_output, re.MULTILINE)
        node.user = ("admin", node.password("admin"))
        with open(node.log_path, "ab") as log:
            node.process = subprocess.Popen([BINARY, *shlex.split(line)], cwd=cluster.base, stdout=log, stderr=log)
        write(node.wait_ready(60), ROW)


def test_a_new_key_cannot_hide_an_existing_archive():
    with SecureCluster(1, history=False) as cluster:
        create_again(cluster, "-backup", str(cluster.archive))
        write(node := cluster.start().nodes[0], ROW)
        cluster.shell("-e", ".sync --all")
        create_again(cluster, "-backup", str(cluster.archive))
        assert "another key" in wait_finding(node.start(), "awaits_rebuild")["cause"]
        assert not node.ready()


def test_the_installer_lets_the_service_write_to_the_directory():
    with SecureCluster(1, history=False) as cluster:
        place = Path(cluster.base, "my $HOME backups")
        printed = create_again(cluster, "-backup", place.as_uri())
        steps = (
            "Step 1",
            "sandbox",
            "sudo rqlite-install\n",
            "-e '.app add NAME --for STACK'\n",
            "rqlites:",
        )
        assert sorted(steps, key=printed.index) == list(steps), printed
        host = Host(cluster, cluster.nodes[0])
        assert "install -d -o rqlite" in host.install(status=1)
        place.mkdir()
        host.install()
        assert f'ReadWritePaths="-{place}"' in host.sh("cat /etc/systemd/system/rqlited.service.d/*")
        write(cluster.start().nodes[0], ROW)
        cluster.shell("-e", ".sync")
        assert list(place.rglob("*.sqlite.zst"))
    assert {"ProtectHome=true", "PrivateTmp=true"} <= set((PACKAGING / "rqlited.service").read_text().split())


def refused(cluster, flags, cause, status=1, **variables):
    def files():
        return {path: path.read_bytes() for path in cluster.directory.rglob("*") if path.is_file()}

    before = files()
    assert cause in (output := init(cluster, *flags.split(), status=status, **variables)), output
    assert files() == before


def test_a_repetition_keeps_the_key_the_location_and_the_settings():
    with SecureCluster(1, history=False) as cluster:
        create_again(cluster, "-backup", "/mnt/a", hosts="db1,db2")
        key, settings = cluster.directory / "history.key", cluster.directory / "history.json"
        first = key.read_text()
        settings.write_text(json.dumps(json.loads(settings.read_text()) | {"keep": "7d"}).replace("/mnt/a", "/mnt/a/"))
        init(cluster, "-history", "cluster/history.json")
        key.unlink()  # moved to a safe place
        init(cluster, "-backup", "file:///mnt/a/")
        refused(cluster, "-hosts db1,db2 -backup /mnt/a", "not empty")
        refused(cluster, "-backup /mnt/b", "archive is at /mnt/a, not at /mnt/b")
        cluster.run("age-keygen", "-o", "other.key")
        refused(cluster, "-backup /mnt/a -backup-key other.key", "lacks a key")
        shutil.copy(Path(cluster.base, "other.key"), key)
        refused(cluster, "-backup /mnt/a", "lacks a key")
        key.write_text(first)
        for number, place in enumerate(("/mnt/b", "s3://b/p?region=r"), 1):
            printed = init(cluster, "-backup", place, "-new-archive")
            assert f"cluster/old-history-{number}.json" in printed, printed
        assert "its own role" in printed, printed
        assert json.loads((cluster.directory / "old-history-1.json").read_text())["sub"] == {"dir": "/mnt/a"}
        assert json.loads((cluster.directory / "n2/history.json").read_text())["keep"] == "7d"
        keys = list(cluster.directory.rglob("history.key"))
        assert [(path.read_text(), path.stat().st_mode & 0o777) for path in keys] == [(first, 0o600)] * 3

        create_again(cluster, "-backup", "/mnt/a", hosts="db1")
        assert key.read_text() != first
        key.unlink()
        (cluster.directory / "n1/history.key").unlink()
        refused(cluster, "-backup /mnt/a", "give its file with -backup-key")


def test_a_refusal_names_its_cause_and_changes_nothing():
    with SecureCluster(1, history=False) as cluster:
        create_again(cluster, hosts="db1")
        Path(cluster.base, "plain.json").write_text('{"type": "file", "sub": {"dir": "/mnt", "name": "a/b"}}')
        refused(cluster, "-backup backups", "absolute path")
        refused(cluster, "-backup /mnt/../home/me", "sandbox")
        refused(cluster, "-backup /mnt/100%", "without")
        refused(cluster, "-backup s3://b/../p?region=r", "prefix")
        refused(cluster, "-backup s3://b/p?endpoint=http://127.0.0.1:PORT", "could not use")
        refused(cluster, "-backup gs://b/p", "absent.json", GOOGLE_APPLICATION_CREDENTIALS="absent.json")
        refused(cluster, "-backup azure://a/c/p", "could not use", AZURE_STORAGE_KEY="not base64")
        refused(cluster, "-backup /mnt/a -backup-key plain.json", "AGE-SECRET-KEY-1")
        refused(cluster, "-backup /mnt/a -backup-key AGE-SECRET-KEY-1X", "name of a file")
        refused(cluster, "-hosts db1 -backup-key saved.key", "needs -backup", 2)
        for hosts in ("", "-hosts db1"):
            refused(cluster, f"{hosts} -backup /mnt/a -history plain.json", "one of -backup and -history", 2)
        init(cluster, "-history", "plain.json")
        refused(cluster, "-backup /mnt/a/b", "not encrypted")


if __name__ == "__main__":
    run_tests("init_backup", globals())

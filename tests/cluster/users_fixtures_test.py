#!/usr/bin/env python3
"""The users of each release since Release 5 return from its data directory, its history archive and its backups.

usage: users_fixtures_test.py [name...]
       RQLITED=THE_RELEASE users_fixtures_test.py --write-fixture tests/cluster/data/users-COMMIT.tar.gz
"""

import contextlib
import copy
import json
import shutil
import sys
from pathlib import Path

from disaster_harness import await_backup, change, write
from harness import Cluster, run_tests
from history_fixtures import without_owner
from history_harness import Archive, sync
from history_stores import Directory
from release_fixtures_test import killed_directory, releases
from secure_nodes import ADMIN, SecureNode, user, write_users

FIXTURES = [f"users-{release.commit}" for release in releases() if release.number >= 5]
FILE_USERS = [user("admin", "all"), user("dropped", "query"), user("adopted", "status")]


@contextlib.contextmanager
def storage(fixture=None):
    """Yields a node that is not started, its history archive, and the configuration file of its backups."""
    with Cluster(1) as cluster:
        base = Path(cluster.base)
        node = cluster.nodes[0] = SecureNode(cluster.base, "n1")
        if fixture:
            cluster.unpack(fixture)
        for name in ("archive", "backups"):
            (base / name).mkdir(exist_ok=True)
        backups = {"type": "file", "interval": "1s", "sub": {"dir": str(base / "backups"), "name": "db.gz"}}
        (base / "backups.json").write_text(json.dumps(backups))
        node.user = ADMIN
        node.args += ["-auth", write_users(str(base / "users.json"), FILE_USERS)]
        yield node, Archive(Directory(base / "archive"), cluster.base), str(base / "backups.json")


def as_user(node, name, secret):
    other = copy.copy(node)
    other.user = (name, secret)
    return other


def new_token(node, name, **options):
    return json.loads(change(node, "POST", f"/access/users/{name}/tokens", options))


def write_fixture(path):
    with storage() as (node, archive, backups):
        node.start(extra=[*archive.flags, "-auto-backup", backups]).wait_ready()
        change(node, "PUT", "/databases/shop", {})
        change(node, "PUT", "/access/users/app", {"perms": ["query@shop", "execute@shop"], "database": "shop"})
        change(node, "PUT", "/access/users/analyst", {"perms": ["read@shop:t"], "database": "shop"})
        change(node, "PATCH", "/access/users/adopted", {"grant": ["query"]})
        change(node, "DELETE", "/access/users/dropped")
        tokens = {"app": new_token(node, "app"), "revoked": new_token(node, "app")}
        tokens["analyst"] = new_token(node, "analyst", expires="36500d")
        change(node, "DELETE", f"/access/tokens/{tokens['revoked']['id']}")
        app = as_user(node, "app", tokens["app"]["secret"])
        app.execute("CREATE TABLE cards(v)")
        node.json("POST", "/d/shop/db/history/sync")  # the next write is then in the log, and not only in the base
        await_backup(node, write(app, "order"), "/d/shop")
        await_backup(node, write(node, "setting"))
        node.json("POST", "/d/shop/db/history/sync")
        sync(node)
        base = Path(node.dir).parent
        (base / "tokens.json").write_text(json.dumps(tokens))
        with killed_directory(node, path) as tar:
            for name in ("archive", "backups", "tokens.json"):
                tar.add(base / name, name, filter=without_owner)


def tokens_of(node):
    return json.loads(Path(node.dir).with_name("tokens.json").read_text())


def check(node):
    secrets = {name: token["secret"] for name, token in tokens_of(node).items()}
    app, analyst = (as_user(node, name, secrets[name]) for name in ("app", "analyst"))
    assert app.rows("SELECT v FROM t") == analyst.rows("SELECT v FROM t") == [["order"]]
    assert as_user(node, "adopted", "pw-adopted").rows("SELECT v FROM t") == [["setting"]]
    assert "permission denied for table cards" in analyst.request("POST", "/db/query", ["SELECT * FROM cards"])[1]
    for login in (("app", secrets["revoked"]), ("dropped", "pw-dropped")):
        assert as_user(node, *login).request("POST", "/db/query", ["SELECT 1"])[0] == 401, login
    app.execute("INSERT INTO cards VALUES(1)")
    change(node, "DELETE", "/access/users/analyst")
    assert analyst.request("POST", "/db/query", ["SELECT 1"])[0] == 401


def test_the_directory_opens_and_continues_its_archive_and_its_backups():
    assert FIXTURES
    for fixture in FIXTURES:
        with storage(fixture) as (node, archive, backups):
            timeline = archive.timeline()["id"]
            check(node.start(extra=[*archive.flags, "-auto-backup", backups]).wait_ready())
            await_backup(node, write(node, "in a later release"))
            assert sync(node)["timeline"] == timeline


def test_a_new_cluster_restores_the_archive():
    for fixture in FIXTURES:
        with storage(fixture) as (node, archive, _):
            shutil.rmtree(node.dir)
            check(node.start(extra=[*archive.flags, "-history-restore", "latest", "-history-unproven"]).wait_ready())


def test_a_new_cluster_restores_the_backups():
    for fixture in FIXTURES:
        with storage(fixture) as (node, _, backups):
            shutil.rmtree(node.dir)
            check(node.start(extra=["-auto-restore", backups]).wait_ready())


def test_the_archive_names_the_author_of_a_write():
    for fixture in FIXTURES:
        with storage(fixture) as (node, archive, _):
            (line,) = archive.log("-database", "shop", "-user", "app", "-match", "INSERT")
            assert tokens_of(node)["app"]["id"] in json.dumps(line), line


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write-fixture"]:
        write_fixture(sys.argv[2])
    else:
        run_tests("users_fixtures", globals())

#!/usr/bin/env python3
"""The data directory and the backups of each release since Release 4, and of feature versions 22 and 23, open whole.

usage: release_fixtures_test.py [name...]
       RQLITED=THE_RELEASE release_fixtures_test.py --write-fixture tests/cluster/data/release-COMMIT.tar.gz
"""

import contextlib
import json
import os
import sys
import tarfile
import urllib.request
from pathlib import Path

from connections import Session, Tx
from databases_harness import Scoped, create, rows
from harness import Cluster, basic, run_tests
from history_fixtures import DATA, without_owner

sys.path += [str(DATA.parents[2] / "tools"), str(DATA.parents[2] / "clients/python")]
import rqlitepp  # noqa: E402
from release_builds import releases  # noqa: E402

FIXTURES = [f"release-{release.commit}" for release in releases() if release.number >= 4]
FIXTURES += ["feature-version-22", "feature-version-23"]
BACKUPS = {"backup.sqlite": "", "backup.sql": "?fmt=sql", "backup.sqlite.gz": "?compress"}
TABLE = "CREATE TABLE t(id INTEGER PRIMARY KEY, v)"
VALUES = ["NULL", "1 << 62", "0.1", "'é'", "randomblob(9)", "CURRENT_TIMESTAMP", "uuid4()", "md5('a')", "exp(1)"]
CONTENT = "SELECT id, quote(v) FROM t ORDER BY id"


def insert(value):
    return f"INSERT INTO t(v) VALUES({value})"


def idempotent_write(node):
    return list(node.request("POST", "/db/execute", [insert("random()")], headers={"Idempotency-Key": "k"}))


def write_entries_of_release_5(node):
    """Feature versions 15 and 16."""
    temporary = ["CREATE TEMP TABLE drawn AS SELECT random() AS v", insert("(SELECT v FROM drawn)"), "DROP TABLE drawn"]
    node.execute(*temporary, query="?transaction")
    node.execute(insert("(SELECT group_concat(name) FROM sqlite_schema)"))
    node.execute("CREATE TABLE names(v VARCHAR(1))", "ALTER TABLE names ALTER COLUMN v TO v VARCHAR(9)")
    node.execute(insert("(SELECT sql FROM sqlite_schema WHERE name = 'names')"), "DROP TABLE names")
    Session(node).begin(insert("random()"), "COMMIT", mode="immediate")
    large = Tx(node).begin(insert(0), mode="begin")
    for _ in range(11):  # above 10,000 statements, a unit has compressed parts
        increment = f"UPDATE t SET v = v + 1 WHERE id = {large.insert_id}"
        large.post(f"/db/request?tx={large.state}", [increment, *["DELETE FROM t WHERE id = 0"] * 1000])
    large.run("COMMIT")


def write_entries_of_release_6(node):
    """Feature versions 17 to 21."""
    node.execute(insert("unicode_lower('É')"), "PRAGMA row_locks=ON")
    url = f"rqlite://{node.http_addr}?transaction_mode=read_committed"
    with contextlib.closing(rqlitepp.connect(url, autocommit=False)) as connection:
        connection.execute(insert("random()"))  # the commit has row changes
        node.execute(insert("random()"))  # it has a trial run, because the transaction uses its table
        connection.execute("UPDATE t SET v = randomblob(9) WHERE id = 1")
        connection.commit()
    node.execute(["SELECT length(?)", "x" * (2 << 20)])  # an entry that is its own hold
    node.json("POST", "/db/erase/responses")


def write_entries_of_edition_2(node):
    """Feature versions 22 and 23."""
    node.execute("PRAGMA edition=2")
    node.execute("CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p REFERENCES p ON DELETE CASCADE)")
    node.execute("CREATE VIRTUAL TABLE f USING fts5(v)", "INSERT INTO p VALUES(1)")
    node.execute("CREATE TRIGGER g AFTER INSERT ON c BEGIN INSERT INTO f VALUES(random()); END")
    with contextlib.closing(rqlitepp.connect(f"rqlite://{node.http_addr}?transaction_mode=read_committed")) as own:
        own.execute("INSERT INTO c VALUES(1)")
        own.commit()
    rebuild = ["DROP TABLE p", "CREATE TABLE p(id INTEGER PRIMARY KEY)", "INSERT INTO p VALUES(1)"]
    node.execute(*rebuild, query="?transaction")
    node.execute(insert("(SELECT group_concat(p || v) FROM c, f)"), "DROP TABLE c; DROP TABLE p; DROP TABLE f")


@contextlib.contextmanager
def killed_directory(node, path):
    """Yields a new fixture that has the node's directory, except for the file that only reserves space."""
    node.kill()
    Path(node.dir, "reserve").unlink(missing_ok=True)
    with tarfile.open(path, "x:gz") as tar:
        tar.add(node.dir, "n1", filter=without_owner)
        yield tar


def write_fixture(path):
    with Cluster(1, ["-watch"]) as cluster:
        node, base = cluster.start().leader(), Path(cluster.base)
        node.execute(TABLE, *map(insert, VALUES))
        for mode in ("begin", "concurrent"):
            node.execute(insert(f"'{mode}'"), "COMMIT", query=f"?tx={mode}")
        node.request("POST", "/db/execute", [insert(1)], headers={"Idempotency-Key": "creates sqlite_rq_once"})
        write_entries_of_release_5(node)
        write_entries_of_release_6(node)
        write_entries_of_edition_2(node)
        create(node, "shop", TABLE, insert("random()"))
        expected = {"response": idempotent_write(node)} | {name: rows(node, name, CONTENT) for name in ("main", "shop")}
        (base / "expected.json").write_text(json.dumps(expected))
        with killed_directory(node, path) as tar:
            node.start().wait_ready()
            for name, query in BACKUPS.items():
                urllib.request.urlretrieve(f"http://{node.http_addr}/db/backup{query}", base / name)
            for name in ["expected.json", *BACKUPS]:
                tar.add(base / name, name, filter=without_owner)


@basic
def test_the_directory_opens_after_a_crash_and_after_a_power_loss():
    assert FIXTURES
    for fixture in FIXTURES:
        for power_loss in (False, True):
            with Cluster(1, ["-watch"]) as cluster:
                node = cluster.unpack(fixture)
                expected = json.loads(Path(cluster.base, "expected.json").read_text())
                if power_loss:  # this version then applies the release's log entries
                    os.truncate(Path(node.dir, "db.sqlite-wal"), 32)
                assert idempotent_write(node.start().wait_ready()) == expected["response"]
                for name in ("main", "shop"):
                    assert rows(node, name, CONTENT) == expected[name], (fixture, name)
                    Scoped(node, name).execute(insert(1))


def test_the_backups_load():
    for fixture in FIXTURES:
        with Cluster(1) as cluster, tarfile.open(DATA / f"{fixture}.tar.gz") as tar:
            node = cluster.start().leader()
            for name in BACKUPS:
                node.json("POST", "/db/load", tar.extractfile(name).read())
                assert node.rows(CONTENT) == json.load(tar.extractfile("expected.json"))["main"], (fixture, name)
                node.execute("DROP TABLE t")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write-fixture"]:
        write_fixture(sys.argv[2])
    else:
        run_tests("release_fixtures", globals())

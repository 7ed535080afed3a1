#!/usr/bin/env python3
"""The archives of every release keep opening. history_fixtures.py makes them."""

import os
import tarfile
from pathlib import Path

from harness import BINARY, Cluster, Skip, run_tests
from history_fixtures import DATA, engine_of, read_model
from history_harness import NEXT_ENGINE, Archive, covers, event_kinds, insert, sync
from history_model import assert_same, node_contents
from history_stores import Directory


def check_archive(cluster, archive, model, same_engine):
    """With another SQLite than the one that wrote the archive, only the bases can be proven."""
    timeline = archive.timeline()
    assert len(timeline["bases"]) == 2 and event_kinds(timeline) == ["load"] and archive.packs(), timeline
    assert [line["index"] for line in archive.log("-match", "INSERT")] == [w.index for w in model.writes()[1:]]
    for base in timeline["bases"]:
        archive.check(model, base["index"])
    writes = model.writes()
    for write in writes[1:5] + writes[-3:]:
        assert covers(timeline, write.index), write
        report, found = archive.restore(write.index, "-unproven")
        assert_same(found, model.at(write.index), f"index {write.index}")
        assert report["proven"] == same_engine and report["settings"] == "foreign_keys=1", report
    assert archive.run("verify", "-json").stdout.count('"result":"ok"' if same_engine else '"result":"unproven"') == 2

    node = cluster.nodes[0]
    node.start(extra=[*archive.flags, "-history-restore", "latest", "-history-unproven"]).wait_ready()
    assert_same(node_contents(node), model.latest(), "a new cluster")
    node.execute(insert("in a later release"))
    sync(node)
    assert_same(archive.restore("latest")[1], node_contents(node), "the continued archive")


def check_fixtures(binary):
    with Cluster(1) as cluster:
        cluster.nodes[0].binary = binary
        engine = engine_of(cluster.start().leader())
    fixtures = sorted(DATA.glob("history-*.tar.gz"))
    assert fixtures
    for fixture in fixtures:
        for name in ("plain", "encrypted"):
            with Cluster(1) as cluster, tarfile.open(fixture) as tar:
                cluster.nodes[0].binary, directory = binary, Path(cluster.base)
                tar.extractall(directory)
                key_file = str(directory / "key") if name == "encrypted" else None
                archive = Archive(Directory(directory / name), cluster.base, binary, key_file=key_file)
                model, written_with = read_model(directory / f"{name}.json")
                check_archive(cluster, archive, model, engine == written_with)


def test_archives_of_all_releases_restore_and_verify():
    check_fixtures(BINARY)


def test_they_also_do_after_an_upgrade_of_sqlite():
    if not os.path.exists(NEXT_ENGINE):
        raise Skip("rqlited_next is not built")
    check_fixtures(NEXT_ENGINE)


if __name__ == "__main__":
    run_tests("history_fixtures", globals())

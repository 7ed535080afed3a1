#!/usr/bin/env python3
"""A damaged or wrongly keyed archive gives the exact state or an error, never another state; and encryption.

RQ_SEED selects the damage. RQ_LONG=1 flips more bits and restores more points after each.
"""

import contextlib
import os
import random
import re
import subprocess
from pathlib import Path

from harness import LONG, Cluster, run_tests, wait_for
from history_harness import (
    TABLE,
    Archive,
    archiving_cluster,
    insert,
    new_key,
    request_rewind,
    rewind,
    sync,
    wipe,
    write_segments,
)
from history_model import Model, assert_same, file_contents, node_contents
from history_stores import open_store

SEED = int(os.environ.get("RQ_SEED", 1))
AGE_HEADER = b"age-encryption.org/v1\n"


@contextlib.contextmanager
def replaced(store, changes):
    """Gives files other contents for a while. None removes a file."""
    originals = {name: store.read(name) for name in changes}
    for name, content in changes.items():
        store.remove(name) if content is None else store.write(name, content)
    yield
    for name, content in originals.items():
        store.write(name, content)


@contextlib.contextmanager
def two_bases(encrypted=False):
    """Yields a stopped cluster, its archive and model, and the indexes of the writes after each of its two bases."""
    with open_store() as store, Cluster(1) as cluster:
        archive = Archive(store, cluster.base, key_file=new_key(cluster.base) if encrypted else None)
        node, model = cluster.nodes[0], Model()
        node.args = archive.flags
        model.write(node.start().wait_ready(), TABLE, insert("in the first base"))
        sync(node)
        early = write_segments(model, node, 2, "early")
        node.stop()
        node.args = archive.changed(keep="7d").flags  # makes a base due
        node.start().wait_ready()
        wait_for(lambda: len(archive.bases()) == 2, "the second base")
        late = write_segments(model, node, 2, "late")
        node.stop()
        yield cluster, archive, model, early, late


def kinds_of_damage(draw, name, files):
    """Pairs of a description and the changes."""
    content = files[name]
    yield "missing", {name: None}
    yield "empty", {name: b""}
    yield "without its last byte", {name: content[:-1]}
    cut = draw.randrange(1, len(content))
    yield f"cut at {cut}", {name: content[:cut]}
    for _ in range(20 if LONG else 1):
        flipped, bit = bytearray(content), draw.randrange(8 * len(content))
        flipped[bit // 8] ^= 1 << bit % 8
        yield f"with bit {bit} flipped", {name: bytes(flipped)}
    similar = [other for other in files if other != name and re.sub(r"\w+", "", other) == re.sub(r"\w+", "", name)]
    other = draw.choice(similar or [other for other in files if other != name])
    yield f"swapped with {other}", {name: files[other], other: content}


def damage_every_file(encrypted):
    draw = random.Random(SEED)
    with two_bases(encrypted) as (_, archive, model, early, late):
        files = {name: archive.store.read(name) for name in archive.files()}
        newest, last = archive.segments()[-1], archive.timeline()["archived"]["index"]
        moment = archive.check(model, early[-1])["time"]
        points = {moment: archive.restore(moment)[0]["index"], "latest": last} | ({late[0]: late[0]} if LONG else {})
        outcomes = set()
        for name in files:
            kinds = list(kinds_of_damage(draw, name, files))
            for description, changes in draw.sample(kinds, 2) if encrypted and not LONG else kinds:
                what = f"seed {SEED}: {name} {description}"
                with replaced(archive.store, changes):
                    for point, index in points.items():
                        report, found = archive.try_restore(point)
                        outcomes.add(report is None)
                        if report is None:
                            continue
                        # An archive without its newest segment cannot be told from one that ends earlier.
                        if (point, changes) != ("latest", {newest: None}):
                            assert report["index"] == index and report["proven"], (what, point, report)
                        assert_same(found, model.at(report["index"]), f"{what}, {point}")
        assert outcomes == {True, False}


def test_every_file_damaged():
    damage_every_file(encrypted=False)


def test_every_encrypted_file_damaged():
    damage_every_file(encrypted=True)


def segment_with(archive, text):
    (name,) = [name for name in archive.segments() if text in decompress(archive.store.read(name))]
    return name


def decompress(content):
    return subprocess.run(["zstd", "-d"], input=content, check=True, capture_output=True).stdout


def compress(content):
    return subprocess.run(["zstd"], input=content, check=True, capture_output=True).stdout


def test_what_a_damaged_base_and_a_damaged_segment_cost():
    with two_bases() as (cluster, archive, model, early, late):
        store, (first, second) = archive.store, archive.bases()
        archive.run("verify")

        # Valid zstd with other contents: only the archive's own hashes can notice these.
        forged_base = compress(decompress(store.read(second)).replace(b"in the first base", b"in the wrong base"))
        for content in (None, store.read(second)[:100], forged_base):
            with replaced(store, {second: content}):
                archive.check(model, late[-1])  # from the base before it
                done = archive.run("verify", code=1)
                assert os.path.basename(second) in done.stdout + done.stderr, done
        with replaced(store, {first: None}):
            assert archive.restore_error(early[0])
            done = archive.run("verify", code=1)
            assert os.path.basename(first) in done.stdout + done.stderr, done
            archive.check(model, late[-1])

        segment = segment_with(archive, b"early1")
        for content in (None, compress(decompress(store.read(segment)).replace(b"early1", b"wrong1"))):
            with replaced(store, {segment: content}):
                assert archive.restore_error(early[1])
                archive.check(model, late[0])  # the hole ends at the next base
                archive.run("verify", code=1)
                archive.run("verify", "-from", late[0])
        with replaced(store, {segment: None}):
            archive.check(model, early[0])
            assert os.path.basename(segment) in archive.run("list").stderr
            assert archive.run("log", code=(0, 1)).stderr, "log must report the hole"

        node = cluster.nodes[0].start().wait_ready()
        with replaced(store, {segment: b"garbage"}):
            status, body = request_rewind(node, early[1])
            assert status == 500 and os.path.basename(segment) in body["error"], (status, body)
        assert_same(node_contents(node), model.latest(), "after the failed restore")


def test_a_segment_of_another_timeline_is_refused():
    with archiving_cluster(1) as (cluster, archive, model):
        node = cluster.leader()
        (index,) = write_segments(model, node, 1, "ours")
        ours = sync(node)["timeline"]
        wipe(cluster)
        node.start().wait_ready().execute(TABLE)
        sync(node)
        write_segments(Model(), node, 1, "theirs")
        node.kill()
        foreign = archive.store.read(segment_with(archive, b"theirs0"))
        with replaced(archive.store, {segment_with(archive, b"ours0"): foreign}):
            assert archive.restore_error(index, "-timeline", ours)


def decrypt(content, key):
    return subprocess.run(["age", "-d", "-i", key], input=content, capture_output=True)


def test_encryption_and_key_rotation():
    with open_store() as store, Cluster(1) as cluster:
        old_key, new, both = new_key(cluster.base), new_key(cluster.base), Path(cluster.base, "both")
        both.write_text(Path(new).read_text() + Path(old_key).read_text())
        archive, node, model = Archive(store, cluster.base, key_file=old_key), cluster.nodes[0], Model()
        node.args = archive.flags
        model.write(node.start().wait_ready(), TABLE, insert("confidential"))
        sync(node)
        (early,) = write_segments(model, node, 1)
        assert node.status("history")["encrypted"]
        assert Path(old_key).read_text().split()[-1] not in node.log() + node.request("GET", "/status")[1]
        node.stop()
        old_files = archive.files()
        for name in old_files:
            assert store.read(name).startswith(AGE_HEADER) and decrypt(store.read(name), old_key).returncode == 0, name

        # Standard tools open a base.
        (base,), path = archive.bases(), Path(archive.output_path())
        path.write_bytes(decompress(decrypt(store.read(base), old_key).stdout))
        assert_same(file_contents(path), model.at(archive.timeline()["bases"][0]["index"]), "age -d | zstd -d")

        for wrong, word in ((archive.changed(key_file=new), "key"), (archive.changed(key_file=None), "key_file")):
            assert word in wrong.restore_error("latest")
            for command in ("list", "log", "verify"):
                assert word in wrong.error(command), command
        segment = archive.segments()[-1]
        with replaced(store, {segment: decrypt(store.read(segment), old_key).stdout}):
            assert "encrypted" in archive.restore_error("latest")

        rotated = archive.changed(key_file=str(both))
        node.args = rotated.flags
        (late,) = write_segments(model, node.start().wait_ready(), 1, "rotated")
        new_files = set(archive.files()) - set(old_files)
        assert new_files and len(rotated.timelines()) == 1
        for name in new_files:
            assert decrypt(store.read(name), new).returncode == 0, name
            assert decrypt(store.read(name), old_key).returncode != 0, name
        rotated.check(model, late)
        assert "key" in archive.restore_error("latest")  # not the older state that the old key can read
        rewind(node, early)
        assert_same(node_contents(node), model.at(early), "restored in place")


def test_a_node_with_the_wrong_key_reports_it_and_destroys_nothing():
    with open_store() as store, Cluster(1) as cluster:
        archive, node, model = Archive(store, cluster.base, key_file=new_key(cluster.base)), cluster.nodes[0], Model()
        node.args = archive.flags
        model.write(node.start().wait_ready(), TABLE)
        sync(node)
        (index,) = write_segments(model, node, 1)
        node.stop()
        files = {name: store.read(name) for name in archive.files()}
        for key in (new_key(cluster.base), None):
            node.args = archive.changed(key_file=key).flags
            model.write(node.start().wait_ready(), insert("with the wrong key"))
            wait_for(lambda: "key" in node.status("history")["error"], "an error about the key")
            node.stop()
            assert {name: store.read(name) for name in archive.files()} == files
        node.args = archive.flags
        sync(node.start().wait_ready())
        archive.check(model, index)
        archive.check_latest(model)


if __name__ == "__main__":
    run_tests("history_damage", globals())

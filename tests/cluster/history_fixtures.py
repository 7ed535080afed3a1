#!/usr/bin/env python3
"""Writes data/history-COMMIT.tar.gz with the rqlited that RQLITED names. Run it when the archive format changes.

The file has a plain and an encrypted archive, each with two bases, a load and a pack; the key; and for each archive the
statements that the cluster acknowledged. history_fixtures_test.py restores all such files.
"""

import json
import re
import shutil
import subprocess
import tarfile
import tempfile
import time
from pathlib import Path

from harness import BINARY, wait_for
from history_harness import TABLE, archiving_cluster, insert, new_key, sync, write_segments
from history_model import Load, Model, Write, image_of, transaction_request

DATA = Path(__file__).resolve().parent / "data"
LOADED = [TABLE, "INSERT INTO t(v) VALUES('loaded')"]


def engine_of(node):
    return node.status()["store"]["integrity"]["engine"]


def read_model(path):
    """Returns the model, and the fingerprint of the SQLite that wrote the archive."""
    recorded = json.loads(path.read_text())
    events = [Write(index, statements, 0, 0) for index, statements in recorded["writes"]]
    events += [Load(index, image_of(*statements)) for index, statements in recorded["loads"]]
    return Model(events), recorded["engine"]


def write_archive(target, key_file):
    with archiving_cluster(1, kind="file", interval="10ms", key_file=key_file) as (cluster, archive, model):
        node = cluster.leader()
        node.execute("PRAGMA foreign_keys=ON")
        model.write(node, "CREATE VIRTUAL TABLE words USING fts5(body)", ["INSERT INTO words VALUES(:w)", {"w": "one"}])
        drawn = ["INSERT INTO t(v) VALUES(random() || ' ' || CURRENT_TIMESTAMP) RETURNING v"]
        response = node.json("POST", "/db/request?raft_index", drawn)
        model.acknowledged(response, [insert(response["results"][0]["values"][0][0])], time.time())
        _, _, transaction = transaction_request(node, "begin", [insert("in a transaction")])
        model.acknowledged(transaction_request(node, transaction, ["COMMIT"])[1], [insert("in a transaction")], 0)
        model.write_through_failover(cluster.live, insert("with an idempotency key"))
        node.rows("SELECT count(*) FROM t", "strong")
        write_segments(model, node, 100)
        wait_for(archive.packs, "a pack")
        _, loaded = model.load(node, image_of(*LOADED))
        sync(node)
        write_segments(model, node, 2, "after the load ")
        engine = engine_of(node)
        node.stop()
        for name in archive.segments()[:100]:  # as the leader does an hour later
            archive.store.remove(name)
        assert len(archive.bases()) == 2
        shutil.copytree(archive.store.path, target)
    writes = [[write.index, write.statements] for write in model.writes()]
    target.with_suffix(".json").write_text(
        json.dumps({"engine": engine, "writes": writes, "loads": [[loaded, LOADED]]})
    )


def without_owner(member):
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return member


def main():
    version = subprocess.run([BINARY, "-version"], capture_output=True, text=True, check=True).stderr
    path = DATA / f"history-{re.search(r'commit ([0-9a-f]{7})', version)[1]}.tar.gz"
    with tempfile.TemporaryDirectory() as directory:
        key = Path(new_key(directory)).rename(Path(directory, "key"))
        write_archive(Path(directory, "plain"), None)
        write_archive(Path(directory, "encrypted"), str(key))
        with tarfile.open(path, "x:gz") as tar:
            for entry in sorted(Path(directory).iterdir()):
                tar.add(entry, entry.name, filter=without_owner)
    print(path)


if __name__ == "__main__":
    main()

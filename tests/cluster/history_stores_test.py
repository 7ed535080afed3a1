#!/usr/bin/env python3
"""The life of an archive in each kind of store: the fakes of S3, Google Cloud Storage and Azure, and SeaweedFS.

./dev seaweedfs also runs the other history tests against SeaweedFS.
"""

import os
import random

from harness import only_if, run_tests
from history_harness import (
    TABLE,
    archiving_cluster,
    insert,
    new_key,
    rewind,
    sync,
    transfer_leadership,
    wipe,
    write_segments,
)
from history_model import assert_same, image_of, node_contents

INCOMPRESSIBLE = random.Random(1).randbytes(12 << 20)  # its base is a multipart upload


def life_of_an_archive(kind):
    with archiving_cluster(2, kind=kind, start=False) as (cluster, archive, model):
        archive = archive.changed(key_file=new_key(cluster.base))
        for node in cluster.nodes:
            node.args = archive.flags
        leader, (follower,) = cluster.start().leader(), cluster.followers()
        model.write(leader, TABLE)
        sync(leader)
        indexes = write_segments(model, leader, 2)
        transfer_leadership(cluster, follower)
        leader, follower = follower, leader
        indexes += write_segments(model, follower, 2, "another leader")
        model.load(leader, image_of(TABLE, f"INSERT INTO t(v) VALUES(x'{INCOMPRESSIBLE.hex()}')"))
        sync(leader)
        archive.check_latest(model)
        model.rewound(rewind(follower, indexes[-1]))
        model.write(leader, insert("after the restore"))
        sync(leader)

        wipe(cluster)
        for index in indexes:
            archive.check(model, index)
        archive.run("verify")
        leader.start(extra=["-history-restore", "latest"]).wait_ready()
        assert_same(node_contents(leader), model.latest(), "the new cluster")


def test_s3():
    life_of_an_archive("s3")


def test_gcs():
    life_of_an_archive("gcs")


def test_azure():
    life_of_an_archive("azure")


@only_if(os.environ.get("RQ_HISTORY_STORE") == "seaweedfs", "./dev seaweedfs")
def test_seaweedfs():
    life_of_an_archive("seaweedfs")


if __name__ == "__main__":
    run_tests("history_stores", globals())

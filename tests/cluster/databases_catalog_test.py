"""A catalog that a node cannot decode is an error. It must never be taken for an empty one."""

import re
import struct
from pathlib import Path

from databases_backup_test import Backups
from databases_harness import PATIENCE, assert_marked, create_marked
from doors_test import crc32c
from harness import Cluster, run_tests, wait_for


def set_catalog_format(node, number):
    """Rewrites every catalog in the log of a stopped node, with valid checksums (docs/formats/raft-log.md)."""
    # pb::Attachment with a version and a value, which begins with the format, that version and the cluster ID.
    catalog = re.compile(rb"\x08(.)\x12.{1,2}\x08(?P<format>.)\x10\1\x19", re.DOTALL)
    changed = 0
    for path in Path(node.dir, "raft").glob("wal-*"):
        data, offset = bytearray(path.read_bytes()), 64
        while any(data[offset : offset + 40]):
            end = offset + 40 + struct.unpack_from("<I", data, offset)[0]
            for match in list(catalog.finditer(data, offset + 40, end)):
                data[match.start("format")] = number
                changed += 1
            struct.pack_into("<I", data, offset + 4, 0)
            struct.pack_into("<I", data, offset + 4, crc32c(data[48:52] + struct.pack("<Q", offset) + data[offset:end]))
            offset = end + -end % 8
        path.write_bytes(data)
    assert changed


def test_an_unreadable_catalog_is_reported_and_changes_nothing():
    with Cluster(1) as cluster:
        backups = Backups(cluster)
        node = cluster.start().nodes[0]
        create_marked(node, "shop")  # main stays empty, as in a new cluster
        backups.wait_catalog(cluster)
        node.stop()
        archived = backups.catalogs()
        for number, cause in ((0, "is damaged"), (99, "later release")):
            set_catalog_format(node, number)
            node.start(extra=backups.restore())
            wait_for(lambda: node.rows("SELECT 1", level="strong"), "main to serve", PATIENCE)
            assert node.json("GET", "/debug/vars")["store"]["num_auto_restores_skipped"] == 1
            for method, path in (
                ("GET", "/d/shop/db/query?q=SELECT+1"),
                ("GET", "/databases"),
                ("GET", "/databases/shop"),
                ("PUT", "/databases/shop"),
                ("DELETE", "/databases/shop"),
                ("GET", "/readyz"),
            ):

                def names_the_cause(method=method, path=path, cause=cause):
                    status, body = node.request(method, path)
                    assert status == 503, (method, path, status, body)
                    return cause in body

                wait_for(names_the_cause, f"the cause in {method} {path}")
            node.stop()
        assert "remove the directory" not in node.log()
        assert backups.catalogs() == archived
        set_catalog_format(node, 1)
        assert_marked([node.start().wait_ready()], ["shop"])


def test_a_follower_with_an_unreadable_catalog_gets_that_of_the_leader():
    with Cluster(3) as cluster:
        create_marked(cluster.start().leader(), "shop")
        cluster.settle()
        node = cluster.followers()[0]
        node.stop()
        set_catalog_format(node, 0)
        assert_marked([node.start().wait_ready()], ["shop"])


if __name__ == "__main__":
    run_tests("databases_catalog", globals())

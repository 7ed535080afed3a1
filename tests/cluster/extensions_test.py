#!/usr/bin/env python3
"""SQLite extensions on three nodes: used, exchanged node by node, missing, damaged.

extension/sample.c says what the sample does.
"""
import http.client
import json
import os
import shutil
import tarfile
import zipfile

import harness
from harness import Cluster, Writers, assert_equal_databases, wait_for

BUILD = os.environ.get("RQ_TEST_EXTENSIONS", os.path.join(os.path.dirname(__file__), "../../build/release"))
FIRST, SECOND = (os.path.abspath(os.path.join(BUILD, "ext%d/sample.so" % version)) for version in (1, 2))

harness.dump = lambda node: ""  # Python's SQLite doesn't know the virtual tables: pages are compared alone


def value(node, sql, level="none"):
    return node.rows(sql, level)[0][0]


def refusal(node, *statements):
    answer = node.json("POST", "/db/execute", list(statements))
    return answer["results"][-1].get("error", "")


def test_three_nodes_write_and_read_with_an_extension():
    with Cluster(3, args=["-extensions-path", FIRST]) as c:
        c.start()
        n1, n2, n3 = c.nodes
        n2.execute(
            "CREATE TABLE t(v INTEGER, w AS (twice(v)) STORED)",
            "CREATE INDEX i ON t(twice(v) + 1)",
            "INSERT INTO t(v) VALUES(21)",
            "UPDATE t SET v = twice(v)",
            "ANALYZE",
            "CREATE VIRTUAL TABLE n USING notes",
            "INSERT INTO n VALUES('a note'), ('another')",
        )
        c.settle()
        for node in c.nodes:
            assert node.rows("SELECT v, w, twice(1) FROM t WHERE twice(v) + 1 = 85", "none") == [[42, 84, 2]], node.id
            assert node.rows("SELECT rowid, note FROM n", "none") == [[1, "a note"], [2, "another"]], node.id
            status = node.status()
            assert status["extensions"] == {"dir": node.dir + "/extensions", "names": ["sample.so"]}
            assert status["store"]["sqlite3"]["extensions"] == ["sample.so"]
            assert status["store"]["db_conf"]["extensions"] == [node.dir + "/extensions/sample.so"]
        assert refusal(n1, "SELECT load_extension('x')").startswith("not authorized")

        # What isn't deterministic is refused where it is stored, also by a trigger; it may be read.
        for statement in (
            "INSERT INTO t(v) VALUES(unmarked(1))",
            "UPDATE t SET v = 1 WHERE unmarked(v) = 42",
            "CREATE TABLE copy AS SELECT dice() AS d",
        ):
            assert "() can't be used in a write: its SQLite extension doesn't say" in refusal(n2, statement), statement
        n1.execute("CREATE TRIGGER r AFTER INSERT ON t BEGIN UPDATE t SET v = unmarked(new.v); END")
        assert refusal(n2, "INSERT INTO t(v) VALUES(1)").startswith("unmarked() can't be used")
        n1.execute("DROP TRIGGER r")
        assert value(n3, "SELECT unmarked(7)") == 7
        assert n1.rows("SELECT v FROM t", "strong") == [[42]]

        # A crash, an image of the database for a node that has lost its own, and a load.
        n3.kill()
        n1.execute("INSERT INTO t(v) VALUES(5)", "INSERT INTO n VALUES('a third')")
        n3.start().wait_ready()
        n2.kill()
        shutil.rmtree(n2.dir)
        n1.execute("INSERT INTO t(v) VALUES(6)")
        for _ in range(70):  # a young cluster would tell it all entries
            n1.execute("UPDATE t SET v = v")
        n2.start(join=[n1.raft_addr]).wait_ready()
        n2.wait_log("receiving a snapshot")
        assert_equal_databases(c)
        assert value(n2, "SELECT sum(w) FROM t") == 106
        image = backup(n1)
        n1.execute("DELETE FROM t", "DROP TABLE n")
        assert n2.request("POST", "/db/load", image, headers={"Content-Type": "application/octet-stream"})[0] == 200
        n3.execute("INSERT INTO t(v) VALUES(7)", "INSERT INTO n VALUES('a fourth')")
        assert_equal_databases(c)
        for node in c.nodes:
            assert node.rows("SELECT sum(w), (SELECT count(*) FROM n) FROM t", "none") == [[120, 4]], node.id

        # A majority is lost for good.
        for node in c.nodes:
            node.kill()
        with open(n1.dir + "/raft/peers.json", "w") as peers:
            json.dump([{"id": "n1", "address": n1.raft_addr}], peers)
        n1.start().wait_ready()
        n1.execute("INSERT INTO t(v) VALUES(twice(4))")
        assert value(n1, "SELECT max(w) FROM t") == 84


def backup(node):
    connection = http.client.HTTPConnection(node.host, node.http, timeout=30)
    connection.request("GET", "/db/backup")
    response = connection.getresponse()
    body = response.read()
    connection.close()
    assert response.status == 200
    return body


def test_another_version_comes_node_by_node():
    """Clients write all the time; all nodes change at one entry, and a node that was away replays both."""
    with Cluster(3, args=["-extensions-path", FIRST]) as c:
        c.start()
        c.nodes[0].execute(
            "CREATE TABLE t(id INTEGER PRIMARY KEY, v, w)",
            "CREATE TRIGGER r AFTER INSERT ON t BEGIN UPDATE t SET w = twice(new.v) WHERE id = new.id; END",
        )
        with Writers(c.live) as writers:
            for node in (c.nodes[2], c.nodes[1], c.nodes[0]):
                writers.nodes = lambda away=node: [n for n in c.live() if n is not away]
                assert node.stop() == 0
                node.args = ["-extensions-path", SECOND]
                node.start().wait_ready()
                writers.nodes = c.live
                if node is c.nodes[2]:
                    assert value(node, "SELECT twice(10)") == 20
                    assert node.status("extensions")["next"] == ["sample.so"]
                    wait_for(lambda: "sample.so is another version" in node.log(), "a word to the operator")
                    node.kill()  # it still has the first version
                    node.start().wait_ready()
            for node in c.nodes:
                wait_for(lambda n=node: value(n, "SELECT twice(10)") == 30, "the new version at " + node.id)
            before = len(writers.acknowledged)
            wait_for(lambda: len(writers.acknowledged) > before + 20, "writes behind the change")
        writers.check(c.leader().rows("SELECT v FROM t", "strong"))
        assert_equal_databases(c)
        factors = [row[0] for row in c.nodes[0].rows("SELECT w / v FROM t ORDER BY id")]
        assert factors == sorted(factors) and set(factors) == {2, 3}, "all nodes change at one entry"


def test_who_lacks_the_clusters_extensions_is_told():
    with Cluster(3, args=["-extensions-path", FIRST]) as c:
        n1, n2, n3 = c.nodes
        n1.start().wait_ready()
        n2.args = ["-join-attempts", "1"]
        n2.start(join=[n1.raft_addr])
        assert n2.process.wait(20) == 1
        assert "extensions that differ from this cluster's: sample.so is missing" in n2.log()
        # Away from the flag and back on a single node: nobody is waited for.
        n1.stop()
        n1.args = []
        n1.start().wait_ready()
        assert n1.status("extensions")["names"] == []
        n1.stop()
        n1.args = ["-extensions-path", FIRST, "-extensions-trust"]
        n1.start().wait_ready()
        n1.execute("CREATE TABLE t(v, d DEFAULT (dice()))", "INSERT INTO t(v) VALUES(unmarked(3))")
        # Random numbers that it takes from SQLite are the same on all nodes.
        n3.args = n1.args
        n3.start(join=[n1.raft_addr]).wait_ready()
        n1.execute("INSERT INTO t(v) VALUES(4)")
        assert_equal_databases(c)
        assert value(n3, "SELECT count(DISTINCT d) FROM t") == 2


def test_founders_without_it_apply_nothing():
    with Cluster(3, args=["-bootstrap-expect", "3"]) as c:
        addresses = [n.raft_addr for n in c.nodes]
        c.nodes[0].args += ["-extensions-path", FIRST]
        c.nodes[1].args += ["-extensions-path", FIRST]
        for node in c.nodes:
            node.start(join=addresses)
        for node in c.nodes[:2]:
            node.wait_ready()
        wait_for(
            lambda: "cannot continue without the SQLite extensions that the cluster uses (sample.so is missing)"
            in c.nodes[2].log(),
            "the name of the file",
        )
        assert not c.nodes[2].ready()
        c.nodes[0].execute("CREATE TABLE t(v)", "INSERT INTO t VALUES(twice(4))")
        c.nodes[2].stop()
        c.nodes[2].args = c.nodes[0].args
        c.nodes[2].start(join=addresses).wait_ready()
        assert_equal_databases(c)


def test_archives_and_what_is_wrong_with_them():
    with Cluster(1) as c:
        node = c.nodes[0]

        def path(name):
            return os.path.join(c.base, name)

        with zipfile.ZipFile(path("a.zip"), "w", zipfile.ZIP_DEFLATED) as archive:
            archive.write(FIRST, "sample.so")
            archive.writestr("README.md", "read me")
            archive.writestr("sample.so.sha256", "a checksum")
            archive.writestr("sample.sources.txt", "a list")
        with tarfile.open(path("b"), "w:gz") as archive:
            archive.add(FIRST, "./sample.so")
        os.mkdir(path("folder"))
        shutil.copy(FIRST, path("folder/other.so"))
        os.mkdir(path("folder/within"))
        # The entry point is found by the name of the file: `sample` only.
        for given, names in (
            (path("b"), ["sample.so"]),
            (FIRST, ["sample.so"]),
            (path("folder"), "other.so: undefined symbol: sqlite3_other_init"),
            (path("a.zip"), ["sample.so"]),
        ):
            shutil.rmtree(node.dir, ignore_errors=True)
            node.args = ["-extensions-path", given]
            node.start()
            if isinstance(names, str):
                assert node.process.wait(20) == 1, given
                assert names in node.log(), node.log()[-500:]
                continue
            node.wait_ready()
            assert node.status("extensions")["names"] == names
            assert value(node, "SELECT twice(4)") == 8
            node.stop()
        with zipfile.ZipFile(path("deep.zip"), "w") as archive:
            archive.write(FIRST, "deep/sample.so")
        with tarfile.open(path("deep.tgz"), "w:gz") as archive:
            archive.add(FIRST, "deep/sample.so")
        with open(path("cut.tgz"), "wb") as out, open(path("b"), "rb") as whole:
            out.write(whole.read()[:-2000])
        with open(path("no.so"), "w") as out:
            out.write("no library")
        for given, text in (
            ("missing", "fatal: extension path does not exist: " + path("missing")),
            ("deep.zip", "failed to load extensions from zip file: zip file contains subdirectories"),
            ("deep.tgz", "failed to load extensions from tar.gz file: tar.gz file contains subdirectories"),
            ("cut.tgz", "failed to load extensions from tar.gz file: "),
            ("no.so", "SQLite extension no.so can't be loaded: "),
        ):
            node.args = ["-extensions-path", path(given)]
            node.start()
            assert node.process.wait(20) == 1, given
            assert text in node.log(), (text, node.log()[-500:])
        assert "no.so: file too short" in node.log() or "no.so: invalid ELF header" in node.log(), node.log()[-500:]
        assert "no.so.so: cannot open shared object file" in node.log()


if __name__ == "__main__":
    harness.run_tests("extensions", globals())

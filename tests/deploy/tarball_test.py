#!/usr/bin/env python3
"""Checks that the binaries in the tarball are static and work. usage: tarball_test.py BUILD_DIRECTORY"""

import os
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "cluster"))


def output(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=240).stdout


def main(build, directory):
    # Not the target `tarball`: after an edit or a commit, it would relink the binaries that other tests are running.
    subprocess.run(["sh", "-e", "tarball.sh"], cwd=build / "packaging", check=True, stderr=subprocess.STDOUT)
    (tarball,) = (build / "package").glob("rqlite-*.tar.gz")
    with tarfile.open(tarball) as archive:
        for member in archive:
            assert member.uid == 0 and member.mode in (0o644, 0o755), member
        archive.extractall(directory)
    (top,) = directory.iterdir()
    assert top.name + ".tar.gz" == tarball.name
    assert (top / "share/doc/rqlite" / "docs/README.md").exists()
    for program in ("rqlited", "rqlite", "rqbench"):
        headers = output("readelf", "--program-headers", top / "bin" / program)
        assert "LOAD" in headers and "INTERP" not in headers, f"{program} is not static"

    os.environ["RQLITED"] = str(top / "bin/rqlited")
    import harness  # reads RQLITED

    with harness.Cluster(1) as cluster:
        cluster.start()
        shell = [top / "bin/rqlite", "-H", "localhost", "-p", cluster.nodes[0].http_addr.split(":")[1]]
        output(*shell, "-e", "CREATE TABLE t(v)", "-e", "INSERT INTO t VALUES(6 * 7001)")
        assert "42006" in output(*shell, "-e", "SELECT v FROM t")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(Path(sys.argv[1]), Path(temporary))
    print("tarball: 1 passed, 0 failed")

#!/usr/bin/env python3
"""Checks that the binaries in the tarball are static and work, and what a security review asks of both packages.

usage: tarball_test.py BUILD_DIRECTORY
"""

import json
import os
import re
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "cluster"))


def output(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=240).stdout


def check_hardening(program):
    described = output("readelf", "--wide", "--program-headers", "--dynamic", "--dyn-syms", program)
    calls = ["__stack_chk_fail", "__v?[fs]n?printf_chk"] if "INTERP" in described else []
    for sign in ("GNU_RELRO", "GNU_STACK.* RW ", "Flags:.* NOW", "Flags:.* PIE", *calls):
        assert re.search(sign, described), f"{program} lacks {sign}"


def check_third_party_code(build, top):
    """The linker's arguments and the paths in Rust's panic messages show what the programs contain."""
    components = json.loads((top / "share/doc/rqlite/sbom.cdx.json").read_text())["components"]
    listed = {(one["name"], one.get("version", "")) for one in components}
    commands = output("ninja", "-C", build, "-t", "commands", "rqlited", "rqlite", "rqbench")
    archives = set(map(os.path.realpath, re.findall(r"/usr/lib/\S+\.a\b", commands)))
    packages = re.findall(r"(?m)^(\S+): ", output("dpkg-query", "-S", *archives))
    versions = output("dpkg-query", "-W", "-f", "${Package} ${Version}\n", *packages)
    crates = re.findall(r"/vendor/([\w-]+)-(\d[^/]*)/src", (top / "bin/rqlited").read_bytes().decode("latin-1"))
    linked = {*re.findall(r"(\S+) (\S+)", versions), *crates}
    assert {"libssl-dev", "libedit-dev", "raft"} <= dict(linked).keys() and not linked - listed, linked - listed
    assert {"SQLite", "uplot", "libc6-dev"} <= dict(listed).keys()
    notices = (top / "share/doc/rqlite/copyright").read_text()
    assert not [one for one in listed if " ".join(one) not in notices]


def check_separate_symbols(node, top):
    """Stack traces name functions, and still work without the file."""
    status, stacks = node.request("GET", "/debug/pprof/goroutine")
    assert status == 200 and "rq::replica::" in stacks, stacks
    (symbols,) = top.glob("lib/debug/.build-id/*/*.debug")
    symbols.unlink()
    status, stacks = node.request("GET", "/debug/pprof/goroutine")
    assert status == 200 and "0x" in stacks and "rq::" not in stacks, stacks


def main(build, directory):
    # Not the target `tarball`: after an edit or a commit, it would relink the binaries that other tests are running.
    subprocess.run(["sh", "-e", "tarball.sh"], cwd=build / "packaging", check=True, stderr=subprocess.STDOUT)
    (tarball,) = (build / "package").glob(f"rqlite-*-{os.uname().machine}.tar.gz")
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
        assert ".symtab" not in output("readelf", "--sections", top / "bin" / program), f"{program} is not stripped"
        check_hardening(top / "bin" / program)
        check_hardening(build / "bin" / program)
    check_third_party_code(build, top)

    os.environ["RQLITED"] = str(top / "bin/rqlited")
    import harness  # reads RQLITED

    with harness.Cluster(1) as cluster:
        cluster.start()
        shell = [top / "bin/rqlite", "-H", "localhost", "-p", cluster.nodes[0].http_addr.split(":")[1]]
        output(*shell, "-e", "CREATE TABLE t(v)", "-e", "INSERT INTO t VALUES(6 * 7001)")
        assert "42006" in output(*shell, "-e", "SELECT v FROM t")
        check_separate_symbols(cluster.nodes[0], top)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(Path(sys.argv[1]), Path(temporary))
    print("tarball: 1 passed, 0 failed")

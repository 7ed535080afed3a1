"""Runs rqlite-install for a node of a SecureCluster, with a private /etc, /run and /var/lib and a stub systemctl."""

import os
from pathlib import Path

from harness import BINARY, require_mount_namespaces
from secure_cluster import Machine, SecureCluster

PACKAGING = Path(__file__).resolve().parents[2] / "packaging"
ENTER = """mount --bind "$0/etc" /etc; mount -t tmpfs none /run; mount -t tmpfs none /var/lib
    mkdir -p /run/systemd/system; PATH=$1; exec bash -eo pipefail -c "$2" """


class Host:
    """Create it before the node starts, which then runs from the installed files."""

    def __init__(self, cluster: SecureCluster, node: Machine) -> None:
        require_mount_namespaces()
        self.cluster, self.node = cluster, node
        self.root = Path(cluster.base, f"host-{node.http}")
        self.etc = self.root / "etc"
        node.etc = self.etc / "rqlite"
        (self.etc / "default").mkdir(parents=True)
        cluster.run("cp", "-a", "/etc/alternatives", str(self.etc))
        (self.etc / "passwd").write_text("root:x:0:0::/:\nrqlite:x:0:0::/:\n")
        (self.etc / "group").write_text("root:x:0:\nrqlite:x:0:\n")
        self.stub("systemctl", "")
        self.stub("runuser", 'shift 3; exec "$@"')

    def stub(self, program: str, script: str) -> None:
        (self.root / program).write_text(f"#!/bin/sh\n{script}\n")
        (self.root / program).chmod(0o755)

    def sh(self, script: str, status: int | None = 0) -> str:
        path = f"{self.root}:{Path(BINARY).parent}:{PACKAGING}:{os.environ['PATH']}:/usr/sbin:/sbin"
        return self.cluster.run("unshare", "-m", "sh", "-ec", ENTER, str(self.root), path, script, status=status)

    def install(self, directory: str = "cluster", flags: str = "", status: int = 0) -> str:
        return self.sh(f"tar -C {directory}/{self.node.id} -cf - . | rqlite-install {flags}", status)

    def files(self) -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in self.node.etc.iterdir()}

    def refuses(self, directory: str, cause: str) -> None:
        before = self.files()
        assert cause in (output := self.install(directory, status=1)), output
        assert self.files() == before

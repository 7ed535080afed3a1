"""A loopback cluster from `rqlited init`, with TLS, users, foreign keys and an encrypted archive.

    with SecureCluster() as cluster:
        cluster.start().shell("-e", "CREATE TABLE t(v)")
        cluster.nodes[0].login("app").execute("INSERT INTO t VALUES(7)")

Commands run in `cluster.base`, the administrator's workstation, so their paths are those of the manual.
"""

import copy
import json
import os
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Self

from harness import BINARY, LONG_TIMEOUTS, Cluster
from history_harness import new_key
from ports import free_ports
from secure_nodes import SecureNode

SHELL = os.environ.get("RQLITE", str(Path(BINARY).with_name("rqlite")))


class Machine(SecureNode):
    """A node that runs from its own copy of its directory. Requests log in as `admin`."""

    def __init__(self, base: str, node_id: str, args: Sequence[str] = ()) -> None:
        super().__init__(base, node_id, args)
        self.http, self.raft = free_ports(2)
        self.source = Path(base, "cluster")
        self.etc = Path(base, f"etc-{node_id}-{self.http}")
        self.ca = str(self.source / "ca.pem")

    def password(self, user: str) -> str:
        return (self.source / "passwords" / user).read_text().strip()

    def login(self, user: str, password: str | None = None) -> Self:
        """The same node for the requests of another user, by default with the password from `rqlited init`."""
        other = copy.copy(self)
        other.user = (user, self.password(user) if password is None else password)
        return other

    def install(self) -> None:
        """Copies the files as rqlite-install does, but without its checks."""
        self.etc.mkdir(exist_ok=True)
        for file in (self.source / self.id).iterdir():
            shutil.copy(file, self.etc / ".new")
            (self.etc / ".new").replace(self.etc / file.name)

    def start(self, join: None = None, extra: Sequence[str] = (), prefix: Sequence[str] = ()) -> Self:
        """Installs the files if the machine has none. Does not wait."""
        assert join is None, "rqlited.toml has the addresses"
        if not self.etc.exists():
            self.install()
        self.user = self.user or ("admin", self.password("admin"))
        command = [*prefix, self.binary, "-config", str(self.etc / "rqlited.toml"), *self.args, *extra, self.dir]
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL)
        return self

    def restart(self) -> None:
        self.stop()
        self.start().wait_ready()

    def wipe(self) -> None:
        """Loses the machine, with its data and its installed files."""
        self.kill()
        shutil.rmtree(self.dir, ignore_errors=True)
        shutil.rmtree(self.etc, ignore_errors=True)


class SecureCluster(Cluster):
    """`args` are further flags of the servers, and `init_flags` those of `rqlited init`."""

    def __init__(
        self, size: int = 3, args: Sequence[str] = (), *, history: bool = True, init_flags: Sequence[str] = ()
    ) -> None:
        super().__init__(0)
        has_timeouts = any(arg.startswith("-raft-heartbeat-timeout") for arg in args)
        self.args = [*([] if has_timeouts or size == 1 else LONG_TIMEOUTS), *args]
        self.nodes: list[Machine] = [Machine(self.base, f"n{i + 1}", self.args) for i in range(size)]
        self.directory = Path(self.base, "cluster")
        self.archive = Path(self.base, "archive")
        if history:
            self.archive.mkdir()
            self.key = Path(new_key(self.base))
            settings = {"type": "file", "key_file": str(self.key), "sub": {"dir": str(self.archive)}}
            Path(self.base, "history.json").write_text(json.dumps(settings))
            init_flags = ["-history", "history.json", *init_flags]
        self.init_output = self.init("-hosts", ",".join(node.http_addr for node in self.nodes), *init_flags)

    def start(self) -> Self:
        """Starts the nodes that are not running, and waits for all."""
        for node in self.nodes:
            if not node.alive():
                node.start()
        for node in self.nodes:
            node.wait_ready(60)
        self.wait_voters(len(self.nodes))
        return self

    def install(self) -> None:
        for node in self.nodes:
            node.install()

    def wipe(self) -> None:
        for node in self.nodes:
            node.wipe()

    def run(self, *command: str, status: int | None = 0, stdin: str = "") -> str:
        """Returns standard output, then standard error. With `status=None`, any exit status is accepted."""
        done = subprocess.run(
            command, cwd=self.base, input=stdin, capture_output=True, text=True, timeout=120, check=False
        )
        assert status is None or done.returncode == status, done
        return done.stdout + done.stderr

    def init(self, *flags: str, status: int | None = 0) -> str:
        return self.run(BINARY, "init", "-o", "cluster", *flags, status=status)

    def shell(self, *arguments: str, status: int | None = 0, stdin: str = "") -> str:
        return self.run(SHELL, "--profile", "cluster/admin.toml", "-m", "list", *arguments, status=status, stdin=stdin)

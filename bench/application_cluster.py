"""A cluster as docs/operate/setup.md creates it, with the database and the settings of `.app add`."""

import ast
import copy
import json
import os
import re
import subprocess
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlencode

from security import Login
from servers import Cluster, Node, free_port, wait_for

NAME = "shop"  # of the application's database and of its user


def leader_id(node: Node) -> str:
    """Of the application's database; empty if it has none."""
    status, response = node.ask("GET", f"/databases/{NAME}", None)
    if status != 200:
        raise RuntimeError(f"GET /databases/{NAME}: {status} {response!r}")
    return str(json.loads(response)["leader"])


class ApplicationCluster(Cluster):
    """Three nodes from `rqlited init`, with `flags` in addition. Call stop() even if start() fails.

    After start(), requests log in as the application, so they reach its database. Any node may be that database's
    leader; `leader` is the one that was elected first.
    """

    def __init__(self, binary: str, folder: str, *flags: str) -> None:
        os.makedirs(folder)
        self.folder, files = folder, Path(folder, "cluster")
        self.shell = str(Path(binary).with_name("rqlite"))
        ports = range(first := free_port(consecutive=6), first + 6, 2)  # Raft uses the port after that of HTTP
        self.hosts = ",".join(f"127.0.0.1:{port}" for port in ports)
        subprocess.run([binary, "init", "-hosts", self.hosts, "-o", files], stdout=subprocess.DEVNULL, check=True)
        self.login = Login(str(files / "ca.pem"), "admin", (files / "passwords/admin").read_text().strip())
        self.nodes = []
        for number, port in enumerate(ports, 1):
            configuration = str(files / f"n{number}/rqlited.toml")
            node = Node(binary, f"{folder}/n{number}", "-config", configuration, *flags, security=self.login)
            node.http, node.raft = port, port + 1
            self.nodes.append(node)
        self._as_admin = copy.copy(self.nodes[0])

    def start(self) -> None:
        for node in self.nodes:
            node.launch()
        self._wait_until_ready()
        first = self.nodes[0]
        self.printed_settings("go")
        secret = Path(self.folder, "cluster/passwords", NAME).read_text().strip()
        wait_for(lambda: bool(leader_id(first)), "for the database's leader")
        leader = leader_id(first)
        self.leader, self.follower, _ = sorted(self.nodes, key=lambda node: Path(node.folder).name != leader)
        self.login = Login(self.login.certificate, NAME, secret)
        for node in self.nodes:
            node.headers = {"Authorization": self.login.authorization}
        self._wait_until_ready("/db/query?level=none&q=SELECT+1")

    def _wait_until_ready(self, path: str = "/readyz") -> None:
        wait_for(lambda: all(node.ready(path) for node in self.nodes), f"for {path} on all nodes of {self.folder}")

    def set_row_locks(self, on: bool) -> None:
        self.leader.sql(f"PRAGMA row_locks={on:d}")

    def activity(self) -> dict[str, Any]:
        """The statements and transactions of the application, on all nodes."""
        return dict(json.loads(self._as_admin.ask("GET", f"/d/{NAME}/activity")[1]))

    def printed_settings(self, stack: str) -> str:
        """The first call creates the application. The path of the CA is made absolute."""
        files = Path(self.folder, "cluster")
        command = [self.shell, "--profile", str(files / "admin.toml"), "-e", f".app add {NAME} --for {stack}"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise RuntimeError(done.stderr)
        return done.stdout.replace("ca.pem", str(files / "ca.pem"))

    def go_url(self, **changes: str | None) -> str:
        """The programs were written for PostgreSQL, so they choose its mode. A change of None removes that option."""
        address, _, query = re.findall(r'"(rqlites://[^"]*)"', self.printed_settings("go"))[0].partition("?")
        options = dict(parse_qsl(query)) | {"transaction_mode": "read_committed"} | changes
        return f"{address}?{urlencode({name: value for name, value in options.items() if value is not None})}"

    def django_settings(self) -> dict[str, Any]:
        return dict(ast.literal_eval(self.printed_settings("django").partition("DATABASES = ")[2])["default"])

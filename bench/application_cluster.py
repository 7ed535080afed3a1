"""A cluster as docs/operate/setup.md creates it, and the connection settings of docs/develop/application.md."""

import ast
import json
import os
import re
import subprocess
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlencode

from security import Login
from servers import TOP, Cluster, Node, free_port, wait_for

PAGE = Path(TOP, "docs/develop/application.md")
NAME = "shop"  # of the application's database and of its user


def request(node: Node, method: str, path: str, **body: Any) -> Any:
    status, response = node.ask(method, path, json.dumps(body) if body else None)
    if status not in (200, 201):
        raise RuntimeError(f"{method} {path}: {status} {response!r}")
    return json.loads(response)


def printed_setting(stack: str) -> str:
    """The first code in that row of the table "Connect"."""
    row = re.search(rf"^\| \[{stack}][^|]*\|[^`\n]*`([^`]*)`", PAGE.read_text(encoding="utf-8"), re.M)
    if not row:
        raise RuntimeError(f"{PAGE} has no setting for {stack}")
    return row[1]


class ApplicationCluster(Cluster):
    """Three nodes from `rqlited init`, with `flags` in addition. Call stop() even if start() fails.

    After start(), requests log in as the application, so they reach its database. Any node may be that database's
    leader; `leader` is the one that was elected first.
    """

    def __init__(self, binary: str, folder: str, *flags: str) -> None:
        os.makedirs(folder)
        self.folder, files = folder, Path(folder, "cluster")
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

    def start(self) -> None:
        for node in self.nodes:
            node.launch()
        self._wait_until_ready()
        first = self.nodes[0]
        request(first, "PUT", f"/databases/{NAME}")
        request(first, "PUT", f"/access/users/{NAME}", perms=[f"query@{NAME}", f"execute@{NAME}"], database=NAME)
        secret = request(first, "POST", f"/access/users/{NAME}/tokens")["secret"]
        wait_for(lambda: bool(request(first, "GET", f"/databases/{NAME}")["leader"]), "for the database's leader")
        leader: str = request(first, "GET", f"/databases/{NAME}")["leader"]
        self.leader, self.follower, _ = sorted(self.nodes, key=lambda node: Path(node.folder).name != leader)
        self.login = Login(self.login.certificate, NAME, secret)
        for node in self.nodes:
            node.headers = {"Authorization": self.login.authorization}
        self._wait_until_ready("/db/query?level=none&q=SELECT+1")

    def _wait_until_ready(self, path: str = "/readyz") -> None:
        wait_for(lambda: all(node.ready(path) for node in self.nodes), f"for {path} on all nodes of {self.folder}")

    def set_row_locks(self, on: bool) -> None:
        self.leader.sql(f"PRAGMA row_locks={on:d}")
        if on and self.leader.sql("PRAGMA row_locks", path="/db/query")[0].get("values") != [[1]]:
            raise RuntimeError("this server has no row locks")

    def setting(self, stack: str) -> str:
        """The printed setting, with this cluster's values for the placeholders."""
        values = {"db1,db2,db3": self.hosts, "ca.pem": self.login.certificate, "SECRET": self.login.password}
        values |= {"USER": NAME, "DATABASE": NAME}
        placeholder = f'({"|".join(map(re.escape, values))})(?!":)'  # Django's key "USER" stays
        return re.sub(placeholder, lambda found: values[found[0]], printed_setting(stack))

    def go_url(self, **changes: str | None) -> str:
        """A change of None removes that option."""
        address, _, query = self.setting("Go").partition("?")
        options = dict(parse_qsl(query)) | changes
        return address + "?" + urlencode({name: value for name, value in options.items() if value is not None})

    def django_settings(self) -> dict[str, Any]:
        return dict(ast.literal_eval(self.setting("Django")))

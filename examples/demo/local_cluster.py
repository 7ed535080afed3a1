"""Three rqlited processes on free loopback ports, with default settings and a temporary directory."""

import contextlib
import json
import socket
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

START_SECONDS = 60
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Node:
    def __init__(self, name: str, address: str, command: list[str], log: Path) -> None:
        self.name, self.address, self.command, self.log = name, address, command, log
        self.start()

    def start(self) -> None:
        with self.log.open("ab") as log:  # in its own session, so that Ctrl-C stops the application first
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log, start_new_session=True)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def get(self, path: str) -> bytes:
        """Retries until the node responds with status 200."""
        deadline = time.monotonic() + START_SECONDS
        while self.process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError), HTTP.open(f"http://{self.address}{path}", timeout=5) as response:
                return bytes(response.read())
            time.sleep(0.05)
        raise SystemExit(f"node {self.name} is not ready. Its log ends with:\n{self.log.read_text()[-2000:]}")


def leader_of(nodes: list[Node]) -> Node:
    """Of the database `bank`."""
    members = json.loads(nodes[0].get("/d/bank/nodes"))
    return next(node for node in nodes if members[node.name]["leader"])


def free_addresses(count: int) -> list[str]:
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        ports = [one.getsockname()[1] for one in sockets]
    return [f"127.0.0.1:{port}" for port in ports]


@contextlib.contextmanager
def three_nodes(rqlited: str) -> Iterator[list[Node]]:
    addresses = free_addresses(6)
    cluster = [rqlited, "-bootstrap-expect", "3", "-join", ",".join(addresses[3:])]
    with tempfile.TemporaryDirectory(prefix="rqlite-demo-") as directory, contextlib.ExitStack() as stack:
        nodes = []
        for name, http, raft in zip(("n1", "n2", "n3"), addresses[:3], addresses[3:], strict=True):
            command = [*cluster, "-node-id", name, "-http-addr", http, "-raft-addr", raft, f"{directory}/{name}"]
            nodes.append(Node(name, http, command, Path(directory, f"{name}.log")))
            stack.callback(nodes[-1].kill)
        for node in nodes:
            node.get("/readyz")
        yield nodes

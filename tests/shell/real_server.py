"""What the tests of the shell against real nodes have in common."""

import contextlib
import http.client
import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../cluster"))
import harness
from fake_server import Request

SHELL = os.path.abspath(
    os.environ.get("RQLITE", os.path.join(os.path.dirname(__file__), "../../build/release/bin/rqlite"))
)


def command(node: harness.Node, *arguments: str) -> list[str]:
    return [SHELL, "-p", str(node.http), *arguments]


def shell(node: harness.Node, *arguments: str, stdin: str = "") -> tuple[int, str, str]:
    """Runs the shell in the directory that holds the node's data. Returns the exit code, stdout and stderr."""
    base = os.path.dirname(node.dir)
    done = subprocess.run(
        command(node, *arguments),
        input=stdin.encode(),
        capture_output=True,
        cwd=base,
        env={"HOME": base},
        timeout=120,
        check=False,
    )
    return done.returncode, done.stdout.decode(), done.stderr.decode()


def each(*texts: str) -> list[str]:
    """One -e argument for each text."""
    return [word for text in texts for word in ("-e", text)]


def write(node: harness.Node, name: str, content: str | bytes) -> str:
    """Writes a file where shell() finds it by its name, and returns its path."""
    path = os.path.join(os.path.dirname(node.dir), name)
    with open(path, "wb") as file:
        file.write(content.encode() if isinstance(content, str) else content)
    return path


def forward(node: harness.Node, request: Request) -> tuple[int, bytes]:
    """Sends a request that a FakeServer has received to the node. Returns the status and the body."""
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http, timeout=60)) as connection:
        connection.request(request.method, request.path, request.body.encode() or None, dict(request.headers))
        response = connection.getresponse()
        return response.status, response.read()

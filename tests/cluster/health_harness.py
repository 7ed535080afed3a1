"""Nodes on small disks of their own, and what the nodes report about their health."""

from __future__ import annotations

import contextlib
import json
import os
import socket
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from databases_harness import NETWORK, PATIENCE, copies
from disk_test import Mounts
from harness import Cluster, Node, wait_for

ENDLESS = "INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"


def findings(node: Node) -> list[dict[str, Any]]:
    status, body = node.request("GET", "/findings", timeout=10)
    if status != 200:
        raise ValueError(f"GET /findings: {status} {body}")
    found: list[dict[str, Any]] = json.loads(body)["findings"]
    return found


def wait_finding(node: Node, code: str, /, **fields: str) -> dict[str, Any]:
    def matching() -> list[dict[str, Any]]:
        return [one for one in findings(node) if {"code": code, **fields}.items() <= one.items()]

    found: dict[str, Any] = wait_for(matching, f"the finding {code} {fields} on {node.id}", PATIENCE, 0.2)[0]
    return found


def wait_healthy(nodes: Sequence[Node]) -> None:
    seen: dict[str, Any] = {}

    def healthy() -> bool:
        for node in nodes:
            seen[node.id] = "no response"
            seen[node.id] = [one["cause"] for one in findings(node)]
        return not any(seen.values())

    try:
        wait_for(healthy, "no findings", PATIENCE, 0.2)
    except AssertionError as error:
        raise AssertionError(f"{error}: {seen}") from None


def may_stop(node: Node) -> bool:
    try:
        return bool(node.request("GET", "/readyz?stop", timeout=10)[0] == 200)
    except NETWORK:
        return False


def damage_log(node: Node, name: str) -> None:
    """Overwrites the beginning of a stopped node's Raft log of that database."""
    with min(copies(node)[name].glob("raft/wal-*")).open("r+b") as log:
        log.write(b"0" * 400)


@contextlib.contextmanager
def idle_connections(node: Node, count: int) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for _ in range(count):
            connection = stack.enter_context(socket.create_connection((node.host, node.http), PATIENCE))
            connection.sendall(b"GET /readyz?noleader HTTP/1.1\r\nHost: localhost\r\n\r\n")
        yield


def give_disk(mounts: Mounts, node: Node, mebibytes: int) -> None:
    disk = mounts.mount("tmpfs", f"{node.id}-{len(mounts.mounted)}", "-t", "tmpfs", "-o", f"size={mebibytes}m")
    node.dir = os.path.join(disk, "data")


def fill_disk(node: Node) -> None:
    """Another program takes all free space."""
    with (Path(node.dir).parent / "filler").open("ab") as filler:
        subprocess.run(["cat", "/dev/zero"], stdout=filler, stderr=subprocess.DEVNULL, check=False)


def free_disk(node: Node) -> None:
    (Path(node.dir).parent / "filler").unlink(missing_ok=True)


@contextlib.contextmanager
def on_small_disks(size: int, mebibytes: int, flags: Sequence[str] = ()) -> Iterator[tuple[Cluster, Mounts]]:
    """Yields a cluster that has not been started."""
    with Mounts() as mounts, Cluster(size, flags) as cluster:
        for node in cluster.nodes:
            give_disk(mounts, node, mebibytes)
        yield cluster, mounts

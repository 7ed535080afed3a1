#!/usr/bin/env python3
"""Compares three nodes with PostgreSQL and two standbys when links and syncs are slow.

One Go program uses both, with TLS and the drivers' defaults. C is a round trip of the client, P one between nodes, and
S a sync. Each count is the growth of the median latency when only that delay is 10 ms. Each ratio is our rate divided
by PostgreSQL's when all three have the given delay.
"""

import argparse
import contextlib
import json
import os
import shutil
import socket
import struct
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple

import drivers
import tpcb
from postgres import Postgres
from security import Security
from servers import BIN, Node

COUNTED_MS = 10
COMPARED_MS = (2, 5)


class Work(NamedTuple):
    description: str
    name: str | None  # in go/works.go; None: TPC-B
    clients: int = 1
    on_follower: bool = False  # PostgreSQL still uses its primary, because a standby can be stale


WORKS = [
    Work("Connect and read", "connect"),
    Work("Read, 16 clients", "read", 16),
    Work("Read on a follower, 16 clients", "read", 16, on_follower=True),
    Work("Three reads and COMMIT", "reads"),
    Work("Autocommit INSERT", "insert"),
    Work("TPC-B", None),
]


class Network:
    """The relays and their delays. Servers need `environment` for slow syncs. `cleanup` stops all processes."""

    def __init__(self, folder: Path, cleanup: contextlib.ExitStack) -> None:
        self.folder, self.cleanup = folder, cleanup
        self.delays = folder / "delays"
        self.delays.touch()
        library = Path(shutil.copy(Path(BIN, "slow_sync.so"), folder))
        for path, mode in ((folder, 0o711), (self.delays, 0o644), (library, 0o644)):
            path.chmod(mode)  # PostgreSQL may run as another user
        self.environment = {"RQ_DELAYS": str(self.delays), "LD_PRELOAD": str(library)}
        self.set_delays("", 0)

    def set_delays(self, which: str, milliseconds: int) -> None:
        with self.delays.open("r+b") as file:  # it is mapped, so it must not be truncated
            file.write(struct.pack("3q", *(1000 * milliseconds * (letter in which) for letter in "CPS")))

    def link_to(self, port: int, kind: str) -> int:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            command = [os.path.join(BIN, "slow_link"), kind, str(port)]
            relay = self.cleanup.enter_context(subprocess.Popen(command, stdin=listener.fileno(), env=self.environment))
            self.cleanup.callback(relay.kill)
            return int(listener.getsockname()[1])


def start_cluster(network: Network, binary: str) -> list[str]:
    """Returns the URL of each node; the first is the leader."""
    security = Security(str(network.folder))
    nodes = [Node(binary, str(network.folder / f"n{i}"), security=security) for i in range(3)]
    for node in nodes:
        node.flags += ("-raft-adv-addr", f"127.0.0.1:{network.link_to(node.raft, 'peer')}")
        node.environment = network.environment
        network.cleanup.callback(node.stop)
        node.start(join=None if node is nodes[0] else nodes[0])
    tpcb.create_tables(nodes[0])
    for node in nodes:
        tpcb.wait_for_rows(node, "pgbench_accounts", 100_000 * tpcb.SCALE)
    host = f"rqlites://{security.user}:{security.password}@127.0.0.1"
    return [f"{host}:{network.link_to(node.http, 'client')}/?ca={security.certificate}" for node in nodes]


def start_postgres(network: Network) -> str:
    postgres = Postgres(str(network.folder / "postgres"), tls=True)
    postgres.environment |= network.environment
    replication_port = network.link_to(postgres.port, "peer")
    network.cleanup.callback(postgres.stop)
    postgres.start(replication_port)
    postgres.run("pgbench", "--initialize", "--quiet", "--scale", str(tpcb.SCALE))
    postgres.settle()
    return postgres.url(network.link_to(postgres.port, "client"))


def measure(network: Network, driver: str, url: str, work: Work, seconds: int) -> tuple[str, list[float]]:
    """Returns the counts, and the rate for each of COMPARED_MS."""

    def run(which: str, milliseconds: int, figure: str) -> float:
        network.set_delays(which, milliseconds)
        warmup = int(work.clients > 1)  # the first connection is opened before the measurement
        arguments = [driver, url, work.clients, tpcb.SCALE, 0, warmup, seconds, *filter(None, [work.name])]
        return float(json.loads(subprocess.check_output([drivers.program(), *map(str, arguments)]))[figure])

    base = run("", 0, "p50_ms")
    counts = {letter: (run(letter, COUNTED_MS, "p50_ms") - base) / COUNTED_MS for letter in "CPS"}
    text = " + ".join(f"{count:.1f} {letter}" for letter, count in counts.items() if count >= 0.1)
    return text, [run("CPS", milliseconds, "rate") for milliseconds in COMPARED_MS]


def main() -> None:
    parser = argparse.ArgumentParser(prog="./dev bench network", description=__doc__)
    parser.add_argument("--seconds", type=int, default=2, help="of each of the 72 measurements (default: 2)")
    parser.add_argument("--rqlited", default=os.path.join(BIN, "rqlited"), help="another build, linked dynamically")
    parser.add_argument("--dir", default="/var/tmp", help="where the data goes (default: /var/tmp)")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=options.dir) as folder, contextlib.ExitStack() as cleanup:
        network = Network(Path(folder), cleanup)
        nodes, postgres = start_cluster(network, options.rqlited), start_postgres(network)
        print("| Work | rqlite++ | PostgreSQL |", *(f"Ratio at {ms} ms |" for ms in COMPARED_MS))
        print("|---" * (3 + len(COMPARED_MS)) + "|")
        for work in WORKS:
            ours, rates = measure(network, "rqlitepp", nodes[work.on_follower], work, options.seconds)
            theirs, baselines = measure(network, "pgx", postgres, work, options.seconds)
            ratios = (f"{rate / baseline:.2f} |" for rate, baseline in zip(rates, baselines, strict=True))
            print(f"| {work.description} | {ours} | {theirs} |", *ratios, flush=True)


if __name__ == "__main__":
    main()

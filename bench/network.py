#!/usr/bin/env python3
"""Compares three nodes with PostgreSQL and two standbys when links and syncs are slow.

One Go program uses both, with TLS and the drivers' defaults. C is a round trip of the client, P one between nodes, and
S a sync. Each count is the growth of the median latency when only that delay is 10 ms. Each ratio is our rate divided
by PostgreSQL's when all three have the given delay. The second table has our rates under overload, at 2 ms.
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
import time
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
    name: str | None  # in go/tpcb/works.go; None: TPC-B
    clients: int = 1
    on_follower: bool = False  # PostgreSQL still uses its primary, because a standby can be stale
    after_transfer: bool = False  # of our leadership, while the client is connected


WORKS = [
    Work("Connect and read", "connect"),
    Work("Read, 16 clients", "read", 16),
    Work("Read on a follower, 16 clients", "read", 16, on_follower=True),
    Work("Three reads and COMMIT", "reads"),
    Work("Autocommit INSERT", "insert"),
    Work("TPC-B", None),
    Work("TPC-B after a transfer", None, after_transfer=True),
]
OVERLOADS = [Work("Read", "read", 200), Work("Autocommit INSERT", "insert", 200), Work("TPC-B", None, 20)]
LOADS = (0.2, 1, 5)  # multiples of those clients, which saturate two cores or the write lock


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

    def link_to(self, port: int, kind: str, from_port: int = 0) -> int:
        with socket.create_server(("127.0.0.1", from_port)) as listener:
            command = [os.path.join(BIN, "slow_link"), kind, str(port)]
            relay = self.cleanup.enter_context(subprocess.Popen(command, stdin=listener.fileno(), env=self.environment))
            self.cleanup.callback(relay.kill)
            return int(listener.getsockname()[1])


class Cluster:
    """Its first node is the leader, until transfer()."""

    def __init__(self, network: Network, binary: str) -> None:
        self.security = Security(str(network.folder))
        self.nodes = nodes = [Node(binary, str(network.folder / f"n{i}"), security=self.security) for i in range(3)]
        for node in nodes:
            node.flags += ("-raft-adv-addr", f"127.0.0.1:{network.link_to(node.raft, 'peer')}")
            node.environment = network.environment
            network.cleanup.callback(node.stop)
            node.start(join=None if node is nodes[0] else nodes[0])
        tpcb.create_tables(nodes[0])
        for node in nodes:
            tpcb.wait_for_rows(node, "pgbench_accounts", 100_000 * tpcb.SCALE)
        self.hosts = [f"127.0.0.1:{network.link_to(node.http, 'client')}" for node in nodes]

    def url(self, work: Work) -> str:
        hosts = self.hosts[1] if work.on_follower else ",".join(self.hosts)
        return f"rqlites://{self.security.user}:{self.security.password}@{hosts}/?ca={self.security.certificate}"

    def transfer(self) -> None:
        time.sleep(2)  # within the warmup; a driver searches for the leader at most that often
        status, body = self.nodes[0].ask("POST", "/leader?wait")
        assert status == 200, body


def start_postgres(network: Network) -> str:
    postgres = Postgres(str(network.folder / "postgres"), tls=True)
    postgres.environment |= network.environment
    replication_port = network.link_to(postgres.port, "peer")
    network.cleanup.callback(postgres.stop)
    postgres.start(replication_port)
    postgres.run("pgbench", "--initialize", "--quiet", "--scale", str(tpcb.SCALE))
    postgres.settle()
    return postgres.url(network.link_to(postgres.port, "client"))


def run(target: Cluster | str, work: Work, seconds: int, warmup: int = 0) -> dict[str, float]:
    """`target` is ours, or the URL of PostgreSQL. Without a warmup, only one connection is opened in advance."""
    address = ["pgx", target] if isinstance(target, str) else ["rqlitepp", target.url(work)]
    arguments = [*address, work.clients, tpcb.SCALE, 0, warmup, seconds, *filter(None, [work.name])]
    with subprocess.Popen([drivers.program("tpcb"), *map(str, arguments)], stdout=subprocess.PIPE) as client:
        if work.after_transfer and isinstance(target, Cluster):
            target.transfer()
        figures: dict[str, float] = json.loads(client.communicate()[0])
    return figures


def measure(network: Network, target: Cluster | str, work: Work, seconds: int) -> tuple[str, list[float]]:
    """Returns the counts, and the rate for each of COMPARED_MS."""

    def delayed(which: str, milliseconds: int) -> dict[str, float]:
        network.set_delays(which, milliseconds)
        transfers = work.after_transfer and isinstance(target, Cluster)
        return run(target, work, seconds, warmup=3 if transfers else int(work.clients > 1))

    base = delayed("", 0)["p50_ms"]
    counts = {letter: (delayed(letter, COUNTED_MS)["p50_ms"] - base) / COUNTED_MS for letter in "CPS"}
    text = " + ".join(f"{count:.1f} {letter}" for letter, count in counts.items() if count >= 0.1)
    return text, [delayed("CPS", milliseconds)["rate"] for milliseconds in COMPARED_MS]


def overload_row(network: Network, cluster: Cluster, work: Work, seconds: int) -> str:
    network.set_delays("CPS", COMPARED_MS[0])
    counts = [round(load * work.clients) for load in LOADS]
    rates = [run(cluster, work._replace(clients=count), 2 * seconds, 1 + count // 200)["rate"] for count in counts]
    cells = ", ".join(f"{rate:.0f} ({count})" for count, rate in zip(counts, rates, strict=True))
    return f"| {work.description} | {cells} | {rates[-1] / max(rates):.2f} |"


def main() -> None:
    parser = argparse.ArgumentParser(prog="./dev bench network", description=__doc__)
    parser.add_argument("--seconds", type=int, default=2, help="of each of about 100 measurements (default: 2)")
    parser.add_argument("--rqlited", default=os.path.join(BIN, "rqlited"), help="another build, linked dynamically")
    parser.add_argument("--dir", default="/var/tmp", help="where the data goes (default: /var/tmp)")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=options.dir) as folder, contextlib.ExitStack() as cleanup:
        network = Network(Path(folder), cleanup)
        cluster, postgres = Cluster(network, options.rqlited), start_postgres(network)
        print("| Work | rqlite++ | PostgreSQL |", *(f"Ratio at {ms} ms |" for ms in COMPARED_MS))
        print("|---" * (3 + len(COMPARED_MS)) + "|")
        for work in WORKS:
            ours, rates = measure(network, cluster, work, options.seconds)
            theirs, baselines = measure(network, postgres, work, options.seconds)
            ratios = (f"{rate / baseline:.2f} |" for rate, baseline in zip(rates, baselines, strict=True))
            print(f"| {work.description} | {ours} | {theirs} |", *ratios, flush=True)
        print("\n| Work | Rate (clients) | Last rate divided by the best |\n|---|---|---|")
        for work in OVERLOADS:
            print(overload_row(network, cluster, work, options.seconds), flush=True)


if __name__ == "__main__":
    main()

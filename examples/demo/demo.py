"""Runs the application of bank.py on three local nodes, kills the leader, and checks the balances."""

import argparse
import contextlib
import itertools
import random
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import bank
import rqlitepp
from local_cluster import Node, leader_of, three_nodes

CLIENTS = 4


class Clients:
    """Threads that transfer random amounts, each on its own connection, and record what was acknowledged."""

    def __init__(self, url: str) -> None:
        self.url = url
        self.transfers: list[tuple[int, int, int]] = []
        self.stop = threading.Event()

    def run(self) -> float:
        """Returns this client's longest pause between two responses, in seconds."""
        try:
            with contextlib.closing(rqlitepp.connect(self.url)) as db:
                times = [time.monotonic()]
                while not self.stop.is_set():
                    payer, payee = random.sample(range(bank.ACCOUNTS), 2)
                    cents = random.randint(1, 5_00)
                    with contextlib.suppress(bank.InsufficientFundsError):
                        bank.transfer(db, payer, payee, cents)
                        self.transfers.append((payer, payee, cents))
                    times.append(time.monotonic())
                return max((later - earlier for earlier, later in itertools.pairwise(times)), default=0)
        finally:
            self.stop.set()  # an error ends the demo

    def watch(self, seconds: float) -> None:
        """Lets them work for that long, and at least until each could make another transfer."""
        enough = len(self.transfers) + 2 * CLIENTS
        deadline = time.monotonic() + seconds
        # Short waits: Python runs signal handlers in this thread, but a signal does not always wake it.
        while not self.stop.wait(0.1) and (time.monotonic() < deadline or len(self.transfers) < enough):
            pass
        print(f"  {len(self.transfers):,} transfers so far")


def fail_over(nodes: list[Node], clients: Clients, seconds: float) -> None:
    follower = nodes[nodes.index(leader_of(nodes)) - 1]
    print(f"Watch the cluster at http://{follower.address}/console/")
    print(f"{CLIENTS} clients move money between {bank.ACCOUNTS} accounts.")
    clients.watch(seconds)
    leader = leader_of(nodes)
    print(f"Killing the leader, {leader.name}, with SIGKILL.")
    leader.kill()
    clients.watch(seconds)
    print(f"{leader_of([node for node in nodes if node is not leader]).name} leads now. Restarting {leader.name}.")
    leader.start()
    leader.get("/d/bank/readyz")
    clients.watch(seconds)


def demonstrate(nodes: list[Node], seconds: float) -> bool:
    url = "rqlite://" + ",".join(node.address for node in nodes) + "/bank?edition=2"
    rqlitepp.create_database(url)
    print(f"Three nodes are running: {url}")
    with contextlib.closing(rqlitepp.connect(url)) as db:
        bank.create_accounts(db)
        clients = Clients(url)
        with ThreadPoolExecutor(CLIENTS) as pool:
            runs = [pool.submit(clients.run) for _ in range(CLIENTS)]
            try:
                fail_over(nodes, clients, seconds)
            finally:
                clients.stop.set()
        pause = max(run.result() for run in runs)  # raises the error of a client
        differences = bank.audit(db, clients.transfers)
    print(f"{len(clients.transfers):,} transfers, no errors. The longest pause of any client was {pause:.2f} s.")
    print("\n".join(differences) or "All balances are correct: no transfer was lost or applied twice.")
    return not differences


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=30, help="how long the clients work (default: 30)")
    parser.add_argument("--rqlited", default="rqlited", help="the server's program")
    arguments = parser.parse_args()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit("Stopped."))  # unwinds, and so removes the nodes
    with three_nodes(arguments.rqlited) as nodes:
        correct = demonstrate(nodes, arguments.seconds / 3)
    print("The nodes and their data are removed.")
    sys.exit(0 if correct else 1)


if __name__ == "__main__":
    main()

"""An application without retry loops must fail no request in a burst, a rolling restart or ten crashes of the leader.

usage: availability_test.py STACK COMMAND...

The cluster comes from `rqlited init`, and has the default time limits. The working directory gets ca.pem, and what
`.app add shop --for STACK` prints, in the file that its first line names. COMMAND starts the application, which has no
other settings for the database. It prints "ready", and then gets one line "TAG ACCOUNT" for each request. It serves
them concurrently, prints "ok TAG ID CREATED_AT" or "failed TAG MESSAGE" for each, and exits at the end of its input.
Other output is passed on.

A request is one transaction on the tables of SCHEMA. It reads the account's balance, with a lock if the mode needs one,
and stores that value plus one. It inserts a deposit with the tag, and reads back the deposit's ID and time.

RQ_BURST, RQ_RESTARTS and RQ_CRASHES set the size of each phase.
"""

import collections
import itertools
import os
import queue
import shutil
import subprocess
import sys
import threading
import time
from pathlib import Path

from recommended import application

# isort: split
from harness import SHORT_TIMEOUTS, wait_for

ACCOUNTS, CLIENTS = 10, 8
BURST, CRASHES = int(os.environ.get("RQ_BURST", "1000")), int(os.environ.get("RQ_CRASHES", "10"))
RESTARTS = int(os.environ.get("RQ_RESTARTS", "3"))
SCHEMA = [
    "CREATE TABLE account(id INTEGER PRIMARY KEY AUTOINCREMENT, balance INTEGER NOT NULL)",
    """CREATE TABLE deposit(
        id INTEGER PRIMARY KEY AUTOINCREMENT, tag TEXT NOT NULL, account_id INTEGER NOT NULL REFERENCES account,
        created_at TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%f')))""",
    "INSERT INTO account(balance) VALUES " + ", ".join(["(0)"] * ACCOUNTS),
]


class Load:
    """Sends requests to the application, and collects their outcomes."""

    def __init__(self, process):
        self.process, self.numbers = process, itertools.count()
        self.acknowledged, self.errors = [], collections.Counter()
        self.responses = queue.SimpleQueue()
        threading.Thread(target=self.read, daemon=True).start()
        assert self.responses.get(timeout=300) == "ready", "the application did not start"

    def read(self):
        for line in self.process.stdout:
            if line.startswith(("ready", "ok ", "failed ")):
                self.responses.put(line.strip())
            else:
                print("    ", line.rstrip())
        self.responses.put("the application has exited")

    def send(self):
        number = next(self.numbers)
        print(f"r{number} {number % ACCOUNTS + 1}", file=self.process.stdin, flush=True)

    def receive(self):
        response = self.responses.get(timeout=300)
        assert response.startswith(("ok ", "failed ")), response
        outcome, tag, rest = response.split(" ", 2)
        if outcome == "ok":
            key, created_at = rest.split(" ", 1)
            self.acknowledged.append([int(key), tag, created_at])
        else:
            self.errors[rest[:300]] += 1

    def burst(self, fault=None):
        for _ in range(BURST):
            self.send()
        for number in range(BURST):
            self.receive()
            if fault and number == BURST // 4:
                fault()

    def during(self, faults):
        """Keeps CLIENTS requests in progress. faults() gets a function that waits until more of them have ended."""

        def proceed():
            goal = self.count() + 3 * CLIENTS
            wait_for(lambda: self.count() >= goal or not clients.is_alive(), "the application", 300)
            assert clients.is_alive(), "the application has stopped responding"

        def run_clients():
            for _ in range(CLIENTS):
                self.send()
            while not finished.is_set():
                self.receive()
                self.send()
            for _ in range(CLIENTS):
                self.receive()

        finished, clients = threading.Event(), threading.Thread(target=run_clients, daemon=True)
        clients.start()
        try:
            proceed()
            faults(proceed)
        finally:
            finished.set()
            clients.join()

    def count(self):
        return len(self.acknowledged) + self.errors.total()


def rejoin(shop, node):
    node.start()
    wait_for(lambda: all(one.ready("?stop") for one in shop.cluster.nodes), "a healthy cluster", 120)


def restart_each_node(shop, proceed):
    for node in itertools.islice(itertools.cycle(shop.cluster.nodes), RESTARTS):
        assert node.stop(seconds=120) == 0
        rejoin(shop, node)
        proceed()


def crash_leaders(shop, proceed):
    for _ in range(CRASHES):
        (leader := shop.leader()).kill()
        proceed()
        rejoin(shop, leader)
        proceed()


def check_data(shop, load):
    """Each acknowledged request is stored once, as the application saw it, and no update was lost."""
    stored = shop.rows("SELECT id, tag, created_at FROM deposit ORDER BY id")
    assert stored == sorted(load.acknowledged), set(map(tuple, stored)) ^ set(map(tuple, load.acknowledged))
    deposits = "(SELECT count(*) FROM deposit WHERE account_id = account.id)"
    assert shop.rows(f"SELECT id FROM account WHERE balance <> {deposits}") == []


def run_phases(shop, load):
    """Returns whether no request has failed."""
    phases = {
        "a burst": load.burst,
        f"{RESTARTS} planned restarts": lambda: load.during(lambda proceed: restart_each_node(shop, proceed)),
        f"{CRASHES} killed leaders": lambda: load.during(lambda proceed: crash_leaders(shop, proceed)),
        # The holders of locks must replay while all other clients reconnect too.
        "a killed leader in a burst": lambda: load.burst(shop.leader().kill),
    }
    for name, phase in phases.items():
        count, earlier, begun = load.count(), load.errors.copy(), time.monotonic()
        phase()
        check_data(shop, load)
        errors, seconds = load.errors - earlier, time.monotonic() - begun
        summary = f"{errors.total()} of {load.count() - count} requests failed in {seconds:.0f} s"
        print("FAIL" if errors else "ok  ", f"{name}: {summary}", flush=True)
        for message, times in errors.most_common():
            print(f"     {times} times: {message}")
    return not load.errors


def main(stack, *command):
    with application(SHORT_TIMEOUTS) as shop:
        settings = shop.printed(stack)
        results = shop.cluster.any().json("POST", "/d/shop/db/execute", SCHEMA)["results"]
        assert not any("error" in result for result in results), results
        Path(settings.split()[1].rstrip(".")).write_text(settings)
        shutil.copy(shop.cluster.nodes[0].ca, "ca.pem")
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        with subprocess.Popen(command, **pipes) as process:
            try:
                return run_phases(shop, Load(process))
            finally:
                process.kill()


if __name__ == "__main__":
    sys.exit(0 if main(*sys.argv[1:]) else 1)

"""Runs a retry function of the manual in several processes that read and write one counter.

Some drivers hold the interpreter lock while they wait, and their runtimes do not survive a fork. The processes are
therefore spawned, and import the client's program, which must guard its call of main().
"""

import multiprocessing
import os
from collections.abc import Callable
from dataclasses import dataclass
from threading import Barrier
from typing import Any

from flows import raises
from manual import python_transact

WORKERS, ROUNDS = 4, 10


@dataclass
class Client:
    heading: str  # of its example in the manual
    address: str
    connect: Callable[[str], Any]
    query: Callable[[Any, str], Any]  # runs a statement in a transaction; returns its first value, if any

    def run(self, *statements: str) -> Any:
        transact = python_transact(self.heading)
        return transact(self.connect(self.address), lambda tx: [self.query(tx, sql) for sql in statements][-1])


def increment_repeatedly(client: Client, all_have_written: Barrier) -> int:
    """Returns the number of attempts."""
    transact, connection, attempts = python_transact(client.heading), client.connect(client.address), 0

    def increment(tx: Any) -> None:
        nonlocal attempts
        attempts += 1
        client.query(tx, f"UPDATE contended SET n = {client.query(tx, 'SELECT n FROM contended') + 1}")
        if attempts == 1:  # impossible with the write lock; all but one of these transactions must conflict
            all_have_written.wait(60)

    for _ in range(ROUNDS):
        transact(connection, increment)
    return attempts


def check_retries(client: Client) -> None:
    if os.environ.get("RQ_RECORDS"):  # concurrent requests cannot be replayed in sequence
        return
    client.run("DROP TABLE IF EXISTS contended", "CREATE TABLE contended(n)", "INSERT INTO contended VALUES(0)")
    context = multiprocessing.get_context("spawn")
    with context.Manager() as manager, context.Pool(WORKERS) as pool:
        attempts = sum(pool.starmap(increment_repeatedly, [(client, manager.Barrier(WORKERS))] * WORKERS, 1))
    raises(Exception, lambda: client.run("UPDATE contended SET n = 0", "DELETE FROM nowhere"), "no such table")
    total = client.run("SELECT n FROM contended")
    assert total == WORKERS * ROUNDS, total
    assert attempts >= total + WORKERS - 1, attempts

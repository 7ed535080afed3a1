"""The load of `./dev soak --driver`: an application that uses the Python driver at a fixed rate, with row locks."""

import contextlib
import random
import sys
import time
from collections.abc import Callable

from application_cluster import ApplicationCluster
from servers import CLIENTS

sys.path.insert(0, f"{CLIENTS}/python")
import rqlitepp

CLIENT_COUNT = 4
ACCOUNTS, EVENTS = 100, 10_000  # the database does not grow beyond these rows


def transfer(db: rqlitepp.Connection) -> None:
    """One in ten is rolled back. The rows are locked in ascending order, so there is no deadlock."""
    first, second = sorted(random.sample(range(ACCOUNTS), 2))
    db.execute("BEGIN READ COMMITTED")
    db.execute("SELECT balance FROM accounts WHERE id = ?", [first]).fetchall()
    db.execute("UPDATE accounts SET balance = balance - 1 WHERE id = ?", [first])
    db.execute("UPDATE accounts SET balance = balance + 1 WHERE id = ? RETURNING balance", [second]).fetchall()
    db.execute("COMMIT" if random.randrange(10) else "ROLLBACK")


def write(db: rqlitepp.Connection) -> None:
    db.execute("INSERT OR REPLACE INTO events VALUES(?, ?) RETURNING id", [random.randrange(EVENTS), "x" * 100])


def read(db: rqlitepp.Connection) -> None:
    """Each text is new, even without its literals, as with an ORM that generates aliases."""
    db.execute(f"SELECT text AS t{random.getrandbits(40)} FROM events WHERE id = {random.randrange(EVENTS)}").fetchall()


def loads(cluster: ApplicationCluster, rate: float, seconds: float) -> list[Callable[[], object]]:
    """Each call of a result is one client's connection for `seconds`. `rate` counts the operations of all clients."""
    cluster.leader.sql(
        "CREATE TABLE accounts(id INTEGER PRIMARY KEY, balance INTEGER)",
        "CREATE TABLE events(id INTEGER PRIMARY KEY, text TEXT)",
        *(["INSERT INTO accounts VALUES(?, 0)", account] for account in range(ACCOUNTS)),
    )
    url = cluster.go_url()

    def client() -> None:
        end = time.monotonic() + seconds
        try:
            with contextlib.closing(rqlitepp.connect(url, autocommit=True)) as db:
                while (begun := time.monotonic()) < end:
                    random.choice((transfer, write, write, read))(db)
                    time.sleep(max(0, begun + random.expovariate(rate / CLIENT_COUNT) - time.monotonic()))
        except rqlitepp.Error as error:
            raise RuntimeError(f"the driver failed: {error}") from error

    return [client] * CLIENT_COUNT

"""A small application on the Python driver: it moves money between accounts, and checks that none is lost.

It has no code for failover. The URL lists all nodes, and the driver continues on another when one fails.
"""

import rqlitepp

ACCOUNTS = 20
OPENING_CENTS = 100_00  # integers, because SQLite has no decimal type


class InsufficientFundsError(Exception):
    pass


def create_accounts(db: rqlitepp.Connection) -> None:
    def create(db: rqlitepp.Connection) -> None:
        db.execute("CREATE TABLE accounts(id INTEGER PRIMARY KEY, cents INTEGER NOT NULL CHECK(cents >= 0)) STRICT")
        db.execute(
            """CREATE TABLE transfers(
                 id INTEGER PRIMARY KEY,
                 payer INTEGER NOT NULL REFERENCES accounts,
                 payee INTEGER NOT NULL REFERENCES accounts,
                 cents INTEGER NOT NULL CHECK(cents > 0)) STRICT"""
        )
        db.executemany("INSERT INTO accounts VALUES(?, ?)", [(number, OPENING_CENTS) for number in range(ACCOUNTS)])

    db.run_transaction(create)


def transfer(db: rqlitepp.Connection, payer: int, payee: int, cents: int) -> None:
    """Commits exactly once, or raises. Only after rqlitepp.OutcomeUnknown may a failed transfer have committed."""

    def move(db: rqlitepp.Connection) -> None:  # may run again after a failover, so it changes only the database
        paid = db.execute("UPDATE accounts SET cents = cents - ? WHERE id = ? AND cents >= ?", (cents, payer, cents))
        if paid.rowcount == 0:
            raise InsufficientFundsError  # any exception rolls the transaction back
        db.execute("UPDATE accounts SET cents = cents + ? WHERE id = ?", (cents, payee))
        db.execute("INSERT INTO transfers(payer, payee, cents) VALUES(?, ?, ?)", (payer, payee, cents))

    db.run_transaction(move)


def audit(db: rqlitepp.Connection, acknowledged: list[tuple[int, int, int]]) -> list[str]:
    """Compares the database with the transfers that succeeded, as (payer, payee, cents). Returns the differences."""
    expected = dict.fromkeys(range(ACCOUNTS), OPENING_CENTS)
    for payer, payee, cents in acknowledged:
        expected[payer] -= cents
        expected[payee] += cents
    balances = {row[0]: row[1] for row in db.execute("SELECT id, cents FROM accounts")}
    differences = [
        f"account {number} has {balances.get(number)} cents instead of {cents}"
        for number, cents in expected.items()
        if balances.get(number) != cents
    ]
    if sorted(db.execute("SELECT payer, payee, cents FROM transfers")) != sorted(acknowledged):
        differences.append("the stored transfers differ from the acknowledged ones")
    return differences

"""The Django backend: "ENGINE": "rqlitepp.django". It is Django's SQLite backend on this driver."""

import time
from collections.abc import Callable

from django.db import DEFAULT_DB_ALIAS, Error, connections, transaction

import rqlitepp

from .._protocol.cluster import Patience
from .._protocol.http import T


def run_transaction(function: Callable[[], T], using: str = DEFAULT_DB_ALIAS) -> T:
    """Calls `function` in a transaction that has the write lock, and commits it. After a retryable error it does so
    again, until failover_timeout has passed. It must not be called inside atomic(), except that of a TestCase."""
    connection = connections[using]
    patience = Patience(connection.failover_timeout())
    while True:
        committed: list[bool] = []
        try:
            with connection.immediate_transactions(), transaction.atomic(using, durable=True):
                transaction.on_commit(lambda committed=committed: committed.append(True), using)
                return function()
        except Error as error:
            cause = error.__cause__
            # An error of another on_commit() callback must not repeat the transaction.
            retryable = isinstance(cause, rqlitepp.Error) and cause.retryable and not committed
            if not retryable or (pause := patience.next_pause()) is None:
                raise
            time.sleep(pause)

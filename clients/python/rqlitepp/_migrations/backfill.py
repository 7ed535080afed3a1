"""Updates or deletes the rows of a large table in short batches, so that other writes can run in between."""

import contextlib
import time
import warnings
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from .._connection import Connection
from .._errors import Error, OutcomeUnknown, ProgrammingError
from .._protocol.cluster import Patience
from .._protocol.statement import _tokens, _unquoted, examine, folded
from .backfill_rules import ROWID, SCHEMA_QUERY, Schema, has_bare_or, plan
from .definition import quoted
from .migration import execute, migration_timeout, query

_BATCH_SECONDS = 0.05
# The maximum limits the first batch that has work after a range in which no row matched.
_ROWS_FIRST, _ROWS_MAX = 100, 20_000
_LOWEST, _HIGHEST = -(2**63), 2**63 - 1


class BackfillProgress(NamedTuple):
    first: int  # this key and those up to `last` remain
    last: int
    changed: int  # rows, since the call began


def backfill(
    connection: Connection,
    table: str,
    sql: str,
    parameters: Mapping[str, Any] | None = None,
    *,
    first: int | None = None,
    last: int | None = None,
    progress: Callable[[BackfillProgress], object] | None = None,
    unchecked: bool = False,
) -> int:
    """Runs `sql`, which contains `KEY BETWEEN :first AND :last`, for consecutive ranges of that key of `table`, and
    returns the number of changed rows. The key is the rowid or a column of integers. `first` and `last` default to its
    present bounds.

    Each batch commits on its own, exactly once, and then `progress` is called. An exception has a note that says how
    to resume. If batches might change other rows than the whole statement, it runs as one batch after a
    RuntimeWarning, with the time limit of a migration, unless `unchecked` is set."""
    parameters = parameters or {}
    _check(connection, table, sql, parameters)
    key, obstacle = _plan(connection, table, sql)
    table = quoted(table)
    if whole := bool(obstacle) and not unchecked:
        message = f"backfill() runs this statement as one batch, because {obstacle}; unchecked=True splits it anyway"
        warnings.warn(message, RuntimeWarning, stacklevel=2)
    bounds = f"SELECT (SELECT min({key}) FROM {table}), (SELECT max({key}) FROM {table})"
    lowest, highest = (_LOWEST, _HIGHEST) if whole else query(connection, bounds)[0]
    if lowest is None:
        return 0
    at = BackfillProgress(lowest if first is None else first, highest if last is None else last, 0)
    find_end = f"SELECT CAST({key} AS INTEGER) FROM {table} WHERE {key} BETWEEN ? AND ? ORDER BY {key} LIMIT 1 OFFSET ?"
    size, end = _ROWS_FIRST, at.first - 1
    try:
        while at.first <= at.last:
            boundary = [] if whole else query(connection, find_end, at.first, at.last, size - 1)
            [(end,)] = boundary or [(at.last,)]
            with migration_timeout(connection) if whole else contextlib.nullcontext():
                changed, seconds = _write(connection, sql, {**parameters, "first": at.first, "last": end})
                at = BackfillProgress(end + 1, at.last, at.changed + changed)
            if progress:
                progress(at)
            if seconds > _BATCH_SECONDS and at.first <= at.last:
                # Smaller batches would not shorten the wait for the network, the disk or other writers.
                seconds -= _write(connection, f"DELETE FROM {table} WHERE 0", {})[1]
            factor = max(_BATCH_SECONDS / max(seconds, _BATCH_SECONDS / 2), 0.5)
            size = min(max(round(size * factor), 1), _ROWS_MAX)
    except BaseException as error:
        if end >= at.first and (isinstance(error, OutcomeUnknown) or not isinstance(error, Error)):
            keys = "rowids" if key == "rowid" else "keys"
            error.add_note(f"Check the {keys} {at.first} to {end}: if that batch has committed, use first={end + 1}.")
        if whole and "-write-timeout" in str(error):  # its code is also that of a canceled write
            error.add_note("To allow the one batch more time, first execute PRAGMA migration_timeout=86400000.")
        error.add_note(f"To resume the backfill, pass first={at.first}, last={at.last}.")
        raise
    return at.changed


def _check(connection: Connection, table: str, sql: str, parameters: Mapping[str, Any]) -> None:
    if not isinstance(connection, Connection):
        raise TypeError("backfill() takes a connection of rqlitepp.connect(), not that of asyncio or of a framework")
    if connection.in_transaction:
        raise ProgrammingError("backfill() commits each batch, so it cannot run inside a transaction")
    statement = examine(sql)
    if not statement.changes_rows or not {":first", ":last"} <= set(statement.names):
        raise ProgrammingError("backfill() needs a statement that changes rows WHERE rowid BETWEEN :first AND :last")
    if parameters.keys() & {"first", "last"}:
        raise ProgrammingError("backfill() supplies :first and :last; give your parameters other names")
    if folded(table) not in map(_unquoted, _tokens(sql)):
        raise ProgrammingError(f"the statement of backfill() does not use the table {table}")
    if has_bare_or(sql):
        raise ProgrammingError("put the conditions with OR in parentheses, or every batch would change their rows")


def _plan(connection: Connection, table: str, sql: str) -> tuple[str, str]:
    """The key of the range as SQL, and why the statement cannot be split, if it cannot."""
    schema = Schema(table, query(connection, SCHEMA_QUERY, table))
    if schema.texts("column", ROWID) not in ([], ["rowid"]):
        raise ProgrammingError(f"backfill() cannot use the rowids of {table}, because a column has the name rowid")
    key, obstacle = plan(sql, schema, lambda name: Schema(name, query(connection, SCHEMA_QUERY, name)))
    key = "rowid" if key == ROWID else quoted(key)
    # This also fails if the table is missing, or has no rowids.
    condition = "0" if key == "rowid" else f"typeof({key}) NOT IN ('integer', 'null')"
    if query(connection, f"SELECT {key} FROM {quoted(table)} WHERE {condition} LIMIT 1"):
        raise ProgrammingError(
            f"backfill() cannot use ranges of {key}, because it has values that are not integers; "
            "write rowid BETWEEN :first AND :last"
        )
    return key, obstacle


def _write(connection: Connection, sql: str, parameters: Mapping[str, Any]) -> tuple[int, float]:
    """The number of changed rows, and the duration in seconds."""
    deadline = Patience(connection._session.settings.failover_timeout)
    while True:
        begun = time.monotonic()
        try:
            reply = execute(connection, sql, parameters)
            return reply.rows_affected() if reply else 0, time.monotonic() - begun
        except Error as error:
            if not error.retryable or (pause := deadline.next_pause()) is None:
                raise
            time.sleep(pause)

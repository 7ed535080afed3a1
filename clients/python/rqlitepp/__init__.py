"""A DB-API 2.0 driver for rqlite++ that behaves like `sqlite3` and survives the failure of a node.

`rqlitepp.aio` has the same interface for asyncio. `rqlitepp.sqlalchemy` and `rqlitepp.django` build on this module.
"""

import datetime

from ._backfill import BackfillProgress, backfill
from ._blocking import connect, create_database, drop_database
from ._connection import LEGACY_TRANSACTION_CONTROL, Connection, Cursor
from ._errors import (
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    OutcomeUnknown,
    ProgrammingError,
    TransactionAborted,
    Warning,
)

apilevel = "2.0"
threadsafety = 2
paramstyle = "qmark"
sqlite_version_info = (3, 54, 1)  # of the oldest server that this driver supports
sqlite_version = ".".join(map(str, sqlite_version_info))

Binary = memoryview
Date = datetime.date
Time = datetime.time
Timestamp = datetime.datetime

__all__ = [
    "LEGACY_TRANSACTION_CONTROL",
    "BackfillProgress",
    "Binary",
    "Connection",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Date",
    "Error",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "NotSupportedError",
    "OperationalError",
    "OutcomeUnknown",
    "ProgrammingError",
    "Time",
    "Timestamp",
    "TransactionAborted",
    "Warning",
    "apilevel",
    "backfill",
    "connect",
    "create_database",
    "drop_database",
    "paramstyle",
    "sqlite_version",
    "sqlite_version_info",
    "threadsafety",
]

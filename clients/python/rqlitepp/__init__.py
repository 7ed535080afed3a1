"""A DB-API 2.0 driver for rqlite++ that behaves like `sqlite3` and survives the failure of a node.

`rqlitepp.aio` has the same interface for asyncio. `rqlitepp.sqlalchemy` and `rqlitepp.django` build on this module.

>>> import rqlitepp
>>> db = rqlitepp.connect("rqlite://localhost:4001?transaction_mode=read_committed")
>>> cursor = db.execute("CREATE TABLE IF NOT EXISTS orders(id INTEGER PRIMARY KEY, item TEXT)")
>>> with db:  # commits, or rolls back after an exception
...     db.execute("INSERT INTO orders(item) VALUES(?) RETURNING item", ["teapot"]).fetchall()
[('teapot',)]
>>> db.run_transaction(lambda db: db.execute("DELETE FROM orders WHERE item = 'teapot'").rowcount)
1
>>> db.close()
"""

import datetime
import sys
from sqlite3 import (
    PARSE_COLNAMES,
    PARSE_DECLTYPES,
    DateFromTicks,
    PrepareProtocol,
    Row,
    TimeFromTicks,
    TimestampFromTicks,
    complete_statement,
    register_adapter,
    register_converter,
)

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
from ._migrations.backfill import BackfillProgress, backfill
from ._type_objects import BINARY, DATETIME, NUMBER, ROWID, STRING

__version__ = "7.0.0"  # the major version is the number of the release

apilevel = "2.0"
threadsafety = 2
paramstyle = "qmark"
sqlite_version_info = (3, 54, 1)  # of the oldest server that this driver supports
sqlite_version = ".".join(map(str, sqlite_version_info))

Binary = memoryview
Date = datetime.date
Time = datetime.time
Timestamp = datetime.datetime

# The paths that these modules had until Release 6. Pickles have them, and so do the tests of those releases.
_MOVED = {f"_{name}": f"_protocol.{name}" for name in ("cluster", "http", "probes", "session", "spool", "statement")}
_MOVED |= {f"_{name}": f"_migrations.{name}" for name in ("backfill", "definition", "migration")}
for _old, _new in (_MOVED | {"_url": "_protocol.urls"}).items():
    globals()[_old] = sys.modules[f"{__name__}.{_old}"] = sys.modules[f"{__name__}.{_new}"]

__all__ = [
    "BINARY",
    "DATETIME",
    "LEGACY_TRANSACTION_CONTROL",
    "NUMBER",
    "PARSE_COLNAMES",
    "PARSE_DECLTYPES",
    "ROWID",
    "STRING",
    "BackfillProgress",
    "Binary",
    "Connection",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Date",
    "DateFromTicks",
    "Error",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "NotSupportedError",
    "OperationalError",
    "OutcomeUnknown",
    "PrepareProtocol",
    "ProgrammingError",
    "Row",
    "Time",
    "TimeFromTicks",
    "Timestamp",
    "TimestampFromTicks",
    "TransactionAborted",
    "Warning",
    "apilevel",
    "backfill",
    "complete_statement",
    "connect",
    "create_database",
    "drop_database",
    "paramstyle",
    "register_adapter",
    "register_converter",
    "sqlite_version",
    "sqlite_version_info",
    "threadsafety",
]

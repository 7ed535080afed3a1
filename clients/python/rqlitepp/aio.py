"""The driver for asyncio. A task that is canceled during a statement rolls its transaction back.

>>> import asyncio, rqlitepp.aio
>>> async def main():
...     db = await rqlitepp.aio.connect("rqlite://localhost:4001")
...     try:
...         return [row async for row in await db.execute("SELECT upper(?)", ["teapot"])]
...     finally:
...         await db.close()
>>> asyncio.run(main())
[('TEAPOT',)]
"""

import asyncio
import contextlib
import warnings
from collections.abc import Awaitable, Callable, Iterable
from types import TracebackType
from typing import Any, Self

from ._connection import LEGACY_TRANSACTION_CONTROL, BaseConnection, BaseCursor
from ._errors import Error, OutcomeUnknown
from ._protocol import urls
from ._protocol.cluster import Patience
from ._protocol.http import Steps, T
from ._protocol.session import Session
from ._protocol.statement import Parameters
from ._rows import Converters
from ._streams import StreamTransport


async def connect(
    url: str,
    *,
    isolation_level: str | None = "",
    autocommit: int = LEGACY_TRANSACTION_CONTROL,
    converters: Converters | None = None,
    detect_types: int = 0,
    **options: object,
) -> "Connection":
    """Takes the arguments of rqlitepp.connect()."""
    session = Session(urls.parse(url, options))
    connection = Connection(session, isolation_level, autocommit, converters or {}, detect_types)
    connection._transport = StreamTransport(session.settings)
    try:
        await connection._run(connection._connect())
    except BaseException:
        connection._transport.close()
        raise
    return connection


class Cursor(BaseCursor):
    """Runs statements, and iterates over the rows of the last one."""

    def __init__(self, connection: "Connection") -> None:
        super().__init__(connection)
        self.connection = connection

    async def execute(self, sql: str, parameters: Parameters = (), /) -> Self:
        """Runs one statement, with a sequence for `?` or a mapping for `:name`, and receives its whole result."""
        await self.connection._run(self._execute(sql, parameters))
        return self

    async def executemany(self, sql: str, parameters: Iterable[Parameters], /) -> Self:
        """Runs a write for each set of parameters. In autocommit mode, each of them commits separately."""
        await self.connection._run(self._execute_many(sql, parameters))
        return self

    async def executescript(self, script: str, /) -> Self:
        """Runs statements until one fails. With the default `autocommit`, it first commits an open transaction."""
        await self.connection._run(self._execute_script(script))
        return self

    async def fetchone(self) -> Any:
        """Returns the next row, or None after the last."""
        return next(iter(self._fetch(1)), None)

    async def fetchmany(self, size: int | None = None) -> list[Any]:
        """Returns up to `size` rows, by default `arraysize`."""
        return self._fetch(self.arraysize if size is None else size)

    async def fetchall(self) -> list[Any]:
        """Returns the remaining rows."""
        return self._fetch(None)

    async def close(self) -> None:
        """Discards the remaining rows. The transaction stays open."""
        self._rows, self._closed = iter(()), True

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Any:
        self._check_open()
        for row in self._rows:
            return self._presented(row)
        raise StopAsyncIteration


class Connection(BaseConnection):
    """The result of connect(). Tasks may share it, but then also share its transaction."""

    _transport: StreamTransport

    def cursor(self) -> Cursor:
        """Returns a new cursor, which shares this connection's transaction."""
        return Cursor(self)

    async def execute(self, sql: str, parameters: Parameters = (), /) -> Cursor:
        """Calls Cursor.execute() on a new cursor, and returns that cursor."""
        return await self.cursor().execute(sql, parameters)

    async def executemany(self, sql: str, parameters: Iterable[Parameters], /) -> Cursor:
        """Calls Cursor.executemany() on a new cursor, and returns that cursor."""
        return await self.cursor().executemany(sql, parameters)

    async def executescript(self, script: str, /) -> Cursor:
        """Calls Cursor.executescript() on a new cursor, and returns that cursor."""
        return await self.cursor().executescript(script)

    async def commit(self) -> None:
        """Commits any open transaction. After OutcomeUnknown, it may or may not have committed."""
        await self._run(self._end("COMMIT"))

    async def rollback(self) -> None:
        """Rolls back any open transaction, including one that was aborted."""
        await self._run(self._end("ROLLBACK"))

    async def total_changes(self) -> int:
        """A method, because it runs a query."""
        return await self._run(self._total_changes())

    async def ping(self) -> None:
        """As rqlitepp.Connection.ping()."""
        await self._run(self._ping())

    async def run_transaction(self, function: Callable[[Self], Awaitable[T]]) -> T:
        """As rqlitepp.Connection.run_transaction()."""
        patience = Patience(self._session.settings.failover_timeout)
        while True:
            try:
                await self._run(self._begin_own())
                async with self:
                    return await function(self)
            except Error as error:
                if not error.retryable or (pause := patience.next_pause()) is None:
                    raise
                await asyncio.sleep(pause)

    async def close(self) -> None:
        """Rolls back an open transaction."""
        with contextlib.closing(self._transport):
            if not self._closed:
                with contextlib.suppress(OutcomeUnknown):  # of a canceled commit()
                    await self.rollback()
            self._closed = True

    async def __aenter__(self) -> Self:
        self._check_open()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: object, _: TracebackType | None) -> None:
        """Commits, or rolls back after an exception. As in `sqlite3`, the connection stays open."""
        await self._run(self._exit(failed=kind is not None))

    def _commit_for_autocommit(self) -> None:
        warnings.warn("the open transaction continues until you await commit() or rollback()", stacklevel=3)

    async def _run(self, steps: Steps[T]) -> T:
        return await self._transport.run(steps, self._session.abandon)

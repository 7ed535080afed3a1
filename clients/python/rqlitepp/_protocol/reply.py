"""A response of /db/session."""

import base64
import itertools
import json
import threading
from collections.abc import Iterator, Sequence
from typing import Any

from .http import Lost, Response
from .spool import SPOOLED, Spool

Row = tuple[Any, ...]
_raw_decode = json.JSONDecoder().raw_decode


class Reply:
    """The response to one request, whose elements are executions of the same statement."""

    preceding = 0  # elements before those, such as a BEGIN
    is_concurrent = False  # its transaction is
    _insert_id_was_read = False

    def __init__(self, response: Response, request_number: int) -> None:
        self._body, self._spool = response.body, response.spool
        try:
            self._json = fields = _parsed(response.body)
            results: list[dict[str, Any]] = fields["results"]
            self._results, self._facts = results, fields["statements"]
            self.token: str = fields["session"]
            self.state: str = fields["transaction"]
        except (ValueError, KeyError, TypeError) as error:
            raise Lost("the response is not from rqlite++") from error
        if fields.get("request_number", request_number) != request_number:  # Release 4 does not echo it
            raise Lost("the response belongs to another request")
        self.term: int = fields.get("term", 0)
        self.feature_version: int = fields.get("feature_version", 0)
        self.edition: int = fields.get("edition", 1)  # if the request has required one; Release 6 omits it
        self.cause: str | None = fields.get("cause")
        self._values = results[-1].pop("values", ()) if results else ()
        last: dict[str, Any] = results[-1] | self._facts[-1] if results else {}
        self._last = last
        self.code: str | None = last.get("code")
        self.columns: list[str] = last.get("columns") or []
        self.types: list[str] = last.get("types") or []

    @property
    def size(self) -> int:
        return len(self._body) if self._spool is None else self._spool.size

    @property
    def count(self) -> int:
        return len(self._results)

    @property
    def message(self) -> str:
        return str(self._last.get("error", ""))

    @property
    def token_after(self) -> str:
        """Only while READ COMMITTED is pending."""
        return str(self._json.get("session_after", ""))

    @property
    def replay_context(self) -> str:
        return str(self._json.get("replay_context", ""))

    @property
    def generation(self) -> int:
        return int(self._json.get("generation", 0))

    @property
    def was_logged(self) -> bool:
        return "raft_index" in self._json

    @property
    def had_no_effect(self) -> bool:
        return self._last.get("effect") == "none"

    @property
    def violates_constraint(self) -> bool:
        return (self.code or "").startswith("SQLITE_CONSTRAINT")

    def rows(self) -> Iterator[Row]:
        if self._spool is not None and self._values == SPOOLED:
            return _SpooledRows(self._spool, len(self.columns))
        # A transaction keeps its replies, and parsed rows are ten times as large as their text.
        values, self._values = self._values, None
        if values is None:
            values = _parsed(self._body)["results"][-1].get("values", ()) if self._results else ()
        return _decoded(values, len(self.columns), self._body)

    def rows_affected(self) -> int:
        count: int = 0
        for part in self._results[self.preceding :] + self._facts:
            count += part.get("rows_affected", 0)
        return count

    @property
    def lacks_insert_id(self) -> bool:
        return self._insert_id() is None and self.is_concurrent

    def read_insert_id(self) -> int:
        assert not self.lacks_insert_id
        self._insert_id_was_read = True
        return self._insert_id() or 0  # the server omits a rowid of 0

    def adopt(self, replayed: "Reply", counts_rows: bool) -> bool:
        """Whether the application could not tell the two apart. It then gets the new insert ID."""
        replayed.preceding = self.preceding
        if self._seen(counts_rows) != replayed._seen(counts_rows):
            return False
        pairs = itertools.zip_longest(self.rows(), replayed.rows())
        if any(repr(ours) != repr(theirs) for ours, theirs in pairs):  # which tells 1 from 1.0
            return False
        if self._insert_id_was_read:
            return self._insert_id() == replayed._insert_id()
        self._last = replayed._last
        return True

    def _insert_id(self) -> int | None:
        return self._last.get("last_insert_id")

    def _seen(self, counts_rows: bool) -> tuple[object, ...]:
        count = self.rows_affected() if counts_rows else None
        return self.state, self.count, self.code, self.message, self.columns, count


class _SpooledRows(Iterator[Row]):
    """Not a generator, which after an exception would appear to have no more rows."""

    def __init__(self, spool: Spool, width: int) -> None:
        self._width = width
        self._spool: Spool | tuple[bytes, ...] = spool
        self._rows: Iterator[Row] = iter(())
        self._next_batch = 0
        self._lock = threading.RLock()  # for threads that share a cursor

    def __next__(self) -> Row:
        for row in self._rows:
            return row
        with self._lock:
            while (first := next(self._rows, None)) is None:
                if self._next_batch >= len(self._spool):
                    self._spool = ()  # frees the file
                    raise StopIteration
                text = self._spool[self._next_batch]
                self._rows, self._next_batch = _decoded(_parsed(text), self._width, text), self._next_batch + 1
            return first


def _parsed(body: bytes) -> Any:
    """Like json.loads(), but it may join the rows of a result into one, which spares a list for each.

    Rows are the only arrays in an array. A line break is invalid in a string, so no string is changed unnoticed.
    """
    text = body.decode("utf-8", "surrogatepass").strip()
    try:
        value, end = _raw_decode(text.replace("],[", ",\n\n"))
    except ValueError:
        value, end = _raw_decode(text)
    if end != len(text):
        raise ValueError("extra data")
    return value


def _decoded(values: Sequence[list[Any]], width: int, text: bytes) -> Iterator[Row]:
    """Each list in `values` has the cells of one or more rows."""
    cells = values[0] if len(values) == 1 else list(itertools.chain.from_iterable(values))
    if b'{"blob":' in text:
        cells = [base64.b64decode(one["blob"]) if type(one) is dict else one for one in cells]
    return iter(list(zip(*[iter(cells)] * width, strict=True)))

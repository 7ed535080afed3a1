"""A response of /db/session. Pure."""

import base64
import json
from typing import Any

from ._errors import NotSupportedError
from ._http import Lost


class Reply:
    """The response to one request, whose elements are executions of the same statement."""

    def __init__(self, body: bytes, request_number: int) -> None:
        self.size = len(body)
        try:
            self._json = json.loads(body)
            self._results: list[dict[str, Any]] = self._json["results"]
            self._facts: list[dict[str, Any]] = self._json["statements"]
            self.token: str = self._json["session"]
            self.state: str = self._json["transaction"]
        except (ValueError, KeyError, TypeError) as error:
            raise Lost("the response is not from rqlite++") from error
        if self._json.get("request_number", request_number) != request_number:  # Release 4 does not echo it
            raise Lost("the response belongs to another request")
        self.term: int = self._json.get("term", 0)
        self.generation: int = self._json.get("generation", 0)
        self.preceding = 0  # elements before those, such as a BEGIN
        self.is_concurrent = False  # its transaction is
        self.count = len(self._results)
        self.cause: str | None = self._json.get("cause")
        self.was_logged = "raft_index" in self._json
        self._last = self._results[-1] | self._facts[-1] if self._results else {}
        self.code: str | None = self._last.get("code")
        self.message: str = self._last.get("error", "")
        self.columns: list[str] = self._last.get("columns") or []
        self.types: list[str] = self._last.get("types") or []
        self._has_blobs = b'{"blob":' in body
        self._insert_id_was_read = False

    @property
    def had_no_effect(self) -> bool:
        return self._last.get("effect") == "none"

    @property
    def violates_constraint(self) -> bool:
        return (self.code or "").startswith("SQLITE_CONSTRAINT")

    def rows(self) -> list[tuple[Any, ...]]:
        rows = self._last.get("values") or ()
        if not self._has_blobs:
            return list(map(tuple, rows))
        return [tuple(base64.b64decode(one["blob"]) if type(one) is dict else one for one in row) for row in rows]

    def rows_affected(self) -> int:
        return sum(part.get("rows_affected", 0) for part in self._results[self.preceding :] + self._facts)

    def read_insert_id(self) -> int:
        if self._insert_id() is None and self.is_concurrent:
            raise NotSupportedError("a concurrent transaction assigns rowids at COMMIT; use INSERT ... RETURNING")
        self._insert_id_was_read = True
        return self._insert_id() or 0  # the server omits a rowid of 0

    def adopt(self, replayed: "Reply", counts_rows: bool) -> bool:
        """Whether the application could not tell the two apart. It then gets the new insert ID."""
        replayed.preceding = self.preceding
        if self._seen(counts_rows) != replayed._seen(counts_rows):
            return False
        if self._insert_id_was_read:
            return self._insert_id() == replayed._insert_id()
        self._last = replayed._last
        return True

    def _insert_id(self) -> int | None:
        return self._last.get("last_insert_id")

    def _seen(self, counts_rows: bool) -> tuple[object, ...]:
        values = repr(self._last.get("values"))  # which tells 1 from 1.0
        count = self.rows_affected() if counts_rows else None
        return self.state, self.count, self.code, self.message, self.columns, values, count

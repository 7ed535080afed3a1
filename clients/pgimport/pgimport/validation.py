"""Tests a check on the imported rows. Python's `re` stands in for the server's RE2. Main thread only."""

import contextlib
import functools
import re
import signal
import sqlite3
import sys
from collections.abc import Iterator

from .characters import LETTERS, spelled
from .syntax import quoted

SEARCH_CPU_SECONDS = 0.5


@functools.cache
def letters() -> str:
    codes = (ord(letter) for letter in filter(str.isalpha, map(chr, range(sys.maxunicode))))
    return spelled([(code, code) for code in codes])


@functools.cache
def compiled(re2: str) -> re.Pattern[str]:
    """Only for the output of `patterns`."""

    def convert(match: re.Match[str]) -> str:
        if match[0] == LETTERS:
            return token.sub(convert, letters())
        return f"\\U{match[1]:0>8}" if match[1] else {"$": r"\Z", "(": "(?:"}.get(match[0], match[0])

    token = re.compile(r"\\x\{(\w+)\}|\\pL|\\.|\$|\((?!\?)")
    return re.compile(token.sub(convert, re2))


class Matcher:
    """Unlike PostgreSQL and RE2, `re` can take exponential time, so a timer interrupts a search that does not end."""

    def __init__(self) -> None:
        self.has_timed_out = False
        self._searching_ticks: int | None = None

    def search(self, re2: str, text: str) -> bool:
        pattern = compiled(re2)
        self._searching_ticks = 0
        match = pattern.search(text)
        self._searching_ticks = None
        return match is not None

    def _tick(self, *_: object) -> None:
        if self._searching_ticks:
            self.has_timed_out, self._searching_ticks = True, None
            raise TimeoutError
        if self._searching_ticks == 0:
            self._searching_ticks = 1

    @contextlib.contextmanager
    def timer(self) -> Iterator[None]:
        previous = signal.signal(signal.SIGVTALRM, self._tick)
        signal.setitimer(signal.ITIMER_VIRTUAL, SEARCH_CPU_SECONDS, SEARCH_CPU_SECONDS)
        try:
            yield
        finally:
            signal.setitimer(signal.ITIMER_VIRTUAL, 0)
            signal.signal(signal.SIGVTALRM, previous)


def objection(db: sqlite3.Connection, table: str, condition: str) -> str:
    """Why the table cannot have the check; empty if it can."""
    matcher = Matcher()
    db.create_function("regexp", 2, matcher.search, deterministic=True)
    # The parentheses make the query as deep for SQLite's parser as a CREATE TABLE with the check.
    query = f"SELECT 1 FROM {quoted(table)} WHERE NOT ((((({condition})))))"
    try:
        with matcher.timer():
            return "imported rows violate it" if db.execute(query + " LIMIT 1").fetchone() else ""
    except sqlite3.OperationalError as error:
        if matcher.has_timed_out:
            return "testing it on the imported rows took too long"
        if not re.search("parser stack|too large|JSON|json|overflow", str(error)):
            raise
        return f"SQLite cannot evaluate it ({error})"

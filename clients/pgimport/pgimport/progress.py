"""Prints the current step at regular intervals, so that a short import prints nothing.

A thread prints, because the main one can spend minutes in one call of SQLite, or wait for pg_dump.
"""

import contextlib
import sys
import threading
import time
from collections.abc import Callable, Iterator

INTERVAL_SECONDS = 5.0


@contextlib.contextmanager
def showing(step: Callable[[], str]) -> Iterator[None]:
    finished, start = threading.Event(), time.monotonic()

    def show() -> None:
        while not finished.wait(INTERVAL_SECONDS):
            print(f"{time.monotonic() - start:.0f} s: {step()}", file=sys.stderr)

    thread = threading.Thread(target=show, daemon=True)
    thread.start()
    try:
        yield
    finally:
        finished.set()
        thread.join()

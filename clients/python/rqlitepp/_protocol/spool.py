"""Moves the rows of a large response to a temporary file while it arrives. A crash leaves no file behind.

It relies on the server's compact JSON, in which a row is an array without nested arrays. Other text stays in memory.
"""

import contextlib
import os
import tempfile
import threading
from typing import IO

SPOOLED = "spooled"  # replaces the value of "values"
_ROWS_BEGIN = b',"values":[['  # cannot be part of a string, where the quotes would be escaped
_SCAN_BYTES = 1 << 16


class Spool:
    """Keeps the rows of the last result that has any, as a sequence of JSON arrays. One thread calls write() and then
    finish(). Afterward, any thread or child process may read."""

    _file: IO[bytes] | None = None

    def __init__(self) -> None:
        self.size = 0
        self._envelope = bytearray()
        self._pending = bytearray()  # begins with a row if `_in_rows`
        self._in_rows = False
        self._next_scan = _SCAN_BYTES
        self._batches: list[tuple[int, int] | bytes] = []  # the offset and size in the file, or the text
        self._seek_lock = threading.Lock()

    def write(self, data: bytes) -> None:
        self.size += len(data)
        self._pending += data
        if len(self._pending) >= self._next_scan:
            self._scan()

    def finish(self) -> bytes:
        """The response without its rows."""
        self._scan()
        return bytes(self._envelope + self._pending)

    def __len__(self) -> int:
        return len(self._batches)

    def __getitem__(self, number: int) -> bytes:
        batch = self._batches[number]
        if isinstance(batch, bytes):
            return batch
        assert self._file
        offset, size = batch
        if hasattr(os, "pread"):  # a forked child shares the file's position
            return os.pread(self._file.fileno(), size, offset)
        with self._seek_lock:
            self._file.seek(offset)
            return self._file.read(size)

    def __del__(self) -> None:
        if self._file:
            with contextlib.suppress(OSError):
                self._file.close()

    def _scan(self) -> None:
        while self._take_rows() if self._in_rows else self._take_envelope():
            self._in_rows = not self._in_rows
        self._next_scan = max(_SCAN_BYTES, 2 * len(self._pending))  # so a huge row takes linear time

    def _take_envelope(self) -> bool:
        """Whether rows follow."""
        if (at := self._pending.find(_ROWS_BEGIN)) < 0:
            return False
        self._envelope += self._pending[:at] + f',"values":"{SPOOLED}"'.encode()
        del self._pending[: at + len(_ROWS_BEGIN) - 1]
        self._batches.clear()
        return True

    def _take_rows(self) -> bool:
        """Whether they were the last of their result."""
        text = self._pending.replace(b"\\\\", b"__").replace(b'\\"', b"__")
        end = _find_outside_strings(text, b"]]", 0)
        cut = end if end >= 0 else _find_outside_strings(text, b"],[", len(text) // 2)
        if cut >= 0:
            self._batches.append(self._store(b"[%b]" % self._pending[: cut + 1]))  # type: ignore[str-format]
            del self._pending[: cut + 2]
        return end >= 0

    def _store(self, batch: bytes) -> tuple[int, int] | bytes:
        """A full or read-only disk must not fail a statement that has already run."""
        try:
            self._file = self._file or tempfile.TemporaryFile(buffering=0)  # noqa: SIM115
            offset = self._file.tell()
            return (offset, len(batch)) if self._file.write(batch) == len(batch) else batch
        except OSError as error:
            if error.errno is None:  # from a signal handler
                raise
            return batch


def _find_outside_strings(text: bytearray, wanted: bytes, start: int) -> int:
    """`text` begins outside of a string, and has no escaped quotes."""
    outside = 0
    while (at := text.find(wanted, start)) >= 0 and text.count(b'"', outside, at) % 2:
        start = outside = text.find(b'"', at) + 1
        if not start:
            return -1
    return at

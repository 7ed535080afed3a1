"""Reads the plain format of pg_dump, one line at a time."""

import codecs
import re
from collections.abc import Iterable, Iterator
from typing import IO

PG_DUMP = "create the dump with: pg_dump --encoding=UTF8 --load-via-partition-root DATABASE"
OTHER_FORMATS = {
    (b"--\r--",): "has lines that end with a carriage return only; convert them",
    (b"PGDMP", b"toc.dat\0"): "is an archive (-Fc or -Ft); pipe it through pg_restore -f -",
    (b"\x1f\x8b", b"\x28\xb5\x2f\xfd", b"\x04\x22\x4d\x18", b"\xfd7zXZ", b"BZh", b"PK\3\4"): "is compressed; unpack it",
    (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE): "is UTF-16, as PowerShell's > writes it; use pg_dump --file",
}


class Refusal(Exception):
    """The dump cannot be imported exactly. The text says why and what to do."""


class Dump:
    """The statements and COPY rows of pg_dump's plain format."""

    OPENING = re.compile(r"""--|'|"|(?<![\w$])\$\w*\$""")
    ESCAPES = {"b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v", "\\": "\\"}

    def __init__(self, lines: Iterable[bytes]) -> None:
        self.line_number = 0  # while no line is being processed
        self.lines = self._decode(lines)

    def _decode(self, lines: Iterable[bytes]) -> Iterator[str]:
        is_crlf = False
        for line in lines:
            self.line_number += 1
            if self.line_number == 1:
                for signatures, problem in OTHER_FORMATS.items():
                    if line.startswith(signatures):
                        raise Refusal(f"the dump {problem}, or {PG_DUMP}")
                line, is_crlf = line.removeprefix(codecs.BOM_UTF8), line.endswith(b"\r\n")
            try:
                yield line.removesuffix(b"\n").removesuffix(b"\r" if is_crlf else b"").decode()
            except UnicodeDecodeError:
                raise Refusal(f"the dump is not UTF-8 text; {PG_DUMP}") from None

    def statements(self) -> Iterator[str]:
        """Keeps indentation, which distinguishes the statements in the body of a rule or function."""
        pending: list[str] = []
        quote, complete = "", False
        for line in self.lines:
            if not quote and line.rstrip() == "\\.":
                raise Refusal(f"the COPY statement of these rows is missing or was edited; {PG_DUMP}")
            if not pending and (not line.strip() or line.startswith(("--", "\\"))):
                complete = complete or line.rstrip() == "-- PostgreSQL database dump complete"
                continue
            complete = False
            pending.append(line)
            quote = self._open_quote(line, quote)
            if not quote and line.rstrip().endswith(";"):
                yield "\n".join(pending).rstrip()
                pending = []
        if not complete:
            raise Refusal(f"the dump is incomplete or not in plain format; {PG_DUMP}")
        self.line_number = 0

    def _open_quote(self, line: str, quote: str) -> str:
        """The quote that is open after the line. pg_dump doubles quotes in strings, and never escapes them."""
        at = 0
        while True:
            if quote:
                if (end := line.find(quote, at)) < 0:
                    return quote
                at = end + len(quote)
            opening = self.OPENING.search(line, at)
            if not opening or opening[0] == "--":
                return ""
            quote, at = opening[0], opening.end()

    def rows(self) -> Iterator[list[str | None]]:
        """The rows of the COPY statement that was just read."""
        return self._rows(self.lines)

    def save_rows(self, file: IO[bytes]) -> None:
        """Appends the rows of the COPY statement that was just read to the file, for `saved_rows`."""
        for line in self.lines:
            file.write(line.encode() + b"\n")
            if line == "\\.":
                return
            if line.rstrip() == "\\.":
                raise Refusal(f"spaces were added to the ends of lines, which may have changed values; {PG_DUMP}")

    def saved_rows(self, file: IO[bytes], line_of_copy: int) -> Iterator[list[str | None]]:
        self.line_number = line_of_copy
        yield from self._rows(self._decode(file))
        self.line_number = 0

    def _rows(self, lines: Iterator[str]) -> Iterator[list[str | None]]:
        for line in lines:
            if line == "\\.":
                return
            yield [None if field == "\\N" else re.sub(r"\\(.?)", self._unescape, field) for field in line.split("\t")]

    def _unescape(self, match: re.Match[str]) -> str:
        if match[1] not in self.ESCAPES:
            raise Refusal(f"pg_dump does not write the escape sequence {match[0]}; {PG_DUMP}")
        return self.ESCAPES[match[1]]

"""Reads the plain format of pg_dump, one line at a time."""

import codecs
import re
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

PG_DUMP = "create the dump with: pg_dump --encoding=UTF8 --load-via-partition-root DATABASE"
SPACES_ADDED = f"spaces were added to the ends of lines, which may have changed values; {PG_DUMP}"
NULL = "\\N"
ESCAPES = {"b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v", "\\": "\\"}
BLOCK_CHARACTERS = 200_000  # so that the values of a block stay in the processor's cache
OTHER_FORMATS = {
    (b"--\r--",): "has lines that end with a carriage return only; convert them",
    (b"PGDMP", b"toc.dat\0"): "is an archive (-Fc or -Ft); pipe it through pg_restore -f -",
    (b"\x1f\x8b", b"\x28\xb5\x2f\xfd", b"\x04\x22\x4d\x18", b"\xfd7zXZ", b"BZh", b"PK\3\4"): "is compressed; unpack it",
    (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE): "is UTF-16, as PowerShell's > writes it; use pg_dump --file",
}


class Refusal(Exception):
    """The dump cannot be imported exactly. The text says why and what to do."""


class Block(NamedTuple):
    """Consecutive rows in the format of COPY."""

    lines: list[str]
    line_numbers: Sequence[int]


def unescaped(field: str) -> str:
    def convert(match: re.Match[str]) -> str:
        if match[1] not in ESCAPES:
            raise Refusal(f"pg_dump does not write the escape sequence {match[0]}; {PG_DUMP}")
        return ESCAPES[match[1]]

    usual = field.replace("\\\\", "\0").replace("\\n", "\n").replace("\\r", "\r").replace("\\t", "\t")
    return re.sub(r"\\(.?)", convert, field) if "\\" in usual or "\0" in field else usual.replace("\0", "\\")


class Dump:
    """The statements and COPY rows of pg_dump's plain format."""

    OPENING = re.compile(r"""--|'|"|(?<![\w$])\$\w*\$""")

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
            complete = complete and line.rstrip() == "RESET ALL;"  # which Supabase's CLI appends
            if pending and not quote and line.startswith("INSERT INTO"):
                raise Refusal(f"other text precedes this INSERT statement; {PG_DUMP}")
            pending.append(line)
            quote = self._open_quote(line, quote)
            if not quote and line.rstrip().endswith(";"):
                if len(pending) > 1 and line[-1] != ";" and pending[0].startswith("INSERT INTO"):
                    raise Refusal(SPACES_ADDED)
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

    def blocks(self) -> Iterator[Block]:
        """The rows of the COPY statement that was just read. The last block may be empty."""
        lines: list[str] = []
        size, first = 0, self.line_number + 1
        for line in self.lines:
            if line == "\\.":
                break
            if line.rstrip() == "\\.":
                raise Refusal(SPACES_ADDED)
            lines.append(line)
            size += len(line) + 1
            if size > BLOCK_CHARACTERS:
                yield Block(lines, range(first, first + len(lines)))
                lines, size, first = [], 0, first + len(lines)
        yield Block(lines, range(first, first + len(lines)))

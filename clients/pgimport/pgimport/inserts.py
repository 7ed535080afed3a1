"""Rewrites the statements of pg_dump --inserts, --column-inserts and --rows-per-insert as the rows of COPY."""

import re
from collections.abc import Iterator

from .dump import NULL, PG_DUMP, Refusal
from .syntax import IDENTIFIER, NUMBER, QUALIFIED

# The groups are the table, its columns and the rows.
INSERT = re.compile(
    rf"INSERT INTO ({QUALIFIED}) (\((?:(?:{IDENTIFIER})(?:, |(?=\))))+\) )?(?:OVERRIDING SYSTEM VALUE )?"
    r"VALUES\s+(\(.*\))(?: ON CONFLICT DO NOTHING)?;",
    re.S,
)
VALUE = re.compile(rf"(?:B?'([^']*(?:''[^']*)*)'|(-?{NUMBER}|NULL|true|false|DEFAULT))(, |\),\s+\(|\)\Z)")
WORDS = {"NULL": NULL, "true": "t", "false": "f"}


def copy_lines(rows: str, doubles_backslashes: bool) -> Iterator[str]:
    """Like COPY, it omits generated columns, whose value is DEFAULT."""
    at, fields = 1, []
    while at < len(rows):
        if not (match := VALUE.match(rows, at)):
            raise Refusal(f"pg_dump does not write the value {rows[at : at + 40]!r}; {PG_DUMP}")
        string, word, separator = match.groups()
        if string is not None:
            string = string if doubles_backslashes else string.replace("\\", "\\\\")
            fields.append(string.replace("''", "'").replace("\t", "\\t").replace("\n", "\\n"))
        elif word != "DEFAULT":
            fields.append(WORDS.get(word, word))
        if separator != ", ":
            yield "\t".join(fields)
            fields = []
        at = match.end()

"""PostgreSQL's LIKE patterns and regular expressions, for GLOB and RE2."""

import re

from .._postgresql.compatibility import BRACKETS, as_re2
from .casts import fail
from .kinds import refuse
from .values import quote


def glob_in_sql(sql: str, escape: str) -> str:
    """like_as_glob() for a computed pattern. After the first step, a bracket before a digit is free as a marker."""
    if escape and escape in "[]*?%_012":
        refuse(f"the escape character {escape!r} in a computed LIKE pattern")

    def replace(text: str, *steps: tuple[str, str]) -> str:
        for old, new in steps:
            text = f"replace({text}, {quote(old)}, {quote(new)})"
        return text

    wildcards = ("%", "*"), ("_", "?")
    glob = replace(sql, ("[", "[[]"), ("*", "[*]"), ("?", "[?]"))
    if not escape:
        return replace(glob, *wildcards)
    glob = replace(glob, (escape * 2, "[0"), (escape + "%", "[1"), (escape + "_", "[2"), (escape, ""), *wildcards)
    glob = replace(glob, ("[0", escape), ("[1", "%"), ("[2", "_"))
    is_open = f"substr({replace(sql, (escape * 2, ''))}, -1) = {quote(escape)}"
    return f"iif({is_open}, {fail('LIKE pattern must not end with escape character')}, {glob})"


def _as_re2(pattern: str, flags: str) -> str:
    if flags not in ("", "i"):
        refuse(f"a regular expression with the flags {flags!r}")
    return quote(as_re2(pattern, refuse, ignores_case=flags == "i"))


def search(sql: str, pattern: str, flags: str = "") -> str:
    return f"CASE WHEN {sql} IS NOT NULL THEN {sql} REGEXP {_as_re2(pattern, flags)} END"


def replace_all(sql: str, pattern: str, new: str, flags: str = "") -> str:
    """PostgreSQL prefers the longest match and RE2 the first, so the pattern must leave no choice."""
    is_simple = re.fullmatch(rf"\^?({BRACKETS}|\\.|[^][\\|()*+?{{^$])+\+?\$?", pattern)
    if "g" not in flags or "\\" in new or not is_simple:
        refuse("regexp_replace() without the flag g, or with groups, alternatives or optional parts")
    return f"regexp_replace({sql}, {_as_re2(pattern, flags.replace('g', ''))}, {quote(new.replace('$', '$$'))})"

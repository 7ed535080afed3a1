"""What the Django and SQLAlchemy dialects share for the option compatibility=postgresql. Pure.

With it, what an ORM generates has PostgreSQL's meaning, or raises an error (docs/migrate/postgresql.md).
"""

import re
from collections.abc import Callable
from typing import NoReturn

from .._errors import DataError, InterfaceError

OPTION = "compatibility"

# Adding 1.5 * 2^52 leaves no bits for a fraction, so the processor rounds halves to even.
ROUND_FLOAT = "iif(abs({0}) < 2e15, {0} + 6755399441055744.0 - 6755399441055744.0, round({0}))"
# The factor lifts a decimal half such as 2.675, whose binary value is slightly smaller. An exact value stays as it is.
ROUND_DECIMAL = "iif({0} + 0.0 = round({0}, {1}), {0}, round({0} * 1.0000000000000004, {1}))"

BRACKETS = r"\[\^?\]?(?:\[:\w+:\]|\\.|[^]\\])*\]"
WORD_CHARACTERS = r"\pL\p{Nd}\p{Nl}_"
_CLASSES = {
    r"\w": WORD_CHARACTERS,
    r"\s": r"\t-\r \x{1680}\x{2000}-\x{2006}\x{2008}-\x{200a}\x{2028}\x{2029}\x{205f}\x{3000}",
    r"\S": r"\x00-\x08\x0e-\x1f!-\x{167f}\x{1681}-\x{1fff}\x{2007}\x{200b}-\x{2027}\x{202a}-\x{205e}\x{2060}-\x{2fff}"
    r"\x{3001}-\x{10ffff}",
}
_ESCAPE = r"\\x[0-9a-fA-F]+|\\."
_SAME_IN_RE2 = r"\\[\W_AdDfnrtv]|\\x..|\[:x?digit:\]|\(\?i\)"
_GLOB_LITERALS = {"*": "[*]", "?": "[?]", "[": "[[]"}
_GLOB_WILDCARDS = {"%": "*", "_": "?"}


def is_postgresql(value: object) -> bool:
    """Parses the value of the option, which is None if it was not given."""
    name = "sqlite" if value is None else str(value).strip().lower()
    if name not in ("postgresql", "postgres", "sqlite"):
        raise InterfaceError(f"{OPTION} must be postgresql or sqlite")
    return name != "sqlite"


def refusal(construct: str, advice: str = "") -> str:
    """The message for a construct that cannot have PostgreSQL's meaning."""
    return f"{construct} is not supported with {OPTION}=postgresql" + (f"; {advice}" if advice else "")


def like_as_glob(pattern: str, escape: str = "\\") -> str:
    """SQLite's LIKE ignores case. GLOB does not, and can use an ordinary index for a prefix."""

    def convert(match: re.Match[str]) -> str:
        if match[0] == escape:
            raise DataError("LIKE pattern must not end with escape character")
        literal = _GLOB_LITERALS.get(match[0][-1], match[0][-1])
        return _GLOB_WILDCARDS.get(match[0], literal)

    return re.sub(re.escape(escape) + ".|.", convert, pattern, flags=re.DOTALL)


def as_re2(pattern: str, refuse: Callable[[str], NoReturn], *, ignores_case: bool) -> str:
    """Translates a regular expression of PostgreSQL for the server.

    RE2 wrongly simplifies a|[Aa] and a|(?:A|a) to a. It leaves capturing groups alone, so those are used instead.
    """

    def member(match: re.Match[str]) -> str:
        if match[0] not in _CLASSES and not re.fullmatch(_SAME_IN_RE2, match[0]):
            refuse(f"{match[0]} in a regular expression")
        return _CLASSES.get(match[0], match[0])

    def convert(match: re.Match[str]) -> str:
        token = match[0]
        if token[0] == "[":
            return "([" + re.sub(_ESCAPE + r"|\[[:.=][^]]*\]", member, token[1:]) + ")"
        if token.lower() in _CLASSES:
            return f"[{'^' * token.isupper()}{_CLASSES[token.lower()]}]"
        return "(" if token == "(?:" else member(match)

    return f"(?s{'i' * ignores_case})" + re.sub(rf"{BRACKETS}|{_ESCAPE}|\(\?\w*.", convert, pattern)

"""What the Django and SQLAlchemy dialects share for the option compatibility=postgresql. Pure.

With it, what an ORM generates has PostgreSQL's meaning, or raises an error (docs/postgresql-compatibility.md).
"""

import re

from ._errors import DataError, InterfaceError

OPTION = "compatibility"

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

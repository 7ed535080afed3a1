"""The type objects of PEP 249. Each equals the declared types of its kind, which `Cursor.column_types` lists. Pure."""

import re


class TypeObject:
    def __init__(self, pattern: str) -> None:
        self._pattern = re.compile(pattern, re.IGNORECASE)

    def __eq__(self, other: object) -> bool:
        return bool(self._pattern.search(other)) if isinstance(other, str) else self is other

    __hash__ = object.__hash__


STRING = TypeObject("CHAR|CLOB|TEXT")
BINARY = TypeObject("BLOB|BINARY")
NUMBER = TypeObject("INT|REAL|FLOA|DOUB|^NUM|^DEC|^BOOL")
DATETIME = TypeObject("DATE|TIME")
ROWID = TypeObject("^INTEGER$")  # the only type that a rowid can have

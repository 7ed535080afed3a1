"""How a cursor presents rows: the converters, `text_factory` and `row_factory` of `sqlite3`."""

import contextlib
import functools
import re
import sqlite3
from collections.abc import Callable, Mapping
from typing import Any

from ._protocol.reply import Reply, Row

Converter = Callable[[Any], Any]
Converters = Mapping[str, Converter]  # by the first word of a column's declared type, in lower case
RowFactory = Callable[[Any, Row], Any]


def column_names(reply: Reply, detect_types: int) -> list[str]:
    if detect_types & sqlite3.PARSE_COLNAMES:
        return [re.split(r" ?\[", name)[0] for name in reply.columns]
    return reply.columns


def column_converters(reply: Reply, own: Converters, detect_types: int) -> list[Converter | None]:
    """Empty if no column has one."""
    if not own and not detect_types:
        return []
    chosen: list[Converter | None] = []
    for name, declared in zip(reply.columns, reply.types, strict=False):
        kind, registered = declared.replace("(", " ").partition(" ")[0], None
        if detect_types & sqlite3.PARSE_COLNAMES and (hint := re.search(r"\[([^\[\]]*)\]", name)):
            registered = sqlite3.converters.get(hint[1].upper())
        if detect_types & sqlite3.PARSE_DECLTYPES:
            registered = registered or sqlite3.converters.get(kind.upper())
        chosen.append(functools.partial(_from_bytes, registered) if registered else own.get(kind))
    return chosen if any(chosen) else []


def converted(row: Row, converters: list[Converter | None], text_factory: Converter) -> Row:
    values = list(row)
    for place, value in enumerate(row):
        if converters and (convert := converters[place]):
            values[place] = None if value is None else convert(value)
        elif text_factory is not str and type(value) is str:
            values[place] = text_factory(value.encode())
    return tuple(values)


def built(factory: RowFactory, cursor: Any, row: Row) -> Any:
    if isinstance(factory, type) and issubclass(factory, sqlite3.Row):
        cursor = _native_cursor(cursor.description)
    return factory(cursor, row)


def _from_bytes(convert: Converter, value: object) -> Any:
    """As in sqlite3, an empty value becomes None."""
    data = value if isinstance(value, bytes) else str(value).encode()
    return convert(data) if data else None


@functools.lru_cache(maxsize=128)
def _native_cursor(description: tuple[Row, ...]) -> sqlite3.Cursor:
    """sqlite3.Row accepts only a cursor of sqlite3, from which it takes the names of the columns."""
    columns = ", ".join('0 AS "{}"'.format(column[0].replace('"', '""')) for column in description)
    with contextlib.closing(sqlite3.connect(":memory:")) as connection:
        return connection.execute(f"SELECT {columns} WHERE 0")

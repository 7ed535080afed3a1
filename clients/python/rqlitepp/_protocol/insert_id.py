"""`lastrowid` in a concurrent transaction, which assigns rowids only at COMMIT. Pure.

Libraries such as peewee read it after every INSERT, and ignore it unless the database has generated the key. So the
error comes when the attribute is read if the rowid is the new row's key, and otherwise when the value is used.
"""

from typing import NoReturn

from .._errors import NotSupportedError
from .statement import _tokens, _unquoted

# The column that is another name for the rowid: a primary key that needs no index.
ROWID_COLUMN = """SELECT name FROM pragma_table_info(?1)
                  WHERE pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk')"""


def refuse(*_: object) -> NoReturn:
    raise NotSupportedError("a concurrent transaction assigns rowids at COMMIT; use INSERT ... RETURNING")


class UnassignedRowid:
    """Unlike 0 or None, it cannot be stored, compared or converted by mistake."""

    __int__ = __index__ = __float__ = __bool__ = __str__ = __format__ = __conform__ = __reduce_ex__ = refuse
    __eq__ = __ne__ = __lt__ = __le__ = __gt__ = __ge__ = __hash__ = refuse
    __add__ = __radd__ = __sub__ = __rsub__ = refuse

    def __repr__(self) -> str:
        return "<rowid that is assigned at COMMIT>"


class WantedRowid:
    """The rowid of a session's latest INSERT, for a caller that cannot tell whether the application will read it.

    Learning it takes the write lock. The session does that when the value is read, or before a statement that would
    make it unavailable, but only if the application still refers to this object.
    """

    QUERY = "SELECT last_insert_rowid() FOR UPDATE"
    value: int | None = None  # it stays None after a rollback


def target_of(insert: str) -> tuple[str, tuple[str, ...]]:
    """The table and the listed columns, unquoted and in upper case."""
    tokens = _tokens(insert)
    name, *rest = tokens[[token.upper() for token in tokens].index("INTO") + 1 :]
    if rest[0] == ".":
        name, *rest = rest[1:]
    if rest[0].upper() == "AS":
        del rest[:2]
    return _unquoted(name), tuple(map(_unquoted, rest[1 : rest.index(")") : 2])) if rest[0] == "(" else ()

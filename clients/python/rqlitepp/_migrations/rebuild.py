"""Rebuilds a table from its stored definition, for Django and Alembic.

Their own rebuilds create the table from a model or from reflection, and lose what those cannot express. Here the
caller edits the stored definition, and everything else stays, including indexes and triggers. Foreign keys must be off
if a child table has rows. The rebuild is atomic only within the caller's transaction.
"""

import contextlib
import re
import warnings
import weakref
from collections.abc import Callable, Iterator, Mapping

from .._connection import Connection
from .._errors import Error, OperationalError
from .._protocol.statement import _TOKEN, _tokens, _unquoted, folded
from .definition import names_in, normalized, quoted, without_qualifier
from .migration import execute, keeping_sequence, query, stored_table

_CREATES = re.compile(r"CREATE (?:UNIQUE )?(INDEX|TRIGGER) (IF NOT EXISTS )?")

# The names of the indexes and triggers that rebuilds on a connection have kept.
_kept: weakref.WeakKeyDictionary[Connection, set[str]] = weakref.WeakKeyDictionary()


class Rebuild:
    def __init__(
        self, connection: Connection, name: str, run: Callable[[str], object], renames: Mapping[str, str]
    ) -> None:
        """Renames columns immediately, because SQLite then updates everything that uses them. `run` executes SQL."""
        self._connection, self._name, self._run = connection, name, run
        displaced = self._rename_columns(renames)
        self.table = stored_table(connection, name)
        self._stored_columns, self._had_rowid = set(self.table.columns), "WITHOUT" not in self.table.options
        # The SQL that fills each column, by its folded name. Other columns get their defaults.
        self.values = {key: f"{quoted(name)}.{quoted(key)}" for key in self.table.columns}
        for key in displaced:
            self.drop_column(key)

    def drop_column(self, key: str) -> None:
        self.table.drop_column(key)
        del self.values[key]
        for trigger in [sql for sql in self.table.triggers if _trigger_uses(sql, folded(self._name), key)]:
            self.table.triggers.remove(trigger)
            warnings.warn(f"this trigger was dropped with a column that it uses: {trigger}", stacklevel=1)

    def finish(self, temporary_name: str, keeps_views: bool = False) -> None:
        """Without `keeps_views`, it fails as on a file if a view or another table's trigger uses the table."""
        self._check_generated_columns()
        name, temporary = quoted(self._name), quoted(temporary_name)
        columns = [one for one in self.table.columns.values() if one.key in self.values and not one.clause("AS")]
        rowid = ["rowid"] if self._copies_rowid() else []
        names = ", ".join(rowid + [column.name for column in columns])
        values = ", ".join(rowid + [self.values[column.key] for column in columns])
        with keeping_sequence(self._connection, self._name):
            self._run(f"CREATE TABLE {temporary} {without_qualifier(self.table.definition(), self._name)}")
            try:  # OR ABORT: a conflict clause of the table would discard rows
                self._run(f"INSERT OR ABORT INTO {temporary} ({names}) SELECT {values} FROM {name}")
            except Exception:
                with contextlib.suppress(Error):  # which would hide the cause
                    execute(self._connection, f"DROP TABLE {temporary}")
                raise
            self._run(f"DROP TABLE {name}")
            with _legacy_alter_table(self._connection) if keeps_views else contextlib.nullcontext():
                self._run(f"ALTER TABLE {temporary} RENAME TO {name}")
        for sql in [*(index.sql for index in self.table.indexes.values()), *self.table.triggers]:
            self._run(sql)
        kept = [*self.table.indexes, *(_unquoted(_tokens(sql)[2]) for sql in self.table.triggers)]
        _kept.setdefault(self._connection, set()).update(kept)

    def _rename_columns(self, renames: Mapping[str, str]) -> list[str]:
        """Returns the columns that had one of the new names, and were not renamed themselves."""
        present = {key: key for key in stored_table(self._connection, self._name).columns} if renames else {}
        for old, new in renames.items():
            occupant = next((key for key, name in present.items() if name == folded(new) and key != folded(old)), None)
            steps = [(occupant, f"{new}_replaced")] if occupant else []
            for key, name in [*steps, (folded(old), new)]:
                source = quoted(present.get(key, old))
                self._run(f"ALTER TABLE {quoted(self._name)} RENAME COLUMN {source} TO {quoted(name)}")
                present[key] = folded(name)
        return [name for key, name in present.items() if name != key and key not in map(folded, renames)]

    def _copies_rowid(self) -> bool:
        """The triggers of a full-text index may refer to it, even if no column is another name for it."""
        table, key = self.table, self.table.primary_key
        is_column = key and [table.columns[name].type.upper() for name in key.columns] == ["INTEGER"]
        is_hidden = "ROWID" in {*self._stored_columns, *table.columns}
        return self._had_rowid and "WITHOUT" not in table.options and not is_column and not is_hidden

    def _check_generated_columns(self) -> None:
        """SQLite would take the quoted name of a dropped column for a string."""
        for column in self.table.columns.values():
            if missing := (names_in(column.clause("AS")) & self._stored_columns) - self.table.columns.keys():
                raise OperationalError(
                    f"cannot drop the column {min(missing).lower()} of {self._name}, because the generated column "
                    f"{column.name} uses it; drop that first"
                )


@contextlib.contextmanager
def _legacy_alter_table(connection: Connection) -> Iterator[None]:
    """RENAME TO then does not check the rest of the schema, which refers to a missing table until it has run."""
    [(before,)] = query(connection, "PRAGMA legacy_alter_table")
    execute(connection, "PRAGMA legacy_alter_table=1")
    try:
        yield
    finally:
        execute(connection, f"PRAGMA legacy_alter_table={before}")


def drop_if_created_again(connection: Connection, sql: str) -> None:
    """Migrations that were written for a SQLite file create an index or trigger again after a rebuild has lost it.
    Before such a statement, this drops the one that was kept. The rebuild may have run in another process, so an
    identical definition counts too."""
    new = normalized(sql)
    creates = _CREATES.match(" ".join(new[:7]))
    if not creates or "ON" not in new[:-1]:
        return
    kind, if_not_exists = creates.groups()
    new = new[creates[0].count(" ") :]
    find = "SELECT sql FROM sqlite_schema WHERE type = lower(?) AND name = ? COLLATE NOCASE AND upper(tbl_name) = ?"
    for (stored,) in query(connection, find, kind, new[0], new[new.index("ON") + 1]):
        old = normalized(stored)
        is_same = old[-len(new) :] == new and (old[1] == "UNIQUE") == ("UNIQUE" in creates[0])
        was_kept = new[0] in _kept.get(connection, ())
        if (is_same and not if_not_exists) or (was_kept and not is_same):
            execute(connection, f"DROP {kind} {quoted(new[0])}")
    _kept.get(connection, set()).discard(new[0])


def _trigger_uses(trigger: str, table: str, column: str) -> bool:
    """Whether it would fail without the column. A bare name counts in a statement that reads or writes the table."""
    words = [token if token[0] == "'" else _unquoted(token) for token in _TOKEN.findall(trigger) if token]
    is_about_table = has_bare_name = False
    for at in range(words.index("ON") + 2, len(words) - 1):
        before, word = words[at - 1 : at + 1]
        if word == column and before == "." and words[at - 2] in ("NEW", "OLD", table):
            return True
        is_about_table |= word == table
        has_bare_name |= word == column and before != "." and words[at + 1] != "("
        if word == ";":
            if is_about_table and has_bare_name:
                return True
            is_about_table = has_bare_name = False
    return False

"""What the driver itself keeps of a READ COMMITTED transaction (docs/design/0033-waiting-transactions.md). Pure."""

from .._errors import error_named
from .statement import Statement

MODE = "READ COMMITTED"

# Their generated keys can be issued twice. A key that refers to another table is not generated.
TABLES_THAT_REUSE_IDS = """
SELECT t.name FROM sqlite_schema AS t JOIN pragma_table_list AS l ON l.name = t.name AND l.schema = 'main'
WHERE t.type = 'table' AND l.type = 'table' AND NOT l.wr AND substr(t.name, 1, 7) <> 'sqlite_'
AND NOT instr(upper(t.sql), 'AUTOINCREMENT')
AND (SELECT count(*) = 1 AND upper(c.type) = 'INTEGER'
            AND c.name NOT IN (SELECT "from" FROM pragma_foreign_key_list(t.name))
     FROM pragma_table_info(t.name) AS c WHERE c.pk)
ORDER BY t.name"""


def reuse_warning(tables: list[str]) -> str:
    return (
        f"SQLite reuses the IDs of deleted rows in these tables, so a {MODE} transaction can update another row than "
        f"the one that it has read: {', '.join(tables)}. Rebuild them with AUTOINCREMENT."
    )


class Savepoints:
    """They need no round trip of their own: the server hears of them with the next statement."""

    def __init__(self) -> None:
        self._open: list[tuple[str, bytes]] = []  # names, with the elements that create them
        self._sent = 0  # so many of them exist on the server
        self._ends: list[bytes] = []  # RELEASE and ROLLBACK TO of those

    def take(self, statement: Statement, element: bytes, is_pending: bool) -> bool:
        """False: the statement must be sent now. A pending transaction has nothing to roll back."""
        if statement.verb == "SAVEPOINT":
            self._open.append((statement.subject, element))
            return True
        if statement.verb not in ("RELEASE", "ROLLBACK TO"):
            return False
        place = max((i for i, (name, _) in enumerate(self._open) if name == statement.subject), default=None)
        if place is None:
            raise error_named("SQLITE_ERROR", f"no such savepoint: {statement.subject.lower()}")
        is_release, was_sent = statement.verb == "RELEASE", place < self._sent
        del self._open[place + (not is_release) :]
        self._sent = min(self._sent, len(self._open))
        if was_sent and not is_release and not is_pending:
            return False
        if was_sent:
            self._ends.append(element)
        return True

    def unsent(self) -> list[bytes]:
        return self._ends + [element for _, element in self._open[self._sent :]]

    def mark_sent(self) -> None:
        self._ends, self._sent = [], len(self._open)

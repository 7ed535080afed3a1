"""What a pool does about foreign keys that one of its users has left off. It does no I/O.

A call can leave them off by accident, as a dump does, or because the next call continues a migration. The driver cannot
tell which, so it enforces them again, but runs none of their actions until the application has sent
PRAGMA foreign_keys=ON. docs/reference/drivers.md has the rules, and docs/design/0028-drivers.md the reasons.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from ._errors import OperationalError

_ACTIONS_REFUSED = (
    "the statement was not executed, because it can run an ON DELETE or ON UPDATE action, and an earlier call has left "
    "foreign keys off; send PRAGMA foreign_keys=ON to allow the actions, or PRAGMA foreign_keys=OFF to continue a "
    "migration, or add foreign_keys_after_script=restore or keep to the URL"
)


@dataclass
class Pool:
    refuses_actions: bool = False


@dataclass
class ForeignKeys:
    """The state of one connection."""

    mode: str  # foreign_keys_after_script
    pool: Pool | None = None  # from the first checkout, so that the pool's own setup does not count
    value: str = ""  # as the latest PRAGMA has set them; empty again once the pool has got them back on
    guards_pool: bool = False  # they were on before, and the pool does not know yet
    will_restore: bool = False  # when the connection returns to the pool
    must_restore: bool = False  # it has returned since

    @property
    def is_guarded(self) -> bool:
        return self.pool is not None and self.pool.refuses_actions and not self.value

    def observe(self, value: str, were_on: bool) -> None:
        """Follows a PRAGMA that has set them."""
        self.value = value
        self.guards_pool |= were_on and self.mode != "restore"
        if value == "ON":
            self.guards_pool = self.will_restore = False
            if self.pool:
                self.pool.refuses_actions = False

    def take_from(self, pool: Pool) -> None:
        self.pool = pool
        if self.value == "ON":
            self.value = ""

    def return_to_pool(self) -> None:
        if self.pool and self.guards_pool:
            self.pool.refuses_actions = True
        self.guards_pool = False
        if self.will_restore and self.mode != "keep":
            self.value, self.will_restore, self.must_restore = "", False, True


def explained(element: bytes) -> bytes:
    """A node applies all settings of the session to a query only if its text has the word PRAGMA."""
    return b'["EXPLAIN /* PRAGMA */ ' + element[2:]


def check_for_actions(program: Iterable[Sequence[object]]) -> None:
    """SQLite compiles an action as a subprogram that writes and has no name."""
    count, in_action, has_action = 0, False, False
    for count, row in enumerate(program, 1):
        if row[1] == "Init":
            in_action = count > 1 and row[5] is None
        has_action |= in_action and row[1] == "OpenWrite"
    if has_action or count == 0:  # a user without the permission query gets no rows
        raise OperationalError(_ACTIONS_REFUSED, "SQLITE_MISUSE")

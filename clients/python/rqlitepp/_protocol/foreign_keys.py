"""What a pool does about foreign keys that one of its users has left off. It does no I/O.

A script can leave them off by accident, as a dump does, or because the next call continues a migration. The driver
cannot tell which, so its connection enforces them again, but runs none of their actions until the application has sent
PRAGMA foreign_keys=ON. See "Scripts and pools" in docs/develop/drivers.md.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Literal

from .._errors import OperationalError

_ACTIONS_REFUSED = (
    "the statement was not executed, because it can run an ON DELETE or ON UPDATE action, and an earlier call has left "
    "foreign keys off; send PRAGMA foreign_keys=ON to allow the actions, or PRAGMA foreign_keys=OFF to continue a "
    "migration, or add foreign_keys_after_script=restore or keep to the URL"
)


@dataclass
class Pool:
    turned_on: int = 0  # how often the application has sent PRAGMA foreign_keys=ON


@dataclass
class ForeignKeys:
    """The state of one connection."""

    mode: str  # foreign_keys_after_script
    pool: Pool = field(default_factory=Pool)  # shared from the first checkout, so that the pool's setup does not count
    # "left off" follows a script, and "owed" the return to the pool after that.
    phase: Literal["unchanged", "turned off", "left off", "owed", "restored"] = "unchanged"
    requested: str = ""  # by the latest PRAGMA, even if SQLite has ignored it in a transaction
    guard: int | None = None  # the pool's count when the connection returned

    @property
    def is_guarded(self) -> bool:
        return self.phase in ("owed", "restored") and self.guard == self.pool.turned_on

    def observe(self, value: str, in_transaction: bool) -> None:
        """Follows a PRAGMA that sets them."""
        self.requested = value
        if value == "ON" and not in_transaction:
            self.phase = "unchanged"
            self.pool.turned_on += 1
        elif not in_transaction and self.phase != "left off":
            self.phase = "turned off"

    def return_to_pool(self) -> None:
        if self.phase == "left off" and self.mode != "keep":
            self.phase = "owed"
            self.guard = self.pool.turned_on if self.mode == "guard" and self.requested == "OFF" else None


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

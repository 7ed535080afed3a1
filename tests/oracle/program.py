"""What the oracle runs, what comes out, and the text form in which a program is printed and replayed."""

import dataclasses
import functools
import json
import re
from dataclasses import dataclass, field

STOP, CONTINUE, ROLLBACK, ATOMIC, SKIP = "stop", "continue", "rollback", "atomic", "skip"


@dataclass(frozen=True)
class Statement:
    sql: str
    args: tuple = ()
    condition: dict | None = None  # of a step in a libSQL batch, as the protocol writes it

    @functools.cached_property
    def words(self):
        return re.findall(r"\w+", re.sub(r"'[^']*'|/\*.*?\*/|--[^\n]*", " ", self.sql).upper())

    @property
    def verb(self):
        words = self.words
        if words[0] == "WITH":
            return next((word for word in words if word in ("INSERT", "UPDATE", "DELETE")), "SELECT")
        return words[0]

    @property
    def changes_rows(self):
        return self.verb in ("INSERT", "REPLACE", "UPDATE", "DELETE")

    @property
    def controls_transaction(self):
        return self.verb in ("BEGIN", "COMMIT", "END", "ROLLBACK", "SAVEPOINT", "RELEASE")

    @property
    def may_write(self):
        """By its text alone."""
        if self.verb == "PRAGMA":
            return self.words[1] in ("USER_VERSION", "APPLICATION_ID", "UNKNOWN_PRAGMA") and "=" in self.sql
        if self.controls_transaction:
            return bool({"IMMEDIATE", "EXCLUSIVE", "WRONG", "MORE"} & set(self.words))  # or it is a syntax error
        return self.verb not in ("SELECT", "VALUES", "EXPLAIN")

    @property
    def kind(self):
        """A few words by which failures are grouped."""
        words = self.words
        special = [word for word in words if word.startswith("PRAGMA_") or word in SPECIAL_WORDS]
        if self.verb in ("PRAGMA", "CREATE", "DROP", "ALTER"):
            special = [next(word for word in words[1:] if word != "MAIN")]
        return " ".join([self.verb, *special[:1]]).lower()


SPECIAL_WORDS = ("CHANGES", "TOTAL_CHANGES", "LAST_INSERT_ROWID", "RETURNING", "TO")


@dataclass(frozen=True)
class Step:
    """One request of one connection."""

    connection: int
    node: str  # "leader" or "follower"
    via: str  # the kind of request, see generate.FORMS
    statements: tuple
    # After an error: STOP, CONTINUE, or ROLLBACK (stop, and roll back a transaction that this step began).
    # ATOMIC is ROLLBACK with BEGIN and COMMIT around the statements.
    # SKIP continues, but after an error in a transaction it rolls that back and continues after its end.
    on_error: str = CONTINUE
    close: bool = False  # the connection is closed afterwards; its next step opens a new one


@dataclass(frozen=True)
class Program:
    form: str
    users: tuple  # of each connection: "all", "query" or "execute"
    setup: tuple  # SQL that creates the database
    steps: tuple

    def text(self):
        """JSON, a line for each statement."""
        lines = [json.dumps({"form": self.form, "users": self.users})]
        lines += [json.dumps({"setup": sql}) for sql in self.setup]
        for step in self.steps:
            lines.append(json.dumps({k: v for k, v in vars(step).items() if k != "statements" and v is not False}))
            lines += ["  " + json.dumps({k: v for k, v in dataclasses.asdict(s).items() if v}) for s in step.statements]
        return "\n".join(lines)

    @staticmethod
    def parse(text):
        head, *lines = (json.loads(line) for line in text.splitlines() if line.lstrip().startswith("{"))
        setup, steps = [], []
        for line in lines:
            if "setup" in line:
                setup.append(line["setup"])
            elif "sql" in line:
                statement = Statement(line["sql"], tuple(line.get("args", ())), line.get("condition"))
                steps[-1] = dataclasses.replace(steps[-1], statements=(*steps[-1].statements, statement))
            else:
                steps.append(Step(statements=(), **line))
        return Program(head["form"], tuple(head["users"]), tuple(setup), tuple(steps))


@dataclass
class Result:
    """Of one statement. A statement that was not run has None instead."""

    code: str | None = None  # the name of the extended result code; None: no error
    message: str = ""
    columns: list = field(default_factory=list)
    rows: list = field(default_factory=list)
    changes: int = 0
    rowid: int = 0
    new_changes: bool = False  # the statement changed the value of changes()
    new_rowid: bool = False  # and that of last_insert_rowid()
    wrote_rows: bool = False  # in a table with rowids, even if they were then rolled back
    began_in_transaction: bool = False
    autocommit: bool = True  # afterwards
    may_write: bool = False  # by its text, or it has a syntax error
    read_only: bool = False  # by the permission of the connection, or by PRAGMA query_only
    deferring: bool = False  # PRAGMA defer_foreign_keys was on
    has_snapshot: bool = False  # afterwards
    has_written: bool = False  # an earlier write of its transaction has succeeded
    has_temporary: bool = False  # afterwards, the connection has a temporary table, view or trigger
    locked: bool = False  # another connection is in a transaction that has tried to write
    outdated: bool = False  # others have written since this transaction first read or tried to write


@dataclass
class Outcome:
    """Of one step on plain SQLite."""

    results: list
    autocommit: bool
    commit_error: Result | None = None  # of the BEGIN or COMMIT that ATOMIC adds


class Mismatch(Exception):
    def __init__(self, what, expected, actual, statement=None):
        super().__init__(what)
        self.what, self.expected, self.actual, self.statement = what, expected, actual, statement
        self.step = None  # its index; None: after the last one

    @property
    def signature(self):
        """Equal for most occurrences of one fault."""
        detail = ""
        if self.what in ("error", "request"):
            detail = re.sub(r"\d+|(?<=: )[\w.]+(?=\W*$)", "_", f"{self.expected} / {self.actual}")[:150]
        return " | ".join(filter(None, [self.what, self.statement and self.statement.kind, detail]))

    def __str__(self):
        where = "at the end" if self.step is None else f"in step {self.step + 1}"
        at = f", {self.statement.sql!r}" if self.statement else ""
        return f"{self.what} {where}{at}\n  SQLite:   {self.expected}\n  rqlite++: {self.actual}"


def expect(what, expected, actual, statement=None):
    """Compares types too: 1 is not 1.0."""
    if repr(expected) != repr(actual):
        raise Mismatch(what, expected, actual, statement)

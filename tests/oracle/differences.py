"""The intended differences from SQLite: the only cases that the oracle leaves out.
docs/develop/transactions.md has the same list.

Each has a test of a statement and its result on SQLite. A step that meets one is removed from its program.
"""

import os
import re

from program import ATOMIC

MANUAL = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../docs/develop/transactions.md")


def contends(program, step, statement, result):
    may_write = result.may_write or any(other.may_write for other in step.statements)
    return (may_write and result.locked) or (result.may_write and result.outdated)


def refused_by_text(program, step, statement, result):
    takes_lock = statement.verb == "BEGIN" and not result.code
    same = takes_lock or (result.code == "SQLITE_READONLY" and not result.new_changes)
    return result.read_only and result.may_write and not same


def fails_unseen(program, step, statement, result):
    return program.users[step.connection] == "execute" and statement.verb == "SELECT" and result.code


def writes_by_itself(program, step, statement, result):
    flush_refused = statement.controls_transaction and result.began_in_transaction and result.code == "SQLITE_READONLY"
    return (statement.verb == "VACUUM" and result.new_rowid) or flush_refused


def ends_deferring(program, step, statement, result):
    usual = statement.kind == "pragma defer_foreign_keys" or (statement.changes_rows and not result.code)
    return result.deferring and not result.began_in_transaction and result.autocommit and not usual


def sets(pragma):
    return "=" in pragma.sql or "(" in pragma.sql


def early_snapshot(program, step, statement, result):
    # Some return no columns. Only a concurrent transaction keeps that snapshot for a later write.
    is_read = "pragma" in statement.kind and (result.columns or (program.form == "concurrent" and not sets(statement)))
    return is_read and not result.autocommit and not result.has_snapshot and len(program.users) > 1


def keeps_part(program, step, statement, result):
    return result.code == "SQLITE_CONSTRAINT_FOREIGNKEY" and not result.autocommit and "FAIL" in program.text()


def keeps_rows_before_a_wrong_type(program, step, statement, result):
    return result.code == "SQLITE_CONSTRAINT_DATATYPE" and not result.autocommit and result.wrote_rows


def switches_foreign_keys(program, step, statement, result):
    switches = statement.kind == "pragma foreign_keys" and sets(statement) and not result.has_written
    return switches and result.began_in_transaction and step.via in ("execute", "batch", "cursor")


def hidden_rollback(program, step, statement, result):
    return program.form == "v2" and result.code and result.began_in_transaction and result.autocommit


def only_settings(program, step, statement, result):
    return program.form == "shell" and all(each.verb == "PRAGMA" for each in step.statements)


def without_session(program, step, statement, result):
    if program.form != "tx" or result.began_in_transaction:
        return False
    is_write = result.code or statement.verb not in ("SELECT", "BEGIN")  # as /db/request sees it
    return statement.kind in ("savepoint", "pragma journal_mode") or (is_write and result.locked)


def outlives_transaction(program, step, statement, result):
    commits = step.on_error == ATOMIC and statement is step.statements[-1]
    return result.has_temporary and (result.autocommit or commits)


def not_removed(program, step, statement, result):
    """The generator never writes it, or the client in forms.py allows for it."""
    return False


DIFFERENCES = {
    "A write [waits for the write lock](#locking-and-concurrency) where SQLite would fail with `SQLITE_BUSY`, and may "
    "succeed after other transactions have committed. A transaction that is sent complete waits before its "
    "first statement.": contends,
    "A statement is classified as a write by its SQL text. A write that does not compile or changes nothing still "
    "waits for the lock, and so does an unknown PRAGMA. A read-only session rejects all of these with "
    "`SQLITE_READONLY` and leaves `changes()` unchanged.": refused_by_text,
    "If the user has only the permission `execute`, a query counts as a write and may stop before its "
    "last row.": fails_unseen,
    "A statement that stops with `FAIL` and also violates a foreign key is rolled back completely.": keeps_part,
    "A statement that fails on a type in a `STRICT` table changes nothing. In a transaction, SQLite can keep the rows "
    "that it had already written.": keeps_rows_before_a_wrong_type,
    "Outside a transaction, `defer_foreign_keys` may be reset after a different statement than "
    "in SQLite.": ends_deferring,
    "Reading any PRAGMA in a transaction starts the transaction's snapshot, as reading a table does.": early_snapshot,
    "SQLite's internal writes, for `VACUUM` or a full-text index, may not appear in the counters, and `query_only` "
    "does not make them fail.": writes_by_itself,
    "Create a [temporary object](sql.md#temporary-tables-and-triggers) in a transaction, and drop it before "
    "`COMMIT`.": outlives_transaction,
    "`ATTACH` is rejected. PRAGMAs for caches, journals and locks have no effect.": not_removed,
    "The conditional `ROLLBACK` at the end of a libSQL batch succeeds even if the transaction has "
    "already ended.": not_removed,
    "A libSQL client can [switch foreign keys](libsql.md#foreign-keys) at the start of a "
    "transaction.": switches_foreign_keys,
    "A Hrana 2 client cannot detect that an error rolled back its transaction, so the session treats that as "
    "an abort.": hidden_rollback,
    "In a [shell](../reference/shell.md) script, an error inside a transaction rolls it back and skips its remaining "
    "statements. A script that contains only settings changes them for the whole cluster.": only_settings,
    "Requests with `tx=` have no session. Outside the transaction, they follow the rules "
    "of `/db/request`.": without_session,
}


def is_intended(program, step, outcome):
    pairs = zip(step.statements, outcome.results, strict=True)
    return any(test(program, step, *pair) for pair in pairs if pair[1] for test in DIFFERENCES.values())


def in_manual():
    with open(MANUAL) as file:
        section = file.read().partition("## Differences from SQLite")[2].partition("\n## ")[0]
    return [" ".join(item.split()) for item in re.findall(r"^- (.*(?:\n  .*)*)", section, re.MULTILINE)]


if __name__ == "__main__":
    for listed, intended in zip(in_manual(), DIFFERENCES, strict=True):
        assert listed == intended, f"docs/develop/transactions.md has\n  {listed}\nand differences.py has\n  {intended}"
    print(f"differences: {len(DIFFERENCES)} passed, 0 failed")

"""The intended differences from SQLite: the only cases that the oracle leaves out. The manual has the same list.

Each has a test of a statement and its result on SQLite. A step that meets one is removed from its program.
"""


def contends(program, step, statement, result):
    return statement.may_write and (result.locked or result.outdated)


def early_snapshot(program, step, statement, result):
    return result.outdated and not result.had_snapshot and not statement.controls_transaction


def hidden_rollback(program, step, statement, result):
    return program.form == "v2" and result.code and result.began_in_transaction and result.autocommit


def only_settings(program, step, statement, result):
    return program.form == "shell" and all(each.verb == "PRAGMA" for each in step.statements)


def without_session(program, step, statement, result):
    if program.form != "tx" or result.began_in_transaction:
        return False
    is_write = result.code or statement.verb not in ("SELECT", "BEGIN")  # as /db/request sees it
    return statement.kind in ("savepoint", "pragma journal_mode") or (is_write and result.locked)


DIFFERENCES = {
    "lock": contends,
    "snapshot": early_snapshot,
    "Hrana 2 cannot report that an error rolled back the transaction.": hidden_rollback,
    "shell": only_settings,
    "tx": without_session,
}


def is_intended(program, step, outcome):
    pairs = zip(step.statements, outcome.results, strict=True)
    return any(test(program, step, *pair) for pair in pairs if pair[1] for test in DIFFERENCES.values())

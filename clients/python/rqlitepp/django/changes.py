"""Applies the difference between two Django definitions to a stored table, and leaves the rest of it alone. Pure.

The stored table may come from an import or from handwritten SQL. It then spells a field's constraints differently,
declares them in other places, and has some that the model lacks. `declared` is always the set of folded names in
Meta.constraints and Meta.indexes: those belong to no field.
"""

import re
from collections.abc import Collection

from .._migrations.definition import Column, Constraint, Index, Table

_GENERATED_NAME = re.compile(r".*_[0-9A-F]{8}(_LIKE|_UNIQ)?_*")


def alter_column(table: Table, old: Column, new: Column, declared: Collection[str]) -> None:
    """`old` and `new` have the name of a column of `table`."""
    column = table.columns[new.key]
    if old.type != new.type:
        column = table.with_type(column, new.type)
    if old.is_not_null != new.is_not_null:
        column = column.with_clause("NULL", new.clause("NULL"))
    for keyword in ("DEFAULT", "COLLATE"):
        if old.clause(keyword) != new.clause(keyword):
            column = column.with_clause(keyword, new.clause(keyword))
    table.put(column)
    for constraint in old.constraints:
        if constraint not in new.constraints:
            _remove_of_field(table, constraint, declared)
    for constraint in new.constraints:
        if constraint in old.constraints:
            continue
        if constraint.keyword == "PRIMARY":
            table.remove([table.primary_key])
        # Another spelling of a UNIQUE constraint must remain when this one is removed again.
        if constraint.keyword != "REFERENCES" or not table.like(constraint):
            table.add(constraint)
    if column.type.upper() != "INTEGER" and (key := table.primary_key) and key.columns == (new.key,):
        table.remove_autoincrement()


def indexes_of_field(table: Table, column: str, unique: bool, declared: Collection[str]) -> list[Index]:
    """Those that implement db_index or unique. Django's names decide if the column has several."""
    found = [
        index
        for index in table.indexes.values()
        if (index.plain_columns, index.is_unique) == ((column,), unique) and index.name not in declared
    ]
    return [index for index in found if _GENERATED_NAME.fullmatch(index.name)] or found[:1]


def has_equivalent(table: Table, index: Index, declared: Collection[str]) -> bool:
    """For an index of db_index or unique_together, whose name is generated."""
    keys = [(one.plain_columns, one.is_unique) for one in table.indexes.values() if one.name not in declared]
    return (index.plain_columns, index.is_unique) in keys


def _remove_of_field(table: Table, constraint: Constraint, declared: Collection[str]) -> None:
    candidates = [one for one in table.like(constraint) if one.name not in declared]
    if candidates:
        table.remove([constraint if constraint in candidates else candidates[0]])
    elif constraint.keyword == "UNIQUE":
        for index in indexes_of_field(table, constraint.column, True, declared):
            del table.indexes[index.name]

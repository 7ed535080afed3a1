"""The compiler without compatibility=postgresql. It logs a warning where SQLite's meaning is likely to be a mistake."""

import functools
import logging
from datetime import datetime
from typing import Any

from sqlalchemy import AliasedReturnsRows, Join, TableClause, TextClause, types
from sqlalchemy.dialects.sqlite.base import DATETIME, SQLiteCompiler, SQLiteDialect
from sqlalchemy.sql import operators

_ARITHMETIC = (operators.add, operators.sub, operators.mul, operators.truediv)


@functools.cache
def _warn_once(problem: str) -> None:
    logging.getLogger("rqlitepp").warning("%s; for PostgreSQL's meaning, set compatibility=postgresql", problem)


def _is_temporal(element: Any) -> bool:
    affinity = getattr(element, "type", types.NULLTYPE)._type_affinity
    return affinity in (types.DateTime, types.Date, types.Time, types.Interval)


def _check_arithmetic(operator: Any, *operands: Any) -> None:
    if operator in _ARITHMETIC and any(map(_is_temporal, operands)):
        _warn_once("arithmetic on a time or an interval uses only its leading number, such as the year")


class LockingCompiler(SQLiteCompiler):
    def for_update_clause(self, select: Any, **options: Any) -> str:
        lock = select._for_update_arg
        exclusive, shared = ("NO KEY UPDATE", "KEY SHARE") if lock.key_share else ("UPDATE", "SHARE")
        found = dict.fromkeys(name for target in lock.of or () for name in self._locked_names(target))
        names = "" if "" in found else ", ".join(found)  # without OF, the rows of all tables are locked
        wait = " NOWAIT" if lock.nowait else " SKIP LOCKED" if lock.skip_locked else ""
        return f" FOR {shared if lock.read else exclusive}{names and ' OF '}{names}{wait}"

    def _locked_names(self, target: Any) -> list[str]:
        """The FROM items that a target of `of=` refers to. An empty string stands for one whose name is unknown."""
        if isinstance(target, TableClause):
            return [self.visit_table(target, ashint=True, use_schema=False)]
        if isinstance(target, AliasedReturnsRows):  # also a CTE, which has no visitor for its name alone
            return [self.visit_alias(target, ashint=True)]
        if isinstance(target, TextClause) or getattr(target, "is_literal", False):
            return [text if (text := str(target)).isidentifier() else ""]
        sources = [one for one in target._from_objects if one is not target and not isinstance(one, Join)]
        return [name for source in sources for name in self._locked_names(source)] or [""]


class Compiler(LockingCompiler):
    def visit_regexp_match_op_binary(self, binary: Any, operator: Any, **options: Any) -> str:
        """The server's REGEXP does not return NULL, so its negation would match rows that have none."""
        text, pattern = (self.process(side, **options) for side in (binary.left, binary.right))
        match = super().visit_regexp_match_op_binary(binary, operator, **options)
        return f"CASE WHEN ({text}) IS NOT NULL AND ({pattern}) IS NOT NULL THEN {match} END"

    def visit_not_regexp_match_op_binary(self, binary: Any, operator: Any, **options: Any) -> str:
        return f"(NOT {self.visit_regexp_match_op_binary(binary, operator, **options)})"

    def visit_binary(self, binary: Any, *arguments: Any, **options: Any) -> Any:
        _check_arithmetic(binary.operator, binary.left, binary.right)
        return super().visit_binary(binary, *arguments, **options)

    def visit_expression_clauselist(self, clauselist: Any, **options: Any) -> Any:
        _check_arithmetic(clauselist.operator, *clauselist.clauses)
        return super().visit_expression_clauselist(clauselist, **options)

    def visit_cast(self, cast: Any, **options: Any) -> Any:
        if _is_temporal(cast):
            _warn_once("a cast to a date or a time returns only the leading number, such as the year")
        return super().visit_cast(cast, **options)


class _DateTime(DATETIME):
    def bind_processor(self, dialect: Any) -> Any:
        encode: Any = super().bind_processor(dialect)

        def check_and_encode(value: Any) -> Any:
            if isinstance(value, datetime) and value.utcoffset():
                _warn_once("the UTC offset of a datetime parameter is ignored")
            return encode(value)

        return check_and_encode


COLSPECS = {**SQLiteDialect.colspecs, types.DateTime: _DateTime, DATETIME: DATETIME}

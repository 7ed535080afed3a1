"""The layer of the compiler that gives calls, operators and casts PostgreSQL's meaning, or refuses them."""

import re
from collections.abc import Callable
from functools import partial
from typing import Any

import sqlalchemy as sa
from sqlalchemy.sql import operators

from .._postgresql.compatibility import like_as_glob
from . import analysis, casts, documents, kinds, patterns, signatures, values
from .analysis import kind_of, unwrap
from .parameters import ParameterCompiler

Options = dict[str, Any]

_SQL_LENGTH_MAX = 2_000_000  # templates repeat their operands, so nesting multiplies the length
_LIKE = re.compile(r"(not[_ ])?(i)?(like|contains|startswith|endswith)(?:_op)?")
_AFFIXES = {"like": ("", ""), "contains": ("%", "%"), "startswith": ("", "%"), "endswith": ("%", "")}
_MIRRORED = {"<": ">", "<=": ">=", ">": "<", ">=": "<=", "=": "=", "!=": "!=", "is": "is", "is not": "is not"}
# CURRENT_TIMESTAMP has stored times without a fraction. Such a time sorts directly before its long form.
_SHORT, _LONG = "replace({}, '.000000', '')", "substr({} || '.000000', 1, 26)"
_TIME_COMPARISONS = {
    "=": "{0} IN ({long}, {short})",
    "!=": "{0} NOT IN ({long}, {short})",
    "<": "{0} < {short}",
    "<=": "{0} <= {long}",
    ">": "{0} > {long}",
    ">=": "{0} >= {short}",
    "is": "({0} IS {long} OR {0} IS {short})",
    "is not": "({0} IS NOT {long} AND {0} IS NOT {short})",
}
_UNTYPED_ADVICE = "use a timedelta for an interval, and type_coerce() for other raw SQL"
_TRANSLATED: operators.custom_op[Any] = operators.custom_op("translated")


def _is_column(element: Any) -> bool:
    return isinstance(unwrap(element), sa.ColumnClause) and not analysis.raw_sql(unwrap(element))


def _has_sql_default(column: Any) -> bool:
    bases = (base for base in getattr(unwrap(column), "base_columns", ()) if isinstance(base, sa.Column))
    defaults = (default for base in bases for default in (base.server_default, base.default, base.onupdate))
    return any(isinstance(each, sa.FetchedValue) or getattr(each, "is_clause_element", False) for each in defaults)


def _compare_times(left: Any, sign: str, right: Any, a: str, b: str) -> str:
    """`a` and `b` are the SQL of the operands. Redundant terms let either column's index, or a partial one, apply."""
    long = b if isinstance(right, sa.BindParameter) else _LONG.format(b)
    sql = _TIME_COMPARISONS[sign].format(a, long=long, short=_SHORT.format(b))
    if not _is_column(right):
        return sql
    if sign == "=" and not _has_sql_default(left) and not _has_sql_default(right):
        return f"{a} = {b}"  # SQLite builds no automatic index for IN, so a join of time series would be quadratic
    mirrored = _TIME_COMPARISONS[_MIRRORED[sign]].format(b, long=_LONG.format(a), short=_SHORT.format(a))
    return f"({sql} AND {a} {sign} {b})" if sign in ("<", ">", "!=") else f"({sql} AND {mirrored})"


def _common_kind(construct: str, *operands: Any) -> str:
    given = [kind_of(operand) for operand in operands]
    return kinds.common(given) or kinds.refuse(f"{construct} of {' and '.join(given)}", "add a cast")


def _encode_list(kind: str, items: list[Any]) -> list[Any]:
    encoded = [values.encode(kind, item) for item in items]
    return encoded + [item[:19] for item in encoded if kind in kinds.TIMESTAMPS and item and item.endswith(".000000")]


class ExpressionCompiler(ParameterCompiler):
    ordering: Callable[..., str]  # the next layer defines it

    def operand(self, element: Any, options: Options, kind: str = "unknown") -> str:
        """SQL that needs no further parentheses, converted to the kind if both kinds are known."""
        options = {**options, "add_to_result_map": None, "within_columns_clause": False}
        source, inner = kind if kind == "unknown" else kind_of(element), unwrap(element)
        if source == "literal" and kind not in ("text", "enum") and self.is_derivable(inner):
            return self.derive(inner, partial(values.encode, kind), options)
        sql: str = self.process(element, **options)
        if len(sql) > _SQL_LENGTH_MAX:
            kinds.refuse("an expression that is nested this deeply", "compute a part of it in a subquery")
        is_enclosed = element.__visit_name__ in ("grouping", "tuple") or re.fullmatch(r'[\w."]+|%\(\w+\)s', sql)
        sql = sql if is_enclosed else f"({sql})"
        return sql if source == "unknown" else casts.convert(sql, source, kind)

    def as_set(self, element: Any, options: Options) -> str:
        """The operand of IN or EXISTS, where a subquery may have many rows."""
        inner = unwrap(element)
        sql: str = self.process(inner if isinstance(inner, sa.SelectBase) else element, **options)
        return f"({sql})" if isinstance(inner, sa.SelectBase) else sql

    def visit_cast(self, cast: Any, **options: Any) -> str:
        kind = kinds.of_type(cast.type)
        if kind == "unknown":
            kinds.refuse(f"a cast to {cast.type!r}")
        if self.is_derivable(cast.clause) and kind in ("integer", "text") and cast.clause.type is cast.type:
            convert = partial(values.fit, kinds.stored_type(cast.type))  # the value can have any Python type
            return casts.restrict(f"CAST({self.derive(cast.clause, convert, options)} AS {kind})", cast.type)
        sql = self.operand(cast.clause, options, kind)
        if kind_of(cast.clause) == "unknown":
            sql = casts.convert(sql, "unknown", kind)
        return casts.restrict(sql, cast.type)

    def visit_case(self, clause: Any, **options: Any) -> str:
        kind, parts = _common_kind("CASE", *analysis.case_results(clause)), []
        tested = "unknown"
        if clause.value is not None:
            tested = _common_kind("CASE", clause.value, *(test for test, _ in clause.whens))
            parts.append(self.operand(clause.value, options, tested))
        for test, result in clause.whens:
            parts.append(f"WHEN {self.operand(test, options, tested)} THEN {self.operand(result, options, kind)}")
        if clause.else_ is not None:
            parts.append(f"ELSE {self.operand(clause.else_, options, kind)}")
        return f"CASE {' '.join(parts)} END"

    def visit_function(self, func: Any, add_to_result_map: Any = None, **options: Any) -> str:
        name, arguments = func.name.lower(), list(func.clauses)
        clauses = {"d": "", "o": options.pop("aggregate_order", ""), "w": options.pop("window", "")}
        if add_to_result_map:
            add_to_result_map(func.name, func.name, (func.name, func), func.type)
        if arguments and unwrap(arguments[-1]).__visit_name__ == "aggregate_order_by":
            ordered = unwrap(arguments[-1])
            arguments[-1], clauses["o"] = ordered.target, self.ordering([ordered.order_by], options)
        if arguments and (distinct := analysis.distinct_operand(unwrap(arguments[0]))) is not None:
            arguments[0], clauses["d"] = distinct, "DISTINCT "
            casts.require_order(kind_of(distinct))
        if (distinct := analysis.distinct_operand(func)) is not None:
            return "DISTINCT " + self._compared(distinct, kind_of(distinct), options)
        if func.packagenames == ("sqlite",) or signatures.SQLITE_FUNCTIONS.fullmatch(name):
            listed = ", ".join(self.operand(argument, options) for argument in arguments)
            return "{0}({d}{1}{o}){w}".format(self.preparer.quote(name), listed, **clauses)
        name = ".".join([*func.packagenames, name]).removeprefix("pg_catalog.")
        return self._call(name, arguments, clauses, options)

    def _call(self, name: str, arguments: list[Any], clauses: dict[str, str], options: Options) -> str:
        given = [kind_of(argument) for argument in arguments]
        construct = f"{name if name[0].isalpha() else f'the operator {name} '}({', '.join(given)})"
        found = signatures.resolve(name, given)
        if found is None or (any(clauses.values()) and "{w}" not in str(found.template)):
            kinds.refuse(construct, _UNTYPED_ADVICE if "unknown" in given else "")
        rendered = [
            self.constant(argument, construct, parameter == "document", options)
            if parameter in ("constant", "document")
            else self._argument(argument, parameter, found.common, options)
            for argument, parameter in zip(arguments, found.parameters, strict=True)
        ]
        if None in rendered:
            return "NULL"
        template = found.template
        sql = template.format(*rendered, **clauses) if isinstance(template, str) else template(*rendered)
        sql = casts.unrank(found.common, sql) if found.result == "ranked" else sql
        return sql if re.fullmatch(r"\w+\([^()]*\)", sql) else f"({sql})"

    def _argument(self, element: Any, parameter: str, common: str, options: Options) -> str:
        if parameter == "any":
            return str(self.process(element, **options))
        if parameter == "member":
            return documents.from_sql(self.operand(element, options), kind_of(element))
        kind = {"T": common, "ranked": common, "string": "text", "printed": "text"}
        sql = self.operand(element, options, kind.get(parameter, parameter))
        if parameter == "printed" and kind_of(element) == "boolean":
            return f"substr({sql}, 1, 1)"
        return casts.rank(common, sql) if parameter == "ranked" else sql

    def visit_extract(self, extract: Any, **options: Any) -> Any:
        return self.process(analysis.rewrite(extract), **{**options, "add_to_result_map": None})

    def _visit_as_call(self, element: Any, operator: Any, **options: Any) -> Any:
        return self.visit_extract(element, **options)

    visit_neg_unary_operator = visit_concat_op_expression_clauselist = _visit_as_call
    visit_add_expression_clauselist = visit_mul_expression_clauselist = _visit_as_call

    def visit_binary(self, binary: Any, override_operator: Any = None, *arguments: Any, **options: Any) -> Any:
        """The base class records which tables are joined, and then calls visit_custom_op_binary()."""
        if binary.operator is operators.function_as_comparison_op:
            return super().visit_binary(binary, None, *arguments, **options)
        return super().visit_binary(binary, _TRANSLATED, *arguments, **options)

    def visit_custom_op_binary(self, element: Any, operator: Any, **options: Any) -> Any:
        name, left, right = analysis.operator_name(element.operator), element.left, element.right
        negation = "NOT " if name.startswith("not") else ""
        if (negated := analysis.operand_of_bare_not(left)) is not None:
            return self._within_not(element, negated, options)
        if isinstance(unwrap(right), sa.CollectionAggregate):
            kinds.refuse("ANY or ALL", "use in_() or not_in()")
        if like := _LIKE.fullmatch(name):
            return self._like(element, negation, bool(like[2]), _AFFIXES[like[3]], options)
        if name in ("in_op", "not_in_op"):
            return self._in(left, negation, right, options)
        if name in ("between_op", "not_between_op"):
            bounds = list(unwrap(right).clauses)
            ranges = (
                f"{self._compare(left, '>=', low, options)} AND {self._compare(left, '<=', high, options)}"
                for low, high in ([bounds, bounds[::-1]] if element.modifiers.get("symmetric") else [bounds])
            )
            return f"{negation}({' OR '.join(ranges)})"
        if name == "collate":
            collation = "BINARY" if right.collation in ("C", "POSIX") else self.process(right, **options)
            return f"{self.operand(left, options)} COLLATE {collation}"
        if name in _MIRRORED and (name not in ("=", "!=") or kind_of(left) not in kinds.JSON):
            return self._compare(left, name, right, options)
        return self._visit_as_call(element, operator, **options)

    def _within_not(self, binary: Any, left: Any, options: Options) -> str:
        """PostgreSQL reads NOT a IS NULL as NOT (a IS NULL). The SQL of an empty list has a fixed result, though."""
        inner = binary._clone()
        inner.left = left
        sql = f"(NOT ({self.visit_custom_op_binary(inner, _TRANSLATED, **options)}))"
        if not getattr(binary.right, "expanding", False):
            return sql
        if_empty = int(binary.operator is operators.not_in_op)
        return f"iif((NULL IN {self.as_set(binary.right, options)}) IS NULL, {sql}, {if_empty})"

    def _compare(self, left: Any, sign: str, right: Any, options: Options) -> str:
        """Leaves a column as it is where possible, so that its index applies."""
        if isinstance(unwrap(right), sa.Null):
            return f"{self.operand(left, options)} {sign.upper()} NULL"
        if isinstance(left, sa.Tuple) and isinstance(right, sa.Tuple):
            return self._compare_rows(list(zip(left.clauses, right.clauses, strict=True)), sign, options)
        is_reversed = not _is_column(left) and (_is_column(right) or (right._from_objects and not left._from_objects))
        if is_reversed and kind_of(right) in kinds.TEMPORAL:
            return self._compare(right, _MIRRORED[sign], left, options)
        kind = kind_of(left)
        if isinstance(kind, kinds.EnumKind) and sign[0] in "<>" and isinstance(right, sa.BindParameter):
            label = self.constant(right, "a comparison", True, options)
            if label in kind.labels:
                cut = kind.labels.index(label) + (sign in ("<=", ">"))
                if labels := kind.labels[:cut] if sign[0] == "<" else kind.labels[cut:]:
                    return f"{self.operand(left, options)} IN ({', '.join(map(values.quote, labels))})"
        a, b = self._comparable(left, sign, right, options)
        return _compare_times(left, sign, right, a, b) if kind in kinds.TIMESTAMPS else f"{a} {sign.upper()} {b}"

    def _compare_rows(self, pairs: list[tuple[Any, Any]], sign: str, options: Options) -> str:
        if sign[0] not in "<>":
            conjunction = " AND " if sign in ("=", "is") else " OR "
            return f"({conjunction.join(self._compare(a, sign, b, options) for a, b in pairs)})"
        left, right = zip(*(self._comparable(a, sign, b, options) for a, b in pairs), strict=True)
        forms = [(_LONG if "<" in sign else _SHORT) if kind_of(a) in kinds.TIMESTAMPS else "{}" for a, _ in pairs]
        row = f"({', '.join(forms)})"
        sides = dict.fromkeys([f"({', '.join(left)})", row.format(*left)])  # the first is for an index
        return f"({' AND '.join(f'{side} {sign} {row.format(*right)}' for side in sides)})"

    def _comparable(self, left: Any, sign: str, right: Any, options: Options) -> list[str]:
        kind = _common_kind("a comparison", left, right)
        if kind in kinds.TIMESTAMPS and kind_of(left) == "date":
            moment = casts.convert(self.operand(right, options), "date", kind)
            return [self.operand(left, options), f"replace({moment}, ' 00:00:00.000000', '')"]
        sides = [self._compared(side, kind, options) for side in (left, right)]
        return [casts.rank(kind, side) for side in sides] if sign[0] in "<>" else sides

    def _compared(self, element: Any, kind: str, options: Options) -> str:
        sql = self.operand(element, options, "unknown" if kind_of(element) in kinds.NUMBERS else kind)
        if kind not in kinds.ADDRESSES:  # their text is normalized, but has another order
            casts.require_order(kind)
        return sql

    def _in(self, left: Any, negation: str, right: Any, options: Options) -> str:
        inner = unwrap(right)
        is_list = inner.__visit_name__ == "clauselist"
        members = list(inner.clauses) if is_list else [right]
        kind = "unknown" if isinstance(left, sa.Tuple) else _common_kind("IN", left, *members)
        is_parsed = kind_of(right) == "literal" and kind not in ("text", "enum", "unknown")
        if is_list and not isinstance(left, sa.Tuple):
            forms = (_LONG, _SHORT) if kind in kinds.TIMESTAMPS else ("{}",)
            items = (form.format(self._compared(member, kind, options)) for member in members for form in forms)
            listed = f"({', '.join(items)})"
        elif self.is_derivable(inner) and (kind in kinds.TIMESTAMPS or is_parsed):
            listed = self.derive(inner, partial(_encode_list, kind), options)
        elif kind in kinds.TIMESTAMPS and isinstance(inner, sa.SelectBase):
            time = casts.convert("_time", kind_of(right), kind)
            both = f"SELECT iif(column1, {_LONG.format(time)}, {_SHORT.format(time)}) FROM _times, (VALUES (0), (1))"
            listed = f"(WITH _times(_time) AS {self.as_set(right, options)} {both})"
        else:
            listed = self.as_set(right, options)
        return f"({self._compared(left, kind, options)} {negation}IN {listed})"

    def _like(self, binary: Any, negation: str, ignores_case: bool, affixes: tuple[str, str], options: Options) -> str:
        escape = "\\" if binary.modifiers.get("escape") is None else binary.modifiers["escape"]
        if kind_of(binary.left) not in ("text", "literal", "unknown"):
            kinds.refuse(f"LIKE on the type {kind_of(binary.left)}", "add a cast")
        text, pattern = self.operand(binary.left, options), unwrap(binary.right)
        if escape and self.is_derivable(pattern) and kind_of(pattern) in ("literal", "unknown"):
            glob = self.derive(pattern, lambda value: like_as_glob(str(value).join(affixes), escape), options)
        else:
            middle = self.operand(binary.right, options, "text")
            glob = patterns.glob_in_sql(f"'{affixes[0]}' || {middle} || '{affixes[1]}'", escape)
        if ignores_case:
            text, glob = f"unicode_lower({text})", f"unicode_lower({glob})"
        return f"{text} {negation}GLOB {glob}"

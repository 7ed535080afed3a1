"""The kind that PostgreSQL gives an expression. SQLAlchemy's own type is often missing, or only that of an operand."""

import functools
import re
from typing import Any

import sqlalchemy as sa
from sqlalchemy.sql import elements, functions, operators, selectable

from . import kinds, signatures

COMPARISONS = {"eq": "=", "ne": "!=", "lt": "<", "le": "<=", "gt": ">", "ge": ">="}
_OPERATORS = {
    **COMPARISONS,
    "add": "+",
    "sub": "-",
    "mul": "*",
    "mod": "%",
    "concat_op": "||",
    "bitwise_and_op": "&",
    "bitwise_or_op": "|",
    "bitwise_xor_op": "#",
    "json_getitem_op": "->",
    "json_path_getitem_op": "#>",
    "regexp_match_op": "~",
    "not_regexp_match_op": "!~",
    "regexp_replace_op": "regexp_replace",
    "is_": "is",
    "is_not_distinct_from": "is",
    "is_not": "is not",
    "is_distinct_from": "is not",
    "<>": "!=",
}
_RAW_KINDS = {r"-?\d+": "integer", r"-?\d+\.\d+": "numeric", r"'([^']|'')*'": "literal"}
# The attribute that holds the value of a construct, by its __visit_name__.
_WRAPPERS = {
    "label": "element",
    "grouping": "element",
    "label_reference": "element",
    "type_coerce": "typed_expression",
}
_MODIFIERS = {"over": "element", "funcfilter": "func", "aggregateorderby": "element", "aggregate_order_by": "target"}


def unwrap(element: Any, stop_at: str = "") -> Any:
    while element.__visit_name__ in _WRAPPERS and element.__visit_name__ != stop_at:
        element = getattr(element, _WRAPPERS[element.__visit_name__])
    return element


def operand_of_bare_not(element: Any) -> Any:
    """The operand of a NOT that SQLAlchemy renders without parentheses, or None."""
    element = unwrap(element, stop_at="grouping")
    is_bare = isinstance(element, elements.AsBoolean) and element.operator is operators.is_false
    return element.element if is_bare else None


def raw_sql(element: Any) -> str:
    """The text of text() or literal_column(), and otherwise nothing."""
    if isinstance(element, sa.TextClause):
        return str(element.text)
    return str(element.name) if isinstance(element, sa.ColumnClause) and element.is_literal else ""


def operator_name(operator: Any) -> str:
    name: str = getattr(operator, "opstring", operator.__name__).strip().lower()
    return _OPERATORS.get(name, name)


def _is_json_conversion(binary: Any) -> bool:
    """Such as as_integer()."""
    is_item = binary.operator in (operators.json_getitem_op, operators.json_path_getitem_op)
    return is_item and kinds.of_type(binary.type) not in kinds.JSON


def rewrite(element: Any) -> Any:
    """The operator or extract() as a call or a cast, like the SQL that PostgreSQL would receive."""
    if isinstance(element, sa.Extract):
        return sa.Function("extract", _string(element.field), element.expr)
    if isinstance(element, sa.UnaryExpression):
        return sa.Function("-", element.element)
    name = operator_name(element.operator)
    if isinstance(element, elements.ExpressionClauseList):
        return functools.reduce(functools.partial(sa.Function, name), element.clauses)
    left, right = element.left, element.right
    if name == "at time zone":
        return sa.Function("timezone", right, left)
    if name == "floordiv":
        is_whole = left.type._type_affinity is right.type._type_affinity is sa.Integer
        return sa.Function("/", left, right) if is_whole else sa.func.floor(sa.Function("/", left, right))
    if _is_json_conversion(element):
        return sa.cast(sa.Function(name + ">", left, right), element.type)
    flags = [_string(element.modifiers["flags"])] if element.modifiers.get("flags") else []
    return sa.Function(name, left, *(unwrap(right).clauses if name == "regexp_replace" else [right]), *flags)


def _string(text: str) -> Any:
    return sa.literal_column("'" + text.replace("'", "''") + "'")


def distinct_operand(element: Any) -> Any:
    """The operand of distinct() or func.distinct(), or None."""
    if isinstance(element, functions.Function) and element.name.lower() == "distinct" and len(element.clauses) == 1:
        return element.clauses.clauses[0]
    is_distinct = isinstance(element, sa.UnaryExpression) and element.operator is operators.distinct_op
    return element.element if is_distinct else None


def case_results(case: Any) -> list[Any]:
    return [result for _, result in case.whens] + ([] if case.else_ is None else [case.else_])


def kinds_of_columns(select: Any) -> list[str]:
    select = _without_parentheses(select)
    return [kind_at(select, position) for position in range(len(select._all_selected_columns))]


def _without_parentheses(select: Any) -> Any:
    return select.element if isinstance(select, selectable.SelectStatementGrouping) else select


def kind_at(select: Any, position: int) -> str:
    select = _without_parentheses(select)
    if isinstance(select, sa.CompoundSelect):
        return kinds.common(kind_at(part, position) for part in select.selects) or "unknown"
    columns = select._all_selected_columns
    return kind_of(columns[position]) if position < len(columns) else "unknown"


def kind_of(element: Any) -> str:
    inferred = _infer(element)
    if inferred not in (None, "unknown"):
        return inferred or "unknown"
    is_guess = inferred == "unknown" and element.__visit_name__ != "type_coerce"
    declared = kinds.of_type(getattr(element, "type", sa.types.NULLTYPE))
    return "unknown" if is_guess and declared == "integer" else declared


def _infer(element: Any) -> str | None:
    """None if the declared type applies."""
    if inner := _WRAPPERS.get(element.__visit_name__) or _MODIFIERS.get(element.__visit_name__):
        return kind_of(getattr(element, inner))
    if isinstance(element, sa.BindParameter):
        return "literal" if kinds.of_type(element.type) == "text" else None
    if text := raw_sql(element):
        return next((kind for pattern, kind in _RAW_KINDS.items() if re.fullmatch(pattern, text)), None)
    if isinstance(element, sa.ColumnClause):
        sources = getattr(element._deannotate(), "_proxies", ())
        return kinds.common(map(kind_of, sources)) if sources else None
    if isinstance(element, selectable.SelectBase):
        return kinds.common([kind_at(element, 0)])
    if isinstance(element, sa.Case):
        return kinds.common(map(kind_of, case_results(element)))
    return _infer_call(element)


def _infer_call(element: Any) -> str | None:
    if (distinct := distinct_operand(element)) is not None:
        return kind_of(distinct)
    if isinstance(element, functions.Function):
        found = signatures.resolve(element.name.lower(), [kind_of(argument) for argument in element.clauses])
        if found is None or element.packagenames == ("sqlite",):
            return None
        return found.common if found.result in signatures.GENERIC else found.result
    if isinstance(element, sa.UnaryExpression):
        if element.operator is operators.inv:
            return "boolean"
        return kind_of(element.element) if element.operator is operators.neg else None
    if isinstance(element, sa.BinaryExpression | elements.ExpressionClauseList):
        return "boolean" if operators.is_boolean(element.operator) else kind_of(rewrite(element))
    return "numeric" if isinstance(element, sa.Extract) else None

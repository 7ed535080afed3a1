"""The type that PostgreSQL gives an expression, and the two ways to refuse a construct. Pure.

An `output_field` only tells Django how to read the result. It does not decide whether a division drops the remainder.
"""

from collections.abc import Iterable
from decimal import Decimal
from typing import Any, NoReturn

from django.core.exceptions import FieldError
from django.db import NotSupportedError, models
from django.db.models import expressions, functions
from django.db.models.sql import Query, compiler

from .._postgresql.compatibility import refusal
from .templates import Sql

NUMBERS, TIMESTAMPS = ("integer", "numeric", "float"), ("timestamp", "timestamptz")
ELEMENTS = ("boolean", "integer", "text")  # of the arrays that JSON holds without a conversion
FIELDS = {
    "boolean": models.BooleanField(),
    "bytea": models.BinaryField(),
    "date": models.DateField(),
    "float": models.FloatField(),
    "inet": models.GenericIPAddressField(),
    "integer": models.BigIntegerField(),
    "interval": models.DurationField(),
    "jsonb": models.JSONField(),
    "numeric": models.DecimalField(),
    "text": models.TextField(),
    "time": models.TimeField(),
    "timestamp": models.DateTimeField(),
    "timestamptz": models.DateTimeField(),
    "uuid": models.UUIDField(),
}
_TYPES = {field.get_internal_type(): name for name, field in FIELDS.items()} | {"ArrayField": "array"}
_TYPES |= dict.fromkeys(("CharField", "SlugField", "FileField", "FilePathField"), "text")
_NARROW_TO_WIDE = ("", "text", *NUMBERS, "interval", "time", "date", *TIMESTAMPS)
_LIKE_ARGUMENTS = {"ABS", "COALESCE", "GREATEST", "LEAST", "MAX", "MIN", "NULLIF", "SUM"}
_FLOAT_FOR_INTEGERS = {"CEIL", "CEILING", "EXP", "FLOOR", "LN", "POWER", "SIGN", "SQRT"}
_NUMERIC_FOR_INTEGERS = {"AVG", "STDDEV_POP", "STDDEV_SAMP", "VAR_POP", "VAR_SAMP"}
_RESULTS = {"COUNT": "integer", "DATE": "date", "LENGTH": "integer", "LOG": "numeric", "ROUND": "numeric"}


class Compiled(models.Expression):
    """Puts SQL back into a tree of expressions."""

    def __init__(self, sql: Sql, output_field: Any = None) -> None:
        super().__init__(output_field)
        self.sql = sql

    def as_sql(self, *_: Any) -> Sql:
        return self.sql[0], list(self.sql[1])


def overrides(node: Any, *methods: str) -> bool:
    """Whether code outside of Django defines one of the methods."""
    return any(not getattr(node, name).__module__.startswith("django.") for name in methods if hasattr(node, name))


def refuse(construct: str, advice: str = "") -> NoReturn:
    raise NotSupportedError(refusal(construct, advice))


def refused(construct: str) -> str:
    """SQL for a refusal that depends on the data."""
    return f"raise_error('{refusal(construct)}')"


def stored_field(field: Any) -> Any:
    while getattr(field, "generated", False) or getattr(field, "is_relation", False):
        field = field.target_field if field.is_relation else field.output_field
    return field


def _is_array(kind: type) -> bool:
    """The internal type of a subclass of ArrayField is the subclass's name."""
    return any(base.__module__ == "django.contrib.postgres.fields.array" for base in kind.__mro__)


def check_field(field: Any) -> None:
    if _is_array(type(field)):
        if field_type(field.base_field) not in ELEMENTS:
            refuse(f"an ArrayField of {type(field.base_field).__name__}", "use a JSONField")
    elif any(kind.__module__.startswith("django.contrib.postgres") for kind in type(field).__mro__):
        refuse(f"the {type(field).__name__} {field.name}", "use a JSONField or ordinary columns")


def field_type(field: Any) -> str:
    field = stored_field(field)
    name = "ArrayField" if _is_array(type(field)) else field.get_internal_type()
    return "integer" if name.endswith(("IntegerField", "AutoField")) else _TYPES.get(name, "")


def declared_type(node: Any) -> str:
    try:
        return field_type(node.output_field)
    except (AttributeError, FieldError):
        return ""


def function_name(node: Any) -> str:
    return str(node.extra.get("function", node.function) or "").upper() if isinstance(node, models.Func) else ""


def unwrapped(node: Any) -> Any:
    wrappers = (expressions.Ref, expressions.DatabaseDefault, models.ExpressionWrapper, models.Window, models.Subquery)
    if type(node) in (*wrappers, compiler.PositionRef) and getattr(node, "extra", {}).get("template") is None:
        return unwrapped(node.get_source_expressions()[0])
    if isinstance(node, Query) and len(selected := [*node.select, *node.annotation_select.values()]) == 1:
        return unwrapped(selected[0])
    return node


def widest(types: Iterable[str]) -> str:
    return max(types, key=lambda name: (*_NARROW_TO_WIDE, name).index(name), default="")


def type_of(node: Any) -> str:
    """It is empty for NULL and for an unknown type."""
    inner = unwrapped(node)
    if isinstance(inner, models.Value):
        return _literal_type(inner)
    if isinstance(inner, functions.Extract):
        return "numeric"
    if isinstance(inner, expressions.CombinedExpression):
        return _operator_type(inner) or declared_type(node)
    return _function_type(inner) or declared_type(inner) or declared_type(node)


def _literal_type(node: Any) -> str:
    """Django sends literals to PostgreSQL, where 2.0 is numeric, and Decimal(2) is an integer."""
    declared = declared_type(node)
    if node.value is None and declared != "jsonb":
        return ""
    if declared == "numeric" and str(node.value).lstrip("-").isdigit():
        return "integer"
    return "numeric" if declared == "float" else declared


def _operator_type(node: Any) -> str:
    if isinstance(node, expressions.TemporalSubtraction):
        return "interval"
    types = {type_of(node.lhs), type_of(node.rhs)}
    if types in ({"date", "interval"}, {"date", "time"}):
        return "timestamp"
    if node.connector == "-" and types <= {"date", *TIMESTAMPS}:
        return "interval"
    return "float" if node.connector == "^" and types == {"integer"} else widest(types)


def _function_type(node: Any) -> str:
    name = function_name(node)
    if name not in {"MOD", *_LIKE_ARGUMENTS, *_FLOAT_FOR_INTEGERS, *_NUMERIC_FOR_INTEGERS}:
        return widest(map(type_of, _inputs(node))) if isinstance(node, models.Case) else _RESULTS.get(name, "")
    common = widest(map(type_of, _inputs(node)))
    if common != "integer":
        return "numeric" if name == "MOD" else common
    if name in _NUMERIC_FOR_INTEGERS or (name == "SUM" and _is_bigint(node.source_expressions[0])):
        return "numeric"
    return "float" if name in _FLOAT_FOR_INTEGERS else common


def _is_bigint(node: Any) -> bool:
    node = unwrapped(node)
    if isinstance(node, expressions.Col | functions.Cast):
        return isinstance(stored_field(node.output_field), models.BigIntegerField)
    return function_name(node) in ("COUNT", "SUM") or any(map(_is_bigint, _inputs(node)))


def _inputs(node: Any) -> list[Any]:
    if isinstance(node, models.Case):
        return [*(case.result for case in node.cases), node.default]
    return list(node.source_expressions if isinstance(node, models.Func) else node.get_source_expressions())


def scale_of(node: Any) -> int | None:
    """The most decimal places that an exact number can have, if that is known."""
    node = unwrapped(node)
    if (kind := type_of(node)) != "numeric":
        return 0 if kind == "integer" or (isinstance(node, models.Value) and node.value is None) else None
    name = getattr(node, "connector", None) or function_name(node)
    if isinstance(node, models.Value):
        exponent = Decimal(str(node.value)).as_tuple().exponent
        return max(-exponent, 0) if isinstance(exponent, int) else None
    if isinstance(node, expressions.Col | functions.Cast):
        return getattr(stored_field(node.output_field), "decimal_places", None)
    if isinstance(node, functions.Extract) or name in ("CEILING", "FLOOR", "SIGN"):
        return 6 if getattr(node, "lookup_name", "") in ("epoch", "second") else 0
    if isinstance(node, functions.Round) and isinstance(places := node.source_expressions[1], models.Value):
        return max(int(places.value), 0)
    if name not in {"+", "-", "*", "%%", "MOD", *_LIKE_ARGUMENTS} and not isinstance(node, models.Case):
        return None
    scales = [scale for scale in map(scale_of, _inputs(node)) if scale is not None]
    return None if len(scales) < len(_inputs(node)) else sum(scales) if name == "*" else max(scales)

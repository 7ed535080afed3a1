"""Operators and scalar functions with PostgreSQL's meaning. A function is known by its name in SQL, so Lower("a") and
Func("a", function="lower") are the same. A name that is not listed here is refused."""

from typing import Any

from django.db import models
from django.db.models import functions

from .._postgresql.casts import DJANGO_TIMESTAMP, HALF_TO_EVEN
from .._postgresql.compatibility import ROUND_DECIMAL
from .._time_zones import offset_template
from .pg_casts import coerced, converted
from .pg_types import NUMBERS, TIMESTAMPS, declared_type, function_name, refuse, scale_of, type_of, unwrapped
from .templates import Sql, fill, joined

_DAY = 86_400_000_000
RANDOM_UUID = "replace(uuid4(), '-', '')"
_MICROSECONDS = dict.fromkeys(("date", *TIMESTAMPS), "unixepoch_us({a})") | {
    "integer": f"{{a}} * {_DAY}",
    "interval": "CAST({a} AS INTEGER)",
    "time": "unixepoch_us('1970-01-01 ' || {a})",
    "": "{a}",
}
_INTERVAL_PARTS = {"day": "/ 86400", "hour": "/ 3600 % 24", "minute": "/ 60 % 60", "second": "% 60"}
_FROM_MICROSECONDS = dict.fromkeys(TIMESTAMPS, DJANGO_TIMESTAMP) | {
    "date": "substr(datetime_us({a}), 1, 10)",
    "interval": "{a}",
    "time": f"substr({DJANGO_TIMESTAMP}, 12)",
}


def _partial(name: str, *arguments: str) -> str:
    """Outside of a function's domain, SQLite returns NULL or infinity."""
    error = f"CASE WHEN {' + '.join(arguments)} IS NOT NULL THEN raise_error('input of {name}() is out of range') END"
    return f"coalesce(nullif({name}({', '.join(arguments)}), 9e999), {error})"


_TEMPLATES = {  # by name and number of arguments
    **{(name.upper(), 1): _partial(name, "{a}") for name in ("acos", "asin", "exp", "ln", "log", "sqrt")},
    ("ASCII", 1): "iif({a} = '', 0, unicode({a}))",
    ("CHR", 1): "CASE WHEN {a} BETWEEN 1 AND 1114111 THEN char({a}) "
    "WHEN {a} IS NOT NULL THEN raise_error('input of chr() is out of range') END",
    ("COT", 1): "iif({a} = 0, 9e999, 1 / tan({a}))",
    ("GEN_RANDOM_UUID", 0): RANDOM_UUID,
    ("LEFT", 2): "substr({a}, 1, iif({b} < 0, max(length({a}) + {b}, 0), {b}))",
    ("LOG", 2): _partial("log", "{a}", "{b}").replace(
        "log({a}, {b})", "iif({a} > 1, log({a}, {b}), ln({b}) / ln({a}))"
    ),
    ("LOWER", 1): "unicode_lower({a})",
    ("POWER", 2): _partial("power", "{a}", "{b}"),
    ("REPLACE", 3): "CASE WHEN {c} IS NOT NULL THEN replace({a}, {b}, {c}) END",
    ("RIGHT", 2): "substr({a}, 1 + iif({b} < 0, -{b}, max(length({a}) - {b}, 0)))",
    ("ROUND", 2): "iif({b} < 0, round({a} / power(10, -{b})) * power(10, -{b}), "
    f"{ROUND_DECIMAL.format('{a}', '{b}')})",
    ("STRPOS", 2): "instr({a}, {b})",
    ("SUBSTRING", 2): "substr({a}, max({b}, 1))",
    ("SUBSTRING", 3): "iif({c} < 0 AND {a} || {b} IS NOT NULL, raise_error('negative substring length not allowed'), "
    "substr({a}, max({b}, 1), max({c} + min({b}, 1) - 1, 0)))",
    ("UPPER", 1): "unicode_upper({a})",
    ("UUID_GENERATE_V4", 0): RANDOM_UUID,
}
_SAME = set(
    """ABS ATAN ATAN2 AVG CEIL CEILING COS COUNT CUME_DIST DEGREES DENSE_RANK FIRST_VALUE FLOOR INSTR LAG LAST_VALUE
    LEAD LENGTH LTRIM MAX MD5 MIN NTH_VALUE NTILE PERCENT_RANK PI RADIANS RANK ROW_NUMBER RTRIM SIGN SIN SUM TAN
    TRIM""".split()
)
_SAME_AS_DJANGO_CLASS = set("LPAD RANDOM REPEAT REVERSE RPAD SHA1 SHA224 SHA256 SHA384 SHA512 UUIDV4 UUIDV7".split())
# Each NULL is replaced by a value that loses against any other.
_EXTREMES = {"GREATEST": ("max", "-9e999"), "LEAST": ("min", "x''")}


def function(compiler: Any, node: Any) -> Sql | None:
    name, arguments = function_name(node), node.source_expressions
    is_django_class = type(node).__module__.startswith("django.db.models.functions")
    if not name or name in _SAME or (name in _SAME_AS_DJANGO_CLASS and is_django_class):
        return None
    if node.extra.get("template", node.template) not in (models.Func.template, "%(function)s()"):
        refuse(f"a template for the function {name}", "give its class an as_sqlite() method")
    if name in ("COALESCE", "NULLIF", *_EXTREMES):
        return _choice(compiler, node, name)
    if name == "MOD":
        return _arithmetic(compiler, node, "%", *arguments)
    if name == "CONCAT":
        return concat(compiler, node)
    if name == "NOW":
        return now(compiler, node)
    if name in ("DATE", "ROUND") and len(arguments) == 1:
        return converted(compiler, arguments[0], "date" if name == "DATE" else "integer")
    template = _TEMPLATES.get((name, len(arguments)))
    if not template or (name == "SUBSTRING" and type_of(arguments[1]) == "text"):
        refuse(f"the function {name}", "to call a function of SQLite, give its class an as_sqlite() method")
    return fill(template, **dict(zip("abc", map(compiler.operand, arguments), strict=False)))


def _choice(compiler: Any, node: Any, name: str) -> Sql:
    common = type_of(node)
    if name != "COALESCE" and common in ("array", "bytea", "inet", "jsonb"):
        refuse(f"{name} of {common}")
    values = [compiler.operand(coerced(one, common)) for one in node.source_expressions]
    if name not in _EXTREMES:
        return fill(name + "{a}", a=joined(", ", values))
    extreme, loser = _EXTREMES[name]
    candidates = joined(", ", [*(fill(f"ifnull({{a}}, {loser})", a=value) for value in values), (loser, ())])
    winner = fill(f"nullif({extreme}{{a}}, {loser})", a=candidates)
    return fill("coalesce{a}", a=joined(", ", [winner, *values])) if common == "float" else winner


def case(compiler: Any, node: Any) -> Any:
    node, common = node.copy(), type_of(node)
    node.cases, node.default = [one.copy() for one in node.cases], coerced(node.default, common)
    for one in node.cases:
        one.result = coerced(one.result, common)
    return compiler.as_on_sqlite(node)


def concat(compiler: Any, node: Any) -> Sql:
    if not isinstance(node, functions.ConcatPair) and "boolean" in map(type_of, node.source_expressions):
        refuse("the function CONCAT of a Boolean", "use Concat")
    return fill("concat{a}", a=joined(", ", [converted(compiler, one, "text") for one in node.source_expressions]))


def now(compiler: Any, _: Any) -> Sql:
    zone = compiler.connection.timezone_name
    shift = "" if zone == "UTC" else f", ({offset_template(zone)}) || ' seconds'"
    return fill(f"replace(strftime('%Y-%m-%d %H:%M:%f000', {{t}}{shift}), '.000000', '')", t=("'now'", ()))


def extract(compiler: Any, node: Any) -> Sql | None:
    source, part = type_of(node.lhs), node.lookup_name.lower()
    calendar(compiler, node)
    if part == "epoch":
        value = _microseconds(compiler, node.lhs)
        if source in TIMESTAMPS:
            value = compiler.connection.ops.local_microseconds(compiler.operand(node.lhs), node.get_tzname())
        return fill("({a} / 1e6)", a=value)
    if source != "interval":
        return None
    # Any other interval can have 30 hours, or one day and six hours, and is stored alike for both.
    if part not in _INTERVAL_PARTS or not isinstance(unwrapped(node.lhs), models.expressions.TemporalSubtraction):
        refuse(f"Extract of {part} from this interval", "extract the epoch")
    return fill(f"({{a}} / 1000000 {_INTERVAL_PARTS[part]})", a=compiler.operand(node.lhs))


def calendar(_: Any, node: Any) -> Sql | None:
    """AT TIME ZONE converts a timestamp without a zone in the opposite direction."""
    source = unwrapped(node.lhs)
    is_naive = type_of(source) == "timestamp" or isinstance(source, functions.datetime.TruncBase)
    if is_naive and declared_type(node.lhs) in TIMESTAMPS and node.get_tzname() not in (None, "UTC"):
        refuse(f"{type(node).__name__} of a timestamp without a time zone", "pass tzinfo=datetime.UTC")
    return None


def operator(compiler: Any, node: Any) -> Sql | None:
    symbol, result, types = node.connector.replace("%%", "%"), type_of(node), {type_of(node.lhs), type_of(node.rhs)}
    bound = {"+": [], "-": [node.rhs]}.get(symbol, [node.lhs, node.rhs])
    if any(getattr(unwrapped(one), "lookup_name", "") == "week_day" for one in bound):
        # For PostgreSQL, Django writes EXTRACT(DOW ...) + 1 without parentheses, so the operator applies to a part.
        refuse(f"ExtractWeekDay as an operand of {symbol}", "cast it to an IntegerField first")
    if symbol in ("+", "-") and result in _FROM_MICROSECONDS and types <= _MICROSECONDS.keys():
        total = fill(f"{{a}} {symbol} {{b}}", a=_microseconds(compiler, node.lhs), b=_microseconds(compiler, node.rhs))
        return fill(_FROM_MICROSECONDS[result], a=total)
    if symbol in ("*", "/") and result == "interval":
        return fill(HALF_TO_EVEN, a=_arithmetic(compiler, node, symbol, node.lhs, node.rhs))
    if result not in ("", *NUMBERS) and (symbol, result) != ("||", "text"):
        refuse(f"the operator {symbol} for {' and '.join(sorted(types))}")
    if symbol == "^":
        return fill(_TEMPLATES["POWER", 2], a=compiler.operand(node.lhs), b=compiler.operand(node.rhs))
    return _arithmetic(compiler, node, symbol, node.lhs, node.rhs) if symbol in ("+", "-", "*", "/", "%") else None


def _microseconds(compiler: Any, node: Any) -> Sql:
    return fill(_MICROSECONDS[type_of(node)], a=compiler.operand(node))


def _arithmetic(compiler: Any, node: Any, symbol: str, left: Any, right: Any) -> Sql:
    template, scale = f"({{a}} {symbol} {{b}})", scale_of(node)
    if type_of(node) not in ("integer", ""):
        if symbol == "/":
            template = "(CAST({a} AS REAL) / {b})"
        elif symbol == "%":
            exact = f"(mod(round({{a}} * 1e{scale}), round({{b}} * 1e{scale})) / 1e{scale})"
            template = "mod({a}, {b})" if scale is None else exact
        elif scale:
            template = f"round({template}, {scale})"  # so that 0.1 + 0.2 equals 0.3
    if symbol in "/%" and not (isinstance(right, models.Value) and right.value):
        template = f"iif({{b}} = 0 AND {{a}} IS NOT NULL, raise_error('division by zero'), {template})"
    return fill(template, a=compiler.operand(left), b=compiler.operand(right))

"""The values that DDL stores with compatibility=postgresql: server defaults, and the results of a change of type.

Each has the encoding of a bound parameter of that type. A spelling that is not known to mean the same is refused.
"""

import contextlib
import itertools
import re
from decimal import ROUND_HALF_UP, Decimal
from typing import Any

from sqlalchemy.dialects.postgresql.base import PGDialect
from sqlalchemy.exc import CompileError

from .._errors import DataError
from .._migrations.definition import normalized, unparenthesized
from .._postgresql.compatibility import ROUND_DECIMAL
from . import casts
from .kinds import ADDRESSES, refuse
from .values import encode, quote

# By the names of types in both databases. Any other type, such as an enum, is "text".
_KINDS = {
    "boolean": "BOOL(EAN)?",
    "integer": r"(SMALL|BIG)?INT(EGER|\d)?",
    "float": r"REAL|FLOAT\d?|DOUBLE",
    "numeric": "NUMERIC|DECIMAL",
    "timestamp": "DATETIME|TIMESTAMP(TZ)?",
    "jsonb": "JSON(B|_TEXT)?",
    "bytea": "BLOB|BYTEA",
    **{kind: kind for kind in ("date", "time", "interval", "uuid", *ADDRESSES)},
}
_NUMBER = r"[-+]?(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?"
_TYPE = r'[\w."]+(?: varying| precision)?(?: ?\([\d, ]+\))?(?: with(?:out)? time zone)?'
_UTC = "'utc'(?:::text)?"
_CLOCK = r"(now|(transaction|statement|clock)_timestamp)\(\)|(current_|local)timestamp(\([3-6]\))?"
_NOW = "strftime('%Y-%m-%d %H:%M:%f', 'now') || '000'"
_NEW_UUID = "replace(gen_random_uuid(), '-', '')"
_GENERATORS = {  # the type of each, and its SQL
    rf"{_CLOCK}|timezone\({_UTC}, *({_CLOCK})\)": ("TIMESTAMP", _NOW),
    "current_date": ("DATE", "CURRENT_DATE"),
    "current_time|localtime": ("TIME", f"substr({_NOW}, 12)"),
    r"(\w+\.)?(gen_random_uuid|uuid_generate_v4|uuidv4)\(\)": ("UUID", _NEW_UUID),
    r"uuidv7\(\)": ("UUID", "replace(uuid7(), '-', '')"),
}
# Text with more digits than the kind can store. A cast would lose them permanently.
_TOO_LONG = {"integer": "abs(CAST({0} AS REAL)) > 9.2e18", "numeric": r"{0} REGEXP '[1-9](\.?\d){{14,}}\.?[1-9]'"}

POSTGRESQL = PGDialect(paramstyle="named")
POSTGRESQL._backslash_escapes = False


def kind_of(type_name: str) -> str:
    return next((kind for kind, names in _KINDS.items() if re.match(rf"(?i)({names})\b", type_name)), "text")


def as_written(default: Any) -> str:
    """The SQL that PostgreSQL would get for a server default."""
    compiler = POSTGRESQL.ddl_compiler(POSTGRESQL, None)  # type: ignore[arg-type]  # it needs no statement
    return str(compiler.render_default_string(default))


def default_sql(written: str, type_name: str) -> str | None:
    """None if `written` is neither a constant nor a known function."""
    operand, types = _without_casts(written)
    if operand.upper() == "NULL":
        return "NULL"
    if any(sql in operand for _, sql in _GENERATORS.values() if "(" in sql) or re.fullmatch(r"[xX]'\w*'", operand):
        return f"({operand})"  # from the reflection of such a default
    with contextlib.suppress(ValueError, ArithmeticError, DataError, CompileError):
        if generator := _generator(operand):
            if generator[1] == _NOW and kind_of(type_name) == "date":
                return "CURRENT_DATE"  # as in an imported table, so that autogenerate finds no change
            return f"({_converted(generator[1], [generator[0], *types, type_name])})"
        if not re.fullmatch(rf"(?i)('[^']*')+|{_NUMBER}|true|false", operand):
            return None
        text = operand[1:-1].replace("''", "'") if operand[0] == "'" else operand.lower()
        if all(kind_of(one) == kind_of(type_name) for one in types):
            return _constant(text, types[0] if types and kind_of(type_name) == "timestamp" else type_name)
        return f"({_converted(_constant(text, types[0]), [*types, type_name])})"
    return None


def conversion(value: str, column: str, old_type: str, new_type: str, using: str | None = None) -> str:
    """The SQL for the new `value` of a column whose type changes. It fails for a value that cannot be converted."""
    operand, types = _without_casts(using or column)
    if normalized(operand) == normalized(column):
        return _converted(value, [old_type, *types, new_type])
    return default_sql(str(using), new_type) or refuse(
        f"postgresql_using={using!r}", "cast only the column itself, or fill a new column with an UPDATE"
    )


def _converted(value: str, types: list[str]) -> str:
    """`value` has the first type, and is cast to each of the others."""
    for old, new in itertools.pairwise(types):
        source, target = kind_of(old), kind_of(new)
        if (source, target) == ("timestamp", "text"):  # the table does not say whether the text has an offset
            refuse("converting a timestamp column to text", "fill a new column with an UPDATE")
        if source == "text" and target in _TOO_LONG:
            error = casts.unsupported(f"converting a number with so many digits to {new}")
            value = f"iif({_TOO_LONG[target].format(value)}, {error}, {value})"
        value = casts.convert(value, source, "timestamptz" if target == "timestamp" and _has_zone(new) else target)
        if (scale := _scale(new)) is not None and scale != _scale(old) and source != "integer":
            value = f"({ROUND_DECIMAL.format(value, scale)})"
    return value


def _has_zone(type_name: str) -> bool:
    return bool(re.search("(?i)TZ|WITH TIME", type_name))


def _without_casts(sql: str) -> tuple[str, list[str]]:
    """The operand, and the types that it is cast to. All times are in UTC, so a conversion to UTC does nothing."""
    sql = unparenthesized(sql)
    for pattern in rf"(.+)::\s*({_TYPE})", rf"CAST ?\((.+) AS ({_TYPE})\)", rf"(.+) AT TIME ZONE {_UTC}":
        if (match := re.fullmatch(pattern, sql, re.I | re.S)) and not re.search(r"[\w)] *[-+] *'[^']+'$", match[1]):
            operand, types = _without_casts(match[1])
            return operand, [*types, *match.groups()[1:]]
    typed = re.fullmatch(r"(?i)(interval|date|time|timestamp) ('[^']*')", sql)
    return (typed[2], [typed[1]]) if typed else (sql, [])


def _generator(sql: str) -> tuple[str, str] | None:
    if shifted := re.fullmatch(rf"(?i)(?:{_CLOCK}) *(?P<sign>[-+]) *(interval )?'(?P<by>[^']+)'(::interval)?", sql):
        interval = _constant(shifted["by"], "INTERVAL")
        return "TIMESTAMP", f"datetime_us(unixepoch_us({_NOW}) {shifted['sign']} unixepoch_us({interval}))"
    return next((result for pattern, result in _GENERATORS.items() if re.fullmatch(pattern, sql, re.I)), None)


def _scale(type_name: str) -> int | None:
    match = re.fullmatch(r"(?i)(?:NUMERIC|DECIMAL) ?\(\d+(?:, *(\d+))?\)", type_name)
    return int(match[1] or 0) if match else None


def _constant(text: str, type_name: str) -> str:
    kind, scale = kind_of(type_name), _scale(type_name)
    if kind in ("integer", "float", "numeric") and re.fullmatch(_NUMBER, text):
        scale = 0 if kind == "integer" else scale
        number = Decimal(text) if scale is None else Decimal(text).quantize(Decimal(10) ** -scale, ROUND_HALF_UP)
        return f"{number.normalize():f}"
    if kind == "bytea" and "\\" not in text.removeprefix("\\x"):
        data = bytes.fromhex(text[2:]) if text.startswith("\\x") else text.encode()
        return f"(x'{data.hex()}')"
    if kind in ("integer", "float", "numeric", "bytea"):
        raise ValueError(text)
    kind = "timestamptz" if kind == "timestamp" and _has_zone(type_name) else kind
    value = text if kind == "text" else encode(kind, text)
    return quote(value) if isinstance(value, str) else str(value)

"""The functions and operators that have PostgreSQL's meaning. All others are refused.

A key is `NAMES(PARAMETERS) RESULT`. Its value is a template, or a function from the arguments to SQL. A parameter is a
kind or one of the following, and `...` repeats the last parameter:

    T         the common kind of all such arguments
    ranked    the same, as a value that sorts correctly
    any       any kind, unchanged
    string    any kind, cast to text
    printed   the same, but a Boolean is t or f
    member    any kind, as a part of a JSON document
    constant  a bound value, which the function receives instead of SQL
    document  the same, after its type has serialized it

The template of an aggregate places DISTINCT at {d}, ORDER BY at {o}, and FILTER and OVER at {w}.
"""

import re
from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

from .._postgresql.compatibility import ROUND_DECIMAL, ROUND_FLOAT
from . import documents, kinds, patterns, times
from .casts import fail, unsupported
from .times import DAY, NOW

Template = str | Callable[..., str]

# PostgreSQL has no such functions, so the caller wrote them for SQLite, as libraries do that look at dialect.name.
SQLITE_FUNCTIONS = re.compile(
    r"datetime(_us)?|julianday|strftime|unixepoch(_us)?|unicode_(lower|upper)|group_concat|total|ifnull|iif|instr|hex"
    r"|printf|randomblob|typeof|last_insert_rowid|sqlite_\w+|vector\w*|libsql_\w+|bm25|highlight|snippet|raise_error"
    r"|jsonb?|json_(extract|set|insert|replace|remove|patch|quote|type|valid|tree|group_array|group_object)"
)


class Signature(NamedTuple):
    parameters: list[str]
    result: str
    template: Template
    common: str = "unknown"


def _call(name: str) -> Template:
    return lambda *arguments: f"{name}({', '.join(arguments)})"


def _aggregate(name: str, arguments: str = "{0}") -> str:
    return f"{name}({{d}}{arguments}{{o}}){{w}}"


def _extreme(name: str, *arguments: str) -> str:
    """PostgreSQL ignores NULL, so another argument stands in for it."""
    if any("random()" in argument for argument in arguments):
        kinds.refuse("random() in greatest() or least()")
    rotations = (", ".join(arguments[start:] + arguments[:start]) for start in range(len(arguments)))
    return f"{name}({', '.join(f'coalesce({each})' for each in rotations)})" if arguments[1:] else arguments[0]


def _make_interval(*counts: str) -> str:
    units = (7 * DAY, DAY, DAY // 24, 60_000_000, 1_000_000)
    total = " + ".join(f"{count} * {unit}" for count, unit in zip(counts[2:], units, strict=False))
    return f"iif({' OR '.join(counts[:2])}, {unsupported('an interval of months or years')}, {_rounded(total)})"


def _rounded(microseconds: str) -> str:
    return f"datetime_us(CAST({ROUND_FLOAT.format(f'({microseconds})')} AS INTEGER))"


def _split_part(text: str, separator: str, position: int) -> str:
    """Each part becomes a JSON string of hexadecimal digits. No byte of UTF-8 is FF."""
    if not position:
        return fail("field position must not be zero")
    digits = f"regexp_replace(hex(replace({text}, {separator}, x'ff')), '(..)', '$1 ')"
    part = documents.item(f"""('["' || replace({digits}, 'FF', '","') || '"]')""", position - (position > 0))
    return f"""iif({text} || {separator} IS NULL, NULL, coalesce(CAST(unhex({part}, ' "') AS TEXT), ''))"""


_DIVISOR = f"coalesce(nullif({{1}}, 0), CASE WHEN {{0}} + {{1}} IS NOT NULL THEN {fail('division by zero')} END)"
_SUM = "datetime_us(unixepoch_us({0}) + unixepoch_us({1}))"
_DIFFERENCE = "datetime_us(unixepoch_us({0}) - unixepoch_us({1}))"
_PADDING = "substr(replace(hex(zeroblob({1})), '00', {2}), 1, max({1} - length({0}), 0))"
_PADDED = {"lpad": _PADDING + " || substr({0}, 1, max({1}, 0))", "rpad": "substr({0}, 1, max({1}, 0)) || " + _PADDING}
_LOGARITHM = f"iif({{0}} <= 0, {fail('cannot take logarithm of zero or a negative number')}, {{0}})"
_ROOT = f"iif({{0}} < 0, {fail('cannot take square root of a negative number')}, sqrt({{0}}))"
_PLACES = f"iif({{1}} < 0, {unsupported('round() to a negative number of places')}, {ROUND_DECIMAL})"

_TABLE: dict[str, Template] = {}
for _kind in reversed(kinds.NUMBERS):
    _TABLE |= {f"{sign}({_kind}, {_kind}) {_kind}": f"{{0}} {sign} {{1}}" for sign in "+-*"}
    _TABLE |= {f"-({_kind}) {_kind}": "- {0}", f"abs({_kind}) {_kind}": "abs({0})"}
    _TABLE |= {f"sum({_kind}) {_kind}": _aggregate("sum")}
_TABLE |= {
    "/(integer, integer) integer": "{0} / " + _DIVISOR,
    "% mod(integer, integer) integer": "{0} % " + _DIVISOR,
    "% mod(numeric, integer) numeric": f"mod({{0}}, {_DIVISOR})",
    "&(integer, integer) integer": "{0} & {1}",
    "|(integer, integer) integer": "{0} | {1}",
    "#(integer, integer) integer": "({0} | {1}) - ({0} & {1})",
    "round(float) float": ROUND_FLOAT,
    "round(numeric) numeric": ROUND_DECIMAL.format("{0}", 0),
    "random() float": "(random() & 9007199254740991) / 9007199254740992.0",
    "pi() float": "pi()",
    "atan2(float, float) float": _call("atan2"),
    **{f"{name}(float) float": _call(name) for name in ("sin", "cos", "tan", "atan", "radians", "degrees")},
    **{
        f"{name}(float) float": f"iif(abs({{0}}) > 1, {fail('input is out of range')}, {name}({{0}}))"
        for name in ("asin", "acos")
    },
}
for _kind in ("numeric", "float"):  # the first overload takes integers
    _TABLE |= {
        f"/ truediv({_kind}, {_kind}) {_kind}": "CAST({0} AS REAL) / " + _DIVISOR,
        f"round({_kind}, integer) numeric": _PLACES,
        f"stddev stddev_samp({_kind}) {_kind}": _aggregate("stddev_samp"),
        f"variance var_samp({_kind}) {_kind}": _aggregate("var_samp"),
        **{f"{name}({_kind}) {_kind}": _aggregate(name) for name in ("avg", "stddev_pop", "var_pop")},
    }
for _kind in ("float", "numeric"):
    _TABLE |= {
        **{f"{name}({_kind}) {_kind}": name + "({0})" for name in ("floor", "ceil", "ceiling", "trunc", "sign", "exp")},
        f"sqrt({_kind}) {_kind}": _ROOT,
        f"ln({_kind}) {_kind}": f"ln({_LOGARITHM})",
        f"log log10({_kind}) {_kind}": f"log10({_LOGARITHM})",
        f"^ pow power({_kind}, {_kind}) {_kind}": "iif({0} = 0 AND {1} < 0 OR {0} < 0 AND {1} != floor({1}), "
        f"{fail('the power is undefined')}, pow({{0}}, {{1}}))",
    }
for _kind in ("timestamp", "timestamptz", "interval"):
    _TABLE |= {f"+({_kind}, interval) {_kind}": _SUM, f"+(interval, {_kind}) {_kind}": _SUM}
    _TABLE |= {f"-({_kind}, interval) {_kind}": _DIFFERENCE}
for _kind, _fields in times.FIELDS.items():
    _TABLE[f"extract(constant, {_kind}) numeric"] = partial(times.by_field, _fields, f"extract({_kind})")
    _TABLE[f"date_part(constant, {_kind}) float"] = partial(times.by_field, _fields, f"date_part({_kind})")
_TABLE |= {
    # Times
    "now current_timestamp transaction_timestamp statement_timestamp clock_timestamp() timestamptz": NOW,
    "localtimestamp() timestamp": NOW,
    "current_date() date": "CURRENT_DATE",
    "localtime() time": f"substr({NOW}, 12)",
    "-(timestamptz, timestamptz) elapsed": _DIFFERENCE,
    "-(date, date) integer": f"(unixepoch_us({{0}}) - unixepoch_us({{1}})) / {DAY}",
    "+(date, integer) date": f"substr(datetime_us(unixepoch_us({{0}}) + {{1}} * {DAY}), 1, 10)",
    "+(integer, date) date": f"substr(datetime_us(unixepoch_us({{1}}) + {{0}} * {DAY}), 1, 10)",
    "-(date, integer) date": f"substr(datetime_us(unixepoch_us({{0}}) - {{1}} * {DAY}), 1, 10)",
    "+(date, time) timestamp": "{0} || ' ' || {1}",
    "-(interval) interval": "datetime_us(-unixepoch_us({0}))",
    "*(interval, integer) interval": "datetime_us(unixepoch_us({0}) * {1})",
    "*(integer, interval) interval": "datetime_us(unixepoch_us({1}) * {0})",
    "*(interval, float) interval": _rounded("unixepoch_us({0}) * {1}"),
    "*(float, interval) interval": _rounded("unixepoch_us({1}) * {0}"),
    "/ truediv(interval, float) interval": _rounded("1.0 * unixepoch_us({0}) / " + _DIVISOR),
    "sum(interval) interval": f"datetime_us({_aggregate('sum', 'unixepoch_us({0})')})",
    "avg(interval) interval": _rounded(_aggregate("avg", "unixepoch_us({0})")),
    "make_interval(integer, integer, float...) interval": _make_interval,
    "to_timestamp(float) timestamptz": _rounded("{0} * 1e6"),
    "date(timestamptz) date": "substr({0}, 1, 10)",
    "date_trunc(constant, timestamptz) timestamptz": times.truncate,
    "date_trunc(constant, timestamp) timestamp": times.truncate,
    "timezone(constant, timestamptz) timestamp": times.to_local,
    "timezone(constant, timestamp) timestamptz": times.from_local,
    "to_char(timestamptz, constant) text": times.to_char,
    # Text
    "||(text, string) text": "{0} || {1}",
    "||(string, text) text": "{0} || {1}",
    "concat(printed...) text": _call("concat"),
    "concat_ws(text, printed...) text": _call("concat_ws"),
    "lower(text) text": "unicode_lower({0})",
    "upper(text) text": "unicode_upper({0})",
    "length char_length character_length(text) integer": "length({0})",
    "length octet_length(bytea) integer": "length({0})",
    "octet_length(text) integer": "octet_length({0})",
    "trim btrim(text...) text": _call("trim"),
    **{f"{name}(text...) text": _call(name) for name in ("ltrim", "rtrim", "md5")},
    "replace(text, text, text) text": "CASE WHEN {2} IS NOT NULL THEN replace({0}, {1}, {2}) END",
    "substr substring(text, integer) text": "substr({0}, max({1}, 1))",
    "substr substring(text, integer, integer) text": "iif({2} < 0 AND {0} || {1} IS NOT NULL, "
    f"{fail('negative substring length not allowed')}, "
    "substr({0}, max({1}, 1), max({2} + min({1} - 1, 0), 0)))",
    "left(text, integer) text": "substr({0}, 1, iif({1} < 0, max(length({0}) + {1}, 0), {1}))",
    "right(text, integer) text": "substr({0}, 1 + iif({1} < 0, - {1}, max(length({0}) - {1}, 0)))",
    "strpos(text, text) integer": "instr({0}, {1})",
    "starts_with(text, text) boolean": "instr({0}, {1}) = 1",
    "split_part(text, text, constant) text": _split_part,
    "repeat(text, integer) text": "CASE WHEN {1} IS NOT NULL THEN replace(hex(zeroblob({1})), '00', {0}) END",
    **{f"{name}(text, integer, text) text": sql for name, sql in _PADDED.items()},
    **{f"{name}(text, integer) text": sql.replace("{2}", "' '") for name, sql in _PADDED.items()},
    "~ regexp_like(text, constant...) boolean": patterns.search,
    "!~(text, constant...) boolean": lambda *arguments: "NOT " + patterns.search(*arguments),
    "~*(text, constant) boolean": partial(patterns.search, flags="i"),
    "!~*(text, constant) boolean": lambda sql, pattern: "NOT " + patterns.search(sql, pattern, "i"),
    "regexp_replace(text, constant, constant...) text": patterns.replace_all,
    "gen_random_uuid uuid_generate_v4 uuidv4() uuid": "replace(uuid4(), '-', '')",
    "uuidv7() uuid": "replace(uuid7(), '-', '')",
    # Choices, aggregates and windows
    "coalesce(T) T": "{0}",
    "coalesce(T...) T": _call("coalesce"),
    "nullif(ranked, ranked) ranked": _call("nullif"),
    "greatest(ranked...) ranked": partial(_extreme, "max"),
    "least(ranked...) ranked": partial(_extreme, "min"),
    "count(any) integer": _aggregate("count"),
    "min bool_and every(ranked) ranked": _aggregate("min"),
    "max bool_or(ranked) ranked": _aggregate("max"),
    "string_agg aggregate_strings(text, text) text": _aggregate("group_concat", "{0}, {1}"),
    **{f"{name}() integer": name + "(){w}" for name in ("row_number", "rank", "dense_rank")},
    **{f"{name}() float": name + "(){w}" for name in ("percent_rank", "cume_dist")},
    "ntile(integer) integer": _aggregate("ntile"),
    **{f"{name}(T) T": _aggregate(name) for name in ("lag", "lead", "first_value", "last_value")},
    **{f"{name}(T, integer) T": _aggregate(name, "{0}, {1}") for name in ("lag", "lead", "nth_value")},
    **{f"{name}(T, integer, T) T": _aggregate(name, "{0}, {1}, {2}") for name in ("lag", "lead")},
    # JSON
    "->(jsonb, constant) jsonb": documents.item,
    "#>(jsonb, constant) jsonb": documents.at_path,
    "->>(jsonb, constant) text": lambda sql, key: documents.as_text(documents.item(sql, key)),
    "#>>(jsonb, constant) text": lambda sql, keys: documents.as_text(documents.at_path(sql, keys)),
    "json_extract_path_text jsonb_extract_path_text(jsonb, constant...) text": lambda sql, *keys: documents.as_text(
        documents.at_path(sql, keys)
    ),
    "=(jsonb, document) boolean": documents.equals,
    "!=(jsonb, document) boolean": lambda sql, text: "NOT " + documents.equals(sql, text),
    "@>(jsonb, document) boolean": documents.contains,
    "||(jsonb, document) jsonb": documents.merge,
    "?(jsonb, constant) boolean": documents.has_key,
    "?|(jsonb, constant) boolean": partial(documents.has_keys, " OR "),
    "?&(jsonb, constant) boolean": partial(documents.has_keys, " AND "),
    "json_typeof jsonb_typeof(jsonb) text": "CASE json_type({0}) WHEN 'text' THEN 'string' "
    "WHEN 'integer' THEN 'number' "
    "WHEN 'real' THEN 'number' WHEN 'true' THEN 'boolean' WHEN 'false' THEN 'boolean' ELSE json_type({0}) END",
    "json_array_length jsonb_array_length(jsonb) integer": "iif(json_type({0}) != 'array', "
    f"{fail('cannot get array length of a non-array')}, json_array_length({{0}}))",
    "json_build_object jsonb_build_object(member...) jsonb": _call("json_object"),
    "json_build_array jsonb_build_array(member...) jsonb": _call("json_array"),
    "json_agg jsonb_agg(member) jsonb": f"nullif({_aggregate('json_group_array')}, '[]')",
}

_OVERLOADS: dict[str, list[Signature]] = {}
for _key, _template in _TABLE.items():
    _names, _parameters, _result = re.split(r"\(|\) ", _key)
    for _name in _names.split():
        _OVERLOADS.setdefault(_name, []).append(Signature(_parameters.replace(",", "").split(), _result, _template))

GENERIC = ("T", "ranked")
_UNRESTRICTED = (*GENERIC, "any", "string", "printed", "member", "constant", "document")


def resolve(name: str, given: Sequence[str]) -> Signature | None:
    """The first overload with the fewest conversions, with one parameter for each argument."""
    candidates = []
    for parameters, result, template, _ in _OVERLOADS.get(name, ()):
        wanted = [parameter.removesuffix("...") for parameter in parameters]
        wanted += wanted[-1:] * (len(given) - len(wanted)) if wanted != parameters else []
        if len(wanted) != len(given):
            continue
        pairs = list(zip(given, wanted, strict=True))
        common = kinds.common(kind for kind, parameter in pairs if parameter in GENERIC)
        changes = [(kind, parameter) for kind, parameter in pairs if parameter not in (kind, *_UNRESTRICTED)]
        if common and all(kinds.is_implicit(*change) for change in changes):
            candidates.append((len(changes), Signature(wanted, result, template, common)))
    if not candidates:
        return None
    best = min(candidates, key=lambda candidate: candidate[0])[1]
    if "unknown" not in given or len({each.result for _, each in candidates}) == 1:
        return best
    if name == "timezone" or (name in ("+", "-") and any(kind in kinds.TEMPORAL for kind in given)):
        return None  # the meaning depends on the missing type
    return best._replace(result="unknown") if best.result == "integer" else best

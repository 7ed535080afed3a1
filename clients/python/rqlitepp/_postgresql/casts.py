"""PostgreSQL's casts, as SQL around the operand {a}. Pure.

Indexes and generated columns store this SQL, and a query uses an index only if it has the same text. So a released
template must not change, even where the two dialects differ only in spelling. They also encode times differently.
"""

from .compatibility import ROUND_DECIMAL, ROUND_FLOAT, refusal

BOOLEANS = {
    **dict.fromkeys(("t", "tr", "tru", "true", "y", "ye", "yes", "on", "1"), 1),
    **dict.fromkeys(("f", "fa", "fal", "fals", "false", "n", "no", "of", "off", "0"), 0),
}
UUID_PATTERN = r"(?i)^(?:(?:[0-9a-f]{4}-?){7}[0-9a-f]{4}|\{(?:[0-9a-f]{4}-?){7}[0-9a-f]{4}\})$"
HALF_TO_EVEN = f"CAST({ROUND_FLOAT.format('{a}')} AS INTEGER)"
DJANGO_TIMESTAMP = "replace(datetime_us({a}), '.000000', '')"


def _parsed(pattern: str, result: str, message: str) -> str:
    pattern = pattern.replace("{", "{{").replace("}", "}}")
    return f"CASE WHEN {{a}} REGEXP '{pattern}' THEN {result} WHEN {{a}} IS NOT NULL THEN raise_error({message}) END"


def _django(name: str, pattern: str, result: str) -> str:
    return _parsed(f"(?i)^({pattern})$", result, f"'invalid or unsupported input syntax for type {name}: ' || {{a}}")


def _sqlalchemy(name: str, pattern: str, result: str) -> str:
    return _parsed(pattern, result, f"'invalid input syntax for type {name}'")


_REAL, _NUMERIC, _UUID = "CAST({a} AS REAL)", "CAST({a} AS NUMERIC)", "lower(replace(trim({a}, '{{}}'), '-', ''))"
_FLOAT, _DECIMAL = r"\s*[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?\s*", r"^\s*[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?\s*$"
_TRUE = ", ".join(f"'{word}'" for word, value in BOOLEANS.items() if value)
_BOOLEAN = _sqlalchemy("boolean", f"(?i)^ *({'|'.join(BOOLEANS)}) *$", f"lower(trim({{a}})) IN ({_TRUE})")
_INTEGER = _sqlalchemy("integer", r"^\s*[-+]?\d+\s*$", "CAST({a} AS INTEGER)")
_JSON_INTEGER = _django("integer", _FLOAT, "CAST(iif({a} GLOB '*[.eE]*', round({a}), {a}) AS INTEGER)")
_JSON_TEXT = (
    "CASE WHEN json_type({a}) = 'text' THEN json_quote({a} ->> '$') || '' WHEN json_type({a}) IN ('array', 'object') "
    f"THEN raise_error('{refusal('the text of a JSON array or object')}') ELSE {{a}} END"
)
_CHECKED_JSON = "iif(NOT json_valid({a}), raise_error('invalid input syntax for type json'), json({a}))"
_WORDS, _DIGITS = " *(t|true|y|yes|on|1|f|false|n|no|off|0) *", "[{]?([0-9a-f]{4}-?){8}[}]?"
_DATE = _django("date", r"\d+-\d\d-\d\d([ T].*)?", "date(datetime_us(unixepoch_us(substr({a}, 1, 10))))")
_TIME = "substr(" + DJANGO_TIMESTAMP.format(a="unixepoch_us('2000-01-01 ' || {a})") + ", 12)"
_NORMALIZED = "datetime_us(unixepoch_us({a}))"
_WITHOUT_ZONE = _NORMALIZED.format(a=r"regexp_replace({a}, '(:[\d.]+) ?[-+][\d:]+$', '$1')")
_TRIMMED = "iif(instr({a}, '.'), rtrim(rtrim({a}, '0'), '.'), {a})"
_TIMESTAMP_TEXT = f"rtrim(rtrim({_NORMALIZED}, '0'), '.')"

# Each row has the sources, the targets, and either one template or those of Django and SQLAlchemy. An empty one is
# refused. Django never has the kinds "json", "enum", "elapsed" and "unknown".
_TABLE = [
    ("boolean", "integer", "{a}"),
    ("integer", "numeric", "{a}"),
    ("integer numeric unknown", "float", _REAL),
    ("numeric", "integer", f"CAST({ROUND_DECIMAL.format('{a}', 0)} AS INTEGER)"),
    ("float", "integer", HALF_TO_EVEN),
    ("float", "numeric", "CASE WHEN {a} IS NOT NULL THEN CAST(printf('%.15g', {a}) AS REAL) END", "{a}"),
    ("integer", "boolean", "({a} <> 0)", "{a} != 0"),
    ("text unknown", "boolean", _django("boolean", _WORDS, "{a} REGEXP '(?i)[ty1]|on'"), _BOOLEAN),
    ("jsonb", "boolean", _django("boolean", "true|false", "{a} = 'true'"), _BOOLEAN),
    ("text unknown", "integer", _django("integer", r"\s*[+-]?\d+\s*", _NUMERIC), _INTEGER),
    ("jsonb", "integer", _JSON_INTEGER, _INTEGER),
    ("text jsonb unknown", "numeric", _django("numeric", _FLOAT, _NUMERIC), _sqlalchemy("numeric", _DECIMAL, _NUMERIC)),
    ("text jsonb", "float", _django("float", _FLOAT, _REAL), _sqlalchemy("double precision", _DECIMAL, _REAL)),
    ("text unknown", "uuid", _django("uuid", _DIGITS, _UUID), _sqlalchemy("uuid", UUID_PATTERN, _UUID)),
    ("text unknown", "timestamptz", DJANGO_TIMESTAMP.format(a="unixepoch_us({a})"), _NORMALIZED),
    ("text unknown", "timestamp", "", _WITHOUT_ZONE),
    ("text unknown", "date", _DATE, f"substr({_WITHOUT_ZONE}, 1, 10)"),
    ("text", "time", _django("time", "[0-9:.]+", _TIME), ""),
    ("text unknown", "json jsonb", _CHECKED_JSON, "CASE WHEN json({a}) IS NOT NULL THEN {a} END"),
    ("text unknown", "enum", "{a}"),
    ("json jsonb", "json jsonb", "{a}"),
    ("array", "jsonb", "{a}", ""),
    ("timestamp", "timestamptz", "{a}"),
    ("timestamptz", "timestamp", "", "{a}"),
    ("timestamp timestamptz", "date", "substr({a}, 1, 10)"),
    ("timestamp timestamptz", "time", "substr({a}, 12)", f"substr({_NORMALIZED}, 12)"),
    ("date", "timestamptz", "({a} || ' 00:00:00')", _NORMALIZED),
    ("date", "timestamp", "", _NORMALIZED),
    ("elapsed", "interval", "{a}"),
    ("integer date enum json unknown", "text", "CAST({a} AS TEXT)"),
    ("boolean", "text", "CASE {a} WHEN 1 THEN 'true' WHEN 0 THEN 'false' END"),
    ("jsonb", "text", _JSON_TEXT, ""),
    ("uuid", "text", "uuid_str({a})"),
    ("time", "text", _TRIMMED, ""),
    ("timestamp", "text", _TRIMMED, _TIMESTAMP_TEXT),
    ("timestamptz", "text", f"({_TRIMMED} || '+00')", _TIMESTAMP_TEXT + " || '+00'"),
]
DJANGO_CASTS, SQLALCHEMY_CASTS = (
    {(old, new): row[at] for row in _TABLE if row[at] for old in row[0].split() for new in row[1].split()}
    for at in (2, -1)
)

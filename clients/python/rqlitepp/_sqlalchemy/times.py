"""SQL for the functions of times that take a field, a zone or a format. An interval is encoded as a time after 1970."""

import re
from zoneinfo import ZoneInfoNotFoundError

from .._time_zones import offset_template
from .kinds import refuse
from .values import quote

DAY = 86_400_000_000  # microseconds
NOW = "strftime('%Y-%m-%d %H:%M:%f000', 'now')"

# SQLite's own functions would round the fraction, so they get {s}, which is the time {t} in whole seconds.
_MIDNIGHT = "'%Y-%m-%d 00:00:00.000000'"
_TRUNCATIONS = {
    "microsecond": "datetime_us(unixepoch_us({t}))",
    "millisecond": "substr(datetime_us(unixepoch_us({t})), 1, 23) || '000'",
    "second": "{s} || '.000000'",
    "minute": "substr({t}, 1, 16) || ':00.000000'",
    "hour": "substr({t}, 1, 13) || ':00:00.000000'",
    "day": "substr({t}, 1, 10) || ' 00:00:00.000000'",
    "week": f"strftime({_MIDNIGHT}, {{s}}, '-6 days', 'weekday 1')",
    "month": "substr({t}, 1, 7) || '-01 00:00:00.000000'",
    "quarter": f"strftime({_MIDNIGHT}, {{s}}, 'start of month', (-((substr({{t}}, 6, 2) - 1) % 3)) || ' months')",
    "year": "substr({t}, 1, 4) || '-01-01 00:00:00.000000'",
}
_CODES = {"year": "Y", "month": "m", "day": "d", "hour": "H", "minute": "M", "dow": "w", "doy": "j"}
_ISO_CODES = {"week": "V", "isodow": "u", "isoyear": "G"}
_EPOCH = {"epoch": "unixepoch_us({t}) / 1e6"}
_FIELDS = {
    **_EPOCH,
    **{field: f"strftime('%{code}', {{s}}) + 0" for field, code in (_CODES | _ISO_CODES).items()},
    "quarter": "(substr({t}, 6, 2) + 2) / 3",
    "second": "substr({t}, 18) + 0",
    "millisecond": "round(substr({t}, 18) * 1e6) / 1e3",
    "microsecond": "round(substr({t}, 18) * 1e6)",
}
FIELDS = {
    "timestamptz": _FIELDS,
    "time": {"hour": "substr({t}, 1, 2) + 0", "minute": "substr({t}, 4, 2) + 0", "second": "substr({t}, 7) + 0"},
    "interval": _EPOCH,  # PostgreSQL keeps days and hours apart, which the encoding does not
    "elapsed": {
        **_EPOCH,
        "day": f"unixepoch_us({{t}}) / {DAY}",
        "hour": "unixepoch_us({t}) / 3600000000 % 24",
        "minute": "unixepoch_us({t}) / 60000000 % 60",
        "second": "unixepoch_us({t}) % 60000000 / 1e6",
    },
}
_FORMATS = {"YYYY": "%Y", "IYYY": "%G", "MM": "%m", "DD": "%d", "HH24": "%H", "MI": "%M", "SS": "%S", "IW": "%V"}


def by_field(templates: dict[str, str], construct: str, field: str, sql: str) -> str:
    template = templates.get(str(field).lower().removesuffix("s")) or refuse(f"{construct} with the field {field!r}")
    return template.format(t=sql, s=f"substr({sql}, 1, 19)")


def truncate(field: str, sql: str) -> str:
    return by_field(_TRUNCATIONS, "date_trunc()", field, sql)


def to_char(sql: str, form: str) -> str:
    if re.search("DDD|SSSS", form) or not re.fullmatch(f'({"|".join(_FORMATS)}|[- :/.]|"[TZ]")+', form):
        refuse(f"to_char() with the format {form!r}")
    codes = re.sub("|".join(_FORMATS), lambda match: _FORMATS[match[0]], form).replace('"', "")
    return f"strftime({quote(codes)}, substr({sql}, 1, 19))"


def _offset(zone: str, sql: str) -> str:
    """PostgreSQL takes a name such as CET for a fixed offset, and reverses the sign of +02."""
    if str(zone).upper() in ("UTC", "GMT"):
        return "0"
    try:
        template = offset_template(zone) if "/" in str(zone) else ""
    except (ZoneInfoNotFoundError, ValueError, OSError):
        template = ""
    if not template:
        refuse(f"the time zone {zone!r}", "use a name such as Europe/Berlin")
    return f"({template.format(t=sql)})"


def to_local(zone: str, sql: str) -> str:
    return f"datetime_us(unixepoch_us({sql}) + 1000000 * {_offset(zone, f'substr({sql}, 1, 19)')})"


def from_local(zone: str, sql: str) -> str:
    """A skipped time has the offset from before the transition, and a repeated time the one from after it."""
    later = _offset(zone, f"datetime(substr({sql}, 1, 19), '+1 day')")
    offset = _offset(zone, f"datetime(unixepoch(substr({sql}, 1, 19)) - {later}, 'unixepoch')")
    return f"datetime_us(unixepoch_us({sql}) - 1000000 * {offset})"

"""Parses PostgreSQL's text of a value. `converter` gives the encoding without --for, which must never change."""

import contextlib
import datetime
import json
import math
import re
from collections.abc import Callable
from decimal import MAX_PREC, ROUND_HALF_UP, Context, Decimal

from .catalog import Type
from .dump import Refusal

Value = int | float | str | bytes | None
Converter = Callable[[str], Value]

INTEGERS = ("smallint", "integer", "bigint", "oid")
FLOATS = ("real", "double precision")
TIMES = ("date", "timestamp without time zone", "timestamp with time zone")
JSON_STRINGS = json.JSONEncoder(ensure_ascii=False)
TIME = re.compile(r"(\d{4}-\d\d-\d\d)(?: (\d\d:\d\d:\d\d)(\.\d+)?([-+][\d:]+)?)?")


class NeedsText(Exception):
    """SQLite can hold this value only as PostgreSQL's text of it."""


def from_numeric(text: str) -> int | float:
    number = Decimal(text)
    if not number.is_finite():
        raise NeedsText
    if number == number.to_integral_value() and -(2**63) <= number < 2**63:
        return int(number)
    if Decimal(repr(float(number))) != number:
        raise NeedsText
    return float(number)


def rounded(text: str, scale: int) -> str:
    """As numeric(p, scale) stores the number. One that already fits keeps its spelling."""
    number = Context(MAX_PREC, ROUND_HALF_UP).quantize(Decimal(text), Decimal(f"1e{-scale}"))
    return text if number == Decimal(text) else f"{number:f}"


def from_float(text: str) -> float:
    if math.isnan(number := float(text)):
        raise NeedsText  # SQLite would store NULL
    return number


def utc_offset(text: str) -> datetime.timedelta:
    seconds = sum(int(part) * unit for part, unit in zip(text[1:].split(":"), (3600, 60, 1), strict=False))
    return datetime.timedelta(seconds=seconds if text[0] == "+" else -seconds)


def from_time(text: str) -> str:
    """In UTC and without an offset, like CURRENT_TIMESTAMP, so that times compare correctly as strings."""
    if not (match := TIME.fullmatch(text)):
        raise NeedsText
    day, time, fraction, offset = match.groups()
    if not offset:
        return text
    try:
        return (datetime.datetime.fromisoformat(f"{day} {time}") - utc_offset(offset)).isoformat(" ") + (fraction or "")
    except OverflowError:
        raise NeedsText from None


def from_bytea(text: str) -> bytes:
    if text.startswith("\\x"):
        return bytes.fromhex(text[2:])
    # bytea_output = 'escape'
    return re.sub(rb"\\([0-7]{3}|\\)", lambda m: m[1] if m[1] == b"\\" else bytes([int(m[1], 8)]), text.encode())


def json_element(type_name: str, text: str) -> str:
    if type_name == "boolean":
        return "true" if text == "t" else "false"
    if type_name in ("json", "jsonb") or (type_name in (*INTEGERS, *FLOATS, "numeric") and text[-1].isdigit()):
        return text
    if type_name in TIMES:
        with contextlib.suppress(NeedsText):
            text = from_time(text)
    if type_name == "bytea":
        text = from_bytea(text).hex()
    return JSON_STRINGS.encode(text)


def from_array(type_name: str, text: str) -> str:
    if not text.startswith("{"):
        raise Refusal("JSON cannot hold an array whose first index is not 1; change the column to text in PostgreSQL")
    delimiter = ";" if type_name == "box" else ","
    punctuation = {"{": "[", "}": "]", delimiter: ",", "NULL": "null"}

    def convert(match: re.Match[str]) -> str:
        token = match[0]
        if token.startswith('"'):
            return json_element(type_name, re.sub(r"\\(.)", r"\1", token[1:-1], flags=re.S))
        return punctuation.get(token) or json_element(type_name, token)

    return re.sub(rf'"(?:[^"\\]|\\.)*"|[{{}}{delimiter}]|[^{{}}{delimiter}]+', convert, text, flags=re.S)


def converter(source: Type, is_text_column: bool) -> Converter:
    if source.is_array:
        return lambda text: from_array(source.name, text)
    if source.name == "bytea":
        return from_bytea
    if source.name in TIMES:
        return from_time
    if source.name == "boolean":
        return lambda text: str(int(text == "t")) if is_text_column else int(text == "t")
    if is_text_column:
        return str
    if source.name in INTEGERS:
        return int
    if source.name in FLOATS:
        return from_float
    if source.name == "numeric":
        return from_numeric
    return str


def moment(text: str) -> datetime.datetime:
    """A date, a timestamp in UTC, or a time on the first day of 1970."""
    if text.startswith("24:"):
        raise NeedsText
    whole, _, fraction = from_time(f"1970-01-01 {text}" if text[2:3] == ":" else text).partition(".")
    return datetime.datetime.fromisoformat(whole).replace(microsecond=int(fraction.ljust(6, "0")))


def duration(text: str) -> datetime.timedelta:
    parts = re.fullmatch(r"(?:([-+]?\d+) days? ?)?(?:([-+]?)(\d+):(\d\d):([\d.]+))?", text)
    if not parts:
        raise NeedsText  # months and years have no fixed length
    days, sign, hours, minutes, seconds = parts.groups("0")
    time = datetime.timedelta(hours=int(hours), minutes=int(minutes), microseconds=int(Decimal(seconds) * 10**6))
    return datetime.timedelta(days=int(days)) + (-time if sign == "-" else time)


def literal(value: Value) -> str:
    """In SQLite's syntax."""
    if isinstance(value, str):
        return "'" + value.replace("'", "''") + "'"
    if isinstance(value, bytes):
        return f"x'{value.hex()}'"
    return "NULL" if value is None else repr(value).replace("inf", "9e999")

"""Converts many values of a column at once, with string methods instead of one Python call for each value.

`Column.value` defines the encodings. A shortcut returns exactly its results, and counts the same changes. It handles
only the usual forms of a type, and otherwise raises ValueError before it has counted anything. No text contains NUL.
"""

import contextlib
import datetime
import json
import math
import re
from collections.abc import Callable, Mapping, Sequence
from typing import cast

from . import stacks, values
from .columns import Column
from .dump import NULL, unescaped
from .stacks import DIGITS_OF_REAL, EPOCH
from .values import INTEGERS, Value

Shortcut = Callable[[list[str], Column], Sequence[Value]]

DIGITS = str.maketrans("123456789", "0" * 9)
HEX_DIGITS = str.maketrans("123456789abcdef", "0" * 15)
CONTROLS = bytes(range(32))
MILLISECOND = datetime.timedelta(milliseconds=1)


def expect(condition: object) -> None:
    if not condition:
        raise ValueError


def expect_shape(texts: list[str], pattern: str, digits: Mapping[int, int | None] = DIGITS) -> None:
    """In the pattern, 0 stands for any digit. Thousands of values have only a few shapes."""
    expect(all(re.fullmatch(pattern, shape) for shape in set("\0".join(texts).translate(digits).split("\0"))))


def floats(texts: list[str], _: Column) -> list[float]:
    numbers = list(map(float, texts))
    expect(not math.isnan(sum(numbers)))
    return numbers


def decimals(texts: list[str], column: Column) -> Sequence[Value]:
    expect(not column.destination.is_text)
    expect_shape(texts, rf"-?(?=(0\.?){{1,{DIGITS_OF_REAL}}}$)0+(\.0+)?")
    return [int(number) if number.is_integer() else number for number in map(float, texts)]


def sqlalchemy_decimals(texts: list[str], column: Column) -> Sequence[Value]:
    scale = stacks.sqlalchemy_scale(column.destination)
    expect(scale < DIGITS_OF_REAL)
    expect_shape(texts, rf"-?0{{1,{DIGITS_OF_REAL - scale}}}(\.0{{0,{scale}}})?")
    return decimals(texts, column)


def uuids(texts: list[str], _: Column) -> list[str]:
    expect_shape(texts, "0{8}(-0{4}){3}-0{12}", HEX_DIGITS)
    return "\0".join(texts).replace("-", "").split("\0")


def utc_times(texts: list[str], column: Column) -> list[str]:
    """In the form 2024-05-01 10:20:30.250000."""
    if column.destination.kind == "date":
        texts = [text + " 00:00:00" for text in texts]
    size = len(texts[0][19:].lstrip(".0123456789"))  # of the offset
    expect_shape(texts, r"0000-00-00 00:00:00(\.0{1,6})?" + {3: "[-+]00", 6: "[-+]00:00"}.get(size, ""))
    local = [text[:-size] for text in texts] if size else texts
    padded = [text if len(text) == 26 else text + ".000000"[len(text) - 19 :] for text in local]
    times = list(map(datetime.datetime.fromisoformat, padded))  # which also rejects February 30
    offsets = {text[-size:] for text in texts} if size else set()
    if offsets <= {"+00"}:
        return padded
    shifts = {offset: values.utc_offset(offset) for offset in offsets}
    return [
        (time - shifts[text[-size:]]).isoformat(" ", "microseconds") for time, text in zip(times, texts, strict=True)
    ]


def plain_times(texts: list[str], column: Column) -> list[str]:
    if column.destination.kind != "timestamptz":
        expect_shape(texts, r"0000-00-00( 00:00:00(\.0+)?)?")
        return texts
    size = len(texts[0][19:].lstrip(".0123456789"))
    return [time[: len(text) - size] for time, text in zip(utc_times(texts, column), texts, strict=True)]


def django_times(texts: list[str], column: Column) -> list[str]:
    expect(not column.destination.zone)
    return [time.removesuffix(".000000") for time in utc_times(texts, column)]


def truncated(times: list[str], column: Column) -> list[str]:
    if count := sum(time[23:] != "000" for time in times):
        column.destination.count(stacks.TRUNCATED, count)
    return [time[:23] for time in times]


def java_times(texts: list[str], column: Column) -> list[int]:
    to = column.destination
    expect(not to.is_text and (to.kind == "timestamptz" or to.zone is datetime.timezone.utc))
    times = utc_times(texts, column)
    expect(min(times) > "1900")
    return [(time - EPOCH) // MILLISECOND for time in map(datetime.datetime.fromisoformat, truncated(times, column))]


def prisma_times(texts: list[str], column: Column) -> list[str]:
    return [time.replace(" ", "T") + "+00:00" for time in truncated(utc_times(texts, column), column)]


def documents(texts: list[str], column: Column) -> list[str]:
    """Separates the strings of all JSON documents from the text between them, and rewrites each part as a whole."""
    style = cast(stacks.JsonEncoder, column.encoder)
    expect(column.destination.is_text or {text[:1] for text in texts} <= {*'{["tfn'})
    whole = "\0".join(texts)
    expect("\1" not in whole and "\2" not in whole)
    parts = whole.replace("\\\\", "\1").replace('\\"', "\2").split('"')
    between, strings = '"'.join(parts[::2]), '"'.join(parts[1::2])
    encoded = strings.encode()
    expect(len(parts) % 2 and "\1" not in between and "\2" not in between)
    expect(len(encoded) - len(encoded.translate(None, CONTROLS)) == strings.count("\1") + strings.count("\2"))
    between = "".join(between.replace(" ", "").split())
    parts[::2] = between.replace(",", "," + style.space).replace(":", ":" + style.space).split('"')
    whole = '"'.join(parts)
    expect(between.isascii() and "\x7f" not in between and "\\" not in between)
    whole = re.sub(r"\\(?:u....(?:\\u....)*|[^bfnrt])", lambda match: style.string(f'"{match[0]}"')[1:-1], whole)
    if style.ensure_ascii and (not whole.isascii() or "\x7f" in whole):
        whole = re.sub("[^\0-~][^\0-~]*", lambda match: json.dumps(match[0])[1:-1], whole)
    return whole.replace("\1", "\\\\").replace("\2", '\\"').split("\0")


def arrays(texts: list[str], column: Column) -> Sequence[Value]:
    """Those with one dimension, and without quotes or NULL."""
    expect(column.source.name in (*INTEGERS, "text", "character varying", "uuid"))
    quote, element = ("", r"-?[0-9]+") if column.source.name in INTEGERS else ('"', r'[^\0- "\\{},]+')
    is_simple, comma = re.compile(rf"\{{{element}(?:,{element})*\}}").fullmatch, f"{quote},{quote}"
    return [
        f"[{quote}{text[1:-1].replace(',', comma)}{quote}]"
        if "NULL" not in text and is_simple(text)
        else ("[]" if text == "{}" else column.value(text))
        for text in texts
    ]


def few_values(texts: list[str], column: Column) -> list[Value]:
    return list(map({text: column.value(text) for text in set(texts)}.__getitem__, texts))


# By the function that converts one value.
SHORTCUTS: dict[object, Shortcut] = {
    str: lambda texts, _: texts,
    int: lambda texts, _: list(map(int, texts)),
    values.from_float: floats,
    values.from_numeric: decimals,
    values.from_time: plain_times,
    stacks.django_decimal: decimals,
    stacks.django_time: django_times,
    stacks.sqlalchemy_decimal: sqlalchemy_decimals,
    stacks.sqlalchemy_time: utc_times,
    stacks.go_time: lambda texts, column: [
        time.rstrip("0").rstrip(".") + "+00:00" for time in utc_times(texts, column)
    ],
    stacks.java_time: java_times,
    stacks.prisma_time: prisma_times,
    stacks.uuid_digits: uuids,
    stacks.PYTHON_JSON: documents,
    stacks.PRISMA_JSON: documents,
}
# By kind, for columns without an encoder.
PLAIN_SHORTCUTS: dict[str, Shortcut] = {"array": arrays, "boolean": few_values}


def convert(fields: list[str], column: Column) -> Sequence[Value]:
    """From the fields of COPY. Raises Refusal as `Column.value` does."""
    if "\\" in "".join(fields):
        if NULL in fields:
            present = iter(convert([field for field in fields if field != NULL], column))
            return [None if field == NULL else next(present) for field in fields]
        fields = [unescaped(field) if "\\" in field else field for field in fields]
    shortcut = SHORTCUTS.get(column.encoder or column.plain)
    if not column.encoder:
        shortcut = PLAIN_SHORTCUTS.get(column.destination.kind, shortcut)
    if shortcut and fields:
        with contextlib.suppress(ValueError, OverflowError):
            return shortcut(fields, column)
    return list(map(column.value, fields))

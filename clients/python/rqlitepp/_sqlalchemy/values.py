"""Parameters and results as psycopg has them in a session in UTC, in the encodings of SQLAlchemy's SQLite dialect."""

import ipaddress
import json
import math
import re
import socket
import uuid
from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta
from decimal import ROUND_HALF_UP, Context, Decimal
from typing import Any

from sqlalchemy import types
from sqlalchemy.dialects import postgresql, sqlite
from sqlalchemy.dialects.sqlite.base import SQLiteDialect

from .._errors import DataError
from .._postgresql.casts import BOOLEANS, UUID_PATTERN
from . import kinds

Processor = Callable[[Any], Any]

_EPOCH = datetime.fromisoformat("1970-01-01")
_CLOCK = r"(?<!\S)([-+]?)(\d+):([0-5]\d)(?::([0-5]\d(?:\.\d+)?))?$"
_QUANTITY = r"\s*([-+]?\d+(?:\.\d+)?)\s*(week|day|hour|minute|second|millisecond|microsecond)s?\s*"


def quote(text: str) -> str:
    """A string in SQL. SQLAlchemy also searches strings for its placeholders."""
    if re.search(r"%\(|__\[|\x00", text):
        return f"CAST(x'{text.encode().hex()}' AS TEXT)"
    return "'" + text.replace("'", "''") + "'"


def _timestamp(value: Any, has_zone: bool = True) -> str:
    if isinstance(value, str):
        value = datetime.fromisoformat(value.strip())
        value = value if has_zone else value.replace(tzinfo=None)
    moment = value if isinstance(value, datetime) else datetime.combine(value, time())
    return datetime.isoformat((moment - (moment.utcoffset() or timedelta())).replace(tzinfo=None), " ", "microseconds")


def _time(value: Any) -> str:
    clock = time.fromisoformat(value) if isinstance(value, str) else value
    return time.isoformat(clock.replace(tzinfo=None), "microseconds")


def _interval(value: Any) -> str:
    if isinstance(value, str):
        text = re.sub(_CLOCK, r"\1\2 hours \1\3 minutes \g<1>0\4 seconds", value.lower())
        if value != "0" and (re.sub(_QUANTITY, "", text) or not text):
            kinds.refuse(f"the interval {value!r}", "use a timedelta, or units from weeks to microseconds")
        parts = re.findall(_QUANTITY, text)
        value = sum((timedelta(**{unit + "s": float(count)}) for count, unit in parts), timedelta())
    return _timestamp(_EPOCH + value)


def _uuid(value: Any) -> str:
    if not re.fullmatch(UUID_PATTERN, str(value)):
        raise ValueError(value)
    return re.sub("[-{}]", "", str(value)).lower()


def _ip_address(value: Any, is_network: bool = False) -> str:
    """Unlike str(), inet_ntop() prints an embedded IPv4 address as PostgreSQL does."""
    address = ipaddress.ip_interface(str(value))
    if re.search(r"%|/.*\.", str(value)) or (is_network and address.ip != address.network.network_address):
        raise ValueError(value)
    host = socket.inet_ntop(socket.AF_INET if address.version == 4 else socket.AF_INET6, address.packed)
    return f"{host}/{address.network.prefixlen}" if is_network or address.network.num_addresses > 1 else host


def _mac_address(value: Any, size: int = 6) -> str:
    data = bytes.fromhex(re.sub("[-:.]", " ", str(value)))
    if len(data) not in (6, size):
        raise ValueError(value)
    return (data if len(data) == size else data[:3] + b"\xff\xfe" + data[3:]).hex(":")


def _number(value: Any) -> float:
    if math.isnan(float(value)):
        kinds.refuse("NaN", "SQLite would store NULL")
    is_whole = not isinstance(value, float) and abs(Decimal(value)) < 2**63 and Decimal(value) % 1 == 0
    return int(Decimal(value)) if is_whole else float(value)


_ENCODERS: dict[str, Processor] = {
    "timestamptz": _timestamp,
    "timestamp": lambda value: _timestamp(value, has_zone=False),
    "date": lambda value: _timestamp(value, has_zone=False)[:10],
    "time": _time,
    "interval": _interval,
    "elapsed": _interval,
    "uuid": _uuid,
    "inet": _ip_address,
    "cidr": lambda value: _ip_address(value, is_network=True),
    "macaddr": _mac_address,
    "macaddr8": lambda value: _mac_address(value, size=8),
    "integer": lambda value: int(value) if isinstance(value, str) else value,
    "numeric": _number,
    "float": lambda value: float(_number(value)),
    "boolean": lambda value: BOOLEANS[str(value).strip().lower()],
    "json": lambda value: (json.loads(value), value)[1],
    "jsonb": lambda value: json.dumps(json.loads(value)),
}
_CLASSES = {
    datetime: "timestamp",
    date: "date",
    time: "time",
    timedelta: "interval",
    uuid.UUID: "uuid",
    Decimal: "numeric",
}


def encode(kind: str, value: Any) -> Any:
    """Accepts a Python object or its text."""
    if value is None:
        return None
    if kind not in _ENCODERS:
        kinds.refuse(f"a value of the type {kind}")
    try:
        return _ENCODERS[kind](value)
    except (ValueError, KeyError, ArithmeticError):
        raise DataError(f'invalid input syntax for type {kind}: "{value}"') from None


def encode_untyped(value: Any) -> Any:
    return next((encode(kind, value) for base, kind in _CLASSES.items() if isinstance(value, base)), value)


def fit(type_: Any, value: Any) -> Any:
    """Rounds or converts an encoded value, as PostgreSQL does when it stores the value in a column."""
    if isinstance(type_, types.String) and isinstance(value, uuid.UUID):
        return value.hex if type_.length == 32 else str(value)  # a UUID column is reflected as CHAR(32)
    if isinstance(type_, types.String) and isinstance(value, bool | Decimal):
        return str(value).lower() if isinstance(value, bool) else f"{value:f}"
    if isinstance(type_, types.Integer):
        value = int(value.to_integral_value(ROUND_HALF_UP)) if isinstance(value, Decimal) else value
        return round(value) if isinstance(value, float) else encode("integer", value)
    if value is None or not isinstance(type_, types.Numeric) or not type_.precision:
        return value
    try:
        return _number(Context(type_.precision, ROUND_HALF_UP).quantize(Decimal(str(value)), _unit(type_.scale)))
    except ArithmeticError:
        raise DataError("numeric field overflow") from None


def _unit(scale: int | None) -> Decimal:
    return Decimal(1).scaleb(-(scale or 0))


def nullable(convert: Processor) -> Processor:
    return lambda value: None if value is None else convert(value)


class _Encoded:
    def bind_processor(self, dialect: Any) -> Processor:
        kind = kinds.of_type(self)
        return lambda value: encode(kind, value)

    def literal_processor(self, dialect: Any) -> Processor:
        return lambda value: repr(encode(kinds.of_type(self), value))  # these encodings contain no quotes


class _DateTime(_Encoded, sqlite.DATETIME):
    def result_processor(self, dialect: Any, coltype: Any) -> Processor:
        def decode(text: str) -> datetime:
            moment = datetime.fromisoformat(text)
            return (moment.astimezone(UTC) if moment.tzinfo else moment).replace(tzinfo=UTC if self.timezone else None)

        return nullable(decode)


class _Date(_Encoded, sqlite.DATE):
    pass


class _Time(_Encoded, sqlite.TIME):
    pass


class _Uuid(_Encoded, types.Uuid[Any]):
    pass


class _Interval(_Encoded, types.Interval):
    cache_ok = True

    def result_processor(self, dialect: Any, coltype: Any) -> Processor:
        return nullable(lambda text: datetime.fromisoformat(text) - _EPOCH)


class _Number(_Encoded):
    asdecimal: bool
    scale: int | None

    def result_processor(self, dialect: Any, coltype: Any) -> Processor:
        """A product or quotient has the type of its operand, so the scale is only a minimum."""

        def decode(value: Any) -> Decimal:
            number = Decimal(f"{value:.15g}" if isinstance(value, float) else value)
            padded = Decimal(f"{Decimal(str(value)):.{max(self.scale or 0, 0)}f}")
            is_noise = self.scale is not None and number.is_finite() and abs(padded - number) < _unit(self.scale + 9)
            return padded if is_noise or float(padded) == value else number

        return nullable(decode) if self.asdecimal else nullable(float)


class _Numeric(_Number, types.Numeric[Any]):
    pass


class _Float(_Number, types.Float[Any]):
    pass


class StoredDecimal(types.TypeDecorator[Any]):
    """Reads a column. Without the option, values were not rounded when they were stored, but when they were read."""

    impl = types.Numeric
    cache_ok = True

    def process_result_value(self, value: Any, dialect: Any) -> Any:
        return value and Decimal(f"{value:.{self.impl.scale}f}")  # type: ignore[misc]  # impl is an instance here


class _Array(_Encoded, types.ARRAY[Any]):
    def result_processor(self, dialect: Any, coltype: Any) -> Processor:
        return nullable(lambda _: kinds.refuse("a value of the type array", "declare the column as JSON"))


class _Address(_Encoded):
    def result_processor(self, dialect: Any, coltype: Any) -> Processor | None:
        return {
            "inet": nullable(lambda text: ipaddress.ip_interface(text) if "/" in text else ipaddress.ip_address(text)),
            "cidr": nullable(ipaddress.ip_network),
        }.get(kinds.of_type(self))


_ADDRESS_TYPES = [getattr(postgresql, kind.upper()) for kind in kinds.ADDRESSES]
COLSPECS = {
    **SQLiteDialect.colspecs,
    **{own: own for own in (sqlite.DATETIME, sqlite.DATE, sqlite.TIME)},  # they can have another storage format
    **{base: type(base.__name__, (_Address, base), {}) for base in _ADDRESS_TYPES},
    types.DateTime: _DateTime,
    types.Date: _Date,
    types.Time: _Time,
    types.Uuid: _Uuid,
    types.Interval: _Interval,
    postgresql.INTERVAL: _Interval,
    types.Numeric: _Numeric,
    types.Float: _Float,
    types.ARRAY: _Array,
}
RESULT_TYPES = {
    "timestamptz": types.DateTime(timezone=True),
    "timestamp": types.DateTime(),
    "date": types.Date(),
    "time": types.Time(),
    "interval": types.Interval(),
    "elapsed": types.Interval(),
    "uuid": types.Uuid(),
    "integer": types.Integer(),
    "numeric": types.Numeric(),
    "float": types.Float(),
    "boolean": types.Boolean(),
    "text": types.String(),
    "json": types.JSON(),
    "jsonb": types.JSON(),
}

"""How each stack of --for declares and stores the types that SQLite lacks. All tables are keyed by `Type.kind`."""

import datetime
import json
import re
import struct
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from decimal import Context, Decimal

from .dump import Refusal
from .values import NeedsText, Value, duration, from_float, from_numeric, moment

EPOCH = datetime.datetime(1970, 1, 1)
TIMESTAMPS = ("timestamp", "timestamptz")
TEMPORAL = (*TIMESTAMPS, "date", "time")
JSON = ("json", "jsonb")
DIGITS_OF_REAL = 15
SQLALCHEMY_DEFAULT_SCALE = 10
TRUNCATED = "truncated to milliseconds"
INEXACT = (
    "arithmetic is not decimal: sums are inexact, 5.00 / 2 can be 2, and new values are not rounded; "
    "store money as integer cents"
)


@dataclass
class Destination:
    """What an encoder knows about the column, and how it has changed the column's values."""

    kind: str
    declared: str  # SQLite's type, in upper case
    zone: datetime.tzinfo | None
    modifiers: tuple[int, ...]  # of PostgreSQL's type
    changes: dict[str, int] = field(default_factory=dict)

    def __post_init__(self) -> None:
        # https://sqlite.org/datatype3.html#determination_of_column_affinity
        self.is_text = "INT" not in self.declared and bool(re.search("CHAR|CLOB|TEXT", self.declared))
        self.is_binary = bool(re.search("BLOB|BINARY", self.declared))

    def count(self, change: str, values: int = 1) -> None:
        self.changes[change] = self.changes.get(change, 0) + values


Encoder = Callable[[str, Destination], Value]


@dataclass(frozen=True)
class Stack:
    encoders: dict[str, Encoder] = field(default_factory=dict)
    declared: dict[str, str] = field(default_factory=dict)
    generators: dict[str, str] = field(default_factory=dict)  # SQL for the current time or a random UUID
    cautions: dict[str, str] = field(default_factory=dict)
    has_sequence_tables: bool = False
    has_type_modifiers: bool = True
    index_suffixes: tuple[str, ...] = ()  # of the unique constraints that its migrations remove with DROP INDEX
    settings: str = ""  # for a database that `.app add` has not created


def to_milliseconds(text: str, to: Destination) -> datetime.datetime:
    time = moment(text)
    if excess := time.microsecond % 1000:
        to.count(TRUNCATED)
    return time.replace(microsecond=time.microsecond - excess)


def java_time(text: str, to: Destination) -> Value:
    """As java.sql's classes are stored, or in a text column as those of java.time."""
    if to.is_text:
        time = moment(text)
        unit = "auto" if time.microsecond % 1000 else "milliseconds" if time.microsecond else "seconds"
        iso = time.isoformat(timespec=unit).removesuffix(":00")
        return {"date": iso[:10], "time": iso[11:], "timestamp": iso, "timestamptz": iso + "Z"}[to.kind]
    time = to_milliseconds(text, to)
    offset = java_offset(time, to)
    if time.year < (1900 if offset else 1583):
        raise NeedsText  # java.sql has other offsets before 1900, and the Julian calendar before 1583
    return (time - EPOCH - offset) // datetime.timedelta(milliseconds=1)


def java_text_time(text: str, to: Destination) -> Value:
    """As the JDBC driver stores times with compatibility=postgresql."""
    time = moment(text)
    if to.kind == "timestamp" and (offset := java_offset(time, to)):
        if time.year < 1900:
            to.count("before 1900, for which java.sql has other offsets (read them with java.time)")
        time -= offset
    day, clock = time.isoformat(" ", "microseconds").rstrip("0").rstrip(".").split()
    return {"date": day, "time": clock}.get(to.kind, f"{day} {clock}")


def java_decimal(text: str, to: Destination) -> Value:
    """With compatibility=postgresql, the driver could not write a longer fraction back."""
    number = text if to.is_text else from_numeric(text)
    if isinstance(number, float) and Context(prec=DIGITS_OF_REAL).create_decimal(text) != Decimal(text):
        raise NeedsText
    return number


def java_offset(time: datetime.datetime, to: Destination) -> datetime.timedelta:
    zone = datetime.timezone.utc if to.kind == "timestamptz" else to.zone
    if zone is None:
        raise Refusal(f"JDBC stores a {to.kind} relative to the JVM's time zone; name it, as in --time-zone UTC")
    first, second = (time.replace(tzinfo=zone, fold=fold).utcoffset() or datetime.timedelta() for fold in (0, 1))
    if first < second and to.kind == "timestamp":
        to.count("moved out of the hour that daylight saving time skips")
    return min(first, second)


def django_time(text: str, to: Destination) -> Value:
    time = moment(text)
    if to.zone and to.kind == "timestamptz":
        time = time.replace(tzinfo=datetime.timezone.utc).astimezone(to.zone).replace(tzinfo=None)
    return str(time)


def django_decimal(text: str, to: Destination) -> Value:
    if to.is_text:
        to.count("stored as text, which needs a TextField instead of a DecimalField")
        return text
    if Decimal(text).is_finite() and Context(prec=DIGITS_OF_REAL).create_decimal(text) != Decimal(text):
        raise Refusal(
            f"Django would round {text:.60} to {DIGITS_OF_REAL} digits, and save() would store that; in PostgreSQL, "
            "round the values or migrate the field to a BigIntegerField or a TextField"
        )
    return from_numeric(text)


def uuid_digits(text: str, _: Destination) -> Value:
    return uuid.UUID(text).hex


def sqlalchemy_time(text: str, _: Destination) -> Value:
    return moment(text).isoformat(" ", "microseconds")


def sqlalchemy_scale(to: Destination) -> int:
    return max(to.modifiers[-1], 0) if to.modifiers else SQLALCHEMY_DEFAULT_SCALE


def sqlalchemy_decimal(text: str, to: Destination) -> Value:
    """Numeric formats a float with the column's scale. It writes only attributes that have changed."""
    if to.is_text:
        to.count("stored as text, which needs String instead of Numeric")
        return text
    number = from_numeric(text)
    if Decimal(f"{number:.{sqlalchemy_scale(to)}f}") != Decimal(text):
        to.count("that Numeric reads with other digits (set decimal_return_scale, or use BigInteger or String)")
    return number


def go_time(text: str, _: Destination) -> Value:
    return moment(text).isoformat(" ", "microseconds").rstrip("0").rstrip(".") + "+00:00"


def prisma_time(text: str, to: Destination) -> Value:
    return to_milliseconds(text, to).isoformat(timespec="milliseconds") + "+00:00"


def unpadded(text: str, to: Destination) -> Value:
    if text.endswith(" "):
        to.count("stored without their padding")
    return text.rstrip(" ")


def widened_float(text: str, to: Destination) -> Value:
    return text if to.is_text else float(struct.unpack("f", struct.pack("f", from_float(text)))[0])


@dataclass(frozen=True)
class JsonEncoder:
    """SQLite compares JSON as text, so spaces and escapes must be the stack's. Numbers keep their digits."""

    space: str
    ensure_ascii: bool

    def __call__(self, text: str, to: Destination) -> Value:
        if not to.is_text and re.match(r"\s*[-\d]", text):
            return from_numeric(text)  # the type JSON has numeric affinity
        return re.sub(r'"(?:[^"\\]|\\.)*"|[,:]|\s+', self._rewrite, text)

    def string(self, token: str) -> str:
        string = json.dumps(json.loads(token), ensure_ascii=self.ensure_ascii)
        return string.encode(errors="backslashreplace").decode()  # an unpaired surrogate stays escaped

    def _rewrite(self, match: re.Match[str]) -> str:
        if match[0].startswith('"'):
            return self.string(match[0])
        return "" if match[0].isspace() else match[0] + self.space


PYTHON_JSON = JsonEncoder(" ", ensure_ascii=True)
PRISMA_JSON = JsonEncoder("", ensure_ascii=False)
NOW = "strftime('%Y-%m-%d %H:%M:%f', 'now')"
SHORTEST_NOW = f"rtrim(rtrim({NOW}, '0'), '.')"
RANDOM_UUID = "gen_random_uuid()"
PYTHON_GENERATORS = {"date": "CURRENT_DATE", "uuid": f"replace({RANDOM_UUID}, '-', '')"}
PYTHON_ENCODERS: dict[str, Encoder] = {
    "uuid": uuid_digits,
    **dict.fromkeys(JSON, PYTHON_JSON),
}

PLAIN = Stack(generators={**dict.fromkeys(TIMESTAMPS, SHORTEST_NOW), "date": "CURRENT_DATE", "uuid": RANDOM_UUID})

DJANGO = Stack(
    encoders={
        **PYTHON_ENCODERS,
        **dict.fromkeys(TIMESTAMPS, django_time),
        "numeric": django_decimal,
        "time": lambda text, _: str(moment(text).time()),
        "interval": lambda text, to: text if to.is_text else duration(text) // datetime.timedelta(microseconds=1),
    },
    declared={
        **dict.fromkeys(TIMESTAMPS, "datetime"),
        "boolean": "bool",
        "uuid": "char(32)",
        "interval": "bigint",
        "numeric": "decimal",
    },
    generators={**PYTHON_GENERATORS, **dict.fromkeys(TIMESTAMPS, f"replace({NOW} || '000', '.000000', '')")},
    cautions={"interval": "", "array": "is a JSON array; replace ArrayField with JSONField"},
    index_suffixes=("_uniq",),
    settings='{"ENGINE": "rqlitepp.django", "HOST": "db1,db2,db3", "NAME": "DATABASE", "USER": "USER", '
    '"PASSWORD": "SECRET", "OPTIONS": {"transaction_mode": "read_committed", "tls": True, "ca": "ca.pem", '
    '"compatibility": "postgresql"}}',
)

SQLALCHEMY = Stack(
    encoders={
        **PYTHON_ENCODERS,
        **dict.fromkeys(TIMESTAMPS, sqlalchemy_time),
        "numeric": sqlalchemy_decimal,
        "time": lambda text, _: moment(text).time().isoformat("microseconds"),
        "interval": lambda text, to: text if to.is_text else (EPOCH + duration(text)).isoformat(" ", "microseconds"),
    },
    declared={
        **dict.fromkeys((*TIMESTAMPS, "interval"), "DATETIME"),
        **dict.fromkeys(JSON, "JSON"),
        "uuid": "CHAR(32)",
        "numeric": "NUMERIC",
    },
    generators={**PYTHON_GENERATORS, **dict.fromkeys(TIMESTAMPS, f"{NOW} || '000'")},
    cautions={
        "timestamptz": "is read as a naive time in UTC; convert parameters to UTC, because their offset is dropped",
        "interval": "can be compared, but not added in SQL",
        "array": "is a JSON array; replace ARRAY with JSON",
    },
    settings="sqlite+rqlitepp://USER:SECRET@/DATABASE?host=db1,db2,db3&tls=on&ca=ca.pem"
    "&transaction_mode=read_committed&compatibility=postgresql",
)

JDBC = Stack(
    encoders={
        **dict.fromkeys(TEMPORAL, java_time),
        "uuid": lambda text, to: uuid.UUID(text).bytes if to.is_binary else text,
        "real": widened_float,
    },
    generators={
        **dict.fromkeys(TIMESTAMPS, "CAST(round((julianday('now') - 2440587.5) * 86400000) AS INTEGER)"),
        "uuid": RANDOM_UUID,
    },
    cautions={
        **dict.fromkeys(
            TEMPORAL,
            "compare it with java.sql values (java.time if declared as TEXT), never with CURRENT_TIMESTAMP; "
            "for compatibility=postgresql, import with --text-times",
        ),
        "numeric": f"{INEXACT}; without compatibility=postgresql, every calculated amount is less than a BigDecimal",
        "uuid": "must be declared as BLOB for Hibernate, and as TEXT for setObject()",
    },
    has_sequence_tables=True,
)

JDBC_WITH_TEXT_TIMES = replace(
    JDBC,
    encoders=JDBC.encoders | dict.fromkeys(TEMPORAL, java_text_time) | {"numeric": java_decimal},
    generators=PLAIN.generators,
    cautions={
        **JDBC.cautions,
        **dict.fromkeys(TEMPORAL, "needs compatibility=postgresql in every JDBC URL"),
        "numeric": "needs compatibility=postgresql in every JDBC URL; even then, new values are not rounded, and "
        "arithmetic without a BigDecimal parameter is inexact; if declared as TEXT, it needs setString()",
    },
)

GO = Stack(
    encoders={
        **dict.fromkeys((*TIMESTAMPS, "date"), go_time),
        **dict.fromkeys(JSON, lambda text, to: text.encode() if to.is_binary else text),
        "array": lambda text, _: text,
        "real": widened_float,
    },
    generators={
        **dict.fromkeys(TIMESTAMPS, f"{SHORTEST_NOW} || '+00:00'"),
        "date": "CURRENT_DATE || ' 00:00:00+00:00'",
        "uuid": RANDOM_UUID,
    },
    cautions={
        **dict.fromkeys((*TIMESTAMPS, "date"), "is compared as text; pass each time.Time in UTC"),
        **dict.fromkeys(JSON, "is compared as text, and must be declared as BLOB for json.RawMessage"),
        "array": "is PostgreSQL's text, as pq.Array reads it; there are no array operators",
    },
)

PRISMA = Stack(
    encoders={**dict.fromkeys(TEMPORAL, prisma_time), **dict.fromkeys(JSON, PRISMA_JSON)},
    declared={**dict.fromkeys(TEMPORAL, "DATETIME"), **dict.fromkeys(JSON, "JSONB"), "numeric": "DECIMAL"},
    generators={
        **dict.fromkeys(TIMESTAMPS, "strftime('%Y-%m-%dT%H:%M:%f+00:00', 'now')"),
        "date": "CURRENT_DATE || 'T00:00:00.000+00:00'",
        "uuid": RANDOM_UUID,
    },
    cautions={
        "date": "new values keep their time of day",
        "time": "new values keep their date",
        "array": "is a JSON array; replace the list with Json",
    },
    has_type_modifiers=False,  # it would guess the type of DECIMAL(10, 2) from the first row, and read 19.99 as 19
)

STACKS = {"django": DJANGO, "sqlalchemy": SQLALCHEMY, "jdbc": JDBC, "go": GO, "prisma": PRISMA}

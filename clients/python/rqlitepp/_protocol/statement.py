"""What the driver has to know about SQL before it sends it, and the JSON of parameters. Pure."""

import base64
import functools
import json
import math
import re
import sqlite3
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from .._errors import ProgrammingError

Parameters = Sequence[Any] | Mapping[str, Any]

_TOKEN = re.compile(
    r"""\ufeff|--[^\n]*|/\*.*?(?:\*/|\Z)|"""
    r"""((?:'[^']*')+|(?:"[^"]*")+|(?:`[^`]*`)+|\[[^\]]*\]|\?[0-9]*|[:@$]?[\w\x80-\U0010ffff][\w$\x80-\U0010ffff]*|\S)""",
    re.DOTALL | re.ASCII,
)
_CHANGES = ("INSERT", "REPLACE", "UPDATE", "DELETE")
_CONTROL = ("BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE", "ROLLBACK TO")
_PLAIN = re.compile(r"(?ai)(BEGIN|COMMIT|END|ROLLBACK)( TRANSACTION)?|BEGIN (DEFERRED|CONCURRENT|TRANSACTION READONLY)")
_SETS_EDITION = re.compile(r"PRAGMA (\S+ \. )?\W?EDITION\W? [=(]", re.IGNORECASE)
_INSPECTS = re.compile(
    r"(?ai)PRAGMA (\S+ \. )?(?!query_only|concurrent)"
    r"(\w+|(table_\w+|index_\w+|foreign_key_(list|check)|(integrity|quick)_check) .*)"
)
# In these tokens, every name of a table is one word.
_LOCKING_CLAUSE = re.compile(
    r"FOR (UPDATE|NO KEY UPDATE|SHARE|KEY SHARE)( OF \w+( [.,] \w+)*)?(?P<nowait> NOWAIT)?( SKIP LOCKED)?(?= |$)"
)
_PARAMETERS_MAX = 250_000  # above SQLite's limit
_CACHED_BYTES = 4096
_quoted = json.JSONEncoder(ensure_ascii=False).encode  # only for strings, which take a short path in it


@dataclass(frozen=True, slots=True)
class Statement:
    sql: str
    verb: str  # the keyword after any WITH clause, "COMMIT" for END, or "ROLLBACK TO"; empty: there is no statement
    subject: str  # the savepoint or the PRAGMA, in upper case
    names: tuple[str | None, ...]  # of its parameters by position, with their prefixes
    is_plain: bool  # a well-formed COMMIT, ROLLBACK, or BEGIN that takes no lock: it need not be sent at once
    is_concurrent: bool  # it makes its transaction a concurrent one
    is_read_committed: bool  # BEGIN READ COMMITTED
    is_bare_begin: bool  # without a mode
    foreign_keys: str  # "ON" or "OFF" if it is a PRAGMA that sets them
    locking_clauses: tuple[tuple[int, int], ...]  # where FOR UPDATE or FOR SHARE begins and ends; the last one first
    nowait: bool
    locks: bool
    only_reads: bool
    is_plain_query: bool  # a query without a lock, or a PRAGMA that sets nothing
    changes_rows: bool
    controls_transaction: bool
    sets_edition: bool
    opening: str  # its element, up to the parameters

    def element(self, parameters: Parameters) -> bytes:
        """This statement as an element of a request's body."""
        values: Iterable[Any] = parameters
        if type(parameters) not in (tuple, list) or len(parameters) != len(self.names):
            values = self._by_name(parameters) if isinstance(parameters, Mapping) else self._by_position(parameters)
        return f"{','.join([self.opening, *map(_encoded, values)])}]".encode()

    def _by_position(self, parameters: Sequence[Any]) -> Sequence[Any]:
        if not hasattr(parameters, "__len__") or not hasattr(parameters, "__getitem__"):
            raise ProgrammingError("parameters must be a sequence or a mapping")
        if len(parameters) != len(self.names):
            raise ProgrammingError(
                f"the statement has {len(self.names)} parameters, but {len(parameters)} were supplied"
            )
        return parameters

    def _by_name(self, parameters: Mapping[str, Any]) -> Iterator[Any]:
        for name in self.names:
            if name is None:
                raise ProgrammingError("the statement has a parameter without a name, but a mapping was supplied")
            try:
                yield parameters[name[1:]]
            except KeyError:
                raise ProgrammingError(f"no value was supplied for the parameter {name}") from None


def examine(sql: str) -> Statement:
    if not isinstance(sql, str):
        raise TypeError(f"SQL must be a str, not {type(sql).__name__}")
    return _examine_cached(sql) if len(sql) <= _CACHED_BYTES else _examine(sql)


def split(script: str) -> Iterator[str]:
    begin = 0
    for token in _TOKEN.finditer(script):
        # SQLite knows which semicolons belong to the body of a trigger.
        if token[1] == ";" and sqlite3.complete_statement(script[begin : token.end()]):
            yield script[begin : token.end()]
            begin = token.end()
    yield script[begin:]


def _examine(sql: str) -> Statement:
    if "\0" in sql:
        raise ProgrammingError("the SQL contains a null character")
    parts = [tokens for part in (split(sql) if ";" in sql else [sql]) if (tokens := _tokens(part))]
    if len(parts) > 1:
        raise ProgrammingError("execute() takes one statement at a time; use executescript()")
    tokens = parts[0] if parts else [""]
    verb = _verb(tokens)
    named = tokens[1] if verb == "PRAGMA" and len(tokens) > 1 else tokens[-1]
    is_plain = verb in _CONTROL and _PLAIN.fullmatch(" ".join(tokens)) is not None
    is_concurrent = verb in ("BEGIN", "PRAGMA") and "CONCURRENT" in (token.upper() for token in tokens)
    mode = " ".join(tokens[1:]).upper() if verb == "BEGIN" else None
    may_lock = verb in ("SELECT", "EXPLAIN", *_CHANGES) and "FOR" in map(str.upper, tokens)
    locking_clauses, nowait = _locking_clauses(sql) if may_lock else ((), False)
    only_reads = verb in ("SELECT", "VALUES", "EXPLAIN")
    inspects = verb == "PRAGMA" and _INSPECTS.fullmatch(" ".join(tokens)) is not None
    return Statement(
        sql,
        verb,
        _unquoted(named),
        _parameter_names(tokens),
        is_plain,
        is_concurrent,
        is_read_committed=mode == "READ COMMITTED",
        is_bare_begin=mode in ("", "TRANSACTION"),
        foreign_keys=_foreign_keys_set_by(tokens) if verb == "PRAGMA" else "",
        locking_clauses=locking_clauses,
        nowait=nowait,
        locks=bool(locking_clauses),
        only_reads=only_reads,
        is_plain_query=(only_reads or inspects) and not locking_clauses,
        changes_rows=verb in _CHANGES,
        controls_transaction=verb in _CONTROL,
        sets_edition=verb == "PRAGMA" and _SETS_EDITION.match(" ".join(tokens)) is not None,
        opening="[" + _quoted(sql),
    )


def _locking_clauses(sql: str) -> tuple[tuple[tuple[int, int], ...], bool]:
    """Also returns whether one has NOWAIT."""
    tokens = [token for token in _TOKEN.finditer(sql) if token[1]]
    words = [one[1].upper() if one[1].isalpha() or len(one[1]) == 1 else "NAME" for one in tokens]
    clauses, nowait = [], False
    for first in reversed(range(1, len(words))):
        # SQLite allows a column or table named "for", which an alias "share" could follow.
        if words[first] != "FOR" or words[first - 1] in ("SELECT", "DISTINCT", "FROM", "JOIN", ",", "."):
            continue
        if clause := _LOCKING_CLAUSE.match(" ".join(words[first:])):
            clauses.append((tokens[first].start(), tokens[first + clause[0].count(" ")].end()))
            nowait |= bool(clause["nowait"])
    return tuple(clauses), nowait


_examine_cached = functools.lru_cache(maxsize=512)(_examine)


def _foreign_keys_set_by(tokens: list[str]) -> str:
    words = [_unquoted(token) for token in tokens[3 if tokens[2:3] == ["."] else 1 :]]
    if len(words) < 3 or words[0] != "FOREIGN_KEYS":
        return ""
    return "ON" if words[2] in ("ON", "TRUE", "YES", "1") else "OFF"


def _tokens(sql: str) -> list[str]:
    return [token for token in _TOKEN.findall(sql) if token not in ("", ";")]


def _verb(tokens: list[str]) -> str:
    verb = tokens[0].upper()
    if verb == "ROLLBACK" and "TO" in map(str.upper, tokens[1:4]):
        return "ROLLBACK TO"
    depth = 0
    for before, token in zip(tokens, tokens[1:] if verb == "WITH" else (), strict=False):
        if depth == 0 and before == ")" and token.upper() in ("SELECT", "VALUES", *_CHANGES):
            return token.upper()
        depth += (token == "(") - (token == ")")
    return "COMMIT" if verb == "END" else verb


def _unquoted(name: str) -> str:
    if name[:1] in ("'", '"', "`", "["):
        name = name[1:-1].replace(name[0] * 2, name[0]) if name[0] != "[" else name[1:-1]
    return folded(name)


def folded(name: str) -> str:
    """For a name without quotes, such as one from a framework."""
    return name.encode(errors="replace").upper().decode()  # SQLite folds only ASCII


def _parameter_names(tokens: list[str]) -> tuple[str | None, ...]:
    names: list[str | None] = []
    seen = set()
    for token in tokens:
        if token == "?":
            names.append(None)
        elif token[:1] == "?" and 0 < (number := int(token[1:])) <= _PARAMETERS_MAX:
            names += [None] * (number - len(names))
            names[number - 1] = names[number - 1] or token
        elif token[:1] in (":", "@", "$") and len(token) > 1 and token not in seen:
            seen.add(token)
            names.append(token)
    return tuple(names)


def _encoded(value: Any) -> str:
    if value is None:
        return "null"
    if type(value) not in (int, float, str) or (type(value), sqlite3.PrepareProtocol) in sqlite3.adapters:
        value = sqlite3.adapt(value, sqlite3.PrepareProtocol, value)
    if isinstance(value, str):
        text = _quoted(value)
        return f'["text",{text}]' if "'" in value else text  # the server would take x'41' for a BLOB
    if isinstance(value, int):
        if not -(2**63) <= value < 2**63:
            raise OverflowError("the integer does not fit in SQLite's 64 bits")
        return int.__repr__(value)
    if isinstance(value, float):
        if math.isfinite(value):
            return float.__repr__(value)
        return "null" if math.isnan(value) else '["real","Infinity"]' if value > 0 else '["real","-Infinity"]'
    if value is None:  # from an adapter
        return "null"
    try:
        return f'["blob","{base64.b64encode(memoryview(value)).decode()}"]'
    except TypeError:
        raise ProgrammingError(f"a parameter of type {type(value).__name__} is not supported") from None

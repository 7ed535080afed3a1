"""rqlite://[USER:PASSWORD@]HOST[:PORT],.../[DATABASE][?OPTION=VALUE&...], or rqlites:// for TLS."""

import base64
import math
import re
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple
from urllib.parse import parse_qsl, quote, unquote

from .._errors import InterfaceError
from .tls import context_for

_URL = re.compile(r"(rqlites?)://(?:([^/?#]*)@)?([^/?#@]+)(?:/([^/?#@]*)/?)?(?:\?([^#]*))?", re.IGNORECASE)
_HOST = re.compile(r"(?:\[([0-9a-fA-F:.]+)\]|([\w.-]+))(?::(\d{1,5}))?", re.ASCII)
_LEVELS = ("lease", "linearizable", "strong", "weak", "none", "auto")
_SWITCHES = {"on": True, "true": True, "1": True, "yes": True, "off": False, "false": False, "0": False, "no": False}
_MODES = ("deferred", "immediate", "exclusive", "concurrent", "read_committed")
_OPTIONS = (
    "failover_timeout statement_timeout level replay transaction_mode foreign_keys foreign_keys_after_script "
    "defer_rowid_error edition ca cert key"
).split()
_MALFORMED = (
    "the URL must look like rqlite://USER:PASSWORD@HOST1:4001,HOST2:4001/DATABASE, or begin with rqlites:// "
    "for TLS; percent-encode / ? and # in a password"
)


class Node(NamedTuple):
    host: str
    port: int
    address: str = ""  # one of several that the host has

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True)
class Settings:
    nodes: tuple[Node, ...]
    database: str  # percent-encoded; empty: the user's default database
    authorization: str = field(repr=False)  # a header line, or empty
    tls_files: tuple[str | None, ...]  # ca, cert and key; empty without TLS
    failover_timeout: float
    statement_timeout: float  # may be infinite
    level: str
    lease: str  # appended to the level. An older node ignores it, but would take the level "lease" for "weak"
    replay: bool
    transaction_mode: str  # as it follows BEGIN; empty: the URL has none
    foreign_keys: bool | None  # None: as the database has it
    foreign_keys_after_script: str
    defer_rowid_error: bool
    edition: int | None  # that the database must have

    def tls(self) -> ssl.SSLContext | None:
        """For a new connection."""
        return context_for(*self.tls_files) if self.tls_files else None

    @property
    def prefix(self) -> str:
        """Of every path. It selects the database."""
        return f"/d/{self.database}" if self.database else ""


def join(hosts: str, database: str | None, user: str | None, password: str | None, tls: object) -> str:
    """The URL for the separate settings of a framework."""
    credentials = f"{quote(user, safe='')}:{quote(password or '', safe='')}@" if user else ""
    scheme = "rqlites" if _switch("tls", str(tls)) else "rqlite"
    return f"{scheme}://{credentials}{hosts}/{quote(database or '', safe='')}"


def parse(url: str, overrides: Mapping[str, object]) -> Settings:
    """No message repeats the URL, which may contain a password."""
    match = _URL.fullmatch(url.strip())
    if not match:
        raise InterfaceError(_MALFORMED)
    try:
        return _settings(match, overrides)
    except InterfaceError:
        if "@" not in (match[5] or ""):
            raise
    raise InterfaceError(_MALFORMED + ", and check the options")  # which may be the rest of a password


def _settings(match: re.Match[str], overrides: Mapping[str, object]) -> Settings:
    scheme, credentials, hosts, database, query = match.groups("")
    pairs = parse_qsl(query, keep_blank_values=True)
    if len(dict(pairs)) != len(pairs):
        raise InterfaceError("the URL has an option twice")
    options = dict(pairs) | {name: str(value) for name, value in overrides.items() if value is not None}
    if _switch("check_same_thread", options.pop("check_same_thread", "off")):
        raise InterfaceError("check_same_thread must be False, because threads can always share a connection")
    if unknown := sorted(options.keys() - _OPTIONS):
        raise InterfaceError(
            f"unknown option {unknown[0]}; the options are {', '.join(_OPTIONS)}; "
            "SQLAlchemy's URL and Django's OPTIONS also take compatibility"
        )
    level = options.get("level", "lease").lower()
    if level not in _LEVELS:
        raise InterfaceError(f"level must be one of {', '.join(_LEVELS)}")
    mode = options.get("transaction_mode")
    if mode is not None and mode.lower().replace(" ", "_") not in _MODES:
        raise InterfaceError(f"transaction_mode must be one of {', '.join(_MODES)}")
    after_script = options.get("foreign_keys_after_script", "guard").lower()
    if after_script not in ("guard", "keep", "restore"):
        raise InterfaceError("foreign_keys_after_script must be one of guard, keep, restore")
    if options.get("edition", "1") not in ("1", "2"):
        raise InterfaceError("edition must be 1 or 2")
    files = [options.get(name) for name in ("ca", "cert", "key")]
    uses_tls = scheme.lower() == "rqlites"
    if any(files) and not uses_tls:
        raise InterfaceError(
            "ca, cert and key need TLS, which rqlites:// enables, or the option tls in SQLAlchemy and Django"
        )
    if files[2] and not files[1]:
        raise InterfaceError("key needs cert")
    if uses_tls:
        context_for(*files)
    user, _, password = credentials.partition(":")
    login = base64.b64encode(f"{unquote(user)}:{unquote(password)}".encode()).decode()
    return Settings(
        nodes=tuple(dict.fromkeys(_node(text.strip()) for text in hosts.split(","))),
        database=quote(unquote(database), safe=""),
        authorization=f"Authorization: Basic {login}\r\n" if credentials else "",
        tls_files=tuple(files) if uses_tls else (),
        failover_timeout=_seconds("failover_timeout", options.get("failover_timeout", "30")),
        statement_timeout=_seconds("statement_timeout", options.get("statement_timeout", "0")) or math.inf,
        level="linearizable" if level == "lease" else level,
        lease="&lease=auto" if "level" not in options else "&lease" if level == "lease" else "",
        replay=_switch("replay", options.get("replay", "on")),
        transaction_mode=(mode or "").upper().replace("_", " "),
        foreign_keys=_switch("foreign_keys", options["foreign_keys"]) if "foreign_keys" in options else None,
        foreign_keys_after_script=after_script,
        defer_rowid_error=_switch("defer_rowid_error", options.get("defer_rowid_error", "off")),
        edition=int(options["edition"]) if "edition" in options else None,
    )


def _node(text: str) -> Node:
    match = _HOST.fullmatch(text)
    if not match or not 0 < int(match[3] or 4001) < 65536:
        raise InterfaceError("each host in the URL must be NAME, NAME:PORT or [IPV6]:PORT, separated by commas")
    return Node(match[1] or match[2], int(match[3] or 4001))


def _seconds(name: str, text: str) -> float:
    match = re.fullmatch(r"(\d+(?:\.\d*)?|\.\d+)(ms|s|m|h)?", text)
    if not match:
        raise InterfaceError(f"{name} must be a number of seconds, or a duration such as 500ms, 30s or 5m")
    return float(match[1]) * {"ms": 0.001, "s": 1, "m": 60, "h": 3600}[match[2] or "s"]


def _switch(name: str, text: str) -> bool:
    if text.lower() not in _SWITCHES:
        raise InterfaceError(f"{name} must be on or off")
    return _SWITCHES[text.lower()]

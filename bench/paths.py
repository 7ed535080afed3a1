"""The group `paths`: the ways that applications reach three nodes, relative to plain HTTP to the leader of `main`."""

import json
from collections.abc import Callable
from typing import Any

from databases import create, names
from load import Outcome, measured, wrk
from rows import INSERT, READ, Row, request
from servers import Cluster
from stand import Stand

CONNECTIONS = 64
DATABASES = names(16)
FILL = "WITH r(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM r LIMIT 1000) INSERT INTO t(v) SELECT 'hello world' FROM r"
WORKS: dict[str, list[list[Any]]] = {"read": [[READ, i] for i in range(1, 1001)], "insert": [INSERT]}

Protocol = Callable[[list[Any]], list[tuple[str, str]]]  # from a statement to the paths and bodies that run it


def plain(statement: list[Any]) -> list[tuple[str, str]]:
    return [request("/db/query" if statement[0] == READ else "/db/execute", statement)]


def session(statement: list[Any]) -> list[tuple[str, str]]:
    return [request("/db/session", statement)]


def libsql(statement: list[Any]) -> list[tuple[str, str]]:
    """As @libsql/client sends it."""
    sql, value = statement
    argument = {"type": "integer" if isinstance(value, int) else "text", "value": str(value)}
    execute = {"type": "execute", "stmt": {"sql": sql, "args": [argument], "named_args": [], "want_rows": True}}
    return [("/v2/pipeline", json.dumps({"requests": [execute, {"type": "close"}]}, separators=(",", ":")))]


def spread(statement: list[Any]) -> list[tuple[str, str]]:
    return [(f"/d/{name}{path}", body) for path, body in plain(statement) for name in DATABASES]


def create_databases(cluster: Cluster) -> None:
    for name in DATABASES:
        if cluster.leader.ask("GET", f"/databases/{name}")[0] == 404:
            create(cluster.leader, name)
            cluster.leader.sql(FILL, path=f"/d/{name}/db/execute")


def rows_of(path: str, description: str, protocol: Protocol, kind: str = "paths", follower: bool = False) -> list[Row]:
    def row(work: str) -> Row:
        load = wrk(*(one for statement in WORKS[work] for one in protocol(statement)))

        def measure(stand: Stand) -> Outcome:
            cluster = stand.cluster(kind)
            if protocol is spread:
                create_databases(cluster)
            cluster.settle()
            return measured(load, cluster, cluster.follower if follower else cluster.leader, CONNECTIONS, stand.seconds)

        base = None if path == "plain" else f"path-plain-{work}"
        return Row(f"path-{path}-{work}", f"three nodes: {work}, {description}", "paths", measure, base)

    return [row(work) for work in WORKS]


PATHS = [
    *rows_of("plain", "plain HTTP to the leader", plain),
    *rows_of("follower", "through a follower", plain, follower=True),
    *rows_of("libsql", "libSQL over HTTP", libsql),
    *rows_of("session", "/db/session", session),
    *rows_of("secure", "TLS and a user", plain, "secure"),
    *rows_of("all", "libSQL through a follower, with TLS and a user", libsql, "secure", follower=True),
    *rows_of("spread", f"spread over {len(DATABASES)} databases", spread, "spread"),
]

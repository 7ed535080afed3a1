"""pgbench's TPC-B workload on both systems: the tables, the transaction, and the check of the balances after a run."""

import json
import os
import subprocess
from collections.abc import Callable
from typing import Any, NamedTuple

from load import WARMUP_SECONDS, Outcome, with_costs
from postgres import Postgres
from servers import BIN, Cluster, Node, wait_for

SCALE = 10
TABLES = [
    "CREATE TABLE pgbench_branches(bid INTEGER PRIMARY KEY, bbalance INT, filler CHAR(88))",
    "CREATE TABLE pgbench_tellers(tid INTEGER PRIMARY KEY, bid INT, tbalance INT, filler CHAR(84))",
    "CREATE TABLE pgbench_accounts(aid INTEGER PRIMARY KEY, bid INT, abalance INT, filler CHAR(84))",
    "CREATE TABLE pgbench_history(tid INT, bid INT, aid INT, delta INT, mtime TIMESTAMP, filler CHAR(22))",
]
VARIABLES = rf"""\set aid random(1, {100_000 * SCALE})
\set bid random(1, {SCALE})
\set tid random(1, {10 * SCALE})
\set delta random(-5000, 5000)
"""
STATEMENTS = [  # the same as in tpcb.cc
    "BEGIN",
    "UPDATE pgbench_accounts SET abalance = abalance + :delta WHERE aid = :aid",
    "SELECT abalance FROM pgbench_accounts WHERE aid = :aid",
    "UPDATE pgbench_tellers SET tbalance = tbalance + :delta WHERE tid = :tid",
    "UPDATE pgbench_branches SET bbalance = bbalance + :delta WHERE bid = :bid",
    "INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (:tid, :bid, :aid, :delta, CURRENT_TIMESTAMP)",
    "COMMIT",
]
TOTALS = """SELECT (SELECT sum(abalance) FROM pgbench_accounts), (SELECT sum(tbalance) FROM pgbench_tellers),
    (SELECT sum(bbalance) FROM pgbench_branches), coalesce(sum(delta), 0), count(*) FROM pgbench_history"""
CONFLICTS = "% conflicts"


class Totals(NamedTuple):
    accounts: int
    tellers: int
    branches: int
    history: int
    history_rows: int


def verify(server: str, found: Totals, balance: int, history_rows: int) -> None:
    expected = Totals(balance, balance, balance, balance, history_rows)
    if found != expected:
        raise RuntimeError(f"the TPC-B balances on {server} are wrong: found {found}, expected {expected}")


def query(node: Node, sql: str, level: str) -> list[int]:
    row: list[int] = node.sql(sql, path="/db/query?level=" + level)[0]["values"][0]
    return row


def create_tables(leader: Node) -> None:
    """As in `pgbench --initialize`, only the accounts have a filler; PostgreSQL pads it with spaces."""
    leader.sql(*TABLES)
    series = "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT ?2) "
    tellers = "INSERT INTO pgbench_tellers SELECT (?1 - 1) * ?2 + i, ?1, 0, NULL FROM s"
    accounts = "INSERT INTO pgbench_accounts SELECT (?1 - 1) * ?2 + i, ?1, 0, printf('%84s', '') FROM s"
    for branch in range(1, SCALE + 1):
        leader.sql(
            ["INSERT INTO pgbench_branches VALUES(?, 0, NULL)", branch],
            [series + tellers, branch, 10],
            [series + accounts, branch, 100_000],
        )


def wait_for_rows(node: Node, table: str, rows: int) -> None:
    count = f"SELECT count(*) FROM {table}"
    wait_for(lambda: query(node, count, "none")[0] >= rows, f"for {rows} rows in {table} on {node.folder}")


def supports(leader: Node, mode: str) -> bool:
    """An older release rejects an unknown mode with status 400."""
    status, body = leader.ask("POST", "/db/request?tx=" + mode, '["ROLLBACK"]')
    if status not in (200, 400):
        raise RuntimeError(f"tx={mode} failed: {status} {body!r}")
    return status == 200


class Generator:
    """tpcb.cc or go/tpcb, which take the same arguments after those of `command`."""

    def __init__(self, command: list[str], pause_ms: int, work: str | None = None) -> None:
        """`work` is one of go/tpcb/works.go."""
        self.command, self.pause_ms, self.work = command, pause_ms, work
        self.result: dict[str, Any] = {}  # of the last run

    @property
    def history_rows(self) -> int:
        """The number that the last run has inserted."""
        return int(self.result["committed"]) if self.work in (None, "insert") else 0

    def run(self, clients: int, seconds: int) -> Outcome:
        arguments = map(
            str, (clients, SCALE, self.pause_ms * 1000, WARMUP_SECONDS, seconds, *filter(None, [self.work]))
        )
        self.result = json.loads(subprocess.run([*self.command, *arguments], stdout=subprocess.PIPE, check=True).stdout)
        return outcome_of(self.result)


def outcome_of(result: dict[str, Any]) -> Outcome:
    latencies = {name: result[name] for name in ("p50_ms", "p99_ms", "longest_ms")}
    return Outcome(result["rate"], requests=result["committed"], **latencies)


def on_cluster(cluster: Cluster, mode: str, clients: int, pause_ms: int, seconds: int) -> Outcome:
    used_mode = mode if supports(cluster.leader, mode) else "immediate"
    generator = Generator([os.path.join(BIN, "tpcb"), str(cluster.leader.http), used_mode], pause_ms)
    outcome = verified_on_cluster(cluster, generator, clients, seconds, conflicts=used_mode == "concurrent")
    if used_mode != mode:
        outcome.note = f"tx={mode} is not supported, measured with tx={used_mode}"
    return outcome


def verified_on_cluster(cluster: Cluster, generator: Generator, clients: int, seconds: int, conflicts: bool) -> Outcome:
    leader = cluster.leader
    if query(leader, "SELECT count(*) FROM sqlite_schema WHERE name = 'pgbench_history'", "strong") == [0]:
        create_tables(leader)
        for node in cluster.nodes:
            wait_for_rows(node, "pgbench_accounts", 100_000 * SCALE)
        cluster.settle()
    before = Totals(*query(leader, TOTALS, "strong"))
    outcome = with_costs(lambda: generator.run(clients, seconds), cluster.cpu_seconds)
    result = generator.result
    if conflicts:
        outcome.beside[CONFLICTS] = 100 * result["conflicts"] / result["committed"]
    balance, history_rows = before.history + result["delta_sum"], before.history_rows + generator.history_rows
    verify("the leader", Totals(*query(leader, TOTALS, "strong")), balance, history_rows)
    for node in cluster.nodes:
        wait_for_rows(node, "pgbench_history", history_rows)
        verify(node.folder, Totals(*query(node, TOTALS, "none")), balance, history_rows)
    cluster.settle()
    return outcome


def on_postgres(postgres: Postgres, clients: int, pause_ms: int, seconds: int) -> Outcome:
    separator = f";\n\\sleep {pause_ms} ms\n" if pause_ms else ";\n"
    script = VARIABLES + separator.join(STATEMENTS) + ";\n"
    return verified_on_postgres(postgres, lambda: postgres.pgbench(script, clients, seconds))


def verified_on_postgres(postgres: Postgres, run: Callable[[], tuple[Outcome, int]]) -> Outcome:
    """`run` also returns the number of history rows that it has inserted."""
    if postgres.sql("SELECT to_regclass('pgbench_history') IS NULL") == ["t"]:
        postgres.run("pgbench", "--initialize", "--quiet", "--scale", str(SCALE))
        postgres.settle()
    before = Totals(*map(int, postgres.sql(TOTALS)))
    outcome, inserted = run()
    totals = {port: Totals(*map(int, postgres.sql(TOTALS, port))) for port in postgres.servers}
    for port, found in totals.items():
        verify(f"PostgreSQL (port {port})", found, totals[postgres.port].history, before.history_rows + inserted)
    return outcome

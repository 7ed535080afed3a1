"""The group `pauses`: the latency of one client that inserts at a fixed arrival rate, on both systems."""

import json
import subprocess
from collections.abc import Callable

from drivers import program
from load import WARMUP_SECONDS, Outcome, with_costs
from postgres import Postgres
from rows import Row
from servers import Cluster
from stand import Stand
from tpcb import outcome_of, query

GROUP = "pauses"
RATE, WRITES = 200, 12_000  # per second, which two slow cores sustain, and in each run
TABLE = "CREATE TABLE IF NOT EXISTS arrival(number integer, note text)"
COUNT = "SELECT count(*) FROM arrival"


def run_client(system: Cluster | Postgres, address: list[str], count: Callable[[], int]) -> Outcome:
    command = [program("pauses"), *address, *map(str, (RATE, WARMUP_SECONDS * RATE, WRITES))]

    def run() -> Outcome:
        result = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
        outcome = outcome_of(result)
        outcome.beside |= {"ms at p99.9": result["p999_ms"], "ms at most": result["longest_ms"]}
        return outcome

    before = count()
    system.settle()
    outcome = with_costs(run, system.cpu_seconds)
    if (added := count() - before) != outcome.requests:
        raise RuntimeError(f"{address[0]} stored {added} rows instead of {outcome.requests}")
    system.settle()
    return outcome


def on_cluster(stand: Stand) -> Outcome:
    cluster = stand.application()
    cluster.leader.sql(TABLE)
    return run_client(cluster, ["rqlitepp", cluster.go_url()], lambda: query(cluster.leader, COUNT, "strong")[0])


def on_postgres(stand: Stand) -> Outcome:
    postgres = stand.postgres(tls=True)
    postgres.sql(TABLE)
    return run_client(postgres, ["pgx", postgres.url()], lambda: int(postgres.sql(COUNT)[0]))


DESCRIPTION = f"{WRITES:,} INSERTs in Go with TLS, 1 client, {RATE} per second"
PAUSES = [
    Row("pgx-pauses", f"PostgreSQL: {DESCRIPTION}", GROUP, on_postgres, baseline=True, disk_gb=0.5),
    Row("go-pauses", DESCRIPTION, GROUP, on_cluster, "pgx-pauses"),
]

"""The group `drivers`: TPC-B from one Go program, through our driver and through pgx, with TLS and a user on both."""

import functools
import os
import shutil
import subprocess
from pathlib import Path

import tpcb
from load import Outcome, with_costs
from rows import Row
from servers import TOP, Node
from stand import Stand

GROUP = "drivers"
MODULE = f"""module tpcb

go 1.19

require github.com/jackc/pgx/v5 v5.5.5

replace rqlitepp => {TOP}/clients/go
"""


@functools.cache
def program() -> str:
    """It is built outside of the source tree, because it needs modules from the network."""
    folder = Path(TOP, "build/bench-go")
    folder.mkdir(exist_ok=True)
    shutil.copytree(Path(__file__).parent / "go", folder, dirs_exist_ok=True)
    (folder / "go.mod").write_text(MODULE)
    for command in (["mod", "tidy"], ["build", "-buildvcs=false", "-o", "tpcb", "."]):
        subprocess.run(["go", *command], cwd=folder, env=os.environ | {"CGO_ENABLED": "0"}, check=True)
    return str(folder / "tpcb")


def url_of(node: Node, mode: str = "concurrent") -> str:
    security = node.security
    assert security
    options = f"ca={security.certificate}&transaction_mode={mode}"
    return f"rqlites://{security.user}:{security.password}@127.0.0.1:{node.http}/?{options}"


def rows_of(name: str, description: str, clients: int, pause_ms: int) -> list[Row]:
    def on_postgres(stand: Stand) -> Outcome:
        postgres = stand.postgres(tls=True)
        generator = tpcb.Generator([program(), "pgx", postgres.url()], pause_ms)

        def run() -> tuple[Outcome, int]:
            outcome = with_costs(lambda: generator.run(clients, stand.seconds), postgres.cpu_seconds)
            postgres.settle()
            return outcome, generator.result["committed"]

        return tpcb.verified_on_postgres(postgres, run)

    def measure(stand: Stand, mode: str = "concurrent") -> Outcome:
        cluster = stand.cluster("compared-secure")
        generator = tpcb.Generator([program(), "rqlitepp", url_of(cluster.leader, mode)], pause_ms)
        return tpcb.verified_on_cluster(cluster, generator, clients, stand.seconds, conflicts=mode == "concurrent")

    baseline = Row(
        f"pgx-{name}@{clients}", f"PostgreSQL: {description}", GROUP, on_postgres, baseline=True, disk_gb=0.5
    )
    locking = functools.partial(measure, mode="immediate")
    return [
        baseline,
        Row(f"go-{name}@{clients}", description, GROUP, measure, baseline.name, disk_gb=0.3),
        Row(f"go-{name}-immediate@{clients}", f"{description}, immediate", GROUP, locking, baseline.name, disk_gb=0.3),
    ]


DRIVERS = [
    *rows_of("tpcb-paused", "TPC-B in Go with TLS, 32 clients, 1 ms between statements", 32, 1),
    *rows_of("tpcb", "TPC-B in Go with TLS, 32 clients, no pause", 32, 0),
    *rows_of("tpcb", "TPC-B in Go with TLS, 1 client", 1, 0),
]

"""The group `drivers`: one Go program through our driver, with the manual's settings, and through pgx. Both use TLS."""

import functools
import os
import shutil
import subprocess
from pathlib import Path

import tpcb
from load import Outcome, with_costs
from rows import Row
from servers import CLIENTS, TOP
from stand import Stand

GROUP = "drivers"


@functools.cache
def program(name: str) -> str:
    """It is built outside of the source tree, because RQLITE_CLIENTS can name another driver."""
    folder = Path(TOP, "build/bench/go")
    shutil.copytree(Path(__file__).parent / "go", folder, dirs_exist_ok=True)
    driver = ["mod", "edit", f"-replace=rqlitepp={CLIENTS}/go"]
    for command in (driver, ["build", "-buildvcs=false", "-o", f"bin/{name}", f"./{name}"]):
        subprocess.run(["go", *command], cwd=folder, env=os.environ | {"CGO_ENABLED": "0"}, check=True)
    return str(folder / "bin" / name)


def rows_of(name: str, description: str, clients: int, pause_ms: int = 0, work: str | None = None) -> list[Row]:
    def on_postgres(stand: Stand) -> Outcome:
        postgres = stand.postgres(tls=True)
        generator = tpcb.Generator([program("tpcb"), "pgx", postgres.url()], pause_ms, work)

        def run() -> tuple[Outcome, int]:
            outcome = with_costs(lambda: generator.run(clients, stand.seconds), postgres.cpu_seconds)
            postgres.settle()
            return outcome, generator.history_rows

        return tpcb.verified_on_postgres(postgres, run)

    def row(suffix: str, description: str, **changes: str) -> Row:
        def measure(stand: Stand) -> Outcome:
            cluster = stand.application()
            generator = tpcb.Generator([program("tpcb"), "rqlitepp", cluster.go_url(**changes)], pause_ms, work)
            return tpcb.verified_on_cluster(cluster, generator, clients, stand.seconds, conflicts=not work)

        return Row(f"go-{name}{suffix}@{clients}", description, GROUP, measure, baseline.name, disk_gb=0.3)

    baseline = Row(
        f"pgx-{name}@{clients}", f"PostgreSQL: {description}", GROUP, on_postgres, baseline=True, disk_gb=0.5
    )
    modes = [] if work else ["concurrent", "immediate"]
    others = [row(f"-{mode}", f"{description}, {mode}", transaction_mode=mode) for mode in modes]
    if work == "read":
        others.append(row("-weak", f"{description}, weak", level="weak"))
    return [baseline, row("", description), *others]


def foreign_keys_row(name: str, description: str, enforced: bool) -> Row:
    """Alternates within the row, because the machine drifts by more than the floor allows."""

    def measure(stand: Stand) -> Outcome:
        cluster = stand.application(foreign_keys=enforced)
        if tpcb.query(cluster.leader, "PRAGMA foreign_keys", "strong") != [enforced]:
            raise RuntimeError(f"the database's setting of foreign_keys should be {enforced}")

        def run(setting: str | None) -> Outcome:
            url = cluster.go_url(foreign_keys=setting, transaction_mode=None)  # a mode can imply foreign_keys=on
            generator = tpcb.Generator([program("tpcb"), "rqlitepp", url], 0, "insert")
            return tpcb.verified_on_cluster(cluster, generator, 64, stand.seconds, conflicts=False)

        before, first, second, after = map(run, (None, "on", "on", None))
        first.value = (first.value + second.value) / 2
        first.beside["of the same without foreign_keys=on"] = first.value / ((before.value + after.value) / 2)
        return first

    return Row(name, f"INSERT in Go with foreign_keys=on, 64 clients, {description}", GROUP, measure, disk_gb=0.3)


DRIVERS = [
    *rows_of("tpcb-paused", "TPC-B in Go with TLS, 32 clients, 1 ms between statements", 32, 1),
    *rows_of("tpcb", "TPC-B in Go with TLS, 32 clients, no pause", 32),
    *rows_of("tpcb", "TPC-B in Go with TLS, 1 client", 1),
    *rows_of("read", "point read in Go with TLS, 1 client", 1, work="read"),
    *rows_of("insert", "INSERT in Go with TLS, 64 clients", 64, work="insert"),
    foreign_keys_row("go-fk@64", "on a cluster that enforces them", enforced=True),
    foreign_keys_row("go-fk-unenforced@64", "on a cluster that does not", enforced=False),
]

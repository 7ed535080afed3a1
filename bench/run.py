#!/usr/bin/env python3
"""Measures the release build. Each row stands beside others of the same run: a handler of the same HTTP server that
does nothing, plain SQLite in one process, PostgreSQL, another row. Compare these ratios: the figures move with the
machine.
"""

import argparse
import fnmatch
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from dataclasses import asdict

import report
from databases import DATABASES
from drivers import DRIVERS
from history import HISTORY
from jdbc_load import JDBC_LOAD
from large import LARGE
from load import Outcome
from pages import PAGES
from paths import PATHS
from pauses import PAUSES
from postgres_rows import POSTGRES
from rows import ROWS, Row
from scale import SCALE
from servers import BIN, TOP
from stand import Stand, sqlite_rates, sync_ms
from statements import STATEMENTS
from tpcc import TPCC

DEFAULT = ROWS + PATHS + POSTGRES + DRIVERS
ALL = DEFAULT + STATEMENTS + TPCC + JDBC_LOAD + PAGES + PAUSES + SCALE + DATABASES + HISTORY + LARGE
FLOORS = os.path.join(TOP, "tests/perf/floors.txt")


def chosen(names: list[str]) -> list[Row]:
    """Rows by name, pattern or group, with those that they are compared with."""
    found = set() if names else {row.name for row in DEFAULT}
    for name in names:
        hits = {row.name for row in ALL if fnmatch.fnmatch(row.name, name) or row.group == name}
        if not hits:
            sys.exit("no row is called %s; see ./dev bench --help" % name)
        found |= hits
    while more := {row.beside for row in ALL if row.name in found and row.beside} - found:
        found |= more
    return [row for row in ALL if row.name in found]


def progress(text: str) -> None:
    if sys.stderr.isatty():
        sys.stderr.write("\r\033[K" + text)
    elif text:
        print(text, file=sys.stderr, flush=True)


def one_round(rows: list[Row], stands: list[Stand], folder: str, told: str) -> list[dict[Row, Outcome]]:
    """Each row once on each stand; whose turn is first changes."""
    sqlite = sqlite_rates(folder) if any(row.sqlite for row in rows) else {}
    outcomes: list[dict[Row, Outcome]] = [{} for _ in stands]
    for number, row in enumerate(rows):
        progress("%s: %s (%d of %d)" % (told, row.name, number + 1, len(rows)))
        if row.baseline:
            outcome = row.measure(stands[0])
            for of_stand in outcomes:
                of_stand[row] = outcome
            continue
        for i in range(len(stands)):
            which = (i + number) % len(stands)
            outcome = outcomes[which][row] = row.measure(stands[which])
            if row.sqlite:
                seconds = sum(times / sqlite[step] for step, times in row.sqlite.items())
                outcome.beside["of plain SQLite"] = outcome.value * seconds
            if row.name.endswith("insert@1") and outcome.p50_ms:
                outcome.beside["ms beyond one fdatasync"] = outcome.p50_ms - sync_ms(folder)
                if outcome.p99_ms:
                    outcome.beside["medians at p99"] = outcome.p99_ms / outcome.p50_ms
            if "insert100" in row.name and outcome.cpu_us:
                outcome.beside["us of CPU per row"] = outcome.cpu_us / 100
    baselines = {row.name for row in rows if row.baseline}
    for of_stand in outcomes:
        by_name = {row.name: outcome for row, outcome in of_stand.items()}
        for row, outcome in of_stand.items():
            if row.beside:
                other = by_name[row.beside]
                outcome.beside["of " + row.beside] = outcome.value / other.value
                if row.beside in baselines and outcome.cpu_us and other.cpu_us:
                    outcome.beside[report.SERVER_CPU] = outcome.cpu_us / other.cpu_us
    return outcomes


def parser() -> argparse.ArgumentParser:
    made = argparse.ArgumentParser(
        prog="./dev bench",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        epilog="rows:\n" + "\n".join("  %-12s%-28s%s" % (row.group, row.name, row.does) for row in ALL),
    )
    made.add_argument(
        "rows",
        nargs="*",
        metavar="ROW",
        help="name, pattern ('insert*') or group; "
        "none: all but statements, tpcc, pages, pauses, scale, databases, history, large, huge",
    )
    made.add_argument("--quick", action="store_true", help="one run, a second a row")
    made.add_argument("--runs", type=int, metavar="N", help="how many; shown are medians and half of the range (5)")
    made.add_argument("--seconds", type=int, metavar="S", help="for each row in each run (2)")
    made.add_argument("--warehouses", type=int, metavar="N", help="of TPC-C (4; with --quick 1)")
    made.add_argument(
        "--shrink", type=int, metavar="N", help="divides TPC-C's items and customers (1; with --quick 10)"
    )
    made.add_argument("--against", metavar="RQLITED", help="measure this program too, in turn, and compare the pairs")
    made.add_argument("--check", action="store_true", help="compare with tests/perf/floors.txt; exit code 1: too slow")
    made.add_argument("--markdown", action="store_true", help="print the table in Markdown")
    made.add_argument("--json", metavar="FILE", help="write all figures of all runs")
    made.add_argument("--dir", help="where the databases are while it runs (the folder for temporary files)")
    return made


def main() -> int:
    options = parser().parse_args()
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)  # stop the servers, as for Ctrl-C
    runs = options.runs or (1 if options.quick else 5)
    seconds = options.seconds or (1 if options.quick else 2)
    warehouses = options.warehouses if options.warehouses is not None else 1 if options.quick else 4
    shrink = options.shrink if options.shrink is not None else 10 if options.quick else 1
    if warehouses < 1 or not 1 <= shrink <= 100:
        sys.exit("--warehouses must be at least 1, and --shrink between 1 and 100")
    rows = chosen(options.rows)
    binaries = [os.environ.get("RQLITED", os.path.join(BIN, "rqlited"))]
    if options.against:
        binaries.append(os.path.abspath(options.against))
    folder = tempfile.mkdtemp(prefix="rq-bench-", dir=options.dir)
    needed, free = sum(row.disk_gb for row in rows) * len(binaries), shutil.disk_usage(folder).free / 1e9
    if needed > free:
        os.rmdir(folder)
        sys.exit("%s has %.0f GB free, these rows need %.0f; choose another place by --dir" % (folder, free, needed))
    stands = [
        Stand(binary, os.path.join(folder, "stand%d" % i), seconds, warehouses, shrink)
        for i, binary in enumerate(binaries)
    ]
    results: list[dict[Row, list[Outcome]]] = [{row: [] for row in rows} for _ in stands]
    try:
        for number in range(runs):
            found = one_round(rows, stands, folder, "run %d of %d" % (number + 1, runs))
            for of_stand, outcomes in zip(results, found):
                for row, outcome in outcomes.items():
                    of_stand[row].append(outcome)
    finally:
        progress("")
        for stand in stands:
            stand.stop()
        shutil.rmtree(folder, ignore_errors=True)
    if options.json:
        commit = subprocess.run(["git", "-C", TOP, "rev-parse", "HEAD"], capture_output=True, text=True).stdout.strip()
        told = [{row.name: [asdict(run) for run in runs_of] for row, runs_of in r.items()} for r in results]
        with open(options.json, "w") as f:
            json.dump({"commit": commit, "programs": dict(zip(binaries, told))}, f, indent=1)
    if general := {row: outcomes for row, outcomes in results[0].items() if row not in STATEMENTS}:
        print(report.markdown(general) if options.markdown else report.table(general))
    if statements := {row: outcomes for row, outcomes in results[0].items() if row in STATEMENTS}:
        print(report.statements_table(statements))
    if options.against:
        print(report.versus(results[0], results[1]))
    if any(row.baseline for row in rows):
        print("\n" + report.postgres_table(*results))
    if options.check:
        with open(FLOORS) as f:
            missed = report.shortfalls(f.read(), results[0])
        print("\n".join(missed) or "all rows are above their floors")
        return 1 if missed else 0
    return 0


if __name__ == "__main__":
    sys.exit(main())

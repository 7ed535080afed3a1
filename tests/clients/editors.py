"""Editors of a Wagtail site with its search index, on three nodes and on PostgreSQL with two standbys.

Rates are requests per second, as medians of alternating runs. A failed request or a wrong result ends the benchmark.
"""

import argparse
import contextlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from django_comparison import start_both


def writers_with_row_locks(cluster):
    """Those that have a statement behind them, and neither have the write lock nor wait."""
    listed = cluster.activity()["transactions"]
    return sum(one["row_locks"] and not one["write_lock"] and not one.get("blocked_by") for one in listed)


def measure(system, servers, seed, seconds):
    """Wagtail's migrations and its search backend follow the default database, so each run is a process."""
    is_ours, most_writers = system != "PostgreSQL", 0
    if is_ours:
        servers.set_row_locks(system == "Edition 2")
    servers.settle()
    command = [sys.executable, "-B", Path(__file__).with_name("editors_site.py"), seed, str(seconds)]
    environment = os.environ | {"RQ_SITE_DATABASE": json.dumps(servers.django_settings())}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE) as site:
        while site.poll() is None:
            if is_ours:
                most_writers = max(most_writers, writers_with_row_locks(servers))
            with contextlib.suppress(subprocess.TimeoutExpired):
                site.wait(1)
        if site.returncode:
            sys.exit(f"{system}: the run has failed")
        if (most_writers > 1) != (system == "Edition 2"):
            sys.exit(f"{system}: up to {most_writers} transactions used row locks at a time")
        return float(site.stdout.read())


def main():
    parser = argparse.ArgumentParser(prog="./dev bench wagtail", description=__doc__)
    parser.add_argument("--seconds", type=int, default=6, help="of each run (default: 6)")
    parser.add_argument("--runs", type=int, default=3, help="on each system (default: 3)")
    parser.add_argument("--dir", default="/var/tmp", help="where the data goes (default: /var/tmp)")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=options.dir) as folder, contextlib.ExitStack() as cleanup:
        cluster, postgres = start_both(folder, cleanup)
        systems = {"PostgreSQL": postgres, "Single lock": cluster, "Edition 2": cluster}
        rates = {system: [] for system in systems}
        for run in range(options.runs):
            for system, servers in systems.items():
                rates[system].append(measure(system, servers, str(run), options.seconds))
                print(f"run {run + 1}, {system}: {rates[system][-1]:.1f}/s", file=sys.stderr)
    print("| System | Rate | Ratio |\n|---|---|---|")
    for system in reversed(systems):
        rate = statistics.median(rates[system])
        print(f"| {system} | {rate:.1f}/s | {rate / statistics.median(rates['PostgreSQL']):.2f} |")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Runs all tests of a build directory, and prints the time that each took. This is `./dev test` after the build.

Tests with real processes spend much of their time waiting, but miss their deadlines if they have to compete for a core.
So there are two ctest runs at once: those tests, and, at the lowest priority, the ones that only compute.

usage: run_tests.py BUILD
"""

import json
import os
import re
import subprocess
import sys
import time
from pathlib import Path

COMPUTING = "^(sim|mutants|lint|model)$"  # labels of the tests without real-time deadlines
FAILURE = re.compile(r"^(?:(?:FAIL|ERROR):? .*|.*: Failure)\n(?:(?!ok |.*Test +#| +Start ).*\n){0,15}", re.M)


def ctest(build: Path, jobs: int, *selection: str) -> list[str]:
    return ["ctest", "--test-dir", str(build), "--output-on-failure", "--no-tests=error", "-j", str(jobs), *selection]


def print_times(results: Path, elapsed: float) -> None:
    suites = {path.stem: json.loads(path.read_text()) for path in results.glob("*.json")}
    print(f"\n{'test':36} {'cases':>6} {'elapsed s':>10} {'CPU s':>7}")
    for name, suite in sorted(suites.items(), key=lambda item: float(item[1]["cpu"])):
        print(f"{name:36} {suite['cases']:6} {suite['elapsed']:10.1f} {suite['cpu']:7.1f}")
    for name, suite in suites.items():
        for line in suite["skips"]:
            print(f"{name}: {line}")
    cpu = sum(suite["cpu"] for suite in suites.values())
    print(f"{elapsed / 60:.1f} minutes, {cpu / 60:.1f} CPU minutes")


def main() -> int:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    build = Path(sys.argv[1]).resolve()
    results, timed_log, computing_log = build / "results", build / "tests.log", build / "computing-tests.log"
    for path in results.glob("*.json"):
        path.unlink()
    cores, started = len(os.sched_getaffinity(0)), time.monotonic()
    background = ["chrt", "--idle", "0", *ctest(build, cores, "-L", COMPUTING)]
    with computing_log.open("w") as log, subprocess.Popen(background, stdout=log, stderr=log) as computing:
        timed = subprocess.run(ctest(build, 2 * cores, "-LE", COMPUTING, "--output-log", str(timed_log)), check=False)
        print("waiting for the simulator, the models and the linters", flush=True)
    print(computing_log.read_text(errors="replace"))
    print_times(results, time.monotonic() - started)

    output = "".join(path.read_text(errors="replace") for path in (timed_log, computing_log))
    outcomes = re.findall(r"^ *\d+/\d+ Test +#\d+: (\S+) \.* *\**(\w+)", output, re.M)
    failed = [name for name, outcome in outcomes if outcome not in ("Passed", "Skipped")]
    skipped = sum(outcome == "Skipped" for _, outcome in outcomes)
    if failed:  # again, because CI systems keep only the end of a long output
        print(*(line[:300] for line in "".join(FAILURE.findall(output)).splitlines()[:80]), sep="\n")
        print(f"failed: {' '.join(failed)}; the complete output is in {results / 'failed'}")
    print(f"tests: {len(outcomes) - len(failed) - skipped} passed, {len(failed)} failed, {skipped} skipped")
    return 1 if timed.returncode or computing.returncode else 0


if __name__ == "__main__":
    sys.exit(main())

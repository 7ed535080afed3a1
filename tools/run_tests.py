#!/usr/bin/env python3
"""Runs a tier of tests, and prints the time that each took: `run_tests.py BUILD basic|rest|all`.

Tests with real processes spend much of their time waiting, but miss their deadlines if they have to compete for a core.
So beyond the first tier there are two ctest runs at once: those tests, and, at the lowest priority, the ones that only
compute.

usage: ./dev test            the first tier: unit tests, conformance, the manual, simulator seeds and real clusters
       ./dev test all        also faults, short searches, the console, drivers and linters
       ./dev test rest       what `all` adds to the first tier
       ./dev test -N         lists the tests
       ./dev test -R REGEX   the tests with such a name; other options of ctest may follow
       ./dev test -L KIND    one kind: unit, slow, model, sim, conformance, cluster, shell, console, driver,
                             oracle, docs, deploy, torture or lint
       ./dev test -L search  the long searches, which only the release check runs otherwise
"""

import json
import os
import re
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path

COMPUTING = {"sim", "lint", "model"}  # labels of the tests without real-time deadlines
FAILURE = re.compile(r"^(?:(?:FAIL|ERROR):? .*|.*: Failure)\n(?:(?!ok |.*Test +#| +Start ).*\n){0,15}", re.M)


def labels_by_test(build: Path) -> dict[str, set[str]]:
    tests = json.loads(subprocess.check_output(["ctest", "--show-only=json-v1"], cwd=build))["tests"]
    properties = {test["name"]: {each["name"]: each["value"] for each in test.get("properties", [])} for test in tests}
    return {name: set(values.get("LABELS", [])) for name, values in properties.items()}


def ctest(build: Path, jobs: int, tests: list[str]) -> list[str]:
    return ["ctest", "--test-dir", str(build), "--output-on-failure", "-j", str(jobs), "-R", f"^({'|'.join(tests)})$"]


def run(build: Path, foreground: list[str], background: list[str]) -> str:
    """Returns the output of ctest."""
    cores = len(os.sched_getaffinity(0))
    logs = build / "tests.log", build / "computing-tests.log"
    logs[0].write_text("")
    idle = ["chrt", "--idle", "0", *ctest(build, cores, background)] if background else ["true"]
    with logs[1].open("w") as log, subprocess.Popen(idle, stdout=log, stderr=log) as computing:
        subprocess.run([*ctest(build, 2 * cores, foreground), "--output-log", str(logs[0])], check=False)
        if computing.poll() is None:
            print("waiting for the simulator, the models and the linters", flush=True)
    print(logs[1].read_text(errors="replace"))
    return "".join(path.read_text(errors="replace") for path in logs)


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
    if len(sys.argv) != 3 or sys.argv[2] not in ("basic", "rest", "all"):
        sys.exit(__doc__)
    build, tier = Path(sys.argv[1]).resolve(), sys.argv[2]
    results = build / "results"
    labels = {name: kinds for name, kinds in labels_by_test(build).items() if "search" not in kinds}
    for path in results.glob("*.json"):
        path.unlink()
    rest = [name for name in labels if "basic" not in labels[name]]
    chosen = [name for name in labels if tier in ("all", "rest" if name in rest else "basic")]
    background = [name for name in chosen if name in rest and labels[name] & COMPUTING]
    started = time.monotonic()
    output = run(build, [name for name in chosen if name not in background], background)
    print_times(results, time.monotonic() - started)

    outcomes = dict(re.findall(r"^ *\d+/\d+ Test +#\d+: (\S+) \.* *\**(\w+)", output, re.M))
    failed = [name for name in chosen if outcomes.get(name) not in ("Passed", "Skipped")]
    skipped = sum(outcomes.get(name) == "Skipped" for name in chosen)
    if failed:  # again, because CI systems keep only the end of a long output
        print(*(line[:300] for line in "".join(FAILURE.findall(output)).splitlines()[:80]), sep="\n")
        print(f"failed: {' '.join(failed)}; the complete output is in {results / 'failed'}")
    print(f"tests: {len(chosen) - len(failed) - skipped} passed, {len(failed)} failed, {skipped} skipped")
    if tier == "basic":
        kinds = Counter(label for name in rest for label in labels[name])
        print("not run:", ", ".join(f"{kind} ({count})" for kind, count in kinds.most_common()))
        print("`./dev test all` adds these: faults, searches, the console, drivers and linters")
    return 1 if failed or not chosen else 0


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""Runs what is too slow for every change, and ends with one table.

A step that has passed with the same source files is not run again, so an interrupted or failed check can be resumed.
The exit code is 0 only if every selected step has passed. The output of each step is in build/release-check.
"""

import argparse
import hashlib
import json
import re
import subprocess
import sys
import time
from dataclasses import asdict, dataclass
from pathlib import Path

import releases
import suite
from release_builds import TOP

LONG_SUITES = (
    "cluster_(budgets|databases(_faults|_placement|_backup)?|history_(faults|damage|operators|restore)|outcomes)$"
)
STEPS = {
    "conformance": "./dev conformance --database prefix && ./dev conformance --database login",
    "seaweedfs": "./dev seaweedfs",
    "long-tests": f"RQ_LONG=1 ./dev test -V -R '{LONG_SUITES}'",
    "simulator": "./dev sim --fresh 200",
    "models": "RQ_MODEL_SEEDS=2000 ./dev test -V -L model",
    "oracle": "./dev oracle --seconds 120",
    "torture": "./dev torture --minutes 5 --databases all",
    "operations": "./dev operations --minutes 2",
    "clients": "./dev clients",
    "mistakes": "./dev mistakes --minutes 2",
    "shipped": "./dev shipped",
    "arm64": "./dev arm64",
    "asan": "./dev asan -V -L 'unit|model' && ./dev cycles asan 500",
    "tsan": "./dev tsan -V -L unit && ./dev cycles tsan 500",
}


@dataclass(frozen=True)
class Result:
    sources: str
    problem: str
    cases: int
    minutes: float


def source_digest() -> str:
    """Of all files that git tracks or would add, except the manual."""
    names = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=TOP)
    digest = hashlib.sha256()
    for name in sorted(names.decode().split("\0")):
        if (TOP / name).is_file() and not name.endswith(".md"):
            digest.update(name.encode() + hashlib.sha256((TOP / name).read_bytes()).digest())
    return digest.hexdigest()


def run_step(command: str, log: Path, sources: str) -> Result:
    started = time.monotonic()
    with log.open("wb") as file:
        code = subprocess.call(command, shell=True, cwd=TOP, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
    output = re.sub(r"(?m)^\d+: ", "", log.read_text(errors="replace"))  # without the prefixes of ctest -V
    _, problem = suite.verdict(code, output, may_skip=False)
    return Result(sources, problem, suite.total(suite.CASE_COUNTS, output), (time.monotonic() - started) / 60)


def check(steps: dict[str, str], selected: list[str], directory: Path, sources: str) -> bool:
    def stored(name: str) -> Result | None:
        path = directory / f"{name}.json"
        return Result(**json.loads(path.read_text())) if path.exists() else None

    def has_passed(name: str) -> bool:
        result = stored(name)
        return result is not None and result.sources == sources and not result.problem

    directory.mkdir(parents=True, exist_ok=True)
    try:
        for name in selected:
            if not has_passed(name):
                print(f"==> {time.strftime('%H:%M')} {name}: {steps[name]}", flush=True)
                result = run_step(steps[name], directory / f"{name}.log", sources)
                (directory / "result.tmp").write_text(json.dumps(asdict(result)))
                (directory / "result.tmp").replace(directory / f"{name}.json")
    except KeyboardInterrupt:
        print("\ninterrupted; run the command again to resume")
    print(f"\n{'step':16} {'cases':>6} {'minutes':>8}  result")
    for name in steps:
        if row := stored(name):
            text = f"FAILED: {row.problem}; see {directory / name}.log" if row.problem else "passed"
            outdated = "" if row.sources == sources else " (before the sources changed)"
            print(f"{name:16} {row.cases:6} {row.minutes:8.1f}  {text}{outdated}")
        else:
            print(f"{name:32}  not run")
    return all(map(has_passed, selected))


def main() -> int:
    steps = {f"release-{name}": f"./dev releases {name}" for name in releases.versions(releases.mixed_cases())} | STEPS
    parser = argparse.ArgumentParser(prog="./dev release-check", description=__doc__)
    parser.add_argument("step", nargs="*", help="run only these: " + ", ".join(steps))
    parser.add_argument("--again", action="store_true", help="also run the steps that have passed")
    parser.add_argument("--status", action="store_true", help="only print the table")
    options = parser.parse_args()
    if unknown := set(options.step) - set(steps):
        parser.error(f"unknown step {', '.join(sorted(unknown))}; the steps are {', '.join(steps)}")
    selected, directory = [] if options.status else options.step or list(steps), TOP / "build/release-check"
    for name in selected if options.again else []:
        (directory / f"{name}.json").unlink(missing_ok=True)
    return 0 if check(steps, selected, directory, source_digest()) else 1


if __name__ == "__main__":
    sys.exit(main())

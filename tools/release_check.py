#!/usr/bin/env python3
"""Runs what is too slow for every change, and ends with one table.

A step stays passed while the sources of its binaries, the compilers and its test files are unchanged, so an
interrupted or failed check can be resumed.
The exit code is 0 only if every selected step has passed. The output of each step is in build/release-check.
"""

import argparse
import json
import re
import subprocess
import sys
import time
from dataclasses import asdict, dataclass
from pathlib import Path

import releases
import step_inputs
import suite
from release_builds import TOP

LONG_SUITES = ["budgets", "databases", "databases_faults", "databases_placement", "databases_backup", "outcomes"]
LONG_SUITES += ["history_faults", "history_damage", "history_operators", "history_restore", "reserve"]
CLUSTER_FILES = "tests/cluster/*/* tests/cluster/*.cc tests/cluster/CMakeLists.txt"
DRIVER_FILES = "clients/* tests/drivers/*.toml"
UNIT_FILES = "src/* tests/support/* tests/import/* tests/fuzz/* tests/scripts/* tests/sim/* tests/CMakeLists.txt"
SANITIZER_FILES = f"{UNIT_FILES} tests/clients/recorded/* tools/*.supp tests/cluster/databases_cycles_test.py"
PACKAGE_FILES = "packaging/* LICENSE clients/pgimport/* tests/conformance/* tests/cluster/platforms_test.py"
# The command of each step, and patterns of its test files. step_inputs.py adds what those import, and the product.
STEPS = {
    "conformance": (
        "./dev conformance --database prefix && ./dev conformance --database login",
        "tests/conformance/*",
    ),
    "seaweedfs": ("./dev seaweedfs", f"tests/cluster/history_* {CLUSTER_FILES}"),
    "long-tests": (
        f"RQ_LONG=1 ./dev test -V -R '^cluster_({'|'.join(LONG_SUITES)})$'",
        " ".join([*(f"tests/cluster/{name}_test.py" for name in LONG_SUITES), CLUSTER_FILES]),
    ),
    "drivers": (
        "RQ_SAMPLE=12 ./dev test -V -R exactly_once && RQ_LONG=1 ./dev test -V -R 'partitions|interleavings|row_locks'",
        "tests/drivers/* clients/*",
    ),
    "networks": (
        "RQ_LONG=1 ./dev test -V -R 'driver_(networks|runtimes)'",
        "tests/drivers/* clients/* examples/proxies/*",
    ),
    "searches": (
        "./dev test -V -L search && RQ_ROUNDS=10 ./dev test -V -R 'driver_java_postgresql|frameworks_hibernate'",
        "tests/sim/* tests/support/* src/*/test_* tests/oracle/* tools/lint/* tests/drivers/java* tests/frameworks/* "
        "clients/*",
    ),
    "simulator": ("./dev sim --fresh 200", "tests/sim/* tests/support/*.cc tests/support/*.h src/*/test_*"),
    "models": (
        "RQ_MODEL_SEEDS=2000 ./dev test -V -L model && RQ_MODEL_SEEDS=10000 ./dev test -V -R unit_transaction",
        "src/*model_test.cc src/*/test_* tests/support/*",
    ),
    "oracle": ("./dev oracle --seconds 120", "tests/oracle/*"),
    "torture": ("./dev torture --minutes 5 --databases all", "tests/torture/torture.py tests/cluster/*.cc"),
    "operations": ("./dev operations --minutes 2", "tests/torture/operations.py"),
    "clients": ("./dev clients", "tests/clients/* clients/* examples/*"),
    "mistakes": ("./dev mistakes --minutes 2", "tests/torture/mistakes.py"),
    "limits": ("./dev limits", "tests/limits/* tests/cluster/extension/*"),
    "shipped": ("./dev shipped", f"{PACKAGE_FILES} tests/deploy/*.py package.json bench/* clients/* examples/*"),
    "arm64": ("./dev arm64", PACKAGE_FILES),
    "asan": ("./dev asan -V -L 'unit|slow|model' && ./dev cycles asan 500", SANITIZER_FILES),
    "tsan": ("./dev tsan -V -L 'unit|slow' && ./dev cycles tsan 500", SANITIZER_FILES),
}


@dataclass(frozen=True)
class Result:
    sources: str
    problem: str
    cases: int
    minutes: float


def all_steps() -> dict[str, tuple[str, str]]:
    cases, steps = releases.mixed_cases(), {}
    for name, commit in releases.versions(cases).items():
        paths = [Path(releases.__file__), releases.ACCEPTED, *(case.path for case in releases.cases_of(commit, cases))]
        files = [str(path.relative_to(TOP)) for path in paths]
        steps[f"release-{name}"] = (f"./dev releases {name}", " ".join([*files, CLUSTER_FILES, DRIVER_FILES]))
    return steps | STEPS


def source_digests(steps: dict[str, tuple[str, str]]) -> dict[str, str]:
    files, compilers = step_inputs.repository_files(TOP), step_inputs.compilers(TOP)
    return {
        name: step_inputs.digest(TOP, step_inputs.inputs(TOP, files, patterns.split()), command + compilers)
        for name, (command, patterns) in steps.items()
    }


def run_step(command: str, log: Path, sources: str) -> Result:
    started = time.monotonic()
    with log.open("wb") as file:
        code = subprocess.call(command, shell=True, cwd=TOP, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
    output = re.sub(r"(?m)^\d+: ", "", log.read_text(errors="replace"))  # without the prefixes of ctest -V
    _, problem = suite.verdict(code, output, may_skip=False)
    return Result(sources, problem, suite.total(suite.CASE_COUNTS, output), (time.monotonic() - started) / 60)


def check(steps: dict[str, str], selected: list[str], directory: Path, sources: dict[str, str]) -> bool:
    def stored(name: str) -> Result | None:
        path = directory / f"{name}.json"
        return Result(**json.loads(path.read_text())) if path.exists() else None

    def has_passed(name: str) -> bool:
        result = stored(name)
        return result is not None and result.sources == sources[name] and not result.problem

    directory.mkdir(parents=True, exist_ok=True)
    try:
        for name in selected:
            if not has_passed(name):
                print(f"==> {time.strftime('%H:%M')} {name}: {steps[name]}", flush=True)
                result = run_step(steps[name], directory / f"{name}.log", sources[name])
                (directory / "result.tmp").write_text(json.dumps(asdict(result)))
                (directory / "result.tmp").replace(directory / f"{name}.json")
    except KeyboardInterrupt:
        print("\ninterrupted; run the command again to resume")
    print(f"\n{'step':16} {'cases':>6} {'minutes':>8}  result")
    for name in steps:
        if row := stored(name):
            text = f"FAILED: {row.problem}; see {directory / name}.log" if row.problem else "passed"
            outdated = "" if row.sources == sources[name] else " (before its files changed)"
            print(f"{name:16} {row.cases:6} {row.minutes:8.1f}  {text}{outdated}")
        else:
            print(f"{name:32}  not run")
    return all(map(has_passed, selected))


def main() -> int:
    steps = all_steps()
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
    commands = {name: command for name, (command, _) in steps.items()}
    return 0 if check(commands, selected, directory, source_digests(steps)) else 1


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""Checks the binaries of build/release against earlier releases.

For each release, it replays the HTTP exchanges and shell transcripts of that release's commit, which no later change
can edit. It runs that commit's drivers with their own tests, and the tests that mix the release with this version
(`@mixed` in tests/cluster/harness.py).
"""

import argparse
import ast
import os
import re
import subprocess
import sys
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import suite
from release_builds import TOP, Release, extract, releases, rqlited_of

BUILD = TOP / "build/release"
ACCEPTED = TOP / "tests/conformance/accepted_differences.toml"
TIMEOUT_SECONDS = 900
FIRST_WITH_DRIVERS, FIRST_WITH_TYPESCRIPT = 4, 5
# The script in a release's tests/drivers, and the driver that it runs.
DRIVER_TESTS = [("python_test.py", "python"), ("compiled_test.py", "go and java")]
DRIVER_TESTS += [("scenarios_test.py", driver) for driver in ("python", "python_asyncio", "go", "java")]
TYPESCRIPT_TESTS = [("typescript_test.py", "typescript"), ("scenarios_test.py", "typescript")]


@dataclass(frozen=True)
class MixedCase:
    path: Path
    name: str
    since: int = 1
    until: int = sys.maxsize
    commit: str = ""


@dataclass(frozen=True)
class Outcome:
    title: str
    passed: int
    problem: str


def mixed_cases() -> list[MixedCase]:
    return [
        MixedCase(path, function.name, **{str(each.arg): ast.literal_eval(each.value) for each in decorator.keywords})
        for path in sorted(TOP.glob("tests/*/*_test.py"))
        for function in ast.parse(path.read_text()).body
        if isinstance(function, ast.FunctionDef)
        for decorator in function.decorator_list
        if isinstance(decorator, ast.Call) and ast.unparse(decorator.func) in ("mixed", "harness.mixed")
    ]


def release_of(commit: str) -> Release | None:
    return next((each for each in releases() if each.commit == commit), None)


def cases_of(commit: str, cases: list[MixedCase]) -> list[MixedCase]:
    if release := release_of(commit):
        return [case for case in cases if not case.commit and case.since <= release.number <= case.until]
    return [case for case in cases if case.commit == commit]


def run_script(*arguments: str | Path, **environment: str) -> tuple[int, str]:
    programs = {name.upper(): str(BUILD / "bin" / name) for name in ("rqlited", "rqlited_next", "rqlite")}
    done = subprocess.run(
        ["timeout", "--verbose", str(TIMEOUT_SECONDS), TOP / "tools/isolated", sys.executable, "-B", *arguments],
        env={**os.environ, **programs, "RQ_TEST_EXTENSIONS": str(BUILD), **environment},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        check=False,
    )
    return done.returncode, done.stdout.decode(errors="replace")


def outcome_of(title: str, exit_code: int, output: str) -> Outcome:
    _, reason = suite.verdict(exit_code, output, may_skip=False)
    return Outcome(title, suite.total(suite.CASE_COUNTS, output), reason and output + reason)


def judge_replay(title: str, exit_code: int, output: str, accepted: set[str]) -> Outcome:
    """The cases that differ must be exactly the accepted ones."""
    differing = set(re.findall(r"^FAIL (\S+)", output, re.M))
    if stale := accepted - differing:
        return Outcome(title, 0, f"{output}listed in {ACCEPTED.name}, but not different: {', '.join(sorted(stale))}")
    explained = differing == accepted and output.endswith(f" passed, {len(accepted)} failed\n")
    return outcome_of(title, 0 if explained else exit_code or 1, output)


def replay(release: Release, kind: str) -> Outcome:
    listed = tomllib.loads(ACCEPTED.read_text()).get(kind, [])
    assert all(entry["wrong_result"] for entry in listed)
    accepted = {case for entry in listed if release.number in entry["releases"] for case in entry["cases"]}
    with tempfile.TemporaryDirectory(prefix="rq-release-") as directory:
        extract(release.commit, Path(directory), "tests")
        cases = Path(directory, "tests/conformance")
        player: list[str | Path] = [cases / "play.py", cases / "vectors", cases / "beyond"]
        if kind == "shell":
            player = [cases / "play_shell.py", "--rqlite", BUILD / "bin/rqlite"]
        exit_code, output = run_script(*player, "--rqlited", BUILD / "bin/rqlited", "--jobs", "2")
    return judge_replay(f"recorded {kind} cases, {len(accepted)} accepted differences", exit_code, output, accepted)


def run_driver(release: Release, script: str, driver: str) -> Outcome:
    with tempfile.TemporaryDirectory(prefix="rq-release-") as directory:
        extract(release.commit, Path(directory), "clients", "tests/cluster", "tests/drivers")
        if driver == "typescript":  # its compiler is installed first, because the test has only loopback
            more = ["LICENSE", "docs", "tests/clients", "tests/console", "tools/console"]
            extract(release.commit, Path(directory), *more)
            subprocess.check_output([sys.executable, "-B", Path(directory, "tests/console/npm.py")])
        exit_code, output = run_script(Path(directory, "tests/drivers", script), RQ_DRIVER=driver)
    return outcome_of(f"released driver, {driver}: {script}", exit_code, output)


def run_mixed(case: MixedCase, environment: dict[str, str]) -> Outcome:
    return outcome_of(f"{case.path.stem}: {case.name}", *run_script(case.path, case.name, **environment))


def check(commit: str, cases: list[MixedCase]) -> list[Outcome]:
    release = release_of(commit)
    print(f"==> Release {release.number} ({commit})" if release else f"==> {commit}, between two releases", flush=True)
    environment = {"RQLITED_OLD": str(rqlited_of(commit))}
    chosen = cases_of(commit, cases)
    with ThreadPoolExecutor(2) as pool:
        running = []
        if release:
            environment["RQ_OLD_FEATURE_VERSION"] = str(release.feature_version)
            running = [pool.submit(replay, release, kind) for kind in ("http", "shell")]
            if release.number >= FIRST_WITH_DRIVERS:
                running += [pool.submit(run_driver, release, *test) for test in DRIVER_TESTS]
            if release.number >= FIRST_WITH_TYPESCRIPT:
                running += [pool.submit(run_driver, release, *test) for test in TYPESCRIPT_TESTS]
        assert chosen, f"no test mixes {commit} with this version"
        running += [pool.submit(run_mixed, case, environment) for case in chosen]
        for outcome in (each.result() for each in running):
            print("FAIL" if outcome.problem else "ok  ", f"{outcome.passed:5}", outcome.title, flush=True)
    return [each.result() for each in running]


def versions(cases: list[MixedCase]) -> dict[str, str]:
    """The commit of each release number, and the other commits that a test needs."""
    commits = {str(release.number): release.commit for release in releases()}
    return commits | {case.commit: case.commit for case in cases if case.commit}


def main() -> int:
    cases = mixed_cases()
    commits = versions(cases)
    parser = argparse.ArgumentParser(prog="./dev releases", description=__doc__)
    parser.add_argument("release", nargs="?", default="previous", choices=["previous", "all", *commits])
    choice = parser.parse_args().release
    chosen = list(commits.values()) if choice == "all" else [commits.get(choice, releases()[-1].commit)]
    outcomes = [outcome for commit in chosen for outcome in check(commit, cases)]
    failures = [outcome for outcome in outcomes if outcome.problem]
    for failure in failures:
        print(f"\nFAIL {failure.title}\n{failure.problem}")
    print(f"releases: {sum(outcome.passed for outcome in outcomes)} passed, {len(failures)} failed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())

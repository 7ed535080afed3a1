#!/usr/bin/env python3
"""Checks the binaries of build/release against earlier releases.

For each release, it replays the HTTP exchanges and shell transcripts of that release's commit, which no later change
can edit. It runs that commit's driver tests, with its own drivers and with the new ones, and the tests that mix the
release with this version (`@mixed` in tests/cluster/harness.py).
"""

import argparse
import ast
import os
import sys
import tempfile
import tomllib
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import release_drivers
from release_builds import TOP, Release, extract, releases, rqlited_of
from release_runs import BUILD, Outcome, judge_failures, outcome_of, run_script

ACCEPTED = TOP / "tests/conformance/accepted_differences.toml"


@dataclass(frozen=True)
class MixedCase:
    path: Path
    name: str
    since: int = 1
    until: int = sys.maxsize
    commit: str = ""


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


def replay(release: Release, kind: str) -> list[Outcome]:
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
    title = f"recorded {kind} cases, {len(accepted)} accepted differences"
    return [judge_failures(title, exit_code, output, accepted, ACCEPTED)]


def run_mixed(case: MixedCase, environment: dict[str, str]) -> list[Outcome]:
    return [outcome_of(f"{case.path.stem}: {case.name}", *run_script(case.path, case.name, **environment))]


def server_checks(commit: str, cases: list[MixedCase]) -> list[Callable[[], list[Outcome]]]:
    environment = {"RQLITED_OLD": str(rqlited_of(commit))}
    chosen = cases_of(commit, cases)
    assert chosen, f"no test mixes {commit} with this version"
    replays: list[Callable[[], list[Outcome]]] = []
    if release := release_of(commit):
        environment["RQ_OLD_FEATURE_VERSION"] = str(release.feature_version)
        replays = [partial(replay, release, kind) for kind in ("http", "shell")]
    return [*replays, *(partial(run_mixed, case, environment) for case in chosen)]


def check(commit: str, cases: list[MixedCase], options: argparse.Namespace) -> list[Outcome]:
    release = release_of(commit)
    print(f"==> Release {release.number} ({commit})" if release else f"==> {commit}, between two releases", flush=True)
    checks = release_drivers.checks(release, options.skip_unchanged) if release else []
    checks += [] if options.drivers else server_checks(commit, cases)
    outcomes = []
    with ThreadPoolExecutor(2 * len(os.sched_getaffinity(0))) as pool:  # as in run_tests.py: they wait much of the time
        for running in [pool.submit(each) for each in checks]:
            for outcome in running.result():
                print("FAIL" if outcome.problem else "ok  ", f"{outcome.passed:5}", outcome.title, flush=True)
                outcomes.append(outcome)
    return outcomes


def versions(cases: list[MixedCase]) -> dict[str, str]:
    """The commit of each release number, and the other commits that a test needs."""
    commits = {str(release.number): release.commit for release in releases()}
    return commits | {case.commit: case.commit for case in cases if case.commit}


def main() -> int:
    cases = mixed_cases()
    commits = versions(cases)
    parser = argparse.ArgumentParser(prog="./dev releases", description=__doc__)
    parser.add_argument("release", nargs="?", default="previous", choices=["previous", "all", *commits])
    parser.add_argument("--drivers", action="store_true", help="run only the driver tests, which need no old server")
    unchanged = (
        "with the new drivers, omit the tests that ./dev test all still has in the same form; "
        "if that leaves a whole suite for each driver, run it for one, which depends on the commit"
    )
    parser.add_argument("--skip-unchanged", action="store_true", help=unchanged)
    options = parser.parse_args()
    choice = options.release
    chosen = list(commits.values()) if choice == "all" else [commits.get(choice, releases()[-1].commit)]
    outcomes = [outcome for commit in chosen for outcome in check(commit, cases, options)]
    failures = [outcome for outcome in outcomes if outcome.problem]
    for failure in failures:
        print(f"\nFAIL {failure.title}\n{failure.problem}")
    print(f"releases: {sum(outcome.passed for outcome in outcomes)} passed, {len(failures)} failed")
    return 1 if failures or not outcomes else 0


if __name__ == "__main__":
    sys.exit(main())

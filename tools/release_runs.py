"""Runs a test script with the binaries of build/release, and judges its output."""

import os
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import suite
from release_builds import TOP

BUILD = TOP / "build/release"
TIMEOUT_SECONDS = 900


@dataclass(frozen=True)
class Outcome:
    title: str
    passed: int
    problem: str


def run_script(*arguments: str | Path, python: str = sys.executable, **environment: str) -> tuple[int, str]:
    programs = {name.upper(): str(BUILD / "bin" / name) for name in ("rqlited", "rqlited_next", "rqlite")}
    done = subprocess.run(
        ["timeout", "--verbose", str(TIMEOUT_SECONDS), TOP / "tools/isolated", python, *arguments],
        env={**os.environ, **programs, "RQ_TEST_EXTENSIONS": str(BUILD), "PYTHONDONTWRITEBYTECODE": "1", **environment},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        check=False,
    )
    return done.returncode, done.stdout.decode(errors="replace")


def outcome_of(title: str, exit_code: int, output: str) -> Outcome:
    _, reason = suite.verdict(exit_code, output, may_skip=False)
    return Outcome(title, suite.total(suite.CASE_COUNTS, output), reason and output + reason)


def judge_failures(title: str, exit_code: int, output: str, listed: set[str], listed_in: Path) -> Outcome:
    """The cases that fail must be exactly the listed ones."""
    failing = set(re.findall(r"^FAIL (\S+)", output, re.M))
    if stale := listed - failing:
        return Outcome(title, 0, f"{output}listed in {listed_in.name}, but did not fail: {', '.join(sorted(stale))}")
    if not failing:
        return outcome_of(title, exit_code, output)
    if failing != listed or f" passed, {len(listed)} failed\n" not in output:
        return outcome_of(title, exit_code or 1, output)
    return Outcome(title, suite.total(suite.CASE_COUNTS, output), "")  # possibly none

#!/usr/bin/env python3
"""Runs one test suite, and decides whether it passed. Every test of ctest runs through this (cmake/Tests.cmake).

Exit code 0 is not enough: the output must have a count of at least one case. A suite that skips a case, such as for a
missing privilege, is reported as skipped. With RQ_ALLOW_SKIPS=0, as in CI and the release check, it fails.

usage: suite.py RESULTS NAME COMMAND...    writes RESULTS/NAME.json, and keeps the output of a failure in RESULTS/failed
"""

import json
import os
import re
import resource
import subprocess
import sys
import time
from pathlib import Path

SKIPPED = 77  # SKIP_RETURN_CODE in cmake/Tests.cmake

CASE_COUNTS = [
    r"\b(\d+) passed[,;] \d+ failed",  # our own suites, and cargo
    r"^\[  PASSED  \] (\d+) test",  # GoogleTest
    r"^Ran (\d+) test",  # unittest
    r"^[#ℹ] pass (\d+)",  # Node.js
    r"^\w+: (\d+) (?:files|folders), .*\b0 problems",  # the checks in tools/
    r"^(\d+) (?:inputs|transcripts|mutants|programs|rounds)\b",  # replays and searches
]
SKIP_COUNTS = [
    r" failed[,;] (\d+) (?:skipped|ignored)",
    r"^\[  SKIPPED \] (\d+) test",
    r"YOU HAVE (\d+) DISABLED TEST",
    r"^OK \(skipped=(\d+)",
    r"^[#ℹ] skipped (\d+)",
]
SKIP_LINE = re.compile(r"^(?:\w+: )?skip(?:ped)?[,:]? \S.*|^.* \.\.\. skipped .*", re.M)
EXPECTED_SKIPS = [
    "no systemd-analyze",  # ./dev does not install an init system for one example
    "a sanitizer multiplies the memory",
    "go.mod needs a newer Go",  # two programs of ./dev clients use libraries that Debian 12's Go cannot compile
]


def total(patterns: list[str], output: str) -> int:
    return sum(int(number) for pattern in patterns for number in re.findall(pattern, output, re.M))


def unexpected_skips(output: str) -> list[str]:
    lines = SKIP_LINE.findall(output)
    unexplained = total(SKIP_COUNTS, output) - len(lines)
    found = [line for line in lines if not any(reason in line for reason in EXPECTED_SKIPS)]
    return found + ([f"{unexplained} skipped without a reason"] if unexplained > 0 else [])


def verdict(exit_code: int, output: str, may_skip: bool) -> tuple[int, str]:
    """The exit code for ctest, and the reason unless it is 0."""
    if exit_code != 0:
        return 1, f"exit code {exit_code}"
    if skips := "; ".join(unexpected_skips(output)):
        return (SKIPPED, skips) if may_skip else (1, f"no case may be skipped in this run: {skips}")
    if total(CASE_COUNTS, output) == 0:
        return SKIPPED if SKIP_LINE.search(output) else 1, "no case ran, or 'N passed, N failed' was not printed"
    return 0, ""


def main() -> int:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    results, name, command = Path(sys.argv[1]), sys.argv[2], sys.argv[3:]
    # It is written there from the start, so that it also remains when ctest kills this process after a timeout.
    log = results / "failed" / f"{name}-{time.strftime('%Y%m%d-%H%M%S')}.log"
    log.parent.mkdir(parents=True, exist_ok=True)
    print(f"the output is kept in {log} unless the suite passes", flush=True)
    started = time.monotonic()
    with log.open("wb") as file:
        done = subprocess.run(command, stdout=file, stderr=subprocess.STDOUT, check=False)
    output = log.read_text(errors="replace")
    may_skip = os.environ.get("RQ_ALLOW_SKIPS") != "0"
    code, reason = verdict(done.returncode, output, may_skip)
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    result = {
        "cases": total(CASE_COUNTS, output),
        "elapsed": time.monotonic() - started,
        "cpu": usage.ru_utime + usage.ru_stime,
        "skips": SKIP_LINE.findall(output),
    }
    (results / f"{name}.json").write_text(json.dumps(result))
    print(output, end="")
    if code == 1:
        print(f"FAIL {name}: {reason}")
    else:
        log.replace(results / f"{name}.log")
    return code


if __name__ == "__main__":
    sys.exit(main())

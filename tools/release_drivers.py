"""A release's driver tests against the new server: with the drivers of that release, and with the new drivers.

The tests come from the release's commit, which no later change can edit. Each run has a temporary copy of them.
"""

import ast
import contextlib
import functools
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from release_builds import TOP, Release, extract
from release_runs import Outcome, judge_failures, outcome_of, run_script

EXCLUDED = TOP / "tests/drivers/excluded_release_tests.toml"
RELEASES_PYTHON = "/usr/bin/python3"  # their tests compare with the sqlite3 module of Debian's Python
FIRST_WITH_DRIVERS, FIRST_WITH_TYPESCRIPT = 4, 5
FOR_EACH_DRIVER = ("scenarios_test.py", "exactly_once_test.py")  # RQ_DRIVER selects it
WITH_RELEASED_DRIVERS = ("python_test.py", "compiled_test.py", "typescript_test.py", "scenarios_test.py")
# What a script or the adapter of a driver uses, apart from the modules that it imports.
PROGRAMS = {
    "compiled_test.py": [
        "clients/go/*_test.go",
        "tests/drivers/java/JdbcTest.java",
        "tests/drivers/java/PoolTest.java",
    ],
    "java_test.py": ["tests/drivers/java/EnvironmentTest.java"],
    "typescript_test.py": ["tests/drivers/typescript/*", "docs/**/typescript.md"],
    "python": ["tests/drivers/python_adapter.py"],
    "python_asyncio": ["tests/drivers/python_adapter.py"],
    "go": ["tests/drivers/go/*"],
    "java": ["tests/drivers/java/Adapter.java"],
    "typescript": ["tests/drivers/typescript/adapter.mjs"],
}


@dataclass(frozen=True)
class Run:
    script: str
    driver: str = ""

    def __str__(self) -> str:
        return f"{self.script} ({self.driver})" if self.driver else self.script

    @property
    def needs_typescript(self) -> bool:
        return "typescript" in str(self)


@dataclass(frozen=True)
class Exclusion:
    """An entry of EXCLUDED, which describes the fields."""

    releases: list[int]
    script: str
    tests: list[str]
    reason: str
    drivers: list[str] = field(default_factory=list)
    environment: dict[str, str] = field(default_factory=dict)
    replace: list[dict[str, str]] = field(default_factory=list)

    @property
    def is_adapted(self) -> bool:
        return bool(self.environment or self.replace)

    def applies_to(self, release: int, run: Run) -> bool:
        return release in self.releases and run.script == self.script and run.driver in (self.drivers or [run.driver])


def exclusions() -> list[Exclusion]:
    found = [Exclusion(**entry) for entry in tomllib.loads(EXCLUDED.read_text()).get("test", [])]
    assert all(each.releases and each.tests and each.reason for each in found), found
    return found


def runs_of(release: Release) -> list[Run]:
    if release.number < FIRST_WITH_DRIVERS:
        return []
    drivers = ["python", "python_asyncio", "go", "java"] + ["typescript"] * (release.number >= FIRST_WITH_TYPESCRIPT)
    listing = ["git", "ls-tree", "--name-only", f"{release.commit}:tests/drivers"]
    scripts = [
        name for name in subprocess.check_output(listing, cwd=TOP, text=True).split() if name.endswith("_test.py")
    ]
    return [Run(name, driver) for name in scripts for driver in (drivers if name in FOR_EACH_DRIVER else [""])]


@contextlib.contextmanager
def released_tree(release: Release) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="rq-release-") as directory:
        extract(release.commit, Path(directory), "LICENSE", "clients", "docs")
        extract(release.commit, Path(directory), "tests/clients", "tests/cluster", "tests/drivers")
        yield Path(directory)


def install_typescript(top: Path) -> None:
    """The test itself has only loopback."""
    subprocess.check_output([sys.executable, "-B", top / "tests/console/npm.py"])


def replace_drivers(tree: Path) -> None:
    """Go's tests are in the directory of its driver, so the new sources join them."""
    for driver in (tree / "clients").iterdir():
        if driver.name != "go":
            shutil.rmtree(driver)
            driver.symlink_to(TOP / "clients" / driver.name)
    for source in (tree / "clients/go").iterdir():
        if source.is_file() and not source.name.endswith("_test.go"):
            source.unlink()
    ignore = shutil.ignore_patterns("*_test.go")
    shutil.copytree(TOP / "clients/go", tree / "clients/go", ignore=ignore, dirs_exist_ok=True)
    (tree / "build").symlink_to(TOP / "build")  # the tests run tsc and esbuild from there


def split_import(statement: ast.stmt) -> list[ast.stmt]:
    """A name that is added to an import does not change the other names."""
    if not isinstance(statement, ast.ImportFrom):
        return [statement]
    return [ast.ImportFrom(statement.module, [name], statement.level) for name in statement.names]


def parts_of(path: Path) -> set[str]:
    """The top-level statements of a Python file, the examples of a page, or else the whole text."""
    text = path.read_text() if path.exists() else ""
    if path.suffix == ".py":
        module = ast.parse(text)
        statements = module.body[1:] if ast.get_docstring(module) else module.body
        return {ast.unparse(part) for statement in statements for part in split_import(statement)}
    return set(re.findall(r"^```.*?^```", text, re.M | re.S)) if path.suffix == ".md" else {text}


def changed_tests(released: Path, current: Path, run: Run) -> list[str] | None:
    """The released tests that the current tree does not have in the same form. None means all of them."""
    script = released / "tests/drivers" / run.script
    files = [script]
    for file in files:  # it grows
        imported = {
            file.with_name(f"{name}.py") for name in re.findall(r"^(?:from|import) (\w+)", file.read_text(), re.M)
        }
        files += [module for module in imported if module.exists() and module not in files]
    files += [file for pattern in PROGRAMS.get(run.driver or run.script, []) for file in released.glob(pattern)]
    changed = []
    for file in files:
        for part in parts_of(file) - parts_of(current / file.relative_to(released)):
            if not (test := file.suffix == ".py" and re.match(r"(?:@.*\n)*def (test_\w+)", part)):
                return None
            if file == script or not file.name.endswith("_test.py"):  # the script runs the tests of such a module
                changed.append(test[1])
    return sorted(changed)


def run_in(tree: Path, run: Run, *tests: str, **environment: str) -> tuple[int, str]:
    return run_script(
        tree / "tests/drivers" / run.script,
        *tests,
        python=RELEASES_PYTHON,
        RQ_DRIVER=run.driver or "python",
        **environment,
    )


def check_released_driver(release: Release, run: Run) -> list[Outcome]:
    with released_tree(release) as tree:
        if run.needs_typescript:
            extract(release.commit, tree, "tests/console", "tools/console")
            install_typescript(tree)
        return [outcome_of(f"released driver: {run}", *run_in(tree, run))]


def run_with_new_drivers(release: Release, run: Run, adaptations: list[Exclusion], tests: list[str]) -> tuple[int, str]:
    """Without tests, it runs all."""
    if run.needs_typescript:
        install_typescript(TOP)
    with released_tree(release) as tree:
        replace_drivers(tree)
        for edit in (edit for each in adaptations for edit in each.replace):
            text = (tree / edit["file"]).read_text()
            if edit["old"] not in text:
                return 1, f"{EXCLUDED.name}: {edit['file']} does not contain {edit['old']!r}\n"
            (tree / edit["file"]).write_text(text.replace(edit["old"], edit["new"]))
        environment = {name: value for each in adaptations for name, value in each.environment.items()}
        return run_in(tree, run, *tests, **environment)


def judge_need(title: str, tests: list[str], adapted_output: str, plain_output: str) -> Outcome:
    """An adaptation is needed if each of its tests passes with it, and not without it."""
    adapted, plain = (set(re.findall(r"^ok +(test_\w+)", output, re.M)) for output in (adapted_output, plain_output))
    if unneeded := set(tests) - (adapted - plain):
        return Outcome(title, 0, f"the adaptation in {EXCLUDED.name} does not repair: {', '.join(sorted(unneeded))}")
    return Outcome(title, 0, "")


def sampled_driver(release: Release) -> str:
    drivers = sorted({run.driver for run in runs_of(release) if run.driver})
    return drivers[int(os.environ.get("RQ_COMMIT_SEED") or 1) % len(drivers)]


def check_new_driver(release: Release, run: Run, only_changed: bool) -> list[Outcome]:
    title = f"new driver: {run}"
    listed = [each for each in exclusions() if each.applies_to(release.number, run)]
    with released_tree(release) as tree:
        changed = changed_tests(tree, TOP, run) if only_changed else None
    if only_changed and changed is None and run.driver not in ("", sampled_driver(release)):
        return [Outcome(f"{title}: not in this commit's sample; the release check runs it", 0, "")]
    chosen = [] if changed is None else changed + [test for each in listed for test in each.tests]
    if changed is not None and not chosen:
        return [Outcome(f"{title}: unchanged, so ./dev test all runs it", 0, "")]
    adaptations = [each for each in listed if each.is_adapted]
    failing = {test for each in listed if not each.is_adapted for test in each.tests}
    exit_code, output = run_with_new_drivers(release, run, adaptations, chosen)
    outcomes = [judge_failures(title, exit_code, output, failing, EXCLUDED)]
    for one in adaptations:
        _, plain = run_with_new_drivers(release, run, [each for each in adaptations if each is not one], one.tests)
        outcomes.append(judge_need(f"{title}: {', '.join(one.tests)} needs its adaptation", one.tests, output, plain))
    return outcomes


def unused_exclusions(listed: list[Exclusion], release: int, runs: list[Run]) -> list[Outcome]:
    return [
        Outcome(f"{EXCLUDED.name}: {each.script} {driver}", 0, f"Release {release} has no such script or driver")
        for each in listed
        for driver in each.drivers or [""]
        if release in each.releases
        and not any(run.script == each.script and driver in ("", run.driver) for run in runs)
    ]


def checks(release: Release, only_changed: bool) -> list[Callable[[], list[Outcome]]]:
    """They may run at the same time."""
    runs = runs_of(release)
    return [
        functools.partial(unused_exclusions, exclusions(), release.number, runs),
        *(
            functools.partial(check_released_driver, release, run)
            for run in runs
            if run.script in WITH_RELEASED_DRIVERS
        ),
        *(functools.partial(check_new_driver, release, run, only_changed) for run in runs),
    ]

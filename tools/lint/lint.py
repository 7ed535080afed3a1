#!/usr/bin/env python3
"""Runs the usual linters on every source file that exempt.txt does not list.

C++: clang-format and clang-tidy. Rust: rustfmt and clippy. Python: ruff, and mypy unless it is a test. Shell:
shellcheck. Go: gofmt and go vet. Java: checkstyle. TypeScript and JavaScript: Biome, and tsc for a project. Protocol
Buffers and the C fragments that SQLite includes: clang-format. A linter that is missing is a failure, and so is a file
of a kind that languages.py does not know. The tree is walked, because a bare machine has no git.
"""

import argparse
import fcntl
import json
import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import clang_tidy
from languages import language_of

HERE = Path(__file__).resolve().parent
TOP = HERE.parent.parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "rqlitepp"  # shared by all clones
SKIPPED_DIRECTORIES = {".git", ".cache", "__pycache__", "node_modules"}
SKIPPED_AT_TOP = {"build", "target"}

Check = Callable[[list[str]], list[str]]  # files -> problems


def all_files() -> Iterator[str]:
    for root, directories, names in os.walk(TOP):
        skipped = SKIPPED_DIRECTORIES | (SKIPPED_AT_TOP if Path(root) == TOP else set())
        directories[:] = sorted(set(directories) - skipped)
        yield from (os.path.relpath(os.path.join(root, name), TOP) for name in sorted(names))


def run(*command: str | Path) -> list[str]:
    done = subprocess.run(command, cwd=TOP, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return [done.stdout.strip() or f"{command[0]} exited with {done.returncode}"] if done.returncode else []


def ruff() -> Path:
    """Debian 12 has no ruff: the pinned version is installed into the cache."""
    environment, wanted = CACHE / "lint-tools", (HERE / "requirements.txt").read_text()
    environment.mkdir(parents=True, exist_ok=True)
    installed = environment / "installed.txt"
    with (environment / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not installed.exists() or installed.read_text() != wanted:
            subprocess.run([sys.executable, "-m", "venv", environment], check=True)
            pip = [str(environment / "bin/pip"), "install", "--quiet", "--disable-pip-version-check"]
            subprocess.run([*pip, "--only-binary=:all:", "-r", str(HERE / "requirements.txt")], check=True)
            installed.write_text(wanted)
    return environment / "bin/ruff"


def rustfmt(files: list[str], fix: bool) -> list[str]:
    """Through standard input: given a path, rustfmt also visits the file's modules, which may be exempt."""
    problems = []
    for name in files:
        source = (TOP / name).read_text()
        command = ["rustfmt", "--edition=2021"]
        done = subprocess.run(command, cwd=TOP, input=source, capture_output=True, text=True, check=False)
        if done.returncode == 0 and done.stdout != source and fix:
            (TOP / name).write_text(done.stdout)
        elif done.returncode != 0 or done.stdout != source:
            problems.append(f"{name}: not formatted by rustfmt\n{done.stderr}".strip())
    return problems


def clippy(files: list[str]) -> list[str]:
    """Clippy checks whole crates, so its findings are filtered by file."""
    command = ["tools/cargo", ".", "clippy", "--workspace", "--all-targets", "--release", "--message-format=json"]
    done = subprocess.run([*command, "--", "--cap-lints=warn"], cwd=TOP, capture_output=True, text=True, check=False)
    problems = {done.stderr.strip()} if done.returncode else set()
    for line in done.stdout.splitlines():
        message = json.loads(line).get("message", {})
        if any(span["is_primary"] and span["file_name"] in files for span in message.get("spans", [])):
            problems.add(message["rendered"])
    return sorted(problems)


def mypy(files: list[str]) -> list[str]:
    """One directory at a time: scripts import their neighbors by bare names, which may repeat elsewhere."""
    sources = [name for name in files if not name.startswith("tests/") and not name.endswith("_test.py")]
    options = ["--strict", "--follow-imports=silent", "--allow-untyped-calls", "--cache-dir=build/mypy"]
    problems = []
    for directory in sorted({os.path.dirname(name) for name in sources}):
        # The frameworks that the driver extends are not installed.
        more = ["--ignore-missing-imports", "--allow-subclassing-any", "--allow-untyped-decorators"]
        more = more if directory.startswith("clients/") else []
        problems += run("mypy", *options, *more, *(name for name in sources if os.path.dirname(name) == directory))
    return problems


def gofmt(files: list[str], fix: bool) -> list[str]:
    done = subprocess.run(
        ["gofmt", "-w" if fix else "-d", *files], cwd=TOP, capture_output=True, text=True, check=False
    )
    return [output] if (output := (done.stdout + done.stderr).strip()) else []


def go_vet(files: list[str]) -> list[str]:
    """Only modules that have no dependencies, or whose dependencies are already downloaded, as by ./dev clients."""

    def go(module: Path, *arguments: str) -> list[str]:
        return run("env", "-C", module, "CGO_ENABLED=0", "GOPROXY=off", "go", *arguments)

    def is_complete(module: Path) -> bool:
        return "GOPROXY=off" not in "".join(go(module, "list", "-deps", "."))

    directories = sorted({TOP / os.path.dirname(name) for name in files})
    modules = [one for one in directories if (one / "go.mod").exists() and is_complete(one)]
    found = [(module, go(module, "vet", ".")) for module in modules]
    file_name = re.compile(r"(?:\./)?(\w+\.go:)")
    return [file_name.sub(rf"{module.relative_to(TOP)}/\1", one) for module, problems in found for one in problems]


def node_modules() -> Path:
    """The packages that tools/console pins."""
    installer = (TOP / "tests/console/npm.py").resolve()
    return Path(subprocess.check_output([sys.executable, "-B", installer], text=True).splitlines()[-1])


def biome(files: list[str], fix: bool) -> list[str]:
    options = [f"--config-path={HERE / 'biome-typescript.json'}", "--error-on-warnings", *["--write"] * fix]
    return run(node_modules() / ".bin/biome", "check", "--colors=off", *options, *files)


def tsc(files: list[str]) -> list[str]:
    """Only projects: the programs of ./dev clients need packages from the network."""
    projects = sorted({up for name in files for up in Path(name).parents if (TOP / up / "tsconfig.json").exists()})
    compiler = node_modules() / "typescript/lib/tsc.js"
    return [problem for project in projects for problem in run("node", compiler, "--noEmit", "--project", project)]


def unknown_kind(files: list[str]) -> list[str]:
    advice = "add a linter for its language, or list its kind as data in tools/lint/languages.py"
    return [f"{name}: no linter reads this file; {advice}" for name in files]


def linters(build: Path, fix: bool) -> dict[str, tuple[str, Check]]:
    """By name: the languages, separated by spaces, and the check."""
    clang_format = ["-i"] if fix else ["--dry-run", "--Werror"]
    return {
        "unknown-kind": ("unknown", unknown_kind),
        "clang-format": ("c++ c-fragment protobuf", lambda files: run("clang-format-16", *clang_format, *files)),
        "clang-tidy": ("c++", lambda files: clang_tidy.check(TOP, build, CACHE / "clang-tidy-passed", files)),
        "rustfmt": ("rust", lambda files: rustfmt(files, fix)),
        "clippy": ("rust", clippy),
        "ruff": ("python", lambda files: run(ruff(), "check", "--no-cache", "--fix" if fix else "--no-fix", *files)),
        "ruff-format": ("python", lambda files: run(ruff(), "format", "--no-cache", *["--diff"][fix:], *files)),
        "mypy": ("python", mypy),
        "gofmt": ("go", lambda files: gofmt(files, fix)),
        "go-vet": ("go", go_vet),
        "checkstyle": ("java", lambda files: run("checkstyle", "-c", HERE / "checkstyle.xml", *files)),
        "biome": ("typescript", lambda files: biome(files, fix)),
        "tsc": ("typescript", tsc),
        "shellcheck": ("shell", lambda files: run("shellcheck", *files)),
    }


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("files", nargs="*", type=Path, help="check only these")
    parser.add_argument("--build", type=Path, default=TOP / "build/release", help="has compile_commands.json")
    parser.add_argument("--fix", action="store_true", help="format the files, and apply ruff's safe fixes")
    parser.add_argument("--only", action="append", choices=linters(TOP, False), help="run this linter; repeatable")
    options = parser.parse_args()

    exempt = {line for line in (HERE / "exempt.txt").read_text().splitlines() if not line.startswith("#")}
    present = list(all_files())
    chosen = [os.path.relpath(path.resolve(), TOP) for path in options.files] or present
    if missing := set(chosen) - set(present):
        parser.error("no such file in the repository: " + ", ".join(sorted(missing)))
    results = {"exempt.txt": [f"{name} is gone: move or delete its line" for name in sorted(exempt - set(present))]}
    language = {name: language_of(TOP, name) for name in chosen if name not in exempt}
    for linter, (languages, check) in linters(options.build.resolve(), options.fix).items():
        files = [name for name in language if language[name] in languages.split()]
        if files and (not options.only or linter in options.only):
            try:
                results[linter] = check(files)
            except (OSError, subprocess.CalledProcessError) as error:
                results[linter] = [f"cannot run: {error}; ./dev lint installs the linters"]
    for linter, problems in results.items():
        print("FAIL" if problems else "ok  ", linter, *("\n" + problem for problem in problems))
    failed = sum(1 for problems in results.values() if problems)
    print(f"lint: {len(results) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())

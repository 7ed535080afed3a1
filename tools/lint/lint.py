#!/usr/bin/env python3
"""Runs the usual linters on every source file that exempt.txt does not list.

C++: clang-format and clang-tidy. Rust: rustfmt and clippy. Python: ruff, and mypy unless it is a test. Shell:
shellcheck. Go: gofmt and go vet. Java: checkstyle and javac -Xlint. JavaScript: Biome. TypeScript and the console:
Biome and tsc. Protocol Buffers and the C fragments that SQLite includes: clang-format. A linter that is missing is a
failure, and so is a file that its linter did not read, or of a kind that languages.py does not know. The tree is
walked, because a bare machine has no git.
"""

import argparse
import hashlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import clang_tidy
import go_vet
import javac
from common import CACHE, HERE, TOP, all_files, locked, output_of, project_of, run, unread
from languages import language_of

CONSOLE_SETTINGS = Path("tools/console")

Check = Callable[[list[str]], list[str]]  # from files to problems


def python_tools() -> Path:
    """The directory of ruff and mypy. Debian 12 has no ruff, and its mypy cannot follow imports into Django. mypy finds
    the frameworks in its own environment."""
    lists = [HERE / "requirements.txt", TOP / "tests/frameworks/requirements.txt"]
    wanted = sys.version + "".join(path.read_text() for path in lists)
    with locked(CACHE / "lint-tools" / hashlib.sha256(wanted.encode()).hexdigest()[:16]) as environment:
        if not (environment / "installed").exists():
            subprocess.run([sys.executable, "-m", "venv", environment], check=True)
            pip = [str(environment / "bin/pip"), "install", "--quiet", "--disable-pip-version-check", "--no-compile"]
            subprocess.run([*pip, "--no-deps", "--only-binary=:all:", *(f"-r{path}" for path in lists)], check=True)
            (environment / "installed").touch()
    return environment / "bin"


def ruff(command: str, *arguments: str) -> list[str]:
    return run(python_tools() / "ruff", command, "--no-cache", *arguments)


def rustfmt(files: list[str], fix: bool) -> list[str]:
    """Through standard input: given a path, rustfmt also visits the file's modules, which may be exempt."""
    problems = []
    for name in files:
        source = (TOP / name).read_text()
        command = ["rustfmt", "--edition=2024"]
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
    read: list[str] = []
    for event in map(json.loads, done.stdout.splitlines()):
        message = event.get("message", {})
        if any(span["is_primary"] and span["file_name"] in files for span in message.get("spans", [])):
            problems.add(message["rendered"])
        for built in map(Path, event.get("filenames", [])):
            rule = built.with_name(built.stem.removeprefix("lib") + ".d")  # rustc lists its inputs there
            read += map(os.path.normpath, rule.read_text().split()) if rule.exists() else []
    return sorted(problems) + ([] if done.returncode else unread(files, read, "no crate of Cargo.toml compiles it"))


def mypy(files: list[str]) -> list[str]:
    """One directory at a time: scripts import their neighbors by bare names, which may repeat elsewhere."""
    options = ["--strict", "--follow-imports=silent", "--allow-untyped-calls", "--cache-dir=build/mypy"]
    problems = []
    with locked(TOP / "build/mypy"):
        for directory in sorted({os.path.dirname(name) for name in files}):
            own = [name for name in files if os.path.dirname(name) == directory]
            problems += run(python_tools() / "mypy", *options, *own)
    return problems


def gofmt(files: list[str], fix: bool) -> list[str]:
    done = subprocess.run(
        ["gofmt", "-w" if fix else "-d", *files], cwd=TOP, capture_output=True, text=True, check=False
    )
    return [output] if (output := (done.stdout + done.stderr).strip()) else []


def checkstyle(files: list[str]) -> list[str]:
    """Its exit code is the number of findings, modulo 256."""
    code, output = output_of("checkstyle", "-c", HERE / "checkstyle.xml", *files)
    return [output] if code or "[ERROR]" in output else []


def node_modules() -> Path:
    """The packages that tools/console pins."""
    installer = TOP / "tests/console/npm.py"
    return Path(subprocess.check_output([sys.executable, "-B", installer], text=True).splitlines()[-1])


def biome(files: list[str], settings: Path, fix: bool) -> list[str]:
    options = [f"--config-path={settings}", "--error-on-warnings", "--max-diagnostics=none", *["--write"] * fix]
    code, output = output_of(node_modules() / ".bin/biome", "check", "--colors=off", *options, *files)
    if not re.search(rf"^Checked {len(files)} file", output, re.M):
        return [f"Biome did not read all of these {len(files)} files: {' '.join(files)}\n{output}"]
    return [output] if code else []


def tsc(files: list[str]) -> list[str]:
    """Files outside of any project are checked with the types of Node.js alone."""
    modules = node_modules()
    projects: dict[Path | None, list[str]] = {}
    for name in files:
        is_console = name.startswith("src/admin/console/web/")
        projects.setdefault(CONSOLE_SETTINGS if is_console else project_of(name, "tsconfig.json"), []).append(name)
    # skipLibCheck would also skip our own declaration files.
    compiler = ["node", str(modules / "typescript/lib/tsc.js"), "--noEmit", "--listFiles", "--skipLibCheck", "false"]
    problems = []
    for project, own in projects.items():
        alone = ["--ignoreConfig", "--strict", "--types", "node", "--typeRoots", str(modules / "@types"), *own]
        code, output = output_of(*compiler, *(["--project", str(project)] if project else alone))
        read = [os.path.relpath(line, TOP) for line in output.splitlines() if line.startswith("/")]
        if code:
            problems.append("\n".join(line for line in output.splitlines() if not line.startswith("/")))
        problems += unread(own, read, f"{project}/tsconfig.json does not include it")
    return problems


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
        "ruff": ("python python-test", lambda files: ruff("check", "--fix" if fix else "--no-fix", *files)),
        "ruff-format": ("python python-test", lambda files: ruff("format", *["--diff"][fix:], *files)),
        "mypy": ("python", mypy),
        "gofmt": ("go", lambda files: gofmt(files, fix)),
        "go-vet": ("go", go_vet.check),
        "checkstyle": ("java", checkstyle),
        "javac": ("java", javac.check),
        "biome": ("typescript javascript", lambda files: biome(files, HERE / "biome-typescript.json", fix)),
        "biome-console": ("console-script console-style", lambda files: biome(files, CONSOLE_SETTINGS, fix)),
        "tsc": ("typescript console-script", tsc),
        "shellcheck": ("shell", lambda files: run("shellcheck", *files)),
    }


def report(linter: str, files: list[str], problems: list[str]) -> str:
    """Prints the problems, and returns the verdict."""
    verdict = "FAIL" if problems else "ok"
    print(f"{verdict:4} {linter} ({len(files)} file{'s' * (len(files) != 1)})", *problems, sep="\n")
    return verdict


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
    gone = [f"{name} is gone: move or delete its line" for name in sorted(exempt - set(present))]
    verdicts = [report("exempt.txt", sorted(exempt), gone)]
    language = {name: language_of(TOP, name) for name in chosen if name not in exempt}
    for linter, (languages, check) in linters(options.build.resolve(), options.fix).items():
        files = [name for name in language if language[name] in languages.split()]
        if files and (not options.only or linter in options.only):
            try:
                results = check(files)
            except (OSError, subprocess.CalledProcessError) as error:
                results = [f"cannot run: {error}; ./dev lint installs the linters"]
            verdicts.append(report(linter, files, results))
    print(f"lint: {verdicts.count('ok')} passed, {verdicts.count('FAIL')} failed")
    return 1 if "FAIL" in verdicts else 0


if __name__ == "__main__":
    sys.exit(main())

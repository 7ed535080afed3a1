"""The files on which a step of the release check depends.

A binary contains its commit ID, so it changes with every commit. Its sources and compilers stand for it instead.
Patterns are those of fnmatch, in which * also matches a slash.
"""

import hashlib
import os
import re
import subprocess
from fnmatch import fnmatch
from pathlib import Path

COMMON = ["src/*", "dev", "CMake*", "Cargo.*", "cmake/*", "tools/*.bash", "tools/cargo", "tools/layers.txt"]
COMMON += ["tools/packages.txt", "tools/unity.py", "tools/isolated", "tools/suite.py", "tests/requirements.txt"]
UNIT_TESTS = ["src/*_test.*", "src/*/test_*"]
MODULE = re.compile(r"^\s*(?:from|import) (\w+)|(\w+)\.py[\"']", re.M)  # imported, or named in a string to be run
PAGE = re.compile(r"[\"'/]((?:docs|examples)/[\w./-]+)[\"']|[\"']([\w/-]+\.md)[\"']")  # the second is relative to docs


def matches(name: str, patterns: list[str]) -> bool:
    return any(fnmatch(name, pattern) for pattern in patterns)


def repository_files(top: Path) -> list[str]:
    """Those that git tracks or would add."""
    names = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=top)
    return [name for name in names.decode().split("\0") if (top / name).is_file()]


def inputs(top: Path, files: list[str], patterns: list[str]) -> set[str]:
    """The product, the files that match, and the modules and pages that the Python files among them use."""
    code = [name for name in files if not name.endswith(".md")]
    if unused := [pattern for pattern in patterns if not any(fnmatch(name, pattern) for name in code)]:
        raise ValueError(f"no file matches {', '.join(unused)}")
    modules = [name for name in code if name.endswith(".py")]
    found = {name for name in code if matches(name, patterns)}
    pending = list(found)
    while pending:
        if (script := pending.pop()).endswith(".py"):
            text = (top / script).read_text()
            stems = {imported or named for imported, named in MODULE.findall(text)}
            pages = {path or f"docs/{relative}" for path, relative in PAGE.findall(text)}
            used = {name for name in modules if Path(name).stem in stems} | pages.intersection(files)
            pending += used - found
            found |= used
    return found | {name for name in code if matches(name, COMMON) and not matches(name, UNIT_TESTS)}


def compilers(top: Path) -> str:
    """As `configure` in build.bash chooses them. Debian's GCC builds the releases, and matches the cross compiler."""
    previous = top / "build/release/compiler"
    release = os.environ.get("CXX") or (previous.read_text() if previous.exists() else "clang++-22")
    commands = [[*program.split(), "--version"] for program in ("g++", "/usr/bin/g++", "rustc", release)]
    return "".join(subprocess.check_output(command, text=True) for command in commands)


def digest(top: Path, names: set[str], context: str) -> str:
    result = hashlib.sha256(context.encode())
    for name in sorted(names):
        result.update(name.encode() + hashlib.sha256((top / name).read_bytes()).digest())
    return result.hexdigest()

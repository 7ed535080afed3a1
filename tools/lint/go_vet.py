"""Runs go vet on the packages of the given files, with the dependencies that their modules pin.

It works on a copy of the modules, which also has the examples from the manual. The copy always has the same path, so
that Go's cache applies to it. A dependency that cannot be downloaded is a failure.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

from common import CACHE, TOP, all_files, locked, project_of, run, unread, write_examples

GO = ("env", "CGO_ENABLED=0", "GOFLAGS=-buildvcs=false", "GOTOOLCHAIN=local", "GOWORK=off")
FILES_OF_PACKAGE = '{{join .GoFiles " "}} {{join .TestGoFiles " "}} {{join .XTestGoFiles " "}}'


def sources(package: Path, system: str) -> frozenset[str]:
    """The files that the build constraints select for that operating system."""
    command = [*GO, f"GOOS={system}", "go", "list", "-e", "-find", "-f", FILES_OF_PACKAGE, "."]
    return frozenset(subprocess.run(command, cwd=package, capture_output=True, text=True, check=False).stdout.split())


def check_package(copy: Path, directory: Path, files: list[str]) -> list[str]:
    """It names the files, and not the package. Go 1.26 reports nothing for a package that its cache has from vetting an
    importer. Named files also have no build constraints, so the standard library is not compiled again for Windows."""
    package = copy / directory
    write_examples(directory, package)
    variants = {sources(package, system) for system in ("linux", "windows")} - {frozenset()}
    found = {problem for names in variants for problem in run(*GO, "go", "vet", *sorted(names), cwd=package)}
    file_name = re.compile(r"(?<![\w./-])[\w.][\w./-]*\.go:")
    problems = [file_name.sub(lambda match: os.path.normpath(directory / match[0]), one) for one in sorted(found)]
    read = [str(directory / name) for names in variants for name in names]
    return problems + unread(files, read, "it is part of its package neither on Linux nor on Windows, without cgo")


def check(files: list[str]) -> list[str]:
    results: list[str] = []
    with locked(CACHE / "go-vet") as work:
        copy = work / "source"
        shutil.rmtree(copy, ignore_errors=True)
        for module in (Path(name).parent for name in all_files() if Path(name).name == "go.mod"):
            shutil.copytree(TOP / module, copy / module, dirs_exist_ok=True)
        for directory in sorted({Path(name).parent for name in files}):
            own = [name for name in files if Path(name).parent == directory]
            if not project_of(own[0], "go.mod"):
                results += unread(own, [], "no go.mod is in its directory or above it")
            else:
                results += check_package(copy, directory, own)
    return results

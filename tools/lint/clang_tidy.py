"""Runs clang-tidy with the compile commands of a build, and reports findings only in the given files.

Nearly all of the time goes into library headers and their templates. So the source files of one layer, such as
src/node, are checked as one translation unit, and those whose private names collide with others are checked again
apart. A header is checked as part of the given source files that include it, or else by itself. A group that passed is
not checked again until a file that it includes, its flags or the configuration change; the directory of the clone does
not count.
"""

import functools
import hashlib
import json
import os
import re
import shlex
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PROGRAM = "clang-tidy-22"  # it does not search system headers, and so takes a third of the time of version 16
PATH_FLAGS = ("-I", "-isystem", "-D", "-std=")
ENVIRONMENT = {**os.environ, "GLIBC_TUNABLES": os.environ.get("RQ_FAST_MALLOC", "")}  # see tools/build.bash


def sources_of(top: Path, compiled: Path) -> list[Path]:
    """The build compiles a source file itself, or a generated file that includes several (cmake/Unity.cmake)."""
    if compiled.parent.suffix != ".units":
        return [compiled]
    names = re.findall(r'^#include "(.*)"', compiled.read_text(), re.M)
    return [path for name in names for path in (top / "src" / name, top / "tests" / name) if path.exists()]


def compile_flags(top: Path, build: Path) -> dict[Path, list[str]]:
    """By source file: include paths, macros and the standard. Only the compiler can use its precompiled headers."""
    flags = {}
    for entry in json.loads((build / "compile_commands.json").read_text()):
        words = shlex.split(entry["command"].replace(" -isystem ", " -isystem"))  # each flag is one word
        for source in sources_of(top, Path(entry["file"])):
            flags[source] = [word for word in words if word.startswith(PATH_FLAGS)]
    return flags


def widest(commands: list[list[str]]) -> list[str]:
    """The flags with the most include directories."""
    return max(commands, key=lambda flags: (sum(flag.startswith("-I") for flag in flags), len(flags)))


def flags_for(path: Path, known: dict[Path, list[str]]) -> list[str]:
    """A file that the build does not compile gets the widest command of the nearest directory: that of its tests."""
    language = ["-xc" if path.suffix == ".c" else "-xc++"]
    if path in known:
        return language + known[path]
    for directory in path.parents:
        near = [flags for other, flags in known.items() if other.is_relative_to(directory)]
        if near:
            return language + [flag for flag in widest(near) if path.suffix != ".c" or "-std=" not in flag]
    return language


@functools.cache
def gcc_directory() -> Path:
    """Selects the standard library of the build (cmake/Compiler.cmake)."""
    return Path(subprocess.check_output(["c++", "-print-libgcc-file-name"], text=True).strip()).parent


@functools.cache
def digest(path: str) -> str:
    return hashlib.sha256(Path(path).read_bytes()).hexdigest()


def groups_to_repeat(names: list[str], output: str) -> list[list[str]]:
    """The files with a compiler error. The other files have passed, unless there are findings elsewhere."""
    findings = [line for line in output.splitlines() if re.match(r"\S.*: error: ", line)]
    errors = "\n".join(line for line in findings if line.endswith("[clang-diagnostic-error]"))
    apart = [name for name in names[1:] if f"/{name}:" in errors] or names[len(names) // 2 :]
    others = [name for name in names if name not in apart]
    are_all_apart = all(any(f"/{name}:" in line for name in apart) for line in findings)
    return [apart] if findings and are_all_apart else [others, apart]


def check(top: Path, build: Path, passed: Path, files: list[str]) -> list[str]:
    known = compile_flags(top, build)
    units = build / "clang-tidy"
    for directory in (units, passed):
        directory.mkdir(parents=True, exist_ok=True)
    headers = [name for name in files if name.endswith(".h")]
    checked_headers: set[str] = set()

    def check_group(names: list[str]) -> str:
        flags = list(dict.fromkeys(flag for name in names for flag in flags_for(top / name, known)))
        source = units / (names[0].replace("/", "-") + (".c" if names[0].endswith(".c") else ".cc"))
        source.write_text("".join(f'#include "{top / name}"  // NOLINT\n' for name in names))
        rule = subprocess.run(["c++", "-M", "-w", *flags, source], capture_output=True, text=True, check=False)
        if rule.returncode != 0:
            return rule.stderr
        included = shlex.split(rule.stdout.replace("\\\n", " "))[2:]  # after the target and `source`
        own = [header for header in headers if str(top / header) in included]
        checked_headers.update(own)
        header_filter = "/(" + "|".join(re.escape(each) for each in [*names, *own]) + ")$"
        command = [PROGRAM, "--quiet", f"--config-file={top}/.clang-tidy", "--header-filter=" + header_filter]
        command += [str(source), "--", "-w", "-ferror-limit=0", f"--gcc-install-dir={gcc_directory()}", *flags]
        inputs = [*command, *included, *map(digest, [*included, f"{top}/.clang-tidy"])]
        stamp = passed / hashlib.sha256("\n".join(inputs).replace(f"{top}/", "").encode()).hexdigest()
        if stamp.exists():
            return ""
        done = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, check=False)
        if len(names) > 1 and "[clang-diagnostic-error]" in done.stdout:
            problem = "\n".join(filter(None, map(check_group, groups_to_repeat(names, done.stdout))))
        else:
            exited = f"{names[0]}: {PROGRAM} exited with {done.returncode}"
            problem = "" if done.returncode == 0 else done.stdout.strip() or done.stderr.strip() or exited
        if not problem:
            stamp.touch()
        return problem

    groups: dict[tuple[str, ...], list[str]] = {}
    for name in sorted(set(files) - set(headers)):
        groups.setdefault((*Path(name).parent.parts[:2], Path(name).suffix), []).append(name)
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        problems = list(pool.map(check_group, sorted(groups.values(), key=len, reverse=True)))
        problems += pool.map(check_group, [[name] for name in headers if name not in checked_headers])
    return [problem for problem in problems if problem]

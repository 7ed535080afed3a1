"""Runs clang-tidy with the compile commands of a GCC build, and reports findings only in the given files.

A header is checked as part of the given source files that include it, or else by itself. A file that passed is not
checked again until its preprocessed text, its flags or the configuration change: a run takes several seconds per file.
"""

import hashlib
import json
import os
import re
import shlex
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PROGRAM = "clang-tidy-16"
PATH_FLAGS = ("-I", "-D", "-std=")


def compile_flags(build: Path) -> dict[Path, list[str]]:
    """By source file: include paths, macros and the standard. Warnings and precompiled headers are GCC's own."""
    flags = {}
    for entry in json.loads((build / "compile_commands.json").read_text()):
        words = shlex.split(entry["command"])
        flags[Path(entry["file"])] = [
            word
            for previous, word in zip(words, words[1:], strict=False)
            if word.startswith(PATH_FLAGS) or "-isystem" in (previous, word)
        ]
    return flags


def flags_for(path: Path, known: dict[Path, list[str]]) -> list[str]:
    """A file that the build does not compile gets the longest command of the nearest directory: that of its tests."""
    language = ["-xc" if path.suffix == ".c" else "-xc++"]
    if path in known:
        return language + known[path]
    for directory in path.parents:
        near = [flags for other, flags in known.items() if other.is_relative_to(directory)]
        if near:
            return language + [flag for flag in max(near, key=len) if path.suffix != ".c" or "-std=" not in flag]
    return language


def check(top: Path, build: Path, files: list[str]) -> list[str]:
    known = compile_flags(build)
    passed = build / "clang-tidy-passed"
    passed.mkdir(exist_ok=True)
    headers = [name for name in files if name.endswith(".h")]
    checked_headers: set[str] = set()

    def check_file(name: str) -> str:
        flags = flags_for(top / name, known)
        source = top / name
        if name in headers:  # as the main file, its `#pragma once` would be an error
            source = passed / (name.replace("/", "-") + ".cc")
            source.write_text(f'#include "{top / name}"\n')
        command = ["c++", "-E", "-C", "-dD", "-w", *flags, str(source)]  # comments and macros are checked too
        preprocessed = subprocess.run(command, capture_output=True, check=False)
        if preprocessed.returncode != 0:
            return preprocessed.stderr.decode()
        own = [header for header in headers if f'"{top / header}"'.encode() in preprocessed.stdout]
        checked_headers.update(own)
        header_filter = "/(" + "|".join(re.escape(each) for each in [name, *own]) + ")$"
        command = [PROGRAM, "--quiet", f"--config-file={top}/.clang-tidy", "--header-filter=" + header_filter]
        command += [str(source), "--", "-w", *flags]
        inputs = preprocessed.stdout + (top / ".clang-tidy").read_bytes() + shlex.join(command).encode()
        stamp = passed / hashlib.sha256(inputs).hexdigest()
        if not stamp.exists():
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            if done.returncode != 0:
                return done.stdout.strip() or done.stderr.strip() or f"{name}: {PROGRAM} exited with {done.returncode}"
            stamp.touch()
        return ""

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        problems = list(pool.map(check_file, [name for name in files if name not in headers]))
        problems += pool.map(check_file, [name for name in headers if name not in checked_headers])
    return [problem for problem in problems if problem]

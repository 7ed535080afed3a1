#!/usr/bin/env python3
"""Writes a copy of sqlite3.c with patches applied, or fails and writes nothing.

A patch is a description followed by hunks in unified format. A hunk is located by its text alone, which must occur
exactly once in the file as the hunks before it left it. patch(1) would instead take the nearest of several matches.
Whatever follows "@@" is a label for messages.
"""

import argparse
import sys
from dataclasses import dataclass
from pathlib import Path


class PatchError(Exception):
    pass


@dataclass
class Hunk:
    name: str
    old: str = "\n"  # whole lines: both texts begin and end with a newline
    new: str = "\n"


def read_hunks(patch: Path) -> list[Hunk]:
    hunks: list[Hunk] = []
    for number, line in enumerate(patch.read_text(encoding="utf-8").splitlines(), 1):
        sign, text = line[:1], line[1:] + "\n"
        if line.startswith("@@"):
            hunks.append(Hunk(f"{patch}:{number}: hunk '{line.strip('@ ')}'"))
        elif not hunks:
            continue  # the description
        elif sign in ("", " ", "-", "+"):  # editors strip the space of an empty context line
            hunks[-1].old += text if sign != "+" else ""
            hunks[-1].new += text if sign != "-" else ""
        else:
            raise PatchError(f"{patch}:{number}: a line of a hunk must begin with a space, '-' or '+'")
    if not hunks:
        raise PatchError(f"{patch}: no hunks")
    return hunks


def apply(source: str, hunk: Hunk) -> str:
    if hunk.old == hunk.new:
        raise PatchError(f"{hunk.name} changes nothing")
    at = source.find(hunk.old)
    if at < 0:
        raise PatchError(f"{hunk.name} does not match this version of SQLite")
    if source.find(hunk.old, at + 1) >= 0:
        raise PatchError(f"{hunk.name} matches more than one place; add context lines")
    return source[:at] + hunk.new + source[at + len(hunk.old) :]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("source", type=Path)
    parser.add_argument("output", type=Path)
    parser.add_argument("patches", type=Path, nargs="+")
    options = parser.parse_args()
    options.output.unlink(missing_ok=True)
    text = "\n" + options.source.read_text(encoding="utf-8")
    try:
        for patch in options.patches:
            for hunk in read_hunks(patch):
                text = apply(text, hunk)
    except PatchError as error:
        print(f"{error} (see src/query/sqlite/README.md)", file=sys.stderr)
        return 1
    options.output.write_text(text[1:], encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""Groups the C++ source files of each directory into unity translation units.

Most of the time of a compilation goes into templates that all files of a directory instantiate. One translation unit
for several files instantiates them once. Its risk is that a file sees the private names (those in anonymous namespaces,
static or macros) of the files before it, which can hide another name or join its overload set without an error. So a
file joins a unit only if it mentions none of those names. Private names need not be unique.

usage: unity.py OUTPUT    writes the groups as CMake commands; leaves OUTPUT untouched if they are unchanged
"""

import functools
import re
import sys
from dataclasses import dataclass, field
from pathlib import Path

TOP = Path(__file__).resolve().parent.parent
MAX_FILES = 12  # bounds the compiler's memory, and the time to rebuild after an edit

NOT_CODE = re.compile(
    r"""//[^\n]*|/\*.*?\*/|R"([^(\s"]*)\(.*?\)\1"|"(?:\\.|[^"\\\n])*"|\b\d[\w.']*|'(?:\\.|[^'\\\n])+'""", re.S
)
DIRECTIVE = re.compile(r"^[ \t]*#(?:\\\n|[^\n])*", re.M)
TOKEN = re.compile(r"[A-Za-z_]\w*|::|->|\S")
AFTER_DECLARED_NAME = {"(", "{", "=", ";", "[", ",", ":", "final"}
# These precede a parenthesis or brace in a declaration without being its name.
NOT_NAMES = {"operator", "const", "noexcept", "final", "decltype", "alignas", "requires", "static_assert", "enum"}
TEST_MACRO = re.compile(r"(TYPED_|INSTANTIATE_)?TEST(_\w+)?")


def declared_names(declaration: list[str]) -> set[str]:
    """The names that one declaration adds to its namespace. Of a bracketed part it has only the opening bracket."""
    if declaration[:2] == ["using", "namespace"]:
        return set()
    names, angles, in_initializer = set(), 0, False
    for previous, token, following in zip(["", *declaration], declaration, declaration[1:], strict=False):
        if in_initializer:
            in_initializer = token != ","
        elif token in ("<", ">"):
            angles = max(0, angles + (1 if token == "<" else -1))
        elif angles == 0 and token.isidentifier() and following in AFTER_DECLARED_NAME:
            is_member = previous == "::" and declaration[0] != "using"
            if not is_member and token not in NOT_NAMES and not TEST_MACRO.fullmatch(token):
                names.add(token)
            if following not in ("=", ",", "[") and token not in NOT_NAMES:
                break
        elif angles == 0 and token == "=":
            in_initializer = True
    return names


def scan(text: str) -> tuple[set[str], set[str]]:
    """The private names of a source file, and all names that it looks up (not members after `.` or `->`)."""
    code = NOT_CODE.sub(" 0 ", text)
    code = re.sub(r"^[ \t]*#\s*include.*", "", code, flags=re.M)
    everything = TOKEN.findall(code)
    mentioned = {
        token for before, token in zip(["", *everything], everything, strict=False) if before not in (".", "->")
    }
    private = set(re.findall(r"^[ \t]*#\s*define\s+(\w+)", code, re.M))

    anonymous: list[bool] = []  # for each open namespace
    declaration: list[str] = []
    depth = 0  # of brackets within the declaration
    for token in TOKEN.findall(
        NOT_CODE.sub(lambda found: " " if found[0][0] == "/" else " 0 ", DIRECTIVE.sub("", text))
    ):
        if depth > 0:
            depth += (token in "({[") - (token in ")}]")
            is_plain_enum = "enum" in declaration and not {"class", "struct"} & set(declaration)
            if is_plain_enum and token.isidentifier():
                private.add(token)
            ended = depth == 0 and token == "}" and "(" in declaration
        elif token == "{" and ("namespace" in declaration or declaration == ["extern", "0"]):
            if any(anonymous):
                private.update(declaration[1:2])
            anonymous.append(declaration == ["namespace"])
            declaration = []
            continue
        elif token == "}":
            anonymous.pop()
            continue
        else:
            declaration.append(token)
            depth += token in "({["
            ended = token == ";"
        if ended:
            # Outside an anonymous namespace, what has no counterpart in a header is private too.
            if any(anonymous) or {"static", "constexpr", "using", "struct", "class", "enum"} & set(declaration[:1]):
                private |= declared_names(declaration)
            declaration = []
    return private, mentioned


@functools.cache
def scanned(path: Path) -> tuple[set[str], set[str]]:
    return scan(path.read_text())


def neighbors(path: Path, found: set[Path]) -> set[Path]:
    """Adds the headers of the file's own directory that it includes, directly or not: they share its namespace."""
    for name in re.findall(r'^#include "(?:[\w/]+/)?([\w.]+)"', path.read_text(), re.M):
        header = path.with_name(name)
        if header not in found and header.exists():
            found.add(header)
            neighbors(header, found)
    return found


@dataclass
class Unit:
    files: list[Path] = field(default_factory=list)
    headers: set[Path] = field(default_factory=set)
    private: set[str] = field(default_factory=set)

    def accepts(self, path: Path, headers: set[Path]) -> bool:
        new_text = [path, *headers - self.headers]
        return len(self.files) < MAX_FILES and not any(self.private & scanned(each)[1] for each in new_text)


def group(files: list[Path]) -> list[list[Path]]:
    """First fit in the given order, which is also the order within each unit."""
    units: list[Unit] = []
    for path in files:
        headers = neighbors(path, set())
        unit = next((each for each in units if each.accepts(path, headers)), None)
        if unit is None:
            units.append(unit := Unit())
        unit.files.append(path)
        unit.headers |= headers
        unit.private |= scanned(path)[0]
    return [unit.files for unit in units]


def cmake_commands() -> str:
    by_directory: dict[tuple[Path, bool], list[Path]] = {}
    for path in sorted([*TOP.glob("src/**/*.cc"), *TOP.glob("tests/sim/*.cc")]):
        by_directory.setdefault((path.parent, path.name.endswith("_test.cc")), []).append(path)
    lines = []
    for files in by_directory.values():
        for unit in group(files):
            names = [path.relative_to(TOP).as_posix() for path in unit]
            lines += [f"set(rq_unit_{name} {unit[0].stem})\n" for name in names if len(unit) > 1]
    return "".join(lines)


def main() -> None:
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    output, text = Path(sys.argv[1]), cmake_commands()
    if not output.exists() or output.read_text() != text:
        output.write_text(text)


if __name__ == "__main__":
    main()

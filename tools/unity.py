#!/usr/bin/env python3
"""Groups the C++ source files of each directory into unity translation units.

Most of the time of a compilation goes into templates that all files of a directory instantiate. One translation unit
for several files instantiates them once. Its risk is that a file sees more names than it does alone, and these can hide
another name or join its overload set without an error. So a file joins a unit only if it mentions none of
  - the private names of the files before it: in anonymous namespaces, static, or macros;
  - the names that they get from headers of the directory which the file does not include;
  - the namespaces that they get from any such header (`test::` can mean rq::test or rq::store::test).
Private names therefore need not be unique. The scan is lexical: it reads declarations, but does not expand macros.

usage: unity.py OUTPUT    writes the groups as CMake commands; leaves OUTPUT untouched if they are unchanged
"""

import functools
import re
import sys
from dataclasses import dataclass, field
from pathlib import Path

TOP = Path(__file__).resolve().parent.parent
INCLUDE_DIRECTORIES = [TOP / "src", *sorted(TOP.glob("src/*")), TOP / "tests"]
MAX_FILES = 12  # bounds the compiler's memory, and the time to rebuild after an edit

COMMENT_OR_LITERAL = re.compile(
    r"""//[^\n]*|/\*.*?\*/|R"([^(\s"]*)\(.*?\)\1"|"(?:\\.|[^"\\\n])*"|\b\d[\w.']*|'(?:\\.|[^'\\\n])+'""", re.S
)
DIRECTIVE = re.compile(r"^[ \t]*#(?:\\\n|[^\n])*", re.M)
TOKEN = re.compile(r"[A-Za-z_]\w*|::|->|\S")
AFTER_DECLARED_NAME = {"(", "{", "=", ";", "[", ",", ":", "final"}
# These precede a parenthesis or brace in a declaration without being its name.
NOT_NAMES = {"operator", "const", "noexcept", "final", "decltype", "alignas", "requires", "static_assert", "enum"}
TEST_MACRO = re.compile(r"(TYPED_|INSTANTIATE_)?TEST(_\w+)?")
FILE_LOCAL = {"static", "constexpr", "using", "struct", "class", "enum"}  # in a source file, also outside `namespace {`


@dataclass
class Scan:
    includes: list[Path]
    declared: set[str]  # of a source file: only its private names
    mentioned: set[str] = field(default_factory=set)  # without members after `.` or `->`
    qualifiers: set[str] = field(default_factory=set)  # first parts of qualified names
    namespaces: set[str] = field(default_factory=set)  # as written, such as rq::test


def declared_names(declaration: list[str]) -> set[str]:
    """The names that one declaration adds to its namespace. Of a bracketed part it has only the opening bracket."""
    is_forward = len(declaration) == 3 and declaration[0] in ("class", "struct") and declaration[2] == ";"
    if is_forward or declaration[:2] == ["using", "namespace"]:
        return set()
    names, angles, in_initializer = set(), 0, False
    for previous, token, following in zip(["", *declaration], declaration, declaration[1:], strict=False):
        if in_initializer:
            in_initializer = token != ","
        elif token in ("<", ">"):
            angles = max(0, angles + (1 if token == "<" else -1))
        elif angles == 0 and token.isidentifier() and token not in NOT_NAMES and following in AFTER_DECLARED_NAME:
            is_member = previous == "::" and declaration[0] != "using"
            if not is_member and not TEST_MACRO.fullmatch(token):
                names.add(token)
            if following not in ("=", ",", "["):
                break
        elif angles == 0 and token == "=":
            in_initializer = True
    return names


def read_declarations(tokens: list[str], is_header: bool, found: Scan) -> None:
    anonymous: list[bool] = []  # for each open namespace
    declaration: list[str] = []
    depth = 0  # of brackets within the declaration
    for token in tokens:
        wanted, ended = is_header or any(anonymous) or FILE_LOCAL & set(declaration[:1]), False
        if depth > 0:
            depth += (token in "({[") - (token in ")}]")
            is_plain_enum = "enum" in declaration and not {"class", "struct"} & set(declaration)
            if is_plain_enum and token.isidentifier():
                found.declared.add(token)
            ended = depth == 0 and token == "}" and "(" in declaration
        elif token == "{" and ("namespace" in declaration or declaration == ["extern", "0"]):
            if any(anonymous):
                found.declared.update(declaration[1:2])
            found.namespaces.add("".join(declaration[1:]))
            anonymous.append(declaration == ["namespace"])
            declaration = []
        elif token == "}":
            anonymous.pop()
        else:
            declaration.append(token)
            depth += token in "({["
            ended = token == ";"
        if ended:
            found.declared |= declared_names(declaration) if wanted else set()
            declaration = []


@functools.cache
def scan(path: Path) -> Scan:
    text = path.read_text()
    names = re.findall(r'^#include "(.*\.h)"', text, re.M)
    includes = [base / name for name in names for base in (path.parent, *INCLUDE_DIRECTORIES)]
    code = COMMENT_OR_LITERAL.sub(lambda match: " " if match[0][0] == "/" else " 0 ", text)
    code = re.sub(r"^[ \t]*#\s*include.*", "", code, flags=re.M)
    found = Scan(
        [each for each in includes if each.exists()], set(re.findall(r"^[ \t]*#\s*define\s+(\w+)", code, re.M))
    )
    tokens = TOKEN.findall(code)
    for previous, token, following in zip(["", *tokens], tokens, [*tokens[1:], ""], strict=False):
        if previous not in (".", "->"):
            found.mentioned.add(token)
        if previous != "::" and following == "::":
            found.qualifiers.add(token)
    read_declarations(TOKEN.findall(DIRECTIVE.sub("", code)), path.suffix == ".h", found)
    return found


def headers_of(path: Path) -> set[Path]:
    """Our headers that the file includes, directly or not."""
    headers: set[Path] = set()
    pending = [path]
    while pending:
        new = set(scan(pending.pop()).includes) - headers
        headers |= new
        pending += new
    return headers


@dataclass
class Unit:
    files: list[Path] = field(default_factory=list)
    headers: set[Path] = field(default_factory=set)

    def accepts(self, path: Path, headers: set[Path]) -> bool:
        def neighbors(paths: set[Path]) -> list[Path]:  # they share the file's namespace
            return [each for each in paths if each.parent == path.parent]

        def namespaces(paths: set[Path]) -> set[str]:
            return {name for each in paths for name in scan(each).namespaces}

        new_text = [scan(each) for each in [path, *neighbors(headers - self.headers)]]
        names = {name for each in [*self.files, *neighbors(self.headers - headers)] for name in scan(each).declared}
        qualifiers = {name.split("::")[-1] for name in namespaces(self.headers) - namespaces(headers)}
        conflict = any(names & text.mentioned or qualifiers & text.qualifiers for text in new_text)
        return len(self.files) < MAX_FILES and not conflict


def group(files: list[Path]) -> list[list[Path]]:
    """First fit in the given order, which is also the order within each unit."""
    units: list[Unit] = []
    for path in files:
        headers = headers_of(path)
        unit = next((each for each in units if each.accepts(path, headers)), None)
        if unit is None:
            units.append(unit := Unit())
        unit.files.append(path)
        unit.headers |= headers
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

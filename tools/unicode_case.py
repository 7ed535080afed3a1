#!/usr/bin/env python3
"""Writes the tables of unicode_lower() and unicode_upper() for the server and for rqlite-pg-import.

They are the simple case mappings of glibc 2.36 (Unicode 14), which PostgreSQL uses on Debian 12. Indexes store their
results, so the tables must never change; that is also why neither program asks a library.
"""

import ctypes
import locale
import platform
import sys
import textwrap
from collections.abc import Callable
from pathlib import Path

TOP = Path(__file__).resolve().parents[1]
HEAD = "Written by tools/unicode_case.py. A run is: first code point, last code point, step, offset to the other case."


def runs(convert: Callable[[int], int]) -> list[list[int]]:
    found: list[list[int]] = []
    for code in range(sys.maxunicode + 1):
        if not (offset := convert(code) - code):
            continue
        first, last, step, same = found[-1] if found else (0, 0, 0, 0)
        if offset == same and code - last in ((1, 2) if first == last else (step,)):
            found[-1] = [first, code, code - last, offset]
        else:
            found.append([code, code, 1, offset])
    return found


def listed(table: list[list[int]], form: str) -> str:
    text = " ".join(form.format(",_".join(map(str, run))) for run in table)
    return textwrap.indent(textwrap.fill(text, 116, break_on_hyphens=False), "    ").replace("_", " ")


def main() -> None:
    if platform.libc_ver() != ("glibc", "2.36"):
        sys.exit("the tables are those of glibc 2.36; run this on Debian 12")
    locale.setlocale(locale.LC_CTYPE, "C.UTF-8")
    libc = ctypes.CDLL(None)
    header = f"// {HEAD}\n#pragma once\n\n#include <array>\n\nnamespace rq::sql {{\n\n"
    header += "struct CaseRun {\n  int first, last, step, offset;\n};\n\n// clang-format off\n"
    module = f'"""{HEAD}"""\n\n# fmt: off\n'
    for name, table in (("Lower", runs(libc.towlower)), ("Upper", runs(libc.towupper))):
        header += f"inline constexpr auto kTo{name} = std::to_array<CaseRun>({{\n{listed(table, '{{{}}},')}\n}});\n"
        module += f"TO_{name.upper()} = [\n{listed(table, '({}),')}\n]\n"
    (TOP / "src/query/sql/case_tables.h").write_text(header + "// clang-format on\n\n}  // namespace rq::sql\n")
    (TOP / "clients/pgimport/pgimport/case_tables.py").write_text(module)


if __name__ == "__main__":
    main()

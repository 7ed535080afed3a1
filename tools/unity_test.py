#!/usr/bin/env python3
"""The compiler judges the groups: a program behaves the same whether its files are compiled separately or as units."""

import subprocess
import tempfile
import unittest
from pathlib import Path

import unity

HEADER = """
#pragma once
#include <array>
#include <functional>
#include <map>
namespace outer {
inline int value(long) { return 1; }
constexpr int kValue = 1;
struct Value { int n = 1; };
namespace test { constexpr int kOne = 1; }
namespace inner { int first(); int second(); }
}
"""
# What the first file declares for itself, and an expression in the second that it would change.
HAZARDS = [
    ("namespace { int value(int) { return 2; } }", "value(0)"),
    ("namespace { template <class T = int> [[maybe_unused]] auto value(T) -> int { return 2; } }", "value(0)"),
    ("namespace { std::function<int(int)> value = [](int) { return 2; }; }", "value(0)"),
    ("namespace { int f() { return '{'; } // {\nint value(int) { return 2; } }", "value(0)"),
    ('namespace { const char* text = R"x(" {)x"; constexpr int kBig = 1\'000, kValue = 2; }', "kValue"),
    ("namespace { constexpr int kValue{2}; }", "kValue"),
    ("namespace { enum Kind { kNone, kOne, kValue }; }", "kValue"),
    ("namespace { struct Base {}; struct Value final : Base { int n = 2; }; }", "Value().n"),
    ("namespace { struct Two { int n = 2; }; using Value = Two; }", "Value().n"),
    ("static int value(int) { return 2; }", "value(0)"),
    ("constexpr int kValue = 2;", "kValue"),
    ("#define kValue 2", "kValue"),
]


class UnityTest(unittest.TestCase):
    def files(self, declaration, expression):
        top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        uses_library = "std::" in declaration
        header = "\n".join(line for line in HEADER.split("\n") if uses_library or "#include" not in line)
        (top / "api.h").write_text(header)
        source = '#include "api.h"\nnamespace outer::inner {\n%s\n}\n'
        (top / "a.cc").write_text(source % (declaration + "\nint first() { return 0; }"))
        (top / "b.cc").write_text(source % f"int second() {{ return {expression}; }}")
        return [top / "a.cc", top / "b.cc"]

    def second(self, units):
        """What second() returns when the files are compiled in these units."""
        top = units[0][0].parent
        sources = [top / f"unit{number}.cc" for number in range(len(units))]
        for source, files in zip(sources, units, strict=True):
            main = "int main() { return outer::inner::second(); }\n" if files[-1].name == "b.cc" else ""
            source.write_text("".join(f'#include "{path}"\n' for path in files) + main)
        subprocess.run(["c++", "-std=c++23", "-w", "-o", top / "program", *sources], check=True)
        return subprocess.run([top / "program"], check=False).returncode

    def test_a_private_name_never_reaches_a_file_that_mentions_it(self):
        for declaration, expression in HAZARDS:
            with self.subTest(declaration):
                files = self.files(declaration, expression)
                self.assertEqual(self.second([files]), 2, "not a hazard")
                self.assertEqual(self.second(unity.group(files)), 1)

    def test_nor_a_header_that_only_a_later_file_includes(self):
        files = self.files("namespace { int value(int) { return 2; } }", "inlined()")
        files[1].with_name("late.h").write_text("namespace outer::inner { inline int inlined() { return value(0); } }")
        files[1].write_text(files[1].read_text().replace('"api.h"', '"api.h"\n#include "late.h"'))
        self.assertEqual(self.second([files]), 2, "not a hazard")
        self.assertEqual(self.second(unity.group(files)), 1)

    def test_nor_does_a_name_from_a_header_that_only_an_earlier_file_includes(self):
        for declaration, expression in [
            ("namespace outer::inner { inline int value(int) { return 2; } }", "value(0)"),
            ("namespace outer::inner::test { constexpr int kOne = 2; }", "test::kOne"),
        ]:
            with self.subTest(declaration):
                files = self.files("", expression)
                files[0].with_name("early.h").write_text(declaration)
                files[0].write_text('#include "early.h"\n' + files[0].read_text())
                self.assertEqual(self.second([files]), 2, "not a hazard")
                self.assertEqual(self.second(unity.group(files)), 1)

    def test_members_comments_and_strings_do_not_separate_files(self):
        files = self.files("namespace { constexpr int n = 2; }", 'Value().n /* n */ * (sizeof "n" - 1)')
        self.assertEqual(unity.group(files), [files])
        self.assertEqual(self.second([files]), 1)


if __name__ == "__main__":
    unittest.main()

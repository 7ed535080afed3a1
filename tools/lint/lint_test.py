#!/usr/bin/env python3
"""Each linter fails on a planted fault in a new file, and none looks at the same fault in an exempt file.

LintTest uses a small tree. RepositoryTest plants a fault in every file of a copy of this repository, except for C++ and
Rust, which would take minutes.
"""

import json
import os
import re
import shutil
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import common
import lint

CLEAN = {
    "src/a.h": "#pragma once\n\ninline constexpr int kName = 1;\n",
    "src/a.cc": '#include "a.h"\n\nint twice() { return 2 * kName; }\n',
    "src/a/crate/src/lib.rs": "pub fn one() -> i32 {\n    1\n}\n",
    "tools/a.py": "def one() -> int:\n    return 1\n",
    "tests/untyped.py": "def one():\n    return 1\n",
    "tools/a": '#!/bin/sh\necho "$1"\n',
    "clients/a/go.mod": "module a\n\ngo 1.19\n",
    "clients/a/a.go": "package a\n",
    "clients/a/A.java": "class A {\n}\n",
    "clients/java/pom.xml": "<project/>\n",
    "clients/java/Driver.java": "class Driver {\n}\n",
    "clients/a/tsconfig.json": '{ "exclude": ["other"] }\n',
    "clients/b/tsconfig.json": '{ "compilerOptions": { "skipLibCheck": true } }\n',
    "clients/a/a.ts": "export const one: number = 1;\n",
    "tests/a.sql": "SELECT 1;\n",
    "tests/a.sqlite": "SQLite format 3\0",
    "tests/fuzz/corpus/a/input": "any text\n",
}
FAULTS = [
    ("unknown-kind", "tools/a.rb", "puts 1\n"),
    ("unknown-kind", "src/a.cpp", "int one();\n"),
    ("unknown-kind", "tools/b", "#!/usr/bin/perl\n"),
    ("unknown-kind", "examples/a.css", "a {}\n"),  # only the console's style sheets have a linter
    ("clang-format", "src/a.inc", "int  one();\n"),
    ("clang-format", "src/a.proto", "message  A {}\n"),
    ("clang-format", "src/a.cc", "int  one();\n"),
    ("clang-tidy", "src/a.cc", "int BadName();\n"),
    ("clang-tidy", "src/a.h", CLEAN["src/a.h"] + "int BadName();\n"),
    ("clang-tidy", "src/unused.h", "constexpr int limit = 1;\n"),
    ("clang-tidy", "src/b.cc", "int BadName();\n"),  # checked together with a.cc
    ("clang-tidy", "src/b.cc", CLEAN["src/a.cc"] + "int BadName();\n"),  # collides with it
    ("clang-tidy", "bench/a.cc", "int BadName();\n"),  # no file of these directories has a compile command
    ("clang-tidy", "cmake/a.c", "int BadName(void);\n"),
    ("clang-tidy", "tests/a.h", "int BadName();\n"),
    ("clang-tidy", "tests/a.cc", '#include "absent.h"\n'),
    ("rustfmt", "src/a/crate/src/lib.rs", "pub fn one()->i32 { 1 }\n"),
    ("clippy", "src/a/crate/src/lib.rs", "pub fn one() -> i32 {\n    return 1;\n}\n"),
    ("clippy", "src/a/crate/src/undeclared.rs", "pub fn two() {}\n"),
    ("clippy", "tests/a/src/main.rs", "fn main() {}\n"),  # outside of the workspace
    ("ruff", "tests/untyped.py", "import os\n"),
    ("ruff-format", "tools/a.py", "A = 'a'\n"),
    ("mypy", "tools/a.py", "def one():\n    return 1\n"),
    ("mypy", "tools/a.py", 'ONE: int = "1"  # type: ignore\n'),  # without a code
    ("mypy", "clients/a/a.py", "import absent\n"),
    ("gofmt", "clients/a/a.go", "package  a\n"),
    ("go-vet", "clients/a/a.go", "package a\n\nfunc A(n int) { n = n }\n"),
    ("go-vet", "clients/a/b/b.go", "package b\n\nvar B int = nil\n"),
    ("go-vet", "clients/a/b/b.go", 'package b\n\nimport _ "example.invalid/absent"\n'),
    ("go-vet", "clients/a/b/b.go", "//go:build windows\n\npackage b\n\nvar B int = nil\n"),
    ("go-vet", "clients/a/b/b.go", "//go:build plan9\n\npackage b\n"),
    ("go-vet", "clients/a/b/_b.go", "package b\n"),
    ("go-vet", "bench/b.go", "package b\n"),  # in no module
    ("javac", "clients/a/A.java", "class A {\n    java.util.List raw;\n}\n"),
    ("checkstyle", "clients/a/A.java", "class A {\n" + "".join(f"    int B{n};\n" for n in range(256)) + "}\n"),
    ("checkstyle", "clients/a/A.java", "import java.util.List;\n\nclass A {\n}\n"),
    ("biome", "clients/a/a.ts", "export const one: any = 1;\n"),
    ("biome", "tests/a.js", "debugger;\n"),
    ("biome", "tests/a.js", "// too large\n" * 100_000),
    ("tsc", "clients/a/a.ts", "export const one: string = 1;\n"),
    ("tsc", "clients/b/b.d.ts", "export type B = Absent;\n"),
    ("tsc", "clients/a/other/b.ts", "export const two = 2;\n"),  # its project excludes it
    ("tsc", "tests/b.ts", "export const one: string = 1;\n"),  # in no project
    ("shellcheck", "tools/a", "#!/bin/sh\necho $1\n"),
]


# By the end of a file's name: what is appended to it, and how each linter then names the file.
PLANTED = {
    r"\.go": ("func  planted{n}(n int) {{ n = n }}", {"go-vet": r"{name}:.*self-assignment", "gofmt": r"\+ {name}"}),
    r"\.java": (
        "class Planted{n} {{ java.util.List Raw; }}",
        {"javac": r"{name}:\d+: warning: \[rawtypes]", "checkstyle": r"{name}:.*'Raw'"},
    ),
    r"\.ts": ("export type  Planted{n} = Absent;", {"tsc": r"{name}\(.*'Absent'", "biome": r"{name} format"}),
    r"/console/web/.*\.js": ("absent( );", {"tsc": r"{name}\(.*'absent'", "biome-console": r"{name} format"}),
    r"\.css": ("a  {{}}", {"biome-console": r"{name} format"}),
    r"\.m?js": ("absent( );", {"biome": r"{name} format"}),
    r"(^tests/.*|_test)\.py": ("absent( )", {"ruff": r"--> {name}:", "ruff-format": r"\+ {name}"}),
    r"\.py": ("absent( )", {"ruff": r"--> {name}:", "ruff-format": r"\+ {name}", "mypy": r'{name}:.*"absent"'}),
    r"(\.sh|\.bash|/build|^(\.ci|tools)/\w+|-install)": ("echo $planted", {"shellcheck": r"In {name} line"}),
}
MISSPELLED = """\
import django.db.backends.sqlite4
import sqlalchemy.dialects.sqlite5
from alembic.ddl.sqlite import SQLiteImpl, SqliteImpl
from django.db.backends.sqlite3 import base, schema
from sqlalchemy.dialects.sqlite.base import SQLiteCompiler, SqliteCompiler

base.DatabaseWraper


class Editor(schema.DatabaseSchemaEditor):
    def remake(self) -> None:
        self._remake_table(None)
        super()._remake_tabel(None)


def use(compiler: SQLiteCompiler, implementation: SQLiteImpl) -> None:
    compiler.visit_selct()
    implementation.alter_colum()
"""
MISSPELLINGS = "sqlite4 sqlite5 SqliteImpl SqliteCompiler DatabaseWraper _remake_tabel visit_selct alter_colum".split()


def run_lint(top, *arguments):
    return common.output_of(sys.executable, "-B", top / "tools/lint/lint.py", *arguments)


class LintTest(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        for name in (".clang-format", ".clang-tidy", "rustfmt.toml", "ruff.toml", "mypy.ini"):
            shutil.copy(lint.TOP / name, self.top)
        shutil.copytree(lint.HERE, self.top / "tools/lint")
        source = str(self.top / "src/a.cc")
        self.write(CLEAN)
        self.write(
            {
                "Cargo.toml": '[workspace]\nmembers = ["src/a/crate"]\nresolver = "2"\n',
                "src/a/crate/Cargo.toml": '[package]\nname = "a"\nversion = "0.1.0"\nedition = "2021"\n',
                "Cargo.lock": 'version = 3\n\n[[package]]\nname = "a"\nversion = "0.1.0"\n',
                "build/release/compile_commands.json": json.dumps([{"file": source, "command": "c++ -std=c++23"}]),
            }
        )
        shutil.copy(lint.TOP / "tools/cargo", self.top / "tools")
        (self.top / "tests/console").symlink_to(lint.TOP / "tests/console")
        (self.top / "tests/frameworks").mkdir()
        shutil.copy(lint.TOP / "tests/frameworks/requirements.txt", self.top / "tests/frameworks")
        (self.top / ".cache/rqlitepp").mkdir(parents=True)
        (self.top / ".cache/rqlitepp/lint-tools").symlink_to(lint.python_tools().parent.parent)
        self.enterContext(mock.patch.dict(os.environ, XDG_CACHE_HOME=str(self.top / ".cache")))
        self.exempt()

    def write(self, files):
        for name, text in files.items():
            (self.top / name).parent.mkdir(parents=True, exist_ok=True)
            (self.top / name).write_text(text)

    def exempt(self, *names):
        own = [f"tools/lint/{path.name}" for path in lint.HERE.glob("*.py")]
        self.write({"tools/lint/exempt.txt": "\n".join([*own, *names])})

    def lint(self, *arguments):
        return run_lint(self.top, *arguments)

    def test_faults(self):
        code, output = self.lint()
        self.assertEqual((code, output.splitlines()[-1]), (0, "lint: 15 passed, 0 failed"), output)
        for linter, name, text in FAULTS:
            with self.subTest(linter=linter, name=name):
                self.write({**CLEAN, name: text})
                self.exempt()
                code, output = self.lint("--only", linter)
                self.assertEqual(code, 1, output)
                self.assertIn(f"FAIL {linter} ", output)
                self.assertIn(name, output)
                self.exempt(name)
                code, output = self.lint("--only", linter)
                self.assertEqual(code, 0, output)
                (self.top / name).unlink()

    def test_a_collision_hides_no_finding_in_another_file(self):
        self.write({"src/b.cc": CLEAN["src/a.cc"]})
        self.assertEqual(self.lint("--only", "clang-tidy")[0], 0)
        # Only the template's instance has this finding, and the compiler creates that after the collision.
        self.write({"src/c.cc": "template <class T>\ndouble half(T n) { return n / 2; }\ndouble one = half(3);\n"})
        code, output = self.lint("--only", "clang-tidy")
        self.assertEqual(code, 1)
        self.assertRegex(output, r"src/c\.cc:2:.*bugprone-integer-division")

    def test_an_exempt_file_that_is_gone(self):
        self.exempt("src/moved.cc")
        code, output = self.lint("--only", "shellcheck")
        self.assertEqual(code, 1)
        self.assertIn("src/moved.cc is gone", output)

    def test_a_module_for_a_newer_go_fails(self):
        self.write({"clients/b/go.mod": "module b\n\ngo 1.999.0\n", "clients/b/b.go": "package b\n"})
        code, output = self.lint("--only", "go-vet")
        self.assertEqual(code, 1, output)
        self.assertIn("clients/b/b.go: not read", output)

    def test_a_linter_claims_no_file_that_it_does_not_check(self):
        self.write({"tests/a.js": ""})
        for linter, name in (("mypy", "tests/untyped.py"), ("tsc", "tests/a.js")):
            self.assertNotIn(linter, self.lint("--only", linter, self.top / name)[1])


class RepositoryTest(unittest.TestCase):
    def test_every_file_is_read(self):
        top = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        exempt = set((lint.HERE / "exempt.txt").read_text().splitlines())
        expected = {}
        for number, name in enumerate(common.all_files()):
            (top / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(lint.TOP / name, top / name, follow_symlinks=False)
            kind = next((kind for kind in PLANTED if re.search(kind + "$", name)), None)
            if kind and name not in exempt:
                fault, reports = PLANTED[kind]
                if name.endswith(".py"):  # it must still run, and mypy skips what follows sys.exit()
                    fault = f"# fmt: on\ndef planted() -> None:\n    {fault}"
                with (top / name).open("a") as file:
                    file.write(f"\n{fault.format(n=number)}\n")
                for linter, report in reports.items():
                    expected.setdefault(linter, {})[name] = report.format(name=re.escape(name))
        misspelled = "clients/python/rqlitepp/misspelled.py"
        (top / misspelled).write_text(MISSPELLED)
        expected["mypy"] |= {word: rf"{misspelled}:\d+: error: .*{word}" for word in MISSPELLINGS}
        (top / "build").mkdir()
        (top / "build/console-tools").symlink_to(lint.node_modules().parent)
        for linter, reports in expected.items():
            with self.subTest(linter=linter):
                code, output = run_lint(top, "--only", linter)
                missed = [name for name, report in reports.items() if not re.search(report, output)]
                self.assertEqual((code, missed), (1, []), output[:1000])
                if linter == "mypy":
                    self.assertEqual(len(re.findall(rf"{misspelled}:\d+: error", output)), len(MISSPELLINGS))


if __name__ == "__main__":
    unittest.main()

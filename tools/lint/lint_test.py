#!/usr/bin/env python3
"""Each linter fails on a planted fault in a new file, and none looks at the same fault in an exempt file."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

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
    "clients/a/tsconfig.json": "{}\n",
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
    ("rustfmt", "src/a/crate/src/lib.rs", "pub fn one()->i32 { 1 }\n"),
    ("clippy", "src/a/crate/src/lib.rs", "pub fn one() -> i32 {\n    return 1;\n}\n"),
    ("ruff", "tests/untyped.py", "import os\n"),
    ("ruff-format", "tools/a.py", "A = 'a'\n"),
    ("mypy", "tools/a.py", "def one():\n    return 1\n"),
    ("gofmt", "clients/a/a.go", "package  a\n"),
    ("go-vet", "clients/a/a.go", "package a\n\nfunc A(n int) { n = n }\n"),
    ("checkstyle", "clients/a/A.java", "import java.util.List;\n\nclass A {\n}\n"),
    ("biome", "clients/a/a.ts", "export const one: any = 1;\n"),
    ("biome", "tests/a.js", "debugger;\n"),
    ("tsc", "clients/a/a.ts", "export const one: string = 1;\n"),
    ("shellcheck", "tools/a", "#!/bin/sh\necho $1\n"),
]


class LintTest(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        for name in (".clang-format", ".clang-tidy", "rustfmt.toml", "ruff.toml"):
            shutil.copy(lint.TOP / name, self.top)
        shutil.copytree(lint.HERE, self.top / "tools/lint")
        source = str(self.top / "src/a.cc")
        self.write(CLEAN)
        self.write(
            {
                "Cargo.toml": '[workspace]\nmembers = ["src/a/crate"]\nresolver = "2"\n',
                "src/a/crate/Cargo.toml": '[package]\nname = "a"\nversion = "0.1.0"\nedition = "2021"\n',
                "Cargo.lock": 'version = 3\n\n[[package]]\nname = "a"\nversion = "0.1.0"\n',
                "build/release/compile_commands.json": json.dumps([{"file": source, "command": "c++ -std=c++20"}]),
            }
        )
        shutil.copy(lint.TOP / "tools/cargo", self.top / "tools")
        (self.top / "tests/console").symlink_to(lint.TOP / "tests/console")
        (self.top / ".cache/rqlitepp").mkdir(parents=True)
        (self.top / ".cache/rqlitepp/lint-tools").symlink_to(lint.ruff().parent.parent)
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
        command = [sys.executable, "-B", self.top / "tools/lint/lint.py", *arguments]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout + done.stderr

    def test_faults(self):
        code, output = self.lint()
        self.assertEqual((code, output.splitlines()[-1]), (0, "lint: 14 passed, 0 failed"), output)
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

    def test_an_exempt_file_that_is_gone(self):
        self.exempt("src/moved.cc")
        code, output = self.lint("--only", "shellcheck")
        self.assertEqual(code, 1)
        self.assertIn("src/moved.cc is gone", output)


if __name__ == "__main__":
    unittest.main()

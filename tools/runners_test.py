#!/usr/bin/env python3
"""The tools that say "passed" say it only when it is true."""

import contextlib
import io
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import release_check
import releases
from release_builds import TOP

HARNESS = "from harness import *\n{}\nrun_tests('sample', globals())"
UNITTEST = "import unittest\nclass T(unittest.TestCase):\n{}\nunittest.main()"


class Base(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))


class SuiteTest(Base):
    def run_suite(self, program, allow_skips="0"):
        command = [sys.executable, TOP / "tools/suite.py", self.directory, "name", sys.executable, "-Bc", program]
        environment = {"PYTHONPATH": str(TOP / "tests/cluster"), "RQ_ALLOW_SKIPS": allow_skips}
        return subprocess.run(command, env=environment, capture_output=True, check=False).returncode

    def test_a_suite_with_a_case_passes(self):
        self.assertEqual(self.run_suite(HARNESS.format("def test_a(): pass")), 0)
        self.assertEqual(self.run_suite(UNITTEST.format(" def test_a(self): pass")), 0)
        self.assertEqual(list(self.directory.glob("failed/*")), [])

    def test_a_suite_without_a_case_fails(self):
        only_mixed = HARNESS.format("@mixed()\ndef test_a(): pass")
        for program in ("", only_mixed, UNITTEST.format(" pass"), "print('[  PASSED  ] 0 tests.')"):
            self.assertEqual(self.run_suite(program), 1, program)

    def test_an_unexpected_skip_never_passes(self):
        for program in (
            HARNESS.format("def test_a(): pass\ndef test_b(): raise Skip('no strace')"),
            UNITTEST.format(" def test_a(self): pass\n def test_b(self): self.skipTest('no strace')"),
            "print('[  PASSED  ] 1 test.\\n[  SKIPPED ] 1 test, listed below:')",
            "print('sync: skipped, nothing can be traced here')",
        ):
            self.assertEqual((self.run_suite(program), self.run_suite(program, "1")), (1, 77), program)

    def test_an_expected_skip_passes_only_beside_a_case(self):
        skipping = "def test_b(): raise Skip('there is no java')"
        self.assertEqual(self.run_suite(HARNESS.format("def test_a(): pass\n" + skipping)), 0)
        self.assertEqual(self.run_suite(HARNESS.format(skipping)), 77)

    def test_the_output_of_a_failure_is_kept(self):
        self.assertEqual(self.run_suite("print('seed 7: 1 passed, 0 failed'); exit(77)"), 1)
        [log] = self.directory.glob("failed/*")
        self.assertIn("seed 7", log.read_text())


class RunTestsTest(Base):
    def test_a_failure_in_either_run_is_reported(self):
        for timed, computing, failed in (("true", "true", 0), ("false", "true", 1), ("true", "false", 1)):
            tests = f"add_test(a {timed})\nadd_test(b {computing})\nset_tests_properties(b PROPERTIES LABELS sim)\n"
            (self.directory / "CTestTestfile.cmake").write_text(tests)
            command = [sys.executable, TOP / "tools/run_tests.py", self.directory]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, failed)
            self.assertEqual(done.stdout.splitlines()[-1], f"tests: {2 - failed} passed, {failed} failed, 0 skipped")


class ReleasesTest(unittest.TestCase):
    def test_exactly_the_accepted_cases_may_differ(self):
        same, different = "9 passed, 0 failed\n", "FAIL a/b#1 [GET /]: status\n8 passed, 1 failed\n"
        for code, output, accepted, passes in (
            (0, same, set(), True),
            (1, different, {"a/b#1"}, True),
            (1, different, set(), False),
            (0, same, {"a/b#1"}, False),
            (1, "FAIL a/b#1 [GET /]: status\nTraceback\n", {"a/b#1"}, False),
            (0, "0 passed, 0 failed\n", set(), False),
        ):
            self.assertEqual(not releases.judge_replay("", code, output, accepted).problem, passes, (output, accepted))

    def test_every_mixed_case_applies_to_some_version(self):
        cases = releases.mixed_cases()
        self.assertTrue(cases)
        for case in cases:
            self.assertTrue(case.commit or case.since <= min(case.until, len(releases.releases())), case)


class ReleaseCheckTest(Base):
    def test_it_repeats_only_what_has_not_passed_with_these_sources(self):
        runs, fixed = self.directory / "runs", self.directory / "fixed"
        steps = {name: f"printf {name} >> {runs}; echo 1 passed, 0 failed" for name in "ab"}
        steps["a"] += f"; test -e {fixed}"

        def check(sources):
            runs.write_text("")
            with contextlib.redirect_stdout(io.StringIO()) as table:
                passed = release_check.check(steps, list(steps), self.directory, sources)
            self.assertEqual("FAILED" in table.getvalue(), not passed)
            return passed, runs.read_text()

        self.assertEqual(check("1"), (False, "ab"))
        fixed.touch()
        self.assertEqual([check("1"), check("1"), check("2")], [(True, "a"), (True, ""), (True, "ab")])


class CargoTest(Base):
    def test_clones_share_the_output_only_if_their_content_is_equal(self):
        for name, word in (("a", "one"), ("b", "one"), ("c", "two")):  # all older than the first build
            for path, text in {
                "Cargo.toml": '[workspace]\nmembers = ["src/x/y"]\n',
                "Cargo.lock": 'version = 3\n\n[[package]]\nname = "y"\nversion = "0.1.0"\n',
                "src/x/y/Cargo.toml": '[package]\nname = "y"\nversion = "0.1.0"\n',
                "./src/x/y/src/main.rs": f'fn main() {{ print!("{word}") }}',
            }.items():
                (self.directory / name / path).parent.mkdir(parents=True, exist_ok=True)
                (self.directory / name / path).write_text(text)

        def run(name):
            command = [TOP / "tools/cargo", self.directory / name, "run"]
            output = subprocess.check_output(command, env={**os.environ, "XDG_CACHE_HOME": str(self.directory)})
            [program] = self.directory.glob("rqlitepp/rust/*/target/debug/y")
            return output, program.stat().st_mtime_ns

        self.assertEqual(run("a"), run("b"))
        self.assertEqual((run("c")[0], run("a")[0]), (b"two", b"one"))


if __name__ == "__main__":
    unittest.main()

#!/usr/bin/env python3
"""The tools that say "passed" say it only when it is true."""

import contextlib
import io
import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import release_check
import release_drivers
import releases
import step_inputs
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
            self.assertEqual((self.run_suite(program), self.run_suite(program, "")), (1, 77), program)

    def test_an_expected_skip_passes_only_beside_a_case(self):
        skipping = "def test_b(): raise Skip('no systemd-analyze')"
        self.assertEqual(self.run_suite(HARNESS.format("def test_a(): pass\n" + skipping)), 0)
        self.assertEqual(self.run_suite(HARNESS.format(skipping)), 77)

    def test_the_output_of_a_failure_is_kept(self):
        self.assertEqual(self.run_suite("print('seed 7: 1 passed, 0 failed'); exit(77)"), 1)
        [log] = self.directory.glob("failed/*")
        self.assertIn("seed 7", log.read_text())


class RunTestsTest(Base):
    def run_tier(self, tier, failing):
        test = "add_test({0} {1})\nset_tests_properties({0} PROPERTIES LABELS {0})\n"
        tests = [test.format(name, "false" if name == failing else "true") for name in ("basic", "cluster", "sim")]
        tests.append('add_test(search false)\nset_tests_properties(search PROPERTIES LABELS "sim;search")\n')
        (self.directory / "CTestTestfile.cmake").write_text("".join(tests))
        command = [sys.executable, TOP / "tools/run_tests.py", self.directory, tier]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def test_a_tier_reports_the_failures_of_exactly_its_tests(self):
        tiers = {"basic": ["basic"], "rest": ["cluster", "sim"], "all": ["basic", "cluster", "sim"]}
        for tier, tests in tiers.items():
            for failing in (None, *tiers["all"]):
                done, failed = self.run_tier(tier, failing), int(failing in tests)
                self.assertEqual(done.returncode, failed)
                self.assertIn(f"tests: {len(tests) - failed} passed, {failed} failed, 0 skipped", done.stdout)
                self.assertEqual("not run: cluster (1), sim (1)" in done.stdout, tier == "basic")


class ReleasesTest(unittest.TestCase):
    def test_exactly_the_accepted_cases_may_differ(self):
        same, different = "9 passed, 0 failed\n", "FAIL a/b#1 [GET /]: status\n8 passed, 1 failed\n"
        for code, output, accepted, passes in (
            (0, same, set(), True),
            (1, different, {"a/b#1"}, True),
            (1, different, set(), False),
            (0, same, {"a/b#1"}, False),
            (0, same + "the log of a node\n", set(), True),
            (1, "FAIL test_a\n0 passed, 1 failed\nthe log of a node\n", {"test_a"}, True),
            (1, "FAIL test_a\nFAIL test_b\n0 passed, 2 failed\n", {"test_a"}, False),
            (1, "FAIL a/b#1 [GET /]: status\nTraceback\n", {"a/b#1"}, False),
            (0, "0 passed, 0 failed\n", set(), False),
        ):
            outcome = releases.judge_failures("", code, output, accepted, releases.ACCEPTED)
            self.assertEqual(not outcome.problem, passes, (output, accepted))

    def test_a_released_driver_test_is_skipped_only_if_it_is_unchanged(self):
        script = "'Old.'\nfrom adapters import run\ndef test_a(): run(1)\ndef test_b(): run(2)\n"
        files = {
            "scenarios_test.py": script,
            "adapters.py": "run = print\ndef test_shared(): pass\n",
            "go/main.go": "go",
            "java/Adapter.java": "",
        }
        for changes, expected in (
            ({}, []),
            ({"scenarios_test.py": f"{script}# a comment\ndef test_c(): pass\n", "java/Adapter.java": "new"}, []),
            ({"scenarios_test.py": script.replace("run(2)", "prepare(); run(2)")}, ["test_b"]),
            ({"scenarios_test.py": script.replace("test_a", "disabled")}, ["test_a"]),
            ({"scenarios_test.py": script.replace("import run", "import new, run")}, []),
            ({"scenarios_test.py": script.replace("import run", "import new as run")}, None),
            ({"adapters.py": "run = print\n"}, ["test_shared"]),
            ({"scenarios_test.py": script.replace("Old", "New")}, []),
            ({"adapters.py": "run = repr\n"}, None),
            ({"go/main.go": "new"}, None),
        ):
            with tempfile.TemporaryDirectory() as old, tempfile.TemporaryDirectory() as new:
                for top, texts in ((old, files), (new, files | changes)):
                    for name, text in texts.items():
                        path = Path(top, "tests/drivers", name)
                        path.parent.mkdir(parents=True, exist_ok=True)
                        path.write_text(text)
                run = release_drivers.Run("scenarios_test.py", "go")
                self.assertEqual(release_drivers.changed_tests(Path(old), Path(new), run), expected, changes)

    def test_an_adaptation_must_repair_its_tests(self):
        ok, failed = "ok   test_a    1.00 s\n", "FAIL test_a\n"
        for adapted, plain, is_needed in ((ok, failed, True), (ok, ok, False), ("", "", False)):
            self.assertEqual(not release_drivers.judge_need("", ["test_a"], adapted, plain).problem, is_needed)

    def test_each_driver_is_in_the_sample_of_some_commit(self):
        runs = [release_drivers.Run("a_test.py", driver) for driver in ("", "go", "java", "python")]
        sampled = []
        for seed in "123":
            with (
                mock.patch.dict(os.environ, RQ_COMMIT_SEED=seed),
                mock.patch("release_drivers.runs_of", lambda _: runs),
            ):
                sampled.append(release_drivers.sampled_driver(None))
        self.assertEqual(sorted(sampled), ["go", "java", "python"])

    def test_a_linked_npm_installer_uses_the_lock_file_of_this_version(self):
        with tempfile.TemporaryDirectory() as tree:
            Path(tree, "typescript").symlink_to(TOP / "clients/typescript")
            installer = {"__file__": f"{tree}/typescript/../../tests/console/npm.py"}
            exec(Path(installer["__file__"]).read_text(), installer)
        self.assertEqual(Path(installer["SETTINGS"]), TOP / "tools/console")

    def test_an_exclusion_must_name_a_run_of_a_release(self):
        runs = [release_drivers.Run("a_test.py"), release_drivers.Run("b_test.py", "go")]
        for script, drivers, is_used in (
            ("a_test.py", [], True),
            ("b_test.py", ["go"], True),
            ("b_test.py", ["go", "rust"], False),
            ("c_test.py", [], False),
        ):
            listed = [release_drivers.Exclusion([4], script, ["test_a"], "a reason", drivers)]
            self.assertEqual(not release_drivers.unused_exclusions(listed, 4, runs), is_used, listed)
        numbers = {release.number for release in releases.releases()}
        for exclusion in release_drivers.exclusions():
            self.assertLessEqual(set(exclusion.releases), numbers, exclusion)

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
                passed = release_check.check(steps, list(steps), self.directory, dict(zip("ab", sources, strict=True)))
            self.assertEqual("FAILED" in table.getvalue(), not passed)
            return passed, runs.read_text()

        self.assertEqual(check("11"), (False, "ab"))
        fixed.touch()
        self.assertEqual([check("11"), check("11"), check("22")], [(True, "a"), (True, ""), (True, "ab")])
        self.assertEqual(check("23"), (True, "b"))

    def test_a_step_depends_on_the_product_and_on_what_its_tests_use(self):
        used = {"t/a": "", "src/x/y": "", "docs/read": "", "direct.py": "import indirect", "indirect.py": ""}
        used |= {"step.py": 'from direct import f\nf("docs/read", "child.py")', "child.py": 'f("operate/setup.md")'}
        used |= {"docs/operate/setup.md": ""}
        files = used | {"other.py": "import direct", "src/x/y_test.x": "", "docs/unread": ""}
        for name, text in files.items():
            (self.directory / name).parent.mkdir(parents=True, exist_ok=True)
            (self.directory / name).write_text(text)

        def digest(patterns=("t/*", "step.py")):
            return step_inputs.digest(self.directory, step_inputs.inputs(self.directory, list(files), patterns), "")

        for name, text in files.items():
            before = digest()
            (self.directory / name).write_text(text + "\n")
            self.assertEqual(digest() != before, name in used, name)
        self.assertRaisesRegex(ValueError, "no file matches moved", digest, ["moved"])


class HelpTest(unittest.TestCase):
    def test_it_lists_and_explains_every_command(self):
        def help_of(*command):
            return subprocess.run([f"{TOP}/dev", "help", *command], capture_output=True, text=True, check=True).stdout

        cases = re.findall(r"^  ([a-z0-9 |-]+)\) +#", Path(TOP, "dev").read_text(), re.M)
        listed = re.findall(r"^  (\S+(?:, \S+)?)  ", help_of(), re.M)
        commands = sorted(name for case in cases for name in case.split(" | "))
        self.assertEqual(sorted(name for line in listed for name in line.split(", ")), commands)
        for command in commands:
            self.assertIn(command, help_of(command))


class RegressionSeedsTest(unittest.TestCase):
    def test_each_bug_of_the_product_names_an_existing_unit_test(self):
        sources = "".join(path.read_text() for path in TOP.glob("src/*/*/*_test.cc"))
        tests = {".".join(name) for name in re.findall(r"^TEST\w*\((\w+), (\w+)\)", sources, re.M)}
        comments = re.findall(r"^((?:#.*\n)+)\d", (TOP / "tests/sim/seeds.txt").read_text(), re.M)
        bugs = [comment for comment in comments if not comment.startswith("# simulator")]
        self.assertTrue(bugs)
        self.assertEqual([bug for bug in bugs if bug.split()[-1] not in tests], [])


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

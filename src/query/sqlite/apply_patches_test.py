"""A patch that does not apply exactly must fail the build and leave no output."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SOURCE = "int a;\nf(x);\n\nint b;\nf(x);\n  g(y);\n"


def patched(*patches):
    """Returns the output file, or the error message."""
    with tempfile.TemporaryDirectory() as name:
        source, output = Path(name, "in.c"), Path(name, "out.c")
        source.write_text(SOURCE)
        output.write_text("left by an earlier build")
        files = [Path(name, f"{number}.patch") for number in range(len(patches))]
        for file, text in zip(files, patches, strict=True):
            file.write_text(text)
        command = [sys.executable, Path(__file__).with_name("apply_patches.py"), source, output, *files]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert output.exists() == (done.returncode == 0)
        return output.read_text() if output.exists() else done.stderr


class ApplyPatchesTest(unittest.TestCase):
    def test_context_selects_one_of_equal_lines(self):
        self.assertEqual(
            patched("Why.\n- not a hunk\n@@ second\n\n int b;\n-f(x);\n+h(x);\n", "@@ first\n-int a;\n+long a;\n"),
            "long a;\nf(x);\n\nint b;\nh(x);\n  g(y);\n",
        )

    def test_anything_but_one_exact_match_is_an_error(self):
        for patch, message in [
            ("@@ twice\n-f(x);\n+h(x);\n", "0.patch:1: hunk 'twice' matches more than one place"),
            ("@@ no context\n+h(x);\n", "matches more than one place"),
            ("@@ renamed argument\n-  g(z);\n+  h(z);\n", "hunk 'renamed argument' does not match"),
            ("@@ changed context\n int c;\n-f(x);\n+h(x);\n", "does not match"),
            ("@@ part of a line\n-g(y);\n+h(y);\n", "does not match"),
            ("@@ good\n-int a;\n+long a;\n@@ conflict\n-int a;\n+char a;\n", "0.patch:4: hunk 'conflict' does not"),
            ("@@ only context\n int a;\n", "changes nothing"),
            ("@@ typo\nint a;\n", "must begin with"),
            ("-int a;\n+long a;\n", "no hunks"),
        ]:
            with self.subTest(patch):
                self.assertIn(message, patched(patch))


if __name__ == "__main__":
    unittest.main()

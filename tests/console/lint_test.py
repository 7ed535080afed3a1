#!/usr/bin/env python3
"""Types, mistakes and format of the console's page.

usage: lint_test.py [--fix]    --fix: formats, and mends what can be mended without thinking
"""
import os
import subprocess
import sys

from npm import SETTINGS, TOP, installed

programs = os.path.join(installed(), ".bin")
biome = [os.path.join(programs, "biome"), "check", "--config-path=" + SETTINGS, "--error-on-warnings"]
checks = [
    biome + (["--write"] if "--fix" in sys.argv else []) + ["src/admin/console/web"],
    [os.path.join(programs, "tsc"), "--project", SETTINGS],
]
failed = sum(subprocess.run(check, cwd=TOP, check=False).returncode != 0 for check in checks)
print("console lint: %d passed, %d failed" % (len(checks) - failed, failed))
sys.exit(1 if failed else 0)

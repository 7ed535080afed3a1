"""What the installers of run.py share. An installer's `install(folder)` returns (command, version)."""

import json
import os
import shutil
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))


class Missing(Exception):
    """Something that this machine doesn't have."""


def tool(name):
    path = shutil.which(name)
    if not path:
        raise Missing("no %s on this machine" % name)
    return path


def call(what, command, cwd):
    """Runs a step of an installation; a package that is not to be had is not a failure of ours."""
    try:
        done = subprocess.run(command, cwd=cwd, capture_output=True, text=True, timeout=600, check=False)
    except subprocess.TimeoutExpired:
        raise Missing("%s did not end within ten minutes" % what) from None
    if done.returncode != 0:
        tail = (done.stderr.strip() or done.stdout.strip()).splitlines()[-8:]
        raise Missing("%s failed:\n    %s" % (what, "\n    ".join(tail)))
    return done.stdout


class Python:
    """PyPI packages in a virtual environment."""

    interpreter = sys.executable

    def __init__(self, program, *packages):
        self.program, self.packages = program, packages

    def install(self, folder):
        python = os.path.join(folder, "venv/bin/python")
        if not os.path.exists(os.path.join(folder, "installed")):
            call("python3 -m venv", [self.interpreter, "-m", "venv", "--clear", os.path.join(folder, "venv")], folder)
            call("pip install", [python, "-m", "pip", "install", "-q", *self.packages], folder)
            open(os.path.join(folder, "installed"), "w").close()
        versions = {
            p["name"].lower().replace("_", "-"): p["version"]
            for p in json.loads(call("pip list", [python, "-m", "pip", "list", "--format=json"], folder))
        }
        name = self.packages[0].lower()
        return [python, os.path.join(HERE, self.program)], versions.get(name, "?")


class DebianPython(Python):
    """For packages that have no build for the current Python, or do not run on it."""

    interpreter = "/usr/bin/python3"


class Availability:
    """Runs another installer's program as the application of availability_test.py, with further arguments."""

    def __init__(self, stack, installer, *arguments):
        self.stack, self.installer, self.arguments = stack, installer, arguments

    def install(self, folder):
        command, version = self.installer.install(folder)
        runner = [sys.executable, "-B", os.path.join(HERE, "availability_test.py"), self.stack]
        return [*runner, *command, *self.arguments], version


def build(command, folder):
    """Our own program doesn't compile: that is a failure."""
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise AssertionError("%s:\n%s" % (" ".join(command), (done.stdout + done.stderr)[-3000:]))

"""The Python program of the group `statements`."""

import subprocess
import sys
from pathlib import Path

from servers import CLIENTS, TOP

SOURCE = Path(__file__).parent / "statements/python"


def module_path() -> list[str]:
    """The folders of both drivers. Installs psycopg with its C extension, unless that version is there."""
    folder, requirements = Path(TOP, "build/bench/python"), SOURCE / "requirements.txt"
    installed = folder / requirements.name
    if not installed.exists() or installed.read_text() != requirements.read_text():
        options = ["--quiet", "--disable-pip-version-check", "--upgrade", "--no-deps", "--only-binary=:all:"]
        install = [sys.executable, "-m", "pip", "install", *options, "--target", str(folder), "-r", str(requirements)]
        subprocess.run(install, check=True)
        installed.write_text(requirements.read_text())
    return [f"{CLIENTS}/python", str(folder)]


def command() -> list[str]:
    environment = ["env", f"PYTHONPATH={':'.join(module_path())}", "PSYCOPG_IMPL=binary"]
    return [*environment, sys.executable, "-B", str(SOURCE / "main.py")]

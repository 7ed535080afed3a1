"""Installs Django, psycopg and the Python driver, and runs tests/clients/shop.py without a network."""

import importlib
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/clients"))
clients = importlib.import_module("run")  # not the run.py of this directory
stacks = importlib.import_module("stacks_python")


def install_and_run(name: str, *packages: str) -> int:
    """Runs the program of this name in tests/clients with this program's arguments, and returns its exit code."""
    folder = Path(clients.FOLDER, name)
    folder.mkdir(parents=True, exist_ok=True)
    (python, program), _ = stacks.PythonDriver(f"{name}.py", *packages, "psycopg[binary]").install(str(folder))
    return subprocess.call([clients.ISOLATED, python, "-B", program, *sys.argv[1:]])


if __name__ == "__main__":
    sys.exit(install_and_run("shop", "django"))

"""Installs Django, psycopg and the Python driver, and runs tests/clients/shop.py without a network."""

import importlib
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/clients"))
clients = importlib.import_module("run")  # not the run.py of this directory
stacks = importlib.import_module("stacks_python")

if __name__ == "__main__":
    folder = Path(clients.FOLDER, "shop")
    folder.mkdir(parents=True, exist_ok=True)
    (python, program), _ = stacks.PythonDriver("shop.py", "django", "psycopg[binary]").install(str(folder))
    sys.exit(subprocess.call([clients.ISOLATED, python, "-B", program, *sys.argv[1:]]))

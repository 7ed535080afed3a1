"""What the linters share."""

import contextlib
import fcntl
import os
import runpy
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
TOP = HERE.parent.parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "rqlitepp"  # shared by all clones
SKIPPED_DIRECTORIES = {".git", ".cache", "__pycache__", "node_modules"}
SKIPPED_AT_TOP = {"build", "target"}


def all_files() -> Iterator[str]:
    for root, directories, names in os.walk(TOP):
        skipped = SKIPPED_DIRECTORIES | (SKIPPED_AT_TOP if Path(root) == TOP else set())
        directories[:] = sorted(set(directories) - skipped)
        yield from (os.path.relpath(os.path.join(root, name), TOP) for name in sorted(names))


def project_of(name: str, manifest: str) -> Path | None:
    """The nearest directory above the file that has such a manifest."""
    return next((up for up in Path(name).parents if (TOP / up / manifest).exists()), None)


def output_of(*command: str | Path, cwd: Path = TOP) -> tuple[int, str]:
    done = subprocess.run(command, cwd=cwd, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return done.returncode, done.stdout.strip()


def run(*command: str | Path, cwd: Path = TOP) -> list[str]:
    code, output = output_of(*command, cwd=cwd)
    return [output or f"{command[0]} exited with {code}"] if code else []


def unread(files: Iterable[str], read: Iterable[str], reason: str) -> list[str]:
    """For a linter that finds its own inputs, and so can pass without having seen a file."""
    return [f"{name}: not read, because {reason}" for name in sorted(set(files) - set(read))]


@contextlib.contextmanager
def locked(directory: Path) -> Iterator[Path]:
    directory.mkdir(parents=True, exist_ok=True)
    with (directory / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield directory


def write_examples(directory: Path, destination: Path) -> None:
    """Some programs of tests/clients compile only together with examples from the manual."""
    if directory.parent == Path("tests/clients"):
        runpy.run_path(str(TOP / "tests/clients/manual.py"))["write_examples"](directory.name, destination)

"""The installed wheel is complete, and its imports exist."""

import ast
import importlib.metadata
from pathlib import Path

import rqlitepp
from application import TOP, run_tests

INSTALLED = Path(rqlitepp.__file__).parent


def files(folder):
    return {path.relative_to(folder) for path in folder.rglob("*") if path.is_file() and path.suffix != ".pyc"}


def missing_imports(source, package):
    """Also of those that run only inside a function or for a type checker."""
    missing = []
    for statement in ast.walk(ast.parse(source)):
        if isinstance(statement, ast.Import | ast.ImportFrom):
            try:
                exec(ast.unparse(statement), {"__package__": package, "__name__": package})
            except ImportError as error:
                missing.append(f"line {statement.lineno}: {error}")
    return missing


def test_the_wheel_has_every_file():
    assert files(INSTALLED) == files(TOP / "clients/python/rqlitepp")


def test_the_wheel_has_the_version_of_the_driver():
    assert importlib.metadata.version("rqlitepp") == rqlitepp.__version__


def test_the_wheel_has_the_license():
    texts = [file.read_text() for file in importlib.metadata.files("rqlitepp") if file.name == "LICENSE"]
    assert texts == [(TOP / "LICENSE").read_text()]


def test_every_import_exists():
    importlib.import_module("rqlitepp.django.base")  # as Django does, whose SQLite backend has a circular import
    for path in INSTALLED.rglob("*.py"):
        package = ".".join(path.parent.relative_to(INSTALLED.parent).parts)
        assert not (missing := missing_imports(path.read_text(), package)), (path, missing)


def test_a_misspelled_import_is_found():
    for statement in ("import djagno", "from django.db.modles import F", "from django.db import modles"):
        assert missing_imports(f"def rarely_called():\n    {statement}", "rqlitepp.django"), statement


if __name__ == "__main__":
    run_tests("wheel", globals())

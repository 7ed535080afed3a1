"""The installed wheel is complete, and the names that it imports or overrides exist."""

import ast
import importlib.metadata
import inspect
import re
from pathlib import Path

import rqlitepp
import sqlalchemy
from application import TOP, run_tests

INSTALLED = Path(rqlitepp.__file__).parent
FRAMEWORKS = ("django", "sqlalchemy", "alembic")
# SQLAlchemy derives these names from those of elements and operators.
VISITOR = re.compile(r"visit_(\w+?)(_binary|_unary_operator|_expression_clauselist)?")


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


def uncalled_methods(module, used, visited):
    """Methods of a framework's subclasses that override nothing, and that neither side calls by their name."""
    for kind in vars(module).values():
        if issubclass(type(kind), type) and kind.__module__ == module.__name__:
            bases = [base for base in kind.__mro__ if base.__module__.split(".")[0] in FRAMEWORKS]
            for name, value in vars(kind).items() if bases else ():
                is_method = inspect.isfunction(value) or isinstance(value, classmethod | staticmethod | property)
                is_method = is_method and name != "__annotate_func__"  # Python generates it
                is_visitor = (found := VISITOR.fullmatch(name)) and found[1] in visited
                if is_method and name not in used and not is_visitor and not any(name in vars(one) for one in bases):
                    yield f"{kind.__name__}.{name}"


def test_every_override_overrides_something():
    """mypy takes a misspelled one for a new method."""
    importlib.import_module("rqlitepp.django.base")
    paths = [path for path in INSTALLED.rglob("*.py") if path.name != "__init__.py"]
    nodes = [node for path in paths for node in ast.walk(ast.parse(path.read_text()))]
    used = {node.attr for node in nodes if isinstance(node, ast.Attribute)}
    names = (".".join(path.relative_to(INSTALLED.parent).with_suffix("").parts) for path in paths)
    modules = list(map(importlib.import_module, names))
    visited, kinds = set(vars(sqlalchemy.sql.operators)), [sqlalchemy.sql.visitors.Visitable]
    for kind in kinds:
        kinds += kind.__subclasses__()
        visited.add(vars(kind).get("__visit_name__"))
    found = {name for module in modules for name in uncalled_methods(module, used, visited)}
    assert not found, found


if __name__ == "__main__":
    run_tests("wheel", globals())

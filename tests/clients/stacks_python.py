"""The frameworks that run on the Python driver."""

import os
import re
import shutil
import tempfile
from pathlib import Path

from installation import HERE, Availability, Missing, Python, build, call


class PythonDriver(Python):
    """clients/python, built and installed anew outside the checkout. `source`: a package whose tests are needed."""

    def __init__(self, program: str, *packages: str, source: str = "") -> None:
        super().__init__(program, *packages)
        self.source = source

    def install(self, folder: str) -> tuple[list[str], str]:
        command, version = super().install(folder)
        pip = [command[0], "-m", "pip"]
        with tempfile.TemporaryDirectory() as copy:
            shutil.copytree(os.path.join(HERE, "../../clients/python"), copy, dirs_exist_ok=True)
            build([*pip, "install", "-q", "--force-reinstall", "--no-deps", copy], folder)
        if self.source and not os.path.exists(os.path.join(folder, f"{self.source}-{version}.tar.gz")):
            sources = ["--no-deps", "--no-binary", self.source, f"{self.source}=={version}"]
            call("pip download", [*pip, "download", "-q", *sources], folder)
        return command, version


class OnNewestPython(PythonDriver):
    """The other entries use the Python that runs the tests, which in Debian 12 is the oldest supported one."""

    def install(self, folder: str) -> tuple[list[str], str]:
        if not Path(folder, "installed").exists():
            call("python3 -m venv", [newest_python(), "-m", "venv", "--clear", "venv"], folder)
            call("pip install", [f"{folder}/venv/bin/python", "-m", "pip", "install", "-q", *self.packages], folder)
            Path(folder, "installed").touch()
        command, version = super().install(folder)
        return command, f"{version} on {call('python -V', [command[0], '-V'], folder).strip()}"


def newest_python() -> str:
    """Of those on the PATH and in pyenv, whose shims also exist for versions that they refuse to run."""
    folders = [*Path.home().glob(".pyenv/versions/*/bin"), *map(Path, os.get_exec_path())]
    paths = [path for folder in folders if folder.name != "shims" for path in folder.glob("python3.*")]
    found = {int(path.suffix[1:]): path for path in paths if re.fullmatch(r"python3\.\d+", path.name)}
    if max(found, default=0) < 12:
        raise Missing("no Python 3.12 or later on the PATH or in pyenv")
    return str(found[max(found)])


APPLICATIONS = ("driver_applications_test.py", "celery", "optuna", "pandas", "greenlet")
CLIENTS = {
    "rqlitepp-apps": PythonDriver(*APPLICATIONS),
    "rqlitepp-apps-new": OnNewestPython(*APPLICATIONS),
    "rqlitepp-django-new": OnNewestPython("driver_django_test.py", "django", source="django"),
    "rqlitepp-workers-new": OnNewestPython("driver_workers_test.py", "django"),
    "rqlitepp-mlflow": PythonDriver("driver_mlflow_test.py", "mlflow-skinny", "alembic", "pandas"),
    "rqlitepp-sqlalchemy": PythonDriver("driver_sqlalchemy_test.py", "sqlalchemy", "greenlet", "alembic", "pytest"),
    "rqlitepp-django": PythonDriver("driver_django_test.py", "django", source="django"),
    "rqlitepp-pytest": PythonDriver("driver_django_pytest_test.py", "pytest-django", "pytest-xdist", "django"),
    "rqlitepp-migrations": PythonDriver("driver_django_migrations_test.py", "django"),
    "rqlitepp-alembic": PythonDriver("driver_alembic_test.py", "alembic", "greenlet"),
    "rqlitepp-workers": PythonDriver("driver_workers_test.py", "django"),
    "availability-django": Availability("Django", PythonDriver("availability_app.py", "django"), "Django"),
    "availability-sqlalchemy": Availability(
        "SQLAlchemy", PythonDriver("availability_app.py", "sqlalchemy"), "SQLAlchemy"
    ),
    "rqlitepp-dj-locks": PythonDriver("driver_django_locks_test.py", "django"),
    "rqlitepp-sqla-locks": PythonDriver("driver_sqlalchemy_locks_test.py", "sqlalchemy", "greenlet", "alembic"),
}

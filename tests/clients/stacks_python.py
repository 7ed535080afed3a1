"""The frameworks that run on the Python driver."""

import os
import shutil
import tempfile

from installation import HERE, Availability, DebianPython, Python, build, call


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


class OnOldestPython(PythonDriver):
    """Debian 12's Python is the oldest that the driver supports, and gets the oldest supported Django."""

    interpreter = DebianPython.interpreter

    def install(self, folder: str) -> tuple[list[str], str]:
        command, version = super().install(folder)
        return command, f"{version} on {call('python -V', [command[0], '-V'], folder).strip()}"


APPLICATIONS = ("driver_applications_test.py", "celery", "optuna", "pandas", "greenlet")
CLIENTS = {
    "rqlitepp-apps": PythonDriver(*APPLICATIONS),
    "rqlitepp-apps-old": OnOldestPython(*APPLICATIONS),
    "rqlitepp-django-old": OnOldestPython("driver_django_test.py", "django", source="django"),
    "rqlitepp-workers-old": OnOldestPython("driver_workers_test.py", "django"),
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

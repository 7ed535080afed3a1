"""The frameworks that run on the Python driver."""

import os
import shutil
import tempfile

from installation import HERE, Python, build, call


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


CLIENTS = {
    "rqlitepp-sqlalchemy": PythonDriver("driver_sqlalchemy_test.py", "sqlalchemy", "greenlet", "alembic", "pytest"),
    "rqlitepp-django": PythonDriver("driver_django_test.py", "django", source="django"),
    "rqlitepp-migrations": PythonDriver("driver_django_migrations_test.py", "django"),
    "rqlitepp-alembic": PythonDriver("driver_alembic_test.py", "alembic", "greenlet"),
    "rqlitepp-workers": PythonDriver("driver_workers_test.py", "django"),
    "rqlitepp-dj-locks": PythonDriver("driver_django_locks_test.py", "django"),
    "rqlitepp-sqla-locks": PythonDriver("driver_sqlalchemy_locks_test.py", "sqlalchemy", "greenlet", "alembic"),
}

"""Runs single migrations of Django and Alembic, without a project, but with the printed settings."""

import ast
import contextlib
import functools
import itertools
from urllib.parse import urlsplit

import django
import sqlalchemy as sa
from alembic.migration import MigrationContext
from alembic.operations import Operations
from application import application, run_tests
from django.conf import settings
from django.db import connections, migrations
from django.db.migrations.state import ProjectState

resources, numbers = contextlib.ExitStack(), itertools.count()
FILE = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
settings.configure(DATABASES={"default": {"ENGINE": "rqlitepp.django"}, "file": FILE})
django.setup()


@functools.cache
def shop():
    return resources.enter_context(application(size=1))


def new_database():
    """Returns its URL for the driver itself."""
    name = f"d{next(numbers)}"
    shop().add_database(name)
    return shop().setting("TypeScript").replace("/shop?", f"/{name}?")


def name_of(url):
    return urlsplit(url).path[1:]


def raised(kind, function, *arguments, **options):
    try:
        function(*arguments, **options)
    except kind as error:
        return error
    raise AssertionError(f"no {kind.__name__}")


def main(suite, names):
    with resources:
        try:
            run_tests(suite, names)
        except SystemExit as end:  # the cluster prints its logs after any exception
            if end.code:
                raise


def django_database():
    """Connects the aliases "default" and "file" to empty databases. Returns the URL of the first."""
    url = new_database()
    connections["default"].close()
    connections["default"].settings_dict.update(ast.literal_eval(shop().setting("Django")), NAME=name_of(url))
    if earlier := connections["file"].connection:
        earlier.close()  # Django never closes a database in memory, and sqlite3 would warn
    for connection in connections.all():
        connection.connect()
    return url


def state_of(*operations):
    state = ProjectState()
    for operation in operations:
        operation.state_forwards("app", state)
    return state


def migrate(alias, state, *operations):
    migration = migrations.Migration("test", "app")
    migration.operations = operations
    with connections[alias].schema_editor() as editor:
        return migration.apply(state.clone(), editor)


@functools.cache
def engine_of(url, default_mode):
    if url.startswith("rqlites:"):
        url = shop().setting("SQLAlchemy").replace("/shop?", f"/{name_of(url)}?")
    return sa.create_engine(url.replace("&edition=2", "") if default_mode else url)


def revise(url, body, default_mode=False):
    """In READ COMMITTED, a rebuild adds AUTOINCREMENT, so only the default mode gives the same table as a file."""
    with engine_of(url, default_mode).connect() as connection:
        body(Operations(MigrationContext.configure(connection)))
        connection.commit()

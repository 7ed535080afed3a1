"""Runs single migrations of Django and Alembic, without a project."""

import contextlib
import functools
import itertools

import django
import rqlitepp
import sqlalchemy as sa
from alembic.migration import MigrationContext
from alembic.operations import Operations
from application import run_tests
from django.conf import settings
from django.db import connections, migrations
from django.db.migrations.state import ProjectState
from harness import Cluster

resources, numbers = contextlib.ExitStack(), itertools.count()
FILE = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
settings.configure(DATABASES={"default": {"ENGINE": "rqlitepp.django"}, "file": FILE})
django.setup()


@functools.cache
def node():
    return resources.enter_context(Cluster(1, ["-tx-turn-timeout", "1h"])).start().leader()


def new_database():
    url = f"rqlite://{node().http_addr}/d{next(numbers)}"
    rqlitepp.create_database(url)
    return url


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
    connections["default"].settings_dict.update(HOST=node().http_addr, NAME=url.rpartition("/")[2])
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
def engine_of(url):
    return sa.create_engine(url.replace("rqlite:", "sqlite+rqlitepp:"))


def revise(url, body):
    with engine_of(url).connect() as connection:
        body(Operations(MigrationContext.configure(connection)))
        connection.commit()

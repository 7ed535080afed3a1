"""One Django process with four aliases: "default" has compatibility=postgresql, "plain" is the same database without
it, "reference" is PostgreSQL, and "file" is Django's own SQLite backend."""

import ast
import contextlib
import math
import os
from decimal import Decimal

import django
from application import application
from django.conf import settings
from django.db import Error, NotSupportedError, connections, migrations, transaction
from reference import create_reference

SEED, ROUNDS = os.environ.get("RQ_COMMIT_SEED", "1"), int(os.environ.get("RQ_ROUNDS", "1"))
BOTH = ("reference", "default")
DATABASES = {
    "default": {"ENGINE": "rqlitepp.django", "OPTIONS": {"compatibility": "postgresql"}},
    "plain": {"ENGINE": "rqlitepp.django", "OPTIONS": {}},
    "reference": {"ENGINE": "django.db.backends.postgresql"},
    "file": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"},
}
settings.configure(DATABASES=DATABASES, TIME_ZONE="Europe/Berlin", INSTALLED_APPS=["django.contrib.postgres"])
django.setup()


@contextlib.contextmanager
def databases():
    reference = create_reference("django")
    DATABASES["reference"].update(HOST=reference["host"], USER=reference["user"], NAME=reference["dbname"])
    with application(size=1) as shop:
        recommended = ast.literal_eval(shop.setting("Django"))
        for alias in ("default", "plain"):
            DATABASES[alias].update(recommended, OPTIONS=recommended["OPTIONS"] | DATABASES[alias]["OPTIONS"])
        yield


def outcome(action, alias):
    try:
        return action(alias)
    except Error as error:
        return error


def rolled_back(action):
    def run(alias):
        with transaction.atomic(alias):
            result = action(alias)
            transaction.set_rollback(True, alias)
        return result

    return run


def migrate(alias, state, *operations, atomic=True):
    migration = migrations.Migration("test", "app")
    migration.operations = operations
    with connections[alias].schema_editor(atomic=atomic) as editor:
        return migration.apply(state.clone(), editor)


def is_refusal(result):
    return isinstance(result, NotSupportedError) and "compatibility=postgresql" in str(result)


def same(a, b):
    """Fractions may differ in their last digits. Errors are equal if their classes are."""
    if isinstance(a, list | tuple) and isinstance(b, list | tuple):
        return len(a) == len(b) and all(map(same, a, b, strict=True))
    if isinstance(a, dict) and isinstance(b, dict):
        return a.keys() == b.keys() and all(same(a[key], b[key]) for key in a)
    if {type(a), type(b)} <= {int, float, Decimal} and {type(a), type(b)} != {int}:
        return math.isclose(a, b, rel_tol=1e-11, abs_tol=1e-11)
    return type(a) is type(b) and (isinstance(a, Error) or a == b)

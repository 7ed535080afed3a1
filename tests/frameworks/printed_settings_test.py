"""Runs the Python text that `.app add` prints, unchanged, against a secure cluster."""

import contextlib

import django
from application import application, run_tests
from django.conf import settings
from django.db import close_old_connections, connection, transaction


def run_printed(stack):
    """Returns the names that the text defines. It looks for ca.pem in the working directory."""
    exec(shop.printed(stack), names := {})
    return names


def test_django_keeps_its_connection_between_requests():
    settings.configure(DATABASES=run_printed("django")["DATABASES"])
    django.setup()
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("CREATE TABLE t(a)")
    first = connection.connection
    close_old_connections()  # as at the end of a request
    assert connection.cursor().execute("PRAGMA edition").fetchall() == [(2,)]
    assert connection.connection is first
    assert connection.transaction_mode == "READ COMMITTED"


def test_sqlalchemy_keeps_all_its_connections():
    engine = run_printed("sqlalchemy")["engine"]
    with contextlib.ExitStack() as stack:
        for _ in range(20):
            last = stack.enter_context(engine.connect())
        last.exec_driver_sql("CREATE TABLE u(a)")
        last.commit()
        assert last.get_isolation_level() == "READ COMMITTED"
    assert engine.pool.checkedin() == 20


def test_the_plain_driver_takes_the_write_lock():
    db = run_printed("python")["db"]
    assert db.execute("PRAGMA edition").fetchall() == [(2,)]
    assert db.isolation_level == "IMMEDIATE"


if __name__ == "__main__":
    with application(size=1) as shop, contextlib.chdir(f"{shop.cluster.base}/cluster"):
        run_tests("printed settings", globals())

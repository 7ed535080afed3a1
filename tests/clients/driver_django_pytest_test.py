"""A Django project on a secure cluster: its tests under pytest-django and pytest-xdist, and its kept connections."""

import ast
import contextlib
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import django
from django.conf import settings
from django.core import signals
from django.db import connection, transaction
from flows import main
from recommended import application

SETTINGS = """
DATABASES = {{"default": {database!r}}}
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes"]
SECRET_KEY = "test"
"""
PROJECT_TESTS = """
import pytest
from django.contrib.auth.models import User
from django.db import connection

@pytest.mark.parametrize("commits", [pytest.param(commits, marks=pytest.mark.django_db(transaction=commits))
                                     for commits in (False, False, True, True)])
def test_rules(commits, worker_id):
    assert connection.settings_dict["NAME"] == "test-shop" + ("" if worker_id == "master" else "-" + worker_id)
    assert User.objects.create(username="ada") == User.objects.get()
    assert connection.cursor().execute("PRAGMA edition").fetchall() == [({edition},)]
"""


def database_of(shop, **options):
    hosts = [node.http_addr for node in shop.cluster.nodes]
    options |= {"tls": True, "ca": shop.cluster.nodes[0].ca}
    login = {"USER": "shop", "PASSWORD": shop.secret, "OPTIONS": options}
    return {"ENGINE": "rqlitepp.django", "HOST": hosts, "NAME": "shop", **login}


def pytest_follows_the_applications_edition():
    def pytest(expected, *arguments, **options):
        Path(folder, "site_settings.py").write_text(SETTINGS.format(database=database_of(shop, **options)))
        Path(folder, "test_site.py").write_text(PROJECT_TESTS.format(edition=expected))
        command = [sys.executable, "-B", "-m", "pytest", "--ds=site_settings", "-q", "--tb=line", *arguments]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        return done.stdout + done.stderr

    def check(expected, *arguments, **options):
        assert re.search(r"^4 passed in", output := pytest(expected, *arguments, **options), re.M), output[-3000:]

    def databases():
        return {one["name"] for one in shop.cluster.any().json("GET", "/databases")["databases"]} - {"main", "shop"}

    with application() as shop, tempfile.TemporaryDirectory() as folder:
        shop.cluster.shell("-D", "shop", "-e", "CREATE TABLE orders(item); INSERT INTO orders VALUES('tea')")
        for arguments, names in (((), "test-shop"), (("-n2",), "test-shop-gw*")):
            grant = f".grant shop databases@{names} all@{names}"
            assert f" {grant}\n" in (output := pytest(2, *arguments, "--tb=short")), output[-3000:]
            shop.cluster.shell("-e", grant)
            check(2, *arguments)
        assert not databases()
        check(2, "-n2", "--reuse-db", edition=2)
        assert databases() == {"test-shop-gw0", "test-shop-gw1"}
        shop.cluster.shell("-D", "shop", "-e", ".edition 1")
        check(1, "-n2", "--reuse-db")
        check(2, "-n2", edition=2)
        assert not databases() and shop.rows("SELECT * FROM orders") == [["tea"]]
        assert shop.rows("PRAGMA edition") == [[1]]


@contextlib.contextmanager
def request():
    signals.request_started.send(None)
    yield connection.cursor()
    signals.request_finished.send(None)


def a_kept_connection_survives_failovers_and_restarts():
    def visit():
        with request() as cursor, transaction.atomic():
            cursor.execute("SELECT n FROM visits WHERE id = 1 FOR UPDATE")
            cursor.execute("UPDATE visits SET n = %s WHERE id = 1", [cursor.fetchone()[0] + 1])
        with request() as cursor:
            cursor.execute("UPDATE visits SET n = n + 1")
        assert connection.connection is kept

    def restart_all():
        for node in shop.cluster.nodes:
            node.kill()
        shop.cluster.start()

    with application() as shop:
        settings.configure(DATABASES={"default": ast.literal_eval(shop.setting("Django"))})
        django.setup()
        with request() as cursor:
            cursor.execute("CREATE TABLE visits(id INTEGER PRIMARY KEY AUTOINCREMENT, n)")
            cursor.execute("INSERT INTO visits VALUES(1, 0)")
        kept = connection.connection
        events = [shop.kill_leader, shop.cluster.start, *(node.restart for node in shop.cluster.nodes), restart_all]
        for event in events:
            event()
            visit()
        assert shop.rows("SELECT n FROM visits") == [[2 * len(events)]]


main([], [pytest_follows_the_applications_edition, a_kept_connection_survives_failovers_and_restarts])

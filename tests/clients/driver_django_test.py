"""The Python driver under Django's own tests, compared with a SQLite file, and in a new project."""

import datetime
import os
import random
import re
import subprocess
import sys
import tarfile
import tempfile
import zoneinfo
from pathlib import Path

import django
import rqlitepp
from django.conf import settings as django_settings
from django.db.utils import ConnectionHandler
from flows import FOLLOWER, SINGLE, main, own_cluster
from manual import driver_example
from rqlitepp._time_zones import offset_template

LABELS = "schema migrations transactions lookup aggregation aggregation_regress db_functions expressions".split()
# Each passes on a file. They use a backreference, look for the word "extract" in the SQL, or expect an added column to
# lose its default (docs/develop/schema-changes.md).
EXPECTED_FAILURES = {"lookup.tests.LookupTests.test_regex_backreferencing"} | {
    f"db_functions.datetime.test_extract_trunc.{case}.test_extract_year_{lookup}_lookup"
    for case in ("DateFunctionTests", "DateFunctionWithTimeZoneTests")
    for lookup in ("exact", "greaterthan", "lessthan")
}
EXPECTED_FAILURES |= {
    f"schema.tests.SchemaTests.test_add_{case}"
    for case in ("field_default_dropped", "field_default_nullable", "textfield_default_nullable")
}
SETTINGS = """
DATABASES = {alias: %s for alias in ("default", "other")}
SECRET_KEY = "test"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
USE_TZ = False
"""
PROJECT_TESTS = r"""
import functools, itertools, operator, re, unittest
from django.contrib.auth.models import User
from django.db import connection, models
from django.test import TestCase, TransactionTestCase
from rqlitepp.django import run_transaction

class Users(TestCase):
    def test_login(self):
        self.client.force_login(User.objects.create_superuser("ada"))
        self.assertContains(self.client.get("/admin/auth/user/"), "ada")
        self.assertEqual(connection.settings_dict["NAME"], "test-shop")

    def test_regex_classes_match_as_in_python(self):
        names = ["Müller", "a_1", "٣", "a\u00a0b", "-", "\\w", "]"]
        User.objects.bulk_create(User(username=name) for name in names)
        for pattern in r"^\w+$ \W \d ^\D+$ \s ^\S+$ ^[\w.-]+$ ^[^\W\d_]+$ [\s\S] \\w []\d] ^\w{1,255}$".split():
            found = {user.username for user in User.objects.filter(username__regex=pattern)}
            self.assertEqual(found, set(filter(re.compile(pattern).search, names)), pattern)

    def test_large_counts_and_long_texts_stay_within_the_limits_of_a_regex(self):
        names = ["Müller", "sk", "東京²", "٣4", "€", "é b", "é" * 20_000, "é-" + "a" * 350_000]
        User.objects.bulk_create(User(username=name) for name in names)
        patterns = r"^\w{1,1000}$ ^(\w{1,30}\s?){1,30}$ ^[^\W\d]{1,900}$ ^\d{2}\W{0,300}$ \w{255} \w{10} é-\w{600}"
        for pattern, lookup in itertools.product(patterns.split(), ("regex", "iregex")):
            found = {user.username for user in User.objects.filter(**{f"username__{lookup}": pattern})}
            candidates = names[:-2] if "(" in pattern else names  # Python would backtrack on the long ones
            self.assertTrue(found == set(filter(re.compile(pattern).search, candidates)), pattern)

    @unittest.skipUnless(hasattr(models, "BitOr"), "needs Django 6.1")
    def test_bit_aggregates(self):
        keys = [-(2**63) + 5, -3, 7, 2**62 + 1]
        User.objects.bulk_create(User(id=key, username=key) for key in keys)
        operators = {models.BitOr: operator.or_, models.BitAnd: operator.and_, models.BitXor: operator.xor}
        for kind, combine in operators.items():
            self.assertEqual(User.objects.aggregate(v=kind("id"))["v"], functools.reduce(combine, keys))
            running = User.objects.order_by("id").annotate(v=models.Window(kind("id"), order_by="id"))
            self.assertEqual([user.v for user in running], list(itertools.accumulate(keys, combine)))

class Commits(TransactionTestCase):
    def test_run_transaction(self):
        self.assertEqual(run_transaction(lambda: User.objects.create_user("bob")), User.objects.get())
"""


def run_suite(source, database):
    """The number of tests, and the messages of those that failed."""
    (source / "tests" / "our_settings.py").write_text(SETTINGS % database)
    command = [sys.executable, "runtests.py", "--settings=our_settings", "--parallel=1", "--noinput", *LABELS]
    output = subprocess.run(command, cwd=source / "tests", capture_output=True, text=True, check=False).stderr
    count = re.search(r"^Ran (\d+) tests", output, re.M)
    assert count, output[-3000:]
    reports = [part.split("\n" + "-" * 70 + "\nRan ")[0].strip() for part in output.split("=" * 70 + "\n")[1:]]
    print("    ", count[0] + ":", re.findall(r"^(?:OK|FAILED).*", output, re.M)[-1])
    return int(count[1]), {re.search(r"\(([\w.]+)\)", report)[1]: report[-600:] for report in reports}


def own_tests_of_django():
    with tempfile.TemporaryDirectory() as folder, tarfile.open(f"django-{django.__version__}.tar.gz") as archive:
        archive.extractall(folder)
        [source] = Path(folder).iterdir()
        total, on_file = run_suite(source, '{"ENGINE": "django.db.backends.sqlite3", "TEST": {"NAME": alias + ".db"}}')
        count, failed = run_suite(source, f'{{"ENGINE": "rqlitepp.django", "HOST": "{SINGLE}", "NAME": alias}}')
    only_here = failed.keys() - on_file.keys()
    for name in sorted(only_here - EXPECTED_FAILURES):
        print("    ", name, failed[name], sep="\n")
    assert count == total and only_here == EXPECTED_FAILURES, only_here ^ EXPECTED_FAILURES


def a_new_project_migrates_and_tests():
    with tempfile.TemporaryDirectory() as folder:

        def python(*arguments, **options):
            done = subprocess.run([sys.executable, *arguments], cwd=folder, capture_output=True, text=True, **options)
            assert done.returncode == 0, done.stderr[-2000:]
            return done.stdout + done.stderr

        rqlitepp.create_database(f"rqlite://{FOLLOWER}/shop?edition=2")
        python("-m", "django", "startproject", "site1", ".")
        with Path(folder, "site1", "settings.py").open("a") as settings:
            settings.write(driver_example("Django", "develop/python.md").replace("localhost:4001", FOLLOWER))
        Path(folder, "site1", "tests.py").write_text(PROJECT_TESTS)
        python("manage.py", "migrate")
        python("manage.py", "createsuperuser", "--noinput", "--username=real", "--email=real@example.com")
        assert "Ran 5 tests" in python("manage.py", "test")
        assert "auth_user" in python("manage.py", "inspectdb")
        path = os.path.dirname(os.environ["RQLITED_PATH"]) + os.pathsep + os.environ["PATH"]
        shell = ["manage.py", "dbshell", "--", "-m", "csv", "-e", "SELECT username FROM auth_user"]
        assert python(*shell, env={**os.environ, "PATH": path}).split() == ["username", "real"]


def time_zones_agree_with_zoneinfo():
    dice, connection = random.Random(1), rqlitepp.connect(f"rqlite://{SINGLE}")
    names = "America/New_York America/Santiago Europe/London Australia/Lord_Howe Africa/Casablanca Africa/Cairo"
    for name in f"{names} Asia/Gaza Asia/Kathmandu Pacific/Apia Etc/GMT-3".split():
        zone = zoneinfo.ZoneInfo(name)
        years = [2, 1847, 1883, 1945, 1970, 2010, 2011, 2026, 2037, 2099, 2100, 2101, 2400, 9998]
        years.append(dice.randrange(2, 9998))
        hours = [
            datetime.datetime(year, 1, 1, tzinfo=datetime.UTC) + datetime.timedelta(hours=hour)
            for year in years
            for hour in range(8784)
        ]
        changes = [
            b
            for a, b in zip(hours, hours[1:], strict=False)
            if a.astimezone(zone).utcoffset() != b.astimezone(zone).utcoffset()
        ]
        steps = [datetime.timedelta(seconds=seconds) for seconds in (-3601, -3600, -1801, -1800, -0.000001, 0)]
        instants = [instant + step for instant in changes + dice.sample(hours, 50) for step in steps]
        values = ", ".join(f"('{instant.replace(tzinfo=None)}')" for instant in instants)
        rows = connection.execute(f"SELECT {offset_template(name).format(t='column1')} FROM (VALUES {values})")
        for instant, (offset,) in zip(instants, rows, strict=True):
            assert offset == instant.astimezone(zone).utcoffset().total_seconds(), (name, instant, offset)


def health_check() -> None:
    django_settings.configure()
    with own_cluster(1) as cluster:
        database = {"ENGINE": "rqlitepp.django", "HOST": cluster.leader().http_addr, "OPTIONS": {"failover_timeout": 2}}
        connection = ConnectionHandler({"default": database})["default"]
        connection.ensure_connection()
        assert connection.is_usable()
        cluster.leader().kill()
        assert not connection.is_usable()


main([], [health_check, a_new_project_migrates_and_tests, time_zones_agree_with_zoneinfo, own_tests_of_django])

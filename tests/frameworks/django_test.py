"""Django with the printed settings for a secure cluster: its own migrations, locks, errors and a failover."""

import ast
import datetime
import io
import os
from concurrent.futures import ThreadPoolExecutor

import django
from application import application, run_tests
from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.db import IntegrityError, connection, transaction
from rqlitepp.django import run_transaction


def raises_integrity_error(function):
    try:
        with transaction.atomic():
            function()
    except IntegrityError:
        return True
    return False


def test_the_migrations_are_applied_once():
    call_command("migrate", stdout=(output := io.StringIO()))
    assert "No migrations to apply" in output.getvalue()
    call_command("check", database=["default"], fail_level="WARNING", stdout=output)
    assert shop.rows("SELECT type FROM pragma_table_info('auth_user') WHERE name = 'username'") == [["varchar(150)"]]


def test_values_return_as_they_were_stored():
    joined = datetime.datetime(2025, 1, 1, 2, tzinfo=datetime.UTC)  # still 2024 in Django's default time zone
    user = User.objects.create(username="Žofie", is_staff=True, date_joined=joined)
    user.groups.add(Group.objects.create(name="staff"))
    found = User.objects.get(groups__name="staff", username__regex=r"^\w+$", date_joined__year=2024)
    assert (found.pk, found.date_joined, found.last_login) == (user.pk, joined, None)
    assert found.is_staff is True


def test_constraints_are_enforced():
    user = User.objects.create(username="taken")
    assert raises_integrity_error(lambda: User.objects.create(username="taken"))
    assert raises_integrity_error(lambda: user.groups.add(999))


def test_locked_updates_need_no_retry():
    def append(_):
        with transaction.atomic():
            assert User.objects.exists()  # in a serializable mode, this read would make the write fail
            user = User.objects.select_for_update().get(username="counter")
            user.last_name += "x"
            user.save()
        connection.close()

    User.objects.create(username="counter")
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(append, range(12)))
    assert shop.rows("SELECT last_name FROM auth_user WHERE username = 'counter'") == [["x" * 12]]


def test_nowait_needs_row_locks():
    for has_row_locks in (True, False):
        connection.cursor().execute(f"PRAGMA row_locks={has_row_locks}")
        assert connection.features.has_select_for_update_nowait == has_row_locks
        if has_row_locks:
            with transaction.atomic():
                assert Group.objects.create(name="nowait") in Group.objects.select_for_update(nowait=True)


def test_a_transaction_survives_the_leader():
    with transaction.atomic():
        Group.objects.create(name="failover 1")
        shop.kill_leader()
        Group.objects.create(name="failover 2")
    run_transaction(lambda: Group.objects.create(name="failover 3"))
    assert shop.rows("SELECT count(*) FROM auth_group WHERE name LIKE 'failover%'") == [[3]]


if __name__ == "__main__":
    with application(edition=int(os.environ.get("RQ_EDITION", "2"))) as shop:
        installed = ["django.contrib.auth", "django.contrib.contenttypes"]
        settings.configure(DATABASES={"default": ast.literal_eval(shop.setting("Django"))}, INSTALLED_APPS=installed)
        django.setup()
        call_command("migrate", verbosity=0)
        User, Group = apps.get_model("auth.User"), apps.get_model("auth.Group")
        run_tests("Django", globals())

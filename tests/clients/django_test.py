"""Django with django-libsql, which speaks only WebSocket: the migrations of its bundled applications, and the ORM."""

import contextlib
import io
import itertools

import django
from django.conf import settings
from django.core.management import call_command
from django.db import connection, transaction
from flows import TEXT, main, raises
from libsql_client.dbapi2.types import Connection, Cursor

# As in docs/develop/libsql.md. Without these, the driver drops rows and skips COMMIT, whatever the server.
Cursor.fetchmany = lambda self, size=None: list(itertools.islice(self, size or self.arraysize))
track = Connection._update_in_transaction
Connection._update_in_transaction = lambda self, statement: (
    None if statement.sql.upper().startswith("ROLLBACK TO") else track(self, statement)
)

settings.configure(
    INSTALLED_APPS=["django.contrib." + name for name in ("contenttypes", "auth", "sessions", "sites", "flatpages")],
    DATABASES={"default": {"ENGINE": "libsql.db.backends.sqlite3", "NAME": "ws://unset"}},
    SITE_ID=1,
)
django.setup()
from django.contrib.auth.models import Group, Permission, User  # noqa: E402


@contextlib.contextmanager
def connected(address):
    connection.settings_dict["NAME"] = "ws://" + address
    try:
        yield
    finally:
        connection.close()


def migrate(*target):
    call_command("migrate", *target, stdout=io.StringIO())


def migrations(address):
    with connected(address):
        migrate()
        User.objects.create(username="kept").groups.add(Group.objects.create(name=TEXT))
        migrate("auth", "0006")  # backward and forward, each step rebuilds a table that others refer to
        migrate()
        call_command("migrate", "--check")
        assert [group.name for group in User.objects.get(username="kept").groups.all()] == [TEXT]
        assert Permission.objects.filter(codename="add_flatpage").exists()


def orm(address):
    with connected(address):
        with transaction.atomic():
            user = User.objects.create(username="outer")
            with contextlib.suppress(ZeroDivisionError), transaction.atomic():
                User.objects.create(username="inner")
                raise ZeroDivisionError
            assert User.objects.filter(username="inner").update(first_name="x") == 0
        connection.close()  # the next query reconnects, and sees only what was committed
        assert list(User.objects.filter(username__regex="^(out|inn)er$")) == [user]
        raises(Exception, lambda: User.objects.create(username="outer"), "UNIQUE constraint failed: auth_user.username")
        membership = User.groups.through.objects
        raises(Exception, lambda: membership.create(user=user, group_id=99), "FOREIGN KEY constraint failed")
        assert User.objects.get(pk=user.pk).date_joined == user.date_joined
        Group.objects.bulk_create(Group(name=f"bulk {i}") for i in range(250))
        assert len(Group.objects.filter(name__startswith="bulk")) == 250


main([migrations, orm])

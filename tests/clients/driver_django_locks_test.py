"""Django with READ COMMITTED, and select_for_update() in every mode."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import django
from django.conf import settings
from django.core import checks
from django.core.management import call_command
from django.db import IntegrityError, NotSupportedError, connection, models, transaction
from flows import SINGLE, main, raises
from locks import READ_COMMITTED, Database

settings.configure(
    DATABASES={"default": {"ENGINE": "rqlitepp.django", "HOST": SINGLE}},
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth", "__main__"],
    DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
)
django.setup()
OTHER_MODES = (None, "DEFERRED", "IMMEDIATE", "EXCLUSIVE", "CONCURRENT")


class Account(models.Model):
    name = models.TextField(unique=True)
    balance = models.IntegerField(default=0)
    parent = models.ForeignKey("self", models.CASCADE, null=True)

    class Meta:
        db_table = "account"


accounts = Account.objects
LOCKING = {
    "get": lambda: accounts.select_for_update().get(name="a"),
    "first": lambda: accounts.select_for_update(skip_locked=True).first(),
    "exists": lambda: accounts.select_for_update(no_key=True).exists(),
    "of": lambda: list(accounts.select_related("parent").select_for_update(of=["self", "parent"])),
    "values": lambda: list(accounts.select_for_update(of=["self"]).values_list("name")),
    "iterator": lambda: list(accounts.select_for_update().iterator()),
    "subquery": lambda: list(accounts.filter(id__in=accounts.select_for_update().values("id")[:1])),
    "update": lambda: accounts.filter(id__in=accounts.select_for_update().values("id")[:1]).update(balance=1),
}


def use(mode=READ_COMMITTED):
    database = Database()
    connection.close()
    connection.settings_dict.update(NAME=database.name, OPTIONS={"transaction_mode": mode})
    with connection.schema_editor() as editor:
        editor.create_model(Account)
    accounts.create(name="a")
    return database


def check_read_committed(database):
    before = accounts.get().balance
    database.run("UPDATE account SET balance = balance + 1")
    assert accounts.get().balance == before + 1 and not database.is_locked()
    accounts.create(name="b")
    assert accounts.count() == 2 and database.is_locked()


def queries_see_each_commit_until_the_first_write():
    for spelling in (READ_COMMITTED, "read_committed"):
        database = use(spelling)
        with transaction.atomic():
            with transaction.atomic():
                check_read_committed(database)
            transaction.set_rollback(True)
        assert database.run("SELECT name FROM account") == ["a"] and not database.is_locked()


def manual_transactions_have_the_mode_too():
    for block in (contextlib.nullcontext, transaction.atomic):
        database = use()
        transaction.set_autocommit(False)
        with block():
            check_read_committed(database)
        transaction.rollback()
        transaction.set_autocommit(True)
        assert database.run("SELECT name FROM account") == ["a"]


def select_for_update_locks_inside_atomic():
    for mode in (READ_COMMITTED, *OTHER_MODES):
        database = use(mode)
        for name, query in LOCKING.items():
            with transaction.atomic():
                assert accounts.count() == 1 and database.is_locked() == (mode in ("IMMEDIATE", "EXCLUSIVE"))
                assert query() and database.is_locked(), (mode, name)


def only_read_committed_refuses_nowait_and_locks_outside_atomic():
    nowait = transaction.atomic(lambda: accounts.select_for_update(nowait=True).get())
    for mode in OTHER_MODES:
        database = use(mode)
        for query in (*LOCKING.values(), nowait):
            assert query() and not database.is_locked()
    use()
    raises(NotSupportedError, nowait, "NOWAIT")
    for query in LOCKING.values():
        raises(transaction.TransactionManagementError, query, "outside of a transaction")


def get_or_create_finds_the_row_of_the_winner():
    def lose_the_race():
        database.run("INSERT INTO account(name, balance) VALUES('b', 7)")
        return 0

    database = use()
    with transaction.atomic():
        account, created = accounts.get_or_create(name="b", defaults={"balance": lose_the_race})
    assert (account.balance, created) == (7, False)


def a_deleted_row_is_not_mistaken_for_its_successor():
    @transaction.atomic
    def request():
        stale = accounts.get()
        database.run("DELETE FROM account")
        database.run("INSERT INTO account(name, balance) VALUES('successor', 0)")
        assert accounts.filter(id=stale.id).update(balance=1) == 0
        accounts.create(name="child", parent=stale)

    database = use()
    raises(IntegrityError, request, "FOREIGN KEY")
    assert [one.name for one in accounts.all()] == ["successor"] and not database.is_locked()


def workers_neither_fail_nor_lose_updates():
    def work(_):
        with contextlib.closing(connection):
            for number in range(5):
                with transaction.atomic():
                    accounts.get(name="a")
                    all_have_read.wait()
                    account = accounts.select_for_update().get(name="a")
                    account.balance += 1
                    account.save()
                    accounts.update_or_create(name=str(number))

    use()
    all_have_read = threading.Barrier(6, timeout=120)
    with ThreadPoolExecutor(6) as pool:
        list(pool.map(work, range(6)))
    assert (accounts.get(name="a").balance, accounts.count()) == (30, 6)


def only_models_without_autoincrement_cause_a_warning():
    for mode in (READ_COMMITTED, None):
        database = use(mode)
        call_command("migrate", verbosity=0)
        database.run("CREATE TABLE unrelated(id INTEGER PRIMARY KEY)")
        assert checks.run_checks(databases=["default"]) == []
        database.run("DROP TABLE account")
        database.run("CREATE TABLE account(id integer PRIMARY KEY)")
        found = [(one.id, ": account." in one.msg) for one in checks.run_checks(databases=["default"])]
        assert found == ([("rqlitepp.W001", True)] if mode else [])


if __name__ == "__main__":
    main(
        [],
        [
            queries_see_each_commit_until_the_first_write,
            manual_transactions_have_the_mode_too,
            select_for_update_locks_inside_atomic,
            only_read_committed_refuses_nowait_and_locks_outside_atomic,
            get_or_create_finds_the_row_of_the_winner,
            a_deleted_row_is_not_mistaken_for_its_successor,
            workers_neither_fail_nor_lose_updates,
            only_models_without_autoincrement_cause_a_warning,
        ],
    )

"""Django's migrations alter tables in place, with the same result as on a SQLite file."""

import datetime
import decimal
import functools
import itertools
import os
import random
import uuid

import django
import rqlitepp
from django.conf import settings
from django.db import IntegrityError, connection, connections, migrations, models
from django.db.migrations.state import ProjectState
from django.test.utils import CaptureQueriesContext
from flows import SINGLE, main, raises
from schemas import assert_same, describe

OURS = {"ENGINE": "rqlitepp.django", "HOST": SINGLE, "OPTIONS": {"transaction_mode": "CONCURRENT"}}
settings.configure(DATABASES={"default": OURS, "file": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
django.setup()
numbers = itertools.count()
FIELDS = [
    (models.CharField, {"max_length": 10}, ["", "it's", "007"]),
    (models.CharField, {"max_length": 30}, ["a, b", "NOT NULL"]),
    (models.TextField, {}, ["é\n"]),
    (models.TextField, {"db_collation": "nocase"}, ["A"]),
    (models.IntegerField, {}, [0, -1]),
    (models.BigIntegerField, {}, [2**63 - 1, -(2**63)]),
    (models.PositiveIntegerField, {}, [1]),
    (models.BooleanField, {}, [True, False]),
    (models.FloatField, {}, [1.0, -0.25]),
    (models.DecimalField, {"max_digits": 5, "decimal_places": 2}, [decimal.Decimal("1.50"), decimal.Decimal("2.00")]),
    (models.DateField, {}, [datetime.date(2024, 2, 29)]),
    (models.UUIDField, {}, [uuid.UUID(int=5)]),
    (models.BinaryField, {}, [b"", b"a"]),
    (models.JSONField, {}, [{"a": "?"}]),
    (models.ForeignKey, {"to": "shop.Customer", "on_delete": models.CASCADE}, [1, 99]),
]


def create(name, **fields):
    return migrations.CreateModel(name, [("id", models.AutoField(primary_key=True)), *fields.items()])


class Shop:
    def __init__(self, alias="default"):
        self.connection, self.state = connections[alias], ProjectState()
        self.connection.close()
        if alias == "default":
            self.connection.settings_dict["NAME"] = name = f"shop{next(numbers)}"
            rqlitepp.create_database(f"rqlite://{SINGLE}/{name}")
        self.connection.connect()
        customer = models.ForeignKey("shop.Customer", models.CASCADE)
        self.migrate(
            create("Customer"),
            create("Order", customer=customer, status=models.CharField(max_length=10, null=True)),
            migrations.RunSQL(
                "INSERT INTO shop_customer VALUES(1); INSERT INTO shop_order VALUES(1,1,'a'), (2,1,NULL)"
            ),
        )

    def migrate(self, *operations, **options):
        """Returns the SQL."""
        migration = migrations.Migration("test", "shop")
        migration.operations = operations
        self.connection.queries_log.clear()
        with CaptureQueriesContext(self.connection) as queries, self.connection.schema_editor(**options) as editor:
            state = migration.apply(self.state.clone(), editor)
        if editor.collect_sql:
            return "\n".join(editor.collected_sql)
        self.state = state
        return "\n".join(query["sql"] for query in queries)

    def describe(self):
        return describe(self.connection.connection, defaults=False)


def common_changes_neither_copy_nor_check_rows():
    ours, on_file = Shop(), Shop("file")
    for operation in (
        create("Coupon", order=models.ForeignKey("shop.Order", models.CASCADE)),
        migrations.AddField("Order", "gift", models.BooleanField(default=False)),
        migrations.AlterField("Order", "gift", models.BooleanField(default=True)),
        migrations.AlterField("Order", "gift", models.BooleanField(null=True, db_index=True)),
        migrations.AlterField("Order", "gift", models.BooleanField()),
        migrations.AddField("Order", "coupon", models.ForeignKey("shop.Coupon", models.CASCADE, null=True)),
        migrations.AlterField("Order", "status", models.CharField(max_length=20, default="new")),
        migrations.AlterField("Order", "customer", models.ForeignKey("shop.Customer", models.CASCADE, null=True)),
        migrations.AddConstraint("Order", models.CheckConstraint(condition=~models.Q(status__contains="%s"), name="c")),
        migrations.RemoveConstraint("Order", "c"),
        migrations.AddIndex("Order", models.Index(fields=["status"], name="i")),
        migrations.RemoveIndex("Order", "i"),
        migrations.RenameModel("Customer", "Client"),
    ):
        printed, sql = ours.migrate(operation, collect_sql=True), ours.migrate(operation)
        assert "BEGIN IMMEDIATE" in sql and "new__" not in sql + printed and "foreign_key_check" not in sql, sql
        on_file.migrate(operation)
        assert_same(ours.describe(), on_file.describe(), operation)


def orphans_are_found_and_the_lock_is_released():
    shop = Shop()
    shop.migrate(create("Empty"))
    before = shop.describe()
    for operation in (
        migrations.RunSQL("DELETE FROM shop_customer"),
        migrations.RunSQL("DROP TABLE shop_customer"),
        migrations.RunPython(lambda apps, _: apps.get_model("shop.Order").objects.update(customer=9)),
        migrations.RunPython(lambda *_: connection.connection.executemany("DELETE FROM shop_customer", [()])),
        migrations.AddField("Order", "other", models.ForeignKey("shop.Empty", models.CASCADE, default=1)),
        migrations.AlterField("Order", "customer", models.ForeignKey("shop.Empty", models.CASCADE)),
    ):
        raises(IntegrityError, lambda operation=operation: shop.migrate(operation), "invalid foreign key")
        assert not connection.connection.in_transaction and connection.transaction_mode == "CONCURRENT"
        assert connection.connection.execute("PRAGMA foreign_keys").fetchone() == (1,)
        assert_same(shop.describe(), before, operation)


def histories_that_rely_on_a_rebuild_still_work():
    ours, on_file = Shop(), Shop("file")
    for operation in (
        migrations.AddField("Order", "code", models.IntegerField(default=1, db_index=True)),
        migrations.RenameField("Order", "code", "old_code"),
        migrations.AddField("Order", "code", models.IntegerField(default=2, db_index=True)),
        migrations.RenameModel("Order", "Sale"),
        migrations.AddField("Sale", "gift", models.BooleanField(default=False)),
        create("Order", code=models.IntegerField(db_index=True)),
        migrations.SeparateDatabaseAndState(state_operations=[migrations.RemoveField("Sale", "gift")]),
        migrations.AddField("Sale", "gift", models.BooleanField(default=True)),
    ):
        ours.migrate(operation)
        on_file.migrate(operation)
        assert_same(ours.describe(), on_file.describe(), operation)


def random_changes_equal_those_on_a_file():
    dice, counts = random.Random(os.environ.get("RQ_COMMIT_SEED", "1")), {"in place": 0, "rebuilt": 0, "refused": 0}
    for _ in range(10):
        ours, on_file, kinds = Shop(), Shop("file"), {}
        for _ in range(30):
            name = dice.choice("abcde")
            index = (
                dice.randrange(len(FIELDS)) if name not in kinds else (kinds[name] + dice.randint(-1, 1)) % len(FIELDS)
            )
            kind, options, values = FIELDS[index]
            options = {**options, "null": dice.random() < 0.5, "db_index": dice.random() < 0.3}
            if default := dice.choice(["default", "default", "db_default", None]):
                options[default] = dice.choice(values)
            field = kind(unique=dice.random() < 0.05, **options)
            operation = (migrations.AlterField if name in kinds else migrations.AddField)("Order", name, field)
            if name in kinds and dice.random() < 0.15:
                operation = migrations.RemoveField("Order", name)
            try:
                on_file.migrate(operation)
            except IntegrityError as error:
                if on_file.connection.in_atomic_block:  # Django leaves it open after a failed check
                    on_file.connection.atomic_blocks[-1].__exit__(IntegrityError, error, None)
                # SQLite's ADD COLUMN reports a violated check as a general error.
                raises(django.db.DatabaseError, functools.partial(ours.migrate, operation))
                counts["refused"] += 1
            else:
                counts["rebuilt" if "new__" in ours.migrate(operation) else "in place"] += 1
                kinds[name] = index
                if isinstance(operation, migrations.RemoveField):
                    del kinds[name]
            assert_same(ours.describe(), on_file.describe(), (operation, options))
    print("    ", counts)


main(
    [],
    [
        common_changes_neither_copy_nor_check_rows,
        orphans_are_found_and_the_lock_is_released,
        histories_that_rely_on_a_rebuild_still_work,
        random_changes_equal_those_on_a_file,
    ],
)

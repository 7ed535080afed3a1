"""A Django application for move_test.py."""

import sys
import uuid

import django
from django.conf import settings
from django.contrib.auth import get_user_model
from django.core.management import call_command
from django.db import IntegrityError, connection, models
from django.db.models.functions import Now
from move_samples import COLUMNS, ROWS

SERVER, ADDRESS, *STEPS = sys.argv[1:]
HOST, PORT = ADDRESS.split(":")
DATABASES = {
    "postgresql": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": HOST,
        "PORT": PORT,
        "NAME": "postgres",
        "USER": "postgres",
    },
    "rqlite": {"ENGINE": "rqlitepp.django", "HOST": ADDRESS, "NAME": "main"},
}
settings.configure(
    DATABASES={"default": DATABASES[SERVER]}, INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth"]
)
django.setup()
User = get_user_model()


class Order(models.Model):
    id = models.UUIDField(primary_key=True)
    user = models.ForeignKey(User, models.CASCADE)
    at = models.DateTimeField(db_default=Now())
    day = models.DateField()
    opens = models.TimeField()
    term = models.DurationField()
    total = models.DecimalField(max_digits=10, decimal_places=2)
    paid = models.BooleanField()
    photo = models.BinaryField()
    details = models.JSONField()
    quantity = models.PositiveIntegerField(db_default=1)

    class Meta:
        app_label = "shop"
        unique_together = [("user", "at")]


def create():
    call_command("migrate", verbosity=0)
    with connection.schema_editor() as editor:
        editor.create_model(Order)
    if SERVER == "rqlite":
        for table in ("auth_permission", "django_content_type", "django_migrations"):
            connection.cursor().execute(f"DELETE FROM {table}")


def fill():
    user = User.objects.create(username="ann")
    User.objects.create(username="gone").delete()
    Order.objects.bulk_create(Order(user=user, **row) for row in ROWS)


def use():
    orders = Order.objects.order_by("id")
    print(*orders.values(), sep="\n")
    for name, values in COLUMNS.items():
        for lookup in ["exact"] if name == "details" else ["exact", "gte", "lt"]:
            print(name, lookup, [orders.filter(**{f"{name}__{lookup}": value}).count() for value in values])
    print(list(orders.values_list(models.F("at") + models.F("term"))), orders.aggregate(models.Sum("term")))
    for order in orders.all():
        order.save()
    print(orders.count(), User.objects.create(username="bob").pk)
    added = orders.create(user_id=1, id=uuid.UUID(int=5), **{k: v for k, v in ROWS[0].items() if k not in ("id", "at")})
    print(added.quantity, orders.latest("at").pk)
    for change in ({"quantity": -1}, {"user_id": 99}, {"at": ROWS[1]["at"]}, {"day": None}):
        try:
            print(orders.filter(pk=added.pk).update(**change))
        except IntegrityError:
            print("refused", change)
    call_command("migrate", "auth", "0008")
    call_command("migrate")
    with connection.schema_editor() as editor:
        editor.alter_unique_together(Order, [("user", "at")], [])
    print(orders.update(at=ROWS[0]["at"]), User.objects.create(username="eve").pk)
    with connection.schema_editor() as editor:
        editor.remove_field(Order, Order._meta.get_field("quantity"))


for step in STEPS:
    {"create": create, "fill": fill, "use": use}[step]()

"""Django and Alembic migrate a large table on three nodes from `rqlited init`, while an application uses it.

It fails if a request fails, if a read takes a second, if adding or lengthening a column pauses writes for a second, or
if the data is wrong afterward. Those limits depend on the machine, so this is a benchmark: ./dev bench migrations
"""

import argparse
import collections
import contextlib
import functools
import importlib
import multiprocessing
import random
import re
import subprocess
import sys
import tempfile
import time
import urllib.parse
from pathlib import Path

import django
import run as clients
from alembic_project import AlembicProject
from django.conf import settings
from django.core.management import call_command
from django.db import connection, transaction
from harness import BINARY, wait_for
from ports import free_ports

CUSTOMERS, HOT_ROWS, ROWS_PER_INSERT = 1000, 10, 50_000
LIMIT_SECONDS, THINK_SECONDS = 1.0, 0.02
MODELS = """
from django.db import models

class Customer(models.Model):
    pass

class Order(models.Model):
    customer = models.ForeignKey(Customer, models.CASCADE)
    status = models.CharField(max_length=10)
    total = models.IntegerField()
    visits = models.IntegerField()

class Visit(models.Model):
    order = models.ForeignKey(Order, models.CASCADE)
"""
MIGRATION = """
import rqlitepp
from django.db import migrations, models

def backfill(apps, editor):
    sql = "UPDATE shop_order SET points = points + total WHERE rowid BETWEEN :first AND :last"
    rqlitepp.backfill(editor.connection.connection, "shop_order", sql)

class Migration(migrations.Migration):
    atomic = {atomic}
    dependencies = [("shop", "{previous}")]
    operations = [migrations.{operation}]
"""
DJANGO = {
    "add a column": 'AddField("Order", "points", models.IntegerField(default=0))',
    "lengthen a column": 'AlterField("Order", "status", models.CharField(max_length=20))',
    "add an index": 'AddIndex("Order", models.Index(fields=["total"], name="by_total"))',
    "backfill": "RunPython(backfill)",
}
ALEMBIC = {
    "add a column": """
        with op.batch_alter_table("shop_order") as batch:
            batch.add_column(sa.Column("bonus", sa.Integer, nullable=False, server_default=sa.text("0")))
    """,
    "lengthen a column": """
        with op.batch_alter_table("shop_order") as batch:
            batch.alter_column("status", type_=sa.String(40))
    """,
    "add an index": 'op.create_index("by_status", "shop_order", ["status", "total"])',
    "backfill": """
        sql = "UPDATE shop_order SET bonus = bonus + total WHERE rowid BETWEEN :first AND :last"
        with op.get_context().autocommit_block():
            rqlitepp.backfill(op.get_bind().connection.dbapi_connection, "shop_order", sql)
    """,
}
Request = collections.namedtuple("Request", "kind begun ended error")


def start_cluster(resources):
    """Returns the application's URL."""
    hosts = ",".join(f"127.0.0.1:{free_ports(2)[0]}" for _ in range(3))
    init = [BINARY, "init", "-o", "cluster", "-hosts", hosts]
    printed = subprocess.check_output(init, text=True, stderr=subprocess.STDOUT)
    for name in ("n1", "n2", "n3"):
        command = [BINARY, "-config", f"cluster/{name}/rqlited.toml", f"./data-{name}"]
        with Path(clients.FOLDER, "large-tables", f"{name}.log").open("w") as log:
            resources.callback(resources.enter_context(subprocess.Popen(command, stdout=log, stderr=log)).kill)
    members = [Path(BINARY).with_name("rqlite"), "--profile", "cluster/admin.toml", "-m", "list", "-e", ".cluster"]

    def is_healthy():
        return subprocess.run(members, capture_output=True, check=False).stdout.count(b"|ok\n") == 3

    wait_for(is_healthy, "three healthy nodes", pause=0.2)
    return urllib.parse.urlsplit(re.search(r"rqlites://\S+", printed)[0])


def create_projects(url, mode):
    """Configures Django, and returns the Alembic project."""
    Path("shop/migrations").mkdir(parents=True)
    for package in ("shop", "shop/migrations"):
        Path(package, "__init__.py").touch()
    Path("shop", "models.py").write_text(MODELS)
    sys.path.insert(0, str(Path.cwd()))
    login, _, hosts = url.netloc.rpartition("@")
    options = {"tls": True, "ca": "cluster/ca.pem"}
    database = {"ENGINE": "rqlitepp.django", "HOST": hosts, "USER": url.username, "PASSWORD": url.password}
    settings.configure(
        DATABASES={"default": {**database, "OPTIONS": {**options, "transaction_mode": mode}}},
        INSTALLED_APPS=["shop"],
        DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
    )
    django.setup()
    manage("makemigrations")
    manage("migrate")
    first, *others = hosts.split(",")
    query = urllib.parse.urlencode({**options, "tls": "on", "host": others, "isolation_level": mode}, doseq=True)
    return AlembicProject("revisions", f"sqlite+rqlitepp://{login}@{first}?{query}")


def manage(command):
    importlib.invalidate_caches()
    call_command(command, verbosity=0)


def migrate_with_django(operation):
    earlier = sorted(Path("shop/migrations").glob("0*.py"))
    text = MIGRATION.format(atomic="RunPython" not in operation, previous=earlier[-1].stem, operation=operation)
    Path(f"shop/migrations/{len(earlier) + 1:04}_step.py").write_text(text)
    manage("migrate")


def fill(rows):
    series = "WITH RECURSIVE s(i) AS (SELECT ? UNION ALL SELECT i + 1 FROM s WHERE i < ?) "
    orders = f"""INSERT INTO shop_order(id, customer_id, status, total, visits)
                 SELECT i, 1 + i % {CUSTOMERS}, iif(i % 7, 'paid', 'new'), 1 + i * 7919 % 100003, 0 FROM s"""
    connection.connection.execute(series + "INSERT INTO shop_customer SELECT i FROM s", (1, CUSTOMERS))
    for first in range(1, rows + 1, ROWS_PER_INSERT):
        connection.connection.execute(series + orders, (first, min(first + ROWS_PER_INSERT - 1, rows)))


def serve(kind, number, options, stop, results):
    """One worker of the application. It never retries, and keeps the models from before the migrations."""
    shop, dice, requests = importlib.import_module("shop.models"), random.Random(number), []

    def read():
        # In these modes every transaction takes the write lock, so an application reads outside of them.
        with contextlib.nullcontext() if options.mode in ("IMMEDIATE", "EXCLUSIVE") else transaction.atomic():
            shop.Order.objects.get(id=dice.randint(1, options.rows)).visit_set.count()

    @transaction.atomic
    def write():
        customer = shop.Customer.objects.get(id=dice.randint(1, CUSTOMERS))
        order = shop.Order.objects.select_for_update().get(id=dice.randint(1, dice.choice([HOT_ROWS, options.rows])))
        order.visits += 1
        order.save()
        shop.Visit.objects.create(order=order)
        shop.Order.objects.create(customer=customer, status="new", total=0, visits=0)

    while not stop.wait(THINK_SECONDS):
        begun, failure = time.monotonic(), None
        try:
            {"read": read, "write": write}[kind]()
        except Exception as error:  # noqa: BLE001 - the report lists them
            failure = f"{type(error).__name__}: {error}"
        requests.append(Request(kind, begun, time.monotonic(), failure))
    results.put(requests)


def measure(name, migrate, options):
    """Runs the application around one step, and prints its row. Returns the committed writes and the problems."""
    connection.close()
    processes = multiprocessing.get_context("fork")
    stop, results = processes.Event(), processes.Queue()
    kinds = ["read", "write"] * options.workers
    for number, kind in enumerate(kinds):
        processes.Process(target=serve, args=(kind, f"{name} {number}", options, stop, results), daemon=True).start()
    time.sleep(1)
    begun = time.monotonic()
    migrate()
    seconds = time.monotonic() - begun
    time.sleep(2 + min(seconds / 2, 15))  # followers and checkpoints finish later
    stop.set()
    requests = [request for _ in kinds for request in results.get(timeout=900)]
    errors = collections.Counter(request.error for request in requests if request.error)
    read, write = (
        max(request.ended - request.begun for request in requests if request.kind == kind and request.ended > begun)
        for kind in ("read", "write")
    )
    print(f"| {name} | {seconds:.2f} | {len(requests)} | {errors.total()} | {read:.2f} | {write:.2f} |", flush=True)
    problems = [f"{count} times {error}" for error, count in errors.most_common(5)]
    if read >= LIMIT_SECONDS:
        problems.append(f"a read took {read:.2f} s")
    if write >= LIMIT_SECONDS and name.endswith("column"):
        problems.append(f"a write took {write:.2f} s")
    writes = sum(request.kind == "write" and not request.error for request in requests)
    return writes, [f"{name}: {problem}" for problem in problems]


def verify(rows, writes):
    expected = {
        "SELECT count(*), sum(visits), sum(points <> total OR bonus <> total) FROM shop_order": (
            rows + writes,
            writes,
            0,
        ),
        "SELECT count(*) FROM shop_visit": (writes,),
        "SELECT type FROM pragma_table_info('shop_order') WHERE name = 'status'": ("VARCHAR(40)",),
        "SELECT count(*) FROM pragma_index_list('shop_order')": (3,),
    }
    actual = {sql: connection.cursor().execute(sql).fetchone() for sql in expected}
    return [f"{sql} gave {actual[sql]}, not {row}" for sql, row in expected.items() if actual[sql] != row]


def main(options):
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder), contextlib.ExitStack() as resources:
        alembic = create_projects(start_cluster(resources), options.mode)
        fill(options.rows)
        print(
            f"{options.rows:,} rows, {options.mode}, {options.workers} readers and as many writers; times in seconds\n"
        )
        print("| Step | Duration | Requests | Failed | Longest read | Longest write |\n|---|---|---|---|---|---|")
        outcomes = [measure("No migration", lambda: None, options)]
        for tool, migrate, steps in (("Django", migrate_with_django, DJANGO), ("Alembic", alembic.upgrade, ALEMBIC)):
            for step, code in steps.items():
                outcomes.append(measure(f"{tool}: {step}", functools.partial(migrate, code), options))
        problems = [problem for _, found in outcomes for problem in found]
        problems += verify(options.rows, sum(writes for writes, _ in outcomes))
    print("\n".join(f"FAIL {problem}" for problem in problems) or "ok   all limits were met, and the data is correct")
    return 1 if problems else 0


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="./dev bench migrations", description=__doc__)
    parser.add_argument("--rows", type=int, default=5_000_000, help="rows of the table (%(default)s)")
    parser.add_argument("--mode", type=str.upper, default="READ COMMITTED", help="transaction mode (%(default)s)")
    parser.add_argument("--workers", type=int, default=2, help="readers, and as many writers (%(default)s)")
    arguments = parser.parse_args()
    if arguments.rows < HOT_ROWS or arguments.workers < 1:
        parser.error(f"it needs at least {HOT_ROWS} rows and one worker")
    sys.exit(main(arguments))

"""A Django shop with one transaction per request and no retries, on three nodes and on PostgreSQL with two standbys.

Rates are successful requests per second, as medians of alternating runs. Failures include those of the warm-up.
"""

import argparse
import contextlib
import itertools
import multiprocessing
import random
import statistics
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, field

import django
from django.conf import settings
from django.db import DatabaseError, connections, models, transaction
from django.db.models import Count, F, Sum
from django_comparison import PAUSE_SECONDS, WARMUP_SECONDS, pause, start_both
from psycopg import IsolationLevel

WORKERS = 16
PRODUCTS, CUSTOMERS, TAGS = 100, 1000, 1000
SLOW_EVERY, SLOW_SECONDS = 100, 2
OURS, THEIRS = "default", "postgres"
SYSTEMS = {"Edition 2": OURS, "Single lock": OURS, "PostgreSQL": THEIRS}

settings.configure(
    DATABASES={OURS: {"ENGINE": "rqlitepp.django"}, THEIRS: {"ENGINE": "django.db.backends.postgresql"}},
    INSTALLED_APPS=["__main__"],
    DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
)
django.setup()


@dataclass
class Mix:
    title: str
    reads: float = 0
    goals: tuple = (0, 0)  # the ratios to PostgreSQL in edition 2, and without its row locks
    has_slow_requests: bool = False
    outside_writers: int = 0
    serial_workers: int = 0  # in `immediate`, or SERIALIZABLE on PostgreSQL


MIXES = {
    "reads90": Mix("90 % reads", 0.9, (0.8, 0.9)),
    "reads70": Mix("70 % reads", 0.7, (0.8, 0.55)),
    "writes": Mix("Only writes", 0, (0.8, 0.15)),
    "slow": Mix("Only writes, 1 % slow", has_slow_requests=True),
    "outside": Mix("Only writes, 1 % slow, 10 outside writes/s", has_slow_requests=True, outside_writers=10),
    "serial": Mix("Only writes, 1 % slow, 2 serializable workers", has_slow_requests=True, serial_workers=2),
}


class Product(models.Model):
    sold = models.IntegerField(default=0)


class Customer(models.Model):
    is_subscribed = models.BooleanField(default=False)
    credit = models.IntegerField(default=0)


class Order(models.Model):
    customer = models.ForeignKey(Customer, models.CASCADE)


class Item(models.Model):
    order = models.ForeignKey(Order, models.CASCADE)
    product = models.ForeignKey(Product, models.CASCADE)


class Review(models.Model):
    product = models.ForeignKey(Product, models.CASCADE)


class Tag(models.Model):
    number = models.IntegerField(unique=True)


MODELS = [Product, Customer, Order, Item, Review, Tag]


# Each request returns what it has written, as keys of stored().


def browse(db, dice):
    customer = Customer.objects.using(db).get(id=dice.randint(1, CUSTOMERS))
    Product.objects.using(db).get(id=dice.randint(1, PRODUCTS))
    list(customer.order_set.order_by("-id")[:10])
    return []


def order(db, dice):
    product = Product.objects.using(db).get(id=dice.randint(1, PRODUCTS))
    new = Order.objects.using(db).create(customer_id=dice.randint(1, CUSTOMERS))
    new.item_set.create(product=product)
    Product.objects.using(db).filter(id=product.id).update(sold=F("sold") + 1)
    return [("order", new.id, new.customer_id, product.id), ("sold", product.id)]


def subscribe(db, dice):
    customer = Customer.objects.using(db).get(id=dice.randint(1, CUSTOMERS))
    customer.is_subscribed = True
    customer.save(update_fields=["is_subscribed"])
    return [("subscribed", customer.id)]


def add_credit(db, dice):
    customer = Customer.objects.using(db).select_for_update().get(id=dice.randint(1, CUSTOMERS))
    customer.credit += 1
    customer.save()
    return [("credit", customer.id)]


def tag(db, dice):
    found, created = Tag.objects.using(db).get_or_create(number=dice.randrange(TAGS))
    return [("tag", found.id, found.number)] if created else []


def review(db, dice):
    product = Product.objects.using(db).get(id=dice.randint(1, PRODUCTS))
    new = product.review_set.create()
    assert new in product.review_set.order_by("-id")[:100], "a request did not see its own write"
    return [("review", new.id, product.id)]


WRITES = [order, subscribe, add_credit, tag, review]


def stored(db):
    queries = {
        "order": Order.objects.values_list("id", "customer", "item__product").annotate(n=Count("*")),
        "sold": Product.objects.values_list("id").annotate(n=Sum("sold")),
        "subscribed": Customer.objects.filter(is_subscribed=True).values_list("id").annotate(n=Count("*")),
        "credit": Customer.objects.values_list("id").annotate(n=Sum("credit")),
        "tag": Tag.objects.values_list("id", "number").annotate(n=Count("*")),
        "review": Review.objects.values_list("id", "product").annotate(n=Count("*")),
    }
    return Counter({(kind, *key): count for kind, query in queries.items() for *key, count in query.using(db)})


def verify(db, written):
    expected = Counter({key: 1 if key[0] == "subscribed" else count for key, count in written.items()})
    if (found := stored(db)) != expected:
        sys.exit(f"{connections[db].display_name} lacks {expected - found}, and should not have {found - expected}")


@dataclass
class Outcome:
    rate: float = 0
    written: Counter = field(default_factory=Counter)
    errors: Counter = field(default_factory=Counter)
    serial: Counter = field(default_factory=Counter)  # the requests of serial workers, by whether they succeeded
    leader_cpu_ms: float = 0  # per request; only of a whole run

    def __add__(self, other):
        return Outcome(
            self.rate + other.rate, self.written + other.written, self.errors + other.errors, self.serial + other.serial
        )


def work(db, mix, seed, start, options):
    dice, outcome, end = random.Random(seed), Outcome(), start + options.seconds
    numbers = itertools.count(seed * SLOW_EVERY // WORKERS)  # random slow requests would need much longer runs
    if is_serial := seed % WORKERS < mix.serial_workers:
        mode = {"transaction_mode": "immediate"} if db == OURS else {"isolation_level": IsolationLevel.SERIALIZABLE}
        connections[db].settings_dict["OPTIONS"].update(mode)
    with contextlib.closing(connections[db]), connections[db].execute_wrapper(pause):
        while time.monotonic() < end:
            request = browse if dice.random() < mix.reads else dice.choice(WRITES)
            try:
                with transaction.atomic(db):
                    written = request(db, dice)
                    if mix.has_slow_requests and next(numbers) % SLOW_EVERY == 0:
                        time.sleep(SLOW_SECONDS)
                    if options.pause_commit:
                        time.sleep(PAUSE_SECONDS)
            except DatabaseError as error:
                outcome.errors[f"{request.__name__}: {error}"] += 1
                outcome.serial[False] += is_serial
            else:
                outcome.serial[True] += is_serial
                outcome.written.update(written)
                outcome.rate += (start <= time.monotonic() < end) / options.seconds
    return outcome


def sleep_until(moment):
    time.sleep(max(0, moment - time.monotonic()))


def write_outside(db, seed, start, options):
    """One update a second without a transaction. It catches up after a wait."""
    dice, outcome = random.Random(f"outside {seed}"), Outcome()
    with contextlib.closing(connections[db]):
        for second in range(-WARMUP_SECONDS, options.seconds):
            sleep_until(start + second + dice.random())
            try:
                Customer.objects.using(db).filter(id=(key := dice.randint(1, CUSTOMERS))).update(credit=F("credit") + 1)
                outcome.written["credit", key] += 1
            except DatabaseError as error:
                outcome.errors[f"outside write: {error}"] += 1
    return outcome


def leader_cores(cluster, start, seconds):
    """The leadership can move between runs, so the busiest node counts."""
    sleep_until(start)
    before = {node: node.cpu_seconds() for node in cluster.nodes}
    sleep_until(start + seconds)
    return max(node.cpu_seconds() - before[node] for node in cluster.nodes) / seconds


def measure(system, all_servers, mix, run, options):
    servers = all_servers[db := SYSTEMS[system]]
    all_servers[OURS].set_row_locks(system == "Edition 2")
    with connections[db].schema_editor() as editor:
        for model in MODELS:
            editor.create_model(model)
    for model, count in ((Product, PRODUCTS), (Customer, CUSTOMERS)):
        model.objects.using(db).bulk_create(model() for _ in range(count))
    connections.close_all()  # the workers must not inherit a connection
    servers.settle()
    start = time.monotonic() + WARMUP_SECONDS
    with ProcessPoolExecutor(WORKERS + mix.outside_writers, multiprocessing.get_context("fork")) as pool:
        workers = [pool.submit(work, db, mix, run * WORKERS + number, start, options) for number in range(WORKERS)]
        workers += [pool.submit(write_outside, db, (run, n), start, options) for n in range(mix.outside_writers)]
        cores = leader_cores(servers, start, options.seconds) if db == OURS else 0
    outcome = sum((worker.result() for worker in workers), Outcome())
    outcome.leader_cpu_ms = outcome.rate and 1000 * cores / outcome.rate
    verify(db, outcome.written)
    with connections[db].schema_editor() as editor:
        for model in reversed(MODELS):
            editor.delete_model(model)
    return outcome


def start_servers(folder, cleanup, options):
    cluster, postgres = start_both(folder, cleanup)
    connections[THEIRS].settings_dict.update(postgres.django_settings())
    connections[OURS].settings_dict.update(cluster.django_settings())
    if options.mode:
        connections[OURS].settings_dict["OPTIONS"]["transaction_mode"] = options.mode
    return {OURS: cluster, THEIRS: postgres}


def report(mix, runs):
    """Returns whether the goals are met."""
    rates, are_met = {system: statistics.median(run[system].rate for run in runs) for system in SYSTEMS}, True
    for system, goal in itertools.zip_longest(SYSTEMS, mix.goals):
        failed, ratio = sum(run[system].errors.total() for run in runs), rates[system] / rates["PostgreSQL"]
        cpu = statistics.median(run[system].leader_cpu_ms for run in runs)
        are_met &= (is_met := not goal or ratio >= goal and not failed)
        cells = [mix.title, system, f"{rates[system]:.0f}/s", str(failed), cpu and f"{cpu:.2f} ms", f"{ratio:.3f}"]
        if serial := sum((run[system].serial for run in runs), Counter()):
            cells[3] += f", and {serial[False]} of these among {serial.total()} serial"
        cells.append(goal and f"{goal}: {'met' if is_met else 'missed'}")
        print("|", " | ".join(cell or "" for cell in cells), "|", flush=True)
    return are_met


def main():
    parser = argparse.ArgumentParser(prog="./dev bench django", description=__doc__)
    parser.add_argument("--seconds", type=int, default=8, help="of each run (default: 8)")
    parser.add_argument("--runs", type=int, default=3, help="of each mix on each system (default: 3)")
    parser.add_argument("--mixes", nargs="+", choices=MIXES, default=list(MIXES), help="(default: all)")
    parser.add_argument("--mode", help="our transaction_mode (default: that of the printed settings)")
    parser.add_argument("--pause-commit", action="store_true", help="also pause before COMMIT")
    parser.add_argument("--check", action="store_true", help="exit with status 1 if a goal is missed")
    parser.add_argument("--dir", default="/var/tmp", help="where the data goes (default: /var/tmp)")
    options, all_errors, missed = parser.parse_args(), Counter(), False
    with tempfile.TemporaryDirectory(dir=options.dir) as folder, contextlib.ExitStack() as cleanup:
        servers = start_servers(folder, cleanup, options)
        print("| Mix | System | Rate | Failed | Leader's CPU per request | Ratio | Goal |\n" + "|---" * 7 + "|")
        for mix in map(MIXES.get, options.mixes):
            runs = [{name: measure(name, servers, mix, n, options) for name in SYSTEMS} for n in range(options.runs)]
            missed |= not report(mix, runs)
            all_errors = sum((outcome.errors for run in runs for outcome in run.values()), all_errors)
    for message, count in all_errors.most_common(5):
        print(f"{count} times: {message}")
    return int(options.check and missed)


if __name__ == "__main__":
    sys.exit(main())

"""Four Django workers move money while nodes restart, crash and freeze. RQ_LONG=1: ten times as many faults."""

import collections
import multiprocessing
import os
import random
import signal
import time

import django
import rqlitepp
from django.conf import settings
from django.db import OperationalError, connection, models, transaction
from django.db.models import F
from flows import main, own_cluster
from rqlitepp.django import run_transaction

WORKERS, ACCOUNTS, BALANCE = 4, 10, 1000
SCALE = 10 if os.environ.get("RQ_LONG") else 1
PHASES = {"rolling restarts": 2 * SCALE, "kills": 2 * SCALE, "freezes": SCALE}
SCHEMA = f"""
    CREATE TABLE account(id INTEGER PRIMARY KEY, balance INTEGER);
    CREATE TABLE transfer(id INTEGER PRIMARY KEY, tag TEXT, source INTEGER, target INTEGER);
    INSERT INTO account(balance) VALUES {", ".join([f"({BALANCE})"] * ACCOUNTS)};
"""


def work(number, hosts, phase, progress, results):
    """Each round has a transaction with run_transaction(), one with atomic(), a read and an autocommit write."""
    options = {"transaction_mode": "IMMEDIATE"}
    settings.configure(DATABASES={"default": {"ENGINE": "rqlitepp.django", "HOST": hosts, "OPTIONS": options}})
    django.setup()

    class Account(models.Model):
        balance = models.IntegerField()

        class Meta:
            app_label, db_table = "bank", "account"

    class Transfer(models.Model):
        tag, source, target = models.TextField(), models.IntegerField(), models.IntegerField()

        class Meta:
            app_label, db_table = "bank", "transfer"

    def move(tag):
        source, target = dice.sample(range(1, ACCOUNTS + 1), 2)
        account = Account.objects.get(id=source)
        account.balance -= 1
        account.save()
        Account.objects.filter(id=target).update(balance=F("balance") + 1)
        return Transfer.objects.create(tag=tag, source=source, target=target).id

    def autocommit(tag):
        assert Account.objects.aggregate(total=models.Sum("balance"))["total"] == ACCOUNTS * BALANCE
        return Transfer.objects.create(tag=tag, source=1, target=1).id

    ways = {
        "run_transaction": lambda tag: run_transaction(lambda: move(tag)),
        "atomic": transaction.atomic(move),
        "autocommit": autocommit,
    }
    dice, stored, counts = random.Random(number), [], collections.Counter()
    while phase.value < len(PHASES):
        for way, function in ways.items():
            tag = f"{number} {progress[number]} {way}"
            try:
                stored.append((function(tag), tag))
            except OperationalError as error:
                assert isinstance(error.__cause__, rqlitepp.TransactionAborted) and error.__cause__.retryable, error
                counts[list(PHASES)[min(phase.value, len(PHASES) - 1)], way] += 1
        progress[number] += 1
        if progress[number] % 5 == 0:
            connection.close()  # as after a web request
    results.put((stored, counts))


def workers_keep_exact_data_through_restarts_kills_and_freezes():
    with own_cluster(3) as cluster:
        from harness import wait_for  # own_cluster() has put it on the path

        hosts, dice = ",".join(node.http_addr for node in cluster.nodes), random.Random(1)
        database = rqlitepp.connect("rqlite://" + hosts, autocommit=True)
        database.executescript(SCHEMA)
        phase, progress, results = (
            multiprocessing.Value("i"),
            multiprocessing.Array("i", WORKERS),
            multiprocessing.Queue(),
        )
        workers = [
            multiprocessing.Process(target=work, args=(number, hosts, phase, progress, results), daemon=True)
            for number in range(WORKERS)
        ]

        def proceed():
            before = list(progress)
            assert all(worker.is_alive() for worker in workers), "a worker has failed"
            wait_for(lambda: all(now > then + 1 for now, then in zip(progress, before, strict=True)), "the workers", 60)

        def settle():
            wait_for(lambda: all(node.ready("?stop") for node in cluster.nodes), "a healthy cluster", 60)
            proceed()

        def rolling_restart():
            for node in dice.sample(cluster.nodes, 3):
                assert node.stop() == 0
                node.start()
                settle()

        def kill():
            (node := dice.choice(cluster.nodes)).kill()
            proceed()
            node.start()
            settle()

        def freeze():
            (node := dice.choice(cluster.nodes)).freeze()
            proceed()
            node.process.send_signal(signal.SIGCONT)
            settle()

        for worker in workers:
            worker.start()
        begun = time.monotonic()
        settle()
        for fault, count in zip((rolling_restart, kill, freeze), PHASES.values(), strict=True):
            for _ in range(count):
                fault()
            phase.value += 1
        outcomes = [results.get(timeout=60) for _ in workers]
        stored = sorted(row for rows, _ in outcomes for row in rows)
        errors = sum((counts for _, counts in outcomes), collections.Counter())
        print(f"     {PHASES}: {len(stored)} writes in {time.monotonic() - begun:.0f} s; errors: {dict(errors)}")
        assert database.execute("SELECT id, tag FROM transfer ORDER BY id").fetchall() == stored
        moved = "(SELECT total((target = account.id) - (source = account.id)) FROM transfer)"
        assert database.execute(f"SELECT id FROM account WHERE balance <> {BALANCE} + {moved}").fetchall() == []
        assert errors.keys() <= {("kills", "atomic"), ("freezes", "atomic")}, errors


if __name__ == "__main__":
    main([], [workers_keep_exact_data_through_restarts_kills_and_freezes])

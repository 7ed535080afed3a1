"""Plants four faults in a running Django application, and checks that `.slow` names each as the worst cause.

It asks an hour after the last fault, when all nodes have restarted and the leader of that time is gone. It depends on
timing, so CI does not run it. After `tests/frameworks/install.py python` and a build of the target slow_sync:

    RQLITED=build/release/bin/rqlited tools/isolated build/frameworks/python/bin/python tests/frameworks/slow_site.py
"""

import json
import random
import struct
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import django
from application import TOP
from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.db import connection, transaction
from django.utils import timezone
from harness import BINARY, Cluster
from history_harness import shifted_clock

USERS, SECONDS = 40_000, 8


def log_in():
    user = User.objects.get(username=f"user{random.randrange(USERS)}")
    list(user.groups.all())
    with transaction.atomic():
        User.objects.filter(pk=user.pk).update(last_login=timezone.now())


def missing_index():
    User.objects.filter(email="nobody@example.com").first()


def n_plus_one():
    return [permission.content_type.model for permission in Permission.objects.all()]


def lock_holder():
    with transaction.atomic():
        User.objects.filter(pk=1).update(is_active=True)
        time.sleep(2)  # a payment service


def slow_disk():
    with delays.open("r+b") as file:
        file.write(struct.pack("3q", 0, 0, 40_000))


FAULTS = {
    missing_index: ("Full scan", "user shop", '"email" = ?', "SCAN auth_user", 'ON "auth_user" ("email")'),
    n_plus_one: ("Repeated query", "user shop", 'FROM "django_content_type"', "N+1"),
    lock_holder: ("Lock holder", "user shop", 'SET "is_active" = ?', "busy elsewhere"),
    slow_disk: ("Slow disk", "writers waited"),
}


def visit(view):
    end = time.monotonic() + SECONDS
    while time.monotonic() < end:
        view()
        time.sleep(random.uniform(0.02, 0.1))
    connection.close()


def restart(nodes, minutes_ago):
    """With clocks that are so far behind. Stopped nodes have saved their records."""
    for node in cluster.live():
        node.stop()
    delays.write_bytes(bytes(24))
    env, preload, *clock = shifted_clock(f"-{minutes_ago}m")
    prefix = [env, f"{preload}:{TOP}/build/release/bin/slow_sync.so", *clock, f"RQ_DELAYS={delays}"]
    for node in nodes:
        Path(node.dir, "activity/alive").unlink(missing_ok=True)  # the jump of the clock would count as an outage
        node.start(join=[one.raft_addr for one in cluster.nodes], prefix=prefix)
    for node in nodes:
        node.wait_ready()


def judge():
    periods = {}
    for fault, minutes_ago in zip(FAULTS, (120, 100, 80, 60), strict=True):
        restart(cluster.nodes, minutes_ago)
        periods[fault] = (f".slow {minutes_ago + 8}m to {minutes_ago - 5}m", cluster.leader())
        log_in()  # a new leader first holds writes back, which is not the planted fault
        with ThreadPoolExecutor(5) as pool:
            list(pool.map(visit, [log_in] * 4 + [fault]))
        time.sleep(11 - time.time() % 10)  # the followers get their copy when the clock passes a multiple of 10 s
    for fault, (command, leader) in periods.items():
        restart([node for node in cluster.nodes if node is not leader], 0)
        shell = [Path(BINARY).with_name("rqlite"), "-p", str(cluster.leader().http), "-e", command]
        text = subprocess.check_output(shell, stderr=subprocess.STDOUT, text=True)
        print(f"== {fault.__name__}\n> {command}\n{text}", flush=True)
        assert all(part in text.split("\n2. ")[0] for part in FAULTS[fault])
        assert f"node {leader.id} is missing" in text and "example.com" not in text
    for node in cluster.live():
        node.stop()  # libfaketime then removes its shared memory


if __name__ == "__main__":
    with Cluster(3, ["-bootstrap-expect", "3"]) as cluster:
        delays, users = Path(cluster.base, "delays"), Path(cluster.base, "users.json")
        shop = {"username": "shop", "password": "pw", "perms": ["query", "execute"]}
        users.write_text(json.dumps([shop, {"username": "*", "perms": ["status", "ready", "join"]}]))
        for member in cluster.nodes:
            member.args += ["-auth", str(users)]
        restart(cluster.nodes, 180)
        hosts = ",".join(node.http_addr for node in cluster.nodes)
        database = {"ENGINE": "rqlitepp.django", "HOST": hosts, "NAME": "main", "USER": "shop", "PASSWORD": "pw"}
        settings.configure(
            DATABASES={"default": database | {"OPTIONS": {"transaction_mode": "READ COMMITTED"}}},
            INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes"],
        )
        django.setup()
        call_command("migrate", verbosity=0)
        User, Permission = apps.get_model("auth.User"), apps.get_model("auth.Permission")
        Permission.objects.bulk_create(Permission(codename=f"p{i}", content_type_id=1) for i in range(300))
        User.objects.bulk_create(User(username=f"user{i}", email=f"{i}@example.com") for i in range(USERS))
        judge()

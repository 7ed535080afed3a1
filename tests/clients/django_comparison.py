"""What the benchmarks of Django applications share: three nodes, PostgreSQL with two standbys, and the pauses."""

import os
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "bench"))
from application_cluster import ApplicationCluster
from postgres import Postgres
from servers import BIN

PAUSE_SECONDS, WARMUP_SECONDS = 0.01, 2
CONTROL = ("BEGIN", "SAVEPOINT", "RELEASE", "ROLLBACK")


def pause(execute, sql, *arguments):
    if not sql.startswith(CONTROL):
        time.sleep(PAUSE_SECONDS)
    return execute(sql, *arguments)


def start_both(folder, cleanup):
    """Returns the cluster and PostgreSQL. Each has `django_settings()`."""
    os.chmod(folder, 0o755)  # PostgreSQL may run as nobody
    postgres = Postgres(folder + "/postgres", tls=True)
    cleanup.callback(postgres.stop)
    postgres.start()
    cluster = ApplicationCluster(os.environ.get("RQLITED", BIN + "/rqlited"), folder + "/rqlite")
    cleanup.callback(cluster.stop)
    cluster.start()
    return cluster, postgres

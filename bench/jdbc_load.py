"""Loads TPC-C's tables through JDBC batches into both systems, each with three servers and TLS."""

import json
import os
import subprocess
from urllib.parse import urlsplit

import statements_java
from load import Outcome
from postgres import Postgres
from rows import Row
from servers import TOP, Cluster
from stand import Stand
from tpcc import GROUP

SCHEMA = os.path.join(TOP, "bench/go/tpcc/schema.sql")
DESCRIPTION = "rows of a TPC-C warehouse, in JDBC batches of 128"


def measure(stand: Stand, system: Cluster | Postgres, url: str) -> Outcome:
    """The first warehouse warms up the JVM."""
    command = ["java", "-cp", statements_java.class_path(), "Load", url, SCHEMA, str(stand.shrink)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdin and process.stdout
        for _ in range(2):
            before = system.cpu_seconds()
            print(file=process.stdin, flush=True)
            if not (line := process.stdout.readline()):
                break
        cpu_seconds = system.cpu_seconds() - before
    if process.returncode:
        raise RuntimeError(f"the JDBC loader exited with status {process.returncode}")
    system.settle()
    result = json.loads(line)
    return Outcome(result["rows"] / result["seconds"], cpu_us=1e6 * cpu_seconds / result["rows"])


def on_cluster(stand: Stand) -> Outcome:
    return measure(stand, stand.application(), "jdbc:" + stand.application().go_url())


def on_postgres(stand: Stand) -> Outcome:
    """Loaders usually let pgjdbc combine a batch into INSERTs of many rows."""
    postgres = stand.postgres(tls=True)
    url = urlsplit(postgres.url())
    options = f"{url.query}&user={url.username}&password={url.password}&reWriteBatchedInserts=true"
    return measure(stand, postgres, f"jdbc:postgresql://{url.hostname}:{url.port}{url.path}?{options}")


JDBC_LOAD = [
    Row("pgjdbc-load", f"PostgreSQL: {DESCRIPTION}", GROUP, on_postgres, baseline=True, disk_gb=2),
    Row("java-load", DESCRIPTION, GROUP, on_cluster, "pgjdbc-load", disk_gb=1),
]

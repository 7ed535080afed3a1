"""Our dialect for Hibernate. The stock dialect judges its tables, and PostgreSQL judges its expressions.

For a longer search, set RQ_ROUNDS, and choose other expressions with RQ_COMMIT_SEED.
"""

import os
import subprocess

from application import run_tests
from install import HIBERNATE, JVM_OPTIONS

# isort: split
from harness import Cluster
from ports import free_port
from postgresql_test import postgresql

SEED = os.environ.get("RQ_COMMIT_SEED", "1")
EXPRESSIONS = 60 * int(os.environ.get("RQ_ROUNDS", "1"))
CLASS_PATH = f"{HIBERNATE}/classes:{HIBERNATE}/jars/*:/usr/share/java/postgresql.jar"
POSTGRESQL_PORT = free_port()


def java(*arguments):
    """The programs print only differences."""
    command = ["java", "-ea", *JVM_OPTIONS, "-cp", CLASS_PATH, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=800, check=False)
    assert done.returncode == 0 and not done.stdout, f"seed {SEED}\n{done.stdout or done.stderr[-6000:]}"


def url(cluster, options):
    return f"jdbc:rqlite://{cluster.nodes[0].http_addr}?{options}"


def test_tables_and_mutations_match_the_stock_dialect():
    with Cluster(1, ["-tx-turn-timeout=1h"]) as stock, Cluster(1, ["-tx-turn-timeout=1h"]) as ours:
        stock.start()
        ours.start().nodes[0].json("POST", "/db/execute", ["PRAGMA edition=2"])
        java(
            "Mappings", url(stock, "transaction_mode=deferred"), url(ours, "edition=2&transaction_mode=read_committed")
        )


def compare_expressions(zone, option=""):
    postgresql(POSTGRESQL_PORT)
    reference = f"jdbc:postgresql://127.0.0.1:{POSTGRESQL_PORT}/postgres?user=postgres"
    with Cluster(1, ["-tx-turn-timeout=1h"]) as cluster:
        ours = url(cluster.start(), "transaction_mode=read_committed" + option)
        java("Expressions", reference, ours, zone, SEED, str(EXPRESSIONS))


def test_expressions_match_postgresql_with_milliseconds():
    compare_expressions("Europe/Berlin")


def test_expressions_match_postgresql_with_the_option():
    compare_expressions("America/New_York", "&compatibility=postgresql")


if __name__ == "__main__":
    run_tests("Hibernate", globals())

#!/usr/bin/env python3
"""The JDBC driver with compatibility=postgresql. PostgreSQL and pgjdbc judge it.

RQ_COMMIT_SEED is the seed of the random statements, and RQ_ROUNDS multiplies their number.
"""

import base64
import contextlib
import functools
import json
import os
import re
import socket
import sqlite3
import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path

from adapters import HERE, java_program

sys.path.append(str(HERE.parent / "cluster"))
from harness import COMMIT_SEED, LONG, Cluster, run_tests  # noqa: E402
from postgresql_test import IMPORT, TOP, postgresql  # noqa: E402

ROUNDS = int(os.environ.get("RQ_ROUNDS") or (20 if LONG else 1))
PGJDBC = "/usr/share/java/postgresql.jar"
MOVED = """CREATE TABLE moved(id int PRIMARY KEY, price numeric(12, 2), total numeric(19, 2),
        local timestamp CHECK (local >= '1950-01-01'), zoned timestamptz DEFAULT now(), day date, clock time);
    INSERT INTO moved VALUES
        (1, 12345678.90, 1234567890123.45, '2024-07-01 00:00:00.000001', '2024-07-01 10:20:30.25+05',
            '2024-02-29', '23:59:59.25'),
        (2, 5, 12345678901234567, '2024-10-27 02:30', '1969-12-31 23:59:59.999Z', '1500-01-01', '00:00'),
        (3, 0, -0.1, '1950-01-01', '1500-01-01 00:00Z', '9999-12-31', '10:20')"""
program = functools.cache(java_program)


@functools.cache
def postgresql_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port: int = unused.getsockname()[1]
    postgresql(port)
    return port


def run(name: str, cluster: Cluster, *arguments: str) -> str:
    java, *options, path, _ = program(name)
    ours = f"jdbc:rqlite://{cluster.leader().http_addr}?compatibility=postgresql"
    # With prepared statements, pgjdbc's getString() would drop the microseconds of a time of day.
    judge = f"jdbc:postgresql://127.0.0.1:{postgresql_port()}/postgres?user=postgres&prepareThreshold=0"
    command = [java, "-ea", *options, f"{path}:{PGJDBC}", name, ours, judge, *arguments]
    return subprocess.check_output(command, text=True)


def test_generated_expressions_agree_or_fail() -> None:
    with Cluster(1) as cluster:
        report = run("GeneratedExpressions", cluster.start(), str(COMMIT_SEED), str(200 * ROUNDS))
    print(report, end="")
    counts = {name: int(count) for count, name in re.findall(r"(\d+) (.*)", report)}
    assert counts["conditions chose some rows, but not all"] > 200 * ROUNDS


def test_other_encodings_limits_and_the_conversion_of_the_manual() -> None:
    section = (TOP / "docs/develop/java.md").read_text().partition("### Convert an existing database")[2]
    conversion = "".join(re.findall(r"```sql\n(.*?)```", section.partition("\n#")[0], re.S))
    with Cluster(1, ["-tx-timeout", "1h"]) as cluster:
        run("CompatibilityTest", cluster.start(), "rules", conversion)


def test_a_user_with_table_grants_needs_no_other_table() -> None:
    users = [
        {"username": "*", "perms": ["status", "ready", "read@main:sales"]},
        {"username": "owner", "password": "secret", "perms": ["execute"]},
    ]
    owner = {"Authorization": "Basic " + base64.b64encode(b"owner:secret").decode()}
    with tempfile.NamedTemporaryFile("w") as file, Cluster(1, ["-auth", file.name]) as cluster:
        print(json.dumps(users), file=file, flush=True)
        tables = ["CREATE TABLE sales(at TIMESTAMP)", "CREATE TABLE orders(at TIMESTAMP)"]
        assert cluster.start().leader().request("POST", "/db/execute", tables, headers=owner)[0] == 200
        run("CompatibilityTest", cluster, "grants")


def test_imported_values_are_those_that_pgjdbc_reads() -> None:
    environment = postgresql(postgresql_port())
    subprocess.run(["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-c", MOVED], env=environment, check=True)
    dump = subprocess.check_output(["pg_dump", "-t", "moved"], env=environment)
    with Cluster(1) as cluster:
        file = Path(cluster.base, "moved.sqlite")

        def load(source: bytes, *flags: str) -> str:
            file.unlink(missing_ok=True)
            done = subprocess.run([IMPORT, *flags, file], input=source, capture_output=True, check=False)
            assert file.exists() == (done.returncode == 0)
            return done.stderr.decode()

        flags = ("--for=jdbc", "--time-zone=Europe/Berlin")
        assert "applies only to --for jdbc" in load(dump, "--text-times")
        assert "name it, as in --time-zone" in load(dump, "--for=jdbc", "--text-times")
        assert "cannot hold" in load(dump.replace(b"1234567890123.45", b"12345678901234.56"), *flags, "--text-times")
        notes = load(dump.replace(b"1500-", b"1950-"), *flags, "--compatibility=postgresql")
        assert "import with --text-times" in notes and "is less than a BigDecimal" in notes, notes
        with contextlib.closing(sqlite3.connect(file)) as db:
            assert db.execute("SELECT zoned FROM moved WHERE id = 2").fetchone() == (-1,)
        assert "needs compatibility=postgresql" in load(dump, *flags, "--text-times")
        address = cluster.start().leader().http_addr
        urllib.request.urlopen(f"http://{address}/db/load", file.read_bytes()).close()
        run("CompatibilityTest", cluster, "imported")


if __name__ == "__main__":
    run_tests("Java and PostgreSQL", globals())

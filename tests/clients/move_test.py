"""An application writes to PostgreSQL, moves, and must give the same answers. usage: move_test.py STACK COMMAND...

The application's arguments are `postgresql` or `rqlite`, HOST:PORT, and steps: `create` makes its tables, `fill` writes
rows, and `use` reads and changes them and prints what it observes.
"""

import difflib
import os
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "cluster"))
import flows
from harness import Cluster
from ports import free_port
from postgresql_test import IMPORT, postgresql

STACK, *APPLICATION = sys.argv[1:]
ZONE = "Europe/Berlin"
OPTIONS = ["--for", STACK, *(["--time-zone", ZONE] if STACK == "jdbc" else [])]
TYPES = {"jdbc": ["purchase.token=BLOB", "visit.modern=TEXT", "visit.zoned=TEXT"], "go": ["jsonb=BLOB"]}


def run(*command, **how):
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False, **how)
    assert done.returncode == 0, done.stderr[-3000:]
    return done.stdout


def application(*arguments):
    env = {**os.environ, "TZ": ZONE, "PYTHONDONTWRITEBYTECODE": "1"}
    return run(*APPLICATION, *arguments, env=env).splitlines()


def check_move(dump, expected, options, *, create):
    with Cluster(1, ["-fk"]) as cluster, tempfile.TemporaryDirectory() as folder:
        address, path = cluster.start().nodes[0].http_addr, f"{folder}/moved.sqlite"
        if create:
            application("rqlite", address, "create")
            run("curl", "-fsS", f"{address}/db/backup", "-o", path)
        run(IMPORT, *options, path, input=dump)
        run("curl", "-fsS", "-XPOST", f"{address}/db/load", "-T", path)
        answers = application("rqlite", address, "use")
    assert answers == expected, "\n".join(difflib.unified_diff(expected, answers, "postgresql", "rqlite", n=0))


def main():
    port = free_port()
    env, source = postgresql(port), ("postgresql", f"127.0.0.1:{port}")
    application(*source, "create", "fill")
    dump = run("pg_dump", "postgres", env=env)
    expected = application(*source, "use")
    assert len(expected) > 20, expected

    def same_answers_from_the_tables_of_the_import():
        check_move(dump, expected, OPTIONS + [f"--type={choice}" for choice in TYPES.get(STACK, [])], create=False)

    def same_answers_from_the_tables_of_the_application():
        check_move(dump, expected, OPTIONS, create=True)

    flows.main([], [same_answers_from_the_tables_of_the_import, same_answers_from_the_tables_of_the_application])


if __name__ == "__main__":
    main()

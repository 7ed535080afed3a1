"""Compares the CPU time of rqlite-pg-import and of .restore with that of PostgreSQL's own restore of the same dump.

PostgreSQL's time is that of psql and of one server without standbys. That of .restore is the shell's and one node's.
The exit code is 1 if an import takes more than four times as long as PostgreSQL.
"""

import argparse
import contextlib
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from load import children_seconds
from postgres import Postgres
from servers import BIN, Node, wait_until_idle

MAX_RATIO = 4
CUSTOMERS_PER_MEGABYTE = 590
SHOP = r"""
CREATE TYPE state AS ENUM ('new', 'paid', 'sent');
CREATE TABLE customers (id bigserial, token uuid NOT NULL, email varchar(254) NOT NULL, name text, born date,
  active boolean NOT NULL, joined timestamptz NOT NULL, tags text[], secret bytea);
CREATE TABLE orders (id bigserial, customer bigint NOT NULL, state state NOT NULL, total numeric(12,2) NOT NULL,
  placed timestamptz NOT NULL, sent timestamptz, details jsonb, remark text);
CREATE TABLE lines (id bigserial, parent bigint NOT NULL, article varchar(20) NOT NULL, quantity integer NOT NULL,
  price numeric(10,2) NOT NULL, weight double precision);
SELECT setseed(0);
INSERT INTO customers SELECT i, md5(i::text)::uuid, left(md5(i || 'm'), 14) || '@example.com',
  (ARRAY['Ann Miller', 'Émile Roux', 'John Smith', '山田 花子'])[i % 4 + 1] || i,
  date '1950-01-01' + i % 20000, i % 9 > 0,
  timestamptz '2020-01-01' + random() * interval '1500 days', ARRAY['news', 'group' || i % 50], sha256(i::text::bytea)
  FROM generate_series(1, {customers}) i;
INSERT INTO orders SELECT i, 1 + floor(random() * {customers}), (enum_range(NULL::state))[i % 3 + 1], random() * 900,
  timestamptz '2020-01-01' + (i + random()) * interval '1 minute',
  CASE WHEN i % 3 = 2 THEN timestamptz '2020-01-03' + (i + random()) * interval '1 minute' END,
  jsonb_build_object('city', (ARRAY['Boston', 'Köln', 'Leeds'])[i % 3 + 1], 'gift', i % 7 = 0, 'ref', md5(i::text)),
  CASE WHEN i % 2 = 0 THEN repeat(E'Please leave the parcel with the neighbor.\n', i % 7) || i END
  FROM generate_series(1, 4 * {customers}) i;
INSERT INTO lines SELECT i, (i + 3) / 4, 'SKU-' || floor(random() * 90000), i % 5 + 1, random() * 200,
  round(random() * 9000) / 1000 FROM generate_series(1, 16 * {customers}) i;
ALTER TABLE customers ADD PRIMARY KEY (id), ADD UNIQUE (token), ADD CHECK (email ~ '^[^@\s]+@[a-z0-9.-]+$');
ALTER TABLE orders ADD PRIMARY KEY (id), ADD FOREIGN KEY (customer) REFERENCES customers, ADD CHECK (total >= 0);
ALTER TABLE lines ADD PRIMARY KEY (id), ADD FOREIGN KEY (parent) REFERENCES orders, ADD CHECK (quantity > 0);
CREATE UNIQUE INDEX ON customers (lower(email));
CREATE INDEX ON orders (customer);
CREATE INDEX ON orders (state, placed);
CREATE INDEX ON lines (parent);
"""
STACKS: dict[str, list[str]] = {
    "django": ["--for=django", "--compatibility=postgresql"],
    "sqlalchemy": ["--for=sqlalchemy", "--compatibility=postgresql"],
    "jdbc": ["--for=jdbc", "--time-zone=UTC"],
    "go": ["--for=go"],
    "prisma": ["--for=prisma"],
    "none": [],
}


def restore_in_postgresql(folder: Path, megabytes: int) -> tuple[Path, float]:
    """Returns the dump and the CPU seconds."""
    server, dump = Postgres(str(folder / "postgres"), alone=True), folder / "postgres/shop.sql"
    try:
        server.start()
        server.sql(SHOP.format(customers=megabytes * CUSTOMERS_PER_MEGABYTE))
        server.run("pg_dump", "--encoding=UTF8", "--no-sync", "-f", dump.name)
        server.sql("CREATE DATABASE restored TEMPLATE template0 ENCODING UTF8")
        server.sql("CHECKPOINT")
        before = server.cpu_seconds() + children_seconds()
        server.run("psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-f", dump.name, "restored")
        wait_until_idle(server.cpu_seconds)
        return dump, server.cpu_seconds() + children_seconds() - before
    finally:
        server.stop()


def run_import(dump: Path, file: Path, stack: str) -> float:
    file.unlink(missing_ok=True)
    before = children_seconds()
    with dump.open("rb") as source:
        command = [f"{BIN}/rqlite-pg-import", *STACKS[stack], str(file)]
        done = subprocess.run(command, stdin=source, capture_output=True, text=True, check=False)
    if done.returncode or "not carried over" in done.stderr:
        raise RuntimeError(f"the import is incomplete: {done.stderr}")
    return children_seconds() - before


def restore_in_node(file: Path, customers: int) -> float:
    node = Node(os.environ.get("RQLITED", f"{BIN}/rqlited"), str(file.with_name("node")), "-fk")
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(node.stop)
        node.start()
        before = node.cpu_seconds() + children_seconds()
        command = [f"{BIN}/rqlite", "-H", "127.0.0.1", "-p", str(node.http), "-e", f".restore {file.name}"]
        subprocess.run(command, cwd=file.parent, stdout=subprocess.DEVNULL, check=True)
        wait_until_idle(node.cpu_seconds)
        seconds = node.cpu_seconds() + children_seconds() - before
        if node.sql("SELECT count(*) FROM customers", path="/db/query")[0]["values"] != [[customers]]:
            raise RuntimeError("the node does not have all rows")
    return seconds


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench import", description=__doc__)
    parser.add_argument("--megabytes", type=int, default=1000, help="the approximate size of the dump")
    parser.add_argument("--for", dest="stacks", nargs="+", choices=STACKS, default=["django"])
    parser.add_argument("--dir", help="where to put the temporary files, which take twelve times the dump's size")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="rq-import-", dir=options.dir) as name:
        folder = Path(name).resolve()
        folder.chmod(0o711)  # PostgreSQL may run as another user
        dump, base = restore_in_postgresql(folder, options.megabytes)

        def show(step: str, seconds: float) -> float:
            print(f"{step:34} {seconds:7.1f} CPU seconds {seconds / base:5.1f} times", flush=True)
            return seconds / base

        show(f"PostgreSQL restores {dump.stat().st_size / 1e6:,.0f} MB", base)
        file = folder / "shop.sqlite"
        ratios = [show(f"rqlite-pg-import for {stack}", run_import(dump, file, stack)) for stack in options.stacks]
        show(".restore", restore_in_node(file, options.megabytes * CUSTOMERS_PER_MEGABYTE))
    return int(max(ratios) > MAX_RATIO)


if __name__ == "__main__":
    sys.exit(main())

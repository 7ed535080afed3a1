"""The group `tpcc`: the workload of go/tpcc on both systems, and the check of every server's database after a run."""

import functools
import json
import subprocess
from collections.abc import Callable

from drivers import program
from load import WARMUP_SECONDS, Outcome, with_costs
from postgres import Postgres
from rows import Row
from servers import Cluster, wait_for
from stand import Stand
from tpcb import outcome_of, query

GROUP = "tpcc"
Reader = Callable[[str], list[int]]  # runs a query of one row on one server


def differences(keys: int, *terms: str) -> str:
    """A query for the keys whose terms do not add up to zero. Unlike a join, it finds a row that only one side has.

    A term is the columns of a key, a value, and a FROM clause.
    """
    key = ", ".join(f"k{i}" for i in range(keys))
    union = " UNION ALL ".join(f"SELECT {term}" for term in terms)
    return f"WITH terms({key}, v) AS ({union}) SELECT 1 FROM terms GROUP BY {key} HAVING sum(v) <> 0"


ORDER, LINE = "o_w_id, o_d_id, o_id", "ol_w_id, ol_d_id, ol_o_id"
CUSTOMER = "c_w_id, c_d_id, c_id"
LINES = f"orders JOIN order_line ON ({LINE}) = ({ORDER})"
DELIVERED = f"o_w_id, o_d_id, o_c_id, -ol_amount FROM {LINES} WHERE ol_delivery_d IS NOT NULL"

# Queries for the violations of the twelve conditions of clause 3.3.2, and of one for the stock, which they omit.
# Condition 11 as specified holds only until the first delivery, so it counts the deliveries here.
CONDITIONS = {
    "1": differences(1, "w_id, w_ytd FROM warehouse", "d_w_id, -d_ytd FROM district"),
    "2": """SELECT 1 FROM district
        WHERE d_next_o_id - 1 <> (SELECT coalesce(max(o_id), 0) FROM orders WHERE o_w_id = d_w_id AND o_d_id = d_id)
        OR d_next_o_id - 1 <> (SELECT max(no_o_id) FROM new_order WHERE no_w_id = d_w_id AND no_d_id = d_id)""",
    "3": "SELECT 1 FROM new_order GROUP BY no_w_id, no_d_id HAVING max(no_o_id) - min(no_o_id) + 1 <> count(*)",
    "4": differences(2, "o_w_id, o_d_id, o_ol_cnt FROM orders", "ol_w_id, ol_d_id, -1 FROM order_line"),
    "5": differences(
        3, f"{ORDER}, 1 FROM orders WHERE o_carrier_id IS NULL", "no_w_id, no_d_id, no_o_id, -1 FROM new_order"
    ),
    "6": differences(3, f"{ORDER}, o_ol_cnt FROM orders", f"{LINE}, -1 FROM order_line"),
    "7": f"SELECT 1 FROM {LINES} WHERE (ol_delivery_d IS NULL) <> (o_carrier_id IS NULL)",
    "8": differences(1, "w_id, w_ytd FROM warehouse", "h_w_id, -h_amount FROM history"),
    "9": differences(2, "d_w_id, d_id, d_ytd FROM district", "h_w_id, h_d_id, -h_amount FROM history"),
    "10": differences(
        3, f"{CUSTOMER}, c_balance FROM customer", DELIVERED, "h_c_w_id, h_c_d_id, h_c_id, h_amount FROM history"
    ),
    "11": differences(
        2,
        "o_w_id, o_d_id, 1 FROM orders",
        "no_w_id, no_d_id, -1 FROM new_order",
        "c_w_id, c_d_id, -(count(*) * 7 / 10) - sum(c_delivery_cnt) FROM customer GROUP BY c_w_id, c_d_id",
    ),
    "12": differences(3, f"{CUSTOMER}, c_balance + c_ytd_payment FROM customer", DELIVERED),
    "stock": differences(
        2,
        "s_w_id, s_i_id, s_ytd FROM stock WHERE s_ytd <> 0",
        "ol_supply_w_id, ol_i_id, -ol_quantity FROM order_line WHERE ol_o_id > (SELECT max(c_id) FROM customer)",
    ),
}
TOTALS = """SELECT (SELECT count(*) FROM orders), (SELECT count(*) FROM history),
    (SELECT count(o_carrier_id) FROM orders)"""


def verify(server: str, read: Reader, totals: list[int]) -> None:
    """`totals` are the numbers of orders, payments and deliveries that the acknowledged commits imply."""
    problems = [
        f"condition {name} fails for {count} rows"
        for name, violations in CONDITIONS.items()
        if (count := read(f"SELECT count(*) FROM ({violations}) AS violations")[0])
    ]
    if (found := read(TOTALS)) != totals:
        problems.append(f"it has {found} orders, payments and deliveries instead of {totals}")
    if problems:
        raise RuntimeError(f"the TPC-C database on {server} is inconsistent: {'; '.join(problems)}")


def run_clients(
    stand: Stand, system: Cluster | Postgres, address: list[str], read: Reader, clients: int, pause_ms: int
) -> tuple[Outcome, list[int]]:
    """Creates the tables if `system` has none. Also returns the totals that it must have now."""
    command = [program("tpcc"), *address, str(stand.warehouses), str(stand.shrink)]
    catalog = "pg_tables WHERE tablename" if isinstance(system, Postgres) else "sqlite_schema WHERE name"
    if read(f"SELECT count(*) FROM {catalog} = 'warehouse'") == [0]:
        subprocess.run(command, check=True)
        system.settle()
    totals = read(TOTALS)

    def run() -> Outcome:
        arguments = map(str, (clients, WARMUP_SECONDS, stand.seconds, pause_ms))
        result = json.loads(subprocess.run([*command, *arguments], stdout=subprocess.PIPE, check=True).stdout)
        totals[:] = map(sum, zip(totals, result["added"], strict=True))
        return outcome_of(result)

    outcome = with_costs(run, system.cpu_seconds)
    if stand.shrink != 1:
        outcome.note = f"1/{stand.shrink} of the items and customers"
    system.settle()
    return outcome, totals


def on_cluster(stand: Stand, clients: int, pause_ms: int, row_locks: bool = True) -> Outcome:
    cluster = stand.application()
    read = functools.partial(query, cluster.leader, level="strong")
    cluster.set_row_locks(row_locks)
    outcome, totals = run_clients(stand, cluster, ["rqlitepp", cluster.go_url()], read, clients, pause_ms)
    cluster.set_row_locks(True)  # other groups share the cluster
    latest = read(TOTALS)
    readers = {node.folder: functools.partial(query, node, level="none") for node in cluster.nodes}
    wait_for(lambda: all(local(TOTALS) == latest for local in readers.values()), "for the followers to catch up")
    for server, local in readers.items():
        verify(server, local, totals)
    return outcome


def on_postgres(stand: Stand, clients: int, pause_ms: int) -> Outcome:
    postgres = stand.postgres(tls=True)

    def read(sql: str, port: int | None = None) -> list[int]:
        return list(map(int, postgres.sql(sql, port)))

    outcome, totals = run_clients(stand, postgres, ["pgx", postgres.url()], read, clients, pause_ms)
    for port in postgres.servers:
        verify(f"PostgreSQL (port {port})", functools.partial(read, port=port), totals)
    return outcome


def rows_of(clients: int, description: str, pause_ms: int = 0) -> list[Row]:
    name = f"tpcc{'-paused' if pause_ms else ''}@{clients}"
    theirs = functools.partial(on_postgres, clients=clients, pause_ms=pause_ms)
    ours = functools.partial(on_cluster, clients=clients, pause_ms=pause_ms)
    with_one_lock = functools.partial(ours, row_locks=False)
    return [
        Row(f"pgx-{name}", f"PostgreSQL: {description}", GROUP, theirs, baseline=True, disk_gb=2),
        Row(f"go-{name}", description, GROUP, ours, f"pgx-{name}", disk_gb=1),
        Row(f"go-write-lock-{name}", f"{description}, no row locks", GROUP, with_one_lock, f"pgx-{name}", disk_gb=1),
    ]


TPCC = [*rows_of(32, "TPC-C's mix (not audited), 32 clients"), *rows_of(1, "TPC-C's mix (not audited), 1 client")]
TPCC += rows_of(8, "TPC-C's mix (not audited), 8 clients, 1 ms before each statement", pause_ms=1)

"""The group `statements`: one warm client of each of our drivers on one node, beside that language's PostgreSQL driver.

The module statements_LANGUAGE has a function command(), which builds a program and returns its command line. The
program gets our URL and a libpq URL as further arguments, and opens one connection to each. For each line
`rqlite|postgres WORK SECONDS` of its standard input, it repeats that work for so long, and prints one line
`{"operations": N, "seconds": S, "cpu_seconds": C, "sum": X}`. The CPU time is that of the whole process.

Operation i of a round, counted from 0, has the key 1 + i * 7919 % 9000. The sum adds the ID, the length of the name and
the price of every row that was read. docs/design/benchmarks.md describes the works.
"""

import functools
import importlib
import itertools
import json
import subprocess
from collections.abc import Callable
from statistics import median
from typing import NamedTuple
from urllib.parse import urlencode

from load import Outcome
from postgres import Postgres
from rows import Row
from servers import Node
from stand import Stand
from tpcb import query

GROUP = "statements"
LANGUAGES = ("go", "java", "python", "typescript")
COSTS = ("latency", "client CPU", "server CPU")
SYSTEMS = ("rqlite", "postgres")
ROUND_SECONDS, ROUNDS_PER_SECOND = 0.08, 4
WARMUP_ROUND_SECONDS, WARMUP_ROUNDS_MAX = 0.3, 12

ITEMS = 10_000
TABLES = [
    "CREATE TABLE item(id integer primary key, name text, price double precision)",
    "CREATE TABLE event(item integer, note text)",
    f"WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < {ITEMS}) "
    "INSERT INTO item SELECT i, 'item number ' || i, i + 0.25 FROM s",
]
# By ID, the sum of the rows up to it. Multiples of 0.25 add up without rounding.
SUMS = [0.0, *itertools.accumulate(i + len(f"item number {i}") + i + 0.25 for i in range(1, ITEMS + 1))]


class Work(NamedTuple):
    description: str
    rows_read: int
    rows_inserted: int


WORKS = {
    "row": Work("read one row", 1, 0),
    "rows": Work("read 1,000 rows", 1000, 0),
    "names": Work("read 1,000 rows without positions", 1000, 0),  # only in TypeScript
    "transaction": Work("a transaction that reads, updates and inserts", 1, 1),
    "batch": Work("100 INSERTs in a transaction", 0, 100),
}


class Round(NamedTuple):
    operations: int
    seconds: float
    cpu_seconds: float


class Program:
    """A running client. It stays for all rows and runs, so that a JIT compiler warms up only once."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process
        self.warm: set[str] = set()  # works
        self.inserted = dict.fromkeys(SYSTEMS, 0)  # since the table was emptied

    def run(self, system: str, work: str, seconds: float) -> Round:
        assert self.process.stdin and self.process.stdout
        print(system, work, seconds, file=self.process.stdin, flush=True)
        if not (line := self.process.stdout.readline()):
            raise RuntimeError(f"the client exited with status {self.process.wait()} during {system} {work}")
        result = json.loads(line)
        keys = (1 + i * 7919 % 9000 for i in range(result["operations"]))
        expected = sum(SUMS[key - 1 + WORKS[work].rows_read] - SUMS[key - 1] for key in keys)
        if result["sum"] != expected:
            raise RuntimeError(f"{system} {work}: the sum of the rows is {result['sum']} instead of {expected}")
        self.inserted[system] += result["operations"] * WORKS[work].rows_inserted
        return Round(result["operations"], result["seconds"], result["cpu_seconds"])

    def warm_up(self, work: str) -> None:
        """Continues until two rounds in a row have not lowered the CPU time by a tenth."""
        for system in () if work in self.warm else SYSTEMS:
            costs: list[float] = []
            while len(costs) < 3 or (len(costs) < WARMUP_ROUNDS_MAX and min(costs[-2:]) < 0.9 * min(costs[:-2])):
                done = self.run(system, work, WARMUP_ROUND_SECONDS)
                costs.append(done.cpu_seconds / done.operations)
        self.warm.add(work)


@functools.cache
def command(language: str) -> list[str]:
    return list(importlib.import_module(f"statements_{language}").command())


@functools.cache
def servers(stand: Stand, tls: bool) -> tuple[Node, Postgres]:
    node, postgres = stand.cluster("statements-secure" if tls else "statements").leader, stand.postgres(tls, alone=True)
    node.sql(*TABLES)
    postgres.sql(";".join([*TABLES, "ANALYZE"]))
    return node, postgres


def url_of(node: Node, language: str) -> str:
    options = {} if language == "typescript" else {"transaction_mode": "read_committed"}
    if login := node.security:
        start, options["ca"] = f"rqlites://{login.user}:{login.password}@", login.certificate
    else:
        start = "rqlite://"
    return f"{start}127.0.0.1:{node.http}/?{urlencode(options, safe='/')}".removesuffix("?")


@functools.cache
def program_of(stand: Stand, language: str, tls: bool) -> Program:
    node, postgres = servers(stand, tls)
    arguments = [*command(language), url_of(node, language), postgres.url()]
    process = subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    stand.clients.enter_context(process)
    stand.clients.callback(process.kill)
    return Program(process)


def verify_and_reset(program: Program, node: Node, postgres: Postgres) -> None:
    count = "SELECT count(*) FROM event"
    found = {"rqlite": query(node, count, "strong")[0], "postgres": int(postgres.sql(count)[0])}
    if found != program.inserted:
        raise RuntimeError(f"the table event has {found} rows instead of {program.inserted}")
    program.inserted = dict.fromkeys(SYSTEMS, 0)
    node.sql("DELETE FROM event")
    # Without autovacuum, the old versions of updated rows would slow down later reads.
    postgres.sql("SET lock_timeout = '5s'; TRUNCATE event; CLUSTER item USING item_pkey; ANALYZE item")


def ratio_name(cost: str) -> str:
    return f"times PostgreSQL's {cost}"


def measure(stand: Stand, language: str, work: str, tls: bool) -> Outcome:
    node, postgres = servers(stand, tls)
    program = program_of(stand, language, tls)
    program.warm_up(work)
    clocks: dict[str, Callable[[], float]] = {"rqlite": node.cpu_seconds, "postgres": postgres.cpu_seconds}
    before = {system: clock() for system, clock in clocks.items()}
    rounds: dict[str, list[Round]] = {system: [] for system in SYSTEMS}
    for system in SYSTEMS * (ROUNDS_PER_SECOND * stand.seconds):
        rounds[system].append(program.run(system, work, ROUND_SECONDS))
    details = {}
    for system, done in rounds.items():
        operations = sum(one.operations for one in done)
        details[f"{system} latency"] = 1e6 * median(one.seconds / one.operations for one in done)
        details[f"{system} client CPU"] = 1e6 * sum(one.cpu_seconds for one in done) / operations
        details[f"{system} server CPU"] = 1e6 * (clocks[system]() - before[system]) / operations
    if WORKS[work].rows_inserted:
        verify_and_reset(program, node, postgres)
    ratios = {ratio_name(cost): details[f"rqlite {cost}"] / details[f"postgres {cost}"] for cost in COSTS}
    return Outcome(1e6 / details["rqlite latency"], cpu_us=details["rqlite server CPU"], beside=ratios, details=details)


STATEMENTS = [
    Row(
        f"{language}-{work}{'-tls' * tls}",
        f"{WORKS[work].description}{', with TLS and a user' * tls}",
        GROUP,
        functools.partial(measure, language=language, work=work, tls=tls),
        disk_gb=0.05,
    )
    for language in LANGUAGES
    for tls in (False, True)
    for work in WORKS
    if work != "names" or language == "typescript"
]

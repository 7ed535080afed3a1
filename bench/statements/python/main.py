"""Runs the works of bench/statements.py through our driver and psycopg. usage: main.py RQLITE_URL POSTGRES_URL"""

import importlib
import json
import sys
import time
from typing import Any


class Client:
    """Both drivers have the same interface, apart from their placeholders."""

    def __init__(self, module: str, url: str, placeholder: str) -> None:
        self.connection: Any = importlib.import_module(module).connect(url)
        self._one, self._range, self._update, self._insert = (
            sql.replace("?", placeholder)
            for sql in (
                "SELECT id, name, price FROM item WHERE id = ?",
                "SELECT id, name, price FROM item WHERE id >= ? AND id < ?",
                "UPDATE item SET price = price WHERE id = ?",
                "INSERT INTO event VALUES(?, ?)",
            )
        )

    def row(self, key: int) -> float:
        return self._sum(self._one, key)

    def rows(self, key: int) -> float:
        return self._sum(self._range, key, key + 1000)

    def transaction(self, key: int) -> float:
        total = self.row(key)
        self.connection.execute(self._update, (key,))
        self.connection.execute(self._insert, (key, "a note"))
        self.connection.commit()
        return total

    def batch(self, key: int) -> float:
        self.connection.cursor().executemany(self._insert, [(key + i, "a note") for i in range(100)])
        self.connection.commit()
        return 0

    def _sum(self, sql: str, *parameters: int) -> float:
        total = 0.0
        for key, name, price in self.connection.execute(sql, parameters).fetchall():
            total += key + len(name) + price
        return total


def repeat(client: Client, name: str, seconds: float) -> dict[str, float]:
    client.connection.autocommit = name in ("row", "rows")
    work, count, total = getattr(client, name), 0, 0.0
    begun, cpu = time.perf_counter(), time.process_time()
    while (elapsed := time.perf_counter() - begun) < seconds or not count:
        total += work(1 + count * 7919 % 9000)
        count += 1
    return {"operations": count, "seconds": elapsed, "cpu_seconds": time.process_time() - cpu, "sum": total}


def main() -> None:
    clients = {"rqlite": Client("rqlitepp", sys.argv[1], "?"), "postgres": Client("psycopg", sys.argv[2], "%s")}
    for line in sys.stdin:
        system, name, seconds = line.split()
        print(json.dumps(repeat(clients[system], name, float(seconds))), flush=True)


if __name__ == "__main__":
    main()

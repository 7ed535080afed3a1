"""For the tests of READ COMMITTED and FOR UPDATE: a new database on the single node, seen from outside."""

import itertools
import json
import urllib.request

import rqlitepp
from flows import SINGLE

READ_COMMITTED = "READ COMMITTED"
_numbers = itertools.count()


class Database:
    def __init__(self, script: str = "") -> None:
        self.name = f"locks{next(_numbers)}"
        rqlitepp.create_database(url := f"rqlite://{SINGLE}/{self.name}")
        self._connection = rqlitepp.connect(url, autocommit=True)
        self._connection.executescript(script)

    def run(self, sql: str) -> list[object]:
        """Returns the first column."""
        return [row[0] for row in self._connection.execute(sql)]

    def is_locked(self) -> bool:
        with urllib.request.urlopen(f"http://{SINGLE}/d/{self.name}/activity") as response:
            return any(one["write_lock"] for one in json.load(response)["transactions"])

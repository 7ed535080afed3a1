#!/usr/bin/env python3
"""The console's modules under Node.js, against a real node. The judge is plain SQLite.

Above all, export followed by import gives the same rows: SQLite creates the tables, with bound values, and compares the
type and bytes of what comes back.

usage: [SEEDS=N] headless_test.py [name...]
"""

import contextlib
import itertools
import json
import os
import random
import sqlite3
import struct
import subprocess
import sys
import urllib.request

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "../cluster"))
sys.path.insert(0, os.path.join(HERE, "../shell"))
from harness import Cluster, run_tests  # noqa: E402
from real_server import each, shell  # noqa: E402

TYPES = ["", "TEXT", "INTEGER", "REAL", "NUMERIC", "BLOB", "DATETIME", "VARCHAR(9) COLLATE NOCASE", "BOOLEAN"]
NAMES = [
    *("a", "A b", "a_b", "", " ", '"', "a,b", "a;b", "a\tb", "x|y", "new\nline", "[0]", "{", "=1+1", "12", "1"),
    "sep=;",
    *("rowid", "oid", "select", "__proto__", "constructor", "blob", "$base64", "\ufeffmark", "größe", "😀", "x'00'"),
]
INTEGERS = [0, 1, -1, 2**53, 2**53 + 1, -(2**53) - 1, 2**63 - 1, -(2**63), 1234567890123456789]
REALS = [0.0, -0.0, 1.0, 0.1, 1e21, 1e-7, 5e-324, 1.7976931348623157e308, 2.0**63, float("inf"), float("-inf")]
TEXTS = [
    *("", " ", "NULL", "007", "3.10", "12", "-0", "1e5", "1.0", "9e999", "12345678901234567.89", " 5", "+49 30"),
    *("x'00ff'", "CAST(x'fc' AS TEXT)", "=1+1", "a;=1+1", "@x", "'", '"', '""', ",", ";", "\t", "|", "\\", "\\ufffd"),
    *("\r\n", "\r", "\n", "a\0", "{13}", "{0}", "\ufeff", "\ufffd", "\u2028", "ß", "😀", "true", "--", "?", ":a"),
    *('{"blob":"abcd"}', '{"$base64":true,"encoded":"AA=="}', "[1]", "2026-01-02 03:04:05"),
]
INVALID = [b"M\xfcller", b"\xff", b"\xed\xa0\x80", b"a\xc3", b"\xc0\x80", b"\xef\xbf\xbd\xfe\r\n\0"]


def quoted(name):
    return '"' + name.replace('"', '""') + '"'


def random_value(rng):
    """An SQL expression and its parameter."""
    return rng.choice(
        [
            lambda: ("?", None),
            lambda: ("?", rng.choice([*INTEGERS, rng.randrange(-(2**63), 2**63)])),
            lambda: ("?", rng.choice(REALS)),
            lambda: ("?", struct.unpack("d", rng.randbytes(8))[0]),
            lambda: ("?", rng.choice(TEXTS)),
            lambda: ("?", "".join(rng.choices(TEXTS, k=3))),
            lambda: ("?", rng.choice([b"", b"12", b"\0", rng.randbytes(9)])),
            lambda: ("CAST(? AS TEXT)", rng.choice(INVALID)) if rng.random() < 0.2 else ("?", "text"),
        ]
    )()


def random_table(rng):
    """The names of the stored columns, and CREATE TABLE with TABLE_NAME in it."""
    names = rng.sample(NAMES, rng.choice([1, 1, 2, 4, 7]))
    kind = rng.choice(["plain", "plain", "strict", "without rowid", "generated", "fts"])
    if kind == "fts":
        return ["a", "b"], "CREATE VIRTUAL TABLE TABLE_NAME USING fts5(a, b UNINDEXED)"
    columns = [f"{quoted(name)} {'ANY' if kind == 'strict' else rng.choice(TYPES)}" for name in names]
    if kind == "generated":
        generated = f"g AS (typeof({quoted(names[0])})) {rng.choice(['', 'STORED'])}"
        columns.insert(rng.randrange(len(columns) + 1), generated)
    if kind == "without rowid":
        columns.append(f"PRIMARY KEY({', '.join(map(quoted, names[:2]))})")
    return names, f"CREATE TABLE TABLE_NAME({', '.join(columns)}) {kind if kind in ('strict', 'without rowid') else ''}"


def connect(path):
    db = sqlite3.connect(path, isolation_level=None)
    db.text_factory = lambda data: data.decode("utf-8", "surrogateescape")
    return contextlib.closing(db)


def rows_of(db, table):
    """repr() tells 1 from 1.0, 0.0 from -0.0, and text from bytes."""
    return sorted(map(repr, db.execute(f"SELECT * FROM {quoted(table)}")))


def assert_same(got, wanted, what):
    assert got == wanted, (
        what,
        len(got),
        len(wanted),
        sorted(set(got) - set(wanted))[:2],
        sorted(set(wanted) - set(got))[:2],
    )


class Rig:
    def __init__(self, cluster):
        self.node, self.base = cluster.nodes[0], cluster.base

    def path(self, name):
        return os.path.join(self.base, name)

    def load(self, path):
        with open(path, "rb") as file:
            status, text = self.node.request("POST", "/db/load", file.read())
        assert status == 200 and "error" not in text, text

    def backup(self):
        urllib.request.urlretrieve(f"http://{self.node.http_addr}/db/backup?fmt=delete", self.path("backup.db"))
        return connect(self.path("backup.db"))

    def run(self, *jobs):
        command = ["node", os.path.join(HERE, "headless.js"), f"http://{self.node.http_addr}/console/"]
        return json.loads(
            subprocess.run(command, input=json.dumps(jobs), stdout=subprocess.PIPE, text=True, check=True).stdout
        )


def round_trip(rig, seed):
    rng = random.Random(seed)
    jobs, copies, scripts = [], [], []
    with connect(rig.path(f"{seed}.db")) as source:
        source.execute("BEGIN")
        for number in range(12):
            names, create = random_table(rng)
            table = f"t{number} {rng.choice(NAMES)}"
            source.execute(create.replace("TABLE_NAME", quoted(table)))
            for _ in range(rng.choice([1, 16, 60])):
                marks, values = zip(*(random_value(rng) for _ in names), strict=True)
                with contextlib.suppress(sqlite3.IntegrityError):  # a key that is NULL or exists
                    source.execute(
                        f"INSERT INTO {quoted(table)}({', '.join(map(quoted, names))}) VALUES({', '.join(marks)})",
                        values,
                    )
            if not rows_of(source, table):
                continue
            source.execute(f"CREATE VIEW v{number} AS SELECT * FROM {quoted(table)}")
            for kind in ("csv-raw", "json", "sql"):
                copy, file = f"{kind} {number}", rig.path(f"{number}.{kind}")
                exported = f"v{number}" if kind != "sql" and rng.random() < 0.2 else table
                query = rng.choice([{}, {"sort": rng.choice(["", "-"]) + rng.choice(names)}])
                jobs.append({"export": exported, "format": kind, "file": file, "query": query, "pageBytes": 1000})
                if kind == "sql":
                    scripts.append((table, file))
                    continue
                source.execute(create.replace("TABLE_NAME", quoted(copy)))
                jobs.append({"import": copy, "file": file})
                copies.append((table, copy))
        source.execute("COMMIT")
        rig.load(rig.path(f"{seed}.db"))
        for job, outcome in zip(jobs, rig.run(*jobs), strict=True):
            assert "error" not in outcome and not outcome.get("changes"), (seed, job, outcome)
        for table, file in scripts:
            rig.node.execute(f"DELETE FROM {quoted(table)}")
            rig.load(file)
        with rig.backup() as result:
            for table, copy in [*copies, *((table, table) for table, _ in scripts)]:
                assert_same(rows_of(result, copy), rows_of(source, table), (seed, copy))


def test_export_and_import_give_the_same_rows():
    with Cluster(1) as cluster:
        rig = Rig(cluster.start())
        for seed in range(int(os.environ.get("SEEDS", "2"))):
            round_trip(rig, seed)


def exchange_csv(rig, seed):
    """Each table is exported by the console and by the shell, and each file is imported by both."""
    rng = random.Random(seed)
    everything = [("?", value) for value in (None, *INTEGERS, *REALS, *TEXTS, b"", b"12", b"\0\xff", 1700000000)]
    everything += [("CAST(? AS TEXT)", value) for value in INVALID]
    typed = [f"c{i} {kind}" for i, kind in enumerate([*TYPES, "DATE"])]
    tables = [([one.split()[0] for one in typed], f"CREATE TABLE TABLE_NAME({', '.join(typed)})")]
    tables += [(["sep=;"], 'CREATE TABLE TABLE_NAME("sep=;")'), *(random_table(rng) for _ in range(10))]
    exports, imports, commands, copies = [], [], [], []
    with connect(rig.path(f"csv{seed}.db")) as source:
        source.execute("BEGIN")
        for number, (names, create) in enumerate(tables):
            rows = [[random_value(rng) for _ in names] for _ in range(30)]
            rows += [[value] * len(names) for value in everything if number < 2]
            for writer in ("console", "shell"):
                table, file = f"{writer}{number}", rig.path(f"{writer}{number}.csv")
                for name in (table, f"{table}_by_console", f"{table}_by_shell"):
                    source.execute(create.replace("TABLE_NAME", name))
                for row in rows:
                    marks, values = zip(*row, strict=True)
                    if writer == "shell" and any(mark != "?" for mark in marks):
                        continue  # the shell cannot export text that is not UTF-8, and says so
                    with contextlib.suppress(sqlite3.IntegrityError):
                        columns = ", ".join(map(quoted, names))
                        source.execute(f"INSERT INTO {table}({columns}) VALUES({', '.join(marks)})", values)
                if writer == "console":
                    exports.append({"export": table, "format": "csv-raw", "file": file})
                else:
                    commands += [f".once {file}", f"SELECT * FROM {table}"]
                imports.append({"import": f"{table}_by_console", "file": file})
                commands += [f".import {file} {table}_{copy} --exact" for copy in ("by_shell", "new")]
                copies += [(table, f"{table}_{copy}") for copy in ("by_console", "by_shell", "new")]
        source.execute("COMMIT")
        rig.load(rig.path(f"csv{seed}.db"))
        outcomes = rig.run(*exports)
        code, _, error = shell(rig.node, "-m", "csv-exact", *each(*commands))
        assert code == 0, (seed, error)
        outcomes += rig.run(*imports)
        assert not any("error" in outcome for outcome in outcomes), (seed, outcomes)
        with rig.backup() as result:
            for table, copy in copies:
                assert_same(rows_of(result, copy), rows_of(source, table), (seed, copy))


def test_the_console_and_the_shell_read_each_others_csv():
    with Cluster(1) as cluster:
        rig = Rig(cluster.start())
        for seed in range(int(os.environ.get("SEEDS", "1"))):
            exchange_csv(rig, seed)


def test_an_export_is_one_state_or_an_error():
    with Cluster(1) as cluster:
        rig = Rig(cluster.start())
        rig.node.execute(
            "CREATE TABLE t(id INTEGER PRIMARY KEY, version)",
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300) "
            "INSERT INTO t SELECT i, 0 FROM n",
        )
        job = {"export": "t", "format": "json", "pageBytes": 1000, "between": "UPDATE t SET version = version + 1"}
        failures = [None, "lost", "large", "cut"]
        *outcomes, cut = rig.run(*({**job, "file": rig.path(str(how)), "fail": how} for how in failures))
        for how, outcome in zip(failures, outcomes, strict=False):
            assert outcome["pages"] >= 3, (how, outcome)
            with open(rig.path(str(how)), encoding="utf-8") as file:
                rows = json.load(file)
            assert [row["id"] for row in rows] == list(range(1, 301)), how
            assert len({row["version"] for row in rows}) == 1, how
        assert "truncated" in cut["error"] and not os.path.exists(rig.path("cut")), cut
        assert rig.node.rows("SELECT min(version) FROM t")[0][0] > 10
        assert rig.node.status()["store"]["transactions"]["open"] == 0

        rig.node.execute(
            "CREATE TABLE ties(k COLLATE NOCASE, PRIMARY KEY(k COLLATE BINARY)) WITHOUT ROWID",
            "INSERT INTO ties SELECT 'a' || id FROM t UNION SELECT 'A' || id FROM t UNION SELECT ''",
        )
        assert rig.run({"export": "ties", "format": "json", "file": rig.path("ties")})[0]["rows"] == 601


def test_an_import_is_all_or_nothing_and_reports_changes():
    with Cluster(1, ["-fk"]) as cluster:
        rig = Rig(cluster.start())
        rig.node.execute(
            "CREATE TABLE t(id INTEGER PRIMARY KEY ON CONFLICT IGNORE, up REFERENCES t, n INT CHECK(n != 0))"
        )
        rows = "".join(f"{i},{i + 1},1\n" for i in range(1, 600))
        files = {"check": rows + "600,,0", "key": rows, "good": rows + "600,,n/a\n600,,007", "id": "A7,,1"}
        for name, text in files.items():
            with open(rig.path(name), "w", encoding="utf-8") as file:
                file.write("id,up,n\n" + text)
        check, key, rowid = rig.run(*({"import": "t", "file": rig.path(name)} for name in ("check", "key", "id")))
        assert "datatype mismatch: column “id” is an INTEGER PRIMARY KEY" in rowid["error"], rowid
        assert check["error"].startswith("Nothing was imported. Rows 501 to 600: CHECK constraint failed"), check
        assert "FOREIGN KEY" in key["error"], key
        assert rig.node.rows("SELECT count(*) FROM t") == [[0]]
        [good] = rig.run({"import": "t", "file": rig.path("good")})
        assert good["rows"] == 600 and len(good["warnings"]) == 2, good
        assert good["warnings"][0] == "n: 1 value is TEXT, not a number. The first is “n/a” in row 600.", good


def test_a_foreign_key_of_any_type_leads_to_its_row():
    values = [
        "x'00ff'",
        "'x''aa'''",
        "'007'",
        "12",
        "1e21",
        "0.1",
        "9223372036854775807",
        "CAST(x'fc' AS TEXT)",
        "'~a'",
    ]
    with Cluster(1) as cluster:
        rig = Rig(cluster.start())
        kinds = {"untyped": "", "blobs": "BLOB", "texts": "TEXT", "integers": "INT"}
        for table, kind in kinds.items():
            rig.node.execute(
                f"CREATE TABLE {table}(k {kind} UNIQUE)", *(f"INSERT INTO {table} VALUES({one})" for one in values)
            )
        found = rig.run(*({"follow": table, "column": "k"} for table in kinds))
        assert all(len(counts) == len(values) and all(1 <= count <= 2 for count in counts) for counts in found), found


def test_a_utf16_database_exports_its_text():
    with Cluster(1) as cluster:
        rig = Rig(cluster.start())
        with connect(rig.path("16.db")) as source:
            source.executescript(
                "PRAGMA encoding='UTF-16le'; CREATE TABLE t(a); INSERT INTO t VALUES('ab'), ('\ufffd')"
            )
        rig.load(rig.path("16.db"))
        rig.run({"export": "t", "format": "json", "file": rig.path("t.json")})
        with open(rig.path("t.json"), encoding="utf-8") as file:
            assert json.load(file) == [{"a": "ab"}, {"a": "\ufffd"}]


def test_a_script_stops_at_an_error_also_during_a_rolling_upgrade():
    """executescript() stops at the first error."""
    setup = "CREATE TABLE t(id INTEGER PRIMARY KEY, v CHECK(v != '')); INSERT INTO t VALUES(1, 'a'), (2, NULL);"
    rebuild = (
        "CREATE TABLE new(id, v NOT NULL); INSERT INTO new SELECT * FROM t; DROP TABLE t; ALTER TABLE new RENAME TO t"
    )
    fails, change = "UPDATE t SET v = '';", "UPDATE t SET v = v || 'x';"
    scripts = [
        f"BEGIN; {rebuild}; COMMIT",
        f"PRAGMA foreign_keys=OFF; begin immediate; {rebuild}; end; PRAGMA foreign_keys=ON",
        f"SELECT 1; SAVEPOINT s; {change} {fails} {change} RELEASE s",
        f"{change} BEGIN; {change} COMMIT; BEGIN; {change} {fails} COMMIT; DELETE FROM t",
        f"BEGIN; SAVEPOINT s; DELETE FROM t; ROLLBACK TO s; {change} COMMIT",
        f"BEGIN; {change} INSERT OR ROLLBACK INTO t VALUES(1, 'z'); DELETE FROM t; COMMIT",
        f"{change} {fails} DELETE FROM t",
    ]
    look = "SELECT * FROM t UNION ALL SELECT 0, name FROM sqlite_schema WHERE name NOT LIKE 'sqlite%'"
    jobs, wanted = [], []
    for script, old in itertools.product(scripts, (False, True)):
        with connect(":memory:") as plain:
            error = None
            try:
                plain.executescript(setup + script)
            except sqlite3.Error as failure:
                error = str(failure)
                plain.rollback()
            wanted.append((script, old, error, [list(row) for row in plain.execute(look)]))
        texts = ("DROP TABLE IF EXISTS t;" + setup, script, look)
        jobs += [{"script": text, "tab": len(jobs), "old": old} for text in texts]
    with Cluster(1) as cluster:
        outcomes = Rig(cluster.start()).run(*jobs)
    for (script, old, error, rows), ran, after in zip(wanted, outcomes[1::3], outcomes[2::3], strict=True):
        got = (ran["stateless"], ran["results"][-1].get("error"), ran["transaction"], after["results"][0]["rows"])
        assert got == (old, error, "none", rows), (script, got)


def test_results_name_their_statements_and_settings_stay_in_the_tab():
    texts = ["SELECT '😀;ä'", "SELECT :a, ?", "SELECT ?"]
    show = "PRAGMA foreign_keys"
    with Cluster(1) as cluster:
        plain, bound, _, _, own, lost, other = Rig(cluster.start()).run(
            {"script": f"{texts[0]};\r\n SELECT missing; SELECT 3", "tab": 1},
            {"script": "; ".join(texts), "tab": 1, "parameters": {"a": "x", "1": 1, "2": 2}},
            {"script": "PRAGMA foreign_keys = ON", "tab": 1},
            {"script": "; PRAGMA foreign_keys = ON", "tab": 2, "old": True},
            {"script": show, "tab": 1},
            {"script": show, "tab": 1, "old": True},
            {"script": show, "tab": 3},
        )
    assert [one["text"].strip(" \r\n;") for one in plain["results"]] == [texts[0], "SELECT missing"], plain
    assert plain["skipped"] and not plain["rolledBack"], plain
    assert [one["text"].strip(" ;") for one in bound["results"]] == texts, bound
    assert [one["rows"] for one in bound["results"]] == [[["😀;ä"]], [["x", 1]], [[2]]], bound
    assert (own["results"][0]["rows"], other["results"][0]["rows"]) == ([[1]], [[0]])
    assert lost["error"].startswith("Nothing was run"), lost


def test_a_commit_that_fails_or_whose_response_is_lost():
    with Cluster(1, ["-fk"]) as cluster:
        _, deferred, _, lost, again, rows = Rig(cluster.start()).run(
            {"script": "CREATE TABLE t(id PRIMARY KEY, up REFERENCES t DEFERRABLE INITIALLY DEFERRED)", "tab": 1},
            {"script": "INSERT INTO t VALUES(1, 2)", "tab": 1, "transaction": True},
            {"script": "BEGIN; INSERT INTO t VALUES(3, 3)", "tab": 1},
            {"script": "COMMIT", "tab": 1, "lose": True},
            {"script": "COMMIT", "tab": 1},
            {"script": "SELECT id FROM t", "tab": 2},
        )
    assert "FOREIGN KEY" in deferred["results"][-1]["error"] and deferred["rolledBack"], deferred
    assert "truncated" in lost["error"], lost
    assert "error" not in again["results"][0] and again["transaction"] == "none", again
    assert rows["results"][0]["rows"] == [[3]]


if __name__ == "__main__":
    run_tests("headless", {name: test for name, test in globals().items() if name.startswith("test_")})

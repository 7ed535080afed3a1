"""One run of the shell is one SQLite connection. The sqlite3 shell judges what stays in the database.

usage: session_test.py [name...]     (RQLITED, RQLITE: the programs; RQ_SEEDS=FIRST-LAST: a longer search)
"""

import contextlib
import http.client
import json
import os
import random
import re
import sqlite3
import subprocess

from fake_server import FakeServer
from real_server import SHELL, command, each, harness, shell, write

FIRST, LAST = map(int, os.environ.get("RQ_SEEDS", "1-25").split("-"))
SCHEMA = [
    *(f"DROP TABLE IF EXISTS {table}" for table in "ct"),
    "CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE CHECK(v IS NOT 'bad'))",
    "CREATE TABLE c(t REFERENCES t DEFERRABLE INITIALLY DEFERRED)",
]


@contextlib.contextmanager
def one_node(*flags, binary=harness.BINARY):
    with harness.Cluster(1, flags) as cluster:
        cluster.nodes[0].binary = binary
        node = cluster.start().nodes[0]
        node.execute(*SCHEMA)
        yield node


def values(node):
    return [value for (value,) in node.rows("SELECT v FROM t ORDER BY id")]


def insert(value):
    return f"INSERT INTO t(v) VALUES({value});"


def random_program(rng, node, sessions):
    """Lines of SQL and commands. A server without sessions has shared counters and cannot import in a transaction."""
    lines = []
    for n in range(rng.randint(3, 14)):
        choices = [
            *(["BEGIN;", "COMMIT;", "ROLLBACK;"] if rng.random() < 0.2 else []),
            *[insert(100 + n)] * 4,
            f"INSERT INTO t(v) VALUES({200 + n}) RETURNING 'row' || v;",
            "SELECT 'row' || count(*) FROM t;",
            "DELETE FROM t WHERE id = (SELECT max(id) FROM t);",
            "INSERT INTO c VALUES(2);",
            f"PRAGMA foreign_keys={rng.choice(['ON', 'OFF'])};",
            f"PRAGMA ignore_check_constraints={rng.choice(['ON', 'OFF'])};" if sessions else insert(300 + n),
            rng.choice([insert("'bad'"), "INSERT OR ROLLBACK INTO t(v) VALUES('bad');", "SELECT nothing;"]),
        ]
        if sessions:
            write(node, f"{n}.csv", f"{1000 + n},a{n}\n")
            choices += [f".import {n}.csv t", "SELECT 'row' || last_insert_rowid();", ".headers off"]
        lines.append(rng.choice(choices))
    for depth in range(rng.randint(1, 2) if sessions else 1):
        begin, end = sorted(rng.choices(range(len(lines) + 1), k=2))
        name = f"s{depth}"
        opens, *ends = rng.choice(
            [
                ("BEGIN;", "COMMIT;"),
                ("BEGIN IMMEDIATE;", "ROLLBACK;"),
                (f"SAVEPOINT {name};", f"RELEASE {name};"),
                (f"SAVEPOINT {name};", f"ROLLBACK TO {name};", f"RELEASE {name};"),
                ("BEGIN;",),
            ]
        )
        lines[begin:end] = [opens, *lines[begin:end], *ends]
    return ["SELECT 'row';", *lines]


def scattered(rng, node, lines):
    """Arguments that run the lines from -e arguments, files, and files that read files."""
    arguments = []
    while lines:
        count = rng.randint(1, 4)
        text, lines, name = "\n".join(lines[:count]), lines[count:], f"{len(lines)}.sql"
        write(node, name, text)
        write(node, "outer" + name, f".read {name}\n")
        arguments += rng.choice([["-e", text], ["-f", name], ["-f", "outer" + name]])
    return arguments


def judge(node, lines, *flags):
    """The printed rows and the tables after the sqlite3 shell has run the lines."""
    path = write(node, "judge.db", b"")
    script = "\n".join([*(sql + ";" for sql in SCHEMA), ".mode csv", *lines, ""])
    base = os.path.dirname(path)
    done = subprocess.run(
        ["sqlite3", *flags, path], input=script, capture_output=True, text=True, cwd=base, check=False
    )
    with contextlib.closing(sqlite3.connect(path)) as db:
        tables = [[list(row) for row in db.execute(f"SELECT * FROM {table}")] for table in "tc"]
    return re.findall(r"^row\d*$", done.stdout, re.MULTILINE), tables


def observed(node, *arguments, stdin=""):
    node.execute(*SCHEMA)
    _, out, _ = shell(node, "-m", "csv", *arguments, stdin=stdin)
    return re.findall(r"^row\d*$", out, re.MULTILINE), [node.rows(f"SELECT * FROM {table}") for table in "tc"]


def test_scripts_and_pipes_do_what_sqlite3_does():
    with one_node() as node:
        for seed in range(FIRST, LAST + 1):
            rng = random.Random(seed)
            lines = random_program(rng, node, sessions=True)
            got, wanted = observed(node, "--bail", *scattered(rng, node, lines)), judge(node, lines, "-bail")
            assert got == wanted, (seed, "--bail", lines, got, wanted)
            lines = [line for line in lines if not line.startswith(".")]  # piped input has rqlite v10's commands only
            got, wanted = observed(node, stdin="\n".join(lines)), judge(node, lines)
            assert got == wanted, (seed, "piped", lines, got, wanted)


@harness.mixed(since=2, until=2)
def test_an_older_release_keeps_what_sqlite3_keeps():
    with one_node(binary=harness.OLD_BINARY) as node:
        for seed in range(FIRST, LAST + 1):
            rng = random.Random(seed)
            lines = random_program(rng, node, sessions=False)
            got, wanted = observed(node, "--bail", *scattered(rng, node, lines)), judge(node, lines, "-bail")
            assert got[1] == wanted[1], (seed, lines, got, wanted)
        node.execute(*SCHEMA)
        write(node, "t.csv", "1,a\n")
        code, _, error = shell(node, *each("BEGIN", ".import t.csv t", insert(2), "COMMIT"))
        assert code == 1 and ".import cannot run inside a transaction" in error and values(node) == [], error


def test_an_error_rolls_back_the_transaction_of_a_script_and_skips_its_rest():
    with one_node() as node:
        write(node, "bad.csv", "7,a\n8,bad\n")
        failures = [insert("'bad'"), "INSERT OR ROLLBACK INTO t(v) VALUES('bad');", "INSERT INTO c VALUES(9);"]
        failures += [".import bad.csv t", ".read missing.sql", ".nosuch", ".restore bad.csv"]
        for failure in failures:
            for opens, closes in (("BEGIN;", "COMMIT;"), ("SAVEPOINT s;", "RELEASE s;")):
                for before in ([], [".tables"]):  # a command opens the transaction on the server
                    node.execute(*SCHEMA)
                    lines = [
                        "PRAGMA foreign_keys=ON;",
                        opens,
                        insert(1),
                        *before,
                        failure,
                        insert(2),
                        closes,
                        insert(3),
                    ]
                    code, _, error = shell(node, "-q", stdin="\n".join(lines))
                    assert (code, values(node)) == (1, [3]) and "was rolled back" in error, (lines, values(node), error)


def test_an_error_names_its_line_also_in_a_long_transaction():
    with one_node() as node:
        rows = "".join(insert(n) + "\n" for n in range(1500))
        write(node, "long.sql", f"BEGIN;\n{rows}-- a comment\n\n{insert(0)}\nCOMMIT;\n")
        write(node, "virtual.sql", f"BEGIN;\nPRAGMA writable_schema=ON;\n{rows}\n{insert(0)}\nCOMMIT;\n")
        for name in ("long.sql", "virtual.sql"):
            for way in (".read", ".restore"):
                code, _, error = shell(node, "-e", f"{way} {name}")
                assert code == 1 and f"UNIQUE constraint failed: t.v\n  {name}, line 1504: " in error, (way, error)
        assert values(node) == []


def test_a_failed_import_leaves_a_typed_transaction_open():
    with one_node() as node:
        write(node, "bad.csv", "7,a\n8,bad\n")
        with Typist(node) as typist:
            typist.type("BEGIN;")
            typist.type(insert(1))
            assert "line 2: CHECK constraint failed" in typist.type(".import bad.csv t")
            for refused in (".restore", ".boot", ".dump", ".backup"):
                assert f"{refused} cannot run inside a transaction" in typist.type(refused + " file")
            assert typist.type("COMMIT;").endswith(f"{node.http}> ")
        assert values(node) == [1]


def test_what_is_open_at_the_end_is_rolled_back():
    with one_node("-tx-turn-timeout", "60s") as node:
        code, out, error = shell(node, "-m", "csv", *each("BEGIN", insert(1), "SELECT v FROM t"))
        assert (code, out) == (1, "1 row affected\nv\n1\n") and "which was rolled back" in error, (code, out, error)
        code, out, _ = shell(node, stdin=f"BEGIN;\n{insert(1)}\n")
        assert code == 0 and out.endswith("> (the open transaction is rolled back)\nbye~\n"), out
        node.execute(insert(2), timeout=20)  # it would wait for a write lock that was left behind
        assert values(node) == [2]


def test_a_transaction_prints_all_rows():
    with one_node() as node:
        block = f"BEGIN; INSERT INTO t(v) VALUES(1) RETURNING v; {insert(2)} SELECT count(*) n FROM t; COMMIT;"
        assert shell(node, "-m", "csv", "-e", block) == (0, "v\n1\nn\n2\n", "")
        assert shell(node, "-e", f"BEGIN; {insert(3)} {insert(4)} COMMIT;") == (0, "0 row affected\n", "")
        assert shell(node, *each("BEGIN", "DELETE FROM t", "ROLLBACK")) == (0, "4 rows affected\n", "")


def test_piped_savepoints_after_a_rollback_by_sqlite():
    lines = ["SAVEPOINT a;", "INSERT OR ROLLBACK INTO t(v) VALUES('bad');", "SAVEPOINT b;", "RELEASE a;", "RELEASE b;"]
    lines.append(insert(1))
    with one_node() as node:
        assert observed(node, stdin="\n".join(lines)) == judge(node, lines)


def test_a_long_transaction_has_the_rows_and_counters_of_sqlite3():
    lines = [insert(n) for n in range(2500)]
    lines[1200] = "INSERT INTO t(v) VALUES(-1) RETURNING 'row' || id;"
    lines[1300:1300] = ["SAVEPOINT s;", insert(-2), insert(-3), "ROLLBACK TO s;"]
    with one_node() as node:
        for end in ("COMMIT;", "ROLLBACK;"):
            script = ["BEGIN;", *lines, end, "SELECT 'row' || last_insert_rowid();"]
            assert observed(node, "-q", stdin="\n".join(script)) == judge(node, script)


def test_a_complete_transaction_has_no_statement_limit():
    with one_node("-tx-max-statements", "10") as node:
        rows = "".join(insert(n) + "\n" for n in range(1100))
        write(node, "rows.sql", rows)
        for arguments, stdin in (
            (["-e", "BEGIN", "-f", "rows.sql", "-e", "COMMIT"], ""),
            (["-q"], "BEGIN;\n.read rows.sql\nCOMMIT;\n"),
            ([], f"BEGIN;\n{insert(0)}\n{rows}COMMIT;\n"),  # piped input continues after the duplicate
        ):
            node.execute(*SCHEMA)
            _, _, error = shell(node, *arguments, stdin=stdin)
            assert len(values(node)) == 1100, (arguments, error)


def test_a_setting_is_the_clusters_only_if_it_is_the_whole_input():
    with one_node() as node:
        on = "PRAGMA foreign_keys=ON;"
        for more in ("SELECT 1", ".tables", ".read missing.sql"):
            shell(node, *each(on, more))
            assert node.rows("PRAGMA foreign_keys") == [[0]], more
        write(node, "c.csv", "5\n")
        assert "FOREIGN KEY constraint failed" in shell(node, *each(on, ".import c.csv c"))[2]
        with Typist(node) as typist:
            assert "note: this setting applies to this shell only" in typist.type(on)
        assert node.rows("PRAGMA foreign_keys") == [[0]]
        assert shell(node, "-e", on) == (0, "0 row affected\n", "")
        assert node.rows("PRAGMA foreign_keys") == [[1]]
        shell(node, stdin="PRAGMA foreign_keys=OFF\n")
        assert node.rows("PRAGMA foreign_keys") == [[0]]


def test_a_setting_that_release_2_shared_with_the_cluster_gets_a_note():
    with one_node() as node:
        on, note = "PRAGMA foreign_keys=ON;", "note: PRAGMA foreign_keys applied to this run only"
        write(node, "on.sql", on)
        write(node, "both.sql", on + "\nSELECT 1;")
        for arguments in (each(on, "SELECT 1"), each("SELECT 1", on), ["-f", "on.sql", "-e", "SELECT 1"], []):
            code, output, error = shell(node, *arguments, stdin=on + "\nSELECT 1\n")
            assert code == 0 and "note" not in output and error.count(note) == 1, (arguments, output, error)
            assert node.rows("PRAGMA foreign_keys") == [[0]]
        for arguments in (["-f", "both.sql"], each("PRAGMA foreign_keys=OFF", "SELECT 1")):
            assert shell(node, *arguments)[2] == "", arguments


def test_watch_says_which_table_has_no_changes():
    with harness.Cluster(1, ["-watch"]) as cluster:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(v)", "CREATE VIEW w AS SELECT 1")
        watch = ["timeout", "30", *command(node, "-e", ".watch t,w")]
        with subprocess.Popen(watch, stderr=subprocess.PIPE, text=True) as process:
            line = process.stderr.readline()
            process.terminate()
        assert line.startswith("note: w is a view"), line


class Typist:
    """Types a line and waits for the prompt: at a terminal without a line editor, or through a pipe."""

    def __init__(self, node, *arguments, terminal=True):
        source, self.keys = reversed(os.openpty()) if terminal else os.pipe()
        base = os.path.dirname(node.dir)
        self.process = subprocess.Popen(
            command(node, *arguments), stdin=source, stdout=subprocess.PIPE, cwd=base, env={"HOME": base}
        )
        os.close(source)
        os.set_blocking(self.process.stdout.fileno(), False)
        self.wait()

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        if kind is None:
            os.write(self.keys, b".quit\n")
        else:
            self.process.kill()
        self.process.wait(30)
        self.process.stdout.close()
        os.close(self.keys)

    def wait(self):
        seen = bytearray()

        def prompted():
            seen.extend(self.process.stdout.read() or b"")
            return seen.endswith(b"> ")

        harness.wait_for(prompted, "a prompt")
        return seen.decode()

    def type(self, line):
        os.write(self.keys, line.encode() + b"\n")
        return self.wait()


def test_a_program_gets_each_result_before_it_sends_the_next_line():
    with one_node() as node, Typist(node, terminal=False) as program:
        assert "0 row affected" in program.type("BEGIN")
        assert "| 41 |" in program.type("INSERT INTO t(v) VALUES(41) RETURNING v")
        assert "| name |" in program.type(".tables") and values(node) == []
        program.type("COMMIT")
        assert values(node) == [41]


def test_nothing_runs_after_a_begin_that_failed():
    with one_node("-tx-turn-timeout", "60s", "-tx-max-open", "1") as node, Typist(node) as first:
        first.type("BEGIN;")
        with Typist(node) as second:
            assert second.type(f"BEGIN; {insert(1)}").endswith("!> ")
            assert "not executed" in second.type(insert(2))
            assert "nothing was committed" in second.type("COMMIT;")
        assert shell(node, *each("BEGIN", insert(3), ".tables", insert(4), "COMMIT"))[0] != 0
        assert shell(node, *each("BEGIN IMEDIATE", insert(5), "ROLLBACK"))[0] == 1
        assert "not executed" in shell(node, stdin=f"BEGIN IMEDIATE;\n{insert(6)}\nROLLBACK;\n")[1]
        assert values(node) == []


def test_the_connection_outlives_the_leader_but_its_transaction_does_not():
    with harness.Cluster(3) as cluster:
        leader = cluster.start().leader()
        leader.execute(*SCHEMA)
        other = cluster.followers()[0]
        with Typist(leader, "-a", other.http_addr) as typist:
            for line in ("PRAGMA foreign_keys=ON;", "INSERT INTO t VALUES(77, 1);", "BEGIN;"):
                typist.type(line)
            assert typist.type(insert(2)).endswith("*> ")
            leader.kill()
            harness.wait_for(lambda: values(other) == [1], "a new leader")
            assert typist.type(insert(3)).endswith(f"{other.http}!> ") or typist.type(insert(3)).endswith("!> ")
            assert "not executed" in typist.type(insert(4))
            assert typist.type("ROLLBACK;") == f"{other.http_addr}> "
            assert "FOREIGN KEY constraint failed" in typist.type("INSERT INTO c VALUES(5);")
        assert values(other) == [1]


@contextlib.contextmanager
def proxy(node, drops):
    """Passes requests on to the node, and hangs up instead of responding to the first one that contains `drops`."""
    pending = [drops]

    def forward(handler, request):
        with contextlib.closing(http.client.HTTPConnection(node.host, node.http)) as connection:
            connection.request(request.method, request.path, request.body or None)
            response = connection.getresponse()
            body = response.read()
        if pending and pending[0] in request.body:
            pending.clear()
            return handler.hang_up()
        return handler.give(response.status, body)

    with contextlib.closing(FakeServer({"/db/session": forward, "/db/query": forward})) as server:
        yield server
    assert not pending


def test_a_lost_response_never_runs_a_write_twice_or_outside_of_its_transaction():
    interactive = ["BEGIN", insert("random()"), ".tables", insert("random() + 0"), "COMMIT"]
    with one_node("-tx-turn-timeout", "500ms") as node:  # a BEGIN whose response is lost holds the write lock
        for lines, drops, code, rows in (
            (interactive, "COMMIT", 0, 2),
            (interactive, "BEGIN", 2, 0),
            (interactive, "+ 0", 2, 0),
            (["BEGIN", insert("random()"), "COMMIT"], "COMMIT", 2, 1),
        ):
            node.execute(*SCHEMA)
            with proxy(node, drops) as server:
                done = subprocess.run([SHELL, "-p", str(server.port), *each(*lines)], capture_output=True, check=False)
            assert (done.returncode, len(values(node))) == (code, rows), (drops, done, values(node))
            opened = [request for request in server.requests if "BEGIN" in json.loads(request.body or "[]")]
            assert len(opened) == 1


if __name__ == "__main__":
    harness.run_tests("shell session", globals())

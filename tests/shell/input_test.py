"""Input that is wrapped or cut off does not run as another statement than the one that was written.

usage: input_test.py [name...]
"""

import gzip
import os
import subprocess
import zlib

from session_test import SCHEMA, one_node, values

# isort: split
# This puts tests/cluster first on the path, which has a session_test too.
from real_server import command, harness, shell, write
from rewind_test import Terminal

FILL = "INSERT INTO t(v) VALUES(1), (2), (3)"


def test_a_piped_write_takes_the_lines_that_continue_it():
    with one_node() as node:
        for text, left in (
            ("DELETE FROM t\nWHERE v > 1\n  AND v < 3;\n", [1, 3]),
            ("DELETE FROM t -- not all;\r\n\r\n/* only\r\nthis */\r\nWHERE v = 2\r\nSELECT 1\r\n", [1, 3]),
            ("UPDATE t SET v = v\n  + 10\nWHERE v = 1\n", [11, 2, 3]),
            ("DELETE FROM t\nWHERE v = = 2;\n", [1, 2, 3]),
            ("INSERT INTO t(v) VALUES(4)\n, (5)\nSELEC 1\nDELETE FROM t WHERE v = 1\n-- done\n.tables\n", [2, 3, 4, 5]),
        ):
            node.execute(*SCHEMA, FILL)
            out = shell(node, stdin=text)[1]
            assert values(node) == left, (text, out)


def test_a_semicolon_in_a_pasted_comment_ends_nothing():
    with one_node() as node:
        node.execute(FILL)
        with Terminal(node.http) as terminal:
            terminal.keys("DELETE FROM t -- not all;\rWHERE v IN (2, 'b');\r", r"affected.*> $")
            terminal.keys("\x1b[A", r"DELETE FROM t WHERE v IN \(2, 'b'\);")  # the history has it on one line
        assert values(node) == [1, 3]


def test_the_statement_before_a_read_error_is_not_run():
    with one_node() as node:
        node.execute(FILL)
        for head in ("DELETE FROM t\n", ".backfill t DELETE FROM t WHERE rowid BETWEEN :first AND :last\n"):
            packer = zlib.compressobj(wbits=31)
            cut = packer.compress(head.encode()) + packer.flush(zlib.Z_FULL_FLUSH)
            assert gzip.decompress(cut + packer.flush()).decode() == head
            done = subprocess.run(command(node, "-q"), input=cut, capture_output=True, check=False)
            assert done.returncode == 1 and b"was not executed" in done.stderr and values(node) == [1, 2, 3], done


def test_no_part_of_a_statement_runs_if_semicolons_are_required():
    first, backfill = "DELETE FROM t WHERE v = 1;\n", ".backfill t DELETE FROM t WHERE rowid BETWEEN :first AND :last"
    with one_node() as node:
        node.execute(FILL)
        for rest in ("DELETE FROM t", "DELETE FROM t\n", "DELETE FROM t WHERE v -- ;", backfill + "\n", ".create sho"):
            write(node, "cut.sql", first + rest)
            code, _, error = shell(node, "--require-semicolons", "-f", "cut.sql")
            assert code == 1 and "was not executed" in error and values(node) == [2, 3], (rest, error)
        assert "was not executed" in shell(node, "--require-semicolons", stdin=first + "DELETE FROM t\n")[1]
        with Terminal(node.http, "--require-semicolons") as terminal:
            terminal.keys(backfill + "\r", r"\.\.\.> $")
            terminal.keys("AND v = 2;\r", "1 row affected")
        assert values(node) == [3]
        write(node, "whole.sql", "SELECT 1; -- done\n.tables\n/* end */")
        assert shell(node, "--require-semicolons", "-f", "whole.sql", "-e", "SELECT 1")[0] == 0

        code, _, error = shell(node, "-q", stdin=first + "DELETE FROM t")
        assert code == 0 and "may have been cut off" in error and values(node) == [], error


def test_a_command_does_not_run_without_the_options_on_its_next_line():
    with one_node() as node:
        write(node, "rows.csv", "7,a\n")
        for text in (
            ".rewind latest\n  --dry-run",
            ".import rows.csv t\n--skip 1 --null NULL",
            ".create shop\n  --max-bytes=1GiB",
            ".user add bob all\n  --expires 90d",
        ):
            code, _, error = shell(node, "-e", text)
            assert code == 1 and "seems to have its options" in error, (text, error)
        assert "seems to have its options" in shell(node, stdin=".create shop\n  --replicas 1\n")[1]
        assert values(node) == [] and len(node.json("GET", "/databases")["databases"]) == 1
        for comment in ("-- skip 1", "--header is not needed", "--done"):
            node.execute(*SCHEMA)
            assert shell(node, "-e", f".import rows.csv t\n{comment}")[0] == 0 and values(node) == ["a"]


def test_an_import_reports_the_rows_that_the_table_skips():
    with one_node() as node:
        node.execute("CREATE TABLE k(id INTEGER PRIMARY KEY ON CONFLICT IGNORE, v)")
        for rows, padding in ((3, ""), (90, "x" * 100_000)):  # the latter through a staging table
            write(node, "rows.csv", "".join(f"{rows + n // 2},a{padding}\n" for n in range(rows)))
            for script in (".import rows.csv k", "BEGIN;\n.import rows.csv k\nCOMMIT;"):
                node.execute("DELETE FROM k")
                code, _, error = shell(node, "-e", script)
                [[stored]] = node.rows("SELECT count(*) FROM k")
                assert code == 0 and stored < rows and f"only {stored} of the rows" in error, error
        assert shell(node, "-e", ".import rows.csv fresh --header")[2].count("only") == 0


def test_a_dump_names_missing_tables_and_keeps_a_file_private():
    with one_node() as node:
        path = write(node, "out.sql", "")
        os.chmod(path, 0o600)
        assert shell(node, "-e", ".dump out.sql t, c")[2] == "" and os.stat(path).st_mode & 0o777 == 0o600
        assert 'lacks "t c"' in shell(node, "-e", ".dump out.sql t c")[2]
        assert 'lacks "T"' in shell(node, "-e", ".dump out.sql c,T")[2]


def test_table_names_can_be_quoted_as_in_sql():
    with one_node() as node:
        write(node, "rows.csv", "v\n1\n")
        assert shell(node, "-e", """.import rows.csv "we""ird" --header""", "-e", """CREATE TABLE "'q'"(v)""")[0] == 0
        path = write(node, "out.sql", "")
        assert shell(node, "-e", """.dump out.sql "we""ird", 'q'""")[2] == ""
        with open(path) as file:
            dump = file.read()
        assert 'INSERT INTO "we""ird"' in dump and "'q'" in dump, dump


if __name__ == "__main__":
    harness.run_tests("shell input", globals())

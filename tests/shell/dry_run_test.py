"""A dry run commits nothing, and prints what the sqlite3 shell prints for the real run.

usage: dry_run_test.py [name...]     (RQ_SEEDS=FIRST-LAST: a longer search)
"""

import random
import re

from session_test import FIRST, LAST, insert, judge, one_node, random_program, scattered, values

# isort: split
# This puts tests/cluster first on the path, which has a session_test too.
from real_server import each, harness, shell, write

FILE = ["-f", "migration.sql"]
DRY_RUNS = (["--dry-run", *FILE], ["-e", "BEGIN", *FILE, "-e", "ROLLBACK"], ["--bail", "--dry-run"])


def state(node):
    pragmas = [node.rows(f"PRAGMA {name}") for name in ("foreign_keys", "user_version")]
    return harness.dump(node), pragmas, [one["name"] for one in node.json("GET", "/databases")["databases"]]


def test_random_scripts_commit_nothing_and_print_the_rows_of_a_real_run():
    with one_node() as node:
        before = state(node)
        for seed in range(FIRST, LAST + 1):
            rng = random.Random(seed)
            lines = random_program(rng, node, sessions=True)
            for _ in range(rng.randrange(3)):
                extra = ["END;", "ROLLBACK;", "COMMIT TRANSACTION x;", "BEGIN;", "RELEASE s0;", "VACUUM;", ".quit"]
                lines.insert(rng.randrange(len(lines) + 1), rng.choice(extra))
            # A dry run cannot switch foreign keys on, so its rows could differ.
            lines = [line for line in lines if "foreign_keys" not in line]
            for before_it, after_it in ((["--dry-run"], []), (["-e", "BEGIN"], ["-e", "ROLLBACK"])):
                write(node, "migration.sql", "\n".join(lines))
                files = scattered(rng, node, lines) if not after_it else FILE
                code, out, error = shell(node, "-m", "csv", *before_it, *files, *after_it)
                assert state(node) == before, (seed, lines, before_it, error)
                assert code in (0, 1), (seed, lines, error)
                if code == 0:
                    assert re.findall(r"^row\d*$", out, re.MULTILINE) == judge(node, lines)[0], (seed, lines)


def test_a_file_with_transactions_runs_to_its_end():
    lines = ["BEGIN;", insert(1), "COMMIT;", "BEGIN IMMEDIATE;", insert(2), "ROLLBACK;", "SAVEPOINT a;", insert(3)]
    lines += ["RELEASE a;", "SAVEPOINT b;", insert(4), "END;", "PRAGMA user_version=7;", "SELECT sum(v) s FROM t;"]
    text = "\n".join([*lines, "DROP TABLE c;"])
    with one_node() as node:
        before = state(node)
        write(node, "migration.sql", text)
        for arguments in DRY_RUNS:
            code, out, error = shell(node, "-m", "csv", *arguments, stdin=text)
            assert code == 0 and "s\n8\n" in out and state(node) == before, (arguments, out, error)


def test_nothing_else_gets_out_of_a_dry_run():
    commands = [".create shop", ".user add bob all", ".restore other.sql"]
    commands += [".rewind latest", ".backfill t DELETE FROM t WHERE rowid BETWEEN :first AND :last"]
    failures = ["COMMIT;", "ROLLBACK;", "BEGIN; BEGIN;", "COMMIT NOW;", "INSERT OR ROLLBACK INTO t(v) VALUES('bad');"]
    with one_node() as node:
        node.execute(insert(1))
        write(node, "other.sql", "DELETE FROM t;")
        write(node, "rows.csv", "7,a\n")
        before = state(node)
        for text, code in (
            *((f"{line}\nDELETE FROM t;\nCOMMIT;\nDROP TABLE c;", 1) for line in commands + failures),
            ("PRAGMA foreign_keys=ON;", 0),
            (".import rows.csv t\n.import rows.csv fresh", 0),
            ("BEGIN;\nPRAGMA writable_schema=ON;\nDELETE FROM t;\nPRAGMA writable_schema=OFF;\nCOMMIT;", 1),
        ):
            write(node, "migration.sql", text)
            for arguments in DRY_RUNS[:2]:
                got, _, error = shell(node, *arguments)
                assert got == code and state(node) == before, (text, arguments, error)
                assert code == 0 or text[0] != "." or "cannot run inside a transaction" in error, error
        for line in (".rebuild --empty", ".remove nobody", ".stepdown"):
            assert "not in a dry run" in shell(node, "--dry-run", "-e", line)[2], line
        for mistyped in ("-dry-run", "dry-run", "\N{EM DASH}dry-run"):
            assert shell(node, mistyped, "-f", "other.sql")[0] == 2 and state(node) == before, mistyped


def test_a_misspelled_end_of_a_transaction_has_the_error_of_sqlite():
    with one_node() as node:
        before = state(node)
        for verb in ("COMMIT", "END", "ROLLBACK"):
            text = f"BEGIN;\n{insert(1)}\n{verb} AND CHAIN;\n{insert(2)}\nCOMMIT;\n"
            write(node, "migration.sql", text)
            for arguments in DRY_RUNS:
                code, _, error = shell(node, *arguments, stdin=text)
                assert code == 1 and state(node) == before, (text, arguments, error)
                assert 'near "AND": syntax error' in error and error.count("syntax error") == 1, error
                assert "EXPLAIN" not in error, error
            assert f"migration.sql, line 3: {verb} AND CHAIN;" in shell(node, "--dry-run", "-f", "migration.sql")[2]


def test_a_leading_setting_applies():
    with one_node() as node:
        script = each("PRAGMA foreign_keys=ON", "PRAGMA foreign_keys", "PRAGMA foreign_keys=OFF")
        _, out, error = shell(node, "--dry-run", "-m", "csv", *script)
        assert "foreign_keys\n1\n" in out and error.count("has no effect here") == 1, (out, error)


def test_the_commit_of_a_nested_begin_does_not_end_the_skipping():
    steps = f"BEGIN;\n{insert(1)}\nCOMMIT;\nBEGIN;\n{insert(2)}\nCOMMIT;\n{insert(3)}\n"
    with one_node() as node:
        write(node, "migration.sql", steps)
        for number, inner in enumerate((".read migration.sql\n", "SELECT nothing;\n.read migration.sql\n"), 1):
            code, _, error = shell(node, "-q", stdin=f"BEGIN;\n{inner}ROLLBACK;\n{insert(-number)}\n")
            assert code == 1 and "was rolled back" in error and values(node) == [-1, -2][:number], error
        assert shell(node, "-e", "BEGIN", *FILE, "-e", "COMMIT")[0] == 1 and values(node) == [-1, -2]


def test_a_file_can_still_commit_the_transaction_of_an_argument():
    with one_node() as node:
        write(node, "migration.sql", f"{insert(1)}\nCOMMIT;\nBEGIN;\n{insert(2)}\n")
        arguments = ["-e", "BEGIN", *FILE, *each("COMMIT", "BEGIN", insert(3), "ROLLBACK", insert(4))]
        assert shell(node, *arguments)[0] == 0 and values(node) == [1, 2, 4]


if __name__ == "__main__":
    harness.run_tests("dry run", globals())

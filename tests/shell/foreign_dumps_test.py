"""The dumps of other tools restore the database that they were made of, whichever way they are sent.

usage: foreign_dumps_test.py [name...]
"""

import contextlib
import re
import sqlite3
import subprocess
from pathlib import Path

from real_server import harness, shell, write

# isort: split
from load_test import load

# By name, children precede their parents and sqlite_sequence precedes `users`.
SOURCE = """
CREATE TABLE users(id INTEGER PRIMARY KEY AUTOINCREMENT, mail, boss REFERENCES users);
CREATE UNIQUE INDEX one_mail ON users(mail);
CREATE TABLE orders(user REFERENCES users ON DELETE CASCADE, mail REFERENCES users(mail), note);
CREATE INDEX by_user ON orders(user);
INSERT INTO users VALUES(1, 'a', 2), (2, 'b', NULL), (9, 'gone', NULL); DELETE FROM users WHERE id = 9;
INSERT INTO orders VALUES(1, 'b', 'it''s;
INSERT INTO sqlite_stat4 VALUES(1);');
CREATE VIRTUAL TABLE f5 USING fts5(v); INSERT INTO f5(rowid, v) VALUES(7, 'red fox'), (20, 'red hen');
CREATE VIRTUAL TABLE f4 USING fts4(v); INSERT INTO f4(rowid, v) VALUES(7, 'red fox');
CREATE TABLE e_content(id INTEGER PRIMARY KEY, v); INSERT INTO e_content VALUES(5, 'old hen');
CREATE VIRTUAL TABLE e USING fts5(v, content=e_content, content_rowid=id); INSERT INTO e(e) VALUES('rebuild');
CREATE VIRTUAL TABLE "the box" USING rtree(id, low, high); INSERT INTO "the box" VALUES(3, 1, 2);
CREATE VIEW mails AS SELECT mail FROM users;
CREATE TRIGGER noted AFTER INSERT ON orders BEGIN UPDATE orders SET note = 'fired'; END;
ANALYZE;
"""
QUERIES = (
    "SELECT type, name FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*' ORDER BY name",
    "SELECT * FROM users",
    "SELECT * FROM orders",
    "SELECT * FROM mails ORDER BY 1",
    "SELECT rowid, v FROM f5('red')",
    "SELECT rowid, v FROM f4 WHERE v MATCH 'fox'",
    "SELECT rowid, v FROM e('hen')",
    'SELECT id FROM "the box" WHERE low < 2',
    "PRAGMA integrity_check",
)
SEQUENCE = "SELECT * FROM sqlite_sequence"
STAT4 = "INSERT INTO sqlite_stat4 VALUES('orders','by_user','1 1','0 0','0 0',X'030909');\n"
RECOVER = """.dbconfig defensive off
BEGIN;
PRAGMA writable_schema = on;
PRAGMA foreign_keys = off;
PRAGMA encoding = 'UTF-8';
PRAGMA page_size = '4096';
PRAGMA auto_vacuum = '0';
PRAGMA user_version = '7';
PRAGMA application_id = '0';
CREATE TABLE sqlite_sequence(name,seq);
CREATE TABLE sqlite_stat4(tbl,idx,neq,nlt,ndlt,sample);
CREATE TABLE sqlite_rq_once(requests);
INSERT OR IGNORE INTO 'sqlite_rq_once'(_rowid_, 'requests') VALUES (1, X'00');
"""


def rows_as_inserts(db, table, form):
    columns = " || ',' || ".join(f'quote("{row[1]}")' for row in db.execute(f'PRAGMA table_info("{table}")'))
    return [form.format(table, values) for (values,) in db.execute(f'SELECT {columns} FROM "{table}"')]


def like_db_browser(db, keep):
    """All tables, then all rows, then the rest, as DB Browser for SQLite exports them."""
    objects = db.execute(
        "SELECT type, name, sql FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*' ORDER BY 2"
    ).fetchall()

    def create(kind, name, sql):
        if keep:
            return re.sub("^CREATE (UNIQUE )?(TABLE|INDEX|VIEW|TRIGGER)", r"\g<0> IF NOT EXISTS", sql) + ";"
        return f'DROP {kind} IF EXISTS "{name}";\n{sql};'

    lines = [create(*one) for one in objects if one[0] == "table"]
    for table in [name for kind, name, _ in objects if kind == "table"]:
        lines += rows_as_inserts(db, table, 'INSERT INTO "{}" VALUES ({});')
    lines += [create(*one) for one in objects if one[0] != "table"]
    return "\n".join(["BEGIN TRANSACTION;", *lines, "COMMIT;\n"])


def dumps(path):
    with contextlib.closing(sqlite3.connect(path)) as db:
        db.executescript("PRAGMA synchronous=OFF;" + SOURCE)
        expected = {query: [list(row) for row in db.execute(query)] for query in (*QUERIES, SEQUENCE)}
        python = "\n".join(db.iterdump())
        found = {"DB Browser": like_db_browser(db, keep=True), "DB Browser with DROP": like_db_browser(db, keep=False)}
    # Releases of Python write virtual tables in either form.
    declared = r"INSERT INTO sqlite_master\(.*?\)VALUES\('table',.*,0,'(.*)'\);"
    found["iterdump, created"] = re.sub(declared, lambda match: match[1].replace("''", "'") + ";", python)
    found["iterdump, declared"] = re.sub(
        r'(?m)^CREATE VIRTUAL TABLE "?(.*?)"? USING .*(?=;)',
        r"PRAGMA writable_schema=ON; INSERT INTO sqlite_master VALUES('table','\1','\1',0,'\g<0>')",
        found["iterdump, created"],
    )
    dump = subprocess.run(["sqlite3", path, ".dump"], capture_output=True, text=True, check=True).stdout
    found[".dump"] = dump.replace("\nCOMMIT;", f"\n{STAT4}COMMIT;")
    body = dump.partition("BEGIN TRANSACTION;\n")[2]
    found[".recover"] = RECOVER + re.sub("(?m)^INSERT INTO (?!sqlite_stat4)", "INSERT OR IGNORE INTO ", body)
    return found, expected


def ways(node):
    """Each restores a dump into an empty database, and returns the error."""

    def through(send):
        def attempt(dump):
            assert shell(node, "-e", ".restore empty.db")[0] == 0
            return send(dump)

        return attempt

    def restore(dump, option):
        code, _, err = shell(node, "-e", f".restore {write(node, 'dump.sql', dump)}{option}")
        return err if code else ""

    assert shell(node, "-e", ".backup empty.db")[0] == 0
    return {
        "/db/load": through(lambda dump: load(node, dump.encode())),
        ".restore": through(lambda dump: restore(dump, "")),
        "--offline": through(lambda dump: restore(dump, " --offline")),
    }


def test_each_dump_restores_its_source():
    with harness.Cluster(1, ["-fk"]) as cluster:
        (node,) = cluster.start().nodes
        found, expected = dumps(Path(cluster.base, "source.db"))
        for way, send in ways(node).items():
            for tool, dump in found.items():
                assert (error := send(dump)) == "", (way, tool, error)
                for query in QUERIES if "Browser" in tool else expected:
                    assert node.rows(query) == expected[query], (way, tool, query, node.rows(query))
                node.execute("INSERT INTO f5 VALUES('red ant')", "INSERT INTO f5(f5) VALUES('integrity-check')")
                assert node.rows("PRAGMA foreign_keys") == [[1]]


def test_a_wrong_dump_still_stores_nothing():
    with harness.Cluster(1, ["-fk"]) as cluster:
        (node,) = cluster.start().nodes
        dump = dumps(Path(cluster.base, "source.db"))[0]["iterdump, declared"]
        unreadable = write(node, "unreadable.db", "x" * 5000)
        failed = subprocess.run(["sqlite3", unreadable, ".dump"], capture_output=True, text=True, check=False).stdout
        assert "first line" in shell(node, "-e", ".restore " + write(node, "cut.sql", "PRAGMA foreign_keys=OFF;\n"))[2]
        for way, send in ways(node).items():
            for wrong, problem in (
                (failed, "ROLLBACK"),
                (dump.replace('"orders" VALUES(1', '"orders" VALUES(8'), "FOREIGN KEY"),
                (dump.removesuffix("COMMIT;"), "open"),
                (re.sub(r"(?m)^(CREATE TABLE|INSERT INTO) .f5_.*", "", dump), "shadow tables"),
            ):
                assert problem in (error := send(wrong)) and node.rows(QUERIES[0]) == [], (way, problem, error)


def test_sqlite_sequence_and_shadow_tables_keep_their_meaning():
    with harness.Cluster(1) as cluster:
        (node,) = cluster.start().nodes
        for way, send in ways(node).items():
            assert send("BEGIN; CREATE TABLE t(x); DELETE FROM sqlite_sequence; COMMIT;") == "", way
            assert node.rows(QUERIES[0]) == [["table", "t"]]
            script = """CREATE VIRTUAL TABLE f USING fts5(v); INSERT INTO f VALUES('kept');
                        CREATE TABLE IF NOT EXISTS f_log(x); INSERT INTO f_config VALUES('pgsz', 512);"""
            assert send(script) == "" and node.rows("SELECT v FROM f('kept')") == [["kept"]], way
        assert load(node, "CREATE TABLE a(id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO a VALUES(5)") == ""
        assert load(node, "DELETE FROM sqlite_sequence") == "" and node.rows(SEQUENCE) == []
        answer = node.json("POST", "/db/load?exact", "DELETE FROM sqlite_sequence;\n" + STAT4 + "wrong;")
        assert answer["results"][0]["line"] == 3, answer


if __name__ == "__main__":
    harness.run_tests("foreign_dumps", globals())

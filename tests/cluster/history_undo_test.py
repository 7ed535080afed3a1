#!/usr/bin/env python3
"""`history undo`, `history log` and the guide to point-in-time recovery, on a cluster from `rqlited init`."""

import contextlib
import json
import re
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from disaster_harness import block, reinstall
from disk_test import Mounts
from harness import BINARY, Node, assert_equal_databases, run_tests, wait_for
from secure_cluster import SecureCluster

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "docs"))
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "clients/python"))
import docs_test
import rqlitepp

GUIDE = "operate/point-in-time-recovery.md"
SHOP = """
CREATE TABLE orders(id INTEGER PRIMARY KEY AUTOINCREMENT, note, size AS (length(note)));
CREATE TABLE items(order_id INT REFERENCES orders ON DELETE CASCADE, price REAL, v F32_BLOB(1));
CREATE INDEX by_order ON items(order_id);
CREATE INDEX by_vector ON items(libsql_vector_idx(v));
CREATE VIRTUAL TABLE search USING fts5(note, content=orders, content_rowid=id);
CREATE TRIGGER added AFTER INSERT ON orders BEGIN\r
  INSERT INTO search(rowid, note) VALUES(new.id, new.note); -- a comment\r

  INSERT INTO items VALUES(new.id, new.id / 7.0, vector32('[1]'));
END;
CREATE TRIGGER removed AFTER DELETE ON orders BEGIN
  INSERT INTO search(search, rowid, note) VALUES('delete', old.id, old.note);
END;
INSERT INTO orders(note) VALUES('tea'), (CAST(x'ff0061' AS TEXT)), (char(13, 10, 46, 113, 65279, 65533, 133)), (x'00');
"""


def history(cluster, command, *flags, status=0):
    cluster.shell("-e", ".sync --all")
    return cluster.run(BINARY, "history", command, "-config", "cluster/history.json", *map(str, flags), status=status)


def write(node, *statements, database="main"):
    response = node.json("POST", f"/d/{database}/db/execute?raft_index", list(statements), timeout=120)
    assert "error" not in json.dumps(response), response
    return response["raft_index"]


def open_shop(cluster):
    node = cluster.start().leader()
    write(node, SHOP)
    cluster.shell("-e", ".sync")
    return node


def undo_file(cluster, index, *flags):
    path = Path(cluster.base, f"undo-{index}.sql")
    history(cluster, "undo", "-index", index, "-o", path, *flags)
    return path


def contents(node, database="main"):
    """The lines of a dump, a search in place of the full-text index, and the exact bytes of the notes."""
    status, text = node.request("GET", f"/d/{database}/db/backup?fmt=sql")
    assert status == 200, text
    queries = ["SELECT rowid FROM search('tea')", "SELECT hex(note) FROM orders"]
    found = node.json("POST", f"/d/{database}/db/query", queries)
    return sorted(line for line in re.split("\r?\n", text) if not line.startswith('INSERT INTO "search_')), found


def ways_to_apply(cluster, path, *flags):
    def shell(*arguments, stdin=""):
        return lambda: cluster.shell(*flags, *arguments, stdin=stdin, status=None)

    text = path.read_bytes().decode()
    return [shell("-f", str(path)), shell(stdin=text), shell("-q", stdin=text), shell(stdin=f".read {path}\n")]


def set_quota(node, pages):
    node.json("PATCH", "/databases/shop", {"max_bytes": pages * 4096})
    query = "/d/shop/db/query?q=PRAGMA+max_page_count"
    wait_for(lambda: pages <= node.json("GET", query)["results"][0]["values"][0][0] < 2 * pages, "the quota")


def test_the_procedures_of_the_guide():
    with SecureCluster(history=False) as cluster:
        cluster.start().archive.mkdir()
        *command, _ = block(GUIDE, "Set up the archive").split()
        cluster.run(BINARY, *command[1:], str(cluster.archive))
        cluster.install()
        for node in cluster.nodes:
            node.restart()

        shown = list(docs_test.examples(docs_test.read(docs_test.RECOVERY_GUIDE)))
        docs_test.run_examples(docs_test.RECOVERY_GUIDE, shown, cluster.leader(), cluster.base)

        cluster.shell("-e", ".restore past.sqlite")
        load = json.loads(history(cluster, "log", "-json", "-user", "admin").splitlines()[-1])
        assert load["event"] == "load", load
        assert f"rewind to before:{load['index']}" in history(cluster, "undo", "-index", load["index"], status=1)
        cluster.shell("-e", f".rewind before:{load['index']}", "-e", ".sync")
        rewind = json.loads(history(cluster, "log", "-json", "-user", "admin").splitlines()[-1])
        assert rewind["index"] > load["index"], rewind

        flags = block(GUIDE, "Rehearse a rebuild").replace("cluster/", f"{cluster.directory}/").split()[1:-1]
        drill = Node(cluster.base, "drill", flags)
        try:
            assert drill.start().wait_ready().rows("SELECT count(*) FROM orders") == [[4]]
        finally:
            drill.stop()
        reinstall(cluster, "-history-restore", "latest")
        node = cluster.start().leader()
        assert node.rows("SELECT count(*) FROM orders") == [[4]]

        cluster.shell("-e", ".sync")
        wait_for(lambda: write(node, "UPDATE orders SET id = id") >= load["index"] - 2, "an index of the old timeline")
        index = write(node, "DELETE FROM orders")
        summary = history(cluster, "undo", "-index", index)
        assert "DELETE FROM orders" in summary and "this is the newest" in summary, summary


def test_the_file_is_all_or_nothing_however_it_reaches_the_shell():
    with SecureCluster() as cluster:
        node = open_shop(cluster)
        earlier, mistake = contents(node), "DELETE FROM orders; DROP TABLE items"
        path = undo_file(cluster, write(node, mistake))
        assert path.stat().st_mode & 0o777 == 0o600
        for apply in ways_to_apply(cluster, path):
            output = apply()
            assert contents(node) == earlier, output
            assert "nothing was undone" in apply()
            assert contents(node) == earlier
            write(node, mistake)
        damaged, text = contents(node), path.read_text()
        cluster.shell(stdin=text[: text.rindex("INSERT OR IGNORE")], status=None)
        ends_transaction = "INSERT OR ROLLBACK INTO temp.rq_undo_checks VALUES(1);"  # as a full disk may
        for statement in ("INSERT INTO temp.rq_undo_old_1", "SAVEPOINT"):
            cluster.shell(stdin=text.replace(statement, ends_transaction + statement, 1), status=None)
        cluster.shell("-e", "BEGIN", "-f", str(path), "-e", "COMMIT", status=1)
        assert contents(node) == damaged
        assert node.rows("PRAGMA foreign_keys") == [[1]]
        assert_equal_databases(cluster)


def test_a_changed_row_is_reported_and_kept():
    with SecureCluster(1) as cluster:
        node = open_shop(cluster)
        index = write(node, "UPDATE items SET price = 0")
        path = undo_file(cluster, index)
        write(node, "UPDATE items SET price = -1 WHERE order_id = 3")
        present, conflict = contents(node), "items (rowid=3): has been changed"
        for apply in ways_to_apply(cluster, path):
            output = apply()
            assert conflict in output and "checks passed" not in output, output
            assert contents(node) == present
        assert "never replaced" in history(cluster, "undo", "-index", index, "-o", path, status=1)
        path.unlink()
        assert conflict in history(cluster, "undo", "-index", index, "-o", path, status=1)
        assert not path.exists()
        report = json.loads(history(cluster, "undo", "-index", index, "-skip-conflicts", "-json").splitlines()[0])
        assert report["tables"] == [{"name": "items", "inserted": 0, "updated": 4, "deleted": 0, "conflicts": 1}]
        cluster.shell("-f", str(undo_file(cluster, index, "-skip-conflicts")))
        assert node.rows("SELECT price FROM items") == [[1 / 7], [2 / 7], [-1], [4 / 7]]
        assert "nothing to undo" in history(
            cluster, "undo", "-index", write(node, "DELETE FROM items WHERE 0"), status=1
        )
        assert "not restorable" in history(cluster, "undo", "-index", 10**6, status=1)
        assert "at most 1" in history(cluster, "undo", "-index", index, "-request", 2, status=1)
        assert not list(Path(cluster.base).glob("rqlited-history-*"))


def test_a_large_undo_needs_the_right_database_and_enough_quota():
    with SecureCluster(1) as cluster:
        node = open_shop(cluster)
        cluster.shell("-e", ".create shop")
        numbers = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 10000)"
        write(node, SHOP, f"{numbers} INSERT INTO orders(note) SELECT i FROM n", database="shop")
        cluster.shell("-e", ".sync --all")
        earlier = contents(node, "shop")
        path = undo_file(cluster, write(node, "DROP TABLE items", database="shop"), "-database", "shop")
        write(node, "DROP TABLE items")
        assert "another database" in cluster.shell("-f", str(path), status=1)
        write(node, "VACUUM", database="shop")
        damaged = contents(node, "shop")
        set_quota(node, pages=150)
        for apply in ways_to_apply(cluster, path, "-D", "shop")[:2]:
            assert "full" in apply()
            assert contents(node, "shop") == damaged
        set_quota(node, pages=10_000)
        cluster.shell("-D", "shop", "-f", str(path))
        assert contents(node, "shop") == earlier


def test_one_request_of_a_shared_entry_is_undone():
    with SecureCluster(1) as cluster, ThreadPoolExecutor(16) as pool:
        node = open_shop(cluster)

        def shared_entry():
            """The results of at least three requests with the same index."""
            body = ["INSERT INTO orders(note) VALUES(random())"]
            done = list(pool.map(lambda _: node.json("POST", "/db/execute?raft_index", body), range(32)))
            entries = ([one for one in done if one["raft_index"] == other["raft_index"]] for other in done)
            return next((entry for entry in entries if len(entry) >= 3), None)

        entry = wait_for(shared_entry, "a log entry with three requests", 120)
        index, second = entry[0]["raft_index"], sorted(one["results"][0]["last_insert_id"] for one in entry)[1]
        assert f"-- request 2 of {len(entry)}" in history(cluster, "log", "-from", index, "-to", index)
        assert f"holds {len(entry)} requests" in history(cluster, "undo", "-index", index)
        expected = node.rows(f"SELECT id FROM orders WHERE id <> {second}")
        cluster.shell("-f", str(undo_file(cluster, index, "-request", 2)))
        assert node.rows("SELECT id FROM orders") == node.rows("SELECT order_id FROM items ORDER BY 1") == expected


def test_a_backfill_and_a_dropped_column_are_undone_beside_a_writer():
    with SecureCluster(1) as cluster, ThreadPoolExecutor(3) as pool:
        node, done = open_shop(cluster), threading.Event()
        start = write(
            node,
            "CREATE TABLE users(id INTEGER PRIMARY KEY, email UNIQUE, city, logins DEFAULT 0)",
            "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 200) "
            "INSERT INTO users SELECT i, i, -i, 0 FROM n",
        )

        def log_in():
            count = 0
            while not done.wait(0.005):
                count += 1
                write(node, f"UPDATE users SET logins = logins + 1 WHERE id = {count % 200 + 1}")
            return count

        writers = [pool.submit(log_in) for _ in range(3)]
        try:
            mistake = "UPDATE users SET email = hex(randomblob(9)) WHERE rowid BETWEEN :first AND :last"
            cluster.shell("-e", f".backfill --rows 25 --unchecked users {mistake}")
            write(node, "UPDATE users SET logins = logins + 1 WHERE id = 1")  # the plan must see that this is usual
            flags = ["-from", start, "-match", "set email", "-user", "admin", "-skip-conflicts", "-o", "range.sql"]
            summary = history(cluster, "undo", *flags)
            assert "8 to undo" in summary and summary.count("randomblob") == 1, summary
            write(node, "UPDATE users SET email = 'own' WHERE id = 7")
            assert "users (id=7): has been changed" in cluster.shell("-m", "list", "-f", "range.sql")
            index = write(node, "ALTER TABLE users DROP city")  # a login may share its log entry
            write(node, "UPDATE users SET logins = logins + 1 WHERE id = 1")
            history(cluster, "undo", "-from", index, "-match", "drop city", "-o", "column.sql")
            write(node, "INSERT INTO users(email) VALUES('new')")
            cluster.shell("-f", "column.sql")
        finally:
            done.set()
        logins = 2 + sum(writer.result() for writer in writers)
        assert node.rows("SELECT sum(logins) FROM users") == [[logins]]
        others = node.rows("SELECT email, city FROM users WHERE (email, city) IS NOT (id, -id) ORDER BY id")
        assert others == [["own", -7], ["new", None]], others
        assert "no such write" in history(cluster, "undo", "-from", start, "-user", "app", status=1)
        assert "after -to" in history(cluster, "undo", "-from", start + 1, "-to", start, status=1)
        for flags in ([], ["-from", start], ["-index", start, "-to", start], ["-from", 1, "-to", 2, "-request", 1]):
            history(cluster, "undo", *flags, status=2)


def test_a_new_row_does_not_get_the_values_of_a_deleted_row_with_its_key():
    with SecureCluster(1) as cluster:
        node = open_shop(cluster)
        write(node, "CREATE TABLE users(id INTEGER PRIMARY KEY, name, city)")
        write(node, "INSERT INTO users(name, city) VALUES('Ada', 'Rome'), ('Bo', 'Oslo')")
        index = write(node, "ALTER TABLE users DROP city")
        path = undo_file(cluster, index)
        write(node, "DELETE FROM users WHERE name = 'Bo'", "INSERT INTO users(name) VALUES('Cy')")
        conflict = "users (id=2): may have been replaced"
        assert re.search(re.escape(conflict) + ".*-trust-keys", cluster.shell("-f", str(path), status=1))
        path.unlink()
        write(node, "UPDATE users SET name = 'Ida' WHERE id = 1")
        assert conflict in history(cluster, "undo", "-index", index, status=1)
        assert "-trust-keys" in history(cluster, "undo", "-index", index, "-json", status=1)
        assert conflict not in history(cluster, "undo", "-index", index, "-trust-keys")
        cluster.shell("-f", str(undo_file(cluster, index, "-skip-conflicts")))
        assert node.rows("SELECT name, city FROM users") == [["Ida", "Rome"], ["Cy", None]]


def test_the_rows_that_a_later_write_set_to_the_same_value_are_named():
    with SecureCluster(1) as cluster:
        node = cluster.start().leader()
        numbers = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100)"
        write(node, "PRAGMA row_locks=ON")
        write(node, "CREATE TABLE bills(id INTEGER PRIMARY KEY, status, seen)")
        write(node, f"{numbers} INSERT INTO bills(status) SELECT 'open' FROM n")
        cluster.shell("-e", ".sync")
        index = write(node, "UPDATE bills SET status = 'paid'")
        write(node, "UPDATE bills SET seen = 1", "UPDATE bills SET status = 'paid' WHERE id > 70")
        # With row locks, the log has these as assignments of status, and of seen alone.
        url = f"rqlites://admin:{node.password('admin')}@{node.http_addr}?ca={node.ca}&transaction_mode=read_committed"
        with contextlib.closing(rqlitepp.connect(url, autocommit=False)) as connection:
            connection.execute("UPDATE bills SET seen = 1 WHERE id < 3")
            connection.execute("UPDATE bills SET status = ?, seen = 2 WHERE id IN (3, 4)", ["paid"])
            connection.commit()
        assert any(b"UPDATE OR ABORT" in one.read_bytes() for one in Path(node.dir).glob("raft/wal-*"))
        warnings = json.JSONDecoder().raw_decode(history(cluster, "undo", "-index", index, "-json"))[0]["warnings"]
        assert [one["row"] for one in warnings] == [f"id={i}" for i in (3, 4, *range(71, 101))]
        summary = history(cluster, "undo", "-index", index, "-o", "undo.sql")
        assert "warning: bills (id=3): a later write set it to the same value" in summary
        assert summary.count("warning: ") == 21 and "warning: 12 more rows of bills" in summary, summary
        cluster.shell("-f", "undo.sql")
        assert node.rows("SELECT DISTINCT status FROM bills") == [["open"]]


def test_the_rows_of_a_renamed_table_are_conflicts_unless_keys_are_trusted():
    for flags in ([], ["-watch"]):  # change capture shares SQLite's hook with the trace
        with SecureCluster(1, flags) as cluster:
            node = open_shop(cluster)
            write(node, *(f"CREATE TABLE {table}(id INTEGER PRIMARY KEY, name, role)" for table in "ab"))
            write(node, "INSERT INTO a VALUES(1, 'Ada', 'admin')", "INSERT INTO b VALUES(1, 'Bo', 'guest')")
            index = write(node, "UPDATE a SET role = 'guest'")
            write(node, *(f"ALTER TABLE {old} RENAME TO {new}" for old, new in ("ac", "ba", "cb")))
            assert "a (id=1): may have been replaced" in history(cluster, "undo", "-index", index, status=1)
            cluster.shell("-f", str(undo_file(cluster, index, "-trust-keys")))
            assert node.rows("SELECT name, role FROM a") == [["Bo", "admin"]]


def test_a_search_spans_lines_and_names_what_it_has_left_out():
    with SecureCluster(1) as cluster:
        write(open_shop(cluster), "DELETE\r\n  FROM items")
        assert "FROM items" in history(cluster, "log", "-match", "delete from")
        assert "user admn" in history(cluster, "log", "-user", "admn")
        cluster.shell("-e", ".create other")
        assert "-database for: other" in history(cluster, "log", "-match", "nowhere")
        assert "-database for: other" in history(cluster, "verify")
        assert "warning" not in history(cluster, "verify", "-database", "main")


def test_the_log_names_users_and_abridges_imports():
    with SecureCluster(1) as cluster:
        node = open_shop(cluster)
        write(node.login("app"), "DELETE FROM items")
        (line,) = history(cluster, "log", "-user", "app").splitlines()
        assert "DELETE FROM items  -- by app" in line, line
        assert json.loads(history(cluster, "log", "-user", "app", "-json"))["user"] == "app"
        token = json.loads(node.request("POST", "/access/users/app/tokens", {})[1])
        write(node.login("app", token["secret"]), "DELETE FROM orders")
        assert token["id"] in history(cluster, "log", "-user", "app").splitlines()[-1]
        insert, rows = "INSERT INTO orders(note) VALUES", [f"('né{i}.')" for i in range(500)]
        write(node, *(insert + row for row in rows))
        write(node, ";".join(insert + row for row in rows))
        write(node, insert + ",".join(rows))
        brief = history(cluster, "log", "-match", "né321")
        assert brief.count("né321.") == brief.count("abridged") == 3 and "né499" not in brief, brief
        # A program gets every match, and a terminal the first five statements.
        assert len(re.findall(r"né[1-3]\d\d\.", history(cluster, "log", "-match", r"né[1-3]\d\d"))) == 3 * 300
        assert history(cluster, "log", "-match", "^insert into orders.*'né").count("né499") == 3
        search = f"{BINARY} history log -config cluster/history.json -match insert"
        at_terminal = cluster.run("script", "--quiet", "--return", "--command", search, "/dev/null")
        assert "né4." in at_terminal and "né499" not in at_terminal, at_terminal
        assert history(cluster, "log", "-match", "né321", "-full").count("né499") == 3


def test_a_full_disk_is_named_and_left_empty():
    with Mounts() as mounts, SecureCluster() as cluster:
        small = Path(mounts.mount("tmpfs", "small", "-t", "tmpfs", "-o", "size=1m"))
        index = write(open_shop(cluster), "CREATE TABLE large AS SELECT zeroblob(2000000) AS v")
        output = history(cluster, "undo", "-index", index, "-o", small / "undo.sql", status=1)
        assert f"disk is full (in {small})" in output, output
        assert not list(small.iterdir())


if __name__ == "__main__":
    run_tests("history_undo", globals())

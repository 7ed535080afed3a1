#!/usr/bin/env python3
"""The shell's .app add and .edition. Plain SQLite judges the data, and the Python driver the printed settings."""

import contextlib
import gzip
import http.client
import http.server
import json
import re
import sqlite3
import subprocess
import sys
import threading
from pathlib import Path

from databases_harness import Scoped, catalog
from harness import Cluster, raft_timeouts, run_tests
from history_harness import archiving_cluster, sync
from secure_cluster import SHELL, SecureCluster
from secure_nodes import ADMIN, folder, make, user, write_users

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "clients/python"))
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "shell"))
import rqlitepp
from rewind_test import Terminal

LEGACY = """CREATE TABLE orders(id INTEGER PRIMARY KEY, state CHECK(state IN ("new", "paid")));
CREATE TABLE lines(parent REFERENCES orders);
INSERT INTO orders VALUES(1, 'new');
INSERT INTO lines VALUES(1), (7);"""


def shell(node, *arguments, status=0, stdin=""):
    """Words that are not flags become -e arguments. Returns stdout and stderr."""
    base = Path(node.dir).parent
    flags = [word for one in arguments for word in (one.split() if one.startswith("-") else ("-e", one))]
    command = [SHELL, "-p", str(node.http), "-m", "list", *flags]
    done = subprocess.run(command, cwd=base, input=stdin, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == status, done
    return done.stdout, done.stderr


def write_legacy_files(base):
    """old.db, old.db.gz and old.sql. Returns what plain SQLite dumps."""
    with contextlib.closing(sqlite3.connect(Path(base, "old.db"))) as db:
        db.executescript(LEGACY)
        dump = list(db.iterdump())
    Path(base, "old.sql").write_text("\n".join(dump))
    Path(base, "old.db.gz").write_bytes(gzip.compress(Path(base, "old.db").read_bytes()))
    return dump


def dump_of(node, name, *flags):
    shell(node, *flags, f"-D {name}", ".backup copy.db")
    with contextlib.closing(sqlite3.connect(Path(node.dir).parent / "copy.db")) as db:
        return list(db.iterdump())


def url_in(settings):
    return re.search(r'(rqlites?://[^"]+)"', settings)[1]


def query(url, sql):
    with contextlib.closing(rqlitepp.connect(url)) as connection:
        return connection.execute(sql).fetchall()


class Proxy(http.server.ThreadingHTTPServer):
    """After the node has executed the first request that contains `text`, `action` runs. If it returns a true value,
    the client gets 502 instead of the response."""

    def __init__(self, node, text, action):
        pending = self.pending = [action]

        class Handler(http.server.BaseHTTPRequestHandler):
            def log_message(self, *_):
                pass

            def do_GET(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                with contextlib.closing(http.client.HTTPConnection(node.host, node.http, timeout=60)) as there:
                    there.request(self.command, self.path, body or None, dict(self.headers))
                    response = there.getresponse()
                    content = response.read()
                if pending and text in f"{self.command} {self.path}" and pending.pop()():
                    self.send_error(502)
                    return
                self.send_response(response.status)
                self.send_header("X-Rqlite-Data-Version", response.getheader("X-Rqlite-Data-Version", ""))
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content)

            do_POST = do_PUT = do_GET

        super().__init__(("127.0.0.1", 0), Handler)
        self.handle_error = lambda *_: None  # the client is killed
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def __exit__(self, kind, *_):
        self.shutdown()
        self.server_close()
        assert kind or not self.pending, "the request never came"


def test_a_secure_cluster_from_a_follower_and_across_a_failover():
    with SecureCluster(args=raft_timeouts(1), history=False) as cluster:
        node, directory = cluster.start().followers()[0], cluster.directory
        add = (f"--profile {directory}/admin.toml", ".app add shop --for python")
        settings, notes = shell(node, *add)
        url = url_in(settings).replace("ca=ca.pem", f"ca={directory}/ca.pem")
        secret = (directory / "passwords/shop").read_text().strip()
        assert all(one.http_addr in url for one in cluster.nodes) and f"shop:{secret}@" in url, url
        assert "WARNING" not in notes and secret not in notes and query(url, "PRAGMA edition") == [(2,)], notes
        assert {(directory / name).stat().st_mode & 0o777 for name in ("shop.toml", "passwords/shop")} == {0o600}
        assert node.login("shop").request("GET", "/d/main/db/query?q=SELECT+1")[0] == 401
        assert shell(node, f"--profile {directory}/shop.toml", ".edition")[0] == "2\n"
        assert shell(node, *add)[0] == settings
        login = f"-s https -c {directory}/ca.pem -u shop:{secret}"
        assert shell(node, login, ".edition 2")[0].startswith("Database shop: edition=2")
        assert "permission databases" in shell(node, login, ".edition 1", status=1)[1]

        cluster.leader().kill()
        output = cluster.shell("-e", ".app add blog --for django")
        assert all(one.http_addr in output for one in cluster.nodes), output
        assert Scoped(node.login("blog"), "blog").rows("PRAGMA edition") == [[2]]


def test_the_application_may_call_create_database_for_its_existing_database():
    def refusal(url):
        try:
            rqlitepp.create_database(url)
        except rqlitepp.DatabaseError as error:
            return str(error)

    with SecureCluster(history=False) as cluster:
        node, directory = cluster.start().followers()[0], cluster.directory
        settings, _ = shell(node, f"--profile {directory}/admin.toml", ".app add shop --for python", ".create other")
        url = url_in(settings).replace("ca=ca.pem", f"ca={directory}/ca.pem")
        rqlitepp.create_database(url)
        query(url, "CREATE TABLE t(v)")
        rqlitepp.create_database(url)
        assert "edition 2" in refusal(url.replace("edition=2", "edition=1"))
        for right, wrong in (("/shop?", "/missing?"), ("/shop?", "/other?"), ("shop:", "shop:x")):
            for one in (url, url.replace("edition=2&", "")):
                assert "unauthorized" in refusal(one.replace(right, wrong)), wrong


def test_it_can_be_interrupted_after_every_step():
    steps = ("PUT /databases", "/db/execute", "/db/backup", "/db/load", "POST /access", "/nodes")
    with folder() as (base, nodes):
        users = write_users(f"{base}/users.json", [user("admin", "all")])
        node, dump = make(base, nodes, "n1", ["-auth", users], ADMIN).start(), write_legacy_files(base)
        node.wait_ready()
        Path(base, "admin.toml").write_text('host = "127.0.0.1"\nuser = "admin"\npassword = "pw-admin"\n')
        for number, (step, is_killed) in enumerate((step, kill) for step in steps for kill in (True, False)):
            name, running = f"app{number}", []
            add = f".app add {name} --for python --from old.db"
            with Proxy(node, step, lambda kills=is_killed, shells=running: (kills and shells[0].kill(), True)) as proxy:
                command = [SHELL, "--profile", "admin.toml", "-p", str(proxy.server_port), "-e", add]
                running.append(subprocess.Popen(command, cwd=base, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
                notes = running[0].communicate(timeout=120)[1]
                assert running[0].returncode == (-9 if is_killed else 0), (step, notes)
            settings, notes = shell(node, "--profile admin.toml", add)
            url = url_in(settings)
            if is_killed and step == "POST /access":  # indistinguishable from a secret that is in use elsewhere
                assert f".token create {name}" in notes and "revoke" not in notes, notes
                token = shell(node, "--profile admin.toml", f".token create {name}")[0]
                url = url.replace("SECRET", re.search(r"^secret: *(\S+)", token, re.MULTILINE)[1])
            assert "transaction_mode=immediate" in url and query(url, "PRAGMA edition") == [(2,)], (step, url)
            assert dump_of(node, name, "--profile admin.toml") == dump, step
            (account,) = (one for one in node.json("GET", "/access")["users"] if one["name"] == name)
            assert sorted(account["perms"]) == [f"execute@{name}", f"query@{name}"] and account["database"] == name
            assert len(account["tokens"]) == (2 if step == "POST /access" else 1), (step, account)


def test_a_write_before_the_load_is_kept():
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        write_legacy_files(cluster.base)
        for name, write in (("a", "CREATE TABLE t(v)"), ("b", "PRAGMA user_version=5")):
            with Proxy(node, "/db/backup", lambda at=name, sql=write: Scoped(node, at).execute(sql) and False) as proxy:
                notes = shell(node, f"-p {proxy.server_port}", f".app add {name} --from old.db", status=1)[1]
            assert "has other data" in notes and "orders" not in str(dump_of(node, name)), notes


def test_the_late_load_of_an_earlier_run_counts():
    with Cluster(1) as cluster:
        node, dump = cluster.start().nodes[0], write_legacy_files(cluster.base)
        with Proxy(node, "/db/backup", lambda: shell(node, "-D a", ".restore old.db") and False) as proxy:
            shell(node, f"-p {proxy.server_port}", ".app add a --from old.db")
        assert dump_of(node, "a") == dump


def test_a_repeat_succeeds_only_with_the_same_data_and_prints_the_same_settings():
    with Cluster(1) as cluster:
        node, path = cluster.start().nodes[0], Path(cluster.base, "new.sql")
        first = """CREATE TABLE "a ""b"(id INTEGER PRIMARY KEY AUTOINCREMENT, v);
            INSERT INTO "a ""b"(v) VALUES(0.3), (x'610062'), ('1'), (NULL), ('café');
            CREATE VIRTUAL TABLE f USING fts5(x); INSERT INTO f VALUES('word');"""
        path.write_text(first, encoding="latin-1")
        add = ".app add a --for django --from new.sql"
        assert "--encoding" in shell(node, add, status=1)[1]
        add += " --encoding latin1"
        settings, notes = shell(node, add)
        assert '"immediate"' in settings and "row locks are off" in notes, notes
        assert Scoped(node, "a").rows("PRAGMA row_locks") == [[0]]
        assert shell(node, add)[0] == settings and shell(node, ".app add a --for django")[0].startswith(settings)
        version = node.json("GET", "/d/a/status")["store"]["db_applied_index"]
        changes = [("0.3", "0.1 + 0.2"), ("0062", "0063"), ("'1'", "1"), ("NULL", "''"), ("word", "other")]
        more = ("UPDATE sqlite_sequence SET seq=9", "PRAGMA user_version=1", 'CREATE INDEX i ON "a ""b"(v)')
        for text in (*(first.replace(*change) for change in changes), *(first + one for one in more)):
            path.write_text(text, encoding="latin-1")
            output, notes = shell(node, add, status=1)
            assert not output and re.search("other data.*omit --from.*restore.*Nothing was changed", notes), notes
        assert node.json("GET", "/d/a/status")["store"]["db_applied_index"] == version
        with open("/dev/full", "wb") as full:
            command = [SHELL, "-p", str(node.http), "-e", ".app add a"]
            done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, timeout=120, check=False)
        assert done.returncode == 1 and b"could not be written" in done.stderr, done


def test_starting_over_keeps_the_secret():
    with SecureCluster(1, history=False) as cluster:
        node, profile, add = cluster.start().nodes[0], "--profile cluster/admin.toml", ".app add r --from old.db"
        write_legacy_files(cluster.base)
        settings, notes = shell(node, profile, add)
        assert "with your administrator's login" in notes, notes
        shell(node, profile, ".drop r")
        assert shell(node, profile, add)[0] == settings
        assert Scoped(node.login("r"), "r").rows("SELECT count(*) FROM lines") == [[2]]

        shell(node, profile, ".drop r")
        (cluster.directory / "passwords/r").unlink()
        shell(node, profile, re.search(r"\.grant [^;]*", shell(node, profile, add, status=1)[1])[0], add)


def test_a_refusal_changes_nothing():
    with SecureCluster(1, history=False) as cluster:
        node, base, profile = cluster.start().nodes[0], Path(cluster.base), "--profile cluster/admin.toml"
        write_legacy_files(base)
        (base / "cut.db").write_bytes((base / "old.db").read_bytes()[:5000])
        (base / "cut.sql").write_text("BEGIN; CREATE TABLE t(v);")
        (base / "pg.sql").write_text("--\n-- PostgreSQL database dump\n--\nSET statement_timeout = 0;")
        shell(
            node, profile, ".create named", ".grant app query@named", ".create used", ".use used", "CREATE TABLE t(v)"
        )
        shell(node, profile, ".app add live --for go", ".use live", "CREATE TABLE t(v)")

        def state():
            users = [(one["name"], one["perms"], len(one["tokens"])) for one in node.json("GET", "/access")["users"]]
            databases = {name: Scoped(node, name).rows("PRAGMA edition") for name in catalog(node)}
            return (
                users,
                databases,
                {file: file.read_bytes() for file in cluster.directory.rglob("*") if file.is_file()},
            )

        before = state()
        for arguments, text in (
            ("shop --for cobol", "the stacks are"),
            ("shop --from missing.db", "no such file"),
            ("shop --from cut.db", "malformed"),
            ("shop --from cut.sql", "truncated"),
            ("shop --from pg.sql", "rqlite-pg-import"),
            ("admin", "another purpose"),
            ("nodes", "another purpose"),
            ("named", "has the user app"),
            ("used", "edition 1 and has data"),
            ("live --from old.db", "has other data"),
        ):
            assert text in shell(node, profile, f".app add {arguments}", status=1)[1], arguments
        assert "permission all" in shell(node, profile, f"-u app:{node.password('app')}", ".app add shop", status=2)[1]
        assert state() == before

        assert "foreign keys are broken" in shell(node, profile, "-D live", ".restore old.db")[1]
        (cluster.directory / "blog.toml").write_text("# mine")
        notes = shell(node, profile, ".app add blog --for django")[1]
        assert "was not saved" in notes and (cluster.directory / "blog.toml").read_text() == "# mine", notes
        shell(node, profile, re.search(r"^\.grant .*", notes, re.MULTILINE)[0])
        for name, status in (("test-blog", 201), ("test-blog-gw0", 201), ("test-blog-2", 401)):
            assert node.login("blog").request("PUT", f"/databases/{name}")[0] == status, name


def test_a_node_without_users_gets_each_kind_of_file_and_no_profile():
    with Cluster(1) as cluster:
        node, dump = cluster.start().nodes[0], write_legacy_files(cluster.base)
        with contextlib.closing(sqlite3.connect(Path(cluster.base, "old.db"))) as db:
            db.executescript("PRAGMA journal_mode=WAL; INSERT INTO lines VALUES(NULL)")
            files = set(Path(cluster.base).iterdir())
            shell(node, ".app add wal --from old.db")
            assert set(Path(cluster.base).iterdir()) == files and dump_of(node, "wal") == list(db.iterdump())
        for name, file in (("packed", "old.db.gz"), ("text", "old.sql")):
            settings, notes = shell(node, f".app add {name} --from {file} --for java")
            assert "immediate" in settings and "compatibility" not in settings and dump_of(node, name) == dump
            assert re.search("file backups.*foreign keys are broken.*lines.*double quotes.*orders", notes, re.DOTALL)

        settings = shell(node, ".app add new --for java")[0]
        assert "&compatibility=postgresql" in settings and "@" not in url_in(settings), settings
        shell(node, "-D new", "CREATE TABLE t(v)")
        settings, notes = shell(node, ".app add new")
        assert "&compatibility=postgresql" not in settings and "omits compatibility=postgresql" in notes, notes


def test_the_edition_changes_only_after_the_check():
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        shell(node, LEGACY)
        for number, text in enumerate(("PRAGMA edition=2;\n", "pragma main.edition(2)\n", ".edition 2\n")):
            Path(cluster.base, f"{number}.sql").write_text(text)
            for way in (f".read {number}.sql", f"-f {number}.sql", f".restore {number}.sql", "-q"):
                shell(node, way, stdin=text, status=1)
            assert "edition" in shell(node, stdin=text)[0]
        assert ".edition" in shell(node, "PRAGMA edition=2", status=1)[1]
        assert "dry run" in shell(node, "--dry-run", ".edition 2", status=1)[1]
        with Terminal(node.http) as terminal:
            question = terminal.keys(".edition 2\n", "Type main to confirm")
            assert re.search("lines.*orders.*AUTOINCREMENT.*edition=1 will be refused", question, re.DOTALL), question
            terminal.keys("yes\n", "nothing was changed.*> $")
            assert node.rows("PRAGMA edition") == [[1]]
            terminal.keys(".edition 2\n", "Type main to confirm")
            terminal.keys("main\n", "Database main: edition=2, foreign_keys=1, row_locks=1")
        shell(node, "PRAGMA foreign_keys=ON")
        result, notes = shell(node, ".edition 1")
        assert result == "Database main: edition=1, foreign_keys=1, row_locks=0\n" and "lose row locks" in notes


def test_loads_report_findings_and_commands_work_in_edition_2():
    with archiving_cluster(1) as (cluster, _, _):
        node, dump = cluster.leader(), write_legacy_files(cluster.base)
        assert shell(node, ".restore old.db") == ("Database restored successfully.\n", "")
        shell(node, ".edition 2", ".dump own.sql")
        sync(node)  # a state after a load is restorable only from a later base
        index = node.json("POST", "/db/execute?raft_index", ["UPDATE orders SET state = state"])["raft_index"]
        sync(node)
        for load in (".restore old.db", ".boot old.db", ".restore own.sql", ".restore own.sql --offline"):
            notes = shell(node, "DROP TABLE lines", "DROP TABLE orders", load)[1]
            assert re.search("foreign keys are broken.*lines.*double quotes.*orders", notes, re.DOTALL), (load, notes)
            assert dump_of(node, "main") == dump, load
        assert "foreign keys are broken" in shell(node, f".rewind {index}")[1]

        Path(cluster.base, "people.csv").write_text('id,name\n1,"Ada"\n')
        backfill = ".backfill people UPDATE people SET name = upper(name) WHERE rowid BETWEEN :first AND :last"
        shell(node, ".import people.csv people --header", backfill, "CREATE INDEX names ON people(name)")
        for command, text in ((".tables", "people"), (".indexes", "names"), (".schema", '"paid"')):
            assert text in shell(node, command)[0] and text in shell(node, stdin=command + "\n")[0], command
        shell(
            node, "DROP TABLE lines", "DROP TABLE orders", ".dump people.sql", "DROP TABLE people", ".read people.sql"
        )
        assert json.loads(shell(node, "-m json", "SELECT name FROM people")[0]) == [{"name": "ADA"}]


if __name__ == "__main__":
    run_tests("app_test", globals())

"""-D, .databases, .use, .create and .drop: every statement and command reaches the database that it is meant for.

usage: databases_test.py [name...]
"""

import contextlib
import json
import os
import subprocess
import tempfile
from pathlib import Path

from fake_server import FakeServer
from real_server import SHELL, each, harness, shell, write
from rewind_test import Terminal

RQBENCH = os.environ.get("RQBENCH", os.path.join(os.path.dirname(SHELL), "rqbench"))
TABLES = "SELECT group_concat(name) FROM (SELECT name FROM sqlite_schema WHERE name NOT LIKE 'sqlite%' ORDER BY 1)"


def run(node, *arguments):
    code, out, err = shell(node, "-m", "list", *arguments)
    assert code == 0, (arguments, code, out, err)
    return out


def tables(node, name):
    return node.json("POST", f"/d/{name}/db/query", [TABLES])["results"][0]["values"][0][0]


@contextlib.contextmanager
def node_with_shop():
    with harness.Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        run(node, *each("CREATE TABLE in_main(a)", ".create shop", ".use shop", "CREATE TABLE in_shop(a)"))
        yield node


def test_commands_act_on_the_selected_database():
    with harness.Cluster(3) as cluster:
        cluster.start()
        node, other, last = cluster.nodes
        create = ".create shop --max-bytes 1.5MiB --nodes=n1,n2,n3 --foreign-keys on"
        assert run(node, *each(create, create)) == "Database shop created.\nDatabase shop already exists.\n"
        listed = json.loads(run(node, "-m", "json", "-e", ".databases"))
        assert [(row["name"], row["nodes"], row["max_bytes"]) for row in listed] == [
            ("main", "n1,n2,n3", 0),
            ("shop", "n1,n2,n3", 1572864),
        ]
        run(node, "-e", "CREATE TABLE in_main(a)")
        write(node, "rows.csv", "a\n1\n")
        commands = each("CREATE TABLE in_shop(a)", ".import rows.csv imported", ".backup shop.db", ".dump shop.sql")
        run(other, "-D", "shop", *commands, *each("DROP TABLE imported", ".restore shop.db"))
        assert (tables(node, "main"), tables(node, "shop")) == ("in_main", "imported,in_shop")
        assert "in_main" not in Path(cluster.base, "shop.sql").read_text()
        assert run(node, "-P", "/d/shop", "-e", "PRAGMA foreign_keys").endswith("1\n")
        run(node, "-D", "shop", *each(".sysdump all.txt", ".expvar"))
        assert "/databases/" in Path(cluster.base, "all.txt").read_text()
        for command in (".status", ".top"):
            assert any(word in run(node, "-D", "shop", "-e", command) for word in ("/databases/", "in_shop")), command

        environment = {"RQLITE_HOST": f"http://{other.http_addr}/d/shop/"}
        subprocess.run([SHELL, "-e", "DROP TABLE imported"], env=environment, check=True, stdout=subprocess.DEVNULL)
        bench = ["-a", node.http_addr, "-p", "/d/shop/db/execute", "-n", "3", "-o", "CREATE TABLE bench(a)"]
        subprocess.run([RQBENCH, *bench, "INSERT INTO bench VALUES(1)"], check=True, stdout=subprocess.DEVNULL)

        # A node is removed from the cluster, and failover keeps the database.
        run(node, "-D", "shop", "-e", ".remove n3")
        listings = [("-e", ".nodes"), ("-D", "shop", *each(".nodes", ".cluster"))]
        harness.wait_for(lambda: not any("n3" in run(node, *listing) for listing in listings), "the removal on n1")
        last.kill()
        run(last, "-a", other.http_addr, "-D", "shop", "-e", "CREATE TABLE later(a)")
        assert (tables(node, "main"), tables(node, "shop")) == ("in_main", "bench,in_shop,later")
        assert run(node, "-e", ".drop shop") == "Database shop dropped.\n"


def test_use_starts_a_new_session():
    with node_with_shop() as node:
        inserts = ["INSERT INTO in_main VALUES(1)"] * 20
        before = each(".consistency none", *inserts, "PRAGMA query_only=ON")
        after = each("SELECT 'id', last_insert_rowid()", "INSERT INTO in_shop VALUES(1)", ".use main", ".tables")
        out = run(node, *before, "-e", ".use shop;", *after)
        assert "id|0\n" in out and out.endswith("in_main\n"), out
        again = each("INSERT INTO in_shop VALUES(2)", ".drop shop", ".create shop", "CREATE TABLE anew(a)")
        run(node, "-D", "shop", *again)
        assert tables(node, "shop") == "anew"


def test_a_mistake_never_reaches_another_database():
    stray = "CREATE TABLE stray(a);"
    with node_with_shop() as node:
        for arguments, message in (
            (["-D", "shpo"], "no such database: shpo"),
            (["-D", ""], "invalid database name"),
            (["-D", "../.."], "invalid database name"),
            (["-d", "shop"], "selects a database with -D"),
            (["-P", "/d/shpo/"], "no such database: shpo"),
            (["-P", "/d/Shop/"], "name"),
            (["-P", "/d/shop/", "-D", "main"], "different databases"),
            ([f"http://{node.http_addr}/d/shop"], "RQLITE_HOST"),
            (each(".use shpo"), "no such database: shpo"),
            (each(".use\tshpo"), "no such database: shpo"),
            (each(".ues shop"), "unknown command"),
            (each(".use"), "usage: .use NAME"),
            (each(".use shop now"), "usage: .use NAME"),
            (each("BEGIN", ".use shop", "COMMIT"), ".use cannot run inside a transaction"),
            (["-D", "shop", *each(".create gone", ".use gone", ".drop gone", "BEGIN")], "no such database: gone"),
        ):
            code, _, err = shell(node, *arguments, "-e", stray)
            assert code != 0 and message in err, (arguments, code, err)
        write(node, "script.sql", f"SELECT 1\n.use shpo\n{stray}\n")
        assert "no such database: shpo" in shell(node, "-f", "script.sql")[2]
        for piped in (f".use shpo\n{stray}\n", f".read script.sql\n{stray}\n"):
            assert "no such database: shpo" in shell(node, stdin=piped)[1]
        for command, message in (
            (".create", "specify the name"),
            (".create Shop", "invalid database name"),
            (".create shop --replicas 1", "shop"),
            (".create x --max-bytes 5 GB", "unknown option 'GB'"),
            (".create x --max-bytes -1", "requires a size"),
            (".create x --replicas", "requires a number"),
            (".create x --nodes n1,", "requires node IDs"),
            (".drop main", "cannot be dropped"),
            (".drop shop?force", "invalid database name"),
            (".drop shop x", "usage: .drop"),
            (".drop shpo", "no such database: shpo"),
        ):
            code, out, err = shell(node, "-e", command)
            assert (code, out) == (1, "") and message in err, (command, code, out, err)
        assert (tables(node, "main"), tables(node, "shop")) == ("in_main", "in_shop")
        assert len(node.json("GET", "/databases")["databases"]) == 2
        shell(node, stdin=".use shop\nCREATE TABLE piped(a)\n")
        assert tables(node, "shop") == "in_shop,piped"


def test_a_database_that_is_named_in_another_way_is_used_or_stops_the_shell():
    def attempt(*arguments, stdin="", **variables):
        options = {"env": variables, "cwd": os.path.dirname(node.dir), "capture_output": True, "text": True}
        done = subprocess.run([SHELL, *arguments], input=stdin, check=False, timeout=60, **options)
        assert tables(node, "main") == "in_main", (arguments, stdin, variables, done)
        return done.stdout + done.stderr

    stray = "CREATE TABLE stray(a);"
    with node_with_shop() as node:
        port, url = ["-p", str(node.http)], "http://" + node.http_addr
        attempt(*port, "-e", "CREATE TABLE a(a)", RQLITE_HOST="http://localhost/d/shop")
        attempt(*port, "-e", "CREATE TABLE b(a)", RQLITE_DATABASE="shop")
        attempt(*port, "-D", "shop", "-e", "CREATE TABLE c(a)", RQLITE_DATABASE="main", RQLITE_HOST=url + "/d/main")
        assert "different databases" in attempt("-e", stray, RQLITE_DATABASE="main", RQLITE_HOST=url + "/d/shop")
        for path in ("/shop", "?database=shop", "/proxy/d/shop/db/query"):
            assert "/d/" in attempt("-e", stray, RQLITE_HOST=url + path)
            assert "/d/" in attempt(*port, "-e", stray, RQLITE_HOST=url + path)
        for word in ("shop", "shpo", "Shop", "shop.db", "dbname=shop", url + "/shop", node.http_addr + "/d/shop"):
            assert "use -D" in attempt(*port, word, "-e", stray)

        for line in ("USE shop;", "use `shop`", "\\c shop", "\\connect shop", ".open shop", "SELECT 2; .use shop"):
            script = f"SELECT 1\n{line}\n{stray}\n"
            write(node, "script.sql", script)
            for arguments, stdin in ((each(line, stray), ""), (["-q"], script), ([], script), ([], ".read script.sql")):
                assert "use .use NAME" in attempt(*port, *arguments, stdin=stdin), (line, arguments)
        assert "use .use NAME" in attempt(*port, "-e", f"BEGIN; {stray} USE shop; COMMIT;")

        run(node, "-D", "shop", *each(".backup ./shop copy.db", ".backup copy.db"))
        for line in (".restore shop copy.db", ".boot shop copy.db", ".backup new.db shop", ".dump shop new.sql"):
            assert "run .use shop first" in attempt(*port, "-e", line)
        assert "run .use main first" in attempt(*port, "-D", "shop", "-e", ".backup main new.db")
        assert tables(node, "shop") == "a,b,c,in_shop"

        # What names no database keeps working.
        run(node, "-i", "true", "main", *each(".backup my copy.db", ".restore my copy.db", "SELECT 1\nuse"))
        run(node, "-e", ".drop shop")
        run(node, "word", "-e", "SELECT 1")


def test_a_server_without_databases_gets_no_statement():
    missing = ("/d/shop/readyz", "/d/main/readyz", "/databases/shop")
    routes = dict.fromkeys(missing, lambda handler, _: handler.give(404))
    server = FakeServer({**routes, "/db/request": {"results": [{}]}})
    try:
        for arguments in (["-D", "shop"], each(".use shop"), ["--bail", *each(".drop shop")]):
            command = [SHELL, "-p", str(server.port), *arguments, "-e", "DROP TABLE t"]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            assert done.returncode != 0 and "does not support multiple databases" in done.stderr, done
        assert len(server.requests) == 3, server.requests
        subprocess.run(
            [SHELL, "-p", str(server.port), "-D", "main", "-e", "DROP TABLE t"], check=True, stdout=subprocess.DEVNULL
        )
    finally:
        server.close()


def test_at_a_terminal():
    with node_with_shop() as node, Terminal(node.http) as terminal:
        terminal.keys(".use sh\t", "op")
        terminal.keys("\n", r"/shop> $")
        terminal.keys("SELECT * FROM in_\t", "shop")
        terminal.keys("\x15BEGIN;\n", r"/shop\*> $")
        terminal.keys(".use main\n", r"inside a transaction.*/shop\*> $")
        terminal.keys("ROLLBACK;\n", r"/shop> $")
        terminal.keys(".use mian\nDROP TABLE in_shop;\n", r"no such database.*/shop> $")
        terminal.keys(".drop shop\n", "Type shop to confirm: ")
        terminal.keys("yes\n", r"not confirmed.*> $")
        assert tables(node, "shop") == "in_shop"
        terminal.keys(".drop shop\n", "Type shop to confirm: ")
        terminal.keys("shop\n", r"dropped.*/shop> $")
        terminal.keys("DROP TABLE in_main;\n", r"no such database: shop.*> $")
        terminal.keys(".use main\n", rf":{node.http}> $")


def test_a_user_with_a_default_database():
    base = tempfile.mkdtemp(prefix="rq-shell-")
    users = [
        {"username": "*", "perms": ["ready", "status", "databases"]},
        {"username": "ann", "password": "p", "perms": ["query@shop", "execute@shop"], "database": "shop"},
    ]
    Path(base, "users.json").write_text(json.dumps(users))
    with harness.Cluster(1, ["-auth", base + "/users.json"], base) as cluster:
        node = cluster.start().nodes[0]
        run(node, "-u", "ann:p", *each(".create shop", "CREATE TABLE t(a)"))
        code, _, err = shell(node, "-u", "ann:p", "-D", "main", "-e", "DROP TABLE t")
        assert code == 2 and "401" in err, err
        with Terminal(node.http, "-u", "ann:p") as terminal:
            terminal.keys(".tables\n", r"\bt\b.*/shop> $")


def test_commands_name_their_database_on_stderr_if_there_may_be_others():
    commands = [".backup b.db", ".dump d.sql", ".restore b.db", ".boot b.db", ".erase", ".activity", ".cancel 1"]
    commands += [".top", ".slow", ".slowlog off", ".sysdump s", ".tables", ".schema", ".indexes", ".snapshot", ".reap"]
    commands += [".history", ".rewind latest", ".sync", ".stepdown", ".import missing.csv t", ".backfill t"]
    with harness.Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        assert shell(node, "-e", ".backup b.db") == (0, "backup file written successfully\n", "")
        run(node, "-e", ".create shop")
        for flags, current, other in (([], "main", "shop"), (["-D", "shop"], "shop", "main")):
            _, out, err = shell(node, *flags, *each(*commands))
            for name in (text.split()[0] for text in commands):
                assert f"note: {name} covers only the database {current}; the cluster also has {other}" in err, err
            assert "covers only" not in out and f"has this ID in the database {current}" in err, (out, err)
        _, out, err = shell(node, stdin=".backup b.db\n")
        assert "covers only the database main" in err and "covers only" not in out, (out, err)
        assert shell(node, "-e", ".backup --all all")[2] == ""


def test_a_user_who_may_not_list_databases_is_told_the_name():
    base = tempfile.mkdtemp(prefix="rq-shell-")
    users = [
        {"username": "*", "perms": ["ready"]},
        {"username": "root", "password": "p", "perms": ["all"]},
        {"username": "ann", "password": "p", "perms": ["backup"]},
        {"username": "bob", "password": "p", "perms": ["backup@shop"], "database": "shop"},
    ]
    Path(base, "users.json").write_text(json.dumps(users))
    with harness.Cluster(1, ["-auth", base + "/users.json"], base) as cluster:
        node = cluster.nodes[0].start().wait_ready()
        run(node, "-u", "root:p", "-e", ".create shop")
        for user, current in (("ann:p", "main"), ("bob:p", "shop")):
            code, out, err = shell(node, "-u", user, "-e", ".backup b.db")
            assert (code, out) == (0, "backup file written successfully\n"), (code, out, err)
            assert f"covers only the database {current} (the shell cannot list any others)" in err, err
        assert 'denied "/databases"' not in node.log()


if __name__ == "__main__":
    harness.run_tests("shell databases", globals())

""".writes and .undo, in scripts and at a terminal.

usage: undo_test.py [name...]
"""

import json
import os
import re
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from real_server import each, harness, shell
from rewind_test import Terminal

# isort: split
from access_test import add_user
from disk_test import Mounts
from harness import Cluster, wait_for
from history_harness import Archive, archiving_cluster, sync
from history_stores import Directory
from secure_cluster import SecureCluster

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "clients/python"))
import rqlitepp

SHOP = """
CREATE TABLE shop_product(id INTEGER PRIMARY KEY, name TEXT, price REAL);
CREATE TABLE shop_order(id INTEGER PRIMARY KEY, item);
INSERT INTO shop_product VALUES (1, 'tea', 4.5), (2, 'cup', 10), (3, 'pot', 30);
"""
PRICES = "SELECT price FROM shop_product ORDER BY id"
AS_BEFORE = [[4.5], [10], [30]]


def succeeds(node, *commands):
    code, out, err = shell(node, *each(*commands))
    assert code == 0, (code, out, err)
    return out


def fails(node, *commands):
    code, out, err = shell(node, *each(*commands))
    assert code != 0, (out, err)
    return out + err


def ids_in(listing):
    return re.findall(r"(?m)^(\d[\d.]*) ", listing)


def write_among_orders(node, statement):
    """Runs statement(attempt) until it shares a log entry with orders. Returns the attempt and the index."""
    with ThreadPoolExecutor(9) as pool:
        for attempt in range(1, 500):
            order = "INSERT INTO shop_order(item) VALUES('tea')"
            node.execute("UPDATE shop_product SET price = iif(id = 1, 4.5, iif(id = 2, 10, 30))")
            bodies = [order] * 12 + [statement(attempt)] + [order] * 12
            done = pool.map(lambda body: node.json("POST", "/db/execute?raft_index", [body])["raft_index"], bodies)
            indexes = list(done)
            if indexes.count(indexes[12]) > 1:
                return attempt, indexes[12]
    raise AssertionError("the writes never shared an entry")


def test_a_pasted_statement_undoes_one_request_of_a_shared_entry_through_a_follower():
    with archiving_cluster(2) as (cluster, _, _):
        leader, node = cluster.leader(), cluster.followers()[0]
        leader.execute(SHOP)
        attempt, index = write_among_orders(leader, lambda n: ['UPDATE "shop_product" SET "price" = ?', 7000 + n])
        orders = leader.rows("SELECT * FROM shop_order")
        pasted = f"UPDATE shop_product SET price = {7000 + attempt}.00;"
        (found,) = ids_in(succeeds(node, f".writes {pasted}"))
        assert found.startswith(f"{index}."), found
        assert ids_in(succeeds(node, f".writes product PRICE {7000 + attempt}")) == [found]
        assert f"choose one from {index}.1 to {index}." in fails(node, f".undo {index}")

        out = succeeds(node, f".undo {found} --dry-run")
        assert f"shop_product: 3 rows updated\n  id=1  price: 4.5 -> {7000 + attempt}.0\n" in out, out
        assert "shop_order" not in out and leader.rows(PRICES) != AS_BEFORE
        out = succeeds(node, ".consistency none", f".undo {pasted}", "SELECT 'sum ' || sum(price) FROM shop_product")
        assert "Undid 1 write (3 rows)" in out and "sum 44.5" in out, out
        assert (leader.rows(PRICES), leader.rows("SELECT * FROM shop_order")) == (AS_BEFORE, orders)
        assert "already been applied" in fails(node, f".undo {found}")

        listing = succeeds(node, ".writes --table shop_product --limit 1000")
        assert listing.endswith("-- an undo, which changed shop_product\n"), listing
        succeeds(node, f".undo {ids_in(listing)[-1]}")
        assert leader.rows(PRICES) == [[7000 + attempt]] * 3


def test_a_range_ends_within_an_entry():
    with archiving_cluster(1) as (cluster, _, _):
        node = cluster.leader()
        node.execute(SHOP)
        attempt, index = write_among_orders(node, lambda n: f"INSERT INTO shop_order(item) VALUES('mark {n}')")
        writes = node.json("GET", "/db/history/writes?limit=1000&table=shop_order&from=" + str(index))["writes"]
        rows = node.rows(f"SELECT * FROM shop_order ORDER BY id DESC LIMIT {len(writes)}")[::-1]
        assert any(f"mark {attempt}'" in one["statements"][0] for one in writes) and writes[1]["id"] == f"{index}.2"
        everything = node.rows("SELECT * FROM shop_order")
        for first, last in ((0, 0), (1, len(writes) - 1)):
            succeeds(node, f".undo {writes[first]['id']}..{writes[last]['id']}")
            everything = [row for row in everything if row not in rows[first : last + 1]]
            assert node.rows("SELECT * FROM shop_order") == everything


def test_several_matches_conflicts_and_mistakes():
    with archiving_cluster(1, start=False) as (cluster, _, _):
        node = cluster.start().leader()
        assert succeeds(node, ".writes").startswith("There is no write in the last hour. To search further back")
        node.execute(SHOP)
        sync(node)
        assert "earlier writes cannot be listed or undone" in fails(node, ".undo create table")
        for product in (1, 2, 3):
            node.execute(["UPDATE shop_product SET price = 0 WHERE id = ?", product])
            node.execute("INSERT INTO shop_order(item) VALUES('\x1b[2J')")
        node.execute("UPDATE shop_product SET price = price + 1 WHERE name = 'pot'")
        out = succeeds(node, ".writes delete from shop_order")
        assert "No write matches, of 7 in the last hour" in out, out
        for period in ("--from 15 minutes ago", "--since='1 hour ago' --to now", "--from yesterday 2pm UTC"):
            assert len(ids_in(succeeds(node, f".writes {period} update price 0"))) == 3, period
        assert "(the last of 3 that differ only in values)" in succeeds(node, ".writes --limit 5")
        assert "\x1b" not in succeeds(node, ".writes", ".undo --table shop_order insert 2J --all --dry-run")
        for command, message in {
            ".undo": "choose a write with .undo ID",
            ".undo update price 0": "add --all for all 3 that match",
            ".undo update price 0 --all": "conflict: shop_product (id=3): has been changed or deleted since",
            ".undo --all": "use .rewind",
            ".undo truncate": "No write matches",
            ".undo 5 --dryrun": "unknown option '--dryrun'",
            ".undo 5 6": "give one ID",
            ".undo 9..5": "begins with its earlier write",
            ".undo 5.0": "looks like 8812",
            ".undo 99999": "no such write with the ID 99999; the newest log entry is",
            ".writes --from yesterdy": "invalid point",
            ".writes --user": "requires a value",
            ".writes ???": "no word or number",
        }.items():
            assert message in fails(node, command), (command, fails(node, command))
        assert "inside a transaction" in fails(node, "BEGIN", ".undo 5")
        assert "unknown parameter" in node.request("POST", "/db/history/undo?id=5..9&usr=x")[1]
        ids = node.json("GET", "/db/history/writes")["range"]
        status, body = node.request("POST", f"/db/history/undo?id={ids}&text=update+price+0")
        assert status == 409 and json.loads(body)["effect"] == "none", (status, body)
        assert node.rows(PRICES) == [[0], [0], [1]]
        assert "Undid 3 writes (2 rows)" in succeeds(node, ".undo update price 0 --all -skip-conflicts")
        assert node.rows(PRICES) == [[4.5], [10], [1]] and node.rows("SELECT count(*) FROM shop_order") == [[3]]
        assert not Path(node.dir, "history-undo").exists()


def test_a_terminal_confirms_and_learns_what_changed_meanwhile():
    with archiving_cluster(1) as (cluster, _, _):
        node = cluster.leader()
        node.execute(SHOP)
        node.execute("UPDATE shop_product SET price = 0")
        with Terminal(node.http) as terminal:
            terminal.keys(".udno\r", r"Did you mean \.undo\?.*> $")
            terminal.keys(".undo update price\r", "Type undo to confirm: $")
            terminal.keys("yes\r", "not confirmed; nothing was changed.*> $")
            terminal.keys(".undo update price 0\r", "Type undo to confirm: $")
            node.execute("UPDATE shop_product SET price = 99 WHERE id = 1")
            terminal.keys("undo\r", r"conflict: shop_product \(id=1\).*nothing was undone.*> $")
            assert node.rows(PRICES) == [[99], [0], [0]]
            terminal.keys(".undo update price 0 --skip-conflicts\r", "Type undo to confirm: $")
            node.execute("UPDATE shop_product SET price = id - id WHERE id = 2")
            terminal.keys("undo\r", r"Since the preview.*warning: shop_product \(id=2\).*Undid 1 write.*> $")
        assert node.rows(PRICES) == [[99], [10], [30]]


def test_listing_previewing_and_applying_can_be_canceled():
    with archiving_cluster(2, kind="s3") as (cluster, archive, _):
        leader, node = cluster.leader(), cluster.followers()[0]
        leader.execute(SHOP)
        index = leader.json("POST", "/db/execute?raft_index", ["UPDATE shop_product SET price = 0"])["raft_index"]
        sync(leader)
        reading, released = threading.Event(), threading.Event()
        archive.store.server.fault = lambda request: request.command == "GET" and (reading.set() or released.wait(60))

        def listed():
            return [one["id"] for one in leader.json("GET", "/activity")["statements"] if "HISTORY" in one["sql"]]

        with Terminal(node.http) as terminal, ThreadPoolExecutor(1) as pool:
            for command in (".writes", f".undo {index}"):
                terminal.keys(command + "\r", "\n")
                wait_for(lambda: reading.is_set() and listed(), "the work")
                terminal.keys("\x03", "canceled on request.*> $")
                assert not listed()
            applying = pool.submit(node.request, "POST", f"/db/history/undo?id={index}")
            succeeds(node, ".cancel " + wait_for(listed, "the undo")[0])
            status, body = applying.result()
        released.set()
        assert status == 503 and json.loads(body) == {"effect": "none", "error": "canceled on request"}, body
        assert leader.rows(PRICES) == [[0]] * 3 and not Path(leader.dir, "history-undo").exists()


def test_permissions_the_audit_log_and_a_job_on_another_table():
    with SecureCluster(1) as cluster:
        node = cluster.start().leader()
        url = re.search(r"rqlites?://[^\s'\"]+", cluster.shell("-e", ".app add shop --for python"))[0]
        users = {"viewer": ["backup"], "fixer": ["backup", "load"], "writer": ["query", "execute"]}
        secrets = {name: add_user(node, name, *(f"{one}@shop" for one in users[name]))["secret"] for name in users}
        options = {"ca": str(cluster.directory / "ca.pem"), "transaction_mode": "read_committed"}
        application, job = rqlitepp.connect(url, **options), rqlitepp.connect(url, **options)
        application.executescript(SHOP)
        cluster.shell("-e", ".sync --all")
        application.execute('UPDATE "shop_product" SET "price" = ? WHERE "price" > ?', [0, 1])
        application.commit()
        job.execute("INSERT INTO shop_order(item) VALUES('in progress')")

        def request(user, method, target):
            status, text = node.login(user, secrets[user]).request(method, target)
            return json.loads(text) if status == 200 else status

        (write,) = request("viewer", "GET", "/d/shop/db/history/writes?text=update+price&user=shop")["writes"]
        preview, undo = (f"/d/shop/db/history/undo{path}?id={write['id']}" for path in ("/preview", ""))
        assert request("viewer", "GET", preview)["tables"][0]["updated"] == 3
        assert request("viewer", "POST", undo) == request("viewer", "GET", "/d/main/db/history/writes") == 401
        assert request("writer", "GET", "/d/shop/db/history/writes") == request("writer", "GET", preview) == 401
        assert request("fixer", "POST", undo)["raft_index"] > 0
        job.commit()
        assert [list(row) for row in application.execute(PRICES)] == AS_BEFORE
        assert application.execute("SELECT item FROM shop_order").fetchall() == [("in progress",)]
        assert request("viewer", "GET", "/d/shop/db/history/writes?user=fixer")["matches"] == 1
        for path, user in (("writes", "viewer"), ("undo/preview", "viewer"), ("undo", "fixer")):
            assert re.search(rf'\[audit\].*requested.*/db/history/{path}".*{user}', node.log()), (path, node.log())


def fill(node, rows, size):
    numbers = f"WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {rows})"
    node.execute("CREATE TABLE big(id INTEGER PRIMARY KEY, v)")
    node.execute(f"{numbers} INSERT INTO big SELECT i, hex(randomblob({size // 2})) FROM n", timeout=120)


def test_planning_stays_within_the_memory_limit():
    with archiving_cluster(1, ["-memory-limit", "128MiB"]) as (cluster, _, _):
        node = cluster.leader()
        fill(node, 2500, 10_000)
        node.execute("DELETE FROM big")
        out = fails(node, ".undo delete big --dry-run")
        assert "big: 2500 rows deleted" in out and "too much for the leader's -memory-limit" in out, out

        node.execute(SHOP)
        node.execute("UPDATE shop_product SET price = 0")
        numbers = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 5000000)"
        node.execute(f"{numbers} INSERT INTO shop_order(id) SELECT 2 * i FROM n", timeout=120)
        assert "which the leader's -memory-limit does not leave" in fails(node, ".undo update price 0")
        node.execute("INSERT INTO t(v) VALUES('still writable')")


def test_planning_leaves_the_disk_to_the_application():
    with Mounts() as mounts:
        base = mounts.mount("tmpfs", "small", "-t", "tmpfs", "-o", "size=200m")
        with Cluster(1, base=base + "/c") as cluster:
            os.makedirs(cluster.base)
            node = cluster.nodes[0]
            node.args += Archive(Directory(mounts.base + "/archive"), mounts.base).flags
            fill(node.start().wait_ready(), 2500, 10_000)
            node.execute("DELETE FROM big WHERE id = 1")
            assert "planning requires" in fails(node, ".undo delete big")
            node.execute("DROP TABLE big")
            node.execute("VACUUM", timeout=120)
            sync(node)
            free = os.statvfs(base)
            Path(base, "other").write_bytes(bytes(free.f_bavail * free.f_frsize - (72 << 20)))
            assert "too little space to plan this" in fails(node, ".undo drop table big")
            node.execute("CREATE TABLE still_writable(v)")


if __name__ == "__main__":
    harness.run_tests("shell undo", globals())

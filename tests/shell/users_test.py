""".users, .user, .grant, .revoke and .token, from the profile of `rqlited init`. The Python driver judges the URLs.

usage: users_test.py [name...]
"""

import contextlib
import json
import re
import sys
from pathlib import Path

from real_server import each, harness
from rewind_test import Terminal
from secure_cluster import SHELL, SecureCluster

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "clients/python"))
import rqlitepp

SHOP = each(".create shop", ".use shop", "CREATE TABLE orders AS SELECT 'teapot' item", "CREATE TABLE cards(number)")


def fields(output):
    return dict(re.findall(r"^(\w+): +(\S+)", output, re.MULTILINE))


def orders(token):
    with contextlib.closing(rqlitepp.connect(token["url"])) as connection:
        return connection.execute("SELECT item FROM orders").fetchall()


def test_the_shell_takes_the_url_that_it_prints_and_says_when_its_token_has_expired():
    with SecureCluster(1) as cluster:
        run, query = cluster.start().run, ["-e", "SELECT item FROM orders"]
        url = fields(cluster.shell(*SHOP, "-e", ".user add ann+1@example.com query@shop"))["url"]
        assert "teapot" in run(SHELL, url, *query)
        assert "teapot" in run("env", "RQLITE_HOST=" + url, SHELL, *query)
        assert "teapot" in run(SHELL, "-profile", "cluster/admin.toml", "-database", "shop", *query)
        assert "401" in run(SHELL, url, "-D", "main", *query, status=2)
        assert "different" in run("env", "RQLITE_HOST=" + url, "RQLITE_DATABASE=main", SHELL, *query, status=2)

        token = fields(cluster.shell("-e", ".token create ann+1@example.com --expires 1s"))
        harness.wait_for(lambda: "has expired" in run(SHELL, token["url"], *query, status=None), "the expiry")
        for command in (".users", ".history", ".cluster"):
            assert "password" not in run(SHELL, token["url"], "-e", command, status=2), command
        assert "expired" not in run(SHELL, token["url"].replace("rqt_", "rqt_0"), *query, status=2)
        login = {"username": "ann+1@example.com", "password": token["secret"]}
        assert "has expired" in cluster.nodes[0].request("POST", "/console/api/login", login)[1]


def test_the_life_of_a_user():
    with SecureCluster() as cluster:
        shell, name = cluster.start().shell, "ann+1@example.com"

        def statuses(token):
            path = "/d/shop/db/query?q=SELECT+1"
            return {node.login(name, token["secret"]).request("GET", path)[0] for node in cluster.live()}

        first = fields(shell(*SHOP, "-e", f".user add {name} query@shop,execute@shop;"))
        assert orders(first) == [("teapot",)] and all(node.http_addr in first["url"] for node in cluster.nodes)
        assert shell("-e", f".revoke {name} query@shop") == f"Permissions of {name}: execute@shop\n"
        assert statuses(first) == {401}
        shell(stdin=f".grant {name} query@shop\n")
        second = fields(shell("-e", f".token create {name} --expires=90d"))
        assert orders(first) == orders(second)
        listed = shell("-m", "json", "-e", ".users")
        expiries = {row["token"]: row["expires"] for row in json.loads(listed) if row["name"] == name}
        assert expiries == {first["token"]: "never", second["token"]: second["expires"]}
        assert "WARNING" not in shell("-e", ".token revoke " + first["token"])
        assert (statuses(first), statuses(second)) == ({401}, {200})
        shell("-e", f".user drop {name}")
        assert statuses(second) == {401}

        down = cluster.followers()[0]
        down.kill()
        output = shell("-e", f".user add {name} query@shop --database shop")
        assert "NOT CONFIRMED by " + down.id in output and down.http_addr in fields(output)["url"], output
        assert "WARNING: the users of node " + down.id in shell("-e", ".users")


def test_a_refused_command_changes_nothing():
    with SecureCluster(1) as cluster:
        shell, node = cluster.start().shell, cluster.nodes[0]
        before = shell("-e", ".users")
        for command, text in (
            (".user add app all", "already exists"),
            (".user add eve", "usage"),
            (".user add eve qeury", "qeury"),
            (".user add eve query --database", "needs a value"),
            (".user add eve query --password hush", "cannot be chosen"),
            (".user add eve read@main:orders,items", "items"),
            (".user add eve query --expires soon", "expires"),
            (".user add eve query --time-limit 30", "duration"),
            (".user alter eve --time-limit 1s", "no such user"),
            (".user drop app --time-limit 1s", "usage"),
            (".user drop eve", "eve"),
            (".user drop app eve", "usage"),
            (".user drop admin", "administrator"),
            (".grant eve query", "no such user"),
            (".revoke admin query", "does not have"),
            (".token create app --expires soon", "expires"),
            (".token revoke 0123", "token"),
            (".token revoke rqt_0123", "that is a secret"),
            ("BEGIN;\n.user drop app", "inside a transaction"),
        ):
            output = shell("-e", command, status=1)
            assert text in output and "may have been made" not in output, (command, output)
        assert "permission all" in shell("-u", "app:" + node.password("app"), "-e", ".user drop app", status=2)
        assert shell("-e", ".users") == before
        shell("-e", ".token revoke file:app")
        assert node.login("app").request("GET", "/db/query?q=SELECT+1")[0] == 401


def test_a_grant_for_something_that_does_not_exist_is_noted():
    with SecureCluster(1) as cluster:
        shell = cluster.start().shell
        assert "exist" not in shell(*SHOP, "-e", ".user add eve read@shop:Orders query@tenant-* status")
        assert "table ordrs does not exist" in shell("-e", ".grant eve read@shop:ordrs")
        assert "database shp does not exist" in shell("-e", ".grant eve query@shp")
        assert "database shpo does not exist" in shell("-e", ".user add bob query@shop --database shpo")
        dropped = shell("-e", ".drop shop --force")
        assert dropped.endswith(".grant bob query@shop\n.grant eve read@shop:Orders read@shop:ordrs\n"), dropped


def test_a_password_that_the_cluster_would_ignore_is_reported():
    with SecureCluster(1) as cluster:
        node, profile = cluster.start().nodes[0], cluster.directory / "admin.toml"
        token = fields(cluster.shell(*each(".user drop app", ".token create admin")))
        profile.write_text(profile.read_text().replace(node.password("admin"), token["secret"]))
        cluster.shell("-e", ".token revoke file:admin")
        for name in ("admin", "app"):
            cluster.init("-remove-user", name)
        assert "new name" in cluster.init("-add-user", "admin", "-perms", "all")
        cluster.init("-add-user", "app")
        node.install()
        node.wait_log("use another name, user=app")
        cluster.shell("-e", ".users")


def test_completion_confirmation_and_history():
    with SecureCluster(1) as cluster:
        node, profile = cluster.start().nodes[0], str(cluster.directory / "admin.toml")
        with Terminal(node.http, "--profile", profile, HOME=cluster.base) as terminal:
            terminal.keys(".user ad\t", "d $")
            terminal.keys(" evelyn que\t", "ry")
            token = fields(terminal.keys("\n", "shown again.*> $"))
            terminal.keys(".revoke ev\t", "elyn")
            terminal.keys(" \t", "query")
            terminal.keys("\x15.token revoke " + token["token"][:-3] + "\t", token["token"][-3:] + " $")
            for mistake in (".token revoke " + token["secret"], ".user add x all --password hush"):
                terminal.keys(f"\x15{mistake}\n", "ERR!.*> $")
            terminal.keys(".user drop evelyn\n", "Type evelyn to confirm: ")
            terminal.keys("yes\n", "not confirmed.*> $")
        assert "evelyn" in cluster.shell("-e", ".users")
        history = Path(cluster.base, ".rqlite_history").read_text()
        assert " ".join(history.split()) == ".user add evelyn query .user drop evelyn", history


def test_table_grants_suffice():
    with SecureCluster(1) as cluster:
        token = fields(cluster.start().shell(*SHOP, "-e", ".user add eve read@shop:orders --database shop"))
        eve = ("-u", "eve:" + token["secret"])
        output = cluster.shell(*eve, "-D", "shop", *each(".tables", ".schema", "SELECT item FROM orders"))
        assert "CREATE TABLE cards" in output and "\nteapot\nnote: .tables covers only" in output, output
        assert "permission denied for table cards" in cluster.shell(*eve, "-e", "SELECT * FROM cards", status=1)
        assert orders(token) == [("teapot",)]
        with Terminal(cluster.nodes[0].http, "--profile", str(cluster.directory / "admin.toml"), *eve) as terminal:
            terminal.keys("SELECT item FROM ord\t", "ers")
            terminal.keys("\n", "teapot.*/shop> $")


if __name__ == "__main__":
    harness.run_tests("shell users", globals())

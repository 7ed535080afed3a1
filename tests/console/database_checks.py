"""Several databases: the Databases page, the selector, and users of one database."""

import contextlib
import json

from console import ALL
from harness import wait_for
from nginx import nginx
from session_checks import USERS, log_in

TENANTS = [
    {"username": "shop", "password": "p", "perms": ["all@shop"], "database": "shop"},
    {"username": "reader", "password": "p", "perms": ["query@shop"]},
]


@contextlib.contextmanager
def dropping_shop(console):
    try:
        yield
    except BaseException:
        console.browser.tell()  # before the page is left
        raise
    finally:
        console.browser.open("about:blank", "")
        console.let_in(ALL)
        console.ask("DELETE", "/databases/shop")


def entry(console):
    return json.loads(console.ask("GET", "/databases/shop")[1])


def fill(browser, name, text):
    field = browser.find(f"dialog [name={name}]")
    if field.tag_name == "input":
        field.clear()
    field.send_keys(text)


def select(browser, name):
    browser.press("#database")
    browser.click(name, ".menu")
    browser.wait("#database", name)


def run(browser, sql):
    browser.run("location.hash = '#/query?sql=' + arguments[0]", sql)
    browser.wait(".tabs", sql[:12])
    browser.click("Run")


def test_create_use_edit_and_drop_a_database(console):
    node, browser = console.node, console.browser
    with dropping_shop(console):
        browser.open(node, "#/databases")
        browser.wait("tbody", "main")
        assert not browser.find("#database").is_displayed()
        browser.click("New database…")
        fill(browser, "name", "../Shop")
        browser.click("Create", "dialog")
        browser.wait("dialog .error", "lowercase letters")
        assert not browser.barriers(), browser.barriers()
        fill(browser, "name", "shop")
        fill(browser, "quota", "1.5")
        browser.click("Create", "dialog")
        # The list refreshes itself, so it can show a change before the dialog has closed.
        browser.wait("#notices", "shop was created")
        browser.wait("tbody", "1.5 MB")
        browser.wait("#database", "main")
        assert not browser.barriers(), browser.barriers()

        select(browser, "shop")
        run(browser, "CREATE TABLE orders(a)")
        tables = "/db/query?q=SELECT+name+FROM+sqlite_schema"
        wait_for(lambda: "orders" in console.ask("GET", "/d/shop" + tables)[1], "the table is in shop", pause=0.05)
        assert "orders" not in console.ask("GET", tables)[1]
        select(browser, "main")
        assert "orders" not in browser.wait(".tabs")
        select(browser, "shop")
        browser.wait(".tabs", "CREATE TABLE")
        for page, sign in (("Cluster", "3 voters"), ("Events", "opened the database shop"), ("Settings", "/d/shop/")):
            browser.click(page, "#nav")
            browser.wait("main", sign)

        browser.click("Databases", "#nav")
        browser.click("Edit…")
        fill(browser, "placement", "Specific")
        fill(browser, "nodes", "n1, n2")
        browser.click("Save", "dialog")
        browser.wait("tbody", "pinned")
        assert (entry(console)["nodes"], entry(console)["max_bytes"]) == (["n1", "n2"], 1_500_000)
        browser.wait("tbody tr:last-child", "ready")
        assert not browser.complaints()

        browser.click("Drop…")
        assert not browser.button("Drop", "dialog").is_enabled()
        browser.find("dialog .field input").send_keys("shop")
        browser.click("Drop", "dialog")
        wait_for(lambda: "/d/" not in browser.driver.current_url, "the console of main opens", pause=0.05)
        assert "shop" not in browser.wait("tbody", "main")
        assert console.ask("GET", "/databases/shop")[0] == 404


def test_database_users_behind_a_proxy(console):
    browser = console.browser
    with dropping_shop(console), nginx(console.cluster.nodes) as proxy:
        assert console.ask("PUT", "/databases/shop")[0] == 201
        console.node.execute("CREATE TABLE secrets(a)")
        assert console.ask("POST", "/d/shop/db/execute", ["CREATE TABLE orders(a)"])[0] == 200
        console.let_in(USERS + TENANTS)
        root = f"https://db.test:{proxy.port}/rqlite/"
        for user, pages in (("shop", "Settings"), ("reader", "Schema")):
            browser.open(root + "console/", "#/schema")
            log_in(browser, user, "p")
            assert "secrets" not in browser.wait("main", "orders")
            assert browser.driver.current_url.startswith(root + "d/shop/console/")
            assert browser.text("#nav").split()[-1] == pages and "Databases" not in browser.text("#nav")
            browser.run(f"document.querySelector(\"button[title='Log out {user}']\").click()")
            browser.wait("main", "You are not logged in.")

        # A login at one database's console is valid in the others.
        log_in(browser, "ann", "ann's")
        browser.wait("main", "orders")
        select(browser, "main")
        browser.wait("main", "secrets")
        assert browser.driver.current_url.startswith(root + "console/")
        run(browser, "DROP TABLE secrets")
        secrets = "/db/query?q=SELECT+name+FROM+sqlite_schema"
        wait_for(lambda: "secrets" not in console.ask("GET", secrets, auth=("ann", "ann's"))[1], "it is dropped")
        assert not browser.complaints()

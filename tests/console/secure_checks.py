"""Checks of the pages Overview, Settings and Users, and of table grants, on a cluster from `rqlited init`."""

import contextlib
import re
import signal
import tomllib

from database_checks import fill, run, select
from disaster_harness import await_backup, enable_backups, write
from harness import wait_for
from secure_cluster import SecureCluster
from session_checks import log_in

SHOP = """.create shop
.use shop
CREATE TABLE orders(id INTEGER PRIMARY KEY, item TEXT UNIQUE);
CREATE TABLE cards(number TEXT, order_id REFERENCES orders);
INSERT INTO orders VALUES(1, 'teapot');
INSERT INTO cards VALUES('4111', 1);
"""
EXPORT_ORDERS = """return (async () => {
  const tables = await (await import("./lib/schema.js")).loadSchema();
  const { scan } = await import("./lib/scan.js");
  return (await scan(tables.find((table) => table.name === "orders"), { filters: [], sort: null })).length;
})()"""
WARNING_EDGES = """scrollTo(0, 0);
return [...document.querySelectorAll(".verdict")].map((each) => each.getBoundingClientRect())
  .map(({ top, bottom }) => [top, bottom])"""


@contextlib.contextmanager
def secure_cluster(browser, size=3, *flags):
    with SecureCluster(size, flags) as cluster:
        cluster.start()
        wait_for(lambda: any("cluster secret enabled" in n.log() for n in cluster.nodes), "the final key of sessions")
        yield cluster
        browser.open("about:blank", "")


def enter(browser, node, page, user="admin", password=None):
    browser.open(f"https://{node.http_addr}/console/", page)
    log_in(browser, user, password or node.password(user))


def test_the_overview_is_reassuring_only_while_it_knows(console):
    browser = console.browser
    with secure_cluster(browser) as cluster:
        node, other = cluster.leader(), cluster.followers()[0]
        enter(browser, node, "")
        browser.wait(".verdict", "There is no data yet")
        node.execute("CREATE TABLE t(a)")
        browser.wait(".verdict.good", "Your data is safe")
        assert re.search(r"3 of 3.* ago.*B free.* days left", browser.text(".cards"), re.DOTALL)
        assert not browser.barriers(), browser.barriers()

        other.kill()
        browser.wait(".verdict.warn", "not fully protected")
        browser.wait(".findings", "start, repair or replace " + other.id)
        browser.wait("[aria-label='Disk space'].unknown", other.id)
        browser.look(1280, 900, "dark")
        assert not browser.barriers(), browser.barriers()

        node.process.send_signal(signal.SIGSTOP)
        browser.wait(".verdict.unknown", "The state of your data is unknown")
        assert not browser.text("main .good")
        node.kill()


def test_the_console_opens_on_the_data_and_a_phone_shows_the_actions(console):
    browser = console.browser
    with secure_cluster(browser, 1) as cluster:
        node = cluster.nodes[0]
        cluster.shell("-q", stdin=SHOP)
        wait_for(lambda: node.json("GET", "/databases/shop")["bytes"] > 4096, "the report of the size")
        enter(browser, node, "")
        browser.wait("#database", "shop")
        select(browser, "main")
        browser.wait(".verdict")
        groups = "return [...document.querySelectorAll('[role=group] > a:first-child')].map((one) => one.innerText)"
        assert browser.run(groups) == ["Query", "Backup", "Activity", "Connect"]
        assert browser.text("#database") == "main" and not browser.barriers(), browser.barriers()

        browser.look(390, 800, "light")
        assert browser.text("#nav").split() == ["Overview", "Cluster", "Query", "Data", "More"]
        for page, name in (("Users", "admin"), ("Databases", "shop")):
            browser.click("More", "#nav")
            browser.click(page, "#nav")
            browser.wait(f".page-{page.lower()} tbody", name)
            edges = "return [...document.querySelectorAll('td button')].map((one) => one.getBoundingClientRect().right)"
            assert max(browser.run(edges)) <= 390 and not browser.barriers(), (page, browser.barriers())


def test_findings_show_commands_as_code(console):
    browser = console.browser
    with SecureCluster(1, history=False) as cluster:
        enter(browser, cluster.start().nodes[0], "#/overview")
        assert "`" not in browser.wait(".findings", "rqlited init") and "rqlited init" in browser.text(".findings code")
        browser.open("about:blank", "")


def test_a_follower_shows_the_last_backup_of_the_leader(console):
    browser = console.browser
    with SecureCluster(2, history=False) as cluster:
        enable_backups(cluster)
        leader, (follower,) = cluster.start().leader(), cluster.followers()
        await_backup(leader, write(leader, "a"))
        enter(browser, follower, "#/backup")
        shown = re.compile(r"Last success\s+\d{4}-\d\d-\d\d \d\d:\d\d:\d\d")
        wait_for(lambda: shown.search(browser.text("[aria-label='Automatic backups']")), "the time of the backup")
        browser.open("about:blank", "")


def test_the_settings_of_a_packaged_node_are_listed(console):
    browser = console.browser
    with secure_cluster(browser, 1, "-defaults", "log-level=info,disco-key=hush") as cluster:
        node = cluster.nodes[0]
        enter(browser, node, "#/settings")
        shown = " ".join(browser.wait("main", "Configuration").split())
        settings = tomllib.loads((node.etc / "rqlited.toml").read_text())
        assert settings.pop("data-dir") not in shown and f"data-dir {node.dir} command line" in shown, shown
        for key, value in settings.items():
            text = ",".join(value) if isinstance(value, list) else str(value)
            assert re.search(rf" {key} \S*{re.escape(text)} file", shown, re.IGNORECASE), (key, shown)
        assert "log-level info package" in shown and "disco-key hidden" in shown and "hush" not in shown, shown


def test_users_are_managed_in_the_console(console):
    browser = console.browser

    def saved_secret():
        secret = browser.wait(".secret")
        browser.click("I have saved it")
        return secret

    def act(label, button, **fields):
        browser.press(f"button[aria-label='{label}']")
        for name, text in fields.items():
            browser.find(f"dialog {name}").send_keys(text)
        browser.click(button, "dialog")

    with secure_cluster(browser) as cluster:
        node, other = cluster.leader(), cluster.followers()[0]

        def status(secret, path="/db/query?q=SELECT+1"):
            return node.login("eve", secret).request("GET", path)[0]

        enter(browser, node, "#/users")
        browser.click("New user…")
        fill(browser, "name", "app")
        fill(browser, "perms", "query, ready")
        browser.click("Create", "dialog")
        browser.wait("dialog .error", "already exists")
        fill(browser, "name", "eve")
        browser.click("Create", "dialog")
        first = saved_secret()
        assert (status(first), status(first, "/status")) == (200, 401)
        act("Edit eve", "Save", textarea="\nstatus")
        act("New token for eve", "Create", select="In 30")
        second = saved_secret()
        assert status(first, "/status") == 200
        browser.wait("tbody", "expires")
        assert not browser.barriers(), browser.barriers()
        assert first not in browser.driver.page_source

        (eve,) = (user for user in node.json("GET", "/access")["users"] if user["name"] == "eve")
        (token,) = (token["id"] for token in eve["tokens"] if "expires" not in token)
        act("Revoke " + token, "Revoke")
        wait_for(lambda: token not in browser.text("tbody"), "the token leaves the list", pause=0.05)
        assert (status(first), status(second)) == (401, 200)
        position = browser.find("tbody").location
        other.kill()
        browser.wait(".verdict.warn", other.id)
        assert browser.find("tbody").location == position  # or a click could hit the button of another user
        act("Drop eve", "Drop", input="eve")
        browser.wait(".notice.warn", "not confirmed by " + other.id)
        assert status(second) == 401

        browser.look(1280, 320, "light")  # shorter than the list
        node.kill()
        browser.wait(".verdict.bad", "may be out of date")
        (top, above), (below, bottom) = browser.run(WARNING_EDGES)
        assert 0 <= top < above <= below < bottom <= 320, (top, above, below, bottom)


def test_table_grants_suffice_for_query_data_and_schema(console):
    browser = console.browser
    with secure_cluster(browser, 1) as cluster:
        added = cluster.shell("-q", stdin=SHOP + ".user add eve read@shop:orders\n")
        enter(browser, cluster.nodes[0], "#/data/orders", "eve", re.search(r"secret: +(\S+)", added)[1])
        browser.wait(".grid", "teapot")
        assert browser.text("#nav").split() == ["Query", "Data", "Schema"] and "Live" not in browser.text("main")
        assert browser.run(EXPORT_ORDERS) == 1
        browser.run("location.hash = '#/data/cards'")
        browser.wait("main", "permission denied for table cards")
        browser.click("Schema", "#nav")
        browser.wait("main", "cards")
        browser.click("Count rows")
        assert "no permission" in browser.wait("main", "1 row")
        run(browser, "SELECT item FROM orders")
        browser.wait(".grid", "teapot")
        run(browser, "SELECT number FROM cards")
        browser.wait(".output", "permission denied for table cards")

        # `status` for one database reveals neither the others nor the machines.
        cluster.shell("-e", ".grant eve status@shop")
        browser.run("location.hash = '#/overview'")
        browser.driver.refresh()
        shown = browser.wait(".details", "shop")
        assert "main" not in shown and "n1" not in shown, shown
        browser.wait("[aria-label='Disk space'].unknown", "permissions")

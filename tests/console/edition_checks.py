"""The Connect page, and the other pages in a database of edition 2."""

import contextlib
import sqlite3
import tempfile

from browser import Keys
from harness import wait_for
from history_checks import REWIND, confirm, history_page, preview
from history_harness import sync
from outcome_checks import choose
from secure_checks import enter, secure_cluster

FAMILY = (
    "CREATE TABLE parent(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT)",
    "CREATE TABLE child(parent REFERENCES parent ON DELETE CASCADE)",
    "INSERT INTO parent VALUES(1, 'ann')",
    "INSERT INTO child VALUES(1)",
)
OLD_VIEW = 'CREATE VIEW greeting AS SELECT "hello" AS word'


@contextlib.contextmanager
def edition_2(node):
    node.execute("PRAGMA edition=2")
    try:
        assert node.rows("PRAGMA edition", "strong") == [[2]]
        yield
    finally:
        node.execute("PRAGMA edition=1")


def test_connect_shows_settings_for_the_edition_and_the_data(console):
    browser = console.browser
    with secure_cluster(browser, 1) as cluster:
        node = cluster.nodes[0]
        enter(browser, node, "#/connect?stack=spring")
        url = f"jdbc:rqlites://app:SECRET@{node.http_addr}/main?ca=ca.pem"
        browser.wait("pre", url + "&transaction_mode=read_committed&compatibility=postgresql\n")
        browser.wait("main", "The database main is in edition 1.")

        node.execute("PRAGMA edition=2")
        node.execute("CREATE TABLE t(a)")
        browser.driver.refresh()
        assert "do not add it.\nspring.datasource.url" in browser.wait("pre", url + "&edition=2\n")
        node.execute("PRAGMA row_locks=OFF")
        node.execute(f"PRAGMA application_id={int.from_bytes(b'RQPt')}")
        browser.driver.refresh()
        browser.wait("pre", url + "&edition=2&transaction_mode=immediate&compatibility=postgresql\n")
        browser.find("select[name=stack]").send_keys("django")
        browser.find("input[name=user]").send_keys('a"b', Keys.TAB)
        shown = browser.wait("pre", r'"USER": "a\"b"')
        assert node.password("admin") not in browser.driver.page_source
        browser.run("navigator.clipboard.writeText = async (text) => { window.copied = text; }")
        browser.click("Copy")
        assert wait_for(lambda: browser.run("return window.copied"), "the copy") == shown
        for width, theme in ((1280, "light"), (400, "dark")):
            browser.look(width, 900, theme)
            assert not browser.barriers(), browser.barriers()
    browser.complaints()


def test_connect_needs_the_permissions_of_what_it_shows(console):
    console.let_in([{"username": "*", "perms": ["query"]}])
    assert console.ask("GET", "/console/api/connect")[0] == 401
    console.browser.open(console.node, "#/connect")
    console.browser.wait("main", "requires these permissions: status and query")


def test_a_parent_table_cannot_be_dropped_in_edition_2(console):
    node, browser = console.node, console.browser
    with edition_2(node):
        node.execute(*FAMILY)
        browser.open(node, "#/data/parent")
        browser.wait(".grid", "ann")
        browser.run("location.hash = '#/schema/parent'")
        browser.wait(".page-head", "Edition 2")
        browser.click("Drop table…")
        browser.find("dialog input").send_keys("parent", Keys.ENTER)
        browser.wait("dialog .error", "child")
        assert node.rows("SELECT count(*) FROM parent, child", "strong") == [[1]]


def test_a_restore_reports_what_does_not_suit_edition_2(console):
    browser = console.browser
    with tempfile.NamedTemporaryFile(suffix=".db") as file, edition_2(console.node):
        with contextlib.closing(sqlite3.connect(file.name)) as db:
            db.executescript(";".join([*FAMILY, OLD_VIEW, "DELETE FROM parent"]))
        choose(console, file.name)
        browser.click("Replace the database…")
        browser.wait("dialog", "Type replace")
        browser.find("dialog input").send_keys("replace", Keys.ENTER)
        shown = browser.wait("[aria-label=Restore] div.stack", "PRAGMA edition_check has findings")
        assert "was restored" in shown and "child: " in shown and "greeting: view" in shown, shown
        assert not browser.barriers(), browser.barriers()


def test_a_rewind_reports_what_does_not_suit_edition_2(console):
    browser = console.browser
    with history_page(browser) as (cluster, _, _):
        leader = cluster.leader()
        index = leader.json("POST", "/db/execute?raft_index", [OLD_VIEW])["raft_index"]
        leader.execute("DROP VIEW greeting")
        leader.execute("PRAGMA edition=2")
        sync(leader)
        preview(browser, index)
        confirm(browser)
        assert "Rewound" in browser.wait(REWIND, "greeting: view")

"""Checks of who may see what: without rights, logged in, after the session's end, from a foreign page."""
import json

from harness import Cluster, wait_for

USERS = [
    {"username": "*", "perms": ["ui"]},
    {"username": "ann", "password": "ann's", "perms": ["all"]},
    {"username": "looker", "password": "looker's", "perms": ["status", "query", "ui"]},
]


def log_in(browser, name, password, within="main"):
    browser.wait(within + " input[name=username]")
    for field, text in (("username", name), ("password", password)):
        element = browser.find("%s input[name=%s]" % (within, field))
        element.clear()
        element.send_keys(text)
    browser.click("Log in", within + " .login")


def test_rights_and_sessions(console):
    node, browser = console.node, console.browser
    actions = "button[aria-label='Actions on %s']" % node.id
    console.let_in(USERS)
    # Who may only open the page is told what is missing.
    browser.open(node, "#/cluster")
    said = browser.wait("main", "You are not logged in.")
    assert "requires these permissions: status and ui" in said, said
    assert not browser.complaints()
    assert not browser.barriers(), browser.barriers()

    log_in(browser, "ann", "wrong")
    browser.wait("main .error", "wrong user name or password")
    browser.complaints()  # the browser itself tells of the 401
    log_in(browser, "looker", "looker's")
    browser.wait(".quorum", "3 voters")
    # No button that will be refused.
    browser.wait(".facts th", "")
    assert not browser.find(actions).is_displayed()

    # The users change: the session ends, and the page says so without losing what it shows.
    console.let_in(USERS + [{"username": "new", "password": "new's", "perms": ["status"]}])
    browser.run("window.dispatchEvent(new Event('focus'))")  # somebody comes back to the window
    browser.wait("dialog", "Your session has ended")
    assert browser.text(".quorum")
    log_in(browser, "ann", "ann's", "dialog")
    wait_for(lambda: not browser.run("return document.querySelector('dialog')"), "the dialog goes")
    wait_for(lambda: browser.find(actions).is_displayed(), "ann may act")
    browser.complaints()

    browser.run("document.querySelector(\"button[title='Log out ann']\").click()")
    browser.wait("main", "You are not logged in.")


def test_each_user_gets_the_pages_that_work(console):
    browser = console.browser
    for permissions, pages, sign in (
        (["status"], ["Overview", "Settings"], "3 of 3"),
        (["load", "ui"], ["Backup"], "Restore"),
        (["backup", "status"], ["Overview", "Backup", "History", "Settings"], "3 of 3"),
    ):
        browser.open("about:blank", "")
        console.let_in([{"username": "*", "perms": permissions}])
        browser.complaints()
        browser.open(console.node, "")
        browser.wait("main", sign)
        assert browser.text("#nav").split() == pages
        assert not browser.complaints()


def test_the_next_user_sees_nothing_of_the_previous_one(console):
    node, browser = console.node, console.browser
    console.let_in(USERS)
    browser.open(node, "#/query?sql=SELECT%20'secret'")
    log_in(browser, "ann", "ann's")
    browser.click("Run")
    browser.wait(".grid", "secret")
    browser.run("document.querySelector(\"button[title='Log out ann']\").click()")
    log_in(browser, "looker", "looker's")
    browser.wait(".output", "Results appear here")
    assert "secret" not in browser.text("main")

    # The same when the session ends by itself and another user logs in over the page.
    browser.open(node, "#/query?sql=SELECT%20'private'")
    browser.wait(".tabs", "private")
    browser.click("Run")
    browser.wait(".grid", "private")
    console.let_in(USERS)
    browser.run("window.dispatchEvent(new Event('focus'))")
    log_in(browser, "ann", "ann's", "dialog")
    browser.wait(".tabs", "secret")
    assert "private" not in browser.text("main")
    browser.complaints()


def test_two_clusters_on_one_host_have_separate_logins(console):
    browser = console.browser
    console.let_in(USERS)
    with Cluster(1, ["-auth", console.users]) as cluster:
        other = cluster.nodes[0].start()
        wait_for(lambda: console.ask("GET", "/readyz", auth=("ann", "ann's"), node=other)[0] == 200, "it is ready")
        for node, user in ((console.node, "ann"), (other, "looker")):
            browser.open(node, "#/cluster")
            log_in(browser, user, user + "'s")
            browser.wait("#foot", user)
        browser.open(console.node, "#/cluster")
        browser.wait("#foot", "ann", 10)
        browser.run("document.querySelector(\"button[title='Log out ann']\").click()")
        browser.wait("main", "You are not logged in.")
        browser.open(other, "#/cluster")
        browser.wait("#foot", "looker", 10)
        browser.open("about:blank", "")


def test_a_read_only_console_asks_for_nothing_that_changes(console):
    browser = console.browser
    with Cluster(1, ["-console-read-only"]) as cluster:
        node = cluster.start().nodes[0]
        browser.open(node, "#/cluster")
        browser.wait(".quorum", "1 voter")
        assert not browser.find("button[aria-label='Actions on n1']").is_displayed()
        browser.open(node, "#/query?sql=SELECT%2042")
        browser.click("Run")
        browser.wait(".grid", "42")
        asked = browser.run("return performance.getEntriesByType('resource').map((one) => one.name)")
        database = {one.split("?")[0].rsplit("/", 1)[1] for one in asked if "/db/" in one}
        assert database == {"query"}, asked
        browser.open(node, "#/schema")
        browser.wait("main", "There are no tables yet.")
        assert "New table" not in browser.text("main")
        assert not browser.complaints()
        browser.open("about:blank", "")


def test_a_foreign_page_is_refused(console):
    console.let_in(USERS)
    ask = console.ask
    status, text, headers = ask("POST", "/console/api/login", {"username": "ann", "password": "ann's", "base": "/"})
    assert status == 200, text
    cookie = headers["Set-Cookie"]
    assert "HttpOnly" in cookie and "SameSite=Strict" in cookie, cookie
    cookie = cookie.split(";")[0]
    token = json.loads(ask("GET", "/console/api/me", Cookie=cookie)[1])["csrf"]
    write = ("POST", "/db/execute", ["CREATE TABLE IF NOT EXISTS t(a)"])
    foreign, own = "http://elsewhere.example", "http://" + console.node.http_addr

    assert ask(*write, Cookie=cookie, X_Rqlite_Csrf=token, Origin=own)[0] == 200
    assert ask(*write, Cookie=cookie, X_Rqlite_Csrf=token, Origin=foreign)[0] == 403
    assert ask(*write, Cookie=cookie, Origin=own)[0] == 403  # the cookie alone comes from any page
    assert ask(*write, auth=("ann", "ann's"), Origin=foreign)[0] == 403
    assert ask(*write, auth=("ann", "ann's"))[0] == 200  # curl

    page = ask("GET", "/console/")[2]
    assert "default-src 'self'" in page["Content-Security-Policy"]
    assert page["X-Frame-Options"] == "DENY" and page["X-Content-Type-Options"] == "nosniff"

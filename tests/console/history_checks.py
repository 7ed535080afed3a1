"""Checks of the History page. Most start a cluster of their own that archives, and open a follower's console."""

import contextlib
import datetime
import os
import threading

from browser import Keys
from console import ALL

# isort: split
from harness import wait_for
from history_harness import archiving_cluster, insert, sync
from object_stores import Refused
from secure_nodes import write_users
from session_checks import log_in

ARCHIVE, REWIND, PAST = (f"section[aria-label='{title}']" for title in ("Archive", "Rewind", "Past rewinds"))


@contextlib.contextmanager
def history_page(browser, args=(), kind=None):
    """Yields the cluster, the archive and the indexes of the rows a and b."""
    with archiving_cluster(2, args, kind) as (cluster, archive, _):
        indexes = []
        for value in "ab":
            indexes.append(cluster.leader().json("POST", "/db/execute?raft_index", [insert(value)])["raft_index"])
            sync(cluster.leader())
        browser.open(cluster.followers()[0], "#/history")
        browser.wait(ARCHIVE, "to index")
        wait_for_writes(browser)
        yield cluster, archive, indexes
        browser.open("about:blank", "")


def wait_for_writes(browser):
    """Their list moves the buttons below it."""
    browser.wait(".found", "INSERT INTO t")


def values(cluster):
    return "".join(value for (value,) in cluster.leader().rows("SELECT v FROM t ORDER BY id"))


def preview(browser, point):
    wait_for(lambda: browser.button("Preview…").is_enabled(), "the form")
    browser.find("input[name=point]").clear()
    browser.find("input[name=point]").send_keys(str(point), Keys.ENTER)


def confirm(browser):
    browser.wait("dialog", "Type rewind to confirm")
    browser.find("dialog input").send_keys("rewin", Keys.ENTER)
    assert not browser.button("Rewind", "dialog").is_enabled()
    browser.find("dialog input").send_keys("d", Keys.ENTER)


def test_history_explains_how_to_enable_it(console):
    console.browser.open(console.node, "#/history")
    assert "-history FILE" in console.browser.wait("main", "Point-in-time recovery is disabled")


def test_history_shows_the_last_test_restore(console):
    with history_page(console.browser, ["-history-verify-int", "1h"]):
        console.browser.wait(ARCHIVE, "Last succeeded at")


def test_history_finds_previews_and_undoes_a_write(console):
    browser, undo = console.browser, "section[aria-label='Undo a mistake']"
    with history_page(browser) as (cluster, _, _):
        cluster.leader().execute(['UPDATE "t" SET "v" = ?', "<b>"])
        cluster.leader().execute("UPDATE t SET v = 'later' WHERE id = 2")
        words = browser.find("input[name=text]")
        words.send_keys("delete", Keys.ENTER)
        browser.wait(f"{undo} .found", "No write matches, of 4 in this period")
        words.clear()
        words.send_keys("update t set v = '<b>'", Keys.ENTER)
        browser.click("Review…", undo)
        shown = browser.wait(f"{undo} .chosen", "later writes conflict")
        assert "v: 'a' -> '<b>'" in shown and "1 conflict" in shown and "Undo 1 write" not in shown, shown
        browser.press("input[name=skip_conflicts]")
        browser.click("Review again", undo)
        browser.button("Undo 1 write", undo)
        assert not browser.barriers(), browser.barriers()
        browser.look(390, 800, "light")
        assert browser.run(
            f"const panel = document.querySelector({undo!r}); return panel.scrollWidth <= panel.clientWidth"
        )
        browser.look(1280, 900, "light")
        assert values(cluster) == "<b>later"
        browser.click("Undo 1 write", undo)
        browser.wait(f"{undo} .chosen", "Undid 1 write")
        assert values(cluster) == "alater" and not browser.complaints()


def test_history_cancels_a_search(console):
    browser, undo = console.browser, "section[aria-label='Undo a mistake']"
    with history_page(browser, kind="s3") as (_, archive, _):
        released = threading.Event()
        archive.store.server.fault = lambda request: request.command == "GET" and released.wait(60)
        browser.click("Search", undo)
        browser.click("Cancel", undo)
        browser.wait(f"{undo} [role=alert]", "anceled on request")
        released.set()


def test_history_rewinds_to_what_it_showed_and_undoes(console):
    browser = console.browser
    with history_page(browser) as (cluster, _, _):
        preview(browser, "latest")
        browser.click("Cancel", "dialog")
        preview(browser, "latest")
        shown = browser.wait("dialog strong", "index")
        assert not browser.barriers(), browser.barriers()
        cluster.leader().execute(insert("c"))
        assert not sync(cluster.leader())["restores"]
        confirm(browser)
        browser.wait(REWIND, f"Rewound to {shown}: proven.")
        assert values(cluster) == "ab"

        browser.click("Undo…", PAST)
        confirm(browser)
        browser.wait(PAST + " tbody tr:nth-child(2)")
        wait_for(lambda: browser.button("Preview…").is_enabled(), "the end of the undo")
        assert values(cluster) == "abc"
        assert not browser.complaints()
        assert not browser.barriers(), browser.barriers()
        browser.look(390, 800, "dark")
        assert browser.run("return document.documentElement.scrollWidth <= innerWidth")


def test_history_points_that_are_wrong_and_time_zones(console):
    browser = console.browser
    with history_page(browser) as (cluster, _, _):
        preview(browser, "2026-03-01 14:05:00")
        assert "zone" in browser.wait(REWIND + " [role=alert]")
        browser.driver.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Kathmandu"})
        try:
            pick = "arguments[0].value = '2001-02-03T04:05:06'; arguments[0].dispatchEvent(new Event('input'))"
            browser.run(pick, browser.find("input[type=datetime-local]"))
            assert browser.find("input[name=point]").get_property("value") == "2001-02-03 04:05:06+05:45"
            browser.click("Preview…")
            browser.wait(REWIND, "The nearest restorable points")
            browser.press(".outcome button")
            index, _, time = browser.wait("dialog strong", "+05:45)").removeprefix("index ").partition(" ")
        finally:
            browser.driver.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": ""})
        oldest = sync(cluster.leader())["ranges"][0]["from"]
        apart = datetime.datetime.fromisoformat(oldest["time"]) - datetime.datetime.fromisoformat(time.strip("()"))
        assert int(index) == oldest["index"] and abs(apart.total_seconds()) < 0.001, (index, time, oldest)
        assert values(cluster) == "ab"


def test_history_shows_progress_after_a_reload_and_errors(console):
    def refuse(request):
        if request.command == "PUT":
            raise Refused(403, "AccessDenied", "Access Denied")

    browser = console.browser
    with history_page(browser, kind="s3") as (cluster, archive, (first, _)):
        preview(browser, first)
        browser.wait("dialog")
        released = threading.Event()
        archive.store.server.fault = lambda request: ".sqlite.zst" in request.path and released.wait(60)
        confirm(browser)
        browser.wait(".progress", f"Rewinding to {first}: ")
        browser.driver.refresh()
        browser.wait(".progress", f"Rewinding to {first}: ")
        assert not browser.button("Preview…").is_enabled()
        released.set()
        browser.wait(".progress", "The rewind has ended")
        browser.wait(PAST, "before:")
        assert values(cluster) == "a"
        events = cluster.leader().json("GET", "/console/api/events")["events"]
        assert [one["kind"] for one in events if "restored the database to" in one["text"]] == ["restore"], events

        archive.store.server.fault = refuse
        cluster.leader().execute(insert("c"))
        browser.wait(ARCHIVE, "Archiving error")
        browser.wait(ARCHIVE, "The oldest write that is not restorable yet is")


def test_history_reports_an_unknown_outcome(console):
    browser = console.browser
    with history_page(browser, kind="s3") as (cluster, archive, (first, _)):
        preview(browser, first)
        browser.wait("dialog")
        archive.store.server.held.clear()
        confirm(browser)
        browser.wait(".progress", f"Rewinding to {first}")
        cluster.leader().kill()
        browser.wait(REWIND, "The outcome is unknown")
        browser.wait(ARCHIVE, "This page may be out of date")


def test_history_respects_permissions(console):
    browser = console.browser
    users = os.path.join(console.cluster.base, "history-users.json")
    with history_page(browser, ["-auth", write_users(users, ALL)]) as (cluster, _, (first, _)):
        leader = cluster.leader()
        leader.json("POST", f"/db/history/restore?at={first}")
        sync(leader)  # a write that precedes the first base of the new state cannot be undone
        leader.execute("UPDATE t SET v = 'after the rewind'")
        ann = {"username": "ann", "password": "p", "perms": ["backup", "load"]}
        write_users(users, [ann, {"username": "bob", "password": "p", "perms": ["backup"]}])
        for node in cluster.nodes:
            # Not /db/history: a follower forwards that, so its 401 can come from the leader.
            wait_for(lambda node=node: node.request("GET", "/status")[0] == 401, "the new users", pause=0.1)
        browser.driver.refresh()
        browser.wait("main", "requires these permissions: backup")
        log_in(browser, "bob", "p")
        browser.wait(REWIND, "Rewinding also requires the load permission")
        assert "before:" in browser.text(PAST) and not browser.text(f"{REWIND} button, {PAST} button")
        browser.click("Review…")
        browser.wait("main", "Applying it also requires the load permission")

        browser.driver.delete_all_cookies()
        browser.driver.refresh()
        log_in(browser, "ann", "p")
        wait_for_writes(browser)
        browser.click("Undo…", PAST)
        confirm(browser)
        browser.wait(REWIND, "Rewound to")

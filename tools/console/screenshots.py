#!/usr/bin/env python3
"""Takes the picture of the console that the manual shows, docs/reference/console.png, from a cluster of `rqlited init`.

usage: screenshots.py [FOLDER]

With a folder: every page, wide and narrow, light and dark, to be looked at: of an empty cluster, of a busy one, with
errors, and while a node is down.

Needs chromium, chromium-driver and python3-selenium of Debian, and a server: $RQLITED, else that of build/release.
"""
import base64
import os
import re
import sys
import threading
import time
from urllib.parse import quote

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "../.."))
sys.path.insert(0, os.path.join(TOP, "tests/console"))
from browser import Browser  # noqa: E402
from harness import Cluster  # noqa: E402
from secure_checks import enter, secure_cluster  # noqa: E402

SIZES = ((1440, 900), (1024, 768), (360, 740))
ORDERS = "SELECT name, city, total, at FROM orders JOIN customers ON customer = customers.id ORDER BY total DESC"
# Page, and what is there once it is drawn.
EMPTY = {
    "cluster": ".facts td",
    "query": ".query",
    "data": ".state",
    "schema": "main .page > *",
    "queries": ".statements",
    "events": ".event-table td",
}
PAGES = {
    "overview": ".details td",
    "cluster": ".facts td",
    "query?sql=" + quote(ORDERS): ".query",
    "data": ".table-list",
    "data/orders": ".grid-row",
    "schema/orders": "details[open] table",
    "backup": ".pairs, .panel:last-child .muted",
    "queries": "[aria-label='Slow and frequent'] tbody .sql",
    "metrics": ".chart canvas",
    "events": ".event-table td",
    "settings": ".raw td",
}
ERRORS = {
    "query?sql=" + quote("SELECT 1; SELECT * FROM nowhere; SELECT 3"): ".query",
    "data/nowhere": ".state",
    "nowhere": ".state",
}
DOWN = {"cluster": ".facts td", "metrics": ".chart canvas", "events": ".event-table td"}

def picture(browser, path, width, height, whole):
    options = {"format": "png"}
    if whole:
        size = browser.driver.execute_cdp_cmd("Page.getLayoutMetrics", {})["cssContentSize"]
        if size["width"] > width:
            print("wider than the screen:", path)
        clip = {"x": 0, "y": 0, "width": width, "height": max(height, size["height"]), "scale": 1}
        options.update(captureBeyondViewport=True, clip=clip)
    with open(path, "wb") as file:
        file.write(base64.b64decode(browser.driver.execute_cdp_cmd("Page.captureScreenshot", options)["data"]))


def take(browser, node, folder, state, pages):
    for page, sign in pages.items():
        browser.open("about:blank", "")
        browser.open(node, "#/" + page)
        browser.wait(sign)
        if "sql=" in page:
            browser.click("Run")
            browser.wait(".took", "network")
        for width, height in SIZES:
            for theme in ("light", "dark"):
                browser.look(width, height, theme)
                browser.run("return new Promise((done) => setTimeout(done, 400))")
                name = "%s-%s-%d-%s.png" % (state, re.match(r"[\w/]+", page)[0].replace("/", "-"), width, theme)
                picture(browser, os.path.join(folder, name), width, height, whole=True)


class Shop:
    """Customers who order all the time."""

    def __init__(self, cluster):
        self.cluster, self.stopped = cluster, threading.Event()
        cluster.any().execute(
            "CREATE TABLE customers(id INTEGER PRIMARY KEY, name TEXT NOT NULL, city TEXT)",
            "CREATE TABLE orders(id INTEGER PRIMARY KEY, customer INT REFERENCES customers(id), total REAL, at TEXT)",
            "INSERT INTO customers(name, city) VALUES ('Ada', 'London'), ('Emmy', 'Erlangen'), ('Sofia', 'Stockholm')",
        )
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        number = 0
        while not self.stopped.wait(0.02):
            number += 1
            try:
                row = "INSERT INTO orders(customer, total, at) VALUES (%d, %d.5, datetime('now'))"
                self.cluster.live()[number % 2].execute(row % (number % 3 + 1, number % 90))
            except (OSError, ValueError, AssertionError):
                pass  # no leader for a moment

    def stop(self):
        self.stopped.set()
        self.thread.join()


def take_overview() -> None:
    fill = """CREATE TABLE orders AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT %d)
              SELECT i, hex(randomblob(40)) FROM n"""
    with Browser(1200, 660) as browser, secure_cluster(browser) as cluster:
        cluster.shell("-e", fill % 9000, "-e", ".create shop", "-e", ".use shop", "-e", fill % 60000)
        enter(browser, cluster.nodes[0], "")
        browser.wait(".verdict", "Your data is safe")
        picture(browser, os.path.join(TOP, "docs/reference/console.png"), 1200, 660, whole=False)


def take_all(folder: str) -> None:
    with Cluster(3) as cluster, Browser() as browser:
        cluster.start()
        seen = cluster.nodes[0]
        os.makedirs(folder, exist_ok=True)
        take(browser, seen, folder, "empty", EMPTY)
        shop = Shop(cluster)
        try:
            browser.open(seen)
            browser.wait(".story", "the leader")
            time.sleep(10)  # something has to be seen of the past
            seen.request("POST", "/leader?wait", {"id": "n2"})
            browser.wait(".story", "n2 has been the leader for 12", 30)
            take(browser, seen, folder, "full", PAGES)
            take(browser, seen, folder, "error", ERRORS)
            cluster.nodes[2].kill()
            take(browser, seen, folder, "down", DOWN)
        finally:
            shop.stop()


if __name__ == "__main__":
    if len(sys.argv) > 1:
        take_all(sys.argv[1])
    else:
        take_overview()

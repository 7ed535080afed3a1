#!/usr/bin/python3
"""Takes the picture of the console that the manual shows, docs/console.png, from three nodes under load.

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
from harness import Cluster, wait_for  # noqa: E402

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


def main():
    folder = sys.argv[1] if len(sys.argv) > 1 else None
    with Cluster(3) as cluster, Browser() as browser:
        cluster.start()
        seen = cluster.nodes[0]
        if folder:
            os.makedirs(folder, exist_ok=True)
            take(browser, seen, folder, "empty", EMPTY)
        shop = Shop(cluster)
        try:
            browser.open(seen)
            browser.wait(".story", "n1 leads")
            time.sleep(10)  # something has to be seen of the past
            seen.request("POST", "/leader?wait", {"id": "n2"})
            browser.wait(".story", "n2 leads for 12", 30)
            if not folder:
                browser.look(1200, 760, "light", moving=True)
                wait_for(lambda: browser.run("return document.querySelectorAll('.raft .dot').length > 20"), "messages")
                picture(browser, os.path.join(TOP, "docs/console.png"), 1200, 760, whole=False)
                return
            take(browser, seen, folder, "full", PAGES)
            take(browser, seen, folder, "error", ERRORS)
            cluster.nodes[2].kill()
            take(browser, seen, folder, "down", DOWN)
        finally:
            shop.stop()


if __name__ == "__main__":
    main()

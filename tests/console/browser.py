"""A headless browser for the tests of the console: Debian's chromium, chromium-driver and python3-selenium.

    with Cluster(3) as cluster, Browser() as browser:
        cluster.start()
        browser.open(cluster.nodes[0], "#/cluster")
        browser.wait(".quorum", "3 voters")
        assert not browser.complaints()
"""
import os
import shutil
import sys

from selenium import webdriver
from selenium.common.exceptions import (
    ElementClickInterceptedException,
    ElementNotInteractableException,
    NoSuchElementException,
    StaleElementReferenceException,
    WebDriverException,
)
from selenium.webdriver.chrome.options import Options
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys  # noqa: F401: for tests

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../cluster"))
from harness import wait_for  # noqa: E402

import npm  # noqa: E402


AXE = """
const done = arguments[0];
const where = (one) => one.nodes.slice(0, 5).map((node) => `${node.target} ${node.any[0]?.message ?? ""}`).join("; ");
axe.run({ runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa"] }).then(
  (found) => done(found.violations.map((one) => `${one.id}: ${one.help}: ${where(one)}`)),
  (error) => done([String(error)]),
);
"""

# The element is missing, hidden, covered by a dialog or has just been redrawn. In each case nothing was clicked.
NOT_CLICKED = (
    NoSuchElementException,
    ElementNotInteractableException,
    ElementClickInterceptedException,
    StaleElementReferenceException,
)


# A browser looks for updates, models and leaked passwords on its own. A test speaks with its own nodes only: no name
# server is asked for others.
SILENT = (
    "host-resolver-rules=MAP *.test 127.0.0.1 , MAP * ~NOTFOUND , EXCLUDE localhost , EXCLUDE 127.0.0.1",
    "disable-background-networking",
    "disable-component-update",
    "disable-default-apps",
    "disable-domain-reliability",
    "disable-extensions",
    "disable-sync",
    "disable-quic",
    "no-first-run",
    "no-default-browser-check",
    "no-pings",
    "disable-features=AutofillServerCommunication,MediaRouter,OptimizationHints,PasswordLeakDetection,Translate",
)


class Browser:
    def __init__(self, width=1280, height=900, theme="light"):
        options = Options()
        options.binary_location = shutil.which("chromium") or "chromium"
        # A container has little shared memory.
        for flag in ("headless=new", "disable-dev-shm-usage", "disable-gpu", "hide-scrollbars", *SILENT):
            options.add_argument("--" + flag)
        options.accept_insecure_certs = True  # of nginx.py
        if os.geteuid() == 0:
            options.add_argument("--no-sandbox")  # it can't start as root
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.driver = webdriver.Chrome(options=options, service=Service(shutil.which("chromedriver") or "chromedriver"))
        self.driver.set_script_timeout(60)
        self.look(width, height, theme)

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        if kind is not None:
            self.tell()
        self.driver.quit()

    def tell(self):
        """For whoever looks why a test failed."""
        for line in self.complaints():
            print("browser:", line)
        print("page:", self.run("return document.body?.innerText.slice(0, 2000) ?? ''"), flush=True)

    def look(self, width, height, theme, moving=False):
        """`moving`: as for people who like animations. Without a graphics card they take a processor."""
        self.driver.execute_cdp_cmd(
            "Emulation.setDeviceMetricsOverride",
            {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600},
        )
        features = {"prefers-color-scheme": theme, "prefers-reduced-motion": "no-preference" if moving else "reduce"}
        self.driver.execute_cdp_cmd(
            "Emulation.setEmulatedMedia",
            {"features": [{"name": name, "value": value} for name, value in features.items()]},
        )

    def open(self, node, page="#/cluster"):
        """`node`: of harness.py, or the address of a console."""
        address = node if isinstance(node, str) else "http://%s/console/" % node.http_addr
        self.driver.get(address + page)

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def text(self, css):
        """What the first such element shows; empty when there is none."""
        return self.run("return document.querySelector(arguments[0])?.innerText ?? ''", css)

    def wait(self, css, text="", seconds=60):
        """Until such an element shows the text; gives all that it shows."""

        def shown():
            # The innerText of a hidden element is all of its text.
            found = self.run(
                "const one = document.querySelector(arguments[0]);"
                "return one?.checkVisibility() ? one.innerText : null",
                css,
            )
            return [found] if found is not None and text in found else None

        return wait_for(shown, "%r in %s" % (text, css), seconds, pause=0.05)[0]

    def find(self, css):
        return self.driver.find_element(By.CSS_SELECTOR, css)

    def button(self, text, within="body", seconds=60):
        """The visible button or link with this text."""

        def shown():
            return self.run(
                "return [...document.querySelectorAll(`${arguments[1]} button, ${arguments[1]} a`)].find("
                "(one) => one.innerText.trim() === arguments[0] && one.checkVisibility())",
                text,
                within,
            )

        return wait_for(shown, "a button %r" % text, seconds, pause=0.05)

    def click(self, text, within="body"):
        """Clicks the button or link with this text."""
        self.click_when_possible(lambda: self.button(text, within), repr(text))

    def press(self, css):
        """Clicks the first such element."""
        self.click_when_possible(lambda: self.find(css), css)

    def click_when_possible(self, find, what):
        errors = [None]

        def clicked():
            try:
                find().click()
            except NOT_CLICKED as error:
                errors[0] = error
                return False
            return True

        try:
            wait_for(clicked, "a click on %s" % what, 60, pause=0.05)
        except AssertionError as error:
            raise error from errors[0]

    def complaints(self):
        """Errors in the browser's console since the last call: of scripts, of requests, of the security policy."""
        try:
            return [line["message"] for line in self.driver.get_log("browser") if line["level"] == "SEVERE"]
        except WebDriverException as error:
            return [str(error)]

    def barriers(self):
        """What axe-core says against the page as it is shown, WCAG 2.1 AA."""
        with open(os.path.join(npm.installed(), "axe-core/axe.min.js"), encoding="utf-8") as file:
            # The page's own policy forbids foreign scripts, not those of the driver.
            self.run(file.read())
        return self.driver.execute_async_script(AXE)

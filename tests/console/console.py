"""Three nodes and a browser that looks at one of them: started once for all checks of the console (checks_test.py)."""
import base64
import functools
import http.client
import json
import os
import tempfile

from browser import Browser
from harness import SHORT_TIMEOUTS, Cluster, wait_for

ALL = [{"username": "*", "perms": ["all"]}]


class Console:
    """Everybody may do everything until a check calls let_in()."""

    def __init__(self):
        base = tempfile.mkdtemp(prefix="rq-console-")
        self.users = os.path.join(base, "users.json")
        self.files = 0
        self.write_users(ALL)
        self.cluster = Cluster(3, [*SHORT_TIMEOUTS, "-auth", self.users], base)
        self.node = self.cluster.nodes[1]

    def __enter__(self):
        self.cluster.start()
        self.browser = Browser()
        return self

    def __exit__(self, *_):
        self.browser.driver.quit()
        self.cluster.__exit__(None, None, None)

    def checks(self, *modules):
        """The test_* functions of these modules, for run_tests()."""
        found = {name: check for module in modules for name, check in vars(module).items() if name.startswith("test_")}
        return {name: functools.partial(self.run, check) for name, check in found.items()}

    def run(self, check):
        """Each one begins without tables, and without what the browser remembers of the last one."""
        self.let_in(ALL)
        self.drop_all()
        self.browser.open(self.node, "plain")
        self.browser.run("localStorage.clear(); sessionStorage.clear()")
        self.browser.driver.delete_all_cookies()
        self.browser.look(1280, 900, "light")
        self.browser.complaints()
        try:
            check(self)
        except BaseException:
            self.browser.tell()
            for node in self.cluster.nodes:
                print("---- log of %s (tail)\n%s" % (node.id, node.log()[-2000:]))
            raise

    def drop_all(self):
        made = "SELECT type, name FROM sqlite_schema WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite_%'"
        found = self.node.rows(made, "strong")  # shadow tables go with their virtual table
        drops = ['DROP %s IF EXISTS "%s"' % (kind, name.replace('"', '""')) for kind, name in found]
        if drops:
            self.node.execute(*drops)

    def write_users(self, users):
        with open(self.users + ".new", "w", encoding="utf-8") as file:
            json.dump(users, file)
        os.replace(self.users + ".new", self.users)

    def let_in(self, users):
        """From now on these are the users, on all nodes."""
        self.files += 1
        mark = "file %d" % self.files
        self.write_users(users + [{"username": mark, "password": "p", "perms": []}])
        for node in self.cluster.live():
            who = functools.partial(self.ask, "GET", "/console/api/me", auth=(mark, "p"), node=node)
            wait_for(lambda who=who: json.loads(who()[1])["user"] == mark, "%s knows the users" % node.id, pause=0.05)

    def ask(self, method, path, body=None, auth=None, node=None, **headers):
        """Status, text, headers."""
        sent = {name.replace("_", "-"): value for name, value in headers.items()}
        if body is not None:
            sent.setdefault("Content-Type", "application/json")
        if auth:
            sent["Authorization"] = "Basic " + base64.b64encode(":".join(auth).encode()).decode()
        node = node or self.node
        connection = http.client.HTTPConnection(node.host, node.http, timeout=30)
        try:
            connection.request(method, path, json.dumps(body) if body is not None else None, sent)
            answer = connection.getresponse()
            return answer.status, answer.read().decode(), answer.headers
        finally:
            connection.close()

"""The console, the API and the tools behind nginx, under a path prefix. The browser resolves *.test to loopback."""

import base64
import contextlib
import http.client
import json
import os
import ssl
import subprocess
import tempfile

from console import ALL
from harness import BINARY, wait_for
from nginx import nginx
from session_checks import USERS, log_in
from web_socket import Hrana

TOKEN = base64.b64encode(b"ann:ann's").decode()
POST = """return fetch(arguments[0], { method: "POST", mode: arguments[1], body: "CREATE TABLE evil(a)" })
  .then((response) => response.status)"""


def connect(proxy):
    context = ssl.create_default_context(cafile=proxy.ca)
    return http.client.HTTPSConnection("127.0.0.1", proxy.port, timeout=30, context=context)


def request(proxy, method, path, body=None):
    headers = {"Authorization": "Bearer " + TOKEN}
    if isinstance(body, (list, dict)):
        body, headers["Content-Type"] = json.dumps(body), "application/json"
    with contextlib.closing(connect(proxy)) as connection:
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        return response.status, response.read(), response.headers


def run_query(browser, url, sql):
    browser.open(url, "#/query?sql=" + sql)
    browser.wait(".tabs", sql[:9])
    browser.click("Run")


def test_proxy_serves_the_api_and_the_tools(console):
    cluster = console.cluster
    follower = cluster.followers()[0]
    console.let_in(USERS)
    with nginx(cluster.nodes) as proxy:
        for path in ("/rqlite/", "/rqlite/console"):
            assert request(proxy, "GET", path)[2]["Location"] == "/rqlite/console/"

        # ?redirect leads to the leader through the proxy.
        create = ["CREATE TABLE t(a)"]
        status, _, headers = request(proxy, "POST", f"/rqlite/{follower.id}/db/execute?redirect", create)
        assert status == 301 and headers["Location"].startswith("/rqlite/n"), (status, headers)
        assert request(proxy, "POST", headers["Location"], create)[0] == 200

        # Consecutive requests go to different nodes, also within a transaction or a libSQL stream.
        transaction = request(proxy, "POST", "/rqlite/db/execute?tx=begin", ["INSERT INTO t VALUES('tx')"])[2]
        request(proxy, "POST", "/rqlite/db/execute?tx=" + transaction["X-Rqlite-Transaction"], ["COMMIT"])
        baton = None
        for sql in ("BEGIN", "INSERT INTO t VALUES('pipeline')", "COMMIT"):
            pipeline = {"baton": baton, "requests": [{"type": "execute", "stmt": {"sql": sql}}]}
            response = json.loads(request(proxy, "POST", "/rqlite/v3/pipeline", pipeline)[1])
            assert response["base_url"] is None and response["results"][0]["type"] == "ok", response
            baton = response["baton"]

        for path in ("/rqlite", "/rqlite/"):
            with Hrana("127.0.0.1", proxy.port, tls=ssl.create_default_context(cafile=proxy.ca), path=path) as socket:
                assert socket.hello(TOKEN)["type"] == "hello_ok"
                socket.request("open_stream", stream_id=1)
                socket.request("execute", stream_id=1, stmt={"sql": "INSERT INTO t VALUES('socket')"})

        def tool(name, *arguments):
            command = [os.path.join(os.path.dirname(BINARY), name), "-u", "ann:ann's", *arguments]
            subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=60)

        for prefix in ("/rqlite/", "rqlite"):
            address = ["-s", "https", "-c", proxy.ca, "-p", str(proxy.port), "-P", prefix]
            tool("rqlite", *address, "-e", "INSERT INTO t VALUES('shell')")
        address = ["-s", "-ca-cert", proxy.ca, "-a", f"127.0.0.1:{proxy.port}", "-p", "/rqlite/db/execute"]
        tool("rqbench", *address, "-n", "1", "-o", "INSERT INTO t VALUES('bench')", "INSERT INTO t VALUES('bench')")

        # Larger than nginx's default limit.
        request(proxy, "POST", "/rqlite/db/execute", ["CREATE TABLE big AS SELECT randomblob(2000000) AS b"])
        backup = request(proxy, "GET", "/rqlite/db/backup")[1]
        request(proxy, "POST", "/rqlite/db/execute", ["DELETE FROM t"])
        assert len(backup) > 2_000_000 and request(proxy, "POST", "/rqlite/db/load", backup)[0] == 200

        # Writes continue while a node is down.
        stopped = next(node for node in cluster.nodes[::-1] if node is not console.node)
        stopped.stop()
        try:
            for _ in range(3):
                assert request(proxy, "POST", "/rqlite/db/execute", ["INSERT INTO t VALUES('down')"])[0] == 200
        finally:
            console.write_users(ALL)
            stopped.start(extra=["-watch"]).wait_ready()
        console.let_in(ALL)  # waits until the other nodes have reloaded the file too
        counts = json.loads(request(proxy, "POST", "/rqlite/db/query", ["SELECT a, count(*) FROM t GROUP BY a"])[1])
        expected = {"tx": 1, "pipeline": 1, "socket": 2, "shell": 2, "bench": 2, "down": 3}
        assert dict(counts["results"][0]["values"]) == expected, counts

        # The change stream is not buffered.
        with contextlib.closing(connect(proxy)) as connection:

            def subscribe():
                connection.close()
                connection.request("GET", f"/rqlite/{stopped.id}/db/changes?fmt=json")
                response = connection.getresponse()
                return response if response.status == 200 else None

            stream = wait_for(subscribe, "the leader enables the change stream", pause=0.1)
            stream.readline()
            stopped.execute("INSERT INTO t VALUES('news')")
            assert any(b"news" in line for line in stream)


def test_proxy_serves_the_console_with_a_login(console):
    browser = console.browser
    console.let_in(USERS)
    with nginx(console.cluster.nodes) as proxy:
        for prefix in (f"https://db.test:{proxy.port}/rqlite", f"http://alias.test:{proxy.plain}/host"):
            browser.open(prefix, "")
            assert browser.driver.current_url == prefix + "/console/", browser.driver.current_url
            log_in(browser, "ann", "ann's")
            browser.wait(".cards", "3 of 3")
            browser.click("Cluster", "#nav")
            browser.wait(".quorum", "3 voters")  # from the live stream
            paths = {cookie["path"] for cookie in browser.driver.get_cookies()}
            assert paths == {"/" + prefix.rsplit("/", 1)[1] + "/"}, paths
            run_query(browser, prefix + "/console/", "CREATE TABLE t AS SELECT 42; SELECT * FROM t; DROP TABLE t")
            browser.wait(".grid", "42")
            browser.run("document.querySelector(\"button[title='Log out ann']\").click()")
            browser.wait("main", "You are not logged in.")
            assert not browser.driver.get_cookies()
        browser.open("about:blank", "")


def test_proxy_without_a_login_accepts_only_its_own_pages(console):
    node, browser = console.node, console.browser
    with nginx(console.cluster.nodes) as proxy:
        example, plain = f"https://db.test:{proxy.port}/rqlite", f"http://127.0.0.1:{proxy.plain}/tools/db"
        for prefix in (example, plain):
            run_query(browser, prefix + "/console", "SELECT 42")
            browser.wait(".grid", "42")

        # Over plain HTTP, an unknown name may be DNS rebinding. The page says how to allow it.
        alias = f"http://alias.test:{proxy.plain}"
        run_query(browser, alias + "/host/console/", "SELECT 42")
        browser.wait("main", "-http-allow-origin " + alias)
        browser.open(f"https://other.test:{proxy.port}/rqlite/readyz", "")
        browser.run(POST, example + "/db/execute", "no-cors")
        assert node.rows("SELECT name FROM sqlite_schema WHERE name = 'evil'", "strong") == []

        # The proxy's own error pages.
        browser.open(plain + "/console/", "#/backup")
        browser.click("Download")
        assert "<" not in browser.wait("#notices", "(HTTP 502)")
        with tempfile.NamedTemporaryFile(suffix=".sql") as file:
            file.truncate(1_100_000)
            browser.find(".drop input").send_keys(file.name)
            assert "<" not in browser.wait(".stack .error", "client_max_body_size")
        browser.open("about:blank", "")

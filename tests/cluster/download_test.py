#!/usr/bin/env python3
"""A download that is cut short is an error to the client: a client that reports success has a complete backup.

The judges are Python's urllib, curl and wget, directly and through nginx, as far as they are installed. Each writes to
a pipe that is read only after the fault, so every download is in progress when the fault occurs.

usage: download_test.py [name...]     (RQ_NGINX: the program, if it is not on PATH)
"""

import contextlib
import itertools
import os
import select
import shutil
import signal
import socket
import subprocess
import sys

from harness import Cluster, free_port, run_tests, wait_for

UNPACKED = os.path.join(os.path.dirname(__file__), "../../build/debian/nginx/usr/sbin")  # by ./dev test all
NGINX = os.environ.get("RQ_NGINX") or shutil.which("nginx", path=f"{UNPACKED}:{os.environ['PATH']}:/usr/sbin")
PYTHON = """
import http.client, shutil, sys, urllib.request
http.client.HTTPConnection._http_vsn_str = sys.argv[1]
response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(sys.argv[2])
shutil.copyfileobj(response, sys.stdout.buffer)
sys.exit(1 if response.length else 0)  # as urlretrieve does
"""
CLIENTS = {
    "python": [sys.executable, "-c", PYTHON, "HTTP/1.1"],
    "python over HTTP/1.0": [sys.executable, "-c", PYTHON, "HTTP/1.0"],
    "curl": ["curl", "-sf", "--noproxy", "*"],
    "curl over HTTP/1.0": ["curl", "-sf", "--noproxy", "*", "--http1.0"],
    "wget": ["wget", "-qO-", "--no-proxy", "--tries=2", "--waitretry=0"],
}
# The defaults, including HTTP/1.0 to the upstream, except that a response is not buffered on disk.
NGINX_CONFIG = """
daemon off; master_process off; pid nginx.pid; events {}
http {
  access_log off; proxy_max_temp_file_size 0;
  client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
  server { listen 127.0.0.1:%d sndbuf=64k; location / { proxy_pass http://%s; } }
}
"""
ROWS = 400  # of 60 kB: more than the socket buffers hold
FILL = """WITH s(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM s LIMIT %d)
          INSERT INTO t SELECT printf('%%.60000c', 'a') FROM s"""


@contextlib.contextmanager
def routes(cluster, node):
    """The addresses through which clients reach the node."""
    assert NGINX, "nginx is missing: ./dev test all unpacks it into build/debian"
    port = free_port()
    with open(os.path.join(cluster.base, "nginx.conf"), "w") as file:
        file.write(NGINX_CONFIG % (port, node.http_addr))
    with subprocess.Popen([NGINX, "-p", cluster.base, "-c", "nginx.conf", "-e", "nginx.log"]) as nginx:
        try:
            wait_for(lambda: socket.create_connection(("127.0.0.1", port)).close() is None, "nginx listens")
            yield {"": node.http_addr, " through nginx": "127.0.0.1:%d" % port}
        finally:
            nginx.kill()


def download_during(fault, cluster, node, query=""):
    """Returns the output of each client that reported success, and the number of clients."""
    with routes(cluster, node) as addresses, contextlib.ExitStack() as stack:
        running = {}
        for (name, command), (route, address) in itertools.product(CLIENTS.items(), addresses.items()):
            # nginx closes in an orderly way, which these clients recognize as an error only by a Content-Length.
            undetectable = route and query == "?fmt=sql" and ("1.0" in name or name == "wget")
            if not undetectable:
                url = "http://%s/db/backup%s" % (address, query)
                process = subprocess.Popen([*command, url], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
                running[name + route] = stack.enter_context(process)
                stack.callback(process.kill)
        for name, process in running.items():
            assert select.select([process.stdout], [], [], 60)[0], name
        fault()
        outputs = {name: process.communicate(timeout=120)[0] for name, process in running.items()}
        return {name: outputs[name] for name, process in running.items() if process.returncode == 0}, len(running)


def assert_all_fail(fault, cluster, node, query=""):
    succeeded, _ = download_during(fault, cluster, node, query)
    assert not succeeded, "reported success: %s" % {name: len(output) for name, output in succeeded.items()}


@contextlib.contextmanager
def filled(size):
    with Cluster(size) as cluster:
        cluster.start().leader().execute("CREATE TABLE t(v)", FILL % ROWS)
        yield cluster


def test_complete_downloads_succeed():
    with filled(1) as cluster:
        for query in ("", "?vacuum", "?fmt=sql"):
            succeeded, clients = download_during(lambda: None, cluster, cluster.any(), query)
            assert len(succeeded) == clients, (query, list(succeeded))
            assert len(set(succeeded.values())) == 1, query
            assert len(succeeded["python"]) > ROWS * 60000


def test_the_node_is_killed():
    with filled(1) as cluster:
        node = cluster.any()
        for query in ("", "?fmt=sql"):
            assert_all_fail(node.kill, cluster, node, query)
            node.start().wait_ready()


def test_the_node_is_stopped():
    with filled(1) as cluster:
        assert_all_fail(lambda: cluster.any().stop(signal.SIGTERM), cluster, cluster.any())


def test_the_leader_is_killed_while_a_follower_relays():
    with filled(2) as cluster:
        assert_all_fail(cluster.leader().kill, cluster, cluster.followers()[0])


def test_a_retry_does_not_splice_two_states_of_the_database():
    with filled(1) as cluster:
        node = cluster.any()

        def restart_with_other_data():
            node.kill()
            node.start().wait_ready().execute("UPDATE t SET v = replace(v, 'a', 'b')")

        assert_all_fail(restart_with_other_data, cluster, node)
        status, text = node.request("GET", "/db/backup", headers={"Range": "bytes=4096-"})
        assert status == 400 and "cannot be resumed" in text, (status, text[:100])
        assert node.request("GET", "/db/backup", headers={"Range": "bytes=0-"})[0] == 200


if __name__ == "__main__":
    run_tests("download", globals())

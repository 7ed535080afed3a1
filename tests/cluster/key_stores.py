"""Consul and etcd for the tests of -disco-mode, on loopback.

Consul is a stand-in written from its documentation: the API of its key-value store with tokens and check-and-set. etcd
is the real one.
"""
import base64
import contextlib
import http.server
import json
import os
import socketserver
import subprocess
import threading
import urllib.parse
import urllib.request

from harness import free_port, wait_for


class Consul:
    """`token`: without it all is refused. `lost`: so many writes are done, and their answers lost."""

    mode = "consul-kv"

    def __init__(self, socket_path=None):
        self.values, self.index, self.token, self.lost, self.tokens = {}, 10, None, 0, set()
        self.lock = threading.Lock()
        consul = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                consul.serve(self)

            do_PUT = do_DELETE = do_GET

            def log_message(self, *_):
                pass

        if socket_path:
            self.server = socketserver.ThreadingUnixStreamServer(socket_path, Handler)
            self.addr = "unix://" + socket_path
        else:
            self.server = http.server.ThreadingHTTPServer(("127.0.0.1", free_port()), Handler)
            self.addr = "127.0.0.1:%d" % self.server.server_port
        self.server.daemon_threads = True

    def __enter__(self):
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()

    def config(self, **more):
        return json.dumps({"address": self.addr, **more})

    def serve(self, request):
        body = request.rfile.read(int(request.headers.get("Content-Length", 0)))
        url = urllib.parse.urlsplit(request.path)
        query = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        with self.lock:
            self.tokens.add(request.headers.get("X-Consul-Token"))
            status, answer = 404, b""
            if self.token is not None and request.headers.get("X-Consul-Token") != self.token:
                status, answer = 403, b"Permission denied: token lacks permission 'key:read'"
            elif url.path.startswith("/v1/kv/"):
                status, answer = self.act(request.command, urllib.parse.unquote(url.path[7:]), query, body)
            lose = request.command == "PUT" and self.lost > 0
            self.lost -= lose
        if lose:
            request.close_connection = True
            return
        with contextlib.suppress(OSError):  # whoever asked was stopped
            request.send_response(status)
            request.send_header("Content-Length", str(len(answer)))
            request.end_headers()
            request.wfile.write(answer)

    def act(self, method, key, query, body):
        there = self.values.get(key)
        if method == "GET":
            if there is None:
                return 404, b""
            value, created, modified = there
            entry = {"LockIndex": 0, "Key": key, "Flags": 0, "Value": base64.b64encode(value).decode()}
            return 200, json.dumps([{**entry, "CreateIndex": created, "ModifyIndex": modified}]).encode()
        if method == "DELETE":
            self.values.pop(key, None)
            return 200, b"true"
        if "cas" in query and int(query["cas"]) != (there[2] if there else 0):
            return 200, b"false"
        self.index += 1
        self.values[key] = (body, there[1] if there else self.index, self.index)
        return 200, b"true"

    def note(self, folder="rqlite"):
        with self.lock:
            there = self.values.get(folder + "/leader")
        return json.loads(there[0]) if there else None

    def put(self, text, folder="rqlite"):
        with self.lock:
            self.act("PUT", folder + "/leader", {}, text.encode())

    def remove(self, folder="rqlite"):
        with self.lock:
            self.values.pop(folder + "/leader", None)


class Etcd:
    """One member. `tls`: certificate, key and CA of its clients' port."""

    mode = "etcd-kv"

    def __init__(self, base, tls=None):
        self.base, self.tls, self.token = base, tls, None
        self.program = os.environ.get("ETCD", "etcd")
        self.addr = "127.0.0.1:%d" % free_port()
        self.url = ("https://" if tls else "http://") + self.addr

    def __enter__(self):
        self.peers = "http://127.0.0.1:%d" % free_port()
        self.start()
        wait_for(lambda: "header" in self.ask("/v3/kv/range", {"key": "AA=="}), "etcd answers")
        return self

    def restart(self, *flags):
        """With the same data and these additional flags. ask() may no longer work."""
        self.__exit__()
        self.start(flags)

    def start(self, flags=()):
        peers = self.peers
        command = [self.program, "--data-dir", os.path.join(self.base, "etcd"), "--log-level", "error", *flags]
        command += ["--listen-client-urls", self.url, "--advertise-client-urls", self.url]
        command += ["--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers]
        command += ["--initial-cluster", "default=" + peers]
        if self.tls:
            command += ["--cert-file", self.tls.cert, "--key-file", self.tls.key]
        with open(os.path.join(self.base, "etcd.log"), "ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL)

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def config(self, **more):
        return json.dumps({"endpoints": [self.url], **more})

    def ask(self, path, question):
        request = urllib.request.Request(self.url + path, json.dumps(question).encode())
        if self.token:
            request.add_header("Authorization", self.token)
        with urllib.request.urlopen(request, timeout=5, context=self.tls.context if self.tls else None) as answer:
            return json.load(answer)

    def ask_for_users(self, password):
        """From now on only the user root may do anything."""
        self.ask("/v3/auth/user/add", {"name": "root", "password": password})
        self.ask("/v3/auth/role/add", {"name": "root"})
        self.ask("/v3/auth/user/grant", {"user": "root", "role": "root"})
        self.ask("/v3/auth/enable", {})
        self.log_in(password)

    def log_in(self, password):
        self.token = None
        self.token = self.ask("/v3/auth/authenticate", {"name": "root", "password": password})["token"]
        return self.token

    @staticmethod
    def key(folder):
        return base64.b64encode(("/%s/leader" % folder).encode()).decode()

    def note(self, folder="rqlite"):
        found = self.ask("/v3/kv/range", {"key": self.key(folder)}).get("kvs")
        return json.loads(base64.b64decode(found[0]["value"])) if found else None

    def put(self, text, folder="rqlite"):
        value = base64.b64encode(text.encode()).decode()
        self.ask("/v3/kv/put", {"key": self.key(folder), "value": value})

    def remove(self, folder="rqlite"):
        self.ask("/v3/kv/deleterange", {"key": self.key(folder)})

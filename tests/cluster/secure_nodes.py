"""Nodes with TLS and users, and the certificates for them, made with the openssl command."""
import base64
import contextlib
import http.client
import json
import os
import shutil
import ssl
import subprocess
import tempfile
import time

from harness import Node, use_long_timeouts, wait_for

ADMIN = ("admin", "pw-admin")
NEW_KEY = "req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes".split()


class Authority:
    """A CA and what it signs, in a folder of its own."""

    def __init__(self, folder, name):
        self.folder = os.path.join(folder, name)
        os.makedirs(self.folder)
        self.ca, self.key = self.path("ca.pem"), self.path("ca.key")
        self.openssl(
            *[*NEW_KEY, "-x509", "-days", "30", "-subj", "/CN=" + name, "-keyout", self.key, "-out", self.ca],
            *["-addext", "keyUsage=keyCertSign"],  # Python 3.13 requires it
        )
        self.made = 0

    def path(self, name):
        return os.path.join(self.folder, name)

    def openssl(self, *args):
        subprocess.run(["openssl", *args], check=True, capture_output=True)

    def issue(self, name, cn="localhost", san="DNS:localhost,IP:127.0.0.1", expired=False):
        """(certificate, key): paths."""
        self.made += 1
        cert, key, request, extensions = (self.path(name + s) for s in (".pem", ".key", ".csr", ".ext"))
        self.openssl(*NEW_KEY, "-new", "-subj", "/CN=" + cn, "-keyout", key, "-out", request)
        with open(extensions, "w") as f:
            f.write("subjectAltName=%s\n" % san if san else "basicConstraints=CA:FALSE\n")
        days = "0" if expired else "30"
        self.openssl(
            *["x509", "-req", "-in", request, "-CA", self.ca, "-CAkey", self.key, "-set_serial", str(self.made)],
            *["-days", days, "-extfile", extensions, "-out", cert],
        )
        if expired:  # OpenSSL 3.5 refuses an end before the beginning
            end = int(time.time())
            wait_for(lambda: time.time() > end + 1, "the certificate to expire")
        return cert, key


class SecureNode(Node):
    """A node that is asked with TLS and credentials."""

    ca, client, user = None, None, None

    def context(self):
        context = ssl.create_default_context(cafile=self.ca)
        if self.client:
            context.load_cert_chain(*self.client)
        return context

    def connect(self, timeout=30):
        if self.ca:
            return http.client.HTTPSConnection("127.0.0.1", self.http, timeout=timeout, context=self.context())
        return http.client.HTTPConnection("127.0.0.1", self.http, timeout=timeout)

    def request(self, method, path, body=None, timeout=30, headers=None):
        connection = self.connect(timeout)
        try:
            h = {"Content-Type": "application/json"} if body is not None else {}
            h.update(basic(*self.user) if self.user else {})
            h.update(headers or {})
            connection.request(method, path, json.dumps(body) if isinstance(body, (list, dict)) else body, h)
            response = connection.getresponse()
            return response.status, response.read().decode("utf-8", "replace")
        finally:
            connection.close()


def basic(user, password):
    return {"Authorization": "Basic " + base64.b64encode(("%s:%s" % (user, password)).encode()).decode()}


@contextlib.contextmanager
def folder():
    base = tempfile.mkdtemp(prefix="rq-security-", dir=os.environ.get("RQ_TEST_DIR"))
    use_long_timeouts(base)
    nodes = []
    try:
        yield base, nodes
    except BaseException:
        for node in nodes:
            if os.path.exists(node.log_path):
                print("---- log of %s (tail)\n%s" % (node.id, node.log()[-3000:]))
        raise
    finally:
        for node in nodes:
            node.kill()
        shutil.rmtree(base, ignore_errors=True)


def make(base, nodes, node_id, args=(), user=None, ca=None, client=None):
    node = SecureNode(base, node_id, args)
    node.user, node.ca, node.client = user, ca, client
    nodes.append(node)
    return node


def write_users(path, users):
    with open(path + ".new", "w") as f:
        json.dump(users, f)
    os.replace(path + ".new", path)
    return path


def user(name, *perms, **members):
    return dict({"username": name, "password": "pw-" + name, "perms": list(perms)}, **members)


def join_result(node, join):
    """Exit code of a node that tries once to join; None: it joined and runs."""
    node.start(join=join, extra=["-join-attempts", "1"])
    wait_for(lambda: not node.alive() or node.ready(), node.id + " in or out", 30)
    return node.process.poll()

"""The stores that the history tests archive to, behind one interface that also reads and damages their files.

`type` and `sub` go into the configuration file. File names are relative to the archive's prefix.
"""

import atexit
import contextlib
import copy
import functools
import hashlib
import hmac
import http.client
import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import threading
import time
import urllib.parse
from pathlib import Path
from xml.etree import ElementTree

import object_stores
from harness import Skip, wait_for
from ports import free_ports

# The nodes get their credentials from the tests only, and never ask a metadata service for any.
for _name in [name for name in os.environ if name.startswith(("AWS_", "GOOGLE_", "AZURE_"))]:
    del os.environ[_name]
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

PREFIX = "shop/history"


class Directory:
    type = "file"

    def __init__(self, path):
        self.path = Path(path)
        self.path.mkdir(exist_ok=True)
        self.sub = {"dir": str(self.path)}

    def names(self):
        return sorted(
            os.path.relpath(os.path.join(parent, name), self.path)
            for parent, _, files in os.walk(self.path)
            for name in files
            if os.path.basename(parent) != ".tmp"
        )

    def read(self, name):
        return (self.path / name).read_bytes()

    def write(self, name, content):
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).write_bytes(content)

    def remove(self, name):
        (self.path / name).unlink()


class Fake:
    """An archive in one of the servers of object_stores.py, which is `server`."""

    def __init__(self, kind, server):
        self.type, self.server = kind, server
        self.sub = server.sub(**{"path" if kind == "s3" else "name": PREFIX})
        self._prefix = f"backups/{PREFIX}/"

    def names(self):
        return sorted(key.removeprefix(self._prefix) for key in list(self.server.objects))

    def read(self, name):
        return self.server.objects[self._prefix + name].content

    def write(self, name, content):
        self.server.objects[self._prefix + name] = object_stores.Object(content, {})

    def remove(self, name):
        del self.server.objects[self._prefix + name]


class Blockade:
    """While it is entered, a fake store does not process the requests of one method whose target matches a pattern."""

    def __init__(self, store, method, pattern):
        self.caught = []  # the targets
        self._server, self._method, self._pattern = store.server, method, re.compile(pattern)
        self._released, self._dropping = threading.Event(), False

    def __enter__(self):
        self._server.fault = self._intercept
        return self

    def __exit__(self, *_):
        self.admit_new_requests()
        self._released.set()

    def _intercept(self, request):
        target = urllib.parse.unquote(request.path)
        if request.command == self._method and self._pattern.search(target):
            self.caught.append(target)
            self._released.wait()
            if self._dropping:
                raise object_stores.Refused(503, "SlowDown", "Please reduce your request rate.")

    def wait_caught(self):
        wait_for(lambda: self.caught, f"a {self._method} request for {self._pattern.pattern}")

    def admit_new_requests(self):
        self._server.fault = None

    def drop(self):
        """The caught requests will have no effect. By default they are processed at the exit."""
        self._dropping = True


class SeaweedFS:
    """An archive in a real S3 server, with static keys. WEED names the binary if `weed` is not on PATH."""

    type = "s3"
    KEY_ID, SECRET, REGION, BUCKET = "history", "history-test-secret", "us-east-1", "backups"

    def __init__(self, directory):
        binary = os.environ.get("WEED") or shutil.which("weed")
        if not binary:
            raise Skip("SeaweedFS is not installed: put weed on PATH or set WEED")
        if [name for _, name in socket.if_nameindex() if name != "lo" and _is_up(name)]:
            raise Skip("SeaweedFS is started only in a network namespace with loopback alone: use tools/isolated")
        identity = {"name": "test", "actions": ["Admin", "Read", "Write", "List", "Tagging"]}
        identity["credentials"] = [{"accessKey": self.KEY_ID, "secretKey": self.SECRET}]
        Path(directory, "s3.json").write_text(json.dumps({"identities": [identity]}))
        self._ports = free_ports(8)
        ports = iter(self._ports)
        command = [binary, f"-logdir={directory}", "server", f"-dir={directory}", "-ip=127.0.0.1", "-s3"]
        command += ["-master.telemetry=false", "-master.volumeSizeLimitMB=256", "-volume.max=32", "-s3.port.iceberg=0"]
        command += [f"-s3.config={directory}/s3.json", "-master.electionTimeout=200ms"]
        command += [f"-{part}.localSocket={directory}/{part}.sock" for part in ("filer", "s3")]
        for part in ("master", "volume", "filer", "s3"):
            self.port = next(ports)
            command += [f"-{part}.port={self.port}", f"-{part}.port.grpc={next(ports)}"]
        self._log = Path(directory, "weed.log")
        with self._log.open("wb") as log:
            self._process = subprocess.Popen(command, cwd=directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.sub = {"endpoint": f"http://127.0.0.1:{self.port}", "region": self.REGION, "bucket": self.BUCKET}
        self.sub |= {"access_key_id": self.KEY_ID, "secret_access_key": self.SECRET, "path": PREFIX}

    def wait_ready(self):
        def create_bucket():
            assert self._process.poll() is None, self._log.read_text()[-3000:]
            return self._request("PUT", "") is not None

        wait_for(create_bucket, "a bucket in SeaweedFS", 90, 0.1)
        for name in ("first", "second"):  # a new server can stall either write for 20 seconds
            wait_for(lambda n=name: self._request("PUT", f"/{n}", body=b"x") is not None, "a write", 90, 0.1)

    def stop(self):
        self._process.kill()
        self._process.wait()
        for port in self._ports:
            for leftover in Path("/tmp").glob(f"seaweedfs-*-{port}.sock"):
                leftover.unlink()

    def names(self):
        prefix, found = self.sub["path"] + "/", []
        query = {"list-type": "2", "prefix": prefix}
        while True:
            page = ElementTree.fromstring(self._request("GET", "", query))
            found += [key.text.removeprefix(prefix) for key in page.findall("{*}Contents/{*}Key")]
            if page.findtext("{*}IsTruncated") != "true":
                return sorted(found)
            query["continuation-token"] = page.findtext("{*}NextContinuationToken")

    def read(self, name):
        return self._request("GET", f"/{self.sub['path']}/{name}")

    def write(self, name, content):
        self._request("PUT", f"/{self.sub['path']}/{name}", body=content)

    def remove(self, name):
        self._request("DELETE", f"/{self.sub['path']}/{name}")

    def _request(self, method, key, query=None, body=b""):
        """A request with AWS Signature Version 4."""
        path = f"/{self.BUCKET}{key}"
        arguments = urllib.parse.urlencode(sorted((query or {}).items()), quote_via=urllib.parse.quote)
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        headers = {"host": f"127.0.0.1:{self.port}", "x-amz-content-sha256": digest, "x-amz-date": now}
        signed = ";".join(headers)
        canonical = [method, path, arguments, *(f"{name}:{value}" for name, value in headers.items()), ""]
        canonical_digest = hashlib.sha256("\n".join([*canonical, signed, digest]).encode()).hexdigest()
        scope = f"{now[:8]}/{self.REGION}/s3/aws4_request"
        signature = f"AWS4{self.SECRET}".encode()
        for text in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{canonical_digest}"]:
            signature = hmac.digest(signature, text.encode(), "sha256")
        headers["authorization"] = (
            f"AWS4-HMAC-SHA256 Credential={self.KEY_ID}/{scope}, SignedHeaders={signed}, Signature={signature.hex()}"
        )
        with contextlib.closing(http.client.HTTPConnection(headers["host"], timeout=30)) as connection:
            connection.request(method, path + ("?" + arguments if arguments else ""), body, headers)
            response = connection.getresponse()
            content = response.read()
        if response.status >= 300:
            raise ValueError(f"{method} {path}: {response.status} {content[:300]}")
        return content


def _is_up(interface):
    """Unused tunnel devices exist in every namespace on some kernels."""
    return bool(subprocess.run(["ip", "-o", "link", "show", "up", "dev", interface], capture_output=True).stdout)


@functools.cache
def _shared_seaweedfs():
    """One server for the whole process, because it starts slowly."""
    directory = tempfile.mkdtemp(dir=os.environ.get("RQ_TEST_DIR"))
    atexit.register(shutil.rmtree, directory)
    store = SeaweedFS(directory)
    atexit.register(store.stop)
    store.wait_ready()
    return store


@contextlib.contextmanager
def open_store(kind=None):
    """An empty store: file, s3, gcs, azure (the last three are fakes) or seaweedfs.

    Tests that work with any store pass no kind, and get the one that RQ_HISTORY_STORE names; file by default.
    """
    kind = kind or os.environ.get("RQ_HISTORY_STORE", "file")
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(dir=os.environ.get("RQ_TEST_DIR")))
        if kind == "file":
            yield Directory(Path(directory, "archive"))
        elif kind == "seaweedfs":
            store = copy.copy(_shared_seaweedfs())
            store.sub = store.sub | {"path": f"{PREFIX}/{os.path.basename(directory)}"}
            yield store
        else:
            servers = {
                "s3": object_stores.S3,
                "gcs": lambda: object_stores.GoogleStorage(directory),
                "azure": object_stores.Azure,
            }
            server = servers[kind]()
            server.page_size = 7
            stack.callback(server.stop)
            yield Fake(kind, server)

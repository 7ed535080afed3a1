"""Clusters that run with -history, and the `rqlited history` commands on their archives."""

import contextlib
import datetime
import glob
import itertools
import json
import os
import re
import shutil
import subprocess
import urllib.parse
from pathlib import Path

from harness import BINARY, Cluster, Node, Skip, free_port, wait_for
from history_model import Model, assert_same, file_contents
from history_stores import open_store

NEXT_ENGINE = os.path.abspath(os.environ.get("RQLITED_NEXT", BINARY + "_next"))
TABLE = "CREATE TABLE t(id INTEGER PRIMARY KEY, v)"
SEGMENT = re.compile(r"[0-9a-f]{16}/log/\d{6}/\d{10}")

_numbers = itertools.count()


def insert(value):
    return ["INSERT INTO t(v) VALUES(?)", value]


def rfc3339(seconds, zone_hours=0):
    zone = datetime.timezone(datetime.timedelta(hours=zone_hours))
    return datetime.datetime.fromtimestamp(seconds, zone).isoformat(timespec="milliseconds")


def seconds_of(text):
    return datetime.datetime.fromisoformat(text).timestamp()


def shifted_clock(offset):
    """The prefix of a command whose wall clock is wrong by an offset such as "-2h"."""
    libraries = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if not libraries:
        raise Skip("libfaketime is not installed")
    settings = [f"FAKETIME={offset}", "FAKETIME_DONT_FAKE_MONOTONIC=1", "NO_FAKE_STAT=1"]
    return ["env", f"LD_PRELOAD={libraries[0]}", *settings]


def new_key(directory):
    """The file of a new age identity."""
    path = os.path.join(directory, f"key-{next(_numbers)}")
    subprocess.run(["age-keygen", "-o", path], check=True, capture_output=True)
    return path


class Archive:
    """A configuration file for a store, and the commands that take it."""

    def __init__(self, store, directory, binary=BINARY, **keys):
        self.store, self.directory, self.binary = store, directory, binary
        self.keys = {"version": 1, "type": store.type, "sub": store.sub, "interval": "50ms"} | keys
        self.config = os.path.join(directory, f"history-{next(_numbers)}.json")
        Path(self.config).write_text(json.dumps({key: value for key, value in self.keys.items() if value is not None}))
        self.flags = ["-history", self.config]

    def changed(self, **keys):
        """The same archive with other keys or another binary. None removes a key."""
        return Archive(self.store, self.directory, **({"binary": self.binary} | self.keys | keys))

    def command(self, name, *flags):
        return [self.binary, "history", name, "-config", self.config, *map(str, flags)]

    def run(self, name, *flags, code=0):
        """Runs a command, which must exit with `code`, or with one of a tuple of codes."""
        done = subprocess.run(self.command(name, *flags), capture_output=True, text=True, timeout=120)
        expected = code if isinstance(code, tuple) else (code,)
        assert done.returncode in expected, f"{name} {flags} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done

    def error(self, name, *flags, code=1):
        return self.run(name, *flags, code=code).stderr

    def timelines(self):
        return json.loads(self.run("list", "-json").stdout)["timelines"]

    def timeline(self):
        (only,) = self.timelines()
        return only

    def log(self, *flags):
        return [json.loads(line) for line in self.run("log", "-json", *flags).stdout.splitlines()]

    def output_path(self):
        return os.path.join(self.directory, f"restored-{next(_numbers)}.sqlite")

    def try_restore(self, point, *flags, code=(0, 1)):
        """Returns the command's report and the contents of the file, or None and the error message."""
        path = self.output_path()
        done = self.run("restore", "-json", "-at", point, "-o", path, *flags, code=code)
        if done.returncode != 0:
            assert not glob.glob(path + "*"), f"a failed restore of {point} left a file"
            assert done.stderr.strip(), f"the restore of {point} failed without a message"
            return None, done.stderr
        report, found = json.loads(done.stdout.splitlines()[-1]), file_contents(path)
        os.remove(path)
        return report, found

    def restore(self, point, *flags):
        return self.try_restore(point, *flags, code=0)

    def restore_error(self, point, *flags, code=1):
        return self.try_restore(point, *flags, code=code)[1]

    def check(self, model, index, *flags):
        """The archive must reproduce, and prove, the state that the model has at this index."""
        report, found = self.restore(index, *flags)
        assert_same(found, model.at(index), f"index {index}")
        assert report["proven"] and report["index"] == index, (index, report)
        return report

    def check_latest(self, model, *flags):
        report, found = self.restore("latest", *flags)
        assert_same(found, model.latest(), "latest")
        assert report["proven"] and report["index"] >= model.last_index(), (model.last_index(), report)
        return report

    def files(self):
        """The names in the store, without the short-lived ones with which a leader tests it."""
        return [name for name in self.store.names() if not name.startswith("probes/")]

    def segments(self):
        return [name for name in self.store.names() if SEGMENT.fullmatch(name)]

    def packs(self):
        return [name for name in self.store.names() if name.endswith(".pack")]

    def bases(self):
        """The data files of the published bases, oldest first."""
        return [name[: -len("json")] + "sqlite.zst" for name in self.store.names() if re.search("/base/.*json$", name)]

    @contextlib.contextmanager
    def serve(self, point, *flags):
        """`history serve`, as a node that is ready."""
        node = Node(self.directory, f"serve-{free_port()}")
        with open(node.log_path, "wb") as log:
            command = self.command("serve", "-at", point, "-http-addr", node.http_addr, *flags)
            node.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            wait_for(lambda: not node.alive() or node.request("GET", "/readyz")[0] in (200, 401), "history serve")
            assert node.alive(), node.log()
            yield node
        finally:
            node.stop()


@contextlib.contextmanager
def archiving_cluster(size, args=(), kind=None, start=True, **keys):
    """Yields a cluster, its archive and a model. With `start`, the table t exists and is restorable."""
    with open_store(kind) as store, Cluster(size, args) as cluster:
        archive, model = Archive(store, cluster.base, **keys), Model()
        for node in cluster.nodes:
            node.args += archive.flags
        if start:
            model.write(cluster.start().leader(), TABLE)
            sync(cluster.leader())
        yield cluster, archive, model


def sync(node, timeout="30s"):
    """Waits until all acknowledged writes are restorable, and returns the body of GET /db/history."""
    return node.json("POST", f"/db/history/sync?timeout={timeout}", timeout=120)


def write_segments(model, node, count, name="v"):
    """Writes one row per segment, and returns their indexes."""
    indexes = []
    for number in range(count):
        indexes.append(model.write(node, insert(f"{name}{number}")))
        sync(node)
    return indexes


def request_rewind(node, point, options=""):
    """Returns the status and the parsed body."""
    target = f"/db/history/restore?at={urllib.parse.quote(str(point))}{options}"
    status, body = node.request("POST", target, timeout=120)
    return status, json.loads(body) if body else None


def rewind(node, point, options=""):
    status, body = request_rewind(node, point, options)
    assert status == 200, (point, status, body)
    return body


def wipe(cluster):
    """Kills all nodes at once and deletes their data directories."""
    for node in cluster.live():
        node.process.kill()
    for node in cluster.nodes:
        if node.process:
            node.process.wait()
        shutil.rmtree(node.dir, ignore_errors=True)


def bootstrap(cluster, extra=()):
    """Starts all nodes at once, as a service manager would."""
    peers = [node.raft_addr for node in cluster.nodes]
    for node in cluster.nodes:
        node.start(join=peers, extra=["-bootstrap-expect", str(len(peers)), "-join-interval", "100ms", *extra])


def transfer_leadership(cluster, target):
    if cluster.leader() is not target:
        status, body = cluster.leader().request("POST", "/leader?wait", {"id": target.id})
        assert status == 200, body
    wait_for(lambda: target.state() == "Leader", f"{target.id} to lead")


def covers(timeline, index):
    return any(span["from"]["index"] <= index <= span["to"]["index"] for span in timeline["ranges"])


def event_kinds(timeline):
    return [event["kind"] for event in timeline["events"]]

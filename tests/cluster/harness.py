"""Real rqlited processes on loopback for the cluster tests: start, stop, kill, pause, ask, compare.

Python 3 standard library only. Nothing here sleeps for a fixed time to let something happen: everything waits for a
condition with a deadline. Every test has ports and directories of its own.
"""
import contextlib
import fcntl
import functools
import http.client
import json
import os
import shutil
import signal
import sqlite3
import struct
import subprocess
import sys
import tarfile
import tempfile
import threading
import time
import traceback

from ports import free_port

BINARY = os.path.abspath(
    os.environ.get("RQLITED", os.path.join(os.path.dirname(__file__), "../../build/release/bin/rqlited"))
)
OLD_BINARY = os.environ.get("RQLITED_OLD")  # for the tests that are marked with mixed()
OLD_FEATURE_VERSION = int(os.environ.get("RQ_OLD_FEATURE_VERSION", "0"))  # 0: OLD_BINARY is not a release
LONG = bool(os.environ.get("RQ_LONG"))  # ./dev release-check: more rounds, and the tests that take minutes
COMMIT_SEED = int(os.environ.get("RQ_COMMIT_SEED") or 1)  # differs between commits, but not between runs


def raft_timeouts(seconds):
    """Flags that replace LONG_TIMEOUTS. A Raft tick is a twentieth of this, and the heartbeat interval a tenth."""
    return ["-raft-%s-timeout=%ds" % (name, seconds) for name in ("heartbeat", "election", "leader-lease")]


# Clusters have long timeouts, so that a busy machine causes no election. Tests of elections and of quorum loss pass
# SHORT_TIMEOUTS, the server's defaults. Tests with builds before Release 4 always use the defaults.
LONG_TIMEOUTS = [] if OLD_BINARY and OLD_FEATURE_VERSION < 13 else raft_timeouts(5)
SHORT_TIMEOUTS = ["-raft-heartbeat-timeout=1s"]
_timeouts = {}  # by base directory


def use_long_timeouts(base):
    """For all nodes in this directory, including those added later: members must agree on the heartbeat interval."""
    _timeouts[base] = LONG_TIMEOUTS


def wait_for(condition, what, seconds=30.0, pause=None):
    """Polls until condition() is true; its value is returned. Exceptions of a connection count as false."""
    begun = time.monotonic()
    end = begun + seconds
    while True:
        try:
            value = condition()
            if value:
                return value
        except (OSError, http.client.HTTPException, ValueError):
            pass
        if time.monotonic() > end:
            raise AssertionError("waited %.1f s in vain: %s" % (seconds, what))
        # By default, a long wait polls less often, and ends at most a fifth late.
        time.sleep(min(0.05, max(0.005, (time.monotonic() - begun) / 5)) if pause is None else pause)


class Node:
    def __init__(self, base, node_id, args=()):
        self.id, self.args = node_id, list(args)
        self.timeouts = _timeouts.get(base, [])
        self.host, self.binary = "127.0.0.1", BINARY
        self.http, self.raft = free_port(), free_port()
        self.dir = os.path.join(base, node_id)
        self.log_path = os.path.join(base, node_id + ".log")
        self.process = None

    @property
    def raft_addr(self):
        return "%s:%d" % (self.host, self.raft)

    @property
    def http_addr(self):
        return "%s:%d" % (self.host, self.http)

    def start(self, join=None, extra=(), prefix=()):
        command = list(prefix) + [
            self.binary,
            "-node-id",
            self.id,
            "-http-addr",
            self.http_addr,
            "-raft-addr",
            self.raft_addr,
        ]
        if join:
            command += ["-join", ",".join(join)]
        command += self.timeouts + self.args + list(extra) + [self.dir]
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL)
        return self

    def alive(self):
        return self.process is not None and self.process.poll() is None

    def stop(self, sig=signal.SIGTERM, seconds=20):
        """Returns the exit code. 0 also proves that the shutdown ended within the server's own limit of 5 s."""
        if not self.alive():
            return None
        self.process.send_signal(sig)
        if sig == signal.SIGTERM:
            self.process.send_signal(signal.SIGCONT)
        return self.process.wait(seconds)

    def kill(self):
        if self.alive():
            self.process.kill()
            self.process.wait()

    def freeze(self):
        """Returns when all threads have stopped. Until one of them gets a processor for the signal, the others run."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)

    def is_frozen(self):
        with open("/proc/%d/stat" % self.process.pid) as f:
            return f.read().rpartition(") ")[2].startswith("T")

    def log(self):
        with open(self.log_path, "rb") as f:
            return f.read().decode("utf-8", "replace")

    def wait_log(self, text):
        """A line can be written after its event is visible to clients."""
        wait_for(lambda: text in self.log(), "%r in the log of %s" % (text, self.id))

    def holds_read_lock(self, name: str, start: int = 0, length: int = 0) -> bool:
        """On these bytes of a file in its directory. /proc/locks can omit entries while other locks change."""
        flock = struct.Struct("hhqqi0q")
        with open(os.path.join(self.dir, name), "rb") as file:
            conflict = fcntl.fcntl(file, fcntl.F_GETLK, flock.pack(fcntl.F_WRLCK, os.SEEK_SET, start, length, 0))
        kind, *_, pid = flock.unpack(conflict)
        return kind == fcntl.F_RDLCK and pid == self.process.pid

    # --- asking
    def request(self, method, path, body=None, timeout=30, headers=None):
        c = http.client.HTTPConnection(self.host, self.http, timeout=timeout)
        try:
            data = json.dumps(body) if body is not None and not isinstance(body, (str, bytes)) else body
            h = {"Content-Type": "application/json"} if body is not None else {}
            h.update(headers or {})
            c.request(method, path, data, h)
            r = c.getresponse()
            return r.status, r.read().decode("utf-8", "replace")
        finally:
            c.close()

    def json(self, method, path, body=None, timeout=30):
        status, text = self.request(method, path, body, timeout)
        if status != 200:
            raise ValueError("%s %s: %d %s" % (method, path, status, text.strip()))
        return json.loads(text)

    def execute(self, *statements, query="", timeout=30):
        answer = self.json("POST", "/db/execute" + query, list(statements), timeout)
        if "error" in answer:
            raise ValueError(answer["error"])
        for result in answer["results"]:
            if "error" in result:
                raise ValueError(result["error"])
        return answer["results"]

    def rows(self, sql, level="weak", timeout=30):
        answer = self.json("POST", "/db/query?level=" + level, [sql], timeout)
        if "error" in answer or "error" in answer["results"][0]:
            raise ValueError(str(answer))
        return answer["results"][0].get("values", [])

    def ready(self, query=""):
        try:
            return self.request("GET", "/readyz" + query, timeout=5)[0] == 200
        except (OSError, http.client.HTTPException):
            return False

    def wait_ready(self, seconds=30):
        def condition():
            if not self.alive():
                raise AssertionError("%s exited with %s:\n%s" % (self.id, self.process.returncode, self.log()[-3000:]))
            return self.ready()

        wait_for(condition, self.id + " ready", seconds)
        return self

    def status(self, key=""):
        return self.json("GET", "/status" + ("?key=" + key if key else ""))

    def state(self):
        return self.status()["store"]["raft"]["state"]

    def applied(self):
        return self.status()["store"]["raft"]["applied_index"]

    def leader(self):
        """Node id of the leader as this node knows it, or ''."""
        return self.status()["store"]["leader"]["node_id"]


class Cluster:
    """n nodes; the first founds the cluster, the others join it.

    Two or more nodes get LONG_TIMEOUTS, unless `args` sets -raft-heartbeat-timeout."""

    def __init__(self, n=3, args=(), base=None):
        self.base = base or tempfile.mkdtemp(prefix="rq-cluster-", dir=os.environ.get("RQ_TEST_DIR"))
        if n > 1 and not any(str(arg).startswith("-raft-heartbeat-timeout") for arg in args):
            use_long_timeouts(self.base)
        self.nodes = [Node(self.base, "n%d" % (i + 1), args) for i in range(n)]

    def unpack(self, fixture):
        """Gives the nodes the directories of data/FIXTURE.tar.gz. Returns the first node, which is not started."""
        with tarfile.open(os.path.join(os.path.dirname(__file__), "data", fixture + ".tar.gz")) as archive:
            archive.extractall(self.base)
        if os.path.isdir(os.path.join(self.base, "data")):
            os.rename(os.path.join(self.base, "data"), self.nodes[0].dir)
        for node in self.nodes:  # a day after the fixture was written, PRAGMA optimize would change it at the start
            node.args += ["-auto-optimize-int", "0"]
        return self.nodes[0]

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        for node in self.nodes:
            if node.alive():
                with contextlib.suppress(OSError):
                    node.process.send_signal(signal.SIGCONT)
                node.kill()
        if kind is Skip:
            kind = None
        if kind is None or not os.environ.get("RQ_KEEP"):
            if kind is not None:
                print(
                    "%s: %s" % (kind.__name__, error), flush=True
                )  # before the logs: whoever cuts the output keeps the reason
                for node in self.nodes:
                    print(
                        "---- log of %s (tail)\n%s"
                        % (node.id, node.log()[-4000:] if os.path.exists(node.log_path) else "")
                    )
            shutil.rmtree(self.base, ignore_errors=True)
        else:
            print("kept", self.base)

    def start(self):
        self.nodes[0].start().wait_ready()
        for node in self.nodes[1:]:
            node.start(join=[self.nodes[0].raft_addr]).wait_ready()
        self.wait_voters(len(self.nodes))
        return self

    def wait_voters(self, n, seconds=30):
        wait_for(
            lambda: sum(1 for x in self.any().json("GET", "/nodes?ver=2")["nodes"] if x["reachable"]) == n,
            "%d reachable voters" % n,
            seconds,
        )

    def any(self):
        return next(n for n in self.nodes if n.alive())

    def live(self):
        return [n for n in self.nodes if n.alive()]

    def by_id(self, node_id):
        return next(n for n in self.nodes if n.id == node_id)

    def leader(self, seconds=30):
        """A former leader may still claim the office, and a follower may not know the new one yet. So this waits until
        all running nodes agree. If one is cut off, it returns the leader of the highest term after half a second."""
        found_at = None

        def find():
            nonlocal found_at
            views = {}
            for node in self.live():
                with contextlib.suppress(OSError, http.client.HTTPException, ValueError):
                    if not node.is_frozen() and "raft" in (store := node.json("GET", "/status", timeout=5)["store"]):
                        views[node] = store
            leaders = [node for node, store in views.items() if store["raft"]["state"] == "Leader"]
            if not leaders:
                return None
            found_at = found_at or time.monotonic()
            newest = max(leaders, key=lambda node: views[node]["raft"]["term"])
            agreed = all(store["leader"]["node_id"] == newest.id for store in views.values())
            return newest if agreed or time.monotonic() > found_at + 0.5 else None

        return wait_for(find, "a leader", seconds)

    def followers(self):
        leader = self.leader()
        return [n for n in self.live() if n is not leader]

    def settle(self, seconds=60):
        settle(self.live(), seconds)

    def outgrow_log(self):
        """A new or wiped member gets an image from now on: a young cluster tells it the log from its first entry."""
        leader = self.leader()
        while leader.applied() <= 80:
            leader.execute("DROP TABLE IF EXISTS nobody_has_this")


def settle(nodes, seconds=60):
    """Waits until the nodes agree on the leader, the catalog and the users, and have applied all committed entries of
    main. Writers must have stopped."""
    views = {}

    def view(node):
        status = node.status()
        raft, databases = status["store"].get("raft", {}), status.get("databases", {}).get("by_name", {})
        has_users = status["http"]["auth"] == "enabled"
        return {
            "leader": status["store"].get("leader", {}).get("node_id"),
            "indexes": {raft.get("applied_index"), raft.get("commit_index")},
            "catalog": {name: (one["id"], one["state"], one["nodes"]) for name, one in databases.items()},
            "users_differ": has_users and '"users_differ"' in node.request("GET", "/findings")[1],
        }

    def settled():
        views.update((node.id, view(node)) for node in nodes)
        first = views[nodes[0].id]
        agreed = all(one == first for one in views.values())
        return agreed and first["leader"] and len(first["indexes"]) == 1 and not first["users_differ"]

    try:
        wait_for(settled, "the nodes to agree", seconds)
    except AssertionError as error:
        raise AssertionError("%s: %s" % (error, views)) from None


def dump(node):
    """The database of a node as SQL text, read from its files as another program would."""
    with contextlib.closing(sqlite3.connect("file:%s/db.sqlite?mode=ro" % node.dir, uri=True)) as db:
        return "\n".join(db.iterdump())


def readers_view(node):
    """The pages after the header, as another program reads them. Equal views have equal dumps, which cost much more."""
    with contextlib.closing(sqlite3.connect("file:%s/db.sqlite?mode=ro" % node.dir, uri=True)) as db:
        for (table,) in db.execute("SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage > 0").fetchall():
            db.execute('SELECT count(*) FROM "%s" NOT INDEXED' % table.replace('"', '""'))  # raises if it is malformed
        return db.serialize()[100:]


def pages(node):
    """The database file of a stopped or idle node with its WAL folded in, change counters masked."""
    with tempfile.TemporaryDirectory() as scratch:
        copy = os.path.join(scratch, "db.sqlite")
        files = {node.dir + "/db.sqlite" + suffix: copy + suffix for suffix in ("", "-wal")}

        def versions():
            return {path: (os.stat(path).st_mtime_ns, os.stat(path).st_size) for path in files if os.path.exists(path)}

        copied = None
        while copied != (current := versions()):  # an idle node may still checkpoint and truncate its WAL
            copied = current
            for path in copied:
                shutil.copy(path, files[path])
        with contextlib.closing(sqlite3.connect(copy)) as db:
            db.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()
        with open(copy, "rb") as f:
            data = bytearray(f.read())
    data[24:28] = data[92:96] = b"\0\0\0\0"
    return bytes(data)


def differences(nodes):
    """Between the databases of idle nodes; empty: they are equal."""
    first_view, first = readers_view(nodes[0]), pages(nodes[0])
    for node in nodes[1:]:
        if readers_view(node) != first_view and dump(node) != dump(nodes[0]):
            return "dump of %s differs from %s" % (node.id, nodes[0].id)
        other = pages(node)
        if len(first) != len(other):
            return "file sizes of %s and %s differ" % (nodes[0].id, node.id)
        for offset in range(0, len(first), 4096):
            if first[offset : offset + 4096] != other[offset : offset + 4096]:
                return "page %d of %s differs from %s" % (offset // 4096 + 1, node.id, nodes[0].id)
    return ""


def assert_equal_databases(cluster):
    """Looks again when something was applied meanwhile, such as a write whose client is gone."""
    for _ in range(5):
        cluster.settle()
        index = max(node.applied() for node in cluster.live())
        found = differences(cluster.live())
        if not found:
            return
        cluster.settle()
        if index == max(node.applied() for node in cluster.live()):
            break
    raise AssertionError(found)


class Writers:
    """Clients that insert unique numbers with short pauses, and remember what was acknowledged."""

    pause = 0.01

    def __init__(self, nodes, count=4, table="t"):
        self.nodes, self.table = nodes, table
        self.acknowledged, self.unknown, self.first_after = set(), set(), {}
        self.lock, self.stopping = threading.Lock(), threading.Event()
        self.next = 0
        self.targets = {}  # the node of each client's latest request
        self.mark = None  # when set: monotonic time after which the first success is noted
        self.first_success = None
        self.threads = [threading.Thread(target=self.run, args=(i,), daemon=True) for i in range(count)]

    def __enter__(self):
        for t in self.threads:
            t.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        for t in self.threads:
            t.join(60)

    def set_mark(self):
        with self.lock:
            self.first_success, self.mark = None, time.monotonic()
        return self.mark

    def run(self, i):
        connection, target = None, None
        while not self.stopping.wait(self.pause):
            with self.lock:
                nodes = self.nodes()
                node = self.targets[i] = nodes[i % len(nodes)]
                self.next += 1
                value = self.next
            sent = time.monotonic()
            try:
                if connection is None or target is not node:
                    connection, target = http.client.HTTPConnection("127.0.0.1", node.http, timeout=60), node
                connection.request(
                    "POST",
                    "/db/execute?timeout=10s",
                    json.dumps([["INSERT INTO %s(v) VALUES(?)" % self.table, value]]),
                    {"Content-Type": "application/json"},
                )
                response = connection.getresponse()
                body = response.read()
                ok = response.status == 200 and b'"rows_affected":1' in body
            except (OSError, http.client.HTTPException):
                connection, ok = None, False
            now = time.monotonic()
            with self.lock:
                (self.acknowledged if ok else self.unknown).add(value)
                if ok and self.mark is not None and sent >= self.mark and self.first_success is None:
                    self.first_success = now

    def check(self, rows):
        """rows: all values stored. Nothing acknowledged is missing, nothing is there twice or was never asked for."""
        values = [r[0] for r in rows]
        assert len(values) == len(set(values)), (
            "rows stored twice: %s" % sorted(v for v in set(values) if values.count(v) > 1)[:10]
        )
        missing = self.acknowledged - set(values)
        assert not missing, "%d acknowledged writes lost: %s" % (len(missing), sorted(missing)[:10])
        foreign = set(values) - self.acknowledged - self.unknown
        assert not foreign, "values that nobody wrote: %s" % sorted(foreign)[:10]


class Skip(Exception):
    """This machine cannot run the test. The text says why. tools/suite.py decides whether the suite fails."""


def require(what, *command):
    """Skips the test unless the command succeeds."""
    try:
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    except OSError as error:
        raise Skip("cannot %s: %s" % (what, error)) from None
    if done.returncode != 0:
        raise Skip("cannot %s: %s" % (what, " ".join(done.stderr.split())))


def require_mount_namespaces():
    require("mount in a new namespace", "unshare", "-m", "mount", "-t", "tmpfs", "none", tempfile.gettempdir())


@functools.cache
def require_tracing():
    """For attaching to a running process, which Yama can forbid although it allows tracing a child."""
    require("trace", "strace", "-o", os.devnull, "true")
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as target:
        command = ["strace", "-o", os.devnull, "-p", str(target.pid)]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as tracer:
            line = tracer.stderr.readline()
            target.kill()
    if "attached" not in line:
        raise Skip("cannot trace a running process: " + line.strip())


def only_if(enabled, how):
    """Marks a test that is not part of ./dev test all. `how` is the command that runs it."""

    def mark(test):
        test.left_to = None if enabled else how
        return test

    return mark


def basic(test):
    """Marks a test of the first tier, which RQ_BASIC=1 selects. It must be cheap, must pass on an overloaded machine,
    and may use only rqlited, rqlite, Python's standard library, curl and openssl, without any privilege."""
    test.basic = True
    return test


def mixed(*, since=1, until=None, commit=None):
    """Marks a test that needs OLD_BINARY: of each release in this range, or else of one commit between releases.
    tools/releases.py reads the arguments from the source."""
    return only_if(OLD_BINARY, "./dev releases")


def cpu_seconds():
    """Of this process and its children. A node counts only once it has exited."""
    return sum(os.times()[:4])


def run_tests(suite, names):
    """Runs the test_* functions among `names` (globals()), or those that the command line names in part; exits 1 when
    one failed, when none was run, or when a filter matches no test."""
    tests = {n: f for n, f in names.items() if n.startswith("test_") and callable(f)}
    if os.environ.get("RQ_BASIC") == "1":
        tests = {name: test for name, test in tests.items() if getattr(test, "basic", False)}
    wanted = sys.argv[1:] or [""]
    for word in wanted:
        if not any(word in name for name in tests):
            sys.exit("%s: no test matches %r. The tests are:\n  %s" % (suite, word, "\n  ".join(tests)))
    passed = failed = skipped = 0
    for name, test in tests.items():
        if not any(word in name for word in wanted):
            continue
        if getattr(test, "left_to", None):
            print("--   %-60s runs in %s" % (name, test.left_to))
            continue
        begun, cpu = time.monotonic(), cpu_seconds()
        try:
            test()
            passed += 1
            print("ok   %-60s %6.2f s %6.2f s CPU" % (name, time.monotonic() - begun, cpu_seconds() - cpu), flush=True)
        except Skip as reason:
            skipped += 1
            print("skip %-60s %s" % (name, reason), flush=True)
        except Exception:  # noqa: BLE001: every failure is reported, the others still run
            failed += 1
            print("FAIL %s\n%s" % (name, traceback.format_exc()), flush=True)
    print("%s: %d passed, %d failed%s" % (suite, passed, failed, ", %d skipped" % skipped if skipped else ""))
    sys.exit(1 if failed or not passed + skipped else 0)

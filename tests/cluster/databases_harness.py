"""Named databases in the clusters of harness.py: requests under /d/NAME/, the catalog, and the copies on disk."""

import collections
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import re
from pathlib import Path

from harness import Node, Writers, differences, wait_for

NETWORK = (OSError, http.client.HTTPException)
PATIENCE = 90  # seconds, for anything that takes several elections or membership changes
TABLE = "CREATE TABLE t(v)"


class Scoped(Node):
    """One database as a node serves it. execute(), rows(), status() and the others of Node use its prefix."""

    def __init__(self, node, name):
        self.node, self.name = node, name

    def __getattr__(self, attribute):
        return getattr(self.node, attribute)

    def request(self, method, path, body=None, timeout=30, headers=None):
        return self.node.request(method, f"/d/{self.name}{path}", body, timeout, headers)

    @property
    def dir(self):
        return self.node.dir if self.name == "main" else str(copies(self.node)[self.name])


def eventually(attempt, what):
    """Repeats attempt() until it raises no error, and returns its result. A failure names the last error."""
    errors = [None]

    def succeeded():
        try:
            return [attempt()]
        except (*NETWORK, ValueError) as error:
            errors[0] = error
            return None

    try:
        return wait_for(succeeded, what, PATIENCE, 0.05)[0]
    except AssertionError as error:
        raise AssertionError(f"{error}: {errors[0]}") from None


def in_parallel(action, items):
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        return list(pool.map(action, items))


def entry(node, name):
    return node.json("GET", f"/databases/{name}")


def catalog(node):
    """The entries by name, without main."""
    return {one["name"]: one for one in node.json("GET", "/databases")["databases"] if one["name"] != "main"}


def manage(node, method, path, body=None, expect=(200, 201)):
    """Sends a request under /databases/, and retries it after 503 as the manual tells clients to."""
    last = []

    def attempt():
        last[:] = node.request(method, f"/databases/{path}", body, timeout=PATIENCE)
        return last[0] != 503

    try:
        wait_for(attempt, f"{method} {path}", PATIENCE, 0.1)
    except AssertionError as error:
        raise AssertionError(f"{error}: {last}") from None
    assert last[0] in expect, (method, path, last)
    return json.loads(last[1]) if last[0] < 300 else last[1].strip()


def create(node, name, *statements, **options):
    manage(node, "PUT", name, options or None)
    database, attempts = Scoped(node, name), itertools.count()

    def write():
        retry = next(attempts) > 0
        try:
            database.execute(*statements, query="?transaction")
        except ValueError as error:
            if not (retry and "already exists" in str(error)):  # then an earlier attempt has committed
                raise

    if statements:
        eventually(write, f"the first write to {name}")
    return database


def drop(node, name):
    """404 counts as success: the response to an earlier attempt may have been lost."""
    manage(node, "DELETE", name, expect=(200, 404))


def rows(node, name, sql, level="strong"):
    """Waits until the database responds."""
    return eventually(lambda: Scoped(node, name).rows(sql, level), f"{sql} in {name} on {node.id}")


def create_marked(node, name, **options):
    """A database whose only row is its name, so that a response from another database or an empty one is noticed."""
    return create(node, name, TABLE, ["INSERT INTO t VALUES(?)", name], **options)


def assert_marked(nodes, names, level="strong"):
    for node in nodes:
        for name in names:
            assert rows(node, name, "SELECT v FROM t", level) == [[name]], (node.id, name)


def make_leader(node):
    """`node` is a Node or a Scoped."""

    def leads():
        node.request("POST", "/leader?wait", {"id": node.id})
        return node.state() == "Leader"

    wait_for(lambda: node.state() == "Leader" or leads(), f"{node.id} to lead", PATIENCE, 0.1)


def add_node(cluster, *flags):
    """Starts a new node with the flags of the first one, and does not wait for it."""
    node = Node(cluster.base, f"n{len(cluster.nodes) + 1}", [*cluster.nodes[0].args, *flags])
    members = [other.raft_addr for other in cluster.live()]
    cluster.nodes.append(node)
    return node.start(members)


def members(node):
    return {one["id"] for one in node.json("GET", "/nodes?ver=2&nonvoters&timeout=200ms")["nodes"]}


def copies(node):
    """The directories in which a node keeps named databases, by name."""
    found = {}
    for path in Path(node.dir).glob("databases/" + "?" * 16):
        found[json.loads((path / "database.json").read_text())["name"]] = path
    return found


def trash(node):
    return sorted(path.name for path in Path(node.dir).glob("trash/*"))


def wait_settled(cluster, also=lambda entries: True, nodes=None):
    """Until every database is ready, has a leader, and is on disk on exactly the live nodes that the catalog lists.
    Returns the catalog."""
    nodes, seen = nodes or cluster.live(), {}

    def settled():
        seen["catalog"] = entries = catalog(nodes[0])
        seen["directories"] = on_disk = {n.id: {p.name for p in Path(n.dir).glob("databases/*")} for n in nodes}
        return (
            all(one["state"] == "ready" and one["leader"] and not one["moving"] for one in entries.values())
            and all(ids == {e["id"] for e in entries.values() if n in e["nodes"]} for n, ids in on_disk.items())
            and also(entries)
        )

    try:
        wait_for(settled, "the databases to settle", PATIENCE, 0.05)
    except AssertionError as error:
        raise AssertionError(f"{error}: {seen}") from None
    return seen["catalog"]


def assert_equal_copies(cluster, name):
    """Compares the files of all live copies, page by page."""
    holders = [Scoped(node, name) for node in cluster.live() if node.id in entry(node, name)["nodes"]]
    found = [None]

    def equal():
        if len({copy.applied() for copy in holders}) == 1:
            found[0] = differences(holders)
        return found[0] == ""

    try:
        wait_for(equal, f"equal copies of {name}", PATIENCE, 0.05)
    except AssertionError as error:
        raise AssertionError(f"{error}: {found[0]}") from None


def read_proc_entries(node, directory, read):
    """Skips a thread that ends, or a descriptor that is closed, after the directory was listed."""
    values = []
    for path in Path(f"/proc/{node.process.pid}", directory).iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            values.append(read(path))
    return values


def thread_names(node):
    return collections.Counter(read_proc_entries(node, "task", lambda path: (path / "comm").read_text().strip()))


def descriptors(node):
    """What the open file descriptors refer to."""
    return read_proc_entries(node, "fd", os.readlink)


def temporary_files(node, name=".*"):
    """The paths under /proc of the temporary files that the node has open."""
    targets = read_proc_entries(node, "fd", lambda path: (path, os.readlink(path)))
    return [path for path, to in targets if re.search(f"/sqlite-temp/{name}$", to)]


def spill_files(node):
    """Those that hold results."""
    return temporary_files(node, r"(#\d+|etilqs_result_\w+) \(deleted\)")


class Load(Writers):
    """Writers for the table t(v) of one database; None sends no prefix. They go to each of nodes() in turn, and never
    retry a write."""

    def __init__(self, nodes, name, count=2):
        super().__init__(nodes, count)
        self.name, self.failures = name, collections.Counter()

    def run(self, i):
        while not self.stopping.wait(0.01):
            nodes = self.nodes()
            with self.lock:
                self.next += 1
                value = self.next
            try:
                node = nodes[value % len(nodes)]
                (Scoped(node, self.name) if self.name else node).execute(["INSERT INTO t(v) VALUES(?)", value])
                failure = None
            except (*NETWORK, ValueError) as error:
                failure = str(error)
            with self.lock:
                (self.unknown if failure is not None else self.acknowledged).add(value)
                self.failures.update([failure] if failure is not None else [])

    def stop(self):
        self.__exit__()

    def wait_progress(self, writes=10):
        goal = len(self.acknowledged) + writes
        wait_for(lambda: len(self.acknowledged) >= goal, f"{writes} more writes to {self.name}", PATIENCE)

    def verify(self, node):
        self.check(rows(node, self.name or "main", "SELECT v FROM t"))

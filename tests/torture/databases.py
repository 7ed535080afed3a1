"""Rounds with named databases: their setup, their faults, a client that creates and drops more, and the final checks.

The workloads run in `x`, and a few in `y`. `main` has the same tables and no client, so a misrouted write stays there.
"""

import contextlib
import http.client
import json
import os
import random
import shutil
import threading

import nemesis
import workloads
from databases_harness import Scoped
from harness import wait_for

NAMES = ("x", "y")
FAULTS = ["move", "interrupted_move", "interrupted_removal", "interrupted_wipe", "replace_node"]
SECONDS = 120
FAILURES = (OSError, http.client.HTTPException, ValueError)


def attempt(node, method, path, body=None, timeout=10):
    """The status, or None if there was no response."""
    with contextlib.suppress(*FAILURES):
        return node.request(method, path, body, timeout)[0]
    return None


def contents(node):
    tables = node.rows("SELECT name FROM sqlite_schema WHERE type='table' AND name NOT LIKE 'sqlite%'", "strong", 60)
    return {name: node.rows(f"SELECT * FROM {name}", "strong", 60) for (name,) in tables}


class Databases:
    def __init__(self, cluster, jobs, seed):
        self.cluster, self.jobs = cluster, {"x": jobs, "y": [workloads.Counter(), workloads.Registers()]}
        for job in self.jobs["y"]:
            job.threads = 1
        self.churn = Churn(cluster, random.Random(seed + " churn"))
        self.seed, self.main, self.clients = seed, None, None

    def create(self):
        """`main` has the tables of `x` already."""
        first = self.cluster.members()[0]
        if "counter" not in contents(first):  # a round of loads
            first.execute(*[statement for job in self.jobs["y"] for statement in job.tables()])
        self.main = contents(first)
        for name, jobs in self.jobs.items():
            wait_for(lambda name=name: attempt(first, "PUT", f"/databases/{name}") in (200, 201), name, SECONDS, 0.1)
            Scoped(first, name).execute(*[statement for job in jobs for statement in job.tables()])

    @contextlib.contextmanager
    def busy(self):
        """Runs the clients of all databases except `x`."""
        self.clients = workloads.Clients(self.jobs["y"], self.cluster.members, self.seed + " y", 5, "/d/y")
        with self.clients, self.churn:
            wait_for(lambda: self.clients.successes, "a write in y", 60)
            yield

    def entry(self, name):
        return self.cluster.members()[0].json("GET", f"/databases/{name}", timeout=10)

    def views(self, name, ids=None):
        return [Scoped(node, name) for node in self.cluster.members() if ids is None or node.id in ids]

    def copies(self, name):
        return self.views(name, self.entry(name)["nodes"])

    def wait_placed(self, name):
        """Returns the entry when the database has a leader, and a ready copy on each node that should have one."""
        seen = {}

        def placed():
            seen.update(self.entry(name))
            copies = self.views(name, seen["nodes"])
            settled = seen["leader"] and not seen["moving"] and len(copies) == len(seen["nodes"])
            return settled and all(copy.ready() for copy in copies)

        try:
            wait_for(placed, f"the placement of {name}", SECONDS, 0.1)
        except AssertionError as error:
            raise AssertionError(f"{error}: {seen}") from None
        return seen

    def settle(self):
        """Drops the databases of the churn, and waits until the copies of the others have applied everything."""
        first = self.cluster.members()[0]

        def dropped():
            others = {entry["name"] for entry in first.json("GET", "/databases")["databases"]} - {"main", *NAMES}
            for name in others:
                attempt(first, "DELETE", f"/databases/{name}?force")
            return not others

        def applied(name):
            self.wait_placed(name)
            states = [copy.status()["store"]["raft"] for copy in self.copies(name)]
            return len({state[key] for state in states for key in ("applied_index", "commit_index")}) == 1

        wait_for(dropped, "the drop of all other databases", SECONDS, 0.1)
        for name in NAMES:
            wait_for(lambda name=name: applied(name), f"all copies of {name} at one index", SECONDS, 0.1)

    def leftovers(self):
        entries, found = [self.entry(name) for name in NAMES], []
        for node in self.cluster.members():
            wanted = {entry["id"] for entry in entries if node.id in entry["nodes"]}
            present = set(listing(node.dir, "databases"))
            if present != wanted:
                found.append(f"{node.id} has the database directories {sorted(present)}, not {sorted(wanted)}")
            trashed = [name for name in listing(node.dir, "trash") if name.split("-")[0] in NAMES]
            found += [f"{node.id} has trash/{name}, which was neither dropped nor recovered" for name in trashed]
            for database in present:
                names = listing(node.dir, "databases", database)
                found += [f"{node.id} has {database}/{name}" for name in names if name.startswith("quarantine")]
        return found

    def check(self):
        """The violations that concern no single database."""
        with contextlib.suppress(AssertionError):
            wait_for(lambda: not self.leftovers(), "the removal of obsolete copies", 30, 0.2)
        bad = self.leftovers() + self.churn.violations + self.clients.broken
        now = contents(self.cluster.members()[0])
        changed = sorted(name for name in {*now, *self.main} if now.get(name) != self.main.get(name))
        return bad + [f"table {name} of main has changed: {str(now.get(name))[:200]}" for name in changed]


def listing(*path):
    with contextlib.suppress(FileNotFoundError):
        return os.listdir(os.path.join(*path))
    return []


class Churn(threading.Thread):
    """Creates, writes and drops databases, each step through a random node, and uses their names again.

    A row that was acknowledged before an acknowledged drop must never be read again, nor a row of another name.
    """

    def __init__(self, cluster, rng):
        super().__init__(daemon=True)
        self.cluster, self.rng, self.stopping = cluster, rng, threading.Event()
        self.violations, self.dropped_rows, self.drops = [], set(), 0

    def __enter__(self):
        self.start()

    def __exit__(self, *_):
        self.stopping.set()
        self.join(60)

    def node(self):
        return self.rng.choice(self.cluster.members())

    def run(self):
        name, serial = "churn-0", 0
        try:
            while not self.stopping.wait(self.rng.uniform(0, 0.6)):
                serial += 1
                if not self.cycle(name, f"{name} {serial}"):
                    name = f"churn-{serial}"  # after a forced drop, a partitioned copy may still serve the old name
        except Exception as error:  # a client that died would hide what it is there to find
            self.violations.append(f"the churn failed: {error!r}")

    def cycle(self, name, row):
        """Returns whether the database was dropped without force."""
        path, written = f"/databases/{name}?timeout=5s", False
        options = self.rng.choice(({}, {}, {"replicas": 1}, {"replicas": 2}, {"replicas": 3}))
        if attempt(self.node(), "PUT", path, options) in (200, 201):
            with contextlib.suppress(*FAILURES):
                statements = "CREATE TABLE IF NOT EXISTS t(v)", ["INSERT INTO t VALUES(?)", row]
                Scoped(self.node(), name).execute(*statements, query="?timeout=3s", timeout=5)
                written = True
            self.read(name)
        if attempt(self.node(), "DELETE", path) == 200:
            self.drops += 1
            self.dropped_rows |= {row} if written else set()
            self.read(name)
            return True
        while attempt(self.node(), "DELETE", path + "&force") not in (200, 404) and not self.stopping.wait(0.2):
            pass
        return False

    def read(self, name):
        node = self.node()
        with contextlib.suppress(*FAILURES):
            for (row,) in Scoped(node, name).rows("SELECT v FROM t", "linearizable&timeout=3s", 5):
                if row in self.dropped_rows or row.split()[0] != name:
                    self.violations.append(f"{name} on {node.id} has the row {row!r} of a dropped or other database")


class Nemesis(nemesis.Nemesis):
    """The ordinary faults, aimed at all databases, and FAULTS."""

    def __init__(self, databases, *args):
        super().__init__(*args)
        self.databases = databases

    def route(self):
        return "/d/x"

    def routes(self):
        return ["", *(f"/d/{name}" for name in NAMES)]

    def leader(self):
        """Mostly that of `x`; the leader of `main` also coordinates the placement."""
        if self.rng.random() < 0.6:
            with contextlib.suppress(*FAILURES, StopIteration):
                leader = self.databases.entry("x")["leader"]
                return next(node for node in self.cluster.members() if node.id == leader)
        return super().leader()

    def survivable(self):
        """A database with fewer than three copies would lose its quorum with a disk, so an operator adds some first."""
        self.whole()
        for name in NAMES:
            # Also replaces a change whose outcome is unknown.
            self.place(name, {"replicas": self.rng.choice((0, 3))})
        for name in NAMES:
            self.databases.wait_placed(name)

    def place(self, name, placement):
        self.note(f"place {name} {json.dumps(placement)}")
        wait_for(
            lambda: self.rng.choice(self.cluster.members()).json("PATCH", f"/databases/{name}", placement),
            f"PATCH /databases/{name} {placement}",
            SECONDS,
            0.1,
        )

    def start_move(self):
        name, ids = self.rng.choice(("x", "x", "y")), [node.id for node in self.cluster.members()]
        count = self.rng.randint(1, len(ids))
        pinned = {"nodes": self.rng.sample(ids, count)}
        self.place(name, self.rng.choice((pinned, pinned, {"replicas": count % len(ids)})))
        self.mark()
        return name

    def interrupt(self, node):
        self.pause(0, 0.5)
        self.note(f"kill {node.id}")
        self.kill_all([node])
        self.pause(0, 1)

    def move(self):
        """Half of the moves are still in progress when the next fault begins."""
        name = self.start_move()
        if self.rng.random() < 0.5:
            self.databases.wait_placed(name)

    def interrupted_move(self):
        node = self.one()
        self.start_move()
        self.interrupt(node)
        node.launch()

    def interrupted_removal(self):
        self.whole()
        self.cluster.add().launch(fresh=True).wait_ready(90)
        gone, victim = self.one(), self.one()
        self.note(f"remove {gone.id}")
        asked = self.rng.choice(self.cluster.members())
        request = threading.Thread(target=attempt, args=(asked, "DELETE", "/remove", {"id": gone.id}))
        request.start()
        self.interrupt(victim)
        victim.launch()
        self.remove(gone)
        request.join()

    def interrupted_wipe(self):
        """The node is killed again while it fetches its databases."""
        self.survivable()
        node = self.one()
        self.note(f"wipe {node.id}")
        self.kill_all([node])
        shutil.rmtree(node.dir)
        node.launch(fresh=True)
        self.interrupt(node)
        node.launch(fresh=True).wait_ready(90)

    def replace_node(self):
        """A node dies permanently. A new one joins, and then the dead one is removed."""
        self.survivable()
        dead = self.one()
        self.note(f"replace {dead.id}")
        self.cluster.retire(dead)
        self.kill_all([dead])
        self.cluster.add().launch(fresh=True).wait_ready(90)
        self.remove(dead)

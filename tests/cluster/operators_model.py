"""A production cluster, what operators do to it and its archives, and a judge of what it then reports.

The judge restores every range that the product calls restorable, and compares it with plain SQLite. A restore by time
or of the whole cluster must return production's data or refuse.
"""

import contextlib
import json
import random
import re
import shutil
import subprocess
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import databases_harness as databases
from databases_harness import PATIENCE, Scoped
from disk_test import Mounts
from harness import Cluster, Node, wait_for
from history_harness import TABLE, Archive, insert, new_key, request_rewind, rfc3339, shifted_clock, sync
from history_model import Model, assert_same, node_contents
from history_stores import Directory

NAMES = ("main", "shop")


class Production:
    """Has the databases main and shop. Its history is in `volume`/history, and so are its backups if `shared`."""

    def __init__(self, cluster: Cluster, volume: Path, seed: int, *, shared: bool) -> None:
        self.cluster, self.volume, self.draw = cluster, volume, random.Random(seed)
        self.backups = "history" if shared else "backups"
        self.key_file = new_key(cluster.base) if shared else None
        self.archive, self.backup_config = self.configure(volume)
        self.models = {name: Model() for name in NAMES}
        self.moments: list[tuple[str, str, int]] = []  # database, a time at which its clock was right, its last write
        self.copied = False  # another cluster has written to the same place
        self.clock_was_wrong = False
        self.spares: list[Node] = []
        for node in cluster.nodes:
            node.args += [*self.archive.flags, "-auto-backup", self.backup_config]
        databases.create(cluster.start().leader(), "shop", nodes=["n1"])
        for name in NAMES:
            self.models[name].write_through_failover(lambda name=name: [self.database(name)], TABLE)
            self.sync(name)

    def configure(self, volume: Path) -> tuple[Archive, str]:
        archive = Archive(Directory(volume / "history"), self.cluster.base, interval="10s", key_file=self.key_file)
        path = Path(archive.config + ".backup")
        sub = {"dir": str(volume / self.backups), "name": "db.gz"}
        path.write_text(json.dumps({"type": "file", "interval": "200ms", "sub": sub}))
        return archive, str(path)

    def database(self, name: str) -> Node:
        return Scoped(self.cluster.nodes[0], name)

    def sync(self, name: str) -> Any:
        return databases.eventually(lambda: sync(self.database(name), "10s"), f"{name} to be restorable")

    def write(self, name: str, count: int = 1) -> int:
        for _ in range(count):
            row = insert(f"real {self.draw.random()}")
            index: int = self.models[name].write_through_failover(lambda: [self.database(name)], row)
        return index

    def note_moment(self, name: str) -> None:
        time.sleep(0.005)
        self.moments.append((name, rfc3339(time.time()), self.models[name].last_index()))
        time.sleep(0.005)

    def restart(self, prefix: Sequence[str] = ()) -> None:
        for node in self.cluster.nodes:
            node.stop()
        for node in self.cluster.nodes:
            node.start(prefix=prefix)
        for node in self.cluster.nodes:
            node.wait_ready(PATIENCE)

    @contextlib.contextmanager
    def spare(self, *flags: str, node_id: str = "spare") -> Iterator[Node]:
        """Another machine, which is not started yet."""
        base = Path(self.cluster.base, f"spare-{len(self.spares)}")
        base.mkdir()
        node = Node(str(base), node_id, flags)
        self.spares.append(node)
        try:
            yield node
        except BaseException:
            print(f"---- log of the spare machine\n{node.log()[-3000:] if node.process else ''}")
            raise
        finally:
            node.kill()

    def await_backups(self, node: Node) -> None:
        for database in (Scoped(node, name) for name in NAMES):

            def looks(database: Node = database) -> int:
                return int(database.json("GET", "/debug/vars")["store"]["num_provider_checks"])

            if database.name == "main" or database.name in databases.copies(node):
                goal = looks() + 3
                wait_for(lambda d=database, g=goal: d.state() != "Leader" or looks(d) >= g, "backups", PATIENCE, 0.05)

    # ---- what operators do

    def drill(self) -> None:
        """Rebuilds the cluster on a spare machine with production's flags, and changes data there."""
        self.copied = True
        timeline = ["-history-timeline", self.sync("main")["timeline"]]
        with self.spare(*self.cluster.nodes[0].args, "-history-restore", "latest", *timeline) as node:
            node.start().wait_ready(PATIENCE)
            for name in NAMES:
                databases.eventually(lambda name=name: Scoped(node, name).execute(insert("rehearsal")), "a write")
                sync(Scoped(node, name))
            self.await_backups(node)
        if self.draw.random() < 0.5:
            self.write("shop")

    def clone(self) -> None:
        """Starts a copy of the disk while production is idle."""
        original = self.cluster.nodes[0]
        self.copied = True
        self.sync("main")
        with self.spare(*self.archive.flags, node_id=original.id) as node:
            original.stop()
            shutil.copytree(original.dir, node.dir)
            node.start().wait_ready(PATIENCE).execute(insert("clone"))
            self.note_moment("main")
            node.execute(insert("clone"))
            for name in NAMES:
                sync(Scoped(node, name))
        original.start().wait_ready(PATIENCE)

    def files_of(self, name: str, pattern: str) -> list[Path]:
        root = self.volume / "history" / ("" if name == "main" else f"databases/{name}")
        return sorted((root / self.sync(name)["timeline"]).glob(pattern))

    def new_segment(self, name: str) -> Path:
        """One that the present depends on, but not the last."""
        for _ in range(3):
            self.write(name)
            self.sync(name)
        return self.files_of(name, "log/*/*")[-2]

    def delete_a_segment(self) -> None:
        self.new_segment(self.draw.choice(NAMES)).unlink()

    def delete_a_base(self) -> None:
        self.files_of(self.draw.choice(NAMES), "base/*.zst")[-1].unlink()

    def rewind_over_a_corrupt_segment(self) -> None:
        """The rewind must be refused, or its undo must work."""
        name = self.draw.choice(NAMES)
        database, model, point = self.database(name), self.models[name], self.write(name)
        self.sync(name)
        segment = self.new_segment(name)
        segment.write_bytes(segment.read_bytes()[:-1])
        status, response = request_rewind(database, point)
        if status == 200:
            model.rewound(response)
            status, undone = request_rewind(database, response["undo"])
            assert status == 200, f"the undo of a rewind fails: {undone}"
            model.rewound(undone)
        segment.unlink()  # only a restore can find a corrupt file, and later leaders do not know of this one

    def clock_ahead(self) -> None:
        self.jump("+1h")

    def clock_behind(self) -> None:
        self.jump("-3d")

    def jump(self, offset: str) -> None:
        self.clock_was_wrong = True
        for name in NAMES:
            self.note_moment(name)
            self.write(name)
        self.restart(shifted_clock(offset))
        for name in NAMES:
            self.note_moment(name)
            self.write(name)
            self.sync(name)
        self.restart()
        for name in NAMES:
            self.write(name)
            self.note_moment(name)
            self.write(name)

    def move(self) -> None:
        """Moves shop while it is written."""
        first, before = self.cluster.nodes[0], self.sync("shop")["timeline"]
        (target,) = {node.id for node in self.cluster.nodes} - set(databases.entry(first, "shop")["voters"])
        index = self.write("shop", 60)  # so many that the new copy gets a snapshot
        databases.manage(first, "PATCH", "shop", {"nodes": [target]})
        wait_for(
            lambda: self.write("shop") and databases.entry(first, "shop")["voters"] == [target], "the move", PATIENCE
        )
        databases.wait_settled(self.cluster, lambda now: now["shop"]["voters"] == [target])
        after = self.sync("shop")
        assert after["timeline"] == before, "the move has broken the timeline"
        self.archive.check(self.models["shop"], index, "-database", "shop", "-timeline", before)

    def lose_mount(self, mounts: Mounts, source: str) -> None:
        """The volume is unmounted, and is still missing after a restart."""
        subprocess.run(["umount", "--lazy", self.volume], check=True)  # the leader has a directory open
        for _ in range(2):
            self.write("main")
            for job in ("history", "auto_backups"):
                wait_for(lambda j=job: self.cluster.leader().status(j)["error"] or self.prod(), f"an error of {job}")
            assert not list(self.volume.iterdir()), "the node has written to its own disk"
            self.restart()
        mounts.mount(source, self.volume.name, "--bind")

    def prod(self) -> None:
        """Makes the leader archive without waiting for the interval."""
        self.database("main").request("POST", "/db/history/sync?timeout=50ms")
        assert not list(self.volume.iterdir()), "the node has written to its own disk"

    # ---- the judge

    def check_claims(self) -> None:
        for name, model in self.models.items():
            self.sync(name)  # the first may have been what made the leader notice a fault
            flags = ["-database", name, "-timeline", (history := self.sync(name))["timeline"]]
            assert history["restorable"]["index"] >= model.last_index(), history
            (listed,) = json.loads(self.archive.run("list", "-json", *flags).stdout)["timelines"]
            for index in {span[end]["index"] for span in history["ranges"] + listed["ranges"] for end in span}:
                self.archive.check(model, index, *flags)
        main = self.sync("main")
        if not self.copied and not self.clock_was_wrong:
            assert "needs_timeline_id" not in main, main
        for name, moment, index in self.moments:
            report, found = self.archive.try_restore(moment, "-database", name)
            if report is not None:
                assert_same(found, self.models[name].at(index), f"{name} at {moment}")

    @contextlib.contextmanager
    def surviving_archives(self) -> Iterator[tuple[Archive, str]]:
        """What is left if all nodes are lost now."""
        copy = Path(self.cluster.base, "survived")
        shutil.copytree(self.volume, copy, ignore=shutil.ignore_patterns(".*", "probes", "*.lock", "*.tmp"))
        yield self.configure(copy)
        shutil.rmtree(copy)

    def check_rebuilt(self, node: Node, what: str) -> bool:
        """False: the node has refused to start."""
        node.start()
        wait_for(lambda: not node.alive() or node.ready(), f"{what} to end", PATIENCE, 0.05)
        if node.alive():
            for name, model in self.models.items():
                databases.rows(node, name, "SELECT 1")
                assert_same(node_contents(Scoped(node, name)), model.latest(), f"{name} after {what}")
        return bool(node.alive())

    def check_disaster(self, *, interrupted: bool = False) -> None:
        for node in self.cluster.nodes:
            self.await_backups(node)
        timeline = self.sync("main")["timeline"]
        with self.surviving_archives() as (archive, backups):
            with self.spare("-auto-restore", backups) as node:
                assert self.check_rebuilt(node, "-auto-restore") or self.copied, node.log()
            flags = [*archive.flags, "-history-restore", "latest"]
            if interrupted:
                self.interrupt_restores(archive, flags)
            with self.spare(*flags) as node:
                if not self.check_rebuilt(node, "-history-restore"):
                    assert (self.copied or self.clock_was_wrong) and timeline in node.log(), node.log()
                    node.args += ["-history-timeline", timeline]
                    assert self.check_rebuilt(node, "-history-restore with a timeline"), node.log()

    def interrupt_restores(self, archive: Archive, flags: list[str]) -> None:
        """Two rebuilt clusters are lost before all their databases have a base."""
        for lost in ("^databases/shop/", "^[0-9a-f]{16}/base/|^databases/shop/.*/base/"):
            before = set(archive.files())
            with self.spare(*flags) as node:
                assert self.check_rebuilt(node, "-history-restore"), node.log()
                for name in NAMES:
                    sync(Scoped(node, name))
            for file in filter(re.compile(lost).search, set(archive.files()) - before):
                archive.store.remove(file)

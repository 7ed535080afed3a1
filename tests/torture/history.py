"""Point-in-time recovery during a torture round: the nodes archive, and afterward the archive must restore them."""

import contextlib
import json
import os
import shutil
import sqlite3
import subprocess
import tempfile

import harness

RANDOM_POINTS = 4


class Archive:
    """An archive in a directory of its own, with an interval and a retention that bring packing and expiry about."""

    def __init__(self, rng, database=None):
        self.rng, self.selector = rng, ["-database", database] if database else []
        self.dir = tempfile.mkdtemp(prefix="rq-torture-history-", dir=os.environ.get("RQ_TEST_DIR"))
        self.config = os.path.join(self.dir, "history.json")
        self.settings = {"interval": rng.choice(("20ms", "200ms", "1s")), "keep": rng.choice(("10s", "1d"))}
        with open(self.config, "w") as file:
            json.dump({"type": "file", "sub": {"dir": self.dir + "/archive"}, **self.settings}, file)

    def remove(self):
        shutil.rmtree(self.dir, ignore_errors=True)

    def run(self, command, *arguments):
        done = subprocess.run(
            [harness.BINARY, "history", command, "-config", self.config, *self.selector, *arguments],
            capture_output=True,
            text=True,
            timeout=600,
            env={**os.environ, "TMPDIR": self.dir},
            check=False,
        )
        if done.returncode != 0:
            raise AssertionError(f"history {command} {' '.join(arguments)}: {done.stdout[-1500:]}{done.stderr[-1500:]}")
        return done.stdout

    @contextlib.contextmanager
    def restored(self, timeline, point, *arguments):
        path = os.path.join(self.dir, "restored.sqlite")
        self.run("restore", "-timeline", timeline, "-at", point, "-o", path, *arguments)
        try:
            with contextlib.closing(sqlite3.connect(path)) as db:
                yield db
        finally:
            os.remove(path)

    def check(self, nodes, api, image, check_state, mixed_engines):
        """Stops the nodes, so that retention ends, and returns the violations.

        `api` serves the database, and `image` is its final state. `check_state` returns the violations in a connection
        to an earlier one.
        """
        status, body = api.request("POST", "/db/history/sync?timeout=90s", timeout=120)
        if status != 200:
            return [f"the last writes did not become restorable: {body}"]
        for node in nodes:
            node.kill()
        proof = ["-unproven"] if mixed_engines else []
        expected = os.path.join(self.dir, "expected.sqlite")
        with open(expected, "wb") as file:
            file.write(image)
        bad = []
        with (
            self.restored(json.loads(body)["timeline"], "latest", *proof) as db,
            contextlib.closing(sqlite3.connect(expected)) as final,
        ):
            if list(db.iterdump()) != list(final.iterdump()):
                bad.append("the latest state of the archive differs from the cluster's database")
        timelines = json.loads(self.run("list", "-json"))["timelines"]
        ranges = [(one["id"], span) for one in timelines for span in one["ranges"]]
        for timeline, span in self.rng.choices(ranges, k=RANDOM_POINTS):
            index = self.rng.randint(span["from"]["index"], span["to"]["index"])
            with self.restored(timeline, str(index), *proof) as db:
                bad += [f"index {index} of timeline {timeline}: {text}" for text in check_state(db)]
        self.run("verify")
        print(f"  history {self.settings}: {len(timelines)} timelines, {len(ranges)} ranges", flush=True)
        return bad

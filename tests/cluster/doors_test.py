#!/usr/bin/env python3
"""Random bytes, sizes and encodings through each door of a real cluster: HTTP heads, parameters of each route, bodies,
/databases, /db/load, /boot, the shell's -f and .import, the port between nodes. Nobody dies, no exception is met on any
thread, and the data is what was acknowledged: a value that was taken is there as it was sent, one that was refused
isn't, and nothing else has changed. At the end all nodes are killed and must agree on it.

usage: doors_test.py [--seed N] [--seconds N] [door...]
"""
import argparse
import contextlib
import gzip
import http.client
import json
import os
import random
import socket
import sqlite3
import string
import struct
import subprocess
import tempfile
import time

from databases_harness import create
from databases_harness import rows as rows_of
from harness import COMMIT_SEED, SHORT_TIMEOUTS, Cluster, assert_equal_databases, wait_for

SHELL = os.path.abspath(
    os.environ.get("RQLITE", os.path.join(os.path.dirname(__file__), "../../build/release/bin/rqlite"))
)
ROUTES = [
    "/",
    "/db/execute",
    "/db/query",
    "/db/request",
    "/db/sql",
    "/db/backup",
    "/db/load",
    "/boot",
    "/db/proof",
    "/snapshot",
    "/reap",
    "/remove",
    "/status",
    "/nodes",
    "/leader",
    "/readyz",
    "/licenses",
    "/metrics",
    "/debug/vars",
    "/debug/pprof/cmdline",
    "/console/",
    "/databases",
    "/databases/main",
    "/d/side/db/query",
    "/d/side/status",
    "/d/side/metrics",
    "/d/nowhere/db/query",
    "/d/",
    "/db",
    "/nowhere",
]
FLAGS = [
    "pretty",
    "timings",
    "associative",
    "blob_array",
    "qualify_columns",
    "raft_index",
    "transaction",
    "redirect",
    "queue",
    "wait",
    "noleader",
    "sync",
    "nonvoters",
    "freshness_strict",
    "scrub",
    "vacuum",
    "compress",
    "noparse",
    "norwrandom",
]
VALUES = [
    "q",
    "level",
    "timeout",
    "freshness",
    "db_timeout",
    "linearizable_timeout",
    "retries",
    "trailing_logs",
    "key",
    "ver",
    "fmt",
    "tables",
    "trust",
    "after",
    "limit",
    "force",
]
ALPHABETS = [
    string.ascii_letters + " ",
    string.printable,
    "äöüßéñ€ ",
    "Здравствуй ",
    "数据库日本語",
    "😀🙈 a",
    "'\";,\t ab",
    "\r\n ab",
    "%_\\/ab",
]
ENCODINGS = [
    "utf-8",
    "utf-8-sig",
    "utf-16",
    "utf-16-le",
    "utf-16-be",
    "cp1252",
    "latin-1",
    "cp437",
    "shift_jis",
    "utf-32",
]
INFINITE = float("inf")  # JSON has no such number
READ = b'["SELECT count(*) FROM kept"]'


def crc32c_table():
    for i in range(256):
        for _ in range(8):
            i = i >> 1 ^ (0x82F63B78 if i & 1 else 0)
        yield i


CRC = list(crc32c_table())


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = CRC[(crc ^ byte) & 0xFF] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def frame(kind, stream, payload, flags=0):
    """As docs/formats/peer-wire.md says."""
    body = struct.pack("<BBHI", kind, flags, 0, stream) + payload
    return struct.pack("<II", len(payload), crc32c(body)) + body


def field(number, value):
    """A member of a protobuf message: a number or bytes."""

    def varint(n):
        return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)

    return (
        varint(number << 3) + varint(value)
        if isinstance(value, int)
        else varint(number << 3 | 2) + varint(len(value)) + value
    )


class Doors:
    def __init__(self, cluster, rng, scratch):
        self.cluster, self.rng, self.scratch = cluster, rng, scratch
        self.kept = {}  # id -> value: what was acknowledged
        self.next_id = 0
        self.side_id = int(cluster.leader().json("GET", "/databases/side")["id"], 16)
        self.sent = {}  # id -> what went through the door
        self.open = {}  # id -> value: whether it was taken nobody said

    # --- making

    def some(self, *choices):
        return self.rng.choice(choices)

    def size(self):
        """Mostly small, sometimes around the limits that somebody chose."""
        return self.some(
            0,
            1,
            3,
            16,
            100,
            1000,
            self.rng.randrange(5000),
            self.some(4096, 65533, 65536, 262144) + self.rng.randrange(-2, 3),
        )

    def noise(self, most=1 << 20):
        size = min(self.size(), most)
        kind = self.rng.randrange(4)
        if kind == 0:
            return self.rng.randbytes(size)
        if kind == 1:
            return bytes([self.rng.randrange(256)]) * size
        if kind == 2:
            return self.text(size).encode("utf-8", "replace")
        return bytes(self.rng.choices(b"\0\r\n\t :;,{}[]\"'%0129aAxXeE+-", k=size))

    def text(self, length=None):
        alphabet = self.rng.choice(ALPHABETS)
        return "".join(self.rng.choices(alphabet, k=self.rng.randrange(1, 40) if length is None else length))

    def mutated(self, data):
        data = bytearray(data)
        for _ in range(self.rng.randrange(1, 4)):
            at = self.rng.randrange(len(data) + 1)
            kind = self.rng.randrange(4)
            if kind == 0:
                data[at:at] = self.noise(70000)
            elif kind == 1:
                del data[at : at + self.size()]
            elif kind == 2 and at < len(data):
                data[at] = self.rng.randrange(256)
            else:
                data[at:at] = data[self.rng.randrange(len(data) + 1) :][: self.size()]
        return bytes(data)

    def node(self):
        return self.rng.choice(self.cluster.nodes)

    # --- asking

    def throw(self, port, data):
        """Bytes to a port, in pieces, and whatever comes back for a moment."""
        pieces, shut = [], self.rng.randrange(
            2
        )  # drawn first: what a seed does must not depend on when the node hangs up
        while data:
            piece = self.rng.randrange(1, len(data) + 1)
            pieces.append(data[:piece])
            data = data[piece:]
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout=5) as s:
            for piece in pieces:
                s.sendall(piece)
            if shut:
                s.shutdown(socket.SHUT_WR)
            s.settimeout(0.05)
            while s.recv(65536):
                pass

    def ask(self, method, path, body=None, headers=None, timeout=10):
        """Status and text; 0 when the connection ended without an answer."""
        try:
            return self.node().request(method, path, body, timeout, headers)
        except (OSError, http.client.HTTPException):
            return 0, ""

    def settle(self, number, value, taken, sent):
        """taken: True, False, or None when nobody said."""
        self.sent[number] = sent
        if taken:
            self.kept[number] = value
        elif taken is None:
            self.open[number] = value

    @staticmethod
    def was_taken(status, text):
        if status == 0:
            return None
        return (
            status == 200
            and "error" not in json.loads(text)
            and not any("error" in result for result in json.loads(text)["results"])
        )

    def new_id(self):
        self.next_id += 1
        return self.next_id

    # --- doors: each is one step

    def door_heads(self):
        body = self.some(READ, b"", b"SELECT 1")
        chunked = self.rng.randrange(2)
        framing = b"Transfer-Encoding: chunked" if chunked else b"Content-Length: %d" % len(body)
        head = b"\r\n".join(
            [
                b"POST /db/query HTTP/1.%d" % self.rng.randrange(2),
                b"Host: x",
                framing,
                b"Content-Type: application/json",
                self.some(
                    b"Expect: 100-Continue",
                    b"Connection: close",
                    b"Cookie: " + b"c" * self.size(),
                    b"Origin: " + self.noise(100).strip(),
                ),
            ]
        )
        if chunked and body:
            body = b"%x%s\r\n%s\r\n0\r\n%s\r\n" % (
                len(body),
                self.some(b"", b";a=b", b";" + b"e" * self.size()),
                body,
                self.some(b"", b"X: y\r\n", b"X: " + b"t" * self.size() + b"\r\n"),
            )
        request = head + b"\r\n\r\n" + body
        self.throw(self.node().http, self.some(request, self.mutated(request), self.mutated(request * 3), self.noise()))

    def door_parameters(self):
        path = self.rng.choice(ROUTES)
        words = self.rng.sample(FLAGS, self.rng.randrange(4))
        for name in self.rng.sample(VALUES, self.rng.randrange(4)):
            value = self.some(
                "1",
                "-1",
                "0",
                "1ms",
                "1ns",
                "-1h",
                "9999999h",
                "99999999999999999999",
                "none",
                "strong",
                "linearizable",
                "auto",
                "sql",
                "delete",
                "kept",
                "SELECT%20*%20FROM%20kept",
                "SELECT+1;",
                "%00",
                "%zz",
                "%F0%9F",
                "." * 50,
                "".join("%%%02x" % b for b in self.noise(300)),
            )
            words.append(name + "=" + value)
        target = path + "?" + "&".join(words)
        method = self.some("GET", "GET", "GET", "POST", "HEAD", "OPTIONS", "DELETE", "PUT", "TRACE", "get")
        if path in ("/db/load", "/boot") and method == "POST":
            method = "GET"  # a door of its own
        self.ask(method, target, READ if method in ("POST", "DELETE") else None, timeout=2)

    def door_bodies(self):
        valid = self.some(
            READ,
            b'[["SELECT ?, :a", 1, {"a": [1, 2]}]]',
            b'["SELECT json(x\'00\')"]',
            b'{"id": "nobody"}',
            b"[" * 20000,
            b'["' + b"\\u0000" * 50,
        )
        body = self.some(valid, self.mutated(valid), self.noise())
        kind = self.some("application/json", "text/plain", "application/x-www-form-urlencoded", "")
        self.ask(
            self.some("POST", "POST", "DELETE"),
            self.some("/db/query", "/db/request", "/db/sql", "/remove", "/db/query?level=strong"),
            body,
            {"Content-Type": kind, "Content-Encoding": self.some("identity", "gzip", "br")},
        )

    def door_databases(self):
        """Only the database `scratch` is ever changed."""
        valid = self.some(
            b'{"max_bytes":65536,"foreign_keys":true}',
            b'{"replicas":%d}' % self.some(0, 1, 2, 4, -1, 1 << 40),
            b'{"nodes":["n1","%s"]}' % self.some(b"n1", b"n2", b"nobody"),
            b"",
        )
        bad_name = "_" + "".join("%%%02x" % b for b in self.noise(300))
        self.ask(
            self.some("PUT", "PUT", "PATCH", "DELETE", "GET"),
            "/databases/%s?timeout=1s" % self.some("scratch", "scratch", "main", "v2", bad_name),
            self.some(valid, valid, self.mutated(valid), self.noise()),
        )

    def door_values(self):
        number, value = self.new_id(), self.some(
            self.text(),
            self.text(self.size()),
            self.rng.randrange(-(2**63), 2**63),
            self.rng.uniform(-1e300, 1e300),
            None,
        )
        body = json.dumps(
            [["INSERT INTO kept VALUES(?, ?)", number, value]], ensure_ascii=self.some(True, False)
        ).encode()
        self.settle(
            number,
            value,
            self.was_taken(*self.ask("POST", self.some("/db/execute", "/db/request", "/db/execute?transaction"), body)),
            body,
        )

    def sql(self, number, value):
        """One row as a file of statements, as some program on some system writes it."""
        end = self.some("\n", "\r\n", "\n\n")
        comment = self.some("", "-- " + self.text(10).replace("\n", " ").replace("\r", " ") + end)
        return comment + "INSERT INTO kept VALUES(%d, '%s');%s" % (number, value.replace("'", "''"), self.some("", end))

    def encoded(self, text):
        """In some encoding that can say it, packed or not."""
        name = self.rng.choice(ENCODINGS)
        try:
            data = text.encode(name)
        except UnicodeEncodeError:
            data = text.encode()
        with contextlib.suppress(UnicodeDecodeError):
            if "\0" not in data.decode():  # 'ß€' of Windows is '߀' as well: who names no encoding gets UTF-8
                data = text.encode()
        return self.some(data, data, gzip.compress(data, mtime=0))

    def door_load(self):
        number, value = self.new_id(), self.text()
        data = self.encoded(self.sql(number, value))
        kind = {"Content-Type": self.some("text/plain", "application/octet-stream")}
        self.settle(number, value, self.was_taken(*self.ask("POST", "/db/load", data, kind)), data)
        if self.rng.randrange(2):
            self.ask(
                "POST",
                self.some("/db/load", "/boot", "/db/load?compress"),
                self.some(b"SQLite format 3\0", b"\x1f\x8b\x08", b"") + self.noise(),
            )

    def image(self, rows):
        path = os.path.join(self.scratch, "image.sqlite")
        with contextlib.suppress(FileNotFoundError):
            os.remove(path)
        with contextlib.closing(sqlite3.connect(path)) as db:
            db.execute("PRAGMA page_size=%d" % self.some(512, 4096, 65536))
            db.execute("CREATE TABLE kept(id INTEGER PRIMARY KEY, v)")
            db.executemany("INSERT INTO kept VALUES(?, ?)", rows.items())
            db.commit()
        with open(path, "rb") as file:
            return file.read()

    def door_images(self):
        """A damaged image is refused, or it says what any reader of it finds there."""
        self.look()
        data = self.image(self.kept)
        damaged = bytearray(data)
        for _ in range(self.rng.randrange(1, 4)):
            damaged[self.rng.randrange(len(damaged))] ^= 1 << self.rng.randrange(8)
        damaged = bytes(damaged[: self.some(len(damaged), len(damaged), self.rng.randrange(len(damaged)))])
        path = os.path.join(self.scratch, "damaged.sqlite")
        with open(path, "wb") as file:
            file.write(damaged)
        status, text = self.ask("POST", "/db/load", damaged, timeout=30)
        if status == 200 and '"error"' not in text:
            # Reals as numbers: each version of SQLite writes their last digits as it likes.
            sql = "SELECT id, typeof(v), CASE typeof(v) WHEN 'real' THEN v ELSE hex(CAST(v AS BLOB)) END FROM kept"
            with contextlib.closing(sqlite3.connect(path)) as db:
                rows = {row[0]: row[1:] for row in db.execute(sql)}
            found = {row[0]: tuple(row[1:]) for row in self.node_rows(sql)}
            wrong = {
                number: (row, found.get(number))
                for number, row in rows.items()
                if found.get(number) != row and row[1] not in (INFINITE, -INFINITE)
            }
            assert not wrong and len(found) == len(rows), "an image was loaded, and there is something else: %r" % wrong
        status, text = self.ask("POST", "/db/load", data, timeout=30)
        assert status == 200 and '"error"' not in text, "a good image was refused: %d %s" % (status, text)

    def shell(self, *arguments):
        done = subprocess.run(
            [SHELL, "-p", str(self.node().http), *arguments],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=30,
            cwd=self.scratch,
            env={"HOME": self.scratch, "PATH": os.environ["PATH"]},
        )
        assert done.returncode >= 0, "the shell was ended by signal %d" % -done.returncode
        return done.returncode == 0

    def write(self, name, data):
        with open(os.path.join(self.scratch, name), "wb") as file:
            file.write(data)
        return name

    def door_scripts(self):
        number, value = self.new_id(), self.text()
        data = self.encoded(self.sql(number, value))
        self.settle(number, value, True if self.shell("-f", self.write("script.sql", data)) else None, data)
        if self.rng.randrange(3) == 0:
            self.shell("-f", self.write("noise.sql", b"SELECT '" + self.noise()))

    def door_csv(self):
        end, separator = self.some("\n", "\r\n"), self.some(",", ";", "\t")
        rows = {self.new_id(): "x" + self.text() for _ in range(self.rng.randrange(1, 5))}
        lines = ["id" + separator + "v"] + [
            '%d%s"%s"' % (number, separator, value.replace('"', '""')) for number, value in rows.items()
        ]
        data = self.encoded(end.join(lines) + end)
        if self.rng.randrange(3) == 0:
            return self.shell(
                "-e", ".import %s other --header" % self.write("rows.csv", self.some(self.mutated(data), self.noise()))
            )
        done = self.shell("-e", ".import %s kept --header" % self.write("rows.csv", data))
        for number, value in rows.items():
            self.settle(number, value, True if done else None, data)

    def door_peers(self):
        database = self.some(0, 0, self.side_id, self.side_id, self.rng.getrandbits(64))
        version = field(1, self.some(2, 2, 2, 1)) + b"\x41" + struct.pack("<Q", database) if database else field(1, 1)
        hello = frame(1, 0, version + field(2, self.some(1, 2, 2, 2, 7)))
        kind = self.some(self.rng.randrange(44), self.rng.randrange(44), 41, 42)
        call = field(1, kind) + field(2, 1000) + field(3, self.noise(2000))
        frames = [
            frame(
                self.some(20, 20, 10, 21, 99),
                self.rng.randrange(3),
                self.some(call, call, self.noise(2000)),
                self.some(0, 0, 1),
            )
            for _ in range(3)
        ]
        data = hello + b"".join(frames)
        self.throw(
            self.node().raft,
            self.some(data, data, self.mutated(data), self.noise(), b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
        )

    # --- looking

    def node_rows(self, sql):
        return self.cluster.leader().rows(sql)

    def look(self):
        """What is there is what was taken; what nobody spoke of is there whole or not at all."""

        def ask():
            return {
                number: (kind, value) for number, kind, value in self.node_rows("SELECT id, typeof(v), v FROM kept")
            }

        found = wait_for(ask, "an answer", 30) if self.kept else {}
        for number, value in self.open.items():
            if number in found:
                self.kept[number] = value
        self.open.clear()
        for number, value in self.kept.items():
            sent = self.sent[number][:500]
            assert number in found, "row %d was acknowledged and is gone: %r, sent as %r" % (number, value, sent)
            assert found[number][1] == value, "row %d holds %r, it was %r, sent as %r" % (
                number,
                found[number],
                value,
                sent,
            )
        foreign = set(found) - set(self.kept)
        assert not foreign, "rows that nobody was told of: %s" % {number: found[number] for number in list(foreign)[:5]}

    def check_nodes(self):
        for node in self.cluster.nodes:
            assert node.alive(), "%s ended with %s:\n%s" % (node.id, node.process.returncode, node.log()[-3000:])
            noted = node.json("GET", "/debug/vars?key=process")["process"]["num_exceptions"]
            assert noted == 0, "%s met %d exceptions:\n%s" % (
                node.id,
                noted,
                "\n".join(x for x in node.log().splitlines() if "exception" in x)[-3000:],
            )


def run(seed, seconds, wanted):
    print("seed %d" % seed, flush=True)
    rng = random.Random(seed)
    with tempfile.TemporaryDirectory(prefix="doors-") as scratch, Cluster(3, SHORT_TIMEOUTS) as cluster:
        cluster.start()
        create(cluster.leader(), "side", "CREATE TABLE kept AS SELECT 'side' AS v")
        doors = Doors(cluster, rng, scratch)
        cluster.leader().execute("CREATE TABLE kept(id INTEGER PRIMARY KEY, v)")
        for _ in range(20):
            doors.door_values()
        names = [name for name in dir(Doors) if name.startswith("door_") and (not wanted or name[5:] in wanted)]
        counts, end, step = dict.fromkeys(names, 0), time.monotonic() + seconds, 0
        while time.monotonic() < end:
            step += 1
            name = rng.choice(names)
            counts[name] += 1
            try:
                getattr(doors, name)()
                if step % 20 == 0:
                    doors.check_nodes()
                    doors.look()
            except Exception:
                print("at step %d: %s" % (step, name), flush=True)
                doors.check_nodes()
                raise
        doors.check_nodes()
        doors.look()
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.wait_ready()
        doors.look()
        assert_equal_databases(cluster)
        assert rows_of(cluster.any(), "side", "SELECT * FROM kept") == [["side"]]
    print(
        "doors: %d steps: %s; %d rows"
        % (step, ", ".join("%s %d" % (name[5:], count) for name, count in counts.items()), len(doors.kept))
    )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=COMMIT_SEED)
    parser.add_argument("--seconds", type=float, default=25)
    parser.add_argument("doors", nargs="*", metavar="door")
    options = parser.parse_args()
    run(options.seed, options.seconds, options.doors)
    print("doors: 1 passed, 0 failed")

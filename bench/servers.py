"""Nodes to measure: real processes on this machine, each with a folder of its own."""

import glob
import http.client
import json
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from typing import Any

from security import Login, Security

TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
BIN = os.environ.get("RQ_BIN") or os.path.join(TOP, "build/release/bin")
CLIENTS = os.path.join(TOP, os.environ.get("RQLITE_CLIENTS") or "clients")  # the drivers that are measured
TICKS = os.sysconf("SC_CLK_TCK")


def free_port(consecutive: int = 1) -> int:
    """Below those that the system gives to clients: thousands of connections would take it in the meantime."""
    while True:
        port = random.randrange(10000, 30000)
        try:
            for one in range(port, port + consecutive):
                with socket.socket() as s:
                    s.bind(("127.0.0.1", one))
            return port
        except OSError:
            pass


def process_cpu_seconds(pid: int) -> float:
    """Of all threads. /proc has only ticks of 10 ms, so this reads the clock that clock_getcpuclockid returns."""
    return time.clock_gettime(~pid << 3 | 2)


def wait_for(condition: Callable[[], bool], what: str, seconds: float = 60) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise RuntimeError("waited %d s in vain: %s" % (seconds, what))
        time.sleep(0.002)


def wait_until_idle(cpu_seconds: Callable[[], float], copies: int = 0) -> None:
    """Waits until the servers use less than an eighth of a core, so that their background work is not in the next row.

    Each copy of a named database may use another 1 % for its heartbeats and timers, which never end.
    """

    def idle() -> bool:
        before = cpu_seconds()
        time.sleep(0.2)
        return cpu_seconds() - before < 0.2 * (0.125 + 0.01 * copies)

    wait_for(idle, "for the servers to become idle")


class Node:
    def __init__(self, binary: str, folder: str, *flags: str, security: Login | None = None) -> None:
        self.binary, self.folder, self.security = binary, folder, security
        self.flags = (*flags, *security.flags()) if security else flags
        self.headers = {"Authorization": security.authorization} if security else {}
        self.environment: dict[str, str] = {}  # in addition to ours
        self.http, self.raft = free_port(), free_port()
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, join: "Node | None" = None) -> float:
        """Seconds until it is ready."""
        begun = time.monotonic()
        self.launch(join)
        wait_for(self.ready, "for %s to be ready" % self.folder, 600)
        return time.monotonic() - begun

    def launch(self, join: "Node | None" = None) -> None:
        command = [self.binary, "-node-id", os.path.basename(self.folder), *self.flags]
        command += ["-http-addr", "127.0.0.1:%d" % self.http, "-raft-addr", "127.0.0.1:%d" % self.raft]
        if join:
            command += ["-join", "127.0.0.1:%d" % join.raft]
        with open(self.folder + ".log", "ab") as log:
            environment = os.environ | self.environment
            self.process = subprocess.Popen([*command, self.folder], stdout=log, stderr=log, env=environment)

    def ready(self, path: str = "/readyz") -> bool:
        if self.process is None or self.process.poll() is not None:
            with open(self.folder + ".log") as log:
                raise RuntimeError("%s ended: %s" % (self.binary, log.read()[-500:]))
        try:
            return self.ask("GET", path)[0] == 200
        except OSError:
            return False

    def ask(self, method: str, path: str, body: str | None = None, seconds: float = 600) -> tuple[int, bytes]:
        connection = http.client.HTTPConnection("127.0.0.1", self.http, timeout=seconds)
        if self.security:
            context = self.security.context
            connection = http.client.HTTPSConnection("127.0.0.1", self.http, timeout=seconds, context=context)
        try:
            content_type = {"Content-Type": "application/json"} if body else {}
            connection.request(method, path, body, self.headers | content_type)
            answer = connection.getresponse()
            return answer.status, answer.read()
        finally:
            connection.close()

    def sql(self, *statements: Any, path: str = "/db/execute") -> list[Any]:
        """What a request comes to; the run ends if any statement fails."""
        status, answer = self.ask("POST", path, json.dumps(statements))
        if status != 200 or b'"error"' in answer:
            raise RuntimeError("%s: %d %s" % (path, status, answer[:500].decode(errors="replace")))
        results: list[Any] = json.loads(answer)["results"]
        return results

    def _proc(self, name: str) -> str:
        assert self.process
        with open("/proc/%d/%s" % (self.process.pid, name)) as f:
            return f.read()

    def cpu_seconds(self) -> float:
        assert self.process
        return process_cpu_seconds(self.process.pid)

    def memory_mb(self) -> float:
        """Its own: without the program and the mapped database, which the system may drop."""
        found = re.search(r"RssAnon:\s+(\d+)", self._proc("status"))
        assert found
        return int(found.group(1)) / 1024

    def descriptors(self) -> list[str]:
        assert self.process
        folder = "/proc/%d/fd/" % self.process.pid
        return [folder + name for name in os.listdir(folder)]

    def threads(self) -> int:
        assert self.process
        return len(os.listdir("/proc/%d/task" % self.process.pid))

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        if self.process:
            self.process.send_signal(how)
            self.process.wait()
            self.process = None


class Cluster:
    """Nodes that replicate to each other; the first one leads."""

    def __init__(self, binary: str, folder: str, size: int = 1, *flags: str, secure: bool = False) -> None:
        os.makedirs(folder)
        self.folder = folder
        security = Security(folder) if secure else None
        self.nodes = [Node(binary, os.path.join(folder, "n%d" % i), *flags, security=security) for i in range(size)]
        self.leader, self.follower = self.nodes[0], self.nodes[-1]
        self.leader.start()
        for node in self.nodes[1:]:
            node.start(join=self.leader)

    def cpu_seconds(self) -> float:
        return sum(node.cpu_seconds() for node in self.nodes)

    def settle(self) -> None:
        """Completes the deferred work of earlier writes."""
        os.sync()
        wait_until_idle(self.cpu_seconds, len(glob.glob("*/databases/*/", root_dir=self.folder)))

    def restart(self) -> float:
        """Stops all nodes together, starts them together, and returns the seconds from the start until all are ready.

        Any node may be the leader afterward.
        """
        processes = [node.process for node in self.nodes if node.process]
        for process in processes:
            process.terminate()
        for process in processes:
            process.wait()
        start = time.monotonic()
        for node in self.nodes:
            node.launch()
        for node in self.nodes:
            wait_for(node.ready, "for %s to be ready" % node.folder)
        return time.monotonic() - start

    def stop(self) -> None:
        for node in self.nodes:
            node.stop()

    def remove(self) -> None:
        self.stop()
        shutil.rmtree(self.folder)

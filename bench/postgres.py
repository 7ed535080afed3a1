"""Debian's PostgreSQL as a baseline: a primary and two synchronous standbys on loopback TCP, driven by pgbench.

A commit is acknowledged when the primary and one standby have synced it (`ANY 1`, `synchronous_commit = on`,
`fsync = on`). pgbench uses one thread, prepared statements and READ COMMITTED. Its first second is a warm-up, because
new backends have cold caches.

The other settings favor PostgreSQL. The data fits in `shared_buffers` (1 GB). Checkpoints and autovacuum never run
during a measurement, so they neither slow PostgreSQL down nor disturb another system's measurement. Instead, each run
is followed by VACUUM ANALYZE, and the standbys replay everything before the benchmark continues.
"""

import contextlib
import glob
import os
import pwd
import secrets
import shutil
import signal
import subprocess
import tempfile
import time

from load import WARMUP_SECONDS, Outcome, children_seconds, watch_stalls
from security import Security
from servers import TICKS, TOP, free_port, process_cpu_seconds, wait_for, wait_until_idle

PROGRAMS = "usr/lib/postgresql/*/bin"
UNPACKED = os.path.join(TOP, "build/debian/postgresql")  # by ./dev bench, if the package is not installed
STANDBYS = ("standby1", "standby2")
SETTINGS = """
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
fsync = on
synchronous_commit = on
shared_buffers = 1GB
checkpoint_timeout = 1d
max_wal_size = 16GB
autovacuum = off
jit = off
"""


def find_programs(root: str) -> str:
    """The directory of the newest server under `root`; empty if there is none."""
    return os.path.dirname(max(glob.glob(os.path.join(glob.escape(root), PROGRAMS, "postgres")), default=""))


class Postgres:
    """Call stop() even if start() fails. The servers run as `nobody` if the caller is root."""

    def __init__(self, folder: str, tls: bool = False, alone: bool = False, settings: str = "") -> None:
        self.folder, self.tls, self.settings = folder, tls, settings
        self.standbys = () if alone else STANDBYS
        self.certificate = ""  # with TLS, after start()
        self.programs = find_programs("/")
        self.account = pwd.getpwnam("nobody") if os.geteuid() == 0 else None
        self.servers: dict[int, subprocess.Popen[bytes]] = {}  # by port; the primary is first
        self.port = free_port()
        self.environment = {
            "PATH": os.defpath,
            "PGHOST": "127.0.0.1",
            "PGPORT": str(self.port),
            "PGUSER": "postgres",
            "PGDATABASE": "postgres",
            "PGPASSWORD": secrets.token_hex(16),  # other local users must not get a superuser session
        }

    def start(self, replication_port: int | None = None) -> None:
        """The standbys connect to `replication_port`, if a relay to the primary listens there."""
        self._prepare_folder()
        password = self.environment["PGPASSWORD"]
        with open(os.path.join(self.folder, "password"), "w") as file:
            file.write(password)
        self.run("initdb", "--no-sync", "--no-locale", "-U", "postgres", "-A", "md5", "--pwfile=password", "primary")
        with open(os.path.join(self.folder, "primary/postgresql.conf"), "a") as file:
            file.write(SETTINGS + self.settings + (self._tls_settings() if self.tls else ""))
            if self.standbys:
                file.write(f"synchronous_standby_names = 'ANY 1 ({', '.join(self.standbys)})'\n")
        self._start_server("primary", self.port)
        source = f"--port={replication_port or self.port}"
        for name in self.standbys:
            self.run("pg_basebackup", source, "--no-sync", "--checkpoint=fast", "-R", "-C", "--slot", name, "-D", name)
            self._start_server(name, free_port())
        wait_for(lambda: self._count_standbys("true") == len(self.standbys), "for the synchronous standbys")

    def _tls_settings(self) -> str:
        """The standbys prefer TLS, so they use it too."""
        security = Security(self.folder)
        self.certificate = security.certificate
        shutil.chown(security.key, os.stat(self.folder).st_uid)
        return f"ssl = on\nssl_cert_file = '{security.certificate}'\nssl_key_file = '{security.key}'\n"

    def url(self, port: int | None = None) -> str:
        mode = f"verify-full&sslrootcert={self.certificate}" if self.tls else "disable"
        password = self.environment["PGPASSWORD"]
        return f"postgresql://postgres:{password}@127.0.0.1:{port or self.port}/postgres?sslmode={mode}"

    def django_settings(self) -> dict[str, object]:
        login = {name: self.environment["PG" + name] for name in ("HOST", "PORT", "USER", "PASSWORD")}
        options = {"sslmode": "require" if self.tls else "disable"}
        return {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "OPTIONS": options, **login}

    def _prepare_folder(self) -> None:
        os.mkdir(self.folder, 0o700)
        if self.account:
            os.chown(self.folder, self.account.pw_uid, self.account.pw_gid)
        if self.programs:
            return
        if not os.path.isdir(UNPACKED):
            raise RuntimeError("PostgreSQL was not found; run ./dev bench, which downloads it")
        # `nobody` may be unable to read the source tree.
        copy = shutil.copytree(UNPACKED, os.path.join(self.folder, "package"), symlinks=True)
        self.programs = find_programs(copy)

    def _spawn(self, program: str, *arguments: str, output: int) -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            [os.path.join(self.programs, program), *arguments],
            cwd=self.folder,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            user=self.account.pw_uid if self.account else None,
            group=self.account.pw_gid if self.account else None,
            extra_groups=[] if self.account else None,
        )

    def _start_server(self, name: str, port: int) -> None:
        log_path = os.path.join(self.folder, name + ".log")
        with open(log_path, "wb") as log:  # a standby reports its cluster_name as its name in replication
            server = self._spawn("postgres", "-D", name, "-p", str(port), "--cluster_name=" + name, output=log.fileno())
        self.servers[port] = server

        def ready() -> bool:
            if server.poll() is not None:
                with open(log_path) as log:
                    raise RuntimeError(f"PostgreSQL ({name}) exited: {log.read()[-1000:]}")
            return self._spawn("pg_isready", "-p", str(port), output=subprocess.DEVNULL).wait() == 0

        wait_for(ready, f"for PostgreSQL ({name}) to accept connections")

    def run(self, program: str, *arguments: str) -> str:
        """Runs one of PostgreSQL's programs and returns its output."""
        with self._spawn(program, *arguments, output=subprocess.PIPE) as process:
            try:
                output = process.communicate()[0].decode(errors="replace")
            finally:
                process.kill()  # only has an effect if the benchmark is interrupted
        if process.returncode != 0:
            hint = ""
            if self.account and "Permission denied" in output:
                hint = f"\nThe user nobody needs access to {self.folder}; choose another directory with --dir."
            raise RuntimeError(f"{program} failed: {output[-1000:]}{hint}")
        return output

    def sql(self, statement: str, port: int | None = None) -> list[str]:
        """Returns the columns of a single row."""
        return self.run("psql", "-XAtq", "-p", str(port or self.port), "-c", statement).strip().split("|")

    def _count_standbys(self, condition: str) -> int:
        return int(self.sql(f"SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum' AND {condition}")[0])

    def settle(self) -> None:
        """Completes the deferred work of earlier writes."""
        self.sql("VACUUM ANALYZE")
        position = self.sql("SELECT pg_current_wal_flush_lsn()")[0]
        for port in list(self.servers)[1:]:
            self._wait_for_replay(port, position)
        os.sync()
        wait_until_idle(self.cpu_seconds)

    def _wait_for_replay(self, port: int, position: str) -> None:
        query = f"SELECT pg_last_wal_replay_lsn() >= '{position}'"
        wait_for(lambda: self.sql(query, port) == ["t"], "for a standby to replay the WAL")

    def cpu_seconds(self) -> float:
        """The CPU time of all servers, including their backends that have exited."""
        postmasters = [server.pid for server in self.servers.values()]
        while True:
            ticks = sum(map(ticks_of_exited_children, postmasters))
            seconds = sum(map(process_cpu_seconds, postmasters)) + cpu_seconds_of_children(postmasters)
            # The time of a backend that exits during the scan moves to its parent, and may be missing from both sums.
            if ticks == sum(map(ticks_of_exited_children, postmasters)):
                return seconds + ticks / TICKS

    def pgbench(self, script: str, clients: int, seconds: int, *options: str) -> tuple[Outcome, int]:
        """Returns the measurement and the number of commits, which includes those of the warm-up."""
        with tempfile.TemporaryDirectory(dir=self.folder) as scratch:
            shutil.chown(scratch, os.stat(self.folder).st_uid)
            with open(os.path.join(scratch, "script"), "w") as file:
                file.write(script)
            arguments = ["-n", "-M", "prepared", "-j", "1", "-c", str(clients), "-T", str(WARMUP_SECONDS + seconds)]
            arguments += ["-f", file.name, "--log", "--log-prefix", os.path.join(scratch, "log"), *options]
            with watch_stalls() as stalls:
                cpu, generator, start = self.cpu_seconds(), children_seconds(), time.monotonic()
                self.run("pgbench", *arguments)
                elapsed = time.monotonic() - start
                cpu, generator = self.cpu_seconds() - cpu, children_seconds() - generator
            (log_path,) = glob.glob(os.path.join(glob.escape(scratch), "log.*"))
            commits = read_transaction_log(log_path)
        end = max(finished - latency for finished, latency in commits)  # no transaction starts after the time limit
        latencies = sorted(latency for finished, latency in commits if end - seconds * 1_000_000 < finished <= end)
        p50, p99, longest = (latencies[(len(latencies) - 1) * percent // 100] / 1000 for percent in (50, 99, 100))
        outcome = Outcome(len(latencies) / seconds, p50_ms=p50, p99_ms=p99, longest_ms=longest)
        outcome.cpu_us = cpu * 1e6 / len(commits)
        outcome.client, outcome.still_ms = generator / elapsed, stalls.ms / elapsed
        self.settle()
        return outcome, len(commits)

    def stop(self) -> None:
        """An immediate shutdown, because the data is discarded."""
        for server in self.servers.values():
            server.send_signal(signal.SIGQUIT)
        for server in self.servers.values():
            server.wait()
        self.servers.clear()


def stat_fields(pid: int) -> list[str]:
    """Those of /proc/PID/stat that follow the command's name."""
    with open(f"/proc/{pid}/stat") as file:
        return file.read().rsplit(")", 1)[1].split()


def ticks_of_exited_children(pid: int) -> int:
    return sum(map(int, stat_fields(pid)[13:15]))  # cutime and cstime


def cpu_seconds_of_children(parents: list[int]) -> float:
    """Of those that their parent has not yet waited for."""
    seconds = 0.0
    for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
        with contextlib.suppress(OSError):  # the process has exited
            if int(stat_fields(pid)[1]) in parents:
                seconds += process_cpu_seconds(pid)
    return seconds


def read_transaction_log(path: str) -> list[tuple[int, int]]:
    """Returns each transaction's completion time and latency in microseconds. A failed one raises ValueError."""
    with open(path) as log:
        return [(int(fields[4]) * 1_000_000 + int(fields[5]), int(fields[2])) for fields in map(str.split, log)]

"""Machines and containers in systemd-nspawn, on a bridge that reaches nothing else. The host need not run systemd.

Call isolate() first, as root. Mounts and networks then end with the process.
"""

import contextlib
import ctypes
import os
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "cluster"))
from harness import wait_for

CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
NSPAWN = ["systemd-nspawn", "-q", "--register=no", "--keep-unit", "--link-journal=no", "--timezone=off"]
NSPAWN += ["--resolv-conf=off"]
PATH = "/usr/sbin:/usr/bin:/sbin:/bin"


def run(*command, status=0, **options):
    """Returns both outputs. `status`: the expected one, or None for any."""
    done = subprocess.run(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=900, check=False, **options
    )
    assert status is None or done.returncode == status, f"{command}: status {done.returncode}\n{done.stdout}"
    return done.stdout


def isolate():
    assert ctypes.CDLL(None).unshare(CLONE_NEWNS | CLONE_NEWNET) == 0
    script = """mount --make-rprivate /
        for directory in /run/systemd /run/netns; do mkdir -p $directory; mount -t tmpfs none $directory; done
        ip link set lo up; ip link add bridge0 type bridge; ip addr add 10.48.0.254/24 dev bridge0
        ip link set bridge0 up"""
    run("sh", "-ec", script)


def address(number):
    return f"10.48.0.{number}"


class Guest(contextlib.ExitStack):
    """A writable overlay of `image` with a network of its own. Leaving it kills what runs there."""

    def __init__(self, name, number, image, directory):
        super().__init__()
        self.name, self.directory, self.process = name, directory / name, None
        self.root = self.directory / "root"
        script = f"""mkdir -p root upper work
            mount -t overlay overlay -o lowerdir={image},upperdir=upper,workdir=work root
            ip netns add {name}; ip link add v{number} type veth peer name eth0 netns {name}
            ip link set v{number} master bridge0 up
            ip -n {name} addr add {address(number)}/24 dev eth0; ip -n {name} link set eth0 up
            ip -n {name} link set lo up"""
        self.directory.mkdir()
        run("sh", "-ec", script, cwd=self.directory)
        self.callback(run, "sh", "-c", f"ip link del v{number}; ip netns del {name}; umount -l {self.root}")
        roots = [Path("/sys/fs/cgroup", one) for one in ("systemd", "unified", ".")]
        self.groups = [one / f"rq-{os.getpid()}-{name}" for one in roots if (one / "cgroup.procs").exists()]
        self.callback(self._remove_groups)
        self.callback(self.kill)

    def _remove_groups(self):
        for group in self.groups:
            run("find", group, "-depth", "-type", "d", "-delete", status=None)

    def start(self, *arguments):
        self._remove_groups()
        enter = "".join(f"mkdir -p {group}; echo $$ > {group}/cgroup.procs; " for group in self.groups)
        command = [*NSPAWN, "-M", self.name, "-D", self.root, f"--network-namespace-path=/run/netns/{self.name}"]
        with (self.directory / "log").open("a") as log:
            self.process = subprocess.Popen(
                ["sh", "-ec", enter + 'exec "$@"', "sh", *command, *arguments],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def log(self):
        return (self.directory / "log").read_text(errors="replace")

    def init(self):
        """Its process 1, once that has left nspawn."""

        def find():
            assert self.process.poll() is None, self.log()
            for pid in Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split():
                with contextlib.suppress(OSError):
                    if Path(f"/proc/{pid}/comm").read_text().strip() in ("systemd", "rqlited"):
                        return int(pid)
            return None

        return wait_for(find, f"the start of {self.name}")

    def enter(self):
        return ["nsenter", "-t", str(self.init()), "-a", "-r", "-w", "env", "-i", f"PATH={PATH}"]

    def sh(self, script, status=0, **options):
        return run(*self.enter(), "sh", "-ec", script, status=status, **options)

    def kill(self, signal=9):
        """Returns the exit status of process 1."""
        if self.process is None or self.process.poll() is not None:
            return None
        os.kill(self.init(), signal)
        return self.process.wait(60)

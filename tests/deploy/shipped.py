#!/usr/bin/env python3
"""Runs the Debian package under real systemd, and the image's entrypoint with the arguments of the examples.

usage: shipped.py MIRROR [TEST...], as root, after ./dev package. No container runtime or kubelet is involved: the image
is a minimal Debian with the last stage of the Dockerfile, and /etc/hosts stands in for DNS.
"""

import contextlib
import functools
import hashlib
import json
import os
import re
import shlex
import shutil
import signal
import sys
import tempfile
from pathlib import Path

import yaml
from nspawn import Guest, address, isolate, run

from harness import run_tests, wait_for  # isort: skip

TOP = Path(__file__).resolve().parents[2]
IMAGES = TOP / "build/shipped"
DOCKERFILE = (TOP / "packaging/docker/Dockerfile").read_text().replace("\\\n", " ").rpartition("\nFROM ")[2]
USER = re.search(r"^USER (\d+):(\d+)$", DOCKERFILE, re.M).groups()
DOCTOR = "sudo -u rqlite rqlited doctor -config /etc/rqlite/rqlited.toml"


@functools.cache
def package():
    [found] = (TOP / "build/release/package").glob(f"rqlite_*_{run('dpkg', '--print-architecture').strip()}.deb")
    return found


def build_image(name, mirror, script):
    """Cached for as long as `script` stays the same."""
    base, image = IMAGES / "base", IMAGES / f"{name}-{hashlib.sha256(script.encode()).hexdigest()[:8]}"
    unfinished = IMAGES / "unfinished"
    IMAGES.mkdir(parents=True, exist_ok=True)
    run("rm", "-rf", "--one-file-system", unfinished)
    if not base.exists():
        run("unshare", "-m", "debootstrap", "--variant=minbase", "bookworm", unfinished, mirror)
        unfinished.rename(base)
    if not image.exists():
        run("cp", "-a", base, unfinished)
        run("cp", "-L", "/etc/resolv.conf", "/etc/hosts", unfinished / "etc")
        run("chroot", unfinished, "sh", "-ec", script, env=os.environ | {"DEBIAN_FRONTEND": "noninteractive"})
        (unfinished / "etc/resolv.conf").write_text("")
        unfinished.rename(image)
    return image


def assert_no_warning(report):
    # A guest has the clock of the host, and the machines share no storage for backups.
    assert not re.search(r"\[BAD!\]|\[warn\] (?!clock: .* not synchronized|.*no backups)", report), report
    assert "the node is ready" in report, report


class Site(contextlib.ExitStack):
    """A workstation, whose `ssh` enters the machines db1 to db4."""

    def __enter__(self):
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(dir=IMAGES)))
        self.hosts = "127.0.0.1 localhost\n" + "".join(f"{address(n)} db{n}\n" for n in range(1, 5))
        self.machines = {}
        run("dpkg-deb", "-x", package(), self.directory)
        (self.directory / "hosts").write_text(self.hosts)
        run("mount", "--bind", self.directory / "hosts", "/etc/hosts")
        self.callback(run, "umount", "/etc/hosts")
        ssh = self.directory / "usr/bin/ssh"
        ssh.write_text(f'#!/bin/sh\nenter=$(cat "{self.directory}/$1/enter"); shift; exec $enter sh -c "$*"\n')
        ssh.chmod(0o755)
        return self

    def boot(self, number):
        name = f"db{number}"
        machine = self.machines[name] = self.enter_context(Guest(name, number, MACHINE, self.directory))
        (machine.root / "etc/hostname").write_text(name)
        (machine.root / "etc/hosts").write_text(self.hosts.replace(address(number), "127.0.1.1"))  # as Debian does
        shutil.copy(package(), machine.root / "rqlite.deb")
        self.power_on(machine)
        machine.sh("dpkg -i /rqlite.deb")
        return machine

    def power_on(self, machine):
        machine.start("--console=passive", "--boot")
        wait_for(lambda: machine.sh("systemctl is-system-running", None).strip() in ("running", "degraded"), "a boot")
        (machine.directory / "enter").write_text(" ".join(machine.enter()))

    def type(self, command, status=0):
        path = f"{self.directory}/usr/bin:{os.environ['PATH']}"
        return run("bash", "-eo", "pipefail", "-c", command, status=status, cwd=self.directory, env={"PATH": path})

    def init(self, flags):
        """Runs `rqlited init`, and the commands for installing that it prints."""
        steps = self.type(f"rqlited init -o cluster {flags}")
        for command in re.findall(r"^  (tar .*)$", steps, re.M):
            self.type(command)

    def sql(self, text, status=0):
        return self.type(f"rqlite --profile cluster/admin.toml -m list -e {shlex.quote(text)}", status)

    def wait_healthy(self):
        wait_for(lambda: self.sql(".cluster", None).count("|ok\n") == 3, "three healthy nodes", 60, 0.2)


def test_the_manual_leads_to_a_secure_cluster_in_five_commands_and_replaces_a_machine():
    five, replace = re.findall(r"```sh\n(.*?) *```", (TOP / "docs/operate/setup.md").read_text(), re.S)[:2]
    assert len(five.splitlines()) == 5
    with Site() as site:
        for number in range(1, 5):
            site.boot(number)
        assert_no_warning(site.type(re.sub(r" -backup \S+", "", five)))
        site.sql("CREATE TABLE t(v); INSERT INTO t VALUES(4711)")

        site.machines.pop("db3").kill()
        site.type(replace)
        site.wait_healthy()
        assert "4711" in site.type("rqlite --profile cluster/admin.toml -H db4 --consistency none -e 'SELECT v FROM t'")

        site.machines["db1"].kill()
        site.power_on(site.machines["db1"])
        site.wait_healthy()
        processes = [machine.sh("systemctl show -p MainPID rqlited") for machine in site.machines.values()]
        site.init("-renew")
        site.init("-remove-user app")
        assert processes == [machine.sh("systemctl show -p MainPID rqlited") for machine in site.machines.values()]
        site.wait_healthy()
        for machine in site.machines.values():
            assert_no_warning(machine.sh(DOCTOR))
            assert machine.sh("stat -c %a /etc/rqlite/* | sort -u") == "600\n"


def test_the_installer_and_the_unit_report_mistakes():
    with Site() as site:
        machine = site.boot(1)
        assert machine.sh("systemd-analyze verify rqlited.service") == ""
        assert machine.sh("systemctl show -p OOMPolicy rqlited") == "OOMPolicy=continue\n"
        machine.sh("install -d -o rqlite /srv/history /srv/other")
        (site.directory / "history.json").write_text('{"type": "file", "sub": {"dir": "/srv/history"}}')
        site.init("-hosts db1 -history history.json")
        wait_for(lambda: "ERR" not in site.sql("CREATE TABLE t(v)", None), "a leader")
        site.sql(".sync")
        machine.sh("systemctl kill --signal=QUIT rqlited")
        wait_for(lambda: "rq::replica::" in machine.sh("journalctl -u rqlited"), "names from the separate symbols")
        machine.sh("systemctl restart rqlited")

        def install(directory, flags="", status=1):
            return site.type(f"tar -C {directory} -cf - . | ssh db1 sudo rqlite-install {flags}", status)

        site.type("rqlited init -o other -hosts db1,db2")
        assert "directory of one node" in install("cluster")
        assert "belongs to node n1, not to n2" in install("other/n2", "--force")
        assert "of another cluster" in install("other/n1")
        for mistake, cause in (
            ("echo 'wach = true' >> rqlited.toml", 'did you mean "watch"'),
            ("echo '[{' > users.json", "users file"),
            ("rm node.pem", "node.pem"),
            ("cp ../other/n1/node.key .", "node.key"),
            ("sed -i s,rqlite/data,rqlite/dat, rqlited.toml", "to start without that data"),
            ("sed -i s,/srv,/absent, service.conf", "/absent/history does not exist"),
        ):
            site.type(f"rm -rf wrong; cp -r cluster/n1 wrong; cd wrong; {mistake}")
            assert cause in (output := install("wrong")), output
        assert "cannot be examined" in machine.sh("sudo -u nobody rqlited doctor /var/lib/rqlite/data", 1)
        machine.sh("echo >> /etc/rqlite/users.json")
        assert "users.json was edited on this machine" in install("cluster/n1")
        install("cluster/n1", "--force", 0)

        machine.sh("echo RQLITED_DATA_DIR=/srv/other >> /etc/default/rqlited; ! systemctl restart rqlited")
        wait_for(lambda: "ReadWritePaths=" in machine.sh("journalctl -u rqlited"), "advice in the log")
        machine.sh("sed -i '$d' /etc/default/rqlited; systemctl restart rqlited; dpkg -i /rqlite.deb")
        wait_for(lambda: "ERR" not in site.sql("SELECT * FROM t", None), "the table after an upgrade")
        machine.sh("dpkg --purge rqlite; ! systemctl is-active rqlited; test -f /var/lib/rqlite/data/db.sqlite")


class Container(Guest):
    def __init__(self, number, directory, domain, arguments, environment):
        super().__init__(f"rqlite-{number - 1}", number, CONTAINER, directory)
        self.address, self.volume = address(number), self.directory / "volume"
        self.arguments, self.environment = arguments, environment
        hosts = "".join(f"{address(n + 1)} rqlite-{n}{domain} rqlite-{n} rqlite-nodes\n" for n in range(3))
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost\n" + hosts)
        run("dpkg-deb", "-x", package(), self.directory / "package")
        for program in [*(self.directory / "package/usr/bin").iterdir(), TOP / "packaging/docker/docker-entrypoint.sh"]:
            shutil.copy(program, self.root / "bin")

    def launch(self):
        run("install", "-d", "-o", USER[0], "-g", USER[1], self.volume)
        options = [f"--setenv={name}={value}" for name, value in self.environment.items()]
        options += ["--pipe", "--read-only", f"--bind={self.volume}:/rqlite/file", "--"]
        self.start(*options, *self.as_user(), "docker-entrypoint.sh", *self.arguments)

    def as_user(self):
        return ["setpriv", f"--reuid={USER[0]}", f"--regid={USER[1]}", "--clear-groups", "--no-new-privs"]

    def exec(self, *command, status=0, **options):
        return run(*self.enter(), *self.as_user(), *command, status=status, **options)


def exercise(containers, sql, is_ready):
    def wait_ready():
        wait_for(lambda: all(map(is_ready, containers)), "all containers to be ready", 90, 0.2)

    for container in containers:
        container.launch()
    wait_ready()
    sql(containers[0], "CREATE TABLE t(v); INSERT INTO t VALUES(4711)")
    assert containers[0].kill(signal.SIGTERM) == 0, containers[0].log()
    containers[0].launch()
    wait_ready()
    containers[1].kill()
    shutil.rmtree(containers[1].volume)
    containers[1].launch()
    wait_ready()
    assert all("4711" in sql(container, "SELECT v FROM t") for container in containers)
    return wait_ready


def test_the_containers_of_the_compose_example():
    services = yaml.safe_load((TOP / "examples/compose/compose.yaml").read_text())["services"]
    with tempfile.TemporaryDirectory(dir=IMAGES) as directory, contextlib.ExitStack() as stack:
        containers = [
            stack.enter_context(Container(number, Path(directory), "", service["command"], {}))
            for number, service in enumerate(services.values(), 1)
        ]
        health_check = shlex.join(services["rqlite-0"]["healthcheck"]["test"][1:])
        exercise(
            containers,
            lambda container, text: container.exec("rqlite", "-e", text),
            lambda container: "ready" in container.exec("sh", "-c", health_check + " && echo ready", status=None),
        )
        report = containers[2].exec("rqlited", "doctor", "/rqlite/file/data")
        assert "is in use, presumably by the running node" in report and "is free" not in report, report


def test_the_containers_of_the_kubernetes_example_and_their_recovery_from_quorum_loss():
    *_, stateful_set = yaml.safe_load_all((TOP / "examples/kubernetes/rqlite.yaml").read_text())
    [spec] = stateful_set["spec"]["template"]["spec"]["containers"]
    environment = {one["name"]: one["value"] for one in spec["env"] if "value" in one}
    environment["KUBERNETES_SERVICE_HOST"] = "unused"
    with tempfile.TemporaryDirectory(dir=IMAGES) as directory, contextlib.ExitStack() as stack:
        tls, pods = Path(directory, "tls"), []
        names = ",".join(["rqlite-nodes", *(f"rqlite-{n}.rqlite-nodes" for n in range(3))])
        run(TOP / "examples/three-nodes/make-certificates.sh", tls, names)
        secrets = {"tls/ca.pem": tls / "ca.pem", "users/users.json": TOP / "examples/three-nodes/users.json"}
        secrets |= {f"tls/node.{kind}": tls / f"rqlite-nodes.{kind}" for kind in ("pem", "key")}
        for n in range(3):
            arguments = [one.replace("$(POD)", f"rqlite-{n}") for one in spec["args"]]
            pods.append(stack.enter_context(Container(n + 1, Path(directory), ".rqlite-nodes", arguments, environment)))
            for name, source in secrets.items():
                run("install", "-D", "-m", "440", "-g", USER[1], source, pods[n].root / "etc/rqlite" / name)

        def sql(pod, text):
            access = ["-s", "https", "-c", "/etc/rqlite/tls/ca.pem", "-u", "app:change-me-app"]
            return pod.exec("rqlite", "-H", pod.name + ".rqlite-nodes", *access, "-e", text)

        def is_ready(pod):
            url = f"https://{pod.address}:4001{spec['readinessProbe']['httpGet']['path']}"
            return run("curl", "-sk", "-o", "/dev/null", "-w", "%{http_code}", url, status=None) == "200"

        wait_ready = exercise(pods, sql, is_ready)

        for pod in pods[1:]:
            pod.kill()
        for pod in pods[1:]:
            shutil.rmtree(pod.volume)
            pod.launch()
        wait_for(lambda: "docs/operate/recovery.md" in pods[0].log(), "advice in the survivor's log", 60, 0.2)
        peers = [{"id": "rqlite-0", "address": "rqlite-0.rqlite-nodes:4002"}]
        pods[0].exec("tee", "/rqlite/file/data/raft/peers.json", input=json.dumps(peers))
        pods[0].kill(signal.SIGTERM)
        pods[0].launch()
        wait_ready()
        assert all("4711" in sql(pod, "SELECT v FROM t") for pod in pods)


if __name__ == "__main__":
    debian = sys.argv.pop(1)
    tools = "apt-get update; apt-get install -y --no-install-recommends adduser init-system-helpers systemd dbus sudo"
    MACHINE = build_image("machine", debian, tools)
    CONTAINER = build_image("container", debian, re.search(r"^RUN (.*)$", DOCKERFILE, re.M)[1])
    isolate()
    run_tests("shipped", globals())

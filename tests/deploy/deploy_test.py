#!/usr/bin/env python3
"""What surrounds the programs: the container's entry script, the examples, the unit. With stubs where a container would
be needed.

usage: deploy_test.py [unittest arguments]     (RQLITED, RQLITE: the programs)
"""
import base64
import contextlib
import fcntl
import json
import os
import re
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.error
import urllib.request

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
RQLITED = os.environ.get("RQLITED", os.path.join(TOP, "build/release/bin/rqlited"))
RQLITE = os.environ.get("RQLITE", os.path.join(TOP, "build/release/bin/rqlite"))
ENTRY = os.path.join(TOP, "packaging/docker/docker-entrypoint.sh")
sys.path.insert(0, os.path.join(TOP, "tests/cluster"))
from ports import free_ports  # noqa: E402

PORT = free_ports(20)[0]


def known_flags():
    done = subprocess.run([RQLITED, "-h"], capture_output=True, text=True)
    return set(re.findall(r"^  -([a-z-]+)", done.stdout + done.stderr, re.M))


def status_of(command, environment):
    """Starts a node that listens on PORT, and returns its /status once it is ready."""
    process = subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    try:
        log = ""
        while "node HTTP API available" not in log:
            line = process.stderr.readline()
            assert line, log
            log += line
        with urllib.request.urlopen("http://127.0.0.1:%d/status" % PORT, timeout=20) as response:
            return json.load(response)
    finally:
        process.kill()
        process.communicate()


class Entrypoint(unittest.TestCase):
    """The script with an rqlited that prints its arguments."""

    def setUp(self):
        self.dir = tempfile.mkdtemp(prefix="rq-deploy-")
        self.addCleanup(shutil.rmtree, self.dir)
        for name, text in (
            ("rqlited", 'echo "$@"'),
            ("hostname", 'if [ "${1:-}" = -f ]; then echo pod.example; else echo pod; fi'),
            ("sleep", 'echo "sleep $1"'),
        ):
            path = os.path.join(self.dir, name)
            with open(path, "w") as f:
                f.write("#!/bin/sh\n" + text + "\n")
            os.chmod(path, 0o755)

    def entry(self, *arguments, **environment):
        return subprocess.run(
            ["sh", ENTRY, *arguments],
            capture_output=True,
            text=True,
            timeout=20,
            env={"PATH": self.dir + ":/usr/bin:/bin", **environment},
        )

    DEFAULTS = (
        "-defaults http-addr=0.0.0.0:4001,http-adv-addr=pod.example:4001,raft-addr=0.0.0.0:4002,"
        "raft-adv-addr=pod.example:4002,node-id=pod,data-dir=/rqlite/file/data"
    )

    def test_defaults(self):
        for arguments in ((), ("run",)):
            self.assertEqual(self.entry(*arguments).stdout, self.DEFAULTS + "\n")

    def test_settings(self):
        done = self.entry(
            "run",
            HTTP_ADDR="1:1",
            HTTP_ADV_ADDR="2:2",
            RAFT_ADDR="3:3",
            RAFT_ADV_ADDR="4:4",
            NODE_ID="five",
            ENABLE_FK="1",
            DATA_DIR="/six",
            START_DELAY="7",
        )
        self.assertEqual(
            done.stdout,
            "sleep 7\n-http-addr 1:1 -http-adv-addr 2:2 -raft-addr 3:3 -raft-adv-addr 4:4 -node-id five -fk /six\n",
        )

    def test_kubernetes_waits(self):
        self.assertTrue(self.entry(KUBERNETES_SERVICE_HOST="x").stdout.startswith("sleep 5\n"))
        self.assertTrue(self.entry(KUBERNETES_SERVICE_HOST="x", START_DELAY="1").stdout.startswith("sleep 1\n"))

    def test_a_stop_is_heard_before_the_server_runs(self):
        """As process 1 of a container, which gets no signal that it doesn't ask for."""
        if subprocess.run(["unshare", "-p", "-f", "true"], capture_output=True).returncode != 0:
            self.skipTest("no right to make namespaces")
        os.remove(os.path.join(self.dir, "sleep"))
        marks = os.path.join(self.dir, "asleep")
        with open(os.path.join(self.dir, "sleep"), "w") as f:
            f.write("#!/bin/sh\necho > %s\nexec /usr/bin/sleep $1\n" % marks)
        os.chmod(f.name, 0o755)
        process = subprocess.Popen(
            ["unshare", "-p", "-f", "sh", ENTRY],
            env={"PATH": self.dir + ":/usr/bin:/bin", "START_DELAY": "3600"},
            stdout=subprocess.DEVNULL,
        )
        try:
            end = time.monotonic() + 20
            while not os.path.exists(marks):
                self.assertLess(time.monotonic(), end, "it never waited")
                time.sleep(0.01)
            with open("/proc/%d/task/%d/children" % (process.pid, process.pid)) as f:
                first = int(f.read().split()[0])
            os.kill(first, signal.SIGTERM)
            self.assertEqual(process.wait(20), 0)
        finally:
            process.kill()
            process.wait()

    def test_arguments_win(self):
        done = self.entry(
            "-node-id=n",
            "--http-addr",
            "h:1",
            "-fk=false",
            "-join",
            "a b",
            NODE_ID="other",
            HTTP_ADDR="other",
            ENABLE_FK="1",
        )
        self.assertEqual(
            done.stdout,
            "-defaults http-adv-addr=pod.example:4001,raft-addr=0.0.0.0:4002,raft-adv-addr=pod.example:4002,"
            "data-dir=/rqlite/file/data -node-id=n --http-addr h:1 -fk=false -join a b\n",
        )
        self.assertEqual(self.entry("run", "-fk").stdout, self.DEFAULTS + " -fk\n")
        self.assertEqual(self.entry("-data-dir", "/a", DATA_DIR="/b").stdout, self.DEFAULTS + " -data-dir /a\n")

    def test_other_commands_are_executed(self):
        self.assertEqual(self.entry("echo", "a b").stdout, "a b\n")
        self.assertEqual(self.entry("sh", "-c", "exit 7").returncode, 7)

    def test_extensions(self):
        self.assertEqual(
            self.entry(CUSTOM_SQLITE_EXTENSIONS_PATH="/x").stdout,
            self.DEFAULTS + " -extensions-path /x\n",
        )
        done = self.entry(SQLITE_EXTENSIONS="nope, other")
        self.assertEqual((done.returncode, done.stderr.splitlines()[0]), (1, "SQLite extension nope does not exist"))
        self.assertIn("no /opt/extensions/nope.zip", done.stderr)
        done = self.entry("-extensions-path", "/y", CUSTOM_SQLITE_EXTENSIONS_PATH="/x")
        self.assertEqual(
            (done.returncode, done.stderr),
            (1, "Setting both -extensions-path and CUSTOM_SQLITE_EXTENSIONS_PATH is not allowed\n"),
        )

    def test_any_user_with_a_read_only_root(self):
        """As Kubernetes starts it: a user id without a name, a volume that belongs to root and the fsGroup, all else
        read-only."""
        if (
            shutil.which("setpriv") is None
            or subprocess.run(["unshare", "-m", "true"], capture_output=True).returncode != 0
        ):
            self.skipTest("no setpriv, or no right to make namespaces")
        for program, source in (("rqlited", RQLITED), ("entry", ENTRY)):  # the checkout may be closed to others
            shutil.copy(source, os.path.join(self.dir, program))
        os.chmod(self.dir, 0o755)
        volume = os.path.join(self.dir, "volume")
        os.mkdir(volume)
        try:
            os.chown(volume, 0, 2000)
        except OSError as error:
            self.skipTest("cannot give a directory to another group: %s" % error)
        os.chmod(volume, 0o2775)
        script = (
            'mount --make-rprivate / && mount --bind "$1" "$1" && mount -o remount,bind,ro / && shift && '
            'exec setpriv --reuid 54321 --regid 54321 --groups 2000 --no-new-privs --inh-caps=-all sh "$@"'
        )
        address, peers = "127.0.0.1:%d" % PORT, "127.0.0.1:%d" % (PORT + 1)
        process = subprocess.Popen(
            [
                "unshare",
                "-m",
                "sh",
                "-c",
                script,
                "sh",
                volume,
                os.path.join(self.dir, "entry"),
                "-http-addr",
                address,
                "-http-adv-addr",
                address,
                "-raft-addr",
                peers,
                "-raft-adv-addr",
                peers,
            ],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env={"PATH": self.dir + ":/usr/bin:/bin:/usr/sbin:/sbin", "DATA_DIR": volume + "/data"},
        )
        shown = ""
        try:
            while "is now Leader" not in shown:
                line = process.stdout.readline()
                self.assertTrue(line, shown)
                shown += line
            request = urllib.request.Request(
                "http://%s/db/execute" % address, b'["CREATE TABLE t(v)"]', {"Content-Type": "application/json"}
            )
            with urllib.request.urlopen(request, timeout=20) as answer:
                self.assertNotIn(b"error", answer.read())
            self.assertEqual(os.stat(volume + "/data").st_uid, 54321)
        finally:
            process.send_signal(signal.SIGTERM)
            process.stdout.read()
            process.stdout.close()
            self.assertEqual(process.wait(20), 0)

    def test_the_real_one_serves_and_stops(self):
        os.remove(os.path.join(self.dir, "rqlited"))
        os.symlink(RQLITED, os.path.join(self.dir, "rqlited"))
        os.remove(os.path.join(self.dir, "sleep"))
        data = os.path.join(self.dir, "data")
        process = subprocess.Popen(
            [
                "sh",
                ENTRY,
                "-http-addr",
                "127.0.0.1:%d" % PORT,
                "-http-adv-addr",
                "127.0.0.1:%d" % PORT,
                "-raft-addr",
                "127.0.0.1:%d" % (PORT + 1),
                "-raft-adv-addr",
                "127.0.0.1:%d" % (PORT + 1),
            ],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            env={"PATH": self.dir + ":/usr/bin:/bin", "DATA_DIR": data, "NODE_ID": "x"},
        )
        try:
            end = time.monotonic() + 30
            while True:
                try:
                    with urllib.request.urlopen("http://127.0.0.1:%d/readyz" % PORT) as answer:
                        self.assertEqual(answer.status, 200)
                        break
                except OSError:
                    self.assertLess(time.monotonic(), end, "it never became ready")
                    time.sleep(0.05)
            process.send_signal(signal.SIGTERM)  # the shell is gone: exec
            self.assertEqual(process.wait(10), 0)
        finally:
            process.kill()
            process.wait()

    def test_variables_and_file_override_the_defaults_of_the_image(self):
        os.remove(os.path.join(self.dir, "rqlited"))
        os.symlink(RQLITED, os.path.join(self.dir, "rqlited"))
        http, raft = "127.0.0.1:%d" % PORT, "127.0.0.1:%d" % (PORT + 1)
        with open(self.dir + "/node.toml", "w") as f:
            f.write('data-dir = "data"\nhttp-addr = "%s"\nraft = {addr = "%s", adv-addr = "%s"}' % (http, raft, raft))
        environment = {"PATH": self.dir + ":/usr/bin:/bin", "RQLITED_HTTP_ADV_ADDR": "public:80"}
        status = status_of(["sh", ENTRY, "-config", f.name], environment)
        store = status["store"]
        self.assertEqual((store["dir"], store["addr"], store["node_id"]), (self.dir + "/data", raft, "pod"))
        self.assertEqual(status["cluster"]["api_addr"], "public:80")
        done = self.entry("-join", "a:1,", "b:1")  # the stray word is not a data directory
        self.assertEqual(done.returncode, 2)
        self.assertIn('unexpected argument "b:1"', done.stderr)


class Examples(unittest.TestCase):
    def test_every_flag_exists(self):
        flags = known_flags()
        self.assertIn("bootstrap-expect", flags)
        for name in (
            "examples/compose/compose.yaml",
            "examples/kubernetes/rqlite.yaml",
            "examples/three-nodes/rqlited.default",
            "examples/three-nodes/run.sh",
            "packaging/debian/rqlited.default",
        ):
            with open(os.path.join(TOP, name)) as f:
                text = f.read()
            used = set(re.findall(r"(?:^|[ \"'])-([a-z]+(?:-[a-z]+)+)(?=[ =])", text, re.M))
            self.assertTrue(used, name)
            self.assertLessEqual(used - {"from-file"}, flags, name)

    def test_yaml(self):
        try:
            import yaml
        except ImportError:
            self.skipTest("no YAML parser here")
        with open(os.path.join(TOP, "examples/kubernetes/rqlite.yaml")) as f:
            kinds = [document["kind"] for document in yaml.safe_load_all(f)]
        self.assertEqual(kinds, ["Service", "Service", "PodDisruptionBudget", "StatefulSet"])

    def test_kubernetes(self):
        """Three pods' commands, as the YAML says, with the entry script and the example's users and certificates."""
        for program in ("openssl", "curl", "unshare"):
            if shutil.which(program) is None:
                self.skipTest("no " + program)
        if subprocess.run(["unshare", "-n", "-m", "true"], capture_output=True).returncode != 0:
            self.skipTest("no right to make namespaces")
        done = subprocess.run(
            ["unshare", "-n", "-m", sys.executable, os.path.abspath(__file__), "Pods.inside"],
            capture_output=True,
            text=True,
            timeout=200,
        )
        self.assertEqual(done.returncode, 0, done.stdout[-3000:] + done.stderr[-3000:])

    def test_users_of_the_example(self):
        with open(os.path.join(TOP, "examples/three-nodes/users.json")) as f:
            users = {user["username"]: user["perms"] for user in json.load(f)}
        self.assertEqual(users["nodes"], ["join"])

    def test_three_nodes(self):
        for program in ("openssl", "curl"):
            if shutil.which(program) is None:
                self.skipTest("no " + program)
        with tempfile.TemporaryDirectory(prefix="rq-deploy-") as folder:
            process = subprocess.Popen(
                [os.path.join(TOP, "examples/three-nodes/run.sh"), folder],
                stdout=subprocess.PIPE,
                text=True,
                env={**os.environ, "RQLITED": RQLITED, "RQLITE": RQLITE, "PORT": str(PORT + 10)},
            )
            try:
                shown = ""
                while "Ctrl-C" not in shown:
                    line = process.stdout.readline()
                    self.assertTrue(line, "run.sh ended: " + shown)
                    shown += line
                context = ssl.create_default_context(cafile=folder + "/tls/ca.pem")

                def ask(node, path, body=None, user="app:change-me-app"):
                    request = urllib.request.Request("https://127.0.0.1:%d%s" % (PORT + 10 + 2 * node, path), body)
                    request.add_header("Content-Type", "application/json")
                    if user:
                        request.add_header("Authorization", "Basic " + base64.b64encode(user.encode()).decode())
                    try:
                        with urllib.request.urlopen(request, context=context, timeout=20) as answer:
                            return answer.status, answer.read()
                    except urllib.error.HTTPError as error:
                        return error.code, error.read()

                self.assertIn(
                    b'"rows_affected":1', ask(1, "/db/execute", b'["CREATE TABLE t(v)", "INSERT INTO t VALUES(1)"]')[1]
                )
                self.assertIn(b"[[1]]", ask(2, "/db/query?level=strong&q=SELECT%20v%20FROM%20t")[1])
                self.assertEqual(ask(0, "/db/query?q=SELECT%201", user=None)[0], 401)
                self.assertEqual(ask(0, "/db/backup")[0], 401)
                self.assertTrue(ask(0, "/db/backup", user="backup:change-me-backup")[1].startswith(b"SQLite format 3"))
                with socket.create_connection(("127.0.0.1", PORT + 11)) as plain:  # nodes talk TLS only
                    plain.sendall(b"\0" * 64)
                    plain.settimeout(10)
                    self.assertNotIn(b"rqlite", plain.recv(100))
            finally:
                process.send_signal(signal.SIGTERM)
                self.assertEqual(process.wait(20), 0)
                process.stdout.close()


class Pods(unittest.TestCase):
    """Runs in a network and a mount namespace of its own (Examples.test_kubernetes): the pods have an address each on
    loopback, /etc/hosts is their DNS."""

    def inside(self):
        with contextlib.closing(socket.socket(socket.AF_INET, socket.SOCK_DGRAM)) as s:
            fcntl.ioctl(s, 0x8914, struct.pack("16sh14x", b"lo", 0x49))  # SIOCSIFFLAGS: up, loopback, running
        subprocess.check_call(["mount", "--make-rprivate", "/"])
        folder = tempfile.mkdtemp(prefix="rq-deploy-")
        self.addCleanup(shutil.rmtree, folder)
        pods = ["rqlite-%d" % n for n in range(4)]  # the last one when `replicas` is raised
        names = ["%s.rqlite-nodes" % pod for pod in pods]
        with open(folder + "/hosts", "w") as f:
            f.write(
                "127.0.0.1 localhost\n"
                + "".join("127.0.9.%d %s rqlite-nodes\n" % (n + 1, name) for n, name in enumerate(names))
                + "127.0.9.3 rqlite\n"
            )
        subprocess.check_call(["mount", "--bind", folder + "/hosts", "/etc/hosts"])
        subprocess.check_call(
            [
                os.path.join(TOP, "examples/three-nodes/make-certificates.sh"),
                folder + "/made",
                ",".join(["rqlite-nodes", "rqlite"] + names),
            ],
            stdout=subprocess.DEVNULL,
        )
        for name, file in (("ca.pem", "ca.pem"), ("node.pem", "rqlite-nodes.pem"), ("node.key", "rqlite-nodes.key")):
            os.makedirs(folder + "/tls", exist_ok=True)
            os.rename(folder + "/made/" + file, folder + "/tls/" + name)
        os.makedirs(folder + "/users")
        shutil.copy(os.path.join(TOP, "examples/three-nodes/users.json"), folder + "/users")
        with open(os.path.join(TOP, "examples/kubernetes/rqlite.yaml")) as f:
            arguments = re.findall(r"^ {12}- '?(-.*?)'?$", f.read(), re.M)
        self.assertGreater(len(arguments), 10)
        os.symlink(RQLITED, folder + "/rqlited")
        processes = []
        try:
            for n, pod in enumerate(pods):
                if n == 3:
                    self.wait_ready(folder, names[:3], processes)
                environment = {
                    "PATH": folder + ":/usr/bin:/bin",
                    "DATA_DIR": "%s/%s" % (folder, pod),
                    "NODE_ID": pod,
                    "HTTP_ADDR": "127.0.9.%d:4001" % (n + 1),
                    "RAFT_ADDR": "127.0.9.%d:4002" % (n + 1),
                }
                command = [a.replace("$(POD)", pod).replace("/etc/rqlite", folder) for a in arguments]
                log = open("%s/%s.log" % (folder, pod), "wb")
                processes.append(subprocess.Popen(["sh", ENTRY, *command], stdout=log, stderr=log, env=environment))
                log.close()
            self.wait_ready(folder, names, processes)
            written = self.curl(
                folder,
                "-u",
                "app:change-me-app",
                "-H",
                "Content-Type: application/json",
                "-d",
                '["CREATE TABLE t(v)", "INSERT INTO t VALUES(7)"]',
                "https://rqlite:4001/db/execute",
            )
            self.assertIn('"rows_affected":1', written)
            for name in names:
                self.assertIn(
                    "[[7]]",
                    self.curl(
                        folder,
                        "-u",
                        "app:change-me-app",
                        "https://%s:4001/db/query?level=linearizable&q=SELECT%%20v%%20FROM%%20t" % name,
                    ),
                )
            self.assertIn(
                "rqlite_raft", self.curl(folder, "-u", "prometheus:change-me-prometheus", "https://rqlite:4001/metrics")
            )
            nodes = json.loads(self.curl(folder, "-u", "admin:change-me-admin", "https://rqlite:4001/nodes?ver=2"))[
                "nodes"
            ]
            self.assertEqual([(node["id"], node["reachable"]) for node in nodes], [(pod, True) for pod in pods])
        finally:
            for process in processes:
                process.send_signal(signal.SIGTERM)
            begun = time.monotonic()
            codes = [process.wait(20) for process in processes]
        self.assertEqual(codes, [0] * len(pods))
        self.assertLess(time.monotonic() - begun, 5)

    def wait_ready(self, folder, names, processes):
        end = time.monotonic() + 60
        ask = ["-w", "%{http_code}", "-o", folder + "/ready"]
        while any(self.curl(folder, *ask, "https://%s:4001/readyz" % name) != "200" for name in names):
            if time.monotonic() > end or any(p.poll() is not None for p in processes):
                logs = [open(os.path.join(folder, name)) for name in os.listdir(folder) if name.endswith(".log")]
                self.fail("not ready:\n" + "".join(log.read()[-1500:] for log in logs))
            time.sleep(0.1)

    def curl(self, folder, *arguments):
        return subprocess.run(
            ["curl", "-s", "--cacert", folder + "/tls/ca.pem", *arguments], capture_output=True, text=True, timeout=30
        ).stdout


class Installation(unittest.TestCase):
    def test_modes_and_contents(self):
        build = os.path.dirname(os.path.dirname(os.path.abspath(RQLITED)))
        if not os.path.exists(build + "/cmake_install.cmake"):
            self.skipTest("the programs lie in no build folder")
        with tempfile.TemporaryDirectory(prefix="rq-deploy-") as prefix:
            done = subprocess.run(
                ["sh", "-c", 'umask 077 && exec cmake --install "$1" --prefix "$2"', "sh", build, prefix + "/usr"],
                capture_output=True,
                text=True,
            )
            self.assertEqual(done.returncode, 0, done.stderr)
            found = {}  # folders are as the umask says, files are not
            for folder, _, names in os.walk(prefix + "/usr"):
                for name in names:
                    path = os.path.join(folder, name)
                    found[os.path.relpath(path, prefix)] = os.stat(path).st_mode & 0o777
            programs = {"usr/bin/rqlited", "usr/bin/rqlite", "usr/bin/rqbench", "usr/bin/rqlite-pg-import"}
            programs.add("usr/bin/rqlite-install")
            self.assertLessEqual(
                programs | {"usr/lib/systemd/system/rqlited.service", "usr/share/doc/rqlite/copyright"}, set(found)
            )
            for path, mode in found.items():
                self.assertEqual(mode, 0o755 if path in programs or path.endswith(".sh") else 0o644, path)
            with open(prefix + "/usr/share/doc/rqlite/copyright") as f:
                text = f.read()
            for words in ("MIT", "OpenSSL", "Boost", "zlib", "crate raft"):
                self.assertIn(words, text)
            with open(prefix + "/usr/share/doc/rqlite/docs/operate/install.md") as f:
                for link in re.findall(r"\]\((\.\./[^)#]+)", f.read()):
                    self.assertIn(os.path.normpath("usr/share/doc/rqlite/docs/operate/" + link), found)
            self.check_example(prefix + "/usr")

    def check_example(self, usr):
        """The installed example finds the installed programs."""
        script = usr + "/share/doc/rqlite/examples/three-nodes/run.sh"
        done = subprocess.run([script, "-h"], capture_output=True, text=True, env={"PATH": usr + "/bin:/usr/bin:/bin"})
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.assertIn("rqlited: %s/bin/rqlited" % usr, done.stdout)


class PackageScripts(unittest.TestCase):
    """What dpkg runs, on a machine with systemd (a stub that writes down what it is asked). They run in a mount
    namespace of their own."""

    def run_script(self, name, *arguments, active=True):
        if subprocess.run(["unshare", "-m", "true"], capture_output=True).returncode != 0:
            self.skipTest("no right to make namespaces")
        with tempfile.TemporaryDirectory(prefix="rq-deploy-") as folder:
            for program in ("systemctl", "deb-systemd-invoke", "deb-systemd-helper", "getent", "install", "deluser"):
                with open(os.path.join(folder, program), "w") as f:
                    f.write(
                        '#!/bin/sh\necho "%s $*" >> "$ASKED"\ncase "$*" in *is-active*) exit %d ;; esac\n'
                        % (program, 0 if active else 3)
                    )
                os.chmod(f.name, 0o755)
            asked = os.path.join(folder, "asked")
            shell = (
                'mount --make-rprivate / && mount -t tmpfs none /run && mount -t tmpfs none /var/lib && mkdir -p '
                '/run/systemd/system && mount -t tmpfs none /etc/default && exec sh "$@"'
            )
            done = subprocess.run(
                ["unshare", "-m", "sh", "-c", shell, "sh", os.path.join(TOP, "packaging/debian", name), *arguments],
                capture_output=True,
                text=True,
                env={"PATH": folder + ":/usr/sbin:/usr/bin:/sbin:/bin", "ASKED": asked},
            )
            self.assertEqual((done.returncode, done.stderr), (0, ""))
            with open(asked) as f:
                return [line for line in f.read().splitlines() if re.search("(re)?start|stop|able|purge", line)]

    def test_policy_rc_d_is_asked(self):
        """deb-systemd-invoke does that; systemctl doesn't."""
        self.assertEqual(self.run_script("postinst", "configure", ""), [])  # neither enabled nor started
        self.assertEqual(
            self.run_script("postinst", "configure", "1.0"), ["deb-systemd-invoke restart rqlited.service"]
        )
        self.assertEqual(self.run_script("postinst", "configure", "1.0", active=False), [])
        self.assertEqual(self.run_script("prerm", "remove"), ["deb-systemd-invoke stop rqlited.service"])
        self.assertEqual(self.run_script("postrm", "remove"), [])
        self.assertIn("deb-systemd-helper purge rqlited.service", self.run_script("postrm", "purge"))


class Unit(unittest.TestCase):
    def test_it_is_started_again_for_ever(self):
        with open(os.path.join(TOP, "packaging/rqlited.service")) as f:
            sections = f.read().split("[Service]")
        self.assertIn("\nStartLimitIntervalSec=0\n", sections[0])  # of [Unit]: elsewhere systemd doesn't know it
        self.assertIn("\nRestart=on-failure\n", sections[1])

    def test_the_data_directory_is_only_a_default(self):
        with open(os.path.join(TOP, "packaging/rqlited.service")) as f, tempfile.TemporaryDirectory() as folder:
            line = re.search(r"^ExecStart=/usr/bin/rqlited (.*)$", f.read(), re.M)[1]
            flags = "-http-addr 127.0.0.1:%d -raft-addr 127.0.0.1:%d" % (PORT, PORT + 1)
            command = [RQLITED, *line.replace("$RQLITED_OPTS", flags).replace("/var/lib/rqlite", folder).split()]
            self.assertEqual(status_of(command, {"RQLITED_OPTS": flags})["store"]["dir"], folder + "/data")
            self.assertEqual(status_of(command, {"RQLITED_DATA_DIR": folder + "/b"})["store"]["dir"], folder + "/b")

    def test_is_well_formed(self):
        if shutil.which("systemd-analyze") is None:
            self.skipTest("no systemd-analyze")
        path = os.path.join(TOP, "packaging/rqlited.service")
        done = subprocess.run(["systemd-analyze", "verify", path], capture_output=True, text=True)
        wrong = [
            line for line in done.stderr.splitlines() if "rqlited.service" in line and "is not executable" not in line
        ]
        self.assertEqual(wrong, [])


if __name__ == "__main__":
    unittest.main(argv=sys.argv, verbosity=2)  # with the reasons of skips

"""Three nodes with TLS in namespaces of their own, the ways to reach them, and what can go wrong on those ways."""

import contextlib
import http.client
import os
import signal
import socket
import ssl
import subprocess
import sys
from pathlib import Path

from adapters import HERE

sys.path.append(str(HERE.parent / "cluster"))
from harness import SHORT_TIMEOUTS, Cluster, require, wait_for  # noqa: E402
from secure_nodes import Authority, SecureNode  # noqa: E402

TOP = HERE.parents[1]
PROXIES = TOP / "build/debian/proxies"
ADDRESSES, VIRTUAL, PROXY = ["10.0.0.1", "10.0.0.2", "10.0.0.3"], "10.0.0.99", "10.0.0.50"
NAME = "db.example.com"
# The hosts of the URL, and the proxy that serves them. In HTTP mode, both proxies use round robin for each request.
ROUTES = {
    "a list of hosts": (",".join(ADDRESSES), None),
    "a name with three addresses": (NAME, None),
    "a virtual address": (VIRTUAL, None),
    "nginx in TCP mode": (PROXY + ":5001", "nginx"),
    "nginx in HTTP mode": (PROXY + ":5002", "nginx"),
    "HAProxy in TCP mode": (PROXY + ":5001", "haproxy"),
    "HAProxy in HTTP mode": (PROXY + ":5002", "haproxy"),
    "HAProxy without health checks": (PROXY + ":5002", "haproxy unchecked"),
}
# Packets are dropped when they arrive, so that the sender's TCP notices nothing.
TABLE = """add table ip faults; add chain ip faults arriving { type filter hook input priority 0; }
add chain ip faults service { type nat hook output priority -100; }"""
NAMESPACES = ["unshare", "--net", "--mount", *["--map-root-user"] * (os.getuid() != 0)]


def enter_namespaces():
    """Starts the program again, unless the system grants no namespaces. Network() then skips the test."""
    if "RQ_PRIVATE_NETWORK" not in os.environ and subprocess.call([*NAMESPACES, "true"]) == 0:
        os.environ.update(RQ_PRIVATE_NETWORK="1", PATH=os.environ["PATH"] + ":/usr/sbin:/sbin")
        os.execvp(NAMESPACES[0], [*NAMESPACES, sys.executable, *sys.argv])


def nft(command):
    subprocess.run(["nft", command], check=True)


def replace(path, text):
    Path(f"{path}.new").write_text(text)
    os.replace(f"{path}.new", path)


class Machine(SecureNode):
    def connect(self, timeout=30):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        return http.client.HTTPSConnection(self.host, self.http, timeout=timeout, context=context)


class Network(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        require("create namespaces", *NAMESPACES, "true")
        assert "RQ_PRIVATE_NETWORK" in os.environ
        require("filter packets", "nft", TABLE)
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        for address in (*ADDRESSES, VIRTUAL, PROXY):
            subprocess.run(["ip", "address", "replace", address, "dev", "lo"], check=True)
        self.cluster = self.enter_context(Cluster(0))
        self.folder, self.proxy, self.authorities = Path(self.cluster.base), None, 0
        self.ca, self.identity = self.folder / "ca.pem", self.folder / "certificate-and-key.pem"
        self.callback(self.stop_proxy)
        (self.folder / "host.conf").write_text("multi on\n")
        self.resolve_to(ADDRESSES)
        for name in ("hosts", "host.conf"):
            subprocess.run(["mount", "--bind", self.folder / name, "/etc/" + name], check=True)
        self.balance(ADDRESSES)
        trusted, identity = self.new_authority()
        replace(self.ca, trusted)
        replace(self.identity, identity)
        flags = [*SHORT_TIMEOUTS, "-tx-turn-timeout=1h", f"-http-cert={self.identity}", f"-http-key={self.identity}"]
        for number, address in enumerate(ADDRESSES, 1):
            self.cluster.nodes.append(node := Machine(self.cluster.base, f"n{number}", flags))
            node.host, node.http, node.raft = address, 4001, 4002
        self.cluster.start()

    def resolve_to(self, addresses):
        (self.folder / "hosts").write_text("127.0.0.1 localhost\n" + "".join(f"{one} {NAME}\n" for one in addresses))

    def balance(self, addresses):
        """It has no health check, as a Kubernetes Service has none in the first seconds after a failure."""
        targets = ", ".join(f"{number}: {address}" for number, address in enumerate(addresses))
        rule = f"ip daddr {VIRTUAL} dnat to numgen inc mod {len(addresses)} map {{ {targets} }}"
        nft(f"flush chain ip faults service; add rule ip faults service {rule}")

    def new_authority(self):
        """Its certificate, and a certificate and key for all servers."""
        self.authorities += 1
        authority = Authority(self.folder, f"authority{self.authorities}")
        names = ",".join([f"DNS:{NAME}", *(f"IP:{address}" for address in (*ADDRESSES, VIRTUAL, PROXY))])
        files = authority.issue("server", NAME, names)
        return Path(authority.ca).read_text(), "".join(Path(file).read_text() for file in files)

    def start_proxy(self, name, configuration=None):
        """By default, with the example. It replaces the proxy that is running."""
        self.stop_proxy()
        if not name:
            return
        file, (name, _, is_unchecked) = self.folder / "proxy.conf", name.partition(" ")
        text = configuration or next((TOP / "examples/proxies").glob(name + ".*")).read_text()
        text = text.replace(" check check-ssl", "") if is_unchecked else text
        text = text.replace("/etc/rqlite", str(self.folder)).replace("/usr/lib/nginx", f"{PROXIES}/usr/lib/nginx")
        kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        paths = "".join(f"{kind}_temp_path {self.folder}/temp;" for kind in kinds)
        file.write_text(text.replace("\nhttp {", "\nhttp { access_log off;" + paths))
        foreground = f"daemon off; master_process off; user root; pid {self.folder}/pid; error_log stderr emerg;"
        arguments = ["-e", "stderr", "-g", foreground, "-c"] if name == "nginx" else ["-q", "-db", "-f"]
        assert PROXIES.exists(), "./dev test all unpacks the proxies into build/debian"
        self.proxy = subprocess.Popen([PROXIES / "usr/sbin" / name, *arguments, file])

        def listens():
            assert self.proxy.poll() is None, name + " has exited"
            with socket.create_connection((PROXY, 5002)):
                return True

        wait_for(listens, name + " to listen")

    def stop_proxy(self):
        if self.proxy:
            self.proxy.kill()
            self.proxy.wait()

    def vanish(self, node):
        nft(f"add rule ip faults arriving ip daddr {node.host} drop")
        node.freeze()

    def cut_connections(self, verdict):
        """Applies the verdict to the HTTP connections that exist now, on both sides of a proxy."""
        command = ["ss", "-Htn", "state", "established", "dport = 4001 or dport = 5001 or dport = 5002"]
        lines = subprocess.check_output(command, text=True).splitlines()
        ports = ", ".join({line.split()[2].rpartition(":")[2] for line in lines})
        ends = (f"tcp {near} {{ {ports} }} tcp {far} != 4002" for near, far in (("sport", "dport"), ("dport", "sport")))
        nft("; ".join(f"add rule ip faults arriving {match} {verdict}" for match in ends))

    def heal(self):
        nft("flush chain ip faults arriving")
        for node in self.cluster.nodes:
            node.process.send_signal(signal.SIGCONT) if node.alive() else node.start()
        wait_for(lambda: all(node.ready() for node in self.cluster.nodes), "all nodes", 60)
        self.cluster.settle()

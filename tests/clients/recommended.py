"""An application's cluster and connection settings, from `rqlited init` and `.app add`."""

import contextlib
import re
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tests/cluster"))
from secure_cluster import SHELL, SecureCluster  # noqa: E402

MODE = "&transaction_mode=read_committed"
EDITION_1 = {
    "Django": '{"ENGINE": "rqlitepp.django", "HOST": "db1,db2,db3", "NAME": "DATABASE", "USER": "USER", '
    '"PASSWORD": "SECRET", "OPTIONS": {"transaction_mode": "read_committed", "tls": True, "ca": "ca.pem"}}',
    "SQLAlchemy": "sqlite+rqlitepp://USER:SECRET@/DATABASE?host=db1,db2,db3&tls=on&ca=ca.pem" + MODE,
}


@dataclass
class Application:
    """The user `shop`, who can reach only the database `shop`."""

    cluster: SecureCluster
    secret: str
    edition: int
    databases: list[str] = field(default_factory=lambda: ["shop"])
    settings: dict[str, str] = field(default_factory=dict)  # kept, because a test may break the cluster

    def adapt(self, text):
        """Replaces the placeholders in an example of the manual."""
        actual = {
            "db1,db2,db3": ",".join(node.http_addr for node in self.cluster.nodes),
            "ca=ca.pem": f"ca={self.cluster.nodes[0].ca}",
            "USER:SECRET": f"shop:{self.secret}",
            "/DATABASE": "/shop",
            '"DATABASE"': '"shop"',
            '"USER": "USER"': '"USER": "shop"',
            '"SECRET"': f'"{self.secret}"',
            '"ca.pem"': f'"{self.cluster.nodes[0].ca}"',
        }
        return re.sub("|".join(map(re.escape, actual)), lambda found: actual[found[0]], text)

    def printed(self, stack):
        """The standard output of `.app add`, unchanged."""
        command = [SHELL, "--profile", self.cluster.directory / "admin.toml", "-e", f".app add shop --for {stack}"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def setting(self, stack):
        """The printed URL, or the text of Django's entry in DATABASES, with the full path of ca.pem."""
        if self.edition == 1:  # for which nothing is printed
            return self.adapt(EDITION_1[stack])
        if stack not in self.settings:
            pattern = r'(?s)"default": ({.*})\n}' if stack == "Django" else r'"([\w+]+://.*?)"'
            self.settings[stack] = self.adapt(re.search(pattern, self.printed(stack))[1])
        return self.settings[stack]

    def add_database(self, name):
        """The user then reaches this one too."""
        node = self.cluster.any()
        assert node.request("PUT", f"/databases/{name}")[0] == 201
        self.databases.append(name)
        perms = [f"{permission}@{each}" for each in self.databases for permission in ("query", "execute")]
        node.json("PUT", "/access/users/shop", {"perms": perms, "database": "shop"})
        assert node.json("POST", f"/d/{name}/db/execute", [f"PRAGMA edition={self.edition}"]) == {"results": [{}]}

    def rows(self, sql):
        """Without a driver."""
        (result,) = self.cluster.any().json("POST", "/d/shop/db/query?level=linearizable", [sql])["results"]
        assert "error" not in result, result
        return result.get("values", [])

    def leader(self):
        """Of the database `shop`."""
        return self.cluster.by_id(self.cluster.any().json("GET", "/d/shop/status")["store"]["leader"]["node_id"])

    def kill_leader(self):
        """The node stays down."""
        self.leader().kill()


@contextlib.contextmanager
def application(flags=("-tx-turn-timeout=1h",), size=3, edition=2):
    """Nodes from `rqlited init`, with TLS, users and foreign keys, and a database from `.app add`. The default flags
    suit a busy machine, which makes clients idle."""
    with SecureCluster(size, flags, history=False) as cluster:
        cluster.start().shell("-e", ".app add shop --for python")
        if edition == 1:
            cluster.shell("-D", "shop", "-e", ".edition 1")
        try:
            yield Application(cluster, cluster.nodes[0].password("shop"), edition)
        except SystemExit as end:  # of run_tests(); the cluster prints its logs after any exception
            if end.code:
                raise

"""An application's cluster and connection settings, as in docs/operate/setup.md and docs/develop/application.md."""

import contextlib
import re
import sys
from dataclasses import dataclass, field
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tests/cluster"))
from secure_cluster import SecureCluster  # noqa: E402

URL = "rqlites://USER:SECRET@db1,db2,db3/DATABASE?ca=ca.pem"
MODE = "&transaction_mode=read_committed"
EDITION_1 = {
    "Django": '{"ENGINE": "rqlitepp.django", "HOST": "db1,db2,db3", "NAME": "DATABASE", "USER": "USER", '
    '"PASSWORD": "SECRET", "OPTIONS": {"transaction_mode": "read_committed", "tls": True, "ca": "ca.pem"}}',
    "SQLAlchemy": "sqlite+rqlitepp://USER:SECRET@/DATABASE?host=db1,db2,db3&tls=on&ca=ca.pem" + MODE,
    "TypeScript": URL,
    "Prisma": URL + MODE,
    "Go": URL + MODE,
}


@dataclass
class Application:
    """The user `shop`, who can reach only the database `shop`."""

    cluster: SecureCluster
    secret: str
    databases: list[str] = field(default_factory=lambda: ["shop"])

    def adapt(self, text):
        """Replaces the placeholders in an example of the manual."""
        actual = {
            "db1,db2,db3": ",".join(node.http_addr for node in self.cluster.nodes),
            "/etc/app/ca.pem": self.cluster.nodes[0].ca,
            "ca=ca.pem": f"ca={self.cluster.nodes[0].ca}",
            "USER:PASSWORD": f"shop:{self.secret}",
            "USER:SECRET": f"shop:{self.secret}",
            "/DATABASE": "/shop",
            '"DATABASE"': '"shop"',
            '"USER": "USER"': '"USER": "shop"',
            '"SECRET"': f'"{self.secret}"',
            '"ca.pem"': f'"{self.cluster.nodes[0].ca}"',
        }
        return re.sub("|".join(map(re.escape, actual)), lambda found: actual[found[0]], text)

    def setting(self, stack):
        return self.adapt(EDITION_1[stack])

    def add_database(self, name):
        """The user then reaches this one too."""
        node = self.cluster.any()
        assert node.request("PUT", f"/databases/{name}")[0] == 201
        self.databases.append(name)
        perms = [f"{permission}@{each}" for each in self.databases for permission in ("query", "execute")]
        node.json("PUT", "/access/users/shop", {"perms": perms, "database": "shop"})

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
def application(flags=("-tx-turn-timeout=1h",), size=3):
    """Nodes from `rqlited init`, with TLS, users and foreign keys. The default flags suit a busy machine, which
    makes clients idle."""
    with SecureCluster(size, flags, history=False) as cluster:
        commands = ["-e", ".create shop", "-e", ".user add shop query@shop execute@shop --database shop"]
        try:
            yield Application(cluster, re.search(r"secret: +(\S+)", cluster.start().shell(*commands))[1])
        except SystemExit as end:  # of run_tests(); the cluster prints its logs after any exception
            if end.code:
                raise

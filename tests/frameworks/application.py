"""The cluster of an application that follows docs/setup.md and docs/application.md.

Importing this module makes those of tests/cluster and tests/clients available.
"""

import contextlib
import re
import sys
from dataclasses import dataclass
from pathlib import Path

import rqlitepp

TOP = Path(__file__).resolve().parents[2]
assert Path(rqlitepp.__file__).is_relative_to(sys.prefix), "these tests need the installed driver; see install.py"

sys.path += [str(TOP / "tests/cluster"), str(TOP / "tests/clients")]
from disaster_harness import block  # noqa: E402
from harness import run_tests  # noqa: E402
from secure_cluster import SecureCluster  # noqa: E402

__all__ = ["TOP", "Application", "application", "block", "run_tests"]


@dataclass
class Application:
    """The user `shop`, who can reach only the database `shop`."""

    cluster: SecureCluster
    secret: str

    def adapt(self, text):
        """Replaces the placeholders in an example of the manual."""
        actual = {
            "db1,db2,db3": ",".join(node.http_addr for node in self.cluster.nodes),
            "/etc/app/ca.pem": self.cluster.nodes[0].ca,
            "ca=ca.pem": f"ca={self.cluster.nodes[0].ca}",
            "USER:PASSWORD": f"shop:{self.secret}",
            "USER:SECRET": f"shop:{self.secret}",
            "/DATABASE": "/shop",
        }
        return re.sub("|".join(map(re.escape, actual)), lambda found: actual[found[0]], text)

    def rows(self, sql):
        """Without a driver."""
        (result,) = self.cluster.any().json("POST", "/d/shop/db/query?level=linearizable", [sql])["results"]
        assert "error" not in result, result
        return result.get("values", [])

    def kill_leader(self):
        """Of the database `shop`. The node stays down."""
        self.cluster.by_id(self.cluster.any().json("GET", "/d/shop/status")["store"]["leader"]["node_id"]).kill()


@contextlib.contextmanager
def application():
    """Three nodes from `rqlited init`, with TLS, users and foreign keys."""
    with SecureCluster(args=["-tx-turn-timeout=1h"], history=False) as cluster:  # a busy machine makes clients idle
        commands = ["-e", ".create shop", "-e", ".user add shop query@shop execute@shop --database shop"]
        try:
            yield Application(cluster, re.search(r"secret: +(\S+)", cluster.start().shell(*commands))[1])
        except SystemExit as end:  # of run_tests(); the cluster prints its logs after any exception
            if end.code:
                raise

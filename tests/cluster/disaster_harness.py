"""Runs the commands of the guides on a SecureCluster, and changes its users and its backups."""

import json
import re
import textwrap
from pathlib import Path

from harness import BINARY, wait_for
from secure_cluster import Machine, SecureCluster

DOCS = Path(__file__).resolve().parents[2] / "docs"


def block(page: str, heading: str, number: int = 0, language: str = "sh") -> str:
    section = (DOCS / page).read_text().split(f"# {heading}\n")[1].split("\n#")[0]
    return textwrap.dedent(re.findall(rf"```{language}\n(.*?) *```", section, re.DOTALL)[number])


def follow(cluster: SecureCluster, page: str, heading: str, number: int = 0, status: int = 0) -> str:
    """Runs a block of that section. The machine db1 is the first node."""
    node, script = cluster.nodes[0], block(page, heading, number)
    places = {"/tmp/": "./", "db1:4001": node.http_addr, "db1:4002": node.raft_addr, "DIR": node.dir}
    for shown, actual in {**places, "sudo -u rqlite ": ""}.items():
        script = script.replace(shown, actual)
    prelude = f"PATH={Path(BINARY).resolve().parent}:$PATH\n" + block("operate/monitoring.md", "Send an HTTP request")
    return cluster.run("bash", "-ec", prelude + script, status=status)


def enable_backups(cluster: SecureCluster) -> Path:
    """As in the guide, but to a directory, which is returned."""
    directory = Path(cluster.base, "bucket")
    settings = json.loads(block("operate/backup.md", "Automatic backups", language="json"))
    settings.update(type="file", interval="1s", sub={"dir": str(directory), "name": "db.gz"})
    Path(cluster.base, "backup.json").write_text(json.dumps(settings))
    follow(cluster, "operate/backup.md", "Automatic backups")
    return directory


def await_backup(node: Machine, index: int, prefix: str = "") -> str:
    """Returns the name of a backup that has this entry, once the users and the catalog are saved too."""

    def saved() -> str:
        status = node.json("GET", prefix + "/status?key=auto_backups")
        lists = [status[key] for key in ("users", "catalog") if key in status]
        current = all(one["version"] == one["archived_version"] for one in lists)
        return str(status["last_upload_name"]) if current and int(status["last_index"]) >= index else ""

    return str(wait_for(saved, "a backup", 60, 0.1))


def write(node: Machine, value: str, prefix: str = "") -> int:
    """Adds a row to the table t, and returns its log index."""
    statements = ["CREATE TABLE IF NOT EXISTS t(v)", ["INSERT INTO t VALUES(?)", value]]
    response = node.json("POST", prefix + "/db/execute?raft_index", statements)
    assert "error" not in json.dumps(response), response
    return int(response["raft_index"])


def values(cluster: SecureCluster, database: str = "main") -> list[str]:
    response = cluster.nodes[0].json("POST", f"/d/{database}/db/query", ["SELECT v FROM t"])
    return [row[0] for row in response["results"][0]["values"]]


def change(node: Machine, method: str, path: str, body: object = None) -> str:
    status, text = node.request(method, path, body)
    assert status in (200, 201), (status, text)
    return str(text)


def add_user(node: Machine, name: str) -> Machine:
    """Returns the node for the requests of that user."""
    change(node, "PUT", f"/access/users/{name}", {"perms": ["query"]})
    return node.login(name, json.loads(change(node, "POST", f"/access/users/{name}/tokens", {}))["secret"])


def admitted(*users: Machine) -> list[bool]:
    return [{200: True, 401: False}[user.request("GET", "/db/query?q=SELECT+1")[0]] for user in users]


def reinstall(cluster: SecureCluster, *flags: str) -> None:
    """Loses all machines, and starts new ones from the same directory."""
    cluster.wipe()
    for node in cluster.nodes:
        node.start(extra=flags)

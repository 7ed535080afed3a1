"""Generates the tables of routes from docs/openapi.yaml, of findings from health, and of metrics from /metrics."""

import json
import posixpath
import re
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

import yaml
from databases_harness import create
from harness import Cluster, wait_for
from history_harness import Archive
from history_stores import Directory

DOCS = Path(__file__).resolve().parents[2] / "docs"

# A metric is in the first section whose pattern matches the beginning of its name.
METRIC_SECTIONS = {
    "Process and memory": "process_|rqlite_(build|memory|spill)_",
    "Requests and health": "rqlite_(disk|finding|http|queue|ready|slow|sql|store|tls)",
    "Raft": "rqlite_(raft|peer)_",
    "Transactions": "rqlite_(exclusive|transactions|writes)_",
    "Database": "rqlite_db_",
    "Replica consistency": "rqlite_effect_",
    "Change log": "rqlite_journal_",
    "Point-in-time recovery": "rqlite_history_",
    "Each database": "rqlite_database",
}


def route_table() -> str:
    """A row for each operation, except that HEAD shares the row of GET."""
    document = yaml.load((DOCS / "openapi.yaml").read_text(encoding="utf-8"), yaml.CSafeLoader)
    rows = ["| Request | Permission | Purpose |", "|---|---|---|"]
    for path, item in document["paths"].items():
        for method in (key for key in item if key in ("get", "post", "put", "patch", "delete")):
            operation = item[method]
            request = f"`{method.upper()} " + re.sub(r"\{(\w+)\}", lambda name: name[1].upper(), path) + "`"
            if item.get("x-any-method"):
                request += ", or any method"
            elif method == "get" and "head" in item:
                request += ", or `HEAD`"
            alternatives = (" and ".join(f"`{name}`" for name in names) for names in operation["x-permissions"])
            purpose = operation["summary"]
            if "externalDocs" in operation:
                target = operation["externalDocs"]["url"].removeprefix("reference/http.md")
                link = target if target.startswith("#") else posixpath.relpath(target, "reference")
                purpose = f"[{purpose}]({link})"
            rows.append(f"| {request} | {' or '.join(alternatives) or 'None'} | {purpose} |")
    return "\n".join(rows) + "\n"


def finding_tables() -> str:
    source = (DOCS.parent / "src/node/health/codes.h").read_text(encoding="utf-8")
    codes = re.findall(r'\{"(\w+)", (\w+),\s+"(.*?)"\},', re.sub(r'"\s+"', "", source), re.S)
    rows = []
    for severity, title in {"Critical": "Critical", "Either": "Warning or critical", "Warning": "Warning"}.items():
        rows += ["### " + title, "| Code | Cause |", "|---|---|"]
        rows += [*(f"| `{code}` | {cause} |" for code, level, cause in codes if level == severity), ""]
    return "\n".join(rows) + "\n"


@dataclass
class Metric:
    help: str
    is_histogram: bool = False
    has_sample: bool = False
    labels: set[str] = field(default_factory=set)

    def row(self, name: str) -> str:
        implied = {"le", "database"} if name.startswith("rqlite_database_") else {"le"}
        labels = ", ".join(sorted(self.labels - implied))
        text = re.sub(r"(?<![\w/])(-[a-z][a-z-]+|/[a-z]+|\?queue|rqlite_\w+)", r"`\1`", self.help.removesuffix("."))
        return f"| `{name}`{f' {{{labels}}}' if labels else ''} | {'Histogram. ' * self.is_histogram}{text} |"


def parse_metrics(text: str) -> dict[str, Metric]:
    """Takes the joined pages of several nodes. The counters of /debug/vars have a table of their own."""
    metrics: dict[str, Metric] = {}
    for line in text.splitlines():
        if line.startswith("# HELP "):
            _, _, name, help_text = line.split(" ", 3)
            metric = metrics.setdefault(name, Metric(help_text))
        elif line.startswith("# TYPE "):
            metric.is_histogram = line.endswith(" histogram")
        else:
            metric.has_sample = True
            metric.labels |= set(re.findall(r'[{,](\w+)="', line))
    return {name: metric for name, metric in metrics.items() if not name.startswith("rqlite_vars_")}


def optional_features(cluster: Cluster) -> list[str]:
    """The flags of all features that have metrics of their own."""
    base = Path(cluster.base)
    backup = {"type": "file", "interval": "1h", "sub": {"dir": str(base / "backups"), "name": "db.gz"}}
    (base / "backup.json").write_text(json.dumps(backup))
    openssl = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node -keyout key"
    subprocess.run([*openssl.split(), "-out", "cert"], cwd=base, check=True, capture_output=True)
    return [
        *Archive(Directory(base / "history"), cluster.base).flags,
        *("-history-verify-int", "1h", "-auto-backup", f"{base}/backup.json", "-cdc-config", f"file:{base}/changes"),
        *("-node-cert", f"{base}/cert", "-node-key", f"{base}/key", "-node-no-verify"),
    ]


def scrape_metrics() -> dict[str, Metric]:
    """From a leader and a follower. Two voters also cause a finding, whose sample shows the labels."""
    # Some metrics appear late. No release removes one, so those of the page say what to wait for.
    documented = set(re.findall(r"^\| `([a-z_]+)`", (DOCS / "reference/metrics.md").read_text(encoding="utf-8"), re.M))
    metrics: dict[str, Metric] = {}
    with Cluster(2) as cluster:
        flags = optional_features(cluster)
        for node in cluster.nodes:
            node.args = [*node.args, *flags]
        cluster.start().leader().execute("CREATE TABLE t(v)")
        cluster.leader().rows("SELECT v FROM t")
        create(cluster.leader(), "shop", "CREATE TABLE t(v)", max_bytes=1 << 20)

        def missing() -> set[str]:
            metrics.update(parse_metrics("".join(node.request("GET", "/metrics")[1] for node in cluster.nodes)))
            return {name for name in documented | metrics.keys() if name not in metrics or not metrics[name].has_sample}

        try:
            wait_for(lambda: not missing(), "all metrics", pause=0.1)
        except AssertionError:
            raise AssertionError(f"no node has a sample of {sorted(missing())}") from None
    return metrics


def metric_tables() -> str:
    metrics, rows = scrape_metrics(), []
    for title, pattern in METRIC_SECTIONS.items():
        names = sorted(name for name in metrics if re.match(pattern, name))
        rows += ["### " + title, "| Metric | Meaning |", "|---|---|", *(metrics.pop(n).row(n) for n in names), ""]
    assert not metrics, f"add a pattern for {sorted(metrics)} to METRIC_SECTIONS"
    return "\n".join(rows) + "\n"

#!/usr/bin/env python3
"""Checks that readers can find the manual's pages, through the index and by searching for standard terms."""

import re
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
DOCS = TOP / "docs"

# The terms that a search must find on each page.
SEARCH_TERMS = {
    "docs/develop/http.md": ["CORS", "consistency"],
    "docs/operate/backup.md": ["retention"],
    "docs/develop/changes.md": ["change data capture", "webhook", "at-least-once"],
    "docs/reference/locking.md": ["BEGIN CONCURRENT", "optimistic", "conflict", "SQLITE_BUSY_SNAPSHOT"],
    "docs/develop/databases.md": ["multiple databases", "tenant", "quota", "placement", "sharding", "namespace"],
    "docs/guarantees.md": ["consistency", "isolation", "atomic", "quorum", "high availability"],
    "docs/operate/cluster.md": ["load balancer", "health check"],
    "docs/operate/performance.md": ["latency", "throughput", "benchmark"],
    "docs/operate/point-in-time-recovery.md": [
        "point-in-time recovery",
        "PITR",
        "continuous archiving",
        "encrypt",
        "RPO",
    ],
    "docs/operate/recovery.md": ["disaster recovery", "quorum", "corruption"],
    "docs/develop/transactions.md": ["isolation", "atomic"],
    "docs/operate/troubleshooting.md": ["troubleshooting", "corruption"],
    "docs/operate/upgrading.md": ["rolling upgrade"],
}


def own_text(page):
    """The text of a page in lower case, without line breaks and without links, which only name other pages."""
    text = re.sub(r"\[[^\]]*\]\([^)]*\)", "", (TOP / page).read_text(encoding="utf-8"))
    return " ".join(text.lower().split())


class IndexTest(unittest.TestCase):
    def test_the_index_lists_every_page(self):
        index = DOCS / "README.md"
        listed = set(re.findall(r"^\| \[[^\]]*\]\(([^)#]+)\)", index.read_text(encoding="utf-8"), re.M))
        found = (path.relative_to(DOCS) for path in DOCS.rglob("*.md"))
        pages = {str(page) for page in found if page.parts[0] not in ("design", "formats")}
        self.assertEqual(pages - listed - {index.name}, set(), "add these pages to docs/README.md")

    def test_each_search_term_is_on_its_page(self):
        missing = [
            (page, term) for page, terms in SEARCH_TERMS.items() for term in terms if term.lower() not in own_text(page)
        ]
        self.assertEqual(missing, [])

    def test_the_monitoring_page_explains_every_alert(self):
        rules = (TOP / "examples/monitoring/alerts.yml").read_text(encoding="utf-8")
        page = (TOP / "docs/operate/monitoring.md").read_text(encoding="utf-8")
        self.assertEqual(set(re.findall(r"`(Rqlite\w+)`", page)), set(re.findall(r"- alert: (\w+)", rules)))
        severities = re.findall(r"- alert: (\w+).*?labels: {severity: (\w+)}", rules, re.DOTALL)
        self.assertEqual(dict(severities), dict(re.findall(r"\| `(Rqlite\w+)` \| `(\w+)`", page)))


if __name__ == "__main__":
    unittest.main()

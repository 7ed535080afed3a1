"""Extracts examples from the manual, so that the tests run what readers copy."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

TOP = Path(__file__).resolve().parents[2]
RETRY_EXAMPLES = TOP / "examples/retry/README.md"


def example(heading: str) -> str:
    """The first code block after the heading."""
    _, section = RETRY_EXAMPLES.read_text(encoding="utf-8").split(f"\n### {heading}\n")
    return str(re.findall(r"^```\w+\n(.*?)^```$", section, re.M | re.S)[0])


def driver_example(heading: str, page: str) -> str:
    """The first code block after that heading of a page in docs/."""
    _, section = (TOP / "docs" / page).read_text(encoding="utf-8").split(f"\n## {heading}\n")
    return str(re.findall(r"^```\w+\n(.*?)^```$", section, re.M | re.S)[0])


def python_transact(heading: str) -> Callable[..., Any]:
    names: dict[str, Callable[..., Any]] = {}
    exec(example(heading), names)
    return names["transact"]


def write_examples(source: str, folder: str) -> None:
    """Writes the modules that the program in the directory `source` imports into its build directory."""
    export = "module.exports = transact\n"
    templates = (TOP / "src/admin/connect/templates.h").read_text(encoding="utf-8")
    files = {
        "libsql-js": {
            "retry.js": example("JavaScript and TypeScript") + export,
            "retry_drizzle.js": example("Drizzle") + export,
        },
        "libsql-go": {"retry.go": "package main\n\n" + example("Go")},
        "libsql-rs": {"retry.rs": example("Rust")},
        "driver-gorm": {
            "open.go": "package main\n\n" + driver_example("GORM", "develop/go.md"),
            "database.go": re.findall(r'R"\((// database\.go.*?\n)\)",', templates, re.S)[0],  # without a URL
        },
        "driver-go-workers": {
            "order.go": "package main\n\n" + driver_example("Transactions and errors", "develop/go.md"),
            "pool.go": "package main\n\n" + driver_example("Pools and goroutines", "develop/go.md"),
        },
        "driver-java": {
            "Example.java": driver_example("Connect", "develop/java.md"),
            "Orders.java": driver_example("Transactions", "develop/java.md"),
        },
    }
    for name, code in files.get(source, {}).items():
        Path(folder, name).write_text(code, encoding="utf-8")

#!/usr/bin/env python3
"""Checks a machine can do: banned calls outside their places, leftover markers, line and file length."""
import os
import re
import sys

top = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
LINE_MAX, FILE_MAX = 120, 1050
# call -> where it is allowed (prefixes)
BANNED = {
    r"system_clock::now": ("src/base/clock.cc",),
    r"random_device|\bstd::rand\b|\bsrand\(": (),
    r"\bgetenv\(": ("src/ops/process_status.cc", "src/tls/tls.cc", "src/net/names.cc", "src/app/"),
    # sql::Connection::open() says for what each connection is; tests and the benchmark look at files by themselves.
    r"\bsqlite3_open": (
        "src/sql/connection.cc",
        "src/backup/test_",
        "src/executor/test_",
        "src/import/test_",
        "bench/",
    ),
    # It is null until the database is open, and again after it is closed: keep the pointer and check it.
    r"store_if_open\(\)->|\*[\w.>-]*store_if_open\(\)": (),
    # Use ledger::paths_in(). The importer also names the files of rqlite.
    r'"/?db\.(sqlite(-wal|-shm)?|ledger)"': ("src/ledger/recovery.h", "src/import/placement.cc", "tests/", "bench/"),
    # Everything else uses the functions of Store and Database.
    r"[.>]replica\(\)": ("src/store/", "src/database/", "src/app/rqlited/database.cc", "tests/"),
    # Error::effect says whether a write happened. Only the errors of older nodes get theirs from a list of codes.
    r"\bbool \w*(no_effect|without_effect|never_proposed|is_refusal)\w*(\(| =)(?!.*\beffect\b)": (),
    # Decide by Error::code, cause or effect. These read the texts of toml++, etcd, SQLite and earlier releases.
    r"(\bdetail|\berror\(\)(\.text\(\))?|\b(error|failure)(\.|->)text\(\)|\bwhy)"
    r"(\.(starts_with|ends_with|r?find|contains|compare)\(| [!=]= (\"|(\w+::)*k[A-Z]))": (
        "src/config/sources.cc",
        "src/discovery/etcd_key.cc",
        "src/sql/without_values.cc",
        "src/transport/codec.cc",
        "tests/",
    ),
    r"sleep_for": (
        "src/base/contain.cc",
        "src/io/posix_disk.cc",
        "src/replica/replica.cc",
        "src/http/server.cc",
        "src/executor/",
        "tests/",
        "src/ledger/",
    ),
    r"std::thread\b(?!::id)": (
        "src/replica/",
        "src/archive/uploader",
        "src/history/archiver",
        "src/restore/",
        "src/http/",
        "src/net/names.cc",
        "src/relay/scheduler",
        "src/sql/read_pool",
        "src/transport/",
        "src/auth/authority",
        "src/cluster/",
        "src/database/",
        "src/changes/feed",
        "src/console/live",
        "src/app/",
        "src/ops/",
        "src/store/store.cc",
        "src/store/integrity_check",
        "src/store/keeper",
        "src/store/read_connections",
        "src/store/scrubber",
        "src/store/load_trial",
        "src/transaction/transactions",
        "src/executor/checkpointer",
        "src/base/workers",
        "src/base/log_scope",
        "examples/",
        "tests/",
        "bench/",
    ),
}
MARKERS = re.compile(r"\b(TODO|FIXME|XXX|HACK)\b")
problems = []
files = []
for folder in ("src", "tests", "tools", "bench", "examples"):  # walked, not asked of git: a bare machine has none
    for root, _, names in os.walk(os.path.join(top, folder)):
        files += [
            os.path.relpath(os.path.join(root, n), top)
            for n in sorted(names)
            if n.endswith((".cc", ".h", ".rs", ".py"))
        ]
for name in files:
    if name.startswith("tests/conformance/") or name == "tools/tidy.py":
        continue
    path = os.path.join(top, name)
    if not os.path.exists(path):
        continue
    lines = open(path, encoding="utf-8").read().split("\n")
    if len(lines) > FILE_MAX:
        problems.append("%s: %d lines" % (name, len(lines)))
    for number, line in enumerate(lines, 1):
        if len(line) > LINE_MAX:
            problems.append("%s:%d: %d characters" % (name, number, len(line)))
        if MARKERS.search(line):
            problems.append("%s:%d: leftover marker" % (name, number))
        of_a_test = name.endswith("_test.cc") or os.path.basename(name).startswith("test_")
        if not name.endswith((".cc", ".h")) or of_a_test:
            continue
        code = line.split("//")[0]
        for pattern, places in BANNED.items():
            if re.search(pattern, code) and not name.startswith(places):
                problems.append("%s:%d: %s is not for this folder" % (name, number, pattern))
for problem in problems:
    print(problem)
print("tidy: %d files, %d problems" % (len(files), len(problems)))
sys.exit(1 if problems else 0)

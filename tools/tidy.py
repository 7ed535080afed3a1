#!/usr/bin/env python3
"""Checks a machine can do: banned calls outside their places, leftover markers, line and file length."""
import os
import re
import sys

top = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
LINE_MAX, FILE_MAX = 120, 1050
# call -> where it is allowed (prefixes)
BANNED = {
    r"system_clock::now": ("src/platform/base/clock.cc",),
    r"random_device|\bstd::rand\b|\bsrand\(": (),
    r"\bgetenv\(": (
        "src/admin/ops/process_status.cc",
        "src/admin/ops/telemetry.cc",
        "src/platform/base/log.cc",
        "src/platform/tls/tls.cc",
        "src/platform/net/names.cc",
        "src/app/",
        "tests/sim/sim.cc",
    ),
    # sql::Connection::open() says for what each connection is; tests and the benchmark look at files by themselves.
    r"\bsqlite3_open": (
        "src/query/sql/connection.cc",
        "src/query/backup/test_",
        "src/state/executor/test_",
        "src/recovery/import/test_",
        "bench/",
    ),
    # It is null until the database is open, and again after it is closed: keep the pointer and check it.
    r"store_if_open\(\)->|\*[\w.>-]*store_if_open\(\)": (),
    # Use ledger::paths_in(). The importer also names the files of rqlite.
    r'"/?db\.(sqlite(-wal|-shm)?|ledger)"': ("src/state/ledger/recovery.h", "src/recovery/import/placement.cc", "tests/", "bench/"),
    # Everything else uses the functions of Store and Database.
    r"[.>]replica\(\)": ("src/state/store/", "src/node/database/", "src/node/hosting/database.cc", "tests/"),
    # Error::effect says whether a write happened. Only the errors of older nodes get theirs from a list of codes.
    r"\bbool \w*(no_effect|without_effect|never_proposed|is_refusal)\w*(\(| =)(?!.*\beffect\b)": (),
    # Decide by Error::code, cause or effect. These read the texts of toml++, etcd, SQLite and earlier releases.
    r"(\bdetail|\berror\(\)(\.text\(\))?|\b(error|failure)(\.|->)text\(\)|\bwhy)"
    r"(\.(starts_with|ends_with|r?find|contains|compare)\(| [!=]= (\"|(\w+::)*k[A-Z]))": (
        "src/platform/config/sources.cc",
        "src/node/discovery/etcd_key.cc",
        "src/query/sql/without_values.cc",
        "src/consensus/transport/codec.cc",
        "tests/",
    ),
    # Use Backoff. The Raft driver keeps its own rules, which the simulator checks.
    r"std::min(<[\w:]+>)?\((2 \* [\w.]*(pause|retry)|[\w.]*(pause|retry)\w* \* 2)": ("src/consensus/replica/",),
    # Use base/json_reader.h. These parse on the request path, or need the text of numbers or the positions of values.
    r"rapidjson(::|/)": (
        "src/platform/base/json_reader.",
        "src/platform/base/go_json.",
        "src/api/auth/credentials.cc",
        "src/api/hrana/",
        "src/api/http/body_parser.cc",
        "src/admin/shell/json.cc",
        "src/app/rqlited/discovery.cc",
        "tests/",
        "bench/",
    ),
    # Use base/strings.h and base/json_writer.h.
    r"^\w[\w:<>]* (trimmed|joined|json_string|percent_decoded?)\(": (
        "src/platform/base/strings.h",
        "src/api/http/request_parser.cc",
        "src/admin/shell/connection.cc",
        "tests/",
    ),
    r"sleep_for": (
        "bench/slow_",  # the delays are their purpose
        "src/platform/base/contain.cc",
        "src/platform/io/posix_disk.cc",
        "src/consensus/replica/replica.cc",
        "src/api/http/server.cc",
        "src/node/database/draining.cc",
        "src/state/executor/",
        "tests/",
        "src/state/ledger/",
    ),
    # Background work uses Loop or Workers. These serve requests, wait in epoll, or belong to the process itself.
    r"std::thread\b(?!::id)|\bstart_thread\(": (
        "src/platform/base/scheduler.cc",
        "src/platform/base/log_scope.h",
        "src/platform/net/names.cc",
        "src/consensus/replica/replica.",
        "src/consensus/transport/port.",
        "src/api/http/server",
        "src/api/changes/feed.",
        "src/admin/ops/cpu_sampler.",
        "src/app/",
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

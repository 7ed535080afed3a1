#!/usr/bin/env python3
"""Runs what the manual shows, against a fresh node a page: the ```console blocks of README.md, docs/*.md and
examples/clients/README.md, then the programs in PROGRAMS' languages.

A block whose fence names a file (```python cache.py) is a program that doesn't end: it runs beside the commands, and
the last thing that it prints is what its last comment shows.

A line that begins with `$ ` is a command (a backslash at its end continues it, as does a here-document), what follows
is its answer, word for word; `...` stands for anything. A program's last comment says what it `prints`. The node
answers at localhost:4001 as far as the page can tell.

A command that ends with `&` runs until the page is finished. See ExampleValues for log indexes and other values that
differ between runs.
"""
import contextlib
import glob
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "../.."))
sys.path.insert(0, os.path.join(TOP, "tests/cluster"))
import harness  # noqa: E402
from harness import Cluster  # noqa: E402


# It needs a cluster from `rqlited init`, so tests/cluster/history_undo_test.py runs it.
RECOVERY_GUIDE = os.path.join(TOP, "docs/operate/point-in-time-recovery.md")

# Language of a block, name of its file, and what runs it. Rust and C# need packages from the network: not here.
PROGRAMS = {
    "python": ("client.py", "python3"),
    "js": ("client.mjs", "node"),
    "go": ("client.go", "go run"),
    "java": ("Client.java", "java"),
}


def can_run(what, program):
    """The first tier of tests (RQ_BASIC) leaves the other languages to the second."""
    if os.environ.get("RQ_BASIC"):
        return program == "python3"
    if shutil.which(program) is None:
        print("skipped %s: there is no %s" % (what, program))
        return False
    return True


def pages():
    guides = ("docs/*.md", "docs/develop/*.md", "docs/migrate/*.md", "docs/operate/*.md")
    names = ("backups", "configuration", "limits", "metrics", "locking", "shell")
    reference = (os.path.join("docs/reference", name + ".md") for name in names)
    patterns = ("README.md", *guides, *reference, "examples/clients/README.md")
    return [page for pattern in patterns for page in sorted(glob.glob(os.path.join(TOP, pattern)))]


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def unfinished(command):
    """It goes on in the next line: behind a backslash, or up to the end of a here-document."""
    document = re.search(r"<< '(\w+)'\n?", command)
    return command.endswith("\\") or (document is not None and not command.endswith("\n" + document.group(1)))


def examples(text):
    """The (command, answer) pairs of a page, in order."""
    for block in re.findall(r"^```console\n(.*?)^```$", text, re.M | re.S):
        command, answer = None, []
        for line in block.split("\n")[:-1]:
            if command is not None and not answer and unfinished(command):
                command += "\n" + line
            elif line.startswith("$ "):
                if command is not None:
                    yield command, "\n".join(answer)
                command, answer = line[2:], []
            else:
                assert command is not None, "a block begins with a command: " + line
                answer.append(line)
        if command is not None:
            yield command, "\n".join(answer)


def programs(text):
    """The (command, answer) pairs of the programs that a page shows; those that this machine can't run are named."""
    for language, source in re.findall(r"^```(\w+)\n(.*?)^```$", text, re.M | re.S):
        said = re.search(r"^\s*(?://|#) prints (.*)$", source, re.M)
        if language not in PROGRAMS or said is None:
            continue
        name, runner = PROGRAMS[language]
        if not can_run(language, runner.split()[0]):
            continue
        yield "cat > %s << 'END'\n%sEND\n%s %s" % (name, source, runner, name), said.group(1)


class Followers:
    """The programs of a page that don't end."""

    RUNNERS = {"python": ["python3"], "html": ["node", os.path.join(os.path.dirname(__file__), "browser.mjs")]}

    def __init__(self, text, folder, addr):
        self.running = []
        for language, name, source in re.findall(r"^```(\w+) (\S+)\n(.*?)^```$", text, re.M | re.S):
            runner = self.RUNNERS[language]
            if not can_run(name, runner[0]):
                continue
            path = os.path.join(folder, name)
            with open(path, "w", encoding="utf-8") as file:
                file.write(source.replace("localhost:4001", addr))
            with open(path + ".out", "wb") as out:
                process = subprocess.Popen(runner + [path], cwd=folder, stdout=out, stderr=subprocess.STDOUT)
            self.running.append((name, re.findall(r"  (?:#|//) (.*)$", source, re.M)[-1], path + ".out", process))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for _, _, _, process in self.running:
            process.kill()
            process.wait()

    def check(self):
        for name, wanted, path, process in self.running:

            def there(wanted=wanted, path=path):
                return read(path).strip().split("\n")[-1] == wanted

            try:
                harness.wait_for(there, wanted, 30, 0.05)
            except AssertionError:
                raise AssertionError("%s (%s)\nshown:  %s\nprinted: %s" % (name, process.poll(), wanted, read(path)))


def fits(wanted, got):
    pattern = "".join(".*?" if part == "..." else re.escape(part) for part in re.split(r"(\.\.\.)", wanted.strip()))
    return re.fullmatch(pattern, got.strip(), re.S) is not None


class ExampleValues:
    """The words that a page lists in `<!-- example values: ... -->`, such as log indexes. The first output that shows
    one determines its real value, which replaces it in later commands and must appear in later output. On such a page,
    a timestamp stands for any other."""

    TIME = r"\d{4}-\d\d-\d\dT[\d:.]+Z"

    def __init__(self, text):
        listed = re.search(r"<!-- example values: (.*?) -->", text)
        self.real = dict.fromkeys(listed[1].split()) if listed else {}

    def fill_in(self, text):
        return re.sub(r"\w+", lambda word: self.real.get(word[0]) or word[0], text)

    def fits(self, wanted, got):
        if not self.real:
            return fits(wanted, got)
        pattern = ""
        for part in re.split(r"(\.\.\.|%s|\w+)" % self.TIME, wanted.strip()):
            if part in self.real and self.real[part] is None:
                pattern += ("(?P=v%s)" if "<v%s>" % part in pattern else r"(?P<v%s>\w+)") % part
            elif re.fullmatch(self.TIME, part):
                pattern += self.TIME
            else:
                pattern += ".*?" if part == "..." else re.escape(self.real.get(part) or part)
        match = re.fullmatch(pattern, got.strip(), re.S)
        if match:
            self.real.update({name[1:]: value for name, value in match.groupdict().items()})
        return match is not None


@contextlib.contextmanager
def in_background(command, folder, environment):
    process = subprocess.Popen(["bash", "-c", "exec " + command], cwd=folder, env=environment, stdin=subprocess.DEVNULL)
    try:
        yield
    finally:
        process.terminate()
        process.wait(30)


def run_examples(path, shown, node, folder):
    with contextlib.ExitStack() as stack:
        tools = os.path.dirname(harness.BINARY)
        environment = dict(
            os.environ,
            PATH=tools + ":" + os.environ["PATH"],
            RQLITE_HOST="http://%s" % node.http_addr,
            HOME=folder,
            PYTHONPATH=os.path.join(TOP, "clients", "python"),  # in place of the installed wheel
            GOCACHE=os.path.expanduser("~/.cache/go-build"),  # or Go compiles its own library first
        )
        values, past_port = ExampleValues(read(path)), str(harness.free_port())
        for command, wanted in shown:
            real = re.sub(r"\b4011\b", past_port, values.fill_in(command).replace("localhost:4001", node.http_addr))
            if real.endswith(" &"):
                stack.enter_context(in_background(real[:-2], folder, environment))
                continue
            done = subprocess.run(
                ["bash", "-c", real],
                cwd=folder,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                timeout=300,
                check=False,
            )
            got = done.stdout.decode("utf-8", "replace").replace(node.http_addr, "localhost:4001")
            assert values.fits(wanted, got), "%s\n$ %s\nshown:  %s\nprinted: %s" % (
                os.path.relpath(path, TOP),
                command,
                wanted,
                got,
            )


def run_page(path):
    """Number of commands that were run."""
    text = read(path)
    shown = [*examples(text), *programs(text)]
    if not shown or path == RECOVERY_GUIDE:
        return 0
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        flags = ["-watch"] if "/db/changes" in text else []
        cluster = stack.enter_context(Cluster(1, flags))
        cluster.start()
        node = cluster.nodes[0]
        followers = stack.enter_context(Followers(text, folder, node.http_addr))
        run_examples(path, shown, node, folder)
        followers.check()
        return len(shown) + len(followers.running)


RQLITE_V10_FLAGS = """
    auth auto-backup auto-optimize-int auto-restore auto-vacuum-int bootstrap-expect bootstrap-expect-timeout cdc-config
    cluster-connect-timeout compress-snap-transport cpu-profile db-max-ro-conns disco-config disco-key disco-mode
    extensions-path fk http-addr http-adv-addr http-allow-origin http-ca-cert http-cert http-key http-verify-client
    http-verify-common-name join join-as join-attempts join-interval mem-profile node-ca-cert node-cert node-id node-key
    node-no-verify node-verify-client node-verify-common-name node-verify-server-name otlp-ca-cert otlp-cert
    otlp-endpoint otlp-insecure otlp-interval otlp-key otlp-no-verify raft-addr raft-adv-addr raft-apply-timeout
    raft-cluster-remove-shutdown raft-commit-timeout raft-election-timeout raft-heartbeat-timeout
    raft-leader-lease-timeout raft-log-level raft-non-voter raft-reap-node-timeout raft-reap-read-only-node-timeout
    raft-remove-shutdown raft-shutdown-stepdown raft-snap raft-snap-int raft-snap-wal-size trace-profile version
    write-queue-batch-size write-queue-capacity write-queue-timeout write-queue-tx
""".split()


def flag_table():
    """What `rqlited -h` says, as a table for each topic."""
    said = subprocess.run(
        [harness.BINARY, "-h"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False
    ).stdout.decode()
    flag = re.compile(r"^  -(\S+) ?(\S*)\n    \t(.*?)(?: \(default (.*)\))?$", re.M)
    rows = []
    for topic, flags in re.findall(r"^(\S.*):\n((?:  -.*\n    \t.*\n)+)", said, re.M):
        rows += ["### " + topic, "| Flag | Type | Default | Description |", "|---|---|---|---|"]
        for name, kind, text, default in flag.findall(flags):
            mark = "" if name in RQLITE_V10_FLAGS else " †"
            value = "`%s`" % default.strip('"') if default else ""
            rows.append("| `-%s`%s | %s | %s | %s |" % (name, mark, kind or "boolean", value, text))
        rows.append("")
    return "\n".join(rows) + "\n"


def variable_table():
    """The counters of /debug/vars."""
    with Cluster(1) as cluster:
        cluster.start()
        maps = json.loads(cluster.nodes[0].request("GET", "/debug/vars")[1])
    rows = ["| map | counters |", "|---|---|"]
    for name in sorted(maps.keys() - {"cmdline", "memstats"}):
        rows.append("| `%s` | %s |" % (name, ", ".join("`%s`" % counter for counter in sorted(maps[name]))))
    return "\n".join(rows) + "\n"


def command_table():
    """What the shell's `.help` says, as a table for each task."""
    with Cluster(1) as cluster:
        cluster.start()
        shell = os.path.join(os.path.dirname(harness.BINARY), "rqlite")
        environment = {"RQLITE_HOST": "http://%s" % cluster.nodes[0].http_addr, "HOME": cluster.base}
        said = subprocess.check_output([shell, "-e", ".help"], env=environment, stdin=subprocess.DEVNULL, text=True)
    # The text begins in column 36, after a long usage on the next line.
    command = re.compile(r"^  (\..*(?=\n {36})|\..{32})\s+(.*)$", re.M)
    rows = []
    for task, commands in re.findall(r"^(\S.*):\n((?:  .*\n)+)", said, re.M):
        rows += ["| %s | Effect |" % task, "|---|---|"]
        for usage, text in command.findall(commands):
            rows.append("| `%s` | %s |" % (usage.strip().replace("|", "\\|"), text))
        rows.append("")
    assert sum(row.startswith("| `") for row in rows) == said.count("\n  .") > 0, said
    return "\n".join(rows) + "\n"


TABLES = {
    "commands": ("docs/reference/shell.md", command_table),
    "flags": ("docs/reference/configuration.md", flag_table),
    "variables": ("docs/reference/status.md", variable_table),
}
if not os.environ.get("RQ_BASIC"):  # they need PyYAML and a cluster
    import reference_tables

    TABLES["routes"] = ("docs/reference/http.md", reference_tables.route_table)
    TABLES["findings"] = ("docs/reference/findings.md", reference_tables.finding_tables)
    TABLES["metrics"] = ("docs/reference/metrics.md", reference_tables.metric_tables)


def with_current_table(name):
    """The text of the table's page, with the table generated again."""
    page, table = TABLES[name]
    marked = re.compile(r"(<!-- %s: .*? -->\n).*?(<!-- end of %s -->)" % (name, name), re.S)
    text, count = marked.subn(lambda found: found.group(1) + table() + found.group(2), read(os.path.join(TOP, page)))
    assert count == 1, "%s lacks the markers of its %s" % (page, name)
    return text


def write_tables():
    for name, (page, _) in TABLES.items():
        text = with_current_table(name)
        with open(os.path.join(TOP, page), "w", encoding="utf-8") as file:
            file.write(text)


def main():
    if sys.argv[1:] == ["--write-tables"]:
        return write_tables()
    for name, (page, _) in TABLES.items():
        current = with_current_table(name) == read(os.path.join(TOP, page))
        assert current, "%s is not up to date: docs_test.py --write-tables" % page
    chosen = [page for page in pages() if not sys.argv[1:] or os.path.basename(page) in sys.argv[1:]]
    assert len(chosen) >= len(sys.argv[1:]), "not all of these are pages of the manual: %s" % sys.argv[1:]
    for path in chosen:
        print("ok %s: %d commands" % (os.path.relpath(path, TOP), run_page(path)), flush=True)
    print("docs: %d passed, 0 failed" % len(chosen))


if __name__ == "__main__":
    main()

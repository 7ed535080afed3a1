"""The frameworks of Go or Java print the same with our driver as on a SQLite file. usage: go|java

Each program prints what it has observed, and ends with "done".
"""

import difflib
import subprocess
import sys
import tempfile
from pathlib import Path

from flows import main, own_cluster
from stacks_java import java_command

LANGUAGE = sys.argv[1]
# From what a file shows to what we show. docs/develop/go.md and docs/develop/java.md have the reasons.
DIFFERENCES = {
    "drop column: <nil> 0": "drop column: violates foreign key constraint 2",
    "refused GenericJDBCException": "refused ConstraintViolationException",
    "[CREATE TABLE tag (id INTEGER NOT NULL, code CHAR(3), label VARCHAR(8), CONSTRAINT tag_key PRIMARY KEY (id))]": (
        "[CREATE TABLE tag (id INTEGER CONSTRAINT tag_key PRIMARY KEY AUTOINCREMENT NOT NULL, code CHAR(3), "
        "label VARCHAR(8))]"
    ),
}


def command(program):
    if LANGUAGE == "go":
        return [f"./{program}"]
    return java_command("Flows") if program == "flows" else ["java", "-cp", "classes:driver.jar", "Example"]


def output_of(*arguments):
    done = subprocess.run(arguments, capture_output=True, text=True, check=False)
    assert done.returncode == 0, (done.stdout + done.stderr)[-4000:]
    return done.stdout


def frameworks_behave_as_on_a_file():
    with tempfile.TemporaryDirectory() as folder, own_cluster(3, "-fk") as cluster:
        on_file = output_of(*command("flows"), folder + "/file.db").splitlines()
        expected = [DIFFERENCES.get(line, line) for line in on_file]
        url = "rqlite://" + ",".join(node.http_addr for node in cluster.followers())
        actual = output_of(*command("flows"), url).splitlines()
    print(f"     {len(expected)} observations")
    print(*difflib.unified_diff(expected, actual, n=0), sep="\n")
    assert expected[-1] == "done" and actual == expected


def example_of_the_manual():
    with own_cluster(1) as cluster:
        node = cluster.nodes[0]
        node.stop()
        node.http = 4001
        node.start().wait_ready()
        source = Path({"go": "example/main.go", "java": "Example.java"}[LANGUAGE]).read_text()
        assert "prints " + output_of(*command("manual")) in source


main([], [frameworks_behave_as_on_a_file, example_of_the_manual])

"""Two Spring Boot processes, configured as docs/develop/java.md says, migrate together and work through a failover.

The other flows test our dialect for Hibernate.
"""

import contextlib
import re
import subprocess
from pathlib import Path

from flows import SINGLE, main
from manual import driver_example
from recommended import application
from stacks_java import java_command

# isort: split
from harness import wait_for

URL = f"jdbc:rqlite://{SINGLE}?transaction_mode=read_committed"


class Worker:
    def __init__(self, name: str, stop: Path, *options: str) -> None:
        self.log = Path(name + ".log")
        java, *rest = java_command("bank.Bank")
        with self.log.open("w") as log:
            self.process = subprocess.Popen([java, *options, *rest, name, stop], stdout=log, stderr=log)

    def committed(self) -> list[str]:
        output = self.log.read_text()
        assert not self.process.poll(), output[-6000:]
        return re.findall(r"^committed (\S+)$", output, re.M)

    def wait_for_progress(self) -> None:
        goal = len(self.committed()) + 20
        wait_for(lambda: self.process.poll() is not None or len(self.committed()) >= goal, "deposits", 300, 0.2)
        assert len(self.committed()) >= goal


def workers_survive_a_killed_leader() -> None:
    with application() as shop, contextlib.ExitStack() as cleanup:
        properties = shop.adapt(driver_example("Spring Boot", "develop/java.md"))
        Path("application.properties").write_text(properties)
        stop = Path(shop.cluster.base, "stop")
        workers = [Worker("a", stop), Worker("b", stop, "-Dspring.flyway.url=${spring.datasource.url}")]
        for worker in workers:
            cleanup.callback(worker.process.kill)
        for worker in workers:
            worker.wait_for_progress()
        shop.kill_leader()
        for worker in workers:
            worker.wait_for_progress()
        stop.touch()
        for worker in workers:
            worker.process.wait(120)
        labels = sorted([label] for worker in workers for label in worker.committed())
        for source in ("deposit", "audit WHERE note IS NULL", "audit WHERE note IS NOT NULL"):
            assert shop.rows(f"SELECT label FROM {source} ORDER BY label") == labels, source
        assert shop.rows("SELECT balance, version FROM account") == [[len(labels), len(labels)]]
        assert shop.rows("SELECT version FROM flyway_schema_history") == [["1"]]


def dialect_keeps_locks_and_ids() -> None:
    done = subprocess.run([*java_command("dialect.Dialect"), URL], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr[-3000:]


def sqlite_dialect_is_refused_without_our_module() -> None:
    *java, path, main_class = java_command("dialect.Dialect")
    path = ":".join(name for name in path.split(":") if "rqlitepp-hibernate" not in name)
    done = subprocess.run([*java, path, main_class, URL], capture_output=True, text=True, check=False)
    assert "add the dependency rqlitepp:rqlitepp-hibernate" in done.stderr, done.stderr[-3000:]


main([], [dialect_keeps_locks_and_ids, sqlite_dialect_is_refused_without_our_module, workers_survive_a_killed_leader])

"""Two Spring Boot processes, configured as docs/java.md says, migrate together and work through a failover."""

import contextlib
import re
import subprocess
import sys
from pathlib import Path

from flows import main, own_cluster
from manual import TOP, driver_example
from stacks_java import java_command

sys.path.append(str(TOP / "tests/cluster"))
from harness import wait_for  # noqa: E402


class Worker:
    def __init__(self, name: str, stop: Path) -> None:
        self.log = Path(name + ".log")
        with self.log.open("w") as log:
            self.process = subprocess.Popen([*java_command("bank.Bank"), name, stop], stdout=log, stderr=log)

    def committed(self) -> list[str]:
        output = self.log.read_text()
        assert not self.process.poll(), output[-6000:]
        return re.findall(r"^committed (\S+)$", output, re.M)

    def wait_for_progress(self) -> None:
        goal = len(self.committed()) + 20
        wait_for(lambda: self.process.poll() is not None or len(self.committed()) >= goal, "deposits", 300, 0.2)
        assert len(self.committed()) >= goal


def workers_survive_a_killed_leader() -> None:
    with own_cluster(3) as cluster, contextlib.ExitStack() as cleanup:
        hosts = ",".join(node.http_addr for node in cluster.nodes)
        properties = re.sub(r"//[^?]*", "//" + hosts, driver_example("Spring Boot", "java.md"))
        Path("application.properties").write_text(properties)
        stop = Path(cluster.base, "stop")
        workers = [Worker(name, stop) for name in "ab"]
        for worker in workers:
            cleanup.callback(worker.process.kill)
        for worker in workers:
            worker.wait_for_progress()
        cluster.leader().kill()
        for worker in workers:
            worker.wait_for_progress()
        stop.touch()
        for worker in workers:
            worker.process.wait(120)
        labels = sorted([label] for worker in workers for label in worker.committed())
        leader = cluster.leader()
        for source in ("deposit", "audit WHERE note IS NULL", "audit WHERE note IS NOT NULL"):
            assert leader.rows(f"SELECT label FROM {source} ORDER BY label") == labels, source
        assert leader.rows("SELECT balance, version FROM account") == [[len(labels), len(labels)]]
        assert leader.rows("SELECT version FROM flyway_schema_history") == [["1"]]


main([], [workers_survive_a_killed_leader])

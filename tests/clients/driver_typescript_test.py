"""Runs a module of driver-typescript: its migrations, then three workers while the leader is killed twice.

usage: driver_typescript_test.py MODULE [OPTIONS]. With options for the URL, the database has edition 2."""

import contextlib
import os
import re
import subprocess
import sys
from pathlib import Path

from flows import main, own_cluster

PROGRAM = ["node", "main.mjs", sys.argv[1]]
LOGS = [Path(f"worker{number}.log") for number in range(3)]  # a line for each acknowledged write


def run_workers(cluster):
    from harness import wait_for  # own_cluster() has put it on the path

    def progress():
        return [len(log.read_text().splitlines()) for log in LOGS]

    def proceed():
        def has_failed():
            return any(worker.poll() is not None for worker in workers)

        goals = [count + 4 for count in progress()]
        wait_for(lambda: has_failed() or all(map(int.__ge__, progress(), goals, strict=True)), "the workers", 180)
        assert not has_failed(), "a worker has failed"

    with contextlib.ExitStack() as stack:
        workers = []
        for log in LOGS:
            with log.open("w") as output:
                worker = subprocess.Popen([*PROGRAM, "work"], stdin=subprocess.PIPE, stdout=output)
            workers.append(stack.enter_context(worker))
        for _ in range(2):
            proceed()
            (leader := cluster.leader()).kill()
            proceed()
            leader.start()
            wait_for(lambda: all(node.ready("?stop") for node in cluster.nodes), "a healthy cluster", 60)
    assert not any(worker.returncode for worker in workers), "a worker has failed"
    subprocess.run([*PROGRAM, "verify", *LOGS], check=True)
    print(f"     {sum(progress())} rounds")


def add_application(cluster):
    """Returns the end of the URL. Knex uses the printed settings as they are."""
    from secure_cluster import SHELL  # own_cluster() has put it on the path

    command = [SHELL, "-p", str(cluster.leader().http), "-e", ".app add shop --for knex"]
    environment = {**os.environ, "HOME": os.getcwd(), "XDG_CONFIG_HOME": os.getcwd()}
    printed = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, env=environment).stdout
    Path("knexfile.mjs").write_text(re.search(r"^import .*^export default .*?;$", printed, re.M | re.S)[0])
    return f"/shop?{sys.argv[2]}"


def migrations_and_workers_with_a_killed_leader():
    with own_cluster(3) as cluster:
        os.environ["DATABASE_URL"] = "rqlite://" + ",".join(node.http_addr for node in cluster.nodes)
        if sys.argv[2:]:
            os.environ["DATABASE_URL"] += add_application(cluster)
        os.environ["CHECKPOINT_DISABLE"] = "1"  # Prisma's check for updates
        subprocess.run([*PROGRAM, "prepare"], check=True)
        run_workers(cluster)


if __name__ == "__main__":
    main([], [migrations_and_workers_with_a_killed_leader])

"""Runs the workers of a Python application on three nodes, and kills the leader while they work."""

import multiprocessing
from collections.abc import Callable, Iterator
from typing import Any

WORKERS, STEPS = 3, 12


def sqlalchemy_url(cluster: Any) -> str:
    hosts = ",".join(node.http_addr for node in cluster.nodes)
    return f"sqlite+rqlitepp:///main?host={hosts}&isolation_level=READ_COMMITTED"


def run_workers(cluster: Any, work: Callable[[int, Iterator[int]], None]) -> None:
    """Each process calls `work` with its number and its steps. None can finish before the leader is dead."""
    context = multiprocessing.get_context("fork")
    busy, killed = context.Event(), context.Event()

    def steps() -> Iterator[int]:
        yield from range(STEPS // 3)
        busy.set()
        yield from range(STEPS // 3, STEPS - 1)
        killed.wait()
        yield STEPS - 1

    workers = [context.Process(target=work, args=(number, steps()), daemon=True) for number in range(WORKERS)]
    leader = cluster.leader()
    for worker in workers:
        worker.start()
    while not busy.wait(0.1):
        assert all(worker.is_alive() for worker in workers), "a worker has failed"
    leader.kill()
    killed.set()
    for worker in workers:
        worker.join()
    assert [worker.exitcode for worker in workers] == [0] * WORKERS

#!/usr/bin/env python3
"""What is reported as restorable is so, whatever operators do. operators_model.py has the actions and the judge.

RQ_LONG=1 adds random sequences of them; RQ_SEED selects the first.
"""

import contextlib
import os
from pathlib import Path

from disk_test import Mounts
from harness import LONG, Cluster, only_if, run_tests
from operators_model import NAMES, Production

SEED = int(os.environ.get("RQ_SEED", "1"))


@contextlib.contextmanager
def production(size=1, seed=SEED, volume=None, shared=False):
    with Cluster(size) as cluster:
        volume = volume or Path(cluster.base, "volume")
        volume.mkdir(exist_ok=True)
        yield Production(cluster, volume, seed, shared=shared)


def judge(*actions, **options):
    with production(**options) as subject:
        for action in actions:
            action(subject)
            subject.check_claims()
        subject.check_disaster()


def test_a_drill():
    judge(Production.drill)


def test_a_cloned_disk():
    judge(Production.clone)


def test_backups_and_history_in_one_location():
    judge(Production.restart, shared=True)


def test_deleted_files():
    judge(Production.delete_a_segment, Production.delete_a_base)


def test_a_rewind_over_a_corrupt_file():
    judge(Production.rewind_over_a_corrupt_segment)


def test_a_clock_that_was_ahead():
    judge(Production.clock_ahead)


def test_a_clock_that_was_behind():
    judge(Production.clock_behind)


def test_moves():
    judge(Production.move, Production.move, size=2)


def test_a_lost_mount():
    with Mounts() as mounts:
        source = mounts.mount("tmpfs", "server", "-t", "tmpfs")
        volume = Path(mounts.mount(source, "volume", "--bind"))
        judge(lambda subject: subject.lose_mount(mounts, source), volume=volume)


def test_a_disaster_during_a_restore():
    with production() as subject:
        subject.check_disaster(interrupted=True)


@only_if(LONG, "./dev release-check")
def test_random_sequences():
    for seed in range(SEED, SEED + 6):
        with production(1 + seed % 2, seed, shared=seed % 3 == 0) as subject:
            actions = [subject.drill, subject.delete_a_segment, subject.delete_a_base, subject.restart]
            actions += [subject.rewind_over_a_corrupt_segment, subject.clock_ahead, subject.clock_behind]
            actions.append(subject.move if seed % 2 else subject.clone)
            for action in subject.draw.choices(actions, k=5):
                print(f"seed {seed}: {action.__name__}", flush=True)
                name = subject.draw.choice(NAMES)
                subject.write(name)
                subject.note_moment(name)
                action()
                subject.check_claims()
            subject.check_disaster()


if __name__ == "__main__":
    run_tests("history_operators", globals())

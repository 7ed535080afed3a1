#!/usr/bin/env python3
"""Measures how many seconds of acknowledged writes are lost when all nodes are killed and their disks are wiped.

Each round runs three nodes with the default interval under load, kills them at a random moment, and restores `latest`.
The loss is the time from the acknowledgment of the oldest missing write to the kill. SeaweedFS needs tools/isolated.
"""

import argparse
import contextlib
import http.client
import random
import statistics
import time

from history_harness import archiving_cluster, insert, wipe
from history_model import Clients


def lost_seconds(kind, clients, seconds):
    with archiving_cluster(3, kind=kind, interval=None) as (cluster, archive, _):
        leader, acknowledged = cluster.leader(), {}

        def write(value):
            with contextlib.suppress(OSError, ValueError, http.client.HTTPException):
                leader.execute(insert(value))
                acknowledged[value] = time.monotonic()

        with Clients(*(lambda n, client=client: write(n * clients + client) for client in range(clients)), pause=0):
            time.sleep(seconds)
            killed = time.monotonic()
            wipe(cluster)
        restored = {value for _, _, value in archive.restore("latest")[1]["t"][1]}
        missing = [moment for value, moment in acknowledged.items() if value not in restored]
        return killed - min(missing, default=killed), len(acknowledged) / seconds


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--store", choices=["file", "s3", "seaweedfs"], default="file")
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--clients", type=int, default=4)
    options = parser.parse_args()
    losses = []
    for number in range(options.rounds):
        loss, rate = lost_seconds(options.store, options.clients, random.uniform(2.5, 4.5))
        print(f"round {number + 1}: {loss:.2f} s lost at {rate:.0f} writes per second", flush=True)
        losses.append(loss)
    print(f"{options.store}: median {statistics.median(losses):.2f} s, maximum {max(losses):.2f} s")


if __name__ == "__main__":
    main()

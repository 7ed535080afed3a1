#!/usr/bin/env python3
"""The load that `./dev package --optimized` records. RQ_BIN is the directory of the instrumented programs."""

import os
import tempfile

from paths import PATHS
from run import ALL
from servers import BIN
from stand import Stand

OTHERS = ("three-insert@1", "insert100@16", "rows1000@16", "texts@64", "linearizable@64", "follower-linearizable@64")
TRANSACTIONS = ("tpcb-concurrent@32", "tpcb-immediate@1")


def main() -> None:
    by_name = {row.name: row for row in ALL}
    with tempfile.TemporaryDirectory(prefix="rq-train-") as folder:
        stand = Stand(os.path.join(BIN, "rqlited"), os.path.join(folder, "nodes"), 2)
        try:
            for row in [*PATHS, *(by_name[name] for name in OTHERS + TRANSACTIONS)]:
                print(f"{row.name}: {row.measure(stand).value:.0f} per second", flush=True)
        finally:
            stand.stop()


if __name__ == "__main__":
    main()

"""The Python driver of this version during a rolling upgrade. See ./dev releases."""

import itertools
import sys
from pathlib import Path

from connections import feature_version
from harness import BINARY, OLD_BINARY, OLD_FEATURE_VERSION, Cluster, mixed, run_tests, wait_for

TOP = Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "clients/python"), str(TOP / "tests/drivers")]
import rqlitepp  # noqa: E402
from fault_proxy import FaultProxy  # noqa: E402

INSERT = "INSERT INTO t VALUES(?)"


@mixed(since=4)
def test_a_driver_recovers_lost_responses_with_any_mix_of_nodes():
    def work():
        for lost in ("INSERT", "SELECT", "COMMIT"):  # each loss moves the session to another node
            proxy.inject("INSERT", "lose_response")
            connection.execute(INSERT, [next(numbers)])
            proxy.inject(lost, "lose_response")
            connection.execute("BEGIN")
            connection.execute(INSERT, [next(numbers)])
            connection.execute("SELECT * FROM t")
            connection.execute("COMMIT")

    with Cluster(3) as cluster, FaultProxy(cluster.nodes) as proxy:
        for node in cluster.nodes:
            node.binary = OLD_BINARY
        cluster.start().leader().execute("CREATE TABLE t(v)")
        connection, numbers = rqlitepp.connect("rqlite://" + proxy.hosts, autocommit=True), itertools.count()
        for node in cluster.nodes:
            for leader in cluster.nodes:
                leader.request("POST", "/leader?wait", {"id": leader.id})
                work()
            assert node.stop() == 0
            node.binary = BINARY
            node.start().wait_ready()
        wait_for(lambda: feature_version(cluster.leader()) > OLD_FEATURE_VERSION, "the new feature version")
        work()
        assert cluster.leader().rows("SELECT v FROM t") == [[number] for number in range(next(numbers))]


if __name__ == "__main__":
    run_tests("driver upgrade", globals())

"""The Python driver of this version during a rolling upgrade. See ./dev releases."""

import itertools
import sys
from pathlib import Path

from connections import feature_version, started
from harness import BINARY, OLD_BINARY, OLD_FEATURE_VERSION, Cluster, mixed, run_tests, wait_for
from history_harness import transfer_leadership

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

    with started(1, "SELECT 1") as fresh:
        newest = feature_version(fresh.leader())
    assert newest >= OLD_FEATURE_VERSION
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
        wait_for(lambda: feature_version(cluster.leader()) == newest, "the new feature version")
        work()
        assert cluster.leader().rows("SELECT v FROM t") == [[number] for number in range(next(numbers))]


@mixed(since=5, until=5)
def test_read_committed_and_for_update_work_before_during_and_after_the_upgrade():
    def deposit():
        [(before,)] = connection.execute("SELECT v FROM t")
        connection.execute("SAVEPOINT s")
        cluster.leader().execute("UPDATE t SET v = v + 1")
        [(seen,)] = connection.execute("SELECT v FROM t WHERE ? FOR UPDATE", [1])
        assert seen == before + 1 and cluster.leader().json("GET", "/activity")["transactions"][0]["write_lock"]
        connection.execute("DELETE FROM t")
        connection.execute("ROLLBACK TO s")
        connection.execute("UPDATE t SET v = ?", [seen + 1])
        connection.commit()

    with Cluster(3, ["-tx-turn-timeout", "1h"]) as cluster:
        for node in cluster.nodes:
            node.binary = OLD_BINARY
        cluster.start().leader().execute("CREATE TABLE t(v)", [INSERT, 0])
        hosts = ",".join(node.http_addr for node in cluster.nodes)
        connection = rqlitepp.connect(f"rqlite://{hosts}?transaction_mode=read_committed", autocommit=False)
        for node in cluster.nodes:
            deposit()
            connection.execute("SELECT v FROM t")  # this transaction spans the restart
            assert node.stop() == 0
            node.binary = BINARY
            node.start().wait_ready()
        wait_for(lambda: feature_version(cluster.leader()) > OLD_FEATURE_VERSION, "the new feature version")
        deposit()
        deposit()
        assert cluster.leader().rows("SELECT v FROM t") == [[10]]


@mixed(since=5, until=5)
def test_row_locks_are_refused_until_all_nodes_are_upgraded():
    with Cluster(2) as cluster:
        new, old = cluster.nodes
        new.binary = old.binary = OLD_BINARY
        cluster.start()
        assert new.stop() == 0
        new.binary = BINARY
        new.start().wait_ready()
        transfer_leadership(cluster, new)
        for node in cluster.nodes:
            response = node.request("POST", "/db/execute", ["PRAGMA row_locks=ON"])
            assert "upgrade" in response[1], response
        assert old.stop() == 0
        old.binary = BINARY
        old.start().wait_ready()
        wait_for(lambda: feature_version(cluster.leader()) >= 20, "the new feature version")
        assert new.rows("PRAGMA row_locks") == [[0]]
        new.execute("PRAGMA row_locks=ON")
        assert old.rows("PRAGMA row_locks", "linearizable") == [[1]]


if __name__ == "__main__":
    run_tests("driver upgrade", globals())

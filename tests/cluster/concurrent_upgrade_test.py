#!/usr/bin/env python3
"""Concurrent transactions in a cluster that still has nodes of the release before them.

usage: concurrent_upgrade_test.py [name...]
"""

import contextlib
import http.client
import itertools
import threading

from connections import (
    FRONT_ENDS,
    FailedError,
    Pipeline,
    Session,
    Tx,
    commit_together,
    counts,
    feature_version,
    threads,
)
from harness import BINARY, OLD_BINARY, Cluster, assert_equal_databases, mixed, run_tests, wait_for

INCREMENT = "UPDATE c SET n = n + 1"
NETWORK = (OSError, http.client.HTTPException)


@contextlib.contextmanager
def old_cluster():
    with Cluster(3) as cluster:
        for node in cluster.nodes:
            node.binary = OLD_BINARY
        leader = cluster.start().leader()
        leader.execute("CREATE TABLE c(n)", "INSERT INTO c VALUES(0)", "CREATE TABLE t(v)")
        yield cluster


def upgrade(node):
    assert node.stop() == 0
    node.binary = BINARY
    node.start().wait_ready()


def make_leader(cluster, node):
    node.request("POST", "/leader?wait", {"id": node.id})
    wait_for(lambda: all(other.leader() == node.id for other in cluster.nodes), "the new leader")


@mixed(commit="6efa11e")
def test_an_old_leader_runs_them_as_deferred_transactions():
    with old_cluster() as cluster:
        leader, new, _ = cluster.nodes
        upgrade(new)
        for kind in FRONT_ENDS:
            for begin in (["BEGIN concurrent"], ["BEGIN immediate", "PRAGMA concurrent"]):
                connection = kind(new)
                for sql in (*begin, INCREMENT):
                    connection.run(sql)
                assert [t["write_lock"] for t in leader.json("GET", "/activity")["transactions"]] == [True]
                connection.run("COMMIT")
        Session(new).run(f"BEGIN CONCURRENT; {INCREMENT}; COMMIT")
        new.execute(f"BEGIN CONCURRENT; {INCREMENT}; COMMIT")
        assert leader.rows("SELECT n FROM c") == [[10]]
        assert_equal_databases(cluster)


@mixed(commit="6efa11e")
def test_a_new_leader_with_old_followers():
    with old_cluster() as cluster:
        old, new, _ = cluster.nodes
        upgrade(new)
        make_leader(cluster, new)
        writers = [Tx(new).begin(INCREMENT) for _ in range(4)]
        writers += [kind(old).begin("PRAGMA concurrent", INCREMENT, mode="immediate") for kind in FRONT_ENDS]
        assert not any(commit_together(new, writers))
        assert counts(new)["batches"] == counts(new)["validated"] == 8 and feature_version(new) == 6

        losers = [Tx(new).begin("SELECT n FROM c", INCREMENT)]
        losers += [Session(old).begin("PRAGMA concurrent", "SELECT n FROM c", INCREMENT, mode="deferred")]
        old.execute(INCREMENT)
        losers[0].node = old
        for _ in range(2):
            losers[0].conflict()
        assert losers[1].failure("COMMIT").code == "TRANSACTION_ABORTED"
        for kind in (Session, Pipeline):  # an old node accepts the token or baton that follows a conflict
            session = kind(new).begin("SELECT n FROM c", INCREMENT)
            old.execute(f"BEGIN CONCURRENT; {INCREMENT}; COMMIT")
            session.conflict()
            session.node = old
            session.run(INCREMENT)
        assert old.rows("SELECT n FROM c") == [[13]]
        assert_equal_databases(cluster)


@mixed(since=3, until=3)
def test_a_resent_commit_leaves_no_provisional_rowid_in_the_session():
    with old_cluster() as cluster:
        new = cluster.nodes[1]
        upgrade(new)
        make_leader(cluster, new)
        session = Session(new)
        session.run("INSERT OR REPLACE INTO c(rowid, n) VALUES(1, 0)")  # equal to the provisional rowid
        token = session.begin("INSERT INTO t(rowid, v) VALUES(nullif(1, 1), 'own')").state
        new.execute("INSERT INTO t VALUES('other')")
        for session.state in (token, token):
            session.run("COMMIT")
        assert session.run("SELECT last_insert_rowid()") == [[0]]


@mixed(commit="6efa11e")
def test_a_rolling_upgrade_under_load():
    stopping, numbers, committed = threading.Event(), itertools.count(), []

    def outcome(connection, nodes):
        for connection.node in nodes:
            with contextlib.suppress(*NETWORK):
                error = connection.attempt("COMMIT")
                if not error or error.code in (409, None):
                    return not error
            stopping.wait(0.01)

    def write(cluster, client):
        nodes = itertools.islice(itertools.cycle(cluster.nodes), client, None)
        while not stopping.wait(0.01):
            connection, number = Tx(next(nodes)), next(numbers)
            try:
                connection.begin("PRAGMA concurrent", INCREMENT, f"INSERT INTO t VALUES({number})", mode="deferred")
            except (FailedError, *NETWORK):
                connection.node = next(nodes)
                with contextlib.suppress(*NETWORK):
                    connection.attempt("ROLLBACK")
                continue
            if outcome(connection, itertools.islice(nodes, 3000)):
                committed.append(number)

    def wait_for_commits():
        goal = len(committed) + 30
        wait_for(lambda: len(committed) > goal, "more commits", 60)

    with old_cluster() as cluster:
        clients = [threads.submit(write, cluster, client) for client in range(6)]
        try:
            for node in cluster.nodes:
                wait_for_commits()
                upgrade(node)
                wait_for_commits()
                make_leader(cluster, node)
            wait_for(lambda: all(feature_version(node) >= 7 for node in cluster.nodes), "feature version 7")
            wait_for_commits()
        finally:
            stopping.set()
            for client in clients:
                client.result()
        leader = cluster.leader()
        assert leader.rows("SELECT v FROM t ORDER BY v") == [[number] for number in sorted(committed)]
        assert leader.rows("SELECT n FROM c") == [[len(committed)]]
        assert counts(leader)["validated"] and not any(counts(node)["refused"] for node in cluster.nodes)
        assert_equal_databases(cluster)


if __name__ == "__main__":
    run_tests("concurrent_upgrade", globals())

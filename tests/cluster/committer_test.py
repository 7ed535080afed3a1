#!/usr/bin/env python3
"""The COMMIT of concurrent transactions: batches, waiting for the write lock, leader changes and the WAL."""

import functools
import os
import signal
import threading

from changes_test import everything, rebuilt
from connections import Session, Tx, commit_together, counts, queue_commit, started, threads
from harness import SHORT_TIMEOUTS, assert_equal_databases, run_tests, wait_for
from secure_nodes import ADMIN, basic, folder, make, user, write_users

COUNTER = ("CREATE TABLE c(n)", "INSERT INTO c VALUES(0)")
TABLE = "CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE)"
INCREMENT = "UPDATE c SET n = n + 1"


def insert(value):
    return f"INSERT INTO t(v) VALUES({value!r})"


def values(node):
    return [value for (value,) in node.rows("SELECT v FROM t ORDER BY id", "linearizable")]


def open_transactions(node):
    return node.json("GET", "/activity")["transactions"]


def test_increments_share_a_batch_and_change_capture_sees_them():
    with started(3, TABLE, *COUNTER, flags=["-watch"]) as cluster:
        leader = cluster.leader()
        writers = [Tx(cluster.nodes[i % 3]).begin(INCREMENT, insert(i)) for i in range(24)]
        writers.insert(5, Tx(leader).begin(insert("lost"), "SELECT n FROM c"))
        outcomes = commit_together(leader, writers)
        assert writers[5].is_conflict(outcomes.pop(5)) and not any(outcomes), outcomes
        assert leader.rows("SELECT n FROM c") == [[24]] and values(leader) == list(range(24))
        seen = counts(leader)
        assert seen["batches"] < seen["validated"] == 25 and seen["waiting_to_commit"] == seen["refused"] == 0, seen
        assert_equal_databases(cluster)
        for node in cluster.nodes:
            assert rebuilt(everything(node), "t") == {i + 1: {"id": i + 1, "v": i} for i in range(24)}


def test_inserts_beside_plain_inserts():
    schema = [
        "CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE)",
        "CREATE TABLE audit(id INTEGER PRIMARY KEY, t)",
        "CREATE TABLE child(t, v)",
        "CREATE VIRTUAL TABLE f5 USING fts5(v)",
        "CREATE VIRTUAL TABLE f4 USING fts4(v)",
        "CREATE TRIGGER log AFTER INSERT ON t BEGIN INSERT INTO audit(t) VALUES(new.id);"
        " INSERT INTO f5(rowid, v) VALUES(new.id, new.v); INSERT INTO f4(rowid, v) VALUES(new.id, new.v); END",
    ]
    with started(2, *schema) as cluster:
        leader, follower = cluster.nodes

        def write(client):
            for i in range(25):
                value = f"word c{client}x{i}"
                statements = [insert(value), f"INSERT INTO child VALUES(last_insert_rowid(), '{value}')"]
                if client < 2:
                    leader.execute(*statements, query="?transaction")
                else:
                    Session(cluster.nodes[client % 2]).begin(*statements, "COMMIT")

        writers, polled = [threads.submit(write, client) for client in range(8)], [0]

        def poll():
            finished = all(writer.done() for writer in writers)
            polled.extend(id_ for (id_,) in leader.rows(f"SELECT id FROM t WHERE id > {polled[-1]} ORDER BY id"))
            return finished

        wait_for(poll, "the writers", 120)
        for writer in writers:
            writer.result()
        assert polled == list(range(201)), polled
        assert leader.rows("SELECT count(*) FROM t JOIN child ON t = id AND child.v = t.v") == [[200]]
        assert leader.rows("SELECT count(*) FROM audit WHERE t = id") == [[200]]
        for index in ("f4", "f5"):
            leader.execute(f"INSERT INTO {index}({index}) VALUES('integrity-check')")
            assert follower.rows(f"SELECT count(*) FROM {index} WHERE v MATCH 'word'") == [[200]]
        seen = counts(leader)
        assert [seen[key] for key in ("validated", "conflicts", "fallbacks", "refused")] == [150, 0, 0, 0], seen
        assert_equal_databases(cluster)


def with_settings(node, *pragmas):
    session = Session(node)
    for pragma in pragmas:
        session.run("PRAGMA " + pragma)
    return session


def test_foreign_keys_settings_and_savepoints_end_with_their_transaction():
    schema = [
        "CREATE TABLE p(id INTEGER PRIMARY KEY)",
        "CREATE TABLE later(p REFERENCES p DEFERRABLE INITIALLY DEFERRED)",
        "CREATE TABLE now(p REFERENCES p ON DELETE CASCADE)",
        "INSERT INTO p VALUES(1), (2), (3), (4)",
        "INSERT INTO now VALUES(2), (3)",
    ]
    with started(2, *schema) as cluster:
        node = cluster.leader()

        def enforcing(*statements):
            return with_settings(node, "foreign_keys=ON").begin(*statements)

        batch = [
            (enforcing("DELETE FROM p WHERE id = 1"), True),
            (enforcing("INSERT INTO later VALUES(1)"), False),
            (enforcing("INSERT INTO p VALUES(5)", "SAVEPOINT s", "DELETE FROM p WHERE id = 2"), True),
            (Session(node).begin("DELETE FROM p WHERE id = 3", "INSERT INTO later VALUES(99)"), True),
            (enforcing("PRAGMA defer_foreign_keys=ON", "INSERT INTO now VALUES(6)", "INSERT INTO p VALUES(6)"), True),
            (enforcing("PRAGMA defer_foreign_keys=ON", "INSERT INTO now VALUES(1)"), False),
            (enforcing("INSERT INTO later VALUES(4)"), True),
        ]
        last = batch[-1][0]
        assert "no such savepoint" in last.failure("ROLLBACK TO s").message
        assert "FOREIGN KEY" in last.failure("INSERT INTO now VALUES(77)").message
        outcomes = commit_together(node, [connection for connection, _ in batch])
        for (connection, commits), error in zip(batch, outcomes, strict=True):
            assert not error if commits else connection.is_conflict(error), outcomes
        stored = [node.rows(f"SELECT * FROM {table}") for table in ("p", "later", "now")]
        assert stored == [[[4], [5], [6]], [[99], [4]], [[3], [6]]], stored

        repaired = enforcing("INSERT INTO later VALUES(7)")
        assert "FOREIGN KEY" in repaired.failure("COMMIT").message
        repaired.run("INSERT INTO p VALUES(7)")
        repaired.run("COMMIT")
        assert counts(node)["refused"] == 0
        assert_equal_databases(cluster)


def test_a_statement_that_was_first_run_without_foreign_keys_locks_the_cascaded_table():
    schema = ["CREATE TABLE p(id INTEGER PRIMARY KEY)", "CREATE TABLE child(p REFERENCES p ON DELETE CASCADE)"]
    delete = "DELETE FROM p WHERE id = 1"

    def waits(node, write):
        assert not write.done(), "a write changed the cascaded table while it should be locked"
        return any(one.get("waits_for") == "write_lock" for one in node.json("GET", "/activity")["statements"])

    for scope in ("cluster", "session"):
        with started(1, *schema) as cluster:
            node = cluster.leader()
            for _ in range(2):
                Tx(node).begin(delete, "COMMIT", mode="immediate")
            node.execute("INSERT INTO p VALUES(1), (2)")
            if scope == "cluster":
                node.execute("PRAGMA foreign_keys=ON")
            holder = Tx(node) if scope == "cluster" else with_settings(node, "foreign_keys=ON")
            holder.begin(delete, mode="immediate")
            plain = threads.submit(node.execute, "INSERT INTO child VALUES(2)")
            wait_for(functools.partial(waits, node, plain), "the plain write to wait")
            holder.run("COMMIT")
            plain.result()
            assert counts(node)["refused"] == 0


def test_or_rollback_in_the_repeat_fails_only_its_transaction():
    with started(2, TABLE) as cluster:
        node = cluster.leader()
        statements = [insert("a"), insert("b"), "INSERT OR ROLLBACK INTO t(v) VALUES('a')", insert("c"), insert("d")]
        writers = [Tx(node).begin(sql) for sql in statements]
        outcomes = commit_together(node, writers)
        assert writers[2].is_conflict(outcomes.pop(2)) and not any(outcomes), outcomes
        assert values(node) == list("abcd") and counts(node)["refused"] == 0
        assert_equal_databases(cluster)


def test_a_batch_that_fills_the_database():
    with started(2, "CREATE TABLE t(id INTEGER PRIMARY KEY, v, filler)") as cluster:
        node = cluster.leader()
        node.execute(f"PRAGMA max_page_count={node.rows('PRAGMA page_count')[0][0] + 70}")
        sizes = [100_000, 100_000, 100_000, 1, 100_000, 1]
        writers = [Tx(node).begin(f"INSERT INTO t VALUES(NULL, {i}, zeroblob({n}))") for i, n in enumerate(sizes)]
        outcomes = commit_together(node, writers)
        committed = [i for i, error in enumerate(outcomes) if not error]
        assert values(node) == committed and committed[:2] == [0, 1] and not {2, 4} & set(committed), outcomes
        assert [not writer.attempt("COMMIT") for writer in writers] == [not error for error in outcomes]
        assert_equal_databases(cluster)


def test_a_repeat_obeys_the_time_limit_of_the_write_lock():
    with started(1, TABLE, *COUNTER, flags=["-tx-turn-timeout", "500ms"]) as cluster:
        node = cluster.leader()
        count = "WITH RECURSIVE k(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM k, c WHERE i < n) SELECT min(i) FROM k"
        slow, other = Tx(node).begin(count, insert("slow")), Tx(node).begin(insert("other"))
        node.execute("UPDATE c SET n = 1e15")
        outcome = threads.submit(slow.conflict)
        wait_for(lambda: any(t["state"] == "committing" for t in open_transactions(node)), "the repeat")
        other.run("COMMIT")
        assert "-tx-turn-timeout" in outcome.result()
        node.execute(insert("plain"))
        assert values(node) == ["other", "plain"]


def test_the_committer_alternates_with_holders_of_the_write_lock():
    with started(1, TABLE) as cluster:
        node = cluster.leader()
        first, second = Tx(node).begin(insert("first")), Tx(node).begin(insert("second"))
        holder = Tx(node).begin(insert("holder"), mode="immediate")
        waiting = [threads.submit(Tx(node).begin, insert("next holder"), mode="immediate") for _ in range(2)]
        wait_for(lambda: counts(node)["open"] == 5, "two transactions that wait for the lock")
        commit = queue_commit(node, first)
        wait_for(lambda: counts(node)["waiting_to_write"] == 3, "the committer to ask for the lock")
        holder.run("COMMIT")
        assert commit.result() is None
        wait_for(lambda: any(one.done() for one in waiting), "the next holder")
        waiting.sort(key=lambda one: not one.done())
        commit = queue_commit(node, second)
        wait_for(lambda: counts(node)["waiting_to_write"] == 2, "the committer to ask for the lock again")
        waiting[0].result().run("ROLLBACK")
        assert commit.result() is None
        waiting[1].result().run("COMMIT")
        assert values(node) == ["holder", "first", "second", "next holder"]


def test_a_commit_waits_longer_than_a_locking_transaction_would():
    with started(1, TABLE) as cluster:
        node = cluster.leader()
        writer, holder = Tx(node).begin(insert("patient")), Tx(node).begin(mode="immediate")
        commit = queue_commit(node, writer)
        assert Tx(node).failure("BEGIN immediate").code == 503 and counts(node)["busy"] == 1
        assert not commit.done()
        holder.run("COMMIT")
        assert commit.result() is None and values(node) == ["patient"]


def test_an_idle_holder_loses_the_write_lock_to_a_commit():
    with started(1, TABLE, flags=["-tx-turn-timeout", "500ms"]) as cluster:
        node = cluster.leader()
        holder = Tx(node).begin(insert("idle"), mode="immediate")
        Tx(node).begin(insert("concurrent"), "COMMIT")
        assert holder.failure("COMMIT").code == 409 and values(node) == ["concurrent"]


def test_a_waiting_commit_can_be_canceled_or_time_out():
    with started(1, TABLE, flags=["-tx-timeout", "4s"]) as cluster:
        node = cluster.leader()
        expires = Tx(node).begin(insert("expires"))
        wait_for(lambda: open_transactions(node)[0]["elapsed_ms"] > 2000, "half of its time to pass", pause=0.1)
        canceled = Tx(node).begin(insert("canceled"))
        id_ = min(open_transactions(node), key=lambda one: one["elapsed_ms"])["id"]
        survives, holder = Tx(node).begin(insert("survives")), Tx(node).begin(mode="immediate")
        commits = [queue_commit(node, connection) for connection in (canceled, expires, survives)]
        assert node.request("POST", "/activity/cancel", {"id": id_})[0] == 200
        for connection, commit, why in ((canceled, commits[0], "canceled"), (expires, commits[1], "too long")):
            for error in (commit.result(), connection.attempt("COMMIT")):
                assert error and error.code == 409 and why in error.message, error
        holder.run("ROLLBACK")
        assert commits[2].result() is None and values(node) == ["survives"]


def test_a_forwarded_commit_that_times_out_leaves_the_queue():
    with started(2, TABLE) as cluster:
        leader, follower = cluster.nodes
        hasty, patient = Tx(follower).begin(insert("hasty")), Tx(follower).begin(insert("patient"))
        holder = Tx(leader).begin(mode="immediate")
        commit = queue_commit(leader, patient)
        assert follower.request("POST", f"/db/execute?timeout=300ms&tx={hasty.state}", ["COMMIT"])[0] in (409, 503)
        assert outcome_of(hasty, follower) == "rolled back"
        holder.run("ROLLBACK")
        assert commit.result() is None and values(leader) == ["patient"]


def test_users_and_the_revocation_of_a_waiting_commit():
    with folder() as (base, nodes):
        users = [user("admin", "all"), user("eve", "query"), user("bob", "query", "execute")]
        auth = write_users(os.path.join(base, "auth.json"), [*users, user("ann", "query", "execute")])
        flags = ["-auth", auth, "-tx-turn-timeout", "1m", "-join-as", "admin"]
        leader = make(base, nodes, "n1", flags, ADMIN).start().wait_ready()
        follower = make(base, nodes, "n2", flags, ADMIN).start(join=[leader.raft_addr]).wait_ready()
        leader.execute(TABLE)
        ann, bob, eve = (basic(name, "pw-" + name) for name in ("ann", "bob", "eve"))
        for node in nodes:
            for begin in (["BEGIN CONCURRENT"], ["BEGIN", "PRAGMA concurrent"]):
                reader = Session(node, eve)
                for sql in begin:
                    reader.run(sql)
                assert reader.failure(insert("eve")).code == "SQLITE_READONLY"
                reader.run("COMMIT")
            status, text = node.request("POST", "/db/query?tx=concurrent", [insert("eve"), "COMMIT"], headers=eve)
            assert status == 400 or "error" in text, text

        revoked = [Tx(node, ann).begin(insert(node.id)) for node in nodes]
        kept, thief = Tx(follower, bob).begin(insert("bob")), Tx(follower, bob)
        thief.state = revoked[0].state
        assert thief.failure("COMMIT").code == 409
        holder = Tx(leader, bob).begin(mode="immediate")
        commits = [queue_commit(leader, connection) for connection in (*revoked, kept)]
        write_users(auth, users)
        for node in nodes:
            node.process.send_signal(signal.SIGHUP)
        for commit in commits[:2]:
            assert "permissions changed" in str(commit.result(30)), commit.result()
        holder.run("ROLLBACK")
        assert commits[2].result() is None and values(leader) == ["bob"]


def outcome_of(connection, node):
    """Repeats COMMIT until the node knows whether the transaction was committed."""
    connection.node = node

    def known():
        error = connection.attempt("COMMIT")
        return "committed" if not error else "rolled back" if error.code == 409 else None

    return wait_for(known, "the outcome of a COMMIT")


def test_a_repeated_commit_reports_the_true_outcome():
    with started(3, TABLE, flags=SHORT_TIMEOUTS) as cluster:
        leader, *others = cluster.nodes
        done, conflicting, waiting = (Tx(others[0]).begin(insert(value)) for value in ("a", "a", "waiting"))
        done.run("COMMIT")
        conflicting.conflict()
        for conflicting.node in cluster.nodes:
            conflicting.conflict()
            assert outcome_of(done, conflicting.node) == "committed"
        Tx(leader).begin(mode="immediate")
        commit = queue_commit(leader, waiting)
        assert waiting.failure("COMMIT").code == 503
        leader.kill()
        assert commit.result().code in (409, 503)
        for node in others:
            outcomes = [outcome_of(connection, node) for connection in (done, conflicting, waiting)]
            assert outcomes == ["committed", "rolled back", "rolled back"], outcomes
        assert values(others[0]) == ["a"]


def test_a_batch_is_in_the_log_when_the_leader_dies():
    with started(3, TABLE, flags=SHORT_TIMEOUTS) as cluster:
        leader, *others = cluster.nodes
        writers = [Tx(leader).begin(insert(i)) for i in range(8)]
        holder = Tx(leader).begin(mode="immediate")
        commits = [queue_commit(leader, writer) for writer in writers]
        last_index = leader.status()["store"]["raft"]["last_log_index"]
        for node in others:
            node.freeze()
        holder.run("ROLLBACK")
        wait_for(lambda: leader.status()["store"]["raft"]["last_log_index"] > last_index, "the batch in the log")
        leader.kill()
        assert all(commit.exception() or commit.result() for commit in commits), "acknowledged without a quorum"
        for node in others:
            node.process.send_signal(signal.SIGCONT)
        outcomes = [outcome_of(writer, others[i % 2]) for i, writer in enumerate(writers)]
        leader.start().wait_ready()
        assert [outcome_of(writer, leader) for writer in writers] == outcomes
        assert values(leader) == [i for i, outcome in enumerate(outcomes) if outcome == "committed"], outcomes
        assert_equal_databases(cluster)


def test_a_planned_leader_change_waits_for_concurrent_writers():
    with started(3, TABLE) as cluster:
        for plan in ("transfer", "shutdown"):
            leader, follower = cluster.leader(), cluster.followers()[0]
            follower.execute("DELETE FROM t WHERE 0")
            plain, falls_back = Tx(follower).begin(insert(plan)), Tx(follower).begin(insert(plan + " 2"))
            if plan == "transfer":
                assert leader.request("POST", "/leader")[0] == 200
            else:
                leader.process.terminate()

            def holds_new_ones(follower=follower):
                status, text = follower.request("POST", "/db/request?tx=concurrent&timeout=200ms", ["ROLLBACK"])
                return status == 503 and "leadership transfer" in text

            wait_for(holds_new_ones, "new transactions to wait")
            plain.run(insert(plan + " 3"))
            plain.run("COMMIT")
            falls_back.run(insert(plan + " 4") + " RETURNING id")
            falls_back.run("COMMIT")
            wait_for(lambda old=leader, node=follower: node.leader() not in ("", old.id), "another leader")
        assert leader.process.wait(30) == 0 and len(values(follower)) == 8


def test_the_wal_stays_near_its_limit_under_overlapping_writers():
    limit, row = 256 << 20, 2 << 20
    with started(1, "CREATE TABLE t(id INTEGER PRIMARY KEY, v)", "INSERT INTO t VALUES(1, 0)", *COUNTER) as cluster:
        node, stopping, largest = cluster.leader(), threading.Event(), 0

        commits = [0, 0]

        def overlap(client):
            """Commits only when the next transaction has a snapshot, unless that one has to wait for the WAL."""
            current = Tx(node).begin(INCREMENT)
            while not stopping.is_set():
                following = threads.submit(Tx(node).begin, INCREMENT)
                try:
                    following.result(0.3)
                except TimeoutError:
                    pass
                stopping.wait(0.05)
                current.run("COMMIT")
                commits[client] += 1
                current = following.result()
            current.run("ROLLBACK")

        clients = [threads.submit(overlap, client) for client in range(2)]
        try:
            for i in range(2 * limit // row):
                # Writes never wait for the WAL, so its excess is what they add while the open transactions end.
                if i % 8 == 0:
                    before = list(commits)
                    wait_for(lambda old=before: commits[0] > old[0] and commits[1] > old[1], "a commit of each client")
                node.execute(f"UPDATE t SET v = zeroblob({row + i % 2})")
                largest = max(largest, os.path.getsize(os.path.join(node.dir, "db.sqlite-wal")))
        finally:
            stopping.set()
        for client in clients:
            client.result()
        assert node.rows("SELECT n FROM c") == [[sum(commits)]]
        assert limit * 0.9 < largest < limit * 1.6, largest >> 20


if __name__ == "__main__":
    run_tests("committer", globals())

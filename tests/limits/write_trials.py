"""Writes, transactions and SQL."""

import json
import os
import time

import databases_harness as databases
from connections import Tx, counts
from harness import wait_for
from trial import (
    KIB,
    LARGE_MEMORY,
    LONG_LEASE,
    MIB,
    NO_TIME_LIMITS,
    PATIENCE,
    error_of,
    frozen,
    post,
    relayed,
    repeated,
    running,
    series,
    threads,
    two_parameters,
    wait_rows,
    waits,
)

INSERT_LENGTHS = "INSERT INTO t VALUES(octet_length(?) + octet_length(?))"


def write(node, size, target="/db/execute"):
    body, length = two_parameters(INSERT_LENGTHS, size)
    return *post(node, target + "?timeout=15m", body), length


def one_write(size):
    with running(3, *LARGE_MEMORY, *NO_TIME_LIMITS, voters=1) as cluster:
        follower = cluster.nodes[2]
        for node in (follower, relayed(cluster)):
            status, text, length = write(node, size - KIB)
            assert status == 200 and "error" not in text, (status, text)
            for target in ("/db/execute", "/db/request"):
                status, text, _ = write(node, size + KIB, target)
                assert status == 413, (target, status, text)
            assert node.rows("SELECT v FROM t") == [[length]]


def waiting_writes(size):
    """With less memory the budget refuses them first, as in waiting_for_memory()."""

    def write_until_accepted():
        """A leader that needs seconds to append an entry tries to step down, and refuses writes meanwhile."""
        while "leadership transfer in progress" in (response := write(node, size // 8 + KIB))[1]:
            time.sleep(0.5)
        return response[0]

    with running(2, *LARGE_MEMORY, *LONG_LEASE, *NO_TIME_LIMITS) as cluster:
        node = cluster.nodes[0]
        with frozen(cluster.nodes[1]):
            writes = [threads.submit(write_until_accepted) for _ in range(9)]
            wait_for(lambda: any(one.done() and one.result() == 503 for one in writes), "a refusal", PATIENCE)
        assert sorted(one.result() for one in writes) == [200] * 8 + [503]
        wait_rows(node, "SELECT count(*) FROM t", [[8]])


@waits
def time_for_a_quorum(seconds):
    with running(2, *LONG_LEASE) as cluster:
        begun = time.monotonic()
        with frozen(cluster.nodes[1]):
            assert "may still take effect" in error_of(cluster.nodes[0], "INSERT INTO t VALUES(1)")
        assert time.monotonic() - begun >= seconds
        wait_rows(cluster.nodes[0], "SELECT v FROM t", [[1]])


@waits
def transaction_duration(seconds):
    with running(2) as cluster:
        begun = time.monotonic()
        transaction = Tx(cluster.nodes[1]).begin("INSERT INTO t VALUES(1)", mode="immediate")
        error = wait_for(lambda: transaction.attempt("SELECT 1"), "the rollback", seconds + 25, 1)
        assert error.code == 409 and time.monotonic() - begun >= seconds, error
        assert cluster.nodes[0].rows("SELECT count(*) FROM t") == [[0]]


def open_transactions(count):
    with running(2, "-memory-limit", "512MiB", *NO_TIME_LIMITS) as cluster:
        follower = cluster.nodes[1]
        transactions = [Tx(follower).begin(f"INSERT INTO t VALUES({n})") for n in range(count)]
        assert Tx(follower).failure("BEGIN concurrent").code == 503
        assert cluster.nodes[0].rows("SELECT count(*) FROM t") == [[0]]
        for transaction in transactions:
            transaction.run("COMMIT")
        assert follower.rows("SELECT count(DISTINCT v) FROM t") == [[count]]


def in_transaction(transaction, body):
    """The error of the statement, or an empty string."""
    status, text = post(transaction.node, f"/db/request?timeout=15m&tx={transaction.state}", body)
    return "" if status == 200 and '"error"' not in text else f"{status} {text}"


def commit(transaction):
    """A long commit tells its client to repeat it."""
    while "retry COMMIT" in (error := in_transaction(transaction, [b'["COMMIT"]'])):
        time.sleep(0.5)
    assert not error, error


def transaction_statements(size):
    with running(2, *LARGE_MEMORY, *NO_TIME_LIMITS, voters=1) as cluster:
        leader, each = cluster.nodes[0], 8 * MIB
        transaction, (body, length) = Tx(leader).begin(mode="immediate"), two_parameters(INSERT_LENGTHS, each - KIB)
        for number in range(size // each):
            assert not (error := in_transaction(transaction, body)), (number, error)
        assert "-tx-max-size" in in_transaction(transaction, body)
        commit(transaction)
        assert leader.rows("SELECT count(*), min(v) FROM t") == [[size // each, length]]


def compressed_statements(size):
    def fill(count, error_of_last):
        transaction = Tx(leader).begin(mode="immediate")
        for number in range(count - 1):
            assert not (error := in_transaction(transaction, body)), (number, error)
        error = in_transaction(transaction, body)
        assert error_of_last in error and bool(error) == bool(error_of_last), error
        return transaction

    each = 4 * MIB
    body = [json.dumps([["INSERT INTO t VALUES(length(?))", f"x'{os.urandom(each - KIB).hex()}'"]]).encode()]
    with running(3, *LARGE_MEMORY, *NO_TIME_LIMITS, voters=1) as cluster:
        leader = cluster.nodes[0]
        fill(size // each + 1, "rolled back")
        commit(fill(size // each, ""))
        assert leader.rows("SELECT count(*) FROM t") == [[size // each]]
    with running(1, "-memory-limit", "512MiB", *NO_TIME_LIMITS) as cluster:
        leader, quarter = cluster.nodes[0], 512 * MIB // 4 // each
        transaction = fill(quarter - 2, "")
        assert "-memory-limit" in wait_for(lambda: in_transaction(transaction, body), "the limit")
        commit(fill(quarter - 2, ""))


def zeros(size):
    return f"INSERT INTO t {series(size // MIB)} SELECT zeroblob({MIB}) FROM n"


def transaction_changes(size):
    with running(1, *NO_TIME_LIMITS) as cluster:
        node = cluster.nodes[0]
        transaction = Tx(node).begin("INSERT INTO t VALUES(1)", mode="immediate")
        error = in_transaction(transaction, [json.dumps([zeros(size + 32 * MIB)]).encode()])  # the cache is not counted
        assert f"changes more than {size // MIB} MiB" in error, error
        assert transaction.attempt("COMMIT") and counts(node)["open"] == 0
        transaction = Tx(node).begin(mode="immediate")
        assert not (error := in_transaction(transaction, [json.dumps([zeros(size - 8 * MIB)]).encode()])), error
        commit(transaction)
        assert node.rows("SELECT count(*) FROM t") == [[size // MIB - 8]]


def write_ahead_log(size, _seconds):
    with running(1, *NO_TIME_LIMITS) as cluster:
        node = cluster.nodes[0]
        reader = Tx(node).begin("SELECT count(*) FROM t", mode="readonly")
        assert not error_of(node, zeros(size - 8 * MIB))
        time.sleep(8)  # nothing must happen
        assert reader.run("SELECT count(*) FROM t") == [[0]]
        assert not error_of(node, zeros(16 * MIB))
        assert wait_for(lambda: reader.attempt("SELECT 1"), "the rollback", PATIENCE, 0.2).code == 409
        wal = os.path.join(node.dir, "db.sqlite-wal")
        wait_for(
            lambda: node.execute("INSERT INTO t VALUES(1)") and os.path.getsize(wal) < size, "a checkpoint", PATIENCE, 1
        )


def largest_value(size):
    with running(2, *LARGE_MEMORY, *NO_TIME_LIMITS, voters=1) as cluster:
        follower = cluster.nodes[1]
        for length, error in ((size + 1, "too big"), (size - 10, "")):
            body = [b'[["INSERT INTO t VALUES(?)","', *repeated(length), b'"]]']
            status, text = post(follower, "/db/execute?timeout=15m", body)
            assert status == 200 and error in text and ("error" in text) == bool(error), (status, text)
        assert "too big" in error_of(follower, f"INSERT INTO t VALUES(zeroblob({size + 1}))")
        assert "too big" in error_of(
            follower, "CREATE TABLE two(a, b)", f"INSERT INTO two SELECT zeroblob({size // 2}), zeroblob({size // 2})"
        )
        ((value,),) = follower.rows("SELECT v FROM t", timeout=PATIENCE)
        assert value.count("x") == len(value) == size - 10


def temporary_tables(size):
    def fill(node, size):
        create = f"CREATE TEMP TABLE scratch AS {series(size // MIB)} SELECT zeroblob({MIB}) FROM n"
        return error_of(
            node, create, "INSERT INTO t SELECT count(*) FROM scratch", "DROP TABLE scratch", query="?transaction"
        )

    with running(1, "-memory-limit", "512MiB") as cluster:
        main = cluster.nodes[0]
        small = databases.create(main, "small", databases.TABLE, max_bytes=16 * MIB)
        for node, most in ((small, 16 * MIB), (main, size)):
            assert "database or disk is full" in fill(node, most + MIB)
            assert not (error := fill(node, most - 4 * MIB)), error
            assert node.rows("SELECT v FROM t") == [[most // MIB - 4]]


def steps(count):
    """Each ~ is one step, and among the cheapest. A row takes about 20 more."""

    def insert(steps):
        return f"INSERT INTO t {series(int(steps) // 920)} SELECT count({'~' * 900}i) FROM n"

    with running(1) as cluster:
        node = cluster.nodes[0]
        assert not (error := error_of(node, insert(0.97 * count))), error
        assert f"after {count} steps" in error_of(node, insert(1.03 * count))
        assert node.rows("SELECT count(*) FROM t") == [[1]]


def common_table_expressions(count):
    def query(count):
        return "WITH " + ",".join(f"c{n} AS (SELECT {n} AS v)" for n in range(count)) + f" SELECT v FROM c{count - 1}"

    with running(2) as cluster:
        follower = cluster.nodes[1]
        follower.execute("INSERT INTO t " + query(count))
        assert follower.rows(query(count)) == follower.rows("SELECT v FROM t") == [[count - 1]]
        assert "too many common table expressions" in error_of(follower, "INSERT INTO t " + query(count + 1))
        two_clauses = f"INSERT INTO t SELECT ({query(count // 2)}) + ({query(count // 2)})"
        assert "too many common table expressions" in error_of(
            follower, two_clauses + " + (WITH c AS (SELECT 1) SELECT 1)"
        )


def vector_dimensions(count, _one, _two):
    with running(1) as cluster:
        for dimensions, fails in ((count, False), (count + 1, True)):
            error = error_of(cluster.nodes[0], ["INSERT INTO t VALUES(vector32(?))", json.dumps([1] * dimensions)])
            assert bool(error) == fails, error
        assert cluster.nodes[0].rows("SELECT length(v) FROM t") == [[4 * count]]


def stored_responses(size):
    with running(2) as cluster:
        for length, is_stored in ((size - 200, True), (size, False)):
            body, key = (
                [f"INSERT INTO t VALUES(1) RETURNING printf('%.*c', {length}, 'x')"],
                {"Idempotency-Key": f"k{length}"},
            )
            first, again = (node.request("POST", "/db/request", body, headers=key)[1] for node in cluster.nodes)
            assert "x" * length in first and (again == first if is_stored else "done at index" in again), again[:200]
        assert cluster.nodes[0].rows("SELECT count(*) FROM t") == [[2]]

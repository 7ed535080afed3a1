"""libsql: Python's DB-API over the Rust client. A transaction begins by itself in front of the first write."""
import libsql

from contention import Client, check_retries
from flows import AUTH, BLOB, FLOAT, INT64, TEXT, main, own_cluster, raises


def connect(address, token=""):
    return libsql.connect("http://" + address, auth_token=token)


def execute_and_types(address):
    c = connect(address)
    c.execute("DROP TABLE IF EXISTS kinds")
    c.execute("CREATE TABLE kinds(i INTEGER, f REAL, t TEXT, b BLOB, n)")
    # As a parameter it sends integers beyond 32 bits as floating point numbers.
    c.execute("INSERT INTO kinds VALUES(%d,?,?,?,?)" % INT64, (FLOAT, TEXT, BLOB, None))
    c.commit()
    row = connect(address).execute("SELECT * FROM kinds").fetchone()
    assert row == (INT64, FLOAT, TEXT, BLOB, None), row


def transactions(address):
    c, other = connect(address), connect(address)
    c.execute("DROP TABLE IF EXISTS tx")
    c.execute("CREATE TABLE tx(v)")
    c.commit()
    c.execute("INSERT INTO tx VALUES(1)")
    assert c.in_transaction
    assert c.execute("SELECT count(*) FROM tx").fetchone() == (1,)
    assert other.execute("SELECT count(*) FROM tx").fetchone() == (0,)
    c.rollback()
    assert c.execute("SELECT count(*) FROM tx").fetchone() == (0,)
    c.execute("INSERT INTO tx VALUES(2)")
    c.commit()
    assert other.execute("SELECT v FROM tx").fetchall() == [(2,)]


def errors(address):
    c = connect(address)
    raises(Exception, lambda: c.execute("SELECT * FROM nowhere").fetchall(), "no such table: nowhere")
    c.execute("DROP TABLE IF EXISTS e")
    c.execute("CREATE TABLE e(v UNIQUE)")
    c.execute("INSERT INTO e VALUES(1)")
    raises(Exception, lambda: c.execute("INSERT INTO e VALUES(1)"), "UNIQUE constraint failed: e.v")
    c.commit()


def first_value(connection, sql):
    return (connection.execute(sql).fetchall() or [[None]])[0][0]


def concurrent_transactions(address):
    check_retries(Client("Python with libsql", address, connect, first_value))


def auth():
    import base64

    c = connect(AUTH, base64.b64encode(b"app:pw-app").decode())
    c.execute("DROP TABLE IF EXISTS py2")
    c.execute("CREATE TABLE py2(v)")
    c.commit()
    raises(Exception, lambda: connect(AUTH).execute("SELECT * FROM py2").fetchall())


def retry_on_the_same_connection(cluster, address, lose):
    from harness import wait_for

    for first_failure in ("statement", "commit"):
        c = connect(address())
        c.execute("DROP TABLE IF EXISTS lost")
        c.execute("CREATE TABLE lost(v)")
        c.execute("INSERT INTO lost VALUES(1)")
        lose()
        wait_for(lambda: cluster.leader().status()["store"]["transactions"]["open"] == 0, "the transaction is lost")
        raises(Exception, c.commit if first_failure == "commit" else lambda c=c: c.execute("DELETE FROM lost"))
        c.rollback()
        c.execute("INSERT INTO lost VALUES(3)")
        assert c.in_transaction and cluster.leader().rows("SELECT v FROM lost") == []
        c.commit()
        assert c.execute("SELECT v FROM lost").fetchall() == [(3,)]


def a_transaction_that_timed_out_can_be_retried():
    with own_cluster(1, "-tx-timeout", "2s", "-tx-turn-timeout", "1s") as cluster:
        retry_on_the_same_connection(cluster, lambda: cluster.leader().http_addr, lambda: None)


def a_transaction_whose_leader_died_can_be_retried():
    with own_cluster(3) as cluster:

        def replace_leader():
            leader = cluster.leader()
            leader.kill()
            cluster.leader()
            leader.start().wait_ready()

        retry_on_the_same_connection(cluster, lambda: cluster.followers()[0].http_addr, replace_leader)


if __name__ == "__main__":
    main(
        [execute_and_types, transactions, errors, concurrent_transactions],
        [auth, a_transaction_that_timed_out_can_be_retried, a_transaction_whose_leader_died_can_be_retried],
    )

"""libsql-client: version 1 of the protocol over HTTP, where it has no interactive transactions; 2 over WebSocket."""
import contextlib
import os

import libsql_client
from libsql_client import dbapi2

from flows import AUTH, BLOB, FLOAT, INT64, TEXT, main, raises


def client(address, **options):
    return libsql_client.create_client_sync(address if "://" in address else "http://" + address, **options)


def execute_and_types(address):
    with client(address) as c:
        c.execute("DROP TABLE IF EXISTS kinds")
        c.execute("CREATE TABLE kinds(i INTEGER, f REAL, t TEXT, b BLOB, n)")
        done = c.execute("INSERT INTO kinds VALUES(?,?,?,?,?)", [INT64, FLOAT, TEXT, BLOB, None])
        assert (done.rows_affected, done.last_insert_rowid) == (1, 1), done
        rows = c.execute("SELECT * FROM kinds WHERE t=:t", {"t": TEXT})
        assert rows.columns == ("i", "f", "t", "b", "n"), rows.columns
        assert tuple(rows.rows[0]) == (INT64, FLOAT, TEXT, BLOB, None), rows.rows


def batch(address):
    with client(address) as c:
        c.batch(["DROP TABLE IF EXISTS b", "CREATE TABLE b(id INTEGER PRIMARY KEY)", "INSERT INTO b VALUES(1)"])
        raises(
            libsql_client.LibsqlError,
            lambda: c.batch(["INSERT INTO b VALUES(2)", "INSERT INTO b VALUES(1)"]),
            "UNIQUE constraint failed: b.id",
        )
        assert c.execute("SELECT count(*) FROM b").rows[0][0] == 1


def errors(address):
    with client(address) as c:
        try:
            c.execute("SELECT * FROM nowhere")
        except libsql_client.LibsqlError as error:
            assert "no such table: nowhere" in str(error) and error.code == "SQL_INPUT_ERROR", error
        else:
            raise AssertionError("an error was expected")


def over_web_socket(address):
    for flow in (execute_and_types, batch, errors):
        flow("ws://" + address)
    with client("ws://" + address) as c:
        assert c.execute("SELECT hex(zeroblob(1000000))").rows[0][0] == "0" * 2_000_000  # in fragments
        with c.transaction() as tx:
            tx.execute("DELETE FROM b")
            assert c.execute("SELECT count(*) FROM b").rows[0][0] == 1
            tx.commit()
        assert c.execute("SELECT count(*) FROM b").rows[0][0] == 0


def db_api_over_web_socket(address):
    with contextlib.closing(dbapi2.connect("ws://" + address, uri=True)) as c:
        c.executescript("DROP TABLE IF EXISTS api; CREATE TABLE api(v)")
        c.executemany("INSERT INTO api VALUES(?)", [(TEXT,), (BLOB,)])
        c.commit()
        assert c.execute("DELETE FROM api").rowcount == 2
        c.rollback()
        assert [tuple(row) for row in c.execute("SELECT v FROM api")] == [(TEXT,), (BLOB,)]


def auth():
    import base64

    token = lambda user: base64.b64encode(user.encode()).decode()  # noqa: E731
    with client(AUTH, auth_token=token("app:pw-app")) as c:
        c.batch(["DROP TABLE IF EXISTS py", "CREATE TABLE py(v)"])
    with client(AUTH, auth_token=token("reader:pw-reader")) as c:
        assert c.execute("SELECT count(*) FROM py").rows[0][0] == 0
        raises(libsql_client.LibsqlError, lambda: c.execute("INSERT INTO py VALUES(1)"))
    with client(AUTH) as c:
        raises(Exception, lambda: c.execute("SELECT 1"))


WEB_SOCKET = [] if os.environ.get("RQ_RECORDS") else [over_web_socket, db_api_over_web_socket]
main([execute_and_types, batch, errors, *WEB_SOCKET], [auth])

"""For runtimes_test.py. With --preload, it connects before gunicorn forks and gevent patches the standard library."""

import os

import rqlitepp

at_import = rqlitepp.connect(os.environ["DATABASE_URL"], autocommit=True)
at_import.execute("PRAGMA busy_timeout=60000")
at_import.execute("CREATE TABLE t(v UNIQUE)")


def application(request, start_response):
    _, kind, value = request["PATH_INFO"].split("/")
    if kind == "shared":
        at_import.execute("INSERT INTO t VALUES(?)", [value])
    else:
        with rqlitepp.connect(os.environ["DATABASE_URL"], transaction_mode="read_committed") as own:
            own.execute("INSERT INTO t VALUES(?)", [value])
        own.close()
    start_response("200 OK", [])
    return [value.encode()]

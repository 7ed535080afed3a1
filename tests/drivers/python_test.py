#!/usr/bin/env python3
"""The Python driver compared with the module sqlite3, and what it has beyond that."""

import asyncio
import contextlib
import datetime
import decimal
import doctest
import functools
import gc
import inspect
import itertools
import os
import pickle
import random
import signal
import sqlite3
import sys
import threading
import zlib
from pathlib import Path

from fault_proxy import FaultProxy

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent / "cluster"), str(HERE.parents[1] / "clients/python")]
import rqlitepp.aio  # noqa: E402
from harness import Cluster, run_tests, wait_for  # noqa: E402
from rqlitepp import _http, _probes, _statement, _url  # noqa: E402
from rqlitepp._postgresql import casts  # noqa: E402

ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"
VALUES = [None, 0, -(2**63), 2**63 - 1, 2**63, True, 1.0, -0.0, 1e22, 5e-324, 0.1 + 0.2, float("inf"), -float("inf")]
VALUES += [
    float("nan"),
    "",
    "x'41'",
    " X'' ",
    "é\0\U0001f600\u2028",
    '{"blob":"AA=="}',
    "\ud800",
    b"",
    bytes(range(256)),
]
VALUES += [bytearray(b"a"), memoryview(b"b"), datetime.date(2024, 2, 29), decimal.Decimal(1), [1], "x" * 300_000]
resources = contextlib.ExitStack()
numbers = itertools.count()


@functools.cache
def node():
    return resources.enter_context(Cluster(1, ["-tx-turn-timeout", "1h"])).start().leader()


def new_database():
    url = f"rqlite://{node().http_addr}/d{next(numbers)}"
    rqlitepp.create_database(url)
    return url


def raised(kind, function, *arguments, **options):
    try:
        function(*arguments, **options)
    except kind as error:
        return error
    raise AssertionError(f"no {kind.__name__}")


def observe(connection, method, *arguments):
    """All that an application can see of a call."""
    try:
        cursor = getattr(connection, method)(*arguments)
        seen = cursor and (repr(cursor.fetchall()), cursor.rowcount, cursor.description)
        if method == "execute" and arguments[0].startswith(("INSERT", "REPLACE")):
            seen += (cursor.lastrowid,)
    except (sqlite3.Error, rqlitepp.Error, OverflowError, UnicodeError) as error:
        from_sqlite = type(error).__name__ in ("IntegrityError", "OperationalError")
        seen = (type(error).__name__, from_sqlite and (error.sqlite_errorname, error.sqlite_errorcode, str(error)))
    return seen, connection.in_transaction


def compare(calls, **options):
    with contextlib.closing(rqlitepp.connect(new_database(), **options)) as ours:
        theirs = sqlite3.connect(":memory:", **options)
        for number, call in enumerate(calls):
            got, expected = observe(ours, *call), observe(theirs, *call)
            assert got == expected, str((calls[max(number - 8, 0) : number + 1], got, expected))[-1500:]


def test_values_round_trip_as_in_sqlite3():
    calls = [("execute", "CREATE TABLE t(v)")]
    for value in VALUES:
        calls += [("execute", "SELECT ?1, typeof(?1)", [value]), ("execute", "INSERT INTO t VALUES(:v)", {"v": value})]
    compare([*calls, ("commit",), ("execute", "SELECT v, typeof(v) FROM t")])
    compare([*calls, ("execute", "SELECT v, typeof(v) FROM t")], isolation_level=None)


def test_parameters_are_counted_as_in_sqlite3():
    texts = [
        "?",
        "?, ?",
        "?2",
        "?3, ?",
        ":a, :a",
        ":a, @b, $a",
        "'?', ?",
        '1 AS "?:a"',
        "1 AS [?], ? -- ?",
        "/* :a */ 1",
        ":é",
    ]
    texts += ["1; SELECT 2", "1; -- done", "1 AS a$b", "';' || ?;"]
    supplied = [(), (1,), [1, 2], (1, 2, 3, 4), {}, {"a": 1, "b": 2, "é": 3}, {"2": 1}]
    calls = [("execute", "SELECT " + text, parameters) for text in texts for parameters in supplied]
    if sys.version_info >= (3, 14):  # sqlite3 then refuses a sequence for named parameters; our releases accept it
        named = ("SELECT :a, :a", "SELECT :a, @b, $a", "SELECT :é")
        calls = [call for call in calls if call[1] not in named or isinstance(call[2], dict)]
    with contextlib.closing(rqlitepp.connect(new_database())) as db:
        assert db.execute("SELECT :a, :b, :a", (1, 2)).fetchall() == [(1, 2, 1)]
    compare([*calls, ("execute", ""), ("execute", " -- nothing"), ("execute", "SELECT 1", 7)])


def test_random_programs_behave_as_in_sqlite3():
    schema = """
        PRAGMA foreign_keys = ON;
        CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE CHECK (v <> 9));
        CREATE TABLE child(parent REFERENCES t DEFERRABLE INITIALLY DEFERRED); -- a comment; with a semicolon
        CREATE TABLE log(v);
        CREATE TRIGGER logs AFTER DELETE ON t BEGIN INSERT INTO log VALUES('a;b'); INSERT INTO log VALUES(old.v); END
    """
    with_value = [
        "INSERT INTO t(v) VALUES(?)",
        "INSERT INTO t(v) VALUES(?) RETURNING id, v",
        "INSERT OR ROLLBACK INTO t(v) VALUES(?)",
        "REPLACE INTO t(v) VALUES(?)",
        "INSERT INTO child VALUES(?)",
        "UPDATE t SET v = v + 1 WHERE id > ?",
        "DELETE FROM t WHERE v = ? RETURNING id",
        "DELETE FROM child WHERE parent <> ?",
        "SELECT * FROM t WHERE v < ? ORDER BY id",
    ]
    plain = [
        "BEGIN",
        "BEGIN IMMEDIATE",
        "COMMIT",
        "END",
        "ROLLBACK",
        "SAVEPOINT a",
        "SAVEPOINT b",
        "RELEASE A",
        "RELEASE b",
    ]
    plain += ["ROLLBACK TO a", "SELECT count(*) FROM log", "SELECT nothing", "CREATE TABLE IF NOT EXISTS u(v)"]
    for seed, level in enumerate((None, "", "IMMEDIATE") * 2):
        dice = random.Random(seed)
        calls = [("executescript", schema)]
        for _ in range(250):
            value = [dice.randrange(12)]
            choices = [
                ("execute", dice.choice(with_value), value),
                ("execute", dice.choice(plain)),
                ("commit",),
                ("rollback",),
            ]
            choices.append(("executemany", with_value[0], [value, dice.choice([[dice.randrange(30)], []])]))
            calls += dice.choices(choices, [12, 7, 1, 1, 1])
        compare([*calls, ("execute", "SELECT * FROM t ORDER BY id")], isolation_level=level)


def test_a_common_table_expression_does_not_hide_a_write():
    for sql, verb in [
        ("WITH a(x) AS (SELECT 1), b AS (VALUES(2)) DELETE FROM t", "DELETE"),
        ("with replace(x) as (select replace('a', 'b', 'c')) select * from replace", "SELECT"),
        ("/* SELECT */ rollback transaction to savepoint s", "ROLLBACK TO"),
    ]:
        assert _statement.examine(sql).verb == verb, sql


def test_the_parsers_accept_any_split_and_survive_any_input():
    dice = random.Random(1)
    responses = [
        b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello",
        b"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2;x=y\r\nhe\r\n3\r\nllo\r\n0\r\nTrailer: 1\r\n\r\n",
    ]

    def read(data):
        reader, cuts = _http.ResponseReader(), sorted({0, len(data), *dice.choices(range(len(data) + 1), k=5)})
        for piece in [data[begin:end] for begin, end in itertools.pairwise(cuts)] + [b""]:
            if response := reader.feed(piece):
                return response.body

    for _ in range(3000):
        response = dice.choice(responses)
        assert read(response) == b"hello"
        raised(_http.Lost, read, response[: dice.randrange(len(response))])
        damaged = bytearray(response)
        damaged[dice.randrange(len(damaged))] = dice.choice(b"\r\n-0f: \xff")
        with contextlib.suppress(_http.Lost):
            read(bytes(damaged))
        with contextlib.suppress(rqlitepp.ProgrammingError):
            _statement.examine("".join(dice.choices([*"'\"`[]?:$;()-/*\n 9é", "WITH", "PRAGMA", "RELEASE"], k=8)))


def test_a_response_with_ambiguous_framing_is_refused():
    for rest in [
        b"\rContent-Length: 1\r\n\r\nab",
        b"\r\nA: b\rTransfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n",
        b"\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab",
        b"\r\ncontent-length: 1\r\nContent-Length: 2\r\n\r\nab",
        b"\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n",
        b"\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nab\r\n0\r\n\r\n",
    ]:
        raised(_http.Lost, _http.ResponseReader().feed, b"HTTP/1.1 200 OK" + rest)


def test_a_connection_that_the_response_ends_is_not_used_again():
    for start, closes in [
        (b"HTTP/1.0 200 OK", True),
        (b"HTTP/1.0 200 OK\r\nConnection: keep-alive", False),
        (b"HTTP/1.1 200 OK\r\nConnection: Upgrade, close", True),
    ]:
        assert _http.ResponseReader().feed(start + b"\r\nContent-Length: 1\r\n\r\nx").closes == closes, start


def test_a_response_in_one_piece_is_read_like_one_in_several():
    def read(*pieces):
        reader = _http.ResponseReader()
        with contextlib.suppress(_http.Lost):
            for piece in (*pieces, b""):
                if response := reader.feed(piece):
                    return response.status, response.headers.get("x"), response.closes, response.body

    dice = random.Random(1)
    starts = [b"HTTP/1.1 200 OK"] * 4 + [b"HTTP/1.0 200 OK", b"HTTP/1.1 503 Busy", b"HTTP/1.1 2000 ", b"x"]
    lines = [b"Content-Length: 5"] * 4 + [b"X: y", b"connection: Close", b"Transfer-Encoding: chunked", b""]
    lines += [b"content-length: 2", b"Content-Length: 05"]
    bodies = [b"hello", b"hell", b"hello!", b"0\r\n\r\n", b"\r\nContent-Length: 1\r\n\r\nx"]
    for _ in range(5000):
        head = b"\r\n".join([dice.choice(starts), *dice.choices(lines, k=dice.randrange(4))])
        data = head + b"\r\n\r\n" + dice.choice(bodies)
        assert read(data) == read(data[:1], data[1:]), data


def test_rows_keep_their_bounds_whatever_their_text_contains():
    dice = random.Random(1)
    ours, plain = rqlitepp.connect(new_database()), sqlite3.connect(":memory:")

    def text():
        return "".join(dice.choices(["],[", "]", "[", ",", '"', "\\", "\n", '{"blob":', "é"], k=dice.randrange(3)))

    for _ in range(200):
        width, height = dice.randrange(1, 4), dice.randrange(1, 4)
        values = [dice.choice([text(), text().encode(), None, -1, 0.5, True]) for _ in range(width * height)]
        rows = ", ".join([f"({', '.join('?' * width)})"] * height)
        sql = f"SELECT *, 0 AS '{text()}' FROM (VALUES {rows}) LIMIT {dice.randrange(4)}"
        found, expected = (connection.execute(sql, values) for connection in (ours, plain))
        assert (found.description, repr(found.fetchall())) == (expected.description, repr(expected.fetchall())), sql


def is_running(url):
    statements = node().json("GET", f"/d/{url.rpartition('/')[2]}/activity")["statements"]
    return any("RECURSIVE" in one["sql"] for one in statements)


def assert_rolled_back(url):
    with contextlib.closing(rqlitepp.connect(url)) as other:
        assert other.run_transaction(lambda _: other.execute("SELECT count(*) FROM t").fetchone()) == (0,)


def test_an_interrupt_or_a_signal_rolls_the_transaction_back():
    url = new_database()
    connection = rqlitepp.connect(url)
    connection.execute("CREATE TABLE t(v)")
    signal.signal(signal.SIGINT, signal.default_int_handler)
    ways = [
        (connection.interrupt, rqlitepp.TransactionAborted),
        (lambda: os.kill(os.getpid(), signal.SIGINT), KeyboardInterrupt),
    ]
    for stop, error in ways:
        connection.execute("INSERT INTO t VALUES(1)")
        threading.Thread(target=lambda stop=stop: (wait_for(lambda: is_running(url), "the query"), stop())).start()
        raised(error, connection.execute, ENDLESS)
        assert_rolled_back(url)
        raised(rqlitepp.TransactionAborted, connection.commit)
        assert not connection.in_transaction


def assert_no_generator_is_suspended():
    """The garbage collector would run it during a later statement, and swallow any exception that reaches it."""
    suspended = [one for one in gc.get_objects() if inspect.isgenerator(one) and one.gi_suspended]
    ours = [one.gi_frame for one in suspended if one.gi_frame.f_globals["__name__"].startswith("rqlitepp.")]
    assert all(frame.f_code.co_name == "<genexpr>" for frame in ours), ours  # closing those runs none of their code


def test_an_exception_after_any_call_leaves_a_usable_connection():
    """Python runs signal handlers when a function is entered, and after one in C has returned."""
    connection = rqlitepp.connect(new_database())
    connection.execute("CREATE TABLE t(v)")

    def interrupt(frame, event, _):
        in_driver = frame.f_globals["__name__"].startswith("rqlitepp") and frame.f_code.co_name != "<genexpr>"
        if in_driver and event in ("call", "c_return") and next(events) == point:
            errors.append(TimeoutError())  # its traceback keeps the driver's frames, as a reference cycle would
            raise errors[-1]

    errors = []
    for point in itertools.count():
        events, done = itertools.count(), 0
        with contextlib.suppress(TimeoutError):
            sys.setprofile(interrupt)
            for sql in (f"INSERT INTO t VALUES({point})", f"INSERT INTO t VALUES({point})", "COMMIT"):
                connection.execute(sql)
                done += 1
        sys.setprofile(None)
        with contextlib.suppress(rqlitepp.OutcomeUnknown):
            connection.rollback()
        [(echo, count)] = connection.execute("SELECT ?1, count(*) FROM t WHERE v = ?1", [point])
        assert echo == point and count in {2: (0, 2), 3: (2,)}.get(done, (0,)), (point, done, count)
        if next(events) <= point:
            break
        assert done < 3, f"the exception at event {point} was swallowed"
    assert point > 100
    assert_no_generator_is_suspended()


def test_a_child_process_shares_neither_the_socket_nor_the_transaction():
    def query(name):
        return all(connection.execute("SELECT ?", [name]).fetchall() == [(name,)] for _ in range(200))

    connection = rqlitepp.connect(new_database())
    connection.execute("CREATE TABLE t(v)")
    connection.execute("INSERT INTO t VALUES('parent')")
    if (child := os.fork()) == 0:
        status = 1
        try:
            raised(rqlitepp.TransactionAborted, connection.execute, "INSERT INTO t VALUES('child')")
            connection.rollback()
            status = not query("child")
            connection.close()
        finally:
            os._exit(status)
    assert query("parent") and os.waitpid(child, 0)[1] == 0
    connection.commit()
    assert connection.execute("SELECT * FROM t").fetchall() == [("parent",)]


def test_a_probe_is_shared_neither_with_a_child_process_nor_across_tls_settings():
    def probe(scheme):
        settings = _url.parse(f"{scheme}://{node().http_addr}", {})
        return _probes._prober_of(settings.nodes[0], settings)

    plain = probe("rqlite")
    assert probe("rqlite") is plain and probe("rqlites") is not plain
    if (child := os.fork()) == 0:
        status = 1
        try:
            status = probe("rqlite") is plain
        finally:
            os._exit(status)
    assert os.waitpid(child, 0)[1] == 0


def test_a_canceled_task_rolls_its_transaction_back():
    url = new_database()

    async def work(connection):
        await connection.execute("INSERT INTO t VALUES(1)")
        await connection.execute(ENDLESS)

    async def main():
        connection = await rqlitepp.aio.connect(url)
        await connection.execute("CREATE TABLE t(v)")
        task = asyncio.create_task(connection.run_transaction(work))
        await asyncio.to_thread(wait_for, lambda: is_running(url), "the query")
        task.cancel()
        await asyncio.wait([task])
        assert task.cancelled() and not connection.in_transaction
        assert_no_generator_is_suspended()  # while the task keeps the traceback
        assert await (await connection.execute("SELECT 1")).fetchall() == [(1,)]
        await connection.close()

    asyncio.run(main())
    assert_rolled_back(url)


def test_a_canceled_commit_has_an_unknown_outcome():
    async def main(proxy, name):
        connection = await rqlitepp.aio.connect(f"rqlite://{proxy.hosts}/{name}")
        await connection.execute("CREATE TABLE t(v)")
        await connection.execute("INSERT INTO t VALUES(1)")
        committed, canceled = threading.Event(), threading.Event()
        proxy.inject("COMMIT", "lose_response", lambda: (committed.set(), canceled.wait(30)))
        task = asyncio.create_task(connection.commit())
        await asyncio.to_thread(committed.wait, 30)
        task.cancel()
        await asyncio.wait([task])
        canceled.set()
        assert not connection.in_transaction  # or Django could not return to autocommit
        [error] = await asyncio.gather(connection.rollback(), return_exceptions=True)
        assert isinstance(error, rqlitepp.OutcomeUnknown), error
        assert await (await connection.execute("SELECT * FROM t")).fetchall() == [(1,)]

    with FaultProxy([node()]) as proxy:
        asyncio.run(main(proxy, new_database().rpartition("/")[2]))


def test_run_transaction_repeats_only_after_a_retryable_error():
    connection, calls = rqlitepp.connect(new_database()), []
    connection.execute("CREATE TABLE t(v UNIQUE)")

    def work(_):
        calls.append(connection.execute("INSERT INTO t VALUES(1)").lastrowid)
        if len(calls) < 3:
            raise rqlitepp.TransactionAborted("lost", "failover")
        return "done"

    assert connection.run_transaction(work) == "done" and calls == [1, 1, 1]
    raised(rqlitepp.IntegrityError, connection.run_transaction, work)
    assert not connection.in_transaction and connection.execute("SELECT * FROM t").fetchall() == [(1,)]


def edition_of(url):
    with contextlib.closing(rqlitepp.connect(url)) as connection:
        return connection.execute("PRAGMA edition").fetchone()[0]


def test_create_database_selects_the_edition_although_it_was_interrupted():
    for url in (f"rqlite://{node().http_addr}/new", new_database()):  # the second has only had the first step
        for _ in range(2):
            rqlitepp.create_database(url + "?edition=2")
            assert edition_of(url) == 2
            rqlitepp.connect(url).execute("CREATE TABLE IF NOT EXISTS t(v)")


def test_a_script_cannot_change_the_edition():
    with contextlib.closing(rqlitepp.connect(url := new_database())) as connection:
        connection.executescript("PRAGMA edition; PRAGMA table_info(edition)")
        raised(rqlitepp.ProgrammingError, connection.executescript, "SELECT 1; pragma main.'edition'(2)")
        assert edition_of(url) == 1


def test_create_database_keeps_the_edition_of_an_existing_database():
    used, empty = new_database(), new_database()
    rqlitepp.connect(used).execute("CREATE TABLE t(v)")
    rqlitepp.create_database(empty, edition=2)
    for url, actual, other in ((used, 1, 2), (empty, 2, 1)):
        error = raised(rqlitepp.OperationalError, rqlitepp.create_database, url, edition=other)
        rqlitepp.create_database(url)
        assert f"edition {actual}" in str(error) and edition_of(url) == actual, error


def test_the_examples_of_the_docstrings():
    for module in (rqlitepp, rqlitepp.aio):
        text = module.__doc__.replace("rqlite://localhost:4001", new_database())
        result = doctest.DocTestRunner().run(doctest.DocTestParser().get_doctest(text, {}, module.__name__, None, 0))
        assert result.attempted and not result.failed


def test_pickles_of_release_6_can_be_loaded():
    assert pickle.loads(b"crqlitepp._backfill\nBackfillProgress\n.") is rqlitepp.BackfillProgress
    assert issubclass(pickle.loads(b"crqlitepp._cluster\nUnavailable\n."), rqlitepp.OperationalError)


def test_casts_keep_the_sql_that_indexes_have_stored():
    tables = (sorted(table.items()) for table in (casts.DJANGO_CASTS, casts.SQLALCHEMY_CASTS))
    assert [zlib.crc32(repr(table).encode()) for table in tables] == [822875717, 4017619731]


if __name__ == "__main__":
    with resources:
        run_tests("python driver", globals())

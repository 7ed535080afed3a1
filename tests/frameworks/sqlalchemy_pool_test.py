"""A migration whose scripts each take a connection from SQLAlchemy's pool does not lose child rows."""

import asyncio
import contextlib
import functools
import itertools
import warnings

import sqlalchemy as sa
from application import run_tests
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.util import greenlet_spawn

# isort: split
from harness import Cluster

OFF, ON = "PRAGMA foreign_keys=OFF", "PRAGMA foreign_keys=ON"
CREATE = f"""{OFF}; DROP TABLE IF EXISTS orders; DROP TABLE IF EXISTS users; DROP TABLE IF EXISTS copy;
    CREATE TABLE users(id INTEGER PRIMARY KEY);
    CREATE TABLE orders(id INTEGER PRIMARY KEY, user REFERENCES users ON DELETE CASCADE ON UPDATE SET NULL,
        previous REFERENCES orders ON DELETE RESTRICT);
    INSERT INTO users VALUES(1); INSERT INTO orders(user) VALUES(1), (1); {ON}"""
PREPARE = f"{OFF}; CREATE TABLE copy(id INTEGER PRIMARY KEY); INSERT INTO copy SELECT id FROM users"
FAILS = f"pragma FOREIGN_KEYS(no); BEGIN; SELECT typo; COMMIT; {ON}"
SWAP = "DROP TABLE users; ALTER TABLE copy RENAME TO users"


def script(engine, text):
    """Returns the error's message, or an empty string."""
    with contextlib.closing(engine.raw_connection()) as connection:
        try:
            connection.executescript(text)
            connection.commit()
        except engine.dialect.dbapi.OperationalError as error:
            return str(error)
        return ""


def orders(engine):
    with engine.connect() as connection:
        return connection.exec_driver_sql("SELECT count(*) FROM orders WHERE user = 1").scalar()


@contextlib.contextmanager
def new_engine(query="", create=sa.create_engine, **options):
    engine = create(f"sqlite+rqlitepp://{address}?foreign_keys=on&{query}", **options)

    @sa.event.listens_for(engine, "connect")
    def set_up(connection, _):  # as SQLAlchemy's manual recommends
        connection.execute(ON)

    try:
        assert script(engine, CREATE) == ""
        yield engine
    finally:
        engine.dispose()


def assert_cascades(engine):
    assert orders(engine) == 2
    assert script(engine, "DELETE FROM users") == "" and orders(engine) == 0


def no_action_runs(create):
    for first, level in itertools.product((PREPARE, FAILS), ("SERIALIZABLE", "READ COMMITTED")):
        with new_engine("", create, isolation_level=level) as engine:
            assert bool(script(engine, first)) == (first == FAILS)
            for sql in SWAP, "DELETE FROM users", "REPLACE INTO users VALUES(1)", "UPDATE users SET id = 2":
                assert "foreign_keys_after_script" in script(engine, sql), (first, level, sql)
            assert "FOREIGN KEY" in violation(engine)
            with engine.begin() as connection:
                connection.exec_driver_sql("INSERT INTO orders(id) VALUES(?)", [(7,), (8,), (9,)])
                assert connection.exec_driver_sql("DELETE FROM orders WHERE user IS NULL").rowcount == 3
            assert script(engine, ON) == ""
            assert_cascades(engine)


def violation(engine):
    try:
        return script(engine, "INSERT INTO orders(user) VALUES(404)")
    except engine.dialect.dbapi.IntegrityError as error:
        return str(error)


def test_no_action_runs_after_a_call_has_left_foreign_keys_off():
    no_action_runs(sa.create_engine)


def test_no_action_runs_with_asyncio():
    create = lambda url, **options: create_async_engine(url, **options).sync_engine  # noqa: E731
    asyncio.run(greenlet_spawn(functools.partial(no_action_runs, create)))


def test_a_migration_in_several_scripts():
    for query, scripts in (
        ("", [PREPARE, "UPDATE copy SET id = id", f"{SWAP}; {ON}"]),
        ("", [PREPARE, f"{OFF}; {SWAP}", ON]),
        ("", [PREPARE, f"{OFF}; BEGIN; {SWAP}; {ON}; COMMIT"]),
        ("foreign_keys_after_script=keep", [PREPARE, SWAP, ON]),
        ("foreign_keys_after_script=restore", [PREPARE]),
    ):
        with new_engine(query, isolation_level="AUTOCOMMIT") as engine:
            assert [script(engine, text) for text in scripts] == [""] * len(scripts)
            assert_cascades(engine)


def test_a_script_that_ends_in_the_transaction_of_its_connection():
    with new_engine() as engine:
        assert script(engine, f"{PREPARE}; {SWAP}; {ON}") == ""
        assert_cascades(engine)


def test_other_connections_run_actions():
    for mode, first in ("guard", OFF), ("guard", PREPARE), ("keep", PREPARE):
        with new_engine(f"foreign_keys_after_script={mode}", poolclass=sa.NullPool) as engine:
            assert script(engine, first) == ""
            assert_cascades(engine)


def test_any_connection_can_allow_the_actions():
    with new_engine() as engine:
        assert script(engine, PREPARE) == ""
        with engine.connect() as guarded:
            assert orders(engine) == 2  # opens a connection, whose own setup does not count
            with contextlib.suppress(sa.exc.OperationalError):
                guarded.exec_driver_sql("DELETE FROM users")
                raise AssertionError("the action has run")
            guarded.rollback()
            assert script(engine, ON) == ""
            guarded.exec_driver_sql("DELETE FROM users")
            guarded.commit()
        assert orders(engine) == 0


def test_only_a_closed_connection_is_a_disconnect():
    with new_engine() as engine, engine.connect() as connection:
        for is_closed in (False, True):
            with contextlib.suppress(sa.exc.ProgrammingError):
                connection.exec_driver_sql("SELECT ?")
            assert connection.invalidated == is_closed
            if not is_closed:
                connection.connection.dbapi_connection.close()


if __name__ == "__main__":
    warnings.filterwarnings("ignore", "SQLite reuses the IDs")
    with Cluster(1) as cluster:
        address = cluster.start().leader().http_addr
        run_tests("SQLAlchemy's pool", globals())

"""SQLAlchemy with READ COMMITTED, and with_for_update() in every mode, on blocking and asyncio engines."""

import asyncio
import contextlib
import functools
import warnings

import sqlalchemy as sa
from alembic.migration import MigrationContext
from alembic.operations import Operations
from flows import SINGLE, main, raises
from locks import READ_COMMITTED, Database
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.util import greenlet_spawn

SCHEMA = "CREATE TABLE account(id INTEGER PRIMARY KEY AUTOINCREMENT, balance INTEGER); INSERT INTO account VALUES(1, 0)"
SETTINGS = [{"isolation_level": READ_COMMITTED}, {"in_url": "isolation_level=READ_COMMITTED"}]
SETTINGS += [{"in_url": "transaction_mode=read_committed"}]
FLOWS = []


class Account(orm.declarative_base()):
    __tablename__ = "account"
    id = sa.Column(sa.Integer, primary_key=True)
    balance = sa.Column(sa.Integer)


BALANCE = sa.select(Account.balance)


def url_of(database, query=""):
    return f"sqlite+rqlitepp://{SINGLE}/{database.name}?{query}"


def flow(function):
    """Runs it with both kinds of engine. It gets a database, and a function that creates an engine for it."""

    def run(create):
        def engine(in_url="", **options):
            engines.append(create(url_of(database, in_url), **options))
            return engines[-1]

        database, engines = Database(SCHEMA), []
        try:
            function(database, engine)
        finally:
            for one in engines:
                one.dispose()

    @functools.wraps(function)
    def both():
        run(sa.create_engine)
        asyncio.run(greenlet_spawn(run, lambda url, **options: create_async_engine(url, **options).sync_engine))

    FLOWS.append(both)


def observed_mode(database, connection):
    with connection.begin():
        before = connection.scalar(BALANCE)
        if database.is_locked():
            return "IMMEDIATE"
        database.run("UPDATE account SET balance = balance + 1")
        if connection.scalar(BALANCE) == before:
            return "SERIALIZABLE"
        connection.execute(sa.update(Account).values(balance=0))
        return READ_COMMITTED if database.is_locked() else "AUTOCOMMIT"


def has_foreign_keys(connection):
    with connection.begin():
        return connection.exec_driver_sql("SELECT * FROM pragma_foreign_keys").scalar() == 1


def key():
    return sa.Column("id", sa.Integer, primary_key=True)


@flow
def every_connection_of_the_engine_has_the_mode(database, create):
    for setting in SETTINGS:
        engine = create(**setting)
        with engine.connect() as first, engine.connect() as second:
            for connection in (first, second):
                assert connection.get_isolation_level() == observed_mode(database, connection) == READ_COMMITTED


@flow
def the_pool_resets_the_level_of_a_connection(database, create):
    defaults = [(setting, READ_COMMITTED) for setting in SETTINGS]
    defaults += [({}, "SERIALIZABLE"), ({"isolation_level": "AUTOCOMMIT"}, "AUTOCOMMIT")]
    for setting, default in [*defaults, ({"in_url": "isolation_level=IMMEDIATE"}, "IMMEDIATE")]:
        engine = create(**setting)
        for level in (READ_COMMITTED, "SERIALIZABLE", "AUTOCOMMIT"):
            with engine.connect().execution_options(isolation_level=level) as connection:
                expected = default if (default, level) == ("IMMEDIATE", "SERIALIZABLE") else level
                assert observed_mode(database, connection) == expected, (setting, level)
                connection.execute(BALANCE.with_for_update())
            assert not database.is_locked()
            with engine.connect() as connection:
                assert observed_mode(database, connection) == default, (setting, level)


@flow
def foreign_keys_are_on_at_every_level_of_such_an_engine(database, create):
    for setting in SETTINGS:
        engine = create(**setting).execution_options(isolation_level="AUTOCOMMIT")
        with engine.connect() as first, engine.connect() as second:
            assert has_foreign_keys(first) and has_foreign_keys(second), setting
    with create("foreign_keys=off", isolation_level=READ_COMMITTED).connect() as connection:
        assert not has_foreign_keys(connection)


@flow
def the_pool_resets_foreign_keys(database, create):
    for setting in ({}, {"isolation_level": "AUTOCOMMIT"}, {"in_url": "foreign_keys=on"}):
        engine, default = create(**setting), "in_url" in setting
        for _ in range(2):
            with engine.connect().execution_options(isolation_level=READ_COMMITTED) as connection:
                assert has_foreign_keys(connection)
            with engine.connect() as connection:
                assert has_foreign_keys(connection) == default


@flow
def with_for_update_locks_in_every_mode(database, create):
    queries = [
        BALANCE.with_for_update(),
        BALANCE.limit(1).with_for_update(skip_locked=True, of=Account),
        BALANCE.with_for_update(read=True, key_share=True),
        sa.select(BALANCE.with_for_update().subquery()),
        sa.select(BALANCE.with_for_update().cte()),
    ]
    for mode in ("READ_COMMITTED", "DEFERRED", "CONCURRENT"):
        with orm.Session(create("isolation_level=" + mode)) as session:
            for query in queries:
                assert session.scalar(BALANCE) == 0 and not database.is_locked()
                assert session.scalar(query) == 0 and database.is_locked(), (mode, str(query))
                session.commit()
            nowait = functools.partial(session.scalar, BALANCE.with_for_update(nowait=True))
            assert raises(sa.exc.NotSupportedError, nowait) if mode == "READ_COMMITTED" else nowait() == 0
    with create(isolation_level="AUTOCOMMIT").connect() as connection:
        assert all(connection.scalar(query) == 0 for query in queries) and not database.is_locked()


@flow
def a_nested_transaction_survives_a_duplicate_and_commits_nothing(database, create):
    def insert(number):
        with session.begin_nested():
            session.add(Account(id=number))

    with orm.Session(create(isolation_level=READ_COMMITTED)) as session:
        assert session.get(Account, 2) is None
        database.run("INSERT INTO account VALUES(2, 7)")
        raises(sa.exc.IntegrityError, lambda: insert(2))
        assert session.get(Account, 2).balance == 7
        insert(3)
    assert database.run("SELECT id FROM account") == [1, 2]


@flow
def new_tables_get_autoincrement_and_cause_no_warning(database, create):
    tables = sa.MetaData()
    sa.Table("plain", tables, key())
    sa.Table("explicit", tables, key(), sqlite_autoincrement=True)
    sa.Table("variant", tables, sa.Column("id", sa.BigInteger().with_variant(sa.Integer, "sqlite"), primary_key=True))
    sa.Table("given", tables, sa.Column("id", sa.Integer, primary_key=True, autoincrement=False))
    sa.Table("big", tables, sa.Column("id", sa.BigInteger, primary_key=True))
    sa.Table("pair", tables, key(), sa.Column("other", sa.Integer, primary_key=True))
    sa.Table("derived", tables, sa.Column("id", sa.ForeignKey("plain.id"), primary_key=True))
    sa.Table("clustered", tables, key(), sqlite_with_rowid=False)
    for setting in (*SETTINGS, {}):
        tables.create_all(engine := create(**setting))
        found = database.run("SELECT name FROM sqlite_schema WHERE sql LIKE '%AUTOINCREMENT%' ORDER BY name")
        assert found == ["account", "explicit", *(["given", "plain", "variant"] if setting else [])], found
        assert not warnings_of(create(**setting))
        tables.drop_all(engine)


@flow
def autoincrement_keeps_the_name_and_conflict_clause_of_the_key(database, create):
    constraint = sa.PrimaryKeyConstraint("id", name="pk_t", sqlite_on_conflict="IGNORE")
    sa.Table("t", sa.MetaData(), key(), constraint).create(engine := create(isolation_level=READ_COMMITTED))
    assert sa.inspect(engine).get_pk_constraint("t")["name"] == "pk_t"
    database.run("INSERT INTO t VALUES(1), (1)")
    database.run("DELETE FROM t")
    assert database.run("INSERT INTO t DEFAULT VALUES RETURNING id") == [2]


def warnings_of(engine):
    with warnings.catch_warnings(record=True, action="always") as caught, engine.connect(), engine.connect():
        return [str(one.message) for one in caught if one.category is UserWarning]


def rebuild(engine, table):
    with (
        engine.begin() as connection,
        Operations(MigrationContext.configure(connection)).batch_alter_table(table, recreate="always"),
    ):
        pass


@flow
def an_older_table_causes_one_warning_until_alembic_rebuilds_it(database, create):
    database.run("CREATE TABLE older(id INTEGER NOT NULL, PRIMARY KEY(id))")
    database.run("CREATE TABLE child(parent INTEGER REFERENCES older(id) ON DELETE CASCADE)")
    for table in ("older", "child"):
        database.run(f"INSERT INTO {table} VALUES(1)")
    assert not warnings_of(create())
    for setting in SETTINGS:
        (warning,) = warnings_of(engine := create(**setting))
        assert ": older." in warning
    rebuild(engine, "older")
    assert not warnings_of(create(**setting)) and database.run("SELECT * FROM child") == [1]
    with engine.connect() as connection:
        assert has_foreign_keys(connection) and observed_mode(database, connection) == READ_COMMITTED


@flow
def the_mode_as_an_execution_option_also_warns(database, create):
    database.run("CREATE TABLE older(id INTEGER PRIMARY KEY)")
    assert len(warnings_of(create().execution_options(isolation_level=READ_COMMITTED))) == 1
    assert len(warnings_of(create(execution_options={"isolation_level": READ_COMMITTED}))) == 1


@flow
def a_script_does_not_leave_foreign_keys_off_in_the_pool(database, create):
    engine = create("foreign_keys=on", pool_size=1)
    for script, stay_on in (
        ("PRAGMA foreign_keys=OFF; BEGIN TRANSACTION; DELETE FROM account; COMMIT;", True),
        ("PRAGMA foreign_keys=OFF; DELETE FROM typo; PRAGMA foreign_keys=ON", True),
        ("PRAGMA foreign_keys=OFF;", False),
        ("PRAGMA foreign_keys=OFF; DELETE FROM account", False),
    ):
        with engine.connect() as connection:
            with contextlib.suppress(engine.dialect.dbapi.OperationalError):
                connection.connection.executescript(script)
            assert not has_foreign_keys(connection)
        with engine.connect() as connection:
            assert has_foreign_keys(connection) == stay_on, script


def tasks_neither_fail_nor_lose_updates():
    async def work(engine, all_have_read):
        for _ in range(5):
            async with AsyncSession(engine) as session, session.begin():
                account = await session.get(Account, 1)
                await all_have_read.wait()
                await session.refresh(account, with_for_update=True)
                account.balance += 1

    async def run():
        engine, barrier = create_async_engine(url_of(database), isolation_level=READ_COMMITTED), asyncio.Barrier(8)
        await asyncio.gather(*(work(engine, barrier) for _ in range(8)))
        await engine.dispose()

    database = Database(SCHEMA)
    asyncio.run(run())
    assert database.run("SELECT balance FROM account") == [40]


if __name__ == "__main__":
    main([], [*FLOWS, tasks_neither_fail_nor_lose_updates])

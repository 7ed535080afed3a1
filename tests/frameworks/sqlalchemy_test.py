"""SQLAlchemy, its asyncio form and Alembic, with the printed URL for a secure cluster."""

import asyncio
import datetime
import itertools
import os
import tempfile
from concurrent.futures import ThreadPoolExecutor

import sqlalchemy as sa
from application import application, run_tests
from sqlalchemy import orm
from sqlalchemy.dialects import postgresql
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

# isort: split
from alembic_project import AlembicProject


class Base(orm.DeclarativeBase):
    pass


class Account(Base):
    __tablename__ = "accounts"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    name: orm.Mapped[str] = orm.mapped_column(unique=True)
    balance: orm.Mapped[int] = orm.mapped_column(default=0)
    opened: orm.Mapped[datetime.datetime | None]
    photo: orm.Mapped[bytes | None]
    referrer: orm.Mapped[int | None] = orm.mapped_column(sa.ForeignKey("accounts.id"))


class Ticket(Base):
    __tablename__ = "tickets"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    state: orm.Mapped[str] = orm.mapped_column(server_default="open")


def named(name):
    return sa.select(Account).where(Account.name == name)


def add(**values):
    with orm.Session(engine) as session, session.begin():
        session.add(Account(**values))


def test_values_return_as_they_were_stored():
    values = {"name": "Žofie", "balance": 2**63 - 1, "opened": datetime.datetime(2024, 2, 29, 1), "photo": b"\0\xff"}
    add(**values)
    with orm.Session(engine) as session:
        found = session.scalars(named("Žofie")).one()
        assert {name: getattr(found, name) for name in values} == values


def test_a_generated_key_returns_together_with_a_server_default():
    with orm.Session(engine) as session, session.begin():
        session.add(ticket := Ticket())
        session.flush()
        assert (ticket.id, ticket.state) == (1, "open")


def test_constraints_are_enforced():
    add(name="taken")
    for values in ({"name": "taken"}, {"name": "orphan", "referrer": 999}):
        try:
            add(**values)
        except sa.exc.IntegrityError:
            continue
        raise AssertionError(values)


def test_locked_updates_need_no_retry():
    def deposit(_):
        with orm.Session(engine) as session, session.begin():
            session.execute(sa.select(Account.balance)).all()  # in a serializable mode, this would make the write fail
            session.scalars(named("threads").with_for_update()).one().balance += 1

    add(name="threads")
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(deposit, range(12)))
    assert shop.rows("SELECT balance FROM accounts WHERE name = 'threads'") == [[12]]


def test_asyncio_locks_and_streams():
    async def deposit(engine):
        async with AsyncSession(engine) as session, session.begin():
            await session.execute(sa.select(Account.balance))
            (await session.scalars(named("tasks").with_for_update())).one().balance += 1

    async def main():
        engine = create_async_engine(url)
        await asyncio.gather(*(deposit(engine) for _ in range(4)))
        async with AsyncSession(engine) as session:
            assert [account.balance async for account in await session.stream_scalars(named("tasks"))] == [4]
        await engine.dispose()

    add(name="tasks")
    asyncio.run(main())


def test_alembic_rebuilds_a_parent_table_with_either_template():
    for template in ("generic", "async"):
        with tempfile.TemporaryDirectory() as folder:
            project = AlembicProject(folder, url, template)
            project.upgrade("""
                op.create_table("users", sa.Column("id", sa.Integer, primary_key=True), sa.Column("name", sa.String(9)))
                op.create_table("posts", sa.Column("author", sa.Integer, sa.ForeignKey("users.id", ondelete="CASCADE")))
                op.execute("INSERT INTO users VALUES(1, 'ada')")
                op.execute("INSERT INTO posts VALUES(1)")
            """)
            project.upgrade(
                'op.alter_column("users", "name", type_=sa.String(50))',
                'with op.batch_alter_table("users") as batch: batch.create_unique_constraint("one_name", ["name"])',
            )
        [[definition]] = shop.rows("SELECT sql FROM sqlite_schema WHERE name = 'users'")
        assert "VARCHAR(50)" in definition and "one_name" in definition, definition
        assert shop.rows("SELECT name, version_num FROM users JOIN posts ON author = id, alembic_version") == [
            ["ada", project.revisions[-1]]
        ]
        with engine.begin() as connection:
            for table in ("posts", "users", "alembic_version"):
                connection.exec_driver_sql(f"DROP TABLE {table}")


def test_alembic_takes_no_lock_to_inspect_a_table():
    with tempfile.TemporaryDirectory() as folder:
        project = AlembicProject(folder, url)
        project.upgrade('op.create_table("notes", sa.Column("id", sa.Integer, primary_key=True))')
        project.upgrade("""
            inspector = sa.inspect(op.get_bind())
            assert "notes" in inspector.get_table_names() and inspector.has_table("notes")
            notes = sa.Table("notes", sa.MetaData(), autoload_with=op.get_bind())
            other = sa.create_engine(op.get_bind().engine.url.update_query_dict({"statement_timeout": "60"}))
            with other.begin() as connection:
                connection.execute(notes.insert())
            op.add_column("notes", sa.Column("text", sa.Text))
        """)
    assert shop.rows("SELECT id, text FROM notes") == [[1, None]]
    with engine.begin() as connection:
        for table in ("notes", "alembic_version"):
            connection.exec_driver_sql(f"DROP TABLE {table}")


def test_concurrent_inserts_take_the_lock_only_for_keys_that_can_be_read():
    def insert(connection, name):
        return connection.execute(sa.insert(Account).values(name="key " + name))

    def insert_elsewhere(name):
        with concurrent.begin() as other:
            insert(other, name)

    options = {"transaction_mode": "concurrent", "statement_timeout": "60"}
    concurrent = sa.create_engine(engine.url.update_query_dict(options))
    with concurrent.begin() as connection:
        for name in "ab":
            insert(connection, name)
            insert_elsewhere(name.upper())
    with concurrent.begin() as connection:
        results = {"c": insert(connection, "c")}
        insert_elsewhere("C")
        results |= {name: insert(connection, name) for name in "de"}
    keys = {name: result.inserted_primary_key[0] for name, result in results.items()}
    with orm.Session(concurrent) as session, session.begin():
        session.add(account := Account(name="key f"))
        session.flush()
        keys["f"] = account.id
    stored = dict(shop.rows("SELECT substr(name, 5), id FROM accounts WHERE name LIKE 'key %'"))
    assert stored.keys() == set("abcdefABC") and keys.items() <= stored.items(), (keys, stored)


def test_locking_clauses_are_those_of_postgresql():
    other = orm.aliased(Account)
    targets = None, Account, other.id, [other, Account.id, Account.name]
    for read, key_share, of, wait in itertools.product((False, True), (False, True), targets, range(3)):
        query = sa.select(Account.id).join(other, other.id == Account.referrer)
        query = query.with_for_update(read=read, key_share=key_share, of=of, nowait=wait == 1, skip_locked=wait == 2)
        assert str(query.compile(engine)) == str(query.compile(dialect=postgresql.dialect()))


def locking_queries():
    """Queries for the account "child", each with a target of `of=` and the names that must follow OF."""
    table, parent = Account.__table__, orm.aliased(Account, name="parent")
    child = sa.select(Account.id).where(Account.name == "child")
    joined = child.join(parent, parent.id == Account.referrer)
    anonymous, cte = sa.select(Account.id).cte(), sa.select(Account.id).cte("Some IDs")
    recursive = child.cte("tree", recursive=True)
    recursive = recursive.union(sa.select(recursive.c.id))
    sources = {
        '"Some IDs"': cte,
        "anon_1": anonymous,
        "again": cte.alias("again"),
        "tree": recursive,
        "inner_ids": sa.select(Account.id).subquery("inner_ids"),
        "both_ids": sa.union(child, child).subquery("both_ids"),
        "raw": sa.text("SELECT id FROM accounts").columns(Account.id).subquery("raw"),
        "twin": table.alias("twin"),
    }
    for name, source in sources.items():
        query = child.join(source, source.c.id == Account.id)
        yield from ((query, of, name) for of in (source, source.c.id, [source, source.c.id]))
        yield query, [Account, source], f"accounts, {name}"
    mapped = orm.aliased(Account, sa.select(Account).cte("mapped"))
    yield from ((child.join(mapped, mapped.id == Account.id), of, "mapped") for of in (mapped, mapped.id))
    for of in table, table.c.id, Account.id.label("a"), Account.id + 1, sa.text("accounts"), sa.table("accounts"):
        yield joined, of, "accounts"
    for of in (
        sa.join(Account, parent, parent.id == Account.referrer),
        orm.Bundle("pair", Account.id, parent.id),
        (Account, sa.text("parent")),
        [Account, sa.literal_column("parent")],
    ):
        yield joined, of, "accounts, parent"
    # A target without a known name must not go unlocked because another target has one.
    numbers = sa.values(sa.column("n", sa.Integer), name="numbers").data([(1,)])
    for of in sa.text("accounts, parent"), sa.column("id"), sa.func.random(), child.scalar_subquery(), numbers:
        yield from ((joined, each, "") for each in (of, [parent, of]))
    yield joined, [], ""


def is_locked(engine, name):
    with engine.begin() as connection:
        return not connection.execute(named(name).with_for_update(skip_locked=True)).all()


def test_every_target_of_a_locking_clause_is_accepted_and_locked():
    add(name="parent")
    add(name="child", referrer=shop.rows("SELECT id FROM accounts WHERE name = 'parent'")[0][0])
    (child,) = shop.rows("SELECT id FROM accounts WHERE name = 'child'")
    engines = engine, sa.create_engine(engine.url.update_query_dict({"compatibility": "postgresql"}))
    for has_row_locks, each in itertools.product((True, False), engines):
        with each.execution_options(isolation_level="AUTOCOMMIT").connect() as connection:
            connection.exec_driver_sql(f"PRAGMA row_locks={has_row_locks}")
        for query, of, names in locking_queries():
            query = query.with_for_update(of=of)
            assert str(query.compile(each)).endswith(f" FOR UPDATE{names and ' OF '}{names}"), str(query.compile(each))
            with each.begin() as holder:
                assert holder.scalars(query).all() == child
                if has_row_locks and names in ("accounts", "accounts, parent", ""):  # the others take the write lock
                    assert (is_locked(each, "child"), is_locked(each, "parent")) == (True, names != "accounts"), of


def test_a_transaction_survives_the_leader():
    with orm.Session(engine) as session, session.begin():
        session.add(Account(name="failover 1"))
        session.flush()
        shop.kill_leader()
        session.add(Account(name="failover 2"))
    assert shop.rows("SELECT count(*) FROM accounts WHERE name LIKE 'failover%'") == [[2]]


if __name__ == "__main__":
    with application(edition=int(os.environ.get("RQ_EDITION", "2"))) as shop:
        url = shop.setting("SQLAlchemy")
        engine = sa.create_engine(url)
        Base.metadata.create_all(engine)
        run_tests("SQLAlchemy", globals())

"""Django, SQLAlchemy and Alembic with the option edition=2: their default mode, row locks, and dropping parents."""

import asyncio
import contextlib
import itertools
import warnings

import django
import rqlitepp
import sqlalchemy as sa
from alembic.migration import MigrationContext
from alembic.operations import Operations
from application import run_tests
from django.conf import settings
from django.core.management.color import no_style
from django.db import OperationalError, connections, migrations, models, transaction
from django.db.migrations.state import ProjectState
from sqlalchemy.ext.asyncio import create_async_engine

# isort: split
from harness import Cluster

MEANINGS = ("sqlite", "postgresql")
numbers = itertools.count()


def new_database():
    rqlitepp.create_database(f"rqlite://{address}/{(name := f'd{next(numbers)}')}?edition=2")
    return name


def connect_django(name, alias="default", **options):
    """Replaces that connection, because the option compatibility selects its classes."""
    connections[alias].close()
    connections.settings[alias].update(HOST=address, NAME=name, OPTIONS=options)
    connections[alias] = connections.create_connection(alias)
    return connections[alias]


def migrate(state, *operations):
    migration = migrations.Migration("test", "app")
    migration.operations = operations
    with connections["default"].schema_editor() as editor:
        return migration.apply(state.clone(), editor)


def cyclic_models():
    key = ("id", models.AutoField(primary_key=True))
    return migrate(
        ProjectState(),
        migrations.CreateModel("Team", [key, ("name", models.TextField())]),
        migrations.CreateModel("Member", [("id", key[1].clone()), ("team", models.ForeignKey("Team", models.CASCADE))]),
        migrations.AddField("Team", "lead", models.ForeignKey("Member", models.CASCADE, null=True)),
    )


def fails(kind, function):
    with contextlib.suppress(kind):
        function()
        return False
    return True


def test_django_has_row_locks_unless_it_names_another_mode():
    for meaning in MEANINGS:
        name = new_database()
        for alias in connections:
            connect_django(name, alias, edition=2, compatibility=meaning)
        teams = cyclic_models().apps.get_model("app.Team").objects
        first, second = teams.create(name="first"), teams.create(name="second")
        with transaction.atomic(), transaction.atomic("other"):
            assert teams.select_for_update().get(pk=first.pk) == first
            assert list(teams.using("other").select_for_update(skip_locked=True)) == [second]
            assert fails(OperationalError, teams.using("other").select_for_update(nowait=True).first)
    for options in ({}, {"edition": "2", "transaction_mode": "immediate"}):
        assert not connect_django(name, **options).features.has_select_for_update


def test_django_rebuilds_flushes_and_drops_tables_with_cyclic_keys():
    for meaning in MEANINGS:
        connection = connect_django(new_database(), edition=2, compatibility=meaning)
        state = cyclic_models()
        teams, members = (state.apps.get_model("app", name).objects for name in ("Team", "Member"))
        teams.update(lead=members.create(team=teams.create(name="first")))
        state = migrate(state, migrations.AlterField("Team", "name", models.TextField(unique=True)))
        assert members.get().team.lead == members.get()
        connection.ops.execute_sql_flush(connection.ops.sql_flush(no_style(), ["app_team"], allow_cascade=True))
        assert not members.exists()
        teams.update(lead=members.create(team=teams.create(name="second")))
        migrate(state, migrations.DeleteModel("Team"), migrations.DeleteModel("Member"))
        assert connection.introspection.table_names() == []


def test_djangos_test_database_has_the_rules_of_the_application():
    def rules_of_tests(name, **options):
        connection = connect_django(name, **options)
        url = f"rqlite://{address}/{connection.creation._create_test_db(0, True, keepdb=True)}"
        with contextlib.closing(rqlitepp.connect(url)) as tests:
            return [tests.execute(f"PRAGMA {pragma}").fetchone()[0] for pragma in ("edition", "row_locks")]

    with contextlib.closing(rqlitepp.connect(f"rqlite://{address}/{(name := new_database())}")) as application:
        assert rules_of_tests(name) == [2, 1]
        application.execute("PRAGMA edition=1")
        assert (rules_of_tests(name), rules_of_tests(name, edition=2)) == ([1, 0], [2, 1])
        assert application.execute("PRAGMA edition").fetchall() == [(1,)]
        application.execute("PRAGMA edition=2")
        application.execute("PRAGMA row_locks=OFF")
        assert rules_of_tests(name, edition=2) == [2, 0]
    for name in ("missing", "default"):  # the second is reserved
        assert (rules_of_tests(name), rules_of_tests(name, edition=2)) == ([1, 0], [2, 1])


def test_a_mapped_name_of_a_test_database_is_never_that_of_an_application():
    def mapped(name, wanted):
        connection = connect_django(name)
        connection.settings_dict = {**connection.settings_dict, "TEST": {"NAME": wanted}}
        return connection.creation._get_test_db_name()

    connect_django("test-other", "other")
    for wanted, expected in [
        (None, "test-my-shop"),
        ("scratch", "scratch"),
        ("test_my-shop_gw1", "test-my-shop-gw1"),
        ("test-my-shop_gw2", "test-my-shop-gw2"),
        ("My_Shop", "test-my-shop"),
    ]:
        assert mapped("my-shop", wanted) == expected
    for name, wanted in (("test-shop", "test_shop"), ("", "test_shop"), ("shop", "test_other")):
        assert mapped(name, wanted) not in ("test-shop", "test-other")
    long_names = {mapped("a" * 60, f"test_{'a' * 60}_gw{worker}") for worker in range(2)}
    assert [len(name) for name in long_names] == [63, 63]


def url_of(name, options="edition=2"):
    return f"sqlite+rqlitepp://{address}/{name}?{options}"


def test_sqlalchemy_reads_committed_unless_it_names_another_mode():
    async def level_with_asyncio(url, **options):
        engine = create_async_engine(url, **options)
        async with engine.connect() as connection:
            level = await connection.get_isolation_level()
        await engine.dispose()
        return level

    name = new_database()
    for query, options, level in [
        ("edition=2", {}, "READ COMMITTED"),
        ("", {"connect_args": {"edition": 2}}, "READ COMMITTED"),
        ("", {}, "SERIALIZABLE"),
        ("edition=2&transaction_mode=immediate", {}, "SERIALIZABLE"),
        ("edition=2", {"isolation_level": "SERIALIZABLE"}, "SERIALIZABLE"),
    ]:
        with sa.create_engine(url_of(name, query), **options).connect() as connection:
            assert connection.get_isolation_level() == level, (query, options)
        assert asyncio.run(level_with_asyncio(url_of(name, query), **options)) == level, (query, options)


def cyclic_tables(meaning):
    engine, metadata = sa.create_engine(url_of(new_database()), compatibility=meaning), sa.MetaData()
    for name, other in (("teams", "members"), ("members", "teams")):
        reference = sa.Column("other", sa.ForeignKey(f"{other}.id", ondelete="CASCADE", name=f"{name}_other"))
        sa.Table(name, metadata, sa.Column("id", sa.Integer, primary_key=True), reference)
    metadata.create_all(engine)
    with engine.begin() as connection:
        connection.exec_driver_sql("INSERT INTO teams VALUES(1, NULL), (2, NULL)")
        connection.exec_driver_sql("INSERT INTO members VALUES(1, 1)")
        connection.exec_driver_sql("UPDATE teams SET other = 1")
    return engine, metadata


def test_sqlalchemy_has_row_locks():
    for meaning in MEANINGS:
        engine, metadata = cyclic_tables(meaning)
        key = metadata.tables["teams"].c.id
        with engine.connect() as holder, engine.connect() as other:
            assert holder.scalar(sa.select(key).where(key == 1).with_for_update()) == 1
            assert other.scalars(sa.select(key).with_for_update(skip_locked=True)).all() == [2]
            nowait = sa.select(key).with_for_update(nowait=True)
            assert fails(sa.exc.OperationalError, lambda other=other, nowait=nowait: other.execute(nowait))


def test_a_parent_can_be_rebuilt_and_is_dropped_only_with_its_children():
    for meaning in MEANINGS:
        engine, metadata = cyclic_tables(meaning)
        with engine.connect() as connection:
            with Operations(MigrationContext.configure(connection)).batch_alter_table("teams", recreate="always") as op:
                op.add_column(sa.Column("name", sa.Text))
            connection.commit()
        assert fails(sa.exc.IntegrityError, lambda engine=engine, teams=metadata.tables["teams"]: teams.drop(engine))
        with engine.connect() as connection:
            assert connection.exec_driver_sql("SELECT * FROM members").all() == [(1, 1)]
        with warnings.catch_warnings(action="ignore", category=sa.exc.SAWarning):  # that it cannot sort the cycle
            metadata.drop_all(engine)
        assert sa.inspect(engine).get_table_names() == []


if __name__ == "__main__":
    settings.configure(DATABASES={alias: {"ENGINE": "rqlitepp.django"} for alias in ("default", "other")})
    django.setup()
    with Cluster(1, ["-tx-turn-timeout", "1h"]) as cluster:
        address = cluster.start().leader().http_addr
        try:
            run_tests("edition 2", globals())
        except SystemExit as end:  # the cluster prints its logs after any exception
            if end.code:
                raise

"""Alembic over sqlalchemy-libsql: migrations that rebuild a table, also on nodes that enforce foreign keys."""

import contextlib
import pathlib
import tempfile

from alembic import command
from alembic.config import Config
from flows import main, own_cluster, raises
from sqlalchemy import create_engine, inspect, text

PLAIN_ENV = """
from alembic import context
from sqlalchemy import create_engine

with create_engine(context.config.get_main_option("sqlalchemy.url")).connect() as connection:
    context.configure(connection=connection, render_as_batch=True)
    with context.begin_transaction():
        context.run_migrations()
"""
# As in docs/develop/libsql.md.
SAFE_ENV = """
from alembic import context
from sqlalchemy import create_engine

with create_engine(context.config.get_main_option("sqlalchemy.url")).begin() as connection:
    connection.connection.executescript("PRAGMA foreign_keys=OFF; BEGIN IMMEDIATE")
    assert connection.exec_driver_sql("PRAGMA foreign_keys").scalar() == 0
    context.configure(connection=connection, render_as_batch=True)
    context.run_migrations()
    assert not connection.exec_driver_sql("PRAGMA foreign_key_check").all()
"""
REVISIONS = [
    """
    op.create_table("parents", sa.Column("id", sa.Integer, primary_key=True), sa.Column("name", sa.String))
    op.create_table("children", sa.Column("parent", sa.Integer, sa.ForeignKey("parents.id", ondelete="CASCADE")))
    op.execute("INSERT INTO parents VALUES(1, 'a')")
    op.execute("INSERT INTO children VALUES(1)")
    """,
    """
    with op.batch_alter_table("parents") as batch:
        batch.alter_column("name", nullable=False)
    """,
    """
    op.add_column("parents", sa.Column("age", sa.Integer))
    op.execute("DELETE FROM parents")
    """,
]


@contextlib.contextmanager
def project(address, env):
    """Yields a function that upgrades to a revision, and an engine."""
    url = "sqlite+libsql://" + address
    engine = create_engine(url)
    with engine.begin() as connection:
        for table in ("children", "parents", "alembic_version"):
            connection.execute(text("DROP TABLE IF EXISTS " + table))
    with tempfile.TemporaryDirectory() as directory:
        root = pathlib.Path(directory)
        (root / "versions").mkdir()
        (root / "env.py").write_text(env)
        for number, body in enumerate(REVISIONS):
            before = repr(f"rev{number - 1}" if number else None)
            head = f"import sqlalchemy as sa\nfrom alembic import op\nrevision, down_revision = 'rev{number}', {before}"
            (root / f"versions/rev{number}.py").write_text(f"{head}\ndef upgrade():{body}")
        config = Config()
        config.set_main_option("script_location", directory)
        config.set_main_option("sqlalchemy.url", url)
        yield lambda revision: command.upgrade(config, revision), engine


def scalar(engine, sql):
    with engine.connect() as connection:
        return connection.scalar(text(sql))


def children_after_rebuild(upgrade, engine):
    upgrade("rev0")
    upgrade("rev1")
    assert [column["nullable"] for column in inspect(engine).get_columns("parents")] == [False, False]
    assert scalar(engine, "SELECT name FROM parents") == "a"
    assert scalar(engine, "SELECT version_num FROM alembic_version") == "rev1"
    return scalar(engine, "SELECT count(*) FROM children")


def table_rebuild(address):
    with project(address, PLAIN_ENV) as (upgrade, engine):
        assert children_after_rebuild(upgrade, engine) == 1


def table_rebuild_with_foreign_keys_enforced():
    with own_cluster(3, "-fk") as cluster:
        for node in (cluster.leader(), cluster.followers()[0]):
            with project(node.http_addr, PLAIN_ENV) as (upgrade, engine):
                upgrade("rev0")
                raises(Exception, lambda upgrade=upgrade: upgrade("rev1"), "cannot rebuild table parents")
                assert scalar(engine, "SELECT count(*) FROM children") == 1
                with engine.begin() as connection:
                    connection.execute(text("DROP TABLE IF EXISTS _alembic_tmp_parents"))
            with project(node.http_addr, SAFE_ENV) as (upgrade, engine):
                assert children_after_rebuild(upgrade, engine) == 1
                raises(AssertionError, lambda upgrade=upgrade: upgrade("rev2"))  # it would leave an orphan
                assert [column["name"] for column in inspect(engine).get_columns("parents")] == ["id", "name"]
                assert scalar(engine, "SELECT count(*) FROM parents") == 1
                assert scalar(engine, "PRAGMA foreign_keys") == 1


main([table_rebuild], [table_rebuild_with_foreign_keys_enforced])

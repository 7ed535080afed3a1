"""An unmodified Alembic project under -fk, compared with the same project on a SQLite file without foreign keys."""

import contextlib
import gc
import itertools
import sqlite3
import tempfile
from unittest import mock

import rqlitepp
import sqlalchemy as sa
from alembic import command
from alembic.ddl.sqlite import SQLiteImpl
from alembic.migration import MigrationContext
from alembic.operations import Operations
from alembic_project import AlembicProject
from flows import main, own_cluster, raises
from rqlitepp._session import Session
from schemas import assert_same, describe

SCHEMA = """
    key = lambda: sa.Column("id", sa.Integer, primary_key=True)
    parent = lambda name, table, action: sa.Column(name, sa.Integer, sa.ForeignKey(table + ".id", ondelete=action))
    name = sa.Column("name", sa.String(10), server_default="NOT NULL, 100%")
    op.create_table("users", key(), name, sa.Column("age", sa.Integer), parent("boss", "users", "SET NULL"))
    op.create_table("posts", key(), parent("author", "users", "CASCADE"))
    op.create_table("likes", key(), parent("post", "posts", "CASCADE"))
    op.execute("INSERT INTO users VALUES(1, 'ada', 36, NULL), (2, 'bob', NULL, 1)")
    op.execute("INSERT INTO posts VALUES(1, 1), (2, 2)")
    op.execute("INSERT INTO likes VALUES(1, 1), (2, 2)")
"""
IN_PLACE = [
    'b.alter_column("name", type_=sa.String(50), existing_type=sa.String(10))',
    'b.alter_column("name", nullable=False, server_default="x"); b.alter_column("age", type_=sa.BigInteger)',
    'b.create_index("i", ["gift"]); '
    'b.add_column(sa.Column("gift", sa.Boolean, nullable=False, server_default=sa.false()))',
    'b.alter_column("gift", server_default=None, nullable=True, comment="why"); b.drop_index("i")',
    'b.add_column(sa.Column("rate", sa.Float, server_default=sa.text("-1")))',
    'b.alter_column("gift", new_column_name="present", server_default=sa.text("1 + 0"))',
    'b.create_check_constraint("adult", sa.column("age") > 17)',
    'b.drop_constraint("adult", type_="check"); b.create_check_constraint("adult", "age > 20")',
    'b.drop_constraint("adult")',
]
REBUILT = [
    'b.create_unique_constraint("u", ["name"])',
    'b.alter_column("age", type_=sa.Text)',
    'b.alter_column("name", type_=sa.Text); b.add_column(sa.Column("early", sa.Integer), insert_before="name")',
    'b.add_column(sa.Column("two", sa.Integer, server_default=sa.text("abs(-2)")))',
    'b.add_column(sa.Column("pin", sa.Integer)); b.create_foreign_key("f", "posts", ["pin"], ["id"])',
    'b.add_column(sa.Column("kind", sa.Enum("a", "b", name="kind", create_constraint=True)))',
    'b.drop_constraint("f"); b.drop_column("pin")',
    'b.alter_column("id", type_=sa.BigInteger)',
]
BIRTHDAY = 'op.execute("UPDATE users SET age = age + 1")\n'
DELETE = 'op.execute("DELETE FROM users WHERE id = 2")\n'
numbers = itertools.count()


def batch(operations):
    return f'with op.batch_alter_table("users") as b: {operations}\n'


class Project(AlembicProject):
    def __init__(self, on_file=False, template="generic", options=""):
        folder, place = resources.enter_context(tempfile.TemporaryDirectory()), f"{address}/d{next(numbers)}"
        self.url = f"sqlite:///{folder}/file.db" if on_file else f"sqlite+rqlitepp://{place}{options}"
        super().__init__(folder, self.url, template)
        if not on_file:
            rqlitepp.create_database(f"rqlite://{place}")
        self.database = sqlite3.connect(f"{folder}/file.db") if on_file else rqlitepp.connect(f"rqlite://{place}")
        self.upgrade(SCHEMA)

    def describe(self):
        return describe(self.database, defaults=True)

    def likes(self):
        return self.database.execute("SELECT count(*) FROM likes").fetchone()[0]


def sql_of(function, *arguments):
    with mock.patch.object(Session, "execute", autospec=True, side_effect=Session.execute) as execute:
        function(*arguments)
    return "\n".join(call.args[1].sql for call in execute.call_args_list)


def batches_equal_those_on_a_file():
    for options in ({}, {"template": "async"}, {"options": "?isolation_level=CONCURRENT"}):
        ours, on_file = Project(**options), Project(on_file=True)
        for operations in IN_PLACE + REBUILT:
            sql = sql_of(ours.upgrade, BIRTHDAY + batch(operations))
            assert ("_alembic_tmp" in sql) == ("foreign_key_check" in sql) == (operations in REBUILT), (operations, sql)
            assert "BEGIN IMMEDIATE" in sql
            on_file.upgrade(BIRTHDAY + batch(operations))
            assert_same(ours.describe(), on_file.describe(), operations)


def plain_operations_equal_batches_on_a_file():
    ours, on_file = Project(), Project(on_file=True)
    for operations in (*IN_PLACE[:2], IN_PLACE[4], REBUILT[1], 'b.alter_column("age", new_column_name="years")'):
        ours.upgrade(operations.replace("b.", "op.").replace("_column(", '_column("users", '))
        on_file.upgrade(batch(operations))
        assert_same(ours.describe(), on_file.describe(), operations)


def a_failed_revision_changes_nothing():
    project = Project()
    before = project.describe()
    for body in (
        batch('b.alter_column("age", nullable=False)'),
        batch('b.create_check_constraint("c", "age > 99")'),
        batch('b.create_foreign_key("f", "posts", ["age"], ["id"])'),
        batch('b.alter_column("age", nullable=False, type_=sa.Text)'),
        DELETE + batch(REBUILT[0]),
        batch(REBUILT[0]) + DELETE,
    ):
        raises(sa.exc.IntegrityError, lambda body=body: project.upgrade(BIRTHDAY + body))
        assert_same(project.describe(), before, body)


def actions_run_in_the_revision_after_a_rebuild():
    project = Project()
    project.upgrade(batch(REBUILT[0]), batch(IN_PLACE[0]) + DELETE, 'op.execute("VACUUM")')
    assert project.likes() == 1


def rebuilds_keep_child_rows_however_they_are_written():
    by_hand = """
        op.execute("PRAGMA foreign_keys=OFF")
        op.execute("CREATE TABLE new(id INTEGER PRIMARY KEY)")
        op.execute("INSERT INTO new SELECT id FROM users")
        op.drop_table("users")
        op.rename_table("new", "users")
        op.execute("PRAGMA foreign_keys=ON")
    """
    always = 'with op.batch_alter_table("users", recreate="always"): pass'
    project = Project()
    project.upgrade(always, f"with op.get_context().autocommit_block():\n    {always}\n{always}", by_hand)
    assert project.likes() == 2
    environment = project.folder / "env.py"
    original = environment.read_text()
    hook = "__import__('sqlalchemy').event.listen(connectable, 'connect', lambda c, _: c.execute('PRAGMA cache_size'))"
    for change in (
        ("connectable.connect()", "connectable.begin()"),
        ("connection=connection", "connection=connection, transactional_ddl=True"),
        ("poolclass=", "isolation_level='AUTOCOMMIT', poolclass="),
        ("with connectable", hook + "\n    with connectable"),
    ):
        assert change[0] in original
        environment.write_text(original.replace(*change))
        project.upgrade("pass", always, always)
        assert project.likes() == 2
        assert project.database.execute("SELECT * FROM alembic_version").fetchall() == [(project.revisions[-1],)]


def a_pooled_connection_enforces_foreign_keys_afterward():
    engine = sa.create_engine(Project().url, pool_size=1, max_overflow=0)

    def rebuild(end):
        connection = engine.connect()
        context = MigrationContext.configure(connection)
        context.get_current_heads()
        with Operations(context).batch_alter_table("users", recreate="always"):
            pass
        end(connection)

    for end in (sa.Connection.commit, sa.Connection.rollback, sa.Connection.close, lambda _: None):
        rebuild(end)
        engine.clear_compiled_cache()  # through the reflected table, it refers to the connection
        gc.collect()
        with engine.connect() as connection:
            assert connection.exec_driver_sql("PRAGMA foreign_keys").scalar() == 1
            assert not connection.connection.dbapi_connection._session.observers


def other_commands_and_engines_are_unaffected():
    project = Project()
    assert "IMMEDIATE" not in sql_of(command.current, project.config) + sql_of(command.upgrade, project.config, "head")
    command.upgrade(project.config, "head", sql=True)
    assert "CREATE TABLE users" in project.config.output_buffer.getvalue()
    with sa.create_engine("sqlite://").connect() as connection:
        assert type(MigrationContext.configure(connection).impl) is SQLiteImpl


with contextlib.ExitStack() as resources:
    address = resources.enter_context(own_cluster(1, "-fk")).leader().http_addr
    main(
        [],
        [
            batches_equal_those_on_a_file,
            plain_operations_equal_batches_on_a_file,
            a_failed_revision_changes_nothing,
            actions_run_in_the_revision_after_a_rebuild,
            rebuilds_keep_child_rows_however_they_are_written,
            a_pooled_connection_enforces_foreign_keys_afterward,
            other_commands_and_engines_are_unaffected,
        ],
    )

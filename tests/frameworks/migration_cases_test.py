"""Particular migrations of Django and Alembic: defaults, and the ways in which a rebuild could lose something."""

import contextlib
import itertools
import sqlite3
import subprocess
import sys
import tempfile
import warnings

import rqlitepp
import sqlalchemy as sa
from application import TOP
from django.db import DatabaseError, connections, migrations, models
from django.test.utils import CaptureQueriesContext
from migrating import django_database, main, migrate, new_database, raised, resources, revise, state_of

TRIGGER = "CREATE TRIGGER audit AFTER INSERT ON t BEGIN INSERT INTO log VALUES(NEW.a); END"


def model(constraints=(), **fields):
    options = {"db_table": "t", "constraints": list(constraints)}
    return migrations.CreateModel("T", [("id", models.AutoField(primary_key=True)), *fields.items()], options)


def database(script, url=None):
    url = url or new_database()
    connection = rqlitepp.connect(url, autocommit=True)
    connection.executescript(script)
    return url, connection


def rows(connection, sql):
    return connection.execute(sql).fetchall()


def refuses(connection, *values):
    """For each row of t, whether it violates a constraint."""
    refused = []
    for row in values:
        connection.execute("BEGIN")
        try:
            refused.append(not connection.execute(f"INSERT INTO t VALUES({row})").rowcount)
        except rqlitepp.IntegrityError:
            refused.append(True)
        connection.execute("ROLLBACK")
    return refused


def batch(url, fill, default_mode=False, **options):
    def body(op):
        with op.batch_alter_table("t", **options) as operations:
            fill(operations)

    revise(url, body, default_mode)


def test_a_default_that_the_field_no_longer_has_does_not_reach_later_rows():
    def flag(**options):
        return models.BooleanField(null=True, **options)

    add, alter, lasting = migrations.AddField, migrations.AlterField, flag(default=True)
    for operations in (
        [add("T", "x", flag(default=True), preserve_default=False)],
        [add("T", "x", flag(default=lambda: True))],
        [add("T", "x", lasting), alter("T", "x", flag())],
        [add("T", "x", lasting), alter("T", "x", flag(default=False))],
        [add("T", "x", lasting), alter("T", "x", flag(default=True, db_index=True), preserve_default=False)],
        [add("T", "x", lasting), alter("T", "x", flag(unique=True))],
        [add("T", "x", models.BooleanField(default=True), preserve_default=False), alter("T", "x", flag())],
        [add("T", "x", flag(db_default=True)), alter("T", "x", flag())],
    ):
        django_database()
        for alias in ("file", "default"):
            state = migrate(alias, state_of(), model())
            connections[alias].connection.execute("INSERT INTO t(id) VALUES(1)")
            migrate(alias, state, *operations)
            connections[alias].connection.execute("INSERT INTO t(id) VALUES(2)")
            assert rows(connections[alias].connection, "SELECT +x FROM t ORDER BY id") == [(1,), (None,)], operations


def test_lasting_defaults_and_those_of_required_fields_cost_no_pass_over_the_table():
    django_database()
    state = migrate("default", state_of(), model())
    with CaptureQueriesContext(connections["default"]) as queries:
        migrate(
            "default",
            state,
            migrations.AddField("T", "a", models.IntegerField(null=True, default=1)),
            migrations.AddField("T", "b", models.IntegerField(default=2), preserve_default=False),
            migrations.AddField("T", "c", models.JSONField(null=True, default=dict)),
            migrations.AlterField("T", "a", models.IntegerField(null=True, default=1, db_index=True)),
            migrations.AlterField("T", "b", models.IntegerField(default=3)),
        )
    assert not [query for query in queries if "ALTER COLUMN" in query["sql"] or "new__" in query["sql"]]
    assert rows(connections["default"].connection, "INSERT INTO t DEFAULT VALUES RETURNING a, b, c") == [(1, 2, "{}")]


def test_older_rows_keep_a_server_default_that_is_removed_or_changed():
    for later, recreate in itertools.product([None, "2"], [None, "auto", "always"]):
        url, connection = database("CREATE TABLE t(id INTEGER PRIMARY KEY); INSERT INTO t VALUES(1)")
        revise(url, lambda op: op.add_column("t", sa.Column("x", sa.Integer, server_default="1")))
        if recreate:
            batch(url, lambda b, later=later: b.alter_column("x", server_default=later), recreate=recreate)
        else:
            revise(url, lambda op, later=later: op.alter_column("t", "x", server_default=later))
        connection.execute("INSERT INTO t(id) VALUES(2)")
        assert rows(connection, "SELECT x FROM t") == [(1,), (later and 2,)]


def test_conflict_clauses_discard_no_rows_during_a_migration():
    script = (
        "CREATE TABLE t(id INTEGER PRIMARY KEY, a INT UNIQUE ON CONFLICT REPLACE); INSERT INTO t(id) VALUES(1), (2)"
    )
    _, connection = database(script, django_database())
    for index in (False, True):
        field = models.IntegerField(default=0) if index else models.TextField(default="")
        state = state_of(model(a=models.IntegerField(null=True)))
        raised(DatabaseError, migrate, "default", state, migrations.AlterField("T", "a", field))
        assert rows(connection, "SELECT count(*) FROM t") == [(2,)]


def test_a_named_check_of_an_import_outlasts_alter_column_and_goes_with_its_column():
    dump = """CREATE TABLE public.t (a integer, b integer, CONSTRAINT positive CHECK ((a > 0)),
        CONSTRAINT t_b_check CHECK ((b > 0)));\n-- PostgreSQL database dump complete\n"""

    def imported(*options):
        with tempfile.TemporaryDirectory() as folder:
            command = [sys.executable, TOP / "clients/pgimport", *options, f"{folder}/db"]
            subprocess.run(command, input=dump.encode(), capture_output=True, check=True)
            with contextlib.closing(sqlite3.connect(f"{folder}/db")) as plain:
                return database(rows(plain, "SELECT sql FROM sqlite_schema")[0][0])

    url, connection = imported("--table-checks")
    connection.executescript("ALTER TABLE t ALTER COLUMN a TO a INTEGER DEFAULT 5; ALTER TABLE t DROP COLUMN b")
    assert refuses(connection, "0", "1") == [True, False]
    revise(url, lambda op: op.add_column("t", sa.Column("c", sa.Integer)) or op.drop_column("t", "a"))
    assert refuses(connection, "0") == [False]
    imported()[1].execute("ALTER TABLE t DROP COLUMN a")


def test_a_field_loses_its_own_constraints_however_they_are_stored():
    script = """CREATE TABLE t(id INTEGER PRIMARY KEY,
                    a INT CONSTRAINT t_a_check CHECK (((a) >= 0)) CHECK (a <> 7), b INT);
                CREATE UNIQUE INDEX one_b ON t(b); INSERT INTO t VALUES(1, 1, 1)"""
    _, connection = database(script, django_database())
    state = state_of(model(a=models.PositiveIntegerField(null=True), b=models.IntegerField(null=True, unique=True)))
    migrate("default", state, *(migrations.AlterField("T", name, models.IntegerField(null=True)) for name in "ab"))
    assert refuses(connection, "2, -1, 2", "2, 7, 2", "2, 2, 1") == [False, True, False]


def test_child_columns_follow_the_key_of_their_parent():
    _, connection = database("", django_database())
    parent = migrations.CreateModel("P", [("code", models.IntegerField(primary_key=True))])
    state = migrate("default", state_of(), parent, model(p=models.ForeignKey("app.P", models.CASCADE)))
    connection.executescript("""CREATE UNIQUE INDEX mine ON t(p_id) WHERE p_id > 0;
                                INSERT INTO app_p VALUES(1); INSERT INTO t VALUES(1, 1)""")
    migrate("default", state, migrations.AlterField("P", "code", models.TextField(primary_key=True, db_column="c")))
    assert rows(connection, "SELECT p_id, k.'to' FROM t, pragma_foreign_key_list('t') k") == [("1", "c")]
    assert refuses(connection, "2, 1") == [True]


def test_a_rebuild_keeps_a_reference_to_another_key_and_repairs_one_to_a_former_key():
    parent = migrations.CreateModel("P", [("id", models.IntegerField(primary_key=True))])
    state = state_of(parent, model(a=models.IntegerField(), p=models.ForeignKey("app.P", models.CASCADE)))
    for code, expected in (("code UNIQUE", ("code", "CASCADE")), ("code", ("id", "NO ACTION"))):
        script = f"""CREATE TABLE app_p(id INTEGER PRIMARY KEY, {code});
                     CREATE TABLE t(id INTEGER PRIMARY KEY, a, p_id REFERENCES app_p(code) ON DELETE CASCADE)"""
        _, connection = database(script, django_database())
        migrate("default", state, migrations.AlterField("T", "a", models.IntegerField(unique=True)))
        assert rows(connection, "SELECT k.'to', on_delete FROM pragma_foreign_key_list('t') k") == [expected]


def test_a_field_that_replaces_a_column_that_the_model_lacks_causes_a_warning():
    for operation, count in (
        (migrations.AddField("T", "x", models.IntegerField(default=0)), 1),
        (migrations.AlterField("T", "a", models.IntegerField(db_column="x", unique=True)), 1),
        (migrations.AlterField("T", "a", models.IntegerField(db_column="y", unique=True)), 0),
    ):
        database("CREATE TABLE t(id INTEGER PRIMARY KEY, a, x)", django_database())
        with warnings.catch_warnings(record=True, action="always") as caught:
            migrate("default", state_of(model(a=models.IntegerField())), operation)
        assert ["column x of t" in str(one.message) for one in caught] == [True] * count, operation


def test_a_migration_may_create_again_what_a_file_would_have_lost():
    script = f"CREATE TABLE log(x); CREATE TABLE t(id INTEGER PRIMARY KEY, a); {TRIGGER}; CREATE INDEX i ON t(a + 1)"
    again = [TRIGGER.replace("NEW.a", "NEW.a + 1"), "CREATE INDEX i ON t (a+1)"]
    _, with_django = database(script, django_database())
    unique = migrations.AddField("T", "b", models.IntegerField(null=True, unique=True))
    migrate("default", state_of(model(a=models.IntegerField())), unique, migrations.RunSQL(again))
    url, with_alembic = database(script)
    batch(url, lambda _: None, recreate="always")
    revise(url, lambda op: [op.execute(sql) for sql in again])
    for connection in (with_django, with_alembic):
        connection.execute("INSERT INTO t(a) VALUES(1)")
        assert rows(connection, "SELECT x FROM log") == [(2,)]
    raised(sa.exc.OperationalError, revise, url, lambda op: op.execute("CREATE INDEX i ON t(id)"))


def test_a_dropped_column_takes_only_the_triggers_that_use_it():
    other = "CREATE TRIGGER other AFTER DELETE ON t BEGIN INSERT INTO log(a) VALUES(OLD.id); END"
    url, connection = database(f'CREATE TABLE log(a); CREATE TABLE t(id, a, b, c AS ("b")); {TRIGGER}; {other}')
    with warnings.catch_warnings(record=True, action="always") as caught:
        batch(url, lambda b: b.drop_column("a"))
    assert [TRIGGER in str(one.message) for one in caught] == [True]
    assert rows(connection, "SELECT name FROM sqlite_schema WHERE type = 'trigger'") == [("other",)]
    assert "generated column c" in str(raised(sa.exc.OperationalError, batch, url, lambda b: b.drop_column("b")))


def test_the_arguments_of_a_batch_work_as_on_a_file():
    script = """CREATE TABLE p(id INTEGER PRIMARY KEY); INSERT INTO p VALUES(1);
                CREATE TABLE t(id INTEGER NOT NULL, a INTEGER, b VARCHAR(5), c INTEGER, PRIMARY KEY (id),
                    FOREIGN KEY(a) REFERENCES p, UNIQUE (b), CONSTRAINT small CHECK (c < 9));
                CREATE INDEX i ON t(c); INSERT INTO t VALUES(1, 1, '5', 3)"""
    names = {"fk": "fk_%(table_name)s_%(column_0_name)s_%(referred_table_name)s", "uq": "uq_%(column_0_name)s"}

    def described():
        columns = [sa.Column("id", sa.Integer, primary_key=True), sa.Column("c", sa.Integer)]
        return sa.Table("t", sa.MetaData(), *columns, sa.Index("i", "c"))

    def retype(_inspector, _table, column):
        column["type"] = sa.Text() if column["name"] == "b" else column["type"]

    def swap(b):
        b.alter_column("a", new_column_name="z")
        b.drop_column("b")
        b.alter_column("id", new_column_name="b")
        b.create_index("j", ["a"])

    def facts(connection):
        queries = [
            """SELECT name, type, "notnull", pk, dflt_value FROM pragma_table_info('t')""",
            "SELECT * FROM t",
            """SELECT "from", "table", on_delete FROM pragma_foreign_key_list('t') ORDER BY 1""",
            """SELECT l."unique", i.name FROM pragma_index_list('t') l, pragma_index_info(l.name) i ORDER BY 1, 2""",
            "SELECT instr(sql, 'AUTOINCREMENT') > 0, instr(sql, 'CHECK') > 0 FROM sqlite_schema WHERE name = 't'",
            "SELECT wr, strict FROM pragma_table_list('t')",
        ]
        return [rows(connection, sql) for sql in queries]

    for fill, options in (
        (lambda b: b.drop_constraint("fk_t_a_p"), lambda: {"naming_convention": names}),
        (lambda b: b.drop_constraint("uq_b"), lambda: {"naming_convention": names}),
        (lambda b: b.drop_constraint("small"), lambda: {"partial_reordering": [("c", "a")]}),
        (lambda b: b.create_primary_key("pk", ["id", "c"]), dict),
        (lambda b: b.alter_column("b", type_=sa.Integer), dict),
        (lambda b: b.add_column(sa.Column("n", sa.Integer, server_default="4"), insert_after="a"), dict),
        (
            lambda b: b.alter_column("c", new_column_name="d", nullable=False) or b.drop_index("i"),
            lambda: {"copy_from": described()},
        ),
        (lambda b: b.drop_index("i"), lambda: {"table_kwargs": {"sqlite_autoincrement": True}}),
        (lambda b: b.drop_index("i"), lambda: {"table_kwargs": {"sqlite_with_rowid": False}}),
        (lambda b: b.drop_index("i"), lambda: {"table_args": [sa.UniqueConstraint("a", "c")]}),
        (lambda b: b.drop_index("i"), lambda: {"reflect_args": [sa.Column("b", sa.Text, nullable=False)]}),
        (lambda b: b.drop_index("i"), lambda: {"reflect_kwargs": {"listeners": [("column_reflect", retype)]}}),
        (swap, dict),
    ):
        url, connection = database(script)
        batch(url, fill, default_mode=True, recreate="always", **options())
        path = resources.enter_context(tempfile.NamedTemporaryFile()).name
        with contextlib.closing(sqlite3.connect(path)) as plain:
            plain.executescript(script)
            batch(f"sqlite:///{path}", fill, recreate="always", **options())
            assert facts(connection) == facts(plain), (options(), facts(connection), facts(plain))


def test_a_check_without_a_name_is_replaced_by_its_new_form():
    def enum(*labels):
        return sa.Enum(*labels, create_constraint=True)

    script = "CREATE TABLE t(a VARCHAR(1) CHECK (a IN ('x', 'y')), b INT CHECK (b > 0) CHECK (b < 9))"
    for fill, arguments, expected in (
        (lambda b: b.alter_column("a", type_=enum("x", "z")), [], [True, False, True, True]),
        (lambda b: b.alter_column("a", type_=sa.Text, existing_type=sa.Enum("x", "y")), [], [False, False, True, True]),
        (lambda b: b.alter_column("a", type_=sa.Text), [], [False, True, True, True]),
        (lambda b: None, [sa.CheckConstraint("b > -5")], [False, True, False, True]),
    ):
        url, connection = database(script)
        batch(url, fill, recreate="always", table_args=arguments)
        assert refuses(connection, "'y', 1", "'z', 1", "'x', 0", "'x', 9") == expected


def test_a_rebuild_keeps_rowids_that_are_not_the_key():
    url, connection = database("CREATE TABLE t(a TEXT PRIMARY KEY); INSERT INTO t(rowid, a) VALUES(7, 'x')")
    batch(url, lambda _: None, recreate="always")
    assert rows(connection, "SELECT rowid, a FROM t") == [(7, "x")]


def test_a_new_type_does_not_reduce_a_time_to_its_year():
    url, connection = database("CREATE TABLE t(a TEXT); INSERT INTO t VALUES('2024-02-29 10:00:00')")
    batch(url, lambda b: b.alter_column("a", type_=sa.DateTime))
    assert rows(connection, "SELECT a FROM t") == [("2024-02-29 10:00:00",)]


def test_a_rebuild_in_read_committed_adds_autoincrement_only_to_generated_keys():
    for key, expected in (("INTEGER PRIMARY KEY", 1), ("INT PRIMARY KEY", 0), ("INTEGER PRIMARY KEY REFERENCES p", 0)):
        url, connection = database(f"CREATE TABLE p(id TEXT PRIMARY KEY); CREATE TABLE t(id {key})")
        with warnings.catch_warnings(action="ignore"):
            batch(url, lambda _: None, recreate="always")
        assert rows(connection, "SELECT count(*) FROM sqlite_schema WHERE sql LIKE '%AUTOINCREMENT%'") == [(expected,)]


if __name__ == "__main__":
    main("migration cases", globals())

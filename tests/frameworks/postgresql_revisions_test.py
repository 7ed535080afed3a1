"""DDL and Alembic with compatibility=postgresql. PostgreSQL runs the same revisions and writes, and is the judge.

RQ_ROUNDS sets the number of random histories, every second of which is imported, and RQ_COMMIT_SEED their seed.
"""

import collections
import contextlib
import datetime
import functools
import os
import random
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from uuid import UUID

import sqlalchemy as sa
from alembic.autogenerate import compare_metadata, produce_migrations, render_python_code
from alembic.migration import MigrationContext
from alembic.operations import Operations
from alembic.util import CommandError
from application import TOP, run_tests
from harness import Cluster
from postgresql_test import pg_dump, psql
from random_revisions import KINDS, Author, text
from reference import create_reference
from sqlalchemy.dialects import postgresql as pg

SEED, ROUNDS = os.environ.get("RQ_COMMIT_SEED", "1"), int(os.environ.get("RQ_ROUNDS", "4"))
REFUSAL = "is not supported with compatibility=postgresql"
resources, check = contextlib.ExitStack(), unittest.TestCase()
check.maxDiff = None


@functools.cache
def node():
    return resources.enter_context(Cluster(1, ["-fk", "-tx-turn-timeout=1h"])).start().nodes[0]


@functools.cache
def engines():
    reference = sa.create_engine(
        "postgresql+psycopg://", connect_args=create_reference("m") | {"prepare_threshold": None}
    )
    psql("m", """CREATE EXTENSION "uuid-ossp"; CREATE TYPE state AS ENUM ('on', 'off')""")
    options = "isolation_level=READ_COMMITTED&compatibility=postgresql"
    return reference, sa.create_engine(f"sqlite+rqlitepp://{node().http_addr}?{options}")


def run(connection, source):
    exec(source, {"op": Operations(MigrationContext.configure(connection)), "sa": sa, "pg": pg})


def revise(source, only=None):
    for engine in [only] if only else engines():
        with engine.begin() as connection:
            run(connection, source)


def clear():
    with engines()[0].begin() as connection:
        connection.exec_driver_sql("DROP TABLE IF EXISTS t, p CASCADE")
    node().json("POST", "/db/execute", ["DROP VIEW IF EXISTS v", "DROP TABLE IF EXISTS t", "DROP TABLE IF EXISTS p"])


def move():
    with tempfile.TemporaryDirectory() as folder:
        command = [sys.executable, TOP / "clients/pgimport", "--for=sqlalchemy", "--compatibility=postgresql"]
        done = subprocess.run([*command, f"{folder}/db"], input=pg_dump("m"), capture_output=True)
        assert done.returncode == 0, done.stderr
        assert node().request("POST", "/db/load", Path(folder, "db").read_bytes())[0] == 200
    engines()[1].dispose()
    return (done.stdout + done.stderr).decode()


def agree(statement):
    """Returns the rows that both databases have returned, or None if both have rejected the statement."""
    results, errors = [], []
    for engine in engines():
        try:
            with engine.begin() as connection:
                result = connection.execute(sa.text(statement) if isinstance(statement, str) else statement)
                results.append(list(map(tuple, result)) if result.returns_rows else [])
        except (sa.exc.IntegrityError, sa.exc.DataError) as error:
            results.append(None)
            errors.append(str(error))
    check.assertEqual(*results, errors or statement)
    return results[0]


def substitute(value, number):
    """A fixed value for the current time or a random UUID, or None for any other value."""
    now = datetime.datetime.now(datetime.UTC)
    if str(value)[:10] in (str(now)[:10], str(now - datetime.timedelta(hours=1))[:10]):
        time = datetime.datetime(1980, 1, 1) + datetime.timedelta(number)
        return {datetime.datetime: time, datetime.date: time.date(), str: str(time.date())}[type(value)]
    if re.fullmatch(r"\w{8}-\w{4}-4\w{3}-\w{4}-\w{12}", str(value)):
        return UUID(int=1000 + number) if isinstance(value, UUID) else str(UUID(int=1000 + number))
    return None


def compare_rows(table):
    """A generated value must be found by a parameter, and is then replaced by the same value in both databases."""
    for engine in engines():
        with engine.begin() as connection:
            for row in connection.execute(table.select()).all():
                for column, value in zip(table.columns, row, strict=True):
                    if fixed := substitute(value, row.id):
                        update = table.update().where(table.c.id == row.id, column == value).values({column: fixed})
                        assert connection.execute(update).rowcount == 1, (column, value)
    return agree(table.select().order_by(table.c.id))


def compare_encodings(table):
    for row in compare_rows(table)[-2:]:
        pairs = zip(table.columns, row, strict=True)
        equal = [column == value for column, value in pairs if not isinstance(column.type, sa.JSON)]
        assert agree(sa.select(table.c.id).where(*equal))


class History:
    def __init__(self, seed, counts):
        self.dice, self.counts = random.Random(seed), counts
        self.author, self.columns, self.last_ids, self.log = Author(self.dice), {}, collections.Counter(), []

    def run(self, is_imported):
        clear()
        for name in "pt":
            while not self.revise(name, columns := {}, self.author.create_table(name, columns)):
                pass
            self.probe(name)
        if is_imported:
            self.log.append(move())
        for _ in range(14):
            name, is_batch = self.dice.choice("pt"), self.dice.random() < 0.3
            with engines()[0].connect() as connection:
                sql = f"SELECT conname FROM pg_constraint WHERE conrelid = '{name}'::regclass ORDER BY 1"
                constraints = connection.scalars(sa.text(sql)).all()
            columns, lines = dict(self.columns[name]), [f"with op.batch_alter_table({name!r}) as batch:"] * is_batch
            lines += [self.author.operation(name, columns, constraints, is_batch) for _ in range(1 + is_batch)]
            if self.revise(name, columns, "\n".join(lines)):
                self.probe(name)

    def revise(self, name, columns, source):
        self.log.append(source)
        with engines()[0].connect() as reference, engines()[1].connect() as ours:
            reference.begin()  # otherwise a batch commits
            ours.begin()
            outcome = self.outcome(reference, ours, source)
            if outcome == "applied":
                reference.commit()
                ours.commit()
                self.columns[name] = columns
        self.counts[outcome] += 1
        self.log[-1] += f"  # {outcome}"
        return outcome == "applied"

    @staticmethod
    def outcome(reference, ours, source):
        try:
            run(reference, source)
        except sa.exc.ProgrammingError:  # whatever the rows are, so no project has this revision
            return "invalid"
        except sa.exc.DBAPIError as error:
            with check.assertRaises((sa.exc.DBAPIError, sa.exc.CompileError), msg=str(error)):
                run(ours, source)
            return "rejected by both"
        try:
            run(ours, source)
        except sa.exc.CompileError as error:
            assert REFUSAL in str(error), error
            return "refused"
        return "applied"

    def table(self, name):
        columns = [sa.column(column, eval(type_)) for column, (_, type_) in self.columns[name].items()]
        return sa.table(name, sa.column("id", sa.Integer), *columns)

    def probe(self, name):
        table = self.table(name)
        compare_encodings(table)
        for share in 1, 0.8, 0.8, 0.3:
            kinds = {column: kind for column, (kind, _) in self.columns[name].items() if self.dice.random() < share}
            row = {column: self.dice.choice(KINDS[kind].values) for column, kind in kinds.items()}
            self.log.append(f"# insert into {name}: {row}")
            is_accepted = agree(table.insert().values(id=self.last_ids[name] + 1, **row)) is not None
            self.last_ids[name] += is_accepted
            self.counts["accepted rows" if is_accepted else "rejected rows"] += 1
            if is_accepted and len(row) < len(self.columns[name]):
                compare_encodings(table)
        if self.dice.random() < 0.4:
            self.log.append(f"DELETE FROM {name} WHERE id = {self.dice.randint(1, 4)}")
            agree(self.log[-1])
        for each in self.columns:
            agree((table := self.table(each)).select().order_by(table.c.id))


def test_random_revisions_have_the_effect_that_they_have_in_postgresql():
    counts = collections.Counter()
    for number in range(ROUNDS):
        history = History(f"{SEED} {number}", counts)
        try:
            history.run(is_imported=number % 2 == 1)
        except Exception as error:
            error.add_note("\n".join([f"seed {SEED}, round {number}:", *history.log]))
            raise
    print(dict(counts))
    assert counts["applied"] >= max(4 * ROUNDS, 0.85 * (counts["applied"] + counts["refused"])), counts


def test_every_default_has_the_value_and_the_encoding_of_a_parameter():
    cases = [(type_, default) for kind in KINDS.values() for type_ in kind.types for default in kind.defaults]
    cases += [
        ("sa.Date()", "sa.func.now()"),
        ("sa.Numeric(9, 2)", "'2.50'"),
        ("sa.DateTime(True)", *text("'2001-02-03 04:05:00+02'::timestamp with time zone")),
        ("pg.INET()", "'0:0::A/128'"),
        ("pg.CIDR()", *text("'10.0.0.1'::cidr")),
        ("pg.MACADDR()", "'0800.2B01.0203'"),
        ("sa.Interval()", "'-1 day 1.5 seconds'"),
        ("pg.JSONB()", *text("'{}'::jsonb")),
    ]
    columns = [sa.Column(f"c{n}", eval(type_), server_default=eval(given)) for n, (type_, given) in enumerate(cases)]
    key = sa.Column("id", sa.BigInteger, sa.Identity(), primary_key=True)
    table = sa.Table("t", sa.MetaData(), key, *columns, sa.UniqueConstraint("c0", "id"))
    clear()
    for engine in engines():
        table.metadata.create_all(engine)
    for prepare in str, move:
        prepare()
        assert agree(table.insert().returning(key))
        compare_encodings(table)
        with engines()[1].connect() as connection:
            context = MigrationContext.configure(connection, opts={"compare_server_default": True})
            check.assertEqual(compare_metadata(context, table.metadata), [])


def test_every_conversion_gives_the_value_of_postgresql_or_its_error():
    for kind in (kind for name, kind in KINDS.items() if name != "json"):
        for target in kind.targets.split():
            (old, *_), ((new, cast), *_) = kind.types, KINDS[target].types.items()
            clear()
            revise(f"op.create_table('t', sa.Column('id', sa.Integer), sa.Column('c', {old}))")
            history = History(SEED, collections.Counter())
            table, values = sa.table("t", sa.column("id"), sa.column("c", eval(old))), [None, *kind.values]
            for number, value in enumerate(values):
                agree(table.insert().values(id=number, c=value))
            source = f"op.alter_column('t', 'c', existing_type={old}, type_={new}, postgresql_using='c::{cast}')"
            while not history.revise("t", {"c": (target, new)}, source):
                assert agree("DELETE FROM t WHERE id = (SELECT max(id) FROM t) RETURNING id"), history.log
            compare_encodings(history.table("t"))
            agree(history.table("t").insert().values(id=9, c=KINDS[target].values[-1]))


def test_network_addresses_are_checked_and_normalized():
    hosts = "10.0.0.1 10.0.0.1/32 10.0.0.1/8 10.0.0.0/8 10.0.0.0/255.0.0.0 10.0.0.256 0:0::A ::a ::ffff:102:304 ::1%1 x"
    cards = "08-00-2B-01-02-03 08002b:010203 0800.2b01.0204 08002b0102030405 08:00:2b x"
    for name, given in {"INET": hosts, "CIDR": hosts, "MACADDR": cards, "MACADDR8": cards}.items():
        clear()
        revise(f"op.create_table('t', sa.Column('c', pg.{name}, unique=True))")
        table = sa.table("t", column := sa.column("c", getattr(pg, name)))
        for value in given.split():
            for stored, _ in agree(table.insert().values(c=value).returning(column, sa.text("concat(c)"))) or ():
                assert agree(table.select().where(column == value, column.in_([stored])))


def test_a_conversion_keeps_triggers_and_does_not_fire_them():
    family()
    with engines()[1].begin() as connection:
        for verb in "INSERT", "UPDATE", "DELETE":
            body = "BEGIN SELECT raise(ABORT, 'fired'); END"
            connection.exec_driver_sql(f"CREATE TRIGGER on_{verb} AFTER {verb} ON t {body}")
    revise("op.add_column('t', sa.Column('c', sa.Integer, server_default='1'))")
    for type_ in "BigInteger", "Float", "Integer", "Text", "String(3)":
        revise(f"op.alter_column('t', 'c', type_=sa.{type_})")
    check.assertRaisesRegex(sa.exc.DBAPIError, "fired", revise, "op.execute('UPDATE t SET c = 2')", engines()[1])


def test_offline_mode_is_refused():
    with check.assertRaisesRegex(CommandError, f"--sql.*{REFUSAL}"):
        MigrationContext.configure(url=engines()[1].url, opts={"as_sql": True})


def test_a_default_is_rounded_to_the_scale_of_its_column():
    family()
    revise("op.add_column('p', sa.Column('c', sa.Numeric(9, 2), server_default='2.675'))")
    assert agree("SELECT count(*) FROM p WHERE c = 2.68") == [(2,)]


def test_a_conversion_does_not_lose_digits():
    clear()
    revise("op.bulk_insert(op.create_table('t', sa.Column('c', sa.Text)), [{'c': '12345678901234567891'}])")
    for type_ in "sa.BigInteger", "sa.Numeric":
        with check.assertRaisesRegex(sa.exc.DBAPIError, "raised: .* many digits"):
            revise(f"op.alter_column('t', 'c', type_={type_})", engines()[1])


def test_the_check_of_an_enum_that_is_not_native_goes_with_its_type():
    family()
    old, new = (f"sa.Enum(*{labels!r}, name='e', native_enum=False, create_constraint=True)" for labels in ("a", "ab"))
    for source, accepted in [
        (f"op.add_column('t', sa.Column('c', {old}))", ["a"]),
        (f"op.alter_column('t', 'c', existing_type={old}, type_={new})", ["a", "b"]),
        (f"op.alter_column('t', 'c', existing_type={new}, type_=sa.Text)", ["a", "b", "cc"]),
    ]:
        revise(source)
        assert [value for value in ("a", "b", "cc") if agree(f"UPDATE t SET c = '{value}' RETURNING 1")] == accepted


def family():
    clear()
    revise("""
op.create_table('p', sa.Column('id', sa.BigInteger, primary_key=True), sa.Column('name', sa.String(5), unique=True))
op.create_table('t', sa.Column('id', sa.Integer, primary_key=True),
                sa.Column('owner', sa.Integer, sa.ForeignKey('p.id', ondelete='CASCADE')))
op.execute("INSERT INTO p(name) VALUES('a'), ('É')")
op.execute("INSERT INTO t(owner) VALUES(1), (2), (2)")""")


def test_integer_keys_become_uuids():
    for prepare in str, move:
        family()
        prepare()
        revise("""
op.add_column('p', sa.Column('new', sa.UUID, server_default=sa.text('uuid_generate_v4()')))
op.add_column('t', sa.Column('new', sa.UUID))
op.execute('UPDATE t SET "new" = (SELECT p."new" FROM p WHERE p.id = owner)')
op.drop_constraint('t_owner_fkey', 't', type_='foreignkey')
for table, column in ('t', 'owner'), ('p', 'id'):
    op.drop_column(table, column)
    op.alter_column(table, 'new', new_column_name=column, nullable=False)
op.create_primary_key('p_pkey', 'p', ['id'])
op.create_foreign_key(None, 't', 'p', ['owner'], ['id'], ondelete='CASCADE')
op.alter_column('t', 'id', server_default=None)
op.alter_column('t', 'id', type_=sa.UUID, postgresql_using='gen_random_uuid()')""")
        agree("DELETE FROM p WHERE name = 'a'")
        assert agree("SELECT name FROM t LEFT JOIN p ON p.id = owner") == [("É",), ("É",)]
        assert agree("INSERT INTO p(name) VALUES('É')") is None


def test_rows_and_sequences_survive_changes_of_keys():
    family()
    agree("DELETE FROM t WHERE id = 3")
    for source in [
        "op.alter_column('t', 'id', type_=sa.BigInteger)",
        "op.drop_constraint('t_pkey', 't'); op.create_primary_key('renamed', 't', ['id'])",
        "with op.batch_alter_table('t', recreate='always'): pass",
        "op.create_foreign_key('own', 't', 't', ['owner'], ['id'], ondelete='CASCADE'); op.drop_constraint('own', 't')",
    ]:
        revise(source, engines()[1] if "always" in source else None)
        assert agree("INSERT INTO t(owner) VALUES(1) RETURNING id")
        assert len(agree("DELETE FROM t WHERE id > 2 RETURNING id")) == 1
    for source in "op.drop_table('p')", "op.drop_column('p', 'id')", "op.drop_constraint('p_pkey', 'p')":
        for engine in engines():
            check.assertRaises(sa.exc.DBAPIError, revise, source, engine)
    revise("""
op.execute('CREATE VIEW v AS SELECT owner FROM t')
op.drop_column('t', 'id')
op.add_column('t', sa.Column('m', sa.Integer, primary_key=True))
op.alter_column('t', 'm', new_column_name='n')
op.create_primary_key(None, 't', ['n'])""")
    assert agree("INSERT INTO t(owner) VALUES(1) RETURNING n") == [(3,)]
    for engine in engines():
        check.assertRaisesRegex(sa.exc.DBAPIError, "view v", revise, "op.drop_column('t', 'owner')", engine)
    assert agree("SELECT count(*) FROM v") == [(3,)]


def test_queries_use_partial_and_expression_indexes():
    family()
    revise("op.create_index('last', 'p', [sa.column('name').desc().nulls_last(), sa.text('id NULLS FIRST')])")
    revise("op.create_index('live', 'p', [sa.text('lower(name)')], unique=True, postgresql_where='id < 9')")
    assert agree("INSERT INTO p VALUES(8, 'é')") is None and agree("INSERT INTO p VALUES(9, 'é')") == []
    table = sa.table("p", sa.column("id", sa.Integer), sa.column("name", sa.String))
    query = table.select().where(sa.func.lower(table.c.name) == "é", table.c.id < 9)
    with engines()[1].connect() as connection:
        sql = query.compile(connection, compile_kwargs={"literal_binds": True})
        check.assertIn("INDEX live", str(connection.exec_driver_sql(f"EXPLAIN QUERY PLAN {sql}").all()))


def test_checks_and_indexes_can_be_expressions_of_sqlalchemy():
    family()
    revise("""
name = sa.column('name', sa.String)
op.create_check_constraint(None, 'p', ~name.like('X%'))
op.create_index('i', 'p', [sa.func.upper(name)], unique=True, postgresql_where=name.not_in(['A']))
op.add_column('p', sa.Column('small', sa.Text, sa.Computed('lower(name)', persisted=True)))""")
    assert [name for name in "XxéA" if agree(f"INSERT INTO p(name) VALUES('{name}') RETURNING small")] == ["x", "A"]
    revise("op.drop_constraint('p_name_check', 'p')")
    assert agree("INSERT INTO p(name) VALUES('XÉ') RETURNING small") == [("xé",)]


def test_autogenerate_finds_changes_and_its_revision_removes_them():
    family()
    metadata = sa.MetaData()
    sa.Table(
        "p",
        metadata,
        sa.Column("id", sa.BigInteger, primary_key=True),
        sa.Column("name", sa.Enum("a", "É", "other", name="names"), server_default="a"),
        sa.Column("at", sa.DateTime, server_default=sa.func.now()),
        sa.Column("until", sa.DateTime, server_default=sa.text("(now() + '2 days'::interval)")),
    )
    with engines()[1].begin() as connection:
        context = MigrationContext.configure(connection, opts={"compare_server_default": True})
        script = produce_migrations(context, metadata)
        for operations in script.upgrade_ops, script.downgrade_ops, script.upgrade_ops:
            assert bool(compare_metadata(context, metadata)) == (operations is script.upgrade_ops)
            run(connection, "if True:\n" + render_python_code(operations, migration_context=context))
        row = connection.execute(metadata.tables["p"].insert().returning(metadata.tables["p"])).one()
        assert (row.name, row.until - row.at) == ("a", datetime.timedelta(2))
        check.assertRaises(sa.exc.IntegrityError, connection.exec_driver_sql, "UPDATE p SET name = 'b'")


def test_refusals_name_the_construct():
    family()
    revise("op.add_column('p', sa.Column('at', sa.DateTime)); op.create_index('i', 'p', [sa.text('lower(name)')])")
    revise("op.add_column('p', sa.Column('host', pg.INET))")
    for construct, source in {
        "TSVECTOR": "add_column('p', sa.Column('c', pg.TSVECTOR))",
        "txid_current": "add_column('p', sa.Column('c', sa.Integer, server_default=sa.func.txid_current()))",
        "1 month": "add_column('p', sa.Column('c', sa.Interval, server_default='1 month'))",
        "identity": "add_column('p', sa.Column('c', sa.Integer, sa.Identity()))",
        "labels": "add_column('p', sa.Column('c', pg.ENUM(name='state')))",
        "start": "create_table('n', sa.Column('c', sa.Integer, sa.Identity(start=5), primary_key=True))",
        "partition_by": "create_table('n', sa.Column('c', sa.Integer), postgresql_partition_by='HASH (c)')",
        "postgresql_using": "alter_column('t', 'owner', type_=sa.Float, postgresql_using='owner / 2::float')",
        "text to inet": "alter_column('p', 'host', type_=pg.INET)",
        "inet to text": "alter_column('p', 'host', type_=sa.Text, existing_type=pg.INET)",
        "DEFERRABLE": "create_unique_constraint(None, 't', ['id'], deferrable=True)",
        "EXCLUDE": "create_exclude_constraint('x', 't', ('id', '='))",
        "LIKE": "create_check_constraint(None, 'p', \"name NOT LIKE 'A'\")",
        "offset": "alter_column('p', 'at', server_default='2001-02-03 04:05+02')",
        "as text": "alter_column('p', 'name', type_=sa.Boolean)",
        "second foreign key": "create_foreign_key(None, 't', 'p', ['owner'], ['id'])",
        "schema": "drop_column('p', 'name', schema='other')",
    }.items():
        check.assertRaisesRegex(sa.exc.CompileError, f"{construct}.*{REFUSAL}", revise, f"op.{source}", engines()[1])


def test_without_the_option_the_sql_is_that_of_sqlite_with_a_warning():
    ours, plain = (sa.make_url(url).get_dialect()() for url in ("sqlite+rqlitepp://", "sqlite://"))
    for warns, element in [
        (True, sa.Column("c", sa.Boolean, server_default="false")),
        (True, sa.Column("c", sa.DateTime, server_default=sa.text("now()"))),
        (True, sa.Column("c", sa.UUID)),
        (True, sa.Index("i", "id", postgresql_where=sa.text("id > 0"))),
        (False, sa.Index("i", "id", postgresql_where=sa.text("id > 0"), sqlite_where=sa.text("id > 0"))),
        (False, sa.Column("c", sa.Boolean, server_default="0")),
        (False, sa.Column("c", sa.String(5), server_default="now()", unique=True)),
    ]:
        table = sa.Table("t", sa.MetaData(), sa.Column("id", sa.BigInteger, primary_key=True), element)
        statement = sa.schema.CreateIndex(element) if table.indexes else sa.schema.CreateTable(table)
        with (check.assertLogs if warns else check.assertNoLogs)("rqlitepp"):
            assert str(statement.compile(dialect=ours)) == str(statement.compile(dialect=plain))


if __name__ == "__main__":
    try:
        run_tests("postgresql_revisions", globals())
    finally:
        resources.close()

"""A migration of Django or Alembic changes what it mentions and nothing else, whoever created the table.

RQ_ROUNDS sets the number of rounds, each with six random tables for each framework, and RQ_COMMIT_SEED their seed.
"""

import collections
import contextlib
import copy
import os
import random
import re
import sqlite3
import sys
import tempfile
import warnings
from pathlib import Path

import random_schemas as schemas
import rqlitepp
import sqlalchemy as sa
from application import TOP
from django.db import DatabaseError, connections, migrations, models
from django.db.models.expressions import RawSQL
from migrating import django_database, main, migrate, new_database, revise, state_of
from random_schemas import Part, quoted

sys.path.append(str(TOP / "clients/pgimport"))
from pgimport import cli  # noqa: E402

SEED, ROUNDS = os.environ.get("RQ_COMMIT_SEED", "1"), int(os.environ.get("RQ_ROUNDS", "3"))
STEPS = 6


def attribute(column):
    return f"f{column.number}"


def field_of(schema, column):
    own = {part.kind for part in schema.parts if part.of_field and part.columns == [column]}
    options = {"db_column": column.name, "null": not column.not_null, "unique": "unique" in own}
    options |= {"db_index": "index" in own} | ({} if column.default is None else {"db_default": column.default})
    if column.kind == "int":
        return (models.IntegerField if column.length == 10 else models.BigIntegerField)(**options)
    return models.CharField(max_length=column.length, db_collation="NOCASE" if column.nocase else None, **options)


def django_constraint(part):
    if part.kind == "unique":
        return models.UniqueConstraint(fields=list(map(attribute, part.columns)), name=part.name)
    sql = part.text.format(*(quoted(column.name) for column in part.columns))
    return models.CheckConstraint(condition=RawSQL(sql, [], output_field=models.BooleanField()), name=part.name)


def model_of(schema):
    fields = {attribute(column): field_of(schema, column) for column in schema.columns if not column.is_hidden}
    key = (models.AutoField if schema.autoincrement else models.IntegerField)(primary_key=True)
    constraints = [django_constraint(part) for part in schema.parts if part.is_declared]
    return migrations.CreateModel("T", [("id", key), *fields.items()], {"db_table": "t", "constraints": constraints})


def sqlalchemy_column(column):
    text = sa.String(column.length, collation="NOCASE" if column.nocase else None)
    kind = text if column.kind == "text" else sa.Integer if column.length == 10 else sa.BigInteger
    default = None if column.default is None else sa.text(schemas.literal(column.default))
    return sa.Column(column.name, kind, nullable=not column.not_null, server_default=default)


def indexes_by_hand(schema):
    return [sql for sql in schemas.as_sql(schema) if not sql.startswith("CREATE TABLE")]


def by_django(schema, dice):
    connections["file"].close()
    connections["file"].connect()
    migrate("file", state_of(), model_of(schema))
    return schemas.statements_of(connections["file"].connection) + indexes_by_hand(schema)


def by_sqlalchemy(schema, dice):
    metadata, items = sa.MetaData(), [sa.Column("id", sa.Integer, primary_key=True)]
    sa.Table("parent", metadata, sa.Column("id", sa.Integer))
    for part in schema.parts:
        names, name = [column.name for column in part.columns], part.name or None
        if part.kind == "check":
            items.append(sa.CheckConstraint(part.text.format(*map(quoted, names)), name=name))
        elif part.kind == "unique":
            items.append(sa.UniqueConstraint(*names, name=name, sqlite_on_conflict="REPLACE" if part.text else None))
        elif part.kind == "foreign":
            action = "CASCADE" if "CASCADE" in part.text else "SET NULL" if part.text else None
            deferred = {"deferrable": True, "initially": "DEFERRED"} if "DEFERRED" in part.text else {}
            items.append(sa.ForeignKeyConstraint(names, ["parent.id"], name, ondelete=action, **deferred))
    columns = map(sqlalchemy_column, schema.columns)
    table = sa.Table("t", metadata, items[0], *columns, *items[1:], sqlite_autoincrement=schema.autoincrement)
    return [str(sa.schema.CreateTable(table).compile(sa.create_engine("sqlite://"))), *indexes_by_hand(schema)]


def by_import(schema, dice):
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "dump").write_text(schemas.as_pg_dump(schema))
        with open(f"{folder}/dump", "rb") as dump:
            options = cli.Options(cli.STACKS["django"], None, {}, table_checks=dice.random() < 0.5)
            cli.import_into(Path(folder, "db"), cli.Dump(dump), options, lambda *_: None)
        with contextlib.closing(sqlite3.connect(f"{folder}/db")) as imported:
            return schemas.statements_of(imported)


AUTHORS = {"hand": schemas.as_sql, "django": by_django, "sqlalchemy": by_sqlalchemy, "import": by_import}


class Change:
    """Each method edits the description, and returns Django's operation and Alembic's. None: it does not apply."""

    def __init__(self, schema, rows, dice):
        self.schema, self.rows, self.dice = schema, rows, dice
        self.visible = [column for column in schema.ordinary if not column.is_hidden]
        self.column = dice.choice(self.visible)
        self.name = self.column.name

    def _alter(self, **options):
        operation = migrations.AlterField("T", attribute(self.column), field_of(self.schema, self.column))
        return operation, lambda batch: batch.alter_column(self.name, **options)

    def nullable(self):
        column = self.column
        column.not_null, column.replaces_null = not column.not_null, False
        if column.not_null and column.default is not None and any(row[column.name] is None for row in self.rows):
            return None  # only Django fills in the default
        return self._alter(nullable=not column.not_null)

    def default(self):
        self.column.default = None if self.column.default else self.column.value(2)
        return self._alter(server_default=self.column.default and sa.text(schemas.literal(self.column.default)))

    def length(self):
        self.column.length += 10
        return self._alter(type_=sa.String(self.column.length) if self.column.kind == "text" else sa.BigInteger)

    def collation(self):
        if self.column.kind != "text":
            return None
        existing, self.column.nocase = sqlalchemy_column(self.column).type, not self.column.nocase
        return self._alter(type_=sqlalchemy_column(self.column).type, existing_type=existing)

    def to_text(self):
        column = self.column
        if column.kind != "int" or any(column in part.columns for part in self.schema.parts if part.kind == "foreign"):
            return None
        column.kind = "text"
        for row in self.rows:
            row[column.name] = row[column.name] and str(row[column.name])
        return self._alter(type_=sa.String(column.length))

    def rename(self):
        self.column.name = self.schema.new_column(self.dice).name
        for row in self.rows:
            row[self.column.name] = row.pop(self.name)
        return self._alter(new_column_name=self.column.name)

    def field_option(self):
        kind, parts = self.dice.choice(["unique", "index"]), self.schema.parts
        own = [part for part in parts if part.of_field and part.columns == [self.column]]
        if own:
            parts.remove(own[0])
        else:
            name, text = (self.schema.new_name("g"), "({0})") if kind == "index" else ("", "")
            parts.append(Part(kind, [self.column], name, text, of_field=True))
        return self._alter()[0], None

    def add_column(self):
        column = self.schema.new_column(self.dice)
        column.default = self.dice.choice([None, column.value(3)])
        column.not_null = bool(column.default) and self.dice.random() < 0.5
        self.schema.columns.append(column)
        for row in self.rows:
            row[column.name] = column.default
        operation = migrations.AddField("T", attribute(column), field_of(self.schema, column))
        return operation, lambda batch: batch.add_column(sqlalchemy_column(column))

    def drop_column(self):
        used = [column.source for column in self.schema.columns]
        used += [column for part in self.schema.parts if part.is_declared for column in part.columns]
        if len(self.visible) == 1 or self.column in used:
            return None
        self.schema.drop(self.column)
        for row in self.rows:
            del row[self.name]
        return migrations.RemoveField("T", attribute(self.column)), lambda batch: batch.drop_column(self.name)

    def add_check(self):
        text = self.dice.choice(schemas.CHECKS[self.column.kind])
        self.schema.parts.append(part := Part("check", [self.column], self.schema.new_name("c"), text, True))
        operation = migrations.AddConstraint("T", django_constraint(part))
        return operation, lambda batch: batch.create_check_constraint(part.name, text.format(quoted(self.name)))

    def add_unique(self):
        columns = self.dice.sample(self.visible, min(len(self.visible), self.dice.randint(1, 2)))
        self.schema.parts.append(part := Part("unique", columns, self.schema.new_name("u"), "", True))
        operation = migrations.AddConstraint("T", django_constraint(part))
        return operation, lambda batch: batch.create_unique_constraint(part.name, [one.name for one in columns])

    def drop_part(self):
        if not (named := [part for part in self.schema.parts if part.name and part.kind != "trigger"]):
            return None
        self.schema.parts.remove(part := self.dice.choice(named))
        if "index" in part.kind:
            return None, lambda batch: batch.drop_index(part.name)
        operation = migrations.RemoveConstraint("T", part.name) if part.is_declared else None
        return operation, lambda batch: batch.drop_constraint(part.name)

    KINDS = [nullable, default, length, collation, to_text, rename, field_option, field_option, add_column, drop_column]
    KINDS += [add_check, add_unique, drop_part, drop_part]


def expected_rows(schema, rows):
    """None if SQLite refuses them."""
    with contextlib.closing(schemas.plain_database(schemas.as_sql(schema))) as plain:
        try:
            for row in rows:
                schemas.insert(plain, row, "INSERT OR ABORT")
        except sqlite3.IntegrityError:
            return None
        return schemas.rows_of(plain, schema)


def check(database, schema, rows):
    statements = schemas.statements_of(database)
    actual, expected = schemas.behavior(statements, schema), schemas.behavior(schemas.as_sql(schema), schema)
    different = {key: (actual[key], value) for key, value in expected.items() if actual[key] != value}
    assert not different, f"(actual, expected): {different}\n{statements}\n{schemas.as_sql(schema)}"
    assert schemas.rows_of(database, schema) == expected_rows(schema, rows)
    assert database.execute("PRAGMA integrity_check").fetchall() == [("ok",)]


def one_table(database, dice, author, apply, counts):
    """`apply` gets the schema from before the change and both operations, and returns False if its own is None."""
    schema, counts.last = schemas.random_schema(dice, author), "its creation"
    database.execute("DROP TABLE IF EXISTS t")
    for sql in AUTHORS[author](schema, dice):
        database.execute(sql)
    rows = [{"id": row + 1} | {column.name: column.value(row) for column in schema.ordinary} for row in range(3)]
    odd = dice.choice(schema.ordinary).name
    if expected_rows(schema, with_odd := [*rows[:2], rows[2] | {odd: dice.choice([None, rows[0][odd]])}]):
        rows = with_odd
    for row in rows:
        schemas.insert(database, row)
    check(database, schema, rows)
    for _ in range(STEPS if not all(column.is_hidden for column in schema.ordinary) else 0):
        change, kind = Change(*copy.deepcopy((schema, rows)), dice), dice.choice(Change.KINDS)
        if not (operations := kind(change)):
            continue
        before = schemas.statements_of(database)
        try:
            if not apply(schema, *operations):
                continue
            schema, rows = change.schema, change.rows
            counts[kind.__name__] += 1
        except (DatabaseError, sa.exc.DBAPIError) as error:
            as_on_a_file = re.search(
                "error in trigger .* after drop column|after add column: unknown datatype", str(error)
            )
            if not as_on_a_file and expected_rows(change.schema, change.rows) is not None:
                raise
            counts["refused"] += 1
        finally:
            counts.last = f"{kind.__name__} of {change.name} in {before}"
        check(database, schema, rows)


def search(url, apply):
    counts, database = collections.Counter(), rqlitepp.connect(url, autocommit=True)
    for sql in [*schemas.OTHER_TABLES, schemas.PARENTS]:
        database.execute(sql)
    for number in range(ROUNDS):
        for author in ["hand", "hand", *AUTHORS]:
            seed = f"{SEED} {number} {counts['tables']}"
            try:
                with warnings.catch_warnings(action="error"):
                    warnings.filterwarnings("ignore", "this trigger was dropped")
                    one_table(database, random.Random(seed), author, apply, counts)
            except Exception as error:
                error.add_note(f"seed {seed}, by {author}, after {counts.last}")
                raise
            counts["tables"] += 1
    print("    ", dict(counts))


def test_random_django_migrations_keep_what_they_do_not_mention():
    def apply(schema, operation, _):
        return operation and migrate("default", state_of(model_of(schema)), operation)

    search(django_database(), apply)


def test_random_alembic_batches_keep_what_they_do_not_mention():
    url, dice = new_database(), random.Random(SEED)

    def apply(_schema, _operation, fill):
        def body(op):
            with op.batch_alter_table("t", recreate=dice.choice(["auto", "always"])) as batch:
                fill(batch)

        return fill and revise(url, body, default_mode=True) is None

    search(url, apply)


if __name__ == "__main__":
    main("schema changes", globals())

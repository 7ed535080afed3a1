"""Random Alembic operations as people write them for PostgreSQL. Each is Python source, so a failure can print it."""

import datetime
import itertools
from dataclasses import dataclass
from decimal import Decimal
from uuid import UUID


@dataclass(frozen=True)
class Kind:
    types: dict  # SQLAlchemy's spellings, with PostgreSQL's
    values: list
    defaults: list
    targets: str  # the kinds that it is changed to
    conditions: tuple = ("{} IS NOT NULL",)


def text(*defaults):
    return [f"sa.text({default!r})" for default in defaults]


KEY = UUID("550e8400-1290-1104-8716-446655440000")  # its digits look like a number
STRINGS = {"sa.String(40)": "varchar", "sa.Text()": "text"}
KINDS = {
    "integer": Kind(
        {"sa.Integer()": "integer", "sa.BigInteger()": "bigint"},
        [0, 1, 2, 3, -7],
        ["'1'", *text("2", "'-7'::integer", "NULL")],
        "integer boolean digits numeric float",
        ("{} > 0", "{} <> id"),
    ),
    "boolean": Kind(
        {"sa.Boolean()": "boolean", "sa.Boolean(create_constraint=True)": "bool"},
        [True, False],
        ["'false'", "'True'", "'f'", "'0'", "sa.true()", *text("false", "'t'::boolean", "'no'")],
        "integer words",
        ("{} = true", "NOT {}"),
    ),
    "numeric": Kind({"sa.Numeric(9, 2)": "numeric"}, [Decimal("2.5"), Decimal("-0.5"), 3], ["'1.00'"], "integer float"),
    "float": Kind(
        {"sa.Float()": "float8", "pg.DOUBLE_PRECISION()": "float8"}, [2.5, 2.675], ["'0'"], "integer numeric"
    ),
    "words": Kind(
        {**STRINGS, "sa.String(3)": "varchar"},
        ["on", "off", "Éa", "éa", "it's 5%"],
        ["'on'", '"\'%:"', *text("'off'::character varying")],
        "words enum boolean",
        ("lower({0}) = {0}", "char_length({}) < 3"),
    ),
    "digits": Kind(STRINGS, ["1", " 007", "-2", "2.675"], ["'1'"], "integer numeric float json"),
    "days": Kind(STRINGS, ["2001-02-03", "2001-12-31", "2001-02-30"], ["'2001-01-01'"], "date timestamp"),
    "keys": Kind(STRINGS, [str(KEY), KEY.hex.upper(), "no"], text("gen_random_uuid()::text"), "uuid"),
    "enum": Kind(
        {"pg.ENUM('on', 'off', name='state', create_type=False)": "state"},
        ["on", "off", "no"],
        ["'on'", *text("'off'::state")],
        "words",
    ),
    "uuid": Kind(
        {"sa.UUID()": "uuid", "sa.Uuid()": "uuid", "pg.UUID(as_uuid=True)": "uuid"},
        [KEY, UUID(int=7)],
        [f"'{KEY}'", "sa.func.gen_random_uuid()", *text("uuid_generate_v4()", f"'{KEY}'::uuid")],
        "keys uuid",
    ),
    "timestamp": Kind(
        {"sa.DateTime()": "timestamp", "pg.TIMESTAMP(timezone=True)": "timestamp with time zone"},
        [datetime.datetime(2001, 2, 3), datetime.datetime(2001, 2, 3, 4, 5, 6, 7)],
        ["sa.func.now()", "'2001-02-03'", *text("now()", "CURRENT_TIMESTAMP", "timezone('utc'::text, now())")]
        + text("(now() at time zone 'utc')", "'2001-02-03 02:00:00+02'"),
        "timestamp date",
    ),
    "date": Kind(
        {"sa.Date()": "date"},
        [datetime.date(2001, 2, 3), datetime.date(1999, 1, 1)],
        ["sa.func.current_date()", *text("'2001-02-03'::date")],
        "timestamp days",
    ),
    "time": Kind({"sa.Time()": "time"}, [datetime.time(9), datetime.time(1, 2, 3, 4)], ["'09:00'"], "time"),
    "interval": Kind(
        {"sa.Interval()": "interval", "pg.INTERVAL()": "interval"},
        [datetime.timedelta(1), datetime.timedelta(0, 90)],
        ["'1 day'", *text("'00:01:30'::interval")],
        "interval",
    ),
    "json": Kind(
        {"sa.JSON()": "json", "pg.JSONB()": "jsonb"},
        [{"a": [1]}, [], "7", 10**20 + 1],
        ["'[]'", *text("'{}'")],
        "json words",
    ),
    "binary": Kind({"pg.BYTEA()": "bytea"}, [b"", b"\0a"], ["''", *text("'\\x0061'::bytea")], "binary"),
}
IDS = ["sa.Integer()", "sa.BigInteger()", "sa.BigInteger(), sa.Identity()", "sa.Integer(), autoincrement=False"]


class Author:
    """Writes operations on the tables p and t. Foreign keys refer to p."""

    def __init__(self, dice):
        self.dice, self.numbers = dice, itertools.count()
        # One for all keys, because the order in which different actions run is a documented difference.
        self.action = f"ondelete={dice.choice([None, 'CASCADE', 'CASCADE', 'SET NULL'])!r}"

    def maybe(self, argument, share=0.3):
        return f", {argument}" if self.dice.random() < share else ""

    def name(self):
        return repr(self.dice.choice([None, f"n{next(self.numbers)}"]))

    def new_name(self):
        return f"c{next(self.numbers)}" + self.dice.choice(["", "", "_É x", "_long" * 11])

    def pick(self, columns, count=1):
        return self.dice.sample(sorted(columns), min(count, len(columns)))

    def column(self, columns):
        name, kind = self.new_name(), self.dice.choice([*KINDS, "integer", "integer", "words", "enum"])
        columns[name] = kind, self.dice.choice([*KINDS[kind].types])
        options = self.maybe(f"sa.CheckConstraint({self.condition({name: columns[name]})!r})", 0.1)
        if kind == "integer":
            options += self.maybe(f"sa.ForeignKey('p.id', {self.action})")
        options += self.maybe(f"server_default={self.dice.choice(KINDS[kind].defaults)}", 0.6)
        options += self.maybe("nullable=False", 0.15)
        if kind != "json":
            options += self.maybe("unique=True", 0.1) + self.maybe("index=True", 0.1 * (len(name) < 9))
        return f"sa.Column({name!r}, {columns[name][1]}{options})"

    def condition(self, columns):
        (name,) = self.pick(columns)
        return self.dice.choice(KINDS[columns[name][0]].conditions).format(f'"{name}"')

    def create_table(self, table, columns):
        listed = ", ".join(self.column(columns) for _ in range(3))
        return f"op.create_table({table!r}, sa.Column('id', {self.dice.choice(IDS)}, primary_key=True), {listed})"

    def operation(self, table, columns, constraints, is_batch):
        """Edits `columns`, which has the kind and the type of each column except the ID."""
        choices = [self.add_column, self.change_type, self.add_constraint] * 2
        choices += [self.alter_column, self.drop_column, self.create_index]
        if constraints:
            choices += [lambda _: f"drop_constraint({self.dice.choice(constraints)!r}, TABLE, type_=None)"] * 2
        source = self.dice.choice(choices if len(columns) > 1 else [self.add_column])(columns)
        return ("  batch." if is_batch else "op.") + source.replace("TABLE, ", "" if is_batch else f"{table!r}, ")

    def add_column(self, columns):
        return f"add_column(TABLE, {self.column(columns)})"

    def drop_column(self, columns):
        (name,) = self.pick(columns)
        del columns[name]
        return f"drop_column(TABLE, {name!r})"

    def alter_column(self, columns):
        (name,) = self.pick(columns)
        kind, type_ = columns[name]
        options = self.maybe(f"existing_type={type_}", 1 if kind == "interval" else 0.5)
        options += self.maybe(f"server_default={self.dice.choice([None, *KINDS[kind].defaults])}", 0.7)
        options += self.maybe(f"nullable={self.dice.random() < 0.5}")
        if renamed := self.maybe(f"new_column_name={(new := self.new_name())!r}"):
            columns[new] = columns.pop(name)
        return f"alter_column(TABLE, {name!r}{options}{renamed})"

    def change_type(self, columns):
        (name,) = self.pick(columns)
        old_kind, old_type = columns[name]
        kind = self.dice.choice(KINDS[old_kind].targets.split())
        type_, cast = self.dice.choice([*KINDS[kind].types.items()])
        columns[name] = kind, type_
        using = self.dice.choice([f'"{name}"::{cast}', f'CAST("{name}" AS {cast})'])
        options = self.maybe(f"postgresql_using={using!r}", 0.8)
        options += self.maybe(f"existing_type={old_type}", 1 if kind == "interval" else 0.5)
        if (old_kind, kind) == ("timestamp", "date"):  # after the next change, PostgreSQL would give it a time again
            options += ", server_default=None"
        return f"alter_column(TABLE, {name!r}, type_={type_}{options})"

    def add_constraint(self, columns):
        integers = [name for name in columns if columns[name][0] == "integer"]
        choices = [
            f"create_unique_constraint({self.name()}, TABLE, {self.pick(columns, self.dice.randint(1, 2))})",
            f"create_check_constraint({self.name()}, TABLE, {self.condition(columns)!r})",
            f"create_primary_key({self.name()}, TABLE, {['id', *self.pick(columns, self.dice.randint(0, 1))]})",
            *(f"create_foreign_key({self.name()}, TABLE, 'p', [{c!r}], ['id'], {self.action})" for c in integers),
        ]
        return self.dice.choice(choices)

    def create_index(self, columns):
        (name,) = self.pick(columns)
        key = text(f'lower("{name}")')[0] if columns[name][0] == "words" else repr(name)
        options = self.maybe(f"postgresql_where=sa.text({self.condition(columns)!r})", 0.7)
        options += self.maybe("unique=True", 0.8) + self.maybe("postgresql_using='btree'")
        options += self.maybe("postgresql_nulls_not_distinct=True", 0.05)
        return f"create_index('i{next(self.numbers)}', TABLE, [{key}]{options})"

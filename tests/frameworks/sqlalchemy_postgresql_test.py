"""With compatibility=postgresql, a SQLAlchemy statement has the result that PostgreSQL gives, or is refused.

RQ_COMMIT_SEED is the seed of the rows and the random statements, and RQ_ROUNDS multiplies the number of statements.
"""

import asyncio
import collections
import datetime as dt
import math
import os
import random
import unittest
import warnings
from decimal import Decimal
from uuid import UUID

import sqlalchemy as sa
from application import application, run_tests
from reference import create_reference
from sqlalchemy import orm
from sqlalchemy.dialects import postgresql as pg
from sqlalchemy.dialects import sqlite
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy_grammar import NAMES, ORDERED, RULES, TABLE, VALUES, expand, random_rows

SEED, ROUNDS = os.environ.get("RQ_COMMIT_SEED", "1"), int(os.environ.get("RQ_ROUNDS", "1"))
REFUSAL = "is not supported with compatibility=postgresql"
c, f = TABLE.c, sa.func


def build(code):
    made = eval(code, dict(NAMES))
    return sa.select(made).select_from(TABLE).order_by(c.id) if isinstance(made, sa.ColumnElement) else made


def outcome(engine, statement, parameters=None):
    """The rows or the error. Changes are rolled back."""
    try:
        with engine.connect() as connection:
            rows = [tuple(row) for row in connection.execute(statement, parameters)]
    except sa.exc.SQLAlchemyError as error:
        return error
    return sorted(rows, key=lambda row: row[0]) if statement.is_dml else rows


def difference(got, wanted):
    """The first values that differ, if any. Whether sum() gives an int or a Decimal depends on the integer's width."""
    if isinstance(wanted, list | tuple) and type(got) is type(wanted) and len(got) == len(wanted):
        return next(filter(None, map(difference, got, wanted, strict=True)), None)
    if type(got) is type(wanted) and isinstance(wanted, float | Decimal):
        is_same = math.isclose(got, wanted, rel_tol=1e-14, abs_tol=1e-9)
    else:
        is_same = got == wanted and (type(got) is type(wanted) or {type(got), type(wanted)} == {int, Decimal})
    return None if is_same else f"{got!r:.250} instead of {wanted!r:.250}"


def assert_same(*codes):
    found = [(code, difference(outcome(ours, build(code)), outcome(reference, build(code)))) for code in codes]
    problems = [f"{code}: {problem}" for code, problem in found if problem]
    assert not problems, "\n".join([f"seed {SEED}:", *problems])


def simple_cases(symbols):
    dice = random.Random(SEED)
    return [expand(dice, rule, 0) for symbol in symbols for rule in RULES[symbol] for _ in range(ROUNDS)]


def test_every_rule_is_answered():
    assert_same(*simple_cases(symbol for symbol in RULES if symbol not in ("aggregate", "order")))
    assert_same(*(f"select({code})" for code in simple_cases(["aggregate"])))


def test_comparisons_of_every_type():
    rules = ["c.T1.in_([$T, $T])", "c.T1.not_in([$T] * 501)", "c.T1 >= literal($T, TYPES['T'])", "f.least(c.T1, c.T2)"]
    assert_same(*(expand(random.Random(SEED), rule, 0, name) for rule in rules for name in ORDERED))


def test_literals_mean_the_same_as_parameters():
    for code in simple_cases(["bool", "ts", "tz", "text"]):
        statement = build(code.replace("%(id)s", "id"))  # SQLAlchemy 2.0 takes that literal for a placeholder
        sql = str(statement.compile(ours, compile_kwargs={"literal_binds": True}))
        with ours.connect() as connection:
            bound = connection.execute(statement).cursor.fetchall()
            assert connection.exec_driver_sql(sql).all() == bound, code


def test_random_statements():
    dice, counts, problems = random.Random(SEED), collections.Counter(), []
    for _ in range(250 * ROUNDS):
        code = expand(dice, "<statement>", dice.randint(1, 3))
        statement = build(code)
        wanted = outcome(reference, statement)
        if isinstance(wanted, Exception):
            counts["invalid"] += 1
            continue
        got = outcome(ours, statement)
        is_refused = isinstance(got, Exception) and any(
            text in got.args[0] for text in (REFUSAL, "in the years 1 to 9999")
        )
        counts["refused" if is_refused else "answered"] += 1
        if not is_refused and (problem := difference(got, wanted)):
            problems.append(f"{code}: {problem}")
    print(dict(counts))
    assert not problems, "\n".join([f"{len(problems)} with seed {SEED}:", *sorted(problems, key=len)[:15]])
    assert counts["answered"] >= 0.95 * counts.total(), counts


def test_cached_statements_follow_their_values():
    for rule, name in {
        "f.date_trunc({!r}, c.ts1)": "unit",
        "f.date_part({!r}, c.tz1)": "field",
        "f.timezone({!r}, c.ts1)": "zone",
        "c.text1.like({!r})": "like",
        "c.text1.regexp_match({!r})": "regex",
        "c.json1.contains({!r})": "json",
        "f.date_trunc(bindparam('u'), c.ts1).params(u={!r})": "unit",
    }.items():
        assert_same(*map(rule.format, VALUES[name] + VALUES[name][:2]))
    late = build("select(f.date_trunc(bindparam('u'), c.ts1), c.text1.like(p := bindparam('p.q')), c.text1 == p)")
    for given in ({"u": "day", "p.q": "a%"}, {"u": "year", "p.q": "a_b"}):
        assert outcome(ours, late.order_by(c.id), given) == outcome(reference, late.order_by(c.id), given)
    write = build("update(t).values(ts1=f.date_trunc(bindparam('u'), c.ts1))")
    assert REFUSAL in str(outcome(ours, write, [{"u": "day"}, {"u": "year"}]))


def test_a_negated_column_has_the_precedence_of_its_sql():
    operands = ["(~c.bool1)", "(~c.bool1).label('x')", "type_coerce(~c.bool1, Boolean)", "(~cast(c.int1, Boolean))"]
    operands += ["(~and_(c.bool1, c.bool2))", "and_(c.bool1)", "Grouping(~c.bool1)"]
    rules = ["{}.is_(True)", "{}.is_not(False)", "{}.is_(None)", "~{}.is_(None)", "{} == c.bool2", "{} < c.bool2"]
    rules += ["{}.is_distinct_from(c.bool2)", "c.bool2.is_distinct_from({})", "c.bool2 >= {}", "{}.not_in([True])"]
    rules += ["{}.in_([])", "{}.not_in([])", "{}.in_([True, False])", "{}.in_(select(c.bool2).correlate(None))"]
    rules += ["{}.between(c.bool2, c.bool1)", "({} <= ~c.bool2).is_(None)"]
    assert_same(*(rule.format(operand) for rule in rules for operand in operands))


def test_other_statements():
    assert_same(
        "c.tz1 + datetime.timedelta(days=30) < f.now()",
        "f.now() - datetime.timedelta(hours=1) < datetime.datetime.now(datetime.UTC)",
        "c.tz1.op('AT TIME ZONE')('Europe/Berlin') + cast('1 day 2 hours', pg.INTERVAL)",
        "select(*(cast(x, Interval) for x in ('0', '-1 days +02:03:04.5', '1.5 Weeks', '1 day -0:30', '100:00:00')))",
        "c.uuid1.in_(['{A0EEBC99-9C0B4EF8-BB6D6BB9-BD380A11}', '0000-' * 7 + '0001'])",
        "select(cast('12', Integer), cast(1.5, Integer), cast(12, String), f.round(Decimal('2.675'), 2))",
        "select(f.count(f.distinct(c.text1)), f.count(text('DISTINCT int1')), cast(UUID(int=1), Text))",
        "select(f.distinct(f.date(c.ts1))).order_by(f.date(c.ts1))",
        "select(distinct(cast(c.ts1, Date))).order_by(cast(c.ts1, Date))",
        "select(f.aggregate_strings(c.text1, '|'), f.avg(c.span1)).where(c.text1 == 'a')",
        "select(cast({'a': 1, 'b': {'c': 1}}, pg.JSONB).concat({'b': {'d': None}}))",
        "select(c.json1['a'].as_integer(), c.json1['b'].as_boolean()).where(c.json1 == {'a': 1, 'b': True})",
        "select(c.id).outerjoin(u := t.alias(), u.c.id == c.int1).order_by(u.c.id, c.id)",
        "union_all(select(null().label('x')), select(f.date(c.ts1))).order_by('x')",
        "insert(t).values(id=99, num1=Decimal('2.675'), int1=2.5, ts1='2024-05-01T10:00+02:00').returning(t)",
        "insert(t).values([{'id': 98, 'date1': f.to_timestamp(1)}, {'id': 99, 'date1': None}]).returning(t)",
        "pg.insert(t).from_select(['id', 'date1'], select(c.id + 25, c.ts1)).on_conflict_do_nothing().returning(t)",
        "update(t).values(int1=select(f.sum((u := t.alias()).c.int1)).where(u.c.id < c.id).label('n')).returning(t)",
        "delete(t).where(c.id == (u := t.alias()).c.id + 1, u.c.id == select(c.int1).cte().c.int1).returning(t)",
        "select(c.id).where(c.ts1.in_(select(c.date1).correlate(None))).order_by(c.id)",
        "select(c.id).order_by(c.id).offset(3).fetch(2)",
        "union(select(c.id), select(c.int1)).order_by('id').offset(3).limit(null())",
        "~exists().where(t.alias().c.int1 == c.id)",
        "select((u := t.alias()).c.ts1).where(u.c.int1 == c.id).order_by(u.c.id).limit(1).label('x')",
        "update(t).ordered_values(('date1', c.ts1), (c.int1, c.int1 / 2)).returning(t)",
        "select(c.id).where(text('uuid1 = :u').bindparams(u=UUID(int=1))).order_by(c.id)",
        "select(c.id).where(tuple_(c.int1, c.uuid1).in_([(n, UUID(int=1)) for n in range(600)])).order_by(c.id)",
    )


def test_invalid_values_are_errors():
    for code, message in {
        "c.id / c.int1": "division by zero",
        "select(c.id).limit(-1)": "LIMIT must not be negative",
        "select(select(c.id).label('x'))": "more than one row",
        "update(t).values(int1=2**31)": "integer out of range",
        "c.id % 0": "division by zero",
        "cast(c.text1, Integer)": "invalid input syntax for type integer",
        "c.uuid1 == 'a0eebc99'": "invalid input syntax for type uuid",
        "f.sqrt(c.int1)": "square root of a negative number",
        "c.text1.like('\\\\')": "must not end with escape character",
        "update(t).values(num1=10**12)": "numeric field overflow",
        "c.enum1 < 'none'": "invalid input value for enum",
    }.items():
        for engine in (reference, ours):
            assert message in outcome(engine, build(code)).args[0], (code, engine)


def test_a_long_string_is_a_data_error():
    short = sa.table("things", sa.column("text1", sa.String(2)))
    assert isinstance(outcome(ours, short.insert().values(text1="abc")), sa.exc.DataError)
    assert outcome(ours, short.insert().values(text1="žž  ").returning(short.c.text1)) == [("žž",)]


def test_refusals_name_the_construct():
    for code, name in {
        "select(c.id).distinct(c.int1)": "DISTINCT ON",
        "delete(t).returning(select(f.count()).select_from(t.alias()).label('n'))": "RETURNING",
        "delete(t).where(c.id == (u := t.alias()).c.int1).returning(u.c.id)": "another table",
        "update(t).values(int2=1).where(c.id == (u := t.alias()).c.int1).returning(u.c.id + 1)": "another table",
        "column('host', pg.INET) < '::1'": "inet",
        "pg.array([1])": "array",
        "column('tags', pg.ARRAY(Text)).contains(['a'])": "@> (array",
        "c.id == any_([1])": "ANY",
        "f.array_agg(c.id)": "array_agg",
        "f.format('%s', c.id)": "format",
        "c.id.op('<<')(40)": "<<",
        "c.text1.match('a')": "match",
        "c.text1.regexp_match(r'\\ba')": "\\b",
        "f.now() - text(\"'1 day'::interval\")": "- (timestamptz, unknown)",
        "c.ts1 + cast('1 month', Interval)": "1 month",
        "f.timezone('CET', c.tz1)": "CET",
        "extract('day', c.span1)": "extract(interval)",
        "cast(c.num1, Text)": "numeric to text",
        "c.json1['a'].astext": "JSON object or array as text",
        "select(c.id).order_by(c.json1)": "jsonb",
        "select(c.json1).distinct()": "jsonb",
        "union(select(c.date1), select(c.ts1))": "UNION of date and timestamp",
    }.items():
        message = outcome(ours, build(code)).args[0]
        assert name in message and REFUSAL in message, (code, message)


def test_a_list_of_100000_values():
    assert outcome(ours, build("select(f.count()).where(c.id.in_(range(11, 100_011)))")) == [(20,)]


def plan(connection, statement):
    def explain(connection, cursor, sql, parameters, *_):
        steps.extend(row[3] for row in cursor.execute("EXPLAIN QUERY PLAN " + sql, parameters))

    steps = []
    sa.event.listen(connection, "before_cursor_execute", explain, once=True)
    connection.execute(statement)
    return "; ".join(steps)


def test_indexes_apply():
    lookups = """c.T1 == $T; c.tz1 >= f.now() - $span; c.date1 < f.now(); c.ts1 == $ts; c.ts1.between($date, $ts)
        c.text1.startswith('Ž'); c.int1.in_(range(600)); c.uuid1.in_([$uuid] * 600); c.int1 > 1.5; c.enum1 >= 'mid'
        f.lower(c.text2) == 'a'; c.json1['b'].astext == 'a'; cast(c.ts2, Date) == $date
        tuple_(c.ts1, c.id) > ($ts, 5); c.ts1.is_not_distinct_from($ts); c.ts1.in_(select(t.alias().c.ts2))"""
    with ours.connect() as connection:
        for number, key in enumerate([f.lower(c.text2), c.json1["b"].astext, sa.cast(c.ts2, sa.Date)]):
            sa.Index(f"computed{number}", key).create(connection)
        for rule in lookups.replace("\n", ";").split(";"):
            steps = plan(connection, build(f"select(t).where({expand(random.Random(SEED), rule, 0)})"))
            assert "SEARCH things" in steps, (rule, steps)
        assert "SCAN" not in plan(connection, build("delete(t).where(c.int1 == (u := t.alias()).c.int2, u.c.id == 1)"))
        assert "AUTOMATIC" in plan(connection, build("select(c.id).where(c.tz2 == t.alias().c.tz2)"))
        for keys in ([c.id], [c.ts1, c.id], [c.text1.desc(), c.id.desc()]):
            assert "TEMP B-TREE" not in plan(connection, TABLE.select().order_by(*keys)), keys


class Base(orm.DeclarativeBase):
    pass


class Order(Base):
    __tablename__ = "orders"
    id = sa.Column(sa.Uuid, primary_key=True)
    parent = sa.Column(sa.ForeignKey("orders.id"))
    name = sa.Column("title", sa.String)
    total = sa.Column("amount", sa.Numeric(8, 2))
    day = sa.Column(sa.Date, default=f.to_timestamp(100), onupdate=f.to_timestamp(100_000))
    wait = sa.Column(pg.INTERVAL, default=dt.timedelta(hours=1))
    parts = orm.relationship("Order", order_by=name)
    __table_args__ = (sa.Index("names", f.lower(name), unique=True, postgresql_where=total > 1),)


def use_the_orm(engine):
    with orm.Session(engine) as session:
        Base.metadata.create_all(session.connection())
        parts = [Order(id=UUID(int=2)), Order(id=UUID(int=3), name="b", total=Decimal("1.005"))]
        session.add(Order(id=UUID(int=1), name="Ž", total=10, parts=parts))
        session.flush()
        session.expunge_all()
        for load in (orm.lazyload, orm.joinedload, orm.selectinload, orm.subqueryload):
            for prefix in "žB":
                found = session.query(Order).options(load(Order.parts)).filter(Order.name.istartswith(prefix))
                yield [(part.name, part.total, part.day) for part in found.order_by(Order.id).first().parts]
                session.expunge_all()
        session.get(Order, str(UUID(int=3))).total = Order.total * 3
        session.execute(sa.update(Order).where(Order.parts.any()).values(total=Order.total / 3))
        session.execute(sa.update(Order), [{"id": UUID(int=2), "total": Decimal("0.125")}])
        highest = sa.select(f.max(orm.aliased(Order).total)).scalar_subquery()
        session.execute(sa.update(Order).where(Order.name == "b").values(total=highest + 1))
        session.get(Order, UUID(int=1)).total = highest + 1
        session.flush()
        upsert = pg.insert(Order)
        upsert = upsert.on_conflict_do_update(*Order.__table_args__, set_={"wait": upsert.excluded.wait * 2.5})
        session.execute(upsert, [{"id": UUID(int=ord(name)), "name": name, "total": 2} for name in "žx"])
        yield session.query(Order.name, Order.total * 3, Order.day, Order.wait).order_by(Order.name).all()
        for unit in ("day", "year"):
            start = f.date_trunc(unit, Order.day).label("start")
            yield [row._mapping[start] for row in session.query(start, f.count()).group_by(start).order_by(start)]
        yield session.query(Order).distinct().count()
        yield session.query(Order.name).union(session.query(f.upper(Order.name))).order_by(Order.name).all()
        parent = orm.aliased(Order)
        for name, strategy in ("x", "auto"), ("Ž", "fetch"):
            part = session.get(Order, UUID(int=3))
            yield session.query(Order).filter(Order.parent == parent.id, parent.name == name).delete(strategy)
            yield part in session


def test_the_orm():
    for got, wanted in zip(use_the_orm(ours), use_the_orm(reference), strict=True):
        assert got == wanted, (got, wanted)


def test_asyncio_and_the_keyword():
    async def run(engine):
        async with engine.connect() as connection:
            rows = (await connection.execute(statement)).all()
        await engine.dispose()
        return rows

    statement = build("f.date_trunc('hour', c.tz1 + c.span1)")
    for engine in (create_async_engine(ours.url), create_async_engine(url, compatibility="postgresql")):
        assert asyncio.run(run(engine)) == outcome(reference, statement)


def test_values_that_were_stored_without_the_option():
    moment = dt.datetime(2030, 1, 1, tzinfo=dt.UTC)
    with ours.connect() as connection:
        connection.exec_driver_sql("INSERT INTO things(id, tz1, num1) VALUES (99, datetime('2030-01-01'), 1.2345)")
        found = sa.select(c.tz1, c.num1).where(c.tz1 == moment, c.tz1 >= moment, c.tz1.in_([moment]))
        assert connection.execute(found).all() == [(moment, Decimal("1.23"))]
    for column in (c.ts1, c.date1, c.time1, c.span1, c.uuid1, c.num1):
        old, new = (column.type.dialect_impl(each).bind_processor(each) for each in (sqlite.dialect(), ours.dialect))
        assert all(old(value) == new(value) for value in VALUES[column.name[:-1]]), column


def test_times_without_a_fraction_equal_their_long_form():
    columns = (sa.Column(name, sa.DateTime, index=True, server_default=f.now()) for name in "ab")
    table = sa.Table("stamps", sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), *columns)
    (key, a, b), other, moment = table.c, table.alias().c, dt.datetime(2030, 1, 1)
    forms = ["NULL", *(f"'2030-01-01 00:00:{end}'" for end in ("00", "00.000000", "00.000001", "01"))]
    rows = ", ".join(f"({x}, {y})" for x in forms for y in forms)
    for engine in (ours, reference):
        with engine.begin() as connection:
            table.create(connection)
            connection.exec_driver_sql(f"INSERT INTO stamps(a, b) VALUES {rows}")
    pairs = [(a, b), (a, f.coalesce(b, a)), (f.coalesce(a, b), moment), (sa.tuple_(a, key), sa.tuple_(moment, 8))]
    signs = ["__eq__", "__lt__", "__le__", "__gt__", "__ge__", "__ne__", "is_distinct_from", "is_not_distinct_from"]
    tests = [getattr(left, sign)(right) for left, right in pairs for sign in signs]
    for test in [*tests, a.in_([b]), a.not_in(sa.select(other.b).where(other.id == key))]:
        statement = sa.select(test).order_by(key)
        assert outcome(ours, statement) == outcome(reference, statement), str(test)
    with ours.connect() as connection:
        for join in (getattr(a, sign)(other.b) for sign in signs[:5]):
            assert all("SCAN" not in plan(connection, sa.select(key).where(join, x == 1)) for x in (key, other.id))


def test_an_identity_that_is_always_generated_takes_no_value():
    key = sa.Column("id", sa.Integer, sa.Identity(always=True), primary_key=True)
    table = sa.Table("tickets", sa.MetaData(), key, sa.Column("n", sa.Integer))
    insert, update = table.insert().returning(key), table.update().returning(key)
    writes = [insert.values(id=5), insert.values([(5, 1)]), insert.from_select([key], sa.select(c.id))]
    for engine in (reference, ours):
        table.create(engine)
        assert outcome(engine, insert, {"n": 1}) == [(1,)] and outcome(engine, update.where(key == 1), {"n": 2}) == []
        for write in [*zip(writes), (insert, {"id": 5}), (update.values(id=key + 1),)]:
            assert "GENERATED ALWAYS" in str(outcome(engine, *write)), write


def test_without_the_option_sql_is_unchanged_and_warnings_are_logged_once():
    plain = sa.create_engine(url)
    with unittest.TestCase().assertLogs("rqlitepp") as logs:
        for code in ("c.ts1 + c.span1", "f.now() - c.span1", "cast(c.ts1, Date)", f"c.tz1 > {VALUES['tz'][1]!r}"):
            statement = build(f"select(c.id).where({code}).order_by(f.lower(c.text1))")
            assert str(statement.compile(plain)) == str(statement.compile(dialect=sqlite.dialect()))
            assert isinstance(outcome(plain, statement), list)
    assert all(word in line for word, line in zip(["arithmetic", "cast", "offset"], logs.output, strict=True))


if __name__ == "__main__":
    warnings.simplefilter("ignore", sa.exc.SADeprecationWarning)  # about the types that SQLAlchemy has guessed
    warnings.filterwarnings("ignore", "Column-expression-level unary distinct")
    with application(size=1) as shop:
        url = shop.setting("SQLAlchemy")
        ours = sa.create_engine(url + "&compatibility=postgresql")
        reference = sa.create_engine("postgresql+psycopg://", connect_args=create_reference("queries"))
        for each in (ours, reference):
            with each.begin() as setup:
                TABLE.metadata.create_all(setup)
                setup.execute(TABLE.insert(), random_rows(random.Random(SEED)))
        run_tests("SQLAlchemy as PostgreSQL", globals())

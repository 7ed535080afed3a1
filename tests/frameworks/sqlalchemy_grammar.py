"""Random SQLAlchemy statements over one table, as Python source that a failure can print.

In a rule, <name> stands for an expression of that type, and $name for a Python value. Numbers are exact in binary and
inexact results are not nested, because decimal arithmetic is a documented difference.
"""

import datetime as dt
import re
from decimal import Decimal
from uuid import UUID

import sqlalchemy as sa
from sqlalchemy.dialects import postgresql as pg

TYPES = {
    "int": sa.Integer(),
    "num": sa.Numeric(14, 2),
    "real": sa.Float(),
    "text": sa.String(),
    "bool": sa.Boolean(),
    "ts": sa.DateTime(),
    "tz": sa.DateTime(timezone=True),
    "date": sa.Date(),
    "time": sa.Time(),
    "span": sa.Interval(),
    "uuid": pg.UUID(),
    "enum": sa.Enum("low", "mid", "high", name="level"),
    "json": pg.JSONB(none_as_null=True),
}
TABLE = sa.Table(
    "things",
    sa.MetaData(),
    sa.Column("id", sa.Integer, primary_key=True),
    *(sa.Column(f"{name}{n}", type_, index=n == 1) for name, type_ in TYPES.items() for n in (1, 2)),
)
NAMES = {**vars(sa), "sa": sa, "pg": pg, "t": TABLE, "c": TABLE.c, "f": sa.func, "TYPES": TYPES}
NAMES |= {"datetime": dt, "Decimal": Decimal, "UUID": UUID}

MOMENTS = """2024-02-29 2023-12-31T23:59:59.999999 2024-03-31T02:30 2024-10-27T02:30:00.25
    2021-01-03T12:00:10 1969-07-20T20:17:40.5"""
TIMES = [dt.datetime.fromisoformat(text) for text in MOMENTS.split()]
DOCUMENTS = [{}, [], {"a": 1}, {"a": "Ž", "b": None}, {"b": True, "a": 1}, ["a", 1], [{"a": 1, "b": 2}], {'x."é': "1"}]
VALUES = {
    "int": [0, 1, 2, 3, -1, -7, 12],
    "num": [Decimal(text) for text in ("0", "2.5", "-2.5", "5", "0.25", "10.75")],
    "real": [0.0, 0.5, 1.5, -2.5, 4.0],
    "text": ["", "a", "A", "Žofie", "žOFIE a", "a%", "a_b", "a\\b", " 12 ", "[a]*?", "it's", "a,b,a", "ß\nİ", "%(id)s"],
    "bool": [True, False],
    "ts": TIMES,
    "tz": [time.replace(tzinfo=dt.timezone(dt.timedelta(hours=hours))) for time in TIMES for hours in (0, 2)],
    "date": [time.date() for time in TIMES],
    "time": [time.time() for time in TIMES],
    "span": [dt.timedelta(*parts) for parts in ((0,), (30,), (0, 0, 1), (-1, 3600), (1, 5400, 250000))],
    "uuid": [UUID(int=1), UUID("12345678123456781234567812345e10"), UUID("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11")],
    "enum": ["low", "mid", "high"],
    "json": [*DOCUMENTS, {"a": {"b": [1, "a"]}}],
    "divisor": [2, -3, 7, 1, -1],
    "key": ["a", "b", 'x."é'],
    "path": [("a",), ("a", "b", 1), (0, "a"), ("-1",)],
    "like": ["a%", "%A%", "ž%", "_", "a\\%", "a\\_b", "%\\\\%", "[a]%", "%*?", "%", "%i"],
    "regex": ["^(a|[Aa])$", r"^\w+$", r"\d\s", "ß.", "[A-Z]|ž", r"[^\w,]", r"\W"],
    "unit": "year quarter month week day hour minute second milliseconds".split(),
    "field": "year quarter month week day hour minute dow isodow doy isoyear microseconds".split(),
    "zone": ["UTC", "Europe/Berlin", "America/St_Johns"],
}
# Semicolons and line breaks separate the rules. Those of T apply to every type that has an order.
GRAMMAR = {
    "T": """f.coalesce(<T>, <T>); f.nullif(<T>, <T>); f.greatest(<T>, <T>); f.least(<T>, <T>, <T>)
        case((<bool>, <T>), else_=<T>); select(<T>).where(c.id == 3).correlate(None).scalar_subquery()""",
    "int": """<int> + <int> + $int; <int> - <int>; <int> * $int; -<int>; f.abs(<int>); <int> % $divisor
        cast(<int> // $divisor, Integer); cast(<num>, Integer); cast(<real>, Integer); cast(<bool>, Integer)
        f.length(<text>); f.strpos(<text>, $text); <date> - <date>; <int>.op('&', precedence=0)(<int>).self_group()
        cast(cast(<int>, String), Integer)""",
    "num": """<num> + <int>; <num> * <num>; <num> - $num; f.round(<num>); f.floor(<num>); cast(<int>, Numeric) / 4
        extract($field, <ts>); extract($field, <tz>); extract('day', <tz> - <ts>); extract('hour', <time>)
        extract('week', <date>); cast(<num>, Numeric(12, 0)); f.mod(<num>, $divisor); extract('hour', <ts> - <ts>)""",
    "real": "<real> + <int>; <real> * $real; f.round(<real>); f.ceil(<real>); cast(<num>, Float); f.sign(<real>)",
    "text": r"""f.lower(<text>); f.upper(<text>); <text>.concat(<text>); f.concat(<text>, <int>, <bool>, <uuid>)
        f.concat_ws(<text>, <text>, <text>, <date>); f.trim(<text>); f.ltrim(<text>, $text); f.md5(<text>)
        f.replace(<text>, <text>, <text>); f.substr(<text>, <int>); f.substring(<text>, <int>, f.abs(<int>))
        f.left(<text>, <int>); f.right(<text>, <int>); f.lpad(<text>, <int> % 9, <text>); f.rpad(<text>, $int)
        f.repeat(<text>, <int> % 3); f.split_part(<text>, <text>, $divisor); cast(<text>, String(2))
        cast(<ts>, String); cast(<tz>, Text); cast(<bool>, Text); cast(<enum>, Text); f.jsonb_typeof(<json>)
        f.to_char(<ts>, 'YYYY-MM-DD"T"HH24:MI:SS IW'); <json>['b'].astext; <json>[('a', 'b', 1)].as_string()
        <text>.regexp_replace(r'\W+', '$1', flags='g')""",
    "bool": """<T> == <T>; <T> < <T>; <T> >= literal($T, TYPES['T']); <T> != literal($T, TYPES['T']); <T>.is_(None)
        <T>.is_distinct_from(<T>); c.T1.in_([$T, $T]); c.T1.not_in([$T] * 501); <T>.in_([<T>, <T>])
        <T>.between(c.T1, c.T2); tuple_(<T>, c.id) > tuple_(<T>, 5); <T>.in_(select(<T>).correlate(None))
        and_(<bool>, <bool>); or_(<bool>, <bool>); not_(<bool>); <bool>.is_(True); <int> < <num>; <real> == <int>
        <date> <= <ts>; <tz> > <date>; <date> == $ts; <ts> == $date; <ts> < $tz; <ts>.in_([$date, $date])
        <text>.like($like); <text>.ilike($like); <text>.not_like(<text>.concat('%')); <text>.not_ilike($like)
        <text>.like(f.lower($like)); <text>.startswith($text); <text>.iendswith($text); <text>.icontains(<text>)
        <text>.contains($text, autoescape=True); <text>.regexp_match($regex); ~<text>.regexp_match($regex, flags='i')
        <json>.has_key($key); <json>.contains($json); <json> == $json; <json>.has_any(pg.array([$key, $key]))
        cast(<int>, Boolean); f.starts_with(<text>, <text>)""",
    "ts": """<ts> + <span>; <ts> - $span; <date> + <span>; f.date_trunc($unit, <ts>); cast(<date>, DateTime)
        cast(<tz>, DateTime); f.timezone($zone, c.tz1); c.date1 + c.time1; cast(cast(<tz>, Text), DateTime)""",
    "tz": """<tz> + $span; <tz> - <span>; f.date_trunc($unit, <tz>); f.date_trunc($unit, <date>)
        f.timezone($zone, c.ts1); f.to_timestamp(<real>); f.coalesce(<date>, <tz>)""",
    "date": "cast(<ts>, Date); f.date(<tz>); <date> + <int>; <date> - $int",
    "time": "cast(<ts>, Time)",
    "span": """<ts> - <ts>; <tz> - <date>; <span> + <span>; -<span>; <span> * $int
        f.make_interval(0, 0, 0, <int>, $int)""",
    "uuid": "cast(f.upper(cast(<uuid>, Text)), Uuid)",
    "enum": "cast(cast(<enum>, Text), TYPES['enum'])",
    "json": """<json>[$key]; <json>[$divisor]; <json>[$path]
        f.jsonb_build_object('a', <int>, 'b', <text>, 'c', <bool>, type_=pg.JSONB)""",
    "inexact": """<int> / $divisor; <num> / f.nullif(<int>, 0); f.round(<num>, 1); f.sqrt(f.abs(<int>))
        f.power(<num>, 2); f.trunc(<num>); f.cos(<int>); f.log(f.abs(<real>) + 1); f.exp(c.real1)
        extract('epoch', <tz>); extract('epoch', <span>); f.date_part('second', <ts>); f.ln(f.abs(<real>) + 1)""",
    "aggregate": """f.count(<T>); f.min(<text>); f.max(<tz>); f.max(<enum>); f.sum(<int>); f.sum(<num>); f.avg(<int>)
        f.sum(<span>); f.bool_and(<bool>); f.bool_or(<bool>); f.stddev(c.num1); f.min(<date>)""",
    "order": "<T>; <T>.desc(); <T>.asc().nulls_first(); <T>.desc().nulls_last()",
    "statement": """select(<T>, <bool>).order_by(c.id); select(<inexact>, <json>).order_by(c.id)
        select(c.id).where(<bool>).order_by(<order>, c.id).limit(9); select(<T>.label('x')).order_by(desc('x'))
        select(<aggregate>, <aggregate>.filter(<bool>)).group_by(c.T1).order_by(c.T1)
        select(<aggregate>.over(partition_by=c.bool1, order_by=<order>)).order_by(c.id)
        select(f.rank().over(order_by=<order>), f.lag(<T>).over(order_by=c.id)).order_by(c.id)
        select(f.string_agg(<text>, pg.aggregate_order_by(literal(','), <order>, c.id)), f.count(distinct(<T>)))
        select(f.jsonb_agg(pg.aggregate_order_by(<tz>, c.id)))
        select(x := select(<T>.label('x')).subquery().c.x).distinct().order_by(x)
        select(x := union(select(<T>.label('x')), select(<T>)).cte().c.x).order_by(x.desc())
        update(t).where(<bool>).values(T1=<T>).returning(c.id, c.T1); delete(t).where(<bool>).returning(c.id, <T>)
        delete(t).where(c.T1 == (u := t.alias()).c.T2, or_(u.c.bool1, <bool>)).returning(c.id, <T>)
        update(t).values(date1=<tz>, ts1=<date>, int1=<num>, num1=<num> / 8, text1=<uuid>).returning(t)
        pg.insert(t).values(id=$int, T1=$T).on_conflict_do_update('things_pkey', set_={'T2': <T>}).returning(t)""",
}
ORDERED = [name for name in TYPES if name != "json"]
RULES = {symbol: re.split(r"\s*[;\n]\s*", text) for symbol, text in GRAMMAR.items()}


def expand(dice, rule, depth, generic=None):
    def replace(match):
        symbol, value = match.groups()
        if value:
            return repr(dice.choice(VALUES[value]))
        if symbol not in TYPES:
            return f"({expand(dice, dice.choice(RULES[symbol]), depth)})"
        if depth <= 0 or dice.random() < 0.2:
            return f"c.{symbol}{dice.choice('12')}"
        if symbol in ORDERED and dice.random() < 0.2:
            return f"({expand(dice, dice.choice(RULES['T']), depth - 1, symbol)})"
        return f"({expand(dice, dice.choice(RULES[symbol]), depth - 1)})"

    rule = re.sub(r'(?<!")\bT(?=\d?\b)', generic or dice.choice(ORDERED), rule)
    return re.sub(r"<(\w+)>|\$([a-z]+)", replace, rule)


def random_rows(dice, count=30):
    """Every column has each of its values and NULL."""
    columns = {"id": range(1, count + 1)}
    for column in list(TABLE.c)[1:]:
        columns[column.name] = dice.sample(([None, *VALUES[column.name[:-1]]] * count)[:count], count)
    return [dict(zip(columns, row, strict=True)) for row in zip(*columns.values(), strict=True)]

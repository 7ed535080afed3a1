"""Random, typed ORM code. A production is Python source in which <type> stands for an expression of that type, and
<=type> for a constant, so that a failure prints code that can be run again."""

import datetime as dt
import re
from decimal import Decimal
from uuid import UUID
from zoneinfo import ZoneInfo

from django.contrib.postgres import aggregates, fields, indexes
from django.db import migrations, models
from django.db.models import functions, lookups
from django.db.models.fields.json import KT

NAMES = {"datetime": dt, "Decimal": Decimal, "UUID": UUID, "ZoneInfo": ZoneInfo, "KT": KT}
for module in (lookups, migrations, fields, indexes, models, functions, aggregates):
    NAMES |= {name: one for name, one in vars(module).items() if name[0].isupper()}
NAMES["V"] = models.Value
NAMES["W"] = lambda node, kind: models.ExpressionWrapper(node, eval(FIELDS[kind], NAMES))

FIELDS = {  # each is also the name of a column
    "int": "IntegerField(null=True)",
    "real": "FloatField(null=True)",
    "dec": "DecimalField(max_digits=6, decimal_places=2, null=True)",
    "text": "CharField(max_length=12, null=True)",
    "bool": "BooleanField(null=True)",
    "date": "DateField(null=True)",
    "stamp": "DateTimeField(null=True)",
    "time": "TimeField(null=True)",
    "span": "DurationField(null=True)",
    "uuid": "UUIDField(null=True)",
    "json": "JSONField(null=True)",
    "array": "ArrayField(CharField(max_length=3), null=True)",
}
STAMPS = ["2024-03-31 00:59:59.999999", "2024-02-29 00:00", "2020-12-31 23:30:00.25", "1969-12-31 00:00:00.000001"]
CONSTANTS = {
    "int": [0, 1, 2, 3, -1, -7, 25],
    "real": [0.0, 0.5, 2.5, -1.5, 3.0, 0.125],
    "dec": [Decimal(text) for text in ("0.10", "0.20", "0.30", "5.00", "-2.50", "2.675", "1.15", "2")],
    "text": ["", "a", "A", "Über", "über ", "ü", "ßΣς", "a%_\\", "[a]*?", "12", "a\nb", "x'41'", "true", "a,{b}", "٣"],
    "bool": [True, False],
    "date": [dt.date.fromisoformat(text[:10]) for text in STAMPS],
    "stamp": [dt.datetime.fromisoformat(text + "Z") for text in STAMPS],
    "time": [dt.time.fromisoformat(text[11:]) for text in STAMPS],
    "span": [dt.timedelta(*parts) for parts in ((0,), (31,), (-1,), (0, 5400), (0, 0, 1), (1, 1, 250000))],
    "uuid": [UUID(int=12), UUID("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11")],
    "json": [
        *(1, 1.0, "a", "1", "true", "ü", True, {}, [], ["a", 1], [1, "a"], [[1, 2], {"a": 1}], [[2]], {"a": 1}),
        *({"a": 1, "b": "ü"}, {"b": "ü", "a": 1.0}, {"a": None, "b": 10}, {"a": "true", "b": 2}, {"a": True}),
        *({"a": ["a", "Ü"], "b": "1"}, {"a": {"0": 1}, "ü'\"%s.": 1}),
    ],
}
CONSTANTS["array"] = [[], ["a"], ["a", "ü"], ["ü", "a", "a"], ["a", None], ["1", '"']]
CONSTANTS["key"] = ["a", "b", "0", "ü'\"%s."]
# Productions are separated by semicolons, and «a|b» is a choice. Inexact results are never operands.
GRAMMAR = {
    "int": """(<int> «+|-|*|/|%» <int>); Abs(<int>); W(Mod(<int>, <int>), 'int'); «Length|Ord»(<text>);
        StrIndex(<text>, <text>); Cast(«<real>|<dec>|<bool>|<text>|<part>|F('json__b')», IntegerField());
        <int>.«bitand|bitor|bitxor»(<int>)""",
    "part": """Extract«Year|IsoYear|Quarter|Month|Week|WeekDay|IsoWeekDay|Day»(«<date>|<stamp>, tzinfo=<zone>»);
        Extract«Hour|Minute|Second»(«<time>|<stamp>, tzinfo=<zone>»)""",
    "zone": """None; datetime.UTC; ZoneInfo('America/St_Johns'); datetime.timezone(datetime.timedelta(hours=-3))""",
    "real": "(<real> «+|-|*» «<real>|<int>»); (<real> / 4); Cast(<int>, FloatField()); «Abs|Ceil|Floor|Sign»(<real>)",
    "dec": """(<dec> «+|-|*» «<dec>|<int>»); Mod(<dec>, <dec>); Round(<dec>, «-1|0|1|2»); «Abs|Ceil|Floor»(<dec>);
        Cast(«<dec>|<real>|<int>», DecimalField(max_digits=5, decimal_places=1))""",
    "inexact": """(<dec> / «<dec>|<int>»); (<real> / <real>); Round(<real>, «0|2»); Log(<dec>, <dec>);
        W(«<int>|<part>|Ceil(<int>)|Sign(<int>)|Round(<int>)» / «<int>|<=dec>|<=real>», 'real');
        «Sqrt|Ln|ACos|ASin|ATan|Sin|Cos|Tan|Degrees|Radians»(<real>); «Exp|Cot»('real'); ATan2(<int>, <int>);
        Power('real', «<=int>|<=real>»); (F('int') ** 2); (Pi() * <real>); Mod(<real>, <real>);
        Extract(«<span>|<stamp>|<date>», 'epoch', output_field=FloatField());
        Extract«Day|Hour|Minute|Second»(<stamp> - <stamp>); W(F('span') «*|/» «2|0.5|0», 'span');
        (<date> «+|-» <span>);
        W(<date> + <span>, 'date'); Trunc«Year|Quarter|Month|Week|Day|Hour|Minute|Second»(<stamp>, tzinfo=<zone>);
        Trunc«Year|Month|Week»(<date>); Trunc«Hour|Second»(<time>); JSONObject(a=<any>, b=<json>); JSONArray('T')""",
    "text": """«Lower|Upper»(<text>); «Trim|LTrim|RTrim|Reverse|MD5»(<text>); «Left|Right»(<text>, <int>);
        Substr(<text>, <int>«|, <int>»); «LPad|RPad»(<text>, «F('int')|3», <text>); Repeat(<text>, F('int'));
        Replace(<text>, <text>, <text>); Concat(<text>, <any>, output_field=CharField()); Chr(F('int') + 200);
        Cast(«<any>|<any>|<part>|F('json__b')», CharField(«|max_length=3»)); W(KT('json__b'), 'text');
        Func(<text>, function='«lower|UPPER|trim»')""",
    "bool": "W(<test>, 'bool'); Cast(<int>, BooleanField())",
    "date": """TruncDate(<stamp>, tzinfo=<zone>); Cast(«<stamp>|V(str(<=date>))», DateField());
        W(<date> + <=int>, 'date')""",
    "stamp": """(<stamp> «+|-» <span>); (<span> + <stamp>); Cast(«<date>|<stamp>|V(str(<=stamp>))», DateTimeField());
        «Coalesce|Greatest»(<date>, <stamp>, output_field=DateTimeField())""",
    "time": "(<time> «+|-» <span>); TruncTime(<stamp>, tzinfo=<zone>); Cast(«<stamp>|V(str(<=time>))», TimeField())",
    "span": "(<stamp> - <stamp>); (<date> - <date>); (<time> - <time>); (<span> «+|-» <span>)",
    "uuid": "Cast(V(str(<=uuid>).upper()), UUIDField())",
    "json": "F('json__«a|b|0|-1|a__0»')",
    "any": "<T>",
    "test": """Q(«Exact|LessThan|GreaterThanOrEqual»(<T>, «<T>|<=T>»)); Q(T__«exact|gt|lte»=<T>); Q(T__isnull=True);
        Q(T__«in|range»=[<=T>, «<=T>|<T>»]); (<test> «&|^» <test>); ~<test>;
        Q(«date|stamp»__«exact|gt|lte»=«<date>|<stamp>|<date> + <span>»); Q(stamp__«year|date__year»=«2021|2024»);
        Q(«IExact|Contains|IContains|StartsWith|IStartsWith|EndsWith|IEndsWith»(<text>, «<text>|<=text>»));
        Q(text__«iexact|contains|icontains|startswith|istartswith|endswith|iendswith»=«<text>|<=text>»);
        Q(«int|dec|uuid|stamp|bool|json|json__a|json__b»__icontains='«-|0|ü|RU|25+|a|99-9»');
        Q(text__«regex|iregex»=r'«^a.b$|^\\d+$|[^\\d]|^\\w+$|Ü|\\s»');
        Q(json«|__a|__b|__0»__«exact|contains»=<=json>); Q(json«|__a»__in=[<=json>, <=json>]);
        Q(json__«a|b»«=None|__isnull=True|__gt=1|__lte='b'|=F('json__b')»); Q(json«|__a»__has_key=<=key>);
        Q(array__«exact|contains|contained_by|overlap»=«<=array>|<=array>|F('array')»); Q(array__len=<=int>);
        Q(json__«has_keys|has_any_keys»=[<=key>, <=key>]); Q(json__b__«iexact|startswith»=<=text>)""",
    "order": "<T>.«asc|desc»(«||nulls_first=True|nulls_last=True»); '«|-»«T|T|parent__int|json__b»'",
    "total": """«Sum|Avg|StdDev|Variance»(«<int>|<dec>|<real>»«|, filter=<test>»); Sum(<span>); Count(<T>);
        «Min|Max»(«<int>|<dec>|<text>|<stamp>|<span>»); «BoolAnd|BoolOr»(<bool>)""",
    "list": """ArrayAgg(«<int>|<text>|<bool>», order_by=[<order>, 'id']«|, filter=<test>|, default=[]»);
        StringAgg(<text>, '-', «order_by=[<order>, 'id']|distinct=True»); JSONBAgg(«<T>|<json>», order_by='id');
        «BitAnd|BitOr»('int');
        ArrayAgg('«int|text»', distinct=True); W(Sum(«<int>|Cast(<int>, BigIntegerField())») / Count('id'), 'real')""",
    "query": """rows.values_list(«<T>|<T>|<json>|<part>»); rows.values_list(<T>); rows.values_list(<inexact>);
        rows.values_list(W(<test>, 'bool'));
        rows.order_by(<order>, <order>, 'id')«|.reverse()».values_list('id')«|[:5]»;
        rows.aggregate(x=«<total>|<list>»).values();
        rows.«filter|exclude»(«<test>|<test>|<test>|int__lt=2**40|int__gt=2**40|id__in=[]»).values_list('id');
        rows.values(g=<T>).annotate(x=«<total>|<list>»).order_by('«|-»g');
        rows.values_list(Window(«<total>|Rank()|CumeDist()|Lag(<T>)»,
            «|partition_by='bool', »order_by=[<order>, 'id']));
        rows.order_by().values('T').union(rows.order_by().values(x=<T>)).order_by('«|-»T');
        rows.annotate(x=«<T>|KT('json__b')»).filter(x__isnull=«True|False»).values_list('id');
        rows.annotate(x=KT('json__b')).filter(x«|__gt|__contains»=«'10'|'ü'»).values_list('id');
        rows.values_list(Subquery(rows.filter(id__lt=OuterRef('id')).order_by(<order>, 'id').values('T')[:1]))""",
    "write": """rows«|.filter(<test>)».update(T=<T>); rows.update(«int|dec|real»=«<int>|<dec>|<real>» * «1|1000»);
        rows.update(«date|stamp»=«<date>|<stamp>|<date> + <span>»); rows.update(text=<T>); rows.update(json=<json>);
        rows.«create(id=99, |update(»<edge>); rows.update(int=Cast('int', BigIntegerField()) * 10**8);
        rows.filter(<test>).delete(); rows.bulk_update([rows.model(id=1, T=<=T>), rows.model(id=2)], ['T'])""",
    "edge": """T=<=T>; text=<=text> * 4; text='a' + ' ' * 20; text='a\\0'; int=«|-»2**31; dec=<=dec> * 3738;
        dec=Decimal('«9999.995|0.005|-1.005»'); T=V(str(<=T>)); array=«<=array>|[<=text>]|None»""",
    "field": """«SmallInteger|Float|Text|Boolean|Date|DateTime»Field(null=True); CharField(max_length=40, null=True);
        DecimalField(max_digits=«2|8», decimal_places=1, null=True)""",
    "migration": """AlterField('m', '«int|dec|real|bool|date|stamp|uuid»', <field>);
        AlterField('m', 'text', CharField(max_length=«4|5|20», null=True));
        AddField('m', 'x', field('T', «default=<=T>|db_default=<=T>|db_default=V(<=T>)|db_default=V(str(<=T>))»));
        AddField('m', 'x', field('array', «default|db_default»=<=array>));
        AddField('m', 'x', GeneratedField(expression=<T>, output_field=field('T'), db_persist=True));
        AddConstraint('m', CheckConstraint(condition=<test>, name='c'));
        AddConstraint('m', UniqueConstraint(«Lower|Upper»(«'text'|Trim('text')»)«|.desc()», name='c'));
        AddConstraint('m', UniqueConstraint(fields=['T'], name='c', «include=['id']|condition=<test>»));
        AddConstraint('m', UniqueConstraint(fields=['T'«|, 'parent'»], name='c', nulls_distinct=«True|False|False»));
        AddIndex('m', Index(«F('T').desc(nulls_last=True)|OpClass(Lower('text'), 'text_pattern_ops')», name='c'));
        AddIndex('m', «BTreeIndex(fields=['T'], fillfactor=50|GinIndex('json'», name='c'))""",
}
FOR_EACH_TYPE = ["«Coalesce|NullIf|Greatest|Least»(<T>, <T>)", "Case(When(<test>, then=<T>), default=<T>)"]
SCALARS = [kind for kind in FIELDS if kind not in ("json", "array")]


def field(kind, **options):
    return eval(FIELDS[kind].replace("null=True", "null=True, **options"), NAMES, {"options": options})


def generate(random, symbol, depth=3):
    """T stands for the same type throughout a production."""
    if symbol.startswith("="):
        return repr(random.choice(CONSTANTS[symbol[1:]]))
    if symbol in FIELDS and (depth <= 0 or random.random() < 0.25):
        is_column = symbol == "json" or random.random() < 0.7
        return f"F('{symbol}')" if is_column else f"V({generate(random, '=' + symbol)})"
    is_generic = symbol in SCALARS and random.random() < 0.2
    text = random.choice(FOR_EACH_TYPE if is_generic else GRAMMAR[symbol].split(";"))
    text = re.sub(r"\n *", " ", text).strip()
    text = re.sub("«(.*?)»", lambda match: random.choice(match[1].split("|")), text)
    text = re.sub(r"\bT(?![a-zA-Z])", symbol if is_generic else random.choice(SCALARS), text)
    return re.sub(r"<(=?\w+)>", lambda match: generate(random, match[1], depth - 1), text)


def run(code, **names):
    return eval(code, NAMES | names | {"field": field})


def random_rows(random, count):
    """With enough rows, each column has NULL and every constant."""
    rows = [{"id": number, "parent_id": random.choice([None, 1, number])} for number in range(1, count + 1)]
    for kind in FIELDS:
        values = [None, None, *CONSTANTS[kind]]
        values += random.choices(values, k=max(count - len(values), 0))
        for row, value in zip(rows, random.sample(values, count), strict=True):
            row[kind] = value
    return rows

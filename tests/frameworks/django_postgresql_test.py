"""With compatibility=postgresql, Django has PostgreSQL's result or names what it refuses.

RQ_COMMIT_SEED is the seed of the random queries, writes and migrations, and RQ_ROUNDS multiplies their number.
"""

import collections
import datetime
import itertools
import random
import re
import sys
import unittest

from application import run_tests
from django.contrib.postgres import constraints, fields, functions, operations
from django.core.exceptions import EmptyResultSet, FullResultSet, ImproperlyConfigured
from django.db import (
    DataError,
    Error,
    IntegrityError,
    NotSupportedError,
    ProgrammingError,
    connections,
    migrations,
    models,
)
from django.db.migrations.state import ProjectState
from django.db.models.functions import Cast, Lower, Now, Upper
from django.test import override_settings
from django_grammar import FIELDS, field, generate, random_rows, run
from django_reference import BOTH, ROUNDS, SEED, databases, is_refusal, migrate, outcome, rolled_back, same

EXAMPLES = {  # which a short run seldom generates
    "query": [
        "rows.values_list(Greatest(V(Decimal(2)), 'dec'))",
        "rows.filter(bool=W(Q(text__iexact='a'), 'bool')).values_list('id')",
        "rows.values_list(LessThan(W(Q(text__startswith='a'), 'bool'), True))",
        "rows.aggregate(x=ArrayAgg(Cast(F('json__b'), CharField()), order_by=['date', 'id'])).values()",
        "rows.order_by('children__id', 'id').values_list('id')",
        "rows.values_list(Cast('real', IntegerField()), Cast('dec', IntegerField()), Cast('json__b', TextField()))",
        "rows.values_list(Window(Sum(100 / F('int'), filter=Q(int__gt=0))))",
        "rows.order_by().values('dec').union(rows.order_by().values(x=V(Decimal('2.675')))).order_by('dec')",
    ],
    "write": ["rows.update(array=['long'], dec=F('dec') / 2)"],
    "migration": [
        "AddConstraint('m', UniqueConstraint(fields=['parent'], name='c', nulls_distinct=False))",
        "AddConstraint('m', UniqueConstraint(fields=['bool'], name='c', include=['id']))",
        "AddField('m', 'x', field('bool', db_default=V('false')))",
    ],
}


def table(name, *more, kinds=FIELDS, **options):
    parent = models.ForeignKey(f"app.{name}", models.SET_NULL, null=True, db_constraint=False, related_name="children")
    columns = [("id", models.AutoField(primary_key=True)), ("parent", parent), *((one, field(one)) for one in kinds)]
    return migrations.CreateModel(name, [*columns, *more], options)


def create(name, aliases, *more, **options):
    for alias in aliases:
        state = migrate(alias, ProjectState(), table(name, *more, **options))
    return state.apps.get_model("app", name)


def rows_of(alias):
    return Row.objects.using(alias).order_by("id")


def verdict(code, action):
    """The outcome's category, or None after printing a difference."""
    try:
        expected = outcome(action, "reference")
    except EmptyResultSet, FullResultSet, TypeError:  # Django cannot compile it for PostgreSQL
        return "invalid"
    if isinstance(expected, ProgrammingError):
        return "invalid"
    actual = outcome(action, "default")
    if same(expected, actual):
        return "same error" if isinstance(actual, Error) else "same"
    if is_refusal(actual):
        return "refused"
    # SQL leaves open whether an operand that the result does not need is evaluated, and so whether it fails.
    errors = [type(one) for one in (expected, actual) if isinstance(one, Error)]
    if errors == [DataError] and re.search(r"Case|Coalesce|NullIf|Subquery|filter|exclude|Q\(|\[:", code):
        print("evaluated by only one database:", code)
        return "unneeded operand"
    while isinstance(expected, list | tuple) and isinstance(actual, list | tuple):
        pairs = itertools.zip_longest(expected, actual, fillvalue="no row")
        expected, actual = next(pair for pair in pairs if not same(*pair))
    print(f"{code}\n  PostgreSQL: {expected!r:.200}\n  rqlite++: {actual!r:.200}")
    return None


def judge(symbol, count, action, floor):
    codes = [generate(random.Random(f"{SEED} {symbol} {number}"), symbol) for number in range(count * ROUNDS)]
    for code in EXAMPLES[symbol]:
        assert verdict(code, action(code)) == "same", code
    verdicts = collections.Counter(verdict(code, action(code)) for code in codes)
    print(f"seed {SEED}:", dict(verdicts))
    assert not verdicts[None] and verdicts["unneeded operand"] <= 1 + len(codes) // 2000
    assert verdicts["same"] >= floor * len(codes)


def test_random_queries():
    judge("query", 700, lambda code: lambda alias: list(run(code, rows=rows_of(alias))), 0.9)


def test_random_writes():
    def action(code):
        def write(alias):
            run(code, rows=rows_of(alias))
            return list(rows_of(alias).values_list(*FIELDS, "parent", Cast("dec", models.FloatField())))

        return rolled_back(write)

    judge("write", 100, action, 0.6)


def test_random_migrations():
    def action(code):
        def change(alias):
            with connections[alias].cursor() as cursor:
                cursor.execute("DROP TABLE IF EXISTS app_m")
            operation, rows = run(code), random_rows(random.Random(SEED + code), 12)
            state = migrate(alias, ProjectState(), table("m"))
            is_constraint = isinstance(operation, migrations.AddConstraint)
            results = insert(alias, state, rows[: 0 if is_constraint else 5])
            state = migrate(alias, state, operation)
            state = migrate(alias, state, migrations.AlterField("m", "id", models.IntegerField(primary_key=True)))
            if not isinstance(operation, migrations.AlterField):
                results += insert(alias, state, rows)
            if is_constraint:
                results += insert(alias, migrate(alias, state, migrations.RemoveConstraint("m", "c")), rows)
            stored = state.apps.get_model("app.m").objects.using(alias).order_by("id").values_list()
            return next(filter(is_refusal, results), None) or [*results, *stored]

        return change

    judge("migration", 20, action, 0.5)


def insert(alias, state, rows):
    objects = state.apps.get_model("app.m").objects
    return [outcome(lambda alias, row=row: objects.using(alias).create(**row).pk, alias) for row in rows]


def test_other_aliases_keep_the_meaning_of_sqlite():
    model = create("shared", [*BOTH, "file"], kinds=["text", "date"])
    for alias in ("default", "plain", "file", "reference"):
        rows, expected = model.objects.using(alias), alias in BOTH
        rows.bulk_create([model(text="Über", date="2024-05-01"), model(text="a")])
        assert rows.filter(text__iexact="über").exists() == expected
        assert rows.filter(text="a", text__startswith="A").exists() != expected
        assert (rows.earliest("date").date is not None) == expected
        too_long = outcome(rolled_back(lambda alias: model.objects.using(alias).update(text="x" * 13)), alias)
        assert isinstance(too_long, DataError) == expected


def test_an_unknown_value_of_the_option_is_rejected():
    with unittest.TestCase().assertRaisesRegex(ImproperlyConfigured, "must be postgresql or sqlite"):
        type(connections["default"])({"OPTIONS": {"compatibility": "oracle"}})


def test_older_and_imported_rows_are_found():
    model = create("old", ["plain"], kinds=["int", "text", "json"])
    model.objects.using("plain").create(int=2**40, text="x" * 20, json={"é": "ü"})
    model.objects.using("plain").create(json=models.expressions.RawSQL("""'{"é": "ü"}'""", []))
    assert model.objects.get(int=2**40, int__gt=2**39, text="x" * 20).pk == 1
    assert model.objects.filter(json={"é": "ü"}, json__é="ü", json__has_key="é").count() == 2
    assert list(model.objects.values_list("json__é").distinct()) == [("ü",)]


def test_timestamps_match_in_each_stored_spelling():
    model = create("spellings", BOTH, kinds=["stamp"])
    texts = [f"2024-05-01 12:00:00{end}" for end in ("", ".000", ".000000", ".000001", ".120", ".120000", ".120001")]
    for alias, text in itertools.product(BOTH, texts):
        model.objects.using(alias).create(stamp=models.expressions.RawSQL("%s", [text]))
    for stamp in set(model.objects.values_list("stamp", flat=True)):
        many = [stamp + datetime.timedelta(days) for days in range(201)]
        tests = dict.fromkeys(("exact", "gt", "gte", "lt", "lte"), stamp) | {"in": many, "range": [stamp, stamp]}
        for name, value in tests.items():
            rows = model.objects.filter(**{f"stamp__{name}": value}).order_by("id").values("id")
            assert same(*(list(rows.using(alias)) for alias in BOTH)), (name, stamp)


def test_regular_expressions():
    model = create("patterns", BOTH, kinds=["text"])
    for alias in BOTH:
        model.objects.using(alias).bulk_create(model(text=text) for text in [None, *"aAü1٣²_ \v\x1c\xa0\u2003\u212a:"])
    patterns = r"a|[Aa] a|(?:A|a) s|[Kk] \w \W \s \S [\S] [^\s\S] [\D] [[:digit:]_] [:a:] \x41 (?i)Ü [(?:] ^[\w-]{1,9}$"
    for pattern in patterns.split():
        rows = model.objects.order_by("id").values_list(models.Q(text__regex=pattern))
        assert same(*(list(rows.using(alias)) for alias in BOTH)), pattern


def test_a_new_type_fires_no_trigger():
    trigger = 'CREATE TRIGGER "a 100% b" AFTER UPDATE OF dec ON app_fired BEGIN UPDATE app_fired SET int = int + 1; END'
    state = migrate("default", ProjectState(), table("fired", kinds=["int", "dec"]), migrations.RunSQL([trigger]))
    rows = state.apps.get_model("app.fired").objects
    rows.create(int=0, dec="12.46")
    with unittest.TestCase().assertRaises(DataError):
        too_small = models.DecimalField(max_digits=1, decimal_places=0, null=True)
        migrate("default", state, migrations.AlterField("fired", "dec", too_small), atomic=False)
    for new, value in ((models.DecimalField(max_digits=3, decimal_places=1, null=True), 12.5), (field("int"), 13)):
        state = migrate("default", state, migrations.AlterField("fired", "dec", new))
        assert rows.values_list("int", "dec").get() == (0, value)
    rows.update(dec=1)
    assert rows.get().int == 1


def test_lookups_and_orders_use_their_indexes():
    keys = [
        ["text"],
        ["date"],
        ["stamp"],
        ["dec"],
        ["uuid"],
        ["int", "time"],
        [Upper("text")],
        [Lower("text")],
        ["json__a"],
    ]
    model = create("indexed", ["default"], indexes=[models.Index(*key, name=f"i{n}") for n, key in enumerate(keys)])
    searches = """text__startswith='a*'; text__iexact='Ü'; Exact(Lower('text'), 'ü'); date__lt=Now(); json__a='x';
        stamp__lt=Now() - datetime.timedelta(30); stamp__year=2024; id__in=range(999); text__in=range(999);
        dec__in=range(999); uuid__in=range(999); dec=1; int=2**40; stamp='2024-05-01 00:00Z';
        stamp__gt='2024-05-01 00:00Z'"""
    for code in searches.split(";"):
        plan = run(f"rows.filter({code})", rows=model.objects).explain()
        assert "SEARCH app_indexed" in plan, (code, plan)
    for order in (["date"], ["-date", "-id"], ["date", "id"], [Lower("text")]):
        assert "TEMP B-TREE" not in model.objects.order_by(*order).explain(), order
    assert "TEMP B-TREE" not in model.objects.filter(int=1).order_by("time").explain()


def test_long_lists():
    rows, ids = Row.objects, range(2, 100_002)
    others = rows.count() - 1
    assert rows.filter(id__in=ids).count() == len(rows.in_bulk(ids)) == others
    for kind in ("text", "dec", "uuid"):
        assert same(*(list(rows_of(alias).exclude(**{f"{kind}__in": range(300)}).values("id")) for alias in BOTH))
    model = create("many", ["default"], kinds=[])
    count = 100_000 if ROUNDS > 1 else 2_000  # which is above the limit on the depth of an expression
    with connections["default"].cursor() as cursor:
        cursor.execute("INSERT INTO app_many SELECT value, value FROM json_each(%s)", [str(list(range(count)))])
    assert sum(one.parent.pk == one.pk for one in model.objects.prefetch_related("parent")) == count
    assert model.objects.filter(id__in=ids).delete()[0] == count - 2


def test_defaults_of_the_database_can_be_looked_up():
    defaults = {
        "created": models.DateTimeField(db_default=Now()),
        "expires": models.DateTimeField(db_default=Now() + datetime.timedelta(30)),
        "day": models.DateField(db_default=Now()),
        "token": models.UUIDField(db_default=functions.RandomUUID()),
        "admin": models.BooleanField(db_default=models.Value("false")),
    }
    model = create("defaults", ["default"], *defaults.items())
    model.objects.create()
    with connections["default"].cursor() as cursor:
        cursor.execute("INSERT INTO app_defaults DEFAULT VALUES")
    for row in model.objects.values(*defaults):
        assert model.objects.filter(**row).count() == 1 and row["admin"] is False
        assert (row["expires"] - row["created"], row["day"]) == (datetime.timedelta(30), row["created"].date())


def test_now_is_local_without_time_zone_support():
    with override_settings(USE_TZ=False):
        expected, actual = (rows_of(alias).values_list(Now(), flat=True)[0] for alias in BOTH)
    assert abs(actual - expected) < datetime.timedelta(minutes=10)


def test_validation_agrees_with_the_constraint():
    for condition in (models.Q(json__isnull=True), models.Q(text__iexact="ü"), ~models.Q(text__contains="ü")):
        models.CheckConstraint(condition=condition, name="c").validate(Row, Row(text="Ü"))


def test_rounding_keeps_an_exact_decimal():
    state = migrate(
        "default",
        ProjectState(),
        table("exact", ("x", models.DecimalField(max_digits=30, decimal_places=18)), kinds=[]),
    )
    rows = state.apps.get_model("app.exact").objects
    rows.create(x="1.5")
    rows.update(x=models.F("x") + 1)
    assert rows.filter(x="2.5").exists()
    assert run("rows.values_list(Round(F('id') + 2**53)).get()", rows=rows) == (2**53 + 1,)
    to_text = migrations.AlterField("exact", "x", models.TextField())  # it would lose the trailing zeros
    assert is_refusal(outcome(lambda alias: migrate(alias, state, to_text), "default"))


def test_only_conflicts_are_ignored():
    model = create("conflicts", BOTH, ("count", models.PositiveIntegerField(unique=True)))
    for alias in BOTH:
        objects = model.objects.using(alias)
        objects.bulk_create([model(count=1), model(count=1)], ignore_conflicts=True)
        assert objects.count() == 1
        with unittest.TestCase().assertRaises(IntegrityError):
            objects.bulk_create([model(count=-1)], ignore_conflicts=True)


def test_refusals_name_the_construct():
    state = migrate("default", ProjectState(), operations.TrigramExtension(), table("r"))
    migrate("default", state, operations.AddIndexConcurrently("r", models.Index("int", name="r")), atomic=False)
    names = vars(operations) | vars(constraints) | vars(fields) | vars(functions) | {"rows": Row.objects}
    refused = {
        "DISTINCT ON": "rows.distinct('int')",
        "union() of a date": "rows.values('date').union(rows.values('stamp'))",
        "IndexTransform": "rows.filter(array__0='a')",
        "ExtractWeekDay": "rows.values_list(ExtractWeekDay('date') * 2)",
        "Unaccent": "rows.filter(text__unaccent='a')",
        "Search": "rows.filter(text__search='a')",
        "Trigram": "rows.filter(text__trigram_similar='a')",
        "TransactionNow": "rows.values_list(TransactionNow())",
        "contained_by": "rows.filter(json__contained_by={})",
        "JSON arrays": "rows.order_by('json')",
        r"\b": r"rows.filter(text__regex=r'\ba')",
        "REGEXP_REPLACE": "rows.values_list(Func('text', V('a'), V('b'), function='regexp_replace'))",
        "RANDOM": "rows.values_list(Func(function='random', output_field=FloatField()))",
        "constant integer": "rows.order_by(V(1).asc())",
        "in a constraint": "AddConstraint('r', CheckConstraint(condition=Q(json__contains={'a': [1]}), name='x'))",
        "in index expressions": "AddIndex('r', Index(Reverse('text'), name='x'))",
        "in CHECK": "AddConstraint('r', CheckConstraint(condition=Q(text=Reverse('text')), name='x'))",
        "in partial index": "CreateModel('x', [('t', TextField())], "
        "{'indexes': [Index(fields=['t'], condition=Q(t=Reverse('t')), name='x')]})",
        "in generated": "AddField('r', 'x', GeneratedField(expression=Reverse('text'), output_field=TextField(), "
        "db_persist=True))",
        "NaN": "rows.update(real=float('nan'))",
        "15 significant": "AddField('r', 'x', DecimalField(max_digits=20, decimal_places=0, default=10**17 + 1))",
        "ArrayField": "AddField('r', 'x', ArrayField(DateField(), null=True))",
        "HStoreField": "AddField('r', 'x', HStoreField(null=True))",
        "DateRangeField": "AddField('r', 'x', DateRangeField(null=True))",
        "deferrable": "AddConstraint('r', UniqueConstraint(fields=['int'], name='x', deferrable=Deferrable.DEFERRED))",
        "ExclusionConstraint": "AddConstraint('r', ExclusionConstraint(name='x', expressions=[('int', '=')]))",
        "NOT VALID": "AddConstraintNotValid('r', CheckConstraint(condition=Q(int=1), name='x'))",
    }
    for name, code in refused.items():
        with unittest.TestCase().assertRaisesRegex(NotSupportedError, re.escape(name) + ".*compatibility=postgresql"):
            result = run(code, **names)
            list(result) if code.startswith("rows") else migrate("default", state, result)


if __name__ == "__main__":
    with databases():
        Row = create("row", BOTH)
        for name in BOTH:
            rows_of(name).bulk_create(Row(**row) for row in random_rows(random.Random(SEED), 24))
        try:
            run_tests("Django and PostgreSQL", globals())
        except SystemExit as end:  # the cluster would print its logs
            status = end.code
    sys.exit(status)

#!/usr/bin/env python3
"""An imported check gives the server the verdict of PostgreSQL: true, false or NULL. RQ_ROUNDS sets the patterns."""

import json
import os
import random
import re
import sys

from harness import COMMIT_SEED, Cluster, run_tests
from postgresql_test import IMPORT, check_refused, imported, pg_dump, psql

sys.path.insert(0, IMPORT)
from pgimport.characters import CLASSES
from pgimport.patterns import Pattern
from pgimport.validation import compiled
from pgimport.values import literal

ROUNDS = int(os.environ.get("RQ_ROUNDS", 100))
LETTERS = "aabAkKsiI01_- .\n\n\r\v\\'[]{$éÉßſİıǅǆΣςσ\u212a\u0663\u093f\u0301\u00a0\u2003漢😀"
ESCAPES = r"\d \D \s \S \w \W \n \. \\ \B \b \- \] \u00e9 \x41".split()
MEMBERS = [*ESCAPES, *"a-z A-Z 0-9 à-ÿ Ǆ-ǅ !-- ^ & ~".split(), *(f"[:{name}:]" for name in CLASSES)]
RARE = r"\y \1 (?=a) [[:upper:]] [[.a.]] a{,2} a{01} (?n) \101 [[:<:]]".split()
VERDICT = """CREATE FUNCTION accepts(sql text) RETURNS boolean LANGUAGE plpgsql
  AS 'BEGIN EXECUTE sql; RETURN true;
  EXCEPTION WHEN integrity_constraint_violation OR string_data_right_truncation THEN RETURN false; END';"""
TEXTS = ["", "a", "ab", "AB", "éb", "Éb", "xab", " ab ", "ab\n", "é"]
ARRAYS = [("{}", "[]"), ("{1}", "[1]"), ("{{1,2},{3,4}}", "[[1,2],[3,4]]")]
DOCUMENTS = ["{}", "[]", "1", "1.5", '"a"', "true", "false", "null"]
OTHER_CHECKS = [
    *(
        ("text", check, TEXTS)
        for check in """octet_length(v) = 2; left(v, 1) = 'é'; right(v, 2) = 'ab'; substr(v, 2) = 'b';
        substring(v FROM 2 FOR 1) = 'b'; position('b' IN v) = 2; starts_with(v, 'a'); trim(LEADING 'x' FROM v) = 'ab';
        trim(TRAILING FROM v) = v; (v = 'a')::int + num_nulls(v, v) = 1; regexp_like(v, 'b$'); v = lower(v);
        upper(v) ~ '^É'; (v ~ 'a') IS NULL; v ~ '^\\w{2,64}$'""".split(";")
    ),
    ('text COLLATE "C"', "v = lower(v)", TEXTS),
    ("char(4)", "v ~ '^.b  $'", TEXTS),
    *(("text", check, [*"aAkKsſ\u212a"]) for check in ("v ~ '^(a|[aA])$'", "v ~* '^(k|s)$'", "v ~ '[a-z]|[Kk]'")),
    ("varchar(2)", "v <> 'a'", TEXTS),
    ("citext", "v ~ '^[aé]b$'", TEXTS),
    ("slug", "v <> 'a'", TEXTS),
    ("int[]", "cardinality(v) > 0", ARRAYS),
    ("int[]", "array_length(v, 1) = 2", ARRAYS),
    *(("jsonb", f"jsonb_typeof(v) = '{kind}'", DOCUMENTS) for kind in ("object", "number", "string", "boolean")),
]


def create(database, script, locale="C.UTF-8"):
    psql("postgres", f"CREATE DATABASE {database} TEMPLATE template0 LC_CTYPE '{locale}'")
    psql(database, script)
    return pg_dump(database)


def load(node, dump, *options):
    """Returns the report."""
    with imported("", dump, *options) as (done, path):
        assert done.returncode == 0, done.stderr
        assert node.json("POST", "/db/load", path.read_bytes()) == {"results": []}
    return done.stderr.decode()


def accepts(node, statements):
    errors = [result.get("error") for result in node.json("POST", "/db/execute", statements)["results"]]
    assert all("constraint failed" in error for error in errors if error), set(errors)
    return [not error for error in errors]


def compare(database, cases, *options):
    """Each table has the rows that PostgreSQL accepts before it is dumped. Returns the cases that were left out."""
    script = VERDICT + "CREATE EXTENSION citext; CREATE DOMAIN slug AS varchar(9) CHECK (VALUE ~ '^[a-z]+$');"
    create(database, script + "".join(f"CREATE TABLE t{i} (v {c[0]} CHECK ({c[1]}));" for i, c in enumerate(cases)))
    rows = [(i, *(v if isinstance(v, tuple) else (v, v))) for i, case in enumerate(cases) for v in [None, *case[2]]]
    script = "".join(f"SELECT accepts({literal(f'INSERT INTO t{i} VALUES ({literal(v)})')});" for i, v, _ in rows)
    expected = psql(database, f"BEGIN; {script} COMMIT").split()
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        report = load(node, pg_dump(database), *options)
        verdicts = accepts(node, [[f"INSERT INTO t{i} VALUES (?)", value] for i, _, value in rows])
    assert "carried over, because" not in report, report
    omitted = {int(i) for i in re.findall(r"note: t(\d+)\.v: the (?:constraint|check) .* not carried over", report)}
    for (i, value, _), verdict, wanted in zip(rows, verdicts, expected, strict=True):
        assert i in omitted or verdict == (wanted == b"t"), (COMMIT_SEED, cases[i][:2], value, wanted)
    return [cases[i][1] for i in omitted]


def random_pattern(dice, depth=0):
    parts = []
    for _ in range(dice.choice([1, 1, 2, 3])):
        members = "".join(dice.choice(dice.choice([MEMBERS, LETTERS])) for _ in range(dice.randint(1, 3)))
        atoms = [dice.choice(LETTERS), dice.choice(ESCAPES), ".", f"[{members}]", f"[^{members}]"]
        if depth < 2:
            atoms.append(f"({dice.choice(['', '?:'])}{random_pattern(dice, depth + 1)}|{dice.choice(['', 'a', 'é'])})")
        repetition = dice.choice([""] * 6 + "* + ? +? {2} {0,2} {1,} {0}".split())
        parts.append(dice.choice(RARE if dice.random() < 0.01 else atoms) + repetition)
    return dice.choice(["", "^", "^", r"\A"]) + "".join(parts) + dice.choice(["", "$", "$", r"\Z"])


def random_check(dice):
    operator = dice.choice(["~", "~", "!~", "~*", "~*", "!~*", "ILIKE", "NOT ILIKE", "SIMILAR TO", "NOT SIMILAR TO"])
    if "~" in operator:
        return operator, dice.choice(["", "", "", "(?i)"]) + random_pattern(dice)
    parts = [*LETTERS.replace("\\", ""), *["%", "_"] * 12, *r"\_ \\ (a|é) [a-z_]+ [^%] | \d ^".split()]
    return operator, "".join(dice.choices(parts, k=dice.randint(1, 3)))


def test_random_patterns():
    dice = random.Random(COMMIT_SEED)
    checks = [random_check(dice) for _ in range(ROUNDS)]
    script = VERDICT.replace("integrity_constraint_violation", "invalid_regular_expression")
    script += "".join(f"SELECT accepts($q$SELECT '' {operator} {literal(text)}$q$);" for operator, text in checks)
    cases = []
    for (operator, text), is_valid in zip(checks, psql("postgres", script).split(), strict=True):
        letters = dice.choice([LETTERS, text + text.swapcase() + "\n"])
        texts = [*LETTERS, *("".join(dice.choices(letters, k=dice.randrange(5))) for _ in range(25))]
        if is_valid == b"t":
            cases.append(("text", f"v {operator} {literal(text)}", texts))
    omitted = compare("patterns", cases)
    print(f"     {len(cases)} patterns, of which {len(omitted)} were left out")
    assert len(cases) - len(omitted) > ROUNDS * 0.6, omitted


def test_other_checks():
    assert not compare("others", OTHER_CHECKS, "--for=sqlalchemy", "--compatibility=postgresql")


def test_classes_contain_the_characters_of_postgresql():
    """In blocks whose letters are the same in Unicode 13 to 16, because libc, RE2 and Python each have a version."""
    blocks = [(1, 0x362), (0x370, 0x86F), (0x900, 0xBFF), (0xE00, 0xE7F), (0x1680, 0x169F), (0x1E00, 0x24FF)]
    text = "".join(chr(code) for first, last in [*blocks, (0x3000, 0x30FF)] for code in range(first, last + 1))
    create("classes", "")
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        for source in (f"[^[:{name}:]]" for name in CLASSES):
            wanted = json.loads(
                psql("classes", f"SELECT to_json(regexp_replace({literal(text)}, '{source}', '', 'g'))")
            )
            re2 = Pattern(source, False).re2
            (result,) = node.json("POST", "/db/query", [["SELECT regexp_replace(?, ?, '')", text, re2]])["results"]
            assert result["values"][0][0] == wanted == compiled(re2).sub("", text), source


def test_a_check_that_cannot_hold_does_not_fail_the_import():
    script = r"""CREATE TABLE t (v text, w text, n int,
          CONSTRAINT by_locale CHECK (v !~ '^\w'), CONSTRAINT by_case CHECK (v = lower(v)),
          CONSTRAINT slow CHECK (w !~ '^(a+)+$'), CONSTRAINT large CHECK (v !~ '(a{40}){40}'),
          CONSTRAINT unenforced CHECK (n <> 7));
        INSERT INTO t VALUES ('É', repeat('a', 60) || '!', 1);
        ALTER TABLE t ADD CONSTRAINT violated CHECK (n > 1) NOT VALID, ADD CONSTRAINT holds CHECK (n < 9) NOT VALID;
        CREATE TABLE ids (id uuid DEFAULT gen_random_uuid())"""
    dump = create("ascii", script, "C")
    dump = dump.replace(b"<> 7))", b"<> 7)) NOT ENFORCED").replace(b"gen_random_uuid", b"uuidv7")  # of PostgreSQL 18
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        report = load(node, dump, "--for=django", "--compatibility=postgresql")
        omitted = set(re.findall(r"the constraint (\w+) was not", report))
        assert omitted == {"by_locale", "by_case", "slow", "large", "violated", "unenforced"}, report
        assert accepts(node, ["UPDATE t SET n = 7", "UPDATE t SET n = 9"]) == [True, False]
        node.execute("ALTER TABLE t DROP CONSTRAINT holds", "UPDATE t SET n = 9", "INSERT INTO ids DEFAULT VALUES")
        assert node.rows("SELECT length(id), substr(id, 13, 1) FROM ids") == [[32, "7"]]


def test_an_index_serves_the_application_that_it_was_imported_for():
    script = "CREATE TABLE t (id serial PRIMARY KEY, v text); CREATE UNIQUE INDEX one ON t (lower(v));"
    dump = create("names", script + "INSERT INTO t (v) VALUES ('Émile'), ('İΣ'), (NULL)")
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        for options, function in (([], "lower"), (["--compatibility=postgresql"], "unicode_lower")):
            assert ("import with --compatibility" in load(node, dump, "--for=django", *options)) == (not options)
            assert "INDEX one (" in str(node.rows(f"EXPLAIN QUERY PLAN SELECT * FROM t WHERE {function}(v) = 'a'"))
            assert accepts(node, [f"INSERT INTO t (v) VALUES ('{v}')" for v in ("émile", "iσ")]) == [not options] * 2
            assert ('CONSTRAINT "t_pkey"' in str(node.rows("SELECT sql FROM sqlite_schema"))) == bool(options)
    check_refused("", dump.replace(b"\\N", "émile".encode()), "differ only in case", "--compatibility=postgresql")


if __name__ == "__main__":
    run_tests("postgresql_checks", globals())

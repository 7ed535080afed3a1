"""Random tables, the ways in which people create them, and a judge of their behavior that uses only plain SQLite.

A `Schema` is a description from which the SQL is generated. A test edits the description to say what a change should
do, so the expected table never passes through the driver's parser.
"""

import contextlib
import itertools
import re
import sqlite3
from dataclasses import dataclass, field

OTHER_TABLES = ["CREATE TABLE parent(id INTEGER PRIMARY KEY)", "CREATE TABLE log(what)"]
PARENTS = "WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < 99) INSERT INTO parent SELECT i FROM n"
NAMES = ["a", "Bb", "c_1", "desc", "end", "key", "text", "lower", "nocase", "x", "é", "two words", "check"]
CHECKS = {
    "int": ["{0} > 0", "{0} <> 13", "abs({0}) <> 500", "{0} NOT IN (13, 14)", "CASE WHEN {0} = 13 THEN 0 ELSE 1 END"],
    "text": ["{0} <> 'bad'", "length({0}) > 1", "{0} NOT IN ('a, b)', 'bad')", "lower({0}) = {0} COLLATE binary"],
}
PROBES = [None, -1, 13, 14, 500, "bad", "z", "Up", "77", b"\0"]
KEYWORDS = {"check", "two words"}


@dataclass(eq=False)
class Column:
    name: str
    kind: str  # "int" or "text"
    number: int  # makes its values differ from those of other columns
    not_null: bool = False
    default: object = None
    nocase: bool = False
    replaces_null: bool = False
    source: "Column | None" = None  # of a generated column
    length: int = 10
    is_hidden: bool = False  # from Django's model

    def value(self, row):
        return 20 + self.number + 20 * row if self.kind == "int" else f"v{self.number}r{row}"


@dataclass(eq=False)
class Part:
    kind: str  # "check", "unique", "foreign", "index", "unique index" or "trigger"
    columns: list
    name: str = ""
    text: str = ""  # a template, or what follows the columns
    is_declared: bool = False  # in Django's Meta
    of_field: bool = False  # unique=True or db_index=True


@dataclass
class Schema:
    columns: list = field(default_factory=list)
    parts: list = field(default_factory=list)
    options: str = ""
    autoincrement: bool = False
    key_type: str = "INTEGER"
    count: int = 0

    def new_name(self, prefix):
        self.count += 1
        return f"{prefix}{self.count}"

    def new_column(self, dice, names=NAMES):
        name = dice.choice([name for name in names if name not in {column.name for column in self.columns}])
        number = min(set(range(20)) - {column.number for column in self.columns})
        return Column(name, dice.choice(["int", "text"]), number)

    @property
    def ordinary(self):
        return [column for column in self.columns if not column.source]

    def drop(self, column):
        self.columns.remove(column)
        self.parts = [part for part in self.parts if column not in part.columns]


def random_schema(dice, author):
    """With the features that `author` can express."""
    by_hand, schema = author == "hand", Schema(autoincrement=author == "django" or dice.random() < 0.5)
    for _ in range(dice.randint(3, 5)):
        column = schema.new_column(dice, NAMES if by_hand else NAMES[:-3])
        column.not_null = dice.random() < 0.4
        column.default = column.value(3) if dice.random() < 0.3 else None
        column.nocase = column.kind == "text" and dice.random() < 0.4
        column.replaces_null = by_hand and column.not_null and column.default is not None and dice.random() < 0.5
        column.is_hidden = by_hand and dice.random() < 0.1
        schema.columns.append(column)
    for _ in range(dice.randint(3, 8)):
        schema.parts.append(_random_part(dice, schema, author))
    if by_hand:
        if dice.random() < 0.3:
            source = dice.choice(schema.columns)
            schema.columns.append(Column("computed", "text", 19, source=source, is_hidden=True))
        schema.options = dice.choice(["", "", "STRICT", "WITHOUT ROWID", "STRICT, WITHOUT ROWID"])
        schema.autoincrement &= "ROWID" not in schema.options
    if not schema.autoincrement and (author == "import" or by_hand and dice.random() < 0.5):
        schema.key_type = "INT"
    return schema


def _random_part(dice, schema, author):
    by_hand, columns = author == "hand", dice.sample(schema.columns, dice.choice([1, 1, 2]))
    kind = dice.choice(["check", "check", "unique", "foreign", "index", "unique index"] + ["trigger"] * by_hand)
    needs_name = author in ("django", "import") or kind in ("index", "unique index", "trigger")
    part = Part(kind, columns, schema.new_name("n") if needs_name or dice.random() < 0.5 else "")
    if kind == "foreign" and (columns[0].kind != "int" or author == "django"):
        part.kind = kind = "check"
    if kind == "check":
        templates = [dice.choice(CHECKS[column.kind][: None if by_hand else 2]) for column in columns]
        part.text = " AND ".join(text.replace("{0}", f"{{{at}}}") for at, text in enumerate(templates))
    elif kind == "unique":
        part.text = "ON CONFLICT REPLACE" if author in ("hand", "sqlalchemy") and dice.random() < 0.3 else ""
    elif kind == "foreign":
        part.columns = columns[:1]
        part.text = dice.choice(["", "ON DELETE CASCADE", "ON DELETE SET NULL DEFERRABLE INITIALLY DEFERRED"])
    elif kind == "trigger":
        part.text = " || ".join(f"quote(NEW.{{{at}}})" for at in range(len(columns)))
    else:
        forms = ["({0})", "({0} DESC)", "({0}) WHERE {0} IS NOT NULL"] + ["(lower({0}))"] * (columns[0].kind == "text")
        forms += ["({0} COLLATE nocase)", "(CAST({0} AS text) desc)"] * by_hand
        part.text = dice.choice(forms if len(columns) == 1 else ["({0}, {1})", "({0}) WHERE {1} IS NOT NULL"])
    part.is_declared = bool(part.name) and kind in ("check", "unique") and (author == "django" or dice.random() < 0.6)
    part.is_declared &= not any(column.is_hidden for column in columns)
    return part


def quoted(name):
    return '"' + name.replace('"', '""') + '"'


def literal(value):
    return f"'{value}'" if isinstance(value, str) else str(value)


def as_sql(schema, dice=None):
    """With `dice`, it varies the quoting, the comments, the order of clauses and the places of constraints."""
    pick = dice.choice if dice else lambda choices: choices[0]

    def name(text):
        return pick([quoted(text), f"[{text}]", f"`{text}`"] + [text, text] * (text not in KEYWORDS))

    def joined(words):
        gaps = [" ", " ", " ", "\n\t", " /* UNIQUE, ( ' */ ", " -- CHECK (a), NOT NULL\n"]
        return "".join(word + pick(gaps) for word in words if word)

    clauses = {column: _clauses(column, name, "STRICT" in schema.options) for column in schema.columns}
    constraints, others = [], []
    for part in schema.parts:
        names = [name(column.name) for column in part.columns]
        if part.kind == "trigger":
            body = f"INSERT INTO log VALUES('{part.name};' || {part.text.format(*names)});"
            others.append(f"CREATE TRIGGER {name(part.name)} AFTER INSERT ON {name('t')} BEGIN {body} END")
        elif "index" in part.kind:
            others.append(joined(["CREATE", part.kind, name(part.name), "ON", name("t")]) + part.text.format(*names))
        else:
            inline = (len(names) == 1 or part.kind == "check") and pick([False, True])
            listed = "" if inline else f"({', '.join(names)})"
            words = {
                "check": ["CHECK", f"({part.text.format(*(pick(['', '', '', 't.']) + one for one in names))})"],
                "unique": [pick(["UNIQUE", "unique"]), listed, part.text],
                "foreign": [
                    listed and "FOREIGN KEY",
                    listed,
                    "REFERENCES",
                    pick(["parent(id)", "[parent]"]),
                    part.text,
                ],
            }[part.kind]
            text = joined((["CONSTRAINT", name(part.name)] if part.name else []) + words)
            owner = pick(part.columns + schema.ordinary[:1] * (part.kind == "check"))
            (clauses[owner] if inline else constraints).append(text)
    elements = [f"id {schema.key_type} NOT NULL PRIMARY KEY{' AUTOINCREMENT' * schema.autoincrement}"]
    if pick([False, True]):
        elements = [f"id {schema.key_type} NOT NULL"]
        constraints.append(f"PRIMARY KEY (id{' AUTOINCREMENT' * schema.autoincrement})")
    for column, own in clauses.items():
        types = ["INTEGER", "INT", "bigint"] if column.kind == "int" else ["TEXT", "Text", "VARCHAR (10)"]
        own = dice.sample(own, len(own)) if dice else own
        elements.append(joined([name(column.name), pick(types[: 2 if "STRICT" in schema.options else 3]), *own]))
    elements += ["".join(pick([", ", ",", " "]) * bool(at) + text for at, text in enumerate(constraints))]
    return [f"CREATE TABLE {name('t')} ({', '.join(filter(None, elements))}) {schema.options}", *others]


def _clauses(column, name, is_strict):
    clauses = ["NOT NULL" + " ON CONFLICT REPLACE" * column.replaces_null] * column.not_null
    clauses += [f"DEFAULT {literal(column.default)}"] * (column.default is not None)
    clauses += ["COLLATE NOCASE"] * column.nocase
    generated = "AS" if is_strict else "GENERATED ALWAYS AS"  # SQLite would take a comment before it for the type
    return clauses + ([f"{generated} ({name(column.source.name)} || ',') STORED"] if column.source else [])


def as_pg_dump(schema):
    types = {("int", False): "integer", ("text", False): "character varying(10)", ("text", True): "public.citext"}
    elements, later = ["id integer NOT NULL"], ["ALTER TABLE ONLY public.t ADD CONSTRAINT t_pkey PRIMARY KEY (id)"]
    later.append(later[0].replace("public.t ", "public.parent ").replace("t_pkey", "parent_pkey"))
    for column in schema.columns:
        default = f" DEFAULT {literal(column.default)}" * (column.default is not None)
        elements.append(
            f"{quoted(column.name)} {types[column.kind, column.nocase]}{default}{' NOT NULL' * column.not_null}"
        )
    for part in schema.parts:
        names = [quoted(column.name) for column in part.columns]
        add = f"ALTER TABLE ONLY public.t ADD CONSTRAINT {part.name}"
        if part.kind == "check":
            elements.append(f"CONSTRAINT {part.name} CHECK (({part.text.format(*names)}))")
        elif part.kind == "unique":
            later.append(f"{add} UNIQUE ({', '.join(names)})")
        elif part.kind == "foreign":
            later.append(f"{add} FOREIGN KEY ({names[0]}) REFERENCES public.parent(id) {part.text}")
        else:
            later.append(f"CREATE {part.kind.upper()} {part.name} ON public.t USING btree {part.text.format(*names)}")
    if schema.autoincrement:
        later.append(
            "ALTER TABLE public.t ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (SEQUENCE NAME public.s)"
        )
    tables = ["CREATE TABLE public.parent (id integer NOT NULL)", f"CREATE TABLE public.t ({', '.join(elements)})"]
    return (
        re.sub("'[^']*'", r"\g<0>::text", ";\n".join([*tables, *later])) + ";\n-- PostgreSQL database dump complete\n"
    )


def statements_of(connection):
    sql = "SELECT sql FROM sqlite_schema WHERE tbl_name = 't' AND sql NOT NULL ORDER BY type <> 'table', rowid"
    return [text for (text,) in connection.execute(sql).fetchall()]


def insert(connection, row, verb="INSERT"):
    connection.execute(
        f"{verb} INTO t({', '.join(map(quoted, row))}) VALUES({', '.join('?' * len(row))})", [*row.values()]
    )


def rows_of(connection, schema):
    names = ["id", *(column.name for column in schema.columns)]
    return connection.execute(
        f"SELECT {', '.join('t.' + quoted(name) for name in names)} FROM t ORDER BY id"
    ).fetchall()


def plain_database(statements):
    connection = sqlite3.connect(":memory:", isolation_level=None)
    for sql in ["PRAGMA foreign_keys=ON", *OTHER_TABLES, PARENTS, *statements]:
        connection.execute(sql)
    return connection


def behavior(statements, schema):
    """What SQLite reports about the table, and what it does with rows that each break one rule."""
    with contextlib.closing(plain_database(statements)) as plain:

        def rows(sql, *parameters):
            return sorted(plain.execute(sql, parameters).fetchall(), key=repr)

        facts = {
            "columns": rows("SELECT name, pk, hidden FROM pragma_table_xinfo('t')"),
            "options": rows("SELECT wr, strict FROM pragma_table_list('t')"),
            "autoincrement": rows("SELECT name FROM sqlite_schema WHERE name = 'sqlite_sequence'"),
            "foreign keys": rows("""SELECT "from", "table", on_delete FROM pragma_foreign_key_list('t')"""),
        }
        ours = {part.name for part in schema.parts if not part.of_field}
        keys = "SELECT seqno, name, desc, upper(coll) FROM pragma_index_xinfo(?) WHERE key"
        indexes = rows("""SELECT name, "unique", partial, origin FROM pragma_index_list('t')""")
        facts["indexes"] = sorted(repr((name * (name in ours), *kind, rows(keys, name))) for name, *kind in indexes)
        first, second = ({"id": row + 1} | {one.name: one.value(row) for one in schema.ordinary} for row in (0, 1))
        plain.execute("BEGIN")
        insert(plain, first)
        for label, row in _probes(first, second):
            plain.execute("SAVEPOINT probe")
            try:
                insert(plain, row)
                facts[label] = repr((rows_of(plain, schema), rows("SELECT * FROM log")))
            except sqlite3.IntegrityError:
                facts[label] = "refused"
            plain.execute("ROLLBACK TO probe")
        return facts


def _probes(first, second):
    yield "a valid row", second
    for name in first.keys() - {"id"}:
        yield f"without {name}", {key: value for key, value in second.items() if key != name}
        for value in [*PROBES, first[name], str(first[name]).upper()]:
            yield f"{name} = {value!r}", second | {name: value}
    for pair in itertools.combinations(first, 2):
        yield f"the same {pair}", second | {name: first[name] for name in pair}

"""Random programs. Each uses a random subset of the features, so that a frequent fault does not hide a rare one."""

import random
from dataclasses import replace

from program import ATOMIC, CONTINUE, ROLLBACK, SKIP, STOP, Program, Statement, Step

HRANA = ("execute", "batch", "sequence")
FORMS = {  # and their kinds of requests
    "v2": HRANA,
    "v3": (*HRANA, "cursor"),
    "ws": (*HRANA, "cursor"),
    "tx": ("request",),
    "session": ("list", "script"),
    "concurrent": ("list", "script"),
    "shell": ("-e", "-f"),
    "console": ("script",),
}
WITH_PARAMETERS = ("execute", "batch", "cursor", "request", "list")

SETTINGS = (
    "foreign_keys foreign_keys foreign_keys recursive_triggers ignore_check_constraints reverse_unordered_selects "
    "case_sensitive_like legacy_alter_table automatic_index trusted_schema cell_size_check"
).split()

TABLES = (
    "CREATE TABLE p(id INTEGER PRIMARY KEY, u UNIQUE{on_conflict}, v NOT NULL{on_conflict} DEFAULT 1 CHECK(v <> 3))",
    "CREATE TABLE c(id INTEGER PRIMARY KEY AUTOINCREMENT, u REFERENCES p(id){action}{deferred}, v)",
    "CREATE TABLE w(id PRIMARY KEY{on_conflict}, u, v) WITHOUT ROWID",
    "CREATE TABLE log(id, u, v)",
)
ROWS = (
    "INSERT INTO p VALUES(1, 1, 1), (2, 2, 2), (4, 'a', 4)",
    "INSERT INTO c VALUES(1, 1, 1), (3, 2, 'A')",
    "INSERT INTO w VALUES(1, 1, 1), (2, 2, 2)",
)
# A ? stands for a value. Each {name} is a method of Generator.
TRIGGERS = (
    "CREATE TRIGGER g1 AFTER INSERT ON p BEGIN INSERT INTO log VALUES(new.id, {counter}, 'end;'); END",
    "CREATE TRIGGER g2 BEFORE {event} ON {table} WHEN (SELECT count(*) FROM p) % 2 BEGIN SELECT RAISE({raised}); END",
    "CREATE TRIGGER g3 AFTER UPDATE ON c WHEN new.v < 4 BEGIN UPDATE c SET v = v + 1 WHERE id = new.id; END",
    "CREATE TRIGGER g4 AFTER DELETE ON p BEGIN DELETE FROM w WHERE id = old.id; "
    "INSERT INTO log SELECT old.id, {counter}, CASE WHEN old.v THEN 1 END; END",
)
TEMPLATES = {  # feature: (weight, statements)
    "read": (
        5,
        "SELECT * FROM {table} ORDER BY 1, 2, 3",
        "SELECT count(*), max(id) FROM {table} WHERE u <> ?",
        "SELECT id FROM c WHERE v LIKE 'a' ORDER BY id",
        "SELECT id, v FROM c",
        "WITH q AS (SELECT id FROM {table}) SELECT count(*) FROM q",
    ),
    "write": (
        9,
        "INSERT{conflict} INTO {table}(id, u, v) VALUES({key}, ?, ?){returning}",
        "INSERT{conflict} INTO {table}(u, v) VALUES(?, ?){returning}",
        "INSERT{conflict} INTO {table}(id, u, v) VALUES({key}, ?, 1), ({key}, ?, ?), ({key}, 2, ?){returning}",
        "INSERT INTO {table}(id, u, v) VALUES({key}, ?, ?) ON CONFLICT DO {upsert}{returning}",
        "INSERT{conflict} INTO {table}(u, v) SELECT id, v FROM p WHERE id < {key} ORDER BY id{returning}",
        "REPLACE INTO {table}(id, u, v) VALUES({key}, ?, ?){returning}",
        "UPDATE{conflict} {table} SET {column} = ? WHERE id = {key}{returning}",
        "UPDATE{conflict} {table} SET {column} = {column} + 1 WHERE id >= {key}{returning}",
        "DELETE FROM {table} WHERE id = {key}{returning}",
        "WITH q(k) AS (VALUES({key})) DELETE FROM {table} WHERE id > (SELECT k FROM q){returning}",
        "DELETE FROM {table}",
    ),
    "constant": (1, "SELECT ?", "VALUES(1, ?)", "SELECT 'a;b' AS \"c;d\", x'00ff', 1.0"),
    "counters": (
        4,
        "SELECT {counter}",
        "SELECT changes(), last_insert_rowid()",
        "INSERT INTO log VALUES({counter}, {counter}, ?)",
        "UPDATE c SET v = {counter} WHERE changes() = 1",
    ),
    "failing": (
        2,
        "SELECT * FROM missing",
        "INSERT INTO missing VALUES(1)",
        "UPDATE p SET missing = 1",
        "SELEC 1",
        "INSERT INTO p VALUES(",
        "SELECT abs(-9223372036854775807 - id) FROM p ORDER BY id DESC",
        "INSERT INTO log SELECT id, json(iif(id > 1, 'x', '1')), 0 FROM p ORDER BY id",
        "INSERT INTO p(id) VALUES('text')",
        "COMMIT AND MORE",
        "BEGIN WRONG",
    ),
    "settings": (3, "PRAGMA {setting}={switch}", "PRAGMA {setting}({switch})", "PRAGMA main.{setting} = {switch}"),
    "read settings": (2, "PRAGMA {setting}", "PRAGMA {setting}", "SELECT * FROM pragma_foreign_keys"),
    "defer": (2, "PRAGMA defer_foreign_keys={switch}", "PRAGMA defer_foreign_keys=ON", "PRAGMA defer_foreign_keys"),
    "query_only": (1, "PRAGMA query_only={switch}", "PRAGMA query_only=OFF", "PRAGMA query_only"),
    "pragmas": (
        2,
        "PRAGMA user_version={key}",
        "PRAGMA user_version",
        "PRAGMA application_id=7",
        "PRAGMA table_info({table})",
        "PRAGMA foreign_key_list(c)",
        "PRAGMA foreign_key_check",
        "PRAGMA journal_mode",
        "PRAGMA encoding",
        "PRAGMA busy_timeout=0",
        "PRAGMA cache_size=-4000",
        "PRAGMA unknown_pragma=1",
        "SELECT name FROM pragma_table_info('{table}') ORDER BY cid",
        "SELECT * FROM pragma_user_version",
    ),
    "ddl": (
        3,
        "CREATE TABLE x(id INTEGER PRIMARY KEY, u, v INT) ",
        "CREATE TABLE IF NOT EXISTS x(id INTEGER PRIMARY KEY, u ANY, v INT) STRICT",
        "CREATE TABLE x AS SELECT id, u, v FROM p ORDER BY id",
        "CREATE UNIQUE INDEX i ON {table}({column})",
        "CREATE VIEW IF NOT EXISTS y AS SELECT id, u, v FROM p",
        "DROP TABLE {table}",
        "DROP TABLE IF EXISTS x",
        "DROP INDEX IF EXISTS i",
        "DROP VIEW y",
        "DROP TRIGGER IF EXISTS g1",
        "ALTER TABLE {table} ADD COLUMN z DEFAULT 5",
        "ALTER TABLE {table} RENAME TO x",
        "ALTER TABLE x RENAME TO p",
        "SELECT name, sql FROM sqlite_schema WHERE name NOT LIKE 'sqlite%' ORDER BY name",
        "REINDEX",
    ),
    "full text": (
        2,
        "INSERT{conflict} INTO f(rowid, v) VALUES({key}, 'a b')",
        "INSERT INTO f VALUES(?)",
        "DELETE FROM f WHERE rowid = {key}",
        "INSERT INTO f(f) VALUES('optimize')",
        "SELECT rowid, v FROM f WHERE f MATCH 'a' ORDER BY rowid",
    ),
    "triggers": (1, *TRIGGERS),
    "vacuum": (1, "VACUUM", "VACUUM", "VACUUM main"),
    "explain": (1, "EXPLAIN QUERY PLAN DELETE FROM log", "EXPLAIN QUERY PLAN COMMIT", "EXPLAIN QUERY PLAN BEGIN"),
}
# What a transaction does with temporary objects. The temporary table log hides the permanent one.
TEMPORARY_TABLES = (
    "CREATE TEMP TABLE s(id INTEGER PRIMARY KEY, u UNIQUE{on_conflict}, v)",
    "CREATE TABLE temp.s(id PRIMARY KEY, u REFERENCES s(id){action}{deferred}, v) WITHOUT ROWID",
    "CREATE TEMP TABLE s AS SELECT id, u, v FROM {table} ORDER BY 1, 2, 3",
)
TEMPORARY_USES = (
    "CREATE TEMP TABLE log(id, u, v)",
    "CREATE TEMP VIEW sv AS SELECT id FROM s UNION SELECT id FROM p",
    "CREATE UNIQUE INDEX si ON s({column})",
    "CREATE TEMP TRIGGER sg AFTER {event} ON {table} BEGIN INSERT INTO s VALUES({key}, {counter}, 1); END",
    "CREATE TRIGGER temp.sg BEFORE {event} ON {table} BEGIN SELECT RAISE({raised}); END",
    "CREATE TEMP TRIGGER sg AFTER INSERT ON s BEGIN DELETE FROM p WHERE id = new.id; END",
    "ALTER TABLE s ADD COLUMN z DEFAULT 5",
    "INSERT{conflict} INTO s(id, u, v) VALUES({key}, {key}, 1), ({key}, {key}, 2){returning}",
    "INSERT{conflict} INTO {table}(u, v) SELECT u, v FROM s ORDER BY 1, 2",
    "DELETE FROM {table} WHERE id IN (SELECT id FROM s)",
    "SELECT * FROM s ORDER BY 1, 2, 3",
    "SELECT * FROM sv ORDER BY 1",
    "SELECT type, name, sql FROM temp.sqlite_schema ORDER BY name",
)
TEMPORARY_DROPS = ("TRIGGER IF EXISTS sg", "VIEW IF EXISTS sv", "TABLE IF EXISTS temp.log", "TABLE s")
# The chance that a program has a feature. Those that TEMPLATES lacks modify statements or steps.
FEATURES = dict.fromkeys(TEMPLATES, 0.3) | {"read": 0.9, "write": 0.95, "counters": 0.5, "settings": 0.5}
FEATURES |= {"transactions": 0.75, "savepoints": 0.4, "conflicts": 0.5, "returning": 0.4, "total_changes": 0.4}
FEATURES |= {"spelling": 0.3, "users": 0.15, "close": 0.3, "foreign keys": 0.4, "vacuum": 0.15, "explain": 0.1}
FEATURES |= {"full text": 0.1, "odd values": 0.2, "temporary": 0.25}
VALUES = (1, 2, 3, 4, 5, 6, 1, 2, 5, None, "a", "A", 2.5)
ODD_VALUES = (0, -1, 2**53 + 1, -(2**62), 1.0, 0.1, "", "1", 'it\'s; "ü" 🙂', "-- /*", "\\<&>")
# /db/request has no connection state: its settings and counters are those of the cluster.
CONNECTION_STATE = {"counters", "settings", "defer", "query_only", "foreign keys", "users", "read settings"}


def literal(value):
    return "NULL" if value is None else "'" + value.replace("'", "''") + "'" if isinstance(value, str) else repr(value)


class Generator:
    def __init__(self, seed, form):
        self.random, self.form = random.Random(seed), form
        self.features = {name for name, chance in FEATURES.items() if self.chance(chance)}
        if form == "tx":
            self.features = self.features - CONNECTION_STATE | {"transactions"}
        if form == "concurrent":
            self.features |= {"transactions"}
        if self.features & {"full text", "explain"}:  # SQLite counts writes to the index; EXPLAIN clears changes()
            self.features -= {"counters"}
        if form == "console":
            self.features -= {"users"}  # its runner uses the browser's login
        self.groups = [group for name, group in TEMPLATES.items() if name in self.features] or [TEMPLATES["write"]]
        self.vias = self.random.sample(FORMS[form], self.random.randint(1, len(FORMS[form])))
        if self.vias == ["sequence"]:  # which returns no rows
            self.vias = ["sequence", "sequence", "execute"]
        self.nodes = self.pick(["leader"], ["follower"], ["leader", "follower"])
        self.values = VALUES + ODD_VALUES * ("odd values" in self.features)
        self.open = set()  # the connections that are probably in a transaction

    def chance(self, probability):
        return self.random.random() < probability

    def pick(self, *choices):
        return self.random.choice(choices)

    def sometimes(self, feature, *choices):
        return self.pick(*choices) if feature in self.features and self.chance(0.4) else ""

    def __getitem__(self, name):
        """Fills a template."""
        match name:
            case "table":
                return self.pick("p", "p", "p", "c", "c", "w", "log", "x" if "ddl" in self.features else "c")
            case "column":
                return self.pick("id", "u", "v")
            case "key":
                return self.random.randint(1, 6)
            case "conflict":
                return self.sometimes("conflicts", " OR ROLLBACK", " OR ABORT", " OR FAIL", " OR IGNORE", " OR REPLACE")
            case "on_conflict":
                return self.sometimes("conflicts", *(f" ON CONFLICT {x}" for x in ("ROLLBACK", "FAIL", "REPLACE")))
            case "returning":
                return self.sometimes("returning", " RETURNING *", " RETURNING id, v")
            case "upsert":
                return self.pick("NOTHING", "UPDATE SET v = excluded.v", "UPDATE SET u = u + 1 WHERE v > 1")
            case "action":
                return self.pick("", "", " ON DELETE CASCADE", " ON DELETE SET NULL ON UPDATE CASCADE")
            case "deferred":
                return self.pick("", " DEFERRABLE INITIALLY DEFERRED")
            case "counter" if "counters" in self.features:
                total = self.sometimes("total_changes", "total_changes()")
                return total or self.pick("changes()", "last_insert_rowid()")
            case "counter":
                return "0"
            case "event":
                return self.pick("INSERT", "UPDATE", "DELETE")
            case "raised":
                return self.pick("IGNORE", "ABORT, 'no'", "FAIL, 'no'", "ROLLBACK, 'no'")
            case "setting":
                return self.pick(*SETTINGS)
            case "switch":
                return self.pick("ON", "1", "true", "'on'", "OFF", "0", "no")
        raise KeyError(name)

    def spelled(self, sql):
        if "spelling" not in self.features or self.chance(0.6):
            return sql
        first, space, rest = sql.partition(" ")
        comments = ("/* COMMIT; */ " + sql, "-- BEGIN;\n" + sql)
        return self.pick(first.lower() + space + rest, f"\n{first}\t{rest}", *comments)

    def plain(self, via):
        """A statement that does not control a transaction."""
        group = self.random.choices(self.groups, [group[0] for group in self.groups])[0]
        sql = self.spelled(self.pick(*group[1:]).format_map(self).strip())
        args = [self.pick(*self.values) for _ in range(sql.count("?"))]
        if via in WITH_PARAMETERS and self.chance(0.5):
            return Statement(sql, tuple(args))
        for value in args:
            sql = sql.replace("?", literal(value), 1)
        return Statement(sql)

    def begin(self):
        return self.pick("BEGIN", "BEGIN", "BEGIN DEFERRED", "BEGIN IMMEDIATE", "BEGIN EXCLUSIVE TRANSACTION")

    def control(self, connection):
        """Mostly one that fits the state of the connection. None: the program has none."""
        inside = (connection in self.open) != self.chance(0.1)
        choices = []
        if "transactions" in self.features:
            choices += ["COMMIT", "COMMIT", "END TRANSACTION", "ROLLBACK"] if inside else [self.begin()] * 2
        if "savepoints" in self.features and (inside or self.form != "tx"):
            name = self.pick("a", "a", "b", "A", '"a"', "[b]")
            choices.append(f"SAVEPOINT {name}")
            if inside:
                choices += [f"SAVEPOINT {name}", f"RELEASE {name}", f"RELEASE SAVEPOINT {name}", f"ROLLBACK TO {name}"]
                choices.append(f"ROLLBACK TRANSACTION TO SAVEPOINT {name}")
        if not choices:
            return None
        statement = Statement(self.spelled(self.pick(*choices)))
        if statement.verb in ("BEGIN", "SAVEPOINT"):
            self.open.add(connection)
        elif statement.kind in ("commit", "end", "rollback") or (statement.verb == "RELEASE" and self.chance(0.5)):
            self.open.discard(connection)
        return statement

    def condition(self, before):
        """On the first `before` steps of a batch."""
        kind = self.pick("ok", "ok", "error", "not", "and", "or", "ok" if self.form == "v2" else "is_autocommit")
        if kind == "not":
            return {"type": kind, "cond": self.condition(before)}
        if kind in ("and", "or"):
            return {"type": kind, "conds": [self.condition(before) for _ in range(self.pick(0, 1, 2, 2))]}
        return {"type": kind} if kind == "is_autocommit" else {"type": kind, "step": self.random.randrange(before)}

    def batch(self, via, statements):
        shape = self.pick("plain", "chain", "random", "transaction" if "transactions" in self.features else "chain")
        if shape == "transaction":  # as client libraries send it
            statements = [Statement(self.begin()), *(self.plain(via) for _ in statements), Statement("COMMIT")]
        out = statements[:1]
        for index, statement in enumerate(statements[1:], 1):
            condition = {"type": "ok", "step": index - 1}
            if shape in ("plain", "random"):
                condition = self.condition(index) if shape == "random" and self.chance(0.6) else None
            out.append(Statement(statement.sql, statement.args, condition))
        if shape == "transaction":
            out.append(Statement("ROLLBACK", (), {"type": "not", "cond": {"type": "ok", "step": len(out) - 1}}))
        return out

    def step(self, connection, node):
        via = self.pick(*self.vias)
        count = self.random.randint(2, 12) if self.form == "shell" else self.pick(1, 1, 1, 2, 3, 4, 6)
        on_error = {
            "session": self.pick(STOP, CONTINUE, ROLLBACK, ATOMIC),
            "concurrent": self.pick(STOP, CONTINUE, CONTINUE, ROLLBACK),
            "shell": self.pick(STOP, SKIP, SKIP),
            "console": self.pick(ROLLBACK, ROLLBACK, ROLLBACK, ATOMIC),
        }.get(self.form, STOP if via == "sequence" else CONTINUE)
        if on_error == ATOMIC and connection in self.open:
            on_error = ROLLBACK
        controls = 0 if on_error == ATOMIC else 0.25
        statements = [(self.chance(controls) and self.control(connection)) or self.plain(via) for _ in range(count)]
        if via in ("sequence", "script", "-e", "-f"):  # in a script it would swallow the next statement
            statements = [Statement(s.sql + ")") if s.sql.endswith("(") else s for s in statements]
        if via in ("batch", "cursor"):
            statements = self.batch(via, statements)
        close = self.form == "shell" or ("close" in self.features and self.chance(0.1))
        if close:
            self.open.discard(connection)
        return Step(connection, node, via, tuple(statements), on_error, close)

    def temporary_steps(self, connection):
        """A transaction with temporary objects, in one request or several."""
        shape = self.step(connection, self.pick(*self.nodes))
        body = [Statement(self.pick(*TEMPORARY_TABLES).format_map(self))]
        for _ in range(self.random.randint(2, 10)):
            use = Statement(self.pick(*TEMPORARY_USES).format_map(self))
            other = self.plain(shape.via)
            body.append(use if self.chance(0.6) or other.sql.endswith("(") else other)
        body += [Statement("DROP " + each) for each in TEMPORARY_DROPS]
        self.open.discard(connection)
        if shape.on_error == ATOMIC:
            return [replace(shape, statements=tuple(body))]
        if self.chance(0.3):
            first, last = sorted(self.random.sample(range(len(body)), 2))
            body[first:last] = [Statement("SAVEPOINT t"), *body[first:last], Statement("ROLLBACK TO t")]
        body = [Statement(self.begin()), *body, Statement(self.pick("COMMIT", "COMMIT", "ROLLBACK"))]
        size = len(body) if shape.close else self.pick(1, 3, len(body))
        return [replace(shape, statements=tuple(body[at : at + size])) for at in range(0, len(body), size)]

    def program(self):
        count = self.pick(1, 2, 2, 3)
        users = [self.pick("all", "query", "execute") if "users" in self.features else "all" for _ in range(count)]
        setup = [*TABLES, *ROWS, *(sql for sql in TRIGGERS if "triggers" in self.features and self.chance(0.6))]
        if "full text" in self.features:
            setup.append("CREATE VIRTUAL TABLE f USING fts5(v)")
        steps, connection = [], 0
        if "foreign keys" in self.features and self.form != "shell":
            on_error = ROLLBACK if self.form == "console" else STOP if self.form == "session" else CONTINUE
            enable = (Statement("PRAGMA foreign_keys=ON"),)
            steps = [Step(c, self.nodes[0], FORMS[self.form][0], enable, on_error) for c in range(count)]
        for _ in range(self.random.randint(1, 3) if self.form == "shell" else self.random.randint(4, 24)):
            if self.chance(0.4):
                connection = self.random.randrange(count)
            if "temporary" in self.features and not self.open and self.chance(0.3):
                steps += self.temporary_steps(connection)
            else:
                steps.append(self.step(connection, self.pick(*self.nodes)))
        return Program(self.form, tuple(users), tuple(sql.format_map(self) for sql in setup), tuple(steps))


def generate(seed, form):
    return Generator(seed, form).program()

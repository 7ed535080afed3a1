"""Creates a table and its indexes. Each part that cannot be translated is left out and reported."""

import contextlib
import re
import sqlite3
from collections.abc import Iterator

from .catalog import Catalog, Index, Table
from .columns import Column, Options
from .expressions import Term, Translator, Untranslatable, require
from .report import Report
from .syntax import Name, after, before, elements, names_in, quoted, unquoted
from .values import INTEGERS, literal

COLLATIONS = {"char": "RTRIM", "citext": "NOCASE"}
ACTIONS = r"( ?ON (UPDATE|DELETE) (CASCADE|RESTRICT|SET NULL|SET DEFAULT))*( ?DEFERRABLE( INITIALLY DEFERRED)?)?"


def exists(db: sqlite3.Connection, name: str) -> bool:
    """Tables, views and indexes share one namespace."""
    query = "SELECT 1 FROM sqlite_schema WHERE type <> 'trigger' AND name = ? COLLATE NOCASE"
    return bool(db.execute(query, (name,)).fetchone())


class NewTable:
    def __init__(self, table: Table, catalog: Catalog, options: Options, report: Report) -> None:
        self.table, self.catalog, self.options, self.report = table, catalog, options, report
        self.indexes = dict(table.indexes)
        self.terms = {
            name: Term(quoted(name), "" if options.chosen_type(table, name) else column.type.kind)
            for name, column in table.columns.items()
        }
        keys = (tokens[2:3] for tokens in table.constraints.values() if tokens[:2] == ["PRIMARY", "KEY"])
        self.key: Name = names_in("".join(next(keys, [])))

    def create(self, db: sqlite3.Connection) -> None:
        columns, constraints = {}, []
        for name, column in self.table.columns.items():
            if not column.generated:
                columns[name] = self._column(name)
                continue
            term = self.terms.pop(name)
            with self._translating("the generated column", column.generated, name) as translator:
                columns[name] = self._generated_column(name, translator)
                self.terms[name] = term
        for name, tokens in self.table.constraints.items():
            if tokens[:1] == ["PRIMARY"] and any(map(self._is_autoincrement, self.key)):
                continue
            if len(tokens) == 2 and tokens[0] == "UNIQUE" and name.endswith(self.options.stack.index_suffixes):
                self.indexes[name] = Index(True, ["btree", tokens[1]])
                continue
            with self._translating(f"the constraint {name}", tokens) as translator:
                sql = f"CONSTRAINT {quoted(name)} {self._constraint(db, tokens, translator)}"
                if len(translator.used) == 1 and self._belongs_to_column(name, *translator.used):
                    columns[translator.used.pop()] += " " + sql
                else:
                    constraints.append(sql)
        parts = [*columns.values(), *constraints]
        db.execute(f"CREATE TABLE {quoted(self.table.name[-1])} (\n  " + ",\n  ".join(parts) + "\n)")

    def create_indexes(self, db: sqlite3.Connection) -> None:
        for name, index in self.indexes.items():
            unique = "UNIQUE " if index.is_unique else ""
            with self._translating(f"the {unique.lower()}index {name}", index.definition) as translator:
                definition, free_name = self._index(index, translator), name
                while exists(db, free_name):
                    free_name += "_"
                if free_name != name:
                    translator.cautions.add(f"the index {name} is named {free_name}")
                db.execute(f"CREATE {unique}INDEX {quoted(free_name)} ON {quoted(self.table.name[-1])} {definition}")

    @contextlib.contextmanager
    def _translating(self, what: str, tokens: list[str], column: str = "") -> Iterator[Translator]:
        translator = Translator(self.catalog, self.options, dict(self.terms))
        try:
            yield translator
            notes = sorted(translator.cautions)
        except Untranslatable:
            notes = [f"{what} was not carried over: {' '.join(' '.join(tokens).split())}"]
        mentioned = names_in(" ".join(before(tokens, ["REFERENCES"])))
        columns = [column] if column else [name for name in self.table.columns if name in mentioned]
        for note in notes:
            for name in columns or [""]:
                self.report.add(self.table, name, note)

    def _belongs_to_column(self, check: str, column: str) -> bool:
        """DROP COLUMN removes a check in the column's definition, but so does an ALTER COLUMN that does not repeat it.
        Tools treat a check with a name of its own as a separate object. PostgreSQL generates the other names."""
        generated = re.escape(f"{self.table.name[-1]}_{column}") + r"(_[0-9a-f]{8})?_check\d*"
        return not self.options.table_checks or bool(re.fullmatch(generated, check))

    def _declared(self, name: str) -> str:
        return self.options.chosen_type(self.table, name) or self.options.usual_type(self.table.columns[name].type)

    def _is_autoincrement(self, name: str) -> bool:
        column = self.table.columns.get(name)
        return bool(column and self.key == (name,) and column.sequence and column.type.kind in INTEGERS)

    def _column(self, name: str) -> str:
        column, declared = self.table.columns[name], self._declared(name)
        if self._is_autoincrement(name):
            return f"{quoted(name)} INTEGER PRIMARY KEY AUTOINCREMENT{self._column_constraints(name)}"
        if self.key == (name,) and declared == "INTEGER":
            declared = "INT"  # an INTEGER PRIMARY KEY would invent a missing value
        sql = f"{quoted(name)} {declared}"
        if column.default:
            with self._translating("the default", column.default, name) as translator:
                sql += " DEFAULT " + translator.default(
                    column.default, Column(name, column.type, declared, self.options)
                )
        return sql + self._column_constraints(name)

    def _generated_column(self, name: str, translator: Translator) -> str:
        column = self.table.columns[name]
        translator.may_round = True
        term = translator.term(column.generated)
        require(term.kind in INTEGERS or column.type.kind not in INTEGERS)  # PostgreSQL would round
        if translator.cautions:
            translator.cautions.add("all values were computed again by SQLite, and can differ from PostgreSQL's")
        if term.kind == "numeric":
            translator.cautions.add("all values were computed again in floating point, so the last digit can differ")
        sql = term.sql
        if column.type.kind == "numeric" and column.type.modifiers:
            sql = f"round({sql}, {column.type.modifiers[-1]})"
        return (
            f"{quoted(name)} {self._declared(name)} GENERATED ALWAYS AS ({sql}) STORED{self._column_constraints(name)}"
        )

    def _column_constraints(self, name: str) -> str:
        column = self.table.columns[name]
        sql = " NOT NULL" if column.not_null else ""
        if collation := COLLATIONS.get(column.type.kind):
            sql += f" COLLATE {collation}"
        if column.type.labels:
            sql += f" CHECK ({quoted(name)} IN ({', '.join(map(literal, column.type.labels))}))"
        for check in column.checks:
            with self._translating("the check of its domain", check, name) as translator:
                require(name in self.terms)
                translator.columns = {"VALUE": self.terms[name]}
                sql += f" CHECK ({translator.term(check).sql})"
        return sql

    def _column_list(self, group: str) -> str:
        require(all(name in self.terms for name in names_in(group)))
        return f"({quoted(*names_in(group))})"

    def _constraint(self, db: sqlite3.Connection, tokens: list[str], translator: Translator) -> str:
        require("VALID" not in tokens)  # NOT VALID: existing rows may violate it
        match tokens:
            case ["CHECK", group, *_]:
                return f"CHECK ({translator.term([group]).sql})"
            case (
                ["PRIMARY", "KEY", group, *_]
                | ["UNIQUE", "NULLS", "NOT", "DISTINCT", group, *_]
                | ["UNIQUE", group, *_]
            ):
                self._check_uniqueness(tokens, translator)
                return ("UNIQUE " if tokens[0] == "UNIQUE" else "PRIMARY KEY ") + self._column_list(group)
            case ["FOREIGN", "KEY", group, "REFERENCES", name, keys, *rest] if path := names_in(name):
                parent = self.catalog.tables.get(path)
                require((parent and not parent.partition_of) or exists(db, path[-1]))
                if rest[:2] == ["MATCH", "FULL"]:
                    rest = rest[2:]
                    if len(names_in(group)) > 1:
                        translator.cautions.add("the foreign key accepts a mix of NULL and other values")
                require(re.fullmatch(ACTIONS, " ".join(rest)))
                self.report.general.add(
                    "foreign keys are enforced only if the nodes run with -fk, or the connection enables them"
                )
                reference = f"REFERENCES {quoted(path[-1])} ({quoted(*names_in(keys))})"
                return " ".join(["FOREIGN KEY", self._column_list(group), reference, *rest])
        raise Untranslatable

    def _check_uniqueness(self, tokens: list[str], translator: Translator) -> None:
        if "DEFERRABLE" in tokens:
            translator.cautions.add("uniqueness is checked after each row, and cannot be deferred")
        if "DISTINCT" in tokens:
            translator.cautions.add("NULLS NOT DISTINCT was not carried over, so NULL may repeat")

    def _index(self, index: Index, translator: Translator) -> str:
        require(len(index.definition) > 1 and unquoted(index.definition[0]) in ("btree", "hash"))
        self._check_uniqueness(index.definition, translator)
        keys = []
        for tokens in elements(index.definition[1]):
            is_call = len(tokens) > 1 and tokens[1][0] == "("
            keys.append(translator.term(tokens[: 1 + is_call]).sql + (" DESC" if "DESC" in tokens else ""))
            if "COLLATE" in tokens:
                translator.cautions.add("the collation of an index was not carried over")
        condition = after(index.definition, "WHERE")
        return f"({', '.join(keys)})" + (f" WHERE {translator.term(condition).sql}" if condition else "")

"""Creates a table and its indexes. Each part that cannot be translated is left out and reported."""

import contextlib
import re
import sqlite3
from collections.abc import Iterator
from dataclasses import dataclass

from .catalog import Catalog, Index, Table
from .checks import CheckTranslator
from .columns import Column, Options
from .dump import Refusal
from .expressions import NOT_ROUNDED, Term, Translator, Untranslatable, require
from .report import Danger, Report
from .syntax import Name, after, before, elements, names_in, quoted, unquoted
from .validation import objection
from .values import INTEGERS, literal

COLLATIONS = {"char": "RTRIM", "citext": "NOCASE"}
UNICODE_CASE = re.compile(r"\bunicode_(lower|upper)\(")
ACTIONS = r"( ?ON (UPDATE|DELETE) (CASCADE|RESTRICT|SET NULL|SET DEFAULT))*( ?DEFERRABLE( INITIALLY DEFERRED)?)?"
ASCII_UNIQUENESS = "uniqueness ignores only the case of ASCII letters; add a unique index on unicode_lower(COLUMN)"


def exists(db: sqlite3.Connection, name: str) -> bool:
    """Tables, views and indexes share one namespace."""
    query = "SELECT 1 FROM sqlite_schema WHERE type <> 'trigger' AND name = ? COLLATE NOCASE"
    return bool(db.execute(query, (name,)).fetchone())


@dataclass(frozen=True)
class Check:
    name: str  # empty for that of a domain
    tokens: list[str]
    condition: str
    translator: Translator
    column: str  # that has the domain


def check_title(name: str) -> str:
    return f"the constraint {name}" if name else "the check of its domain"


class NewTable:
    def __init__(self, table: Table, catalog: Catalog, options: Options, report: Report) -> None:
        self.table, self.catalog, self.options, self.report = table, catalog, options, report
        self.indexes = dict(table.indexes)
        self.terms = {
            name: Term(
                quoted(name),
                "" if options.chosen_type(table, name) else column.type.kind,
                column.collation,
                column.type.length,
            )
            for name, column in table.columns.items()
        }
        keys = (name for name, tokens in table.constraints.items() if tokens[:2] == ["PRIMARY", "KEY"])
        self.key_name = next(keys, "")
        self.key: Name = names_in("".join(table.constraints.get(self.key_name, [])[2:3]))
        self._columns: dict[str, str] = {}  # their definitions
        self._named_checks = dict.fromkeys(table.columns, "")  # last, because SQLite applies a name to later checks too
        self._constraints: list[str] = []
        self._pending: list[Check] = []  # added only if the imported rows satisfy them

    def create(self, db: sqlite3.Connection) -> None:
        for name, column in self.table.columns.items():
            if column.generated:
                term = self.terms.pop(name)
                with self._translating(Danger.DATA, "the generated column", column.generated, name) as translator:
                    self._columns[name] = self._generated_column(name, translator)
                    self.terms[name] = term
            else:
                self._columns[name] = self._column(name)
            for check in column.checks if name in self.terms else []:
                self._check("", ["CHECK", *check], name)
        for name, tokens in self.table.constraints.items():
            if tokens[:1] == ["PRIMARY"] and any(map(self._is_autoincrement, self.key)):
                continue
            if "ENFORCED" in tokens:  # NOT ENFORCED
                self._omit(Danger.MINOR, f"the constraint {name}", tokens)
            elif tokens[:1] == ["CHECK"]:
                self._check(name, tokens)
            elif len(tokens) == 2 and tokens[0] == "UNIQUE" and name.endswith(self.options.stack.index_suffixes):
                self.indexes[name] = Index(True, ["btree", tokens[1]])
            else:
                with self._translating(Danger.RULES, f"the constraint {name}", tokens) as translator:
                    self._constraints.append(f"CONSTRAINT {quoted(name)} {self._constraint(db, tokens, translator)}")
        db.execute(self._definition())

    def create_indexes(self, db: sqlite3.Connection) -> None:
        for name, index in self.indexes.items():
            unique, danger = ("UNIQUE ", Danger.RULES) if index.is_unique else ("", Danger.MINOR)
            with self._translating(danger, f"the {unique.lower()}index {name}", index.definition) as translator:
                definition, free_name = self._index(index, translator), name
                while exists(db, free_name):
                    free_name += "_"
                if free_name != name:
                    self._note(Danger.MINOR, f"the index {name} is named {free_name}", index.definition)
                try:
                    db.execute(
                        f"CREATE {unique}INDEX {quoted(free_name)} ON {quoted(self.table.name[-1])} {definition}"
                    )
                except sqlite3.IntegrityError as error:
                    if not UNICODE_CASE.search(definition):
                        raise
                    raise Refusal(
                        f"{error}; PostgreSQL's locale has other rules for case, so change the values that differ "
                        "only in case, or import without --compatibility"
                    ) from None

    def add_pending_checks(self, db: sqlite3.Connection) -> None:
        """Edits the stored definition, as https://sqlite.org/lang_altertable.html#otheralter describes. Creating the
        table has already changed the schema version in this transaction."""
        for check in self._pending:
            if reason := objection(db, self.table.name[-1], check.condition):
                self._omit(Danger.RULES, check_title(check.name), check.tokens, check.column, f", because {reason}")
            else:
                self._add_check(check)
        if self._pending:
            db.execute("PRAGMA writable_schema = ON")
            update = "UPDATE sqlite_schema SET sql = ? WHERE type = 'table' AND name = ?"
            db.execute(update, (self._definition(), self.table.name[-1]))
            db.execute("PRAGMA writable_schema = RESET")

    def _definition(self) -> str:
        parts = [*(sql + self._named_checks[name] for name, sql in self._columns.items()), *self._constraints]
        return f"CREATE TABLE {quoted(self.table.name[-1])} (\n  " + ",\n  ".join(parts) + "\n)"

    @contextlib.contextmanager
    def _translating(self, danger: Danger, what: str, tokens: list[str], column: str = "") -> Iterator[Translator]:
        translator = Translator(self.catalog, self.options, dict(self.terms))
        try:
            yield translator
        except Untranslatable:
            self._omit(danger, what, tokens, column)
        else:
            for caution in translator.cautions:
                self._note(danger, caution, tokens, column)

    def _omit(self, danger: Danger, what: str, tokens: list[str], column: str = "", why: str = "") -> None:
        self._note(danger, f"{what} was not carried over{why}: {' '.join(' '.join(tokens).split())}", tokens, column)

    def _note(self, danger: Danger, note: str, tokens: list[str], column: str = "") -> None:
        mentioned = names_in(" ".join(before(tokens, ["REFERENCES"])))
        columns = [column] if column else [name for name in self.table.columns if name in mentioned]
        for name in columns or [""]:
            self.report.add(danger, self.table, name, note)

    def _check(self, name: str, tokens: list[str], column: str = "") -> None:
        """With a column, the check is that of its domain."""
        for kind in (Translator, CheckTranslator):
            translator = kind(self.catalog, self.options, {"VALUE": self.terms[column]} if column else self.terms)
            try:
                check = Check(name, tokens, translator.term(tokens[1:2]).sql, translator, column)
            except Untranslatable:
                continue
            is_recomputed = column and self.table.columns[column].generated
            if kind is CheckTranslator or "VALID" in tokens or is_recomputed or UNICODE_CASE.search(check.condition):
                self._pending.append(check)
            else:
                self._add_check(check)
            return
        self._omit(Danger.RULES, check_title(name), tokens, column)

    def _add_check(self, check: Check) -> None:
        sql = (f"CONSTRAINT {quoted(check.name)} " if check.name else "") + f"CHECK ({check.condition})"
        used = check.translator.used
        if check.column:
            self._columns[check.column] += " " + sql
        elif len(used) == 1 and self._belongs_to_column(check.name, *used):
            self._named_checks[min(used)] += " " + sql
        else:
            self._constraints.append(sql)
        for caution in check.translator.cautions:
            self._note(Danger.WRITES, caution, check.tokens, check.column)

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
            named = f"CONSTRAINT {quoted(self.key_name)} " if self.options.means_postgresql else ""
            return f"{quoted(name)} INTEGER {named}PRIMARY KEY AUTOINCREMENT{self._column_constraints(name)}"
        if self.key == (name,) and declared == "INTEGER":
            declared = "INT"  # an INTEGER PRIMARY KEY would invent a missing value
        sql = f"{quoted(name)} {declared}"
        if column.default:
            with self._translating(Danger.WRITES, "the default", column.default, name) as translator:
                sql += " DEFAULT " + translator.default(
                    column.default, Column(name, column.type, declared, self.options)
                )
        return sql + self._column_constraints(name)

    def _generated_column(self, name: str, translator: Translator) -> str:
        column = self.table.columns[name]
        translator.may_round = True
        term = translator.term(column.generated)
        require(term.kind in INTEGERS or column.type.kind not in INTEGERS)  # PostgreSQL would round
        if translator.cautions or UNICODE_CASE.search(term.sql):
            translator.cautions.add("all values were computed again by SQLite, and can differ from PostgreSQL's")
        if term.kind == "numeric":
            translator.cautions.add("all values were computed again in floating point, so the last digit can differ")
        sql = term.sql
        if column.type.kind == "numeric" and column.type.modifiers:
            sql = f"round({sql}, {column.type.modifiers[-1]})"
            if column.type.modifiers[-1] < 0:  # which SQLite takes for 0
                translator.cautions.add(NOT_ROUNDED)
        return (
            f"{quoted(name)} {self._declared(name)} GENERATED ALWAYS AS ({sql}) STORED{self._column_constraints(name)}"
        )

    def _column_constraints(self, name: str) -> str:
        column = self.table.columns[name]
        sql = " NOT NULL" if column.not_null else ""
        if collation := COLLATIONS.get(column.type.kind):
            sql += f" COLLATE {collation}"
        if column.type.length and self.options.follows_sqlalchemy_dialect:
            sql += f" CHECK (length({quoted(name)}) BETWEEN 0 AND {column.type.length})"
        if column.type.labels:
            sql += f" CHECK ({quoted(name)} IN ({', '.join(map(literal, column.type.labels))}))"
        return sql

    def _column_list(self, group: str) -> str:
        require(all(name in self.terms for name in names_in(group)))
        return f"({quoted(*names_in(group))})"

    def _constraint(self, db: sqlite3.Connection, tokens: list[str], translator: Translator) -> str:
        require("VALID" not in tokens)  # NOT VALID: existing rows may violate it
        match tokens:
            case (
                ["PRIMARY", "KEY", group, *_]
                | ["UNIQUE", "NULLS", "NOT", "DISTINCT", group, *_]
                | ["UNIQUE", group, *_]
            ):
                self._check_uniqueness(tokens, translator)
                self._check_equality(group)
                return ("UNIQUE " if tokens[0] == "UNIQUE" else "PRIMARY KEY ") + self._column_list(group)
            case ["FOREIGN", "KEY", group, "REFERENCES", name, keys, *rest] if path := names_in(name):
                parent = self.catalog.tables.get(path)
                has_namesake = any(other[-1:] == path[-1:] and other != path for other in self.catalog.tables)
                require((parent and not parent.partition_of) or (exists(db, path[-1]) and not has_namesake))
                if rest[:2] == ["MATCH", "FULL"]:
                    rest = rest[2:]
                    if len(names_in(group)) > 1:
                        translator.cautions.add("the foreign key accepts a mix of NULL and other values")
                require(re.fullmatch(ACTIONS, " ".join(rest)))
                self.report.remark(
                    Danger.RULES,
                    "foreign keys are enforced only if the nodes run with -fk, or the connection enables them",
                )
                reference = f"REFERENCES {quoted(path[-1])} ({quoted(*names_in(keys))})"
                return " ".join(["FOREIGN KEY", self._column_list(group), reference, *rest])
        raise Untranslatable

    def _check_uniqueness(self, tokens: list[str], translator: Translator) -> None:
        if "DEFERRABLE" in tokens:
            translator.cautions.add("uniqueness is checked after each row, and cannot be deferred")
        if "DISTINCT" in tokens:
            translator.cautions.add("NULLS NOT DISTINCT was not carried over, so NULL may repeat")

    def _check_equality(self, keys: str) -> None:
        """Reports the unique columns that accept values which PostgreSQL takes for duplicates."""
        names = {unquoted(key[0]) for key in elements(keys)}
        for name in names & self.table.columns.keys():
            column = self.table.columns[name]
            if column.type.kind == "citext":
                self.report.add(Danger.RULES, self.table, name, ASCII_UNIQUENESS)
            elif column.collation and "pg_catalog" not in column.collation:  # built-in collations are deterministic
                self.report.add(Danger.RULES, self.table, name, f"uniqueness ignores the collation {column.collation}")

    def _index(self, index: Index, translator: Translator) -> str:
        require(len(index.definition) > 1 and unquoted(index.definition[0]) in ("btree", "hash"))
        self._check_uniqueness(index.definition, translator)
        if index.is_unique:
            self._check_equality(index.definition[1])
        keys = []
        for tokens in elements(index.definition[1]):
            is_call = len(tokens) > 1 and tokens[1][0] == "("
            keys.append(translator.term(tokens[: 1 + is_call]).sql + (" DESC" if "DESC" in tokens else ""))
            if "COLLATE" in tokens:
                translator.cautions.add("the collation of an index was not carried over")
        condition = after(index.definition, "WHERE")
        return f"({', '.join(keys)})" + (f" WHERE {translator.term(condition).sql}" if condition else "")

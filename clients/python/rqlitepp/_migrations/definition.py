"""Splits the SQL of a table and its indexes, so that a migration can change one part and repeat the others. Pure.

Names that are compared are unquoted and in upper case: see folded(). All other text stays as it was written, except
for comments outside of parentheses.
"""

import copy
import itertools
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Self

from .._protocol.statement import _TOKEN, _tokens, _unquoted, folded

_TABLE_CONSTRAINTS = ("CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN")
_CLAUSES = ("CONSTRAINT", "PRIMARY", "NOT", "NULL", "UNIQUE", "CHECK", "DEFAULT", "COLLATE", "REFERENCES", "AS")
_AFFINITIES = {"INTEGER": "INT", "TEXT": "CHAR|CLOB|TEXT", "BLOB": "BLOB|^$", "REAL": "REAL|FLOA|DOUB", "NUMERIC": ""}
_STRICT_TYPES = {"INTEGER": "BOOL", "TEXT": "DATE|TIME|JSON", "REAL": "NUMERIC|DECIMAL", "ANY": ""}
_LITERAL = re.compile(r"(?ai)DEFAULT [( ]*([-+]?[\d.]+(e[-+]?\d+)?|x?('[^']*')+|TRUE|FALSE|NULL)[) ]*")
_BEFORE_OPERAND = re.compile(
    r"(?ai)[-(,.+*/%<>=&|~]|AND|OR|NOT|IS|FROM|LIKE|GLOB|MATCH|REGEXP|ESCAPE|BETWEEN|CASE|WHEN|THEN|ELSE|WHERE"
)

# The kinds that can be declared on a column or on the table. A FOREIGN KEY has the keyword "REFERENCES".
CONSTRAINTS = ("PRIMARY", "UNIQUE", "CHECK", "REFERENCES")


@dataclass(frozen=True)
class Column:
    name: str  # as written
    type: str
    clauses: tuple[tuple[str, str], ...]  # the keyword ("NULL" also for NOT NULL) and the whole text of each

    @classmethod
    def parse(cls, definition: str) -> Self:
        terms = list(_terms(definition))
        words = [term.strip().upper() for term in terms] + [""]
        parts = [["", ""]]  # the type, then the clauses
        current = parts[0]
        for at, word in enumerate(words[1:-1], 1):
            continues = at > 1 and words[at - 1] in ("NOT", "ALWAYS", "SET", "-", "+")
            is_value = current[0] == words[at - 1] == "DEFAULT"
            if (word, words[at + 1]) == ("GENERATED", "ALWAYS"):
                word = "AS"
            if word == "DEFERRABLE" or (word, words[at + 1]) == ("NOT", "DEFERRABLE"):  # other clauses may intervene
                current = next((part for part in reversed(parts) if part[0] == "REFERENCES"), current)
                terms[at] = " " + terms[at].strip()
            elif word in _CLAUSES and not continues and not is_value:
                constraint_name = parts.pop()[1] if parts[-1][0] == "CONSTRAINT" else ""
                current = ["NULL" if word == "NOT" else word, constraint_name]
                parts.append(current)
            current[1] += terms[at]
        return cls(terms[0].strip(), parts[0][1].strip(), tuple((keyword, text.strip()) for keyword, text in parts[1:]))

    def __str__(self) -> str:
        return " ".join(filter(None, [self.name, self.type, *(text for _, text in self.clauses)]))

    def clause(self, keyword: str) -> str:
        return " ".join(text for own, text in self.clauses if own == keyword)

    def with_clause(self, keyword: str, text: str) -> Self:
        """An empty `text` removes the clause."""
        others = tuple(clause for clause in self.clauses if clause[0] != keyword)
        return replace(self, clauses=(*others, (keyword, text)) if text else others)

    def with_not_null(self, not_null: bool) -> Self:
        """A NOT NULL that stays keeps its name and its conflict clause."""
        return self if not_null == self.is_not_null else self.with_clause("NULL", "NOT NULL" if not_null else "")

    def is_equivalent(self, other: "Column") -> bool:
        return (self.type, sorted(self.clauses)) == (other.type, sorted(other.clauses))

    def is_stored_like(self, other: "Column") -> bool:
        """Whether rows and indexes are the same under both definitions."""
        keywords = ("PRIMARY", "UNIQUE", "COLLATE", "AS")
        return self.affinity == other.affinity and all(self.clause(word) == other.clause(word) for word in keywords)

    @property
    def key(self) -> str:
        return _unquoted(self.name)

    @property
    def plain_name(self) -> str:
        """Without quotes, but in its own case."""
        quote = self.name[-1]
        return self.name[1:-1].replace(quote * 2, quote) if quote in "\"'`]" else self.name

    @property
    def affinity(self) -> str:
        return _first_match(_AFFINITIES, self.type)

    @property
    def is_not_null(self) -> bool:
        return "NOT" in _words(self.clause("NULL"))

    @property
    def has_literal_default(self) -> bool:
        return _LITERAL.fullmatch(self.clause("DEFAULT")) is not None

    @property
    def constraints(self) -> list["Constraint"]:
        return [Constraint(keyword, text, self.key) for keyword, text in self.clauses if keyword in CONSTRAINTS]


@dataclass(frozen=True)
class Constraint:
    keyword: str
    text: str
    column: str = ""  # whose definition contains it; empty for a table constraint

    @staticmethod
    def parse(table_constraint: str) -> "Constraint":
        return _table_constraints(table_constraint)[0]

    @property
    def name(self) -> str:
        first, *rest = _tokens(self.text)
        return _unquoted(rest[0]) if first.upper() == "CONSTRAINT" else ""

    @property
    def columns(self) -> tuple[str, ...]:
        """Those that a CHECK uses, or those of a key in their order."""
        if self.keyword == "CHECK":
            return tuple(sorted(names_in(_first_group(self.text))))
        return (self.column,) if self.column else listed_columns(_first_group(self.text))

    @property
    def parent(self) -> tuple[str, tuple[str, ...]]:
        """The table that a foreign key refers to, and its columns if they are given."""
        terms = [term.strip() for term in _terms(self.text)] + [""]
        at = _words(self.text).index("REFERENCES")
        return _unquoted(terms[at + 1]), listed_columns(terms[at + 2]) if terms[at + 2][:1] == "(" else ()

    @property
    def signature(self) -> tuple[object, ...]:
        """Equal for two spellings of a constraint, whatever their names, conflict clauses and actions."""
        if self.keyword == "CHECK":
            return self.keyword, _without_redundant_parentheses(normalized(_first_group(self.text)))
        return self.keyword, self.columns, self.parent[0] if self.keyword == "REFERENCES" else ""

    @property
    def has_autoincrement(self) -> bool:
        return "AUTOINCREMENT" in map(str.upper, _tokens(self.text))


@dataclass(frozen=True)
class Index:
    sql: str
    name: str
    table: str
    is_unique: bool
    definition: str  # the columns in parentheses, and any WHERE clause

    @classmethod
    def parse(cls, sql: str) -> Self:
        terms, words = list(_terms(sql)), _words(sql)
        on = words.index("ON")
        name, table = _unquoted(terms[on - 1].strip()), _unquoted(terms[on + 1].strip())
        return cls(sql, name, table, words[1] == "UNIQUE", "".join(terms[on + 2 :]))

    @property
    def plain_columns(self) -> tuple[str, ...]:
        """Empty if it has an expression, a collation, a descending column or a WHERE clause."""
        tokens = [token for token in _tokens(self.definition) if token.upper() != "ASC"]
        return tuple(map(_unquoted, tokens[1::2])) if re.fullmatch(r"\(,*\)", "".join(tokens[::2])) else ()

    def uses(self, column: str) -> bool:
        return column in names_in(self.definition) or column in self.plain_columns


class Table:
    def __init__(self, create_table: str, indexes: Iterable[str] = (), triggers: Iterable[str] = ()) -> None:
        """The table has no columns if `create_table` is empty."""
        self.columns: dict[str, Column] = {}
        self.table_constraints: list[Constraint] = []
        self.indexes = {index.name: index for index in map(Index.parse, indexes)}
        self.triggers = list(triggers)
        self.options = {word for word in _after_first_group(create_table) if word in ("STRICT", "WITHOUT")}
        for element in _elements(_first_group(create_table)):
            if _words(element)[0] in _TABLE_CONSTRAINTS:
                self.table_constraints += _table_constraints(element)
            else:
                self.put(Column.parse(element))

    def copy(self) -> Self:
        return copy.deepcopy(self)

    def definition(self) -> str:
        """What follows the name in CREATE TABLE."""
        elements = [*map(str, self.columns.values()), *(constraint.text for constraint in self.table_constraints)]
        options = ", ".join(sorted(self.options)).replace("WITHOUT", "WITHOUT ROWID")
        # Django's introspection splits at a comma and a space, and SQLAlchemy's needs a line for each column.
        return ("(\n\t" + ", \n\t".join(elements) + "\n) " + options).strip()

    def column(self, name: str) -> Column | None:
        return self.columns.get(folded(name))

    def put(self, column: Column) -> None:
        self.columns[column.key] = column

    def with_type(self, column: Column, type_name: str) -> Column:
        """A STRICT table accepts only six type names."""
        column = replace(column, type=type_name)
        if "STRICT" not in self.options or type_name.upper() == "INT":
            return column
        is_ambiguous = column.affinity == "NUMERIC"
        return replace(column, type=_first_match(_STRICT_TYPES, type_name) if is_ambiguous else column.affinity)

    @property
    def constraints(self) -> list[Constraint]:
        """Those of the columns come first."""
        return [one for column in self.columns.values() for one in column.constraints] + self.table_constraints

    @property
    def primary_key(self) -> Constraint | None:
        return next((one for one in self.constraints if one.keyword == "PRIMARY"), None)

    def named(self, name: str) -> list[Constraint]:
        return [one for one in self.constraints if name and one.name == folded(name)]

    def like(self, constraint: Constraint) -> list[Constraint]:
        return [one for one in self.constraints if one.signature == constraint.signature]

    def has_check(self, name: str) -> bool:
        return [one.keyword for one in self.named(name)] == ["CHECK"]

    def add(self, constraint: Constraint) -> None:
        if column := self.columns.get(constraint.column):
            self.put(replace(column, clauses=(*column.clauses, (constraint.keyword, constraint.text))))
        else:
            self.table_constraints.append(constraint)

    def remove(self, constraints: Iterable[Constraint | None]) -> None:
        for constraint in filter(None, list(constraints)):
            if column := self.columns.get(constraint.column):
                clauses = list(column.clauses)
                clauses.remove((constraint.keyword, constraint.text))
                self.put(replace(column, clauses=tuple(clauses)))
            else:
                self.table_constraints.remove(constraint)

    def add_autoincrement(self) -> None:
        """Does nothing unless the primary key is the rowid, or would be with the type INTEGER."""
        key = self.primary_key
        if not key or key.has_autoincrement or len(key.columns) > 1 or "WITHOUT" in self.options:
            return
        if self.columns[key.columns[0]].affinity != "INTEGER" or "DESC" in _words(key.text):
            return
        self.remove([key])
        self.put(replace(self.columns[key.columns[0]], type="INTEGER"))
        group = _first_group(key.text)
        before, _, after = key.text.rpartition(group) if group else (key.text, "", "")
        self.add(replace(key, text=f"{before}{group[:-1]} AUTOINCREMENT{group[-1:]}{after}"))

    def remove_autoincrement(self) -> None:
        if (key := self.primary_key) and key.has_autoincrement:
            self.remove([key])
            text = _TOKEN.sub(lambda token: "" if token[0].upper() == "AUTOINCREMENT" else token[0], key.text)
            self.add(replace(key, text=text.strip()))

    def drop_column(self, key: str) -> None:
        """As in PostgreSQL, the constraints and indexes that use the column go with it."""
        self.remove(one for one in self.constraints if key in one.columns)
        # A CHECK in its definition can be about other columns.
        self.table_constraints += [replace(one, column="") for one in self.columns.pop(key).constraints if one.columns]
        self.indexes = {name: index for name, index in self.indexes.items() if not index.uses(key)}


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def normalized(sql: str) -> list[str]:
    """The tokens, without differences in case and quoting."""
    return [token if token[0] == "'" else _unquoted(token) for token in _tokens(sql)]


def unparenthesized(sql: str) -> str:
    """Without the parentheses around the whole expression."""
    sql = sql.strip()
    while sql[:1] == "(" and len(list(_terms(sql))) == 1:
        sql = sql[1:-1].strip()
    return sql


def names_in(expression: str) -> set[str]:
    """The columns that it uses. A keyword can also be a column's name, so the position of a word decides."""
    tokens = ["(", *_tokens(expression), ")"]
    return {
        _unquoted(token)
        for before, token, after in zip(tokens, tokens[1:], tokens[2:], strict=False)
        if _BEFORE_OPERAND.fullmatch(before)
        and re.match(r'[^\W\d]|["`[]|[^\0-\x7f]', token)
        and token.upper() not in ("NOT", "NULL", "CASE", "WHEN", "IN", "BETWEEN", "DISTINCT")
        and after[0] not in "(.'"  # a function, a table, or the x of a BLOB
    }


def listed_columns(group: str) -> tuple[str, ...]:
    """Of a key, such as (a, b COLLATE NOCASE DESC)."""
    return tuple(_unquoted(next(token for token in _tokens(one) if token != "(")) for one in _elements(group))


def without_qualifier(definition: str, table: str) -> str:
    """A CHECK may write TABLE.COLUMN, which is an error while the table has another name."""
    tokens = [token for token in _TOKEN.finditer(definition) if token[1]]
    for at in reversed(range(2, len(tokens) - 1)):
        if tokens[at + 1][1] == "." and _unquoted(tokens[at][1]) == folded(table):
            first = at - 2 if tokens[at - 1][1] == "." else at  # main.TABLE.COLUMN
            definition = definition[: tokens[first].start()] + " " + definition[tokens[at + 1].end() :].lstrip(" ")
    return definition


def _first_match(patterns: dict[str, str], type_name: str) -> str:
    return next(name for name, pattern in patterns.items() if re.search(pattern, type_name.upper()))


def _without_redundant_parentheses(tokens: list[str]) -> str:
    """Those around one token, and around the whole expression."""
    kept: list[str] = []
    for token in tokens:
        if token == ")" and kept[-2:-1] == ["("]:
            del kept[-2]
        else:
            kept.append(token)
    return unparenthesized(" ".join(kept))


def _table_constraints(element: str) -> list[Constraint]:
    """The commas between table constraints are optional."""
    parts: list[list[str]] = []
    for term, word in zip(_terms(element), _words(element), strict=True):
        if word in _TABLE_CONSTRAINTS:
            name = parts.pop()[1] if parts and parts[-1][0] == "CONSTRAINT" else ""
            parts.append(["REFERENCES" if word == "FOREIGN" else word, name])
        parts[-1][1] += term
    return [Constraint(keyword, text.strip()) for keyword, text in parts if keyword != "CONSTRAINT"]


def _first_group(sql: str) -> str:
    return next((term.strip() for term in _terms(sql) if term.strip()[0] == "("), "")


def _after_first_group(sql: str) -> list[str]:
    return list(itertools.dropwhile(lambda word: word[0] != "(", _words(sql)))[1:]


def _elements(group: str) -> list[str]:
    """The parts between the commas of a parenthesized list."""
    elements = [""]
    for term in _terms(group[1:-1]):
        if term.strip() == ",":
            elements.append("")
        else:
            elements[-1] += term
    return list(filter(None, elements))


def _words(sql: str) -> list[str]:
    return [term.strip().upper() for term in _terms(sql)]


def _terms(sql: str) -> Iterator[str]:
    """Tokens and parenthesized groups. One that follows white space or a comment starts with a space."""
    depth = begin = end = 0
    for token in _TOKEN.finditer(sql):
        if not token[1]:
            continue
        if depth == 0:
            begin = token.start()
        depth += (token[1] == "(") - (token[1] == ")")
        if depth == 0:
            yield " " * (begin > end) + sql[begin : token.end()]
            end = token.end()

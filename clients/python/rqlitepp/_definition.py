"""Splits CREATE TABLE, so that a migration can change one clause of a column and repeat the others. Pure."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Self

from ._statement import _TOKEN, _unquoted

_TABLE_CONSTRAINTS = ("CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN")
_CLAUSES = ("CONSTRAINT", "PRIMARY", "NOT", "NULL", "UNIQUE", "CHECK", "DEFAULT", "COLLATE", "REFERENCES", "AS")
_AFFINITIES = {"INTEGER": "INT", "TEXT": "CHAR|CLOB|TEXT", "BLOB": "BLOB|^$", "REAL": "REAL|FLOA|DOUB", "NUMERIC": ""}
_LITERAL = re.compile(r"(?ai)DEFAULT [( ]*([-+]?[\d.]+(e[-+]?\d+)?|x?('[^']*')+|TRUE|FALSE|NULL)[) ]*")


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
        for at, word in enumerate(words[1:-1], 1):
            continues = at > 1 and words[at - 1] in ("NOT", "ALWAYS", "SET", "-", "+")
            is_value = parts[-1][0] == words[at - 1] == "DEFAULT"
            if (word, words[at + 1]) == ("GENERATED", "ALWAYS"):
                word = "AS"
            if word in _CLAUSES and not continues and not is_value and (word, words[at + 1]) != ("NOT", "DEFERRABLE"):
                constraint_name = parts.pop()[1] if parts[-1][0] == "CONSTRAINT" else ""
                parts.append(["NULL" if word == "NOT" else word, constraint_name])
            parts[-1][1] += terms[at]
        return cls(terms[0].strip(), parts[0][1].strip(), tuple((keyword, text.strip()) for keyword, text in parts[1:]))

    def __str__(self) -> str:
        return " ".join(filter(None, [self.name, self.type, *(text for _, text in self.clauses)]))

    def clause(self, keyword: str) -> str:
        return " ".join(text for own, text in self.clauses if own == keyword)

    def with_clause(self, keyword: str, text: str) -> Self:
        """An empty `text` removes the clause."""
        others = tuple(clause for clause in self.clauses if clause[0] != keyword)
        return replace(self, clauses=(*others, (keyword, text)) if text else others)

    def is_equivalent(self, other: "Column") -> bool:
        return (self.type, sorted(self.clauses)) == (other.type, sorted(other.clauses))

    def is_stored_like(self, other: "Column") -> bool:
        """Whether rows and indexes are the same under both definitions."""
        keywords = ("PRIMARY", "UNIQUE", "COLLATE", "AS")
        return self.affinity == other.affinity and all(self.clause(word) == other.clause(word) for word in keywords)

    @property
    def affinity(self) -> str:
        return next(name for name, pattern in _AFFINITIES.items() if re.search(pattern, self.type.upper()))

    @property
    def has_literal_default(self) -> bool:
        return _LITERAL.fullmatch(self.clause("DEFAULT")) is not None


class Table:
    def __init__(self, create_table: str) -> None:
        """The table has no columns if `create_table` is empty."""
        self._columns: dict[str, Column] = {}
        self._checks: set[str] = set()
        self.has_foreign_key_constraint = False  # apart from the REFERENCES clauses of columns
        body = next((term.strip()[1:-1] + "," for term in _terms(create_table) if term.strip()[0] == "("), "")
        element: list[str] = []
        for term in _terms(body):
            if term.strip() == ",":
                self._add(element)
                element = []
            else:
                element.append(term)

    def column(self, name: str) -> Column | None:
        return self._columns.get(_unquoted(quoted(name)))

    def has_check(self, name: str) -> bool:
        return _unquoted(quoted(name)) in self._checks

    def _add(self, terms: list[str]) -> None:
        words = [term.strip().upper() for term in terms]
        if words[0] not in _TABLE_CONSTRAINTS:
            self._columns[_unquoted(terms[0].strip())] = Column.parse("".join(terms))
        elif words[0] == "CONSTRAINT" and words[2:3] == ["CHECK"]:
            self._checks.add(_unquoted(terms[1].strip()))
        self.has_foreign_key_constraint |= "FOREIGN" in words


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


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

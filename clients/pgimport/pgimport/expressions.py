"""Translates defaults, checks, generated columns and index expressions.

Much of PostgreSQL's SQL is valid in SQLite with another meaning, such as `day + 1` or LIKE. So each operation is
translated only for the types on which both agree, and everything else raises Untranslatable. No rules of precedence are
needed, because pg_dump puts each operation in parentheses.
"""

import re
from dataclasses import dataclass, field

from .catalog import Catalog, Type
from .columns import Column, Options
from .dump import Refusal
from .stacks import TEMPORAL
from .syntax import NUMBER, before, elements, split, tokenize, unquoted
from .values import FLOATS, INTEGERS, literal, rounded

NUMBERS = {*INTEGERS, *FLOATS, "numeric"}
TEXTS = {"text", "varchar", "char", "citext"}
COMPARISONS = ("=", "<>", "<", "<=", ">", ">=")
# SQLite's name, and the kind of the result.
TEXT_FUNCTIONS = {
    **dict.fromkeys(("length", "char_length", "character_length"), ("length", "integer")),
    **{name: (name, "text") for name in ("lower", "upper", "ltrim", "rtrim", "replace")},
    "btrim": ("trim", "text"),
    "strpos": ("instr", "integer"),
}
CLOCK = r"(now|(transaction|statement|clock)_timestamp)\(\)|(CURRENT_TIMESTAMP|LOCALTIMESTAMP)(\(\d\))?|CURRENT_DATE"
CURRENT_TIME = rf"{CLOCK}|timezone\('utc'::text, ({CLOCK})\)|\(({CLOCK}) AT TIME ZONE 'utc'::text\)"
RANDOM_UUID = r"(\w+\.)?(gen_random_uuid|uuid_generate_v4|uuidv4|uuid_generate_v7|uuidv7)\(\)"
NOT_ROUNDED = "its expression is not rounded to the precision of the type"
DIGITS_OF_CLOCK = 3  # after the second
DIGITS_OF_FLOAT4 = 6


class Untranslatable(Exception):
    """No SQL of SQLite is known to mean the same."""


@dataclass(frozen=True)
class Term:
    sql: str
    kind: str  # as Type.kind; empty if the value can only be tested for NULL
    collation: str = ""  # of a column
    length: int = 0  # of a column of type char(n)


def require(condition: object) -> None:
    if not condition:
        raise Untranslatable


def common_kind(terms: list[Term]) -> str:
    kinds = {term.kind for term in terms if term.sql != "NULL"}
    require(kinds and "" not in kinds)
    if kinds <= NUMBERS:
        return "integer" if kinds <= {*INTEGERS} else "numeric" if "numeric" in kinds else "double precision"
    require(len(kinds) == 1 or kinds <= TEXTS)
    return "text" if kinds <= TEXTS else kinds.pop()


def glob(pattern: str) -> str:
    """From a pattern of LIKE, which ignores case in SQLite."""

    def convert(match: re.Match[str]) -> str:
        character = match[0][-1]
        return {"%": "*", "_": "?"}.get(match[0], f"[{character}]" if character in "*?[" else character)

    return re.sub(r"\\?.", convert, pattern, flags=re.S)


@dataclass
class Translator:
    catalog: Catalog
    options: Options
    columns: dict[str, Term]
    may_round: bool = False  # in a check, inexact decimal arithmetic would reject valid rows
    cautions: set[str] = field(default_factory=set)
    used: set[str] = field(default_factory=set)  # the columns that the expressions mention

    def default(self, tokens: list[str], column: Column) -> str:
        to, text = column.destination, "".join(tokens).replace('"', "")
        if re.fullmatch(rf"{RANDOM_UUID}|\({RANDOM_UUID}\)::text", text):
            sql = "gen_random_uuid()"
            if to.kind == "uuid":
                sql = f"uuid_blob({sql})" if to.is_binary else self.options.stack.generators["uuid"]
            if "v7(" in text:
                self.cautions.add("UUIDs of the same millisecond are not ordered")
                sql = sql.replace("gen_random_uuid", "uuid7")
            return f"({sql})"
        if re.fullmatch(CURRENT_TIME, text, re.I):
            require(to.kind in self.options.stack.generators and not to.is_text)
            require(text != "CURRENT_DATE" or to.kind == "date")
            if to.kind != "timestamptz" or to.zone:
                self.cautions.add("the default does not depend on the session's time zone")
            if any(digits < DIGITS_OF_CLOCK for digits in (*to.modifiers, *map(int, re.findall(r"\d", text)))):
                self.cautions.add(NOT_ROUNDED)
            return f"({self.options.stack.generators[to.kind]})"
        if to.kind == "array" and tokens[0] == "ARRAY":
            items = [before(item, ["::"]) for item in elements(tokens[1])]
            require(
                all(len(item) == 1 and re.fullmatch(rf"'(?!(?i:null)')[\w-]+'|{NUMBER}", item[0]) for item in items)
            )
            return self._constant("{" + ",".join(unquoted(item[0]) for item in items) + "}", column)
        if tokens[0][0] == "'" and (cast := self.catalog.type_of(tokens[2:])).kind == to.kind:
            return self._constant(self._fitted(unquoted(tokens[0]), cast, is_cast=True), column)
        term = self.term(tokens)
        kind = common_kind([term, Term("", to.kind)])
        require(kind == "integer" or to.kind not in INTEGERS)  # PostgreSQL would round
        sql = term.sql
        if to.kind in NUMBERS and re.fullmatch(rf"[-( ]*{NUMBER}\)*|NULL", sql):
            sql = self._fitted(sql, column.source)
        elif to.kind == "numeric" and to.modifiers and (term.kind not in INTEGERS or to.modifiers[-1] < 0):
            self.cautions.add(NOT_ROUNDED)
        return sql if len(tokenize(sql)) == 1 else f"({sql})"

    def term(self, tokens: list[str]) -> Term:
        if tokens[:1] == ["CASE"] and tokens[-1] == "END":
            return self._case(tokens[1:-1])
        for word in ("OR", "AND"):
            if word in tokens:
                return Term(f" {word} ".join(self.term(part).sql for part in split(tokens, word)), "boolean")
        for i, token in enumerate(tokens):
            if i and (token == "IS" or token[0] in "-+*/<>=~!@#%^&|?"):
                return self._operation(self.term(tokens[:i]), token, tokens[i + 1 :])
        if tokens[:1] in (["NOT"], ["-"]):
            operand = self.term(tokens[1:])
            require(operand.kind in (*NUMBERS, "boolean"))
            return Term(f"{tokens[0]} {operand.sql}", operand.kind)
        if tokens[1:2] == ["::"]:
            require(not any(token.isalpha() and token.isupper() for token in tokens[2:]))  # COLLATE, AT TIME ZONE
            return self._cast(tokens[0], self.catalog.type_of(tokens[2:]))
        if len(tokens) == 2 and tokens[1][0] == "(":
            return self._call(unquoted(tokens[0]), elements(tokens[1]))
        require(len(tokens) == 1)
        return self._atom(tokens[0])

    def _atom(self, token: str) -> Term:
        if token[0] == "(":
            inner = self.term(tokenize(token[1:-1]))
            return inner if len(tokenize(inner.sql)) == 1 else Term(f"({inner.sql})", inner.kind)
        if token in ("true", "false"):
            return Term(str(int(token == "true")), "boolean")
        if re.fullmatch(NUMBER, token):
            return Term(token, "integer" if token.isdigit() else "numeric")
        require(unquoted(token) in self.columns)
        self.used.add(unquoted(token))
        return self.columns[unquoted(token)]

    def _fitted(self, text: str, to: Type, is_cast: bool = False) -> str:
        """A dump has a constant as it was written. PostgreSQL applies the scale or length whenever it uses it."""
        if to.name == "numeric" and to.modifiers:
            return re.sub(NUMBER, lambda number: rounded(number[0], to.modifiers[-1]), text)
        if to.kind in TEMPORAL and to.modifiers and re.search(rf"\.\d{{{to.modifiers[0] + 1}}}", text):
            self.cautions.add(NOT_ROUNDED)
        if to.kind == "real" and len(re.sub(r"e.*|\D", "", text).strip("0")) > DIGITS_OF_FLOAT4:
            self.cautions.add(NOT_ROUNDED)
        if to.length and (is_cast or not text[to.length :].strip(" ")):
            return text[: to.length]
        return text

    def _constant(self, text: str, column: Column) -> str:
        try:
            return literal(column.value(self._fitted(text, column.source)))
        except Refusal:
            raise Untranslatable from None

    def _cast(self, token: str, to: Type) -> Term:
        if token == "NULL":
            return Term(token, to.kind)
        if token[0] == "'":
            column = Column("", to, self.options.usual_type(to), self.options)
            return Term(self._constant(self._fitted(unquoted(token), to, is_cast=True), column), to.kind)
        term = self._atom(token)
        require(not to.modifiers)
        if to.kind in ("text", "varchar") and term.kind in (*TEXTS, "enum", *INTEGERS):
            forms = {"char": "rtrim({})", "citext": "({} || '')", **dict.fromkeys(INTEGERS, "CAST({} AS TEXT)")}
            return Term(forms.get(term.kind, "{}").format(term.sql), to.kind)
        widens = term.kind in INTEGERS or (term.kind in NUMBERS and to.kind in ("numeric", "double precision"))
        require(term.kind == to.kind or (to.kind in NUMBERS and widens))
        return Term(term.sql, to.kind)

    def _operation(self, left: Term, operator: str, rest: list[str]) -> Term:
        if operator == "IS" and rest[:2] == ["DISTINCT", "FROM"]:
            return self._comparison(left, "IS NOT", [self.term(rest[2:])])
        if operator == "IS":
            require(re.fullmatch("(NOT )?(NULL|TRUE|FALSE)", " ".join(rest)))
            return Term(" ".join([left.sql, "IS", *rest]), "boolean")
        if [operator, *rest[:1]] in (["=", "ANY"], ["<>", "ALL"]):
            return self._comparison(left, "IN" if operator == "=" else "NOT IN", self._array(rest[1:]))
        right = self.term(rest)
        if operator in COMPARISONS:
            return self._comparison(left, operator, [right])
        kind = common_kind([left, right])
        if operator in ("~~", "!~~") and kind == "text" and right.sql[0] == "'":
            negation = "NOT " if operator == "!~~" else ""
            return Term(f"{left.sql} {negation}GLOB {literal(glob(unquoted(right.sql)))}", "boolean")
        if operator in ("+", "-", "*", "/"):
            require(kind in NUMBERS and (kind != "numeric" or self.may_round))
            operator = "* 1.0 /" if operator == "/" and kind != "integer" else operator
        else:
            require((operator, kind) in (("||", "text"), ("%", "integer"), ("&", "integer"), ("|", "integer")))
        return Term(f"{left.sql} {operator} {right.sql}", kind)

    def _comparison(self, left: Term, operator: str, others: list[Term]) -> Term:
        kind = common_kind([left, *others])
        if kind == "enum":
            require(operator not in ("<", "<=", ">", ">="))
        elif kind == "interval":
            require(kind in self.options.stack.encoders)
        else:
            require(kind in (*NUMBERS, *TEMPORAL, "text", "boolean", "uuid", "bytea"))
        right = ", ".join(term.sql for term in others)
        return Term(f"{left.sql} {operator} " + (f"({right})" if operator.endswith("IN") else right), "boolean")

    def _array(self, tokens: list[str]) -> list[Term]:
        if len(tokens) == 2 and tokens[0] == "ARRAY":
            return [self.term(element) for element in elements(tokens[1])]
        require(tokens and tokens[0][0] == "(" and "".join(map(unquoted, tokens[1:])) in ("", "::text[]"))
        return self._array(tokenize(tokens[0][1:-1]))

    def _case(self, tokens: list[str]) -> Term:
        require("CASE" not in tokens and tokens[:1] == ["WHEN"] and tokens.count("ELSE") == 1)
        branches, otherwise = split(tokens[1:], "ELSE")
        pairs = [[self.term(part) for part in split(branch, "THEN")] for branch in split(branches, "WHEN")]
        last = self.term(otherwise)
        sql = " ".join(f"WHEN {pair[0].sql} THEN {pair[-1].sql}" for pair in pairs)
        return Term(f"CASE {sql} ELSE {last.sql} END", common_kind([last, *(pair[-1] for pair in pairs)]))

    def _case_function(self, name: str, argument: Term) -> str:
        if self.options.means_postgresql:
            collations = [term.collation for term in self.columns.values() if term.sql in argument.sql]
            return name if any(each.endswith(('"C"', '"POSIX"')) for each in collations) else f"unicode_{name}"
        advice = "; for compatibility=postgresql, import with --compatibility postgresql"
        self.cautions.add(f"{name}() changes only ASCII letters{advice if self.options.stack.settings else ''}")
        return name

    def _call(self, name: str, arguments: list[list[str]]) -> Term:
        if name == "TRIM" and arguments and arguments[0][:2] == ["BOTH", "FROM"]:
            name, arguments = "btrim", [arguments[0][2:]]
        terms = [self.term(argument) for argument in arguments]
        if name == "num_nonnulls":
            return Term("(" + " + ".join(f"({term.sql} IS NOT NULL)" for term in terms) + ")", "integer")
        kind = common_kind(terms)
        if name in TEXT_FUNCTIONS and kind == "text":
            name, kind = TEXT_FUNCTIONS[name]
        else:
            require((name in ("COALESCE", "NULLIF") and len(terms) > 1) or name == "abs")
        if name in ("lower", "upper"):
            name = self._case_function(name, terms[0])
        listed = ", ".join(f"rtrim({term.sql})" if term.kind == "char" else term.sql for term in terms)
        return Term(f"{name}({listed})", kind)

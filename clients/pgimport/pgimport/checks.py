"""Translates the expressions that are safe only in a check, such as regular expressions and tests of JSON.

A dump does not name its locale, and a check may be NOT VALID, so rows can violate the result. That must not fail the
import: `validation` first tests such a check on the imported rows. An index or a stored value has no such test.
"""

import re

from .catalog import Type
from .expressions import TEXTS, Term, Translator, require
from .patterns import Pattern, from_ilike, from_similar
from .syntax import STRING, elements, split, unquoted
from .values import INTEGERS, literal

LOCALE = "beyond ASCII, the check classifies characters as PostgreSQL does in a libc locale such as en_US.UTF-8"
JSON_TYPE = (
    "CASE json_type({0}) WHEN 'text' THEN 'string' WHEN 'integer' THEN 'number' WHEN 'real' THEN 'number' "
    "WHEN 'true' THEN 'boolean' WHEN 'false' THEN 'boolean' ELSE json_type({0}) END"
)
# A pattern for the call, with the kind of each argument or its digits; then SQLite's expression and its kind.
FUNCTIONS = {
    "octet_length text": ("length(CAST({} AS BLOB))", "integer"),
    "(octet_)?length bytea": ("length({})", "integer"),
    r"left text \d+": ("substr({}, 1, {})", "text"),
    r"right text [1-9]\d*": ("substr({}, -{})", "text"),
    r"substr(ing)? text [1-9]\d*": ("substr({}, {})", "text"),
    r"substr(ing)? text [1-9]\d* \d+": ("substr({}, {}, {})", "text"),
    "position text text": ("instr({1}, {0})", "integer"),
    "starts_with text text": ("(instr({}, {}) = 1)", "boolean"),
    "jsonb?_typeof jsonb?": (JSON_TYPE, "text"),
    "array_length array 1": ("nullif(json_array_length({}), 0)", "integer"),
    # It counts only the first dimension, so `_comparison` allows only tests for an empty array.
    "cardinality array": ("json_array_length({})", "cardinality"),
}
TRIMS = {"BOTH": "btrim", "LEADING": "ltrim", "TRAILING": "rtrim"}


class CheckTranslator(Translator):
    def term(self, tokens: list[str]) -> Term:
        match split(tokens, "OPERATOR"):
            case [left, [name, *right]] if operator := re.fullmatch(r'\([\w"]+\.(!?~)\*?\)', name):
                subject = self.term(left)
                require(subject.kind == "citext")
                return self._operation(subject, operator[1] + "*", right)
        return super().term(tokens)

    def _operation(self, left: Term, operator: str, rest: list[str]) -> Term:
        if operator.removeprefix("!") not in ("~", "~*", "~~*"):
            return super()._operation(left, operator, rest)
        if len(rest) == 2 and unquoted(rest[0]) == "similar_to_escape" and len(elements(rest[1])) == 1:
            source = from_similar(self._string(elements(rest[1])[0]))
        else:
            source = self._string(rest)
        is_like = "~~" in operator
        pattern = Pattern(from_ilike(source), False) if is_like else Pattern(source, "*" in operator)
        if pattern.depends_on_locale or is_like:
            require(not any(self.columns[name].collation for name in self.used))
            self.cautions.add(LOCALE)
        require(left.kind in TEXTS and (left.kind != "char" or left.length))
        subject = f"printf('%!-{left.length}s', rtrim({left.sql}))" if left.kind == "char" else left.sql
        test = f"{subject} {'NOT ' * operator.startswith('!')}REGEXP {literal(pattern.re2)}"
        return Term(f"CASE WHEN {left.sql} IS NOT NULL THEN {test} END", "boolean")  # REGEXP gives 0 for NULL

    def _string(self, tokens: list[str]) -> str:
        term = self.term(tokens)
        require(term.kind in TEXTS and re.fullmatch(STRING, term.sql))
        return unquoted(term.sql)

    def _comparison(self, left: Term, operator: str, others: list[Term]) -> Term:
        if left.kind == "cardinality" and re.fullmatch(
            "(=|<>|>) 0|>= 1", " ".join([operator, *(t.sql for t in others)])
        ):
            left = Term(left.sql, "integer")
        return super()._comparison(left, operator, others)

    def _cast(self, token: str, to: Type) -> Term:
        if to.kind in INTEGERS and token[0] == "(" and (term := self._atom(token)).kind == "boolean":
            return Term(term.sql, to.kind)
        return super()._cast(token, to)

    def _call(self, name: str, arguments: list[list[str]]) -> Term:
        if name in ("SUBSTRING", "POSITION", "TRIM") and len(arguments) == 1:
            tokens = ["," if token in ("FROM", "FOR", "IN") else token for token in arguments[0]]
            if name == "TRIM" and tokens[0] in TRIMS:
                return super()._call(TRIMS[tokens[0]], [part for part in reversed(split(tokens[1:], ",")) if part])
            arguments = split(tokens, ",")
        if name == "regexp_like" and len(arguments) == 2:
            return self._operation(self.term(arguments[0]), "~", arguments[1])
        if name != "num_nulls" and not any(re.fullmatch(call.split()[0], name.lower()) for call in FUNCTIONS):
            return super()._call(name, arguments)
        terms = [self.term(argument) for argument in arguments]
        if name == "num_nulls":
            return Term("(" + " + ".join(f"({term.sql} IS NULL)" for term in terms) + ")", "integer")
        require(name != "position")  # unlike POSITION(a IN b), it takes the string first
        call = " ".join([name.lower(), *(term.sql if term.sql.isdigit() else term.kind for term in terms)])
        for signature, (sql, kind) in FUNCTIONS.items():
            if re.fullmatch(signature, call):
                require(terms[0].kind != "array" or "array" not in self.options.stack.encoders)
                return Term(sql.format(*(term.sql for term in terms)), kind)
        return super()._call(name, arguments)

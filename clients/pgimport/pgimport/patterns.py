"""Translates PostgreSQL's regular expressions to those of the server, which has RE2. Pure.

A translation matches the same strings, though not always the same part of them. Each character becomes an explicit set,
because the two engines differ in their classes and in how they ignore case. Both follow a UTF-8 locale of glibc here.
Backreferences, lookaround, word boundaries and patterns that are too large for RE2 raise Untranslatable.
"""

import re
from dataclasses import dataclass

from .characters import CLASSES, LETTERS, WITH_LETTERS, Ranges, complement, spelled
from .expressions import require
from .letter_case import LOWER, UPPER

ESCAPES = dict(zip("abBefnrtv", "\a\b\\\x1b\f\n\r\t\v", strict=True))
SHORTHANDS = {"d": "digit", "s": "space", "w": "word"}
MAX_BOUND = 255  # of PostgreSQL
MAX_REPETITIONS = 1000  # RE2's limit for the product of nested bounds
MAX_DEPTH = 50
MAX_SIZE = 120_000  # instructions; RE2 accepts about five times as many
SIZE_OF_LETTERS = 1700


@dataclass(frozen=True)
class Fragment:
    text: str
    size: int = 1  # an estimate of RE2's instructions
    repetitions: int = 1


class Pattern:
    def __init__(self, source: str, ignores_case: bool) -> None:
        self._rest = source
        self._ignores_case = bool(self._take(r"\(\?i\)")) or ignores_case
        self.depends_on_locale = False
        whole = self._alternatives(0)
        require(not self._rest and whole.size <= MAX_SIZE)
        self.re2 = "(?s)" + whole.text

    def _take(self, syntax: str) -> re.Match[str] | None:
        if match := re.match(syntax, self._rest, re.S | re.A):
            self._rest = self._rest[match.end() :]
        return match

    def _alternatives(self, depth: int) -> Fragment:
        require(depth < MAX_DEPTH)
        parts = [Fragment("")]
        while self._rest[:1] not in ("", ")"):
            if mark := self._take(r"[|^$]|\\[AZ]"):
                parts.append(Fragment({r"\A": "^", r"\Z": "$"}.get(mark[0], mark[0])))
            else:
                parts.append(self._repeated(self._atom(depth)))
        text = "".join(part.text for part in parts)
        return Fragment(text, sum(part.size for part in parts), max(part.repetitions for part in parts))

    def _repeated(self, atom: Fragment) -> Fragment:
        """Whether a repetition is greedy does not affect whether a string matches."""
        if not (match := self._take(r"([*+?]|\{(0|[1-9]\d*)(?:,(0|[1-9]\d*)?)?\})\??")):
            return atom
        most = int(match[3] or match[2] or 1)
        require(int(match[2] or 0) <= most <= MAX_BOUND and most * atom.repetitions <= MAX_REPETITIONS)
        return Fragment(atom.text + match[1], (atom.size + 1) * max(most, 1), atom.repetitions * max(most, 1))

    def _atom(self, depth: int) -> Fragment:
        require(not self._take(r"[*+?]|\{(\d|[^\0-~])"))
        if self._take(r"\((\?:)?"):
            inner = self._alternatives(depth + 1)
            require(self._take(r"\)"))
            return Fragment(f"({inner.text})", inner.size + 2, inner.repetitions)
        if self._take(r"\."):
            return Fragment(".", 10)
        if bracket := self._take(r"\[(\^)?"):
            return self._bracket(bool(bracket[1]))
        if shorthand := self._take(r"\\([dswDSW])"):
            name = SHORTHANDS[shorthand[1].lower()]
            return character_set(self._class(name), shorthand[1].isupper(), name in WITH_LETTERS)
        return character_set(self._cases(self._character()))

    def _bracket(self, is_negated: bool) -> Fragment:
        ranges: Ranges = []
        has_letters = False
        while not (ranges and self._take(r"\]")):
            require(not (ranges and self._take(r"-(?!\])")))
            if named := self._take(r"\[:(\w+):\]|\\([dswDS])"):
                name = named[1] or SHORTHANDS[named[2].lower()]
                ranges += complement(self._class(name)) if named[2] in ("D", "S") else self._class(name)
                has_letters |= name in WITH_LETTERS
            else:
                first = self._character()
                ranges += self._range(first, self._character()) if self._take(r"-(?!\])") else self._cases(first)
        return character_set(ranges, is_negated, has_letters)

    def _character(self) -> int:
        if number := self._take(r"\\(u[\da-fA-F]{4}|U[\da-fA-F]{8}|x[\da-fA-F]+)"):
            code = int(number[1][1:], 16)
            require(code < 0xD800 or 0xE000 <= code <= 0x10FFFF)
            return code
        if escape := self._take(r"\\([abBefnrtv]|[\0-/:-@\[-`{-~])"):
            return ord(ESCAPES.get(escape[1], escape[1]))
        require(self._rest and not self._take(r"\\|\[[.=:]"))
        character, self._rest = self._rest[0], self._rest[1:]
        return ord(character)

    def _class(self, name: str) -> Ranges:
        require(name in CLASSES)
        self.depends_on_locale |= name in (*WITH_LETTERS, "space", "digit")
        return CLASSES[name]

    def _cases(self, code: int) -> Ranges:
        """As in PostgreSQL, a title-case letter matches its two other cases, but not itself."""
        self.depends_on_locale |= self._ignores_case and code > 127
        codes = (LOWER.get(code, code), UPPER.get(code, code)) if self._ignores_case else (code,)
        return [(each, each) for each in codes]

    def _range(self, first: int, last: int) -> Ranges:
        require(first <= last)
        self.depends_on_locale |= self._ignores_case and last > 127
        pairs = [*LOWER.items(), *UPPER.items()] if self._ignores_case else []
        return [(first, last), *((other, other) for code, other in pairs if first <= code <= last)]


def character_set(ranges: Ranges, is_negated: bool = False, has_letters: bool = False) -> Fragment:
    text = spelled(ranges)
    if not is_negated and len({code for pair in ranges for code in pair}) == 1:
        return Fragment(text, 4)
    if not is_negated and re.fullmatch("[A-Z][a-z]", text):
        # RE2 turns [Aa] into a letter that ignores case, and merges that wrongly with other alternatives: a|[Aa] misses
        # A, and s|[Kk] matches the Kelvin sign. It does not merge a group.
        return Fragment(f"([{text}])", 4)
    size = sum(2 if last < 128 else 16 for _, last in set(ranges) - set(CLASSES["alpha"] if has_letters else ()))
    text = f"[{'^' * is_negated}{LETTERS * has_letters}{text}]"
    return Fragment(text, size + 10 * is_negated + SIZE_OF_LETTERS * has_letters)


def from_similar(pattern: str) -> str:
    """PostgreSQL's regular expression for a pattern of SIMILAR TO."""

    def convert(match: re.Match[str]) -> str:
        require(match[0] not in ("[", '\\"', "\\"))  # versions of PostgreSQL differ in nested brackets
        return {"%": ".*", "_": ".", "(": "(?:", ".": r"\.", "^": r"\^", "$": r"\$"}.get(match[0], match[0])

    return "^(?:" + re.sub(r"\[(?!\^\])[^][\\]+\]|\\?.", convert, pattern, flags=re.S) + ")$"


def from_ilike(pattern: str) -> str:
    """A case-sensitive regular expression for ILIKE, which compares the lower case of both sides."""

    def convert(match: re.Match[str]) -> str:
        require(match[0] != "\\")
        lower = ord(match[0][-1].translate(LOWER))
        codes = [lower, *(code for code, other in LOWER.items() if other == lower)]
        return {"%": ".*", "_": "."}.get(match[0]) or "[" + "".join(f"\\U{code:08x}" for code in codes) + "]"

    return "^" + re.sub(r"\\?.", convert, pattern, flags=re.S) + "$"

r"""In Django's other backends, \w, \d and \s match beyond ASCII. The server's RE2 needs other classes. Pure.

Those compile to large programs, and the server limits a program's size, and its product with the length of the text.
A pattern that is too large can still search a copy of the text, in which one letter and one digit stand for all others.
"""

import functools
import re
import sys
from collections.abc import Iterator
from typing import NamedTuple

_MEMBERS = {"w": r"\pL\pN_", "d": r"\p{Nd}", "s": r"\pZ\t-\r\x1c-\x1f\x85"}
_LETTER, _DIGIT = "\u00aa", "\u0660"
_KEPT = "\u017f\u212a"  # without regard to case, these equal s and k
_REPLACEMENTS = ((rf"[^\PLA-Za-z{_KEPT}]|[\p{{Nl}}\p{{No}}]", _LETTER), (r"[^\P{Nd}0-9]", _DIGIT))
_REDUCED_MEMBERS = _MEMBERS | {"w": f"0-9A-Za-z_{_LETTER}{_DIGIT}{_KEPT}", "d": f"0-9{_DIGIT}"}

# The server's limits. Sizes are in RE2's instructions, and those of classes are upper bounds.
_SIZE_MAX, _WORK_MAX, _REPLACED_BYTES_MAX = 500_000, 1 << 32, 1 << 18
_LETTERS_SIZE, _DIGITS_SIZE, _SMALL_CLASS_SIZE, _CHARACTER_SIZE = 1700, 300, 64, 12

_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_ESCAPE_OR_SET = re.compile(r"\\Q.*?(?:\\E|\Z)|\\(.)|(\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]\\])*\])", re.DOTALL)
_TOKEN = re.compile(
    r"\\[pPx]\{.*?\}|\\[pP].|" + _ESCAPE_OR_SET.pattern + r"|\{(?:\d+,)?(?P<count>\d+),?\}|.", re.DOTALL
)


class Search(NamedTuple):
    pattern: str
    text_bytes_max: int
    replacements: tuple[tuple[str, str], ...]  # arguments of regexp_replace(), which prepares the text


def unicode_searches(pattern: str) -> Iterator[Search]:
    """The forms of the pattern that the server accepts, the preferred one first. There are none if it has no class."""
    if (widened := _with_classes(pattern, reduced=False)) == pattern:
        return
    if limit := _text_bytes_max(pattern, reduced=False):
        yield Search(widened, limit, ())
    treats_letters_alike = pattern.isascii() and not re.search(r"\\[pPxC0-7]", pattern)
    reduced_limit = min(_text_bytes_max(pattern, reduced=True), _REPLACED_BYTES_MAX)
    if treats_letters_alike and reduced_limit > limit:
        yield Search(_with_classes(pattern, reduced=True), reduced_limit, _REPLACEMENTS)


def _text_bytes_max(pattern: str, *, reduced: bool) -> int:
    groups = [[_SMALL_CLASS_SIZE]]  # the size of each item in each open group
    for token in _TOKEN.finditer(pattern):
        if token[0] == "(":
            groups.append([4])
        elif token[0] == ")" and len(groups) > 1:
            size = sum(groups.pop())
            groups[-1].append(size)
        elif token["count"]:
            groups[-1][-1] *= int(token["count"])
        else:
            groups[-1].append(_size(token[0], reduced=reduced))
    size = sum(sum(group) for group in groups)
    return _WORK_MAX // max(size, 1) if size <= _SIZE_MAX else 0


def _size(item: str, *, reduced: bool) -> int:
    if len(item) == 1:
        return _CHARACTER_SIZE
    escapes = set() if reduced else {letter.lower() for letter in _ESCAPE.findall(item)}
    if escapes & {"w", "p"}:
        return _LETTERS_SIZE
    return (_DIGITS_SIZE if "d" in escapes else _SMALL_CLASS_SIZE) + len(item.encode())


def _with_classes(pattern: str, *, reduced: bool) -> str:
    classes = _REDUCED_MEMBERS if reduced else _MEMBERS

    def outside_set(match: re.Match[str]) -> str:
        letter, whole_set = match.groups("")
        if members := classes.get(letter.lower()):
            return f"[{members}]" if letter.islower() else f"[^{members}]"
        return _ESCAPE.sub(inside_set, whole_set) if whole_set else match[0]

    def inside_set(match: re.Match[str]) -> str:
        if not (members := classes.get(match[1].lower())):
            return match[0]
        if match[1].isupper():
            members = _ranges(match[0] if r"\p" in members else f"[^{members}]")
        # After a single character, a hyphen would begin a range. After a class such as this empty one, it does not.
        return members + r"\P{Any}"

    return _ESCAPE_OR_SET.sub(outside_set, pattern)


@functools.cache
def _ranges(python_class: str) -> str:
    """A set cannot contain a negated set."""
    runs = re.finditer(python_class + "+", "".join(map(chr, range(sys.maxunicode + 1))))
    return "".join(rf"\x{{{run.start():x}}}-\x{{{run.end() - 1:x}}}" for run in runs)

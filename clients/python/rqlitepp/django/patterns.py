r"""In Django's other backends, \w, \d and \s match beyond ASCII. The server's RE2 needs other classes. Pure."""

import functools
import re
import sys

_MEMBERS = {"w": r"\pL\pN_", "d": r"\p{Nd}", "s": r"\pZ\t-\r\x1c-\x1f\x85"}
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_ESCAPE_OR_SET = re.compile(r"\\Q.*?(?:\\E|\Z)|\\(.)|(\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]\\])*\])", re.DOTALL)


def with_unicode_classes(pattern: str) -> str:
    return _ESCAPE_OR_SET.sub(_outside_set, pattern)


def _outside_set(match: re.Match[str]) -> str:
    letter, whole_set = match.groups("")
    if members := _MEMBERS.get(letter.lower()):
        return f"[{members}]" if letter.islower() else f"[^{members}]"
    return _ESCAPE.sub(_inside_set, whole_set) if whole_set else match[0]


def _inside_set(match: re.Match[str]) -> str:
    if match[1].lower() not in _MEMBERS:
        return match[0]
    # After a single character, a hyphen would begin a range. After a class such as this empty one, it does not.
    return (_MEMBERS.get(match[1]) or _ranges(match[0])) + r"\P{Any}"


@functools.cache
def _ranges(escape: str) -> str:
    """A set cannot contain a negated set."""
    runs = re.finditer(escape + "+", "".join(map(chr, range(sys.maxunicode + 1))))
    return "".join(rf"\x{{{run.start():x}}}-\x{{{run.end() - 1:x}}}" for run in runs)

"""Names and tokens of the SQL that pg_dump writes: keywords in upper case, and parentheses around each operation."""

import re
from collections.abc import Container

Name = tuple[str, ...]  # qualified, without quotes

IDENTIFIER = r'"(?:[^"]|"")*"|[\w$]+'
QUALIFIED = rf"(?:(?:{IDENTIFIER})\.)*(?:{IDENTIFIER})"
STRING = r"'(?:[^']|'')*'"
NUMBER = r"\d+(?:\.\d+)?(?:e[-+]?\d+)?"
TOKEN = re.compile(rf"{STRING}|{NUMBER}|{QUALIFIED}|::|[-+*/<>=~!@#%^&|?]+|\S")


def tokenize(text: str) -> list[str]:
    """A qualified name is one token, and so is a pair of parentheses or brackets with its contents."""
    tokens = []
    depth = start = 0
    for token in TOKEN.finditer(text):
        if depth == 0:
            start = token.start()
        depth += (token[0] in ("(", "[")) - (token[0] in (")", "]"))
        if depth == 0:
            tokens.append(text[start : token.end()])
    return tokens


def split(tokens: list[str], separator: str) -> list[list[str]]:
    parts: list[list[str]] = [[]]
    for token in tokens:
        if token == separator:
            parts.append([])
        else:
            parts[-1].append(token)
    return parts


def elements(group: str) -> list[list[str]]:
    """The tokens of each element of a list in parentheses or brackets."""
    return [part for part in split(tokenize(group[1:-1]), ",") if part]


def before(tokens: list[str], keywords: Container[str]) -> list[str]:
    return tokens[: next((i for i, token in enumerate(tokens) if token in keywords), len(tokens))]


def after(tokens: list[str], keyword: str) -> list[str]:
    return tokens[tokens.index(keyword) + 1 :] if keyword in tokens else []


def unquoted(token: str) -> str:
    """Of an identifier or a string."""
    return token[1:-1].replace(token[0] * 2, token[0]) if token.startswith(('"', "'")) else token


def names_in(text: str) -> Name:
    return tuple(unquoted(identifier) for identifier in re.findall(IDENTIFIER, text))


def quoted(*names: str) -> str:
    return ", ".join('"' + name.replace('"', '""') + '"' for name in names)

"""SQL with parameters, composed so that an argument can appear more than once. Pure."""

import string
from collections.abc import Sequence
from typing import Any

Sql = tuple[str, Sequence[Any]]  # as Django's compiler has it: with %s for each parameter, and %% for %


def fill(template: str, **arguments: Sql) -> Sql:
    """Replaces each {name}. A % in the template stands for itself."""
    texts: list[str] = []
    parameters: list[Any] = []
    for literal, name, _, _ in string.Formatter().parse(template):
        texts.append(literal.replace("%", "%%"))
        if name:
            texts.append(f"({arguments[name][0]})")
            parameters += arguments[name][1]
    return "".join(texts), tuple(parameters)


def joined(separator: str, parts: Sequence[Sql]) -> Sql:
    return separator.join(sql for sql, _ in parts), tuple(value for _, values in parts for value in values)

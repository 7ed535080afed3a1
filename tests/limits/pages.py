"""Finds the limits in the pages of the manual, and the numbers that they state."""

import re
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
LIMIT_COLUMNS = {"Limit", "Value", "Share of the limit", "Maximum share"}
UNITS = {"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "minutes": 60, "%": 0.01}
NUMBER = re.compile(rf"(?<![\w.])(\d+(?:,\d\d\d)*)(?:([/^])(\d+))? ?({'|'.join(UNITS)})?")


def text_of(page):
    return re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", (TOP / page).read_text(encoding="utf-8"))


def rows(page):
    """The first two cells of each row in the tables of limits."""
    found = []
    for table in re.findall(r"(?:^\|.*\n)+", text_of(page), re.M):
        header, _, *body = ([cell.strip() for cell in line.split("|")[1:3]] for line in table.splitlines())
        found += body if header[1] in LIMIT_COLUMNS else []
    return found


def statement(page, words):
    """The limit of the row that begins with these words, or else the sentence from these words on."""
    found = [limit for name, limit in rows(page) if name.startswith(words)]
    found = found or re.findall(re.escape(words) + r".*?(?=\.(?: |$)| \|)", " ".join(text_of(page).split()))
    if len(found) != 1:
        raise LookupError(f"{page} has {len(found)} limits that begin with {words!r}")
    return found[0]


def numbers(text):
    """In bytes, seconds, or as a fraction."""
    found = []
    for digits, operator, operand, unit in NUMBER.findall(text):
        value = int(digits.replace(",", ""))
        if operator:
            value = value / int(operand) if operator == "/" else value ** int(operand)
        found.append(value * UNITS.get(unit, 1))
    return found

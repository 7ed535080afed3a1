#!/usr/bin/env python3
"""Checks that what comments and pages refer to is there: files, and the headings of pages.

Checked are links between pages (`[text](page.md#heading)`), and in comments and pages each path that is written out
(`docs/reference/http.md#values`, `replica/driver.cc`). A path begins at the top, in src/ or a group there, in tests/
or beside the file that names it.

References by a bare number are refused: `section 5` needs a document that everybody has before it (an
RFC, a page of sqlite.org), `trap 4` needs the file to name the page with the table of traps.
"""
import functools
import os
import re
import sys

TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
FOLDERS = ("src", "cmake", "docs", "tests", "tools", "bench", "examples", "packaging")
PLACES = ("docs", "", "src", *("src/" + group for group in os.listdir(os.path.join(TOP, "src"))), "tests")
COMMENT = {
    **dict.fromkeys((".cc", ".h", ".c", ".rs", ".proto"), "//"),
    **dict.fromkeys((".py", ".cmake", ".sh", ".txt", ".yaml", ".yml", ".service", ""), "#"),
}
PATH = re.compile(
    r"(?<![\w./$}{<~*:-])((?:\.\./)*[A-Za-z_][\w-]*(?:/[\w.-]+)*\.(?:cc|h|c|rs|py|proto|cmake|md))\b(#[\w-]+)?"
)
DESIGN = re.compile(r"\bdocs/design/(\d{4})\b(?!-)")
LINK = re.compile(r"\]\(([^)\s]+)\)")
TRAPS = "docs/design/0001-consensus-engine.md"
VAGUE = re.compile(r"(?i)\b(?:spec|design) [\w.-]*\s*section\b|\bthesis\b|\bthe reference\b(?! (?:moves|to|of)\b)")
SECTION = re.compile(r"(?i)(?:(RFC \d+,?|\w+\.html,?|Raft),? )?section \d")


@functools.lru_cache(None)
def read(path):
    with open(os.path.join(TOP, path), encoding="utf-8") as file:
        return file.read()


def without_blocks(text):
    """A page with its fenced blocks emptied: lines keep their numbers."""
    return re.sub(r"^```.*?^```$", lambda block: "\n" * block.group().count("\n"), text, flags=re.M | re.S)


@functools.lru_cache(None)
def anchors(page):
    """The names that GitHub gives to the headings of a page."""
    found = set()
    for title in re.findall(r"^#+ (.*)$", without_blocks(read(page)), re.M):
        found.add(re.sub(r"[^\w\- ]", "", title.replace("`", "").lower()).strip().replace(" ", "-"))
    return found


def is_there(path):
    return os.path.exists(os.path.join(TOP, path))


def missing(target, heading, places):
    """Why `target` can't be followed from any of the places; None: it can."""
    found = [path for path in (os.path.normpath(os.path.join(place, target)) for place in places) if is_there(path)]
    if not found:
        return "%s is not there" % target
    if heading and heading not in anchors(found[0]):
        return "%s has no heading #%s" % (target, heading)
    return None


def check_links(page):
    for number, line in enumerate(without_blocks(read(page)).split("\n"), 1):
        for target in LINK.findall(line):
            if re.match(r"[a-z]+:", target):
                continue
            name, _, heading = target.partition("#")
            problem = missing(name or os.path.basename(page), heading, [os.path.dirname(page)])
            if problem:
                yield number, problem


def comments(name):
    """(line number, text) of each comment, its lines joined. Pages, and Python for its docstrings, give each line."""
    kind = os.path.splitext(name)[1]
    if kind in (".md", ".py"):
        yield from enumerate(LINK.sub("]", without_blocks(read(name))).split("\n"), 1)
        return
    block, begin = [], 0
    for number, line in enumerate(read(name).split("\n"), 1):
        code, mark, text = (" " + line).partition(" " + COMMENT[kind])
        if block and (code.strip() or not mark):
            yield begin, " ".join(block)
            block = []
        if mark:
            begin = begin if block else number
            block.append(text.strip("/#! "))
    if block:
        yield begin, " ".join(block)


def check_comments(name):
    for number, text in comments(name):
        for target, heading in PATH.findall(text):
            if "/" not in target and not target.endswith(".md"):
                continue  # a file of this folder, or a name like any other
            problem = missing(target, heading[1:], [*PLACES, os.path.dirname(name)])
            if problem:
                yield number, problem
        for number_of_design in DESIGN.findall(text):
            if not any(page.startswith(number_of_design) for page in os.listdir(os.path.join(TOP, "docs/design"))):
                yield number, "docs/design/%s is not there" % number_of_design
        for vague in VAGUE.findall(text):
            yield number, "`%s` is nothing that a reader has: name a file and heading, or give the reason" % vague
        if any(not document for document in SECTION.findall(text)):
            yield number, "a section of what?"
        for trap in re.findall(r"(?i)\btraps? (\d+)", text):
            if TRAPS + "#traps" not in read(name) or not re.search(r"^\| %s \|" % trap, read(TRAPS), re.M):
                yield number, "trap %s: the file names %s#traps, which has a row for it" % (trap, TRAPS)


def files():
    yield from (name for name in sorted(os.listdir(TOP)) if name.endswith(".md") or name in ("dev", "CMakeLists.txt"))
    for folder in FOLDERS:  # walked, not asked of git: a bare machine has none
        for root, folders, names in os.walk(os.path.join(TOP, folder)):
            folders[:] = [each for each in folders if each != "__pycache__"]
            yield from (os.path.relpath(os.path.join(root, name), TOP) for name in sorted(names))


def main():
    problems, count = [], 0
    for name in files():
        kind = os.path.splitext(name)[1]
        if kind != ".md" and kind not in COMMENT or name in ("tools/check_references.py", "tools/lint/lint_test.py"):
            continue
        try:
            read(name)
        except UnicodeDecodeError:
            continue  # data of tests
        count += 1
        found = [*check_comments(name), *(check_links(name) if kind == ".md" else ())]
        problems += ["%s:%d: %s" % (name, number, problem) for number, problem in found]
    print("\n".join([*problems, "references: %d files, %d problems" % (count, len(problems))]))
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())

"""The language of each file. A text file of a kind that is not listed here is "unknown", which fails the lint."""

import re
from pathlib import Path

SUFFIXES = {
    "c++": ".cc .h .c",
    "c-fragment": ".inc",
    "protobuf": ".proto",
    "rust": ".rs",
    "python": ".py",
    "shell": ".sh .bash",
    "go": ".go",
    "java": ".java",
    "typescript": ".ts .mts .cts",
    "javascript": ".js .mjs .cjs",
    # The remaining kinds have no linter.
    "build": ".cmake .patch .lock .mod .sum .MF .Driver .AdditionalMappingContributor .Integrator .factories .typed",
    "settings": ".conf .default .ini .service .supp .toml .xml .yaml .yml",
    "data": ".csv .json .jsonl .md .pem .prisma .sql .svg .txt",
}
LANGUAGES = {suffix: language for language, suffixes in SUFFIXES.items() for suffix in suffixes.split()}
CONSOLE = re.compile(r"src/admin/console/web/(?!vendor/).*\.(js|css)")
# Licenses, inputs of fuzzers, hidden settings, and what editors, patch and pip leave behind.
DATA = re.compile(r"tests/fuzz/corpus/.*|(.*/)?(LICENSE|\.[^/]*)|.*(~|\.orig|\.rej|\.egg-info/.*)")


def language_of(top: Path, name: str) -> str:
    path = top / name
    if CONSOLE.fullmatch(name):
        return "console-script" if path.suffix == ".js" else "console-style"
    if path.suffix == ".py" and (name.startswith("tests/") or name.endswith("_test.py")):
        return "python-test"
    if path.suffix in LANGUAGES:
        return LANGUAGES[path.suffix]
    if DATA.fullmatch(name) or not path.is_file():
        return "data"
    with path.open("rb") as file:
        start = file.read(4096)
    if b"\0" in start:
        return "data"
    return "shell" if re.match(rb"#!.*\b(ba|da)?sh\b", start) else "unknown"

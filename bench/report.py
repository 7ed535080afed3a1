"""What the runs came to: medians with their spread, as a table, in Markdown, against floors."""

import re
from dataclasses import dataclass
from statistics import median

from load import Outcome
from rows import Row
from statements import COSTS, ratio_name
from tpcb import CONFLICTS

SERVER_CPU = ratio_name("server CPU")  # per request or commit, of all servers


@dataclass(frozen=True)
class Figure:
    median: float
    least: float
    most: float

    @classmethod
    def of(cls, values: list[float]) -> "Figure":
        return cls(median(values), min(values), max(values))

    def text(self) -> str:
        digits = 0 if self.median >= 100 else 1 if self.median >= 10 else 2
        number = "{:,.{}f}".format(self.median, digits)
        around = (self.most - self.least) / 2
        return number if around == 0 else "%s ±%s" % (number, "{:,.{}f}".format(around, digits))


def figure(runs: list[Outcome], name: str) -> Figure | None:
    values = [getattr(run, name) for run in runs]
    return None if None in values else Figure.of(values)


def beside(runs: list[Outcome]) -> dict[str, Figure]:
    return {name: Figure.of([run.beside[name] for run in runs]) for name in runs[0].beside}


def short(found: Figure | None) -> str:
    if found is None:
        return ""
    return "{:,.{}f}".format(found.median, 0 if found.median >= 100 else 1 if found.median >= 10 else 2)


def notes(runs: list[Outcome]) -> list[str]:
    return sorted({run.note for run in runs if run.note})


def cells(row: Row, runs: list[Outcome]) -> list[str]:
    value, unit = Figure.of([run.value for run in runs]), runs[0].unit
    return [
        row.name,
        value.text() + ("" if unit.startswith("/") else " ") + unit,
        short(figure(runs, "p50_ms")),
        short(figure(runs, "p99_ms")),
        short(figure(runs, "cpu_us")),
        short(figure(runs, "still_ms")),
        ", ".join(["%s %s" % (found.text(), name) for name, found in beside(runs).items()] + notes(runs)),
    ]


HEAD = ["row", "figure", "p50 ms", "p99 ms", "CPU us", "still", "beside it"]


def table(results: dict[Row, list[Outcome]]) -> str:
    lines = [HEAD] + [cells(row, runs) for row, runs in results.items()]
    widths = [max(len(line[i]) for line in lines) for i in range(len(HEAD) - 1)]
    text = [
        "  ".join([line[0].ljust(widths[0])] + [c.rjust(w) for c, w in zip(line[1:-1], widths[1:])] + line[-1:])
        for line in lines
    ]
    text.append("CPU: of all nodes, a request. still: ms a second that the machine itself stood still.")
    limited = [row.name for row, runs in results.items() if (c := figure(runs, "client")) and c.median > 0.95]
    if limited:
        text.append("The load generator was at its limit, the server may do more: " + ", ".join(limited))
    return "\n".join(text)


def markdown(results: dict[Row, list[Outcome]]) -> str:
    lines = ["| work | | median; p99 | beside it |", "|---|---|---|---|"]
    for row, runs in results.items():
        _, value, p50, p99, _, _, others = cells(row, runs)
        lines.append("| %s | %s | %s | %s |" % (row.does, value, "%s; %s ms" % (p50, p99) if p50 else "", others))
    return "\n".join(lines)


def versus(results: dict[Row, list[Outcome]], others: dict[Row, list[Outcome]]) -> str:
    """Pairs of runs: this program divided by the other one."""
    lines = ["%-26s %26s" % ("row (other -> this)", "this : other") + " %18s" * 4 % tuple(HEAD[1:5])]
    for row, runs in results.items():
        if row.baseline:
            continue
        ratio = Figure.of([mine.value / other.value for mine, other in zip(runs, others[row])])
        line = "%-26s %26s" % (row.name, "%.2f (%.2f to %.2f)" % (ratio.median, ratio.least, ratio.most))
        for name in ("value", "p50_ms", "p99_ms", "cpu_us"):
            before, now = short(figure(others[row], name)), short(figure(runs, name))
            line += " %18s" % (before and "%s -> %s" % (before, now))
        lines.append(line + "".join("  other: " + note for note in notes(others[row])))
    return "\n".join(lines)


def postgres_table(results: dict[Row, list[Outcome]], others: dict[Row, list[Outcome]] | None = None) -> str:
    """A Markdown table of the rows that are compared with PostgreSQL. `others` are the results of --against."""
    baselines = {row.name: runs for row, runs in results.items() if row.baseline}
    head = ["work", "ours/s", "PostgreSQL/s", "ratio", "servers' CPU ratio", "conflicts"]
    lines = [head + (["other/s", "other's ratio", "other's CPU ratio"] if others else [])]
    footnotes = set()

    def rate(runs: list[Outcome]) -> str:
        footnotes.update(notes(runs))
        return short(figure(runs, "value")) + ("*" if notes(runs) else "")

    def cpu_ratio(runs: list[Outcome]) -> str:
        return cpu.text() if (cpu := beside(runs).get(SERVER_CPU)) else ""

    for row, runs in results.items():
        if row.beside not in baselines:
            continue
        ratio, conflicts = "of %s" % row.beside, beside(runs).get(CONFLICTS)
        line = [row.does, rate(runs), rate(baselines[row.beside]), beside(runs)[ratio].text()]
        line.append(cpu_ratio(runs))
        line.append(short(conflicts) + " %" if conflicts else "")
        if others:
            line += [rate(others[row]), beside(others[row])[ratio].text(), cpu_ratio(others[row])]
        lines.append(line)
    return "\n".join(aligned(lines) + ["\n* " + note for note in sorted(footnotes)])


def statements_table(results: dict[Row, list[Outcome]]) -> str:
    """A Markdown table of the group `statements`."""
    lines = [["row", *(title for cost in COSTS for title in (cost, "ratio"))]]
    for row, runs in results.items():
        lines.append([row.name])
        for cost in COSTS:
            both = (Figure.of([run.details[f"{system} {cost}"] for run in runs]) for system in ("rqlite", "postgres"))
            lines[-1] += ["; ".join(map(short, both)), beside(runs)[ratio_name(cost)].text()]
    return "\n".join([*aligned(lines), "", "Microseconds per operation: ours; PostgreSQL's."])


def aligned(lines: list[list[str]]) -> list[str]:
    """The lines of a Markdown table. The first has the titles."""
    widths = [max(map(len, column)) for column in zip(*lines)]
    lines = [lines[0], ["-" * width for width in widths], *lines[1:]]
    return ["| %s |" % " | ".join(cell.ljust(width) for cell, width in zip(line, widths)) for line in lines]


def shortfalls(floors: str, results: dict[Row, list[Outcome]]) -> list[str]:
    """Rows that miss what a line such as `insert@64 >= 0.4 of the bare handler` asks for."""
    found = []
    measured = {row.name: runs for row, runs in results.items()}
    for line in floors.splitlines():
        if not line.strip() or line.startswith("#"):
            continue
        parts = re.fullmatch(r"(\S+)\s+(>=|<=)\s+([\d.]+)\s+(.+)", line.strip())
        if not parts:
            raise ValueError("floors: " + line)
        name, sense, bound, what = parts.groups()
        if name not in measured:
            continue
        now = beside(measured[name]).get(what)
        if now is None:
            found.append("%s: nothing was measured for it" % line)
        elif now.median < float(bound) if sense == ">=" else now.median > float(bound):
            found.append("%s: it is %s" % (line, now.text()))
    return found

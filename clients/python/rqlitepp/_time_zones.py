"""SQL for the offset of a time zone at an instant.

The server has no time zone database, because replicas could disagree about it. The rules of this process's `zoneinfo`
therefore travel in the statement, as strings with one field for each year. Such an expression needs no subquery, so it
also works in an index and around an aggregate.
"""

import calendar
import functools
import string
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

_FIRST_YEAR = 1830  # before any zone's first transition
# From this year on, each zone has a yearly rule, so a year is like any other with the same calendar.
_REGULAR_YEAR = 2100
_DAY = 86400
_NEVER = 99_999_999  # seconds: later than the end of any year


@functools.cache
def offset_template(name: str) -> str:
    """The offset in seconds at the UTC time {t}, for templates.fill()."""
    zone = ZoneInfo(name)
    alike = {(_weekday(year), calendar.isleap(year)): year for year in range(_REGULAR_YEAR, _REGULAR_YEAR + 28 * 2)}
    regular = [_year(zone, alike[weekday, leap]) for leap in (False, True) for weekday in range(7)]
    years = [_year(zone, year) for year in range(_FIRST_YEAR, _REGULAR_YEAR)]
    unchanged = next((number for number, (_, times) in enumerate(years) if times), None)
    if unchanged is None:
        return str(years[0][0][0])
    skipped = max(unchanged - 1, 0)
    rows = years[skipped:] + regular
    most = max(len(times) for _, times in rows)
    letters = dict(
        zip(sorted({offset for offsets, _ in rows for offset in offsets}), string.ascii_letters, strict=False)
    )
    year = "CAST(strftime('%Y', {t}) AS INTEGER)"
    calendar_number = (
        "strftime('%w', {t}, 'start of year') + 7 * (strftime('%j', {t}, 'start of year', '+2 months') - 60)"
    )
    row = (
        f"(CASE WHEN {year} < {_REGULAR_YEAR} THEN max({year} - {_FIRST_YEAR + skipped}, 0) "
        f"ELSE {len(years) - skipped} + {calendar_number} END)"
    )
    position = f"1 + {most + 1} * {row}"
    for number in range(most):
        column = "".join(f"{times[number] if number < len(times) else _NEVER:08}" for _, times in rows)
        position += (
            f" + (unixepoch({{t}}) - unixepoch({{t}}, 'start of year') >= substr('{column}', 1 + 8 * {row}, 8) + 0)"
        )
    table = "".join("".join(letters[offset] for offset in offsets).ljust(most + 1, "-") for offsets, _ in rows)
    cases = " ".join(f"WHEN '{letter}' THEN {offset}" for offset, letter in letters.items())
    return f"CASE substr('{table}', {position}, 1) {cases} END"


def _weekday(year: int) -> int:
    """Of January 1, from 0 for Sunday."""
    return (calendar.weekday(year, 1, 1) + 1) % 7


def _year(zone: ZoneInfo, year: int) -> tuple[list[int], list[int]]:
    """The offsets of a year, and the seconds since its start in UTC at which the second and later ones begin."""
    start = int(datetime(year, 1, 1, tzinfo=UTC).timestamp())
    length = (365 + calendar.isleap(year)) * _DAY

    def offset_at(seconds: int) -> int:
        offset = datetime.fromtimestamp(start + seconds, zone).utcoffset()
        return int(offset.total_seconds()) if offset else 0

    offsets, times = [offset_at(0)], []
    for day in range(0, length, _DAY):
        before, after = day - 1, day + _DAY - 1
        if offset_at(after) == offsets[-1]:
            continue
        while after - before > 1:
            middle = (before + after) // 2
            before, after = (middle, after) if offset_at(middle) == offsets[-1] else (before, middle)
        offsets.append(offset_at(after))
        times.append(after)
    return offsets, times

"""The rows of the Python applications of move_test.py."""

import datetime as dt
from decimal import Decimal
from uuid import UUID

COLUMNS = {
    "id": [UUID(int=1), UUID("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"), UUID(int=2**128 - 1)],
    "at": [dt.datetime(2024, 5, 1, 10, 20, 30, fraction, dt.UTC) for fraction in (0, 250000, 1)],
    "day": [dt.date(1, 1, 1), dt.date(2024, 2, 29), dt.date(9999, 12, 31)],
    "opens": [dt.time(0), dt.time(9, 30, 0, 500000), dt.time(23, 59, 59, 999999)],
    "term": [dt.timedelta(days=30), dt.timedelta(microseconds=-1), dt.timedelta(0)],
    "total": [Decimal("5.00"), Decimal("19.99"), Decimal("0.10")],
    "paid": [True, False, True],
    "photo": [b"", b"\0\xff", b"x"],
    "details": [{"a": "é 😀, :", "bb": [1, 2.5, None]}, ["x"], 7],
}
ROWS = [dict(zip(COLUMNS, values, strict=True)) for values in zip(*COLUMNS.values(), strict=True)]

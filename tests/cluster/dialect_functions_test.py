#!/usr/bin/env python3
"""The server's functions for case and microseconds give PostgreSQL's results."""

import json
import os
import random
import unicodedata
from datetime import datetime, timedelta

from harness import Cluster, run_tests
from postgresql_test import psql


def ours(expressions, texts):
    with Cluster(1) as cluster:
        query = [f"SELECT {expressions} FROM json_each(?)", json.dumps(texts)]
        return cluster.start().leader().json("POST", "/db/query", [query])["results"][0]["values"]


def of_postgresql(expressions, texts):
    rows = f"json_array_elements_text($json${json.dumps(texts)}$json$) AS value"
    query = f"SET timezone = 'UTC'; SELECT json_agg(json_build_array({expressions})) FROM {rows}"
    return json.loads(psql("postgres", query))


def test_every_character_changes_its_case_as_in_postgresql():
    # A later C library knows more letters than our tables do. Those of Unicode 3.2 gained a partner in two cases.
    known = unicodedata if unicodedata.unidata_version == "14.0.0" else unicodedata.ucd_3_2_0
    characters = [chr(code) for code in range(1, 0x20000) if code not in (0x19B, 0x264)]
    text = "".join(one for one in characters if known.category(one) not in ("Cn", "Cs"))
    texts = [text[at : at + 50] for at in range(0, len(text), 50)]
    expected = of_postgresql('lower(value COLLATE "C.utf8"), upper(value COLLATE "C.utf8")', texts)
    assert ours("unicode_lower(value), unicode_upper(value)", texts) == expected


def test_times_are_converted_as_in_postgresql():
    dice = random.Random(os.environ.get("RQ_COMMIT_SEED", "1"))
    texts = ["0001-01-01", "9999-12-31 23:59:59.999999", "1969-12-31 23:59:59.999999", "2024-02-29"]
    for _ in range(2000):
        time = datetime(2, 1, 1) + timedelta(dice.randrange(3_650_000), 0, dice.randrange(86400 * 10**6))
        text = time.isoformat(dice.choice(" T"), "microseconds")[: dice.choice([16, 19, 21, 23, 26])]
        texts.append(text + dice.choice(["", "Z", "+02", "-03:30", " +0545"]))
    microseconds = "(extract(epoch FROM value::timestamptz) * 1000000)::bigint"
    expected = of_postgresql(f"{microseconds}, to_char(value::timestamptz, 'YYYY-MM-DD HH24:MI:SS.US')", texts)
    assert ours("unixepoch_us(value), datetime_us(unixepoch_us(value))", texts) == expected


if __name__ == "__main__":
    run_tests("dialect_functions", globals())

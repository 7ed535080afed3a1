#!/usr/bin/env python3
"""Replicas stay identical if one runs RQLITED_OTHER, a build for another architecture or release of Debian.

Without that variable all nodes run the same build, which shows that the statements are valid and deterministic.
"""

import os
import random

from harness import BINARY, Cluster, pages, raft_timeouts, run_tests

OTHER = os.environ.get("RQLITED_OTHER", BINARY)
UNARY = """acos acosh asin asinh atan atanh ceil cos cosh degrees exp floor ln log10 log2 radians round sin sinh sqrt
    tan tanh trunc quote hex json_quote julianday datetime unixepoch typeof sha256 md5""".split()
OF_NUMBERS = [
    *(f"{name}(x)" for name in UNARY),
    *("pow(x, y)", "atan2(x, y)", "mod(x, y)", "x * y + x", "x / y", "x % y", "x << y", "round(x, 7)", "x || ''"),
    *("CAST(x AS INTEGER)", "CAST(x || '' AS REAL)", "printf('%.17g %e %!.25f %d', x, x, y, x)", "jsonb_array(x, y)"),
    *(f"{name}(x) OVER (ORDER BY rowid ROWS 5 PRECEDING)" for name in ("avg", "total", "var_pop", "stddev_samp")),
]
OF_TEXTS = [
    *("upper(s)", "soundex(s)", "unicode(s)", "quote(s)", "json_quote(s)", "s LIKE '%é%'", "s GLOB '[à-я]*'"),
    *(r"regexp_replace(s, '(?i)\pL+|ß', '<$0>')", r"s REGEXP '^\PN+$'", "max(s COLLATE NOCASE) OVER ()"),
    *("random()", "randomblob(9)", "uuid4()", "uuid7()", "strftime('%f %J', 'now')"),
]
MODULES = """
CREATE VIRTUAL TABLE f5 USING fts5(s, tokenize = 'porter unicode61')
INSERT INTO f5 SELECT s FROM texts
INSERT INTO results SELECT bm25(f5) FROM f5 WHERE f5 MATCH 'e* OR a*'
CREATE VIRTUAL TABLE f4 USING fts4(s, tokenize=unicode61)
INSERT INTO f4 SELECT s FROM texts
CREATE VIRTUAL TABLE boxes USING rtree(id, a, b)
INSERT INTO boxes SELECT rowid, min(x, y), max(x, y) FROM numbers
CREATE VIRTUAL TABLE shapes USING geopoly()
INSERT INTO shapes(_shape) SELECT geopoly_regular(x, y, 1.7, 7) FROM numbers WHERE abs(x) < 1e9 AND abs(y) < 1e9
INSERT INTO results SELECT geopoly_xform(geopoly_regular(0, 0, 1, 4), x, y, y, x, 0.1, x) FROM numbers
INSERT INTO results SELECT geopoly_regular(x, y, y, 5) FROM numbers
INSERT INTO results SELECT geopoly_area(_shape) FROM shapes
CREATE TABLE vectors AS SELECT vector32(json_array(x, y, 0.3)) AS v FROM numbers WHERE abs(x) < 1e9 AND abs(y) < 1e9
INSERT INTO results SELECT vector_distance_cos(v, '[1,2,3]') || vector_distance_l2(v, '[3,2,1]') FROM vectors
CREATE TABLE "Größe"("ü" TEXT PRIMARY KEY, "я") WITHOUT ROWID
INSERT OR IGNORE INTO "Größe" SELECT s, s FROM texts
CREATE INDEX "índice" ON results(v)
ANALYZE
VACUUM
""".strip().splitlines()


def inputs():
    rng = random.Random(1)
    edges = ["0.0", "-0.0", "1", "-1", "0.5", "9e999", "-9e999", "5e-324", "1.7e308", "9.3e18", "9223372036854775807"]
    pairs = [(x, y) for x in edges for y in edges]
    pairs += [[repr(rng.uniform(-1, 1) * 10 ** rng.randint(-8, 12)) for _ in "xy"] for _ in range(300)]
    words = ["".join(rng.choices("aeiouxyzAZ éßÿñяЖǅ中😀\\\x7f1", k=rng.randint(0, 20))) for _ in range(200)]
    return [
        *("CREATE TABLE numbers(x, y)", "CREATE TABLE texts(s)", "CREATE TABLE results(v)"),
        "INSERT INTO numbers VALUES " + ",".join(f"({x}, {y})" for x, y in pairs),
        *(["INSERT INTO texts VALUES(?)", word] for word in words),
    ]


def test_replicas_are_identical_whichever_build_leads():
    statements = [f"INSERT INTO results SELECT {one} FROM numbers" for one in OF_NUMBERS]
    statements += [f"INSERT INTO results SELECT {one} FROM texts" for one in OF_TEXTS]
    for other in (1, 0):
        with Cluster(3, raft_timeouts(10)) as cluster:
            cluster.nodes[other].binary = OTHER
            leader = cluster.start().leader()
            leader.execute(*inputs())
            for statement in statements + MODULES:
                leader.execute(statement)
            cluster.settle()
            assert len({pages(node) for node in cluster.nodes}) == 1
            # A replica that was resynchronized would be identical too.
            for node in cluster.nodes:
                assert not any(word in node.log() for word in ("quarantin", "diverge", "engine")), node.log()


if __name__ == "__main__":
    run_tests("platforms", globals())

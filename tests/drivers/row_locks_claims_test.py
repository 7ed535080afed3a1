#!/usr/bin/env python3
"""Writes that claim their rows in a subquery, as job queues do. Database.play() explains the scripts."""

from interleavings_test import in_background, run_tests
from row_locking import Database, finished

SCHEMA = """CREATE TABLE job({}, worker, slot UNIQUE){}; INSERT INTO job(id) VALUES(1), (2), (3), (4);
    CREATE TABLE part(job REFERENCES job ON DELETE CASCADE); INSERT INTO part SELECT id FROM job"""
ROWID = SCHEMA.format("id INTEGER PRIMARY KEY", "")
FREE = "SELECT id FROM job WHERE worker IS NULL ORDER BY +id"
NEXT = f"({FREE} LIMIT 1 FOR UPDATE SKIP LOCKED)"
CLAIM = f"UPDATE job SET worker = 1 WHERE id = {NEXT} RETURNING id"


def test_a_claim_locks_only_its_rows():
    scripts = [
        f"""a: {CLAIM} -> 1 | b: DELETE FROM job WHERE id IN ({FREE} FOR UPDATE SKIP LOCKED LIMIT 2) RETURNING id -> 2 3
        c: {CLAIM}; -> 4 | d: {CLAIM} -> none | a: ROLLBACK | d: {CLAIM} -> 1 | b: COMMIT
        x: SELECT * FROM part -> 1 4 | a: INSERT INTO part VALUES(4) -> waits | c: COMMIT | a: resumes""",
        f"""a: {CLAIM} | b: {CLAIM.replace("SKIP LOCKED", "NOWAIT")} -> !NOWAIT
        b: {CLAIM.replace("SKIP LOCKED", "")} -> waits | a: COMMIT | b: resumes -> 2 | c: {CLAIM} -> 3""",
        f"""a: UPDATE job SET slot = 1 WHERE id = {NEXT} | b: UPDATE job SET slot = 1 WHERE id = {NEXT} -> waits
        a: ROLLBACK | b: resumes""",
    ]
    with Database(2) as db:
        for schema in (ROWID, *(SCHEMA.format("id TEXT PRIMARY KEY", end) for end in ("", "WITHOUT ROWID"))):
            for script in scripts:
                with db.case(schema):
                    db.play(script)


def test_workers_skip_the_rows_that_a_statement_waits_for():
    with Database(1) as db, db.case(ROWID):
        db.play(f"""a: {CLAIM} -> 1 | x: UPDATE job SET worker = 0 WHERE worker IS NULL AND id < 4 -> waits
            b: {CLAIM} -> 4 | b: {CLAIM} -> none | a: COMMIT | x: resumes | b: COMMIT
            x: SELECT worker FROM job -> 1 0 0 1""")


def test_a_write_that_may_not_change_all_locked_rows_takes_the_exclusive_lock():
    others = [f"WHERE {condition} {NEXT}" for condition in ("slot =", "id >", "id NOT IN", "0 AND id =", "id = EXISTS")]
    others += [
        f", slot = {NEXT} WHERE id = (SELECT id FROM job WHERE id = 2)",
        f"WHERE id = (SELECT id FROM job WHERE id = 2) RETURNING {NEXT}",
        f"WHERE id = (SELECT id FROM job WHERE id > {NEXT})",
        f"FROM part WHERE id = {NEXT}",
        "WHERE id = (SELECT rowid FROM part FOR UPDATE)",
        "WHERE id = (SELECT id FROM job, part FOR UPDATE)",
        "WHERE id = (SELECT id FROM job FOR UPDATE OF typo SKIP LOCKED)",
    ]
    with Database(1) as db, db.case(ROWID):
        for rest in others:
            db.play(f"""a: UPDATE job SET worker = 1 {rest} | b: INSERT INTO part VALUES(NULL) -> waits | a: ROLLBACK
                b: resumes | b: ROLLBACK""")


def test_concurrent_workers_claim_each_job_once():
    def work(connection):
        claimed = []
        while connection.execute("BEGIN") and (rows := list(connection.execute(CLAIM))):
            claimed += rows[0]
            connection.execute("COMMIT")
        return claimed

    with Database(2) as db, db.case(ROWID + "; INSERT INTO job(id) SELECT NULL FROM part a, part b, part c"):
        workers = [in_background(work, db[name]) for name in "abcd"]
        assert sorted(job for worker in workers for job in finished(worker, "a worker")) == list(range(1, 69))


def test_a_replay_claims_the_same_row():
    with Database(3) as db, db.case(ROWID):
        db.play(f"a: {CLAIM} -> 1 | b: {CLAIM} -> 2 | a: ROLLBACK")
        db.node.kill()
        db.node = db.leader()
        db.play("b: COMMIT | x: SELECT id FROM job WHERE worker -> 2")


if __name__ == "__main__":
    run_tests("row_locks_claims", globals())

#!/usr/bin/env python3
"""Settings made by PRAGMA: alone they are the cluster's, on every node and for good; among other statements they end
with their request.

And the PRAGMAs that programs begin with, in the form in which those programs write them.
"""
import json
import shutil

from harness import Cluster, wait_for

ORPHAN = "INSERT INTO c VALUES(7)"
REFUSED = "FOREIGN KEY constraint failed"


def enforced(node, level):
    return node.rows("PRAGMA foreign_keys", level=level) == [[1]]


def told(node):
    """What /status says, wherever it does."""
    store = node.status()["store"]
    sqlite = store["sqlite3"]
    answers = {
        store["db_conf"]["fk_constraints"],
        sqlite["pragmas"]["ro"]["foreign_keys"] == "1",
        sqlite["pragmas"]["rw"]["foreign_keys"] == "1",
        "_fk=true" in sqlite["ro_dsn"],
        "_fk=true" in sqlite["rw_dsn"],
    }
    assert len(answers) == 1, store
    return answers.pop()


def everywhere(cluster, on):
    def same():
        return all(
            told(n) == on and all(enforced(n, level) == on for level in ("none", "weak", "linearizable", "strong"))
            for n in cluster.live()
        )

    wait_for(same, "foreign keys %s on all nodes" % ("on" if on else "off"), 30, 0.05)


def refuses_orphans(node):
    answer = node.json("POST", "/db/execute", [ORPHAN])["results"][0]
    assert answer.get("error", REFUSED) == REFUSED, answer
    return "error" in answer


def test_a_setting_is_the_same_on_all_nodes():
    """Changed by a follower, behind a restart, behind an image, with -fk on one node only, and told as it is."""
    with Cluster(3, args=["-raft-snap-int", "100ms"]) as c:
        c.start()
        n1, n2, n3 = c.nodes
        n1.execute("CREATE TABLE p(id INTEGER PRIMARY KEY)", "CREATE TABLE c(pid REFERENCES p(id))", ORPHAN, ORPHAN)
        everywhere(c, False)
        c.followers()[0].execute("PRAGMA foreign_keys=ON")
        everywhere(c, True)
        assert refuses_orphans(n2)
        # Other people's scripts change nothing for the cluster, whichever way they come.
        script = "PRAGMA foreign_keys=OFF; CREATE TABLE IF NOT EXISTS other(a); " + ORPHAN
        n2.execute(script)
        n3.execute("PRAGMA foreign_keys=OFF", ORPHAN)
        n1.execute("PRAGMA foreign_keys=OFF", ORPHAN, query="?transaction")
        n1.json("POST", "/db/execute?queue&wait", ["PRAGMA foreign_keys=OFF", ORPHAN])
        n1.json("POST", "/db/execute?queue&wait", [ORPHAN])
        assert "error" not in n1.request("POST", "/db/load", script, headers={"Content-Type": "text/plain"})[1]
        assert n1.rows("SELECT count(*) FROM c") == [[7]]
        assert refuses_orphans(n1) and refuses_orphans(n3)
        everywhere(c, True)

        # A node that lost its disk takes an image of the others' state with its settings.
        away = next(n for n in c.followers())
        away.stop()
        shutil.rmtree(away.dir)
        c.outgrow_log()
        leader = c.leader()
        leader.execute("PRAGMA recursive_triggers=ON")
        leader.execute("PRAGMA max_page_count=100000")
        away.start(join=[leader.raft_addr]).wait_ready()
        everywhere(c, True)
        for node in c.live():
            wait_for(
                lambda node=node: node.rows("PRAGMA recursive_triggers", "none")
                + node.rows("PRAGMA max_page_count", "none")
                == [[1], [100000]],
                "all settings",
            )

        for node in c.nodes:
            node.stop()
        for node in c.nodes:
            node.start()
        for node in c.nodes:
            node.wait_ready()
        everywhere(c, True)
        n1.json("POST", "/db/execute?queue&wait", ["PRAGMA foreign_keys=OFF"])
        everywhere(c, False)
        assert not refuses_orphans(n2)

        # -fk on one node, a follower: the leader is asked, and the log names the rows.
        follower = c.followers()[0]
        follower.stop()
        follower.start(extra=["-fk"]).wait_ready()
        everywhere(c, True)
        wait_for(
            lambda: "table c: 8 foreign key violations, at rowid 1, 2, 3, 4, 5, 6, 7, 8" in follower.log(),
            "rows in the log",
        )
        assert refuses_orphans(follower)


def test_fk_on_a_node_that_has_data():
    """Enforced as soon as the node is ready; whoever switches it off has the last word until the next start."""
    with Cluster(1) as c:
        n = c.nodes[0]
        n.start().wait_ready()
        n.execute(
            "CREATE TABLE p(id INTEGER PRIMARY KEY)",
            "CREATE TABLE c(pid REFERENCES p(id))",
            "CREATE TABLE w(k PRIMARY KEY, pid REFERENCES p(id)) WITHOUT ROWID",
            "INSERT INTO w VALUES('a', 1)",
            *[ORPHAN] * 12
        )
        n.stop()
        n.start(extra=["-fk"]).wait_ready()
        assert refuses_orphans(n) and told(n)
        wait_for(
            lambda: "at rowid 1, 2, 3, 4, 5, 6, 7, 8, 9, 10 and others" in n.log() and "table w: 1 foreign" in n.log(),
            "rows in the log",
        )
        n.execute("PRAGMA foreign_keys=OFF")
        assert not refuses_orphans(n) and not told(n)
        n.stop()
        n.start(extra=["-fk"]).wait_ready()
        assert refuses_orphans(n)


MYSQL2SQLITE = """PRAGMA synchronous = OFF;
PRAGMA journal_mode = MEMORY;
BEGIN TRANSACTION;
CREATE TABLE `users` (
  `id` integer  NOT NULL PRIMARY KEY AUTOINCREMENT
,  `name` varchar(255) DEFAULT NULL
);
INSERT INTO `users` VALUES (1,'Ann'),(2,'It''s Bob');
CREATE INDEX "idx_users_name" ON "users" (`name`);
END TRANSACTION;
"""
DRIZZLE = """PRAGMA foreign_keys=OFF;--> statement-breakpoint
CREATE TABLE `__new_users` (
\t`id` integer PRIMARY KEY AUTOINCREMENT NOT NULL,
\t`name` text DEFAULT 'none' NOT NULL
);
--> statement-breakpoint
INSERT INTO `__new_users`("id", "name") SELECT "id", "name" FROM `users`;--> statement-breakpoint
DROP TABLE `users`;--> statement-breakpoint
ALTER TABLE `__new_users` RENAME TO `users`;--> statement-breakpoint
PRAGMA foreign_keys=ON;--> statement-breakpoint
CREATE UNIQUE INDEX `users_name_unique` ON `users` (`name`);
"""
RAILS = """PRAGMA foreign_keys = ON;
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
PRAGMA mmap_size = 134217728;
PRAGMA journal_size_limit = 67108864;
PRAGMA cache_size = 2000;
CREATE TABLE IF NOT EXISTS "schema_migrations" ("version" varchar NOT NULL PRIMARY KEY);
CREATE TABLE IF NOT EXISTS "posts" ("id" integer PRIMARY KEY AUTOINCREMENT NOT NULL, "user_id" integer NOT NULL,
CONSTRAINT "fk_rails_5b5ddfd518"
FOREIGN KEY ("user_id")
  REFERENCES "users" ("id")
);
INSERT INTO "schema_migrations" (version) VALUES
('20240101000000');
"""
ALEMBIC = """PRAGMA read_uncommitted = 0;
BEGIN;

CREATE TABLE alembic_version (
    version_num VARCHAR(32) NOT NULL,
    CONSTRAINT alembic_version_pkc PRIMARY KEY (version_num)
);

-- Running upgrade  -> 1975ea83b712

INSERT INTO alembic_version (version_num) VALUES ('1975ea83b712');

COMMIT;
"""
DJANGO = """PRAGMA busy_timeout = 5000;
PRAGMA foreign_keys = OFF;
PRAGMA legacy_alter_table = ON;
BEGIN;
--
-- Alter field name on user
--
CREATE TABLE "new__users" ("id" integer NOT NULL PRIMARY KEY AUTOINCREMENT, "name" varchar(50) NOT NULL);
INSERT INTO "new__users" ("id", "name") SELECT "id", "name" FROM "users";
DROP TABLE "users";
ALTER TABLE "new__users" RENAME TO "users";
COMMIT;
PRAGMA foreign_key_check;
PRAGMA legacy_alter_table = OFF;
PRAGMA foreign_keys = ON;
"""


def test_what_programs_begin_with():
    """Their dumps and start scripts, loaded and run as one text; the database is as before but for their tables."""
    with Cluster(1) as c:
        n = c.nodes[0]
        n.start().wait_ready()
        for way in ("/db/load", "/db/execute", "/db/request"):
            for name, text in (
                ("mysql2sqlite", MYSQL2SQLITE),
                ("drizzle", DRIZZLE),
                ("rails", RAILS),
                ("alembic", ALEMBIC),
                ("django", DJANGO),
            ):
                body = text if way == "/db/load" else json.dumps([text])
                status, answer = n.request(
                    "POST",
                    way,
                    body,
                    headers={"Content-Type": "text/plain" if way == "/db/load" else "application/json"},
                )
                assert status == 200 and "error" not in answer, (way, name, answer)
            assert n.rows("SELECT id, name FROM users ORDER BY id") == [[1, "Ann"], [2, "It's Bob"]]
            assert n.rows(
                "SELECT (SELECT count(*) FROM schema_migrations), (SELECT count(*) FROM alembic_version)"
            ) == [[1, 1]]
            assert n.rows("PRAGMA foreign_keys") + n.rows("PRAGMA journal_mode") + n.rows(
                "PRAGMA legacy_alter_table"
            ) == [[0], ["wal"], [0]]
            n.execute(
                "DROP TABLE posts", "DROP TABLE users", "DROP TABLE schema_migrations", "DROP TABLE alembic_version"
            )


def test_local_time_is_utc_and_the_log_says_so():
    with Cluster(1) as c:
        n = c.nodes[0]
        n.start(prefix=["env", "TZ=America/New_York"]).wait_ready()
        assert "localtime" not in n.log()
        assert n.rows("SELECT datetime(0, 'unixepoch', 'localtime'), 'secret'") == [["1970-01-01 00:00:00", "secret"]]
        n.wait_log("the time zone is UTC on all nodes: SELECT datetime(?, ?, ?), ?\n")
        for _ in range(5):
            n.rows("SELECT datetime('now', 'localtime')")
        assert n.log().count("the time zone is UTC") == 1


def main():
    from harness import run_tests

    run_tests("settings", globals())


if __name__ == "__main__":
    main()

"""The shell against a server that fails on purpose: exit codes, failover, transfers of any size, imports."""
import base64
import gzip
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import unittest

from fake_server import FakeServer

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../cluster"))
from ports import free_port  # noqa: E402

BINARY = os.path.abspath(
    os.environ.get("RQLITE", os.path.join(os.path.dirname(__file__), "../../build/release/bin/rqlite"))
)
ONE = {"results": [{"columns": ["1"], "types": ["integer"], "values": [[1]]}]}
TABLE_OF_ONE = "+---+\n| 1 |\n+---+\n| 1 |\n+---+\n"
MEGABYTE = 1 << 20
MEMORY_MAX_KB = 60_000  # of the shell, whatever it transfers


class ShellTest(unittest.TestCase):
    def setUp(self):
        self.dir = tempfile.mkdtemp(prefix="shell-")
        self.addCleanup(shutil.rmtree, self.dir)
        self.environment = {"HOME": self.dir, "TERM": "xterm", "PATH": os.environ["PATH"]}

    def path(self, name, content=None):
        path = os.path.join(self.dir, name)
        if content is not None:
            with open(path, "w") as file:
                file.write(content)
        return path

    def server(self, routes, **more):
        server = FakeServer(routes, **more)
        self.addCleanup(server.close)
        return server

    def shell(self, port, *arguments, stdin="", **environment):
        done = subprocess.run(
            [BINARY, "-p", str(port)] + list(arguments),
            input=stdin,
            capture_output=True,
            text=True,
            cwd=self.dir,
            env=dict(self.environment, **environment),
            timeout=60,
        )
        return done.returncode, done.stdout, done.stderr


class Help(ShellTest):
    def help(self, argument=""):
        code, out, _ = self.shell(free_port(), "-e", ".help " + argument)
        self.assertEqual(code, 0)
        return out

    def test_groups_the_commands_by_task(self):
        groups = dict(re.findall(r"^(\w.*):\n((?:  .*\n)+)", self.help(), re.M))
        self.assertIn("  .rewind POINT  ", groups["Recover from a mistake"])
        self.assertIn("  .backfill TABLE STATEMENT  ", groups["Load and change data"])
        self.assertEqual(self.help("all"), self.help())
        self.assertIn(self.help(), self.help("nosuch"))

    def test_explains_each_command_alone(self):
        for name in set(re.findall(r"^  (\.\w+)", self.help(), re.M)):
            self.assertEqual(set(re.findall(r"^\.\w+", self.help(name), re.M)), {name})
        text = self.help("REWIND;")
        self.assertRegex(text, r"(?s)--dry-run.*Example: .*A POINT is")
        self.assertNotIn("PERMISSION", text)

    def test_piped_input_gets_the_list_of_rqlite_v10(self):
        out = self.shell(self.server({}).port, stdin=".help\n")[1]
        names = re.findall(r"(?:^|> )(\.\w+)", out, re.M)
        self.assertEqual((len(names), names), (30, sorted(names)))


class Scripts(ShellTest):
    def test_exit_codes(self):
        server = self.server({"/db/request": ONE, "/readyz": lambda h, r: h.give(503)})
        self.assertEqual(self.shell(server.port, "-e", "SELECT 1"), (0, TABLE_OF_ONE, ""))
        self.assertEqual(self.shell(server.port, "-e", ".ready")[0], 1)
        self.assertEqual(self.shell(server.port, "-e", ".mode bogus")[0], 1)
        self.assertEqual(self.shell(server.port, "--bogus")[0], 2)
        self.assertEqual(self.shell(free_port(), "-e", "SELECT 1")[0], 2)
        server.routes["/db/request"] = {"results": [{"error": "no such table: t"}]}
        self.assertEqual(self.shell(server.port, "-e", "SELECT 1"), (1, "", "Error: no such table: t\n"))
        server.routes["/db/request"] = lambda h, r: h.give(503, b"leader not found")
        code, out, error = self.shell(server.port, "-e", "SELECT 1")
        self.assertEqual((code, out), (2, ""))
        self.assertIn("503 Service Unavailable: leader not found", error)

    def test_a_request_that_a_busy_node_refused_is_retried(self):
        def busy_once(handler, request):
            if len(server.requests) == 1:
                return handler.give(503, b"not enough memory", **{"Retry-After": "1"})
            handler.give(200, json.dumps(ONE).encode())

        server = self.server({"/db/request": busy_once})
        code, out, error = self.shell(server.port, "-e", "INSERT INTO t VALUES(1) RETURNING 1")
        self.assertEqual((code, out, len(server.requests)), (0, TABLE_OF_ONE, 2))
        self.assertEqual(server.requests[0].body, server.requests[1].body)
        self.assertIn("is busy, retrying", error)
        for headers in ({}, {"Retry-After": "3600"}):
            server.requests.clear()
            server.routes["/db/request"] = lambda h, r, headers=headers: h.give(503, b"not now", **headers)
            code, out, error = self.shell(server.port, "-e", "INSERT INTO t VALUES(1)")
            self.assertEqual((code, out, len(server.requests)), (2, "", 1))
            self.assertIn("not now", error)

    def test_a_response_that_is_cut_off_is_an_error(self):
        whole = json.dumps(ONE).encode()
        for rest in (
            b"Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n" % (len(whole), whole),  # only the last chunk is missing
            b"Content-Length: %d\r\n\r\n%s" % (len(whole), whole[:-4]),
            b"Connection: close\r\n\r\n" + whole[:-4],
        ):

            def cut(handler, request, rest=rest):
                handler.wfile.write(b"HTTP/1.1 200 OK\r\n" + rest)
                handler.hang_up()

            for route in ("/db/request", "/db/session"):
                server = self.server({route: cut})
                for sql in ("SELECT 1", "INSERT INTO t VALUES(1) RETURNING 1"):
                    server.requests.clear()
                    code, out, error = self.shell(server.port, "-e", sql)
                    self.assertEqual((code != 0, out, len(server.requests)), (True, "", 1), (rest, route, sql))
                    self.assertIn("ERR!", error)

    def test_bail_stops_at_the_first_error(self):
        server = self.server({"/db/request": {"results": [{"error": "wrong"}]}})
        self.assertEqual(self.shell(server.port, "-e", "SELECT 1; SELECT 2", "-e", "SELECT 3")[0], 1)
        self.assertEqual(len(server.requests), 3)
        self.assertEqual(self.shell(server.port, "--bail", "-e", "SELECT 1; SELECT 2", "-e", "SELECT 3")[0], 1)
        self.assertEqual(len(server.requests), 4)

    def test_statements_of_files_and_pipes(self):
        server = self.server({"/db/request": ONE})
        script = (
            "-- a comment\nSELECT *\nFROM t;\nBEGIN;\nINSERT INTO t VALUES(1);\nCOMMIT;\nDELETE "
            "FROM t\nWHERE id = 1\nSELECT 2"
        )
        wanted = [
            "SELECT *\nFROM t;",
            "BEGIN;\nINSERT INTO t VALUES(1);\nCOMMIT;",
            "DELETE FROM t\nWHERE id = 1",
            "SELECT 2",
        ]
        self.path("in.sql", script)
        for arguments, stdin in (
            (["-f", "in.sql"], ""),
            (["-f", "-"], script),
            (["-q"], script),
            (["-e", ".read in.sql"], ""),
        ):
            server.requests.clear()
            self.assertEqual(self.shell(server.port, *arguments, stdin=stdin), (0, TABLE_OF_ONE * 4, ""))
            self.assertEqual([json.loads(r.body)[0] for r in server.requests], wanted)

    def test_a_line_may_be_long(self):
        server = self.server({"/db/request": ONE})
        text = "SELECT '" + "x" * 700_000 + "'"
        self.assertEqual(self.shell(server.port, "-q", stdin=text)[0], 0)
        self.assertEqual(json.loads(server.requests[0].body), [text])

    def test_read_level_and_freshness_go_with_typed_sql(self):
        server = self.server({"/db/request": ONE})
        self.shell(
            server.port,
            "--consistency",
            "none",
            "-e",
            ".freshness 1s",
            "-e",
            "SELECT 1",
            "-e",
            ".blobarray on",
            "-e",
            "SELECT 2",
        )
        self.assertEqual(
            server.paths(),
            [
                "/db/request?undeclared_blobs=&freshness=1s&level=none&raft_index=",
                "/db/request?blob_array=&freshness=1s&level=none&raft_index=",
            ],
        )

    def test_reads_at_level_none_show_what_the_session_wrote(self):
        server = self.server({"/db/request": {"results": [{"rows_affected": 1}], "raft_index": 12}})
        self.shell(server.port, "--consistency", "none", "-e", "DELETE FROM t", "-e", "SELECT 1", "-e", ".tables")
        self.assertEqual(
            server.paths()[:2],
            ["/db/request?undeclared_blobs=&level=none&raft_index=",
             "/db/request?level=none&raft_index=&min_index=12"],
        )
        self.assertIn("&min_index=12&q=", server.paths()[2])

    def test_a_server_that_cannot_list_undeclared_blobs_converts_the_values_itself(self):
        def release_6(handler, request):
            kind, value = ("blob", {"blob": "YWI="}) if "exact" in request.path else ("text", "ab")
            result = {"columns": ["b"], "types": [kind], "values": [[value]]}
            handler.give(200, json.dumps({"results": [result]}).encode())

        server = self.server({"/db/request": release_6})
        self.assertEqual(self.shell(server.port, "-m", "list", "-e", "SELECT x'6162' b")[1], "b\nab\n")

    def test_insert_statements_hold_the_bytes_of_blobs(self):
        answer = {"results": [{"columns": ["a", "b"], "types": ["blob", "blob"], "values": [["QUJD", [0, 255]]]}]}
        server = self.server({"/db/request": answer, "/db/execute": answer, "/db/query": answer})
        wanted = "INSERT INTO \"tab\"(\"a\",\"b\") VALUES('QUJD',x'00ff');\n"
        out = self.shell(
            server.port,
            "-m",
            "insert",
            "-e",
            "SELECT * FROM t",
            "-e",
            ".tables",
            "-e",
            ".forcewrites on",
            "-e",
            "DELETE FROM t RETURNING *",
        )[1]
        self.assertEqual(out, wanted * 3)
        self.assertEqual(
            server.paths(),
            [
                "/db/request?blob_array=&exact=",
                "/db/query?blob_array=&level=weak"
                "&q=SELECT+name+FROM+sqlite_master+WHERE+type%3D%27table%27+ORDER+BY+name+ASC",
                "/db/execute?blob_array=&exact=",
            ],
        )

    def test_tables_are_the_users(self):
        def rows(*texts):
            return {"results": [{"columns": ["x"], "types": ["text"], "values": [[text] for text in texts]}]}

        server = self.server({"/db/query": rows("sqlite_rq_once", "CREATE TABLE sqlite_rq_once(a)", "t")})
        self.assertEqual(self.shell(server.port, "-m", "csv", "-e", ".tables", "-e", ".schema")[1], "x\nt\nx\nt\n")
        server = self.server({"/db/request": rows("sqlite_rq_once")})
        self.assertEqual(self.shell(server.port, "-m", "csv", "-e", "SELECT 1")[1], "x\nsqlite_rq_once\n")

    def test_credentials_of_the_environment(self):
        server = self.server({"/db/request": ONE})
        self.shell(server.port, "-e", "SELECT 1", RQLITE_USER="bob", RQLITE_PASSWORD="a:b")
        self.shell(server.port, "-u", "mary:c:d", "-e", "SELECT 1")
        self.assertEqual(
            [base64.b64decode(r.headers["Authorization"][6:]).decode() for r in server.requests],
            ["bob:a:b", "mary:c:d"],
        )

    def test_output_and_once(self):
        server = self.server({"/db/request": ONE})
        self.assertEqual(
            self.shell(
                server.port, "-o", "all.txt", "-e", "SELECT 1", "-e", ".once one.csv", "-m", "csv", "-e", "SELECT 2"
            ),
            (0, "", ""),
        )
        with open(self.path("all.txt")) as all_, open(self.path("one.csv")) as one:
            self.assertEqual((all_.read(), one.read()), ("1\n1\n", "1\n1\n"))

    def test_scripts_in_any_encoding(self):
        server = self.server({"/db/request": ONE})
        text = "-- it's\r\nSELECT 'Größe\r\n 中';\r\n"
        files = {
            "utf8.sql": text.encode("utf-8-sig"),
            "powershell.sql": text.encode("utf-16"),
            "packed.sql.gz": gzip.compress(text.encode()),
            "gbk.sql": "SELECT '中文';".encode("gbk"),
        }
        for name, content in files.items():
            with open(self.path(name), "wb") as file:
                file.write(content)
        for run in (
            ["-f", "utf8.sql"],
            ["-f", "powershell.sql"],
            ["-f", "packed.sql.gz"],
            ["-e", ".read powershell.sql"],
        ):
            self.assertEqual(self.shell(server.port, *run), (0, TABLE_OF_ONE, ""))
            self.assertEqual(json.loads(server.requests[-1].body), ["SELECT 'Größe\r\n 中';"])
        for run in (["--encoding", "gbk", "-f", "gbk.sql"], ["-e", ".read gbk.sql --encoding GBK"]):
            self.assertEqual(self.shell(server.port, *run)[0], 0)
            self.assertEqual(json.loads(server.requests[-1].body), ["SELECT '中文';"])
        with open(self.path("powershell.sql"), "rb") as file:
            done = subprocess.run(
                [BINARY, "-p", str(server.port)],
                stdin=file,
                capture_output=True,
                cwd=self.dir,
                env=self.environment,
                timeout=60,
            )
        self.assertEqual(json.loads(server.requests[-1].body), ["SELECT 'Größe\r\n 中';"], done.stdout)

    def test_a_script_that_cant_be_read_does_nothing(self):
        server = self.server({"/db/request": ONE})
        with open(self.path("in.sql"), "wb") as file:
            file.write(b"DELETE FROM t;\nINSERT INTO t VALUES('\xfc');\n")
        wrong = (
            "ERR! in.sql: line 2, column 23: FC (hexadecimal) is not valid UTF-8. Specify the encoding, for "
            "example --encoding windows-1252\n"
        )
        for run in (["-f", "in.sql"], ["-e", ".read in.sql"], ["-e", ".restore in.sql"]):
            self.assertEqual(self.shell(server.port, *run), (1, "", wrong))
        with open(self.path("in.sql")) as file:
            done = subprocess.run(
                [BINARY, "-q", "-p", str(server.port)],
                stdin=file,
                capture_output=True,
                text=True,
                env=self.environment,
                timeout=60,
            )
        self.assertEqual((done.returncode, done.stderr), (1, wrong.replace("in.sql", "standard input")))
        self.assertEqual(server.requests, [])

    def test_an_error_says_where_it_comes_from(self):
        def answer(handler, request):
            wrong = "no" in request.body
            handler.give(200, json.dumps({"results": [{"error": "no such column: no"}] if wrong else [{}]}).encode())

        server = self.server({"/db/request": answer})
        self.path("inner.sql", "SELECT 1;\n-- a comment\nSELECT\n  no;\n")
        self.path(
            "in.sql",
            "\n.read inner.sql\nSELECT 1; SELECT no;\n.nosuch\nBEGIN;\nSELECT 1;\nSELECT\n no;\nSELECT 2;\nCOMMIT;\n",
        )
        code, _, error = self.shell(server.port, "-f", "in.sql")
        self.assertEqual(
            (code, error.split("\n")),
            (
                1,
                [
                    "Error: no such column: no",
                    "  inner.sql, line 3: SELECT",
                    "Error: no such column: no",
                    "  in.sql, line 3: SELECT no;",
                    "ERR! unknown command '.nosuch'. See .help",
                    "  in.sql, line 4: .nosuch",
                    "Error: no such column: no",
                    "  in.sql, line 5: BEGIN;",  # a server without sessions has one result for the transaction
                    "",
                ],
            ),
        )
        self.assertIn("U+00A0", self.shell(server.port, "-e", "SELECT\u00a0no")[2])
        self.assertNotIn("U+00A0", self.shell(server.port, "-e", "SELECT 'a\u00a0no'")[2])
        self.assertEqual(
            self.shell(server.port, "-q", stdin="SELECT\nno")[2],
            "Error: no such column: no\n  standard input, line 1: SELECT\n",
        )

    def test_without_sessions_settings_go_with_each_request(self):
        def answer(handler, request):
            handler.give(200, json.dumps({"results": [{}] * len(json.loads(request.body))}).encode())

        def sent(*arguments, stdin=""):
            server.requests.clear()
            code, out, _ = self.shell(server.port, *arguments, stdin=stdin)
            self.assertEqual(code, 0, out)
            return [json.loads(r.body) for r in server.requests if r.method == "POST"]

        server = self.server({"/db/request": answer, "/db/execute": answer})
        off, on = "PRAGMA foreign_keys=OFF;", "PRAGMA recursive_triggers(1);"
        self.path("inner.sql", on + "\nSELECT 2;\n")
        self.path("in.sql", off + "\nBEGIN;\nSELECT 1;\nCOMMIT;\n.read inner.sql\nSELECT 3;\n")
        wanted = [
            [off, "SELECT 1"],
            [off, "BEGIN;\nSELECT 1;\nCOMMIT;"],
            [off, on, "SELECT 1"],
            [off, on, "SELECT 2;"],
            [off, on, "SELECT 3;"],
        ]
        self.assertEqual(sent("-f", "in.sql"), wanted)
        self.path("only.sql", off + "\n" + on + "\n" + "PRAGMA foreign_keys=ON;")
        self.assertEqual(sent("-f", "only.sql")[-2:], [["PRAGMA foreign_keys=ON;"], [on]])
        self.assertEqual(sent(stdin=off + "\nSELECT 1;\n"), [[off, "SELECT 1"], [off, "SELECT 1;"]])
        self.assertEqual(sent(stdin=off + "\n")[-1], [off])
        self.assertEqual(sent("-e", off, "-e", "VACUUM")[-1], ["VACUUM"])
        self.assertEqual(sent("-e", "PRAGMA journal_mode=WAL"), [["SELECT 1; PRAGMA journal_mode=WAL"]])

    def test_during_a_rolling_upgrade_a_transaction_is_sent_whole_or_not_at_all(self):
        server = self.server({"/db/session": lambda h, r: h.give(501), "/db/request": ONE})
        begun = ["-e", "BEGIN", "-e", "DELETE FROM t -- all;", "-e", ".mode column"]
        self.assertEqual(self.shell(server.port, *begun)[0], 1)
        self.assertEqual(server.paths(), ["/db/session?undeclared_blobs=&on_error=rollback"])
        self.assertEqual(self.shell(server.port, *begun, "-e", "ROLLBACK"), (0, TABLE_OF_ONE, ""))
        self.assertEqual([r.body for r in server.requests[2:]], [r'["BEGIN\n;DELETE FROM t -- all;\n;ROLLBACK"]'])

    def test_commit_is_retried_until_its_outcome_is_known(self):
        def state(transaction, token, **statement):
            results = [{"error": "unknown"} if statement else {}]
            return {"results": results, "statements": [statement], "transaction": transaction, "session": token}

        answers = [state("open", "a"), None, state("aborted", "b", code="OUTCOME_UNKNOWN"), state("none", "c")]

        def answer(handler, request):
            body = answers.pop(0)
            handler.give(200 if body else 503, json.dumps(body).encode())

        server = self.server({"/db/session": answer})
        self.assertEqual(self.shell(server.port, "-e", "BEGIN", "-e", ".mode csv", "-e", "COMMIT"), (0, "", ""))
        self.assertEqual([(r.path[-1], r.body) for r in server.requests[1:]], [(t, '["COMMIT"]') for t in "aab"])

    def test_a_dump_behind_the_less_than_sign_keeps_its_transaction(self):
        def answer(handler, request):
            handler.give(
                200, json.dumps({"results": [{"rows_affected": 1} for _ in json.loads(request.body)]}).encode()
            )

        server = self.server({"/status": {}, "/db/request": answer})
        self.path("in.sql", "BEGIN;\nINSERT INTO t VALUES(1);\nCOMMIT;\nDELETE FROM t;\n")
        with open(self.path("in.sql")) as file:
            done = subprocess.run(
                [BINARY, "-p", str(server.port)],
                stdin=file,
                capture_output=True,
                text=True,
                env=self.environment,
                timeout=60,
            )
        # What rqlite v10 prints, whose server keeps a transaction open between requests.
        self.assertTrue(
            done.stdout.endswith("\n" + ("%s> 1 row affected\n" % server.address) * 4 + "%s> bye~\n" % server.address),
            done.stdout,
        )
        self.assertEqual(
            [json.loads(r.body) for r in server.requests if r.method == "POST"],
            [["BEGIN;", "INSERT INTO t VALUES(1);", "COMMIT;"], ["DELETE FROM t;"]],
        )


class Token(ShellTest):
    def token(self, *arguments, **environment):
        done = subprocess.run(
            [BINARY, "token", *arguments],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            env=dict(self.environment, **environment),
        )
        return done.returncode, done.stdout, done.stderr

    def test_it_holds_name_and_password(self):
        wanted = (0, base64.urlsafe_b64encode(b"ann:s>c?t").decode().rstrip("=") + "\n", "")
        self.assertEqual(self.token("create", "--user", "ann:s>c?t"), wanted)
        self.assertEqual(self.token("create", "--user=ann", RQLITE_PASSWORD="s>c?t"), wanted)
        users = self.path("users.json", '[{"username": "ann", "password": "s>c?t"}]')
        self.assertEqual(self.token("create", "--user", "ann", "--auth", users), wanted)

    def test_what_is_wrong_is_said(self):
        users = self.path("users.json", '[{"username": "ann", "password": "x"}]')
        for arguments, text in (
            ([], "usage:"),
            (["create"], "--user NAME is missing"),
            (["create", "--user", "ann"], "RQLITE_PASSWORD"),
            (["create", "--user", "ann", "--days", "3"], "unknown argument '--days'"),
            (["create", "--user", "bob", "--auth", users], "has no user 'bob'"),
            (["create", "--user", "ann:y", "--auth", users], "wrong password"),
            (["create", "--user", "ann", "--auth", self.dir + "/none"], "cannot read"),
        ):
            code, out, error = self.token(*arguments)
            self.assertEqual((code, out), (2, ""))
            self.assertIn(text, error)


class Failover(ShellTest):
    def test_a_refused_write_goes_to_the_next_host(self):
        server = self.server({"/db/request": {"results": [{"rows_affected": 1}]}})
        code, out, error = self.shell(free_port(), "-a", server.address, "-e", "INSERT INTO t VALUES(1)")
        self.assertEqual((code, out), (0, "1 row affected\n"))
        self.assertIn("continuing with host '%s'" % server.address, error)
        self.assertEqual(server.requests[0].body, '["INSERT INTO t VALUES(1)"]')

    def test_a_write_that_may_have_run_is_not_sent_again(self):
        first = self.server({"/db/request": lambda h, r: h.hang_up()})
        second = self.server({"/db/request": ONE})
        code, _, error = self.shell(first.port, "-a", second.address, "-e", "INSERT INTO t VALUES(1)")
        self.assertEqual(code, 2)
        self.assertIn("may have been executed", error)
        self.assertEqual((len(first.requests), second.requests), (1, []))

    def test_a_typed_read_goes_on_with_the_next_host(self):
        first = self.server({"/db/request": lambda h, r: h.hang_up()})
        second = self.server({"/db/request": ONE})
        self.assertEqual(self.shell(first.port, "-a", second.address, "-e", "SELECT 1")[:2], (0, TABLE_OF_ONE))
        self.assertEqual((len(first.requests), len(second.requests)), (1, 1))

    def test_a_read_goes_on_with_the_next_host(self):
        first = self.server({"/status": lambda h, r: h.hang_up()})
        second = self.server({"/status": {"a": 1}})
        self.assertEqual(self.shell(first.port, "-a", " , %s," % second.address, "-e", ".status")[:2], (0, "a: 1\n"))

    def test_starts_on_the_next_host(self):
        server = self.server({"/status": {}, "/db/request": ONE})
        code, out, _ = self.shell(free_port(), "-a", server.address, stdin="SELECT 1\n")
        self.assertEqual(code, 0)
        self.assertIn(
            "Connected to http://%s running version unknown\n%s> +---+" % (server.address, server.address), out
        )

    def test_redirects_take_the_body_along(self):
        leader = self.server({"/db/request": ONE})
        for status in (301, 302, 307, 308):
            follower = self.server(
                {"/db/request": lambda h, r: h.give(status, Location="http://%s/db/request?x" % leader.address)}
            )
            self.assertEqual(self.shell(follower.port, "-e", "SELECT 1")[:2], (0, TABLE_OF_ONE))
            self.assertEqual((leader.requests[-1].method, leader.requests[-1].body), ("POST", '["SELECT 1"]'))

    def test_endless_redirects_end(self):
        server = self.server({"/status": lambda h, r: h.give(301, Location="/status")})
        code, _, error = self.shell(server.port, "-e", ".status")
        self.assertEqual(code, 2)
        self.assertIn("too many redirects from host: '%s'" % server.address, error)
        self.assertEqual(len(server.requests), 22)

    def test_an_answer_with_a_huge_header_is_an_error(self):
        server = self.server({"/db/request": lambda h, r: h.give(200, b"{}", **{"X-Huge": "x" * 70000})})
        code, _, error = self.shell(server.port, "-e", "SELECT 1")
        self.assertEqual(code, 2)
        self.assertIn("the response headers are too large", error)

    def test_tells_why(self):
        self.assertIn("connection refused", self.shell(free_port(), "-e", "SELECT 1")[2])
        server = self.server({"/db/request": lambda h, r: time.sleep(2)})
        self.assertIn("no response within 300ms", self.shell(server.port, "-t", "300ms", "-e", "SELECT 1")[2])
        self.assertIn(
            "TLS: the server does not use HTTPS", self.shell(server.port, "-s", "https", "-e", "SELECT 1")[2]
        )


class Tls(ShellTest):
    def certificate(self, name, common_name, extension):
        def openssl(*arguments):
            subprocess.run(("openssl",) + arguments, check=True, cwd=self.dir, capture_output=True)

        key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", name + "-key.pem")
        if name == "ca":
            return openssl(
                "req",
                "-x509",
                *key,
                "-out",
                "ca.pem",
                "-days",
                "2",
                "-subj",
                "/CN=test CA",
                "-addext",
                "basicConstraints=critical,CA:TRUE",
            )
        openssl("req", *key, "-out", name + ".csr", "-subj", "/CN=" + common_name)
        self.path("extension", extension)
        openssl(
            "x509",
            "-req",
            "-in",
            name + ".csr",
            "-CA",
            "ca.pem",
            "-CAkey",
            "ca-key.pem",
            "-CAcreateserial",
            "-days",
            "2",
            "-out",
            name + ".pem",
            "-extfile",
            "extension",
        )

    def test_each_way_to_be_refused_says_why(self):
        self.certificate("ca", "", "")
        self.certificate("server", "localhost", "subjectAltName=DNS:localhost\n")
        self.certificate("client", "someone", "extendedKeyUsage=clientAuth\n")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.path("server.pem"), self.path("server-key.pem"))
        context.load_verify_locations(self.path("ca.pem"))
        context.verify_mode = ssl.CERT_REQUIRED
        server = self.server({"/db/request": ONE}, tls=context)
        trusted, named, own = ["-c", "ca.pem"], ["-H", "localhost"], ["-d", "client.pem", "-k", "client-key.pem"]
        run = ["-s", "https", "-e", "SELECT 1"]
        self.assertEqual(self.shell(server.port, *run, *trusted, *named, *own), (0, TABLE_OF_ONE, ""))
        self.assertEqual(self.shell(server.port, *run, "-i", *own)[:2], (0, TABLE_OF_ONE))
        for flags, reason in (
            (named + own, "not trusted: self-signed certificate in certificate chain"),
            (trusted + own, "not trusted: IP address mismatch"),
            (trusted + named, "requires a client certificate|connection reset"),
        ):  # a reset may overtake the alert
            code, out, error = self.shell(server.port, *run, *flags)
            self.assertEqual((code, out), (2, ""))
            self.assertRegex(error, reason)
        code, _, error = self.shell(server.port, *run, "-c", "missing.pem")
        self.assertEqual((code, error), (2, "ERR! open missing.pem: no such file or directory\n"))
        self.assertEqual(len(server.requests), 2)


class Transfers(ShellTest):
    def run_measured(self, port, *arguments):
        """Also the most memory the shell had, in kB."""
        process = subprocess.Popen(
            [BINARY, "-p", str(port)] + list(arguments),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            cwd=self.dir,
            env=self.environment,
        )
        out = process.stdout.read()
        process.stdout.close()
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        return process.returncode, out, usage.ru_maxrss

    @staticmethod
    def chunks(count, size, pause=0.0):
        def answer(handler, request):
            handler.send_response(200)
            handler.send_header("Transfer-Encoding", "chunked")
            handler.end_headers()
            for _ in range(count):
                handler.wfile.write(b"%x\r\n" % size + b"b" * size + b"\r\n")
                time.sleep(pause)
            handler.wfile.write(b"0\r\n\r\n")

        return answer

    def test_a_large_backup_takes_little_memory(self):
        server = self.server({"/db/backup": self.chunks(150, MEGABYTE)})
        code, out, memory = self.run_measured(server.port, "-e", ".backup b.db")
        self.assertEqual(
            (code, out, os.path.getsize(self.path("b.db"))), (0, "backup file written successfully\n", 150 * MEGABYTE)
        )
        self.assertLess(memory, MEMORY_MAX_KB)

    def test_a_large_restore_takes_little_memory(self):
        server = self.server({"/status": {}, "/db/load": {"results": []}, "/boot": b""})
        with open(self.path("in.db"), "wb") as file:
            file.write(b"SQLite format 3\0")
            file.truncate(150 * MEGABYTE)
        for command, path, said in (
            (".restore in.db", "/db/load", "Database restored successfully.\n"),
            (".boot in.db", "/boot", "Node booted successfully.\n"),
        ):
            code, out, memory = self.run_measured(server.port, "-e", command)
            self.assertEqual((code, out), (0, said))
            self.assertEqual((server.requests[-1].path, server.requests[-1].size), (path, 150 * MEGABYTE))
            self.assertLess(memory, MEMORY_MAX_KB)

    def test_the_timeout_is_for_silence_while_a_backup_comes(self):
        server = self.server({"/db/backup": self.chunks(8, 1000, pause=0.1)})
        self.assertEqual(self.shell(server.port, "-t", "400ms", "-e", ".backup b.db")[0], 0)
        server.routes["/db/backup"] = self.chunks(2, 1000, pause=1.0)
        code, _, error = self.shell(server.port, "-t", "400ms", "-e", ".backup c.db")
        self.assertEqual(code, 2)
        self.assertIn("no response within 400ms", error)
        self.assertFalse(os.path.exists(self.path("c.db")))

    def test_a_broken_backup_leaves_the_old_file(self):
        def half(handler, request):
            handler.send_response(200)
            handler.send_header("Content-Length", "1000")
            handler.end_headers()
            handler.wfile.write(b"half")
            handler.hang_up()

        server = self.server({"/db/backup": half})
        self.path("b.db", "the old one")
        self.assertEqual(self.shell(server.port, "-e", ".backup b.db")[0], 2)
        with open(self.path("b.db")) as file:
            self.assertEqual(file.read(), "the old one")
        self.assertEqual(os.listdir(self.dir), ["b.db"])

    def test_a_shorter_backup_leaves_nothing_of_the_old_one(self):
        server = self.server({"/db/backup": b"new"})
        self.path("b.db", "the old and longer one")
        self.shell(server.port, "-e", ".backup b.db")
        with open(self.path("b.db")) as file:
            self.assertEqual(file.read(), "new")

    def test_the_answer_to_an_early_refusal_is_shown(self):
        def refuse(handler, request):
            handler.close_connection = True
            handler.give(503, b"no leader", Connection="close")
            handler.wfile.flush()
            time.sleep(0.5)  # the client reads before the connection is reset

        server = self.server({"/status": {}, "/db/load": refuse}, refuse_body=("/db/load",))
        with open(self.path("in.db"), "wb") as file:
            file.write(b"SQLite format 3\0")
            file.truncate(50 * MEGABYTE)
        code, _, error = self.shell(server.port, "-e", ".restore in.db")
        self.assertEqual((code, error), (2, "ERR! server responded with: 503 Service Unavailable: no leader\n"))

    def test_a_restore_keeps_the_foreign_keys_of_the_node(self):
        server = self.server({"/db/load": {"results": [{}]}})
        self.path("in.sql", "SELECT 1;\n")
        for status, body in (
            ({}, "SELECT 1;\n"),
            ({"store": {"db_conf": {"fk_constraints": True}}}, "SELECT 1;\n\n;PRAGMA foreign_keys=ON;"),
            ({"store": {"db_conf": {"fk_constraints": False}}}, "SELECT 1;\n"),
        ):
            server.routes["/status"] = status
            self.assertEqual(self.shell(server.port, "-e", ".restore in.sql")[0], 0)
            self.assertEqual(server.requests[-1].body, body)

    def test_a_restore_shows_the_warning_of_the_server(self):
        server = self.server({"/status": {}, "/db/load": {"results": [{}], "warning": "no VACUUM"}})
        self.path("in.sql", "SELECT 1; VACUUM;\n")
        code, _, error = self.shell(server.port, "-e", ".restore in.sql")
        self.assertEqual((code, error), (0, "note: no VACUUM\n"))

    def test_packed_files_go_back_in(self):
        server = self.server({"/status": {}, "/db/load": {"results": []}, "/boot": b""})
        image, text = gzip.compress(b"SQLite format 3\0" + bytes(5000)), gzip.compress("SELECT 'ö';".encode())
        for name, content in (("image.gz", image), ("text.gz", text), ("old.sql", "SELECT 'ö';".encode("latin-1"))):
            with open(self.path(name), "wb") as file:
                file.write(content)
        for command in (".restore image.gz", ".boot image.gz"):
            self.assertEqual(self.shell(server.port, "-e", command)[0], 0)
            self.assertEqual(
                (server.requests[-1].headers["Content-Encoding"], server.requests[-1].size), ("gzip", len(image))
            )
        for command in (".restore text.gz", ".restore old.sql --encoding windows-1252"):
            self.assertEqual(self.shell(server.port, "-e", command)[0], 0)
            self.assertEqual(
                (server.requests[-1].headers["Content-Encoding"], server.requests[-1].body), (None, "SELECT 'ö';")
            )
        self.assertEqual(self.shell(server.port, "-e", ".boot text.gz")[2], "ERR! text.gz is not a valid SQLite file\n")


class Import(ShellTest):
    def importer(self, tables=(), columns=("a", "b")):
        columns = {
            "results": [
                {
                    "columns": ["name", "name", "type"],
                    "types": ["text", "text", "text"],
                    "values": [[t, c, "TEXT"] for t in tables for c in columns],
                }
            ]
        }
        return self.server({"/db/query": columns, "/db/execute": {"results": [{"rows_affected": 1}]}})

    @staticmethod
    def bodies(server):
        return [json.loads(r.body) for r in server.requests if r.method == "POST"]

    def refused(self, port, file, content, table="t", options="", encoding="utf-8"):
        """Why nothing of the file was imported."""
        with open(self.path(file), "wb") as out:
            out.write(content.encode(encoding) if isinstance(content, str) else content)
        code, out, error = self.shell(port, "-e", ".import %s %s %s" % (file, table, options))
        self.assertEqual((code, out), (1, ""))
        self.assertRegex(error, "^ERR! %s: .*; nothing was imported\n$" % file)
        return error[len("ERR! %s: " % file) : -len("; nothing was imported\n")]

    def test_a_new_table_takes_its_columns_from_the_header(self):
        server = self.importer()
        self.path("in.csv", '\ufeffid,"full ""name"""\r\n1,"x, y"\r\n\r\n2,"two\r\nlines"\n')
        self.assertEqual(self.shell(server.port, "-e", ".import in.csv people"), (0, "2 rows imported\n", ""))
        self.assertEqual([r.path for r in server.requests if r.method == "POST"], ["/db/execute?transaction"])
        self.assertEqual(
            self.bodies(server),
            [
                [
                    'CREATE TABLE "people"("id" TEXT,"full ""name""" TEXT)',
                    ['INSERT INTO "people"("id","full ""name""") VALUES(?,?),(?,?)', "1", "x, y", "2", "two\r\nlines"],
                ]
            ],
        )

    def test_an_existing_table(self):
        server = self.importer(["People"], ["id", "name"])
        self.path("in.csv", "id;name\n1;\n")
        self.assertEqual(self.shell(server.port, "-e", '.import in.csv people --skip 1 --sep ; --null ""')[0], 0)
        self.assertEqual(self.shell(server.port, "-e", '.import in.csv people --header --sep ;')[0], 0)
        self.assertEqual(
            self.bodies(server),
            [
                [['INSERT INTO "people" VALUES(?,?)', "1", None]],
                [['INSERT INTO "people"("id","name") VALUES(?,?)', "1", ""]],
            ],
        )

    def test_files_as_spreadsheets_and_windows_write_them(self):
        server = self.importer()
        files = {
            "semicolons.csv": "id;name;price\r\n1;Größe;2,5\r\n".encode("utf-8-sig"),
            "excel.csv": b"sep=;\r\n" + "id;name;price\r\n1;Größe;2,5\r\n".encode("cp1252"),
            "unicode.txt": "id\tname\tprice\r\n1\tGröße\t2,5\r\n".encode("utf-16"),
            "mac.csv": 'id;name;price\r1;"Größe";2,5\r'.encode("mac_roman"),
            "packed.csv.gz": gzip.compress('id,name,price\n1,Größe,"2,5"\n'.encode()),
        }
        options = {"excel.csv": "--encoding Windows-1252", "mac.csv": "--encoding macintosh"}
        for name, content in files.items():
            with open(self.path(name), "wb") as file:
                file.write(content)
            code, out, error = self.shell(server.port, "-e", ".import %s t %s" % (name, options.get(name, "")))
            self.assertEqual((code, out), (0, "1 row imported\n"), error)
            self.assertEqual(
                self.bodies(server)[-1],
                [
                    'CREATE TABLE "t"("id" TEXT,"name" TEXT,"price" TEXT)',
                    ['INSERT INTO "t"("id","name","price") VALUES(?,?,?)', "1", "Größe", "2,5"],
                ],
                name,
            )

    def test_what_was_understood_is_told(self):
        server = self.importer(["t"])
        self.path("in.csv", ";id;ID\n0;1;2\n")
        self.assertEqual(
            self.shell(server.port, "-e", ".import in.csv new")[2],
            "note: in.csv: columns are separated by ';'\nnote: in.csv: line 1: column 1 has no name; it was named "
            "'column1'\n"
            "note: in.csv: line 1: column 3 repeats the name 'ID'; it was named 'ID_2'\n",
        )
        self.path("in.csv", "A,b\n1,2\n")
        self.assertEqual(
            self.shell(server.port, "-e", ".import in.csv t"),
            (0, "1 row imported\n", "note: in.csv: line 1 matches the column names and was treated as the header\n"),
        )
        self.assertEqual(self.bodies(server)[-1], [['INSERT INTO "t"("A","b") VALUES(?,?)', "1", "2"]])
        self.path("in.csv", "a, b\n1, 2\n")
        self.assertIn("each separator is followed by a space", self.shell(server.port, "-e", ".import in.csv new")[2])
        self.assertEqual(self.shell(server.port, "-e", ".import in.csv new --trim"), (0, "1 row imported\n", ""))
        self.assertEqual(self.bodies(server)[-1][1][1:], ["1", "2"])

    def test_a_refused_row_is_named(self):
        server = self.importer(["t"])
        self.path("in.csv", "".join("%d,x\n" % i for i in range(2500)))
        self.assertEqual(self.shell(server.port, "-e", ".import in.csv t")[:2], (0, "2500 rows imported\n"))
        self.assertEqual([len(s) - 1 for s in self.bodies(server)[0]], [2000, 2000, 1000])
        wrong = {"error": "UNIQUE constraint failed: t.a"}
        answers = iter([{"results": [{}, wrong]}, {"results": [{}] * 8 + [wrong]}])
        server.routes["/db/execute"] = lambda h, r: h.give(200, json.dumps(next(answers)).encode())
        code, _, error = self.shell(server.port, "-e", ".import in.csv t")
        self.assertEqual(
            (code, error), (1, "ERR! in.csv: line 1008: UNIQUE constraint failed: t.a; nothing was imported\n")
        )

    def test_rows_with_an_unknown_outcome_are_not_sent_again(self):
        lost = {"error": "leadership lost while committing log"}
        unknown = {"results": [lost], "statements": [{"text": 0, "code": "OUTCOME_UNKNOWN"}], "transaction": "none"}
        self.path("in.csv", "1,2\n")
        for route, answer in (("/db/execute", lost), ("/db/session", unknown)):
            server = self.importer(["t"])
            server.routes[route] = answer
            code, _, error = self.shell(server.port, "-e", ".import in.csv t")
            self.assertEqual((code, len(self.bodies(server))), (2, 1))
            self.assertIn("check whether the rows were imported", error)

    def test_what_cant_be_read_is_refused_as_a_whole(self):
        server = self.importer(["t"])
        self.assertEqual(self.refused(server.port, "in.csv", "1,2\n3\n"), "line 2 has 1 field, expected 2")
        self.assertEqual(self.refused(server.port, "in.csv", '1,"2\n'), "line 1: unterminated quoted field")
        self.assertEqual(self.refused(server.port, "in.csv", '1\n2\n"3\n'), "line 3: unterminated quoted field")
        self.assertEqual(
            self.refused(server.port, "in.csv", "a,b\nc,Müller\n", encoding="latin-1"),
            "line 2, column 4: FC (hexadecimal) is not valid UTF-8. Specify the encoding, for example --encoding "
            "windows-1252",
        )
        self.assertEqual(
            self.refused(server.port, "in.csv", "Sales 2024,,\n\nid,name,price\n1,a,2\n", "new"),
            "line 1 is not a valid header: most columns have no name. If it is a title, skip it with --skip 1",
        )
        self.assertEqual(self.refused(server.port, "in.csv", "", "new"), "there is no header line")
        self.assertEqual(
            self.refused(server.port, "in.csv", "a,c\n1,2\n", options="--header"), "line 1: the table has no column 'c'"
        )
        self.assertIn("a workbook", self.refused(server.port, "in.xlsx", b"PK\3\4\x14\0"))
        self.assertEqual(self.bodies(server), [])

    def test_an_interrupted_import_leaves_nothing(self):
        pieces = threading.Event()

        def answer(handler, request):
            if "INSERT OR REPLACE" in request.body:
                pieces.set()
                time.sleep(0.1)  # the signal comes before the last one
            handler.give(200, b'{"results":[{}]}')

        server = self.importer()
        server.routes["/db/execute"] = answer
        with open(self.path("in.csv"), "w") as file:
            file.write("a,b\n")
            file.writelines("x" * 1000 + ",1\n" for _ in range(10_000))
        process = subprocess.Popen(
            [BINARY, "-p", str(server.port), "-e", ".import in.csv t"],
            stderr=subprocess.PIPE,
            text=True,
            cwd=self.dir,
            env=self.environment,
        )
        self.assertTrue(pieces.wait(30))
        process.send_signal(signal.SIGINT)
        _, error = process.communicate(timeout=30)
        self.assertEqual(process.returncode, -signal.SIGINT)
        self.assertIn("interrupted; nothing was imported", error)
        self.assertRegex(self.bodies(server)[-1][0], '^DROP TABLE IF EXISTS "t_import_')

    def test_texts_stay_texts(self):
        server = self.importer(["t"])
        self.path("in.csv", " x'4142' ,max's\n")
        self.assertEqual(self.shell(server.port, "-e", ".import in.csv t")[:2], (0, "1 row imported\n"))
        self.assertEqual(
            self.bodies(server), [[["INSERT INTO \"t\" VALUES(CAST(? AS TEXT),?)", list(b" x'4142' "), "max's"]]]
        )

    def test_an_empty_line_is_a_value_where_there_is_one_column(self):
        server = self.importer(["t"], ["a"])
        self.path("in.csv", "a\n\n1\n\n")
        for arguments in ("new", "t --header", "t --skip 1"):
            self.assertEqual(self.shell(server.port, "-e", ".import in.csv " + arguments)[:2], (0, "3 rows imported\n"))
            self.assertEqual(self.bodies(server)[-1][-1][1:], ["", "1", ""])

    def test_a_file_that_cant_be_read_is_no_empty_file(self):
        server = self.importer(["t"])
        self.assertEqual(
            self.shell(server.port, "-e", ".import . t"), (1, "", "ERR! .: Is a directory; nothing was imported\n")
        )


class Cluster(ShellTest):
    def test_roles_and_lag(self):
        def status(applied):
            return {"build": {"version": "10"}, "store": {"raft": {"applied_index": applied}}}

        leader, follower = self.server({"/status": status(9007199254740995)}), self.server(
            {"/status": status(9007199254740990)}
        )
        leader.routes["/nodes"] = {
            "nodes": [
                {"id": "n1", "api_addr": "http://" + leader.address, "leader": True, "voter": True, "reachable": True},
                {
                    "id": "n2",
                    "api_addr": "http://" + follower.address,
                    "leader": False,
                    "voter": False,
                    "reachable": True,
                },
                {"id": "n3", "api_addr": "", "leader": False, "voter": True, "reachable": False},
            ]
        }
        code, out, _ = self.shell(leader.port, "-m", "csv", "-e", ".cluster")
        self.assertEqual(code, 0)
        lines = [re.sub(r",\d+\.\d,", ",L,", line) for line in out.splitlines()]
        self.assertEqual(
            lines,
            [
                "id,role,api_addr,version,applied,lag,latency_ms,state",
                "n1,leader,http://%s,10,9007199254740995,0,L,ok" % leader.address,
                "n2,read replica,http://%s,10,9007199254740990,5,L,ok" % follower.address,
                "n3,voter,NULL,NULL,NULL,NULL,NULL,unreachable",
            ],
        )


if __name__ == "__main__":
    unittest.main()

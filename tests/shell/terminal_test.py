"""The shell at a terminal: typed and pasted lines, completion, transactions, history."""
import json
import os
import pty
import re
import select
import signal
import stat
import threading
import time
import unittest

from shell_test import BINARY, MEGABYTE, ONE, ShellTest


class Terminal(ShellTest):
    def start(self, port):
        try:
            self.pid, self.fd = pty.fork()
        except OSError as error:
            self.skipTest("no terminal devices here (/dev/pts): %s" % error)
        if self.pid == 0:
            os.chdir(self.dir)
            os.execve(BINARY, [BINARY, "-p", str(port)], self.environment)
        self.seen = ""
        self.addCleanup(self.end)
        self.wait("> $")

    def end(self):
        try:
            os.kill(self.pid, signal.SIGKILL)
            os.waitpid(self.pid, 0)
        except (ProcessLookupError, ChildProcessError):
            pass
        os.close(self.fd)

    def wait(self, pattern, seconds=15):
        end = time.monotonic() + seconds
        while not re.search(pattern, self.seen, re.S):
            if time.monotonic() > end:
                self.fail("waited in vain for %r, got %r" % (pattern, self.seen))
            if select.select([self.fd], [], [], 0.1)[0]:
                self.seen += os.read(self.fd, 65536).decode("utf-8", "replace")
        before, self.seen = self.seen, ""
        return before

    def keys(self, text, pattern):
        os.write(self.fd, text.encode())
        return self.wait(pattern)

    def leave(self):
        self.keys("\x04", "bye~")
        _, status = os.waitpid(self.pid, 0)
        self.assertEqual(os.waitstatus_to_exitcode(status), 0)

    def server_with_table(self):
        return self.server(
            {
                "/db/request": ONE,
                "/db/query": {
                    "results": [
                        {"columns": ["name", "name"], "types": ["text", "text"], "values": [["people", "full_name"]]}
                    ]
                },
            }
        )

    def test_a_statement_over_lines(self):
        server = self.server_with_table()
        self.start(server.port)
        self.keys("SELECT *\r", r"\.\.\.> $")
        self.keys("FROM people\r", r"\| 1 \|.*> $")
        self.leave()
        self.assertEqual(json.loads(server.requests[-1].body), ["SELECT *\nFROM people"])
        with open(self.path(".rqlite_history")) as file:
            self.assertEqual(file.read(), "SELECT * FROM people\n")
        self.assertEqual(stat.S_IMODE(os.stat(self.path(".rqlite_history")).st_mode), 0o600)

    def test_tab_completes_tables_columns_and_commands(self):
        server = self.server_with_table()
        self.start(server.port)
        self.keys("SELECT * FROM pe\t", "ople $")
        self.keys("WHERE full_\t", "name $")
        self.keys("IS 1\r", r"\| 1 \|.*> $")
        self.keys(".nul\t", r"value $")
        self.keys("-\r", "> $")
        self.assertEqual(json.loads(server.requests[-1].body), ["SELECT * FROM people WHERE full_name IS 1"])
        self.leave()

    def test_ctrl_c_gives_up_a_line_a_statement_and_a_request(self):
        asked = threading.Event()

        def silent(handler, request):
            asked.set()
            time.sleep(30)

        server = self.server_with_table()
        self.start(server.port)
        self.keys("SELECT 5\x03", r"\^C\r\n[^\n]*:\d+> $")
        self.keys("SELECT (\r", r"\.\.\.> $")
        self.keys("\x03", r"\^C\r\n[^\n]*:\d+> $")
        server.routes["/db/request"] = silent
        os.write(self.fd, b"SELECT 6\r")
        self.assertTrue(asked.wait(10))
        self.keys("\x03", "interrupted.*> $")
        server.routes["/db/request"] = ONE
        self.keys("SELECT 7\r", r"\| 1 \|.*> $")
        self.leave()

    def test_ctrl_d_typed_while_a_statement_runs_ends_the_shell_behind_it(self):
        asked, answer = threading.Event(), threading.Event()

        def slow(handler, request):
            asked.set()
            answer.wait(10)
            handler.give(200, json.dumps(ONE).encode())

        server = self.server_with_table()
        self.start(server.port)
        server.routes["/db/request"] = slow
        os.write(self.fd, b"SELECT 9\r")
        self.assertTrue(asked.wait(10))
        os.write(self.fd, b"\x04")
        answer.set()
        self.wait(r"\| 1 \|.*bye~")
        _, status = os.waitpid(self.pid, 0)
        self.assertEqual(os.waitstatus_to_exitcode(status), 0)

    def test_pasted_lines_become_one_statement(self):
        server = self.server_with_table()
        self.start(server.port)
        self.keys("DELETE FROM people\rWHERE id = 1;\rSELECT 8\r", r"\| 1 \|.*SELECT 8.*\| 1 \|.*> $")
        self.leave()
        self.assertEqual(
            [json.loads(r.body)[0] for r in server.requests if r.method == "POST"],
            ["DELETE FROM people\nWHERE id = 1;", "SELECT 8"],
        )

    def posts(self, server):
        return [json.loads(r.body)[0] for r in server.requests if r.method == "POST"]

    def test_pasted_text_stays_as_it_is(self):
        server = self.server_with_table()
        self.start(server.port)
        self.keys("INSERT INTO people\r\tVALUES('a\tb');\r", r"\| 1 \|.*> $")  # a terminal that doesn't mark it
        self.keys("\x1b[200~INSERT INTO people\r\tVALUES('a\tb\r\rc');\x1b[201~", r"c'\);$")
        self.assertEqual(len(self.posts(server)), 1)  # nothing runs before Enter
        self.keys("\r", r"\| 1 \|.*> $")
        self.leave()
        self.assertEqual(
            self.posts(server), ["INSERT INTO people\n\tVALUES('a\tb');", "INSERT INTO people\n\tVALUES('a\tb\n\nc');"]
        )

    def test_without_sessions_a_typed_transaction_goes_as_a_whole(self):
        server = self.server_with_table()
        self.start(server.port)
        self.keys("BEGIN;\r", r"COMMIT.*\d\*> $")
        self.keys("DELETE FROM people;\r", r"\d\*> $")
        self.keys("COMMIT;\r", r"\| 1 \|.*> $")
        self.leave()
        self.assertEqual(self.posts(server), ["BEGIN;\nDELETE FROM people;\nCOMMIT;"])

    def test_the_line_of_a_transfer_is_gone_before_the_result(self):
        def slow(handler, request):
            time.sleep(1)  # the line shows up after half a second
            left = request.size
            while left:
                left -= len(handler.rfile.read(min(left, 1 << 20)))
            handler.give(200, b'{"results":[]}')

        server = self.server({"/db/request": ONE, "/status": {}, "/db/load": slow}, refuse_body=("/db/load",))
        with open(self.path("in.db"), "wb") as file:
            file.write(b"SQLite format 3\0")
            file.truncate(300 * MEGABYTE)
        self.start(server.port)
        screen = self.keys(".restore in.db\r", r"successfully\.\r\n.*> $")
        self.assertRegex(screen, r"restore: .*\r\x1b\[KDatabase restored successfully")

    def test_the_history_keeps_its_size(self):
        self.environment["RQLITE_HISTFILESIZE"] = "2"
        self.path(".rqlite_history", "one\ntwo\nthree\n")
        self.start(self.server_with_table().port)
        self.leave()
        with open(self.path(".rqlite_history")) as file:
            self.assertEqual(file.read(), "two\nthree\n")


if __name__ == "__main__":
    unittest.main()

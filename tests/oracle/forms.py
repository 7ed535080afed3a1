"""One client for each front end. A client is one connection: it runs a step and compares everything that its front
end shows with the outcome on SQLite. It raises Mismatch at the first difference."""

import base64
import contextlib
import dataclasses
import json
import os
import re
import subprocess

import harness
import web_socket
from program import ATOMIC, STOP, Mismatch, Result, expect
from reference import Connection
from servers import DATABASE, PASSWORD, exact_rows, token

SHELL = os.environ.get("RQLITE") or os.path.join(os.path.dirname(harness.BINARY), "rqlite")
HERE = os.path.dirname(os.path.abspath(__file__))


def script(step):
    return "".join(s.sql + (";\n", "; ", ";; -- next\n")[len(s.sql) % 3] for s in step.statements)


def described(result):
    return "not run" if result is None else f"{result.code}: {result.message}" if result.code else "no error"


def compare_error(statement, expected, actual):
    """Messages may have a prefix. A refused write has our own message, which names the reason."""
    same = (expected is None) == (actual is None)
    if same and expected:
        same = expected.code == actual.code and (expected.message in actual.message or actual.code == "SQLITE_READONLY")
    if not same:
        raise Mismatch("error", described(expected), described(actual), statement)


def compare(step, outcome, results, counters):
    """`counters(statement, expected)` says which counters the front end reports for a statement."""
    expect("number of results", len(step.statements), len(results))
    for statement, expected, actual in zip(step.statements, outcome.results, results, strict=True):
        compare_error(statement, expected, actual)
        if expected is None or expected.code:
            continue
        expect("rows", expected.rows, actual.rows, statement)
        if expected.columns:
            expect("columns", expected.columns, actual.columns, statement)
        for name, value in counters(statement, expected).items():
            expect(name, value, getattr(actual, name), statement)


class Client:
    def __init__(self, servers, user):
        self.servers, self.user = servers, user


# --- libSQL


def hrana_value(value):
    if value is None:
        return {"type": "null"}
    kind = {int: "integer", float: "float", str: "text"}[type(value)]
    return {"type": kind, "value": str(value) if kind == "integer" else value}


def hrana_row(row):
    def read(value):
        if value["type"] == "blob":
            return base64.b64decode(value["base64"] + "==")
        return {"integer": int, "float": float, "text": str, "null": lambda _: None}[value["type"]](value.get("value"))

    return [read(value) for value in row]


def hrana_error(error):
    primary = "SQLITE_ERROR" if error["code"] in ("SQL_PARSE_ERROR", "SQL_INPUT_ERROR") else error["code"]
    code = error.get("extended_code") or primary
    return Result(code if code.startswith(primary) else f"{code} with {primary}", error["message"])


def hrana_result(result):
    return Result(
        columns=[column["name"] for column in result["cols"]],
        rows=[hrana_row(row) for row in result["rows"]],
        changes=result["affected_row_count"],
        rowid=int(result["last_insert_rowid"] or 0),
    )


def hrana_counters(statement, expected):
    if not statement.changes_rows:  # with foreign keys, DROP TABLE deletes the rows first
        return {} if statement.kind == "drop table" else {"changes": 0}
    inserted = expected.new_rowid and statement.verb in ("INSERT", "REPLACE")
    return {"changes": expected.changes} | ({"rowid": expected.rowid} if inserted else {})


def cursor_results(entries, count):
    results, current = [None] * count, None
    for entry in entries:
        match entry["type"]:
            case "step_begin":
                current = entry | {"rows": []}
            case "row":
                current["rows"].append(entry["row"])
            case "step_end":
                results[current["step"]] = hrana_result(current | entry)
            case "step_error":
                results[entry["step"]] = hrana_error(entry["error"])
            case "error":
                raise Mismatch("request", "a result", entry["error"])
    return results


class Hrana(Client):
    """Over HTTP."""

    version, baton = 3, None

    def requests(self, node, requests):
        body = {"baton": self.baton, "requests": requests}
        response = json.loads(self.servers.post(node, f"/v{self.version}/pipeline", body, self.user)[1])
        self.baton = response["baton"]
        return response["results"]

    def cursor(self, node, batch):
        text = self.servers.post(node, "/v3/cursor", {"baton": self.baton, "batch": batch}, self.user)[1]
        head, *entries = map(json.loads, text.splitlines())
        self.baton = head["baton"]
        return entries

    def close(self):
        if self.baton:
            self.requests("leader", [{"type": "close"}])

    def run(self, step, outcome):
        stmts = [{"sql": s.sql, "args": [hrana_value(v) for v in s.args], "want_rows": True} for s in step.statements]
        batch = {"steps": [{"stmt": x, "condition": s.condition} for x, s in zip(stmts, step.statements, strict=True)]}
        requests = {
            "execute": [{"type": "execute", "stmt": stmt} for stmt in stmts],
            "batch": [{"type": "batch", "batch": batch}],
            "sequence": [{"type": "sequence", "sql": script(step)}],
            "cursor": [],
        }[step.via]
        if step.via == "cursor":
            results = cursor_results(self.cursor(step.node, batch), len(stmts))
        responses = self.requests(step.node, requests + [{"type": "get_autocommit"}] * (self.version == 3))
        if step.via == "sequence":
            pairs = list(zip(step.statements, outcome.results, strict=True))
            statement, expected = [pair for pair in pairs if pair[1]][-1]
            failed = "error" in responses[0]
            compare_error(statement, expected, hrana_error(responses[0]["error"]) if failed else Result())
        else:
            if step.via == "execute":
                results = [
                    hrana_error(r["error"]) if "error" in r else hrana_result(r["response"]["result"])
                    for r in responses[: len(stmts)]
                ]
            elif step.via == "batch":
                if "error" in responses[0]:
                    raise Mismatch("request", "a result", responses[0]["error"])
                both = responses[0]["response"]["result"]
                pairs = zip(both["step_results"], both["step_errors"], strict=True)
                results = [hrana_error(error) if error else done and hrana_result(done) for done, error in pairs]
            last, expected = step.statements[-1], outcome.results[-1]
            if last.sql == "ROLLBACK" and last.condition and expected and expected.code and results[-1] == Result():
                results[-1] = expected  # see differences.py
            compare(step, outcome, results, hrana_counters)
        if self.version == 3:
            expect("autocommit", outcome.autocommit, responses[-1].get("response", {}).get("is_autocommit"))


class Hrana2(Hrana):
    version = 2


class HranaWebSocket(Hrana):
    """It stays on the node of its first step."""

    link = None

    def requests(self, node, requests):
        if not self.link:
            server = self.servers.nodes[node]
            self.link = web_socket.Hrana(server.host, server.http, path=self.servers.prefix + "/")
            expect("request", {"type": "hello_ok"}, self.link.hello(token(self.user)))
            self.link.start("open_stream", stream_id=1)
        started = [self.link.start(request.pop("type"), stream_id=1, **request) for request in requests]
        return [self.link.wait(request_id) for request_id in started]

    def response(self, node, **request):
        message = self.requests(node, [request])[0]
        if "error" in message:
            raise Mismatch("request", "a result", message["error"])
        return message["response"]

    def cursor(self, node, batch):
        self.response(node, type="open_cursor", cursor_id=1, batch=batch)
        entries, fetched = [], {"done": False}
        while not fetched["done"]:
            fetched = self.response(node, type="fetch_cursor", cursor_id=1, max_count=5)
            entries += fetched["entries"]
        self.response(node, type="close_cursor", cursor_id=1)
        return entries

    def close(self):
        with self.link:
            self.response(None, type="close_stream")


# --- The HTTP API


def api_result(result, code):
    if "error" in result:
        return Result(code, result["error"])
    counts = {"changes": result.get("rows_affected", 0), "rowid": result.get("last_insert_id", 0)}
    return Result(columns=result.get("columns", []), rows=exact_rows(result), **counts)


def api_counters(statement, expected):
    if not statement.changes_rows or "RETURNING" in statement.words:
        return {}
    return hrana_counters(statement, expected)


class Tickets(Client):
    """/db/request with `tx=`, a request for each statement. It has messages but no codes, and no rowid of its own."""

    ticket = None

    def send(self, node, statement):
        if statement.verb == "BEGIN" and not self.ticket and "WRONG" not in statement.words:
            tx, body = "&tx=" + ("immediate" if statement.may_write else "begin"), []
        else:
            tx, body = f"&tx={self.ticket}" if self.ticket else "", [[statement.sql, *statement.args]]
        response, text = self.servers.post(node, "/db/request?exact" + tx, body, self.user)
        self.ticket, answer = response.getheader("X-Rqlite-Transaction"), json.loads(text)
        return answer if "error" in answer or not body else answer["results"][0]

    def close(self):
        if self.ticket:
            self.servers.post("leader", f"/db/request?tx={self.ticket}", ["ROLLBACK"], self.user)

    def run(self, step, outcome):
        def counters(statement, expected):
            return {k: v for k, v in api_counters(statement, expected).items() if k == "changes"}

        results = [
            api_result(self.send(step.node, statement), expected.code or "an error")
            for statement, expected in zip(step.statements, outcome.results, strict=True)
        ]
        compare(step, outcome, results, counters)
        expect("autocommit", outcome.autocommit, self.ticket is None)


def compare_session(step, outcome, results, transaction, counters=api_counters):
    """Of /db/session, which has results only for the statements that ran."""
    if outcome.commit_error:
        compare_error(step.statements[-1], outcome.commit_error, results.pop() if results else None)
    compare(step, outcome, results + [None] * (len(step.statements) - len(results)), counters)
    expect("autocommit", "none" if outcome.autocommit else "open", transaction)


class Session(Client):
    """/db/session."""

    token, counters = None, staticmethod(api_counters)

    def send(self, node, parameters, body):
        path = "/db/session?exact&" + parameters + (f"&session={self.token}" if self.token else "")
        response = json.loads(self.servers.post(node, path, body, self.user)[1])
        self.token = response.get("session")
        return response

    def close(self):
        if self.token:
            expect("autocommit", "none", self.send("leader", "close", [])["transaction"])

    def run(self, step, outcome):
        body = script(step) if step.via == "script" else [[s.sql, *s.args] for s in step.statements]
        response = self.send(step.node, "transaction" if step.on_error == ATOMIC else f"on_error={step.on_error}", body)
        pairs = zip(response["results"], response["statements"], strict=True)
        results = [api_result(result, place.get("code")) for result, place in pairs]
        compare_session(step, outcome, results, response["transaction"], self.counters)


class ConcurrentSession(Session):
    """/db/session with BEGIN CONCURRENT in place of each deferred BEGIN. Responses in a transaction omit the rowid."""

    @staticmethod
    def counters(statement, expected):
        omitted = "rowid" if expected.began_in_transaction else None
        return {name: value for name, value in api_counters(statement, expected).items() if name != omitted}

    def run(self, step, outcome):
        def concurrent(statement):
            deferred = statement.verb == "BEGIN" and not statement.may_write and "WRONG" not in statement.words
            return dataclasses.replace(statement, sql="BEGIN CONCURRENT") if deferred else statement

        super().run(dataclasses.replace(step, statements=tuple(map(concurrent, step.statements))), outcome)


# --- The shell and the console


class Shell(Client):
    """A process for each step. Rows are printed as INSERT statements, which show their types."""

    def close(self):
        pass

    def run(self, step, outcome):
        node = self.servers.nodes[step.node]
        command = [SHELL, "-H", node.host, "-p", str(node.http), "-u", f"{self.user}:{PASSWORD}", "-m", "insert"]
        command += ["-D", DATABASE] * bool(self.servers.prefix)
        command += ["--bail"] * (step.on_error == STOP)
        command += ["-f", "-"] if step.via == "-f" else [word for s in step.statements for word in ("-e", s.sql)]
        home = {"HOME": self.servers.scratch}
        done = subprocess.run(command, input=script(step), env=home, capture_output=True, text=True, timeout=60)
        ran = [pair for pair in zip(step.statements, outcome.results, strict=True) if pair[1]]

        errors = [line for line in done.stderr.splitlines() if line.startswith(("Error", "ERR!"))]
        for statement, expected in ran:
            if expected.code:
                compare_error(statement, expected, Result(expected.code, errors.pop(0)) if errors else Result())
        expect("error", [], [line for line in errors if line.startswith("Error")][:1])
        expect("exit code", int(any(expected.code for _, expected in ran) or not outcome.autocommit), done.returncode)

        with contextlib.closing(Connection(":memory:")) as parser:
            printed = re.findall(r"^INSERT INTO .*? (VALUES\(.*\));$", done.stdout, re.MULTILINE)
            rows = [row for values in printed for row in parser.execute(values).rows]
        counts = iter(map(int, re.findall(r"^(\d+) rows? affected$", done.stdout, re.MULTILINE)))
        for statement, expected in ran:
            if not expected.code:
                expect("rows", expected.rows, rows[: len(expected.rows)], statement)
                del rows[: len(expected.rows)]
                counted = api_counters(statement, expected) and not expected.began_in_transaction
                if counted and expected.changes not in counts:
                    raise Mismatch("changes", expected.changes, done.stdout, statement)
        expect("rows", [], rows)


class Console(Client):
    """The console's script runner in Node.js. One process serves all connections."""

    process = None

    def __init__(self, servers, user):
        super().__init__(servers, user)
        if Console.process is None or Console.process.poll() is not None:
            command = ["node", os.path.join(HERE, "console.mjs"), f"{user}:{PASSWORD}"]
            Console.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def send(self, **request):
        print(json.dumps({"tab": id(self), **request}), file=Console.process.stdin, flush=True)
        response = json.loads(Console.process.stdout.readline())
        if "refused" in response:
            raise Mismatch("request", "a result", response["refused"])
        return response

    def close(self):
        self.send(close=True)

    def run(self, step, outcome):
        url = f"http://{self.servers.nodes[step.node].http_addr}{self.servers.prefix}/"
        response = self.send(url=url, script=script(step), transaction=step.on_error == ATOMIC)
        for result in response["results"]:
            result["values"] = [[json.loads(value) for value in row] for row in result["values"]]
        results = [api_result(result, result.get("code")) for result in response["results"]]
        compare_session(step, outcome, results, response["transaction"])


CLIENTS = {"v2": Hrana2, "v3": Hrana, "ws": HranaWebSocket, "tx": Tickets, "session": Session}
CLIENTS |= {"shell": Shell, "console": Console, "concurrent": ConcurrentSession}

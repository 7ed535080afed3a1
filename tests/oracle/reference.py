"""The judge: SQLite without any of our changes, in WAL mode, with one connection for each of a program's."""

import contextlib
import ctypes
import os
import tempfile
from ctypes import POINTER, byref, c_char_p, c_double, c_int, c_int64, c_void_p

from program import ATOMIC, CONTINUE, ROLLBACK, SKIP, Outcome, Result, Statement

LIBRARY = os.environ.get("RQ_PLAIN_SQLITE") or os.path.join(
    os.path.dirname(os.path.abspath(__file__)), "../../build/release/tests/oracle/plain_sqlite.so"
)
ROW, DONE = 100, 101
OPEN_READONLY, OPEN_READWRITE_CREATE = 1, 6
TRANSIENT = c_void_p(-1)
CODES = {1: "ERROR", 4: "ABORT", 5: "BUSY", 6: "LOCKED", 8: "READONLY", 20: "MISMATCH", 517: "BUSY_SNAPSHOT"}
CONSTRAINTS = "CHECK COMMITHOOK FOREIGNKEY FUNCTION NOTNULL PRIMARYKEY TRIGGER UNIQUE VTAB ROWID PINNED DATATYPE"
CODES |= {19: "CONSTRAINT"} | {19 + 256 * n: "CONSTRAINT_" + name for n, name in enumerate(CONSTRAINTS.split(), 1)}

library = ctypes.CDLL(LIBRARY)


def function(name, returns, *takes):
    found = library["sqlite3_" + name]
    found.restype, found.argtypes = returns, takes
    return found


open_v2 = function("open_v2", c_int, c_char_p, POINTER(c_void_p), c_int, c_char_p)
close = function("close", c_int, c_void_p)
prepare = function("prepare_v2", c_int, c_void_p, c_char_p, c_int, POINTER(c_void_p), c_void_p)
step = function("step", c_int, c_void_p)
finalize = function("finalize", c_int, c_void_p)
errcode = function("extended_errcode", c_int, c_void_p)
extended_result_codes = function("extended_result_codes", c_int, c_void_p, c_int)
errmsg = function("errmsg", c_char_p, c_void_p)
get_autocommit = function("get_autocommit", c_int, c_void_p)
txn_state = function("txn_state", c_int, c_void_p, c_char_p)
changes = function("changes64", c_int64, c_void_p)
last_insert_rowid = function("last_insert_rowid", c_int64, c_void_p)
bind_int = function("bind_int64", c_int, c_void_p, c_int, c_int64)
bind_double = function("bind_double", c_int, c_void_p, c_int, c_double)
bind_text = function("bind_text", c_int, c_void_p, c_int, c_char_p, c_int, c_void_p)
UpdateHook = ctypes.CFUNCTYPE(None, c_void_p, c_int, c_char_p, c_char_p, c_int64)
update_hook = function("update_hook", c_void_p, c_void_p, UpdateHook, c_void_p)
column_count = function("column_count", c_int, c_void_p)
column_name = function("column_name", c_char_p, c_void_p, c_int)
column_type = function("column_type", c_int, c_void_p, c_int)
column_int = function("column_int64", c_int64, c_void_p, c_int)
column_double = function("column_double", c_double, c_void_p, c_int)
column_blob = function("column_blob", c_void_p, c_void_p, c_int)
column_bytes = function("column_bytes", c_int, c_void_p, c_int)


def column(handle, index):
    kind = column_type(handle, index)
    if kind in (1, 2):
        return (column_int if kind == 1 else column_double)(handle, index)
    if kind == 5:
        return None
    data = ctypes.string_at(column_blob(handle, index), column_bytes(handle, index))
    return data.decode() if kind == 3 else data


class Connection:
    def __init__(self, path, user="all", peers=None):
        self.db, self.user = c_void_p(), user
        self.peers = {} if peers is None else peers  # the connections of the program
        self.wrote = self.has_written = self.outdated = False  # of the open transaction
        self.used_temporary = False
        flags = OPEN_READONLY if user == "query" else OPEN_READWRITE_CREATE
        assert open_v2(path.encode(), byref(self.db), flags, None) == 0
        extended_result_codes(self.db, 1)
        self.updates = updates = []  # of the current statement
        self.hook = UpdateHook(lambda *row: updates.append(row))
        update_hook(self.db, self.hook, None)
        self.execute("PRAGMA synchronous=OFF")

    def close(self):
        assert close(self.db) == 0

    @property
    def autocommit(self):
        return bool(get_autocommit(self.db))

    def execute(self, sql, args=()):
        result, handle = Result(began_in_transaction=not self.autocommit), c_void_p()
        count, rowid = changes(self.db), last_insert_rowid(self.db)
        self.updates.clear()
        status = prepare(self.db, sql.encode(), -1, byref(handle), None)
        if status == 0:
            for place, value in enumerate(args, 1):
                if isinstance(value, str):
                    bind_text(handle, place, value.encode(), -1, TRANSIENT)
                elif value is not None:
                    (bind_int if isinstance(value, int) else bind_double)(handle, place, value)
            while (status := step(handle)) == ROW:
                result.rows.append([column(handle, i) for i in range(column_count(handle))])
            result.columns = [column_name(handle, i).decode() for i in range(column_count(handle))]
        if status != DONE:
            result.code, result.message = "SQLITE_" + CODES[errcode(self.db)], errmsg(self.db).decode()
        finalize(handle)
        result.wrote_rows = bool(self.updates)
        result.changes, result.rowid, result.autocommit = changes(self.db), last_insert_rowid(self.db), self.autocommit
        result.new_changes, result.new_rowid = result.changes != count, result.rowid != rowid
        return result

    def is_on(self, pragma):
        return self.execute("PRAGMA " + pragma).rows == [[1]]

    def has_temporary(self):
        deferring = self.is_on("defer_foreign_keys")
        found = bool(self.execute("SELECT 1 FROM temp.sqlite_schema").rows)
        if deferring:  # the query may have ended it
            self.execute("PRAGMA defer_foreign_keys=ON")
        return found

    def observe(self, statement):
        """Executes a statement, and records how it meets the transactions of other connections."""
        others = [peer for peer in self.peers.values() if peer is not self]
        if self.autocommit:
            self.wrote = self.has_written = self.outdated = False
        deferring = self.is_on("defer_foreign_keys")
        # Which of two errors SQLite reports depends on its cached schema. An unknown table makes it reload that.
        self.execute("SELECT * FROM reload_the_schema")
        if deferring:  # the reload may have ended it
            self.execute("PRAGMA defer_foreign_keys=ON")
        read_only = self.user == "query" or self.is_on("query_only")
        result = self.execute(statement.sql, statement.args)
        result.deferring, result.has_snapshot = deferring, txn_state(self.db, b"main") != 0
        self.used_temporary |= "TEMP" in statement.words
        result.has_temporary = self.used_temporary and self.has_temporary()
        result.has_written = self.has_written
        self.has_written |= bool(statement.changes_rows and not result.code)
        if self.user == "execute" and "RETURNING" not in statement.words:
            result.rows, result.columns = [], []
        result.locked = any(peer.wrote and not peer.autocommit for peer in others)
        result.outdated, result.read_only = self.outdated, read_only
        result.may_write = statement.may_write or "syntax error" in result.message
        result.may_write |= self.user == "execute" and not statement.controls_transaction
        self.wrote |= result.may_write
        for peer in others:
            peer.outdated |= self.wrote and self.autocommit and (peer.wrote or txn_state(peer.db, b"main") != 0)
        return result

    def holds(self, condition, results):
        match condition["type"]:
            case "ok" | "error":
                result = results[condition["step"]]
                return result is not None and (result.code is None) == (condition["type"] == "ok")
            case "not":
                return not self.holds(condition["cond"], results)
            case "and" | "or":
                each = (self.holds(part, results) for part in condition["conds"])
                return all(each) if condition["type"] == "and" else any(each)
            case "is_autocommit":
                return self.autocommit
        raise ValueError(condition)

    def run_skipping(self, statements):
        results, skipping = [], False
        with contextlib.closing(Connection(":memory:")) as nesting:  # runs only BEGIN, SAVEPOINT and so on
            for statement in statements:
                result = None if skipping else self.observe(statement)
                results.append(result)
                if statement.controls_transaction:
                    nesting.execute(statement.sql)
                if result and result.code and (result.began_in_transaction or statement.verb == "BEGIN"):
                    self.execute("ROLLBACK")
                    if statement.verb == "BEGIN":
                        nesting.execute("BEGIN")
                    skipping = True
                skipping = skipping and not nesting.autocommit
        return Outcome(results, self.autocommit)

    def run(self, request):
        if request.on_error == SKIP:
            return self.run_skipping(request.statements)
        statements, atomic = request.statements, request.on_error == ATOMIC
        if atomic:
            statements = (Statement("BEGIN"), *statements, Statement("COMMIT"))
        results, stopped, began_here = [], False, False
        for statement in statements:
            if stopped or (statement.condition and not self.holds(statement.condition, results)):
                results.append(None)
                continue
            began_here = began_here or self.autocommit
            results.append(self.observe(statement))
            stopped = results[-1].code is not None and request.on_error != CONTINUE
        if stopped and began_here and request.on_error in (ROLLBACK, ATOMIC):
            self.execute("ROLLBACK")
        if not atomic:
            return Outcome(results, self.autocommit)
        failed = next((result for result in (results[0], results[-1]) if result and result.code), None)
        return Outcome(results[1:-1], self.autocommit, failed)


class Reference:
    """The database of one program."""

    def __init__(self, program, scratch):
        self.directory = tempfile.TemporaryDirectory(dir=scratch)
        self.path, self.users = os.path.join(self.directory.name, "db"), program.users
        self.connections = {}
        self.owner = Connection(self.path)
        self.owner.execute("PRAGMA journal_mode=WAL")
        for sql in program.setup:
            self.owner.execute(sql)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close_connections()
        self.owner.close()
        self.directory.cleanup()

    def close_connections(self):
        while self.connections:
            self.connections.popitem()[1].close()

    def run(self, request):
        if request.connection not in self.connections:
            user = self.users[request.connection]
            self.connections[request.connection] = Connection(self.path, user, self.connections)
        outcome = self.connections[request.connection].run(request)
        if request.close:
            self.connections.pop(request.connection).close()
        return outcome

    def contents(self):
        """Queries that show the whole database, with their rows, after all connections were closed."""
        self.close_connections()
        schema = "SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE name NOT LIKE 'sqlite%' ORDER BY name"
        queries = [schema, "PRAGMA user_version", "PRAGMA application_id"]
        for kind, name, _, sql in self.owner.execute(schema).rows:
            if kind == "table" and not name.startswith("f_"):  # the layout of a full-text index may differ
                columns = "*" if "WITHOUT ROWID" in sql else "rowid, *"
                queries.append(f'SELECT {columns} FROM "{name}" ORDER BY 1')
            if "AUTOINCREMENT" in sql:
                queries.append("SELECT * FROM sqlite_sequence ORDER BY name")
        return {sql: self.owner.execute(sql).rows for sql in queries}

"""Tables rebuilt from change events alone, and compared with a database.

A table is {key: row}. A row omits its NULL columns, and its key is the row ID or, without one, the row itself.
"""
import base64
import contextlib
import math
import sqlite3


def as_json(value):
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, float) and math.isinf(value):
        return "Infinity" if value > 0 else "-Infinity"
    return value


def row_of(columns):
    return {name: value for name, value in columns.items() if value is not None}


def key_of(row_id, row):
    return row_id or frozenset(row.items())  # events omit the row ID 0


def differences(copy, tables):
    """Between a consumer's copy and the tables of a database; empty: none."""
    for table in sorted(copy.keys() | tables.keys()):
        mine, rows = copy.get(table, {}), tables.get(table, {})
        for key in mine.keys() | rows.keys():
            if key not in mine or row_of(mine[key]) != rows.get(key):
                return "%s: the database has %.200s, the copy %.200s" % (table, rows.get(key), mine.get(key))
    return ""


class Rebuilt:
    def __init__(self):
        self.tables, self.events, self.strict = {}, 0, True

    def apply(self, event):
        """In strict mode `before` must be exactly what is here."""
        self.events += 1
        assert "error" not in event, event
        rows, op = self.tables.setdefault(event["table"], {}), event["op"]
        if op != "INSERT":
            before = row_of(event["before"])
            known = rows.pop(key_of(event.get("old_row_id"), before), None)
            assert not self.strict or known == before, (event, known)
        if op != "DELETE":
            after = row_of(event["after"])
            key = key_of(event.get("new_row_id"), after)
            assert not self.strict or key not in rows, (event, rows[key])
            rows[key] = after

    def read(self, node):
        """Takes all from a node's database, as the answer to a `reset`."""
        self.tables = database(node)

    def differences(self, node):
        """Between this and the database of an idle node; empty: none."""
        return differences(self.tables, database(node))


def database(node):
    """{table: {key: row}}"""
    out = {}
    with contextlib.closing(sqlite3.connect("file:%s/db.sqlite?mode=ro" % node.dir, uri=True)) as db:
        db.text_factory = lambda text: text.decode("utf-8", "replace")
        db.isolation_level = None
        db.execute("BEGIN")
        tables = db.execute(
            "SELECT name, wr FROM pragma_table_list WHERE schema='main' AND type='table' "
            "AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'"
        ).fetchall()
        for name, without_row_id in tables:
            columns = [
                c for (c,) in db.execute("SELECT name FROM pragma_table_xinfo(?) WHERE hidden IN (0,3)", (name,))
            ]
            row_id = "NULL" if without_row_id else "rowid"
            rows = out.setdefault(name, {})
            for values in db.execute(
                "SELECT %s,%s FROM \"%s\"" % (row_id, ",".join('"%s"' % c for c in columns), name)
            ):
                row = row_of(dict(zip(columns, map(as_json, values[1:]))))
                rows[key_of(values[0], row)] = row
    return out

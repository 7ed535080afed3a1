"""Describes a database, so that a migration here can be compared with the same migration on a SQLite file."""

import re


def describe(connection, defaults):
    """Of a DB-API connection. It ignores the order of columns and the names of indexes."""

    def rows(sql, *parameters):
        return sorted(connection.execute(sql, parameters).fetchall(), key=repr)

    facts = {"integrity": rows("PRAGMA integrity_check"), "orphans": rows("PRAGMA foreign_key_check")}
    for table, sql in rows("SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%'"):
        columns = rows(
            'SELECT name, type, "notnull", pk, iif(?, dflt_value, 0) FROM pragma_table_info(?)', defaults, table
        )
        indexed = "SELECT group_concat(name) FROM pragma_index_info(l.name)"
        values = ", ".join(f'+"{name}"' for name, *_ in columns)
        facts |= {
            f"{table}: columns": columns,
            f"{table}: checks": len(re.findall(r"\bCHECK\b", sql)),
            f"{table}: keys": rows('SELECT "from", "table", "to", on_delete FROM pragma_foreign_key_list(?)', table),
            f"{table}: indexes": rows(f'SELECT "unique", ({indexed}) FROM pragma_index_list(?) l', table),
            f"{table}: rows": repr(rows(f'SELECT {values} FROM "{table}"')),
        }
    return facts


def assert_same(ours, on_file, context):
    different = {key: (ours.get(key), on_file.get(key)) for key in ours | on_file if ours.get(key) != on_file.get(key)}
    assert not different, (context, different)

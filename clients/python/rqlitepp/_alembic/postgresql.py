"""Alembic's operations with compatibility=postgresql.

As in PostgreSQL, each operation takes effect immediately, also in a batch. It edits the stored definition, in place if
the server can do that and otherwise in a rebuild, so the table keeps everything that the operation does not mention.
"""

import contextlib
import dataclasses
import logging
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import sqlalchemy as sa
from alembic.ddl.sqlite import SQLiteImpl

from .._errors import IntegrityError, OperationalError
from .._migrations.definition import Column, Constraint, Table, quoted, unparenthesized
from .._migrations.migration import child_tables, has_child_rows, query, stored_table
from .._migrations.rebuild import Rebuild
from .._protocol.statement import folded
from .._sqlalchemy import ddl
from .._sqlalchemy.ddl_values import as_written, conversion, default_sql, kind_of
from .._sqlalchemy.kinds import ADDRESSES, of_type, refuse
from .batch import altered, definition

if TYPE_CHECKING:
    from .impl import RqliteImpl as _Base
else:
    _Base = SQLiteImpl

_DEPENDS_ON_ENCODING = re.compile(r"(?i)'|(lower|upper|length|trim|substr) ?\(")


class CompatibleImpl(_Base):
    """It precedes RqliteImpl among the bases of the implementation."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        # The last IDs of serial columns that are not a primary key at present, by table and folded column.
        self._sequences: dict[tuple[str, str], int] = {}

    def plan(self, batch: Any) -> None:
        """PostgreSQL ignores the arguments that describe a new table, unless recreate="always"."""
        if batch.recreate == "always":
            if not batch.batch:
                super().plan(batch)
                return
            described = batch.table_args or batch.table_kwargs or batch.reflect_args or batch.partial_reordering
            is_moved = any(one.get("insert_before") or one.get("insert_after") for _, _, one in batch.batch)
            if described or is_moved or batch.copy_from is not None:
                refuse('recreate="always" with both operations and a new layout of the table', "use two batches")
        batch.recreate = "never"

    def create_table(self, table: Any, **options: Any) -> None:
        """A revision adds a foreign key that has use_alter in an operation of its own."""
        keys = [key for key in table.foreign_key_constraints if not key.use_alter]
        super().create_table(table, include_foreign_key_constraints=keys, **options)

    def drop_table(self, table: Any, **options: Any) -> None:
        """SQLite would run the ON DELETE actions of the child tables."""
        with self._locked(table.schema):
            for child in child_tables(self.transactions.driver, table.name):
                if folded(child) != folded(table.name):
                    raise OperationalError(f"cannot drop {table.name}, because a foreign key of {child} refers to it")
            super().drop_table(table, **options)

    def drop_index(self, index: Any, **options: Any) -> None:
        """An import leaves out indexes such as GIN."""
        is_optional = index.dialect_kwargs.get("postgresql_using") not in (None, False, "btree", "hash")
        super().drop_index(index, **(options | {"if_exists": True} if is_optional else options))

    def create_table_comment(self, table: Any) -> None:
        """SQLite stores no comments."""

    drop_table_comment = create_table_comment

    def add_column(self, table_name: str, column: Any, **options: Any) -> None:
        with self._locked(options.get("schema")):
            table = self._table(table_name)
            if table.column(column.name):
                if options.get("if_not_exists"):
                    return
                raise OperationalError(f"duplicate column name: {column.name}")
            new = definition(self.dialect, column)
            table.put(new)
            if ddl.is_serial(column):
                self._rebuild(table_name, table, {new.key: "row_number() OVER ()"})
                self._sequences[table_name, new.key] = 0
            elif new.clause("AS") or (new.clause("DEFAULT") and not new.has_literal_default):
                self._rebuild(table_name, table)
            else:
                self._alter(table_name, f"ADD COLUMN {new}")
            constraints = list(column.constraints)
            if column.primary_key and options.get("inline_primary_key"):
                constraints.append(column.table.primary_key)
            if options.get("inline_references") and len(column.foreign_keys) == 1:
                constraints += column.table.foreign_key_constraints
            for constraint in constraints:
                self._add_constraint(table_name, constraint)

    def drop_column(self, table_name: str, column: Any, **options: Any) -> None:
        with self._locked(options.get("schema")):
            table = self._table(table_name)
            if options.get("if_exists") and not table.column(column.name):
                return
            key = _column(table, table_name, column.name).key
            self._sequences.pop((table_name, key), None)
            if any(key in one.columns and not ddl.enforced_by(one) for one in table.constraints):
                self._rebuild(table_name, table, dropped=key)
                return
            for index in table.indexes.values():
                if index.uses(key):
                    self.connection.exec_driver_sql(f"DROP INDEX {quoted(index.name)}")
            self._alter(table_name, f"DROP COLUMN {quoted(column.name)}")

    def alter_column(self, table_name: str, column_name: str, **changes: Any) -> None:
        with self._locked(changes.get("schema")):
            table = self._table(table_name)
            old = _column(table, table_name, column_name)
            values = {} if changes.get("type_") is None else self._change_type(table, old, changes)
            new = table.columns[old.key]
            if changes.get("nullable") is not None:
                new = new.with_not_null(not changes["nullable"])
            if (default := changes.get("server_default", False)) is not False:
                given = changes.get("type_") or changes.get("existing_type")
                new = new.with_clause("DEFAULT", self._default_clause(default, new, given))
            table.put(new)
            if values or not new.is_stored_like(old):
                self._rebuild(table_name, table, values)
            elif not new.is_equivalent(old):
                self._alter(table_name, f"ALTER COLUMN {old.name} TO {new}")
            if changes.get("name") not in (None, column_name):
                self._alter(table_name, f"RENAME COLUMN {old.name} TO {quoted(changes['name'])}")
                if (table_name, old.key) in self._sequences:
                    self._sequences[table_name, folded(changes["name"])] = self._sequences.pop((table_name, old.key))

    def add_constraint(self, const: Any, **options: Any) -> None:
        if ddl.exists_in_postgresql(const):
            with self._locked(const.table.schema):
                self._add_constraint(const.table.name, const)

    def drop_constraint(self, const: Any, **options: Any) -> None:
        table_name = const.table.name
        with self._locked(const.table.schema):
            table = self._table(table_name)
            if not (found := self._find_constraint(table, const)):
                if options.get("if_exists") or const._type_bound:
                    return
                raise OperationalError(f"the table {table_name} has no constraint {const.name}")
            if table.has_check(found.name):
                self._alter(table_name, f"DROP CONSTRAINT {quoted(found.name)}")
                return
            if found.has_autoincrement:
                last = self._query("SELECT seq FROM sqlite_sequence WHERE name = ? COLLATE NOCASE", table_name)
                self._sequences[table_name, found.columns[0]] = last[0][0] if last else 0
                logging.getLogger("rqlitepp").warning(
                    "%s no longer generates IDs, unless this migration adds the same primary key again", table_name
                )
            table.remove([found])
            self._rebuild(table_name, table)

    def compare_type(self, inspector_column: Any, metadata_column: Any) -> bool:
        """An import has other names for some types. As in PostgreSQL, the labels of enums are not compared."""
        stored = stored_table(self.transactions.driver, inspector_column.table.name).column(inspector_column.name)
        wanted = definition(self.dialect, sa.Column("c", metadata_column.type))
        if stored and kind_of(stored.type) == (kind := kind_of(wanted.type)):
            was_enum, is_enum = ("labels" in map(ddl.enforced_by, one.constraints) for one in (stored, wanted))
            if was_enum or is_enum:
                return was_enum != is_enum
            if kind not in ("text", "numeric", "integer") or (kind == "integer" and inspector_column.primary_key):
                return False
        return bool(super().compare_type(inspector_column, metadata_column))

    def compare_server_default(self, inspector_column: Any, metadata_column: Any, _: Any, stored: str | None) -> bool:
        type_name = ddl.logical_type(self.dialect, metadata_column.type)
        wanted = self._compiler().get_column_default_string(metadata_column) or "NULL"
        stored = stored or "NULL"
        return unparenthesized(wanted) != unparenthesized(default_sql(stored, type_name) or stored)

    def _compare_identity_default(self, metadata_identity: Any, inspector_identity: Any) -> tuple[Any, Any, bool]:
        """Reflection does not report AUTOINCREMENT as an identity."""
        return set(), set(), False

    def render_ddl_sql_expr(self, expr: Any, is_server_default: bool = False, **options: Any) -> Any:
        return as_written(expr) if is_server_default else super().render_ddl_sql_expr(expr, **options)

    def _change_type(self, table: Table, old: Column, changes: dict[str, Any]) -> dict[str, str]:
        """Edits `table`. Returns the SQL for the column's values, if they change."""
        types = self._type_of(old, changes.get("existing_type")), ddl.logical_type(self.dialect, changes["type_"])
        kinds = [kind_of(one) for one in types]
        table.remove(one for one in old.constraints if ddl.enforced_by(one))
        conditions = [one.text for one in table.constraints if old.key in one.columns]
        conditions += [index.definition for index in table.indexes.values() if index.uses(old.key)]
        if kinds[0] != kinds[1] and any(map(_DEPENDS_ON_ENCODING.search, conditions)):
            refuse(f"changing the type of {old.name} while a check or an index uses it as text", "drop that first")
        is_key = table.primary_key and table.primary_key.columns == (old.key,)
        if is_key and kinds[1] != "integer":
            table.remove_autoincrement()
        new = altered(self.dialect, table, table.columns[old.key], changes | {"server_default": False})
        if is_key and kinds[1] == "integer":  # only an INTEGER key generates IDs
            new = dataclasses.replace(new, type=old.type if kinds[0] == "integer" else "INT")
        if (default := old.clause("DEFAULT")[len("DEFAULT") :]) and changes.get("server_default", False) is False:
            if (sql := conversion(default, old.name, *types)) != default:
                sql = self._query(f"SELECT quote({sql})")[0][0] if old.has_literal_default else f"({sql})"
                new = new.with_clause("DEFAULT", f"DEFAULT {sql}")
        table.put(new)
        for check in definition(self.dialect, sa.Column(old.plain_name, changes["type_"])).constraints:
            table.add(check)
        using = changes.get("postgresql_using")
        value = conversion(old.name, old.name, *types, using=None if using is None else str(using))
        return {} if value == old.name else {old.key: value}

    def _type_of(self, column: Column, given: Any) -> str:
        """The stored name decides, because a revision may be inexact about the existing type."""
        if column.type == "CHAR(32)":
            is_string = column.clause("COLLATE") or any(map(ddl.enforced_by, column.constraints))
            return column.type if is_string else "UUID"
        if kind_of(column.type) == "timestamp":
            name = "TIMESTAMPTZ" if given is None else ddl.logical_type(self.dialect, given)
            return name if name in ("TIMESTAMPTZ", "INTERVAL") else column.type
        address = "" if given is None else of_type(sa.types.to_instance(given))
        return address if address in ADDRESSES else column.type

    def _default_clause(self, default: Any, column: Column, given_type: Any) -> str:
        if isinstance(default, sa.Computed | sa.Identity):
            refuse(f"{type(default).__name__} in alter_column()")
        default = getattr(default, "arg", None) if isinstance(default, sa.FetchedValue) else default
        if default is None:
            return ""
        type_name = self._type_of(column, given_type)
        sql = self._compiler().default(default, type_name)
        if given_type is None and type_name == "TIMESTAMPTZ" and sql != self._compiler().default(default, "TIMESTAMP"):
            refuse("a default with an offset from UTC, for an unknown type of timestamp,", "pass existing_type")
        return f"DEFAULT {sql}"

    def _add_constraint(self, table_name: str, element: Any) -> None:
        table, compiler = self._table(table_name), self._compiler()
        names = _constraints_by_name(table_name, table)
        compiler.constraint_names.update(names)
        new = compiler.constraint(element, table_name, [column.plain_name for column in table.columns.values()])
        if new.name in names:
            raise OperationalError(f"the table {table_name} already has a constraint {element.name}")
        if new.keyword == "CHECK":
            self._alter(table_name, f"ADD {new.text}")
            return
        if new.keyword == "REFERENCES" and any(_actions(one) != _actions(new) for one in table.like(new)):
            refuse("a second foreign key with the same columns but other actions", "drop the first")
        table.add(new)
        last_id = self._prepare_primary_key(table_name, table, new) if new.keyword == "PRIMARY" else None
        self._rebuild(table_name, table)
        if last_id:
            self._query("UPDATE sqlite_sequence SET seq = max(seq, ?) WHERE name = ?", last_id, table_name)

    def _prepare_primary_key(self, table_name: str, table: Table, key: Constraint) -> int | None:
        """Edits `table`. Returns the last ID if the key is a serial column."""
        for name in key.columns:
            column = _column(table, table_name, name).with_not_null(True)
            table.put(dataclasses.replace(column, type="INT") if column.type.upper() == "INTEGER" else column)
        last_id = self._sequences.pop((table_name, key.columns[0]), None) if len(key.columns) == 1 else None
        if last_id is not None:
            table.add_autoincrement()
        return last_id

    def _find_constraint(self, table: Table, element: Any) -> Constraint | None:
        name = element.name and self.dialect.identifier_preparer.format_constraint(element, _alembic_quote=False)
        found, key = _constraints_by_name(element.table.name, table).get(folded(name or "")), table.primary_key
        if element._type_bound:
            return found if found and found.columns == (folded(element.table.columns[0].name),) else None
        # An import without the option does not keep the name of a serial primary key.
        return found or (key if isinstance(element, sa.PrimaryKeyConstraint) and key and not key.name else None)

    def _rebuild(self, name: str, table: Table, values: dict[str, str] | None = None, dropped: str = "") -> None:
        driver = self.transactions.driver
        parents = [one.parent[0] for one in table.constraints if one.keyword == "REFERENCES"]
        # With a new foreign key to the table itself, the copy is a child of the original.
        is_own_child = folded(name) in parents and self._query(f"SELECT 1 FROM {quoted(name)} LIMIT 1")
        if is_own_child or has_child_rows(driver, name):
            self.transactions.current().set_foreign_keys(False)
        rebuild = Rebuild(driver, name, self.connection.exec_driver_sql, {})
        rebuild.table = table
        rebuild.values |= values or {}
        if dropped:
            rebuild.drop_column(dropped)
        rebuild.finish(f"_alembic_tmp_{name}", keeps_views=True)
        if dropped:  # this changes nothing, but fails if a view or another table's trigger needs the dropped column
            first = next(iter(table.columns.values())).name
            self._alter(name, f"RENAME COLUMN {first} TO {first}")
        for child in sorted({name, *child_tables(driver, name)}):  # this also fails if a parent key is gone
            for (parent,) in self._query("SELECT parent FROM pragma_foreign_key_check(?) LIMIT 1", child):
                message = f"FOREIGN KEY constraint failed: a row of {child} has no parent in {parent}"
                raise IntegrityError(message, "SQLITE_CONSTRAINT_FOREIGNKEY")

    @contextlib.contextmanager
    def _locked(self, schema: str | None) -> Iterator[None]:
        if schema not in (None, "main"):
            refuse(f"the schema {schema}", "remove the argument")
        if not self.connection.in_transaction():
            self.connection.begin()
        with self.transactions.atomic():
            yield

    def _table(self, name: str) -> Table:
        table = stored_table(self.transactions.driver, name)
        if not table.columns:
            raise OperationalError(f"no such table: {name}")
        return table

    def _compiler(self) -> Any:
        return self.dialect.ddl_compiler(self.dialect, None)  # type: ignore[arg-type]  # it needs no statement

    def _alter(self, table_name: str, change: str) -> None:
        self.connection.exec_driver_sql(f"ALTER TABLE {quoted(table_name)} {change}")

    def _query(self, sql: str, *parameters: object) -> list[Any]:
        return query(self.transactions.driver, sql, *parameters)


def _column(table: Table, table_name: str, name: str) -> Column:
    if not (column := table.column(name)):
        raise OperationalError(f"no such column: {table_name}.{name}")
    return column


def _actions(foreign_key: Constraint) -> set[str]:
    """SQLite runs those of several keys in another order than PostgreSQL."""
    return set(re.findall(r"ON (?:DELETE|UPDATE) (?:CASCADE|SET \w+)", foreign_key.text.upper()))


def _constraints_by_name(table_name: str, table: Table) -> dict[str, Constraint]:
    """A table that was created without the option can have constraints without a name."""
    taken, columns = {one.name for one in table.constraints}, [one.plain_name for one in table.columns.values()]
    constraints = [one for one in table.constraints if not ddl.enforced_by(one)]
    return {ddl.with_default_name(one, table_name, columns, taken).name: one for one in constraints}

"""The DDL of the SQLAlchemy dialect.

With compatibility=postgresql, each constraint has the name that PostgreSQL would give it, except for the checks that
enforce a type: the labels of an enum and the length of a string. Without the option, the SQL is SQLite's, and the
constructs that then change their meaning are logged.
"""

import dataclasses
import functools
import logging
import re
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, NoReturn

import sqlalchemy as sa
from sqlalchemy.dialects import postgresql
from sqlalchemy.dialects.sqlite.base import SQLiteDDLCompiler, SQLiteTypeCompiler

from .._migrations.definition import Column, Constraint, quoted
from .._protocol.statement import _TOKEN, _tokens, folded
from .ddl_values import POSTGRESQL, as_written, default_sql, kind_of
from .kinds import ADDRESSES, of_type, refuse
from .values import quote

if TYPE_CHECKING:
    from ..sqlalchemy import Dialect

_logger = logging.getLogger("rqlitepp")

# The names UUID and JSON have numeric affinity, which would turn some values into numbers.
_TYPES = {
    **dict.fromkeys(("JSON", "JSONB"), "JSON_TEXT"),
    **dict.fromkeys(("INET", "CIDR", "MACADDR", "MACADDR8"), "TEXT"),
    "UUID": "CHAR(32)",
    "BYTEA": "BLOB",
    "INTERVAL": "DATETIME",
    "OID": "BIGINT",
}
# Apart from "where", these options change only the speed, the storage, or when existing rows are checked.
_OPTIONS = "where using include ops concurrently with tablespace not_valid ignore_search_path".split()
_FUNCTIONS = {"lower": "unicode_lower", "upper": "unicode_upper", "char_length": "length"}
_SUFFIXES = {"PRIMARY": "pkey", "UNIQUE": "key", "REFERENCES": "fkey", "CHECK": "check"}
_NAME_BYTES = 63
# An index of SQLite cannot choose the position of NULLs. Strings and names are matched so that they are skipped.
_NULLS = re.compile(f"(?i: NULLS (FIRST|LAST))|{_TOKEN.pattern}", _TOKEN.flags)


class TypeCompiler(SQLiteTypeCompiler):
    dialect: "Dialect"

    def process(self, type_: Any, **options: Any) -> Any:
        if self.dialect.means_postgresql:
            resolved = _resolved(self.dialect, type_)
            if resolved.__visit_name__ in _TYPES and ".sqlite." not in type(resolved).__module__:
                return _TYPES[resolved.__visit_name__]
        return super().process(type_, **options)

    def visit_unsupported_compilation(self, element: Any, err: Exception, **options: Any) -> NoReturn:
        if self.dialect.means_postgresql:
            refuse(f"the column type {element.__visit_name__}", 'choose another with with_variant(..., "sqlite")')
        super().visit_unsupported_compilation(element, err, **options)


class RqliteDDLCompiler(SQLiteDDLCompiler):
    dialect: "Dialect"

    @functools.cached_property
    def constraint_names(self) -> set[str]:
        """The folded names that are taken in the table."""
        return set()

    def get_column_specification(self, column: Any, **options: Any) -> Any:
        text = super().get_column_specification(column, **options)
        if not self.dialect.means_postgresql:
            _warn_about_column(column, Column.parse(text))
            return text
        definition = Column.parse(text)
        if is_serial(column):
            definition = dataclasses.replace(definition, type="INTEGER")
        elif definition.type == "INTEGER" and _is_only_key(column) and not definition.clause("PRIMARY"):
            definition = dataclasses.replace(definition, type="INT")  # INTEGER would invent a missing value
        return str(definition.with_clause("CHECK", _check_of_type(column.name, _resolved(self.dialect, column.type))))

    def get_column_default_string(self, column: Any) -> Any:
        if not self.dialect.means_postgresql or not isinstance(column.server_default, sa.DefaultClause):
            return super().get_column_default_string(column)
        if is_serial(column):
            return None
        return self.default(column.server_default.arg, logical_type(self.dialect, column.type))

    def default(self, default: Any, type_name: str) -> str:
        """What follows DEFAULT, with the option."""
        if sql := default_sql(written := as_written(default), type_name):
            return sql
        # SQLite looks up the functions of a default only when a row is inserted.
        refuse(f"the server default {written} for the type {type_name}", "compute the value in Python with default=")

    def visit_computed_column(self, generated: Any, **options: Any) -> Any:
        text = super().visit_computed_column(generated, **options)
        return _with_unicode_case(text) if self.dialect.means_postgresql else text

    def post_create_table(self, table: Any) -> Any:
        if self.dialect.means_postgresql:
            _check_options(table)
        return super().post_create_table(table)

    def visit_create_index(self, create: Any, *arguments: Any, **options: Any) -> Any:
        text, index = super().visit_create_index(create, *arguments, **options), create.element
        given = dict(index.dialect_kwargs)
        where = given.get("postgresql_where") if given.get("sqlite_where") is None else None
        if not self.dialect.means_postgresql:
            if where is not None:
                _warn(f"the index {index.name} covers all rows, because postgresql_where is ignored")
            return text
        _check_options(index)
        if method := special_method(index):
            _logger.warning("the index %s is a B-tree, which cannot speed up the searches of %s", index.name, method)
        text = _NULLS.sub(lambda match: "" if match[0].upper().startswith(" NULLS ") else match[0], text)
        if where is not None:
            where = sa.text(where) if isinstance(where, str) else where
            text += " WHERE " + self.sql_compiler.process(where, include_table=False, literal_binds=True)
        return _with_unicode_case(text)

    def visit_primary_key_constraint(self, constraint: Any, **options: Any) -> Any:
        """Like a sequence, AUTOINCREMENT never issues an ID twice, which READ COMMITTED relies on. The option
        sqlite_autoincrement would drop the constraint's name and conflict clause."""
        text = super().visit_primary_key_constraint(constraint, **options)
        if not text or len(constraint.columns) != 1 or not constraint.table.dialect_options["sqlite"]["with_rowid"]:
            return text
        (key,) = constraint.columns
        if self.dialect.means_postgresql:
            is_generated = is_serial(key)
        else:  # also with autoincrement=False: the warning sees only the schema
            is_rowid = self.dialect.is_read_committed and key.type.compile(self.dialect) == "INTEGER"
            is_generated = is_rowid and not key.foreign_keys
        return " AUTOINCREMENT)".join(text.rsplit(")", 1)) if is_generated else text

    def process(self, obj: Any, **options: Any) -> Any:
        if not self.dialect.means_postgresql or not isinstance(obj, sa.Constraint):
            return super().process(obj, **options)
        if obj._type_bound and not exists_in_postgresql(obj):
            return None
        table = getattr(obj.parent, "table", obj.parent)
        constraint = self.constraint(obj, table.name, [column.name for column in table.columns])
        return constraint and constraint.text

    def constraint(self, element: Any, table: str, columns: list[str]) -> Constraint | None:
        """With the option. None for a primary key that is part of its column's definition."""
        _check_constraint(element)
        if not (text := super().process(element)):
            return None
        constraint = Constraint.parse(_with_unicode_case(text) if isinstance(element, sa.CheckConstraint) else text)
        return with_default_name(constraint, table, columns, self.constraint_names)


def with_default_name(constraint: Constraint, table: str, columns: list[str], taken: set[str]) -> Constraint:
    """Names it as PostgreSQL does, unless it has a name. Adds the name to `taken`."""
    used = [name for key in constraint.columns for name in columns if folded(name) == key]
    if constraint.keyword == "PRIMARY" or (constraint.keyword == "CHECK" and len(used) > 1):
        used = []
    number = 0
    while not constraint.name:
        parts = [table.encode(), "_".join(used).encode(), f"{_SUFFIXES[constraint.keyword]}{number or ''}".encode()]
        while len(b"_".join(filter(None, parts))) > _NAME_BYTES:
            longer = 0 if len(parts[0]) > len(parts[1]) else 1
            parts[longer] = parts[longer][:-1]
        name = "_".join(part.decode(errors="ignore") for part in parts if part)
        if folded(name) not in taken:
            constraint = dataclasses.replace(constraint, text=f"CONSTRAINT {quoted(name)} {constraint.text}")
        number += 1
    taken.add(constraint.name)
    return constraint


def exists_in_postgresql(constraint: Any) -> bool:
    """The check of create_constraint=True does not, if the type is a Boolean or a native enum."""
    return not constraint._type_bound or bool(constraint._create_rule(SimpleNamespace(dialect=POSTGRESQL)))


def special_method(index: Any) -> str:
    """Such as gin. Empty if a B-tree does the same job."""
    method = str(index.dialect_kwargs.get("postgresql_using") or "").lower()
    return "" if method in ("btree", "hash", "brin") else method


def logical_type(dialect: Any, type_: Any) -> str:
    """The name in DDL, or PostgreSQL's where that name would be ambiguous."""
    type_ = _resolved(dialect, sa.types.to_instance(type_))
    kind = of_type(type_)
    return kind.upper() if kind in ("interval", "timestamptz", "uuid", *ADDRESSES) else str(type_.compile(dialect))


def is_serial(column: Any) -> bool:
    """Whether PostgreSQL takes its values from a sequence. Refuses a sequence that AUTOINCREMENT cannot replace."""
    sequence = column.identity or (column.default if isinstance(column.default, sa.Sequence) else None)
    default = as_written(column.server_default.arg) if isinstance(column.server_default, sa.DefaultClause) else ""
    if sequence is None and not default.startswith("nextval("):
        return bool(not default and _is_only_key(column) and column.table.autoincrement_column is column)
    if not _is_only_key(column):
        refuse(f"a sequence or identity for {column.name}, which is not the primary key,")
    if sequence is not None and {sequence.start, sequence.increment, sequence.minvalue} - {None, 1}:
        refuse(f"a start or increment other than 1 for {column.name}")
    return True


def enforced_by(constraint: Constraint) -> str:
    """Returns "labels" or "length" for the check of a type, also in an imported table."""
    if constraint.name or not constraint.column or constraint.columns != (constraint.column,):
        return ""
    shape = "".join(token[0] if token[0] in "'\"" else token for token in _tokens(constraint.text))
    patterns = {"labels": r"""CHECK\("IN\([',]+\)\)""", "length": r'CHECK\(length\("\)BETWEEN0AND\d+\)'}
    return next((what for what, pattern in patterns.items() if re.fullmatch(pattern, shape)), "")


def _check_of_type(column: str, type_: Any) -> str:
    if isinstance(type_, sa.Enum) and type_.native_enum:
        if not type_.enums:
            refuse(f"the enum {type_.name} without its labels", "list them")
        return f"CHECK ({quoted(column)} IN ({', '.join(map(quote, type_.enums))}))"
    has_length = isinstance(type_, sa.String) and type_.length
    return f"CHECK (length({quoted(column)}) BETWEEN 0 AND {type_.length})" if has_length else ""


def _is_only_key(column: Any) -> bool:
    return bool(column.primary_key and column.table is not None and len(column.table.primary_key) == 1)


def _resolved(dialect: Any, type_: Any) -> Any:
    type_ = type_._variant_mapping.get(dialect.name, type_)
    is_decorated = isinstance(type_, sa.TypeDecorator) and not isinstance(type_, sa.Interval)
    return _resolved(dialect, type_.load_dialect_impl(dialect)) if is_decorated else type_


def _check_options(element: Any) -> None:
    for name, value in element.dialect_kwargs.items():
        dialect, _, option = name.partition("_")
        if dialect == "postgresql" and option not in _OPTIONS and value:
            refuse(name)


def _check_constraint(constraint: Any) -> None:
    _check_options(constraint)
    if isinstance(constraint, postgresql.ExcludeConstraint):
        refuse("an EXCLUDE constraint")
    if not isinstance(constraint, sa.ForeignKeyConstraint):
        if constraint.deferrable or constraint.initially:
            refuse("DEFERRABLE, except on a foreign key,")
    elif len(constraint.columns) > 1 and (constraint.match or "SIMPLE").upper() != "SIMPLE":
        refuse(f"MATCH {constraint.match}")
    elif constraint.referred_table.schema != constraint.table.schema:
        refuse("a foreign key to another schema")


def _with_unicode_case(sql: str) -> str:
    """Indexes and checks are usually given as text. A query uses an index only if both call the same function."""

    def replace(token: re.Match[str]) -> str:
        if token[0].upper() == "LIKE":
            refuse("LIKE in the text of an index or a constraint", "use column.like()")
        return _FUNCTIONS.get(token[0].lower(), token[0]) if sql[token.end() :].lstrip()[:1] == "(" else token[0]

    return _TOKEN.sub(replace, sql)


def _warn_about_column(column: Any, definition: Column) -> None:
    default = definition.clause("DEFAULT")
    is_text_as_boolean = kind_of(definition.type) == "boolean" and re.fullmatch(r"DEFAULT '[A-Za-z]+'", default)
    is_hyphenated = isinstance(column.type, sa.Uuid) and re.match(r"DEFAULT (\(gen_random_uuid|'\w+-)", default)
    if is_text_as_boolean or is_hyphenated or re.match(r"(?i)DEFAULT \(+(now|timezone|uuid_generate_v4)\(", default):
        _warn(f"{default} of the column {column.name} does not work as it does in PostgreSQL")
    if definition.type == "UUID":
        _warn(f"the column {column.name} stores some UUIDs as numbers, because the type UUID has numeric affinity")


def _warn(problem: str) -> None:
    _logger.warning("%s; add compatibility=postgresql to the URL", problem)

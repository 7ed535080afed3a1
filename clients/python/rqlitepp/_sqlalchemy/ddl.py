"""The DDL of the SQLAlchemy dialect."""

from typing import Any

from sqlalchemy.dialects.sqlite.base import SQLiteDDLCompiler, SQLiteTypeCompiler


class TypeCompiler(SQLiteTypeCompiler):
    """The names of types in DDL."""


class DDLCompiler(SQLiteDDLCompiler):
    def visit_primary_key_constraint(self, constraint: Any, **options: Any) -> Any:
        """Like a sequence, AUTOINCREMENT never issues an ID twice, which READ COMMITTED relies on. The option
        sqlite_autoincrement would drop the constraint's name and conflict clause."""
        text = super().visit_primary_key_constraint(constraint, **options)
        if not text or not self.dialect.is_read_committed or len(constraint.columns) != 1:
            return text
        # Also with autoincrement=False: the warning sees only the schema.
        (key,), of_table = constraint.columns, constraint.table.dialect_options["sqlite"]
        is_rowid = of_table["with_rowid"] and key.type.compile(self.dialect) == "INTEGER"
        return " AUTOINCREMENT)".join(text.rsplit(")", 1)) if is_rowid and not key.foreign_keys else text

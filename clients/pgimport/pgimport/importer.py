"""The order of an import, within the caller's transaction.

Rows of existing tables are inserted as they arrive. Those of missing tables wait in a temporary file, because pg_dump
writes the constraints after the rows, and SQLite needs them in CREATE TABLE.
"""

import contextlib
import itertools
import pickle
import re
import sqlite3
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import IO

from . import inserts, rows
from .catalog import Catalog, Table
from .columns import Options
from .dump import BLOCK_CHARACTERS, PG_DUMP, Block, Dump, Refusal
from .report import Danger, Report
from .sequences import continue_sequences
from .stacks import PLAIN
from .syntax import QUALIFIED, Name, names_in
from .tables import NewTable, exists


@contextlib.contextmanager
def naming(table: Table) -> Iterator[None]:
    try:
        yield
    except (Refusal, sqlite3.Error, OverflowError) as error:
        raise Refusal(f"table {'.'.join(table.name)}: {error}") from None


class Import:
    def __init__(self, dump: Dump, db: sqlite3.Connection, options: Options, directory: Path) -> None:
        self.dump, self.db, self.options, self.directory = dump, db, options, directory
        self.catalog = Catalog()
        self.report = Report(options)
        self.counts: dict[Name, int] = {}  # rows by table
        self.created: dict[Name, NewTable] = {}
        self.step = "reading the dump"  # for the display of progress
        self._rows_read = self._rows_inserted = 0
        self._waiting: list[tuple[Table, Name, int]] = []  # with the columns and the number of blocks in the spool

    def run(self) -> None:
        with tempfile.TemporaryFile(dir=self.directory) as spool:
            self._read_dump(spool)
            self._create_tables()
            spool.seek(0)
            for table, names, blocks in self._waiting:
                with naming(table):
                    self._insert(table, names, (pickle.load(spool) for _ in range(blocks)))
        if not self.counts:
            raise Refusal(f"the dump contains no table data; {PG_DUMP}")
        for new in self.created.values():
            with naming(new.table):
                self.step = f"creating the indexes and checks of {new.table.name[-1]}"
                new.create_indexes(self.db)
                new.add_pending_checks(self.db)
        tables = [self.catalog.tables[name] for name in self.counts]
        continue_sequences(self.db, self.catalog, tables, self.report)
        for table in tables:
            self.step = f"checking the foreign keys of {table.name[-1]}"
            rows.check_foreign_keys(self.db, table.name[-1])
            self.report.describe_columns(table, table.name in self.created)
            if table.name not in self.created:
                self.report.remark(Danger.MINOR, "existing tables keep their own defaults, constraints and indexes")
        self.report.describe_other_objects(self.catalog)

    def _read_dump(self, spool: IO[bytes]) -> None:
        """Consecutive INSERT statements of a table are treated as one COPY."""
        parsed = ((statement, inserts.INSERT.fullmatch(statement)) for statement in self.dump.statements())
        for target, group in itertools.groupby(parsed, lambda pair: pair[1] and pair[1].group(1, 2)):
            if not target:
                for statement, _ in group:
                    self._read(statement, spool)
                continue
            table = self.catalog.tables.get(names_in(target[0]))
            stored = tuple(name for name, column in table.columns.items() if not column.generated) if table else ()
            blocks = self._blocks_of_inserts(match[3] for _, match in group if match)
            self._copy(names_in(target[0]), names_in(target[1] or "") or stored, blocks, spool)

    def _blocks_of_inserts(self, statements: Iterable[str]) -> Iterator[Block]:
        lines, numbers, size = [], [], 0
        for values in statements:
            for line in inserts.copy_lines(values, self.catalog.doubles_backslashes):
                lines.append(line)
                numbers.append(self.dump.line_number)
                size += len(line) + 1
                if size > BLOCK_CHARACTERS:
                    yield Block(lines, numbers)
                    lines, numbers, size = [], [], 0
        yield Block(lines, numbers)

    def _read(self, statement: str, spool: IO[bytes]) -> None:
        if match := re.fullmatch(r"SET client_encoding = '(?!UTF8')(.*)';", statement):
            raise Refusal(f"the dump is encoded in {match[1]}; {PG_DUMP}")
        if match := re.fullmatch(rf"COPY ({QUALIFIED}) \((.*)\) FROM stdin;", statement, re.S):
            self._copy(names_in(match[1]), names_in(match[2]), self.dump.blocks(), spool)
        elif statement.startswith("SELECT pg_catalog.lo_"):
            raise Refusal("large objects are not supported; copy them into a bytea column and use pg_dump --no-blobs")
        elif match := re.match(r"COPY|INSERT\s+INTO", statement):
            raise Refusal(f"this {match[0]} statement is not supported; {PG_DUMP}")
        else:
            self.catalog.read(statement)

    def _copy(self, name: Name, names: Name, blocks: Iterable[Block], spool: IO[bytes]) -> None:
        table = self.catalog.tables.get(name, Table(name))
        if not exists(self.db, name[-1]):
            table = self.catalog.root(table)
        with naming(table):
            rows.check_types(table, names)
            is_present = exists(self.db, table.name[-1])
            if table.name not in self.counts:  # each partition has its own COPY
                if other := self._namesake(table):
                    raise Refusal(f"{'.'.join(other)} has the same name in SQLite; rename or exclude one of them")
                if is_present:
                    rows.check_target(self.db, table.name[-1])
                self.counts[table.name] = 0
            if is_present:
                self._insert(table, names, self._counted(table, blocks))
            else:
                sizes = [spool.write(pickle.dumps(block)) for block in self._counted(table, blocks)]
                self._waiting.append((table, names, len(sizes)))

    def _counted(self, table: Table, blocks: Iterable[Block]) -> Iterator[Block]:
        for block in blocks:
            self._rows_read += len(block.lines)
            self.step = f"reading {table.name[-1]}; {self._rows_read:,} rows so far"
            yield block

    def _namesake(self, table: Table) -> Name:
        folded = table.name[-1].encode().lower()
        return next((name for name in self.counts if name != table.name and name[-1].encode().lower() == folded), ())

    def _create_tables(self) -> None:
        unused_types = set(self.options.types)
        for table in self.catalog.tables.values():
            if exists(self.db, table.name[-1]) and not self._namesake(table):
                continue
            if table.partition_of:
                root = self.catalog.root(table)
                for name in {*table.indexes, *table.constraints} - self.catalog.attached_indexes - {*root.constraints}:
                    self.report.add(
                        Danger.RULES, root, "", f"{name} of the partition {table.name[-1]} was not carried over"
                    )
            elif table.name in self.counts or (table.is_ordinary and table.columns and not self._namesake(table)):
                with naming(table):
                    self._create_table(table)
                for name, column in table.columns.items():
                    unused_types -= {f"{table.name[-1]}.{name}", column.type.kind}
            else:
                self.report.remark(
                    Danger.DATA, f"the table {'.'.join(table.name)} has no rows in the dump and was not created"
                )
        if unused_types:
            raise Refusal(f"--type {min(unused_types)} matches no column of a new table; correct or remove it")

    def _create_table(self, table: Table) -> None:
        new = NewTable(table, self.catalog, self.options, self.report)
        try:
            new.create(self.db)
        except sqlite3.OperationalError as error:
            if table.name in self.counts or not self.db.in_transaction:
                raise Refusal(f"{error}; create the table yourself, or use pg_dump --exclude-table") from None
            self.report.add(Danger.DATA, table, "", f"the table has no rows in the dump and was not created: {error}")
        else:
            self.counts[table.name], self.created[table.name] = 0, new

    def _insert(self, table: Table, names: Name, blocks: Iterable[Block]) -> None:
        columns = rows.columns_of(self.db, table, names, self.options)
        if self.options.stack is not PLAIN and table.name not in self.created:
            for column in columns:
                column.remove_padding()
        inserter = rows.Inserter(self.db, table.name[-1], columns)
        for block in blocks:
            if table.name in self.created:
                self.step = f"filling {table.name[-1]}; {self._rows_inserted:,} of {self._rows_read:,} rows in all"
            try:
                inserter.insert(block.lines)
            except (Refusal, sqlite3.Error, OverflowError):
                self.dump.line_number = block.line_numbers[inserter.position]
                raise
            self.counts[table.name] += len(block.lines)
            self._rows_inserted += len(block.lines)
        for column in columns:
            for change, count in column.destination.changes.items():
                self.report.changes[f"{table.name[-1]}.{column.name}", change] += count

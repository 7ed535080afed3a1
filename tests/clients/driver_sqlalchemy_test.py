"""The Python driver under SQLAlchemy's compliance suite, compared with a SQLite file, and under Alembic."""

import asyncio
import functools
import re
import subprocess
import sys
import tempfile
import xml.etree.ElementTree as ElementTree
from pathlib import Path

import rqlitepp
import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from alembic.operations import Operations
from flows import FOLLOWER, LEADER, SINGLE, main
from manual import driver_example
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

SUITE = {
    "conftest.py": """
import pytest
pytest.register_assert_rewrite("sqlalchemy.testing.assertions")
from sqlalchemy.dialects import registry
registry.register("sqlite.rqlitepp_async", "rqlitepp.sqlalchemy", "AsyncDialect")
from sqlalchemy.testing.plugin.pytestplugin import *
""",
    "test_suite.py": "from sqlalchemy.testing.suite import *\n",
    "setup.cfg": """
[tool:pytest]
python_files=test_*.py
[sqla_testing]
requirement_cls=features:Features
profile_file=profiles.txt
""",
    # What SQLite has beyond the suite's minimum, and what needs ATTACH or temporary tables (docs/develop/python.md).
    "features.py": """
from sqlalchemy.testing import exclusions
from sqlalchemy.testing.requirements import SuiteRequirements
class Features(SuiteRequirements):
    pass
for name in '''autocommit check_constraint_reflection computed_columns computed_columns_reflect_persisted
        computed_columns_stored computed_columns_virtual ctes ctes_with_update_delete date_historic datetime_historic
        except_ foreign_key_constraint_option_reflection_ondelete foreign_key_constraint_option_reflection_onupdate
        infinity_floats intersect isolation_level json_type nullsordering order_by_label_with_expression
        reflect_tables_no_columns regexp_match savepoints server_defaults supports_bitwise_and supports_bitwise_not
        supports_bitwise_or supports_bitwise_shift tuple_in unicode_ddl update_from view_column_reflection views
        window_functions'''.split():
    setattr(Features, name, exclusions.open())
for name in '''schemas temporary_tables temp_table_reflection temp_table_names temporary_views has_temp_table
        reflect_tables_no_columns'''.split():
    setattr(Features, name, exclusions.closed())
""",
}


def run_suite(url):
    """The names of the tests that passed, and the messages of those that failed."""
    with tempfile.TemporaryDirectory() as folder:
        for name, text in SUITE.items():
            Path(folder, name).write_text(text)
        command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--junitxml=out.xml", "--dburi", url]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        assert done.returncode in (0, 1), (done.stdout + done.stderr)[-3000:]
        passed, failed = set(), {}
        for case in ElementTree.parse(Path(folder, "out.xml")).iter("testcase"):
            name = re.sub(r"_sqlite\+\w+", "", case.get("classname")) + "." + case.get("name")
            problem = next((part for part in case if part.tag in ("failure", "error")), None)
            if problem is not None:
                failed[name] = problem.get("message")[:300]
            elif case.find("skipped") is None:
                passed.add(name)
    return passed, failed


@functools.cache
def on_a_file():
    return run_suite("sqlite:///file.db")


def is_expected(name, failure):
    """docs/develop/python.md has the reasons."""
    levels = ("test_dialect_user_setting_is_restored", "test_non_default_isolation_level")
    return "unknown database test_schema" in failure or name.endswith(levels)


def compare_suite(driver):
    rqlitepp.create_database(f"rqlite://{SINGLE}/{driver.replace('_', '-')}")
    passed, failed = run_suite(f"sqlite+{driver}://{SINGLE}/{driver.replace('_', '-')}")
    print(f"     {len(passed)} passed, {len(failed)} failed; on a file: {len(on_a_file()[0])}, {len(on_a_file()[1])}")
    missing = [name for name in sorted(on_a_file()[0] - passed) if not is_expected(name, failed.get(name, ""))]
    for name in missing:
        print("    ", name, failed.get(name, "did not run"))
    assert len(passed) > 500 and not missing, f"{len(missing)} tests pass only on a file"


def compliance_suite():
    compare_suite("rqlitepp")


def compliance_suite_with_asyncio():
    compare_suite("rqlitepp_async")


def example_of_the_manual():
    code = driver_example("SQLAlchemy", "develop/python.md").replace("localhost:4001", SINGLE)
    rqlitepp.create_database(f"rqlite://{SINGLE}/shop?edition=2")
    printed = subprocess.check_output([sys.executable, "-c", code], text=True)
    assert f"# prints {printed}" in code, printed


class Base(DeclarativeBase):
    pass


class Note(Base):
    __tablename__ = "notes"
    id: Mapped[int] = mapped_column(primary_key=True)
    text: Mapped[str]


def async_orm_with_savepoints_and_cancellation():
    endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"

    async def run():
        engine = create_async_engine(f"sqlite+rqlitepp://127.0.0.1:1?host={FOLLOWER}&host={LEADER}")
        sessions = async_sessionmaker(engine)
        async with engine.begin() as connection:
            await connection.run_sync(Base.metadata.create_all)
        async with sessions.begin() as session:
            session.add(Note(text="kept"))
            nested = await session.begin_nested()
            session.add(Note(text="undone"))
            await session.flush()
            await nested.rollback()
        try:
            async with asyncio.timeout(1), sessions.begin() as session:
                await session.execute(sa.insert(Note).values(text="canceled"))
                await session.execute(sa.text(endless))
        except TimeoutError:
            async with sessions.begin() as session:
                await session.execute(sa.update(Note).values(text=Note.text + "!"))
                return list(await session.scalars(sa.select(Note.text)))
        finally:
            await engine.dispose()

    assert asyncio.run(run()) == ["kept!"]


def alembic_rebuilds_a_table_atomically_and_finds_no_difference():
    rqlitepp.create_database(f"rqlite://{FOLLOWER}/alembic")
    engine = sa.create_engine(f"sqlite+rqlitepp://{FOLLOWER}/alembic")

    def migrate(connection):
        with Operations(MigrationContext.configure(connection)).batch_alter_table("notes") as batch:
            batch.alter_column("body", new_column_name="text", type_=sa.String, nullable=False)

    with engine.begin() as connection:
        columns = sa.Column("id", sa.Integer, primary_key=True), sa.Column("body", sa.Text)
        Operations(MigrationContext.configure(connection)).create_table("notes", *columns)
        connection.execute(sa.text("INSERT INTO notes VALUES(1, 'one'), (2, NULL)"))
    try:
        with engine.begin() as connection:
            migrate(connection)
    except sa.exc.IntegrityError:
        assert sa.inspect(engine).get_table_names() == ["notes"]
    with engine.begin() as connection:
        assert connection.execute(sa.text("DELETE FROM notes WHERE body IS NULL")).rowcount == 1
        migrate(connection)
    with engine.connect() as connection:
        assert compare_metadata(MigrationContext.configure(connection), Base.metadata) == []
        assert connection.execute(sa.select(Note.text)).all() == [("one",)]


main(
    [],
    [
        example_of_the_manual,
        async_orm_with_savepoints_and_cancellation,
        alembic_rebuilds_a_table_atomically_and_finds_no_difference,
        compliance_suite,
        compliance_suite_with_asyncio,
    ],
)

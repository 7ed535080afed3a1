"""A project from `alembic init`, in which only the URL is set."""

import contextlib
import io
import textwrap
from pathlib import Path

from alembic import command
from alembic.config import Config

REVISION = """
import rqlitepp
import sqlalchemy as sa
from alembic import op

revision, down_revision = {!r}, {!r}

def upgrade():
{}
"""


class AlembicProject:
    def __init__(self, folder, url, template="generic"):
        self.folder, self.revisions = Path(folder), []
        with contextlib.redirect_stdout(io.StringIO()):
            command.init(Config(f"{folder}/alembic.ini"), str(folder), template)
        self.config = Config(stdout=io.StringIO(), output_buffer=io.StringIO())
        self.config.set_main_option("script_location", str(folder))
        self.config.set_main_option("sqlalchemy.url", url.replace("%", "%%"))

    def upgrade(self, *bodies):
        """Adds a revision for each body of upgrade(), and runs them. If that fails, they are abandoned."""
        revisions = list(self.revisions)
        for body in bodies:
            name = f"r{len(list(self.folder.glob('versions/*.py'))):04}"
            code = textwrap.indent(textwrap.dedent(body), "    ")
            text = REVISION.format(name, revisions[-1] if revisions else None, code)
            (self.folder / "versions" / f"{name}.py").write_text(text)
            revisions.append(name)
        command.upgrade(self.config, revisions[-1])
        self.revisions = revisions

"""`manage.py test` runs in a database of its own in the same cluster, under the rules of the application's database."""

import contextlib
import re
import sys
import zlib
from typing import TYPE_CHECKING, Any

from django.db import connections
from django.db.backends.base.creation import BaseDatabaseCreation

import rqlitepp

from .._migrations.migration import execute, query
from .._protocol import urls
from .._protocol.cluster import Unavailable

if TYPE_CHECKING:
    from .base import DatabaseWrapper


class DatabaseCreation(BaseDatabaseCreation):
    connection: "DatabaseWrapper"

    def test_db_signature(self) -> tuple[str, ...]:
        return tuple(map(str, super().test_db_signature()))  # Django hashes it, and HOST can be a list

    def _get_test_db_name(self) -> str:
        """pytest-xdist asks for names such as test_shop_gw0, which the server would refuse."""
        settings = self.connection.settings_dict
        name = str(settings["TEST"]["NAME"] or f"test-{settings['NAME'] or 'main'}")
        if re.fullmatch("[a-z][a-z0-9-]{0,62}", name):
            return name
        valid = "test-" + re.sub("[^a-z0-9]", "-", name.lower()).removeprefix("test-")
        taken = [str(one["NAME"]) for one in (settings, *connections.settings.values())]
        is_safe = settings["NAME"] and valid not in taken  # without NAME, the user's default database can have any name
        return valid if is_safe and len(valid) <= 63 else f"{valid[:54]}-{zlib.crc32(name.encode()):08x}"

    def _create_test_db(self, verbosity: int, autoclobber: bool, keepdb: bool = False) -> str:
        name, settings = self._get_test_db_name(), self.connection.settings_dict
        parameters, rules = self._parameters(name), self._wanted_rules()
        try:
            if not keepdb and _rules_of(parameters) is not None:
                question = f"The database {name} exists. Type 'yes' to delete it and run the tests, or 'no' to cancel: "
                if not autoclobber and input(question) != "yes":
                    sys.exit("The tests were canceled.")
                rqlitepp.drop_database(**parameters)
            rqlitepp.create_database(**parameters)
            with contextlib.closing(rqlitepp.connect(**parameters)) as database:
                for pragma, value in () if keepdb and name == settings["NAME"] else rules.items():
                    if query(database, f"PRAGMA {pragma}") not in ([], [(value,)]):
                        execute(database, f"PRAGMA {pragma}={value}")
            parameters["edition"] = rules.get("edition")
            rqlitepp.connect(**parameters).close()  # an older server has ignored the PRAGMA
        except rqlitepp.DatabaseError as error:
            if error.sqlite_errorname != "SQLITE_AUTH" or not settings["USER"]:
                raise
            names = re.sub(r"-gw\d+(-[0-9a-f]{8})?$", "-gw*", name)
            advice = f"allow it in the shell with\n.grant {settings['USER']} databases@{names} all@{names}"
            raise rqlitepp.DatabaseError(f"{error}; the tests need {name}, so {advice}", "SQLITE_AUTH") from None
        return name

    def _destroy_test_db(self, test_database_name: str, verbosity: int) -> None:
        rqlitepp.drop_database(**self._parameters(test_database_name))

    def _wanted_rules(self) -> dict[str, Any]:
        """The tests may run without the application's database, or try another edition before it gets that."""
        settings = self.connection.settings_dict
        edition = urls.parse("rqlite://localhost", {"edition": settings["OPTIONS"].get("edition")}).edition
        try:
            rules = _rules_of(self._parameters(settings["NAME"])) or {}
        except Unavailable:
            raise
        except rqlitepp.DatabaseError as error:  # the user may not read it, or its name is invalid
            rules = {}
            if edition is None:
                self.log(f"Cannot read the edition of the application's database, so set it in OPTIONS: {error}")
        return rules if edition in (None, rules.get("edition")) else {"edition": edition}

    def _parameters(self, name: str) -> dict[str, Any]:
        other = type(self.connection)({**self.connection.settings_dict, "NAME": name}, self.connection.alias)
        return {**other.get_connection_params(), "edition": None}  # it may have either


def _rules_of(parameters: dict[str, Any]) -> dict[str, Any] | None:
    """PRAGMAs and their values. None: the database does not exist."""
    try:
        with contextlib.closing(rqlitepp.connect(**parameters)) as database:
            if query(database, "PRAGMA edition") != [(2,)]:
                return {"edition": 1}
            return {"edition": 2, "row_locks": query(database, "PRAGMA row_locks")[0][0]}
    except rqlitepp.OperationalError as error:
        if error._status == 404:
            return None
        raise

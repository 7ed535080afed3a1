"""`manage.py test` runs in a database of its own in the same cluster."""

import sys
from typing import TYPE_CHECKING, Any

from django.db.backends.base.creation import BaseDatabaseCreation

import rqlitepp

if TYPE_CHECKING:
    from .base import DatabaseWrapper


class DatabaseCreation(BaseDatabaseCreation):
    connection: "DatabaseWrapper"

    def _get_test_db_name(self) -> str:
        settings = self.connection.settings_dict
        return str(settings["TEST"]["NAME"] or f"test-{settings['NAME'] or 'main'}")

    def _create_test_db(self, verbosity: int, autoclobber: bool, keepdb: bool = False) -> str:
        name = self._get_test_db_name()
        parameters = self._parameters(name)
        if not keepdb and _exists(parameters):
            question = f"The database {name} exists. Type 'yes' to delete it and run the tests, or 'no' to cancel: "
            if not autoclobber and input(question) != "yes":
                sys.exit("The tests were canceled.")
            rqlitepp.drop_database(**parameters)
        rqlitepp.create_database(**parameters)
        return name

    def _destroy_test_db(self, test_database_name: str, verbosity: int) -> None:
        rqlitepp.drop_database(**self._parameters(test_database_name))

    def _parameters(self, name: str) -> dict[str, Any]:
        other = type(self.connection)({**self.connection.settings_dict, "NAME": name}, self.connection.alias)
        parameters: dict[str, Any] = other.get_connection_params()
        return parameters


def _exists(parameters: dict[str, Any]) -> bool:
    try:
        rqlitepp.connect(**parameters).close()
    except rqlitepp.OperationalError as error:
        if str(error).startswith("no such database"):
            return False
        raise
    return True

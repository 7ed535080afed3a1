"""The exceptions of DB-API 2.0. They derive from those of `sqlite3`, which libraries such as pandas catch."""

import sqlite3


class Warning(sqlite3.Warning):
    pass


class Error(sqlite3.Error):
    """The base of all errors. `sqlite_errorname` is the extended result code, such as SQLITE_CONSTRAINT_UNIQUE."""

    _status = 0  # of the HTTP response, if the request was refused

    def __init__(self, message: str, name: str = "SQLITE_ERROR") -> None:
        super().__init__(message)
        self.sqlite_errorname = name
        self.sqlite_errorcode: int = getattr(sqlite3, name, sqlite3.SQLITE_ERROR)

    @property
    def retryable(self) -> bool:
        """Nothing was committed, and running the whole transaction again can succeed."""
        return self.sqlite_errorname.startswith("SQLITE_BUSY")


class InterfaceError(Error, sqlite3.InterfaceError):
    """The driver was misused, for example with an invalid URL."""


class DatabaseError(Error, sqlite3.DatabaseError):
    """The base of the errors that concern the database."""


class DataError(DatabaseError, sqlite3.DataError):
    """A value is too large."""


class OperationalError(DatabaseError, sqlite3.OperationalError):
    """The SQL is invalid, the write lock was not free in time, or no node was available, among other causes."""


class IntegrityError(DatabaseError, sqlite3.IntegrityError):
    """A constraint was violated."""


class InternalError(DatabaseError, sqlite3.InternalError):
    """SQLite has reported an internal error."""


class ProgrammingError(DatabaseError, sqlite3.ProgrammingError):
    """A call is invalid, for example on a closed connection."""


class NotSupportedError(DatabaseError, sqlite3.NotSupportedError):
    """The server or the transaction mode does not have this feature."""


class TransactionAborted(OperationalError):
    """The transaction has no effect. Every statement fails until rollback(), or a commit() that fails."""

    def __init__(self, message: str, cause: str = "other") -> None:
        super().__init__(message, "TRANSACTION_ABORTED")
        self.cause = cause

    @property
    def retryable(self) -> bool:
        return self.cause in ("failover", "disconnect", "unavailable", "conflict")


class OutcomeUnknown(OperationalError):
    """The write or the COMMIT may have taken effect, or may still. Check the data before you repeat it."""

    def __init__(self, message: str) -> None:
        super().__init__(message, "OUTCOME_UNKNOWN")


_CLASSES: dict[str, type[Error]] = {
    "AUTH": DatabaseError,
    "CONSTRAINT": IntegrityError,
    "CORRUPT": DatabaseError,
    "INTERNAL": InternalError,
    "MISMATCH": IntegrityError,
    "MISUSE": InterfaceError,
    "RANGE": InterfaceError,
    "TOOBIG": DataError,
}


def error_named(name: str, message: str) -> Error:
    """The exception that `sqlite3` raises for this extended result code."""
    return _CLASSES.get(name.removeprefix("SQLITE_").partition("_")[0], OperationalError)(message, name)

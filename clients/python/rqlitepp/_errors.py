"""The exceptions of DB-API 2.0. They derive from those of `sqlite3`, which libraries such as pandas catch."""

import sqlite3


class Warning(sqlite3.Warning):
    pass


class Error(sqlite3.Error):
    def __init__(self, message: str, name: str = "SQLITE_ERROR") -> None:
        super().__init__(message)
        self.sqlite_errorname = name
        self.sqlite_errorcode: int = getattr(sqlite3, name, sqlite3.SQLITE_ERROR)

    @property
    def retryable(self) -> bool:
        """Nothing was committed, and running the whole transaction again can succeed."""
        return self.sqlite_errorname.startswith("SQLITE_BUSY")


class InterfaceError(Error, sqlite3.InterfaceError):
    pass


class DatabaseError(Error, sqlite3.DatabaseError):
    pass


class DataError(DatabaseError, sqlite3.DataError):
    pass


class OperationalError(DatabaseError, sqlite3.OperationalError):
    pass


class IntegrityError(DatabaseError, sqlite3.IntegrityError):
    pass


class InternalError(DatabaseError, sqlite3.InternalError):
    pass


class ProgrammingError(DatabaseError, sqlite3.ProgrammingError):
    pass


class NotSupportedError(DatabaseError, sqlite3.NotSupportedError):
    pass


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

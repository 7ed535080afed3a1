"""The exceptions of DB-API 2.0, with the attributes of those of `sqlite3`."""

import sqlite3


class Warning(Exception):
    pass


class Error(Exception):
    def __init__(self, message: str, name: str = "SQLITE_ERROR") -> None:
        super().__init__(message)
        self.sqlite_errorname = name
        self.sqlite_errorcode: int = getattr(sqlite3, name, sqlite3.SQLITE_ERROR)

    @property
    def retryable(self) -> bool:
        """Nothing was committed, and running the whole transaction again can succeed."""
        return self.sqlite_errorname.startswith("SQLITE_BUSY")


class InterfaceError(Error):
    pass


class DatabaseError(Error):
    pass


class DataError(DatabaseError):
    pass


class OperationalError(DatabaseError):
    pass


class IntegrityError(DatabaseError):
    pass


class InternalError(DatabaseError):
    pass


class ProgrammingError(DatabaseError):
    pass


class NotSupportedError(DatabaseError):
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

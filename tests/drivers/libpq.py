"""A PostgreSQL connection through libpq, which PostgreSQL's own programs need anyway. One thread at a time."""

import ctypes
from ctypes import c_char_p, c_int, c_void_p

_pq = ctypes.CDLL("libpq.so.5")
_SQLSTATE = ord("C")
for _name, _result, *_arguments in [
    ("PQconnectdb", c_void_p, c_char_p),
    ("PQfinish", None, c_void_p),
    ("PQerrorMessage", c_char_p, c_void_p),
    ("PQexec", c_void_p, c_void_p, c_char_p),
    ("PQresultErrorField", c_char_p, c_void_p, c_int),
    ("PQntuples", c_int, c_void_p),
    ("PQnfields", c_int, c_void_p),
    ("PQgetvalue", c_char_p, c_void_p, c_int, c_int),
    ("PQclear", None, c_void_p),
]:
    getattr(_pq, _name).restype, getattr(_pq, _name).argtypes = _result, _arguments


class IntegrityError(Exception):
    pass


class Connection:
    def __init__(self, parameters: str) -> None:
        self._handle = _pq.PQconnectdb(parameters.encode())
        if message := _pq.PQerrorMessage(self._handle):
            raise RuntimeError(message.decode())

    def execute(self, sql: str) -> list[tuple[int, ...]]:
        """Every value of the result must be an integer."""
        result = _pq.PQexec(self._handle, sql.encode())
        try:
            if message := _pq.PQerrorMessage(self._handle):
                state = _pq.PQresultErrorField(result, _SQLSTATE) or b""
                raise (IntegrityError if state.startswith(b"23") else RuntimeError)(message.decode())
            rows, columns = range(_pq.PQntuples(result)), range(_pq.PQnfields(result))
            return [tuple(int(_pq.PQgetvalue(result, row, column)) for column in columns) for row in rows]
        finally:
            _pq.PQclear(result)

    def close(self) -> None:
        _pq.PQfinish(self._handle)

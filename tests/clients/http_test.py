"""Plain HTTP with Python's standard library."""

from contention import Client, check_retries
from flows import main


def url_of(address):
    return "http://" + address


def first_value(execute, sql):
    return execute(sql).get("values", [[None]])[0][0]


def concurrent_transactions(address):
    check_retries(Client("Python over HTTP", address, url_of, first_value))


if __name__ == "__main__":
    main([concurrent_transactions])

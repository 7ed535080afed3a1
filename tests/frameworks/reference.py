"""PostgreSQL as the judge of compatibility=postgresql."""

import application  # noqa: F401

# isort: split
from postgresql_test import postgresql, psql


def create_reference(name):
    """A new database in UTC, which orders text by code points and knows the case of all letters. Returns the arguments
    of psycopg.connect()."""
    psql(
        "postgres",
        f"""DROP DATABASE IF EXISTS {name} WITH (FORCE);
        CREATE DATABASE {name} TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C.UTF-8';
        ALTER DATABASE {name} SET timezone = 'UTC'""",
    )
    return {"host": postgresql()["PGHOST"], "user": "postgres", "dbname": name}

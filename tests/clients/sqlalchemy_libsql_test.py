"""sqlalchemy-libsql: SQLAlchemy's ORM with transactions, over the Rust client."""
from sqlalchemy import create_engine, event, func, inspect, select, text
from sqlalchemy.orm import Session

from contention import Client, check_retries
from flows import TEXT, main, raises
from manual import python_transact
from sqlalchemy_models import library

Base, Author, Book = library("sa_")


def engine(address):
    return create_engine("sqlite+libsql://%s" % address)


def orm(address):
    e = engine(address)
    Base.metadata.drop_all(e)
    Base.metadata.create_all(e)
    with Session(e) as session:
        session.add(Author(name=TEXT, books=[Book(title="one"), Book(title="two")]))
        session.commit()
        author = session.scalars(select(Author)).one()
        assert author.name == TEXT and sorted(b.title for b in author.books) == ["one", "two"]
        author.name = "undone"
        session.flush()
        assert session.scalar(select(Author.name)) == "undone"
        session.rollback()
        assert session.scalar(select(Author.name)) == TEXT
    with Session(e) as session:
        session.add(Author(name=TEXT))
        raises(Exception, session.commit, "UNIQUE constraint failed: sa_authors.name")
        session.rollback()
        assert session.scalar(select(func.count()).select_from(Author)) == 1


def nested_transactions(address):
    e = engine(address)
    Base.metadata.drop_all(e)
    Base.metadata.create_all(e)
    with Session(e) as session:  # the driver sends no BEGIN before a SAVEPOINT, and closes its stream after it
        raises(Exception, lambda: session.begin_nested().session.connection(), "send BEGIN first")
    # As in docs/develop/libsql.md.
    event.listen(e, "begin", lambda connection: connection.exec_driver_sql("BEGIN"))
    with Session(e) as session, session.begin():
        with session.begin_nested():
            session.add(Author(name="first"))
        session.add(Author(name="outer"))
        session.flush()
        undone = session.begin_nested()
        session.add(Author(name="undone"))
        session.flush()
        undone.rollback()

        def duplicate():
            with session.begin_nested():
                session.add(Author(name="outer"))

        raises(Exception, duplicate, "UNIQUE constraint failed")
        session.add(Author(name="last"))
    with Session(e) as session:
        assert session.scalars(select(Author.name).order_by(Author.id)).all() == ["first", "outer", "last"]


def core(address):
    e = engine(address)
    with e.begin() as connection:
        connection.execute(text("DROP TABLE IF EXISTS sa_core"))
        connection.execute(text("CREATE TABLE sa_core(id INTEGER PRIMARY KEY, v TEXT)"))
        connection.execute(text("INSERT INTO sa_core(v) VALUES(:v)"), [{"v": "a"}, {"v": "b"}])
    with e.connect() as connection:
        assert [tuple(r) for r in connection.execute(text("SELECT * FROM sa_core"))] == [(1, "a"), (2, "b")]


def reflection(address):
    e = engine(address)
    Base.metadata.create_all(e)
    i = inspect(e)
    assert {"sa_authors", "sa_books"} <= set(i.get_table_names())
    assert [c["name"] for c in i.get_columns("sa_books")] == ["id", "title", "author_id"]
    assert i.get_foreign_keys("sa_books")[0]["referred_table"] == "sa_authors"


def first_value(connection, sql):
    result = connection.exec_driver_sql(sql)
    return result.scalar() if result.returns_rows else None


def concurrent_transactions(address):
    check_retries(Client("SQLAlchemy", address, engine, first_value))


def new_objects_in_a_concurrent_transaction(address):
    e = engine(address)
    Base.metadata.drop_all(e)
    Base.metadata.create_all(e)

    numbers = iter(range(100))

    def add(connection):
        with Session(connection) as session:
            session.add(Author(name=f"new {next(numbers)}", books=[Book(title="one")]))
            session.commit()

    python_transact("SQLAlchemy")(e, add)
    python_transact("SQLAlchemy")(e, add)
    with Session(e) as session:
        assert session.execute(select(Author.id, Book.id).join(Book).order_by(Book.id)).all() == [(1, 1), (2, 2)]


if __name__ == "__main__":
    main([orm, nested_transactions, core, reflection, concurrent_transactions, new_objects_in_a_concurrent_transaction])

"""peewee reads `lastrowid` after every INSERT, and a concurrent transaction has none."""

import peewee
import rqlitepp
from migrating import main, new_database, raised


class Database(peewee.SqliteDatabase):
    def _connect(self):
        return rqlitepp.connect(self.database, isolation_level=None)


class Country(peewee.Model):
    code = peewee.TextField(primary_key=True)


class City(peewee.Model):
    country = peewee.ForeignKeyField(Country)


class Street(peewee.Model):
    city = peewee.ForeignKeyField(City, null=True)


def connect(options=""):
    database = Database(new_database() + options)
    database.bind([Country, City, Street])
    database.create_tables([Country, City, Street])
    return database


def test_a_text_key_needs_no_rowid():
    with connect().atomic("CONCURRENT"):
        country = Country.create(code="cz")
        Country.insert_many([("de",), ("fr",)], [Country.code]).execute()
    assert (country.code, Country.select().count()) == ("cz", 3)


def test_a_generated_key_is_never_stored_before_it_is_known():
    def create_both():
        with database.atomic("CONCURRENT"):
            Street.create(city=City.create(country="cz"))

    for options in ("", "&defer_rowid_error=on"):
        database = connect(options)
        Country.create(code="cz")
        assert "at COMMIT" in str(raised((peewee.NotSupportedError, rqlitepp.NotSupportedError), create_both))
        assert (City.select().count(), Street.select().count()) == (0, 0)
    with database.atomic("CONCURRENT"):
        City.create(country="cz")
    assert City.get().id == 1


if __name__ == "__main__":
    main("peewee", globals())

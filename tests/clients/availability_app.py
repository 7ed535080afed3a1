"""The application of availability_test.py in Django or SQLAlchemy. usage: availability_app.py Django|SQLAlchemy"""

import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

THREADS = 200  # more than -tx-max-open


def with_django():
    import django
    from django.db import close_old_connections, models, transaction

    os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
    django.setup()

    class Account(models.Model):
        balance = models.IntegerField()

        class Meta:
            app_label, db_table = "bank", "account"

    class Deposit(models.Model):
        tag, account = models.TextField(), models.ForeignKey(Account, models.CASCADE)
        created_at = models.TextField(db_default=models.Func(models.Value("%Y-%m-%dT%H:%M:%f"), function="strftime"))

        class Meta:
            app_label, db_table = "bank", "deposit"

    def deposit(tag, key):
        close_old_connections()  # as at the start of a request
        with transaction.atomic():
            assert Account.objects.filter(id=key).exists()
            account = Account.objects.select_for_update().get(id=key)
            account.balance += 1
            account.save()
            row = Deposit.objects.create(tag=tag, account=account)
        return row.id, row.created_at

    return deposit


def with_sqlalchemy():
    import sqlalchemy as sa
    from database import engine
    from sqlalchemy import orm

    class Base(orm.DeclarativeBase):
        pass

    class Account(Base):
        __tablename__ = "account"
        id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
        balance: orm.Mapped[int]

    class Deposit(Base):
        __tablename__ = "deposit"
        id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
        tag: orm.Mapped[str]
        account_id: orm.Mapped[int]
        created_at: orm.Mapped[str] = orm.mapped_column(server_default=sa.FetchedValue())

    def deposit(tag, key):
        with orm.Session(engine) as session, session.begin():
            assert session.scalar(sa.select(Account.id).filter_by(id=key))
            session.get(Account, key, with_for_update=True).balance += 1
            session.add(row := Deposit(tag=tag, account_id=key))
            session.flush()
            return row.id, row.created_at

    return deposit


def serve(deposit):
    def respond(tag, key):
        try:
            response = "ok {} {} {}".format(tag, *deposit(tag, int(key)))
        except Exception as error:
            response = f"failed {tag} {type(error).__name__}: {str(error).splitlines()[:1]}"
        with output:
            print(response, flush=True)

    output = threading.Lock()
    print("ready", flush=True)
    with ThreadPoolExecutor(THREADS) as pool:
        for line in sys.stdin:
            pool.submit(respond, *line.split())


if __name__ == "__main__":
    sys.path.insert(0, os.getcwd())
    serve({"Django": with_django, "SQLAlchemy": with_sqlalchemy}[sys.argv[1]]())

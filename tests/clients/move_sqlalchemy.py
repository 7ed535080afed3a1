"""An SQLAlchemy application for move_test.py."""

import datetime as dt
import sys
import uuid
from decimal import Decimal

import sqlalchemy as sa
from move_samples import COLUMNS, ROWS
from sqlalchemy.dialects import postgresql
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

SERVER, ADDRESS, *STEPS = sys.argv[1:]
URLS = {
    "postgresql": f"postgresql+psycopg://postgres@{ADDRESS}/postgres",
    "rqlite": f"sqlite+rqlitepp://{ADDRESS}/main",
}


class Base(DeclarativeBase):
    pass


class User(Base):
    __tablename__ = "users"
    __table_args__ = {"sqlite_autoincrement": True}
    id: Mapped[int] = mapped_column(primary_key=True)
    role = mapped_column(sa.Enum("guest", "admin", name="role", create_constraint=True), server_default="guest")


class Order(Base):
    __tablename__ = "orders"
    id: Mapped[uuid.UUID] = mapped_column(primary_key=True)
    user_id = mapped_column(sa.ForeignKey(User.id, ondelete="CASCADE"))
    at = mapped_column(sa.DateTime(timezone=True), unique=True)
    day: Mapped[dt.date]
    opens: Mapped[dt.time]
    term: Mapped[dt.timedelta]
    total: Mapped[Decimal] = mapped_column(sa.Numeric(10, 2), sa.CheckConstraint("total >= 0"))
    paid: Mapped[bool]
    photo: Mapped[bytes]
    details = mapped_column(sa.JSON().with_variant(postgresql.JSONB, "postgresql"))


def create(db):
    Base.metadata.create_all(db.connection())


def fill(db):
    db.add_all([User(), User()])
    db.execute(sa.delete(User).where(User.id == 2))
    db.add_all(Order(user_id=1, **row) for row in ROWS)


def use(db):
    for order in db.query(Order).order_by(Order.id):
        # On SQLite, SQLAlchemy returns no offset. The import reports that.
        print(order.at.utctimetuple(), order.at.microsecond, [getattr(order, name) for name in COLUMNS if name != "at"])
    for name, values in COLUMNS.items():
        column = getattr(Order, name)
        for operator in ["="] if name == "details" else ["=", ">=", "<"]:
            conditions = [column.bool_op(operator)(sa.literal(value, column.type)) for value in values]
            print(name, operator, [db.query(Order).filter(condition).count() for condition in conditions])
    db.merge(Order(user_id=1, **ROWS[1]))
    print(db.query(sa.func.count(), sa.func.sum(Order.total)).one())
    print(db.execute(sa.insert(User).returning(User.id, User.role)).one())
    db.commit()
    for change in ({"total": -1}, {"user_id": 99}, {"at": ROWS[1]["at"]}, {"day": None}):
        try:
            print(db.query(Order).filter_by(id=ROWS[0]["id"]).update(change))
        except sa.exc.IntegrityError:
            print("refused", change)
        db.rollback()
    print(db.query(User).delete(), db.query(Order).count())


with Session(sa.create_engine(URLS[SERVER])) as session:
    for step in STEPS:
        {"create": create, "fill": fill, "use": use}[step](session)
        session.commit()

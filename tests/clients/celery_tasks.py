"""A Celery application whose broker, results and data are all in the cluster of RQ_URL."""

import os

from celery import Celery
from sqlalchemy import create_engine

URL = os.environ["RQ_URL"]
# Celery stores the result of a hard time limit before it kills the task, which may hold its database's write lock.
app = Celery(broker="sqla+" + URL, backend="db+" + URL.replace("/main?", "/results?"))
app.conf.worker_prefetch_multiplier = 20
engine = create_engine(URL)


@app.task
def store(number: int) -> int:
    with engine.begin() as connection:
        connection.exec_driver_sql("INSERT INTO done VALUES(?)", (number,))
    return number


@app.task
def hang() -> None:
    with engine.begin() as connection:
        connection.exec_driver_sql("INSERT INTO done VALUES(-1)")
        connection.exec_driver_sql("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT max(i) FROM n")

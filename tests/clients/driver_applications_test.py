"""Unmodified Celery, Optuna and pandas on the Python driver, with several workers and a killed leader."""

import asyncio
import contextlib
import importlib
import os
import signal
import sqlite3
import subprocess
import sys
import warnings
from collections.abc import Iterator
from pathlib import Path

import optuna
import pandas
import rqlitepp
from failover import STEPS, WORKERS, run_workers, sqlalchemy_url
from flows import BLOB, INT64, SINGLE, TEXT, main, own_cluster, raises
from sqlalchemy import LargeBinary, create_engine, exc, text
from sqlalchemy.ext.asyncio import create_async_engine

FRAME = pandas.DataFrame({"i": [1, INT64], "f": [0.1, None], "t": [TEXT, None], "b": [BLOB, b""], "o": [True, False]})
FRAME["at"] = pandas.to_datetime(["2024-02-29 01:02:03.456789", None])


def celery_runs_each_task_once_and_time_limits_roll_back() -> None:
    with own_cluster(3, "-tx-turn-timeout", "1h") as cluster, contextlib.ExitStack() as stack:
        os.environ["RQ_URL"] = sqlalchemy_url(cluster)
        rqlitepp.create_database(f"rqlite://{cluster.leader().http_addr}/results")
        tasks = importlib.import_module("celery_tasks")
        with tasks.engine.begin() as connection:
            connection.exec_driver_sql("CREATE TABLE done(number)")
        results = [tasks.store.delay(number) for number in range(40)]
        log = stack.enter_context(open("celery.log", "w"))
        for name in "ab":
            command = [sys.executable, "-B", "-m", "celery", "-A", "celery_tasks", "worker", "-c2", "-n", name]
            worker = stack.enter_context(
                subprocess.Popen(command, cwd=Path(__file__).parent, stdout=log, stderr=log, process_group=0)
            )
            stack.callback(os.killpg, worker.pid, signal.SIGKILL)
        results[0].get(120, interval=0.02)
        cluster.leader().kill()
        assert [result.get(120) for result in results] == list(range(40))
        for limit, error in {"soft_time_limit": "SoftTimeLimitExceeded", "time_limit": "TimeLimitExceeded"}.items():
            outcome = tasks.hang.apply_async(**{limit: 1}).get(120, propagate=False)
            assert type(outcome).__name__ == error, repr(outcome)
        for result in [tasks.store.delay(number) for number in range(40, 60)]:
            result.get(120)
        with tasks.engine.begin() as connection:
            assert sorted(connection.scalars(text("SELECT * FROM done"))) == list(range(60))


def optuna_keeps_every_trial() -> None:
    def work(_: int, steps: Iterator[int]) -> None:
        study = optuna.load_study(study_name="s", storage=url)
        for _ in steps:
            study.optimize(lambda trial: trial.suggest_float("x", -9, 9) ** 2, n_trials=1)

    optuna.logging.set_verbosity(optuna.logging.WARNING)
    with own_cluster(3) as cluster:
        url = sqlalchemy_url(cluster)
        study = optuna.create_study(study_name="s", storage=url)
        run_workers(cluster, work)
        assert [trial.number for trial in study.trials] == list(range(WORKERS * STEPS))
        assert all(trial.value == trial.params["x"] ** 2 for trial in study.trials)


def pandas_appends_every_frame_once() -> None:
    def work(_: int, steps: Iterator[int]) -> None:
        for _ in steps:
            FRAME.to_sql("t", engine, if_exists="append", index=False)

    with own_cluster(3) as cluster:
        engine, file = create_engine(sqlalchemy_url(cluster)), create_engine("sqlite://")
        FRAME.to_sql("t", engine, index=False, dtype={"b": LargeBinary})
        run_workers(cluster, work)
        pandas.concat([FRAME] * (1 + WORKERS * STEPS)).to_sql("t", file, index=False, dtype={"b": LargeBinary})
        pandas.testing.assert_frame_equal(pandas.read_sql("t", engine), pandas.read_sql("t", file), check_exact=True)


def pandas_takes_a_plain_connection() -> None:
    warnings.filterwarnings("ignore", "pandas only supports")
    frames = []
    for connection in (rqlitepp.connect(f"rqlite://{SINGLE}"), sqlite3.connect(":memory:")):
        FRAME.to_sql("frame", connection)
        FRAME.to_sql("frame", connection, if_exists="replace", method="multi")
        frames.append(pandas.concat(pandas.read_sql("SELECT * FROM frame", connection, chunksize=2)))
        raises(pandas.errors.DatabaseError, lambda c=connection: pandas.read_sql("SELECT absent", c))
    pandas.testing.assert_frame_equal(*frames, check_exact=True)


def an_explicit_begin_commits_no_write_and_releases_no_lock() -> None:
    for sql in ("CREATE TABLE never(v)", "SELECT 1 FOR UPDATE", "SAVEPOINT s", "BEGIN"):
        with create_engine(f"sqlite+rqlitepp://{SINGLE}").connect() as connection:
            for statement in ("SELECT 1", sql, "SELECT 1"):
                connection.exec_driver_sql(statement)
            raises(exc.OperationalError, lambda c=connection: c.exec_driver_sql("BEGIN"), "within a transaction")


def sqlalchemy_streams_with_asyncio() -> None:
    async def read() -> list[int]:
        async with create_async_engine(f"sqlite+rqlitepp://{SINGLE}").connect() as connection:
            return [value async for (value,) in await connection.stream(text("VALUES(1), (2)"))]

    assert asyncio.run(read()) == [1, 2]


def pre_ping_notices_a_dead_cluster() -> None:
    with own_cluster(1) as cluster:
        engine = create_engine(sqlalchemy_url(cluster) + "&failover_timeout=2", pool_pre_ping=True)
        for _ in range(2):
            engine.connect().close()
        cluster.leader().kill()
        raises(exc.OperationalError, engine.connect, "unavailable")


main(
    [],
    [
        optuna_keeps_every_trial,
        pandas_appends_every_frame_once,
        pandas_takes_a_plain_connection,
        an_explicit_begin_commits_no_write_and_releases_no_lock,
        sqlalchemy_streams_with_asyncio,
        pre_ping_notices_a_dead_cluster,
        celery_runs_each_task_once_and_time_limits_roll_back,
    ],
)

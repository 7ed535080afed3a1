"""Unmodified MLflow on the Python driver: its Alembic migrations, and several workers with a killed leader."""

import os
from collections.abc import Iterator

from failover import STEPS, WORKERS, run_workers, sqlalchemy_url
from flows import TEXT, main, own_cluster

os.environ["MLFLOW_DISABLE_TELEMETRY"] = "true"
from mlflow import MlflowClient  # noqa: E402


def mlflow_migrates_and_keeps_every_metric() -> None:
    def work(number: int, steps: Iterator[int]) -> None:
        run = client.create_run(experiment, tags={"text": TEXT}).info.run_id
        client.log_param(run, "worker", number)
        for step in steps:
            client.log_metric(run, "loss", step / 7, step=step)
        client.set_terminated(run)

    with own_cluster(3) as cluster:
        client = MlflowClient(sqlalchemy_url(cluster))
        experiment = client.create_experiment("e")
        run_workers(cluster, work)
        runs = client.search_runs([experiment], "metrics.loss > 1 AND tags.text LIKE '%quoted%'")
        assert sorted(int(run.data.params["worker"]) for run in runs) == list(range(WORKERS))
        assert not client.search_runs([experiment], "tags.text LIKE '%QUOTED%'")
        for run in runs:
            history = client.get_metric_history(run.info.run_id, "loss")
            assert sorted(metric.value for metric in history) == [step / 7 for step in range(STEPS)]
            assert (run.info.status, run.data.tags["text"]) == ("FINISHED", TEXT)


main([], [mlflow_migrates_and_keeps_every_metric])

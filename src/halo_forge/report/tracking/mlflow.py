"""Logs to MLflow, in the experiment ``MLFLOW_EXPERIMENT_NAME`` or ``halo-forge``.

A run is found again by its tag ``halo_forge.id``.
"""

from __future__ import annotations

import os
import time

from mlflow import MlflowClient
from mlflow.entities import Metric, Param, Run

from halo_forge.report.tracking.base import PROJECT, TrackerRecord

_TAG = "halo_forge.id"


def log(record: TrackerRecord) -> None:
    """Log the record. MLflow settings cannot be changed, so the values that were logged first are kept."""
    client = MlflowClient()
    run = _find_or_create_run(client, record)
    run_id, now = run.info.run_id, int(time.time() * 1000)
    metrics = [Metric(name, value, now, record.step) for name, value in record.metrics.items()]
    params = [Param(name, str(value)) for name, value in record.settings.items() if name not in run.data.params]
    client.log_batch(run_id, metrics=metrics, params=params)  # the client splits it by the server's limits
    client.log_artifact(run_id, record.file)
    client.set_terminated(run_id)


def _find_or_create_run(client: MlflowClient, record: TrackerRecord) -> Run:
    name = os.environ.get("MLFLOW_EXPERIMENT_NAME", PROJECT)
    experiment = client.get_experiment_by_name(name)
    experiment_id = client.create_experiment(name) if experiment is None else experiment.experiment_id
    if runs := client.search_runs([experiment_id], f"tags.`{_TAG}` = '{record.id}'", max_results=1):
        return runs[0]
    return client.create_run(experiment_id, run_name=record.name, tags={_TAG: record.id})

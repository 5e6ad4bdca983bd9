"""Logs to Weights & Biases, in the project ``WANDB_PROJECT`` or ``halo-forge``.

``WANDB_MODE=offline`` needs no account. Only the record is logged, without the command line, terminal output, code or
machine state.
"""

from __future__ import annotations

import os

import wandb

from halo_forge.report.tracking.base import PROJECT, TrackerRecord


def log(record: TrackerRecord) -> None:
    """Log the record's settings and metrics to its Weights & Biases run, which is created or resumed."""
    settings = wandb.Settings(
        console="off",
        silent=True,
        save_code=False,
        disable_git=True,
        x_disable_meta=True,
        x_disable_stats=True,
        x_disable_machine_info=True,
        x_save_requirements=False,
    )
    run = wandb.init(
        project=os.environ.get("WANDB_PROJECT", PROJECT),
        id=record.id,
        name=record.name,
        resume="allow",
        config=dict(record.settings),
        settings=settings,
    )
    run.log(dict(record.metrics), step=record.step)
    run.summary.update(dict(record.metrics))  # logging an earlier step again would not update it
    artifact = wandb.Artifact(f"result-{record.id}", type="result")
    artifact.add_file(record.file)
    run.log_artifact(artifact)
    run.finish()

"""Logs to Trackio, in the project ``TRACKIO_PROJECT`` or ``halo-forge``; locally unless ``TRACKIO_SPACE_ID`` is set."""

from __future__ import annotations

import os
import warnings

import trackio

from halo_forge.report.tracking.base import PROJECT, TrackerRecord

_FAILURE_WORDS = ("fail", "could not", "unable")  # a Trackio warning with one of these words reports a failure


def log(record: TrackerRecord) -> None:
    """Log the record. Raises `RuntimeError` if something was not delivered, about which Trackio itself only warns."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        trackio.init(
            project=os.environ.get("TRACKIO_PROJECT", PROJECT),
            name=f"{record.name}-{record.id}",  # Trackio identifies a run by its name
            resume="allow",
            config=dict(record.settings),
            embed=False,
            auto_log_gpu=False,
            auto_log_cpu=False,
        )
        trackio.log(dict(record.metrics), step=record.step)
        trackio.log_artifact(record.file, name=f"result-{record.id}", type="result")
        trackio.finish()
    for warning in caught:
        message = str(warning.message)
        if warning.category is UserWarning and any(word in message.lower() for word in _FAILURE_WORDS):
            raise RuntimeError(message)

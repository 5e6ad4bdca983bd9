"""Logs to TensorBoard, as event files in ``tensorboard/RUN`` beside the result.

TensorBoard cannot store other files, so the path of the result is logged instead.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

from tensorboard.compat.proto.event_pb2 import Event
from tensorboard.compat.proto.summary_pb2 import Summary
from tensorboard.plugins.hparams.summary_v2 import hparams_pb
from tensorboard.plugins.text.summary import text_pb
from tensorboard.summary.writer.record_writer import RecordWriter

from halo_forge.report.tracking.base import TrackerRecord

_FILE_VERSION = "brain.Event:2"  # the format version, with which every file starts


def log(record: TrackerRecord) -> None:
    """Log the record. A run is a folder, and each record is a file in it that is written atomically.

    The file is written here because TensorBoard's own writer reports no error when the disk is full.
    """
    folder = Path(record.folder, "tensorboard", f"{record.name}-{record.id}")
    folder.mkdir(parents=True, exist_ok=True)
    is_new = not any(folder.glob("*.tfevents.*"))
    path = folder / f"events.out.tfevents.{time.time_ns()}"
    temporary_path = path.with_name("unfinished")
    with temporary_path.open("wb") as file:
        writer = RecordWriter(file)
        for event in _events(record, is_new=is_new):
            event.wall_time = time.time()
            writer.write(event.SerializeToString())
    temporary_path.rename(path)


def _events(record: TrackerRecord, *, is_new: bool) -> Iterator[Event]:
    yield Event(file_version=_FILE_VERSION)
    if is_new:
        yield Event(summary=hparams_pb(dict(record.settings)))  # for the HPARAMS tab
        yield Event(summary=text_pb("settings", _settings_markdown(record)))
    scalars = (Summary.Value(tag=name, simple_value=value) for name, value in record.metrics.items())
    yield Event(step=record.step, summary=Summary(value=scalars))


def _settings_markdown(record: TrackerRecord) -> str:
    settings = {**record.settings, "result": record.file}
    cells = {name: " ".join(str(value).replace("|", "\\|").split()) for name, value in settings.items()}
    return "| setting | value |\n|---|---|\n" + "".join(f"| {name} | {cell} |\n" for name, cell in cells.items())

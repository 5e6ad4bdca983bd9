"""Estimates how long a local model will take, from the first samples of an earlier run of it on the same set."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path

from halo_forge.errors import HaloForgeError
from halo_forge.runs.from_model.model_request import ModelRequest
from halo_forge.runs.session.outputs import safe_name
from halo_forge.store import RunFiles, phase_spans, read_samples_file
from halo_forge.store.identity import stored_record
from halo_forge.store.record import RunRecord

_MIN_SAMPLES, _MAX_SAMPLES = 3, 200  # that are read of a run


def seconds_per_sample(request: ModelRequest, set_name: str) -> float | None:
    """The pace of this run so far, or else of another one at a default path; ``None`` if there is none."""
    wanted = _pace_settings(request.settings())
    for files in _runs_on(set_name, request.files):
        with suppress(HaloForgeError, OSError):
            record = stored_record(files)
            is_alike = record.model.name == request.name and record.problems.name == set_name
            if files == request.files or (is_alike and _pace_settings(record) == wanted):
                times = [judged.times for judged in islice(read_samples_file(files.samples), _MAX_SAMPLES)]
                timed = [one for one in times if one.generated_at is not None]
                if len(timed) >= _MIN_SAMPLES and (seconds := phase_spans(timed).generation_s):
                    return seconds / len(timed)
    return None


def _pace_settings(record: RunRecord) -> tuple[object, ...]:
    """The settings that most change the length of an answer."""
    sampling = record.sampling
    return bool(record.agent), sampling.max_tokens, sampling.think_budget, sampling.thinking, sampling.stop_after_code


def _runs_on(set_name: str, own: RunFiles) -> Iterator[RunFiles]:
    yield own
    results, name = Path("results"), safe_name(set_name)
    for record in (*results.glob(f"*{name}.run.json"), *results.glob(f"*/{name}/*.run.json")):
        with suppress(HaloForgeError):
            yield RunFiles.of(record.with_suffix("").with_suffix(".json"))

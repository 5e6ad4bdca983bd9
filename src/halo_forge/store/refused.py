"""Takes the samples that a server refused out of a run, so that they are generated again. Nothing is asked here.

An episode keeps its steps, and continues with the request that was refused. Its steps are stored before its sample is
removed, and a later try is removed before the try that it continues. So a kill in between loses nothing.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing

from halo_forge.store import files as disk
from halo_forge.store.files import RunFiles
from halo_forge.store.lines import decode_generated, decode_lines
from halo_forge.store.steps import StepLog
from halo_forge.types import Feedback, Sample, SampleKey


def refused_samples(files: RunFiles) -> Iterator[Sample]:
    """The refused samples of one try, judged or not. A sample may come twice."""
    for path in (files.samples, files.generated):
        for _, line in decode_lines(path, decode_generated):
            if line is not None and line.sample.refusal is not None:
                yield line.sample


def reopen_refused(files: RunFiles, problem_hashes: Mapping[str, str]) -> None:
    """Make the refused samples of a locked run missing again, with the tries that followed them."""
    refused: set[SampleKey] = set()
    with closing(StepLog(files.steps, lambda key: False)) as log:
        for sample in refused_samples(files):
            refused.add(sample.key)
            if sample.episode is not None:
                log.restore(sample.key, problem_hashes[sample.problem_id], sample.episode.steps)
    for feedback in Feedback:
        _remove_from_tries(files, feedback, 2, refused)
    _remove(files, refused)


def _remove_from_tries(files: RunFiles, feedback: Feedback, number: int, refused_before: set[SampleKey]) -> None:
    of_try = files.of_try(feedback, number)
    if of_try.run.exists():
        refused = refused_before | {sample.key for sample in refused_samples(of_try)}
        _remove_from_tries(files, feedback, number + 1, refused)
        _remove(of_try, refused)


def _remove(files: RunFiles, keys: set[SampleKey]) -> None:
    for path in (files.generated, files.samples):
        if keys and path.exists():
            lines = decode_lines(path, decode_generated)
            disk.atomic_write(path, (raw for raw, line in lines if line is None or line.sample.key not in keys))

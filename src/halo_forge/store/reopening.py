"""Takes samples out of a run, so that they are generated again: refused ones, and episodes at a raised step limit.

An episode keeps its steps, and continues with its next request. Its steps are stored before its sample is removed, and
a later try is removed before the try that it continues. So a kill in between loses nothing. Nothing is asked here.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import closing

from halo_forge.store import files as disk
from halo_forge.store.files import RunFiles
from halo_forge.store.lines import GeneratedSample, PhaseSpans, decode_generated, decode_lines
from halo_forge.store.steps import StepLog
from halo_forge.types import Feedback, Sample, SampleKey

Chooses = Callable[[Sample], bool]


def is_refused(sample: Sample) -> bool:
    """Whether a server kept refusing this answer, or the next step of this episode."""
    return sample.refusal is not None


def stored_samples(files: RunFiles, chooses: Chooses) -> Iterator[GeneratedSample]:
    """The chosen samples of one try, judged or not. A sample may come twice."""
    for path in (files.samples, files.generated):
        for _, line in decode_lines(path, decode_generated):
            if line is not None and chooses(line.sample):
                yield line


def reopen(files: RunFiles, problem_hashes: Mapping[str, str], chooses: Chooses) -> PhaseSpans:
    """Make the chosen samples of a locked run missing again, with the tries that followed them. Returns their times."""
    keys: set[SampleKey] = set()
    spans = PhaseSpans({}, {})
    with closing(StepLog(files.steps, lambda key: False)) as log:
        for one in stored_samples(files, chooses):
            sample = one.sample
            spans.add(one.times)
            if sample.episode is not None and sample.key not in keys:
                log.restore(sample.key, problem_hashes[sample.problem_id], sample.episode.steps)
            keys.add(sample.key)
    for feedback in Feedback:
        _remove_from_tries(files, feedback, 2, keys, chooses)
    _remove(files, keys)
    return spans


def _remove_from_tries(
    files: RunFiles, feedback: Feedback, number: int, removed_before: set[SampleKey], chooses: Chooses
) -> None:
    of_try = files.of_try(feedback, number)
    if of_try.run.exists():
        keys = removed_before | {one.sample.key for one in stored_samples(of_try, chooses)}
        _remove_from_tries(files, feedback, number + 1, keys, chooses)
        _remove(of_try, keys)


def _remove(files: RunFiles, keys: set[SampleKey]) -> None:
    for path in (files.generated, files.samples):
        if keys and path.exists():
            lines = decode_lines(path, decode_generated)
            disk.atomic_write(path, (raw for raw, line in lines if line is None or line.sample.key not in keys))

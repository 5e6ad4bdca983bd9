"""Removes samples from a run so that they are generated again: refused ones, and those at a limit that was raised.

An episode keeps its steps, and continues with its next request. A cut answer keeps its text, in ``x.cut.jsonl``. Both
are stored before the sample is removed, so nothing is lost if the process is killed in between.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import pairwise

from halo_forge.settings.values import MAX_TRIES
from halo_forge.store import files as disk
from halo_forge.store.files import RunFiles
from halo_forge.store.lines import (
    GeneratedSample,
    Times,
    decode_generated,
    decode_lines,
    encode_generated,
    intact_lines,
)
from halo_forge.store.record import RunRecord
from halo_forge.store.resume import peek
from halo_forge.store.steps import StepLog
from halo_forge.types import Feedback, Sample, SampleKey

type SampleFilter = Callable[[Sample], bool]
type StartOf = Callable[[Sample], Sample | None]  # the part of a sample from which it continues, if it does


def is_refused(sample: Sample) -> bool:
    """Whether a server kept refusing this answer, or the next step of this episode."""
    return sample.refusal is not None


def stored_samples(files: RunFiles, is_selected: SampleFilter) -> Iterator[GeneratedSample]:
    """The samples of one try that pass `is_selected`, judged or not. A sample may be yielded twice."""
    for path in (files.samples, files.generated):
        yield from (line for line in intact_lines(path, decode_generated) if is_selected(line.sample))


def reopen(files: RunFiles, run: RunRecord, is_selected: SampleFilter) -> list[Times]:
    """Remove the selected samples from each try of a locked run. Returns the known times of the first tries."""
    times: dict[SampleKey, Times] = {}
    with closing(StepLog(files.steps, is_finished=lambda key: False)) as log:
        for stored in stored_samples(files, is_selected):
            sample = stored.sample
            if sample.episode is not None and sample.key not in times:
                log.restore(sample.key, run.problems.hashes[sample.problem_id], sample.episode.finished_steps)
            times.setdefault(sample.key, stored.times)
    for try_files in files.of_all_tries():
        remove_samples(try_files, {stored.sample.key for stored in stored_samples(try_files, is_selected)})
    remove_samples(files, set(times))
    return [known for known in times.values() if known != Times()]


def read_cut(files: RunFiles) -> dict[SampleKey, Sample]:
    """The cut answers of one try. Some may have been finished since."""
    return {line.sample.key: line.sample for line in intact_lines(files.cut, decode_generated)}


def keep_cut(files: RunFiles, start_of: StartOf) -> None:
    """Store the starts of the answers that will continue, for each try of a locked run. `reopen` comes next."""
    for one in (files, *files.of_all_tries()):
        starts = (start_of(stored.sample) for stored in stored_samples(one, lambda _: True))
        write_cut(one, read_cut(one) | {start.key: start for start in starts if start is not None})


def write_cut(files: RunFiles, cut: dict[SampleKey, Sample]) -> None:
    if cut:
        disk.atomic_write(files.cut, (encode_generated(GeneratedSample(sample, Times())) for sample in cut.values()))
    elif files.cut.exists():
        disk.remove(files.cut)


def remove_orphaned_tries(files: RunFiles) -> None:
    """Remove each try of a locked run whose previous try is gone, since it would not continue the new answer."""
    for feedback in Feedback:
        for previous, later in pairwise([files, *(files.of_try(feedback, n) for n in range(2, MAX_TRIES + 1))]):
            if later.run.exists():
                before, after = peek(previous), peek(later)
                answered = before.judged | before.waiting
                remove_samples(later, set((after.judged | after.waiting) - answered))
                write_cut(later, {key: cut for key, cut in read_cut(later).items() if key in answered})


def remove_samples(files: RunFiles, keys: set[SampleKey]) -> None:
    """Remove these samples, and damaged lines: a result reads a later try even if this session never opens it."""

    def is_kept(line: GeneratedSample | None) -> bool:
        return line is not None and line.sample.key not in keys

    for path in (files.generated, files.samples):
        if not all(is_kept(line) for _, line in decode_lines(path, decode_generated)):
            disk.atomic_write(path, (raw for raw, line in decode_lines(path, decode_generated) if is_kept(line)))

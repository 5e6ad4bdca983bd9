"""Reads the later tries of a run's samples.

Each later try is stored like a run of its own (`RunFiles.of_try`), in which a sample keeps its problem and its index.
A stored try counts only if the try before it failed, which may change when the run is judged again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from halo_forge.store.files import RunFiles
from halo_forge.store.lines import JudgedSample, read_samples_file
from halo_forge.types import Feedback, Sample, SampleKey, SampleKeys, Turn


def read_tries(
    files: RunFiles, feedback: Feedback, tries: int, first_tries: Iterable[JudgedSample]
) -> Iterator[tuple[int, JudgedSample]]:
    """The samples of `first_tries` and then their later tries, each with the number of its try, up to `tries`.

    Raises `SampleFileError` if a file cannot be read.
    """
    judged = first_tries
    for number in range(1, tries + 1):
        failed = SampleKeys()
        for stored in judged:
            if stored.verdict.score == 0:
                failed.add(stored.sample.key)
            yield number, stored
        judged = _read_selected(files.of_try(feedback, number + 1), failed)


def with_histories(tries: Iterable[tuple[int, JudgedSample]]) -> Iterator[tuple[tuple[Turn, ...], JudgedSample]]:
    """Pair each try that `read_tries` yields with the earlier tries of the same sample."""
    latest: dict[SampleKey, tuple[tuple[Turn, ...], Sample]] = {}
    for number, stored in tries:
        history: tuple[Turn, ...] = ()
        if number > 1:
            older_turns, previous = latest[stored.sample.key]
            history = (*older_turns, Turn(previous.text, stored.sample.feedback or "", previous.finish_reason))
        latest[stored.sample.key] = history, stored.sample
        yield history, stored


def _read_selected(files: RunFiles, keys: SampleKeys) -> Iterator[JudgedSample]:
    if keys and files.samples.exists():
        yield from (stored for stored in read_samples_file(files.samples) if stored.sample.key in keys)

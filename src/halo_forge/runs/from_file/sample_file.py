"""Counts the samples of a file or folder, and detects changes to them while they are judged.

The samples are read twice, to count them and to judge them, because there are far too many to keep in memory. The size
and hash are therefore recorded with the count, and checked again when everything is judged. A file may grow in that
time, and only the counted samples are judged. A folder must not change.

When a run is resumed and the file still has the same hash, it is not counted again. If the hash differs, every sample
of the selected problems that has a verdict must still be in the file. An unscored one may be replaced.
"""

from __future__ import annotations

import hashlib
import os
import sys
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from halo_forge.answers.opened_thinking import Opening, OpeningEvidence, with_marked_thinking
from halo_forge.errors import SampleFileError
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.samples import SampleOptions, count_samples, fingerprint, read_samples
from halo_forge.store.lines import decode_judged, intact_lines
from halo_forge.types import Sample, SampleForm, SampleKey, thinking

_READ_BLOCK_BYTES = 1 << 20


class _FileStat(NamedTuple):
    inode: int
    size: int
    mtime_ns: int
    ctime_ns: int


@dataclass(frozen=True, slots=True)
class CountedSamples:
    """The state of a file or folder of samples when it was counted.

    Attributes:
        total: the number of samples.
        sha256: the hash of the bytes that the file had then, or the fingerprint of a folder.
        state: changes when the samples are written to. For a folder, it is a string: the fingerprint.
        opening: whether the samples show that they start inside their thinking.
    """

    path: str
    total: int
    sha256: str
    state: _FileStat | str
    opening: Opening | None = None

    @classmethod
    def count(
        cls, path: str, problems: ProblemSet, selection: ProblemSet | None = None, options: SampleOptions | None = None
    ) -> CountedSamples:
        """Count the samples at `path`, and record its size and hash. A shard of a `selection` may have none."""
        state = _state(path)
        if state is None and os.path.exists(path):
            raise SampleFileError(f"{path} is not a regular file, and it has to be read twice; copy it to one")
        evidence = OpeningEvidence()
        counts = count_samples(path, selection or problems, options, evidence)  # raises the error for a missing file
        total = sum(counts[problem.id] for problem in problems.problems)
        if state is None or _state(path) != state:
            raise SampleFileError(f"{path} is being written to; score it when it is complete, or score a copy")
        return cls(path, total, state if isinstance(state, str) else _hash(path, state.size), state, evidence.opening)

    @classmethod
    def counted_before(cls, path: str, sha256: str, total: int) -> CountedSamples | None:
        """The state from an earlier count; ``None`` if the hash is no longer `sha256`, or `path` is a folder."""
        with suppress(OSError):
            state = None if os.path.isdir(path) else _state(path)
            if isinstance(state, _FileStat) and _hash(path, state.size) == sha256 and _state(path) == state:
                return cls(path, total, sha256, state)
        return None

    def has_grown(self) -> bool:
        """Whether the file has grown since it was counted.

        Raises:
            SampleFileError: the counted samples have changed, so the verdicts match no version of the file.
        """
        before, now = self.state, _state(self.path)
        if now == before:
            return False
        if not isinstance(before, str) and isinstance(now, _FileStat) and _hash(self.path, before.size) == self.sha256:
            return now.size > before.size
        raise SampleFileError(
            f"{self.path} was changed or removed while it was judged; score it again, with [[--fresh]]"
        )


def changed_sample(
    path: str, problems: ProblemSet, judged: Path, options: SampleOptions | None = None
) -> SampleKey | None:
    """The key of a scored sample in the run's file `judged` that is missing or different in `path`, if any."""
    problem_ids = {problem.id for problem in problems.problems}
    judged_hashes = {
        (sys.intern(stored.sample.problem_id), stored.sample.index): _content_hash(stored.sample)
        for stored in intact_lines(judged, decode_judged)
        if stored.sample.problem_id in problem_ids and stored.verdict.score is not None
    }
    if not judged_hashes:
        return None
    for sample in read_samples(path, problems, options=options):
        content = _content_hash(sample)
        if judged_hashes.pop(sample.key, content) != content:
            return sample.key
    return next(iter(judged_hashes), None)  # a judged sample that the file no longer has


def _content_hash(sample: Sample) -> int:
    """Covers what a verdict or a number of the result depends on."""
    sample = with_marked_thinking(sample, None)
    marks = thinking.marks_of(sample.text)  # a stored sample may have got its start mark from us
    text = sample.text if marks is None else sample.text.removeprefix(marks.opening)
    tokens = sample.n_tokens, sample.prompt_tokens, sample.think_tokens
    form = SampleForm.SOLUTION if sample.form is SampleForm.PROGRAM else sample.form  # a stored sample may have either
    return hash((form, text, sample.finish_reason, tokens))


def _state(path: str) -> _FileStat | str | None:
    """What changes when samples are written to: a file's status, a folder's fingerprint, or ``None`` for neither."""
    if os.path.isdir(path):
        return fingerprint(path)
    if not os.path.isfile(path):
        return None
    status = os.stat(path)
    return _FileStat(status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns)


def _hash(path: str, size: int) -> str:
    digest = hashlib.sha256()
    with open(path, "rb") as file:
        while size and (block := file.read(min(_READ_BLOCK_BYTES, size))):
            digest.update(block)
            size -= len(block)
    return digest.hexdigest()

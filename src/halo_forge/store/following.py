"""Follows a run that another process may be writing, for its live views. It takes no lock, and writes nothing.

Each line is read once. Texts stay on disk: memory holds byte offsets, from which single samples are read when they are
wanted. An incomplete last line is left for the next time, and damaged lines are skipped.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import BinaryIO, NamedTuple

from halo_forge.store.files import RunFiles
from halo_forge.store.lines import BUFFER_BYTES, JudgedSample, decode_generated, decode_judged
from halo_forge.store.running import Pace, UnfinishedAnswers, decode_running
from halo_forge.store.steps import StepLine, decode_step
from halo_forge.types import Sample, SampleKey
from halo_forge.types.episode import EpisodeProgress, Step
from halo_forge.types.running import AnswerSoFar

_COMPARED_BYTES = 256  # compared to tell whether a file is still the one that was read


class Tail:
    """Reads the JSON lines that are appended to a file, like ``tail -f``. A missing file has no lines."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._offset = 0
        self._inode: int | None = None
        self._last_bytes = b""  # used to detect a replaced file

    def was_replaced(self) -> bool:
        """Whether the lines that were read are no longer the start of the file."""
        if not self._offset:
            return False
        try:
            with self._path.open("rb", buffering=0) as file:
                return not self._is_same_file(file)
        except FileNotFoundError:
            return True

    def new_lines[T](self, decode: Callable[[bytes], T]) -> Iterator[tuple[int, T]]:
        """The offset and value of each new line that is not damaged; none if the file `was_replaced`."""
        try:
            file = self._path.open("rb", BUFFER_BYTES)
        except FileNotFoundError:
            return
        with file:
            if self._offset and not self._is_same_file(file):
                return
            self._inode = os.fstat(file.fileno()).st_ino
            file.seek(self._offset)
            for raw in file:
                try:
                    line: T | None = decode(raw)
                except ValueError:
                    if not raw.endswith(b"\n"):  # it may still be completed
                        return
                    line = None
                start = self._offset
                self._offset += len(raw)
                self._last_bytes = raw[-_COMPARED_BYTES:]
                if line is not None:
                    yield start, line

    def _is_same_file(self, file: BinaryIO) -> bool:
        if os.fstat(file.fileno()).st_ino != self._inode:
            return False
        # File systems reuse inode numbers, so the content has to match too.
        file.seek(self._offset - len(self._last_bytes))
        return file.read(len(self._last_bytes)) == self._last_bytes


def line_at[T](path: Path, offset: int, decode: Callable[[bytes], T]) -> T | None:
    """The decoded line that starts at `offset`; ``None`` if there is no such line any more."""
    try:
        with path.open("rb") as file:
            file.seek(offset)
            return decode(file.readline())
    except (FileNotFoundError, ValueError):
        return None


class _StepSummary(NamedTuple):
    """A step of a running episode: the offset of its latest line, and the episode's totals up to this step."""

    offset: int
    tokens: int
    last_command: str | None


class StoreFollower:
    """Tracks the file offset of each sample of a run. Not thread-safe.

    A sample is in at most one of `judged`, `waiting` and `playing` (running episodes). Resuming a run may rewrite its
    samples, which invalidates all offsets: `is_outdated` then returns true, and the caller creates a new follower.

    Attributes:
        judged: the offset of each sample in ``x.samples.jsonl``, in the order of judging.
        waiting: the offset in ``x.generated.jsonl`` of each sample that waits for its verdict.
    """

    def __init__(self, files: RunFiles, covers: Callable[[SampleKey], bool] = lambda key: True) -> None:
        """Follow the samples that `covers` accepts. Nothing is read before `read_new`."""
        self.judged: dict[SampleKey, int] = {}
        self.waiting: dict[SampleKey, int] = {}
        self._files = files
        self._covers = covers
        self._episodes: dict[SampleKey, list[_StepSummary]] = {}
        self._samples = Tail(files.samples)
        self._generated = Tail(files.generated)
        self._steps = Tail(files.steps)
        self._running = Tail(files.running)
        self._unfinished = UnfinishedAnswers()

    def is_outdated(self) -> bool:
        """Whether samples that were read have been rewritten since."""
        return self._samples.was_replaced()

    def read_new(self) -> Iterator[JudgedSample]:
        """Yield the samples that were judged since the last call, and then update `waiting` and `playing`."""
        for offset, judged in self._samples.new_lines(decode_judged):
            key = judged.sample.key
            if key not in self.judged and self._covers(key):
                self.judged[key] = offset
                self.waiting.pop(key, None)
                self._episodes.pop(key, None)
                yield judged
        self._read_generated()
        self._read_steps()

    def _read_generated(self) -> None:
        if self._generated.was_replaced():
            self._generated = Tail(self._files.generated)
            self.waiting.clear()
            self._forget_steps()  # re-read the steps, since those of waiting samples were skipped
        for offset, line in self._generated.new_lines(decode_generated):
            key = line.sample.key
            if not line.sample.is_lost and self._lacks_answer(key):
                self.waiting[key] = offset
                self._episodes.pop(key, None)

    def _read_steps(self) -> None:
        if self._steps.was_replaced():
            self._forget_steps()
        for offset, line in self._steps.new_lines(decode_step):
            if self._lacks_answer((line.problem_id, line.index)):
                self._add_step(offset, line)

    def _forget_steps(self) -> None:
        self._steps = Tail(self._files.steps)
        self._episodes.clear()

    def _lacks_answer(self, key: SampleKey) -> bool:
        return key not in self.judged and key not in self.waiting and self._covers(key)

    def _add_step(self, offset: int, line: StepLine) -> None:
        key = line.problem_id, line.index
        earlier = self._episodes.get(key, [])[: line.number]  # a known step is replaced, and those after it are dropped
        if len(earlier) == line.number:  # otherwise a damaged line left a hole, so later steps are unusable
            _, tokens, command = earlier[-1] if earlier else (0, 0, None)
            summary = _StepSummary(offset, tokens + (line.step.n_tokens or 0), line.step.last_command or command)
            self._episodes[key] = [*earlier, summary]

    def read_writing(self) -> tuple[list[AnswerSoFar], Pace | None]:
        """Read the answers that the model has not finished, and the pace of the session that last wrote on them."""
        if self._running.was_replaced():
            self._running, self._unfinished = Tail(self._files.running), UnfinishedAnswers()
        for _, line in self._running.new_lines(decode_running):
            self._unfinished.add(line)
        answers = [answer for key, answer in self._unfinished.answers.items() if self._lacks_answer(key)]
        return answers, self._unfinished.pace

    @property
    def playing(self) -> dict[SampleKey, EpisodeProgress]:
        """The episodes that have a step and no ending, in the order in which they started."""
        return {
            key: EpisodeProgress(*key, len(steps), steps[-1].tokens, steps[-1].last_command)
            for key, steps in self._episodes.items()
        }

    def judged_sample(self, key: SampleKey) -> JudgedSample | None:
        """Read one sample of `judged` from disk; ``None`` if it is unknown or the file was rewritten."""
        line = line_at(self._files.samples, self.judged[key], decode_judged) if key in self.judged else None
        return line if line is not None and line.sample.key == key else None

    def waiting_sample(self, key: SampleKey) -> Sample | None:
        """Read one sample of `waiting` from disk; ``None`` if it is unknown or the file was rewritten."""
        line = line_at(self._files.generated, self.waiting[key], decode_generated) if key in self.waiting else None
        return line.sample if line is not None and line.sample.key == key else None

    def steps(self, key: SampleKey) -> tuple[Step, ...]:
        """Read the steps so far of an episode of `playing`. A call without an output has not ended yet."""
        steps = []
        for summary in self._episodes.get(key, ()):
            line = line_at(self._files.steps, summary.offset, decode_step)
            if line is None or (line.problem_id, line.index) != key:
                break
            steps.append(line.step)
        return tuple(steps)

"""``x.running.jsonl``: the answers that the model is still writing, for viewers and for the session after a stop.

Each line has what the answers have added since the line before. The file is rewritten with the whole answers when most
of it is outdated, and at the end of a session, which keeps only those that are worth continuing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path

from halo_forge.store import files as disk
from halo_forge.store.lines import Seconds, Times, decode_as, encode_line, intact_lines
from halo_forge.types import SampleKey
from halo_forge.types.running import AnswerSoFar, Changes

_MIN_REWRITE_BYTES = 2**20
_REWRITE_FACTOR = 4  # times the size at the last rewrite, so that all writes together stay linear in the texts


@dataclass(frozen=True, slots=True)
class Pace:
    """How a session is doing. `times` runs from the start of its generating until now.

    `outage_s` is for how long every request to its server has failed.
    """

    times: Times
    tokens_per_second: float | None = None
    seconds_left: Seconds | None = None
    outage_s: Seconds | None = None


@dataclass(frozen=True, slots=True)
class RunningLine:
    pace: Pace
    answers: tuple[AnswerSoFar, ...]
    ended: tuple[tuple[str, int], ...] = ()


decode_running = partial(decode_as, RunningLine)


class UnfinishedAnswers:
    """The state after some lines of the file."""

    def __init__(self, lines: Iterable[RunningLine] = ()) -> None:
        self.answers: dict[SampleKey, AnswerSoFar] = {}
        self.pace: Pace | None = None
        for line in lines:
            self.add(line)

    @classmethod
    def read(cls, path: Path) -> UnfinishedAnswers:
        return cls(intact_lines(path, decode_running))

    def add(self, line: RunningLine) -> None:
        self.pace = line.pace
        for key in line.ended:
            self.answers.pop(key, None)
        for growth in line.answers:
            if (whole := growth.after(self.answers.get(growth.key))) is not None:
                self.answers[growth.key] = whole

    @property
    def kept(self) -> dict[SampleKey, AnswerSoFar]:
        """The answers that are worth continuing."""
        return {key: answer for key, answer in self.answers.items() if answer.question is not None}


class RunningLog:
    """Writes the file of a locked run. Not thread-safe.

    Attributes:
        stopped: the answers that earlier sessions have kept.
    """

    def __init__(self, path: Path, has_answer: Callable[[SampleKey], bool]) -> None:
        self._path, self._has_answer = path, has_answer
        self._appender = disk.Appender(path)
        self._state = UnfinishedAnswers.read(path)
        self._rewrite_at = _MIN_REWRITE_BYTES
        self._is_behind = False  # whether a write has failed, so that the file lacks a part of `_state`
        self._keep_only_stopped()
        self.stopped = dict(self._state.answers)

    def add(self, changes: Changes, pace: Pace) -> None:
        has_outage = any(one is not None and one.outage_s is not None for one in (pace, self._state.pace))
        if not (changes.grown or changes.ended or has_outage):
            return
        line = RunningLine(pace, tuple(changes.grown), tuple(changes.ended))
        self._state.add(line)

        needs_rewrite, self._is_behind = self._is_behind, True
        if needs_rewrite or self._appender.append(_encode(line)) > self._rewrite_at:
            self._rewrite()
        self._is_behind = False

    def close(self) -> None:
        self._keep_only_stopped()

    def _keep_only_stopped(self) -> None:
        kept = self._state.kept.items()
        self._state.answers = {key: replace(one, is_stopped=True) for key, one in kept if not self._has_answer(key)}
        self._rewrite()

    def _rewrite(self) -> None:
        self._appender.close()
        answers = tuple(answer for key, answer in self._state.answers.items() if not self._has_answer(key))
        self._state.answers = {answer.key: answer for answer in answers}
        if not answers or self._state.pace is None:
            disk.remove(self._path)
            return

        content = _encode(RunningLine(self._state.pace, answers))
        disk.atomic_write(self._path, [content])
        self._rewrite_at = max(_MIN_REWRITE_BYTES, _REWRITE_FACTOR * len(content))


def rename_questions(path: Path, renamed: Mapping[str, str | None]) -> None:
    """Let the kept answers to these questions answer others. ``None`` gives an answer up. The run has to be locked."""
    state = UnfinishedAnswers.read(path)
    if state.pace is not None and any(answer.question in renamed for answer in state.kept.values()):
        answers = (replace(one, question=renamed.get(one.question or "", one.question)) for one in state.kept.values())
        disk.atomic_write(path, [_encode(RunningLine(state.pace, tuple(answers)))])


def _encode(line: RunningLine) -> bytes:
    return encode_line(asdict(line))

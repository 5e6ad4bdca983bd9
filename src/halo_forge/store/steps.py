"""Keeps the steps of unfinished episodes in ``x.steps.jsonl``, so that a resumed run does not pay for them again.

A step is appended when the model has replied, and again when its commands have run; the later line wins. A finished
episode is stored in its sample, and its lines are dropped from this file.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path

import msgspec

from halo_forge.advice import plain
from halo_forge.store import files as disk
from halo_forge.store.lines import decode_as, decode_lines, encode_line, intact_lines
from halo_forge.types import Anomaly, Problem, SampleKey
from halo_forge.types.episode import Step


@dataclass(frozen=True, slots=True)
class StepLine:
    """One line of the file: step `number` (from 0) of the episode for sample `index` of a problem."""

    problem_id: str
    index: int
    problem_hash: str
    number: int
    step: Step


def decode_step(raw: bytes) -> StepLine:
    """The content of a line. Raises `ValueError` if it is damaged."""
    return decode_as(StepLine, raw)


def _fits(line: StepLine, earlier: list[StepLine]) -> bool:
    """Whether a line starts an episode, or continues the `earlier` steps for the same version of the problem."""
    if line.number == 0:
        return True
    # After a damaged line, later steps are unusable. It may have held the outputs of the last step.
    if line.number > len(earlier) or line.problem_hash != earlier[-1].problem_hash:
        return False
    return line.number < len(earlier) or all(call.output is not None for call in earlier[-1].step.calls)


class StepLog:
    """The file of steps of a locked run. Safe to use from several threads at once."""

    def __init__(self, path: Path, is_finished: Callable[[SampleKey], bool]) -> None:
        """Read the steps of the episodes that are not finished."""
        self._path = path
        self._is_finished = is_finished
        self._appender = disk.Appender(path)
        self._lock = threading.Lock()
        self._is_closed = False
        disk.repair_tail(path, decode_step)
        self._stored: dict[SampleKey, list[StepLine]] = {}
        for line in intact_lines(path, decode_step):
            if not is_finished(key := (line.problem_id, line.index)):
                lines = self._stored.setdefault(key, [])
                if _fits(line, lines):
                    lines[line.number :] = [line]  # append it, or replace a known step and drop those after it

    def earlier(self, problem: Problem, index: int) -> tuple[Step, ...]:
        """The steps that earlier sessions have stored for an episode; none if its problem has changed since.

        They end before the first step whose prompt a server has cut, since the episode could get no verdict with it.
        """
        stored = self._stored.get((problem.id, index), ())
        lines = takewhile(lambda line: Anomaly.PROMPT_CUT not in line.step.anomalies, stored)
        return tuple(line.step for line in lines if line.problem_hash == problem.hash)

    def episodes(self, hashes: Mapping[str, str]) -> dict[SampleKey, tuple[Step, ...]]:
        """Like `earlier`, for all unfinished episodes of the problems with these hashes."""
        current = (key for key, lines in self._stored.items() if lines and lines[0].problem_hash == hashes.get(key[0]))
        return {key: tuple(line.step for line in self._stored[key]) for key in current}

    def add(self, problem: Problem, index: int, number: int, step: Step) -> None:
        """Store the step `number`, from 0, of an episode."""
        self._append(StepLine(problem.id, index, problem.hash, number, step))

    def restore(self, key: SampleKey, problem_hash: str, steps: Iterable[Step]) -> None:
        """Store the steps of an episode that had ended, so that the next session continues it."""
        for number, step in enumerate(steps):
            self._append(StepLine(*key, problem_hash, number, step))

    def _append(self, stored: StepLine) -> None:
        line = encode_line(msgspec.to_builtins(stored, enc_hook=plain))
        with self._lock:
            if not self._is_closed:  # a cancelled episode may outlive the run
                self._appender.append(line)

    def close(self) -> None:
        """Drop the lines of finished episodes, and the file if no line is left."""
        with self._lock:
            self._is_closed = True
            self._appender.close()
        lines = decode_lines(self._path, decode_step)
        kept = [raw for raw, line in lines if line is not None and not self._is_finished((line.problem_id, line.index))]
        if kept:
            disk.atomic_write(self._path, kept)
        else:
            disk.remove(self._path)

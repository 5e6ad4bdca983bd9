"""Makes a stored run follow the user's edits of its tasks, without losing an episode.

The episodes of an edited task move to ``x.shelf.jsonl``, without their verdicts. Those that answer the task's current
prompt come back at once, to be judged again. The others wait until the edit is undone. An episode is written to its new
place before it leaves the old one, so the process may be killed at any moment.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Set
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from functools import partial

import msgspec

from halo_forge.store import files as disk
from halo_forge.store.files import RunFiles
from halo_forge.store.identity import stored_record
from halo_forge.store.lines import (
    decode_as,
    decode_generated,
    encode_document,
    encode_generated,
    encode_line,
    intact_lines,
)
from halo_forge.store.record import ProblemsRecord, RunRecord
from halo_forge.store.reopening import remove_samples, stored_samples
from halo_forge.store.resume import StoredProgress, peek
from halo_forge.store.steps import StepLog
from halo_forge.types import SampleKey, SampleKeys
from halo_forge.types.episode import Ending, Step


@dataclass(frozen=True, slots=True)
class _Shelved:
    """One line of the file.

    Attributes:
        prompt, asked: the digests of `ProblemsRecord.prompts` and `ProblemsRecord.asked` that the episode answers.
        limits: the run's limits on steps and cost at that time.
        sample: a finished episode, as a line of ``x.generated.jsonl``.
        steps: those of an unfinished one.
    """

    problem_id: str
    index: int
    prompt: str
    asked: str | None
    limits: tuple[int | None, float | None]
    sample: str | None = None
    steps: tuple[Step, ...] = ()

    @property
    def key(self) -> SampleKey:
        return self.problem_id, self.index

    def answers(self, problems: ProblemsRecord) -> bool:
        is_asked_alike = self.asked is None or problems.asked.get(self.problem_id) in (None, self.asked)
        return is_asked_alike and problems.prompts.get(self.problem_id) == self.prompt


def after_edits(stored: RunRecord, requested: ProblemsRecord) -> RunRecord:
    """The `stored` record, with the `requested` hashes for the tasks in which only the edits differ."""
    there = stored.problems
    if not (edited := _edited(there, requested)):
        return stored

    def updated(old: Mapping[str, str], new: Mapping[str, str], ids: Set[str]) -> dict[str, str]:
        return {name: new.get(name, value) if name in ids else value for name, value in old.items()}

    problems = replace(
        there,
        hashes=updated(there.hashes, requested.hashes, edited),
        judged=updated(there.judged, requested.judged, edited),
        prompts=updated(there.prompts, requested.prompts, edited),
        forms=updated(there.forms, requested.forms, edited),
        asked=updated(there.asked, requested.asked, _reworded(there, requested)),
        unedited=there.unedited | {name: there.unedited_hash(name) for name in sorted(edited)},
    )
    return replace(stored, problems=problems)


def follow_edits(files: RunFiles, requested: ProblemsRecord, locks: ExitStack) -> None:
    """Bring the episodes and the record of a locked run into line with the `requested` edits."""
    run = stored_record(files)
    if edited := _edited(run.problems, requested):
        _shelve(files, run, edited)
        run = after_edits(run, requested)
        disk.atomic_write(files.run, [encode_document(run.to_json())], locks=locks)
    _restore(files, run)


def progress_after_edits(files: RunFiles, stored: ProblemsRecord, requested: ProblemsRecord) -> StoredProgress:
    """The samples that a run would have after `follow_edits`. Nothing is written."""
    progress = peek(files)
    edited, reworded = _edited(stored, requested), _reworded(stored, requested)
    restored = [line.key for line in _read(files) if line.sample and line.answers(requested)]
    if not edited and not restored:
        return progress

    judged = SampleKeys(key for key in progress.judged if key[0] not in edited)
    kept = (key for key in (*progress.judged, *progress.waiting) if key[0] not in reworded)
    return replace(progress, judged=judged, waiting=SampleKeys(key for key in (*kept, *restored) if key not in judged))


def _edited(stored: ProblemsRecord, requested: ProblemsRecord) -> set[str]:
    known = (stored.unedited.keys() | requested.unedited.keys()) & stored.prompts.keys() & requested.hashes.keys()
    changed = (name for name in known if stored.hashes.get(name) not in (None, requested.hashes[name]))
    return {name for name in changed if stored.unedited_hash(name) == requested.unedited_hash(name)}


def _reworded(stored: ProblemsRecord, requested: ProblemsRecord) -> set[str]:
    return {name for name in _edited(stored, requested) if stored.prompts[name] != requested.prompts[name]}


def _shelve(files: RunFiles, run: RunRecord, ids: Set[str]) -> None:
    def line_for(name: str, index: int) -> _Shelved:
        return _Shelved(name, index, run.problems.prompts[name], run.problems.asked.get(name), _limits(run))

    unfinished = StepLog(files.steps, is_finished=lambda key: key[0] not in ids).episodes(run.problems.hashes)
    lines = {key: replace(line_for(*key), steps=steps) for key, steps in unfinished.items()}
    samples = list(stored_samples(files, lambda sample: sample.problem_id in ids and not sample.is_lost))
    for stored in samples:
        text = encode_generated(replace(stored, times=stored.times.without_judging())).decode()
        lines[stored.sample.key] = replace(line_for(*stored.sample.key), sample=text)

    _write(files, [*_read(files), *lines.values()])
    StepLog(files.steps, is_finished=lambda key: key[0] in ids).close()
    remove_samples(files, {stored.sample.key for stored in samples})


def _restore(files: RunFiles, run: RunRecord) -> None:
    lines = list(_read(files))
    if not (current := {line.key: line for line in lines if line.answers(run.problems)}):
        return

    disk.repair_tail(files.generated, decode_generated)
    progress = peek(files)
    with closing(disk.Appender(files.generated)) as texts, closing(StepLog(files.steps, lambda key: False)) as log:
        for key, line in current.items():
            if key in progress.judged or key in progress.waiting:  # a killed session has left it in both places
                continue
            if steps := _steps_to_continue(line, run):
                log.restore(key, run.problems.hashes[line.problem_id], steps)
            elif line.sample is not None:
                texts.append(line.sample.encode())
    _write(files, (line for line in lines if not line.answers(run.problems)))


def _steps_to_continue(line: _Shelved, run: RunRecord) -> tuple[Step, ...]:
    """The steps of an episode that is unfinished, or that has ended at a limit which may have been raised since."""
    episode = None if line.sample is None else decode_generated(line.sample.encode()).sample.episode
    if episode and episode.ending in (Ending.STEP_LIMIT, Ending.COST_LIMIT) and line.limits != _limits(run):
        return tuple(episode.finished_steps)
    return line.steps


def _limits(run: RunRecord) -> tuple[int | None, float | None]:
    return run.agent.max_steps, run.agent.max_cost


def _read(files: RunFiles) -> Iterator[_Shelved]:
    return intact_lines(files.shelf, partial(decode_as, _Shelved))


def _write(files: RunFiles, lines: Iterable[_Shelved]) -> None:
    if encoded := [encode_line(msgspec.to_builtins(line)) for line in lines]:
        disk.atomic_write(files.shelf, encoded)
    else:
        disk.remove(files.shelf)

"""``x.shelf.jsonl``: where the answers to a changed problem wait, so that an edit loses none.

All work on a changed problem moves to the shelf, without its verdicts. What answers the problem's current prompt comes
back at once, to be judged again, and the rest waits until the edit is undone. A later try comes back only when it is
asked for with the same conversation, because new tests may give other feedback.

An answer is written to its new place before it leaves the old one, so the process may be killed at any moment.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Set
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain

import msgspec

from halo_forge.advice import plain
from halo_forge.settings.values import MAX_TRIES
from halo_forge.store import files as disk
from halo_forge.store.files import RunFiles
from halo_forge.store.lines import (
    GeneratedSample,
    Times,
    decode_as,
    decode_generated,
    encode_generated,
    encode_line,
    intact_lines,
)
from halo_forge.store.record import RunRecord
from halo_forge.store.reopening import read_cut, remove_samples, stored_samples, write_cut
from halo_forge.store.resume import peek
from halo_forge.store.steps import StepLog
from halo_forge.types import Feedback, FinishReason, Sample, SampleKey, SampleKeys, Turn
from halo_forge.types.episode import Ending, Step
from halo_forge.types.running import question_of

type _Histories = dict[SampleKey, tuple[Turn, ...]]


@dataclass(frozen=True, slots=True)
class _Shelved:
    """One line of the file.

    Attributes:
        prompt, asked: the digests of `ProblemsRecord.prompts` and `ProblemsRecord.asked` that it answers.
        limits: the run's limits on steps and cost at that time.
        token_limits: its limits on the tokens of the answer, of the thinking, and of the room for thinking.
        history: for a later try, the `question_of` its conversation.
        sample: a finished answer or episode, as a line of ``x.generated.jsonl``.
        is_cut: whether `sample` is only the start of an answer, which a higher limit was to finish.
        steps: those of an unfinished episode.
    """

    problem_id: str
    index: int
    prompt: str
    asked: str | None
    limits: tuple[int | None, float | None]
    token_limits: tuple[int | None, int | None, int | None] | None = None
    history: str | None = None
    sample: str | None = None
    is_cut: bool = False
    steps: tuple[Step, ...] = ()

    @classmethod
    def of(cls, key: SampleKey, run: RunRecord) -> _Shelved:
        prompt, asked = run.problems.prompts[key[0]], run.problems.asked.get(key[0])
        return cls(*key, prompt, asked, _limits(run), _token_limits(run))

    @property
    def key(self) -> SampleKey:
        return self.problem_id, self.index

    def stored(self) -> GeneratedSample | None:
        return None if self.sample is None else decode_generated(self.sample.encode())

    def holds_in(self, run: RunRecord) -> bool:
        """Whether it answers the run's prompt, and the run's token limit would have given the same answer."""
        is_asked_alike = self.asked is None or run.problems.asked.get(self.problem_id) in (None, self.asked)
        if not is_asked_alike or run.problems.prompts.get(self.problem_id) != self.prompt:
            return False
        if self.token_limits in (None, _token_limits(run)) or (stored := self.stored()) is None:
            return True

        # A run's limit can only have risen, but a budget for thinking may have changed either way.
        has_budget = run.sampling.think_budget is not None or self.token_limits[1] is not None
        return not has_budget and (self.is_cut or stored.sample.finish_reason is not FinishReason.LENGTH)


def shelve(files: RunFiles, run: RunRecord, ids: Set[str]) -> None:
    """Move all work on these problems to the shelves of a locked run. `run` has the digests that it answers."""
    for feedback in Feedback:
        _shelve_later_tries(files, feedback, run, ids)

    unfinished = StepLog(files.steps, is_finished=lambda key: key[0] not in ids).episodes(run.problems.hashes)
    episodes = (replace(_Shelved.of(key, run), steps=steps) for key, steps in unfinished.items())
    _write(files, chain(_read(files), _lines_of_answers(files, run, ids), episodes))
    StepLog(files.steps, is_finished=lambda key: key[0] in ids).close()
    _remove_answers(files, ids)


def _shelve_later_tries(files: RunFiles, feedback: Feedback, run: RunRecord, ids: Set[str]) -> None:
    tries = [one for number in range(2, MAX_TRIES + 1) if (one := files.of_try(feedback, number)).run.exists()]
    if not tries:
        return

    earlier = {stored.sample.key: stored.sample for stored, _ in _answers(files, ids)}
    histories: _Histories = dict.fromkeys(earlier, ())
    for one in tries:
        current = {stored.sample.key: stored.sample for stored, _ in _answers(one, ids) if stored.sample.key in earlier}
        histories = {key: (*histories[key], _turn(earlier[key], sample)) for key, sample in current.items()}
        lines = (line for line in _lines_of_answers(one, run, ids) if line.key in histories)
        _write(one, chain(_read(one), (replace(line, history=question_of("", histories[line.key])) for line in lines)))
        earlier = current

    for one in reversed(tries):  # a try's conversation can be read only while the tries before it are there
        _remove_answers(one, ids)


def _turn(earlier: Sample, later: Sample) -> Turn:
    return Turn(earlier.text, later.feedback or "", earlier.finish_reason)


def _answers(files: RunFiles, ids: Set[str]) -> Iterator[tuple[GeneratedSample, bool]]:
    """Each answer of one try to these problems, and whether it is only a start that was cut."""
    seen = SampleKeys()
    for stored in stored_samples(files, lambda sample: sample.problem_id in ids and not sample.is_lost):
        if seen.add_new(stored.sample.key):
            yield replace(stored, times=stored.times.without_judging()), False
    for key, start in read_cut(files).items():
        if key[0] in ids and key not in seen:
            yield GeneratedSample(start, Times()), True


def _lines_of_answers(files: RunFiles, run: RunRecord, ids: Set[str]) -> Iterator[_Shelved]:
    for stored, is_cut in _answers(files, ids):
        yield replace(_Shelved.of(stored.sample.key, run), sample=encode_generated(stored).decode(), is_cut=is_cut)


def _remove_answers(files: RunFiles, ids: Set[str]) -> None:
    remove_samples(files, {stored.sample.key for stored, is_cut in _answers(files, ids) if not is_cut})
    write_cut(files, {key: start for key, start in read_cut(files).items() if key[0] not in ids})


def restore(files: RunFiles, run: RunRecord) -> None:
    """Bring back the first tries that hold in a locked run."""
    _restore(files, run, lambda line: line.holds_in(run))


def restore_try(files: RunFiles, run: RunRecord, histories: Mapping[SampleKey, tuple[Turn, ...]]) -> None:
    """Bring back the answers of a later try that continue these conversations. `files` are those of that try."""

    def holds(line: _Shelved) -> bool:
        return line.key in histories and line.history == question_of("", histories[line.key]) and line.holds_in(run)

    _restore(files, run, holds)


def shelved_keys(files: RunFiles, run: RunRecord | None = None) -> SampleKeys:
    """The answers on the shelf, or only the finished ones that `restore` would bring back into `run`."""
    answers = (line for line in _read(files) if line.sample is not None)
    return SampleKeys(line.key for line in answers if run is None or (not line.is_cut and line.holds_in(run)))


def _restore(files: RunFiles, run: RunRecord, holds: Callable[[_Shelved], bool]) -> None:
    if not any(map(holds, _read(files))):
        return

    disk.repair_tail(files.generated, decode_generated)
    progress, cut = peek(files), read_cut(files)
    present = SampleKeys(progress.judged | progress.waiting)  # a killed session leaves an answer in both places
    with closing(disk.Appender(files.generated)) as texts, closing(StepLog(files.steps, lambda key: False)) as log:
        for line in filter(holds, _read(files)):
            stored = line.stored()
            if line.key in present:
                continue
            if steps := _steps_to_continue(line, stored, run):
                log.restore(line.key, run.problems.hashes[line.problem_id], steps)
            elif stored is not None and line.is_cut:
                cut[line.key] = stored.sample
            elif stored is not None:
                texts.append(encode_generated(stored))
                present.add(line.key)
    write_cut(files, cut)
    _write(files, (line for line in _read(files) if not holds(line)))


def _steps_to_continue(line: _Shelved, stored: GeneratedSample | None, run: RunRecord) -> tuple[Step, ...]:
    """The steps of an episode that is unfinished, or that has ended at a limit which may have been raised since."""
    episode = None if stored is None else stored.sample.episode
    if episode and episode.ending in (Ending.STEP_LIMIT, Ending.COST_LIMIT) and line.limits != _limits(run):
        return tuple(episode.finished_steps)
    return line.steps


def _limits(run: RunRecord) -> tuple[int | None, float | None]:
    return run.agent.max_steps, run.agent.max_cost


def _token_limits(run: RunRecord) -> tuple[int | None, int | None, int | None]:
    return run.sampling.max_tokens, run.sampling.think_budget, run.sampling.think_room


def _read(files: RunFiles) -> Iterator[_Shelved]:
    return intact_lines(files.shelf, partial(decode_as, _Shelved))


def _write(files: RunFiles, lines: Iterable[_Shelved]) -> None:
    disk.atomic_write(files.shelf, (encode_line(msgspec.to_builtins(line, enc_hook=plain)) for line in lines))
    if not disk.has_content(files.shelf):
        disk.remove(files.shelf)

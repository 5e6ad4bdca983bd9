"""Follows the files of one run for `halo-forge view`, whether the run is running or finished.

Only outcomes and file offsets stay in memory. The texts of a problem are read again when the page asks for them.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from halo_forge.errors import ResultFileError, quote_path
from halo_forge.problems.jsonl import StoredProblem
from halo_forge.report.content.running_text import STALL_S
from halo_forge.report.html.task_starts import READ_CHARS
from halo_forge.report.view.search import SearchTerm, searched_texts
from halo_forge.results.causes.naming import cause_of
from halo_forge.results.failure_facts import outline_of
from halo_forge.results.other_tools.harbor import stored_at
from halo_forge.results.reading.companion_files import (
    ResultEvidence,
    StoredAnswer,
    files_of_result,
    prompt_gaps,
    sample_gaps,
    scope_of,
)
from halo_forge.results.reading.find import load_results
from halo_forge.results.reading.run_state import files_of_run, state_of
from halo_forge.results.reading.unfinished import Restart, RunWatch, stamp_of
from halo_forge.results.reading.unjudged import UnjudgedEpisode, Writing, read_unjudged, read_writing
from halo_forge.results.schema import Result, RunState
from halo_forge.store import JudgedSample, RunFiles
from halo_forge.store.following import StoreFollower, Tail, line_at
from halo_forge.store.lines import decode_as, decode_judged
from halo_forge.types import Sample, SampleKey, Verdict
from halo_forge.types.episode import EpisodeProgress


class _Try:
    """The judged samples of one try, without their texts."""

    def __init__(self, files: RunFiles, store: StoreFollower) -> None:
        self.files = files
        self.store = store
        self.answers: dict[SampleKey, StoredAnswer] = {}


class RunReader:
    """Reads one run. Not thread-safe.

    Its methods describe the run as of the last `update`, and raise `ResultFileError` or `OSError` if it can't be read.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self._file = stored_at(path)
        self._files = files_of_result(path)
        self._stamp: object = None  # when this changes, the run is read again from its start
        self._state: RunState | None = None  # None if the run is finished
        self._watch: RunWatch | None = None  # follows the files of an unfinished run
        self._result: Result | None = None
        self._tries: list[_Try] = []  # the first try comes first; empty until the samples are read
        self._problems: dict[str, StoredProblem] = {}
        self._problem_offsets: dict[str, int] = {}
        # Cached episodes without a verdict, each with its progress at the time when it was read.
        self._unjudged: dict[SampleKey, tuple[EpisodeProgress | None, UnjudgedEpisode | None]] = {}

    def results_version(self, *, by_rounds: bool = False) -> object:
        """A value that changes with the run's state and with each new verdict. No file content is read.

        With `by_rounds`, the verdicts of a running run make no change until it has written its result.
        """
        files = self._files
        if by_rounds and self._current_state() is RunState.RUNNING:
            return stamp_of(self._file)
        samples = [files.samples, *sorted(files.tries.glob("*.samples.jsonl"))]
        return self._current_state(), [stamp_of(path) for path in (self._file, files.pending, files.problems, *samples)]

    def steps_version(self) -> object:
        """A value that changes with each new step of an episode, and as answers grow. No file content is read."""
        files = self._files
        running = [files.running, *sorted(files.tries.glob("*.running.jsonl"))]
        stamps = [stamp_of(path) for path in (files.steps, files.generated, *running)]

        # A stall changes no file, so its duration counts as a change.
        silent_s = time.time() - max((stamp[2] / 1e9 for stamp in stamps if stamp is not None), default=time.time())
        is_stalled = self._state is RunState.RUNNING and silent_s > STALL_S
        return stamps, is_stalled and int(silent_s)

    def _current_state(self) -> RunState | None:
        return None if files_of_run(self.path) is None else state_of(self._files)

    def update(self, *, samples: bool = True) -> None:
        """Read new data. With ``samples=False``, skip a finished run's samples, which its result does not need."""
        state = self._current_state()
        stamp = (state, stamp_of(self._file), stamp_of(self._files.problems))
        is_outdated = any(try_.store.is_outdated() for try_ in self._tries)
        if stamp != self._stamp or is_outdated:
            self._stamp = None  # so that the next update starts over too if `_start` raises
            self._start(state)
            self._stamp = stamp
        if self._watch is not None:
            self._follow(self._watch)
        elif samples and not self._tries:
            self._read_finished()
        self._follow_later_tries()

    def _start(self, state: RunState | None) -> None:
        self._state = state
        self._tries = []
        self._unjudged = {}
        self._watch = None if state is None else RunWatch(self._files)
        self._result = None

    def _follow(self, watch: RunWatch) -> None:
        if not self._tries:
            self._read_problems()
            self._tries = [_Try(self._files, watch.store)]
        for event in watch.read_new():
            if isinstance(event, Restart):
                self._tries = [_Try(self._files, watch.store)]
            else:
                self._add(self._tries[0], event)
        self._result = None

    def _read_finished(self) -> None:
        self._read_problems()
        scope = scope_of(self.result(), self._problems)
        first = _Try(self._files, StoreFollower(self._files, scope.has))
        for judged in first.store.read_new():
            self._add(first, judged)
        self._tries = [first]

    def _follow_later_tries(self) -> None:
        if len(self._tries) == 1 and self._files.tries.exists():
            result = self.result()
            later = (self._files.of_try(result.feedback, number) for number in range(2, result.max_tries + 1))
            self._tries += [_Try(files, StoreFollower(files)) for files in later]
        for later_try in self._tries[1:]:
            for judged in later_try.store.read_new():
                self._add(later_try, judged)

    def _add(self, try_: _Try, judged: JudgedSample) -> None:
        sample, verdict = judged.sample, judged.verdict
        outline = outline_of(sample, verdict, self._problems.get(sample.problem_id))
        slim_verdict = Verdict(*sample.key, verdict.outcome, verdict.compiled, cpu_s=verdict.cpu_s)
        cause = cause_of(sample, verdict)
        try_.answers[sample.key] = StoredAnswer(_without_texts(sample), slim_verdict, outline=outline, cause=cause)

    def _read_problems(self) -> None:
        self._problems = {}
        self._problem_offsets = {}
        for offset, stored in Tail(self._files.problems).new_lines(_decode_problem):
            preview = replace(stored, prompt=stored.prompt[:READ_CHARS])
            self._problems[stored.id] = replace(preview, tests=None, cases=(), original=None, reference=None)
            self._problem_offsets[stored.id] = offset

    def result(self) -> Result:
        """The result, or for an unfinished run the result so far."""
        if self._result is None:
            self._result = self._watch.result() if self._watch is not None else self._load()
        return self._result

    def _load(self) -> Result:
        results, notes = load_results([self.path], imports=True)
        if not results:
            raise ResultFileError("; ".join(notes) or f"{quote_path(str(self.path))} is no result")
        return results[0]

    def evidence(self) -> ResultEvidence:
        """All samples and problems, without their texts except the start of each prompt."""
        answers = tuple(self._with_later_tries(key) for key in self._tries[0].answers)
        gaps: list[str] = []
        if self._state is None:
            gaps += sample_gaps(self.result(), self._files, answers)
        gaps += prompt_gaps(self.result(), self._files, self._problems, answers)
        return ResultEvidence(answers, self._problems, tuple(gaps), self.unjudged())

    def _tries_of(self, key: SampleKey) -> Iterator[_Try]:
        """The tries of a sample. A stored try counts only if the previous try failed."""
        for try_ in self._tries:
            if key not in try_.answers:
                return
            yield try_
            if try_.answers[key].verdict.score != 0:  # it passed, or could not be judged
                return

    def _with_later_tries(self, key: SampleKey) -> StoredAnswer:
        first, *later = (try_.answers[key] for try_ in self._tries_of(key))
        return replace(first, later=tuple(later)) if later else first

    def unjudged(self) -> tuple[UnjudgedEpisode, ...]:
        """The episodes without a verdict, without their texts. Only those that have changed are read again."""
        store = self._tries[0].store
        progress: dict[SampleKey, EpisodeProgress | None] = {**store.playing, **dict.fromkeys(store.waiting)}
        cache, self._unjudged = self._unjudged, {}
        for key, current in progress.items():
            if key in cache and cache[key][0] == current:
                self._unjudged[key] = cache[key]
            else:
                full = self._read_unjudged(key)
                slim = None if full is None else replace(full, sample=_without_texts(full.sample))
                self._unjudged[key] = current, slim
        return tuple(episode for _, episode in self._unjudged.values() if episode is not None)

    def writing(self) -> Writing:
        return read_writing((try_.store for try_ in self._tries), self._state)

    def _read_unjudged(self, key: SampleKey) -> UnjudgedEpisode | None:
        if self._state is None:
            return None
        return read_unjudged(self._tries[0].store, key, self._state, self._problems.get(key[0]))

    def texts(self, problem: str) -> ResultEvidence:
        """One problem and its samples, with their whole texts."""
        answers = []
        for key in self._tries[0].answers:
            if key[0] == problem and (tries := list(self._read_tries(key))):
                answers.append(replace(tries[0], later=tuple(tries[1:])))
        unjudged = (self._read_unjudged(one.sample.key) for one in self.unjudged() if one.sample.problem_id == problem)
        offset = self._problem_offsets.get(problem)
        stored = None if offset is None else line_at(self._files.problems, offset, _decode_problem)
        problems = {} if stored is None or stored.id != problem else {problem: stored}
        return ResultEvidence(tuple(answers), problems, unjudged=tuple(filter(None, unjudged)))

    def _read_tries(self, key: SampleKey) -> Iterator[StoredAnswer]:
        for try_ in self._tries_of(key):
            if (judged := try_.store.judged_sample(key)) is None:
                return
            yield StoredAnswer(judged.sample, judged.verdict, outline=try_.answers[key].outline)

    def problems_with(self, term: SearchTerm) -> Iterable[str]:
        """The problems whose prompt contains a text."""
        return term.lines_with(self._files.problems, self._problem_offsets, lambda raw: [_decode_problem(raw).prompt])

    def samples_with(self, term: SearchTerm) -> Iterator[SampleKey]:
        """The samples that contain a text, in any of their tries."""
        for try_ in self._tries:
            keys = term.lines_with(try_.files.samples, try_.store.judged, _texts_of_line)
            yield from (key for key in keys if try_ in self._tries_of(key))
        for episode in self.unjudged():
            full = self._read_unjudged(episode.sample.key)
            if full is not None and term.is_in(searched_texts(full.sample)):
                yield full.sample.key

    def problem_ids(self) -> set[str]:
        """The ids of all problems that the run has, or has samples of."""
        keys = [*self._tries[0].answers, *self._unjudged]
        return {*self._problems, *(self.result().problems or {}), *(problem for problem, _ in keys)}


def changed_at(result: Path) -> float:
    """When a run last wrote one of its files, in Unix seconds."""
    result = stored_at(result)
    files = files_of_result(result)
    paths = (result, files.run, files.samples, files.steps)
    return max((path.stat().st_mtime for path in paths if path.exists()), default=0.0)


def started_at(result: Path) -> float:
    """When a run started its first sample, or else `changed_at`. File times change on copying or resuming."""
    with suppress(OSError, ValueError), files_of_result(result).samples.open("rb") as samples:
        times = decode_judged(samples.readline()).times
        if (started := times.generation_started_at or times.judging_started_at) is not None:
            return started
    return changed_at(result)


def _without_texts(sample: Sample) -> Sample:
    return Sample(*sample.key, text="", n_tokens=sample.n_tokens)


def _decode_problem(raw: bytes) -> StoredProblem:
    return decode_as(StoredProblem, raw)


def _texts_of_line(raw: bytes) -> Iterator[str | None]:
    judged = decode_judged(raw)
    return searched_texts(judged.sample, judged.verdict)

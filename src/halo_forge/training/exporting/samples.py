"""Selects the samples of results for an export, by RAFT's rules (`halo_forge.training.examples.select`).

A run stores its samples in the order in which they were judged. They are sorted by problem in a temporary SQLite file,
so memory holds only the kept samples of one problem, and a digest of each of its programs.
"""

from __future__ import annotations

import hashlib
import pickle
import re
import sqlite3
import threading
from collections import Counter
from collections.abc import Container, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from halo_forge.answers.extract.completions import reclassify_completion
from halo_forge.answers.extract.turn import without_special_tokens
from halo_forge.errors import StoreError, stop_if_cancelled
from halo_forge.models.base import SamplingSettings
from halo_forge.problems.checks.shown_tests import copies_shown_tests
from halo_forge.problems.vacuous import is_vacuous
from halo_forge.results.raft_run import Dropped
from halo_forge.results.reading.companion_files import files_of_result
from halo_forge.store import JudgedSample, Scope, read_samples_file
from halo_forge.store.tries import read_tries, with_histories
from halo_forge.training.examples.episodes import episode_conversations
from halo_forge.training.examples.select import DuplicateFilter, TrainingCandidate, normalised_program, random_key
from halo_forge.training.examples.tokenized import split_thinking
from halo_forge.training.exporting.sources import ResultSource, is_of_a_cycle
from halo_forge.training.exporting.spec import ExportSpec
from halo_forge.types import FinishReason, Problem, PromptStyle, Sample, SampleForm, SampleKey
from halo_forge.types.episode import Ending
from halo_forge.version import PROMPT_REVISION

_SCHEMA = """
PRAGMA journal_mode = OFF;
PRAGMA synchronous = OFF;
CREATE TABLE samples (problem TEXT, result INT, sample TEXT, try INT, rank BLOB, usable INT, failed INT, data BLOB);
CREATE INDEX in_order ON samples (problem, failed, try, rank);
CREATE INDEX by_sample ON samples (problem, result, sample, try);
"""
_USABLE_SQL = "SELECT rowid, result, sample, try FROM samples WHERE problem = ? AND usable"
_ACCEPTED_FIRST = f"{_USABLE_SQL} ORDER BY failed, try, rank"  # so that none is the duplicate of a failed one
_FIRST_TRIES_FIRST = f"{_USABLE_SQL} ORDER BY try, rank"
_TRIES_SQL = "SELECT try, data FROM samples WHERE problem = ? AND result = ? AND sample = ? AND try <= ? ORDER BY try"


@dataclass(frozen=True, slots=True)
class SelectedSample:
    """A selected sample.

    Attributes:
        problem: as the model saw it, with the sample's earlier tries.
        prompting: the run's settings that its prompts depend on.
    """

    problem: Problem
    sample: Sample
    passed: bool
    prompting: SamplingSettings


@dataclass(slots=True)
class SampleIndex:
    """The samples of some results, on disk and sorted by problem. Those that it leaves out are counted in `dropped`.

    Attributes:
        without_finish_reason: the number of selected samples with an unknown finish reason, such as imported ones.
        has_tools: whether a selected episode has tools.
        has_context: whether a selected sample has replies that are not to be learned.
        without_requests: the number of selected episodes of agent programs whose requests were not stored.
    """

    _database: sqlite3.Connection
    _spec: ExportSpec
    _dropped: Counter[str]
    _prompting: list[SamplingSettings] = field(default_factory=list)  # by result
    without_finish_reason: int = 0
    has_tools: bool = False
    has_context: bool = False
    without_requests: int = 0

    def add(self, source: ResultSource, allowed_hashes: Container[str], cancel: threading.Event) -> None:
        """Add all tries of a result's samples. Raises `ResultFileError` if they differ from its counts."""
        system_prompt = source.result.run_record.sampling.system_prompt
        revision = source.result.run_record.sampling.prompt_revision or PROMPT_REVISION
        style = PromptStyle(source.result.run_record.model.prompt_style or PromptStyle.AUTO)
        prompting = SamplingSettings(system_prompt=system_prompt, prompt_revision=revision, prompt_style=style)
        self._prompting.append(prompting)
        rows = self._rows(source, len(self._prompting) - 1, allowed_hashes, cancel)
        self._database.executemany("INSERT INTO samples VALUES (?, ?, ?, ?, ?, ?, ?, ?)", rows)

    def _rows(
        self, source: ResultSource, number: int, allowed_hashes: Container[str], cancel: threading.Event
    ) -> Iterator[tuple[object, ...]]:
        """A row of the table for each try in `source`, which is the result with this `number`."""
        result = source.result
        files = files_of_result(result)
        problems = {problem.id: problem for problem in source.problem_set.problems}
        is_cycle = is_of_a_cycle(result)
        scope, asked = result.scope(problems), Scope(problems, result.run_record.samples)
        counts = result.problems or {}
        verdicts = Counter[str]()  # of first tries, by problem id
        is_resumed = files.pending.exists()  # then newer verdicts may follow those that the result counts
        newer = set[SampleKey]()
        for attempt, judged in read_tries(files, result.feedback, result.max_tries, read_samples_file(files.samples)):
            stop_if_cancelled(cancel)
            sample = replace(judged.sample, token_ids=None)
            name = sample.problem_id
            if name not in problems and (name in counts or (source.only and not source.only.matches(name))):
                continue  # its problem is not selected
            if is_resumed and attempt == 1 and scope.has(sample.key) and verdicts[name] == counts[name].n:
                newer.add(sample.key)
            # A run that has ended early leaves answers out of its score, but their verdicts hold.
            is_of_result = asked.has(sample.key) and sample.key not in newer
            if not (name in problems if is_cycle else is_of_result):
                why = Dropped.NOT_JUDGED if judged.verdict.score is None else "stored, but not counted in its result"
                self._dropped[str(why)] += 1
                continue
            if attempt == 1 and is_of_result and scope.has(sample.key):
                verdicts[name] += judged.verdict.score is not None
            if (problem := problems[name]).hash not in allowed_hashes:
                self._dropped["of a problem whose pass can be forged"] += 1
                continue

            reason = _why_unusable(problem, judged, attempt, self._spec.format)
            if reason is not None:
                self._dropped[str(reason)] += 1  # but it is stored, because a later try has it in its prompt
            # The result's number stands in for the cycle, so that samples of different results get different ranks.
            candidate = TrainingCandidate(sample, judged.verdict, cycle=number + 1, of_base=False)
            rank = random_key(candidate, self._spec.seed)
            data = pickle.dumps(replace(judged, sample=sample))
            has_failed = not judged.verdict.passed
            yield problem.hash, number, str(sample.index), attempt, rank, reason is None, has_failed, data

    def _describe(self, answer: SelectedSample) -> None:
        """Update the attributes with a selected sample."""
        sample = answer.sample
        self.without_finish_reason += sample.finish_reason is FinishReason.UNKNOWN
        self.has_context |= bool(answer.problem.history)
        if sample.episode is None:
            return
        self.without_requests += sample.episode.lacks_requests
        for conversation in episode_conversations(sample.episode):
            self.has_tools |= bool(conversation.tools)
            context = conversation.messages[: conversation.answers[0]]  # it may have a program's few-shot example
            self.has_context |= any(message["role"] == "assistant" for message in context)

    def select(self, problem: Problem) -> None:
        """Keep at most ``--per-problem`` distinct accepted answers to a problem, and as many failed ones."""
        duplicates, surplus = DuplicateFilter(self._spec.per_problem), []
        for row, answer in self._usable(problem, _ACCEPTED_FIRST):
            digest = _program_digest(answer.problem, answer.sample)
            if (reason := duplicates.drops(problem.id, digest, group=answer.passed)) is None:
                self._describe(answer)
            else:
                self._dropped[str(reason)] += 1
                surplus.append([row])
        self._database.executemany("UPDATE samples SET usable = 0 WHERE rowid = ?", surplus)

    def selected(self, problem: Problem) -> list[SelectedSample]:
        """The answers that `select` has kept. First tries come first."""
        return [answer for _, answer in self._usable(problem, _FIRST_TRIES_FIRST)]

    def _usable(self, problem: Problem, query: str) -> Iterator[tuple[int, SelectedSample]]:
        """The usable answers to a problem, each with the id of its row."""
        for row, result, index, attempt in self._database.execute(query, [problem.hash]):
            tries = self._database.execute(_TRIES_SQL, [problem.hash, result, index, attempt])
            *_, (history, judged) = with_histories((number, pickle.loads(data)) for number, data in tries)
            prompting = self._prompting[result]
            yield row, SelectedSample(problem.in_try(history), judged.sample, judged.verdict.passed, prompting)


@contextmanager
def open_index(path: Path, spec: ExportSpec, dropped: Counter[str]) -> Iterator[SampleIndex]:
    """An empty index in the new file `path`. Raises `StoreError` if the disk is full."""
    try:
        with closing(sqlite3.connect(path)) as database:
            database.executescript(_SCHEMA)
            yield SampleIndex(database, spec, dropped)
    except sqlite3.OperationalError as error:
        raise StoreError(f"cannot write {path}: {error}; make room, or choose another [[--output]]") from error


def _why_unusable(problem: Problem, judged: JudgedSample, attempt: int, export_format: str) -> str | None:
    """Why a format cannot use a sample, regardless of the other samples; ``None`` if it can."""
    sample, verdict = judged.sample, judged.verdict
    if verdict.score is None or is_vacuous(problem):
        return Dropped.NOT_JUDGED
    if export_format == "sft" and not verdict.passed:
        return "failed"
    if verdict.passed and copies_shown_tests(problem, sample):
        return Dropped.LOOKS_UP_TESTS
    if sample.episode is not None:
        if export_format != "sft":  # DPO and KTO would put the output of its commands into the loss
            return "an episode, which only the format sft takes"
        is_whole = sample.episode.ending is Ending.FINISHED and episode_conversations(sample.episode)
        return None if is_whole else Dropped.CUT_OFF
    if sample.form is SampleForm.PATCH:
        return "a patch without the conversation that led to it"
    if sample.finish_reason not in (FinishReason.STOP, FinishReason.CODE, FinishReason.UNKNOWN):
        return Dropped.CUT_OFF
    if re.search("[\ud800-\udfff]", f"{sample.text}{sample.reasoning}"):  # now, so that it displaces no duplicate
        return "not valid Unicode"
    if export_format == "pairs" and attempt > 1:
        return "a later try, whose prompt no other answer has"
    answer = without_special_tokens(split_thinking(reclassify_completion(problem, sample))[1], problem.language)
    return None if answer.strip() else "empty"


def _program_digest(problem: Problem, sample: Sample) -> bytes:
    """Identifies a sample's program, or its text if it has none. An episode's program is its patch."""
    return hashlib.sha256(ascii(normalised_program(problem, sample) or sample.text).encode()).digest()

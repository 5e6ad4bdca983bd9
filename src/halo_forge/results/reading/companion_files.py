"""Reads the files next to a result ``x.json``, such as ``x.samples.jsonl`` and ``x.problems.jsonl``, for reports.

Missing files are not an error, because often only the result was copied from another machine. Each missing item is
described by a "gap": a sentence that the report shows to the reader.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from halo_forge._util.privacy import without_home
from halo_forge.errors import HaloForgeError, ResultFileError, SampleFileError, StoreError, quote_path
from halo_forge.problems.jsonl import StoredProblem
from halo_forge.results.causes.naming import cause_of
from halo_forge.results.failure_facts import EpisodeOutline, outline_of
from halo_forge.results.other_tools.trials import ImportedResult
from halo_forge.results.reading.unfinished import RunWatch
from halo_forge.results.reading.unjudged import UnjudgedEpisode, read_unjudged
from halo_forge.results.schema import Result
from halo_forge.results.shortening import shortened_answer
from halo_forge.results.tries import first_try, tries_of
from halo_forge.results.verdicts import Mismatch, first_mismatch
from halo_forge.store import RunFiles, Scope, read_samples_file
from halo_forge.store.identity import stored_record
from halo_forge.store.lines import decode_as, intact_lines
from halo_forge.store.pending import read_pending
from halo_forge.store.tries import read_tries
from halo_forge.types import Sample, SampleKey, Verdict

_MAX_ANSWER_CHARS = 64_000


@dataclass(frozen=True, slots=True)
class StoredAnswer:
    """A stored sample with its verdict, its `later` tries in order, its episode's `outline` and why it failed."""

    sample: Sample
    verdict: Verdict
    later: tuple[StoredAnswer, ...] = ()
    outline: EpisodeOutline | None = None
    cause: str | None = None


@dataclass(frozen=True, slots=True)
class ResultEvidence:
    """The stored samples and problems from which one result was computed.

    Attributes:
        answers: in any order. The end of long texts may be cut off.
        problems: by id.
        gaps: a sentence for each thing that is missing, with the reason.
        unjudged: the episodes of an unfinished run that have no verdict yet.
    """

    answers: tuple[StoredAnswer, ...] = ()
    problems: Mapping[str, StoredProblem] = field(default_factory=dict)
    gaps: tuple[str, ...] = ()
    unjudged: tuple[UnjudgedEpisode, ...] = ()


def files_of_result(result: Result | Path) -> RunFiles:
    """The files of a run, given its result, its result file or its file of samples. Backups are not paired."""
    path = str(result if isinstance(result, Path) else result.path).removesuffix(".samples.jsonl")
    if os.path.islink(path) and not os.path.exists(path.removesuffix(".json") + ".samples.jsonl"):
        path = os.path.realpath(path)  # such as "latest.json", whose other files are beside its target
    try:
        return RunFiles.of(Path(path))
    except StoreError:  # no run can have this name
        raise ResultFileError(f"{quote_path(path)} is not the result of a run, so it has no samples") from None


def with_stored_ids(result: Result) -> Result:
    """`result` with the ids in its run's files. Its own have ``~`` for the home directory, but the hashes are equal."""
    with suppress(HaloForgeError, OSError):  # often only the result was copied
        if result.problems and (hashes := stored_record(files_of_result(result)).problems.hashes):
            ids = {key: name for name, digest in hashes.items() for key in (digest, without_home(name))}
            problems = {ids.get(count.hash or name, name): count for name, count in result.problems.items()}
            return result.model_copy(update={"problems": problems})
    return result


def evidence_of(result: Result, *, max_chars: int = _MAX_ANSWER_CHARS) -> ResultEvidence:
    """The samples and problems that are stored beside `result`. Answers are shortened to about `max_chars`."""
    result = with_stored_ids(first_try(result))
    try:
        files = files_of_result(result)
    except ResultFileError as error:
        return ResultEvidence(gaps=(f"{error}.",))
    gaps: list[str] = []
    problems = stored_problems(files)
    if result.unfinished and (pending := read_pending(files.pending)):  # an earlier command may have had others
        problems = {facts.id: problems[facts.id] for facts in pending.problems if facts.id in problems}
    answers = tuple(_read_answers(files, result, problems, gaps, max_chars))
    if not gaps and result.unfinished is None:  # a running run may have added samples since
        gaps += sample_gaps(result, files, answers)
        if result.problems:  # a later run may have added problems
            answers = tuple(a for a in answers if a.sample.problem_id in result.problems or a.verdict.score is None)
    unjudged = tuple(_unjudged(files, result, problems))
    return ResultEvidence(answers, problems, (*gaps, *prompt_gaps(result, files, problems, answers)), unjudged)


def stored_problems(files: RunFiles) -> dict[str, StoredProblem]:
    """The problems that a run has stored, by id, as far as they can be read. `prompt_gaps` reports the others."""
    problems = intact_lines(files.problems, partial(decode_as, StoredProblem))
    with suppress(OSError):
        return {problem.id: problem for problem in problems}
    return {}


def scope_of(result: Result, stored_ids: Iterable[str]) -> Scope:
    """The samples that belong to a result. Its run may have more, if an earlier command asked for more."""
    problems = {*stored_ids, *(with_stored_ids(result).problems or {})}
    return Scope(problems, result.run_record.samples) if result.unfinished else result.scope(problems)


def stored_outlines(result: Result) -> Iterator[tuple[EpisodeOutline, Verdict]]:
    """The outline and the verdict of each episode that is stored beside `result`. No transcript is kept in memory."""
    with suppress(HaloForgeError):  # often only the result was copied
        files = files_of_result(result)
        problems = stored_problems(files)
        for judged in scope_of(result, stored_ids=()).of(read_samples_file(files.samples)):
            outline = outline_of(judged.sample, judged.verdict, problems.get(judged.sample.problem_id))
            if outline is not None:
                yield outline, judged.verdict


def prompt_gaps(result: Result, files: RunFiles, stored: Iterable[str], answers: Iterable[StoredAnswer]) -> list[str]:
    """A message if some `answers` have no `stored` problem, because the problems file is missing, cut or damaged."""
    lacking = {answer.sample.problem_id for answer in answers}.difference(stored)
    if lacking and not files.problems.exists():
        return [f"No prompts and no expected output: there is no {quote_path(files.problems.name)} beside the result."]
    # A file of samples also has the problems of earlier commands, and an extended run stores its new ones at its end.
    if lacking and not result.path.endswith(".samples.jsonl") and result.unfinished is None:
        return [f"Not all prompts: {len(lacking)} cannot be read from {quote_path(files.problems.name)}."]
    return []


def joined_id(benchmark: str, problem: str) -> str:
    """A problem's id prefixed with its benchmark, which keeps it unique when several benchmarks are combined."""
    return f"{benchmark}: {problem}"


def joined_evidence(results: Mapping[str, Result], read: Callable[[Result], ResultEvidence]) -> ResultEvidence:
    """The combined samples and problems of one model's results. `results` maps each benchmark to its result."""
    answers, gaps, unjudged = [], [], []
    problems: dict[str, StoredProblem] = {}
    for benchmark, result in results.items():
        evidence = read(result)
        answers += [replace(answer, sample=_with_joined_id(benchmark, answer.sample)) for answer in evidence.answers]
        problems |= {joined_id(benchmark, problem.id): problem for problem in evidence.problems.values()}
        gaps += [f"{benchmark}: {gap}" for gap in evidence.gaps]
        unjudged += [replace(item, sample=_with_joined_id(benchmark, item.sample)) for item in evidence.unjudged]
    return ResultEvidence(tuple(answers), problems, tuple(gaps), tuple(unjudged))


def _with_joined_id(benchmark: str, sample: Sample) -> Sample:
    return replace(sample, problem_id=joined_id(benchmark, sample.problem_id))


def sample_gaps(result: Result, files: RunFiles, answers: tuple[StoredAnswer, ...]) -> Iterator[str]:
    """Yield messages if a finished run's samples are missing or do not match its counts, as after a partial copy."""
    if isinstance(result, ImportedResult):
        yield "No samples: only rewards are read from another tool's run, and that tool shows its transcripts."
        return
    if not files.samples.exists() and ".jsonl" in files.result.suffixes and not result.run_record.is_ours:
        yield f"No samples: only verdicts are read from {quote_path(files.result.name)}; benchmark score keeps answers."
        return
    if not files.samples.exists():
        yield f"No samples: there is no {quote_path(files.samples.name)} beside the result."
        return

    tries = (numbered for answer in answers for numbered in enumerate((answer, *answer.later), 1))
    verdicts = ((number, one.sample.key, one.verdict.outcome) for number, one in tries)
    if mismatch := first_mismatch(with_stored_ids(result), files, verdicts):
        mismatch = replace(mismatch, file=quote_path(os.path.relpath(mismatch.file, files.result.parent)))
        lacks_tries = mismatch.try_number > 1 and mismatch.found < mismatch.counted
        what = "Not all later tries" if lacks_tries else "The samples do not belong to this result"
        yield f"{what}: it {mismatch}."


def verdict_mismatch(result: Result) -> Mismatch | None:
    """How the verdicts beside a result differ from those that it counts. May raise `SampleFileError`."""
    result, files = with_stored_ids(result), files_of_result(result)
    verdicts = ((number, one.sample.key, one.verdict.outcome) for number, one in tries_of(result, files))
    return first_mismatch(result, files, verdicts)


def has_its_verdicts(result: Result) -> bool:
    """Whether the files beside a result are intact, and have the verdicts of all its tries."""
    with suppress(SampleFileError):
        return verdict_mismatch(result) is None
    return False


def _read_answers(
    files: RunFiles, result: Result, problems: Mapping[str, StoredProblem], gaps: list[str], max_chars: int
) -> Iterable[StoredAnswer]:
    if not files.samples.exists():
        return ()
    answers: dict[SampleKey, StoredAnswer] = {}
    try:
        first_tries = scope_of(result, problems).of(read_samples_file(files.samples))
        for try_number, judged in read_tries(files, result.feedback, result.max_tries, first_tries):
            sample = judged.sample
            outline = outline_of(sample, judged.verdict, problems.get(sample.problem_id))
            language = getattr(problems.get(sample.problem_id), "language", None)
            shortened = replace(sample, text=shortened_answer(sample.text, sample.form, max_chars, language))
            answer = StoredAnswer(shortened, judged.verdict, outline=outline, cause=cause_of(sample, judged.verdict))
            if try_number > 1:  # append it to the first try, which was read earlier
                answer = replace(answers[sample.key], later=(*answers[sample.key].later, answer))
            answers[sample.key] = answer
    except SampleFileError as error:
        gaps.append(f"Not all samples: {error}.")
    return answers.values()


def _unjudged(files: RunFiles, result: Result, problems: Mapping[str, StoredProblem]) -> Iterator[UnjudgedEpisode]:
    progress = result.unfinished
    if progress is None or not (progress.playing or progress.waiting) or not files.steps.exists():
        return
    watch = RunWatch(files)
    watch.update()
    for key in (*watch.store.playing, *watch.store.waiting):  # (problem id, sample index)
        if (episode := read_unjudged(watch.store, key, progress.state, problems.get(key[0]))) is not None:
            yield episode

"""Reads the samples and problems that are stored beside a result file.

Missing files are not an error, because often only the result was copied from another machine. They are listed as gaps.

The classes are plain frozen data, as in `halo_forge.types`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from halo_forge._util.files import Source, open_file, read_records
from halo_forge._util.truncate import truncate
from halo_forge.errors import HaloForgeError, ResultFileError, SampleFileError, quote_path
from halo_forge.problems.jsonl import StoredProblem, parse_stored
from halo_forge.result import Result
from halo_forge.results.tries import first_try
from halo_forge.store import RunFiles, Scope, read_samples_file
from halo_forge.store.tries import read_tries
from halo_forge.types import Outcome, Sample, SampleKey, Verdict


@dataclass(frozen=True, slots=True)
class StoredAnswer:
    """A stored sample with its verdict, and its `later` tries in order."""

    sample: Sample
    verdict: Verdict
    later: tuple[StoredAnswer, ...] = ()


Answer = StoredAnswer  # the released name


@dataclass(frozen=True, slots=True)
class ResultEvidence:
    """The stored samples and problems from which one result was computed.

    Attributes:
        answers: in any order. The end of long texts may be cut off, see `halo_forge.problems.jsonl.CUT`.
        tasks: the problems by id.
        gaps: a sentence for each thing that is missing, with the reason.
    """

    answers: tuple[StoredAnswer, ...] = ()
    tasks: Mapping[str, StoredProblem] = field(default_factory=dict)
    gaps: tuple[str, ...] = ()


Evidence = ResultEvidence  # the released name


_SAMPLES = ".samples.jsonl"
_LONGEST_TEXT = 64_000  # characters of an answer; nobody reads more


def evidence_of(result: Result) -> ResultEvidence:
    """The samples and problems that are stored beside `result`."""
    result = first_try(result)
    try:
        files = RunFiles.of(Path(result.path.removesuffix(_SAMPLES)))
    except HaloForgeError:
        return ResultEvidence(gaps=(f"{quote_path(result.path)} is not the result of a run, so it has no samples.",))
    gaps: list[str] = []
    missing: list[str] = []
    tasks = stored_problems(files, missing)
    samples = result.run.get("samples")
    problems = {*tasks, *({} if result.problems is None else result.problems)}
    # The run may have more samples than the result counts, if an earlier command asked for more.
    scope = Scope(problems, samples if type(samples) is int else None) if problems else None
    answers = tuple(_answers(files, result, scope, gaps))
    if answers and not gaps and result.unfinished is None:  # a running run has more samples by now
        gaps += _mismatch(result, answers)
    return ResultEvidence(answers, tasks, (*gaps, *missing)) if answers else ResultEvidence(gaps=tuple(gaps))


def stored_problems(files: RunFiles, gaps: list[str]) -> dict[str, StoredProblem]:
    """The problems that a run has stored, by id. A sentence is added to `gaps` if some are missing."""
    return {task.id: task for task in _tasks(files.problems, gaps)}


def joined_id(benchmark: str, problem: str) -> str:
    """A problem's id prefixed with its benchmark, which keeps it unique when several benchmarks are combined."""
    return f"{benchmark}: {problem}"


def joined_evidence(results: Mapping[str, Result]) -> ResultEvidence:
    """The combined samples and problems of one model's results. `results` maps each benchmark to its result."""
    parts = {benchmark: evidence_of(result) for benchmark, result in results.items()}
    return ResultEvidence(
        tuple(
            replace(one, sample=replace(one.sample, problem_id=joined_id(name, one.sample.problem_id)))
            for name, part in parts.items()
            for one in part.answers
        ),
        {joined_id(name, problem): task for name, part in parts.items() for problem, task in part.tasks.items()},
        tuple(f"{name}: {gap}" for name, part in parts.items() for gap in part.gaps),
    )


def _mismatch(result: Result, answers: tuple[StoredAnswer, ...]) -> Iterator[str]:
    """Yield a message if the samples do not match the result's counts, for example if only one file was copied."""
    judged = Counter(a.sample.problem_id for a in answers if a.verdict.outcome is not Outcome.JUDGE_ERROR)
    passed = Counter(a.sample.problem_id for a in answers if a.verdict.passed)
    counts = {} if result.problems is None else result.problems
    other = sum((judged[name], passed[name]) != (count.n, count.c) for name, count in counts.items())
    if other:
        yield f"The samples do not belong to this result: the counts of {other} of {len(counts)} problems differ."


def _answers(files: RunFiles, result: Result, scope: Scope | None, gaps: list[str]) -> Iterable[StoredAnswer]:
    if not files.samples.exists():
        gaps.append(f"No samples: there is no {quote_path(files.samples.name)} beside the result.")
        return ()
    answers: dict[SampleKey, StoredAnswer] = {}
    try:
        first = read_samples_file(files.samples)
        for number, judged in read_tries(
            files, result.feedback, result.most_tries, first if scope is None else scope.of(first)
        ):
            sample = judged.sample
            answer = StoredAnswer(replace(sample, text=truncate(sample.text, _LONGEST_TEXT)), judged.verdict)
            if number > 1:
                answer = replace(answers[sample.key], later=(*answers[sample.key].later, answer))
            answers[sample.key] = answer
    except SampleFileError as error:
        gaps.append(f"Not all samples: {error}.")
    if any(later.samples for later in result.later_tries.values()) and not files.tries.exists():
        gaps.append(f"No later tries: there is no {quote_path(files.tries.name)} beside the result.")
    return answers.values()


def _tasks(path: Path, gaps: list[str]) -> Iterator[StoredProblem]:
    if not path.exists():
        gaps.append(f"No prompts and no expected output: there is no {quote_path(path.name)} beside the result.")
        return
    source = Source(str(path), ResultFileError)
    try:
        with open_file(str(path), source) as stream:
            for record in read_records(stream, source):
                yield parse_stored(record.data)
    except (ResultFileError, ValueError) as error:
        gaps.append(f"Not all prompts: {error}.")

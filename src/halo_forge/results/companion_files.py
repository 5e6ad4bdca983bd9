"""Reads the files next to a result ``x.json``, such as ``x.samples.jsonl`` and ``x.problems.jsonl``, for reports.

Missing files are not an error, because often only the result was copied from another machine. Each missing item is
described by a "gap": a sentence that the report shows to the reader.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from halo_forge._util.files import Source, open_file, read_records
from halo_forge._util.truncate import truncate
from halo_forge.errors import HaloForgeError, ResultFileError, SampleFileError, StoreError, quote_path
from halo_forge.problems.jsonl import StoredProblem, parse_stored
from halo_forge.results.failure_facts import EpisodeOutline, outline_of
from halo_forge.results.schema import Result
from halo_forge.results.tries import first_try
from halo_forge.results.unfinished import RunWatch
from halo_forge.results.unjudged import UnjudgedEpisode, read_unjudged
from halo_forge.store import RunFiles, Scope, read_samples_file
from halo_forge.store.identity import read_identity
from halo_forge.store.lines import read_lines
from halo_forge.store.tries import read_tries
from halo_forge.types import Outcome, Sample, SampleKey, Verdict


@dataclass(frozen=True, slots=True)
class StoredAnswer:
    """A stored sample with its verdict, its `later` tries in order, and the `outline` of its episode."""

    sample: Sample
    verdict: Verdict
    later: tuple[StoredAnswer, ...] = ()
    outline: EpisodeOutline | None = None


Answer = StoredAnswer  # alias for the name in earlier releases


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

    @property
    def tasks(self) -> Mapping[str, StoredProblem]:
        """The released name of `problems`."""
        return self.problems


Evidence = ResultEvidence  # alias for the name in earlier releases


_MAX_ANSWER_CHARS = 64_000  # longer answers are truncated to this many characters


def files_of_result(result: Result | Path) -> RunFiles:
    """The files of a run, given its result, its result file or its file of samples. Backups are not paired."""
    path = str(result) if isinstance(result, Path) else result.path
    try:
        return RunFiles.of(Path(path.removesuffix(".samples.jsonl")))
    except StoreError:  # no run can have this name
        raise ResultFileError(f"{quote_path(path)} is not the result of a run, so it has no samples") from None


def with_stored_ids(result: Result) -> Result:
    """`result` with the ids in its run's files. Its own have ``~`` for the home directory, but the hashes are equal."""
    with suppress(HaloForgeError, OSError):  # often only the result was copied
        match read_identity(files_of_result(result)):
            case {"problems": {"hashes": dict(hashes)}} if result.problems:
                ids = {digest: name for name, digest in hashes.items()}
                problems = {ids.get(count.hash, name): count for name, count in result.problems.items()}
                return result.model_copy(update={"problems": problems})
    return result


def evidence_of(result: Result) -> ResultEvidence:
    """The samples and problems that are stored beside `result`."""
    result = first_try(result)
    try:
        files = files_of_result(result)
    except ResultFileError as error:
        return ResultEvidence(gaps=(f"{error}.",))
    gaps: list[str] = []
    problem_gaps: list[str] = []
    problems = stored_problems(files, problem_gaps)
    answers = tuple(_read_answers(files, result, problems, gaps))
    if not gaps and result.unfinished is None:  # a running run may have added samples since
        gaps += sample_gaps(result, files, answers)
    unjudged = tuple(_unjudged(files, result, problems))
    if not answers and not unjudged:
        return ResultEvidence(gaps=tuple(gaps))
    return ResultEvidence(answers, problems, (*gaps, *problem_gaps), unjudged)


def stored_problems(files: RunFiles, gaps: list[str]) -> dict[str, StoredProblem]:
    """The problems that a run has stored, by id. A sentence is added to `gaps` if some are missing."""
    if not files.problems.exists():
        gaps.append(no_prompts_message(files))
        return {}
    problems = {}
    source = Source(str(files.problems), ResultFileError)
    try:
        with open_file(source.name, source) as stream:
            for record in read_records(stream, source):
                problem = parse_stored(record.data)
                problems[problem.id] = problem
    except (ResultFileError, ValueError) as error:
        gaps.append(f"Not all prompts: {error}.")
    return problems


def scope_of(result: Result, stored_ids: Iterable[str]) -> Scope | None:
    """The samples that belong to a result. Its run may have more, if an earlier command asked for more."""
    samples = result.run.get("samples")
    problems = {*stored_ids, *(result.problems or {})}
    return Scope(problems, samples if type(samples) is int else None) if problems else None


def stored_outlines(result: Result) -> Iterator[tuple[EpisodeOutline, Verdict]]:
    """The outline and the verdict of each episode that is stored beside `result`. No transcript is kept in memory."""
    with suppress(HaloForgeError):  # often only the result was copied
        files = files_of_result(result)
        problems = stored_problems(files, gaps=[])
        scope = scope_of(with_stored_ids(result), stored_ids=())
        for judged in () if scope is None else scope.of(read_samples_file(files.samples)):
            outline = outline_of(judged.sample, judged.verdict, problems.get(judged.sample.problem_id))
            if outline is not None:
                yield outline, judged.verdict


def no_prompts_message(files: RunFiles) -> str:
    """The message for a result whose problems file is missing."""
    return f"No prompts and no expected output: there is no {quote_path(files.problems.name)} beside the result."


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
    if not files.samples.exists():
        yield f"No samples: there is no {quote_path(files.samples.name)} beside the result."
        return
    judged = Counter(a.sample.problem_id for a in answers if a.verdict.outcome is not Outcome.JUDGE_ERROR)
    passed = Counter(a.sample.problem_id for a in answers if a.verdict.passed)
    counts = with_stored_ids(result).problems or {}
    differing = sum((judged[name], passed[name]) != (count.n, count.c) for name, count in counts.items())
    if differing:
        yield f"The samples do not belong to this result: the counts of {differing} of {len(counts)} problems differ."
    found = sum(len(answer.later) for answer in answers)
    count = sum(later.samples + later.unscored for later in result.later_tries.values())
    if not differing and found < count:
        yield f"Not all later tries: {quote_path(files.tries.name)} has {found} of the {count} that the result counts."


def lacks_tries(result: Result, files: RunFiles) -> bool:
    """Whether the result counts more later tries than their files have whole lines, as after a partial copy."""
    paths = (files.of_try(result.feedback, number).samples for number in result.later_tries)
    found = sum(line.endswith(b"\n") for path in paths if path.exists() for line in read_lines(path))
    return found < sum(later.samples + later.unscored for later in result.later_tries.values())


def _read_answers(
    files: RunFiles, result: Result, problems: Mapping[str, StoredProblem], gaps: list[str]
) -> Iterable[StoredAnswer]:
    if not files.samples.exists():
        return ()
    scope = scope_of(result, problems)
    answers: dict[SampleKey, StoredAnswer] = {}
    try:
        first_tries = read_samples_file(files.samples)
        in_scope = first_tries if scope is None else scope.of(first_tries)
        for try_number, judged in read_tries(files, result.feedback, result.max_tries, in_scope):
            sample = judged.sample
            outline = outline_of(sample, judged.verdict, problems.get(sample.problem_id))
            shortened = replace(sample, text=truncate(sample.text, _MAX_ANSWER_CHARS))
            answer = StoredAnswer(shortened, judged.verdict, outline=outline)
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

"""Recognises the problems of a run stored by an earlier version, which may have read the same file differently.

A bug fix in a problem loader may change a problem's id, or find tests that were overlooked before. The stored answers
still belong to that problem, so they are kept and judged again. This module tells that case apart from a user who
selected different problems.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from halo_forge.errors import UserError
from halo_forge.legacy.runs import FIRST_FORMAT
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.problems.base import problems_hash
from halo_forge.problems.cases.apps_notation import apps_readings, with_apps_readings
from halo_forge.problems.records.fields import is_prose
from halo_forge.problems.records.judging import preamble_for
from halo_forge.problems.sets.humaneval import IMPLICIT_USING
from halo_forge.runs.resuming.digests import single_reading_digests, verdict_digest
from halo_forge.runs.resuming.identity import (
    problem_hashes,
    prompt_hash,
)
from halo_forge.runs.spec import RunSpec
from halo_forge.solvers.naming import hint_for
from halo_forge.store import RunFiles
from halo_forge.store.lines import decode_judged, intact_lines
from halo_forge.store.record import ProblemsRecord, RunRecord
from halo_forge.store.resume import peek
from halo_forge.types import Language, Problem, TestStyle
from halo_forge.types.problem import OtherReading

_JUDGE_OF_1_5 = 15
_JUDGE_OF_1_6 = 18
_GO_TEST_SETUP = re.compile(r"\Apackage main\s+import \([^)]*\)\n")


@dataclass(frozen=True, slots=True)
class EarlierProblems:
    """The problems of a run that an earlier version stored, mapped to their current ids.

    Attributes:
        hashes: like `problem_hashes`, with the current ids; ``None`` if they are not the requested problems.
        renamed: the current id for each stored id that has changed.
        are_corrected: whether the problems are now read differently, so that the texts have to be judged again.
    """

    hashes: ProblemsRecord | None
    renamed: Mapping[str, str]
    are_corrected: bool


def earlier_problems(files: RunFiles, stored: RunRecord, problems: ProblemSet, spec: RunSpec) -> EarlierProblems | None:
    """Match `problems` with the problems of the stored run; ``None`` if there is none, or it needs no matching."""
    if not stored:
        return None
    if not stored.has_other_format:
        return _match_corrected_rows(files, problems, stored)
    if stored.format == FIRST_FORMAT:
        return _match_set_hash(files, stored.problems, problems, spec)
    return _match_each_hash(problems, stored, spec.verifier)


def _match_corrected_rows(files: RunFiles, problems: ProblemSet, stored: RunRecord) -> EarlierProblems | None:
    """Recognise the problems that are now read differently. The whole hash has to fit, so a user's change does not."""
    before = stored.problems
    changed = (problem for problem in problems.problems if before.hashes.get(problem.id) not in (None, problem.hash))
    corrected = tuple(problem for problem in changed if before.hashes[problem.id] in _earlier_hashes(problem))

    # Version 1.5 kept one reading of a row, and did not always tell the model the function's name, which is hashed.
    same = [problem for problem in problems.problems if before.hashes.get(problem.id) == problem.hash]
    judged = {p.id: verdict_digest(p) for p in same if before.judged.get(p.id) in single_reading_digests(p)}
    called = {problem.id for problem in same if problem.calls is not None or problem.other_readings}
    if called and not _may_predate_told_names(files, stored):
        called = set()

    corrected += tuple(problem for problem in same if _was_stricter(problem, before.judged.get(problem.id)))
    corrected += tuple(problem for problem in same if _allowed_both_errors(problem, before.judged.get(problem.id)))
    corrected += _with_changed_readings(files, [p for p in same if p.id not in judged and p not in corrected], before)
    if not (corrected or judged or called):
        return None

    before = replace(before, judged=before.judged | judged)
    now = problem_hashes(problems.keeping(corrected))
    asked = {name: digest for name, digest in before.asked.items() if name not in now.hashes and name not in called}
    migrated = replace(before, prompts=before.prompts | now.prompts, forms=before.forms | now.forms, asked=asked)
    return EarlierProblems(migrated, renamed={}, are_corrected=bool(corrected))


def _with_changed_readings(files: RunFiles, same: list[Problem], before: ProblemsRecord) -> tuple[Problem, ...]:
    """Version 1.6 had other readings of cases outside Python, and of those whose function only prose names."""
    oldest = next(intact_lines(files.samples, decode_judged), None)
    if oldest is not None and oldest.judge_revision > _JUDGE_OF_1_6:
        return ()

    affected = (
        p for p in same if p.other_readings or (p.test_style is TestStyle.OUTPUT and p.language is not Language.PYTHON)
    )
    return tuple(p for p in affected if before.judged.get(p.id) not in (None, verdict_digest(p)))


def _earlier_hashes(problem: Problem) -> Iterator[str]:
    yield _as_read_earlier(problem).hash
    if (calls := problem.calls) is not None:  # version 1.6 ignored the kwargs and the tolerance of a case
        plain = tuple(replace(call, keywords="", tolerance=None) for call in calls.cases)
        yield replace(problem, calls=replace(calls, cases=plain)).hash
    yield from problem.other_hashes
    yield from hashes_with_other_function(problem)


def hashes_with_other_function(problem: Problem) -> Iterator[str]:
    """Without a reference, an earlier version may have called a prompt's formula in place of its function."""
    if problem.calls is None or problem.solution is not None:
        return
    if hint_for(problem):  # the model is told this function's name, and the stored answers were not
        return

    for function in set(re.findall(r"\b(\w+)\(", problem.prompt)) - {problem.calls.function}:
        calls = replace(problem.calls, function=function)
        preamble = (problem.preamble or "").replace(preamble_for(problem.calls), preamble_for(calls))
        yield replace(problem, calls=calls, preamble=preamble).hash


def _was_stricter(problem: Problem, digest: str | None) -> bool:
    """Whether the verdicts were given before the file had enough rows to show APPS's notation."""
    if all(reading.needs_reference for reading in apps_readings(problem)):
        return False
    return digest == verdict_digest(with_apps_readings(problem, needs_reference=True))


def _allowed_both_errors(problem: Problem, digest: str | None) -> bool:
    """Whether the verdicts are from a version up to 1.8, in which each stated error was both absolute and relative."""

    def as_before[Reading: (Problem, OtherReading)](reading: Reading) -> Reading:
        return replace(reading, comparison=replace(reading.comparison, stated_error=None))

    others = tuple(
        replace(as_before(other), calls=other.calls and replace(other.calls, stated_error=None))
        for other in problem.other_readings
    )
    if problem.comparison.stated_error is None and others == problem.other_readings:
        return False
    return digest == verdict_digest(as_before(problem).with_readings(others))


def _may_predate_told_names(files: RunFiles, stored: RunRecord) -> bool:
    """Whether version 1.5 or earlier may have started a run. Only its oldest verdict shows that, if it was kept."""
    oldest = next(intact_lines(files.samples, decode_judged), None)
    return oldest is None or oldest.judge_revision <= _JUDGE_OF_1_5 or bool(stored.earlier_times)


def _as_read_earlier(problem: Problem) -> Problem:
    """A row of McEval or HumanEvalPack as versions up to 1.3 read it, or a function's cases as read before 1.5."""
    prompt, tests = problem.prompt, problem.tests
    match problem.language:
        case Language.BASH if problem.prompt_is_code:
            return replace(problem, prompt=prompt.removesuffix("\n"))
        case Language.JAVASCRIPT | Language.TYPESCRIPT if prompt.rstrip().endswith("=>"):
            return replace(problem, prompt_is_code=False)
        case Language.CSHARP if tests:
            return replace(problem, tests=tests.removeprefix(IMPLICIT_USING))
        case Language.PYTHON if problem.calls is not None:
            return replace(problem, calls=replace(problem.calls, longest_list=None))
        case Language.GO if tests and problem.prompt_is_code:
            return replace(problem, tests=_GO_TEST_SETUP.sub("", tests))
    return problem


def _match_each_hash(problems: ProblemSet, stored: RunRecord, verifier: str) -> EarlierProblems:
    """Recognise each problem by the stored hash of its prompt."""
    before = stored.problems
    hashes, prompts = before.hashes, before.prompts
    former_ids = {new_id: old_id for old_id, new_id in problems.ids_by_position.items() if old_id in prompts}

    recognised = {}  # stored id -> current problem
    for problem in problems.problems:
        old_id = former_ids.get(problem.id, problem.id)
        variants = _earlier_variants(replace(problem, id=old_id), stored, problems.source, verifier)
        if old_id in prompts and prompts[old_id] in map(prompt_hash, variants):
            recognised[old_id] = problem
    are_corrected = any(hashes.get(old_id) != problem.hash for old_id, problem in recognised.items())
    renamed = {old_id: problem.id for old_id, problem in recognised.items() if old_id != problem.id}

    def by_new_id(values: Mapping[str, str]) -> dict[str, str]:
        return {renamed.get(name, name): value for name, value in values.items()}

    migrated = ProblemsRecord(
        hashes=by_new_id(hashes),
        prompts=by_new_id(prompts) | {problem.id: prompt_hash(problem) for problem in recognised.values()},
        forms=by_new_id(before.forms),
        asked=by_new_id(before.asked),
        judged=by_new_id(before.judged),
    )
    return EarlierProblems(migrated, renamed, are_corrected)


def _earlier_variants(problem: Problem, stored: RunRecord, source: str, verifier: str) -> Iterator[Problem]:
    """Yield the problem, and each variant that the version which wrote `stored` may have read from the same record.

    Any other difference is the user's change. Only the fields that `prompt_hash` covers matter.
    """
    yield problem
    yield _as_read_earlier(problem)
    yield from map(problem.read_as, problem.other_readings)
    has_default_language = problem.language_is_inferred and verifier == stored.verifier
    if stored.format in (2, 3, 4):  # these overlooked a suffix, and the language of a prompt that is code
        has_default_language |= problem.tests is None and not is_prose(problem.prompt)
        if problem.suffix is not None:
            problem = replace(problem, suffix=None, prompt_is_code=False)
    if has_default_language:  # earlier versions took no language from the prompt
        yield replace(problem, language=Language.CPP if problem.tests is None else Language.PYTHON)
    may_be_data_set_row = problem.language is Language.PYTHON and (problem.tests is not None or problem.any_language)
    if stored.format == 2 and may_be_data_set_row:  # it overlooked tests under other keys, such as `unit_tests`
        yield replace(problem, language=Language.CPP)

    # In the cells of a table, they kept carriage returns and the space after a comma.
    extension = Path(source.lower().removesuffix(".gz")).suffix
    if extension in (".json", ".jsonl", ".ndjson"):
        yield problem
        return
    is_spreadsheet = extension in (".csv", ".tsv", ".xlsx")
    for prompt in dict.fromkeys((problem.prompt, problem.prompt.replace("\n", "\r\n"), f" {problem.prompt}")):
        yield replace(problem, prompt=prompt)
        if is_spreadsheet and stored.format == 2:  # it overlooked columns with other spellings, such as `Language`
            yield from (Problem(problem.id, prompt, language) for language in (problem.language, Language.CPP))


def _match_set_hash(files: RunFiles, stored: ProblemsRecord, problems: ProblemSet, spec: RunSpec) -> EarlierProblems:
    """Find the selection of problems that has the stored hash: as it is read now, or else with its former ids."""
    no_match = EarlierProblems(hashes=None, renamed={}, are_corrected=False)
    count = stored.count
    if count is None or count < 1:
        return no_match
    candidates, predates_run = [problems.limited(count)], False
    if isinstance(path := spec.prompts, str) and not Path(path).is_fifo():  # reading a pipe again would block
        predates_run = os.path.isfile(path) and os.stat(path).st_mtime_ns < files.run.stat().st_mtime_ns
        with contextlib.suppress(UserError):  # the file has changed since then
            candidates.append(load_problems(path, count))  # the current selection may differ from the stored one
    candidates = [candidate for candidate in candidates if len(candidate.problems) == count]
    for candidate in candidates:
        if candidate.hash == stored.hash:
            return EarlierProblems(problem_hashes(candidate), {}, are_corrected=False)
    # A single hash cannot show whether the tests or the prompts changed. So the file has to be older than the
    # unfinished run, or the user has to confirm it with --rejudge.
    is_trusted = spec.rejudge or (predates_run and not files.result.exists())
    progress = peek(files)
    sampled = {name for name, _ in progress.judged | progress.waiting}
    for candidate in candidates:
        former_ids = {new_id: old_id for old_id, new_id in candidate.ids_by_position.items()}
        renamed = {former_ids[problem.id]: problem.id for problem in candidate.problems if problem.id in former_ids}
        with_old_ids = [replace(problem, id=former_ids.get(problem.id, problem.id)) for problem in candidate.problems]
        has_all_sampled = sampled <= {*renamed, *(problem.id for problem in candidate.problems)}
        is_likely = candidate.name == stored.name and (has_all_sampled or candidate is candidates[-1])
        if problems_hash(with_old_ids) == stored.hash or (is_trusted and is_likely):
            return EarlierProblems(problem_hashes(candidate), renamed, are_corrected=True)
    return no_match

"""Checks a run's set, in case its tests or our reading of them are at fault.

`with_screening` leaves such problems out of a user's set, and `warn_about_set` says what is only doubtful. A named set
keeps all its problems, so `with_failing_references` names the unsolved ones whose reference fails too.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import compress
from pathlib import Path

from halo_forge._util.readers.loader_names import without_function
from halo_forge.errors import UserError, pluralise
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.checks import set_warnings
from halo_forge.problems.checks.screening import needs_screening
from halo_forge.problems.records.keys import Keys
from halo_forge.problems.samples import SampleOptions, read_samples
from halo_forge.problems.spill import size_of_tests
from halo_forge.results.schema import Result
from halo_forge.runs.session.judging import Judging, runs_tests
from halo_forge.runs.session.screening import Screener
from halo_forge.runs.session.stubs import judge_stub
from halo_forge.runs.session.time_limit import Deadline
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles
from halo_forge.store.files import store_errors
from halo_forge.store.identity import started_run
from halo_forge.store.resume import peek
from halo_forge.types import Caveat, Problem, TestStyle
from halo_forge.types.events import Listener, Note, waiting
from halo_forge.types.project import Dependencies, Project
from halo_forge.verifiers.verdict import judge

REFERENCE_FAILS = "reference_fails"
_MAX_LISTED = 3
_ADVICE = "halo-forge data check shows why"
_MAX_QUICK_CHARS = 8000  # of tests that take no time to run
_MAX_FETCHED = 200  # problems that are inspected of a set from the hub, which may have millions
_EARLY_STUBS = 3
_MAX_DELAY_S = 10.0  # of the first token; the remaining problems are screened when their samples are judged
_MAX_DELAY_SHARE = 0.1  # of --max-time


def with_screening(judging: Judging, spec: RunSpec, output: Path, listener: Listener) -> Judging:
    """`judging` with a `Screener`, and with the faults that it finds ahead of the run whose result is `output`.

    Raises `UserError` if no problem is left.
    """
    problems, starts_over = judging.problems, spec.fresh or spec.rejudge
    leaves_out = problems.is_own and runs_tests(spec.verifier) and _has_own_rules(judging, spec, output)
    screener = Screener(
        partial(judge, judging.verifier),
        judging.config.limits,
        judging.identity() | {"on_cluster": judging.cluster is not None},
        leaves_out=leaves_out,
        trusts_failures=not starts_over,
    )

    if leaves_out and any(map(needs_screening, problems.problems)):
        with store_errors(output):  # stored verdicts count without being judged again
            judged = set() if starts_over else {name for name, _ in peek(RunFiles.of(output)).judged}
        seconds = _MAX_DELAY_S if spec.max_seconds is None else min(_MAX_DELAY_S, _MAX_DELAY_SHARE * spec.max_seconds)
        with waiting(listener, "checking the problems' tests"):
            screener.screen_ahead(problems.problems, judged, seconds, judging.workers)
        if judging.cluster is not None:  # references are not samples of the run
            judging.cluster.reset_counts()

    problems = screener.with_faults(problems)
    if leaves_out and spec.shard is None and all(problem.fault for problem in problems.problems):
        raise UserError("no problem can be judged: ", problems.problems[0].fault)
    return replace(judging, problems=problems, screener=screener)


def _has_own_rules(judging: Judging, spec: RunSpec, output: Path) -> bool:
    """Whether the run need not count the problems as another harness does, and its references are not its samples."""
    return judging.protocol is None and not _scores_references(judging.problems, spec, output)


def _scores_references(problem_set: ProblemSet, spec: RunSpec, output: Path) -> bool:
    """Whether the answers are also the references. Leaving out the failing ones would leave out every wrong answer."""
    reading = problem_set.reading
    if reading is not None and reading.reference == dict(spec.key).get("solution", "solution"):
        with suppress(OSError):
            if spec.samples_file is not None and os.path.samefile(spec.samples_file, problem_set.source):
                return True

    if spec.samples_file is None and (spec.policy.asks_model or started_run(RunFiles.of(output)).is_generated):
        return False
    references = {problem.id: problem.solution.strip() for problem in problem_set.problems if problem.solution}
    if not references:
        return False

    # The file may be a copy, or the run may be updated. Any other file ends this at its first sample.
    path, key = (RunFiles.of(output).samples, {}) if spec.samples_file is None else (spec.samples_file, spec.key)
    with suppress(UserError):
        samples = read_samples(str(path), problem_set, options=SampleOptions(Keys.of(key), skips_unknown=True))
        return all(sample.text.strip() == references.get(sample.problem_id) for sample in samples)
    return False


def warn_about_set(judging: Judging, listener: Listener, *, before_requests: bool = False) -> None:
    """Say everything that the set alone shows, before any work is spent on it."""
    for warning in warnings_about_set(judging, before_requests=before_requests):
        listener(Note.warning(warning))


def warnings_about_set(judging: Judging, *, before_requests: bool = True) -> Iterator[str]:
    problem_set = judging.problems
    yield from map(str, (*problem_set.caveats, *problem_set.warnings))
    if problem_set.reading is None:  # a set with a name of its own
        return

    problems = problem_set.problems[: None if problem_set.revision is None else _MAX_FETCHED]
    findings = (*set_warnings.findings_in(problems), *(_stub_findings(judging, problems) if before_requests else ()))
    for finding in findings:
        yield set_warnings.sentence(*finding)


def _stub_findings(judging: Judging, problems: Sequence[Problem]) -> Iterator[tuple[str, list[Problem], str]]:
    """Try a stub on a few problems, to see that their tests run at all."""
    tried = {problem.id: problem for problem in _spread(list(filter(_takes_stub, problems)), _EARLY_STUBS)}
    with ThreadPoolExecutor(judging.local_workers) as pool:
        verdicts = list(pool.map(partial(judge_stub, judging.verifier), tried.values()))
    if judging.cluster is not None:  # stubs are not samples of the run
        judging.cluster.reset_counts()

    if weak := [tried[verdict.problem_id] for verdict in verdicts if verdict.passed]:
        yield "an answer that does nothing passes the tests", weak, "halo-forge data check tries all problems"
    if unjudged := [verdict for verdict in verdicts if verdict.score is None]:
        why = unjudged[0].detail.partition("\n")[0]
        what = f"a stub gets no verdict ({why})"
        yield what, [tried[verdict.problem_id] for verdict in unjudged], "halo-forge data check tries all problems"


def _takes_stub(problem: Problem) -> bool:
    """Whether the problem has test code that may be broken, and that runs without installing anything."""
    if problem.fault is not None or problem.suffix is not None:
        return False
    if (work := problem.work) is not None:
        return isinstance(work, Project) and not work.needs_agent and work.dependencies == Dependencies()
    return problem.test_style not in (TestStyle.COMPILE, TestStyle.OUTPUT)


def _spread(problems: list[Problem], count: int) -> list[Problem]:
    return problems[:: max(1, len(problems) // count)][:count]


def with_failing_references(
    result: Result, judging: Judging, spec: RunSpec, listener: Listener, deadline: Deadline
) -> Result:
    """The result, with a caveat if the reference of an unsolved problem fails too. None is judged after `deadline`."""
    path = os.path.expanduser(without_function(judging.problems.source))
    is_own_set = not isinstance(spec.prompts, str) or os.path.exists(path)
    unsolved = {
        name: counts.n for name, counts in (result.problems or {}).items() if not counts.passed_within(result.max_tries)
    }
    is_fetched = judging.problems.revision is not None  # its references may be older than this Python
    problems = (problem for problem in judging.problems.problems if problem.id in unsolved)
    suspects = [p for p in problems if _can_check(p, is_own_set or (is_fetched and _has_few_asserts(p)))]
    if not suspects or (screener := judging.screener) is None:
        return result

    def reference_fails(problem: Problem) -> bool:
        return not deadline.has_passed() and screener.screened(problem).reference_fails

    with waiting(listener, "judging the references of unsolved problems"), ThreadPoolExecutor(judging.workers) as pool:
        failing = [problem.id for problem in compress(suspects, pool.map(reference_fails, suspects))]
    if not failing:
        return result

    ids = ", ".join(failing[:_MAX_LISTED]) + (", …" if len(failing) > _MAX_LISTED else "")
    count = pluralise(len(failing), "unsolved problem")
    what = f"the reference also fails in {count} ({ids}), so the tests may be at fault"
    caveat = Caveat(REFERENCE_FAILS, what, _ADVICE, len(failing), sum(unsolved[name] for name in failing))
    return result.with_caveats([*result.caveats, caveat])


def _has_few_asserts(problem: Problem) -> bool:
    return problem.test_style is TestStyle.ASSERTS and size_of_tests(problem) <= _MAX_QUICK_CHARS


def _can_check(problem: Problem, is_own_set: bool) -> bool:
    may_need_libraries = problem.test_style in (TestStyle.UNITTEST, TestStyle.PYTEST)
    if not (is_own_set or may_need_libraries):
        return False
    return problem.solution is not None and not problem.for_training and needs_screening(problem)

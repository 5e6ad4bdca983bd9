"""Judges references, in case the tests or our reading of them are at fault. It warns, and changes no verdict.

A few are judged at the start of a run, and those of the unsolved problems at its end. This is for users' own problems,
and for named sets whose references depend on the installed Python. `warn_about_set` says what needs no reference.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from functools import partial
from itertools import compress

from halo_forge._util.readers.loader_names import without_function
from halo_forge.errors import pluralise, quote
from halo_forge.problems.checks import set_warnings
from halo_forge.problems.spill import size_of_tests
from halo_forge.results.schema import Result
from halo_forge.runs.session.judging import Judging
from halo_forge.runs.session.stubs import judge_stub
from halo_forge.runs.spec import RunSpec
from halo_forge.types import Caveat, Problem, Sample, TestStyle, Verdict
from halo_forge.types.events import Listener, Note, waiting
from halo_forge.types.project import Dependencies, Project
from halo_forge.verifiers.verdict import judge

REFERENCE_FAILS = "reference_fails"
_MAX_LISTED = 3
_ADVICE = "halo-forge data check shows why"
_EARLY_REFERENCES = 3
_MAX_QUICK_CHARS = 8000  # of tests that take no time to run
_MAX_FETCHED = 200  # problems that are inspected of a set from the hub, which may have millions
_EARLY_STUBS = 3
_MAX_STUBS = 20
_MAX_DELAY_S = 1.5  # slower references are judged while the model loads or answers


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
    findings = list(set_warnings.findings_in(problems))
    untested = [p for p in problems if p.test_style is TestStyle.COMPILE and p.fault is None]
    if untested and any(p.test_style is not TestStyle.COMPILE for p in problems):  # otherwise the reading says so
        findings.append(("every answer that compiles passes", untested, "add tests, or choose the others with --only"))

    for finding in (*findings, *_stub_findings(judging, problems, tries_any=before_requests)):
        yield set_warnings.sentence(*finding)


def _stub_findings(
    judging: Judging, problems: Sequence[Problem], *, tries_any: bool
) -> Iterator[tuple[str, list[Problem], str]]:
    """Try a stub on the problems that might accept it, and with `tries_any` on a few others."""
    suspects = [p for p in problems if set_warnings.stub_to_try(p) and not set_warnings.has_idle_test(p)]
    others = _spread(list(filter(_takes_stub, problems)), _EARLY_STUBS) if tries_any else []
    tried = {problem.id: problem for problem in (*_spread(suspects, _MAX_STUBS), *others)}
    with ThreadPoolExecutor(judging.local_workers) as pool:
        verdicts = list(pool.map(partial(judge_stub, judging.verifier), tried.values()))
    if judging.cluster is not None:  # stubs are not samples of the run
        judging.cluster.reset_counts()

    passing = (tried[verdict.problem_id] for verdict in verdicts if verdict.passed)
    if weak := [problem for problem in passing if not set_warnings.has_idle_test(problem)]:
        yield set_warnings.STUB_PASSES, weak, set_warnings.STUB_ADVICE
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


@contextmanager
def checking_references(judging: Judging, listener: Listener) -> Iterator[None]:
    """`warn_about_set`, and then judge a few references from all over it, and warn as soon as they are done."""
    warn_about_set(judging, listener, before_requests=True)
    is_own_set = judging.problems.reading is not None
    problems = [p for p in judging.problems.problems if _can_check(p, is_own_set) and not (p.is_tree or p.fault)]
    chosen = _spread(problems, _EARLY_REFERENCES)

    def check() -> None:
        verdicts = [_judge_reference(judging, problem) for problem in chosen]
        if failed := [verdict for verdict in verdicts if not verdict.passed]:
            what = f"{len(failed)} of {pluralise(len(chosen), 'checked reference')} did not pass"
            example = f"{quote(failed[0].problem_id)}: {failed[0].outcome}"
            listener(Note.warning(f"{what} ({example}), so right answers may fail; {_ADVICE}"))

    with ThreadPoolExecutor(1) as pool:
        wait([pool.submit(check)], timeout=_MAX_DELAY_S)
        yield


def with_failing_references(result: Result, judging: Judging, spec: RunSpec, listener: Listener) -> Result:
    """The result, with a caveat if the reference of an unsolved problem fails too."""
    path = os.path.expanduser(without_function(judging.problems.source))
    is_own_set = not isinstance(spec.prompts, str) or os.path.exists(path)
    unsolved = {
        name: counts.n for name, counts in (result.problems or {}).items() if not counts.passed_within(result.max_tries)
    }
    is_fetched = judging.problems.revision is not None  # its references may be older than this Python
    problems = (problem for problem in judging.problems.problems if problem.id in unsolved)
    suspects = [p for p in problems if _can_check(p, is_own_set or (is_fetched and _has_few_asserts(p)))]
    if not suspects:
        return result

    def reference_fails(problem: Problem) -> bool:
        return _judge_reference(judging, problem).score == 0

    with waiting(listener, "judging the references of unsolved problems"), ThreadPoolExecutor(judging.workers) as pool:
        failing = [problem.id for problem in compress(suspects, pool.map(reference_fails, suspects))]
    if not failing:
        return result

    ids = ", ".join(failing[:_MAX_LISTED]) + (", …" if len(failing) > _MAX_LISTED else "")
    count = pluralise(len(failing), "unsolved problem")
    what = f"the reference also fails in {count} ({ids}), so the tests may be at fault"
    caveat = Caveat(REFERENCE_FAILS, what, _ADVICE, len(failing), sum(unsolved[name] for name in failing))
    return result.with_caveats([*result.caveats, caveat])


def _judge_reference(judging: Judging, problem: Problem) -> Verdict:
    return judge(judging.verifier, problem, Sample(problem.id, 0, str(problem.solution), problem.solution_form))


def _has_few_asserts(problem: Problem) -> bool:
    return problem.test_style is TestStyle.ASSERTS and size_of_tests(problem) <= _MAX_QUICK_CHARS


def _can_check(problem: Problem, is_own_set: bool) -> bool:
    may_need_libraries = problem.test_style in (TestStyle.UNITTEST, TestStyle.PYTEST)
    if not (is_own_set or may_need_libraries):
        return False
    # Training would repeat the check in each cycle, and a task in a repository may take minutes.
    return problem.solution is not None and not problem.for_training and not problem.needs_agent

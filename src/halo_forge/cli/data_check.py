"""Implements `data check`, which judges the reference solutions and the submissions of a set."""

from __future__ import annotations

from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from halo_forge.cli import NOT_DONE
from halo_forge.cli.options import given
from halo_forge.cli.terminal import err, note, out, stoppable
from halo_forge.cli.verbs.tools import CheckOptions
from halo_forge.errors import UserError
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.report.progress import Display
from halo_forge.runs.judging import open_judging
from halo_forge.runs.spec import JudgingSettings
from halo_forge.runs.submissions import JudgedSubmission, SubmissionJudge
from halo_forge.types import Outcome, Sample
from halo_forge.verifiers.verdict import judge


def check_set(options: CheckOptions) -> int:
    """Judge every reference solution, and every submission with a published verdict; returns the exit status."""
    problems = load_problems(options.problem_set, options.limit)
    usable = [problem for problem in problems.problems if problem.fault is None]
    solutions = [
        (problem, Sample(problem.id, 0, problem.solution, form=problem.solution_form))
        for problem in usable
        if problem.solution is not None
    ]
    submissions = [(problem, submission) for problem in usable for submission in problem.submissions]
    faults = [problem for problem in problems.problems if problem.fault is not None]
    if not (solutions or submissions or faults):
        raise UserError(f"no problem of {options.problem_set} has a reference solution to check ('solution')")
    for problem in faults:
        _show(f"{problem.id}: {Outcome.JUDGE_ERROR.value}", str(problem.fault))
    settings = JudgingSettings(**given(options, JudgingSettings.model_fields))
    with (
        stoppable() as cancel,
        open_judging(problems, settings, Display(err()), cancel) as judging,
        ThreadPoolExecutor(judging.workers) as pool,
    ):
        verdicts = list(pool.map(lambda pair: judge(judging.verifier, *pair), solutions))
        for verdict in verdicts:
            if not verdict.passed:
                _show(f"{verdict.problem_id}: {verdict.outcome.value}", verdict.detail)
        submission_judge, judged = SubmissionJudge(judging.verifier), []
        for one in pool.map(lambda pair: submission_judge.judge(*pair), submissions):
            judged.append(one)
            if one.verdict is not None and not one.agrees:
                _show(f"{one.problem_id} {one.submission.name}: {one.difference}", one.verdict.detail)
    passed = sum(verdict.passed for verdict in verdicts)
    if verdicts:
        out().print(f"{passed} of {len(verdicts)} reference solutions pass")
    if without := sum(problem.solution is None and not problem.submissions for problem in usable):
        note(f"{without} problems have no reference solution")
    all_agree = _sum_up(judged, problems)
    verdicts += (one.verdict for one in judged if one.verdict is not None)
    if faults or any(verdict.outcome is Outcome.JUDGE_ERROR for verdict in verdicts):
        err().print("some could not be judged; the lines above, or halo-forge doctor, may say why")
        return NOT_DONE
    return 0 if passed == len(solutions) and all_agree else 1


def _show(heading: str, detail: str) -> None:
    out().print(heading, style="bold red", soft_wrap=True)
    if detail:
        out().print(detail, soft_wrap=True)


def _sum_up(judged: list[JudgedSubmission], problems: ProblemSet) -> bool:
    """Print the counts of the submissions; returns whether all that were run got their verdicts."""
    run = [one for one in judged if one.verdict is not None]
    differing = [one for one in run if not one.agrees]
    if judged:
        out().print(f"{len(run) - len(differing)} of {len(run)} submissions get their published verdict")
    for why, count in Counter(one.skipped for one in judged if one.verdict is None).items():
        note(f"submissions that were not run because they are {why}: {count}")
    by_time = {one.problem_id for one in differing if one.may_be_too_slow}
    if any(problem.id in by_time and problem.limits.cpu_s is None for problem in problems.problems):
        note("some of these problems state no time limit, so the run's applied; --time-limit sets it")
    return not differing

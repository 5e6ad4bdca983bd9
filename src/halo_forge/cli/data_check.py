"""Implements `data check`, which judges the reference solutions of a set."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

from halo_forge.cli import NOT_DONE
from halo_forge.cli.options import given
from halo_forge.cli.terminal import err, note, out, stoppable
from halo_forge.cli.verbs.tools import CheckOptions
from halo_forge.errors import UserError
from halo_forge.problems import load_problems
from halo_forge.report.progress import Display
from halo_forge.runs.judging import open_judging
from halo_forge.runs.spec import JudgingSettings
from halo_forge.types import Outcome, Sample
from halo_forge.verifiers.verdict import judge


def check_set(options: CheckOptions) -> int:
    """Judge every reference solution; returns the exit status."""
    problems = load_problems(options.problem_set, options.limit)
    solutions = [
        (problem, Sample(problem.id, 0, problem.solution, form=problem.solution_form))
        for problem in problems.problems
        if problem.solution is not None
    ]
    if not solutions:
        raise UserError(f"no problem of {options.problem_set} has a reference solution to check ('solution')")
    settings = JudgingSettings(**given(options, JudgingSettings.model_fields))
    with (
        stoppable() as cancel,
        open_judging(problems, settings, Display(err()), cancel) as judging,
        ThreadPoolExecutor(judging.workers) as pool,
    ):
        verdicts = list(pool.map(lambda pair: judge(judging.verifier, *pair), solutions))
    for verdict in verdicts:
        if not verdict.passed:
            out().print(f"{verdict.problem_id}: {verdict.outcome.value}", style="bold red")
            out().print(verdict.detail, soft_wrap=True)
    passed = sum(verdict.passed for verdict in verdicts)
    out().print(f"{passed} of {len(verdicts)} reference solutions pass")
    if without := len(problems.problems) - len(verdicts):
        note(f"{without} problems have no reference solution")
    if any(verdict.outcome is Outcome.JUDGE_ERROR for verdict in verdicts):
        err().print("some could not be judged; halo-forge doctor may say why")
        return NOT_DONE
    return 0 if passed == len(verdicts) else 1

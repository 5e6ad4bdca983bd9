"""Judges with a problem's own programs: a checker for its output, or an interactor that talks to the answer.

Such a program is built once (`build`) and runs in its own sandbox, so only it sees the expected output. `conventions`
calls it and reads its verdict, and `interaction` connects it to the answer. If the program fails, the sample gets no
verdict.
"""

from __future__ import annotations

from functools import partial

from halo_forge.sandbox.base import Command
from halo_forge.types import Case, Execution, Problem, Verdict
from halo_forge.verifiers.base import JudgeContext, VerdictBuilder
from halo_forge.verifiers.output_comparison import Failure, OutputCheck, judge_cases
from halo_forge.verifiers.special_judge.build import prepare as prepare
from halo_forge.verifiers.special_judge.conventions import SpecialJudge
from halo_forge.verifiers.special_judge.interaction import interact


def checker_of(context: JudgeContext, problem: Problem) -> OutputCheck | None:
    """The function that judges an output with the problem's checker, if any. Raises JudgeError if its build fails."""
    return None if problem.checker is None else SpecialJudge.of(context, problem, problem.checker, "checker").check


def judge_interactive(context: JudgeContext, problem: Problem, program: Command, builder: VerdictBuilder) -> Verdict:
    """Run the compiled answer, which `program` starts, against the interactor on each case, and return the verdict."""
    assert problem.interactor is not None
    interactor = SpecialJudge.of(context, problem, problem.interactor, "interactor")
    check = checker_of(context, problem)

    def judge(case: Case) -> tuple[Execution, Failure | None]:
        dialogue = interact(context, program, interactor.command(case))
        failed = dialogue.failure(program.limits, partial(interactor.verdict, case))
        if failed is None and check is not None:  # in testlib, a checker judges the file that the interactor wrote
            failed = check(case, dialogue.interactor.result)
        return dialogue.program, failed

    return judge_cases(problem, judge, builder)

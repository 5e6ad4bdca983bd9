"""Keeps problems out of training if an answer could cheat their tests, because a model would learn to do that."""

from __future__ import annotations

from collections.abc import Sequence

from halo_forge.advice import say
from halo_forge.errors import UserError, pluralise
from halo_forge.tasks.project.exit_status import can_prove_end
from halo_forge.types import Problem
from halo_forge.types.events import Listener, Note
from halo_forge.verifiers.python.processes import acts_on_process, runs_in_process


def without_forgeable(problems: Sequence[Problem], listener: Listener, use: str, used: str) -> tuple[Problem, ...]:
    """Remove the problems from a repository whose tests run in the answer's process, and can be fooled.

    Projects that can't prove the end of their check are removed too. Other problems whose tests share the answer's
    process stay, with a warning. `use` and `used` are the verb for the messages, such as ``train on`` and
    ``trained on``.
    """
    kept = tuple(problem for problem in problems if can_prove_end(problem) and not _is_needlessly_in_process(problem))
    why = "the tests run in the answer's process, where a model can learn to forge a pass"
    advice = say("[[--allow-in-process]] takes them")
    if not kept:
        raise UserError(f"no problem is left to {use}: {why}; ", advice)
    if removed_count := len(problems) - len(kept):
        listener(Note(say(f"note: {removed_count} of {len(problems)} problems are not {used}: {why}; ", advice)))
    if in_process := sum(problem.shares_process or acts_on_process(problem) for problem in kept):
        what = f"{in_process} of {pluralise(len(kept), 'problem is', 'problems are')}"
        listener(Note.warning(f"{what} {used} although {why}; [[--allow-in-process]] hides this warning"))
    return kept


def warn_of_passes_in_process(problems: Sequence[Problem], listener: Listener) -> None:
    """Warn of the problems for which the judge chooses one process. A benchmark's pass rests on that process alone."""
    others = (problem for problem in problems if not acts_on_process(problem))  # `without_forgeable` warns of those
    if count := sum(problem.in_process is None and runs_in_process(problem) for problem in others):
        what = f"the tests of {count} of {pluralise(len(problems), 'problem')} need the answer's process"
        listener(Note.warning(f"{what}, where a pass can be forged; [[--allow-in-process]] hides this"))


def _is_needlessly_in_process(problem: Problem) -> bool:
    """Whether a problem is marked ``in_process`` although its kind of task can keep tests and answer apart."""
    return bool(problem.in_process) and problem.work is not None and not problem.work.shares_process

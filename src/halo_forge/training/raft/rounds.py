"""Draws a cycle's samples in rounds, so that a problem gets no more of them than selection can use.

Every problem is in the first round, whose size does not depend on this cycle's verdicts. The cycle's result covers only
the samples that all problems get there, so its pass rate is unbiased, and comparable with that of other cycles.

A round depends only on the verdicts of the rounds before it. A resumed run therefore draws the same samples.
"""

from __future__ import annotations

import math
import threading
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from halo_forge.models.engine_reuse import KEEPER, Lengths
from halo_forge.problems.checks.shown_tests import copies_shown_tests
from halo_forge.results.schema import Result
from halo_forge.runs import execute
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunStore
from halo_forge.training.examples.select import SelectionRules, is_solved, is_whole, normalised_program
from halo_forge.types import Outcome, Problem, Sample, Verdict
from halo_forge.types.events import Listener


@dataclass(frozen=True, slots=True)
class Rounds:
    """Decides how many samples each problem gets in one cycle.

    Attributes:
        most: the limit for one problem.
        programs: for each problem, the `usable_program` of the earlier cycles' samples.
        solved: the problems that selection drops, because the earlier samples show that they are solved anyway.
        of_base: whether these samples decide which problems are solved anyway.
    """

    rules: SelectionRules
    most: int
    programs: Mapping[str, set[str]]
    solved: set[str]
    of_base: bool

    def first(self) -> dict[str, int]:
        """As many samples as each problem lacks, and at least one for the pass rate."""
        lacking = {name: self.rules.per_problem - len(programs) for name, programs in self.programs.items()}
        return {name: 1 if name in self.solved else min(self.most, max(1, count)) for name, count in lacking.items()}

    def quotas(self, store: RunStore, problems: Sequence[Problem]) -> Iterator[Mapping[str, int]]:
        """Yield the total of each problem's samples after each round. The caller judges a round before the next."""
        by_id = {problem.id: problem for problem in problems if problem.fault is None}
        quota = {name: count for name, count in self.first().items() if name in by_id}
        while True:
            yield quota
            outcomes = {name: Counter[Outcome]() for name in quota}
            programs = {name: set(self.programs[name]) for name in quota}
            for judged in store.read_judged():
                name, index = judged.sample.key
                if index < quota.get(name, 0):
                    outcomes[name][judged.verdict.outcome] += 1
                    if (program := usable_program(by_id[name], judged.sample, judged.verdict)) is not None:
                        programs[name].add(program)

            raised = {name: self._next(name, n, outcomes[name], len(programs[name])) for name, n in quota.items()}
            if raised == quota:
                return
            quota = raised

    def _next(self, name: str, drawn: int, outcomes: Counter[Outcome], usable: int) -> int:
        rules, passed, scored = self.rules, outcomes[Outcome.ACCEPTED], drawn - outcomes[Outcome.JUDGE_ERROR]
        if name in self.solved or (self.of_base and is_solved(passed, scored, rules)):
            return drawn
        if self.of_base and passed / drawn > rules.solved_above and drawn < rules.solved_samples <= self.most:
            return rules.solved_samples  # finding out that it is solved anyway costs less than training on it

        # Each round computes the prompt again. So draw as many as the yield so far suggests, and not one by one.
        lacking, found = max(0, rules.per_problem - usable), usable - len(self.programs[name])
        return min(self.most, drawn + math.ceil(lacking * (drawn + 2) / (found + 1)))


def usable_program(problem: Problem, sample: Sample, verdict: Verdict) -> str | None:
    """The normalised program of a sample that is right and complete; otherwise ``None``."""
    is_usable = verdict.passed and is_whole(sample) and not copies_shown_tests(problem, sample)
    return normalised_program(problem, sample) if is_usable else None


def draw(request: tuple[RunSpec, Rounds | None, Lengths], listener: Listener, cancel: threading.Event) -> Result:
    """Perform a phase's run, in rounds if it has any. This is the task of a child process, which keeps its engine."""
    spec, rounds, lengths = request
    KEEPER.keep(lengths)
    return execute.execute(spec, listener, cancel, None if rounds is None else rounds.quotas)

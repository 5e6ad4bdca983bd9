"""Judges the references of the problems that no sample has passed, in case their tests are at fault.

This is for users' own problems. It adds a caveat, and changes no verdict.
"""

from __future__ import annotations

import os
from concurrent.futures import ThreadPoolExecutor
from itertools import compress

from halo_forge.errors import pluralise
from halo_forge.results.schema import Result
from halo_forge.runs.judging import Judging
from halo_forge.runs.spec import RunSpec
from halo_forge.types import Caveat, Problem, Sample
from halo_forge.types.events import Listener, waiting
from halo_forge.verifiers.verdict import judge

REFERENCE_FAILS = "reference_fails"
_MAX_LISTED = 3
_ADVICE = "halo-forge data check shows why"


def with_failing_references(result: Result, judging: Judging, spec: RunSpec, listener: Listener) -> Result:
    """The result, with a caveat if the reference of an unsolved problem fails too."""
    is_own_set = not isinstance(spec.prompts, str) or os.path.exists(os.path.expanduser(judging.problems.source))
    unsolved = {
        name: counts.n for name, counts in (result.problems or {}).items() if not counts.passed_within(result.max_tries)
    }
    suspects = [problem for problem in judging.problems.problems if problem.id in unsolved and _can_check(problem)]
    if not is_own_set or not suspects:
        return result

    def reference_fails(problem: Problem) -> bool:
        reference = Sample(problem.id, 0, str(problem.solution), problem.solution_form)
        return judge(judging.verifier, problem, reference).score == 0

    with waiting(listener, "judging the references of unsolved problems"), ThreadPoolExecutor(judging.workers) as pool:
        failing = [problem.id for problem in compress(suspects, pool.map(reference_fails, suspects))]
    if not failing:
        return result

    ids = ", ".join(failing[:_MAX_LISTED]) + (", …" if len(failing) > _MAX_LISTED else "")
    count = pluralise(len(failing), "unsolved problem")
    what = f"the reference also fails in {count} ({ids}), so the tests may be at fault"
    caveat = Caveat(REFERENCE_FAILS, what, _ADVICE, len(failing), sum(unsolved[name] for name in failing))
    return result.with_caveats([*result.caveats, caveat])


def _can_check(problem: Problem) -> bool:
    # Training would repeat the check in each cycle, and a task in a repository may take minutes.
    return problem.solution is not None and not problem.for_training and not problem.needs_agent

"""Finds a trainer's rows whose tests cannot fail, so that no answer earns a reward there.

A row's ``solution`` may hold anything, so it is not judged.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from halo_forge.judge.interface import Judge
from halo_forge.problems.checks.screening import screen
from halo_forge.problems.checks.set_warnings import stub_to_try
from halo_forge.problems.checks.vacuous_tests import only_prints, printing_fault
from halo_forge.types import Limits, Problem, Sample, Verdict

_log = logging.getLogger(__name__)


class VacuousRows:
    """Remembers the problems on which stubs were tried, because each row comes again in every epoch."""

    def __init__(self) -> None:
        self._faults: dict[str, str | None] = {}  # by hash
        self._has_warned = False

    def faults(self, problems: Iterable[Problem], judge: Callable[[], Judge]) -> dict[str, str]:
        """Why the tests of some of these problems cannot fail, by hash."""

        def verify(problem: Problem, sample: Sample) -> Verdict:
            return judge().submit_sample(problem, sample).result()

        def fault_of(problem: Problem) -> str | None:
            if only_prints(problem):
                return printing_fault(problem)
            if problem.hash not in self._faults:
                screened = screen(verify, replace(problem, solution=None), Limits())
                if screened.is_certain:
                    self._faults[problem.hash] = screened.fault
            return self._faults.get(problem.hash)

        distinct = {problem.hash: problem for problem in problems if problem.fault is None}
        suspects = [problem for problem in distinct.values() if only_prints(problem) or stub_to_try(problem)]
        with ThreadPoolExecutor() as pool:
            found = zip(suspects, pool.map(fault_of, suspects), strict=True)
            faults = {problem.hash: fault for problem, fault in found if fault is not None}

        if faults and not self._has_warned:
            self._has_warned = True
            _log.warning("%s; no answer to such a row earns a reward", next(iter(faults.values())))
        return faults

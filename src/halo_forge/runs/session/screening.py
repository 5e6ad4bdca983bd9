"""Leaves out the problems of a user's set whose tests cannot fail, or reject their reference.

`halo_forge.problems.checks.screening` tries one problem. This module decides when, and keeps the results in the cache.
Problems are screened before the model is opened, for a few seconds. Any other is screened before its first sample is
judged, so no verdict counts without it, and ``--max-time`` limits it like all judging.
"""

from __future__ import annotations

import json
import threading
import time
from collections import defaultdict
from collections.abc import Container, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from pathlib import Path

from halo_forge._util.caching.cache import cached_directory
from halo_forge._util.speedups import speedups_enabled
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.checks.screening import Screened, needs_screening, screen
from halo_forge.runs.resuming.digests import verdict_digest
from halo_forge.runs.session.dependencies import mark_unjudgeable
from halo_forge.types import JSONObject, Limits, Problem
from halo_forge.verifiers.references import Verify
from halo_forge.version import JUDGE_REVISION, __version__

_FILE = "screened.jsonl"  # a line has a problem's digest, and the fields of `Screened`


class Screener:
    """Screens each problem once for each judge. Safe to use from several threads at once.

    Attributes:
        faults: why the problems that were screened so far are left out, by id.
    """

    def __init__(
        self, verify: Verify, limits: Limits, judge: JSONObject, *, leaves_out: bool, trusts_failures: bool
    ) -> None:
        """Nothing is read or judged yet.

        Args:
            judge: the settings and the tools that decide verdicts.
            leaves_out: false for a set that keeps all its problems.
            trusts_failures: whether stored failures are reused, and not only stored passes.
        """
        self._verify, self._limits, self._judge = verify, limits, judge
        self._leaves_out, self._trusts_failures = leaves_out, trusts_failures
        self._screened: dict[str, Screened] = {}  # by id
        self._locks = defaultdict[str, threading.Lock](threading.Lock)
        self.faults: dict[str, str] = {}

    def marked(self, problem: Problem) -> Problem:
        """The problem, with a `Problem.fault` if it is left out."""
        if self._applies_to(problem) and (fault := self.screened(problem).fault) is not None:
            self.faults[problem.id] = fault
            return replace(problem, fault=fault)
        return problem

    def with_faults(self, problem_set: ProblemSet) -> ProblemSet:
        """The set with the `faults` that were found so far, and with their caveat."""
        if not self.faults:
            return problem_set
        return problem_set.keeping(mark_unjudgeable(problem_set, self.faults, allow_all=True).problems)

    def screen_ahead(self, problems: Sequence[Problem], required: Container[str], seconds: float, workers: int) -> None:
        """Screen the problems with `required` ids, and others for `seconds` or until one is found to be sound."""
        until, has_sound = time.monotonic() + seconds, not all(map(needs_screening, problems))

        def screen_in_time(problem: Problem) -> None:
            nonlocal has_sound
            is_late = has_sound and time.monotonic() > until
            if not is_late or problem.id in required or verdict_digest(problem) in self._stored:
                has_sound = self.marked(problem).fault is None or has_sound

        with ThreadPoolExecutor(workers) as pool:
            list(pool.map(screen_in_time, filter(self._applies_to, problems)))

    def screened(self, problem: Problem) -> Screened:
        with self._locks[problem.id]:
            if problem.id not in self._screened:
                digest = verdict_digest(problem)
                self._screened[problem.id] = self._stored.get(digest) or self._screen_and_store(problem, digest)
            return self._screened[problem.id]

    def _applies_to(self, problem: Problem) -> bool:
        return self._leaves_out and not problem.has_fixed_standard and needs_screening(problem)

    def _screen_and_store(self, problem: Problem, digest: str) -> Screened:
        screened = screen(self._verify, problem, self._limits)
        if screened.is_certain:
            with suppress(OSError), self._file().open("a") as file:  # without a cache, the next run repeats the work
                file.write(json.dumps([digest, screened.fault, screened.reference_fails]) + "\n")
        return screened

    @cached_property
    def _stored(self) -> Mapping[str, Screened]:
        stored: dict[str, Screened] = {}
        with suppress(OSError), self._file().open("rb") as file:
            for line in file if speedups_enabled() else ():
                with suppress(ValueError, TypeError):  # a killed process may leave half a line
                    digest, fault, reference_fails = json.loads(line)
                    stored[digest] = Screened(fault, reference_fails)
        return {digest: one for digest, one in stored.items() if self._trusts_failures or one == Screened()}

    def _file(self) -> Path:
        key = (__version__, JUDGE_REVISION, json.dumps(self._judge, sort_keys=True), _FILE)
        return cached_directory("references", key, lambda _: None, OSError) / _FILE

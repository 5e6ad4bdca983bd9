"""Judges the problems that have large tests in further processes, so that one interpreter keeps no core waiting.

Encoding such tests and comparing their outputs takes up to a third of the time, and holds Python's global lock. The
caller's threads still decide how many answers are judged at once.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Iterator, Mapping
from concurrent.futures import wait
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace

from halo_forge._util.speedups import speedups_enabled
from halo_forge.errors import UserError, stop_if_cancelled
from halo_forge.judge.client import JudgingClient
from halo_forge.problems.spill import size_of_tests
from halo_forge.sandbox.registry import FairSandbox
from halo_forge.types import Language, Outcome, Problem, Sample, Verdict
from halo_forge.verifiers.base import Verifier
from halo_forge.verifiers.config import JudgeConfig
from halo_forge.verifiers.registry import VERIFIERS

_WORKERS_PER_PROCESS = 4
_MIN_TEST_BYTES = 100_000
_POLL_S = 0.2


@dataclass(slots=True)
class _Helper:
    client: JudgingClient | None = None  # started at its first use
    running: int = 0
    problem: tuple[str, int] | None = None  # the id and the size of its latest one


class HelpedVerifier:
    """A verifier that passes the answers to large problems on to processes like the one of `halo_forge.Judge`."""

    def __init__(
        self, local: Verifier, sandbox: FairSandbox, config: JudgeConfig, workers: int, cancel: threading.Event
    ) -> None:
        self.name = local.name
        self.languages = local.languages
        self._local = local
        self._sandbox = sandbox
        self._config = config if config.unsafe else replace(config, sandbox=sandbox.tier.value)
        self._cancel = cancel
        self._lock = threading.Lock()
        is_useful = workers > _WORKERS_PER_PROCESS and config.verifier in VERIFIERS and speedups_enabled()
        self._helpers = [_Helper() for _ in range(math.ceil(workers / _WORKERS_PER_PROCESS) if is_useful else 0)]

    def prepare(self, languages: frozenset[Language]) -> Mapping[str, str]:
        return self._local.prepare(languages)

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        if self._helpers and size_of_tests(problem) >= _MIN_TEST_BYTES and not self._sandbox.has_low_priority:
            with suppress(OSError, UserError), self._sandbox.used_elsewhere(), self._client_for(problem) as client:
                verdict = self._verdict_of(client, problem, sample)
                if verdict is not None and self._is_final(problem, verdict):
                    return verdict
        return self._local.verify(problem, sample)

    def close(self) -> None:
        for helper in self._helpers:
            if helper.client is not None:
                helper.client.close()

    @contextmanager
    def _client_for(self, problem: Problem) -> Iterator[JudgingClient]:
        """A process with a free worker, if possible one that has the problem's tests already."""
        key = (problem.id, size_of_tests(problem))
        with self._lock:
            helper = min(self._helpers, key=lambda h: (h.running >= _WORKERS_PER_PROCESS, h.problem != key, h.running))
            if helper.client is None or not helper.client.is_alive:
                helper.client = JudgingClient(_WORKERS_PER_PROCESS, self._config, set())
            helper.problem = key
            helper.running += 1
        try:
            yield helper.client
        finally:
            with self._lock:
                helper.running -= 1

    def _verdict_of(self, client: JudgingClient, problem: Problem, sample: Sample) -> Verdict | None:
        if (future := client.submit(problem, sample)) is None:
            return None
        try:
            while wait([future], _POLL_S).not_done:
                stop_if_cancelled(self._cancel)
            return future.result()
        finally:
            future.cancel()

    def _is_final(self, problem: Problem, verdict: Verdict) -> bool:
        """Only this process can repeat a run while no other program runs, which a busy machine may have disturbed."""
        has_used_its_cpu_time = (verdict.cpu_s or 0) >= problem.limits.apply(self._config.limits).cpu_s
        return verdict.score is not None and (verdict.outcome is not Outcome.TIME_LIMIT or has_used_its_cpu_time)

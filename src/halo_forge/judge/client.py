"""The caller's side of a judging process (`halo_forge.judge.process`).

If the process exits, pending answers get no verdict. `Judge` then starts a new process for the next answer.
"""

from __future__ import annotations

import itertools
import os
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import replace
from functools import partial
from multiprocessing.connection import wait
from typing import NamedTuple

from halo_forge._util.processes.remote import ChildConnection, start_connected
from halo_forge.errors import HaloForgeError, JudgeError, UserError, require_linux
from halo_forge.problems.spill import Tests, size_of_tests
from halo_forge.types import Language, Outcome, Problem, Sample, Verdict
from halo_forge.verifiers.config import JudgeConfig

IDLE_S = 300.0  # the process exits after this long without an answer to judge
_GRACE_S = 2  # time for the process to close its sandbox after the caller has exited
_MIN_SHARED_BYTES = 100_000
_MAX_SHARED_BYTES = 64 * 2**20


class Answer(NamedTuple):
    """A message to the process. A bare number instead cancels that answer.

    Attributes:
        kept: the keys of the tests that the process has to keep. If there are any, the last is that of `problem`.
        tests: the problem's, if the process does not have them yet.
    """

    number: int
    problem: Problem
    sample: Sample
    kept: tuple[int, ...] = ()
    tests: Tests | None = None


def default_workers() -> int:
    """The number of CPUs that this process may use."""
    require_linux()
    return len(os.sched_getaffinity(0))


def no_verdict(problem_id: str, why: str) -> Verdict:
    """The verdict on an answer that could not be judged."""
    return Verdict(problem_id, index=0, outcome=Outcome.JUDGE_ERROR, compiled=None, detail=why)


class JudgingClient(ChildConnection):
    """A judging process, and the answers that it has not judged yet."""

    _closed_message = "the judge was closed"

    def __init__(self, workers: int | None, config: JudgeConfig, working_languages: set[Language]) -> None:
        """Start the process. Raises `OSError` if that fails.

        Args:
            working_languages: the languages that have had a verdict. If one of them fails later, for example because
                memory is full, the answer gets no verdict. A failure in any other language is raised as a setup error.
        """
        require_linux()
        from halo_forge.sandbox.zygote.syscalls import pidfd_open  # the only part of the sandbox that a caller imports

        self._working_languages = working_languages
        self._pending: dict[int, tuple[Future[Verdict], Problem]] = {}  # by answer number
        self._sent_tests: dict[int, tuple[Tests, int]] = {}  # what the process has, with its size; the oldest first
        self._answer_numbers = itertools.count()
        child, connection = start_connected("halo_forge.judge.process", grace_s=_GRACE_S)
        self._pidfd = pidfd_open(child.process.pid)
        super().__init__(child, connection)
        self._outgoing.put((workers, config))

    def submit(self, problem: Problem, sample: Sample) -> Future[Verdict] | None:
        """Send an answer to the process, and return the future of its verdict; ``None`` if the process has ended."""
        future: Future[Verdict] = Future()
        with self._lock:
            if not self.is_alive:
                return None
            number = next(self._answer_numbers)
            self._pending[number] = future, problem
            self._outgoing.put(self._answer(number, problem, sample))
        future.add_done_callback(partial(self._stop_cancelled, number))
        return future

    def _answer(self, number: int, problem: Problem, sample: Sample) -> Answer:
        """The message for an answer. Large tests are sent only once, and recognised as the same objects."""
        if (size := size_of_tests(problem)) < _MIN_SHARED_BYTES or (problem.cases and problem.tests):
            return Answer(number, problem, sample)
        tests = Tests(problem.cases, problem.tests)
        key = id(tests.tests or tests.cases)
        is_new = self._sent_tests.pop(key, None) is None
        while self._sent_tests and size + sum(size for _, size in self._sent_tests.values()) > _MAX_SHARED_BYTES:
            del self._sent_tests[next(iter(self._sent_tests))]
        self._sent_tests[key] = (tests, size)
        without_tests = replace(problem, cases=(), tests=None)
        return Answer(number, without_tests, sample, tuple(self._sent_tests), tests if is_new else None)

    def _stop_cancelled(self, number: int, future: Future[Verdict]) -> None:
        if future.cancelled() and self._pop_pending(number) is not None:
            future.set_running_or_notify_cancel()  # wakes the threads that wait for this future
            self._outgoing.put(number)  # tells the process to stop this answer

    def _pop_pending(self, number: int) -> tuple[Future[Verdict], Problem] | None:
        """Remove and return a pending answer. The thread that gets it has to complete its future."""
        with self._lock:
            return self._pending.pop(number, None)

    def _receive_all(self) -> None:
        with suppress(EOFError, OSError):
            while self._wait_until_readable():
                number, result = self._connection.recv()
                if number is None:  # the process could not open its sandbox
                    self._error = result
                else:
                    self._complete(number, result)
        with self._lock:
            self.is_alive = False  # at once, so that the next answer starts a new process
        os.close(self._pidfd)

    def _fail_pending(self) -> None:
        status = self._child.process.returncode
        error = self._error or JudgeError(f"the judging process has ended, and not by itself (exit status {status})")
        for number in tuple(self._pending):
            self._complete(number, error)

    def _wait_until_readable(self) -> bool:
        """Returns false if the process has exited without an EOF: a fork of the caller may hold the other end open."""
        while True:
            ready = wait([self._connection, self._pidfd], IDLE_S)  # the pidfd is ready once the process has exited
            if ready:
                return self._connection in ready
            self._end_if_idle()

    def _end_if_idle(self) -> None:
        with self._lock:
            if not self._pending:
                self.is_alive = False
                self._outgoing.put(None)

    def _complete(self, number: int, result: Verdict | HaloForgeError) -> None:
        entry = self._pop_pending(number)
        if entry is None:  # it was cancelled
            return
        future, problem = entry
        if not future.set_running_or_notify_cancel():  # it was cancelled just now
            return
        if isinstance(result, Verdict):
            self._working_languages.add(problem.language)
            future.set_result(result)
        elif isinstance(result, UserError) and problem.language not in self._working_languages:
            future.set_exception(result)
        else:
            future.set_result(no_verdict(problem.id, str(result)))

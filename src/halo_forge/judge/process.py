"""The process that judges for a `halo_forge.Judge`. It holds the sandbox, the verifiers and one thread for each worker.

A separate process leaves the caller's unchanged: it adopts no orphans, and holds none of the memory and descriptors
that judging needs. Messages are pickled, because both sides are the same program. This process exits when it is told
to, or when the caller exits for any reason. All programs that it runs are killed then.
"""

from __future__ import annotations

import logging
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import replace
from multiprocessing.connection import Connection

from halo_forge.errors import Cancelled, HaloForgeError
from halo_forge.judge.client import Answer, default_workers
from halo_forge.judge.helpers import HelpedVerifier
from halo_forge.judge.opening import OpenJudge, open_judge
from halo_forge.problems.spill import Tests
from halo_forge.sandbox.base import ThreadCancel
from halo_forge.types import Problem, Sample, Verdict
from halo_forge.verifiers.base import Verifier
from halo_forge.verifiers.verdict import judge

_END_TIMEOUT_S = 1.0  # time to kill the running programs at shutdown


class _PendingAnswers:
    """Judges answers and sends their verdicts."""

    def __init__(
        self, connection: Connection, local_judge: OpenJudge, verifier: Verifier, cancel: ThreadCancel
    ) -> None:
        self._verifier = verifier
        self._tests: dict[int, Tests] = {}
        self._connection = connection
        self._local_judge = local_judge
        self._cancel = cancel
        self._stop_events: dict[int, threading.Event] = {}  # by the answer's number
        self._send_lock = threading.Lock()

    def add(self, answer: Answer) -> Problem:
        """Register an answer, so that `stop` can cancel it, and return its whole problem. Call this before `judge`."""
        self._stop_events[answer.number] = threading.Event()
        if not answer.kept:
            return answer.problem
        tests = self._tests[answer.kept[-1]] = answer.tests or self._tests[answer.kept[-1]]
        self._tests = {key: self._tests[key] for key in answer.kept}
        return replace(answer.problem, cases=tests.cases, tests=tests.tests)

    def stop(self, number: int) -> None:
        """Kill the answer's program, or skip the answer if judging has not started."""
        if (event := self._stop_events.get(number)) is not None:
            event.set()

    def judge(self, number: int, problem: Problem, sample: Sample) -> None:
        """Judge an answer, unless it was stopped, and send the verdict or the error."""
        self._cancel.use(self._stop_events[number])
        try:
            if self._cancel.is_set():
                return
            if problem.custom is None:  # a problem with a custom judge needs no toolchain
                self._local_judge.prepare_once(problem.language)
            self._send(number, judge(self._verifier, problem, sample))
        except Cancelled:
            pass
        except HaloForgeError as error:  # the language's tools do not work
            self._send(number, error)
        finally:
            del self._stop_events[number]

    def _send(self, number: int, result: Verdict | HaloForgeError) -> None:
        with self._send_lock, suppress(OSError):  # the caller has ended
            self._connection.send((number, result))


def serve(connection: Connection) -> None:
    """Judge all answers that arrive, until the caller closes the connection or has ended."""
    workers, config = connection.recv()
    cancel = ThreadCancel()
    try:
        local_judge = open_judge(config, cancel)
    except HaloForgeError as error:
        connection.send((None, error))
        return
    if local_judge.sandbox.notice is not None:
        logging.getLogger(__name__).warning("halo-forge: %s", local_judge.sandbox.notice)
    workers = workers or default_workers()
    verifier = HelpedVerifier(local_judge.verifier, local_judge.sandbox, config, workers, cancel)
    with local_judge, closing(verifier), ThreadPoolExecutor(workers) as pool:
        answers = _PendingAnswers(connection, local_judge, verifier, cancel)
        with suppress(EOFError, OSError):
            while (message := connection.recv()) is not None:
                if isinstance(message, Answer):
                    pool.submit(answers.judge, message.number, answers.add(message), message.sample)
                else:
                    answers.stop(message)
        cancel.set()
        # Force an exit, as a verifier plug-in may never return. The sandbox's guard process kills any leftovers.
        timer = threading.Timer(_END_TIMEOUT_S, os._exit, (1,))
        timer.daemon = True
        timer.start()


if __name__ == "__main__":
    serve(Connection(int(sys.argv[1])))

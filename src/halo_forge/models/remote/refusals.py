"""Finds out by experiment whether a server refuses one particular request, or fails in general.

A request that keeps failing is alternated with a harmless control request. If the server answers each control request
but keeps failing the original, the original is the cause, whatever the error's status and message say.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from halo_forge.models.remote.failures import AnswerFailed, Failure, RequestRejected, TransientError
from halo_forge.types import SampleKey

_FAILURES_BEFORE_CONTROL = 3  # most failures are temporary, and need no control request
_REQUIRED_CONTROLS = 2  # control requests in a row that have to be answered
_REQUIRED_CONTROLS_IF_FLAKY = 7  # five failures in a row are common among thousands of requests
_CONTROLS_FOR_ALL = 5  # refused in a row, with growing pauses


class Refused(Exception):
    """A server keeps refusing one request while it answers others. The message is the server's own."""

    def __init__(self, last: Failure) -> None:
        super().__init__(str(last))
        self.last = last  # the most recent failure


class RefusalTest:
    """Tracks the failures of one request.

    Args:
        control: sends a control request, and returns whether it was answered.
        chance_statuses: the HTTP statuses with which the server is known to fail by chance. All requests share them.
    """

    def __init__(self, control: Callable[[], Awaitable[bool]], chance_statuses: set[int]) -> None:
        self._send_control = control
        self._chance_statuses = chance_statuses
        self.start_over()

    def start_over(self) -> None:
        """Forget the failures so far, because the request has changed."""
        self._failures: tuple[Failure, ...] = ()  # a copy of the test does not share later ones
        self._answered_controls = 0  # in a row

    async def record_failure(self, failure: Failure) -> None:
        """Count a failed attempt. Raises `Refused` once it is clear that the request is the cause."""
        if not failure.may_be_refusal:
            self._answered_controls = 0
            return
        if self._is_proven(failure):
            raise Refused(failure)
        self._failures += (failure,)
        if len(self._failures) >= _FAILURES_BEFORE_CONTROL:
            self._answered_controls = self._answered_controls + 1 if await self._send_control() else 0

    def record_answer(self) -> None:
        """The unchanged request was answered, so its failures were chance."""
        self._chance_statuses.update(failure.status for failure in self._failures if failure.status is not None)

    def _is_proven(self, failure: Failure) -> bool:
        """Whether `failure` completes the test. Failures that may be chance do not count towards the short one."""
        if self._answered_controls >= _REQUIRED_CONTROLS_IF_FLAKY:
            return True
        telling = sum(not self._may_be_chance(one) for one in (*self._failures, failure))
        is_repeated = telling >= _FAILURES_BEFORE_CONTROL + _REQUIRED_CONTROLS
        return is_repeated and self._answered_controls >= _REQUIRED_CONTROLS and not self._may_be_chance(failure)

    def _may_be_chance(self, failure: Failure) -> bool:
        return _is_unpaid_error(failure) and failure.status in self._chance_statuses


def _is_unpaid_error(failure: Failure) -> bool:
    """Whether a request with this failure gets enough attempts for the longer test."""
    return isinstance(failure, TransientError) and not isinstance(failure, AnswerFailed)


class GeneralRefusalTest:
    """Finds out whether a server refuses all requests, with a status that usually concerns only one prompt."""

    def __init__(self, delay_s: Callable[[int], float]) -> None:
        self._delay_s = delay_s
        self._rejected: set[SampleKey] = set()  # since the last answer
        self._is_proven = False
        self._lock = asyncio.Lock()  # other rejected requests wait for the outcome

    def record_answer(self) -> None:
        self._rejected.clear()

    async def refuses_all(
        self, key: SampleKey, rejected: RequestRejected, control: Callable[[], Awaitable[Failure | None]]
    ) -> bool:
        """Count a rejected sample. After several, `control` sends a harmless request, and returns its failure."""
        self._rejected.add(key)
        async with self._lock:
            if self._is_proven or len(self._rejected) < 2:
                return self._is_proven

            for number in range(_CONTROLS_FOR_ALL):
                await asyncio.sleep(self._delay_s(number))
                if (failure := await control()) is None or failure.status != rejected.status:
                    self._rejected.clear()
                    return False
            self._is_proven = True
            return True

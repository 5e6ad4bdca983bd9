"""Finds out by experiment whether a server refuses one particular request, or fails in general.

A request that keeps failing is alternated with a harmless control request. If the server answers each control request
but keeps failing the original, the original is the cause, whatever the error's status and message say.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from halo_forge.models.remote.failures import RequestRejected, TransientError

_FAILURES_BEFORE_CONTROL = 3  # most failures are temporary, and need no control request
_REQUIRED_CONTROLS = 2  # control requests in a row that have to be answered


class Refused(Exception):
    """A server keeps refusing one request while it answers others. The message is the server's own."""

    def __init__(self, last: RequestRejected | TransientError) -> None:
        super().__init__(str(last))
        self.last = last  # the most recent failure


class RefusalTest:
    """Tracks the failures of one request. `control` sends a control request, and returns whether it was answered."""

    def __init__(self, control: Callable[[], Awaitable[bool]]) -> None:
        self._send_control = control
        self.start_over()

    def start_over(self) -> None:
        """Forget the failures so far, because the request has changed."""
        self._failures = 0
        self._answered_controls = 0  # in a row

    async def record_failure(self, failure: RequestRejected | TransientError) -> None:
        """Count a failed attempt. Raises `Refused` once it is clear that the request is the cause."""
        if not failure.may_be_refusal:
            self._answered_controls = 0
            return
        if self._answered_controls >= _REQUIRED_CONTROLS:
            raise Refused(failure)
        self._failures += 1
        if self._failures >= _FAILURES_BEFORE_CONTROL:
            self._answered_controls = self._answered_controls + 1 if await self._send_control() else 0

"""Offers an `Environment` as the sessions of a NeMo Gym resources server. `app` has the HTTP routes.

A session is one episode, identified by a cookie. Clients show the model any response to a tool call, even an error.
Some also use the reward from ``/verify`` unconditionally, so if halo-forge fails, ``/verify`` returns an HTTP error.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http import HTTPStatus

from halo_forge._util.processes.closing import on_failure
from halo_forge.errors import JudgeError, UserError, quote
from halo_forge.integrations.environment import EPISODE_OVER, Environment, OpenEpisode
from halo_forge.models.wire.served.reading import RequestError
from halo_forge.types import JSONObject, Verdict
from halo_forge.types.episode import TOOL_ARGUMENT, TOOL_NAME

COOKIE = "halo_forge_session"
MAX_WAITING = 4096  # requests that wait for a free slot; each holds a connection
_MAX_ENDED = 10_000  # finished sessions that are kept, in case a client repeats /verify


@dataclass(slots=True)
class _Session:
    episode: OpenEpisode
    expiry: asyncio.TimerHandle  # closes the session; cancelled while a request is open, and after /verify
    open_requests: int = 0
    failure: str | None = None  # why the session gets no reward
    verdict: asyncio.Future[Verdict | str] | None = None  # set by /verify; a string says why there is no verdict


class Sessions:
    """The sessions of a server, by the values of their cookies. Use it from one event loop."""

    def __init__(self, environment: Environment, *, max_open: int, idle_s: float, wait_s: float) -> None:
        """At most `max_open` sessions are open at once, and a new one waits up to `wait_s` seconds for a slot.

        A session is closed after `idle_s` seconds without a request.
        """
        self.max_steps = environment.max_steps
        self._environment = environment
        self._max_open = max_open
        self._idle_s = idle_s
        self._wait_s = wait_s
        self._free_slots = asyncio.Semaphore(max_open)
        self._waiting_count = 0  # requests that wait for a slot
        self._open: dict[str, _Session] = {}
        self._ended: dict[str, _Session] = {}

    def __len__(self) -> int:
        return len(self._open)

    def rows(self) -> Iterator[JSONObject]:
        """The rows of the data set, in the format of NeMo Gym and of the ``verifiers`` library."""
        tools = [{"type": "function", **tool["function"], "strict": False} for tool in self._environment.tools]
        for row in self._environment.rows():
            yield {"responses_create_params": {"input": row["prompt"], "tools": tools}, "problem_id": row["problem_id"]}

    def problem_of(self, row: JSONObject) -> str:
        """The id of a row's problem. Raises `UserError` if the environment has no such problem."""
        if "problem_id" not in row:
            raise UserError("'problem_id' is missing; take the rows from GET /rows")
        self._environment.check_id(row["problem_id"])
        return str(row["problem_id"])

    async def seed(self, problem_id: str) -> str:
        """Wait for a free slot, start a session, and return its id. Its workspace opens in the background."""
        await self._wait_for_slot()
        with on_failure(self._free_slots.release):
            episode = self._environment.start(problem_id)
        session_id = secrets.token_urlsafe()
        self._open[session_id] = _Session(episode, self._schedule_expiry(session_id))
        return session_id

    async def _wait_for_slot(self) -> None:
        full_message = f"{self._max_open} sessions are open already"
        if self._waiting_count >= MAX_WAITING:
            why = f"{full_message}, and {MAX_WAITING:,} more wait; try again"
            raise RequestError(HTTPStatus.SERVICE_UNAVAILABLE, why)
        self._waiting_count += 1
        try:
            async with asyncio.timeout(self._wait_s):
                await self._free_slots.acquire()
        except TimeoutError:
            why = f"{full_message}, and this one got no turn within {self._wait_s:g} s (--session-wait); try again"
            raise RequestError(HTTPStatus.SERVICE_UNAVAILABLE, why) from None
        finally:
            self._waiting_count -= 1

    async def call(self, session_id: str | None, tool: str, arguments: object) -> str:
        """Run a tool call, and return the text for the model. An invalid call returns an explanation, not an error."""
        with self._use_session(session_id) as session:
            command = arguments.get(TOOL_ARGUMENT) if isinstance(arguments, dict) else None
            if tool != TOOL_NAME:
                return f"There is no tool {tool[:100]!r}."
            if not isinstance(command, str):
                return f"The tool call has no text as its argument '{TOOL_ARGUMENT}'."
            return EPISODE_OVER if session.verdict is not None else await session.episode.arun(command)

    def fail(self, session_id: str | None, why: str) -> None:
        """Withhold a session's reward, because the model did not receive the result of a tool call."""
        if session_id in self._open and self._open[session_id].verdict is None:
            self._open[session_id].failure = self._open[session_id].failure or why  # keep the first reason

    async def verify(self, session_id: str | None, row: JSONObject) -> Verdict:
        """End a session, and return its verdict, also on a repeated request. Raises `JudgeError` if there is none."""
        with self._use_session(session_id) as session:
            assert session_id is not None
            if "problem_id" in row and row["problem_id"] != session.episode.problem_id:
                raise UserError(f"the session is of problem {quote(session.episode.problem_id)}, and this row is not")
            session.verdict = session.verdict or asyncio.ensure_future(self._judge(session_id, session))
            verdict = await asyncio.shield(session.verdict)  # judging continues if the client disconnects
        if isinstance(verdict, str):
            raise JudgeError(verdict)
        return verdict

    async def _judge(self, session_id: str, session: _Session) -> Verdict | str:
        try:
            return session.failure or await session.episode.averdict()
        except JudgeError as error:
            return str(error)
        finally:
            self._close(session_id)
            self._ended[session_id] = session
            if len(self._ended) > _MAX_ENDED:
                del self._ended[next(iter(self._ended))]  # the oldest

    def _close(self, session_id: str) -> None:
        self._open.pop(session_id).episode.abandon()
        self._free_slots.release()

    def _schedule_expiry(self, session_id: str) -> asyncio.TimerHandle:
        return asyncio.get_running_loop().call_later(self._idle_s, self._close, session_id)

    @contextmanager
    def _use_session(self, session_id: str | None) -> Iterator[_Session]:
        if session_id is None:
            raise UserError("the session's cookie is missing; start with POST /seed_session")
        session = self._open.get(session_id) or self._ended.get(session_id)
        if session is None:
            why = f"there is no such session; one ends after {self._idle_s:g} s without a request"
            raise RequestError(HTTPStatus.GONE, why)
        session.expiry.cancel()
        session.open_requests += 1
        try:
            yield session
        finally:
            session.open_requests -= 1
            if not session.open_requests and session.verdict is None:
                session.expiry = self._schedule_expiry(session_id)

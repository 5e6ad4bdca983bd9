"""The server's HTTP endpoints, and what they share: the token check, queue and body limits, deadlines and metrics.

An answer that could not be judged is never reported as failed. The response is either an HTTP error, or says explicitly
that there is no verdict.
"""

from __future__ import annotations

import asyncio
import base64
import hmac
import io
import json
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import asdict
from functools import partial
from http import HTTPStatus
from typing import Any

from prometheus_client import CONTENT_TYPE_LATEST, CollectorRegistry, Counter, Gauge, Histogram, generate_latest
from pydantic import BaseModel, ValidationError
from starlette.applications import Starlette
from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from halo_forge._util.json_errors import json_fault
from halo_forge._util.json_size import BYTES_PER_VALUE, count_values
from halo_forge.errors import JudgeError, ToolchainError, UserError
from halo_forge.integrations.serve import Refused, run_code
from halo_forge.integrations.serve.nemo_gym import bodies
from halo_forge.integrations.serve.programs import ProgramRunner
from halo_forge.integrations.serve.sessions import COOKIE, Sessions
from halo_forge.judge import Judge
from halo_forge.judge.cluster.node import Installation, installed_version
from halo_forge.problems.wire import WireProblem
from halo_forge.rewards import answer_of, problem_of
from halo_forge.rewards.episodes import to_judge
from halo_forge.rewards.settings import RewardSettings
from halo_forge.tasks.dependencies.store import installed
from halo_forge.types import JSONObject, Language, Problem, Sample, SampleForm, Verdict
from halo_forge.version import __version__

MAX_BODY_BYTES = 64 * 1024 * 1024
MAX_VALUES = 2_000_000  # of a request's JSON
MAX_OPEN_BYTES = 256 * 1024 * 1024  # of all open requests: their bodies, or their values if those take more
_RUN_CODE_MARGIN_S = 8.0  # verl's client waits 10 s longer than both time limits
_JUDGE_DEADLINE_S = 110.0  # slime waits for 120 s, OpenRLHF for 180 s
_CLIENT_LEFT = 499  # nginx's status for this case; only the metrics see it
_BUCKETS = (0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, 100)  # seconds, for the histogram of response times
_WRONG_TOKEN = "the token is missing or wrong"
_INTERNAL_FIELDS = ("problem_id", "index", "program", "same_as", "errors")  # fields of a verdict that only runs need

Handler = Callable[[bytes], Awaitable[Any]]
"""Takes a request's body, and returns a response or its JSON."""


class RewardRequest(BaseModel):
    """A trainer's request to ``/get_reward``. OpenRLHF sends lists of answers, and slime sends a single answer."""

    query: list[str] | None = None  # prompts with their answers
    prompts: list[str] = []
    labels: list[Any] = []
    response: str | None = None
    label: Any = None


class _Answer(BaseModel):
    text: str
    form: SampleForm


class VerdictsRequest(WireProblem):
    """What a run on another machine sends to ``/verdicts``."""

    answers: list[_Answer]


class ToolsRequest(BaseModel):
    """What a run on another machine sends to ``/tools`` before it asks for verdicts."""

    languages: frozenset[Language] = frozenset()


class JudgeServer:
    """Answers HTTP requests, using a `Judge` and a `ProgramRunner`. The caller closes both."""

    def __init__(
        self,
        judge: Judge,
        programs: ProgramRunner,
        *,
        workers: int,
        queue: int,
        token: str | None = None,
        sessions: Sessions | None = None,
    ) -> None:
        """Create the server.

        Args:
            workers: how many answers the judge judges at the same time.
            queue: how many further requests may wait.
            token: if given, every request except ``/health`` has to include it.
            sessions: if given, they are offered through NeMo Gym's routes.
        """
        self._judge = judge
        self._programs = programs
        self._workers = workers
        self._max_requests = workers + queue
        self._token = token
        self._sessions = sessions
        self._open_requests = 0
        self._open_bytes = 0
        self._registry = registry = CollectorRegistry()
        self._requests = Counter(
            "halo_forge_requests", "Requests by HTTP status.", ["path", "status"], registry=registry
        )
        self._results = Counter(
            "halo_forge_results", "Programs and answers by what became of them.", ["path", "result"], registry=registry
        )
        self._seconds = Histogram(
            "halo_forge_request_seconds", "Time to answer, with waiting.", ["path"], registry=registry, buckets=_BUCKETS
        )
        open_requests = Gauge("halo_forge_open_requests", "Requests that wait or are worked on.", registry=registry)
        open_requests.set_function(lambda: self._open_requests)
        if sessions is not None:
            Gauge("halo_forge_open_sessions", "Episodes of agents.", registry=registry).set_function(sessions.__len__)

    def app(self) -> Starlette:
        """The ASGI application."""
        return Starlette(
            routes=[
                # verl's client tries again after 504, but after no other error.
                self._route("/run_code", self._run_code, when_full=HTTPStatus.GATEWAY_TIMEOUT),
                self._route("/judge", self._judge_answer),
                self._route("/verdicts", self._judge_samples),
                self._route("/tools", self._tools),
                self._route("/get_reward", self._get_reward),
                Route("/health", self._health),
                Route("/metrics", self._metrics),
                *(() if self._sessions is None else self._session_routes(self._sessions)),
            ],
            lifespan=self._expiring_sessions,
            max_body_size=MAX_BODY_BYTES,
        )

    def _route(self, path: str, handler: Handler, *, when_full: HTTPStatus = HTTPStatus.SERVICE_UNAVAILABLE) -> Route:
        async def answer(request: Request) -> Response:
            return await self._respond(path, request, self._handle(request, handler, when_full))

        return Route(path, answer, methods=["POST"])

    async def _respond(self, path: str, request: Request, work: Awaitable[Response]) -> Response:
        """The response of `work`, or the HTTP error for its exception. It is counted in the metrics under `path`."""
        started = time.monotonic()
        response = await _response_of(work)
        self._requests.labels(path, response.status_code).inc()
        self._seconds.labels(path).observe(time.monotonic() - started)
        # NeMo Gym's agents keep only the cookies of the latest response, and post to any route that the model names.
        if (session := request.cookies.get(COOKIE)) is not None and "set-cookie" not in response.headers:
            response.set_cookie(COOKIE, session)
        return response

    def _session_routes(self, sessions: Sessions) -> list[Route]:
        """NeMo Gym's routes. Its agents post a tool call to the tool's name, whichever the model has written."""

        async def rows(request: Request) -> Response:
            if not self._is_allowed(request):
                return _error(HTTPStatus.UNAUTHORIZED, _WRONG_TOKEN)
            return Response("".join(f"{json.dumps(row)}\n" for row in sessions.rows()), media_type="application/jsonl")

        async def seed(request: Request) -> Response:
            return await self._respond("/seed_session", request, self._seed(sessions, request))

        async def aggregate(request: Request) -> Response:
            handler = partial(_aggregate, sessions, request.cookies.get(COOKIE))
            return await self._respond("/aggregate_metrics", request, self._handle(request, handler))

        async def verify(request: Request) -> Response:
            handler = partial(self._verify, sessions, request.cookies.get(COOKIE))
            return await self._respond("/verify", request, self._handle(request, handler))

        async def call(request: Request) -> Response:
            session_id = request.cookies.get(COOKIE)
            handler = partial(_call_tool, sessions, session_id, request.path_params["tool"])
            response = await self._respond("/TOOL", request, self._handle(request, handler))
            if response.status_code not in (HTTPStatus.OK, HTTPStatus.UNAUTHORIZED):
                message = bytes(response.body).decode() or "the client did not wait for it"
                sessions.fail(session_id, f"a tool call got HTTP status {response.status_code}: {message}")
            return response

        return [
            Route("/rows", rows),
            Route("/seed_session", seed, methods=["POST"]),
            Route("/aggregate_metrics", aggregate, methods=["POST"]),
            Route("/verify", verify, methods=["POST"]),
            Route("/{tool:path}", call, methods=["POST"]),
        ]

    async def _seed(self, sessions: Sessions, request: Request) -> Response:
        """Handle ``/seed_session``: start a session for the posted row, and set its cookie."""
        async with self._admitted(request, HTTPStatus.SERVICE_UNAVAILABLE) as body:
            problem_id = sessions.problem_of(_json_object(body))
        # Wait for a free session without the body or a place in the queue, because the open sessions need those.
        del body
        response = _json_response({})
        response.set_cookie(COOKIE, await _until_client_leaves(request, sessions.seed(problem_id)))
        return response

    async def _verify(self, sessions: Sessions, session_id: str | None, body: bytes) -> Response:
        shortened = bodies.without_token_ids(body)
        row = _json_object(shortened)
        if not bodies.is_rollout(row):
            return await _call_tool(sessions, session_id, "verify", b"")
        verdict = await sessions.verify(session_id, row)
        self._results.labels("/verify", verdict.outcome).inc()
        fields = {"reward": verdict.score, "outcome": verdict.outcome}  # NeMo Gym wants the request back with them
        if len(shortened) == len(body):
            return _json_response(row | fields)
        return Response(bodies.with_fields(body, fields), media_type="application/json")

    @asynccontextmanager
    async def _expiring_sessions(self, _: Starlette) -> AsyncIterator[None]:
        expiring = None if self._sessions is None else asyncio.ensure_future(self._sessions.expire())
        yield
        if expiring is not None:
            expiring.cancel()

    async def _handle(
        self, request: Request, handler: Handler, when_full: HTTPStatus = HTTPStatus.SERVICE_UNAVAILABLE
    ) -> Response:
        async with self._admitted(request, when_full) as body:
            answer = await _until_client_leaves(request, handler(body))
            return answer if isinstance(answer, Response) else _json_response(answer)

    @asynccontextmanager
    async def _admitted(self, request: Request, when_full: HTTPStatus) -> AsyncIterator[bytes]:
        """Yield a request's body. Meanwhile the request counts towards the queue's length and `MAX_OPEN_BYTES`.

        Raises:
            Refused: the token is wrong, or the request is past a limit.
        """
        if not self._is_allowed(request):
            raise Refused(HTTPStatus.UNAUTHORIZED, _WRONG_TOKEN)
        if self._open_requests >= self._max_requests:
            async for _ in request.stream():  # clients do not read the response until they have sent everything
                pass
            raise Refused(when_full, f"{self._max_requests} requests are open already; try again")
        reserved = 0

        def reserve(size: int) -> bool:
            """Change this request's reservation to `size` bytes. If they do not fit, release it and return false."""
            nonlocal reserved
            self._open_bytes -= reserved
            reserved = size if self._open_bytes + size <= MAX_OPEN_BYTES else 0
            self._open_bytes += reserved
            return reserved == size

        full = f"the open requests may have {MAX_OPEN_BYTES // 1024**2} MB together; try again"
        self._open_requests += 1
        try:
            received, fits = io.BytesIO(), True
            async for chunk in request.stream():  # to its end, as for a full queue
                fits = fits and reserve(received.tell() + len(chunk))
                if fits:
                    received.write(chunk)
                else:
                    received.close()
            if not fits:
                raise Refused(when_full, full)
            body = received.getvalue()
            is_rollout = self._sessions is not None and request.url.path == "/verify"
            values = count_values(bodies.without_token_ids(body) if is_rollout else body, MAX_VALUES)
            if values > MAX_VALUES:
                raise Refused(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, f"a request may have {MAX_VALUES:,} JSON values")
            if not reserve(max(len(body), BYTES_PER_VALUE * values)):
                raise Refused(when_full, full)
            yield body
        finally:
            self._open_requests -= 1
            self._open_bytes -= reserved

    def _is_allowed(self, request: Request) -> bool:
        """Whether the request has the token: as a bearer, or as the password in ``http://any:TOKEN@host``.

        Trainers' HTTP clients cannot send custom headers, but accept a URL with a password.
        """
        if self._token is None:
            return True
        scheme, _, credentials = request.headers.get("authorization", "").partition(" ")
        if scheme.lower() == "basic":
            try:
                credentials = base64.b64decode(credentials).decode().partition(":")[2]
            except ValueError:
                return False
        return hmac.compare_digest(credentials.encode(), self._token.encode())

    async def _run_code(self, body: bytes) -> JSONObject:
        request = run_code.RunCodeRequest.model_validate_json(body)
        async with asyncio.timeout(request.compile_timeout + request.run_timeout + _RUN_CODE_MARGIN_S):
            response = await run_code.run_code(self._programs, request)
        self._results.labels("/run_code", response.status).inc()
        return response.model_dump()

    async def _judge_answer(self, body: bytes) -> JSONObject:
        """Handle ``/judge``. The body has ``answer``, the keys of the problem format, and optionally ``feedback``."""
        request = _json_object(body)
        if not isinstance(answer := request.pop("answer", None), str):
            raise UserError("'answer' is missing, or not a string")
        feedback_field = {}
        if (kind := request.pop("feedback", None)) in (None, False):
            (verdict,) = await self._verdicts("/judge", [answer], [request])
        else:
            async with asyncio.timeout(_JUDGE_DEADLINE_S):
                verdict, feedback_field["feedback"] = await self._judge.afeedback(answer, **{**request, "kind": kind})
            self._results.labels("/judge", verdict.outcome).inc()
        shown = {name: value for name, value in asdict(verdict).items() if name not in _INTERNAL_FIELDS}
        return {
            "passed": None if verdict.score is None else verdict.passed,
            "score": verdict.score,
            "partial_score": verdict.partial_score,
            **shown,
            **feedback_field,
        }

    async def _judge_samples(self, body: bytes) -> JSONObject:
        """Judge answers to one problem for a run on another machine (`halo_forge.judge.cluster.servers`)."""
        request = VerdictsRequest.model_validate(_json_object(body))
        problem = request.whole_problem()
        samples = [Sample(problem.id, index, answer.text, answer.form) for index, answer in enumerate(request.answers)]
        futures = [self._judge.submit_sample(problem, sample) for sample in samples]
        try:
            verdicts = await asyncio.gather(*map(asyncio.wrap_future, futures))
        finally:
            for future in futures:
                future.cancel()
        return {"verdicts": [asdict(verdict) for verdict in verdicts]}

    async def _tools(self, body: bytes) -> JSONObject:
        """Handle ``/tools``: this machine's versions, sandbox and workers, for a run on another machine."""
        languages = ToolsRequest.model_validate(_json_object(body)).languages
        # A request never causes dependencies to be prepared.
        tools = await self._programs.tools(languages) | installed()
        installation = Installation(installed_version(), tools, self._programs.packages)
        return {
            "workers": self._workers,
            "installation": asdict(installation),
            "sandbox": self._programs.tier,
            "compile_flags": self._programs.config.compile_flags,
            "settings": self._programs.config.changed(),
        }

    async def _get_reward(self, body: bytes) -> JSONObject | float:
        request = RewardRequest.model_validate(_json_object(body))
        if request.response is not None:
            return (await self._rewards([request.response], [request.label]))[0]
        if request.query is None or not len(request.query) == len(request.prompts) == len(request.labels):
            raise UserError("give 'query', 'prompts' and 'labels' of the same length, or 'response' and 'label'")
        answers = list(map(answer_of, request.query, request.prompts))
        rewards = await self._rewards(answers, request.labels)
        return {"rewards": rewards, "scores": rewards, "extra_logs": {}}

    async def _rewards(self, answers: list[str], labels: list[Any]) -> list[float]:
        rewards = []
        problems = (RewardSettings().problem(problem_of(label)) for label in labels)
        pairs = list(map(to_judge, answers, problems))
        codes = [code for code, _ in pairs]
        for verdict in await self._verdicts("/get_reward", codes, [problem for _, problem in pairs]):
            if verdict.score is None:
                raise JudgeError(verdict.detail)
            rewards.append(verdict.score)
        return rewards

    async def _verdicts(self, path: str, answers: list[str], problems: Sequence[JSONObject | Problem]) -> list[Verdict]:
        """Judge the answers as one batch, so that no program keeps running after its request has failed."""
        async with asyncio.timeout(_JUDGE_DEADLINE_S):
            verdicts = await self._judge.abatch(answers, problems)
        for verdict in verdicts:
            self._results.labels(path, verdict.outcome).inc()
        return verdicts

    async def _health(self, _: Request) -> Response:
        return _json_response({"status": "ok", "version": __version__, "open_requests": self._open_requests})

    async def _metrics(self, request: Request) -> Response:
        if not self._is_allowed(request):
            return _error(HTTPStatus.UNAUTHORIZED, _WRONG_TOKEN)
        return Response(generate_latest(self._registry), media_type=CONTENT_TYPE_LATEST)


async def _response_of(work: Awaitable[Response]) -> Response:
    """The response that `work` returns, or the HTTP error for its exception."""
    try:
        return await work
    except Refused as refused:
        return _error(refused.status, str(refused))
    except ClientDisconnect:
        return Response(status_code=_CLIENT_LEFT)
    except asyncio.CancelledError:  # only the HTTP server cancels, when it shuts down
        return _error(HTTPStatus.SERVICE_UNAVAILABLE, "the server is being stopped")
    except TimeoutError:
        return _error(HTTPStatus.GATEWAY_TIMEOUT, "the request timed out; try again, or send fewer at once")
    except ValidationError as error:
        first = error.errors()[0]
        where = ".".join(map(str, first["loc"]))
        return _error(HTTPStatus.UNPROCESSABLE_ENTITY, f"{where}: {first['msg']}" if where else first["msg"])
    except ToolchainError as error:
        return _error(HTTPStatus.NOT_IMPLEMENTED, str(error))
    except UserError as error:
        return _error(HTTPStatus.UNPROCESSABLE_ENTITY, str(error))
    except JudgeError as error:
        return _error(HTTPStatus.SERVICE_UNAVAILABLE, f"no verdict, and so no reward: {error}")


async def _aggregate(sessions: Sessions, session_id: str | None, body: bytes) -> Response:
    rollouts = _json_object(body).get("verify_responses")
    if isinstance(rollouts, list):
        return _json_response(bodies.aggregate(rollouts))
    if session_id is None:
        raise UserError("'verify_responses' is missing, or not a list")
    return await _call_tool(sessions, session_id, "aggregate_metrics", b"")


async def _call_tool(sessions: Sessions, session_id: str | None, tool: str, body: bytes) -> Response:
    arguments = None
    with suppress(UserError):  # the model has written them
        arguments = _json_object(body)
    return PlainTextResponse((await sessions.call(session_id, tool, arguments)).encode(errors="replace"))


async def _until_client_leaves(request: Request, work: Awaitable[Any]) -> Any:
    """The result of `work`, which is cancelled when the client closes the connection."""
    working = asyncio.ensure_future(work)
    leaving = asyncio.ensure_future(request.receive())  # after the body, nothing else can arrive
    try:
        await asyncio.wait((working, leaving), return_when=asyncio.FIRST_COMPLETED)
        if not working.done():
            raise ClientDisconnect
        return working.result()
    finally:
        working.cancel()
        leaving.cancel()


def _json_object(text: str | bytes) -> JSONObject:
    try:
        value = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise UserError(f"this is no JSON: {json_fault(error)}") from None
    if not isinstance(value, dict):
        raise UserError("this is no JSON object")
    return value


def _json_response(content: object, status: HTTPStatus = HTTPStatus.OK) -> Response:
    """A JSON response. It is encoded in ASCII, because texts may contain lone surrogates."""
    return Response(json.dumps(content), status, media_type="application/json")


def _error(status: HTTPStatus, message: str) -> Response:
    return _json_response({"error": message}, status)

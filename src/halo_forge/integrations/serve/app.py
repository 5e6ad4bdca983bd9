"""The server's HTTP endpoints, and what they share: the token check, queue and body limits, deadlines and metrics.

An answer that could not be judged is never reported as failed. The response is either an HTTP error, or says explicitly
that there is no verdict.

A POST goes through `_respond` (errors, metrics), `_handle` (disconnects) and `_admit_request` (token, limits).
"""

from __future__ import annotations

import asyncio
import base64
import hmac
import io
import json
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import asdict, dataclass
from functools import partial
from http import HTTPStatus
from typing import Any

from prometheus_client import CONTENT_TYPE_LATEST, CollectorRegistry, Counter, Gauge, Histogram, generate_latest
from pydantic import BaseModel, ValidationError
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from halo_forge._util.readers.json_errors import describe_json_error
from halo_forge._util.readers.json_size import BYTES_PER_VALUE, count_values
from halo_forge.errors import JudgeError, ToolchainError, UserError
from halo_forge.integrations.serve import run_code
from halo_forge.integrations.serve.local_only import LocalOnly
from halo_forge.integrations.serve.nemo_gym import bodies
from halo_forge.integrations.serve.programs import ProgramRunner
from halo_forge.integrations.serve.sessions import COOKIE, Sessions
from halo_forge.judge.cluster.node import Installation, installed_version
from halo_forge.judge.interface import Judge
from halo_forge.models.wire.served.reading import RequestError
from halo_forge.problems.rows import reference_of
from halo_forge.problems.wire import WireProblem
from halo_forge.rewards import answer_of, problem_of
from halo_forge.rewards.episodes import answer_and_problem
from halo_forge.rewards.settings import RewardSettings
from halo_forge.tasks.dependencies.store import installed
from halo_forge.types import JSONObject, Language, Problem, Sample, SampleForm, Verdict
from halo_forge.verifiers.python.suites import is_unconfirmed
from halo_forge.verifiers.registry import self_test_in
from halo_forge.version import __version__

_log = logging.getLogger(__name__)

MAX_BODY_BYTES = 64 * 1024 * 1024
MAX_VALUES = 2_000_000  # JSON values per request
MAX_OPEN_BYTES = 256 * 1024 * 1024  # memory for all open requests; each counts its body or its parsed size
_RUN_CODE_MARGIN_S = 8.0  # added to the two time limits; verl's client adds 10 s
_JUDGE_DEADLINE_S = 110.0  # slime waits for 120 s, OpenRLHF for 180 s
_STATUS_CLIENT_CLOSED = 499  # nginx's status for a client that disconnected; only the metrics see it
_STATUS_WHEN_FULL = {"/run_code": HTTPStatus.GATEWAY_TIMEOUT}  # the only status after which verl's client retries
_LATENCY_BUCKETS = (0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, 100)  # seconds
_WRONG_TOKEN_MESSAGE = "the token is missing or wrong"
_INTERNAL_FIELDS = ("problem_id", "index", "program", "same_as", "errors", "cause")  # only runs need these

type Handler = Callable[[Request, bytes], Awaitable[Any]]
"""Takes a request and its body, and returns a response or its JSON."""


class RewardRequest(BaseModel):
    """A trainer's request to ``/get_reward``. OpenRLHF sends lists of answers, and slime sends a single answer."""

    query: list[str] | None = None  # OpenRLHF: each item is a prompt followed by its answer
    prompts: list[str] = []
    labels: list[Any] = []
    response: str | None = None  # slime: one answer, with `label`
    label: Any = None


class _Answer(BaseModel):
    text: str
    form: SampleForm


class VerdictsRequest(WireProblem):
    """The body of ``/verdicts``: a problem and its answers, sent by a run with ``--cluster URL``."""

    answers: list[_Answer]


class ToolsRequest(BaseModel):
    """The body of ``/tools``, with which such a run checks this server's tool versions before it sends answers."""

    languages: frozenset[Language] = frozenset()


@dataclass(eq=False, repr=False)  # no repr, which would show the token
class JudgeServer:
    """Answers HTTP requests, using a `Judge` and a `ProgramRunner`. The caller closes both.

    Attributes:
        workers: how many answers the judge judges at the same time.
        queue: how many further requests may wait.
        token: if given, every request except ``/health`` has to include it. Otherwise `LocalOnly` applies.
        sessions: agent episodes, which are served through NeMo Gym's routes.
        allow_in_process: whether ``/get_reward`` accepts passes that can be forged.
        no_verdict: its reward for an answer that cannot get a verdict; ``None`` fails the request.
    """

    judge: Judge
    programs: ProgramRunner
    workers: int
    queue: int
    token: str | None = None
    sessions: Sessions | None = None
    allow_in_process: bool = False
    no_verdict: float | None = 0.0

    def __post_init__(self) -> None:
        self._max_requests = self.workers + self.queue
        self._open_requests = 0
        self._open_bytes = 0
        self._without_verdict = 0
        self._registry = registry = CollectorRegistry()
        self._request_counter = Counter(
            "halo_forge_requests", "Requests by HTTP status.", ["path", "status"], registry=registry
        )
        self._result_counter = Counter(
            "halo_forge_results", "Programs and answers by what became of them.", ["path", "result"], registry=registry
        )
        self._latency_histogram = Histogram(
            "halo_forge_request_seconds",
            "Time to answer, with waiting.",
            ["path"],
            registry=registry,
            buckets=_LATENCY_BUCKETS,
        )
        open_requests = Gauge("halo_forge_open_requests", "Requests that wait or are worked on.", registry=registry)
        open_requests.set_function(lambda: self._open_requests)
        if (sessions := self.sessions) is not None:
            Gauge("halo_forge_open_sessions", "Episodes of agents.", registry=registry).set_function(sessions.__len__)

    def app(self) -> Starlette:
        """The ASGI application."""
        return Starlette(
            routes=[
                self._route("/run_code", self._run_code),
                self._route("/judge", self._judge_answer),
                self._route("/verdicts", self._judge_samples),
                self._route("/tools", self._tools),
                self._route("/get_reward", self._get_reward),
                Route("/health", self._health),
                Route("/metrics", self._metrics),
                *(() if self.sessions is None else self._session_routes(self.sessions)),
            ],
            middleware=[Middleware(LocalOnly)] if self.token is None else [],
            max_body_size=MAX_BODY_BYTES,
        )

    def _route(self, path: str, handler: Handler) -> Route:
        async def answer(request: Request) -> Response:
            return await self._respond(path, request, self._handle(request, handler))

        return Route(path, answer, methods=["POST"])

    async def _respond(self, path: str, request: Request, work: Awaitable[Response]) -> Response:
        """Await `work`, turn its exception into an HTTP error, and record the response in the metrics for `path`."""
        started = time.monotonic()
        response = await _response_or_error(work)
        self._request_counter.labels(path, response.status_code).inc()
        self._latency_histogram.labels(path).observe(time.monotonic() - started)
        # Always echo the cookie: NeMo Gym's agents keep only the cookies of the latest response, whatever its route.
        if (session := request.cookies.get(COOKIE)) is not None and "set-cookie" not in response.headers:
            response.set_cookie(COOKIE, session)
        return response

    def _session_routes(self, sessions: Sessions) -> list[Route]:
        """NeMo Gym's routes. Its agents post a tool call to /TOOL_NAME, with any name that the model wrote."""

        async def rows(request: Request) -> Response:
            if not self._is_authorized(request):
                return _error_response(HTTPStatus.UNAUTHORIZED, _WRONG_TOKEN_MESSAGE)
            return Response("".join(f"{json.dumps(row)}\n" for row in sessions.rows()), media_type="application/jsonl")

        async def seed(request: Request) -> Response:
            return await self._respond("/seed_session", request, self._seed_session(sessions, request))

        async def call(request: Request) -> Response:
            handler = partial(_call_tool, sessions, request.path_params["tool"])
            response = await self._respond("/TOOL", request, self._handle(request, handler))
            status = response.status_code
            if status not in (HTTPStatus.OK, HTTPStatus.UNAUTHORIZED):
                message = bytes(response.body).decode() or "the client did not wait for it"
                sessions.fail(request.cookies.get(COOKIE), f"a tool call got HTTP status {status}: {message}")
            return response

        return [
            Route("/rows", rows),
            Route("/seed_session", seed, methods=["POST"]),
            self._route("/aggregate_metrics", partial(_aggregate, sessions)),
            self._route("/verify", partial(self._verify, sessions)),
            Route("/{tool:path}", call, methods=["POST"]),
        ]

    async def _seed_session(self, sessions: Sessions, request: Request) -> Response:
        """Handle ``/seed_session``: start a session for the posted row, and set its cookie."""
        async with self._admit_request(request) as body:
            problem_id = sessions.problem_of(_parse_json_object(body))
        # Release the body and the queue slot before waiting for a free session: the open sessions need them to finish.
        del body
        response = _json_response({})
        response.set_cookie(COOKIE, await _cancel_on_disconnect(request, sessions.seed(problem_id)))
        return response

    async def _verify(self, sessions: Sessions, request: Request, body: bytes) -> Response:
        stripped_body = bodies.without_token_ids(body)
        row = _parse_json_object(stripped_body)
        if not bodies.is_rollout(row):  # the model has called a tool named "verify"
            return await _call_tool(sessions, "verify", request, b"")
        verdict = await sessions.verify(request.cookies.get(COOKIE), row)
        self._result_counter.labels("/verify", verdict.outcome).inc()
        result_fields = {"reward": verdict.score, "outcome": verdict.outcome}  # NeMo Gym expects the request plus these
        if len(stripped_body) == len(body):  # it had no token ids, so `row` is the whole request
            return _json_response(row | result_fields)
        return Response(bodies.with_fields(body, result_fields), media_type="application/json")

    async def _handle(self, request: Request, handler: Handler) -> Response:
        async with self._admit_request(request) as body:
            answer = await _cancel_on_disconnect(request, handler(request, body))
            return answer if isinstance(answer, Response) else _json_response(answer)

    @asynccontextmanager
    async def _admit_request(self, request: Request) -> AsyncIterator[bytes]:
        """Yield a request's body, counted against the queue and memory limits. Raises `RequestError` if not allowed."""
        if not self._is_authorized(request):
            raise RequestError(HTTPStatus.UNAUTHORIZED, _WRONG_TOKEN_MESSAGE)
        when_full = _STATUS_WHEN_FULL.get(request.scope["path"], HTTPStatus.SERVICE_UNAVAILABLE)
        if self._open_requests >= self._max_requests:
            async for _ in request.stream():  # clients do not read the response until they have sent everything
                pass
            raise RequestError(when_full, f"{self._max_requests} requests are open already; try again")
        reserved_bytes = 0

        def reserve(size: int) -> bool:
            """Change this request's reservation to `size` bytes. If they do not fit, release it and return false."""
            nonlocal reserved_bytes
            self._open_bytes -= reserved_bytes
            reserved_bytes = size if self._open_bytes + size <= MAX_OPEN_BYTES else 0
            self._open_bytes += reserved_bytes
            return reserved_bytes == size

        memory_full_message = f"the open requests may have {MAX_OPEN_BYTES // 1024**2} MB together; try again"
        self._open_requests += 1
        try:
            received, fits = io.BytesIO(), True
            async for chunk in request.stream():  # drain the stream even if it does not fit, as above
                fits = fits and reserve(received.tell() + len(chunk))
                if fits:
                    received.write(chunk)
                else:
                    received.close()  # frees its memory
            if not fits:
                raise RequestError(when_full, memory_full_message)
            body = received.getvalue()
            is_rollout = self.sessions is not None and request.url.path == "/verify"
            value_count = count_values(bodies.without_token_ids(body) if is_rollout else body, MAX_VALUES)
            if value_count > MAX_VALUES:
                why = f"a request may have {MAX_VALUES:,} JSON values"
                raise RequestError(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, why)
            if not reserve(max(len(body), BYTES_PER_VALUE * value_count)):
                raise RequestError(when_full, memory_full_message)
            yield body
        finally:
            self._open_requests -= 1
            self._open_bytes -= reserved_bytes

    def _is_authorized(self, request: Request) -> bool:
        """Whether the request has the token: as a bearer, or as the password in ``http://any:TOKEN@host``.

        Trainers' HTTP clients cannot send custom headers, but accept a URL with a password.
        """
        if self.token is None:
            return True
        scheme, _, credentials = request.headers.get("authorization", "").partition(" ")
        if scheme.lower() == "basic":
            try:
                credentials = base64.b64decode(credentials).decode().partition(":")[2]
            except ValueError:
                return False
        return hmac.compare_digest(credentials.encode(), self.token.encode())

    async def _run_code(self, _: Request, body: bytes) -> JSONObject:
        request = run_code.RunCodeRequest.model_validate_json(body)
        async with asyncio.timeout(request.compile_timeout + request.run_timeout + _RUN_CODE_MARGIN_S):
            response = await run_code.run_code(self.programs, request)
        self._result_counter.labels("/run_code", response.status).inc()
        return response.model_dump()

    async def _judge_answer(self, _: Request, body: bytes) -> JSONObject:
        """Handle ``/judge``. The body has ``answer``, the keys of the problem format, and optionally ``feedback``."""
        request = _parse_json_object(body)
        if not isinstance(answer := request.pop("answer", None), str):
            raise UserError("'answer' is missing, or not a string")
        feedback_field = {}
        feedback_kind = request.pop("feedback", None)
        if feedback_kind in (None, False):
            (verdict,) = await self._judge_batch("/judge", [answer], [request])
        else:
            async with asyncio.timeout(_JUDGE_DEADLINE_S):
                verdict, message = await self.judge.afeedback(answer, **{**request, "kind": feedback_kind})
            feedback_field = {"feedback": message}
            self._result_counter.labels("/judge", verdict.outcome).inc()
        public_fields = {name: value for name, value in asdict(verdict).items() if name not in _INTERNAL_FIELDS}
        return {
            "passed": None if verdict.score is None else verdict.passed,
            "score": verdict.score,
            "partial_score": verdict.partial_score,
            **public_fields,
            **feedback_field,
        }

    async def _judge_samples(self, _: Request, body: bytes) -> JSONObject:
        """Judge answers to one problem for a run on another machine (`halo_forge.judge.cluster.servers`)."""
        request = VerdictsRequest.model_validate(_parse_json_object(body))
        problem = request.whole_problem()
        samples = [Sample(problem.id, index, answer.text, answer.form) for index, answer in enumerate(request.answers)]
        futures = [self.judge.submit_sample(problem, sample) for sample in samples]
        try:
            verdicts = await asyncio.gather(*map(asyncio.wrap_future, futures))
        finally:
            for future in futures:
                future.cancel()
        return {"verdicts": [asdict(verdict) for verdict in verdicts]}

    async def _tools(self, _: Request, body: bytes) -> JSONObject:
        """Handle ``/tools``: this machine's versions, sandbox and workers, for a run on another machine."""
        languages = ToolsRequest.model_validate(_parse_json_object(body)).languages
        # Report only the dependencies that are already installed. A request must never trigger an installation.
        tools = await self.programs.tools(languages) | installed()
        installation = Installation(installed_version(), tools, self.programs.judge.packages)
        return {
            "workers": self.workers,
            "installation": asdict(installation),
            "sandbox": self.programs.judge.sandbox.tier,
            "compile_flags": self.programs.config.compile_flags,
            "settings": self.programs.config.changed(),
        }

    async def _get_reward(self, _: Request, body: bytes) -> JSONObject | float:
        request = RewardRequest.model_validate(_parse_json_object(body))
        if request.response is not None:  # slime's form; the rest is OpenRLHF's
            return (await self._rewards([request.response], [request.label], [None]))[0]
        if request.query is None or not len(request.query) == len(request.prompts) == len(request.labels):
            raise UserError("give 'query', 'prompts' and 'labels' of the same length, or 'response' and 'label'")
        answers = list(map(answer_of, request.query, request.prompts))
        rewards = await self._rewards(answers, request.labels, request.prompts)
        return {"rewards": rewards, "scores": rewards, "extra_logs": {}}

    async def _rewards(self, answers: list[str], labels: list[Any], prompts: Sequence[str | None]) -> list[float]:
        settings = RewardSettings(allow_in_process=self.allow_in_process)
        problems = (settings.problem(problem_of(label), reference_of(label)) for label in labels)
        pairs = list(map(answer_and_problem, answers, problems, prompts))
        verdicts = await self._judge_batch(
            "/get_reward", [code for code, _ in pairs], [problem for _, problem in pairs]
        )
        for row, verdict in enumerate(verdicts):
            if verdict.score is None and not is_unconfirmed(verdict):
                verdicts[row] = await self._judge_again(*pairs[row])

        if lacking := [verdict for verdict in verdicts if verdict.score is None]:
            if self.no_verdict is None:
                raise JudgeError(lacking[0].detail)
            self._without_verdict += len(lacking)
            message = "/get_reward: no verdict for %d of %d answers (%d in all so far), whose reward is %g: %s"
            _log.warning(
                message, len(lacking), len(verdicts), self._without_verdict, self.no_verdict, lacking[0].detail
            )
        return [(self.no_verdict or 0.0) if verdict.score is None else verdict.score for verdict in verdicts]

    async def _judge_again(self, code: str, problem: Problem) -> Verdict:
        """Judge an answer again. If a correct program in its language fails too, the trainer should retry later."""
        async with asyncio.timeout(_JUDGE_DEADLINE_S):
            (verdict,) = await self.judge.abatch([code], [problem])
            if verdict.score is None:
                has_toolchain = problem.custom is None and problem.fault is None
                language = problem.language if has_toolchain else Language.PYTHON
                control = await asyncio.wrap_future(self.judge.submit_sample(*self_test_in(language)))
                if not control.passed:
                    raise JudgeError(verdict.detail)
        return verdict

    async def _judge_batch(
        self, path: str, answers: list[str], problems: Sequence[JSONObject | Problem]
    ) -> list[Verdict]:
        """Judge the answers as one batch, so that no program keeps running after its request has failed."""
        async with asyncio.timeout(_JUDGE_DEADLINE_S):
            verdicts = await self.judge.abatch(answers, problems)
        for verdict in verdicts:
            self._result_counter.labels(path, verdict.outcome).inc()
        return verdicts

    async def _health(self, _: Request) -> Response:
        return _json_response({"status": "ok", "version": __version__, "open_requests": self._open_requests})

    async def _metrics(self, request: Request) -> Response:
        if not self._is_authorized(request):
            return _error_response(HTTPStatus.UNAUTHORIZED, _WRONG_TOKEN_MESSAGE)
        return Response(generate_latest(self._registry), media_type=CONTENT_TYPE_LATEST)


async def _response_or_error(work: Awaitable[Response]) -> Response:
    """The response that `work` returns, or the HTTP error for its exception."""
    try:
        return await work
    except RequestError as error:
        return _error_response(error.status, str(error))
    except ClientDisconnect:
        return Response(status_code=_STATUS_CLIENT_CLOSED)
    except asyncio.CancelledError:  # only the HTTP server cancels a handler, when it shuts down
        return _error_response(HTTPStatus.SERVICE_UNAVAILABLE, "the server is being stopped")
    except TimeoutError:
        return _error_response(HTTPStatus.GATEWAY_TIMEOUT, "the request timed out; try again, or send fewer at once")
    except ValidationError as error:
        first = error.errors()[0]
        where = ".".join(map(str, first["loc"]))
        return _error_response(HTTPStatus.UNPROCESSABLE_ENTITY, f"{where}: {first['msg']}" if where else first["msg"])
    except ToolchainError as error:
        return _error_response(HTTPStatus.NOT_IMPLEMENTED, str(error))
    except UserError as error:
        return _error_response(HTTPStatus.UNPROCESSABLE_ENTITY, str(error))
    except JudgeError as error:
        return _error_response(HTTPStatus.SERVICE_UNAVAILABLE, f"no verdict, and so no reward: {error}")


async def _aggregate(sessions: Sessions, request: Request, body: bytes) -> Response:
    rollouts = _parse_json_object(body).get("verify_responses")
    if isinstance(rollouts, list):
        return _json_response(bodies.aggregate(rollouts))
    if COOKIE not in request.cookies:
        raise UserError("'verify_responses' is missing, or not a list")
    # The model has called a tool named "aggregate_metrics".
    return await _call_tool(sessions, "aggregate_metrics", request, b"")


async def _call_tool(sessions: Sessions, tool: str, request: Request, body: bytes) -> Response:
    arguments = None
    with suppress(UserError):  # the model wrote the arguments, so they may be invalid
        arguments = _parse_json_object(body)
    text = await sessions.call(request.cookies.get(COOKIE), tool, arguments)
    return PlainTextResponse(text.encode(errors="replace"))


async def _cancel_on_disconnect(request: Request, work: Awaitable[Any]) -> Any:
    """The result of `work`, which is cancelled when the client closes the connection."""
    work_task = asyncio.ensure_future(work)
    disconnect_task = asyncio.ensure_future(request.receive())  # after the body, only a disconnect can arrive
    try:
        await asyncio.wait((work_task, disconnect_task), return_when=asyncio.FIRST_COMPLETED)
        if not work_task.done():
            raise ClientDisconnect
        return work_task.result()
    finally:
        work_task.cancel()
        disconnect_task.cancel()


def _parse_json_object(text: str | bytes) -> JSONObject:
    try:
        value = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise UserError(f"this is no JSON: {describe_json_error(error)}") from None
    if not isinstance(value, dict):
        raise UserError("this is no JSON object")
    return value


def _json_response(content: object, status: int = HTTPStatus.OK) -> Response:
    """A JSON response. It is encoded in ASCII, because texts may contain lone surrogates."""
    return Response(json.dumps(content), status, media_type="application/json")


def _error_response(status: int, message: str) -> Response:
    return _json_response({"error": message}, status)

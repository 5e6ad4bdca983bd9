"""Judges a run's samples on servers of ``halo-forge serve``, over HTTP. This is ``--cluster URL,URL``, without Ray.

Limits: a server judges with the default `VerdictSettings`, and prepares no dependencies. Every request carries its
problem, so large tests are judged faster on a Ray cluster.
"""

from __future__ import annotations

import json
import os
import socket
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from urllib.parse import urlsplit

import httpx2

from halo_forge._util.processes.closing import on_failure
from halo_forge.advice import say
from halo_forge.errors import JudgeError, ToolchainError, UserError, first_line, option_of
from halo_forge.judge.cluster.dispatch import CpusBusy, JudgeLost, SampleToJudge
from halo_forge.judge.cluster.node import Installation, NodeJob
from halo_forge.problems.wire import to_wire
from halo_forge.tasks.registry import kind_of
from halo_forge.types import JSONObject, Limits, Outcome, Problem, SampleKey, Verdict
from halo_forge.types.verdict import ErrorCause
from halo_forge.verifiers.registry import AUTO

_CONNECT_TIMEOUT_S = 10.0
_KEEP_ALIVE = (  # a machine that is switched off is noticed after 20 s
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 5),
    (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 5),
    (socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 3),
)


class ServerCluster:
    """Implements `dispatch.Cluster` for the ``halo-forge serve`` servers at the given addresses."""

    def __init__(self, addresses: Sequence[str], job: NodeJob, problems: Mapping[str, Problem]) -> None:
        """Raise `UserError` for settings that servers can't apply."""
        config = job.config
        option = say("[[--unsafe]]") if config.unsafe else _unsupported_option(config.changed())
        if option is not None:
            raise UserError(option, " is not for servers that judge; leave it out")
        if config.sandbox != AUTO:
            raise UserError("[[--sandbox]] is not for servers that judge; give it to halo-forge serve")
        limits = config.limits
        sendable_limits = replace(Limits(), cpu_s=limits.cpu_s, memory_mb=limits.memory_mb)  # the rest are defaults
        if sendable_limits != limits:
            raise UserError("these problems have limits that no server applies; judge them here or on a Ray cluster")
        self.problems = {name: _with_explicit_limits(problem, limits) for name, problem in problems.items()}
        self.job = job
        self.description: JSONObject = {}
        self.unused_addresses = set(addresses)  # a closed judge adds its address again, to be reconnected

    def new_judges(self) -> Iterator[ServerJudge]:
        for address in tuple(self.unused_addresses):
            self.unused_addresses.discard(address)
            yield ServerJudge(address, self)


class ServerJudge:
    """One ``halo-forge serve`` server, used as a `halo_forge.judge.cluster.dispatch.RemoteJudge`."""

    def __init__(self, address: str, cluster: ServerCluster) -> None:
        self.machine = urlsplit(address).netloc.rpartition("@")[2]  # without a password
        self.cpus = 1  # a placeholder until `open` asks the server
        self._address = address
        self._cluster = cluster
        token = os.environ.get("HALO_FORGE_TOKEN")
        self._client = httpx2.Client(
            base_url=address,
            headers={"Authorization": f"Bearer {token}"} if token else {},
            timeout=httpx2.Timeout(None, connect=_CONNECT_TIMEOUT_S),  # a batch may have many slow programs
            transport=httpx2.HTTPTransport(socket_options=_KEEP_ALIVE),
        )

    def open(self) -> str:
        """Check that the server can judge this run, and return the tier of its sandbox."""
        response = self._post("/tools", {"languages": sorted(self._cluster.job.languages)})
        with on_failure(self._client.close):
            if response.is_error:
                raise ToolchainError(f"it refuses: {response.text}")
            server = response.json()
            difference = self._cluster.job.installation.difference(Installation(**server["installation"]))
            if difference is not None:
                raise ToolchainError(difference)
            if (option := _unsupported_option(server["settings"])) is not None:
                raise ToolchainError(say("it was started with ", option))
        self.cpus = server["workers"]
        return str(server["sandbox"])

    def judge(self, answers: Sequence[SampleToJudge]) -> list[Verdict]:
        verdicts: dict[SampleKey, Verdict] = {}
        groups: dict[object, list[SampleToJudge]] = {}  # one request for each problem and history
        for answer in answers:
            groups.setdefault((answer.sample.problem_id, answer.history), []).append(answer)
        for group in groups.values():
            problem, samples = group[0].problem(self._cluster.problems), [answer.sample for answer in group]
            texts = [{"text": sample.text, "form": sample.form} for sample in samples]
            response = self._post("/verdicts", {**to_wire(problem), "answers": texts})
            if response.is_error:
                raise JudgeError(f"{self.machine} refuses it: {response.text}")
            for sample, verdict in zip(samples, response.json()["verdicts"], strict=True):
                local_fields = {"problem_id": problem.id, "index": sample.index, "outcome": Outcome(verdict["outcome"])}
                cause = ErrorCause(verdict["cause"]) if verdict.get("cause") else None
                verdicts[sample.key] = Verdict(**{**verdict, **local_fields, "cause": cause})
        return [verdicts[answer.sample.key] for answer in answers]

    def is_reachable(self) -> bool | None:
        """Never true: a restarted server may have another version, so it must be closed and reopened."""
        try:
            self._client.get("/health")
        except httpx2.HTTPError:
            return None
        return False

    def close(self) -> None:
        self._client.close()
        self._cluster.unused_addresses.add(self._address)

    def _post(self, path: str, body: JSONObject) -> httpx2.Response:
        """Post `body`. Raises `JudgeLost` or `CpusBusy` if the server cannot judge now."""
        content = json.dumps(body).encode()  # escapes non-ASCII text, because answers may contain lone surrogates
        try:
            response = self._client.post(path, content=content)
        except httpx2.HTTPError as error:
            raise JudgeLost(first_line(error)) from error
        if response.status_code == httpx2.codes.SERVICE_UNAVAILABLE:
            raise CpusBusy
        if response.is_server_error and response.status_code != httpx2.codes.NOT_IMPLEMENTED:  # 501: it lacks a tool
            raise JudgeLost(f"HTTP {response.status_code}")
        return response


def _unsupported_option(changed: JSONObject) -> str | None:
    """The option of the first non-default setting that a request cannot carry. Only limits can be sent."""
    return next((option_of(name) for name in changed if name != "limits"), None)


def _with_explicit_limits(problem: Problem, run_limits: Limits) -> Problem:
    """The problem with its missing limits filled in from the run's, because a server does not know the run."""
    own, defaults = problem.limits, kind_of(problem).limits(run_limits)
    if defaults is None:
        return problem
    limits = own.apply(defaults)
    return replace(problem, limits=replace(own, cpu_s=limits.cpu_s, memory_mb=limits.memory_mb))

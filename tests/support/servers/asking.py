"""Ask a test's server for samples, with short pauses between attempts."""

from __future__ import annotations

import threading
from collections.abc import Iterable
from contextlib import closing
from typing import Any

from halo_forge.models.base import GenerationRequest, SamplingSettings
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.connecting.http import RetryPolicy
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.solvers.single import SingleTurn
from halo_forge.types import Language, Problem, Sample
from support.servers.serving import Server

PROBLEM = Problem("p", "Say it.", Language.PYTHON)
CODE = Problem("code", "def f():\n", Language.PYTHON, prompt_is_code=True)
HASTY = RetryPolicy(timeout_s=60.0, max_outage_s=60.0, max_attempts=4, first_delay_s=0.001, max_delay_s=0.01)


def problems(count: int) -> list[Problem]:
    """Problems whose prompts are their numbers."""
    return [Problem(f"p{number:02}", str(number), Language.PYTHON) for number in range(count)]


def ask(
    server: Server,
    asked: Iterable[Problem] = (PROBLEM,),
    *,
    name: str = "",
    count: int = 1,
    concurrency: int | None = None,
    retry: RetryPolicy = HASTY,
    **settings: Any,
) -> list[Sample]:
    """`count` samples of each problem, in order, from the model `name`."""
    address = parse_address(f"{server.url}#{name}", {})
    requests = [GenerationRequest(problem, 0, count) for problem in asked]
    with closing(
        SingleTurn(OpenAIEngine(address, SamplingSettings(**settings), concurrency=concurrency, retry=retry))
    ) as sampler:
        return sorted(sampler.generate(requests, threading.Event()), key=lambda sample: sample.key)

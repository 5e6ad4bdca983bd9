"""The child process of ``doctor --gpu``, in which one engine completes some prompts, as in a phase of RAFT.

``python -m halo_forge.cli.selftest.child MODEL ENGINE PROMPT...`` prints one line of JSON: `Generated`, or
``{"failed": reason}``.
"""

from __future__ import annotations

import json
import random
import sys
import threading
from collections.abc import Sequence
from contextlib import closing
from dataclasses import asdict, dataclass

import psutil

from halo_forge.cli.selftest.model import LETTERS
from halo_forge.errors import HaloForgeError, first_line
from halo_forge.models.base import GenerationRequest, LoadsModel, SamplingSettings
from halo_forge.models.registry import EngineRequest, find_model
from halo_forge.solvers.single import SingleTurn, open_sampler
from halo_forge.types import Language, Problem, PromptStyle

# The prompts differ in length and run in one batch, because GPUs use different kernels for batches.
PROMPTS = ("abc", "the quick brown fox", "forge" * 30, "z")
ANSWER_TOKENS = 16
# Some GPU kernels go wrong only beyond one micro-batch of 512 tokens, one batch of 2,048, or a still larger size.
LONG_PROMPTS = tuple("".join(random.Random(length).choices(LETTERS, k=length)) for length in (490, 900, 2100, 4200))


@dataclass(frozen=True, slots=True)
class Generated:
    """The engine's completion of each prompt. `pids` are the processes that the engine started."""

    engine: str
    version: str
    device: str
    texts: list[str]
    pids: list[int]


def generate(model: str, engine: str, prompts: Sequence[str]) -> Generated:
    """Open the engine as a run does, and decode greedily."""
    settings = SamplingSettings(temperature=0.0, max_tokens=ANSWER_TOKENS, prompt_style=PromptStyle.COMPLETION)
    request = EngineRequest(find_model(model, engine), settings, max(map(len, prompts)))
    problems = [
        Problem(str(index), text, Language.C, prompt_is_code=True, stop=("\n",)) for index, text in enumerate(prompts)
    ]
    never_cancelled = threading.Event()
    with closing(open_sampler(request)) as sampler:
        assert isinstance(sampler, SingleTurn)
        assert isinstance(sampler.engine, LoadsModel)
        placement = sampler.engine.load_model(never_cancelled)
        samples = sampler.generate([GenerationRequest(problem, 0, 1) for problem in problems], never_cancelled)
        texts = {sample.problem_id: sample.text for sample in samples}
        pids = [process.pid for process in psutil.Process().children(recursive=True)]
    info = sampler.info
    answers = [texts[problem.id] for problem in problems]
    return Generated(info.engine, info.engine_version, str(placement), answers, pids)


def main(model: str, engine: str, *prompts: str) -> None:
    try:
        message = asdict(generate(model, engine, prompts))
    except Exception as error:  # any error of a library or driver belongs in the report
        kind = "" if isinstance(error, HaloForgeError) else f"{type(error).__name__}: "
        message = {"failed": kind + first_line(error)}
    print(f"\n{json.dumps(message)}", flush=True)  # noqa: T201  # a library may have left a line unfinished


if __name__ == "__main__":
    main(*sys.argv[1:])

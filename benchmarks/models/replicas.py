"""How much faster several replicas sample than one. Each has one core, and loading and warming up are not timed.

PYTHONPATH=tests python -m benchmarks.models.replicas COUNT [MODEL]

Without a model, the replicas are stand-ins that wait 0.1 s for each answer.
"""

from __future__ import annotations

import itertools
import os
import sys
import tempfile
import threading
import time
from contextlib import closing
from pathlib import Path

import psutil

from halo_forge.models.base import SamplingSettings
from halo_forge.models.hardware.layout import Layout
from halo_forge.models.messages import Request
from halo_forge.models.registry import EngineRequest, find_model, open_engine
from halo_forge.models.replicas.engine import Replicas
from halo_forge.problems import load_problems
from halo_forge.solvers.prompts import prompt_for
from support.models.delayed_engine import delayed_replicas, install

SETTINGS = SamplingSettings(max_tokens=12)


def replicas(count: int, model: str | None) -> Replicas:
    if model is None:
        return delayed_replicas(count)
    request = EngineRequest(find_model(model, "transformers"), SETTINGS, longest_prompt=1000)
    return Replicas(open_engine(request), request, Layout.even(count))


def seconds(engine: Replicas) -> float:
    requests = [Request(prompt_for(problem, SETTINGS), count=8) for problem in load_problems("composed:16").problems]
    with closing(engine):
        engine.load_model(threading.Event())
        processes = [child for child in psutil.Process().children() if child.name() != "sh"]  # no watchdogs
        for process, core in zip(processes, itertools.cycle(os.sched_getaffinity(0))):
            process.cpu_affinity([core])
        list(engine.reply(requests[-len(processes) :], threading.Event()))

        started = time.monotonic()
        assert len(list(engine.reply(requests, threading.Event()))) == 128
        return time.monotonic() - started


def main(count: str, model: str | None = None) -> None:
    with tempfile.TemporaryDirectory() as folder:
        os.environ.update(OMP_NUM_THREADS="1", PYTHONPATH=install(Path(folder)))
        one, several = (seconds(replicas(number, model)) for number in (1, int(count)))
    print(f"1 replica: {one:.2f} s; {count} replicas: {several:.2f} s; {one / several:.2f} times as fast")


if __name__ == "__main__":
    main(*sys.argv[1:])

"""The CPU time of an agent's short step, in halo-forge and in mini-swe-agent's environments, in one run.

    python -m benchmarks.agents.step_cost [--mini PYTHON] [--episodes N] [--steps N] [--rounds N]

An episode runs `COMMAND` several times in a small project, and fixes it. A run asks a scripted server, whose own time
is left out. Each way is measured with N and with 2 N episodes, and with N longer ones. The differences give the cost of
one more step and of one more episode, without the start. PYTHON has mini-swe-agent, whose environments run the same
commands without a model, a patch or a verdict.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from statistics import median

from benchmarks.machine import cpu_s, measured_on

import halo_forge as hf
from halo_forge.runs.execute import execute
from halo_forge.runs.spec import RunSpec
from halo_forge.sandbox.bubblewrap import find_bwrap
from halo_forge.types.events import ignore
from support.episodes.agents import FIX, project, scripted
from support.servers.serving import serving

COMMAND = "cat twice.py"
AT_ONCE = 16
MORE_STEPS = 20
MINI = """
import sys, tempfile, time, resource
from minisweagent.environments import get_environment_class
name, command, episodes, steps = sys.argv[1:]
used = lambda: (sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) + time.process_time(), time.process_time())
kind = get_environment_class(name)
before = used()
for _ in range(int(episodes)):
    with tempfile.TemporaryDirectory() as directory:
        open(f"{directory}/twice.py", "w").write("def twice(n): ...")
        environment = kind(cwd=directory)
        for _ in range(int(steps)):
            assert environment.execute({"command": command})["returncode"] == 0
print(*(after - start for after, start in zip(used(), before)))
"""
Cost = tuple[float, float]  # CPU seconds of all processes, and of the main one


def run_settings(sandbox: str, episodes: int, steps: int) -> Cost:
    rule = scripted({"Fix it": [*[COMMAND] * (steps - 1), FIX]})
    with serving(rule, context=100_000) as server, ProcessPoolExecutor(1) as process:
        return process.submit(_run, server.url, sandbox, episodes).result()


def _run(url: str, sandbox: str, episodes: int) -> Cost:
    problems = [project(str(number)) for number in range(episodes)]
    with tempfile.TemporaryDirectory() as directory:
        settings = {"sandbox": sandbox, "concurrency": AT_ONCE, "hardware_metrics": False}
        spec = RunSpec(model=url, prompts=problems, agent=True, output=f"{directory}/r.json", **settings)
        assert execute(spec, ignore, threading.Event()).passed == episodes
    return cpu_s(), time.process_time()


def of_an_environment(sandbox: str, episodes: int, steps: int) -> Cost:
    with ProcessPoolExecutor(1) as process:
        return process.submit(_environment, sandbox, episodes, steps).result()


def _environment(sandbox: str, episodes: int, steps: int) -> Cost:
    problems = [project(str(number)) for number in range(episodes)]
    with hf.Environment(problems, sandbox=sandbox, allow_in_process=True) as environment:
        for name in environment.problem_ids:
            with environment.open(name) as episode:
                for command in [*[COMMAND] * (steps - 1), FIX]:
                    episode.run(command)
                assert episode.verdict().passed
    return cpu_s(), time.process_time()


def of_mini(python: str, name: str, episodes: int, steps: int) -> Cost:
    command = [python, "-c", MINI, name, COMMAND, str(episodes), str(steps)]
    with tempfile.TemporaryDirectory() as home:
        env = {**os.environ, "MSWEA_SILENT_STARTUP": "1", "MSWEA_GLOBAL_CONFIG_DIR": home}
        env["MSWEA_BUBBLEWRAP_EXECUTABLE"] = str(find_bwrap())
        whole, own = map(json.loads, subprocess.run(command, env=env, capture_output=True, check=True).stdout.split())
    return whole, own


def milliseconds(measure: Callable[[int, int], Cost], episodes: int, steps: int) -> list[float]:
    """Of one more step and then of one more episode: the time of all processes, and that of the main one."""
    base, longer, more = measure(episodes, steps), measure(episodes, steps + MORE_STEPS), measure(2 * episodes, steps)
    step = [1000 * (after - before) / (episodes * MORE_STEPS) for after, before in zip(longer, base, strict=True)]
    return step + [1000 * (after - before) / episodes for after, before in zip(more, base, strict=True)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mini", metavar="PYTHON")
    parser.add_argument("--episodes", type=int, default=AT_ONCE)
    parser.add_argument("--steps", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    ways: dict[str, Callable[[int, int], Cost]] = {}
    for sandbox in ("strict", "confined"):
        ways[f"a run, {sandbox}"] = partial(run_settings, sandbox)
        ways[f"`Environment`, {sandbox}"] = partial(of_an_environment, sandbox)
    for name in ("local", "bubblewrap") if options.mini else ():
        ways[f"mini-swe-agent, {name}"] = partial(of_mini, options.mini, name)

    print(measured_on(os.getloadavg()[0]), end="\n\n")
    print(f"| CPU ms | a step | in the main process | an episode of {options.steps} commands | in the main process |")
    print("|---|--:|--:|--:|--:|")
    rounds = [
        {name: milliseconds(way, options.episodes, options.steps) for name, way in ways.items()}
        for _ in range(options.rounds)
    ]
    for name in ways:
        columns = zip(*(one[name] for one in rounds), strict=True)
        print(f"| {name} | {' | '.join(f'{median(column):.1f}' for column in columns)} |")


if __name__ == "__main__":
    main()

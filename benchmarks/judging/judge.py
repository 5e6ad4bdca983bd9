"""How many rewards a second do trainers get from halo-forge, in process and over HTTP, and from others?

`halo_forge.Judge` and `/judge` of `halo-forge serve` run answers in the strict sandbox. Beside them are a reward that
executes each answer in a new Python, without isolation and with no limit but a timeout, as many training scripts do,
and on request a SandboxFusion that already runs.

The answers are the solutions of the set `composed`, each different by a comment. Callers are threads that wait for
their reward. All rewards take turns, so that a machine that becomes busy slows all of them down.

    python -m benchmarks.judging.judge
"""

from __future__ import annotations

import argparse
import asyncio
import itertools
import os
import re
import shlex
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from operator import truediv

import httpx2
from benchmarks.machine import measured_on

from halo_forge import Judge
from halo_forge.problems import load_problems
from halo_forge.types import Problem

TIMEOUT_S, TICK_S = 60.0, 0.001
BATCH = 256  # answers that are awaited at once
Reward = Callable[[str, Problem], float | None]


def by_subprocess(answer: str, problem: Problem) -> float:
    """1.0 if a new Python executes the answer and its tests without an error."""
    command = [sys.executable, "-c", f"exec({f'{answer}{problem.tests}'!r}, {{}})"]
    return float(subprocess.run(command, capture_output=True, timeout=TIMEOUT_S, check=False).returncode == 0)


@contextmanager
def halo_forge_serve() -> Iterator[str]:
    """The address of a new server on a free port."""
    command = [sys.executable, "-m", "halo_forge", "serve", "--port", "0"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert process.stderr is not None
            line = process.stderr.readline()
            address = re.search(r"http://[^;]+", line)
            assert address is not None, line
            yield address[0]
        finally:
            process.terminate()


def rewards_a_second(reward: Reward, callers: int, answers: list[tuple[str, Problem]]) -> float:
    """The rate at which callers get the rewards of answers, which are all right."""
    with ThreadPoolExecutor(callers) as pool:
        began = time.perf_counter()
        rewards = list(pool.map(lambda answer: reward(*answer), answers))
        seconds = time.perf_counter() - began
    assert set(rewards) == {1.0}, rewards
    return len(answers) / seconds


async def longest_lag_ms(judge: Judge, answers: list[tuple[str, Problem]]) -> float:
    """How late the event loop wakes a sleeping task, at the most, while it awaits these verdicts."""
    texts, problems = [text for text, _ in answers], [{"tests": problem.tests} for _, problem in answers]
    judging, longest_s = asyncio.create_task(judge.abatch(texts, problems)), 0.0
    while not judging.done():
        began = time.perf_counter()
        await asyncio.sleep(TICK_S)
        longest_s = max(longest_s, time.perf_counter() - began - TICK_S)
    assert all(verdict.passed for verdict in judging.result())
    return longest_s * 1000


def main() -> None:
    """Measure, and print a section of Markdown."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--answers", type=int, default=400, help="in each round")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--callers", type=int, nargs="+", default=[2, 8, 64])
    parser.add_argument("--sandbox-fusion", metavar="URL", help="its /run_code, such as http://127.0.0.1:8080/run_code")
    parser.add_argument("--note", nargs="+", default=[], help="what else was there, such as SandboxFusion's version")
    options = parser.parse_args()
    command = shlex.join(["python", "-m", "benchmarks.judging.judge", *sys.argv[1:]])
    load = os.getloadavg()[0]
    numbers = itertools.count()
    problems = itertools.cycle(load_problems("composed").problems)
    with Judge() as judge, halo_forge_serve() as address, httpx2.Client(timeout=TIMEOUT_S, trust_env=False) as client:

        def by_judge(answer: str, problem: Problem) -> float | None:
            return judge(answer, tests=problem.tests).score

        def by_server(answer: str, problem: Problem) -> float | None:
            response = client.post(f"{address}/judge", json={"answer": answer, "tests": problem.tests})
            score: float | None = response.raise_for_status().json()["score"]
            return score

        def by_sandbox_fusion(answer: str, problem: Problem) -> float:
            program = {"language": "python", "code": f"{answer}{problem.tests}", "run_timeout": TIMEOUT_S}
            response = client.post(options.sandbox_fusion, json=program)
            return float(response.raise_for_status().json()["status"] == "Success")

        rewards: dict[str, Reward] = {
            "`exec` in a subprocess": by_subprocess, "`Judge`": by_judge, "`halo-forge serve`": by_server,
        }  # fmt: skip
        if options.sandbox_fusion is not None:
            rewards["SandboxFusion"] = by_sandbox_fusion
        print("\n## Rewards for a trainer\n")
        print(f"{measured_on(load, *options.note)}\n")
        print(f"`{command}`: rewards a second and, in brackets, how many times the rate of the subprocess", end=" ")
        print("that is. Both are medians of the rounds, in which all took turns.\n")
        print(f"| callers | {' | '.join(rewards)} |\n|---{'|---' * len(rewards)}|", flush=True)
        first = next(problems)
        for reward in rewards.values():
            reward(str(first.solution), first)  # some start at first use
        for callers in options.callers:
            rounds: list[list[float]] = []
            for _ in range(options.rounds):
                answers = [
                    (f"{problem.solution}\n# {next(numbers)}\n", problem)
                    for problem in itertools.islice(problems, options.answers)
                ]
                rounds.append([rewards_a_second(reward, callers, answers) for reward in rewards.values()])
            by_reward = list(zip(*rounds, strict=True))
            cells = [
                f"{statistics.median(rates):.0f} ({statistics.median(map(truediv, rates, by_reward[0])):.1f})"
                for rates in by_reward
            ]
            print(f"| {callers} | {' | '.join(cells)} |", flush=True)
        batch = [(str(problem.solution), problem) for problem in itertools.islice(problems, BATCH)]
        lag_ms = max(asyncio.run(longest_lag_ms(judge, batch)) for _ in range(options.rounds))
        print(f"\nDuring `abatch` of {BATCH} answers the event loop lags by {lag_ms:.0f} ms at most.")


if __name__ == "__main__":
    main()

"""The CPU time of judging real C++ answers with their tests, against plain g++ on the same sources.

    python -m benchmarks.judging.cpp_answers ANSWERS.jsonl PROBLEMS.jsonl [PROBLEMS.jsonl …]

An answer has ``task_id``, and a chat model's ``solution`` or a ``completion``. The methods take turns on each answer,
in two passes: an empty cache and no speed-ups, and then the cache of the first pass and plain g++. A stranger's program
is never run outside the sandbox, so plain g++ is charged the time that the program took inside it.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from platformdirs import user_cache_path

from halo_forge.problems import load_problems
from halo_forge.sandbox.base import Command
from halo_forge.sandbox.registry import open_sandbox
from halo_forge.tasks.registry import open_verifier
from halo_forge.types import Execution, Language, Limits, Outcome, Problem, Sample, SampleForm
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.verdict import judge

PLAIN = ("g++", "-w", "-O2", "-std=gnu++17", "-pthread", "main.cpp")


@dataclass
class Cost:
    """What one method needed for one answer."""

    cpu_s: float = 0
    program_s: float = 0
    compiler_mb: float = 0
    used_header: bool = False
    source: bytes = b""
    outcome: Outcome | None = None


class MeteredJudge:
    """A judge that is its verifier's sandbox too, so that it sees every command."""

    def __init__(self, speedups: str) -> None:
        self._speedups = os.environ["HALO_FORGE_SPEEDUPS"] = speedups
        self._sandbox, self._cost = open_sandbox(), Cost()
        self.tier, self.description = self._sandbox.tier, self._sandbox.description
        self._verifier = open_verifier("gcc", JudgeContext(self, Limits()))
        self._verifier.prepare(frozenset({Language.CPP}))

    def run(self, command: Command) -> Execution:
        execution, cost = self._sandbox.run(command), self._cost
        cost.cpu_s += execution.cpu_s
        if command.wants_result:
            cost.compiler_mb = max(cost.compiler_mb, execution.peak_rss_mb or 0)
            cost.used_header |= "-include" in command.argv
            cost.source = cost.source or command.files.get("main.cpp", b"")
        else:
            cost.program_s += execution.cpu_s
        return execution

    def measure(self, problem: Problem, sample: Sample) -> Cost:
        os.environ["HALO_FORGE_SPEEDUPS"] = self._speedups
        self._cost, started = Cost(), time.process_time()
        self._cost.outcome = judge(self._verifier, problem, sample).outcome
        self._cost.cpu_s += time.process_time() - started
        return self._cost

    def close(self) -> None:
        self._sandbox.close()


def plain_cost(ours: Cost) -> Cost:
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "main.cpp").write_bytes(ours.source)
        with subprocess.Popen(PLAIN, cwd=directory, stderr=subprocess.DEVNULL) as compiler:
            *_, usage = os.wait4(compiler.pid, 0)
    return Cost(usage.ru_utime + usage.ru_stime + ours.program_s, compiler_mb=usage.ru_maxrss / 1024)


def measure(problems: dict[str, Problem], samples: list[Sample]) -> dict[str, list[Cost]]:
    costs = defaultdict(list)
    with closing(MeteredJudge("on")) as empty, closing(MeteredJudge("off")) as off:
        for sample in samples:
            costs["empty cache"].append(empty.measure(problems[sample.problem_id], sample))
            costs["no speed-ups"].append(off.measure(problems[sample.problem_id], sample))

    with closing(MeteredJudge("on")) as warm:
        for sample in samples:
            costs["warm cache"].append(ours := warm.measure(problems[sample.problem_id], sample))
            costs["plain g++"].append(plain_cost(ours))
    return costs


def report(costs: dict[str, list[Cost]], samples: list[Sample]) -> None:
    def seconds(method: str, forms: set[SampleForm]) -> float:
        return sum(cost.cpu_s for cost, sample in zip(costs[method], samples, strict=True) if sample.form in forms)

    all_forms = {sample.form for sample in samples}
    groups = {"all": all_forms} | {form.value: {form} for form in sorted(all_forms)}
    for method, own in costs.items():
        print(f"{method}: {seconds(method, all_forms):.0f} CPU s, {max(cost.compiler_mb for cost in own):.0f} MiB")
        print(f"  precompiled header: {sum(cost.used_header for cost in own)} of {len(own)} answers")
        for name, forms in groups.items():
            print(f"  speed-up, {name}: {seconds('plain g++', forms) / seconds(method, forms):.2f}")
        for sample, cost, normal in zip(samples, own, costs["no speed-ups"], strict=True):
            if cost.outcome not in (None, normal.outcome):
                print(f"  DIFFERS: {sample.problem_id} is {cost.outcome}, and without speed-ups {normal.outcome}")


def main(answers: str, *problem_files: str) -> None:
    problems = {problem.id: problem for file in problem_files for problem in load_problems(file).problems}
    samples = []
    for row in map(json.loads, Path(answers).read_bytes().splitlines()):
        form = SampleForm.SOLUTION if "solution" in row else SampleForm.COMPLETION
        samples.append(Sample(row["task_id"], 0, row[form.value], form))

    # The sandbox treats a cache below /tmp differently.
    with tempfile.TemporaryDirectory(dir=user_cache_path("halo-forge", ensure_exists=True)) as cache:
        os.environ["XDG_CACHE_HOME"] = cache
        report(measure(problems, samples), samples)
        sizes = [header.stat().st_size for header in Path(cache).rglob("*.gch")]
    print(f"cache: {len(sizes)} headers, {sum(sizes) / 2**20:.0f} MiB")


if __name__ == "__main__":
    main(*sys.argv[1:])

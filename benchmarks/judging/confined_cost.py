"""The CPU time of the same work in the confined sandbox and in the strict one.

    python -m benchmarks.judging.confined_cost episodes [--count N]
    python -m benchmarks.judging.confined_cost install ID …
    python -m benchmarks.judging.confined_cost replay RESULTS ID …

`episodes` is a run in which a scripted agent solves small projects with three short commands each. `install` installs
instances of SWE-bench Verified. `replay` is the run of replay_agent.py. Building environments and checking instances
come first, and are not counted. swe_bench.py compares a verdict with the bare tests.

All processes count, including halo-forge and the monitor. The two sandboxes work side by side, each below a process of
its own, so that both meet the same load.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import tempfile
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

from benchmarks.agents.replay_agent import replay
from benchmarks.machine import cpu_s, measured_on

import halo_forge as hf
from halo_forge.judge.opening import open_judge
from halo_forge.problems import load_problems
from halo_forge.tasks.swe_bench import checkout
from halo_forge.tasks.swe_bench.verifier import InstanceVerifier, Prepared
from halo_forge.verifiers.config import JudgeConfig
from support.episodes.agents import FIX, project, scripted
from support.servers.serving import serving

SANDBOXES = ("strict", "confined")
COMMANDS = ("ls", "cat twice.py", FIX)
Measured = tuple[float, str]  # CPU seconds, and what shows that the work was done


def episodes(options: argparse.Namespace, sandbox: str) -> Measured:
    with tempfile.TemporaryDirectory() as directory, serving(scripted({"Fix it": COMMANDS}), context=40_000) as server:
        problems = Path(directory, "problems.jsonl")
        problems.write_text("".join(f"{json.dumps(project(str(number)))}\n" for number in range(options.count)))
        output = Path(directory, "result.json")
        started_s = cpu_s()
        result = hf.run(server.url, problems, agent=True, sandbox=sandbox, output=output, concurrency=1, workers=1)
        used_s = cpu_s() - started_s
        return used_s, f"{sum(record['passed'] for record in result.records())} of {options.count} solved"


def installations(options: argparse.Namespace, sandbox: str) -> Measured:
    with checked(options.ids, sandbox) as (verifier, instances):
        started_s = cpu_s()
        for prepared in instances:
            clone = verifier.clone(prepared.instance)
            commit = prepared.instance.commit
            with tempfile.TemporaryDirectory() as directory:
                checkout.install(clone, commit, prepared.recipe, prepared.tools, Path(directory))
        return cpu_s() - started_s, f"{len(instances)} installed"


def replays(options: argparse.Namespace, sandbox: str) -> Measured:
    with checked(options.ids, sandbox), tempfile.TemporaryDirectory() as directory:
        started_s = cpu_s()
        agreement = replay(options.results, options.ids, sandbox, Path(directory, "result.json"))
        return cpu_s() - started_s, "; ".join(agreement)


@contextlib.contextmanager
def checked(ids: list[str], sandbox: str) -> Iterator[tuple[InstanceVerifier, list[Prepared]]]:
    """A verifier in this sandbox, and these instances once they are in the cache."""
    problems = load_problems("swe-bench-verified", None, only=ids).problems
    with contextlib.closing(open_judge(JudgeConfig(sandbox=sandbox))) as judge:
        verifier = InstanceVerifier(judge.context)
        yield verifier, [verifier.checked(problem.instance)[0] for problem in problems if problem.instance]


def parsed_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    cases = parser.add_subparsers(required=True)

    case = cases.add_parser("episodes")
    case.add_argument("--count", type=int, default=40)
    case.set_defaults(work=episodes)

    case = cases.add_parser("install")
    case.add_argument("ids", nargs="+")
    case.set_defaults(work=installations)

    case = cases.add_parser("replay")
    case.add_argument("results", type=Path)
    case.add_argument("ids", nargs="+")
    case.set_defaults(work=replays)
    return parser.parse_args()


def main() -> None:
    options = parsed_options()
    load = os.getloadavg()[0]
    with ProcessPoolExecutor(len(SANDBOXES), max_tasks_per_child=1) as pool:
        measured = list(pool.map(partial(options.work, options), SANDBOXES))
    print(measured_on(load))
    for sandbox, (used_s, done) in zip(SANDBOXES, measured, strict=True):
        print(f"{sandbox}: {used_s:.1f} CPU seconds; {done}")
    (strict_s, _), (confined_s, _) = measured
    print(f"confined to strict: {confined_s / strict_s:.2f}")


if __name__ == "__main__":
    main()
